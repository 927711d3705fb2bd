//! Access control on real nodes: credentials, the cluster secret, and TLS.

mod coverage;
mod files;
mod local;
mod operators;
mod revocation;
pub(crate) mod roles;
mod rules;

use std::assert_matches;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use serde::Deserialize;
use synod::api::WriteOptions;
use synod::api::Wrote;
use synod::api::{Proposed, Version, Whose};
use synod::protocol::faults::{FORBIDDEN, REUSED, UNAVAILABLE};
use synod::protocol::values::shown;
use synod::rpc::access::{NODE_NAME, Secret, basic};
use synod::rpc::client::{Authorities, CallError, Calling, Client};
use synod::xmlrpc::Value;
use tempfile::TempDir;

use crate::support::nodes::{Nodes, TIMEOUT, address_of, fault};
use crate::support::ports::Ports;
use crate::support::process::{Process, Ran};
use crate::support::shell::Shell;
use crate::support::{until, wait_for};

/// Credential files, created with `synod credentials` as an operator would.
struct Keys {
    dir: TempDir,
    /// The secret of `root`, an administrator.
    root: String,
    /// The secret of `alice`, a client.
    alice: String,
}

impl Keys {
    fn make() -> Self {
        let dir = TempDir::new().unwrap();
        let file = dir.path().join("credentials.toml");
        let [root, alice] = ["root", "alice"].map(|name| {
            let role = if name == "root" { "admin" } else { "client" };
            let ran = credentials(&["add", name, "--role", role, "--file"], &file);
            ran.success()[0].to_owned()
        });
        assert_eq!(credentials(&["list", "--file"], &file).success(), ["alice  client", "root  admin"]);
        credentials(&["cluster"], &dir.path().join("cluster.secret")).success();
        Self { dir, root, alice }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The arguments of a node.
    fn args(&self) -> Vec<OsString> {
        self.args_with("cluster.secret")
    }

    fn args_with(&self, secret: &str) -> Vec<OsString> {
        let mut args = vec!["--credentials".into(), self.path("credentials.toml").into_os_string()];
        args.extend(["--cluster-secret".into(), self.path(secret).into_os_string()]);
        args
    }

    fn as_root(&self) -> Calling {
        Calling { authorization: Some(basic("root", &self.root)), ..Calling::plain(TIMEOUT) }
    }

    fn cluster(&self, count: u16, lab: bool) -> Nodes {
        Nodes::with_args(count, lab, &self.args(), self.as_root())
    }

    /// The `Authorization` header of a node.
    fn node(&self) -> String {
        Secret::read(&self.path("cluster.secret")).unwrap().header()
    }
}

#[track_caller]
fn credentials(words: &[&str], file: &Path) -> Ran {
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    Ran::run(command.env_remove("RUST_LOG").arg("credentials").args(words).arg(file), "")
}

/// Asserts that a call was rejected as unauthenticated.
#[track_caller]
fn is_401<T: std::fmt::Debug>(answer: Result<T, CallError>) {
    match answer {
        Err(CallError::Status(401)) => {}
        other => panic!("not refused: {other:?}"),
    }
}

fn record(members: &[(&str, Value)]) -> Value {
    Value::Struct(members.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect())
}

#[test]
fn an_authenticated_cluster_decides_and_logs_no_secret() {
    let keys = Keys::make();
    let mut args = keys.args();
    args.push("-vvv".into());
    let nodes = Nodes::with_args(3, false, &args, keys.as_root());
    for node in nodes.all() {
        let alice = nodes.client_as(node, Some(basic("alice", &keys.alice)));
        let instance = format!("from {node}");
        let proposed: Proposed = alice.call("propose", &(node as i64, &*instance)).unwrap();
        assert_eq!(proposed.outcome, Whose::Yours);
        nodes.wait_learned(&instance, &node.to_string());
        is_401(nodes.client_as(node, Some(basic("alice", "wrong-secret-of-alice"))).call::<_, Value>("status", &()));
    }
    let secret = fs::read_to_string(keys.path("cluster.secret")).unwrap();
    for node in nodes.all() {
        let log = nodes.read_log(node);
        assert!(!log.is_empty());
        for secret in [&*keys.alice, &keys.root, secret.trim(), "wrong-secret-of-alice"] {
            let header = basic("alice", secret);
            assert!(!log.contains(secret) && !log.contains(&header["Basic ".len()..]), "a secret was logged");
        }
    }
    let file = fs::read_to_string(keys.path("credentials.toml")).unwrap();
    assert!(!file.contains(&keys.alice) && file.contains("$argon2id$"), "{file}");
}

#[test]
fn each_call_of_a_multicall_is_authorized_separately() {
    let keys = Keys::make();
    let nodes = keys.cluster(3, true);
    let one = |name: &str, params: Vec<Value>| record(&[("methodName", name.into()), ("params", Value::Array(params))]);
    let calls = Value::Array(vec![
        one("propose", vec![5.into()]),
        one("restart", vec![]),
        one("prepare", vec!["9.0".into()]),
        one("decided", vec!["never".into()]),
    ]);
    let codes = |authorization: String| -> Vec<Option<i64>> {
        let results: Vec<Value> = nodes.client_as(0, Some(authorization)).call("system.multicall", &(&calls,)).unwrap();
        let code = |result: &Value| match result {
            Value::Struct(fault) => match fault["faultCode"] {
                Value::Int(code) => Some(code),
                ref other => panic!("{other:?}"),
            },
            _ => None,
        };
        results.iter().map(code).collect()
    };
    let forbidden = Some(i64::from(FORBIDDEN.code));
    assert_eq!(codes(basic("alice", &keys.alice)), [None, forbidden, forbidden, None]);
    assert_eq!(codes(keys.node()), [forbidden, forbidden, None, forbidden]);
    assert_eq!((nodes.status(0).generation, nodes.status(0).restarts), (1, 0));
}

/// The members of a `synod.outcome` result that these tests check.
#[derive(Debug, Deserialize)]
struct RequestOutcome {
    applied: bool,
    answer: Option<Wrote>,
}

/// Two users may choose the same client name, and neither may see the other's results.
#[test]
fn request_ids_are_scoped_to_their_user() {
    let keys = Keys::make();
    let nodes = keys.cluster(3, false);
    let users = [("alice", &keys.alice), ("root", &keys.root)];
    let one = |name: &str, params: Vec<Value>| record(&[("methodName", name.into()), ("params", Value::Array(params))]);
    // One node is the leader; the others forward their calls to it.
    for node in nodes.all() {
        let [alice, root] = users.map(|(name, secret)| nodes.client_as(node, Some(basic(name, secret))));
        let (alone, together) = (format!("me/{}", 2 * node + 1), format!("me/{}", 2 * node + 2));
        let options = || WriteOptions { request: Some(alone.clone()), ..WriteOptions::default() };
        let post = |client: &Client| client.call::<_, Wrote>("board.strong.post", &("the same words", options()));
        let outcome = |client: &Client| client.call::<_, RequestOutcome>("synod.outcome", &(&alone,)).unwrap();
        let hers = until("a leader", || post(&alice).ok());
        assert!(!outcome(&root).applied, "node {node}: no other client has asked for that");
        let his = post(&root).unwrap();
        assert!(his.id > hers.id, "node {node}: {his:?} after {hers:?}");
        assert_eq!((post(&alice).unwrap(), post(&root).unwrap()), (hers.clone(), his.clone()), "each is repeated");
        assert_eq!((outcome(&alice).answer, outcome(&root).answer), (Some(hers), Some(his)));
        // The fault shows the request ID as the caller wrote it.
        let reused = fault(alice.call::<_, Wrote>("board.strong.post", &("other words", options())));
        assert!(
            reused.code == REUSED.code && reused.string.starts_with(&format!("request {alone} was already used")),
            "{reused}"
        );

        let named = record(&[("request", together.as_str().into())]);
        let calls = Value::Array(vec![one("board.strong.post", vec!["the same words".into(), named])]);
        let many = |client: &Client| client.call::<_, Vec<(Wrote,)>>("system.multicall", &(&calls,)).unwrap();
        let (hers, his) = (many(&alice), many(&root));
        assert!(his[0].0.id > hers[0].0.id, "node {node}: {his:?} after {hers:?}");
        assert_eq!((many(&alice), many(&root)), (hers, his));
    }
}

#[test]
fn only_nodes_may_send_peer_messages() {
    let keys = Keys::make();
    let nodes = keys.cluster(3, true);
    let (from, to) = (nodes.ports.at(1), nodes.ports.at(0));
    let envelope =
        record(&[("from", Value::Int(from.into())), ("to", Value::Int(to.into())), ("generation", Value::Int(1))]);
    let ballot = format!("3.{from}");
    let root = nodes.client(0).call::<_, Value>("prepare", &(&ballot, "default", &envelope));
    let refused = fault(root);
    assert!(refused.code == FORBIDDEN.code && refused.string.contains("only nodes"), "{refused}");
    assert_eq!(nodes.row(0, "default"), None);
    let promised: Value =
        nodes.client_as(0, Some(keys.node())).call("prepare", &(&ballot, "default", &envelope)).unwrap();
    assert_matches!(&promised, Value::Struct(answer) if answer["promised"] == true.into());
}

#[test]
fn a_node_with_another_cluster_secret_is_isolated() {
    let keys = Keys::make();
    credentials(&["cluster"], &keys.path("other.secret")).success();
    let mut nodes = keys.cluster(3, false);
    nodes.kill(2);
    nodes.set_args(2, &keys.args_with("other.secret"));
    nodes.start(2);
    // Authentication fails in both directions: the others continue without this node, and it decides nothing alone.
    let alone = fault(nodes.try_propose(2, "alone", "alone", 300));
    assert_eq!(alone.code, UNAVAILABLE.code, "{alone}");
    assert_eq!(nodes.propose(0, "together", "default").outcome, Whose::Yours);
    assert_eq!(nodes.learned(1, "default"), "together");
    assert!(!nodes.decided(2, "default").decided);
    assert!(!nodes.decided(0, "alone").decided);
    nodes.kill(2);
    nodes.set_args(2, &keys.args());
    nodes.start(2);
    assert_eq!(nodes.learned(2, "default"), "together");
}

/// Runs `synod serve` with arguments that it must refuse.
#[track_caller]
fn serve(args: &[&str]) -> Ran {
    let data = TempDir::new().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command.env_remove("RUST_LOG").args(["serve", "--id", "1", "--member", "1=127.0.0.1:1"]).args(args);
    Ran::run(command.arg("--data").arg(data.path()), "")
}

#[test]
fn listening_beyond_loopback_requires_credentials() {
    for address in ["0.0.0.0:0", "[::]:0"] {
        let ran = serve(&["--listen", address]);
        assert_eq!(ran.assert_exit(2), Vec::<&str>::new());
        ran.assert_stderr(&["is reachable from other machines", "--credentials", "--cluster-secret", "127.0.0.1"]);
    }
    let keys = Keys::make();
    let ports = Ports::take(1);
    let (address, data) = (address_of(ports.first()), TempDir::new().unwrap());
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    command.args(["serve", "--id", "1", "--listen", &format!("0.0.0.0:{}", ports.first())]);
    command.args(["--member", &format!("1={address}"), "--data"]).arg(data.path()).args(keys.args());
    let refused = Ran::run(&mut command, "");
    refused.assert_exit(2);
    refused.assert_stderr(&["clear text", "--tls-cert", "--trusted-network"]);
    let _node = Process(command.arg("--trusted-network").spawn().unwrap());
    let root = Client::calling(&address, &keys.as_root());
    wait_for("a node that listens everywhere", || root.call::<_, Version>("synod.version", &()).is_ok());
    is_401(Client::new(&address, TIMEOUT).call::<_, Version>("synod.version", &()));
}

#[test]
fn invalid_credential_files_prevent_startup() {
    let keys = Keys::make();
    let path = |name: &str| keys.path(name).to_str().unwrap().to_owned();
    let (good, secret) = (path("credentials.toml"), path("cluster.secret"));
    let hash = "$argon2id$v=19$m=19456,t=2,p=1$c2FsdHNhbHQ$aGFzaGhhc2hoYXNoaGFzaA";
    fs::write(path("peer"), format!("[eve]\nrole = \"peer\"\nsecret = \"{hash}\"\n")).unwrap();
    fs::write(path("plain"), "[eve]\nrole = \"admin\"\nsecret = \"hunter2\"\n").unwrap();
    fs::write(path("role"), format!("[eve]\nrole = \"king\"\nsecret = \"{hash}\"\n")).unwrap();
    fs::write(path("empty"), "").unwrap();
    fs::write(path("short"), "too short\n").unwrap();
    for (credentials, secret, complaint) in [
        (&path("peer"), &secret, "reserved for the cluster secret"),
        (&path("plain"), &secret, "invalid secret hash for eve"),
        (&path("role"), &secret, "king"),
        (&path("empty"), &secret, "contains no users"),
        (&path("absent"), &secret, "absent"),
        (&good, &path("short"), "a cluster secret must be one word"),
        (&good, &path("absent"), "absent"),
    ] {
        let ran = serve(&["--listen", "127.0.0.1:0", "--credentials", credentials, "--cluster-secret", secret]);
        assert_eq!(ran.code, Some(2), "{complaint}: {}", ran.stderr);
        ran.assert_stderr(&[complaint]);
        assert!(!ran.stderr.contains("hunter2"), "{}", ran.stderr);
    }
    // Credentials alone would leave the nodes unable to call each other.
    let ran = serve(&["--listen", "127.0.0.1:0", "--credentials", &good]);
    assert_eq!(ran.code, Some(2));
    ran.assert_stderr(&["--cluster-secret"]);
    // `synod credentials` rejects invalid input too.
    assert_eq!(credentials(&["add", NODE_NAME, "--file"], &keys.path("credentials.toml")).code, Some(1));
    assert_eq!(credentials(&["add", "a b", "--file"], &keys.path("credentials.toml")).code, Some(1));
    assert_eq!(credentials(&["cluster"], &keys.path("cluster.secret")).code, Some(1), "a secret is not replaced");
    assert_eq!(credentials(&["remove", "bob", "--file"], &keys.path("credentials.toml")).code, Some(1));
    credentials(&["remove", "alice", "--file"], &keys.path("credentials.toml")).success();
    assert_eq!(credentials(&["list", "--file"], &keys.path("credentials.toml")).success(), ["root  admin"]);
}

#[test]
fn the_shell_authenticates_with_user_and_secret() {
    let keys = Keys::make();
    let nodes = keys.cluster(3, true);
    let port = nodes.ports.at(0);
    let set = format!("set value 5 on {port}");
    let shell = |user: &str, secret: &str| Shell::connect(port).with(["--user", user]).env("SYNOD_SECRET", secret);
    for client in [Shell::connect(port), shell("alice", "wrong"), shell("bob", &keys.alice)] {
        let ran = client.commands([&set]);
        assert_eq!(ran.code, Some(3), "{}", ran.stderr);
        ran.assert_stderr(&["HTTP status 401", "SYNOD_SECRET"]);
    }
    let ran = shell("alice", &keys.alice).commands([&*set, "restart"]);
    assert_eq!(
        ran.stdout.lines().next(),
        Some(&*format!("Node {port} responded: Value '5' has been updated and committed."))
    );
    assert_eq!(ran.code, Some(1), "a client may not restart: {}", ran.stderr);
    assert!(format!("{}{}", ran.stdout, ran.stderr).contains("forbidden"), "{}{}", ran.stdout, ran.stderr);
    assert_eq!(nodes.status(0).restarts, 0);
    let ran = shell("root", &keys.root).commands(["restart", &set]);
    assert_eq!(ran.code, Some(0), "{}{}", ran.stdout, ran.stderr);
    assert!(nodes.status(0).restarts > 0);
}

/// Writes a new CA and a loopback certificate (`NAME-ca.pem`, `NAME.pem`, `NAME.key`), and returns the node's options.
fn certificates(dir: &Path, name: &str) -> Vec<OsString> {
    let mut authority = CertificateParams::new(Vec::new()).unwrap();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let certificate =
        CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap().signed_by(&key, &authority).unwrap();
    let files = [("--tls-ca", "-ca.pem", authority.pem()), ("--tls-cert", ".pem", certificate.pem())];
    let files = files.into_iter().chain([("--tls-key", ".key", key.serialize_pem())]);
    let write = |(option, ending, text): (&str, &str, String)| {
        let file = dir.join(format!("{name}{ending}"));
        fs::write(&file, text).unwrap();
        [option.into(), file.into_os_string()]
    };
    files.flat_map(write).collect()
}

#[test]
fn a_cluster_decides_over_tls() {
    let keys = Keys::make();
    let [ours, theirs] = ["ours", "theirs"].map(|name| [keys.args(), certificates(keys.dir.path(), name)].concat());
    let trusting = |name: &str| {
        let authorities = Authorities::read(&keys.path(&format!("{name}-ca.pem"))).unwrap();
        Calling { authorities: Some(authorities), ..keys.as_root() }
    };
    let mut nodes = Nodes::with_args(3, true, &ours, trusting("ours"));
    for node in nodes.all() {
        let instance = format!("from {node}");
        assert_eq!(nodes.propose(node, node as i64, &instance).outcome, Whose::Yours);
        nodes.wait_learned(&instance, &node.to_string());
    }
    // Plaintext clients and clients that trust another CA fail. Credentials are still required.
    let (port, address) = (nodes.ports.at(0), address_of(nodes.ports.at(0)));
    let quick = |calling: Calling| Calling { timeout: Duration::from_secs(20), ..calling };
    for calling in [keys.as_root(), trusting("theirs")] {
        let answer = Client::calling(&address, &quick(calling)).call::<_, Version>("synod.version", &());
        assert_matches!(answer, Err(CallError::NoAnswer(_) | CallError::Unreachable(_)));
    }
    is_401(nodes.client_as(0, None).call::<_, Version>("synod.version", &()));

    // The shell connects to the running nodes over TLS.
    let shell = |ca: &str| Shell::connect(port).with([OsString::from("--tls-ca"), keys.path(ca).into_os_string()]);
    let named = |shell: Shell| shell.with(["--user", "root"]).env("SYNOD_SECRET", &keys.root);
    let ran = named(shell("ours-ca.pem")).commands([&*format!("set value 5 on {}", nodes.ports.at(2)), "status"]);
    assert_eq!(ran.code, Some(0), "{}{}", ran.stdout, ran.stderr);
    assert!(
        ran.stdout.contains("Value '5' has been updated and committed.") && ran.stdout.contains("3 of 3 nodes are up")
    );
    for (client, complaint) in [
        (named(shell("theirs-ca.pem")), "a certificate from an untrusted CA"),
        (named(Shell::connect(port)), "requires TLS"),
        (shell("ours-ca.pem"), "requires authentication"),
    ] {
        let ran = client.commands(["status"]);
        assert_eq!(ran.code, Some(3));
        ran.assert_stderr(&[&address, complaint]);
    }

    // A node with a certificate from another CA is rejected, although it has the cluster secret.
    nodes.kill(2);
    nodes.set_args(2, &theirs);
    let mut command = nodes.command(2, nodes.ports.at(2), &nodes.data_of(2));
    let impostor = Process(command.stderr(fs::File::create(keys.path("impostor.log")).unwrap()).spawn().unwrap());
    let client = Client::calling(&address_of(nodes.ports.at(2)), &trusting("theirs"));
    wait_for("the impostor to answer", || client.call::<_, Version>("synod.version", &()).is_ok());
    let options = synod::api::ProposeOptions { deadline_ms: Some(300), ..Default::default() };
    let alone = fault(client.call::<_, Proposed>("propose", &("alone", "alone", options)));
    assert_eq!(alone.code, UNAVAILABLE.code, "{alone}");
    drop(impostor);
    assert_eq!(nodes.propose(0, "two of three", "more").outcome, Whose::Yours);
    nodes.set_args(2, &ours);
    nodes.start(2);
    let learned = until("the third to learn", || nodes.decided(2, "more").value);
    assert_eq!(shown(&learned), "two of three");
}

#[test]
fn incomplete_or_swapped_tls_options_prevent_startup() {
    let dir = TempDir::new().unwrap();
    let [ca, cert, key] = ["x-ca.pem", "x.pem", "x.key"].map(|name| dir.path().join(name).to_str().unwrap().to_owned());
    certificates(dir.path(), "x");
    for half in [
        &["--tls-cert", &cert][..],
        &["--tls-ca", &ca],
        &["--tls-cert", &cert, "--tls-key", &key],
        &["--tls-cert", &key, "--tls-key", &key, "--tls-ca", &ca],
        &["--tls-cert", &cert, "--tls-key", &ca, "--tls-ca", &ca],
        &["--tls-cert", &cert, "--tls-key", &key, "--tls-ca", &key],
    ] {
        let ran = serve(&[&["--listen", "127.0.0.1:0"], half].concat());
        assert_eq!(ran.code, Some(2), "{half:?}: {}", ran.stderr);
        assert!(!ran.stderr.is_empty());
    }
}

#[test]
fn a_node_notices_that_its_users_were_removed() {
    let keys = Keys::make();
    let nodes = keys.cluster(1, false);
    for (name, secret) in [("alice", &keys.alice), ("root", &keys.root)] {
        let version = || nodes.client_as(0, Some(basic(name, secret))).call::<_, Version>("synod.version", &());
        version().unwrap();
        credentials(&["remove", name, "--file"], &keys.path("credentials.toml")).success();
        wait_for("the user to lose access", || version().is_err());
        is_401(version());
    }
}

#[test]
fn the_doctor_does_not_start_a_node_that_has_refused_it() {
    let nodes = Keys::make().cluster(1, false);
    let mut command = Command::new(env!("CARGO_BIN_EXE_synod"));
    let ran = Ran::run(command.args(["doctor", "--connect", &address_of(nodes.ports.at(0))]), "");
    ran.assert_stderr(&["requires authentication"]);
    assert!(!ran.stdout.contains("systemctl") && !ran.stderr.contains("systemctl"), "{ran:?}");
}
