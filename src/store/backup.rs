//! Backups: the replicated state machine at one log index, in one file, from which a new cluster can be restored.
//!
//! A file begins with a [`Head`]. The state follows in the format of snapshot files: chunks whose checksums cover all
//! earlier chunks (`protocol::service::chunks`). The header records where the chunks end, and has its own checksum. So
//! a truncated or modified file is rejected.
//!
//! # Restoring
//!
//! [`restore`] creates the data directories of initial members that have just taken a snapshot. The new cluster gets
//! its own generation, so its nodes and those of the old cluster ignore each other (`protocol::host`). All locks are
//! released, and revisions, fencing tokens and post IDs skip the range that the old cluster may have used since the
//! backup. Request IDs are kept, so a retried write is still applied exactly once.
//!
//! A backup does not include Paxos instances, quorum registers, the eventual board or the overlays: each node holds its
//! own share of these, and the replicated log does not order them.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read, Seek, Write as _};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use synod_protocol::Record;
use synod_protocol::cluster::{Cluster, Stored};
use synod_protocol::log::state::{Record as LogRecord, Snapshot};
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::Record as RecoveryRecord;
use synod_protocol::service::Services;
use synod_protocol::service::chunks::{self, FilePosition};
use synod_protocol::service::reply::Position;
use synod_protocol::service::snapshot::Builder;
use synod_protocol::types::{Ballot, NodeId};
use tempfile::NamedTempFile;
use xxhash_rust::xxh3::xxh3_64;

use super::files::sync_directory;
use super::sqlite::Sqlite;
use super::{Store, StoreError};

/// The first bytes of a backup: its type and version.
const MAGIC: [u8; 8] = *b"synodBK\x01";
/// The version of the format.
#[doc(hidden)]
pub const VERSION: u8 = MAGIC[7];
/// The length of the head: these bytes, six numbers, and a checksum, all little-endian.
const HEAD_BYTES: usize = 64;

/// What a backup is of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Head {
    /// The generation of the cluster.
    pub generation: u64,
    /// The last entry of the log that the state contains.
    pub at: Position,
    /// When the backup was begun, by the clock of the machine that wrote the file.
    pub time: Timestamp,
    /// Where the last piece of the state ends.
    end: FilePosition,
}

/// Why a backup cannot be written, read or restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// It is another file, or one of a later version.
    #[error("{0} is not a backup that this version of synod can read")]
    Foreign(PathBuf),
    /// It is not what was written.
    #[error("{file} is corrupt: {what}")]
    Damaged {
        /// The file.
        file: PathBuf,
        /// What is wrong, and where.
        what: String,
    },
    /// The directories are not those of a new cluster.
    #[error("{0}; nothing was restored")]
    Directories(String),
    /// The file system returned an error.
    #[error("{path}: {source}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A directory cannot be written.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Head {
    /// The size of the file.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.end.end
    }

    fn encode(&self) -> Vec<u8> {
        let Self { generation, at, time, end } = self;
        let numbers = [*generation, at.epoch, at.counter, time.as_second().cast_unsigned(), end.end, end.hash];
        let mut bytes = [&MAGIC[..], &numbers.map(u64::to_le_bytes).concat()].concat();
        bytes.extend(xxh3_64(&bytes).to_le_bytes());
        bytes
    }

    /// Decodes a head; an error says what is wrong with it.
    fn decode(bytes: &[u8]) -> Result<Self, &'static str> {
        const DAMAGED: &str = "checksum mismatch in the header (the first 64 bytes)";
        let (numbers, _) = bytes.get(MAGIC.len()..).unwrap_or_default().as_chunks();
        let &[generation, epoch, counter, time, end, hash, sum] = numbers else { return Err(DAMAGED) };
        let [generation, epoch, counter, time, end, hash, sum] =
            [generation, epoch, counter, time, end, hash, sum].map(u64::from_le_bytes);
        let time = Timestamp::from_second(time.cast_signed()).map_err(|_| DAMAGED)?;
        let is_whole = bytes.get(..HEAD_BYTES - 8).map(xxh3_64) == Some(sum);
        let head = Self { generation, at: Position { epoch, counter }, time, end: FilePosition { end, hash } };
        is_whole.then_some(head).ok_or(DAMAGED)
    }
}

/// Writes a backup. Nothing has the file's name before all of it is on disk.
#[derive(Debug)]
pub struct Writer {
    path: PathBuf,
    file: NamedTempFile,
    time: Timestamp,
    end: FilePosition,
}

impl Writer {
    /// Begins a backup.
    ///
    /// # Errors
    /// The directory of the file cannot be written.
    pub fn create(path: &Path) -> Result<Self, BackupError> {
        let create = || -> io::Result<NamedTempFile> {
            // The error below would name a file that the user has never heard of.
            fs::metadata(parent_dir(path))?;
            let mut file = NamedTempFile::with_prefix_in(".synod-backup", parent_dir(path))?;
            file.write_all(&[0; HEAD_BYTES])?;
            Ok(file)
        };
        let now = crate::timestamp();
        // In whole seconds, as the head has it.
        let time = Timestamp::from_second(now.as_second()).unwrap_or(now);
        let end = FilePosition { end: HEAD_BYTES as u64, hash: 0 };
        Ok(Self { path: path.to_owned(), file: create().map_err(io_error(path))?, time, end })
    }

    /// Adds the next rows of the state.
    ///
    /// # Errors
    /// They cannot be written.
    pub fn add(&mut self, rows: &[u8]) -> Result<(), BackupError> {
        self.end = chunks::write(rows, self.end, &mut self.file).map_err(io_error(&self.path))?;
        Ok(())
    }

    /// Ends the backup, which is of this generation and entry, and gives the file its name.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn finish(self, generation: u64, at: Position) -> Result<Head, BackupError> {
        let Self { path, mut file, time, end } = self;
        let head = Head { generation, at, time, end };
        let mut write = || {
            file.rewind()?;
            file.write_all(&head.encode())?;
            file.as_file().sync_all()
        };
        write().map_err(io_error(&path))?;
        file.persist(&path).map_err(|error| error.error).map_err(io_error(&path))?;
        sync_directory(parent_dir(&path))?;
        Ok(head)
    }
}

/// Says what a file is a backup of. This reads only its head, and its length.
///
/// # Errors
/// It is no backup, or a part of one.
pub fn look(path: &Path) -> Result<Head, BackupError> {
    open(path).map(|(head, _)| head)
}

/// Reads a backup, and checks all of it.
///
/// # Errors
/// It is no backup, or a damaged one.
pub fn read(path: &Path) -> Result<(Head, Services), BackupError> {
    let (head, file) = open(path)?;
    let damaged = |what: String| BackupError::Damaged { file: path.to_owned(), what };
    let (mut builder, file) = (Builder::default(), BufReader::with_capacity(1 << 20, file));
    let begin = FilePosition { end: HEAD_BYTES as u64, hash: 0 };
    let add = |rows: &[u8]| builder.add(rows).map_err(|error| io::Error::new(ErrorKind::InvalidData, error));
    chunks::read(file, begin, head.end, add).map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof | ErrorKind::InvalidData => damaged(error.to_string()),
        _ => io_error(path)(error),
    })?;
    let state = builder.finish().map_err(|error| damaged(error.to_string()))?;
    if state.applied() != head.at || state.is_part() {
        return Err(damaged(format!("the state at entry {} does not match the header", state.applied())));
    }
    Ok((head, state))
}

fn open(path: &Path) -> Result<(Head, File), BackupError> {
    let read = || -> io::Result<(Vec<u8>, u64, File)> {
        let (file, mut bytes) = (File::open(path)?, Vec::new());
        (&file).take(HEAD_BYTES as u64).read_to_end(&mut bytes)?;
        Ok((bytes, file.metadata()?.len(), file))
    };
    let (bytes, length, file) = read().map_err(io_error(path))?;
    if !bytes.starts_with(&MAGIC) {
        return Err(BackupError::Foreign(path.to_owned()));
    }
    let damaged = |what| BackupError::Damaged { file: path.to_owned(), what };
    let head = Head::decode(&bytes).map_err(|what| damaged(what.to_owned()))?;
    if length != head.bytes() {
        return Err(damaged(format!("expected {} bytes, got {length}", head.bytes())));
    }
    Ok((head, file))
}

/// Makes the directories of a new cluster's nodes, each named after its node's id, or none of them. Returns the
/// generation of the cluster and these ids.
///
/// # Errors
/// The backup is damaged; a directory is not empty, has no node's name or cannot be written.
pub fn restore(path: &Path, dirs: &[PathBuf], random: u64) -> Result<(u64, Vec<NodeId>), BackupError> {
    let ids = owners(dirs)?;
    let (head, mut state) = read(path)?;
    let age = crate::timestamp().duration_since(head.time);
    state.start_new_cluster(u64::try_from(age.as_millis()).unwrap_or(0));
    // Short enough to be typed. Not that of a cluster that began empty, and not the old cluster's own.
    let mut generation = 2 + random % 1_000_000;
    if generation == head.generation {
        generation = if generation == 2 { 3 } else { generation - 1 };
    }
    let snapshot = Snapshot { slot: state.applied().counter, hash: state.state_hash(), state, members: None };
    // All have accepted the same log, in an epoch of which none is the leader any more.
    let epoch = Ballot { round: head.at.epoch, node: ids[0] };
    let cluster = Cluster { initial: Members::new(ids.iter().copied()), ..Cluster::default() };
    let records = [
        Record::Generation { generation, followed: false },
        Record::Recovery(RecoveryRecord::Cluster(Box::new(Stored { cluster, generation, ..Stored::default() }))),
        Record::Recovery(RecoveryRecord::Found),
        Record::Log(LogRecord::Install { epoch, snapshot, entries: Vec::new() }),
    ];
    let (mut made, mut missing) = (Vec::new(), Vec::new());
    for (dir, id) in dirs.iter().zip(&ids) {
        let mut above = parent_dir(dir);
        while !above.exists() {
            missing.push(above);
            above = parent_dir(above);
        }
        let new = tempfile::Builder::new().prefix(".synod-restore").tempdir_in(above).map_err(io_error(dir))?;
        let mut store = Sqlite::open(&new.path().join("node"), *id)?;
        store.load()?;
        store.write(&records, "", true)?;
        made.push(new);
    }
    let mut named = Vec::new();
    let done: Result<(), BackupError> = dirs.iter().zip(&made).try_for_each(|(dir, new)| {
        let name = || fs::create_dir_all(parent_dir(dir)).and_then(|()| fs::rename(new.path().join("node"), dir));
        name().map_err(io_error(dir))?;
        named.push(dir);
        Ok(sync_directory(parent_dir(dir))?)
    });
    if done.is_err() {
        named.iter().for_each(|dir| _ = fs::remove_dir_all(dir));
        // Those that hold other files stay: only an empty directory can be removed so.
        missing.iter().for_each(|dir| _ = fs::remove_dir(dir));
    }
    done.map(|()| (generation, ids))
}

/// The nodes of these directories, which must be empty or absent.
fn owners(dirs: &[PathBuf]) -> Result<Vec<NodeId>, BackupError> {
    let wrong = |dir: &Path, what: &str| BackupError::Directories(format!("{}: {what}", dir.display()));
    let mut ids: Vec<NodeId> = Vec::new();
    for dir in dirs {
        let id = dir.file_name().and_then(|name| name.to_str()?.parse().ok());
        let id = id.ok_or_else(|| wrong(dir, "a data directory must be named after its node ID, as in data/1"))?;
        match fs::read_dir(dir).map(|mut entries| entries.next().is_none()) {
            Ok(true) => {}
            Ok(false) => return Err(wrong(dir, "the directory is not empty; choose another one")),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(io_error(dir)(error)),
        }
        ids.push(id);
    }
    if ids.is_empty() || ids.iter().collect::<BTreeSet<_>>().len() < ids.len() {
        return Err(BackupError::Directories("each node needs a data directory and a unique ID".to_owned()));
    }
    Ok(ids)
}

/// The directory that a path is in.
fn parent_dir(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}

fn io_error(path: &Path) -> impl Fn(io::Error) -> BackupError {
    move |source| BackupError::Io { path: path.to_owned(), source }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use synod_protocol::service::command::{Action, Command, RequestKey};
    use synod_protocol::service::reply::Reply;
    use synod_protocol::service::sample::state;
    use tempfile::TempDir;

    use super::*;

    fn backup(dir: &Path, state: &Services) -> PathBuf {
        let (path, mut from) = (dir.join("backup"), Some(Vec::new()));
        let mut writer = Writer::create(&path).unwrap();
        while let Some(place) = from {
            let page = state.page(&place, 100).unwrap();
            writer.add(&page.rows).unwrap();
            from = page.next;
        }
        assert!(!path.exists(), "it has its name before it is complete");
        let head = writer.finish(7, state.applied()).unwrap();
        assert_eq!(look(&path).unwrap(), head);
        path
    }

    fn apply(state: &mut Services, request: Option<RequestKey<'_>>, action: Action<'_>) -> Reply {
        let at = Position { epoch: 1, counter: state.applied().counter + 1 };
        let command = Command { request, time_ms: 0, author: 1, action };
        state.apply(at, &command.encode(), &mut Vec::new())
    }

    #[test]
    fn a_file_holds_the_state() {
        let (dir, state) = (TempDir::new().unwrap(), state("text"));
        let (head, found) = read(&backup(dir.path(), &state)).unwrap();
        assert_eq!((head.generation, head.at), (7, state.applied()));
        assert_eq!(found.snapshot(), state.snapshot());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing else is left");
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(256))]
        #[test]
        fn a_file_that_was_changed_anywhere_is_refused(place: usize, bend in 1..=255_u8) {
            let dir = TempDir::new().unwrap();
            let path = backup(dir.path(), &state("text"));
            let whole = fs::read(&path).unwrap();
            let place = place % whole.len();
            let mut bent = whole.clone();
            bent[place] ^= bend;
            for (bytes, torn) in [(&bent[..], false), (&whole[..place], true), (&[&whole[..], b"x"].concat(), false)] {
                fs::write(&path, bytes).unwrap();
                let error = read(&path).unwrap_err();
                let is_foreign = place < MAGIC.len() && matches!(error, BackupError::Foreign(_));
                let names_the_place = error.to_string().contains("byte");
                prop_assert!(is_foreign || names_the_place, "{error}");
                prop_assert!(!torn || look(&path).is_err());
            }
        }
    }

    #[test]
    fn directories_of_a_new_cluster() {
        let (dir, mut old) = (TempDir::new().unwrap(), state("text"));
        let once = Some(RequestKey { client: "c", sequence: 1 });
        let incr = || Action::KvIncr { key: "n", by: 1, fence: None };
        let done = apply(&mut old, once, incr());
        let take = |owner| Action::LockTake { name: "lock", owner, ttl_ms: 60_000, wait_ms: 60_000, token: None };
        apply(&mut old, None, take("holds"));
        apply(&mut old, None, take("waits"));
        assert_eq!(old.locks_list()[0].queue.len(), 1);
        let path = backup(dir.path(), &old);
        let dirs = [1, 2].map(|id| dir.path().join("new").join(id.to_string()));
        let (generation, ids) = restore(&path, &dirs, 5).unwrap();
        let memories = dirs.iter().zip(&ids).map(|(dir, id)| Sqlite::open(dir, *id).unwrap().load().unwrap());
        let memories: Vec<_> = memories.collect();
        assert_eq!(memories[0], memories[1]);
        let memory = &memories[0];
        assert!(
            (generation, memory.generation) == (6, 6) && memory.log.votes() && memory.recovery.damages.is_empty(),
            "{memory:?}"
        );
        let mut new = memory.log.snapshot.clone().unwrap().state;
        assert_eq!(new.kv_list("", None, 100), old.kv_list("", None, 100));
        assert!(new.locks_list().is_empty());
        assert_eq!(apply(&mut new, once, incr()), done, "it was applied again");
        // Again: they are not empty now.
        let again = restore(&path, &dirs, 5).unwrap_err().to_string();
        assert!(again.contains("not empty"), "{again}");
        let twice = [dir.path().join("a/3"), dir.path().join("b/3")];
        assert!(restore(&path, &twice, 5).is_err() && restore(&path, &[dir.path().join("x")], 5).is_err());
    }

    #[test]
    fn a_restore_that_fails_leaves_nothing() {
        let dir = TempDir::new().unwrap();
        let path = backup(dir.path(), &state("text"));
        // The second directory cannot be made, which shows only after the first one has its name.
        let link = dir.path().join("link");
        std::os::unix::fs::symlink("nowhere/at/all", &link).unwrap();
        let error = restore(&path, &[dir.path().join("new/1"), link.join("2")], 5).unwrap_err().to_string();
        assert!(error.contains("link/2"), "{error}");
        let mut left: Vec<_> = fs::read_dir(dir.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["backup", "link"]);
    }
}
