//! The rules that bind a proposer and a learner, and the check of a client's own calls against them.
//!
//! The grader uses the same statements, and the same test of which value a proposer may send.
//!
//! The check sees only what the acceptors saw. It assumes that every response reached its client, and that the client
//! used whichever majority suits it. So it can miss a mistake, but never blames a correct proposer.

use std::collections::{BTreeMap, BTreeSet};

use crate::explain::story::{Number, group_nodes, shown};
use crate::explain::{list, quoted};
use crate::names::{Names, client_lane, client_lanes};
use crate::trace::{CLIENT, Event, Gap, Kind, Name, Trace};

/// A safety rule of Paxos.
#[derive(Debug, PartialEq, Eq)]
pub struct Rule {
    /// Its name for programs.
    pub name: &'static str,
    /// Where the rule is stated.
    pub source: &'static str,
    /// The rule, as a sentence.
    pub statement: &'static str,
    /// A few words for the row of a diagram that breaks it.
    pub label: &'static str,
    /// What can go wrong if it is broken.
    pub risk: &'static str,
}

/// At most one value is chosen.
pub const AGREEMENT: Rule = Rule {
    name: "agreement",
    source: "Lamport, \"Paxos Made Simple\", 2.1",
    statement: "Only a single value is chosen.",
    label: "a second value",
    risk: "Clients may now act on different values.",
};

/// Phase 2 needs the promises of a majority.
pub const QUORUM: Rule = Rule {
    name: "quorum",
    source: "Lamport, \"Paxos Made Simple\", 2.2, phase 2a",
    statement: "A proposer sends Accept only after a majority has promised that ballot.",
    label: "no majority has promised",
    risk: "The other acceptors are a majority, and may have chosen another value that no promise reported.",
};

/// A proposer adopts the value of the highest reported ballot.
pub const ADOPTION: Rule = Rule {
    name: "adoption",
    source: "Lamport, \"Paxos Made Simple\", 2.2, P2c",
    statement: "A proposer adopts the value of the highest-ballot proposal reported in the promises, and uses its own \
                value only if none is reported.",
    label: "ignores a reported value",
    risk: "The reported value may already be chosen, and this ballot can then choose a second one.",
};

/// Only a chosen value is committed.
pub const CHOSEN: Rule = Rule {
    name: "chosen",
    source: "Lamport, \"Paxos Made Simple\", 2.1 and 2.3",
    statement: "A value is treated as chosen only after a majority has accepted it in the same ballot.",
    label: "not chosen",
    risk: "Another ballot can still choose a different value, and the nodes would then disagree.",
};

/// A ballot has one value.
pub const BALLOTS: Rule = Rule {
    name: "ballots",
    source: "Lamport, \"Paxos Made Simple\", 2.2 and 2.5",
    statement: "No two proposals have the same ballot, and a proposer uses a higher ballot for each attempt.",
    label: "two values in one ballot",
    risk: "A later proposer cannot tell from the ballot which of the two values may be chosen.",
};

/// Whether some majority of these promises reports no ballot above `highest`, so that a proposer may act on a promise
/// that reports `highest`. Each promise is an acceptor with the ballot that it reports, if any.
pub fn is_highest_of_majority<A: Ord, B: Ord>(
    promises: impl IntoIterator<Item = (A, Option<B>)>,
    highest: &Option<B>,
    majority: usize,
) -> bool {
    let allowing = promises.into_iter().filter(|(_, reported)| reported <= highest);
    BTreeSet::from_iter(allowing.map(|(acceptor, _)| acceptor)).len() >= majority
}

/// A step that breaks a rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The rule that was broken.
    pub rule: &'static Rule,
    /// The index of the event in which an acceptor saw it.
    pub at: usize,
    /// The ballot of the offending message.
    pub ballot: Number,
    /// The value of the offending message.
    pub value: String,
    /// What happened, in a sentence.
    pub what: String,
}

impl Violation {
    /// What happened, the rule, and what can go wrong.
    #[must_use]
    pub fn text(&self) -> String {
        let Rule { statement, risk, .. } = self.rule;
        if *self.rule == AGREEMENT {
            format!("{} {risk}", self.what)
        } else {
            format!("{} The rule: {statement} {risk}", self.what)
        }
    }
}

/// The broken rules in the history of one instance, in order. [`crate::explain::history`] selects such a history.
///
/// If there is a gap, only those rules are checked for which a missing event makes no difference. A trace without `Era`
/// events is not from a lab's record, and may have unmarked gaps, so it is not checked at all.
#[must_use]
pub fn check(history: &Trace) -> Vec<Violation> {
    let events = &history.events;
    let has = |name| events.iter().any(|event| event.name() == name);
    let is_history =
        has(Name::Era) && !has(Name::Restarted) && !has(Name::NoAcceptor) && history.instances().len() == 1;
    if !is_history {
        return Vec::new();
    }
    let mut check = Check::new(history);
    let mut violations = Vec::new();
    for (at, event) in events.iter().enumerate() {
        check.has_gap |= event.is_gap(Gap::Off);
        let Some((ballot, value)) = event.ballot().zip(event.about.value.as_deref()) else { continue };
        let broken = match (event.kind, event.name()) {
            (Kind::Send | Kind::Receive | Kind::Save, Name::Accept) if !event.is_manual_call() => {
                check.sent.entry(ballot).or_default().insert(value);
                (event.kind == Kind::Save).then(|| check.vote(event, ballot, value)).flatten()
            }
            (Kind::Receive, Name::Accept) => check.accept(at, ballot, value),
            (Kind::Receive, Name::Commit) if event.is_manual_call() => check.commit(at, ballot, value),
            (Kind::Tell, Name::Decided) => check.decide(value, format!("{} learned", list(event.node.as_slice()))),
            _ => None,
        };
        violations.extend(broken.map(|(rule, what)| Violation { rule, at, ballot, value: value.to_owned(), what }));
    }
    violations
}

/// The paragraphs that come before any explanation of a history: two chosen values, the first step that breaks a rule,
/// and the gaps in the record.
#[must_use]
pub fn paragraphs(history: &Trace) -> Vec<String> {
    let (disagreement, mistakes): (Vec<_>, Vec<_>) = check(history).into_iter().partition(|it| *it.rule == AGREEMENT);
    let more = match mistakes.len() {
        0 | 1 => String::new(),
        2 => " One later step breaks a rule too.".to_owned(),
        count => format!(" {} later steps break a rule too.", count - 1),
    };
    let first = mistakes.first().map(|it| format!("The first step that breaks a rule: {}{more}", it.text()));
    disagreement.into_iter().map(|it| it.what).chain(first).chain(describe_gaps(&history.events)).collect()
}

/// One sentence for each cause of a gap among these events.
#[must_use]
pub fn gaps<'a>(events: impl IntoIterator<Item = &'a Event>) -> Vec<String> {
    let gaps = events.into_iter().filter(|event| event.name() == Name::Gap);
    let causes = group_nodes(gaps.filter_map(|gap| Some((gap.remark(), gap.node?))));
    let sentence = |(why, nodes): (&str, Vec<u32>)| format!("The record lacks events of {}: {why}.", list(&nodes));
    causes.into_iter().map(sentence).map(|text| crate::explain::printable(&text)).collect()
}

/// The gaps among these events as one paragraph, if there are any.
pub(crate) fn describe_gaps<'a>(events: impl IntoIterator<Item = &'a Event>) -> Option<String> {
    let gaps = gaps(events);
    (!gaps.is_empty()).then(|| format!("{} More may have happened than is shown.", gaps.join(" ")))
}

/// A broken rule, and what happened.
type Broken = Option<(&'static Rule, String)>;

struct Check<'a> {
    events: &'a [Event],
    acceptors: usize,
    lanes: Vec<u32>,
    /// By how many microseconds the clocks of two nodes may differ.
    skew_us: u64,
    has_gap: bool,
    /// The indexes of the promises to clients, by ballot.
    promises: BTreeMap<Number, Vec<usize>>,
    /// The indexes of the events that show an acceptance, by value and ballot.
    acceptances: BTreeMap<&'a str, BTreeMap<Number, Vec<usize>>>,
    /// The values that each ballot has carried so far, and the nodes that have accepted them.
    sent: BTreeMap<Number, BTreeSet<&'a str>>,
    votes: BTreeMap<(Number, &'a str), BTreeSet<u32>>,
    committed: BTreeSet<&'a str>,
    /// The first value that was chosen or learned, and the words that say so.
    decision: Option<(&'a str, String)>,
    has_disagreed: bool,
}

impl<'a> Check<'a> {
    fn new(history: &'a Trace) -> Self {
        let events = &history.events[..];
        let skews = events.iter().filter(|event| event.name() == Name::Skew).filter_map(|event| event.about.counter);
        let (mut promises, mut acceptances) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, BTreeMap<_, Vec<_>>>::new());
        for (at, event) in events.iter().enumerate() {
            let is_promise = event.is_a(Kind::Send, Name::Promise);
            if let Some(ballot) = event.ballot().filter(|_| is_promise && event.peer == Some(CLIENT)) {
                promises.entry(ballot).or_default().push(at);
            }
            // A learner may also count the acceptances that promises report.
            let accepted = if event.is_a(Kind::Save, Name::Accept) { event.ballot() } else { event.accepted() };
            if let Some((ballot, value)) = accepted.zip(event.about.value.as_deref())
                && (is_promise || event.kind == Kind::Save)
            {
                acceptances.entry(value).or_default().entry(ballot).or_default().push(at);
            }
        }
        Self {
            events,
            acceptors: history.header.nodes.len(),
            lanes: client_lanes(events),
            skew_us: skews.max().unwrap_or(0).saturating_mul(2),
            // `Gap::Off` precedes the missing events, so it counts only from its position on. Any other gap may be
            // recorded after the missing events, so it counts from the start.
            has_gap: events.iter().any(|event| event.name() == Name::Gap && !event.is_gap(Gap::Off)),
            promises,
            acceptances,
            sent: BTreeMap::new(),
            votes: BTreeMap::new(),
            committed: BTreeSet::new(),
            decision: None,
            has_disagreed: false,
        }
    }

    const fn majority(&self) -> usize {
        self.acceptors / 2 + 1
    }

    /// Those of the events with these indexes that may have happened before the event `at`.
    fn before(&self, indexes: Option<&Vec<usize>>, at: usize) -> Vec<&'a Event> {
        let limit_us = self.events[at].time_us().saturating_add(self.skew_us);
        let is_before = |index: &&usize| **index < at || self.skew_us > 0 && self.events[**index].time_us() <= limit_us;
        indexes.into_iter().flatten().filter(is_before).map(|&index| &self.events[index]).collect()
    }

    /// `P1 sent Accept(2.1, 'blue') to 8000`.
    fn call(&self, at: usize, ballot: Number, value: &str) -> String {
        let (event, lane) = (&self.events[at], client_lane(&self.lanes, ballot));
        let client = if lane == CLIENT { "A client".to_owned() } else { Names::default().node(lane) };
        let (name, node) = (event.name().as_str(), list(event.node.as_slice()));
        format!("{client} sent {name}({}, {}) to {node}", shown(ballot), quoted(value))
    }

    /// Judges a client's first Accept of a value in a ballot.
    fn accept(&mut self, at: usize, ballot: Number, value: &'a str) -> Broken {
        let values = self.sent.entry(ballot).or_default();
        let earlier = values.first().copied();
        if !values.insert(value) {
            return None;
        }
        let call = self.call(at, ballot, value);
        if let Some(earlier) = earlier {
            return Some((&BALLOTS, format!("{call}, although that ballot had already carried {}.", quoted(earlier))));
        }
        if self.has_gap {
            return None;
        }
        let promises = self.before(self.promises.get(&ballot), at);
        let (promisers, all) = (nodes(&promises), self.acceptors);
        if promisers.len() < self.majority() {
            let who = if promisers.is_empty() { list(&[]) } else { format!("only {}", list(&promisers)) };
            let needed = self.majority();
            return Some((&QUORUM, format!("{call} when {who} had promised that ballot; it needs {needed} of {all}.")));
        }
        let reports = || promises.iter().map(|promise| (promise.node, promise.accepted()));
        let mut usable =
            promises.iter().filter(|it| it.about.value.as_deref().is_none_or(|reported| reported == value));
        if usable.any(|promise| is_highest_of_majority(reports(), &promise.accepted(), self.majority())) {
            return None;
        }
        let highest = promises.iter().rev().max_by_key(|promise| promise.accepted())?;
        let (node, reported) = (list(highest.node.as_slice()), quoted(highest.about.value.as_deref()?));
        let what =
            format!("{call}, although the promise of {node} reported {reported} from {}.", shown(highest.accepted()?));
        Some((&ADOPTION, what))
    }

    /// Judges a client's first Commit of a value.
    fn commit(&mut self, at: usize, ballot: Number, value: &'a str) -> Broken {
        if !self.committed.insert(value) || self.has_gap {
            return None;
        }
        let ballots = self.acceptances.get(value).into_iter().flat_map(BTreeMap::values);
        let most = ballots.map(|votes| nodes(&self.before(Some(votes), at))).max_by_key(Vec::len).unwrap_or_default();
        let who = if most.is_empty() { list(&[]) } else { format!("only {}", list(&most)) };
        let (call, needed, all) = (self.call(at, ballot, value), self.majority(), self.acceptors);
        let what = format!("{call} when {who} had accepted that value in one ballot; it needs {needed} of {all}.");
        (most.len() < needed).then_some((&CHOSEN, what))
    }

    fn vote(&mut self, event: &Event, ballot: Number, value: &'a str) -> Broken {
        let majority = self.majority();
        let voters = self.votes.entry((ballot, value)).or_default();
        let completes = voters.insert(event.node?) && voters.len() == majority;
        completes.then(|| self.decide(value, format!("in ballot {}, a majority accepted", shown(ballot)))).flatten()
    }

    /// Notes that a value is chosen or learned. `how` is the beginning of a clause that ends with the value.
    fn decide(&mut self, value: &'a str, how: String) -> Broken {
        let clause = format!("{how} {}", quoted(value));
        let (first, earlier) = self.decision.get_or_insert_with(|| (value, clause.clone())).clone();
        if first == value || std::mem::replace(&mut self.has_disagreed, true) {
            return None;
        }
        let is_chosen = |value| self.votes.iter().any(|((_, it), by)| *it == value && by.len() >= self.majority());
        let headline =
            if is_chosen(first) && is_chosen(value) { "Two values are chosen" } else { "Two values count as chosen" };
        Some((&AGREEMENT, format!("{headline}: {earlier}, and then {clause}. Agreement is violated.")))
    }
}

/// The distinct nodes of these events.
fn nodes(events: &[&Event]) -> Vec<u32> {
    Vec::from_iter(BTreeSet::from_iter(events.iter().filter_map(|event| event.node)))
}
