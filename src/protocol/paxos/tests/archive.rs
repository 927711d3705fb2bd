//! The archive: its cache, and the acceptor of an archived instance.

use std::assert_matches;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use super::production::{connected, disk_with, known, receive, request, turn};
use super::*;
use crate::paxos::archive::Source;
use crate::paxos::learner::Known;
use crate::testing::archive::MockSource;

/// Delivers a Commit for a value, and returns the archive record that the node passes to the store.
fn learn(paxos: &mut Paxos, name: &str, text: &str) -> Known {
    let Known { instance, ballot, value } = known(name, text);
    match receive(paxos, 8001, Message::Commit { instance, ballot, value }).remove(0) {
        Effect::Note(Record::Archive { instance, ballot, value }) => Known { instance, ballot, value },
        other => panic!("{other:?}"),
    }
}

/// Learns a value of 1 MiB for each letter.
fn learn_large(paxos: &mut Paxos, names: &str) -> Vec<Known> {
    names.chars().map(|name| learn(paxos, &name.to_string(), &"x".repeat(1 << 20))).collect()
}

fn cached(paxos: &Paxos) -> String {
    paxos.instances().keys().map(Instance::as_str).collect()
}

/// Three nodes that have learned 'A' in the default instance. The first has the value in its cache, the second has
/// evicted it, and the third has restarted.
fn nodes_that_have_learned() -> [Paxos; 3] {
    let source = Arc::new(MockSource::default());
    let mut paxos = connected(disk_with(&source));
    source.write(learn(&mut paxos, Instance::DEFAULT, "A"));
    let cached = paxos.clone();
    learn_large(&mut paxos, "abcdefgh").into_iter().for_each(|known| source.write(known));
    turn(&mut paxos, Paxos::on_tick);
    assert_eq!(paxos.cached_state(&Instance::default()), None);
    [cached, paxos, connected(disk_with(&source))]
}

#[test]
fn the_oldest_written_values_are_evicted_beyond_8_mib() {
    let source = Arc::new(MockSource::default());
    let mut paxos = connected(disk_with(&source));
    receive(&mut paxos, 8001, Message::Prepare { instance: "z".parse().unwrap(), ballot: ballot("1.8001") });
    let mut unwritten = learn_large(&mut paxos, "jihgfedcba").into_iter();
    for (written, expected) in [(0, "abcdefghijz"), (1, "abcdefghiz"), (9, "abcdefgz")] {
        unwritten.by_ref().take(written).for_each(|known| source.write(known));
        turn(&mut paxos, Paxos::on_tick);
        assert_eq!(cached(&paxos), expected);
        assert_eq!((paxos.decided_count(), paxos.instance_count()), (10, 11));
    }
}

#[test]
pub(crate) fn an_archived_instance_responds_as_if_it_had_accepted_the_value() {
    let instance = Instance::default;
    let prepare = |of| Message::Prepare { instance: instance(), ballot: ballot(of) };
    let accept = |of, text| Message::Accept { instance: instance(), ballot: ballot(of), value: value(text) };
    let commit = |text| Message::Commit { instance: instance(), ballot: ballot("3.8001"), value: value(text) };
    let offer = Message::Offer { instance: instance(), ballot: ballot("0.0"), value: value("A"), tag: 7 };
    let differs = "8000 ignores 8001: a different value was already chosen in this instance";
    let table = [
        (prepare("5.8001"), "→ 8001 Promise 5.8001, accepted 2.8001 'A'"),
        (prepare("1.8001"), "→ 8001 Reject 1.8001, promised 2.8001"),
        (accept("2.8001", "A"), "→ 8001 Accepted 2.8001"),
        (accept("3.8001", "A"), "→ 8001 Accepted 3.8001"),
        (accept("1.8001", "A"), "→ 8001 Reject 1.8001, promised 2.8001"),
        (accept("3.8001", "B"), differs),
        (commit("A"), "→ 8001 Committed 3.8001"),
        (commit("B"), differs),
        (offer, "→ 8001 Vote no"),
    ];
    for mut paxos in nodes_that_have_learned() {
        let before = cached(&paxos);
        for (message, expected) in &table {
            assert_eq!(shown(&receive(&mut paxos, 8001, message.clone())), [*expected]);
        }
        assert_eq!(cached(&paxos), before);
        paxos.set_recovering(true);
        assert_matches!(receive(&mut paxos, 8001, prepare("5.8001"))[..], [Effect::Notify(Event::Ignored { .. })]);
    }
}

/// The node syncs the archive once before a client sees a value. A value that was loaded from disk at startup needs no
/// sync.
#[test]
fn clients_get_an_archived_value_without_a_ballot() {
    let archived = Some(InstanceState::archived(ballot("2.8001"), value("A")));
    for (mut paxos, saves) in nodes_that_have_learned().into_iter().zip([1, 1, 0]) {
        let mut tell =
            || turn(&mut paxos, |paxos, out| assert_eq!(paxos.report_instance(&Instance::default(), out), archived));
        assert_eq!(
            tell().iter().filter(|effect| matches!(effect, Effect::Save(Record::Archive { .. }))).count(),
            saves
        );
        assert!(tell().is_empty());
        let done = request(&mut paxos, Instance::DEFAULT, "B");
        assert_eq!(shown(&done), ["8000 answers #1: chosen 'A' in 2.8001 (another's, 0 attempts)"]);
    }
}

#[test]
fn listings_merge_the_archive_and_the_cache_by_name() {
    let source = Arc::new(MockSource::default());
    ["h", "b", "f", "d"].into_iter().for_each(|name| source.write(known(name, "A")));
    let mut paxos = connected(disk_with(&source));
    // 'c' is in both the archive and the cache, 'a' and 'i' are only in the cache, and 'e' is undecided.
    source.write(learn(&mut paxos, "c", "A"));
    ["i", "a"].into_iter().for_each(|name| _ = learn(&mut paxos, name, "A"));
    receive(&mut paxos, 8001, Message::Prepare { instance: "e".parse().unwrap(), ballot: ballot("1.8001") });
    for (first, expected) in [
        (Unbounded, "abcdefhi"),
        (Included("c"), "cdefhi"),
        (Excluded("c"), "defhi"),
        (Included("g"), "hi"),
        (Excluded("i"), ""),
    ] {
        let states: String = paxos.states_from(first).map(|(instance, _)| instance.to_string()).collect();
        let decisions: String = paxos.decisions_from(first).map(|known| known.instance.to_string()).collect();
        assert_eq!((states.as_str(), decisions), (expected, expected.replace('e', "")), "{first:?}");
    }
}

#[test]
fn gaps_in_sequence_numbers_are_skipped() {
    let source = Arc::new(MockSource::default());
    ["a", "b", "c", "d", "e"].into_iter().for_each(|name| source.write(known(name, "A")));
    [1, 3].into_iter().for_each(|number| source.remove(number));
    let mut paxos = connected(disk_with(&source));
    source.write(learn(&mut paxos, "a", "A"));
    assert_eq!(paxos.decided_count(), 4);
    for (number, expected) in [(0, "2b 4d 5e 6a "), (3, "4d 5e 6a "), (5, "6a "), (6, ""), (u64::MAX, "")] {
        let after = paxos.learned_after(number).map(|(number, known)| format!("{number}{} ", known.instance));
        assert_eq!(after.collect::<String>(), expected);
    }
    assert!((0..=6).all(|number| paxos.ext.sequence.digest_at(number) == Some(source.digest_at(number))));
}

#[test]
fn a_node_that_does_not_archive_loads_every_value() {
    let source = Arc::new(MockSource::default());
    ["c", "a", "b"].into_iter().for_each(|name| source.write(known(name, "A")));
    let paxos = node_in_cluster(3, disk_with(&source));
    assert_eq!((cached(&paxos).as_str(), paxos.decided_count()), ("abc", 3));
}
