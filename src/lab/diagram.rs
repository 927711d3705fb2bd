//! Renders traces as space-time diagrams, using pure functions of the events.
//!
//! A space-time diagram has a lane for each node, time runs downwards, and a message is an arrow from the sender's lane
//! to the receiver's. One row per message would make the diagram long and hide which messages belong together. So a
//! broadcast shares one row, as do the responses to it, unless an intervening event prevents that. The rows preserve
//! causal order. No timestamps are drawn, so the same events always produce the same diagram.
//!
//! Clients that act as proposers get the first lanes, one each. Their calls to different nodes have no causal order, so they
//! keep their order in time, and no row moves past them.
//!
//! [`Picture`] holds this layout, and [`terminal`], [`svg`] and [`html`] render it; [`mermaid`] and [`shiviz`] export
//! the input formats of those tools.

mod brief;
pub mod html;
mod layout;
mod legend;
pub mod mermaid;
pub mod shiviz;
pub mod svg;
pub mod terminal;

use std::collections::BTreeSet;

use serde::Serialize;

use super::names::{Names, client_lanes, is_client};
use super::rules::{self, Violation};
use super::trace::Trace;

/// Precedes the words in a row's label that name a broken rule.
const BROKEN: char = '⚠';

/// The part of a trace to draw.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Scope {
    /// Single-decree Paxos if the trace contains it, else the election and the log.
    #[default]
    Fitting,
    /// Everything.
    All,
}

/// The layout of a trace, which all formats render.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Picture {
    /// The nodes, one lane each. The first is 0 if a client acts as the proposer. Several such clients have lanes of
    /// their own, whose numbers are no node's; [`Names::node`] names them.
    pub nodes: Vec<u32>,
    /// The rows from top to bottom.
    pub rows: Vec<Row>,
    /// Whether rows were omitted because there were too many.
    pub cut: bool,
    /// How many rows [`Picture::until_answered`] has omitted at the end.
    pub later: usize,
    /// The display names of the nodes.
    pub names: Names,
    /// The events of the rows that were omitted at the beginning.
    pub(super) earlier: Vec<usize>,
    /// For each row, the index of the step that shows it; empty if each row is a step of its own.
    pub(super) steps: Vec<usize>,
    /// The rules that a client's calls break.
    pub(super) violations: Vec<Violation>,
}

/// One row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The row's arrows or marks.
    pub shape: Shape,
    /// The short text that is drawn beside the row.
    pub label: String,
    /// The row's colour and dash pattern.
    pub tone: Tone,
    /// Whether the row is emphasised: a client's request or response, a reported value, a new leader.
    pub is_key: bool,
    /// The majority that this row completes, if any.
    pub quorum: Option<Quorum>,
    /// The lanes of nodes that are down.
    pub down: BTreeSet<usize>,
    /// The trace index of the first event drawn.
    pub first: usize,
    /// The trace indexes of the row's events: those drawn, and the nodes' reactions to them.
    pub events: Vec<usize>,
}

/// The content of a row. Lanes are indexes into [`Picture::nodes`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shape {
    /// Messages from one sender, or to one receiver.
    Arrows(Vec<Arrow>),
    /// A local event, drawn on each of the listed lanes. The list is empty if the event concerns the whole cluster.
    Marks(Mark, Vec<usize>),
}

/// A message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arrow {
    /// The sender's lane.
    pub from: usize,
    /// The receiver's lane. It equals `from` when a proposer's own acceptor accepts the proposal.
    pub to: usize,
    /// The delivery outcome.
    pub fate: Delivery,
    /// How often the message was sent. Retries that were not delivered share one arrow.
    pub times: usize,
    /// The full description.
    pub title: String,
    /// The indexes of its send and receive events in the trace.
    pub(super) ends: (usize, usize),
    /// Its own label. The responses in one row may differ.
    pub(super) label: String,
    /// The index of the sender's last receipt or change of role before the send. The messages of a broadcast share it.
    pub(super) origin: Option<usize>,
    is_single_decree: bool,
}

/// The delivery outcome of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Delivery {
    /// The message arrives.
    Arrives,
    /// The message is lost.
    Lost,
    /// A gate holds the message.
    Held,
    /// Unknown: the trace records no outcome.
    Open,
}

/// A local event at a lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// The node receives a client request, such as a proposal.
    Asked,
    /// The node starts a ballot or an election.
    Begins,
    /// The node learns a decision, or has become the leader.
    Knows,
    /// The node responds to a client.
    Answers,
    /// The node crashes.
    Crashes,
    /// The node starts.
    Starts,
    /// Any other event.
    Other,
}

/// The kind of a row, which selects its colour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Tone {
    /// Phase 1, request.
    Prepare,
    /// Phase 1, response.
    Promise,
    /// Phase 2, request.
    Accept,
    /// Phase 2, response.
    Accepted,
    /// Rejections.
    Reject,
    /// Decisions and commits.
    Commit,
    /// Elections.
    Election,
    /// Everything else.
    Plain,
}

/// A majority of votes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Quorum {
    /// The lanes of its voters.
    pub lanes: Vec<usize>,
    /// The kind of vote: `promised` or `accepted`.
    pub what: &'static str,
}

impl Picture {
    /// Lays out a trace, keeping only the last `max_rows` rows.
    #[must_use]
    pub fn of(trace: &Trace, scope: Scope, max_rows: usize) -> Self {
        Self::named(trace, scope, max_rows, Names::default())
    }

    /// Like [`Picture::of`], with custom node names, which also appear in ballots.
    #[must_use]
    pub fn named(trace: &Trace, scope: Scope, max_rows: usize, names: Names) -> Self {
        Self::laid_out(trace, scope, max_rows, names, false)
    }

    /// Like [`Picture::named`] and [`Picture::until_answered`], with late messages in the row of their broadcast, and only
    /// the main candidates of an election.
    #[must_use]
    pub fn brief(trace: &Trace, max_rows: usize, names: Names) -> Self {
        Self::laid_out(trace, Scope::Fitting, max_rows, names, true).until_answered()
    }

    fn laid_out(trace: &Trace, scope: Scope, max_rows: usize, names: Names, is_brief: bool) -> Self {
        let clients = client_lanes(&trace.events);
        let nodes = [&clients[..], &trace.header.nodes].concat();
        let mut rows = layout::rows(trace, &nodes, scope, &names);
        if is_brief {
            rows = brief::rows(&trace.events, &rows);
            layout::finish(&mut rows, &nodes, &names);
        }
        let violations = rules::check(trace);
        for Violation { rule, at, .. } in &violations {
            if let Some(row) = rows.iter_mut().find(|row| row.events.contains(at)) {
                (row.label, row.is_key) = (format!("{} {BROKEN} {}", row.label, rule.label), true);
            }
        }
        let cut = rows.len() > max_rows;
        let earlier = rows.drain(..rows.len().saturating_sub(max_rows)).flat_map(|row| row.events).collect();
        Self { nodes, rows, cut, later: 0, names, earlier, steps: Vec::new(), violations }
    }

    /// Removes the rows after the last response to a client, provided that those rows show only late messages of
    /// single-decree Paxos and their effects.
    #[must_use]
    pub fn until_answered(mut self) -> Self {
        let is_late = |row: &&Row| match &row.shape {
            Shape::Arrows(arrows) => {
                arrows.iter().all(|arrow| arrow.is_single_decree && !arrow.touches_client(&self.nodes))
            }
            Shape::Marks(mark, _) => (*mark, row.tone) == (Mark::Knows, Tone::Commit),
        };
        let late = self.rows.iter().rev().take_while(is_late).count();
        let count = |wanted: Mark| -> usize { self.rows.iter().map(|row| row.lanes_with(wanted).len()).sum() };
        let end = self.rows.len() - late;
        let is_answer = self.rows[..end].last().is_some_and(|row| !row.lanes_with(Mark::Answers).is_empty());
        if is_answer && count(Mark::Answers) >= count(Mark::Asked) {
            self.rows.truncate(end);
            self.later += late;
        }
        self
    }

    /// The size of a majority.
    #[must_use]
    pub fn majority(&self) -> usize {
        self.acceptors() / 2 + 1
    }

    /// Whether a client acts as a proposer.
    pub(super) fn has_client(&self) -> bool {
        self.acceptors() < self.nodes.len()
    }

    /// The number of lanes that belong to nodes.
    pub(super) fn acceptors(&self) -> usize {
        self.nodes.iter().filter(|node| !is_client(**node)).count()
    }

    /// The name above a lane.
    fn name(&self, lane: usize) -> String {
        self.nodes.get(lane).map_or_else(String::new, |&node| self.names.node(node))
    }

    /// The length of the longest name, in characters.
    fn longest_name(&self) -> usize {
        (0..self.nodes.len()).map(|lane| self.name(lane).chars().count()).max().unwrap_or(0)
    }

    /// Converts lane indexes to node IDs.
    pub(super) fn nodes_of(&self, lanes: &[usize]) -> Vec<u32> {
        lanes.iter().filter_map(|&lane| self.nodes.get(lane).copied()).collect()
    }
}

impl Row {
    /// The row's messages, those that arrive first; empty for a local event.
    #[must_use]
    pub fn arrows(&self) -> &[Arrow] {
        match &self.shape {
            Shape::Arrows(arrows) => arrows,
            Shape::Marks(..) => &[],
        }
    }

    /// The row's messages, grouped by delivery outcome and label.
    pub(super) fn parts(&self) -> impl Iterator<Item = &[Arrow]> {
        self.arrows().chunk_by(|one, next| (one.fate, &one.label) == (next.fate, &next.label))
    }

    /// The lanes at which this row shows the mark `wanted`.
    fn lanes_with(&self, wanted: Mark) -> &[usize] {
        match &self.shape {
            Shape::Marks(mark, lanes) if *mark == wanted => lanes,
            _ => &[],
        }
    }

    /// The proposer's lane, if this row shows a vote of the proposer's own acceptor. The row shows that vote either as
    /// an acceptance or as part of a majority.
    fn own_vote(&self) -> Option<usize> {
        let to_itself = self.arrows().iter().find(|arrow| arrow.from == arrow.to);
        let counts = |arrow: &&Arrow| self.quorum.as_ref().is_some_and(|quorum| quorum.lanes.contains(&arrow.to));
        to_itself.or_else(|| self.arrows().first().filter(counts)).map(|arrow| arrow.to)
    }

    /// Whether an arrow is a vote that arrives after the majority of this row is complete.
    fn is_extra_vote(&self, arrow: &Arrow) -> bool {
        self.quorum.as_ref().is_some_and(|quorum| !quorum.lanes.contains(&arrow.from))
    }

    /// The delivery note for messages that do not arrive: `held`, `lost ×10`, or `1 lost` if the others arrive.
    fn delivery_note(&self) -> Option<String> {
        let part = self.parts().last()?;
        let note = part.iter().max_by_key(|arrow| arrow.times)?.delivery_note()?;
        Some(if part.len() < self.arrows().len() { format!("{} lost", part.len()) } else { note })
    }
}

impl Arrow {
    /// Whether a client that acts as the proposer is at either end. `nodes` are the lanes.
    fn touches_client(&self, nodes: &[u32]) -> bool {
        [self.from, self.to].iter().any(|&lane| is_client(nodes[lane]))
    }

    fn delivery_note(&self) -> Option<String> {
        let word = match self.fate {
            Delivery::Arrives => return None,
            Delivery::Lost => "lost",
            Delivery::Held => "held",
            Delivery::Open => "sent",
        };
        Some(if self.times > 1 { format!("{word} ×{}", self.times) } else { word.to_owned() })
    }
}
