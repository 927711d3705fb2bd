//! The shutdown signal: a flag that a thread can wait for together with a socket.

use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

use crate::sync::{AtomicBool, Mutex};

/// A flag that a thread can wait for together with a socket.
///
/// It is a pipe without any data. Raising the signal closes the writing end, which wakes all threads that poll the
/// reading end, now and later. Shutting down the sockets would also wake their readers. But a socket whose reading side
/// was shut down responds to later bytes with a reset, and the client could lose the last reply.
pub(super) struct ShutdownSignal {
    is_raised: AtomicBool,
    reader: PipeReader,
    writer: Mutex<Option<PipeWriter>>,
}

/// The outcome of a wait.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Wait {
    /// The socket is readable, which includes end of file and errors. It takes precedence over the signal.
    Ready,
    /// The shutdown signal was raised.
    Shutdown,
    /// The timeout has passed.
    Late,
}

impl ShutdownSignal {
    pub(super) fn new() -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        Ok(Self { is_raised: AtomicBool::new(false), reader, writer: Mutex::new(Some(writer)) })
    }

    pub(super) fn raise(&self) {
        self.is_raised.store(true, Ordering::SeqCst);
        *self.writer.lock() = None;
    }

    pub(super) fn is_raised(&self) -> bool {
        self.is_raised.load(Ordering::SeqCst)
    }

    /// Waits until `socket` is readable (or has a connection to accept), the signal is raised, or `timeout` has passed.
    pub(super) fn wait(&self, socket: BorrowedFd<'_>, timeout: Duration) -> io::Result<Wait> {
        // If the timeout is too large for `Instant` or for `poll`, wait without a timeout.
        let end = Instant::now().checked_add(timeout);
        let mut both = [
            PollFd::from_borrowed_fd(socket, PollFlags::IN),
            PollFd::from_borrowed_fd(self.reader.as_fd(), PollFlags::IN),
        ];
        loop {
            let left = end.and_then(|end| Timespec::try_from(end.saturating_duration_since(Instant::now())).ok());
            match poll(&mut both, left.as_ref()) {
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
                Ok(_) if !both[0].revents().is_empty() => return Ok(Wait::Ready),
                Ok(0) => return Ok(Wait::Late),
                Ok(_) => return Ok(Wait::Shutdown),
            }
        }
    }
}
