//! `release`: delivers all held messages and stops holding.

use serde_json::json;
use synod::api::Released;

use super::{call, refuse_paused};
use crate::repl::command::{Command, Definition, Ended, Lab, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "release",
    summary: "deliver all held messages",
    help: "\
Delivers all held messages in their original order, and cancels every 'hold'.

Example:
  release",
    parse: |_| Ok(Command::new("release", (), release)),
    ..Definition::COMMON
};

fn release(lab: &mut Lab, (): &()) -> Ended {
    refuse_paused(lab, lab.cluster.ports())?;
    let mut released = 0;
    for port in lab.cluster.ports() {
        released += call(lab, port, "lab.gate.clear", &())?.map_or(0, |node: Released| node.released);
    }
    lab.console.put("released", json!(released));
    let messages = if released == 1 { "message was" } else { "messages were" };
    lab.console.say_good(format!("All holds are released; {released} {messages} sent."));
    Ok(Status::Done)
}
