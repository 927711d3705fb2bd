//! Verifies a converted database against its source, independently of the code that converted it.

use rusqlite::{Connection, OptionalExtension};
use synod_protocol::log::entries::Command;
use synod_protocol::log::state::DurableState;
use synod_protocol::service::Services;
use synod_protocol::service::kv::limits::KvUsed;
use synod_protocol::service::reply::Position;

use super::Migration;
use crate::loading::Inspection;
use crate::snapshot_files::Location;
use crate::vote_file::VoteContent;
use crate::{log_tables, schema};

/// The last format of the first release.
const FIRST_RELEASE: i64 = 4;
/// The first release refused writes beyond these limits, which are lower than the current ones.
const FIRST_LIMITS: KvUsed = KvUsed { keys: 1_000_000, bytes: 256 << 20 };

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

/// The reason why a node that loads the copy would not have the source's state, if any.
pub(super) fn mismatch(source: &Connection, copy: &Connection, of: &Migration<'_>) -> rusqlite::Result<Option<String>> {
    let loaded = Inspection::of(copy, of.dir, of.id, of.seal, VoteContent::Blank)?;
    if let Some(what) = loss(source, copy, &loaded)? {
        return Ok(Some(super::corruption_message(&what)));
    }
    let refused = (of.found <= FIRST_RELEASE).then(|| refused_write(&loaded.durable.log, FIRST_LIMITS)).flatten();
    Ok(refused.map(|slot| {
        format!(
            "entry {slot} is a write that the previous release refused because the store was full, and this one would \
             apply it. Start the previous release, delete some keys, and write until it has taken a snapshot after that \
             entry; 'synod recover' migrates it as it is"
        )
    }))
}

/// Replays the log after the snapshot, and returns the first slot at which the key-value store exceeds the limits
/// `most`.
fn refused_write(log: &DurableState, most: KvUsed) -> Option<u64> {
    let (mut services, after) =
        log.snapshot.as_ref().map_or_else(|| (Services::default(), 0), |it| (it.state.clone(), it.slot));
    (after + 1..=log.length()).find(|&slot| {
        if let Some(entry) = log.entries.get(slot)
            && let Command::Service(bytes) = &entry.command
            && entry.epoch.round >= services.applied().epoch
            && slot > services.applied().counter
        {
            services.apply(Position { epoch: entry.epoch.round, counter: slot }, bytes, &mut Vec::new());
        }
        let used = services.kv_usage().used;
        used.keys > most.keys || used.bytes > most.bytes
    })
}

/// Describes any entries, decisions or snapshot of the source that the loaded copy lacks.
fn loss(source: &Connection, copy: &Connection, loaded: &Inspection) -> rusqlite::Result<Option<String>> {
    if let Some(note) = loaded.notes.iter().find(|note| note.needs_peer || !loaded.parts.is_empty()) {
        return Ok(Some(format!("{}: {}", note.table, note.what)));
    }
    let (log, decided) = (&loaded.durable.log, loaded.durable.decided.len());
    // The copy's rows are already known to equal the source's. So comparing the final chain hash, which covers every
    // entry, shows whether the whole log was loaded.
    let end = log_tables::end(copy)?;
    if log.end() != end {
        return Ok(Some(format!("the log has {} entries, but the copy loads {}", end.0, log.end().0)));
    }
    let stored: i64 = source.query_row("SELECT count(DISTINCT instance) FROM decided", [], |row| row.get(0))?;
    if usize::try_from(stored) != Ok(decided) {
        return Ok(Some(format!("it has {stored} learned values, but the copy loads {decided}")));
    }
    Ok((!has_snapshot(source, log)?).then(|| "the snapshot's state hash does not match".to_owned()))
}

/// Whether the loaded log has the source's snapshot.
fn has_snapshot(source: &Connection, log: &DurableState) -> rusqlite::Result<bool> {
    // Read only the first 64 bytes of the state, which is enough to hold an encoded location.
    let head: Option<Vec<u8>> =
        source.query_row("SELECT substr(state, 1, 64) FROM snapshot", [], |row| row.get(0)).optional()?;
    Ok(match (head, &log.snapshot) {
        // Loading has compared the state file with the hash in the location.
        (Some(head), Some(_)) if Location::decode(&head).is_some() => true,
        // In a state that is stored in its row, the state hash follows four bytes of magic.
        (Some(head), Some(snapshot)) => head.get(4..12) == Some(&snapshot.state.state_hash().to_le_bytes()),
        (head, snapshot) => head.is_none() && snapshot.is_none(),
    })
}

#[cfg(test)]
mod tests {
    use synod_protocol::service::command::{Action, Command as ServiceCommand};
    use synod_protocol::types::{Ballot, NodeId};

    use super::*;

    #[test]
    fn log_entry_that_exceeds_the_first_release_limits_is_detected() {
        let (mut log, epoch) = (DurableState::default(), Ballot { round: 1, node: NodeId::new(1).unwrap() });
        for (key, value) in [("a", "1"), ("b", "2"), ("a", "long"), ("a", "3")] {
            let action = Action::KvPut { key, value, fence: None };
            let command = ServiceCommand { request: None, time_ms: 0, author: 1, action }.encode();
            log.entries.append(epoch, Command::Service(command.into()));
        }
        assert_eq!(refused_write(&log, KvUsed { keys: 1, bytes: 100 }), Some(2));
        assert_eq!(refused_write(&log, KvUsed { keys: 2, bytes: 4 }), Some(3));
        assert_eq!(refused_write(&log, KvUsed { keys: 2, bytes: 7 }), None);
    }
}
