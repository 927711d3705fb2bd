//! The messages of two-phase commit.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::types::NodeId;
use crate::wire::as_numbered;

/// Names a transaction for ever: the node that coordinates it, and that node's number for it. Shown `3.8000`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionId {
    /// The node that its client called.
    pub coordinator: NodeId,
    /// Never given twice by that node. Counters begin at 1.
    pub counter: u64,
}

as_numbered!(TransactionId { counter, coordinator }, "a transaction ID: expected counter.node, such as 3.8000");

/// The table in [`super`] says who sends what, when, and to whom. `changes` has what is added to each account of the
/// participant; what is taken is negative. A vote without a refusal is one for the transaction.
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

/// Why a participant votes against a transaction: what is the matter with one of its accounts.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
#[error("account {account} {reason}")]
#[allow(missing_docs, reason = "the error messages document them")]
pub struct Refusal {
    pub account: Arc<str>,
    pub reason: Reason,
}

/// What is the matter with an account.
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
