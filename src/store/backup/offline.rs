//! Backs up a stopped node from its data directory, for a cluster that has lost its majority.

use std::path::Path;

use synod_protocol::leaderless::{self, Row, Supplement};
use synod_protocol::log::state::DurableState;
use synod_protocol::service::Services;
use synod_protocol::strong::backup;
use synod_protocol::unreplicated;

use super::{BackupError, Head, Writer};
use crate::recover::copy_to_temp_dir;
use crate::sqlite::Sqlite;
use crate::verify::verify;
use crate::{Store, seal};

const CHUNK_BYTES: usize = 256 << 10;
const CHUNK_ROWS: usize = 64;

/// Writes a backup of a directory, which stays unchanged, and marks it as possibly stale.
///
/// # Errors
/// The directory is in use or corrupt, or the backup cannot be written.
pub fn from_directory(dir: &Path, seal_dir: Option<&Path>, path: &Path) -> Result<Head, BackupError> {
    let corrupt =
        |what: &str| BackupError::Damaged { file: dir.to_owned(), what: format!("{what}; no backup was written") };
    let report = verify(dir, seal_dir)?;
    let incomplete = || corrupt("'synod verify' shows what is lost, and 'synod recover' accepts the loss");
    let id = report.id.ok_or_else(incomplete)?;
    let (copy, seals) = copy_to_temp_dir(dir, id, seal_dir)?;
    seal::waive(copy.path(), id, seals.as_deref())?;
    let mut store = Sqlite::open_with(copy.path(), id, seals.as_deref())?;
    let mut durable = store.load()?;
    if !durable.losses().is_empty() && !durable.recovery.is_forced() {
        return Err(incomplete());
    }
    let archive = durable.archive.source.clone();
    durable.load_archive();
    if archive.is_some_and(|archive| archive.has_failed()) {
        return Err(corrupt("its archive of decisions cannot be read"));
    }
    let state = replay(&durable.log).ok_or_else(|| corrupt("a log entry is missing, or is of a later version"))?;

    let mut writer = Writer::create(path)?;
    writer.mark_possibly_stale();
    let mut next = Some(Vec::new());
    while let Some(page) = next.and_then(|from| state.page(&from, CHUNK_BYTES)) {
        writer.add(&page.rows)?;
        next = page.next;
    }
    unreplicated::stored_parts(id, &durable).iter().try_for_each(|part| writer.add_unreplicated(part))?;
    let in_log = durable.log.members_at(durable.log.length()).map(|members| members.members());
    let members = in_log.or(durable.recovery.cluster.cluster.initial.as_ref());
    writer.mark_members_read(members.into_iter().flat_map(|members| members.others(id)));
    let mut rows = leaderless::stored_rows(&durable);
    let mut retired = durable.retired.iter().cloned();
    loop {
        let chunk: Vec<Row> = rows.by_ref().take(CHUNK_ROWS).collect();
        let supplement = Supplement { times: store.archive().times_of(&chunk), retired: retired.by_ref().collect() };
        writer.add_leaderless(&postcard::to_vec(&(&chunk, supplement)).unwrap_or_default())?;
        if chunk.len() < CHUNK_ROWS {
            return writer.finish(durable.generation, state.applied());
        }
    }
}

/// Rebuilds the state machine by applying the whole log, including the entries beyond the stored commit index.
pub(crate) fn replay(log: &DurableState) -> Option<Services> {
    backup::replay(log.snapshot.as_ref().map(|snapshot| snapshot.state.clone()).unwrap_or_default(), log)
}
