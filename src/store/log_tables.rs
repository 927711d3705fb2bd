//! The replicated log in SQLite: one row per batch or lap of entries, one for the promised and accepted epochs, and one with
//! the location of the latest snapshot (`store::snapshot_files`).
//!
//! A row's checksum covers everything but its entries; the hash chain covers those, and the row stores the hashes
//! before and after them. So the rows after corrupt entries or missing rows can still be verified, and are kept.

use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, OptionalExtension, params};
use synod_protocol::Record as AnyRecord;
use synod_protocol::log::entries::{Entry, decode, encode};
use synod_protocol::log::state::{Record, Snapshot};
use synod_protocol::types::Ballot;

use super::digest::{Writer, corrupt_row};
use super::schema::{self, Table, as_bits, as_flag, as_text, bits, int, text};
use super::snapshot_files::Location;

/// The row of `log_epoch`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Epochs {
    pub(super) promised: Option<Ballot>,
    pub(super) accepted: Option<Ballot>,
    pub(super) proven: bool,
    /// `start` is the last slot that the node kept when it accepted the epoch, and `since` is the number of the batch
    /// that recorded the acceptance. A log row is stale if it ends after `start` but was written before batch `since`.
    pub(super) start: u64,
    pub(super) since: u64,
    /// The length of the log when the epoch was accepted, and the hash of the chain up to there. The log is at least
    /// this long, and all later entries are of that epoch.
    pub(super) floor: (u64, u64),
    /// The number of the log batch that wrote this row.
    pub(super) batch: u64,
}

impl Epochs {
    pub(super) fn parse(row: &[ValueRef<'_>]) -> Option<Self> {
        let epoch = |field| {
            let text = as_text(field)?;
            if text.is_empty() { Some(None) } else { text.parse().ok().map(Some) }
        };
        let &[_, promised, accepted, proven, start, since, floor, floor_hash, batch] = row else { return None };
        Some(Self {
            promised: epoch(promised)?,
            accepted: epoch(accepted)?,
            proven: as_flag(proven)?,
            start: as_bits(start)?,
            since: as_bits(since)?,
            floor: (as_bits(floor)?, as_bits(floor_hash)?),
            batch: as_bits(batch)?,
        })
    }

    /// Reads the row during a transaction.
    fn read(writer: &Writer<'_>) -> rusqlite::Result<Self> {
        writer.only(Table::LogEpoch, Self::parse).map(Option::unwrap_or_default)
    }

    pub(super) fn write(&self, writer: &mut Writer<'_>) -> rusqlite::Result<()> {
        let shown = |epoch: Option<Ballot>| epoch.map_or_else(String::new, |epoch| epoch.to_string());
        let (promised, accepted) = (shown(self.promised), shown(self.accepted));
        let (floor, floor_hash) = self.floor;
        let row = [
            int(1),
            text(&promised),
            text(&accepted),
            int(i64::from(self.proven)),
            bits(self.start),
            bits(self.since),
            bits(floor),
            bits(floor_hash),
            bits(self.batch),
        ];
        writer.put(Table::LogEpoch, &row)
    }
}

/// Stores whether the node may vote.
pub(super) fn write_proven(writer: &mut Writer<'_>, proven: bool, batch: u64) -> rusqlite::Result<()> {
    Epochs { proven, batch, ..Epochs::read(writer)? }.write(writer)
}

/// Whether the node may vote.
pub(super) fn is_proven(writer: &Writer<'_>) -> rusqlite::Result<bool> {
    Epochs::read(writer).map(|epochs| epochs.proven)
}

/// Deletes the log, except for the right to vote and the batch count.
pub(super) fn clear(writer: &mut Writer<'_>, proven: bool, batch: u64) -> rusqlite::Result<()> {
    writer.connection.execute_batch("DELETE FROM log")?;
    writer.clear(Table::Snapshot)?;
    writer.clear(Table::LogLost)?;
    write_committed(writer.connection, 0)?;
    Epochs { proven, batch, ..Epochs::default() }.write(writer)
}

/// The maximum number of compacted log rows that one transaction deletes. A transaction inserts at most two log rows,
/// so deletion keeps up with insertion.
const COMPACTED_ROWS: u8 = 8;

/// Writes one log record within the current transaction. `batch` is the number of the batch. `state` is the encoded
/// location of the snapshot's state, if the record has a snapshot. Returns the new end of the log, if the record
/// changes it.
pub(super) fn write(
    writer: &mut Writer<'_>,
    record: &Record,
    batch: u64,
    state: &[u8],
) -> rusqlite::Result<Option<(u64, u64)>> {
    let epochs = Epochs::read;
    match record {
        Record::Promise { epoch } => {
            Epochs { promised: Some(*epoch), batch, ..epochs(writer)? }.write(writer)?;
            return Ok(None);
        }
        Record::Append { after, entries } => {
            let (Some(first), Some(end)) = (entries.first(), entries.last()) else { return Ok(None) };
            let newest = last_row(writer.connection)?;
            let before = match newest {
                Some((last, hash)) => (last == *after).then_some(hash),
                None => snapshot_hash(writer.connection, *after)?,
            };
            if let Some(before) = before.filter(|before| first.follows(*before)) {
                insert(writer.connection, (*after, before), entries, batch)?;
                return Ok(Some((after + entries.len() as u64, end.hash)));
            }
            let end = splice(writer.connection, *after, entries, batch)?;
            let before = epochs(writer)?;
            if before.floor.0 > end.0 {
                Epochs { start: end.0, floor: end, batch, ..before }.write(writer)?;
            }
        }
        Record::Sync { epoch, after, entries } => {
            let floor = replace(writer, *after, entries, batch)?;
            let (epoch, before) = (Some(*epoch), epochs(writer)?);
            let start = *after;
            Epochs { promised: epoch, accepted: epoch, start, since: batch, floor, batch, ..before }.write(writer)?;
        }
        Record::Install { epoch, snapshot, entries } => {
            let floor = install(writer, (snapshot, state), entries, batch)?;
            let (epoch, before) = (Some(*epoch), epochs(writer)?);
            let start = snapshot.slot;
            Epochs { promised: epoch, accepted: epoch, start, since: batch, floor, batch, ..before }.write(writer)?;
        }
        Record::Fill { after, entries } => {
            let end = splice(writer.connection, *after, entries, batch)?;
            // The batch number is also stored in `log_epoch`, because a compaction may delete the new row that holds
            // it.
            Epochs { batch, ..epochs(writer)? }.write(writer)?;
            delete_gap_reports(writer.connection, end.0)?;
            if lost_end(writer.connection)? == Some(end) {
                writer.clear(Table::LogLost)?;
            }
        }
        Record::Restore { accepted, snapshot, after, entries } => {
            let floor = match snapshot {
                Some(snapshot) => install(writer, (snapshot, state), entries, batch)?,
                None => replace(writer, *after, entries, batch)?,
            };
            let before = epochs(writer)?;
            let (accepted, promised) = (Some(*accepted), before.promised.max(Some(*accepted)));
            let start = snapshot.as_ref().map_or(*after, |snapshot| snapshot.slot);
            Epochs { promised, accepted, start, since: batch, floor, batch, ..before }.write(writer)?;
        }
        // The rows of the compacted entries are deleted later, by `delete_compacted`.
        Record::Compact { snapshot, .. } => {
            writer.clear(Table::Snapshot)?;
            write_snapshot(writer, snapshot, state)?;
            return Ok(None);
        }
        Record::Commit { slot } => {
            write_committed(writer.connection, *slot)?;
            return Ok(None);
        }
        Record::Prove => {
            Epochs { proven: true, batch, ..epochs(writer)? }.write(writer)?;
            writer.connection.execute("DELETE FROM damage WHERE tbl IN ('snapshot', 'log_epoch')", [])?;
            return Ok(None);
        }
    }
    end(writer.connection).map(Some)
}

/// Deletes a limited number of log rows up to slot `through`, but never the log's last row. Returns whether more rows
/// remain to be deleted.
pub(super) fn delete_compacted(connection: &Connection, through: u64) -> rusqlite::Result<bool> {
    let deleted = connection
        .prepare_cached(
            "DELETE FROM log WHERE first IN (SELECT first FROM log WHERE first <= ?1 AND last <= ?1
             AND first < (SELECT max(first) FROM log) ORDER BY first LIMIT ?2)",
        )?
        .execute(params![signed(through), COMPACTED_ROWS])?;
    Ok(deleted == usize::from(COMPACTED_ROWS))
}

/// The end of the log, corrupt entries included, and the hash of the chain up to there.
pub(super) fn end(connection: &Connection) -> rusqlite::Result<(u64, u64)> {
    if let Some(lost) = lost_end(connection)? {
        return Ok(lost);
    }
    if let Some(row) = last_row(connection)? {
        return Ok(row);
    }
    let snapshot: Option<(i64, i64)> = connection
        .prepare_cached("SELECT slot, hash FROM snapshot")?
        .query_row([], |row| Ok((row.get(0)?, row.get(1)?)))
        .optional()?;
    Ok(snapshot.map_or((0, 0), |(slot, hash)| (slot.cast_unsigned(), hash.cast_unsigned())))
}

/// The end of the gap at the log's end, if there is one.
fn lost_end(connection: &Connection) -> rusqlite::Result<Option<(u64, u64)>> {
    let lost: Option<(i64, i64)> = connection
        .prepare_cached("SELECT through, hash FROM log_lost")?
        .query_row([], |row| Ok((row.get(0)?, row.get(1)?)))
        .optional()?;
    Ok(lost.map(|(through, hash)| (through.cast_unsigned(), hash.cast_unsigned())))
}

pub(super) fn write_lost(writer: &mut Writer<'_>, (through, hash): (u64, u64)) -> rusqlite::Result<()> {
    writer.put(Table::LogLost, &[int(1), bits(through), bits(hash)])
}

/// Deletes the corruption reports of entries up to this slot, because these entries are intact again.
fn delete_gap_reports(connection: &Connection, through: u64) -> rusqlite::Result<()> {
    let mut statement = connection.prepare_cached("SELECT seq, what FROM damage WHERE tbl = 'log'")?;
    let notes = statement.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let notes: Vec<(i64, String)> = notes.collect::<Result<_, _>>()?;
    for (seq, what) in notes {
        if parse_gap_report(&what).is_some_and(|(_, last)| last <= through) {
            connection.execute("DELETE FROM damage WHERE seq = ?1", [seq])?;
        }
    }
    Ok(())
}

/// The corruption report for a range of entries.
pub(super) fn gap_report(first: u64, last: u64) -> String {
    format!("entries {first} to {last}")
}

/// The first and the last slot that a [`gap_report`] names.
pub(super) fn parse_gap_report(note: &str) -> Option<(u64, u64)> {
    let (first, last) = note.strip_prefix("entries ")?.split_once(" to ")?;
    Some((first.parse().ok()?, last.parse().ok()?))
}

/// Stores entries after slot `after`, replacing the existing rows up to the next gap. Rows beyond that gap are kept.
/// Returns the last slot and hash of the new entries.
fn splice(connection: &Connection, after: u64, entries: &[Entry], batch: u64) -> rusqlite::Result<(u64, u64)> {
    let holding = "SELECT last FROM log WHERE first <= ?1 ORDER BY first DESC LIMIT 1";
    let following = "SELECT last FROM log WHERE first = ?1";
    let last = |sql: &str, slot: u64| -> rusqlite::Result<Option<u64>> {
        let last = connection.prepare_cached(sql)?.query_row([signed(slot)], |row| row.get(0)).optional()?;
        Ok(last.map(i64::cast_unsigned))
    };
    let mut end = last(holding, after)?.unwrap_or(0).max(after);
    while let Some(last) = last(following, end + 1)? {
        end = last.max(end + 1);
    }
    let before = truncate_row(connection, after)?;
    let end = end.max(after + entries.len() as u64);
    connection
        .prepare_cached("DELETE FROM log WHERE first > ?1 AND first <= ?2")?
        .execute([signed(after), signed(end)])?;
    insert(connection, (after, before), entries, batch)?;
    Ok((after + entries.len() as u64, entries.last().map_or(before, |entry| entry.hash)))
}

/// Stores entries after slot `after`, and deletes all existing entries beyond that slot. Returns the last slot and hash
/// of the new entries.
fn replace(writer: &mut Writer<'_>, after: u64, entries: &[Entry], batch: u64) -> rusqlite::Result<(u64, u64)> {
    clear_evidence(writer, after)?;
    let connection = writer.connection;
    connection.prepare_cached("DELETE FROM log WHERE first > ?1")?.execute([signed(after)])?;
    let before = truncate_row(connection, after)?;
    insert(connection, (after, before), entries, batch)?;
    Ok((after + entries.len() as u64, entries.last().map_or(before, |entry| entry.hash)))
}

fn install(
    writer: &mut Writer<'_>,
    (snapshot, state): (&Snapshot, &[u8]),
    entries: &[Entry],
    batch: u64,
) -> rusqlite::Result<(u64, u64)> {
    clear_evidence(writer, snapshot.slot)?;
    writer.connection.execute_batch("DELETE FROM log; DELETE FROM damage WHERE tbl = 'snapshot'")?;
    writer.clear(Table::Snapshot)?;
    write_snapshot(writer, snapshot, state)?;
    insert(writer.connection, (snapshot.slot, snapshot.hash), entries, batch)?;
    Ok((snapshot.slot + entries.len() as u64, entries.last().map_or(snapshot.hash, |entry| entry.hash)))
}

/// Deletes the records of gaps, because another log replaces this one after a slot. In a forced recovery that log may
/// lack committed entries, so the commit index falls to that slot.
fn clear_evidence(writer: &mut Writer<'_>, after: u64) -> rusqlite::Result<()> {
    if read_committed(writer.connection)? > Some(after) {
        write_committed(writer.connection, after)?;
    }
    writer.clear(Table::LogLost)?;
    writer.connection.execute("DELETE FROM damage WHERE tbl = 'log'", []).map(|_| ())
}

/// Shortens the row that extends beyond a slot, if there is one; returns the hash of the chain up to the slot.
pub(super) fn truncate_row(connection: &Connection, after: u64) -> rusqlite::Result<u64> {
    let row: Option<(i64, i64, i64, i64, i64, Vec<u8>)> = connection
        .prepare_cached(
            "SELECT first, last, before, hash, batch, entries FROM log WHERE first <= ?1 ORDER BY first DESC LIMIT 1",
        )?
        .query_row([signed(after)], |row| {
            Ok((row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?, row.get(4)?, row.get(5)?))
        })
        .optional()?;
    let Some((first, last, before, hash, batch, blob)) = row.filter(|row| row.1.cast_unsigned() >= after) else {
        if let Some(hash) = snapshot_hash(connection, after)? {
            return Ok(hash);
        }
        let next: Option<i64> = connection
            .prepare_cached("SELECT before FROM log WHERE first = ?1")?
            .query_row([signed(after + 1)], |row| row.get(0))
            .optional()?;
        return Ok(next.map_or(0, i64::cast_unsigned));
    };
    if last.cast_unsigned() == after {
        return Ok(hash.cast_unsigned());
    }
    let stay = usize::try_from(after + 1 - first.cast_unsigned()).unwrap_or(usize::MAX);
    let kept: Vec<Entry> = decode(&blob).unwrap_or_default().into_iter().take(stay).collect();
    let (start, before) = (first.cast_unsigned() - 1, before.cast_unsigned());
    insert(connection, (start, before), &kept, batch.cast_unsigned())?;
    Ok(kept.last().map_or(before, |entry| entry.hash))
}

/// Inserts the entries as one row. They follow slot `after`, whose chain hash is `before`.
pub(super) fn insert(
    connection: &Connection,
    (after, before): (u64, u64),
    entries: &[Entry],
    batch: u64,
) -> rusqlite::Result<()> {
    let Some(first) = entries.first() else { return Ok(()) };
    if !first.follows(before) {
        // The protocol has already verified the entries' hash chain, so a mismatch means that the preceding stored row
        // is corrupt.
        return Err(corrupt_row("log"));
    }
    let mut insert = connection.prepare_cached("INSERT OR REPLACE INTO log VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)")?;
    insert.execute(fields((after, before), entries, batch)).map(drop)
}

fn fields((after, before): (u64, u64), entries: &[Entry], batch: u64) -> [Value; 7] {
    let (first, last) = (after.wrapping_add(1), after.wrapping_add(entries.len() as u64));
    let hash = entries.last().map_or(before, |entry| entry.hash);
    let crc = row_checksum(first, last, before, hash, batch).into();
    let [first, last, before, hash, batch] = [first, last, before, hash, batch].map(|number| signed(number).into());
    [first, last, before, hash, batch, crc, encode(entries).into()]
}

/// Entries from the vote file, which follow the last row.
#[derive(Debug)]
pub(super) struct NewRow {
    /// The slot before the first entry, and the hash of the chain up to there.
    after: (u64, u64),
    entries: Vec<Entry>,
    /// The number of the last entry's batch.
    batch: u64,
}

impl NewRow {
    /// Adds the log entries of a batch to `row`. If there is no row yet, begins one at `after`, the end of the log.
    pub(super) fn extend(row: &mut Option<Self>, after: (u64, u64), records: &[AnyRecord], batch: u64) {
        for (_, entries) in appends(records) {
            let row = row.get_or_insert_with(|| Self { after, entries: Vec::new(), batch });
            row.entries.extend_from_slice(entries);
            row.batch = batch;
        }
    }

    pub(super) fn end(&self) -> (u64, u64) {
        let (after, before) = self.after;
        (after.wrapping_add(self.entries.len() as u64), self.entries.last().map_or(before, |entry| entry.hash))
    }

    pub(super) fn fields(&self) -> [Value; 7] {
        fields(self.after, &self.entries, self.batch)
    }

    pub(super) fn insert(&self, connection: &Connection) -> rusqlite::Result<()> {
        insert(connection, self.after, &self.entries, self.batch)
    }
}

fn appends(records: &[AnyRecord]) -> impl Iterator<Item = (u64, &[Entry])> {
    records.iter().filter_map(|record| match record {
        AnyRecord::Log(Record::Append { after, entries }) if !entries.is_empty() => Some((*after, &entries[..])),
        _ => None,
    })
}

/// The end of the log after the appends among these records; `None` if one of them replaces entries.
pub(super) fn end_after(end: (u64, u64), records: &[AnyRecord]) -> Option<(u64, u64)> {
    appends(records).try_fold(end, |(length, hash), (after, entries)| {
        let end = (after + entries.len() as u64, entries.last()?.hash);
        (after == length && entries.first()?.follows(hash)).then_some(end)
    })
}

/// The checksum of a row without its entries; the hash chain covers those.
pub(super) fn row_checksum(first: u64, last: u64, before: u64, hash: u64, batch: u64) -> u32 {
    schema::checksum("log", &[bits(first), bits(last), bits(before), bits(hash), bits(batch)])
}

/// The last slot in any row, and the hash of the chain up to there.
fn last_row(connection: &Connection) -> rusqlite::Result<Option<(u64, u64)>> {
    let row: Option<(i64, i64)> = connection
        .prepare_cached("SELECT last, hash FROM log ORDER BY first DESC LIMIT 1")?
        .query_row([], |row| Ok((row.get(0)?, row.get(1)?)))
        .optional()?;
    Ok(row.map(|(last, hash)| (last.cast_unsigned(), hash.cast_unsigned())))
}

/// The hash of the chain at the snapshot's slot or at slot 0; `None` for any other slot.
fn snapshot_hash(connection: &Connection, slot: u64) -> rusqlite::Result<Option<u64>> {
    let hash: Option<i64> = connection
        .prepare_cached("SELECT hash FROM snapshot WHERE slot = ?1")?
        .query_row([signed(slot)], |row| row.get(0))
        .optional()?;
    Ok(hash.map(i64::cast_unsigned).or_else(|| (slot == 0).then_some(0)))
}

pub(super) fn write_committed(connection: &Connection, slot: u64) -> rusqlite::Result<()> {
    connection
        .prepare_cached("INSERT OR REPLACE INTO log_committed VALUES (1, ?1, ?2)")?
        .execute(params![signed(slot), schema::checksum("log_committed", &[int(1), bits(slot)])])?;
    Ok(())
}

/// The stored commit index; `None` if the row is missing or corrupt.
pub(super) fn read_committed(connection: &Connection) -> rusqlite::Result<Option<u64>> {
    let mut statement = connection.prepare("SELECT slot, crc FROM log_committed WHERE only = 1")?;
    let mut rows = statement.query([])?;
    let Some(row) = rows.next()? else { return Ok(None) };
    let slot = row.get_ref(0)?;
    let crc = schema::as_int(row.get_ref(1)?);
    Ok(as_bits(slot).filter(|_| crc == Some(i64::from(schema::checksum("log_committed", &[int(1), slot])))))
}

fn write_snapshot(writer: &mut Writer<'_>, snapshot: &Snapshot, state: &[u8]) -> rusqlite::Result<()> {
    let Snapshot { slot, hash, members, .. } = snapshot;
    let members = members.as_ref().map_or_else(Vec::new, |members| members.encode());
    writer.put(Table::Snapshot, &[bits(*slot), bits(*hash), ValueRef::Blob(&members), ValueRef::Blob(state)])
}

/// The location of the snapshot's state; `None` without a snapshot, or if an earlier format has the state in the row.
pub(super) fn state_location(connection: &Connection) -> rusqlite::Result<Option<Location>> {
    let state: Option<Vec<u8>> =
        connection.prepare_cached("SELECT state FROM snapshot")?.query_row([], |row| row.get(0)).optional()?;
    Ok(state.as_deref().and_then(Location::decode))
}

const fn signed(number: u64) -> i64 {
    number.cast_signed()
}
