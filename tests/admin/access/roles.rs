//! Each method is restricted to the callers with its role.

use synod::protocol::faults::{
    ABORTED, BAD_OPTION, COMPARE, EXISTS, FORBIDDEN, MEMBER, NO_KEY, NO_LINK, NO_MEMBER, NO_SESSION, NOT_FOUND,
    NOT_HOLDER, NOT_NOW,
};
use synod::protocol::method::Role;
use synod::rpc::access::{NODE_NAME, basic};
use synod::rpc::client::CallError;
use synod::rpc::methods::{METHODS, Method};
use synod::xmlrpc::Value;

use super::{Keys, is_401, record};
use crate::support::nodes::fault;
use crate::support::wait_for;

/// Valid arguments for a method, so that only the caller's role can cause a rejection.
pub(crate) fn arguments(method: &str, to: u16) -> Vec<Value> {
    let number = |number: i64| Value::Int(number);
    let to = Value::Int(to.into());
    match method {
        "accept" | "commit" => vec!["1.0".into(), "x".into(), "by hand".into()],
        "prepare" => vec!["1.0".into(), "by hand".into()],
        "learn" => {
            let zeros = ["after", "count", "digest"].map(|name| (name, number(0)));
            let ask = record(&[&zeros[..], &[("open", Value::Array(vec![]))]].concat());
            vec![ask, record(&[("from", to.clone()), ("to", to), ("generation", number(1))])]
        }
        "paxos.batch" => {
            let no_messages = Value::Base64(vec![0]);
            vec![no_messages, record(&[("from", to.clone()), ("to", to), ("generation", number(1))])]
        }
        "propose" | "lab.propose" | "lab.trace.mark" => vec!["x".into()],
        "lab.gate.hold" | "lab.gate.release" => vec!["learn".into(), to],
        "cluster.unreplicated" => vec![to],
        "lab.trace" => vec![number(0), number(0)],
        "lab.record" => vec![to, number(0), number(0)],
        "lab.replay" => vec![crate::teaching::scenarios::smallest_trace().as_str().into()],
        "lab.trace.switch" => vec![true.into()],
        "lab.link.cut" | "lab.node.crash" | "lab.node.start" => vec![number(1)],
        "lab.link.delay" | "lab.link.drop" => vec![number(1), number(0)],
        "lab.gate.wait" => vec!["learn".into(), to, number(0), number(0)],
        "system.methodHelp" | "system.methodSignature" => vec!["propose".into()],
        "system.multicall" => vec![Value::Array(vec![])],
        "validator1.arrayOfStructsTest" | "validator1.moderateSizeArrayCheck" => vec![Value::Array(vec![])],
        "validator1.countTheEntities" => vec!["".into()],
        "validator1.easyStructTest" | "validator1.echoStructTest" | "validator1.nestedStructTest" => vec![record(&[])],
        "validator1.manyTypesTest" => {
            let date = Value::DateTime("19980717T14:08:55".parse().unwrap());
            vec![number(1), true.into(), "".into(), Value::Double(0.5), date, Value::Base64(vec![])]
        }
        "validator1.simpleStructReturnTest" => vec![number(1)],
        "board.eventual.post" | "register.read" => vec!["x".into()],
        "board.eventual.modify" => vec!["7.8000".into(), "x".into()],
        "board.eventual.delete" => vec!["7.8000".into()],
        "board.eventual.watch" => vec![number(0), number(0)],
        "register.write" => vec!["x".into(), "y".into()],
        "kv.put" | "files.append" => vec!["x".into(), "y".into()],
        "kv.cas" => vec!["x".into(), number(0), "y".into()],
        "kv.incr" | "kv.delete_prefix" | "decisions" => vec!["x".into()],
        "kv.watch" => vec!["x".into(), number(0), number(0)],
        "kv.txn" => {
            vec![Value::Array(vec![]), Value::Array(vec![record(&[("put", "x".into()), ("value", "y".into())])])]
        }
        "retire" => vec!["retired/".into()],
        "kv.compact" => vec![number(0)],
        "kv.set_limits" => vec![record(&[("keys", number(1000))])],
        "board.strong.post" => vec!["x".into()],
        "board.strong.modify" => vec![number(7), "x".into()],
        "board.strong.delete" => vec![number(7)],
        "board.strong.watch" => vec![number(0), number(0)],
        "lock.acquire" | "lock.steal" => vec!["x".into(), "y".into(), number(60_000)],
        "queue.take" | "election.campaign" => vec!["x".into(), "y".into(), number(60_000)],
        "queue.put" => vec!["x".into(), "y".into()],
        "queue.ack" => vec!["x".into(), number(1)],
        "queue.list" | "election.leader" | "service.list" => vec!["x".into()],
        "election.resign" => vec!["x".into(), "y".into(), number(1)],
        "election.observe" => vec!["x".into(), number(1), number(0)],
        "service.register" => vec!["x".into(), "y".into(), "z".into(), record(&[("ttl_ms", number(60_000))])],
        "service.watch" => vec!["x".into(), number(0), number(0)],
        "lock.renew" | "lock.release" => vec!["x".into(), "y".into(), number(1)],
        "session.open" => vec![number(60_000)],
        "session.renew_all" => vec![Value::Array(vec![number(1)])],
        "session.renew" | "session.close" => vec![number(1)],
        "cluster.update" => vec![number(7), "127.0.0.1:7".into()],
        "cluster.add" => vec![to, "127.0.0.1:7".into()],
        "tpc.resolve" => vec!["7.8000".into(), false.into()],
        "cluster.promote" | "cluster.remove" | "cluster.transfer" => vec![number(7)],
        "bully.mode" => vec!["default".into()],
        "synod.outcome" => vec!["x/1".into()],
        "tpc.open" => vec!["x".into(), number(5)],
        "tpc.balance" => vec!["x".into()],
        "tpc.transfer" => vec![number(9), "x".into(), to.clone(), "y".into(), to],
        "tpc.outcome" => vec!["7.8000".into()],
        "dht.set" | "flood.set" | "index.set" => vec!["x".into(), "y".into()],
        "dht.get" | "flood.get" | "index.get" | "dht.remove" | "flood.remove" | "index.remove" => vec!["x".into()],
        "kv.delete" | "kv.get" | "kv.list" | "kv.history" => vec!["x".into()],
        "files.create" | "files.delete" | "files.read" | "files.lines" => vec!["x".into()],
        name if is_peer_message(name) => {
            let envelope = record(&[("from", to.clone()), ("to", to.clone()), ("generation", number(1))]);
            vec![peer_message(name, &to), envelope]
        }
        // The other methods have no required parameters.
        _ => vec![],
    }
}

/// Whether a method is a message that nodes send each other.
fn is_peer_message(method: &str) -> bool {
    let own = ["bully.status", "bully.elect", "bully.mode", "register.read", "register.write", "register.quorum"];
    let transfers = ["abort", "acknowledge", "commit", "inquire", "prepare", "vote"];
    if let Some(name) = method.strip_prefix("tpc.") {
        return transfers.contains(&name);
    }
    let families = ["log.", "bully.", "eventual.", "register.", "recovery."];
    (families.iter().any(|family| method.starts_with(family)) && !own.contains(&method)) || method.ends_with(".message")
}

/// The members of a peer message from a node to itself. It is stale, so it changes nothing.
fn peer_message(method: &str, node: &Value) -> Value {
    let number = |number: i64| Value::Int(number);
    let rank = record(&[("counter", number(0)), ("id", node.clone())]);
    let no = || Value::from(false);
    let have = || {
        let covered = ["versions", "forgotten"].map(|name| (name, Value::from("")));
        ("have", record(&[&covered[..], &[("clock", number(0)), ("digest", number(0))]].concat()))
    };
    if method.starts_with("tpc.") {
        let id = format!("9.{}", shown_int(node));
        return record(&[("id", id.as_str().into()), ("changes", record(&[("none", number(1))]))]);
    }
    let own = match method {
        "bully.answer" => vec![("answer", record(&[("number", number(0))]))],
        "bully.election" => {
            vec![("election", record(&[("rank", rank), ("number", number(0)), ("forced", no())]))]
        }
        "bully.heartbeat" => {
            let flags = ["hears_coordinator", "eligible", "asks"].map(|flag| (flag, no()));
            let beat = [&flags[..], &[("rank", rank), ("hears", Value::Array(vec![]))]].concat();
            vec![("heartbeat", record(&beat))]
        }
        "bully.textbook" => vec![("kind", "alive".into()), ("switches", number(0))],
        "eventual.ask" => vec![("ask", record(&[have(), ("repair", number(0)), ("whole", no())]))],
        "eventual.have" => vec![have()],
        "eventual.spread" => {
            let stamp = Value::from(&*format!("1.{}", shown_int(node)));
            let operation = record(&[("id", stamp.clone()), ("stamp", stamp), ("text", "x".into())]);
            vec![("spread", record(&[have(), ("previous", number(0)), ("operation", operation)]))]
        }
        "eventual.tell" => {
            let none = Value::Array(vec![]);
            let flags = [("whole", no()), ("more", no())];
            let numbers = ["repair", "era"].map(|name| (name, number(0)));
            vec![("tell", record(&[&[have(), ("operations", none)], &numbers[..], &flags].concat()))]
        }
        "register.held" => vec![("held", record(&[("call", number(0))]))],
        "register.query" => vec![("query", record(&[("call", number(0)), ("name", "x".into())]))],
        "register.store" => {
            let held = record(&[("timestamp", format!("1.{}", shown_int(node)).as_str().into()), ("value", 5.into())]);
            vec![("store", record(&[("call", number(0)), ("name", "x".into()), ("held", held)]))]
        }
        "register.stored" => {
            let timestamp = format!("1.{}", shown_int(node));
            vec![("stored", record(&[("call", number(0)), ("timestamp", timestamp.as_str().into())]))]
        }
        "recovery.probe" | "recovery.present" | "recovery.refused" => {
            vec![("life", "0.0.0.0".into()), ("flag", false.into())]
        }
        "recovery.compare" => vec![("digests", Value::Struct(Default::default()))],
        "recovery.compared" => vec![("verdict", Value::Struct(Default::default()))],
        "recovery.remember" | "recovery.progress" => vec![("life", "0.0.0.0".into()), ("batches", number(0))],
        "recovery.inquire" | "recovery.told" => vec![("part", "single".into()), ("incarnation", number(0))],
        "log.copied" => vec![("slot", number(1))],
        "log.fetch" => vec![("rows", Value::Base64(vec![]))],
        "log.fetched" => vec![("entries", Value::Base64(vec![]))],
        "log.change" | "log.transfer" => vec![("node", number(7))],
        "log.unchanged" => vec![("unchanged", "Busy".into())],
        "dht.message" => vec![("dht", record(&[("kind", "copied".into()), ("id", number(0)), ("kept", no())]))],
        "flood.message" => vec![("flood", record(&[("kind", "forgot".into()), ("id", number(0))]))],
        "index.message" => {
            vec![("index", record(&[("kind", "drop".into()), ("key", "x".into()), ("serial", number(0))]))]
        }
        "log.forward" => vec![("bytes", Value::Base64(vec![]))],
        "log.renew" => vec![("session", number(0))],
        _ => vec![],
    };
    let numbers = ["after", "hash", "length", "committed", "offset", "round", "id"].map(|name| (name, number(0)));
    let ballots = ["epoch", "promised"].map(|name| (name, Value::from(&*format!("1.{}", shown_int(node)))));
    record(&[&own[..], &numbers, &ballots, &[("flag", no())]].concat())
}

fn shown_int(value: &Value) -> String {
    let Value::Int(number) = value else { panic!("not a number: {value:?}") };
    number.to_string()
}

#[test]
fn each_method_requires_its_role() {
    let keys = Keys::make();
    let nodes = keys.cluster(3, true);
    let port = nodes.ports.at(0);
    let client = |authorization| nodes.client_as(0, authorization);
    // Verifying a secret is deliberately slow, so wrong secrets are tried with only one method.
    for (name, secret) in [("alice", &*keys.root), ("nobody", &keys.alice), ("alice", "")] {
        is_401(client(Some(basic(name, secret))).call::<_, Value>("status", &()));
    }
    let invalid_clients = [None, Some(basic(NODE_NAME, &keys.root)), Some(format!("Bearer {}", keys.root))].map(client);
    let known = [
        (client(Some(keys.node())), &[Role::Peer][..]),
        (client(Some(basic("alice", &keys.alice))), &[Role::Reader, Role::Client]),
        (client(Some(basic("root", &keys.root))), &[Role::Peer, Role::Reader, Role::Client, Role::Admin]),
    ];
    // The services are available once a leader is elected.
    let root = client(Some(basic("root", &keys.root)));
    wait_for("a leader", || root.call::<_, Value>("kv.put", &("a leader", 1)).is_ok());
    // `restart` comes last, because it makes other calls wait until all nodes have the same generation.
    let is_restart = |method: &&Method| method.name == "restart";
    for method in METHODS.iter().filter(|method| !is_restart(method)).chain(METHODS.iter().filter(is_restart)) {
        let arguments = arguments(method.name, port);
        for anonymous in &invalid_clients {
            is_401(anonymous.call::<_, Value>(method.name, &arguments));
        }
        for (client, roles) in &known {
            let answer = client.call::<_, Value>(method.name, &arguments);
            // A multicall is authorized call by call, so an empty one succeeds for any role.
            if !roles.contains(&method.role) && !method.is_multicall() {
                let fault = fault(answer);
                let text = format!("forbidden: {} requires the role", method.name);
                assert!(fault.code == FORBIDDEN.code && fault.string.starts_with(&text), "{roles:?}: {fault}");
            } else if let Err(error) = answer {
                // The call may fail, but not because of the role. Expected causes: a validator method needs more than
                // an empty struct, only nodes may send an envelope, or the requested object does not exist.
                let code = if let CallError::Fault(fault) = &error { fault.code } else { 0 };
                let has_envelope = ["learn", "paxos.batch"].contains(&method.name) || is_peer_message(method.name);
                let is_known = has_envelope && roles.contains(&Role::Admin)
                    || method.name.starts_with("validator1.") && code == BAD_OPTION.code
                    // The account exists from the previous call, and its balance is too low.
                    || method.name == "tpc.open" && code == BAD_OPTION.code
                    || method.name == "tpc.transfer" && code == ABORTED.code
                    || [NOT_FOUND, EXISTS, NOT_HOLDER, NO_SESSION, COMPARE, MEMBER, NO_MEMBER, NO_LINK, NO_KEY, NOT_NOW]
                        .iter()
                        .any(|kind| kind.code == code);
                assert!(is_known, "{} as {roles:?}: {error}", method.name);
            }
        }
    }
}
