//! Applies each request at most once, by keeping a record of each client's last one.
//!
//! A client numbers its requests and makes one at a time. A request with the same sequence number as the client's last
//! one gets the cached result, regardless of the current state; one with a lower number is refused. Refusals are cached
//! like other results.
//!
//! The table's size is bounded in three stages, each evicting the oldest first:
//!
//! 1. Beyond [`Limits::clients_bytes`] the results of transactions are evicted. The record stays, and a retry learns that
//!    it was applied. All other results are small, and stay with their record.
//! 2. Beyond [`Limits::clients`] a record becomes a tombstone, and a retry fails as "unknown". The record of a client that
//!    holds a lock or waits for one stays, because its next call depends on it.
//! 3. Beyond [`Limits::tombstones`] a tombstone is dropped. That client's name is then indistinguishable from a new one.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::Xxh64;

use self::tombstones::Tombstones;
use super::command::RequestKey;
use super::legacy::{ADDITIONS, LastRequest};
use super::limits::Limits;
use super::locks::{By, Locks};
use super::reply::{LockStatus, Outcome, Position, Refusal, Reply};
use super::table::{Rows, Table};

#[cfg(test)]
mod tests;
mod tombstones;

/// The maximum number of records that one log entry examines for eviction. Later entries continue the eviction.
const EVICTION_BATCH: usize = 16;

/// The overhead of a record besides its strings.
const ENTRY_BYTES: u64 = 128;

/// A request ID as the state stores it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) client: Arc<str>,
    pub(super) sequence: u64,
}

/// The last call of a client.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct ClientRecord {
    sequence: u64,
    /// A hash of the call's action, to detect a different call with the same number.
    fingerprint: u64,
    /// The log entry that applied the call; records are evicted in this order. If eviction skips the record because its
    /// client uses a lock, this becomes the entry that skipped it.
    at: Position,
    reply: Reply,
}

/// How the table classifies an incoming call.
#[derive(Debug)]
pub(super) enum RequestStatus {
    /// A new call: apply it, and cache the reply.
    New,
    /// A retry or a stale call: return this reply instead.
    Duplicate(Reply),
}

/// The deduplication table.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct ClientTable {
    clients: Table<Arc<str>, ClientRecord>,
    bytes: u64,
    /// What remains known of evicted requests. A snapshot encodes this after the state of earlier command versions.
    #[serde(skip)]
    pub(super) evicted: EvictedRequests,
    #[serde(skip)]
    index: Index,
}

/// Information about requests that are no longer in the table.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct EvictedRequests {
    /// For each client, the sequence number at which its current run of successful requests starts. All requests from
    /// that number up to, but excluding, the client's last one were applied and not refused.
    runs: Table<Arc<str>, u64>,
    tombstones: Tombstones,
    /// A record that was written before this log index may come from the first release, whose request IDs had no user
    /// name.
    pub(super) legacy_before: u64,
}

/// Indexes derived from the table.
#[derive(Debug, Clone, Default)]
struct Index {
    /// The clients by [`ClientRecord::at`], oldest first.
    by_age: OrdSet<(u64, Arc<str>)>,
    /// The clients whose cached reply is a transaction result, by log index.
    results: OrdMap<u64, Arc<str>>,
    /// The size of these results.
    result_bytes: u64,
}

impl Index {
    fn add(&mut self, client: &Arc<str>, record: &ClientRecord) {
        self.by_age.insert((record.at.counter, Arc::clone(client)));
        if matches!(record.reply, Reply::Txn { .. }) {
            self.results.insert(record.at.counter, Arc::clone(client));
            self.result_bytes += record.reply.bytes();
        }
    }

    fn remove(&mut self, client: &Arc<str>, record: &ClientRecord) {
        self.by_age.remove(&(record.at.counter, Arc::clone(client)));
        if matches!(record.reply, Reply::Txn { .. }) {
            self.results.remove(&record.at.counter);
            self.result_bytes -= record.reply.bytes();
        }
    }
}

impl EvictedRequests {
    pub(super) fn digest(&self, hash: &mut Xxh64) {
        [self.runs.sum(), self.legacy_before].iter().for_each(|part| hash.update(&part.to_le_bytes()));
        self.tombstones.digest(hash);
    }
}

impl ClientRecord {
    fn bytes(&self, client: &str) -> u64 {
        client.len() as u64 + self.reply.bytes() + ENTRY_BYTES
    }

    fn was_accepted(&self) -> bool {
        !matches!(&self.reply, Reply::Refused(refusal) if !matches!(refusal, Refusal::ResultEvicted { .. }))
    }
}

impl ClientTable {
    pub(super) fn classify(&self, request: &RequestKey<'_>, fingerprint: u64) -> RequestStatus {
        let Some((client, record)) = self.clients.row(request.client) else {
            if self.evicted.tombstones.last(request.client).is_none_or(|last| request.sequence > last) {
                return RequestStatus::New;
            }
            let (client, sequence) = (Arc::from(request.client), request.sequence);
            return RequestStatus::Duplicate(Reply::Refused(Refusal::RequestUnknown { client, sequence }));
        };
        let (client, sequence, last) = (Arc::clone(client), request.sequence, record.sequence);
        if sequence > last {
            RequestStatus::New
        } else if sequence < last {
            RequestStatus::Duplicate(Reply::Refused(Refusal::Superseded { client, sequence, last }))
        } else if fingerprint != record.fingerprint {
            RequestStatus::Duplicate(Reply::Refused(Refusal::Reused { client, sequence }))
        } else {
            RequestStatus::Duplicate(record.reply.clone())
        }
    }

    /// A client's last request; `version` is the cluster's command version.
    pub(super) fn last_request(&self, client: &str, version: u8) -> Option<LastRequest> {
        let &ClientRecord { sequence, fingerprint, at, .. } = self.clients.get(client)?;
        let may_be_legacy = version < ADDITIONS || at.counter < self.evicted.legacy_before;
        Some(LastRequest { sequence, fingerprint, may_be_legacy })
    }

    /// The fencing token in this client's last reply.
    fn last_token(&self, client: &str) -> Option<u64> {
        match self.clients.get(client)?.reply {
            Reply::Lock { standing: LockStatus::Held { token, .. }, .. } => Some(token),
            _ => None,
        }
    }

    /// Identifies a client that acquires a lock. Returns its stored request ID, and the fencing token in its last
    /// cached reply. With that token the client is recognized as the holder, even if it never received the reply.
    pub(super) fn identify_lock_client(&self, request: Option<RequestKey<'_>>) -> (Option<Request>, By) {
        let by = By::Client { known_token: request.and_then(|request| self.last_token(request.client)) };
        (request.map(|RequestKey { client, sequence }| Request { client: Arc::from(client), sequence }), by)
    }

    /// Records a request and its reply.
    pub(super) fn record(&mut self, at: Position, request: &RequestKey<'_>, fingerprint: u64, reply: Reply) {
        let row = self.clients.row(request.client);
        let client = row.map_or_else(|| Arc::from(request.client), |(client, _)| Arc::clone(client));
        let continues = |record: &ClientRecord| record.sequence + 1 == request.sequence && record.was_accepted();
        match row.filter(|(_, record)| continues(record)).map(|(_, record)| record.sequence) {
            Some(last) if self.evicted.runs.get(&client).is_none() => {
                self.evicted.runs.insert(Arc::clone(&client), last)
            }
            Some(_) => {}
            None => _ = self.evicted.runs.remove(&client),
        }
        self.put(client, ClientRecord { sequence: request.sequence, fingerprint, at, reply });
    }

    /// Evicts results and records beyond the limits. The caller must first update the cached replies of the lock waits
    /// that have ended.
    pub(super) fn evict(&mut self, now: Position, locks: &Locks, limits: &Limits) {
        self.evict_results(now, limits);
        self.evict_records(now, locks, limits);
    }

    /// Evicts the oldest transaction results. The current entry's result always stays; the limit on responses bounds
    /// its size.
    fn evict_results(&mut self, now: Position, limits: &Limits) {
        while self.index.result_bytes > limits.clients_bytes
            && let Some((_, client)) = self.index.results.get_min().filter(|(counter, _)| *counter < now.counter)
            && let Some(&ClientRecord { sequence, fingerprint, at, reply: Reply::Txn { succeeded, .. } }) =
                self.clients.get(client)
        {
            let reply = Reply::Refused(Refusal::ResultEvicted { at, succeeded });
            self.put(Arc::clone(client), ClientRecord { sequence, fingerprint, at, reply });
        }
    }

    fn evict_records(&mut self, now: Position, locks: &Locks, limits: &Limits) {
        let max_records = max_records(limits);
        for _ in 0..EVICTION_BATCH {
            if self.clients.len() <= max_records {
                return;
            }
            let Some((client, record)) = self.oldest(now).and_then(|client| self.remove(&client)) else { return };
            if is_pinned(&client, &record, locks) {
                self.put(client, ClientRecord { at: now, ..record });
            } else {
                self.evicted.add(&client, record.sequence, limits);
            }
        }
    }

    /// Records a reply with the behaviour of command versions up to 5: evicted records leave no tombstones.
    pub(super) fn record_v5(
        &mut self,
        at: Position,
        request: &RequestKey<'_>,
        fingerprint: u64,
        reply: Reply,
        limits: &Limits,
    ) {
        self.put(Arc::from(request.client), ClientRecord { sequence: request.sequence, fingerprint, at, reply });
        while (self.clients.len() > limits.clients || self.bytes > limits.clients_bytes)
            && self.oldest(at).and_then(|client| self.remove(&client)).is_some()
        {}
    }

    /// The client with the oldest record, unless the current entry wrote that record.
    fn oldest(&self, now: Position) -> Option<Arc<str>> {
        self.index.by_age.get_min().filter(|(counter, _)| *counter < now.counter).map(|(_, client)| Arc::clone(client))
    }

    fn put(&mut self, client: Arc<str>, record: ClientRecord) {
        if let Some(before) = self.clients.get(&client) {
            self.bytes -= before.bytes(&client);
            self.index.remove(&client, before);
        }
        self.bytes += record.bytes(&client);
        self.index.add(&client, &record);
        self.clients.insert(client, record);
    }

    fn remove(&mut self, client: &str) -> Option<(Arc<str>, ClientRecord)> {
        let (client, record) = self.clients.remove(client)?;
        self.bytes -= record.bytes(&client);
        self.index.remove(&client, &record);
        Some((client, record))
    }

    /// Replaces the cached reply of a request whose wait has ended, if it is still the client's last request.
    pub(super) fn update_cached_reply(&mut self, request: &Request, reply: Reply) {
        if let Some(record) = self.clients.get(&request.client).filter(|record| record.sequence == request.sequence) {
            self.put(Arc::clone(&request.client), ClientRecord { reply, ..record.clone() });
        }
    }

    pub(super) fn outcome(&self, &RequestKey { client, sequence }: &RequestKey<'_>) -> Outcome {
        let Some(record) = self.clients.get(client) else {
            return match self.evicted.tombstones.last(client) {
                Some(last) if sequence <= last => Outcome::Evicted,
                None if self.evicted.tombstones.has_dropped() => Outcome::Untracked,
                last => Outcome::NotApplied { last },
            };
        };
        let last = record.sequence;
        if is_unapplied(sequence, last) {
            Outcome::NotApplied { last: Some(last) }
        } else if sequence == last {
            Outcome::Applied { at: record.at, reply: record.reply.clone() }
        } else if self.evicted.runs.get(client).is_some_and(|first| *first <= sequence) {
            Outcome::AppliedEarlier { last }
        } else {
            Outcome::Superseded { last }
        }
    }

    /// Rebuilds the indexes, which are not part of a snapshot.
    pub(super) fn rebuild(&mut self) {
        self.index = Index::default();
        self.clients.iter().for_each(|(client, record)| self.index.add(client, record));
    }

    /// The tables, for snapshots.
    pub(super) fn tables(&mut self) -> [&mut dyn Rows; 3] {
        [&mut self.clients, &mut self.evicted.runs, self.evicted.tombstones.table()]
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        for part in [self.clients.sum(), self.bytes] {
            hash.update(&part.to_le_bytes());
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// The number of records above which eviction starts. Until then all records stay, so that a retry finds its cached
/// reply.
fn max_records(limits: &Limits) -> u64 {
    mutant!(RequestsForgottenAtOnce => return 1);
    limits.clients
}

/// The record of a client that holds a lock or waits for one is never evicted, because its next call depends on it.
fn is_pinned(client: &str, record: &ClientRecord, locks: &Locks) -> bool {
    mutant!(LockRecordEvicted => return false);
    matches!(record.reply, Reply::Lock { standing, .. } if locks.is_current(client, standing))
}

/// Whether a request has certainly not been applied. That holds only if its number is above the client's last applied
/// one.
fn is_unapplied(sequence: u64, last: u64) -> bool {
    mutant!(OutcomeDeniesEarlier => return sequence != last);
    sequence > last
}

impl EvictedRequests {
    /// At most once: an evicted record leaves a tombstone, so that a retry is refused instead of applied again.
    fn add(&mut self, client: &str, sequence: u64, limits: &Limits) {
        self.runs.remove(client);
        mutant!(EvictedRequestAppliedAgain => return);
        self.tombstones.add(client, sequence, limits);
    }
}
