//! The thread that writes the decided files after the driver has persisted the learned values, and then responds to the
//! calls that wait for those files.
//!
//! A call that chooses a value returns only once this node's decided file exists, so that the user finds the file
//! immediately. But syncing the two files costs more than choosing the value. The writer is therefore rate-limited by a
//! token bucket of [`BURST`] files, refilled at [`PER_SECOND`] files per second. Above that rate it responds
//! immediately, and writes the files once no job has arrived for [`QUIET`]. No data is at risk: the files are derived
//! from the database.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use synod_base::{error, warn};
use synod_protocol::types::Instance;
use synod_store::decided_files::{DecidedFiles, Line};

const BURST: f64 = 64.0;
const PER_SECOND: f64 = 20.0;
const QUIET: Duration = Duration::from_millis(20);
/// The writer writes this many files of the backlog, and then looks for new jobs, whose answers may wait.
const CHUNK: usize = 4;

/// What the driver hands over after a batch.
pub(crate) struct Job {
    /// The changes of files, in order.
    pub(crate) tasks: Vec<Task>,
    /// Runs after the tasks, and answers the clients of the batch.
    pub(crate) then: Box<dyn FnOnce() + Send>,
}

pub(crate) enum Task {
    Write(Line),
    Remove(Instance),
    Clear,
}

/// The driver's end of the queue of jobs. Dropping it waits until all files are written, and ends the thread.
pub(crate) struct FileWriter {
    jobs: Option<Sender<Job>>,
    pending: Arc<AtomicUsize>,
    thread: Option<JoinHandle<()>>,
}

impl FileWriter {
    pub(crate) fn start(files: DecidedFiles, name: String) -> io::Result<Self> {
        let (jobs, queue) = channel();
        let pending = Arc::new(AtomicUsize::new(0));
        let writer_thread = WriterThread {
            files,
            backlog: Vec::new(),
            allowance: BURST,
            since: Instant::now(),
            pending: pending.clone(),
            failing: false,
        };
        let thread = thread::Builder::new().name(name).spawn(move || writer_thread.run(&queue))?;
        Ok(Self { jobs: Some(jobs), pending, thread: Some(thread) })
    }

    pub(crate) fn hand_over(&self, job: Job) {
        self.pending.fetch_add(job.tasks.len(), Ordering::Relaxed);
        let sent = self.jobs.as_ref().map(|jobs| jobs.send(job));
        if !matches!(sent, Some(Ok(()))) {
            // The answers in the job are dropped with it, so the clients learn that the node stopped.
            error!("the writer thread for decided files has exited");
        }
    }

    /// How many files still have to be written or removed.
    pub(crate) fn pending(&self) -> usize {
        self.pending.load(Ordering::Relaxed)
    }
}

impl Drop for FileWriter {
    fn drop(&mut self) {
        drop(self.jobs.take());
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            error!("the writer thread for decided files panicked");
        }
    }
}

struct WriterThread {
    files: DecidedFiles,
    /// Lines whose files still have to be written.
    backlog: Vec<Line>,
    allowance: f64,
    since: Instant,
    pending: Arc<AtomicUsize>,
    /// Whether the last write failed. Only the first failure of a series is logged.
    failing: bool,
}

impl WriterThread {
    fn run(mut self, queue: &Receiver<Job>) {
        loop {
            let job = if self.backlog.is_empty() {
                queue.recv().map_err(|_| RecvTimeoutError::Disconnected)
            } else {
                queue.recv_timeout(QUIET)
            };
            match job {
                Ok(job) => self.work(job),
                Err(RecvTimeoutError::Timeout) => {
                    let mut next = Err(RecvTimeoutError::Timeout);
                    while !self.backlog.is_empty() && next.is_err() && self.write_some(CHUNK) {
                        next = queue.recv_timeout(Duration::ZERO);
                    }
                    if let Ok(job) = next {
                        self.work(job);
                    }
                }
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        while !self.backlog.is_empty() && self.write_some(CHUNK) {}
    }

    fn work(&mut self, job: Job) {
        let mut lines = 0;
        for task in job.tasks {
            match task {
                Task::Write(line) => {
                    lines += 1;
                    self.backlog.push(line);
                }
                Task::Remove(instance) => self.remove(&instance),
                Task::Clear => self.clear(),
            }
        }
        self.allowance = (self.allowance + self.since.elapsed().as_secs_f64() * PER_SECOND).min(BURST);
        self.since = Instant::now();
        if lines > 0 && self.backlog.len() == lines && self.allowance >= lines as f64 {
            self.allowance -= lines as f64;
            self.write_some(lines);
        }
        (job.then)();
    }

    fn remove(&mut self, instance: &Instance) {
        let queued = self.backlog.len();
        self.backlog.retain(|line| line.instance != *instance);
        if let Err(error) = self.files.remove(instance) {
            warn!("cannot remove the decided file of '{instance}': {error}");
        }
        self.pending.fetch_sub(queued - self.backlog.len() + 1, Ordering::Relaxed);
    }

    fn clear(&mut self) {
        self.pending.fetch_sub(self.backlog.len() + 1, Ordering::Relaxed);
        self.backlog.clear();
        if let Err(error) = self.files.clear() {
            warn!("cannot remove the decided files: {error}");
        }
    }

    /// Writes the first `most` files of the backlog. Returns `false` if that failed and must be repeated later.
    fn write_some(&mut self, most: usize) -> bool {
        let count = self.backlog.len().min(most);
        match self.files.write(&self.backlog[..count]) {
            Ok(()) => {
                self.backlog.drain(..count);
                self.pending.fetch_sub(count, Ordering::Relaxed);
                self.failing = false;
                true
            }
            Err(error) => {
                if !self.failing {
                    warn!("cannot write the decided files: {error}; will retry");
                }
                self.failing = true;
                false
            }
        }
    }
}
