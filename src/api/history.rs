//! The methods of key history, and the options of reads at an earlier revision.

use std::fmt;

use serde::de::{self, Deserializer, Visitor};
use serde::ser::Serializer;
use serde::{Deserialize, Serialize};
use synod_xmlrpc::{Fault, without_point};

use crate::calls::{Consistency, WriteOptions, Wrote};
use crate::kv::EventRow;
use crate::method::limits::Checker;
use crate::method::{Options, method, methods};
use crate::types::digits;

methods! {
    /// The methods about the history of keys.
    HistoryMethods: Look, Compact
}

/// The options of key reads.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KeyOptions {
    /// The consistency level.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<Consistency>,
    /// For a local read: the maximum staleness.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_behind_ms: Option<u32>,
    /// The call's deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// Whether the values in the response may hold `<i8>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub i8: Option<bool>,
    /// The revision to read at.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Revision>,
    /// For a list: start after this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// For a list: the maximum number of rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// For a list: the inclusive lower bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// For a list: the exclusive upper bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// For a list: order by last write, newest first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest: Option<bool>,
    /// For a list: return only the keys, without their values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<bool>,
    /// For a list: return only the number of keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<bool>,
    /// Lists one level of keys, whose levels this string separates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delimiter: Option<String>,
    /// For a list: read a state that the node keeps whole, instead of the key history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<bool>,
}

impl Options for KeyOptions {
    fn check(&self, checker: Checker) -> Result<(), Fault> {
        checker.strings(&[
            ("after", &self.after),
            ("from", &self.from),
            ("until", &self.until),
            ("delimiter", &self.delimiter),
        ])
    }

    fn i8(&self) -> Option<bool> {
        self.i8
    }
}

/// A revision, as callers name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Revision {
    /// The latest revision.
    Now,
    /// The revision with this number.
    At(u64),
}

const NOW: &str = "now";

impl Serialize for Revision {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Now => serializer.serialize_str(NOW),
            Self::At(counter) => serializer.serialize_u64(*counter),
        }
    }
}

impl<'de> Deserialize<'de> for Revision {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct RevisionVisitor;
        impl Visitor<'_> for RevisionVisitor {
            type Value = Revision;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a revision, or 'now'")
            }

            fn visit_u64<E: de::Error>(self, counter: u64) -> Result<Revision, E> {
                Ok(Revision::At(counter))
            }

            fn visit_i64<E: de::Error>(self, counter: i64) -> Result<Revision, E> {
                u64::try_from(counter)
                    .map(Revision::At)
                    .map_err(|_| E::invalid_value(de::Unexpected::Signed(counter), &self))
            }

            /// Nodes send a revision beyond 32 bits as a double.
            fn visit_f64<E: de::Error>(self, counter: f64) -> Result<Revision, E> {
                synod_xmlrpc::any_u64(de::IntoDeserializer::into_deserializer(counter)).map(Revision::At)
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Revision, E> {
                let found =
                    if text == NOW { Some(Revision::Now) } else { digits(without_point(text)).map(Revision::At) };
                found.ok_or_else(|| E::invalid_value(de::Unexpected::Str(text), &self))
            }
        }
        deserializer.deserialize_any(RevisionVisitor)
    }
}

method! {
    /// Lists the retained changes of a key, newest first. Returns changes (an array of structs as in kv.watch), more
    /// (boolean) and oldest (the revision after which the history starts). Options: at (int: only changes up to this
    /// revision; to continue, pass the last `counter` minus one), limit (int, default and at most 1000). Fault 123 if
    /// at has been compacted, or if key history is disabled. By default a cluster retains up to 32 MiB of changes, for
    /// an hour but at least the last 4096: see kv.set_limits.
    reads(Kv key) "kv.history" as Look(key: String; options: KeyOptions) -> KeyHistory
    where uses(Log), batch(Shared), runs(Bounded), result(Page)
}

/// The result of `kv.history`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct KeyHistory {
    pub changes: Vec<EventRow>,
    pub more: bool,
    pub oldest: u64,
}

method! {
    /// Compacts the key history on all nodes, discarding states before a revision. Returns epoch and `counter`.
    admin "kv.compact" as Compact(revision: u64; options: WriteOptions) -> Wrote
    where uses(Log), batch(Alone), runs(Bounded), result(Whole)
}

/// The key history's part of the result of `kv.limits`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct HistoryRow {
    pub history_ms: u64,
    pub history_bytes: u64,
    pub used: u64,
    pub oldest: u64,
}
