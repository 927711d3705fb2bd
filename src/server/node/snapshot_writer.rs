//! Writes each snapshot in a short-lived thread of its own. Snapshots are slow and rare, and at most one is written at
//! a time.

use std::io;
use std::sync::Arc;
use std::thread;

#[cfg(target_os = "linux")]
use rustix::process::setpriority_process;
use synod_base::warn;
use synod_protocol::log::entries::Compacted;
use synod_protocol::log::state::Snapshot;
use synod_protocol::strong::snapshots::Due;
use synod_protocol::types::NodeId;
use synod_store::{StateWriter, StoreError};

use super::combining_queue::CombiningQueue;
use super::input::Input;

/// How far these threads stand back: they get a tenth of what the others get.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 10;

/// Work for which no client waits.
pub type Job = Box<dyn FnOnce() + Send>;

/// Starts a job in the background.
pub(crate) type Spawn = Box<dyn Fn(Job) -> io::Result<()> + Send>;

/// The driver's end.
pub(crate) struct SnapshotWriter {
    spawn: Spawn,
    inputs: Arc<CombiningQueue>,
}

impl SnapshotWriter {
    pub(crate) const fn new(spawn: Spawn, inputs: Arc<CombiningQueue>) -> Self {
        Self { spawn, inputs }
    }

    /// Writes the state of a snapshot, and reports to the driver by an input.
    pub(crate) fn write(&self, due: Due, write: StateWriter) {
        let (own, inputs) = (due.clone(), self.inputs.clone());
        let run = move || {
            let written = match write(own.state()) {
                Err(error @ StoreError::NoRoom { .. }) => {
                    warn!("cannot write a snapshot: {error}");
                    None
                }
                // After another error the store tries to write the state itself. If it fails too, the node stops.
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

    /// Drops the last copy of an old state, and the entries since: this visits all that has changed, and clients would
    /// wait for it.
    pub(crate) fn free(&self, old: Option<Snapshot>, entries: Compacted) {
        // Without a thread the closure is dropped here, and the copy with it.
        _ = (self.spawn)(Box::new(move || drop((old, entries))));
    }
}

/// Runs each job in a thread of low priority.
pub(crate) fn in_threads(id: NodeId) -> Spawn {
    Box::new(move |run| {
        let run = move || {
            // On Linux each thread has a priority of its own. Elsewhere this would change the whole process.
            #[cfg(target_os = "linux")]
            if let Err(error) = setpriority_process(None, NICENESS) {
                synod_base::debug!("cannot lower the priority of the snapshot thread: {error}");
            }
            run();
        };
        thread::Builder::new().name(format!("{id} snapshot")).spawn(run).map(|_| ())
    })
}
