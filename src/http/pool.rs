//! The thread pool that serves requests.
//!
//! A few threads take jobs in order; more would only add context switches. A call may block its thread, however, for
//! example on the disk or while a secret is hashed. A thread that is known to be blocked ([`Pool::while_blocked`]) does
//! not count towards the few, and the pool grows if no thread makes progress. Connections that are only waiting are
//! parked in the [`Poller`](super::poller).

use std::collections::VecDeque;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::time::Duration;

use crate::sync::{Condvar, Instant, Mutex, MutexGuard, thread};

/// The maximum number of threads, and therefore of calls that can block at once. Further calls wait in the queue.
const MAX_THREADS: usize = 1024;
/// The number of working threads while none is blocked.
const WORKERS: usize = 4;
/// The most threads that start at once when all others are blocked.
const MAX_GROWTH: usize = 32;
/// If no thread takes a queued job for this long, the pool assumes that all threads are blocked, and adds threads.
const STALL: Duration = Duration::from_millis(1);
/// How long an idle thread waits before it exits.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3);

struct Job {
    run: Box<dyn FnOnce() + Send>,
    /// Whether the job is expected to block. Its thread then does not count against [`WORKERS`].
    is_blocking: bool,
}

/// The threads and the job queue.
#[derive(Default)]
pub(super) struct Pool {
    state: Mutex<State>,
    /// Notified to wake an idle thread, and at shutdown.
    work: Condvar,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<Job>,
    threads: usize,
    /// The number of idle threads.
    idle: usize,
    /// The number of wake-ups that no thread has consumed yet.
    wakeups: usize,
    /// The number of threads that run a blocking job or are blocked.
    blocking: usize,
    /// The sequence number for the name of the next thread.
    next_thread: u64,
    /// The last time that a thread took a job, the first job was queued, or [`Pool::grow_if_stalled`] added threads.
    last_progress: Option<Instant>,
    has_ended: bool,
}

impl Pool {
    /// Runs a job on a worker thread. Returns `true` if all workers are busy and the job has to wait. The caller must
    /// then ensure that [`Pool::grow_if_stalled`] is called soon.
    #[must_use]
    pub(super) fn run(self: &Arc<Self>, run: Box<dyn FnOnce() + Send>) -> bool {
        let mut state = self.state.lock();
        state.jobs.push_back(Job { run, is_blocking: false });
        if state.threads - state.idle < WORKERS + state.blocking {
            self.wake_or_spawn(&mut state);
            return false;
        }
        if state.jobs.len() == 1 {
            state.last_progress = Some(Instant::now());
        }
        true
    }

    /// Runs a job that will block, in an additional thread.
    pub(super) fn spawn_blocking(self: &Arc<Self>, run: Box<dyn FnOnce() + Send>) {
        let mut state = self.state.lock();
        state.jobs.push_front(Job { run, is_blocking: true });
        self.wake_or_spawn(&mut state);
    }

    /// Runs a blocking operation within a job, and lets another thread work meanwhile.
    pub(super) fn while_blocked<T>(self: &Arc<Self>, run: impl FnOnce() -> T) -> T {
        struct Blocked<'a>(&'a Pool);
        impl Drop for Blocked<'_> {
            fn drop(&mut self) {
                self.0.state.lock().blocking -= 1;
            }
        }
        let mut state = self.state.lock();
        state.blocking += 1;
        let _blocked = Blocked(self);
        if !state.jobs.is_empty() {
            self.wake_or_spawn(&mut state);
        }
        drop(state);
        run()
    }

    /// Adds threads if jobs are queued and no thread has taken a job for [`STALL`]. Returns `true` while jobs are
    /// queued, in which case the caller must call this method again soon.
    pub(super) fn grow_if_stalled(self: &Arc<Self>) -> bool {
        let mut state = self.state.lock();
        let waiting = state.jobs.len();
        if waiting > 0 && state.last_progress.is_none_or(|last| last.elapsed() >= STALL) {
            state.last_progress = Some(Instant::now());
            for _ in 0..waiting.min(MAX_GROWTH) {
                self.wake_or_spawn(&mut state);
            }
        }
        waiting > 0
    }

    /// Ends all threads when no job is left.
    pub(super) fn end(&self) {
        self.state.lock().has_ended = true;
        self.work.notify_all();
    }

    /// Wakes an idle thread, or starts another one.
    fn wake_or_spawn(self: &Arc<Self>, state: &mut State) {
        if state.idle > 0 {
            state.idle -= 1;
            state.wakeups += 1;
            self.work.notify_one();
            return;
        }
        if state.threads >= MAX_THREADS {
            return;
        }
        let pool = Arc::clone(self);
        let name = format!("http-{}", state.next_thread);
        match thread::Builder::new().name(name).spawn(move || pool.work()) {
            Ok(_) => {
                state.next_thread += 1;
                state.threads += 1;
            }
            Err(error) => {
                log::warn!("http: cannot start a thread: {error}");
                if state.threads == 0 {
                    // No thread will ever take these jobs; dropping them closes their connections.
                    state.jobs.clear();
                }
            }
        }
    }

    fn work(&self) {
        let mut state = self.state.lock();
        loop {
            while let Some(Job { run, is_blocking }) = state.jobs.pop_front() {
                state.last_progress = Some(Instant::now());
                state.blocking += usize::from(is_blocking);
                MutexGuard::unlocked(&mut state, || {
                    // Unwind safe: any data that a job changes is either owned by the job or protected by a lock.
                    if panic::catch_unwind(AssertUnwindSafe(run)).is_err() {
                        log::error!("http: a connection handler panicked; this is a bug");
                    }
                });
                state.blocking -= usize::from(is_blocking);
            }
            state.idle += 1;
            self.work.wait_while_for(&mut state, |state| state.wakeups == 0 && !state.has_ended, IDLE_TIMEOUT);
            if state.wakeups == 0 {
                state.idle -= 1;
                state.threads -= 1;
                return;
            }
            state.wakeups -= 1;
        }
    }
}
