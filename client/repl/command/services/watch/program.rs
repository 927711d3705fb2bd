//! Runs a program for one change of a key.

use std::io::{self, Write};
use std::process::{Command, Stdio};

use synod::api::EventRow;

use crate::home;
use crate::repl::command::{Failed, Status, one_line};
use crate::status::{code_of, not_started};
use crate::value::to_bytes;

/// Runs the program to its end. With JSON output its stdout goes to stderr.
pub(super) fn run(name: &str, arguments: &[String], event: &EventRow, is_json: bool) -> Result<(), Failed> {
    let mut command = Command::new(home::expand(name));
    command.args(arguments).stdin(Stdio::piped()).envs([
        ("SYNOD_WATCH_KEY", &event.key),
        ("SYNOD_WATCH_EVENT", &event.what),
        ("SYNOD_WATCH_VERSION", &event.version.to_string()),
        ("SYNOD_WATCH_REVISION", &event.counter.to_string()),
    ]);
    if is_json {
        command.stdout(io::stderr());
    }
    let ended = command.spawn().and_then(|mut child| {
        if let (Some(mut stdin), Some(value)) = (child.stdin.take(), &event.value) {
            // The program need not read its input.
            _ = stdin.write_all(&to_bytes(value));
        }
        child.wait()
    });
    let (status, what) = match ended.map(code_of) {
        Ok(0) => return Ok(()),
        Ok(code) => (Status::Program(code), format!("'{}' exited with code {code}", one_line(name))),
        Err(error) => (not_started(&error), format!("cannot run '{}': {error}", one_line(name))),
    };
    let before = event.counter.saturating_sub(1);
    Err(Failed::new(status, format!("{what}; to repeat this change, watch again with 'since {before}'")))
}
