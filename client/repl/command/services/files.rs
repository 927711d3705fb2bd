//! `files history`: lists what was done to files.

use serde_json::json;
use synod::api::History;

use crate::repl::command::{Command, Definition, Ended, Lab, Status, and};

pub(crate) const COMMAND: Definition = Definition {
    usage: "files history [since]",
    summary: "list what was done to files",
    help: "\
One line for each change: the command, the leader's epoch, and the counter,
which is the entry's place in the log. The order is the same on every node.
With a counter only what came after it is listed.

Example:
  files history",
    parse: |words| {
        words.keyword(&["history"])?;
        let since = if words.is_at_end() { None } else { Some(words.number("counter")?) };
        Ok(Command::new(format!("files history{}", and(since)), since, history))
    },
    complete: |typed| typed.first(&["history"]),
    ..Definition::COMMON
};

fn history(lab: &mut Lab, &since: &Option<u64>) -> Ended {
    let (mut all, mut since) = (Vec::new(), since);
    loop {
        let part: History = match since {
            // Without a counter all that is kept is meant.
            None => lab.caller.ask("files.history", &())?.answer,
            Some(since) => lab.caller.read("files.history", |options| (since, options))?.answer,
        };
        let last = part.lines.is_empty();
        all.extend(part.lines);
        since = Some(part.next);
        if last {
            break;
        }
    }
    lab.console.put("history", json!(all));
    if all.is_empty() {
        lab.console.tell("Nothing was done to files.");
    }
    all.into_iter().for_each(|line| lab.console.say(line));
    Ok(Status::Done)
}
