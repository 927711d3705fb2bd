//! Compares flooding with a map, and its cost with the number of links.

mod scripts;

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
pub(crate) use scripts::{NAMES, holds};

use super::{Flood, LARGE_VALUE_BYTES, Message};
use crate::Out;
use crate::overlay::net::{Net, Outcome, id};
use crate::overlay::script::Scripted;
use crate::overlay::{Call, Failure, Key, Options, Stamp, Version};
use crate::types::Value;

fn cluster(nodes: u32, seed: u64) -> Net<Flood> {
    let mut net = Net::new(Options::default(), seed);
    net.durable = true;
    for node in 1..=nodes {
        net.add((1..=nodes).filter(|&other| other != node).map(id).collect());
    }
    net.run(200);
    net
}

/// A chain in which each node knows only its two neighbours.
fn chain(nodes: u32) -> Net<Flood> {
    let mut net = Net::new(Options::default(), 1);
    for node in 1..=nodes {
        net.add([node - 1, node + 1].into_iter().filter(|&other| (1..=nodes).contains(&other)).map(id).collect());
    }
    net.run(200);
    net
}

fn key(text: &str) -> Key {
    Key::new(text).unwrap()
}

fn set(net: &mut Net<Flood>, on: u32, name: &str, text: &str) -> Outcome {
    net.ask(id(on), Call::Set { key: key(name), value: Value::new(text) }, 500)
}

fn get(net: &mut Net<Flood>, on: u32, name: &str) -> Option<String> {
    let answer = net.ask(id(on), Call::Get { key: key(name) }, 500).unwrap();
    answer.value.map(|value| value.as_str().to_owned())
}

fn remove(net: &mut Net<Flood>, on: u32, name: &str) -> Outcome {
    net.ask(id(on), Call::Remove { key: key(name) }, 500)
}

/// While all nodes are up and reachable, the overlay behaves like a map.
pub(crate) fn flooding_matches_a_map_without_failures() {
    for seed in 0..3 {
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let mut net = cluster(9, seed);
        let mut model: BTreeMap<String, String> = BTreeMap::new();
        for step in 0..60 {
            let (on, name) = (rng.random_range(1..=9), format!("{}", rng.random_range(0..6)));
            match rng.random_range(0..4) {
                0 => {
                    assert_eq!(
                        remove(&mut net, on, &name).is_ok(),
                        model.remove(&name).is_some(),
                        "seed {seed}, {step}"
                    )
                }
                1 => {
                    set(&mut net, on, &name, &format!("{step}")).unwrap();
                    model.insert(name, format!("{step}"));
                }
                _ => assert_eq!(get(&mut net, on, &name), model.get(&name).cloned(), "seed {seed}, {step}"),
            }
        }
    }
}

/// Both sides of a partition set the key; afterwards every node returns the newer version.
pub(crate) fn newest_version_wins_after_a_partition() {
    for seed in 0..6 {
        let mut net = cluster(6, seed);
        for one in 1..=3 {
            for other in 4..=6 {
                net.cut(id(one), id(other));
                net.cut(id(other), id(one));
            }
        }
        net.run(400);
        set(&mut net, 1, "a", "left").unwrap();
        set(&mut net, 4, "a", "right").unwrap();
        set(&mut net, 5, "a", "later").unwrap();
        net.heal();
        net.run(600);
        for on in 1..=6 {
            assert_eq!(get(&mut net, on, "a").unwrap(), "later", "seed {seed}, on {on}");
        }
    }
}

/// A query costs at most one message per link and direction, plus the hits.
pub(crate) fn query_sends_at_most_one_message_per_link_direction() {
    let mut net = cluster(40, 3);
    set(&mut net, 1, "a", "1").unwrap();
    let links: usize = net.running().map(|(_, node)| node.neighbours().count()).sum();
    net.watch = Some(|_, _, message| <Flood as Scripted>::describe_message(message));
    for on in [7, 20, 33] {
        net.shown.clear();
        let answer = net.ask(id(on), Call::Get { key: key("a") }, 500).unwrap();
        let cost = net.shown.len();
        assert!(cost > 30 && cost <= links + 1, "{cost} messages on {links} links");
        let seen: BTreeSet<_> = answer.hops.iter().collect();
        assert!(seen.len() == answer.hops.len() && answer.hops.len() <= 8, "{:?}", answer.hops);
        assert_eq!((answer.hops[0], *answer.hops.last().unwrap()), (id(on), id(1)));
    }
}

/// A key beyond the time to live is not found.
pub(crate) fn queries_stop_at_the_ttl() {
    let mut net = chain(12);
    set(&mut net, 1, "a", "1").unwrap();
    assert_eq!(get(&mut net, 8, "a").unwrap(), "1", "seven hops");
    assert_eq!(get(&mut net, 9, "a"), None, "eight hops");
    assert_eq!(remove(&mut net, 10, "a"), Err(Failure::NotFound));
}

/// A value is on the disk of the node where it was set.
pub(crate) fn holder_keeps_its_keys_across_restarts() {
    let mut net = cluster(4, 2);
    set(&mut net, 3, "a", "1").unwrap();
    net.crash(id(3));
    assert_eq!(get(&mut net, 1, "a"), None);
    net.start(id(3));
    net.run(200);
    assert_eq!(get(&mut net, 1, "a").unwrap(), "1");
    remove(&mut net, 2, "a").unwrap();
    net.crash(id(3));
    net.start(id(3));
    net.run(200);
    assert_eq!(get(&mut net, 1, "a"), None, "that it was removed is on its disk, too");
}

/// A set replaces the versions on other nodes, even if one has a higher stamp.
pub(crate) fn a_later_set_replaces_an_earlier_one() {
    let mut net = cluster(5, 5);
    for text in ["1", "2", "3"] {
        set(&mut net, 5, "a", text).unwrap();
    }
    set(&mut net, 1, "a", "new").unwrap();
    net.run(10);
    for on in 1..=5 {
        assert_eq!(get(&mut net, on, "a").unwrap(), "new");
    }
    assert_eq!(net.running().filter(|(_, node)| !node.items().is_empty()).count(), 1, "older copies are forgotten");
}

/// A second value would slow down the first.
#[test]
fn a_holder_announces_a_large_hit_in_response_to_a_direct_query_that_was_overtaken() {
    for (bytes, route, announcements) in
        [(1, vec![2], 0), (LARGE_VALUE_BYTES, vec![2, 4], 0), (LARGE_VALUE_BYTES, vec![2], 1)]
    {
        let mut net = cluster(4, 1);
        set(&mut net, 1, "a", &"x".repeat(bytes)).unwrap();
        let mut holder = net.node(id(1)).unwrap().clone();
        let query = |route| Message::Query { id: 1, key: key("a"), time_to_live: 6, route };
        holder.on_message(id(3), query(vec![id(2), id(3)]), &mut Out::default());
        let (mut out, mut expected) = (Out::default(), Out::default());
        holder.on_message(id(*route.last().unwrap()), query(route.into_iter().map(id).collect()), &mut out);
        let version = Version { stamp: holder.items.stamp(&key("a")).unwrap(), value: None };
        (0..announcements)
            .for_each(|_| expected.send(id(2), Message::Hit { id: 1, version: version.clone(), route: Vec::new() }));
        assert_eq!(out.effects, expected.effects);
    }
}

/// Delivers to node 2 a hit of `holder` with this counter, or only its announcement if there is no value.
fn deliver_hit(net: &mut Net<Flood>, holder: u32, counter: u64, value: Option<&str>) {
    let version = Version { stamp: Stamp { counter, node: id(holder) }, value: value.map(Value::new) };
    let route = if value.is_some() { vec![id(2), id(4), id(holder)] } else { Vec::new() };
    net.step(id(2), |origin, out| {
        origin.on_message(id(holder), Message::Hit { id: origin.next_id, version, route }, out)
    });
}

#[test]
fn a_get_waits_for_an_announced_hit_only_if_it_is_newer() {
    for (counter, expected) in [(9, "announced"), (1, "first")] {
        let mut net = cluster(4, 1);
        let request = net.call(id(2), Call::Get { key: key("a") }, 500);
        deliver_hit(&mut net, 1, counter, None);
        deliver_hit(&mut net, 3, 5, Some("first"));
        net.run(200);
        let early = net.take(request);
        assert_eq!(early.is_some(), counter == 1);
        deliver_hit(&mut net, 1, counter, Some("announced"));
        net.run(10);
        assert_eq!(early.or_else(|| net.take(request)).unwrap().unwrap().value.unwrap().as_str(), expected);
    }
}

#[test]
fn a_remove_waits_for_every_announced_hit_for_up_to_half_of_its_deadline() {
    for (arrives, ticks, copies) in [(true, 30, 2), (false, 80, 1)] {
        let mut net = cluster(4, 1);
        let request = net.call(id(2), Call::Remove { key: key("a") }, 500);
        deliver_hit(&mut net, 1, 1, None);
        deliver_hit(&mut net, 3, 5, Some("first"));
        net.run(200);
        assert!(net.take(request).is_none());
        if arrives {
            deliver_hit(&mut net, 1, 1, Some("announced"));
        }
        net.run(ticks);
        assert_eq!(net.take(request).unwrap().unwrap().copies, copies);
    }
}

crate::overlay::script::tables! {
    flooding_matches_a_map_without_failures
    newest_version_wins_after_a_partition
    query_sends_at_most_one_message_per_link_direction
    queries_stop_at_the_ttl
    holder_keeps_its_keys_across_restarts
    a_later_set_replaces_an_earlier_one
}
