//! Ctrl-C: the flag that SIGINT sets, reads that it cancels, and the exit by SIGINT.
//!
//! Ctrl-C also kills the producer of a pipe, and the reader then sees an ordinary end of file. So an [`Input`] reports the
//! end of a pipe only if no SIGINT comes with it.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{FileType, Mode, OFlags};
use rustix::io::Errno;
use signal_hook::consts::{SIGINT, SIGTERM};

/// How often a blocked read checks the flag, in case another thread has handled the signal.
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };

/// How long to wait for a SIGINT after a pipe has ended. The signal may arrive later, because the members of a process
/// group are signalled one by one.
const SIGNAL_DELAY: Duration = Duration::from_millis(20);

static INTERRUPTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);

/// Installs the SIGINT handler, and returns the flag that it sets.
pub(crate) fn install() -> Arc<AtomicBool> {
    if let Err(error) = signal_hook::flag::register(SIGINT, INTERRUPTED.clone()) {
        log::warn!("cannot install a SIGINT handler, so Ctrl-C will exit immediately: {error}");
    }
    INTERRUPTED.clone()
}

/// Returns a flag that SIGINT and SIGTERM set, so that a command can clean up. A second signal ends the process.
pub(crate) fn stop_flag() -> io::Result<Arc<AtomicBool>> {
    let stop = Arc::new(AtomicBool::new(false));
    install();
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register_conditional_default(signal, Arc::clone(&stop))?;
        signal_hook::flag::register(signal, Arc::clone(&stop))?;
    }
    Ok(stop)
}

/// Whether the handler of [`install`] has received SIGINT.
pub(crate) fn has_occurred() -> bool {
    INTERRUPTED.load(Ordering::SeqCst)
}

/// Terminates the process by SIGINT. Exiting with a code, even 130, would not stop a loop in the calling shell.
pub(crate) fn exit() {
    // The first process of a container is immune to its own SIGINT, and the emulation would then abort.
    if !rustix::process::getpid().is_init() {
        _ = signal_hook::low_level::emulate_default_handler(SIGINT);
    }
}

/// An unbuffered file, pipe or terminal whose reads fail after Ctrl-C.
pub(crate) struct Input {
    source: Box<dyn AsFd>,
    interrupted: Arc<AtomicBool>,
    is_at_end: bool,
    /// Whether `poll` reports the end of a named FIFO. On macOS it never does.
    polls_fifos: bool,
}

impl Input {
    pub(crate) fn stdin() -> Self {
        Self::new(io::stdin(), INTERRUPTED.clone())
    }

    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        // Opening a FIFO blocks until it has a writer. On Linux, open it without blocking and wait in `poll`, which
        // Ctrl-C can interrupt.
        let nonblocking = if cfg!(target_os = "linux") { OFlags::NONBLOCK } else { OFlags::empty() };
        let file = rustix::fs::open(path, OFlags::RDONLY | OFlags::CLOEXEC | nonblocking, Mode::empty())?;
        Ok(Self::new(File::from(file), INTERRUPTED.clone()))
    }

    fn new(source: impl AsFd + 'static, interrupted: Arc<AtomicBool>) -> Self {
        Self { source: Box::new(source), interrupted, is_at_end: false, polls_fifos: cfg!(target_os = "linux") }
    }

    /// Reads without `poll`. After Ctrl-C the thread stays blocked, and discards the producer's next write.
    fn read_in_thread(&self, buffer: &mut [u8]) -> io::Result<rustix::io::Result<usize>> {
        let (source, mut bytes) = (self.source.as_fd().try_clone_to_owned()?, vec![0; buffer.len()]);
        let (sender, receiver) = channel();
        thread::Builder::new().spawn(move || _ = sender.send((rustix::io::read(source, &mut bytes[..]), bytes)))?;
        loop {
            match receiver.recv_timeout(SIGNAL_DELAY) {
                Ok((read, bytes)) => return Ok(read.inspect(|_| buffer.copy_from_slice(&bytes))),
                Err(RecvTimeoutError::Timeout) if !self.interrupted.load(Ordering::SeqCst) => {}
                Err(_) => return Ok(Err(Errno::INTR)),
            }
        }
    }

    fn has_producer(&self) -> bool {
        let kind = rustix::fs::fstat(&self.source).map(|stat| FileType::from_raw_mode(stat.st_mode));
        matches!(kind, Ok(FileType::Fifo | FileType::Socket))
    }
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if self.interrupted.load(Ordering::SeqCst) {
                // Not `ErrorKind::Interrupted`, which readers retry.
                return Err(io::Error::other("interrupted"));
            }
            if self.is_at_end || buffer.is_empty() {
                return Ok(0);
            }
            let read = match poll(&mut [PollFd::new(&self.source, PollFlags::IN)], Some(&POLL_INTERVAL)) {
                Ok(0) if !self.polls_fifos && self.has_producer() => self.read_in_thread(buffer)?,
                Ok(0) | Err(Errno::INTR) => continue,
                _ => rustix::io::read(&self.source, &mut *buffer),
            };
            match read {
                Ok(0) => {
                    self.is_at_end = true;
                    if self.has_producer() {
                        thread::sleep(SIGNAL_DELAY);
                    }
                }
                Err(Errno::INTR | Errno::AGAIN) => {}
                result => return Ok(result?),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    /// Linux has the fault of macOS for a FIFO that has never had a writer: `read` reports its end, and `poll` does not.
    #[test]
    #[cfg(target_os = "linux")]
    fn the_end_of_a_fifo_is_found_although_poll_misses_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("fifo");
        rustix::fs::mkfifoat(rustix::fs::CWD, &path, Mode::RWXU).unwrap();
        let mut input = Input { polls_fifos: false, ..Input::open(&path).unwrap() };
        assert_eq!(input.read(&mut [0]).unwrap(), 0);
    }

    #[test]
    fn a_read_without_poll_returns_data_and_can_be_interrupted() {
        let ((reader, mut writer), mut buffer) = (io::pipe().unwrap(), [0; 4]);
        let input = Input::new(reader, Arc::default());
        writer.write_all(b"part").unwrap();
        assert_eq!((input.read_in_thread(&mut buffer).unwrap(), &buffer), (Ok(4), b"part"));
        input.interrupted.store(true, Ordering::SeqCst);
        assert_eq!(input.read_in_thread(&mut buffer).unwrap(), Err(Errno::INTR));
    }

    #[test]
    fn a_pipe_is_read_to_its_end_unless_interrupted() {
        for (is_interrupted, is_closed) in [(false, true), (true, true), (true, false)] {
            let (reader, mut writer) = io::pipe().unwrap();
            let interrupted = Arc::new(AtomicBool::new(false));
            let mut input = Input::new(reader, interrupted.clone());
            writer.write_all(b"part").unwrap();
            input.read_exact(&mut [0; 4]).unwrap();
            interrupted.store(is_interrupted, Ordering::SeqCst);
            let _open = (!is_closed).then_some(writer);
            assert_eq!(input.read_to_end(&mut Vec::new()).is_err(), is_interrupted);
        }
    }
}
