//! `leader`: shows the leader of the replicated log; `leader <port>` transfers leadership.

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
    lab.console.say_good(format!("{port} is the leader in epoch {epoch}."));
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
                "unavailable: no leader is known ({up} of {total} nodes are up, and an election needs {}); start the \
                 nodes that are down, or retry shortly",
                total / 2 + 1
            ),
        ));
    };
    lab.console.put_all(json!({ "leader": leader, "epoch": epoch }));
    lab.console.say_good(format!("{leader} is the leader in epoch {epoch}, according to {count} of {total} nodes."));
    for (port, view) in &leader_views {
        match view {
            LeaderView::Silent => lab.console.say_bad(format!("Node {port} is down.")),
            LeaderView::Closed => {
                lab.console.say_bad(format!("Node {port} is up but not accessible; 'status' shows why."))
            }
            LeaderView::NamesNone => lab.console.say_bad(format!("Node {port} has no leader.")),
            LeaderView::Names(other) if *other != (leader, epoch) => {
                lab.console.say_bad(format!("Node {port} reports leader {} in epoch {}.", other.0, other.1));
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
