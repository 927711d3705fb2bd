//! Streams and calls that are running when the credentials are reloaded.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread;

use serde::de::IgnoredAny;
use synod::api::{LockAnswer, LockRow, Wrote};
use synod::protocol::faults::{FORBIDDEN, UNKNOWN};

use super::rules::caller;
use super::{Keys, credentials};
use crate::support::nodes::{Nodes, address_of, fault};
use crate::support::{MAX_WAIT, wait_for};

fn start(keys: &Keys) -> Nodes {
    let nodes = keys.cluster(1, false);
    wait_for("a leader", || nodes.client(0).call::<_, IgnoredAny>("kv.put", &("color", "before-reload")).is_ok());
    nodes
}

/// Runs `synod credentials` with each list of arguments, and waits until the node has reloaded the file.
fn reload(keys: &Keys, nodes: &mut Nodes, changes: &[&[&str]]) {
    for words in changes {
        credentials(&[words, &["--file"][..]].concat(), &keys.path("credentials.toml")).success();
    }
    nodes.process(0).signal("HUP");
    wait_for("the reload", || nodes.read_log(0).contains("reloaded "));
}

/// Whether a stream shows this text before it ends.
fn shows(stream: &mut TcpStream, text: &str) -> bool {
    let (mut received, mut buffer) = (Vec::new(), [0; 1 << 16]);
    while !String::from_utf8_lossy(&received).contains(text) {
        match stream.read(&mut buffer).unwrap() {
            0 => return false,
            count => received.extend(&buffer[..count]),
        }
    }
    true
}

#[test]
fn a_live_stream_ends_when_its_callers_access_is_revoked() {
    let keys = Keys::make();
    let callers = ["removed", "rekeyed", "restricted", "kept"].map(|name| (name, caller(&keys, name, "reader", &[])));
    let mut nodes = start(&keys);
    let address = address_of(nodes.ports.at(0));
    let streams = callers.map(|(name, authorization)| {
        let mut stream = TcpStream::connect(&address).unwrap();
        stream.set_read_timeout(Some(MAX_WAIT)).unwrap();
        let headers = format!("Accept: text/event-stream\r\nConnection: close\r\nAuthorization: {authorization}");
        write!(stream, "GET /live HTTP/1.1\r\nHost: {address}\r\n{headers}\r\n\r\n").unwrap();
        assert!(shows(&mut stream, "before-reload"), "{name}");
        (name, stream)
    });
    // Edit the file directly, because `credentials add --replace` would change the secret as well.
    let path = keys.path("credentials.toml");
    let file = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, file.replace("[restricted]\n", "[restricted]\nallow = [\"kv:other read\"]\n")).unwrap();
    reload(&keys, &mut nodes, &[&["remove", "removed"], &["add", "rekeyed", "--replace"]]);
    nodes.call::<Wrote>(0, "kv.put", &("color", "after-reload"));
    for (name, mut stream) in streams {
        assert_eq!(shows(&mut stream, "after-reload"), name == "kept", "{name}");
    }
}

#[test]
fn a_pending_call_returns_no_data_after_revocation() {
    let keys = Keys::make();
    let [removed, narrowed, kept] =
        [("removed", "kv:app/* read"), ("narrowed", "kv:app/* read"), ("kept", "kv:* read")]
            .map(|(name, rule)| caller(&keys, name, "client", &[rule, "lock:* read,write"]));
    let mut nodes = start(&keys);
    // Independent calls start in order. So once the caller is waiting for a queue item, its earlier watch is
    // running too.
    let watches = [("removed", removed), ("narrowed", narrowed), ("kept", kept)].map(|(name, authorization)| {
        let client = nodes.client_as(0, Some(authorization));
        let calls = serde_json::json!([
            {"methodName": "kv.watch", "params": ["app/", 0, 60_000], "independent": true},
            {"methodName": "queue.take", "params": [name, name, 60_000, 60_000]},
        ]);
        thread::spawn(move || client.call::<_, serde_json::Value>("system.multicall", &(calls,)).unwrap())
    });
    let alice = nodes.client_as(0, Some(synod::rpc::access::basic("alice", &keys.alice)));
    let take = thread::spawn(move || alice.call::<_, LockAnswer>("queue.take", &("alice", "alice", 60_000, 60_000)));
    wait_for("all to wait", || nodes.call::<Vec<LockRow>>(0, "lock.list", &()).len() == 4);

    let path = keys.path("credentials.toml");
    let file = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, file.replace("kv:app/* read", "kv:app/x read").replace("kv:* read", "kv:app/* read"))
        .unwrap();
    reload(&keys, &mut nodes, &[&["remove", "removed"], &["remove", "alice"]]);
    nodes.call::<Wrote>(0, "kv.put", &("app/y", "after-reload"));
    for queue in ["removed", "narrowed", "kept", "alice"] {
        nodes.call::<Wrote>(0, "queue.put", &(queue, "item"));
    }

    let [removed, narrowed, kept] = watches.map(|watch| watch.join().unwrap());
    assert_eq!([&removed[0]["faultCode"], &narrowed[0]["faultCode"]], [FORBIDDEN.code; 2], "{removed} {narrowed}");
    // The item was taken, so the fault must not be a definite one.
    assert_eq!(removed[1]["faultCode"], UNKNOWN.code, "{removed}");
    assert_eq!(fault(take.join().unwrap()).code, UNKNOWN.code);
    assert_eq!(narrowed[1][0]["item"]["value"], "item", "{narrowed}");
    assert_eq!(kept[0][0]["events"][0]["value"], "after-reload", "{kept}");
}
