//! The leaderless services on processes: the eventual board across a partition, quorum registers, logical clocks, and
//! their shell commands.

use serde::de::IgnoredAny;
use synod::api::RegisterOptions;
use synod::api::Status;
use synod::api::WriteOptions;
use synod::api::{BoardStatus, Changes, EntryRow, Quorum, ReadAnswer, Written};
use synod::protocol::faults::{APART, HALF_WRITTEN, NOT_FOUND, UNAVAILABLE};
use synod::protocol::values::shown;

use crate::support::nodes::{Nodes, fault};
use crate::support::shell::{Sandbox, Shell};
use crate::support::{until, wait_for};

fn post(nodes: &Nodes, node: usize, text: &str) -> EntryRow {
    nodes.call(node, "board.eventual.post", &(text,))
}

fn modify(nodes: &Nodes, node: usize, entry: &EntryRow, text: &str) -> EntryRow {
    nodes.call(node, "board.eventual.modify", &(entry.id, text))
}

fn texts(nodes: &Nodes, node: usize) -> Vec<String> {
    let rows: Vec<EntryRow> = nodes.call(node, "board.eventual.list", &());
    rows.into_iter().filter_map(|row| row.text).collect()
}

fn status(nodes: &Nodes, node: usize) -> BoardStatus {
    nodes.call(node, "board.eventual.status", &())
}

fn digests_are_equal(nodes: &Nodes) -> bool {
    let first = status(nodes, 0).digest;
    nodes.all().all(|node| status(nodes, node).digest == first)
}

#[test]
fn both_sides_of_a_partition_serve_and_converge_after_healing() {
    let nodes = Nodes::lab(5);
    let (kept, doomed) = (post(&nodes, 0, "kept"), post(&nodes, 1, "doomed"));
    wait_for("both posts everywhere", || nodes.all().all(|node| texts(&nodes, node).len() == 2));
    nodes.partition(&[0, 1], &[2, 3, 4]);
    // Both sides post, modify the same entry, and one deletes what the other modifies.
    post(&nodes, 0, "left");
    post(&nodes, 4, "right");
    let left = modify(&nodes, 1, &kept, "kept, left");
    let once = modify(&nodes, 2, &kept, "kept, right");
    let right = modify(&nodes, 3, &kept, "kept, right again");
    assert!((right.clock, right.server) > (left.clock, left.server).max((once.clock, once.server)));
    let gone: EntryRow = nodes.call(4, "board.eventual.delete", &(doomed.id,));
    // The modification has the higher timestamp, but the deletion still wins.
    wait_for("a higher stamp", || modify(&nodes, 0, &doomed, "not doomed here").clock > gone.clock);
    wait_for("the left side to agree", || status(&nodes, 0).digest == status(&nodes, 1).digest);
    wait_for("the right side to agree", || {
        status(&nodes, 2).digest == status(&nodes, 3).digest && status(&nodes, 3).digest == status(&nodes, 4).digest
    });
    assert_eq!(texts(&nodes, 0), ["kept, left", "not doomed here", "left"]);
    assert_eq!(texts(&nodes, 4), ["kept, right again", "right"]);
    assert!(status(&nodes, 0).pending > 0 && status(&nodes, 4).pending > 0);
    // Meanwhile the minority serves no call that needs a majority.
    let options = WriteOptions { deadline_ms: Some(300), ..WriteOptions::default() };
    let strong = fault(nodes.client(0).call::<_, IgnoredAny>("kv.put", &("x", 1, options)));
    assert!([UNAVAILABLE.code, 102].contains(&strong.code), "{strong}");
    let options = RegisterOptions { deadline_ms: Some(300), i8: None };
    let register = fault(nodes.client(0).call::<_, Written>("register.write", &("x", 1, options)));
    assert_eq!(register.code, UNAVAILABLE.code, "{register}");

    nodes.heal();
    wait_for("equal digests", || digests_are_equal(&nodes));
    for node in nodes.all() {
        let mut texts = texts(&nodes, node);
        texts.sort_unstable();
        assert_eq!(texts, ["kept, right again", "left", "right"], "node {node}");
    }
    wait_for("all of it everywhere", || nodes.all().all(|node| status(&nodes, node).pending == 0));
    wait_for("the tombstones to go", || nodes.all().all(|node| status(&nodes, node).tombstones == 0));
    let fault = fault(nodes.client(0).call::<_, EntryRow>("board.eventual.modify", &(doomed.id, "x")));
    assert_eq!(fault.code, NOT_FOUND.code, "{fault}");
}

#[test]
fn acknowledged_posts_and_registers_survive_sigkill() {
    let mut nodes = Nodes::lab(3);
    nodes.partition(&[0], &[1, 2]);
    // Only node 0 has these entries when it is killed.
    let first = post(&nodes, 0, "first");
    let second = post(&nodes, 0, "second");
    let _: EntryRow = nodes.call(0, "board.eventual.delete", &(first.id,));
    nodes.kill(0);
    nodes.start(0);
    assert_eq!(texts(&nodes, 0), ["second"]);
    nodes.heal();
    wait_for("the others to be told", || nodes.all().all(|node| texts(&nodes, node) == ["second"]));
    // Timestamps are not reused.
    assert!(post(&nodes, 0, "third").clock > second.clock + 1);
    let written: Written = nodes.call(1, "register.write", &("x", 5));
    nodes.kill_all();
    nodes.start_stopped_nodes();
    let read: ReadAnswer = nodes.call(2, "register.read", &("x",));
    assert_eq!((read.timestamp, read.value.as_ref().map(shown)), (Some(written.timestamp), Some("5".to_owned())));
    wait_for("the same board as before", || nodes.all().all(|node| texts(&nodes, node) == ["second", "third"]));
}

#[test]
fn a_watch_reports_changes_from_other_nodes() {
    let nodes = Nodes::lab(3);
    let since = status(&nodes, 2).changes;
    let client = nodes.client(2).clone();
    let waits = std::thread::spawn(move || client.call::<_, Changes>("board.eventual.watch", &(since, 60_000)));
    let posted = post(&nodes, 0, "news");
    let watched = waits.join().unwrap().unwrap();
    assert_eq!(watched.events[0].entry, posted);
    assert_eq!((watched.events[0].what.as_str(), watched.next), ("posted", since + 1));
}

#[test]
fn a_register_write_without_a_quorum_is_indefinite() {
    let nodes = Nodes::lab(3);
    let _: Written = nodes.call(0, "register.write", &("x", "old"));
    nodes.hold(0, "register.store", 1..3);
    // On a busy machine the deadline may pass during the query phase, before anything is written.
    let unknown = until("the write to be sent out", || {
        let options = RegisterOptions { deadline_ms: Some(300), i8: None };
        let failed = fault(nodes.client(0).call::<_, Written>("register.write", &("x", "new", options)));
        (failed.code != UNAVAILABLE.code).then_some(failed)
    });
    assert_eq!(unknown.code, HALF_WRITTEN.code, "{unknown}");
    assert!(unknown.string.contains("outcome unknown") && unknown.string.contains("the quorum is 2"), "{unknown}");
    let _: IgnoredAny = nodes.call(0, "lab.gate.clear", &());
    // A read that finds the partial write writes it back, so all later reads return it.
    let read: ReadAnswer = nodes.call(0, "register.read", &("x",));
    assert_eq!(read.value.as_ref().map(shown).as_deref(), Some("new"));
    for node in nodes.all() {
        let read: ReadAnswer = nodes.call(node, "register.read", &("x",));
        assert_eq!(read.value.as_ref().map(shown).as_deref(), Some("new"), "node {node}");
    }
}

#[test]
fn production_quorums_cannot_be_below_a_majority() {
    let nodes = Nodes::production(3);
    let quorum: Quorum = nodes.call(0, "register.quorum", &());
    assert_eq!((quorum.read, quorum.write, quorum.nodes, quorum.intersect), (2, 2, 3, true));
    for sizes in [(1, 1), (1, 3), (3, 1)] {
        let fault = fault(nodes.client(0).call::<_, Quorum>("register.quorum", &sizes));
        assert_eq!(fault.code, APART.code, "{fault}");
    }
    let quorum: Quorum = nodes.call(0, "register.quorum", &(3, 2));
    assert_eq!((quorum.read, quorum.write, quorum.intersect), (3, 2, true));
    let _: Written = nodes.call(0, "register.write", &("x", 1));
}

#[test]
fn logical_clocks_advance_on_received_messages() {
    let nodes = Nodes::lab(3);
    let clock = |node: usize| nodes.call::<Status>(node, "status", &()).clock;
    let id = |node: usize| nodes.ports.at(node).to_string();
    let own = |node: usize| clock(node).vector.get(&id(node)).copied().unwrap_or(0);
    // Heartbeats alone propagate every node's vector clock entry.
    wait_for("all to hear of all", || nodes.all().all(|node| clock(node).vector.len() == 3));
    let before = own(0);
    post(&nodes, 0, "an event");
    let observed = until("node 1 to hear of it", || {
        let clock = clock(1);
        (clock.vector[&id(0)] > before).then_some(clock)
    });
    // A cause has a lower Lamport clock than its effect, and no node's entry for a peer exceeds the peer's own.
    assert!(observed.lamport > before && observed.vector[&id(0)] <= own(0));
    let (first, second) = (own(2), own(2));
    assert!(first <= second);
}

#[test]
fn the_shell_shows_both_boards_while_links_are_cut() {
    let nodes = Nodes::lab(3);
    let ports: Vec<u16> = nodes.ports.all();
    wait_for("a leader", || nodes.client(0).call::<_, IgnoredAny>("board.strong.post", &("strong",)).is_ok());
    let shell = |commands: &[String]| Shell::connect(ports[0]).commands(commands.iter().map(String::as_str));
    let ran = shell(&[format!("board eventual post hello on {}", ports[1])]);
    let line = ran.success()[0];
    let id = line.strip_prefix("Entry ").and_then(|rest| rest.split(' ').next()).unwrap().to_owned();
    assert!(line.ends_with(&format!("was posted at {} (timestamp {id}).", ports[1])), "{line}");
    wait_for("the entry everywhere", || nodes.all().all(|node| texts(&nodes, node) == ["hello"]));
    let ran = shell(&["board diff".to_owned()]);
    assert_eq!(
        ran.success(),
        [
            "The replicated board: all nodes show the same 1 posts.",
            "The eventual board: all nodes show the same 1 posts.",
        ]
    );
    nodes.partition(&[0], &[1, 2]);
    let ran = shell(&[
        format!("board eventual modify {id} 'cut off' on {}", ports[0]),
        format!("board eventual modify {id} \"on the other side\" on {}", ports[2]),
        format!("board eventual show on {}", ports[0]),
    ]);
    let shows = ran.success().join("\n");
    assert!(shows.contains("cut off") && !shows.contains("on the other side"), "{shows}");
    wait_for("the other side to agree", || texts(&nodes, 1) == ["on the other side"]);
    let lines = shell(&["board diff".to_owned()]).success().join("\n");
    assert!(lines.contains("The eventual board: 0 posts match on all nodes, 1 differ"), "{lines}");
    assert!(lines.contains("cut off") && lines.contains("on the other side"), "{lines}");
    nodes.heal();
    wait_for("equal digests", || digests_are_equal(&nodes));
    let ran = shell(&[format!("board eventual delete {id}"), "board eventual status".to_owned()]);
    let lines = ran.success().join("\n");
    assert!(lines.contains("was deleted") && lines.contains("pending"), "{lines}");
    let ran = shell(&[format!("board eventual delete {id}")]);
    assert_eq!(ran.code, Some(1));
    ran.assert_stderr(&[&format!("no entry {id}")]);
}

#[test]
fn the_shell_shows_a_stale_read_and_lost_updates() {
    let sandbox = Sandbox::new();
    let script =
        "register write x 5\nregister read x\nregister quorum\nregister stale\nregister quorum\nclock\nmutex demo 3\n";
    let ran = sandbox.shell().run(script);
    let lines = ran.success();
    let text = lines.join("\n");
    assert!(lines[0].starts_with("Register 'x' is '5' (timestamp 1."), "{text}");
    assert_eq!(lines[1], "5");
    assert!(text.contains("The read returns 'old': the two sets do not overlap."), "{text}");
    assert!(text.contains("The read returns 'new'") && text.contains("Cy is granted the lock"), "{text}");
    // The demo restores the quorum sizes.
    let sizes = lines.iter().filter(|line| line.contains("read quorum 3 of 5, write quorum 3.")).count();
    assert_eq!(sizes, 10, "{text}");
    assert!(text.contains("Lamport"), "{text}");
    assert!(text.contains("With the lock 'mutex-demo': 15 of 15."), "{text}");
    assert!(text.contains("Without the lock: "), "{text}");
}
