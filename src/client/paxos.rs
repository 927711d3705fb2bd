//! Single-decree Paxos: one value per named instance.

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_api::calls::Consistency;
use synod_api::paxos::{AskDecided, DecidedOptions, Propose, ProposeOptions, Proposed, Whose};

use crate::failover::Effect;
use crate::many::Item;
use crate::value::{decode, encode};
use crate::{Client, Result};

/// The value of an instance. It never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
#[must_use = "another value may have been chosen"]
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
        chosen(instance, self.caller().call::<Propose, _>(Effect::Proposal, |ms| (&value, instance, options(ms)))?)
    }

    /// Proposes a value for each instance concurrently, and returns the result of each proposal, in the given order.
    /// Order and deadlines are as for [`Client::put_many`].
    #[must_use = "each proposal may have failed"]
    pub fn propose_many<K: AsRef<str>, T: Serialize + DeserializeOwned>(
        &self,
        proposals: impl IntoIterator<Item = (K, T)>,
    ) -> Vec<Result<Chosen<T>>> {
        let params = |item: &Item, ms| (item.value.clone(), item.name.clone(), options(ms));
        self.call_many::<Propose, _, _>(Effect::Proposal, proposals, params, chosen)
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

fn options(deadline_ms: u32) -> ProposeOptions {
    ProposeOptions { deadline_ms: Some(deadline_ms), ..ProposeOptions::default() }
}

fn chosen<T: DeserializeOwned>(instance: &str, Proposed { value, outcome, .. }: Proposed) -> Result<Chosen<T>> {
    Ok(Chosen { value: decode(instance, &value)?, is_yours: outcome == Whose::Yours })
}
