//! Ownership of nodes: shells that share nodes, ports in use, signals, and directories in use.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::process::{Command, Stdio};
use std::thread;

use tempfile::TempDir;

use crate::support::nodes::{Nodes, is_listening, wait_until_settled};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::shell::{Sandbox, Shell};
use crate::support::{until, wait_for};

/// Starts `synod up` and waits until it is ready. Its further output is discarded.
fn up(sandbox: &Sandbox) -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command
        .args(["up", "--nodes", "5", "--base-port", &sandbox.port(0).to_string(), "--data"])
        .arg(sandbox.data.path());
    let mut process = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().map(Process).unwrap();
    let mut lines = BufReader::new(process.0.stdout.take().unwrap()).lines();
    for port in sandbox.ports.all() {
        assert_eq!(lines.next().unwrap().unwrap(), format!("node {port} listens on http://127.0.0.1:{port}"));
    }
    assert!(lines.next().unwrap().unwrap().starts_with("ready"));
    thread::spawn(move || lines.map_while(Result::ok).for_each(drop));
    process
}

#[test]
fn a_shell_reuses_running_nodes_and_leaves_them_running() {
    let sandbox = Sandbox::new();
    let [p0, p1] = [0, 1].map(|node| sandbox.port(node));
    let mut up = up(&sandbox);
    sandbox.shell().commands([format!("set value 5 on {p0}")]).success();
    // Later shells use the same nodes, and see the first shell's decision.
    for shell in [sandbox.shell(), Shell::connect(sandbox.port(3))] {
        let ran = shell.commands([format!("set value 6 on {p1}")]);
        assert!(ran.assert_exit(1)[1].contains("'5' was already chosen"), "{}", ran.stdout);
    }
    // The nodes forward these commands to `synod up`. The shell crashes the node that it is connected to.
    Shell::connect(p0).commands([format!("crash {p0}")]).success();
    assert!(!is_listening(p0));
    sandbox.shell().commands([format!("start {p0}")]).success();
    let ran = sandbox.shell().commands([format!("pause {p0}")]);
    ran.assert_exit(1);
    ran.assert_stderr(&["not started by this shell"]);
    let status = sandbox.shell().commands(["status"]);
    assert!(status.success().contains(&"5 of 5 nodes are up; 2 more may fail."), "{}", status.stdout);
    // A race works on shared nodes too.
    sandbox.shell().commands(["restart".to_owned(), format!("B_wins {p0} {p1} 1 2")]).success();
    up.signal("TERM");
    assert_eq!(up.wait_exit().code(), Some(0));
}

#[test]
fn a_second_shell_shares_the_nodes_started_by_the_first() {
    let sandbox = Sandbox::new();
    let [p0, p1] = [0, 1].map(|node| sandbox.port(node));
    let mut first = sandbox.shell().session();
    first.send(&format!("set value 5 on {p0}"), &format!("Node {p0} responded: "));
    let ran = sandbox.shell().commands([format!("set value 5 on {p1}"), format!("crash {p1}")]);
    assert_eq!(ran.success()[0], format!("Node {p1} responded: Value '5' has been updated and committed."));
    first.send("status", "4 of 5 nodes are up");
    // The first shell starts the node, even while it waits for input, so the node exits with that shell.
    sandbox.shell().commands([format!("start {p1}")]).success();
    first.send("status", "5 of 5 nodes are up");
    first.close();
    wait_for("the nodes to end with their shell", || !sandbox.ports.all().into_iter().any(is_listening));
}

#[test]
fn sigterm_and_ctrl_c_end_a_node_and_a_cluster_with_0() {
    for signal in ["TERM", "INT"] {
        let mut nodes = Nodes::lab(3);
        nodes.propose(0, 5, "default");
        nodes.process(1).signal(signal);
        assert_eq!(nodes.process(1).wait_exit().code(), Some(0), "{signal}");
        assert!(!is_listening(nodes.ports.at(1)));
        nodes.propose(2, 5, "default");

        let sandbox = Sandbox::new();
        let mut up = up(&sandbox);
        up.signal(signal);
        assert_eq!(up.wait_exit().code(), Some(0), "{signal}");
        assert!(!sandbox.ports.all().into_iter().any(is_listening), "{signal}");
    }
}

#[test]
fn nodes_exit_when_synod_up_is_killed() {
    let sandbox = Sandbox::new();
    let mut cluster = up(&sandbox);
    sandbox.shell().commands([format!("set value 5 on {}", sandbox.port(0))]).success();
    cluster.kill();
    wait_for("the nodes to go away", || !sandbox.ports.all().into_iter().any(is_listening));
    // The nodes' state survives. Retry until the old nodes have released their directories, because a node closes its
    // port before it unlocks its directory.
    let set = format!("set value 6 on {}", sandbox.port(1));
    let ran = until("the directories to be free", || {
        Some(sandbox.shell().commands([&set])).filter(|ran| !ran.stderr.contains("is in use by another process"))
    });
    assert!(ran.assert_exit(1)[1].contains("'5' was already chosen"), "{}", ran.stdout);
}

#[test]
fn a_port_used_by_another_program_is_reported() {
    thread::scope(|scope| {
        // The other program never responds, speaks another protocol, returns other HTTP content, or closes the
        // connection.
        let html = "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nhi!";
        for answer in [None, Some("SSH-2.0-rubbish\r\n"), Some(html), Some("")] {
            scope.spawn(move || {
                let sandbox = Sandbox::new();
                let taken = sandbox.port(2);
                let _listener = other_program(taken, answer);
                assert_port_in_use(sandbox.shell().commands(["status"]), taken);
                // The other ports were left alone.
                assert!(sandbox.ports.all().into_iter().all(|port| port == taken || !is_listening(port)));
            });
        }
    });

    #[track_caller]
    fn assert_port_in_use(ran: Ran, taken: u16) {
        assert_eq!(ran.assert_exit(3), Vec::<&str>::new());
        ran.assert_stderr(&[&taken.to_string(), "--base-port"]);
    }
}

/// Occupies a port like another program: sends `answer` and closes the connection, or never responds if it is `None`.
fn other_program(port: u16, answer: Option<&'static str>) -> TcpListener {
    // Retry the bind. A process that another test is spawning may briefly hold a copy of the listener that was used to
    // check that this port is free.
    let listener = until("the port to be free", || TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok());
    if let Some(answer) = answer {
        let listener = listener.try_clone().unwrap();
        thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                // The caller may have hung up.
                _ = stream.read(&mut [0; 2000]).and_then(|_| stream.write_all(answer.as_bytes()));
            }
        });
    }
    listener
}

#[test]
fn up_and_serve_report_a_port_in_use() {
    let sandbox = Sandbox::new();
    let taken = sandbox.port(1);
    let _listener = other_program(taken, Some(""));
    let first = sandbox.port(0).to_string();
    let up = Shell::bare().with(["up", "--base-port", &first, "--data"]).with([sandbox.data.path()]).run("");
    up.assert_exit(3);
    up.assert_stderr(&[&format!("127.0.0.1:{taken} is in use"), "--base-port"]);
    let others: Vec<u16> = sandbox.ports.all().into_iter().filter(|&port| port != taken).collect();
    wait_for("the other nodes to be gone", || !others.iter().copied().any(is_listening));

    let address = format!("127.0.0.1:{taken}");
    let member = format!("1={address}");
    let serve = ["serve", "--id", "1", "--listen", &address, "--member", &member, "--data"];
    let ran = Shell::bare().with(serve).with([sandbox.data.path()]).run("");
    ran.assert_exit(3);
    ran.assert_stderr(&[&format!("{address} is in use"), "--listen"]);
}

#[test]
fn up_refuses_the_ports_of_a_running_cluster() {
    let sandbox = Sandbox::new();
    let _first = up(&sandbox);
    let data = TempDir::new().unwrap();
    let port = sandbox.port(0).to_string();
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command.args(["up", "--base-port", &port, "--data"]).arg(data.path());
    let second = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    let mut second = Process(second);
    let mut line = String::new();
    BufReader::new(second.0.stdout.take().unwrap()).read_line(&mut line).unwrap();
    assert_eq!(line, "");
    assert_eq!(second.wait_exit().code(), Some(3));
}

#[test]
fn a_second_process_refuses_a_directory_in_use() {
    let nodes = Nodes::lab(3);
    let spare = Ports::take(1);
    let data = nodes.data_of(1);
    let ran = Ran::run(&mut nodes.command(1, spare.first(), &data), "");
    ran.assert_exit(3);
    ran.assert_stderr(&[&data.display().to_string()]);
    assert!(!is_listening(spare.first()));
    // The first process is unaffected.
    nodes.propose(1, 5, "default");
    nodes.wait_learned("default", "5");
}

#[test]
fn a_node_refuses_another_nodes_data_directory() {
    let mut nodes = Nodes::lab(3);
    nodes.propose(0, 5, "default");
    nodes.kill(1);
    nodes.kill(2);
    let data = nodes.data_of(2);
    let ran = Ran::run(&mut nodes.command(1, nodes.ports.at(1), &data), "");
    ran.assert_exit(2);
    ran.assert_stderr(&[&nodes.ports.at(2).to_string()]);
}

#[test]
fn a_cluster_file_supplies_the_member_addresses() {
    let ports = Ports::take(3);
    let dir = TempDir::new().unwrap();
    let file = dir.path().join("cluster.toml");
    let members: String = ports.all().iter().map(|port| format!("{port} = \"127.0.0.1:{port}\"\n")).collect();
    // With a byte order mark, as some editors write it.
    fs::write(&file, format!("\u{feff}[members]\n{members}")).unwrap();
    let start = |port: u16| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
        command.args(["serve", "--lab", "--until-stdin-closes", "--id", &port.to_string(), "--cluster"]).arg(&file);
        command.arg("--data").arg(dir.path().join(port.to_string())).stdin(Stdio::piped()).spawn().map(Process).unwrap()
    };
    let nodes: Vec<Process> = ports.all().into_iter().map(start).collect();
    wait_until_settled(&ports.all());
    let ran = Shell::connect(ports.at(1)).commands([format!("set value 5 on {}", ports.at(2)), "status".to_owned()]);
    assert!(ran.success().contains(&"3 of 3 nodes are up; 1 more may fail."), "{}", ran.stdout);
    drop(nodes);
}

#[test]
fn ctrl_c_ends_a_script_and_its_nodes() {
    let sandbox = Sandbox::new();
    let running = sandbox.shell().start("sleep 3600");
    wait_for("the nodes to listen", || sandbox.ports.all().into_iter().all(is_listening));
    // The shell is sleeping, or about to.
    running.process.signal("INT");
    let ran = running.finish();
    assert_eq!(ran.code, None, "it ends by SIGINT: {ran:?}");
    wait_for("the nodes to end with their shell", || !sandbox.ports.all().into_iter().any(is_listening));
}

#[test]
fn a_node_restarts_after_the_binary_is_replaced() {
    let sandbox = Sandbox::new();
    let port = sandbox.port(1);
    let program = sandbox.data.path().join("synod");
    fs::copy(env!("CARGO_BIN_EXE_synod"), &program).unwrap();
    let mut session = sandbox.shell_of(&program).session();
    session.send(&format!("crash {port}"), &format!("Node {port} was killed."));
    fs::copy(&program, sandbox.data.path().join("new")).unwrap();
    fs::rename(sandbox.data.path().join("new"), &program).unwrap();
    session.send(&format!("start {port}"), &format!("Node {port} is up again"));
    session.close();
}
