//! Reads the archive on a connection of its own, for the protocol and for other threads.

use std::collections::BTreeMap;
use std::ops::{Bound, Deref, Range};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags, Params, Row};
use synod_protocol::leaderless::{self, Name};
use synod_protocol::paxos::archive::Source;
use synod_protocol::paxos::learner::Known;
use synod_protocol::types::{Instance, Value};

use super::names::indexed_number;
use super::{Catalog, Changes};
use crate::Decision;
use crate::digest::corrupt_row;
use crate::files::with_stable_plans;
use crate::schema::{Table, as_bits, as_int, as_text};

/// The limits of one page of results: at most `PAGE_ROWS` rows, and no further row once the page has `PAGE_BYTES`
/// bytes.
const PAGE_ROWS: usize = 256;
const PAGE_BYTES: usize = 1 << 20;

const BY_NUMBER: &str = "SELECT *, instance FROM archive WHERE seq > ?1 ORDER BY seq";

/// Builds a query that selects rows by comparing their instance name with the parameter, using the SQL operator
/// `$relation`. The last column is the name as stored in `archive_names`.
macro_rules! by_name {
    ($relation:literal) => {
        concat!(
            "SELECT archive.*, names.instance FROM archive_names AS names LEFT JOIN archive USING (seq) ",
            "WHERE names.instance ",
            $relation,
            " ?1 ORDER BY names.instance"
        )
    };
}

/// Reads a store's archive while the store is open. It sees every record that [`Store::write`](crate::Store::write) has
/// written, except for the newest ones of a running node, which are only in its vote file for about 50 ms.
#[derive(Debug)]
pub struct ArchiveReader {
    /// `None` once the store is closed.
    connection: Mutex<Option<Connection>>,
    /// The current generation, and the catalog of that generation's archive rows.
    pub(super) catalog: Mutex<(u64, Catalog)>,
    buffered: Mutex<Range<u64>>,
    failure: OnceLock<String>,
}

/// A row of `archive`.
struct Stored {
    number: u64,
    known: Known,
    at: String,
}

impl ArchiveReader {
    /// The next page of decisions with their numbers, ascending; empty only at the end, or after a failure.
    #[must_use]
    pub fn decisions_after(&self, number: u64) -> Vec<(u64, Decision)> {
        let rows = self.numbered_after(number, PAGE_ROWS).into_iter();
        rows.map(|Stored { number, known, at }| (number, Decision { instance: known.instance, value: known.value, at }))
            .collect()
    }

    /// The numbers of the values that are only in the vote file so far.
    #[must_use]
    pub fn buffered(&self) -> Range<u64> {
        self.buffered.lock().clone()
    }

    /// The archive row number of this instance's value.
    pub(crate) fn number_of(&self, name: &str) -> Option<u64> {
        let catalog = self.catalog.lock();
        let unindexed = catalog.1.may_contain(name.as_bytes()).then(|| catalog.1.unindexed.get(name).copied())?;
        drop(catalog);
        unindexed.or_else(|| self.query(|connection| indexed_number(connection, name)))
    }

    /// The decision of an instance.
    #[must_use]
    pub fn decision(&self, name: &str) -> Option<Decision> {
        let Stored { known, at, .. } = self.numbered_after(self.number_of(name)?.checked_sub(1)?, 1).pop()?;
        // Another thread may have deleted the row since its number was looked up, so check the name.
        (known.instance.as_str() == name).then_some(Decision { instance: known.instance, value: known.value, at })
    }

    /// The local times at which this node learned the instances among the rows of a backup.
    #[must_use]
    pub fn times_of(&self, rows: &[leaderless::Row]) -> BTreeMap<String, String> {
        let names =
            || rows.iter().filter_map(|row| if let Name::Instance(name) = &row.name { Some(name) } else { None });
        let mut times: BTreeMap<String, String> = self.query(|connection| {
            let mut unarchived =
                connection.prepare_cached("SELECT instance, at FROM decided WHERE instance BETWEEN ?1 AND ?2")?;
            unarchived.query_map([names().next(), names().next_back()], |row| row.try_into())?.collect()
        });
        // Query one row at a time, so that the driver, which shares this connection, never waits long.
        times.extend(names().filter_map(|name| Some((name.clone(), self.decision(name)?.at))));
        times
    }

    /// Why a read has failed. The node must then stop, because results may have been incomplete.
    #[must_use]
    pub(crate) fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    fn numbered_after(&self, number: u64, most: usize) -> Vec<Stored> {
        i64::try_from(number).map_or_else(|_| Vec::new(), |number| self.read(BY_NUMBER, [number], most))
    }

    fn by_number(&self, number: u64) -> Option<Known> {
        let found = self.numbered_after(number - 1, 1).pop().filter(|stored| stored.number == number);
        if found.is_none() {
            _ = self.failure.set(format!("row {number} of table archive is missing"));
        }
        found.map(|stored| stored.known)
    }

    fn read(&self, query: &str, params: impl Params, most: usize) -> Vec<Stored> {
        let generation = self.catalog.lock().0;
        self.query(|connection| {
            let mut statement = connection.prepare_cached(query)?;
            let (mut rows, mut page, mut bytes) = (statement.query(params)?, Vec::new(), 0);
            while page.len() < most && bytes < PAGE_BYTES {
                let Some(row) = rows.next()? else { break };
                let stored = verify_row(row, generation).ok_or_else(|| corrupt_row(Table::Archive.name()))?;
                bytes += stored.known.value.as_str().len();
                page.push(stored);
            }
            Ok(page)
        })
    }

    fn query<T: Default>(&self, read: impl FnOnce(&Connection) -> rusqlite::Result<T>) -> T {
        let read = self.connection.lock().as_ref().map(read);
        let read = read.map_or_else(|| Err("the store is closed".to_owned()), |read| read.map_err(|it| it.to_string()));
        read.map_err(|why| self.failure.set(why)).unwrap_or_default()
    }
}

fn verify_row(row: &Row<'_>, generation: u64) -> Option<Stored> {
    let [number, instance, ballot, value, at, crc, name] =
        std::array::from_fn(|column| row.get_ref(column).unwrap_or(ValueRef::Null));
    let right = Table::Archive.checksum(generation, &[number, instance, ballot, value, at]);
    (as_int(crc)? == i64::from(right) && name == instance).then_some(())?;
    let (instance, ballot) = (as_text(instance)?.parse().ok()?, as_text(ballot)?.parse().ok()?);
    let known = Known { instance, ballot, value: Value::new(as_text(value)?) };
    Some(Stored { number: as_bits(number)?, known, at: as_text(at)?.to_owned() })
}

impl Source for ArchiveReader {
    fn last(&self) -> u64 {
        self.catalog.lock().1.summary.last
    }

    fn get(&self, instance: &Instance) -> Option<Known> {
        let (name, catalog) = (instance.as_str(), self.catalog.lock());
        let unindexed = catalog.1.may_contain(name.as_bytes()).then(|| catalog.1.unindexed.get(name).copied())?;
        drop(catalog);
        match unindexed {
            Some(number) => self.by_number(number),
            None => self.read(by_name!("="), [name], 1).pop().map(|stored| stored.known),
        }
    }

    fn after(&self, number: u64) -> Vec<(u64, Known)> {
        self.numbered_after(number, PAGE_ROWS).into_iter().map(|stored| (stored.number, stored.known)).collect()
    }

    fn named_from(&self, first: Bound<&str>) -> Vec<Known> {
        let (query, name) = match first {
            // The empty name is the marker of a sweep.
            Bound::Unbounded | Bound::Included("") => (by_name!(">"), ""),
            Bound::Included(name) => (by_name!(">="), name),
            Bound::Excluded(name) => (by_name!(">"), name),
        };
        let mut indexed = self.read(query, [name], PAGE_ROWS).into_iter().map(|stored| stored.known).peekable();
        let has_indexed = indexed.peek().is_some();
        let catalog = self.catalog.lock();
        let unindexed = catalog.1.unindexed.range::<str, _>((first, Bound::Unbounded)).take(PAGE_ROWS);
        let unindexed: Vec<u64> = unindexed.map(|(_, number)| *number).collect();
        drop(catalog);
        let mut unindexed = unindexed.into_iter().map_while(|number| self.by_number(number)).peekable();
        let (mut page, mut bytes) = (Vec::new(), 0);
        // Stop merging once the fetched indexed rows are used up. More indexed rows may exist, and they could sort
        // before the remaining unindexed rows.
        while page.len() < PAGE_ROWS && bytes < PAGE_BYTES && has_indexed == indexed.peek().is_some() {
            let is_first = |known: &Known| indexed.peek().is_none_or(|next| known.instance < next.instance);
            let Some(known) = unindexed.next_if(is_first).or_else(|| indexed.next()) else { break };
            bytes += known.value.as_str().len();
            page.push(known);
        }
        page
    }

    fn digest_at(&self, number: u64) -> u64 {
        let mut summary = self.catalog.lock().1.summary_before(number);
        if summary.last >= number {
            return summary.digest;
        }
        // Read only the instance names, which is cheap because they precede the large values in a row. The rows are not
        // verified: a corrupt name just produces a digest that matches no other.
        self.query(|connection| {
            let mut names = connection.prepare_cached("SELECT instance FROM archive WHERE seq > ?1 AND seq <= ?2")?;
            let mut names = names.query([summary.last, number].map(|end| i64::try_from(end).unwrap_or(i64::MAX)))?;
            while let Some(row) = names.next()? {
                summary.add(number, as_text(row.get_ref(0)?).unwrap_or_default().as_bytes());
            }
            Ok(summary.digest)
        })
    }

    fn contains(&self, instance: &Instance) -> bool {
        self.number_of(instance.as_str()).is_some()
    }

    fn bytes(&self) -> Option<u64> {
        Some(self.catalog.lock().1.bytes)
    }

    fn digest_of_values(&self) -> Option<u64> {
        Some(self.catalog.lock().1.values)
    }

    fn has_failed(&self) -> bool {
        self.failure().is_some()
    }
}

/// The store's handle of its archive reader. Dropping it closes the reader's connection, so that the store's own
/// connection is closed last.
#[derive(Debug)]
pub(crate) struct OwnedReader(Arc<ArchiveReader>);

impl OwnedReader {
    pub(crate) fn open(file: &Path) -> rusqlite::Result<Self> {
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection = with_stable_plans(Connection::open_with_flags(file, flags)?)?;
        // The first read opens the WAL by its path. Read now, so that a backup works even after the directory is deleted.
        connection.pragma_query_value(None, "schema_version", |_| Ok(()))?;
        let connection = Mutex::new(Some(connection));
        let (catalog, buffered, failure) = Default::default();
        Ok(Self(Arc::new(ArchiveReader { connection, catalog, buffered, failure })))
    }

    /// Sets how many values in the vote file follow those of the archive.
    pub(crate) fn set_buffered(&self, count: u64) {
        let next = self.last() + 1;
        *self.0.buffered.lock() = next..next + count;
    }

    pub(crate) fn load(&self, generation: u64, catalog: Catalog) {
        *self.0.catalog.lock() = (generation, catalog);
    }

    /// Applies the changes of a committed transaction to the catalog.
    pub(crate) fn apply(&self, generation: u64, changes: Changes) {
        let mut catalog = self.0.catalog.lock();
        catalog.0 = generation;
        catalog.1.apply(changes);
    }
}

impl Deref for OwnedReader {
    type Target = Arc<ArchiveReader>;

    fn deref(&self) -> &Arc<ArchiveReader> {
        &self.0
    }
}

impl Drop for OwnedReader {
    fn drop(&mut self) {
        *self.0.connection.lock() = None;
    }
}

#[cfg(test)]
mod tests {
    use rusqlite::StatementStatus;
    use synod_protocol::types::NodeId;

    use super::*;

    #[test]
    fn a_lookup_is_compiled_once() {
        let dir = tempfile::tempdir().unwrap();
        let store = crate::sqlite::Sqlite::open(dir.path(), NodeId::new(1).unwrap()).unwrap();
        let archive = store.archive();
        for query in [by_name!("="), by_name!(">")] {
            for name in ["a", "b"] {
                assert!(archive.read(query, [name], 1).is_empty());
            }
            let recompiled =
                |it: &Connection| Ok(Some(it.prepare_cached(query)?.get_status(StatementStatus::RePrepare)));
            assert_eq!(archive.query(recompiled), Some(0));
        }
    }
}
