//! `restart` resets the Paxos instances and keeps other data; `crash` and `start` go through the nodes' parent process.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread;

use serde_json::{Value as Json, json};
use synod::api::{Restarted, Whose};
use synod::protocol::durable::Durable;
use synod::protocol::faults::{BAD_OPTION, RESTARTED};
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
    // Restart node 1 alone. Node 0 learns of the restart from node 1's messages. A node that learns of it that way
    // keeps its gates, so node 0 still holds the messages.
    let era = json!({"generation": 1, "count": {"restarts": 1, "resets": 0}});
    let _: Json = nodes.call(1, "lab.restart_local", &(json!({"era": era, "extent": "instances"}),));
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

/// The options of each kind of restart.
fn extents() -> [Json; 3] {
    [json!({}), json!({"all": true}), json!({"only_default": true})]
}

#[test]
fn a_restart_at_any_node_has_cleared_all_nodes_when_it_returns() {
    let nodes = Nodes::lab(5);
    for options in extents() {
        let _: Restarted = nodes.call(0, "restart", &(&options,));
        for node in 0..3 {
            let _: Json = nodes.call(node, "accept", &(1, "earlier"));
            let _: Json = nodes.call(node, "commit", &(1, "earlier"));
        }
        nodes.partition(&[0, 1, 2], &[3, 4]);
        let result: Restarted = nodes.call(4, "restart", &(&options,));
        assert_eq!((result.restarted.len(), result.unreached.len()), (5, 0));
        for node in nodes.all() {
            assert_eq!(nodes.row(node, "default"), None, "{options}");
            assert_eq!(decided_file(nodes.data(), nodes.ports.at(node), "default"), None, "{options}");
            let links: Vec<Json> = nodes.call(node, "lab.link.list", &());
            assert_eq!(links.is_empty(), options.get("only_default").is_none(), "{options}");
        }
        nodes.heal();
        assert_eq!(nodes.propose(4, "later", "default").outcome, Whose::Yours, "{options}");
    }
}

#[test]
fn concurrent_restarts_discard_nothing_after_the_last_has_returned() {
    let nodes = Nodes::lab(5);
    for (round, options) in extents().iter().cycle().take(15).enumerate() {
        thread::scope(|scope| {
            for node in nodes.all() {
                let nodes = &nodes;
                scope.spawn(move || assert_eq!(nodes.call::<Restarted>(node, "restart", &(options,)).unreached, []));
            }
        });
        let eras = nodes.all().map(|node| nodes.status(node)).map(|it| (it.generation, it.restarts, it.resets));
        assert_eq!(BTreeSet::from_iter(eras).len(), 1, "{options}");
        let value = format!("value {round}");
        assert_eq!(nodes.propose(round % 5, &value, "default").outcome, Whose::Yours);
        nodes.wait_learned("default", &value);
    }
}

#[test]
fn a_restart_names_the_nodes_that_it_has_not_reached_and_they_follow() {
    let mut nodes = Nodes::lab(3);
    for options in extents() {
        nodes.propose(0, "old", "default");
        nodes.wait_learned("default", "old");
        nodes.kill(2);
        let result: Json = nodes.call(1, "restart", &(&options,));
        let ports = nodes.ports.all();
        assert_eq!([&result["restarted"], &result["unreached"]], [&json!(ports[..2]), &json!(ports[2..])]);
        nodes.start(2);
        wait_for("the node to follow", || nodes.row(2, "default").is_none());
    }
    let both = json!({"all": true, "only_default": true});
    assert_eq!(fault(nodes.client(0).call::<_, Json>("restart", &(both,))).code, BAD_OPTION.code);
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
        let identity = Some(Arc::new(Identity { restarts, is_lab: true, ..Identity::default() }));
        let prepare = paxos::Message::Prepare { instance: instance(), ballot: ballot(round) };
        host.on_message(Sender { from, generation: Some(1), identity }, prepare.into(), &mut Out::default());
        let promised = host.paxos().cached_state(&instance()).unwrap().promised.unwrap();
        assert_eq!((host.restarts(), promised.round), restarts_and_promise, "lab: {lab}, the sender's: {restarts}");
    }
}

#[test]
fn only_lab_nodes_promise_a_unix_time() {
    let [me, from] = [1, 2].map(|id| NodeId::new(id).unwrap());
    for lab in [true, false] {
        let options = Options { lab, ..Options::default() };
        let mut host = Host::new(me, Members::new([me, from]).unwrap(), options, Durable::default(), 7);
        let ballot = Ballot { round: 1_800_000_000_000, node: from };
        let prepare = paxos::Message::Prepare { instance: Instance::default(), ballot };
        host.on_message(Sender { from, generation: Some(1), identity: None }, prepare.into(), &mut Out::default());
        assert_eq!(host.paxos().cached_state(&Instance::default()).is_some(), lab);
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
