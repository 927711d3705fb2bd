//! Default settings work with slow links and slow disks.

use std::thread;
use std::time::Duration;

use crate::support::cluster::{Cluster, THREE};
use crate::support::proxy::Proxy;

/// The two other nodes of three.
fn others(node: u32) -> [u32; 2] {
    [node % 3 + 1, (node + 1) % 3 + 1]
}

#[test]
fn a_leader_is_elected_when_links_become_slow() {
    let mut cluster = Cluster::new(3);
    cluster.start(&THREE, &THREE, &["--new", "--lab"]);
    cluster.put(1, "k", "old");
    let leader = cluster.leader(1);
    let [first, second] = others(leader);
    cluster.delay(first, second, 80);
    cluster.delay(second, first, 80);
    cluster.kill(&[leader]);
    cluster.put(first, "k", "new");
}

#[test]
fn a_cluster_works_with_round_trips_of_500_ms() {
    const ONE_WAY: Duration = Duration::from_millis(250);
    let mut cluster = Cluster::new(3);
    let proxies = THREE.map(|node| {
        Proxy::start(cluster.address(node), |_, forward| {
            thread::sleep(ONE_WAY);
            forward().inspect(|_| thread::sleep(ONE_WAY))
        })
    });
    cluster.proxies = THREE.into_iter().zip(proxies.iter().map(|proxy| proxy.address.clone())).collect();
    cluster.start(&THREE, &THREE, &["--new"]);
    assert_works_across_a_failover(&mut cluster);
}

#[cfg(target_os = "linux")]
#[test]
fn a_cluster_works_with_syncs_of_500_ms() {
    if !crate::support::tools::has_strace() {
        return;
    }
    // Creating a database takes many syncs.
    let mut cluster = Cluster::bootstrap(3, &THREE);
    cluster.put(1, "k", "older");
    cluster.wait_until_equal(&THREE);
    cluster.kill(&THREE);
    // With -D the node is the child process, and so the one that is killed.
    let strace = "strace -D -f -qq -o /dev/null -e trace=fdatasync,fsync -e inject=fdatasync,fsync:delay_exit=500000";
    cluster.wrapper = strace.split(' ').map(str::to_owned).collect();
    cluster.start(&THREE, &THREE, &[]);
    assert_works_across_a_failover(&mut cluster);
}

/// The three kinds of calls run concurrently to keep the test short.
fn assert_works_across_a_failover(cluster: &mut Cluster) {
    thread::scope(|scope| {
        scope.spawn(|| assert_eq!(cluster.propose(1, "i", "old"), "old"));
        scope.spawn(|| cluster.write_register(2, "r", "old"));
        cluster.put(3, "k", "old");
    });
    let leader = cluster.leader(3);
    cluster.kill(&[leader]);
    let [first, second] = others(leader);
    thread::scope(|scope| {
        scope.spawn(|| assert_eq!(cluster.propose(first, "j", "new"), "new"));
        scope.spawn(|| assert_eq!(cluster.read_register(second, "r").as_deref(), Some("old")));
        scope.spawn(|| assert_eq!(cluster.get(first, "k").as_deref(), Some("old")));
        cluster.put(second, "other", "new");
    });
}
