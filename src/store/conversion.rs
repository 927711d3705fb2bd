//! Converts databases of earlier formats row by row, and verifies the checksums that those formats had.
//!
//! A row with a wrong old checksum gets a wrong new one, so that loading detects the corruption.

use rusqlite::types::ValueRef;
use rusqlite::{Connection, OptionalExtension, params, params_from_iter};
use synod_protocol::log::entries::decode;
use synod_protocol::recovery::state::BootId;
use synod_protocol::registry;

use super::digest::{Counts, Digests, Writer};
use super::log_tables::{self, row_checksum};
use super::schema::{self, Cell, FORMAT, Table, as_blob, as_flag, as_int, as_text, text};
use super::{loading, recovery_tables};

/// The tables whose columns did not change between the formats.
const UNCHANGED_TABLES: [Table; 4] = [Table::Node, Table::Promised, Table::Accepted, Table::Decided];

/// The table that stores whether the node left the DHT ring. Its rows had no checksum in the old formats.
const LEFT: &str = "overlay_left";

/// Copies everything from the old database into a new, empty one.
pub(super) fn convert(old: &Connection, new: &Connection, found: i64) -> rusqlite::Result<()> {
    schema::create(new)?;
    if found >= 5 {
        return copy(old, new, found);
    }
    let own: Option<(i64, bool)> =
        old.query_row("SELECT generation, followed FROM node", [], |row| Ok((row.get(0)?, row.get(1)?))).optional()?;
    let (generation, followed) =
        own.map_or((1, false), |(generation, followed)| (generation.cast_unsigned(), followed));
    let mut writer = Writer::new(new, Digests::default(), generation);
    let mut is_used = false;
    for table in UNCHANGED_TABLES.into_iter().chain(registry::tables().map(Table::Protocol)) {
        let rows = convert_table(old, &mut writer, table, found)?;
        is_used |= rows > 0 && table != Table::Node;
    }
    is_used |= convert_log(old, new, found)? > 0;
    is_used |= convert_snapshot(old, &mut writer, found)?;
    // Convert `log_epoch` after the log and the snapshot, because its row records the slot at which the log ends.
    convert_table(old, &mut writer, Table::LogEpoch, found)?;
    let proven: Option<bool> = new.query_row("SELECT proven FROM log_epoch", [], |row| row.get(0)).optional()?;
    let committed: Option<i64> = old.query_row("SELECT slot FROM log_committed", [], |row| row.get(0)).optional()?;
    log_tables::write_committed(new, committed.unwrap_or(0).cast_unsigned())?;
    if is_used || proven == Some(true) {
        recovery_tables::write_boot_id(&mut writer, BootId::default(), true)?;
    }
    let single: Option<i64> = match found {
        2 => None,
        _ => old.query_row("SELECT single FROM batches", [], |row| row.get(0)).optional()?,
    };
    let single = single.unwrap_or(0).cast_unsigned();
    Counts { single, generation, followed, digests: writer.digests, ..Counts::default() }.write(new)
}

/// The node that owns the database.
pub(super) fn owner(old: &Connection) -> rusqlite::Result<Option<u32>> {
    if let Some(owner) = loading::owner(old)? {
        return Ok(Some(owner));
    }
    let row: Option<(u32, i64, bool, u32)> = old
        .query_row("SELECT id, generation, followed, crc FROM node", [], |row| {
            Ok((row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?))
        })
        .optional()?;
    let is_intact = |(id, generation, followed, crc): &(u32, i64, bool, u32)| {
        let fields = [id.to_string(), generation.to_string(), followed.to_string()];
        *crc == schema::checksum("node", &fields.each_ref().map(|field| text(field)))
    };
    Ok(row.filter(is_intact).map(|row| row.0))
}

/// Detects an older format (5 or later) without the file header, by finding the format for which the checksum of the
/// `batches` row is correct.
pub(super) fn format_from_counts(connection: &Connection) -> Option<i64> {
    (5..FORMAT).find(|format| Counts::read_of(connection, *format).is_ok_and(|counts| counts.is_some()))
}

/// Copies a database of format 5 or later, which lacks only tables. All rows keep their checksums, right or wrong. The state of
/// the snapshot stays in its row until the next snapshot replaces it.
fn copy(old: &Connection, new: &Connection, found: i64) -> rusqlite::Result<()> {
    for table in schema::tables(old)?.into_iter().filter(|table| table != "batches") {
        let mut rows = old.prepare(&format!("SELECT * FROM {table}"))?;
        let width = rows.column_count();
        let placeholders: Vec<String> = (1..=width).map(|at| format!("?{at}")).collect();
        let mut insert = new.prepare(&format!("INSERT INTO {table} VALUES ({})", placeholders.join(", ")))?;
        let mut rows = rows.query([])?;
        while let Some(row) = rows.next()? {
            let fields: Vec<Cell> = (0..width).map(|at| row.get_ref(at).map(Cell::from)).collect::<Result<_, _>>()?;
            insert.execute(params_from_iter(fields))?;
        }
    }
    // If the source lacks a valid `batches` row, so does the copy, and loading reports it.
    Counts::read_of(old, found)?.map_or(Ok(()), |counts| counts.write(new))
}

fn exists(old: &Connection, table: &str) -> rusqlite::Result<bool> {
    let count: i64 = old.query_row("SELECT count(*) FROM sqlite_master WHERE name = ?1", [table], |row| row.get(0))?;
    Ok(count > 0)
}

fn convert_table(old: &Connection, writer: &mut Writer<'_>, table: Table, found: i64) -> rusqlite::Result<u64> {
    if !exists(old, table.name())? {
        return Ok(0);
    }
    let columns = match table {
        Table::Protocol(table) if table.name == LEFT => "only, 0".to_owned(),
        Table::LogEpoch => {
            // The floor is set to the present end of the log, so only later entries must belong to the accepted epoch.
            let (floor, hash) = log_tables::end(writer.connection)?;
            let (floor, hash, batch) =
                (floor.cast_signed(), hash.cast_signed(), if found == 2 { "0" } else { "batch" });
            format!("only, promised, accepted, proven, {floor}, 0, {floor}, {hash}, {batch}, crc")
        }
        Table::Node => "id, generation, followed, crc".to_owned(),
        Table::Decided => "seq, instance, ballot, value, at, crc".to_owned(),
        _ => "*".to_owned(),
    };
    let mut statement = old.prepare(&format!("SELECT {columns} FROM {table}"))?;
    let mut rows = statement.query([])?;
    let mut count = 0;
    while let Some(row) = rows.next()? {
        let fields: Vec<ValueRef<'_>> = (0..table.width()).map(|at| row.get_ref(at)).collect::<Result<_, _>>()?;
        let crc = as_int(row.get_ref(table.width())?);
        count += 1;
        if old_checksum(table, &fields).is_some_and(|right| crc == Some(i64::from(right))) {
            writer.put(table, &fields)?;
        } else {
            writer.put_corrupt(table, &fields)?;
        }
    }
    Ok(count)
}

/// Computes a row's checksum as the old format did. Returns `None` if the fields are not valid in that format.
fn old_checksum(table: Table, fields: &[ValueRef<'_>]) -> Option<u32> {
    let shown = |field: ValueRef<'_>| match field {
        ValueRef::Integer(number) => Some(number.to_string()),
        ValueRef::Text(_) => as_text(field).map(str::to_owned),
        _ => None,
    };
    let flag = |field: ValueRef<'_>| as_flag(field).map(|flag| flag.to_string());
    let words: Vec<String> = match (table, fields) {
        (Table::Protocol(table), _) if table.name == LEFT => return Some(0),
        (Table::Node, &[id, generation, followed]) => vec![shown(id)?, shown(generation)?, flag(followed)?],
        (Table::LogEpoch, &[_, promised, accepted, proven, ..]) => {
            vec![shown(promised)?, shown(accepted)?, flag(proven)?]
        }
        (Table::Decided, [_, rest @ ..]) => rest.iter().map(|field| shown(*field)).collect::<Option<_>>()?,
        // A row of the overlay's key-value table.
        (Table::Protocol(_), &[namespace, key, counter, node, value]) => {
            let (kind, value) = match value {
                ValueRef::Null => ("removed", String::new()),
                value => ("value", shown(value)?),
            };
            vec![shown(namespace)?, shown(key)?, shown(counter)?, shown(node)?, kind.to_owned(), value]
        }
        (_, fields) => fields.iter().map(|field| shown(*field)).collect::<Option<_>>()?,
    };
    let words: Vec<ValueRef<'_>> = words.iter().map(|word| text(word)).collect();
    Some(schema::checksum(table.name(), &words))
}

/// Copies the log, and returns the number of rows. The old rows had no checksum; the hash chain shows which are intact.
fn convert_log(old: &Connection, new: &Connection, found: i64) -> rusqlite::Result<u64> {
    let batch = if found == 2 { "0" } else { "batch" };
    let mut statement =
        old.prepare(&format!("SELECT first, last, before, hash, {batch}, entries FROM log ORDER BY first"))?;
    let mut rows = statement.query([])?;
    let mut count = 0;
    while let Some(row) = rows.next()? {
        count += 1;
        let fields: [i64; 5] = [row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?, row.get(4)?];
        let blob: Vec<u8> = row.get(5)?;
        let [first, last, before, hash, batch] = fields.map(i64::cast_unsigned);
        let mut end = (first.wrapping_sub(1), before);
        let is_chained = decode(&blob).is_some_and(|entries| {
            entries.iter().all(|entry| {
                let fits = entry.follows(end.1);
                end = (end.0.wrapping_add(1), entry.hash);
                fits
            })
        });
        let right = row_checksum(first, last, before, hash, batch);
        let crc = if is_chained && end == (last, hash) { right } else { !right };
        let [first, last, before, hash, batch] = fields;
        new.execute(
            "INSERT INTO log VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
            params![first, last, before, hash, batch, crc, blob],
        )?;
    }
    Ok(count)
}

/// Copies the snapshot; returns whether there was one.
fn convert_snapshot(old: &Connection, writer: &mut Writer<'_>, found: i64) -> rusqlite::Result<bool> {
    let members = if found == 2 { "x''" } else { "members" };
    let mut statement = old.prepare(&format!("SELECT slot, hash, {members}, state, crc FROM snapshot"))?;
    let mut rows = statement.query([])?;
    let Some(row) = rows.next()? else { return Ok(false) };
    let fields: Vec<ValueRef<'_>> = (0..4).map(|at| row.get_ref(at)).collect::<Result<_, _>>()?;
    let mut hasher = crc32fast::Hasher::new();
    for field in [fields[3], fields[2]] {
        hasher.update(as_blob(field).unwrap_or_default());
    }
    if as_int(row.get_ref(4)?) == Some(i64::from(hasher.finalize())) {
        writer.put(Table::Snapshot, &fields)?;
    } else {
        writer.put_corrupt(Table::Snapshot, &fields)?;
    }
    Ok(true)
}
