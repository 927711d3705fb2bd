//! Table digests: the sum of the hashes of a table's rows.
//!
//! A row's checksum shows that the row was once written with this content, but not that it is the latest version: a
//! stale page has correct checksums, and a missing row has none. So the store keeps, in the `batches` row, a sum over
//! the table, key and checksum of all rows. The transaction that changes a row subtracts the old row's hash and adds
//! the new one's. Loading recomputes the sums and compares them.
//!
//! Log rows have no digest, so that appending an entry touches only one page. Their hash chain reveals corrupt and
//! missing rows in the middle; the [seal](super::seal) and `log_epoch` reveal missing last rows.

use rusqlite::types::ValueRef;
use rusqlite::{Connection, OptionalExtension, ffi, params_from_iter};
use synod_protocol::registry;
use synod_protocol::registry::state::Field;
use xxhash_rust::xxh3::xxh3_64;

use super::schema::{
    Cell, FORMAT, FORMAT_WITH_VOTES, Table, as_bits, as_blob, as_flag, as_int, bits, checksum, hash_row,
    insert_until_conflict,
};

/// One digest per table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Digests([u64; Table::COUNT]);

impl Digests {
    pub(super) fn of(&self, table: Table) -> u64 {
        self.0[table.index()]
    }

    pub(super) fn set(&mut self, table: Table, digest: u64) {
        self.0[table.index()] = digest;
    }

    fn add(&mut self, table: Table, digest: u64) {
        self.set(table, self.of(table).wrapping_add(digest));
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        self.0.iter().flat_map(|digest| digest.to_le_bytes()).collect()
    }

    /// The inverse of [`Digests::encode`]. Also accepts an earlier format, which had fewer tables.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (chunks, rest) = bytes.as_chunks();
        let mut all = [0; Table::COUNT];
        let known = all.get_mut(..chunks.len())?;
        known.iter_mut().zip(chunks).for_each(|(digest, chunk)| *digest = u64::from_le_bytes(*chunk));
        rest.is_empty().then_some(Self(all))
    }

    /// A single hash over all table digests. Tables added after format 5 do not affect the hash while they are empty,
    /// so a seal written before a migration still matches the migrated database.
    pub(super) fn combined(&self) -> u64 {
        let tables = self.0.iter().rposition(|digest| *digest != 0).unwrap_or(0).max(Table::Forgotten.index()) + 1;
        xxh3_64(&self.encode()[..8 * tables])
    }
}

/// The number that a row contributes to its table's digest.
fn hash<'a>(table: Table, key: &[ValueRef<'a>], crc: ValueRef<'a>) -> u64 {
    hash_row(table.name(), key.iter().chain([&crc]), xxh3_64)
}

/// Writes rows with their checksums inside a transaction, and updates the digests.
#[derive(Debug)]
pub(super) struct Writer<'a> {
    pub(super) connection: &'a Connection,
    pub(super) digests: Digests,
    /// The generation that the rows belong to.
    pub(super) generation: u64,
}

impl<'a> Writer<'a> {
    pub(super) const fn new(connection: &'a Connection, digests: Digests, generation: u64) -> Self {
        Self { connection, digests, generation }
    }

    /// Writes a row and replaces any row with the same key.
    pub(super) fn put(&mut self, table: Table, row: &[ValueRef<'_>]) -> rusqlite::Result<()> {
        self.subtract_from_digest(table, &row[..table.keys()])?;
        self.add(table, row)
    }

    /// Like [`Writer::put`] for each row, but faster if the keys are new.
    pub(super) fn put_all<'v, const WIDTH: usize>(
        &mut self,
        table: Table,
        rows: impl IntoIterator<Item = [ValueRef<'v>; WIDTH]>,
    ) -> rusqlite::Result<()> {
        let rows = rows.into_iter();
        let mut fields = Vec::with_capacity(rows.size_hint().1.unwrap_or(0) * (WIDTH + 1));
        rows.for_each(|row| fields.extend(row.into_iter().chain([self.crc(table, &row)])));
        let inserted = insert_until_conflict(self.connection, table.name(), WIDTH + 1, &fields)?;
        let mut rows = fields.chunks(WIDTH + 1);
        let hashes = rows.by_ref().take(inserted).map(|row| hash(table, &row[..table.keys()], row[WIDTH]));
        self.digests.add(table, hashes.fold(0, u64::wrapping_add));
        rows.try_for_each(|row| self.put(table, &row[..WIDTH]))
    }

    fn crc(&self, table: Table, row: &[ValueRef<'_>]) -> ValueRef<'static> {
        ValueRef::Integer(i64::from(table.checksum(self.generation, row)))
    }

    /// Writes a row whose key is new.
    pub(super) fn add(&mut self, table: Table, row: &[ValueRef<'_>]) -> rusqlite::Result<()> {
        self.put_with_crc(table, row, table.checksum(self.generation, row))
    }

    /// Writes a row with a wrong checksum, because it was already corrupt in the older format.
    pub(super) fn put_corrupt(&mut self, table: Table, row: &[ValueRef<'_>]) -> rusqlite::Result<()> {
        self.subtract_from_digest(table, &row[..table.keys()])?;
        self.put_with_crc(table, row, !table.checksum(self.generation, row))
    }

    fn put_with_crc(&mut self, table: Table, row: &[ValueRef<'_>], crc: u32) -> rusqlite::Result<()> {
        debug_assert_eq!(row.len(), table.width());
        let key = &row[..table.keys()];
        let crc = ValueRef::Integer(i64::from(crc));
        let mut statement = self.connection.prepare_cached(&table.statements().replace)?;
        statement.execute(params_from_iter(row.iter().chain([&crc])))?;
        self.digests.add(table, hash(table, key, crc));
        Ok(())
    }

    /// Deletes the row with a key, if there is one.
    pub(super) fn remove(&mut self, table: Table, key: &[ValueRef<'_>]) -> rusqlite::Result<()> {
        if self.subtract_from_digest(table, key)? {
            let mut statement = self.connection.prepare_cached(&table.statements().remove)?;
            statement.execute(params_from_iter(key))?;
        }
        Ok(())
    }

    /// Like [`Writer::remove`] for the key of each row, but faster if the table has these very rows.
    pub(super) fn remove_all<'v>(
        &mut self,
        table: Table,
        rows: impl Iterator<Item = &'v [ValueRef<'v>]>,
    ) -> rusqlite::Result<()> {
        if self.digests.of(table) == 0 {
            return Ok(());
        }
        let rows: Vec<_> = rows.map(|row| (&row[..table.keys()], self.crc(table, row))).collect();
        // If these rows add up to the digest, the table has no others. Clearing it rebalances no pages.
        if rows.iter().map(|(key, crc)| hash(table, key, *crc)).fold(0, u64::wrapping_add) == self.digests.of(table) {
            return self.clear(table);
        }
        let mut remove_exact = self.connection.prepare_cached(&table.statements().remove_exact)?;
        for (at, (key, crc)) in rows.iter().enumerate() {
            if remove_exact.execute(params_from_iter(key.iter().chain([crc])))? == 0 {
                return rows[at..].iter().try_for_each(|(key, _)| self.remove(table, key));
            }
            self.digests.add(table, hash(table, key, *crc).wrapping_neg());
        }
        Ok(())
    }

    /// Deletes all rows.
    pub(super) fn clear(&mut self, table: Table) -> rusqlite::Result<()> {
        self.connection.prepare_cached(&table.statements().clear)?.execute([])?;
        self.digests.set(table, 0);
        Ok(())
    }

    /// Reads the only row of a table during a transaction; `None` if there is none. Loading has already checked for
    /// corruption, so a wrong checksum is now an error, like corruption that SQLite reports: if the store used the row,
    /// the next write would replace it and hide the corruption.
    pub(super) fn only<T>(
        &self,
        table: Table,
        parse: impl FnOnce(&[ValueRef<'_>]) -> Option<T>,
    ) -> rusqlite::Result<Option<T>> {
        let width = table.width();
        let mut statement = self.connection.prepare_cached(&table.statements().scan)?;
        let mut rows = statement.query([])?;
        let Some(row) = rows.next()? else { return Ok(None) };
        let fields: Vec<ValueRef<'_>> = (0..width).map(|at| row.get_ref(at)).collect::<Result<_, _>>()?;
        let crc = i64::from(table.checksum(self.generation, &fields));
        let found = parse(&fields).filter(|_| row.get_ref(width).is_ok_and(|found| as_int(found) == Some(crc)));
        found.map(Some).ok_or_else(|| corrupt_row(table.name()))
    }

    /// Subtracts the row with this key from the digest; returns whether there was one.
    fn subtract_from_digest(&mut self, table: Table, key: &[ValueRef<'_>]) -> rusqlite::Result<bool> {
        let mut statement = self.connection.prepare_cached(&table.statements().crc)?;
        let old = statement.query_row(params_from_iter(key), |row| Ok(Cell::from(row.get_ref(0)?))).optional()?;
        if let Some(crc) = &old {
            self.digests.add(table, hash(table, key, crc.value()).wrapping_neg());
        }
        Ok(old.is_some())
    }
}

/// Row access for the registered protocols.
impl registry::state::Writer for Writer<'_> {
    type Error = rusqlite::Error;

    fn put(&mut self, table: &str, row: &[Field<'_>]) -> rusqlite::Result<()> {
        let row: Vec<ValueRef<'_>> = row.iter().copied().map(super::schema::from_field).collect();
        self.put(Table::by_name(table)?, &row)
    }

    fn remove(&mut self, table: &str, key: &[Field<'_>]) -> rusqlite::Result<()> {
        let key: Vec<ValueRef<'_>> = key.iter().copied().map(super::schema::from_field).collect();
        self.remove(Table::by_name(table)?, &key)
    }

    fn clear(&mut self, table: &str) -> rusqlite::Result<()> {
        self.clear(Table::by_name(table)?)
    }
}

/// The error for a row that is found corrupt while the store is running.
pub(super) fn corrupt_row(table: &str) -> rusqlite::Error {
    let what = format!("corrupt row in table {table}");
    rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_CORRUPT), Some(what))
}

/// More columns than any table has.
const MAX_WIDTH: usize = 12;

/// The result of scanning a table.
#[derive(Debug, Default)]
pub(super) struct Scan {
    pub(super) rows: u64,
    pub(super) digest: u64,
    /// The keys of the corrupt rows.
    pub(super) bad: Vec<Vec<Cell>>,
}

/// Reads all rows of a table, and passes each intact row of this generation to `take`. If `take` returns `None`, the
/// row counts as corrupt.
pub(super) fn scan(
    connection: &Connection,
    table: Table,
    generation: u64,
    mut take: impl FnMut(&[ValueRef<'_>]) -> Option<()>,
) -> rusqlite::Result<Scan> {
    let mut found = Scan::default();
    let width = table.width();
    let mut statement = connection.prepare(&table.statements().scan)?;
    let mut rows = statement.query([])?;
    while let Some(row) = rows.next()? {
        let mut fields = [ValueRef::Null; MAX_WIDTH];
        let fields = &mut fields[..width];
        for (at, field) in fields.iter_mut().enumerate() {
            *field = row.get_ref(at)?;
        }
        let crc = row.get_ref(width)?;
        let key = &fields[..table.keys()];
        found.rows += 1;
        found.digest = found.digest.wrapping_add(hash(table, key, crc));
        let is_intact = as_int(crc) == Some(i64::from(table.checksum(generation, fields)));
        if !is_intact || take(fields).is_none() {
            found.bad.push(key.iter().map(|value| Cell::from(*value)).collect());
        }
    }
    Ok(found)
}

/// The single row of the table `batches`. It holds the table digests, and the batch counts other than the count of log
/// batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Counts {
    /// The number of synced batches with records that do not belong to the replicated log.
    pub(super) single: u64,
    /// The number of batches that changed a digest but are not counted as synced batches, such as unsynced ones.
    pub(super) noted: u64,
    /// A copy of the generation, in case the `node` row is corrupt. Without it the node would fall back to an earlier
    /// generation, and its peers would then make it discard all its state.
    pub(super) generation: u64,
    /// A copy of the `followed` flag of the `node` row, in case that row is corrupt.
    pub(super) followed: bool,
    /// Whether the vote file is part of the state. The `batches` row has no column for this flag. The flag determines
    /// the database's format number, which the row's checksum covers.
    pub(super) has_vote_file: bool,
    pub(super) digests: Digests,
}

impl Default for Counts {
    fn default() -> Self {
        Self { single: 0, noted: 0, generation: 1, followed: false, has_vote_file: false, digests: Digests::default() }
    }
}

impl Counts {
    /// Reads the row; `None` if it is missing or corrupt.
    pub(super) fn read(connection: &Connection) -> rusqlite::Result<Option<Self>> {
        Self::read_of(connection, FORMAT)?
            .map_or_else(|| Self::read_of(connection, FORMAT_WITH_VOTES), |row| Ok(Some(row)))
    }

    pub(super) const fn format(&self) -> i64 {
        if self.has_vote_file { FORMAT_WITH_VOTES } else { FORMAT }
    }

    /// Reads the row of a database of this format, 5 or later.
    pub(super) fn read_of(connection: &Connection, format: i64) -> rusqlite::Result<Option<Self>> {
        let mut statement = connection
            .prepare("SELECT single, noted, generation, followed, digests, crc FROM batches WHERE only = 1")?;
        let mut rows = statement.query([])?;
        let Some(row) = rows.next()? else { return Ok(None) };
        let fields: Vec<ValueRef<'_>> = (0..5).map(|at| row.get_ref(at)).collect::<Result<_, _>>()?;
        let is_intact = as_int(row.get_ref(5)?) == Some(i64::from(Self::checksum(format, &fields)));
        let read = || {
            Some(Self {
                single: as_bits(fields[0])?,
                noted: as_bits(fields[1])?,
                generation: as_bits(fields[2])?,
                followed: as_flag(fields[3])?,
                has_vote_file: format == FORMAT_WITH_VOTES,
                digests: Digests::decode(as_blob(fields[4])?)?,
            })
        };
        Ok(read().filter(|_| is_intact))
    }

    pub(super) fn write(&self, connection: &Connection) -> rusqlite::Result<()> {
        let digests = self.digests.encode();
        let followed = ValueRef::Integer(i64::from(self.followed));
        let digests = ValueRef::Blob(&digests);
        let row = [bits(self.single), bits(self.noted), bits(self.generation), followed, digests];
        let crc = ValueRef::Integer(i64::from(Self::checksum(self.format(), &row)));
        connection
            .prepare_cached("INSERT OR REPLACE INTO batches VALUES (1, ?1, ?2, ?3, ?4, ?5, ?6)")?
            .execute(params_from_iter(row.iter().chain([&crc])))?;
        Ok(())
    }

    /// The checksum covers the format number too, so the row identifies the format of a database whose header is
    /// corrupt.
    fn checksum(format: i64, row: &[ValueRef<'_>]) -> u32 {
        let mut fields = vec![ValueRef::Integer(format)];
        fields.extend(row);
        checksum("batches", &fields)
    }
}
