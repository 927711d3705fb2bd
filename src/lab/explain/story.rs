//! Reconstructs one Paxos instance from a trace: its ballots, their votes, and the majority that chose the value.

use std::collections::{BTreeMap, BTreeSet};

use crate::names::{client_lane, client_lanes};
use crate::rules::is_highest_of_majority;
use crate::trace::{CLIENT, Event, Kind, Name, Trace};

/// A ballot number as round and node, in comparable order.
pub(crate) type Number = (u64, u32);

/// The history of one instance.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Story {
    /// All nodes.
    pub nodes: Vec<u32>,
    /// The instance.
    pub instance: String,
    /// Its ballots, in the order in which they began.
    pub ballots: Vec<Ballot>,
    /// The first ballot that a majority accepted, if any.
    pub chosen: Option<Chosen>,
    /// The nodes that returned the chosen value to a client that had proposed another.
    pub overruled: Vec<u32>,
    /// The nodes that learned the decision, in that order.
    pub knows: Vec<u32>,
    /// The nodes that detected disk corruption.
    pub damaged: Vec<u32>,
    /// Whether a simulation restarted the lab. The simulator restarts it while ballots are running, and the trace does
    /// not record whether a message was sent before or after the restart. The story may therefore mix events from both
    /// periods.
    pub is_mixed: bool,
    /// The history of each node's acceptor state. Every state is paired with the index of the event that produced it.
    states: BTreeMap<u32, Vec<(usize, Acceptor)>>,
    /// For each node, the values proposed by clients that may still be waiting there for a response.
    requested: BTreeMap<u32, Vec<String>>,
    /// Each pair is a ballot and a running acceptor, for which the Prepare or the Promise was lost.
    losses: BTreeSet<(Number, u32)>,
    /// Whether the trace may lack votes.
    pub(crate) has_gap: bool,
    /// The lanes of the clients that act as proposers.
    clients: Vec<u32>,
}

/// A node's state in one instance, as reconstructed from the trace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Acceptor {
    /// The promised ballot.
    pub promised: Option<Number>,
    /// The last accepted ballot and value.
    pub accepted: Option<(Number, String)>,
    /// The learned value.
    pub decided: Option<String>,
    /// Whether the node is down.
    pub is_down: bool,
    /// Whether the durable state may differ from this: the node crashed during a write, or its disk was corrupt.
    pub is_uncertain: bool,
}

/// Why a ballot has its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    /// A majority promised, and none of these nodes had accepted a value.
    Free,
    /// A majority promised, and the proposer adopted the value of the given ballot, which is the highest that the
    /// promises reported as accepted.
    Adopted(Number),
    /// The recorded promises do not lead to the value: the trace is incomplete, or the proposer breaks the rule.
    Unexplained,
}

/// One ballot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ballot {
    /// The ballot number.
    pub number: Number,
    /// The value that the proposer's client requested, if the trace records it.
    pub wish: Option<String>,
    /// The index of its first event in the trace.
    pub begun: usize,
    /// The promises that the proposer had when it chose the value, in the order of arrival, its own first.
    pub promises: Vec<Promise>,
    /// Whether the trace records what the proposer's own acceptor had accepted when the ballot began.
    pub is_complete: bool,
    /// The value of its Accept messages.
    pub value: Option<String>,
    /// The nodes that accepted it, in that order.
    pub accepted: Vec<u32>,
    /// The nodes that crashed while they wrote their acceptance, which may be lost.
    pub interrupted: Vec<u32>,
    /// The nodes that rejected this ballot's Prepare or Accept. Each maps to the ballot that the node had promised when
    /// it first rejected.
    pub refused: BTreeMap<u32, Number>,
    /// Whether a client ran the ballot, by calling the acceptors itself.
    pub is_manual: bool,
}

/// A promise and its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Promise {
    /// The acceptor.
    pub node: u32,
    /// The ballot and value that the acceptor had accepted before, if any.
    pub accepted: Option<(Number, String)>,
}

/// The decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chosen {
    /// The ballot.
    pub ballot: Number,
    /// The value.
    pub value: String,
    /// The majority that chose it: the first nodes to accept.
    pub by: Vec<u32>,
    /// The index of the last of these acceptances in the trace.
    pub at: usize,
}

/// Formats a ballot number as `3.8000`.
#[must_use]
pub fn shown(number: Number) -> String {
    format!("{}.{}", number.0, number.1)
}

impl Ballot {
    /// The node that runs this ballot; 0 for a client that calls the acceptors itself.
    #[must_use]
    pub(crate) const fn proposer(&self) -> u32 {
        if self.is_manual { CLIENT } else { self.number.1 }
    }

    /// The value that the proposer must adopt: the one accepted in the highest ballot among its promises.
    #[must_use]
    pub fn adopts(&self) -> Option<(Number, &str)> {
        let accepted = self.promises.iter().filter_map(|promise| promise.accepted.as_ref());
        accepted.max_by_key(|(number, _)| *number).map(|(number, value)| (*number, value.as_str()))
    }

    /// Whether the trace includes the ballot's start; not if the trace begins later, or lacks the proposer's events.
    #[must_use]
    pub fn is_recorded(&self) -> bool {
        if self.is_manual { self.is_complete } else { self.promisers().contains(&self.proposer()) }
    }

    /// The nodes of [`Ballot::promises`].
    #[must_use]
    pub fn promisers(&self) -> Vec<u32> {
        self.promises.iter().map(|promise| promise.node).collect()
    }

    /// Groups the promising nodes by the accepted ballot and value that they reported.
    #[must_use]
    pub(crate) fn reports(&self) -> BTreeMap<&(Number, String), Vec<u32>> {
        group_nodes(self.promises.iter().filter_map(|promise| Some((promise.accepted.as_ref()?, promise.node))))
    }

    /// A client may have more promises than it needs, and may use any majority of them. If some majority lets the
    /// client send `value`, drops the promises outside that majority which report a higher accepted ballot.
    fn keep_promises_for(&mut self, value: Option<&str>, majority: usize) {
        let reports = self.promises.iter().filter_map(|promise| promise.accepted.as_ref());
        let source = reports.filter(|(_, reported)| Some(&**reported) == value).map(|(number, _)| *number).max();
        let reported = |promise: &Promise| promise.accepted.as_ref().map(|(number, _)| *number);
        if is_highest_of_majority(self.promises.iter().map(|it| (it.node, reported(it))), &source, majority) {
            self.promises.retain(|promise| reported(promise) <= source);
        }
    }
}

impl Story {
    /// Reconstructs the last instance in a trace, decided or not; `None` if there is none, or if the nodes use fast
    /// ballots or batches.
    #[must_use]
    pub fn of(trace: &Trace) -> Option<Self> {
        let began = |event: &&Event| {
            event.is_a(Kind::Tell, Name::Proposing) || event.is_a(Kind::Send, Name::Prepare) || event.is_manual_call()
        };
        let instance = trace.events.iter().rev().find(began)?.about.instance.as_deref()?;
        let mut replay = Replay::new(trace);
        (0..trace.events.len()).for_each(|at| replay.event(at));
        replay.stories.remove(instance).filter(|story| !story.ballots.is_empty())
    }

    /// The size of a majority.
    #[must_use]
    pub fn majority(&self) -> usize {
        self.nodes.len() / 2 + 1
    }

    /// The ballot with this number.
    #[must_use]
    pub fn ballot(&self, number: Number) -> Option<&Ballot> {
        self.ballots.iter().find(|ballot| ballot.number == number)
    }

    /// The lane of a ballot's proposer, which tells several clients apart.
    pub(crate) fn lane_of(&self, ballot: &Ballot) -> u32 {
        if ballot.is_manual { client_lane(&self.clients, ballot.number) } else { ballot.proposer() }
    }

    /// Why a ballot has its value.
    #[must_use]
    pub(crate) fn reason(&self, ballot: &Ballot) -> Reason {
        match ballot.adopts() {
            _ if !ballot.is_complete || ballot.promises.len() < self.majority() => Reason::Unexplained,
            Some((number, value)) if ballot.value.as_deref() == Some(value) => Reason::Adopted(number),
            None if ballot.wish.is_none() || ballot.wish == ballot.value => Reason::Free,
            _ => Reason::Unexplained,
        }
    }

    /// A ballot in which a majority accepted another value than the chosen one. Correct Paxos has none.
    #[must_use]
    pub(crate) fn conflict(&self) -> Option<&Ballot> {
        let chosen = self.chosen.as_ref().filter(|_| !self.is_mixed)?;
        let differs = |ballot: &&Ballot| ballot.value.as_ref().is_some_and(|value| *value != chosen.value);
        self.ballots.iter().filter(differs).find(|ballot| ballot.accepted.len() >= self.majority())
    }

    /// The nodes whose promises a ballot lacks because messages were lost.
    pub(super) fn unreached(&self, ballot: &Ballot) -> Vec<u32> {
        let is_unreached =
            |&node: &u32| self.losses.contains(&(ballot.number, node)) && !ballot.promisers().contains(&node);
        self.nodes.iter().copied().filter(is_unreached).collect()
    }

    /// A node's last state.
    #[must_use]
    pub(crate) fn acceptor(&self, node: u32) -> Acceptor {
        self.acceptor_before(node, usize::MAX)
    }

    /// A node's state before the event with this index.
    #[must_use]
    pub(crate) fn acceptor_before(&self, node: u32, at: usize) -> Acceptor {
        self.states(node).iter().rfind(|(since, _)| *since < at).map(|(_, state)| state.clone()).unwrap_or_default()
    }

    /// The history of a node's acceptor state. Every state is paired with the index of the event that produced it.
    pub(super) fn states(&self, node: u32) -> &[(usize, Acceptor)] {
        self.states.get(&node).map_or(&[], Vec::as_slice)
    }

    fn change(&mut self, at: usize, node: u32, change: impl FnOnce(&mut Acceptor)) {
        let mut state = self.acceptor(node);
        change(&mut state);
        self.states.entry(node).or_default().push((at, state));
    }

    fn ballot_mut(&mut self, at: usize, number: Number) -> &mut Ballot {
        let index = self.ballots.iter().rposition(|ballot| ballot.number == number).unwrap_or_else(|| {
            // If clients proposed different values at the same node, the trace does not record which client a ballot
            // belongs to.
            let requested = self.requested.get(&number.1).map_or(&[][..], Vec::as_slice);
            let wish = requested.first().filter(|first| requested.iter().all(|wish| wish == *first)).cloned();
            self.ballots.push(Ballot { number, wish, begun: at, ..Ballot::default() });
            self.ballots.len() - 1
        });
        &mut self.ballots[index]
    }

    /// Applies an event of this instance.
    fn event(&mut self, at: usize, node: u32, event: &Event, is_unsynced: bool) {
        let (name, value) = (event.name(), event.about.value.clone());
        if event.is_a(Kind::Call, Name::Propose) {
            // A running ballot that has no value yet may propose this client's value, because the client that started
            // the ballot may give up.
            let running = self.ballots.iter_mut().rfind(|ballot| ballot.proposer() == node);
            if let Some(ballot) = running
                .filter(|ballot| ballot.value.is_none() && ballot.wish != value && self.requested.contains_key(&node))
            {
                ballot.wish = None;
            }
            return self.requested.entry(node).or_default().extend(value);
        }
        let Some(number) = event.ballot() else { return };
        let reported = event.accepted().zip(value.clone());
        let peer = event.peer.unwrap_or(node);
        if peer == CLIENT {
            self.manual_event(at, node, number, event);
        }
        match (event.kind, name) {
            (Kind::Save, Name::Promise | Name::Accept | Name::Inherit) if is_unsynced => {
                self.change(at, node, |state| state.is_uncertain = true);
                if name == Name::Accept {
                    self.ballot_mut(at, number).interrupted.push(node);
                }
            }
            (Kind::Save, Name::Promise) => self.record_promise(at, node, number),
            (Kind::Save, Name::Accept) => {
                let accepted = Some((number, value.clone().unwrap_or_default()));
                self.change(at, node, |state| (state.promised, state.accepted) = (Some(number), accepted));
                self.ballot_mut(at, number).value = value;
                self.record_acceptance(at, node, number);
            }
            (Kind::Save, Name::Inherit) => self.change(at, node, |state| state.accepted = Some(number).zip(value)),
            (Kind::Lose, Name::Prepare | Name::Promise) => {
                let other = if node == number.1 { peer } else { node };
                self.losses.extend((!self.acceptor(other).is_down).then_some((number, other)));
            }
            (Kind::Send, Name::Prepare) => _ = self.ballot_mut(at, number),
            (Kind::Send | Kind::Receive, Name::Accept) => self.ballot_mut(at, number).value = value,
            (Kind::Send, Name::Promise) => self.merge_revealed(at, node, number, reported),
            // An acceptor sends Accepted to another node only after its vote is durable, so this event proves the vote.
            (Kind::Send, Name::Accepted) if peer != node => {
                let accepted = Some(number).zip(self.ballot_mut(at, number).value.clone());
                self.merge_revealed(at, node, number, accepted);
                self.record_acceptance(at, node, number);
            }
            (Kind::Receive, Name::Accepted) if peer != node => self.record_acceptance(at, peer, number),
            (Kind::Receive, Name::Promise) => {
                let majority = self.majority();
                let ballot = self.ballot_mut(at, number);
                if ballot.value.is_none() && ballot.promises.len() < majority && !ballot.promisers().contains(&peer) {
                    ballot.promises.push(Promise { node: peer, accepted: reported });
                }
            }
            (Kind::Send, Name::Reject) => {
                let Some(promised) = event.promised() else { return };
                self.ballot_mut(at, number).refused.entry(node).or_insert(promised);
                if peer != node {
                    self.merge_revealed(at, node, promised, None);
                }
            }
            (Kind::Tell, Name::Decided) => {
                self.change(at, node, |state| state.decided = value);
                if !self.knows.contains(&node) {
                    self.knows.push(node);
                }
            }
            _ => {}
        }
    }

    /// Applies what a node's event shows of the client that calls it. A client records no events of its own.
    fn manual_event(&mut self, at: usize, node: u32, number: Number, event: &Event) {
        // A client may also repeat a ballot that a node has run.
        let is_of_node = self.ballot(number).is_some_and(|ballot| !ballot.is_manual);
        if is_of_node || !matches!(event.name(), Name::Prepare | Name::Promise | Name::Accept) {
            return;
        }
        let majority = self.majority();
        let ballot = self.ballot_mut(at, number);
        ballot.is_manual = true;
        match event.name() {
            _ if ballot.value.is_some() => {}
            Name::Prepare => ballot.is_complete = true,
            Name::Accept => ballot.keep_promises_for(event.about.value.as_deref(), majority),
            _ if ballot.promisers().contains(&node) => {}
            _ => ballot.promises.push(Promise { node, accepted: event.accepted().zip(event.about.value.clone()) }),
        }
    }

    fn record_promise(&mut self, at: usize, node: u32, number: Number) {
        let Acceptor { accepted, is_uncertain, .. } = self.acceptor(node);
        self.change(at, node, |state| state.promised = Some(number));
        let ballot = self.ballot_mut(at, number);
        if ballot.proposer() == node && ballot.promises.is_empty() {
            ballot.is_complete = !is_uncertain;
            ballot.promises.push(Promise { node, accepted: accepted.filter(|_| !is_uncertain) });
        }
    }

    /// Merges in the state that a response reveals, including state from before the trace began.
    fn merge_revealed(&mut self, at: usize, node: u32, promised: Number, accepted: Option<(Number, String)>) {
        self.change(at, node, |state| {
            state.promised = state.promised.max(Some(promised));
            state.accepted = state.accepted.take().max(accepted);
        });
    }

    fn record_acceptance(&mut self, at: usize, node: u32, number: Number) {
        let (majority, is_open) = (self.majority(), self.chosen.is_none());
        let ballot = self.ballot_mut(at, number);
        ballot.interrupted.retain(|&other| other != node);
        if !ballot.accepted.contains(&node) {
            ballot.accepted.push(node);
        }
        let is_of_client = ballot.is_manual || number.1 == CLIENT;
        let (Some(value), mut by) = (ballot.value.clone().filter(|_| is_open), ballot.accepted.clone()) else { return };
        // A client that acts as the proposer can send different values in one ballot.
        if is_of_client {
            let vote = Some((number, value.clone()));
            by.retain(|&node| self.states(node).iter().any(|(_, state)| state.accepted == vote));
        }
        if by.len() >= majority {
            self.chosen = Some(Chosen { ballot: number, value, by, at });
        }
    }

    /// Applies a crash, a start, disk corruption or a lab restart.
    fn lifecycle_event(&mut self, at: usize, node: u32, kind: Kind) {
        self.requested.remove(&node);
        match kind {
            Kind::Crash | Kind::Start => self.change(at, node, |state| state.is_down = kind == Kind::Crash),
            Kind::Quarantine => {
                self.damaged.push(node);
                self.change(at, node, |state| state.is_uncertain = true);
            }
            // Keep the story if the restarting node has not voted: that node is only catching up with a restart that
            // the others have completed.
            _ if self.acceptor(node).promised.is_none() => {}
            _ => {
                let Self { nodes, instance, has_gap, clients, .. } = std::mem::take(self);
                *self = Self { nodes, instance, has_gap, clients, ..Self::default() };
            }
        }
    }
}

/// Whether the nodes use fast ballots or batches. A [`Story`] assumes textbook Paxos, and would be wrong for them.
pub(crate) fn has_production_rules(trace: &Trace) -> bool {
    trace.events.iter().any(|event| {
        matches!(event.name(), Name::Offer | Name::Vote | Name::Batch)
            || event.is_a(Kind::Tell, Name::Proposing) && event.ballot().is_some_and(|(round, _)| round == 0)
    })
}

/// Collects the nodes that have the same key.
pub(crate) fn group_nodes<K: Ord>(pairs: impl Iterator<Item = (K, u32)>) -> BTreeMap<K, Vec<u32>> {
    let mut groups: BTreeMap<K, Vec<u32>> = BTreeMap::new();
    pairs.for_each(|(key, node)| groups.entry(key).or_default().push(node));
    groups
}

/// Builds the stories of all instances of a trace, event by event.
pub(crate) struct Replay<'a> {
    events: &'a [Event],
    is_simulated: bool,
    unsynced: BTreeSet<usize>,
    stories: BTreeMap<&'a str, Story>,
    /// For each node, the instance of its last call or decision. A response to a client names no instance, so it is
    /// attributed to this one.
    last_instance: BTreeMap<u32, &'a str>,
}

impl<'a> Replay<'a> {
    pub(crate) fn new(trace: &'a Trace) -> Self {
        let gaps = Vec::from_iter(trace.events.iter().filter(|event| event.name() == Name::Gap));
        let clients = client_lanes(&trace.events);
        let story = |name: &str| Story {
            nodes: trace.header.nodes.clone(),
            instance: name.to_owned(),
            has_gap: gaps.iter().any(|gap| gap.about.instance.as_ref().is_none_or(|instance| instance == name)),
            clients: clients.clone(),
            ..Story::default()
        };
        let instances = if has_production_rules(trace) { BTreeSet::new() } else { trace.instances() };
        let stories = instances.into_iter().map(|name| (name, story(name))).collect();
        Self {
            events: &trace.events,
            is_simulated: trace.header.seed.is_some(),
            unsynced: trace.unsynced(),
            stories,
            last_instance: BTreeMap::new(),
        }
    }

    /// The story of an instance so far.
    pub(crate) fn story(&self, instance: &str) -> Option<&Story> {
        self.stories.get(instance)
    }

    /// The instance that the next event concerns.
    pub(crate) fn instance_of(&self, event: &'a Event) -> Option<&'a str> {
        if event.is_a(Kind::Tell, Name::Answered) && (event.about.value.is_some() || self.stories.len() == 1) {
            return self.last_instance.get(&event.node?).copied();
        }
        event.about.instance.as_deref()
    }

    /// Applies the event with this index. Each node's events must be applied in order.
    pub(crate) fn event(&mut self, at: usize) {
        let Some(event @ &Event { node: Some(node), .. }) = self.events.get(at) else { return };
        if matches!(event.kind, Kind::Crash | Kind::Start | Kind::Quarantine) || event.is_a(Kind::Tell, Name::Restarted)
        {
            for story in self.stories.values_mut().filter(|it| event.kind != Kind::Tell || event.deletes(&it.instance))
            {
                story.lifecycle_event(at, node, event.kind);
                story.is_mixed |= self.is_simulated && event.kind == Kind::Tell;
            }
            return;
        }
        let Some(instance) = self.instance_of(event) else { return };
        let Some(story) = self.stories.get_mut(instance) else { return };
        if event.is_a(Kind::Call, Name::Propose) || event.is_a(Kind::Tell, Name::Decided) {
            self.last_instance.insert(node, instance);
        }
        if event.is_a(Kind::Tell, Name::Answered) {
            story.overruled.extend(event.is_overruled().then_some(node));
            story.requested.retain(|&other, requested| other != node || requested.len() > 1);
        } else {
            story.event(at, node, event, self.unsynced.contains(&at));
        }
    }
}
