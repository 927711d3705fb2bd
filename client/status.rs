//! Exit statuses of commands and subcommands.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};

/// How a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Status {
    /// It did what it was asked to.
    Done,
    /// It was refused, or something else was chosen than asked for.
    Refused,
    /// The command itself was wrong.
    Usage,
    /// Too few nodes could be reached; nothing happened.
    Unavailable,
    /// It may have happened, or may yet.
    Unknown,
    /// What there was to say could not be written.
    Unwritten,
    /// A program that it ran ended with this code, which is not 0.
    Program(u8),
}

impl Status {
    /// Ctrl-C ended the command, or the program that it ran.
    pub(crate) const INTERRUPTED: Self = Self::Program(130);

    /// What the exit codes mean; beside these there are those of programs.
    pub(crate) const MEANINGS: [(Self, &'static str); 6] = [
        (Self::Done, "success"),
        (Self::Refused, "rejected, or another value was chosen"),
        (Self::Usage, "usage error"),
        (Self::Unavailable, "unavailable: no majority reachable; the command had no effect"),
        (Self::Unknown, "outcome unknown: the command may have taken effect"),
        (Self::Unwritten, "success, but the output could not be written"),
    ];

    /// The exit code.
    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Refused => 1,
            Self::Usage => 2,
            Self::Unavailable => 3,
            Self::Unknown => 4,
            Self::Unwritten => 5,
            Self::Program(code) => code,
        }
    }
}

impl From<Status> for ExitCode {
    fn from(status: Status) -> Self {
        Self::from(status.code())
    }
}

/// As shells give it: a program that a signal has ended counts from 128.
pub(crate) fn code_of(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal)).unwrap_or(1);
    u8::try_from(code).unwrap_or(u8::MAX)
}

/// The status that shells give to a program that cannot be started.
pub(crate) fn not_started(error: &io::Error) -> Status {
    Status::Program(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 })
}
