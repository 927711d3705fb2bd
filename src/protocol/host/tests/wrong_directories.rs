//! Members that start on empty directories by mistake lose nothing, unless they are readmitted there.

use super::adapter::HostCluster;
use super::lifecycle::has_one_key;
use super::*;
use crate::log::members::Change;
use crate::recovery::Message::{Memory, Remember, Told};

const THREE: [u32; 3] = [1, 2, 3];
const FIVE: [u32; 5] = [1, 2, 3, 4, 5];

fn cluster_with_data(members: &[u32]) -> HostCluster {
    let mut cluster = HostCluster::of(members, 1);
    assert!(cluster.put(1, "acknowledged"));
    cluster.run(50);
    cluster
}

/// Runs stopped nodes on empty directories for a while, and then on their own again.
#[track_caller]
fn assert_mistake_is_harmless(mut cluster: HostCluster, mistaken: &[u32], members: &[u32]) {
    let disks = cluster.disks.clone();
    mistaken.iter().for_each(|id| cluster.wipe(*id));
    mistaken.iter().for_each(|id| cluster.boot(*id, members));
    cluster.run(300);
    cluster.stop(mistaken);
    mistaken.iter().for_each(|id| cluster.replace_disk(node(*id), disks[&node(*id)].clone()));
    mistaken.iter().for_each(|id| cluster.boot(*id, members));
    cluster.run(300);
    assert!(members.iter().all(|id| cluster.votes(*id) && has_one_key(&cluster, *id)), "{mistaken:?} of {members:?}");
}

/// After the short outages, the survivors have not noticed the crashes yet.
#[test]
pub(crate) fn a_majority_loses_nothing() {
    for (members, mistaken) in [(&THREE[..], &[1, 2][..]), (&THREE, &[2, 3]), (&FIVE, &[1, 2, 3])] {
        for outage_ticks in [200, 20, 0] {
            let mut cluster = cluster_with_data(members);
            cluster.stop(mistaken);
            cluster.run(outage_ticks);
            assert_mistake_is_harmless(cluster, mistaken, members);
        }
    }
}

/// Node 2 is running, but cannot readmit node 1: its own recovery needs node 1's real directory.
#[test]
pub(crate) fn a_recovering_peer_cannot_readmit() {
    let mut cluster = cluster_with_data(&THREE);
    cluster.adapter.is_lost = Some(|message| matches!(message, Message::Recovery(Told(it)) if it.page.is_some()));
    cluster.wipe(2);
    cluster.boot(2, &THREE);
    cluster.until("a saved loss", |cluster| cluster.host(3).identity().incarnations.contains_key(&node(2)));
    cluster.stop(&[1]);
    cluster.adapter.is_lost = None;
    assert_mistake_is_harmless(cluster, &[1], &THREE);
}

#[test]
fn a_survivor_that_lags_defers_wipes_too() {
    let mut cluster = cluster_with_data(&FIVE);
    cluster.stop(&[4]);
    assert!(cluster.put(1, "missed"));
    cluster.stop(&[1, 2, 3]);
    cluster.run(200);
    cluster.boot(4, &FIVE);
    cluster.run(50);
    assert!(cluster.log(4).durable().length() < cluster.log(5).durable().length());
    assert_mistake_is_harmless(cluster, &[1, 2, 3], &FIVE);
}

#[test]
fn a_learner_defers_wipes_too() {
    for mistaken in [[1, 2], [2, 3]] {
        let mut cluster = cluster_with_data(&THREE);
        cluster.boot(4, &THREE);
        cluster.call(1, ClientRequest::Change(Change::Learn { node: node(4), address: "".into() })).applied().unwrap();
        cluster.run(50);
        cluster.stop(&mistaken);
        assert_mistake_is_harmless(cluster, &mistaken, &[1, 2, 3, 4]);
    }
}

/// Node 1 saves the wipe of node 2 before it learns of its own.
#[test]
pub(crate) fn an_empty_node_cannot_relay_a_wipe() {
    let mut cluster = cluster_with_data(&THREE);
    cluster.stop(&[1, 2]);
    [1, 2].into_iter().for_each(|id| cluster.wipe(id));
    cluster.boot(2, &THREE);
    cluster.run(50);
    cluster.adapter.is_lost = Some(|message| matches!(message, Message::Recovery(Memory { .. } | Remember { .. })));
    cluster.boot(1, &THREE);
    cluster.run(50);
    assert!(cluster.host(1).recovery().is_blank() && cluster.host(1).identity().incarnations.contains_key(&node(2)));
    assert!(cluster.host(3).identity().incarnations.is_empty());
}

#[test]
fn a_learner_catches_up_after_all_members_have_replaced_their_disks() {
    let mut cluster = HostCluster::of(&THREE, 1);
    cluster.boot(4, &THREE);
    cluster.call(1, ClientRequest::Change(Change::Learn { node: node(4), address: "".into() })).applied().unwrap();
    cluster.run(50);
    cluster.stop(&[4]);
    for id in THREE {
        cluster.wipe(id);
        cluster.boot(id, &THREE);
        cluster.run(300);
        assert!(cluster.votes(id));
    }
    assert!(cluster.put(1, "missed"));
    cluster.boot(4, &THREE);
    cluster.until("catch-up", |cluster| has_one_key(cluster, 4));
}
