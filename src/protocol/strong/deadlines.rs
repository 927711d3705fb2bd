//! Decides when sessions expire.
//!
//! The leader keeps the deadlines of sessions in memory, and only their expiry goes through the log. So a renewal
//! normally costs no entry: the leader extends the deadline, and then confirms its leadership as for a read.
//!
//! A new leader does not know the last renewals, so it gives a session its full TTL again. If every leader did, a session
//! would never expire while leaders keep changing. So the new leader also marks all sessions as idle, in the log, and
//! the first renewal after that mark is logged too. Later leaders count the TTL of an idle session from its mark.
//!
//! A session therefore lasts for at least its TTL from when the last successful call that named it was sent, and for at
//! most twice its TTL plus the time without a leader.

use std::collections::{BTreeMap, BTreeSet};

use crate::service::command::{Action, Command as ServiceCommand, SessionKey, version};
use crate::service::sessions::Sessions;

/// The maximum number of sessions that expire, or whose renewal is logged, in one tick.
pub(super) const MAX_PER_TICK: usize = 1000;

/// The leader's session deadlines. They start empty with each epoch.
#[derive(Debug, Clone, Default)]
pub(super) struct Deadlines {
    /// Until this slot is applied, the state may not show which sessions are idle.
    barrier: u64,
    /// Whether this leader has set the deadlines of the sessions opened in earlier epochs.
    has_inherited: bool,
    /// A copy of the sessions from the last tick, used to find those opened or closed since.
    known: Sessions,
    ends: BTreeMap<u64, Deadline>,
    /// The sessions by [`Deadline::checked`].
    order: BTreeSet<(u64, u64)>,
    /// The sessions whose expiry is in the log, and not applied yet.
    ending: BTreeSet<u64>,
    /// Idle sessions whose renewal is yet to be appended.
    to_log: BTreeSet<u64>,
}

/// When a session expires, in log time.
#[derive(Debug, Clone, Copy)]
struct Deadline {
    /// The deadline, which a renewal extends.
    time_ms: u64,
    /// The time at which the session is next checked for expiry; never after the deadline. A renewal does not update
    /// this field or the sorted index, so it costs only one lookup.
    checked: u64,
    /// Whether this leader has logged a renewal, or is about to.
    is_logged: bool,
}

impl Deadlines {
    /// Empty deadlines, for a leader whose log has this length when its epoch starts.
    pub(super) fn with_barrier(barrier: u64) -> Self {
        Self { barrier, ..Self::default() }
    }

    pub(super) const fn has_inherited(&self) -> bool {
        self.has_inherited
    }

    /// Whether the state at `applied` is recent enough to show which sessions are idle.
    pub(super) const fn is_current(&self, applied: u64) -> bool {
        applied >= self.barrier
    }

    /// Defers renewals until the entry in this slot, which marks the sessions as idle, is applied.
    pub(super) const fn wait_for(&mut self, slot: u64) {
        self.barrier = slot;
    }

    /// Gives the sessions of earlier epochs their deadlines. Returns whether any of them is not marked as idle.
    pub(super) fn inherit<'a>(
        &mut self,
        sessions: &Sessions,
        unapplied: impl Iterator<Item = &'a [u8]>,
        now_ms: u64,
    ) -> bool {
        let named = |command| Some(ServiceCommand::decode(command).ok()?.action.session()?.id);
        let renewed: BTreeSet<u64> = unapplied.filter_map(named).collect();
        let mut is_any_active = false;
        for (id, session) in sessions.after(0) {
            let since = inherited_idle_time(sessions, id, &renewed);
            is_any_active |= since.is_none();
            self.set_deadline(id, deadline_after(since.unwrap_or(now_ms), session.ttl_ms));
        }
        (self.known, self.has_inherited) = (sessions.clone(), true);
        is_any_active
    }

    /// Tracks the sessions that were opened or closed since the last call.
    pub(super) fn update(&mut self, sessions: &Sessions, now_ms: u64) {
        let known = std::mem::replace(&mut self.known, sessions.clone());
        for (id, session) in sessions.since(&known) {
            match session {
                Some(session) => self.set_deadline(id, deadline_after(now_ms, session.ttl_ms)),
                None => {
                    self.remove(id);
                    self.ending.remove(&id);
                }
            }
        }
    }

    /// Renews a session without a command. Returns `false` if a log entry must be applied first; the caller must then
    /// retry.
    pub(super) fn renew(&mut self, key: &SessionKey<'_>, sessions: &Sessions, applied: u64, now_ms: u64) -> bool {
        if self.ending.contains(&key.id) || !self.is_current(applied) {
            return false;
        }
        let is_idle = must_log_renewal(sessions, key.id);
        let Some(end) = self.extend(key, sessions, now_ms) else { return true };
        if is_idle && !std::mem::replace(&mut end.is_logged, true) {
            self.to_log.insert(key.id);
        }
        !is_idle
    }

    /// Renews the session that a command names, if any. The command's entry also serves as the log record of the
    /// renewal.
    pub(super) fn renew_for_command(&mut self, command: &[u8], sessions: &Sessions, now_ms: u64) {
        if self.ends.is_empty() || version(command) < 2 {
            return;
        }
        let Ok(ServiceCommand { action, .. }) = ServiceCommand::decode(command) else { return };
        if let Some(key) = renewed_session(&action) {
            self.extend(&key, sessions, now_ms);
        }
    }

    /// Takes the IDs of the idle sessions whose renewal must be logged, encoded for [`Action::SessionsRenewed`].
    pub(super) fn take_renewed(&mut self) -> Vec<u8> {
        std::iter::from_fn(|| self.to_log.pop_first()).take(MAX_PER_TICK).flat_map(u64::to_le_bytes).collect()
    }

    /// Records that the entry that expires this session has been appended.
    pub(super) fn mark_expiring(&mut self, id: u64) {
        self.remove(id);
        self.ending.insert(id);
    }

    fn set_deadline(&mut self, id: u64, time_ms: u64) {
        self.remove(id);
        self.ends.insert(id, Deadline { time_ms, checked: time_ms, is_logged: false });
        self.order.insert((time_ms, id));
    }

    fn remove(&mut self, id: u64) {
        if let Some(end) = self.ends.remove(&id) {
            self.order.remove(&(end.checked, id));
        }
    }

    /// No session expires before this log time.
    pub(super) fn next_check_ms(&self) -> Option<u64> {
        self.order.first().map(|(checked, _)| *checked)
    }

    pub(super) fn first_expired(&mut self, now_ms: u64) -> Option<u64> {
        loop {
            let &(_, id) = self.order.first().filter(|(checked, _)| *checked <= now_ms)?;
            let end = self.ends.get_mut(&id)?;
            if end.time_ms == end.checked {
                return Some(id);
            }
            end.checked = end.time_ms;
            self.order.pop_first();
            self.order.insert((end.time_ms, id));
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A session lasts for its full TTL after a renewal.
fn deadline_after(time_ms: u64, ttl_ms: u64) -> u64 {
    mutant!(SessionTimeHalved => let ttl_ms = ttl_ms / 2);
    // Adds a millisecond, because the clock is rounded down.
    time_ms.saturating_add(ttl_ms + 1)
}

/// The time at which a session was marked as idle; a new leader counts the TTL from then. `None` if the session is not
/// idle, or if an unapplied entry has renewed it.
fn inherited_idle_time(sessions: &Sessions, id: u64, renewed: &BTreeSet<u64>) -> Option<u64> {
    mutant!(IdleTimeLost => return None);
    sessions.idle_since(id).filter(|_| !renewed.contains(&id))
}

/// Whether a renewal needs a log entry. The renewal of an idle session does. Otherwise the next leader would count the
/// TTL from the idle mark, and expire the session too early.
fn must_log_renewal(sessions: &Sessions, id: u64) -> bool {
    mutant!(RenewalNotLogged => return false);
    sessions.idle_since(id).is_some()
}

/// Every command that names a session renews it, including a transaction.
fn renewed_session<'a>(action: &Action<'a>) -> Option<SessionKey<'a>> {
    mutant!(TxnRenewsNothing if matches!(action, Action::TxnFor { .. }) => return None);
    action.session()
}

impl Deadlines {
    /// Extends a session's deadline, if the renewal comes from the session's owner. A session without a deadline is
    /// left alone, because the next tick gives it its full TTL.
    fn extend(&mut self, key: &SessionKey<'_>, sessions: &Sessions, now_ms: u64) -> Option<&mut Deadline> {
        mutant!(SessionNotRenewed => return None);
        let ttl_ms = sessions.of(key).ok()?.ttl_ms;
        let end = self.ends.get_mut(&key.id)?;
        end.time_ms = end.time_ms.max(deadline_after(now_ms, ttl_ms));
        Some(end)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::ask::ClientResult;
    use crate::service::command::Lease;
    use crate::service::reply::Reply;
    use crate::service::sessions::SessionIds;
    use crate::strong::snapshots::tests::SingleNode;
    use crate::strong::{Replica, TICK_MS};
    use crate::types::RequestId;

    const TTL_TICKS: u64 = 30;

    fn run(alone: &mut SingleNode, action: Action<'_>) -> Reply {
        let command = ServiceCommand { request: None, time_ms: 0, author: 1, action }.encode();
        alone.step(|strong, out| strong.command(RequestId(1), command, false, 100, out));
        match alone.results.pop() {
            Some(ClientResult::Applied { result: Ok(reply), .. }) => reply,
            other => panic!("no answer: {other:?}"),
        }
    }

    fn open(alone: &mut SingleNode) -> u64 {
        let opened = run(alone, Action::SessionOpen { name: None, caller: None, ttl_ms: TTL_TICKS * TICK_MS });
        opened.position().unwrap().counter
    }

    /// The number of ticks until all sessions have expired, with `call` running before each tick.
    fn ticks_to_expiry(alone: &mut SingleNode, mut call: impl FnMut(&mut SingleNode, u64)) -> u64 {
        let last = 5 * TTL_TICKS;
        let is_over = |tick: &u64| {
            call(alone, *tick);
            alone.step(Replica::on_tick);
            alone.strong.services().sessions_list(0, 1).entries.is_empty()
        };
        (1..=last).find(is_over).unwrap_or(last)
    }

    fn renew(alone: &mut SingleNode, id: u64, caller: Option<&str>) {
        let renews = Some((SessionIds::One(id), caller.map(str::to_owned)));
        alone.step(|strong, out| strong.read(RequestId(2), renews, 100, out));
        assert_eq!(alone.results.pop(), Some(ClientResult::Readable(Ok(()))));
    }

    #[test]
    fn session_expires_after_ttl_without_renewal() {
        let mut alone = SingleNode::new();
        open(&mut alone);
        let full = TTL_TICKS..=TTL_TICKS + 2;
        assert!(full.contains(&ticks_to_expiry(&mut alone, |_, _| ())));
        let id = open(&mut alone);
        let at = 20;
        let renewed = ticks_to_expiry(&mut alone, |alone, tick| {
            if tick == at {
                renew(alone, id, None)
            }
        });
        assert!(full.contains(&(renewed - at)), "{renewed}");
        let id = open(&mut alone);
        let put = |alone: &mut SingleNode, tick| {
            let lease = Lease::Session(SessionKey { id, caller: None });
            if tick == at {
                run(alone, Action::KvPutFor { key: "k", value: "<int>1</int>", version: None, lease, fence: None });
            }
        };
        let renewed = ticks_to_expiry(&mut alone, put);
        assert!(full.contains(&(renewed - at)), "{renewed}");
        assert_eq!(alone.strong.services().keys(), 0);
    }

    #[test]
    fn sessions_with_many_keys_end_over_several_ticks() {
        let mut alone = SingleNode::new();
        let sessions: Vec<SessionKey<'_>> = (0..3).map(|_| SessionKey { id: open(&mut alone), caller: None }).collect();
        for (&session, number) in sessions.iter().flat_map(|session| (0..1000).map(move |number| (session, number))) {
            let (key, lease) = (format!("{} {number}", session.id), Lease::Session(session));
            run(&mut alone, Action::KvPutFor { key: &key, value: "v", version: None, lease, fence: None });
        }
        alone.step(|strong, out| {
            strong.on_tick(out);
            sessions.iter().for_each(|&session| _ = strong.propose(Action::SessionClose { session }));
        });
        for keys in [2000, 1000, 0] {
            assert_eq!(alone.strong.services().keys(), keys);
            alone.step(Replica::on_tick);
        }
    }

    #[test]
    fn renewal_appends_no_entry_and_requires_owner() {
        let mut alone = SingleNode::new();
        let id = open(&mut alone);
        let length = alone.strong.log().durable().length();
        assert_eq!(ticks_to_expiry(&mut alone, |alone, _| renew(alone, id, None)), 5 * TTL_TICKS);
        assert_eq!(alone.strong.log().durable().length(), length);
        assert!(ticks_to_expiry(&mut alone, |alone, _| renew(alone, id, Some("another"))) < 2 * TTL_TICKS);
    }

    #[test]
    fn expiring_session_does_not_block_other_renewals() {
        let mut alone = SingleNode::new();
        let ids = [open(&mut alone), open(&mut alone), open(&mut alone)];
        (0..10).for_each(|_| alone.step(Replica::on_tick));
        let before = alone.strong.deadlines.ends.clone();
        alone.strong.deadlines.ending.insert(ids[0]);
        assert!(!alone.strong.renew_all(&SessionIds::Many(ids.into()), None));
        assert_eq!(ids.map(|id| alone.strong.deadlines.ends[&id].time_ms > before[&id].time_ms), [false, true, true]);
    }

    #[test]
    pub(crate) fn new_leader_gives_every_session_its_full_ttl() {
        let mut alone = SingleNode::new();
        open(&mut alone);
        (0..TTL_TICKS - 1).for_each(|_| alone.step(Replica::on_tick));
        alone.step(|strong, out| {
            strong.log.resign();
            strong.elect(out);
        });
        while alone.strong.log().leads().is_none() {
            alone.step(Replica::on_tick);
        }
        assert!(ticks_to_expiry(&mut alone, |_, _| ()) >= TTL_TICKS);
    }
}
