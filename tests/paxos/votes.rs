//! The fixed quorum and the vote file of production nodes.

use std::fs;
use std::process::Command;
use std::time::Duration;

use flate2::read::GzDecoder;
use synod::api::{Decided, Proposed};
use synod::protocol::values::shown;
use synod::rpc::client::Client;

use crate::support::cluster::{Cluster, THREE};
use crate::support::nodes::{Nodes, SYNOD};
use crate::support::process::Ran;
use crate::support::tools::has_strace;
use crate::support::until;

/// Proposes in new instances until the fixed quorum chooses a value.
fn choose_in_fixed_quorum(cluster: &Cluster, node: u32, names: &mut Vec<String>) {
    until("the fixed quorum to choose a value", || {
        names.push(format!("i{}", names.len()));
        let proposed: Proposed = cluster.retry(node, "propose", &(names.last(), names.last()));
        (proposed.ballot.to_string() == "0.1").then_some(())
    });
}

/// Asserts that a node has learned the value of each of these instances, which is the instance's name.
#[track_caller]
fn assert_knows(cluster: &Cluster, node: u32, names: &[String]) {
    for name in names {
        let decided: Decided = cluster.retry(node, "decided", &(name,));
        assert_eq!(decided.value.as_ref().map(shown).as_ref(), Some(name), "node {node}");
    }
}

fn synod(arguments: &[&str], cluster: &Cluster) -> Ran {
    Ran::run(Command::new(SYNOD).args(arguments).current_dir(cluster.root()), "")
}

#[test]
fn the_fast_ballot_needs_only_the_majority_with_the_highest_ids() {
    let (mut cluster, mut names) = (Cluster::bootstrap(3, &THREE), Vec::new());
    THREE.into_iter().for_each(|node| choose_in_fixed_quorum(&cluster, node, &mut names));
    cluster.signal(&[1], "STOP");
    choose_in_fixed_quorum(&cluster, 2, &mut names);
    cluster.kill(&[1]);
    choose_in_fixed_quorum(&cluster, 3, &mut names);

    cluster.start(&[1], &THREE, &[]);
    cluster.kill(&[3]);
    assert!(names.iter().all(|name| cluster.propose(1, name, "another") == *name));
    assert!(cluster.retry::<Proposed>(1, "propose", &(1, "classic")).ballot.round > 0);
}

#[test]
fn a_killed_node_and_its_backup_have_the_decisions_that_were_only_in_the_vote_file() {
    let (mut cluster, mut names) = (Cluster::bootstrap(3, &THREE), Vec::new());
    let data = cluster.data(3).display().to_string();
    // The test needs votes that are only in the vote file. If the kill comes just after the node has moved its votes
    // into the database, set the situation up again.
    until("a kill during a lap", || {
        (0..3).for_each(|_| choose_in_fixed_quorum(&cluster, 3, &mut names));
        cluster.kill(&[3, 2, 1]);
        let report = synod(&["verify", &data], &cluster);
        assert_eq!(report.success().last(), Some(&"intact"), "{}", report.stdout);
        let count = "SELECT count(*) FROM archive";
        let archived: u32 = cluster.database(3).query_row(count, [], |row| row.get(0)).unwrap();
        if report.stdout.contains("votes: ") && (archived as usize) < names.len() {
            return Some(());
        }
        cluster.start(&THREE, &THREE, &[]);
        None
    });
    let backup = cluster.root().join("backup");
    synod::store::backup::from_directory(&cluster.data(3), None, &backup).unwrap();

    cluster.start(&[3], &THREE, &[]);
    assert_knows(&cluster, 3, &names);
    assert_eq!(cluster.status(3)["memory"]["whole"], true);
    cluster.terminate(3);
    assert!(!cluster.data(3).join("votes").exists());
    let again = cluster.root().join("again");
    synod::store::backup::from_directory(&cluster.data(3), None, &again).unwrap();
    let rows = |file| synod::store::backup::read_contents(file).unwrap().leaderless.len();
    assert_eq!([rows(&backup), rows(&again)], [names.len(); 2]);
}

#[test]
fn a_lab_keeps_every_vote_in_its_database() {
    let nodes = Nodes::lab(3);
    nodes.call::<synod::api::Wrote>(0, "kv.put", &("raises the version", 1));
    for number in 1..=20 {
        nodes.propose(0, 5, &format!("i{number}"));
        let database = rusqlite::Connection::open(nodes.data_of(0).join("node.db")).unwrap();
        assert_eq!(database.query_row("SELECT count(*) FROM accepted", [], |row| row.get(0)), Ok(number));
    }
    assert!(nodes.all().all(|node| !nodes.data_of(node).join("votes").exists()));
}

#[test]
fn recorded_directories_of_format_9_are_intact_only_with_their_vote_files() {
    let cluster = Cluster::new(1);
    let archive = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/upgrade/b724754/snapshot-killed.tar.gz");
    tar::Archive::new(GzDecoder::new(fs::File::open(archive).unwrap())).unpack(cluster.root()).unwrap();
    for data in ["data/1", "data/2", "data/4"] {
        let report = synod(&["verify", data], &cluster);
        assert!(report.success().last() == Some(&"intact") && report.stdout.contains("votes: "), "{}", report.stdout);
        fs::remove_file(cluster.root().join(data).join("votes")).unwrap();
        let report = synod(&["verify", data], &cluster).stdout;
        assert!(report.contains("its vote file is missing"), "{report}");
    }
}

/// The number of proposals in a run, unless the node ends earlier.
const PROPOSALS: usize = 100;

/// Runs a single node with a fault at one of its syncs, and checks that it then has every value that it has reported.
/// Returns their number, and the trace of its syncs.
fn propose_with_fault(inject: &str) -> (usize, String) {
    let mut cluster = Cluster::new(1);
    let (trace, inject) = (cluster.root().join("trace").display().to_string(), format!("inject=fdatasync:{inject}"));
    let strace = ["strace", "-f", "-qq", "-y", "-o", &trace, "-e", "trace=fdatasync,fsync", "-e", &inject];
    cluster.wrapper = strace.map(str::to_owned).into();
    cluster.spawn(1, &[1], &["--new"]);
    let (client, mut names) = (Client::new(&cluster.address(1), Duration::from_secs(20)), Vec::new());
    while names.len() < PROPOSALS {
        let name = format!("i{}", names.len());
        let is_chosen = until("a value to be chosen, or the node to end", || {
            let is_chosen = client.call::<_, Proposed>("propose", &(&name, &name)).is_ok();
            (is_chosen || !cluster.is_running(1)).then_some(is_chosen)
        });
        if !is_chosen {
            break;
        }
        names.push(name);
    }
    cluster.quit(1);
    cluster.wrapper.clear();
    cluster.start(&[1], &[1], &[]);
    cluster.init(1);
    cluster.wait_until_voting(&[1]);
    assert_knows(&cluster, 1, &names);
    (names.len(), fs::read_to_string(trace).unwrap())
}

/// Each run kills the node at its Nth sync. strace counts the syncs of each thread separately, and a few threads share
/// the proposals. So a run with a high N may end without a kill, and the test requires only that some run was killed
/// after it had begun to sync the vote file.
#[test]
fn a_kill_at_any_sync_loses_no_chosen_value() {
    if has_strace() {
        let runs = (1..PROPOSALS).step_by(synod_testkit::sample_or_full(12, 1));
        let runs = runs.map(|sync| propose_with_fault(&format!("signal=SIGKILL:when={sync}")));
        assert!(runs.filter(|(chosen, trace)| *chosen < PROPOSALS && trace.contains("/votes>")).count() > 0);
    }
}

#[test]
fn a_kill_at_any_sync_of_the_start_that_replays_the_vote_file_loses_nothing() {
    let (mut cluster, mut names) = (Cluster::bootstrap(1, &[1]), Vec::new());
    let (data, trace) = (cluster.data(1).display().to_string(), cluster.root().join("trace").display().to_string());
    for sync in (1..=8).filter(|_| has_strace()) {
        until("a kill during a lap", || {
            // The first writes after a start go to the database, because they must also sync the records of the election.
            for _ in 0..2 {
                names.push(format!("i{}", names.len()));
                cluster.propose(1, names.last().unwrap(), names.last().unwrap());
                cluster.put(1, "count", &names.len().to_string());
            }
            cluster.kill(&[1]);
            let has_lap = synod(&["verify", &data], &cluster).stdout.contains("votes: ");
            (!has_lap).then(|| cluster.start(&[1], &[1], &[])).is_none().then_some(())
        });
        // Every other start also has something to repair.
        cluster.database(1).execute("UPDATE log_committed SET crc = crc + ?1", [sync / 2 % 2]).unwrap();
        let inject = format!("inject=fdatasync:signal=SIGKILL:when={sync}");
        cluster.wrapper =
            ["strace", "-f", "-qq", "-o", &trace, "-e", "trace=fdatasync", "-e", &inject].map(str::to_owned).into();
        cluster.spawn(1, &[1], &[]);
        cluster.has_started(1);
        cluster.quit(1);
        cluster.wrapper.clear();
        cluster.start(&[1], &[1], &[]);
        assert_eq!(cluster.get(1, "count"), Some(names.len().to_string()), "sync {sync}");
        assert_knows(&cluster, 1, &names);
    }
}

#[test]
fn a_failed_sync_of_the_vote_file_stops_the_node() {
    let is_in_vote_file = |sync| {
        let (_, trace) = propose_with_fault(&format!("error=EIO:when={sync}"));
        let last = trace.lines().rfind(|line| line.contains("sync(")).unwrap();
        assert!(last.ends_with("(INJECTED)") || !trace.contains("(INJECTED)"), "it synced again:\n{trace}");
        last.ends_with("(INJECTED)") && last.contains("/votes>")
    };
    assert!(!has_strace() || (20..40).any(is_in_vote_file));
}
