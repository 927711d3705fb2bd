//! Compares the locks with two plain lists: the holders, and the waiters in FIFO order.

use std::assert_matches;

use proptest::prelude::*;

use super::*;
use crate::service::command::{Action, Lease, RequestKey};
use crate::service::reply::{Notice, Outcome};
use crate::service::tests::{Node, small};

pub(crate) mod shares;

const NAMES: [&str; 3] = ["l0", "l1", "l2"];
const OWNERS: [&str; 5] = ["o0", "o1", "o2", "o3", "o4"];

#[derive(Debug, Clone, Copy)]
struct Acquisition {
    name: &'static str,
    owner: &'static str,
    ttl_ms: u64,
    wait_ms: u64,
}

impl Acquisition {
    fn action(self) -> Action<'static> {
        let Self { name, owner, ttl_ms, wait_ms } = self;
        Action::LockAcquire { name, owner, ttl_ms, wait_ms }
    }
}

#[derive(Debug, Clone)]
enum Op {
    Acquire(Acquisition),
    /// Repeats the last acquire of this owner.
    Repeat(&'static str),
    Renew {
        name: &'static str,
        owner: &'static str,
        token: Option<u64>,
        ttl_ms: Option<u64>,
    },
    Release {
        name: &'static str,
        owner: &'static str,
        token: Option<u64>,
    },
    Steal(Acquisition),
    Write {
        token: u64,
        lock: Option<&'static str>,
    },
    Expire,
    Snapshot,
}

fn op() -> impl Strategy<Value = Op> {
    let name = || proptest::sample::select(&NAMES[..]);
    let owner = || proptest::sample::select(&OWNERS[..]);
    let token = || proptest::option::weighted(0.3, 0..8_u64);
    let ttl = || 0..=101_u64;
    prop_oneof![
        6 => (name(), owner(), ttl(), 0..=60_u64)
            .prop_map(|(name, owner, ttl_ms, wait_ms)| Op::Acquire(Acquisition { name, owner, ttl_ms, wait_ms })),
        2 => owner().prop_map(Op::Repeat),
        2 => (name(), owner(), token(), proptest::option::of(ttl()))
            .prop_map(|(name, owner, token, ttl_ms)| Op::Renew { name, owner, token, ttl_ms }),
        3 => (name(), owner(), token()).prop_map(|(name, owner, token)| Op::Release { name, owner, token }),
        1 => (name(), owner(), ttl()).prop_map(|(name, owner, ttl_ms)| Op::Steal(Acquisition { name, owner, ttl_ms, wait_ms: 0 })),
        3 => (0..8_u64, proptest::option::of(name())).prop_map(|(token, lock)| Op::Write { token, lock }),
        1 => Just(Op::Expire),
        1 => Just(Op::Snapshot),
    ]
}

#[derive(Debug, Clone)]
struct Holder {
    name: &'static str,
    owner: &'static str,
    token: u64,
    ttl_ms: u64,
    expires_ms: u64,
}

#[derive(Debug, Clone)]
struct ModelWaiter {
    name: &'static str,
    owner: &'static str,
    ttl_ms: u64,
    until_ms: u64,
    /// The log index of the acquire, which is also its request's sequence number.
    sequence: u64,
}

#[derive(Debug, Default)]
struct Model {
    time_ms: u64,
    holders: Vec<Holder>,
    waiters: Vec<ModelWaiter>,
    tokens: u64,
    /// Each owner's last acquire, its sequence number, and its current reply.
    replies: Vec<(Acquisition, u64, Reply)>,
    notices: Vec<Notice>,
}

impl Model {
    fn holder(&self, name: &str) -> Option<&Holder> {
        self.holders.iter().find(|holder| holder.name == name)
    }

    fn grant(&mut self, name: &'static str, owner: &'static str, ttl_ms: u64) -> LockStatus {
        self.tokens += 1;
        let (token, expires_ms) = (self.tokens, self.time_ms + ttl_ms);
        self.holders.push(Holder { name, owner, token, ttl_ms, expires_ms });
        LockStatus::Held { token, expires_ms }
    }

    fn end_wait(&mut self, at: Position, waiter: &ModelWaiter, standing: LockStatus) {
        let cached = self
            .replies
            .iter_mut()
            .find(|(call, sequence, _)| (call.owner, *sequence) == (waiter.owner, waiter.sequence));
        if let Some((_, _, reply)) = cached {
            *reply = Reply::Lock { at, standing };
        }
        let (name, owner) = (waiter.name.into(), waiter.owner.into());
        self.notices.push(Notice::Lock { name, owner, standing });
    }

    fn end_grant(&mut self, at: Position, name: &str) {
        self.holders.retain(|holder| holder.name != name);
        if let Some(next) = self.waiters.iter().position(|waiter| waiter.name == name) {
            let waiter = self.waiters.remove(next);
            let standing = self.grant(waiter.name, waiter.owner, waiter.ttl_ms);
            self.end_wait(at, &waiter, standing);
        }
    }

    fn advance_time(&mut self, at: Position, later_ms: u64) {
        self.time_ms += later_ms;
        for time_ms in 0..=self.time_ms {
            while let Some(index) = self.waiters.iter().position(|waiter| waiter.until_ms == time_ms) {
                let waiter = self.waiters.remove(index);
                self.end_wait(at, &waiter, LockStatus::Without);
            }
        }
        for time_ms in 0..=self.time_ms {
            let mut over: Vec<Holder> =
                self.holders.iter().filter(|holder| holder.expires_ms == time_ms).cloned().collect();
            over.sort_by_key(|holder| holder.token);
            for holder in over {
                self.end_grant(at, holder.name);
            }
        }
    }

    fn acquire(&mut self, at: Position, call: Acquisition, sequence: u64) -> Result<LockStatus, Refusal> {
        let Acquisition { name, owner, ttl_ms, wait_ms } = call;
        let limits = small();
        check_ttl(ttl_ms)?;
        let until_ms = self.time_ms + wait_ms;
        let held = self.holders.len() as u64;
        match self.holders.iter_mut().find(|holder| holder.name == name) {
            None if held == limits.locks => {
                return Err(Refusal::Full { what: Resource::Locks, most: limits.locks });
            }
            None => return Ok(self.grant(name, owner, ttl_ms)),
            Some(holder) if holder.owner == owner => {
                (holder.ttl_ms, holder.expires_ms) = (ttl_ms, self.time_ms + ttl_ms);
                return Ok(LockStatus::Held { token: holder.token, expires_ms: holder.expires_ms });
            }
            Some(_) => {}
        }
        let index = self.waiters.iter().position(|waiter| waiter.name == name && waiter.owner == owner);
        match (index, wait_ms) {
            (Some(index), 0) => {
                let waiter = self.waiters.remove(index);
                self.end_wait(at, &waiter, LockStatus::Without);
                return Ok(LockStatus::Without);
            }
            (None, 0) => return Ok(LockStatus::Without),
            (Some(index), _) => self.waiters[index] = ModelWaiter { name, owner, ttl_ms, until_ms, sequence },
            (None, _) if self.waiters.len() as u64 == limits.waiters => {
                return Err(Refusal::Full { what: Resource::Waiters, most: limits.waiters });
            }
            (None, _) => self.waiters.push(ModelWaiter { name, owner, ttl_ms, until_ms, sequence }),
        }
        let queue: Vec<&ModelWaiter> = self.waiters.iter().filter(|waiter| waiter.name == name).collect();
        let position = queue.iter().position(|waiter| waiter.owner == owner).unwrap() as u64 + 1;
        Ok(LockStatus::Queued { position })
    }

    fn steal(&mut self, call: Acquisition) -> Result<LockStatus, Refusal> {
        let Acquisition { name, owner, ttl_ms, .. } = call;
        let limits = small();
        check_ttl(ttl_ms)?;
        if self.holder(name).is_none() && self.holders.len() as u64 == limits.locks {
            return Err(Refusal::Full { what: Resource::Locks, most: limits.locks });
        }
        self.holders.retain(|holder| holder.name != name);
        Ok(self.grant(name, owner, ttl_ms))
    }

    /// Why this owner, with this token, is not the holder; `None` if it is.
    fn holder_refusal(&self, name: &str, owner: &str, token: Option<u64>) -> Option<Refusal> {
        let holder = self.holder(name);
        let holds =
            holder.is_some_and(|holder| holder.owner == owner && token.is_none_or(|token| token == holder.token));
        let holder = holder.map(|holder| (holder.owner.into(), holder.token));
        (!holds).then(|| Refusal::NotHolder { name: name.into(), owner: owner.into(), holder })
    }

    fn renew(
        &mut self,
        name: &str,
        owner: &str,
        token: Option<u64>,
        ttl_ms: Option<u64>,
    ) -> Result<LockStatus, Refusal> {
        ttl_ms.map_or(Ok(()), check_ttl)?;
        if let Some(refusal) = self.holder_refusal(name, owner, token) {
            return Err(refusal);
        }
        let time_ms = self.time_ms;
        let holder = self.holders.iter_mut().find(|holder| holder.name == name).unwrap();
        holder.ttl_ms = ttl_ms.unwrap_or(holder.ttl_ms);
        holder.expires_ms = time_ms + holder.ttl_ms;
        Ok(LockStatus::Held { token: holder.token, expires_ms: holder.expires_ms })
    }

    fn release(&mut self, at: Position, name: &str, owner: &str, token: Option<u64>) -> Reply {
        let index = self.waiters.iter().position(|waiter| waiter.name == name && waiter.owner == owner);
        match (index, self.holder_refusal(name, owner, token)) {
            (Some(index), Some(_)) if token.is_none() => {
                let waiter = self.waiters.remove(index);
                self.end_wait(at, &waiter, LockStatus::Without);
                Reply::Released { at }
            }
            (_, Some(refusal)) => Reply::Refused(refusal),
            (_, None) => {
                self.end_grant(at, name);
                Reply::Released { at }
            }
        }
    }

    fn write(&self, at: Position, token: u64, lock: Option<&str>, writes: &mut u64) -> Reply {
        let holder = self.holders.iter().find(|holder| holder.token == token);
        if holder.is_some_and(|holder| lock.is_none_or(|lock| lock == holder.name)) {
            *writes += 1;
            return Reply::Put { at, version: *writes };
        }
        let newest = lock.and_then(|lock| self.holder(lock)).map(|holder| holder.token);
        Reply::Refused(Refusal::TokenOld { token, lock: lock.map(Arc::from), newest })
    }
}

fn check_ttl(ms: u64) -> Result<(), Refusal> {
    let most = small().lock_ms;
    if ms == 0 || ms > most { Err(Refusal::BadTime { what: Resource::Ttl, ms, least: 1, most }) } else { Ok(()) }
}

fn to_reply(at: Position, standing: Result<LockStatus, Refusal>) -> Reply {
    standing.map_or_else(Reply::Refused, |standing| Reply::Lock { at, standing })
}

/// Compares the visible state of the node and the model.
fn check_equal(node: &Node, model: &Model) {
    let mut holders = model.holders.clone();
    holders.sort_by_key(|holder| holder.name);
    let expected: Vec<_> = holders
        .iter()
        .map(|holder| {
            let queue: Vec<&str> =
                model.waiters.iter().filter(|waiter| waiter.name == holder.name).map(|waiter| waiter.owner).collect();
            (holder.name, holder.owner, holder.token, holder.expires_ms, queue)
        })
        .collect();
    let list = node.services.locks_list();
    let got: Vec<_> = list
        .iter()
        .map(|info| {
            let queue: Vec<&str> = info.queue.iter().map(|owner| &**owner).collect();
            (&*info.name, &*info.owner, info.token, info.expires_ms, queue)
        })
        .collect();
    assert_eq!(got, expected);
    let deadlines = model.holders.iter().map(|holder| holder.expires_ms);
    let deadline = deadlines.chain(model.waiters.iter().map(|waiter| waiter.until_ms)).min();
    assert_eq!(node.services.next_deadline(), deadline);
    assert!(deadline.is_none_or(|deadline| deadline > node.services.time_ms()));
    for (Acquisition { owner, .. }, sequence, reply) in &model.replies {
        match node.services.outcome(&RequestKey { client: owner, sequence: *sequence }) {
            Outcome::Applied { reply: kept, .. } => assert_eq!(&kept, reply),
            other => panic!("{owner}/{sequence}: {other:?}"),
        }
    }
}

proptest! {
    #[test]
    fn locks_match_model(ops in proptest::collection::vec((op(), 0..30_u64), 0..60)) {
        let limits = Limits { clients: 10, clients_bytes: 10_000, ..small() };
        let (mut node, mut model, mut writes) = (Node::new(limits), Model::default(), 0);
        let mut last_token = 0;
        for (op, later_ms) in ops {
            model.notices.clear();
            let time_ms = model.time_ms + later_ms;
            let sequence = node.at().counter + 1;
            let (got, expected) = match op {
                Op::Acquire(call) => {
                    let got = node.command(Some((call.owner, sequence)), time_ms, call.action());
                    model.advance_time(node.at(), later_ms);
                    let expected = to_reply(node.at(), model.acquire(node.at(), call, sequence));
                    model.replies.retain(|(other, _, _)| other.owner != call.owner);
                    model.replies.push((call, sequence, expected.clone()));
                    (got, expected)
                }
                Op::Repeat(owner) => {
                    let last = model.replies.iter().find(|(call, _, _)| call.owner == owner);
                    let Some(&(call, sequence, _)) = last else { continue };
                    let got = node.command(Some((owner, sequence)), time_ms, call.action());
                    model.advance_time(node.at(), later_ms);
                    let now = model.replies.iter().find(|(call, _, _)| call.owner == owner);
                    (got, now.unwrap().2.clone())
                }
                Op::Renew { name, owner, token, ttl_ms } => {
                    let got = node.command(None, time_ms, Action::LockRenew { name, owner, token, ttl_ms });
                    model.advance_time(node.at(), later_ms);
                    (got, to_reply(node.at(), model.renew(name, owner, token, ttl_ms)))
                }
                Op::Release { name, owner, token } => {
                    let got = node.command(None, time_ms, Action::LockRelease { name, owner, token });
                    model.advance_time(node.at(), later_ms);
                    (got, model.release(node.at(), name, owner, token))
                }
                Op::Steal(call) => {
                    let Acquisition { name, owner, ttl_ms, .. } = call;
                    let got = node.command(None, time_ms, Action::LockSteal { name, owner, ttl_ms });
                    model.advance_time(node.at(), later_ms);
                    (got, to_reply(node.at(), model.steal(call)))
                }
                Op::Write { token, lock } => {
                    let fence = Some(Fence { token, lock });
                    let got = node.command(None, time_ms, Action::KvPut { key: "k", value: "v", fence });
                    model.advance_time(node.at(), later_ms);
                    (got, model.write(node.at(), token, lock, &mut writes))
                }
                Op::Expire => {
                    let got = node.command(None, time_ms, Action::Expire);
                    model.advance_time(node.at(), later_ms);
                    (got, Reply::Ticked)
                }
                Op::Snapshot => {
                    node.restore_snapshot();
                    continue;
                }
            };
            prop_assert_eq!(&got, &expected);
            node.notices.retain(|notice| matches!(notice, Notice::Lock { .. }));
            prop_assert_eq!(&node.notices, &model.notices);
            check_equal(&node, &model);
            prop_assert!(model.tokens >= last_token);
            last_token = model.tokens;
        }
    }
}

#[test]
pub(crate) fn stealing_a_lock_fences_the_former_holder() {
    let mut node = Node::default();
    let acquire = |owner, wait_ms| Action::LockAcquire { name: "l", owner, ttl_ms: 100, wait_ms };
    let write = |token| Action::KvPut { key: "k", value: "v", fence: Some(Fence { token, lock: Some("l") }) };
    assert_eq!(token_of(&node.run(acquire("a", 0))), Some(1));
    assert_eq!(queue_position(&node.run(acquire("b", 50))), Some(1));
    assert_eq!(token_of(&node.run(Action::LockSteal { name: "l", owner: "c", ttl_ms: 100 })), Some(2));
    assert_matches!(node.run(write(1)), Reply::Refused(Refusal::TokenOld { newest: Some(2), .. }));
    assert_matches!(node.run(write(2)), Reply::Put { .. });
    // The waiter stays in the queue.
    node.run(Action::LockRelease { name: "l", owner: "c", token: Some(2) });
    assert_eq!(&*node.services.locks_list()[0].owner, "b");
}

/// The later readers get the lock as soon as the writer gives up.
#[test]
pub(crate) fn waiting_writer_blocks_later_readers() {
    let mut node = Node::default();
    let take = |owner, wait_ms, share| {
        let lease = Lease::Time(100);
        Action::LockShare { name: "l", owner, wait_ms, lease, share }
    };
    assert_eq!(token_of(&node.run(take("first", 0, Share::Shared))), Some(1));
    assert_eq!(token_of(&node.run(take("second", 0, Share::Shared))), Some(2));
    assert_eq!(queue_position(&node.run(take("writer", 50, Share::Alone))), Some(1));
    assert_eq!(token_of(&node.run(take("hasty", 0, Share::Shared))), None);
    assert_eq!(queue_position(&node.run(take("third", 60, Share::Shared))), Some(2));
    assert_eq!(queue_position(&node.run(take("fourth", 60, Share::Shared))), Some(3));
    node.command(None, 50, Action::Expire);
    let holders: Vec<_> = node.services.locks_list().iter().map(|info| info.owner.to_string()).collect();
    assert_eq!(holders, ["first", "second", "third", "fourth"]);
}

/// The leader may propose any log time, including the maximum value.
#[test]
fn maximum_log_time_does_not_overflow() {
    let mut node = Node::default();
    node.command(None, u64::MAX - 1, Action::LockAcquire { name: "l", owner: "a", ttl_ms: 10, wait_ms: 0 });
    for owner in ["b", "c"] {
        node.command(None, 0, Action::LockAcquire { name: "l", owner, ttl_ms: 10, wait_ms: 10 });
    }
    node.command(None, u64::MAX, Action::Expire);
    assert_eq!(node.services.locks_list(), []);
    assert_eq!(node.services.next_deadline(), None);
}

/// Acquires a lock with a request ID, and returns the response.
fn take(node: &mut Node, client: &'static str, sequence: u64, token: Option<u64>) -> Reply {
    let action = Action::LockTake { name: "l", owner: "web1", ttl_ms: 100, wait_ms: 50, token };
    node.command(Some((client, sequence)), 0, action)
}

fn token_of(reply: &Reply) -> Option<u64> {
    match reply {
        Reply::Lock { standing: LockStatus::Held { token, .. }, .. } => Some(*token),
        _ => None,
    }
}

fn queue_position(reply: &Reply) -> Option<u64> {
    match reply {
        Reply::Lock { standing: LockStatus::Queued { position }, .. } => Some(*position),
        _ => None,
    }
}

/// Owners with the same name are distinguished: the holder by its token, waiters by their client.
#[test]
fn clients_with_same_owner_name_are_distinguished() {
    let mut node = Node::default();
    assert_eq!(token_of(&take(&mut node, "a", 1, None)), Some(1));
    // A client whose response was lost is recognized as the holder, and so is any client that sends the token.
    assert_eq!(token_of(&take(&mut node, "a", 2, None)), Some(1));
    assert_eq!(token_of(&take(&mut node, "z", 1, Some(1))), Some(1));
    assert_matches!(take(&mut node, "z", 2, Some(2)), Reply::Refused(Refusal::NotHolder { .. }));
    // Other clients with the same owner wait, each in its own position; a client that retries keeps its position.
    assert_eq!(queue_position(&take(&mut node, "b", 1, None)), Some(1));
    assert_eq!(queue_position(&take(&mut node, "c", 1, None)), Some(2));
    assert_eq!(queue_position(&take(&mut node, "b", 2, None)), Some(1));
    node.restore_snapshot();
    assert_eq!(queue_position(&take(&mut node, "c", 2, None)), Some(2));
    assert_eq!(node.services.lock_place("l", &RequestKey { client: "c", sequence: 2 }), Some(2));
    assert_eq!(node.services.lock_place("l", &RequestKey { client: "c", sequence: 1 }), None);
    // A release without a token gives up the client's own queue position. Only a client without one releases the grant.
    let release = |token| Action::LockRelease { name: "l", owner: "web1", token };
    node.command(Some(("b", 3)), 0, release(None));
    assert_eq!(node.services.locks_list()[0].queue.len(), 1);
    node.command(Some(("a", 3)), 0, release(None));
    let list = node.services.locks_list();
    assert_eq!((list[0].token, list[0].queue.len()), (2, 0));
    let cached = node.services.outcome(&RequestKey { client: "c", sequence: 2 });
    assert_matches!(cached, Outcome::Applied { reply, .. } if token_of(&reply) == Some(2));
    assert_eq!(token_of(&take(&mut node, "c", 3, None)), Some(2), "the cached reply gave it the token");
}

/// Entries of old logs keep their meaning.
#[test]
fn legacy_lock_entries_keep_encoding_and_semantics() {
    let acquire = |owner| Action::LockAcquire { name: "l", owner, ttl_ms: 100, wait_ms: 0 };
    let command = |action| crate::service::command::Command { request: None, time_ms: 0, author: 1, action };
    // `LockAcquire` is the tenth action and `Expire` the thirteenth; `LockTake` follows them.
    let tag = |action| command(action).encode()[11];
    assert_eq!((tag(acquire("o")), tag(Action::Expire)), (9, 12));
    let taken = Action::LockTake { name: "l", owner: "o", ttl_ms: 100, wait_ms: 0, token: None };
    assert_eq!(tag(taken), 13);
    let mut node = Node::default();
    let first = node.command(None, 0, acquire("o"));
    assert_eq!(token_of(&node.command(None, 0, acquire("o"))), token_of(&first), "the name was enough");
}
