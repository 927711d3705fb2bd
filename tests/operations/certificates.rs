//! Certificates as `synod certs` makes them, and files that a running node reads again.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{TryRecvError, channel};
use std::thread;

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use synod::api::{Got, Version, Whose, Wrote};
use synod::protocol::faults::FORBIDDEN;
use synod::rpc::access::basic;
use synod::rpc::client::{Authorities, CallError, Calling, Client, Identity};
use tempfile::TempDir;

use crate::support::nodes::{Nodes, SYNOD, TIMEOUT, address_of, fault};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::until_so;

/// A directory for all that an operator makes.
pub(crate) struct OperatorDir(TempDir);

impl OperatorDir {
    pub(crate) fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Runs the program in this directory.
    #[track_caller]
    pub(crate) fn run(&self, line: &str) -> Ran {
        let mut command = Command::new(SYNOD);
        command.current_dir(self.0.path()).env_remove("RUST_LOG").args(line.split_whitespace());
        Ran::of(&mut command, "")
    }

    /// The options for `synod serve` that the program says when it has made a node's certificate.
    #[track_caller]
    pub(crate) fn options(&self, line: &str) -> Vec<OsString> {
        let ran = self.run(line);
        let last = *ran.good().last().unwrap();
        let options = last.trim().strip_prefix("synod serve ... ").unwrap_or_else(|| panic!("{}", ran.stdout));
        let whole = |word: &str| if word.starts_with("--") { word.into() } else { self.path(word).into_os_string() };
        options.split(' ').map(whole).collect()
    }

    /// How to call nodes whose certificates this desk's present authority has signed.
    pub(crate) fn calling(&self, authorization: Option<String>) -> Calling {
        let authorities = Some(Authorities::read(&self.path("certs/ca.pem")).unwrap());
        Calling { authorization, authorities, ..Calling::plain(TIMEOUT) }
    }
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

#[test]
fn two_commands_make_a_cluster_speak_tls() {
    let desk = OperatorDir::new();
    let ran = desk.run("certs node node1 --address 127.0.0.1");
    ran.ended_with(1);
    ran.complains(&["ca.pem", "create a CA with 'synod certs init'"]);
    desk.run("certs init").good();
    let options = desk.options("certs node node1 --address 127.0.0.1 node1.example ::1");
    for name in ["ca", "node1"] {
        let key = desk.path(&format!("certs/{name}.key"));
        assert!(fs::read_to_string(&key).unwrap().starts_with("-----BEGIN PRIVATE KEY-----"), "PKCS#8");
        assert_eq!((mode(&key), mode(&key.with_extension("pem"))), (0o600, 0o644));
    }
    assert_eq!(fs::read_dir(desk.path("certs")).unwrap().count(), 4, "nothing is left beside them");
    let nodes = Nodes::guarded(3, false, &options, desk.calling(None));
    assert_eq!(nodes.propose(1, "secret", "default").outcome, Whose::Yours);
    nodes.all_learn("default", "secret");
}

#[test]
fn certificates_are_replaced_only_if_that_is_wanted() {
    let desk = OperatorDir::new();
    desk.run("certs init --days 100").good();
    // No longer than its authority.
    let expiry = |ran: &Ran| ran.stdout.lines().next().unwrap().split_once("valid until ").unwrap().1.to_owned();
    let node = desk.run("certs node n --address localhost --days 1000");
    let authority = desk.run("certs init --days 100 --replace");
    assert_eq!(expiry(&node), expiry(&authority));
    let files = ["ca.pem", "ca.key", "n.pem", "n.key"].map(|name| desk.path("certs").join(name));
    let read = || files.each_ref().map(|file| fs::read(file).unwrap());
    let before = read();
    for line in ["certs init", "certs node n --address localhost"] {
        let ran = desk.run(line);
        ran.ended_with(1);
        ran.complains(&["exists", "--replace", "nothing was changed"]);
    }
    // One file is enough to refuse.
    fs::remove_file(&files[2]).unwrap();
    desk.run("certs node n --address localhost").ended_with(1);
    assert_eq!(fs::read(&files[3]).unwrap(), before[3]);
    desk.run("certs node n --address localhost --replace").good();
    let after = read();
    assert!(after[0] == before[0] && after[1] == before[1] && after[2] != before[2] && after[3] != before[3]);
    assert_eq!(mode(&files[3]), 0o600);

    for (line, says) in [
        ("certs node n", "--address"),
        ("certs node n --address 127.0.0.1:80", "without port"),
        ("certs node ca --address a", "reserved for the CA's files"),
        ("certs node ../n --address a", "use letters, digits"),
        ("certs node n --address a --days 0", "expected whole days in 1.."),
    ] {
        let ran = desk.run(line);
        ran.ended_with(2);
        ran.complains(&[says]);
    }
    // What is no authority signs nothing.
    for (from, to, says) in [
        ("n.key", "ca.key", "this key does not match"),
        ("n.pem", "ca.pem", "not a CA certificate"),
        ("n.key", "ca.pem", "invalid certificate"),
        ("n.pem", "ca.key", "invalid key"),
    ] {
        fs::write(&files[0], &after[0]).unwrap();
        fs::write(&files[1], &after[1]).unwrap();
        fs::copy(desk.path("certs").join(from), desk.path("certs").join(to)).unwrap();
        let ran = desk.run("certs node other --address a");
        ran.ended_with(1);
        ran.complains(&[to, says, "nothing was changed"]);
        assert!(!desk.path("certs/other.pem").exists() && !desk.path("certs/other.key").exists());
    }
}

#[test]
fn certificates_and_credentials_are_read_again_without_losing_a_connection() {
    let desk = OperatorDir::new();
    let secret = |ran: Ran| ran.good()[0].to_owned();
    let alice = secret(desk.run("credentials add alice"));
    desk.run("credentials cluster").good();
    desk.run("certs init").good();
    let mut options = desk.options("certs node n --address 127.0.0.1 --days 20");
    for (option, file) in [("--credentials", "credentials.toml"), ("--cluster-secret", "cluster.secret")] {
        options.extend([option.into(), desk.path(file).into_os_string()]);
    }
    let old = desk.calling(Some(basic("alice", &alice)));
    // During a change of the CA, the nodes trust both.
    let first = fs::read(desk.path("certs/ca.pem")).unwrap();
    desk.run("certs init --replace").good();
    let second = fs::read(desk.path("certs/ca.pem")).unwrap();
    fs::write(desk.path("certs/ca.pem"), [&first[..], &second].concat()).unwrap();
    let mut nodes = Nodes::guarded(1, false, &options, old.clone());
    fs::write(desk.path("certs/ca.pem"), second).unwrap();
    let address = address_of(nodes.ports.at(0));
    let is_served =
        |calling: &Calling| Client::calling(&address, calling).call::<_, Version>("synod.version", &()).is_ok();
    let log = |nodes: &Nodes, text: &str| until_so(text, || nodes.logged(0).contains(text));
    log(&nodes, "the certificate of this node expires in 20 days");

    let (client, calls, (end, ended)) = (nodes.client(0).clone(), AtomicU64::new(0), channel::<()>());
    thread::scope(|scope| {
        // It ends with this closure, also if that panics.
        let _end = end;
        // Its connection was made with the old certificate. A new one would fail, because it trusts the old authority.
        let (calls, client) = (&calls, &client);
        let running = scope.spawn(move || {
            while ended.try_recv() == Err(TryRecvError::Empty) {
                client.call::<_, Version>("synod.version", &()).unwrap();
                calls.fetch_add(1, Ordering::Relaxed);
            }
        });
        let goes_on = || {
            let before = calls.load(Ordering::Relaxed);
            until_so("further calls", || running.is_finished() || calls.load(Ordering::Relaxed) > before + 10);
            assert!(!running.is_finished());
        };
        desk.run("certs node n --address 127.0.0.1 --days 100 --replace").good();
        let new = desk.calling(Some(basic("alice", &alice)));
        assert!(is_served(&old) && !is_served(&new), "not before it is told");
        nodes.process(0).signal("HUP");
        log(&nodes, "new connections use this certificate, which expires in 100 days");
        assert!(is_served(&new) && !is_served(&old));
        goes_on();

        // What is broken changes nothing.
        let (key, callers) = (desk.path("certs/n.key"), desk.path("credentials.toml"));
        let good = [&key, &callers].map(|file| fs::read(file).unwrap());
        fs::copy(desk.path("certs/ca.key"), &key).unwrap();
        fs::write(&callers, "[alice]\n").unwrap();
        nodes.process(0).signal("HUP");
        log(&nodes, "the old certificate stays in use");
        log(&nodes, "the old credentials stay in use");
        assert!(nodes.logged(0).contains("does not match the first certificate in"));
        assert!(is_served(&new));
        goes_on();
        [&key, &callers].into_iter().zip(good).for_each(|(file, good)| fs::write(file, good).unwrap());

        let bob = desk.calling(Some(basic("bob", &secret(desk.run("credentials add bob")))));
        assert!(!is_served(&bob));
        nodes.process(0).signal("HUP");
        log(&nodes, "credentials.toml: 2 users");
        assert!(is_served(&bob) && is_served(&new));

        // Peers would reject a certificate for another host, and one of another CA.
        for (host, why) in [("other.example", "not valid for name"), ("127.0.0.1", "BadSignature")] {
            desk.run(&format!("certs node n --address {host} --replace")).good();
            nodes.process(0).signal("HUP");
            log(&nodes, why);
            assert!(is_served(&new));
            desk.run("certs init --replace").good();
        }
        goes_on();
    });
}

#[test]
fn a_caller_gets_a_new_secret_only_if_that_is_wanted() {
    let desk = OperatorDir::new();
    let old = desk.run("credentials add alice").good()[0].to_owned();
    let before = fs::read(desk.path("credentials.toml")).unwrap();
    let ran = desk.run("credentials add alice --role admin");
    assert_eq!(ran.ended_with(1), Vec::<&str>::new(), "no secret is told");
    ran.complains(&["user alice already exists", "--replace", "nothing was changed"]);
    assert_eq!(fs::read(desk.path("credentials.toml")).unwrap(), before);
    assert_ne!(desk.run("credentials add alice --role admin --replace").good()[0], old);
    assert_eq!(desk.run("credentials list").good(), ["alice  admin"]);
}

#[test]
fn a_certificate_names_its_caller_and_needs_no_secret() {
    let desk = OperatorDir::new();
    desk.run("certs init").good();
    let mut options = desk.options("certs node n --address 127.0.0.1");
    desk.run("credentials cluster cluster.secret").good();
    let root = desk.run("credentials add root --role admin").good()[0].to_owned();
    desk.run("credentials add ann --role reader").good();
    for (option, file) in [
        ("--tls-clients", "certs/ca.pem"),
        ("--credentials", "credentials.toml"),
        ("--cluster-secret", "cluster.secret"),
    ] {
        options.extend([option.into(), desk.path(file).into_os_string()]);
    }
    for name in ["ann", "bob"] {
        let ran = desk.run(&format!("certs client {name}"));
        assert!(ran.stdout.contains(&format!("synod credentials add {name}")), "{}", ran.stdout);
    }
    // The nodes show each other no certificate, and are known by their secret.
    let mut nodes = Nodes::guarded(3, false, &options, desk.calling(Some(basic("root", &root))));
    until_so("a leader", || nodes.client(0).call::<_, Wrote>("kv.put", &("x", 5)).is_ok());
    let address = address_of(nodes.ports.at(0));
    let as_caller = |name: &str| {
        let identity = Some(Identity::read(&desk.path(&format!("certs/{name}.pem"))).unwrap());
        Client::calling(&address, &Calling { identity, ..desk.calling(None) })
    };
    let (ann, bob) = (as_caller("ann"), as_caller("bob"));
    assert!(ann.call::<_, Got>("kv.get", &("x",)).unwrap().found);
    let refused = fault(ann.call::<_, Wrote>("kv.put", &("x", 6)));
    assert!(refused.code == FORBIDDEN.code && refused.string.contains("requires the role client"), "{refused}");
    let refused = fault(bob.call::<_, Got>("kv.get", &("x",)));
    assert!(refused.code == FORBIDDEN.code && refused.string.contains("synod credentials add bob"), "{refused}");
    // The certificate of a node does not name a user, not even one who is in the file.
    desk.run("credentials add n --role admin").good();
    let node = as_caller("n");
    let refused = fault(node.call::<_, Got>("kv.get", &("x",)));
    assert!(refused.code == FORBIDDEN.code && refused.string.contains("synod credentials add node:n"), "{refused}");
    let nobody = Client::calling(&address, &desk.calling(None)).call::<_, Got>("kv.get", &("x",));
    assert!(matches!(nobody, Err(CallError::Status(401))), "{nobody:?}");

    let shell = |name: &str| {
        let files = format!("--tls-ca certs/ca.pem --client-cert certs/{name}.pem");
        desk.run(&format!("--connect {address} {files} -c leader"))
    };
    shell("ann").good();
    shell("bob").ended_with(3);

    // The file is read again, and so are the authorities.
    desk.run("credentials add bob").good();
    desk.run("credentials add node:n --role reader").good();
    nodes.process(0).signal("HUP");
    until_so("bob to be known", || bob.call::<_, Wrote>("kv.put", &("x", 7)).is_ok());
    assert!(node.call::<_, Got>("kv.get", &("x",)).unwrap().found);
    assert_eq!(fault(node.call::<_, Wrote>("kv.put", &("x", 8))).code, FORBIDDEN.code);
    let other = OperatorDir::new();
    other.run("certs init").good();
    other.run("certs client ann").good();
    let identity = Some(Identity::read(&other.path("certs/ann.pem")).unwrap());
    let theirs = || Client::calling(&address, &Calling { identity: identity.clone(), ..desk.calling(None) });
    let read = || theirs().call::<_, Got>("kv.get", &("x",));
    assert!(matches!(read(), Err(CallError::NoAnswer(_) | CallError::Unreachable(_))), "of another authority");
    let authority = |desk: &OperatorDir| fs::read_to_string(desk.path("certs/ca.pem")).unwrap();
    fs::write(desk.path("certs/ca.pem"), authority(&desk) + &authority(&other)).unwrap();
    nodes.process(0).signal("HUP");
    until_so("the other authority", || read().is_ok());
}

#[test]
fn a_node_starts_with_a_certificate_that_has_expired_and_complains() {
    let (desk, ports) = (OperatorDir::new(), Ports::take(1));
    let key = KeyPair::generate().unwrap();
    let mut old = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    (old.not_before, old.not_after) = (date_time_ymd(2001, 1, 1), date_time_ymd(2002, 1, 1));
    fs::write(desk.path("n.pem"), old.self_signed(&key).unwrap().pem()).unwrap();
    fs::write(desk.path("n.key"), key.serialize_pem()).unwrap();
    let [socket, log] = ["socket", "log"].map(|name| desk.path(name));
    let address = address_of(ports.first());
    let mut command = Command::new(SYNOD);
    command.env_remove("RUST_LOG").args(["serve", "--new", "--id", "1", "--listen", &address]);
    command.args(["--member", &format!("1={address}"), "--until-stdin-closes"]);
    desk.run("certs init --dir .").good();
    let files = [("cert", "n.pem"), ("key", "n.key"), ("ca", "ca.pem")];
    files.into_iter().for_each(|(what, name)| _ = command.arg(format!("--tls-{what}")).arg(desk.path(name)));
    command.arg(format!("--listen=unix:{}", socket.display())).arg("--data").arg(desk.path("d"));
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(File::create(&log).unwrap());
    let node = Process(command.spawn().unwrap());
    // A user of this machine sees by its socket what is wrong.
    let client = Client::new(&format!("unix:{}", socket.display()), TIMEOUT);
    until_so("the node to answer", || client.call::<_, Version>("synod.version", &()).is_ok());
    let says = |text: &str| until_so(text, || fs::read_to_string(&log).unwrap().contains(text));
    says("the certificate of this node has expired");
    let status = desk.run(&format!("status --connect unix:{}", socket.display()));
    assert!(status.good().iter().any(|line| line.starts_with("The certificate of node 1 has expired: ")), "{status:?}");
    let mut stream = UnixStream::connect(&socket).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    let mut metrics = String::new();
    stream.read_to_string(&mut metrics).unwrap();
    assert!(metrics.contains("\nsynod_certificate_expiry_seconds -"), "{metrics}");
    node.signal("HUP");
    says("the certificate expired on 2002-01-01");
    desk.run("certs node n --address 127.0.0.1 --dir . --replace").good();
    node.signal("HUP");
    says("new connections use this certificate");
}
