//! A write is applied at most once, and its error is definite if and only if no node can have executed it.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::time::Duration;

use serde_json::Value as Json;

use super::network::{Message, Network};
use super::programs::{Failure, Kind, Program, Settings, each};
use super::setup::{Certificates, cluster_of};
use crate::support::cluster::THREE;
use crate::support::proxy::Proxy;

#[test]
fn a_retry_keeps_its_request_id() {
    let (cluster, network) = Network::start(3, &THREE);
    each(cluster.settings(&THREE).connect(), |program| {
        program.start("incr lose-first-@").yields(1);
        only_request_id(&network.requests(&program, "lose-first"));
        program.start("incr lose-first-@").yields(2);
        // Executed again, these would conflict with their own first attempts.
        program.ok("cas lose-first-cas-@ 0 v");
        program.ok("create lose-first-file-@");
        program.enter("lock lose-first-lock-@ 600 0").leave().ok();
    });
}

#[test]
fn a_call_without_a_request_id_is_sent_once() {
    let (cluster, network) = Network::start(3, &THREE);
    each(cluster.settings(&THREE).connect(), |program| {
        program.fails("register write @ lose-all", Kind::Unknown);
        assert_eq!(network.requests(&program, "lose-all").len(), 1, "{}", program.name);
    });
}

#[test]
fn a_write_without_a_response_is_indefinite_even_if_its_retries_are_refused() {
    let (cluster, network) = Network::start(1, &[1]);
    each(["lose-all", "lose-first-status-401", "lose-first-status-413", "lose-first-status-503"], |fault| {
        each(cluster.settings(&[1]).connect(), |program| {
            let key = format!("{fault}-{}", program.name);
            let failure = program.fails(&format!("incr {key}"), Kind::Unknown);
            let id = only_request_id(&network.requests(&program, &key));
            assert_eq!(failure.request_id.as_ref(), Some(&id), "{key}: {failure:?}");
            assert_eq!(cluster.get(1, &key).as_deref(), Some("1"), "{key}");
            // The user can look the write up, also after further writes.
            program.ok("incr other");
            assert_eq!(cluster.retry::<Json>(1, "synod.outcome", &(id,))["applied"], true, "{key}");
        });
    });
}

#[test]
fn an_http_status_is_definite_if_the_request_was_refused_unread() {
    let (cluster, network) = Network::start(1, &[1]);
    let tls = Settings { tls_ca: Some(network.certificates.ca()), ..cluster.settings(&[1]) };
    each(tls.connect(), |program| {
        for (status, kind) in [("401", Kind::Forbidden), ("403", Kind::Forbidden), ("413", Kind::TooLarge)] {
            assert_cause(&program, &program.fails(&format!("incr status-{status}"), kind), &[status]);
            assert_eq!(network.requests(&program, &format!("status-{status}")).len(), 1, "{}: {status}", program.name);
        }
    });
    // A gateway may have forwarded the call before its 502, which matters only for a write.
    let retried = [
        ("incr", "429", Kind::Unavailable),
        ("incr", "503", Kind::Unavailable),
        ("incr", "502", Kind::Unknown),
        ("get", "502", Kind::Unavailable),
    ];
    each(retried, |(command, status, kind)| {
        each(tls.connect(), |program| {
            assert_cause(&program, &program.fails(&format!("{command} status-{status}"), kind), &[status]);
        });
    });
}

#[test]
fn a_request_that_is_too_large_fails_without_retries() {
    let certificates = Certificates::new();
    let ((_cluster, plain), (_nodes, tls)) = (cluster_of(&[1]), certificates.nodes(1, "client"));
    // Escaping makes the last value too large only on the wire.
    let values = ["x".repeat(1_100_000), "x".repeat(5_000_000), "&".repeat(1_000_000)];
    for settings in [plain, tls] {
        // Retries until this deadline would outlast the test.
        each(Settings { deadline: Duration::from_secs(3600), ..settings }.connect(), |program| {
            for value in &values {
                program.fails(&format!("put @ {value}"), Kind::TooLarge);
            }
            program.start("get @").yields("");
        });
    }
}

#[test]
fn a_write_that_was_never_sent_fails_definitely_with_its_cause() {
    /// What takes over the node's address, until the result is dropped.
    type Successor = fn(TcpListener) -> (Option<TcpListener>, Option<Proxy>);
    let nothing: Successor = |_| (None, None);
    let hung_handshake: Successor = |listener| (Some(listener), None);
    let untrusted_certificate: Successor =
        |listener| (None, Some(Proxy::on(listener, Some(Certificates::new().server()), String::new(), |_, _| None)));
    let cases: [(Successor, &[&str]); 3] = [
        (nothing, &["refused"]),
        (hung_handshake, &["timed out", "timeout", "handshake"]),
        (untrusted_certificate, &["certificate"]),
    ];
    each(cases, |(successor, causes)| {
        let certificates = Certificates::new();
        let (mut nodes, settings) = certificates.nodes(1, "client");
        let connected = settings.connect();
        nodes.kill(0);
        let _successor = successor(TcpListener::bind(&settings.addresses[0]).unwrap());
        each(connected.into_iter().chain(settings.programs()), |program| {
            assert_cause(&program, &program.fails("put k v", Kind::Unavailable), causes);
        });
    });
}

/// The request ID of a call that was retried.
#[track_caller]
fn only_request_id(attempts: &[Message]) -> String {
    let ids: BTreeSet<_> = attempts.iter().map(Message::request_id).collect();
    assert!(attempts.len() > 1 && ids.len() == 1, "{} attempts with the IDs {ids:?}", attempts.len());
    attempts[0].request_id().unwrap().to_owned()
}

#[track_caller]
fn assert_cause(program: &Program, failure: &Failure, causes: &[&str]) {
    assert!(
        causes.iter().any(|cause| failure.message.contains(cause)),
        "{}: none of {causes:?} in {failure:?}",
        program.name
    );
}
