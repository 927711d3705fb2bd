//! File operations shared by the store's modules.
//!
//! On macOS `fsync` leaves the data in the drive's cache, and only `F_FULLFSYNC` flushes it. `File::sync_all` and
//! `File::sync_data` use that; `rustix::fs::fsync` does not, and SQLite only after [`open_database`].

use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use rusqlite::Connection;
use rusqlite::config::DbConfig;

use super::StoreError;
use super::reserve::is_out_of_space;

const LOCK_POLL: Duration = Duration::from_millis(20);

pub(super) fn io_error(path: &Path) -> impl FnOnce(io::Error) -> StoreError + use<> {
    let path = path.to_owned();
    move |source| StoreError::Io { path, source }
}

/// Locks a directory for this process. Waits up to `timeout` for the lock, in case its holder is shutting down.
pub(super) fn lock(dir: &Path, timeout: Duration) -> Result<File, StoreError> {
    let path = dir.join("lock");
    let io = |source| StoreError::Io { path: path.clone(), source };
    let lock = File::options().create(true).append(true).open(&path).map_err(io)?;
    let deadline = Instant::now() + timeout;
    while let Err(error) = lock.try_lock() {
        match error {
            TryLockError::WouldBlock if Instant::now() < deadline => thread::sleep(LOCK_POLL),
            TryLockError::WouldBlock => return Err(StoreError::InUse { dir: dir.to_owned() }),
            TryLockError::Error(source) => return Err(io(source)),
        }
    }
    Ok(lock)
}

/// The path, device and inode of a file that this process keeps open, so that no other file can get its inode.
#[derive(Debug)]
pub(super) struct FileId {
    path: PathBuf,
    inode: (u64, u64),
}

impl FileId {
    pub(super) fn of(path: &Path) -> io::Result<Self> {
        let found = fs::metadata(path)?;
        Ok(Self { path: std::path::absolute(path)?, inode: (found.dev(), found.ino()) })
    }

    /// Whether the path leads to another file, or to none. Other errors prove nothing, and may be transient.
    pub(super) fn is_missing(&self) -> bool {
        match fs::metadata(&self.path) {
            Ok(found) => (found.dev(), found.ino()) != self.inode,
            Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        }
    }
}

/// Syncs a directory, so that new and renamed files in it are durable.
pub(super) fn sync_directory(dir: &Path) -> Result<(), StoreError> {
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(io_error(dir))
}

/// Replaces a small file atomically and durably.
pub(super) fn replace(dir: &Path, name: &str, content: &str) -> Result<(), StoreError> {
    let (file, new) = (dir.join(name), dir.join(format!("{name}.new")));
    let write = || -> io::Result<()> {
        let mut writer = File::create(&new)?;
        writer.write_all(content.as_bytes())?;
        writer.sync_all()?;
        fs::rename(&new, &file)
    };
    match write() {
        Ok(()) => sync_directory(dir),
        Err(error) if is_out_of_space(&error) => Err(StoreError::NoRoom { file, why: error.to_string() }),
        Err(error) => Err(io_error(&file)(error)),
    }
}

/// Creates a private directory and its missing ancestors, and syncs the parent of each. Otherwise a power loss could
/// remove the directory with everything that was synced in it.
///
/// # Errors
/// A directory cannot be created or synced.
pub fn create_directory(dir: &Path) -> io::Result<()> {
    let missing = missing_ancestors(dir);
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    missing.into_iter().try_for_each(|new| match File::open(parent_dir(new)) {
        // A parent directory that is writable but not readable cannot be opened for syncing, so skip it.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => Ok(()),
        parent => parent?.sync_all(),
    })
}

/// The missing ancestors of a path, including itself; the innermost first.
pub(super) fn missing_ancestors(path: &Path) -> Vec<&Path> {
    path.ancestors().take_while(|path| !path.as_os_str().is_empty() && !path.exists()).collect()
}

/// The directory that a path is in.
pub(super) fn parent_dir(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or_else(|| Path::new("."))
}

/// Opens a connection whose commits and checkpoints flush the drive's cache. Only macOS needs the pragmas.
pub(super) fn open_database(file: &Path) -> rusqlite::Result<Connection> {
    let connection = Connection::open(file)?;
    connection.execute_batch("PRAGMA fullfsync = ON; PRAGMA checkpoint_fullfsync = ON")?;
    with_stable_plans(connection)
}

/// Creates SQLite's shared-memory file beside this database, exempt from copy-on-write, unless it exists.
///
/// SQLite maps that file. On btrfs a write to a mapped page needs a new block, and the process gets SIGBUS if the disk has
/// none. The exemption can be set only on an empty file. Other file systems refuse it, and overwrite in place anyway.
pub(super) fn create_shared_memory_file(database: &Path) {
    #[cfg(target_os = "linux")]
    {
        use std::os::unix::fs::{MetadataExt, OpenOptionsExt};

        use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};

        // Opening an existing file would be harmful: closing it would release this process's locks on it.
        let mode = fs::metadata(database).map_or(0o600, |metadata| metadata.mode() & 0o777);
        if let Ok(file) =
            File::options().write(true).create_new(true).mode(mode).open(database.with_extension("db-shm"))
        {
            _ = ioctl_getflags(&file).and_then(|flags| ioctl_setflags(&file, flags | IFlags::NOCOW));
        }
    }
    #[cfg(not(target_os = "linux"))]
    let _ = database;
}

/// Enables the query planner stability guarantee. Otherwise SQLite recompiles some prepared statements for each new
/// parameter.
pub(super) fn with_stable_plans(connection: Connection) -> rusqlite::Result<Connection> {
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
    Ok(connection)
}

/// Asserts that the commits and checkpoints of a connection are durable on every platform.
#[cfg(test)]
#[track_caller]
pub(super) fn assert_syncs_fully(connection: &Connection) {
    let pragma = |name| connection.pragma_query_value(None, name, |row| row.get::<_, i64>(0)).unwrap();
    assert_eq!(["fullfsync", "checkpoint_fullfsync", "synchronous"].map(pragma), [1, 1, 2]);
}

/// Creates a database file and syncs it. The file is written without a journal, so the caller must discard it if the
/// write does not complete.
pub(super) fn build_database(
    file: &Path,
    fill: impl FnOnce(&Connection) -> rusqlite::Result<()>,
) -> Result<(), StoreError> {
    remove(file)?;
    let build = || {
        let connection = Connection::open(file)?;
        connection.pragma_update(None, "journal_mode", "OFF")?;
        connection.pragma_update(None, "synchronous", "OFF")?;
        connection.execute_batch("BEGIN")?;
        fill(&connection)?;
        connection.execute_batch("COMMIT")?;
        connection.close().map_err(|(_, source)| source)
    };
    build().map_err(|source| StoreError::Sqlite { file: file.to_owned(), source })?;
    File::open(file).and_then(|file| file.sync_all()).map_err(io_error(file))?;
    sync_directory(file.parent().unwrap_or_else(|| Path::new(".")))
}

/// Gives a file a second name, or copies it on a file system without hard links. The caller syncs the directory.
pub(super) fn link_or_copy(from: &Path, to: &Path) -> Result<(), StoreError> {
    let copy = |_| fs::copy(from, to).and_then(|_| File::open(to)?.sync_all());
    fs::hard_link(from, to).or_else(copy).map_err(io_error(to))
}

/// Deletes a file if it exists.
pub(super) fn remove(file: &Path) -> Result<(), StoreError> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(io_error(file)(error)),
        _ => Ok(()),
    }
}
