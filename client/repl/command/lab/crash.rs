//! `crash`: kills a node.

use synod::control;
use synod_base::clock::unix_us;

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
    // Read the events before the kill. A production node keeps them only in memory, and once the last node of a lab has
    // crashed, no node is left to return them.
    lab.read_record();
    let killed_us = unix_us();
    if lab.cluster.is_own() {
        lab.cluster.crash(port)?;
    } else {
        control::crash(&lab.cluster, port.node())?;
    }
    lab.note_crash(port, killed_us);
    lab.console.say(control::crashed(port.node()));
    Ok(Status::Done)
}
