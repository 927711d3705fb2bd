//! Bootstrap, membership changes, readmission and repair of the replicated log.
//!
//! [`node`] is the protocol, this file is its environment (network, clients and faults), [`properties`] has the
//! invariants, and [`scenarios`] has the bounds.
//!
//! | action | section of `docs/concepts/membership.md` | code, in `src/protocol` |
//! |---|---|---|
//! | `New`, `Bootstrap`, `Send` by an empty node | States of a node | `host/bootstrap.rs` |
//! | `Send` by a recovering node, `Readmit` | Readmission | `host/readmission.rs`, `log/repair.rs` |
//! | `Repair` | States of a node | `log/repair.rs` |
//! | `Campaign`, `Send` by a candidate, `Lead` | Quorums | `log/campaign.rs` |
//! | `Write`, `Send` by a leader | Quorums | `log/leader.rs`, `log/follower.rs` |
//! | `Change`, `EndJoint` | Quorums | `log/leader.rs` |
//! | every message | Cluster identity; Readmission | `host/identity.rs`, `recovery.rs` |
//! | `Restart`, `Wipe`, `RollBack`, `Corrupt` | `guarantees.md`: Failure model | |
//! | `Heal` | `guarantees.md`: Liveness | |
//!
//! # The network
//!
//! `Send` delivers a request and its response in one step, and a lost request is one that is never sent. Acting on
//! responses (`Bootstrap`, `Readmit`, `Lead`, `EndJoint`) is a separate step, so any number of responses can be
//! arbitrarily old when they are used, and their senders can have been wiped since. A lost response needs no action:
//! it leaves a promise or an incarnation that only makes its sender refuse more, or an acceptance that the leader need
//! not act on.
//!
//! In addition, a scenario may delay one request or response. That message stays in the network forever, and arrives
//! any number of times, also after its sender or receiver was wiped.
//!
//! # Abstractions
//!
//! - There is no time and no leader election: any member may campaign at any moment. [`crate::transfer`] has timeouts.
//! - A log moves in one step, and is durable before it is sent. There are no snapshots and no learners.
//! - A leader appends no no-op entry: a quorum's acceptance of the adopted log replaces it. Followers keep no commit
//!   index, so a joint configuration ends only with the second membership entry.
//! - A new incarnation is above all earlier ones of its node, and doubles as the nonce of a start. The code needs
//!   random bits and `Remember` messages for this.
//! - A node that lost state may ask every node. This includes its contacts, the nodes they name and those that call it.
//! - The operator runs `synod init` only until the cluster has had a leader. An invitation is like `--new`.
//! - A node has at most one corrupt entry. Other corrupt state is a wipe, and a rollback is always detected.

mod log;
mod node;
mod properties;
mod scenarios;

use log::{Entry, Epoch, Log};
use node::{Identity, Message, Node, Options, Role};
use properties::Witness;
use stateright::{Model, Property};

use crate::quorum::{NodeId, PerNode, Set};

/// A deliberate bug, for which the model checker must find a counterexample.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Defect {
    /// A recovering node assumes that its contacts are the initial members.
    ContactsAreMembers,
    /// A node with a corrupt entry responds to a recovering peer, reporting the membership in force before that entry.
    CorruptNodeResponds,
    /// An empty node bootstraps without an operator if all its contacts are empty.
    BootstrapsUnasked,
    /// A leader needs the old members until it knows that the change is committed, and it loses that knowledge when
    /// it restarts.
    CommitIndexEndsChange,
    /// The only member of a cluster keeps voting after its disk was rolled back.
    SoleMemberTrustsItself,
    /// A candidate counts a promise without checking its epoch.
    StalePromiseCounts,
    /// A bootstrapping or recovering node counts a response that was meant for an earlier incarnation.
    StaleResponseCounts,
    /// A change takes one entry and majorities of the new members alone, as in Raft's single-server rule.
    NoJointPhase,
    /// A node's votes still count after a newer incarnation of that node is known.
    EarlierVotesCount,
}

impl Defect {
    /// The name of the property that this bug violates.
    const fn property(self) -> &'static str {
        match self {
            Self::CommitIndexEndsChange => properties::PROGRESS,
            Self::SoleMemberTrustsItself => properties::UNIQUE_EPOCHS,
            Self::BootstrapsUnasked => properties::AGREEMENT,
            _ => properties::DURABILITY,
        }
    }
}

/// A bounded system to explore.
#[derive(Clone, Copy)]
struct Scenario {
    /// All nodes. Those that are not initial members start with `--join`.
    nodes: Set,
    initial: Set,
    start: Start,
    budget: Budget,
    /// The memberships that a change may lead to; any if this is empty.
    memberships: &'static [&'static [NodeId]],
    /// The nodes that may campaign before `Heal`.
    candidates: Set,
    /// The nodes that may be restarted, wiped, rolled back or corrupted.
    faulty: Set,
    /// Whether a node may start with arbitrary contacts, with or without `--join`. Otherwise its contacts are the
    /// initial members.
    any_options: bool,
    defect: Option<Defect>,
    /// Conditions that some reachable state must satisfy, so that the scenario is not vacuous.
    witnesses: &'static [Witness],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Start {
    /// All disks are empty.
    Empty,
    /// Node 1 leads, and every node is admitted and has the cluster ID.
    Running,
    /// Like `Running`, and every log also has an acknowledged write.
    Used,
}

/// How many more times each bounded action may happen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Budget {
    campaigns: u8,
    writes: u8,
    changes: u8,
    restarts: u8,
    wipes: u8,
    rollbacks: u8,
    corruptions: u8,
    /// How many messages may be delayed: 0 or 1.
    delays: u8,
}

impl Budget {
    const NONE: Self =
        Self { campaigns: 0, writes: 0, changes: 0, restarts: 0, wipes: 0, rollbacks: 0, corruptions: 0, delays: 0 };
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct State {
    nodes: PerNode<Node>,
    delayed: Option<Message>,
    budget: Budget,
    /// Set by `Heal`, the last action of a run.
    is_healed: bool,
    history: History,
}

/// History variables for the properties and the assumptions. No node reads them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct History {
    /// The longest committed log that has a write or a change.
    acknowledged: Log,
    /// Whether a leader has committed a log that conflicts with `acknowledged`.
    has_conflict: bool,
    /// One bit for each epoch that has had a leader.
    epochs: u64,
    has_reused_epoch: bool,
    /// The number of cluster IDs generated.
    ids: u8,
    /// The nodes that lost state, do not vote yet, and have no invitation into a new cluster.
    lost: Set,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    /// The first start of an initial member has `--new`, or the node follows an invitation.
    New(NodeId),
    /// `synod init` succeeds at this node.
    Bootstrap(NodeId),
    Readmit(NodeId),
    Repair {
        node: NodeId,
        source: NodeId,
    },
    Campaign {
        node: NodeId,
        round: u8,
    },
    Lead(NodeId),
    Write(NodeId),
    Change {
        leader: NodeId,
        members: Set,
    },
    EndJoint(NodeId),
    /// Sends the request of the sender's role, and delivers the response.
    Send {
        from: NodeId,
        to: NodeId,
    },
    DelayRequest {
        from: NodeId,
        to: NodeId,
    },
    DelayResponse {
        from: NodeId,
        to: NodeId,
    },
    DeliverDelayed,
    Restart(NodeId, Options),
    Wipe(NodeId, Options),
    /// The disk returns to its state at the start of the scenario.
    RollBack(NodeId),
    Corrupt {
        node: NodeId,
        position: u8,
    },
    /// Faults end, and every node restarts. [`properties`] checks progress from there.
    Heal,
}

impl Model for Scenario {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let mut state = State {
            nodes: PerNode::default(),
            delayed: None,
            budget: self.budget,
            is_healed: false,
            history: History::default(),
        };
        self.nodes.iter().for_each(|id| state.nodes[id] = self.initial_node(id));
        if self.start != Start::Empty {
            let leader = &mut state.nodes[1];
            let log = leader.log;
            leader.role = Role::Leader { start: log.len(), accepted: PerNode::default(), is_settled: true };
            state.history.epochs = epoch_bit(log.accepted);
            state.history.acknowledge(&log);
        }
        vec![state]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.is_healed {
            return;
        }
        self.nodes.iter().for_each(|id| self.protocol_actions(state, &state.nodes[id], actions));
        (self.nodes & self.faulty).iter().for_each(|id| self.fault_actions(state, &state.nodes[id], actions));
        actions.extend(state.delayed.map(|_| Action::DeliverDelayed));
        actions.push(Action::Heal);
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = *state;
        let budget = &mut next.budget;
        match action {
            Action::Campaign { .. } => budget.campaigns -= 1,
            Action::Write(_) => budget.writes -= 1,
            Action::Change { .. } => budget.changes -= 1,
            Action::DelayRequest { .. } | Action::DelayResponse { .. } => budget.delays -= 1,
            Action::Restart(..) => budget.restarts -= 1,
            Action::Wipe(..) => budget.wipes -= 1,
            Action::RollBack(_) => budget.rollbacks -= 1,
            Action::Corrupt { .. } => budget.corruptions -= 1,
            _ => {}
        }
        self.apply(&mut next, action)?;
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties::all(self)
    }
}

impl Scenario {
    fn initial_node(&self, id: NodeId) -> Node {
        let mut node = Node { id, defect: self.defect, ..Node::default() };
        if self.start == Start::Empty {
            node.role = Role::Empty { agreed: Set::EMPTY };
            node.start(Options { contacts: self.initial, joins: !self.initial.contains(id) });
        } else {
            node.identity = Identity { initial: Some(self.initial), id: Some(0) };
            node.promised = Epoch { round: 1, node: 1 };
            node.log.accepted = node.promised;
            node.log.push(Entry::Id(0));
            if self.start == Start::Used {
                node.log.push(Entry::Write(u8::MAX));
            }
        }
        node
    }

    fn protocol_actions(&self, state: &State, node: &Node, actions: &mut Vec<Action>) {
        let (id, budget) = (node.id, state.budget);
        for to in node.targets(self.nodes) {
            actions.push(Action::Send { from: id, to });
            if budget.delays > 0 {
                actions.extend([Action::DelayRequest { from: id, to }, Action::DelayResponse { from: id, to }]);
            }
        }
        let is_first_start = matches!(node.role, Role::Empty { .. }) && !state.history.lost.contains(id);
        actions.extend((is_first_start && node.options.contacts == self.initial).then_some(Action::New(id)));
        actions.extend(self.may_init(state, node).then_some(Action::Bootstrap(id)));
        actions.extend(node.readmission().map(|_| Action::Readmit(id)));
        let source = self.nodes.iter().find(|&source| node.can_repair_from(&state.nodes[source]));
        actions.extend(source.map(|source| Action::Repair { node: id, source }));
        if budget.campaigns > 0 && self.candidates.contains(id) && node.may_campaign() {
            // Allow any higher round, because a rejection, which is not modelled, could have revealed that round.
            let rounds = node.promised.round + 1..=state.highest_round() + 1;
            actions.extend(rounds.map(|round| Action::Campaign { node: id, round }));
        }
        actions.extend(node.log_to_adopt().map(|_| Action::Lead(id)));
        actions.extend((budget.writes > 0 && node.may_write()).then_some(Action::Write(id)));
        actions.extend(node.may_end_joint().then_some(Action::EndJoint(id)));
        if budget.changes > 0 && node.may_change() {
            let present = node.configuration().new;
            for other in self.nodes {
                let members = if present.contains(other) { present.without(other) } else { present.with(other) };
                let is_planned = self.memberships.is_empty() || self.memberships.iter().any(|m| Set::of(m) == members);
                let is_ready = present.contains(other) || state.nodes[other].votes();
                if members != Set::EMPTY && is_planned && is_ready {
                    actions.push(Action::Change { leader: id, members });
                }
            }
        }
    }

    fn fault_actions(&self, state: &State, node: &Node, actions: &mut Vec<Action>) {
        let (id, budget) = (node.id, state.budget);
        if budget.restarts > 0 {
            actions.extend(self.options(id).map(|options| Action::Restart(id, options)));
        }
        if budget.wipes > 0 {
            actions.extend(self.options(id).map(|options| Action::Wipe(id, options)));
        }
        if budget.rollbacks > 0 {
            actions.push(Action::RollBack(id));
        }
        if budget.corruptions > 0 && node.votes() {
            actions.extend((1..=node.log.len()).map(|position| Action::Corrupt { node: id, position }));
        }
    }

    /// Whether the operator's request to create the cluster succeeds at this node.
    fn may_init(&self, state: &State, node: &Node) -> bool {
        let is_requested =
            self.start == Start::Empty && state.history.ids == 0 && node.options.contacts == self.initial;
        node.may_bootstrap() && (is_requested || self.defect == Some(Defect::BootstrapsUnasked))
    }

    /// The options that a node may start with.
    fn options(&self, id: NodeId) -> impl Iterator<Item = Options> {
        let is_possible = move |options: &Options| {
            if self.any_options {
                options.joins != options.contacts.contains(id) && options.contacts != Set::EMPTY
            } else {
                *options == Options { contacts: self.initial, joins: self.start != Start::Empty }
            }
        };
        let all = self.nodes.subsets().flat_map(|contacts| [false, true].map(|joins| Options { contacts, joins }));
        all.filter(is_possible)
    }

    /// Returns `None` if the action has no effect.
    fn apply(&self, state: &mut State, action: Action) -> Option<()> {
        match action {
            Action::New(id) => state.nodes[id].bootstrap(),
            Action::Bootstrap(id) => {
                for invited in state.nodes[id].options.contacts {
                    if matches!(state.nodes[invited].role, Role::Empty { .. }) {
                        state.history.lost = state.history.lost.without(invited);
                    }
                }
                state.nodes[id].bootstrap();
            }
            Action::Readmit(id) => {
                state.nodes[id].readmit();
                state.history.lost = state.history.lost.without(id);
            }
            Action::Repair { node, .. } => state.nodes[node].corrupt = None,
            Action::Campaign { node, round } => state.nodes[node].campaign(round),
            Action::Lead(id) => state.lead(id)?,
            Action::Write(id) => state.append(id, Entry::Write(state.budget.writes)),
            Action::Change { leader, members } => state.append(leader, Entry::Members(members)),
            Action::EndJoint(id) => state.append(id, Entry::Members(state.nodes[id].configuration().new)),
            Action::Send { from, to } => state.deliver(&state.nodes[from].request(to)?),
            Action::DelayRequest { from, to } => state.delayed = Some(state.nodes[from].request(to)?),
            Action::DelayResponse { from, to } => {
                let request = state.nodes[from].request(to)?;
                state.delayed = Some(state.nodes[to].receive(&request)?);
            }
            Action::DeliverDelayed => state.deliver(&state.delayed?),
            Action::Restart(id, options) => state.nodes[id].start(options),
            Action::Wipe(id, options) => {
                let role = Role::Empty { agreed: Set::EMPTY };
                state.replace_disk(Node { id, defect: self.defect, role, ..Node::default() });
                state.nodes[id].start(options);
            }
            Action::RollBack(id) => {
                state.replace_disk(self.initial_node(id));
                state.nodes[id].begin_recovery();
            }
            Action::Corrupt { node, position } => {
                state.nodes[node].role = Role::Follower;
                state.nodes[node].corrupt = Some(position);
            }
            Action::Heal => properties::end_faults(self, state),
        }
        Some(())
    }
}

impl State {
    fn replace_disk(&mut self, mut node: Node) {
        node.incarnations[node.id] = self.nodes[node.id].incarnations[node.id];
        self.nodes[node.id] = node;
        self.history.lost = self.history.lost.with(node.id);
    }

    /// Delivers a message and the response to it.
    fn deliver(&mut self, message: &Message) {
        match self.nodes[message.to].receive(message) {
            Some(response) => self.deliver(&response),
            None => self.commit(message.to),
        }
    }

    fn lead(&mut self, id: NodeId) -> Option<()> {
        let mut log = self.nodes[id].log_to_adopt()?;
        if log.len() == 0 {
            self.history.ids += 1;
            log.push(Entry::Id(self.history.ids));
        }
        self.nodes[id].lead(log);
        let bit = epoch_bit(self.nodes[id].promised);
        self.history.has_reused_epoch |= self.history.epochs & bit != 0;
        self.history.epochs |= bit;
        self.commit(id);
        Some(())
    }

    fn append(&mut self, leader: NodeId, entry: Entry) {
        self.nodes[leader].append(entry);
        self.commit(leader);
    }

    fn commit(&mut self, id: NodeId) {
        if let Some(committed) = self.nodes[id].commit() {
            self.history.acknowledge(&committed);
        }
    }

    fn highest_round(&self) -> u8 {
        self.nodes.values().map(|node| node.promised.round).max().unwrap_or(0)
    }
}

impl History {
    fn acknowledge(&mut self, committed: &Log) {
        if committed.is_unused() || self.acknowledged.extends(committed) {
            return;
        }
        self.has_conflict |= !committed.extends(&self.acknowledged);
        self.acknowledged = *committed;
        self.acknowledged.accepted = Epoch::default();
    }
}

const fn epoch_bit(epoch: Epoch) -> u64 {
    1 << ((epoch.round - 1) * 5 + epoch.node - 1)
}
