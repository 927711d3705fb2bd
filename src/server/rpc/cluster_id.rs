//! The HTTP header `Synod-Cluster`, which keeps a client from mixing two clusters that use the same address.
//!
//! A node that knows its cluster's ID sends it with every response to a call. A client keeps the first ID that it receives
//! ([`ExpectedCluster`]) and sends it with every later call. The node compares the two before it executes anything:
//!
//! | the node's ID | result |
//! |---|---|
//! | the same | the call is executed |
//! | another | fault `OTHER_CLUSTER` |
//! | not known yet | calls wait briefly for it, and then get `UNAVAILABLE`, unless they only concern the process |
//!
//! A node also refuses calls on data about which it disagrees with its cluster, with or without the header. If its
//! database is missing, it serves only diagnostics and backups.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use synod_api::method::{Behavior, State};
pub use synod_client::cluster_id::{ExpectedCluster, HEADER};
use synod_protocol::faults::{OTHER_CLUSTER, UNAVAILABLE};
use synod_protocol::host::Problem;
use synod_xmlrpc::Fault;

use super::handle::Handle;
use super::http::{Reply, while_blocked};

/// How long a call waits for the node to learn its ID. Members learn it within a few messages of each other.
const ID_WAIT: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(10);
/// The maximum number of characters of a client's header that a fault message quotes.
const SHOWN_CHARS: usize = 64;

/// Refuses a call whose client expects another cluster than this node's.
pub(super) fn check(handle: &Handle, method: &Behavior, expected: Option<&str>) -> Result<(), Fault> {
    let Some(expected) = expected else { return Ok(()) };
    let own = match handle.cluster_id() {
        Some(own) => own,
        None if needs_id(method, handle.node_info.lab) => while_blocked(|| wait_for_id(handle))?,
        None => return Ok(()),
    };
    if *own == *expected {
        return Ok(());
    }
    let shown: String = expected.escape_debug().take(SHOWN_CHARS).collect();
    Err(OTHER_CLUSTER.fault(format!("this node belongs to cluster {own}, not to cluster {shown}; nothing was done")))
}

/// Refuses a call on data that this node does not serve because of a [`Problem`].
pub(super) fn check_agreement(handle: &Handle, method: &Behavior) -> Result<(), Fault> {
    let affects = |problem: &&Problem| {
        problem.refuses
            && match &*problem.name {
                Problem::LOG_DIVERGED => method.uses_any(&[State::Log]),
                Problem::INSTANCES_DIVERGED => method.uses_any(&[State::Instances]),
                Problem::DATABASE_MISSING => !method.uses_any(&[State::Process, State::Backup]),
                _ => method.uses_any(&[State::Log, State::Instances, State::Registers]),
            }
    };
    handle
        .batch_queues
        .problems
        .lock()
        .iter()
        .find(affects)
        .map_or(Ok(()), |problem| Err(refusal(handle, &problem.name)))
}

/// The fault for a call that the problem with this name prevents. It does not quote the problem's description, because
/// that may name an instance that the caller must not see.
pub(super) fn refusal(handle: &Handle, name: &str) -> Fault {
    let node = handle.node_info.id;
    let what = if name == Problem::DATABASE_MISSING { "has lost its database" } else { "disagrees with its peers" };
    UNAVAILABLE.fault(format!("unavailable: {node} {what} ({name}); nothing was done; run 'synod doctor'"))
}

/// Whether a node must refuse this method while it does not know its cluster's ID. Otherwise the node might execute the
/// call in a cluster that the client did not intend. A lab node serves all that needs no leader, so that a node that was
/// partitioned from the start can demonstrate how a minority behaves, and can be healed.
fn needs_id(method: &Behavior, is_lab: bool) -> bool {
    if is_lab { method.uses_any(&[State::Log, State::Members]) } else { !method.uses_any(&[State::Process]) }
}

fn wait_for_id(handle: &Handle) -> Result<Arc<str>, Fault> {
    let deadline = Instant::now() + ID_WAIT;
    while Instant::now() < deadline {
        thread::sleep(POLL);
        if let Some(id) = handle.cluster_id() {
            return Ok(id);
        }
    }
    let node = handle.node_info.id;
    Err(UNAVAILABLE
        .fault(format!("unavailable: {node} does not know its cluster's ID yet; nothing was done; try another node")))
}

/// Adds the header to a reply, if there is an ID.
pub(super) fn with_id(reply: Reply, id: Option<&str>) -> Reply {
    match id {
        Some(id) => reply.with_header(HEADER, id),
        None => reply,
    }
}
