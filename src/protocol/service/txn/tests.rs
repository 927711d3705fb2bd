use std::assert_matches;

use proptest::prelude::*;

use super::*;
use crate::service::board::Post;
use crate::service::command::{Lease, version};
use crate::service::files::FileText;
use crate::service::kv::KvEntry;
use crate::service::kv::expiry::Lifetime;
use crate::service::kv::limits::KvLimitsChange;
use crate::service::reply::Position;
use crate::service::tests::{Node, small};
use crate::values::MAX_VALUE_BYTES;

fn run(node: &mut Node, compare: &[Comparison<'_>], then: &[Operation<'_>], otherwise: &[Operation<'_>]) -> Reply {
    let txn = Txn { compare: compare.to_vec(), then: then.to_vec(), otherwise: otherwise.to_vec() };
    node.run(txn.action(&txn.encode(), None))
}

const fn put_for<'a>(key: &'a str, value: &'a str, lease: Lease<'a>) -> Operation<'a> {
    Operation::Write(Action::KvPutFor { key, value, version: None, lease, fence: None })
}

/// The session that the first entry of a log opens.
const SESSION: SessionKey<'static> = SessionKey { id: 1, caller: None };

const fn put<'a>(key: &'a str, value: &'a str) -> Operation<'a> {
    Operation::Write(Action::KvPut { key, value, fence: None })
}

/// The operations that a transaction may have, from a small set of names.
fn operation() -> impl Strategy<Value = (u8, u8, i64)> {
    (0..11_u8, 0..4_u8, -2..12_i64)
}

/// The operation of this kind, with the arguments that it needs.
fn build_operation(kind: u8, name: &'static str, value: &'static str, by: i64) -> Operation<'static> {
    Operation::Write(match kind {
        0 | 1 => Action::KvPut { key: name, value, fence: None },
        2 => Action::KvDelete { key: name, fence: None },
        3 => Action::KvIncr { key: name, by, fence: None },
        4 => Action::FileAppend { name, text: value, fence: None },
        5 => Action::BoardPost { text: value },
        6 => return put_for(name, value, Lease::Session(SESSION)),
        7 => return put_for(name, value, Lease::Time(by.unsigned_abs())),
        8 => Action::KvDeletePrefix { prefix: name, fence: None },
        9 => Action::KvUpdate { key: name, value, version: None, fence: None },
        _ => return Operation::Get { key: name },
    })
}

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const VALUES: [&str; 4] = ["x", "<int>4</int>", "", "a longer text"];

/// Keys with their values, versions and lifetimes; posts; and files.
type Content = (Vec<(String, String, u64, Option<Lifetime>)>, Vec<Post>, Vec<FileText>);

/// All data that clients can read, without log positions.
fn content(node: &Node) -> Content {
    let services = &node.services;
    let keys = services.kv_list("", None, 100).entries.into_iter();
    let row = |(key, entry): (std::sync::Arc<str>, KvEntry)| {
        (key.to_string(), entry.value.to_string(), entry.version, services.kv_life(&key))
    };
    let posts = services.board_list(0, 100).entries.into_iter();
    let files = services.files_list().into_iter().map(|(name, _)| services.file_read(&name).unwrap());
    let at = Position::default();
    let bare = |mut file: FileText| {
        (file.info.created, file.info.changed) = (at, at);
        file
    };
    (keys.map(row).collect(), posts.map(|(_, post)| Post { at, ..post }).collect(), files.map(bare).collect())
}

proptest! {
    /// A transaction has the same effect as its operations applied in order. If any operation is refused, the
    /// transaction has no effect.
    #[test]
    fn transaction_applies_all_operations_or_none(
        before in prop::collection::vec(operation(), 0..6), generated in prop::collection::vec(operation(), 0..6),
        (keys, bytes) in (1..6_u64, 4..60_u64), has_session in prop::bool::weighted(0.8),
    ) {
        let mut node = Node::new(small());
        if has_session {
            node.run(Action::SessionOpen { name: None, caller: None, ttl_ms: 50 });
        }
        let change = KvLimitsChange { keys: Some(keys), bytes: Some(bytes), value_bytes: Some(12) };
        node.run(Action::KvLimit { change });
        node.run(Action::FileCreate { name: "a", fence: None });
        let built = |(kind, name, by): &(u8, u8, i64)| {
            build_operation(*kind, NAMES[usize::from(*name)], VALUES[by.rem_euclid(4) as usize], *by)
        };
        for operation in before.iter().map(built) {
            if let Operation::Write(action) = operation {
                node.run(action);
            }
        }
        let operations: Vec<Operation<'_>> = generated.iter().map(built).collect();
        let (unchanged, mut single) = (content(&node), node.clone());
        let replies = operations.iter().map(|operation| match operation {
            Operation::Get { key } => Reply::Got { entry: single.services.kv_get(key) },
            Operation::Write(action) => single.run(*action),
        });
        let replies: Vec<Reply> = replies.collect();
        let refusals: Vec<_> = replies.iter().filter(|answer| matches!(answer, Reply::Refused(_))).collect();
        let reply = run(&mut node, &[], &operations, &[]);
        match (refusals.is_empty(), &reply) {
            (false, reply) => {
                // The transaction may report a later operation's refusal, because the stateless checks of all
                // operations run first.
                prop_assert!(refusals.contains(&reply), "{:?} is none of {:?}", reply, refusals);
                prop_assert_eq!(content(&node), unchanged);
                prop_assert!(node.notices.is_empty());
            }
            (true, Reply::Txn { succeeded: true, results, .. }) => {
                prop_assert_eq!(content(&node), content(&single));
                let versions = |replies: &[Reply]| -> Vec<_> {
                    replies.iter().map(|reply| reply.clone().wrote().unwrap()).map(|wrote| (wrote.version, wrote.id)).collect()
                };
                prop_assert_eq!(versions(results), versions(&replies));
            }
            (true, reply) => prop_assert!(false, "{:?}", reply),
        }
        node.restore_snapshot();
    }
}

#[test]
fn comparisons_choose_the_branch() {
    let mut node = Node::default();
    node.run(Action::KvPut { key: "a", value: "1", fence: None });
    let grant = node.run(Action::LockAcquire { name: "l", owner: "o", ttl_ms: 1000, wait_ms: 0 });
    assert_matches!(grant, Reply::Lock { .. });
    let token = node.services.locks_list()[0].token;
    for (comparison, holds) in [
        (Comparison::Value { key: "a", value: "1" }, true),
        (Comparison::Value { key: "a", value: "2" }, false),
        (Comparison::Value { key: "b", value: "" }, false),
        (Comparison::Version { key: "a", version: 1 }, true),
        (Comparison::Version { key: "a", version: 2 }, false),
        (Comparison::Version { key: "b", version: 0 }, true),
        (Comparison::Exists { key: "a", exists: true }, true),
        (Comparison::Exists { key: "b", exists: true }, false),
        (Comparison::Exists { key: "b", exists: false }, true),
        (Comparison::Lock { name: "l", token }, true),
        (Comparison::Lock { name: "l", token: token + 1 }, false),
        (Comparison::Lock { name: "m", token }, false),
    ] {
        // One failed comparison is enough.
        let compare = [Comparison::Exists { key: "a", exists: true }, comparison];
        let reply = run(&mut node, &compare, &[put("then", "")], &[put("otherwise", "")]);
        let Reply::Txn { succeeded, results, .. } = reply else { panic!("{reply:?}") };
        assert_eq!((succeeded, results.len()), (holds, 1), "{comparison:?}");
        let key = |key| node.services.kv_get(key).is_some_and(|entry| entry.at == node.at());
        assert_eq!((key("then"), key("otherwise")), (holds, !holds), "{comparison:?}");
    }
}

/// A put with a TTL or session needs `Action::TxnFor`. Otherwise nodes of different versions would disagree, or the
/// put's session would not be renewed.
#[test]
fn leased_put_needs_a_transaction_action_with_the_same_session() {
    let mut node = Node::default();
    for _ in 0..2 {
        node.run(Action::SessionOpen { name: None, caller: None, ttl_ms: 50 });
    }
    let other = SessionKey { id: 2, ..SESSION };
    let of = |lease| Txn { otherwise: vec![put_for("a", "1", lease)], ..Txn::default() };
    let (timed, bound) = (of(Lease::Time(9)).encode(), of(Lease::Session(SESSION)).encode());
    for (action, is_done) in [
        (Action::Txn { body: &timed, fence: None }, false),
        (Action::Txn { body: &bound, fence: None }, false),
        (Action::TxnFor { body: &bound, session: None, fence: None }, false),
        (Action::TxnFor { body: &bound, session: Some(other), fence: None }, false),
        (of(Lease::Time(9)).action(&timed, None), true),
        (of(Lease::Session(SESSION)).action(&bound, None), true),
    ] {
        let reply = node.run(action);
        assert!(
            if is_done { matches!(reply, Reply::Txn { .. }) } else { reply == Reply::Refused(Refusal::Malformed) },
            "{action:?}: {reply:?}"
        );
    }
    // A newer command version makes the command wait until all members support it.
    let plain = Txn { then: vec![put("a", "1")], ..Txn::default() };
    let command =
        |txn: Txn<'_>| Command { request: None, time_ms: 0, author: 0, action: txn.action(&[], None) }.encode();
    assert_eq!([plain, of(Lease::Time(9))].map(|txn| version(&command(txn))), [3, 5]);
}

#[test]
fn refused_session_put_rolls_back_transaction() {
    let mut node = Node::default();
    node.run(Action::SessionOpen { name: None, caller: None, ttl_ms: 50 });
    for key in 1..Limits::PAGE {
        run(&mut node, &[], &[put_for(&key.to_string(), "", Lease::Session(SESSION))], &[]);
    }
    let (own, foreign) = (Lease::Session(SESSION), Lease::Session(SessionKey { caller: Some("bob"), ..SESSION }));
    for (operations, refusal) in [
        ([put("a", ""), put_for("b", "", foreign)], Refusal::NoSession { id: SESSION.id }),
        (
            [put_for("a", "", own), put_for("b", "", own)],
            Refusal::Full { what: Resource::SessionKeys, most: Limits::PAGE as u64 },
        ),
    ] {
        assert_eq!(run(&mut node, &[], &operations, &[]), Reply::Refused(refusal));
        assert_eq!((node.services.kv_get("a"), node.services.kv_life("a")), (None, None));
    }
}

/// A watcher gets all changes of an entry in one response, whatever the size of its pages, and none twice.
#[test]
pub(crate) fn watch_returns_a_transactions_events_in_one_response() {
    let mut node = Node::default();
    let keys = ["a/1", "b/1", "a/2", "a/3"];
    for round in 0..3 {
        node.run(Action::KvPut { key: "a/0", value: "alone", fence: None });
        let value = round.to_string();
        run(&mut node, &[], &keys.map(|key| put(key, &value)), &[]);
    }
    for (prefix, count) in [("", 15), ("a/", 12), ("b/", 3)] {
        for limit in 1..6 {
            let (mut seen, mut since) = (Vec::new(), 0);
            while since < node.at().counter {
                let watched = node.services.kv_watch(prefix, since, limit).unwrap();
                assert!(watched.next > since);
                let last = watched.events.last().map(|(at, _)| at.counter);
                assert!(last.is_none_or(|last| last <= watched.next));
                seen.extend(watched.events);
                since = watched.next;
            }
            assert_eq!(seen, node.services.kv_watch(prefix, 0, 100).unwrap().events, "{prefix} {limit}");
            assert_eq!(seen.len(), count);
        }
        node.restore_snapshot();
    }
}

#[test]
pub(crate) fn oversized_transactions_are_refused() {
    let mut node = Node::default();
    let large = "v".repeat(MAX_VALUE_BYTES);
    for key in ["a", "b", "c"] {
        node.run(Action::KvPut { key, value: &large, fence: None });
    }
    let get = |key| Operation::Get { key };
    let refused = |reply| if let Reply::Refused(refusal) = reply { refusal } else { panic!("{reply:?}") };
    assert_matches!(run(&mut node, &[], &[get("a"), get("b")], &[]), Reply::Txn { .. });
    let read = refused(run(&mut node, &[], &[put("d", "1"), get("a"), get("b"), get("c")], &[]));
    assert_matches!(read, Refusal::TooLarge { what: Resource::TxnAnswer, .. }, "{read}");
    assert!(node.services.kv_get("d").is_none());
    let many = refused(run(&mut node, &[], &[], &[get("a"); MOST + 1]));
    assert_eq!(many, Refusal::TxnTooLong { count: 129, most: 128 });
    let bytes = refused(run(&mut node, &[], &[put("d", &large), put("e", &large)], &[]));
    assert_matches!(bytes, Refusal::TooLarge { what: Resource::Txn, .. }, "{bytes}");
    assert_matches!(run(&mut node, &[], &[put("d", &large)], &[]), Reply::Txn { .. });
    // No client can send these malformed transactions.
    let nested = Txn::default().encode();
    for action in [Action::Expire, Action::Txn { body: &nested, fence: None }] {
        assert_eq!(refused(run(&mut node, &[], &[Operation::Write(action)], &[])), Refusal::Malformed);
    }
    assert_eq!(refused(node.run(Action::Txn { body: &[1], fence: None })), Refusal::Malformed);
}
