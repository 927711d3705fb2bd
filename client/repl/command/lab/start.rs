//! `start`: starts a crashed node.

use synod::control;

use crate::repl::command::{Definition, Ended, Lab, Port, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "start <port>",
    summary: "start a crashed node",
    help: "\
The node recovers its promises and accepted values from disk, and learns from
its peers what was chosen while it was down.

Works from any shell connected to the lab, provided that a shell or 'synod up'
started the nodes.

Example:
  start 8002",
    parse: |words| words.only_port(start),
    complete: |typed| typed.only_port(),
    ..Definition::COMMON
};

fn start(lab: &mut Lab, &port: &Port) -> Ended {
    let message = if lab.cluster.is_own() {
        lab.cluster.start_again(port)?;
        control::started(&lab.cluster, port.node())
    } else {
        control::start(&lab.cluster, port.node())?
    };
    lab.console.say(message);
    Ok(Status::Done)
}
