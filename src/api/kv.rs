//! The methods of the key-value store.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;
use synod_xmlrpc::flattened::flattened;

use crate::acl::{Concerns as _, Object, Space, Use};
use crate::calls::{Freshness, ReadOptions, WriteOptions, Wrote};
use crate::cursor::WatchCursor;
use crate::history::{HistoryRow, KeyOptions};
use crate::method::limits::Checker;
use crate::method::{Options, Typed as _, method, methods, typed};
use crate::types::Value;
use crate::usage::{KvLimits, KvUsed};

methods! {
    /// The methods of keys and values.
    KvMethods: Put, Delete, DeletePrefix, Cas, Incr, Get, List, Watch, AskLimits, SetLimits
}

method! {
    /// Sets a key to a value of any type but nil. Returns epoch, `counter` (the revision) and version. With the option
    /// session the key is deleted when that session ends, and with ttl_ms when the TTL expires; a later put without
    /// either makes it permanent. With keep_ttl (boolean) it keeps its TTL or session; fault 117 if it does not exist.
    writes(Kv key) "kv.put" as Put(key: String, value: Value; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Quick), result(Whole)
}

method! {
    /// Deletes a key. Returns epoch, `counter` and, if the key existed, the deleted version.
    writes(Kv key) "kv.delete" as Delete(key: String; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Quick), result(Whole)
}

method! {
    /// Atomically deletes the keys with a non-empty prefix. Returns epoch, `counter` and deleted (int: the number of
    /// keys). Fails without deleting any if there are more than 1000.
    clears(Kv prefix) "kv.delete_prefix" as DeletePrefix(prefix: String; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Sets a key if it has the given version (compare-and-set); version 0 means that it must not exist. Returns epoch,
    /// `counter` and version. On a mismatch, fault 116 reports the current version. The options session, ttl_ms and
    /// keep_ttl are as for kv.put.
    writes(Kv key) "kv.cas" as Cas(key: String, version: u64, value: Value; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Quick), result(Whole)
}

method! {
    /// Atomically adds an integer (default 1) to a key; a missing key counts as 0. Returns epoch, `counter`, version
    /// and the sum as value. Fault 114 if the key does not hold an integer, or if the sum overflows 64 bits.
    writes(Kv key) "kv.incr" as Incr(key: String, by: Option<i64>; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Quick), result(Whole)
}

method! {
    /// Reads a key. Returns found (boolean) and, if found, value, version, epoch and `counter` (the revision of its
    /// last write). An expiring key also has session (its session's ID) or expires_in_ms. Options: at (int: read at
    /// this revision, without session and expires_in_ms; fault 123 reports the oldest retained revision, see
    /// kv.history).
    reads(Kv key) "kv.get" as Get(key: String; options: KeyOptions) -> Got
    where uses(Log), batch(Shared), runs(Quick), result(Whole)
}

flattened! {
    /// The result of `kv.get`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct Got {
        pub found: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub value: Option<Value>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub version: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub epoch: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub counter: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub session: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub expires_in_ms: Option<u64>,
        flat freshness: Freshness,
    }
}

method! {
    /// Lists the keys with a prefix, in order. Returns entries (an array of structs of key, value and version) and more
    /// (boolean). Options: limit (int, default and at most 1000), after (string: start after this key), i8 (boolean:
    /// false for a response without i8, even in values), from and until (keys: inclusive lower and exclusive upper
    /// bound), at (int: read at this revision; or 'now': the result includes revision, for reading further pages),
    /// newest (boolean: most recently written first), keys (boolean: return the array keys instead of entries) and
    /// count (boolean: return only the number of keys). With delimiter (string) it lists one level: keys that contain it
    /// after the prefix are left out, and the array prefixes has their distinct beginnings through the delimiter;
    /// continue after the greater of the last key and the last prefix. Without newest and delimiter, a result with
    /// more has revision: pass it as at with the next page, so that all pages show one state. Its entries have session or
    /// expires_in_ms as in kv.get, unless they come from the key history. With snapshot (boolean) they never do, and the
    /// node keeps the state of every page, so that other lists and files can be read at that revision; fault 123 if it has not kept the state of at.
    lists(Kv prefix) "kv.list" as List(prefix: String; options: KeyOptions) -> Listed
    where uses(Log), batch(Shared), runs(Bounded), result(Page)
}

flattened! {
    /// The result of `kv.list`.
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct Listed {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub count: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub keys: Option<Vec<String>>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub prefixes: Option<Vec<String>>,
        pub entries: Vec<KeyRow>,
        pub more: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub revision: Option<u64>,
        flat freshness: Freshness,
    }
}

/// A key in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct KeyRow {
    pub key: String,
    pub value: Value,
    pub version: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_in_ms: Option<u64>,
}

method! {
    /// Waits for changes to keys with a prefix after the revision since. Returns events, in order, each a struct of
    /// key, what ('put', 'deleted'), version, epoch, `counter` and, for a put, value; and next, the revision to resume
    /// from, even without events. A node reports what it has applied, which may lag behind writes acknowledged by
    /// another node. If since is a string (a revision, a position or ''), it also returns position: pass that as since
    /// to resume; a cluster with a different history rejects it with fault 132. Options: i8 (boolean: false for a
    /// response without i8), prev (boolean: if the key existed, an event includes previous, a struct of version, epoch,
    /// `counter` and value; the value is omitted if a transaction replaced more than fits in a response), also (an
    /// array of up to 256 further prefixes).
    lists(Kv prefix) "kv.watch" as Watch(prefix: String, since: WatchCursor, timeout_ms: u32; options: WatchOptions) -> Watched
    where uses(Log), batch(Alone), runs(Polls), result(Cursor)
}

/// The result of `kv.watch`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct Watched {
    pub events: Vec<EventRow>,
    pub next: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<String>,
}

/// A change to a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct EventRow {
    pub what: String,
    pub epoch: u64,
    pub counter: u64,
    pub key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    pub version: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<PreviousRow>,
}

/// The state of a key before a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct PreviousRow {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    pub version: u64,
    pub epoch: u64,
    pub counter: u64,
}

/// The options of `kv.watch`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WatchOptions {
    /// Whether values in the response may contain `<i8>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub i8: Option<bool>,
    /// Whether events include the key's previous state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prev: Option<bool>,
    /// Further prefixes to watch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub also: Option<Vec<String>>,
}

impl Options for WatchOptions {
    fn check(&self, checker: Checker) -> Result<(), Fault> {
        self.also.check(checker, "also")
    }

    fn i8(&self) -> Option<bool> {
        self.i8
    }

    fn objects(&self) -> Vec<Object<'_>> {
        self.also.iter().flatten().flat_map(|prefix| prefix.objects(Space::Kv, Use::List)).collect()
    }
}

method! {
    /// Returns the storage limits and usage of the key-value store: limits (a struct of keys, bytes and value_bytes:
    /// the maximum number of keys, total size of keys and values, and size of one value encoded as XML-RPC) and used (a
    /// struct of keys and bytes); and, if key history is enabled, history (a struct of history_ms, history_bytes, used
    /// and oldest, the oldest retained revision). instance_limit is the maximum number of Paxos instances.
    public "kv.limits" as AskLimits(; options: ReadOptions) -> LimitsAnswer
    where uses(Log), batch(Shared), runs(Bounded), result(Whole)
}

flattened! {
    /// The result of `kv.limits`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct LimitsAnswer {
        pub limits: KvLimits,
        pub used: KvUsed,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub history: Option<HistoryRow>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub instance_limit: Option<u64>,
        flat freshness: Freshness,
    }
}

/// New limits of keys and values, their history, and Paxos instances; an absent limit stays unchanged.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct LimitsChange {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instances: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instance_bytes: Option<u64>,
}

typed! { "struct" => LimitsChange; }

method! {
    /// Sets the storage limits on all nodes. The struct may contain keys (1 to 1000000000), bytes (1 to 1099511627776)
    /// and value_bytes (1 to 1048576). A limit may be below the current usage: nothing is deleted, and writes that need
    /// more space are rejected. history_ms (1 to 316224000000) and history_bytes (0 to 1099511627776) set the retention
    /// of key history for kv.history, kv.watch and the option at; 0 bytes disables it. instances (1 to 1000000000)
    /// and instance_bytes (1 to 1099511627776) limit the Paxos instances; each node checks its own usage, so concurrent
    /// proposals can exceed them.
    /// Returns epoch and `counter`.
    admin "kv.set_limits" as SetLimits(limits: LimitsChange; options: WriteOptions) -> Wrote
    where uses(Log), batch(Alone), runs(Bounded), result(Whole)
}
