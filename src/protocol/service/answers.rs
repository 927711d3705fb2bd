//! Applies each call exactly once, by keeping the last answer of each client.
//!
//! A client numbers its calls and makes one at a time. A call with the number of the client's last one gets the same
//! answer again, whatever the present state; a call with a lower number is refused. A refusal is an answer and is kept
//! too.
//!
//! # Caveats
//!
//! The table has a size limit. The client whose last call is the oldest in the log is removed first; if it then repeats
//! that call, the call is applied again. This does no harm to a lock that expires, or to a compare-and-set.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::Xxh64;

use super::command::RequestKey;
use super::legacy::LastRequest;
use super::limits::Limits;
use super::locks::By;
use super::reply::{Outcome, Position, Refusal, Reply, Standing};
use super::request::unscoped;
use super::table::{Rows, Table};

#[cfg(test)]
mod tests;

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
struct Kept {
    sequence: u64,
    /// A hash of the call's action, to detect a different call with the same number.
    fingerprint: u64,
    at: Position,
    reply: Reply,
}

/// How the table classifies an incoming call.
#[derive(Debug)]
pub(super) enum Seen {
    /// A new call: apply it, and keep the answer.
    New,
    /// A repeated call: return this answer instead.
    Before(Reply),
}

/// The table.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Answers {
    clients: Table<Arc<str>, Kept>,
    bytes: u64,
    /// The clients by the entry of their last call, oldest first. An index that follows from the table.
    #[serde(skip)]
    by_age: OrdMap<u64, Arc<str>>,
}

impl Kept {
    fn bytes(&self, client: &str) -> u64 {
        client.len() as u64 + self.reply.bytes() + ENTRY_BYTES
    }
}

impl Answers {
    pub(super) fn seen(&self, request: &RequestKey<'_>, fingerprint: u64) -> Seen {
        let Some((client, kept)) = self.clients.row(request.client) else { return Seen::New };
        let (client, sequence, last) = (Arc::clone(client), request.sequence, kept.sequence);
        if sequence > last {
            Seen::New
        } else if sequence < last {
            Seen::Before(Reply::Refused(Refusal::Superseded { client, sequence, last }))
        } else if fingerprint != kept.fingerprint {
            Seen::Before(Reply::Refused(Refusal::Reused { client, sequence }))
        } else {
            Seen::Before(kept.reply.clone())
        }
    }

    pub(super) fn last_request(&self, client: &str) -> Option<LastRequest> {
        self.clients.get(client).map(|kept| LastRequest { sequence: kept.sequence, fingerprint: kept.fingerprint })
    }

    /// The ID under which a request is stored: without its caller's name if only that form of the client is known.
    pub(super) fn stored_id<'a>(&self, request: &RequestKey<'a>) -> RequestKey<'a> {
        // The first release had no transactions, and their results hold values that this caller may not read.
        let is_legacy =
            |client: &&str| self.clients.get(*client).is_some_and(|it| !matches!(it.reply, Reply::Txn { .. }));
        let legacy = unscoped(request.client).filter(is_legacy).filter(|_| self.clients.get(request.client).is_none());
        RequestKey { client: legacy.unwrap_or(request.client), ..*request }
    }

    /// The fencing token in this client's last answer.
    fn token_told(&self, client: &str) -> Option<u64> {
        match self.clients.get(client)?.reply {
            Reply::Lock { standing: Standing::Held { token, .. }, .. } => Some(token),
            _ => None,
        }
    }

    /// How a client that takes a lock is recognized when it asks again: it knows the token of its last answer, even if that
    /// answer was lost.
    pub(super) fn taker(&self, request: Option<RequestKey<'_>>) -> (Option<Request>, By) {
        let by = By::Client { knows: request.and_then(|request| self.token_told(request.client)) };
        (request.map(|RequestKey { client, sequence }| Request { client: Arc::from(client), sequence }), by)
    }

    /// Keeps an answer, and removes the oldest ones if there is no room.
    pub(super) fn keep(
        &mut self,
        at: Position,
        request: &RequestKey<'_>,
        fingerprint: u64,
        reply: Reply,
        limits: &Limits,
    ) {
        let client = match self.clients.row(request.client) {
            Some((client, kept)) => {
                self.bytes -= kept.bytes(client);
                self.by_age.remove(&kept.at.counter);
                Arc::clone(client)
            }
            None => Arc::from(request.client),
        };
        let kept = Kept { sequence: request.sequence, fingerprint, at, reply };
        self.bytes += kept.bytes(&client);
        self.by_age.insert(at.counter, Arc::clone(&client));
        self.clients.insert(client, kept);
        self.shrink(limits);
    }

    /// Replaces the answer of a request when its wait has ended, if it is still the client's last request.
    pub(super) fn amend(&mut self, request: &Request, reply: Reply) {
        let Some((client, kept)) = self.clients.row(&request.client) else { return };
        if kept.sequence != request.sequence {
            return;
        }
        let client = Arc::clone(client);
        let amended = Kept { reply, ..kept.clone() };
        self.bytes = self.bytes - kept.bytes(&client) + amended.bytes(&client);
        self.clients.insert(client, amended);
    }

    /// Never removes the answer just kept; the size of an entry limits it.
    fn shrink(&mut self, limits: &Limits) {
        while (self.clients.len() > if mutant!(RequestsForgottenAtOnce) { 1 } else { limits.clients }
            || self.bytes > limits.clients_bytes)
            && self.clients.len() > 1
        {
            let Some((&counter, oldest)) = self.by_age.get_min().map(|(counter, client)| (counter, client.clone()))
            else {
                break;
            };
            self.by_age.remove(&counter);
            if let Some((client, kept)) = self.clients.remove(&oldest) {
                self.bytes -= kept.bytes(&client);
            }
        }
    }

    pub(super) fn outcome(&self, request: &RequestKey<'_>) -> Outcome {
        match self.clients.get(request.client) {
            None => Outcome::NotApplied { last: None },
            Some(kept) if kept.sequence < request.sequence => Outcome::NotApplied { last: Some(kept.sequence) },
            Some(kept) if kept.sequence > request.sequence => Outcome::Superseded { last: kept.sequence },
            Some(kept) => Outcome::Applied { at: kept.at, reply: kept.reply.clone() },
        }
    }

    /// Rebuilds the index, which is not part of a snapshot.
    pub(super) fn rebuild(&mut self) {
        self.by_age = self.clients.iter().map(|(client, kept)| (kept.at.counter, Arc::clone(client))).collect();
    }

    /// The table, for snapshots.
    pub(super) fn tables(&mut self) -> [&mut dyn Rows; 1] {
        [&mut self.clients]
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        for part in [self.clients.sum(), self.bytes] {
            hash.update(&part.to_le_bytes());
        }
    }
}
