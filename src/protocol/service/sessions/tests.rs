//! Tests of keys and locks that are bound to a session or a TTL.

use std::assert_matches;

use super::*;
use crate::service::command::Action;
use crate::service::kv::KvChange;
use crate::service::reply::LockStatus;
use crate::service::tests::Node;

const TTL_MS: u64 = 1000;

fn open(node: &mut Node, caller: Option<&str>) -> u64 {
    let reply = node.run(Action::SessionOpen { name: Some("a name"), caller, ttl_ms: TTL_MS });
    assert_eq!(reply, Reply::Opened { at: node.at() });
    node.at().counter
}

fn put(node: &mut Node, key: &str, lease: Lease<'_>) -> Reply {
    node.run(Action::KvPutFor { key, value: "<int>1</int>", version: None, lease, fence: None })
}

fn by_id(id: u64) -> SessionKey<'static> {
    SessionKey { id, caller: None }
}

fn is_no_session(reply: &Reply) -> bool {
    matches!(reply, Reply::Refused(Refusal::NoSession { .. }))
}

fn keys(node: &Node) -> Vec<String> {
    node.services.kv_list("", None, 9).entries.into_iter().map(|(key, _)| key.to_string()).collect()
}

#[test]
pub(crate) fn session_end_removes_its_keys_and_locks_atomically() {
    for is_due in [false, true] {
        let mut node = Node::default();
        let (one, other) = (open(&mut node, None), open(&mut node, None));
        ["a", "b", "stays"].into_iter().for_each(|key| _ = put(&mut node, key, Lease::Session(by_id(one))));
        put(&mut node, "other's", Lease::Session(by_id(other)));
        node.run(Action::KvPut { key: "stays", value: "<int>2</int>", fence: None });
        node.run(Action::KvIncr { key: "a", by: 1, fence: None });
        let take = |name, owner, wait_ms, id| Action::LockTakeFor { name, owner, wait_ms, session: by_id(id) };
        let Reply::Lock { standing: LockStatus::Held { token, .. }, .. } = node.run(take("l", "one", 0, one)) else {
            panic!("it was free");
        };
        node.command(Some(("one again", 1)), 0, take("l", "one", 500, one));
        node.command(Some(("other", 1)), 0, take("l", "other", 500, other));
        node.run(take("m", "other", 0, other));
        node.command(Some(("one", 1)), 0, take("m", "one", 500, one));
        // A renewal with a TTL does not unbind the grant from its session.
        node.run(Action::LockRenew { name: "l", owner: "one", token: Some(token), ttl_ms: Some(1) });
        node.command(None, 400, Action::Expire);
        node.restore_snapshot();
        let rows = node.services.sessions_list(0, 9).entries;
        assert_eq!(
            rows.iter().map(|row| (row.id, row.keys, row.locks)).collect::<Vec<_>>(),
            [(one, 2, 1), (other, 1, 1)]
        );

        let before = node.at().counter;
        node.run(if is_due { Action::SessionExpire { id: one } } else { Action::SessionClose { session: by_id(one) } });
        assert_eq!(keys(&node), ["other's", "stays"]);
        let locks = node.services.locks_list();
        let held: Vec<_> = locks.iter().map(|lock| (&*lock.name, &*lock.owner, lock.queue.len())).collect();
        assert_eq!(held, [("l", "other", 0), ("m", "other", 0)], "its places in queues have ended, too");
        // A watcher gets all deletions in one response, however small its limit.
        let watched = node.services.kv_watch("", before, 1).unwrap();
        let events: Vec<_> = watched.events.iter().map(|(at, event)| (at.counter, &*event.key)).collect();
        assert_eq!(events, [(before + 1, "a"), (before + 1, "b")]);
        assert!(watched.events.iter().all(|(_, event)| event.change == KvChange::Deleted));
        assert_eq!(node.services.kv_watch("", before + 1, 1).unwrap().events, []);
        node.restore_snapshot();
        assert!(is_no_session(&put(&mut node, "a", Lease::Session(by_id(one)))));
        assert!(is_no_session(&node.run(Action::SessionClose { session: by_id(one) })));
        assert!(is_no_session(&node.run(take("n", "one", 0, one))));
    }
}

#[test]
fn session_is_usable_only_by_its_user() {
    let mut node = Node::default();
    let id = open(&mut node, Some("ann"));
    for caller in [None, Some("bob")] {
        let session = SessionKey { id, caller };
        assert!(is_no_session(&put(&mut node, "a", Lease::Session(session))));
        assert!(is_no_session(&node.run(Action::SessionClose { session })));
        assert!(is_no_session(&node.run(Action::LockTakeFor { name: "l", owner: "o", wait_ms: 0, session })));
    }
    let session = SessionKey { id, caller: Some("ann") };
    assert_matches!(put(&mut node, "a", Lease::Session(session)), Reply::Put { .. });
}

#[test]
fn key_ttl_expires_by_log_time() {
    let mut node = Node::default();
    let ends = |node: &mut Node, time_ms| {
        node.command(None, time_ms, Action::Expire);
        node.restore_snapshot();
        keys(node)
    };
    put(&mut node, "short", Lease::Time(100));
    put(&mut node, "long", Lease::Time(200));
    put(&mut node, "stays", Lease::Time(100));
    node.run(Action::KvPut { key: "stays", value: "<int>2</int>", fence: None });
    assert_eq!(node.services.next_deadline(), Some(100));
    assert_eq!(ends(&mut node, 99), ["long", "short", "stays"]);
    assert_eq!(ends(&mut node, 100), ["long", "stays"]);
    assert_eq!(node.services.next_deadline(), Some(200));
    assert_eq!(ends(&mut node, 500), ["stays"]);
    assert_eq!(node.services.next_deadline(), None);
}

#[test]
fn expirations_per_log_entry_and_keys_per_session_are_bounded() {
    let mut node = Node::default();
    let count = Limits::PAGE + 5;
    (0..count).for_each(|key| _ = put(&mut node, &format!("k{key}"), Lease::Time(10)));
    node.command(None, 10, Action::Expire);
    assert_eq!(node.services.keys(), 5);
    assert_eq!(node.services.next_deadline(), Some(10));
    node.command(None, 10, Action::Expire);
    assert_eq!(node.services.keys(), 0);

    let id = open(&mut node, None);
    let full = Refusal::Full { what: Resource::SessionKeys, most: Limits::PAGE as u64 };
    for key in 0..count {
        let reply = put(&mut node, &format!("k{key}"), Lease::Session(by_id(id)));
        assert_eq!(reply == Reply::Refused(full.clone()), key >= Limits::PAGE, "{key}: {reply:?}");
    }
    assert_matches!(put(&mut node, "k1", Lease::Session(by_id(id))), Reply::Put { .. }, "it has that key already");
}
