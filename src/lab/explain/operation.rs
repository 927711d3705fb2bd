//! Separates one operation from the background traffic and the older operations in a trace of real nodes.

use super::textbook::Election;
use super::{board, entry, leader, list, manual, quoted, register, transfer};
use crate::trace::{Event, Kind, Trace};

const LOCKS: &str = "Lock requests and releases are entries of the replicated log, so all nodes agree on the holder \
                     and the queue. Each grant has a higher fencing token, and expires unless it is renewed.";

/// The kind of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// A proposal or a race.
    Paxos,
    /// A client's own Prepare, Accept or Commit.
    Manual,
    /// An election, or a fault that may cause one.
    Election,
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
    /// An operation that traces do not show.
    Untraced,
}

impl Subject {
    /// The kind of the last operation in the trace, counting only operations that a client or an operator must have
    /// started.
    #[must_use]
    pub fn last_requested(trace: &Trace) -> Option<Self> {
        trace.events.iter().rev().find_map(Self::requested_by)
    }

    /// The kind of the last operation in the trace, including operations that nodes can start by themselves. Reads are
    /// ignored, because every open web page causes reads.
    #[must_use]
    pub fn last(trace: &Trace) -> Option<Self> {
        trace.events.iter().rev().find_map(|event| match (event.kind, name(event)) {
            (Kind::Send, "dht.fetch" | "flood.query" | "index.ask") => Some(Self::Overlay),
            (Kind::Restart, _) => Some(Self::Untraced),
            _ if is_victory(event) => Some(Self::Election),
            _ if is_new_entry(event) => Some(Self::Write),
            _ => Self::requested_by(event),
        })
    }

    fn requested_by(event: &Event) -> Option<Self> {
        Some(match (event.kind, name(event)) {
            (Kind::Call, "propose") => Self::Paxos,
            (Kind::Crash, _) => Self::Election,
            (Kind::Send, "log.forward") => Self::Write,
            (Kind::Send, "register.query" | "register.store") => Self::Register,
            (Kind::Send, "tpc.prepare") => Self::Transfer,
            _ if manual::is_call(event) => Self::Manual,
            _ if board::is_update(event) => Self::Board,
            _ => return None,
        })
    }

    /// Whether an operation of this kind can show up in a trace as an operation of the kind `seen`.
    #[must_use]
    pub fn appears_as(self, seen: Self) -> bool {
        self == seen || (self, seen) == (Self::Lock, Self::Write)
    }

    /// The events of the last operation of this kind in `run`. `whole` also has the events before the run.
    #[must_use]
    pub fn select(self, run: &Trace, whole: &Trace) -> Trace {
        let events = &run.events;
        let mut entries = events.iter().filter(|event| is_new_entry(event));
        // A write that waited for an election is sent together with the no-op that begins the epoch.
        let bundled = events.iter().rfind(|event| {
            let uncommitted = event.about.counter.unwrap_or(0).saturating_sub(event.about.committed.unwrap_or(0));
            event.is(Kind::Send, "log.accept") && event.about.entries > Some(1) && uncommitted > 1
        });
        let events = match self {
            Self::Paxos if run.instances().is_empty() => Vec::new(),
            Self::Paxos => events.clone(),
            Self::Manual => manual::select(&whole.events),
            Self::Election => election_events(run),
            Self::Write => write_events(events, entries.next_back().or(bundled)),
            // Take the first entry, because a later entry may be the lock's expiry instead of the client's request.
            Self::Lock => write_events(events, entries.next().or(bundled)),
            Self::Read => events_with_prefix(events, &["log.read", "log.confirm"]),
            Self::Board => board_events(events, &whole.events),
            Self::Register => register::select(events),
            Self::Transfer => transfer::select(events),
            Self::Overlay => lookup_events(events),
            Self::Untraced => Vec::new(),
        };
        Trace { header: run.header.clone(), events }
    }

    /// Explains the result of [`Subject::select`]; `None` if it shows too little.
    #[must_use]
    pub fn tell(self, selected: &Trace, whole: &Trace) -> Option<Vec<String>> {
        let events = &selected.events;
        match self {
            Self::Paxos => super::explain_decision(selected).or_else(|| explain_known_value(events)),

            Self::Manual => manual::explain(whole),
            Self::Election if has_election(selected) || is_electing(whole) => super::explain_election(whole),
            Self::Election => Some(vec![describe_no_leader_change(events)]),
            Self::Write => entry::tell(selected).and_then(|_| super::last_run(selected, || Some(whole.clone()))),
            Self::Lock => Some([vec![LOCKS.to_owned()], entry::tell(selected)?].concat()),
            Self::Read => explain_read(events),
            Self::Board => board::tell(selected),
            Self::Register => register::explain(events),
            Self::Transfer => transfer::explain(events),
            Self::Overlay | Self::Untraced => None,
        }
    }
}

/// Whether a node wins an election in the trace.
#[must_use]
pub fn has_election(trace: &Trace) -> bool {
    trace.events.iter().any(is_victory)
}

/// Whether the trace ends while nodes wait for a new leader.
#[must_use]
pub fn is_electing(trace: &Trace) -> bool {
    Election::last(trace).map_or_else(|| leader::is_missing(trace), |election| election.is_open())
}

fn name(event: &Event) -> &str {
    event.name.as_deref().unwrap_or_default()
}

fn has_prefix(event: &Event, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| name(event).starts_with(prefix))
}

fn events_with_prefix(events: &[Event], prefixes: &[&str]) -> Vec<Event> {
    events.iter().filter(|event| has_prefix(event, prefixes)).cloned().collect()
}

fn is_victory(event: &Event) -> bool {
    event.is(Kind::Tell, "Coordinates") || event.is(Kind::Send, "textbook.won")
}

/// Whether a leader sends an uncommitted entry, other than the no-op that begins its epoch.
fn is_new_entry(event: &Event) -> bool {
    let facts = &event.about;
    event.is(Kind::Send, "log.accept")
        && facts.entries > Some(0)
        && facts.counter > facts.committed
        && facts.note.is_none()
}

fn election_events(run: &Trace) -> Vec<Event> {
    let crash = run.events.iter().rposition(|event| event.kind == Kind::Crash);
    let is_textbook = Election::last(run).is_some();
    // Start at the crash if there is one. In the textbook's Bully election, a node may send a message before any node
    // has detected the leader's loss.
    let events = &run.events[crash.or_else(|| leader::lost_at(run).filter(|_| !is_textbook)).unwrap_or(0)..];
    let names: &[&str] = if is_textbook {
        &["textbook.", "Coordinates"]
    } else if has_election(run) {
        &["bully.", "log.prepare", "log.promise", "log.reject", "log.lead", "log.transfer", "Coordinates"]
    } else {
        // Include the log messages, which show how a restarted node catches up.
        &["bully.", "log.", "Looks", "Stands", "Follows"]
    };
    events
        .iter()
        .filter(|event| matches!(event.kind, Kind::Crash | Kind::Start) || has_prefix(event, names))
        .cloned()
        .collect()
}

fn describe_no_leader_change(events: &[Event]) -> String {
    let mut text = String::new();
    for (kind, wanted, what) in [
        (Kind::Crash, "", "crashed"),
        (Kind::Start, "", "started"),
        (Kind::Tell, "Looks", "stopped following the leader"),
        (Kind::Tell, "Stands", "started an election"),
    ] {
        let nodes = events.iter().filter(|event| event.kind == kind && name(event) == wanted);
        let nodes = Vec::from_iter(nodes.filter_map(|event| event.node));
        text.extend((!nodes.is_empty()).then(|| format!("{} {what}. ", list(&nodes))));
    }
    text + "The trace shows no change of leader since this operation began."
}

/// The messages that forward, replicate and commit the entry that `sent` carries.
fn write_events(events: &[Event], sent: Option<&Event>) -> Vec<Event> {
    let Some(sent) = sent else { return events_with_prefix(events, &["log.forward", "log.answer"]) };
    let is_of_entry = |event: &Event| {
        name(event).starts_with("log.accept")
            && (&event.about.ballot, event.about.counter) == (&sent.about.ballot, sent.about.counter)
    };
    let before = events[..events.iter().position(is_of_entry).unwrap_or(0)].iter().rev();
    let forward = before.take_while(|event| !is_new_entry(event)).find(|event| event.is(Kind::Receive, "log.forward"));
    let is_of_call = |event: &Event| forward.is_some_and(|forward| forward.about.note == event.about.note);
    events.iter().filter(|event| is_of_entry(event) || is_of_call(event)).cloned().collect()
}

/// Finds the eventual board entry that `run` updated last. Returns all updates of that entry, and the anti-entropy
/// repairs that followed.
fn board_events(run: &[Event], whole: &[Event]) -> Vec<Event> {
    let Some(last) = run.iter().rfind(|event| board::is_update(event)) else { return Vec::new() };
    let is_of_entry = |event: &Event| event.about.entry == last.about.entry;
    let since = whole.iter().skip_while(|event| !is_of_entry(event));
    since.filter(|event| is_of_entry(event) || name(event) == "eventual.tell").cloned().collect()
}

/// Selects the messages of a single overlay. This excludes the ring repairs of the hash table, which other nodes may
/// run during a lookup.
fn lookup_events(events: &[Event]) -> Vec<Event> {
    let is_request = |event: &&Event| event.kind == Kind::Send && has_prefix(event, &["dht.fetch", "flood.", "index."]);
    match events.iter().rfind(is_request) {
        Some(fetch) if name(fetch) == "dht.fetch" => {
            let mut events = events_with_prefix(events, &["dht."]);
            events.retain(|event| {
                let is_request = has_prefix(event, &["dht.find", "dht.fetch", "dht.copies"]);
                fetch.node == if is_request == (event.kind == Kind::Receive) { event.peer } else { event.node }
            });
            events
        }
        Some(_) => events_with_prefix(events, &["flood.", "index."]),
        None => events_with_prefix(events, &["dht."]),
    }
}

fn explain_known_value(events: &[Event]) -> Option<Vec<String>> {
    let answer = events.iter().rfind(|event| event.is(Kind::Tell, "Answered"))?;
    let (node, value) = (answer.node?, quoted(answer.about.value.as_ref()?));
    Some(vec![format!("{node} needed no ballot: it had already learned that {value} is chosen, and returned that.")])
}

fn explain_read(events: &[Event]) -> Option<Vec<String>> {
    let leader = events.iter().rfind(|event| event.is(Kind::Send, "log.confirm"))?.node?;
    let confirmed =
        events.iter().filter(|event| event.is(Kind::Receive, "log.confirmed") && event.node == Some(leader));
    Some(vec![format!(
        "A read adds no entry to the log. {leader} asked whether it is still the leader, and {} confirmed it. With a \
         majority, counting itself, its commit index covers every acknowledged write. The read returns once the \
         client's node has applied the log up to that index.",
        list(&Vec::from_iter(confirmed.filter_map(|event| event.peer)))
    )])
}
