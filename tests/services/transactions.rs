//! Transactions and key history on processes: bank transfers while leaders are lost.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use synod::api::{
    CompareRow, EventRow, Got, KeyHistory, KeyOptions, Listed, OperationRow, Revision, TxnAnswer, WatchOptions,
    Watched, WriteOptions, Wrote,
};
use synod::protocol::faults::FORGOTTEN;
use synod::protocol::types::Value;
use synod::protocol::values::shown;
use synod::rpc::client::Client;

use crate::cluster::replicated_log::failover::lose_leaders;
use crate::cluster::replicated_log::impatient_client;
use crate::support::load::StopOnDrop;
use crate::support::nodes::{Nodes, call_any, fault};
use crate::support::wait_for_more;

const ACCOUNTS: usize = 4;
const START: i64 = 100;

fn account(number: usize) -> String {
    format!("account/{}", number % ACCOUNTS)
}

fn number_of(value: &Value) -> i64 {
    shown(value).parse().unwrap()
}

fn put(key: &str, number: i64) -> OperationRow {
    let value = Value::new(&format!("<int>{number}</int>"));
    OperationRow { put: Some(key.to_owned()), value: Some(value), ..OperationRow::default() }
}

/// Moves money between two accounts unless another client has changed them meanwhile. Returns whether it did.
fn transfer(clients: &[Client], name: usize, sequence: usize) -> bool {
    let keys = [account(name + sequence), account(name + sequence + 1 + sequence % (ACCOUNTS - 1))];
    let had = keys.each_ref().map(|key| call_any::<Got>(clients, "kv.get", &(key,)));
    let compare: Vec<CompareRow> = keys
        .iter()
        .zip(&had)
        .map(|(key, got)| CompareRow { key: Some(key.clone()), version: got.version, ..CompareRow::default() })
        .collect();
    let [from, to] = had.map(|got| number_of(&got.value.unwrap()));
    let then = vec![put(&keys[0], from - 7), put(&keys[1], to + 7)];
    let none: Vec<OperationRow> = Vec::new();
    let request = Some(format!("bank-{name}/{sequence}"));
    let options = WriteOptions { request, deadline_ms: Some(3000), ..WriteOptions::default() };
    call_any::<TxnAnswer>(clients, "kv.txn", &(compare, then, none, options)).succeeded
}

/// The changes after revision `since`, fetched from all nodes in turn.
fn watch(clients: &[Client], since: u64, last: u64) -> Vec<EventRow> {
    let (mut seen, mut since) = (Vec::new(), since);
    let options = WatchOptions { prev: Some(true), ..WatchOptions::default() };
    while since < last {
        let watched: Watched = call_any(clients, "kv.watch", &("account/", since, 100, &options));
        assert!(watched.next >= since);
        seen.extend(watched.events);
        since = watched.next;
    }
    seen
}

/// A cluster that never ran an earlier release need not query its members' features.
#[test]
fn the_first_transaction_of_a_new_cluster_needs_only_a_majority() {
    for has_keys in [false, true] {
        let mut nodes = Nodes::lab(3);
        let clients: Vec<Client> = nodes.all().map(|node| impatient_client(&nodes, node)).collect();
        // All nodes must be voting before one is killed.
        clients.chunks(1).for_each(|one| _ = call_any::<Got>(one, "kv.get", &("a",)));
        if has_keys {
            let _: Wrote = call_any(&clients, "kv.put", &("a", 1));
        }
        let last = nodes.all().last().unwrap();
        nodes.kill(last);
        let done: TxnAnswer = call_any(&clients[..2], "kv.txn", &(Vec::<CompareRow>::new(), [put("a", 2)]));
        assert!(done.succeeded);
    }
}

#[test]
fn no_client_sees_a_part_of_a_transaction_while_leaders_are_lost() {
    let mut nodes = Nodes::lab(3);
    let clients: Vec<Client> = nodes.all().map(|node| impatient_client(&nodes, node)).collect();
    let then: Vec<OperationRow> = (0..ACCOUNTS).map(|number| put(&account(number), START)).collect();
    let none: Vec<CompareRow> = Vec::new();
    let opened: TxnAnswer = call_any(&clients, "kv.txn", &(none, then));
    // The key history starts with the first call that requests it.
    let _: KeyHistory = call_any(&clients, "kv.history", &(account(0),));
    let (over, moved) = (AtomicBool::new(false), AtomicUsize::new(0));
    thread::scope(|scope| {
        for name in 0..3 {
            let (clients, over, moved) = (&clients, &over, &moved);
            scope.spawn(move || {
                for sequence in 1.. {
                    if over.load(Ordering::Relaxed) {
                        return;
                    }
                    _ = moved.fetch_add(transfer(clients, name, sequence).into(), Ordering::Relaxed);
                }
            });
        }
        let _over = StopOnDrop(&over);
        lose_leaders(&mut nodes, |_| {
            wait_for_more("transfers", 10, &moved);
            let options = KeyOptions { at: Some(Revision::Now), ..KeyOptions::default() };
            let listed: Listed = call_any(&clients, "kv.list", &("account/", options));
            let sum: i64 = listed.entries.iter().map(|row| number_of(&row.value)).sum();
            assert_eq!(sum, START * ACCOUNTS as i64, "{listed:?}");
        });
    });

    // Replaying all changes gives the final state; each continues from the previous value, and none is missing.
    let last: Wrote = call_any(&clients, "kv.put", &("account/end", 0));
    let mut state: BTreeMap<String, i64> = (0..ACCOUNTS).map(|number| (account(number), START)).collect();
    let (mut counter, mut changes) = (0, 0);
    for event in watch(&clients, opened.counter, last.counter) {
        if event.counter != counter {
            assert_eq!(state.values().sum::<i64>(), START * ACCOUNTS as i64, "after {counter}");
            counter = event.counter;
        }
        let value = number_of(&event.value.unwrap());
        let before = event.previous.map(|previous| number_of(&previous.value.unwrap()));
        assert_eq!(state.insert(event.key, value), before);
        changes += 1;
    }
    assert_eq!(changes, 2 * moved.load(Ordering::Relaxed) + 1);
    for (key, value) in state {
        let options = KeyOptions { at: Some(Revision::At(last.counter)), ..KeyOptions::default() };
        let got: Got = call_any(&clients, "kv.get", &(key, options));
        assert_eq!(got.value.map(|value| number_of(&value)), Some(value));
    }
}

#[test]
fn all_nodes_refuse_reads_at_a_compacted_revision() {
    let nodes = Nodes::production(3);
    let clients: Vec<Client> = nodes.all().map(|node| nodes.client(node).clone()).collect();
    let revisions: Vec<u64> =
        (0..3).map(|value| call_any::<Wrote>(&clients, "kv.put", &("k", value)).counter).collect();
    let at = |revision: u64| KeyOptions { at: Some(Revision::At(revision)), ..KeyOptions::default() };
    for (value, revision) in (0..).zip(&revisions) {
        let got: Got = nodes.call(0, "kv.get", &("k", at(*revision)));
        assert_eq!(got.value.map(|value| number_of(&value)), Some(value));
    }
    let _: Wrote = nodes.call(1, "kv.compact", &(revisions[1],));
    for client in &clients {
        let refused = fault(client.call::<_, Got>("kv.get", &("k", at(revisions[0]))));
        assert!(refused.code == FORGOTTEN.code && refused.string.contains(&revisions[1].to_string()), "{refused}");
        assert!(client.call::<_, Got>("kv.get", &("k", at(revisions[1]))).is_ok());
    }
}
