//! Checks expiry against the simulation's global clock: nothing expires early, and nothing outlasts its bound.
//!
//! Early expiry of a session is detected by the replay, to which clients report each renewal.

use std::collections::BTreeMap;

use synod_protocol::log::entries::Command as LogCommand;
use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Command};
use synod_protocol::service::kv::expiry::Lifetime;
use synod_protocol::strong::Replica;
use synod_protocol::types::{Ballot, NodeId};

use super::rule;
use crate::check::{NodeIdentity, Verdict, ensure};

/// The most that rounding to milliseconds adds to a deadline.
const ROUNDING_MS: u64 = 9;

/// A grant or key with a TTL.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lease {
    /// A lock or the delivery of an item, by its token.
    Grant(u64),
    Key(String),
}

/// The leases that exist after a log entry has been applied.
#[derive(Debug, Clone, Default)]
pub(crate) struct Leases {
    time_ms: u64,
    /// The deadline of each lease, in the time that log entries carry.
    deadlines: BTreeMap<Lease, u64>,
}

impl Leases {
    pub(super) fn of(services: &Services) -> Self {
        let mut deadlines = BTreeMap::new();
        if services.next_deadline().is_some() {
            let grants = services.locks_list().into_iter().filter(|lock| lock.token > 0 && lock.session.is_none());
            deadlines.extend(grants.map(|grant| (Lease::Grant(grant.token), grant.expires_ms)));
            for (key, _) in services.kv_list(super::bound::PREFIX, None, usize::MAX).entries {
                if let Some(Lifetime::Until(deadline)) = services.kv_life(&key) {
                    deadlines.insert(Lease::Key(key.to_string()), deadline);
                }
            }
        }
        Self { time_ms: services.time_ms(), deadlines }
    }
}

/// The leases and sessions of one generation.
#[derive(Debug, Clone, Default)]
pub(crate) struct Expiry {
    /// For each lease: its deadline in log time, and the true time before which it must not expire.
    leases: BTreeMap<Lease, (u64, u64)>,
    /// For each session, the log time of the first `SessionsIdle` entry since the session was last used, if there is
    /// one.
    idle: BTreeMap<u64, Option<u64>>,
    /// The last slot that `idle` reflects.
    slot: u64,
    views: BTreeMap<NodeId, View>,
    /// The last slot before each epoch.
    starts: BTreeMap<Ballot, u64>,
}

/// A node's applied index, and when the node reached it.
#[derive(Debug, Clone, Copy, Default)]
struct View {
    starts: u64,
    ticks: u64,
    applied: u64,
    /// The true time of the step.
    seen_ms: u64,
    /// The true time at which the node last applied a timestamped entry, or else its start time.
    since_ms: u64,
}

impl Expiry {
    /// Checks that a command expires no lease early, and records the leases that it creates. Its client first sent it
    /// at the true time `sent_ms`, and it is chosen at `now_ms`.
    pub(crate) fn chosen(&mut self, command: &[u8], slot: u64, after: &Leases, sent_ms: u64, now_ms: u64) -> Verdict {
        for (lease, &(deadline, promised_ms)) in &self.leases {
            let has_expired = deadline < after.time_ms && after.deadlines.get(lease) != Some(&deadline);
            ensure(!has_expired || promised_ms <= now_ms, rule::EARLY, || {
                format!("entry {slot} expires {lease:?} at {now_ms} ms, but its TTL lasts until {promised_ms} ms")
            })?;
        }
        let leases = after.deadlines.iter().map(|(lease, &deadline)| {
            let known = self.leases.get(lease).copied().filter(|(before, _)| *before == deadline);
            (lease.clone(), known.unwrap_or_else(|| (deadline, sent_ms + deadline.saturating_sub(after.time_ms))))
        });
        self.leases = leases.collect();
        self.slot = slot;
        let Ok(Command { action, time_ms, .. }) = Command::decode(command) else { return Ok(()) };
        // Timestamps must not go backwards. Otherwise log time would stall until the leader's clock caught up, and
        // leases would expire late.
        ensure(time_ms >= after.time_ms, rule::LATE, || {
            format!("entry {slot} has the time {time_ms} ms, but the log has reached {} ms", after.time_ms)
        })?;
        match action {
            Action::SessionOpen { .. } => _ = self.idle.insert(slot, None),
            Action::SessionsIdle => self.idle.values_mut().for_each(|since| _ = since.get_or_insert(after.time_ms)),
            Action::SessionsRenewed { ids } => {
                self.idle.extend(ids.as_chunks().0.iter().map(|id| (u64::from_le_bytes(*id), None)));
            }
            _ => self.idle.extend(action.session().map(|session| (session.id, None))),
        }
        Ok(())
    }

    /// Checks that, after a tick, a leader without entries in flight has no overdue lease. All real time since it
    /// applied the last timestamped entry counts as elapsed, even across leader changes.
    pub(crate) fn on_step(&mut self, who: NodeIdentity, strong: &Replica, now_ms: u64) -> Verdict {
        let (durable, services) = (strong.log().durable(), strong.services());
        let (ticks, applied) = (strong.now_ticks(), strong.applied());
        if let Some(epoch) = strong.log().leads() {
            let is_of_epoch = |slot: &u64| durable.entries.get(*slot).is_some_and(|entry| entry.epoch == epoch);
            let start = || (1..=durable.length()).rev().find(|slot| !is_of_epoch(slot)).unwrap_or(0);
            self.starts.entry(epoch).or_insert_with(start);
        }
        let before = self.views.get(&who.node).copied().filter(|view| view.starts == who.starts && view.ticks <= ticks);
        let has_time =
            |slot| durable.entries.get(slot).is_none_or(|entry| matches!(entry.command, LogCommand::Service(_)));
        let kept = before.filter(|view| view.applied <= applied && !(view.applied + 1..=applied).any(has_time));
        let since_ms = kept.map_or(now_ms, |view| view.since_ms);
        self.views.insert(who.node, View { starts: who.starts, ticks, applied, seen_ms: now_ms, since_ms });
        // The checker does not see every tick, so it uses the time of the node's previous step as a lower bound for the
        // time of this tick.
        let Some(View { seen_ms: tick_ms, .. }) = kept.filter(|view| view.ticks < ticks && view.applied == applied)
        else {
            return Ok(());
        };
        if strong.log().leads().is_none() || applied < durable.length() {
            return Ok(());
        }
        // Allow for 0.1 % of clock drift.
        let reached = (services.time_ms() + (tick_ms - since_ms) * 999 / 1000).saturating_sub(ROUNDING_MS);
        let overdue = services.next_deadline().filter(|deadline| *deadline < reached);
        ensure(overdue.is_none(), rule::LATE, || {
            format!("{} has not expired a lease due at {overdue:?} by {reached} ms", who.node)
        })?;
        let has_more = (self.slot + 1..=applied).any(has_time);
        if self.slot > applied || has_more {
            return Ok(());
        }
        let sessions = services.sessions_list(0, usize::MAX).entries;
        // Skip sessions opened under the current leader. It measures their TTL from when it applied the opening entry,
        // regardless of later `SessionsIdle` entries.
        let is_own =
            |id| strong.log().leads().and_then(|epoch| self.starts.get(&epoch)).is_some_and(|start| id > *start);
        let deadline = |id, ttl_ms| Some(self.idle.get(&id).copied().filter(|_| !is_own(id))?? + ttl_ms);
        let overdue = sessions.iter().find(|row| deadline(row.id, row.session.ttl_ms).is_some_and(|due| due < reached));
        ensure(overdue.is_none(), rule::LATE, || {
            format!("{} has not expired the idle {overdue:?} by {reached} ms", who.node)
        })
    }
}
