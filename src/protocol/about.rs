//! What an event is about. A node's driver takes this from messages, records and news, and makes no text of it: the lab does,
//! when a client reads the trace. Each protocol describes its own messages and records.

use std::borrow::Cow;

use super::ask::Done;
use super::eventual::memory::Stamp;
use super::paxos::Outcome;
use super::restart_count::RestartCount;
use super::types::{Ballot, Instance, Value};
use super::{Event, Message, Record};

/// So much of a value is kept: a trace must not hold on to megabytes.
const MAX_VALUE_BYTES: usize = 200;

/// What an event is about; what does not apply is absent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct About {
    /// Its name; that of a message is its method.
    pub name: Option<Cow<'static, str>>,
    /// The single value that it is about.
    pub instance: Option<Instance>,
    /// The ballot or epoch.
    pub ballot: Option<Ballot>,
    /// The value, in its form on the wire.
    pub value: Option<Value>,
    /// Where the value, or the log, was accepted.
    pub accepted: Option<Ballot>,
    /// What was promised instead.
    pub promised: Option<Ballot>,
    /// The last entry.
    pub counter: Option<u64>,
    /// How many entries.
    pub entries: Option<u64>,
    /// Up to where the log is chosen.
    pub committed: Option<u64>,
    /// The call that is passed on or answered.
    pub call: Option<u64>,
    /// The entry of the eventual board.
    pub entry: Option<Stamp>,
    /// The stamp of the operation.
    pub stamp: Option<Stamp>,
    /// What else there is to say.
    pub note: Option<Cow<'static, str>>,
}

impl About {
    /// Only words.
    #[must_use]
    pub fn text(text: impl Into<Cow<'static, str>>) -> Self {
        Self { note: Some(text.into()), ..Self::default() }
    }

    /// A name, and words.
    #[must_use]
    pub fn named(name: &'static str, note: impl Into<Cow<'static, str>>) -> Self {
        Self { name: Some(Cow::Borrowed(name)), note: Some(note.into()), ..Self::default() }
    }

    pub(super) fn new(name: &'static str, ballot: Option<Ballot>) -> Self {
        Self { name: Some(Cow::Borrowed(name)), ballot, ..Self::default() }
    }

    pub(super) fn single(name: &'static str, instance: &Instance, ballot: Ballot) -> Self {
        Self { instance: Some(instance.clone()), ..Self::new(name, Some(ballot)) }
    }

    pub(super) fn with_value(self, value: &Value) -> Self {
        Self { value: Some(shortened(value)), ..self }
    }

    pub(super) fn with_note(self, note: impl Into<Cow<'static, str>>) -> Self {
        Self { note: Some(note.into()), ..self }
    }

    /// What a client proposes.
    #[must_use]
    pub fn wish(instance: &Instance, value: &Value) -> Self {
        Self { instance: Some(instance.clone()), ..Self::new("propose", None).with_value(value) }
    }

    pub(super) fn entries(name: &'static str, epoch: Option<Ballot>, after: u64, entries: usize) -> Self {
        let entries = entries as u64;
        Self { counter: Some(after + entries), entries: Some(entries), ..Self::new(name, epoch) }
    }
}

impl Message {
    /// What it is about.
    #[must_use]
    pub fn about(&self) -> About {
        let name = self.method().unwrap_or_default();
        match self {
            Self::Paxos(message) => message.about(),
            Self::Log(message) => message.about(name),
            Self::Bully(message) => message.about(name),
            Self::Strong(message) => message.about(name),
            Self::Recovery(message) => message.about(name),
            Self::Registered(message) => message.about(),
            Self::Elsewhere => About::named("Elsewhere", "the sender lives in a later generation"),
        }
    }

    /// All of it in words, where that is more than it is about: a run of the simulation that fails is read line by line.
    #[must_use]
    pub fn in_full(&self) -> Option<String> {
        match self {
            Self::Paxos(_) | Self::Elsewhere => None,
            Self::Bully(message) => Some(message.in_full()),
            Self::Log(message) => Some(message.in_full()),
            Self::Strong(message) => Some(message.in_full()),
            Self::Recovery(message) => Some(format!("{message:?}")),
            Self::Registered(message) => Some(format!("{message:?}")),
        }
    }
}

impl Record {
    /// What it is about.
    #[must_use]
    pub fn about(&self) -> About {
        match self {
            Self::Promise { instance, ballot } => About::single("Promise", instance, *ballot),
            Self::Accept { instance, ballot, value } => About::single("Accept", instance, *ballot).with_value(value),
            Self::Inherit { instance, ballot, value } => About::single("Inherit", instance, *ballot).with_value(value),
            Self::Decide { instance, ballot, value } => About::single("Decide", instance, *ballot).with_value(value),
            Self::Restart { restarts } if RestartCount::from(*restarts).is_reset() => {
                About::named("Restart", format!("the instance {} is deleted", Instance::default()))
            }
            Self::Restart { restarts } => {
                About::named("Restart", format!("the agreement is forgotten: restart {restarts}"))
            }
            Self::Generation { generation, .. } => {
                About::named("Generation", format!("everything is forgotten: generation {generation}"))
            }
            Self::Log(record) => record.about(),
            Self::Recovery(record) => record.about(),
            Self::Registered(record) => record.about(),
        }
    }

    /// All of it in words, where that is more than it is about.
    #[must_use]
    pub fn in_full(&self) -> Option<String> {
        match self {
            Self::Log(record) => Some(record.in_full()),
            Self::Registered(record) => Some(format!("{record:?}")),
            _ => None,
        }
    }
}

impl Event {
    /// What it is about.
    #[must_use]
    pub fn about(&self) -> About {
        match self {
            Self::Done { request, done } => about_done(request.0, done),
            Self::Proposing { instance, ballot } => About::single("Proposing", instance, *ballot),
            Self::Decided { instance, ballot, value } => About::single("Decided", instance, *ballot).with_value(value),
            Self::Correspondents { addresses } => {
                let nodes: Vec<String> = addresses.keys().map(ToString::to_string).collect();
                About::named("Correspondents", format!("speaks to {} from now on", nodes.join(", ")))
            }
            Self::Restarted { generation } => About::named("Restarted", format!("lives in generation {generation}")),
            // Readers of a trace begin a new run at this name.
            Self::Reset { instance } => About::named("Restarted", format!("has reset the instance {instance}")),
            Self::Ignored { from, reason } => About::named("Ignored", format!("of {from}: {reason}")),
        }
    }
}

/// What became of what a client asked for.
fn about_done(request: u64, done: &Done) -> About {
    let (name, what) = match done {
        Done::Chosen(outcome) => return about_outcome(request, outcome),
        Done::Applied { result, .. } => {
            ("Replied", if result.is_ok() { "applied" } else { "not known to be applied" }.to_owned())
        }
        Done::Readable(result) => ("Readable", if result.is_ok() { "may read" } else { "may not read" }.to_owned()),
        Done::Registered(done) => done.about(),
    };
    About::named(name, format!("client {request}: {what}"))
}

fn about_outcome(request: u64, outcome: &Outcome) -> About {
    let (ballot, value, word) = match outcome {
        Outcome::Chosen { ballot, value, yours, .. } => {
            (Some(*ballot), Some(value), if *yours { "yours" } else { "another's" })
        }
        Outcome::Preempted { ballot, .. } => (Some(*ballot), None, "preempted"),
        Outcome::Unavailable { .. } => (None, None, "unavailable"),
        Outcome::Unknown { ballot, .. } => (Some(*ballot), None, "unknown"),
        Outcome::Restarted => (None, None, "restarted"),
        Outcome::NoMember => (None, None, "no member"),
        Outcome::Full => (None, None, "full"),
        Outcome::NoRoom => (None, None, "the disk is full"),
    };
    let about = About::new("Answered", ballot).with_note(format!("client {request}: {word}"));
    About { value: value.map(shortened), ..about }
}

pub(super) fn shortened(value: &Value) -> Value {
    let text = value.as_str();
    if text.len() <= MAX_VALUE_BYTES {
        return value.clone();
    }
    let end = (0..=MAX_VALUE_BYTES).rev().find(|&at| text.is_char_boundary(at)).unwrap_or(0);
    Value::new(&format!("{}…", &text[..end]))
}
