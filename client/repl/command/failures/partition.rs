//! `partition`: splits the cluster into isolated groups.

use std::collections::BTreeSet;

use synod::control::network;

use super::{comma_separated, ports, refuse_paused};
use crate::repl::command::lab::status::progress;
use crate::repl::command::{Arguments, Command, Definition, Ended, Failed, Lab, Port, Status, UsageError};

pub(crate) const COMMAND: Definition = Definition {
    usage: "partition <ports> | <ports>",
    summary: "split the cluster into isolated groups",
    help: "\
Drops all messages between nodes in different groups: Paxos, the replicated log
and heartbeats. Replaces any earlier link faults. The shell can still reach
every node.

Watch for: only a group with a majority can choose a value; the others report
that they are unavailable. After 'heal' they learn what they missed.

It outlasts 'crash' and 'start', and heals on 'restart' or after ten minutes.

Example:
  partition 8000,8001 | 8002,8003,8004",
    parse: |words| {
        let parts = parts(words)?;
        let typed: Vec<String> = parts.iter().map(|part| comma_separated(part)).collect();
        let spelling = format!("partition {}", typed.join(" | "));
        Ok(Command::new(spelling, parts, |lab, parts| partition(lab, parts)).beginning_a_run())
    },
    complete: |typed| typed.any_port(),
    ..Definition::COMMON
};

/// `8000,8001 | 8002,8003`: at least two parts, and no port twice.
fn parts(words: &mut Arguments<'_>) -> Result<Vec<Vec<Port>>, UsageError> {
    let parts: Vec<&str> = words.rest().split('|').collect();
    if parts.len() < 2 {
        return Err(words.error("a partition needs at least two groups, separated by '|'"));
    }
    let parts = parts.into_iter().map(|part| ports(words, part)).collect::<Result<Vec<_>, _>>()?;
    let mut seen = BTreeSet::new();
    match parts.iter().flatten().find(|port| !seen.insert(**port)) {
        Some(port) => Err(words.error(&format!("node {port} is listed twice"))),
        None => Ok(parts),
    }
}

fn partition(lab: &mut Lab, parts: &[Vec<Port>]) -> Ended {
    let ports = lab.cluster.ports();
    if let Some(&unknown_node) = parts.iter().flatten().find(|port| !ports.contains(port)) {
        return Err(Failed::unknown_node(unknown_node, &ports));
    }
    if let Some(left) = ports.iter().find(|port| !parts.iter().flatten().any(|known| known == *port)) {
        return Err(Failed::usage(format!(
            "node {left} is not listed; every node must be in a group; nothing was done"
        )));
    }
    refuse_paused(lab, ports.clone())?;
    let groups = Vec::from_iter(parts.iter().map(|part| part.iter().map(|port| port.node()).collect()));
    network::partition(&lab.cluster, &groups)?.iter().for_each(|line| lab.console.say_bad(line));
    let able = progress(lab, &lab.statuses()).able;
    for part in parts {
        let names: Vec<String> = part.iter().map(Port::to_string).collect();
        let majority = match part.iter().any(|port| able.contains(&port.number())) {
            true => " (a majority)",
            false if part.len() * 2 > ports.len() => " (too few of them are up)",
            false => "",
        };
        lab.console.say(format!("Isolated group: {}{majority}.", names.join(", ")));
    }
    Ok(Status::Done)
}
