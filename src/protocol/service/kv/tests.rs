//! Compares the store with a list that is searched linearly.

use proptest::prelude::*;

use super::*;
use crate::service::command::Action;
use crate::service::tests::{Node, check_journal, small};

#[derive(Debug, Clone)]
enum Op {
    Put(String, String),
    Cas(String, u64, String),
    Incr(String, i64),
    Delete(String),
    Limit(KvLimitsChange),
    Snapshot,
}

fn op() -> impl Strategy<Value = Op> {
    let key = || "[ab]{0,2}|abcdefghijklmn";
    let value = || "[a-c]{0,14}";
    prop_oneof![
        4 => (key(), value()).prop_map(|(key, value)| Op::Put(key, value)),
        3 => (key(), 0..6_u64, value()).prop_map(|(key, version, value)| Op::Cas(key, version, value)),
        2 => (key(), -3..9_i64).prop_map(|(key, by)| Op::Incr(key, by)),
        2 => key().prop_map(Op::Delete),
        1 => (prop::option::of(0..4_u64), prop::option::of(1..30_u64), prop::option::of(5..15_u64))
            .prop_map(|(keys, bytes, value_bytes)| Op::Limit(KvLimitsChange { keys, bytes, value_bytes })),
        1 => Just(Op::Snapshot),
    ]
}

/// Limits that are low enough for the tests to reach, and high enough to store a small integer.
const LIMITS: KvLimits = KvLimits { keys: 3, bytes: 24, value_bytes: 13 };

/// A minimal implementation of the store.
#[derive(Debug)]
struct Model {
    limits: KvLimits,
    /// Key, value, version and entry, unordered.
    rows: Vec<(String, String, u64, Position)>,
    /// The versions of deleted keys.
    deleted_versions: Vec<u64>,
    events: Vec<(Position, KvEvent)>,
}

impl Model {
    fn version(&self, key: &str) -> Option<u64> {
        self.rows.iter().find(|row| row.0 == key).map(|row| row.2)
    }

    fn put(&mut self, at: Position, key: &str, value: &str, wanted: Option<u64>) -> Reply {
        let limits = self.limits;
        if key.len() > small().key_bytes {
            let (bytes, most) = (key.len() as u64, small().key_bytes as u64);
            return Reply::Refused(Refusal::TooLarge { what: Resource::Key, bytes, most });
        }
        if key.is_empty() {
            return Reply::Refused(Refusal::BadName { what: Resource::Key });
        }
        if value.len() as u64 > limits.value_bytes {
            let (bytes, most) = (value.len() as u64, limits.value_bytes);
            return Reply::Refused(Refusal::TooLarge { what: Resource::Value, bytes, most });
        }
        let current = self.version(key);
        if let Some(wanted) = wanted.filter(|wanted| *wanted != current.unwrap_or(0)) {
            return Reply::Refused(Refusal::Compare { key: key.into(), wanted, current });
        }
        let others: Vec<_> = self.rows.iter().filter(|row| row.0 != key).cloned().collect();
        let size = |rows: &[(String, String, u64, Position)]| -> usize {
            rows.iter().map(|row| row.0.len() + row.1.len()).sum()
        };
        let bytes = size(&others) + key.len() + value.len();
        if bytes as u64 > limits.bytes && bytes > size(&self.rows) {
            return Reply::Refused(Refusal::Full { what: Resource::KvBytes, most: limits.bytes });
        }
        if current.is_none() && others.len() as u64 + 1 > limits.keys {
            return Reply::Refused(Refusal::Full { what: Resource::Keys, most: limits.keys });
        }
        let version = 1 + current.unwrap_or_else(|| self.deleted_versions.iter().copied().max().unwrap_or(0));
        self.rows = others;
        self.rows.push((key.into(), value.into(), version, at));
        self.events.push((at, KvEvent { key: key.into(), change: KvChange::Put(Value::new(value)), version }));
        Reply::Put { at, version }
    }

    /// Increments a key. Any value that an increment did not write is a string, and is refused.
    fn incr(&mut self, at: Position, key: &str, by: i64) -> Reply {
        let held = self.rows.iter().find(|row| row.0 == key).map(|row| {
            row.1.strip_prefix("<int>").and_then(|text| text.strip_suffix("</int>")).map(|text| text.parse().unwrap())
        });
        let Some(held) = held.unwrap_or(Some(0_i64)) else {
            return Reply::Refused(Refusal::NoSum { key: key.into(), by });
        };
        let value = held + by;
        match self.put(at, key, &format!("<int>{value}</int>"), None) {
            Reply::Put { at, version } => Reply::Counted { at, version, value },
            refused => refused,
        }
    }

    fn delete(&mut self, at: Position, key: &str) -> Reply {
        if key.len() > small().key_bytes {
            let (bytes, most) = (key.len() as u64, small().key_bytes as u64);
            return Reply::Refused(Refusal::TooLarge { what: Resource::Key, bytes, most });
        }
        if key.is_empty() {
            return Reply::Refused(Refusal::BadName { what: Resource::Key });
        }
        let version = self.version(key);
        if let Some(version) = version {
            self.rows.retain(|row| row.0 != key);
            self.deleted_versions.push(version);
            self.events.push((at, KvEvent { key: key.into(), change: KvChange::Deleted, version }));
        }
        Reply::Deleted { at, version }
    }

    fn limit(&mut self, at: Position, change: &KvLimitsChange) -> Reply {
        if change.keys == Some(0) {
            return Reply::Refused(Refusal::BadLimit { what: Resource::Keys, wanted: 0, most: 1_000_000_000 });
        }
        let KvLimits { keys, bytes, value_bytes } = self.limits;
        self.limits = KvLimits {
            keys: change.keys.unwrap_or(keys),
            bytes: change.bytes.unwrap_or(bytes),
            value_bytes: change.value_bytes.unwrap_or(value_bytes),
        };
        Reply::Limited { at }
    }
}

fn hash(node: &Node) -> u64 {
    let mut hash = Xxh64::new(0);
    node.services.state.kv.digest(&mut hash);
    hash.digest()
}

proptest! {
    #[test]
    fn kv_store_matches_model(ops in proptest::collection::vec(op(), 0..40)) {
        let mut node = Node::new(small());
        node.services.state.kv.limits = LIMITS;
        let mut model = Model { limits: LIMITS, rows: vec![], deleted_versions: vec![], events: vec![] };
        // Every (key, version) ever written.
        let mut written = Vec::new();
        for op in ops {
            let (before, unchanged) = (model.events.len(), hash(&node));
            let (got, expected, key) = match op {
                Op::Put(key, value) => {
                    let got = node.run(Action::KvPut { key: &key, value: &value, fence: None });
                    (got, model.put(node.at(), &key, &value, None), key)
                }
                Op::Cas(key, version, value) => {
                    let got = node.run(Action::KvCas { key: &key, version, value: &value, fence: None });
                    (got, model.put(node.at(), &key, &value, Some(version)), key)
                }
                Op::Incr(key, by) => {
                    let got = node.run(Action::KvIncr { key: &key, by, fence: None });
                    (got, model.incr(node.at(), &key, by), key)
                }
                Op::Delete(key) => {
                    let got = node.run(Action::KvDelete { key: &key, fence: None });
                    (got, model.delete(node.at(), &key), key)
                }
                Op::Limit(change) => {
                    let got = node.run(Action::KvLimit { change });
                    (got, model.limit(node.at(), &change), String::new())
                }
                Op::Snapshot => {
                    node.restore_snapshot();
                    continue;
                }
            };
            prop_assert_eq!(&got, &expected);
            prop_assert!(!matches!(got, Reply::Refused(_)) || hash(&node) == unchanged, "{:?} changed something", got);
            prop_assert_eq!(node.services.kv_usage().limits, model.limits);
            prop_assert_eq!(node.services.kv_usage().used.keys, model.rows.len() as u64);
            if let Reply::Put { version, .. } | Reply::Counted { version, .. } = got {
                prop_assert!(!written.contains(&(key.clone(), version)), "{} {} is used twice", key, version);
                written.push((key.clone(), version));
            }
            let noticed = if model.events.len() > before { vec![Notice::Kv { key: key.as_str().into() }] } else { vec![] };
            prop_assert_eq!(&node.notices, &noticed);
            let entry = node.services.kv_get(&key);
            let entry = entry.as_ref().map(|entry| (entry.value.as_str(), entry.version, entry.at));
            let row = model.rows.iter().find(|row| row.0 == key).map(|row| (row.1.as_str(), row.2, row.3));
            prop_assert_eq!(entry, row);
        }
        model.rows.sort();
        for prefix in ["", "a", "b", "ab", "c"] {
            let rows: Vec<_> = model.rows.iter().filter(|row| row.0.starts_with(prefix)).map(|row| row.0.clone()).collect();
            for limit in [1, 2, 100] {
                prop_assert_eq!(&list_all_pages(&node, prefix, limit), &rows);
            }
            let of_prefix = |events: &[(Position, KvEvent)]| -> Vec<_> {
                events.iter().filter(|(_, event)| event.key.starts_with(prefix)).cloned().collect()
            };
            if let Ok(all) = node.services.kv_watch("", node.at().counter.saturating_sub(3), 100) {
                let some = node.services.kv_watch(prefix, node.at().counter.saturating_sub(3), 100).unwrap();
                prop_assert_eq!(some.events, of_prefix(&all.events));
                prop_assert_eq!(some.next, all.next);
            }
        }
        check_journal(&model.events, journal::Event::bytes, &node, |since, limit| node.services.kv_watch("", since, limit));
    }
}

/// All keys, fetched page by page.
fn list_all_pages(node: &Node, prefix: &str, limit: usize) -> Vec<String> {
    let mut keys: Vec<String> = Vec::new();
    loop {
        let page = node.services.kv_list(prefix, keys.last().map(String::as_str), limit);
        assert!(page.entries.len() <= limit);
        keys.extend(page.entries.iter().map(|(key, _)| key.to_string()));
        if !page.more {
            return keys;
        }
    }
}

/// Every page must fit into a message.
#[test]
fn pages_are_bounded_in_bytes() {
    let mut node = Node::default();
    let value = "v".repeat(900 << 10);
    for key in ["a", "b", "c", "d", "e"] {
        node.run(Action::KvPut { key, value: &value, fence: None });
    }
    assert_eq!(node.services.kv_list("", None, 100).entries.len(), 2);
    assert_eq!(node.services.kv_watch("", 0, 100).unwrap().events.len(), 2);
    assert_eq!(list_all_pages(&node, "", 100), ["a", "b", "c", "d", "e"]);
}
