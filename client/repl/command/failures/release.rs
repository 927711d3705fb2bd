//! `release`: lets go what is held, and holds no more.

use serde_json::json;

use super::count_on_all;
use crate::repl::command::{Command, Definition, Ended, Lab, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "release",
    summary: "let go what is held",
    help: "\
Sends all messages that are held, in the order in which they came, and holds
no more.

Example:
  release",
    parse: |_| Ok(Command::new("release", (), release)),
    ..Definition::COMMON
};

fn release(lab: &mut Lab, (): &()) -> Ended {
    let released = count_on_all(lab, "lab.gate.clear", "released")?;
    lab.console.put("released", json!(released));
    let messages = if released == 1 { "message was" } else { "messages were" };
    lab.console.say_good(format!("Nothing is held any more; {released} {messages} sent."));
    Ok(Status::Done)
}
