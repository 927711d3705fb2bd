//! The shell starts nodes only when needed, ignores no option, and reports where a script failed.

use std::fs;
use std::net::TcpListener;

use serde_json::{Value as Json, json};
use synod::rpc::client::Client;
use synod::xmlrpc::Value;
use tempfile::TempDir;

use crate::support::nodes::{Nodes, TIMEOUT, address_of};
use crate::support::shell::{Sandbox, Shell};
use crate::support::{until, wait_for};

#[test]
fn nothing_is_started_for_commands_that_need_no_nodes() {
    let sandbox = Sandbox::new();
    let from = format!("--from '{}/tests/traces/B_wins.jsonl'", env!("CARGO_MANIFEST_DIR"));
    let ran = sandbox.shell().commands(["help", "history", &format!("explain {from}"), &format!("diagram {from}")]);
    ran.success();
    assert!(ran.stdout.contains(&format!("set value 5 on {} ", sandbox.port(0))), "{}", ran.stdout);
    sandbox.shell().commands(["nonsense"]).assert_exit(2);
    assert_eq!(fs::read_dir(sandbox.data.path()).unwrap().count(), 0);
}

#[test]
fn options_that_conflict_with_running_nodes_are_refused() {
    let (sandbox, elsewhere) = (Sandbox::new(), TempDir::new().unwrap());
    let mut first = sandbox.shell().session();
    first.send("status", "5 of 5 nodes are up");
    let shell = || Shell::bare().with(["--base-port", &sandbox.port(0).to_string()]);
    shell().commands(["status"]).success();
    for option in [["--nodes", "3"], ["--data", elsewhere.path().to_str().unwrap()]] {
        let ran = shell().with(option).commands(["status"]);
        ran.assert_exit(2);
        ran.assert_stderr(&["already running", &option.join(" ")]);
    }
    first.close();
}

#[test]
fn a_failed_command_is_reported_with_file_and_line() {
    let sandbox = Sandbox::new();
    let script = sandbox.data.path().join("script");
    fs::write(&script, "create a\n\nread b\n").unwrap();
    let ran = sandbox.shell().with(["-f".as_ref(), script.as_os_str()]).run("");
    ran.assert_exit(1);
    ran.assert_stderr(&[&format!("error: {}:3: ", script.display())]);
}

#[test]
fn json_output_has_both_table_lines_and_typed_members() {
    let sandbox = Sandbox::new();
    sandbox.shell().commands(["create a1", "create b1", "put k 1"]).success();
    for (command, member) in [("ls a", "files"), ("list", "entries"), ("members", "members")] {
        let ran = sandbox.shell().with(["--output", "json"]).commands([command]);
        let object: Json = serde_json::from_str(ran.success()[0]).unwrap();
        assert!(object[member][0].is_object(), "{object}");
        assert_eq!(object["lines"], json!(sandbox.shell().commands([command]).success()), "{command}");
        if command == "ls a" {
            assert_eq!((&object["files"][0]["name"], &object["files"][1]), (&json!("a1"), &Json::Null));
        }
    }
}

/// A shell for the lab whose base port has this index.
fn lab(sandbox: &Sandbox, base: usize, size: Option<usize>) -> Shell {
    let shell = Shell::bare().with(["--base-port", &sandbox.port(base).to_string(), "--data"]);
    shell.with([sandbox.data.path()]).with(size.map(|size| format!("--nodes={size}")))
}

/// Checks the number of members after a start with this `--nodes`, and that the key and the value are kept.
#[track_caller]
fn assert_data_kept(sandbox: &Sandbox, size: Option<usize>, members: usize) {
    let commands = ["get k", &format!("set value blue on {}", sandbox.port(0)), "status"];
    let ran = lab(sandbox, 0, size).with(["--keep-going"]).commands(commands);
    ran.assert_exit(1);
    for text in ["kept", "'red'", &format!("{members} of {members} nodes are up")] {
        assert!(ran.stdout.contains(text), "no {text} in {ran:?}");
    }
}

#[test]
fn resizing_a_lab_keeps_a_value_that_the_remaining_node_missed() {
    let sandbox = Sandbox::new();
    let (crash, set) = (format!("crash {}", sandbox.port(0)), format!("set value red on {}", sandbox.port(1)));
    lab(&sandbox, 0, Some(3)).commands(["put k kept", &crash, &set]).success();
    for (size, members) in [(Some(1), 1), (None, 1), (Some(3), 3), (Some(4), 4), (Some(2), 2), (Some(4), 4)] {
        assert_data_kept(&sandbox, size, members);
    }
    lab(&sandbox, 0, None).commands(["restart --all", "put k kept", &set]).success();
    assert_data_kept(&sandbox, None, 3);
    assert_data_kept(&sandbox, Some(4), 4);
}

#[test]
fn shrinking_a_lab_keeps_the_data_that_only_the_removed_nodes_hold() {
    let sandbox = Sandbox::new();
    let call = |node: usize, method: &str, params: Json| -> Json {
        until(method, || Client::new(&address_of(sandbox.port(node)), TIMEOUT).call(method, &params).ok())
    };
    let start = |size: usize| {
        let mut session = lab(&sandbox, 0, Some(size)).session();
        session.send("status", &format!("{size} of {size} nodes are up"));
        session
    };
    let keys = || {
        [("flood", 3..5), ("index", 3..5), ("dht", 0..20)]
            .into_iter()
            .flat_map(|(overlay, keys)| keys.map(move |key: usize| (overlay, key)))
    };
    let session = start(5);
    keys().for_each(|(overlay, key)| _ = call(key % 5, &format!("{overlay}.set"), json!([key.to_string(), [key]])));
    call(4, "board.eventual.post", json!(["spread"]));
    (0..4).for_each(|node| _ = call(4, "lab.link.cut", json!([sandbox.port(node)])));
    call(4, "board.eventual.post", json!(["isolated"]));
    session.close();

    let session = start(1);
    for (overlay, key) in keys() {
        assert_eq!(call(0, &format!("{overlay}.get"), json!([key.to_string()]))["value"], json!([key]), "{overlay}");
    }
    assert_eq!(call(0, "board.eventual.status", json!([]))["posts"], 2);
    session.close();

    let session = start(2);
    wait_for("the node to be in the ring again", || call(1, "dht.ring", json!([]))["keys"] == 20);
    session.close();
}

#[test]
fn a_grown_lab_survives_the_loss_of_its_initial_member() {
    let sandbox = Sandbox::new();
    lab(&sandbox, 0, Some(1)).commands(["put k kept", &format!("set value red on {}", sandbox.port(0))]).success();
    assert_data_kept(&sandbox, Some(3), 3);
    fs::remove_dir_all(sandbox.data.path().join(sandbox.port(0).to_string())).unwrap();
    assert_data_kept(&sandbox, Some(1), 1);
}

#[test]
fn options_that_conflict_with_the_stored_lab_are_refused() {
    let sandbox = Sandbox::new();
    lab(&sandbox, 0, Some(2)).commands(["put k kept", &format!("set value red on {}", sandbox.port(0))]).success();
    let command = format!("'synod --base-port {} --data {}'", sandbox.port(0), sandbox.data.path().display());
    let is_refused = |base, size, why| {
        let ran = lab(&sandbox, base, Some(size)).commands(["status"]);
        ran.assert_exit(2);
        ran.assert_stderr(&[why, "nothing was changed", &command]);
    };
    is_refused(1, 1, "belongs to another lab");
    let taken = TcpListener::bind(address_of(sandbox.port(3))).unwrap();
    is_refused(0, 4, "is in use");
    drop(taken);
    lab(&sandbox, 3, Some(1)).commands(["put k other"]).success();
    is_refused(0, 4, "holds the state of another lab");
    lab(&sandbox, 0, None).commands([format!("accounts open A 5 on {}", sandbox.port(1))]).success();
    is_refused(0, 1, "has accounts");
    assert_data_kept(&sandbox, None, 2);

    // Earlier releases stored the initial members elsewhere, or not at all.
    let dirs = [0, 1].map(|at| sandbox.data.path().join(sandbox.port(at).to_string()));
    dirs.iter().for_each(|dir| fs::remove_file(dir.join("cluster")).unwrap());
    is_refused(0, 1, "have not stored their initial members");
    let initial = format!("{} {}\n", sandbox.port(0), sandbox.port(1));
    dirs.iter().for_each(|dir| fs::write(dir.join("founders"), &initial).unwrap());
    is_refused(1, 1, "belongs to another lab");
}

#[test]
fn status_warns_of_different_learned_values() {
    let mut nodes = Nodes::lab(2);
    // Run only one node at a time, so that each node learns a different value without hearing from the other.
    nodes.kill(1);
    let _: Value = nodes.call(0, "commit", &(1, "red"));
    assert!(nodes.decided(0, "default").decided);
    nodes.kill(0);
    nodes.start(1);
    let _: Value = nodes.call(1, "commit", &(2, "blue"));
    nodes.start(0);
    let ran = Shell::connect(nodes.ports.first()).with(["--output", "json"]).commands(["status"]);
    let status: Json = serde_json::from_str(ran.success()[0]).unwrap();
    assert!(status["disagreement"].as_str().is_some_and(|text| text.contains("'red', but")), "{status}");
    assert!(status["lines"].as_array().unwrap().contains(&status["disagreement"]), "{status}");
    assert!(status["nodes"][0]["problems"].is_array(), "{status}");
}
