//! All three members are replaced in turn, while clients use Paxos instances, registers and keys.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde_json::json;
use synod::api::{Decided, Got, Proposed, ReadAnswer, Wrote};
use synod::history::{Answer, Op, Process, Recorder};
use synod::protocol::types::Value;
use synod::protocol::values::shown;
use synod::rpc::client::{CallError, Client};

use crate::support::cluster::{Cluster, THREE};
use crate::support::load::{Load, Stop};
use crate::support::{until, wait_for, wait_for_count};
use crate::teaching::histories::{check_history, record_failure};

const CLIENTS: usize = 3;
/// The kinds of calls: propose, and a write and a read each of registers and keys.
const KINDS: usize = 5;
/// The number of a client's consecutive calls that use the same name, so that the clients contend.
const CALLS_PER_NAME: usize = 4 * KINDS;
const PACE: Duration = Duration::from_millis(2);

/// Clients that contend for the same names, with their history.
#[derive(Default)]
struct Contenders {
    recorder: Recorder,
    /// The successful calls of each kind.
    successes: [AtomicUsize; KINDS],
    decisions: Mutex<BTreeMap<String, String>>,
}

impl Contenders {
    /// Calls all machines in turn, whether they are members or not. Returns how many names it used.
    fn run(&self, number: usize, machines: &[Client], stop: &Stop) -> usize {
        let mut process = self.recorder.process();
        let mut step = 0;
        while !stop.is_requested() {
            let (kind, client) = (step % KINDS, &machines[(number + step) % machines.len()]);
            let (key, value) = (format!("n{}", step / CALLS_PER_NAME), format!("{number}-{step}"));
            let op = match kind {
                0 => Op::Propose { instance: key, value },
                1 => Op::WriteRegister { key, value },
                2 => Op::ReadRegister { key },
                3 => Op::Put { key, value },
                _ => Op::Get { key },
            };
            self.successes[kind].fetch_add(usize::from(self.record(&mut process, client, &op)), Ordering::Relaxed);
            step += 1;
            thread::sleep(PACE);
        }
        step.div_ceil(CALLS_PER_NAME)
    }

    /// Performs and records an operation; returns whether it succeeded.
    fn record(&self, process: &mut Process<'_>, client: &Client, op: &Op) -> bool {
        let pending = process.invoke(op.clone());
        let result = perform(client, op);
        if let (Op::Propose { instance, .. }, Ok(Answer::Chosen { value })) = (op, &result) {
            self.decisions.lock().insert(instance.clone(), value.clone());
        }
        match &result {
            Ok(answer) => pending.returned(answer.clone()),
            Err(error) => _ = record_failure(error, pending),
        }
        result.is_ok()
    }

    /// Waits until several more calls of each kind have succeeded.
    #[track_caller]
    fn wait_for_progress(&self) {
        let goals = self.successes.each_ref().map(|count| count.load(Ordering::Relaxed) + 6);
        for (count, goal) in self.successes.iter().zip(goals) {
            wait_for_count("calls of every kind to succeed", goal, || count.load(Ordering::Relaxed));
        }
    }
}

pub(super) fn perform(client: &Client, op: &Op) -> Result<Answer, CallError> {
    let options = json!({ "deadline_ms": 500 });
    let found = |value: Option<Value>, version| {
        value.map_or(Answer::Absent, |value| Answer::Found { value: shown(&value), version })
    };
    match op {
        Op::Propose { instance, value } => {
            let proposed: Proposed = client.call("propose", &(value, instance, options))?;
            Ok(Answer::Chosen { value: shown(&proposed.value) })
        }
        Op::WriteRegister { key, value } => {
            client.call("register.write", &(key, value, options)).map(|_: IgnoredAny| Answer::Done)
        }
        Op::ReadRegister { key } => {
            client.call("register.read", &(key, options)).map(|read: ReadAnswer| found(read.value, None))
        }
        Op::Put { key, value } => {
            let wrote: Wrote = client.call("kv.put", &(key, value, options))?;
            Ok(Answer::Written { version: wrote.version.expect("a put returns the version") })
        }
        Op::Get { key } => client.call("kv.get", &(key, options)).map(|got: Got| found(got.value, got.version)),
        _ => unreachable!("the load has no {op:?}"),
    }
}

#[test]
fn every_member_is_replaced_under_load() {
    let mut cluster = Cluster::bootstrap(6, &THREE);
    let machines: Vec<Client> = (1..=6).map(|node| cluster.client(node)).collect();
    let contenders = Arc::new(Contenders::default());
    let (shared, clients) = (contenders.clone(), machines.clone());
    let load = Load::start(0..CLIENTS, move |number, stop| shared.run(number, &clients, stop));
    contenders.wait_for_progress();
    for old in THREE {
        let (stays, new) = (old + 1, old + 3);
        cluster.start(&[new], &[stays], &["--join"]);
        cluster.add(stays, new);
        contenders.wait_for_progress();
        cluster.remove(stays, old);
        cluster.wipe(&[old]);
        contenders.wait_for_progress();
    }
    let names = load.end().into_iter().max().unwrap();
    cluster.wait_for_handoff(&[4, 5, 6]);

    let decisions = contenders.decisions.lock().clone();
    for node in [4, 5, 6] {
        let client = cluster.client(node);
        for (instance, chosen) in &decisions {
            let known =
                until("a decision to be known", || client.call::<_, Decided>("decided", &(instance,)).ok()?.value);
            assert_eq!(shown(&known), *chosen, "instance {instance} on node {node}");
        }
        assert_eq!(cluster.propose(node, &format!("on-{node}"), "new"), "new");
    }

    // With a minority down, read the final state of every object into the history.
    cluster.kill(&[4]);
    let mut process = contenders.recorder.process();
    for (name, client) in (0..=names).zip(machines[4..].iter().cycle()) {
        let key = format!("n{name}");
        let propose = Op::Propose { instance: key.clone(), value: "last".to_owned() };
        for op in [propose, Op::ReadRegister { key: key.clone() }, Op::Get { key }] {
            wait_for("a call with a minority down", || contenders.record(&mut process, client, &op));
        }
    }
    cluster.write_register(5, "last", "new");
    cluster.put(6, "last", "new");
    check_history(&contenders.recorder);
}
