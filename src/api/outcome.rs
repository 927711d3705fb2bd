//! The method that returns the outcome of an earlier call.

use serde::{Deserialize, Serialize};

use crate::calls::{AnyWrote, ReadOptions};
use crate::method::{method, methods};

methods! {
    /// The method that reports the outcome of other calls.
    CallMethods: Ask
}

method! {
    /// Reports the outcome of the caller's request with this ID. Returns applied (boolean) and last (int: the client's
    /// latest applied request, if that is a different one). For the client's latest request it also returns answer (the
    /// call's result), or fault_code and fault_string. Fault 102 if the cluster has no record any more. After restart
    /// --all or a restore, lost requests count as not applied: compare status().generation.
    public "synod.outcome" as Ask(request: String; options: ReadOptions) -> OutcomeAnswer
    where uses(Log), batch(Shared), runs(Bounded), result(Whole)
}

/// The result of `synod.outcome`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct OutcomeAnswer {
    pub applied: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<AnyWrote>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault_code: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault_string: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<u64>,
}
