//! The reported transitions, and manual timeouts.

use super::super::{Bully, Cause, Change, Options};
use super::adapter::BullyCluster;
use crate::testing::cluster::node;

/// Five nodes that follow 8004.
fn settled(textbook: bool) -> BullyCluster {
    let mut cluster = BullyCluster::create(5, Options::default(), 1);
    cluster.start_all();
    cluster.run(50);
    cluster.step(node(8000), |bully, out| bully.set_textbook(textbook, out));
    cluster.run(150);
    cluster.adapter.transitions.clear();
    cluster
}

fn reported(cluster: &BullyCluster, id: u32) -> Vec<(Change, Option<Cause>)> {
    let own = cluster.adapter.transitions.iter().filter(|(by, _)| *by == node(id));
    own.map(|(_, transition)| (transition.change, transition.cause)).collect()
}

#[test]
fn a_node_that_saw_its_leader_exit_does_not_report_following_it() {
    let mut cluster = settled(false);
    cluster.kill(node(8004), true);
    // The other nodes still vouch for the leader.
    cluster.disconnect(node(8000), node(8004));
    cluster.run(10);
    assert_eq!(reported(&cluster, 8000), [(Change::Looks, Some(Cause::Exited(node(8004))))]);
    cluster.run(100);
    assert_eq!(reported(&cluster, 8003)[0], (Change::Looks, Some(Cause::Silent(node(8004)))));
    assert_eq!(reported(&cluster, 8000).last(), Some(&(Change::Follows, None)));
}

#[test]
fn a_requested_election_is_no_loss_of_the_leader() {
    let mut cluster = settled(false);
    cluster.elect(node(8003));
    cluster.run(100);
    assert_eq!(reported(&cluster, 8003), [(Change::Stands, Some(Cause::Requested)), (Change::Follows, None)]);
    assert_eq!(reported(&cluster, 8004), []);
}

#[test]
fn a_held_election_waits_for_each_timeout_to_be_fired() {
    let mut cluster = settled(true);
    for id in cluster.ids() {
        cluster.step(id, |bully, _| bully.hold_timeouts(6000, Vec::new()));
    }
    cluster.kill(node(8004), false);
    let (silent, challenged) = (Cause::Silent(node(8004)), Cause::Challenged(node(8002)));
    for (id, change, cause) in
        [(8002, Change::Stands, Some(silent)), (8003, Change::Stands, Some(challenged)), (8003, Change::Wins, None)]
    {
        cluster.step(node(id), Bully::fire_timeout);
        cluster.run(300);
        assert_eq!(reported(&cluster, id), [(change, cause)]);
        assert_eq!(std::mem::take(&mut cluster.adapter.transitions).len(), 1);
    }
}

#[test]
fn a_hold_expires() {
    for textbook in [false, true] {
        let mut cluster = settled(textbook);
        for id in cluster.ids() {
            cluster.step(id, |bully, _| bully.hold_timeouts(300, Vec::new()));
        }
        cluster.kill(node(8004), false);
        cluster.run(290);
        assert_eq!(cluster.adapter.transitions, []);
        cluster.run(300);
        assert_eq!(cluster.coordinator(node(8000)).map(|epoch| epoch.node), Some(node(8003)));
    }
}
