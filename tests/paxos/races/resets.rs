//! A race resets the instance `default` if it has been used, and no other state.

use serde::de::IgnoredAny;
use serde_json::Value as Json;
use synod::api::{Got, Wrote};
use synod::protocol::durable::Durable;
use synod::protocol::faults::RESTARTED;
use synod::protocol::host::{Host, MAX_GENERATION_LEAP, Options, Sender};
use synod::protocol::quorum::Members;
use synod::protocol::recovery::Identity;
use synod::protocol::types::{Ballot, Instance, NodeId};
use synod::protocol::{Effect, Message, Out, Record};

use crate::support::files::decided_file;
use crate::support::http::post;
use crate::support::nodes::{Nodes, fault};
use crate::support::shell::{Sandbox, Shell};
use crate::support::wait_for;

fn reset_lines<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    lines.iter().copied().filter(|line| line.starts_with("Reset ")).collect()
}

fn reset_line(why: &str) -> String {
    format!("Reset the instance 'default' ({why}); all other data is kept.")
}

/// Runs a shell command on the first node, with `P1` and `P2` for the ports of the first two.
fn run(nodes: &Nodes, command: &str) -> Vec<String> {
    let [p1, p2] = [0, 1].map(|node| nodes.ports.at(node));
    let command = command.replace("P1", &p1.to_string()).replace("P2", &p2.to_string());
    Shell::connect(p1).commands([command]).success().into_iter().map(str::to_owned).collect()
}

#[test]
fn introductory_commands_work_without_a_manual_reset() {
    let sandbox = Sandbox::new();
    let [p1, p2] = [sandbox.port(0), sandbox.port(4)];
    let script = format!(
        "set value 5 on {p1}\nA_wins {p1} {p2} 123 456\nB_wins {p1} {p2} 456 123\nrestart\n\
         BB_wins {p1} {p2} 456 123\nlivelock {p1} {p2} 111 333\n"
    );
    let ran = sandbox.shell().run(&script);
    let lines = ran.success();
    assert_eq!(reset_lines(&lines), ["5", "123", "123"].map(|old| reset_line(&format!("'{old}' was chosen"))));
    let chosen = lines.iter().filter(|line| line.starts_with("Checked: ")).filter_map(|line| line.split('\'').nth(1));
    assert_eq!(chosen.collect::<Vec<_>>(), ["123", "456", "123", "111"]);
}

#[test]
fn other_instances_keys_and_files_survive_a_reset_and_a_crash() {
    let mut nodes = Nodes::lab(3);
    for (instance, value) in [("before", "b"), ("default", "old"), ("later", "l")] {
        nodes.propose(0, value, instance);
        nodes.wait_learned(instance, value);
    }
    wait_for("a leader", || nodes.client(0).call::<_, Wrote>("kv.put", &("color", "blue")).is_ok());
    run(&nodes, "create notes");
    let _: IgnoredAny = nodes.call(2, "accept", &("7.0", "undecided", "open"));
    let open = nodes.row(2, "open").unwrap();

    assert_eq!(run(&nodes, "BB_wins P1 P2 red new")[0], reset_line("'old' was chosen"));
    for _ in 0..2 {
        for (instance, value) in [("before", "b"), ("default", "new"), ("later", "l")] {
            nodes.wait_learned(instance, value);
            nodes.wait_for_decided_files(instance, value);
        }
        assert_eq!(nodes.row(2, "open").as_ref(), Some(&open));
        wait_for("the key", || nodes.client(0).call::<_, Got>("kv.get", &("color",)).is_ok_and(|got| got.found));
        assert!(run(&nodes, "ls").concat().contains("notes"));
        nodes.kill_all();
        nodes.start_stopped_nodes();
    }
    for status in nodes.all().map(|node| nodes.status(node)) {
        assert_eq!((status.restarts, status.resets, status.memory.incarnation), (0, 1, 0));
    }
}

#[test]
fn a_race_resets_leftover_votes() {
    let nodes = Nodes::lab(3);
    let _: IgnoredAny = nodes.call(2, "accept", &("7.0", "early"));
    let lines = run(&nodes, "A_wins P1 P2 red blue");
    assert_eq!(lines[0], reset_line(&format!("{} had promised 7.0", nodes.ports.at(2))));
    nodes.wait_learned("default", "red");
}

#[test]
fn a_node_that_missed_a_reset_does_not_bring_the_old_decision_back() {
    let mut nodes = Nodes::lab(5);
    for instance in ["default", "other"] {
        nodes.propose(0, "old", instance);
        nodes.wait_for_decided_files(instance, "old");
    }
    nodes.kill(4);
    run(&nodes, "A_wins P1 P2 new blue");
    nodes.start(4);
    wait_for("the new decision's file", || {
        decided_file(nodes.data(), nodes.ports.at(4), "default").is_some_and(|value| value == "new")
    });
    nodes.wait_learned("default", "new");

    // Without a new decision, the old one and its file disappear.
    nodes.kill(4);
    assert_eq!(nodes.call::<u64>(0, "lab.reset", &()), 2);
    nodes.start(4);
    wait_for("all nodes to delete the instance", || {
        nodes.all().all(|node| {
            nodes.row(node, "default").is_none()
                && decided_file(nodes.data(), nodes.ports.at(node), "default").is_none()
        })
    });
    nodes.propose(4, "newest", "default");
    nodes.wait_learned("default", "newest");
    nodes.wait_for_decided_files("other", "old");
}

#[test]
fn accepts_from_before_a_reset_are_ignored() {
    let nodes = Nodes::lab(3);
    nodes.hold(0, "accept", 0..3);
    let call = nodes.start_proposal(0, "old");
    nodes.wait_held(0, "accept", 0..3);
    let _: u64 = nodes.call(1, "lab.reset", &());
    assert_eq!(fault(call.join().unwrap()).code, RESTARTED.code);
    wait_for("all to follow", || nodes.all().all(|node| nodes.status(node).resets == 1));
    assert!(nodes.release(0, "accept", 0..3) >= 3);
    // Links are FIFO, so this proposal's messages arrive after the released Accepts.
    nodes.propose(0, "new", "later");
    nodes.wait_learned("later", "new");
    assert!(nodes.all().all(|node| nodes.row(node, "default").is_none()));
}

#[test]
fn production_nodes_refuse_a_reset() {
    let nodes = Nodes::production(1);
    nodes.propose(0, "kept", "default");
    assert!(fault(nodes.client(0).call::<_, u64>("lab.reset", &())).string.contains("needs a lab node"));
    assert_eq!(nodes.learned(0, "default"), "kept");
}

/// A node that has seen 2 restarts and 3 resets, and has promised in two instances, receives a message with different
/// restart or reset counts.
#[test]
fn a_node_that_missed_a_restart_or_reset_deletes_only_the_affected_instances() {
    let [me, from] = [1, 2].map(|id| NodeId::new(id).unwrap());
    let packed = |(restarts, resets): (u64, u64)| (resets << 32) | restarts;
    let (both, other, none): (&[&str], &[&str], &[&str]) = (&["default", "other"], &["other"], &[]);
    for (lab, theirs, count, kept) in [
        (true, (2, 2), (2, 3), both),
        (true, (1, 9), (2, 3), both),
        (true, (2, 5), (2, 5), other),
        (true, (3, 0), (3, 0), none),
        (true, (3, 1), (3, 1), none),
        (true, (2, 4 + MAX_GENERATION_LEAP), (2, 3), both),
        (false, (2, 4), (2, 3), both),
    ] {
        let mut durable = Durable { restarts: packed((2, 3)), ..Durable::default() };
        for name in both {
            durable
                .apply(&Record::Promise { instance: name.parse().unwrap(), ballot: Ballot { round: 4, node: from } });
        }
        let (members, options) = (Members::new([me, from]).unwrap(), Options { lab, ..Options::default() });
        let (mut host, mut out) = (Host::new(me, members, options, durable.clone(), 7), Out::default());
        let identity = Some(Identity { restarts: packed(theirs), is_lab: true, ..Identity::default() }.into());
        host.on_message(Sender { from, generation: Some(1), identity }, Message::Elsewhere, &mut out);
        for effect in out.drain() {
            if let Effect::Save(record) = effect {
                durable.apply(&record);
            }
        }
        let names: Vec<&str> = host.paxos().instances().keys().map(Instance::as_str).collect();
        assert_eq!(((host.restarts(), host.resets()), &*names), (count, kept), "lab: {lab}, the sender's: {theirs:?}");
        assert_eq!((durable.restarts, &durable.instances), (packed(count), host.paxos().instances()));
    }
}

#[test]
fn diagram_and_explain_show_the_race_after_the_reset() {
    let nodes = Nodes::lab(3);
    let [p1, p2] = [0, 1].map(|node| nodes.ports.at(node));
    let race = format!("B_wins {p1} {p2} red blue");
    let shown = || Shell::connect(p1).commands([&*race, "diagram", "explain"]).success().join("\n");
    let other_shell = || Shell::connect(p2).commands(["diagram", "explain"]).success().join("\n");
    let fresh = (shown(), other_shell());
    run(&nodes, "A_wins P2 P1 old older");
    assert_eq!(shown(), format!("{}\n{}", reset_line("'old' was chosen"), fresh.0));
    assert_eq!(other_shell(), fresh.1);
}

#[test]
fn the_page_resets_only_the_default_instance() {
    let nodes = Nodes::lab(3);
    let [p1, p2] = [0, 1].map(|node| nodes.ports.at(node));
    let race = |value: &str| -> Json {
        let response = post(p1, "/race", &format!("case=A_wins&p1={p1}&p2={p2}&v1={value}&v2=blue"), &[]);
        assert_eq!(response.status, 200, "{}", response.body);
        serde_json::from_str(&response.body).unwrap()
    };
    nodes.propose(0, "kept", "other");
    assert_eq!(race("old").get("notice"), None);
    // The page heals links and opens gates first.
    let _: IgnoredAny = nodes.call(0, "lab.link.cut", &(p2,));
    nodes.hold(1, "accept", [0]);
    assert_eq!(race("new")["notice"], reset_line("'old' was chosen"));
    nodes.wait_for_decided_files("default", "new");
    nodes.wait_for_decided_files("other", "kept");
}
