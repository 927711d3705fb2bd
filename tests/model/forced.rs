//! Forced recovery of the replicated log after a majority has lost state.
//!
//! 1. `recover --yes` marks a node that has lost state. Every member sends it its promise and log, intact or not.
//! 2. If ordinary readmission is impossible and all other members have responded, the node adopts the best log, its own
//!    included, and the highest promise, at least that log's epoch. It moves to the successor of the cluster ID.
//! 3. It votes once all other members have acknowledged that ID.
//! 4. A node that sees the successor of its ID adopts it and discards its recovery responses. It ignores other IDs.
//! 5. `recover --new-cluster` makes a node the only member of a cluster with a fresh ID and all of its log.
//!
//! # Abstractions
//!
//! - The members are fixed, and an election takes one step. [`crate::membership`] has changes and slow campaigns.
//! - A request and its response take one step, but responses can be arbitrarily old when they are used.
//! - Every node that has lost state is marked. An unmarked node is one that never takes the step `Force`.
//! - A loss is always detected, and a new incarnation is above all earlier ones of its node.
//! - Some member keeps the newest cluster ID. If all of them lose it, nothing can tell that it was used.
//! - No node joins a new cluster.

use stateright::{Model, Property};

use crate::quorum::{Incarnations, NodeId, PerNode, Set};
use crate::{refute, verify};

const AGREEMENT: &str = "one cluster ID has one history";
const SURVIVAL: &str = "a committed entry survives while a disk holds it";

/// A deliberate bug, for which the model checker must find a counterexample.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// After `recover --yes` a node votes immediately, without fetching the state of its peers.
    VotesAtOnce,
    /// A forced recovery waits only for a majority, including the recovering node, instead of all members.
    MajoritySuffices,
    /// `recover --yes` and `recover --new-cluster` keep the old cluster ID.
    KeepsId,
    /// The recovered node votes before its peers have stored the new cluster ID, so a second recovery can reuse that
    /// ID.
    SkipsAnnouncement,
    /// The adopted promise may be below the epoch of the adopted log.
    PromiseBelowLog,
}

/// A bounded system to explore. At the start node 1 leads, and the logs are equal.
#[derive(Clone, Copy)]
struct Scenario {
    members: Set,
    /// The nodes that are wiped at the start.
    wiped: Set,
    faulty: Set,
    losses: &'static [Loss],
    budget: Budget,
    defect: Option<Defect>,
}

/// How many more times each bounded action may happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Budget {
    elections: u8,
    writes: u8,
    losses: u8,
    new_clusters: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    Disk,
    Promise,
    LastEntry,
}

/// A cluster ID. A forced recovery increments it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct ClusterId(u8);

const FRESH_ID: ClusterId = ClusterId(7);

/// A round and its leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Epoch(u8, NodeId);

/// The epoch and the unique value of each entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Log {
    len: u8,
    slots: [(Epoch, u8); 3],
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Node {
    cluster: Option<ClusterId>,
    incarnations: Incarnations,
    promised: Epoch,
    log: Log,
    role: Role,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
enum Role {
    #[default]
    Follower,
    /// The node leads; the value is the log length that each follower has accepted.
    Leader(PerNode<u8>),
    Recovering(PerNode<Option<Report>>),
    /// The node is announcing the new cluster ID; the set holds the nodes that have acknowledged it.
    Announcing(Set),
    /// The only member of a new cluster.
    Alone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Report {
    votes: bool,
    promised: Epoch,
    log: Log,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct State {
    nodes: PerNode<Node>,
    budget: Budget,
    /// The longest committed log of each cluster ID. This field and the following ones serve only the properties; no
    /// node reads them.
    committed: [Log; FRESH_ID.0 as usize + 1],
    /// The committed entries that are still on at least one disk.
    surviving: Log,
    has_forked: bool,
    has_overwritten: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    /// The node is elected by this quorum, and appends the first entry of its epoch.
    Elect(NodeId, Set),
    Write(NodeId),
    Replicate(NodeId, NodeId),
    Inquire(NodeId, NodeId),
    Announce(NodeId, NodeId),
    Readmit(NodeId),
    Force(NodeId),
    NewCluster(NodeId),
    Lose(NodeId, Loss),
}

impl Model for Scenario {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state = State {
            nodes: PerNode::default(),
            budget: self.budget,
            committed: Default::default(),
            surviving: Log::default(),
            has_forked: false,
            has_overwritten: false,
        };
        for id in self.members {
            state.nodes[id] = Node { cluster: Some(ClusterId(0)), promised: Epoch(1, 1), ..Node::default() };
        }
        state.nodes[1].role = Role::Leader(PerNode::default());
        self.wiped.iter().for_each(|id| state.lose_state(id, Loss::Disk));
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let voting = self.members.select(|id| state.nodes[id].votes());
        for id in self.members {
            let others = self.members.without(id).iter();
            match state.nodes[id].role {
                Role::Follower => {}
                Role::Leader(_) => {
                    actions.extend(others.map(|to| Action::Replicate(id, to)).chain([Action::Write(id)]))
                }
                Role::Recovering(_) => {
                    actions.extend(others.map(|to| Action::Inquire(id, to)));
                    actions.extend([Action::Readmit(id), Action::Force(id)]);
                }
                Role::Announcing(_) => actions.extend(others.map(|to| Action::Announce(id, to))),
                Role::Alone => {
                    actions.push(Action::Write(id));
                    continue;
                }
            }
            if state.budget.elections > 0 {
                let quorums =
                    voting.subsets().filter(|set| set.contains(id) && set.len() == self.members.len() / 2 + 1);
                actions.extend(quorums.map(|quorum| Action::Elect(id, quorum)));
            }
            if state.budget.losses > 0 && self.faulty.contains(id) {
                actions.extend(self.losses.iter().map(|&loss| Action::Lose(id, loss)));
            }
            if state.budget.new_clusters > 0 {
                actions.push(Action::NewCluster(id));
            }
        }
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = *before;
        match action {
            Action::Elect(id, quorum) => state.elect(id, quorum)?,
            Action::Write(id) => {
                state.budget.writes = state.budget.writes.checked_sub(1)?;
                state.append(id);
            }
            Action::Replicate(from, to) => self.replicate(&mut state, from, to),
            Action::Inquire(from, to) => {
                let report = state.nodes[to].report();
                if state.exchange(from, to)
                    && let Role::Recovering(reports) = &mut state.nodes[from].role
                {
                    reports[to] = Some(report);
                }
            }
            Action::Announce(from, to) => {
                if state.exchange(from, to)
                    && let Role::Announcing(informed) = state.nodes[from].role
                {
                    let informed = informed.with(to);
                    state.nodes[from].role =
                        if informed == self.members { Role::Follower } else { Role::Announcing(informed) };
                }
            }
            Action::Readmit(id) => state.nodes[id] = self.readmit(state.nodes[id])?,
            Action::Force(id) => state.nodes[id] = self.force_recovery(id, state.nodes[id])?,
            Action::NewCluster(id) => {
                state.budget.new_clusters -= 1;
                let node = &mut state.nodes[id];
                node.cluster = Some(if self.has(Defect::KeepsId) { node.cluster? } else { FRESH_ID });
                node.role = Role::Alone;
                state.commit(id);
            }
            Action::Lose(id, loss) => {
                state.budget.losses -= 1;
                state.lose_state(id, loss);
            }
        }
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let agreement = Property::always(AGREEMENT, |_, state: &State| !state.has_forked);
        let survival =
            Property::always(SURVIVAL, |_, state: &State| !state.has_overwritten && state.on_disk() == state.surviving);
        let commits = Property::sometimes("a commit under a new ID", |_, state: &State| {
            state.committed[1..].iter().any(|log| log.len > 0)
        });
        match self.defect {
            None => vec![agreement, survival, commits],
            Some(Defect::KeepsId | Defect::SkipsAnnouncement) => vec![agreement],
            Some(_) => vec![survival],
        }
    }
}

impl Scenario {
    fn has(&self, defect: Defect) -> bool {
        self.defect == Some(defect)
    }

    fn replicate(&self, state: &mut State, from: NodeId, to: NodeId) {
        let Node { promised, log, .. } = state.nodes[from];
        if !state.exchange(from, to) || !state.nodes[to].votes() || state.nodes[to].promised > promised {
            return;
        }
        let follower = &mut state.nodes[to];
        (follower.promised, follower.role) = (promised, Role::Follower);
        if follower.log.shared_len(log) < log.len {
            follower.log = log;
        }
        if let Role::Leader(accepted) = &mut state.nodes[from].role {
            accepted[to] = log.len;
            if accepted.matching(|&len| len == log.len).with(from).is_majority_of(self.members) {
                state.commit(from);
            }
        }
    }

    /// Ordinary readmission, which uses neither the node's own log nor those of other non-voting nodes.
    fn readmit(&self, node: Node) -> Option<Node> {
        let Role::Recovering(reports) = node.role else { return None };
        let intact = reports.matching(|report| report.is_some_and(|report| report.votes));
        intact.intersects_every_majority_of(self.members).then(|| {
            intact
                .iter()
                .filter_map(|id| reports[id])
                .fold(Node { log: Log::default(), role: Role::Follower, ..node }, Node::adopt)
        })
    }

    fn force_recovery(&self, id: NodeId, node: Node) -> Option<Node> {
        let Role::Recovering(reports) = node.role else { return None };
        let responded = reports.matching(Option::is_some).with(id);
        let suffice = match self.defect {
            Some(Defect::VotesAtOnce) => return node.cluster.map(|_| Node { role: Role::Follower, ..node }),
            Some(Defect::MajoritySuffices) => responded.is_majority_of(self.members),
            _ => responded == self.members,
        };
        if !suffice || self.readmit(node).is_some() {
            return None;
        }
        let mut node = reports.values().flatten().copied().fold(node, Node::adopt);
        if !self.has(Defect::PromiseBelowLog) {
            node.promised = node.promised.max(node.log.rank().0);
        }
        node.cluster = Some(ClusterId(node.cluster?.0 + u8::from(!self.has(Defect::KeepsId))));
        node.role = if self.has(Defect::SkipsAnnouncement) { Role::Follower } else { Role::Announcing(Set::of(&[id])) };
        Some(node)
    }
}

impl State {
    /// Exchanges cluster IDs and incarnations, as a request and its response do. Returns whether both nodes accept the
    /// message.
    fn exchange(&mut self, from: NodeId, to: NodeId) -> bool {
        let is_handled = self.read_header(from, to);
        self.read_header(to, from) && is_handled
    }

    fn read_header(&mut self, from: NodeId, to: NodeId) -> bool {
        let Node { cluster, incarnations, role, .. } = self.nodes[from];
        let node = &mut self.nodes[to];
        if matches!(role, Role::Alone) || matches!(node.role, Role::Alone) {
            return false;
        }
        match (node.cluster, cluster) {
            (Some(own), Some(theirs)) if theirs.0 == own.0 + 1 => {
                if let Role::Recovering(reports) = &mut node.role {
                    *reports = PerNode::default();
                }
            }
            (Some(own), Some(theirs)) if theirs != own => return false,
            _ => {}
        }
        node.cluster = node.cluster.max(cluster);
        for renewed in node.incarnations.merge(&incarnations) {
            match &mut node.role {
                Role::Leader(accepted) => accepted[renewed] = 0,
                Role::Recovering(reports) => reports[renewed] = None,
                Role::Announcing(informed) => *informed = informed.without(renewed),
                Role::Follower | Role::Alone => {}
            }
        }
        true
    }

    fn elect(&mut self, id: NodeId, quorum: Set) -> Option<()> {
        self.budget.elections -= 1;
        for voter in quorum.without(id) {
            self.exchange(id, voter).then_some(())?;
            self.nodes[id] = self.nodes[id].adopt(self.nodes[voter].report());
        }
        let epoch = Epoch(self.nodes[id].promised.0 + 1, id);
        for voter in quorum {
            (self.nodes[voter].promised, self.nodes[voter].role) = (epoch, Role::Follower);
        }
        self.nodes[id].role = Role::Leader(PerNode::default());
        self.append(id);
        Some(())
    }

    fn append(&mut self, id: NodeId) {
        let node = &mut self.nodes[id];
        node.log.slots[usize::from(node.log.len)] = (node.promised, self.budget.elections + self.budget.writes);
        node.log.len += 1;
        if node.role == Role::Alone {
            self.commit(id);
        }
    }

    fn commit(&mut self, id: NodeId) {
        let Node { cluster, log, role, .. } = self.nodes[id];
        self.has_forked |= !self.committed[usize::from(cluster.expect("a leader has an ID").0)].extend_to(log);
        if role != Role::Alone {
            self.has_overwritten |= !self.surviving.extend_to(log);
        }
    }

    fn lose_state(&mut self, id: NodeId, loss: Loss) {
        let node = &mut self.nodes[id];
        let incarnation = node.incarnations[id] + 1;
        match loss {
            Loss::Disk => *node = Node::default(),
            Loss::Promise => node.promised = Epoch::default(),
            Loss::LastEntry => node.log = node.log.prefix(node.log.len.saturating_sub(1)),
        }
        (node.incarnations[id], node.role) = (incarnation, Role::Recovering(PerNode::default()));
        self.surviving = self.on_disk();
    }

    /// The longest prefix of `surviving` that is on some disk.
    fn on_disk(&self) -> Log {
        self.surviving.prefix(self.nodes.values().map(|node| node.log.shared_len(self.surviving)).fold(0, u8::max))
    }
}

impl Node {
    const fn votes(&self) -> bool {
        matches!(self.role, Role::Follower | Role::Leader(_))
    }

    const fn report(&self) -> Report {
        Report { votes: self.votes(), promised: self.promised, log: self.log }
    }

    fn adopt(self, report: Report) -> Self {
        let log = if report.log.rank() > self.log.rank() { report.log } else { self.log };
        Self { promised: self.promised.max(report.promised), log, ..self }
    }
}

impl Log {
    fn entries(&self) -> &[(Epoch, u8)] {
        &self.slots[..usize::from(self.len)]
    }

    fn rank(self) -> (Epoch, u8) {
        (self.entries().last().map_or_else(Epoch::default, |entry| entry.0), self.len)
    }

    fn prefix(mut self, len: u8) -> Self {
        self.slots[usize::from(len)..].fill(Default::default());
        Self { len, ..self }
    }

    fn shared_len(self, other: Self) -> u8 {
        self.entries().iter().zip(other.entries()).take_while(|(a, b)| a == b).count() as u8
    }

    /// Replaces this log with `other` if that extends it. Returns whether one is a prefix of the other.
    fn extend_to(&mut self, other: Self) -> bool {
        let shared = self.shared_len(other);
        if shared == self.len {
            *self = other;
        }
        *self == other || shared == other.len
    }
}

/// Skips the unused slots, because hashing dominates the search.
impl std::hash::Hash for Log {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        self.entries().hash(hasher);
    }
}

const TWO_LOSSES: Scenario = Scenario {
    members: Set::up_to(3),
    wiped: Set::EMPTY,
    faulty: Set::up_to(3),
    losses: &[Loss::Disk, Loss::Promise, Loss::LastEntry],
    budget: Budget { elections: 1, writes: 1, losses: 2, new_clusters: 0 },
    defect: None,
};

/// [`TWO_LOSSES`] with only nodes 1 and 2 wiped, so that counterexamples are found sooner.
const NODE_3_SURVIVES: Scenario = Scenario { faulty: Set::up_to(2), losses: &[Loss::Disk], ..TWO_LOSSES };

const TWO_RECOVERIES: Scenario =
    Scenario { wiped: Set::up_to(3).without(1), faulty: Set::up_to(3).without(1), losses: &[Loss::Disk], ..TWO_LOSSES };

const NEW_CLUSTER: Scenario =
    Scenario { budget: Budget { losses: 1, new_clusters: 1, ..TWO_LOSSES.budget }, ..TWO_LOSSES };

#[test]
fn forced_recovery_is_safe_when_two_of_three_nodes_lose_state() {
    verify(TWO_LOSSES);
}

#[test]
fn voting_before_fetching_peer_state_loses_a_committed_entry() {
    refute(Scenario { defect: Some(Defect::VotesAtOnce), ..NODE_3_SURVIVES });
}

#[test]
fn recovering_from_only_a_majority_loses_a_committed_entry() {
    refute(Scenario { defect: Some(Defect::MajoritySuffices), ..NODE_3_SURVIVES });
}

#[test]
fn keeping_the_cluster_id_after_forced_recovery_causes_split_brain() {
    refute(Scenario { defect: Some(Defect::KeepsId), ..NODE_3_SURVIVES });
}

#[test]
fn promise_below_the_adopted_epoch_admits_a_deposed_leader() {
    refute(Scenario { defect: Some(Defect::PromiseBelowLog), losses: &[Loss::Promise], ..TWO_LOSSES });
}

#[test]
fn forced_recovery_is_safe_when_a_majority_is_wiped_twice() {
    verify(TWO_RECOVERIES);
}

#[test]
fn skipping_the_recovery_announcement_causes_split_brain() {
    refute(Scenario { defect: Some(Defect::SkipsAnnouncement), ..TWO_RECOVERIES });
}

#[test]
fn starting_a_new_cluster_from_any_node_is_safe() {
    verify(NEW_CLUSTER);
}

#[test]
fn new_cluster_with_the_old_id_causes_split_brain() {
    refute(Scenario { defect: Some(Defect::KeepsId), ..NEW_CLUSTER });
}

#[test]
#[ignore = "large"]
fn forced_recovery_is_safe_when_all_three_nodes_lose_state() {
    verify(Scenario { wiped: Set::of(&[3]), ..TWO_LOSSES });
}
