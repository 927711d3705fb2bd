//! The addresses in the start options are only contacts; they never define the membership.

use serde_json::json;

use crate::support::cluster::{Cluster, THREE};
use crate::support::wait_for;

const MEMBERS: [u32; 3] = [2, 3, 4];

/// Creates a cluster in which node 4 has joined through node 1, and has then replaced node 1.
fn cluster_with_a_replaced_member() -> Cluster {
    let mut cluster = Cluster::bootstrap(4, &THREE);
    cluster.put(1, "k", "old");
    assert_eq!(cluster.propose(1, "i", "old"), "old");
    cluster.start(&[4], &[1], &["--join"]);
    cluster.add(2, 4);
    cluster.remove(2, 1);
    cluster.wipe(&[1]);
    cluster.wait_for_handoff(&MEMBERS);
    cluster
}

#[test]
fn a_member_restarts_with_any_contacts() {
    let mut cluster = cluster_with_a_replaced_member();
    let id = cluster.id(&MEMBERS);
    for contacts in [&THREE[..], &MEMBERS, &[3]] {
        for flags in [&[][..], &["--join"]] {
            // Restart an initial member and one that joined later; the majority needs them.
            let (restarted, case) = ([2, 4], format!("{contacts:?} {flags:?}"));
            cluster.kill(&restarted);
            cluster.start(&restarted, contacts, flags);
            cluster.put(2, "k", &case);
            assert_eq!(cluster.get(4, "k").as_ref(), Some(&case));
            for node in restarted {
                assert_eq!(cluster.propose(node, "i", "new"), "old", "{case}");
                let status = cluster.status(node);
                assert_eq!(
                    (&status["initial_members"], &status["founders"]),
                    (&json!(THREE), &json!(MEMBERS)),
                    "{case}"
                );
            }
            assert_eq!(cluster.id(&MEMBERS), id, "{case}");
        }
    }
}

#[test]
fn the_members_find_a_wiped_member_whose_contacts_are_gone() {
    let mut cluster = cluster_with_a_replaced_member();
    cluster.wipe(&[4]);
    cluster.start(&[4], &[1], &["--join"]);
    cluster.wait_until_voting(&[4]);
    cluster.kill(&[2]);
    assert_eq!(cluster.get(4, "k").as_deref(), Some("old"));
    assert_eq!(cluster.propose(4, "i", "new"), "old");
    assert_eq!(cluster.propose(4, "j", "new"), "new");
}

#[test]
fn adding_a_member_warns_if_an_existing_member_has_no_contacts() {
    let mut cluster = Cluster::bootstrap(3, &[1]);
    cluster.put(1, "k", "old");
    assert_eq!(cluster.status(1)["members_without_contacts"], json!([]));
    cluster.start(&[2, 3], &[1], &["--join"]);
    let added = cluster.add(1, 2);
    let warning = added["warning"].as_str().unwrap_or_else(|| panic!("{added}"));
    assert!(warning.contains('1') && added["message"].as_str().unwrap().contains(warning), "{added}");
    let wait_until_reported = |cluster: &Cluster, nodes: &[u32]| {
        let is_reported = |node| cluster.status(node)["members_without_contacts"] == json!(nodes);
        wait_for("the members without contacts", || is_reported(1) && is_reported(2));
    };
    wait_until_reported(&cluster, &[1]);

    cluster.terminate(1);
    cluster.start(&[1], &[1, 2], &[]);
    wait_until_reported(&cluster, &[]);
    let added = cluster.add(1, 3);
    assert!(added.get("warning").is_none(), "{added}");
}

#[test]
fn sole_remaining_member_serves_after_an_immediate_restart() {
    // The commit index is saved periodically, which may happen just before the stop.
    for _ in 0..2 {
        let mut cluster = Cluster::bootstrap(2, &[1, 2]);
        cluster.put(1, "k", "old");
        let stays = cluster.leader(1);
        cluster.remove(stays, 3 - stays);
        cluster.kill(&[3 - stays]);
        cluster.terminate(stays);
        cluster.start(&[stays], &[1, 2], &[]);
        cluster.put(stays, "other", "new");
        assert_eq!(cluster.get(stays, "k").as_deref(), Some("old"));
    }
}

#[test]
fn a_node_that_lost_its_cluster_file_does_not_treat_contacts_as_members() {
    let mut cluster = Cluster::bootstrap(3, &THREE);
    cluster.put(1, "k", "old");
    assert_eq!(cluster.get(1, "k").as_deref(), Some("old"));
    cluster.kill(&THREE);
    std::fs::remove_file(cluster.data(1).join("cluster")).unwrap();
    cluster.start(&[1], &[1], &[]);
    cluster.assert_no_read(1, "k", std::time::Duration::from_millis(1500));
    cluster.start(&[2, 3], &THREE, &[]);
    cluster.wait_until_voting(&[1]);
    assert_eq!(cluster.status(1)["initial_members"], json!(THREE));
}

#[test]
fn nodes_with_the_same_options_bootstrap_if_listed_and_otherwise_wait_to_be_added() {
    let mut cluster = Cluster::new(3);
    cluster.start(&[1, 2, 3], &[1, 2], &["--join-if-unlisted"]);
    cluster.init(1);
    cluster.put(1, "k", "kept");
    cluster.add(1, 3);
    assert_eq!(cluster.get(3, "k").as_deref(), Some("kept"));
}
