//! The documented errors that need no fault. Each is definite, and ends even a wait without a deadline.

use serde_json::Value as Json;

use super::programs::{Kind, Language, Settings, each};
use super::setup::{Certificates, cluster_of, start};

#[test]
fn a_refused_call_has_its_documented_error_and_no_effect() {
    let (cluster, settings) = cluster_of(&[1]);
    cluster.retry::<Json>(1, "kv.put", &("largest", i64::MAX));
    let compacted = ["old", "older", "text"].map(|value| cluster.put(1, "k", value))[2].counter;
    cluster.retry::<Json>(1, "kv.compact", &(compacted,));
    each(settings.connect(), |program| {
        // The node's fault is `bad option`, which only Rust documents as a conflict.
        let not_an_integer = if program.language == Language::Rust { Kind::Conflict } else { Kind::Rejected };
        program.ok("create @");
        for (command, kind) in [
            ("incr k", not_an_integer),
            ("incr largest", not_an_integer),
            ("cas k 0 v", Kind::Conflict),
            ("create @", Kind::Exists),
            ("read missing", Kind::NotFound),
            ("append missing line", Kind::NotFound),
            ("put-stale @", Kind::LockLost),
            ("watch k 1", Kind::HistoryLost),
        ] {
            program.fails(command, kind);
        }
        program.start("get k").yields("text");
        program.start("get @").yields("");
    });
}

#[test]
fn missing_rights_wrong_secrets_and_missing_tls_are_reported() {
    let certificates = Certificates::new();
    let (_nodes, reader) = certificates.nodes(1, "reader");
    each(reader.connect(), |program| ["put k v", "lock l 60"].map(|command| program.fails(command, Kind::Forbidden)));
    for command in ["put k v", "lock l 60", "watch k 0"] {
        each(Settings { secret: "wrong".into(), ..reader.clone() }.programs(), |program| {
            program.fails(command, Kind::Forbidden)
        });
    }
    each(Settings { tls_ca: None, ..reader }.programs(), |program| {
        let failure = program.fails("put k v", Kind::Unavailable);
        assert!(failure.message.contains("TLS"), "{}: {failure:?}", program.name);
    });
}

#[test]
fn another_cluster_at_the_same_address_ends_calls_and_waits() {
    let (mut cluster, settings) = cluster_of(&[1]);
    let (callers, waiters) = (settings.connect(), settings.connect());
    let waits = each(&waiters, |program| {
        program.ok("incr @");
        cluster.seize(&program.name);
        let waits = (program.enter("watch @ 0"), program.start("lock @ 60"));
        cluster.wait_for_waiter(&program.name);
        waits
    });
    cluster.wipe(&[1]);
    start(&mut cluster, &[1]);
    each(callers, |program| program.fails("put k v", Kind::OtherCluster));
    each(waits, |(watch, lock)| {
        watch.fails(&[Kind::OtherCluster]);
        // The former cluster may have granted a request that was in flight.
        lock.fails(&[Kind::OtherCluster, Kind::Unknown]);
    });
    assert_eq!(cluster.get(1, "k"), None);
}
