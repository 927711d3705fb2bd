//! `synod certs`, and reloading certificates and credentials in a running node.

use std::assert_matches;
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

use rcgen::{CertificateParams, KeyPair, PKCS_ECDSA_P256_SHA256, date_time_ymd};
use synod::api::{Got, Version, Whose, Wrote};
use synod::protocol::faults::FORBIDDEN;
use synod::rpc::access::basic;
use synod::rpc::client::{Authorities, CallError, Calling, Client, Identity};
use tempfile::TempDir;

use crate::support::nodes::{Nodes, SYNOD, TIMEOUT, address_of, fault};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::wait_for;

/// A working directory for an operator's certificates and credentials.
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
        Ran::run(&mut command, "")
    }

    /// Runs a `certs node` command, and returns the `synod serve` options that it prints.
    #[track_caller]
    pub(crate) fn options(&self, line: &str) -> Vec<OsString> {
        let ran = self.run(line);
        let last = *ran.success().last().unwrap();
        let options = last.trim().strip_prefix("synod serve ... ").unwrap_or_else(|| panic!("{}", ran.stdout));
        let whole = |word: &str| if word.starts_with("--") { word.into() } else { self.path(word).into_os_string() };
        options.split(' ').map(whole).collect()
    }

    /// Client settings that trust this directory's current CA.
    pub(crate) fn calling(&self, authorization: Option<String>) -> Calling {
        let authorities = Some(Authorities::read(&self.path("certs/ca.pem")).unwrap());
        Calling { authorization, authorities, ..Calling::plain(TIMEOUT) }
    }
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

#[test]
fn two_commands_set_up_tls_for_a_cluster() {
    let dir = OperatorDir::new();
    let ran = dir.run("certs node node1 --address 127.0.0.1");
    ran.assert_exit(1);
    ran.assert_stderr(&["ca.pem", "create a CA with 'synod certs init'"]);
    dir.run("certs init").success();
    let options = dir.options("certs node node1 --address 127.0.0.1 node1.example ::1");
    for name in ["ca", "node1"] {
        let key = dir.path(&format!("certs/{name}.key"));
        assert!(fs::read_to_string(&key).unwrap().starts_with("-----BEGIN PRIVATE KEY-----"), "PKCS#8");
        assert_eq!(KeyPair::from_pem(&fs::read_to_string(&key).unwrap()).unwrap().algorithm(), &PKCS_ECDSA_P256_SHA256);
        assert_eq!((mode(&key), mode(&key.with_extension("pem"))), (0o600, 0o644));
    }
    assert_eq!(fs::read_dir(dir.path("certs")).unwrap().count(), 4, "nothing is left beside them");
    let nodes = Nodes::with_args(3, false, &options, dir.calling(None));
    assert_eq!(nodes.propose(1, "secret", "default").outcome, Whose::Yours);
    nodes.wait_learned("default", "secret");
}

#[test]
fn certificates_are_overwritten_only_with_replace() {
    let dir = OperatorDir::new();
    dir.run("certs init --days 100").success();
    // A certificate does not outlive its CA.
    let expiry = |ran: &Ran| ran.stdout.lines().next().unwrap().split_once("valid until ").unwrap().1.to_owned();
    let node = dir.run("certs node n --address localhost --days 1000");
    let authority = dir.run("certs init --days 100 --replace");
    assert_eq!(expiry(&node), expiry(&authority));
    let files = ["ca.pem", "ca.key", "n.pem", "n.key"].map(|name| dir.path("certs").join(name));
    let read = || files.each_ref().map(|file| fs::read(file).unwrap());
    let before = read();
    for line in ["certs init", "certs node n --address localhost"] {
        let ran = dir.run(line);
        ran.assert_exit(1);
        ran.assert_stderr(&["exists", "--replace", "nothing was changed"]);
    }
    // The command refuses even if only one of its output files exists.
    fs::remove_file(&files[2]).unwrap();
    dir.run("certs node n --address localhost").assert_exit(1);
    assert_eq!(fs::read(&files[3]).unwrap(), before[3]);
    dir.run("certs node n --address localhost --replace").success();
    let after = read();
    assert!(after[0] == before[0] && after[1] == before[1] && after[2] != before[2] && after[3] != before[3]);
    assert_eq!(mode(&files[3]), 0o600);

    for (line, expected) in [
        ("certs node n", "--address"),
        ("certs node n --address 127.0.0.1:80", "without port"),
        ("certs node ca --address a", "reserved for the CA's files"),
        ("certs node ../n --address a", "use letters, digits"),
        ("certs node n --address a --days 0", "expected whole days in 1.."),
    ] {
        let ran = dir.run(line);
        ran.assert_exit(2);
        ran.assert_stderr(&[expected]);
    }
    // An invalid CA signs nothing.
    for (from, to, expected) in [
        ("n.key", "ca.key", "this key does not match"),
        ("n.pem", "ca.pem", "not a CA certificate"),
        ("n.key", "ca.pem", "invalid certificate"),
        ("n.pem", "ca.key", "invalid key"),
    ] {
        fs::write(&files[0], &after[0]).unwrap();
        fs::write(&files[1], &after[1]).unwrap();
        fs::copy(dir.path("certs").join(from), dir.path("certs").join(to)).unwrap();
        let ran = dir.run("certs node other --address a");
        ran.assert_exit(1);
        ran.assert_stderr(&[to, expected, "nothing was changed"]);
        assert!(!dir.path("certs/other.pem").exists() && !dir.path("certs/other.key").exists());
    }
}

#[test]
fn certificates_and_credentials_reload_without_dropping_connections() {
    let dir = OperatorDir::new();
    let secret = |ran: Ran| ran.success()[0].to_owned();
    let alice = secret(dir.run("credentials add alice"));
    dir.run("credentials cluster").success();
    dir.run("certs init").success();
    let mut options = dir.options("certs node n --address 127.0.0.1 --days 20");
    for (option, file) in [("--credentials", "credentials.toml"), ("--cluster-secret", "cluster.secret")] {
        options.extend([option.into(), dir.path(file).into_os_string()]);
    }
    let old = dir.calling(Some(basic("alice", &alice)));
    // During a change of the CA, the nodes trust both.
    let first = fs::read(dir.path("certs/ca.pem")).unwrap();
    dir.run("certs init --replace").success();
    let second = fs::read(dir.path("certs/ca.pem")).unwrap();
    fs::write(dir.path("certs/ca.pem"), [&first[..], &second].concat()).unwrap();
    let mut nodes = Nodes::with_args(1, false, &options, old.clone());
    fs::write(dir.path("certs/ca.pem"), second).unwrap();
    let address = address_of(nodes.ports.at(0));
    let is_served =
        |calling: &Calling| Client::calling(&address, calling).call::<_, Version>("synod.version", &()).is_ok();
    let log = |nodes: &Nodes, text: &str| wait_for(text, || nodes.read_log(0).contains(text));
    log(&nodes, "the certificate of this node expires in 20 days");

    let (client, calls, (end, ended)) = (nodes.client(0).clone(), AtomicU64::new(0), channel::<()>());
    thread::scope(|scope| {
        // Dropping the sender stops the client thread, even on a panic.
        let _end = end;
        // This connection was made with the old certificate. A new one would fail, because the client trusts only the
        // old CA.
        let (calls, client) = (&calls, &client);
        let running = scope.spawn(move || {
            while ended.try_recv() == Err(TryRecvError::Empty) {
                client.call::<_, Version>("synod.version", &()).unwrap();
                calls.fetch_add(1, Ordering::Relaxed);
            }
        });
        let goes_on = || {
            let before = calls.load(Ordering::Relaxed);
            wait_for("further calls", || running.is_finished() || calls.load(Ordering::Relaxed) > before + 10);
            assert!(!running.is_finished());
        };
        dir.run("certs node n --address 127.0.0.1 --days 100 --replace").success();
        let new = dir.calling(Some(basic("alice", &alice)));
        assert!(is_served(&old) && !is_served(&new), "not before it is told");
        nodes.process(0).signal("HUP");
        log(&nodes, "new connections use this certificate, which expires in 100 days");
        assert!(is_served(&new) && !is_served(&old));
        goes_on();

        // Reloading invalid files changes nothing.
        let (key, callers) = (dir.path("certs/n.key"), dir.path("credentials.toml"));
        let good = [&key, &callers].map(|file| fs::read(file).unwrap());
        fs::copy(dir.path("certs/ca.key"), &key).unwrap();
        fs::write(&callers, "[alice]\n").unwrap();
        nodes.process(0).signal("HUP");
        log(&nodes, "the old certificate stays in use");
        log(&nodes, "the old credentials stay in use");
        assert!(nodes.read_log(0).contains("does not match the first certificate in"));
        assert!(is_served(&new));
        goes_on();
        [&key, &callers].into_iter().zip(good).for_each(|(file, good)| fs::write(file, good).unwrap());

        let bob = dir.calling(Some(basic("bob", &secret(dir.run("credentials add bob")))));
        assert!(!is_served(&bob));
        nodes.process(0).signal("HUP");
        log(&nodes, "credentials.toml: 2 users");
        assert!(is_served(&bob) && is_served(&new));

        // Peers would reject a certificate for another host, and one of another CA.
        for (host, why) in [("other.example", "not valid for name"), ("127.0.0.1", "BadSignature")] {
            dir.run(&format!("certs node n --address {host} --replace")).success();
            nodes.process(0).signal("HUP");
            log(&nodes, why);
            assert!(is_served(&new));
            dir.run("certs init --replace").success();
        }
        goes_on();
    });
}

#[test]
fn a_users_secret_is_overwritten_only_with_replace() {
    let dir = OperatorDir::new();
    let old = dir.run("credentials add alice").success()[0].to_owned();
    let before = fs::read(dir.path("credentials.toml")).unwrap();
    let ran = dir.run("credentials add alice --role admin");
    assert_eq!(ran.assert_exit(1), Vec::<&str>::new(), "no secret is told");
    ran.assert_stderr(&["user alice already exists", "--replace", "nothing was changed"]);
    assert_eq!(fs::read(dir.path("credentials.toml")).unwrap(), before);
    assert_ne!(dir.run("credentials add alice --role admin --replace").success()[0], old);
    assert_eq!(dir.run("credentials list").success(), ["alice  admin"]);
}

#[test]
fn a_client_certificate_authenticates_without_a_secret() {
    let dir = OperatorDir::new();
    dir.run("certs init").success();
    let mut options = dir.options("certs node n --address 127.0.0.1");
    dir.run("credentials cluster cluster.secret").success();
    let root = dir.run("credentials add root --role admin").success()[0].to_owned();
    dir.run("credentials add ann --role reader").success();
    for (option, file) in [
        ("--tls-clients", "certs/ca.pem"),
        ("--credentials", "credentials.toml"),
        ("--cluster-secret", "cluster.secret"),
    ] {
        options.extend([option.into(), dir.path(file).into_os_string()]);
    }
    for name in ["ann", "bob"] {
        let ran = dir.run(&format!("certs client {name}"));
        assert!(ran.stdout.contains(&format!("synod credentials add {name}")), "{}", ran.stdout);
    }
    // Nodes present no client certificate to each other; they authenticate with the cluster secret.
    let mut nodes = Nodes::with_args(3, false, &options, dir.calling(Some(basic("root", &root))));
    wait_for("a leader", || nodes.client(0).call::<_, Wrote>("kv.put", &("x", 5)).is_ok());
    let address = address_of(nodes.ports.at(0));
    let as_caller = |name: &str| {
        let identity = Some(Identity::read(&dir.path(&format!("certs/{name}.pem"))).unwrap());
        Client::calling(&address, &Calling { identity, ..dir.calling(None) })
    };
    let (ann, bob) = (as_caller("ann"), as_caller("bob"));
    assert!(ann.call::<_, Got>("kv.get", &("x",)).unwrap().found);
    let refused = fault(ann.call::<_, Wrote>("kv.put", &("x", 6)));
    assert!(refused.code == FORBIDDEN.code && refused.string.contains("requires the role client"), "{refused}");
    let refused = fault(bob.call::<_, Got>("kv.get", &("x",)));
    assert!(refused.code == FORBIDDEN.code && refused.string.contains("synod credentials add bob"), "{refused}");
    // A node's certificate does not authenticate a user, even if the credentials file has a user of that name.
    dir.run("credentials add n --role admin").success();
    let node = as_caller("n");
    let refused = fault(node.call::<_, Got>("kv.get", &("x",)));
    assert!(refused.code == FORBIDDEN.code && refused.string.contains("synod credentials add node:n"), "{refused}");
    let nobody = Client::calling(&address, &dir.calling(None)).call::<_, Got>("kv.get", &("x",));
    assert_matches!(nobody, Err(CallError::Status(401)));

    let shell = |name: &str| {
        let files = format!("--tls-ca certs/ca.pem --client-cert certs/{name}.pem");
        dir.run(&format!("--connect {address} {files} -c leader"))
    };
    shell("ann").success();
    shell("bob").assert_exit(3);

    // A reload covers the credentials file and the client CAs.
    dir.run("credentials add bob").success();
    dir.run("credentials add node:n --role reader").success();
    nodes.process(0).signal("HUP");
    wait_for("bob to be known", || bob.call::<_, Wrote>("kv.put", &("x", 7)).is_ok());
    assert!(node.call::<_, Got>("kv.get", &("x",)).unwrap().found);
    assert_eq!(fault(node.call::<_, Wrote>("kv.put", &("x", 8))).code, FORBIDDEN.code);
    let other = OperatorDir::new();
    other.run("certs init").success();
    other.run("certs client ann").success();
    let identity = Some(Identity::read(&other.path("certs/ann.pem")).unwrap());
    let theirs = || Client::calling(&address, &Calling { identity: identity.clone(), ..dir.calling(None) });
    let read = || theirs().call::<_, Got>("kv.get", &("x",));
    assert_matches!(read(), Err(CallError::NoAnswer(_) | CallError::Unreachable(_)), "of another authority");
    let authority = |dir: &OperatorDir| fs::read_to_string(dir.path("certs/ca.pem")).unwrap();
    fs::write(dir.path("certs/ca.pem"), authority(&dir) + &authority(&other)).unwrap();
    nodes.process(0).signal("HUP");
    wait_for("the other authority", || read().is_ok());
}

#[test]
fn a_node_starts_with_an_expired_certificate_and_warns() {
    let (dir, ports) = (OperatorDir::new(), Ports::take(1));
    let key = KeyPair::generate().unwrap();
    let mut old = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    (old.not_before, old.not_after) = (date_time_ymd(2001, 1, 1), date_time_ymd(2002, 1, 1));
    fs::write(dir.path("n.pem"), old.self_signed(&key).unwrap().pem()).unwrap();
    fs::write(dir.path("n.key"), key.serialize_pem()).unwrap();
    let [socket, log] = ["socket", "log"].map(|name| dir.path(name));
    let address = address_of(ports.first());
    let mut command = Command::new(SYNOD);
    command.env_remove("RUST_LOG").args(["serve", "--new", "--id", "1", "--listen", &address]);
    command.args(["--member", &format!("1={address}"), "--until-stdin-closes"]);
    dir.run("certs init --dir .").success();
    let files = [("cert", "n.pem"), ("key", "n.key"), ("ca", "ca.pem")];
    files.into_iter().for_each(|(what, name)| _ = command.arg(format!("--tls-{what}")).arg(dir.path(name)));
    command.arg(format!("--listen=unix:{}", socket.display())).arg("--data").arg(dir.path("d"));
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(File::create(&log).unwrap());
    let node = Process(command.spawn().unwrap());
    // A local user can still diagnose the node through its Unix socket.
    let client = Client::new(&format!("unix:{}", socket.display()), TIMEOUT);
    wait_for("the node to answer", || client.call::<_, Version>("synod.version", &()).is_ok());
    let await_log = |text: &str| wait_for(text, || fs::read_to_string(&log).unwrap().contains(text));
    await_log("the certificate of this node has expired");
    let status = dir.run(&format!("status --connect unix:{}", socket.display()));
    assert!(status.success().iter().any(|it| it.starts_with("The certificate of node 1 has expired: ")), "{status:?}");
    let mut stream = UnixStream::connect(&socket).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    let mut metrics = String::new();
    stream.read_to_string(&mut metrics).unwrap();
    assert!(metrics.contains("\nsynod_certificate_expiry_seconds -"), "{metrics}");
    node.signal("HUP");
    await_log("the certificate expired on 2002-01-01");
    dir.run("certs node n --address 127.0.0.1 --dir . --replace").success();
    node.signal("HUP");
    await_log("new connections use this certificate");
}
