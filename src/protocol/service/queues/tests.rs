//! Delivery and redelivery of items; `locks::tests::shares` compares queues with a model.

use std::assert_matches;

use crate::service::command::{Action, Fence, Lease, SessionKey};
use crate::service::locks::Share;
use crate::service::reply::{LockStatus, Refusal, Reply, Resource};
use crate::service::tests::{Node, small};

const TTL_MS: u64 = 100;

fn put(node: &mut Node, value: &str) -> u64 {
    let reply = node.run(Action::QueuePut { name: "q", value, fence: None });
    assert_eq!(reply, Reply::Opened { at: node.at() });
    node.at().counter
}

/// Takes an item without waiting; returns its ID, the token, and its delivery count.
fn take(node: &mut Node, owner: &str, lease: Lease<'_>) -> Option<(u64, u64, u64)> {
    match node.run(Action::LockShare { name: "q", owner, wait_ms: 0, lease, share: Share::Items }) {
        Reply::Lock { standing: LockStatus::Held { token, .. }, .. } => {
            let (id, item) = node.services.queue_taken(token).unwrap();
            Some((id, token, item.deliveries))
        }
        _ => None,
    }
}

fn acknowledge(node: &mut Node, token: u64) -> Reply {
    node.run(Action::QueueAck { name: "q", token })
}

#[test]
fn item_is_redelivered_in_order_until_acknowledged() {
    let mut node = Node::default();
    let ids = ["1", "2", "3"].map(|value| put(&mut node, value));
    let Reply::Opened { at } = node.run(Action::SessionOpen { name: None, caller: None, ttl_ms: TTL_MS }) else {
        panic!("there is room for a session");
    };
    let session = SessionKey { id: at.counter, caller: None };
    assert_eq!(take(&mut node, "a", Lease::Time(TTL_MS)), Some((ids[0], 1, 1)));
    assert_eq!(take(&mut node, "a", Lease::Session(session)), Some((ids[1], 2, 1)), "each call takes another one");
    assert_eq!(take(&mut node, "b", Lease::Time(5 * TTL_MS)), Some((ids[2], 3, 1)));
    assert_eq!(take(&mut node, "c", Lease::Time(TTL_MS)), None);
    node.restore_snapshot();
    // The second item is redelivered when its session ends, and then the first when its TTL expires.
    node.run(Action::SessionClose { session });
    assert_eq!(take(&mut node, "c", Lease::Time(5 * TTL_MS)), Some((ids[1], 4, 2)));
    node.command(None, TTL_MS, Action::Expire);
    assert_eq!(take(&mut node, "c", Lease::Time(5 * TTL_MS)), Some((ids[0], 5, 2)));
    // A client whose lease has ended can neither acknowledge the item nor write.
    for token in [1, 2, 9] {
        assert_eq!(acknowledge(&mut node, token), Reply::Refused(Refusal::NotTaken { name: "q".into(), token }));
    }
    let write = |token| Action::KvPut { key: "k", value: "v", fence: Some(Fence { token, lock: Some("q") }) };
    assert_matches!(node.run(write(1)), Reply::Refused(Refusal::TokenOld { newest: Some(5), .. }));
    assert_matches!(node.run(write(5)), Reply::Put { .. });
    for token in [5, 3] {
        assert_eq!(acknowledge(&mut node, token), Reply::Released { at: node.at() });
    }
    node.run(Action::LockRelease { name: "q", owner: "c", token: Some(4) });
    let left = node.services.queue_list("q", 0, 9).entries;
    assert_eq!(node.services.queue_names("", 9).entries, [("q".into(), left.len() as u64)]);
    assert_eq!(node.services.queue_names("q", 9).entries, []);
    assert_eq!(
        left.iter().map(|(id, item)| (*id, item.token, item.deliveries)).collect::<Vec<_>>(),
        [(ids[1], None, 2)]
    );
    assert_eq!(node.services.queue_list("q", ids[1], 9).entries, []);
}

#[test]
fn queues_are_bounded() {
    let mut node = Node::new(small());
    let full = |what, most| Reply::Refused(Refusal::Full { what, most });
    let mut add = |name, value| node.run(Action::QueuePut { name, value, fence: None });
    assert_matches!(add("q", "12345678"), Reply::Opened { .. });
    assert_matches!(add("r", "12345678"), Reply::Opened { .. });
    assert_eq!(add("q", "123456"), full(Resource::ItemsBytes, 24));
    assert_matches!(add("q", "12345"), Reply::Opened { .. });
    assert_eq!(add("q", ""), full(Resource::Items, 3));
    node.restore_snapshot();
    let (_, token, _) = take(&mut node, "a", Lease::Time(TTL_MS)).unwrap();
    acknowledge(&mut node, token);
    put(&mut node, "12345678");
}
