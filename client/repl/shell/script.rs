//! Reads and runs lines from `-c`, a file or a pipe.

use std::io::{self, BufRead, Read};

use super::{MAX_LINE, Need, Session, Step, not_utf8, too_long};
use crate::repl::command::{UsageError, Work, table};
use crate::status::Status;

/// Runs the lines of `reader`, called `name` in messages, as [`super::run`] describes.
pub(super) fn run(mut session: Session<'_>, reader: &mut dyn BufRead, name: &str, keep_going: bool) -> Status {
    let (mut lines, mut first_failure) = (Lines::new(synod_base::text::stream(reader)), None);
    for number in 1.. {
        let line = lines.read();
        // Check for Ctrl-C after the read, because Ctrl-C may have truncated the line.
        if session.is_interrupted() {
            return session.status_after_signal(first_failure, None);
        }
        let step = match line {
            Ok(Some(Ok(line))) => session.line(&line, Some((name, number))),
            Ok(Some(Err(error))) => session.reject(error, Some((name, number))),
            Ok(None) => break,
            Err(error) => {
                let error = UsageError::new(format!("cannot read the script: {error}"), "");
                session.reject(error, Some((name, number)));
                return first_failure.unwrap_or(Status::Usage);
            }
        };
        first_failure = first_failure.or_else(|| step.failure());
        if session.is_interrupted() {
            return session.status_after_signal(first_failure, step.failure());
        }
        if step == Step::Leave || first_failure.is_some() && !keep_going {
            break;
        }
    }
    first_failure.unwrap_or(Status::Done)
}

/// The need of the script's first command that has one. Reading stops as soon as the answer is known.
pub(super) fn first_need(reader: &mut dyn BufRead, keep_going: bool) -> Need {
    let mut lines = Lines::new(synod_base::text::stream(reader));
    while let Ok(Some(line)) = lines.read() {
        match line.and_then(|line| table::parse_checked(&line)) {
            Ok(Some(command)) if command.needs_nodes => return Need::of(&command),
            Ok(Some(command)) if matches!(command.work, Work::Leave) => break,
            Err(_) if !keep_going => break,
            _ => {}
        }
    }
    Need::Nothing
}

/// Splits a script into lines, and holds at most [`MAX_LINE`] bytes of one.
struct Lines<R> {
    reader: R,
    /// Whether the rest of an overlong line is still unread. The line may be endless, so its rest is skipped only if
    /// the script continues.
    is_in_long_line: bool,
}

impl<R: BufRead> Lines<R> {
    const fn new(reader: R) -> Self {
        Self { reader, is_in_long_line: false }
    }

    /// The next line without its line feed, or its usage error; `None` at the end.
    fn read(&mut self) -> io::Result<Option<Result<String, UsageError>>> {
        if self.is_in_long_line {
            self.reader.skip_until(b'\n')?;
        }
        let mut line = Vec::new();
        if self.reader.by_ref().take(MAX_LINE as u64 + 1).read_until(b'\n', &mut line)? == 0 {
            return Ok(None);
        }
        line.pop_if(|byte| *byte == b'\n');
        self.is_in_long_line = line.len() > MAX_LINE;
        Ok(Some(if self.is_in_long_line { Err(too_long()) } else { String::from_utf8(line).map_err(|_| not_utf8()) }))
    }
}
