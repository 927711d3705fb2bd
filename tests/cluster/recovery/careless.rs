//! A careless operator makes random mistakes while clients work, and then runs only what `synod doctor` advises.
//!
//! Each object's name includes the cluster ID, so the whole history must be linearizable. A second ID may appear only
//! after a command that warns of data loss. `SYNOD_TEST_OPERATOR_SEEDS=0..300` selects the sequences.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use std::{env, fs, thread};

use parking_lot::Mutex;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use serde_json::{Value as Json, json};
use synod::history::{Op, Recorder};
use synod::rpc::client::{Calling, Client};
use synod::rpc::cluster_id::ExpectedCluster;

use super::replacement::perform;
use crate::support::cluster::{Cluster, THREE, within};
use crate::support::load::{Load, Stop};
use crate::support::nodes::TIMEOUT;
use crate::support::until;
use crate::teaching::histories::{check_history, record_failure};

/// The initial members, a machine that may join, and one that takes another's node ID.
const MACHINES: [u32; 5] = [1, 2, 3, JOINER, SPARE];
const JOINER: u32 = 4;
const SPARE: u32 = 5;
const PACE: Duration = Duration::from_millis(25);
/// The findings that need no repair, or that a busy test machine causes.
const HARMLESS: [&str; 6] = ["even_members", "no_contacts", "no_response", "disk_low", "slow_syncs", "clocks_differ"];

#[derive(Debug, Clone, Copy)]
enum Mistake {
    Stop,
    OtherOptions,
    OtherList,
    WrongId,
    OtherAddress,
    OthersDirectory,
    CopyBesideOriginal,
    Rollback,
    Empty,
    LoseMajority,
    Add,
    Remove,
    WrongUpdate,
    RestoreOne,
    RestoreAll,
    Recover,
    NewCluster,
    StartAsLab,
}

const CATALOGUE: [Mistake; 18] = {
    use Mistake::*;
    [
        Stop,
        OtherOptions,
        OtherList,
        WrongId,
        OtherAddress,
        OthersDirectory,
        CopyBesideOriginal,
        Rollback,
        Empty,
        LoseMajority,
        Add,
        Remove,
        WrongUpdate,
        RestoreOne,
        RestoreAll,
        Recover,
        NewCluster,
        StartAsLab,
    ]
};

/// Clients that each call one address, pinned to the cluster that they find there, with their history.
#[derive(Default)]
struct PinnedClients {
    recorder: Recorder,
    calls: AtomicUsize,
    /// The clusters that have served a call.
    clusters: Mutex<BTreeSet<String>>,
    is_loss_confirmed: AtomicBool,
}

impl PinnedClients {
    fn run(&self, address: &str, stop: &Stop) {
        let (mut process, mut connection) = (self.recorder.process(), None);
        while !stop.is_requested() {
            thread::sleep(PACE);
            let (client, expected) = connection.take().unwrap_or_else(|| {
                let expected = Arc::new(ExpectedCluster::default());
                (Client::expecting(address, &Calling::plain(TIMEOUT), &expected), expected)
            });
            let is_there = || client.call::<_, Json>("synod.version", &()).is_ok();
            let Some(id) = expected.id().or_else(|| is_there().then(|| expected.id())?) else { continue };
            let call = self.calls.fetch_add(1, SeqCst);
            // Half of the calls use one of the earliest names, where a lost write would be detected.
            let (key, value) =
                (format!("{id}-{}", if call.is_multiple_of(2) { call / 20 } else { call % 7 }), call.to_string());
            let op = match call % 5 {
                0 => Op::Propose { instance: key, value },
                1 if call.is_multiple_of(2) => Op::WriteRegister { key, value },
                1 | 2 => Op::ReadRegister { key },
                3 if call.is_multiple_of(2) => Op::Put { key, value },
                _ => Op::Get { key },
            };
            let pending = process.invoke(op.clone());
            match perform(&client, &op) {
                Ok(_) if self.is_loss_confirmed.load(SeqCst) && !is_there() => {
                    pending.unknown("it may span a forced recovery")
                }
                Ok(answer) => {
                    pending.returned(answer);
                    self.clusters.lock().insert(id.to_owned());
                    connection = Some((client, expected));
                }
                Err(error) => _ = record_failure(&error, pending),
            }
        }
    }
}

struct Operator<'a> {
    cluster: Cluster,
    rng: Pcg64Mcg,
    clients: &'a PinnedClients,
    has_seals: bool,
}

/// Starts a machine with these contacts and flags, and waits until it responds or has refused to start.
fn start_with(cluster: &mut Cluster, machine: u32, has_seals: bool, contacts: &[u32], flags: &[&str]) {
    let (seal, id) = (format!("--seal=seals-{machine}"), cluster.id_of(machine));
    let flags: Vec<&str> = flags.iter().copied().chain(has_seals.then_some(&*seal)).collect();
    let contacts: Vec<u32> = contacts.iter().map(|&contact| if contact == id { machine } else { contact }).collect();
    cluster.stop(machine);
    cluster.spawn(machine, &contacts, &flags);
    cluster.has_started(machine);
}

/// Starts a machine with its regular options, as the service manager would.
fn start(cluster: &mut Cluster, machine: u32, has_seals: bool) {
    start_with(cluster, machine, has_seals, &THREE, if machine == JOINER { &["--join"] } else { &[] });
}

impl Operator<'_> {
    fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        *from.choose(&mut self.rng).unwrap()
    }

    fn start(&mut self, machine: u32, flags: &[&str]) {
        start_with(&mut self.cluster, machine, self.has_seals, &THREE, flags);
    }

    fn status(&self, machine: u32) -> Json {
        self.cluster.call(machine, "status", &("none",)).unwrap_or_default()
    }

    fn is_intact(&self, machine: u32) -> bool {
        let status = self.status(machine);
        status["memory"]["whole"] == true && status["log"]["member"] == true && status["cluster_id"].is_string()
    }

    fn erase(&mut self, machine: u32) {
        self.cluster.stop(machine);
        _ = fs::remove_dir_all(self.cluster.data(machine));
    }

    fn reconfigure(&self, machine: u32, method: &str, mut params: Vec<Json>) {
        params.push(json!({ "deadline_ms": 2000 }));
        eprintln!("{:?}", self.cluster.call::<Json>(machine, method, &params));
    }

    /// Runs a command that warns of data loss, and records that the operator has accepted the loss.
    fn run_lossy(&self, line: &str) {
        self.clients.is_loss_confirmed.store(true, SeqCst);
        eprintln!("{line}: {:?}", self.cluster.sh(line));
    }

    /// Applies an operator mistake. Returns `false` if the mistake is impossible in the current state or is not covered
    /// by the guarantees. Not covered are the loss of every copy, and a rollback that neither a seal nor a peer can
    /// detect.
    fn try_mistake(&mut self, mistake: Mistake, [node, other, third]: [u32; 3], is_first: bool) -> bool {
        let (has_spare, has_data) = (!self.cluster.ids.contains_key(&SPARE), self.cluster.data(node).exists());
        let has_survivor = self.is_intact(other);
        let seal = if self.has_seals { format!("--seal seals-{node}") } else { String::new() };
        let members = THREE.map(|node| format!("--member {node}={}", self.cluster.address(node))).join(" ");
        match mistake {
            Mistake::Stop => self.cluster.stop(node),
            Mistake::OtherOptions if self.is_intact(node) => {
                let flag = self.pick(&["--new", "--join", "--lab", "--generation=9"]);
                self.start(node, &[flag]);
            }
            Mistake::OtherList if self.is_intact(node) => {
                let lists = [&[node][..], &[other], &[node, other], &[node, JOINER], &[1, 2, 3, JOINER]];
                let list = self.pick(&lists);
                start_with(&mut self.cluster, node, self.has_seals, list, &[]);
            }
            Mistake::WrongId if has_spare => {
                self.cluster.ids.insert(SPARE, node);
                let flag = self.pick(&["--join", "--new", "--no-trace"]);
                self.start(SPARE, &[flag]);
            }
            Mistake::OtherAddress if has_spare && has_data => {
                self.cluster.stop(node);
                self.cluster.ids.insert(SPARE, node);
                self.cluster.run(&format!("mv {node} {SPARE}"));
                self.start(SPARE, &[]);
            }
            Mistake::CopyBesideOriginal if has_spare && THREE.into_iter().all(|node| self.is_intact(node)) => {
                self.cluster.ids.insert(SPARE, node);
                self.cluster.copy(&format!("snapshot-{node}"), SPARE);
                self.start(SPARE, &[]);
            }
            Mistake::OthersDirectory if has_survivor => {
                self.cluster.stop(node);
                self.cluster.copy(&format!("snapshot-{other}"), node);
                self.start(node, &[]);
            }
            Mistake::Rollback
                if has_survivor && (is_first || self.has_seals && !self.clients.is_loss_confirmed.load(SeqCst)) =>
            {
                self.cluster.stop(node);
                self.cluster.copy(&format!("snapshot-{node}"), node);
                self.start(node, &[]);
            }
            Mistake::Empty if has_survivor => {
                let flag = self.pick(&["--join", "--no-trace", "--new"][..2 + usize::from(is_first)]);
                self.erase(node);
                self.start(node, &[flag]);
            }
            Mistake::LoseMajority if has_survivor => {
                [node, third].into_iter().for_each(|machine| self.erase(machine));
                self.start(node, &[]);
            }
            Mistake::Add => {
                self.start(JOINER, &["--join"]);
                self.reconfigure(other, "cluster.add", vec![json!(JOINER), json!(self.cluster.address(JOINER))]);
            }
            Mistake::Remove => self.reconfigure(other, "cluster.remove", vec![json!(node)]),
            Mistake::WrongUpdate => {
                self.reconfigure(other, "cluster.update", vec![json!(node), json!(self.cluster.address(JOINER))])
            }
            Mistake::RestoreOne if has_survivor => {
                self.erase(node);
                let members = self.pick(&["", &members]);
                self.run_lossy(&format!("synod restore backup --data {node} {members}"));
                self.start(node, &[]);
            }
            Mistake::RestoreAll => {
                THREE.into_iter().for_each(|machine| self.erase(machine));
                let each = format!("for node in 1 2 3; do synod restore backup --data $node {members}; done");
                let line = self.pick(&["synod restore backup --data 1 2 3", &each]);
                self.run_lossy(line);
                THREE.into_iter().for_each(|machine| self.start(machine, &[]));
            }
            Mistake::Recover | Mistake::NewCluster if has_data => {
                self.cluster.stop(node);
                let mode = if matches!(mistake, Mistake::NewCluster) { "--new-cluster" } else { "" };
                self.run_lossy(&format!("synod recover {node} {seal} {mode} --yes"));
                self.start(node, &[]);
            }
            Mistake::StartAsLab if is_first => {
                self.start(node, &["--lab"]);
                assert!(self.cluster.read_log(node).contains("belongs to a production node"));
                self.start(node, &[]);
            }
            _ => return false,
        }
        true
    }

    /// Applies the advice of `synod doctor` until it finds nothing. Returns the members' machines.
    fn repair(&mut self) -> Vec<u32> {
        let (has_seals, mut seen) = (self.has_seals, Vec::new());
        until("the doctor's advice to work", || {
            let is_known = |machine: &u32| *machine != SPARE || self.cluster.ids.contains_key(&SPARE);
            let report = self.cluster.doctor(&MACHINES.into_iter().filter(is_known).collect::<Vec<_>>());
            let findings = report["findings"].as_array().into_iter().flatten();
            let serious: Vec<_> = findings.filter(|it| !HARMLESS.contains(&it["name"].as_str().unwrap())).collect();
            eprintln!("findings: {:#?}", serious.iter().map(|it| it["what"].as_str().unwrap()).collect::<Vec<_>>());
            if let Some(nodes) = report["nodes"].as_array().filter(|_| serious.is_empty()) {
                let is_member =
                    |machine: &u32| nodes.iter().any(|node| node["address"] == self.cluster.address(*machine));
                let members = Vec::from_iter(MACHINES.into_iter().filter(is_member));
                self.cluster.assert_takes_writes(&members);
                return Some(members);
            }
            // `doctor` tells the operator to look for the real directories before a forced recovery. Here the disks are
            // really lost, so the test goes straight to the forced recovery.
            let is_forced = report["forced_recovery"].as_array().is_some_and(|steps| !steps.is_empty());
            let state = json!([report[if is_forced { "forced_recovery" } else { "repair" }], report["last_resort"]]);
            let persists = seen.iter().filter(|earlier| **earlier == state).count() >= 2 && state[1] != json!([]);
            let steps = state[usize::from(persists)].clone();
            seen.push(state);
            self.clients
                .is_loss_confirmed
                .fetch_or(steps.as_array()?.iter().any(|step| step["loses_data"] == true), SeqCst);
            self.cluster.run_repair(&steps, &|cluster, machine| start(cluster, machine, has_seals));
            None
        })
    }
}

fn run_seed(seed: u64) {
    let (clients, has_seals, mut cluster) = (Arc::new(PinnedClients::default()), seed % 2 == 1, Cluster::new(5));
    THREE.into_iter().for_each(|node| start(&mut cluster, node, has_seals));
    cluster.init(1);
    cluster.fill();
    clients.clusters.lock().insert(cluster.id(&THREE));
    cluster.run(&format!("synod backup --connect {} backup", cluster.address(1)));
    THREE.into_iter().for_each(|node| cluster.snapshot(node));
    let mut operator = Operator { cluster, rng: Pcg64Mcg::seed_from_u64(seed), clients: &clients, has_seals };
    let (shared, addresses) = (clients.clone(), MACHINES.map(|machine| operator.cluster.address(machine)));
    let load = Load::start(addresses, move |address, stop| shared.run(&address, stop));
    for step in 0..operator.rng.random_range(2..=4) {
        let calls = clients.calls.load(SeqCst);
        within(Duration::from_millis(600), || clients.calls.load(SeqCst) > calls + 40);
        loop {
            let (mistake, nodes) = (operator.pick(&CATALOGUE), operator.pick(&[[1, 2, 3], [2, 3, 1], [3, 1, 2]]));
            if operator.try_mistake(mistake, nodes, step == 0) {
                break eprintln!("seed {seed}: {mistake:?} {nodes:?}");
            }
        }
    }
    let members = operator.repair();
    // The initial data was in every directory and in the backup, so it must have survived.
    operator.cluster.assert_intact(&members);
    load.end();
    check_history(&clients.recorder);
    assert!(clients.clusters.lock().len() == 1 || clients.is_loss_confirmed.load(SeqCst), "{:?}", clients.clusters);
}

#[test]
fn operator_mistakes_lose_no_data_and_the_doctors_advice_repairs_them() {
    // The default seeds cover a moved leader, a moved member whose peer is wiped, a tie, two separate clusters, and two
    // members with `--lab`.
    let Ok(seeds) = env::var("SYNOD_TEST_OPERATOR_SEEDS") else {
        return [17, 54, 128, 166, 167].into_iter().for_each(run_seed);
    };
    let (first, end) = seeds.split_once("..").expect("FIRST..END");
    (first.parse().unwrap()..end.parse().unwrap()).for_each(run_seed);
}
