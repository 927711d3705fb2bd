//! `restart` resets the Paxos instances and keeps other data; `crash` and `start` go through the nodes' parent process.

use std::sync::Arc;

use serde_json::Value as Json;
use synod::api::Restarted;
use synod::protocol::durable::Durable;
use synod::protocol::faults::RESTARTED;
use synod::protocol::host::{Host, MAX_GENERATION_LEAP, Options, Sender};
use synod::protocol::quorum::Members;
use synod::protocol::recovery::Identity;
use synod::protocol::types::{Ballot, Instance, NodeId};
use synod::protocol::{Out, Record, paxos};

use crate::support::files::decided_file;
use crate::support::nodes::{Nodes, fault};
use crate::support::shell::{Sandbox, Shell};
use crate::support::wait_for;

/// For each service: a write command, a read command, and a word that the read must print.
const STORED: [(&str, &str, &str); 5] = [
    ("put colour green", "get colour", "green"),
    ("create notes", "ls", "notes"),
    ("board post ordered", "board show", "ordered"),
    ("lock door", "locks", "door"),
    ("register write shelf book", "register read shelf", "book"),
];

#[test]
fn a_restart_keeps_stored_data_even_on_a_node_that_was_down() {
    let sandbox = Sandbox::new();
    let [p0, p1, p2, p3, p4] = [0, 1, 2, 3, 4].map(|node| sandbox.port(node));
    let mut owner = sandbox.shell().session();
    owner.send(&format!("set value old on {p2}"), "Node");
    let shell = || Shell::connect(p2);
    let kept = || STORED.map(|(_, show, word)| shell().commands([show]).stdout.contains(word));
    // Of the nodes in the final majority below, only p2 will have seen these writes.
    shell().commands([format!("crash {p0}"), format!("crash {p1}")]).success();
    shell().commands(STORED.map(|(store, ..)| store)).success();
    let script = format!("crash {p2}\nrestart\nrestart\nstart {p2}\ncrash {p3}\ncrash {p4}\nstart {p0}\nstart {p1}\n");
    let ran = shell().run(&script);
    assert!(ran.success().contains(&&*format!("Node on port {p2} is down; it will be reset when it is started.")));
    assert_eq!(kept(), [true; 5]);
    wait_for("the old decision's file to go", || decided_file(sandbox.data.path(), p2, "default").is_none());
    shell().commands([format!("set value new on {p2}")]).success();

    // A node that has missed a wipe and then a restart keeps nothing.
    shell().run(&format!("crash {p2}\nrestart --all\nrestart\nstart {p2}\n")).success();
    assert_eq!(kept(), [false; 5]);
    owner.close();
}

#[test]
fn a_restart_triggers_an_election() {
    let nodes = Nodes::lab(3);
    let first = nodes.ports.at(0);
    let ran = Shell::connect(first).with(["--output", "json"]).run(&format!("put a 1\nleader {first}\n"));
    let before: Json = serde_json::from_str(ran.success()[1]).unwrap();
    let log = |node| nodes.status(node).log.unwrap();
    // Wait for equal logs, because a node with a shorter log cannot win the election.
    wait_for("equal logs", || {
        nodes.all().all(|node| log(node).committed == log(0).length && log(node).hears.len() >= 2)
    });
    Shell::connect(first).commands(["restart"]).success();
    wait_for("a new epoch", || log(0).epoch.map(|epoch| epoch.round) > before["epoch"].as_u64());
}

#[test]
fn accepts_from_before_a_restart_are_ignored_and_the_restart_count_is_durable() {
    let mut nodes = Nodes::lab(3);
    nodes.hold(0, "accept", 0..3);
    let call = nodes.start_proposal(0, "old");
    nodes.wait_held(0, "accept", 0..3);
    // Node 0 does not get the `restart` call, so its gates keep the messages.
    let _: Restarted = nodes.call(1, "restart", &());
    assert_eq!(fault(call.join().unwrap()).code, RESTARTED.code);
    wait_for("all to follow", || nodes.all().all(|node| nodes.status(node).restarts == 1));
    assert!(nodes.release(0, "accept", 0..3) >= 3);
    // Links are FIFO, so this proposal's messages arrive after the released Accepts.
    nodes.propose(0, "new", "later");
    nodes.wait_learned("later", "new");
    nodes.kill_all();
    nodes.start_stopped_nodes();
    for node in nodes.all() {
        let status = nodes.status(node);
        assert_eq!((status.generation, status.restarts, status.memory.incarnation), (1, 1, 0));
        assert_eq!(nodes.row(node, "default"), None);
    }
    nodes.wait_learned("later", "new");
}

/// A node that has seen 2 restarts and promised round 4 receives a Prepare with various restart counts.
#[test]
fn only_lab_nodes_adopt_a_peers_restart_count_and_only_if_plausible() {
    let [me, from] = [1, 2].map(|id| NodeId::new(id).unwrap());
    let (instance, ballot) = (Instance::default, |round| Ballot { round, node: from });
    for (lab, restarts, round, restarts_and_promise) in [
        (true, 1, 5, (2, 4)),
        (true, 2, 5, (2, 5)),
        (true, 3, 1, (3, 1)),
        (true, 3 + MAX_GENERATION_LEAP, 5, (2, 4)),
        (false, 3, 5, (2, 4)),
    ] {
        let mut durable = Durable { restarts: 2, ..Durable::default() };
        durable.apply(&Record::Promise { instance: instance(), ballot: ballot(4) });
        let mut host =
            Host::new(me, Members::new([me, from]).unwrap(), Options { lab, ..Options::default() }, durable, 7);
        let identity = Some(Arc::new(Identity { restarts, ..Identity::default() }));
        let prepare = paxos::Message::Prepare { instance: instance(), ballot: ballot(round) };
        host.on_message(Sender { from, generation: Some(1), identity }, prepare.into(), &mut Out::default());
        let promised = host.paxos().cached_state(&instance()).unwrap().promised.unwrap();
        assert_eq!((host.restarts(), promised.round), restarts_and_promise, "lab: {lab}, the sender's: {restarts}");
    }
}

#[test]
fn lab_refuses_redundant_start_or_crash_and_crash_of_last_node() {
    let sandbox = Sandbox::new();
    let mut owner = sandbox.shell().session();
    owner.restart();
    let refused = |port, command: String, why: &str| {
        let ran = Shell::connect(port).commands([command]);
        ran.assert_exit(1);
        ran.assert_stderr(&[why]);
    };
    let [last, other] = [0, 1].map(|node| sandbox.port(node));
    refused(last, format!("start {other}"), "is already up");
    refused(last, "start 1".to_owned(), "1 is not a member");
    Shell::connect(last).commands((1..5).map(|node| format!("crash {}", sandbox.port(node)))).success();
    refused(last, format!("crash {other}"), "is already down");
    refused(last, format!("crash {last}"), "the last node that is up");
    owner.close();
    let by_hand = Nodes::lab(1);
    refused(
        by_hand.ports.first(),
        format!("crash {}", by_hand.ports.first()),
        "this node was not started by a shell or 'synod up'",
    );
}

/// The shell kills the leftover processes of a program under a lock. A node started meanwhile is also its child, but
/// must survive.
#[test]
fn a_node_that_is_started_while_a_program_holds_a_lock_stays_up() {
    let sandbox = Sandbox::new();
    let ([up, down], synod) = ([0, 1].map(|node| sandbox.port(node)), env!("CARGO_BIN_EXE_synod"));
    let start = format!("lock door -- '{synod}' --connect 127.0.0.1:{up} -c 'start {down}'");
    let ran = sandbox.shell().commands([format!("crash {down}"), start, "status".to_owned()]);
    assert!(ran.success().contains(&"5 of 5 nodes are up; 2 more may fail."), "{}", ran.stdout);
}
