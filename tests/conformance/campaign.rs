//! Programs whose threads share clients and locks run through random faults. What they saw must be linearizable.
//!
//! The seed determines the order of the faults, their victims and each thread's commands, but not the interleaving.
//! Every run has every fault, so that a planted bug cannot escape. `SYNOD_TEST_SEED` selects a single seed.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use std::{env, thread};

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use synod::history::{self, Answer, Op, Options, Recorder, Verdict, check};
use synod_testkit::sample_or_full;

use super::network::Network;
use super::programs::{Failure, Kind, LANGUAGES, Language, Program, Settings, each};
use crate::support::cluster::{Cluster, THREE};
use crate::support::load::StopOnDrop;
use crate::support::{until, wait_for, wait_for_count};
use crate::teaching::histories::check_history;

const MACHINES: [u32; 5] = [1, 2, 3, 4, 5];
const THREADS: usize = 3;
const TTL_S: u64 = 600;
const FAULTS: [Fault; 8] = [
    Fault::KillLeader,
    Fault::KillAll,
    Fault::PauseNode,
    Fault::PauseMajority,
    Fault::Replace,
    Fault::Replace,
    Fault::LoseResponses,
    Fault::SlowHolder,
];

#[derive(Clone, Copy, Debug)]
enum Fault {
    KillLeader,
    KillAll,
    PauseNode,
    PauseMajority,
    Replace,
    /// Each program loses one response to a write, and all responses to another.
    LoseResponses,
    /// In each program, a thread holds a lock for as long as another waits for it.
    SlowHolder,
}

#[test]
fn what_the_programs_saw_is_linearizable() {
    for seed in seeds(sample_or_full(1, 12)) {
        check_history(&run(seed, &[None])[0]);
    }
}

#[test]
fn each_planted_client_bug_fails_the_check() {
    let bugs = [
        ("shared_grant", history::Kind::Lock),
        ("retry_under_new_id", history::Kind::File),
        ("indefinite_called_definite", history::Kind::File),
    ];
    for seed in seeds(sample_or_full(1, 3)) {
        for (recorder, (bug, kind)) in run(seed, &bugs.map(|(bug, _)| Some(bug))).iter().zip(bugs) {
            let report = check(&recorder.history().unwrap(), Options::default()).unwrap();
            let mut invalid = report.trials.iter().filter(|trial| matches!(trial.verdict, Verdict::Invalid(_)));
            assert!(invalid.any(|trial| trial.object.kind == kind), "seed {seed} missed {bug}");
        }
    }
}

fn seeds(count: u64) -> Vec<u64> {
    env::var("SYNOD_TEST_SEED").map_or_else(|_| (0..count).collect(), |seed| vec![seed.parse().unwrap()])
}

/// Runs a workload for each of `bugs` on one cluster, and returns their histories.
fn run(seed: u64, bugs: &[Option<&'static str>]) -> Vec<Recorder> {
    let (cluster, _network) = Network::start(MACHINES.len().try_into().unwrap(), &THREE);
    let workloads = each(bugs, |&bug| Workload::new(&cluster, bug));
    let mut nemesis = Nemesis { cluster, members: THREE, rng: Pcg64Mcg::seed_from_u64(seed), workloads: &workloads };
    let mut faults = FAULTS;
    faults.shuffle(&mut nemesis.rng);
    let (round, is_over) = (&AtomicUsize::new(0), &AtomicBool::new(false));
    thread::scope(|scope| {
        let _over = StopOnDrop(is_over);
        for workload in &workloads {
            for (program, successes) in workload.programs.iter().zip(&workload.successes).flat_map(|it| [it; THREADS]) {
                let mut rng = Pcg64Mcg::seed_from_u64(nemesis.rng.random());
                scope.spawn(move || {
                    while !is_over.load(Ordering::Relaxed) {
                        workload.step(program, successes, round.load(Ordering::Relaxed), &mut rng);
                        thread::sleep(Duration::from_millis(rng.random_range(0..100)));
                    }
                });
            }
        }
        for (index, fault) in faults.into_iter().enumerate() {
            round.store(index, Ordering::Relaxed);
            nemesis.wait_for_progress();
            eprintln!("seed {seed}: {fault:?}");
            nemesis.inject(fault, index);
            nemesis.cluster.wait_until_ready(&nemesis.members);
        }
        nemesis.wait_for_progress();
    });
    each(&workloads, Workload::read_everything);
    drop(nemesis);
    workloads.into_iter().map(|workload| workload.recorder).collect()
}

/// Injects the faults, and repairs them.
struct Nemesis<'a> {
    cluster: Cluster,
    members: [u32; 3],
    rng: Pcg64Mcg,
    workloads: &'a [Workload],
}

impl Nemesis<'_> {
    fn inject(&mut self, fault: Fault, round: usize) {
        self.members.shuffle(&mut self.rng);
        let [victim, second, survivor] = self.members;
        let programs = self.workloads.iter().flat_map(|load| load.programs.iter().map(move |program| (load, program)));
        match fault {
            Fault::KillLeader => {
                let leader =
                    until("a leader", || Some(self.cluster.leader(survivor)).filter(|it| self.members.contains(it)));
                self.cluster.kill(&[leader]);
                self.wait_for_progress();
                self.cluster.start(&[leader], &self.members, &[]);
            }
            Fault::KillAll => {
                self.cluster.kill(&self.members);
                self.cluster.start(&self.members, &self.members, &[]);
            }
            Fault::PauseNode => {
                self.cluster.signal(&[victim], "STOP");
                self.wait_for_progress();
                self.cluster.signal(&[victim], "CONT");
            }
            Fault::PauseMajority => {
                self.cluster.signal(&[victim, second], "STOP");
                thread::sleep(Duration::from_millis(self.rng.random_range(500..4000)));
                self.cluster.signal(&[victim, second], "CONT");
            }
            Fault::Replace => {
                self.members[0] = victim.max(second).max(survivor) + 1;
                self.cluster.replace_member(victim, self.members[0], survivor);
                self.wait_for_progress();
                self.cluster.stop(victim);
            }
            Fault::LoseResponses => {
                each(programs, |(workload, program)| {
                    for fault in ["lose-first", "lose-all"] {
                        let name = workload.object(round);
                        workload
                            .record(program, Op::Append { text: format!("{fault}-{name}-{}.", program.name), name });
                    }
                });
            }
            Fault::SlowHolder => {
                each(programs, |(workload, program)| {
                    let mut names = (0..).map(|attempt| format!("{}-{}-{attempt}", workload.name, program.name));
                    wait_for("a free lock", || {
                        let name = names.next().unwrap();
                        workload.with_lock(program, &name, || _ = workload.with_lock(program, &name, || ()))
                    });
                });
            }
        }
    }

    /// Waits until every program has completed further calls, and has been in a further lock.
    fn wait_for_progress(&self) {
        let counts = self.workloads.iter().flat_map(|workload| &workload.successes);
        let goals = counts.flat_map(|Successes { calls, locks }| [(calls, 2 * THREADS), (locks, 1)]);
        let goals: Vec<_> = goals.map(|(count, more)| (count, count.load(Ordering::Relaxed) + more)).collect();
        for (count, goal) in goals {
            wait_for_count("every program to make progress", goal, || count.load(Ordering::Relaxed));
        }
    }
}

/// Programs that contend for the same objects, and their history.
struct Workload {
    name: &'static str,
    programs: Vec<Program>,
    successes: Vec<Successes>,
    recorder: Recorder,
    /// The number of the lock in use. After a failed call a grant may last for its TTL, so the threads move on.
    lock: AtomicUsize,
}

#[derive(Default)]
struct Successes {
    calls: AtomicUsize,
    locks: AtomicUsize,
}

impl Workload {
    /// All three clients, or else the Python client with a bug.
    fn new(cluster: &Cluster, bug: Option<&'static str>) -> Self {
        let program = |&language: &Language| {
            // Each `synod lock` is a new process, which needs the address of a current member.
            let nodes: &[u32] = if language == Language::Shell { &MACHINES } else { &THREE };
            let program = Settings { bug, ..cluster.settings(nodes) }.program(language);
            program.ok("get connected");
            program
        };
        let programs = each(if bug.is_some() { &[Language::Python][..] } else { &LANGUAGES }, program);
        let successes = programs.iter().map(|_| Successes::default()).collect();
        let workload =
            Self { name: bug.unwrap_or("correct"), programs, successes, recorder: Recorder::new(), lock: 0.into() };
        for round in 0..FAULTS.len() {
            assert!(workload.record(&workload.programs[0], Op::Create { name: workload.object(round) }));
        }
        workload
    }

    /// The name of a round's key and file. New objects keep the checker's search short.
    fn object(&self, round: usize) -> String {
        format!("{}-{round}", self.name)
    }

    fn step(&self, program: &Program, successes: &Successes, round: usize, rng: &mut Pcg64Mcg) {
        let (name, text) = (self.object(round), format!("v{:x}.", rng.random::<u32>()));
        let op = match rng.random_range(0..4) {
            0 => Op::Put { key: name, value: text },
            1 => Op::Get { key: name },
            2 => Op::Append { name, text },
            _ => Op::ReadFile { name },
        };
        let call = || _ = successes.calls.fetch_add(self.record(program, op).into(), Ordering::Relaxed);
        if rng.random_bool(0.25) {
            let lock = self.object(self.lock.load(Ordering::Relaxed));
            successes.locks.fetch_add(self.with_lock(program, &lock, call).into(), Ordering::Relaxed);
        } else {
            call();
        }
    }

    /// Makes a call, and records its result or its error. Returns whether it succeeded.
    fn record(&self, program: &Program, op: Op) -> bool {
        let (command, answer): (String, fn(String) -> Answer) = match &op {
            Op::Put { key, value } => (format!("put {key} {value}"), |_| Answer::Done),
            Op::Get { key } => (format!("get {key}"), |value| {
                if value.is_empty() { Answer::Absent } else { Answer::Found { value, version: None } }
            }),
            Op::Create { name } => (format!("create {name}"), |_| Answer::Done),
            Op::Append { name, text } => (format!("append {name} {text}"), |_| Answer::Done),
            Op::ReadFile { name } => (format!("read {name}"), |text| Answer::Content { text: text.replace('\n', "") }),
            _ => unreachable!("the workload has no {op:?}"),
        };
        let mut process = self.recorder.process();
        let pending = process.invoke(op);
        let report = program.start(&command).report();
        let has_succeeded = report.is_ok();
        match report {
            Ok(value) => pending.returned(answer(value)),
            Err(Failure { kind: Kind::Unknown, message, .. }) => pending.unknown(message),
            Err(Failure { kind: Kind::Unavailable, message, .. }) => pending.failed(message),
            Err(failure) => panic!("{}: '{command}': {failure:?}", program.name),
        }
        has_succeeded
    }

    /// Runs `block` while a thread of the program is inside a lock. Returns whether it entered.
    ///
    /// Each acquisition is an owner of its own, and its release is recorded while the thread is still inside. So the
    /// history is invalid if two threads are inside together or share a token, whatever the nodes have granted.
    fn with_lock(&self, program: &Program, name: &str, block: impl FnOnce()) -> bool {
        let mut process = self.recorder.process();
        let (name, owner) = (name.to_owned(), format!("{}-{}", program.name, process.number()));
        let acquire = Op::Acquire {
            name: name.clone(),
            owner: owner.clone(),
            ttl_ms: 1000 * TTL_S,
            shared: false,
            holders: None,
        };
        let pending = process.invoke(acquire);
        let task = program.start(&format!("lock {name} {TTL_S} 3"));
        let move_on = |failure: &Failure| {
            let is_expected = matches!(failure.kind, Kind::LockBusy | Kind::Unavailable | Kind::Unknown);
            assert!(is_expected, "{}: {failure:?}", program.name);
            self.lock.fetch_add(1, Ordering::Relaxed);
        };
        let token = match task.report().inspect_err(move_on) {
            Ok(token) => token.parse().unwrap(),
            Err(failure) => {
                pending.failed(failure.message);
                return false;
            }
        };
        pending.returned(Answer::Granted { token });
        block();
        process.invoke(Op::Release { name, owner, token }).returned(Answer::Done);
        _ = task.leave().report().inspect_err(move_on);
        true
    }

    /// Reads the final state, which shows any write that was applied twice or despite a definite error.
    fn read_everything(&self) {
        for (round, program) in (0..FAULTS.len()).zip(self.programs.iter().cycle()) {
            for op in [Op::Get { key: self.object(round) }, Op::ReadFile { name: self.object(round) }] {
                assert!(self.record(program, op), "{} cannot read from a healthy cluster", program.name);
            }
        }
    }
}
