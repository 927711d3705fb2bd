//! `pause`: stops a node's process without its noticing.

use rustix::process::Signal;

use super::signal;
use crate::repl::command::{Command, Definition};

pub(crate) const COMMAND: Definition = Definition {
    usage: "pause <port>",
    summary: "stop a node without its noticing",
    help: "\
The node's process stands still, as a machine that swaps or a program in a
debugger does. It does not answer, but its connections stay open. When it goes
on, it believes that no time has passed.

Watch for: a leader that wakes up after another was elected. It must not be
able to do harm with what it believes.

This works only on nodes that this shell has started.

Example:
  pause 8004",
    parse: |words| {
        let pause = words.only_port(|lab, &port| signal(lab, port, Signal::STOP, "stands still, and does not notice"));
        pause.map(Command::beginning_a_run)
    },
    complete: |typed| typed.only_port(),
    ..Definition::COMMON
};
