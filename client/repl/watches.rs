//! The watches that run in the background of an interactive shell.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use crate::console::Printer;

/// The background watches, by prefix.
#[derive(Default)]
pub(crate) struct Watches {
    /// Prints above the prompt; absent in scripts.
    pub(super) printer: Option<Arc<Mutex<Printer>>>,
    pub(super) running: BTreeMap<String, Arc<WatchFlags>>,
}

/// Flags for a watch's thread.
#[derive(Default)]
pub(super) struct WatchFlags {
    pub(super) over: AtomicBool,
    /// The cluster was restarted without its state, so the watch cursor is invalid.
    pub(super) restarted: AtomicBool,
}

impl Watches {
    pub(crate) fn set_printer(&mut self, printer: Printer) {
        match &self.printer {
            // Replace the printer inside the shared mutex, so that running watches use the new printer too.
            Some(known) => *known.lock() = printer,
            None => self.printer = Some(Arc::new(Mutex::new(printer))),
        }
    }

    /// Resets the watches after the nodes were wiped, because revisions then start from scratch.
    pub(crate) fn restart(&self) {
        self.running.values().for_each(|running| running.restarted.store(true, Ordering::Relaxed));
    }

    /// Stops the watch on this prefix, or all watches. Returns the prefixes of those that were running.
    pub(crate) fn stop(&mut self, prefix: Option<&str>) -> Vec<String> {
        let stopped: Vec<_> = match prefix {
            None => std::mem::take(&mut self.running).into_iter().collect(),
            Some(prefix) => self.running.remove_entry(prefix).into_iter().collect(),
        };
        let end = |(prefix, running): (String, Arc<WatchFlags>)| {
            let had_ended = running.over.swap(true, Ordering::Relaxed);
            (!had_ended).then_some(prefix)
        };
        stopped.into_iter().filter_map(end).collect()
    }
}

impl Drop for Watches {
    fn drop(&mut self) {
        self.running.values().for_each(|running| running.over.store(true, Ordering::Relaxed));
    }
}
