//! The method that returns the outcome of an earlier call.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

use super::calls::{AnyWrote, ReadOptions};
use super::reply::Outcome;
use super::request::{caller_key, request_key};
use crate::faults::UNKNOWN;
use crate::method::{Caller, Method, NodeInfo, Plan, method, methods};

methods! {
    /// The method that reports the outcome of other calls.
    CallMethods for NodeInfo: Ask
}

method! {
    /// Reports the outcome of the caller's request with this ID. Returns applied (boolean) and last (int: the client's
    /// latest applied request, if that is a different one). For the client's latest request it also returns answer (the
    /// call's result), or fault_code and fault_string. Fault 102 if the cluster has no record any more. After restart
    /// --all or a restore, lost requests count as not applied: compare status().generation.
    public "synod.outcome" as Ask(request: String; options: ReadOptions) -> OutcomeAnswer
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

impl Method for Ask {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<OutcomeAnswer>, Fault> {
        let request = caller_key(caller.name, &self.request);
        self.options.read(node_info, move |strong, _| match strong.services().outcome(&request_key(&request)?).into() {
            OutcomeAnswer { applied: false, fault_string: Some(text), .. } => Err(UNKNOWN.fault(text)),
            answer => Ok(answer),
        })
    }
}

/// An unknown outcome is converted to the fault code 102, which `synod.outcome` then raises as a fault.
impl From<Outcome> for OutcomeAnswer {
    fn from(outcome: Outcome) -> Self {
        let none = Self { applied: false, answer: None, fault_code: None, fault_string: None, last: None };
        match outcome {
            Outcome::Applied { reply, .. } => match AnyWrote::from_reply(reply) {
                Ok(answer) => Self { applied: true, answer: Some(answer), ..none },
                Err(Fault { code, string }) => {
                    Self { applied: true, fault_code: Some(code), fault_string: Some(string), ..none }
                }
            },
            Outcome::AppliedEarlier { last } => Self { applied: true, last: Some(last), ..none },
            Outcome::Superseded { .. } | Outcome::Evicted | Outcome::Untracked => {
                let text =
                    "outcome unknown: the cluster no longer has a record of this request; read the data to check";
                Self { fault_code: Some(UNKNOWN.code), fault_string: Some(text.to_owned()), ..none }
            }
            Outcome::NotApplied { last } => Self { last, ..none },
        }
    }
}
