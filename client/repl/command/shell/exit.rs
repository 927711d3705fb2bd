//! `exit`: exits the shell.

use crate::repl::command::{Command, Definition, Work};

pub(crate) const COMMAND: Definition = Definition {
    usage: "exit",
    aliases: &["quit"],
    summary: "exit the shell",
    help: "\
Exits the shell, like Ctrl-D, and stops the nodes that it started. Their state
stays on disk for the next run.

Example:
  exit",
    parse: |_| Ok(Command::of_shell("exit", Work::Leave)),
    ..Definition::COMMON
};
