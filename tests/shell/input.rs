//! Input that the shell must not misread: interrupted pipes, `~`, values that look equal, and very large input.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::{ChildStdin, Command, Stdio};

use signal_hook::consts::SIGINT;
use synod::api::{Got, Wrote};
use tempfile::TempDir;

use crate::support::nodes::{Nodes, address_of};
use crate::support::process::{Process, Ran, Running};
use crate::support::shell::Shell;
use crate::support::wait_for;

/// Starts `synod` on a pipe, and returns when it has read `input`.
fn start_on_pipe(nodes: &Nodes, arguments: &[&str], input: &str) -> (Running, ChildStdin) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command.args(["--connect", &address_of(nodes.ports.first())]).args(arguments);
    command.envs(crate::support::security::variables());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut pipe = child.stdin.take().unwrap();
    let running = Running::capture(Process(child));
    pipe.write_all(input.as_bytes()).unwrap();
    wait_for("the input to be read", || rustix::io::ioctl_fionread(&pipe).unwrap() == 0);
    (running, pipe)
}

#[track_caller]
fn ended_by_sigint(mut running: Running) -> Ran {
    let signal = running.process.wait_exit().signal();
    let ran = running.finish();
    assert_eq!(signal, Some(SIGINT), "{ran:?}");
    ran
}

#[test]
#[cfg(target_os = "linux")] // Elsewhere, the write end of a pipe does not report the unread bytes.
fn ctrl_c_discards_partial_input_and_ends_by_sigint() {
    let nodes = Nodes::production(1);
    for (arguments, input) in [
        (&["put", "cfg"][..], "half"),
        (&["put", "cfg", "-"], "half"),
        (&["put", "cfg", "--from", "/dev/stdin"], "half"),
        (&["cas", "cfg", "0"], "half"),
        (&["queue", "put", "cfg"], "half"),
        (&["register", "write", "cfg"], "half"),
        (&["--keep-going", "-c", "put cfg --from -", "-c", "put cfg next"], "half"),
        (&[], "put cfg half"),
        (&["--keep-going", "-f", "/dev/stdin"], "put cfg half"),
    ] {
        for producer_dies in [true, false] {
            let (running, pipe) = start_on_pipe(&nodes, arguments, input);
            running.process.signal("INT");
            let _open = (!producer_dies).then_some(pipe);
            assert_eq!(ended_by_sigint(running).stdout, "", "{arguments:?}");
            assert!(!nodes.call::<Got>(0, "kv.get", &("cfg",)).found, "{arguments:?}");
        }
    }
    let (running, pipe) = start_on_pipe(&nodes, &["put", "cfg"], "whole");
    drop(pipe);
    running.finish().success();
    assert_eq!(Shell::connect(nodes.ports.first()).commands(["get cfg"]).success(), ["whole"]);
}

#[test]
fn a_program_that_handles_ctrl_c_decides_the_exit_code() {
    let nodes = Nodes::production(1);
    let dir = TempDir::new().unwrap();
    for code in [0, 7] {
        let started = dir.path().join(code.to_string());
        let script = format!("trap 'exit {code}' INT; touch {}; while :; do sleep 0.1; done", started.display());
        let (running, _pipe) = start_on_pipe(&nodes, &["lock", "job", "--", "sh", "-c", &script], "");
        wait_for("the program to start", || started.exists());
        running.process.signal("INT");
        running.finish().assert_exit(code);
    }
}

#[test]
fn every_path_may_start_with_a_tilde() {
    let nodes = Nodes::lab(3);
    let (port, home) = (nodes.ports.first(), TempDir::new().unwrap());
    let shell = || Shell::connect(port).env_os("HOME", home.path().as_os_str());
    fs::write(home.path().join("value"), "content").unwrap();
    fs::write(home.path().join("script"), "get k").unwrap();
    std::os::unix::fs::symlink("/bin/sh", home.path().join("sh")).unwrap();
    let ran = shell().commands([
        &format!("set value 5 on {port}"),
        "trace save ~/trace",
        "diagram ~/picture.svg --from ~/trace",
        "explain --from ~/trace",
        "put k --from ~/value",
        "cas c 0 --from=~/value",
        "queue put q --from '~/value'",
        "register write r --from ~/value",
        "lock job -- ~/sh -c 'touch ~/locked'",
        "watch k 0 since 0 -- ~/sh -c 'touch ~/watched'",
    ]);
    ran.success();
    for file in ["trace", "picture.svg", "locked", "watched"] {
        assert!(home.path().join(file).exists(), "{file}");
    }
    assert_eq!(shell().with(["--file=~/script"]).run("").success(), ["content"]);
}

#[test]
fn a_doubt_names_its_line_and_changes_nothing() {
    let nodes = Nodes::production(1);
    let dir = TempDir::new().unwrap();
    let (script, shell) = (dir.path().join("script"), || Shell::connect(nodes.ports.first()));
    fs::write(&script, "put m '5 # note'\nput n 5 # note\nget n\n").unwrap();
    let ran = shell().with(["-f"]).with([&script]).run("");
    assert_eq!(ran.assert_exit(2).len(), 1);
    ran.assert_stderr(&[&format!("error: {}:2: '#' would be part of the value", script.display())]);
    let ran = shell().with(["put", "n", "grep", "-v", "x"]).run("");
    ran.assert_stderr(&["'-v' would be missing from the value"]);
    shell().with(["get", "n"]).run("").assert_exit(1);
}

#[test]
fn different_values_never_print_alike() {
    let nodes = Nodes::lab(3);
    let [p1, p2] = [0, 1].map(|node| nodes.ports.at(node));
    let setup = ["put a 5", "put b '5'", "put h 5", "put h '5'", "queue put q 5", "queue put q '5'"];
    Shell::connect(p1).commands(setup).success();
    nodes.propose(0, 5, "x1");
    nodes.propose(0, "5", "x2");
    for command in [
        "list",
        "history h",
        "queue list q",
        &format!("decisions x on {p1}"),
        r#"txn [] '[{"get": "a"}, {"get": "b"}]'"#,
        &format!("A_wins {p1} {p2} 5 '5'"),
        &format!("set value '5' on {p1}"),
    ] {
        let Ran { stdout, stderr, .. } = Shell::connect(p1).commands([command]);
        let has = |word: &str| stdout.split([' ', '\n', '.']).any(|printed| printed == word);
        assert!(has("5") && has("\"5\""), "{command}: {stdout}{stderr}");
    }
    let watched = Shell::connect(p1).commands(["watch h 0.1 since 0"]).stdout;
    assert!(watched.contains("is now '5'") && watched.contains("is now \"5\""), "{watched}");
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("race.jsonl").display().to_string();
    let race = format!("B_wins {p1} {p2} 5 '5'");
    let ran = Shell::connect(p1).commands([&race, "explain", &format!("trace save {file}")]);
    assert!(ran.stdout.replace('\n', " ").contains(r#"had to adopt '5' instead of "5""#), "{ran:?}");
    let stored = fs::read_to_string(&file).unwrap();
    assert!(stored.contains(r#""value":"5","exact_value":"\"5\"""#) && !stored.contains(r#""value":"\""#), "{stored}");
    let diagram = Shell::connect(p1).commands([format!("diagram --from {file}")]);
    assert!(diagram.stdout.contains("proposes 5") && diagram.stdout.contains("proposes \"5\""), "{diagram:?}");
    nodes.call::<synod::xmlrpc::Value>(0, "accept", &("1.1", 5, "open"));
    nodes.call::<synod::xmlrpc::Value>(1, "accept", &("2.1", "5", "open"));
    let xray = Shell::connect(p1).commands(["xray open"]).stdout;
    assert!(xray.contains("'5' (<int>5</int>)") && xray.contains("'5' (<string>5</string>)"), "{xray}");
}

#[test]
fn one_long_value_does_not_pad_a_list() {
    let nodes = Nodes::production(1);
    let long = "x".repeat(60_000);
    for number in 0..50 {
        nodes.call::<Wrote>(0, "kv.put", &(format!("k{number}"), if number == 0 { &long } else { "v" }));
    }
    let ran = Shell::connect(nodes.ports.first()).commands(["list"]);
    assert!(ran.stdout.contains(&long) && ran.stdout.len() < 63_000, "{}", ran.stdout.len());
}

#[test]
#[cfg(target_os = "linux")]
fn a_script_of_3_gb_is_streamed() {
    let dir = TempDir::new().unwrap();
    let script = dir.path().join("script");
    let utf16: Vec<u8> = "\u{feff}help exit\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for start in [&b"help exit\n"[..], &utf16] {
        // Make the file sparse, so that it needs almost no disk space.
        let mut file = File::create(&script).unwrap();
        file.write_all(start).unwrap();
        file.set_len(3 << 30).unwrap();
        let sandbox = crate::support::shell::Sandbox::new();
        let limited = r#"ulimit -d 1000000 && exec "$0" -f "$1" --base-port "$2" --data "$3""#;
        let mut command = Command::new("sh");
        command.args(["-c", limited, env!("CARGO_BIN_EXE_synod")]).arg(&script);
        let ran = Ran::run(command.arg(sandbox.port(0).to_string()).arg(sandbox.data.path()), "");
        assert_eq!(ran.assert_exit(2).first(), Some(&"exit"));
        ran.assert_stderr(&["script:2: "]);
    }
}
