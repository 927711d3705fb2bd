//! Delivers the proposers' messages one at a time, and reads the effect of each from the nodes' traces.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use synod_lab::trace::merge;
use synod_lab::trace::{Event, Kind as TraceKind, Name, Trace};
use synod_protocol::delivery::Kind;
use synod_protocol::types::{Instance, NodeId, Value};

use super::order::{self, Turn};
use super::{Acceptors, Line, Observer, timed_out};
use crate::api::{MAX_EVENTS, Released, TracePage};
use crate::control::{Error, Nodes, STEP_TIMEOUT, numbers, poll};

/// The gates open by themselves after this time, in case the controlling process is killed. A long race renews the
/// timeout.
const GATE_MS: u32 = 40_000;
const RENEWAL: Duration = Duration::from_secs(5);
/// The approximate number of recent events that an endless livelock keeps.
const MAX_KEPT: usize = 20_000;

/// A race in progress. Dropping it opens all gates.
pub(super) struct Schedule<'a, N: Nodes> {
    nodes: &'a N,
    observer: &'a mut dyn Observer,
    proposers: &'a [NodeId],
    acceptors: &'a Acceptors,
    began: Instant,
    renewed: Instant,
    turn: Turn,
    /// The proposer whose turn it is.
    acting: Option<NodeId>,
    /// The number of the next event to read at each node.
    next: BTreeMap<NodeId, u64>,
    /// The nodes on which tracing was enabled only for this race.
    switched_on: Vec<NodeId>,
    /// The nodes' trace events, in the order in which they were read.
    events: Vec<Event>,
    /// The lines of the narration. Each is paired with the number of events that had been read when the line was added.
    lines: Vec<(String, usize)>,
}

impl<'a, N: Nodes> Schedule<'a, N> {
    pub(super) fn begin(
        nodes: &'a N,
        observer: &'a mut dyn Observer,
        proposers: &'a [NodeId],
        acceptors: &'a Acceptors,
    ) -> Result<Self, Error> {
        let (began, (next, switched_on, events, lines)) = (Instant::now(), Default::default());
        let turn = Turn { race: jiff::Timestamp::now().as_millisecond(), number: 0 };
        let mut schedule = Self {
            nodes,
            observer,
            proposers,
            acceptors,
            began,
            renewed: began,
            turn,
            acting: None,
            next,
            switched_on,
            events,
            lines,
        };
        schedule.close_gates()?;
        for &node in &acceptors.up {
            let page: TracePage = schedule.call(node, "lab.trace", &(0, 0))?;
            schedule.next.insert(node, page.last);
            if !page.on {
                schedule.switched_on.push(node);
                let _: IgnoredAny = schedule.call(node, "lab.trace.switch", &(true,))?;
            }
        }
        Ok(schedule)
    }

    /// Makes a node start its first ballot.
    pub(super) fn propose(&mut self, node: NodeId, value: &Value) -> Result<(), Error> {
        self.give_turn(node)?;
        let _: IgnoredAny = self.call(node, "lab.propose", &(value,))?;
        self.wait_for(node, &format!("node {node} to begin a ballot"), |event| event.name() == Name::Propose).map(drop)
    }

    /// Delivers a proposer's oldest held message of one kind to each of the given acceptors, and delivers their
    /// responses. The proposer's own acceptor is served first, and receives only Accepts. Returns the ballot of the
    /// messages.
    pub(super) fn deliver(&mut self, from: NodeId, kind: Kind, to: &[NodeId]) -> Result<String, Error> {
        let own = (kind == Kind::Accept && to.contains(&from)).then_some(from);
        self.deliver_each(from, kind, own.into_iter().chain(to.iter().copied().filter(|to| *to != from)))
    }

    /// Like [`Self::deliver`], for Accepts that will be rejected. The proposer's own acceptor is served last. A diagram
    /// does not show that acceptor's Reject, so if it came first, the ballot would seem to end for no reason.
    pub(super) fn deliver_too_late(&mut self, from: NodeId, to: &[NodeId]) -> Result<String, Error> {
        let own = to.contains(&from).then_some(from);
        self.deliver_each(from, Kind::Accept, to.iter().copied().filter(|to| *to != from).chain(own))
    }

    /// Delivers the messages that are still held, proposer by proposer, the oldest first.
    pub(super) fn deliver_the_rest(&mut self) -> Result<(), Error> {
        for &from in self.proposers {
            self.read_all(from)?;
            let of =
                |kind| self.events.iter().filter(move |event| event.kind == kind && event.node == Some(from.number()));
            let released: BTreeSet<_> = of(TraceKind::Release).map(|event| &event.message).collect();
            let held = of(TraceKind::Hold).filter(|event| !released.contains(&event.message));
            let gate = |event: &Event| Some((event.title().to_lowercase().parse().ok()?, NodeId::new(event.peer?)?));
            for (kind, to) in held.filter_map(gate).collect::<Vec<_>>() {
                self.deliver_one(from, kind, to)?;
            }
        }
        Ok(())
    }

    /// Adds a line about the events so far to the narration.
    pub(super) fn narrate(&mut self, line: String) {
        self.observer.told(&line);
        self.lines.push((line, self.events.len()));
    }

    pub(super) fn wants_another_round(&mut self) -> bool {
        let too_many = self.events.len().saturating_sub(MAX_KEPT);
        self.events.drain(..too_many);
        self.lines.retain(|(_, read)| *read >= too_many);
        self.lines.iter_mut().for_each(|(_, read)| *read -= too_many);
        self.observer.wants_another_round()
    }

    /// The trace and the narration.
    pub(super) fn end(mut self) -> Result<(Trace, Vec<Line>), Error> {
        self.acceptors.up.iter().try_for_each(|&node| self.read(node))?;
        let (trace, causes) =
            order::arrange(numbers(&self.acceptors.all), &numbers(&self.acceptors.down), &self.events);
        let line = |(text, read)| Line {
            text,
            events: causes.iter().rposition(|cause| *cause < Some(read)).map_or(0, |last| last + 1),
        };
        Ok((trace, self.lines.drain(..).map(line).collect()))
    }

    fn close_gates(&mut self) -> Result<(), Error> {
        self.renewed = Instant::now();
        for &from in &self.acceptors.up {
            // Hold Learn messages too. A learner polls its peers on a timer, and would otherwise learn the chosen value
            // at a random moment.
            let kinds = [Kind::Learn, Kind::Prepare, Kind::Accept, Kind::Commit];
            for kind in if self.proposers.contains(&from) { &kinds } else { &kinds[..1] } {
                for to in self.acceptors.all.iter().filter(|to| **to != from || *kind == Kind::Accept) {
                    let _: IgnoredAny = self.call(from, "lab.gate.hold", &(kind.name(), to, GATE_MS))?;
                }
            }
        }
        Ok(())
    }

    /// Writes a mark into a proposer's trace to record that this proposer acts next. Other readers of the traces use
    /// the marks to order the race's events.
    fn give_turn(&mut self, node: NodeId) -> Result<(), Error> {
        if self.acting.replace(node) != Some(node) {
            self.turn.number += 1;
            let _: IgnoredAny = self.call(node, "lab.trace.mark", &(self.turn.to_string(),))?;
        }
        Ok(())
    }

    fn deliver_each(&mut self, from: NodeId, kind: Kind, to: impl Iterator<Item = NodeId>) -> Result<String, Error> {
        if self.renewed.elapsed() > RENEWAL {
            self.close_gates()?;
            // Read the traces now, because a node keeps only its most recent events.
            self.acceptors.up.iter().try_for_each(|&node| self.read(node))?;
        }
        let mut ballot = None;
        for to in to {
            ballot = self.deliver_one(from, kind, to)?.about.ballot;
        }
        // In a single-node cluster the proposer sends no Prepare, so no message reveals its ballot. Assume round 1.
        Ok(ballot.unwrap_or_else(|| format!("1.{from}")))
    }

    /// Delivers one held message. Returns the trace event of the response, or the event of the message's loss if the
    /// receiver is down.
    fn deliver_one(&mut self, from: NodeId, kind: Kind, to: NodeId) -> Result<Event, Error> {
        self.give_turn(from)?;
        let name = kind.name();
        self.wait(&format!("node {from} to send its {name} to {to}"), |schedule| {
            let answer: Released = schedule.call(from, "lab.gate.release", &(name, to, 1))?;
            Ok((answer.released > 0).then_some(()))
        })?;
        let what = format!("node {to} to respond to the {name} from {from}");
        if kind == Kind::Commit && self.acceptors.up.contains(&to) {
            // A proposer ignores the response to its Commit, so only the receiver's trace has it.
            self.read(from)?;
            return self.wait_for(to, &what, |event| event.is_a(TraceKind::Send, Name::Committed));
        }
        // Ignore the sender's events until it has released this message. Earlier unread events come from its role as an
        // acceptor.
        let mut has_left = to == from;
        let end = self.wait_for(from, &what, |event| {
            has_left |= event.kind == TraceKind::Release;
            has_left && event.peer == Some(to.number()) && matches!(event.kind, TraceKind::Receive | TraceKind::Lose)
        })?;
        if (end.kind == TraceKind::Lose) != self.acceptors.down.contains(&to) {
            let text = format!("node {to} stopped or started during the race; the gates are open again; try again");
            return Err(Error::Unknown(text));
        }
        Ok(end)
    }

    /// Reads a node's trace events until one satisfies the predicate.
    fn wait_for(
        &mut self,
        node: NodeId,
        what: &str,
        mut is_wanted: impl FnMut(&Event) -> bool,
    ) -> Result<Event, Error> {
        self.wait(what, |schedule| {
            let known = schedule.events.len();
            schedule.read(node)?;
            Ok(schedule.events[known..].iter().find(|event| is_wanted(event)).cloned())
        })
    }

    fn wait<T>(
        &mut self,
        what: &str,
        mut check: impl FnMut(&mut Self) -> Result<Option<T>, Error>,
    ) -> Result<T, Error> {
        let text = "interrupted; the gates are open again; a value already proposed may still be chosen";
        let check = || if self.observer.is_interrupted() { Err(Error::Unknown(text.to_owned())) } else { check(self) };
        poll(STEP_TIMEOUT, check)?.ok_or_else(|| timed_out(what))
    }

    /// Reads the events of a node, including all effects of the messages that it has received.
    fn read_all(&mut self, node: NodeId) -> Result<(), Error> {
        // The `status` call acts as a barrier: the driver responds only after it has carried out all earlier steps.
        let _: IgnoredAny = self.call(node, "status", &(Instance::default(),))?;
        self.read(node)
    }

    /// Reads the events that a node has recorded since the last read.
    fn read(&mut self, node: NodeId) -> Result<(), Error> {
        loop {
            let since = self.next.get(&node).copied().unwrap_or(0);
            let page: TracePage = self.call(node, "lab.trace", &(since, MAX_EVENTS))?;
            self.next.insert(node, page.next);
            let now_us = i64::try_from(self.began.elapsed().as_micros()).unwrap_or(i64::MAX);
            let (offset_us, is_last) =
                (now_us.saturating_sub_unsigned(page.now_us), page.events.len() < MAX_EVENTS as usize);
            for event in page.events.into_iter().map(|row| merge::event(&[], node.number(), offset_us, row)) {
                if order::is_restart(&event) {
                    return Err(Error::Unknown(format!("node {node} was restarted during the race; try again")));
                }
                self.events.extend(Some(event).filter(order::is_race_event));
            }
            if is_last {
                return Ok(());
            }
        }
    }

    fn call<T: DeserializeOwned>(&self, node: NodeId, method: &str, params: &impl Serialize) -> Result<T, Error> {
        self.nodes.call(node, method, params).map_err(|error| Error::Call(node, error))
    }
}

impl<N: Nodes> Drop for Schedule<'_, N> {
    fn drop(&mut self) {
        // Errors are ignored. A node that does not respond is either down and has no gates, or its gates will expire.
        for &node in &self.acceptors.up {
            _ = self.call::<IgnoredAny>(node, "lab.gate.clear", &());
        }
        for &node in &self.switched_on {
            _ = self.call::<IgnoredAny>(node, "lab.trace.switch", &(false,));
        }
    }
}
