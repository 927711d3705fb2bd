//! The commands that repair a cluster, as a pure function of the [`Observation`]. A repair may take several rounds, because
//! each round can only use what the running nodes report.
//!
//! The advice is ordered by what it can lose. A node cannot tell a lost disk from one that is not mounted, so the
//! checks of the directories come first. If they find the missing state, the commands that can lose data may no longer
//! be needed.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Serialize;
use synod::api::{Problem, Status};
use synod::protocol::host::Survivor;
use synod::protocol::recovery::state::Part;
use synod::protocol::text::shell_word;
use synod::store::origin;

use super::healing::Healing;
use super::probe::{Node, Observation, Process};
use super::rules::{is_uninitialized, lab_nodes, lacks_database};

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
    /// The commands that show whether the nodes run on their own directories. They change nothing.
    pub(crate) checks: Vec<Step>,
    /// The commands to run next. Those that set a node's state aside come last.
    pub(crate) now: Vec<Step>,
    /// A forced recovery, to run only if the checks confirm that the missing state exists on no disk.
    pub(crate) forced: Vec<Step>,
    /// The command that creates a cluster, to run only if there has never been one.
    pub(crate) init: Vec<Step>,
    /// The commands to run if nothing else helps because a machine is permanently lost.
    pub(crate) otherwise: Vec<Step>,
    /// If `otherwise` creates a new cluster, the candidates for it, the best first.
    pub(crate) survivors: Vec<RankedNode>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct RankedNode {
    pub(crate) node: u32,
    #[serde(flatten)]
    pub(crate) holds: Survivor,
}

/// Plans the repair. `options` are this program's connection options, without `--connect`.
pub(crate) fn plan(observation: &Observation, options: &str) -> Repair {
    if super::rules::has_unsupported_release(observation) {
        return Repair::default();
    }
    let Repair { mut now, mut forced, mut otherwise, mut survivors, .. } = Repair::default();
    let members: Vec<&Process> = observation.own().filter(|process| observation.is_member(process)).collect();
    let leader = members.iter().find(|it| it.status.log.as_ref().is_some_and(|log| log.leader == Some(it.status.node)));
    let shell = |line: String| {
        let command = format!("synod --connect {}{options} -c {}", shell_word(&leader?.address), shell_word(&line));
        Some(Step { node: None, address: None, command, loses_data: false })
    };

    if let Some(now) = rescue(observation, options) {
        return Repair { now, ..Repair::default() };
    }

    let is_down = |node: &&Node| node.report.is_err() && !node.is_closed && !node.is_foreign;
    let start = |node: &Node| Step::service("restart", Some(node.id.number()), &node.address);
    let starts = || observation.nodes.iter().filter(is_down).map(start).collect();
    if is_uninitialized(observation) {
        let checks = members.iter().flat_map(|process| check_directories(process)).collect();
        let command = members.first().map(|it| format!("synod init --connect {}{options}", shell_word(&it.address)));
        let init =
            Vec::from_iter(command.map(|command| Step { node: None, address: None, command, loses_data: false }));
        return Repair { checks, now: starts(), init, ..Repair::default() };
    }
    let healing = Healing::new(observation, leader.copied());
    let is_copy = |process: &&Process| !peers_of(&process.status, &[Problem::COPIED_DIRECTORY]).is_empty();
    let copies: Vec<&Process> = observation.own().filter(is_copy).collect();
    if !copies.is_empty() {
        let lost = members.iter().filter(|process| !process.status.memory.has_state);
        let checks = copies.iter().chain(lost).flat_map(|process| check_directories(process)).collect();
        let can_replace = |process: &Process| copies.len() == 1 && healing.can_replace(process);
        let way_out = |it: &&Process| if can_replace(it) { recover(it, " --discard", false) } else { trust_copy(it) };
        return Repair {
            checks,
            now: starts(),
            otherwise: order_by_phase(copies.iter().map(way_out)),
            ..Repair::default()
        };
    }

    // If two clusters both hold data, only the operator can decide which cluster to keep.
    let overlapping = observation.foreign().filter(|process| observation.overlaps_with(process));
    let (rivals, empty): (Vec<_>, Vec<_>) = overlapping.partition(|process| process.has_data());
    let diverged = diverged_nodes(observation, &members);
    let discards = empty.iter().flat_map(|process| recover(process, " --discard", process.status.cluster_id.is_some()));
    let discards = discards.chain(diverged.iter().flat_map(|process| recover(process, " --discard", true)));

    now.extend(lab_nodes(observation).map(|it| Step::service("restart", Some(it.status.node.number()), &it.address)));

    for node in observation.nodes.iter().filter(is_down) {
        let id = node.id.number();
        let moved = members.iter().find(|process| process.status.node.number() == id);
        let update = moved.and_then(|process| shell(format!("members update {id} {}", process.address)));
        now.push(update.unwrap_or_else(|| start(node)));
        otherwise.extend(shell(format!("members remove {id}")));
    }
    // The leader comes last, so that its address for a member counts.
    let mut moved = BTreeMap::new();
    for Process { status, .. } in members.iter().chain(leader) {
        let stale = peers_of(status, &[Problem::STALE_ADDRESS]);
        moved.extend(
            status.members.iter().filter(|it| stale.contains(&it.node.number())).map(|it| (it.node, &it.address)),
        );
    }
    now.extend(moved.iter().filter_map(|(node, address)| shell(format!("members update {node} {address}"))));
    now.extend(discards);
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

    let corrupt: Vec<_> = members.iter().filter(|it| !it.status.memory.whole).collect();
    let can_readmit = corrupt.iter().all(|process| healing.can_readmit(process));
    let awaits_recovery = corrupt.iter().any(|it| !it.status.has(Part::Log) && !healing.may_be_blocked(it));
    let is_stuck = leader.map_or_else(|| !healing.had_leader() && !awaits_recovery, |_| !healing.can_hand_off())
        || !can_readmit
        || 2 * observation.nodes.iter().filter(is_down).count() >= observation.nodes.len()
        || diverged.is_empty() && has_problem(observation, &DIVERGED);
    if !healing.is_advancing() {
        if can_readmit {
            let blocked = corrupt.iter().filter(|process| healing.may_be_blocked(process));
            otherwise.extend(blocked.flat_map(|process| recover(process, " --discard", false)));
        } else if now.is_empty()
            && members.len() == observation.nodes.len()
            && leader.is_none_or(|it| !it.status.handoff)
        {
            // During a handoff, a former member that was not examined may still supply the state.
            forced.extend(corrupt.iter().flat_map(|process| recover(process, "", true)));
        }
        if is_stuck && rivals.is_empty() && observation.nodes.iter().all(|node| !node.is_closed) {
            let ranked = rank_survivors(observation, &diverged);
            otherwise = new_cluster(&ranked);
            survivors =
                ranked.iter().map(|(it, holds)| RankedNode { node: it.status.node.number(), holds: *holds }).collect();
        }
    }
    if !rivals.is_empty() {
        otherwise = order_by_phase(rivals.iter().map(|process| recover(process, " --discard", true)));
    }
    let may_lose_data = now.iter().chain(&forced).chain(&otherwise).any(|step| step.loses_data);
    // If the nodes form two rival clusters, either cluster may run on the wrong directories, so check all members.
    let own = if rivals.is_empty() { corrupt } else { members.iter().collect() };
    let diverged = diverged.iter().filter(|_| rivals.is_empty());
    let suspects = own.into_iter().chain(&empty).chain(&rivals).chain(diverged);
    let checks = suspects.filter(|_| may_lose_data).flat_map(|process| check_directories(process)).collect();
    Repair { checks, now, forced, init: Vec::new(), otherwise, survivors }
}

/// Shows the file system and the files of each directory that a node uses.
fn check_directories(Process { address, status }: &Process) -> Vec<Step> {
    let check = |dir: &str| {
        let command = format!("df {0} && ls -l {0}", shell_word(dir));
        Step { node: Some(status.node.number()), address: Some(address.clone()), command, loses_data: false }
    };
    [data_dir(status)].into_iter().chain(status.seal_dir.as_deref()).map(check).collect()
}

fn data_dir(status: &Status) -> &str {
    status.data_dir.as_deref().unwrap_or("/var/lib/synod")
}

/// If nodes have lost their databases while running, backs the data up. Such a node loses its data when it stops, so it
/// is restarted only if the others can readmit it.
fn rescue(observation: &Observation, options: &str) -> Option<Vec<Step>> {
    let affected: Vec<&Process> = observation.own().filter(|process| lacks_database(&process.status)).collect();
    let intact: Vec<&Process> =
        observation.own().filter(|it| observation.is_member(it) && it.status.has_state()).collect();
    let can_readmit = intact.len() >= observation.nodes.len().div_ceil(2);
    let source = intact.first().filter(|_| 2 * intact.len() > observation.nodes.len()).unwrap_or(affected.first()?);
    let command = format!("synod backup --connect {}{options} rescue.backup", shell_word(&source.address));
    let restart = |it: &&Process| Step::service("restart", Some(it.status.node.number()), &it.address);
    let backup = Step { node: None, address: None, command, loses_data: false };
    Some([backup].into_iter().chain(affected.iter().filter(|_| can_readmit).map(restart)).collect())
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
            .filter(|other| other.status.has_state() && (names(process, other) || names(other, process)))
            .collect();
        2 * against.len() > observation.nodes.len()
    };
    let outvoted: Vec<&Process> = observation.own().filter(is_outvoted).collect();
    // If every node disagrees with a majority, spare one node, so that a copy of the data survives.
    let spared = usize::from(outvoted.len() >= observation.nodes.len());
    outvoted.into_iter().skip(spared).collect()
}

/// The running nodes and what they hold, the best survivor first.
fn rank_survivors<'a>(observation: &'a Observation, diverged: &[&Process]) -> Vec<(&'a Process, Survivor)> {
    let mut ranked: Vec<_> = observation.own().map(|process| (process, process.status.memory.holds)).collect();
    ranked.sort_by_key(|(process, holds)| {
        let agrees = diverged.iter().all(|other| other.address != process.address);
        // Each restart of a lab deletes Paxos instances.
        (holds.entry > 0, agrees, Reverse(process.status.restarts), holds.rank())
    });
    ranked.reverse();
    ranked
}

/// Creates a new cluster from the best survivor. The next round adds the others to it.
fn new_cluster(ranked: &[(&Process, Survivor)]) -> Vec<Step> {
    let [(best, Survivor { entry: 1.., .. }), others @ ..] = ranked else { return Vec::new() };
    let others = others.iter().map(|(other, _)| recover(other, " --discard", true));
    order_by_phase([recover(best, " --new-cluster", true)].into_iter().chain(others))
}

/// Orders the nodes' steps phase by phase. All nodes must stop first, or a wiped node would rejoin its former cluster.
fn order_by_phase(each: impl Iterator<Item = [Step; 3]>) -> Vec<Step> {
    let each: Vec<[Step; 3]> = each.collect();
    (0..3).flat_map(|phase| each.iter().map(move |steps| steps[phase].clone())).collect()
}

/// Makes a node treat its copied directory as the original, which loses the writes that the copy lacks.
fn trust_copy(Process { address, status }: &Process) -> [Step; 3] {
    let service = |verb| Step::service(verb, Some(status.node.number()), address);
    let command = format!("rm {}", shell_word(&format!("{}/{}", data_dir(status), origin::FILE)));
    [service("stop"), Step { command, loses_data: true, ..service("") }, service("start")]
}

fn recover(Process { address, status }: &Process, mode: &str, loses_data: bool) -> [Step; 3] {
    let service = |verb| Step::service(verb, Some(status.node.number()), address);
    let dir = shell_word(data_dir(status));
    let seal = status.seal_dir.as_deref().map(|seal| format!(" --seal {}", shell_word(seal))).unwrap_or_default();
    let command = format!("synod recover {dir}{seal}{mode} --yes");
    [service("stop"), Step { command, loses_data, ..service("") }, service("start")]
}
