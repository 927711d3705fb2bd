//! The transitions in the table of [`State`].

use super::State::{Empty, Recovering, Repairing, Voting};
use super::adapter::HostCluster;
use super::progress::cluster_with_unsent_entry;
use super::*;

/// Starts a node of a cluster of two, and returns the states through which it passes until it votes.
fn states_after_boot(cluster: &mut HostCluster, id: u32) -> Vec<State> {
    cluster.adapter.delay = (2, 0);
    cluster.boot(id, &[1, 2]);
    cluster.init(2);
    let mut states = Vec::new();
    cluster.until("vote", |cluster| {
        states.push(cluster.host(id).state());
        cluster.votes(id)
    });
    states.dedup();
    states
}

#[test]
fn node_follows_the_documented_state_transitions() {
    let mut cluster = HostCluster::empty(1);
    cluster.boot(2, &[1, 2]);
    assert_eq!(states_after_boot(&mut cluster, 1), [Empty, Voting], "bootstrap");
    cluster.run(300);
    let backup = cluster.disks[&node(1)].clone();
    assert_eq!(states_after_boot(&mut cluster, 1), [Voting], "restart");
    assert!(cluster.put(2, "value"));
    cluster.run(50);
    cluster.stop(&[1]);
    cluster.corrupt(1, 1..=1);
    assert_eq!(states_after_boot(&mut cluster, 1), [Repairing, Voting], "corrupt entry");
    cluster.run(50);
    cluster.replace_disk(node(1), backup);
    assert_eq!(states_after_boot(&mut cluster, 1), [Voting], "rollback, not yet detected");
    cluster.until("detection", |cluster| cluster.host(1).state() == Recovering);
    cluster.until("readmission", |cluster| cluster.votes(1));
    cluster.wipe(1);
    assert_eq!(states_after_boot(&mut cluster, 1), [Empty, Recovering, Voting], "wipe");

    let (mut cluster, leader) = cluster_with_unsent_entry(&[1, 2]);
    let end = cluster.log(leader).durable().length();
    cluster.stop(&[leader]);
    cluster.corrupt(leader, end..=end);
    cluster.adapter.is_lost = None;
    assert_eq!(
        states_after_boot(&mut cluster, leader),
        [Repairing, Recovering, Voting],
        "corrupt entry without a copy"
    );
}

/// A deposed leader would pause for at least `answer_ticks` before it stands again.
#[test]
fn the_election_of_a_restart_waits_for_no_timer() {
    let mut cluster = HostCluster::of(&[1, 2, 3], 1);
    cluster.adapter.delay = (0, 0);
    let leader = |cluster: &HostCluster, id| cluster.host(id).strong().unwrap().leader();
    for _ in 0..3 {
        cluster.run(50);
        let before = leader(&cluster, 3);
        cluster.step(node(3), Host::restart_agreement);
        cluster.run(crate::bully::Options::default().answer_ticks - 1);
        let after = leader(&cluster, 3);
        assert!(after > before && [1, 2].iter().all(|&id| leader(&cluster, id) == after), "{before:?}, {after:?}");
    }
}
