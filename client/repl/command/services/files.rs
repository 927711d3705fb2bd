//! `files history`: lists the changes to files.

use serde_json::json;
use synod::api::History;

use crate::repl::command::{Command, Definition, Ended, Lab, Status, and};

pub(crate) const COMMAND: Definition = Definition {
    usage: "files history [since]",
    summary: "list the changes to files",
    help: "\
Prints one line per change: the command, its epoch's round and the revision.
The order is the same on every node. If you give a revision, only later changes
are listed.

Example:
  files history",
    parse: |words| {
        words.keyword(&["history"])?;
        let since = if words.is_at_end() { None } else { Some(words.number("revision")?) };
        Ok(Command::new(format!("files history{}", and(since)), since, history))
    },
    complete: |typed| typed.first(&["history"]),
    takes_node: true,
    ..Definition::COMMON
};

fn history(lab: &mut Lab, &since: &Option<u64>) -> Ended {
    let (mut all, mut since) = (Vec::new(), since);
    loop {
        let part: History = match since {
            // Without a revision, the method starts at the oldest retained change.
            None => lab.caller.ask("files.history", &())?.answer,
            Some(since) => lab.caller.read("files.history", |options| (since, options))?.answer,
        };
        if part.lines.is_empty() {
            break;
        }
        all.extend(part.lines);
        since = Some(part.next);
    }
    lab.console.put("history", json!(all));
    if all.is_empty() {
        lab.console.tell("No changes to files.");
    }
    all.into_iter().for_each(|line| lab.console.say(line));
    Ok(Status::Done)
}
