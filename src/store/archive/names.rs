//! The table `archive_names`: the row number of each archived instance.
//!
//! A random name dirties a whole page, so the newest names wait in memory until many share each page. A *sweep* then
//! inserts the names that were waiting at its start, in ascending order and a few per transaction. A start reads the
//! waiting names from `archive`, and continues an unfinished sweep.
//!
//! During a sweep the table has a *marker*: a row with the empty name, and the number up to which no name is missing.
//! The rows with higher numbers show how far the sweep has come. So loading knows which names the table must have, and
//! compares a sum over its rows, which have no checksums, with the same sum over `archive`.
//!
//! *Caveat*: a value is verified whenever it is read, but a name only at a start. Until then, a name that the disk has
//! lost hides its value from this node.

use rusqlite::{Connection, OptionalExtension};

use super::{Catalog, Changes};
use crate::schema::{as_bits, as_text, bits, insert_until_conflict, text};

pub(crate) const TABLE: &str = "archive_names";

/// The maximum number of names that wait in memory after a transaction. They take at most 5 MiB.
pub(crate) const MAX_UNINDEXED: usize = if cfg!(test) { 3000 } else { 32 << 10 };
/// The number of names in one step of a sweep, which bounds the pages that the step writes.
pub(super) const STEP: usize = 1024;

/// The rows of `archive` whose names the table has.
#[derive(Debug, Clone, Default)]
pub(super) struct Coverage {
    /// All rows up to this number are covered.
    pub(super) through: u64,
    /// The highest row number of the sweep.
    pub(super) end: u64,
    /// The last name that the sweep has inserted. `None` if no sweep is in progress.
    pub(super) cursor: Option<String>,
}

impl Coverage {
    pub(super) fn contains(&self, number: u64, name: &str) -> bool {
        number <= self.through || number <= self.end && Some(name) <= self.cursor.as_deref()
    }
}

/// Inserts the next names of the sweep, and starts one if necessary.
pub(crate) fn sweep(connection: &Connection, changes: &mut Changes) -> rusqlite::Result<()> {
    let names = changes.advance_sweep();
    let fields: Vec<_> = names.iter().flat_map(|(name, number)| [text(name.as_str()), bits(*number)]).collect();
    let mut done = 0;
    while done < names.len() {
        // Only corruption causes a conflict. Skip that name: the next start finds the mismatch and repairs it.
        done += insert_until_conflict(connection, TABLE, 2, &fields[2 * done..])? + 1;
    }
    if !changes.is_sweeping() {
        return remove(connection, "");
    }
    let mut mark = connection.prepare_cached("INSERT OR REPLACE INTO archive_names VALUES ('', ?1)")?;
    mark.execute([changes.coverage.through.cast_signed()]).map(|_| ())
}

pub(super) fn remove(connection: &Connection, name: &str) -> rusqlite::Result<()> {
    connection.prepare_cached("DELETE FROM archive_names WHERE instance = ?1")?.execute([name]).map(|_| ())
}

pub(super) fn indexed_number(connection: &Connection, name: &str) -> rusqlite::Result<Option<u64>> {
    let mut statement = connection.prepare_cached("SELECT seq FROM archive_names WHERE instance = ?1 AND ?1 != ''")?;
    statement.query_row([name], |row| row.get(0).map(i64::cast_unsigned)).optional()
}

/// Reads the table into a new catalog. The caller then adds the rows of `archive` to that catalog.
pub(crate) fn read(connection: &Connection) -> rusqlite::Result<Catalog> {
    let mut statement = connection.prepare("SELECT instance, seq FROM archive_names")?;
    let (mut rows, mut previous, mut catalog) = (statement.query([])?, String::new(), Catalog::default());
    let (mut marker, mut end, mut cursor) = (None, 0, String::new());
    while let Some(row) = rows.next()? {
        match (as_text(row.get_ref(0)?), as_bits(row.get_ref(1)?)) {
            (Some(""), Some(number)) if previous.is_empty() && marker.is_none() => marker = Some(number),
            // Lookups by name need the rows in ascending order.
            (Some(name), Some(number)) if name > previous.as_str() => {
                name.clone_into(&mut previous);
                if marker.is_some_and(|through| number > through) {
                    name.clone_into(&mut cursor);
                }
                end = end.max(number);
                catalog.add_index_row(number, name.as_bytes());
            }
            _ => catalog.has_bad_name = true,
        }
    }
    // The marker exceeds `end` if the last rows were deleted. Their numbers will be used again.
    catalog.coverage = Coverage { through: marker.unwrap_or(end).min(end), end, cursor: marker.map(|_| cursor) };
    Ok(catalog)
}
