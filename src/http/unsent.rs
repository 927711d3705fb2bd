//! Counts the memory of the replies that wait for slow clients, in all servers of the process.

use std::sync::atomic::{AtomicUsize, Ordering};

static BYTES: AtomicUsize = AtomicUsize::new(0);

/// The bytes of all replies that are encoded, but that their clients have not read yet.
pub fn unsent_bytes() -> usize {
    BYTES.load(Ordering::Relaxed)
}

/// Adds a number of bytes to [`unsent_bytes`] until it is dropped.
pub(super) struct Unsent(usize);

impl Unsent {
    pub(super) fn new(bytes: usize) -> Self {
        BYTES.fetch_add(bytes, Ordering::Relaxed);
        Self(bytes)
    }
}

impl Drop for Unsent {
    fn drop(&mut self) {
        BYTES.fetch_sub(self.0, Ordering::Relaxed);
    }
}
