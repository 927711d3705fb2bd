//! The `--cluster` file: server lists in the format of course projects, and invalid files.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use synod::api::Status;

use crate::support::nodes::{SYNOD, TIMEOUT, address_of, is_ready};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::{security, wait_for};

fn synod(dir: &Path, line: &str) -> Command {
    let mut command = Command::new(SYNOD);
    command.current_dir(dir).env_clear().env("HOME", dir).args(line.split(' '));
    command
}

fn run(dir: &Path, line: &str) -> Ran {
    Ran::run(&mut synod(dir, line), "")
}

#[test]
fn a_cluster_runs_from_a_list_that_is_numbered_from_0() {
    let (dir, ports) = (tempfile::tempdir().unwrap(), Ports::take(3));
    let dir = dir.path();
    let line = |number| format!("{number} localhost 20{number}0 20{number}1 {}\n", ports.at(number));
    fs::write(dir.join("servers.txt"), (0..3).map(line).collect::<String>()).unwrap();
    let start = |number| {
        let serve = format!("serve --id {number} --cluster servers.txt --data {number} --until-stdin-closes");
        let log = File::create(dir.join(format!("{number}.log"))).unwrap();
        Process(synod(dir, &serve).stdin(Stdio::piped()).stderr(log).spawn().unwrap())
    };
    let mut nodes = [0, 1, 2].map(start);
    wait_for("a new cluster", || run(dir, &format!("init --connect localhost:{}", ports.at(0))).code == Some(0));
    wait_for("all nodes to be ready", || ports.all().into_iter().all(is_ready));
    for (number, id) in [(0, 1000), (1, 1), (2, 2)] {
        let status: Status = security::client(&address_of(ports.at(number)), TIMEOUT).call("status", &()).unwrap();
        assert_eq!((status.node.number(), status.members.len()), (id, 3));
    }
    assert!(fs::read_to_string(dir.join("0.log")).unwrap().contains("number 0 of the cluster list runs as node 1000"));
    run(dir, &format!("--connect localhost:{} put color blue", ports.at(0))).assert_exit(0);

    // Number 0 restarts as the same member, and is needed for the majority.
    nodes[0].kill();
    nodes[0] = start(0);
    nodes[2].kill();
    wait_for("number 0 to be ready", || is_ready(ports.at(0)));
    let ran = run(dir, &format!("--connect localhost:{} get color", ports.at(0)));
    assert!(ran.assert_exit(0).concat().contains("blue"), "{ran:?}");
}

#[test]
fn number_0_ranks_lowest_in_the_directory_in_which_node_1000_ranked_highest() {
    let (dir, ports) = (tempfile::tempdir().unwrap(), Ports::take(3));
    let dir = dir.path();
    let shell = |line: &str| run(dir, &format!("--connect localhost:{} {line}", ports.at(1)));
    let leader_of = |port| {
        let status: Status = security::client(&address_of(port), TIMEOUT).call("status", &()).ok()?;
        Some(status.log?.epoch?.node.number())
    };
    for (numbers, winner) in [([1000, 1, 2], 1000), ([0, 1, 2], 2)] {
        let line = |at: usize| format!("{} localhost 1 2 {}\n", numbers[at], ports.at(at));
        fs::write(dir.join("servers.txt"), (0..3).map(line).collect::<String>()).unwrap();
        let _nodes = [0, 1, 2].map(|at| {
            let serve =
                format!("serve --lab --id {} --cluster servers.txt --data {at} --until-stdin-closes", numbers[at]);
            Process(synod(dir, &serve).stdin(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap())
        });
        wait_for("all nodes to be ready", || ports.all().into_iter().all(is_ready));
        let has_won = || ports.all().into_iter().all(|port| leader_of(port) == Some(winner));
        // The number decides only once the logs are equal.
        wait_for("the default election", || shell("elect 1").stdout.contains(&format!("\n{winner} ")) && has_won());
        shell("elect textbook").assert_exit(0);
        shell("elect 1").assert_exit(0);
        wait_for("the textbook election", has_won);
    }
}

#[test]
fn every_form_of_the_list_gives_the_same_settings() {
    let dir = tempfile::tempdir().unwrap();
    for list in [
        "0 localhost 2000 2001 2002\n1 localhost 2010 2011 2012\n",
        "1 localhost 2010 2011 2012\n0 localhost 2000 2001 2002",
        "\u{feff}0\tlocalhost\t2000\t2001\t2002\r\n\r\n1\tlocalhost\t2010\t2011\t2012\r\n",
        "NUMBER IP SERVER_PORT LEADER_PORT CLIENT_PORT\n0 localhost 2000 2001 2002 # first\n1 localhost 2010 2011 2012\n",
    ] {
        fs::write(dir.path().join("list"), list).unwrap();
        for (number, listen) in [(0, "localhost:2002"), (1000, "localhost:2002"), (1, "localhost:2012")] {
            let ran = run(dir.path(), &format!("config serve --id {number} --cluster list --output json"));
            let shown: Value = serde_json::from_str(&ran.assert_exit(0).concat()).unwrap();
            let settings = shown["settings"].as_array().unwrap();
            let value = |name: &str| settings.iter().find(|setting| setting["name"] == name).unwrap()["value"].clone();
            assert_eq!(value("listen"), json!(listen), "{list:?}");
            assert_eq!(value("member"), json!("1=localhost:2012,1000=localhost:2002"), "{list:?}");
        }
    }
}

#[test]
fn an_ambiguous_or_missing_number_0_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    for (list, message) in [
        ("0 localhost 1 2 3\n0 localhost 4 5 6\n", "line 2: member 0 is listed twice"),
        ("0 localhost 1 2 3\n1000 localhost 4 5 6\n", "line 2: number 0 runs as node 1000"),
        ("1000 localhost 1 2 3\n0 localhost 4 5 6\n", "line 1: number 0 runs as node 1000"),
        ("1 localhost 1 2 3\n", "--id 0 needs a five-column --cluster list with the number 0"),
        ("[members]\n0 = \"localhost:3\"\n", "list, line 2: "),
    ] {
        fs::write(dir.path().join("list"), list).unwrap();
        for command in ["serve --until-stdin-closes", "config serve"] {
            let ran = run(dir.path(), &format!("{command} --id 0 --cluster list --data data"));
            ran.assert_exit(2);
            ran.assert_stderr(&[message]);
        }
    }
    assert!(!dir.path().join("data").exists());
}

#[test]
fn a_huge_file_is_refused_by_every_command() {
    let dir = tempfile::tempdir().unwrap();
    // A sparse file needs no disk space.
    File::create(dir.path().join("huge")).unwrap().set_len(3 << 30).unwrap();
    for file in ["huge", "/dev/zero"] {
        for (command, code) in [("serve --id 1", 2), ("config serve --id 1", 2), ("restore backup", 1)] {
            let script = format!("ulimit -v 1000000; exec \"$0\" {command} --data 1 --cluster {file}");
            let ran = Ran::run(Command::new("sh").current_dir(dir.path()).args(["-c", &script, SYNOD]), "");
            ran.assert_exit(code);
            ran.assert_stderr(&[file, "larger than the limit of 16 MiB"]);
        }
    }
    assert!(!dir.path().join("1").exists());
}
