//! `elect`: starts a leader election at a node, or switches the election algorithm.

pub(super) mod textbook;

use serde_json::json;
use synod::api::StrongStatus;
use synod::rpc::client::CallError;
use synod_lab::words::LEADER_RULE;

use self::textbook::{Election, TIMEOUT};
use super::leader::ELECTION_TIMEOUT;
use crate::repl::command::{Arguments, Command, Definition, Ended, Failed, Lab, Port, Status, UsageError};

pub(crate) const COMMAND: Definition = Definition {
    usage: "elect <port>|textbook|default",
    summary: "start an election or switch the rules",
    forms: &[
        ("elect <port>", "start a leader election at a node"),
        ("elect textbook|default", "switch the Bully algorithm's rules"),
    ],
    help: "\
The node at <port> starts an election, even if the leader is up. Under the
Bully algorithm, the node with the most up-to-date log wins, and the highest ID
breaks ties. So the node that starts the election may not win it, and a running
leader of higher rank stays the leader. No acknowledged write is lost.

'elect textbook' switches a lab to the textbook's rules. A node sends
'election' to all higher IDs. Each responds 'ok' and starts its own election.
A node that gets no 'ok' sends 'I won' to all lower IDs. So the highest running
ID always takes over. 'elect <port>' and 'leader' then count the messages: the
lowest ID is the worst case, and the highest is the best. In a partition each
side elects a coordinator, but only the majority's can write. The mode lasts
until 'elect default' or 'restart --all', or until all nodes have stopped.

Watch for: the epoch in 'leader' increases with each new leader.

Examples:
  elect 8001
  elect textbook
  elect default",
    parse,
    complete: |typed| [typed.only_port(), typed.first(&MODES)].concat(),
    ..Definition::COMMON
};

const MODES: [&str; 2] = ["textbook", "default"];

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    if let Some(mode) = MODES.into_iter().find(|mode| words.takes(mode)) {
        return Ok(Command::new(format!("elect {mode}"), mode, switch).beginning_a_run());
    }
    words.takes("on");
    words.only_port(elect).map(Command::beginning_a_run)
}

/// Sets the election mode by calling every node directly, because the setting could not propagate across a partition.
fn switch(lab: &mut Lab, &mode: &&'static str) -> Ended {
    let results = lab.ask_all(|member| member.service.call::<_, StrongStatus>("bully.mode", &(mode,)));
    // Of several errors, prefer to report a refusal, which is more informative than a node being down.
    let best = results.iter().max_by_key(|(_, result)| (result.is_ok(), matches!(result, Err(CallError::Fault(_)))));
    if let Some((port, Err(error))) = best {
        return Err(Failed::of(*port, error));
    }
    lab.console.put("mode", json!(mode));
    if mode == "default" {
        lab.console.say(format!("Default election: the most up-to-date log wins. {LEADER_RULE}"));
        return Ok(Status::Done);
    }
    lab.console.say("Textbook election: the highest running ID wins.");
    Election::watch(lab).report(None, &mut lab.console)
}

/// Starts an election at exactly this node.
fn elect(lab: &mut Lab, &port: &Port) -> Ended {
    let client = lab.member(port)?.service.clone();
    // An election that an earlier command caused must not pass for this one.
    let before = Election::watch_for(lab, ELECTION_TIMEOUT, |_| false).leader();
    lab.begin_run();
    let status: StrongStatus = client.call("bully.elect", &()).map_err(|error| Failed::of(port, &error))?;
    let is_textbook = status.messages.is_some();
    if !status.eligible && !is_textbook {
        let why = if status.textbook.is_some() {
            "it cannot lead at present ('status' shows why)"
        } else {
            "it cannot reach a majority ('heal' any partition, and 'start' any node that is down)"
        };
        return Err(Failed::refused(format!("node {port} did not start an election: {why}; nothing was changed")));
    }
    lab.console.put("node", json!(port.number()));
    lab.console.say(format!("Node {port} started an election."));
    if is_textbook {
        return Election::watch(lab).report(Some(port.number()), &mut lab.console);
    }
    // The leader rejects a lower candidate at once, but a third node of higher rank may still take over.
    let election = Election::watch_for(lab, TIMEOUT, |election| election.has_challenger(port.number()));
    let Some(epoch) = election.leader() else {
        let text = "outcome unknown: no majority agrees on a leader yet; check again with 'leader'";
        return Err(Failed::new(Status::Unknown, text));
    };
    let leader = epoch.node;
    lab.console.put_all(json!({ "leader": leader, "epoch": epoch.round }));
    lab.console.say_good(if before != Some(epoch) {
        election.describe_victory(epoch)
    } else if election.has_challenger(port.number()) {
        format!("{leader} remains the leader in epoch {epoch}: no candidate has displaced it.")
    } else {
        format!("{leader} remains the leader in epoch {epoch}: neither {port} nor a node in its reach outranks it.")
    });
    Ok(Status::Done)
}
