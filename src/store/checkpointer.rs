//! Runs WAL checkpoints in a background thread, which copies SQLite's write-ahead log into the database while the store
//! keeps writing.
//!
//! A checkpoint takes tens of milliseconds, which would add to client latency. So a thread with its own connection does
//! most of the work. The store then checkpoints the few pages written meanwhile itself; only after that can SQLite
//! restart the write-ahead log from the beginning.

use std::path::Path;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

use rusqlite::Connection;
use rusqlite::config::DbConfig;

use super::files::open_database;

/// Whether a checkpoint was complete.
type CheckpointResult = rusqlite::Result<bool>;

/// Runs a checkpoint in this mode. It is incomplete if another connection still reads an older state, or holds a lock.
pub(super) fn checkpoint(connection: &Connection, mode: &str) -> CheckpointResult {
    connection.query_row(&format!("PRAGMA wal_checkpoint({mode})"), [], |row| {
        let (is_busy, frames, copied): (bool, i64, i64) = row.try_into()?;
        Ok(!is_busy && frames == copied)
    })
}

/// The handle of the checkpoint thread.
#[derive(Debug)]
pub(super) struct Checkpointer {
    /// The channel for checkpoint requests. Setting this field to `None` stops the thread.
    requests: Option<SyncSender<()>>,
    outcomes: Receiver<CheckpointResult>,
    thread: Option<JoinHandle<()>>,
    /// Whether a checkpoint is running, or the store has not taken its outcome yet.
    is_busy: bool,
    outcome: Option<CheckpointResult>,
}

impl Checkpointer {
    /// Opens a second connection to this database.
    pub(super) fn open(file: &Path) -> rusqlite::Result<Self> {
        let connection = connect(file)?;
        let (requests, requested) = sync_channel(1);
        let (report, outcomes) = sync_channel(1);
        let run = move || {
            while requested.recv().is_ok() {
                let outcome = checkpoint(&connection, "PASSIVE");
                if report.send(outcome).is_err() {
                    break;
                }
            }
        };
        // If there is no background thread, the store runs all checkpoints itself. A simulation starts no thread, so
        // that it stays deterministic.
        let spawn = || thread::Builder::new().name("checkpointer".to_owned()).spawn(run).ok();
        let thread = synod_base::clock::virtual_time().is_none().then(spawn).flatten();
        Ok(Self { requests: Some(requests), outcomes, thread, is_busy: false, outcome: None })
    }

    /// Starts a checkpoint. `false` if the thread is busy, missing, or its last outcome was not taken yet.
    pub(super) fn begin(&mut self) -> bool {
        let begins = !self.is_busy && self.requests.as_ref().is_some_and(|requests| requests.send(()).is_ok());
        self.is_busy |= begins;
        begins
    }

    /// Whether a checkpoint has ended and its outcome waits to be taken.
    pub(super) fn has_ended(&mut self) -> bool {
        if self.is_busy && self.outcome.is_none() {
            self.outcome = self.outcomes.try_recv().ok();
        }
        self.outcome.is_some()
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.is_busy
    }

    /// Waits for the running checkpoint, if any, and takes its outcome.
    pub(super) fn finish(&mut self) -> CheckpointResult {
        if !std::mem::take(&mut self.is_busy) {
            return Ok(false);
        }
        // If the thread panicked, the store repeats the checkpoint itself.
        self.outcome.take().or_else(|| self.outcomes.recv().ok()).unwrap_or(Ok(false))
    }
}

impl Drop for Checkpointer {
    fn drop(&mut self) {
        self.requests = None;
        if let Some(thread) = self.thread.take() {
            _ = thread.join();
        }
    }
}

fn connect(file: &Path) -> rusqlite::Result<Connection> {
    let connection = open_database(file)?;
    // Skip the checkpoint on close. The store's own connection is closed later, and runs the final checkpoint.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    Ok(connection)
}

#[cfg(test)]
mod tests {
    use super::super::files::assert_syncs_fully;
    use super::*;

    #[test]
    fn background_checkpoints_use_full_syncs() {
        let dir = tempfile::tempdir().unwrap();
        assert_syncs_fully(&connect(&dir.path().join("node.db")).unwrap());
    }
}
