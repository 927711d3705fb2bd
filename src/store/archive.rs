//! The archive of a production node: its learned values, which stay on disk ([`synod_protocol::paxos::archive`]).
//!
//! | table | content | after corruption |
//! |---|---|---|
//! | `archive` | the values, by number | recovered from the peers |
//! | `archive_names` | the number of each instance ([`names`]) | rebuilt from `archive` |
//! | `cursors` | how far the node has read each peer's values | emptied |

mod catalog;
pub(super) mod names;
mod reader;

pub(super) use catalog::{Catalog, Changes};
pub use reader::ArchiveReader;
pub(super) use reader::OwnedReader;
use rusqlite::types::ValueRef;
use synod_protocol::durable::Durable;
use synod_protocol::paxos::archive::hash_of_value;
use synod_protocol::paxos::catch_up::Cursor;
use synod_protocol::types::{Ballot, Instance, NodeId};

use super::digest::{Writer, corrupt_row, scan};
use super::schema::{Table, as_bits, as_int, as_text, bits, int, text};

/// An instance and the text of its value.
pub(super) type NamedValue<'a> = (&'a Instance, &'a str);

/// Archives values of one ballot, after first moving any rows of the table `decided` to the archive.
pub(super) fn write<'a>(
    writer: &mut Writer<'_>,
    changes: &mut Changes,
    values: impl IntoIterator<Item = NamedValue<'a>>,
    ballot: &str,
    at: &str,
) -> rusqlite::Result<()> {
    if writer.digests.of(Table::Decided) != 0 {
        let (connection, mut moved) = (writer.connection, Ok(()));
        let found = scan(connection, Table::Decided, writer.generation, |row| {
            let &[_, instance, ballot, value, at] = row else { return None };
            let (instance, value) = (as_text(instance)?.parse().ok()?, as_text(value)?);
            if moved.is_ok() {
                moved = append(writer, changes, [(&instance, value)], as_text(ballot)?, as_text(at)?);
            }
            Some(())
        })?;
        moved?;
        if !found.bad.is_empty() || found.digest != writer.digests.of(Table::Decided) {
            return Err(corrupt_row(Table::Decided.name()));
        }
        writer.clear(Table::Decided)?;
    }
    append(writer, changes, values, ballot, at)
}

fn append<'a>(
    writer: &mut Writer<'_>,
    changes: &mut Changes,
    values: impl IntoIterator<Item = NamedValue<'a>>,
    ballot: &str,
    at: &str,
) -> rusqlite::Result<()> {
    let mut rows = Vec::new();
    for (instance, value) in values {
        if changes.number_of(writer.connection, instance.as_str())?.is_some() {
            remove_votes(writer, instance.as_str())?;
        } else {
            rows.push([bits(changes.add(instance)), text(instance.as_str()), text(ballot), text(value), text(at)]);
        }
    }
    // Usually this node has voted for these values, in this ballot.
    writer.remove_all(Table::Promised, rows.iter().map(|row| &row[1..3]))?;
    writer.remove_all(Table::Accepted, rows.iter().map(|row| &row[1..4]))?;
    writer.put_all(Table::Archive, rows)?;
    while changes.unindexed > names::MAX_UNINDEXED {
        names::sweep(writer.connection, changes)?;
    }
    Ok(())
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

/// Deletes all values and cursors.
pub(super) fn clear(writer: &mut Writer<'_>, changes: &mut Changes) -> rusqlite::Result<()> {
    changes.clear();
    writer.connection.execute("DELETE FROM archive_names", [])?;
    writer.clear(Table::Archive)?;
    writer.clear(Table::Cursors)
}

/// Deletes a value, if the archive has it.
pub(super) fn remove(writer: &mut Writer<'_>, changes: &mut Changes, instance: &str) -> rusqlite::Result<()> {
    let Some(number) = changes.number_of(writer.connection, instance)? else { return Ok(()) };
    names::remove(writer.connection, instance)?;
    changes.remove(number, instance);
    writer.remove(Table::Archive, &[bits(number)])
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
    let (mut catalog, mut unused) = (names::read(connection)?, Durable::default());
    scan(connection, Table::Archive, writer.generation, |row| read_row(row, &mut catalog, &mut unused))?;
    Ok(catalog)
}
