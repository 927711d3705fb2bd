//! Keeps a node's state on disk.
//!
//! [`Store`] is the interface; [`sqlite::Sqlite`] is the durable implementation and [`memory::MemoryStore`] the one for
//! tests. Both apply records exactly as [`Durable::apply`] does, and a test verifies that.
//!
//! # Damage
//!
//! A disk may return something else than was written. The node must never mistake what it has forgotten for something
//! that never happened. So damage is an explicit state of the memory, and not a missing value.
//!
//! **What the store notices.** A changed row, by its checksum, which covers table and key. A missing or stale row, by
//! the digest of its table, which is updated in the same transaction. Changed, missing or stale entries of the log, by
//! the hash chain. A page that SQLite cannot read, because opening the store reads all pages. A database or write-ahead
//! log that is older than the last synced state, by the seal.
//!
//! **What it does then.** It loads intact data, and leaves them on disk. It leaves damaged data out of the memory, and
//! lists them in [`DurableState::damages`](synod_protocol::recovery::state::DurableState::damages) and in the table `damage`
//! until they are repaired. It durably marks the parts of the memory that the damage may affect as forgotten: the node
//! takes no part in their protocols until they are recovered. Damaged entries of the log become gaps between known
//! hashes, which any other node can fill. If SQLite cannot use the database, the store builds a new one from all
//! readable rows, and keeps the old one as `node.db.damaged-1`. Rows that a repair removes are set aside in
//! `quarantine-1.db`.
//!
//! **What it repairs itself.** The row of counts, the commit index, the node's own row, the seal, a row of the log with
//! correct entries, a description of the tables: each of these is stored elsewhere too, or follows from the rest.
//!
//! **What it does not notice.** After a power failure the seal may be some seconds old; then it does not show that
//! batches of these seconds are missing. If the whole directory was rolled back with its seal, only other nodes can
//! tell. Sums and hashes of 64 bits do not protect against deliberate forgery.
//!
//! **What it refuses.** A disk that cannot be read or written, a directory that belongs to another node or is in use,
//! an unknown format, and a migration that it cannot verify: each with a reason, and without any change.

pub mod backup;
mod checkpointer;
#[doc(hidden)]
pub mod cluster_file;
mod compat;
mod conversion;
pub mod decided_files;
mod digest;
mod entry_salvage;
mod files;
mod loading;
mod log_scan;
mod log_tables;
pub mod memory;
mod migration;
mod opening;
mod quarantine;
pub mod recover;
mod recovery_tables;
mod reserve;
mod restarts;
mod salvage;
mod schema;
mod seal;
mod snapshot_files;
pub mod sqlite;
pub mod verify;

use std::path::PathBuf;
use std::sync::Arc;

#[doc(hidden)]
pub use schema::{FORMAT, OLDEST_FORMAT};
use synod_protocol::Record;
use synod_protocol::durable::Durable;
use synod_protocol::service::Services;
use synod_protocol::types::{Instance, Value};

/// Writes the state of a snapshot to disk, on any thread and ahead of the record that makes the snapshot valid. Without it,
/// [`Store::write`] does so when it gets the record.
pub type StateWriter = Arc<dyn Fn(&Services) -> Result<(), StoreError> + Send + Sync>;

/// Keeps a node's records.
pub trait Store: Send {
    /// The state that results from all records so far.
    ///
    /// # Errors
    /// The records cannot be read, or are damaged.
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

    /// All decisions with the time at which this node learned them, in that order.
    ///
    /// # Errors
    /// As for [`Store::load`].
    fn decisions(&mut self) -> Result<Vec<Decision>, StoreError>;

    /// How many batches were synced since this database was first created.
    fn progress(&self) -> u64;

    /// What writes the states of snapshots, which takes time.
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

/// Why a store cannot be opened, or cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process has it open.
    #[error(
        "the data directory {dir} is in use by another process; stop that one, or choose another directory with --data"
    )]
    InUse {
        /// The directory.
        dir: PathBuf,
    },
    /// It belongs to another node.
    #[error("the data directory {dir} belongs to node {owner}, not to node {id}; directories must not be exchanged")]
    Foreign {
        /// The directory.
        dir: PathBuf,
        /// The node that owns it.
        owner: u32,
        /// The node that tried to open it.
        id: u32,
    },
    /// The database is damaged and cannot be rebuilt.
    #[error("{file} is damaged: {what}. Move the directory away; the node then recovers from the others")]
    Damaged {
        /// The database.
        file: PathBuf,
        /// The damaged record, and how the damage shows.
        what: String,
    },
    /// It was written by another version of this program.
    #[error(
        "{file} has format {found}, and this program reads format {expected}{}; nothing was changed",
        if .found > .expected {
            " and earlier ones: start the newer version of Synod that wrote it; or move the directory away, and the node \
             gets all from the others"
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
    #[error("{file}: {why}; free space on its disk")]
    NoRoom {
        /// The database.
        file: PathBuf,
        /// The message of the system or of SQLite.
        why: String,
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
