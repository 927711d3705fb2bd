//! Arranges the events of a trace in rows.
//!
//! Each event of a node belongs to one row: the row that draws it, or else the row of the node's last drawn
//! event. So a promise belongs to the row in which its Prepare arrives. Read row by row, each node's events keep their
//! order, which lets [`crate::steps`] replay them.
//!
//! Outside single-decree Paxos, where each vote matters, rows are as coarse as a lecture's slides: a broadcast includes
//! its lost messages and the change of role that it announces, and its responses share a row even if they differ.

mod client;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use synod_protocol::bully::Cause;

use super::{Arrow, Delivery, Mark, Quorum, Row, Scope, Shape, Tone};
use crate::explain::manual;
use crate::names::Names;
use crate::trace::{Detail, Event, Family, Kind, Name, Trace};
use crate::words::Words;

/// An arrow may share a row with earlier arrows. This many recent rows are searched for a suitable one.
const LOOKBACK: usize = 12;

/// Lays out the events of a trace as diagram rows, with one lane for each of `nodes`.
pub(super) fn rows(trace: &Trace, nodes: &[u32], scope: Scope, names: &Names) -> Vec<Row> {
    let ends = |event: &&Event| matches!(event.kind, Kind::Receive | Kind::Lose | Kind::Hold);
    let instances = trace.instances().len();
    let mut layout = Layout {
        events: &trace.events,
        nodes,
        majority: trace.header.nodes.len() / 2 + 1,
        origins: origins(&trace.events),
        settled: trace.events.iter().filter(ends).filter_map(|event| event.message.as_deref()).collect(),
        unsynced: trace.unsynced(),
        ..Layout::default()
    };
    let writes = |event: &Event| event.is_a(Kind::Send, Name::LogAccept) && event.about.entries > Some(0);
    let is_about_log = trace.events.iter().any(|event| event.is_a(Kind::Tell, Name::Stands) || writes(event));
    let announces =
        |(&send, &origin): (&usize, &usize)| trace.events[send].announces(&trace.events[origin]).then_some(origin);
    let announced = BTreeSet::from_iter(layout.origins.iter().filter_map(announces));
    let calls = manual::calls(&trace.events);
    let polled = manual::polled_in_lab(trace);
    for (at, event) in trace.events.iter().enumerate() {
        let call = calls.get(&at).copied();
        // No result depends on these messages. The hash table repairs its ring after every start and crash.
        let is_noise = matches!(event.name(), Name::Committed | Name::Learn | Name::Learned)
            || is_about_log && event.family() == Family::Dht;
        let is_aside = is_noise || instances > 0 && !is_single_decree(event) && call.is_none();
        if scope == Scope::Fitting && is_aside || event.name().is_bookkeeping() {
            continue;
        }
        let mut words = Words::of(event, names);
        if let Some(lane) = layout.lane(event.node).filter(|_| announced.contains(&at)) {
            words.mark = None;
            // A challenged node becomes a candidate in the row of the challenge.
            if !matches!(event.transition().and_then(|it| it.cause), Some(Cause::Challenged(_))) {
                layout.deferred.entry(lane).or_default();
            }
        }
        if polled.contains(&at) {
            words.label.push_str(", by polling");
        }
        if let Some(instance) = event.about.instance.as_ref().filter(|_| instances > 1) {
            words.label.push_str(&format!(" [{instance}]"));
        }
        match call {
            Some(call) => layout.add_to_call(at, call, &words),
            None => layout.add_event(at, &words),
        }
    }
    finish(&mut layout.rows, nodes, names);
    layout.rows
}

/// Marks the nodes that are down, orders each row's arrows, and labels the rows whose messages differ.
pub(super) fn finish(rows: &mut [Row], nodes: &[u32], names: &Names) {
    let mut down = BTreeSet::new();
    for row in rows {
        match &row.shape {
            Shape::Marks(Mark::Starts, lanes) => lanes.iter().for_each(|lane| _ = down.remove(lane)),
            Shape::Marks(Mark::Crashes, lanes) => down.extend(lanes),
            _ => {}
        }
        row.down.clone_from(&down);
        if let Shape::Arrows(arrows) = &mut row.shape {
            arrows.sort_by(|one, other| (one.fate, &one.label).cmp(&(other.fate, &other.label)));
            row.first = arrows.first().map_or(row.first, |arrow| arrow.ends.1);
        }
        if row.arrows().iter().any(|arrow| arrow.label != row.label) {
            let senders = |part: &[Arrow]| names.list(&Vec::from_iter(part.iter().map(|it| nodes[it.from])));
            row.label = Vec::from_iter(row.parts().map(|it| format!("{}: {}", senders(it), it[0].label))).join("; ");
        }
    }
}

#[derive(Default)]
struct Layout<'a> {
    events: &'a [Event],
    nodes: &'a [u32],
    majority: usize,
    /// See [`Arrow::origin`], by the index of the send.
    origins: BTreeMap<usize, usize>,
    rows: Vec<Row>,
    /// The rows of a client's last request and of the reactions to it. No other event joins them, or a row above them.
    exchange: Range<usize>,
    /// The index of each message's send event.
    sends: BTreeMap<&'a str, usize>,
    /// The messages whose delivery outcome the trace records.
    settled: BTreeSet<&'a str>,
    /// See [`Trace::unsynced`].
    unsynced: BTreeSet<usize>,
    /// The lanes that voted, by the kind of vote, the instance, the ballot and, in a client's ballot, the value.
    votes: BTreeMap<(&'static str, &'a str, &'a str, Option<&'a str>), BTreeSet<usize>>,
    /// The row of each lane's last drawn event.
    current: BTreeMap<usize, usize>,
    /// The index of the last drawn message that each node has received.
    received: BTreeMap<Option<u32>, usize>,
    /// For each lane, the event in which a proposer saved its own promise. The proposer saves the promise just before
    /// it reports the new ballot, so the event waits here until the ballot's row exists.
    own_promises: BTreeMap<usize, usize>,
    /// For each lane, a change of role and the events after it, which wait for the row of the broadcast.
    deferred: BTreeMap<usize, Vec<usize>>,
    /// For each link: the rows of the undelivered messages since its last delivery.
    undelivered: BTreeMap<(usize, usize), BTreeMap<(String, Delivery), usize>>,
}

impl<'a> Layout<'a> {
    fn lane(&self, node: Option<u32>) -> Option<usize> {
        self.nodes.iter().position(|&known| Some(known) == node)
    }

    fn add_event(&mut self, at: usize, words: &Words) {
        let events = self.events;
        let event = &events[at];
        let sent = event.message.as_deref().and_then(|id| self.sends.get(id)).copied();
        let ends = (sent.unwrap_or(at), at);
        let drawn_row = match event.kind {
            Kind::Send => {
                let Some(id) = event.message.as_deref() else { return };
                self.sends.insert(id, at);
                if !self.settled.contains(id) {
                    self.add_arrow((event.node, event.peer), Delivery::Open, (at, at), words);
                }
                None
            }
            Kind::Lose | Kind::Hold => {
                let fate = if event.kind == Kind::Lose { Delivery::Lost } else { Delivery::Held };
                // Whichever node recorded the loss, the arrow goes from the sender to the receiver.
                if let Some(row) = self.add_arrow((events[ends.0].node, events[ends.0].peer), fate, ends, words) {
                    self.rows[row].events.push(at);
                }
                return;
            }
            Kind::Receive => {
                let row = self.add_arrow((event.peer, event.node), Delivery::Arrives, ends, words);
                self.received.extend(row.map(|_| (event.node, at)));
                row
            }
            Kind::Save | Kind::Note => return self.add_record(at, words),
            _ => words.mark.map(|mark| self.add_mark(at, mark, words)),
        };
        self.assign(at, drawn_row);
    }

    /// Assigns an event to the row that draws it. An event that is not drawn goes to its node's most recent row.
    fn assign(&mut self, at: usize, drawn_row: Option<usize>) -> Option<usize> {
        let lane = self.lane(self.events[at].node);
        if drawn_row.is_none()
            && let Some(deferred) = self.deferred.get_mut(&lane?)
        {
            deferred.push(at);
            return None;
        }
        let row = drawn_row.or_else(|| self.current.get(&lane?).copied())?;
        if let Some(lane) = lane {
            self.enter(lane, row);
        }
        self.rows[row].events.push(at);
        Some(row)
    }

    /// Makes a row the most recent one of a lane.
    fn enter(&mut self, lane: usize, row: usize) {
        self.current.insert(lane, row);
        self.rows[row].events.extend(self.own_promises.remove(&lane));
        self.rows[row].events.extend(self.deferred.remove(&lane).unwrap_or_default());
    }

    /// Assigns a disk record to a row. The proposer's own promise and acceptance need no message, but count as votes.
    fn add_record(&mut self, at: usize, words: &Words) {
        let event = &self.events[at];
        let Some(lane) = self.lane(event.node) else { return };
        let is_own = event.ballot().map(|(_, node)| node) == event.node;
        if is_own && event.is_a(Kind::Save, Name::Promise) {
            self.own_promises.insert(lane, at);
            self.count(event, lane, None);
            return;
        }
        let request = self.received.get(&event.node).map(|&at| &self.events[at].about);
        let is_drawn =
            request.is_some_and(|it| (&it.instance, &it.ballot) == (&event.about.instance, &event.about.ballot));
        let drawn_row = match words.mark {
            Some(_) if is_own => self.add_arrow((event.node, event.node), Delivery::Arrives, (at, at), words),
            Some(_) if is_drawn => None,
            // The trace lacks the request.
            mark => mark.map(|mark| self.add_mark(at, mark, words)),
        };
        let row = self.assign(at, drawn_row);
        if is_own
            && !self.unsynced.contains(&at)
            && let (Some(quorum), Some(row)) = (self.count(event, lane, None), row)
        {
            self.rows[row].quorum = Some(quorum);
        }
    }

    /// Counts a vote; returns the majority if this vote completes one.
    fn count(&mut self, event: &'a Event, lane: usize, value: Option<&'a str>) -> Option<Quorum> {
        let what = match (event.kind, event.name(), event.detail()) {
            (_, Name::Promise, _) | (.., Detail::LogPromise { votes: true }) => "promised",
            (_, Name::Accepted, _) | (Kind::Save | Kind::Note, Name::Accept, _) => "accepted",
            _ => return None,
        };
        let vote = (what, event.about.instance.as_deref().unwrap_or("the log"), event.about.ballot.as_deref()?, value);
        let voters = self.votes.entry(vote).or_default();
        let completes = voters.insert(lane) && voters.len() == self.majority;
        completes.then(|| Quorum { lanes: voters.iter().copied().collect(), what })
    }

    /// Draws a local event, and returns its row.
    fn add_mark(&mut self, at: usize, mark: Mark, words: &Words) -> usize {
        let lane = self.lane(self.events[at].node);
        if self.events[at].is_a(Kind::Tell, Name::Restarted) {
            // After a restart the ballots begin at round 1 again, so discard the node's earlier votes.
            let deleted = self.votes.iter_mut().filter(|((_, instance, ..), _)| self.events[at].deletes(instance));
            deleted.for_each(|(_, voters)| voters.retain(|&voter| Some(voter) != lane));
        }
        for (index, row) in self.rows.iter_mut().enumerate().skip(self.exchange.end).rev().take(LOOKBACK) {
            let Some(lane) = lane else { break };
            let facts = |event: &'a Event| {
                (&event.about.value, event.transition(), (event.kind == Kind::Call).then(|| event.remark()))
            };
            let same = row.label == words.label && facts(&self.events[row.first]) == facts(&self.events[at]);
            match &mut row.shape {
                Shape::Marks(kind, lanes) if same && *kind == mark && !lanes.contains(&lane) => {
                    lanes.push(lane);
                    return index;
                }
                Shape::Marks(_, lanes) if lanes.is_empty() || lanes.contains(&lane) => break,
                Shape::Arrows(arrows) if arrows.iter().any(|arrow| arrow.from == lane || arrow.to == lane) => break,
                _ => {}
            }
        }
        self.push(Shape::Marks(mark, lane.into_iter().collect()), words, at)
    }

    fn push(&mut self, shape: Shape, words: &Words, first: usize) -> usize {
        let (label, tone, event) = (words.label.clone(), words.tone, &self.events[first]);
        let is_key = match event.name() {
            Name::Promise => event.about.accepted.is_some(),
            Name::Coordinates | Name::LockGrant => true,
            _ => matches!(words.mark, Some(Mark::Asked | Mark::Answers)),
        };
        self.rows.push(Row {
            shape,
            label,
            tone,
            is_key,
            quorum: None,
            down: BTreeSet::new(),
            first,
            events: Vec::new(),
        });
        self.rows.len() - 1
    }

    /// Draws a message between two nodes, and returns its row.
    fn add_arrow(
        &mut self,
        (from, to): (Option<u32>, Option<u32>),
        fate: Delivery,
        ends: (usize, usize),
        words: &Words,
    ) -> Option<usize> {
        let (from, to, event) = (self.lane(from)?, self.lane(to)?, &self.events[ends.1]);
        // Skip a node's message to itself, because its own acceptor may refuse it. If the acceptor votes, the saved
        // vote is drawn instead.
        if from == to && event.kind != Kind::Save {
            return None;
        }
        let attempt = (words.label.clone(), fate);
        let origin = self.origins.get(&ends.0).copied();
        let is_announcement = origin.is_some() && self.deferred.get(&from).and_then(|it| it.first()) == origin.as_ref();
        if is_announcement {
            // A new election is not a retry.
            self.undelivered.retain(|link, _| link.0 != from);
        }
        if let Some(&row) = self.undelivered.get(&(from, to)).and_then(|rows| rows.get(&attempt))
            && let Shape::Arrows(arrows) = &mut self.rows[row].shape
        {
            arrows.iter_mut().filter(|arrow| (arrow.from, arrow.to) == (from, to)).for_each(|arrow| arrow.times += 1);
            return Some(row);
        }
        let (title, label, is_single_decree) = (event.text.clone(), words.label.clone(), is_single_decree(event));
        let arrow = Arrow { from, to, fate, times: 1, title, ends, label, origin, is_single_decree };
        let row =
            self.find_row_to_join(&arrow, words).unwrap_or_else(|| self.push(Shape::Arrows(Vec::new()), words, ends.1));
        if let Shape::Arrows(arrows) = &mut self.rows[row].shape {
            arrows.push(arrow);
        }
        if is_announcement {
            self.enter(from, row);
        }
        match fate {
            Delivery::Lost | Delivery::Open => _ = self.undelivered.entry((from, to)).or_default().insert(attempt, row),
            Delivery::Arrives | Delivery::Held => _ = self.undelivered.remove(&(from, to)),
        }
        if fate == Delivery::Arrives
            && from != to
            && let Some(quorum) = self.count(event, from, None)
        {
            self.rows[row].quorum = Some(quorum);
        }
        Some(row)
    }

    /// Finds an existing row that the arrow can share. No later
    /// row may contain an event that has to be drawn before the arrow.
    fn find_row_to_join(&self, arrow: &Arrow, words: &Words) -> Option<usize> {
        for at in (self.exchange.end..self.rows.len()).rev().take(LOOKBACK) {
            let row = &self.rows[at];
            if let Shape::Arrows(arrows) = &row.shape
                && self.fits(arrows, arrow, words.tone)
            {
                return Some(at);
            }
            // The arrow may move above a held or lost message of the same broadcast, because an undelivered message has
            // no effects.
            let is_sibling =
                |other: &Arrow| other.fate != Delivery::Arrives && other.from == arrow.from && other.to != arrow.to;
            let is_same_broadcast =
                row.label == words.label && !row.arrows().is_empty() && row.arrows().iter().all(is_sibling);
            // Nor does it matter when a loss was noticed, or that
            // the sender changed its role or responded after the send.
            let is_role = || self.events[row.first].family() == Family::Role;
            let is_independent = !arrow.is_single_decree
                && row.first > arrow.ends.0
                && match &row.shape {
                    Shape::Marks(mark, lanes) => (*mark == Mark::Answers || is_role()) && !lanes.contains(&arrow.to),
                    Shape::Arrows(_) => arrow.fate == Delivery::Lost,
                };
            if !is_same_broadcast && !is_independent && must_precede(row, arrow) {
                return None;
            }
        }
        None
    }

    /// Whether an arrow belongs to the broadcast that a row shows, or to its responses.
    fn fits(&self, arrows: &[Arrow], arrow: &Arrow, tone: Tone) -> bool {
        let name = self.events[arrow.ends.1].name();
        let is_free =
            arrow.is_single_decree || matches!(tone, Tone::Plain | Tone::Reject) || name == Name::EventualTell;
        let may_differ = matches!(name, Name::BullyAnswer | Name::RegisterHeld | Name::TpcVote);
        let is_response = may_differ || name == Name::TextbookOk || matches!(tone, Tone::Promise | Tone::Accepted);
        let fans_out = |other: &Arrow| {
            let is_settled = [arrow, other].iter().all(|it| matches!(it.fate, Delivery::Arrives | Delivery::Lost));
            let may_mix = !arrow.is_single_decree && is_settled && other.origin == arrow.origin;
            other.from == arrow.from
                && other.to != arrow.to
                && other.label == arrow.label
                && (other.fate == arrow.fate || may_mix)
        };
        let fans_in = |other: &Arrow| {
            let may_mix = may_differ && arrow.fate == Delivery::Arrives && self.events[other.ends.1].name() == name;
            other.to == arrow.to
                && other.from != arrow.from
                && other.fate == arrow.fate
                && (other.label == arrow.label || may_mix)
        };
        (is_free || !is_response) && arrows.iter().all(fans_out)
            || (is_free || is_response) && arrows.iter().all(fans_in)
    }
}

/// Whether a diagram of single-decree Paxos shows the event: one of an instance, or a fault.
fn is_single_decree(event: &Event) -> bool {
    use Kind::*;
    event.about.instance.is_some()
        || matches!(event.name(), Name::Answered | Name::Restarted)
        || matches!(event.kind, Start | Crash | Quarantine | Pause | Resume | Cut | Mend | Phase | Violation)
}

fn origins(events: &[Event]) -> BTreeMap<usize, usize> {
    let (mut last, mut origins) = (BTreeMap::new(), BTreeMap::new());
    for (at, event) in events.iter().enumerate() {
        if event.kind == Kind::Send {
            origins.extend(last.get(&event.node).map(|&origin| (at, origin)));
        } else if matches!(event.kind, Kind::Receive | Kind::Start) || event.family() == Family::Role {
            last.insert(event.node, at);
        }
    }
    origins
}

/// Whether a row must stay above an arrow: it touches the arrow's receiver, or contains an event of the arrow's sender
/// before the send.
fn must_precede(row: &Row, arrow: &Arrow) -> bool {
    match &row.shape {
        Shape::Marks(_, lanes) => lanes.is_empty() || lanes.contains(&arrow.to) || lanes.contains(&arrow.from),
        Shape::Arrows(arrows) => arrows.iter().any(|other| {
            let touches = |lane| other.from == lane || other.to == lane;
            let before = (other.from == arrow.from && other.ends.0 < arrow.ends.0)
                || (other.to == arrow.from && other.ends.1 < arrow.ends.0);
            touches(arrow.to) || before
        }),
    }
}
