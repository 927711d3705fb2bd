//! The thread that writes the decided files after the driver has persisted the learned values, and then responds to the
//! calls that wait for those files.
//!
//! A call that chooses a value returns only once this node's decided file exists, so that the user finds it immediately
//! and this node's clients cannot outrun the writer. Between jobs the thread rebuilds the files from the decisions that
//! the node started with. A stop abandons the remaining work, and a failed write delays no response: the files are
//! derived from the database, and the next start rebuilds them.
//!
//! *Caveat*: nothing slows a proposer down for the writers of the other nodes, so the queue of a slower node can grow.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use std::{io, slice};

use synod_base::{error, warn};
use synod_protocol::types::Instance;
use synod_protocol::values::shown;
use synod_store::Decision;
use synod_store::decided_files::{DecidedFiles, Line, Rebuild};

/// How long a stopping node continues to write files.
const STOP_GRACE: Duration = Duration::from_millis(200);
/// The pause after a failed write.
const RETRY: Duration = Duration::from_millis(200);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// How many files the rebuild handles after each job, so that it finishes under load.
const REBUILD_STEPS: usize = 8;

/// What the driver hands over after a batch.
pub(crate) struct Job {
    /// The changes of files, in order.
    pub(crate) tasks: Vec<Task>,
    /// Runs after the tasks, and responds to the clients of the batch.
    pub(crate) then: Box<dyn FnOnce() + Send>,
}

pub(crate) enum Task {
    Write(Line),
    Remove(Instance),
    Clear,
}

/// The driver's end of the queue of jobs. Dropping it ends the thread. The default writes no files.
#[derive(Default)]
pub(crate) struct FileWriter {
    running: Option<(Sender<Job>, JoinHandle<()>)>,
    shared: Arc<Shared>,
}

#[derive(Default)]
struct Shared {
    /// The number of unfinished tasks, plus one during the rebuild.
    pending: AtomicUsize,
    stop_at: OnceLock<Instant>,
}

impl FileWriter {
    /// Starts the thread, which rebuilds the files from `stored` in the background.
    pub(crate) fn start(files: DecidedFiles, stored: Vec<Decision>, name: String) -> io::Result<Self> {
        let (jobs, queue) = channel();
        let shared = Arc::new(Shared { pending: AtomicUsize::new(1), stop_at: OnceLock::new() });
        let writer = WriterThread::new(files, shared.clone());
        let thread = thread::Builder::new().name(name).spawn(move || writer.run(stored, &queue))?;
        Ok(Self { running: Some((jobs, thread)), shared })
    }

    pub(crate) fn hand_over(&self, job: Job) {
        let Some((jobs, _)) = &self.running else { return (job.then)() };
        self.shared.pending.fetch_add(job.tasks.len(), Ordering::Relaxed);
        if jobs.send(job).is_err() {
            // The responses are dropped with the job, so the clients learn that the node stopped.
            error!("the writer thread for decided files has exited");
        }
    }

    /// How many files still have to be written or removed; an unfinished rebuild counts as one.
    pub(crate) fn pending(&self) -> usize {
        self.shared.pending.load(Ordering::Relaxed)
    }
}

impl Drop for FileWriter {
    fn drop(&mut self) {
        let Some((jobs, thread)) = self.running.take() else { return };
        _ = self.shared.stop_at.set(Instant::now() + STOP_GRACE);
        drop(jobs);
        if thread.join().is_err() {
            error!("the writer thread for decided files panicked");
        }
    }
}

struct WriterThread {
    files: DecidedFiles,
    /// Lines whose write failed.
    backlog: VecDeque<Line>,
    rebuild: Option<Rebuild>,
    shared: Arc<Shared>,
    /// Whether the last write failed.
    failing: bool,
    warned_at: Option<Instant>,
}

impl WriterThread {
    const fn new(files: DecidedFiles, shared: Arc<Shared>) -> Self {
        Self { files, backlog: VecDeque::new(), rebuild: None, shared, failing: false, warned_at: None }
    }

    fn run(mut self, stored: Vec<Decision>, queue: &Receiver<Job>) {
        self.begin_rebuild(stored);
        loop {
            let job = match (self.backlog.is_empty() && self.rebuild.is_none(), self.failing) {
                (true, _) => queue.recv().map_err(RecvTimeoutError::from),
                (false, true) => queue.recv_timeout(RETRY),
                (false, false) => queue.recv_timeout(Duration::ZERO),
            };
            match job {
                Ok(job) => self.work(job),
                Err(RecvTimeoutError::Timeout) => _ = self.retry_one() || self.step_rebuild(),
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        while self.retry_one() || self.step_rebuild() {}
    }

    fn begin_rebuild(&mut self, stored: Vec<Decision>) {
        let line = |decision: Decision| Line::new(decision.instance, &decision.at, &shown(&decision.value));
        match self.files.begin_rebuild(stored.into_iter().map(line)) {
            Ok(rebuild) => self.rebuild = Some(rebuild),
            Err(error) => {
                warn!("cannot rebuild the decided files: {error}");
                self.finish(1);
            }
        }
    }

    fn work(&mut self, job: Job) {
        for task in job.tasks {
            match task {
                Task::Write(line) => {
                    self.rebuild.iter_mut().for_each(|rebuild| rebuild.skip(&line.instance));
                    self.write(line);
                }
                Task::Remove(instance) => self.remove(&instance),
                Task::Clear => self.clear(),
            }
        }
        (job.then)();
        _ = (0..REBUILD_STEPS).all(|_| self.step_rebuild());
    }

    fn remove(&mut self, instance: &Instance) {
        self.rebuild.iter_mut().for_each(|rebuild| rebuild.skip(instance));
        let queued = self.backlog.len();
        self.backlog.retain(|line| line.instance != *instance);
        if let Err(error) = self.files.remove(instance) {
            warn!("cannot remove the decided file of '{instance}': {error}");
        }
        self.finish(queued - self.backlog.len() + 1);
    }

    fn clear(&mut self) {
        if let Err(error) = self.files.clear() {
            warn!("cannot remove the decided files: {error}");
        }
        let dropped = std::mem::take(&mut self.backlog).len() + usize::from(self.rebuild.take().is_some());
        self.finish(dropped + 1);
    }

    /// Writes a file or else appends it to the backlog, and returns whether it was written.
    fn write(&mut self, line: Line) -> bool {
        let is_written = !self.must_stop() && self.succeeded(self.files.write(slice::from_ref(&line))).is_some();
        if is_written {
            self.finish(1);
        } else {
            self.backlog.push_back(line);
        }
        is_written
    }

    fn retry_one(&mut self) -> bool {
        self.backlog.pop_front().is_some_and(|line| self.write(line))
    }

    /// Advances the rebuild by one file, and returns whether it did.
    fn step_rebuild(&mut self) -> bool {
        let may_step = !self.must_stop();
        let Some(stepped) = self.rebuild.as_mut().filter(|_| may_step).map(Rebuild::step) else { return false };
        let has_stepped = self.succeeded(stepped);
        if has_stepped == Some(false) {
            self.rebuild = None;
            self.finish(1);
        }
        has_stepped == Some(true)
    }

    fn succeeded<T>(&mut self, result: io::Result<T>) -> Option<T> {
        self.failing = result.is_err();
        if let Err(error) = &result
            && self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
        {
            self.warned_at = Some(Instant::now());
            warn!("cannot write the decided files: {error}; will retry");
        }
        result.ok()
    }

    fn finish(&self, tasks: usize) {
        self.shared.pending.fetch_sub(tasks, Ordering::Relaxed);
    }

    fn must_stop(&self) -> bool {
        self.shared.stop_at.get().is_some_and(|at| *at <= Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use synod_protocol::types::Value;

    use super::*;

    fn line(instance: &str) -> Line {
        Line::new(instance.parse().unwrap(), "now", "5")
    }

    /// Hands over the tasks, and waits for the response.
    fn run(writer: &FileWriter, tasks: Vec<Task>) {
        let (respond, response) = channel();
        writer.hand_over(Job { tasks, then: Box::new(move || respond.send(()).unwrap()) });
        response.recv_timeout(Duration::from_secs(60)).unwrap();
    }

    fn wait_until(holds: impl Fn() -> bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        while !holds() {
            assert!(Instant::now() < deadline, "timed out");
            thread::sleep(Duration::from_millis(1));
        }
    }

    fn stored(instance: &str) -> Decision {
        Decision { instance: instance.parse().unwrap(), value: Value::new("<int>5</int>"), at: "then".into() }
    }

    #[test]
    fn a_failed_write_delays_nothing_else_and_is_retried() {
        let dir = tempfile::tempdir().unwrap();
        let path = |instance: &str| dir.path().join(format!("{instance}.txt"));
        ["a", "c"].into_iter().for_each(|blocked| fs::create_dir(path(blocked)).unwrap());
        let files = DecidedFiles::open(dir.path()).unwrap();
        let writer = FileWriter::start(files, vec![stored("a"), stored("b")], "files".into()).unwrap();
        run(&writer, vec![Task::Write(line("c")), Task::Write(line("d"))]);
        assert!(path("d").exists());
        wait_until(|| path("b").exists());
        assert_eq!(writer.pending(), 2, "the rebuild, and c");
        ["a", "c"].into_iter().for_each(|blocked| fs::remove_dir(path(blocked)).unwrap());
        wait_until(|| writer.pending() == 0);
        let contents = ["a", "c"].map(|instance| fs::read_to_string(path(instance)).unwrap());
        assert_eq!(contents, ["then - Set value to: 5\n", "now - Set value to: 5\n"]);
    }

    #[test]
    fn a_stop_abandons_the_backlog_and_the_rebuild() {
        let dir = tempfile::tempdir().unwrap();
        let (files, shared) = (DecidedFiles::open(dir.path()).unwrap(), Arc::<Shared>::default());
        shared.stop_at.set(Instant::now()).unwrap();
        let writer = WriterThread { backlog: [line("a")].into(), ..WriterThread::new(files, shared) };
        let (_, queue) = channel();
        writer.run(vec![stored("b")], &queue);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);
    }
}
