//! Interactive calls: a spinner shows progress, and Ctrl-C cancels the wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressFinish};
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::rpc::client::{CallError, Client};

use crate::port::Port;

/// The delay before the spinner appears.
const SPINNER_DELAY: Duration = Duration::from_secs(1);

/// The wait for one response, which may take several calls.
pub(crate) struct Wait {
    interrupted: Arc<AtomicBool>,
    began: Instant,
    /// It is drawn only if stderr is a terminal, and erased when the wait ends.
    spinner: Option<ProgressBar>,
}

impl Wait {
    /// Begins a wait that ends when the flag is set.
    pub(crate) fn until(interrupted: &Arc<AtomicBool>) -> Self {
        Self { interrupted: interrupted.clone(), began: Instant::now(), spinner: None }
    }

    /// Calls a node.
    pub(crate) fn call<P: Serialize, T: DeserializeOwned>(
        &mut self,
        (port, client): (Port, &Client),
        method: &str,
        params: &P,
    ) -> Result<T, CallError> {
        client.call_while(method, params, || self.keep_waiting(port))
    }

    /// Whether the spinner has appeared.
    pub(crate) const fn is_shown(&self) -> bool {
        self.spinner.is_some()
    }

    /// Updates the spinner for this node. Returns `false` after Ctrl-C.
    pub(crate) fn keep_waiting(&mut self, port: Port) -> bool {
        let waited = self.began.elapsed();
        if waited >= SPINNER_DELAY {
            let new = || ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear);
            let spinner = self.spinner.get_or_insert_with(new);
            spinner.set_message(format!("waiting for node {port} ({} s); Ctrl-C to cancel", waited.as_secs()));
            spinner.tick();
        }
        !self.interrupted.load(Ordering::Relaxed)
    }
}
