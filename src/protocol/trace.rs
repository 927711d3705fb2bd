//! Describes messages, records and events for traces. Each protocol's own `trace` describes its part.

use super::ask::ClientResult;
use super::description::notes::{CLIENT, FROM, OVERRULED, RESET};
use super::description::{Description, shortened};
use super::paxos::proposal::Outcome;
use super::restart_count::RestartCount;
use super::types::Instance;
use super::{Event, Message, Record};

impl Message {
    /// The message's description for a trace.
    #[must_use]
    pub fn about(&self) -> Description {
        let name = self.method().unwrap_or_default();
        match self {
            Self::Paxos(message) => message.about(),
            Self::Log(message) => message.about(name),
            Self::Bully(message) => message.about(name),
            Self::Strong(message) => message.about(name),
            Self::Recovery(message) => message.about(name),
            Self::Registered(message) => message.about(),
            Self::Elsewhere => Description::named("Elsewhere", "the sender is in a later generation"),
        }
    }

    /// The message's full content, if its description omits some of it. Developers need this to debug a failed
    /// simulation run.
    #[must_use]
    pub fn in_full(&self) -> Option<String> {
        match self {
            Self::Paxos(message) => message.in_full(),
            Self::Elsewhere => None,
            Self::Bully(message) => Some(message.in_full()),
            Self::Log(message) => Some(message.in_full()),
            Self::Strong(message) => Some(message.in_full()),
            Self::Recovery(message) => Some(format!("{message:?}")),
            Self::Registered(message) => Some(format!("{message:?}")),
        }
    }
}

impl Record {
    /// The record's description for a trace.
    #[must_use]
    pub fn about(&self) -> Description {
        match self {
            Self::Promise { instance, ballot } => Description::single("Promise", instance, *ballot),
            Self::Accept { instance, ballot, value } => {
                Description::single("Accept", instance, *ballot).with_value(value)
            }
            Self::Inherit { instance, ballot, value } => {
                Description::single("Inherit", instance, *ballot).with_value(value)
            }
            Self::Decide { instance, ballot, value } | Self::Archive { instance, ballot, value } => {
                Description::single("Decide", instance, *ballot).with_value(value)
            }
            Self::Retire { prefix } => Description::named("Retire", format!("the prefix {prefix}")),
            Self::Delete { instances } => {
                Description::named("Delete", format!("{} retired instances", instances.len()))
            }
            Self::Cursor { peer, cursor } => {
                Description::named("Cursor", format!("has the first {} values of {peer}", cursor.number))
            }
            Self::Restart { restarts } if RestartCount::from(*restarts).is_reset() => {
                Description::named("Restart", format!("the instance {} is deleted", Instance::default()))
            }
            Self::Restart { restarts } => {
                Description::named("Restart", format!("all Paxos instances are deleted: restart {restarts}"))
            }
            Self::Generation { generation, .. } => {
                Description::named("Generation", format!("all state is wiped: generation {generation}"))
            }
            Self::Log(record) => record.about(),
            Self::Recovery(record) => record.about(),
            Self::Registered(record) => record.about(),
        }
    }

    /// The full content, if the description omits some of it.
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
    /// The event's description for a trace.
    #[must_use]
    pub fn about(&self) -> Description {
        match self {
            Self::Done { request, done } => about_done(request.0, done),
            Self::Proposing { instance, ballot } => Description::single("Proposing", instance, *ballot),
            Self::Decided { instance, ballot, value } => {
                Description::single("Decided", instance, *ballot).with_value(value)
            }
            Self::Correspondents { addresses } => {
                let nodes: Vec<String> = addresses.keys().map(ToString::to_string).collect();
                Description::named("Correspondents", format!("peers: {}", nodes.join(", ")))
            }
            Self::Restarted { generation } => {
                Description::named("Restarted", format!("entered generation {generation}"))
            }
            // A reset is traced under the name `Restarted`, because programs that read a trace start a new run at that
            // name.
            Self::Reset { instance } => Description::named("Restarted", format!("{RESET}{instance}")),
            Self::Election(transition) => transition.about(),
            Self::Ignored { from, reason } => Description::named("Ignored", format!("{FROM}{from}: {reason}")),
        }
    }
}

/// Describes the result of a client request.
fn about_done(request: u64, done: &ClientResult) -> Description {
    let (name, what) = match done {
        ClientResult::Chosen(outcome) => return about_outcome(request, outcome),
        ClientResult::Applied { result, .. } => {
            ("Replied", if result.is_ok() { "applied" } else { "not known to be applied" }.to_owned())
        }
        ClientResult::Readable(result) => {
            ("Readable", if result.is_ok() { "may read" } else { "may not read" }.to_owned())
        }
        ClientResult::Registered(done) => done.about(),
    };
    Description::named(name, format!("{CLIENT}{request}: {what}"))
}

fn about_outcome(request: u64, outcome: &Outcome) -> Description {
    let (ballot, value, word) = match outcome {
        Outcome::Chosen { ballot, value, yours, .. } => {
            (Some(*ballot), Some(value), if *yours { "yours" } else { OVERRULED })
        }
        Outcome::Preempted { ballot, .. } => (Some(*ballot), None, "preempted"),
        Outcome::Unavailable { .. } => (None, None, "unavailable"),
        Outcome::Unknown { ballot, .. } => (Some(*ballot), None, "unknown"),
        Outcome::Restarted => (None, None, "restarted"),
        Outcome::NoMember => (None, None, "no member"),
        Outcome::Retired => (None, None, "retired"),
        Outcome::Undecided => (None, None, "undecided"),
        Outcome::Full | Outcome::OverByteLimit => (None, None, "full"),
        Outcome::NoRoom => (None, None, "the disk is full"),
    };
    let about = Description::new("Answered", ballot).with_note(format!("{CLIENT}{request}: {word}"));
    Description { value: value.map(shortened), ..about }
}
