//! Quarantines the rows that a repair removes from the database.
//!
//! A row that fails a check may still hold the only copy of its data, and the check itself may be wrong. So before a
//! repair commits, every row that it deletes or replaces is written to `quarantine-N.db`, into a table of the same
//! name. State files without an intact snapshot are kept as `quarantine-N.state-M`, a vote file as
//! `quarantine-N.votes`, and a write-ahead log as `quarantine-N.wal`. The node never reads or deletes these files.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use log::warn;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags, Row, params_from_iter};
use xxhash_rust::xxh3::xxh3_128;

use super::files::{build_database, io_error, link_or_copy, remove, sync_directory};
use super::{StoreError, schema, snapshot_files, vote_file};

/// Copies the rows that the open transaction of `repairing` has deleted or replaced into a quarantine file, and returns
/// the file's path.
pub(super) fn save_removed(dir: &Path, repairing: &Connection, with_states: bool) -> Result<PathBuf, StoreError> {
    let file = unused_path(dir, "db")?;
    let fill = |quarantine: &Connection| {
        let committed = Connection::open_with_flags(dir.join("node.db"), OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        let tables = schema::tables(repairing)?;
        tables.iter().try_for_each(|table| copy_removed(table, &committed, repairing, quarantine))
    };
    build_database(&file, fill).inspect_err(|_| _ = remove(&file))?;
    let states = if with_states { snapshot_files::files(dir).map_err(io_error(dir))? } else { Vec::new() };
    let states = states.into_iter().map(|(number, state)| (format!("state-{number}"), state));
    let votes = Some((vote_file::FILE.to_owned(), dir.join(vote_file::FILE))).filter(|(_, votes)| votes.exists());
    for (extension, original) in states.chain(votes) {
        link_or_copy(&original, &file.with_extension(extension))?;
        sync_directory(dir)?;
    }
    Ok(file)
}

/// Moves a file of the directory into the quarantine.
pub(super) fn move_file(dir: &Path, name: &str, extension: &str) -> Result<(), StoreError> {
    let (file, kept) = (dir.join(name), unused_path(dir, extension)?);
    fs::rename(&file, &kept).map_err(io_error(&file))?;
    warn!("{} may hold data that the database lacks, and is quarantined as {}", file.display(), kept.display());
    sync_directory(dir)
}

/// A path whose number is above those of all quarantined files.
fn unused_path(dir: &Path, extension: &str) -> Result<PathBuf, StoreError> {
    let mut last: u32 = 0;
    for entry in fs::read_dir(dir).map_err(io_error(dir))? {
        let name = entry.map_err(io_error(dir))?.file_name();
        let number = name.to_str().and_then(|name| name.strip_prefix("quarantine-")?.split('.').next()?.parse().ok());
        last = last.max(number.unwrap_or(0));
    }
    Ok(dir.join(format!("quarantine-{}.{extension}", u64::from(last) + 1)))
}

/// Copies the rows of a table that `before` has and `after` lacks.
fn copy_removed(table: &str, before: &Connection, after: &Connection, to: &Connection) -> rusqlite::Result<()> {
    let query = format!("SELECT * FROM {table}");
    let remaining: BTreeSet<u128> = after.prepare(&query)?.query_map([], hash)?.collect::<Result<_, _>>()?;
    let mut rows = before.prepare(&query)?;
    // Columns without a type or a constraint store any value as it is.
    let create = format!("CREATE TABLE IF NOT EXISTS {table} ({})", rows.column_names().collect::<Vec<_>>().join(", "));
    let width = rows.column_count();
    let insert = format!("INSERT INTO {table} VALUES ({})", vec!["?"; width].join(", "));
    let mut rows = rows.query([])?;
    while let Some(row) = rows.next()? {
        if !remaining.contains(&hash(row)?) {
            let values = (0..width).map(|column| row.get_ref(column));
            let values: Vec<ValueRef<'_>> = values.collect::<Result<_, _>>()?;
            to.prepare_cached(&create)?.execute([])?;
            to.prepare_cached(&insert)?.execute(params_from_iter(values))?;
        }
    }
    Ok(())
}

fn hash(row: &Row<'_>) -> rusqlite::Result<u128> {
    let fields = (0..row.as_ref().column_count()).map(|column| row.get_ref(column));
    Ok(schema::hash_row("", &fields.collect::<Result<Vec<_>, _>>()?, xxh3_128))
}
