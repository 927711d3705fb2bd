//! The overlays on real nodes: a DHT whose nodes leave, join and crash, flooding, and a central index.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use synod::api::{FingerRow, KeyAnswer, OverlayOptions, RingAnswer};
use synod::protocol::faults::{KEY_TOO_LONG, NO_KEY, NOT_REACHED, TOO_LARGE};
use synod::protocol::types::{NodeId, Value};
use synod::protocol::values::shown;
use synod::rpc::client::CallError;

use crate::support::nodes::{Nodes, fault};
use crate::support::shell::{Sandbox, Shell};
use crate::support::{until, wait_for};

type Called = Result<KeyAnswer, CallError>;

fn set(nodes: &Nodes, on: usize, overlay: &str, key: &str, value: &str) -> Called {
    nodes.client(on).call(&format!("{overlay}.set"), &(key, value))
}

fn get(nodes: &Nodes, on: usize, overlay: &str, key: &str) -> Called {
    nodes.client(on).call(&format!("{overlay}.get"), &(key,))
}

fn id(nodes: &Nodes, node: usize) -> NodeId {
    NodeId::new(nodes.ports.at(node).into()).unwrap()
}

fn ring(nodes: &Nodes, on: usize) -> RingAnswer {
    nodes.client(on).call("dht.ring", &()).unwrap()
}

/// Waits until each of these nodes sees a ring of exactly these nodes.
#[track_caller]
fn until_one_ring(nodes: &Nodes, members: &[usize]) {
    let all: BTreeSet<NodeId> = members.iter().map(|&node| id(nodes, node)).collect();
    wait_for("one ring", || {
        members.iter().all(|&node| {
            let ring = ring(nodes, node);
            let seen: BTreeSet<NodeId> = ring.points.iter().map(|point| point.node).collect();
            let next = |own: &synod::api::OwnRow| own.successors.iter().copied().collect::<BTreeSet<_>>();
            let others = all.len() > 1;
            ring.state == "joined"
                && seen == all
                && ring.own.iter().all(|own| !others || next(own).len() + 1 >= all.len())
        })
    });
}

/// Waits until each virtual node of a whole cluster has its true predecessor and successors. A list can name all nodes
/// and still skip a virtual node. A lookup then returns a wrong owner, and a write goes to that node too.
#[track_caller]
fn until_stable_ring(nodes: &Nodes) {
    wait_for("a stable ring", || {
        let rows = |node| ring(nodes, node).own.into_iter().map(move |own| (id(nodes, node), own));
        let mut points: Vec<_> = nodes.all().flat_map(rows).collect();
        points.sort_by_key(|(_, own)| own.position);
        let node_at = |index: usize| points[index % points.len()].0;
        points.iter().enumerate().all(|(index, (_, own))| {
            own.predecessor == Some(node_at(index + points.len() - 1))
                && (index + 1..).zip(&own.successors).all(|(next, successor)| *successor == node_at(next))
        })
    });
}

/// Asserts that each of these nodes finds the value, by a loop-free route that starts at that node.
#[track_caller]
fn assert_all_find(nodes: &Nodes, from: &[usize], overlay: &str, key: &str, value: &str) {
    for &node in from {
        let mut got = None;
        // It takes time to detect an owner that has just died.
        wait_for(&format!("{key} from {node}"), || {
            let answer = get(nodes, node, overlay, key);
            got = answer.ok().filter(|answer| answer.found == Some(true));
            got.is_some()
        });
        let got = got.unwrap();
        assert_eq!(shown(got.value.as_ref().unwrap()), value, "{key} from {node}");
        assert_eq!(got.hops[0], id(nodes, node));
        let distinct: BTreeSet<&NodeId> = got.hops.iter().collect();
        assert_eq!(distinct.len(), got.hops.len(), "a route with a loop: {:?}", got.hops);
    }
}

#[test]
fn the_dht_survives_leaves_crashes_and_rejoins() {
    let mut nodes = Nodes::production(5);
    let all: Vec<usize> = nodes.all().collect();
    until_one_ring(&nodes, &all);
    until_stable_ring(&nodes);
    for number in 0..20 {
        let key = format!("key {number}");
        let answer = set(&nodes, number % 5, "dht", &key, &format!("value {number}")).unwrap();
        assert_eq!((answer.copies, answer.hops[0]), (3, id(&nodes, number % 5)));
        assert_all_find(&nodes, &all, "dht", &key, &format!("value {number}"));
    }
    let owner = |on: usize| get(&nodes, on, "dht", "key 7").unwrap().hops.last().copied();
    wait_for("every route to end at the key's owner", || all.iter().all(|&on| owner(on) == owner(0)));
    // Twenty keys with three copies each; misplaced copies are eventually handed off.
    wait_for("three copies of each key", || all.iter().map(|&node| ring(&nodes, node).keys).sum::<u64>() == 60);

    // One node leaves gracefully, and still serves lookups.
    let left: KeyAnswer = nodes.client(2).call("dht.leave", &()).unwrap();
    assert!(left.copies <= 20);
    assert_eq!((ring(&nodes, 2).state.as_str(), ring(&nodes, 2).keys), ("left", 0));
    until_one_ring(&nodes, &[0, 1, 3, 4]);
    for number in 0..20 {
        assert_all_find(&nodes, &all, "dht", &format!("key {number}"), &format!("value {number}"));
    }

    // Two of the four are killed, which leaves at least one copy of each key.
    nodes.kill(3);
    nodes.kill(4);
    for number in 0..20 {
        assert_all_find(&nodes, &[0, 1, 2], "dht", &format!("key {number}"), &format!("value {number}"));
    }
    set(&nodes, 0, "dht", "key 3", "set with two of them dead").unwrap();
    nodes.client(1).call::<_, KeyAnswer>("dht.remove", &("key 4",)).unwrap();

    // The killed nodes restart, and the one that left rejoins. No stale value returns.
    nodes.start_stopped_nodes();
    let joined: KeyAnswer = nodes.client(2).call("dht.join", &()).unwrap();
    assert_eq!(joined.hops, [id(&nodes, 2)]);
    until_one_ring(&nodes, &all);
    assert_all_find(&nodes, &all, "dht", "key 3", "set with two of them dead");
    // The returning nodes may be all of the key's owners, and must first reconcile their copies.
    wait_for("key 4 is gone", || {
        all.iter().all(|&node| get(&nodes, node, "dht", "key 4").unwrap().found == Some(false))
    });
    for &node in &all {
        assert_all_find(&nodes, &[node], "dht", "key 5", "value 5");
    }

    // Acknowledged writes survive a crash of all nodes.
    all.iter().for_each(|&node| nodes.kill(node));
    nodes.start_stopped_nodes();
    until_one_ring(&nodes, &all);
    for number in (0..20).filter(|number| ![3, 4].contains(number)) {
        assert_all_find(&nodes, &all, "dht", &format!("key {number}"), &format!("value {number}"));
    }
    assert_eq!(get(&nodes, 1, "dht", "key 4").unwrap().found, Some(false));
    let fingers: Vec<FingerRow> = nodes.client(0).call("dht.fingers", &()).unwrap();
    assert!(fingers.iter().all(|finger| finger.position.plus(1 << finger.exponent) == finger.start));
}

#[test]
fn flooding_needs_the_holder_and_index_lookups_also_need_the_index_node() {
    let mut nodes = Nodes::production(5);
    let all: Vec<usize> = nodes.all().collect();
    for overlay in ["flood", "index"] {
        set(&nodes, 2, overlay, "song", "tune").unwrap();
        assert_all_find(&nodes, &all, overlay, "song", "tune");
        // A flood waits only briefly for responses.
        let route =
            until("a route", || get(&nodes, 4, overlay, "song").ok().filter(|got| got.found == Some(true))).hops;
        assert_eq!(*route.last().unwrap(), id(&nodes, 2), "{overlay}: the holder ends the route");
    }
    assert_eq!(get(&nodes, 4, "index", "song").unwrap().hops, [4, 0, 2].map(|node| id(&nodes, node)));

    // With the holder down, flooding finds nothing, and the index points to an unreachable node.
    nodes.kill(2);
    assert_eq!(get(&nodes, 1, "flood", "song").unwrap().found, Some(false));
    let soon = OverlayOptions { deadline_ms: Some(1200), i8: None };
    let called: Called = nodes.client(1).call("index.get", &("song", soon));
    assert_eq!(fault(called).code, NOT_REACHED.code);
    nodes.start(2);
    for overlay in ["flood", "index"] {
        assert_all_find(&nodes, &all, overlay, "song", "tune");
    }

    // With the index node down, the value exists but cannot be located.
    nodes.kill(0);
    let called: Called = nodes.client(2).call("index.get", &("song", soon));
    assert_eq!(fault(called).code, NOT_REACHED.code);
    assert_all_find(&nodes, &[1, 2, 3, 4], "flood", "song", "tune");
    nodes.start(0);
    assert_all_find(&nodes, &all, "index", "song", "tune");
    for overlay in ["flood", "index"] {
        wait_for("the removal", || {
            let called = nodes.client(3).call::<_, KeyAnswer>(&format!("{overlay}.remove"), &("song",));
            called.is_ok() || fault(called).code == NO_KEY.code
        });
        wait_for("it to be gone", || get(&nodes, 4, overlay, "song").is_ok_and(|got| got.found == Some(false)));
    }
}

#[test]
fn invalid_overlay_calls_fail_and_change_nothing() {
    let nodes = Nodes::production(1);
    let client = nodes.client(0);
    for overlay in ["dht", "flood", "index"] {
        let call = |verb: &str, params: &(&str, &str)| -> Called { client.call(&format!("{overlay}.{verb}"), params) };
        let one = |verb: &str, key: &str| -> Called { client.call(&format!("{overlay}.{verb}"), &(key,)) };
        assert_eq!(fault(one("remove", "never")).code, NO_KEY.code, "{overlay}");
        assert_eq!(one("get", "never").unwrap().found, Some(false));
        let long = "x".repeat(513);
        for called in [one("get", &long), one("remove", &long), call("set", &(&long, "5"))] {
            assert_eq!(fault(called).code, KEY_TOO_LONG.code, "{overlay}");
        }
        assert_eq!(fault(call("set", &("k", &"x".repeat(1 << 20)))).code, TOO_LARGE.code);
        assert_eq!(one("get", "k").unwrap().found, Some(false));
        // Any key within the length limit is stored.
        for key in ["", "\n\u{1f600}\"'<&>", &"é".repeat(256)] {
            call("set", &(key, "5")).unwrap();
            assert_eq!(one("get", key).unwrap().value, Some(Value::new("<string>5</string>")), "{overlay} {key:?}");
        }
    }
    // The only node cannot give its keys to anyone.
    let called: Called = client.call("dht.leave", &());
    assert!(fault(called).string.contains("only node"));
}

#[test]
fn the_shell_shows_routes_and_the_ring() {
    let sandbox = Sandbox::new();
    let port = |index| sandbox.port(index);
    let mut session = sandbox.shell().session();
    session.send(&format!("dht set color blue {}", port(1)), "Key 'color' is 'blue' (");
    let lines = session.send(&format!("dht get color {}", port(3)), "Route: ");
    assert_eq!(lines[0], "blue");
    assert!(lines[1].starts_with(&format!("Route: {}", port(3))), "{lines:?}");
    session.send(&format!("dht leave {}", port(2)), &format!("Node {} has handed off ", port(2)));
    session.send(&format!("dht get color {}", port(2)), "Route: ");
    session.send(&format!("dht join {}", port(2)), &format!("Node {} has joined the ring.", port(2)));
    let lines = session.send("dht ring", "└");
    assert!(lines[0].contains(": joined, with "), "{lines:?}");
    // The fingers are looked up one at a time.
    wait_for("fingers", || sandbox.shell().commands(["dht fingers"]).stdout.contains('└'));
    session.send(&format!("flood set song tune {}", port(4)), "Key 'song' is 'tune' (1 copy).");
    assert_eq!(session.send("flood get song", "Route: ")[0], "tune");
    session.send(&format!("index set song 'two words' {}", port(4)), "Key 'song' is 'two words' (1 copy).");
    let lines = session.send(&format!("index get song {}", port(1)), "Route: ");
    assert_eq!(lines, ["two words".to_owned(), format!("Route: {} → {} → {}.", port(1), port(0), port(4))]);
    session.send("index remove song", "Key 'song' was removed (1 copy).");
    session.close();
    // JSON output, and the error for a missing key.
    let json = |line: &str| sandbox.shell().with(["--output", "json"]).commands([line]);
    // This shell restarts the nodes once, and keeps them running while they form their ring.
    let mut session = sandbox.shell().session();
    session.send("status", "5 of 5 nodes are up");
    let ran = until("the ring to find the key", || {
        Some(json(&format!("dht get color {}", port(0)))).filter(|ran| !ran.stdout.contains("key 'color' not found"))
    });
    let found: Json = serde_json::from_str(ran.success()[0]).unwrap();
    assert_eq!((&found["value"], found["hops"][0].as_u64()), (&Json::from("blue"), Some(port(0).into())));
    let ran = sandbox.shell().commands(["dht remove nothing"]);
    ran.assert_exit(1);
    assert!(ran.stderr.contains("nothing was changed"), "{}", ran.stderr);
    session.close();
}

#[test]
fn the_shell_doubts_a_miss_while_the_ring_is_split() {
    let nodes = Nodes::lab(2);
    let run = |line: &str| Shell::connect(nodes.ports.first()).commands([line]);
    wait_for("a plain miss", || run("dht get k").stderr.contains("not found by dht. Route"));
    run(&format!("partition {} | {}", nodes.ports.at(0), nodes.ports.at(1))).assert_exit(0);
    wait_for("a doubtful miss", || run("dht get k").stderr.contains("but it may exist"));
}
