//! The problems that a node finds by comparing itself with its peers, and that only an operator can solve.

use serde::{Deserialize, Serialize};

use super::{Host, Out};
use crate::capacity::Usage;
use crate::types::NodeId;

/// A problem that a node reports for an operator to solve.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// The kind of problem: one of this type's constants, or a name that a later version has added.
    pub name: String,
    /// A human-readable description.
    pub what: String,
    /// The other nodes that it concerns.
    pub peers: Vec<NodeId>,
    /// Whether the node refuses calls on the affected data.
    pub refuses: bool,
}

impl Problem {
    /// The replicated log, or the state that results from it, differs from the peers'.
    pub const LOG_DIVERGED: &str = "log_diverged";
    /// A Paxos instance has another value on the peers.
    pub const INSTANCES_DIVERGED: &str = "instances_diverged";
    /// Some contacts in the start options belong to a different cluster than this node.
    pub const RIVAL_CLUSTER: &str = "rival_cluster";
    /// The peers do not reach this process at the address that they have for its ID.
    pub const NOT_ADMITTED: &str = "not_admitted";
    /// A member responds at another address than the one in the replicated log.
    pub const STALE_ADDRESS: &str = "stale_address";
    /// A peer runs a release that is too old for a rolling upgrade.
    pub const UNSUPPORTED_RELEASE: &str = "unsupported_release";
    /// The node's files were copied, and some members have not accepted them yet.
    pub const COPIED_DIRECTORY: &str = "copied_directory";
    /// The node's database was deleted, moved or replaced while the node was running.
    pub const DATABASE_MISSING: &str = "database_missing";

    /// The problem that the driver finds, and not the host.
    #[must_use]
    pub fn database_missing(node: NodeId) -> Self {
        let what = format!(
            "the database of node {node} was deleted, moved or replaced, so the node acknowledges nothing; run 'synod \
             backup' before you stop it"
        );
        Self { name: Self::DATABASE_MISSING.to_owned(), what, peers: Vec::new(), refuses: true }
    }

    /// Creates a problem that concerns `peers`; `None` if there are none. `describe` receives the peers' IDs, separated
    /// by commas.
    fn if_any(name: &str, peers: Vec<NodeId>, refuses: bool, describe: impl FnOnce(String) -> String) -> Option<Self> {
        let list = (!peers.is_empty()).then(|| peers.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", "))?;
        let what = describe(list) + if refuses { ", and does not serve that data" } else { "" };
        Some(Self { name: name.to_owned(), what, peers, refuses })
    }
}

impl Host {
    /// The usage of all capacities of the protocols that this node runs.
    #[must_use]
    pub fn usage(&self) -> Vec<Usage> {
        let mut all = self.paxos.usage().to_vec();
        all.extend(self.strong.iter().flat_map(|strong| strong.services().usage()));
        all.extend(self.registered.each().flat_map(|protocol| protocol.usage()));
        all
    }

    /// Runs the checks that detect operators' mistakes. The driver of a complete node calls this after each tick.
    pub fn supervise(&mut self, out: &mut Out) {
        // Runs first, because it may change the addresses to probe.
        self.tick_contacts(out);
        self.tick_admission(out);
        self.tick_comparison(out);
        self.tick_joining(out);
        let is_diverged = self.log_divergence().is_some_and(|problem| problem.refuses);
        self.strong.iter_mut().for_each(|strong| strong.set_diverged(is_diverged));
    }

    /// The present problems, the worst first.
    #[must_use]
    pub fn problems(&self) -> Vec<Problem> {
        let (id, Some(strong)) = (self.id, &self.strong) else { return Vec::new() };
        // After a membership change, only members count as rivals. A contact that is not a member may have been
        // removed, and its machine reused for another cluster.
        let has_changed = strong.log().durable().members_at(u64::MAX).is_some();
        let is_relevant = |node: &NodeId| !has_changed || strong.log().members().contains(*node);
        let rivals: Vec<NodeId> = self.contacts.rivals.iter().copied().filter(is_relevant).collect();
        let refuses = rivals.len() >= strong.log().members().majority();
        let rival = Problem::if_any(Problem::RIVAL_CLUSTER, rivals, refuses, |rivals| {
            format!("node {id} has the data of another cluster than its contacts {rivals}")
        });
        let refused = Problem::if_any(Problem::NOT_ADMITTED, self.admission.refusing_peers(), false, |peers| {
            format!(
                "node {id} is refused by {peers}, which cannot reach it at the address that they have for this ID; \
                 correct --id, or run 'members update {id} HOST:PORT'"
            )
        });
        // Only the leader reports a stale address. One report is enough, and the start options of different nodes may
        // contradict each other. Followers report the leader's, because a node that has joined is not its own contact.
        let reports =
            |node| strong.log().leads().is_some() || strong.leader().is_some_and(|(leader, _)| leader == node);
        let moved = self.contacts.moved().filter(|(node, _)| reports(*node)).map(|(node, address)| {
            Problem::if_any(Problem::STALE_ADDRESS, vec![node], false, |node| {
                format!("node {id} lists member {node} at {address}, but the replicated log has another address")
            })
        });
        let copied = Problem::if_any(Problem::COPIED_DIRECTORY, self.members_awaited_by_copy(), false, |peers| {
            format!(
                "node {id} runs on a copy of its directory, which may be out of date, so it votes only after every \
                 member has accepted it; it is waiting for {peers}"
            )
        });
        let problems = [self.log_divergence(), self.instance_divergence(), rival, copied, refused];
        problems.into_iter().chain(moved).flatten().collect()
    }

    /// Reports that this node's log differs from its peers' logs. The node refuses calls once too few agreeing members
    /// remain for a majority.
    fn log_divergence(&self) -> Option<Problem> {
        let members = self.strong.as_ref()?.log().members();
        let peers: Vec<NodeId> = members.iter().filter(|node| self.disagreements.log.contains(node)).collect();
        let refuses = peers.len() >= members.blocking();
        Problem::if_any(Problem::LOG_DIVERGED, peers, refuses, |peers| {
            format!("node {} disagrees with {peers} about the state of the replicated log", self.id)
        })
    }

    /// Reports that a Paxos instance has a different value on the peers. A lab node keeps serving, because its user may
    /// have caused this on purpose.
    fn instance_divergence(&self) -> Option<Problem> {
        let members = &self.acceptors().members;
        let differs =
            |node: &NodeId| self.disagreements.instances.contains(node) || self.paxos.conflict(*node).is_some();
        let peers: Vec<NodeId> = members.iter().filter(differs).collect();
        let refuses = peers.len() >= members.blocking() && !self.options.lab;
        let instance = peers.iter().find_map(|peer| self.paxos.conflict(*peer));
        Problem::if_any(Problem::INSTANCES_DIVERGED, peers, refuses, |peers| {
            let example =
                instance.map(|name| format!(", such as '{}'", name.as_str().escape_debug())).unwrap_or_default();
            format!("node {} disagrees with {peers} about the values of Paxos instances{example}", self.id)
        })
    }
}
