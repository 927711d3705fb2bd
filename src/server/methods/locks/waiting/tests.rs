//! Tests of the results that a waiting client gets.

use synod_api::locks::{Acquire, LockOptions};
use synod_api::types::NodeId;
use synod_protocol::service::command::{Command, RequestKey};

use super::*;
use crate::methods::Method as _;

const NAME: &str = "press";
const MS: u64 = 1000;

fn at(counter: u64) -> Position {
    Position { epoch: 1, counter }
}

/// Creates services and applies each action as one log entry. The entries start at index 1 and are a millisecond apart.
fn services<'a>(actions: impl IntoIterator<Item = Action<'a>>) -> Services {
    let mut services = Services::default();
    for (counter, action) in (1..).zip(actions) {
        // Each owner acts as a separate client, with its own request IDs.
        let request = match action {
            Action::LockTake { owner, .. } => Some(RequestKey { client: owner, sequence: counter }),
            _ => None,
        };
        let command = Command { request, time_ms: counter, author: 1, action };
        let reply = services.apply(at(counter), &command.encode(), &mut Vec::new());
        assert!(!matches!(reply, Reply::Refused(_)), "{reply:?}");
    }
    services
}

fn acquire(owner: &str, wait_ms: u64) -> Action<'_> {
    Action::LockTake { name: NAME, owner, ttl_ms: MS, wait_ms, token: None }
}

fn release(owner: &str) -> Action<'_> {
    Action::LockRelease { name: NAME, owner, token: None }
}

/// The waiting request of the owner `bob`, which the log entry at index `counter` put into the queue.
fn bob(counter: u64, position: u64) -> Queued {
    Queued { at: at(counter), position, name: NAME.to_owned(), request: format!("bob/{counter}") }
}

fn waits(position: u64) -> LockAnswer {
    LockAnswer { position: Some(position), ..LockAnswer::default() }
}

fn not_granted() -> Option<LockAnswer> {
    Some(LockAnswer::default())
}

#[test]
fn waiter_gets_token_when_lock_is_granted() {
    let waiting = [acquire("eve", 0), acquire("bob", MS)];
    assert_eq!(wait_result(&services(waiting), &bob(2, 1), false), None, "while eve has it");
    let granted = services(waiting.into_iter().chain([release("eve")]));
    let answer = wait_result(&granted, &bob(2, 1), false).unwrap();
    let token = granted.locks_list()[0].token;
    assert_eq!(answer, LockAnswer { granted: true, token: Some(token), ..LockAnswer::default() });
}

#[test]
fn timed_out_waiter_gets_current_queue_position() {
    let waiting = [acquire("eve", 0), acquire("ann", MS), acquire("bob", MS)];
    assert_eq!(wait_result(&services(waiting), &bob(3, 2), true), Some(waits(2)));
    let moved_up = services(waiting.into_iter().chain([release("ann")]));
    assert_eq!(wait_result(&moved_up, &bob(3, 2), false), None);
    assert_eq!(wait_result(&moved_up, &bob(3, 2), true), Some(waits(1)));
}

#[test]
fn dequeued_waiter_gets_result_immediately() {
    let queue = [acquire("eve", 0), acquire("bob", MS)];
    let left = services(queue.into_iter().chain([release("bob")]));
    assert_eq!(wait_result(&left, &bob(2, 1), false), not_granted(), "bob left the queue");
    let nobody = services(queue.into_iter().chain([release("bob"), release("eve")]));
    assert_eq!(wait_result(&nobody, &bob(2, 1), false), not_granted(), "nobody has the lock any more");
    // A call waits in the queue no longer than it asked for, in log time.
    let later = services([acquire("eve", 0), acquire("bob", 1), Action::Expire, Action::Expire]);
    assert_eq!(wait_result(&later, &bob(2, 1), false), not_granted(), "the time is over");
}

/// A node may lag behind the responding leader. Its state is then from before the wait began, and may show an earlier
/// grant of the same owner, whose token must not be used any more.
#[test]
fn lagging_node_does_not_report_stale_grant() {
    let behind = services([acquire("bob", 0)]);
    assert_eq!(wait_result(&behind, &bob(4, 1), false), None);
    assert_eq!(wait_result(&behind, &bob(4, 1), true), Some(waits(1)));
    let there = services([acquire("bob", 0), release("bob"), acquire("eve", 0), acquire("bob", MS), release("eve")]);
    let answer = wait_result(&there, &bob(4, 1), false).unwrap();
    assert!(answer.granted && answer.token > Some(behind.locks_list()[0].token), "{answer:?}");
    assert_eq!(wait_result(&services([]), &bob(1, 1), false), None, "an empty lagging state does not end the wait");
}

/// The limit applies to the requested wait, although a single call waits for at most a minute.
#[test]
fn wait_beyond_lock_time_limit_is_refused() {
    let most = Limits::default().lock_ms;
    let (id, address) = (NodeId::new(1).unwrap(), "127.0.0.1:1".parse().unwrap());
    let node_info = NodeInfo { id, process: 1, address, lab: false };
    for (wait_ms, is_taken) in [(most, true), (most + 1, false)] {
        let (name, owner, options) = (NAME.to_owned(), "bob".to_owned(), LockOptions::default());
        let call = Acquire { name, owner, ttl_ms: MS, wait_ms: Some(wait_ms), options };
        assert_eq!(call.start(&node_info, &Caller::default()).is_ok(), is_taken, "{wait_ms}");
    }
}

#[test]
fn lagging_node_does_not_report_an_empty_queue_after_a_lease() {
    let id = NodeId::new(1).unwrap();
    let options = synod_protocol::host::Options { strong: Some(Default::default()), ..Default::default() };
    let host = Host::new(id, synod_protocol::quorum::Members::new([id]).unwrap(), options, Default::default(), 1);
    let node_info = NodeInfo { id, process: 1, address: ([127, 0, 0, 1], 1).into(), lab: false };
    let wanted = LockRequest { name: "q".to_owned(), owner: "me".to_owned(), ttl_ms: 1000, share: Share::Items };
    let call = Waiting { node_info, wanted, ticks: 0, requester: Requester::Client("me/1".to_owned()), rules: None };
    let Plan::Watch { mut watcher, .. } = call.wait(Position { epoch: 1, counter: 5 }, None) else { panic!() };
    assert!(watcher.check(&host, false).is_none());
    let Some(Plan::Beside(_, answer)) = watcher.check(&host, true) else { panic!("no fault") };
    assert!(matches!(*answer, Plan::Answer(Err(fault)) if fault.code == UNKNOWN.code));
}
