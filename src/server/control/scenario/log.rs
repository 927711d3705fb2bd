//! Scenarios of the replicated log, with appends to one file.

use serde_json::json;
use synod_lab::explain::list;
use synod_lab::topics::{NAME, NodeState, Progress};
use synod_protocol::types::NodeId;

use super::lab::{SHORT_MS, Write};
use super::run::Run;
use crate::control::{self, Error};

pub(super) fn append(run: &mut Run<'_>) -> Result<(), Error> {
    let (_, followers) = begin(run)?;
    let write = narrate_append(run, followers[0], "milk", "A follower forwards each write to the leader.")?;
    run.lab.write(followers[0], &write)?;
    narrate_end(run, "An entry is committed once a majority has accepted it. Then each node applies it.")
}

pub(super) fn failover(run: &mut Run<'_>) -> Result<(), Error> {
    let (leader, followers) = begin(run)?;
    let witness = followers[0];
    run.lab.hold("log.accept", leader, &followers[1..])?;
    if followers.len() == 2 {
        // In a three-node cluster, the leader and this follower would form a majority. Cut the link, so that the leader
        // gets no acknowledgement and cannot commit.
        run.lab.cut(witness, leader)?;
    }
    let write = narrate_append(run, leader, "milk", &format!("Only the message to {witness} will arrive in time."))?;
    let write = write.option("deadline_ms", SHORT_MS);
    let is_confirmed = run.lab.send_once(leader, &write).is_ok();
    let has_entry = |state: &NodeState| {
        !state.file.is_empty() || state.entries.last().is_some_and(|entry| entry.progress != Progress::Applied)
    };
    let cluster = run.lab.wait_briefly(|cluster| cluster.get(&witness).is_some_and(has_entry))?;
    let holders = Vec::from_iter(cluster.iter().filter(|(_, state)| has_entry(state)).map(|(node, _)| node.number()));
    let why = if is_confirmed { "The client has its confirmation." } else { "The client has no confirmation." };
    run.narrate("mid-write", &format!("The entry is accepted by {}.", list(&holders)), why)?;
    run.crash(leader, &format!("The leader {leader} crashes."), "The others elect the node with the newest log.")?;
    control::end_faults(&run.lab)?;
    let settled = run.converge()?;
    let (verb, why) = match settled.state.file.is_empty() {
        true => ("has discarded", "No node of its majority had the entry, so it was not committed."),
        false => ("has committed", "The entry might have been committed, so a new leader must keep it."),
    };
    run.narrate("a new leader", &format!("The new leader {} {verb} the entry.", settled.leader), why)?;
    let what = format!("The client retries at {}, with the same request ID.", settled.leader);
    run.narrate_at(settled.leader, "client retries", &what, "The ID lets the nodes recognise a duplicate.")?;
    run.lab.write(settled.leader, &write.option("deadline_ms", 5000))?;
    run.notices.push(format!("{leader} stays down until you start it."));
    narrate_end(run, "The line was sent twice, and is appended once.")
}

pub(super) fn catch_up(run: &mut Run<'_>) -> Result<(), Error> {
    let (leader, followers) = begin(run)?;
    run.partition(&followers[..1], "The others are still a majority.")?;
    for line in ["milk", "eggs"] {
        let write = narrate_append(run, leader, line, "The leader needs a majority, not every node.")?;
        run.lab.write(leader, &write)?;
        run.converge()?;
    }
    run.narrate(
        "a follower is behind",
        &format!("{} has missed both lines.", followers[0]),
        "Its log is shorter, but not wrong.",
    )?;
    run.heal("The follower receives the missing entries, in their order.")?;
    narrate_end(run, "The same entries in the same order give the same file.")
}

/// Prepares a log scenario with an empty file. Returns the leader and the followers.
fn begin(run: &mut Run<'_>) -> Result<(NodeId, Vec<NodeId>), Error> {
    let (leader, followers) = run.prepare()?;
    run.lab.try_write(leader, &Write::new("files.delete", json!([NAME])))?;
    run.lab.write(leader, &Write::new("files.create", json!([NAME])))?;
    run.converge()?;
    let why = "Each node has a log. An entry's position is (epoch, log index).";
    run.begin(&format!("{leader} leads, and the file '{NAME}' is empty."), why)?;
    Ok((leader, followers))
}

fn narrate_append(run: &mut Run<'_>, node: NodeId, line: &str, why: &str) -> Result<Write, Error> {
    run.narrate_at(node, &format!("client appends {line}"), &format!("A client appends '{line}' at {node}."), why)?;
    Ok(Write::new("files.append", json!([NAME, line])))
}

fn narrate_end(run: &mut Run<'_>, why: &str) -> Result<(), Error> {
    let lines = run.converge()?.state.file.join("', '");
    run.narrate("all files agree", &format!("On every running node, the file is '{lines}'."), why)
}
