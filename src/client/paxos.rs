//! Single-decree Paxos: one value per named instance.

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_protocol::paxos::methods::{AskDecided, DecidedOptions, Propose, ProposeOptions, Whose};
use synod_protocol::service::calls::Consistency;

use crate::failover::Effect;
use crate::value::{decode, encode};
use crate::{Client, Result};

/// The value of an instance. It never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Chosen<T> {
    /// The chosen value.
    pub value: T,
    /// Whether it equals the proposed one. Propose a unique value to find out whether this call has won.
    pub is_yours: bool,
}

impl Client {
    /// Proposes a value, and returns the chosen one. After an indefinite error, propose again.
    pub fn propose<T: Serialize + DeserializeOwned>(&self, instance: &str, value: &T) -> Result<Chosen<T>> {
        let value = encode(value)?;
        let params = |ms| (&value, instance, ProposeOptions { deadline_ms: Some(ms), ..ProposeOptions::default() });
        let proposed = self.caller().call::<Propose, _>(Effect::Proposal, params)?;
        Ok(Chosen { value: decode(instance, &proposed.value)?, is_yours: proposed.outcome == Whose::Yours })
    }

    /// Returns the chosen value; `None` if none was chosen before the call.
    pub fn decided<T: DeserializeOwned>(&self, instance: &str) -> Result<Option<T>> {
        let decided = self.caller().call::<AskDecided, _>(Effect::Read, |ms| {
            let mut options = DecidedOptions::default();
            (options.read, options.deadline_ms) = (Some(Consistency::Linearizable), Some(ms));
            (instance, options)
        })?;
        decided.value.map(|value| decode(instance, &value)).transpose()
    }
}
