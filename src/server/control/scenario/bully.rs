//! Scenarios of the textbook's Bully election.
//!
//! The nodes' timeouts are held, and a script fires one at a time. So one node notices a failure, and every run sends the
//! same messages.

use serde_json::json;
use synod_lab::topics::{NodeState, Role, election_messages};
use synod_protocol::types::NodeId;

use super::boards::{clear, post_on_both_sides};
use super::run::Run;
use crate::control::{self, Error};

const HIGHEST_WINS: &str = "It has the highest ID of the running nodes.";
/// How many nodes stand after the crash. Three are enough to show how an election passes upwards.
const CANDIDATES: usize = 3;

pub(super) fn crash(run: &mut Run<'_>) -> Result<(), Error> {
    let (highest, others) = prepare_crash(run)?;
    begin(run)?;
    let candidates = &others[others.len().saturating_sub(CANDIDATES)..];
    let why = format!("{} will notice first, and send Election to all higher IDs.", candidates[0]);
    run.crash(highest, &format!("The coordinator {highest} crashes."), &why)?;
    run.notices.push(format!("{highest} stays down until you start it."));
    candidates.iter().try_for_each(|&node| fire(run, node))?;
    win(run, &others)?;
    run.suspect(&others, &[highest])?;
    narrate_end(run, "takes over")
}

pub(super) fn comeback(run: &mut Run<'_>) -> Result<(), Error> {
    let (highest, others) = prepare_crash(run)?;
    control::crash(&run.lab, highest)?;
    fire(run, others[others.len() - 1])?;
    win(run, &others)?;
    run.suspect(&others, &[highest])?;
    let before = begin(run)?;
    // The node must receive nothing until its timeouts are held too.
    others.iter().try_for_each(|&node| run.lab.cut(node, highest))?;
    run.start(highest, &format!("{highest} recovers."), "A recovered node always starts an election.")?;
    let all = run.lab.others(&[]);
    run.suspect(&all, &[])?;
    control::end_faults(&run.lab)?;
    wait(run, &[highest], |state| {
        let is_current = state.entries.last().is_none_or(|last| Some(last) == before.entries.last());
        state.role == Role::Candidate && state.epoch == before.epoch && is_current
    })?;
    win(run, &all)?;
    narrate_end(run, "takes over again")
}

pub(super) fn partition(run: &mut Run<'_>) -> Result<(), Error> {
    let (highest, others) = run.prepare()?;
    let (all, minority) = (run.lab.others(&[]), &others[..run.lab.minority()]);
    let (rival, majority) = (minority[minority.len() - 1], run.lab.others(minority));
    clear(run)?;
    begin(run)?;
    run.partition(minority, "From that side, the higher nodes seem to have crashed.")?;
    run.suspect(minority, &majority)?;
    wait(run, minority, |state| state.epoch.is_none())?;
    fire(run, rival)?;
    win(run, minority)?;
    let why = "Bully cannot tell a partition from a crash. Only a majority grants an epoch.";
    run.narrate("two coordinators", &format!("There are two coordinators: {rival} and {highest}."), why)?;
    post_on_both_sides(run, rival, highest)?;
    run.setting.cut_off.clear();
    run.narrate("the partition heals", "The partition heals.", "The two coordinators reach each other again.")?;
    run.suspect(minority, &[])?;
    control::end_faults(&run.lab)?;
    fire(run, highest)?;
    wait(run, &[highest], |state| state.role == Role::Candidate)?;
    win(run, &all)?;
    let leader = run.converge()?.leader;
    let why = "The election alone allows two coordinators; the log's majority rule keeps the data safe.";
    run.narrate("one coordinator", &format!("{leader} is the only coordinator again."), why)
}

/// Returns the coordinator, which the scenario will crash, and the other nodes.
fn prepare_crash(run: &mut Run<'_>) -> Result<(NodeId, Vec<NodeId>), Error> {
    let highest = run.lab.highest();
    if run.page_node == Some(highest) {
        let text = format!("This scenario crashes {highest}: play it on another node's page; nothing was done.");
        return Err(Error::Refused(text));
    }
    run.prepare()
}

/// Returns the coordinator's state.
fn begin(run: &mut Run<'_>) -> Result<NodeState, Error> {
    let converged = run.converge()?;
    run.begin(&format!("{} is the coordinator.", converged.leader), HIGHEST_WINS)?;
    Ok(converged.state)
}

/// Fires a node's timeout, and waits for the resulting messages and their responses.
fn fire(run: &mut Run<'_>, node: NodeId) -> Result<(), Error> {
    run.lab.rpc(node, "bully.elect", json!([true]))?;
    run.collect()
}

/// Ends the wait of the last node of `side`, a candidate that no higher node can respond to.
fn win(run: &mut Run<'_>, side: &[NodeId]) -> Result<(), Error> {
    let winner = side[side.len() - 1];
    run.lab.rpc(winner, "bully.elect", json!([true]))?;
    wait(run, side, |state| state.coordinator == Some(winner.number()))
}

fn wait(run: &mut Run<'_>, nodes: &[NodeId], holds: impl Fn(&NodeState) -> bool) -> Result<(), Error> {
    run.lab.wait("the election", |cluster| nodes.iter().all(|node| cluster.get(node).is_some_and(&holds)))?;
    run.collect()
}

fn narrate_end(run: &mut Run<'_>, verb: &str) -> Result<(), Error> {
    let leader = run.converge()?.leader;
    run.collect()?;
    let what = format!("{leader} {verb}, after {} messages.", election_messages(&run.events));
    run.narrate("the election is over", &what, HIGHEST_WINS)
}
