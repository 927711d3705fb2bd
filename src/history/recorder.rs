//! Records operations on the client side.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use parking_lot::Mutex;

use super::file::first_line;
use super::{Answer, Event, EventError, History, Op};

/// Records the operations of many clients, each in a thread of its own, with one monotonic clock.
///
/// Events stay in memory. With a file they are also written there, so that all but the buffered ones survive if the
/// client is killed.
#[derive(Debug)]
pub struct Recorder {
    began: Instant,
    processes: AtomicU64,
    kept: Mutex<Recording>,
}

#[derive(Debug, Default)]
struct Recording {
    events: Vec<Event>,
    file: Option<BufWriter<File>>,
    /// The first error in writing the file. Once it is set, nothing more is written.
    failed: Option<io::Error>,
}

impl Default for Recorder {
    fn default() -> Self {
        Self::new()
    }
}

impl Recorder {
    /// Creates a recorder that keeps events only in memory.
    #[must_use]
    pub fn new() -> Self {
        Self { began: Instant::now(), processes: AtomicU64::new(0), kept: Mutex::default() }
    }

    /// Creates a recorder that also writes a file, which must not exist.
    ///
    /// # Errors
    /// The file exists, or cannot be created.
    pub fn to_file(path: &Path) -> io::Result<Self> {
        let mut file = BufWriter::new(File::options().write(true).create_new(true).mode(0o600).open(path)?);
        writeln!(file, "{}", first_line())?;
        let recorder = Self::new();
        recorder.kept.lock().file = Some(file);
        Ok(recorder)
    }

    /// Registers a new client.
    pub fn process(&self) -> Process<'_> {
        Process { recorder: self, number: self.processes.fetch_add(1, Ordering::Relaxed) }
    }

    /// The history so far; running operations have an unknown outcome.
    ///
    /// # Errors
    /// An operation has an answer that it cannot have; the index of that event, from 0, and why.
    pub fn history(&self) -> Result<History, (usize, EventError)> {
        let events = self.kept.lock().events.clone();
        History::from_events(events)
    }

    /// Writes the whole recording to `out`.
    ///
    /// # Errors
    /// The writer fails.
    pub fn write_to(&self, mut out: impl Write) -> io::Result<()> {
        writeln!(out, "{}", first_line())?;
        for event in &self.kept.lock().events {
            write_line(&mut out, event)?;
        }
        out.flush()
    }

    /// Ends the recording and completes its file.
    ///
    /// # Errors
    /// The file's first error.
    pub fn finish(self) -> io::Result<()> {
        let Recording { file, failed, .. } = self.kept.into_inner();
        match (failed, file) {
            (Some(error), _) => Err(error),
            (None, Some(mut file)) => file.flush(),
            (None, None) => Ok(()),
        }
    }

    /// Records an event. The clock is read under the lock, so events are ordered by time. Waiting for the lock can only
    /// make an operation look longer, because its start is recorded before the call and its end after it. So the
    /// recorder never makes a valid history look invalid.
    fn record(&self, event: impl FnOnce(u64) -> Event) {
        let mut kept = self.kept.lock();
        let Recording { events, file, failed } = &mut *kept;
        let time_ns = u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX);
        let event = event(time_ns);
        if let (Some(out), None) = (file, &failed) {
            *failed = write_line(out, &event).err();
        }
        events.push(event);
    }
}

fn write_line(out: &mut impl Write, event: &Event) -> io::Result<()> {
    serde_json::to_writer(&mut *out, event)?;
    out.write_all(b"\n")
}

/// A client, which runs one operation at a time.
#[derive(Debug)]
pub struct Process<'a> {
    recorder: &'a Recorder,
    number: u64,
}

impl<'a> Process<'a> {
    /// The process number in the history.
    #[must_use]
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// Records that an operation begins now. Call this before sending the request.
    pub fn invoke(&mut self, op: Op) -> Pending<'_, 'a> {
        let process = self.number;
        self.recorder.record(|time_ns| Event::Invoke { process, time_ns, op });
        Pending { process: self, ended: false }
    }
}

/// A running operation. If it is dropped without an end, its outcome is unknown.
#[derive(Debug)]
#[must_use = "a dropped operation has an unknown outcome"]
pub struct Pending<'p, 'a> {
    process: &'p Process<'a>,
    ended: bool,
}

impl Pending<'_, '_> {
    /// The operation took effect, with this answer.
    pub fn returned(self, answer: Answer) {
        self.returned_at(answer, None);
    }

    /// Like [`returned`](Pending::returned), with the revision of the write or read. Watches are checked against it.
    pub fn returned_at(self, answer: Answer, revision: Option<u64>) {
        self.end(|process, time_ns| Event::Return { process, time_ns, answer, revision });
    }

    /// Definite: the operation had no effect. If in doubt, use [`unknown`](Pending::unknown).
    pub fn failed(self, reason: impl Into<String>) {
        self.end(|process, time_ns| Event::Fail { process, time_ns, reason: reason.into() });
    }

    /// Indefinite: the operation may have taken effect, or may do so later.
    pub fn unknown(self, reason: impl Into<String>) {
        self.end(|process, time_ns| Event::Unknown { process, time_ns, reason: reason.into() });
    }

    fn end(mut self, event: impl FnOnce(u64, u64) -> Event) {
        self.ended = true;
        self.process.recorder.record(|time_ns| event(self.process.number, time_ns));
    }
}

impl Drop for Pending<'_, '_> {
    fn drop(&mut self) {
        if !self.ended {
            let process = self.process.number;
            let reason = "the client recorded no outcome".to_owned();
            self.process.recorder.record(|time_ns| Event::Unknown { process, time_ns, reason });
        }
    }
}
