//! Keys and values.

use std::sync::Arc;

use synod_api::calls::{Freshness, ReadOptions, Wrote};
use synod_api::faults::BAD_OPTION;
use synod_api::history::{HistoryRow, KeyOptions, Revision};
use synod_api::kv::{
    AskLimits, Cas, Delete, DeletePrefix, EventRow, Get, Got, Incr, KeyRow, LimitsAnswer, LimitsChange, List, Listed,
    PreviousRow, Put, SetLimits, Watch, Watched,
};
use synod_api::usage::KvUsage;
use synod_api::values::check_size;
use synod_protocol::service::Services;
use synod_protocol::service::command::Action;
use synod_protocol::service::kv::expiry::Lifetime;
use synod_protocol::service::kv::history::{HistoryChange, KvBefore, KvSeen};
use synod_protocol::service::kv::limits::KvLimitsChange;
use synod_protocol::service::kv::query::{Child, Range};
use synod_protocol::service::kv::{KvChange, KvEntry, Page};
use synod_protocol::service::limits::Limits;
use synod_protocol::service::reply::{Position, Reply};
use synod_xmlrpc::Fault;

use super::cursor::{HistoryId, next_position};
use super::history::{page_limit, read_options, revision_number};
use super::pages::{Reading, read_copy, read_history, read_state};
use super::plan::{Caller, Method, NodeInfo, Plan, Topic};
use super::reads::{freshness, read, respond_with, watch};
use super::writes::{fence, fenced_write, plan_command, put_action, write};

impl Method for Put {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        check_size(&self.value, "nothing was written")?;
        let Self { key, value, options } = &self;
        let action = put_action(options, key, value.as_str(), None, fence(options)?, caller)?;
        plan_command(options, node_info, caller, action, Reply::wrote)
    }
}

impl Method for Delete {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        fenced_write(&self.options, node_info, caller, |fence| Action::KvDelete { key: &self.key, fence })
    }
}

impl Method for DeletePrefix {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        fenced_write(&self.options, node_info, caller, |fence| Action::KvDeletePrefix { prefix: &self.prefix, fence })
    }
}

impl Method for Cas {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        check_size(&self.value, "nothing was written")?;
        let Self { key, version, value, options } = &self;
        let action = put_action(options, key, value.as_str(), Some(*version), fence(options)?, caller)?;
        plan_command(options, node_info, caller, action, Reply::wrote)
    }
}

impl Method for Incr {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let by = self.by.unwrap_or(1);
        fenced_write(&self.options, node_info, caller, |fence| Action::KvIncr { key: &self.key, by, fence })
    }
}

impl Method for Get {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Got>, Fault> {
        let Self { key, options } = self;
        if let Some(revision) = options.at {
            return read_copy(read_options(&options), node_info, move |services, freshness| {
                let entry =
                    services.kv_get_at(&key, revision_number(revision, services)).map_err(|refusal| refusal.fault())?;
                Ok(key_result(entry.as_ref(), freshness))
            });
        }
        read(read_options(&options), node_info, move |strong, options| {
            let services = strong.services();
            let got = key_result(services.kv_get(&key).as_ref(), freshness(options, strong));
            let (session, expires_in_ms) = lifetime(services, strong.shown_time_ms(), &key);
            Ok(Got { session, expires_in_ms, ..got })
        })
    }
}

/// A key's session, and the milliseconds left of its TTL at the log time `time_ms`.
fn lifetime(services: &Services, time_ms: u64, key: &str) -> (Option<u64>, Option<u64>) {
    match services.kv_life(key) {
        None => (None, None),
        Some(Lifetime::Session(id)) => (Some(id), None),
        Some(Lifetime::Until(ends_ms)) => (None, Some(ends_ms.saturating_sub(time_ms))),
    }
}

fn key_result(entry: Option<&KvEntry>, freshness: Freshness) -> Got {
    Got {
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
        let (is_plain, is_snapshot) = (!scans && options.delimiter.is_none(), options.snapshot == Some(true));
        if is_snapshot && !is_plain {
            return Err(BAD_OPTION.fault("snapshot excludes delimiter, newest and count; nothing was read"));
        }
        let revision = if let Some(Revision::At(revision)) = at { Some(revision) } else { None };
        let reading = ReadOptions { at: revision, ..read_options(&options) };
        if is_snapshot || is_plain && revision.is_none() {
            return read_state(reading, node_info, move |reading| Ok(list_state(reading, &prefix, &options)));
        }
        read_history(reading, node_info, move |reading| {
            if is_plain && revision == Some(reading.state.revision()) {
                return list_state(reading, &prefix, &options);
            }
            // Whether more pages follow is known only after the scan.
            let may_continue = at == Some(Revision::Now) && count != Some(true);
            reading.respond_later(may_continue, move |services, freshness| {
                Ok(Listed { freshness, ..list_at(services, &prefix, &options)? })
            })
        })
    }
}

/// Lists the keys of a whole state, with their sessions and TTLs.
fn list_state(reading: Reading, prefix: &str, options: &KeyOptions) -> Plan<Listed> {
    let services = &reading.state.services;
    let page = services.kv_list_now(&range(options, prefix), options.after.as_deref(), reading.limit());
    let continues = page.more || options.snapshot == Some(true);
    let (revision, freshness) = (reading.revision_if(continues || options.at.is_some()), reading.freshness);
    let mut listed = Listed { revision, freshness, ..list_result(page, options) };
    for row in &mut listed.entries {
        (row.session, row.expires_in_ms) = lifetime(services, reading.state.time_ms, &row.key);
    }
    reading.respond(continues, listed)
}

/// Lists keys at a given revision, or sorted by something other than the key. This may scan all keys.
fn list_at(services: &Services, prefix: &str, options: &KeyOptions) -> Result<Listed, Fault> {
    let revision = revision_number(options.at.unwrap_or(Revision::Now), services);
    let (range, after, most) = (range(options, prefix), options.after.as_deref(), page_limit(options));
    let listed = if options.count == Some(true) {
        let count = services.kv_count(&range, after, revision);
        count.map(|count| Listed { count: Some(count), ..Listed::default() })
    } else if let Some(delimiter) = &options.delimiter {
        services.kv_list_directory(&range, after, delimiter, revision, most).map(|page| listed_level(page, options))
    } else {
        let page = if options.newest == Some(true) {
            services.kv_newest(&range, after, revision, most)
        } else {
            services.kv_list_at(&range, after, revision, most)
        };
        page.map(|page| list_result(page, options))
    };
    let listed = listed.map_err(|refusal| refusal.fault())?;
    Ok(Listed { revision: options.at.map(|_| revision), ..listed })
}

fn range<'a>(options: &'a KeyOptions, prefix: &'a str) -> Range<'a> {
    Range { prefix, from: options.from.as_deref(), until: options.until.as_deref() }
}

fn listed_level(Page { entries: children, more }: Page<Child>, options: &KeyOptions) -> Listed {
    let (mut entries, mut prefixes) = (Vec::new(), Vec::new());
    for child in children {
        match child {
            Child::Key(row) => entries.push(row),
            Child::Prefix(prefix) => prefixes.push(prefix),
        }
    }
    Listed { prefixes: Some(prefixes), ..list_result(Page { entries, more }, options) }
}

fn list_result(page: Page<(Arc<str>, KvEntry)>, options: &KeyOptions) -> Listed {
    let (rows, more) = (page.entries.into_iter(), page.more);
    if options.keys == Some(true) {
        return Listed { keys: Some(rows.map(|(key, _)| key.to_string()).collect()), more, ..Listed::default() };
    }
    let row = |(key, KvEntry { value, version, .. }): (Arc<str>, KvEntry)| KeyRow {
        key: key.to_string(),
        value,
        version,
        session: None,
        expires_in_ms: None,
    };
    Listed { entries: rows.map(row).collect(), more, ..Listed::default() }
}

impl Method for Watch {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Watched>, Fault> {
        let Self { prefix, since, timeout_ms, options } = self;
        let prefixes: Arc<[String]> = [prefix].into_iter().chain(options.also.into_iter().flatten()).collect();
        let (topic, with_previous) = (Topic::Keys(prefixes.to_vec()), options.prev == Some(true));
        // The revision up to which this watch has found no matching change. The next check resumes there, unless the
        // node was restarted.
        let mut reached: Option<(HistoryId, u64)> = None;
        watch(node_info, topic, since, timeout_ms, move |strong, history, last| {
            let services = strong.services();
            // Skips ahead over changes to other keys. They do not wake this watch, so it could otherwise fail when they
            // are compacted.
            let seen = reached.filter(|(of, _)| history.continues(*of)).map(|(_, seen)| strong.unchanged_through(seen));
            let (prefixes, after) = (Arc::clone(&prefixes), seen.unwrap_or(since.counter));
            let changes = move |services: &Services, limit| {
                services.kv_changes(&prefixes, after, limit, with_previous).map_err(|refusal| refusal.fault())
            };
            let (count, end) = match changes(services, Limits::PAGE) {
                Ok(watched) => (watched.events.len(), watched.next),
                Err(fault) => return Some(Plan::Answer(Err(fault))),
            };
            if count == 0 && !last && end >= services.applied().counter {
                reached = Some((history, end));
                return None;
            }
            let row = move |(at, seen): (Position, KvSeen)| {
                let before = seen.before.filter(|_| with_previous);
                event_row(at, KvSeen { before, ..seen })
            };
            Some(respond_with(count, services, |limit| {
                let next = if limit > count { end } else { changes(services, limit).map_or(end, |it| it.next) };
                let (position, changes) = (next_position(since, strong, history, next), changes.clone());
                move |services: &Services| {
                    Ok(Watched {
                        events: changes(services, limit)?.events.into_iter().map(row).collect(),
                        next,
                        position,
                    })
                }
            }))
        })
    }
}

pub(super) fn event_row(at: Position, KvSeen { event, before }: KvSeen) -> EventRow {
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
    EventRow { what: what.to_owned(), epoch: at.epoch, counter: at.counter, key, value, version, previous }
}

impl Method for AskLimits {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<LimitsAnswer>, Fault> {
        read(self.options, node_info, |strong, options| {
            let KvUsage { limits, used } = strong.services().kv_usage();
            let history = strong.services().kv_history_usage().map(HistoryRow::from);
            let instance_limit = Some(strong.services().instance_limit_or_default());
            Ok(LimitsAnswer { limits, used, history, instance_limit, freshness: freshness(options, strong) })
        })
    }
}

impl Method for SetLimits {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let LimitsChange { keys, bytes, value_bytes, history_ms, history_bytes, instances, instance_bytes } =
            self.limits;
        let limits = KvLimitsChange { keys, bytes, value_bytes };
        let history = history_ms.or(history_bytes).map(|_| HistoryChange { history_ms, history_bytes, compact: None });
        // Uses the oldest command version that can express the change, so that it need not wait for an upgrade.
        let action = match (instances, history) {
            _ if let Some(bytes) = instance_bytes => Action::InstanceByteLimit { bytes, instances, limits, history },
            (None, None) => Action::KvLimit { change: limits },
            (None, Some(history)) => Action::KvHistory { limits, history },
            (Some(instances), history) => Action::InstanceLimit { instances, limits, history },
        };
        write(&self.options, node_info, caller, action, Reply::wrote)
    }
}
