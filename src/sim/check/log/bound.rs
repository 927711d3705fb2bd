//! Tracks the keys and locks that have a session or a TTL, and checks that exactly the unexpired ones exist.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Command, Lease, V6};
use synod_protocol::service::kv::expiry::Lifetime;
use synod_protocol::service::reply::Reply;
use synod_protocol::service::txn::{Operation, Txn};

use super::rule;
use crate::check::{Verdict, ensure};

/// The prefix of all ephemeral keys, and of no others.
pub(super) const PREFIX: &str = "e";

/// The ephemeral keys and ended sessions that the commands so far imply.
#[derive(Debug, Clone, Default)]
pub(super) struct Bound {
    ended: BTreeSet<u64>,
    keys: BTreeMap<String, Lifetime>,
}

impl Bound {
    pub(super) fn of(services: &Services) -> Self {
        let keys = services.kv_list(PREFIX, None, usize::MAX).entries.into_iter();
        let keys = keys.filter_map(|(key, _)| Some((key.to_string(), services.kv_life(&key)?)));
        Self { keys: keys.collect(), ended: BTreeSet::new() }
    }

    /// Updates the expected keys with an applied command, and compares them with the actual keys.
    pub(super) fn applied(&mut self, command: &Command<'_>, slot: u64, reply: &Reply, services: &Services) -> Verdict {
        let (time_ms, grace_ms) = (services.time_ms(), u64::from(services.version() >= V6));
        self.keys.retain(|_, lifetime| !matches!(lifetime, Lifetime::Until(ends_ms) if *ends_ms + grace_ms <= time_ms));
        // The response to a retry carries the index of the original entry.
        let is_now = reply.position().is_some_and(|at| at.counter == slot);
        match command.action {
            put @ Action::KvPutFor { .. } if is_now => self.put(&put, time_ms),
            // The workload's transactions with TTLs have no comparisons, so the `then` branch always runs.
            Action::TxnFor { body, .. } if is_now => {
                for operation in Txn::decode(body).unwrap_or_default().then {
                    if let Operation::Write(put) = operation {
                        self.put(&put, time_ms);
                    }
                }
            }
            Action::KvDeletePrefix { prefix, .. } if is_now => self.keys.retain(|key, _| !key.starts_with(prefix)),
            Action::SessionClose { session } if is_now => self.end(session.id),
            Action::SessionExpire { id } => self.end(id),
            _ => {}
        }
        let kept = services.kv_list(PREFIX, None, usize::MAX).entries;
        ensure(kept.iter().map(|(key, _)| &**key).eq(self.keys.keys()), rule::BOUND, || {
            format!("entry {slot} leaves {kept:?} at {time_ms} ms, expected {:?}", self.keys)
        })?;
        let left = self.ended.iter().find(|id| services.has_locks_by(**id));
        ensure(left.is_none(), rule::BOUND, || {
            format!("after entry {slot}, ended session {left:?} still holds or waits for a lock")
        })
    }

    fn put(&mut self, put: &Action<'_>, time_ms: u64) {
        let Action::KvPutFor { key, lease, .. } = *put else { return };
        if !key.starts_with(PREFIX) {
            return;
        }
        let lifetime = match lease {
            Lease::Time(ms) => Lifetime::Until(time_ms + ms),
            Lease::Session(session) => Lifetime::Session(session.id),
        };
        self.keys.insert(key.to_owned(), lifetime);
    }

    fn end(&mut self, id: u64) {
        self.ended.insert(id);
        self.keys.retain(|_, lifetime| *lifetime != Lifetime::Session(id));
    }
}
