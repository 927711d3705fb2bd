//! The run that the stage plays: the last operation in the nodes' events, as a diagram and one frame for each step.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};

use maud::{Markup, html};
use synod_lab::diagram::Picture;
use synod_lab::explain::operation::Operation;
use synod_lab::explain::outcome::Outcome;
use synod_lab::names::Names;
use synod_lab::steps::slides::{self, Slide};
use synod_lab::topics::{self, Caption};
use synod_lab::trace::{CLIENT, Event, Kind, Name, Trace};
use synod_protocol::types::Instance;

use super::super::drawing::{ballot, diagram, prose, value};
use super::super::nodes::{Caller, Nodes};
use super::tracer::{Topic, Tracer};
use super::{frame, moment, own};
use crate::control::race::trace_in;

/// How long fetched events are reused before the nodes are polled again. All open stage pages share the fetched events.
const MAX_AGE: Duration = Duration::from_millis(250);
/// The maximum number of rows in a run; a longer one is truncated at its start.
const MAX_ROWS: usize = 200;
/// A gap of this many microseconds without messages separates two elections or writes.
const SILENCE_US: u64 = 1_500_000;

/// The nodes' events, and the last rendered run of each topic.
pub(in crate::web) struct Runs {
    tracer: Tracer,
    /// The acceptors at the last refresh.
    acceptors: Vec<u32>,
    refreshed_at: Option<Instant>,
    cache: BTreeMap<Topic, Arc<Run>>,
}

/// One operation, ready to be shown.
pub(in crate::web) struct Run {
    /// Identifies the operation. It stays the same while the operation gains events.
    id: String,
    /// Identifies the current content of the run. It changes whenever the operation gains an event.
    pub(in crate::web) version: String,
    /// Whether a client still waits for its response.
    is_open: bool,
    origin: Origin,
    picture: Picture,
    pub(super) frames: Vec<Markup>,
    pub(super) slides: Vec<Slide>,
    pub(super) topic: Topic,
    /// The summary of the winning ballot and value.
    pub(super) ending: Markup,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Race,
    /// A user's own call in a topic's view.
    Call,
    Other,
}

impl Runs {
    pub(in crate::web) fn new() -> Self {
        Self { tracer: Tracer::new(), acceptors: Vec::new(), refreshed_at: None, cache: BTreeMap::new() }
    }

    /// Makes the next request poll the nodes, so that it sees the effects of a form.
    pub(in crate::web) fn expire(&mut self) {
        self.refreshed_at = None;
    }

    /// The last operation of a topic; for Paxos, in this instance if one is given.
    pub(in crate::web) fn last(
        &mut self,
        nodes: &Nodes,
        caller: &Caller,
        topic: Topic,
        instance: Option<&Instance>,
    ) -> Arc<Run> {
        // The nodes always record their roles, which is all that the view of Bully shows.
        let watched = topic.view().filter(|&topic| topic != topics::Topic::Bully);
        if self.refreshed_at.is_none_or(|at| at.elapsed() >= MAX_AGE) || watched.is_some() && !self.tracer.is_watching {
            self.tracer.is_watching = watched.is_some();
            self.tracer.refresh(nodes, caller);
            self.acceptors = nodes.acceptors(caller);
            self.refreshed_at = Some(Instant::now());
        }
        let replay = topic.view().and_then(|topic| nodes.handle.ring.topics().replay(topic));
        let ended_us = replay.as_ref().map_or(0, |(ended, _)| self.tracer.time_us(*ended));
        let mut trace = self.tracer.trace(if topic == Topic::Paxos { topic } else { Topic::Replication });
        let operation = topic.view().and_then(|topic| Operation::last_of(&trace, topic));
        // A scenario's own calls must not displace it.
        let operation =
            operation.filter(|operation| trace.events[operation.start].time_us() > ended_us + self.tracer.error_us());
        if let Some((shown, operation)) = watched.zip(operation.as_ref()) {
            let call = &trace.events[operation.start];
            let id = fingerprint((call.node, &call.text));
            return self.cached(&own::trace(operation, &trace, shown), topic, id, Origin::Call);
        }
        let requested_us = operation.map(|operation| trace.events[operation.start].time_us());
        trace.events.retain(|event| !matches!(event.name(), Name::ClientRequest | Name::ClientResponse));
        let start = match topic {
            Topic::Paxos => {
                keep_instance(&mut trace.events, instance);
                keep_acceptors(&mut trace, &self.acceptors);
                trace.events.iter().position(|event| is_paxos_call(event) || is_race_mark(event))
            }
            Topic::Replication => last_burst(&trace.events),
            Topic::View(_) if watched.is_some() => None,
            Topic::View(topic) => {
                topics::focus(&mut trace.events, topic);
                // A scenario stays on display until a fault, a requested election, or an election after an idle period.
                let fault = trace
                    .events
                    .iter()
                    .position(|event| event.time_us() > ended_us && matches!(event.kind, Kind::Crash | Kind::Start));
                let requested = requested_us.and_then(|us| trace.events.iter().position(|event| event.time_us() >= us));
                let burst = last_burst(&trace.events).filter(|&at| trace.events[at].time_us() > ended_us + SILENCE_US);
                burst.max(fault).or(requested)
            }
        };
        if let (None, Some((_, scenario))) = (start, replay) {
            return self.cached(&scenario, topic, fingerprint(ended_us), Origin::Other);
        }
        trace.events = start.map(|at| events_from(&trace.events, at)).unwrap_or_default();
        let first = trace.events.iter().find(|event| !event.clock.is_empty());
        // Identify a race by its ID instead of by its first event, because the apparent order of two proposers may
        // change between polls.
        let race = trace.events.iter().filter(|event| is_race_mark(event)).map(Event::remark).min();
        let origin = if race.is_some() { Origin::Race } else { Origin::Other };
        let id = race.map_or_else(|| fingerprint(first.map(|event| (event.node, &event.clock))), fingerprint);
        end_before_faults(&mut trace.events);
        arrange_race(&mut trace);
        self.cached(&trace, topic, id, origin)
    }

    fn cached(&mut self, trace: &Trace, topic: Topic, id: String, origin: Origin) -> Arc<Run> {
        // Exclude the events' times from the version, because they are estimates that change between polls.
        let events = Vec::from_iter(trace.events.iter().map(|event| (event.node, event.kind, &event.clock)));
        let version = fingerprint((&id, &trace.header.nodes, events));
        let known = self.cache.remove(&topic).filter(|run| run.version == version);
        let run = known.unwrap_or_else(|| Arc::new(Run::of(trace, topic, id, version, origin)));
        self.cache.insert(topic, Arc::clone(&run));
        run
    }
}

impl Run {
    fn of(trace: &Trace, topic: Topic, id: String, version: String, origin: Origin) -> Self {
        let mut pending = PendingProposals::default();
        trace.events.iter().for_each(|event| _ = pending.track(event));
        let is_open = !pending.0.is_empty();
        let mut picture = Picture::brief(trace, MAX_ROWS, Names::default());
        let mut slides = slides::of(trace, &mut picture);
        let moments = topic.fields().map(|_| topics::moments(trace, &picture)).unwrap_or_default();
        let moments = Vec::from_iter(slides.iter().filter_map(|slide| moments.get(slide.rows.end - 1).cloned()));
        for (Slide { step, .. }, moment) in slides.iter_mut().zip(&moments) {
            if let Some(Caption { what, why, .. }) = moment.caption.clone() {
                (step.what, step.why) = (what, why);
            }
        }
        let (mut frames, mut wanted) = (Vec::new(), BTreeMap::new());
        for (at, Slide { step, .. }) in slides.iter().enumerate() {
            let proposals =
                step.events.iter().filter_map(|&at| trace.events.get(at)).filter(|event| is_proposal(event));
            wanted.extend(proposals.filter_map(|event| event.node.zip(event.about.value.as_deref())));
            frames.push(frame::draw_step(&slides, &moments, at, &picture.nodes, &wanted, topic));
        }
        let conclusion = || moments.last()?.caption.as_ref().map(|caption| html! { (caption.what) });
        let ending = Outcome::of(trace)
            .map(|outcome| ending(&outcome, origin == Origin::Race))
            .or_else(conclusion)
            .unwrap_or_default();
        Self { id, version, is_open, origin, picture, frames, slides, topic, ending }
    }

    /// Renders the diagram with one step marked, the same diagram as plain text, and the frames as templates for the
    /// page's script.
    pub(in crate::web) fn draw(&self, marked: Option<usize>) -> Markup {
        html! {
            div id="run" data-id=(self.id) data-version=(self.version) data-open=(self.is_open)
                data-own=(self.origin == Origin::Call) {
                @if self.frames.is_empty() {
                    p class="empty" {
                        @if self.topic.view().is_some() {
                            "Choose a scenario above, or try it yourself. The messages appear here, also from a shell."
                        } @else {
                            "Nothing has happened yet. The next operation appears here, even if a shell starts it."
                        }
                    }
                } @else {
                    (diagram(&self.picture, marked))
                    details class="events spoiler" {
                        summary { "Text version" }
                        ol {
                            @for Slide { step, .. } in &self.slides {
                                li { (prose(&format!("{} {}", step.what, step.why), &self.picture.nodes)) }
                            }
                        }
                    }
                    p data-ending hidden { (self.ending) }
                    @for (at, frame) in self.frames.iter().enumerate() {
                        template {
                            (frame)
                            @if self.topic.view().is_none() { div data-for="xray" { (moment::draw(self, at)) } }
                        }
                    }
                }
            }
        }
    }
}

/// Renders the summary of the outcome. In a race, the summary calls the proposers A and B, as the race's button does.
fn ending(outcome: &Outcome, is_race: bool) -> Markup {
    let name = |node: u32| match outcome.proposers.iter().position(|proposer| *proposer == node) {
        Some(at @ (0 | 1)) if is_race => ["A", "B"][at].to_owned(),
        _ => Names::default().node(node),
    };
    let (round, owner) = outcome.ballot;
    let winner = if outcome.proposers.contains(&owner) { owner } else { CLIENT };
    html! {
        (name(winner)) "'s ballot " (ballot(&format!("{round}.{owner}"))) " won, with "
        (name(outcome.origin)) "'s value " (value(&outcome.value)) "."
    }
}

fn is_proposal(event: &Event) -> bool {
    event.is_a(Kind::Call, Name::Propose)
}

fn is_paxos_call(event: &Event) -> bool {
    is_proposal(event) || event.is_manual_call()
}

/// Whether the event is one of the marks that a race leaves in the traces of its proposers.
fn is_race_mark(event: &Event) -> bool {
    event.is_a(Kind::Note, Name::Mark)
}

fn fingerprint(value: impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// If the trace begins with a race, reorders the race's events as the shell shows them. The events of later proposals
/// stay after the race.
fn arrange_race(trace: &mut Trace) {
    let all = trace.events.len();
    let proposals: Vec<usize> = (0..all).filter(|&at| is_paxos_call(&trace.events[at])).collect();
    // A race has one or two proposals, so try both possible ends, the longer first.
    for end in [2, 1].map(|count| proposals.get(count).copied().unwrap_or(all)) {
        if let Some(mut race) = trace_in(&Trace { header: trace.header.clone(), events: trace.events[..end].to_vec() })
        {
            race.events.extend(if end < all { events_from(&trace.events, end) } else { Vec::new() });
            *trace = race;
            return;
        }
    }
}

/// The nodes whose proposals are still pending.
#[derive(Default)]
struct PendingProposals(Vec<Option<u32>>);

impl PendingProposals {
    /// Tracks the next event. Returns `false` for a response that matches no pending proposal.
    fn track(&mut self, event: &Event) -> bool {
        if is_proposal(event) {
            self.0.push(event.node);
        } else if matches!(event.kind, Kind::Crash | Kind::Start) {
            self.0.retain(|node| *node != event.node);
        } else if event.is_a(Kind::Tell, Name::Answered) {
            let Some(at) = self.0.iter().position(|node| *node == event.node) else { return false };
            self.0.remove(at);
        }
        true
    }
}

/// Keeps the events of one instance: the given one, or that of the last proposal.
fn keep_instance(events: &mut Vec<Event>, instance: Option<&Instance>) {
    let last = || events.iter().rfind(|event| is_paxos_call(event))?.about.instance.clone();
    let instance = instance.map(ToString::to_string).or_else(last);
    let has_races = instance.as_deref() == Some(Instance::default().as_str());
    events.retain(|event| has_races || !is_race_mark(event));
    // A response to a client does not name its instance, so match each response to a pending proposal.
    let mut pending = PendingProposals::default();
    let mut called = BTreeSet::new();
    events.retain(|event| {
        // A node that ignores a call does not name the instance either.
        let is_shown = event.about.instance.is_none() || event.about.instance == instance;
        if event.is_manual_call() {
            _ = if is_shown { called.insert(event.node) } else { called.remove(&event.node) };
        }
        is_shown && (event.name() != Name::Ignored || called.contains(&event.node)) && pending.track(event)
    });
}

/// Truncates a run at the first crash or start after all its proposals have completed.
fn end_before_faults(events: &mut Vec<Event>) {
    let Some(last) = events.iter().rposition(is_paxos_call) else { return };
    let mut pending = PendingProposals::default();
    let end = events.iter().enumerate().position(|(at, event)| {
        let is_over = at > last && pending.0.is_empty();
        pending.track(event);
        is_over && matches!(event.kind, Kind::Crash | Kind::Start)
    });
    events.truncate(end.unwrap_or(events.len()));
}

/// Removes the nodes that are not acceptors, such as learners. They must not count for the size of a majority.
fn keep_acceptors(trace: &mut Trace, acceptors: &[u32]) {
    let is_kept: Vec<bool> = trace.header.nodes.iter().map(|node| acceptors.contains(node)).collect();
    trace.header.nodes.retain(|node| acceptors.contains(node));
    trace.events.retain(|event| event.node.is_some_and(|node| acceptors.contains(&node)));
    for event in &mut trace.events {
        event.clock =
            event.clock.iter().zip(&is_kept).filter_map(|(count, is_kept)| is_kept.then_some(*count)).collect();
    }
}

/// The index at which the last burst of messages begins: the first event after an idle period.
fn last_burst(events: &[Event]) -> Option<usize> {
    let last = events.iter().rposition(|event| event.kind == Kind::Receive)?;
    let is_silence = |pair: &[Event]| pair[1].time_us().saturating_sub(pair[0].time_us()) > SILENCE_US;
    Some(events[..=last].windows(2).rposition(is_silence).map_or(0, |before| before + 1))
}

/// Returns the events from `start` on, after their [`context`].
fn events_from(events: &[Event], start: usize) -> Vec<Event> {
    [&context(&events[..start]), &events[start..]].concat()
}

/// What these events leave behind: the last state of each running node, and the crash of each other one.
pub(super) fn context(events: &[Event]) -> Vec<Event> {
    let mut last = BTreeMap::new();
    for event in events {
        if event.kind == Kind::Crash || event.name() == Name::State {
            last.insert(event.node, event);
        } else if event.kind == Kind::Start || last.get(&event.node).is_some_and(|it| it.kind == Kind::Crash) {
            last.remove(&event.node);
        }
    }
    last.into_values().cloned().collect()
}
