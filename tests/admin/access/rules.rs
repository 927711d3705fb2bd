//! The permissions of readers and of callers with access rules, on every API.

use std::assert_matches;
use std::fs;
use std::process::Command;

use serde::de::IgnoredAny;
use synod::api::{CompareRow, Listed, OperationRow, ReadOptions, Status, TxnAnswer, WatchOptions, WriteOptions, Wrote};
use synod::protocol::faults::FORBIDDEN;
use synod::protocol::method::Role;
use synod::rpc::access::basic;
use synod::rpc::client::{CallError, Client};
use synod::rpc::methods::{METHODS, Method};
use synod::xmlrpc::Value;

use super::roles::arguments;
use super::{Keys, credentials, record};
use crate::support::http::get;
use crate::support::nodes::{Nodes, fault};
use crate::support::process::Ran;
use crate::support::shell::Shell;
use crate::support::{until, wait_for};

/// The restricted callers that may use a method.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd)]
pub(super) enum Who {
    /// Readers, and callers with any rules.
    Everyone,
    /// Callers with any rules, for their own sessions. No readers.
    Clients,
    /// Readers, and callers with a read rule for the affected names.
    Readers,
    /// Callers with a write rule for the affected names.
    Writers,
    /// Readers without rules.
    ReadersOfAll,
    /// Clients without rules.
    WritersOfAll,
    /// No client.
    Others,
}

/// Every method that clients may call. A new one must be entered here.
const METHODS_FOR: &[(Who, &[&str])] = &[
    (
        Who::Everyone,
        &[
            "bully.status",
            "cluster.members",
            "kv.limits",
            "status",
            "synod.faults",
            "synod.outcome",
            "synod.version",
            "system.getCapabilities",
            "system.listMethods",
            "system.methodHelp",
            "system.methodSignature",
            "system.multicall",
            "validator1.arrayOfStructsTest",
            "validator1.countTheEntities",
            "validator1.easyStructTest",
            "validator1.echoStructTest",
            "validator1.manyTypesTest",
            "validator1.moderateSizeArrayCheck",
            "validator1.nestedStructTest",
            "validator1.simpleStructReturnTest",
        ],
    ),
    (
        Who::Readers,
        &[
            "board.eventual.list",
            "board.eventual.status",
            "board.eventual.watch",
            "board.strong.list",
            "board.strong.watch",
            "decided",
            "decisions",
            "dht.get",
            "election.leader",
            "election.observe",
            "files.history",
            "files.lines",
            "files.list",
            "files.read",
            "flood.get",
            "index.get",
            "kv.get",
            "kv.history",
            "kv.list",
            "kv.watch",
            "lock.list",
            "queue.list",
            "queue.names",
            "register.read",
            "service.list",
            "service.watch",
            "session.list",
        ],
    ),
    (
        Who::Writers,
        &[
            "board.eventual.delete",
            "board.eventual.modify",
            "board.eventual.post",
            "board.strong.delete",
            "board.strong.modify",
            "board.strong.post",
            "dht.remove",
            "dht.set",
            "election.campaign",
            "election.resign",
            "files.append",
            "files.create",
            "files.delete",
            "flood.remove",
            "flood.set",
            "index.remove",
            "index.set",
            "kv.cas",
            "kv.delete",
            "kv.delete_prefix",
            "kv.incr",
            "kv.put",
            "kv.txn",
            "lock.acquire",
            "lock.release",
            "lock.renew",
            "propose",
            "queue.ack",
            "queue.put",
            "queue.take",
            "register.write",
            "service.register",
        ],
    ),
    (Who::Clients, &["session.close", "session.open", "session.renew", "session.renew_all"]),
    (
        Who::ReadersOfAll,
        &["dht.fingers", "dht.ring", "tpc.accounts", "tpc.balance", "tpc.lost", "tpc.outcome", "tpc.status"],
    ),
    (Who::WritersOfAll, &["tpc.open", "tpc.resolve", "tpc.transfer"]),
];

pub(super) fn access(method: &Method) -> Who {
    let row = METHODS_FOR.iter().find(|(_, names)| names.contains(&method.name));
    let is_for_clients = matches!(method.role, Role::Reader | Role::Client);
    assert_eq!(row.is_some(), is_for_clients, "{}: say in METHODS_FOR who may call it", method.name);
    row.map_or(Who::Others, |(access, _)| *access)
}

/// Adds a caller, and returns its `Authorization` header.
pub(super) fn caller(keys: &Keys, name: &str, role: &str, rules: &[&str]) -> String {
    let allow: Vec<&str> = rules.iter().flat_map(|rule| ["--allow", rule]).collect();
    let words = [&["add", name, "--role", role][..], &allow, &["--file"]].concat();
    basic(name, credentials(&words, &keys.path("credentials.toml")).success()[0])
}

const SPACES: [&str; 9] = ["kv", "files", "lock", "board", "instance", "register", "dht", "flood", "index"];

#[test]
fn each_method_enforces_the_reader_role_and_access_rules() {
    let keys = Keys::make();
    let all = |usage: &str| SPACES.map(|space| format!("{space}:* {usage}"));
    let (reads, writes) = (all("read"), all("read,write"));
    let texts = |rules: &[String; 9]| rules.clone().map(|rule| &*rule.leak());
    let callers = [
        ("reader", caller(&keys, "reader", "reader", &[]), &[Who::Everyone, Who::Readers, Who::ReadersOfAll][..]),
        (
            "few",
            caller(&keys, "few", "client", &SPACES.map(|s| &*format!("{s}:other read,write").leak())),
            &[Who::Everyone, Who::Clients],
        ),
        ("reads", caller(&keys, "reads", "client", &texts(&reads)), &[Who::Everyone, Who::Clients, Who::Readers]),
        (
            "writes",
            caller(&keys, "writes", "client", &texts(&writes)),
            &[Who::Everyone, Who::Clients, Who::Readers, Who::Writers],
        ),
    ];
    let nodes = keys.cluster(3, true);
    wait_for("a leader", || nodes.client(0).call::<_, IgnoredAny>("kv.put", &("a leader", 1)).is_ok());
    let port = nodes.ports.at(0);
    for (name, authorization, may) in callers {
        let client = nodes.client_as(0, Some(authorization));
        for method in METHODS.iter() {
            let answer = client.call::<_, Value>(method.name, &arguments(method.name, port));
            let is_forbidden = matches!(&answer, Err(CallError::Fault(fault)) if fault.code == FORBIDDEN.code);
            assert_eq!(is_forbidden, !may.contains(&access(method)), "{} as {name}: {answer:?}", method.name);
        }
    }
    assert_eq!((nodes.status(0).generation, nodes.status(0).restarts), (1, 0));
}

/// Asserts that a call is forbidden, and returns the fault's message.
#[track_caller]
fn refused<T: std::fmt::Debug>(answer: Result<T, CallError>) -> String {
    let fault = fault(answer);
    assert_eq!(fault.code, FORBIDDEN.code, "{fault}");
    fault.string
}

/// A transaction of at most one comparison and one operation each, as JSON.
fn transact(client: &Client, compare: &str, then: &str, otherwise: &str) -> Result<TxnAnswer, CallError> {
    let compare: Vec<CompareRow> = serde_json::from_str(&format!("[{compare}]")).unwrap();
    let list = |text: &str| serde_json::from_str::<Vec<OperationRow>>(&format!("[{text}]")).unwrap();
    client.call("kv.txn", &(compare, list(then), list(otherwise)))
}

struct Ann {
    keys: Keys,
    nodes: Nodes,
    authorization: String,
}

impl Ann {
    fn begin() -> Self {
        let keys = Keys::make();
        let rules = ["kv:app/* read,write", "kv:motd read", "lock:app read,write", "instance:mine read,write"];
        let authorization = caller(&keys, "ann", "client", &rules);
        let nodes = keys.cluster(3, true);
        wait_for("a leader", || nodes.client(0).call::<_, IgnoredAny>("kv.put", &("prod/x", "hidden")).is_ok());
        Self { keys, nodes, authorization }
    }

    fn client(&self) -> Client {
        self.nodes.client_as(0, Some(self.authorization.clone()))
    }
}

#[test]
fn a_rule_covers_exactly_its_names_on_every_api() {
    let ann = Ann::begin();
    let (client, port) = (ann.client(), ann.nodes.ports.at(0));
    client.call::<_, Wrote>("kv.put", &("app/x", 1)).unwrap();
    assert_eq!(
        refused(client.call::<_, Wrote>("kv.put", &("prod/x", 1))),
        "forbidden: 'ann' may not write the key 'prod/x'; an administrator can grant access with: \
         synod credentials allow ann 'kv:prod/x read,write'; nothing was done"
    );
    refused(client.call::<_, Wrote>("kv.put", &("motd", 1)));
    // A list or a watch exposes every key with its prefix, so a rule for a single key does not allow it.
    let list = |prefix: &str, options: ReadOptions| client.call::<_, Listed>("kv.list", &(prefix, options));
    assert_eq!(list("app/", ReadOptions::default()).unwrap().entries.len(), 1);
    for prefix in ["", "app", "motd", "prod/"] {
        refused(list(prefix, ReadOptions::default()));
        refused(client.call::<_, IgnoredAny>("kv.watch", &(prefix, 0, 0)));
        let also = WatchOptions { also: Some(vec![prefix.to_owned()]), ..WatchOptions::default() };
        refused(client.call::<_, IgnoredAny>("kv.watch", &("app/", 0, 0, also)));
    }
    let after = ReadOptions { after: Some("a".to_owned()), ..ReadOptions::default() };
    assert!(list("app/", after).unwrap().entries.iter().all(|row| row.key.starts_with("app/")));
    // A transaction is refused if any name in it is forbidden.
    let allowed = r#"{"put": "app/x", "value": 1}"#;
    for (compare, then, otherwise) in [
        (r#"{"key": "prod/x", "version": 1}"#, allowed, allowed),
        (r#"{"lock": "prod", "token": 1}"#, allowed, allowed),
        ("", r#"{"get": "prod/x"}"#, allowed),
        ("", r#"{"put": "motd", "value": 1}"#, allowed),
        ("", r#"{"incr": "prod/x"}"#, allowed),
        ("", allowed, r#"{"delete": "prod/x"}"#),
        ("", allowed, r#"{"append": "app/x", "line": "x"}"#),
        ("", allowed, r#"{"post": "x"}"#),
    ] {
        let answer = transact(&client, compare, then, otherwise);
        assert!(refused(answer).contains("nothing was done"), "{compare} {then} {otherwise}");
    }
    assert!(transact(&client, r#"{"key": "motd", "exists": true}"#, allowed, r#"{"get": "motd"}"#).is_ok());
    // A fencing token reveals the state of its lock, so it needs read access to that lock.
    let fenced = |lock: &str| {
        let options = WriteOptions { token: Some(1), lock: Some(lock.to_owned()), ..WriteOptions::default() };
        client.call::<_, Wrote>("kv.put", &("app/x", 1, options))
    };
    assert!(refused(fenced("prod")).contains("may not read the lock 'prod'"));
    assert_ne!(fault(fenced("app")).code, FORBIDDEN.code);
    // Without an instance name, the rule for `default` applies.
    assert!(refused(client.call::<_, IgnoredAny>("propose", &(5,))).contains("the instance 'default'"));

    // Each call of a multicall is checked, however it is written.
    let put =
        |key: &str| record(&[("methodName", "kv.put".into()), ("params", Value::Array(vec![key.into(), 2.into()]))]);
    let odd = record(&[("methodName", "no such method".into())]);
    for calls in [vec![put("app/x"), put("prod/x")], vec![put("app/x"), put("prod/x"), odd]] {
        let answers: Vec<Value> = client.call("system.multicall", &(Value::Array(calls),)).unwrap();
        assert_matches!(&answers[0], Value::Array(_), "{answers:?}");
        assert_matches!(&answers[1], Value::Struct(fault) if fault["faultCode"] == Value::from(i64::from(FORBIDDEN.code)));
    }

    // Status and pages reveal no names outside the rules.
    ann.nodes.propose(0, "hidden", "theirs");
    ann.nodes.propose(0, "seen", "mine");
    let status: Status = client.call("status", &()).unwrap();
    assert_eq!(status.instances.iter().map(|row| row.instance.as_str()).collect::<Vec<_>>(), ["mine"]);
    assert!(client.call::<_, Status>("status", &("theirs",)).unwrap().instances.is_empty());
    let header = format!("Authorization: {}", ann.authorization);
    for path in ["/", "/board", "/eventual", "/live", "/panel/keys", "/?instance=theirs", "/metrics"] {
        let answer = get(port, path, &[&header]);
        assert!(answer.status == 403 && !answer.body.contains("hidden"), "{path}: {answer:?}");
    }
    let found: synod::api::Got = ann.nodes.client(0).call("kv.get", &("prod/x",)).unwrap();
    assert_eq!(found.value.map(|value| synod::protocol::values::shown(&value)).as_deref(), Some("hidden"));
}

#[test]
fn the_rule_suggested_by_a_fault_grants_access() {
    let mut ann = Ann::begin();
    let client = ann.client();
    let put = || client.call::<_, Wrote>("kv.put", &("prod/x", 1));
    let text = refused(put());
    let rule = text.split('\'').find(|part| part.starts_with("kv:")).unwrap();
    let file = ann.keys.path("credentials.toml");
    credentials(&["allow", "ann", rule, "--file"], &file).success();
    refused(put());
    ann.nodes.process(0).signal("HUP");
    wait_for("the new rule", || put().is_ok());
    let listed = credentials(&["list", "--file"], &file);
    assert!(
        listed.success().iter().any(|it| it.starts_with("ann  client  kv:app/* read,write; ") && it.ends_with(rule))
    );
    // The fault suggests no rule to callers who have no rules.
    let ran = credentials(&["allow", "alice", rule, "--file"], &file);
    ran.assert_exit(1);
    ran.assert_stderr(&["alice has no access rules", "nothing was changed"]);
    // An empty list allows nothing.
    let text = fs::read_to_string(&file).unwrap();
    let at = text.find("allow = [").unwrap();
    let end = at + text[at..].find("]\n").unwrap();
    fs::write(&file, format!("{}allow = [{}", &text[..at], &text[end..])).unwrap();
    ann.nodes.process(0).signal("HUP");
    wait_for("no rules", || client.call::<_, Wrote>("kv.put", &("app/x", 1)).is_err());
    refused(put());
}

#[test]
fn a_caller_with_rules_can_use_the_shell() {
    let ann = Ann::begin();
    let port = ann.nodes.ports.at(0);
    let secret = credentials(
        &["add", "ann", "--replace", "--allow", "kv:app/* read,write", "--file"],
        &ann.keys.path("credentials.toml"),
    );
    let secret = secret.success()[0].to_owned();
    let mut nodes = ann.nodes;
    for node in nodes.all() {
        nodes.process(node).signal("HUP");
    }
    let known = nodes.client_as(0, Some(basic("ann", &secret)));
    until("the new secret", || known.call::<_, Status>("status", &()).ok());
    let shell = |line: &str| Shell::connect(port).with(["--user", "ann"]).env("SYNOD_SECRET", &secret).commands([line]);
    let ran = shell("put app/x 5");
    assert_eq!(ran.code, Some(0), "{}{}", ran.stdout, ran.stderr);
    let ran = shell("put prod/x 5");
    assert_eq!(ran.code, Some(1), "{}{}", ran.stdout, ran.stderr);
    assert!(format!("{}{}", ran.stdout, ran.stderr).contains("'ann' may not write the key 'prod/x'"));
}

#[test]
fn a_cursor_outside_the_prefix_does_not_reveal_whether_its_key_exists() {
    let keys = Keys::make();
    let authorization = caller(&keys, "ann", "reader", &["kv:app/* read"]);
    let nodes = keys.cluster(1, false);
    wait_for("a leader", || nodes.client(0).call::<_, IgnoredAny>("kv.put", &("app/x", 1)).is_ok());
    let ann = nodes.client_as(0, Some(authorization));
    let options = ReadOptions { newest: Some(true), after: Some("payroll/ann".to_owned()), ..ReadOptions::default() };
    let list = || fault(ann.call::<_, Listed>("kv.list", &("app/", &options)));
    let while_absent = list();
    nodes.call::<Wrote>(0, "kv.put", &("payroll/ann", 1));
    assert_eq!(list(), while_absent);
}

#[test]
fn access_denied_hint_is_one_command_that_grants_only_the_denied_name() {
    let keys = Keys::make();
    let authorization = caller(&keys, "ann", "client", &["kv:app/* read,write"]);
    let nodes = keys.cluster(1, false);
    let ann = nodes.client_as(0, Some(authorization));
    let hint = |key: &str| {
        let text = refused(ann.call::<_, Wrote>("kv.put", &(key, 1)));
        let (_, command) = text.split_once("can grant access with: synod ")?;
        Some(command.strip_suffix("; nothing was done").unwrap().to_owned())
    };
    for key in ["x'; echo hello #", "$(echo hello) `echo hello`", "a\"b\\c", "plain"] {
        let ran = Ran::run(Command::new("sh").args(["-c", &format!("printf '%s\\n' {}", hint(key).unwrap())]), "");
        assert_eq!(ran.success(), ["credentials", "allow", "ann", &format!("kv:{key} read,write")]);
    }
    // No rule can match exactly these keys: it would grant a prefix or another key, or contain terminal escapes.
    for key in ["*", "prod/*", "prod ", "a\rb", "a\u{202e}b"] {
        assert_eq!(hint(key), None, "{key:?}");
    }
}
