//! Applies each request at most once, by keeping a record of each client's last one.
//!
//! A client numbers its requests and makes one at a time. A request with the same sequence number as the client's last
//! one gets the cached result, regardless of the current state; one with a lower number is refused. Refusals are cached
//! like other results.
//!
//! Memory use is bounded in three stages, each evicting the oldest first:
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

/// How many records one entry examines for eviction. The rest follows with the next entries.
const EXAMINED: usize = 16;

/// The overhead of an entry besides its texts.
const ENTRY_BYTES: u64 = 128;

/// A request id as the state stores it.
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
    /// The entry that applied it, or that last spared the record of a lock from eviction.
    at: Position,
    reply: Reply,
}

/// How the table classifies an incoming call.
#[derive(Debug)]
pub(super) enum RequestStatus {
    /// A new call: apply it, and keep the answer.
    New,
    /// A repeated call: return this answer instead.
    Before(Reply),
}

/// The table.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct ClientTable {
    clients: Table<Arc<str>, ClientRecord>,
    bytes: u64,
    /// Encoded after the parts of earlier versions.
    #[serde(skip)]
    pub(super) earlier: EvictedRequests,
    #[serde(skip)]
    index: Index,
}

/// What is known of requests before those in the table.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct EvictedRequests {
    /// For each client, the sequence number from which on all its requests before the last were applied and not refused.
    runs: Table<Arc<str>, u64>,
    tombstones: Tombstones,
    /// Records of entries before this one may come from the first release, which did not scope request IDs.
    pub(super) legacy_before: u64,
}

/// Indexes that follow from the table.
#[derive(Debug, Clone, Default)]
struct Index {
    /// The clients by [`ClientRecord::at`], oldest first.
    by_age: OrdSet<(u64, Arc<str>)>,
    /// The same for those whose answer is the result of a transaction.
    results: OrdMap<u64, Arc<str>>,
    /// The size of these results.
    result_bytes: u64,
}

impl Index {
    fn add(&mut self, client: &Arc<str>, kept: &ClientRecord) {
        self.by_age.insert((kept.at.counter, Arc::clone(client)));
        if matches!(kept.reply, Reply::Txn { .. }) {
            self.results.insert(kept.at.counter, Arc::clone(client));
            self.result_bytes += kept.reply.bytes();
        }
    }

    fn remove(&mut self, client: &Arc<str>, kept: &ClientRecord) {
        self.by_age.remove(&(kept.at.counter, Arc::clone(client)));
        if matches!(kept.reply, Reply::Txn { .. }) {
            self.results.remove(&kept.at.counter);
            self.result_bytes -= kept.reply.bytes();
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
    pub(super) fn seen(&self, request: &RequestKey<'_>, fingerprint: u64) -> RequestStatus {
        let Some((client, kept)) = self.clients.row(request.client) else {
            if self.earlier.tombstones.last(request.client).is_none_or(|last| request.sequence > last) {
                return RequestStatus::New;
            }
            let (client, sequence) = (Arc::from(request.client), request.sequence);
            return RequestStatus::Before(Reply::Refused(Refusal::RequestUnknown { client, sequence }));
        };
        let (client, sequence, last) = (Arc::clone(client), request.sequence, kept.sequence);
        if sequence > last {
            RequestStatus::New
        } else if sequence < last {
            RequestStatus::Before(Reply::Refused(Refusal::Superseded { client, sequence, last }))
        } else if fingerprint != kept.fingerprint {
            RequestStatus::Before(Reply::Refused(Refusal::Reused { client, sequence }))
        } else {
            RequestStatus::Before(kept.reply.clone())
        }
    }

    /// A client's last request, in a cluster of this version.
    pub(super) fn last_request(&self, client: &str, version: u8) -> Option<LastRequest> {
        let &ClientRecord { sequence, fingerprint, at, .. } = self.clients.get(client)?;
        let may_be_legacy = version < ADDITIONS || at.counter < self.earlier.legacy_before;
        Some(LastRequest { sequence, fingerprint, may_be_legacy })
    }

    /// The fencing token in this client's last answer.
    fn last_token(&self, client: &str) -> Option<u64> {
        match self.clients.get(client)?.reply {
            Reply::Lock { standing: LockStatus::Held { token, .. }, .. } => Some(token),
            _ => None,
        }
    }

    /// How a client that takes a lock is recognized when it asks again: it knows the token of its last answer, even if that
    /// answer was lost.
    pub(super) fn taker(&self, request: Option<RequestKey<'_>>) -> (Option<Request>, By) {
        let by = By::Client { knows: request.and_then(|request| self.last_token(request.client)) };
        (request.map(|RequestKey { client, sequence }| Request { client: Arc::from(client), sequence }), by)
    }

    /// Records a request and its answer.
    pub(super) fn record(&mut self, at: Position, request: &RequestKey<'_>, fingerprint: u64, reply: Reply) {
        let row = self.clients.row(request.client);
        let client = row.map_or_else(|| Arc::from(request.client), |(client, _)| Arc::clone(client));
        let continues = |kept: &ClientRecord| kept.sequence + 1 == request.sequence && kept.was_accepted();
        match row.filter(|(_, kept)| continues(kept)).map(|(_, kept)| kept.sequence) {
            Some(last) if self.earlier.runs.get(&client).is_none() => {
                self.earlier.runs.insert(Arc::clone(&client), last)
            }
            Some(_) => {}
            None => _ = self.earlier.runs.remove(&client),
        }
        self.put(client, ClientRecord { sequence: request.sequence, fingerprint, at, reply });
    }

    /// Evicts what exceeds the limits. The answers of ended waits must be amended first.
    pub(super) fn evict(&mut self, now: Position, locks: &Locks, limits: &Limits) {
        self.evict_results(now, limits);
        self.evict_records(now, locks, limits);
    }

    /// Never evicts the result of the present entry; the size of an answer limits that.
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
        let most = if mutant!(RequestsForgottenAtOnce) { 1 } else { limits.clients };
        for _ in 0..EXAMINED {
            if self.clients.len() <= most {
                return;
            }
            let Some((client, kept)) = self.oldest(now).and_then(|client| self.remove(&client)) else { return };
            if matches!(kept.reply, Reply::Lock { standing, .. } if locks.is_current(&client, standing))
                && !mutant!(LockRecordEvicted)
            {
                self.put(client, ClientRecord { at: now, ..kept });
                continue;
            }
            self.earlier.runs.remove(&client);
            if !mutant!(EvictedRequestAppliedAgain) {
                self.earlier.tombstones.add(&client, kept.sequence, limits);
            }
        }
    }

    /// Keeps an answer as command versions up to 5 do: they drop whole records.
    pub(super) fn keep_v5(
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

    /// The client with the oldest record, unless that is of the present entry.
    fn oldest(&self, now: Position) -> Option<Arc<str>> {
        self.index.by_age.get_min().filter(|(counter, _)| *counter < now.counter).map(|(_, client)| Arc::clone(client))
    }

    fn put(&mut self, client: Arc<str>, kept: ClientRecord) {
        if let Some(before) = self.clients.get(&client) {
            self.bytes -= before.bytes(&client);
            self.index.remove(&client, before);
        }
        self.bytes += kept.bytes(&client);
        self.index.add(&client, &kept);
        self.clients.insert(client, kept);
    }

    fn remove(&mut self, client: &str) -> Option<(Arc<str>, ClientRecord)> {
        let (client, kept) = self.clients.remove(client)?;
        self.bytes -= kept.bytes(&client);
        self.index.remove(&client, &kept);
        Some((client, kept))
    }

    /// Replaces the answer of a request when its wait has ended, if it is still the client's last request.
    pub(super) fn amend(&mut self, request: &Request, reply: Reply) {
        if let Some(kept) = self.clients.get(&request.client).filter(|kept| kept.sequence == request.sequence) {
            self.put(Arc::clone(&request.client), ClientRecord { reply, ..kept.clone() });
        }
    }

    pub(super) fn outcome(&self, &RequestKey { client, sequence }: &RequestKey<'_>) -> Outcome {
        let Some(kept) = self.clients.get(client) else {
            return match self.earlier.tombstones.last(client) {
                Some(last) if sequence <= last => Outcome::Evicted,
                None if self.earlier.tombstones.has_dropped() => Outcome::Untracked,
                last => Outcome::NotApplied { last },
            };
        };
        let last = kept.sequence;
        if sequence > last || (sequence < last && mutant!(OutcomeDeniesEarlier)) {
            Outcome::NotApplied { last: Some(last) }
        } else if sequence == last {
            Outcome::Applied { at: kept.at, reply: kept.reply.clone() }
        } else if self.earlier.runs.get(client).is_some_and(|first| *first <= sequence) {
            Outcome::AppliedEarlier { last }
        } else {
            Outcome::Superseded { last }
        }
    }

    /// Rebuilds the indexes, which are not part of a snapshot.
    pub(super) fn rebuild(&mut self) {
        self.index = Index::default();
        self.clients.iter().for_each(|(client, kept)| self.index.add(client, kept));
    }

    /// The tables, for snapshots.
    pub(super) fn tables(&mut self) -> [&mut dyn Rows; 3] {
        [&mut self.clients, &mut self.earlier.runs, self.earlier.tombstones.table()]
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        for part in [self.clients.sum(), self.bytes] {
            hash.update(&part.to_le_bytes());
        }
    }
}
