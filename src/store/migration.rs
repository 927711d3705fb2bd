//! Migrates a database of an older format to the current one, without putting its data at risk.
//!
//! 1. Convert the source into a new file (`store::conversion`), and sync that file. The source is only read.
//! 2. Reopen the copy and verify it against the source ([`check`]). If that fails, delete the copy and refuse to start.
//! 3. Checkpoint the source, so that it is a single file, and link it into `before-upgrade/` together with its seal,
//!    its state files and the file `cluster`.
//! 4. Rename the copy to `node.db`.
//!
//! The rename is the only step that changes what a node loads. After a crash before it, either release can open the
//! directory; after it, the current one can. The original is deleted once the node has voted again.

mod check;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use log::{info, warn};
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};
use synod_protocol::types::NodeId;

use super::files::{build_database, io_error, link_or_copy, remove, sync_directory};
use super::schema::FORMAT;
use super::seal::SealRecord;
use super::{StoreError, cluster_file, conversion, snapshot_files};

/// The converted database, until it is verified.
const COPY: &str = "node.db.migrating";
/// The directory that keeps the original database, and the other files that its release needs.
const ORIGINAL: &str = "before-upgrade";

/// Whether a database of an older format is migrated. Otherwise it is refused, and nothing changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Migrate {
    Never,
    IfIntact,
    /// The next load finds the corruption. Only forced recovery does this.
    EvenIfCorrupt,
}

/// A pending migration of `dir/node.db`.
#[derive(Debug)]
pub(super) struct Migration<'a> {
    pub(super) dir: &'a Path,
    pub(super) id: NodeId,
    /// The format of the source.
    pub(super) found: i64,
    pub(super) seal: Option<&'a SealRecord>,
    pub(super) migrate: Migrate,
}

impl Migration<'_> {
    pub(super) fn run(&self, source: Connection) -> Result<(), StoreError> {
        let (file, copy) = (self.dir.join("node.db"), self.dir.join(COPY));
        let switch = |()| fs::rename(&copy, &file).map_err(|error| error.to_string());
        if let Err(why) = self.prepare(source, &copy).and_then(switch) {
            _ = remove(&copy);
            return Err(refusal(self.dir, self.found, why));
        }
        sync_directory(self.dir)?;
        let (file, found) = (file.display(), self.found);
        info!("{file}: migrated from format {found} to {FORMAT}; the original is in {ORIGINAL}/ until this node votes");
        Ok(())
    }

    /// Performs every step of the migration except the final rename. An error holds the reason for refusing the
    /// migration.
    fn prepare(&self, source: Connection, copy: &Path) -> Result<(), String> {
        let wal = self.dir.join("node.db-wal");
        let skip_checkpoint = |skip| source.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, skip);
        // Do not checkpoint an existing WAL on close, so that a refused migration leaves the files byte for byte
        // unchanged.
        skip_checkpoint(fs::metadata(&wal).is_ok_and(|wal| wal.len() > 0)).map_err(|error| error.to_string())?;
        if self.migrate == Migrate::Never {
            return Err("a new directory was expected; start the node without --new".to_owned());
        }

        build_database(copy, |new| conversion::convert(&source, new, self.found))
            .map_err(|error| format!("cannot write the copy, which needs as much free space as node.db: {error}"))?;
        self.verify(&source, copy).map_err(|error| format!("cannot verify the copy: {error}"))??;

        skip_checkpoint(false)
            .and_then(|_| source.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(())))
            .and_then(|()| source.close().map_err(|(_, error)| error))
            .map_err(|error| format!("cannot checkpoint the original: {error}"))?;
        // SQLite deletes the WAL when the last connection closes, so a remaining WAL means that another program has the
        // database open. Stop here, or SQLite would apply that WAL to the new database.
        if wal.exists() {
            return Err("another program has node.db open; close it and start again".to_owned());
        }
        self.keep_original().map_err(|error| format!("cannot keep the original: {error}"))
    }

    fn verify(&self, source: &Connection, copy: &Path) -> rusqlite::Result<Result<(), String>> {
        let copy = Connection::open_with_flags(copy, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        if let Some(table) = check::differing_table(source, &copy)? {
            return Ok(Err(format!("table {table} of the copy differs from the original")));
        }
        Ok(match check::mismatch(source, &copy, self)? {
            Some(why) if self.migrate != Migrate::EvenIfCorrupt => Err(why),
            _ => Ok(()),
        })
    }

    fn keep_original(&self) -> Result<(), StoreError> {
        let original = self.dir.join(ORIGINAL);
        // Recreate the directory. An interrupted migration may have left one behind, which is out of date if the older
        // release has run since.
        remove_directory(&original).and_then(|()| fs::create_dir(&original)).map_err(io_error(&original))?;
        link_or_copy(&self.dir.join("node.db"), &original.join("node.db"))?;
        // A hard link is enough for a state file: the file is append-only, so the state that the original database
        // references never changes.
        for (_, state) in snapshot_files::files(self.dir).map_err(io_error(self.dir))? {
            link_or_copy(&state, &original.join(state.file_name().unwrap_or_default()))?;
        }
        // Copy these files instead of linking them, because the seal is overwritten in place.
        for name in ["seal", cluster_file::FILE] {
            let (file, kept) = (self.dir.join(name), original.join(name));
            if file.exists() {
                fs::copy(&file, &kept).and_then(|_| File::open(&kept)?.sync_all()).map_err(io_error(&kept))?;
            }
        }
        sync_directory(&original)?;
        sync_directory(self.dir)
    }
}

/// The error for a migration that changed nothing.
pub(super) fn refusal(dir: &Path, found: i64, why: String) -> StoreError {
    StoreError::Migration { file: dir.join("node.db"), found, why }
}

/// The reason for refusing a corrupt source, with what to do about it.
pub(super) fn corruption_message(what: &str) -> String {
    format!(
        "it is corrupt ({what}). Start the previous release so that its peers repair it, or move the directory away and \
         let the node recover from its peers; without peers, 'synod recover' keeps what is intact"
    )
}

/// Whether the directory still holds the original of a migration.
pub(super) fn has_original(dir: &Path) -> bool {
    dir.join(ORIGINAL).exists()
}

/// Deletes the pre-migration database. Once the node has voted, restoring that database would make it break a promise.
pub(super) fn discard_original(dir: &Path) {
    let original = dir.join(ORIGINAL);
    if let Err(error) = remove_directory(&original) {
        warn!("cannot delete {}, which is now out of date and must not be restored: {error}", original.display());
    }
}

fn remove_directory(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
