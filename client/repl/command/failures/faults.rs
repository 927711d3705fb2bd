//! `faults`: lists the active faults.

use serde_json::{Value as Json, json};
use synod::api::{GateRow, LinkGroup, LinkRow};
use synod::control::network;
use synod::rpc::client::CallError;

use crate::repl::command::{Command, Definition, Ended, Failed, Lab, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "faults",
    summary: "list the active faults",
    help: "\
Lists faulty links with the time until they heal, held messages, and nodes that
are down or paused.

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
            lines.push(format!("{port} is paused: 'resume {port}' resumes it."));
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
            (links, _) => {
                rows.push(json!({ "node": port.number(), "state": "down" }));
                lines.push(format!("{port} is down: 'start {port}' starts it."));
                // A node that hangs would be asked again.
                let is_down = matches!(links, Err(CallError::Unreachable(_)));
                let links = is_down.then(|| network::faults_of(&lab.cluster, port.node()).ok());
                (links.flatten().unwrap_or_default(), Vec::new())
            }
        };
        for link in links {
            rows.push(json!({
                "from": port.number(), "to": link.to.number(), "cut": link.cut, "delay_ms": link.delay_ms,
                "drop_percent": link.drop_percent, "ttl_ms": link.ttl_ms,
            }));
            failing.push((port, link));
        }
        for GateRow { method, to, held } in gates {
            let messages = if held == 1 { "message waiting" } else { "messages waiting" };
            lines.push(format!("{port} → {to}: {method} is held; {held} {messages}."));
            rows.push(json!({ "from": port.number(), "to": to.number(), "holds": method, "held": held }));
        }
    }
    let groups = LinkGroup::of(&failing.iter().map(|(from, link)| (from.number(), link)).collect::<Vec<_>>());
    let line = |LinkGroup { links, fault, ttl_ms }| format!("{links}: {fault}; heals in {}.", time(ttl_ms));
    let lines: Vec<String> = groups.into_iter().map(line).chain(lines).collect();
    if lines.is_empty() {
        lab.console.say_good("No faults: all links work, no messages are held, and all nodes are up.");
    }
    lab.console.put("faults", json!(rows));
    lines.into_iter().for_each(|line| lab.console.say(line));
    Ok(Status::Done)
}

fn time(ms: u64) -> String {
    let seconds = ms / 1000;
    if seconds >= 120 { format!("{} minutes", seconds / 60) } else { format!("{seconds} seconds") }
}
