//! A bounded queue of log lines with a writer thread, so that logging never blocks on a disk, a pipe or a terminal.
//!
//! A full queue drops the newest lines, and the log later reports how many. Audit records have their own, larger bound,
//! [`MOST_KEPT`], and a failed write of one (on a full disk, say) is retried until it succeeds. They are dropped only
//! beyond that bound, which is reported too.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

/// How many lines may wait.
const MOST: u64 = 4096;
/// The same for those of the audit log: some 20 MiB.
const MOST_KEPT: u64 = 65_536;
/// How long the writer waits before it tries such a line again.
const PAUSE: Duration = Duration::from_millis(250);

/// What the writer and the others tell each other.
#[derive(Debug, Default)]
pub(super) struct Shared {
    /// The lines that are not written yet, ordinary ones and those of the audit log.
    waiting: [AtomicU64; 2],
    /// The lines that were lost since the log last said so, in the same order.
    lost: [AtomicU64; 2],
    reopens: AtomicBool,
}

impl Shared {
    /// Tells the writer, with the next line, to open its file again.
    pub(super) fn reopen(&self) {
        self.reopens.store(true, Ordering::Release);
    }

    /// Waits until all lines are written, but not for longer than this.
    pub(super) fn finish(&self, patience: Duration) {
        let deadline = Instant::now() + patience;
        while self.waiting.iter().any(|waiting| waiting.load(Ordering::Acquire) > 0) && Instant::now() < deadline {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

/// How many lines were lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Lost {
    pub(super) lines: u64,
    /// How many of them were of the audit log.
    pub(super) of_audit: u64,
}

#[derive(Debug)]
struct Line {
    bytes: Vec<u8>,
    is_audit: bool,
}

/// The end at which lines come in: each write is a whole line, and never blocks.
#[derive(Debug)]
pub(super) struct Queue {
    lines: Sender<Line>,
    shared: Arc<Shared>,
    is_audit: bool,
}

impl Queue {
    /// Starts the thread that writes with `write`, which is also told whether to open its file again. `tell` makes the
    /// line that says how many were lost.
    ///
    /// # Errors
    /// The system refuses a thread.
    pub(super) fn start(
        write: impl FnMut(&[u8], bool) -> io::Result<()> + Send + 'static,
        tell: fn(Lost) -> String,
    ) -> io::Result<(Self, Arc<Shared>)> {
        let (lines, waiting) = channel();
        let shared = Arc::new(Shared::default());
        let writer = Writer { shared: Arc::clone(&shared), write, is_torn: false };
        thread::Builder::new().name("log".to_owned()).spawn(move || writer.run(&waiting, tell))?;
        Ok((Self { lines, shared: Arc::clone(&shared), is_audit: false }, shared))
    }

    /// Another end of the same queue, for lines of the audit log.
    pub(super) fn for_audit(&self) -> Self {
        Self { lines: self.lines.clone(), shared: Arc::clone(&self.shared), is_audit: true }
    }
}

impl Write for Queue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let (kind, most) = if self.is_audit { (1, MOST_KEPT) } else { (0, MOST) };
        let waiting = &self.shared.waiting[kind];
        let has_room = waiting.fetch_add(1, Ordering::Relaxed) < most;
        // The other end is there as long as the process.
        if !has_room || self.lines.send(Line { bytes: line.to_vec(), is_audit: self.is_audit }).is_err() {
            waiting.fetch_sub(1, Ordering::Relaxed);
            self.shared.lost[kind].fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// What the thread has.
struct Writer<W> {
    shared: Arc<Shared>,
    write: W,
    /// Whether the last line may have been written in part.
    is_torn: bool,
}

impl<W: FnMut(&[u8], bool) -> io::Result<()>> Writer<W> {
    fn run(mut self, lines: &Receiver<Line>, tell: fn(Lost) -> String) {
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
                self.tell_lost(tell);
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

    fn tell_lost(&mut self, tell: fn(Lost) -> String) {
        let [others, of_audit] = [0, 1].map(|kind: usize| self.shared.lost[kind].swap(0, Ordering::Relaxed));
        if others + of_audit > 0 && self.write(tell(Lost { lines: others + of_audit, of_audit }).as_bytes()).is_err() {
            self.shared.lost[0].fetch_add(others, Ordering::Relaxed);
            self.shared.lost[1].fetch_add(of_audit, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What was written, each line with whether the log was opened again before it.
    type Written = Receiver<(String, bool)>;

    /// A queue whose writer blocks until the sender is gone, and the lines that it has written.
    fn blocked() -> (Queue, Arc<Shared>, Sender<()>, Written) {
        let (go, gate) = channel::<()>();
        let (told, written) = channel();
        let write = move |line: &[u8], reopens| {
            _ = gate.recv();
            told.send((String::from_utf8(line.to_vec()).unwrap(), reopens)).map_err(io::Error::other)
        };
        let tell = |Lost { lines, of_audit }| format!("{lines} lost, {of_audit} of audit");
        let (queue, shared) = Queue::start(write, tell).unwrap();
        (queue, shared, go, written)
    }

    #[test]
    fn a_reader_that_hangs_costs_lines_and_no_time_but_none_of_the_audit_log() {
        let (mut queue, shared, go, written) = blocked();
        let mut audit = queue.for_audit();
        (0..MOST + 10).for_each(|number| queue.write_all(number.to_string().as_bytes()).unwrap());
        (0..MOST + 10).for_each(|number| audit.write_all(format!("audit {number}").as_bytes()).unwrap());
        shared.reopen();
        shared.finish(Duration::ZERO);
        drop(go);
        shared.finish(Duration::from_secs(60));
        let lines: Vec<(String, bool)> = written.try_iter().collect();
        let count = |what: &str| lines.iter().filter(|(line, _)| line.contains(what)).count() as u64;
        assert_eq!((count("10 lost, 0 of audit"), count("audit ")), (1, MOST + 10));
        assert_eq!(lines.len() as u64, 1 + MOST + MOST + 10);
        assert_eq!(lines.iter().filter(|(_, reopens)| *reopens).count(), 1);
    }

    #[test]
    fn the_audit_log_is_bounded_and_says_what_it_has_lost() {
        let (queue, shared, go, written) = blocked();
        let mut audit = queue.for_audit();
        (0..MOST_KEPT + 7).for_each(|_| audit.write_all(b"x").unwrap());
        drop(go);
        shared.finish(Duration::from_secs(60));
        assert!(written.try_iter().any(|(line, _)| line == "7 lost, 7 of audit"));
    }

    #[test]
    fn a_line_of_the_audit_log_is_tried_again_until_it_is_written() {
        let (told, written) = channel();
        let mut tries = 0;
        let write = move |line: &[u8], _| {
            tries += 1;
            if tries <= 2 {
                return Err(io::ErrorKind::StorageFull.into());
            }
            told.send(String::from_utf8(line.to_vec()).unwrap()).map_err(io::Error::other)
        };
        let (mut queue, shared) = Queue::start(write, |lost| format!("{lost:?}")).unwrap();
        queue.write_all(b"ordinary").unwrap();
        queue.for_audit().write_all(b"audit").unwrap();
        shared.finish(Duration::from_secs(60));
        // What was written of the lines before is ended first.
        assert_eq!(written.try_iter().collect::<Vec<_>>(), ["\naudit", "Lost { lines: 1, of_audit: 0 }"]);
    }
}
