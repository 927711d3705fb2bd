//! Output of subcommands, and the handling of write errors.
//!
//! A closed pipe is not a failure: its reader needs no more. A full disk is one, and must show in the exit code.
//!
//! Output goes through [`stdout`] and [`stderr`]. On a terminal they escape control characters, so that user data
//! cannot move the cursor or reorder a line. Pipes and files get the bytes unchanged.

use std::borrow::Cow;
use std::env;
use std::ffi::OsStr;
use std::io::{self, ErrorKind, IsTerminal, StderrLock, StdoutLock, Write};
use std::path::Path;

use clap::ValueEnum;
use log::error;
use synod::protocol::text::{escape_controls, shell_word};

use crate::status::Status;

/// How results are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// Human-readable text.
    Text,
    /// One line of JSON per result.
    Json,
}

/// A stream that escapes control characters if it is a terminal. Each write must hold whole characters.
pub(crate) struct Escaping<W> {
    stream: W,
    is_terminal: bool,
}

pub(crate) fn stdout() -> Escaping<StdoutLock<'static>> {
    Escaping { stream: io::stdout().lock(), is_terminal: io::stdout().is_terminal() }
}

pub(crate) fn stderr() -> Escaping<StderrLock<'static>> {
    Escaping { stream: io::stderr().lock(), is_terminal: io::stderr().is_terminal() }
}

impl<W: Write> Escaping<W> {
    /// The text as this stream would write it, for callers that lay it out or colour it first.
    pub(crate) fn escape<'a>(&self, text: &'a str) -> Cow<'a, str> {
        if self.is_terminal { escape_controls(text) } else { Cow::Borrowed(text) }
    }

    /// Writes and flushes text without escaping its ESC characters. All ESC characters in the text must come from this
    /// program, not from user data.
    pub(crate) fn write_styled(&mut self, text: &str) -> io::Result<()> {
        let parts: Vec<_> = text.split('\x1b').map(|part| self.escape(part)).collect();
        self.stream.write_all(parts.join("\x1b").as_bytes())?;
        self.stream.flush()
    }
}

impl<W: Write> Write for Escaping<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.is_terminal {
            return self.stream.write(bytes);
        }
        self.stream.write_all(escape_controls(&String::from_utf8_lossy(bytes)).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

/// Writes a whole string to stdout.
///
/// # Errors
/// The write fails; a closed pipe is not an error.
pub(crate) fn write(text: &str) -> io::Result<()> {
    match write_all(text) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        result => result,
    }
}

/// Writes a whole string to stdout, which must have a reader.
///
/// # Errors
/// The write fails, or stdout is closed or `/dev/null`.
pub(crate) fn write_strictly(text: &str) -> io::Result<()> {
    if is_dev_null()? {
        return Err(io::Error::other("it is closed or redirected to /dev/null"));
    }
    write_all(text)
}

/// Whether stdout is `/dev/null`. This is also true if stdout was closed at startup, because the Rust runtime then
/// opens `/dev/null` for it.
fn is_dev_null() -> io::Result<bool> {
    let null_device = rustix::fs::stat("/dev/null").map(|found| found.st_rdev);
    Ok(null_device.is_ok_and(|device| device != 0) && rustix::fs::fstat(io::stdout())?.st_rdev == null_device?)
}

fn write_all(text: &str) -> io::Result<()> {
    let mut stdout = stdout();
    stdout.write_all(text.as_bytes())?;
    stdout.flush()
}

/// Writes a whole string to stdout, and returns the exit status. `what` is appended to the error message if the write
/// fails.
pub(crate) fn print(text: &str, what: &str) -> Status {
    match write(text) {
        Ok(()) => Status::Done,
        Err(error) => failed(&error, what),
    }
}

/// Like [`print`], for coloured text: see [`Escaping::write_styled`].
pub(crate) fn print_styled(text: &str) -> Status {
    match stdout().write_styled(text) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => failed(&error, ""),
        _ => Status::Done,
    }
}

/// Logs a failed write to stdout, followed by `what`, and returns the exit status.
pub(crate) fn failed(error: &io::Error, what: &str) -> Status {
    error!("cannot write to stdout: {error}{what}");
    Status::Unwritten
}

/// Whether output to stdout may be coloured: it is a capable terminal, and `NO_COLOR` is not set.
pub(crate) fn has_colours() -> bool {
    has_colours_on(&io::stdout())
}

/// Like [`has_colours`], for any stream.
pub(crate) fn has_colours_on(output: &impl IsTerminal) -> bool {
    may_colour(output.is_terminal(), env::var_os("NO_COLOR").as_deref(), env::var_os("TERM").as_deref())
}

fn may_colour(is_terminal: bool, no_color: Option<&OsStr>, term: Option<&OsStr>) -> bool {
    is_terminal && no_color.is_none_or(OsStr::is_empty) && term.is_none_or(|term| term != "dumb")
}

/// A path, quoted as one shell word.
pub(crate) fn quoted(path: &Path) -> String {
    shell_word(&path.to_string_lossy()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_are_used_only_on_terminals_and_respect_no_color() {
        let os = |text: &'static str| Some(OsStr::new(text));
        assert!(may_colour(true, None, None));
        assert!(may_colour(true, os(""), os("xterm")));
        assert!(!may_colour(true, os("0"), os("xterm")));
        assert!(!may_colour(true, None, os("dumb")));
        assert!(!may_colour(false, None, os("xterm")));
    }
}
