//! Starts on wrong directories: the two rules of `docs/internals/state.md`.
//!
//! Members 0 and 1 have three directories each: the real one, an empty one and an old copy. Each start picks one. Member
//! 2, the *witness*, has seen their later states, but has missed the one acknowledged write. Node 3 is a *bystander*: a
//! learner, joiner or removed node that has no record of any member.
//!
//! # Abstractions
//!
//! - A request and its response are one step. The requester keeps the response, so that response may become outdated.
//! - Only members 0 and 1 make requests. A request from node 2 or 3 would tell them nothing that the responses from
//!   that node do not.
//! - A node loses all of its state or none, and gets a new incarnation only after such a loss.
//! - A peer can always tell whether one boot descends from another.
//! - A restarted node waits for every running member, unless the scenario lets the transport give up.

use stateright::{Model, Property};

use crate::{refute, verify};

const MEMBERS: usize = 3;
const NODES: usize = MEMBERS + 1;
/// The number of valid members that can readmit another: all members, minus a majority, plus one.
const NEEDED: usize = 2;
const REAL: usize = 0;
const OLD_COPY: usize = 2;

const HARMLESS: &str = "a start that has not passed its directory check invalidates no other directory";
const RECOVERABLE: &str = "enough members have a valid directory to readmit the others";
const KEPT: &str = "a readmitted member has the acknowledged write";

/// A deliberate bug, for which the model checker must find a counterexample.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Defect {
    /// Peers save the incarnation of a node that has lost its state, before that node knows that it can be readmitted.
    LossSavedAtOnce,
    /// A directory that looks intact has no directory check.
    RestartSkipsCheck,
    /// A recovering node disregards what its responders know about each other.
    RecoversFromOldCopy,
    /// A member that is recovering itself offers to readmit another.
    RecoveringPeerReadmits,
    /// A restarted node stops waiting for a member that it can reach.
    TimerOutvotesWitness,
    /// A node that recognises its files as copies does not wait for every member.
    CopyTrusted,
}

#[derive(Clone, Copy)]
struct Scenario {
    starts: u8,
    /// Whether a restarted node may give up waiting for a running member. Two old copies can then accept each other.
    times_out: bool,
    /// Whether a node sees that the files of its old copy were copied.
    recognises_copies: bool,
    /// Whether a node may stop during the last round trip of a directory check, before the supporters have saved the
    /// new incarnation. That second failure may leave too few valid directories, but loses no data.
    interrupts: bool,
    /// The defect, and the property that it must violate.
    defect: Option<(Defect, &'static str)>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Boot {
    incarnation: u8,
    /// A bit set of this boot and all earlier boots from the same directory.
    lineage: u8,
}

impl Boot {
    const fn is_stale(self, seen: Self) -> bool {
        self.incarnation < seen.incarnation || self.incarnation == seen.incarnation && seen.lineage & !self.lineage != 0
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
struct Directory {
    boot: Boot,
    is_lost: bool,
    has_write: bool,
    seen: [Boot; MEMBERS],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Phase {
    Down,
    RestartCheck,
    StateLossCheck,
    Recovering,
    Voting,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Node {
    directories: [Directory; 3],
    mounted: usize,
    phase: Phase,
    /// Each member's directory at the time of its response.
    responses: [Option<Directory>; MEMBERS],
    /// Whether a start on another directory than the real one has passed its directory check.
    has_moved: bool,
}

impl Node {
    const fn disk(&self) -> &Directory {
        &self.directories[self.mounted]
    }

    const fn disk_mut(&mut self) -> &mut Directory {
        &mut self.directories[self.mounted]
    }

    const fn enter(&mut self, phase: Phase) {
        (self.phase, self.responses) = (phase, [None; MEMBERS]);
    }

    const fn has_passed(&self) -> bool {
        matches!(self.phase, Phase::Recovering | Phase::Voting)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    nodes: [Node; NODES],
    starts: u8,
}

impl State {
    /// Whether a member's directory has state, and no directory with state has seen a later state of that member.
    fn is_valid(&self, member: usize, directory: &Directory) -> bool {
        let mut all = self.nodes.iter().flat_map(|node| &node.directories).filter(|other| !other.is_lost);
        !directory.is_lost && all.all(|other| !directory.boot.is_stale(other.seen[member]))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Stop(usize),
    Start { member: usize, directory: usize },
    Call { from: usize, to: usize },
    EndRestartCheck(usize),
}

impl Scenario {
    fn has(&self, defect: Defect) -> bool {
        self.defect.is_some_and(|(own, _)| own == defect)
    }

    /// The receiver of a message checks its sender's boot ID, and saves it if the sender has passed its directory
    /// check. Returns whether the receiver accepts the sender.
    fn receive(&self, state: &mut State, from: usize, to: usize) -> bool {
        let sender = state.nodes[from].clone();
        let is_discarded = state.nodes[to].phase == Phase::StateLossCheck;
        let receiver = state.nodes[to].disk_mut();
        if from < MEMBERS && sender.disk().boot.is_stale(receiver.seen[from]) {
            return false;
        }
        let saves = sender.has_passed() || self.has(Defect::LossSavedAtOnce) && sender.phase == Phase::StateLossCheck;
        if saves && !is_discarded {
            for (member, (own, relayed)) in receiver.seen.iter_mut().zip(sender.disk().seen).enumerate() {
                if member == from {
                    *own = sender.disk().boot;
                } else if member != to && relayed.incarnation > own.incarnation {
                    *own = Boot { incarnation: relayed.incarnation, lineage: 0 };
                }
            }
        }
        true
    }

    fn call(&self, state: &mut State, from: usize, to: usize) {
        let is_accepted = self.receive(state, from, to);
        let (phase, peer) = (state.nodes[from].phase, state.nodes[to].clone());
        // A node that has lost its state trusts every response, and no node trusts the response of such a node.
        let is_trusted = phase == Phase::StateLossCheck || self.receive(state, to, from);
        if !is_trusted || peer.phase == Phase::StateLossCheck {
            return;
        }
        let node = &mut state.nodes[from];
        if !is_accepted {
            let disk = node.disk_mut();
            disk.boot.incarnation = disk.boot.incarnation.max(peer.disk().seen[from].incarnation) + 1;
            *disk = Directory { boot: disk.boot, is_lost: true, ..Directory::default() };
            return node.enter(Phase::StateLossCheck);
        }
        let counts = match phase {
            Phase::RestartCheck => true,
            Phase::StateLossCheck if self.has(Defect::RecoveringPeerReadmits) => peer.has_passed(),
            Phase::StateLossCheck | Phase::Recovering => peer.phase == Phase::Voting,
            Phase::Down | Phase::Voting => false,
        };
        if to < MEMBERS {
            let response = if phase == Phase::RestartCheck { Directory::default() } else { *peer.disk() };
            node.responses[to] = counts.then_some(response);
        }
        if matches!(phase, Phase::StateLossCheck | Phase::Recovering) {
            self.advance(from, node);
        }
        if phase == Phase::StateLossCheck && node.has_passed() && !self.interrupts {
            (0..MEMBERS).filter(|member| *member != from).for_each(|member| _ = self.receive(state, from, member));
        }
    }

    /// Ends the directory check or the recovery of a node that has lost its state, if it has enough responses.
    fn advance(&self, id: usize, node: &mut Node) {
        let responses: Vec<(usize, Directory)> =
            (0..MEMBERS).filter_map(|it| Some((it, node.responses[it]?))).collect();
        let is_blind = self.has(Defect::RecoversFromOldCopy);
        let is_disputed = |(member, own): &(usize, Directory)| {
            !is_blind && responses.iter().any(|(_, other)| own.boot.is_stale(other.seen[*member]))
        };
        if responses.iter().filter(|response| !is_disputed(response)).count() < NEEDED {
            return;
        }
        if node.phase == Phase::Recovering {
            let disk = node.disk_mut();
            (disk.is_lost, disk.has_write) = (false, responses.iter().any(|(_, it)| it.has_write));
            return node.enter(Phase::Voting);
        }
        for member in (0..MEMBERS).filter(|member| *member != id && !is_blind) {
            let seen = responses.iter().map(|(_, it)| it.seen[member]);
            node.disk_mut().seen[member] = seen.max_by_key(|it| (it.incarnation, it.lineage)).unwrap();
        }
        node.has_moved |= node.mounted != REAL;
        node.enter(Phase::Recovering);
    }
}

impl Model for Scenario {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let (before, after) = (Boot { incarnation: 0, lineage: 0b1 }, Boot { incarnation: 0, lineage: 0b11 });
        let directory = |id: usize, boot, has_write| {
            let seen = std::array::from_fn(|member| if member == id || id >= MEMBERS { Boot::default() } else { boot });
            Directory { boot, is_lost: false, has_write, seen }
        };
        let empty = Directory { boot: Boot { incarnation: 1, lineage: 0 }, is_lost: true, ..Directory::default() };
        let node = |id| Node {
            directories: [
                directory(id, after, id < 2),
                empty,
                if id < 2 { directory(id, before, false) } else { empty },
            ],
            mounted: REAL,
            phase: Phase::Voting,
            responses: [None; MEMBERS],
            has_moved: false,
        };
        vec![State { nodes: std::array::from_fn(node), starts: 0 }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let running = || (0..NODES).filter(|id| state.nodes[*id].phase != Phase::Down);
        for member in 0..2 {
            let node = &state.nodes[member];
            if node.phase != Phase::Down {
                actions.push(Action::Stop(member));
            } else if state.starts < self.starts {
                actions.extend((0..3).map(|directory| Action::Start { member, directory }));
            }
            let is_awaited = |peer: usize| {
                let may_know = peer < MEMBERS && peer != member && state.nodes[peer].phase != Phase::StateLossCheck;
                may_know && !self.times_out && !self.has(Defect::TimerOutvotesWitness) && node.responses[peer].is_none()
            };
            let is_copy = self.recognises_copies && node.mounted == OLD_COPY && node.disk().boot.incarnation == 0;
            let needed = if is_copy && !self.has(Defect::CopyTrusted) { MEMBERS } else { NEEDED };
            let is_accepted = 1 + node.responses.iter().flatten().count() >= needed;
            if node.phase == Phase::RestartCheck && is_accepted && !running().any(is_awaited) {
                actions.push(Action::EndRestartCheck(member));
            }
        }
        // The bystander matters only to the property `HARMLESS`, which the scenarios without timeouts check with it.
        let peers = || running().filter(|peer| *peer < MEMBERS || !self.times_out);
        for from in running().filter(|from| *from < 2) {
            actions.extend(peers().filter(|to| *to != from).map(|to| Action::Call { from, to }));
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Stop(member) => {
                next.nodes[member].enter(Phase::Down);
                if !self.interrupts && next.nodes[1 - member].phase == Phase::StateLossCheck {
                    next.nodes[1 - member].responses[member] = None;
                }
            }
            Action::Start { member, directory } => {
                let node = &mut next.nodes[member];
                node.mounted = directory;
                let used = node.directories.iter().fold(0, |used, it| used | it.boot.lineage);
                node.disk_mut().boot.lineage |= used + 1;
                node.enter(match node.disk().is_lost {
                    true => Phase::StateLossCheck,
                    false if self.has(Defect::RestartSkipsCheck) => Phase::Voting,
                    false => Phase::RestartCheck,
                });
                next.starts += 1;
            }
            Action::Call { from, to } => self.call(&mut next, from, to),
            Action::EndRestartCheck(member) => next.nodes[member].enter(Phase::Voting),
        }
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut properties = vec![
            Property::always(KEPT, |_, state: &State| {
                let mut directories = state.nodes[..2].iter().flat_map(|node| &node.directories);
                directories.all(|it| it.is_lost || it.boot.incarnation == 0 || it.has_write)
            }),
            Property::sometimes("a member is readmitted on an empty directory", |_, state: &State| {
                !state.nodes[0].directories[1].is_lost
            }),
            Property::sometimes("both old copies refuse to serve", |_, state: &State| {
                state.nodes[..2].iter().all(|node| node.mounted == OLD_COPY && node.phase == Phase::StateLossCheck)
            }),
        ];
        // After a timeout, two old copies can accept each other before they hear the witness. That rollback goes
        // undetected unless the nodes recognise the copies.
        if !self.times_out || self.recognises_copies {
            properties.push(Property::always(HARMLESS, |_, state: &State| {
                (0..MEMBERS)
                    .all(|id| state.nodes[id].has_moved || state.is_valid(id, &state.nodes[id].directories[REAL]))
            }));
        }
        if !self.times_out && !self.interrupts {
            properties.push(Property::always(RECOVERABLE, |_, state: &State| {
                let has_valid = |id: &usize| state.nodes[*id].directories.iter().any(|it| state.is_valid(*id, it));
                (0..MEMBERS).filter(has_valid).count() >= NEEDED
            }));
        }
        properties.retain(|property| self.defect.is_none_or(|(_, violated)| violated == property.name));
        properties
    }
}

const REACHABLE: Scenario =
    Scenario { starts: 3, times_out: false, recognises_copies: false, interrupts: false, defect: None };
const INTERRUPTED: Scenario = Scenario { interrupts: true, ..REACHABLE };
const UNREACHABLE: Scenario = Scenario { times_out: true, ..INTERRUPTED };
const COPIED: Scenario = Scenario { recognises_copies: true, ..UNREACHABLE };

#[test]
fn wrong_starts_beside_a_witness_are_harmless() {
    verify(REACHABLE);
    verify(INTERRUPTED);
}

#[test]
fn no_member_recovers_from_an_old_copy_that_has_missed_the_witness() {
    verify(UNREACHABLE);
}

#[test]
fn a_recognised_copy_is_harmless_without_the_witness() {
    verify(COPIED);
    refute(Scenario { defect: Some((Defect::CopyTrusted, HARMLESS)), ..COPIED });
}

#[test]
fn a_timer_that_outvotes_the_witness_invalidates_the_real_directory() {
    refute(Scenario { defect: Some((Defect::TimerOutvotesWitness, HARMLESS)), ..REACHABLE });
}

#[test]
#[ignore = "slow"]
fn both_rules_hold_for_more_starts() {
    verify(Scenario { starts: 4, ..REACHABLE });
    verify(Scenario { starts: 4, ..INTERRUPTED });
    verify(Scenario { starts: 4, ..UNREACHABLE });
}

#[test]
fn saving_a_loss_at_once_invalidates_the_real_directory() {
    refute(Scenario { defect: Some((Defect::LossSavedAtOnce, HARMLESS)), ..REACHABLE });
    refute(Scenario { defect: Some((Defect::LossSavedAtOnce, RECOVERABLE)), ..REACHABLE });
}

#[test]
fn an_old_copy_without_a_directory_check_invalidates_the_real_directory() {
    refute(Scenario { defect: Some((Defect::RestartSkipsCheck, HARMLESS)), ..REACHABLE });
}

#[test]
fn recovering_from_an_old_copy_loses_the_write() {
    refute(Scenario { defect: Some((Defect::RecoversFromOldCopy, KEPT)), ..UNREACHABLE });
}

#[test]
fn an_offer_from_a_recovering_peer_leaves_too_few_valid_directories() {
    refute(Scenario { defect: Some((Defect::RecoveringPeerReadmits, RECOVERABLE)), ..REACHABLE });
}
