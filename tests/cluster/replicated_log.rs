//! Election, replicated log and services on real processes, under machine and network faults.
//!
//! - [`crashes`]: repeated SIGKILL of the leader, and of all nodes at once, under load.
//! - [`pauses`]: the leader is paused (SIGSTOP) for longer than an election and a lock's TTL.
//! - [`partitions`]: the leader is cut off from the majority.
//! - [`firewalls`]: the leader can call the others, but they cannot call it.
//! - [`failover`]: the leader is killed, stopped and cut off, one after the other, under load.
//! - [`workloads`]: the same faults with Jepsen's workloads.
//! - [`corruption`]: a node's persistent state is wiped, corrupted, swapped or rolled back.
//! - [`state_loss`]: no protocol treats lost state as if it had never existed.
//! - [`fsync`]: SIGKILL during a sync, and a failing sync.
//! - [`disk_full`]: full disks.
//! - [`textbook`]: the textbook election selects the leader.
//! - [`rolling_upgrade`]: nodes are upgraded one at a time.
//!
//! [`load`] has the clients' workload and its checks.

mod corruption;
mod crashes;
#[cfg(target_os = "linux")]
mod disk_full;
pub(crate) mod failover;
mod firewalls;
#[cfg(target_os = "linux")]
mod fsync;
pub(crate) mod load;
mod partitions;
mod pauses;
mod rolling_upgrade;
mod state_loss;
mod textbook;
mod workloads;

use std::time::Duration;

use synod::api::StrongStatus;
use synod::api::WriteOptions;
use synod::api::{Got, Wrote};
use synod::protocol::faults::FaultKind;
use synod::protocol::types::Ballot;
use synod::protocol::values::shown;
use synod::rpc::client::{CallError, Client};

use crate::support::nodes::{Nodes, address_of, call_any};
use crate::support::security;
use crate::support::{until, wait_for};

/// The client timeout for a node that may be paused.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The leader of these nodes, once all of them agree on one.
#[track_caller]
fn leader_among(nodes: &Nodes, among: &[usize]) -> (usize, Ballot) {
    until("these nodes to agree on a leader", || {
        let statuses: Option<Vec<StrongStatus>> = among.iter().map(|&node| try_status(nodes, node)).collect();
        let statuses = statuses?;
        let (leader, epoch) = (statuses[0].leader?, statuses[0].epoch?);
        let agreed = statuses.iter().all(|status| status.leader == Some(leader) && status.epoch == Some(epoch));
        let position = among.iter().position(|&node| u32::from(nodes.ports.at(node)) == leader.number())?;
        (agreed && statuses[position].state == "coordinating").then(|| (among[position], epoch))
    })
}

/// The leader of all nodes.
#[track_caller]
fn leader(nodes: &Nodes) -> (usize, Ballot) {
    leader_among(nodes, &nodes.all().collect::<Vec<_>>())
}

/// All nodes but one.
fn all_but(nodes: &Nodes, one: usize) -> Vec<usize> {
    nodes.all().filter(|&node| node != one).collect()
}

fn try_status(nodes: &Nodes, node: usize) -> Option<StrongStatus> {
    impatient_client(nodes, node).call("bully.status", &()).ok()
}

/// A client with a short timeout.
pub(crate) fn impatient_client(nodes: &Nodes, node: usize) -> Client {
    security::client(&address_of(nodes.ports.at(node)), CALL_TIMEOUT)
}

/// Waits until a node votes and has applied everything that any of `others` has committed by now.
#[track_caller]
fn wait_until_caught_up(nodes: &Nodes, node: usize, others: &[usize]) {
    let committed = others.iter().filter_map(|&other| try_status(nodes, other)).map(|status| status.committed).max();
    wait_for("a node to catch up", || {
        try_status(nodes, node).is_some_and(|status| status.votes && Some(status.applied) >= committed)
    });
}

/// Waits until all nodes have the same applied index, and asserts that their state hashes are equal.
#[track_caller]
fn assert_states_converge(nodes: &Nodes) {
    let states = until("all nodes to have applied as much", || {
        let states: Option<Vec<StrongStatus>> = nodes.all().map(|node| try_status(nodes, node)).collect();
        states.filter(|states| states.windows(2).all(|pair| pair[0].applied == pair[1].applied))
    });
    assert!(states.windows(2).all(|pair| pair[0].state_hash == pair[1].state_hash), "{states:#?}");
}

/// Whether it is certain that the call had no effect.
fn is_definite(error: &CallError) -> bool {
    match error {
        CallError::Fault(fault) => FaultKind::of_code(fault.code).is_some_and(|kind| kind.definite),
        CallError::Unreachable(_) | CallError::Arguments(_) => true,
        CallError::NoAnswer(_) | CallError::Status(_) | CallError::Garbled(_) => false,
    }
}

/// Puts a key with a request ID, at these nodes in turn, until the write is acknowledged.
#[track_caller]
fn put(nodes: &Nodes, at: &[usize], key: &str, value: &str, request: &str) -> Wrote {
    let clients: Vec<Client> = at.iter().map(|&node| impatient_client(nodes, node)).collect();
    let options = WriteOptions { request: Some(request.to_owned()), ..WriteOptions::default() };
    call_any(&clients, "kv.put", &(key, value, options))
}

/// A key's value and version, read at these nodes in turn until one responds.
#[track_caller]
fn get(nodes: &Nodes, at: &[usize], key: &str) -> Option<(String, u64)> {
    let clients: Vec<Client> = at.iter().map(|&node| impatient_client(nodes, node)).collect();
    let got: Got = call_any(&clients, "kv.get", &(key,));
    got.value.map(|value| (shown(&value), got.version.unwrap_or(0)))
}
