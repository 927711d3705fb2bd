//! `crash`: kills a node.

use std::time::Instant;

use synod::control;

use crate::repl::command::{Command, Definition, Ended, Lab, Port, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "crash <port>",
    summary: "kill a node without warning",
    help: "\
Kills the node's process at once, with SIGKILL. Its promises and
accepted values are on disk, and 'start' recovers them. With two of five nodes
down, the rest can still choose a value; with three down there is no majority,
and proposals fail.

Works from any shell connected to the lab, provided that a shell or 'synod up'
started the nodes.

Example:
  crash 8002",
    parse: |words| words.only_port(crash).map(Command::beginning_a_run),
    complete: |typed| typed.only_port(),
    ..Definition::COMMON
};

fn crash(lab: &mut Lab, &port: &Port) -> Ended {
    lab.cache_trace(port);
    // Take the timestamp before the kill. The other nodes notice the crash before this shell does, and a diagram must
    // show the crash before its effects.
    let killed = Instant::now();
    if lab.cluster.is_own() {
        lab.cluster.crash(port)?;
    } else {
        control::crash(&lab.cluster, port.node())?;
    }
    lab.record_crash(port, killed);
    lab.console.say(control::crashed(port.node()));
    Ok(Status::Done)
}
