//! Only an operator creates a cluster.

use super::adapter::HostCluster;
use super::lifecycle::has_one_key;
use super::*;

const THREE: [u32; 3] = [1, 2, 3];

fn empty_nodes() -> HostCluster {
    let mut cluster = HostCluster::empty(1);
    THREE.into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster
}

#[track_caller]
fn assert_none_bootstraps(cluster: &mut HostCluster) {
    cluster.run(500);
    assert!(cluster.nodes.values().all(|host| !host.has_bootstrapped()));
}

#[test]
pub(crate) fn members_whose_disks_are_not_mounted_wait() {
    let mut cluster = HostCluster::of(&THREE, 1);
    assert!(cluster.put(1, "acknowledged"));
    let disks = cluster.disks.clone();
    THREE.into_iter().for_each(|id| cluster.wipe(id));
    THREE.into_iter().for_each(|id| cluster.boot(id, &THREE));
    assert_none_bootstraps(&mut cluster);
    THREE.into_iter().for_each(|id| cluster.replace_disk(node(id), disks[&node(id)].clone()));
    THREE.into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster.until("the key", |cluster| THREE.iter().all(|id| has_one_key(cluster, *id)));
}

#[test]
fn one_request_makes_every_node_an_initial_member() {
    let mut cluster = empty_nodes();
    cluster.boot(4, &[1]);
    cluster.run(300);
    cluster.init(2);
    assert!(cluster.put(1, "first"));
    assert!(THREE.iter().all(|id| cluster.host(*id).has_bootstrapped()));
    assert!(!cluster.host(4).has_bootstrapped());
}

#[test]
fn a_request_fails_if_a_member_knows_of_a_cluster() {
    let mut cluster = HostCluster::of(&THREE, 1);
    cluster.stop(&THREE);
    [1, 2].into_iter().for_each(|id| cluster.wipe(id));
    THREE.into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster.init(1);
    assert_none_bootstraps(&mut cluster);
}

#[test]
fn a_request_needs_a_new_report_from_every_member_and_expires() {
    let mut cluster = empty_nodes();
    cluster.run(50);
    cluster.stop(&[3]);
    cluster.run(1);
    cluster.init(1);
    cluster.run(1000);
    assert_eq!(cluster.host(1).unconfirmed_contacts(), [node(3)]);
    cluster.boot(3, &THREE);
    assert_none_bootstraps(&mut cluster);
}

#[test]
fn a_request_fails_if_the_members_have_different_lists() {
    let mut cluster = empty_nodes();
    cluster.boot(1, &[1, 2]);
    THREE.into_iter().for_each(|id| cluster.init(id));
    assert_none_bootstraps(&mut cluster);
}

#[test]
pub(crate) fn an_invitation_is_for_one_process_and_an_interrupted_request_can_be_repeated() {
    let mut cluster = empty_nodes();
    cluster.init(1);
    cluster.until("the first member", |cluster| cluster.host(1).has_bootstrapped());
    [2, 3].into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster.run(500);
    assert!([2, 3].iter().all(|id| cluster.host(*id).recovery().is_blank()));
    cluster.init(2);
    assert!(cluster.put(3, "first"));
}
