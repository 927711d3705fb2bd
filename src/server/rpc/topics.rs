//! The lab's methods behind the views of the stage; see [`synod_lab::topics`].

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_lab::topics::{Caption, Change, NodeState};
use synod_lab::trace::Trace;
use synod_protocol::faults::BAD_OPTION;
use synod_protocol::log::members::MAX_MEMBERS;
use synod_protocol::method::{Caller, MAX_DEADLINE, Method, Plan, method, methods};
use synod_xmlrpc::Fault;

use super::handle::Handle;

methods! {
    /// The methods of the topics.
    TopicMethods for Arc<Handle>: State, Replay
}

method! {
    /// Returns now: a struct with what the stage shows of this node (its role in the election, its last posts and log
    /// entries, and the file, register and lock named stage). With since, the number of a trace event, also returns
    /// changes: an array of structs of seq and state. A node records the changes of its role, and for record_ms (at most
    /// 60000) all others too.
    lab admin reads "lab.state" as State(since: Option<u64>, record_ms: Option<u32>) -> States
}

/// The result of `lab.state`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct States {
    pub(crate) now: NodeState,
    pub(crate) changes: Vec<Change>,
}

impl Method for State {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<States>, Fault> {
        let (ring, duration) = (Arc::clone(&handle.ring), self.record_ms.map(|ms| Duration::from_millis(ms.into())));
        if duration > Some(MAX_DEADLINE) {
            return Err(BAD_OPTION.fault("record_ms must be at most 60000; nothing was done"));
        }
        Ok(Plan::Look(Box::new(move |host| {
            let now = NodeState::of(host);
            if let Some(duration) = duration {
                ring.topics().watch(duration);
                ring.topics().record(Change { seq: ring.next(), state: now.clone() });
            }
            Ok(States { now, changes: self.since.map(|since| ring.topics().since(since)).unwrap_or_default() })
        })))
    }
}

method! {
    /// Shows the trace of a scenario, as the shell saves it, on this node's stage. Returns true.
    lab admin "lab.replay" as Replay(trace: String) -> bool as "boolean"
}

impl Method for Replay {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<bool>, Fault> {
        let invalid = |why: &str| BAD_OPTION.fault(format!("{why}; nothing was done"));
        let trace = Trace::read(&self.trace).map_err(|why| invalid(&why))?;
        let caption = trace.events.iter().find_map(Caption::of).filter(|_| trace.header.nodes.len() <= MAX_MEMBERS);
        let topic = caption.ok_or_else(|| invalid("this is not the trace of a scenario"))?.topic;
        handle.ring.topics().keep_replay(topic, trace);
        Ok(Plan::Answer(Ok(true)))
    }
}
