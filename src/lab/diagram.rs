//! Renders traces as space-time diagrams, using pure functions of the events.
//!
//! A space-time diagram has a lane for each node, time runs downwards, and a message is an arrow from the sender's lane
//! to the receiver's. One row per message would make the diagram long and hide which messages belong together. So a
//! broadcast shares one row, as do the responses to it, unless an intervening event prevents that. The rows preserve
//! causal order. No timestamps are drawn, so the same events always produce the same diagram.
//!
//! [`Picture`] holds this layout, and [`terminal`], [`svg`] and [`html`] render it; [`mermaid`] and [`shiviz`] export
//! the input formats of those tools.

pub mod html;
mod label;
mod layout;
mod legend;
pub mod mermaid;
pub mod shiviz;
pub mod svg;
pub mod terminal;

use std::collections::BTreeSet;

use serde::Serialize;

use super::names::Names;
use super::trace::Trace;
pub use crate::compat::in_diagram::*;

/// The part of a trace to draw.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Scope {
    /// Single-decree Paxos if the trace contains it, else the election and the log.
    #[default]
    Fitting,
    /// Everything.
    All,
}

/// The arrangement of a trace that all formats draw.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Picture {
    /// The nodes, one lane each.
    pub nodes: Vec<u32>,
    /// The rows from top to bottom.
    pub rows: Vec<Row>,
    /// Whether rows were omitted because there were too many.
    pub cut: bool,
    /// How many rows [`Picture::until_answered`] has omitted at the end.
    pub later: usize,
    /// What the nodes are called.
    pub names: Names,
    /// The events of the rows that were omitted at the beginning.
    pub(super) earlier: Vec<usize>,
}

/// One row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// What is drawn.
    pub shape: Shape,
    /// The short text beside it.
    pub label: String,
    /// Its colour and dash pattern.
    pub tone: Tone,
    /// Whether a reader should see it first: a client's call or answer, a reported value, a new leader.
    pub is_key: bool,
    /// The majority that this row completes, if any.
    pub quorum: Option<Quorum>,
    /// The lanes of nodes that are down.
    pub down: BTreeSet<usize>,
    /// The index in the trace of the first event that it draws.
    pub first: usize,
    /// The indexes of the events that happen in it: those that it draws, and what the nodes do in response.
    pub events: Vec<usize>,
}

/// What a row draws. Lanes are indexes into [`Picture::nodes`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shape {
    /// Messages from one sender, or to one receiver.
    Arrows(Vec<Arrow>),
    /// The same event at each of these lanes; no lanes if it concerns the whole cluster.
    Marks(Mark, Vec<usize>),
}

/// A message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arrow {
    /// The sender's lane.
    pub from: usize,
    /// The receiver's lane; the sender's own if a proposer's own acceptor accepts.
    pub to: usize,
    /// What becomes of the message.
    pub fate: Delivery,
    /// How often it was sent; repeated attempts that do not arrive share one arrow.
    pub times: usize,
    /// The full description.
    pub title: String,
    /// The indexes of its send and receive events in the trace.
    pub(super) ends: (usize, usize),
}

/// What becomes of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Delivery {
    /// It arrives.
    Arrives,
    /// It is lost.
    Lost,
    /// A gate holds it.
    Held,
    /// Unknown: the trace does not tell.
    Open,
}

/// A local event at a lane.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// A client asks the node to propose a value.
    Asked,
    /// The node starts a ballot or an election.
    Begins,
    /// The node learns a decision, or has become the leader.
    Knows,
    /// The node answers a client.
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
    /// Phase 1, answer.
    Promise,
    /// Phase 2, request.
    Accept,
    /// Phase 2, answer.
    Accepted,
    /// Refusals.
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
    /// What they did: `promised`, `accepted`.
    pub what: &'static str,
}

impl Picture {
    /// Arranges a trace; keeps only the last `max_rows` rows.
    #[must_use]
    pub fn of(trace: &Trace, scope: Scope, max_rows: usize) -> Self {
        Self::named(trace, scope, max_rows, Names::default())
    }

    /// The same with other names for the nodes, also in ballots.
    #[must_use]
    pub fn named(trace: &Trace, scope: Scope, max_rows: usize, names: Names) -> Self {
        let mut rows = layout::rows(trace, scope, &names);
        let cut = rows.len() > max_rows;
        let earlier = rows.drain(..rows.len().saturating_sub(max_rows)).flat_map(|row| row.events).collect();
        Self { nodes: trace.header.nodes.clone(), rows, cut, later: 0, names, earlier }
    }

    /// Ends the picture with the last answer to a client, if only late messages and their effects follow it.
    #[must_use]
    pub fn until_answered(mut self) -> Self {
        let is_late = |row: &&Row| matches!(row.shape, Shape::Arrows(_) | Shape::Marks(Mark::Knows, _));
        let late = self.rows.iter().rev().take_while(is_late).count();
        let count = |wanted: Mark| -> usize { self.rows.iter().map(|row| row.marked(wanted).len()).sum() };
        let end = self.rows.len() - late;
        let is_answer = self.rows[..end].last().is_some_and(|row| !row.marked(Mark::Answers).is_empty());
        if is_answer && count(Mark::Answers) >= count(Mark::Asked) {
            self.rows.truncate(end);
            self.later += late;
        }
        self
    }

    /// The size of a majority.
    #[must_use]
    pub fn majority(&self) -> usize {
        self.nodes.len() / 2 + 1
    }

    /// The name above a lane.
    fn name(&self, lane: usize) -> String {
        self.nodes.get(lane).map_or_else(String::new, |&node| self.names.node(node))
    }

    /// The length of the longest name, in characters.
    fn longest_name(&self) -> usize {
        (0..self.nodes.len()).map(|lane| self.name(lane).chars().count()).max().unwrap_or(0)
    }

    /// The nodes of these lanes.
    pub(super) fn nodes_of(&self, lanes: &[usize]) -> Vec<u32> {
        lanes.iter().filter_map(|&lane| self.nodes.get(lane).copied()).collect()
    }
}

impl Row {
    /// Its messages, which all have the same fate; none if it draws a local event.
    #[must_use]
    pub fn arrows(&self) -> &[Arrow] {
        match &self.shape {
            Shape::Arrows(arrows) => arrows,
            Shape::Marks(..) => &[],
        }
    }

    /// The lanes that have this mark.
    fn marked(&self, wanted: Mark) -> &[usize] {
        match &self.shape {
            Shape::Marks(mark, lanes) if *mark == wanted => lanes,
            _ => &[],
        }
    }

    /// The lane of a proposer whose own acceptor votes: it accepts, or its vote is in the majority.
    fn own(&self) -> Option<usize> {
        let to_itself = self.arrows().iter().find(|arrow| arrow.from == arrow.to);
        let counts = |arrow: &&Arrow| self.quorum.as_ref().is_some_and(|quorum| quorum.lanes.contains(&arrow.to));
        to_itself.or_else(|| self.arrows().first().filter(counts)).map(|arrow| arrow.to)
    }

    /// Whether an arrow is a vote that arrives after the majority of this row is complete.
    fn is_spare(&self, arrow: &Arrow) -> bool {
        self.quorum.as_ref().is_some_and(|quorum| !quorum.lanes.contains(&arrow.from))
    }

    /// What becomes of its messages unless they arrive: `held`, `lost ×10`.
    fn fate(&self) -> Option<String> {
        let arrow = self.arrows().iter().max_by_key(|arrow| arrow.times)?;
        let word = match arrow.fate {
            Delivery::Arrives => return None,
            Delivery::Lost => "lost",
            Delivery::Held => "held",
            Delivery::Open => "sent",
        };
        Some(if arrow.times > 1 { format!("{word} ×{}", arrow.times) } else { word.to_owned() })
    }
}
