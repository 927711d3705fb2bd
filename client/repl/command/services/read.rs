//! `read`: shows a file.

use serde_json::json;
use synod::api::FileAnswer;

use crate::repl::command::{Answered, Definition, Ended, Kind, Lab, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "read <file>",
    summary: "show a file",
    help: "\
The read is linearizable: whichever node serves it, it includes every write
that was acknowledged before it started.

Example:
  read file.txt",
    parse: |words| words.only_text("file name", |lab, name| read(lab, name)),
    complete: |typed| typed.known(1, Kind::File),
    takes_node: true,
    ..Definition::COMMON
};

fn read(lab: &mut Lab, name: &str) -> Ended {
    let Answered { node, answer: file } = lab.caller.read::<_, FileAnswer>("files.read", |options| (name, options))?;
    lab.console.put_all(json!({
        "node": node.number(), "text": file.text, "line_count": file.lines, "epoch": file.epoch,
        "counter": file.counter,
    }));
    if file.lines > 0 {
        lab.console.say(file.text);
    }
    Ok(Status::Done)
}
