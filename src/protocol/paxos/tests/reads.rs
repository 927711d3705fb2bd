//! Linearizable reads of an instance.

use super::production::ProductionCluster;
use super::*;

fn read(cluster: &mut ProductionCluster, id: u32) {
    cluster.output.clear();
    cluster.step(node(id), |paxos, out| paxos.read(RequestId(9), Instance::default(), 10, out));
    cluster.deliver_due();
}

#[test]
pub(crate) fn a_read_finds_a_chosen_value_that_no_running_node_has_learned() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    cluster.propose(8000, Instance::DEFAULT, "A");
    cluster.deliver_due();
    cluster.crash(node(8000));
    read(&mut cluster, 8001);
    assert_eq!(cluster.lines("answers"), ["8001 answers #9: chosen 'A' in 1.8001 (another's, 0 attempts)"]);
}

#[test]
fn read_reports_undecided_only_with_an_intact_majority_and_stores_nothing() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    cluster.crash(node(8000));
    read(&mut cluster, 8001);
    assert_eq!(cluster.lines("answers"), ["8001 answers #9: undecided"]);
    assert!(cluster.nodes.values().all(|paxos| paxos.instance_count() == 0));
    cluster.step(node(8002), |paxos, _| paxos.set_recovering(true));
    read(&mut cluster, 8001);
    cluster.run(10);
    assert_eq!(cluster.lines("answers"), ["8001 answers #9: unavailable, silent: 8000 8002 (0 attempts)"]);
}
