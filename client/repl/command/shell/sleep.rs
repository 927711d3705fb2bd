//! `sleep`: waits.

use crate::repl::command::values::decimal_seconds;
use crate::repl::command::{Command, Definition, Work};

pub(crate) const COMMAND: Definition = Definition {
    usage: "sleep <seconds>",
    summary: "wait for a number of seconds",
    help: "\
Waits for 0 to 86400 seconds; fractions are allowed. Ctrl-C interrupts it.
Like every duration, the time may have units: 200ms, 30s, 5m, 1h30m or 1d.

Example:
  sleep 0.5",
    parse: |words| {
        let time = words.seconds()?;
        Ok(Command::of_shell(format!("sleep {}", decimal_seconds(time)), Work::Sleep(time)))
    },
    ..Definition::COMMON
};
