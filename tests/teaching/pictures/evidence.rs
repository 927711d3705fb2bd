//! Looks facts up in the raw events of one instance. This shares no code with `lab::explain`, which it checks.

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use synod::lab::trace::{Event, Kind, Trace, parse_ballot};
use synod::protocol::durable::Durable;
use synod::protocol::paxos::{self, Options, Paxos, Proposal};
use synod::protocol::quorum::Members;
use synod::protocol::types::{Instance, NodeId, RequestId, Value};
use synod::protocol::{Effect, Message, Out, Record};

pub(super) type Nodes = BTreeSet<u32>;

pub(super) struct Evidence<'a> {
    pub(super) trace: &'a Trace,
    pub(super) instance: &'a str,
    /// The indexes of the instance's events to consider: all of them for an explanation, a prefix for a single step.
    pub(super) seen: Vec<usize>,
    /// The ballot that the text is about.
    pub(super) ballot: String,
}

pub(super) fn owner(ballot: &str) -> u32 {
    parse_ballot(ballot).unwrap().1
}

pub(super) fn is(field: &Option<String>, text: &str) -> bool {
    field.as_deref() == Some(text)
}

impl<'a> Evidence<'a> {
    pub(super) fn majority(&self) -> usize {
        self.trace.header.nodes.len() / 2 + 1
    }

    /// The events of a kind and name, with their indexes and nodes.
    pub(super) fn all(&self, kind: Kind, name: &str) -> impl Iterator<Item = (usize, u32, &'a Event)> {
        let events = self.seen.iter().map(|&at| (at, &self.trace.events[at]));
        events.filter(move |(_, event)| event.is(kind, name)).map(|(at, event)| (at, event.node.unwrap_or(0), event))
    }

    /// Like [`Self::all`], restricted to one ballot.
    pub(super) fn of(&self, kind: Kind, name: &str, ballot: &str) -> impl Iterator<Item = (usize, u32, &'a Event)> {
        self.all(kind, name).filter(move |(.., event)| is(&event.about.ballot, ballot))
    }

    /// Whether the node of an event crashes before its next sync.
    pub(super) fn is_interrupted(&self, at: usize) -> bool {
        let mut own = self.trace.events[at..].iter().filter(|event| event.node == self.trace.events[at].node);
        own.find(|event| matches!(event.kind, Kind::Sync | Kind::Crash)).is_some_and(|event| event.kind == Kind::Crash)
    }

    /// The nodes that durably accepted a ballot before an index.
    pub(super) fn accepted_before(&self, ballot: &str, end: usize) -> Nodes {
        let saved = self.of(Kind::Save, "Accept", ballot).filter(|(at, ..)| !self.is_interrupted(*at));
        let sent = self.of(Kind::Send, "Accepted", ballot).filter(|(.., event)| event.peer != event.node);
        saved.chain(sent).filter(|(at, ..)| *at < end).map(|(_, node, _)| node).collect()
    }

    pub(super) fn accepted(&self, ballot: &str) -> Nodes {
        self.accepted_before(ballot, usize::MAX)
    }

    /// The first ballot that a majority accepted, and the index after that moment.
    pub(super) fn chosen(&self) -> Option<(&'a str, usize)> {
        let votes = self.all(Kind::Save, "Accept").chain(self.all(Kind::Send, "Accepted"));
        let votes = votes.map(|(at, _, event)| (event.about.ballot.as_deref().unwrap(), at + 1));
        votes
            .filter(|(ballot, end)| self.accepted_before(ballot, *end).len() >= self.majority())
            .min_by_key(|vote| vote.1)
    }

    /// The value of a ballot's Accepts.
    pub(super) fn value(&self, ballot: &str) -> Option<&'a str> {
        let mut accepts = self.of(Kind::Send, "Accept", ballot).chain(self.of(Kind::Save, "Accept", ballot));
        accepts.next()?.2.about.value.as_deref()
    }

    /// The index of the proposer's own promise. A ballot can begin again if a crash loses that record.
    pub(super) fn start_index(&self, ballot: &str) -> usize {
        self.of(Kind::Save, "Promise", ballot).filter(|(_, node, _)| *node == owner(ballot)).last().unwrap().0
    }

    /// The first majority of promises at the proposer, each with the ballot and value that its node had accepted.
    pub(super) fn promises(&self, ballot: &str) -> BTreeMap<u32, Option<(&'a str, &'a str)>> {
        let begun = self.start_index(ballot);
        let own = self.all(Kind::Save, "Accept").filter(|(at, node, _)| *node == owner(ballot) && *at < begun).last();
        let own = own.and_then(|(.., event)| event.about.ballot.as_deref().zip(event.about.value.as_deref()));
        let mut promises = BTreeMap::from([(owner(ballot), own)]);
        for (.., event) in self.of(Kind::Receive, "Promise", ballot) {
            if promises.len() < self.majority() {
                promises
                    .entry(event.peer.unwrap())
                    .or_insert_with(|| event.about.accepted.as_deref().zip(event.about.value.as_deref()));
            }
        }
        promises
    }

    pub(super) fn was_asked(&self, node: u32, value: &str, before: usize) -> bool {
        self.all(Kind::Call, "propose")
            .any(|(at, asked, call)| asked == node && at < before && is(&call.about.value, value))
    }

    /// The highest ballot in a node's records.
    pub(super) fn promised(&self, node: u32) -> Option<(u64, u32)> {
        let records = self.all(Kind::Save, "Promise").chain(self.all(Kind::Save, "Accept"));
        records.filter(|record| record.1 == node).filter_map(|(.., event)| event.ballot()).max()
    }

    /// Whether `value` would be chosen in an alternative run that diverges at index `end`. In that run, the messages of
    /// the proposer and `majority` are delivered first. All other messages follow in random order, including every
    /// Accept that was sent before `end`.
    pub(super) fn would_win(&self, value: &str, proposer: u32, majority: &Nodes, end: usize) -> bool {
        let id = |node| NodeId::new(node).unwrap();
        let members = Members::new(self.trace.header.nodes.iter().copied().map(id)).unwrap();
        let parts = |event: &Event| {
            let value = Value::new(event.about.value.as_deref().unwrap_or_default());
            (Instance::default(), event.about.ballot.as_ref().unwrap().parse().unwrap(), value)
        };
        let mut rng = Pcg64Mcg::seed_from_u64(end as u64);
        let mut nodes = BTreeMap::new();
        for node in members.iter() {
            let mut durable = Durable::default();
            let events = self.seen.iter().filter(|&&at| at < end).map(|&at| &self.trace.events[at]);
            for event in events.filter(|event| event.kind == Kind::Save && event.node == Some(node.number())) {
                let (instance, ballot, value) = parts(event);
                durable.apply(&match event.name.as_deref() {
                    Some("Promise") => Record::Promise { instance, ballot },
                    Some("Accept") => Record::Accept { instance, ballot, value },
                    _ => Record::Decide { instance, ballot, value },
                });
            }
            nodes.insert(node, Paxos::new(node, members.clone(), Options::default(), durable, rng.clone()));
        }
        let (mut first, mut later, mut out, mut actor) = (Vec::new(), Vec::new(), Out::default(), id(proposer));
        for (_, from, event) in self.all(Kind::Send, "Accept").filter(|(at, ..)| *at < end) {
            let (instance, ballot, value) = parts(event);
            later.push((id(from), id(event.peer.unwrap()), paxos::Message::Accept { instance, ballot, value }));
        }
        let proposal =
            Proposal { instance: Instance::default(), value: Value::new(value), impatient: 99, ballot_ticks: None };
        nodes.get_mut(&actor).unwrap().propose(RequestId(1), proposal, 1000, &mut out);
        loop {
            for effect in out.drain() {
                if let Effect::Send { to, message: Message::Paxos(message) } = effect {
                    let queue = if majority.contains(&to.number()) { &mut first } else { &mut later };
                    queue.push((actor, to, message));
                }
            }
            let Some(queue) = [&mut first, &mut later].into_iter().find(|queue| !queue.is_empty()) else { break };
            let (from, to, message) = queue.swap_remove(rng.random_range(0..queue.len()));
            actor = to;
            nodes.get_mut(&to).unwrap().on_message(from, message, &mut out);
        }
        let decided = |node: &Paxos| Some(node.cached_state(&Instance::default())?.decided.clone()?.1);
        nodes.values().all(|node| decided(node) == Some(Value::new(value)))
    }
}
