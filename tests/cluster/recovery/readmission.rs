//! A node that has lost state never trusts its local view of the membership.

use std::time::Duration;

use serde_json::json;
use synod::api::Wrote;

use crate::support::cluster::{Cluster, THREE, within};
use crate::support::wait_for;

/// How long the test checks that no read is served. This is longer than a readmission and an election take on loopback.
const WINDOW: Duration = Duration::from_millis(1500);

#[test]
fn a_wiped_joiner_does_not_treat_its_contacts_as_the_membership() {
    let mut cluster = Cluster::bootstrap(5, &THREE);
    cluster.put(1, "k", "old");
    cluster.start(&[4, 5], &[1], &["--join"]);
    wait_for("the joiners to be ready", || cluster.log_status(4).votes && cluster.log_status(5).votes);
    cluster.kill(&[1]);
    cluster.add(2, 4);
    cluster.add(2, 5);
    cluster.get(3, "k");
    cluster.kill(&[3]);
    cluster.put(2, "k", "acknowledged");
    cluster.kill(&[2, 5]);
    cluster.wipe(&[4]);

    // Three of five nodes run, but none has the write. Node 4's contact knows only the initial members.
    cluster.start(&[1, 3], &THREE, &[]);
    cluster.start(&[4], &[1], &["--join"]);
    cluster.assert_no_read(3, "k", WINDOW);

    cluster.start(&[2], &THREE, &[]);
    cluster.start(&[5], &[1], &["--join"]);
    cluster.wait_until_voting(&[4]);
    assert_eq!(cluster.get(3, "k").as_deref(), Some("acknowledged"));
}

#[test]
fn a_corrupt_entry_does_not_hide_later_members_from_a_wiped_node() {
    let mut cluster = Cluster::bootstrap(5, &THREE);
    let early = cluster.put(1, "k", "old").counter;
    cluster.start(&[4, 5], &THREE, &["--join"]);
    cluster.add(1, 4);
    cluster.add(1, 5);
    cluster.wait_until_equal(&[1, 2, 3, 4, 5]);
    cluster.kill(&[2, 3]);
    cluster.put(1, "k", "acknowledged");
    cluster.kill(&[4, 5]);
    cluster.wipe(&[1]);
    cluster.corrupt(3, early);

    // Node 1 contacts node 3, whose intact log prefix lists three members, and then node 2. Two of five are no
    // majority.
    cluster.start(&[3, 1], &THREE, &[]);
    within(Duration::from_millis(700), || cluster.log_status(1).votes);
    cluster.kill(&[3]);
    cluster.start(&[2], &THREE, &[]);
    within(Duration::from_millis(700), || cluster.log_status(1).votes);
    cluster.start(&[3], &THREE, &[]);
    cluster.assert_no_read(2, "k", WINDOW);

    cluster.start(&[4, 5], &THREE, &["--join"]);
    cluster.wait_until_voting(&THREE);
    assert_eq!(cluster.get(2, "k").as_deref(), Some("acknowledged"));
}

#[test]
fn the_first_node_of_a_grown_cluster_rejoins_after_a_wipe() {
    let mut cluster = Cluster::bootstrap(3, &[1]);
    cluster.start(&[2, 3], &[1], &["--join"]);
    cluster.add(1, 2);
    cluster.add(1, 3);
    cluster.put(1, "k", "acknowledged");
    cluster.wait_until_equal(&THREE);
    let assert_rejoins = |cluster: &Cluster| {
        assert_eq!(cluster.get(1, "k").as_deref(), Some("acknowledged"));
        cluster.wait_until_voting(&[1]);
    };

    // Restart it with its original options, which list only itself.
    cluster.wipe(&[1]);
    cluster.put(2, "other", "x");
    cluster.start(&[1], &[1], &[]);
    assert_rejoins(&cluster);

    cluster.terminate(1);
    cluster.start(&[1], &THREE, &[]);
    assert_rejoins(&cluster);

    // Restart it with the current members as contacts, while they are unreachable.
    cluster.wipe(&[1]);
    cluster.signal(&[2, 3], "STOP");
    cluster.start(&[1], &THREE, &[]);
    cluster.assert_no_read(1, "k", WINDOW);
    let wrote = cluster.call::<Wrote>(1, "kv.put", &("other", "y", json!({ "deadline_ms": 200 })));
    assert!(wrote.is_err(), "{wrote:?}");
    cluster.signal(&[2, 3], "CONT");
    assert_rejoins(&cluster);
}
