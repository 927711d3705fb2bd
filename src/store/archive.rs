//! The archive of a production node: its learned values, which stay on disk ([`synod_protocol::paxos::archive`]).
//!
//! | table | content | after corruption |
//! |---|---|---|
//! | `archive` | the values, by number | recovered from the peers |
//! | `archive_names` | the number of each instance | rebuilt from `archive` |
//! | `cursors` | how far the node has read each peer's values | emptied |
//!
//! Inserting a single name dirties a whole page, so names are inserted in bulk; until then the newest are only in
//! memory. `archive_names` has no checksums. Loading compares a sum over its rows with the same sum over `archive`.
//!
//! *Caveat*: a value is verified whenever it is read, but a name only at a start. Until then, a name that the disk has
//! lost hides its value from this node.

mod catalog;
mod reader;

pub(super) use catalog::{Catalog, Changes};
pub use reader::ArchiveReader;
pub(super) use reader::OwnedReader;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OptionalExtension};
use synod_protocol::durable::Durable;
use synod_protocol::paxos::archive::hash_of_value;
use synod_protocol::paxos::catch_up::Cursor;
use synod_protocol::types::{Ballot, NodeId};

use super::digest::{Writer, corrupt_row, scan};
use super::schema::{Table, as_bits, as_int, as_text, bits, int, text};

/// The index of `archive` by instance name.
pub(super) const NAMES: &str = "archive_names";

/// The maximum number of instance names that wait in memory for insertion into `archive_names`. This also bounds the
/// number of pages that one bulk insert writes.
const MAX_UNINDEXED: u64 = 2048;

/// Archives a value, after first moving any rows of the table `decided` to the archive. The fields are instance,
/// ballot, value and time.
pub(super) fn write(writer: &mut Writer<'_>, changes: &mut Changes, fields: [&str; 4]) -> rusqlite::Result<()> {
    if writer.digests.of(Table::Decided) != 0 {
        let (connection, mut moved) = (writer.connection, Ok(()));
        let found = scan(connection, Table::Decided, writer.generation, |row| {
            let &[_, instance, ballot, value, at] = row else { return None };
            let fields = [as_text(instance)?, as_text(ballot)?, as_text(value)?, as_text(at)?];
            if moved.is_ok() {
                moved = append(writer, changes, fields);
            }
            Some(())
        })?;
        moved?;
        if !found.bad.is_empty() || found.digest != writer.digests.of(Table::Decided) {
            return Err(corrupt_row(Table::Decided.name()));
        }
        writer.clear(Table::Decided)?;
    }
    append(writer, changes, fields)
}

fn append(writer: &mut Writer<'_>, changes: &mut Changes, fields: [&str; 4]) -> rusqlite::Result<()> {
    let (number, [instance, ballot, value, at]) = (changes.next_number(), fields);
    let is_indexed = || indexed_number(writer.connection, instance).map(|number| number.is_some());
    if !changes.contains(instance).map_or_else(is_indexed, Ok)? {
        writer.add(Table::Archive, &[bits(number), text(instance), text(ballot), text(value), text(at)])?;
        changes.add(instance);
    }
    if number - changes.indexed >= MAX_UNINDEXED {
        index(writer.connection, changes)?;
    }
    remove_votes(writer, instance)
}

/// Deletes the promise and the acceptance of an instance. A table whose digest is 0 is empty, and is skipped.
pub(super) fn remove_votes(writer: &mut Writer<'_>, instance: &str) -> rusqlite::Result<()> {
    for table in [Table::Promised, Table::Accepted] {
        if writer.digests.of(table) != 0 {
            writer.remove(table, &[text(instance)])?;
        }
    }
    Ok(())
}

/// Inserts the instance names that are still only in memory into `archive_names`.
pub(super) fn index(connection: &Connection, changes: &mut Changes) -> rusqlite::Result<()> {
    let insert =
        "INSERT OR IGNORE INTO archive_names SELECT instance, seq FROM archive WHERE seq > ?1 ORDER BY instance";
    connection.prepare_cached(insert)?.execute([changes.indexed.cast_signed()])?;
    changes.indexed = changes.next_number() - 1;
    Ok(())
}

/// Deletes all values and cursors.
pub(super) fn clear(writer: &mut Writer<'_>, changes: &mut Changes) -> rusqlite::Result<()> {
    changes.clear();
    writer.connection.execute("DELETE FROM archive_names", [])?;
    writer.clear(Table::Archive)?;
    writer.clear(Table::Cursors)
}

/// Deletes a value, if the archive has it.
pub(super) fn remove(writer: &mut Writer<'_>, changes: &mut Changes, instance: &str) -> rusqlite::Result<()> {
    if !changes.is_indexed() {
        index(writer.connection, changes)?;
    }
    let Some(number) = indexed_number(writer.connection, instance)? else { return Ok(()) };
    writer.connection.prepare_cached("DELETE FROM archive_names WHERE instance = ?1")?.execute([instance])?;
    changes.remove(number, instance);
    writer.remove(Table::Archive, &[bits(number)])
}

fn indexed_number(connection: &Connection, instance: &str) -> rusqlite::Result<Option<u64>> {
    let mut statement = connection.prepare_cached("SELECT seq FROM archive_names WHERE instance = ?1")?;
    statement.query_row([instance], |row| row.get(0).map(i64::cast_unsigned)).optional()
}

pub(super) fn write_cursor(writer: &mut Writer<'_>, peer: NodeId, cursor: Cursor) -> rusqlite::Result<()> {
    writer.put(Table::Cursors, &[int(i64::from(peer.number())), bits(cursor.number), bits(cursor.digest)])
}

/// Loads a cursor; `None` if the row is not valid.
pub(super) fn read_cursor(row: &[ValueRef<'_>], durable: &mut Durable) -> Option<()> {
    let &[peer, number, digest] = row else { return None };
    let peer = NodeId::new(u32::try_from(as_int(peer)?).ok()?)?;
    durable.cursors.insert(peer, Cursor { number: as_bits(number)?, digest: as_bits(digest)? });
    Some(())
}

/// Adds a row of `archive` to the catalog, and drops any other state of its instance. Returns `None` if the row is
/// invalid.
pub(super) fn read_row(row: &[ValueRef<'_>], catalog: &mut Catalog, durable: &mut Durable) -> Option<()> {
    let &[number, instance, ballot, ValueRef::Text(value), ValueRef::Text(_)] = row else { return None };
    let (number, instance) = (u64::try_from(as_int(number)?).ok()?, as_text(instance)?);
    as_text(ballot)?.parse::<Ballot>().ok()?;
    catalog.load(number, instance)?;
    catalog.values = catalog.values.wrapping_add(hash_of_value(instance, value));
    catalog.bytes += (instance.len() + value.len()) as u64;
    if durable.instances.remove(instance).is_some_and(|state| state.decided.is_some()) {
        durable.decided.retain(|decided| decided.as_str() != instance);
    }
    Some(())
}

/// Reads `archive_names` into a new catalog. The caller then adds the rows of `archive` to that catalog.
pub(super) fn read_names(connection: &Connection) -> rusqlite::Result<Catalog> {
    let mut statement = connection.prepare("SELECT instance, seq FROM archive_names")?;
    let (mut rows, mut previous, mut catalog) = (statement.query([])?, Vec::new(), Catalog::default());
    while let Some(row) = rows.next()? {
        match (row.get_ref(0)?, as_bits(row.get_ref(1)?)) {
            // Lookups by name need the rows in ascending order.
            (ValueRef::Text(name), Some(number)) if name > &previous[..] => {
                name.clone_into(&mut previous);
                catalog.add_index_row(number, name);
            }
            _ => catalog.has_bad_name = true,
        }
    }
    Ok(catalog)
}

/// Rebuilds `archive_names` from the intact rows of `archive`, and returns their catalog.
pub(super) fn rebuild_names(writer: &mut Writer<'_>) -> rusqlite::Result<Catalog> {
    let connection = writer.connection;
    connection.execute_batch(
        "DELETE FROM archive_names; INSERT OR IGNORE INTO archive_names SELECT instance, seq FROM archive ORDER BY seq",
    )?;
    // Delete duplicate rows. They arise when a stale page brings back the old row of an instance that the node has
    // since archived again.
    let mut duplicates = connection.prepare("SELECT seq FROM archive EXCEPT SELECT seq FROM archive_names")?;
    let duplicates: Vec<i64> = duplicates.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
    duplicates.into_iter().try_for_each(|number| writer.remove(Table::Archive, &[int(number)]))?;
    let (mut catalog, mut unused) = (read_names(connection)?, Durable::default());
    scan(connection, Table::Archive, writer.generation, |row| read_row(row, &mut catalog, &mut unused))?;
    Ok(catalog)
}
