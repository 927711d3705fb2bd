//! A node's persistent state.
//!
//! This crate is internal to Synod. Its items may change in any release.
//!
//! [`Store`] is the interface; [`sqlite::Sqlite`] is the durable implementation and [`memory::MemoryStore`] the one for
//! tests. Both apply records exactly as [`Durable::apply`] does, and a test verifies that.
//!
//! # Corruption
//!
//! A disk may return data other than what was written. A node must never mistake lost state for state that never
//! existed, so corruption is represented explicitly, not as a missing value.
//!
//! **Detection.** A modified row fails its checksum, which also covers table and key. A missing or stale row fails its
//! table's digest, which is updated in the same transaction. Modified, missing or stale log entries break the hash
//! chain. A page that SQLite cannot read is found on opening, which reads all pages. A database, write-ahead log or
//! vote file older than the last synced state contradicts the seal. Because a power failure may leave the seal out of
//! date, the database also records that it has a vote file, and the header of that file counts the database's batches.
//!
//! **Handling.** Intact data is loaded and stays on disk. Corrupt data is left out of the loaded state, and listed in
//! [`DurableState::damages`](synod_protocol::recovery::state::DurableState::damages) and in the table `damage` until it
//! is repaired. The parts of the state that may be affected are durably marked as lost: the node takes no part in their
//! protocols until it has recovered them. Corrupt log entries become gaps between known hashes, which any peer can
//! fill, unless the end of the log is in doubt (`store::log_scan`).
//! If SQLite cannot use the database, the store builds a new one from all readable rows, and keeps the old one as
//! `node.db.damaged-1`. Rows that a repair removes are quarantined in `quarantine-1.db`.
//!
//! **Local repair.** The batch counts, the commit index, the node's own row, a log row with intact entries,
//! the archive's names and the schema are each stored redundantly or derivable from the rest, so the store repairs them without a peer.
//!
//! **Not detected.** Only peers can detect that the database and the seal were both rolled back (`store::seal`). 64-bit
//! sums and hashes do not protect against deliberate forgery.
//!
//! **Refusal to start.** The store reports the reason and changes nothing if the disk cannot be read or written, the
//! directory belongs to another node or is in use, the seal may be somewhere else, the format is unknown, or a migration
//! cannot be verified.

mod archive;
pub mod backup;
mod checkpointer;
pub mod cluster_file;
mod conversion;
pub mod decided_files;
mod digest;
mod entry_salvage;
mod files;
mod grant;
pub mod headroom;
pub mod journal;
mod loading;
mod log_scan;
mod log_tables;
pub mod memory;
mod migration;
pub mod mode;
mod opening;
pub mod origin;
mod quarantine;
pub mod recover;
mod recovery_tables;
mod reserve;
mod restarts;
mod retirements;
mod salvage;
mod schema;
mod seal;
mod snapshot_files;
pub mod sqlite;
pub mod verify;
mod vote_file;

use std::path::PathBuf;
use std::sync::Arc;

pub use archive::ArchiveReader;
pub use files::create_directory;
use jiff::Timestamp;
use jiff::tz::TimeZone;
pub use reserve::BYTES as RESERVE_BYTES;
pub use schema::{FORMAT, FORMAT_WITH_VOTES, OLDEST_FORMAT};
pub use seal::check_location as check_seal_location;
use synod_base::clock;
use synod_protocol::Record;
use synod_protocol::durable::Durable;
use synod_protocol::service::Services;
use synod_protocol::types::{Instance, Value};
pub use vote_file::VERSION as VOTE_FILE_VERSION;

/// A function that writes a snapshot's state to disk. Any thread may call it before the snapshot's record is written;
/// the state becomes valid only with that record. If it is not called, [`Store::write`] writes the state together with
/// the record.
pub type StateWriter = Arc<dyn Fn(&Services) -> Result<(), StoreError> + Send + Sync>;

/// Stable storage for a node's records.
pub trait Store: Send {
    /// The state that results from all records so far. Its archive can be read only while the store is open.
    ///
    /// # Errors
    /// The records cannot be read, or are corrupt.
    fn load(&mut self) -> Result<Durable, StoreError>;

    /// Stores these records in order, all or none; `at` is the local time stored with decisions. With `sync` they are
    /// on disk when this returns; without it they survive a crash of the process, but perhaps not of the machine.
    ///
    /// # Errors
    /// With [`StoreError::NoRoom`] none of the records was stored, and all earlier ones are intact; later writes may
    /// succeed when there is space again. After any other error the state of the records is unknown. The caller stops
    /// the node and does not try again: after a failed sync the system may have dropped the pages that it could not
    /// write, and a second sync would succeed without them.
    fn write(&mut self, records: &[Record], at: &str, sync: bool) -> Result<(), StoreError>;

    /// A tick has passed. Once this allows it, the store may keep records in its vote file, and the archive's reader sees
    /// them some ticks later.
    ///
    /// # Errors
    /// As for [`Store::write`]; but a full disk is no error.
    fn tick(&mut self, _may_use_vote_file: bool) -> Result<(), StoreError> {
        Ok(())
    }

    /// All decisions with the time at which this node learned them, in that order.
    ///
    /// # Errors
    /// As for [`Store::load`].
    fn decisions(&mut self) -> Result<Vec<Decision>, StoreError>;

    /// Checks that no read of the archive has failed.
    ///
    /// # Errors
    /// A read has failed, so its result may have been incomplete. The caller stops the node before it uses any result.
    fn check_reads(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Whether the open database is no longer the file at its path, so that the next start would not find its records.
    fn is_missing(&self) -> bool {
        false
    }

    /// How many batches were synced since this database was first created.
    fn progress(&self) -> u64;

    /// The writer of snapshot states. It is slow, so callers use it on another thread.
    fn state_writer(&self) -> StateWriter {
        Arc::new(|_| Ok(()))
    }

    /// Whether the disk is full: the store has used up its reserve, or cannot write at all.
    fn is_short(&self) -> bool {
        false
    }

    /// Checks whether a store that ran out of space has enough again.
    ///
    /// # Errors
    /// As for [`Store::write`]; but if there is still no space, it returns `false`.
    fn find_room(&mut self) -> Result<bool, StoreError> {
        Ok(!self.is_short())
    }

    /// Maintenance, called when the node is idle.
    ///
    /// # Errors
    /// As for [`Store::write`].
    fn idle(&mut self) -> Result<(), StoreError> {
        Ok(())
    }
}

/// The local time as the store records it, `2026-11-20 09:44:00`.
#[must_use]
pub fn local_time() -> String {
    local_time_at(timestamp())
}

fn local_time_at(time: Timestamp) -> String {
    // A simulation must write the same bytes in every time zone.
    let zone = if clock::virtual_time().is_some() { TimeZone::UTC } else { TimeZone::system() };
    time.to_zoned_datetime(zone).strftime("%Y-%m-%d %H:%M:%S").to_string()
}

fn timestamp() -> Timestamp {
    Timestamp::try_from(clock::wall()).unwrap_or_default()
}

/// One stored decision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The instance.
    pub instance: Instance,
    /// The value.
    pub value: Value,
    /// The local time at which this node learned it, `2026-11-20 09:44:00`.
    pub at: String,
}

/// An error that prevents opening or using a store.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process has the directory open.
    #[error(
        "the data directory {dir} is in use by another process; stop that one, or choose another directory with --data"
    )]
    InUse {
        /// The directory.
        dir: PathBuf,
    },
    /// The directory belongs to another node.
    #[error("the data directory {dir} belongs to node {owner}, not to node {id}; data directories must not be swapped")]
    Foreign {
        /// The directory.
        dir: PathBuf,
        /// The node that owns it.
        owner: u32,
        /// The node that tried to open it.
        id: u32,
    },
    /// The database is corrupt and cannot be rebuilt.
    #[error("{file} is corrupt: {what}. Move the data directory away; the node then recovers from its peers")]
    Damaged {
        /// The database.
        file: PathBuf,
        /// The corrupt record, and the symptom.
        what: String,
    },
    /// The database has a format that this version cannot read.
    #[error(
        "{file} has format {found}, and this program reads format {expected}{}; nothing was changed",
        if .found > .expected {
            " and earlier: start the newer version of Synod that wrote it, or move the data directory away and let \
             the node recover from its peers"
        } else {
            ""
        }
    )]
    Format {
        /// The database.
        file: PathBuf,
        /// The format found.
        found: i64,
        /// The format that this program writes.
        expected: i64,
    },
    /// A database of an older format could not be migrated, and is unchanged.
    #[error("cannot migrate {file} from format {found} to {FORMAT}, so nothing was changed: {why}")]
    Migration {
        /// The database.
        file: PathBuf,
        /// Its format.
        found: i64,
        /// The cause, and what to do.
        why: String,
    },
    /// The file system returned an error.
    #[error("{path}: {source}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: std::io::Error,
    },
    /// The disk is full.
    #[error("{file}: {why}; free some disk space")]
    NoRoom {
        /// The database.
        file: PathBuf,
        /// The message of the system or of SQLite.
        why: String,
    },
    /// The file system cannot hold SQLite's write-ahead log, which needs shared memory and locks.
    #[error(
        "{file}: {source}; its file system does not support SQLite's write-ahead log, as NFS and WSL's /mnt/c may not; \
         choose a directory on a local disk with --data"
    )]
    NoWriteAheadLog {
        /// The database.
        file: PathBuf,
        /// The cause.
        source: rusqlite::Error,
    },
    /// SQLite returned an error.
    #[error("{file}: {source}")]
    Sqlite {
        /// The database.
        file: PathBuf,
        /// The cause.
        source: rusqlite::Error,
    },
}

#[cfg(test)]
mod tests;
