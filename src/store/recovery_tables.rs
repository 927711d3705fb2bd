//! The recovery state in SQLite: the node's incarnation (`life`), the parts of its state that may be lost
//! (`forgotten`), its peers' incarnations (`heard`), and detected corruption (`damage`). Incarnations are stored as
//! decimal strings, because they use all 64 bits. `heard` has a row for the node itself while its latest start has not
//! passed the directory check.

use rusqlite::types::ValueRef;
use rusqlite::{Connection, params};
use synod_protocol::recovery::state::{BootId, Corruption, DurableState, Part, PeerState, Record};
use synod_protocol::types::NodeId;

use super::digest::Writer;
use super::schema::{self, Table, as_flag, as_int, as_text, int, text};

/// Writes one record of the node `id`, inside the transaction of its batch.
pub(super) fn write(writer: &mut Writer<'_>, id: NodeId, record: &Record) -> rusqlite::Result<()> {
    let own = read_own_boot_id(writer)?;
    match record {
        Record::Start { life } => write_boot_id(writer, *life, own.1),
        &Record::Check { unchecked: Some(life) } => write_heard(writer, id, PeerState { life, progress: 0 }),
        Record::Check { unchecked: None } => writer.remove(Table::Heard, &[int(i64::from(id.number()))]),
        // This record is stored in the file `cluster`, not in the database.
        Record::Cluster(_) => Ok(()),
        Record::Found => write_boot_id(writer, own.0, true),
        Record::Renew { incarnation } => write_boot_id(writer, BootId { incarnation: *incarnation, ..own.0 }, own.1),
        Record::Forget { parts } => mark_lost(writer, parts.iter().copied()),
        Record::Recover { part } => {
            writer.remove(Table::Forgotten, &[text(part.name())])?;
            delete_reports(writer.connection, *part)?;
            write_boot_id(writer, own.0, true)
        }
        Record::Mark { what, at } => {
            let table = Corruption::BY_HAND.to_owned();
            add_report(writer.connection, &Corruption { table, what: what.clone(), at: at.clone() })
        }
        Record::RolledBack { witness } => {
            add_report(writer.connection, &Corruption::rollback(*witness, crate::local_time()))
        }
        Record::Hear { node, heard } => write_heard(writer, *node, *heard),
    }
}

fn write_heard(writer: &mut Writer<'_>, node: NodeId, heard: PeerState) -> rusqlite::Result<()> {
    let (life, progress) = (heard.life.to_string(), heard.progress.to_string());
    writer.put(Table::Heard, &[int(i64::from(node.number())), text(&life), text(&progress)])
}

/// Marks these parts as lost.
pub(super) fn mark_lost(writer: &mut Writer<'_>, parts: impl IntoIterator<Item = Part>) -> rusqlite::Result<()> {
    parts.into_iter().try_for_each(|part| writer.put(Table::Forgotten, &[text(part.name())]))
}

/// Deletes the corruption reports about a recovered part's tables. Reports of missing log entries are deleted when the
/// gaps are filled.
fn delete_reports(connection: &Connection, part: Part) -> rusqlite::Result<()> {
    let mut drop = connection.prepare_cached("DELETE FROM damage WHERE tbl = ?1")?;
    for table in Table::all().filter(|table| table.parts() == [part]) {
        drop.execute([table.name()])?;
    }
    if part == Part::Log {
        connection.execute("DELETE FROM damage WHERE tbl = 'log' AND what NOT GLOB 'entries [0-9]*'", [])?;
    }
    let left: i64 = connection.query_row("SELECT count(*) FROM forgotten", [], |row| row.get(0))?;
    if left == 0 {
        // Once the last lost part is recovered, also delete the corruption reports that affect all parts.
        let all = Table::all().filter(|table| table.parts() == Part::ALL);
        for name in all.map(|table| table.name()).chain([DATABASE, super::cluster_file::FILE, super::seal::FILE]) {
            drop.execute([name])?;
        }
    }
    Ok(())
}

/// The pseudo table name for a corruption report about the whole database file.
pub(super) const DATABASE: &str = "node.db";

fn read_own_boot_id(writer: &Writer<'_>) -> rusqlite::Result<(BootId, bool)> {
    writer.only(Table::Life, parse_boot_id).map(Option::unwrap_or_default)
}

pub(super) fn write_boot_id(writer: &mut Writer<'_>, life: BootId, is_founded: bool) -> rusqlite::Result<()> {
    let BootId { incarnation, start, nonce, progress } = life;
    let [incarnation, start, nonce, progress] = [incarnation, start, nonce, progress].map(|number| number.to_string());
    let founded = int(i64::from(is_founded));
    writer.put(Table::Life, &[int(1), text(&incarnation), text(&start), text(&nonce), text(&progress), founded])
}

fn parse_boot_id(row: &[ValueRef<'_>]) -> Option<(BootId, bool)> {
    let &[_, incarnation, start, nonce, progress, founded] = row else { return None };
    let number = |field| as_text(field)?.parse().ok();
    let life = BootId {
        incarnation: number(incarnation)?,
        start: number(start)?,
        nonce: number(nonce)?,
        progress: number(progress)?,
    };
    Some((life, as_flag(founded)?))
}

/// Loads the row of the node's own incarnation; `None` if it is not valid.
pub(super) fn read_boot_id(row: &[ValueRef<'_>], state: &mut DurableState) -> Option<()> {
    (state.life, state.is_founded) = parse_boot_id(row)?;
    Some(())
}

/// Loads the row of a lost part; `None` if it is not valid.
pub(super) fn read_lost_part(row: &[ValueRef<'_>], state: &mut DurableState) -> Option<()> {
    state.forgotten.insert(as_text(*row.first()?)?.parse().ok()?);
    Some(())
}

/// Loads a row of `heard` in the database of the node `id`; `None` if it is not valid.
pub(super) fn read_heard(row: &[ValueRef<'_>], id: NodeId, state: &mut DurableState) -> Option<()> {
    let &[node, life, progress] = row else { return None };
    let node = NodeId::new(u32::try_from(as_int(node)?).ok()?)?;
    let heard = PeerState { life: as_text(life)?.parse().ok()?, progress: as_text(progress)?.parse().ok()? };
    if node == id {
        state.unchecked = Some(heard.life);
    } else {
        state.heard.insert(node, heard);
    }
    Some(())
}

/// Records a corruption report, unless the same one exists.
pub(super) fn add_report(connection: &Connection, damage: &Corruption) -> rusqlite::Result<()> {
    let Corruption { table, what, at } = damage;
    let known: i64 =
        connection
            .query_row("SELECT count(*) FROM damage WHERE tbl = ?1 AND what = ?2", [table, what], |row| row.get(0))?;
    if known == 0 {
        let seq: i64 = connection.query_row("SELECT coalesce(max(seq), 0) + 1 FROM damage", [], |row| row.get(0))?;
        let crc = schema::checksum("damage", &[int(seq), text(table), text(what), text(at)]);
        connection.execute("INSERT INTO damage VALUES (?1, ?2, ?3, ?4, ?5)", params![seq, table, what, at, crc])?;
    }
    Ok(())
}

/// The corruption recorded earlier, and the keys of the reports that are themselves corrupt.
pub(super) fn read_reports(connection: &Connection) -> rusqlite::Result<(Vec<Corruption>, Vec<i64>)> {
    let (mut damages, mut bad) = (Vec::new(), Vec::new());
    let mut statement = connection.prepare("SELECT seq, tbl, what, at, crc FROM damage ORDER BY seq")?;
    let mut rows = statement.query([])?;
    while let Some(row) = rows.next()? {
        let fields: Vec<ValueRef<'_>> = (0..4).map(|at| row.get_ref(at)).collect::<Result<_, _>>()?;
        let is_intact = as_int(row.get_ref(4)?) == Some(i64::from(schema::checksum("damage", &fields)));
        let words = || {
            let word = |at: usize| as_text(fields[at]).map(str::to_owned);
            Some(Corruption { table: word(1)?, what: word(2)?, at: word(3)? })
        };
        match words().filter(|_| is_intact) {
            Some(damage) => damages.push(damage),
            None => bad.extend(as_int(fields[0])),
        }
    }
    Ok((damages, bad))
}
