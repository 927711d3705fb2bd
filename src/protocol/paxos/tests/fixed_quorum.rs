//! The fixed quorum: of the nodes 8000, 8001 and 8002, the last two.

use super::fast_ballot::{ACCEPTS, REFUSES, acceptance, first_ballot, in_view, peer_with, response};
use super::production::{ProductionCluster, connected, turn};
use super::*;

fn raised_cluster() -> ProductionCluster {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    cluster.nodes.values_mut().for_each(Paxos::use_fixed_quorum);
    cluster
}

#[test]
fn two_of_three_nodes_choose_a_value_and_the_third_only_learns_it() {
    for proposer in [8000, 8001, 8002] {
        let mut cluster = raised_cluster();
        cluster.propose(proposer, Instance::DEFAULT, "A");
        cluster.deliver_due();
        let output = cluster.output.clone();
        assert!(output.contains("answers #1: chosen 'A' in 0.1 (yours, 1 attempt)"), "{output}");
        cluster.run(1);
        let mut saves = cluster.lines(" saves ");
        saves.sort();
        assert_eq!(saves, ["8001 saves acceptance 0.1 'A'", "8002 saves acceptance 0.1 'A'"]);
        assert!(cluster.nodes.values().all(|paxos| paxos.decided_count() == 1));
    }
}

#[test]
fn a_node_outside_the_quorum_may_be_down_or_far_away() {
    let mut cluster = raised_cluster();
    cluster.crash(node(8000));
    cluster.propose(8002, "a", "A");
    cluster.step(node(8002), |paxos, out| paxos.disconnected(node(8000), out));
    cluster.step(node(8002), |paxos, _| paxos.set_latencies(|peer| Some(if peer == node(8000) { 100 } else { 1 })));
    cluster.propose(8002, "b", "B");
    cluster.deliver_due();
    assert_eq!(
        cluster.lines("#"),
        [
            "8002 answers #1: chosen 'A' in 0.1 (yours, 1 attempt)",
            "8002 answers #2: chosen 'B' in 0.1 (yours, 1 attempt)"
        ]
    );
}

#[test]
fn a_late_or_distant_node_of_the_quorum_causes_classic_ballots() {
    let mut cluster = raised_cluster();
    cluster.paused.insert(node(8001));
    cluster.propose(8002, "a", "A");
    cluster.deliver_due();
    cluster.run(6);
    assert!(cluster.lines("#1").is_empty());
    cluster.run(1);
    assert_eq!(cluster.lines("#1"), ["8002 answers #1: chosen 'A' in 1.8002 (yours, 2 attempts)"]);
    assert_eq!(first_ballot(cluster.nodes.get_mut(&node(8002)).unwrap(), "b"), "1.8002");

    let mut paxos = connected(Durable::default());
    paxos.use_fixed_quorum();
    paxos.set_latencies(|peer| Some(if peer == node(8002) { 100 } else { 1 }));
    assert_eq!(first_ballot(&mut paxos, "a"), "1.8000");
}

#[test]
pub(crate) fn a_node_outside_the_quorum_accepts_only_offers_to_all_acceptors() {
    let mut paxos = connected(Durable::default());
    assert_eq!(response(&mut paxos, "0.1"), [REFUSES]);
    assert_eq!(response(&mut paxos, "0.0"), ["saves acceptance 0.0 'A'", ACCEPTS]);
}

/// Node 8000 has accepted 'B' before the cluster version was raised, and runs phase 1 with one node of the quorum.
#[test]
fn a_value_of_the_fixed_quorum_outranks_an_earlier_offer_to_all_acceptors() {
    let mut cluster = raised_cluster();
    cluster.crash(node(8000));
    cluster.write(node(8000), acceptance("0.0", "B"), true);
    cluster.propose(8002, Instance::DEFAULT, "A");
    cluster.deliver_due();
    cluster.crash(node(8002));
    cluster.start(node(8000));
    cluster.propose(8000, Instance::DEFAULT, "B");
    cluster.deliver_due();
    assert_eq!(cluster.lines("#2"), ["8000 answers #2: chosen 'A' in 1.8000 (another's, 1 attempt)"]);
}

#[test]
pub(crate) fn only_the_fixed_quorum_copies_its_acceptances_of_the_current_view() {
    let with_lower_ids = Members::new([7000, 8000, 8001].map(node)).unwrap();
    let joint = Configuration { members: members(3), previous: Some(members(2)) };
    let table: [(Configuration, &str, bool); 5] = [
        (members(3).into(), "0.8", false),
        (members(3).into(), "0.7", true),
        (members(3).into(), "0.1", true),
        (with_lower_ids.into(), "0.8", true),
        (joint, "0.6", true),
    ];
    for (acceptors, of, copies) in table {
        let mut paxos = in_view(7, acceptors.clone());
        turn(&mut paxos, |paxos, out| paxos.inherit(&Instance::default(), &peer_with(of, "A"), out));
        assert_eq!(paxos.state(&Instance::default()).unwrap().accepted.is_some(), copies, "{of} with {acceptors:?}");
    }
}

#[test]
fn a_busy_proposer_sends_its_commits_every_five_ticks() {
    let mut cluster = raised_cluster();
    cluster.propose(8002, "a", "A");
    cluster.deliver_due();
    cluster.paused.insert(node(8001));
    cluster.propose(8002, "b", "B");
    cluster.run(3);
    assert_eq!(cluster.nodes[&node(8000)].decided_count(), 0);
    cluster.run(1);
    assert_eq!(cluster.nodes[&node(8000)].decided_count(), 1);
}
