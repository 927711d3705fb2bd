//! A lab refuses the directories of production nodes, and changes nothing in them.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::support::nodes::Nodes;
use crate::support::process::Ran;
use crate::support::shell::Shell;

/// The mode and the content of everything below a directory.
fn tree(dir: &Path) -> BTreeMap<PathBuf, (u32, Vec<u8>)> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(tree(&path));
        }
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        found.insert(path.clone(), (mode, fs::read(&path).unwrap_or_default()));
    }
    found
}

fn stop_all(nodes: &mut Nodes) {
    for node in nodes.all() {
        nodes.process(node).signal("TERM");
        nodes.wait_exit(node);
    }
}

fn race_in_lab(nodes: &Nodes) -> Ran {
    let [first, second] = [0, 1].map(|node| nodes.ports.at(node));
    let shell = Shell::bare().with(["--nodes", "3", "--base-port", &first.to_string(), "--data"]).with([nodes.data()]);
    shell.commands([format!("B_wins {first} {second} blue red")])
}

#[test]
fn a_lab_refuses_production_directories_and_changes_nothing() {
    for has_mode_file in [true, false] {
        let mut nodes = Nodes::production(3);
        nodes.propose(0, "production", "default");
        nodes.wait_for_decided_files("default", "production");
        stop_all(&mut nodes);
        // Earlier releases wrote no such file.
        for node in nodes.all().filter(|_| !has_mode_file) {
            fs::remove_file(nodes.data_of(node).join("mode")).unwrap();
        }
        let trees = |nodes: &Nodes| Vec::from_iter(nodes.all().map(|node| tree(&nodes.data_of(node))));
        let (before, port) = (trees(&nodes), nodes.ports.first());

        let mut serve = nodes.command(0, port, &nodes.data_of(0));
        for ran in [race_in_lab(&nodes), Ran::run(serve.arg("--lab"), "")] {
            ran.assert_exit(2);
            ran.assert_stderr(&["belongs to a production node", "nothing was changed"]);
        }
        assert!(trees(&nodes) == before, "a file has changed");

        nodes.start_stopped_nodes();
        assert_eq!(nodes.learned(0, "default"), "production");
    }
}

#[test]
fn a_lab_opens_a_directory_that_the_operator_has_given_to_it() {
    let mut nodes = Nodes::production(3);
    stop_all(&mut nodes);
    race_in_lab(&nodes).assert_exit(2);
    nodes.all().for_each(|node| fs::write(nodes.data_of(node).join("mode"), "lab").unwrap());
    race_in_lab(&nodes).assert_exit(0);
}
