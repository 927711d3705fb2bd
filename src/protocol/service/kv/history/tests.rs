use std::assert_matches;
use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::service::command::Action;
use crate::service::kv::limits::KvLimitsChange;
use crate::service::kv::query::Range;
use crate::service::reply::Reply;
use crate::service::tests::{Node, small};
use crate::service::txn::{Operation, Txn};

fn configure(node: &mut Node, history: HistoryChange) -> Reply {
    node.run(Action::KvHistory { limits: KvLimitsChange::default(), history })
}

const fn write<'a>(key: &'a str, value: Option<&'a str>) -> Action<'a> {
    match value {
        Some(value) => Action::KvPut { key, value, fence: None },
        None => Action::KvDelete { key, fence: None },
    }
}

const KEYS: [&str; 5] = ["a", "a/b", "a/c", "b", "c"];
const VALUES: [Option<&str>; 4] = [None, Some("1"), Some("two"), Some("1")];

type State = BTreeMap<String, (String, u64)>;

fn now(node: &Node) -> State {
    let rows = node.services.kv_list("", None, 100).entries.into_iter();
    rows.map(|(key, entry)| (key.to_string(), (entry.value.to_string(), entry.version))).collect()
}

fn state_at(node: &Node, revision: u64) -> Result<State, Refusal> {
    let page = node.services.kv_list_at(&Range::default(), None, revision, 100)?;
    Ok(page
        .entries
        .into_iter()
        .map(|(key, entry)| (key.to_string(), (entry.value.to_string(), entry.version)))
        .collect())
}

/// Checks that the node reads these states at all retained revisions, and refuses earlier ones.
fn check_states(node: &Node, states: &[State]) {
    let oldest = node.services.kv_history_usage().unwrap().oldest;
    for (revision, state) in (0..).zip(states) {
        if revision < oldest {
            assert_eq!(state_at(node, revision), Err(Refusal::Compacted { revision, oldest }));
            continue;
        }
        assert_eq!(state_at(node, revision).as_ref(), Ok(state), "revision {revision}");
        for key in KEYS {
            let entry = node.services.kv_get_at(key, revision).unwrap();
            let entry = entry.map(|entry| (entry.value.to_string(), entry.version));
            assert_eq!(entry.as_ref(), state.get(key), "{key} at {revision}");
        }
        for (prefix, from, until) in [("a", None, None), ("", Some("a/c"), None), ("a/", None, Some("a/c"))] {
            let range = Range { prefix, from, until };
            let is_in = |key: &str| {
                key.starts_with(prefix) && from.is_none_or(|from| key >= from) && until.is_none_or(|until| key < until)
            };
            let mut wanted: Vec<&str> = state.keys().map(String::as_str).filter(|key| is_in(key)).collect();
            assert_eq!(node.services.kv_count(&range, None, revision), Ok(wanted.len() as u64));
            let paged = |newest: bool| {
                let mut keys: Vec<String> = Vec::new();
                loop {
                    let after = keys.last().map(String::as_str);
                    let page = if newest {
                        node.services.kv_newest(&range, after, revision, 1).unwrap()
                    } else {
                        node.services.kv_list_at(&range, after, revision, 1).unwrap()
                    };
                    keys.extend(page.entries.iter().map(|(key, _)| key.to_string()));
                    if !page.more {
                        return keys;
                    }
                }
            };
            assert_eq!(paged(false), wanted);
            wanted.sort_by_key(|key| {
                let entry = node.services.kv_get_at(key, revision).unwrap().unwrap();
                (std::cmp::Reverse(entry.at.counter), *key)
            });
            assert_eq!(paged(true), wanted);
        }
    }
}

/// Checks that replaying the changes after any revision gives the current state. Also checks that every change reports
/// the correct previous state.
fn check_changes(node: &Node, states: &[State]) {
    let oldest = node.services.kv_history_usage().unwrap().oldest;
    let applied = node.at().counter;
    for since in oldest..=applied {
        for limit in [1, 100] {
            let (mut state, mut next) = (states[since as usize].clone(), since);
            while next < applied {
                let watched = node.services.kv_changes(&[String::new()], next, limit, true).unwrap();
                assert!(watched.next > next);
                next = watched.next;
                for (_, KvSeen { event, before }) in watched.events {
                    let had = state.remove(&*event.key);
                    let before = before.map(|before| (before.value.unwrap().to_string(), before.version));
                    assert_eq!(before, had);
                    if let KvChange::Put(value) = event.change {
                        state.insert(event.key.to_string(), (value.to_string(), event.version));
                    }
                }
            }
            assert_eq!(state, states[applied as usize]);
        }
    }
}

proptest! {
    /// The history reproduces earlier states, even after a snapshot, and refuses compacted ones.
    #[test]
    fn historical_reads_match_recorded_states(
        changes in prop::collection::vec((0..5_usize, 0..4_usize, 0..8_u8), 1..40), begins in 0..20_usize,
        bytes in prop::option::of(0..8_u64),
    ) {
        let mut node = Node::default();
        let mut states = vec![State::new()];
        for (number, (key, value, how)) in changes.into_iter().enumerate() {
            if number == begins {
                configure(&mut node, HistoryChange { history_bytes: bytes.map(|rows| rows * CHANGE_OVERHEAD + 1), ..HistoryChange::default() });
                states.push(now(&node));
            }
            let action = write(KEYS[key], VALUES[value]);
            match how {
                0 if node.services.keeps_history() => {
                    configure(&mut node, HistoryChange { compact: Some(number as u64 / 2), ..HistoryChange::default() });
                }
                1 | 2 => {
                    // One transaction changes the same key twice, and changes another key in between.
                    let other = write(KEYS[(key + 1) % 5], VALUES[(value + 1) % 4]);
                    let then = [action, other, write(KEYS[key], VALUES[(value + 2) % 4])].map(Operation::Write).to_vec();
                    let body = Txn { then, ..Txn::default() }.encode();
                    node.run(Action::Txn { body: &body, fence: None });
                }
                _ => _ = node.run(action),
            }
            states.push(now(&node));
            if how == 3 {
                node.restore_snapshot();
            }
        }
        if node.services.keeps_history() {
            check_states(&node, &states);
            check_changes(&node, &states);
        }
    }
}

#[test]
fn compacted_revisions_are_refused() {
    let mut node = Node::default();
    for value in ["1", "2", "3", "4"] {
        node.run(write("a", Some(value)));
    }
    assert_eq!(node.services.kv_get_at("a", 2), Err(Refusal::NoHistory));
    configure(&mut node, HistoryChange { compact: Some(2), ..HistoryChange::default() });
    assert_eq!(node.services.kv_get_at("a", 1), Err(Refusal::Compacted { revision: 1, oldest: 2 }));
    assert_eq!(node.services.kv_get_at("a", 2).unwrap().unwrap().value.as_str(), "2");
    assert_eq!(node.services.kv_get_at("a", 6), Err(Refusal::NotYet { revision: 6, newest: 5 }));
    let forgotten = node.services.kv_changes(&[String::new()], 1, 10, false).unwrap_err();
    assert_eq!(forgotten, Refusal::Forgotten { since: 1, oldest: 2 });
    assert_eq!(node.services.kv_watch("", 2, 10).unwrap().events.len(), 2);
    let ahead = configure(&mut node, HistoryChange { compact: Some(7), ..HistoryChange::default() });
    assert_eq!(ahead, Reply::Refused(Refusal::NotYet { revision: 7, newest: 6 }));
    for history_ms in [0, MAX_MS + 1] {
        let refused = configure(&mut node, HistoryChange { history_ms: Some(history_ms), ..HistoryChange::default() });
        assert_matches!(refused, Reply::Refused(Refusal::BadLimit { .. }));
    }
}

#[test]
fn changes_are_compacted_by_log_time() {
    let mut node = Node::default();
    configure(&mut node, HistoryChange { history_ms: Some(100), ..HistoryChange::default() });
    for (time_ms, value) in [(0, "1"), (50, "2"), (100, "3"), (149, "4")] {
        node.command(None, time_ms, write("a", Some(value)));
    }
    let oldest = |node: &Node| node.services.kv_history_usage().unwrap().oldest;
    assert_eq!(oldest(&node), 2, "the change of entry 2 was made more than 100 ms ago");
    node.command(None, 1000, Action::Expire);
    assert_eq!((oldest(&node), node.services.kv_history_usage().unwrap().bytes), (5, 0));
    assert_eq!(node.services.kv_get_at("a", 5).unwrap().unwrap().value.as_str(), "4");
    let changes = |node: &Node, through| node.services.kv_history("a", through, 10).entries.len();
    assert_eq!(changes(&node, 100), 0);
    node.run(write("a", None));
    node.run(write("a", Some("5")));
    assert_eq!((changes(&node, 100), changes(&node, 7)), (2, 1));
}

/// If history is enabled later, it starts with the journal's events. These do not always record the state that they
/// replaced, so earlier revisions cannot be read.
#[test]
pub(crate) fn revisions_from_before_history_was_enabled_are_refused() {
    let mut node = Node::new(small());
    for value in ["1", "2", "3", "4", "5", "6", "7", "8"] {
        node.run(write("a", Some(value)));
    }
    configure(&mut node, HistoryChange::default());
    assert_eq!(node.services.kv_get_at("a", 8), Err(Refusal::Compacted { revision: 8, oldest: 9 }));
    assert_eq!(node.services.kv_get_at("a", 9).unwrap().unwrap().value.as_str(), "8");
    let changes = |with_values| node.services.kv_changes(&[String::new()], 3, 10, with_values);
    assert_eq!(changes(false).unwrap().events.len(), 5);
    assert_eq!(changes(true), Err(Refusal::Forgotten { since: 3, oldest: 9 }));
}

/// The next page starts before the last returned entry, so a page must never split an entry.
#[test]
fn key_history_pages_never_split_an_entry() {
    let mut node = Node::default();
    configure(&mut node, HistoryChange::default());
    for _ in 0..3 {
        let then = ["1", "2", "3"].map(|value| Operation::Write(write("a", Some(value)))).to_vec();
        let body = Txn { then, ..Txn::default() }.encode();
        node.run(Action::Txn { body: &body, fence: None });
    }
    let (mut versions, mut through) = (Vec::new(), u64::MAX);
    loop {
        let page = node.services.kv_history("a", through, 2);
        versions.extend(page.entries.iter().map(|(_, seen)| seen.event.version));
        let Some((last, _)) = page.entries.last().filter(|_| page.more) else { break };
        through = last.counter - 1;
    }
    assert_eq!(versions, [9, 8, 7, 6, 5, 4, 3, 2, 1]);
}

#[test]
pub(crate) fn snapshot_keeps_history_of_deleted_key() {
    let mut node = Node::default();
    configure(&mut node, HistoryChange::default());
    node.run(write("a", Some("1")));
    node.run(write("a", None));
    node.restore_snapshot();
    let before = node.at().counter - 1;
    assert_eq!(state_at(&node, before), Ok([("a".to_owned(), ("1".to_owned(), 1))].into()));
}

/// The state keeps its old command version as long as history is off, because version 6 adds key history.
#[test]
fn state_keeps_old_version_until_history_starts() {
    let mut node = Node::default();
    node.run(write("a", Some("1")));
    assert!(!node.services.keeps_history() && node.services.version() == 0);
    configure(&mut node, HistoryChange::default());
    assert!(node.services.keeps_history() && node.services.version() == 3);
    assert_eq!(node.services.kv_history("a", 2, 10).entries.len(), 1, "it begins with the watchers' changes");
}

#[test]
fn a_walk_ends_at_an_entry_whose_first_change_is_missing() {
    let (mut history, at) = (History::default(), Position { epoch: 1, counter: 5 });
    let before = KvEntry { value: Value::new("1"), version: 1, at };
    history.push(at, KvEvent { key: "a".into(), change: KvChange::Deleted, version: 1 }, Some(before));
    assert!(history.at("a", None, 4).is_none());
    assert_eq!(history.changes_of_key("a", None, 5).take(2).count(), 1);
}
