//! `prepare`, `accept` and `commit`: the user is the proposer, and calls the acceptors one phase at a time.

pub(crate) mod ballots;
mod step;

use synod::protocol::types::{Ballot, NodeId};

use self::step::{Request, Step};
use crate::repl::command::{Arguments, Command, Definition, Port, Typed, UsageError, and, shown};

pub(crate) const PREPARE: Definition = Definition {
    usage: "prepare <ballot> [on <ports>]",
    summary: "be the proposer: request promises",
    help: "\
Sends Prepare to these acceptors, or to all, and prints their responses. Once a
majority has promised, continue with 'accept' and 'commit'. The responses to
one ballot add up. Use two ballots to play two proposers.

You are proposer 0, so your ballot 1 is 1.0: lower than 1.8000, the first
ballot of node 8000. The shell reaches every running node, whatever links are
cut; to lose a message, leave its node out.

Rule: a proposer uses only its own ballots. '--force' breaks the rule.

Examples:
  prepare 1 on 8000,8001,8002
  prepare 2",
    parse,
    complete,
    ..Definition::COMMON
};

pub(crate) const ACCEPT: Definition = Definition {
    usage: "accept <ballot> <v> [on <ports>]",
    summary: "be the proposer: send a value",
    help: "\
Sends Accept to these acceptors, or to all, and prints their responses. The
value is chosen once a majority has accepted it in one ballot.

Rules: a majority must have promised the ballot ('help prepare'). If promises
report values, you must adopt the one with the highest ballot. A ballot has
only one value. '--force' breaks the rules, and 'explain' shows the result.

Of another shell's steps, this shell knows only the votes that 'status' shows.

Examples:
  accept 1 red on 8000,8001
  accept 2 blue --force",
    ..PREPARE
};

pub(crate) const COMMIT: Definition = Definition {
    usage: "commit <ballot> <v> [on <ports>]",
    summary: "be the proposer: announce the result",
    help: "\
Notifies these nodes, or all, that the value is chosen. The nodes also poll
each other, so they may have learned it already.

Rule: a majority must have accepted the value in this ballot ('help accept').
'--force' breaks the rule, and the nodes trust you. 'restart' starts over.

Example:
  commit 1 red",
    ..PREPARE
};

const FORCE: &str = "--force";

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let name = words.definition.name();
    let (mut is_forced, ballot) = (words.takes(FORCE), ballot(words)?);
    let request = match name {
        "prepare" => Request::Prepare,
        _ if words.peek().is_some_and(|word| word.is("on")) && words.words.clone().count() == 2 => {
            return Err(words.error("the value is missing"));
        }
        "accept" => Request::Accept(words.value("value")?),
        _ => Request::Commit(words.value("value")?),
    };
    is_forced |= words.takes(FORCE);
    let on = if words.takes("on") && !words.takes("all") { ports(words)? } else { Vec::new() };
    is_forced |= words.takes(FORCE);
    let ports = Vec::from_iter(on.iter().map(Port::to_string)).join(",");
    let spelling = format!(
        "{name}{} {}{}{}",
        and(is_forced.then_some(FORCE)),
        ballot.to_string().trim_end_matches(".0"),
        and(request.value()),
        and(on.first().map(|_| format!("on {ports}")))
    );
    Ok(Command::new(spelling, Step { request, ballot, on, is_forced }, step::run).beginning_a_run())
}

/// Round 0 is left out, because it is the fast ballot, which has other rules.
fn ballot(words: &mut Arguments<'_>) -> Result<Ballot, UsageError> {
    let text = words.word("ballot")?.raw;
    let ballot = text.parse().ok().or_else(|| Some(Ballot { round: text.parse().ok()?, node: NodeId::GUEST }));
    ballot
        .filter(|ballot| ballot.round > 0)
        .ok_or_else(|| words.error(&format!("the ballot must be a number from 1 up, not '{}'", shown(text))))
}

/// Parses ports that commas or spaces separate.
fn ports(words: &mut Arguments<'_>) -> Result<Vec<Port>, UsageError> {
    let mut ports = Vec::new();
    while ports.is_empty() || words.peek().is_some_and(|word| !word.is(FORCE)) {
        for port in words.word("port")?.raw.split(',').filter(|port| !port.is_empty()) {
            ports.push(words.to_port(port, "port")?);
        }
    }
    ports.sort();
    ports.dedup();
    Ok(ports)
}

fn complete(typed: &Typed<'_>) -> Vec<String> {
    let words = Vec::from_iter(typed.words.iter().filter(|word| !word.is(FORCE)));
    let required = if words.first().is_some_and(|name| name.is("prepare")) { 2 } else { 3 };
    match words.get(required..) {
        _ if typed.begun.starts_with("--") => vec![FORCE.to_owned()],
        None => Vec::new(),
        Some([]) => vec!["on ".to_owned()],
        Some(_) => {
            let listed = typed.begun.trim_end_matches(|c| c != ',');
            let others = typed.any_port().into_iter().filter(|port| listed.split(',').all(|named| named != port));
            others.map(|port| format!("{listed}{port}")).collect()
        }
    }
}
