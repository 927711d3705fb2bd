//! Turns a trace into steps, one per diagram row: what happened and why, the resulting state of every node, and at key
//! points a quiz question.
//!
//! The rows' events are replayed into the same [`Story`] that `explain` uses, so the two are consistent.

mod quiz;
mod sentences;
pub mod slides;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::diagram::{Arrow, Delivery, Picture, Row, Shape, Tone};
use super::explain::manual;
use super::explain::story::{Acceptor, Ballot, Replay, Story, has_production_rules};
use super::names::{Names, is_client};
use super::rules::Violation;
use super::trace::{Event, Kind, Name, Trace};

/// The seven steps of Paxos, as a lecture numbers them from 1, and as [`synod_protocol::paxos`] does.
pub const LECTURE: [&str; 7] = [
    "Pick a new ballot",
    "Send Prepare to all acceptors",
    "Promise, and report what was accepted",
    "With a majority, pick the value",
    "Send Accept to all acceptors",
    "Accept, unless a higher ballot is promised",
    "With a majority, the value is chosen",
];

/// The explanation of one row of a picture.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Step {
    /// What happened, in a sentence or two.
    pub what: String,
    /// Why it happened, or what follows from it; may be empty.
    pub why: String,
    /// The lecture steps that this row illustrates, as 1-based positions in [`LECTURE`]. Empty outside single-decree
    /// Paxos.
    pub lecture: Vec<u8>,
    /// The nodes at which a local event happens. If a proposer's own acceptor accepts, this is the proposer.
    pub at: Vec<u32>,
    /// Its messages between different nodes.
    pub messages: Vec<Message>,
    /// The messages that are still held after the step.
    pub held: Vec<Message>,
    /// The node states after the step, in lane order. If the trace has several instances, the states describe the most
    /// recently used instance.
    pub nodes: Vec<Cells>,
    /// The value that a majority has accepted by now, even if no node knows that.
    pub chosen: Option<String>,
    /// A quiz question about this step, to be asked before the step is shown.
    pub question: Option<Question>,
    /// The indexes of its events in the trace; never empty.
    pub events: Vec<usize>,
}

/// A message between two nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Message {
    /// The sender. Here and in `to`, a client that acts as the proposer has its number in [`Picture::nodes`].
    pub from: u32,
    /// The receiver.
    pub to: u32,
    /// Its label: `Accept 1.8000 red`.
    pub label: String,
    /// The message kind.
    pub tone: Tone,
    /// The delivery outcome in this row.
    pub fate: Delivery,
}

/// The state of a node, as reconstructed from the trace.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Cells {
    /// The node.
    pub node: u32,
    /// The promised ballot.
    pub promised: Option<String>,
    /// The last accepted ballot.
    pub accepted_ballot: Option<String>,
    /// The value of that ballot.
    pub accepted_value: Option<String>,
    /// The learned value.
    pub decided: Option<String>,
    /// Whether the node is down.
    pub down: bool,
    /// Whether the node is the last leader that the picture shows, and is still up.
    pub leads: bool,
}

/// A question with one right answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Question {
    /// The situation and the question.
    pub text: String,
    /// The possible choices.
    pub choices: Vec<String>,
    /// The index of the correct choice, from 0.
    pub right: usize,
    /// Why that choice is correct.
    pub explanation: String,
}

/// The steps of a picture, one for each row.
///
/// # Panics
/// The picture was made from another trace.
#[must_use]
pub fn of(trace: &Trace, picture: &Picture) -> Vec<Step> {
    let mut builder = StepBuilder {
        trace,
        picture,
        replay: Replay::new(trace),
        has_production_rules: has_production_rules(trace),
        instance: "",
        leader: None,
        held: BTreeMap::new(),
        offered: BTreeSet::new(),
        asked: BTreeSet::new(),
        polled: manual::polled_in_lab(trace),
    };
    picture.earlier.iter().for_each(|&at| builder.replay.event(at));
    picture.rows.iter().map(|row| builder.step(row)).collect()
}

/// The state that is carried from one row to the next while the steps are built.
struct StepBuilder<'a> {
    trace: &'a Trace,
    picture: &'a Picture,
    replay: Replay<'a>,
    has_production_rules: bool,
    /// The Paxos instance whose acceptor states are shown.
    instance: &'a str,
    leader: Option<u32>,
    /// The held messages, by the index of their send event.
    held: BTreeMap<usize, Message>,
    /// The labels of the Accepts that a row has shown.
    offered: BTreeSet<&'a str>,
    /// The quiz questions already asked, by topic and node. Each is asked only once, because a livelock would otherwise
    /// repeat them in every round.
    asked: BTreeSet<(quiz::Topic, u32)>,
    /// See [`manual::polled_in_lab`].
    polled: BTreeSet<usize>,
}

/// The inputs for a row's sentences and quiz question.
struct Context<'a> {
    events: &'a [Event],
    picture: &'a Picture,
    names: &'a Names,
    row: &'a Row,
    /// The first event that the row draws.
    event: &'a Event,
    /// The history of the instance up to and including this row.
    story: &'a Story,
    /// The ballot of the event.
    ballot: Option<&'a Ballot>,
    /// The acceptors' states before the row.
    before: BTreeMap<u32, Acceptor>,
    /// The receivers, or the nodes at which a local event happens.
    to: Vec<u32>,
    /// Whether the row's messages were held until now.
    was_held: bool,
    /// Whether the row is the first to show the value of its ballot.
    shows_value: bool,
    /// Whether the row completes the first majority of acceptances.
    chooses: bool,
}

impl<'a> StepBuilder<'a> {
    fn step(&mut self, row: &'a Row) -> Step {
        let (picture, event, empty) = (self.picture, &self.trace.events[row.first], Story::default());
        self.instance = self.replay.instance_of(event).unwrap_or(self.instance);
        let story = self.replay.story(self.instance).unwrap_or(&empty);
        let before = picture.nodes.iter().map(|&node| (node, story.acceptor(node))).collect();
        let was_open = story.chosen.is_none();
        let was_held = row.arrows().iter().all(|arrow| arrow.from == arrow.to || self.held.contains_key(&arrow.ends.0));
        let at = match &row.shape {
            Shape::Marks(_, lanes) => picture.nodes_of(lanes),
            Shape::Arrows(arrows) => {
                arrows.iter().filter(|arrow| arrow.from == arrow.to).map(|arrow| picture.nodes[arrow.to]).collect()
            }
        };
        self.advance(row, event, &at);
        let story = self.replay.story(self.instance).unwrap_or(&empty);
        let ballot = event.ballot().filter(|_| event.about.instance.is_some()).and_then(|number| story.ballot(number));
        let context = Context {
            events: &self.trace.events,
            picture,
            names: &picture.names,
            row,
            event,
            story,
            ballot,
            before,
            to: if row.arrows().is_empty() { at.clone() } else { ends(picture, row.arrows()).1 },
            was_held,
            shows_value: ballot.is_some()
                && row.tone == Tone::Accept
                && !row.arrows().is_empty()
                && self.offered.insert(&row.label),
            chooses: was_open && story.chosen.is_some(),
        };
        let (what, why, lecture) = context.sentences();
        let why = if self.polled.contains(&row.first) { manual::POLLING.to_owned() } else { why };
        // A broken rule replaces the usual reason, which assumes that every proposer follows the rules.
        let broken =
            Vec::from_iter(picture.violations.iter().filter(|it| row.events.contains(&it.at)).map(Violation::text));
        let why = if broken.is_empty() { why } else { format!("This step breaks a rule. {}", broken.join(" ")) };
        let question = context.question().filter(|(key, _)| self.asked.insert(*key)).map(|(_, question)| question);
        // The explanations apply only to textbook Paxos.
        let is_textbook = !self.has_production_rules || event.about.instance.is_none();
        let (why, lecture, question) = if is_textbook { (why, lecture, question) } else { Default::default() };
        Step {
            what,
            why,
            lecture,
            at,
            messages: row
                .arrows()
                .iter()
                .filter(|arrow| arrow.from != arrow.to)
                .map(|arrow| self.message(row, arrow))
                .collect(),
            held: self.held.values().cloned().collect(),
            nodes: (0..picture.nodes.len())
                .filter(|&lane| !is_client(picture.nodes[lane]))
                .map(|lane| self.cells(story, row, lane))
                .collect(),
            chosen: story.chosen.as_ref().map(|chosen| chosen.value.clone()),
            question,
            events: if row.events.is_empty() { vec![row.first] } else { row.events.clone() },
        }
    }

    /// Applies a row. For a local event, `nodes` are the nodes at which it happens.
    fn advance(&mut self, row: &Row, event: &Event, nodes: &[u32]) {
        row.events.iter().for_each(|&at| self.replay.event(at));
        for arrow in row.arrows() {
            match arrow.fate {
                Delivery::Held => self.held.insert(arrow.ends.0, self.message(row, arrow)),
                _ => self.held.remove(&arrow.ends.0),
            };
        }
        if event.is_a(Kind::Tell, Name::Coordinates) {
            self.leader = event.node;
        }
        // The diagram of a write does not show the election. Only a leader sends entries, so the sender of this Accept
        // must be the leader.
        if event.is_a(Kind::Receive, Name::LogAccept)
            && row.arrows().iter().all(|arrow| !row.down.contains(&arrow.from))
        {
            self.leader = self.leader.or(event.peer);
        }
        if event.is_a(Kind::Tell, Name::StepsDown) {
            self.leader.take_if(|leader| nodes.contains(leader));
        }
        if event.is_a(Kind::Tell, Name::Restarted) {
            self.offered.clear();
        }
        if event.kind == Kind::Crash || event.is_a(Kind::Tell, Name::Restarted) {
            // Held messages are lost with their sender's process.
            self.held.retain(|_, message| !nodes.contains(&message.from));
            self.leader.take_if(|leader| nodes.contains(leader));
        }
    }

    fn message(&self, row: &Row, arrow: &Arrow) -> Message {
        let (from, to) = (self.picture.nodes[arrow.from], self.picture.nodes[arrow.to]);
        Message { from, to, label: arrow.label.clone(), tone: row.tone, fate: arrow.fate }
    }

    fn cells(&self, story: &Story, row: &Row, lane: usize) -> Cells {
        let (node, names) = (self.picture.nodes[lane], &self.picture.names);
        let Acceptor { promised, accepted, decided, .. } = story.acceptor(node);
        let (accepted_ballot, accepted_value) = accepted.map(|(number, value)| (names.ballot(number), value)).unzip();
        let (down, leads) = (row.down.contains(&lane), self.leader == Some(node));
        Cells {
            node,
            promised: promised.map(|number| names.ballot(number)),
            accepted_ballot,
            accepted_value,
            decided,
            down,
            leads,
        }
    }
}

/// The senders and the receivers of messages, each in ascending order.
fn ends(picture: &Picture, arrows: &[Arrow]) -> (Vec<u32>, Vec<u32>) {
    let (from, to): (BTreeSet<u32>, BTreeSet<u32>) =
        arrows.iter().map(|arrow| (picture.nodes[arrow.from], picture.nodes[arrow.to])).unzip();
    (Vec::from_iter(from), Vec::from_iter(to))
}
