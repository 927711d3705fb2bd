//! The commands that repair a cluster, as a pure function of the [`Observation`]. A repair may take several rounds, because
//! each round can only use what the running nodes report.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::Serialize;
use synod::api::{Problem, Status};
use synod::protocol::text::shell_word;

use super::probe::{Node, Observation, Process};
use super::rules::lab_nodes;

const DIVERGED: [&str; 2] = [Problem::LOG_DIVERGED, Problem::INSTANCES_DIVERGED];

/// One command of a repair.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Step {
    /// The node on whose machine the command must run; `None` if any machine will do or the node is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node: Option<u32>,
    /// The address of the node on whose machine the command must run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<String>,
    pub(crate) command: String,
    /// Whether acknowledged writes may be lost.
    pub(crate) loses_data: bool,
}

impl Step {
    pub(super) fn service(verb: &str, node: Option<u32>, address: &str) -> Self {
        Self { node, address: Some(address.to_owned()), command: format!("systemctl {verb} synod"), loses_data: false }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Repair {
    /// The commands to run first.
    pub(crate) now: Vec<Step>,
    /// The commands to run if `now` does not help because a machine is permanently lost.
    pub(crate) otherwise: Vec<Step>,
}

/// Plans the repair. `options` are this program's connection options, without `--connect`.
pub(crate) fn plan(observation: &Observation, options: &str) -> Repair {
    let Repair { mut now, mut otherwise } = Repair::default();
    let members: Vec<&Process> = observation.own().filter(|process| observation.is_member(process)).collect();
    let leader = members.iter().find(|it| it.status.log.as_ref().is_some_and(|log| log.leader == Some(it.status.node)));
    let shell = |line: String| {
        let command = format!("synod --connect {}{options} -c {}", shell_word(&leader?.address), shell_word(&line));
        Some(Step { node: None, address: None, command, loses_data: false })
    };

    // If two clusters both hold data, only the operator can decide which cluster to keep.
    let overlapping = observation.foreign().filter(|process| observation.overlaps_with(process));
    let (rivals, empty): (Vec<_>, Vec<_>) = overlapping.partition(|process| process.has_data());
    now.extend(empty.iter().flat_map(|process| recover(process, " --discard", process.status.cluster_id.is_some())));
    let diverged = diverged_nodes(observation, &members);
    now.extend(diverged.iter().flat_map(|process| recover(process, " --discard", true)));

    now.extend(lab_nodes(observation).map(|it| Step::service("restart", Some(it.status.node.number()), &it.address)));

    let is_down = |node: &&Node| node.report.is_err() && !node.is_closed && !node.is_foreign;
    for node in observation.nodes.iter().filter(is_down) {
        let id = node.id.number();
        let moved = members.iter().find(|process| process.status.node.number() == id);
        let update = moved.and_then(|process| shell(format!("members update {id} {}", process.address)));
        now.push(update.unwrap_or_else(|| Step::service("restart", Some(id), &node.address)));
        otherwise.extend(shell(format!("members remove {id}")));
    }
    if let Some(Process { status, .. }) = leader {
        let moved =
            status.members.iter().filter(|it| peers_of(status, &[Problem::STALE_ADDRESS]).contains(&it.node.number()));
        now.extend(moved.filter_map(|member| shell(format!("members update {} {}", member.node, member.address))));
    }
    if now.is_empty() {
        for Process { address, status } in observation.non_members() {
            let add = shell(format!("members add {} {address}", status.node));
            if status.initial_members.contains(&status.node) {
                // This node was removed from the cluster, and is needed only for the handoff of its acceptor state.
                let stop = Step::service("stop", Some(status.node.number()), address);
                now.extend(leader.is_some_and(|leader| !leader.status.handoff).then_some(stop));
            } else if observation.nodes.len() < 3 {
                now.extend(add);
            } else {
                otherwise.extend(add);
            }
        }
    }

    // A node that has lost state can be readmitted only if the intact members intersect every majority.
    let corrupt: Vec<_> =
        members.iter().filter(|it| it.status.memory.is_reported() && !it.status.memory.whole).collect();
    let is_with_leader = |it: &Process| leader.is_none_or(|leader| leader.status.generation == it.status.generation);
    let intact =
        members.iter().filter(|it| is_with_leader(it) && corrupt.iter().all(|other| other.address != it.address));
    let can_readmit =
        intact.map(|it| it.status.node).collect::<BTreeSet<_>>().len() >= observation.nodes.len().div_ceil(2);
    if can_readmit {
        otherwise.extend(corrupt.iter().flat_map(|process| recover(process, " --discard", false)));
    } else if now.is_empty() && members.len() == observation.nodes.len() {
        now.extend(corrupt.iter().flat_map(|process| recover(process, "", true)));
    }
    let is_stuck = leader.is_none_or(|leader| leader.status.handoff)
        || !can_readmit
        || 2 * observation.nodes.iter().filter(is_down).count() >= observation.nodes.len()
        || diverged.is_empty() && has_problem(observation, &DIVERGED);
    if is_stuck && observation.nodes.iter().all(|node| !node.is_closed) {
        otherwise = new_cluster(observation, &diverged);
    }
    if !rivals.is_empty() {
        otherwise = order_by_phase(rivals.iter().map(|process| recover(process, " --discard", true)));
    }
    Repair { now, otherwise }
}

/// The peers that a node's status names in problems with one of these `names`.
fn peers_of(status: &Status, names: &[&str]) -> Vec<u32> {
    let problems = status.problems.iter().filter(|problem| names.contains(&&*problem.name));
    problems.flat_map(|problem| &problem.peers).map(|peer| peer.number()).collect()
}

fn has_problem(observation: &Observation, names: &[&str]) -> bool {
    observation.own().any(|process| !peers_of(&process.status, names).is_empty())
}

/// The nodes that disagree with a majority of the members.
fn diverged_nodes<'a>(observation: &'a Observation, members: &[&Process]) -> Vec<&'a Process> {
    let names = |one: &Process, other: &Process| peers_of(&one.status, &DIVERGED).contains(&other.status.node.number());
    let is_outvoted = |process: &&Process| {
        let against: Vec<_> = members
            .iter()
            .filter(|other| other.status.memory.whole && (names(process, other) || names(other, process)))
            .collect();
        2 * against.len() > observation.nodes.len()
    };
    let outvoted: Vec<&Process> = observation.own().filter(is_outvoted).collect();
    // If every node disagrees with a majority, spare one node, so that a copy of the data survives.
    let spared = usize::from(outvoted.len() >= observation.nodes.len());
    outvoted.into_iter().skip(spared).collect()
}

/// Creates a new cluster from the node with the most data. The next round adds the others to it.
fn new_cluster(observation: &Observation, diverged: &[&Process]) -> Vec<Step> {
    let rank = |process: &&Process| {
        let log = process.status.log.as_ref().map_or((0, 0), |log| (log.committed, log.length));
        (
            diverged.iter().all(|other| other.address != process.address),
            // Prefer the node that has seen fewer lab restarts, because each restart deletes Paxos instances.
            Reverse(process.status.restarts),
            log,
            process.status.counters.get("decided").copied(),
        )
    };
    let has_data = |process: &&Process| process.status.log.as_ref().is_some_and(|log| log.length > 0);
    let Some(best) = observation.own().filter(has_data).max_by_key(rank) else { return Vec::new() };
    let others = observation.own().filter(|process| process.address != best.address);
    order_by_phase(
        [recover(best, " --new-cluster", true)].into_iter().chain(others.map(|it| recover(it, " --discard", true))),
    )
}

/// Orders the nodes' steps phase by phase. All nodes must stop first, or a wiped node would rejoin its former cluster.
fn order_by_phase(each: impl Iterator<Item = [Step; 3]>) -> Vec<Step> {
    let each: Vec<[Step; 3]> = each.collect();
    (0..3).flat_map(|phase| each.iter().map(move |steps| steps[phase].clone())).collect()
}

fn recover(Process { address, status }: &Process, mode: &str, loses_data: bool) -> [Step; 3] {
    let service = |verb| Step::service(verb, Some(status.node.number()), address);
    let dir = shell_word(status.data_dir.as_deref().unwrap_or("/var/lib/synod"));
    let seal = status.seal_dir.as_deref().map(|seal| format!(" --seal {}", shell_word(seal))).unwrap_or_default();
    let command = format!("synod recover {dir}{seal}{mode} --yes");
    [service("stop"), Step { command, loses_data, ..service("") }, service("start")]
}
