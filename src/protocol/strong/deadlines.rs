//! Decides when sessions end.
//!
//! Only the leader counts the time of sessions, in its memory, and only their ends go through the log. So a call that
//! renews a session costs no entry: the node that takes it asks the leader as for a read, and the leader lets the session
//! live on before it makes sure that it still leads. A new leader gives every session its full time again.
//!
//! So a session lives at least for its time to live from the start of the last call that named it and was answered: the next
//! leader is elected after a majority has confirmed this one, and begins to count then.
//!
//! When the time of a session has passed, the leader appends its end. Calls that name it from then on wait for that entry.

use std::collections::{BTreeMap, BTreeSet};

use super::{ServiceCommand, Strong, TICK_MS};
use crate::protocol::service::command::{Action, SessionKey, version};
use crate::protocol::service::sessions::{SessionIds, Sessions};

/// The most sessions that end in one tick; others follow with the next ones.
const MOST_ENDS: usize = 1000;

/// What the leader knows of the sessions' time. It begins empty with each epoch.
#[derive(Debug, Clone, Default)]
pub(super) struct Deadlines {
    /// The sessions as of the last tick.
    known: Sessions,
    ends: BTreeMap<u64, End>,
    /// The sessions by [`End::checked`].
    order: BTreeSet<(u64, u64)>,
    /// The sessions whose end is in the log, and not applied yet.
    ending: BTreeSet<u64>,
}

/// When a session ends.
#[derive(Debug, Clone, Copy)]
struct End {
    /// At this tick, unless a call names it before.
    tick: u64,
    /// When the leader looks at it next: not later. A renewal leaves this as it is, and so costs one search.
    checked: u64,
}

/// The end of a session that has its full time from this tick on.
fn full_time(now_ticks: u64, ttl_ms: u64) -> u64 {
    let ttl_ms = if mutant!(SessionTimeHalved) { ttl_ms / 2 } else { ttl_ms };
    // One more, because a part of this tick has passed.
    now_ticks.saturating_add(ttl_ms.div_ceil(TICK_MS) + 1)
}

impl Deadlines {
    fn set(&mut self, id: u64, tick: u64) {
        if let Some(before) = self.ends.insert(id, End { tick, checked: tick }) {
            self.order.remove(&(before.checked, id));
        }
        self.order.insert((tick, id));
    }

    fn forget(&mut self, id: u64) {
        if let Some(end) = self.ends.remove(&id) {
            self.order.remove(&(end.checked, id));
        }
    }

    /// The first session whose time has passed.
    fn first_over(&mut self, now_ticks: u64) -> Option<u64> {
        loop {
            let &(_, id) = self.order.first().filter(|(checked, _)| *checked <= now_ticks)?;
            let end = self.ends.get_mut(&id)?;
            if end.tick == end.checked {
                return Some(id);
            }
            end.checked = end.tick;
            self.order.pop_first();
            self.order.insert((end.tick, id));
        }
    }
}

impl Strong {
    /// A call names a session, which lives on by that. Returns `false` if the session's end is in the log already: then the
    /// caller has to wait for that.
    fn renew(&mut self, key: &SessionKey<'_>) -> bool {
        if self.deadlines.ending.contains(&key.id) {
            return false;
        }
        // A session that this node does not know yet gets its full time when it does.
        if mutant!(SessionNotRenewed) {
            return true;
        }
        if let (Ok(session), Some(end)) = (self.services.sessions().of(key), self.deadlines.ends.get_mut(&key.id)) {
            end.tick = full_time(self.now_ticks, session.ttl_ms);
        }
        true
    }

    /// The same for all of these, also if the caller has to wait for the end of some.
    pub(super) fn renew_all(&mut self, sessions: &SessionIds, caller: Option<&str>) -> bool {
        let ending = sessions.as_slice().iter().filter(|&&id| !self.renew(&SessionKey { id, caller }));
        ending.count() == 0
    }

    /// The same for the session that a command names, if any.
    pub(super) fn renew_by(&mut self, command: &[u8]) {
        if self.deadlines.ends.is_empty() || version(command) < 2 {
            return;
        }
        let Ok(ServiceCommand { action, .. }) = ServiceCommand::decode(command) else { return };
        let is_overlooked = mutant!(TxnRenewsNothing) && matches!(action, Action::TxnFor { .. });
        if let Some(key) = action.session().filter(|_| !is_overlooked) {
            self.renew(&key);
        }
    }

    /// Appends the ends of the sessions whose time has passed.
    pub(super) fn end_sessions(&mut self) {
        let (sessions, now) = (self.services.sessions(), self.now_ticks);
        let known = std::mem::replace(&mut self.deadlines.known, sessions.clone());
        for (id, session) in sessions.since(&known) {
            match session {
                Some(session) => self.deadlines.set(id, full_time(now, session.ttl_ms)),
                None => {
                    self.deadlines.forget(id);
                    self.deadlines.ending.remove(&id);
                }
            }
        }
        for _ in 0..MOST_ENDS {
            let Some(id) = self.deadlines.first_over(now) else { break };
            if self.propose(Action::SessionExpire { id }).is_none() {
                break;
            }
            self.deadlines.forget(id);
            self.deadlines.ending.insert(id);
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::protocol::ask::Done;
    use crate::protocol::service::command::Lease;
    use crate::protocol::service::reply::Reply;
    use crate::protocol::strong::snapshots::tests::Alone;
    use crate::protocol::types::RequestId;

    const TTL_TICKS: u64 = 30;

    fn run(alone: &mut Alone, action: Action<'_>) -> Reply {
        let command = ServiceCommand { request: None, time_ms: 0, author: 1, action }.encode();
        alone.step(|strong, out| strong.command(RequestId(1), command, false, 100, out));
        match alone.told.pop() {
            Some(Done::Applied { result: Ok(reply), .. }) => reply,
            other => panic!("no answer: {other:?}"),
        }
    }

    fn open(alone: &mut Alone) -> u64 {
        let opened = run(alone, Action::SessionOpen { name: None, caller: None, ttl_ms: TTL_TICKS * TICK_MS });
        opened.position().unwrap().counter
    }

    /// For how many ticks the sessions still last, when these calls come before each tick.
    fn lasts(alone: &mut Alone, mut call: impl FnMut(&mut Alone, u64)) -> u64 {
        let last = 5 * TTL_TICKS;
        let is_over = |tick: &u64| {
            call(alone, *tick);
            alone.step(Strong::on_tick);
            alone.strong.services().sessions_list(0, 1).entries.is_empty()
        };
        (1..=last).find(is_over).unwrap_or(last)
    }

    fn renew(alone: &mut Alone, id: u64, caller: Option<&str>) {
        let renews = Some((SessionIds::One(id), caller.map(str::to_owned)));
        alone.step(|strong, out| strong.read(RequestId(2), renews, 100, out));
        assert_eq!(alone.told.pop(), Some(Done::Readable(Ok(()))));
    }

    #[test]
    fn a_session_ends_when_no_call_names_it_for_its_time() {
        let mut alone = Alone::new();
        open(&mut alone);
        let full = TTL_TICKS..=TTL_TICKS + 2;
        assert!(full.contains(&lasts(&mut alone, |_, _| ())));
        let id = open(&mut alone);
        let at = 20;
        let renewed = lasts(&mut alone, |alone, tick| {
            if tick == at {
                renew(alone, id, None)
            }
        });
        assert!(full.contains(&(renewed - at)), "{renewed}");
        let id = open(&mut alone);
        let put = |alone: &mut Alone, tick| {
            let lease = Lease::Session(SessionKey { id, caller: None });
            if tick == at {
                run(alone, Action::KvPutFor { key: "k", value: "<int>1</int>", version: None, lease, fence: None });
            }
        };
        let renewed = lasts(&mut alone, put);
        assert!(full.contains(&(renewed - at)), "{renewed}");
        assert_eq!(alone.strong.services().keys(), 0);
    }

    #[test]
    fn renewals_cost_no_entry_and_are_the_owners() {
        let mut alone = Alone::new();
        let id = open(&mut alone);
        let length = alone.strong.log().memory().length();
        assert_eq!(lasts(&mut alone, |alone, _| renew(alone, id, None)), 5 * TTL_TICKS);
        assert_eq!(alone.strong.log().memory().length(), length);
        assert!(lasts(&mut alone, |alone, _| renew(alone, id, Some("another"))) < 2 * TTL_TICKS);
    }

    #[test]
    fn a_session_that_is_ending_keeps_no_other_from_being_renewed() {
        let mut alone = Alone::new();
        let ids = [open(&mut alone), open(&mut alone), open(&mut alone)];
        (0..10).for_each(|_| alone.step(Strong::on_tick));
        let before = alone.strong.deadlines.ends.clone();
        alone.strong.deadlines.ending.insert(ids[0]);
        assert!(!alone.strong.renew_all(&SessionIds::Many(ids.into()), None));
        assert_eq!(ids.map(|id| alone.strong.deadlines.ends[&id].tick > before[&id].tick), [false, true, true]);
    }

    #[test]
    pub(crate) fn a_new_leader_gives_every_session_its_full_time() {
        let mut alone = Alone::new();
        open(&mut alone);
        (0..TTL_TICKS - 1).for_each(|_| alone.step(Strong::on_tick));
        alone.step(|strong, out| {
            strong.log.resign();
            strong.elect(out);
        });
        while alone.strong.log().leads().is_none() {
            alone.step(Strong::on_tick);
        }
        assert!(lasts(&mut alone, |_, _| ()) >= TTL_TICKS);
    }
}
