//! `history`: lists the commands given so far, or the changes of a key.

use synod::api::{EventRow, KeyHistory, KeyOptions, Revision};

use crate::repl::command::services::watch::{json_of, line_of};
use crate::repl::command::{Command, Definition, Ended, Kind, Lab, Status, Work, one_line, word_of};

pub(crate) const COMMAND: Definition = Definition {
    usage: "history [key]",
    summary: "list commands, or a key's changes",
    help: "\
At the prompt the list goes back to earlier sessions; in a script it has the
lines of that script. At the prompt the arrow keys walk through it and Ctrl-R
searches it.

With a key, it lists the changes of that key that the nodes keep, the newest
first. 'list <prefix> at <counter>' shows what was there after one of them.

Examples:
  history
  history color",
    parse: |words| {
        let Some(key) = words.optional_text("key")? else { return Ok(Command::of_shell("history", Work::History)) };
        Ok(Command::new(format!("history {}", word_of(&key)), key, |lab, key| changes(lab, key)))
    },
    complete: |typed| typed.known(1, Kind::Key),
    ..Definition::COMMON
};

fn changes(lab: &mut Lab, key: &str) -> Ended {
    let (mut all, mut at): (Vec<EventRow>, _) = (Vec::new(), None);
    loop {
        let look = |deadline_ms| (key, KeyOptions { deadline_ms, at, ..KeyOptions::default() });
        let page: KeyHistory = lab.caller.read("kv.history", |options| look(options.deadline_ms))?.answer;
        all.extend(page.changes);
        // The next page ends before the last change of this one.
        at = all.last().map(|change| Revision::At(change.counter.saturating_sub(1)));
        if !page.more {
            break;
        }
    }
    lab.console.put("changes", all.iter().map(json_of).collect());
    if all.is_empty() {
        lab.console.tell(format!("No change of '{}' is kept.", one_line(key)));
    }
    all.iter().for_each(|change| lab.console.say(line_of(change)));
    Ok(Status::Done)
}
