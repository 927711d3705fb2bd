//! `hold`: holds back messages of one kind.

use synod::protocol::delivery::Kind;

use super::{TTL_MS, complete_link_set, link_set};
use crate::repl::command::{Arguments, Command, Definition, UsageError, shown};

pub(crate) const COMMAND: Definition = Definition {
    usage: "hold <kind> <ports> -> <ports>",
    summary: "hold back one kind of message",
    help: "\
Queues messages of one kind at the sender, until 'step' delivers the oldest or
'release' delivers them all. The races are staged this way. A kind is a method
name: prepare, accept, commit or learn for Paxos instances, log.accept etc. for
the replicated log, bully.heartbeat etc. for leader election. Responses, such
as promises, cannot be held.

A proposer blocks while its messages are held, so propose from another shell:
synod -c 'set value 5 on 8000'.

Examples:
  hold accept 8000 -> 8001
  hold accept 8000 -> all",
    parse: |words| {
        let (kind, link_set) = (kind(words)?, link_set(words)?);
        Ok(Command::new(format!("hold {kind} {link_set}"), (kind, link_set), |lab, (kind, link_set)| {
            link_set.call(lab, &format!("holds {kind} messages"), |to| ("lab.gate.hold", (kind.as_str(), to, TTL_MS)))
        }))
    },
    complete: |typed| match typed.words {
        // Only the messages of single-decree Paxos are offered; the other kinds are for advanced users.
        [_] => typed.first(&["accept ", "commit ", "learn ", "prepare "]),
        _ => complete_link_set(typed, 2),
    },
    ..Definition::COMMON
};

/// Parses a message kind, which is a method name: `accept`, `log.accept`.
fn kind(words: &mut Arguments<'_>) -> Result<String, UsageError> {
    let word = words.word("message kind")?;
    let kind = word.raw.to_lowercase();
    if kind.parse::<Kind>().is_ok() {
        return Ok(kind);
    }
    Err(words.error(&format!(
        "expected prepare, accept, commit, learn, or a log or election message such as log.accept or \
         bully.heartbeat, got '{}'",
        shown(word.raw)
    )))
}
