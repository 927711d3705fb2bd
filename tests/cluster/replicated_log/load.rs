//! Clients that write and read while nodes fail, and the checks of their results.
//!
//! Each client writes its own key and files with request IDs, and retries at each node in turn until a write is
//! acknowledged. So the key's version must equal the number of those writes, and the files must hold exactly their
//! lines. Writes to shared keys, some of them transactions, are sent once; without a response their outcome is
//! indefinite. Each client also lists keys, and watches them throughout. The recorded history must be linearizable.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::api::{
    CompareRow, EventRow, FileAnswer, Got, KeyOptions, LimitsAnswer, Listed, OperationRow, Revision, TxnAnswer,
    TxnResult, WatchOptions, Watched, WriteOptions, Wrote,
};
use synod::history::{Answer, Change, Held, Op, Process, Recorder, Row};
use synod::protocol::faults::{FORGOTTEN, RESTARTED, STOPPED, UNAVAILABLE, UNKNOWN};
use synod::protocol::types::Value;
use synod::protocol::values::shown;
use synod::rpc::client::{CallError, Client};

use super::{get, impatient_client, is_definite};
use crate::support::load::{Load, Stop};
use crate::support::nodes::Nodes;
use crate::support::{MAX_WAIT, until, wait_for_more};
use crate::teaching::histories::check_history;

/// The number of appends per file. It is also the number of consecutive steps in which a client uses the same shared
/// key.
const LINES: usize = 40;
const CALLS_EACH: usize = 12;
/// The pause between a client's calls: these tests are about faults, not throughput.
const PACE: Duration = Duration::from_millis(3);
/// The prefixes of the watched keys.
const WATCHED: [&str; 2] = ["own-", "shared-"];
/// The number of steps between a client's compactions of the history that it has watched.
const COMPACT_EVERY: usize = 150;

/// One run of the workload, with its history.
#[derive(Default)]
pub(super) struct Writers {
    recorder: Recorder,
    acknowledged: AtomicUsize,
}

/// One client's acknowledged writes.
struct Acknowledged {
    key: String,
    puts: u64,
    files: Vec<(String, Vec<String>)>,
}

impl Writers {
    /// Runs `clients` clients while `act` injects faults, then checks their results against the final state.
    #[track_caller]
    pub(super) fn during(nodes: &mut Nodes, clients: usize, act: impl FnOnce(&mut Nodes, &Self)) {
        let all: Vec<Vec<Client>> =
            (0..clients).map(|_| nodes.all().map(|node| impatient_client(nodes, node)).collect()).collect();
        let writers = Arc::new(Self::default());
        let shared = writers.clone();
        let load = Load::start(all.into_iter().enumerate(), move |(number, clients), stop| {
            Writer::new(&shared, number, clients).run(stop)
        });
        act(nodes, &writers);
        let kept = load.end();
        writers.verify(nodes, &kept);
    }

    /// Waits until `more` further writes have been acknowledged.
    #[track_caller]
    pub(super) fn wait_for_writes(&self, more: usize) {
        wait_for_more("acknowledged writes", more, &self.acknowledged);
    }

    #[track_caller]
    fn verify(&self, nodes: &Nodes, kept: &[Acknowledged]) {
        let all: Vec<usize> = nodes.all().collect();
        for Acknowledged { key, puts, files } in kept {
            let expected = (*puts > 0).then(|| (puts.to_string(), *puts));
            assert_eq!(get(nodes, &all, key), expected, "the value of {key}, and how often it was put");
            for (name, lines) in files {
                let read: FileAnswer =
                    until("a file to be read", || impatient_client(nodes, 0).call("files.read", &(name,)).ok());
                assert_eq!(read.text, lines.join("\n"), "{name}");
            }
        }
        check_history(&self.recorder);
        assert!(kept.iter().all(|kept| kept.puts > 0), "each client was acknowledged something");
    }
}

struct Writer<'a> {
    writers: &'a Writers,
    number: usize,
    clients: Vec<Client>,
    turn: usize,
    sequence: u64,
    process: Process<'a>,
    kept: Acknowledged,
    /// The first key of the last transaction, and its last known value.
    known: (String, Option<String>),
    /// The watch cursor, and the revision of the last acknowledged put to the client's own key.
    watched: u64,
    last: u64,
}

impl<'a> Writer<'a> {
    fn new(writers: &'a Writers, number: usize, clients: Vec<Client>) -> Self {
        let kept = Acknowledged { key: format!("own-{number}"), puts: 0, files: Vec::new() };
        let (process, known) = (writers.recorder.process(), Default::default());
        Self { writers, number, clients, turn: number, sequence: 0, process, kept, known, watched: 0, last: 0 }
    }

    fn run(mut self, stop: &Stop) -> Acknowledged {
        for step in (0..).take_while(|_| !stop.is_requested()) {
            let shared = format!("shared-{}", step / CALLS_EACH);
            match step % 7 {
                0 => self.put_own(),
                1 => self.put_once(&shared, step),
                2 => self.get(&shared),
                3 => self.append(),
                4 => self.transact(&shared, step),
                5 => self.watch(),
                _ => self.list(&shared),
            }
            if step % COMPACT_EVERY == self.number {
                // Other clients' watches may still be behind this revision.
                _ = self.next_client().call::<_, Wrote>("kv.compact", &(self.watched,));
            }
            thread::sleep(PACE);
        }
        let own = self.kept.key.clone();
        self.get(&own);
        let deadline = Instant::now() + MAX_WAIT;
        while self.watched < self.last {
            assert!(Instant::now() < deadline, "watched up to {} of {}", self.watched, self.last);
            self.watch();
        }
        self.kept
    }

    fn request(&mut self) -> WriteOptions {
        self.sequence += 1;
        let request = Some(format!("load-{}/{}", self.number, self.sequence));
        WriteOptions { request, deadline_ms: Some(1500), ..WriteOptions::default() }
    }

    fn put_own(&mut self) {
        let (key, value) = (self.kept.key.clone(), (self.kept.puts + 1).to_string());
        let options = self.request();
        let pending = self.process.invoke(Op::Put { key: key.clone(), value: value.clone() });
        let wrote: Wrote = retry(&self.clients, &mut self.turn, "kv.put", &(key, value, options));
        let version = wrote.version.expect("a put answers the version");
        pending.returned_at(Answer::Written { version }, Some(wrote.counter));
        self.last = wrote.counter;
        self.kept.puts += 1;
        self.writers.acknowledged.fetch_add(1, Ordering::Relaxed);
    }

    fn put_once(&mut self, key: &str, step: usize) {
        let value = format!("{}-{step}", self.number);
        let options = self.request();
        let pending = self.process.invoke(Op::Put { key: key.to_owned(), value: value.clone() });
        self.turn += 1;
        match self.clients[self.turn % self.clients.len()].call::<_, Wrote>("kv.put", &(key, value, options)) {
            Ok(wrote) => {
                let version = wrote.version.expect("a put answers the version");
                pending.returned_at(Answer::Written { version }, Some(wrote.counter));
            }
            Err(error) if is_definite(&error) => pending.failed(error.to_string()),
            Err(error) => pending.unknown(error.to_string()),
        }
    }

    fn get(&mut self, key: &str) {
        let pending = self.process.invoke(Op::Get { key: key.to_owned() });
        self.turn += 1;
        match self.clients[self.turn % self.clients.len()].call::<_, Got>("kv.get", &(key,)) {
            Ok(Got { value: Some(value), version, .. }) => {
                pending.returned(Answer::Found { value: shown(&value), version });
            }
            Ok(_) => pending.returned(Answer::Absent),
            Err(error) => pending.failed(error.to_string()),
        }
    }

    fn next_client(&mut self) -> Client {
        self.turn += 1;
        self.clients[self.turn % self.clients.len()].clone()
    }

    /// Writes two keys atomically if the first still has its last known value, and reads both otherwise.
    fn transact(&mut self, shared: &str, step: usize) {
        let keys = ["a", "b"].map(|end| format!("{shared}-{end}"));
        let value = format!("{}-{step}", self.number);
        let was = if self.known.0 == keys[0] { self.known.1.take() } else { None };
        let text = |text: &String| Value::new(&format!("<string>{text}</string>"));
        let compare = CompareRow {
            key: Some(keys[0].clone()),
            value: was.as_ref().map(text),
            exists: Some(was.is_some()),
            ..CompareRow::default()
        };
        let put = |key: &String| OperationRow {
            put: Some(key.clone()),
            value: Some(text(&value)),
            ..OperationRow::default()
        };
        let get = |key: &String| OperationRow { get: Some(key.clone()), ..OperationRow::default() };
        let params = ([compare], keys.each_ref().map(put), keys.each_ref().map(get), self.request());
        let client = self.next_client();
        let pending = self.process.invoke(Op::Txn {
            compare: vec![Held { key: keys[0].clone(), value: was }],
            then: keys.iter().map(|key| Op::Put { key: key.clone(), value: value.clone() }).collect(),
            otherwise: keys.iter().map(|key| Op::Get { key: key.clone() }).collect(),
        });
        match client.call::<_, TxnAnswer>("kv.txn", &params) {
            Ok(TxnAnswer { succeeded, results, counter, .. }) => {
                let seen = results[0].value.as_ref().map(shown);
                self.known = (keys[0].clone(), if succeeded { Some(value) } else { seen });
                let results = results.into_iter().map(to_result).collect();
                pending.returned_at(Answer::Transacted { succeeded, results }, Some(counter));
            }
            Err(error) if is_definite(&error) => pending.failed(error.to_string()),
            Err(error) => pending.unknown(error.to_string()),
        }
    }

    /// Polls the next node for changes after the watch cursor.
    fn watch(&mut self) {
        let (since, client) = (self.watched, self.next_client());
        let options = WatchOptions { also: Some(vec![WATCHED[1].to_owned()]), ..WatchOptions::default() };
        let pending = self.process.invoke(Op::Watch { prefixes: WATCHED.map(str::to_owned).to_vec(), since });
        match client.call::<_, Watched>("kv.watch", &(WATCHED[0], since, 50, options)) {
            Ok(Watched { events, next, .. }) => {
                pending.returned(Answer::Changed { changes: events.into_iter().map(to_change).collect(), next });
                self.watched = next;
            }
            Err(CallError::Fault(fault)) if fault.code == FORGOTTEN.code => {
                let limits: LimitsAnswer = retry(&self.clients, &mut self.turn, "kv.limits", &());
                let oldest = limits.history.expect("only a compaction has it forget something").oldest;
                pending.returned(Answer::Forgotten { oldest });
                self.watched = oldest;
            }
            Err(error) => pending.failed(error.to_string()),
        }
    }

    fn list(&mut self, prefix: &str) {
        let (client, now) = (self.next_client(), KeyOptions { at: Some(Revision::Now), ..KeyOptions::default() });
        let pending = self.process.invoke(Op::ListKeys { prefix: prefix.to_owned(), at: None });
        match client.call::<_, Listed>("kv.list", &(prefix, now)) {
            Ok(Listed { entries, more, revision, .. }) => {
                assert!(!more && revision.is_some(), "{revision:?}");
                let rows = entries.into_iter().map(|row| Row {
                    key: row.key,
                    value: Some(shown(&row.value)),
                    version: row.version,
                });
                pending.returned_at(Answer::Keys { keys: rows.collect() }, revision);
            }
            Err(error) => pending.failed(error.to_string()),
        }
    }

    fn append(&mut self) {
        let full = self.kept.files.last().is_none_or(|(_, lines)| lines.len() == LINES);
        if full {
            let name = format!("file-{}-{}", self.number, self.kept.files.len());
            let options = self.request();
            let pending = self.process.invoke(Op::Create { name: name.clone() });
            let _: Wrote = retry(&self.clients, &mut self.turn, "files.create", &(&name, options));
            pending.returned(Answer::Done);
            self.kept.files.push((name, Vec::new()));
        }
        let options = self.request();
        let (name, lines) = self.kept.files.last_mut().expect("there is a file now");
        let line = format!("line {} of {}", lines.len(), self.number);
        let pending = self.process.invoke(Op::Append { name: name.clone(), text: format!("{line}\n") });
        let _: Wrote = retry(&self.clients, &mut self.turn, "files.append", &(&*name, &line, options));
        pending.returned(Answer::Done);
        lines.push(line);
        self.writers.acknowledged.fetch_add(1, Ordering::Relaxed);
    }
}

/// Converts a watch event for the history.
pub(crate) fn to_change(EventRow { counter, key, value, version, .. }: EventRow) -> Change {
    Change { revision: counter, row: Row { key, value: value.as_ref().map(shown), version } }
}

/// Converts the result of a transaction's put or get for the history.
fn to_result(result: TxnResult) -> Answer {
    match result {
        TxnResult { value: Some(value), version, .. } => Answer::Found { value: shown(&value), version },
        TxnResult { version: Some(version), .. } => Answer::Written { version },
        _ => Answer::Absent,
    }
}

/// Retries a call at each node in turn until it succeeds. Panics on a fault that is not transient.
fn retry<T: DeserializeOwned>(
    clients: &[Client],
    turn: &mut usize,
    method: &str,
    params: &(impl Serialize + ?Sized),
) -> T {
    let deadline = Instant::now() + MAX_WAIT;
    loop {
        match clients[*turn % clients.len()].call(method, params) {
            Ok(answer) => return answer,
            Err(CallError::Fault(fault))
                if ![UNAVAILABLE, UNKNOWN, RESTARTED, STOPPED].map(|kind| kind.code).contains(&fault.code) =>
            {
                panic!("{method}: {fault}");
            }
            Err(error) => assert!(Instant::now() < deadline, "{method}: {error}"),
        }
        *turn += 1;
        thread::sleep(PACE);
    }
}
