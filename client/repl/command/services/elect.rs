//! `elect`: starts a leader election at a node.

use std::thread;
use std::time::Instant;

use serde_json::json;
use synod::api::StrongStatus;

use super::leader::{ELECTION, POLL, leader_views, plurality};
use crate::repl::command::{Command, Definition, Ended, Failed, Lab, Port, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "elect <port>",
    summary: "start a leader election at a node",
    help: "\
The node at <port> starts an election, even if the leader is up. Under the
Bully algorithm, the node with the most up-to-date log wins, and the highest ID
breaks ties. So the node that starts the election may not win it, and a running
leader of higher rank stays the leader. No acknowledged write is lost.

Watch for: the epoch in 'leader' and 'status' increases with each new leader.

Example:
  elect 8001",
    parse: |words| words.only_port(elect).map(Command::beginning_a_run),
    complete: |typed| typed.only_port(),
    ..Definition::COMMON
};

/// Has the given node hold the election, and no other.
fn elect(lab: &mut Lab, &port: &Port) -> Ended {
    let client = lab.member(port)?.service.clone();
    let before = plurality(&leader_views(lab));
    match client.call::<_, StrongStatus>("bully.elect", &()) {
        Err(error) => return Err(Failed::of(port, &error)),
        Ok(status) if !status.eligible => {
            return Err(Failed::refused(format!(
                "node {port} did not start an election: it cannot reach a majority; nothing was changed"
            )));
        }
        Ok(_) => {}
    }
    lab.console.put("node", json!(port.number()));
    lab.console.say(format!("Node {port} started an election."));
    let majority = lab.cluster.ports().len() / 2 + 1;
    let deadline = Instant::now() + ELECTION;
    loop {
        // The election is over when the node itself knows a leader again.
        let over = client.call::<_, StrongStatus>("bully.status", &()).is_ok_and(|status| status.leader.is_some());
        let settled = plurality(&leader_views(lab)).filter(|(.., count)| over && *count >= majority);
        if let Some((leader, epoch, count)) = settled {
            lab.console.put_all(json!({ "leader": leader, "epoch": epoch }));
            let same = before.is_some_and(|before| (before.0, before.1) == (leader, epoch));
            lab.console.say_good(if same {
                format!("{leader} remains the leader in epoch {epoch}: it is up, and {port} does not outrank it.")
            } else {
                format!("{leader} won and is the leader in epoch {epoch}, according to {count} nodes.")
            });
            return Ok(Status::Done);
        }
        if Instant::now() > deadline || lab.is_interrupted() {
            let text = "outcome unknown: no majority agrees on a leader yet; check again with 'leader'";
            return Err(Failed::new(Status::Unknown, text));
        }
        thread::sleep(POLL);
    }
}
