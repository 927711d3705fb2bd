//! The leader dies just after a membership change, before all affected nodes know of it. A new leader must emerge.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::*;

/// The membership change. Machines 1 to `n` are the initial members, and the next one joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Add,
    /// Remove a follower.
    Remove,
    RemoveLeader,
    /// Remove a follower, then add the joiner.
    Replace,
}

/// The fault injected before the leader dies. It affects the added node, or the removed node if none is added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NodeFault {
    Runs,
    /// SIGSTOP, as soon as the leader uses the new membership.
    Stops,
    /// All its links are cut in both directions.
    CutOff,
}

use Kind::{Add, Remove, RemoveLeader, Replace};
use NodeFault::{CutOff, Runs, Stops};

/// The delays before the leader is killed, in milliseconds.
const DELAYS: [u64; 6] = [0, 1, 5, 20, 100, 300];

/// Runs one scenario. Returns how long no node accepted writes.
fn lose_leader(size: u32, kind: Kind, node_fault: NodeFault, delay_ms: u64) -> Duration {
    let what = format!("{kind:?}, {size} initial members, the node {node_fault:?}, {delay_ms} ms");
    let joins = matches!(kind, Add | Replace);
    let all = size + u32::from(joins);
    let (initial, joiner) = (Vec::from_iter(1..=size), size + 1);
    let mut cluster = bootstrap(u16::try_from(all).unwrap(), &initial, &["--lab"]);
    let leader = cluster.leader_among(&initial);
    let follower = leader % size + 1;
    let load = start_writers(&cluster, 2);
    let removed = match kind {
        Add => None,
        Remove | Replace => Some(follower),
        RemoveLeader => Some(leader),
    };
    let mut members: Vec<u32> = (1..=all).filter(|at| Some(*at) != removed).collect();
    if joins {
        cluster.start(&[joiner], &initial, &["--join", "--lab"]);
    }
    if kind == Replace {
        cluster.remove_member(leader, follower);
    }
    // Request the last change. The faults begin once the leader uses the new membership or has responded.
    let subject = if joins { joiner } else { follower };
    let method = if joins { "cluster.add" } else { "cluster.remove" };
    let (node, address) = (removed.filter(|_| !joins).unwrap_or(joiner), cluster.address(all));
    let port = cluster.id_of(node);
    let client = cluster.client(leader);
    let asked = thread::spawn(move || match method {
        "cluster.add" => client.call::<_, Wrote>(method, &(port, address)),
        _ => client.call::<_, Wrote>(method, &(port,)),
    });
    let uses_new_members = || {
        let found: Result<MembersAnswer, _> = cluster.call(leader, "cluster.members", &());
        found.is_ok_and(|found| found.members.iter().any(|member| member.node.number() == port) == joins)
    };
    wait_for(&what, || uses_new_members() || asked.is_finished());
    match node_fault {
        Runs => {}
        Stops => cluster.signal(&[subject], "STOP"),
        CutOff => {
            for other in (1..=all).filter(|&other| other != subject) {
                for (from, to) in [(subject, other), (other, subject)] {
                    let to = cluster.id_of(to);
                    // The cut fails on a node that does not know its peer yet, and so has no link to it.
                    let _: Result<Value, _> = cluster.call(from, "lab.link.cut", &(to,));
                }
            }
        }
    }
    thread::sleep(Duration::from_millis(delay_ms));
    cluster.kill(&[leader]);
    let answer = asked.join().unwrap();
    members.retain(|&member| member != leader);
    let needed =
        (initial.len() + usize::from(kind == Add) - usize::from(matches!(kind, Remove | RemoveLeader))) / 2 + 1;
    let reachable = members.iter().filter(|&&member| node_fault == Runs || member != subject).count();
    let since = Instant::now();
    // Only an acknowledged membership change is known to be committed. The expected quorum depends on whether it is.
    let known = answer.is_ok();
    if node_fault != Runs && (reachable < needed || !known) {
        heal(&cluster, subject, node_fault, all, leader);
    }
    let needs_old_leader = members.len() < needed || !known;
    if needs_old_leader {
        cluster.start(&[leader], &initial, &["--lab"]);
    }
    let mut coordinators = BTreeMap::new();
    let mut check_one_leader = |cluster: &Cluster, at: u32| {
        let status: Result<StrongStatus, _> = cluster.call(at, "bully.status", &());
        if let Ok(StrongStatus { epoch: Some(epoch), state, .. }) = status
            && state == "coordinating"
        {
            let first = *coordinators.entry(epoch).or_insert(at);
            assert_eq!(first, at, "{what}: two lead epoch {epoch}");
        }
    };
    let mut writers: Vec<u32> = members
        .iter()
        .copied()
        .filter(|&at| node_fault != Stops || at != subject || reachable < needed || !known)
        .collect();
    if needs_old_leader {
        writers.push(leader);
    }
    let options = || WriteOptions { deadline_ms: Some(500), ..WriteOptions::default() };
    wait_for(&what, || {
        writers.iter().any(|&at| {
            check_one_leader(&cluster, at);
            cluster.call::<Wrote>(at, "kv.put", &("after", 1, options())).is_ok()
        })
    });
    let took = since.elapsed();
    // After healing, no acknowledged write is lost, and an acknowledged change is in effect.
    heal(&cluster, subject, node_fault, all, leader);
    let written = load.end();
    if !needs_old_leader {
        cluster.start(&[leader], &initial, &["--lab"]);
    }
    let at = members.first().copied().unwrap_or(leader);
    check_written(&cluster, at, &written);
    if known {
        let found: MembersAnswer = cluster.call(at, "cluster.members", &()).unwrap();
        let is_in = found.members.iter().any(|member| member.node.number() == port);
        assert_eq!(is_in, joins, "{what}: {found:?}");
        if joins {
            wait_for("the newcomer to know", || cluster.log_status_once(joiner).member);
        }
    }
    took
}

fn heal(cluster: &Cluster, subject: u32, node_fault: NodeFault, all: u32, leader: u32) {
    match node_fault {
        Runs => {}
        Stops => cluster.signal(&[subject], "CONT"),
        CutOff => {
            for at in (1..=all).filter(|&at| at != leader) {
                let _: Result<Value, _> = cluster.call(at, "lab.link.heal", &());
            }
        }
    }
}

#[test]
fn writes_resume_if_the_leader_dies_after_an_addition() {
    for (size, node_fault, delay) in
        [(2, Runs, 0), (2, Stops, 0), (2, CutOff, 5), (3, Runs, 1), (3, Stops, 20), (4, Stops, 0)]
    {
        lose_leader(size, Add, node_fault, delay);
    }
}

#[test]
fn writes_resume_if_the_leader_dies_after_a_removal() {
    for (size, node_fault, delay) in [(4, Runs, 0), (4, Stops, 1), (4, CutOff, 5), (3, Runs, 20), (5, Stops, 100)] {
        lose_leader(size, Remove, node_fault, delay);
    }
    for delay in [0, 5] {
        lose_leader(3, RemoveLeader, Runs, delay);
    }
}

#[test]
fn writes_resume_if_the_leader_dies_after_a_replacement() {
    for (size, node_fault, delay) in [(3, Runs, 0), (3, Stops, 1), (3, CutOff, 20), (5, CutOff, 300)] {
        lose_leader(size, Replace, node_fault, delay);
    }
}

/// All combinations. `cargo test --test slow every_loss -- --ignored --nocapture` prints each outage's duration.
#[test]
#[ignore = "takes ten minutes"]
fn every_loss_of_a_leader_after_a_change() {
    for size in 2..=5 {
        for kind in [Add, Remove, RemoveLeader, Replace] {
            for node_fault in [Runs, Stops, CutOff] {
                // A removed leader is killed anyway, so it gets no other fault. Two members cannot replace one and keep
                // a majority.
                if kind == RemoveLeader && node_fault != Runs || kind == Replace && size == 2 {
                    continue;
                }
                for delay in DELAYS {
                    let took = lose_leader(size, kind, node_fault, delay);
                    eprintln!("{size} {kind:?} {node_fault:?} {delay}: {} ms", took.as_millis());
                }
            }
        }
    }
}
