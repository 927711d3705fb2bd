//! `resume`: lets a stopped node go on.

use rustix::process::Signal;

use super::signal;
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "resume <port>",
    summary: "let a stopped node go on",
    help: "\
Example:
  resume 8004",
    parse: |words| words.only_port(|lab, &port| signal(lab, port, Signal::CONT, "goes on")),
    complete: |typed| typed.only_port(),
    ..Definition::COMMON
};
