//! Diagnostic log lines about the cluster and the disk.
//!
//! A state, such as the leader, is logged when it differs from the last one logged. If the rate limiter suppresses the
//! line, a later check logs it, so the log always ends up showing the current state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use log::{error, info, warn};
use synod_protocol::cluster::Cluster;
use synod_protocol::host::{Host, Problem};
use synod_protocol::strong::Replica;
use synod_protocol::types::{Ballot, NodeId};

use super::rate_limiter::RateLimiter;
use super::status::{EMPTY_ADVICE, describe_stale_generation};

/// A synced transaction that takes longer is reported.
const SLOW_SYNC: Duration = Duration::from_millis(100);

/// An empty node first gets this many ticks to find its cluster, before it asks for an operator.
const SEARCH_TICKS: u64 = 100;

type Addresses = BTreeMap<NodeId, Arc<str>>;

/// The last logged states, and a rate limiter for each kind of line.
#[derive(Default)]
pub(super) struct Reports {
    leader: Option<(NodeId, Ballot)>,
    members: Addresses,
    later_generation: Option<u64>,
    is_empty: bool,
    foreign: Option<(NodeId, Cluster)>,
    foreign_seen: RateLimiter,
    leader_found: RateLimiter,
    leader_lost: RateLimiter,
    members_changed: RateLimiter,
    snapshot: RateLimiter,
    slow_sync: RateLimiter,
}

impl Reports {
    /// Logs changes of leader and membership, and peers in a later generation or another cluster.
    pub(super) fn observe(&mut self, host: &Host) {
        if let Some(later) = host.later_generation().filter(|later| self.later_generation != Some(*later)) {
            warn!("{}", describe_stale_generation(host.id(), host.generation(), later));
            self.later_generation = Some(later);
        }
        if let Some((node, theirs)) = host.foreign()
            && host.foreign() != self.foreign.as_ref()
            && self.foreign_seen.allows(Instant::now())
        {
            warn!(
                "node {node} belongs to another cluster ({}) than this node ({}) and is ignored; correct its address, \
                 or wipe the data directory of the node in the wrong cluster and start it with --join, not --new",
                describe_cluster(theirs),
                describe_cluster(host.cluster())
            );
            self.foreign = host.foreign().cloned();
        }
        let Some(strong) = host.strong() else { return };
        if !self.is_empty && host.recovery().is_blank() && !host.is_lab() && strong.now_ticks() >= SEARCH_TICKS {
            warn!("the data directory is empty, so this node is waiting; {EMPTY_ADVICE}");
            self.is_empty = true;
        }
        let (now, members) = (Instant::now(), strong.log().membership().addresses());
        if strong.leader() != self.leader {
            let limiter = if strong.leader().is_some() { &mut self.leader_found } else { &mut self.leader_lost };
            if limiter.allows(now) {
                info!("{}", leader_line(strong, host.id(), self.leader));
                self.leader = strong.leader();
            }
        }
        // Do not log the first membership that the node sees, because it is not a change.
        if self.members.is_empty() {
            self.members.clone_from(members);
        } else if *members != self.members && self.members_changed.allows(now) {
            info!("membership changed: {}", describe_changes(&self.members, members));
            self.members.clone_from(members);
        }
    }

    /// Logs a snapshot up to the log index `slot`.
    pub(super) fn snapshot_written(&mut self, slot: u64) {
        if self.snapshot.allows(Instant::now()) {
            info!("wrote a snapshot up to log index {slot}");
        }
    }

    /// Logs a synced transaction if it was slow.
    pub(super) fn log_slow_sync(&mut self, took: Duration) {
        if took > SLOW_SYNC && self.slow_sync.allows(Instant::now()) {
            info!("slow disk: a synced write took {} ms and delayed clients", took.as_millis());
        }
    }
}

/// Logs new problems, and the return to normal service.
pub(super) fn log_problems(before: &[Problem], now: &[Problem]) {
    for Problem { what, refuses, .. } in now.iter().filter(|problem| !before.contains(problem)) {
        if *refuses {
            error!("{what}; 'synod doctor' prints the repair");
        } else {
            warn!("{what}");
        }
    }
    if now.is_empty() && before.iter().any(|problem| problem.refuses) {
        info!("this node serves all its data again");
    }
}

fn describe_cluster(cluster: &Cluster) -> String {
    let initial: Vec<String> =
        cluster.initial.iter().flat_map(|initial| initial.iter()).map(|node| node.to_string()).collect();
    let id = cluster.id.map_or_else(|| "no ID yet".to_owned(), |id| format!("ID {id}"));
    if initial.is_empty() { id } else { format!("{id}, initial members {}", initial.join(", ")) }
}

/// Describes the current leader, or why the previous one was lost.
fn leader_line(strong: &Replica, me: NodeId, before: Option<(NodeId, Ballot)>) -> String {
    let members = strong.log().membership().addresses();
    if let Some((leader, epoch)) = strong.leader() {
        let whose = if leader == me { " (this node)" } else { "" };
        return format!("{}{whose} is the leader in epoch {epoch}", describe_node(leader, members));
    }
    let Some((leader, _)) = before else { return "no leader is known".to_owned() };
    let status = strong.bully().status();
    let why = if !status.eligible {
        "this node cannot reach a majority of the members"
    } else if leader == me || status.hears.contains(&leader) {
        "it stepped down"
    } else {
        "it is unreachable"
    };
    format!("no leader is known: the leader was {}, but {why}", describe_node(leader, members))
}

/// The differences between two memberships.
fn describe_changes(before: &Addresses, now: &Addresses) -> String {
    let added = now.iter().filter_map(|(node, address)| match before.get(node) {
        None => Some(format!("{} was added", describe_node(*node, now))),
        Some(old) if old != address => Some(format!("node {node} moved from {old} to {address}")),
        Some(_) => None,
    });
    let removed = before
        .keys()
        .filter(|node| !now.contains_key(node))
        .map(|node| format!("{} was removed", describe_node(*node, before)));
    added.chain(removed).collect::<Vec<_>>().join(", ")
}

/// A node with its address, if that is known.
fn describe_node(node: NodeId, addresses: &Addresses) -> String {
    addresses.get(&node).map_or_else(|| format!("node {node}"), |address| format!("node {node} at {address}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn membership_change_log_line_includes_node_and_address() {
        let members = |all: &[(u32, &str)]| -> Addresses {
            all.iter().map(|(id, address)| (NodeId::new(*id).unwrap(), Arc::from(*address))).collect()
        };
        let before = members(&[(1, "a:1"), (2, "b:2"), (3, "c:3")]);
        for (now, expected) in [
            (members(&[(1, "a:1"), (2, "b:2"), (3, "c:3"), (4, "d:4")]), "node 4 at d:4 was added"),
            (members(&[(1, "a:1"), (3, "c:3")]), "node 2 at b:2 was removed"),
            (members(&[(1, "a:1"), (2, "x:2"), (3, "c:3")]), "node 2 moved from b:2 to x:2"),
            (members(&[(1, "a:1"), (2, "b:2"), (4, "d:4")]), "node 4 at d:4 was added, node 3 at c:3 was removed"),
        ] {
            assert_eq!(describe_changes(&before, &now), expected);
        }
    }
}
