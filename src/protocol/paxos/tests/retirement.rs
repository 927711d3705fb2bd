//! Retired prefixes.

use std::ops::Bound::Unbounded;

use super::production::{ProductionCluster, connected, receive, request, sent_to, start, turn};
use super::*;

#[test]
fn a_node_that_has_missed_a_retirement_cannot_choose_a_second_value() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    cluster.crash(node(8002));
    for name in ["a", "b/1", "b/2", "b/\u{10ffff}!", "b0"] {
        cluster.propose(8000, name, "A");
    }
    cluster.run(20);
    cluster.step(node(8000), |paxos, out| paxos.send_retired(RequestId(9), "b/".parse().unwrap(), 500, out));
    let listed = cluster.nodes[&node(8000)].decisions_from(Unbounded).map(|known| known.instance.to_string());
    assert!(listed.eq(["a", "b0"]));
    cluster.run(50);
    assert_eq!(cluster.lines("#9"), ["8000 answers #9: retired"]);
    cluster.crash(node(8001));
    [8001, 8002].into_iter().for_each(|id| cluster.start(node(id)));
    cluster.run(5);
    [8000, 8001].into_iter().for_each(|id| assert_eq!(cluster.nodes[&node(id)].byte_usage().used, 5));
    cluster.propose(8002, "b/never", "B");
    cluster.propose(8002, "b/1", "B");
    cluster.run(600);
    assert_eq!(cluster.lines("chosen 'B'"), [""; 0]);
    cluster.step(node(8002), |paxos, out| paxos.read(RequestId(9), "b/never".parse().unwrap(), 500, out));
    cluster.run(5);
    assert_eq!(cluster.lines("#9"), ["8002 answers #9: retired"]);
    assert_eq!(cluster.nodes[&node(8002)].instance_count(), 2);
}

#[test]
fn a_value_that_was_sent_before_the_retirement_has_an_unknown_outcome() {
    let mut paxos = connected(Durable::default());
    request(&mut paxos, "b/1", "sent");
    request(&mut paxos, "b/1", "queued");
    let done = shown(&turn(&mut paxos, |paxos, out| paxos.retire(&"b/".parse().unwrap(), out)));
    assert_eq!(
        done,
        [
            "saves retirement of b/",
            "8000 answers #1: unknown since 0.0, silent: no node (1 attempt)",
            "8000 answers #1: retired"
        ]
    );
}

#[test]
fn a_read_at_a_node_that_has_missed_a_retirement_does_not_return_the_old_value() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    let read = |cluster: &mut ProductionCluster| {
        cluster.output.clear();
        cluster.step(node(8002), |paxos, out| paxos.read(RequestId(9), "b/1".parse().unwrap(), 500, out));
        cluster.deliver_due();
    };
    cluster.propose(8000, "b/1", "A");
    cluster.run(20);
    read(&mut cluster);
    assert_eq!(cluster.lines("#9: chosen 'A'").len(), 1);
    cluster.crash(node(8002));
    cluster.step(node(8000), |paxos, out| paxos.send_retired(RequestId(8), "b/".parse().unwrap(), 500, out));
    cluster.run(50);
    cluster.start(node(8002));
    assert_eq!(cluster.nodes[&node(8002)].decided_count(), 1);
    read(&mut cluster);
    assert_eq!(cluster.lines("#9"), ["8002 answers #9: retired"]);
}

#[test]
fn prepare_response_reports_missed_retirement() {
    let [mut proposer, mut acceptor] = [8000, 8001].map(|id| start(id, Durable::default(), 1));
    turn(&mut acceptor, |paxos, out| paxos.retire(&"b/".parse().unwrap(), out));
    let prepare = sent_to(8001, &request(&mut proposer, "b/1", "A")).next().unwrap().clone();
    let on_the_wire = sent_to(8000, &receive(&mut acceptor, 8000, prepare.clone())).next().unwrap().answer();
    let done = receive(&mut proposer, 8001, prepare.understand(on_the_wire).unwrap());
    assert_eq!(shown(&done), ["saves retirement of b/", "8000 answers #1: retired"]);
}
