//! The Rust client against real nodes, and how it and the shell choose node addresses.

use std::ffi::OsString;
use std::io;
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use synod::api::PostRow;
use synod::client::{Builder, Client, Condition, ErrorKind, Operation, Transaction};
use synod::rpc::access::basic;
use synod::rpc::client::{Authorities, Calling, Client as NodeClient};
use tempfile::TempDir;

use crate::support::nodes::{Nodes, SYNOD, TIMEOUT, address_of, is_ready};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::shell::Shell;
use crate::support::{until, wait_for};

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Config {
    name: String,
    size: u64,
    tags: Vec<String>,
    parent: Option<String>,
}

fn connect(port: u16) -> Client {
    Builder::new([address_of(port)]).deadline(MINUTE).connect().unwrap()
}

#[test]
fn keys_and_instances_keep_typed_values() {
    let nodes = Nodes::production(1);
    let client = connect(nodes.ports.at(0));
    let config = Config { name: "a <b>".into(), size: 1 << 60, tags: vec!["x".into()], parent: None };
    let written = client.put("app/config", &config).unwrap();
    let entry = client.get::<Config>("app/config").unwrap().unwrap();
    assert_eq!((&entry.value, entry.version), (&config, written.version));
    assert_eq!(client.get::<Config>("missing").unwrap(), None);
    assert_eq!(client.get::<i64>("app/config").unwrap_err().kind(), ErrorKind::WrongType);
    assert_eq!(client.put("nil", &None::<i32>).unwrap_err().kind(), ErrorKind::InvalidInput);
    let conflict = client.compare_and_set("app/config", 0, &config).unwrap_err();
    assert!(conflict.kind() == ErrorKind::Conflict && conflict.is_definite(), "{conflict}");
    client.compare_and_set("app/config", entry.version, "text").unwrap();
    assert_eq!([client.delete("app/config").unwrap(), client.delete("app/config").unwrap()], [true, false]);
    client.put_with_ttl("brief", &1, Duration::from_millis(1)).unwrap();
    wait_for("the key to expire", || client.get::<i32>("brief").unwrap().is_none());

    assert_eq!(client.decided::<Config>("job").unwrap(), None);
    assert!(client.propose("job", &config).unwrap().is_yours);
    let second = client.propose("job", &Config { size: 1, ..config.clone() }).unwrap();
    assert_eq!((second.is_yours, second.value), (false, config.clone()));
    assert_eq!(client.decided("job").unwrap(), Some(config));
}

#[test]
fn a_watch_resumes_from_the_revision_of_a_paginated_listing() {
    let nodes = Nodes::production(1);
    let client = connect(nodes.ports.at(0));
    for first in (0..1100).step_by(100) {
        let puts = (first..first + 100).map(|number| Operation::put(&format!("n/{number:04}"), &number));
        assert!(client.commit(puts.fold(Transaction::new(), Transaction::then)).unwrap().succeeded);
    }
    let listing = client.list::<i32>("n/").unwrap();
    assert!(listing.entries.iter().map(|entry| entry.value).eq(0..1100));
    let change = |condition| {
        let change = Transaction::new().when(condition).then(Operation::increment("n/0007", 1));
        client.commit(change.then(Operation::delete("n/0008")).otherwise(Operation::get("n/0009"))).unwrap()
    };
    let [failed, done] = [Condition::absent("n/0001"), Condition::value("n/0001", &1)].map(change);
    assert_eq!([&failed, &done].map(|it| (it.succeeded, it.value(0).unwrap())), [(false, Some(9)), (true, Some(8))]);
    let events = client.watch::<i32>("n/", listing.revision).take(2).map(Result::unwrap);
    let events: Vec<_> = events.map(|event| (event.key, event.value, event.revision)).collect();
    assert_eq!(events, [("n/0007".to_owned(), Some(8), done.revision), ("n/0008".to_owned(), None, done.revision)]);

    let _: Json = nodes.call(0, "kv.compact", &(client.put("other", &1).unwrap().revision,));
    let mut compacted = client.watch::<i32>("n/", 1);
    assert_eq!(compacted.next().unwrap().unwrap_err().kind(), ErrorKind::HistoryLost);
    assert!(compacted.next().is_none());
    assert_eq!(client.delete_prefix("n/00").unwrap(), 99);
}

#[test]
fn files_and_both_boards_are_written_and_read() {
    let nodes = Nodes::production(1);
    let client = connect(nodes.ports.at(0));
    client.create_file("notes").unwrap();
    assert_eq!(client.create_file("notes").unwrap_err().kind(), ErrorKind::AlreadyExists);
    ["a", "b"].into_iter().for_each(|line| client.append_to_file("notes", line).unwrap());
    assert_eq!((client.read_file("notes").unwrap(), client.files().unwrap()[0].lines), ("a\nb".to_owned(), 2));
    client.delete_file("notes").unwrap();
    assert_eq!(client.read_file("notes").unwrap_err().kind(), ErrorKind::NotFound);

    client.delete_post(client.post("earlier").unwrap()).unwrap();
    let before = client.revision().unwrap();
    let [kept, deleted] = ["one", "two"].map(|text| client.post(text).unwrap());
    client.modify_post(kept, "new").unwrap();
    client.delete_post(deleted).unwrap();
    assert!(client.posts().unwrap().iter().map(|post| (post.id, &*post.text)).eq([(kept, "new")]));
    let texts: Vec<_> =
        client.watch_posts(before).take(4).map(|event| event.unwrap().text.unwrap_or_default()).collect();
    assert_eq!(texts, ["one", "two", "new", ""]);

    let [kept, deleted] = ["one", "two"].map(|text| client.post_eventually(text).unwrap());
    client.modify_eventual_post(&kept, "new").unwrap();
    client.delete_eventual_post(&deleted).unwrap();
    assert!(client.eventual_posts().unwrap().iter().map(|post| (&post.id, &*post.text)).eq([(&kept, "new")]));
}

#[test]
fn lock_and_session_guards_auto_renew_and_release_on_drop() {
    let nodes = Nodes::production(1);
    let client = connect(nodes.ports.at(0));
    let ttl = Duration::from_secs(6);
    let (lock, session) = (client.lock("job", ttl).unwrap(), client.session("worker", ttl).unwrap());
    session.put("alive", &true).unwrap();
    assert!(client.try_lock("job", ttl, Duration::ZERO).unwrap().is_none());
    // This waits for longer than the TTL.
    assert!(client.try_lock("job", ttl, ttl + Duration::from_secs(1)).unwrap().is_none());
    assert!(lock.valid_for().is_some() && session.valid_for().is_some());
    assert!(!lock.wait_until_lost(Duration::ZERO) && !session.wait_until_lost(Duration::from_millis(1)));
    assert!(client.get::<bool>("alive").unwrap().is_some());
    let (token, stale) = (lock.token(), lock.fenced().clone());
    drop((lock, session));
    assert_eq!(client.get::<bool>("alive").unwrap(), None);
    assert_eq!(stale.put("k", &1).unwrap_err().kind(), ErrorKind::Expired);

    let next = client.try_lock("job", ttl, Duration::ZERO).unwrap().unwrap();
    assert!(next.token() > token);
    let _: Json = nodes.call(0, "lock.steal", &("job", "admin", 60_000));
    assert!(next.wait_until_lost(MINUTE) && next.valid_for().is_none());
    assert_eq!(next.release().unwrap_err().kind(), ErrorKind::Expired);
}

#[test]
fn each_lock_grant_gets_a_distinct_owner_name() {
    let nodes = Nodes::production(1);
    let client = connect(nodes.ports.at(0));
    let owners = [(); 3].map(|()| {
        let _lock = client.lock("job", MINUTE).unwrap();
        nodes.call::<Json>(0, "lock.list", &())[0]["owner"].as_str().unwrap().to_owned()
    });
    assert_eq!(std::collections::BTreeSet::from(owners).len(), 3);
}

/// Starts a node that listens on the first port, but whose member address is unreachable, as behind NAT.
fn behind_published_port(ports: &Ports, data: &TempDir, is_new: bool) -> Process {
    let mut serve = Command::new(SYNOD);
    serve.args(["serve", "--id=1", "--listen", &address_of(ports.at(0)), "--data"]).arg(data.path());
    serve.args(["--member", &format!("1={}", address_of(ports.at(1)))]).args(is_new.then_some("--new"));
    let process = Process(serve.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    wait_for("the node", || is_ready(ports.at(0)));
    process
}

#[test]
fn client_keeps_using_the_address_that_responded() {
    let (ports, data) = (Ports::take(2), TempDir::new().unwrap());
    let _node = behind_published_port(&ports, &data, true);
    connect(ports.at(0)).put("k", "v").unwrap();
    let backup = data.path().join("backup").display().to_string();
    let commands: [&[&str]; 5] = [&["get", "k"], &["put", "k", "w"], &["export"], &["backup", &backup], &["status"]];
    for command in commands {
        Shell::bare().env("SYNOD_CONNECT", &address_of(ports.at(0))).with(command).run("").assert_exit(0);
    }
    Shell::connect(ports.at(0)).commands(["set value 5 on 1", "board eventual post hi"]).success();
}

/// Proxies connections from port `from` to the ports `to`, round robin, if `admits` accepts their first bytes.
fn forward(from: u16, to: Vec<u16>, admits: fn(&str) -> bool) {
    let listener = TcpListener::bind(address_of(from)).unwrap();
    let pipe = |mut source: &TcpStream, mut sink: &TcpStream| {
        _ = io::copy(&mut source, &mut sink);
        _ = sink.shutdown(Shutdown::Both);
    };
    let serve = move |client: TcpStream, port: u16| {
        let mut head = [0; 1024];
        let length = client.peek(&mut head).ok()?;
        admits(&String::from_utf8_lossy(&head[..length])).then_some(())?;
        let node = TcpStream::connect(address_of(port)).ok()?;
        thread::scope(|scope| {
            scope.spawn(|| pipe(&client, &node));
            pipe(&node, &client);
        });
        Some(())
    };
    thread::spawn(move || {
        for (client, port) in listener.incoming().flatten().zip(to.into_iter().cycle()) {
            thread::spawn(move || serve(client, port));
        }
    });
}

/// Starts nodes 1 to 3 on the first three ports. Their member addresses are the next three ports, which admit only
/// peers and reject clients.
fn with_internal_names(ports: &Ports, data: &TempDir) -> [Process; 3] {
    let nodes = [0, 1, 2].map(|node| {
        forward(ports.at(node + 3), vec![ports.at(node)], |head| !head.to_lowercase().contains("synod-cluster:"));
        let (mut serve, id) = (Command::new(SYNOD), (node + 1).to_string());
        serve.args(["serve", "--new", "--id", &id, "--listen", &address_of(ports.at(node))]);
        serve.args((1..=3).map(|member| format!("--member={member}={}", address_of(ports.at(member + 2)))));
        Process(
            serve.arg("--data").arg(data.path().join(id)).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap(),
        )
    });
    wait_for("the nodes", || (0..3).all(|node| is_ready(ports.at(node))));
    nodes
}

#[test]
fn several_published_ports_are_all_used() {
    let (ports, data) = (Ports::take(6), TempDir::new().unwrap());
    let mut nodes = with_internal_names(&ports, &data);
    let addresses = [0, 1, 2].map(|node| address_of(ports.at(node)));
    let client = Builder::new(addresses.clone()).deadline(MINUTE).connect().unwrap();
    let mut shell = Shell::bare().with(["--connect", &addresses.join(",")]).session();
    for node in 1..=3 {
        shell.send(&format!("set value 5 on {node}"), &format!("Node {node} responded"));
    }
    assert_eq!(client.increment("n", 1).unwrap(), 1);
    let report = until("doctor to reach every node", || {
        let ran = Shell::bare().with(["doctor", "--output", "json", "--connect", &addresses.join(",")]).run("");
        let report: Json = serde_json::from_str(&ran.stdout).unwrap();
        (0..3).all(|node| report["nodes"][node]["answers"] == true).then_some(ran.stdout)
    });
    assert!(!report.contains("members update"), "{report}");
    nodes[0].kill();
    assert_eq!(client.increment("n", 1).unwrap(), 2);
    shell.send("get n", "2");
}

#[test]
fn behind_a_load_balancer_only_the_named_node_executes_a_command() {
    let (ports, data) = (Ports::take(8), TempDir::new().unwrap());
    let _nodes = with_internal_names(&ports, &data);
    let [all, without_third] = [ports.at(6), ports.at(7)];
    forward(all, ports.all()[..3].to_vec(), |_| true);
    forward(without_third, ports.all()[..2].to_vec(), |_| true);
    let client = connect(all);
    for node in [1, 2, 3, 3, 2, 1] {
        Shell::connect(all)
            .commands(["board", "board eventual"].map(|board| format!("{board} post '{node}' on {node}")))
            .success();
    }
    for command in ["set value 5 on 3", "board eventual post lost on 3", "board post lost on 3"] {
        let ran = Shell::connect(without_third).commands([command]);
        ran.assert_exit(3);
        ran.assert_stderr(&["node 3 was not reached: only other nodes respond", "nothing was done"]);
    }
    let posts: Vec<PostRow> = NodeClient::new(&address_of(all), TIMEOUT).call("board.strong.list", &()).unwrap();
    assert!(posts.len() == 6 && posts.iter().all(|post| post.author.to_string() == post.text), "{posts:?}");
    let posts = until("all posts", || client.eventual_posts().ok().filter(|posts| posts.len() == 6));
    assert!(posts.iter().all(|post| post.id.ends_with(&format!(".{}", post.text))), "{posts:?}");

    for (port, expected) in [(all, [true, true, true]), (without_third, [true, true, false])] {
        let ran = Shell::bare().with(["doctor", "--output", "json", "--connect", &address_of(port)]).run("");
        let report: Json = serde_json::from_str(&ran.stdout).unwrap();
        assert_eq!([0, 1, 2].map(|node| report["nodes"][node]["answers"] == true), expected, "{report}");
        assert!(!ran.stdout.contains("members update"), "{report}");
    }
}

/// Runs [`a_program_that_reads_the_environment`] in a new process, because the tests share their environment.
fn program() -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", "api::rust_client::a_program_that_reads_the_environment", "--nocapture"]);
    command.env_clear().env("IS_CLIENT_PROGRAM", "1");
    command
}

#[test]
fn a_program_that_reads_the_environment() {
    if std::env::var_os("IS_CLIENT_PROGRAM").is_some() {
        Client::from_env().and_then(|client| client.increment("runs", 1)).unwrap();
    }
}

#[test]
fn the_environment_selects_the_cluster_that_the_shell_selects() {
    let (nodes, home) = (Nodes::lab(1), TempDir::new().unwrap());
    let (port, address) = (nodes.ports.first().to_string(), address_of(nodes.ports.first()));
    let run =
        |variables: &[(&str, &str)]| Ran::run(program().env("HOME", home.path()).envs(variables.iter().copied()), "");
    run(&[("SYNOD_BASE_PORT", &port)]).assert_exit(0);
    for (name, value, message) in [
        ("SYNOD_CONECT", &*address, "write SYNOD_CONNECT"),
        ("SYNOD_CONTEXT", "test", "unknown context 'test'"),
        ("SYNOD_CONNECT", &format!("{address}/staging"), "invalid address"),
        ("SYNOD_CONNECT", &format!("ann@{address}"), "no user name"),
    ] {
        run(&[("SYNOD_BASE_PORT", &port), (name, value)]).assert_stderr(&[message]);
    }
    let directory = home.path().join(".config/synod");
    std::fs::create_dir_all(&directory).unwrap();
    let file = format!("context = 'test'\n[contexts.test]\nconnect = ['{address}']\n");
    std::fs::write(directory.join("config.toml"), file).unwrap();
    run(&[("SYNOD_BASE_PORT", "0")]).assert_exit(0);
    assert_eq!(Client::connect([address]).unwrap().get::<i64>("runs").unwrap().unwrap().value, 2);
}

#[test]
fn tls_and_credentials_come_from_the_builder_or_the_environment() {
    let dir = TempDir::new().unwrap();
    let run = |line: &str| {
        Ran::run(Command::new(SYNOD).current_dir(&dir).args(line.split(' ')), "").assert_exit(0)[0].to_owned()
    };
    let secret = run("credentials add ann --role admin");
    for line in [
        "credentials cluster",
        "certs init",
        "certs node n --address 127.0.0.1",
        "certs client ann",
        "certs init --dir other",
    ] {
        run(line);
    }
    let path = |file: &str| dir.path().join(file);
    let (ca, cert) = (path("certs/ca.pem"), path("certs/ann.pem"));
    let options = [
        ("--credentials", "credentials.toml"),
        ("--cluster-secret", "cluster.secret"),
        ("--tls-ca", "certs/ca.pem"),
        ("--tls-clients", "certs/ca.pem"),
        ("--tls-cert", "certs/n.pem"),
        ("--tls-key", "certs/n.key"),
    ];
    let options: Vec<OsString> =
        options.into_iter().flat_map(|(option, file)| [option.into(), path(file).into()]).collect();
    let (authorization, authorities) = (Some(basic("ann", &secret)), Authorities::read(&ca).ok());
    let mut nodes =
        Nodes::with_args(1, false, &options, Calling { authorization, authorities, ..Calling::plain(TIMEOUT) });
    let address = address_of(nodes.ports.first());

    let plain = || Builder::new([&address]).deadline(MINUTE);
    let client = plain().tls_ca(&ca).credentials("ann", &secret).connect().unwrap();
    plain().tls_ca(&ca).client_cert(&cert).connect().unwrap().increment("runs", 1).unwrap();
    for (builder, kind) in [
        (plain().tls_ca(&ca), ErrorKind::PermissionDenied),
        (plain().tls_ca(&ca).credentials("ann", "wrong"), ErrorKind::PermissionDenied),
        (plain().tls_ca(path("other/ca.pem")).credentials("ann", &secret), ErrorKind::Unavailable),
        (plain().credentials("ann", &secret), ErrorKind::Unavailable),
        (plain().tls_ca(path("missing")), ErrorKind::InvalidInput),
        (plain().client_cert(&cert), ErrorKind::InvalidInput),
    ] {
        let error = builder.connect().unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
    }

    std::fs::write(path("secret"), format!("{secret}\n")).unwrap();
    let [cert, file] = [cert, path("secret")].map(|path| path.display().to_string());
    let user = ("SYNOD_USER", "ann");
    for (variables, error) in [
        (vec![user, ("SYNOD_SECRET", &secret)], None),
        (vec![user, ("SYNOD_SECRET_FILE", &file)], None),
        (vec![("SYNOD_CLIENT_CERT", &cert)], None),
        (vec![user, ("SYNOD_SECRET", "wrong")], Some("PermissionDenied")),
        (vec![user, ("SYNOD_SECRET", &secret), ("SYNOD_LOCK", "job"), ("SYNOD_LOCK_TOKEN", "1")], Some("Expired")),
    ] {
        let ran = Ran::run(program().env("SYNOD_CONNECT", &address).env("SYNOD_TLS_CA", &ca).envs(variables), "");
        assert_eq!(ran.code == Some(0), error.is_none(), "{ran:?}");
        ran.assert_stderr(error.as_slice());
    }
    assert_eq!(client.get::<i64>("runs").unwrap().unwrap().value, 4);

    // An untrusted certificate is no outage, so it ends a wait without a limit.
    let client = plain().deadline(Duration::from_secs(5)).tls_ca(&ca).client_cert(&cert).connect().unwrap();
    run("certs node n --address 127.0.0.1 --dir other");
    nodes.kill(0);
    let mut serve = Command::new(SYNOD);
    serve.current_dir(&dir).args(["serve", "--new", "--id=1", "--data=other/data", &format!("--member=1={address}")]);
    serve.args(["--tls-ca=other/ca.pem", "--tls-cert=other/n.pem", "--tls-key=other/n.key"]);
    let _untrusted = Process(serve.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    let error = client.lock("job", MINUTE).unwrap_err();
    assert!(error.is_definite() && error.to_string().contains("certificate"), "{error}");
}

#[test]
fn revisions_beyond_32_bits_are_integers_and_cursors() {
    let (ports, old, new) = (Ports::take(2), TempDir::new().unwrap(), TempDir::new().unwrap());
    let (mut node, address) = (behind_published_port(&ports, &old, true), address_of(ports.at(0)));
    let backup = old.path().join("backup").display().to_string();
    Shell::bare().with(["backup", "--connect", &address, &backup]).run("").assert_exit(0);
    node.kill();
    Shell::bare().with(["restore", &backup, "--data", &format!("1={}", new.path().display())]).run("").assert_exit(0);
    let _node = behind_published_port(&ports, &new, false);
    let client = connect(ports.at(0));
    let [first, second] = [1, 2].map(|value| client.put("k", &value).unwrap());
    assert!(first.revision > u64::from(u32::MAX));
    assert_eq!(client.watch::<i32>("k", first.revision).next().unwrap().unwrap().revision, second.revision);
    let ids = ["a", "b"].map(|text| client.post(text).unwrap());
    assert!(client.posts().unwrap().iter().map(|post| post.id).eq(ids));

    let raw = NodeClient::new(&address, TIMEOUT);
    let counter = |options: Json| raw.call::<_, Json>("kv.get", &("k", options)).unwrap()["counter"].clone();
    assert_eq!(counter(json!({"i8": true})), json!(second.revision));
    assert!(counter(json!({})).is_f64());
    let lock = client.lock("job", MINUTE).unwrap();
    assert!(lock.token() > u64::from(u32::MAX), "{lock:?}");
    assert!(lock.fenced().put("k", &3).unwrap().revision > second.revision);
    let writes = ["put k 4", "incr k", "lock other me", "board post c", "queue put q 1", "session open 60", "del k"];
    for command in ["get k"].into_iter().chain(writes) {
        let ran = Shell::connect(ports.at(0)).with(["--output", "json"]).commands([command]);
        let printed: Json = serde_json::from_str(ran.success()[0]).unwrap();
        let members =
            || [&printed, &printed["lock"]].into_iter().filter_map(Json::as_object).flat_map(|it| it.values());
        assert!(members().any(|member| member.as_u64() > Some(u32::MAX.into())), "{printed}");
        assert!(!members().any(Json::is_f64), "{printed}");
    }
}

#[test]
fn each_documented_error_has_its_kind() {
    let nodes = Nodes::production(1);
    let client = connect(nodes.ports.at(0));
    client.put("text", "a").unwrap();
    client.put("most", &i64::MAX).unwrap();
    client.call::<_, Json>("retire", &("old/",)).unwrap();
    let session = client.session("worker", MINUTE).unwrap();
    client.call::<_, Json>("session.close", &(session.id(),)).unwrap();
    let sum = Transaction::new().then(Operation::increment("text", 1));
    let cancelled = client.cancel_on(Arc::new(AtomicBool::new(true)));
    for (result, kind) in [
        (client.increment("text", 1).map(drop), ErrorKind::Conflict),
        (client.increment("most", 1).map(drop), ErrorKind::Conflict),
        (client.commit(sum).map(drop), ErrorKind::Conflict),
        (client.append_to_file("missing", "a"), ErrorKind::NotFound),
        (client.delete_file("missing"), ErrorKind::NotFound),
        (client.modify_post(999, "a"), ErrorKind::NotFound),
        (client.delete_post(999), ErrorKind::NotFound),
        (client.propose("old/a", &1).map(drop), ErrorKind::Retired),
        (client.put("k", &"v".repeat(2 << 20)).map(drop), ErrorKind::LimitExceeded),
        (client.put("k", &"v".repeat(5 << 20)).map(drop), ErrorKind::LimitExceeded),
        (session.put("k", &1).map(drop), ErrorKind::Expired),
        (cancelled.put("k", &1).map(drop), ErrorKind::Cancelled),
        (Client::connect(["http://127.0.0.1:1"]).map(drop), ErrorKind::InvalidInput),
        (client.call("no.such.method", &()), ErrorKind::Rejected),
        (client.call("kv.put", &("k",)), ErrorKind::InvalidInput),
        (client.call("kv.put", &("k", 1, 2)), ErrorKind::InvalidInput),
        (client.call("kv.get", "k"), ErrorKind::InvalidInput),
        (client.call::<_, bool>("kv.get", &("k",)).map(drop), ErrorKind::WrongType),
        (client.call::<_, bool>("kv.delete", &("most",)).map(drop), ErrorKind::OutcomeUnknown),
    ] {
        let error = result.unwrap_err();
        assert_eq!(error.kind(), kind, "{error}");
    }
    assert_eq!(client.get::<Json>("k").unwrap(), None);
}

#[test]
fn a_generic_call_completes_its_parameters_and_is_fenced() {
    let nodes = Nodes::production(1);
    let client = connect(nodes.ports.at(0));
    let call = |method: &str, params: Json| client.call::<_, Json>(method, &params).unwrap();
    assert_eq!(call("kv.incr", json!(["n"]))["value"], 1);
    assert_eq!([(); 2].map(|()| call("kv.incr", json!(["n", 1, {"request": "me/1"}]))["value"].clone()), [2, 2]);
    assert_eq!(call("propose", json!(["red"]))["value"], call("decided", json!([]))["value"]);
    assert_eq!(call("kv.watch", json!(["none", "", 60_000]))["events"], json!([]));
    assert_eq!(call("board.eventual.post", json!(["hi"]))["text"], "hi");
    assert!(call("queue.put", json!(["jobs", "resize"]))["id"].is_u64());
    assert!(call("files.history", json!([])).is_object() && call("status", json!([]))["members"].is_array());

    // The first grant lasts longer than one attempt, and the second acquisition must not share it.
    let [first, second] = [(); 2].map(|()| call("lock.acquire", json!(["job", "me", 3000, 60_000]))["token"].as_u64());
    assert!(first.is_some() && second > first);
    let stale = client.lock("other", MINUTE).unwrap().fenced().clone();
    assert_eq!(stale.call::<_, Json>("kv.incr", &("n",)).unwrap_err().kind(), ErrorKind::Expired);
}

#[test]
fn a_generic_write_that_times_out_is_found_by_its_request_id() {
    let mut nodes = Nodes::production(1);
    let patient = connect(nodes.ports.at(0));
    let client = Builder::new([address_of(nodes.ports.at(0))]).deadline(Duration::from_secs(8)).connect().unwrap();
    nodes.process(0).signal("STOP");
    // The deadline exceeds the response timeout, so the node's socket holds two attempts.
    let error = client.call::<_, Json>("kv.incr", &("n",)).unwrap_err();
    nodes.process(0).signal("CONT");
    let again = patient.call::<_, Json>("kv.incr", &("n", 1, json!({"request": error.request_id().unwrap()})));
    assert_eq!((&again.unwrap()["value"], patient.increment("n", 0).unwrap()), (&json!(1), 1));
}

#[test]
fn a_watch_continues_after_a_timeout_and_a_wrong_type() {
    let mut nodes = Nodes::production(1);
    let client = connect(nodes.ports.at(0));
    let mut watch = client.watch::<i32>("k", client.revision().unwrap());
    assert_eq!(watch.next_timeout(Duration::ZERO).unwrap(), None);
    nodes.kill(0);
    assert_eq!(watch.next_timeout(Duration::from_millis(1)).unwrap_err().kind(), ErrorKind::Unavailable);
    nodes.start(0);
    [json!("text"), json!(1)].iter().for_each(|value| _ = client.put("k", value).unwrap());
    assert_eq!(watch.next_timeout(MINUTE).unwrap_err().kind(), ErrorKind::WrongType);
    assert_eq!(watch.next_timeout(MINUTE).unwrap().unwrap().value, Some(1));
}

#[test]
fn a_cancelled_generic_wait_leaves_the_queue() {
    let nodes = Nodes::production(1);
    let (client, flag) = (connect(nodes.ports.at(0)), Arc::new(AtomicBool::new(false)));
    let (lock, waiter) = (client.lock("job", MINUTE).unwrap(), client.cancel_on(Arc::clone(&flag)));
    let waiter = thread::spawn(move || waiter.call::<_, Json>("lock.acquire", &("job", "late", 3_600_000, 600_000)));
    wait_for("the waiter to queue", || nodes.call::<Json>(0, "lock.list", &())[0]["queue"] == json!(["late"]));
    flag.store(true, Ordering::Relaxed);
    assert_eq!(waiter.join().unwrap().unwrap_err().kind(), ErrorKind::Cancelled);
    lock.release().unwrap();
    assert_eq!(nodes.call::<Json>(0, "lock.list", &()), json!([]));
}
