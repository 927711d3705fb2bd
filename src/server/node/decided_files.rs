//! The thread that writes the decided files after the driver has persisted the learned values, and then responds to the
//! calls that wait for those files.
//!
//! A call that chooses a value returns only once this node's decided file exists, so that the user finds it immediately
//! and this node's clients cannot outrun the writer. Between jobs the thread rebuilds the files from the decisions that
//! the node started with. A stop abandons the remaining work, and a failed write delays no response: the files are
//! derived from the database, and the next start rebuilds them.
//!
//! Other nodes' proposers do not wait for this thread, and a node that catches up learns values faster than it can
//! write files. So the queue is bounded: values that do not fit are read from the archive later.
//!
//! With a [`Journal`], only the instance `default` has a file. The lines keep the order of the archive, and a proposal
//! does not wait for its line.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use log::{error, warn};
use parking_lot::Mutex;
use synod_protocol::paxos::archive::Source;
use synod_protocol::types::Instance;
use synod_protocol::values::shown;
use synod_store::decided_files::{DecidedFiles, Line, Rebuild};
use synod_store::journal::Journal;
use synod_store::{ArchiveReader, Decision};

/// How long a stopping node continues to write files.
const STOP_GRACE: Duration = Duration::from_millis(200);
/// The pause after a failed write.
const RETRY: Duration = Duration::from_millis(200);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// How many files the startup rebuild processes after each job. This guarantees that the rebuild finishes even if jobs
/// keep arriving.
const REBUILD_STEPS: usize = 8;
/// The maximum total weight of the queued tasks. Above it, writes of archived values are not queued; the writer reads
/// those values from the archive later. A file weighs 1, plus 1 for every [`FILE_BYTES`] of its value.
const MAX_QUEUED: usize = 8192;
const FILE_BYTES: usize = 1024;

/// The file writer's work for one batch.
pub(crate) struct Job {
    /// The file changes, in order.
    pub(crate) tasks: Vec<Task>,
    /// Runs after the tasks, and responds to the clients of the batch.
    pub(crate) then: Box<dyn FnOnce() + Send>,
}

/// A job, and the archive sequence numbers of its values.
type NumberedJob = (Job, Range<u64>);

pub(crate) enum Task {
    Write(Decision),
    Remove(Instance),
    /// Removes files in the background. The instances are sorted, and are never written again.
    Retire(Vec<Instance>),
    Clear,
}

impl Task {
    fn weight(&self) -> usize {
        if let Self::Write(decision) = self { weight(decision) } else { 1 }
    }
}

fn weight(decision: &Decision) -> usize {
    1 + decision.value.as_str().len() / FILE_BYTES
}

fn line(decision: &Decision) -> Line {
    Line::new(decision.instance.clone(), &decision.at, &shown(&decision.value))
}

/// The decisions that a node starts with, and its journal.
#[derive(Default)]
pub(crate) struct Stored {
    pub(crate) unarchived: Vec<Decision>,
    pub(crate) archive: Option<Arc<ArchiveReader>>,
    pub(crate) journal: Option<Journal>,
}

/// The handle that sends jobs to the writer thread. Dropping it ends the thread. `FileWriter::default()` writes
/// nothing.
#[derive(Default)]
pub(crate) struct FileWriter {
    running: Option<(Sender<NumberedJob>, JoinHandle<()>)>,
    shared: Arc<Shared>,
    /// The sequence number that the archive will give to the next decided value.
    next_number: u64,
}

#[derive(Default)]
struct Shared {
    archive: Option<Arc<ArchiveReader>>,
    has_journal: bool,
    /// The amount of unfinished work: the weight of the queued tasks, plus 1 per job, plus 1 while the rebuild runs.
    pending: AtomicUsize,
    /// How many retired instances may still have a file.
    retired: AtomicUsize,
    /// The sequence numbers of the archived values whose decided files may be missing.
    unchecked: Mutex<Range<u64>>,
    stop_at: OnceLock<Instant>,
    /// Whether the last write failed.
    is_failing: AtomicBool,
}

impl Shared {
    fn has_file(&self, decision: &Decision) -> bool {
        !self.has_journal || decision.instance.as_str() == Instance::DEFAULT
    }
}

impl FileWriter {
    /// Starts the thread, which rebuilds the files from `stored` in the background.
    pub(crate) fn start(files: DecidedFiles, stored: Stored, name: String) -> io::Result<Self> {
        let (jobs, queue) = channel();
        let next_number = stored.archive.as_ref().map_or(0, |archive| archive.last()) + 1;
        let (archive, has_journal, unchecked) = (stored.archive, stored.journal.is_some(), Mutex::new(1..next_number));
        let pending = AtomicUsize::new(1);
        let shared = Arc::new(Shared { archive, has_journal, pending, unchecked, ..Shared::default() });
        let writer = WriterThread { journal: stored.journal, ..WriterThread::new(files, shared.clone()) };
        let thread = thread::Builder::new().name(name).spawn(move || writer.run(&stored.unarchived, &queue))?;
        Ok(Self { running: Some((jobs, thread)), shared, next_number })
    }

    /// Queues the job of a batch whose records the store has written.
    pub(crate) fn submit(&mut self, mut job: Job) {
        let Some((jobs, _)) = &self.running else { return (job.then)() };
        let next_number = self.shared.archive.as_ref().map_or(1, |it| it.buffered().end.max(it.last() + 1));
        let archived = std::mem::replace(&mut self.next_number, next_number)..next_number;
        if !archived.is_empty() && self.shared.pending.load(Ordering::Relaxed) > MAX_QUEUED {
            job.tasks.retain(|task| !matches!(task, Task::Write(_)));
        }
        self.shared.pending.fetch_add(1 + job.tasks.iter().map(Task::weight).sum::<usize>(), Ordering::Relaxed);
        if jobs.send((job, archived)).is_err() {
            // Dropping the job drops its response channels, so the waiting clients learn that the node has stopped.
            error!("the writer thread for decided files has exited");
        }
    }

    /// Whether a task writes or removes a file that a client may look for as soon as its call returns.
    pub(crate) fn changes_file(&self, task: &Task) -> bool {
        self.running.is_some()
            && match task {
                Task::Write(decision) => self.shared.has_file(decision),
                Task::Remove(_) | Task::Clear => true,
                Task::Retire(_) => false,
            }
    }

    pub(crate) fn is_failing(&self) -> bool {
        self.shared.is_failing.load(Ordering::Relaxed)
    }

    /// Estimates how many files still have to be checked, written or removed. Returns 0 only if no work is left.
    pub(crate) fn pending(&self) -> usize {
        let unchecked = self.shared.unchecked.lock().size_hint().0;
        unchecked.saturating_add(self.shared.pending.load(Ordering::Relaxed))
            + self.shared.retired.load(Ordering::Relaxed)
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
    /// Decisions whose write failed.
    backlog: VecDeque<Decision>,
    rebuild: Option<Rebuild>,
    /// The next archived values whose decided files may be missing.
    page: VecDeque<(u64, Decision)>,
    shared: Arc<Shared>,
    journal: Option<Journal>,
    /// The retired instances whose files still exist.
    retired: VecDeque<Instance>,
    warned_at: Option<Instant>,
}

impl WriterThread {
    const fn new(files: DecidedFiles, shared: Arc<Shared>) -> Self {
        Self {
            files,
            backlog: VecDeque::new(),
            rebuild: None,
            page: VecDeque::new(),
            shared,
            journal: None,
            retired: VecDeque::new(),
            warned_at: None,
        }
    }

    fn run(mut self, unarchived: &[Decision], queue: &Receiver<NumberedJob>) {
        self.resume_journal();
        self.begin_rebuild(unarchived);
        let mut has_advanced = true;
        loop {
            let is_written =
                self.backlog.is_empty() && self.rebuild.is_none() && self.shared.unchecked.lock().is_empty();
            self.shared.is_failing.fetch_and(!is_written, Ordering::Relaxed);
            let job = if is_written && self.retired.is_empty() {
                queue.recv().map_err(RecvTimeoutError::from)
            } else {
                queue.recv_timeout(if has_advanced { Duration::ZERO } else { RETRY })
            };
            match job {
                Ok((job, numbers)) => {
                    self.run_job(job, numbers);
                    has_advanced = true;
                }
                Err(RecvTimeoutError::Timeout) => has_advanced = self.step(),
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        while self.step() {}
    }

    /// Does one unit of background work. Returns whether it made progress.
    fn step(&mut self) -> bool {
        !self.must_stop() && (self.remove_retired() || self.retry_one() || self.check_archived() || self.step_rebuild())
    }

    /// Resumes the journal at startup: skips the values that it already contains, and repairs the file of the instance
    /// `default`.
    fn resume_journal(&mut self) {
        let (Some(journal), Some(archive)) = (&mut self.journal, self.shared.archive.clone()) else { return };
        let end = self.shared.unchecked.lock().end;
        let last = journal.resume(&archive, end);
        self.shared.unchecked.lock().start = self.ok_or_warn(last).unwrap_or(0) + 1;
        if let Some(default) = archive.decision(Instance::DEFAULT).filter(|default| !self.files.has(&line(default))) {
            self.write(default);
        }
    }

    fn begin_rebuild(&mut self, unarchived: &[Decision]) {
        let archive = self.shared.archive.clone().map(|archive| archive as Arc<dyn Source>);
        match self.files.begin_rebuild(unarchived.iter().map(line), archive) {
            Ok(rebuild) => self.rebuild = Some(rebuild),
            Err(error) => {
                warn!("cannot rebuild the decided files: {error}");
                self.reduce_pending(1);
            }
        }
    }

    fn run_job(&mut self, job: Job, numbers: Range<u64>) {
        let (weight, steps) = (1 + job.tasks.iter().map(Task::weight).sum::<usize>(), REBUILD_STEPS + job.tasks.len());
        let decisions =
            || job.tasks.iter().filter_map(|task| if let Task::Write(decision) = task { Some(decision) } else { None });
        let is_complete = decisions().count() as u64 == numbers.end.saturating_sub(numbers.start);
        let is_behind = !self.shared.unchecked.lock().is_empty();
        let is_handled = numbers.is_empty()
            || is_complete && (self.journal.is_none() || !is_behind && self.append(decisions(), numbers.end - 1));
        if !is_handled {
            let mut unchecked = self.shared.unchecked.lock();
            *unchecked = if is_behind { unchecked.start..numbers.end } else { numbers };
        }
        for task in job.tasks {
            match task {
                Task::Write(decision) if self.shared.has_file(&decision) => {
                    self.rebuild.iter_mut().for_each(|rebuild| rebuild.skip(&decision.instance));
                    self.write(decision);
                }
                Task::Write(_) => {}
                Task::Remove(instance) => {
                    self.cancel(std::slice::from_ref(&instance));
                    self.remove(&instance);
                }
                Task::Retire(instances) => {
                    self.cancel(&instances);
                    self.shared.retired.fetch_add(instances.len(), Ordering::Relaxed);
                    self.retired.extend(instances);
                }
                Task::Clear => self.clear(),
            }
        }
        self.reduce_pending(weight);
        (job.then)();
        // Remove files of retired instances after every job, so that removals keep up with writes.
        _ = (0..steps).all(|_| self.remove_retired());
        _ = (0..REBUILD_STEPS).all(|_| self.step());
    }

    fn append<'a>(&mut self, decisions: impl IntoIterator<Item = &'a Decision>, through: u64) -> bool {
        let appended = self.journal.as_mut().map_or(Ok(()), |journal| journal.append(decisions, through));
        self.ok_or_warn(appended).is_some()
    }

    fn remove_retired(&mut self) -> bool {
        let Some(instance) = self.retired.pop_front() else { return false };
        self.remove(&instance);
        self.shared.retired.fetch_sub(1, Ordering::Relaxed);
        true
    }

    /// Drops the pending writes of these instances, which must be sorted.
    fn cancel(&mut self, instances: &[Instance]) {
        if let Some(rebuild) = &mut self.rebuild {
            instances.iter().for_each(|instance| rebuild.skip(instance));
        }
        self.page.clear();
        let queued = self.backlog_weight();
        self.backlog.retain(|decision| instances.binary_search(&decision.instance).is_err());
        self.reduce_pending(queued - self.backlog_weight());
    }

    fn backlog_weight(&self) -> usize {
        self.backlog.iter().map(weight).sum()
    }

    fn remove(&self, instance: &Instance) {
        if let Err(error) = self.files.remove(instance) {
            warn!("cannot remove the decided file of '{instance}': {error}");
        }
    }

    fn clear(&mut self) {
        if let Err(error) = self.files.clear() {
            warn!("cannot remove the decided files: {error}");
        }
        self.page.clear();
        self.retired.clear();
        self.shared.retired.store(0, Ordering::Relaxed);
        let dropped = self.backlog_weight() + usize::from(self.rebuild.take().is_some());
        self.backlog.clear();
        self.reduce_pending(dropped);
    }

    /// Writes a decided file, and returns whether that succeeded. A decision that was not written is appended to the
    /// backlog.
    fn write(&mut self, decision: Decision) -> bool {
        let is_written = !self.must_stop() && self.ok_or_warn(self.files.write(&[line(&decision)])).is_some();
        if !is_written {
            self.shared.pending.fetch_add(weight(&decision), Ordering::Relaxed);
            self.backlog.push_back(decision);
        }
        is_written
    }

    fn retry_one(&mut self) -> bool {
        let Some(decision) = self.backlog.pop_front() else { return false };
        let (weight, is_written) = (weight(&decision), self.write(decision));
        self.reduce_pending(weight);
        is_written
    }

    /// Checks that the next unchecked value in the archive has a decided file. In journal mode, appends a page of
    /// archived values to the journal instead. Returns whether it made progress.
    fn check_archived(&mut self) -> bool {
        let mut unchecked = self.shared.unchecked.lock().clone();
        if let Some(unreadable) = self.shared.archive.as_ref().map(|it| it.buffered()).filter(|it| !it.is_empty()) {
            unchecked.end = unchecked.end.min(unreadable.start);
        }
        if unchecked.is_empty() || !self.backlog.is_empty() && self.shared.pending.load(Ordering::Relaxed) > MAX_QUEUED
        {
            return false;
        }
        if self.page.front().is_none_or(|(number, _)| *number < unchecked.start) {
            self.page = self.shared.archive.iter().flat_map(|it| it.decisions_after(unchecked.start - 1)).collect();
        }
        self.page.truncate(self.page.partition_point(|(number, _)| *number < unchecked.end));
        let count = if self.journal.is_some() { self.page.len() } else { self.page.len().min(1) };
        let next: VecDeque<(u64, Decision)> = self.page.drain(..count).collect();
        let checked = next.back().map_or(unchecked.end, |(number, _)| number + 1);
        if self.journal.is_some() && !self.append(next.iter().map(|(_, decision)| decision), checked - 1) {
            self.page = next;
            return false;
        }
        for (_, decision) in next {
            if self.shared.has_file(&decision) && !self.files.has(&line(&decision)) {
                self.write(decision);
            }
        }
        self.shared.unchecked.lock().start = checked;
        true
    }

    /// Advances the rebuild by one file. Returns whether it made progress.
    fn step_rebuild(&mut self) -> bool {
        let Some(stepped) = self.rebuild.as_mut().map(Rebuild::step) else { return false };
        let has_stepped = self.ok_or_warn(stepped);
        if has_stepped == Some(false) {
            self.rebuild = None;
            self.reduce_pending(1);
        }
        has_stepped == Some(true)
    }

    fn ok_or_warn<T>(&mut self, result: io::Result<T>) -> Option<T> {
        self.shared.is_failing.store(result.is_err(), Ordering::Relaxed);
        if let Err(error) = &result
            && self.warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
        {
            self.warned_at = Some(Instant::now());
            warn!("cannot write the decided files: {error}; will retry");
        }
        result.ok()
    }

    fn reduce_pending(&self, tasks: usize) {
        self.shared.pending.fetch_sub(tasks, Ordering::Relaxed);
    }

    fn must_stop(&self) -> bool {
        self.shared.stop_at.get().is_some_and(|at| *at <= Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use synod_protocol::Record;
    use synod_protocol::types::{NodeId, Value};
    use synod_store::Store;
    use synod_store::sqlite::Sqlite;

    use super::*;

    fn new_decision(instance: &str) -> Decision {
        Decision { at: "now".into(), ..old_decision(instance) }
    }

    /// Submits the tasks as one job, and waits until it is done.
    fn run(writer: &mut FileWriter, tasks: Vec<Task>) {
        let (respond, response) = channel();
        writer.submit(Job { tasks, then: Box::new(move || respond.send(()).unwrap()) });
        response.recv_timeout(Duration::from_secs(60)).unwrap();
    }

    fn wait_until(holds: impl Fn() -> bool) {
        let deadline = Instant::now() + Duration::from_secs(60);
        while !holds() {
            assert!(Instant::now() < deadline, "timed out");
            thread::sleep(Duration::from_millis(1));
        }
    }

    fn old_decision(instance: &str) -> Decision {
        Decision { instance: instance.parse().unwrap(), value: Value::new("<int>5</int>"), at: "then".into() }
    }

    #[test]
    fn failed_file_write_is_retried_without_blocking_other_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = |instance: &str| dir.path().join(format!("{instance}.txt"));
        ["a", "c"].into_iter().for_each(|blocked| fs::create_dir(path(blocked)).unwrap());
        let files = DecidedFiles::open(dir.path()).unwrap();
        let stored = Stored { unarchived: vec![old_decision("a"), old_decision("b")], ..Stored::default() };
        let mut writer = FileWriter::start(files, stored, "files".into()).unwrap();
        run(&mut writer, vec![Task::Write(new_decision("c")), Task::Write(new_decision("d"))]);
        assert!(path("d").exists());
        wait_until(|| path("b").exists());
        assert_eq!(writer.pending(), 2, "the rebuild, and c");
        ["a", "c"].into_iter().for_each(|blocked| fs::remove_dir(path(blocked)).unwrap());
        wait_until(|| writer.pending() == 0);
        let contents = ["a", "c"].map(|instance| fs::read_to_string(path(instance)).unwrap());
        assert_eq!(contents, ["then - Set value to: 5\n", "now - Set value to: 5\n"]);
    }

    #[test]
    fn queue_overflow_is_written_from_the_archive() {
        let dir = tempfile::tempdir().unwrap();
        let mut store = Sqlite::open(dir.path(), NodeId::new(1).unwrap()).unwrap();
        let archive = Some(store.archive());
        let mut learn = |instance: &str| {
            let Decision { instance, value, at } = old_decision(instance);
            store.write(&[Record::Archive { instance, ballot: "1.1".parse().unwrap(), value }], &at, false).unwrap();
        };
        learn("old");
        let decided = dir.path().join("decided");
        let files = DecidedFiles::open(&decided).unwrap();
        files.write(&["old", "stale"].map(|instance| line(&new_decision(instance)))).unwrap();
        let mut writer = FileWriter::start(files, Stored { archive, ..Stored::default() }, "files".into()).unwrap();
        writer.shared.pending.fetch_add(MAX_QUEUED + 1, Ordering::Relaxed);
        for instance in ["a", "b"] {
            learn(instance);
            run(&mut writer, vec![Task::Write(new_decision(instance))]);
        }
        wait_until(|| writer.pending() == MAX_QUEUED + 1);
        for instance in ["old", "a", "b"] {
            assert_eq!(
                fs::read_to_string(decided.join(format!("{instance}.txt"))).unwrap(),
                "then - Set value to: 5\n"
            );
        }
        assert!(!decided.join("stale.txt").exists());
    }

    #[test]
    fn stopping_writer_abandons_backlog_and_rebuild() {
        let dir = tempfile::tempdir().unwrap();
        let (files, shared) = (DecidedFiles::open(dir.path()).unwrap(), Arc::<Shared>::default());
        shared.stop_at.set(Instant::now()).unwrap();
        let writer = WriterThread { backlog: [new_decision("a")].into(), ..WriterThread::new(files, shared) };
        let (_, queue) = channel();
        writer.run(&[old_decision("b")], &queue);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);
    }
}
