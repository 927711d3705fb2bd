//! `status`: shows each node's state in the default Paxos instance and in the replicated log.

use serde_json::{Value as Json, json};
use synod::api::{InstanceRow, LinkRow, Status as NodeStatus, StrongStatus};
use synod::lab::xray::{Node, Progress};
use synod::protocol::types::{Ballot, Instance, Value};
use synod::protocol::values::shown;
use synod::rpc::client::CallError;
use synod::rpc::xray::{Report, observe};

use crate::cluster::diagnosis::{is_closed, state_of};
use crate::console::Console;
use crate::repl::command::services::leader::leadership_of;
use crate::repl::command::{Command, Definition, Ended, Lab, Notation, Port, Status};
use crate::tls::expiry;
use crate::value::typed;

/// A node's response to `status`.
type StatusResponse = (Port, Result<NodeStatus, CallError>);

pub(crate) const COMMAND: Definition = Definition {
    usage: "status",
    aliases: &["show"],
    summary: "show the state of each node",
    help: "\
The first table shows, for each node: whether it is up, the highest ballot it
has promised, the value it has accepted and in which ballot, and the value it
has learned (knows to be chosen). Ballot 3.8000 is round 3 of node 8000. The
generation changes with 'restart --all' or a restore.

Watch for: a node can accept a value without learning that it is chosen, and a
node that was down shows no learned value until it catches up. A 'closed' node
is up but not accessible to you; the reason and the fix appear below the
tables. For production nodes, the cluster ID is shown too. A warning appears if
nodes have learned different values, and for each problem that a node reports.

The second table shows the replicated log: each node's view of the leader and
epoch, its role in the election, the highest index it knows to be committed,
the highest it has applied, and whether it is voting. A replica with wiped or
corrupt state does not vote until its peers have repaired it. A warning follows
if the key-value store is close to a limit: see 'limits'. A lab shows this
table only while the store has data, or with --log.

Examples:
  status
  status --log",
    parse: |words| Ok(command(words.takes("--log"))),
    complete: |typed| typed.first(&["--log"]),
    ..Definition::COMMON
};

/// The parsed command, which `synod status` also runs.
pub(crate) fn command(with_log: bool) -> Command {
    Command::new(if with_log { "status --log" } else { "status" }, with_log, status)
}

fn status(lab: &mut Lab, with_log: &bool) -> Ended {
    let statuses = lab.statuses();
    let (mut more, mut nodes, mut rows) = (0, Vec::new(), Vec::new());
    let instances = statuses.iter().flat_map(|(_, status)| status).filter_map(|status| status.instances.first());
    let notation = Notation::of(instances.flat_map(|row| row.accepted_value.iter().chain(&row.value)));
    for (port, status) in &statuses {
        let status = match status {
            Ok(status) => status,
            Err(error) => {
                let [promised, accepted, decided, generation] = [const { String::new() }; 4];
                let state = if lab.cluster.is_paused(*port) { "paused" } else { state_of(error) };
                rows.push([port.to_string(), state.into(), promised, accepted, decided, generation]);
                nodes.push(json!({ "node": port.number(), "up": is_closed(error) }));
                continue;
            }
        };
        more = more.max(status.counters.get("instances").copied().unwrap_or(0));
        let row = status.instances.first().filter(|row| row.instance == Instance::default());
        rows.push(cells(*port, row, status, notation));
        nodes.push(as_json(*port, row, status));
    }
    lab.console.put("nodes", json!(nodes));
    lab.console.table(["node", "state", "promised", "accepted", "learned", "generation"], &[2, 5], rows, "");
    show_logs(&mut lab.console, &statuses, *with_log);
    warn_about_nodes(lab, &statuses);
    let disagreement = disagreement(&statuses);
    if let Some(text) = &disagreement {
        lab.console.put("disagreement", json!(text));
    }
    let problems = statuses.iter().flat_map(|(_, status)| status).flat_map(|status| &status.problems);
    for text in disagreement.iter().chain(problems.map(|problem| &problem.what)) {
        lab.console.say_bad(text);
    }
    if let Some(id) = lab.cluster.id() {
        lab.console.put("cluster_id", json!(id));
        // Omit the cluster ID for a lab, so that a lab's output is the same in every run.
        if statuses.iter().any(|(_, status)| status.as_ref().is_ok_and(|status| status.mode != "lab")) {
            lab.console.tell(format!("Cluster ID: {id}"));
        }
    }
    if more > 1 {
        lab.console.tell(format!("Showing Paxos instance 'default', one of {more}."));
    }
    let progress = progress(lab, &statuses);
    lab.console.put("progress", json!(progress));
    let text = format!("{}.", progress.text);
    if progress.spare.is_some() && progress.unable.is_empty() {
        lab.console.tell(text);
    } else {
        lab.console.say_bad(text);
    }
    Ok(Status::Done)
}

/// Returns a warning if nodes have learned different values. A node that has missed a restart or reset may still show
/// the former value, so nodes are compared only if they have seen the same restarts and resets.
fn disagreement(statuses: &[StatusResponse]) -> Option<String> {
    let learned = statuses.iter().filter_map(|(port, status)| {
        let status = status.as_ref().ok()?;
        let row = status.instances.iter().find(|row| row.instance == Instance::default())?;
        Some((port, (status.generation, status.restarts, status.resets), row.value.as_ref()?))
    });
    learned.clone().find_map(|(port, run, value)| {
        let (other, _, differing) = learned.clone().find(|(_, of, other)| *of == run && *other != value)?;
        let notation = Notation::of([value, differing]);
        Some(format!(
            "Agreement is violated: node {port} has learned {}, but node {other} has learned {}. Run 'synod doctor'.",
            notation.quoted(value),
            notation.quoted(differing)
        ))
    })
}

/// Warns of nodes that are not accessible, and of certificates that expire soon.
fn warn_about_nodes(lab: &mut Lab, statuses: &[StatusResponse]) {
    for (port, status) in statuses {
        let text = match status {
            Ok(status) => status
                .certificate_expiry_s
                .and_then(expiry)
                .map(|when| format!("The certificate of node {port} {when}: replace it and send the node SIGHUP.")),
            Err(error) if is_closed(error) => {
                let why = lab.cluster.member(*port).map(|member| lab.cluster.why(member, error));
                why.map(|why| format!("Node {port} is up but not accessible: {why}."))
            }
            Err(_) => None,
        };
        if let Some(text) = text {
            lab.console.say_bad(text);
        }
    }
}

/// Which members can make progress, according to their statuses and a lab's link faults.
pub(crate) fn progress(lab: &Lab, statuses: &[StatusResponse]) -> Progress {
    let up = || statuses.iter().filter_map(|(port, status)| Some((*port, status.as_ref().ok()?)));
    let in_lab = Vec::from_iter(up().filter(|(_, status)| status.mode == "lab").map(|(port, _)| port));
    let links = lab.ask_each(&in_lab, |member| member.quick.call::<_, Vec<LinkRow>>("lab.link.list", &()).ok());
    let links_of = |port| links.iter().find(|(from, _)| *from == port).and_then(|(_, links)| links.as_deref());
    let reports = Vec::from_iter(up().map(|(port, status)| Report { status, links: links_of(port) }));
    let mut cluster = observe(&reports, &Instance::default());
    cluster.members = statuses.iter().map(|(port, _)| port.number()).collect();
    // An inaccessible node is assumed to vote.
    let closed = statuses.iter().filter(|(_, status)| status.as_ref().is_err_and(is_closed));
    cluster.up.extend(closed.map(|(port, _)| (port.number(), Node::default())));
    cluster.progress()
}

fn or_dash(part: Option<impl ToString>) -> String {
    part.map_or_else(|| "-".to_owned(), |part| part.to_string())
}

fn cells(port: Port, row: Option<&InstanceRow>, status: &NodeStatus, notation: Notation) -> [String; 6] {
    let show =
        |ballot: Option<Ballot>, value: Option<&Value>| Some(format!("{} in {}", notation.quoted(value?), ballot?));
    [
        port.to_string(),
        "up".to_owned(),
        or_dash(row.and_then(|row| row.promised_ballot)),
        or_dash(row.and_then(|row| show(row.accepted_ballot, row.accepted_value.as_ref()))),
        or_dash(row.and_then(|row| show(row.ballot, row.value.as_ref()))),
        status.generation.to_string(),
    ]
}

fn as_json(port: Port, row: Option<&InstanceRow>, status: &NodeStatus) -> Json {
    json!({
        "node": port.number(),
        "up": true,
        "mode": status.mode,
        "generation": status.generation,
        "promised_ballot": row.and_then(|row| row.promised_ballot).map(|ballot| ballot.to_string()),
        "accepted_ballot": row.and_then(|row| row.accepted_ballot).map(|ballot| ballot.to_string()),
        "accepted_value": row.and_then(|row| row.accepted_value.as_ref()).map(shown),
        "typed_accepted_value": row.and_then(|row| row.accepted_value.as_ref()).map(typed),
        "decided": row.is_some_and(|row| row.decided),
        "ballot": row.and_then(|row| row.ballot).map(|ballot| ballot.to_string()),
        "value": row.and_then(|row| row.value.as_ref()).map(shown),
        "typed_value": row.and_then(|row| row.value.as_ref()).map(typed),
        "log": status.log.as_ref().map(log_as_json),
        "has_state": status.has_state(),
        "problems": status.problems,
    })
}

/// The `log` member of a node's JSON object.
fn log_as_json(log: &StrongStatus) -> Json {
    let leadership = leadership_of(log);
    json!({
        "leader": leadership.map(|(leader, _)| leader),
        "epoch": leadership.map(|(_, epoch)| epoch),
        "election": log.state,
        "committed": log.committed,
        "applied": log.applied,
        "votes": log.votes,
        "state_hash": log.state_hash,
        "kv": log.kv,
    })
}

/// Prints the replicated log's table, and warnings about limits and non-voting nodes.
fn show_logs(console: &mut Console, statuses: &[StatusResponse], is_requested: bool) {
    let logs: Vec<(Port, Option<&StrongStatus>)> = statuses
        .iter()
        .map(|(port, status)| (*port, status.as_ref().ok().and_then(|status| status.log.as_ref())))
        .collect();
    if logs.iter().all(|(_, log)| log.is_none()) {
        return;
    }
    let lacking = statuses.iter().filter(|(_, status)| status.as_ref().is_ok_and(|status| !status.has_state()));
    let lacking: Vec<Port> = lacking.map(|(port, _)| *port).collect();
    let rows = logs.iter().map(|(port, log)| {
        let Some(log) = log else {
            let [epoch, election, committed, applied, votes] = [const { String::new() }; 5];
            return [port.to_string(), "-".to_owned(), epoch, election, committed, applied, votes];
        };
        [
            port.to_string(),
            or_dash(log.leader),
            or_dash(log.epoch),
            log.state.clone(),
            log.committed.to_string(),
            log.applied.to_string(),
            if log.votes && !lacking.contains(port) { "yes" } else { "no" }.to_owned(),
        ]
    });
    let header = ["replica", "leader", "epoch", "election", "committed", "applied", "voting"];
    let is_in_use = |status: &NodeStatus| {
        status.mode != "lab" || status.log.as_ref().is_some_and(|log| log.has_data != Some(false) || !log.votes)
    };
    if is_requested || statuses.iter().any(|(_, status)| status.as_ref().is_ok_and(is_in_use)) {
        console.table(header, &[2, 4, 5], rows, "");
    }
    // Usage is replicated, so the node that has applied the most has the latest figures.
    let newest = logs.iter().filter_map(|(_, log)| *log).max_by_key(|log| log.applied);
    if let Some(alarm) = newest.and_then(|log| log.kv.alarm()) {
        console.say_bad(format!("Nearly full: {alarm}."));
    }
    let responses = statuses.iter().filter_map(|(_, status)| status.as_ref().ok());
    let fullest = responses.max_by_key(|status| status.counters.get("instances"));
    for alarm in fullest.into_iter().flat_map(|status| status.instance_alarms()) {
        console.say_bad(format!("Nearly full: {alarm}."));
    }
    // A problem such as a missing database has its own advice.
    let recovers = |status: &NodeStatus| !status.has_state() && status.problems.iter().all(|problem| !problem.refuses);
    for (port, _) in statuses.iter().filter(|(_, status)| status.as_ref().is_ok_and(recovers)) {
        console.say_bad(format!(
            "Node {port} does not vote: its persistent state is wiped, corrupt or not yet verified. Its peers \
             will repair it; 'memory' in its status lists the ones it is waiting for. If they have lost state too, see \
             'synod recover'."
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The status of a running node.
    fn up() -> NodeStatus {
        let status = json!({
            "node": 1, "address": "a:1", "members": [], "mode": "service", "generation": 1, "uptime_ms": 1,
            "instances": [], "counters": {}, "clock": {},
            "log": {
                "state": "following", "eligible": true, "hears": [], "member": true, "learner": false, "votes": true,
                "length": 1, "committed": 1, "applied": 1, "snapshot": 0, "state_hash": "", "waiting": 0,
                "kv": synod::api::KvUsage::default(),
            },
        });
        serde_json::from_value(status).unwrap()
    }

    #[test]
    fn disagreement_warning_ignores_nodes_that_missed_a_restart_or_reset() {
        let learned = |port, restarts, value| {
            let mut row: InstanceRow =
                serde_json::from_value(json!({ "instance": "default", "decided": true })).unwrap();
            row.value = Some(Value::new(value));
            let mut status = up();
            (status.restarts, status.instances) = (restarts, vec![row]);
            (Port::new(port).unwrap(), Ok(status))
        };
        assert_eq!(disagreement(&[learned(1, 0, "red"), learned(2, 1, "blue"), learned(3, 1, "blue")]), None);
        assert!(disagreement(&[learned(1, 0, "red"), learned(2, 1, "blue"), learned(3, 1, "red")]).is_some());
    }
}
