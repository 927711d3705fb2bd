//! The messages of two-phase commit.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
pub use synod_api::tpc::TransactionId;

/// The messages of two-phase commit; the table in [`super`] lists who sends each, and when. `changes` has the
/// participant's balance changes by account; debits are negative. A vote without a refusal means yes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs, reason = "documented in the module's message table")]
pub enum Message {
    #[serde(rename = "tpc.prepare")]
    Prepare { id: TransactionId, changes: BTreeMap<Arc<str>, i64> },
    #[serde(rename = "tpc.vote")]
    Vote {
        id: TransactionId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        refusal: Option<Refusal>,
    },
    #[serde(rename = "tpc.commit")]
    Commit { id: TransactionId },
    #[serde(rename = "tpc.abort")]
    Abort { id: TransactionId },
    #[serde(rename = "tpc.acknowledge")]
    Acknowledge { id: TransactionId },
    #[serde(rename = "tpc.inquire")]
    Inquire { id: TransactionId },
}

/// The reason for a no vote: a problem with one of the participant's accounts.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
#[error("account {account} {reason}")]
#[allow(missing_docs, reason = "the error messages document them")]
pub struct Refusal {
    pub account: Arc<str>,
    pub reason: Reason,
}

/// Why an account cannot be changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "the error messages document them")]
pub enum Reason {
    #[error("is busy: another transaction has locked it")]
    Busy,
    #[error("does not exist")]
    Missing,
    #[error("would fall below 0")]
    Short,
    #[error("would exceed the maximum balance")]
    Full,
}
