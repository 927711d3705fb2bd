//! Two processes with one node ID: the real member, which listens at the member's address, and a duplicate (the
//! *stray*), which only makes calls.
//!
//! A *boot* is one run of a process. A peer always accepts a response. On a call from a boot that it has not recorded,
//! the peer sends a probe, which names that boot, to the member's address:
//!
//! | outcome of the probe | the caller |
//! |---|---|
//! | the caller's boot responds | is accepted |
//! | another boot responds | is notified that it is a duplicate, and exits |
//! | no process listens | is accepted if its data directory descends from the recorded boot |
//!
//! # Abstractions
//!
//! - There is one peer, which keeps its state, and one cluster ID. No process changes its address.
//! - Every message stays in the network forever, and arrives any number of times.
//! - A new incarnation is above all earlier ones, and the peer can always tell whether one boot descends from another.
//! - A probe distinguishes a stopped member from an unreachable one. To a timeout, a partitioned member counts as
//!   stopped.

use std::collections::BTreeSet;

use stateright::{Model, Property};

use crate::{refute, verify};

/// A deliberate bug, for which the model checker must find a counterexample.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// The peer accepts every call, without probing the member's address.
    NoGuard,
    /// The peer accepts every call while the member is stopped.
    GuardsOnlyWhileRunning,
    /// Once the recorded process has stopped, the peer accepts any restart from its data directory without a probe,
    /// although the member may be running again.
    ContinuesWithoutProbe,
    /// The peer does not match probe responses to their probes.
    UnboundResponse,
    /// The message that orders a duplicate to exit does not say which process it is meant for.
    UnboundNotice,
}

#[derive(Clone, Copy)]
struct Scenario {
    stray: Stray,
    /// Whether the peer accepts a restart from the recorded data directory when no process listens at the member's
    /// address. This lets a copy of the directory displace a stopped member.
    allows_continuation: bool,
    defect: Option<Defect>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stray {
    /// The duplicate starts from an empty directory with `--join`.
    Empty,
    /// The duplicate starts from the directory of the member's previous incarnation.
    Replaced,
    /// The duplicate starts from a copy of the member's directory.
    Copy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Boot {
    incarnation: u8,
    /// A bit set of this boot and all earlier boots from the same data directory.
    lineage: u8,
}

const REPLACED: Boot = Boot { incarnation: 0, lineage: 1 };
const FIRST: Boot = Boot { incarnation: 1, lineage: 2 };
/// The bound on process starts, including [`REPLACED`] and [`FIRST`].
const MAX_BOOTS: u8 = 5;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Message {
    Call(Boot),
    Probe(Boot),
    Probed {
        caller: Boot,
        responder: Boot,
    },
    NoListener(Boot),
    Duplicate(Boot),
    /// Notifies a process that the peer has recorded a newer boot of its node, so its state is stale.
    Remember(Boot),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    /// The member's last boot.
    member: Boot,
    is_running: bool,
    is_intact: bool,
    stray: Option<Boot>,
    /// The newest boot of the member's node ID that the peer has accepted.
    recorded: Boot,
    network: BTreeSet<Message>,
    boots: u8,
    /// Whether the peer accepted the duplicate process because a probe found the member stopped.
    is_displaced: bool,
    has_discarded: bool,
    has_member_exited: bool,
    has_stray_exited: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Stop,
    Start,
    StartWiped,
    StartStray,
    /// The peer calls the member, which responds.
    Respond,
    Readmit,
    Deliver(Message),
}

impl Model for Scenario {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let state = |recorded| State {
            member: FIRST,
            is_running: true,
            is_intact: true,
            stray: None,
            recorded,
            network: BTreeSet::from([Message::Call(FIRST)]),
            boots: 2,
            is_displaced: false,
            has_discarded: false,
            has_member_exited: false,
            has_stray_exited: false,
        };
        // The peer may not have seen the member's new incarnation yet, so also start with the old one recorded.
        if self.stray == Stray::Replaced { vec![state(FIRST), state(REPLACED)] } else { vec![state(FIRST)] }
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        if state.is_running {
            actions.extend([Action::Stop, Action::Respond, Action::Readmit]);
        } else if state.boots < MAX_BOOTS {
            actions.extend([Action::Start, Action::StartWiped]);
        }
        if state.stray.is_none() && state.boots < MAX_BOOTS {
            actions.push(Action::StartStray);
        }
        actions.extend(state.network.iter().copied().map(Action::Deliver));
    }

    fn next_state(&self, before: &State, action: Action) -> Option<State> {
        let mut state = before.clone();
        match action {
            Action::Stop => state.is_running = false,
            Action::Start => (state.member, state.is_running) = (state.boot(Some(state.member)), true),
            Action::StartWiped => (state.member, state.is_running, state.is_intact) = (state.boot(None), true, false),
            Action::StartStray => {
                state.stray = Some(state.boot(match self.stray {
                    Stray::Empty => None,
                    Stray::Replaced => Some(REPLACED),
                    Stray::Copy => Some(state.member),
                }));
            }
            Action::Respond => state.record_boot(state.member),
            Action::Readmit => state.is_intact |= state.recorded == state.member,
            Action::Deliver(message) => self.deliver(&mut state, message),
        }
        self.prune_network(&mut state);
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let keeps_state = Property::always("an intact member keeps its state", |scenario: &Self, state: &State| {
            !state.has_discarded || (scenario.stray == Stray::Copy && state.is_displaced)
        });
        let stays = Property::always("the member never exits", |_, state: &State| !state.has_member_exited);
        match self.defect {
            Some(Defect::UnboundResponse | Defect::UnboundNotice) => vec![stays],
            Some(_) => vec![keeps_state],
            None => vec![
                keeps_state,
                stays,
                Property::always("a wiped member can be readmitted", Self::can_readmit),
                Property::sometimes("the stray exits", |_, state: &State| state.has_stray_exited),
                Property::sometimes("a readmission", |_, state: &State| {
                    state.is_intact && state.member.incarnation > FIRST.incarnation
                }),
            ],
        }
    }
}

impl Scenario {
    fn deliver(&self, state: &mut State, message: Message) {
        match message {
            Message::Call(caller) if self.accepts_call(state, caller) => state.record_boot(caller),
            Message::Call(caller) => state.send(Message::Probe(caller)),
            Message::Probe(caller) if state.is_running => {
                state.send(Message::Probed { caller, responder: state.member })
            }
            Message::Probe(caller) if self.allows_continuation => state.send(Message::NoListener(caller)),
            Message::NoListener(caller) if caller.continues(state.recorded) => {
                state.is_displaced |= state.stray == Some(caller);
                state.record_boot(caller);
            }
            Message::Probe(_) | Message::NoListener(_) => {}
            Message::Probed { mut caller, responder } => {
                if self.defect == Some(Defect::UnboundResponse) && state.network.contains(&Message::Probe(state.member))
                {
                    caller = state.member;
                }
                state.record_boot(responder);
                if caller != responder {
                    state.send(Message::Duplicate(caller));
                }
            }
            Message::Duplicate(boot) if state.stray == Some(boot) => state.has_stray_exited = true,
            Message::Duplicate(boot) => {
                state.has_member_exited |=
                    state.is_running && (boot == state.member || self.defect == Some(Defect::UnboundNotice));
            }
            Message::Remember(stale) if stale == state.member => {
                state.has_discarded |= state.is_intact;
                (state.member, state.is_intact) = (state.boot(None), false);
            }
            Message::Remember(_) => state.stray = Some(state.boot(None)),
        }
    }

    /// Drops messages about stopped processes that the peer can no longer record, to reduce the state space.
    fn prune_network(&self, state: &mut State) {
        let is_unbound = matches!(self.defect, Some(Defect::UnboundResponse | Defect::UnboundNotice));
        let network = std::mem::take(&mut state.network);
        let matters = |boot| state.is_live(boot) || (boot != state.recorded && boot.supersedes(state.recorded));
        let reduce = |message| match message {
            Message::Remember(boot) => state.is_live(boot).then_some(message),
            _ if is_unbound => Some(message),
            Message::Duplicate(boot) => state.is_live(boot).then_some(message),
            Message::Call(boot) | Message::Probe(boot) | Message::NoListener(boot) => matters(boot).then_some(message),
            Message::Probed { caller, .. } if state.is_live(caller) => Some(message),
            Message::Probed { responder, .. } => {
                matters(responder).then_some(Message::Probed { caller: responder, responder })
            }
        };
        state.network = network.into_iter().filter_map(reduce).collect();
    }

    /// Whether the peer accepts a call without probing the member's address.
    fn accepts_call(&self, state: &State, caller: Boot) -> bool {
        caller == state.recorded
            || match self.defect {
                Some(Defect::NoGuard) => true,
                Some(Defect::GuardsOnlyWhileRunning) => !state.is_running,
                // Apply the defect only while the member runs, because even the correct protocol lets a copied
                // directory displace a stopped member.
                Some(Defect::ContinuesWithoutProbe) => {
                    state.is_running && caller.continues(state.recorded) && !state.is_live(state.recorded)
                }
                _ => false,
            }
    }

    /// Whether a wiped member can get the peer to record its boot, raising its incarnation at most once more.
    fn can_readmit(&self, state: &State) -> bool {
        if state.is_intact || !state.is_running {
            return true;
        }
        let mut state = state.clone();
        for _ in 0..2 {
            let boot = state.member;
            let probed = Message::Probed { caller: boot, responder: boot };
            for message in [Message::Call(boot), Message::Probe(boot), probed, Message::Remember(boot)] {
                if state.network.contains(&message) {
                    self.deliver(&mut state, message);
                }
            }
        }
        state.recorded == state.member
    }
}

impl State {
    /// Starts a process from a data directory, or with a new incarnation if there is none, and sends its first call.
    fn boot(&mut self, directory: Option<Boot>) -> Boot {
        let mut boot = directory.unwrap_or(Boot { incarnation: self.boots, lineage: 0 });
        boot.lineage |= 1 << self.boots;
        self.boots += 1;
        self.send(Message::Call(boot));
        boot
    }

    fn record_boot(&mut self, boot: Boot) {
        if boot.supersedes(self.recorded) {
            self.recorded = boot;
        } else {
            self.send(Message::Remember(boot));
        }
    }

    fn is_live(&self, boot: Boot) -> bool {
        (self.is_running && boot == self.member) || (!self.has_stray_exited && self.stray == Some(boot))
    }

    fn send(&mut self, message: Message) {
        self.network.insert(message);
    }
}

impl Boot {
    const fn supersedes(self, earlier: Self) -> bool {
        self.incarnation > earlier.incarnation || self.continues(earlier)
    }

    const fn continues(self, earlier: Self) -> bool {
        self.incarnation == earlier.incarnation && self.lineage & earlier.lineage == earlier.lineage
    }
}

const fn scenario_for(stray: Stray) -> Scenario {
    Scenario { stray, allows_continuation: true, defect: None }
}

#[test]
fn duplicate_with_empty_directory_is_harmless() {
    verify(scenario_for(Stray::Empty));
}

#[test]
fn duplicate_with_old_directory_is_harmless() {
    verify(scenario_for(Stray::Replaced));
}

#[test]
fn copied_directory_displaces_only_a_stopped_member() {
    verify(scenario_for(Stray::Copy));
}

#[test]
fn copied_directory_is_harmless_if_probe_response_is_required() {
    verify(Scenario { allows_continuation: false, ..scenario_for(Stray::Copy) });
}

#[test]
fn accepting_calls_without_a_probe_evicts_the_member() {
    refute(Scenario { defect: Some(Defect::NoGuard), ..scenario_for(Stray::Replaced) });
}

#[test]
fn accepting_any_call_while_member_is_stopped_evicts_it() {
    refute(Scenario { defect: Some(Defect::GuardsOnlyWhileRunning), ..scenario_for(Stray::Empty) });
}

#[test]
fn accepting_a_copied_directory_without_a_probe_evicts_the_member() {
    refute(Scenario { defect: Some(Defect::ContinuesWithoutProbe), ..scenario_for(Stray::Copy) });
}

#[test]
fn mismatched_probe_response_makes_the_real_member_exit() {
    refute(Scenario { defect: Some(Defect::UnboundResponse), ..scenario_for(Stray::Empty) });
}

#[test]
fn duplicate_notice_without_boot_id_makes_the_real_member_exit() {
    refute(Scenario { defect: Some(Defect::UnboundNotice), ..scenario_for(Stray::Empty) });
}
