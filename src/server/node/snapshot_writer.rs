//! Writes each snapshot in a short-lived thread of its own. Snapshots are slow and rare, and at most one is written at
//! a time.

use std::io;
use std::sync::Arc;
use std::thread;

use log::warn;
#[cfg(target_os = "linux")]
use rustix::process::setpriority_process;
use synod_protocol::log::entries::Compacted;
use synod_protocol::log::state::Snapshot;
use synod_protocol::strong::snapshots::Due;
use synod_protocol::types::NodeId;
use synod_store::{StateWriter, StoreError};

use super::combining_queue::CombiningQueue;
use super::input::Input;

/// The nice value of snapshot threads, which gives them about a tenth of a normal thread's CPU share.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 10;

/// Background work that no client waits for.
pub type Job = Box<dyn FnOnce() + Send>;

/// Starts a job in the background.
pub(crate) type Spawn = Box<dyn Fn(Job) -> io::Result<()> + Send>;

/// The driver's handle for writing snapshots in the background.
pub(crate) struct SnapshotWriter {
    spawn: Spawn,
    inputs: Arc<CombiningQueue>,
}

impl SnapshotWriter {
    pub(crate) const fn new(spawn: Spawn, inputs: Arc<CombiningQueue>) -> Self {
        Self { spawn, inputs }
    }

    /// Writes a snapshot's state in the background, and sends the driver an [`Input::StateWritten`] when it is done.
    pub(crate) fn write(&self, due: Due, write: StateWriter) {
        let (own, inputs) = (due.clone(), self.inputs.clone());
        let run = move || {
            let written = match write(own.state()) {
                Err(error @ StoreError::NoRoom { .. }) => {
                    warn!("cannot write a snapshot: {error}");
                    None
                }
                // Only a full disk is reported as a failure. After any other error, the store retries the write when it
                // installs the snapshot. If that retry fails too, the node stops.
                Ok(()) | Err(_) => Some(Box::new(own)),
            };
            // If the driver has ended, the snapshot is not needed.
            _ = inputs.send(Input::StateWritten(written));
        };
        if let Err(error) = (self.spawn)(Box::new(run)) {
            warn!("cannot start the snapshot thread: {error}; the snapshot will block the driver");
            _ = self.inputs.send(Input::StateWritten(Some(Box::new(due))));
        }
    }

    /// Drops an old snapshot and the compacted entries in the background. Freeing them takes time proportional to the
    /// changes since the snapshot, so doing it in the driver would delay clients.
    pub(crate) fn free(&self, old: Option<Snapshot>, entries: Compacted) {
        // If the spawn fails, the closure and its data are dropped here.
        _ = (self.spawn)(Box::new(move || drop((old, entries))));
    }
}

/// Runs each job in a thread of low priority.
pub(crate) fn thread_spawner(id: NodeId) -> Spawn {
    Box::new(move |run| {
        let run = move || {
            // Lower the priority only on Linux, where each thread has its own priority. On other systems the call would
            // affect the whole process.
            #[cfg(target_os = "linux")]
            if let Err(error) = setpriority_process(None, NICENESS) {
                log::debug!("cannot lower the priority of the snapshot thread: {error}");
            }
            run();
        };
        thread::Builder::new().name(format!("{id} snapshot")).spawn(run).map(|_| ())
    })
}
