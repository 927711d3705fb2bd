//! Compares non-exclusive locks and queues with plain lists of holders, waiters and items.

use std::collections::BTreeMap;
use std::mem::discriminant;

use super::*;
use crate::service::queues::Item;

const NAMES: [&str; 2] = ["l0", "l1"];
const OWNERS: [&str; 6] = ["o0", "o1", "o2", "o3", "o4", "o5"];
const SHARES: [Share; 6] =
    [Share::Alone, Share::Shared, Share::Holders(2), Share::Holders(3), Share::Together(3), Share::Items];

#[derive(Debug, Clone, Copy)]
struct Acquisition {
    name: &'static str,
    owner: &'static str,
    ttl_ms: u64,
    wait_ms: u64,
    share: Share,
}

#[derive(Debug, Clone)]
enum Step {
    Take(Acquisition),
    /// Releases the grant with this index among the current grants.
    Release(usize),
    Renew(usize),
    Leave(&'static str, &'static str),
    Steal(Acquisition),
    Put(&'static str),
    Acknowledge(usize),
    Pass,
    Snapshot,
}

/// Steps, each with the milliseconds before it.
fn steps() -> impl Strategy<Value = Vec<(Step, u64)>> {
    let profile = (proptest::sample::select(&SHARES[..]), 5..=30_u64);
    profile.prop_flat_map(|(usual, most_ms)| proptest::collection::vec((step(usual), 0..most_ms), 0..80))
}

fn step(usual: Share) -> impl Strategy<Value = Step> {
    let name = || proptest::sample::select(&NAMES[..]);
    // Mostly one lock mode, so that locks get many holders.
    let share = || (0..3_u8, proptest::sample::select(&SHARES[..]));
    let acquisition = || {
        (name(), proptest::sample::select(&OWNERS[..]), 1..100_u64, 0..80_u64, share()).prop_map(
            move |(name, owner, ttl_ms, wait_ms, (odd, share))| Acquisition {
                name,
                owner,
                ttl_ms,
                wait_ms,
                share: if odd == 0 { share } else { usual },
            },
        )
    };
    prop_oneof![
        8 => acquisition().prop_map(Step::Take),
        2 => (0..9_usize).prop_map(Step::Release),
        1 => (0..9_usize).prop_map(Step::Renew),
        1 => (name(), proptest::sample::select(&OWNERS[..])).prop_map(|(name, owner)| Step::Leave(name, owner)),
        1 => acquisition().prop_map(Step::Steal),
        4 => name().prop_map(Step::Put),
        2 => (0..9_usize).prop_map(Step::Acknowledge),
        1 => Just(Step::Pass),
        1 => Just(Step::Snapshot),
    ]
}

#[derive(Debug, Clone, Copy)]
struct Held {
    acquisition: Acquisition,
    token: u64,
    ends_ms: u64,
}

#[derive(Debug, Clone)]
struct ModelWaiter {
    acquisition: Acquisition,
    until_ms: u64,
    /// The number of the request that waits.
    sequence: u64,
}

#[derive(Debug, Clone, PartialEq)]
struct ModelItem {
    name: &'static str,
    id: u64,
    deliveries: u64,
    token: Option<u64>,
}

/// A model of the locks and queues as plain lists. Each owner is a separate client.
#[derive(Debug, Default)]
struct ListModel {
    time_ms: u64,
    tokens: u64,
    held: Vec<Held>,
    waits: Vec<ModelWaiter>,
    items: Vec<ModelItem>,
    /// Each client's last request, and its current reply.
    cached: BTreeMap<&'static str, (u64, Result<LockStatus, Refusal>)>,
}

impl ListModel {
    fn holders(&self, name: &str) -> Vec<&Held> {
        self.held.iter().filter(|held| held.acquisition.name == name).collect()
    }

    fn queue(&self, name: &str) -> Vec<&ModelWaiter> {
        self.waits.iter().filter(|waits| waits.acquisition.name == name).collect()
    }

    fn grant(&mut self, acquisition: Acquisition) -> LockStatus {
        self.tokens += 1;
        let (token, ends_ms) = (self.tokens, self.time_ms + acquisition.ttl_ms);
        self.held.push(Held { acquisition, token, ends_ms });
        if acquisition.share == Share::Items {
            let item =
                self.items.iter_mut().find(|item| item.name == acquisition.name && item.token.is_none()).unwrap();
            (item.token, item.deliveries) = (Some(token), item.deliveries + 1);
        }
        LockStatus::Held { token, expires_ms: ends_ms }
    }

    /// Whether the lock can have another holder.
    fn has_capacity(&self, Acquisition { name, share, .. }: Acquisition) -> bool {
        let holders = self.holders(name);
        holders.iter().all(|held| held.acquisition.share == share)
            && match share {
                Share::Alone | Share::Together(_) => holders.is_empty(),
                Share::Shared => true,
                Share::Holders(most) => (holders.len() as u64) < most,
                Share::Items => self.items.iter().any(|item| item.name == name && item.token.is_none()),
            }
    }

    fn grant_waiters(&mut self, name: &str) {
        while let Some(first) = self.queue(name).first().map(|waits| waits.acquisition) {
            let count = if let Share::Together(count) = first.share { usize::try_from(count).unwrap() } else { 1 };
            let next: Vec<ModelWaiter> = self.queue(name).into_iter().take(count).cloned().collect();
            let is_alike = next.iter().all(|waits| waits.acquisition.share == first.share);
            if !self.has_capacity(first) || next.len() < count || !is_alike {
                return;
            }
            for waits in next {
                self.waits.retain(|other| other.sequence != waits.sequence);
                let standing = self.grant(waits.acquisition);
                self.end_wait(&waits, standing);
            }
        }
    }

    /// Updates a waiter's cached reply when its wait ends, if the request is still the client's last one.
    fn end_wait(&mut self, waits: &ModelWaiter, standing: LockStatus) {
        if let Some((sequence, cached)) = self.cached.get_mut(waits.acquisition.owner)
            && *sequence == waits.sequence
        {
            *cached = Ok(standing);
        }
    }

    fn cancel_waits(&mut self, is_over: impl Fn(&ModelWaiter) -> bool) {
        let (mut over, stay): (Vec<_>, Vec<_>) = self.waits.drain(..).partition(is_over);
        self.waits = stay;
        over.sort_by_key(|waits| waits.until_ms);
        over.iter().for_each(|waits| self.end_wait(waits, LockStatus::Without));
        over.iter().for_each(|waits| self.grant_waiters(waits.acquisition.name));
    }

    fn end_grant(&mut self, token: u64) {
        let index = self.held.iter().position(|held| held.token == token).unwrap();
        let name = self.held.remove(index).acquisition.name;
        self.items.iter_mut().filter(|item| item.token == Some(token)).for_each(|item| item.token = None);
        self.grant_waiters(name);
    }

    fn advance_time(&mut self, later_ms: u64) {
        self.time_ms += later_ms;
        let now = self.time_ms;
        self.cancel_waits(|waits| waits.until_ms <= now);
        let first = |held: &[Held]| held.iter().map(|held| (held.ends_ms, held.token)).min();
        while let Some((_, token)) = first(&self.held).filter(|(ends_ms, _)| *ends_ms <= now) {
            self.end_grant(token);
        }
    }

    fn take(&mut self, acquisition: Acquisition, sequence: u64) -> Result<LockStatus, Refusal> {
        let Acquisition { name, owner, ttl_ms, wait_ms, share } = acquisition;
        let refuse = |has| Err(Refusal::OtherShare { name: name.into(), has, wanted: share });
        let known_token = match self.cached.get(owner) {
            Some((_, Ok(LockStatus::Held { token, .. }))) => Some(*token),
            _ => None,
        };
        let expires_ms = self.time_ms + ttl_ms;
        if let Some(held) =
            self.held.iter_mut().find(|held| held.acquisition.name == name && Some(held.token) == known_token)
        {
            if held.acquisition.share != share {
                return refuse(held.acquisition.share);
            }
            (held.ends_ms, held.acquisition.ttl_ms) = (expires_ms, ttl_ms);
            return Ok(LockStatus::Held { token: held.token, expires_ms });
        }
        if self.queue(name).is_empty() && !matches!(share, Share::Together(_)) && self.has_capacity(acquisition) {
            return Ok(self.grant(acquisition));
        }
        let held = self.holders(name).into_iter().map(|held| held.acquisition.share);
        let mut others = held.chain(self.queue(name).into_iter().map(|waits| waits.acquisition.share));
        if let Some(has) = others.find(|other| discriminant(other) == discriminant(&share) && *other != share) {
            return refuse(has);
        }
        let is_own = |waits: &ModelWaiter| (waits.acquisition.name, waits.acquisition.owner) == (name, owner);
        if wait_ms == 0 {
            self.cancel_waits(is_own);
            return Ok(LockStatus::Without);
        }
        let waits = ModelWaiter { acquisition, until_ms: self.time_ms + wait_ms, sequence };
        match self.waits.iter_mut().find(|waits| is_own(waits)) {
            Some(queued) => *queued = waits,
            None => self.waits.push(waits),
        }
        let position = self.queue(name).iter().position(|waits| is_own(waits)).unwrap() as u64 + 1;
        Ok(LockStatus::Queued { position })
    }

    /// The grants with their queues, as a node lists them.
    fn rows(&self) -> Vec<LockInfo> {
        let rows = NAMES.iter().flat_map(|name| {
            let row = |share, owner: &str, token, expires_ms| LockInfo {
                name: Arc::from(*name),
                share,
                owner: owner.into(),
                token,
                expires_ms,
                session: None,
                at: Position::default(),
                since_ms: None,
                queue: Vec::new(),
            };
            let held = self.holders(name).into_iter();
            let mut rows: Vec<_> = held
                .map(|held| row(held.acquisition.share, held.acquisition.owner, held.token, held.ends_ms))
                .collect();
            let queue = self.queue(name);
            if let (true, Some(first)) = (rows.is_empty(), queue.first()) {
                rows.push(row(first.acquisition.share, "", 0, 0));
            }
            if let Some(first) = rows.first_mut() {
                first.queue = queue.into_iter().map(|waits| waits.acquisition.owner.into()).collect();
            }
            rows
        });
        rows.collect()
    }

    /// Compares the state of a node with the model.
    fn check(&self, node: &Node) {
        let timeless = |row| LockInfo { at: Position::default(), since_ms: None, ..row };
        assert_eq!(node.services.locks_list().into_iter().map(timeless).collect::<Vec<_>>(), self.rows());
        for name in NAMES {
            let items = node.services.queue_list(name, 0, 99).entries.into_iter();
            let items: Vec<ModelItem> =
                items.map(|(id, Item { deliveries, token, .. })| ModelItem { name, id, deliveries, token }).collect();
            assert_eq!(items, self.items.iter().filter(|item| item.name == name).cloned().collect::<Vec<_>>());
        }
        for (client, (sequence, cached)) in &self.cached {
            let Outcome::Applied { reply, .. } = node.services.outcome(&RequestKey { client, sequence: *sequence })
            else {
                panic!("{client}/{sequence} is forgotten");
            };
            match (reply, cached) {
                (Reply::Lock { standing, .. }, Ok(cached)) => assert_eq!(standing, *cached, "{client}"),
                (reply, Err(refusal)) => assert_eq!(reply, Reply::Refused(refusal.clone())),
                (reply, Ok(_)) => panic!("{client}: {reply:?}"),
            }
        }
        for token in 0..=self.tokens {
            let holds = self.held.iter().any(|held| held.token == token);
            assert_eq!(node.services.state.locks.check(&Fence { token, lock: None }).is_ok(), holds, "token {token}");
        }
    }
}

/// Applies an action, and returns its refusal, if any.
fn refusal_of(node: &mut Node, time_ms: u64, action: Action<'_>) -> Option<Refusal> {
    if let Reply::Refused(refusal) = node.command(None, time_ms, action) { Some(refusal) } else { None }
}

/// Runs the model test for the mutant suite.
pub(crate) fn all_steps() {
    shared_locks_and_queues_match_model();
}

proptest! {
    // Failures under a mutant are intended, so failing cases are not persisted.
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: 1024, ..ProptestConfig::default() })]
    #[test]
    #[ignore = "slow"]
    fn shared_locks_and_queues_match_model(steps in steps()) {
        let (mut node, mut lists) = (Node::default(), ListModel::default());
        for (step, later_ms) in steps {
            lists.advance_time(later_ms);
            let time_ms = lists.time_ms;
            let step = match step {
                Step::Release(at) | Step::Renew(at) | Step::Acknowledge(at) if at >= lists.held.len() => Step::Pass,
                step => step,
            };
            match step {
                Step::Take(acquisition) => {
                    let Acquisition { name, owner, ttl_ms, wait_ms, share } = acquisition;
                    let sequence = node.at().counter + 1;
                    let action = Action::LockShare { name, owner, wait_ms, lease: Lease::Time(ttl_ms), share };
                    let reply = node.command(Some((owner, sequence)), time_ms, action);
                    let cached = lists.take(acquisition, sequence);
                    let expected =
                        cached.clone().map_or_else(Reply::Refused, |standing| Reply::Lock { at: node.at(), standing });
                    prop_assert_eq!(reply, expected);
                    lists.cached.insert(owner, (sequence, cached));
                    lists.grant_waiters(name);
                }
                Step::Release(at) => {
                    let Held { acquisition: Acquisition { name, owner, .. }, token, .. } = lists.held[at];
                    let release = Action::LockRelease { name, owner, token: Some(token) };
                    prop_assert_eq!(refusal_of(&mut node, time_ms, release), None);
                    lists.end_grant(token);
                }
                Step::Renew(at) => {
                    let Held { acquisition: Acquisition { name, owner, .. }, token, .. } = lists.held[at];
                    let renew = Action::LockRenew { name, owner, token: Some(token), ttl_ms: None };
                    prop_assert_eq!(refusal_of(&mut node, time_ms, renew), None);
                    lists.held[at].ends_ms = time_ms + lists.held[at].acquisition.ttl_ms;
                }
                Step::Leave(name, owner) => {
                    let is_refused = refusal_of(&mut node, time_ms, Action::LockRelease { name, owner, token: None }).is_some();
                    let is_own = |acquisition: &Acquisition| (acquisition.name, acquisition.owner) == (name, owner);
                    let own = lists.held.iter().find(|held| is_own(&held.acquisition)).map(|held| held.token);
                    prop_assert_eq!(is_refused, own.is_none() && !lists.waits.iter().any(|waits| is_own(&waits.acquisition)));
                    match own {
                        Some(token) => lists.end_grant(token),
                        None => lists.cancel_waits(|waits| is_own(&waits.acquisition)),
                    }
                }
                Step::Steal(Acquisition { name, owner, ttl_ms, .. }) => {
                    prop_assert_eq!(refusal_of(&mut node, time_ms, Action::LockSteal { name, owner, ttl_ms }), None);
                    let gone: Vec<u64> = lists.holders(name).into_iter().map(|held| held.token).collect();
                    lists.held.retain(|held| held.acquisition.name != name);
                    let taken = lists.items.iter_mut().filter(|item| item.token.is_some_and(|token| gone.contains(&token)));
                    taken.for_each(|item| item.token = None);
                    lists.grant(Acquisition { name, owner, ttl_ms, wait_ms: 0, share: Share::Alone });
                }
                Step::Put(name) => {
                    let put = Action::QueuePut { name, value: "<int>1</int>", fence: None };
                    prop_assert_eq!(refusal_of(&mut node, time_ms, put), None);
                    lists.items.push(ModelItem { name, id: node.at().counter, deliveries: 0, token: None });
                    lists.grant_waiters(name);
                }
                Step::Acknowledge(at) => {
                    let Held { acquisition: Acquisition { name, share, .. }, token, .. } = lists.held[at];
                    let refusal = refusal_of(&mut node, time_ms, Action::QueueAck { name, token });
                    if share == Share::Items {
                        prop_assert_eq!(refusal, None);
                        lists.items.retain(|item| item.token != Some(token));
                        lists.end_grant(token);
                    } else {
                        prop_assert_eq!(refusal, Some(Refusal::NotTaken { name: name.into(), token }));
                    }
                }
                Step::Pass => _ = node.command(None, time_ms, Action::Expire),
                Step::Snapshot => {
                    node.command(None, time_ms, Action::Expire);
                    node.restore_snapshot();
                }
            }
            lists.check(&node);
        }
    }
}
