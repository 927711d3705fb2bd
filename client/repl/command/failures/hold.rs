//! `hold`: holds messages of one kind back.

use synod::protocol::delivery::Kind;

use super::{TTL_MS, complete_way, way};
use crate::repl::command::{Arguments, Command, Definition, UsageError, shown};

pub(crate) const COMMAND: Definition = Definition {
    usage: "hold <kind> <ports> -> <ports>",
    summary: "hold one kind of message back",
    help: "\
Messages of one kind stay with their sender until 'step' delivers the one that
has waited the longest, or 'release' lets all go. That is how the races are
made. The kinds are the methods' names: prepare, accept, commit and learn of
single decisions, log.accept and others of the log, bully.heartbeat and others
of the election. Answers, such as promises, come back with the call and are
not held.

A proposer whose messages are held waits, so propose from another shell:
synod -c 'set value 5 on 8000'.

Examples:
  hold accept 8000 -> 8001
  hold accept 8000 -> all",
    parse: |words| {
        let (kind, way) = (kind(words)?, way(words)?);
        Ok(Command::new(format!("hold {kind} {way}"), (kind, way), |lab, (kind, way)| {
            way.call(lab, &format!("holds {kind}"), |to| ("lab.gate.hold", (kind.as_str(), to, TTL_MS)))
        }))
    },
    complete: |typed| match typed.words {
        // What it can hold of single decisions; the other kinds are for who knows them.
        [_] => typed.first(&["accept ", "commit ", "learn ", "prepare "]),
        _ => complete_way(typed, 2),
    },
    ..Definition::COMMON
};

/// A method's name: `accept`, `log.accept`.
fn kind(words: &mut Arguments<'_>) -> Result<String, UsageError> {
    let word = words.word("kind of message")?;
    let kind = word.raw.to_lowercase();
    if kind.parse::<Kind>().is_ok() {
        return Ok(kind);
    }
    Err(words.error(&format!(
        "what is held is prepare, accept, commit, learn, or one of the log's or the election's messages such as \
         log.accept or bully.heartbeat, not '{}'",
        shown(word.raw)
    )))
}
