//! The checks of `synod doctor`. Each is one [`Rule`], a pure function of the collected [`Observation`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;
use synod::api::{Problem, Status, StrongStatus};
use synod::node::FreeSpace;
use synod::node::status::EMPTY_ADVICE;
use synod::protocol::capacity::{CAPACITIES, Capacity, Usage};
use synod::protocol::recovery::state::{Corruption, Part};
use synod_api::release::{Release, UPGRADE_PROCEDURE};

use super::probe::{Clock, Metrics, Node, NodeReport, Observation, Process};
use crate::tls::expiry;

/// The severity of a finding, ordered from the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Severity {
    /// Calls are refused, or data may be lost.
    Error,
    /// The cluster works, but is at risk.
    Warning,
}

/// A check for one kind of problem.
pub(crate) struct Rule {
    pub(crate) name: &'static str,
    pub(crate) severity: Severity,
    /// The triggering condition, for the guide's table.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test writes the guide's table with it"))]
    pub(crate) meaning: &'static str,
    /// Returns one description per occurrence.
    check: fn(&Observation) -> Vec<String>,
    /// The suggested fix.
    advice: &'static str,
}

/// A detected problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Finding {
    pub(crate) severity: Severity,
    /// The name of its rule.
    pub(crate) name: &'static str,
    pub(crate) what: String,
    pub(crate) advice: &'static str,
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Error => "error",
            Self::Warning => "warning",
        })
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.severity, self.what, self.advice)
    }
}

/// Runs all rules, and returns the findings with errors first.
pub(crate) fn findings(observation: &Observation) -> Vec<Finding> {
    let found = |rule: &Rule| {
        let &Rule { name, severity, check, advice, .. } = rule;
        check(observation).into_iter().map(move |what| Finding { severity, name, what, advice }).collect::<Vec<_>>()
    };
    // The other rules would misread the status of an unsupported release, or of nodes that are in no cluster.
    let rules: &[Rule] = if has_unsupported_release(observation) {
        &[UNSUPPORTED_RELEASE]
    } else if is_uninitialized(observation) {
        &[UNINITIALIZED]
    } else {
        &RULES
    };
    let mut all: Vec<Finding> = rules.iter().flat_map(found).collect();
    all.sort_by_key(|finding| finding.severity);
    all
}

const MAX_CLOCK_SKEW_SECONDS: f64 = 1.0;
const MAX_UNANSWERED_SECONDS: f64 = 2.0;
/// The histogram bucket above which an fsync is slow, in seconds.
const SLOW_SYNC: &str = "0.256";
const MAX_SLOW_FRACTION: f64 = 0.01;
/// The tolerated rate of refused calls, averaged over a node's uptime.
const MAX_REFUSED_PER_SECOND: f64 = 0.1;

const UNSUPPORTED_RELEASE: Rule = Rule {
    name: Problem::UNSUPPORTED_RELEASE,
    severity: Severity::Error,
    meaning: "a node runs a release that is too old for a rolling upgrade",
    check: unsupported_releases,
    advice: UPGRADE_PROCEDURE,
};

const UNINITIALIZED: Rule = Rule {
    name: "uninitialized",
    severity: Severity::Error,
    meaning: "every running member has an empty data directory",
    check: |observation| {
        let is_waiting = is_uninitialized(observation);
        each(observation, |_| is_waiting.then(|| "has an empty data directory".to_owned()))
    },
    advice: EMPTY_ADVICE,
};

/// Whether some members run, and all of them are production nodes that are waiting for `synod init`.
pub(super) fn is_uninitialized(observation: &Observation) -> bool {
    let is_waiting = |status: &Status| status.memory.empty && status.mode != "lab";
    reachable(observation).next().is_some()
        && reachable(observation).all(|(_, report)| is_waiting(&report.status))
        && observation.processes.iter().all(|process| process.status.cluster_id.is_none())
}

pub(crate) const RULES: [Rule; 39] = [
    UNSUPPORTED_RELEASE,
    UNINITIALIZED,
    Rule {
        name: "none_reachable",
        severity: Severity::Error,
        meaning: "no member responds at its address",
        check: |observation| {
            let is_down = observation.nodes.iter().all(|node| node.report.is_err() && !node.is_closed);
            Vec::from_iter(is_down.then(|| "no member is reachable".to_owned()))
        },
        advice: "start the members, or list their new addresses in every node's start options",
    },
    Rule {
        name: "database_missing",
        severity: Severity::Error,
        meaning: "a running node's database was deleted",
        check: |observation| problems(observation, &[Problem::DATABASE_MISSING]),
        advice: "then restart it if enough other members are intact, and otherwise restore that backup",
    },
    Rule {
        name: "diverged",
        severity: Severity::Error,
        meaning: "nodes have found that their logs or chosen values differ",
        check: |observation| problems(observation, &[Problem::LOG_DIVERGED, Problem::INSTANCES_DIVERGED]),
        advice: "start all members, and discard the state of those in the minority",
    },
    Rule {
        name: Problem::COPIED_DIRECTORY,
        severity: Severity::Error,
        meaning: "a node runs on a copy of its directory, and a member has not accepted it",
        check: |observation| problems(observation, &[Problem::COPIED_DIRECTORY]),
        advice: "start every member on its own directory; a member that has lost its state cannot accept the copy, so \
                 the copy must then be discarded or trusted",
    },
    Rule {
        name: "no_leader",
        severity: Severity::Error,
        meaning: "no node has a leader",
        check: no_leader,
        advice: "writes are unavailable; start the members that are down, or repair the network, until a majority is \
                 connected",
    },
    Rule {
        name: "entries_lost",
        severity: Severity::Error,
        meaning: "the leader lacks entries that are committed on another node",
        check: |observation| {
            each(observation, |report| {
                report.status.memory.alarm.map(|epoch| format!("has entries that the leader of epoch {epoch} lacks"))
            })
        },
        advice: "more disks were lost or rolled back than the cluster tolerates; keep this node's data directory, and \
                 run 'synod verify' on every node's",
    },
    Rule {
        name: "states_differ",
        severity: Severity::Error,
        meaning: "nodes that have applied the same entries have different states",
        check: states_differ,
        advice: "keep the leader, and replace the other members one at a time (see 'synod help reconfiguration')",
    },
    Rule {
        name: "other_cluster",
        severity: Severity::Error,
        meaning: "the members, their contacts or the given addresses have different cluster IDs",
        check: other_cluster,
        advice: "stop the node that is in the wrong cluster, and restart it without --new, with its own data directory \
                 or an empty one, and with --member pointing to another member; if both clusters are wanted, \
                 correct their --member lists",
    },
    Rule {
        name: "disk_full",
        severity: Severity::Error,
        meaning: "a node rejects writes because its disk is full",
        check: |observation| {
            each(observation, |report| {
                report.status.disk.as_ref().map(|_| "rejects writes because its disk is full".to_owned())
            })
        },
        advice: "free disk space; the node resumes automatically",
    },
    Rule {
        name: "left_behind",
        severity: Severity::Error,
        meaning: "a node without state is in an older generation than the others, which ignore it",
        check: left_behind,
        advice: "the cluster was restored from a backup: restart that node with --generation set to the others' \
                 generation",
    },
    Rule {
        name: "memory_damaged",
        severity: Severity::Error,
        meaning: "a node has lost persistent state and has not recovered it",
        check: |observation| each(observation, lost_state),
        advice: "check that its disk is mounted and that --data names its directory; then start the members that are \
                 down, and wait for recovery; separate restores need the same backup on all members",
    },
    Rule {
        name: "cannot_decide",
        severity: Severity::Error,
        meaning: "keys work, but too few acceptors have their state",
        check: cannot_decide,
        advice: "proposals and registers are unavailable; start the acceptors that are down, and wait for recovery",
    },
    Rule {
        name: "none_ready",
        severity: Severity::Error,
        meaning: "there is a leader, but no member is ready",
        check: |observation| if is_any_ready(observation) { Vec::new() } else { unready(observation) },
        advice: "calls fail; check the network between the members in both directions, and their disks and logs",
    },
    Rule {
        name: "unreachable",
        severity: Severity::Warning,
        meaning: "a member is unreachable",
        check: unreachable,
        advice: "start it, or repair the network; if it is permanently lost, replace it \
                 (see 'synod help reconfiguration')",
    },
    Rule {
        name: "wrong_address",
        severity: Severity::Warning,
        meaning: "a node is not at the address that the cluster has for it",
        check: |observation| problems(observation, &[Problem::STALE_ADDRESS, Problem::NOT_ADMITTED]),
        advice: "see 'synod help reconfiguration'",
    },
    Rule {
        name: "not_a_member",
        severity: Severity::Warning,
        meaning: "a node at a given address is neither a member nor a learner",
        check: |observation| {
            observation
                .non_members()
                .map(|it| format!("node {} at {} is not a member", it.status.node, it.address))
                .collect()
        },
        advice: "add it, or stop it",
    },
    Rule {
        name: "no_response",
        severity: Severity::Warning,
        meaning: "a given address is no member's, and does not respond",
        check: |observation| observation.silent.iter().map(|address| format!("{address} does not respond")).collect(),
        advice: "start its node, or remove it from the clients' addresses",
    },
    Rule {
        name: "cannot_serve",
        severity: Severity::Warning,
        meaning: "a learner or another node at a given address is running, but refuses this client or is not ready",
        check: |observation| observation.unusable.clone(),
        advice: "calls to it fail; read its log, or remove it from the clients' addresses",
    },
    Rule {
        name: "modes_differ",
        severity: Severity::Warning,
        meaning: "a member of a production cluster runs as a lab node",
        check: |observation| {
            lab_nodes(observation)
                .map(|it| format!("node {} is a lab node among production nodes", it.status.node))
                .collect()
        },
        advice: "restart it without --lab",
    },
    Rule {
        name: "closed",
        severity: Severity::Warning,
        meaning: "a member is running but was not examined, because it rejects this client",
        check: inaccessible,
        advice: "use --tls-ca if it requires TLS, and --user if it requires authentication",
    },
    Rule {
        name: "no_contacts",
        severity: Severity::Warning,
        meaning: "a member's start options name only itself, so it could not look for its cluster after a disk loss",
        check: no_contacts,
        advice: "add --member ID=HOST:PORT for another member to its options, and restart it",
    },
    Rule {
        name: "handoff",
        severity: Severity::Warning,
        meaning: "Paxos instances and registers have not been handed off to the current members yet",
        check: handoff,
        advice: "if this persists, start a majority of the former members on this release",
    },
    Rule {
        name: "cut_off",
        severity: Severity::Warning,
        meaning: "a node has no leader while others have one",
        check: cut_off,
        advice: "repair the network between it and the others",
    },
    Rule {
        name: "not_ready",
        severity: Severity::Warning,
        meaning: "a member is not ready while others are; for example, it cannot complete a linearizable read",
        check: |observation| if is_any_ready(observation) { unready(observation) } else { Vec::new() },
        advice: "calls to it may fail; check that it and the leader can call each other, and read its log",
    },
    Rule {
        name: "link_blocked",
        severity: Severity::Warning,
        meaning: "a member has called another ready member for two seconds without getting a response",
        check: blocked_links,
        advice: "calls that need both nodes fail, such as transfers between their accounts; allow calls between all \
                 members in both directions",
    },
    Rule {
        name: "lag",
        severity: Severity::Warning,
        meaning: "a node has not applied entries that were committed a second earlier",
        check: lag,
        advice: "compare its disk, CPU and network with the other nodes'",
    },
    Rule {
        name: "disk_low",
        severity: Severity::Warning,
        meaning: "free disk space is below 10 % or below 1 GB, or fewer than 10 % of the inodes are free",
        check: |observation| each(observation, |report| disk_low(&report.metrics)),
        advice: "free disk space before the node starts rejecting writes",
    },
    Rule {
        name: "files_paused",
        severity: Severity::Warning,
        meaning: "a node cannot write its decided files or its journal",
        check: |observation| {
            each(observation, |report| {
                (report.metrics.get("synod_paxos_files_paused")? > 0.0)
                    .then(|| "has stopped writing decided files".to_owned())
            })
        },
        advice: "free disk space or inodes, retire a prefix, or use --decided-format journal; no value is lost",
    },
    Rule {
        name: "slow_syncs",
        severity: Severity::Warning,
        meaning: "more than 1 % of fsyncs took longer than 0.256 s",
        check: |observation| each(observation, |report| slow_syncs(&report.metrics)),
        advice: "every write waits for an fsync on a majority; use a faster or less busy disk",
    },
    Rule {
        name: "limits",
        severity: Severity::Warning,
        meaning: "80 % of a storage limit is used",
        check: |observation| nearly_full(observation, |capacity| !is_of_paxos(capacity)),
        advice: "make room before writes are rejected; 'limits' in the shell shows the limits that can be raised",
    },
    Rule {
        name: "instances",
        severity: Severity::Warning,
        meaning: "80 % of a limit on Paxos instances is used",
        check: |observation| nearly_full(observation, is_of_paxos),
        advice: "make room before proposals are rejected; the shell has the commands 'limits' and 'retire'",
    },
    Rule {
        name: "certificate",
        severity: Severity::Warning,
        meaning: "a certificate expires in less than 30 days",
        check: |observation| each(observation, certificate),
        advice: "replace it and send the node SIGHUP (see 'synod certs node --help'), or rotate an expiring CA",
    },
    Rule {
        name: "refused_calls",
        severity: Severity::Warning,
        meaning: "requests failed authentication in the last second, or do so often",
        check: |observation| each(observation, refused_calls),
        advice: "look for a client with an outdated secret, or for a brute-force attack",
    },
    Rule {
        name: "even_members",
        severity: Severity::Warning,
        meaning: "the number of members is even, so one fewer would tolerate as many failures",
        check: even_members,
        advice: "add or remove a member (see 'synod help reconfiguration')",
    },
    Rule {
        name: "clocks_differ",
        severity: Severity::Warning,
        meaning: "the clocks of two machines differ by more than a second",
        check: clocks_differ,
        advice: "synchronise all machines with the same NTP servers",
    },
    Rule {
        name: "versions_differ",
        severity: Severity::Warning,
        meaning: "the nodes run different versions",
        check: versions_differ,
        advice: "upgrade all nodes to the newest version, one at a time",
    },
    Rule {
        name: "older_release",
        severity: Severity::Warning,
        meaning: "a node runs an older release than this program",
        check: |observation| each(observation, older_release),
        advice: "upgrade it (see 'synod help upgrading')",
    },
];

fn reachable(observation: &Observation) -> impl Iterator<Item = (&Node, &NodeReport)> {
    observation.nodes.iter().filter_map(|node| Some((node, node.report.as_ref().ok()?)))
}

/// Runs a check on each responding member.
fn each(observation: &Observation, check: impl Fn(&NodeReport) -> Option<String>) -> Vec<String> {
    reachable(observation).filter_map(|(node, report)| Some(format!("node {} {}", node.id, check(report)?))).collect()
}

/// The status of the replicated log on each responding member.
fn logs(observation: &Observation) -> impl Iterator<Item = (&Node, &StrongStatus)> {
    reachable(observation).filter_map(|(node, report)| Some((node, report.status.log.as_ref()?)))
}

fn links(log: &StrongStatus, members: usize) -> String {
    format!("is connected to {} of {members} members, including itself", log.hears.len() + 1)
}

fn no_leader(observation: &Observation) -> Vec<String> {
    if logs(observation).any(|(_, log)| log.leader.is_some()) {
        return Vec::new();
    }
    let each = logs(observation).map(|(node, log)| format!("{} {}", node.id, links(log, observation.nodes.len())));
    let each: Vec<String> = each.collect();
    if each.is_empty() { each } else { vec![format!("no node has a leader ({})", each.join("; "))] }
}

fn is_any_ready(observation: &Observation) -> bool {
    reachable(observation).any(|(_, report)| report.not_ready.is_none())
}

/// The members that fail their readiness probe, each with its reason, whether or not another rule knows the cause. Without
/// a leader no member can be ready, which [`no_leader`] reports.
fn unready(observation: &Observation) -> Vec<String> {
    if !no_leader(observation).is_empty() {
        return Vec::new();
    }
    each(observation, |report| Some(format!("is not ready ({})", report.not_ready.as_ref()?)))
}

/// The calls that get no response between members that are ready. The readiness probe does not notice a firewall
/// between two followers.
fn blocked_links(observation: &Observation) -> Vec<String> {
    let ready = || reachable(observation).filter(|(_, report)| report.not_ready.is_none());
    let pairs = ready().flat_map(|caller| ready().map(move |(callee, _)| (caller, callee)));
    let blocked = |((caller, report), callee): ((&Node, &NodeReport), &Node)| {
        let seconds = report.metrics.get(&format!("synod_network_peer_unanswered_seconds{{To=\"{}\"}}", callee.id))?;
        (seconds >= MAX_UNANSWERED_SECONDS)
            .then(|| format!("node {} has had no response from node {} for {seconds:.0} s", caller.id, callee.id))
    };
    pairs.filter_map(blocked).collect()
}

/// Counts the acceptors that are known to be down or recovering. Former members are not examined.
fn cannot_decide(observation: &Observation) -> Vec<String> {
    let abstains = |node: &&Node| node.report.as_ref().map_or(!node.is_closed, |report| !report.status.has_state());
    let abstaining: Vec<u32> = observation.nodes.iter().filter(abstains).map(|node| node.id.number()).collect();
    let mut statuses = reachable(observation).map(|(_, report)| &report.status);
    let leader = statuses.find(|status| status.log.as_ref().is_some_and(|log| log.leader == Some(status.node)));
    let mut sets = leader.into_iter().flat_map(|status| [&status.founders, &status.memory.previous_acceptors]);
    Vec::from_iter(sets.find_map(|set| {
        let (voting, all) = (set.iter().filter(|node| !abstaining.contains(&node.number())).count(), set.len());
        (all > 0 && voting <= all / 2).then(|| format!("only {voting} of {all} acceptors are up and have their state"))
    }))
}

fn cut_off(observation: &Observation) -> Vec<String> {
    if logs(observation).all(|(_, log)| log.leader.is_none()) {
        return Vec::new();
    }
    let lost = logs(observation)
        .filter(|(node, log)| log.leader.is_none() && node.report.as_ref().is_ok_and(|it| !lacks_database(&it.status)));
    let describe = |(node, log): (&Node, &StrongStatus)| {
        format!("node {} has no leader while others have one; it {}", node.id, links(log, observation.nodes.len()))
    };
    lost.map(describe).collect()
}

/// Lists the members that returned no report, each with the reason. If `is_closed` is set, only members that are
/// running but reject this client are listed; otherwise only the rest.
fn unreported(observation: &Observation, is_closed: bool) -> impl Iterator<Item = (&Node, &String)> {
    let silent = observation.nodes.iter().filter(move |node| node.is_closed == is_closed && !node.is_foreign);
    silent.filter_map(|node| Some((node, node.report.as_ref().err()?)))
}

fn unreachable(observation: &Observation) -> Vec<String> {
    unreported(observation, false).map(|(node, why)| format!("member {} is unreachable: {why}", node.id)).collect()
}

fn inaccessible(observation: &Observation) -> Vec<String> {
    unreported(observation, true).map(|(node, why)| format!("member {} was not examined: {why}", node.id)).collect()
}

fn other_cluster(observation: &Observation) -> Vec<String> {
    let foreign = observation.nodes.iter().filter(|node| node.is_foreign);
    let members =
        foreign.clone().filter_map(|node| Some(format!("member {} at {}", node.id, node.report.as_ref().err()?)));
    let others = observation.foreign().filter(|process| foreign.clone().all(|node| node.address != process.address));
    let others = others.map(|Process { address, status }| {
        let [theirs, ours] =
            [&status.cluster_id, &observation.cluster_id].map(|id| id.as_deref().unwrap_or("without ID"));
        format!("node {} at {address} belongs to cluster {theirs}, not to cluster {ours}", status.node)
    });
    let found: Vec<String> = members.chain(others).collect();
    if found.is_empty() { problems(observation, &[Problem::RIVAL_CLUSTER]) } else { found }
}

/// The problems with these names that the nodes report themselves.
fn problems(observation: &Observation, names: &[&str]) -> Vec<String> {
    let all = observation.own().flat_map(|process| &process.status.problems);
    all.filter(|problem| names.contains(&&*problem.name)).map(|problem| problem.what.clone()).collect()
}

pub(crate) fn lacks_database(status: &Status) -> bool {
    status.problems.iter().any(|problem| problem.name == Problem::DATABASE_MISSING)
}

/// The lab nodes of a cluster that also has production nodes.
pub(super) fn lab_nodes(observation: &Observation) -> impl Iterator<Item = &Process> {
    let is_mixed = observation.own().any(|process| process.status.mode != "lab");
    observation.own().filter(move |process| is_mixed && process.status.mode == "lab")
}

fn no_contacts(observation: &Observation) -> Vec<String> {
    let nodes: BTreeSet<_> =
        reachable(observation).flat_map(|(_, report)| &report.status.members_without_contacts).collect();
    let risk = "so it could not look for its cluster after a disk loss";
    nodes.into_iter().map(|node| format!("the start options of member {node} name only itself, {risk}")).collect()
}

fn handoff(observation: &Observation) -> Vec<String> {
    let waiting = reachable(observation).find(|(_, report)| report.status.handoff);
    let finding = |(node, _): (&Node, _)| {
        format!("node {} is waiting for the handoff of Paxos instances and registers from former members", node.id)
    };
    waiting.map(finding).into_iter().collect()
}

fn even_members(observation: &Observation) -> Vec<String> {
    match observation.nodes.len() {
        count @ 2.. if count.is_multiple_of(2) => {
            vec![format!("fault tolerance is {} with {count} members, the same as with {}", (count - 1) / 2, count - 1)]
        }
        _ => Vec::new(),
    }
}

/// Nodes that have applied the same entries must have the same state.
fn states_differ(observation: &Observation) -> Vec<String> {
    let mut states: BTreeMap<(u64, u64), BTreeMap<&str, Vec<String>>> = BTreeMap::new();
    for (node, report) in reachable(observation) {
        let Some(log) = &report.status.log else { continue };
        let same = states.entry((report.status.generation, log.applied)).or_default();
        same.entry(&log.state_hash).or_default().push(node.id.to_string());
    }
    let differ = states.into_iter().filter(|(_, hashes)| hashes.len() > 1);
    differ
        .map(|((_, applied), hashes)| {
            let sides: Vec<String> = hashes.into_values().map(|nodes| nodes.join(", ")).collect();
            format!("the state at log index {applied} differs between nodes {}", sides.join(" and "))
        })
        .collect()
}

fn left_behind(observation: &Observation) -> Vec<String> {
    let newest = reachable(observation).map(|(_, report)| report.status.generation).max().unwrap_or_default();
    each(observation, |report| {
        let generation = report.status.generation;
        let memory = &report.status.memory;
        // Nodes of the old cluster may still be running, and their messages may have made this node mark all of its
        // state as lost.
        let is_empty = memory.empty || !memory.blank_until.is_empty() || memory.forgotten.len() == Part::ALL.len();
        let is_behind = generation < newest && is_empty;
        is_behind.then(|| format!("has no state and is in generation {generation}, while others are in {newest}"))
    })
}

fn lost_state(report: &NodeReport) -> Option<String> {
    let memory = &report.status.memory;
    if memory.whole || lacks_database(&report.status) {
        return None;
    }
    let entries = memory.gaps.iter().map(|gap| gap.last.saturating_sub(gap.first).saturating_add(1));
    let entries = entries.fold(0, u64::saturating_add);
    let waits: BTreeSet<String> = memory
        .forgotten
        .iter()
        .flat_map(|part| &part.waits_for)
        .chain(&memory.blank_until)
        .map(ToString::to_string)
        .collect();
    let waits =
        if waits.is_empty() { String::new() } else { format!("; waiting for {}", Vec::from_iter(waits).join(", ")) };
    if let Some(rollback) = memory.damage.iter().find(|damage| Corruption::is_rollback(&damage.what)) {
        return Some(format!("does not vote, because {}; check --data and the mounts{waits}", rollback.what));
    }
    Some(format!(
        "has lost part of its persistent state and does not vote on that part ({} corrupt records, {entries} corrupt \
         log entries){waits}",
        memory.damage.len()
    ))
}

/// A node lags if it has not applied what another node had committed at the first sample.
fn lag(observation: &Observation) -> Vec<String> {
    let committed = |report: &NodeReport| report.before.get("synod_server_proposals_committed_total");
    let intact = reachable(observation).filter(|(_, report)| report.status.log.as_ref().is_some_and(|log| log.votes));
    let newest = intact.filter_map(|(_, report)| committed(report)).fold(0.0, f64::max) as u64;
    let behind = logs(observation).filter(|(_, log)| log.applied < newest && (log.votes || log.learner));
    behind
        .map(|(node, log)| {
            format!("node {} is {} entries behind the commit index of a second ago", node.id, newest - log.applied)
        })
        .collect()
}

fn disk_low(metrics: &Metrics) -> Option<String> {
    let (free, size) = (metrics.get("synod_disk_free_bytes")?, metrics.get("synod_disk_size_bytes")?);
    let space = FreeSpace { free: free as u64, size: size as u64 };
    let inodes = metrics.get("synod_disk_free_inodes").zip(metrics.get("synod_disk_inodes"));
    let inodes =
        inodes.filter(|(free, all)| *free < all / 10.0).map(|(free, all)| format!("{free} of {all} inodes free"));
    space.alarm().or(inodes).map(|alarm| format!("has {alarm}"))
}

fn slow_syncs(metrics: &Metrics) -> Option<String> {
    let name = "synod_disk_wal_fsync_duration_seconds";
    let all = metrics.get(&format!("{name}_count"))?;
    let slow = all - metrics.get(&format!("{name}_bucket{{le=\"{SLOW_SYNC}\"}}"))?;
    (slow > all * MAX_SLOW_FRACTION).then(|| format!("took more than {SLOW_SYNC} s for {slow} of {all} fsyncs"))
}

/// Reports each capacity that is nearly used up, once, at the node that has used most of it.
fn nearly_full(observation: &Observation, is_checked: impl Fn(&Capacity) -> bool) -> Vec<String> {
    let mut findings = Vec::new();
    for capacity @ Capacity { metric, what, remedy } in CAPACITIES.iter().filter(|capacity| is_checked(capacity)) {
        let usages = reachable(observation).filter_map(|(node, report)| {
            let (used, limit) = (report.metrics.get(metric)?, report.metrics.get(&format!("{metric}_limit"))?);
            Some((node.id, capacity.usage(used as u64, limit as u64)))
        });
        let fullest = usages.filter(|(_, usage)| usage.is_alarming()).min_by_key(|(_, usage)| Reverse(usage.used));
        if let Some((node, Usage { used, limit, .. })) = fullest {
            findings.push(format!("node {node} has {used} of {limit} {what} ({})", remedy.replace('`', "")));
        }
    }
    findings
}

fn is_of_paxos(capacity: &Capacity) -> bool {
    capacity.metric.starts_with("synod_paxos_")
}

fn certificate(report: &NodeReport) -> Option<String> {
    Some(format!("has a certificate that {}", expiry(report.status.certificate_expiry_s?)?))
}

fn refused_calls(report: &NodeReport) -> Option<String> {
    let total = |metrics: &Metrics| {
        ["busy", "put_off", "wrong_secrets"]
            .iter()
            .filter_map(|name| metrics.get(&format!("synod_access_{name}_total")))
            .sum::<f64>()
    };
    let refused = total(&report.metrics);
    let lately = if report.before.0.is_empty() { 0.0 } else { refused - total(&report.before) };
    let is_often = refused > MAX_REFUSED_PER_SECOND * (report.status.uptime_ms as f64 / 1000.0);
    (lately > 0.0 || is_often && refused > 1.0)
        .then(|| format!("has rejected {refused} requests during authentication, {lately} of them in the last second"))
}

fn clocks_differ(observation: &Observation) -> Vec<String> {
    let clocks: Vec<(&Node, Clock)> =
        reachable(observation).filter_map(|(node, report)| Some((node, report.clock?))).collect();
    let order = |one: &&(&Node, Clock), other: &&(&Node, Clock)| one.1.ahead.total_cmp(&other.1.ahead);
    let (Some((last, behind)), Some((first, ahead))) = (clocks.iter().min_by(order), clocks.iter().max_by(order))
    else {
        return Vec::new();
    };
    let (differ, margin) = (ahead.ahead - behind.ahead, ahead.margin + behind.margin);
    if differ - margin <= MAX_CLOCK_SKEW_SECONDS {
        return Vec::new();
    }
    vec![format!("the clock of node {} is {differ:.1} s ahead of node {} (± {margin:.1} s)", first.id, last.id)]
}

fn versions_differ(observation: &Observation) -> Vec<String> {
    let mut versions: BTreeMap<Release, Vec<String>> = BTreeMap::new();
    for (node, report) in reachable(observation) {
        versions.entry(report.version).or_default().push(node.id.to_string());
    }
    if versions.len() < 2 {
        return Vec::new();
    }
    let each: Vec<String> =
        versions.iter().map(|(version, nodes)| format!("{version} on {}", nodes.join(", "))).collect();
    vec![format!("the nodes run different versions ({})", each.join("; "))]
}

fn older_release(report: &NodeReport) -> Option<String> {
    let (theirs, own) = (report.version, Release::CURRENT);
    (theirs < own).then(|| format!("runs version {theirs}, which is older than this program ({own})"))
}

/// Whether a responding member runs a release that this program cannot examine.
pub(super) fn has_unsupported_release(observation: &Observation) -> bool {
    reachable(observation).any(|(_, report)| !report.version.is_supported())
}

/// The members that report an unsupported release, or else those that their peers refuse.
fn unsupported_releases(observation: &Observation) -> Vec<String> {
    if !has_unsupported_release(observation) {
        let refused = BTreeSet::from_iter(problems(observation, &[Problem::UNSUPPORTED_RELEASE]));
        return refused.into_iter().collect();
    }
    let (oldest, own) = (Release::OLDEST_SUPPORTED, Release::CURRENT);
    each(observation, |&NodeReport { version, .. }| {
        (!version.is_supported())
            .then(|| format!("runs version {version}, but a rolling upgrade to {own} starts from {oldest}"))
    })
}
