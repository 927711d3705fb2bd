//! The fast ballot: its cost, the fallback to classic ballots, and its rules for membership changes and state loss.

use rand::RngExt;

use super::production::{ProductionCluster, connected, receive, request, sent_to, turn};
use super::*;
use crate::paxos::learner::{Answer, Ask, Known};

/// Proposes 'A', and returns the tag of the Offer.
fn offer(paxos: &mut Paxos) -> u64 {
    let done = request(paxos, Instance::DEFAULT, "A");
    match sent_to(8001, &done).flat_map(Message::parts).next() {
        Some(Message::Offer { tag, .. }) => *tag,
        other => panic!("{other:?}"),
    }
}

/// Delivers the acceptances of these nodes; returns whether the value is chosen.
fn deliver_votes(paxos: &mut Paxos, voters: &[u32], tag: u64) -> bool {
    for from in voters {
        receive(paxos, *from, Message::Vote { instance: Instance::default(), tag, accepted: true });
    }
    paxos.decided_count() == 1
}

/// Proposes in an instance, and returns the node's first ballot.
pub(super) fn first_ballot(paxos: &mut Paxos, name: &str) -> String {
    request(paxos, name, "A");
    paxos.running_ballot(&name.parse().unwrap()).unwrap().to_string()
}

/// The response to an Offer of 'A' in this ballot.
pub(super) fn response(paxos: &mut Paxos, of: &str) -> Vec<String> {
    let offer = Message::Offer { instance: Instance::default(), ballot: ballot(of), value: value("A"), tag: 7 };
    shown(&receive(paxos, 8001, offer))
}

pub(super) const ACCEPTS: &str = "→ 8001 Vote yes";
pub(super) const REFUSES: &str = "→ 8001 Vote no";

pub(super) fn acceptance(of: &str, text: &str) -> Record {
    Record::Accept { instance: Instance::default(), ballot: ballot(of), value: value(text) }
}

/// A peer's state after it has accepted a value.
pub(super) fn peer_with(of: &str, text: &str) -> InstanceState {
    disk([acceptance(of, text)]).instances.remove(&Instance::default()).unwrap()
}

pub(super) fn in_view(number: u64, acceptors: impl Into<Configuration>) -> Paxos {
    let mut paxos = connected(Durable::default());
    turn(&mut paxos, |paxos, out| paxos.set_acceptors(acceptors.into(), number, out));
    paxos
}

#[test]
fn a_value_is_chosen_with_one_round_trip_and_one_save_per_node() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    cluster.propose(8000, Instance::DEFAULT, "A");
    cluster.deliver_due();
    assert_eq!(
        cluster.lines(""),
        [
            "8000 runs 0.0",
            "8000 → 8001 Batch(Offer 0.0 'A')",
            "8000 → 8002 Batch(Offer 0.0 'A')",
            "8000 → 8000 Batch(Offer 0.0 'A')",
            "8001 saves acceptance 0.0 'A'",
            "8001 → 8000 Batch(Vote yes)",
            "8002 saves acceptance 0.0 'A'",
            "8002 → 8000 Batch(Vote yes)",
            "8000 saves acceptance 0.0 'A'",
            "8000 → 8000 Batch(Vote yes)",
            "8000 notes archived 'A' in 0.0",
            "8000 learns 'A' in 0.0",
            "8000 answers #1: chosen 'A' in 0.0 (yours, 1 attempt)",
        ]
    );
    // The Commit is sent with the next request, or else at the next tick. The receivers learn the value without a sync.
    cluster.propose(8000, "next", "B");
    cluster.deliver_due();
    assert_eq!(cluster.lines("→ 8001"), ["8000 → 8001 Batch(Commit 0.0 'A'; [next] Offer 0.0 'B')"]);
    cluster.run(1);
    assert_eq!(
        cluster.lines("8001"),
        [
            "8000 → 8001 [next] Commit 0.0 'B'",
            "8001 notes [next] archived 'B' in 0.0",
            "8001 learns [next] 'B' in 0.0",
            "8001 → 8000 [next] Committed 0.0",
        ]
    );
}

#[test]
fn a_refusal_starts_a_classic_ballot_at_once() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    cluster.write(node(8002), acceptance("0.0", "B"), true);
    cluster.start(node(8002));
    cluster.propose(8000, Instance::DEFAULT, "A");
    cluster.deliver_due();
    assert_eq!(cluster.lines("#1"), ["8000 answers #1: chosen 'A' in 1.8000 (yours, 2 attempts)"]);
}

#[test]
fn a_late_acceptor_causes_classic_ballots_until_it_responds() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    cluster.paused.insert(node(8002));
    cluster.propose(8000, "a", "A");
    cluster.deliver_due();
    cluster.run(4);
    assert!(cluster.lines("#1").is_empty());
    cluster.run(1);
    assert_eq!(cluster.lines("#1"), ["8000 answers #1: chosen 'A' in 1.8000 (yours, 2 attempts)"]);
    cluster.propose(8000, "b", "B");
    cluster.deliver_due();
    assert_eq!(cluster.lines("#2"), ["8000 answers #2: chosen 'B' in 1.8000 (yours, 1 attempt)"]);
    cluster.paused.clear();
    cluster.deliver_due();
    cluster.propose(8000, "c", "C");
    cluster.deliver_due();
    assert_eq!(cluster.lines("#3"), ["8000 answers #3: chosen 'C' in 0.0 (yours, 1 attempt)"]);
}

#[test]
fn a_disconnect_ends_an_offer_without_a_timeout() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    cluster.crash(node(8001));
    cluster.propose(8000, "a", "A");
    cluster.deliver_due();
    cluster.step(node(8000), |paxos, out| paxos.disconnected(node(8001), out));
    cluster.propose(8000, "b", "B");
    cluster.deliver_due();
    assert_eq!(
        cluster.lines("#"),
        [
            "8000 answers #1: chosen 'A' in 1.8000 (yours, 2 attempts)",
            "8000 answers #2: chosen 'B' in 1.8000 (yours, 1 attempt)",
        ]
    );
    // With its first poll, the restarted node announces again that it supports batches.
    cluster.start(node(8001));
    cluster.run(1);
    assert_eq!(first_ballot(cluster.nodes.get_mut(&node(8000)).unwrap(), "c"), "0.0");
}

/// The acceptors may have the value, so it may still be chosen.
#[test]
fn the_outcome_of_an_offer_without_votes_is_unknown() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    cluster.paused.extend([8001, 8002].map(node));
    cluster.propose(8000, "a", "A");
    cluster.run(500);
    let [line] = &cluster.lines("#1")[..] else { panic!("no single response") };
    assert!(line.starts_with("8000 answers #1: unknown since 0.0"), "{line}");
}

#[test]
fn contending_proposers_agree_in_any_order_of_messages() {
    let mut winners = BTreeSet::new();
    for seed in 0..100 {
        let mut cluster = ProductionCluster::start_three_nodes(seed);
        cluster.propose(8000, Instance::DEFAULT, "A");
        cluster.propose(8001, Instance::DEFAULT, "B");
        while !cluster.in_flight.is_empty() {
            let next = cluster.rng.random_range(0..cluster.in_flight.len());
            let envelope = cluster.in_flight.remove(next).unwrap();
            cluster.receive(envelope, None);
        }
        cluster.run(20);
        let chosen = cluster.adapter.chosen[&Instance::default()].clone();
        assert_eq!(cluster.lines(&format!(": chosen '{chosen}'")).len(), 2, "seed {seed}");
        assert!(cluster.nodes.values().all(|paxos| paxos.decided_count() == 1), "seed {seed}");
        winners.insert(chosen);
    }
    assert_eq!(winners.len(), 2);
}

#[test]
pub(crate) fn an_acceptor_accepts_an_offer_only_in_a_new_instance() {
    let promise = || Record::Promise { instance: Instance::default(), ballot: ballot("1.8002") };
    let archived = Record::Archive { instance: Instance::default(), ballot: ballot("0.0"), value: value("A") };
    let table: [(Vec<Record>, &[&str]); 7] = [
        (vec![], &["saves acceptance 0.0 'A'", ACCEPTS]),
        (vec![acceptance("0.0", "A")], &[ACCEPTS]),
        (vec![acceptance("0.0", "B")], &[REFUSES]),
        (vec![acceptance("0.0", "A"), promise()], &[REFUSES]),
        (vec![acceptance("1.8002", "A")], &[REFUSES]),
        (vec![promise()], &[REFUSES]),
        (vec![archived], &[REFUSES]),
    ];
    for (records, expected) in table {
        assert_eq!(response(&mut connected(disk(records.clone())), "0.0"), expected, "{records:?}");
    }
    let mut recovering = connected(Durable::default());
    recovering.set_recovering(true);
    assert_eq!(response(&mut recovering, "0.0"), [REFUSES]);
    assert_eq!(response(&mut node_in_cluster(3, Durable::default()), "0.0"), [REFUSES], "a lab node");
}

#[test]
pub(crate) fn an_offer_needs_every_acceptor() {
    let mut paxos = connected(Durable::default());
    let tag = offer(&mut paxos);
    assert!(!deliver_votes(&mut paxos, &[8000, 8001, 8001, 9000], tag));
    assert!(deliver_votes(&mut paxos, &[8002], tag));
}

/// Before a crash the node may have offered another value in the same ballot.
#[test]
pub(crate) fn a_vote_counts_only_for_its_own_offer() {
    let mut paxos = connected(Durable::default());
    let tag = offer(&mut paxos);
    assert!(!deliver_votes(&mut paxos, &[8000, 8001, 8002], tag ^ 1));
    assert!(deliver_votes(&mut paxos, &[8000, 8001, 8002], tag));
}

#[test]
pub(crate) fn learners_do_not_count_fast_acceptances() {
    for (of, counts) in [("1.8001", true), ("0.0", false)] {
        let mut paxos = connected(disk([acceptance(of, "A")]));
        let accepted = vec![Known { instance: Instance::default(), ballot: ballot(of), value: value("A") }];
        let done = receive(&mut paxos, 8001, Message::Learn(Ask { open: vec![Instance::default()], ..Ask::default() }));
        let Some(Message::Learned(answer)) = sent_to(8001, &done).next() else { panic!("{done:?}") };
        assert_eq!(answer.accepted == accepted, counts, "the acceptor reports {of}");
        receive(&mut paxos, 8001, Message::Learned(Answer { accepted, ..Answer::default() }));
        assert_eq!(paxos.decided_count() == 1, counts, "the learner counts {of}");
    }
}

#[test]
pub(crate) fn each_view_has_its_own_fast_ballot() {
    let mut paxos = in_view(7, members(3));
    assert_eq!(response(&mut paxos, "0.0"), [REFUSES]);
    assert_eq!(response(&mut paxos, "0.9"), [REFUSES]);
    assert_eq!(response(&mut paxos, "0.7"), ["saves acceptance 0.7 'A'", ACCEPTS]);

    let mut joint = in_view(7, Configuration { members: members(3), previous: Some(members(2)) });
    joint.mark_copied();
    assert_eq!(response(&mut joint, "0.7"), [REFUSES]);
    assert_eq!(first_ballot(&mut joint, "a"), "1.8000");
}

#[test]
pub(crate) fn new_view_allows_offers_only_after_copying_instances() {
    let mut paxos = in_view(7, members(3));
    assert_eq!(first_ballot(&mut paxos, "a"), "1.8000");
    paxos.mark_copied();
    assert_eq!(first_ballot(&mut paxos, "b"), "0.7");
    turn(&mut paxos, |paxos, out| paxos.set_acceptors(members(3).into(), 9, out));
    assert_eq!(paxos.running_ballot(&"b".parse().unwrap()), Some(ballot("1.8000")), "the Offer ends with its view");
    assert_eq!(first_ballot(&mut paxos, "c"), "1.8000");
}

#[test]
pub(crate) fn an_offer_ends_when_an_acceptor_loses_its_state() {
    let mut paxos = connected(Durable::default());
    let tag = offer(&mut paxos);
    paxos.renewed(node(8001));
    assert!(!deliver_votes(&mut paxos, &[8000, 8001, 8002], tag));
    (0..5).for_each(|_| _ = turn(&mut paxos, Paxos::on_tick));
    assert_eq!(paxos.running_ballot(&Instance::default()), Some(ballot("1.8000")));
}

/// A rolled-back node may have accepted 'B' although 'A' is chosen, so recovery replaces that acceptance. A node that
/// has lost nothing keeps its own acceptance.
#[test]
pub(crate) fn recovery_replaces_an_own_fast_acceptance() {
    for (is_recovering, expected) in [(true, &["saves inherited 0.0 'A'"][..]), (false, &[])] {
        let mut paxos = connected(disk([acceptance("0.0", "B")]));
        paxos.set_recovering(is_recovering);
        let done = turn(&mut paxos, |paxos, out| paxos.inherit(&Instance::default(), &peer_with("0.0", "A"), out));
        assert_eq!(shown(&done), expected);
    }
}

#[test]
pub(crate) fn only_acceptors_copy_a_fast_acceptance() {
    let others = Members::new([8001, 8002].map(node)).unwrap();
    for (acceptors, of, copies) in [(&members(3), "0.7", true), (&others, "0.7", false), (&others, "1.8001", true)] {
        let mut paxos = in_view(7, acceptors.clone());
        turn(&mut paxos, |paxos, out| paxos.inherit(&Instance::default(), &peer_with(of, "A"), out));
        assert_eq!(paxos.state(&Instance::default()).unwrap().accepted.is_some(), copies, "{of} with {acceptors:?}");
    }
}
