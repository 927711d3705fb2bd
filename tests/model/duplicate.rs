//! Two processes with one node ID: the member, which responds at the member's address, and a stray, which only calls.
//!
//! A response always counts. A call from a boot that the peer has not recorded makes it send a probe, which names that
//! boot, to the member's address:
//!
//! | outcome of the probe | the caller |
//! |---|---|
//! | that boot responds | counts |
//! | another boot responds | is notified that it is a duplicate, and exits |
//! | no process listens | counts if it continues the recorded directory |
//!
//! # Abstractions
//!
//! - There is one peer, which keeps its state, and one cluster ID. No process changes its address.
//! - Every message stays in the network forever, and arrives any number of times.
//! - A new incarnation is above all earlier ones, and descent is always decidable.
//! - A probe distinguishes a stopped member from an unreachable one. To a timeout, a partitioned member counts as
//!   stopped.

use std::collections::BTreeSet;

use stateright::{Model, Property};

use crate::{refute, verify};

/// A wrong rule that replaces one of the design.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// Every call counts.
    NoGuard,
    /// Every call counts while the member is stopped.
    GuardsOnlyWhileRunning,
    /// A continuation counts without a probe once the recorded process has stopped, although the member may be back.
    ContinuesWithoutProbe,
    /// The response to any probe is taken for the response to the caller's.
    UnboundResponse,
    /// A duplicate notice does not name its boot.
    UnboundNotice,
}

#[derive(Clone, Copy)]
struct Scenario {
    stray: Stray,
    /// Whether the last row of the table applies. It lets a copy displace a stopped member.
    allows_continuation: bool,
    defect: Option<Defect>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stray {
    /// An empty directory with `--join`.
    Empty,
    /// The directory of the member's previous incarnation.
    Replaced,
    /// A copy of the member's directory.
    Copy,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Boot {
    incarnation: u8,
    /// One bit for this boot, and one for each that it descends from.
    lineage: u8,
}

const REPLACED: Boot = Boot { incarnation: 0, lineage: 1 };
const FIRST: Boot = Boot { incarnation: 1, lineage: 2 };
/// No process starts after this many boots, the two above included.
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
    /// The peer has recorded a boot that this one does not account for.
    Remember(Boot),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    /// The member's last boot.
    member: Boot,
    is_running: bool,
    is_intact: bool,
    stray: Option<Boot>,
    /// The newest boot that the peer has counted.
    recorded: Boot,
    network: BTreeSet<Message>,
    boots: u8,
    /// Whether the stray counted because its probe found the member stopped.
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
        // The peer may have missed the replacement.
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
            Action::Respond => state.count(state.member),
            Action::Readmit => state.is_intact |= state.recorded == state.member,
            Action::Deliver(message) => self.deliver(&mut state, message),
        }
        self.prune(&mut state);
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
            Message::Call(caller) if self.counts(state, caller) => state.count(caller),
            Message::Call(caller) => state.send(Message::Probe(caller)),
            Message::Probe(caller) if state.is_running => {
                state.send(Message::Probed { caller, responder: state.member })
            }
            Message::Probe(caller) if self.allows_continuation => state.send(Message::NoListener(caller)),
            Message::NoListener(caller) if caller.continues(state.recorded) => {
                state.is_displaced |= state.stray == Some(caller);
                state.count(caller);
            }
            Message::Probe(_) | Message::NoListener(_) => {}
            Message::Probed { mut caller, responder } => {
                if self.defect == Some(Defect::UnboundResponse) && state.network.contains(&Message::Probe(state.member))
                {
                    caller = state.member;
                }
                state.count(responder);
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

    /// Merges equivalent states: a boot that has ended matters only while the peer could still record it.
    fn prune(&self, state: &mut State) {
        let is_unbound = matches!(self.defect, Some(Defect::UnboundResponse | Defect::UnboundNotice));
        let network = std::mem::take(&mut state.network);
        let matters = |boot| state.runs(boot) || (boot != state.recorded && boot.accounts_for(state.recorded));
        let reduce = |message| match message {
            Message::Remember(boot) => state.runs(boot).then_some(message),
            _ if is_unbound => Some(message),
            Message::Duplicate(boot) => state.runs(boot).then_some(message),
            Message::Call(boot) | Message::Probe(boot) | Message::NoListener(boot) => matters(boot).then_some(message),
            Message::Probed { caller, .. } if state.runs(caller) => Some(message),
            Message::Probed { responder, .. } => {
                matters(responder).then_some(Message::Probed { caller: responder, responder })
            }
        };
        state.network = network.into_iter().filter_map(reduce).collect();
    }

    /// Whether a call counts without a probe.
    fn counts(&self, state: &State, caller: Boot) -> bool {
        caller == state.recorded
            || match self.defect {
                Some(Defect::NoGuard) => true,
                Some(Defect::GuardsOnlyWhileRunning) => !state.is_running,
                // Only while the member runs, since a copy may displace a stopped member in the design too.
                Some(Defect::ContinuesWithoutProbe) => {
                    state.is_running && caller.continues(state.recorded) && !state.runs(state.recorded)
                }
                _ => false,
            }
    }

    /// Whether the member's own calls get it recorded, if need be with one more incarnation.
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
    /// Continues a directory or takes a new incarnation, and calls the peer.
    fn boot(&mut self, directory: Option<Boot>) -> Boot {
        let mut boot = directory.unwrap_or(Boot { incarnation: self.boots, lineage: 0 });
        boot.lineage |= 1 << self.boots;
        self.boots += 1;
        self.send(Message::Call(boot));
        boot
    }

    fn count(&mut self, boot: Boot) {
        if boot.accounts_for(self.recorded) {
            self.recorded = boot;
        } else {
            self.send(Message::Remember(boot));
        }
    }

    fn runs(&self, boot: Boot) -> bool {
        (self.is_running && boot == self.member) || (!self.has_stray_exited && self.stray == Some(boot))
    }

    fn send(&mut self, message: Message) {
        self.network.insert(message);
    }
}

impl Boot {
    const fn accounts_for(self, earlier: Self) -> bool {
        self.incarnation > earlier.incarnation || self.continues(earlier)
    }

    const fn continues(self, earlier: Self) -> bool {
        self.incarnation == earlier.incarnation && self.lineage & earlier.lineage == earlier.lineage
    }
}

const fn with(stray: Stray) -> Scenario {
    Scenario { stray, allows_continuation: true, defect: None }
}

#[test]
fn empty_stray_is_harmless() {
    verify(with(Stray::Empty));
}

#[test]
fn replaced_directory_is_harmless() {
    verify(with(Stray::Replaced));
}

#[test]
fn copy_displaces_only_a_stopped_member() {
    verify(with(Stray::Copy));
}

#[test]
fn copy_is_harmless_without_continuation() {
    verify(Scenario { allows_continuation: false, ..with(Stray::Copy) });
}

#[test]
fn unguarded_member_is_evicted() {
    refute(Scenario { defect: Some(Defect::NoGuard), ..with(Stray::Replaced) });
}

#[test]
fn guard_only_while_running_evicts_a_stopped_member() {
    refute(Scenario { defect: Some(Defect::GuardsOnlyWhileRunning), ..with(Stray::Empty) });
}

#[test]
fn continuation_without_a_probe_evicts_a_restarted_member() {
    refute(Scenario { defect: Some(Defect::ContinuesWithoutProbe), ..with(Stray::Copy) });
}

#[test]
fn unbound_probe_response_ends_the_member() {
    refute(Scenario { defect: Some(Defect::UnboundResponse), ..with(Stray::Empty) });
}

#[test]
fn unbound_duplicate_notice_ends_the_member() {
    refute(Scenario { defect: Some(Defect::UnboundNotice), ..with(Stray::Empty) });
}
