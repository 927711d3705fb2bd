//! Structured descriptions of trace events. A node's driver extracts them from messages, records and events; the lab
//! formats them only when a client reads the trace. Each protocol describes its own messages and records.

use std::borrow::Cow;
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};
use synod_api::eventual::Stamp;
use synod_xmlrpc::any_u64;
use xxhash_rust::xxh3::xxh3_64;

use super::types::{Ballot, Instance, Value};
use super::values;

/// Longer values are truncated, so that a trace does not retain megabytes. A hash follows, which tells apart
/// values with the same beginning.
const MAX_VALUE_BYTES: usize = 200;

/// The parts of a note that the lab decodes. They belong to the trace format, so they cannot change.
pub mod notes {
    /// Begins a response: `client 7: yours`.
    pub const CLIENT: &str = "client ";
    /// The outcome of a proposal if another value was chosen.
    pub const OVERRULED: &str = "another's";
    /// Precedes the ID of a forwarded call.
    pub const CALL: &str = "call ";
    /// Begins the response that a higher rank takes over an election.
    pub const TAKES_OVER: &str = "ok";
    /// Separates the timestamp of a delete on the eventual board from its entry.
    pub const DELETES: &str = " deletes ";
    /// Precedes a participant's reason in two-phase commit.
    pub const VOTES_NO: &str = "no, ";
    /// Precedes the sender of an ignored message.
    pub const FROM: &str = "from ";
    /// Precedes the one instance that a reset has deleted.
    pub const RESET: &str = "has reset the instance ";
}

/// The description of a trace event. Fields that do not apply are `None`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Description {
    /// The event's name; for a message, its method.
    pub name: Option<Cow<'static, str>>,
    /// The Paxos instance.
    pub instance: Option<Instance>,
    /// The ballot or epoch.
    pub ballot: Option<Ballot>,
    /// The value, in its wire format.
    pub value: Option<Value>,
    /// The ballot in which the value, or the log, was accepted.
    pub accepted: Option<Ballot>,
    /// In a Reject: the ballot that was promised instead.
    pub promised: Option<Ballot>,
    /// The log index of the last entry.
    pub counter: Option<u64>,
    /// The number of entries.
    pub entries: Option<u64>,
    /// The commit index.
    pub committed: Option<u64>,
    /// The ID of the forwarded call.
    pub call: Option<u64>,
    /// The entry of the eventual board.
    pub entry: Option<Stamp>,
    /// The timestamp of the operation.
    pub stamp: Option<Stamp>,
    /// A free-form remark.
    pub note: Option<Cow<'static, str>>,
}

impl Description {
    /// A description with only a remark.
    #[must_use]
    pub fn text(text: impl Into<Cow<'static, str>>) -> Self {
        Self { note: Some(text.into()), ..Self::default() }
    }

    /// A description with a name and a remark.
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

    /// The description of a client's proposal.
    #[must_use]
    pub fn wish(instance: &Instance, value: &Value) -> Self {
        Self { instance: Some(instance.clone()), ..Self::new("propose", None).with_value(value) }
    }

    pub(super) fn entries(name: &'static str, epoch: Option<Ballot>, after: u64, entries: usize) -> Self {
        let entries = entries as u64;
        Self { counter: Some(after + entries), entries: Some(entries), ..Self::new(name, epoch) }
    }
}

pub(super) fn shortened(value: &Value) -> Value {
    let text = value.as_str();
    if text.len() <= MAX_VALUE_BYTES {
        return value.clone();
    }
    let end = (0..=MAX_VALUE_BYTES).rev().find(|&at| text.is_char_boundary(at)).unwrap_or(0);
    Value::new(&format!("{}…#{:08x}", &text[..end], xxh3_64(text.as_bytes()) >> 32))
}

/// A [`Description`] as strings, the form that a trace stores.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredFacts", into = "StoredFacts")]
pub struct Facts {
    /// The instance, for single-decree Paxos.
    pub instance: Option<String>,
    /// The ballot or epoch: `3.8000`.
    pub ballot: Option<String>,
    /// The value for display, truncated to a few hundred bytes. A string such as `"5"` has quotes.
    pub value: Option<String>,
    /// In a Promise: the ballot in which the acceptor accepted the value or the log.
    pub accepted: Option<String>,
    /// In a Reject: the ballot that the acceptor has promised instead.
    pub promised: Option<String>,
    /// The log index of the last entry concerned.
    pub counter: Option<u64>,
    /// The number of entries.
    pub entries: Option<u64>,
    /// The sender's commit index.
    pub committed: Option<u64>,
    /// The entry of the eventual board: `7.8000`.
    pub entry: Option<String>,
    /// The timestamp of the operation on the eventual board's entry.
    pub stamp: Option<String>,
    /// A short remark.
    pub note: Option<String>,
}

/// [`Facts`] in a trace file or a response.
#[derive(Serialize, Deserialize)]
struct StoredFacts {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    instance: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ballot: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    /// The value with the quotes or type tag that make it unambiguous. Present only if it differs from `value`, which
    /// omits quotes and tags.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exact_value: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    accepted: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    promised: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    counter: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    entries: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    committed: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    entry: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    stamp: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    note: Option<String>,
}

impl From<Facts> for StoredFacts {
    fn from(facts: Facts) -> Self {
        let Facts { instance, ballot, value, accepted, promised, counter, entries, committed, entry, stamp, note } =
            facts;
        let (value, exact_value) = match value.as_deref().and_then(values::unmarked) {
            Some(plain) => (Some(plain.to_owned()), value),
            None => (value, None),
        };
        Self {
            instance,
            ballot,
            value,
            exact_value,
            accepted,
            promised,
            counter,
            entries,
            committed,
            entry,
            stamp,
            note,
        }
    }
}

impl From<StoredFacts> for Facts {
    fn from(stored: StoredFacts) -> Self {
        let StoredFacts {
            instance,
            ballot,
            value,
            exact_value,
            accepted,
            promised,
            counter,
            entries,
            committed,
            entry,
            stamp,
            note,
        } = stored;
        let value = exact_value.or(value);
        Self { instance, ballot, value, accepted, promised, counter, entries, committed, entry, stamp, note }
    }
}

impl From<&Description> for Facts {
    fn from(about: &Description) -> Self {
        let shown = |ballot: Option<Ballot>| ballot.map(|ballot| ballot.to_string());
        Self {
            instance: about.instance.as_ref().map(ToString::to_string),
            ballot: shown(about.ballot),
            value: about.value.as_ref().map(values::unambiguous),
            accepted: shown(about.accepted),
            promised: shown(about.promised),
            counter: about.counter,
            entries: about.entries,
            committed: about.committed,
            entry: about.entry.map(|entry| entry.to_string()),
            stamp: about.stamp.map(|stamp| stamp.to_string()),
            note: about
                .note
                .as_ref()
                .map(ToString::to_string)
                .or_else(|| about.call.map(|id| format!("{}{id}", notes::CALL))),
        }
    }
}

impl Facts {
    /// Formats the event's name and all its details: `Promise(3.8001, accepted 'red' in 1.8000) in default`.
    #[must_use]
    pub fn words(&self, name: Option<&str>) -> String {
        let mut parts: Vec<String> = self.ballot.iter().cloned().collect();
        match (&self.accepted, self.value.as_deref().map(values::quoted)) {
            (Some(ballot), Some(value)) => parts.push(format!("accepted {value} in {ballot}")),
            (Some(ballot), None) => parts.push(format!("accepted {ballot}")),
            (None, Some(value)) => parts.push(value),
            (None, None) => {}
        }
        parts.extend(self.promised.as_ref().map(|promised| format!("promised {promised}")));
        match (self.counter, self.entries) {
            (Some(last), Some(entries @ 2..)) => {
                parts.push(format!("entries {} to {last}", last.saturating_sub(entries - 1)))
            }
            (Some(last), Some(1)) => parts.push(format!("entry {last}")),
            (Some(last), _) => parts.push(format!("up to {last}")),
            (None, _) => {}
        }
        parts.extend(self.committed.map(|committed| format!("committed up to {committed}")));
        parts.extend(self.note.clone());
        let Some(name) = name else { return parts.join(", ") };
        let mut words = name.to_owned();
        if !parts.is_empty() {
            // Writing to a String cannot fail.
            _ = write!(words, "({})", parts.join(", "));
        }
        if let Some(instance) = &self.instance {
            _ = write!(words, " in {instance}");
        }
        words
    }
}
