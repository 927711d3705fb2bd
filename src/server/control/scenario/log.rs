//! Scenarios of the replicated log, with appends to one file.

use serde_json::json;
use synod_lab::topics::{NAME, NodeState};
use synod_lab::trace::Name;
use synod_protocol::types::NodeId;

use super::lab::{SHORT_MS, Write};
use super::run::{REPLICATION, Run};
use crate::control::Error;

pub(super) fn append(run: &mut Run<'_>) -> Result<(), Error> {
    let (_, followers) = begin(run)?;
    let write = narrate_append(run, followers[0], "milk", "A follower forwards each write to the leader.")?;
    run.lab.write(followers[0], &write)?;
    narrate_end(run, "An entry is committed once a majority has accepted it. Then each node applies it.")
}

pub(super) fn failover(run: &mut Run<'_>) -> Result<(), Error> {
    let (leader, followers) = begin(run)?;
    let witness = followers[0];
    run.lab.hold(Name::LogAccept, leader, &followers[1..])?;
    run.shown = &[Name::LogAccept];
    if followers.len() == 2 {
        // In a three-node cluster, the leader and this follower would form a majority. Cut the link, so that the leader
        // gets no acknowledgement and cannot commit.
        run.lab.cut(witness, leader)?;
    }
    let write = narrate_append(run, leader, "milk", &format!("Only the message to {witness} will arrive in time."))?;
    let write = write.option("deadline_ms", SHORT_MS);
    let is_confirmed = run.lab.send_once(leader, &write).is_ok();
    run.lab.wait_until_held(Name::LogAccept, leader, followers[1])?;
    let why = if is_confirmed { "The client has its confirmation." } else { "The client has no confirmation." };
    run.remark(&format!("Only {leader} and {witness} have accepted the entry."), why)?;
    run.crash(leader, &format!("The leader {leader} crashes."), why)?;

    // The new leader's entries wait for all promises, so that they are one broadcast.
    run.lab.hold(Name::LogAccept, witness, &followers)?;
    run.suspect(&followers, &[leader])?;
    run.lab.poll("the election", || {
        run.lab.rpc(witness, "bully.elect", json!([true]))?;
        Ok(run.lab.states()?.remove(&witness).filter(NodeState::leads))
    })?;
    followers[1..].iter().try_for_each(|&node| run.lab.wait_until_held(Name::LogAccept, witness, node))?;
    let why = "It has the newest log, and begins its epoch with an empty entry.";
    run.narrate(&format!("{witness} is elected"), &format!("The others elect {witness}."), why)?;
    run.shown = REPLICATION;
    run.lab.open(Name::LogAccept, witness, &followers[1..])?;
    let settled = run.converge()?;
    let (verb, why) = match settled.state.file.is_empty() {
        true => ("has discarded", "No node of its majority had the entry, so it was not committed."),
        false => ("has committed", "The entry might have been committed, so a new leader must keep it."),
    };
    run.narrate("the entry is settled", &format!("The new leader {} {verb} the entry.", settled.leader), why)?;
    run.shown = &[];
    let what = format!("The client retries at {}, with the same request ID.", settled.leader);
    run.narrate_at(settled.leader, "client retries", &what, "The ID lets the nodes recognise a duplicate.")?;
    run.lab.write(settled.leader, &write.option("deadline_ms", 5000))?;
    run.notices.push(format!("{leader} stays down until you start it."));
    narrate_end(run, "The line was sent twice, and is appended once.")
}

pub(super) fn catch_up(run: &mut Run<'_>) -> Result<(), Error> {
    let (leader, followers) = begin(run)?;
    run.partition(&followers[..1], "The others are still a majority.")?;
    let milk = ("milk", "The leader needs a majority, not every node.", REPLICATION);
    for (line, why, shown) in [milk, ("eggs", "It is replicated in the same way.", &[])] {
        let write = narrate_append(run, leader, line, why)?;
        run.shown = shown;
        run.lab.write(leader, &write)?;
        run.converge()?;
    }
    run.narrate(
        "a follower is behind",
        &format!("{} has missed both lines.", followers[0]),
        "Its log is shorter, but not wrong.",
    )?;
    run.heal("The follower receives the missing entries, in their order.")?;
    run.shown = &[Name::LogAccept];
    narrate_end(run, "The same entries in the same order give the same file.")
}

/// Prepares a log scenario with an empty file. Returns the leader and the followers.
fn begin(run: &mut Run<'_>) -> Result<(NodeId, Vec<NodeId>), Error> {
    let (leader, followers) = run.prepare()?;
    run.lab.try_write(leader, &Write::new("files.delete", json!([NAME])))?;
    run.lab.write(leader, &Write::new("files.create", json!([NAME])))?;
    run.converge()?;
    let why = "Each node has a log. An entry has an index, and the epoch of its leader.";
    run.begin(&format!("{leader} leads, and the file '{NAME}' is empty."), why)?;
    run.shown = REPLICATION;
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
