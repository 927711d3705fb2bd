//! Nodes are started on empty directories and on old copies by mistake. Their real directories must stay usable, in
//! whichever order the mistakes are corrected.
//!
//! `SYNOD_TEST_OPERATOR_SEEDS=0..100` selects the sequences of the campaign.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;
use std::{env, thread};

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use serde_json::{Value as Json, json};
use synod::rpc::client::Client;
use synod_testkit::sample_or_full;

use super::distance::relay;
use super::mistakes::wait_for_problem;
use super::writes::{JOURNAL, Kind};
use crate::support::cluster::{Cluster, THREE};
use crate::support::load::StopOnDrop;
use crate::support::nodes::{SYNOD, fault};
use crate::support::releases::earlier_binary;
use crate::support::{until, wait_for};

const SEAL: [&str; 2] = ["--seal", "seals"];
/// How long a test checks that no read is served. This is longer than a readmission and an election take on loopback.
const WINDOW: Duration = Duration::from_secs(1);

impl Cluster {
    fn has_state(&self, node: u32) -> bool {
        self.status(node)["memory"]["has_state"] == true
    }

    fn incarnation(&self, node: u32) -> Json {
        self.status(node)["memory"]["incarnation"].take()
    }

    fn hears(&self, node: u32, peer: u32) -> bool {
        self.log_status(node).hears.iter().any(|heard| heard.number() == peer)
    }

    /// Copies the directory of each of these nodes to `old-N`, and restarts the node. `witness` then knows a later state.
    fn make_old_copies(&mut self, nodes: &[u32], members: &[u32], witness: u32, flags: &[&str]) {
        for &node in nodes {
            self.kill(&[node]);
            self.run(&format!("cp -R {node} old-{node}"));
            self.start(&[node], members, flags);
            let start = self.status(node)["memory"]["start"].to_string();
            let query = "SELECT life FROM heard WHERE node = ?1";
            wait_for("the witness to save the start", || {
                let life = self.database(witness).query_row(query, [node], |row| row.get::<_, String>(0));
                life.is_ok_and(|life| life.split('.').nth(1) == Some(&start))
            });
        }
    }

    /// Restarts a node on an empty directory or on its old copy, and keeps its own as `real-N`.
    fn start_by_mistake(&mut self, node: u32, is_empty: bool, flags: &[&str]) {
        self.stop(node);
        self.run(&format!("mv {node} real-{node}"));
        if !is_empty {
            self.copy(&format!("old-{node}"), node);
        }
        self.start(&[node], &THREE, flags);
        wait_for("the node to assume a loss", || self.incarnation(node) != 0);
    }

    fn correct(&mut self, node: u32, flags: &[&str]) {
        self.kill(&[node]);
        self.run(&format!("rm -r {node} && mv real-{node} {node}"));
        self.start(&[node], &THREE, flags);
    }

    #[track_caller]
    fn assert_nothing_was_invalidated(&self) {
        self.assert_intact(&THREE);
        assert_eq!(THREE.map(|node| self.incarnation(node)), [0; 3]);
    }
}

#[test]
fn old_copies_name_their_witness_and_lose_no_write_that_it_has_missed() {
    let mut cluster = Cluster::with_data(3, &[]);
    cluster.make_old_copies(&[1, 2], &THREE, 3, &[]);
    cluster.kill(&[3]);
    let names = Kind::ALL.map(|kind| cluster.write_many(1, kind, 20));
    cluster.kill(&[1, 2]);
    cluster.start(&[3], &THREE, &[]);
    [1, 2].into_iter().for_each(|node| cluster.start_by_mistake(node, false, &[]));
    cluster.assert_no_read(1, "k", WINDOW);

    cluster.kill(&THREE);
    cluster.start(&[1, 2], &THREE, &[]);
    cluster.assert_no_read(1, "k", WINDOW);
    let witness = "node 3 has seen a later state";
    let refused = fault(cluster.call::<Json>(1, "kv.get", &("k", json!({ "deadline_ms": 200 }))));
    assert!(refused.string.contains(witness), "{refused}");
    assert!(cluster.doctor(&[1, 2]).to_string().contains(witness));

    cluster.start(&[3], &THREE, &[]);
    [2, 1].into_iter().for_each(|node| cluster.correct(node, &[]));
    Kind::ALL.into_iter().zip(&names).for_each(|(kind, names)| cluster.assert_kept(3, kind, names));
    cluster.assert_nothing_was_invalidated();
}

/// The copies lack the file `origin`, like a snapshot of the whole disk, so only the witness can reveal them.
#[test]
fn old_copies_wait_for_a_distant_witness() {
    let mut cluster = Cluster::with_data(3, &[]);
    cluster.make_old_copies(&[1, 2], &THREE, 3, &[]);
    cluster.kill(&[3]);
    assert_eq!(cluster.propose(1, "missed", "first"), "first");
    cluster.kill(&[1, 2]);
    cluster.run("for n in 1 2; do mv $n real-$n && mv old-$n $n && rm $n/origin; done");
    let relays = THREE.map(|node| (node, relay(cluster.address(node), Duration::from_millis(250))));
    cluster.proxies = relays[..2].iter().cloned().collect();
    cluster.start(&[3], &THREE, &[]);
    cluster.proxies = relays[2..].iter().cloned().collect();
    cluster.start(&[1, 2], &THREE, &[]);
    wait_for("the witness's report", || {
        let second = cluster.call::<Json>(1, "propose", &("second", "missed", json!({ "deadline_ms": 200 })));
        assert!(second.is_err(), "{second:?}");
        [1, 2].into_iter().all(|node| cluster.incarnation(node) != 0)
    });
    [1, 2].into_iter().for_each(|node| cluster.correct(node, &[]));
    assert_eq!(cluster.propose(1, "missed", "second"), "first");
}

/// Returns a cluster whose node 1 runs on a copy that lacks the value `new`. Node 3 lacks it too, and node 2 is down.
fn cluster_with_a_copy_and_no_witness() -> Cluster {
    let mut cluster = Cluster::with_data(3, &[]);
    cluster.kill(&[3]);
    cluster.put(1, "k", "old");
    cluster.terminate(1);
    cluster.run("cp -a 1 copy");
    cluster.start(&[1], &THREE, &[]);
    cluster.put(1, "k", "new");
    cluster.kill(&[1, 2]);
    cluster.run("rm -r 1 && cp -a copy 1");
    cluster.start(&[1, 3], &THREE, &[]);
    wait_for_problem(&cluster, 1, "copied_directory", false);
    cluster
}

#[test]
fn a_copy_waits_for_every_member_even_after_a_restart() {
    let mut cluster = cluster_with_a_copy_and_no_witness();
    cluster.assert_no_read(3, "k", WINDOW);
    cluster.kill(&[1]);
    cluster.start(&[1], &THREE, &[]);
    cluster.assert_no_read(1, "k", WINDOW);
    cluster.start(&[2], &THREE, &[]);
    assert_eq!(cluster.get(1, "k").as_deref(), Some("new"));
}

/// The copy was made while node 1 ran, so it lacks only some batches. It syncs more than those while it waits.
#[test]
fn a_waiting_copy_cannot_catch_up_with_its_witness() {
    let mut cluster = Cluster::with_data(3, &[]);
    cluster.kill(&[3]);
    cluster.put(1, "k", "old");
    cluster.signal(&[1], "STOP");
    cluster.run("cp -a 1 copy");
    cluster.signal(&[1], "CONT");
    cluster.put(1, "k", "new");
    cluster.put(2, "k", "new");
    cluster.kill(&[1, 2]);
    cluster.run("rm -r 1 && cp -a copy 1");
    cluster.start(&[1], &THREE, &[]);
    wait_for_problem(&cluster, 1, "copied_directory", false);
    (0..100).for_each(|_| _ = cluster.retry::<Json>(1, "board.eventual.post", &("post",)));
    cluster.kill(&[1]);
    cluster.start(&THREE, &THREE, &[]);
    cluster.wait_until_ready(&THREE);
    assert_eq!(cluster.get(1, "k").as_deref(), Some("new"));
    assert_ne!(cluster.incarnation(1), 0, "the witness has accepted the copy");
}

/// The copy was made under 0.6.0. It starts more often than a boot ID can record while its witnesses are down.
#[test]
fn a_copy_from_before_the_upgrade_cannot_outrun_its_witnesses() {
    let mut cluster = Cluster::new(3);
    cluster.program = earlier_binary();
    cluster.start(&THREE, &THREE, &["--new"]);
    cluster.put(1, "key", "old");
    cluster.kill(&THREE);
    cluster.run("cp -a 1 copy");
    cluster.program = SYNOD.into();
    cluster.start(&THREE, &THREE, &[]);
    cluster.wait_until_ready(&THREE);
    cluster.put(1, "key", "new");
    cluster.kill(&THREE);
    cluster.run("rm -r 1 && cp -a copy 1");
    for _ in 0..7 {
        cluster.start(&[1], &THREE, &[]);
        (0..20).for_each(|_| _ = cluster.retry::<Json>(1, "board.eventual.post", &("synced",)));
        cluster.kill(&[1]);
    }
    cluster.start(&THREE, &THREE, &[]);
    cluster.wait_until_ready(&THREE);
    assert_eq!(cluster.get(1, "key").as_deref(), Some("new"));
    assert_ne!(cluster.incarnation(1), 0, "the witnesses have accepted the copy");
}

#[test]
fn the_doctor_gives_a_copy_the_way_out_if_a_member_is_gone() {
    let mut cluster = cluster_with_a_copy_and_no_witness();
    let report = cluster.doctor(&[1, 3]);
    assert_eq!(report["findings"][0]["name"], "copied_directory", "{report}");
    assert_eq!(report["last_resort"][1]["loses_data"], true, "{report}");
    cluster.run_repair(&report["last_resort"], &|cluster, machine| cluster.start(&[machine], &THREE, &[]));
    assert_eq!(cluster.get(3, "k").as_deref(), Some("old"));
}

#[test]
fn a_cluster_that_was_copied_as_a_whole_starts_and_is_then_no_copy() {
    let mut cluster = Cluster::with_data(3, &[]);
    cluster.kill(&THREE);
    cluster.run("for n in 1 2 3; do mv $n old-$n && cp -a old-$n $n; done");
    cluster.start(&THREE, &THREE, &[]);
    cluster.assert_nothing_was_invalidated();
    wait_for("the records", || THREE.into_iter().all(|node| !synod::store::origin::is_copy(&cluster.data(node))));
    cluster.kill(&THREE);
    cluster.start(&[1, 2], &THREE, &[]);
    assert_eq!(cluster.get(1, "k").as_deref(), Some("kept"));
}

#[test]
fn wrong_directories_can_be_corrected_in_turn_beside_a_joiner() {
    for (is_empty, flags) in [(true, &[][..]), (true, &SEAL), (false, &[]), (false, &SEAL)] {
        let mut cluster = Cluster::with_data(4, flags);
        cluster.make_old_copies(&[1, 2], &THREE, 3, flags);
        cluster.kill(&[1, 2]);
        cluster.start(&[4], &THREE, &["--join"]);
        [1, 2].into_iter().for_each(|node| cluster.start_by_mistake(node, is_empty, flags));
        cluster.assert_no_read(3, "k", WINDOW);
        cluster.correct(1, flags);
        assert_eq!(cluster.get(1, "k").as_deref(), Some("kept"));
        // Nodes 1 and 3 now readmit node 2 on its wrong directory. That outdates its real directory, so node 2 must
        // recover again when it returns there.
        cluster.correct(2, flags);
        cluster.assert_intact(&THREE);
        assert_eq!(cluster.incarnation(1), 0, "{is_empty} {flags:?}");
    }
}

#[test]
fn one_start_on_an_old_copy_is_harmless_while_a_peer_is_down() {
    for flags in [&[][..], &SEAL] {
        let mut cluster = Cluster::with_data(3, flags);
        cluster.make_old_copies(&[1], &THREE, 3, flags);
        cluster.kill(&[2]);
        cluster.start_by_mistake(1, false, flags);
        cluster.assert_no_read(3, "k", WINDOW);
        cluster.correct(1, flags);
        assert_eq!(cluster.get(1, "k").as_deref(), Some("kept"));
        cluster.start(&[2], &THREE, flags);
        cluster.assert_nothing_was_invalidated();
    }
}

/// The others can readmit node 3 only after they have repaired their logs, and only node 3 has the entry that they need.
#[test]
fn a_node_that_awaits_its_readmission_supplies_the_last_intact_copy_of_an_entry() {
    let mut cluster = Cluster::bootstrap(3, &THREE);
    let slot = cluster.put(1, "k", "kept").counter;
    cluster.wait_until_equal(&THREE);
    cluster.terminate(3);
    let database = cluster.data(3).join("node.db");
    let old = std::fs::read(&database).unwrap();
    cluster.start(&[3], &THREE, &[]);
    cluster.put(1, "later", "kept");
    cluster.wait_until_equal(&THREE);
    THREE.into_iter().for_each(|node| cluster.terminate(node));
    std::fs::write(&database, old).unwrap();
    [1, 2].into_iter().for_each(|node| cluster.corrupt(node, slot));
    cluster.start(&THREE, &THREE, &[]);
    cluster.wait_until_ready(&THREE);
    assert_eq!(["k", "later"].map(|key| cluster.get(3, key).unwrap()), ["kept"; 2]);
}

#[test]
fn the_doctor_advises_a_check_of_the_mounts_before_a_forced_recovery() {
    let mut cluster = Cluster::with_data(3, &[]);
    cluster.kill(&[1, 2]);
    [1, 2].into_iter().for_each(|node| cluster.start_by_mistake(node, true, &[]));
    let report = until("the advice", || Some(cluster.doctor(&THREE)).filter(|it| it.to_string().contains("--yes")));
    assert_eq!(report["repair"], json!([]), "{report}");
    for (node, check) in [1, 2].into_iter().zip(report["checks"].as_array().unwrap()) {
        let command = check["command"].as_str().unwrap();
        assert!(command.contains(cluster.data(node).to_str().unwrap()) && cluster.run(command).contains("node.db"));
    }
    let text = cluster.sh(&format!("synod doctor --connect {}", cluster.address(3))).stdout;
    assert!(text.find("not mounted").unwrap() < text.find("synod recover").unwrap(), "{text}");
    [1, 2].into_iter().for_each(|node| cluster.correct(node, &[]));
    cluster.assert_intact(&THREE);
}

/// The number of each member's real directory.
const REAL: usize = 0;

/// An operator who starts members on wrong directories. The last member, the witness, stays on its real one.
struct Operator<'a> {
    cluster: Cluster,
    members: Vec<u32>,
    flags: &'a [&'a str],
    /// For each running member, the number of its directory.
    mounted: BTreeMap<u32, usize>,
    /// For each member, the directory on which it was last readmitted.
    valid: BTreeMap<u32, usize>,
    readmitted: BTreeSet<u32>,
}

impl Operator<'_> {
    fn witness(&self) -> u32 {
        self.members.len() as u32
    }

    /// The number of members that a readmission needs.
    fn needed(&self) -> usize {
        self.members.len().div_ceil(2)
    }

    fn stop(&mut self, node: u32) {
        if let Some(directory) = self.mounted.remove(&node) {
            self.cluster.kill(&[node]);
            self.cluster.run(&format!("mv {node} {node}-{directory}"));
        }
    }

    /// Checks the doctor against the truth: all data is still on some disk, so its first advice must lose none.
    fn consult_doctor(&self) {
        let report = self.cluster.doctor(&self.members);
        let loses = |part: &str| report[part].as_array().unwrap().iter().any(|step| step["loses_data"] == true);
        assert!(!loses("checks") && !loses("repair"), "{report}");
        let has_lost_node = self.mounted.keys().any(|node| !self.cluster.has_state(*node));
        assert!(!has_lost_node || !loses("forced_recovery") && !loses("last_resort") || report["checks"] != json!([]));
        if report["status"] == "healthy" {
            self.cluster.assert_takes_writes(&self.members);
        }
    }

    /// Restarts a member, and waits for every readmission that has become possible.
    fn start(&mut self, node: u32, directory: usize) {
        eprintln!("node {node} starts on directory {directory}");
        self.stop(node);
        self.cluster.run(&format!("mkdir -p {node}-{directory} && mv {node}-{directory} {node}"));
        self.cluster.start(&[node], &self.members, self.flags);
        self.mounted.insert(node, directory);
        let (whole, lost): (Vec<_>, Vec<_>) = self.mounted.iter().partition(|(node, it)| self.valid[node] == **it);
        if whole.len() < self.needed() {
            let is_refused = || self.valid[&node] == directory || !self.cluster.has_state(node);
            return wait_for("a wrong directory to be refused", is_refused);
        }
        for (&node, &directory) in lost {
            // A node on an old copy reports that it has its state until it meets a witness. So also wait until the
            // witness hears the node, which happens only after they have met.
            let is_readmitted = || self.cluster.hears(self.witness(), node) && self.cluster.has_state(node);
            wait_for("a readmission", is_readmitted);
            self.valid.insert(node, directory);
            self.readmitted.insert(node);
        }
    }
}

/// Writes at all members in turn until `stop` is set, and returns the acknowledged names.
fn write_until(stop: &AtomicBool, kind: Kind, clients: &[Client]) -> Vec<String> {
    let attempts = clients.iter().cycle().zip(0..).take_while(|_| !stop.load(SeqCst));
    let write = |(client, number): (&Client, u32)| {
        let name = format!("w{number}");
        let result = client.call::<_, Json>(kind.write_method(), &(&name, &name, json!({ "deadline_ms": 100 })));
        // Limits the rate.
        thread::sleep(Duration::from_millis(5));
        result.is_ok().then_some(name)
    };
    attempts.filter_map(write).collect()
}

fn run_seed(seed: u64) {
    let members: Vec<u32> = (1..=if seed.is_multiple_of(2) { 3 } else { 5 }).collect();
    let flags = [&[JOURNAL][..], if seed % 4 < 2 { &[] } else { &SEAL }].concat();
    let (&witness, others) = members.split_last().unwrap();
    let (mut cluster, mut rng) = (Cluster::new(witness as u16 + 1), Pcg64Mcg::seed_from_u64(seed));
    eprintln!("seed {seed}");
    if matches!(seed % 8, 2 | 5 | 6) {
        cluster.proxies.insert(witness, relay(cluster.address(witness), Duration::from_millis(100)));
    }
    cluster.start(&members, &members, &[&flags[..], &["--new"]].concat());
    cluster.fill();
    cluster.make_old_copies(others, &members, witness, &flags);
    let clients: Vec<Client> = members.iter().map(|node| cluster.client(*node)).collect();
    let real: BTreeMap<u32, usize> = members.iter().map(|node| (*node, REAL)).collect();
    let mut operator = Operator {
        cluster,
        members: members.clone(),
        flags: &flags,
        mounted: real.clone(),
        valid: real,
        readmitted: BTreeSet::new(),
    };
    let stop = AtomicBool::new(false);
    let written = thread::scope(|scope| {
        let guard = StopOnDrop(&stop);
        let (stop, clients) = (&stop, &clients);
        let writers = Kind::ALL.map(|kind| scope.spawn(move || write_until(stop, kind, clients)));
        let joins_at = rng.random_range(1..=8);
        for step in 1..=8 {
            if step == joins_at {
                operator.cluster.start(&[witness + 1], &members, &["--join"]);
            }
            let node = *others.choose(&mut rng).unwrap();
            // An outage stops several members at once.
            others.iter().filter(|other| **other == node || rng.random_bool(0.3)).for_each(|it| operator.stop(*it));
            wait_for("the witness to notice", || !operator.cluster.hears(witness, node));
            match rng.random_range(0..5) {
                0 => operator.start(node, rng.random_range(0..step)),
                1 | 2 => operator.start(node, step),
                _ => {
                    operator.cluster.run(&format!("cp -R old-{node} {node}-{step}"));
                    operator.start(node, step);
                }
            }
            if step % 4 == 0 {
                operator.consult_doctor();
            }
        }
        let mut order = others.to_vec();
        order.shuffle(&mut rng);
        for node in order {
            // If too few real directories are still valid, the cluster's data is now in the directories on which the
            // members were readmitted, and the node must stay on such a directory.
            let are_enough_real = operator.valid.values().filter(|it| **it == REAL).count() >= operator.needed();
            operator.stop(node);
            wait_for("the witness to notice", || !operator.cluster.hears(witness, node));
            operator.start(node, if are_enough_real { REAL } else { operator.valid[&node] });
        }
        operator.cluster.wait_until_voting(&members);
        drop(guard);
        writers.map(|writer| writer.join().unwrap())
    });
    let Operator { cluster, readmitted, .. } = operator;
    cluster.assert_intact(&members);
    Kind::ALL.into_iter().zip(&written).for_each(|(kind, names)| cluster.assert_kept(1, kind, names));
    for node in members.iter().filter(|node| !readmitted.contains(node)) {
        assert_eq!(cluster.incarnation(*node), 0, "seed {seed}: the real directory of {node} was invalidated");
    }
}

#[test]
fn random_wrong_starts_lose_nothing_and_need_no_forced_recovery() {
    let Ok(seeds) = env::var("SYNOD_TEST_OPERATOR_SEEDS") else { return (0..sample_or_full(4, 16)).for_each(run_seed) };
    let (first, end) = seeds.split_once("..").expect("FIRST..END");
    (first.parse().unwrap()..end.parse().unwrap()).for_each(run_seed);
}
