//! No fencing token or item ID is issued twice, whatever restart or recovery lies between.

use super::adapter::{HostAdapter, HostCluster};
use super::*;
use crate::service::command::{Action, Command};
use crate::service::reply::{LockStatus, Reply};

const THREE: [u32; 3] = [1, 2, 3];

fn write(cluster: &mut HostCluster, id: u32, action: Action<'_>) -> Reply {
    let command = Command { request: None, time_ms: 0, author: id, action }.encode();
    cluster.call(id, ClientRequest::Command { command, keyed: false }).applied().unwrap()
}

fn token(cluster: &mut HostCluster, id: u32, name: &str) -> u64 {
    match write(cluster, id, Action::LockTake { name, owner: "o", ttl_ms: 600_000, wait_ms: 0, token: None }) {
        Reply::Lock { standing: LockStatus::Held { token, .. }, .. } => token,
        other => panic!("{other:?}"),
    }
}

fn item(cluster: &mut HostCluster, id: u32) -> u64 {
    write(cluster, id, Action::QueuePut { name: "q", value: "<int>1</int>", fence: None }).wrote().unwrap().id.unwrap()
}

fn lab() -> HostCluster {
    let mut cluster = HostCluster::new(HostAdapter::lab(), [], 1);
    THREE.into_iter().for_each(|id| cluster.boot_as(true, id, &THREE));
    assert!(cluster.put(1, "v"));
    cluster
}

fn restart_all(cluster: &mut HostCluster, id: u32) {
    cluster.step(node(id), Host::restart);
    let generation = cluster.host(id).generation();
    cluster.until("restart", |cluster| cluster.nodes.values().all(|host| host.generation() == generation));
}

#[test]
pub(crate) fn a_lab_continues_counting_after_it_discards_all_state() {
    let mut cluster = lab();
    let (first, last_item) = (token(&mut cluster, 1, "a"), item(&mut cluster, 1));
    // The second generation issues nothing, and the numbers of the first outlast the processes.
    restart_all(&mut cluster, 1);
    restart_all(&mut cluster, 2);
    cluster.stop(&THREE);
    THREE.into_iter().for_each(|id| cluster.boot(id, &THREE));
    assert_eq!((first, token(&mut cluster, 3, "a")), (1, 2));
    assert!(item(&mut cluster, 3) > last_item);
}

/// Only the leader has applied the grant. One follower has its entry, and the other has missed it.
#[test]
pub(crate) fn a_lab_skips_a_token_that_only_a_stopped_leader_has_applied() {
    let mut cluster = lab();
    let leader = cluster.host(1).strong().unwrap().leader().unwrap().0.number();
    let followers: Vec<u32> = THREE.into_iter().filter(|id| *id != leader).collect();
    cluster.stop(&followers[..1]);
    let applied = cluster.log(followers[1]).durable().length();
    assert_eq!(token(&mut cluster, leader, "a"), 1);
    cluster.stop(&[leader, followers[1]]);
    cluster.disk_mut(node(followers[1])).log.committed = applied;
    followers.iter().for_each(|id| cluster.boot(*id, &THREE));
    restart_all(&mut cluster, followers[0]);
    assert_eq!(token(&mut cluster, followers[0], "a"), 2);
}

#[test]
pub(crate) fn a_forced_recovery_skips_the_numbers_of_lost_writes() {
    let mut cluster = HostCluster::of(&THREE, 1);
    assert!(cluster.put(1, "v"));
    cluster.run(50);
    cluster.stop(&[3]);
    cluster.run(200);
    let lost = (token(&mut cluster, 1, "a"), item(&mut cluster, 1));
    [1, 2].into_iter().for_each(|id| cluster.wipe(id));
    THREE.into_iter().for_each(|id| cluster.boot(id, &THREE));
    cluster.run(100);
    cluster.stop(&[2]);
    let disk = cluster.disk_mut(node(2));
    disk.give_up("now", 7).records.iter().for_each(|record| disk.apply(record));
    cluster.boot(2, &THREE);
    cluster.until("readmission", |cluster| THREE.into_iter().all(|id| cluster.votes(id)));
    assert!(token(&mut cluster, 3, "a") > lost.0);
    assert!(item(&mut cluster, 3) > lost.1 + 1_000_000);
}
