//! Defers the signals that would end the shell while it waits for a lock or runs a program under one.

use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use signal_hook::consts::{
    SIGABRT, SIGALRM, SIGHUP, SIGINT, SIGPROF, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGVTALRM, SIGXCPU, SIGXFSZ,
};
use signal_hook::flag;
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;

use crate::process::Source;

/// The signals that end a process everywhere, and that it can be asked not to end by. (Ctrl-C does not end the shell.)
///
/// Not among them, as they cannot be held off:
/// - SIGKILL, of which no process hears.
/// - SIGILL, SIGFPE and SIGSEGV, which signal-hook does not take, and SIGBUS, SIGTRAP and SIGSYS: they say that the shell
///   itself cannot go on. Were they only noted, it would repeat the instruction that failed, for ever, or go on with a
///   wrong result.
///
/// SIGABRT can be: after it was noted, `abort` ends the process all the same, and the `kill` of another process does not.
const ENDING: [i32; 11] =
    [SIGHUP, SIGQUIT, SIGABRT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGVTALRM, SIGPROF, SIGXCPU, SIGXFSZ];

/// More of them, which end a process on Linux: three with names, and those for real time. Of these the C library keeps the
/// first few for itself, and refuses them to everybody else.
#[cfg(target_os = "linux")]
fn ending_on_linux() -> impl Iterator<Item = i32> {
    use rustix::process::Signal;
    [Signal::IO, Signal::POWER, Signal::STKFLT].into_iter().map(Signal::as_raw).chain(32..=64)
}

#[cfg(not(target_os = "linux"))]
fn ending_on_linux() -> impl Iterator<Item = i32> {
    std::iter::empty()
}

/// What these signals do to this process: what they do to others, except while a lock is waited for or a program runs
/// under one.
pub(crate) struct SignalGuard {
    by_default: Arc<AtomicBool>,
    /// The last that came; 0 is none.
    seen: Arc<AtomicUsize>,
    interrupts: SignalsInfo<WithRawSiginfo>,
}

impl SignalGuard {
    pub(crate) fn new() -> io::Result<Self> {
        let guard = Self {
            by_default: Arc::new(AtomicBool::new(true)),
            seen: Arc::default(),
            interrupts: SignalsInfo::new([SIGINT])?,
        };
        let ignored = Source::NATIVE.ignored_signals();
        // One that is ignored stays ignored: so `nohup` wants it.
        let counts = |signal: &i32| ignored & (1 << (signal - 1)) == 0;
        for signal in ENDING.into_iter().filter(counts) {
            flag::register_conditional_default(signal, guard.by_default.clone())?;
            guard.note(signal)?;
        }
        for signal in ending_on_linux().filter(counts) {
            // signal-hook does not know what these do by default, or takes them for harmless. So the process ends itself,
            // with the code that shells give to one that a signal has ended.
            match flag::register_conditional_shutdown(signal, 128 + signal, guard.by_default.clone()) {
                Ok(_) => guard.note(signal)?,
                Err(error) => log::debug!("cannot install a handler for signal {signal}: {error}"),
            }
        }
        Ok(guard)
    }

    fn note(&self, signal: i32) -> io::Result<()> {
        flag::register_usize(signal, self.seen.clone(), usize::try_from(signal).unwrap_or(0)).map(drop)
    }

    /// From now on these signals are only noted.
    pub(super) fn defer(&mut self) {
        self.take_sent_interrupt();
        self.by_default.store(false, Ordering::SeqCst);
    }

    /// Whether a process has sent SIGINT since the last call. Ctrl-C does not count: the terminal signals the program too.
    pub(super) fn take_sent_interrupt(&mut self) -> bool {
        // On Linux, only the kernel's signals have a positive code. Other systems do not tell.
        let is_sent = |code: i32| if cfg!(target_os = "linux") { code <= 0 } else { !io::stdin().is_terminal() };
        self.interrupts.pending().filter(|info| is_sent(info.si_code)).count() > 0
    }

    /// From now on they end the process; which one came meanwhile.
    pub(super) fn restore(&self) -> Option<u8> {
        self.by_default.store(true, Ordering::SeqCst);
        self.seen()
    }

    pub(super) fn seen(&self) -> Option<u8> {
        u8::try_from(self.seen.load(Ordering::SeqCst)).ok().filter(|signal| *signal > 0)
    }
}
