//! `hold`: holds back messages of one kind.

use synod::api::Held;
use synod::control::network::TTL_MS;
use synod::protocol::delivery::Kind;

use super::{LinkSet, call, complete_link_set, link_set, refuse_paused};
use crate::repl::command::{Arguments, Command, Definition, Ended, Lab, UsageError, shown};

pub(crate) const COMMAND: Definition = Definition {
    usage: "hold <kind> <ports> -> <ports>",
    summary: "hold back one kind of message",
    help: "\
Queues messages of one kind at the sender, until 'step' delivers the oldest or
'release' delivers them all. The races are staged this way. A kind is a method
name: prepare, accept, commit or learn for Paxos instances, log.accept etc. for
the replicated log, bully.heartbeat etc. for leader election. Responses, such
as promises, cannot be held. A crash of the sender ends its holds.

A proposer blocks while its messages are held, so propose from another shell:
synod -c 'set value 5 on 8000'.

Examples:
  hold accept 8000 -> 8001
  hold accept 8000 -> all",
    parse: |words| {
        let (kind, link_set) = (kind(words)?, link_set(words)?);
        Ok(Command::new(format!("hold {kind} {link_set}"), (kind, link_set), hold))
    },
    complete: |typed| match typed.words {
        // Only the messages of single-decree Paxos are offered; the other kinds are for advanced users.
        [_] => typed.first(&["accept ", "commit ", "learn ", "prepare "]),
        _ => complete_link_set(typed, 2),
    },
    ..Definition::COMMON
};

fn hold(lab: &mut Lab, (kind, link_set): &(String, LinkSet)) -> Ended {
    let links = link_set.links(&lab.cluster.ports())?;
    refuse_paused(lab, links.iter().map(|(from, _)| *from))?;
    let mut held = Vec::new();
    for (from, to) in links {
        let down = format!("Node {from} is down, and will hold nothing when it starts.");
        if call::<Held>(lab, from, "lab.gate.hold", &(kind, to.number(), TTL_MS))?.is_some() {
            held.push((from, to));
        } else if !lab.console.is_last_line(&down) {
            lab.console.say_bad(down);
        }
    }
    LinkSet::report(lab, &held, &format!("holds {kind} messages"))
}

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
