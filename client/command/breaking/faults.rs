//! `faults`: lists what is broken.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value as Json, json};
use synod::api::{GateRow, LinkRow};
use synod::lab::names::Names;
use synod::rpc::client::CallError;

use crate::command::{Command, Definition, Ended, Failed, Lab, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "faults",
    summary: "list what is broken",
    help: "\
Lists the links with which something is wrong and for how much longer, the
messages that are held, and the nodes that are down or stand still.

Example:
  faults",
    parse: |_| Ok(Command::new("faults", (), faults)),
    ..Definition::COMMON
};

fn faults(lab: &mut Lab, (): &()) -> Ended {
    let mut rows: Vec<Json> = Vec::new();
    let (mut failing, mut lines) = (Vec::new(), Vec::new());
    for port in lab.cluster.ports() {
        if lab.cluster.is_paused(port) {
            rows.push(json!({ "node": port.number(), "state": "paused" }));
            lines.push(format!("{port} stands still: 'resume {port}' lets it go on."));
            continue;
        }
        let Some(member) = lab.cluster.member(port) else { continue };
        let links: Result<Vec<LinkRow>, _> = member.quick.call("lab.link.list", &());
        let gates: Result<Vec<GateRow>, _> = member.quick.call("lab.gate.list", &());
        let (links, gates) = match (links, gates) {
            (Ok(links), Ok(gates)) => (links, gates),
            (Err(CallError::Fault(fault)), _) | (_, Err(CallError::Fault(fault))) => {
                return Err(Failed::of(port, &CallError::Fault(fault)));
            }
            _ => {
                rows.push(json!({ "node": port.number(), "state": "down" }));
                lines.push(format!("{port} is down: 'start {port}' starts it."));
                continue;
            }
        };
        for link in links {
            rows.push(json!({
                "from": port.number(), "to": link.to.number(), "cut": link.cut, "delay_ms": link.delay_ms,
                "drop_percent": link.drop_percent, "ttl_ms": link.ttl_ms,
            }));
            failing.push((port.number(), link));
        }
        for GateRow { method, to, held } in gates {
            let messages = if held == 1 { "message waits" } else { "messages wait" };
            lines.push(format!("{port} → {to}: {method} is held; {held} {messages}."));
            rows.push(json!({ "from": port.number(), "to": to.number(), "holds": method, "held": held }));
        }
    }
    let lines = [link_lines(&failing), lines].concat();
    if lines.is_empty() {
        lab.console.say_good("Nothing is broken: all links work, nothing is held, and all nodes are up.");
    }
    lab.console.put("faults", json!(rows));
    lines.into_iter().for_each(|line| lab.console.say(line));
    Ok(Status::Done)
}

/// The failing links, each with its sender. Those that fail alike share a line, so that a partition is one line.
fn link_lines(failing: &[(u32, LinkRow)]) -> Vec<String> {
    let mut receivers: BTreeMap<(String, u32), Vec<u32>> = BTreeMap::new();
    for (from, link) in failing {
        receivers.entry((link.fault(), *from)).or_default().push(link.to.number());
    }
    let mut senders: BTreeMap<(String, Vec<u32>), Vec<u32>> = BTreeMap::new();
    for ((fault, from), to) in receivers {
        senders.entry((fault, to)).or_default().push(from);
    }
    let (names, mut lines) = (Names::default(), Vec::new());
    for ((fault, to), from) in &senders {
        let is_mutual = senders.get(&(fault.clone(), from.clone())) == Some(to);
        if is_mutual && from > to {
            continue;
        }
        let own = failing.iter().filter(|(node, link)| from.contains(node) && to.contains(&link.to.number()));
        let left = time(own.map(|(_, link)| link.ttl_ms).max().unwrap_or(0));
        let arrow = if is_mutual { '↔' } else { '→' };
        lines.push(format!("{} {arrow} {}: {fault}, for {left} more.", names.list(from), names.list(to)));
    }
    lines
}

fn time(ms: u64) -> String {
    let seconds = Duration::from_millis(ms).as_secs();
    if seconds >= 120 { format!("{} minutes", seconds / 60) } else { format!("{seconds} seconds") }
}
