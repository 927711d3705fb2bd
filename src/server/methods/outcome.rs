//! The outcome of an earlier call.

use synod_api::faults::UNKNOWN;
use synod_api::outcome::{Ask, OutcomeAnswer};
use synod_protocol::service::request::{caller_key, request_key};
use synod_xmlrpc::Fault;

use super::plan::{Caller, Method, NodeInfo, Plan};
use super::reads::read;

impl Method for Ask {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<OutcomeAnswer>, Fault> {
        let request = caller_key(caller.name, &self.request);
        read(self.options, node_info, move |strong, _| {
            match strong.services().outcome(&request_key(&request)?).into() {
                OutcomeAnswer { applied: false, fault_string: Some(text), .. } => Err(UNKNOWN.fault(text)),
                answer => Ok(answer),
            }
        })
    }
}
