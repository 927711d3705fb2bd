//! The threads that encode, compress and send large deferred replies, so that the driver does not.
//!
//! There are few of them: one change can complete thousands of watches, and a queued result shares its values with the
//! state, while an encoded one is a copy.

use std::sync::LazyLock;

use rayon::{ThreadPool, ThreadPoolBuilder};
use synod_base::warn;

const THREADS: usize = 2;

/// Started for the first large reply, and shared by the nodes of a process.
static POOL: LazyLock<Option<ThreadPool>> = LazyLock::new(|| {
    let builder = ThreadPoolBuilder::new().num_threads(THREADS).thread_name(|number| format!("encoder-{number}"));
    builder.build().inspect_err(|error| warn!("cannot start the threads for large replies: {error}")).ok()
});

/// Queues a job, which must not panic. Runs it in this thread if the pool could not be started.
pub(super) fn spawn(job: impl FnOnce() + Send + 'static) {
    match &*POOL {
        Some(pool) => pool.spawn_fifo(job),
        None => job(),
    }
}
