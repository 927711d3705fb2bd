//! `resume`: resumes a paused node.

use rustix::process::Signal;

use super::signal;
use crate::repl::command::Definition;

pub(crate) const COMMAND: Definition = Definition {
    usage: "resume <port>",
    summary: "resume a paused node",
    help: "\
Example:
  resume 8004",
    parse: |words| words.only_port(|lab, &port| signal(lab, port, Signal::CONT, "has resumed")),
    complete: |typed| typed.only_port(),
    ..Definition::COMMON
};
