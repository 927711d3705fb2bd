//! A node accepts only the host names that an operator configured, which defeats DNS rebinding by other sites' pages.
//!
//! `127.1` serves as the host name: the system resolves it to 127.0.0.1 without DNS, and a node does not parse it as an
//! address.

use std::process::Command;

use rcgen::{CertificateParams, KeyPair};
use synod::api::{MembersAnswer, Wrote};
use synod::protocol::faults::CHANGING;
use synod::rpc::client::{CallError, Client};
use synod::rpc::http::ServerCertificate;
use tempfile::TempDir;

use crate::support::http::get;
use crate::support::nodes::{Nodes, SYNOD, TIMEOUT, address_of, is_listening, serve_command, spawn_node};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::shell::Shell;
use crate::support::{until, wait_for};

const NAME: &str = "127.1";

/// The HTTP status of a request with this `Host` header.
fn status(port: u16, host: &str) -> u16 {
    get(port, "/livez", &[&format!("Host: {host}")]).status
}

/// Spawns a node with these extra arguments.
fn serve(dir: &TempDir, id: u16, args: &[&str]) -> Process {
    let data = dir.path().join(id.to_string());
    spawn_node(serve_command(SYNOD, id.into(), &data, []).args(args), &data.with_extension("log"))
}

#[track_caller]
fn wait_until_listening(port: u16) {
    wait_for("the node to listen", || is_listening(port));
}

#[test]
fn a_joiner_accepts_the_host_name_from_cluster_add() {
    let nodes = Nodes::production(3);
    let (port, dir) = (Ports::take(1).first(), TempDir::new().unwrap());
    let known = format!("{0}={1}", nodes.ports.at(0), address_of(nodes.ports.at(0)));
    let _process = serve(&dir, port, &["--listen", &address_of(port), "--join", "--member", &known]);
    wait_until_listening(port);
    assert_eq!(status(port, NAME), 403, "no operator has given it this name yet");
    let named = format!("{NAME}:{port}");
    // A newly elected leader refuses with a retryable fault.
    until("the leader to add it", || {
        match nodes.client(0).call::<_, Wrote>("cluster.add", &(i64::from(port), &named)) {
            Err(CallError::Fault(fault)) if fault.code == CHANGING.code => None,
            answer => Some(answer.unwrap()),
        }
    });
    wait_for("the name to be known", || status(port, &named) == 200);
    let client = Client::new(&named, TIMEOUT);
    let members = until("it to belong", || client.call::<_, MembersAnswer>("cluster.members", &()).ok());
    assert!(members.members.iter().any(|member| member.address == named), "{members:?}");
    // The other members learn the name, too. An unconfigured name is still refused.
    wait_for("the others to know", || status(nodes.ports.at(1), NAME) == 200);
    for port in [port, nodes.ports.at(1)] {
        assert_eq!(status(port, "evil.example"), 403);
    }
    let ran = Shell::bare().with(["--connect", &named]).commands(["put k v", "get k"]);
    assert_eq!(ran.success().last(), Some(&"v"));
}

#[test]
fn listen_and_member_host_names_are_accepted() {
    let (ports, dir) = (Ports::take(3), TempDir::new().unwrap());
    let members: Vec<String> = ports.all().iter().map(|port| format!("{port}={NAME}:{port}")).collect();
    let members: Vec<&str> = members.iter().flat_map(|member| ["--member", member]).collect();
    let _processes: Vec<Process> = (0..3)
        .map(|node| {
            let port = ports.at(node);
            let listen = if node == 0 { format!("{NAME}:{port}") } else { address_of(port) };
            serve(&dir, port, &[&["--new", "--listen", &listen], &members[..]].concat())
        })
        .collect();
    ports.all().into_iter().for_each(wait_until_listening);
    for port in ports.all() {
        assert_eq!((status(port, &format!("{NAME}:{port}")), status(port, "evil.example")), (200, 403));
        wait_for("it to be ready", || get(port, "/readyz", &[]).status == 200);
    }
    // A listen name that appears in no member list.
    let port = Ports::take(1).first();
    let known = format!("{0}={1}", ports.first(), address_of(ports.first()));
    let _process = serve(&dir, port, &["--listen", &format!("{NAME}:{port}"), "--join", "--member", &known]);
    wait_until_listening(port);
    assert_eq!((status(port, NAME), status(port, "127.2")), (200, 403));
}

#[test]
fn every_address_of_a_host_name_is_tried() {
    let nodes = Nodes::lab(3);
    // `localhost` may resolve to IPv6 first, where no process listens.
    let ran = Shell::bare().with(["--connect", &format!("localhost:{}", nodes.ports.at(0))]).commands(["put k v"]);
    ran.success();
    assert_eq!(status(nodes.ports.at(0), "[::1]"), 200);
}

#[test]
fn host_names_in_the_certificate_are_accepted() {
    let dir = TempDir::new().unwrap();
    let names = ["node1.example", "*.lab.example", "127.0.0.1"].map(str::to_owned);
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(names.to_vec()).unwrap().self_signed(&key).unwrap();
    let [file, key_file] = ["cert.pem", "cert.key"].map(|name| dir.path().join(name));
    std::fs::write(&file, certificate.pem()).unwrap();
    std::fs::write(&key_file, key.serialize_pem()).unwrap();
    let certified = ServerCertificate::read(&file, &key_file).unwrap();
    for name in ["node1.example", "NODE1.example", "a.lab.example", "127.0.0.1"] {
        assert!(certified.names(name), "{name}");
    }
    for name in ["node2.example", "lab.example", "a.b.lab.example", "", "[::1]", "evil example", "127.0.0.2"] {
        assert!(!certified.names(name), "{name}");
    }
}

#[test]
fn every_client_names_a_refused_host_and_the_option_that_allows_it() {
    let nodes = Nodes::production(1);
    let address = format!("{NAME}:{}", nodes.ports.at(0));
    let python = format!("import synod; synod.Cluster('{address}').call('status')");
    let mut interpreter = Command::new("python3");
    interpreter.args(["-B", "-c", &python]).env("PYTHONPATH", concat!(env!("CARGO_MANIFEST_DIR"), "/client/python"));
    let rust = synod::client::Client::connect([&address]).and_then(|client| client.get::<String>("key"));
    for message in [
        get(nodes.ports.at(0), "/", &[&format!("Host: {address}")]).body,
        Shell::bare().with(["status", "--connect", &address]).run("").stderr,
        rust.unwrap_err().to_string(),
        Ran::run(&mut interpreter, "").stderr.lines().last().unwrap_or_default().to_owned(),
    ] {
        assert!(message.contains(NAME) && message.contains("--host"), "{message}");
    }
}
