//! The leader dies just after the members changed, before all whom that concerns need know of it: is there a leader again?

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::*;

/// What changes. Node 0 to `n - 1` found the cluster, and the next one joins it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Add,
    /// A follower goes.
    Remove,
    /// The leader goes.
    RemoveLeader,
    /// A follower goes, and the joiner comes.
    Replace,
}

/// What becomes of the node that is added, or else of the one that is removed, before the leader dies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Concerned {
    Runs,
    /// SIGSTOP, as soon as the leader goes by the change.
    Stops,
    /// All its links carry nothing any more, in both directions.
    CutOff,
}

use Concerned::{CutOff, Runs, Stops};
use Kind::{Add, Remove, RemoveLeader, Replace};

/// After how many milliseconds the leader dies.
const DELAYS: [u64; 6] = [0, 1, 5, 20, 100, 300];

/// One try. Returns for how long no node took writes.
fn lose_leader(founders: usize, kind: Kind, concerned: Concerned, delay_ms: u64) -> Duration {
    let what = format!("{kind:?}, {founders} founders, the node {concerned:?}, {delay_ms} ms");
    let joins = matches!(kind, Add | Replace);
    let all = founders + usize::from(joins);
    let mut cluster = Cluster::of(founders, u16::try_from(all).unwrap(), true);
    let founding: Vec<usize> = (0..founders).collect();
    let leader = cluster.leader(&founding);
    let follower = (leader + 1) % founders;
    let load = Load::start(&cluster, 2);
    let goes = match kind {
        Add => None,
        Remove | Replace => Some(follower),
        RemoveLeader => Some(leader),
    };
    let mut members: Vec<usize> = (0..all).filter(|at| Some(*at) != goes).collect();
    if joins {
        cluster.start(founders);
    }
    if kind == Replace {
        cluster.remove(leader, follower);
    }
    // The last change is asked for, and as soon as the leader goes by it, or when it has answered, things go wrong.
    let subject = if joins { founders } else { follower };
    let method = if joins { "cluster.add" } else { "cluster.remove" };
    let (node, address) = (goes.filter(|_| !joins).unwrap_or(founders), address_of(cluster.ports.at(all - 1)));
    let port = u32::from(cluster.ports.at(node));
    let client = cluster.client(leader);
    let asked = thread::spawn(move || match method {
        "cluster.add" => client.call::<_, Wrote>(method, &(port, address)),
        _ => client.call::<_, Wrote>(method, &(port,)),
    });
    let goes_by_it = || {
        let found: Result<MembersAnswer, _> = cluster.call(leader, "cluster.members", &());
        found.is_ok_and(|found| found.members.iter().any(|member| member.node.number() == port) == joins)
    };
    until_so(&what, || goes_by_it() || asked.is_finished());
    match concerned {
        Runs => {}
        Stops => cluster.nodes[subject].as_ref().unwrap().signal("STOP"),
        CutOff => {
            for other in (0..all).filter(|&other| other != subject) {
                for (from, to) in [(subject, other), (other, subject)] {
                    let to = u32::from(cluster.ports.at(to));
                    // Who has not heard of the other yet has no link to it; and what the other says is lost.
                    let _: Result<Value, _> = cluster.call(from, "lab.link.cut", &(to,));
                }
            }
        }
    }
    thread::sleep(Duration::from_millis(delay_ms));
    cluster.kill(leader);
    let answer = asked.join().unwrap();
    members.retain(|&member| member != leader);
    let needed = (founders + usize::from(kind == Add) - usize::from(matches!(kind, Remove | RemoveLeader))) / 2 + 1;
    let without = members.iter().filter(|&&member| concerned == Runs || member != subject).count();
    let since = Instant::now();
    // Whether the change was made is known only if it was answered; and who is needed depends on that.
    let known = answer.is_ok();
    if concerned != Runs && (without < needed || !known) {
        mend(&cluster, subject, concerned, all, leader);
    }
    if members.len() < needed || !known {
        cluster.start(leader);
    }
    let mut coordinators = BTreeMap::new();
    let mut look = |cluster: &Cluster, at: usize| {
        let status: Result<StrongStatus, _> = cluster.call(at, "bully.status", &());
        if let Ok(StrongStatus { epoch: Some(epoch), state, .. }) = status
            && state == "coordinating"
        {
            let first = *coordinators.entry(epoch).or_insert(at);
            assert_eq!(first, at, "{what}: two lead epoch {epoch}");
        }
    };
    let mut writers: Vec<usize> = members
        .iter()
        .copied()
        .filter(|&at| concerned != Stops || at != subject || without < needed || !known)
        .collect();
    if cluster.nodes[leader].is_some() {
        writers.push(leader);
    }
    let options = || WriteOptions { deadline_ms: Some(500), ..WriteOptions::default() };
    until_so(&what, || {
        writers.iter().any(|&at| {
            look(&cluster, at);
            cluster.call::<_, Wrote>(at, "kv.put", &("after", 1, options())).is_ok()
        })
    });
    let took = since.elapsed();
    // All are whole again: nothing that was answered is lost, and a change that was answered is made.
    mend(&cluster, subject, concerned, all, leader);
    let written = load.end();
    if cluster.nodes[leader].is_none() {
        cluster.start(leader);
    }
    let at = members.first().copied().unwrap_or(leader);
    check_written(&cluster, at, &written);
    if known {
        let found: MembersAnswer = cluster.call(at, "cluster.members", &()).unwrap();
        let is_in = found.members.iter().any(|member| member.node.number() == port);
        assert_eq!(is_in, joins, "{what}: {found:?}");
        if joins {
            until_so("the newcomer to know", || cluster.status(founders).member);
        }
    }
    took
}

fn mend(cluster: &Cluster, subject: usize, concerned: Concerned, all: usize, leader: usize) {
    match concerned {
        Runs => {}
        Stops => {
            if let Some(process) = &cluster.nodes[subject] {
                process.signal("CONT");
            }
        }
        CutOff => {
            for at in (0..all).filter(|&at| at != leader) {
                let _: Result<Value, _> = cluster.call(at, "lab.link.heal", &());
            }
        }
    }
}

#[test]
fn a_leader_dies_when_it_has_added_a_node() {
    for (founders, concerned, delay) in
        [(2, Runs, 0), (2, Stops, 0), (2, CutOff, 5), (3, Runs, 1), (3, Stops, 20), (4, Stops, 0)]
    {
        lose_leader(founders, Add, concerned, delay);
    }
}

#[test]
fn a_leader_dies_when_it_has_removed_a_node() {
    for (founders, concerned, delay) in [(4, Runs, 0), (4, Stops, 1), (4, CutOff, 5), (3, Runs, 20), (5, Stops, 100)] {
        lose_leader(founders, Remove, concerned, delay);
    }
    for delay in [0, 5] {
        lose_leader(3, RemoveLeader, Runs, delay);
    }
}

#[test]
fn a_leader_dies_when_it_has_replaced_a_node() {
    for (founders, concerned, delay) in [(3, Runs, 0), (3, Stops, 1), (3, CutOff, 20), (5, CutOff, 300)] {
        lose_leader(founders, Replace, concerned, delay);
    }
}

/// All of it, a while long: `cargo test --test slow every_loss -- --ignored --nocapture` tells how long each took.
#[test]
#[ignore = "takes ten minutes"]
fn every_loss_of_a_leader_after_a_change() {
    for founders in 2..=5 {
        for kind in [Add, Remove, RemoveLeader, Replace] {
            for concerned in [Runs, Stops, CutOff] {
                // Of two members neither can go and leave a majority, but the leader itself; and that one is dead then.
                if kind == RemoveLeader && concerned != Runs || kind == Replace && founders == 2 {
                    continue;
                }
                for delay in DELAYS {
                    let took = lose_leader(founders, kind, concerned, delay);
                    eprintln!("{founders} {kind:?} {concerned:?} {delay}: {} ms", took.as_millis());
                }
            }
        }
    }
}
