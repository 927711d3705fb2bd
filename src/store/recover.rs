//! Forced recovery of a stopped node's data directory: at an administrator's request, gives up the data that cannot be
//! recovered.

mod new_cluster;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use synod_protocol::recovery::forced::ForcedRecovery;
use synod_protocol::types::NodeId;
use tempfile::TempDir;

pub use self::new_cluster::{NewCluster, discard, new_cluster, preview_new_cluster};
use super::files::{io_error, lock};
use super::migration::Migrate;
use super::sqlite::Sqlite;
use super::verify::{VerifyError, verify};
use super::{Store, StoreError, seal, snapshot_files, vote_file};

/// Why the recovery failed.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The directory belongs to no node, or is in use.
    #[error(transparent)]
    Verify(#[from] VerifyError),
    /// The directory does not name its node.
    #[error("cannot determine which node owns {0}; move it away and start the node with an empty data directory")]
    Nobodys(PathBuf),
    /// The directory cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The system has no random numbers.
    #[error("cannot get a random number: {0}")]
    Random(getrandom::Error),
    /// The state of the directory or an option rules out the recovery.
    #[error("{0}")]
    Refused(String),
}

/// The data loss that a forced recovery would accept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Preview {
    /// The node that owns the directory.
    pub id: NodeId,
    /// The data that would be lost or may be wrong afterwards, one sentence each; empty if there is no loss.
    pub losses: Vec<String>,
}

/// Examines a directory like [`Plan::of`] but leaves it unchanged: it works on a copy.
///
/// # Errors
/// The directory belongs to no node, is in use, or cannot be read or copied.
pub fn look(dir: &Path, seal_dir: Option<&Path>) -> Result<Preview, RecoverError> {
    let id = owner(dir, seal_dir)?;
    let (copy, seals) = copy_to_temp_dir(dir, id, seal_dir)?;
    let plan = Plan::open(copy.path(), id, seals.as_deref())?;
    Ok(Preview { id, losses: plan.losses().to_vec() })
}

/// The subdirectory of the temporary copy that receives the seal, if the node keeps its seal outside its data
/// directory.
const SEALS: &str = "seals";

/// Copies all files that hold the node's persistent state. Returns the copy, and its seal directory.
pub(super) fn copy_to_temp_dir(
    dir: &Path,
    id: NodeId,
    seal_dir: Option<&Path>,
) -> Result<(TempDir, Option<PathBuf>), StoreError> {
    // A directory without a lock file was never in use.
    let _lock = if dir.join("lock").exists() { Some(lock(dir, Duration::ZERO)?) } else { None };
    let copy = tempfile::tempdir().map_err(io_error(&std::env::temp_dir()))?;
    copy_state(dir, id, seal_dir, copy.path())?;
    let seals = seal_dir.map(|_| copy.path().join(SEALS));
    Ok((copy, seals))
}

/// The files in a directory that hold persistent state, the seal last.
fn state_files(dir: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let mut files = ["node.db.new", "node.db", "node.db-wal", vote_file::FILE, super::cluster_file::FILE, "founders"]
        .map(|name| dir.join(name))
        .to_vec();
    files.extend(snapshot_files::files(dir).map_err(io_error(dir))?.into_iter().map(|(_, file)| file));
    Ok(files.into_iter().chain([dir.join("seal")]).filter(|file| file.exists()).collect())
}

/// Copies the state files and the seal into `copy`, and returns the new paths.
fn copy_state(dir: &Path, id: NodeId, seal_dir: Option<&Path>, copy: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let copy_file = |from: PathBuf| {
        let to = copy.join(from.file_name().unwrap_or_default());
        fs::copy(&from, &to).map(|_| to).map_err(io_error(&from))
    };
    state_files(dir)?.into_iter().map(copy_file).chain(seal::copy_into(copy, dir, id, seal_dir).transpose()).collect()
}

fn owner(dir: &Path, seal_dir: Option<&Path>) -> Result<NodeId, RecoverError> {
    let id = verify(dir, seal_dir)?.id.ok_or_else(|| RecoverError::Nobodys(dir.to_owned()))?;
    seal::check_location(dir, id, seal_dir)?;
    Ok(id)
}

/// A prepared forced recovery. It keeps the directory locked.
#[derive(Debug)]
pub struct Plan {
    id: NodeId,
    store: Sqlite,
    forced: ForcedRecovery,
    at: String,
}

impl Plan {
    /// Examines a directory. New corruption is recorded as at a start; no data is discarded.
    ///
    /// # Errors
    /// The directory belongs to no node, is in use, or cannot be read.
    pub fn of(dir: &Path, seal_dir: Option<&Path>) -> Result<Self, RecoverError> {
        Self::open(dir, owner(dir, seal_dir)?, seal_dir)
    }

    fn open(dir: &Path, id: NodeId, seal_dir: Option<&Path>) -> Result<Self, RecoverError> {
        let mut store = Sqlite::open_migrating(dir, id, seal_dir, Migrate::EvenIfCorrupt)?;
        let at = crate::local_time();
        let forced = store.load()?.give_up(&at, getrandom::u64().map_err(RecoverError::Random)?);
        Ok(Self { id, store, forced, at })
    }

    /// The node that owns the directory.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// The data that would be lost or may be wrong afterwards, one sentence each; empty if there is no loss.
    #[must_use]
    pub fn losses(&self) -> &[String] {
        &self.forced.losses
    }

    /// Accepts the losses, and records that an operator did so.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn carry_out(mut self) -> Result<(), StoreError> {
        self.store.write(&self.forced.records, &self.at, true)
    }
}
