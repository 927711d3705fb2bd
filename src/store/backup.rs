//! Backups: the replicated state machine at one log index, the [leaderless state](synod_protocol::leaderless) and the
//! [unreplicated state](synod_protocol::unreplicated), in one file, from which a new cluster can be restored.
//!
//! # Format
//!
//! A backup is written and read in one pass, so it can go through a pipe, and it may be compressed with gzip. It starts
//! with `synodBK` and a version byte. Chunks follow whose checksums cover all earlier chunks
//! (`protocol::service::chunks`). The first byte of each gives its content:
//!
//! | byte | content |
//! |---|---|
//! | 0 | rows of the state machine, as in a snapshot file |
//! | 1 | leaderless rows, in postcard; from version 3, also the times of the decisions and the retired prefixes |
//! | 2 | the [`Head`], in postcard; it comes last, so a truncated backup is rejected |
//! | 3 | from version 4: one [`Part`] of a node's unreplicated state, in postcard |
//!
//! Version 1 has only the state machine's chunks, without that byte. They follow seven little-endian 64-bit numbers:
//! generation, epoch, revision, time, the position and hash at which the chunks end, and a checksum.

mod offline;
mod reader;
mod restoring;
#[cfg(test)]
mod tests;
mod writer;

use std::io;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use synod_protocol::leaderless::Row;
use synod_protocol::service::Services;
use synod_protocol::service::reply::Position;
use synod_protocol::unreplicated::Part;

pub use self::offline::from_directory;
pub(crate) use self::offline::replay;
pub use self::reader::{look, read, read_contents};
pub(crate) use self::restoring::first_snapshot;
pub use self::restoring::{RestoreOptions, Restored, node_of, restore, restore_nodes, restore_with};
pub use self::writer::Writer;
use super::StoreError;
use super::verify::VerifyError;

const MAGIC: [u8; 7] = *b"synodBK";
/// The version of the format.
pub const VERSION: u8 = 4;

// The chunk kinds. A chunk's first byte gives its kind.
const STATE: u8 = 0;
const LEADERLESS: u8 = 1;
const HEAD: u8 = 2;
const UNREPLICATED: u8 = 3;

/// The path that stands for stdin or stdout.
pub const STDIO: &str = "-";

/// The encoded [`Head`]: generation, position, seconds since 1970, `has_leaderless` and `may_be_stale`. From version 4,
/// `missing_members` and `lacks_accounts` follow it.
type StoredHead = (u64, Position, i64, bool, bool);

/// Everything in a backup.
#[derive(Debug)]
pub struct Contents {
    /// The metadata.
    pub head: Head,
    /// The replicated state machine.
    pub state: Services,
    /// The Paxos instances, quorum registers and eventual posts.
    pub leaderless: Vec<Row>,
    /// The overlays' keys and the accounts.
    pub unreplicated: Vec<Part>,
}

/// The metadata of a backup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Head {
    /// The generation of the cluster.
    pub generation: u64,
    /// The last entry of the log that the state contains.
    pub at: Position,
    /// When the backup was begun, by the clock of the machine that wrote the file.
    pub time: Timestamp,
    /// Whether it includes Paxos instances, quorum registers and the eventual board.
    pub has_leaderless: bool,
    /// Whether it was read from one node, which may have missed acknowledged writes.
    pub may_be_stale: bool,
    /// The numbers of the members whose overlay keys and accounts could not be read; `None` if no member's were read.
    pub missing_members: Option<Vec<u32>>,
    /// Whether the accounts were left out, because no reading of them was consistent.
    pub lacks_accounts: bool,
    bytes: u64,
}

/// Why a backup cannot be written, read or restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is not a backup, or has a later format version.
    #[error("{0} is not a backup that this version of synod can read; it may be from a newer release")]
    Foreign(PathBuf),
    /// The file is corrupt.
    #[error("{file} is corrupt: {what}")]
    Damaged {
        /// The file.
        file: PathBuf,
        /// The kind and location of the corruption.
        what: String,
    },
    /// The target directories cannot be used for a new cluster.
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
    /// The directory to back up belongs to no node, or is in use.
    #[error(transparent)]
    Source(#[from] VerifyError),
    /// The file is intact, but holds the state of a cluster whose version is later than this release's.
    #[error("{0} has the format of a newer release of synod; read it with that release")]
    Newer(PathBuf),
}

impl Head {
    /// The size of the file without compression.
    #[must_use]
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }
}

fn io_error(path: &Path) -> impl Fn(io::Error) -> BackupError {
    move |source| BackupError::Io { path: path.to_owned(), source }
}
