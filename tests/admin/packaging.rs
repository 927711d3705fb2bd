//! Packaging: the metrics used by the dashboard and the alerts, probes, man pages, shell completions, and service
//! manager notifications.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::support::http::get;
use crate::support::nodes::{Nodes, SYNOD, address_of};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::{MAX_WAIT, wait_for};

/// The metrics that a file names.
fn metrics_in(file: &str) -> BTreeSet<String> {
    let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging").join(file)).unwrap();
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    words.filter(|word| word.starts_with("synod_") || word.starts_with("process_")).map(str::to_owned).collect()
}

#[test]
fn the_dashboard_and_the_alerts_use_existing_metrics() {
    let nodes = Nodes::production(3);
    let text = get(nodes.ports.at(0), "/metrics", &[]).body;
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    let mut there: BTreeSet<&str> = samples.filter_map(|line| line.split(['{', ' ']).next()).collect();
    // Only nodes with TLS export this metric; `tests/admin/certificates.rs` checks it.
    there.insert("synod_certificate_expiry_seconds");
    for (file, least) in [("grafana.json", 20), ("alerts.yml", 12)] {
        let named = metrics_in(file);
        assert!(named.len() >= least, "{file}: {named:?}");
        for name in named {
            assert!(there.contains(&*name), "{file}: there is no {name} in\n{text}");
        }
    }
}

#[test]
fn the_start_time_is_the_same_at_every_scrape() {
    let nodes = Nodes::production(1);
    let scrape = |_| {
        let text = get(nodes.ports.at(0), "/metrics", &[]).body;
        text.lines().find(|line| line.starts_with("process_start_time_seconds ")).unwrap().to_owned()
    };
    let times: BTreeSet<String> = (0..200).map(scrape).collect();
    assert_eq!(times.len(), 1, "{times:?}");
}

#[test]
fn probes_respond_to_options_and_head_with_the_status_of_get() {
    let mut nodes = Nodes::production(3);
    let port = nodes.ports.at(0);
    // HAProxy's default health check is an OPTIONS request in HTTP/1.0, without headers.
    let status = |method: &str, path: &str| {
        let (mut stream, mut response) = (TcpStream::connect(address_of(port)).unwrap(), String::new());
        stream.write_all(format!("{method} {path} HTTP/1.0\r\n\r\n").as_bytes()).unwrap();
        stream.read_to_string(&mut response).unwrap();
        response.split(' ').nth(1).unwrap().parse::<u16>().unwrap()
    };
    let wait_for_all = |path: &str, expected: u16| {
        for method in ["GET", "HEAD", "OPTIONS"] {
            wait_for(&format!("{expected} for {method} {path}"), || status(method, path) == expected);
        }
    };
    wait_for_all("/readyz", 200);
    [1, 2].into_iter().for_each(|node| nodes.kill(node));
    wait_for_all("/readyz", 503);
    wait_for_all("/livez", 200);
    assert_eq!(status("OPTIONS", "/"), 204);
}

#[test]
fn each_subcommand_has_a_manual_page() {
    let dir = TempDir::new().unwrap();
    let pages = dir.path().join("man1");
    let man = |more: &[&str]| Ran::run(Command::new(SYNOD).arg("man").args(more), "");
    assert_eq!(man(&["--dir", pages.to_str().unwrap()]).success(), [""; 0]);
    let found: BTreeSet<String> =
        fs::read_dir(&pages).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    for page in ["synod.1", "synod-serve.1", "synod-credentials-add.1", "synod-bench-failover.1"] {
        assert!(found.contains(page), "no {page} in {found:?}");
    }
    assert_eq!(man(&[]).success().join("\n") + "\n", fs::read_to_string(pages.join("synod.1")).unwrap());
    let serve = fs::read_to_string(pages.join("synod-serve.1")).unwrap();
    assert!(serve.contains("cluster\\-secret") && !serve.contains("until\\-stdin\\-closes"), "{serve}");

    let file = dir.path().join("file");
    fs::write(&file, "").unwrap();
    let ran = man(&["--dir", file.to_str().unwrap()]);
    ran.assert_exit(1);
    ran.assert_stderr(&["cannot write man pages to", file.to_str().unwrap()]);
}

#[test]
fn shells_get_completions() {
    for (shell, begins) in [("bash", "_synod() {"), ("zsh", "#compdef synod"), ("fish", "#")] {
        let ran = Ran::run(Command::new(SYNOD).args(["completions", shell]), "");
        let text = ran.success().join("\n");
        assert!(text.starts_with(begins) && text.contains("base-port") && text.contains("failover"), "{shell}: {text}");
    }
    Ran::run(Command::new(SYNOD).args(["completions", "sh"]), "").assert_exit(2);
}

/// Starts and stops a node with `NOTIFY_SOCKET` set to `name`, and checks the notifications that `manager` receives.
#[track_caller]
fn assert_notifications(manager: &UnixDatagram, name: &str) {
    manager.set_read_timeout(Some(MAX_WAIT)).unwrap();
    let receive = || {
        let mut message = [0; 64];
        let length = manager.recv(&mut message).unwrap();
        String::from_utf8(message[..length].to_vec()).unwrap()
    };
    let (dir, ports) = (TempDir::new().unwrap(), Ports::take(1));
    let address = address_of(ports.first());
    let mut command = Command::new(SYNOD);
    command.args(["serve", "--id", "1", "--listen", &address, "--member", &format!("1={address}"), "--data"]);
    command.arg(dir.path()).arg("--until-stdin-closes").env("NOTIFY_SOCKET", name);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut node = Process(command.spawn().unwrap());
    assert_eq!(receive(), "READY=1\n");
    assert_eq!(get(ports.first(), "/livez", &[]).status, 200);
    node.signal("TERM");
    assert_eq!(receive(), "STOPPING=1\n");
    assert!(node.wait_exit().success());
}

#[test]
fn the_service_manager_is_notified_of_readiness_and_shutdown() {
    let dir = TempDir::new().unwrap();
    let path = dir.path().join("notify");
    assert_notifications(&UnixDatagram::bind(&path).unwrap(), path.to_str().unwrap());
}
