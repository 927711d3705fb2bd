//! Progress with slow nodes, narrow links and lost Commits, in virtual time.

use super::production::{ProductionCluster, connected, receive, request, sent_to, start, turn};
use super::*;

#[test]
fn fast_ballot_is_skipped_if_one_acceptor_is_much_slower() {
    for (latencies, first_ballot) in [([1, 30], "1.8000"), ([30, 1], "1.8000"), ([30, 40], "0.0"), ([0, 2], "0.0")] {
        let mut paxos = connected(Durable::default());
        paxos.set_latencies(|peer| Some(latencies[peer.number() as usize - 8001]));
        let done = request(&mut paxos, Instance::DEFAULT, "A");
        assert_eq!(paxos.running_ballot(&Instance::default()), Some(ballot(first_ballot)), "{latencies:?}");
        assert_eq!([8001, 8002].map(|peer| sent_to(peer, &done).count()), [1, 1]);
    }
}

/// Returns the timeouts of a proposer's first few ballots, in ticks, for a value of this size.
fn timeouts(bytes: usize) -> Vec<usize> {
    let mut paxos = connected(Durable::default());
    turn(&mut paxos, |paxos, out| paxos.propose(RequestId(1), proposal(&"x".repeat(bytes)), 6000, out));
    let mut ticks: BTreeMap<Ballot, usize> = BTreeMap::new();
    while ticks.len() < 5 {
        paxos
            .running_ballot(&Instance::default())
            .into_iter()
            .for_each(|ballot| *ticks.entry(ballot).or_default() += 1);
        turn(&mut paxos, Paxos::on_tick);
    }
    ticks.into_values().take(4).collect()
}

#[test]
fn timeouts_grow_with_size_and_attempts() {
    assert_eq!(timeouts(1), [40, 40, 80, 120]);
    assert_eq!(timeouts(1 << 20), [168, 168, 336, 504]);
}

/// Without this, the nodes that resolve an instance on a narrow link would preempt each other for ever.
#[test]
fn a_preempted_resolver_waits_about_as_long_as_its_transfer_took() {
    let pause = |seed| {
        let (mut paxos, instance) = (start(8000, Durable::default(), seed), "i".parse::<Instance>().unwrap());
        let accept = Message::Accept { instance: instance.clone(), ballot: ballot("1.8001"), value: value("v") };
        receive(&mut paxos, 8001, accept);
        let prepares = |paxos: &mut Paxos| {
            sent_to(8001, &turn(paxos, Paxos::on_tick)).any(|message| matches!(message, Message::Prepare { .. }))
        };
        while !prepares(&mut paxos) {}
        for _ in 0..800 {
            paxos.postpone_timeouts(&[node(8001), node(8002)]);
            assert!(!prepares(&mut paxos));
        }
        receive(&mut paxos, 8001, Message::Reject { instance, ballot: ballot("2.8000"), promised: ballot("3.8001") });
        (0..).position(|_| prepares(&mut paxos)).unwrap()
    };
    let pauses = Vec::from_iter((0..8).map(pause));
    assert!(pauses.iter().any(|ticks| *ticks > 800) && pauses.iter().all(|ticks| *ticks < 1700), "{pauses:?}");
}

#[test]
fn values_whose_commits_are_lost_are_learned_within_two_seconds() {
    let (mut cluster, text) = (ProductionCluster::start_three_nodes(1), "x".repeat(1000));
    cluster.step(node(8000), |paxos, out| {
        (0..1000)
            .for_each(|at| paxos.propose(RequestId(at), production::proposal_in(&format!("i{at}"), &text), 500, out));
    });
    cluster.deliver_due();
    assert_eq!([8000, 8001].map(|id| cluster.nodes[&node(id)].decided_count()), [1000, 0]);
    cluster.crash(node(8000));
    cluster.run(200);
    assert_eq!([8001, 8002].map(|id| cluster.nodes[&node(id)].decided_count()), [1000, 1000]);
}

#[test]
fn value_is_sent_to_each_acceptor_only_once() {
    let (mut cluster, text) = (ProductionCluster::start_three_nodes(1), "a value that is longer than its hash");
    cluster.propose(8000, Instance::DEFAULT, text);
    cluster.deliver_due();
    cluster.run(1);
    assert_eq!(
        cluster.lines("→ 8001"),
        [&format!("8000 → 8001 Batch(Offer 0.0 '{text}')"), "8000 → 8001 Batch(Chosen 0.0)"]
    );
    assert_eq!(cluster.nodes[&node(8001)].decided_count(), 1);

    // After a wipe, an acceptor may hold a different value in the same ballot. It must ignore a Chosen whose hash does
    // not match.
    let (mut paxos, instance, ballot) = (connected(Durable::default()), Instance::default(), ballot("0.0"));
    receive(&mut paxos, 8002, Message::Offer { instance: instance.clone(), ballot, value: value("B"), tag: 1 });
    receive(&mut paxos, 8001, Message::Chosen { instance, ballot, hash: xxhash_rust::xxh3::xxh3_128(b"A") });
    assert_eq!(paxos.decided_count(), 0);
}

#[test]
fn large_values_queue_and_small_ones_bypass_them() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    ["d", "c", "b", "a"].into_iter().for_each(|name| cluster.propose(8000, name, &"x".repeat(600_000)));
    cluster.propose(8000, "small", "x");
    assert_eq!(cluster.lines("runs"), ["8000 runs [d] 0.0", "8000 runs [c] 0.0", "8000 runs [small] 0.0"]);
    cluster.deliver_due();
    assert_eq!(cluster.nodes[&node(8000)].decided_count(), 5);
}
