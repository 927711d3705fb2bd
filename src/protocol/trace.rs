//! Describes messages, records and events for traces. Each protocol's own `trace` describes its part.

use super::about::{About, shortened};
use super::ask::Done;
use super::paxos::proposal::Outcome;
use super::restart_count::RestartCount;
use super::types::Instance;
use super::{Event, Message, Record};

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
