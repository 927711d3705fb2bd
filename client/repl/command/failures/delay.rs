//! `delay`: adds latency to links.

use synod::lab::links::MAX_DELAY;

use super::{TTL_MS, complete_way, way};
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
        let (ms, way) = (words.milliseconds("delay", MAX_DELAY)?, way(words)?);
        Ok(Command::new(format!("delay {ms}ms {way}"), (ms, way), |lab, (ms, way)| {
            way.call(lab, &format!("is delayed by {ms} ms"), |to| ("lab.link.delay", (to, *ms, TTL_MS)))
        }))
    },
    complete: |typed| complete_way(typed, 2),
    ..Definition::COMMON
};
