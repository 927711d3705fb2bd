//! `leader`: shows the leader of the replicated log; `leader <port>` transfers leadership.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};
use synod::api::StrongStatus;
use synod::rpc::client::CallError;

use super::elect::textbook::Election;
use crate::cluster::diagnosis::is_closed;
use crate::repl::command::lab::status::progress;
use crate::repl::command::{Arguments, Command, Definition, Ended, Failed, Lab, Port, Status, UsageError};

/// How long to wait for an election.
pub(super) const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const POLL: Duration = Duration::from_millis(10);

/// A leader's ID and epoch.
type Leadership = (u32, u64);

pub(crate) const COMMAND: Definition = Definition {
    usage: "leader [<port>]",
    summary: "show the leader or transfer leadership",
    forms: &[("leader", "show each node's view of the leader"), ("leader <port>", "transfer leadership to this node")],
    help: "\
Files, the board, keys and locks are built on a replicated log. One node, the
leader, orders all writes, and acknowledges each once a majority has it on
disk. This command queries every node for its view of the leader and the epoch
(each new leader starts a new epoch).

With a port, leadership is transferred to that node once it has the whole log.
Writes pause for a few milliseconds, and none is lost. A leader also transfers
leadership when SIGTERM stops it.

After 'elect textbook' it also counts the last election's messages, and shows
any coordinator that has no majority.

Examples:
  leader
  leader 8001",
    parse,
    complete: |typed| typed.only_port(),
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    if words.is_at_end() {
        return Ok(Command::new("leader", (), leader));
    }
    words.only_port(transfer).map(Command::beginning_a_run)
}

/// Transfers leadership. The call goes to the new leader, which is the first to know that the transfer is complete.
fn transfer(lab: &mut Lab, &port: &Port) -> Ended {
    let client = lab.member(port)?.service.clone();
    let params = (port.number(),);
    let status: StrongStatus = client.call("cluster.transfer", &params).map_err(|error| Failed::of(port, &error))?;
    let epoch = status.epoch.map_or(0, |epoch| epoch.round);
    lab.console.put_all(json!({ "leader": port.number(), "epoch": epoch }));
    lab.console.say_good(format!("{port} is the leader in epoch {epoch}.{port}."));
    if status.coordinator.is_some_and(|coordinator| Some(coordinator) != status.leader) {
        lab.console.say("The textbook election is on, so the highest running ID will take over again.");
    }
    Ok(Status::Done)
}

fn leader(lab: &mut Lab, (): &()) -> Ended {
    let total = lab.cluster.ports().len();
    let deadline = Instant::now() + ELECTION_TIMEOUT;
    // Nodes that have just been started, or have just lost their leader, are about to elect one.
    let mut election = None;
    let (leader_views, progress, leader) = loop {
        let statuses = statuses(lab);
        if election.is_none() && statuses.iter().flat_map(|(_, status)| status).any(|status| status.textbook.is_some())
        {
            election = Some(Election::watch(lab));
            continue;
        }
        let leader_views = views_of(statuses);
        let closed = leader_views.values().filter(|view| **view == LeaderView::Closed).count();
        let statuses = lab.statuses();
        let progress = progress(lab, &statuses);
        // A lab's link faults are known. In production, links may only seem cut because the nodes have just started.
        let is_lab = statuses.iter().flat_map(|(_, status)| status).all(|status| status.mode == "lab");
        let up = leader_views.values().filter(|view| **view != LeaderView::Down).count();
        let lacks_majority = up <= total / 2 || is_lab && progress.able.is_empty() && progress.unable.len() == up;
        // A leader that has just lost its majority does not know that yet.
        let leader = plurality(&leader_views).filter(|(leader, ..)| !progress.unable.contains(leader));
        let known = leader.is_some_and(|(.., count)| count > (total - closed) / 2);
        if known || lacks_majority || Instant::now() > deadline || lab.is_interrupted() {
            break (leader_views, progress, leader);
        }
        thread::sleep(POLL);
    };
    let coordinator_of = |port: &Port| election.as_ref()?.coordinator_of(port.number());
    let rows: Vec<Json> = leader_views
        .iter()
        .map(|(port, view)| {
            let mut row = json!({ "node": port.number(), "up": *view != LeaderView::Down });
            if let LeaderView::Leader((leader, epoch)) = view {
                row["leader"] = json!(leader);
                row["epoch"] = json!(epoch);
            }
            if let Some(coordinator) = coordinator_of(port) {
                row["coordinator"] = json!(coordinator);
            }
            row
        })
        .collect();
    lab.console.put_all(json!({ "nodes": rows, "progress": progress }));
    let Some((leader, epoch, count)) = leader else {
        if let Some(election) = &election {
            election.report_coordinators(&mut lab.console);
        }
        let advice = match progress.spare {
            Some(_) => "retry shortly; slow or lossy links can prevent an election, and 'faults' lists a lab's",
            None if progress.unable.len() > total / 2 => "'heal' any partition",
            None => "start the nodes that are down",
        };
        let text = format!("unavailable: no leader is known ({}); {advice}", progress.text);
        return Err(Failed::new(Status::Unavailable, text));
    };
    lab.console.put_all(json!({ "leader": leader, "epoch": epoch }));
    lab.console
        .say_good(format!("{leader} is the leader in epoch {epoch}.{leader}, according to {count} of {total} nodes."));
    for (port, view) in &leader_views {
        match view {
            LeaderView::Down if lab.cluster.is_paused(*port) => lab.console.say_bad(format!("Node {port} is paused.")),
            LeaderView::Down => lab.console.say_bad(format!("Node {port} is down.")),
            LeaderView::Closed => {
                lab.console.say_bad(format!("Node {port} is up but not accessible; 'status' shows why."))
            }
            LeaderView::NoLeader if coordinator_of(port).is_some_and(|coordinator| coordinator != leader) => {}
            LeaderView::NoLeader => lab.console.say_bad(format!("Node {port} has no leader.")),
            LeaderView::Leader(other) if *other != (leader, epoch) => {
                lab.console.say_bad(format!("Node {port} reports leader {0} in epoch {1}.{0}.", other.0, other.1));
            }
            LeaderView::Leader(_) => {}
        }
    }
    if !progress.unable.is_empty() {
        lab.console.say_bad(format!("{}.", progress.text));
    }
    if let Some(election) = &election {
        election.report_coordinators(&mut lab.console);
        election.report_messages(leader, &mut lab.console);
    }
    Ok(Status::Done)
}

/// One node's view of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaderView {
    Leader(Leadership),
    NoLeader,
    /// The node is running, but not accessible to this caller.
    Closed,
    Down,
}

type LeaderViews = BTreeMap<Port, LeaderView>;

pub(super) fn statuses(lab: &Lab) -> Vec<(Port, Result<StrongStatus, CallError>)> {
    lab.ask_all(|member| member.quick.call("bully.status", &()))
}

fn views_of(statuses: Vec<(Port, Result<StrongStatus, CallError>)>) -> LeaderViews {
    let view = |status: Result<StrongStatus, CallError>| match status {
        Ok(status) => leadership_of(&status).map_or(LeaderView::NoLeader, LeaderView::Leader),
        Err(error) if is_closed(&error) => LeaderView::Closed,
        Err(_) => LeaderView::Down,
    };
    statuses.into_iter().map(|(port, status)| (port, view(status))).collect()
}

/// The leader and epoch according to this node.
pub(crate) fn leadership_of(status: &StrongStatus) -> Option<Leadership> {
    Some((status.leader?.number(), status.epoch.map_or(0, |epoch| epoch.round)))
}

/// The leader and epoch that most nodes report, and the number of those nodes; the higher epoch breaks ties. A leader
/// that does not respond is ignored, even if some nodes still report it.
fn plurality(leader_views: &LeaderViews) -> Option<(u32, u64, usize)> {
    let responds =
        |leader: u32| Port::new(leader).is_none_or(|port| leader_views.get(&port) != Some(&LeaderView::Down));
    let mut count: BTreeMap<Leadership, usize> = BTreeMap::new();
    for view in leader_views.values() {
        if let LeaderView::Leader(leadership) = view
            && responds(leadership.0)
        {
            *count.entry(*leadership).or_default() += 1;
        }
    }
    let ((leader, epoch), count) = count.into_iter().max_by_key(|((_, epoch), count)| (*count, *epoch))?;
    Some((leader, epoch, count))
}
