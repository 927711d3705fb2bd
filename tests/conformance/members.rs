//! A client finds the cluster, and follows it to other machines.

use std::net::TcpListener;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::network::Network;
use super::programs::{LANGUAGES, Language, Program, Settings, Task, each};
use super::setup::{Certificates, cluster_of, start};
use crate::support::cluster::{Cluster, THREE, within};
use crate::support::nodes::address_of;
use crate::support::ports::Ports;
use crate::support::proxy::Proxy;
use crate::support::{until, wait_for};

#[test]
fn busy_waiting_and_idle_programs_follow_the_replacement_of_every_machine() {
    let (mut cluster, network) = Network::start(6, &THREE);
    // Separate programs, so that each activity must keep the member list current by itself.
    let [callers, watchers, holders, idle] = ["caller-@", "watcher-@", "holder-@", "idle-@"]
        .map(|user| Settings { user, ..cluster.settings(&[1]) }.programs());
    each(&callers, |program| program.ok("incr @"));
    each(&idle, |program| program.ok("get k"));
    let watches = each(&watchers, |program| program.enter("watch @ 0"));
    let locks = each(&holders, |program| program.enter("lock @ 3600"));

    // The node in use goes last, so no call fails while the client can still learn anything.
    for (old, new) in [(3, 4), (2, 5)] {
        cluster.replace_member(old, new, 1);
        cluster.stop(old);
        each(&callers, |program| program.ok("get k"));
    }
    // An idle Python client has no thread, so that its program can fork. Only its calls read the member list.
    let idle = Vec::from_iter(idle.into_iter().filter(|program| program.language != Language::Python));
    for program in callers.iter().chain(&watchers).chain(&holders).chain(&idle) {
        wait_for(&format!("{} to learn of a new member", program.user), || {
            if program.user == "caller-python" {
                program.ok("get k");
            }
            network.has_received(program, &cluster.contact(4))
        });
    }
    cluster.wait_for_handoff(&[1, 4, 5]);
    cluster.kill(&[1]);
    cluster.replace_member(1, 6, 4);

    each(&callers, |program| program.start("incr @").yields(2));
    each(watches, |watch| watch.yields(2));
    each(&idle, |program| program.start("incr @").yields(3));
    each(locks, |lock| lock.leave().ok());
    assert_eq!(cluster.retry::<Json>(4, "lock.list", &()), json!([]));
}

#[test]
fn joining_and_removed_nodes_are_skipped() {
    let mut cluster = Cluster::new(4);
    start(&mut cluster, &THREE);
    cluster.start(&[4], &[2], &["--join"]);
    let use_services = |programs: &[Program], count: u32| {
        each(programs, |program| {
            program.start("incr @").yields(count);
            program.ok("lock-briefly @");
            let watch = program.start("watch @ 0");
            (1..=count).for_each(|count| watch.yields(count));
        });
    };
    use_services(&cluster.settings(&[4, 2]).programs(), 1);

    let connected = cluster.settings(&THREE).connect();
    cluster.remove(2, 1);
    use_services(&connected, 2);
    use_services(&cluster.settings(&[1, 4, 2]).programs(), 3);
}

#[test]
fn a_published_port_that_resets_or_refuses_is_retried() {
    let ((cluster, _), certificates) = (cluster_of(&[1]), Certificates::new());
    for (count, tls_ca) in [(1, None), (2, Some(certificates.ca()))] {
        each(LANGUAGES, |language| {
            let port = Ports::take(1);
            let address = address_of(port.first());
            let listener = TcpListener::bind(&address).unwrap();
            listener.set_nonblocking(true).unwrap();
            let program = Settings { tls_ca: tls_ca.clone(), ..Settings::new([address.clone()]) }.program(language);
            let call = program.start("incr @");
            let assert_pending = || assert_eq!(call.try_report(), None, "{language:?}, CA {tls_ca:?}");
            for is_reset in [true, false, true] {
                let (caller, _) =
                    until("another connection", || listener.accept().inspect_err(|_| assert_pending()).ok());
                // Closing a socket with unread data resets the connection.
                wait_for("a request", || !is_reset || caller.peek(&mut [0]).is_ok());
            }
            drop(listener);
            assert_keeps_trying(&call);
            let listener = until("the port", || TcpListener::bind(&address).ok());
            let _proxy = Proxy::on(listener, Some(certificates.server()), cluster.address(1), |_, forward| forward());
            call.yields(count);
        });
    }
}

#[test]
fn a_call_waits_for_its_only_address_to_return() {
    let (mut cluster, port) = (Cluster::new(1), Ports::take(1));
    let (address, node) = (address_of(port.first()), cluster.address(1));
    let bind = || until("the port", || TcpListener::bind(&address).ok());
    let publish = || Proxy::on(bind(), None, node.clone(), |_, forward| forward());
    cluster.proxies.insert(1, address.clone());
    let proxy = publish();
    start(&mut cluster, &[1]);
    let programs = cluster.settings(&[1]).connect();
    // The restart breaks the open connections.
    drop(proxy);
    cluster.kill(&[1]);
    cluster.start(&[1], &[1], &[]);
    cluster.put(1, "k", "v");
    let calls = each(&programs, |program| {
        let call = program.start("get k");
        assert_keeps_trying(&call);
        call
    });
    let _proxy = publish();
    each(calls, |call| call.yields("v"));
}

/// Gives a call time to fail, because refused connections cannot be counted.
fn assert_keeps_trying(call: &Task) {
    within(Duration::from_millis(200), || call.try_report().is_some_and(|report| panic!("gave up: {report:?}")));
}
