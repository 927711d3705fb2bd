//! The linearizable key-value store.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_api::calls::{ReadOptions, WriteOptions, Wrote};
use synod_api::history::{KeyOptions, Revision};
use synod_api::kv::{self, Cas, Delete, DeletePrefix, EventRow, Get, Incr, KeyRow, List, Put};

use crate::client::millis;
use crate::failover::Effect;
use crate::many::Item;
use crate::value::{decode, encode};
use crate::{Client, Error, ErrorKind, Result, Watch};

/// A key with its value.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Entry<T> {
    /// The key.
    pub key: String,
    /// The value.
    pub value: T,
    /// The version, for [`Client::compare_and_set`].
    pub version: u64,
}

/// The result of a write to a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Written {
    /// The key's new version.
    pub version: u64,
    /// The cluster's revision, for [`Client::watch`].
    pub revision: u64,
}

/// The keys with a prefix at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listing<T> {
    /// The entries, in key order.
    pub entries: Vec<Entry<T>>,
    /// The revision of the listing. A watch after it misses no change.
    pub revision: u64,
}

/// A change of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyEvent<T> {
    /// The key.
    pub key: String,
    /// The new value; `None` if the key was deleted or has expired.
    pub value: Option<T>,
    /// The revision of the change. All changes of a transaction have the same one.
    pub revision: u64,
}

impl Written {
    fn of(wrote: &Wrote) -> Self {
        Self { version: wrote.version.unwrap_or(0), revision: wrote.counter }
    }
}

impl Client {
    /// Returns a key's value; `None` if it does not exist.
    pub fn get<T: DeserializeOwned>(&self, key: &str) -> Result<Option<Entry<T>>> {
        let got = self.read::<Get, _>(|options| (key, options))?;
        let entry = |(value, version)| Ok(Entry { key: key.to_owned(), value: decode(key, &value)?, version });
        got.value.zip(got.version).map(entry).transpose()
    }

    /// Sets a key.
    pub fn put<T: Serialize + ?Sized>(&self, key: &str, value: &T) -> Result<Written> {
        self.put_with(key, value, |options| options)
    }

    /// Sets many keys concurrently, and returns the result of each put, in the order of the entries.
    ///
    /// Puts of one key take effect in their order, and the others in any; a [`Transaction`](crate::Transaction) is
    /// atomic. They start in groups of up to 64 puts or about 1 MiB, each with a new deadline. If a whole group times
    /// out, the remaining puts fail unsent. So do the later puts of a key after one with an unknown outcome.
    ///
    /// ```no_run
    /// # let client = synod_client::Client::from_env()?;
    /// for result in client.put_many([("width", 4), ("height", 3)]) {
    ///     println!("version {}", result?.version);
    /// }
    /// # Ok::<(), synod_client::Error>(())
    /// ```
    #[must_use = "each put may have failed"]
    pub fn put_many<K: AsRef<str>, T: Serialize>(
        &self,
        entries: impl IntoIterator<Item = (K, T)>,
    ) -> Vec<Result<Written>> {
        let params = |item: &Item, ms| {
            let options = WriteOptions { request: item.request.clone(), deadline_ms: Some(ms), ..Default::default() };
            (item.name.clone(), item.value.clone(), self.with_fence(options))
        };
        self.call_many::<Put, _, _>(Effect::Write, entries, params, |_, wrote| Ok(Written::of(&wrote)))
    }

    /// Sets a key that expires after `ttl`.
    pub fn put_with_ttl<T: Serialize + ?Sized>(&self, key: &str, value: &T, ttl: Duration) -> Result<Written> {
        self.put_with(key, value, |options| WriteOptions { ttl_ms: Some(millis(ttl)), ..options })
    }

    pub(crate) fn put_with<T: Serialize + ?Sized>(
        &self,
        key: &str,
        value: &T,
        adjust: impl Fn(WriteOptions) -> WriteOptions,
    ) -> Result<Written> {
        let value = encode(value)?;
        Ok(Written::of(&self.write_fenced::<Put, _>(|options| (key, &value, adjust(options)))?))
    }

    /// Sets a key if it has this version; 0 means that it must not exist.
    ///
    /// # Errors
    /// [`ErrorKind::Conflict`] if it has another version.
    pub fn compare_and_set<T: Serialize + ?Sized>(&self, key: &str, version: u64, value: &T) -> Result<Written> {
        let value = encode(value)?;
        Ok(Written::of(&self.write_fenced::<Cas, _>(|options| (key, version, &value, options))?))
    }

    /// Adds to an integer, and returns the sum. A missing key counts as 0.
    ///
    /// # Errors
    /// [`ErrorKind::Conflict`] if the key holds no integer, or the sum overflows.
    pub fn increment(&self, key: &str, by: i64) -> Result<i64> {
        let sum = self.write_fenced::<Incr, _>(|options| (key, by, options))?.value;
        let missing = || Error::new(ErrorKind::OutcomeUnknown, "outcome unknown: the response has no sum");
        sum.and_then(|sum| decode(key, &sum).ok()).ok_or_else(missing)
    }

    /// Deletes a key, and returns whether it existed.
    pub fn delete(&self, key: &str) -> Result<bool> {
        Ok(self.write_fenced::<Delete, _>(|options| (key, options))?.version.is_some())
    }

    /// Deletes all keys with a prefix atomically, and returns their number.
    pub fn delete_prefix(&self, prefix: &str) -> Result<u64> {
        Ok(self.write_fenced::<DeletePrefix, _>(|options| (prefix, options))?.deleted.unwrap_or(0))
    }

    /// Returns all keys with a prefix.
    pub fn list<T: DeserializeOwned>(&self, prefix: &str) -> Result<Listing<T>> {
        let (mut entries, mut at) = (Vec::<Entry<T>>::new(), Revision::Now);
        loop {
            let after = entries.last().map(|entry| entry.key.clone());
            let page = self.read::<List, _>(|ReadOptions { deadline_ms, .. }| {
                (prefix, KeyOptions { deadline_ms, after: after.clone(), at: Some(at), ..KeyOptions::default() })
            })?;
            for KeyRow { key, value, version, .. } in page.entries {
                entries.push(Entry { value: decode(&key, &value)?, key, version });
            }
            let revision = page.revision.unwrap_or(0);
            if !page.more {
                return Ok(Listing { entries, revision });
            }
            at = Revision::At(revision);
        }
    }

    /// Watches the keys with a prefix for changes after a revision, such as that of a [`Listing`].
    pub fn watch<T: DeserializeOwned + Send + 'static>(&self, prefix: &str, revision: u64) -> Watch<KeyEvent<T>> {
        let prefix = prefix.to_owned();
        Watch::new(self, revision, move |caller, position, wait| {
            let watched = caller.poll::<kv::Watch, _>(wait, |wait_ms| (&prefix, position, wait_ms))?;
            let event = |EventRow { key, value, counter, .. }| {
                Ok(KeyEvent { value: value.map(|value| decode(&key, &value)).transpose()?, key, revision: counter })
            };
            let position = watched.position.unwrap_or_else(|| watched.next.to_string());
            Ok((watched.events.into_iter().map(event).collect(), position))
        })
    }
}
