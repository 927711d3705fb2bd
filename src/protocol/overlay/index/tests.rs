//! Compares the index with a map, and checks the disks of its nodes.

mod scripts;

use std::assert_matches;
use std::collections::BTreeMap;

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
pub(crate) use scripts::{NAMES, holds};

use super::{Index, Message};
use crate::Out;
use crate::overlay::net::{Net, Outcome, id};
use crate::overlay::{Call, Failure, Key, Options};
use crate::types::Value;

fn cluster(nodes: u32, seed: u64) -> Net<Index> {
    let mut net = Net::new(Options::default(), seed);
    net.durable = true;
    (0..nodes).for_each(|_| _ = net.add(Vec::new()));
    net
}

fn key(text: &str) -> Key {
    Key::new(text).unwrap()
}

fn set(net: &mut Net<Index>, on: u32, name: &str, text: &str) -> Outcome {
    net.ask(id(on), Call::Set { key: key(name), value: Value::new(text) }, 200)
}

fn get(net: &mut Net<Index>, on: u32, name: &str) -> Option<String> {
    let answer = net.ask(id(on), Call::Get { key: key(name) }, 200).unwrap();
    answer.value.map(|value| value.as_str().to_owned())
}

fn remove(net: &mut Net<Index>, on: u32, name: &str) -> Outcome {
    net.ask(id(on), Call::Remove { key: key(name) }, 200)
}

/// The overlay behaves like a map even while nodes restart all the time, one after the other.
pub(crate) fn index_matches_a_map_across_restarts() {
    for seed in 0..5 {
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let mut net = cluster(6, seed);
        let mut model: BTreeMap<String, String> = BTreeMap::new();
        for step in 0..120 {
            let (on, name) = (rng.random_range(1..=6), format!("{}", rng.random_range(0..5)));
            match rng.random_range(0..6) {
                0 => {
                    assert_eq!(
                        remove(&mut net, on, &name).is_ok(),
                        model.remove(&name).is_some(),
                        "seed {seed}, {step}"
                    )
                }
                1 | 2 => {
                    set(&mut net, on, &name, &format!("{step}")).unwrap();
                    model.insert(name, format!("{step}"));
                }
                3 => {
                    net.crash(id(on));
                    net.start(id(on));
                }
                _ => assert_eq!(get(&mut net, on, &name), model.get(&name).cloned(), "seed {seed}, {step}"),
            }
        }
        net.run(10);
        let copies: usize = net.running().map(|(_, node)| node.items().len()).sum();
        let entries = net.node(id(1)).unwrap().directory().len();
        assert_eq!(entries, model.len(), "an entry for each key");
        // A stale copy may remain, because its `Drop` message may have been sent while its node was restarting.
        assert!(copies >= model.len() && copies <= model.len() + 10, "{copies} copies of {} keys", model.len());
    }
}

/// A lookup takes two hops, whatever the number of nodes.
pub(crate) fn get_is_routed_via_the_index_to_the_holder() {
    let mut net = cluster(50, 1);
    set(&mut net, 30, "a", "1").unwrap();
    let hops = |net: &mut Net<Index>, on| net.ask(id(on), Call::Get { key: key("a") }, 200).unwrap().hops;
    assert_eq!(hops(&mut net, 40), [id(40), id(1), id(30)]);
    assert_eq!(hops(&mut net, 30), [id(30), id(1)]);
    assert_eq!(hops(&mut net, 1), [id(1), id(30)]);
}

/// Without the index every call fails, and the failure is definite if no change was sent.
pub(crate) fn calls_fail_while_the_index_is_down() {
    let mut net = cluster(4, 1);
    set(&mut net, 2, "a", "1").unwrap();
    net.crash(id(1));
    assert_eq!(set(&mut net, 3, "a", "2"), Err(Failure::Unavailable("the index is not responding")));
    assert_matches!(net.ask(id(2), Call::Get { key: key("a") }, 100), Err(Failure::Unavailable(_)));
    net.start(id(1));
    assert_eq!(get(&mut net, 3, "a").unwrap(), "1");
    net.crash(id(2));
    let why = "the key's holder is not responding";
    assert_eq!(net.ask(id(3), Call::Get { key: key("a") }, 100), Err(Failure::Unavailable(why)));
    set(&mut net, 3, "a", "3").unwrap();
    assert_eq!(get(&mut net, 4, "a").unwrap(), "3", "another holder can take its place");
    net.start(id(2));
    assert_eq!(get(&mut net, 2, "a").unwrap(), "3", "and the one before is not asked any more");
}

/// If the index does not confirm a set, it may still have registered the entry.
pub(crate) fn unconfirmed_entry_is_an_indefinite_failure() {
    let mut net = cluster(3, 4);
    let request = net.call(id(2), Call::Set { key: key("a"), value: Value::new("1") }, 100);
    while net.node(id(2)).unwrap().items().is_empty() {
        net.tick();
    }
    net.cut(id(1), id(2));
    net.run(150);
    assert_eq!(net.take(request), Some(Err(Failure::Unknown("the index has not confirmed it"))));
}

/// Two calls set the same key on one node. The call with the lower serial number gets its response last. The copy with
/// the higher number must stay, because the index may be about to register it.
pub(crate) fn set_with_lower_serial_does_not_overwrite_newer_copy() {
    let mut net = cluster(3, 4);
    let requests = ["1", "2"].map(|text| net.call(id(2), Call::Set { key: key("a"), value: Value::new(text) }, 200));
    let calls: Vec<u64> = net.node(id(2)).unwrap().calls.keys().copied().collect();
    // The index issues a serial number to each call. The test then delivers the responses by hand.
    net.cut(id(1), id(2));
    net.run(5);
    net.cut(id(2), id(1));
    let held = |net: &Net<Index>| net.node(id(2)).unwrap().items().version(&key("a")).unwrap().stamp.counter;
    for (call, serial) in [(calls[0], 2), (calls[1], 1)] {
        let holder = Message::Holder { id: call, entry: None, serial: Some(serial) };
        net.step(id(2), |node, out| node.on_message(id(1), holder, out));
        assert_eq!(held(&net), 2);
    }
    net.heal();
    net.run(150);
    for request in requests {
        assert!(net.take(request).is_some_and(|outcome| outcome.is_ok()));
    }
    let entry = net.node(id(1)).unwrap().directory().version(&key("a")).unwrap().stamp;
    assert_eq!((entry.node, entry.counter), (id(2), held(&net)));
}

/// A late `Drop` affects only the copy that it names, and only the index may send it.
pub(crate) fn late_drop_does_not_delete_a_newer_copy() {
    let mut net = cluster(3, 4);
    set(&mut net, 2, "a", "1").unwrap();
    let serial = |net: &Net<Index>| net.node(id(2)).unwrap().items().version(&key("a")).map(|held| held.stamp.counter);
    let old = serial(&net).unwrap();
    set(&mut net, 2, "a", "2").unwrap();
    let drop = |serial| Message::Drop { key: key("a"), serial };
    net.step(id(2), |node, out: &mut Out| node.on_message(id(1), drop(old), out));
    assert_eq!(get(&mut net, 3, "a").unwrap(), "2");
    let new = serial(&net).unwrap();
    net.step(id(2), |node, out| node.on_message(id(3), drop(new), out));
    assert_eq!(get(&mut net, 3, "a").unwrap(), "2");
}

/// A duplicated `Enter` that arrives after the key has moved to another holder changes nothing.
pub(crate) fn serial_number_is_valid_for_one_entry() {
    let mut net = cluster(4, 4);
    set(&mut net, 2, "a", "1").unwrap();
    let entry = net.node(id(1)).unwrap().directory().version(&key("a")).unwrap().stamp;
    set(&mut net, 3, "a", "2").unwrap();
    let late = |net: &mut Net<Index>, message: Message| {
        net.step(id(1), |node, out| node.on_message(id(2), message, out));
        net.run(5);
    };
    let enter = || Message::Enter { id: 1, key: key("a"), serial: entry.counter };
    let strike = || Message::Strike { id: 1, key: key("a"), entry };
    late(&mut net, enter());
    late(&mut net, strike());
    assert_eq!(get(&mut net, 4, "a").unwrap(), "2");
    remove(&mut net, 4, "a").unwrap();
    late(&mut net, enter());
    assert_eq!(get(&mut net, 4, "a"), None);
    // The duplicate is also rejected after the index restarts, because the index then issues different serial numbers.
    net.crash(id(1));
    net.start(id(1));
    set(&mut net, 2, "a", "3").unwrap();
    let again = net.node(id(1)).unwrap().directory().version(&key("a")).unwrap().stamp;
    assert!(again.counter > entry.counter, "{again:?} after {entry:?}");
}

/// Two concurrent calls on one node set a key, so the node keeps only the second copy. That copy is registered and
/// later superseded. The first call's `Enter` then arrives late, and must not register a copy that no longer exists.
pub(crate) fn late_registration_of_an_overwritten_copy_is_rejected() {
    let mut net = cluster(3, 7);
    let say = |net: &mut Net<Index>, message: Message| {
        net.step(id(1), |node, out| node.on_message(id(2), message, out));
    };
    for asked in [1, 2] {
        say(&mut net, Message::Ask { id: asked, key: key("a"), sets: true });
    }
    let serials: Vec<u64> = net.node(id(1)).unwrap().open_serials.keys().copied().collect();
    let [first, second] = serials[..] else { panic!("{serials:?}") };
    say(&mut net, Message::Enter { id: 2, key: key("a"), serial: second });
    set(&mut net, 3, "a", "3").unwrap();
    say(&mut net, Message::Enter { id: 1, key: key("a"), serial: first });
    assert_eq!(get(&mut net, 2, "a").unwrap(), "3");
}

/// If the `Drop` for a superseded copy is lost, the holder's next `Claim` triggers another. A copy without an index
/// entry is kept, because the index may have lost its disk.
pub(crate) fn superseded_copy_is_deleted_after_a_claim() {
    let mut net = cluster(3, 5);
    set(&mut net, 2, "a", "1").unwrap();
    set(&mut net, 2, "b", "1").unwrap();
    net.cut(id(1), id(2));
    set(&mut net, 3, "a", "2").unwrap();
    remove(&mut net, 3, "b").unwrap();
    net.run(5);
    let copies = |net: &Net<Index>| net.node(id(2)).unwrap().items().len();
    assert_eq!(copies(&net), 2);
    net.heal();
    net.run(250);
    assert_eq!(copies(&net), 1);
    assert_eq!((get(&mut net, 2, "a").unwrap(), get(&mut net, 2, "b")), ("2".to_owned(), None));
}

/// If a holder has lost its copy, it reports the loss, and the call ends without waiting for its deadline.
pub(crate) fn lost_copy_is_reported_before_the_deadline() {
    let mut net = cluster(3, 6);
    set(&mut net, 2, "a", "1").unwrap();
    net.durable = false;
    net.crash(id(2));
    net.start(id(2));
    let before = net.now();
    let why = "the key's holder has lost its copy";
    assert_eq!(net.ask(id(3), Call::Get { key: key("a") }, 200), Err(Failure::Unavailable(why)));
    assert!(net.now() - before < 20, "{} ticks", net.now() - before);
}

crate::overlay::script::tables! {
    index_matches_a_map_across_restarts
    get_is_routed_via_the_index_to_the_holder
    calls_fail_while_the_index_is_down
    unconfirmed_entry_is_an_indefinite_failure
    set_with_lower_serial_does_not_overwrite_newer_copy
    late_drop_does_not_delete_a_newer_copy
    serial_number_is_valid_for_one_entry
    late_registration_of_an_overwritten_copy_is_rejected
    superseded_copy_is_deleted_after_a_claim
    lost_copy_is_reported_before_the_deadline
}
