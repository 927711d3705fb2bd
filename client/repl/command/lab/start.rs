//! `start`: starts a node that was killed.

use synod::control;

use crate::repl::command::{Definition, Ended, Lab, Port, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "start <port>",
    summary: "start a node again that was killed",
    help: "\
The node reads from its disk what it had promised and accepted, and learns
from the others what was decided while it was away.

This works from any shell that reaches the lab, if a shell or 'synod up' has
started its nodes.

Example:
  start 8002",
    parse: |words| words.only_port(start),
    complete: |typed| typed.only_port(),
    ..Definition::COMMON
};

fn start(lab: &mut Lab, &port: &Port) -> Ended {
    let said = if lab.cluster.is_own() {
        lab.cluster.start_again(port)?;
        control::started(&lab.cluster, port.node())
    } else {
        control::start(&lab.cluster, port.node())?
    };
    lab.console.say(said);
    Ok(Status::Done)
}
