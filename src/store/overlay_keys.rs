//! Lists the keys of a node's overlays, which the overlays themselves cannot enumerate.

use std::path::Path;

use rusqlite::{Connection, OpenFlags};
use synod_protocol::overlay::DurableState;
use synod_protocol::registry::state::Persistent;

use super::StoreError;
use super::digest::corrupt_row;
use super::schema::as_fields;

/// Reads the keys from the directory of a running node, which has verified their checksums at its start.
///
/// # Errors
/// The database cannot be read.
pub fn overlay_keys(dir: &Path) -> Result<DurableState, StoreError> {
    let file = dir.join("node.db");
    let read = || -> rusqlite::Result<DurableState> {
        let connection = Connection::open_with_flags(&file, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        let mut statement = connection.prepare("SELECT shelf, key, counter, node, value FROM overlay")?;
        let (columns, mut state) = (statement.column_count(), DurableState::default());
        let mut rows = statement.query([])?;
        while let Some(row) = rows.next()? {
            let row = (0..columns).map(|column| row.get_ref(column)).collect::<Result<Vec<_>, _>>()?;
            as_fields(&row)
                .and_then(|row| state.read("overlay", "overlay", &row))
                .ok_or_else(|| corrupt_row("overlay"))?;
        }
        Ok(state)
    };
    read().map_err(|source| StoreError::Sqlite { file, source })
}
