//! The retired prefixes of Paxos instances, as rows of `protocol_rows`, and the deletion of their instances.

use rusqlite::types::ValueRef;
use synod_protocol::Record;
use synod_protocol::types::Instance;

use super::archive::{self, Changes};
use super::digest::Writer;
use super::schema::{Table, as_text, int, text};

const PROTOCOL: &str = "retired";

/// Stores a retired prefix, and deletes the stored prefixes that begin with it, since they are now redundant.
pub(super) fn write(writer: &mut Writer<'_>, prefix: &str) -> rusqlite::Result<()> {
    let query = "SELECT key FROM protocol_rows WHERE protocol = ?1 AND key > ?2 AND substr(key, 1, length(?2)) = ?2";
    let mut longer = writer.connection.prepare_cached(query)?;
    let longer: Vec<String> = longer.query_map([PROTOCOL, prefix], |row| row.get(0))?.collect::<Result<_, _>>()?;
    longer.iter().try_for_each(|key| writer.remove(Table::ProtocolRows, &[text(PROTOCOL), text(key)]))?;
    writer.put(Table::ProtocolRows, &[text(PROTOCOL), text(prefix), text("")])
}

pub(super) fn is_row(row: &[ValueRef<'_>]) -> bool {
    row.first() == Some(&text(PROTOCOL))
}

pub(super) fn read(row: &[ValueRef<'_>]) -> Option<Record> {
    Some(Record::Retire { prefix: as_text(*row.get(1)?)?.parse().ok()? })
}

/// Deletes all rows of these instances.
pub(super) fn delete(writer: &mut Writer<'_>, archived: &mut Changes, instances: &[Instance]) -> rusqlite::Result<()> {
    for instance in instances.iter().map(Instance::as_str) {
        archive::remove(writer, archived, instance)?;
        archive::remove_votes(writer, instance)?;
    }
    // Find the `decided` rows of all instances in one scan, because that table has no index on the name. An instance
    // can have two rows there: see `Record::Decide`.
    let mut decided =
        writer.connection.prepare_cached("SELECT seq, instance FROM decided WHERE instance BETWEEN ?1 AND ?2")?;
    let range = [instances.iter().min(), instances.iter().max()].map(|end| end.map(Instance::as_str));
    let rows: Vec<(i64, String)> = decided.query_map(range, |row| row.try_into())?.collect::<Result<_, _>>()?;
    let mut rows = rows.iter().filter(|(_, name)| instances.iter().any(|instance| instance.as_str() == name));
    rows.try_for_each(|(seq, _)| writer.remove(Table::Decided, &[int(*seq)]))
}
