//! Production clusters as the manual deploys them, with TLS and credentials, and without.

use std::assert_matches;
use std::fs;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::fs::{MetadataExt, chown};
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use synod::rpc::access::basic;
use synod::rpc::client::{Authorities, CallError, Calling, Client};
use synod::server::{Node, Settings};

use crate::admin::certificates::OperatorDir;
use crate::support::nodes::{Nodes, SYNOD, TIMEOUT, address_of, retry_unavailable};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::tools::runs;
use crate::support::wait_for;

/// Three nodes with TLS and credentials. Their clients also trust a second CA, in `next`.
fn secure(dir: &OperatorDir) -> Nodes {
    let secret = dir.run("credentials add admin --role admin").success()[0].to_owned();
    for line in ["credentials cluster", "certs init", "certs node n --address 127.0.0.1"] {
        dir.run(line).success();
    }
    fs::rename(dir.path("certs"), dir.path("next")).unwrap();
    dir.run("certs init").success();
    let mut options = dir.options("certs node n --address 127.0.0.1");
    for (option, file) in [("--credentials", "credentials.toml"), ("--cluster-secret", "cluster.secret")] {
        options.extend([option.into(), dir.path(file).into_os_string()]);
    }
    join(dir, &["certs/ca.pem", "next/ca.pem"], "both.pem");
    let authorities = Some(Authorities::read(&dir.path("both.pem")).unwrap());
    Nodes::with_args(3, false, &options, Calling { authorities, ..dir.calling(Some(basic("admin", &secret))) })
}

fn join(dir: &OperatorDir, sources: &[&str], target: &str) {
    let text: String = sources.iter().map(|name| fs::read_to_string(dir.path(name)).unwrap()).collect();
    fs::write(dir.path(target), text).unwrap();
}

fn in_both_modes(test: fn(Nodes)) {
    test(Nodes::production(3));
    test(secure(&OperatorDir::new()));
}

fn wait_until_ready(nodes: &Nodes) {
    nodes.all().for_each(|node| wait_for("a node to be ready", || nodes.client(node).get("/readyz").is_ok()));
}

fn terminate(nodes: &mut Nodes, node: usize) {
    nodes.process(node).signal("TERM");
    nodes.wait_exit(node);
}

fn put(client: &Client, key: &str, value: &str) -> Result<Value, CallError> {
    client.call("kv.put", &(key, value, json!({ "request": format!("{key}/1"), "deadline_ms": 60_000 })))
}

fn get(client: &Client, key: &str) -> Value {
    retry_unavailable(|| client.call::<_, Value>("kv.get", &(key,))).unwrap()["value"].take()
}

#[test]
fn after_sigterm_every_applied_write_is_acknowledged() {
    in_both_modes(|mut nodes| {
        for node in nodes.all() {
            wait_until_ready(&nodes);
            let other = nodes.client((node + 1) % 3).clone();
            let writers = [0, 1, 2, 3].map(|writer| {
                let (client, key) = (nodes.client(node).clone(), move |count: u32| format!("k{node}-{writer}-{count}"));
                let writer = thread::spawn(move || (0..u32::MAX).map(key).find(|key| put(&client, key, "x").is_err()));
                wait_for("a first write", || get(&other, &key(0)) == "x");
                writer
            });
            terminate(&mut nodes, node);
            for failed in writers.map(|writer| writer.join().unwrap().unwrap()) {
                assert_eq!(get(&other, &failed), Value::Null, "{failed}: {}", nodes.read_log(node));
            }
            nodes.start(node);
        }
    });
}

#[test]
fn large_values_can_be_written_and_read() {
    in_both_modes(|mut nodes| {
        let value = "0123456789".repeat(90_000);
        put(nodes.client(0), "large", &value).unwrap();
        nodes.kill(1);
        fs::remove_dir_all(nodes.data_of(1)).unwrap();
        nodes.start(1);
        wait_until_ready(&nodes);
        assert!(get(nodes.client(1), "large") == value);
    });
}

#[test]
fn the_cluster_secret_and_the_ca_rotate_without_an_outage() {
    let dir = OperatorDir::new();
    let mut nodes = secure(&dir);
    dir.run("credentials cluster new").success();
    join(&dir, &["cluster.secret"], "old");
    let rounds: [(&[&str], _, _); 3] = [
        (&["old", "new"], "both.pem", "certs"),
        (&["new", "old"], "both.pem", "next"),
        (&["new"], "next/ca.pem", "next"),
    ];
    for (round, (secrets, authorities, issuer)) in rounds.into_iter().enumerate() {
        join(&dir, secrets, "cluster.secret");
        join(&dir, &[authorities], "certs/ca.pem");
        for file in ["n.pem", "n.key"] {
            join(&dir, &[&format!("{issuer}/{file}")], &format!("certs/{file}"));
        }
        for node in nodes.all() {
            wait_until_ready(&nodes);
            terminate(&mut nodes, node);
            put(nodes.client((node + 1) % 3), &format!("k{round}-{node}"), "x").unwrap();
            nodes.start(node);
        }
    }
    let old = basic("synod-node", fs::read_to_string(dir.path("old")).unwrap().trim());
    let response = nodes.client_as(0, Some(old)).call::<_, Value>("synod.version", &());
    assert_matches!(response, Err(CallError::Status(401)));
}

const ROUND_TRIP: Duration = Duration::from_millis(500);

/// Forwards bytes with a delay, starting no earlier than `opens`.
fn delay(source: &TcpStream, sink: &TcpStream, opens: Instant) {
    let [mut source, mut sink] = [source, sink].map(|stream| stream.try_clone().unwrap());
    let (sender, packets) = channel();
    thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(count @ 1..) = source.read(&mut buffer) {
            _ = sender.send((opens.max(Instant::now()) + ROUND_TRIP / 2, buffer[..count].to_vec()));
        }
    });
    thread::spawn(move || {
        _ = sink.set_nodelay(true);
        for (due, bytes) in packets {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            _ = sink.write_all(&bytes);
        }
        sink.shutdown(Shutdown::Both)
    });
}

#[test]
fn peers_clients_and_health_checks_work_at_round_trips_of_500_ms() {
    in_both_modes(|mut nodes| {
        nodes.kill_all();
        let hidden = Ports::take(3);
        let _processes = [0, 1, 2].map(|node| {
            let (proxy, port) = (TcpListener::bind(address_of(nodes.ports.at(node))).unwrap(), hidden.at(node));
            thread::spawn(move || {
                for near in proxy.incoming().map_while(Result::ok) {
                    let Ok(far) = TcpStream::connect(address_of(port)) else { continue };
                    // TCP's handshake takes one round trip.
                    delay(&near, &far, Instant::now() + ROUND_TRIP);
                    delay(&far, &near, Instant::now());
                }
            });
            let mut command = nodes.command(node, port, &nodes.data_of(node));
            Process(command.arg("--until-stdin-closes").stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap())
        });
        wait_until_ready(&nodes);
        put(nodes.client(0), "far", "x").unwrap();
        assert_eq!(get(nodes.client(1), "far"), "x");
    });
}

#[test]
fn a_stopping_node_is_not_ready_refuses_new_calls_and_still_reports_its_status() {
    let (dir, listener) = (OperatorDir::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let (id, address) = ("1".parse().unwrap(), listener.local_addr().unwrap().to_string());
    let settings = Settings::new(id, [(id, address.clone())].into(), dir.path(""));
    let node = Node::start(Settings { new: true, ..settings }, listener).unwrap();
    let client = Client::new(&address, TIMEOUT);
    wait_for("the node to be ready", || client.get("/readyz").is_ok());
    node.drain();
    assert_matches!(client.get("/readyz"), Err(CallError::Status(503)));
    assert!(put(&client, "k", "x").unwrap_err().is_stopping());
    client.call::<_, Value>("status", &()).unwrap();
}

#[test]
fn peers_reconnect_while_their_names_do_not_resolve() {
    if !runs("unshare", &["--map-root-user", "--mount", "true"]) {
        return;
    }
    for has_tls in [false, true] {
        let (dir, ports) = (OperatorDir::new(), Ports::take(2));
        dir.run("certs init").success();
        let tls = dir.options("certs node n --address 127.0.0.1 peer.test");
        fs::write(dir.path("nsswitch"), "hosts: files\n").unwrap();
        let start = |id: u32| {
            fs::write(dir.path(&format!("hosts{id}")), "127.0.0.1 peer.test\n").unwrap();
            let script =
                format!("mount --bind hosts{id} /etc/hosts; mount --bind nsswitch /etc/nsswitch.conf; exec \"$@\"");
            let mut command = Command::new("unshare");
            command.args([
                "--map-root-user",
                "--mount",
                "sh",
                "-ec",
                &script,
                "-",
                SYNOD,
                "serve",
                "--until-stdin-closes",
            ]);
            command.args([format!("--id={id}"), format!("--data={id}")]).args(tls.iter().filter(|_| has_tls));
            command.args([0, 1].map(|at| format!("--member={}=peer.test:{}", at + 1, ports.at(at))));
            Process(command.current_dir(dir.path("")).stdin(Stdio::piped()).spawn().unwrap())
        };
        let calling = if has_tls { dir.calling(None) } else { Calling::plain(TIMEOUT) };
        let client = Client::calling(&address_of(ports.first()), &calling);
        let [_first, second] = [1, 2].map(start);
        wait_for("a new cluster", || client.call::<_, Value>("cluster.init", &()).is_ok());
        wait_for("the cluster to be ready", || client.get("/readyz").is_ok());
        fs::write(dir.path("hosts1"), "").unwrap();
        retry_unavailable(|| put(&client, "open", "x")).unwrap();
        drop(second);
        let _second = start(2);
        retry_unavailable(|| put(&client, "k", "x")).unwrap();
    }
}

#[test]
fn reload_reports_a_broken_file() {
    let dir = OperatorDir::new();
    dir.run("reload socket").assert_stderr(&["cannot connect to socket"]);
    let mut nodes = secure(&dir);
    nodes.run_under(0, ["env".to_owned(), format!("SYNOD_RELOAD_SOCKET={}", dir.path("socket").display())]);
    // The second start finds the stale socket file of the first.
    for _ in 0..2 {
        nodes.kill(0);
        nodes.start(0);
    }
    let ann = nodes.client_as(0, Some(basic("ann", dir.run("credentials add ann").success()[0])));
    assert!(dir.run("reload socket").success()[0].ends_with(": 2 users"));
    fs::write(dir.path("credentials.toml"), "broken").unwrap();
    let ran = dir.run("reload socket");
    ran.assert_exit(1);
    ran.assert_stderr(&["credentials.toml", "the old credentials stay in use"]);
    ann.call::<_, Value>("synod.version", &()).unwrap();
}

#[test]
fn log_lines_have_priority_prefixes_only_under_journald() {
    let dir = OperatorDir::new();
    for (is_journal, start) in [(true, "<3>{"), (false, "{")] {
        let log = fs::File::create(dir.path("log")).unwrap();
        let stream = log.metadata().map(|file| format!("{}:{}", file.dev(), file.ino() + u64::from(!is_journal)));
        let mut command = Command::new(SYNOD);
        command.args(["serve", "--id=1", "--cluster=absent"]).env("JOURNAL_STREAM", stream.unwrap());
        assert_eq!(command.stderr(log).status().unwrap().code(), Some(2));
        let logged = fs::read_to_string(dir.path("log")).unwrap();
        assert!(logged.starts_with(start), "{logged}");
    }
}

#[test]
fn commands_run_as_root_preserve_file_ownership() {
    const OWNER: u32 = 10_001;
    if !runs("sh", &["-c", "test $(id -u) = 0"]) {
        return;
    }
    let (dir, nodes) = (OperatorDir::new(), Nodes::production(1));
    wait_until_ready(&nodes);
    dir.run(&format!("backup --connect {} backup", address_of(nodes.ports.first()))).success();
    dir.run("certs init").success();
    fs::create_dir(dir.path("1")).unwrap();
    // The files' owner may have no access to the build directory.
    Ran::run(Command::new("cp").arg(SYNOD).arg(dir.path("synod")), "").success();
    for name in ["", "1", "certs/ca.key"] {
        chown(dir.path(name), Some(OWNER), Some(OWNER)).unwrap();
    }
    for line in ["restore backup --data 1 new/2", "verify 1", "recover 1 --new-cluster --yes", "certs init --replace"] {
        let script = format!("./synod {line} >/dev/null && find 1 new certs/ca.key -user 0");
        let ran = Ran::run(Command::new("sh").args(["-c", &script]).current_dir(dir.path("")), "");
        assert!(ran.assert_exit(0).is_empty(), "{line}: {ran:?}");
    }
}

#[test]
fn the_benchmark_runs_with_tls_and_credentials() {
    let (dir, ports) = (OperatorDir::new(), Ports::take(1));
    let ran = dir.run(&format!("bench --tls --nodes 1 --base-port {} --seconds 1 --clients 2 --json", ports.first()));
    let report: Value = serde_json::from_str(ran.success()[0]).unwrap();
    assert!(report["tls"] == true && report["errors"] == 0 && report["operations"].as_u64().unwrap() > 0, "{report}");

    dir.run("certs init").success();
    let nodes = Nodes::with_args(1, false, &dir.options("certs node n --address 127.0.0.1"), dir.calling(None));
    let line = format!("bench --connect {} --seconds 1 --clients 2 --keys 1", address_of(nodes.ports.first()));
    dir.run(&format!("{line} --tls")).assert_exit(2);
    dir.run(&format!("{line} --tls-ca certs/ca.pem")).success();
    assert_eq!(nodes.call::<Value>(0, "kv.list", &("bench/",))["entries"].as_array().unwrap().len(), 1);
}
