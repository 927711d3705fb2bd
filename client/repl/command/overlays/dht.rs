//! `dht`: stores keys in a distributed hash table (Chord), and shows its ring.

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;
use synod::api::{FingerRow, RingAnswer};
use synod::control::network::faults_of;
use synod::protocol::types::NodeId;

use super::{call, complete, missing, parse_key_command, pluralize};
use crate::repl::command::{Answered, Arguments, Command, Definition, Ended, Lab, Port, Status, UsageError, and};

pub(crate) const COMMAND: Definition = Definition {
    usage: "dht set|get|ring|leave|... [...]",
    summary: "use a distributed hash table (Chord)",
    forms: &[
        ("dht set <key> <v> [port]", "set a key on its three replicas"),
        ("dht get <key> [port]", "show a value, and the route to its owner"),
        ("dht remove <key> [port]", "remove a key"),
        ("dht ring [port]", "show a node's view of the ring"),
        ("dht fingers [port]", "show a node's finger tables"),
        ("dht leave <port>", "hand off a node's keys and leave the ring"),
        ("dht join <port>", "rejoin the ring"),
    ],
    help: "\
Keys and nodes are hashed onto a ring, with four virtual nodes per node. A key
is stored on the first three nodes after its position. In a large ring no node
knows all the others. Each has a finger table of nodes at doubling distances,
so every hop of a lookup halves the remaining distance. The request goes to the
given port, or else to any node. Quote arguments that contain spaces.

Watch for: routes from different nodes end at the same owner. Crash two nodes
at once, and the key is still found.

Examples:
  dht set color blue
  dht get color 8003
  dht ring
  dht leave 8001",
    parse: |words| parse(words).map(Command::beginning_a_run),
    complete: |typed| match typed.words {
        [_] => typed.first(&["set ", "get ", "remove ", "ring", "fingers", "join ", "leave "]),
        _ => complete(typed),
    },
    missing,
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let verb = words.keyword(&["set", "get", "remove", "ring", "fingers", "join", "leave"])?;
    let run = match verb {
        "ring" => ring,
        "fingers" => fingers,
        "join" => join,
        "leave" => leave,
        _ => return parse_key_command(words, verb),
    };
    // The node that joins or leaves must be named.
    let on = words.on_node()?;
    if on.is_none() && ["join", "leave"].contains(&verb) {
        return Err(words.error("the port is missing"));
    }
    Ok(Command::new(format!("dht {verb}{}", and(on)), on, run))
}

/// Waits while nodes that have just started form their ring, and returns whether it is stable. Until then they disagree
/// on a key's owners, so that a read can miss a write.
pub(super) fn wait_until_stable(lab: &Lab) -> bool {
    const STARTUP: Duration = Duration::from_secs(30);
    let ports = Vec::from_iter(lab.cluster.candidates(None).map(|(port, _)| port));
    if is_stable(lab, &ports) {
        return true;
    }
    // A partition would last through the wait.
    if ports.iter().any(|port| faults_of(&lab.cluster, port.node()).is_ok_and(|faults| !faults.is_empty())) {
        return false;
    }
    let uptime_ms = lab.statuses().into_iter().filter_map(|(_, status)| Some(status.ok()?.uptime_ms)).max();
    let deadline = Instant::now() + STARTUP.saturating_sub(uptime_ms.map_or(STARTUP, Duration::from_millis));
    while Instant::now() < deadline && !lab.is_interrupted() {
        thread::sleep(Duration::from_millis(100));
        if is_stable(lab, &ports) {
            return true;
        }
    }
    false
}

/// Whether no node is joining, and each successor list follows the ring of the responding nodes.
fn is_stable(lab: &Lab, ports: &[Port]) -> bool {
    let rings = lab.ask_each(ports, |member| member.quick.call::<_, RingAnswer>("dht.ring", &()).ok());
    let rings = || rings.iter().filter_map(|(port, ring)| Some((port.node(), ring.as_ref()?)));
    let points = rings().flat_map(|(node, ring)| ring.own.iter().map(move |own| (own.position, (node, own))));
    let points = BTreeMap::from_iter(points);
    rings().all(|(_, ring)| ring.state != "joining")
        && points.values().enumerate().all(|(at, (_, own))| {
            let next = points.values().cycle().skip(at + 1).map(|(node, _)| node);
            next.take(own.successors.len().max(1)).eq(&own.successors)
        })
}

fn join(lab: &mut Lab, &on: &Option<Port>) -> Ended {
    let done = call(lab, "dht", "join", &(), on)?;
    lab.console.say_good(format!("Node {} has joined the ring.", done.node));
    Ok(Status::Done)
}

fn leave(lab: &mut Lab, &on: &Option<Port>) -> Ended {
    let done = call(lab, "dht", "leave", &(), on)?;
    let keys = pluralize(done.answer.copies, "key", "keys");
    lab.console.say_good(format!("Node {} has handed off {keys} and left the ring.", done.node));
    Ok(Status::Done)
}

fn ring(lab: &mut Lab, &on: &Option<Port>) -> Ended {
    let Answered { node, answer: ring } = lab.ask_one::<_, RingAnswer>(on, "dht.ring", &())?;
    lab.console.put_all(json!({
        "node": node.number(), "state": ring.state, "keys": ring.keys, "points": ring.points,
    }));
    lab.console.say(format!("Node {node}: {}, with {}.", ring.state, pluralize(ring.keys, "key", "keys")));
    if ring.points.is_empty() {
        return Ok(Status::Done);
    }
    let rows = ring.points.iter().map(|point| {
        let own = ring.own.iter().find(|own| own.position == point.position);
        let next = own.map_or_else(String::new, |own| listed(&own.successors));
        [point.position.to_string(), point.node.to_string(), next]
    });
    lab.console.table(["position", "node", "known successors"], &[1], rows, "");
    Ok(Status::Done)
}

fn listed(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ")
}

fn fingers(lab: &mut Lab, &on: &Option<Port>) -> Ended {
    let Answered { node, answer: rows } = lab.ask_one::<_, Vec<FingerRow>>(on, "dht.fingers", &())?;
    lab.console.put_all(json!({ "node": node.number(), "fingers": rows }));
    let cells = rows.iter().map(|row| {
        let plus = format!("2^{}", row.exponent);
        [row.position.to_string(), plus, row.start.to_string(), row.node.to_string(), row.at.to_string()]
    });
    let none = format!("Node {node} has no fingers.");
    lab.console.table(["position", "offset", "start", "node", "node position"], &[1, 3], cells, &none);
    Ok(Status::Done)
}
