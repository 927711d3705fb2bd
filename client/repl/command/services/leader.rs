//! `leader`: who leads the replicated log; `leader <port>` has another node lead.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};
use synod::api::StrongStatus;
use synod::rpc::client::CallError;

use crate::cluster::diagnosis::is_closed;
use crate::repl::command::{Arguments, Command, Definition, Ended, Failed, Lab, Port, Status, UsageError};

/// How long an election is watched.
pub(super) const ELECTION: Duration = Duration::from_secs(5);
pub(super) const POLL: Duration = Duration::from_millis(10);

/// A leader and its epoch, as nodes name them.
type Leadership = (u32, u64);

pub(crate) const COMMAND: Definition = Definition {
    usage: "leader [<port>]",
    summary: "who leads the replicated log",
    forms: &[("leader", "who leads, as each node says"), ("leader <port>", "have this node lead")],
    help: "\
Files, board, keys and locks stand on a replicated log: one node, the leader,
puts all writes in one order, and a write is answered when a majority has it
on disk. This asks every node whom it takes for the leader, and since which
epoch (each new leader begins a new one).

With a port the leader hands its place over to that node, once the node has
all of the log. Writes wait for a few milliseconds, and none is lost. A node
does the same by itself when SIGTERM stops it.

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

/// Asks the node that is to lead: it knows first that it does.
fn transfer(lab: &mut Lab, &port: &Port) -> Ended {
    let client = lab.member(port)?.service.clone();
    let params = (port.number(),);
    let status: StrongStatus = client.call("cluster.transfer", &params).map_err(|error| Failed::of(port, &error))?;
    let epoch = status.epoch.map_or(0, |epoch| epoch.round);
    lab.console.put_all(json!({ "leader": port.number(), "epoch": epoch }));
    lab.console.say_good(format!("{port} leads, in epoch {epoch}."));
    Ok(Status::Done)
}

fn leader(lab: &mut Lab, (): &()) -> Ended {
    let total = lab.cluster.ports().len();
    let deadline = Instant::now() + ELECTION;
    let up = |leader_views: &LeaderViews| leader_views.values().filter(|view| **view != LeaderView::Silent).count();
    // Nodes that have just been started, or have just lost their leader, are about to elect one.
    let leader_views = loop {
        let leader_views = leader_views(lab);
        let closed = leader_views.values().filter(|view| **view == LeaderView::Closed).count();
        let hopeless = up(&leader_views) <= total / 2;
        let known = plurality(&leader_views).is_some_and(|(.., count)| count > (total - closed) / 2);
        if known || hopeless || Instant::now() > deadline || lab.is_interrupted() {
            break leader_views;
        }
        thread::sleep(POLL);
    };
    let rows: Vec<Json> = leader_views
        .iter()
        .map(|(port, view)| {
            let mut row = json!({ "node": port.number(), "up": *view != LeaderView::Silent });
            if let LeaderView::Names((leader, epoch)) = view {
                row["leader"] = json!(leader);
                row["epoch"] = json!(epoch);
            }
            row
        })
        .collect();
    lab.console.put("nodes", json!(rows));
    let Some((leader, epoch, count)) = plurality(&leader_views) else {
        let up = up(&leader_views);
        return Err(Failed::new(
            Status::Unavailable,
            format!(
                "unavailable: no leader is known ({up} of {total} nodes are up, and a leader takes {}); start the nodes \
             that are down, or try again in a moment",
                total / 2 + 1
            ),
        ));
    };
    lab.console.put_all(json!({ "leader": leader, "epoch": epoch }));
    lab.console.say_good(format!("{leader} leads, in epoch {epoch}: so say {count} of {total} nodes."));
    for (port, view) in &leader_views {
        match view {
            LeaderView::Silent => lab.console.say_bad(format!("Node {port} is down.")),
            LeaderView::Closed => lab.console.say_bad(format!("Node {port} is closed to you: 'status' says why.")),
            LeaderView::NamesNone => lab.console.say_bad(format!("Node {port} knows no leader.")),
            LeaderView::Names(other) if *other != (leader, epoch) => {
                lab.console.say_bad(format!("Node {port} says {}, in epoch {}.", other.0, other.1));
            }
            LeaderView::Names(_) => {}
        }
    }
    Ok(Status::Done)
}

/// What a node says when it is asked for the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeaderView {
    Names(Leadership),
    NamesNone,
    /// It runs, but does not serve this caller.
    Closed,
    Silent,
}

type LeaderViews = BTreeMap<Port, LeaderView>;

/// What each node says.
pub(super) fn leader_views(lab: &Lab) -> LeaderViews {
    let statuses = lab.ask_all(|member| member.quick.call::<_, StrongStatus>("bully.status", &()));
    let view = |status: Result<StrongStatus, CallError>| match status {
        Ok(status) => leadership_of(&status).map_or(LeaderView::NamesNone, LeaderView::Names),
        Err(error) if is_closed(&error) => LeaderView::Closed,
        Err(_) => LeaderView::Silent,
    };
    statuses.into_iter().map(|(port, status)| (port, view(status))).collect()
}

/// Whom a node takes for the leader.
pub(crate) fn leadership_of(status: &StrongStatus) -> Option<Leadership> {
    Some((status.leader?.number(), status.epoch.map_or(0, |epoch| epoch.round)))
}

/// The leader and epoch that most nodes name, the newer one of two, and how many name it. A node that does not answer
/// leads no other node, although some have not noticed yet.
pub(super) fn plurality(leader_views: &LeaderViews) -> Option<(u32, u64, usize)> {
    let answers =
        |leader: u32| Port::new(leader).is_none_or(|port| leader_views.get(&port) != Some(&LeaderView::Silent));
    let mut count: BTreeMap<Leadership, usize> = BTreeMap::new();
    for view in leader_views.values() {
        if let LeaderView::Names(leadership) = view
            && answers(leadership.0)
        {
            *count.entry(*leadership).or_default() += 1;
        }
    }
    let ((leader, epoch), count) = count.into_iter().max_by_key(|((_, epoch), count)| (*count, *epoch))?;
    Some((leader, epoch, count))
}
