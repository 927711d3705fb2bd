//! Verifies a converted database against its source, independently of the code that converted it.

use rusqlite::{Connection, OptionalExtension};

use super::Migration;
use crate::store::loading::Inspection;
use crate::store::{log_tables, schema};

/// The first table of the source whose rows are not exactly those of the copy.
///
/// Checksums and the table of batch counts depend on the format. They are verified by loading the copy: see [`loss`].
pub(super) fn differing_table(source: &Connection, copy: &Connection) -> rusqlite::Result<Option<String>> {
    let converted = schema::tables(copy)?;
    for table in schema::tables(source)?.into_iter().filter(|table| table != "batches") {
        if !converted.contains(&table) || !has_equal_rows(source, copy, &table)? {
            return Ok(Some(table));
        }
    }
    Ok(None)
}

fn has_equal_rows(source: &Connection, copy: &Connection, table: &str) -> rusqlite::Result<bool> {
    let all = source.prepare(&format!("SELECT * FROM {table}"))?;
    let columns: Vec<&str> = all.column_names().filter(|column| *column != "crc").collect();
    // No table has more than two key columns, and they come first.
    let query =
        format!("SELECT {} FROM {table} ORDER BY {}", columns.join(", "), columns[..columns.len().min(2)].join(", "));
    let (mut old, mut new) = (source.prepare(&query)?, copy.prepare(&query)?);
    let (mut old, mut new) = (old.query([])?, new.query([])?);
    loop {
        let (old, new) = match (old.next()?, new.next()?) {
            (Some(old), Some(new)) => (old, new),
            (old, new) => return Ok(old.is_none() && new.is_none()),
        };
        for column in 0..columns.len() {
            if old.get_ref(column)? != new.get_ref(column)? {
                return Ok(false);
            }
        }
    }
}

/// What a node that loads the copy would lack, compared with the source's entries, decisions and snapshot.
pub(super) fn loss(source: &Connection, copy: &Connection, of: &Migration<'_>) -> rusqlite::Result<Option<String>> {
    let loaded = Inspection::of(copy, of.dir, of.id, of.seal)?;
    if let Some(note) = loaded.notes.iter().find(|note| note.lasts || !loaded.parts.is_empty()) {
        return Ok(Some(format!("{}: {}", note.table, note.what)));
    }
    let (log, decided) = (&loaded.durable.log, loaded.durable.decided.len());
    // The rows of the copy equal the source's. The hash at the end of the chain covers every entry.
    let end = log_tables::end(copy)?;
    if log.end() != end {
        return Ok(Some(format!("the log has {} entries, and loads with {}", end.0, log.end().0)));
    }
    let stored: i64 = source.query_row("SELECT count(DISTINCT instance) FROM decided", [], |row| row.get(0))?;
    if usize::try_from(stored) != Ok(decided) {
        return Ok(Some(format!("it has {stored} decisions, and loads with {decided}")));
    }
    // In every older format the state hash follows four bytes of magic.
    let stored: Option<[u8; 8]> =
        source.query_row("SELECT substr(state, 5, 8) FROM snapshot", [], |row| row.get(0)).optional()?;
    let state_hash = log.snapshot.as_ref().map(|snapshot| snapshot.state.state_hash());
    Ok((stored.map(u64::from_le_bytes) != state_hash).then(|| "the snapshot loads with another state hash".to_owned()))
}
