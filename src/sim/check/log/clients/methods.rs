//! Translates workload calls into log inputs, using the production RPC methods, and replies into history events.

use std::net::Ipv4Addr;

use synod_api::method::Dispatch;
use synod_api::{history, kv, locks, queues, sessions, txn};
use synod_history::Answer;
use synod_protocol::ask::ClientRequest;
use synod_protocol::service::kv::KvEntry;
use synod_protocol::service::reply::{Refusal, Reply};
use synod_protocol::types::NodeId;
use synod_protocol::values::shown;
use synod_server::methods::{Caller, NodeInfo, Plan, Runner, Starter};
use synod_xmlrpc::Fault;

use crate::workload::Request;

/// Converts a request into the first input that its RPC method submits to the log. Later steps, such as waiting for a
/// lock, are omitted because they need a driver.
pub(super) fn ask(request: &Request, id: NodeId) -> ClientRequest {
    let node = NodeInfo { id, process: 0, address: (Ipv4Addr::LOCALHOST, 0).into(), lab: false };
    let services = [
        start::<kv::KvMethods>,
        start::<history::HistoryMethods>,
        start::<txn::TxnMethods>,
        start::<locks::LockMethods>,
        start::<queues::QueueMethods>,
        start::<sessions::SessionMethods>,
    ];
    let ask = services.iter().find_map(|start| start(request, &node));
    ask.unwrap_or_else(|| panic!("{} {} does not reach the log", request.method, request.params))
}

fn start<M>(request: &Request, node: &NodeInfo) -> Option<ClientRequest>
where
    M: for<'a> Dispatch<Starter<'a, NodeInfo, FirstAsk>, Option<ClientRequest>>,
{
    let number = M::all().iter().position(|entry| entry.name == request.method)?;
    let call = M::read(number, &request.params).expect("the workload's calls are well-formed");
    call.dispatch(Starter { node, caller: &Caller::default(), runner: FirstAsk })
}

struct FirstAsk;

impl Runner for FirstAsk {
    type Started = Option<ClientRequest>;

    fn run<A>(self, plan: Result<Plan<A>, Fault>) -> Option<ClientRequest> {
        if let Ok(Plan::Ask { ask, .. }) = plan { Some(ask) } else { None }
    }
}

/// Converts a reply into a result for the history. Returns `None` for most refusals, and for replies that are not about
/// keys.
pub(super) fn answer(reply: &Reply) -> Option<Answer> {
    Some(match reply {
        Reply::Put { version, .. } => Answer::Written { version: *version },
        Reply::Got { entry } => found(entry.as_ref()),
        Reply::Deleted { version, .. } => version.map_or(Answer::Absent, |_| Answer::Done),
        Reply::Refused(Refusal::Compare { current, .. }) => Answer::Conflict { version: current.unwrap_or(0) },
        Reply::Txn { succeeded, results, .. } => {
            Answer::Transacted { succeeded: *succeeded, results: results.iter().filter_map(answer).collect() }
        }
        _ => return None,
    })
}

pub(super) fn found(entry: Option<&KvEntry>) -> Answer {
    entry.map_or(Answer::Absent, |entry| Answer::Found { value: shown(&entry.value), version: Some(entry.version) })
}
