//! Keys that end by themselves: with a session, or when their time has passed.
//!
//! Each put of a key decides anew how long it lives; a put that says nothing makes it stay. An increment changes nothing
//! about that.
//!
//! # Caveats
//!
//! A watcher gets all changes of an entry in one answer, so an entry ends only so many keys. Others whose time has passed
//! end with the next entries, which the leader proposes at once; and a session can have only so many keys.

use std::sync::Arc;

use imbl::OrdSet;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::Xxh64;

use super::Kv;
use crate::protocol::service::limits::{Limits, room};
use crate::protocol::service::reply::{Notice, Position, Refusal, Reply, Resource};
use crate::protocol::service::table::{Rows, Table};

/// How long a key lives that does not stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Life {
    /// Until this log time, in milliseconds.
    Until(u64),
    /// As long as the session with this id.
    Session(u64),
}

/// The lives of all keys that have one.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(in crate::service) struct Lives {
    keys: Table<Arc<str>, Life>,
    /// The same by life: first those with a time, in the order in which they end.
    #[serde(skip)]
    ends: OrdSet<(Life, Arc<str>)>,
}

impl Lives {
    pub(in crate::service) fn get(&self, key: &str) -> Option<Life> {
        self.keys.get(key).copied()
    }

    /// Sets how long a key lives; `None` if it stays, or is gone.
    pub(super) fn set(&mut self, key: &Arc<str>, life: Option<Life>) {
        if let Some((key, before)) = self.keys.remove(&**key) {
            self.ends.remove(&(before, key));
        }
        if let Some(life) = life {
            self.keys.insert(Arc::clone(key), life);
            self.ends.insert((life, Arc::clone(key)));
        }
    }

    /// The keys that live by a session, in order.
    fn of_session(&self, id: u64) -> impl Iterator<Item = &Arc<str>> {
        let life = Life::Session(id);
        self.ends.range((life, Arc::from(""))..).take_while(move |(of, _)| *of == life).map(|(_, key)| key)
    }

    /// The first key that ends by time, and when.
    fn first(&self) -> Option<(u64, &Arc<str>)> {
        match self.ends.get_min() {
            Some((Life::Until(time_ms), key)) => Some((*time_ms, key)),
            _ => None,
        }
    }

    /// Rebuilds the index, which is not part of a snapshot.
    pub(in crate::service) fn rebuild(&mut self) {
        self.ends = self.keys.iter().map(|(key, life)| (*life, Arc::clone(key))).collect();
    }

    /// The table, for snapshots.
    pub(in crate::service) fn tables(&mut self) -> [&mut dyn Rows; 1] {
        [&mut self.keys]
    }

    pub(in crate::service) fn digest(&self, hash: &mut Xxh64) {
        hash.update(&self.keys.sum().to_le_bytes());
    }
}

impl Kv {
    /// Like [`Kv::put`], for a key that lives only so long.
    pub(in crate::service) fn put_for(
        &mut self,
        at: Position,
        (key, value, wanted): (&str, &str, Option<u64>),
        life: Life,
        limits: &Limits,
        notices: &mut Vec<Notice>,
    ) -> Result<Reply, Refusal> {
        if let Life::Session(id) = life
            && self.lives.get(key) != Some(life)
        {
            room(Resource::SessionKeys, self.session_keys(id) + 1, Limits::PAGE as u64)?;
        }
        let reply = self.put(at, key, value, wanted, limits, notices)?;
        self.lives.set(&Arc::from(key), Some(life));
        Ok(reply)
    }

    /// How many keys live by a session.
    pub(in crate::service) fn session_keys(&self, id: u64) -> u64 {
        self.lives.of_session(id).count() as u64
    }

    /// Deletes the keys that live by a session.
    pub(in crate::service) fn end_session(
        &mut self,
        at: Position,
        id: u64,
        limits: &Limits,
        notices: &mut Vec<Notice>,
    ) {
        let keys: Vec<_> = self.lives.of_session(id).map(Arc::clone).collect();
        keys.iter().for_each(|key| _ = self.delete(at, key, limits, notices));
    }

    /// Deletes the keys whose time has passed, as many as one entry may.
    pub(in crate::service) fn expire(
        &mut self,
        at: Position,
        time_ms: u64,
        limits: &Limits,
        notices: &mut Vec<Notice>,
    ) {
        let most = if mutant!(KeyOutlivesItsTime) { 0 } else { Limits::PAGE };
        for _ in 0..most {
            let Some((_, key)) = self.lives.first().filter(|(ends_ms, _)| *ends_ms <= time_ms) else { break };
            let key = Arc::clone(key);
            self.delete(at, &key, limits, notices);
        }
    }

    /// The earliest time at which a key ends.
    pub(in crate::service) fn next_deadline(&self) -> Option<u64> {
        self.lives.first().map(|(ends_ms, _)| ends_ms)
    }
}
