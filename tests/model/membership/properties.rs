//! The invariants of the membership model, and reachability conditions that show a scenario is not vacuous.

use stateright::Property;

use super::log::{Entry, Log};
use super::node::{Node, Role};
use super::{Action, Budget, Scenario, Start, State};
use crate::quorum::{NodeId, PerNode, Set};

/// No two commits contradict each other.
pub(super) const AGREEMENT: &str = "agreement";
/// Any leader that could be elected now would adopt a log with all acknowledged writes and membership changes.
pub(super) const DURABILITY: &str = "durability";
/// No epoch has two leaders, or the same leader twice.
pub(super) const UNIQUE_EPOCHS: &str = "unique epochs";
/// Once faults end, every set of nodes that meets the documented liveness condition commits a write while the others
/// are down.
pub(super) const PROGRESS: &str = "progress";

pub(super) fn all(scenario: &Scenario) -> Vec<Property<Scenario>> {
    let mut properties = vec![
        Property::always(AGREEMENT, |_, state: &State| !state.history.has_conflict),
        Property::always(DURABILITY, is_durable),
        Property::always(UNIQUE_EPOCHS, |_, state: &State| !state.history.has_reused_epoch),
        Property::always(PROGRESS, |scenario: &Scenario, state| {
            let mut live_sets = scenario.nodes.subsets().filter(|&up| is_live(scenario, state, up));
            !state.is_healed || live_sets.all(|up| makes_progress(scenario, *state, up))
        }),
    ];
    properties.extend(scenario.witnesses.iter().map(|&(name, condition)| Property::sometimes(name, condition)));
    properties.retain(|property| scenario.defect.is_none_or(|defect| defect.property() == property.name));
    properties
}

fn is_durable(scenario: &Scenario, state: &State) -> bool {
    let voters = scenario.nodes.select(|id| state.nodes[id].votes());
    voters.iter().map(|id| &state.nodes[id]).all(|best| {
        let would_adopt_it = |id: NodeId| {
            let node = &state.nodes[id];
            node.log.rank() <= best.log.rank() && !node.identity.conflicts_with(best.identity)
        };
        best.log.extends(&state.history.acknowledged) || !best.configuration().is_quorum(voters.select(would_adopt_it))
    })
}

// Progress.

/// Restarts every node, and clears the state that the liveness check ignores, so that the check runs only once for each
/// combination of disk contents.
pub(super) fn end_faults(scenario: &Scenario, state: &mut State) {
    for id in scenario.nodes {
        let node = &mut state.nodes[id];
        node.role = match node.role {
            Role::Empty { .. } => Role::Empty { agreed: Set::EMPTY },
            Role::Recovering { .. } => Role::Recovering { reports: PerNode::default() },
            _ => Role::Follower,
        };
    }
    state.budget = Budget::NONE;
    (state.delayed, state.history.epochs, state.history.lost, state.is_healed) = (None, 0, Set::EMPTY, true);
}

/// Whether the documented liveness guarantee applies while exactly the nodes in `up` are running.
fn is_live(scenario: &Scenario, state: &State, up: Set) -> bool {
    let nodes = || up.iter().map(|id| &state.nodes[id]);
    let is_intact = |node: &Node| node.votes() || nodes().any(|source| node.can_repair_from(source));
    let intact = up.select(|id| is_intact(&state.nodes[id]));
    let lost = up.select(|id| state.nodes[id].has_lost_state());
    // A majority must be able to vote, possibly after the intact members have readmitted the others.
    let suffices = |members| (intact | lost).is_majority_of(members) && intact.intersects_every_majority_of(members);

    // A change that is not acknowledged yet may still take effect, so it needs its majority too.
    let acknowledged = &state.history.acknowledged;
    let pending = nodes().flat_map(|node| node.log.entries().skip(node.log.shared_len(acknowledged).into()));
    let mut pending =
        pending.filter_map(|entry| if let Entry::Members(members) = entry { Some(members) } else { None });
    let has_majorities = suffices(acknowledged.configuration(scenario.initial).new) && pending.all(suffices);
    has_majorities || (up.includes(scenario.initial) && awaits_init(scenario, state))
}

/// Whether no node knows of a cluster, and all its initial members are empty and list each other.
fn awaits_init(scenario: &Scenario, state: &State) -> bool {
    let is_waiting = |node: &Node| matches!(node.role, Role::Empty { .. }) && node.options.contacts == scenario.initial;
    scenario.start == Start::Empty
        && state.history.ids == 0
        && state.nodes.values().all(|node| node.identity.initial.is_none())
        && scenario.initial.iter().all(|id| is_waiting(&state.nodes[id]))
}

/// Runs the nodes in `up` without faults: they recover, and then campaign in turn. Returns whether one commits a write
/// and all running members vote.
fn makes_progress(scenario: &Scenario, mut state: State, up: Set) -> bool {
    let state = &mut state;
    let send = |state: &mut State, from: NodeId| {
        for to in state.nodes[from].targets(up) & up {
            scenario.apply(state, Action::Send { from, to });
        }
    };
    // An empty node needs one round to start recovering, one to learn the identity, and one for the responses.
    for id in [up; 3].into_iter().flatten() {
        if up.iter().any(|source| state.nodes[id].can_repair_from(&state.nodes[source])) {
            state.nodes[id].corrupt = None;
        }
        send(state, id);
        if scenario.may_init(state, &state.nodes[id]) {
            scenario.initial.iter().for_each(|invited| state.nodes[invited].bootstrap());
        }
        state.nodes[id].readmit();
    }
    up.iter().any(|id| {
        if !state.nodes[id].may_campaign() {
            return false;
        }
        scenario.apply(state, Action::Campaign { node: id, round: state.highest_round() + 1 });
        // Send repeatedly, because a promise may reveal more members that the candidate must ask.
        up.iter().for_each(|_| send(state, id));
        if scenario.apply(state, Action::Lead(id)).is_none() {
            return false;
        }
        state.append(id, Entry::Write(HEALING_WRITE));
        send(state, id);
        if state.nodes[id].may_end_joint() {
            scenario.apply(state, Action::EndJoint(id));
            send(state, id);
        }
        let is_committed = state.history.acknowledged.extends(&state.nodes[id].log) && !state.history.has_conflict;
        is_committed && (state.nodes[id].configuration().new & up).iter().all(|member| state.nodes[member].votes())
    })
}

/// The value that the liveness check writes. It differs from the value of every other write.
const HEALING_WRITE: u8 = 100;

// Conditions that must be reachable.

pub(super) type Witness = (&'static str, fn(&Scenario, &State) -> bool);

pub(super) const ALL_ACKNOWLEDGED: Witness = ("every write and change is acknowledged", |scenario, state| {
    let Budget { writes, changes, .. } = scenario.budget;
    let before = scenario.initial_node(1).log.len().max(1);
    state.history.acknowledged.len() == before + writes + 2 * changes
});

pub(super) const ALL_RECOVERED: Witness =
    ("after all faults every node votes with the acknowledged log", |scenario, state| {
        let Budget { restarts, wipes, rollbacks, corruptions, .. } = state.budget;
        let has_all = |node: &Node| node.votes() && node.log.extends(&state.history.acknowledged);
        !state.is_healed
            && restarts + wipes + rollbacks + corruptions == 0
            && !state.history.acknowledged.is_unused()
            && scenario.nodes.iter().all(|id| has_all(&state.nodes[id]))
    });

pub(super) const ALL_REPLACED: Witness = ("no initial member is left", |scenario, state| {
    state.history.acknowledged.configuration(scenario.initial).new & scenario.initial == Set::EMPTY
});

pub(super) const JOINT_ELECTION: Witness = ("a leader is elected in a joint configuration", |_, state| {
    state.nodes.values().any(|node| {
        matches!(node.role, Role::Leader { start, .. } if start >= node.log.membership_len())
            && node.configuration().is_joint()
    })
});

pub(super) const JOINT_READMISSION: Witness = ("a node is readmitted in a joint configuration", |scenario, state| {
    let is_joint = |log: Log| log.configuration(scenario.initial).is_joint();
    state.nodes.values().any(|node| node.readmission().is_some_and(|(_, log)| is_joint(log)))
});

pub(super) const MUTUAL_REPAIR: Witness = ("two nodes repair each other", |_, state| {
    state.nodes.values().any(|a| state.nodes.values().any(|b| a.can_repair_from(b) && b.can_repair_from(a)))
});

pub(super) const MESSAGE_OUTLIVES_SENDER: Witness =
    ("a message is in flight from a node that lost state", |_, state| {
        state.delayed.is_some_and(|message| {
            message.identity.initial.is_some() && state.nodes[message.from].identity.initial.is_none()
        })
    });

pub(super) const UNAVAILABLE: Witness = ("too much is lost, and the cluster waits", |scenario, state| {
    state.is_healed && !makes_progress(scenario, *state, scenario.nodes)
});
