//! The textbook races between two proposers, played deterministically on real nodes.
//!
//! The cases are those of the usual Paxos lecture. When the second proposer starts, the first value is already chosen
//! (`A_wins`), is not chosen but visible to it (`B_wins`), or is neither chosen nor visible (`BB_wins`). The outcome
//! depends on message order, so a race controls that order:
//!
//! - `cases` defines the delivery order and the narration of each case.
//! - `schedule` holds every message at its sender's gate, releases one, and waits for the response. The proposers use
//!   no timeouts, so each node sees the same messages in the same order however slow the machine is.
//! - `order` merges the nodes' events into one trace, without unrelated events.
//!
//! A race needs the instance `default` to be unused. If a node has voted in it, the race resets that instance first.
//!
//! *Caveat*: a race does not lock the lab. A client that proposes during a race interferes with it, and the race fails.

mod cases;
mod order;
mod schedule;

use std::collections::BTreeMap;

pub use order::arrange_in;
pub use order::trace_in;
use schedule::Schedule;
use serde::Serialize;
use serde::de::IgnoredAny;
use synod_lab::names::Names;
use synod_lab::trace::Trace;
use synod_protocol::types::{Instance, NodeId, Value};
use synod_protocol::values::shown;

use super::{Error, Nodes, STEP_TIMEOUT, agreed_statuses, call_all, numbers, poll, statuses};
use crate::api::{GateRow, InstanceRow, LinkRow, Status};
use crate::rpc::xray;

/// The maximum number of rounds of a finite livelock.
pub const MAX_ROUNDS: u32 = 50;

/// Which race is played.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Case {
    /// One proposer, alone.
    Single,
    /// The first value is chosen before the second proposer starts.
    AWins,
    /// The first value is not chosen, but the second proposer sees it.
    BWins,
    /// The first value is not chosen, and the second proposer does not see it.
    BBWins,
    /// The proposers pre-empt each other.
    Livelock(Rounds),
}

/// How long a livelock lasts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rounds {
    /// The livelock ends after this many rejected ballots, from 1 to [`MAX_ROUNDS`].
    Count(u32),
    /// The livelock continues while [`Observer::wants_another_round`] returns `true`.
    Forever,
}

/// A race to be played.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Race {
    /// The case to play.
    pub case: Case,
    /// The nodes that propose, in the order in which they begin. [`Case::Single`] uses only the first.
    pub proposers: [NodeId; 2],
    /// Their values.
    pub values: [Value; 2],
}

/// Receives a race's progress while it runs. `()` ignores it.
pub trait Observer {
    /// Receives the line that reports a reset of the instance `default`, before the narration begins.
    fn instance_reset(&mut self, _line: &str) {}

    /// Receives the next line of the narration.
    fn told(&mut self, _line: &str) {}

    /// Whether to abort the race.
    fn is_interrupted(&self) -> bool {
        false
    }

    /// Whether a livelock of [`Rounds::Forever`] continues. This may block for up to ten seconds.
    fn wants_another_round(&mut self) -> bool {
        false
    }
}

impl Observer for () {}

/// A finished race: all nodes that are up have learned the value, and have written their decided files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Played {
    /// The narration, in a few sentences.
    pub narration: Vec<Line>,
    /// The proposers' responses, in order.
    pub answers: Vec<Answer>,
    /// The chosen value, formatted for display.
    pub value: String,
    /// The chosen value, with its type.
    pub chosen: Value,
    /// The acceptors that were down.
    pub down: Vec<NodeId>,
    /// The events of this race, without unrelated events. Only their times differ between runs. For a very long
    /// livelock, only the last events are kept.
    pub trace: Trace,
}

/// A line of the narration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Line {
    /// The sentences.
    pub text: String,
    /// The number of trace events that precede this line of the narration.
    pub events: usize,
}

/// A proposer's response to its client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Answer {
    /// The proposer.
    pub node: NodeId,
    /// The chosen value, formatted for display.
    pub value: String,
    /// The ballot in which the proposer learned it: `2.8001`.
    pub ballot: String,
    /// Whether the chosen value is the one that this proposer's client proposed.
    pub yours: bool,
}

/// The acceptors, in ascending order.
#[derive(Debug, Clone)]
struct Acceptors {
    all: Vec<NodeId>,
    up: Vec<NodeId>,
    down: Vec<NodeId>,
}

impl Rounds {
    const DEFAULT: Self = Self::Count(9);
}

impl Default for Rounds {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl Case {
    /// All cases, in the order of the lecture.
    pub(crate) const ALL: [Self; 5] =
        [Self::Single, Self::AWins, Self::BWins, Self::BBWins, Self::Livelock(Rounds::DEFAULT)];

    /// Its name, which is also that of its command.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Single => "single",
            Self::AWins => "A_wins",
            Self::BWins => "B_wins",
            Self::BBWins => "BB_wins",
            Self::Livelock(_) => "livelock",
        }
    }

    /// The case with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|case| case.name() == name)
    }
}

impl Race {
    /// Plays the race in the instance `default`, which it resets first if a node has voted in it. However it ends, it
    /// leaves no gate closed.
    ///
    /// # Errors
    /// A proposer or a majority is down, or a link is broken: then nothing was done. Or the race was interrupted, or a node failed during it.
    pub fn play(&self, nodes: &impl Nodes, observer: &mut dyn Observer) -> Result<Played, Error> {
        let acceptors = self.acceptors(nodes)?;
        check_network(nodes, |_| true)?;
        reset_if_used(nodes, self.proposers[0], &voting_statuses(nodes, &acceptors)?, observer)?;
        let mut schedule = Schedule::begin(nodes, observer, self.active_proposers(), &acceptors)?;
        let chosen = cases::play(self, &acceptors, &mut schedule)?;
        schedule.deliver_the_rest()?;
        wait_until_all_learned(nodes, &acceptors, chosen)?;
        let (trace, narration) = schedule.end()?;
        let (value, answers) = (shown(chosen), trace.events.iter().filter(|event| order::is_answer(event)));
        let answers = answers.filter_map(|event| {
            let at = self.proposers.iter().position(|node| Some(node.number()) == event.node)?;
            let (node, ballot) = (self.proposers[at], event.about.ballot.clone()?);
            Some(Answer { node, value: value.clone(), ballot, yours: self.values[at] == *chosen })
        });
        Ok(Played {
            narration,
            answers: answers.collect(),
            value,
            chosen: chosen.clone(),
            down: acceptors.down.clone(),
            trace,
        })
    }

    /// Prepares the instance `default` for a caller that runs the two proposers itself. Links may be delayed.
    ///
    /// # Errors
    /// A proposer or a majority is down, or messages are held or lost.
    pub fn prepare(&self, nodes: &impl Nodes, observer: &mut dyn Observer) -> Result<(), Error> {
        let acceptors = self.acceptors(nodes)?;
        // Refuse cut or lossy links, because a reset must reach every node.
        check_network(nodes, |link| link.cut || link.drop_percent.is_some())?;
        reset_if_used(nodes, self.proposers[0], &voting_statuses(nodes, &acceptors)?, observer)
    }

    /// The proposers that take part in the race.
    fn active_proposers(&self) -> &[NodeId] {
        if self.case == Case::Single { &self.proposers[..1] } else { &self.proposers }
    }

    /// Fails if these nodes could not play the race even with all links healed. This check changes nothing.
    pub(crate) fn check_nodes(&self, nodes: &impl Nodes) -> Result<(), Error> {
        self.acceptors(nodes).map(|_| ())
    }

    /// The acceptors of the race, if its proposers can propose and a majority is up.
    fn acceptors(&self, nodes: &impl Nodes) -> Result<Acceptors, Error> {
        if matches!(self.active_proposers(), [first, second] if first == second) {
            return Err(Error::Usage("a race needs two different nodes".to_owned()));
        }
        if matches!(self.case, Case::Livelock(Rounds::Count(count)) if !(1..=MAX_ROUNDS).contains(&count)) {
            return Err(Error::Usage(format!("the number of rounds must be from 1 to {MAX_ROUNDS}")));
        }
        let statuses = statuses(nodes)?;
        let all = xray::acceptors(statuses.values()).to_vec();
        for node in self.active_proposers() {
            if !nodes.all().contains(node) {
                return Err(Error::Usage(format!("unknown node {node}; the nodes are {}", list(&nodes.all()))));
            }
            let down = || format!("node {node} is down and cannot propose; run 'start {node}' or choose another node");
            let status = statuses.get(node).ok_or_else(|| Error::Unavailable(down()))?;
            if status.mode != "lab" {
                return Err(Error::Refused(format!("node {node} is a production node; races need lab nodes")));
            }
            if !all.contains(node) {
                return Err(Error::Refused(format!("{node} is not an acceptor; the acceptors are {}", list(&all))));
            }
        }
        let (up, down) = all.iter().partition(|node| statuses.contains_key(node));
        let acceptors = Acceptors { all, up, down };
        let (all, majority) = (acceptors.all.len(), acceptors.majority());
        if all < 3 && self.case != Case::Single {
            return Err(Error::Refused(format!("a race needs at least 3 nodes; the cluster has {all}")));
        }
        if acceptors.up.len() < majority {
            let down = are_down(&acceptors.down);
            let text = format!("a race needs a majority ({majority} of {all} nodes), but {down}; run 'start <port>'");
            return Err(Error::Unavailable(text));
        }
        Ok(acceptors)
    }
}

impl Acceptors {
    const fn majority(&self) -> usize {
        self.all.len() / 2 + 1
    }
}

fn check_network(nodes: &impl Nodes, disturbs: fn(&LinkRow) -> bool) -> Result<(), Error> {
    let links: BTreeMap<NodeId, Vec<LinkRow>> = call_all(nodes, "lab.link.list", &())?;
    if let Some((from, link)) =
        links.iter().find_map(|(from, links)| Some((from, links.iter().find(|link| disturbs(link))?)))
    {
        let text = format!(
            "a race needs healthy links, but {from} → {} is faulty ({}); run 'heal' first",
            link.to,
            link.fault()
        );
        return Err(Error::Refused(text));
    }
    let gates: BTreeMap<NodeId, Vec<GateRow>> = call_all(nodes, "lab.gate.list", &())?;
    let Some((node, _)) = gates.iter().find(|(_, gates)| !gates.is_empty()) else { return Ok(()) };
    Err(Error::Refused(format!("node {node} is holding messages ('hold' or another race); run 'restart' first")))
}

/// The status of each acceptor that is up, once all of them vote.
fn voting_statuses(nodes: &impl Nodes, acceptors: &Acceptors) -> Result<BTreeMap<NodeId, Status>, Error> {
    // A node that has just started may still be checking with its peers whether it has lost state.
    let votes = |status: &Status| status.memory.forgotten.is_empty() && !status.memory.empty;
    let all_vote = |all: &BTreeMap<NodeId, Status>| acceptors.up.iter().filter_map(|node| all.get(node)).all(votes);
    let mut statuses = poll(STEP_TIMEOUT, || Ok(Some(agreed_statuses(nodes)?).filter(all_vote)))?.ok_or_else(|| {
        Error::Unavailable("a node is recovering lost state and cannot vote yet; see 'status'".to_owned())
    })?;
    statuses.retain(|node, _| acceptors.up.contains(node));
    Ok(statuses)
}

/// If any acceptor has state in the instance `default`, resets the instance through the node `via`. Then waits until
/// all running acceptors have applied the reset.
///
/// Acceptors that are down need no check. If one of them has accepted a value, a majority promised first, and that
/// majority includes a running acceptor.
fn reset_if_used(
    nodes: &impl Nodes,
    via: NodeId,
    statuses: &BTreeMap<NodeId, Status>,
    observer: &mut dyn Observer,
) -> Result<(), Error> {
    let rows = || statuses.iter().filter_map(|(node, status)| Some((node, default_instance_row(status)?)));
    let decided = rows().find_map(|(_, row)| row.value.as_ref());
    let promised = rows().find_map(|(node, row)| Some((node, row.promised_ballot?)));
    let why = match (decided, promised) {
        (Some(value), _) => format!("'{}' was chosen", shown(value)),
        (None, Some((node, ballot))) => format!("{node} had promised {ballot}"),
        (None, None) => return Ok(()),
    };
    let _: IgnoredAny = nodes.call(via, "lab.reset", &()).map_err(|error| Error::Call(via, error))?;
    agreed_statuses(nodes)?;
    observer.instance_reset(&format!("Reset the instance 'default' ({why}); all other data is kept."));
    Ok(())
}

fn wait_until_all_learned(nodes: &impl Nodes, acceptors: &Acceptors, chosen: &Value) -> Result<(), Error> {
    for &node in &acceptors.up {
        let decided = poll(STEP_TIMEOUT, || {
            let status = nodes.call(node, "status", &(Instance::default(),));
            let status: Status = status.map_err(|error| Error::Call(node, error))?;
            let has_written = status.counters.get("files_pending") == Some(&0);
            Ok(default_instance_row(&status).and_then(|row| row.value.clone()).filter(|_| has_written))
        })?;
        let decided =
            decided.ok_or_else(|| timed_out(&format!("node {node} to learn the value and write its decided file")))?;
        if decided != *chosen {
            let text =
                format!("node {node} learned '{}', but this race should choose '{}'", shown(&decided), shown(chosen));
            return Err(Error::Refused(text));
        }
    }
    Ok(())
}

fn default_instance_row(status: &Status) -> Option<&InstanceRow> {
    status.instances.first().filter(|row| row.instance == Instance::default())
}

fn timed_out(what: &str) -> Error {
    Error::Unknown(format!("timed out waiting for {what}; the gates are open again; try again"))
}

/// Formats nodes as a list: `8000, 8001 and 8002`.
fn list(nodes: &[NodeId]) -> String {
    Names::default().list(&numbers(nodes))
}

fn are_down(nodes: &[NodeId]) -> String {
    format!("{} {} down", list(nodes), if nodes.len() == 1 { "is" } else { "are" })
}
