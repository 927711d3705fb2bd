//! The RPC methods of key history, and helpers for reads at an earlier revision.

use std::fmt;

use serde::de::{self, Deserializer, Visitor};
use serde::ser::Serializer;
use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

use super::{HistoryChange, HistoryUsage, KvSeen};
use crate::method::limits::Checker;
use crate::method::{Caller, Method, NodeInfo, Options, Plan, Topic, deadline, method, methods};
use crate::service::Services;
use crate::service::calls::{Consistency, Freshness, ReadOptions, WriteOptions, after_read, log_of};
use crate::service::command::Action;
use crate::service::kv::limits::KvLimitsChange;
use crate::service::kv::methods::EventRow;
use crate::service::limits::Limits;
use crate::service::reply::{Position, Reply, Wrote};
use crate::strong::Strong;

methods! {
    /// The methods about the history of keys.
    HistoryMethods for NodeInfo: Look, Compact
}

/// The last argument of reads of keys.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KeyOptions {
    /// `linearizable`, or `local`: the state as it is on this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<Consistency>,
    /// Of a local read: by how much the state may be behind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_behind_ms: Option<u32>,
    /// How long to try.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// Whether the values in the answer may hold `<i8>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub i8: Option<bool>,
    /// The revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Revision>,
    /// Of a list: only what comes after this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Of a list: no more than so many.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// Of a list: only this key and those behind it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Of a list: only what comes before this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// Of a list: in the order in which the keys were written, the newest first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest: Option<bool>,
    /// Of a list: only the keys, without their values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<bool>,
    /// Of a list: only how many there are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<bool>,
    /// Lists one level of keys, whose levels this string separates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delimiter: Option<String>,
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

impl KeyOptions {
    /// The options of all reads.
    pub(in crate::service) fn of_reads(&self) -> ReadOptions {
        let Self { read, max_behind_ms, deadline_ms, i8, limit, newest, .. } = *self;
        // Each is named, so that a new one is not forgotten here.
        ReadOptions { read, max_behind_ms, deadline_ms, i8, after: self.after.clone(), limit, newest }
    }

    /// The most rows in an answer.
    pub(in crate::service) fn most(&self) -> usize {
        self.limit.map_or(Limits::PAGE, |limit| limit as usize).min(Limits::PAGE)
    }
}

/// A revision, as callers name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Revision {
    /// The newest one.
    Now,
    /// That of an entry.
    At(u64),
}

impl Revision {
    /// Its number.
    pub(in crate::service) fn number(self, services: &Services) -> u64 {
        match self {
            Self::Now => services.applied().counter,
            Self::At(counter) => counter,
        }
    }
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

            /// The form in which a node sends a counter beyond 32 bits.
            fn visit_f64<E: de::Error>(self, counter: f64) -> Result<Revision, E> {
                synod_xmlrpc::any_u64(de::IntoDeserializer::into_deserializer(counter)).map(Revision::At)
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Revision, E> {
                let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
                let counter = text.parse().ok().filter(|_| is_number).map(Revision::At);
                let found = if text == NOW { Some(Revision::Now) } else { counter };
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
}

/// The result of `kv.history`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct KeyHistory {
    pub changes: Vec<EventRow>,
    pub more: bool,
    pub oldest: u64,
}

impl Method for Look {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<KeyHistory>, Fault> {
        let Self { key, options } = self;
        look_back(options.of_reads(), node_info, move |services, _| {
            let asked = options.at.filter(|at| *at != Revision::Now).map(|at| at.number(services));
            let oldest = services.check_changes(asked).map_err(|refusal| refusal.fault())?;
            let through = options.at.unwrap_or(Revision::Now).number(services);
            let page = services.kv_history(&key, through, options.most());
            let row = |(at, seen): (Position, KvSeen)| EventRow::of(at, KvSeen { before: None, ..seen });
            Ok(KeyHistory { changes: page.entries.into_iter().map(row).collect(), more: page.more, oldest })
        })
    }
}

method! {
    /// Compacts the key history on all nodes, discarding states before a revision. Returns epoch and `counter`.
    admin "kv.compact" as Compact(revision: u64; options: WriteOptions) -> Wrote
}

impl Method for Compact {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let history = HistoryChange { compact: Some(self.revision), ..HistoryChange::default() };
        let action = Action::KvHistory { limits: KvLimitsChange::default(), history };
        self.options.write(node_info, caller, action, Reply::wrote)
    }
}

/// What `kv.limits` says of the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct HistoryRow {
    pub history_ms: u64,
    pub history_bytes: u64,
    pub used: u64,
    pub oldest: u64,
}

impl From<HistoryUsage> for HistoryRow {
    fn from(HistoryUsage { limits, bytes, oldest }: HistoryUsage) -> Self {
        Self { history_ms: limits.history_ms, history_bytes: limits.history_bytes, used: bytes, oldest }
    }
}

/// Reads a copy of the state in the caller's thread. For reads that may visit many more rows than they return.
pub(in crate::service) fn look_back<A: Send + 'static>(
    options: ReadOptions,
    node_info: &NodeInfo,
    look: impl FnOnce(&Services, Freshness) -> Result<A, Fault> + Send + 'static,
) -> Result<Plan<A>, Fault> {
    let (ask, deadline_ticks, node_info) = (options.ask()?, deadline(options.deadline_ms)?, *node_info);
    let study = move |strong: &Strong| {
        let (services, freshness) = (strong.services().clone(), options.freshness(strong));
        Ok(Plan::Wait(Box::new(move || look(&services, freshness))))
    };
    let start = if let Some(ask) = ask {
        after_read(node_info, ask, deadline_ticks, "nothing was read", study)
    } else {
        // It waits for no change, and looks once.
        let mut study = Some(study);
        Plan::watch(Topic::Registry, 0, move |host, _| {
            study.take().map(|study| Plan::or_fault(log_of(Some(host)).and_then(study)))
        })
    };
    // Beside nothing: a plan that begins by asking the protocols would be answered by the thread that runs them.
    Ok(Plan::Beside(Box::new(Plan::Answer(Ok(()))), Box::new(start)))
}
