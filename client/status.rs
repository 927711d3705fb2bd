//! Exit statuses of commands and subcommands.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, ExitStatus};

/// How a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Status {
    /// Success.
    Done,
    /// The request was rejected, or another value was chosen.
    Refused,
    /// The command line was invalid.
    Usage,
    /// Too few nodes were reachable; the command had no effect.
    Unavailable,
    /// The outcome is indefinite: the command may have taken effect, or still may.
    Unknown,
    /// The output could not be written.
    Unwritten,
    /// A child program exited with this non-zero code.
    Program(u8),
}

impl Status {
    /// Ctrl-C ended the command, or the program that it ran.
    pub(crate) const INTERRUPTED: Self = Self::Program(130);

    /// The meanings of the exit codes, except those of child programs.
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

/// The exit code as shells report it: 128 plus the signal number if a signal ended the program.
pub(crate) fn code_of(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal)).unwrap_or(1);
    u8::try_from(code).unwrap_or(u8::MAX)
}

/// The status that shells give to a program that cannot be started.
pub(crate) fn not_started(error: &io::Error) -> Status {
    Status::Program(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 })
}
