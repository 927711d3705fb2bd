//! Finds the Request, Grant and Release of centralised mutual exclusion among the log's messages, by their effect on
//! the lock. Each keeps its original description as its `text`.

use std::collections::BTreeMap;

use super::{Lock, NodeState};
use crate::trace::{Event, Facts, Kind, Name};

/// Renames the messages that change the lock. `sends` has the index of each receipt's send.
///
/// A Request or a Release is a forwarded write. The Grant of a free lock is that write's result. The Grant to a waiting
/// client is the commit index from which its node learns that the client holds the lock.
pub(super) fn name_messages(events: &mut [Event], sends: &[Option<usize>]) {
    let (mut locks, mut receipts, mut waiting) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    let (mut forwards, mut results, mut named) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for (at, event) in events.iter().enumerate() {
        let node = event.node;
        match (event.kind, event.name()) {
            (Kind::Receive, Name::LogAccept) => _ = receipts.insert(node, at),
            (Kind::Receive, Name::LogForward) => _ = forwards.insert((event.peer, event.remark()), at),
            (Kind::Send, Name::LogAnswer) => {
                results.extend(forwards.remove(&(event.peer, event.remark())).map(|forward| (node, (forward, at))));
            }
            _ => {}
        }
        let Some((_, NodeState { lock, .. })) = NodeState::in_event(event) else { continue };
        let (result, receipt) = (results.remove(&node), receipts.remove(&node));
        let Some(before) = locks.insert(node, lock.clone()) else { continue };
        let mut name = |at: usize, name, client: &str, token| {
            let about = Facts { value: Some(client.to_owned()), counter: token, ..Facts::default() };
            named.insert(sends[at].unwrap_or(at), (name, about));
        };
        if let Some((forward, result)) = result {
            if let Some(client) = clients(&lock).nth(clients(&before).count()) {
                name(forward, Name::LockRequest, client, None);
                match (&before, &lock) {
                    (None, Some(lock)) => name(result, Name::LockGrant, client, Some(lock.token)),
                    _ => _ = waiting.insert(client.clone(), events[forward].peer),
                }
            } else if let Some(held) = before.filter(|held| lock.is_none_or(|lock| lock.token != held.token)) {
                name(forward, Name::LockRelease, &held.holder, None);
            }
        } else if let Some((receipt, lock)) = receipt.zip(lock.filter(|it| waiting.get(&it.holder) == Some(&node)))
            && before.is_none_or(|held| held.token != lock.token)
        {
            waiting.remove(&lock.holder);
            name(receipt, Name::LockGrant, &lock.holder, Some(lock.token));
        }
    }
    for (at, event) in events.iter_mut().enumerate() {
        if let Some((name, about)) = named.get(&sends[at].unwrap_or(at)) {
            (event.name, event.about) = (Some(name.as_str().to_owned()), about.clone());
        }
    }
}

/// The holder, and then the queue.
fn clients(lock: &Option<Lock>) -> impl Iterator<Item = &String> {
    lock.iter().flat_map(|lock| [&lock.holder].into_iter().chain(&lock.queue))
}
