//! `sleep`: waits.

use crate::repl::command::values::decimal_seconds;
use crate::repl::command::{Command, Definition, Work};

pub(crate) const COMMAND: Definition = Definition {
    usage: "sleep <seconds>",
    summary: "wait, for scripts",
    help: "\
Waits for that many seconds, from 0 to 86400; fractions are fine. Ctrl-C ends
it early.

Example:
  sleep 0.5",
    parse: |words| {
        let time = words.seconds()?;
        Ok(Command::of_shell(format!("sleep {}", decimal_seconds(time)), Work::Sleep(time)))
    },
    ..Definition::COMMON
};
