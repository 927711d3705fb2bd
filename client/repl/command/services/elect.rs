//! `elect`: has a node hold an election.

use std::thread;
use std::time::Instant;

use serde_json::json;
use synod::api::StrongStatus;

use super::leader::{ELECTION, POLL, leader_views, plurality};
use crate::repl::command::{Command, Definition, Ended, Failed, Lab, Port, Status};

pub(crate) const COMMAND: Definition = Definition {
    usage: "elect <port>",
    summary: "hold an election at a node",
    help: "\
The node at <port> begins an election although a leader may live. By the
rules of Bully the node that knows most wins, and among those that know as
much the one with the highest id: so the one that calls the election need not
be the one that wins it, and a living leader of higher rank just leads on.
Nothing that was answered is lost by it.

Watch for: the epoch in 'leader' and 'status' grows with each new leader.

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
                "node {port} held no election: it hears no majority of the nodes, so it could not win one; nothing \
                 has changed"
            )));
        }
        Ok(_) => {}
    }
    lab.console.put("node", json!(port.number()));
    lab.console.say(format!("Node {port} holds an election."));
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
                format!("{leader} leads on in epoch {epoch}: it lives, and its rank is higher.")
            } else {
                format!("{leader} has won, and leads in epoch {epoch}: so say {count} nodes.")
            });
            return Ok(Status::Done);
        }
        if Instant::now() > deadline || lab.is_interrupted() {
            let text = "outcome unknown: no leader is known to a majority yet; 'leader' tells who leads by then";
            return Err(Failed::new(Status::Unknown, text));
        }
        thread::sleep(POLL);
    }
}
