//! Scenarios of the textbook's Bully election.

use synod_lab::topics::election_messages;
use synod_protocol::types::NodeId;

use super::boards::{clear, post_on_both_sides};
use super::run::Run;
use crate::control::{self, Error};

const HIGHEST_WINS: &str = "It has the highest ID of the running nodes.";

pub(super) fn crash(run: &mut Run<'_>) -> Result<(), Error> {
    let highest = node_to_crash(run)?;
    run.prepare()?;
    begin(run)?;
    let why = "A node that notices sends Election to all higher IDs.";
    run.crash(highest, &format!("The coordinator {highest} crashes."), why)?;
    run.notices.push(format!("{highest} stays down until you start it."));
    narrate_end(run, "takes over")
}

pub(super) fn comeback(run: &mut Run<'_>) -> Result<(), Error> {
    let highest = node_to_crash(run)?;
    run.prepare()?;
    control::crash(&run.lab, highest)?;
    begin(run)?;
    run.start(highest, &format!("{highest} recovers."), "A recovered node always starts an election.")?;
    narrate_end(run, "takes over again")
}

pub(super) fn partition(run: &mut Run<'_>) -> Result<(), Error> {
    let (highest, others) = run.prepare()?;
    let minority = &others[..run.lab.minority()];
    let rival = minority[minority.len() - 1];
    clear(run)?;
    begin(run)?;
    run.partition(minority, "From that side, the higher nodes seem to have crashed.")?;
    run.lab.wait("the minority's election", |cluster| {
        minority.iter().filter_map(|node| cluster.get(node)).all(|state| state.coordinator == Some(rival.number()))
    })?;
    run.converge()?;
    let why = "Bully cannot tell a partition from a crash. Only a majority grants an epoch.";
    run.narrate("two coordinators", &format!("There are two coordinators: {rival} and {highest}."), why)?;
    post_on_both_sides(run, rival, highest)?;
    let leader = run.heal("The lower coordinator reaches higher nodes again.")?.leader;
    let why = "The election alone allows two coordinators; the log's majority rule keeps the data safe.";
    run.narrate("one coordinator", &format!("{leader} is the only coordinator again."), why)
}

fn node_to_crash(run: &Run<'_>) -> Result<NodeId, Error> {
    let highest = run.lab.highest();
    if run.page_node == Some(highest) {
        let text = format!("This scenario crashes {highest}: play it on another node's page; nothing was done.");
        return Err(Error::Refused(text));
    }
    Ok(highest)
}

fn begin(run: &mut Run<'_>) -> Result<(), Error> {
    let leader = run.converge()?.leader;
    run.begin(&format!("{leader} is the coordinator."), HIGHEST_WINS)
}

fn narrate_end(run: &mut Run<'_>, verb: &str) -> Result<(), Error> {
    let leader = run.converge()?.leader;
    run.collect()?;
    let what = format!("{leader} {verb}, after {} messages.", election_messages(&run.events));
    run.narrate("the election is over", &what, HIGHEST_WINS)
}
