//! Liveness and readiness probes, for orchestrators and load balancers.
//!
//! Neither needs credentials: the responses contain only the verdict and its reason.

use std::sync::mpsc::sync_channel;
use std::time::Duration;

use synod_protocol::ask::ClientRequest;
use synod_protocol::host::Problem;

use super::nodes::Nodes;
use crate::node::driver::TICK;
use crate::node::status::{EMPTY_ADVICE, Snapshot};
use crate::rpc::handle::Handle;
use crate::rpc::http::{Reply, Request};

/// The node counts as not serving if its driver does not report its state within this time.
const DRIVER_TIMEOUT: Duration = Duration::from_secs(1);
/// The number of round trips that the readiness probe allows for a read. A read at a follower takes four messages, and
/// each message may wait for an earlier request on its connection.
const READ_ROUND_TRIPS: u32 = 6;
/// No node is ready once the leader has had pending entries for this long without committing one.
const MAX_COMMIT_STALL: Duration = Duration::from_secs(3);
/// The query by which a follower requests the leader's [`Snapshot::commit_stall`], in milliseconds.
const STALL_QUERY: &str = "stalled_ms";

pub(super) fn answer(nodes: &Nodes, request: &Request<'_>) -> Option<Reply> {
    if request.method != tiny_http::Method::Get {
        return None;
    }
    let result = match request.path {
        "/livez" => status(&nodes.handle).map(|_| "ok".to_owned()),
        "/readyz" if request.query == STALL_QUERY => {
            status(&nodes.handle).map(|status| status.commit_stall.as_millis().to_string())
        }
        "/readyz" => is_ready(nodes).map(|()| "ok".to_owned()),
        _ => return None,
    };
    let reply = match result {
        Ok(text) => Reply::text(200_u16, format!("{text}\n")),
        Err(why) => Reply::text(503_u16, format!("{why}\n")).with_header("Retry-After", "1"),
    };
    Some(reply.with_header("Cache-Control", "no-store"))
}

/// The node is ready if it has its state and its copies, it knows the leader, it has applied all committed entries that
/// it knows of, it can confirm a linearizable read, and the leader can commit.
pub(super) fn is_ready(nodes: &Nodes) -> Result<(), String> {
    let handle = &nodes.handle;
    if handle.in_flight.is_draining() {
        return Err("this node is stopping".to_owned());
    }
    let Snapshot { strong, members, commit_stall, problems, memory, has_copies, .. } = status(handle)?;
    if let Some(problem) = problems.iter().find(|problem| problem.refuses) {
        return Err(format!("this node refuses calls ({}); run 'synod doctor'", problem.name));
    }
    if memory.empty && !handle.node_info.lab {
        return Err(format!("this node's data directory is empty; {EMPTY_ADVICE}"));
    }
    if problems.iter().any(|problem| problem.name == Problem::COPIED_DIRECTORY) {
        return Err(
            "this node runs on a copied directory that a member has not accepted; run 'synod doctor'".to_owned()
        );
    }
    if !memory.has_state {
        return Err("this node's state is empty or corrupt, and not yet recovered".to_owned());
    }
    if !has_copies {
        return Err("this node is still copying the eventual board or its share of the hash table".to_owned());
    }
    let Some(log) = strong else { return Ok(()) };
    let Some(leader) = log.leader else {
        let hears = log.hears.len() + 1;
        return Err(format!("no leader is known: this node reaches {hears} of {} nodes", members.len()));
    };
    if log.applied < log.committed {
        return Err(format!("catching up: {} of {} committed entries are applied", log.applied, log.committed));
    }
    // Knowing the leader is not enough, because the connection to it may be broken. A linearizable read needs a
    // response from the leader.
    let timeout = handle.peers.after_round_trips(READ_ROUND_TRIPS, DRIVER_TIMEOUT);
    let ticks = (timeout.as_millis() / TICK.as_millis()) as u64;
    let (sender, answer) = sync_channel(1);
    handle.ask(ClientRequest::Read, ticks, None, Box::new(move |_, done| _ = sender.send(done.readable())));
    match answer.recv_timeout(timeout + DRIVER_TIMEOUT) {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) => Err(format!("the leader {leader} did not confirm its leadership within {} s", timeout.as_secs())),
        Err(_) => Err("the node is stopping, or its driver is stuck".to_owned()),
    }?;
    // A read needs no new log entry, so it succeeds even while writes are stuck. Only the leader knows whether its
    // entries fail to reach the followers, so ask it how long commits have stalled.
    let reported = || nodes.fetch(leader, &format!("/readyz?{STALL_QUERY}"))?.trim().parse().ok();
    let stall =
        if leader == handle.node_info.id { commit_stall } else { Duration::from_millis(reported().unwrap_or(0)) };
    if stall >= MAX_COMMIT_STALL {
        return Err(format!("the leader {leader} cannot commit: entries have been pending for {} s", stall.as_secs()));
    }
    Ok(())
}

/// Fetches the status from the driver. The liveness probe passes if this succeeds.
fn status(handle: &Handle) -> Result<Snapshot, String> {
    let stuck = |_| "the node is stopping, or its driver is stuck".to_owned();
    handle.status(None, 0).recv_timeout(DRIVER_TIMEOUT).map_err(stuck)
}
