//! The number of a lab cluster's restarts and resets: a row of `protocol_rows`, which a production node never has.

use rusqlite::types::ValueRef;
use synod_protocol::restart_count::RestartCount;
use synod_protocol::types::Instance;

use super::archive::{self, Changes};
use super::digest::Writer;
use super::retirements;
use super::schema::{Table, as_text, text};

const PROTOCOL: &str = "paxos";
const KEY: &str = "restarts";

/// Deletes the Paxos instances that a restart or a reset voids, and stores the new count.
pub(super) fn write(writer: &mut Writer<'_>, archived: &mut Changes, restarts: u64) -> rusqlite::Result<()> {
    if RestartCount::from(restarts).is_reset() {
        retirements::delete(writer, archived, &[Instance::default()])?;
        writer.clear(Table::Cursors)?;
    } else {
        [Table::Promised, Table::Accepted, Table::Decided].into_iter().try_for_each(|table| writer.clear(table))?;
        archive::clear(writer, archived)?;
    }
    writer.put(Table::ProtocolRows, &[text(PROTOCOL), text(KEY), text(&restarts.to_string())])
}

/// Whether this row holds the count.
pub(super) fn is_row(row: &[ValueRef<'_>]) -> bool {
    row.starts_with(&[text(PROTOCOL), text(KEY)])
}

/// The count; `None` if the row holds no number.
pub(super) fn read(row: &[ValueRef<'_>]) -> Option<u64> {
    as_text(*row.last()?)?.parse().ok()
}
