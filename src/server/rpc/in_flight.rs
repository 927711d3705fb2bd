//! Counts the client calls in flight, so that a stopping node can refuse new ones and finish the others.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use synod_api::method::{Role, State};

use super::methods::Method;

#[derive(Default)]
pub(crate) struct InFlight {
    calls: AtomicUsize,
    is_draining: AtomicBool,
}

/// A call is in flight until this is dropped.
pub(super) struct Admitted(Arc<InFlight>);

impl InFlight {
    /// Registers a call as in flight. Returns `None` if the node is shutting down and refuses the call. Clients
    /// find the other nodes with public methods about the process, so a stopping node still serves those.
    pub(super) fn admit(self: &Arc<Self>, method: &Method) -> Option<Admitted> {
        // Increment the count before reading the draining flag. Then either this call sees the flag, or the draining
        // thread sees this call.
        self.calls.fetch_add(1, SeqCst);
        let admitted = Admitted(Arc::clone(self));
        let is_discovery = || method.role == Role::Reader && method.behavior.uses_any(&[State::Process]);
        (!self.is_draining() || is_discovery()).then_some(admitted)
    }

    pub(crate) fn start_draining(&self) {
        self.is_draining.store(true, SeqCst);
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.is_draining.load(SeqCst)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.calls.load(SeqCst) == 0
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.0.calls.fetch_sub(1, SeqCst);
    }
}
