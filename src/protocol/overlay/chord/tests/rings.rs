//! How nodes find their positions in the ring, and how two rings merge.

use rand::SeedableRng;
use rand_pcg::Pcg64Mcg;

use super::{await_stable_ring, cluster, get, ring_of, set};
use crate::overlay::chord::{Chord, Message, Phase};
use crate::overlay::net::id;
use crate::overlay::ring::{Point, Position};
use crate::overlay::{DurableState, Message as Any, Options};
use crate::registry::Message as Registered;
use crate::types::NodeId;
use crate::{Effect, Message as AnyMessage, Out};

#[test]
fn nodes_that_start_at_once_form_one_ring() {
    for (nodes, seed) in [(1, 1), (2, 2), (3, 3), (5, 4), (5, 5), (17, 6)] {
        let mut net = cluster(nodes, seed);
        await_stable_ring(&mut net);
        assert_eq!(ring_of(&net).owners(Position(0), 100).len(), nodes as usize);
    }
}

/// A partition creates two rings, and both continue; afterwards they merge, and the newest versions remain.
pub(crate) fn split_rings_merge() {
    let mut net = cluster(6, 2);
    await_stable_ring(&mut net);
    set(&mut net, 1, "a", "before").unwrap();
    let (left, right) = ([1, 2, 3], [4, 5, 6]);
    for one in left {
        for other in right {
            net.cut(id(one), id(other));
            net.cut(id(other), id(one));
        }
    }
    net.run(1500);
    set(&mut net, 1, "left", "1").unwrap();
    set(&mut net, 4, "right", "2").unwrap();
    set(&mut net, 4, "a", "after").unwrap();
    net.heal();
    await_stable_ring(&mut net);
    net.run(1500);
    for on in 1..=6 {
        assert_eq!(get(&mut net, on, "left").unwrap(), "1");
        assert_eq!(get(&mut net, on, "right").unwrap(), "2");
    }
    let ring = ring_of(&net);
    assert_eq!(ring.owners(Position(0), 100).len(), 6);
}

/// The messages in `out`, with their receivers.
fn outbox(out: &mut Out) -> Vec<(NodeId, Message)> {
    let message = |effect| match effect {
        Effect::Send { to, message: AnyMessage::Registered(Registered::Overlay(Any::Dht(message))) } => {
            Some((to, message))
        }
        _ => None,
    };
    out.drain().filter_map(message).collect()
}

/// The next `Find` of a lookup: its receiver, ID and target.
fn next_find(node: &mut Chord, out: &mut Out) -> (NodeId, u64, Position) {
    let find = |(to, message)| match message {
        Message::Find { id, target, .. } => Some((to, id, target)),
        _ => None,
    };
    for _ in 0..400 {
        if let Some(question) = outbox(out).into_iter().find_map(find) {
            return question;
        }
        node.on_tick(out);
    }
    panic!("it asks no node");
}

/// If a joining node's lookup leads to a node that has just failed, the joining node must retry. If it entered the ring
/// before locating its positions, it would mistake arbitrary nodes for its neighbours, and claim keys that it does not
/// hold. With a thousand nodes, that defect makes up to five of 5,000 lookups fail.
pub(crate) fn node_joins_only_after_locating_all_positions() {
    let (contact, dead) = (id(1), id(2));
    let (rng, mut out) = (Pcg64Mcg::seed_from_u64(1), Out::default());
    let mut node = Chord::new(id(9), vec![contact], Options::default().chord, &mut DurableState::default(), rng);
    let positions: Vec<Position> = node.virtuals().iter().map(|table| table.at).collect();
    for (index, &position) in positions.iter().enumerate() {
        let (asked, id, target) = next_find(&mut node, &mut out);
        assert_eq!((asked, target), (contact, position.plus(1)));
        let nearer = vec![Point { at: position.plus(u64::MAX), node: dead }];
        node.on_message(contact, Message::Next { id, nearer, upkeep: false }, &mut out);
        if index == 0 {
            // In later lookups the node is already suspected.
            assert_eq!(next_find(&mut node, &mut out).0, dead);
        }
        let (asked, id, target) = next_find(&mut node, &mut out);
        assert_eq!((asked, target), (contact, position.plus(1)), "with {index} places it is {:?}", node.phase());
        let owners = vec![Point { at: position.plus(7), node: contact }];
        node.on_message(contact, Message::Found { id, owners, upkeep: false }, &mut out);
    }
    assert_eq!(*node.phase(), Phase::Joined);
    for table in node.virtuals() {
        assert_eq!(table.successors.first(), Some(&Point { at: table.at.plus(7), node: contact }));
    }
}

/// A node can be in two rings at once, and one ring may know only some of its positions. If a lookup result omits one
/// of the node's positions, the node must announce that position, even if it has closer neighbours. Otherwise the rings
/// would not merge.
pub(crate) fn node_announces_a_position_that_a_ring_omits() {
    let mut net = cluster(3, 2);
    await_stable_ring(&mut net);
    for knows_it in [true, false] {
        let mut out = Out::default();
        net.step(id(1), |node, _| node.check_from_outside(0, &mut out));
        let table = net.node(id(1)).unwrap().virtuals()[0].clone();
        let own = Point { at: table.at, node: id(1) };
        let [(asked, Message::Find { id: number, target, .. })] = outbox(&mut out)[..] else { panic!("one is asked") };
        assert_eq!(target, table.at);
        let other = Point { at: table.successors[0].at.plus(1), node: asked };
        let owners = if knows_it { vec![own, other] } else { vec![other] };
        let found = Message::Found { id: number, owners, upkeep: true };
        net.step(id(1), |node, _| node.on_message(asked, found, &mut out));
        let announcement = (asked, Message::Stabilise { of: other.at, by: own });
        assert_eq!(outbox(&mut out).contains(&announcement), !knows_it);
    }
}
