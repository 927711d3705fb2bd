//! The signals that end the shell. They first restore the terminal, and are deferred during a command that runs a program.

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use rustix::process::getpgrp;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr};
use signal_hook::consts::{
    SIGABRT, SIGALRM, SIGHUP, SIGINT, SIGPROF, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGVTALRM, SIGXCPU, SIGXFSZ,
};
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use signal_hook::iterator::{Signals, SignalsInfo};
use signal_hook::{flag, low_level};

use crate::process::Source;

/// The catchable signals that terminate a process on every system. SIGINT is absent because Ctrl-C does not end the
/// shell.
///
/// These cannot be deferred:
/// - SIGKILL, which cannot be caught.
/// - SIGILL, SIGFPE and SIGSEGV, which signal-hook rejects, and SIGBUS, SIGTRAP and SIGSYS. They report a fault in the
///   shell itself, which would repeat the failed instruction forever, or continue with a wrong result.
///
/// SIGABRT can be deferred: `abort` still ends the process after the handler returns, but a `kill` from another process
/// does not.
const FATAL: [i32; 11] =
    [SIGHUP, SIGQUIT, SIGABRT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF, SIGXCPU, SIGXFSZ];

/// The further fatal signals of Linux: three named ones, and the real-time signals. The C library reserves the first
/// few real-time signals, and refuses handlers for them.
#[cfg(target_os = "linux")]
fn fatal_on_linux() -> impl Iterator<Item = i32> {
    use rustix::process::Signal;
    [Signal::IO, Signal::POWER, Signal::STKFLT].into_iter().map(Signal::as_raw).chain(32..=64)
}

#[cfg(not(target_os = "linux"))]
fn fatal_on_linux() -> impl Iterator<Item = i32> {
    std::iter::empty()
}

/// Handlers for the fatal signals. They restore the terminal and end the process, except during a command that runs a
/// program.
pub(crate) struct SignalGuard {
    by_default: Arc<AtomicBool>,
    /// The last signal received; 0 for none.
    seen: Arc<AtomicUsize>,
    interrupts: SignalsInfo<WithRawSiginfo>,
}

impl SignalGuard {
    /// A deferred signal also sets `cancelled`.
    pub(crate) fn new(cancelled: &Arc<AtomicBool>) -> io::Result<Self> {
        let guard = Self {
            by_default: Arc::new(AtomicBool::new(true)),
            seen: Arc::default(),
            interrupts: SignalsInfo::new([SIGINT])?,
        };
        let ignored = Source::NATIVE.ignored_signals();
        // An ignored signal stays ignored, as `nohup` requires.
        let counts = |signal: &i32| ignored & (1 << (signal - 1)) == 0;
        let mut fatal = Signals::new::<_, i32>([])?;
        for signal in FATAL.into_iter().chain(fatal_on_linux()).filter(counts) {
            match fatal.add_signal(signal) {
                Ok(()) => guard.record(signal, cancelled)?,
                Err(error) => log::debug!("cannot install a handler for signal {signal}: {error}"),
            }
        }
        let (by_default, modes) = (guard.by_default.clone(), tcgetattr(io::stdin()).ok());
        thread::Builder::new().name("signals".to_owned()).spawn(move || {
            if let Some(signal) = fatal.forever().find(|_| by_default.load(Ordering::SeqCst)) {
                modes.iter().for_each(restore_terminal);
                terminate(signal);
            }
        })?;
        Ok(guard)
    }

    fn record(&self, signal: i32, cancelled: &Arc<AtomicBool>) -> io::Result<()> {
        flag::register_usize(signal, self.seen.clone(), usize::try_from(signal).unwrap_or(0))?;
        flag::register(signal, cancelled.clone()).map(drop)
    }

    /// Starts deferring: fatal signals are now only recorded.
    pub(super) fn defer(&mut self) {
        self.take_sent_interrupt();
        self.by_default.store(false, Ordering::SeqCst);
    }

    /// Whether another process has sent SIGINT since the last call. Ctrl-C does not count, because the terminal already
    /// delivers that signal to the child program.
    pub(super) fn take_sent_interrupt(&mut self) -> bool {
        // On Linux, only the kernel's signals have a positive code. Other systems do not identify the sender this way.
        let is_sent = |code: i32| if cfg!(target_os = "linux") { code <= 0 } else { !io::stdin().is_terminal() };
        self.interrupts.pending().filter(|info| is_sent(info.si_code)).count() > 0
    }

    /// Restores the default actions, and returns the signal that was deferred, if any.
    pub(super) fn restore(&self) -> Option<u8> {
        self.by_default.store(true, Ordering::SeqCst);
        self.seen()
    }

    pub(super) fn seen(&self) -> Option<u8> {
        u8::try_from(self.seen.load(Ordering::SeqCst)).ok().filter(|signal| *signal > 0)
    }
}

/// Undoes the line editor's raw mode and bracketed paste.
fn restore_terminal(modes: &Termios) {
    let stdin = io::stdin();
    // The terminal belongs to the foreground job.
    let is_foreground = tcgetpgrp(&stdin).is_ok_and(|group| group == getpgrp());
    if is_foreground && tcgetattr(&stdin).is_ok_and(|now| now.local_modes != modes.local_modes) {
        _ = tcsetattr(&stdin, OptionalActions::Now, modes);
        // Not through `io::stdout`, whose lock the main thread may hold.
        _ = rustix::io::write(io::stdout(), b"\x1b[?2004l\n");
    }
}

fn terminate(signal: i32) -> ! {
    // For the other signals, signal-hook does not know the default action or wrongly considers it harmless. So the
    // process exits with the code that shells report for death by that signal.
    if FATAL.contains(&signal) {
        _ = low_level::emulate_default_handler(signal);
    }
    low_level::exit(128 + signal)
}
