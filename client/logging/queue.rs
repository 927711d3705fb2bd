//! A bounded queue of log lines with a writer thread, so that logging never blocks on a disk, a pipe or a terminal.
//!
//! A full queue drops the newest lines, and the log later reports how many. Audit records have their own, larger bound,
//! [`AUDIT_CAPACITY`], and a failed write of one (on a full disk, say) is retried until it succeeds. They are dropped only
//! beyond that bound, which is reported too.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

/// The capacity for diagnostic lines.
const CAPACITY: u64 = 4096;
/// The capacity for audit records: about 20 MiB.
const AUDIT_CAPACITY: u64 = 65_536;
/// The pause before a failed write of an audit record is retried.
const PAUSE: Duration = Duration::from_millis(250);

/// The state that the writer thread shares with the producers.
#[derive(Debug, Default)]
pub(super) struct Shared {
    /// The number of queued lines: diagnostic, then audit.
    waiting: [AtomicU64; 2],
    /// The number of lines dropped since the last report: diagnostic, then audit.
    lost: [AtomicU64; 2],
    reopens: AtomicBool,
}

impl Shared {
    /// Makes the writer reopen its file before the next line.
    pub(super) fn reopen(&self) {
        self.reopens.store(true, Ordering::Release);
    }

    /// Waits until all lines are written, or until the timeout.
    pub(super) fn finish(&self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        while self.waiting.iter().any(|waiting| waiting.load(Ordering::Acquire) > 0) && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

/// A count of dropped lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Lost {
    pub(super) lines: u64,
    /// How many of the dropped lines were audit records.
    pub(super) of_audit: u64,
}

#[derive(Debug)]
struct Line {
    bytes: Vec<u8>,
    is_audit: bool,
}

/// The producer's end of the queue. Each write is a whole line, and never blocks.
#[derive(Debug)]
pub(super) struct Queue {
    lines: Sender<Line>,
    shared: Arc<Shared>,
    is_audit: bool,
}

impl Queue {
    /// Starts the writer thread. `write` gets a line, and whether to reopen its file first. `note` formats the
    /// line that reports dropped lines.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub(super) fn start(
        write: impl FnMut(&[u8], bool) -> io::Result<()> + Send + 'static,
        note: fn(Lost) -> String,
    ) -> io::Result<(Self, Arc<Shared>)> {
        let (lines, waiting) = channel();
        let shared = Arc::new(Shared::default());
        let writer = Writer { shared: Arc::clone(&shared), write, is_torn: false };
        thread::Builder::new().name("log".to_owned()).spawn(move || writer.run(&waiting, note))?;
        Ok((Self { lines, shared: Arc::clone(&shared), is_audit: false }, shared))
    }

    /// Another producer for the same queue, for audit records.
    pub(super) fn for_audit(&self) -> Self {
        Self { lines: self.lines.clone(), shared: Arc::clone(&self.shared), is_audit: true }
    }
}

impl Write for Queue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let (kind, capacity) = if self.is_audit { (1, AUDIT_CAPACITY) } else { (0, CAPACITY) };
        let waiting = &self.shared.waiting[kind];
        let fits = waiting.fetch_add(1, Ordering::Relaxed) < capacity;
        // The receiver exists as long as the process runs.
        if !fits || self.lines.send(Line { bytes: line.to_vec(), is_audit: self.is_audit }).is_err() {
            waiting.fetch_sub(1, Ordering::Relaxed);
            self.shared.lost[kind].fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The state of the writer thread.
struct Writer<W> {
    shared: Arc<Shared>,
    write: W,
    /// Whether the last line may have been written in part.
    is_torn: bool,
}

impl<W: FnMut(&[u8], bool) -> io::Result<()>> Writer<W> {
    fn run(mut self, lines: &Receiver<Line>, note: fn(Lost) -> String) {
        for Line { bytes, is_audit } in lines {
            let mut written = self.write(&bytes);
            while is_audit && written.is_err() {
                thread::sleep(PAUSE);
                written = self.write(&bytes);
            }
            let kind = usize::from(is_audit);
            if written.is_err() {
                self.shared.lost[kind].fetch_add(1, Ordering::Relaxed);
            } else {
                self.report_lost(note);
            }
            self.shared.waiting[kind].fetch_sub(1, Ordering::Release);
        }
    }

    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        let reopens = self.shared.reopens.swap(false, Ordering::AcqRel);
        let written =
            if self.is_torn { (self.write)(&[b"\n", line].concat(), reopens) } else { (self.write)(line, reopens) };
        self.is_torn = written.is_err();
        written
    }

    fn report_lost(&mut self, note: fn(Lost) -> String) {
        let [others, of_audit] = [0, 1].map(|kind: usize| self.shared.lost[kind].swap(0, Ordering::Relaxed));
        if others + of_audit > 0 && self.write(note(Lost { lines: others + of_audit, of_audit }).as_bytes()).is_err() {
            self.shared.lost[0].fetch_add(others, Ordering::Relaxed);
            self.shared.lost[1].fetch_add(of_audit, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The written lines, each with whether the file was reopened before it.
    type Written = Receiver<(String, bool)>;

    /// A queue whose writer blocks until the sender is gone, and the lines that it has written.
    fn blocked_queue() -> (Queue, Arc<Shared>, Sender<()>, Written) {
        let (go, gate) = channel::<()>();
        let (sender, written) = channel();
        let write = move |line: &[u8], reopens| {
            _ = gate.recv();
            sender.send((String::from_utf8(line.to_vec()).unwrap(), reopens)).map_err(io::Error::other)
        };
        let note = |Lost { lines, of_audit }| format!("{lines} lost, {of_audit} of audit");
        let (queue, shared) = Queue::start(write, note).unwrap();
        (queue, shared, go, written)
    }

    #[test]
    fn blocked_writer_drops_diagnostic_lines_but_keeps_audit_records() {
        let (mut queue, shared, go, written) = blocked_queue();
        let mut audit = queue.for_audit();
        (0..CAPACITY + 10).for_each(|number| queue.write_all(number.to_string().as_bytes()).unwrap());
        (0..CAPACITY + 10).for_each(|number| audit.write_all(format!("audit {number}").as_bytes()).unwrap());
        shared.reopen();
        shared.finish(Duration::ZERO);
        drop(go);
        shared.finish(Duration::from_secs(60));
        let lines: Vec<(String, bool)> = written.try_iter().collect();
        let count = |what: &str| lines.iter().filter(|(line, _)| line.contains(what)).count() as u64;
        assert_eq!((count("10 lost, 0 of audit"), count("audit ")), (1, CAPACITY + 10));
        assert_eq!(lines.len() as u64, 1 + CAPACITY + CAPACITY + 10);
        assert_eq!(lines.iter().filter(|(_, reopens)| *reopens).count(), 1);
    }

    #[test]
    fn audit_queue_is_bounded_and_reports_dropped_records() {
        let (queue, shared, go, written) = blocked_queue();
        let mut audit = queue.for_audit();
        (0..AUDIT_CAPACITY + 7).for_each(|_| audit.write_all(b"x").unwrap());
        drop(go);
        shared.finish(Duration::from_secs(60));
        assert!(written.try_iter().any(|(line, _)| line == "7 lost, 7 of audit"));
    }

    #[test]
    fn failed_audit_write_is_retried_until_it_succeeds() {
        let (sender, written) = channel();
        let mut tries = 0;
        let write = move |line: &[u8], _| {
            tries += 1;
            if tries <= 2 {
                return Err(io::ErrorKind::StorageFull.into());
            }
            sender.send(String::from_utf8(line.to_vec()).unwrap()).map_err(io::Error::other)
        };
        let (mut queue, shared) = Queue::start(write, |lost| format!("{lost:?}")).unwrap();
        queue.write_all(b"ordinary").unwrap();
        queue.for_audit().write_all(b"audit").unwrap();
        shared.finish(Duration::from_secs(60));
        // A line feed first terminates any partially written line.
        assert_eq!(written.try_iter().collect::<Vec<_>>(), ["\naudit", "Lost { lines: 1, of_audit: 0 }"]);
    }
}
