//! `clock`: shows each node's logical clocks.

use serde_json::json;

use crate::cluster::diagnosis::{is_closed, state_of};
use crate::repl::command::{Command, Definition, Ended, Lab, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "clock",
    summary: "show each node's logical clocks",
    help: "\
Each event advances a node's clocks. Each message carries the sender's clocks,
and the receiver takes the maximum. The Lamport clock is one number: if event A
happened before B, A's is lower. The vector clock counts events per node: A
happened before B exactly if A's vector is lower in some component and higher
in none.

Example:
  clock",
    parse: |_| Ok(Command::new("clock", (), clock)),
    ..Definition::COMMON
};

fn clock(lab: &mut Lab, (): &()) -> Ended {
    let (mut nodes, mut rows) = (Vec::new(), Vec::new());
    for (port, status) in lab.statuses() {
        let status = match status {
            Ok(status) => status,
            Err(error) => {
                nodes.push(json!({ "node": port.number(), "up": is_closed(&error) }));
                rows.push([port.to_string(), state_of(&error).to_owned(), String::new()]);
                continue;
            }
        };
        nodes.push(json!({ "node": port.number(), "up": true, "clock": status.clock }));
        let vector: Vec<String> = status.clock.vector.iter().map(|(node, count)| format!("{node}:{count}")).collect();
        rows.push([port.to_string(), status.clock.lamport.to_string(), vector.join(" ")]);
    }
    lab.console.put("nodes", json!(nodes));
    lab.console.table(["node", "Lamport", "vector"], &[1], rows, "");
    Ok(Status::Done)
}
