//! `exit`: leaves the shell.

use crate::repl::command::{Command, Definition, Work};

pub(crate) const COMMAND: Definition = Definition {
    usage: "exit",
    aliases: &["quit"],
    summary: "leave the shell",
    help: "\
Leaves the shell, as Ctrl-D does, and stops the nodes that it has started.
Their state stays on disk and is there again next time.

Example:
  exit",
    parse: |_| Ok(Command::of_shell("exit", Work::Leave)),
    ..Definition::COMMON
};
