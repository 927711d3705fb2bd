//! Data directories that are wiped, corrupted, rolled back or swapped.

use std::fs;
use std::path::Path;

use rusqlite::Connection;
use synod::api::WriteOptions;
use synod::api::Wrote;
use synod::protocol::faults::UNAVAILABLE;
use synod::rpc::client::CallError;
use tempfile::TempDir;

use super::{all_but, assert_states_converge, get, leader, leader_among, put, try_status, wait_until_caught_up};
use crate::support::files::empty_vote_file;
use crate::support::nodes::Nodes;
use crate::support::process::Ran;
use crate::support::wait_for;

/// A marker in every node's log entries.
const TEXT: &str = "a value that is easy to find in a file";

#[test]
fn a_wiped_node_does_not_vote_until_it_has_been_repaired() {
    corrupt_and_assert_no_vote(|_| {}, |data| fs::remove_dir_all(data).unwrap());
}

#[test]
fn a_flipped_bit_in_the_log_is_repaired_from_any_peer() {
    let logged = corrupt_and_assert_repair(|data| {
        checkpoint_wal(data);
        flip_bits(&data.join("node.db"), TEXT);
    });
    assert!(logged.contains("corruption in log"), "{logged}");
}

#[test]
fn a_lost_synced_log_row_is_repaired_from_any_peer() {
    corrupt_and_assert_repair(|data| {
        checkpoint_wal(data);
        let connection = Connection::open(data.join("node.db")).unwrap();
        let gone = connection.execute("DELETE FROM log WHERE instr(entries, ?1)", [format!("{TEXT} 1").as_bytes()]);
        assert_eq!(gone.unwrap(), 1);
    });
}

#[test]
fn a_rolled_back_node_does_not_vote_until_repaired() {
    let aside = TempDir::new().unwrap();
    let copy = aside.path().join("node.db");
    let keep = |data: &Path| {
        checkpoint_wal(data);
        fs::copy(data.join("node.db"), &copy).unwrap();
    };
    let logged = corrupt_and_assert_no_vote(keep, |data| {
        checkpoint_wal(data);
        fs::copy(&copy, data.join("node.db")).unwrap();
    });
    assert!(logged.contains("corruption in node.db"), "{logged}");
}

/// Corrupts entries of a stopped follower, and kills the leader. Any peer can supply the missing entries, so the two
/// remaining nodes continue without loss. Returns the follower's diagnostic log.
fn corrupt_and_assert_repair(corrupt: impl FnOnce(&Path)) -> String {
    let mut nodes = Nodes::production(3);
    let all: Vec<usize> = nodes.all().collect();
    let (first, _) = leader(&nodes);
    let [victim, other] = all_but(&nodes, first)[..] else { unreachable!("there are three") };
    for number in 1..=5 {
        put(&nodes, &all, "k", &format!("{TEXT} {number}"), &format!("client/{number}"));
        // The store puts entries that arrive together into one database row, so a slow follower could store its whole
        // log in one row. Waiting here gives the first entry a row of its own, which the test can corrupt.
        wait_until_caught_up(&nodes, victim, &all);
    }
    wait_until_caught_up(&nodes, other, &all);
    nodes.kill(victim);
    put(&nodes, &[first, other], "k", "the last", "client/6");
    nodes.kill(first);
    corrupt(&nodes.data_of(victim));
    nodes.start(victim);
    leader_among(&nodes, &[victim, other]);
    assert_eq!(get(&nodes, &[victim, other], "k"), Some(("the last".to_owned(), 6)));
    put(&nodes, &[victim, other], "k", "repaired", "client/7");
    let memory = nodes.status(victim).memory;
    assert!(memory.whole && memory.gaps.is_empty() && memory.damage.is_empty(), "{memory:?}");
    nodes.start(first);
    leader(&nodes);
    assert_states_converge(&nodes);
    nodes.read_log(victim)
}

/// Corrupts a stopped follower's directory, and kills the leader: the two remaining nodes must not elect a leader.
/// `prepare` runs during an earlier stop of the follower. Returns the follower's diagnostic log.
fn corrupt_and_assert_no_vote(prepare: impl FnOnce(&Path), corrupt: impl FnOnce(&Path)) -> String {
    let mut nodes = Nodes::production(3);
    let all: Vec<usize> = nodes.all().collect();
    let (first, _) = leader(&nodes);
    let [victim, other] = all_but(&nodes, first)[..] else { unreachable!("there are three") };
    for number in 1..=4 {
        put(&nodes, &all, "k", &format!("{TEXT} {number}"), &format!("client/{number}"));
    }
    wait_until_caught_up(&nodes, victim, &all);
    nodes.kill(victim);
    prepare(&nodes.data_of(victim));
    nodes.start(victim);
    put(&nodes, &all, "k", &format!("{TEXT} 5"), "client/5");
    wait_until_caught_up(&nodes, victim, &all);
    nodes.kill(victim);
    // Two nodes acknowledge the last write. Once the leader is killed, only one running node has it.
    put(&nodes, &[first, other], "k", "the last", "client/6");
    nodes.kill(first);
    corrupt(&nodes.data_of(victim));
    nodes.start(victim);

    // The two exchange heartbeats and hold elections, but the recovering node neither votes nor is eligible.
    wait_for("the two to hear each other, and no leader", || {
        let status = |&node| try_status(&nodes, node);
        [victim, other].iter().all(|node| status(node).is_some_and(|s| !s.hears.is_empty() && s.leader.is_none()))
    });
    let options =
        WriteOptions { request: Some("client/7".to_owned()), deadline_ms: Some(1500), ..WriteOptions::default() };
    match nodes.client(other).call::<_, Wrote>("kv.put", &("k", "too early", options)) {
        Err(CallError::Fault(fault)) if fault.code == UNAVAILABLE.code => {}
        answer => panic!("a majority with a recovering node served a call: {answer:?}"),
    }
    let status = try_status(&nodes, victim).unwrap();
    assert!(!status.votes && status.leader.is_none(), "{status:?}");

    // With the third node, an intact majority repairs the follower, which then votes again.
    nodes.start(first);
    wait_until_caught_up(&nodes, victim, &[first, other]);
    nodes.kill(first);
    leader_among(&nodes, &[victim, other]);
    assert_eq!(get(&nodes, &[victim, other], "k"), Some(("the last".to_owned(), 6)));
    put(&nodes, &[victim, other], "k", "repaired", "client/8");
    nodes.start(first);
    leader(&nodes);
    assert_states_converge(&nodes);
    nodes.read_log(victim)
}

#[test]
fn swapped_data_directories_are_refused_until_swapped_back() {
    let mut nodes = Nodes::production(3);
    let all: Vec<usize> = nodes.all().collect();
    put(&nodes, &all, "k", TEXT, "client/1");
    nodes.kill_all();
    let (one, other, aside) = (nodes.data_of(0), nodes.data_of(1), nodes.data().join("aside"));
    let exchange = || {
        fs::rename(&one, &aside).unwrap();
        fs::rename(&other, &one).unwrap();
        fs::rename(&aside, &other).unwrap();
    };
    exchange();
    for node in [0, 1] {
        let ran = Ran::run(&mut nodes.command(node, nodes.ports.at(node), &nodes.data_of(node)), "");
        assert_eq!(ran.code, Some(2), "{}", ran.stderr);
        let owner = format!("belongs to node {}", nodes.ports.at(1 - node));
        ran.assert_stderr(&[&owner, "data directories must not be swapped"]);
    }
    exchange();
    nodes.start_stopped_nodes();
    assert_eq!(get(&nodes, &all, "k"), Some((TEXT.to_owned(), 1)));
}

#[test]
fn a_truncated_database_is_recreated_and_recovered_from_peers() {
    let mut nodes = Nodes::production(3);
    let all: Vec<usize> = nodes.all().collect();
    let (first, _) = leader(&nodes);
    let victim = all_but(&nodes, first)[0];
    put(&nodes, &all, "k", TEXT, "client/1");
    wait_until_caught_up(&nodes, victim, &all);
    nodes.kill(victim);
    let data = nodes.data_of(victim);
    checkpoint_wal(&data);
    let file = fs::File::options().write(true).open(data.join("node.db")).unwrap();
    file.set_len(file.metadata().unwrap().len() / 2 / 4096 * 4096).unwrap();
    nodes.start(victim);
    wait_until_caught_up(&nodes, victim, &[first]);
    assert_eq!(get(&nodes, &[victim], "k"), Some((TEXT.to_owned(), 1)));
    assert_states_converge(&nodes);
}

/// Empties the vote file and the WAL, so that they do not mask changes to the database file.
fn checkpoint_wal(data: &Path) {
    empty_vote_file(data, None);
    let connection = Connection::open(data.join("node.db")).unwrap();
    connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(())).unwrap();
    drop(connection);
    assert!(fs::metadata(data.join("node.db-wal")).map_or(0, |wal| wal.len()) == 0);
}

/// Flips a bit in the middle of every occurrence of `text`.
fn flip_bits(file: &Path, text: &str) {
    let mut bytes = fs::read(file).unwrap();
    let offsets: Vec<usize> =
        bytes.windows(text.len()).enumerate().filter(|(_, at)| *at == text.as_bytes()).map(|(at, _)| at).collect();
    assert!(!offsets.is_empty(), "the text is not in {}", file.display());
    for at in offsets {
        bytes[at + text.len() / 2] ^= 1;
    }
    fs::write(file, bytes).unwrap();
}
