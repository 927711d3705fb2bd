//! State transfer and the repair of corrupt entries.

use serde::de::IgnoredAny;
use serde_json::json;
use synod::api::Wrote;

use crate::support::cluster::{Cluster, THREE};
use crate::support::wait_for;

#[test]
fn a_state_transfer_survives_elections() {
    const VALUES: usize = 30;
    let (two, value) = ([1, 2], "x".repeat(270_000));
    let mut cluster = Cluster::new(2);
    cluster.start(&two, &two, &["--new", "--lab"]);
    (0..VALUES).for_each(|number| _ = cluster.put(2, &format!("k{number}"), &value));
    cluster.wipe(&[1]);
    wait_for("node 2 to step down", || cluster.log_status(2).leader.is_none());
    // The transfer outlasts the elections that node 2 starts meanwhile.
    cluster.delay(2, 1, 40);
    cluster.start(&[1], &two, &["--lab"]);
    cluster.put(2, "k", "new");
    assert!(cluster.get(1, "k0") == Some(value));
}

#[test]
fn log_repair_skips_a_dead_peer() {
    let five = [1, 2, 3, 4, 5];
    let mut cluster = Cluster::bootstrap(5, &five);
    let slot = cluster.put(5, "k", "old").counter;
    cluster.retry::<IgnoredAny>(5, "cluster.transfer", &(5,));
    cluster.put(5, "k", "newer");
    cluster.wait_until_equal(&five);
    cluster.kill(&[1, 3]);
    cluster.corrupt(1, slot);
    cluster.start(&[1], &five, &[]);
    cluster.wait_until_voting(&[1]);
    cluster.kill(&[2]);
    cluster.put(5, "other", "x");
    assert_eq!(cluster.get(1, "k").as_deref(), Some("newer"));
}

#[test]
fn three_nodes_with_different_corrupt_entries_in_one_row_recover() {
    let mut cluster = Cluster::bootstrap(3, &THREE);
    cluster.put(1, "k", "old");
    let put = |number| json!({ "methodName": "kv.put", "params": [format!("k{number}"), format!("value {number}")] });
    let puts: Vec<_> = (0..40).map(put).collect();
    let wrote: Vec<(Wrote,)> = cluster.retry(cluster.leader(1), "system.multicall", &(puts,));
    cluster.wait_until_equal(&THREE);
    cluster.kill(&THREE);

    // Group commit decides where rows begin, so look for three slots that share a row on every node.
    let slots: Vec<u64> = wrote.iter().map(|(wrote,)| wrote.counter).collect();
    let share_a_row =
        |slots: &&[u64]| THREE.iter().all(|&node| cluster.row(node, slots[0]) == cluster.row(node, slots[2]));
    let slots = slots.windows(3).find(share_a_row).expect("a multicall is committed in batches");
    THREE.iter().zip(slots).for_each(|(&node, &slot)| cluster.corrupt(node, slot));
    cluster.start(&THREE, &THREE, &[]);
    cluster.wait_until_voting(&THREE);
    for (number, node) in (0..40).zip(THREE.into_iter().cycle()) {
        assert_eq!(cluster.get(node, &format!("k{number}")), Some(format!("value {number}")));
    }
    for node in THREE {
        assert!(cluster.data(node).join("quarantine-1.db").exists(), "node {node} found nothing corrupt");
    }
}
