//! The RPC methods that supply the web page's teaching topics with node states and scenario traces; see
//! [`synod_lab::topics`].

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_api::method::{MAX_DEADLINE, method, methods};
use synod_lab::topics::{Caption, Change, NodeState};
use synod_lab::trace::Trace;
use synod_protocol::faults::BAD_OPTION;
use synod_protocol::log::members::MAX_MEMBERS;
use synod_xmlrpc::Fault;

use super::handle::Handle;
use crate::methods::{Caller, Method, Plan};

methods! {
    /// The methods for the teaching topics.
    TopicMethods: State, Replay
}

method! {
    /// Returns what the stage shows of this node. The member now has its role in the election, its last posts and log
    /// entries, and the file, register and lock named stage; its last_used has those that were last used, if they differ.
    /// With since, the number of a trace event, the member changes is
    /// an array of structs of seq and state. A node records the changes of its role, and for record_ms (at most 60000) all
    /// others too.
    lab admin reads "lab.state" as State(since: Option<u64>, record_ms: Option<u32>) -> States
    where uses(Process), batch(Immediate), runs(Bounded), result(Whole)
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
            let now = ring.topics().state_of(host);
            if let Some(duration) = duration {
                ring.topics().watch(duration);
                ring.record_state(now.clone());
            }
            Ok(States { now, changes: self.since.map(|since| ring.topics().since(since)).unwrap_or_default() })
        })))
    }
}

method! {
    /// Shows the trace of a scenario, as the shell saves it, on this node's stage. Without trace, returns the
    /// last one, if any: a struct of trace, seq (the number of this node's first event after it) and ended_us (a Unix time).
    lab admin "lab.replay" as Replay(trace: Option<String>) -> LastScenario
    where uses(Lab), batch(Immediate), runs(Bounded), result(Whole)
}

/// The result of `lab.replay`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct LastScenario {
    /// The scenario's trace, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<String>,
    /// Its sequence number.
    pub seq: u64,
    /// When the node received it, as a Unix time in microseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_us: Option<u64>,
}

impl Method for Replay {
    type Node = Arc<Handle>;

    fn start(self, handle: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<LastScenario>, Fault> {
        let Some(text) = self.trace else {
            let last = handle.ring.topics().last_replay();
            let last = last.map(|(seq, ended_us, trace)| LastScenario {
                trace: Some(text_of(&trace)),
                seq,
                ended_us: Some(ended_us),
            });
            return Ok(Plan::Answer(Ok(last.unwrap_or_default())));
        };
        let invalid = |why: &str| BAD_OPTION.fault(format!("{why}; nothing was done"));
        let trace = Trace::read(&text).map_err(|why| invalid(&why))?;
        let caption = trace.events.iter().find_map(Caption::of).filter(|_| trace.header.nodes.len() <= MAX_MEMBERS);
        let topic = caption.ok_or_else(|| invalid("this is not the trace of a scenario"))?.topic;
        let seq = handle.ring.next();
        handle.ring.topics().keep_replay(topic, trace, seq);
        Ok(Plan::Answer(Ok(LastScenario { trace: None, seq, ended_us: None })))
    }
}

pub(crate) fn text_of(trace: &Trace) -> String {
    let mut text = Vec::new();
    // Writing to a vector cannot fail.
    _ = trace.write(&mut text);
    String::from_utf8_lossy(&text).into_owned()
}
