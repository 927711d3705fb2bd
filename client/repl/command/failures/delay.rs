//! `delay`: adds latency to links.

use synod::lab::links::MAX_DELAY;

use super::{Change, complete_link_set, link_set};
use crate::repl::command::{Command, Definition};

pub(crate) const COMMAND: Definition = Definition {
    usage: "delay <time> <ports> -> <ports>",
    summary: "add latency to links",
    help: "\
Delays messages from the first nodes to the second, by up to a minute.

Examples:
  delay 200ms 8000 -> 8001
  delay 1s all -> 8004",
    parse: |words| {
        let (ms, link_set) = (words.milliseconds("delay", MAX_DELAY)?, link_set(words)?);
        Ok(Command::new(format!("delay {ms}ms {link_set}"), (ms, link_set), |lab, (ms, link_set)| {
            link_set.change(lab, Change::Delay { ms: *ms }, &format!("is delayed by {ms} ms"))
        }))
    },
    complete: |typed| complete_link_set(typed, 2),
    ..Definition::COMMON
};
