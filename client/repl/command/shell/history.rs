//! `history`: lists past commands, or the history of a key.

use synod::api::{EventRow, KeyHistory, KeyOptions, Revision};

use crate::repl::command::services::watch::{json_of, line_of};
use crate::repl::command::{Command, Definition, Ended, Kind, Lab, Notation, Status, Work, one_line, word_of};

pub(crate) const COMMAND: Definition = Definition {
    usage: "history [key]",
    summary: "list past commands, or a key's history",
    help: "\
At the prompt, the list includes earlier sessions; browse it with the arrow
keys and search it with Ctrl-R. In a script, it lists that script's lines.

With a key, lists the retained changes to that key, newest first.
'list <prefix> at <revision>' shows the keys as of one of those changes.

Examples:
  history
  history color",
    parse: |words| {
        let Some(key) = words.optional_text("key")? else { return Ok(Command::of_shell("history", Work::History)) };
        Ok(Command::new(format!("history {}", word_of(&key)), key, |lab, key| changes(lab, key)))
    },
    complete: |typed| typed.known(1, Kind::Key),
    takes_node: true,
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
        lab.console.tell(format!("No history for key '{}'.", one_line(key)));
    }
    let notation = Notation::of(all.iter().filter_map(|change| change.value.as_ref()));
    all.iter().for_each(|change| lab.console.say(line_of(change, notation)));
    Ok(Status::Done)
}
