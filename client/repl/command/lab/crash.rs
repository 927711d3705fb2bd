//! `crash`: kills a node.

use std::time::Instant;

use synod::control;

use crate::repl::command::{Command, Definition, Ended, Lab, Port, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "crash <port>",
    summary: "kill a node without warning",
    help: "\
The node's process is killed on the spot, as if the power had failed. What it
had promised or accepted is on its disk and is there again after 'start'. With
two of five nodes down the others still agree; with three down no node can, and
proposals say so.

This works from any shell that reaches the lab, if a shell or 'synod up' has
started its nodes.

Example:
  crash 8002",
    parse: |words| words.only_port(crash).map(Command::beginning_a_run),
    complete: |typed| typed.only_port(),
    ..Definition::COMMON
};

fn crash(lab: &mut Lab, &port: &Port) -> Ended {
    lab.cache_trace(port);
    // The other nodes notice the crash before this shell does, and a picture must show the cause first.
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
