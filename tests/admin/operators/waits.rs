//! The shell's waits end at the user's deadline or by a signal, and not because of an outage.

use std::assert_matches;

use super::Workdir;
use crate::support::nodes::{Nodes, address_of, is_listening};
use crate::support::ports::Ports;
use crate::support::process::Running;
use crate::support::wait_for;

/// Each wait, with a word that it prints when it has begun, and one that it prints after the outage.
const WAITS: [(&str, &str, &str); 4] = [
    ("lock job --wait TIME -- echo granted", "Waiting", "granted"),
    ("watch k TIME since 0", "before", "after"),
    ("watch k TIME since 0 -- cat", "before", "after"),
    ("election observe boss TIME", "ann", "no leader"),
];

fn start_waits(work: &Workdir, name: &str, time: &str) -> Vec<Running> {
    let start = |at: usize| work.start(&format!("exec synod {} >{name}{at} 2>&1", WAITS[at].0.replace("TIME", time)));
    let running = (0..WAITS.len()).map(start).collect();
    WAITS.iter().enumerate().for_each(|(at, wait)| work.wait_for(&format!("{name}{at}"), wait.1));
    running
}

fn check_outage(killed: usize) {
    let mut nodes = Nodes::production(3);
    let work = Workdir::connect(&nodes);
    work.run("synod put k before; synod lock job other 600; synod election campaign boss ann 600").success();
    let [_patient, terminated, interrupted] = ["patient", "term", "int"].map(|name| start_waits(&work, name, "1h"));
    // These make the outage longer than the deadline of an ordinary call.
    let limited = start_waits(&work, "limited", "20");
    (0..killed).for_each(|node| nodes.kill(node));
    for (at, running) in limited.into_iter().enumerate() {
        assert_matches!(running.finish().code, Some(3 | 4), "{}", work.read(&format!("limited{at}")));
    }
    for (signal, waits, codes) in
        [("TERM", terminated, [Some(143), None, Some(143), None]), ("INT", interrupted, [None; 4])]
    {
        waits.iter().for_each(|running| running.process.signal(signal));
        assert_eq!(Vec::from_iter(waits.into_iter().map(|running| running.finish().code)), codes, "{signal}");
    }
    (0..WAITS.len()).for_each(|at| work.wait_for(&format!("patient{at}"), "unavailable; still waiting"));
    nodes.start_stopped_nodes();
    work.run("synod put k after; synod unlock job other; synod election resign boss ann").success();
    WAITS.iter().enumerate().for_each(|(at, wait)| work.wait_for(&format!("patient{at}"), wait.2));
    for output in (0..WAITS.len()).map(|at| work.read(&format!("patient{at}"))) {
        assert_eq!(output.matches("still waiting").count(), 1, "{output}");
    }
    (0..WAITS.len()).for_each(|at| work.wait_for(&format!("patient{at}"), "available again"));
}

#[test]
fn waits_outlast_the_loss_of_the_majority() {
    check_outage(2);
}

#[test]
fn waits_outlast_the_loss_of_all_nodes() {
    check_outage(3);
}

#[test]
fn a_script_continues_after_all_members_were_replaced_during_a_watch() {
    let (mut nodes, ports) = (Nodes::production(1), Ports::take(1));
    let (work, old, new) = (Workdir::connect(&nodes), nodes.ports.first(), ports.first());
    let address = address_of(new);
    work.write("job", "synod config > known; [ $(cat) != last ] || { synod get k; exit 7; }");
    let script = work.start("exec synod --keep-going -c 'watch k since 0 -- sh job' -c 'get k'");
    work.run("synod put k first").success();
    work.wait_for("known", &work.connect);
    let contact = format!("--member {old}={}", work.connect);
    let _node = work.start(&format!("exec synod serve --id {new} --listen {address} --data new --join {contact}"));
    wait_for("the new node to listen", || is_listening(new));
    work.run(&format!("synod members add {new} {address}")).assert_exit(0);
    wait_for("the watch to learn the new member", || {
        work.run("synod put k next; sleep 0.3").success();
        work.read("known").contains(&address)
    });
    work.run(&format!("synod --connect {address} members remove {old}")).assert_exit(0);
    nodes.kill(0);
    work.run(&format!("synod --connect {address} put k last")).success();
    assert_eq!(script.finish().assert_exit(7), ["last", "last"]);
}
