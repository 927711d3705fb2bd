//! The shell starts no more than it needs, ignores no option, and says where a script failed.

use std::fs;

use serde_json::{Value as Json, json};
use tempfile::TempDir;

use crate::support::shell::{Sandbox, Shell};

#[test]
fn nothing_is_started_for_commands_that_need_no_nodes() {
    let sandbox = Sandbox::new();
    let from = format!("--from '{}/tests/traces/B_wins.jsonl'", env!("CARGO_MANIFEST_DIR"));
    let ran = sandbox.shell().commands(["help", "history", &format!("explain {from}"), &format!("diagram {from}")]);
    ran.good();
    assert!(ran.stdout.contains(&format!("'set value 5 on {}'", sandbox.port(0))), "{}", ran.stdout);
    sandbox.shell().commands(["nonsense"]).ended_with(2);
    assert_eq!(fs::read_dir(sandbox.data.path()).unwrap().count(), 0);
}

#[test]
fn options_that_the_running_nodes_contradict_are_refused() {
    let (sandbox, elsewhere) = (Sandbox::new(), TempDir::new().unwrap());
    let mut first = sandbox.shell().session();
    first.tell("status", "5 of 5 nodes are up");
    let shell = || Shell::bare().with(["--base-port", &sandbox.port(0).to_string()]);
    shell().commands(["status"]).good();
    for option in [["--nodes", "3"], ["--data", elsewhere.path().to_str().unwrap()]] {
        let ran = shell().with(option).commands(["status"]);
        ran.ended_with(2);
        ran.complains(&["already running", &option.join(" ")]);
    }
    first.leave();
}

#[test]
fn a_command_that_fails_is_named_by_file_and_line() {
    let sandbox = Sandbox::new();
    let script = sandbox.data.path().join("script");
    fs::write(&script, "create a\n\nread b\n").unwrap();
    let ran = sandbox.shell().with(["-f".as_ref(), script.as_os_str()]).run("");
    ran.ended_with(1);
    ran.complains(&[&format!("error: {}:3: ", script.display())]);
}

#[test]
fn json_has_table_lines_beside_typed_members() {
    let sandbox = Sandbox::new();
    sandbox.shell().commands(["create a1", "create b1", "put k 1"]).good();
    for (command, member) in [("ls a", "files"), ("list", "entries"), ("members", "members")] {
        let ran = sandbox.shell().with(["--output", "json"]).commands([command]);
        let object: Json = serde_json::from_str(ran.good()[0]).unwrap();
        assert!(object[member][0].is_object(), "{object}");
        assert_eq!(object["lines"], json!(sandbox.shell().commands([command]).good()), "{command}");
        if command == "ls a" {
            assert_eq!((&object["files"][0]["name"], &object["files"][1]), (&json!("a1"), &Json::Null));
        }
    }
}
