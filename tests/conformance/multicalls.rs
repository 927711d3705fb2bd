//! Calls that share a request keep their own request IDs, deadlines and outcomes. These scenarios run the Rust client;
//! those of the Python client are in its `test_many.py`.

use std::assert_matches;
use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::Value as Json;
use synod::client::{Builder, Client, Error, ErrorKind};

use super::programs::each;
use super::setup::{Certificates, cluster_of, start};
use crate::support::cluster::Cluster;
use crate::support::proxy::{Forward, Proxy};
use crate::support::wait_for;

/// A client whose multicalls pass through `respond`.
fn intercepted(
    cluster: &Cluster,
    respond: impl Fn(&str, Forward<'_>) -> Option<String> + Send + Sync + 'static,
) -> (Client, Proxy) {
    let proxy = Proxy::start(cluster.address(1), move |request, forward| {
        if request.contains("system.multicall") { respond(request, forward) } else { forward() }
    });
    (Builder::new([&proxy.address]).deadline(Duration::from_secs(60)).connect().unwrap(), proxy)
}

fn kinds<T>(results: &[Result<T, Error>]) -> Vec<Option<ErrorKind>> {
    results.iter().map(|result| result.as_ref().err().map(Error::kind)).collect()
}

#[test]
fn concurrent_calls_share_a_request_and_apply_once_if_its_response_is_lost() {
    let ((cluster, _), is_lost) = (cluster_of(&[1]), Arc::new(AtomicBool::new(false)));
    let flag = Arc::clone(&is_lost);
    let (client, _proxy) = intercepted(&cluster, move |request, forward| {
        forward().filter(|_| request.matches("kv.incr").count() < 2 || flag.swap(true, Ordering::Relaxed))
    });
    let mut sums = Vec::new();
    wait_for("a shared request", || {
        sums.extend(each(0..32, |_| [(); 4].map(|()| client.increment("n", 1).unwrap())).concat());
        is_lost.load(Ordering::Relaxed)
    });
    sums.sort_unstable();
    assert!(sums.iter().copied().eq((1..).take(sums.len())), "{sums:?}");
}

#[test]
fn each_of_many_calls_has_its_own_result() {
    let (cluster, _) = cluster_of(&[1]);
    let (client, _proxy) = intercepted(&cluster, |_, forward| forward());
    let entries: Vec<_> = (0..150).map(|n| (format!("k/{n:03}"), "v".repeat(n * n))).collect();
    let versions: Vec<_> = client.put_many(entries.clone()).into_iter().map(|it| it.unwrap().version).collect();
    let stored = client.list::<String>("k/").unwrap().entries.into_iter().map(|it| ((it.key, it.value), it.version));
    assert!(stored.eq(entries.into_iter().zip(versions)));

    let invalid = Some(ErrorKind::InvalidInput);
    let results = client.put_many([("a", Some(1)), ("nil", None), ("\0", Some(1)), ("b", Some(2))]);
    assert_eq!(kinds(&results), [None, invalid, invalid, None]);
    client.call::<_, Json>("retire", &("old",)).unwrap();
    let results = client.propose_many([("old-1", 1), ("new", 2)]);
    assert_eq!(kinds(&results), [Some(ErrorKind::Retired), None]);

    // These results do not fit into one response.
    let large = "x".repeat(1_000_000);
    assert!(client.propose("large", &large).unwrap().is_yours);
    for result in client.propose_many(vec![("large", String::new()); 6]) {
        assert!(result.unwrap().value == large);
    }
}

#[test]
fn a_refused_or_garbled_multicall_fails_no_call() {
    let (cluster, _) = cluster_of(&[1]);
    for status in [200, 403, 413, 502, 503] {
        let response = format!("HTTP/1.1 {status} Injected\r\nRetry-After: 1\r\nContent-Length: 0\r\n\r\n");
        let (client, _proxy) = intercepted(&cluster, move |_, _| Some(response.clone()));
        assert_eq!(kinds(&client.put_many([("a", 1), ("b", 2)])), [None; 2], "{status}");
    }
}

#[test]
fn a_stuck_request_blocks_no_call_and_cancelling_it_is_indefinite() {
    let mut cluster = Cluster::new(1);
    let [is_held, is_cancelled, is_over] = <[Arc<AtomicBool>; 3]>::default();
    let (held, over) = (Arc::clone(&is_held), Arc::clone(&is_over));
    let proxy = Proxy::start(cluster.address(1), move |request, forward| {
        if request.contains("stuck") {
            held.store(true, Ordering::Relaxed);
            wait_for("the end of the test", || over.load(Ordering::Relaxed));
        }
        forward()
    });
    cluster.proxies.insert(1, proxy.address.clone());
    start(&mut cluster, &[1]);
    let client = Builder::new([&proxy.address]).deadline(Duration::from_secs(60)).connect().unwrap();
    let cancellable = client.cancel_on(Arc::clone(&is_cancelled));
    let put = || cancellable.put_many([("stuck-1", 1), ("stuck-2", 2)]);
    let results = std::thread::scope(|scope| {
        let stuck = [(); 5].map(|()| {
            let thread = scope.spawn(put);
            wait_for("a held request", || is_held.swap(false, Ordering::Relaxed));
            thread
        });
        client.put("other", &1).unwrap();
        is_cancelled.store(true, Ordering::Relaxed);
        stuck.map(|thread| thread.join().unwrap())
    });
    is_over.store(true, Ordering::Relaxed);
    let ids: BTreeSet<_> = results[0].iter().filter_map(|it| it.as_ref().unwrap_err().request_id()).collect();
    assert_eq!(ids.len(), 2, "{results:?}");
    assert_eq!(kinds(&put()), [Some(ErrorKind::Cancelled); 2]);
}

#[test]
fn calls_whose_request_was_never_sent_fail_definitely() {
    let certificates = Certificates::new();
    let (mut nodes, settings) = certificates.nodes(1, "client");
    let builder = Builder::new(&settings.addresses).tls_ca(certificates.ca()).credentials("app", &settings.secret);
    let client = builder.deadline(settings.deadline).connect().unwrap();
    nodes.kill(0);
    let _hung_handshake = TcpListener::bind(&settings.addresses[0]).unwrap();
    let results = client.put_many((0..10_000).map(|n| ("k", n)));
    assert!(kinds(&results) == [Some(ErrorKind::Unavailable); 10_000], "{:?}", results[0]);
}

#[test]
fn a_call_succeeds_beside_one_that_reaches_no_majority() {
    let (mut cluster, settings) = cluster_of(&[1, 2]);
    let client = Builder::new(&settings.addresses[..1]).connect().unwrap();
    cluster.retry::<Json>(1, "propose", &(1, "decided"));
    cluster.kill(&[2]);
    let results = client.propose_many([("stuck", 2), ("decided", 2)]);
    assert_matches!(&results[..], [Err(_), Ok(chosen)] if chosen.value == 1);
}
