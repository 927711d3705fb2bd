//! Records a run in the format of [`synod_lab::trace`], which real nodes use too.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use synod_lab::trace::Facts;
pub use synod_lab::trace::{Event, Header, Kind, Trace, VERSION};
use synod_protocol::ask::{ClientRequest, ClientResult};
use synod_protocol::description::Description as Subject;
use synod_protocol::overlay::Overlay;
use synod_protocol::{Effect, Event as Notice, Message, Record};

use super::check::Call;

/// Records a trace while a simulation runs. Vector clocks are computed only if a trace is recorded.
#[derive(Debug, Clone)]
pub(super) struct Recorder {
    events: Vec<Event>,
    clocks: Vec<Vec<u64>>,
    /// The vector clocks of the messages in transit.
    sent: BTreeMap<u64, Vec<u64>>,
    first_id: u32,
}

/// The details of an event besides its node and time.
#[derive(Debug, Default)]
pub(super) struct About {
    pub(super) message: Option<u64>,
    pub(super) peer: Option<u32>,
    subject: Subject,
    /// The full text, if it has more detail than the other fields.
    text: Option<String>,
}

impl Recorder {
    pub(super) fn new(nodes: usize, first_id: u32) -> Self {
        Self { events: Vec::new(), clocks: vec![vec![0; nodes]; nodes], sent: BTreeMap::new(), first_id }
    }

    /// Records an event of a node, or of the whole cluster.
    pub(super) fn add(&mut self, (step, tick): (u64, u64), at: Option<usize>, kind: Kind, about: About) {
        let clock = at.map(|at| {
            let carried = about.message.filter(|_| kind == Kind::Receive).and_then(|id| self.sent.get(&id));
            let clock = &mut self.clocks[at];
            for (mine, theirs) in clock.iter_mut().zip(carried.into_iter().flatten()) {
                *mine = (*mine).max(*theirs);
            }
            clock[at] += 1;
            clock.clone()
        });
        if let (Kind::Send, Some(id), Some(clock)) = (kind, about.message, &clock) {
            self.sent.insert(id, clock.clone());
        }
        let facts = Facts::from(&about.subject);
        let name = about.subject.name;
        self.events.push(Event {
            step: Some(step),
            tick: Some(tick),
            us: None,
            // The index of a node fits into 32 bits.
            node: at.and_then(|at| u32::try_from(at).ok()).map(|at| self.first_id + at),
            clock: clock.unwrap_or_default(),
            kind,
            message: about.message.map(|id| id.to_string()),
            peer: about.peer,
            text: about.text.unwrap_or_else(|| facts.words(name.as_deref())),
            name: name.map(Cow::into_owned),
            about: facts,
        });
    }

    /// Takes the events so far, and keeps only the clocks of the messages `in_flight`.
    pub(super) fn take_events(&mut self, in_flight: &BTreeSet<u64>) -> Vec<Event> {
        self.sent.retain(|id, _| in_flight.contains(id));
        std::mem::take(&mut self.events)
    }

    pub(super) fn into_events(self) -> Vec<Event> {
        self.events
    }
}

impl About {
    pub(super) fn text(text: impl Into<String>) -> Self {
        Self { text: Some(text.into()), ..Self::default() }
    }

    pub(super) fn of(subject: Subject) -> Self {
        Self { subject, ..Self::default() }
    }

    /// A client's call; pictures and explanations need the instance and the value of a proposal.
    pub(super) fn call(call: &Call) -> Self {
        let subject = match call {
            Call::Ask { ask: ClientRequest::Propose(proposal), .. } => {
                Subject::wish(&proposal.instance, &proposal.value)
            }
            _ => Subject::default(),
        };
        Self { subject, ..Self::text(call.to_string()) }
    }

    pub(super) fn message(id: u64, peer: u32, message: &Message) -> Self {
        Self { message: Some(id), peer: Some(peer), subject: message.about(), text: message.in_full() }
    }

    /// The event for an effect of a step; messages are recorded when they leave.
    pub(super) fn effect(effect: &Effect) -> Option<(Kind, Self)> {
        match effect {
            Effect::Save(record) => Some((Kind::Save, Self::record(record))),
            Effect::Note(record) => Some((Kind::Note, Self::record(record))),
            Effect::Notify(notice) => Some((Kind::Tell, Self::notice(notice))),
            Effect::Send { .. } => None,
        }
    }

    fn record(record: &Record) -> Self {
        Self { text: record.in_full(), ..Self::of(record.about()) }
    }

    fn notice(notice: &Notice) -> Self {
        let text = match notice {
            Notice::Done { request, done } => {
                let summary = match done {
                    ClientResult::Applied { result, .. } => Some(format!("{result:?}")),
                    ClientResult::Registered(done) => Some(done.about().1),
                    ClientResult::Chosen(_) | ClientResult::Readable(_) => None,
                };
                summary.map(|summary| format!("response to client {}: {summary}", request.0))
            }
            _ => None,
        };
        let mut subject = notice.about();
        if let Notice::Done { done, .. } = notice
            && let Some(Ok(answer)) = done.clone().of::<Overlay>()
        {
            subject.value = answer.value;
        }
        Self { text, ..Self::of(subject) }
    }
}
