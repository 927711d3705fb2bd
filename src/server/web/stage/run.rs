//! The run that the stage plays: the last operation in the nodes' events, as a diagram and one frame for each step.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};

use maud::{Html, html};
use synod_lab::diagram::Picture;
use synod_lab::explain::history::{self, PendingProposals, context};
use synod_lab::explain::operation::Operation;
use synod_lab::explain::outcome::Outcome;
use synod_lab::names::{Names, client_lane, is_client};
use synod_lab::rules::{self, AGREEMENT, Violation};
use synod_lab::steps::slides::{self, Slide};
use synod_lab::topics::{self, Caption};
use synod_lab::trace::{CLIENT, Event, Kind, Name, Trace, since_restart};
use synod_protocol::types::Instance;

use super::super::drawing::{ballot, diagram, prose, value};
use super::super::nodes::{Caller, Nodes};
use super::tracer::{Topic, Tracer};
use super::{frame, moment, own};
use crate::control::race::arrange_in;

/// How long fetched events are reused before the nodes are polled again. All open stage pages share the fetched events.
const MAX_AGE: Duration = Duration::from_millis(250);
/// The maximum number of rows in a run; a longer one is truncated at its start.
const MAX_ROWS: usize = 200;
/// A gap of this many microseconds without messages separates two elections or writes.
const SILENCE_US: u64 = 1_500_000;

/// The nodes' events, and the last rendered run of each topic.
pub(in crate::web) struct Runs {
    tracer: Tracer,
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
    /// In a Paxos instance: the number of clients' calls.
    calls: Option<usize>,
    origin: Origin,
    picture: Picture,
    pub(super) frames: Vec<Html>,
    pub(super) slides: Vec<Slide>,
    pub(super) topic: Topic,
    /// The summary of the winning ballot and value.
    pub(super) ending: Html,
    /// The broken rules, and the gaps in the record.
    notes: Vec<String>,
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
        Self { tracer: Tracer::new(), refreshed_at: None, cache: BTreeMap::new() }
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
            self.refreshed_at = Some(Instant::now());
        }
        if topic == Topic::Paxos {
            return self.history(instance);
        }
        let replay = topic.view().and_then(|topic| nodes.handle.ring.topics().replay(topic));
        let ended_us = replay.as_ref().map_or(0, |(ended_us, _)| *ended_us);
        let mut trace = self.tracer.others();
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
            Topic::Paxos | Topic::Replication => last_burst(&trace.events),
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
        self.cached(&trace, topic, first_event_id(&trace), Origin::Other)
    }

    /// The history of a Paxos instance: the given one, or that of the last call.
    fn history(&mut self, instance: Option<&Instance>) -> Arc<Run> {
        let record = self.tracer.paxos();
        let current = since_restart(&record.events, None);
        let instance = instance.map(Instance::as_str).or_else(|| history::last_instance(&current));
        let mut trace = history::of(&record, instance.unwrap_or(Instance::DEFAULT));
        // Identify a race by its ID instead of by its first event, because the apparent order of two proposers may
        // change between polls.
        let race = trace.events.iter().filter(|event| event.is_race_mark()).map(Event::remark).min();
        let origin = if race.is_some() { Origin::Race } else { Origin::Other };
        let id = race.map_or_else(|| first_event_id(&trace), fingerprint);
        arrange_in(&mut trace);
        self.cached(&trace, Topic::Paxos, id, origin)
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
        let is_open = !pending.is_empty();
        let calls =
            (topic == Topic::Paxos).then(|| trace.events.iter().filter(|event| history::is_call(event)).count());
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
        slides::fold_rows(trace, &mut picture, &slides);
        let conclusion = || {
            // The response to a user's own call may come before its last message.
            let last =
                moments.iter().skip(1).rfind(|moment| moment.caption.is_some()).filter(|_| origin == Origin::Call);
            last.or_else(|| moments.last())?.caption.as_ref().map(|caption| html! { (caption.what) })
        };
        let ending = violations(trace, &slides)
            .or_else(|| {
                let outcome = Outcome::of(trace)?;
                // An earlier ballot may have won in the gap.
                let is_complete = rules::gaps(&trace.events).is_empty();
                let chosen = || html! { (value(&outcome.value)) " is chosen." };
                Some(if is_complete { ending(&outcome, origin == Origin::Race, &picture.nodes) } else { chosen() })
            })
            .or_else(conclusion)
            .unwrap_or_default();
        let notes = rules::paragraphs(trace);
        Self { id, version, is_open, calls, origin, picture, frames, slides, topic, ending, notes }
    }

    /// Renders the diagram with one step marked, the same diagram as plain text, and the frames as templates for the
    /// page's script.
    pub(in crate::web) fn draw(&self, marked: Option<usize>) -> Html {
        html! {
            div id="run" data-id=(self.id) data-version=(self.version) data-open=(self.is_open)
                data-calls=[self.calls] data-own=(self.origin == Origin::Call) {
                @if self.frames.is_empty() {
                    p class="empty" {
                        @if self.topic.view().is_some() {
                            "Choose a scenario above, or try it yourself. The messages appear here, also from a shell."
                        } @else {
                            "Nothing has happened yet. The next operation appears here, even if a shell starts it."
                        }
                    }
                } @else {
                    @for note in &self.notes { p class="finding" { (prose(note, &self.picture.nodes)) } }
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

/// The summary of a run in which a client has broken a rule.
fn violations(trace: &Trace, slides: &[Slide]) -> Option<Html> {
    let (disagreement, mistakes): (Vec<_>, Vec<_>) =
        rules::check(trace).into_iter().partition(|it| *it.rule == AGREEMENT);
    let step = |it: &Violation| slides.iter().position(|slide| slide.step.events.contains(&it.at)).map(|at| at + 1);
    (!disagreement.is_empty() || !mistakes.is_empty()).then(|| {
        html! { span class="broken" {
            @if let Some(it) = disagreement.first() { (it.what.split(':').next().unwrap_or_default()) ". " }
            @if let Some(it) = mistakes.first() {
                @match step(it) { Some(step) => { "Step " (step) }, None => "An earlier step" }
                " breaks a rule: " (it.rule.label) "."
            }
        } }
    })
}

/// Renders the summary of the outcome. In a race, the summary calls the proposers A and B, as the race's button does.
fn ending(outcome: &Outcome, is_race: bool, lanes: &[u32]) -> Html {
    let name = |node: u32, ballot| match outcome.proposers.iter().position(|proposer| *proposer == node) {
        _ if node == CLIENT => Names::default().node(client_lane(lanes, ballot)),
        Some(at @ (0 | 1)) if is_race => ["A", "B"][at].to_owned(),
        _ => Names::default().node(node),
    };
    let (round, owner) = outcome.ballot;
    let winner = if outcome.proposers.contains(&owner) { owner } else { CLIENT };
    // The outcome does not tell which of several clients sent the value first.
    let is_origin_known = outcome.origin != CLIENT || lanes.iter().filter(|lane| is_client(**lane)).count() == 1;
    html! {
        (name(winner, outcome.ballot)) "'s ballot " (ballot(&format!("{round}.{owner}"))) " won, with "
        @if is_origin_known { (name(outcome.origin, outcome.ballot)) "'s value " } (value(&outcome.value)) "."
    }
}

fn is_proposal(event: &Event) -> bool {
    event.is_a(Kind::Call, Name::Propose)
}

fn first_event_id(trace: &Trace) -> String {
    fingerprint(trace.events.iter().find(|event| !event.clock.is_empty()).map(|event| (event.node, &event.clock)))
}

fn fingerprint(value: impl Hash) -> String {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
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
