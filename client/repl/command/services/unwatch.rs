//! `unwatch`: stops a watch.

use crate::repl::command::{Command, Definition, Ended, Lab, Status, and, one_line, word_of};

pub(crate) const COMMAND: Definition = Definition {
    usage: "unwatch [prefix]",
    summary: "stop watching keys",
    help: "\
Stops the watch on this prefix, or all watches.

Examples:
  unwatch color
  unwatch",
    parse: |words| {
        let prefix = words.optional_text("prefix")?;
        Ok(Command::new(format!("unwatch{}", and(prefix.as_deref().map(word_of))), prefix, unwatch))
    },
    ..Definition::COMMON
};

fn unwatch(lab: &mut Lab, prefix: &Option<String>) -> Ended {
    let stopped = lab.watches.stop(prefix.as_deref());
    let stopped: Vec<String> = stopped.iter().map(|prefix| format!("'{}'", one_line(prefix))).collect();
    match stopped.as_slice() {
        [] => lab.console.tell("No watch to stop."),
        stopped => lab.console.tell(format!("Stopped watching {}.", stopped.join(", "))),
    }
    Ok(Status::Done)
}
