//! Arranges the events of a trace in rows.
//!
//! Each event of a node belongs to one row: the row that draws it, or else the row of the node's last drawn
//! event. So a promise belongs to the row in which its Prepare arrives. Read row by row, each node's events keep their
//! order, which lets [`crate::steps`] replay them.

use std::collections::{BTreeMap, BTreeSet};

use super::label::{Description, describe};
use super::{Arrow, Delivery, Mark, Quorum, Row, Scope, Shape};
use crate::names::Names;
use crate::trace::{Event, Kind, Trace};

/// An arrow may share a row with earlier arrows. This many recent rows are searched for a suitable one.
const LOOKBACK: usize = 12;

/// Lays out the events of a trace as diagram rows.
pub(super) fn rows(trace: &Trace, scope: Scope, names: &Names) -> Vec<Row> {
    let ends = |event: &&Event| matches!(event.kind, Kind::Receive | Kind::Lose | Kind::Hold);
    let instances = trace.instances().len();
    let mut layout = Layout {
        events: &trace.events,
        nodes: &trace.header.nodes,
        is_single_decree: scope == Scope::Fitting && instances > 0,
        all: scope == Scope::All,
        settled: trace.events.iter().filter(ends).filter_map(|event| event.message.as_deref()).collect(),
        unsynced: trace.unsynced(),
        ..Layout::default()
    };
    let writes = |event: &Event| event.is(Kind::Send, "log.accept") && event.about.entries > Some(0);
    let is_about_log = trace.events.iter().any(|event| event.is(Kind::Tell, "Stands") || writes(event));
    for (at, event) in trace.events.iter().enumerate() {
        let mut description = describe(event, names);
        // The distributed hash table repairs its ring after every start and crash. Those messages would clutter a
        // diagram of the election, so they count as noise.
        description.is_noise |= is_about_log && event.name.as_ref().is_some_and(|name| name.starts_with("dht."));
        if let Some(instance) = event.about.instance.as_ref().filter(|_| instances > 1) {
            description.label.push_str(&format!(" [{instance}]"));
        }
        layout.add_event(at, &description);
    }
    let mut down = BTreeSet::new();
    for row in &mut layout.rows {
        match &row.shape {
            Shape::Marks(Mark::Starts, lanes) => lanes.iter().for_each(|lane| _ = down.remove(lane)),
            Shape::Marks(Mark::Crashes, lanes) => down.extend(lanes),
            _ => {}
        }
        row.down.clone_from(&down);
    }
    layout.rows
}

#[derive(Default)]
struct Layout<'a> {
    events: &'a [Event],
    nodes: &'a [u32],
    /// Whether to draw only single-decree Paxos.
    is_single_decree: bool,
    /// Whether to draw everything.
    all: bool,
    rows: Vec<Row>,
    /// The index of each message's send event.
    sends: BTreeMap<&'a str, usize>,
    /// The messages whose delivery outcome the trace records.
    settled: BTreeSet<&'a str>,
    /// See [`Trace::unsynced`].
    unsynced: BTreeSet<usize>,
    /// The lanes that voted, by the kind of vote, the instance and the ballot.
    votes: BTreeMap<(&'static str, &'a str, &'a str), BTreeSet<usize>>,
    /// The row of each lane's last drawn event.
    current: BTreeMap<usize, usize>,
    /// The index of the last drawn message that each node has received.
    received: BTreeMap<Option<u32>, usize>,
    /// For each lane, the event in which a proposer saved its own promise. The proposer saves the promise just before
    /// it reports the new ballot, so the event waits here until the ballot's row exists.
    own_promises: BTreeMap<usize, usize>,
    /// For each link: the rows of the undelivered messages since its last delivery.
    undelivered: BTreeMap<(usize, usize), BTreeMap<(String, Delivery), usize>>,
}

impl<'a> Layout<'a> {
    fn lane(&self, node: Option<u32>) -> Option<usize> {
        self.nodes.iter().position(|&known| Some(known) == node)
    }

    fn add_event(&mut self, at: usize, description: &Description<'a>) {
        if (self.is_single_decree && !description.is_single_decree) || (description.is_noise && !self.all) {
            return;
        }
        let events = self.events;
        let event = &events[at];
        let sent = event.message.as_deref().and_then(|id| self.sends.get(id)).copied();
        let ends = (sent.unwrap_or(at), at);
        let drawn_row = match event.kind {
            Kind::Send => {
                let Some(id) = event.message.as_deref() else { return };
                self.sends.insert(id, at);
                if !self.settled.contains(id) {
                    self.add_arrow((event.node, event.peer), Delivery::Open, (at, at), description);
                }
                None
            }
            Kind::Lose | Kind::Hold => {
                let fate = if event.kind == Kind::Lose { Delivery::Lost } else { Delivery::Held };
                // Whichever node recorded the loss, the arrow goes from the sender to the receiver.
                if let Some(row) = self.add_arrow((events[ends.0].node, events[ends.0].peer), fate, ends, description) {
                    self.rows[row].events.push(at);
                }
                return;
            }
            Kind::Receive => {
                let row = self.add_arrow((event.peer, event.node), Delivery::Arrives, ends, description);
                self.received.extend(row.map(|_| (event.node, at)));
                row
            }
            Kind::Save | Kind::Note => return self.add_record(at, description),
            _ => description.mark.map(|mark| self.add_mark(at, mark, description)),
        };
        self.assign(at, drawn_row);
    }

    /// Assigns an event to the row that draws it. An event that is not drawn goes to its node's most recent row.
    fn assign(&mut self, at: usize, drawn_row: Option<usize>) -> Option<usize> {
        let lane = self.lane(self.events[at].node);
        let row = drawn_row.or_else(|| self.current.get(&lane?).copied())?;
        if let Some(lane) = lane {
            self.current.insert(lane, row);
            self.rows[row].events.extend(self.own_promises.remove(&lane));
        }
        self.rows[row].events.push(at);
        Some(row)
    }

    /// Assigns a disk record to a row. The proposer's own promise and acceptance need no message, but count as votes.
    fn add_record(&mut self, at: usize, description: &Description<'a>) {
        let event = &self.events[at];
        let Some(lane) = self.lane(event.node) else { return };
        let is_own = event.ballot().map(|(_, node)| node) == event.node;
        if is_own && event.is(Kind::Save, "Promise") {
            self.own_promises.insert(lane, at);
            self.count(description, lane);
            return;
        }
        let request = self.received.get(&event.node).map(|&at| &self.events[at].about);
        let is_drawn =
            request.is_some_and(|it| (&it.instance, &it.ballot) == (&event.about.instance, &event.about.ballot));
        let drawn_row = match description.mark {
            Some(_) if is_own => self.add_arrow((event.node, event.node), Delivery::Arrives, (at, at), description),
            Some(_) if is_drawn => None,
            // The request came from outside the cluster, so no arrow shows it.
            mark => mark.map(|mark| self.add_mark(at, mark, description)),
        };
        let row = self.assign(at, drawn_row);
        if is_own
            && !self.unsynced.contains(&at)
            && let (Some(quorum), Some(row)) = (self.count(description, lane), row)
        {
            self.rows[row].quorum = Some(quorum);
        }
    }

    /// Counts a vote; returns the majority if this vote completes one.
    fn count(&mut self, description: &Description<'a>, lane: usize) -> Option<Quorum> {
        let vote = description.vote?;
        let voters = self.votes.entry(vote).or_default();
        let completes = voters.insert(lane) && voters.len() == self.nodes.len() / 2 + 1;
        completes.then(|| Quorum { lanes: voters.iter().copied().collect(), what: vote.0 })
    }

    /// Draws a local event, and returns its row.
    fn add_mark(&mut self, at: usize, mark: Mark, description: &Description<'_>) -> usize {
        let lane = self.lane(self.events[at].node);
        if self.events[at].is(Kind::Tell, "Restarted") {
            // After a restart the ballots begin at round 1 again, so discard the node's earlier votes.
            self.votes.values_mut().for_each(|voters| voters.retain(|&voter| Some(voter) != lane));
        }
        for (index, row) in self.rows.iter_mut().enumerate().rev().take(LOOKBACK) {
            let Some(lane) = lane else { break };
            let same =
                row.label == description.label && self.events[row.first].about.value == self.events[at].about.value;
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
        self.push(Shape::Marks(mark, lane.into_iter().collect()), description, at)
    }

    fn push(&mut self, shape: Shape, description: &Description<'_>, first: usize) -> usize {
        let (label, tone, is_key) = (description.label.clone(), description.tone, description.is_key);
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
        description: &Description<'a>,
    ) -> Option<usize> {
        let (from, to, event) = (self.lane(from)?, self.lane(to)?, &self.events[ends.1]);
        // Skip a node's message to itself, because its own acceptor may refuse it. If the acceptor votes, the saved
        // vote is drawn instead.
        if from == to && event.kind != Kind::Save {
            return None;
        }
        let attempt = (description.label.clone(), fate);
        if let Some(&row) = self.undelivered.get(&(from, to)).and_then(|rows| rows.get(&attempt))
            && let Shape::Arrows(arrows) = &mut self.rows[row].shape
        {
            arrows.iter_mut().filter(|arrow| (arrow.from, arrow.to) == (from, to)).for_each(|arrow| arrow.times += 1);
            return Some(row);
        }
        let arrow = Arrow { from, to, fate, times: 1, title: event.text.clone(), ends };
        let row = self
            .find_row_to_join(&arrow, description)
            .unwrap_or_else(|| self.push(Shape::Arrows(Vec::new()), description, ends.1));
        if let Shape::Arrows(arrows) = &mut self.rows[row].shape {
            arrows.push(arrow);
        }
        match fate {
            Delivery::Lost | Delivery::Open => _ = self.undelivered.entry((from, to)).or_default().insert(attempt, row),
            Delivery::Arrives | Delivery::Held => _ = self.undelivered.remove(&(from, to)),
        }
        if fate == Delivery::Arrives
            && from != to
            && let Some(quorum) = self.count(description, from)
        {
            self.rows[row].quorum = Some(quorum);
        }
        Some(row)
    }

    /// Finds an existing row that the arrow can share. The row must have the same label, and the same sender or
    /// receiver. No later row may contain an event that has to be drawn before the arrow.
    fn find_row_to_join(&self, arrow: &Arrow, description: &Description<'_>) -> Option<usize> {
        for at in (0..self.rows.len()).rev().take(LOOKBACK) {
            let row = &self.rows[at];
            if let Shape::Arrows(arrows) = &row.shape
                && row.label == description.label
                && arrows.iter().all(|other| other.fate == arrow.fate)
            {
                let fan_out = arrows.iter().all(|other| other.from == arrow.from && other.to != arrow.to);
                let fan_in = arrows.iter().all(|other| other.to == arrow.to && other.from != arrow.from);
                if fan_out || fan_in {
                    return Some(at);
                }
            }
            // The arrow may move above a held or lost message of the same broadcast, because an undelivered message has
            // no effects.
            let is_sibling =
                |other: &Arrow| other.fate != Delivery::Arrives && other.from == arrow.from && other.to != arrow.to;
            let is_same_broadcast =
                row.label == description.label && !row.arrows().is_empty() && row.arrows().iter().all(is_sibling);
            if !is_same_broadcast && must_precede(row, arrow) {
                return None;
            }
        }
        None
    }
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
