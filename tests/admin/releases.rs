//! A backup, export or import refuses a cluster of an unsupported release before it writes anything.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use super::old_node::OldNode;
use crate::support::nodes::SYNOD;
use crate::support::process::Ran;

#[test]
fn a_cluster_of_an_unsupported_release_is_refused_and_nothing_is_written() {
    let (node, home, work) = (OldNode::start(), TempDir::new().unwrap(), TempDir::new().unwrap());
    for (arguments, input, outcome) in [
        (&["backup", "state.backup"][..], "", "no backup was written"),
        (&["backup", "-"], "", "no backup was written"),
        (&["export"], "", "nothing was exported"),
        (&["import", "-"], "{\"key\": \"k\", \"value\": 1}\n", "nothing was imported"),
    ] {
        let mut command = Command::new(SYNOD);
        command.env_clear().env("HOME", home.path()).env("SYNOD_CONNECT", node.address());
        let ran = Ran::run(command.current_dir(work.path()).args(arguments), input);
        ran.assert_exit(1);
        ran.assert_stderr(&["runs Synod 0.1.0", outcome, "use the program of release 0.1.0, or upgrade the cluster"]);
        assert_eq!(ran.stdout, "", "{arguments:?}");
        assert_eq!(fs::read_dir(work.path()).unwrap().count(), 0, "{arguments:?}");
    }
}
