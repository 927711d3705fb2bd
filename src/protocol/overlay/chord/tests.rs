//! Compares Chord with simple models: the whole ring in a sorted map, and the keys in a map.

mod rings;
mod scripts;

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
pub(crate) use scripts::{NAMES, holds};

use super::{Chord, Message, PERIOD_TICKS, Phase, storage::LEASE_TICKS};
use crate::overlay::net::{Net, Outcome, id};
use crate::overlay::ring::{Position, Ring};
use crate::overlay::{Call, Failure, Key, MAX_HOPS, Message as Any, Options};
use crate::quorum::Members;
use crate::registry::Message as Registered;
use crate::types::{NodeId, Value};
use crate::{Effect, Message as AnyMessage, Out};

const COPIES: usize = 3;

/// A network of this many nodes that all know each other and start at once.
fn cluster(nodes: u32, seed: u64) -> Net<Chord> {
    let mut net = Net::new(Options::default(), seed);
    net.durable = true;
    for node in 1..=nodes {
        net.add((1..=nodes).filter(|&other| other != node).map(id).collect());
    }
    net
}

fn key(text: &str) -> Key {
    Key::new(text).unwrap()
}

fn value(text: &str) -> Value {
    Value::new(text)
}

fn set(net: &mut Net<Chord>, on: u32, name: &str, text: &str) -> Outcome {
    net.ask(id(on), Call::Set { key: key(name), value: value(text) }, 1000)
}

fn get(net: &mut Net<Chord>, on: u32, name: &str) -> Option<String> {
    let answer = net.ask(id(on), Call::Get { key: key(name) }, 1000).unwrap();
    answer.value.map(|value| value.as_str().to_owned())
}

fn leave(net: &mut Net<Chord>, on: u32) -> Outcome {
    let request = net.name();
    net.step(id(on), |node, out| node.leave(request, 6000, out));
    await_outcome(net, request, 6000).expect("the leave does not complete")
}

fn join(net: &mut Net<Chord>, on: u32) -> Outcome {
    let request = net.name();
    net.step(id(on), |node, out| node.join(request, 3000, out));
    await_outcome(net, request, 3000).expect("the join does not complete")
}

fn await_outcome(net: &mut Net<Chord>, request: crate::types::RequestId, ticks: u64) -> Option<Outcome> {
    (0..ticks).find_map(|_| {
        net.tick();
        net.take(request)
    })
}

/// The ring of all nodes that are part of it.
fn ring_of(net: &Net<Chord>) -> Ring {
    let mut ring = Ring::default();
    for (id, node) in net.running() {
        if *node.phase() == Phase::Joined {
            ring.add(id, Options::default().chord.virtual_nodes);
        }
    }
    ring
}

/// Describes every difference between the nodes' tables and the ideal ring.
fn ring_errors(net: &Net<Chord>) -> Vec<String> {
    let ring = ring_of(net);
    let before: BTreeMap<Position, Position> =
        ring.points().map(|point| (ring.after(point.at).unwrap().at, point.at)).collect();
    let looking = net.running().filter(|(_, node)| matches!(node.phase(), Phase::Joining { .. }));
    let mut ring_errors: Vec<String> = looking.map(|(id, _)| format!("{id} has no place yet")).collect();
    for (id, node) in net.running().filter(|(_, node)| *node.phase() == Phase::Joined) {
        for table in node.virtuals() {
            if table.successors.first().copied() != ring.after(table.at) {
                ring_errors.push(format!("{id} at {}: successor {:?}", table.at, table.successors.first()));
            }
            if table.predecessor.map(|(point, _)| point.at) != before.get(&table.at).copied() {
                ring_errors.push(format!("{id} at {}: predecessor {:?}", table.at, table.predecessor));
            }
        }
    }
    ring_errors
}

/// Advances time until the ring is correct.
fn await_stable_ring(net: &mut Net<Chord>) {
    for _ in 0..80 {
        net.run(50);
        if ring_errors(net).is_empty() {
            return;
        }
    }
    panic!("the ring does not come to rest: {:#?}", ring_errors(net));
}

/// The nodes that hold a version of a key.
fn holders(net: &Net<Chord>, name: &str) -> BTreeSet<NodeId> {
    net.running().filter(|(_, node)| node.items().version(&key(name)).is_some()).map(|(id, _)| id).collect()
}

pub(crate) fn every_node_finds_the_same_owners() {
    let mut net = cluster(12, 1);
    await_stable_ring(&mut net);
    net.run(2000);
    let ring = ring_of(&net);
    for number in 0..40 {
        let name = format!("key {number}");
        set(&mut net, number % 12 + 1, &name, "5").unwrap();
        let owners = ring.owners(Position::of_key(&name), COPIES);
        assert_eq!(holders(&net, &name), owners.iter().copied().collect());
        for on in 1..=12 {
            let answer = net.ask(id(on), Call::Get { key: key(&name) }, 1000).unwrap();
            assert_eq!((answer.hops[0], *answer.hops.last().unwrap()), (id(on), owners[0]), "{:?}", answer.hops);
            assert_eq!(answer.copies, COPIES);
            assert!(answer.hops.len() <= 4, "a long way round: {:?}", answer.hops);
        }
    }
}

pub(crate) fn keys_are_set_and_removed() {
    let mut net = cluster(5, 7);
    await_stable_ring(&mut net);
    assert_eq!(get(&mut net, 1, "color"), None);
    assert_eq!(net.ask(id(2), Call::Remove { key: key("color") }, 100), Err(Failure::NotFound));
    set(&mut net, 1, "color", "red").unwrap();
    set(&mut net, 2, "color", "green").unwrap();
    assert_eq!(get(&mut net, 3, "color").unwrap(), "green");
    assert_eq!(holders(&net, "color").len(), COPIES);
    net.ask(id(4), Call::Remove { key: key("color") }, 100).unwrap();
    assert_eq!(get(&mut net, 5, "color"), None);
    assert_eq!(net.ask(id(2), Call::Remove { key: key("color") }, 100), Err(Failure::NotFound));
    set(&mut net, 5, "color", "blue").unwrap();
    assert_eq!(get(&mut net, 1, "color").unwrap(), "blue");
    set(&mut net, 1, "", "empty").unwrap();
    assert_eq!(get(&mut net, 4, "").unwrap(), "empty");
}

/// An acknowledged set is on three nodes, so two of them may fail at once.
pub(crate) fn keys_survive_the_crash_of_two_owners() {
    for seed in 0..4 {
        let mut net = cluster(7, seed);
        await_stable_ring(&mut net);
        for number in 0..10 {
            set(&mut net, 1, &format!("{number}"), "5").unwrap();
        }
        let gone: Vec<NodeId> = ring_of(&net).owners(Position::of_key("3"), 2);
        gone.iter().for_each(|&node| net.crash(node));
        let on = (1..=7).find(|&on| !gone.contains(&id(on))).unwrap();
        for number in 0..10 {
            assert_eq!(get(&mut net, on, &format!("{number}")).unwrap(), "5", "{number}");
        }
        // Once every key has three copies again, two more nodes may fail.
        await_stable_ring(&mut net);
        net.run(600);
        let owners = ring_of(&net).owners(Position::of_key("3"), COPIES);
        assert!(holders(&net, "3").is_superset(&owners.iter().copied().collect()), "{owners:?}");
        net.run(2 * LEASE_TICKS); // a surplus replica may keep its copy this long
        assert_eq!(holders(&net, "3").len(), COPIES);
        owners[..2].iter().for_each(|&node| net.crash(node));
        let on = (1..=7).find(|&on| net.node(id(on)).is_some()).unwrap();
        assert_eq!(get(&mut net, on, "3").unwrap(), "5");
    }
}

/// An acknowledged set is on disk, so all nodes may fail at once.
pub(crate) fn keys_survive_a_restart_of_all_nodes() {
    let mut net = cluster(5, 3);
    await_stable_ring(&mut net);
    set(&mut net, 1, "a", "1").unwrap();
    set(&mut net, 2, "b", "2").unwrap();
    net.ask(id(2), Call::Remove { key: key("b") }, 100).unwrap();
    (1..=5).for_each(|node| net.crash(id(node)));
    (1..=5).for_each(|node| net.start(id(node)));
    await_stable_ring(&mut net);
    assert_eq!(get(&mut net, 4, "a").unwrap(), "1");
    assert_eq!(get(&mut net, 4, "b"), None);
}

/// The nodes start one after another, and each key is read while they join.
pub(crate) fn a_forming_ring_reports_no_key_as_missing() {
    let (mut net, names) = (cluster(7, 3), Vec::from_iter((0..20).map(|number| format!("key {number}"))));
    await_stable_ring(&mut net);
    names.iter().for_each(|name| _ = set(&mut net, 1, name, "kept").unwrap());
    let members = Members::new((1..=7).map(id)).unwrap();
    members.iter().for_each(|node| net.crash(node));
    let mut requests = Vec::new();
    for started in members.iter() {
        net.start(started);
        for node in members.iter().filter(|node| *node <= started) {
            net.step(node, |chord, _| {
                chord.meet(&members);
                chord.set_live(&|peer| peer <= started);
            });
            for name in &names {
                let request = net.name();
                net.step(node, |chord, out| chord.call(request, Call::Get { key: key(name) }, 1000, out));
                requests.push(request);
            }
        }
        net.run(15);
    }
    net.run(1000);
    for request in requests {
        assert_eq!(net.take(request).unwrap().unwrap().value, Some(value("kept")));
    }

    // A node that is alone in its ring reads the owners as soon as they run, before they have joined. Read repair has
    // spread the earlier keys, so this needs others.
    let (mut net, names) = (cluster(7, 3), Vec::from_iter((0..20).map(|number| format!("other key {number}"))));
    await_stable_ring(&mut net);
    names.iter().for_each(|name| _ = set(&mut net, 1, name, "kept").unwrap());
    members.iter().for_each(|node| net.crash(node));
    net.start(id(1));
    net.run(1000);
    members.others(id(1)).for_each(|node| net.start(node));
    let requests = Vec::from_iter(names.iter().map(|_| net.name()));
    net.step(id(1), |chord, out| {
        chord.meet(&members);
        chord.set_live(&|_| true);
        for (name, request) in names.iter().zip(&requests) {
            chord.call(*request, Call::Get { key: key(name) }, 15, out);
        }
    });
    net.run(20);
    for request in requests {
        assert_eq!(net.take(request).unwrap().unwrap().value, Some(value("kept")));
    }
}

pub(crate) fn leaving_node_hands_off_its_keys() {
    let mut net = cluster(5, 9);
    await_stable_ring(&mut net);
    for number in 0..60 {
        set(&mut net, 1, &format!("{number}"), &format!("{number}")).unwrap();
    }
    // The leave must finish so quickly that no timeout can have been involved.
    let held = net.node(id(3)).unwrap().items().len();
    let before = net.now();
    assert_eq!(leave(&mut net, 3).unwrap().copies, held);
    assert!(net.now() - before < 150, "{} ticks", net.now() - before);
    assert!(net.node(id(3)).unwrap().items().is_empty());
    net.run(1);
    let asks_for_no_node = net.now();
    for number in 0..60 {
        // Reads also work through the node that left.
        assert_eq!(get(&mut net, number % 5 + 1, &format!("{number}")).unwrap(), format!("{number}"));
        let name = format!("{number}");
        let owners = ring_of(&net).owners(Position::of_key(&name), COPIES);
        assert!(holders(&net, &name).is_superset(&owners.into_iter().collect()), "{name}");
    }
    assert!(net.now() - asks_for_no_node < 60 * 30, "a node waits for the one that left");
    // The node that left stays outside the ring, even after a restart.
    net.crash(id(3));
    net.start(id(3));
    net.run(300);
    assert_eq!(*net.node(id(3)).unwrap().phase(), Phase::Left);
    join(&mut net, 3).unwrap();
    await_stable_ring(&mut net);
    for number in 0..60 {
        assert_eq!(get(&mut net, 3, &format!("{number}")).unwrap(), format!("{number}"));
    }
    net.run(3000);
    let ring = ring_of(&net);
    for number in 0..60 {
        let name = format!("{number}");
        assert_eq!(holders(&net, &name), ring.owners(Position::of_key(&name), COPIES).into_iter().collect());
    }
}

/// A node that crashes during the key handoff resumes it after its restart; a join request cancels the leave.
pub(crate) fn key_handoff_resumes_after_a_crash() {
    let mut net = cluster(4, 3);
    await_stable_ring(&mut net);
    for number in 0..40 {
        set(&mut net, 1, &format!("{number}"), "5").unwrap();
    }
    let request = net.name();
    net.step(id(2), |node, out| node.leave(request, 1000, out));
    net.run(2);
    assert!(!net.node(id(2)).unwrap().items().is_empty());
    net.crash(id(2));
    net.start(id(2));
    net.run(800);
    assert_eq!(*net.node(id(2)).unwrap().phase(), Phase::Left);
    assert!(net.node(id(2)).unwrap().items().is_empty());
    // All nodes leave, and none remains to take over the keys.
    for node in [1, 3, 4] {
        net.step(id(node), |node, out| node.leave(request, 1000, out));
    }
    net.run(300);
    join(&mut net, 1).unwrap();
    net.run(800);
    assert_eq!(get(&mut net, 1, "7").unwrap(), "5");
    assert_eq!(*net.node(id(3)).unwrap().phase(), Phase::Left);
}

/// If a node must leave while it is still joining, the pending join requests fail instead of hanging.
#[test]
fn leave_fails_a_pending_join() {
    let mut net = cluster(2, 3);
    await_stable_ring(&mut net);
    leave(&mut net, 2).unwrap();
    let (joins, leaves) = (net.name(), net.name());
    net.step(id(2), |node, out| node.join(joins, 1000, out));
    net.step(id(2), |node, out| node.leave(leaves, 1000, out));
    net.run(300);
    assert_matches!(net.take(joins), Some(Err(Failure::Unknown(_))));
    assert_matches!(net.take(leaves), Some(Ok(_)));
}

#[test]
fn a_node_with_keys_can_leave_before_it_has_found_the_ring() {
    let mut net = cluster(3, 1);
    await_stable_ring(&mut net);
    set(&mut net, 1, "a", "1").unwrap();
    net.crash(id(3));
    net.start(id(3));
    assert!(net.node(id(3)).unwrap().points().iter().all(|point| point.node == id(3)));
    assert_eq!(leave(&mut net, 3).unwrap().copies, 1);
    assert_eq!(get(&mut net, 1, "a").unwrap(), "1");
}

#[test]
fn last_node_with_keys_cannot_leave() {
    let mut net = cluster(1, 1);
    await_stable_ring(&mut net);
    set(&mut net, 1, "a", "1").unwrap();
    assert_matches!(leave(&mut net, 1), Err(Failure::Refused(_)));
    assert_eq!(get(&mut net, 1, "a").unwrap(), "1");
}

/// If one owner lacks the newest version, a get sends that version to it. The get never returns the older version.
pub(crate) fn get_repairs_stale_owners() {
    let mut stale = 0;
    for seed in 0..8 {
        let mut net = cluster(6, seed);
        await_stable_ring(&mut net);
        set(&mut net, 1, "a", "old").unwrap();
        let owners = ring_of(&net).owners(Position::of_key("a"), COPIES);
        let others: Vec<u32> = (1..=6).filter(|&node| !owners.contains(&id(node))).collect();
        // The writer cannot reach the first owner, and uses the next node instead.
        net.cut(id(others[0]), owners[0]);
        set(&mut net, others[0], "a", "new").unwrap();
        net.heal();
        let version = |net: &Net<Chord>| {
            let held = net.node(owners[0]).unwrap().items().version(&key("a")).cloned();
            held.unwrap().value.unwrap().as_str().to_owned()
        };
        if version(&net) == "old" {
            stale += 1;
        }
        // Depending on the seed, the client sends the get to the stale owner or to another node.
        let on = if seed % 2 == 0 { owners[0].number() } else { others[1] };
        assert_eq!(get(&mut net, on, "a").unwrap(), "new", "seed {seed}");
        net.run(5);
        assert_eq!(version(&net), "new", "seed {seed}");
    }
    assert!(stale >= 4, "the comparison of copies was faster {} times", 8 - stale);
}

/// Compares the keys with a map: nodes join, leave and restart, one at a time, and every acknowledged set can be read
/// on every node.
pub(crate) fn no_acknowledged_key_is_lost_under_churn() {
    for seed in 0..6 {
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let mut net = cluster(8, seed);
        await_stable_ring(&mut net);
        let mut model: BTreeMap<String, String> = BTreeMap::new();
        for round in 0..12 {
            for _ in 0..6 {
                let name = format!("{}", rng.random_range(0..30));
                let up: Vec<NodeId> = net.running().map(|(id, _)| id).collect();
                let on = up[rng.random_range(0..up.len())].number();
                if rng.random_bool(0.25) {
                    let outcome = net.ask(id(on), Call::Remove { key: key(&name) }, 1000);
                    let there = model.remove(&name).is_some();
                    assert_eq!(outcome.is_ok(), there, "seed {seed}, round {round}, {name}: {outcome:?}");
                } else {
                    let text = format!("{round}/{}", rng.random::<u32>());
                    set(&mut net, on, &name, &text).unwrap();
                    model.insert(name, text);
                }
            }
            match rng.random_range(0..4) {
                0 => {
                    let up: Vec<NodeId> = net.running().map(|(id, _)| id).collect();
                    if up.len() > 4 {
                        net.crash(up[rng.random_range(0..up.len())]);
                    }
                }
                1 => {
                    let joined: Vec<NodeId> =
                        net.running().filter(|(_, node)| *node.phase() == Phase::Joined).map(|(id, _)| id).collect();
                    if joined.len() > 4 {
                        leave(&mut net, joined[rng.random_range(0..joined.len())].number()).unwrap();
                    }
                }
                _ => {
                    let down: Vec<NodeId> = (1..=8).map(id).filter(|&node| net.node(node).is_none()).collect();
                    if let Some(&node) = down.first() {
                        net.start(node);
                    } else if let Some(node) = (1..=8).find(|&n| *net.node(id(n)).unwrap().phase() == Phase::Left) {
                        join(&mut net, node).unwrap();
                    }
                }
            }
            // Waits until the other nodes have noticed the missing node, and every key has three copies again.
            await_stable_ring(&mut net);
            net.run(700);
            let up: Vec<NodeId> = net.running().map(|(id, _)| id).collect();
            for number in 0..30 {
                let name = format!("{number}");
                let on = up[number % up.len()].number();
                assert_eq!(get(&mut net, on, &name), model.get(&name).cloned(), "seed {seed}, round {round}, {name}");
            }
        }
    }
}

#[test]
fn set_is_unavailable_without_a_ring() {
    let mut net = cluster(3, 5);
    await_stable_ring(&mut net);
    leave(&mut net, 1).unwrap();
    net.crash(id(2));
    net.crash(id(3));
    let outcome = net.ask(id(1), Call::Set { key: key("a"), value: value("1") }, 200);
    assert_matches!(outcome, Err(Failure::Unavailable(_)));
}

/// An acknowledgement of an earlier attempt of a write does not count for the current attempt.
pub(crate) fn ack_of_an_earlier_write_attempt_is_ignored() {
    let mut net = cluster(3, 5);
    await_stable_ring(&mut net);
    net.watch = Some(|_, _, message| {
        matches!(message, Any::Dht(Message::Copies { id: Some(_), .. })).then(|| "writes".to_owned())
    });
    let request = net.call(id(1), Call::Set { key: key("a"), value: value("1") }, 500);
    while net.shown.is_empty() {
        net.tick();
    }
    // The acknowledgements are delayed and an owner is suspected, so the write is retried.
    for other in [2, 3] {
        net.cut(id(1), id(other));
        net.cut(id(other), id(1));
    }
    let attempt = |net: &Net<Chord>| *net.node(id(1)).unwrap().operations.keys().next().unwrap();
    let first = attempt(&net);
    net.step(id(1), |node, _| node.retry_operations(id(2), None));
    net.run(3);
    let second = attempt(&net);
    for other in [2, 3] {
        let held = Message::Held { id: second, version: None, room: true, unsure: false };
        net.step(id(1), |node, out| node.on_message(id(other), held, out));
    }
    for other in [2, 3] {
        let late = Message::Copied { id: first, kept: true };
        net.step(id(1), |node, out| node.on_message(id(other), late, out));
    }
    assert_eq!(net.take(request), None);
    for other in [2, 3] {
        let confirmed = Message::Copied { id: second, kept: true };
        net.step(id(1), |node, out| node.on_message(id(other), confirmed, out));
    }
    assert!(net.take(request).is_some_and(|outcome| outcome.is_ok()));
}

/// If the owners stop responding during a set, it may have taken effect.
#[test]
fn unconfirmed_write_is_an_indefinite_failure() {
    let mut net = cluster(3, 5);
    await_stable_ring(&mut net);
    let request = net.call(id(1), Call::Set { key: key("a"), value: value("1") }, 40);
    while net.node(id(1)).unwrap().items().version(&key("a")).is_none() {
        net.tick();
    }
    // This node has stored the value; the others may or may not have.
    for other in 2..=3 {
        net.cut(id(other), id(1));
    }
    net.run(100);
    assert_eq!(net.take(request), Some(Err(Failure::Unknown("not all owners have confirmed it"))));
}

/// A lookup omits the nodes that did not respond to the initiator, and returns the next owners instead. So a failed
/// node does not delay the lookup, even if only the initiator has detected the failure.
pub(crate) fn lookups_route_around_suspected_nodes() {
    let mut net = cluster(30, 12);
    await_stable_ring(&mut net);
    net.run(1500);
    let ring = ring_of(&net);
    for number in 0..40 {
        let target = key(&format!("{number}")).position();
        let owners = ring.owners(target, COPIES + 1);
        let last = ring.points().filter(|point| point.at < target).last().or_else(|| ring.points().last()).unwrap();
        let others = (1..=30).map(id).filter(|asked| !owners.contains(asked) && *asked != last.node);
        for asked in others.filter(|_| !owners.contains(&last.node)) {
            let mut out = Out::default();
            let silent = vec![last.node, owners[0]];
            let find = Message::Find { id: 7, target, upkeep: false, silent: silent.clone() };
            net.step(asked, |node, _| node.on_message(id(31), find, &mut out));
            for effect in out.drain() {
                let Effect::Send { message: AnyMessage::Registered(Registered::Overlay(Any::Dht(answer))), .. } =
                    effect
                else {
                    continue;
                };
                let named = match answer {
                    Message::Next { nearer, .. } => nearer,
                    Message::Found { owners: found, .. } => {
                        assert_eq!(found[0].node, owners[1], "behind the one that is silent");
                        found
                    }
                    answer => panic!("{answer:?}"),
                };
                assert!(!named.is_empty() && named.iter().all(|point| !silent.contains(&point.node)), "{named:?}");
            }
        }
    }
}

/// Describes the wrong fingers: those that do not point to the first virtual node at or after their start.
fn wrong_fingers(net: &Net<Chord>) -> Vec<String> {
    let ring = ring_of(net);
    let tables = net.running().flat_map(|(id, node)| node.virtuals().iter().map(move |table| (id, table)));
    let fingers = tables.flat_map(|(id, table)| table.fingers.iter().map(move |finger| (id, table, finger)));
    let first = |start: Position| ring.after(start.plus(u64::MAX));
    fingers
        .filter(|(_, table, (exponent, point))| first(table.start(*exponent)) != Some(*point))
        .map(|(id, table, finger)| format!("{id} at {}: {finger:?}", table.at))
        .collect()
}

/// After one refresh of all finger tables, the tables contain the nodes that joined and none that left.
pub(crate) fn fingers_converge_after_joins_and_leaves() {
    let mut net = cluster(20, 8);
    await_stable_ring(&mut net);
    net.run(1500);
    assert_eq!(wrong_fingers(&net), Vec::<String>::new());
    (1..=10).for_each(|node| _ = net.add(vec![id(node)]));
    [13, 16, 19].into_iter().for_each(|node| net.crash(id(node)));
    await_stable_ring(&mut net);
    assert!(!wrong_fingers(&net).is_empty(), "nothing had to be looked up again");
    net.run(1500);
    assert_eq!(wrong_fingers(&net), Vec::<String>::new());
}

/// A correct finger is confirmed by the node that it points to: one query per round, whatever the size of the ring.
#[test]
fn correct_fingers_cost_one_query_per_round() {
    let mut net = cluster(40, 8);
    await_stable_ring(&mut net);
    net.run(2000);
    net.watch = Some(|_, _, message| matches!(message, Any::Dht(Message::Find { .. })).then(|| "Find".to_owned()));
    net.run(10 * PERIOD_TICKS);
    // In ten stabilisation rounds each node checks for a split ring at most three times, at about three hops each. One
    // finger in forty points to the node itself, and needs a full lookup.
    let virtual_nodes = 40 * Options::default().chord.virtual_nodes as usize;
    assert!(net.shown.len() <= 10 * virtual_nodes + 40 * 3 * 4 + 100, "{} questions", net.shown.len());
}

/// Routes have no loops and hardly grow with the ring; tested with three hundred nodes.
pub(crate) fn routes_are_short() {
    let mut net: Net<Chord> = Net::new(Options::default(), 11);
    net.add(Vec::new());
    for node in 2..=300_u32 {
        net.add(vec![id(node / 2), id(1)]);
        if node.is_power_of_two() {
            net.run(400);
        }
    }
    await_stable_ring(&mut net);
    net.run(4000);
    let mut hops: Vec<usize> = (0..300)
        .map(|number| {
            let call = Call::Get { key: key(&format!("{number}")) };
            let answer = net.ask(id(number % 300 + 1), call, 1000).unwrap();
            assert!(
                answer.hops.iter().collect::<BTreeSet<_>>().len() == answer.hops.len() && answer.hops.len() <= MAX_HOPS
            );
            answer.hops.len() - 1
        })
        .collect();
    hops.sort_unstable();
    // Chord needs about log2(n) / 2 hops on average, which is 4.1 for 300 nodes.
    assert!(hops[150] <= 5 && hops[297] <= 9, "median {}, p99 {}", hops[150], hops[297]);
}

use rings::{
    node_announces_a_position_that_a_ring_omits, node_joins_only_after_locating_all_positions, split_rings_merge,
};

use crate::overlay::items::tests::stored_bytes_are_tracked;

crate::overlay::script::tables! {
    stored_bytes_are_tracked
    every_node_finds_the_same_owners
    keys_are_set_and_removed
    keys_survive_the_crash_of_two_owners
    key_handoff_resumes_after_a_crash
    keys_survive_a_restart_of_all_nodes
    a_forming_ring_reports_no_key_as_missing
    leaving_node_hands_off_its_keys
    split_rings_merge
    node_joins_only_after_locating_all_positions
    node_announces_a_position_that_a_ring_omits
    get_repairs_stale_owners
    ack_of_an_earlier_write_attempt_is_ignored
    lookups_route_around_suspected_nodes
    fingers_converge_after_joins_and_leaves
    no_acknowledged_key_is_lost_under_churn
    routes_are_short
}
