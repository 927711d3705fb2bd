//! Key expiry: keys that are deleted when their session ends or their TTL expires.
//!
//! Each put replaces the key's lifetime; a put without a session or TTL makes the key permanent. An increment, or a
//! put with `keep_ttl`, keeps the lifetime.
//!
//! # Caveats
//!
//! A watcher receives all changes of an entry in one response, so one entry expires at most 1,000 keys. Further overdue
//! keys expire in the following entries, which the leader proposes immediately. For the same reason a session has at
//! most 1,000 keys.

use std::sync::Arc;

use imbl::OrdSet;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::Xxh64;

use crate::service::table::{Rows, Table};

/// The lifetime of an expiring key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Lifetime {
    /// Until this log time, in milliseconds.
    Until(u64),
    /// Until the session with this ID ends.
    Session(u64),
}

/// The lifetimes of all expiring keys.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(in crate::service) struct Lifetimes {
    keys: Table<Arc<str>, Lifetime>,
    /// An index by lifetime: keys with a TTL come first, in order of expiry.
    #[serde(skip)]
    ends: OrdSet<(Lifetime, Arc<str>)>,
}

impl Lifetimes {
    pub(in crate::service) fn get(&self, key: &str) -> Option<Lifetime> {
        self.keys.get(key).copied()
    }

    /// Sets a key's lifetime; `None` if the key is permanent or deleted.
    pub(super) fn set(&mut self, key: &Arc<str>, lifetime: Option<Lifetime>) {
        if let Some((key, before)) = self.keys.remove(&**key) {
            self.ends.remove(&(before, key));
        }
        if let Some(lifetime) = lifetime {
            self.keys.insert(Arc::clone(key), lifetime);
            self.ends.insert((lifetime, Arc::clone(key)));
        }
    }

    /// The keys bound to a session, in order.
    pub(super) fn bound_to_session(&self, id: u64) -> impl Iterator<Item = &Arc<str>> {
        let lifetime = Lifetime::Session(id);
        self.ends.range((lifetime, Arc::from(""))..).take_while(move |(of, _)| *of == lifetime).map(|(_, key)| key)
    }

    /// The key whose TTL expires first, and its deadline.
    pub(super) fn first(&self) -> Option<(u64, &Arc<str>)> {
        match self.ends.get_min() {
            Some((Lifetime::Until(time_ms), key)) => Some((*time_ms, key)),
            _ => None,
        }
    }

    /// Rebuilds the index, which is not part of a snapshot.
    pub(in crate::service) fn rebuild(&mut self) {
        self.ends = self.keys.iter().map(|(key, lifetime)| (*lifetime, Arc::clone(key))).collect();
    }

    /// The table, for snapshots.
    pub(in crate::service) fn tables(&mut self) -> [&mut dyn Rows; 1] {
        [&mut self.keys]
    }

    pub(in crate::service) fn digest(&self, hash: &mut Xxh64) {
        hash.update(&self.keys.sum().to_le_bytes());
    }
}
