//! Finds an operation in a trace of real nodes by its recorded beginning, and explains it with its outcome.
//!
//! An operation begins with a client's call ([`super::call`]), a proposal, a crash, or a shell's command.

use std::collections::BTreeSet;

use super::call::{Call, Request};
use super::story::group_nodes;
use super::{board, entry, history, leader, learning, list, manual, quoted, register, transfer};
use crate::rules;
use crate::topics::Topic;
use crate::trace::{CLIENT, Event, Family, Gap, Kind, Name, Trace, is_reset};

const LOCKS: &str = "Lock requests and releases are entries of the replicated log, so all nodes agree on the holder \
                     and the queue. Each grant has a higher fencing token, and expires unless it is renewed.";
const RESTART: &str = "The lab is empty: the restart has discarded every promise, and every accepted and learned value, so \
                       any value can be chosen. Only a lab may do that. The restart has also healed all links. \
                       Only 'restart --all' deletes keys, files, boards and locks.";
const RESET: &str = "The instance 'default' is empty: the reset has discarded its promises, and its accepted and learned \
                     values, so any value can be chosen. Only a lab may do that.";
const LOCAL: &str = "An account belongs to one node, which changes it without consensus.";

/// The kind of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// A proposal or a race.
    Paxos,
    /// A client's own Prepare, Accept or Commit.
    Manual,
    /// An election, or a fault that may cause one.
    Election,
    /// The end of a fault: a node starts or resumes, or links are healed.
    Repair,
    /// A write to the replicated log.
    Write,
    /// A write that requests or releases a lock.
    Lock,
    /// A linearizable read.
    Read,
    /// An update of the eventual board.
    Board,
    /// A read or write of a quorum register.
    Register,
    /// Two-phase commit.
    Transfer,
    /// A lookup in an overlay.
    Overlay,
    /// A change of one node's accounts.
    Account,
    /// A restart of the lab.
    Restart,
    /// An operation that traces do not show.
    Untraced,
}

impl Subject {
    /// The kind of operation that a call of this RPC method begins. Listings and renewals begin none, because web pages
    /// and lock holders make them in the background.
    #[must_use]
    pub fn of_method(method: &str) -> Option<Self> {
        Some(match method.rsplit_once('.').unwrap_or(("", method)) {
            ("kv", "get") | ("files", "read" | "lines") => Self::Read,
            ("kv", "put" | "cas" | "incr" | "delete" | "delete_prefix" | "txn" | "compact" | "set_limits")
            | ("files", "create" | "append" | "delete")
            | ("board.strong", "post" | "modify" | "delete")
            | ("queue", "put" | "take" | "ack")
            | ("session", "open" | "close")
            | ("election", "campaign" | "resign")
            | ("service", "register")
            | ("cluster", "add" | "promote" | "remove" | "update")
            | ("", "retire") => Self::Write,
            ("lock", "acquire" | "release" | "steal") => Self::Lock,
            ("board.eventual", "post" | "modify" | "delete") => Self::Board,
            ("register", "read" | "write") => Self::Register,
            ("tpc", "transfer") => Self::Transfer,
            ("dht" | "flood" | "index", "set" | "get" | "remove" | "join" | "leave") => Self::Overlay,
            ("lab.node", "start") => Self::Repair,
            ("bully", "elect") | ("cluster", "transfer") | ("lab.node", _) | ("lab.link", "cut") => Self::Election,
            ("", "restart") | ("lab", "reset") => Self::Restart,
            ("tpc", "open" | "resolve") => Self::Account,
            _ => return None,
        })
    }

    /// Whether an election is part of such an operation.
    #[must_use]
    pub const fn concerns_leader(self) -> bool {
        matches!(self, Self::Election | Self::Repair | Self::Restart)
    }

    /// Whether such an operation injects or ends a fault, or asks for an election.
    #[must_use]
    pub const fn is_fault(self) -> bool {
        matches!(self, Self::Election | Self::Repair)
    }

    /// The kind of operation that this event begins.
    fn begun_by(event: &Event) -> Option<Self> {
        match (event.kind, event.name()) {
            (Kind::Call, Name::Propose) => Some(Self::Paxos),
            (Kind::Crash, _) => Some(Self::Election),
            _ if event.is_manual_call() => Some(Self::Manual),
            _ => Self::of_method(&Request::of(event)?.method),
        }
    }
}

/// An operation in a trace. Its methods take the trace in which it was found.
#[derive(Debug, Clone)]
pub struct Operation {
    /// What the operation acts on.
    pub subject: Subject,
    /// The index of its first event.
    pub start: usize,
    /// The attempts of its call, if that is recorded.
    attempts: Vec<Call>,
}

impl Operation {
    /// The operation that began last.
    #[must_use]
    pub fn last(trace: &Trace) -> Option<Self> {
        let last = Self::find(trace, 0, |_, _| true)?;
        // A shell starts the nodes of its own lab without a call. Only a start after a crash is an operation.
        let crashed = |node| trace.events.iter().position(|event| event.kind == Kind::Crash && event.node == node);
        let is_repair = |&at: &usize| {
            trace.events[at].kind == Kind::Start && crashed(trace.events[at].node).is_some_and(|it| it < at)
        };
        let start = (last.start..trace.events.len()).rfind(is_repair).filter(|_| last.subject != Subject::Repair);
        Some(start.map_or(last, |start| Self { subject: Subject::Repair, start, attempts: Vec::new() }))
    }

    /// The last operation that a topic's view shows.
    #[must_use]
    pub fn last_of(trace: &Trace, topic: Topic) -> Option<Self> {
        Self::find(trace, 0, |subject, event| match subject {
            Subject::Write if Request::of(event).is_some_and(|it| it.method.starts_with("board.")) => {
                topic == Topic::Board
            }
            Subject::Write => topic == Topic::Log,
            Subject::Election | Subject::Repair => topic == Topic::Bully,
            Subject::Board => topic == Topic::Eventual,
            Subject::Register => topic == Topic::Quorum,
            Subject::Lock => topic == Topic::Mutex,
            _ => false,
        })
    }

    /// The operation of a command that began at the index `start`. If the command made several calls, the last counts.
    #[must_use]
    pub fn of_command(trace: &Trace, start: usize, subject: Subject) -> Self {
        // The calls that inject a fault or restart the lab are only the command's means.
        let call = Self::find(trace, start, |found, _| found == subject && !subject.concerns_leader());
        call.unwrap_or(Self { subject, start, attempts: Vec::new() })
    }

    fn find(trace: &Trace, from: usize, is_wanted: impl Fn(Subject, &Event) -> bool) -> Option<Self> {
        let begins = |(at, event)| Some((at, Subject::begun_by(event).filter(|&it| is_wanted(it, event))?));
        let (at, subject) = trace.events.iter().enumerate().skip(from).rev().find_map(begins)?;
        let attempts = Call::attempts(&trace.events, at);
        let mut start = attempts.first().map_or(at, |first| first.start);
        if subject == Subject::Restart {
            // A restart is one call to each node.
            let mut nodes = BTreeSet::new();
            let earlier = (from..=at).rev().filter_map(|at| Some((at, Subject::begun_by(&trace.events[at])?)));
            let calls = earlier.take_while(|&(at, found)| found == subject && nodes.insert(trace.events[at].node));
            start = calls.last().map_or(start, |(at, _)| at);
        }
        Some(Self { subject, start, attempts })
    }

    /// Whether the trace shows the beginning of this operation.
    #[must_use]
    pub fn is_recorded(&self, trace: &Trace) -> bool {
        trace.events[self.start..].iter().any(|event| Subject::begun_by(event) == Some(self.subject))
    }

    /// All events since the operation began.
    #[must_use]
    pub fn run(&self, trace: &Trace) -> Trace {
        with_events(trace, trace.events[self.start..].to_vec())
    }

    /// The history of the Paxos instance that this operation belongs to, if any. A crash that causes an election belongs
    /// to the election.
    #[must_use]
    pub fn history(&self, trace: &Trace) -> Option<Trace> {
        let is_election = self.subject == Subject::Election && leader::has_election(&self.run(trace));
        if is_election { None } else { self.concerned_history(trace) }
    }

    /// The history of this operation's instance. A crash, or the end of a fault, concerns the instance of the last
    /// operation before it.
    fn concerned_history(&self, trace: &Trace) -> Option<Trace> {
        let (before, run) = trace.events.split_at(self.start);
        let is_asked = |event: &Event| Request::of(event).is_some_and(|it| !it.method.starts_with("lab."));
        let call = match self.subject {
            Subject::Paxos | Subject::Manual => run.first(),
            Subject::Election if run.iter().all(|event| event.kind != Kind::Crash) => None,
            Subject::Election | Subject::Repair if !run.iter().any(is_asked) => {
                before.iter().rfind(|it| is_asked(it) || Subject::begun_by(it).is_some_and(|it| !it.is_fault()))
            }
            _ => None,
        };
        let history = history::of(trace, call.filter(|it| history::is_call(it))?.about.instance.as_ref()?);
        (!self.subject.is_fault() || !history.events.is_empty()).then_some(history)
    }

    /// Whether messages that belong to this operation's history are still expected: a message is in transit, or a node
    /// that has come back is about to learn the chosen value.
    #[must_use]
    pub fn is_settling(&self, history: &Trace) -> bool {
        let messages = history.events.iter().filter(|it| it.message.is_some() && it.peer != Some(CLIENT));
        let (sent, ended): (Vec<&Event>, _) = messages.partition(|it| it.kind == Kind::Send);
        let ended = BTreeSet::from_iter(ended.iter().map(|event| &event.message));
        match self.subject {
            Subject::Repair => !learning::unaware(history).is_empty(),
            _ => sent.iter().any(|event| !ended.contains(&event.message)),
        }
    }

    /// The operation's own events, without the background traffic.
    #[must_use]
    pub fn select(&self, trace: &Trace) -> Trace {
        if let Some(history) = self.history(trace) {
            return history;
        }
        let (events, call) = (&trace.events, Call::decisive(&self.attempts));
        let run = &events[self.start..];
        let keep = |from: usize, belongs: &mut dyn FnMut(&Event) -> bool| {
            let is_of_call = |at| call.is_some_and(|it| at == it.start || at == it.end && it.response.is_some());
            let kept = events.iter().enumerate().skip(from).filter(|(at, event)| is_of_call(*at) || belongs(event));
            Vec::from_iter(kept.map(|(_, event)| event.clone()))
        };
        let selected = match (self.subject, call) {
            (Subject::Paxos | Subject::Manual, _) => Vec::new(),
            (Subject::Election | Subject::Repair, _) => leader::select(&self.run(trace)),
            (Subject::Restart, _) => keep(self.start, &mut |event| event.is_a(Kind::Tell, Name::Restarted)),
            (Subject::Write | Subject::Lock | Subject::Read, Some(call)) => {
                let messages = entry::messages(events, call, self.subject == Subject::Read);
                keep(self.start, &mut |event| event.message.as_ref().is_some_and(|id| messages.contains(id)))
            }
            (Subject::Write | Subject::Lock | Subject::Read, None) => {
                keep(self.start, &mut |event| event.family() == Family::Log)
            }
            // Earlier updates of the entry compete with this one, and anti-entropy delivers those that were lost.
            (Subject::Board, _) => match run.iter().find(|event| board::is_update(event)) {
                Some(update) if !call.is_some_and(Call::is_refused) => {
                    let is_of_entry = |event: &Event| event.about.entry == update.about.entry;
                    let post =
                        events.iter().rposition(|it| board::is_update(it) && it.about.stamp == update.about.entry);
                    let first = post.or_else(|| events.iter().position(is_of_entry)).unwrap_or(self.start);
                    keep(first.min(self.start), &mut |it| is_of_entry(it) || it.name() == Name::EventualTell)
                }
                _ => keep(self.start, &mut |_| false),
            },
            (Subject::Register, _) => keep(self.start, &mut register::selector()),
            (Subject::Transfer, _) => {
                let id = run.iter().find(|it| it.is_a(Kind::Send, Name::TpcPrepare)).and_then(Event::transaction);
                keep(self.start, &mut |event| id.is_some() && event.transaction() == id)
            }
            (Subject::Overlay, _) => keep(self.start, &mut |event| is_of_lookup(event, call)),
            (Subject::Account | Subject::Untraced, _) => keep(self.start, &mut |_| false),
        };
        with_events(trace, selected)
    }

    /// The call with its outcome, and then the reasons; `None` if the trace shows too little.
    #[must_use]
    pub fn explain(&self, trace: &Trace) -> Option<Vec<String>> {
        if let Some(history) = self.history(trace) {
            let reasons = match self.subject {
                Subject::Paxos => explain_proposal(&history),
                Subject::Manual => manual::explain(&history),
                _ => learning::explain(&history, &trace.events[self.start..]),
            };
            return Some([rules::paragraphs(&history), reasons?].concat());
        }
        let (selected, call) = (self.select(trace), Call::decisive(&self.attempts));
        let mut paragraphs = Vec::from_iter(call.map(Call::summary));
        let reasons = match (self.subject, call) {
            (Subject::Paxos | Subject::Manual, _) => None,
            (Subject::Election | Subject::Repair, _) => {
                let run = self.run(trace);
                let votes = self.concerned_history(trace).and_then(|history| learning::explain(&history, &run.events));
                let learned = || {
                    let history = history::of(trace, history::last_instance(&trace.events)?);
                    learning::describe_polling_in(&history, &run.events)
                };
                Some([leader::explain(&run, trace), votes.unwrap_or_else(|| Vec::from_iter(learned()))].concat())
            }
            (Subject::Restart, _) => {
                let is_reset =
                    selected.events.iter().any(|event| event.name() == Name::Restarted && is_reset(&event.about));
                Some(vec![if is_reset { RESET } else { RESTART }.to_owned()])
            }
            (Subject::Write | Subject::Lock, Some(call)) => Some(entry::explain_write(trace, call)),
            // Production nodes record no calls.
            (Subject::Write | Subject::Lock, None) => entry::tell(&selected).filter(|_| !has_calls(trace)),
            (Subject::Read, _) => Some(entry::explain_read(&selected.events, call)),
            (Subject::Board, _) => board::tell(&selected),
            (Subject::Register, _) => register::explain(&selected.events, call, &trace.events[..self.start]),
            (Subject::Transfer, _) => transfer::explain(&selected.events),
            (Subject::Account, _) => Some(vec![LOCAL.to_owned()]),
            (Subject::Overlay | Subject::Untraced, _) => None,
        };
        paragraphs.extend(reasons.into_iter().flatten());
        paragraphs.extend(call.filter(|_| !self.subject.concerns_leader()).and_then(|_| describe_losses(&selected)));
        paragraphs.extend((self.subject == Subject::Lock).then(|| LOCKS.to_owned()));
        let gaps = rules::describe_gaps(self.gaps(trace)).filter(|_| !paragraphs.is_empty());
        Some(paragraphs.into_iter().chain(gaps).collect()).filter(|paragraphs: &Vec<String>| !paragraphs.is_empty())
    }

    /// Explains a change of leader since an operation of another kind began. Not every crash is recorded, so this may be
    /// what the reader is looking for.
    #[must_use]
    pub fn explain_later_election(&self, trace: &Trace) -> Vec<String> {
        let run = self.run(trace);
        let is_paxos = matches!(self.subject, Subject::Paxos | Subject::Manual);
        if self.subject.concerns_leader() || is_paxos || !leader::has_election(&run) {
            return Vec::new();
        }
        [vec!["There has also been an election since this operation began.".to_owned()], leader::explain(&run, trace)]
            .concat()
    }

    /// The gaps that begin during this operation, and those that have not ended.
    fn gaps<'a>(&self, trace: &'a Trace) -> Vec<&'a Event> {
        let mut later = BTreeSet::new();
        let is_current =
            |(at, it): &(usize, &Event)| later.insert(it.node) || *at >= self.start || it.is_gap(Gap::Unreachable);
        let current = trace.events.iter().enumerate().rev().filter(is_current).map(|(_, event)| event);
        current.filter(|event| event.is_gap(Gap::Off) || event.is_gap(Gap::Unreachable)).collect()
    }
}

/// Explains the last proposal in the history of an instance.
fn explain_proposal(history: &Trace) -> Option<Vec<String>> {
    let start = history.events.iter().rposition(|event| event.is_a(Kind::Call, Name::Propose))?;
    let (call, since) = (&history.events[start], &history.events[start..]);
    let node = call.node?;
    let own = |name| since.iter().find(|it| it.node == Some(node) && it.is_a(Kind::Tell, name));
    let response = own(Name::Answered);
    let chosen = response.and_then(|response| response.about.value.as_deref()).map(quoted);
    if let (Some(value), None, None) = (&chosen, own(Name::Proposing), own(Name::Decided)) {
        let why = format!("it had already learned that {value} is chosen, and returned that");
        return Some(vec![format!("{node} needed no ballot: {why}.")]);
    }
    let outcome = match response.and_then(Event::failure) {
        _ if chosen.is_some() => None,
        Some((why, true)) => Some(format!("it was refused: {why}")),
        Some((why, false)) => Some(format!("its outcome is unknown: {why}")),
        _ => Some("no response is recorded".to_owned()),
    };
    let value = quoted(call.about.value.as_deref().unwrap_or_default());
    let summary = outcome.map(|outcome| format!("A client proposed {value} on {node}, and {outcome}."));
    let ballots = super::explain_decision(history).into_iter().flatten();
    Some(summary.into_iter().chain(ballots).chain(learning::describe_polling(history, start)).collect())
}

/// Whether the trace has clients' calls. Simulations, production nodes and old saved traces have none.
pub(super) fn has_calls(trace: &Trace) -> bool {
    trace.events.iter().any(|event| Request::of(event).is_some())
}

fn with_events(trace: &Trace, events: Vec<Event>) -> Trace {
    Trace { header: trace.header.clone(), events }
}

/// Whether an event belongs to a call to an overlay. Other nodes may repair the hash table's ring during a lookup.
fn is_of_lookup(event: &Event, call: Option<&Call>) -> bool {
    let is_request = matches!(event.name(), Name::DhtFind | Name::DhtFetch | Name::DhtCopies);
    let origin = if is_request == (event.kind == Kind::Receive) { event.peer } else { event.node };
    match (event.family(), call) {
        (Family::Dht, Some(call)) => match call.request.method.as_str() {
            "dht.join" | "dht.leave" => true,
            method => method.starts_with("dht.") && origin == Some(call.node),
        },
        (family, _) => matches!(family, Family::Dht | Family::Flood | Family::Index),
    }
}

/// The links that lost or held an operation's messages.
fn describe_losses(selected: &Trace) -> Option<String> {
    let mut sentences = Vec::new();
    for (kind, what) in [(Kind::Lose, "lost"), (Kind::Hold, "held")] {
        let links = selected.events.iter().filter(|it| it.kind == kind).filter_map(|it| it.node.zip(it.peer));
        for (from, to) in group_nodes(BTreeSet::from_iter(links).into_iter()) {
            sentences.push(format!("Messages from {from} to {} were {what}.", list(&to)));
        }
    }
    (!sentences.is_empty()).then(|| sentences.join(" "))
}
