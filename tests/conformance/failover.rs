//! A minority of dead, hung or isolated nodes fails no call, and no node can make a call last forever.

use std::io::Write;
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::{Value as Json, json};
use synod_testkit::sample_or_full;

use super::network::Network;
use super::programs::{Kind, Language, Settings, each};
use super::setup::{Certificates, cluster_of, settings_of};
use crate::support::cluster::THREE;
use crate::support::load::StopOnDrop;
use crate::support::nodes::{Nodes, call_any};
use crate::support::{wait_for, wait_for_more};

#[test]
fn after_one_call_has_met_a_hung_node_the_others_start_elsewhere() {
    let (cluster, network) = Network::start(3, &THREE);
    let plain = cluster.settings(&THREE);
    let tls = Settings { tls_ca: Some(network.certificates.ca()), user: "tls-@", ..plain.clone() };
    let programs = [plain.connect(), tls.connect()];
    let holders = each(programs.iter().flatten(), |program| {
        // Concurrent calls leave several connections to the first node.
        each(0..4, |_| program.ok("incr n"));
        (program, program.enter(&format!("lock {} 600", program.user)))
    });
    cluster.signal(&[1], "STOP");
    each(holders, |(program, holder)| {
        let assert_avoided =
            |word: &str| assert_ne!(network.requests(program, word)[0].node, 1, "{}: {word}", program.user);
        program.ok("incr n");
        holder.leave().ok();
        // A script's holder is a process of its own.
        if program.language != Language::Shell {
            assert_avoided("lock.release");
        }
        let commands = ["incr #", "incr #", "get #", "lock-briefly #", "register write # v"];
        each(commands.into_iter().enumerate(), |(index, command)| {
            let name = format!("later-{index}-{}", program.user);
            program.ok(&command.replace('#', &name));
            assert_avoided(&name);
        });
    });
}

#[test]
fn calls_locks_and_watches_survive_a_hung_node_with_tls() {
    let certificates = Certificates::new();
    let (mut nodes, settings) = certificates.nodes(3, "client");
    let (programs, unaware) = (settings.connect(), settings.connect());
    let tasks = each(&programs, |program| {
        program.ok("incr @");
        (program, program.enter("lock @ 8"), program.enter("watch @ 0"))
    });
    nodes.process(0).signal("STOP");
    let healthy = [nodes.client(1).clone()];
    call_any::<Json>(&healthy, "kv.put", &("timer", 1, json!({ "ttl_ms": 8500 })));
    // This call cannot be repeated, so it must not be sent to the hung node.
    each(unaware, |program| program.ok("register write @ v"));
    // A new program meets the node in the handshake.
    each(settings.programs(), |program| program.start("incr @").yields(2));
    each(&programs, |program| program.fails("cas @ 0 v", Kind::Conflict));
    wait_for("the locks' TTL to pass", || call_any::<Json>(&healthy, "kv.get", &("timer",))["found"] == false);
    let watches = each(tasks, |(program, holder, watch)| {
        holder.leave().ok();
        watch.yields(2);
        (program, watch)
    });
    nodes.process(0).signal("CONT");
    each(watches, |(program, watch)| [program.start("incr @"), watch].map(|task| task.yields(3)));
}

#[test]
fn calls_and_watches_leave_an_isolated_node() {
    // Only lab nodes can cut their links.
    let nodes = Nodes::lab(3);
    let settings = settings_of(&nodes);
    let (watchers, latecomers) = (settings.connect(), settings.connect());
    watchers[0].ok("incr n");
    let watches = each(&watchers, |program| program.enter("watch n 0"));
    nodes.partition(&[0], &[1, 2]);
    // These know only the isolated node, which names the others.
    each(Settings::new([settings.addresses[0].clone()]).programs(), |program| program.ok("incr n"));
    each(watches, |watch| (2..=4).for_each(|count| watch.yields(count)));
    // The isolated node reports no changes, which must not end a watch with a timeout.
    each(latecomers, |program| {
        let watch = program.start("watch n 0 5");
        (1..=4).for_each(|count| watch.yields(count));
    });
}

#[test]
fn writes_apply_once_and_watches_miss_nothing_while_leaders_fail() {
    let (mut cluster, settings) = cluster_of(&THREE);
    let programs = settings.connect();
    programs[0].ok("incr n");
    let tasks = each(&programs, |program| (program.enter("watch n 0"), program.enter("lock @ 600")));
    let (is_over, counts) = (AtomicBool::new(false), <[AtomicUsize; 6]>::default());
    let write = || {
        each(programs.iter().cycle().zip(&counts), |(program, count)| {
            let mut sums = Vec::new();
            while !is_over.load(Ordering::Relaxed) {
                sums.push(program.ok("incr n").parse::<usize>().unwrap());
                count.fetch_add(1, Ordering::Relaxed);
                thread::sleep(Duration::from_millis(10));
            }
            sums
        })
    };
    let wait_for_writes = || counts.iter().for_each(|count| wait_for_more("writes", 2, count));
    let mut sums = thread::scope(|scope| {
        let (writers, over) = (scope.spawn(write), StopOnDrop(&is_over));
        for signal in ["KILL", "STOP", "TERM"].into_iter().cycle().take(sample_or_full(3, 21)) {
            wait_for_writes();
            let leader = cluster.leader(1);
            cluster.signal(&[leader], signal);
            wait_for_writes();
            cluster.stop(leader);
            cluster.start(&[leader], &THREE, &[]);
            cluster.wait_until_ready(&THREE);
        }
        drop(over);
        writers.join().unwrap().concat()
    });
    sums.sort_unstable();
    let last = sums.len() + 1;
    assert_eq!(sums, Vec::from_iter(2..=last));
    assert_eq!(cluster.get(1, "n"), Some(last.to_string()));
    each(tasks, |(watch, holder)| {
        (2..=last).for_each(|count| watch.yields(count));
        holder.leave().ok();
    });
}

#[test]
fn calls_and_releases_end_if_every_node_hangs() {
    let (cluster, settings) = cluster_of(&[1]);
    let (readers, writers) = (settings.connect(), settings.connect());
    let holders = each(&readers, |program| program.enter("lock @ 600"));
    cluster.signal(&[1], "STOP");
    each(readers.iter().zip(&writers).zip(holders), |((reader, writer), holder)| {
        let (read, write, release) = (reader.start("get k"), writer.start("put @ v"), holder.leave());
        settings.program(reader.language).fails("get k", Kind::Unavailable);
        read.fails(&[Kind::Unavailable]);
        write.fails(&[Kind::Unknown]);
        match reader.language {
            // `synod lock` exits with its program's code.
            Language::Shell => _ = release.ok(),
            _ => _ = release.fails(&[Kind::Unknown]),
        }
    });
}

#[test]
fn a_call_ends_if_its_response_never_does() {
    let (mut cluster, settings) = cluster_of(&[1]);
    let programs = settings.connect();
    cluster.kill(&[1]);
    let listener = TcpListener::bind(cluster.address(1)).unwrap();
    listener.set_nonblocking(true).unwrap();
    thread::scope(|scope| {
        let calls = scope.spawn(|| each(&programs, |program| program.fails("get k", Kind::Unavailable)));
        let mut callers = Vec::new();
        while !calls.is_finished() {
            if let Ok((mut caller, _)) = listener.accept() {
                _ = caller.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n");
                callers.push(caller);
            }
            callers.retain_mut(|caller| caller.write_all(b" ").is_ok());
            thread::sleep(Duration::from_millis(10));
        }
    });
}
