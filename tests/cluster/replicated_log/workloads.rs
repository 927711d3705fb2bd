//! Jepsen's workloads while leaders are lost: a set, list appends and sessions.
//!
//! Registers and watches are in [`load`](super::load), bank transfers in `transactions`, queues in `recipes`, and a
//! lock-guarded file in `locks` and `recipes`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use synod::api::{CompareRow, FileAnswer, Got, OperationRow, Renewed, TxnAnswer, WriteOptions, Wrote};
use synod::history::{Answer, Element, Op, Pending};
use synod::protocol::faults::NO_SESSION;
use synod::protocol::types::Value;
use synod::protocol::values::shown;
use synod::rpc::client::CallError;

use super::failover::{Worker, work};
use super::is_definite;
use crate::support::nodes::{Nodes, retry_unavailable};
use crate::support::wait_for;
use crate::teaching::histories::record_failure;

/// Each element is sent once. The final set must agree with every definite result.
#[test]
fn a_set_contains_acknowledged_elements_once_and_no_refused_ones() {
    let mut nodes = Nodes::lab(3);
    wait_for("a file", || nodes.client(0).call::<_, Wrote>("files.create", &("set",)).is_ok());
    let [added, refused, unknown] = [(); 3].map(|()| Mutex::new(BTreeSet::new()));
    work(&mut nodes, |worker, (): &mut ()| {
        let element = format!("{}-{}", worker.number, worker.step);
        let answer = worker.next_node().call::<_, Wrote>("files.append", &("set", &element));
        let at = answer.as_ref().map_or_else(|error| if is_definite(error) { 1 } else { 2 }, |_| 0);
        [&added, &refused, &unknown][at].lock().unwrap().insert(element);
        answer.is_ok()
    });
    let [added, refused, unknown] = [added, refused, unknown].map(|set| set.into_inner().unwrap());
    let read: FileAnswer = retry_unavailable(|| nodes.client(0).call("files.read", &("set",))).unwrap();
    let there: BTreeSet<String> = read.text.lines().map(str::to_owned).collect();
    assert_eq!(there.len(), read.text.lines().count(), "an element is there twice");
    assert_eq!(added.difference(&there).collect::<Vec<_>>(), [""; 0], "lost");
    assert_eq!(refused.intersection(&there).collect::<Vec<_>>(), [""; 0], "refused, and there");
    let unexpected = there.iter().filter(|element| !added.contains(*element) && !unknown.contains(*element));
    assert_eq!(unexpected.collect::<Vec<_>>(), [""; 0], "never added");
    assert!(!refused.is_empty() || !unknown.is_empty(), "no client met a node that was lost");
}

/// The number of consecutive steps in which a client uses the same lists or session keys.
const STEPS_EACH: usize = 30;

/// A client's last known value of each list. A list is stored in a key as a space-separated string.
type Known = BTreeMap<String, Option<String>>;

fn elements(text: Option<&String>) -> Vec<String> {
    text.into_iter().flat_map(|text| text.split(' ')).map(str::to_owned).collect()
}

fn with_element(text: Option<&String>, element: &str) -> String {
    text.map_or_else(|| element.to_owned(), |text| format!("{text} {element}"))
}

/// Appends to one or two of three lists and reads all three. If the client's cached values are stale, it only reads.
fn append(worker: &mut Worker<'_>, known: &mut Known) -> bool {
    let (number, step) = (worker.number, worker.step);
    let (round, element) = (step / STEPS_EACH, format!("{number}-{step}"));
    let lists = ["a", "b", "c"].map(|end| format!("list-{round}-{end}"));
    let is_written = |at: usize| at == step % 3 || at == number;
    let (mut compare, mut then) = (Vec::new(), Vec::new());
    for (at, list) in lists.iter().enumerate() {
        let key = Some(list.clone());
        if !is_written(at) {
            then.push(OperationRow { get: key, ..OperationRow::default() });
            continue;
        }
        let was = known.get(list).cloned().flatten();
        let value = |text: &str| Some(Value::new(&format!("<string>{text}</string>")));
        let new = with_element(was.as_ref(), &element);
        then.push(OperationRow { put: key.clone(), value: value(&new), ..OperationRow::default() });
        let (exists, value) = (Some(was.is_some()), was.as_deref().and_then(value));
        compare.push(CompareRow { key, value, exists, ..CompareRow::default() });
    }
    let otherwise = lists.each_ref().map(|list| OperationRow { get: Some(list.clone()), ..OperationRow::default() });
    let append = lists.iter().enumerate().filter(|(at, _)| is_written(*at));
    let append = append.map(|(_, list)| Element { list: list.clone(), element: element.clone() }).collect();
    let client = worker.next_node();
    let pending = worker.process.invoke(Op::Lists { read: lists.to_vec(), append });
    let TxnAnswer { succeeded, results, .. } = match client.call("kv.txn", &(compare, then, otherwise)) {
        Ok(answer) => answer,
        Err(error) => {
            record_failure(&error, pending);
            return false;
        }
    };
    let mut read = BTreeMap::new();
    for (at, (list, result)) in lists.iter().zip(results).enumerate() {
        let appended = succeeded && is_written(at);
        let before = if appended { known.get(list).cloned().flatten() } else { result.value.as_ref().map(shown) };
        read.insert(list.clone(), elements(before.as_ref()));
        let after = if appended { Some(with_element(before.as_ref(), &element)) } else { before };
        known.insert(list.clone(), after);
    }
    pending.returned(Answer::Lists { lists: read, refused: !succeeded });
    succeeded
}

#[test]
fn list_append_transactions_are_serializable() {
    let mut nodes = Nodes::lab(3);
    let history = work(&mut nodes, append);
    let refused = |answer: &Answer| matches!(answer, Answer::Lists { refused: true, .. });
    let all = history.objects().values().flatten();
    assert!(
        all.filter_map(|operation| operation.answer()).any(refused),
        "no client came between another one's read and write"
    );
}

/// A client's current session, and the round that it belongs to.
#[derive(Default)]
struct SessionState {
    round: usize,
    session: Option<String>,
}

/// The session TTL: shorter than an election.
const TTL_MS: u64 = 200;

/// Opens a session, binds a key to it, and renews it for a while. Then closes it, or lets it expire.
fn session_step(worker: &mut Worker<'_>, state: &mut SessionState) -> bool {
    let round = worker.step / STEPS_EACH;
    let key = |number: usize| format!("live-{round}-{number}");
    let (own, client) = (key(worker.number), worker.next_node());
    // Start a new session in each round. A session with keys from two rounds would force the linearizability checker to
    // treat all rounds as one object.
    if round > state.round {
        *state = SessionState { round, session: None };
    }
    let Some(session) = state.session.clone() else {
        let pending = worker.process.invoke(Op::OpenSession { ttl_ms: TTL_MS, session: None });
        let opened = client.call::<_, Wrote>("session.open", &(TTL_MS,));
        state.session = record(opened, pending, |opened| {
            let id = opened.id.unwrap().to_string();
            (Answer::Posted { id: id.clone() }, id)
        });
        return state.session.is_some();
    };
    let id: u64 = session.parse().unwrap();
    match worker.step % 10 {
        0 | 5 => {
            let value = format!("{}-{}", worker.number, worker.step);
            let options = WriteOptions { session: Some(id), ..WriteOptions::default() };
            let put = Op::PutFor { session, key: own.clone(), value: value.clone() };
            let pending = worker.process.invoke(put);
            let put = client.call::<_, Wrote>("kv.put", &(own, value, options));
            record(put, pending, |put| (Answer::Written { version: put.version.unwrap() }, ())).is_some()
        }
        1 | 6 => {
            let pending = worker.process.invoke(Op::RenewSession { session });
            record(client.call::<_, Renewed>("session.renew", &(id,)), pending, |_| (Answer::Done, ())).is_some()
        }
        4 if round.is_multiple_of(2) => {
            state.session = None;
            let pending = worker.process.invoke(Op::CloseSession { session });
            record(client.call::<_, Wrote>("session.close", &(id,)), pending, |_| (Answer::Done, ())).is_some()
        }
        9 => {
            state.session = None;
            wait_for("the end of a silent session", || get(worker, &own).is_some_and(|got| !got.found));
            true
        }
        step => get(worker, &key(step % 3)).is_some(),
    }
}

fn get(worker: &mut Worker<'_>, key: &str) -> Option<Got> {
    let client = worker.next_node();
    let pending = worker.process.invoke(Op::Get { key: key.to_owned() });
    record(client.call::<_, Got>("kv.get", &(key,)), pending, |got| {
        let found = got.value.as_ref().map(|value| Answer::Found { value: shown(value), version: got.version });
        (found.unwrap_or(Answer::Absent), got)
    })
}

/// Records the outcome of a call. An expired session is a definite result, too.
fn record<A, T>(
    result: Result<A, CallError>,
    pending: Pending<'_, '_>,
    of: impl FnOnce(A) -> (Answer, T),
) -> Option<T> {
    match result {
        Ok(result) => {
            let (answer, value) = of(result);
            pending.returned(answer);
            Some(value)
        }
        Err(CallError::Fault(fault)) if fault.code == NO_SESSION.code => {
            pending.returned(Answer::NotHeld);
            None
        }
        Err(error) => {
            record_failure(&error, pending);
            None
        }
    }
}

#[test]
fn sessions_expire_with_their_keys_and_never_early() {
    let mut nodes = Nodes::lab(3);
    let history = work(&mut nodes, session_step);
    let gone = |answer: &Answer| *answer == Answer::NotHeld || *answer == Answer::Absent;
    let all = history.objects().values().flatten();
    assert!(all.filter_map(|operation| operation.answer()).any(gone), "no session has ended");
}
