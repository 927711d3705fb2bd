//! The durable store: SQLite, with one sync per batch.
//!
//! `sqlite3 data/8000/node.db 'select * from accepted'` shows what the acceptor accepted: ballots are stored as
//! `3.8000`, values in their XML-RPC form. Each row has its own checksum, because SQLite's pages have none.
//!
//! **Writes.** The store uses SQLite's write-ahead log with `synchronous=FULL`: a commit appends to the WAL and syncs
//! it once. For a batch that needs no sync it switches to `synchronous=NORMAL`: the data reaches the operating system,
//! so it survives a process crash.
//!
//! **Votes.** A production node writes the batches of instances and log entries to a separate file first (`store::vote_file`).
//!
//! **Full disks.** When the disk is full, SQLite rolls the whole batch back. Then the store frees its reserve
//! (`store::reserve`) and retries the write. It never retries a sync.
//!
//! **Checkpoints.** The store copies the write-ahead log into the database when the node is idle, or when the WAL has
//! grown long; in that case mostly in a background thread (`store::checkpointer`).
//!
//! **External readers.** A read transaction in another process blocks checkpoints, and the store never waits for it.
//! The write-ahead log grows meanwhile, and the store syncs it where it would have checkpointed, so durability and the
//! seal are unaffected. When the reader finishes, the background thread copies the backlog, and the store truncates the
//! WAL.
//!
//! **Snapshots.** Their states are in separate files (`store::snapshot_files`), which another thread may write. The
//! rows of compacted entries are deleted a few at a time, in the transactions that follow.
//!
//! **Corruption.** The seal (`store::seal`) reveals missing batches, and the digests (`store::digest`) reveal missing
//! rows. Opening a store reads all its pages once (`store::opening`), and loading it reads all rows (`store::loading`).
//! The store repairs or records the corruption found then. Corruption that SQLite finds at run time stops the node; the
//! next start finds it again and repairs it.

mod votes;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ::log::warn;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, ffi};
use synod_protocol::Record;
use synod_protocol::durable::Durable;
use synod_protocol::log;
use synod_protocol::log::state::Record::{Append, Commit, Compact};
use synod_protocol::paxos::archive::{Archive, Source as _};
use synod_protocol::recovery::state::{self as recovery, Part};
use synod_protocol::registry;
use synod_protocol::types::{NodeId, Value};

use self::votes::Votes;
use super::archive::{self, ArchiveReader, Catalog, Changes, NamedValue, OwnedReader, names};
use super::checkpointer::{self, Checkpointer};
use super::digest::{Counts, Writer};
use super::files::{FileId, io_error, lock};
use super::loading::{self, Finding, Inspection};
use super::migration::{self, Migrate};
use super::opening::Opening;
use super::reserve::{Reserve, is_out_of_space};
use super::schema::{INHERITED, Table, text};
use super::seal::{Seal, SealContent, SealRecord, SealState};
use super::snapshot_files::{Location, SnapshotFiles};
use super::vote_file::{self, Lap, VoteContent};
use super::{Decision, StateWriter, Store, StoreError, cluster_file, log_tables, quarantine, recovery_tables};
use super::{restarts, retirements};

/// After this many records the store starts a checkpoint even if the node is busy. After twice as many it waits for
/// that checkpoint to finish. This keeps the write-ahead log at about 8 MiB, and at most 16 MiB. SQLite then overwrites
/// the log from its beginning, and syncing existing blocks costs half as much as extending the file.
const CHECKPOINT_RECORDS: usize = 1024;

/// How many prepared statements are kept: more than the batches of a busy node use.
const STATEMENTS: usize = 80;

/// The store logs a warning when another process's read transaction has kept this many records from being checkpointed.
const BACKLOG_WARNING_RECORDS: usize = 16 * CHECKPOINT_RECORDS;
/// How long a write waits for another process's write lock; rusqlite's default.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait for the directory's lock: a stopping node closes its port before its store.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);

/// The corruption report for a seal without its database.
const DATABASE_MISSING: &str = "the file is missing, but the seal shows that it had data";

/// A node's database, locked for this process.
#[derive(Debug)]
pub struct Sqlite {
    /// The first two fields are dropped first: the last connection to be closed runs the final checkpoint.
    checkpointer: Checkpointer,
    archive: OwnedReader,
    connection: Connection,
    file: PathBuf,
    /// The database and its write-ahead log, as they were opened.
    opened: [FileId; 2],
    id: NodeId,
    /// Records in the write-ahead log since the last checkpoint was begun.
    since_checkpoint: usize,
    /// The number of WAL records that the checkpoint thread still has to copy. Set when a checkpoint is incomplete, and
    /// cleared when the WAL is truncated. While it is set the store does not wait for checkpoints, because they may
    /// take long.
    backlog: Option<usize>,
    seal: Seal,
    /// The content of the seal.
    sealed: Option<SealRecord>,
    /// Whether the external seal is left as it was found, because this database has lost all its state. The node's real
    /// directory may still exist, after a wrong `--data` or before its disk is mounted, and would look rolled back
    /// beside a newer seal. The real directory stays valid until the node recovers a part of its state in this
    /// database, because the node cannot vote before then.
    keeps_seal: bool,
    /// The node's incarnation.
    incarnation: u64,
    /// The number of synced batches with records of the log. Like `end`, it includes the vote file.
    log: u64,
    /// The counts of the batches that do not belong to the log, and the table digests.
    counts: Counts,
    /// The last slot of the log, and the hash of the chain up to there.
    end: (u64, u64),
    votes: Votes,
    states: Arc<SnapshotFiles>,
    /// The last compacted slot. Set only while log rows up to that slot still have to be deleted.
    compacted: Option<u64>,
    /// The corruption found while opening.
    notes: Vec<Finding>,
    is_loaded: bool,
    /// Whether the original of a migration is still kept.
    has_original: bool,
    reserve: Reserve,
    /// Whether the store needed the reserve and has found no space since.
    is_disk_low: bool,
    /// Held while the store is open; the system releases it when the process dies.
    _lock: File,
}

impl Sqlite {
    /// Opens `dir/node.db`, and creates it if it is missing.
    ///
    /// # Errors
    /// As for [`Sqlite::open_with`].
    pub fn open(dir: &Path, id: NodeId) -> Result<Self, StoreError> {
        Self::open_with(dir, id, None)
    }

    /// Opens `dir/node.db`, and creates it if it is missing. The seal may be in another directory, perhaps on another
    /// disk. A database that SQLite cannot use is rebuilt from its readable rows; the old one is kept beside it.
    ///
    /// # Errors
    /// The directory is in use, belongs to another node, or cannot be read or written; or it has an older format and
    /// cannot be migrated.
    pub fn open_with(dir: &Path, id: NodeId, seal_dir: Option<&Path>) -> Result<Self, StoreError> {
        Self::open_migrating(dir, id, seal_dir, Migrate::IfIntact)
    }

    /// Like [`Sqlite::open_with`], for a directory that should be new. An older format is refused, not migrated.
    ///
    /// # Errors
    /// As for [`Sqlite::open_with`].
    pub fn open_new(dir: &Path, id: NodeId, seal_dir: Option<&Path>) -> Result<Self, StoreError> {
        Self::open_migrating(dir, id, seal_dir, Migrate::Never)
    }

    pub(super) fn open_migrating(
        dir: &Path,
        id: NodeId,
        seal_dir: Option<&Path>,
        migrate: Migrate,
    ) -> Result<Self, StoreError> {
        super::create_directory(dir).map_err(io_error(dir))?;
        let lock = lock(dir, LOCK_TIMEOUT)?;
        super::headroom::reclaim_inodes(dir);
        // Open the reserve before the database. On a full disk this releases the reserve, which gives SQLite space for
        // its own files.
        let reserve = Reserve::open(dir);
        // Refuse another node's or a later release's vote file before anything changes.
        VoteContent::read(dir, id)?;
        let (seal, found) = Seal::open(dir, id, seal_dir)?;
        let sealed = found.record();
        let Opening { connection, mut notes, was_old, is_new } = Opening::of(dir, id, sealed.as_ref(), migrate)?;
        seal.consolidate(dir, seal_dir, found)?;
        let file = dir.join("node.db");
        let failed = |source| StoreError::Sqlite { file: file.clone(), source };
        let checkpointer = Checkpointer::open(&file).map_err(failed)?;
        let archive = OwnedReader::open(&file).map_err(failed)?;
        connection.set_prepared_statement_cache_capacity(STATEMENTS);
        match sealed {
            Some(line) if is_new && line.has_batches() => {
                notes.push(Finding::unrepaired(recovery_tables::DATABASE, DATABASE_MISSING.to_owned()));
            }
            Some(_) => {}
            // The seal is first written after the database is created. So an unreadable seal beside a new database
            // means that an earlier database is lost.
            None if is_new => notes.extend(found.finding(found == SealContent::Unreadable)),
            None => notes.extend(found.finding(!was_old && loading::has_synced_batches(&connection).map_err(failed)?)),
        }
        let identify = |path: &Path| FileId::of(path).map_err(io_error(path));
        // SQLite keeps the WAL beside the target of a symbolic link.
        let mut wal = fs::canonicalize(&file).map_err(io_error(&file))?.into_os_string();
        wal.push("-wal");
        let opened = [identify(&file)?, identify(Path::new(&wal))?];
        let is_disk_low = !reserve.is_held();
        let mut store = Self {
            checkpointer,
            archive,
            connection,
            file,
            opened,
            id,
            since_checkpoint: 0,
            backlog: None,
            seal,
            sealed,
            keeps_seal: false,
            incarnation: 0,
            log: 0,
            counts: Counts::default(),
            end: (0, 0),
            votes: Votes::default(),
            states: Arc::new(SnapshotFiles::of(dir)),
            compacted: None,
            notes,
            is_loaded: false,
            has_original: migration::has_original(dir),
            reserve,
            is_disk_low,
            _lock: lock,
        };
        if store.is_disk_low {
            warn!("{}: not enough disk space for the reserve: {DISK_LOW}", store.reserve.path().display());
        }
        // An earlier process may have written data without syncing it. Make that data durable, because the node relies
        // on it from now on.
        store.checkpoint()?;
        Ok(store)
    }

    /// The reader of the archive, for other threads. It is up to date once the store is loaded.
    #[must_use]
    pub fn archive(&self) -> Arc<ArchiveReader> {
        Arc::clone(&self.archive)
    }

    /// The [decisions](Store::decisions) that are not in the archive.
    ///
    /// # Errors
    /// As for [`Store::load`].
    pub fn unarchived_decisions(&self) -> Result<Vec<Decision>, StoreError> {
        let decisions =
            loading::decisions(&self.connection, self.counts.generation).map_err(|source| self.store_error(source))?;
        let read = |[instance, value, at]: [String; 3]| {
            // Corrupt rows were reported when the store was loaded.
            Some(Decision { instance: instance.parse().ok()?, value: Value::new(&value), at })
        };
        Ok(decisions.into_iter().filter_map(read).collect())
    }

    fn dir(&self) -> &Path {
        self.file.parent().unwrap_or_else(|| Path::new("."))
    }

    fn store_error(&self, source: rusqlite::Error) -> StoreError {
        StoreError::Sqlite { file: self.file.clone(), source }
    }

    /// Writes the lap and the records to the database, all or none.
    fn write_database(&mut self, records: &[Record], at: &str, sync: bool) -> Result<(), StoreError> {
        let is_durable = sync || self.must_sync_lap();
        let mode = |connection: &Connection, mode: &str| -> rusqlite::Result<()> {
            connection.prepare_cached(&format!("PRAGMA synchronous={mode}"))?.execute([]).map(|_| ())
        };
        if !is_durable {
            mode(&self.connection, "NORMAL").map_err(|source| self.store_error(source))?;
        }
        self.votes.lap.drop_decided_votes();
        let (was_disk_low, kept_seal, before) = (self.is_disk_low, self.keeps_seal, (self.log, self.counts));
        let written = self.write_cluster_file(records).and_then(|()| self.write_state(records)).and_then(|location| {
            let state = location.map_or_else(Vec::new, Location::encode);
            self.with_reserve(|store| store.commit(records, at, sync, &state))?;
            if let Some(location) = location.filter(|_| sync) {
                self.states.mark_referenced(location);
            }
            Ok(())
        });
        if !matches!(written, Ok(()) | Err(StoreError::NoRoom { .. })) {
            self.disable_checkpoint_on_close();
            return written;
        }
        if !is_durable {
            mode(&self.connection, "FULL").map_err(|source| self.store_error(source))?;
        }
        written?;
        // SQLite does not sync a transaction that changes no page.
        self.votes.is_database_synced =
            is_durable && (self.votes.is_database_synced || before != (self.log, self.counts));
        let lap = std::mem::take(&mut self.votes.lap);
        self.archive.set_buffered(0);
        if is_durable {
            self.write_seal()?;
        }
        if kept_seal && !self.keeps_seal {
            // `keeps_seal` has also kept the old vote file and the database's mark. Remove both now.
            self.close_votes()?;
        }
        if self.is_disk_low && !was_disk_low {
            // Space is low, so force a checkpoint. SQLite then overwrites the WAL from its beginning, and needs no new
            // space for a while.
            self.since_checkpoint = CHECKPOINT_RECORDS;
        }
        self.since_checkpoint += records.iter().map(weight).sum::<usize>() + lap_weight(&lap);
        self.checkpoint_if_due()
    }

    /// Writes the lap and the records in one transaction. `BEGIN` and `COMMIT` are prepared once: parsing them each time
    /// took as long as writing a small batch.
    fn commit(&mut self, records: &[Record], at: &str, sync: bool, state: &[u8]) -> rusqlite::Result<()> {
        let compacted = records.iter().rev().find_map(|record| match record {
            Record::Log(Compact { through, .. }) => Some(Some(*through)),
            // These records replace log rows, so the pending deletion of compacted rows is cancelled.
            Record::Log(log::state::Record::Install { .. } | log::state::Record::Restore { .. })
            | Record::Generation { .. } => Some(None),
            _ => None,
        });
        let compacted = compacted.unwrap_or(self.compacted);
        let mut archived = Changes::of(&self.archive);
        let ((log, counts, end), is_more) = self.transact(|store| {
            let written = store.insert(store.counts, (records, at), sync, state, &mut archived)?;
            let delete = |through| log_tables::delete_compacted(&store.connection, through);
            Ok((written, compacted.map_or(Ok(false), delete)?))
        })?;
        (self.log, self.counts, self.end) = (log, counts, end);
        for record in records {
            match record {
                Record::Recovery(recovery::Record::Start { life }) => self.incarnation = life.incarnation,
                Record::Recovery(recovery::Record::Renew { incarnation }) => self.incarnation = *incarnation,
                Record::Recovery(recovery::Record::Recover { .. } | recovery::Record::Mark { .. }) => {
                    self.keeps_seal = false;
                }
                _ => {}
            }
        }
        self.archive.apply(counts.generation, archived);
        self.compacted = compacted.filter(|_| is_more);
        Ok(())
    }

    /// Writes the state of the last snapshot among the records, if no other thread has. Returns its location.
    fn write_state(&mut self, records: &[Record]) -> Result<Option<Location>, StoreError> {
        let last = records.iter().rev().find_map(|record| match record {
            Record::Log(record) => record.snapshot(),
            _ => None,
        });
        let Some(snapshot) = last else { return Ok(None) };
        let kept = match self.states.persist(&snapshot.state) {
            Err(StoreError::NoRoom { why, .. }) if self.reserve.release() => {
                warn!("{}: {why}: {DISK_LOW}", self.file.display());
                self.is_disk_low = true;
                self.states.persist(&snapshot.state)
            }
            kept => kept,
        };
        kept.map(Some)
    }

    /// Writes the file `cluster` from the last cluster record in this batch, if there is one.
    fn write_cluster_file(&mut self, records: &[Record]) -> Result<(), StoreError> {
        let last = records.iter().rev().find_map(|record| match record {
            Record::Recovery(recovery::Record::Cluster(stored)) => Some(stored),
            _ => None,
        });
        let Some(stored) = last else { return Ok(()) };
        match cluster_file::write(self.dir(), stored) {
            Err(StoreError::NoRoom { why, .. }) if self.reserve.release() => {
                warn!("{}: {why}: {DISK_LOW}", self.file.display());
                self.is_disk_low = true;
                cluster_file::write(self.dir(), stored)
            }
            written => written,
        }
    }

    fn transact<T>(&self, write: impl FnOnce(&Self) -> rusqlite::Result<T>) -> rusqlite::Result<T> {
        let perform = |sql: &str| self.connection.prepare_cached(sql)?.execute([]).map(|_| ());
        // Take the write lock at the start. If a transaction begins with a read, SQLite fails its first write instead
        // of waiting for the lock.
        perform("BEGIN IMMEDIATE")?;
        let written = write(self).and_then(|written| perform("COMMIT").map(|()| written));
        if written.is_err() && !self.connection.is_autocommit() {
            perform("ROLLBACK")?;
        }
        written
    }

    /// Writes the lap and the records to a database with the counts `before`. Returns the new counts and the end of the log.
    fn insert(
        &self,
        before: Counts,
        (records, at): (&[Record], &str),
        sync: bool,
        state: &[u8],
        archived: &mut Changes,
    ) -> rusqlite::Result<(u64, Counts, (u64, u64))> {
        let (of_log, others) = if sync { batch_kinds(records) } else { (false, false) };
        let log = self.log + u64::from(of_log);
        let lap = &self.votes.lap;
        let mut counts = Counts { single: before.single + lap.synced.single + u64::from(others), ..before };
        let mut end = self.end;
        let mut writer = Writer::new(&self.connection, before.digests, before.generation);
        lap.log_row.iter().try_for_each(|row| row.insert(&self.connection))?;
        let batches = lap.batches().chain([(records, at)]);
        for (run, at) in batches.flat_map(|(records, at)| records.chunk_by(is_same_run).map(move |run| (run, at))) {
            let values = run.iter().filter_map(named_value);
            match &run[0] {
                Record::Log(record) => end = log_tables::write(&mut writer, record, log, state)?.unwrap_or(end),
                Record::Registered(record) => record.write(&mut writer)?,
                Record::Recovery(record) => {
                    recovery_tables::write(&mut writer, self.id, record)?;
                    apply_recovery(&mut writer, record, log)?;
                }
                Record::Inherit { instance, ballot, value } => {
                    let ballot = format!("{ballot}{INHERITED}");
                    writer.put(Table::Accepted, &[text(instance.as_str()), text(&ballot), text(value.as_str())])?;
                }
                Record::Promise { ballot, .. } => {
                    let ballot = ballot.to_string();
                    writer.put_all(Table::Promised, values.map(|(name, _)| [name.as_str(), &ballot].map(text)))?;
                }
                Record::Accept { ballot, .. } => {
                    let ballot = ballot.to_string();
                    let rows = values.map(|(name, value)| [name.as_str(), &ballot, value].map(text));
                    writer.put_all(Table::Accepted, rows)?;
                }
                Record::Decide { instance, ballot, value } => {
                    let fields = [instance.as_str(), &ballot.to_string(), value.as_str(), at];
                    loading::write_decision(&mut writer, fields)?;
                }
                Record::Archive { ballot, .. } => {
                    archive::write(&mut writer, archived, values, &ballot.to_string(), at)?
                }
                Record::Cursor { peer, cursor } => archive::write_cursor(&mut writer, *peer, *cursor)?,
                Record::Retire { prefix } => retirements::write(&mut writer, prefix.as_str())?,
                Record::Delete { instances } => retirements::delete(&mut writer, archived, instances)?,
                Record::Restart { restarts } => restarts::write(&mut writer, archived, *restarts)?,
                Record::Generation { generation, followed } => {
                    // The existing rows belong to the previous generation.
                    let proven = log_tables::is_proven(&writer)?;
                    writer.generation = *generation;
                    let of_protocols = registry::tables().map(Table::Protocol);
                    [Table::Promised, Table::Accepted, Table::Decided, Table::ProtocolRows]
                        .into_iter()
                        .chain(of_protocols)
                        .try_for_each(|it| writer.clear(it))?;
                    archive::clear(&mut writer, archived)?;
                    log_tables::clear(&mut writer, proven, log)?;
                    loading::write_node_row(&mut writer, self.id, (*generation, *followed))?;
                    (counts.generation, counts.followed, end) = (*generation, *followed, (0, 0));
                }
            }
        }
        counts.digests = writer.digests;
        if self.changes_base() || counts.digests != before.digests && !of_log && !others {
            counts.noted += 1;
        }
        // Write the `batches` row only if it has changed. A batch that only appends log entries then writes one page
        // less.
        if counts != before {
            counts.write(&self.connection)?;
        }
        Ok((log, counts, end))
    }

    /// The content for the seal.
    fn seal_record(&self) -> SealRecord {
        let seal = self.base_seal();
        if self.has_synced_votes() { seal.with_votes(self.votes.lap.synced.single) } else { seal }
    }

    /// The content for the seal between two laps.
    fn base_seal(&self) -> SealRecord {
        let state = SealState { noted: self.counts.noted, end: self.end, digest: self.counts.digests.combined() };
        SealRecord {
            log: self.log,
            single: self.counts.single,
            state: Some(state),
            origin: Some((self.counts.generation, self.incarnation)),
        }
    }

    fn write_seal(&mut self) -> Result<(), StoreError> {
        if self.keeps_seal {
            return Ok(());
        }
        let line = self.seal_record();
        match self.seal.write(&line) {
            // On a full disk the seal may stay out of date, but not empty: the next start would take that for a loss.
            Err(StoreError::Io { source, .. }) if is_out_of_space(&source) && self.sealed.is_some() => Ok(()),
            Err(error) => Err(error),
            Ok(()) => {
                self.sealed = Some(line);
                Ok(())
            }
        }
    }

    fn inspect(&self, seal: Option<&SealRecord>) -> Result<Inspection, StoreError> {
        let votes = VoteContent::read(self.dir(), self.id)?;
        Inspection::of(&self.connection, self.dir(), self.id, seal, votes).map_err(|source| self.store_error(source))
    }

    /// Loads everything, and records the corruption found for the next start.
    fn load_and_repair(&mut self) -> Result<Durable, StoreError> {
        // If a reload fails halfway, closing the store must write nothing of it.
        self.is_loaded = false;
        vote_file::sync(self.dir())?;
        let mut inspection = self.inspect(self.sealed.as_ref())?;
        // A directory that is intact by itself, and contradicts only the seal on another disk, was rolled back as a
        // whole. Report all its state as lost, even if it lacks only log entries: recovering just the log would
        // invalidate the node's real directory at once.
        if self.seal.is_external() && inspection.has_lost_only_log() && self.inspect(None)?.is_intact() {
            let what = "the directory is older than its seal".to_owned();
            self.notes.push(Finding::unrepaired(recovery_tables::DATABASE, what));
        }
        let is_lost = cluster_file::is_lost(self.dir(), &inspection.durable);
        let cluster = cluster_file::read(self.dir())?.filter(|_| !is_lost);
        if cluster.is_none() {
            let what = if is_lost { "the file is missing" } else { "the file is corrupt" };
            self.notes.push(Finding::unrepaired(cluster_file::FILE, what.to_owned()));
        }
        inspection.add(std::mem::take(&mut self.notes));
        (self.log, self.counts) = (inspection.batches, inspection.counts);
        self.incarnation = inspection.durable.recovery.life.incarnation;
        let at = crate::local_time();
        if let Some(slot) = inspection.lowered_commit_index {
            self.with_reserve(|store| log_tables::write_committed(&store.connection, slot))?;
        }
        let (mut archived, has_stranded_votes) = (None, inspection.has_stranded_votes && inspection.is_intact());
        if !inspection.is_intact() {
            for Finding { table, what, .. } in &inspection.notes {
                warn!("{}: corruption in {table}: {what}", self.file.display());
            }
            self.votes.lap = Lap::of(&inspection.frames, false, |_| false);
            self.with_reserve(|store| {
                (store.counts, inspection.catalog, archived) =
                    store.transact(|store| store.repair(&inspection, &at))?;
                Ok(())
            })?;
            self.since_checkpoint += CHECKPOINT_RECORDS;
        }
        match cluster {
            Some(cluster) => inspection.durable.recovery.cluster = cluster,
            // The file `cluster` is corrupt or missing. It can be replaced now: the database has recorded the
            // corruption, and the peers can supply the content.
            None => {
                let file = self.dir().join(cluster_file::FILE);
                match (is_lost, file.with_extension("corrupt")) {
                    (true, _) => {}
                    (false, kept) if kept.exists() => quarantine::move_file(self.dir(), cluster_file::FILE, "cluster")?,
                    (false, kept) => fs::rename(&file, kept).map_err(io_error(&file))?,
                }
                cluster_file::write(self.dir(), &inspection.durable.recovery.cluster)?;
            }
        }
        inspection.durable.recovery.cluster.enter(inspection.durable.generation);
        self.end = log_tables::end(&self.connection).map_err(|source| self.store_error(source))?;
        let location = log_tables::state_location(&self.connection).map_err(|source| self.store_error(source))?;
        if let (Some(location), Some(snapshot)) = (location, &inspection.durable.log.snapshot) {
            self.states.resume(location, &snapshot.state);
        }
        self.compacted = None;
        // Never lower the archive's last row number, even if the last rows were deleted. The writer of decided files
        // relies on row numbers that never decrease while the node runs.
        inspection.catalog.summary.last = inspection.catalog.summary.last.max(self.archive.last());
        inspection.durable.archive = Archive { loaded: inspection.catalog.summary, source: Some(self.archive()) };
        self.archive.load(self.counts.generation, std::mem::take(&mut inspection.catalog));
        archived.into_iter().for_each(|archived| self.archive.apply(self.counts.generation, archived));
        self.resume_lap(&mut inspection);
        let durable = inspection.into_durable(&at);
        self.keeps_seal = self.seal.is_external()
            && self.sealed.is_some()
            && durable.recovery.forgotten.len() == Part::ALL.len()
            && !durable.recovery.is_forced();
        let sealed = self.sealed;
        // A repair has quarantined the vote file already.
        if has_stranded_votes && !self.keeps_seal {
            quarantine::move_file(self.dir(), vote_file::FILE, vote_file::FILE)?;
        }
        self.close_votes()?;
        if sealed != Some(self.seal_record()) {
            self.write_seal()?;
            self.seal.sync()?;
        }
        self.is_loaded = true;
        Ok(durable)
    }

    /// Repairs the database inside a transaction, and quarantines the removed rows. The same transaction writes the
    /// vote file's lap, because the repaired database is no longer the lap's base. Returns the catalog without the lap,
    /// and the lap's changes.
    fn repair(&self, inspection: &Inspection, at: &str) -> rusqlite::Result<(Counts, Catalog, Option<Changes>)> {
        let (counts, mut catalog) = inspection.repair(&self.connection, at)?;
        // If no snapshot was loaded, the state files may belong to a lost snapshot. Quarantine them too, because later
        // snapshots would delete them.
        let with_states = inspection.durable.log.snapshot.is_none();
        let file = match quarantine::save_removed(self.dir(), &self.connection, with_states) {
            Ok(file) => file,
            // Returns SQLite's own error, so that the caller recognizes a full disk.
            Err(StoreError::Sqlite { source, .. }) => return Err(source),
            Err(error) => return Err(rusqlite::Error::ToSqlConversionFailure(error.into())),
        };
        warn!("{}: rows removed by the repair are quarantined in {}", self.file.display(), file.display());
        if self.votes.lap.is_empty() {
            return Ok((counts, catalog, None));
        }
        catalog.summary.last = catalog.summary.last.max(self.archive.last());
        self.archive.load(counts.generation, catalog.clone());
        let mut archived = Changes::of(&self.archive);
        let (_, counts, _) = self.insert(counts, (&[], at), false, &[], &mut archived)?;
        Ok((counts, catalog, Some(archived)))
    }

    /// Deletes the pre-migration database if these synced records contain a vote. A vote is a promise or an acceptance
    /// by a node whose state is intact.
    fn discard_original_after_vote(&mut self, records: &[Record]) -> Result<(), StoreError> {
        if self.has_original && records.iter().any(is_vote) {
            let query = "SELECT EXISTS (SELECT * FROM log_epoch WHERE proven)
                         AND NOT EXISTS (SELECT * FROM forgotten) AND NOT EXISTS (SELECT * FROM damage)";
            if self.connection.query_row(query, [], |row| row.get(0)).map_err(|source| self.store_error(source))? {
                migration::discard_original(self.dir());
                self.has_original = false;
            }
        }
        Ok(())
    }

    /// Copies the WAL into the database. Data written without a sync is durable afterwards. The WAL stays if there is
    /// no space for its content, or a reader needs it.
    fn checkpoint(&mut self) -> Result<(), StoreError> {
        if self.backlog.is_none() {
            self.since_checkpoint = 0;
        }
        self.checkpoint_with(Self::run_checkpoint)
    }

    fn checkpoint_with(&mut self, run: impl FnMut(&mut Self) -> rusqlite::Result<()>) -> Result<(), StoreError> {
        match self.with_reserve(run) {
            Err(StoreError::NoRoom { .. }) => Ok(()),
            Err(error) => {
                self.disable_checkpoint_on_close();
                Err(error)
            }
            Ok(()) => Ok(()),
        }
    }

    /// Disables SQLite's checkpoint on close, after a failed sync. The kernel may have dropped the unwritten pages, so
    /// a later successful sync would prove nothing. The next start checkpoints what is really on disk.
    fn disable_checkpoint_on_close(&self) {
        _ = self.connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true);
    }

    fn run_checkpoint(&mut self) -> rusqlite::Result<()> {
        if self.backlog.is_none() {
            self.checkpointer.finish()?;
            // A `PASSIVE` checkpoint never waits for other connections. If it completes, the next write restarts the
            // WAL from its beginning.
            if checkpointer::checkpoint(&self.connection, "PASSIVE")? {
                return Ok(());
            }
            self.backlog = Some(0);
        }
        // Sync the WAL directly, because SQLite syncs it only when a checkpoint copies pages. Opening and closing the
        // file here is safe: SQLite holds no lock on it that the close could release.
        File::open(self.wal()).and_then(|wal| wal.sync_data()).map_err(|error| {
            rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_IOERR_FSYNC), Some(error.to_string()))
        })
    }

    /// Continues checkpointing a WAL backlog, without waiting for the background thread. With `retry`, starts a
    /// checkpoint even if few records were written since the last one.
    fn drain_backlog(&mut self, retry: bool) -> rusqlite::Result<()> {
        let Some(mut backlog) = self.backlog else { return Ok(()) };
        if self.checkpointer.has_ended() && self.checkpointer.finish()? {
            // Checkpoint the rest of the WAL in this thread if little remains, or if the background thread cannot catch
            // up with new writes.
            if self.since_checkpoint < CHECKPOINT_RECORDS || self.since_checkpoint > backlog / 2 {
                return self.truncate_wal();
            }
            backlog = 0;
        }
        if self.checkpointer.is_busy() || !(retry || self.since_checkpoint >= CHECKPOINT_RECORDS) {
            return Ok(());
        }
        let grown = backlog + std::mem::take(&mut self.since_checkpoint);
        if backlog < BACKLOG_WARNING_RECORDS && grown >= BACKLOG_WARNING_RECORDS {
            warn!("{} keeps growing: another process has a read transaction open; close it", self.wal().display());
        }
        self.backlog = Some(grown);
        if self.checkpointer.begin() { Ok(()) } else { self.truncate_wal() }
    }

    /// Ends a backlog and frees its disk space, unless a reader blocks the checkpoint.
    fn truncate_wal(&mut self) -> rusqlite::Result<()> {
        self.connection.busy_timeout(Duration::ZERO)?;
        let truncated = checkpointer::checkpoint(&self.connection, "TRUNCATE");
        self.connection.busy_timeout(BUSY_TIMEOUT)?;
        if truncated? {
            (self.backlog, self.since_checkpoint) = (None, 0);
        }
        Ok(())
    }

    fn wal(&self) -> PathBuf {
        self.file.with_extension("db-wal")
    }

    /// Runs a write, and repeats it once with the space of the reserve if the disk is full.
    fn with_reserve(&mut self, mut run: impl FnMut(&mut Self) -> rusqlite::Result<()>) -> Result<(), StoreError> {
        loop {
            let Err(source) = run(self) else { return Ok(()) };
            let Some(why) = self.out_of_space_reason(&source) else { return Err(self.store_error(source)) };
            self.is_disk_low = true;
            if !self.reserve.release() {
                return Err(StoreError::NoRoom { file: self.file.clone(), why });
            }
            warn!("{}: {why}: {DISK_LOW}", self.file.display());
        }
    }

    /// Returns a description of the error if it was caused by a full disk. SQLite's error does not distinguish a full
    /// disk from a broken one, so the store tries a test write beside the database.
    fn out_of_space_reason(&self, source: &rusqlite::Error) -> Option<String> {
        let rusqlite::Error::SqliteFailure(error, _) = source else { return None };
        if error.code == rusqlite::ErrorCode::DiskFull {
            return Some(source.to_string());
        }
        let length = |file: &Path| fs::metadata(file).map_or(0, |file| file.len());
        let longest = length(&self.file).max(length(&self.wal()));
        let is_write = error.extended_code.get() == ffi::SQLITE_IOERR_WRITE;
        is_write.then(|| self.reserve.probe(longest)).flatten().map(|refusal| refusal.to_string())
    }

    /// Whether a checkpoint is running in the other thread.
    #[cfg(test)]
    pub(super) const fn is_checkpointing(&self) -> bool {
        self.checkpointer.is_busy()
    }

    /// Simulates a disk with space for this many pages.
    #[cfg(test)]
    pub(super) fn limit_pages(&self, pages: Option<u32>) {
        let pages = pages.unwrap_or(u32::MAX - 1);
        self.connection.pragma_update_and_check(None, "max_page_count", pages, |_| Ok(())).unwrap();
    }

    /// Starts a checkpoint if the write-ahead log is long.
    fn checkpoint_if_due(&mut self) -> Result<(), StoreError> {
        if self.backlog.is_some() {
            return self.checkpoint_with(|store| store.drain_backlog(false));
        }
        let is_long = self.since_checkpoint >= CHECKPOINT_RECORDS;
        if is_long && !self.is_disk_low && self.checkpointer.begin() {
            self.since_checkpoint = 0;
        } else if is_long || self.checkpointer.has_ended() {
            self.checkpoint()?;
        }
        Ok(())
    }

    /// Runs one step of a [sweep](names), if one is in progress or any name waits.
    fn index_archive(&mut self) -> rusqlite::Result<()> {
        let mut changes = Changes::of(&self.archive);
        if !self.is_disk_low && (changes.is_sweeping() || changes.unindexed > 0) {
            self.transact(|store| names::sweep(&store.connection, &mut changes))?;
            self.archive.apply(self.counts.generation, changes);
            self.since_checkpoint += 1;
        }
        Ok(())
    }

    /// Runs a checkpoint and a no-op update, to test whether writes succeed.
    fn try_to_write(&mut self) -> rusqlite::Result<()> {
        self.run_checkpoint()?;
        self.connection.prepare_cached("UPDATE batches SET single = single")?.execute([]).map(|_| ())
    }
}

impl Store for Sqlite {
    fn load(&mut self) -> Result<Durable, StoreError> {
        self.load_and_repair()
    }

    fn write(&mut self, records: &[Record], at: &str, sync: bool) -> Result<(), StoreError> {
        if !self.is_loaded {
            self.load_and_repair()?;
        }
        // Always sync a batch that changes the log or the generation. The seal records the end of the log, and is
        // updated only after synced batches.
        let sync =
            sync || batch_kinds(records).0 || records.iter().any(|record| matches!(record, Record::Generation { .. }));
        if !self.append_votes(records, at, sync).inspect_err(|_| self.disable_checkpoint_on_close())? {
            self.write_database(records, at, sync)?;
        } else if sync {
            self.seal_votes()?;
        }
        if sync { self.discard_original_after_vote(records) } else { Ok(()) }
    }

    fn tick(&mut self, may_use_vote_file: bool) -> Result<(), StoreError> {
        self.tick_votes(may_use_vote_file)
    }

    fn decisions(&mut self) -> Result<Vec<Decision>, StoreError> {
        self.end_lap()?;
        let mut numbered = self.archive.decisions_after(0);
        let mut decisions = Vec::new();
        while let Some(&(last, _)) = numbered.last() {
            decisions.extend(numbered.into_iter().map(|(_, decision)| decision));
            numbered = self.archive.decisions_after(last);
        }
        self.check_reads()?;
        decisions.extend(self.unarchived_decisions()?);
        Ok(decisions)
    }

    fn check_reads(&self) -> Result<(), StoreError> {
        let Some(why) = self.archive.failure() else { return Ok(()) };
        let why = format!("cannot read the archive: {why}; restart the node to repair it");
        Err(StoreError::Io { path: self.file.clone(), source: std::io::Error::other(why) })
    }

    fn is_missing(&self) -> bool {
        self.opened.iter().any(FileId::is_missing)
    }

    fn progress(&self) -> u64 {
        self.log + self.counts.single + self.votes.lap.synced.single
    }

    fn state_writer(&self) -> StateWriter {
        let states = self.states.clone();
        Arc::new(move |state| states.persist(state).map(|_| ()))
    }

    fn is_short(&self) -> bool {
        self.is_disk_low
    }

    fn find_room(&mut self) -> Result<bool, StoreError> {
        // Checkpoint the WAL backlog first, because a long WAL may be the reason why the disk is full.
        self.checkpoint_with(|store| store.drain_backlog(true))?;
        if !self.reserve.create() {
            return Ok(false);
        }
        match self.try_to_write() {
            Ok(()) => {
                (self.is_disk_low, self.since_checkpoint) = (false, 0);
                Ok(true)
            }
            Err(source) if self.out_of_space_reason(&source).is_some() => Ok(false),
            Err(source) => {
                self.disable_checkpoint_on_close();
                Err(self.store_error(source))
            }
        }
    }

    fn idle(&mut self) -> Result<(), StoreError> {
        self.end_lap()?;
        self.checkpoint_with(Self::index_archive)?;
        if self.since_checkpoint > 0 || self.checkpointer.is_busy() || self.backlog.is_some() {
            self.checkpoint_with(|store| store.drain_backlog(true))?;
            self.checkpoint()?;
            // Now everything is on disk, including data written without a sync.
            self.write_seal()?;
            self.seal.sync()?;
        }
        Ok(())
    }
}

/// Leaves the whole state in the database, unless a write has failed.
impl Drop for Sqlite {
    fn drop(&mut self) {
        let has_failed = self.connection.db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE).unwrap_or(true);
        let is_healthy = !has_failed && !std::thread::panicking() && !self.is_missing() && !self.archive.has_failed();
        // An unloaded store has not read the vote file.
        if is_healthy && (!self.is_loaded || self.close_votes().is_ok()) {
            _ = self.checkpoint_with(|store| store.checkpointer.finish().map(drop));
        }
    }
}

/// Whether two adjacent records are written in bulk.
fn is_same_run(first: &Record, second: &Record) -> bool {
    match (first, second) {
        (Record::Promise { ballot, .. }, Record::Promise { ballot: next, .. })
        | (Record::Accept { ballot, .. }, Record::Accept { ballot: next, .. })
        | (Record::Archive { ballot, .. }, Record::Archive { ballot: next, .. }) => ballot == next,
        _ => false,
    }
}

/// The fields in which the records of a run differ.
fn named_value(record: &Record) -> Option<NamedValue<'_>> {
    match record {
        Record::Promise { instance, .. } => Some((instance, "")),
        Record::Accept { instance, value, .. } | Record::Archive { instance, value, .. } => {
            Some((instance, value.as_str()))
        }
        _ => None,
    }
}

/// Applies a recovery record to the protocols' tables, as [`Durable::apply`] does in memory.
fn apply_recovery(writer: &mut Writer<'_>, record: &recovery::Record, batch: u64) -> rusqlite::Result<()> {
    match record {
        recovery::Record::Found => log_tables::write_proven(writer, true, batch),
        recovery::Record::Forget { parts } => {
            if parts.contains(&Part::Log) {
                log_tables::write_proven(writer, false, batch)?;
            }
            if parts.contains(&Part::Single) {
                writer.clear(Table::Cursors)?;
            }
            registry::write_forgetting(parts, writer)
        }
        _ => Ok(()),
    }
}

const fn is_vote(record: &Record) -> bool {
    use log::state::Record::{Install, Promise, Sync};
    matches!(
        record,
        Record::Promise { .. }
            | Record::Accept { .. }
            | Record::Log(Promise { .. } | Append { .. } | Sync { .. } | Install { .. })
    )
}

/// The warning for a full disk.
const DISK_LOW: &str = "disk space is low; this node rejects client writes until space is freed";

/// Classifies a synced batch for the batch counts. Returns whether it has log records, and whether it has other
/// records. Snapshots and commit indexes count as neither, because losing them does no harm.
pub(super) fn batch_kinds(records: &[Record]) -> (bool, bool) {
    let counts = |record: &Record| match record {
        Record::Log(Append { entries, .. }) => !entries.is_empty(),
        Record::Log(log) => !matches!(log, Compact { .. } | Commit { .. }),
        _ => false,
    };
    (records.iter().any(counts), records.iter().any(|record| !matches!(record, Record::Log(_))))
}

/// Estimates how much of the write-ahead log a record takes, as a multiple of a typical record.
fn weight(record: &Record) -> usize {
    match record {
        Record::Log(
            Append { entries, .. }
            | log::state::Record::Sync { entries, .. }
            | log::state::Record::Fill { entries, .. }
            | log::state::Record::Install { entries, .. }
            | log::state::Record::Restore { entries, .. },
        ) => 1 + entries.iter().map(|entry| entry.command.weight()).sum::<usize>() / 4096,
        Record::Registered(record) => 1 + record.weight() / 4096,
        Record::Accept { value, .. } | Record::Archive { value, .. } => 1 + value.as_str().len() / 4096,
        Record::Delete { instances } => instances.len(),
        _ => 1,
    }
}

/// Like [`weight`], for records that are written in bulk.
fn lap_weight(lap: &Lap) -> usize {
    const TYPICAL_LAP: usize = 4;
    if lap.is_empty() { 0 } else { TYPICAL_LAP + lap.bytes / 8192 }
}

#[cfg(test)]
mod tests {
    use super::super::files::assert_syncs_fully;
    use super::*;

    #[test]
    fn commits_use_full_syncs_also_after_an_unsynced_batch_and_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        for restarts in [1, 2] {
            let mut store = Sqlite::open(dir.path(), NodeId::new(1).unwrap()).unwrap();
            assert_syncs_fully(&store.connection);
            store.write(&[Record::Restart { restarts }], "", false).unwrap();
            assert_syncs_fully(&store.connection);
        }
    }
}
