//! Options for running a program under a lock: how long to wait for the lock, and how to stop the program if it is lost.

use std::fmt;
use std::time::Duration;

use rustix::process::Signal;

use crate::repl::command::values::decimal_seconds;
use crate::repl::command::{Arguments, UsageError, shown};

/// The signals that `--signal` accepts.
const SIGNALS: [(&str, Signal); 7] = [
    ("TERM", Signal::TERM),
    ("INT", Signal::INT),
    ("HUP", Signal::HUP),
    ("QUIT", Signal::QUIT),
    ("USR1", Signal::USR1),
    ("USR2", Signal::USR2),
    ("KILL", Signal::KILL),
];

/// The options of a program under a lock; `None` selects the default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ProgramOptions {
    /// How long to wait for the lock.
    pub(super) wait: Option<Duration>,
    /// The exit code if that wait times out.
    pub(super) exit_code: Option<u8>,
    /// The first signal that is sent to stop the program.
    pub(super) signal: Option<Signal>,
    /// The time between that signal and SIGKILL.
    pub(super) grace: Option<Duration>,
}

impl ProgramOptions {
    /// Parses one of these options with its value, if it comes next.
    pub(super) fn takes(&mut self, words: &mut Arguments<'_>) -> Result<bool, UsageError> {
        if words.option("--wait") {
            self.wait = Some(words.seconds()?);
        } else if words.option("--exit-code") {
            let code = words.number("exit code")?;
            let code = u8::try_from(code)
                .map_err(|_| words.error(&format!("the exit code must be at most 255, not {code}")))?;
            self.exit_code = Some(code);
        } else if words.option("--signal") {
            let name = words.text("signal")?;
            let upper = name.to_ascii_uppercase();
            let bare = upper.strip_prefix("SIG").unwrap_or(&upper);
            let found = SIGNALS.iter().find(|(known, _)| *known == bare);
            let (_, signal) = found.ok_or_else(|| {
                let known = SIGNALS.map(|(name, _)| name).join(", ");
                words.error(&format!("the signal must be one of {known}, not '{}'", shown(&name)))
            })?;
            self.signal = Some(*signal);
        } else if words.option("--grace") {
            self.grace = Some(words.seconds()?);
        } else {
            return Ok(false);
        }
        Ok(true)
    }
}

/// The name of a signal, without `SIG`.
fn name_of(signal: Signal) -> &'static str {
    SIGNALS.iter().find(|(_, known)| *known == signal).map_or("TERM", |(name, _)| name)
}

/// The options as typed, each with a leading space.
impl fmt::Display for ProgramOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(wait) = self.wait {
            write!(f, " --wait {}", decimal_seconds(wait))?;
        }
        if let Some(code) = self.exit_code {
            write!(f, " --exit-code {code}")?;
        }
        if let Some(signal) = self.signal {
            write!(f, " --signal {}", name_of(signal))?;
        }
        if let Some(grace) = self.grace {
            write!(f, " --grace {}", decimal_seconds(grace))?;
        }
        Ok(())
    }
}
