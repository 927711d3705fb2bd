//! The RPC methods of the key-value store.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;
use synod_xmlrpc::flattened::flattened;

use super::expiry::Lifetime;
use super::history::methods::{HistoryRow, KeyOptions, Revision, read_copy};
use super::history::{HistoryChange, KvBefore, KvSeen};
use super::limits::{KvLimits, KvLimitsChange, KvUsage, KvUsed};
use super::query::{Child, Range};
use super::{KvChange, KvEntry, Page};
use crate::acl::{Concerns as _, Object, Space, Use};
use crate::faults::BAD_OPTION;
use crate::method::limits::Checker;
use crate::method::{Caller, Method, NodeInfo, Options, Plan, Topic, Typed as _, method, methods, typed};
use crate::service::Services;
use crate::service::calls::{Freshness, ReadOptions, WriteOptions, watch};
use crate::service::command::Action;
use crate::service::cursor::{HistoryId, WatchCursor};
use crate::service::limits::Limits;
use crate::service::reply::{Position, Reply, Wrote};
use crate::strong::Replica;
use crate::types::Value;
use crate::values::check_size;

methods! {
    /// The methods of keys and values.
    KvMethods for NodeInfo: Put, Delete, DeletePrefix, Cas, Incr, Get, List, Watch, AskLimits, SetLimits
}

method! {
    /// Sets a key to a value of any type but nil. Returns epoch, `counter` (the revision) and version. With the option
    /// session the key is deleted when that session ends, and with ttl_ms when the TTL expires; a later put without
    /// either makes it permanent. With keep_ttl (boolean) it keeps its TTL or session; fault 117 if it does not exist.
    writes(Kv key) "kv.put" as Put(key: String, value: Value; options: WriteOptions) -> Wrote
}

impl Method for Put {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        check_size(&self.value, "nothing was written")?;
        let Self { key, value, options } = &self;
        let action = options.put(key, value.as_str(), None, options.fence()?, caller)?;
        options.command(node_info, caller, action, Reply::wrote)
    }
}

method! {
    /// Deletes a key. Returns epoch, `counter` and, if the key existed, the deleted version.
    writes(Kv key) "kv.delete" as Delete(key: String; options: WriteOptions) -> Wrote
}

impl Method for Delete {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        self.options.fenced_write(node_info, caller, |fence| Action::KvDelete { key: &self.key, fence })
    }
}

method! {
    /// Atomically deletes the keys with a non-empty prefix. Returns epoch, `counter` and deleted (int: the number of
    /// keys). Fails without deleting any if there are more than 1000.
    clears(Kv prefix) "kv.delete_prefix" as DeletePrefix(prefix: String; options: WriteOptions) -> Wrote
}

impl Method for DeletePrefix {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        self.options.fenced_write(node_info, caller, |fence| Action::KvDeletePrefix { prefix: &self.prefix, fence })
    }
}

method! {
    /// Sets a key if it has the given version (compare-and-set); version 0 means that it must not exist. Returns epoch,
    /// `counter` and version. On a mismatch, fault 116 reports the current version. The options session, ttl_ms and
    /// keep_ttl are as for kv.put.
    writes(Kv key) "kv.cas" as Cas(key: String, version: u64, value: Value; options: WriteOptions) -> Wrote
}

impl Method for Cas {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        check_size(&self.value, "nothing was written")?;
        let Self { key, version, value, options } = &self;
        let action = options.put(key, value.as_str(), Some(*version), options.fence()?, caller)?;
        options.command(node_info, caller, action, Reply::wrote)
    }
}

method! {
    /// Atomically adds an integer (default 1) to a key; a missing key counts as 0. Returns epoch, `counter`, version
    /// and the sum as value. Fault 114 if the key does not hold an integer, or if the sum overflows 64 bits.
    writes(Kv key) "kv.incr" as Incr(key: String, by: Option<i64>; options: WriteOptions) -> Wrote
}

impl Method for Incr {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let by = self.by.unwrap_or(1);
        self.options.fenced_write(node_info, caller, |fence| Action::KvIncr { key: &self.key, by, fence })
    }
}

method! {
    /// Reads a key. Returns found (boolean) and, if found, value, version, epoch and `counter` (the revision of its
    /// last write). An expiring key also has session (its session's ID) or expires_in_ms. Options: at (int: read at
    /// this revision, without session and expires_in_ms; fault 123 reports the oldest retained revision, see
    /// kv.history).
    reads(Kv key) "kv.get" as Get(key: String; options: KeyOptions) -> Got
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

impl Method for Get {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Got>, Fault> {
        let Self { key, options } = self;
        if let Some(revision) = options.at {
            return read_copy(options.read_options(), node_info, move |services, freshness| {
                let entry = services.kv_get_at(&key, revision.number(services)).map_err(|refusal| refusal.fault())?;
                Ok(Got::new(entry.as_ref(), freshness))
            });
        }
        options.read_options().read(node_info, move |strong, options| {
            let services = strong.services();
            let got = Got::new(services.kv_get(&key).as_ref(), options.freshness(strong));
            let (session, expires_in_ms) = lifetime(strong, &key);
            Ok(Got { session, expires_in_ms, ..got })
        })
    }
}

/// A key's session, and the milliseconds left of its TTL.
fn lifetime(strong: &Replica, key: &str) -> (Option<u64>, Option<u64>) {
    match strong.services().kv_life(key) {
        None => (None, None),
        Some(Lifetime::Session(id)) => (Some(id), None),
        Some(Lifetime::Until(ends_ms)) => (None, Some(ends_ms.saturating_sub(strong.shown_time_ms()))),
    }
}

impl Got {
    fn new(entry: Option<&KvEntry>, freshness: Freshness) -> Self {
        Self {
            found: entry.is_some(),
            value: entry.map(|entry| entry.value.clone()),
            version: entry.map(|entry| entry.version),
            epoch: entry.map(|entry| entry.at.epoch),
            counter: entry.map(|entry| entry.at.counter),
            session: None,
            expires_in_ms: None,
            freshness,
        }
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
    /// continue after the greater of the last key and the last prefix. Without at, newest and delimiter, an entry has
    /// session or expires_in_ms as in kv.get.
    lists(Kv prefix) "kv.list" as List(prefix: String; options: KeyOptions) -> Listed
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

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Listed>, Fault> {
        let Self { prefix, options } = self;
        let KeyOptions { at, newest, count, .. } = options;
        let scans = newest == Some(true) || count == Some(true);
        if options.delimiter.as_ref().is_some_and(|delimiter| delimiter.is_empty() || scans) {
            return Err(
                BAD_OPTION.fault("delimiter must not be empty, and excludes newest and count; nothing was read")
            );
        }
        if at.is_some() || scans || options.delimiter.is_some() {
            return read_copy(options.read_options(), node_info, move |services, freshness| {
                Ok(Listed { freshness, ..list_at(services, &prefix, &options)? })
            });
        }
        options.read_options().read(node_info, move |strong, reading| {
            let (range, after) = (options.range(&prefix), options.after.as_deref());
            let page = strong.services().kv_list_now(&range, after, options.page_limit());
            let mut listed = Listed { freshness: reading.freshness(strong), ..Listed::new(page, &options) };
            for row in &mut listed.entries {
                (row.session, row.expires_in_ms) = lifetime(strong, &row.key);
            }
            Ok(listed)
        })
    }
}

/// Lists keys at a given revision, or sorted by something other than the key. This may scan all keys.
fn list_at(services: &Services, prefix: &str, options: &KeyOptions) -> Result<Listed, Fault> {
    let revision = options.at.unwrap_or(Revision::Now).number(services);
    let (range, after, most) = (options.range(prefix), options.after.as_deref(), options.page_limit());
    let listed = if options.count == Some(true) {
        let count = services.kv_count(&range, after, revision);
        count.map(|count| Listed { count: Some(count), ..Listed::default() })
    } else if let Some(delimiter) = &options.delimiter {
        services.kv_list_directory(&range, after, delimiter, revision, most).map(|page| Listed::of_level(page, options))
    } else {
        let page = if options.newest == Some(true) {
            services.kv_newest(&range, after, revision, most)
        } else {
            services.kv_list_at(&range, after, revision, most)
        };
        page.map(|page| Listed::new(page, options))
    };
    let listed = listed.map_err(|refusal| refusal.fault())?;
    Ok(Listed { revision: options.at.map(|_| revision), ..listed })
}

impl KeyOptions {
    fn range<'a>(&'a self, prefix: &'a str) -> Range<'a> {
        Range { prefix, from: self.from.as_deref(), until: self.until.as_deref() }
    }
}

impl Listed {
    fn of_level(Page { entries: children, more }: Page<Child>, options: &KeyOptions) -> Self {
        let (mut entries, mut prefixes) = (Vec::new(), Vec::new());
        for child in children {
            match child {
                Child::Key(row) => entries.push(row),
                Child::Prefix(prefix) => prefixes.push(prefix),
            }
        }
        Self { prefixes: Some(prefixes), ..Self::new(Page { entries, more }, options) }
    }

    fn new(page: Page<(Arc<str>, KvEntry)>, options: &KeyOptions) -> Self {
        let (rows, more) = (page.entries.into_iter(), page.more);
        if options.keys == Some(true) {
            return Self { keys: Some(rows.map(|(key, _)| key.to_string()).collect()), more, ..Self::default() };
        }
        let row = |(key, KvEntry { value, version, .. }): (Arc<str>, KvEntry)| KeyRow {
            key: key.to_string(),
            value,
            version,
            session: None,
            expires_in_ms: None,
        };
        Self { entries: rows.map(row).collect(), more, ..Self::default() }
    }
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

impl Method for Watch {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Watched>, Fault> {
        let Self { prefix, since, timeout_ms, options } = self;
        let prefixes: Vec<String> = [prefix].into_iter().chain(options.also.into_iter().flatten()).collect();
        let (topic, with_previous) = (Topic::Keys(prefixes.clone()), options.prev == Some(true));
        // The revision up to which this watch has found no matching change. The next check resumes there, unless the
        // node was restarted.
        let mut reached: Option<(HistoryId, u64)> = None;
        watch(node_info, topic, since, timeout_ms, move |strong, history, last| {
            let services = strong.services();
            // Skips ahead over changes to other keys. They do not wake this watch, so it could otherwise fail when they
            // are compacted.
            let seen = reached.filter(|(of, _)| history.continues(*of)).map(|(_, seen)| strong.unchanged_through(seen));
            let watched =
                match services.kv_changes(&prefixes, seen.unwrap_or(since.counter), Limits::PAGE, with_previous) {
                    Ok(watched) => watched,
                    Err(refusal) => return Some(Err(refusal.fault())),
                };
            if watched.events.is_empty() && !last && watched.next >= services.applied().counter {
                reached = Some((history, watched.next));
                return None;
            }
            let position = since.next(strong, history, watched.next);
            let of = |(at, seen): (Position, KvSeen)| {
                let before = seen.before.filter(|_| with_previous);
                EventRow::new(at, KvSeen { before, ..seen })
            };
            Some(Ok(Watched { events: watched.events.into_iter().map(of).collect(), next: watched.next, position }))
        })
    }
}

impl EventRow {
    pub(super) fn new(at: Position, KvSeen { event, before }: KvSeen) -> Self {
        let (what, value) = match event.change {
            KvChange::Put(value) => ("put", Some(value)),
            KvChange::Deleted => ("deleted", None),
        };
        let previous = before.map(|KvBefore { value, version, at: Position { epoch, counter } }| PreviousRow {
            value,
            version,
            epoch,
            counter,
        });
        let (key, version) = (event.key.to_string(), event.version);
        Self { what: what.to_owned(), epoch: at.epoch, counter: at.counter, key, value, version, previous }
    }
}

method! {
    /// Returns the storage limits and usage of the key-value store: limits (a struct of keys, bytes and value_bytes:
    /// the maximum number of keys, total size of keys and values, and size of one value encoded as XML-RPC) and used (a
    /// struct of keys and bytes); and, if key history is enabled, history (a struct of history_ms, history_bytes, used
    /// and oldest, the oldest retained revision). instance_limit is the maximum number of Paxos instances.
    public "kv.limits" as AskLimits(; options: ReadOptions) -> LimitsAnswer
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

impl Method for AskLimits {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<LimitsAnswer>, Fault> {
        self.options.read(node_info, |strong, options| {
            let KvUsage { limits, used } = strong.services().kv_usage();
            let history = strong.services().kv_history_usage().map(HistoryRow::from);
            let instance_limit = Some(strong.services().instance_limit_or_default());
            Ok(LimitsAnswer { limits, used, history, instance_limit, freshness: options.freshness(strong) })
        })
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
}

/// The argument of `kv.set_limits`. It is a separate type because adding a field to the public [`LimitsChange`] would
/// break callers that construct it.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename = "LimitsChange")]
pub(crate) struct NewLimits {
    keys: Option<u64>,
    bytes: Option<u64>,
    value_bytes: Option<u64>,
    history_ms: Option<u64>,
    history_bytes: Option<u64>,
    instances: Option<u64>,
    instance_bytes: Option<u64>,
}

typed! { "struct" => LimitsChange; "struct" => NewLimits; }

method! {
    /// Sets the storage limits on all nodes. The struct may contain keys (1 to 1000000000), bytes (1 to 1099511627776)
    /// and value_bytes (1 to 1048576). A limit may be below the current usage: nothing is deleted, and writes that need
    /// more space are rejected. history_ms (1 to 316224000000) and history_bytes (0 to 1099511627776) set the retention
    /// of key history for kv.history, kv.watch and the option at; 0 bytes disables it. instances (1 to 1000000000)
    /// and instance_bytes (1 to 1099511627776) limit the Paxos instances; each node checks its own usage, so concurrent
    /// proposals can exceed them.
    /// Returns epoch and `counter`.
    admin "kv.set_limits" as SetLimits(limits: NewLimits; options: WriteOptions) -> Wrote
}

impl Method for SetLimits {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let NewLimits { keys, bytes, value_bytes, history_ms, history_bytes, instances, instance_bytes } = self.limits;
        let limits = KvLimitsChange { keys, bytes, value_bytes };
        let history = history_ms.or(history_bytes).map(|_| HistoryChange { history_ms, history_bytes, compact: None });
        // Uses the oldest command version that can express the change, so that it need not wait for an upgrade.
        let action = match (instances, history) {
            _ if let Some(bytes) = instance_bytes => Action::InstanceByteLimit { bytes, instances, limits, history },
            (None, None) => Action::KvLimit { change: limits },
            (None, Some(history)) => Action::KvHistory { limits, history },
            (Some(instances), history) => Action::InstanceLimit { instances, limits, history },
        };
        self.options.write(node_info, caller, action, Reply::wrote)
    }
}
