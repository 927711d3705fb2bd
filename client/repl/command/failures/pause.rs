//! `pause`: suspends a node's process with SIGSTOP.

use rustix::process::Signal;

use super::signal;
use crate::repl::command::{Command, Definition};

pub(crate) const COMMAND: Definition = Definition {
    usage: "pause <port>",
    summary: "suspend a node's process",
    help: "\
Freezes the process, as heavy swapping or a debugger would. The node does not
respond, but its connections stay open. After 'resume' it continues from its
old state, unaware of what happened meanwhile.

Watch for: a leader that resumes after another was elected. It still acts as
the leader, and must not be able to do any harm.

Works only on nodes that this shell started.

Example:
  pause 8004",
    parse: |words| {
        let pause = words.only_port(|lab, &port| signal(lab, port, Signal::STOP, "is paused"));
        pause.map(Command::beginning_a_run)
    },
    complete: |typed| typed.only_port(),
    ..Definition::COMMON
};
