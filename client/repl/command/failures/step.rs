//! `step`: delivers the oldest held message.

use serde_json::json;
use synod::api::NextRow;
use synod::xmlrpc::Value as Wire;

use super::call;
use crate::repl::command::{Command, Definition, Ended, Failed, Lab, Port, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "step",
    summary: "deliver the next held message",
    help: "\
Delivers the oldest held message, whichever node holds it.

Example:
  step",
    parse: |_| Ok(Command::new("step", (), step)),
    ..Definition::COMMON
};

fn step(lab: &mut Lab, (): &()) -> Ended {
    let mut oldest: Option<(u64, Port, NextRow)> = None;
    for port in lab.cluster.ports().into_iter().filter(|port| !lab.cluster.is_paused(*port)) {
        let next: Option<NextRow> = call(lab, port, "lab.gate.next", &())?;
        if let Some(next) = next.filter(|next| next.held) {
            let waiting = next.waiting_ms.unwrap_or(0);
            if oldest.as_ref().is_none_or(|(longest, ..)| waiting > *longest) {
                oldest = Some((waiting, port, next));
            }
        }
    }
    let Some((_, port, NextRow { method: Some(kind), to: Some(to), .. })) = oldest else {
        return Err(Failed::refused("no messages are held; try 'hold accept 8000 -> 8001' first"));
    };
    let _: Option<Wire> = call(lab, port, "lab.gate.release", &(&kind, to, 1))?;
    lab.console.put_all(json!({ "from": port.number(), "to": to.number(), "kind": kind }));
    lab.console.say(format!("Delivered: {kind} {port} → {to}."));
    Ok(Status::Done)
}
