//! The threads that encode, compress and send large deferred replies, so that the driver is not delayed by that work.
//!
//! The pool is deliberately small, to bound memory use. One change can complete thousands of watches. A result that
//! waits in the queue shares its values with the node's state, but an encoded result is a full copy. A watch's replay
//! is also built here, because even its rows are large.

use std::sync::LazyLock;

use log::warn;
use rayon::{ThreadPool, ThreadPoolBuilder};

const THREADS: usize = 2;

/// The thread pool. It starts with the first large reply, and all nodes in the process share it.
static POOL: LazyLock<Option<ThreadPool>> = LazyLock::new(|| {
    let builder = ThreadPoolBuilder::new().num_threads(THREADS).thread_name(|number| format!("encoder-{number}"));
    builder.build().inspect_err(|error| warn!("cannot start the threads for large replies: {error}")).ok()
});

/// Queues a job, which must not panic. Runs it at once if this thread belongs to the pool, or if the pool could not be
/// started.
pub(super) fn spawn(job: impl FnOnce() + Send + 'static) {
    match &*POOL {
        Some(pool) if pool.current_thread_index().is_none() => pool.spawn_fifo(job),
        _ => job(),
    }
}
