//! Retired prefixes across downtime, recovery and restore.

use std::fs;

use serde_json::{Value as Json, json};
use synod::protocol::faults::{BAD_OPTION, RETIRED};

use super::{decide, decide_many, page, wait_for_decisions, write};
use crate::admin::backup::{back_up, restored};
use crate::support::nodes::{Nodes, fault};
use crate::support::shell::Shell;
use crate::support::wait_for;

#[track_caller]
fn assert_retired(nodes: &Nodes, node: usize) {
    wait_for("the node to vote", || nodes.status(node).memory.whole);
    wait_for_decisions(nodes, node, 1);
    wait_for("the files to go", || fs::read_dir(nodes.data_of(node).join("decided")).unwrap().count() == 1);
    for instance in ["job/7", "job/new"] {
        assert_eq!(fault(nodes.try_propose(node, "again", instance, 5000)).code, RETIRED.code);
        for read in ["local", "linearizable"] {
            assert_eq!(
                fault(nodes.client(node).call::<_, Json>("decided", &(instance, json!({ "read": read })))).code,
                RETIRED.code
            );
        }
    }
    assert_eq!(page(nodes, node, "", None, None).0, "jobs");
    assert_eq!(nodes.status(node).problems, []);
}

#[test]
fn an_instance_stays_retired_after_downtime_recovery_and_restore() {
    for mut nodes in [Nodes::production(3), Nodes::lab(3)] {
        write(&nodes, "kv.put", &("k", 1));
        decide(&nodes, "jobs", "kept");
        decide_many(&nodes, "job/", 300);
        wait_for_decisions(&nodes, 2, 301);
        nodes.kill(2);
        let ran = Shell::connect(nodes.ports.at(0)).commands(["retire job/"]);
        assert!(ran.success()[0].starts_with("The prefix 'job/' is retired"), "{}", ran.stdout);
        assert_eq!(fault(nodes.try_propose(1, "at once", "job/new", 5000)).code, RETIRED.code);
        nodes.start(2);
        nodes.all().for_each(|node| assert_retired(&nodes, node));

        nodes.kill_all();
        nodes.start(0);
        assert_retired(&nodes, 0);
        fs::remove_dir_all(nodes.data_of(2)).unwrap();
        nodes.start_stopped_nodes();
        assert_retired(&nodes, 2);

        // Take the backup in a later second than the decision, so that their timestamps differ.
        let file = |nodes: &Nodes| fs::read_to_string(nodes.data_of(1).join("decided/jobs.txt")).ok();
        wait_for("the next second", || file(&nodes).is_some_and(|line| !line.starts_with(&synod_store::local_time())));
        let backup = nodes.data().join("backup");
        back_up(&nodes, &backup);
        let new = restored(&backup);
        new.all().for_each(|node| assert_retired(&new, node));
        wait_for("the restored file", || file(&new).is_some());
        assert_eq!(file(&new), file(&nodes));
    }
}

#[test]
fn an_invalid_prefix_retires_nothing() {
    let nodes = Nodes::production(1);
    for prefix in ["", "d", "default", "a\nb", &"x".repeat(81)] {
        assert_eq!(fault(nodes.client(0).call::<_, Json>("retire", &(prefix,))).code, BAD_OPTION.code, "{prefix}");
    }
    decide(&nodes, "default", "x");
}
