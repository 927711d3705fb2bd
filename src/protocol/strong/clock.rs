//! Log time: the clock by which locks, keys, deliveries and sessions expire.
//!
//! The leader writes its log time into every entry. Nothing expires early as long as this rule holds: *between any two
//! entries, log time advances no more than real time did*. A leader's log time runs with its monotonic clock, so the rule
//! only restricts where a new leader starts: not ahead of any leader whose entries are in its log.
//!
//! Every node therefore tracks a lower bound on the log time of the newest epoch that has a committed command. It learns
//! this bound from entries and from heartbeats, and advances it by its own clock. A new leader starts from that bound.
//! The bound advances a thousandth slower than that clock, so that a fast clock cannot get ahead of the leader's.
//! Time without a leader counts, and a change of leader loses only the delay of a message.
//!
//! If all nodes restart, log time resumes at the last entry. [`CHECKPOINT_MS`] limits what that loses.

use crate::bully::LogTime;
use crate::log::Log;
use crate::log::entries::Command;
use crate::service::Services;
use crate::service::command::proposed_time;
use crate::types::{Ballot, NodeId};

/// The length of a tick.
pub(super) const TICK_MS: u64 = 10;

/// While something can expire, the leader writes its time into the log at least this often.
pub(super) const CHECKPOINT_MS: u64 = 60_000;

/// The maximum clock drift between two nodes: one part in `DRIFT`.
const DRIFT: u64 = 1000;

/// A node's knowledge of log time.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Clock {
    /// The first reading of the monotonic clock. `None` if the driver never sets the clock, as in scripted tests; local
    /// time then counts ticks.
    origin_ms: Option<u64>,
    /// Local time since this state was created.
    now_ms: u64,
    /// The lower bound on log time. It belongs to the newest epoch that is known to have a committed command.
    known: Option<Anchor>,
    /// The log time of the last epoch that this node led.
    own: Option<Anchor>,
}

/// An epoch's log time was at least `time_ms` at the local time `local_ms`.
#[derive(Debug, Clone, Copy)]
struct Anchor {
    epoch: Ballot,
    time_ms: u64,
    local_ms: u64,
    /// Whether this anchor comes from a snapshot. Its epoch is then only a guess that may be too high, so the anchor is
    /// not sent to peers.
    is_private: bool,
}

impl Anchor {
    /// The log time at the local time `now_ms`, if this node is the epoch's leader.
    const fn leader_time_at(self, now_ms: u64) -> u64 {
        self.time_ms.saturating_add(now_ms.saturating_sub(self.local_ms))
    }

    /// A lower bound on the log time at the local time `now_ms`, allowing for clock drift.
    const fn bound_at(self, now_ms: u64) -> u64 {
        self.leader_time_at(now_ms) - now_ms.saturating_sub(self.local_ms).div_ceil(DRIFT)
    }
}

impl Clock {
    pub(super) fn on_tick(&mut self) {
        if self.origin_ms.is_none() {
            self.now_ms += TICK_MS;
        }
        if let Some(own) = self.own.filter(|own| self.known.is_some_and(|known| known.epoch == own.epoch)) {
            self.merge_own(own);
        }
    }

    /// The log time now: exact on the leader, a lower bound elsewhere.
    pub(super) fn time_ms(&self, log: &Log, services: &Services) -> u64 {
        let own = self.own.filter(|own| Some(own.epoch) == log.leads()).map(|own| own.leader_time_at(self.now_ms));
        own.or_else(|| self.known.map(|known| known.bound_at(self.now_ms))).unwrap_or(0).max(services.time_ms())
    }

    /// Starts the log time for the epoch that this node leads, unless already started. `services` is the state at
    /// `applied`.
    pub(super) fn start_epoch(&mut self, log: &Log, services: &Services, applied: u64) {
        let Some(epoch) = log.leads().filter(|epoch| self.own.is_none_or(|own| own.epoch != *epoch)) else { return };
        // Also scans the unapplied entries. They are not known to be committed yet, but the new epoch's time must not
        // start before their timestamps.
        let (mut clock, mut latest, durable) = (*self, services.time_ms(), log.durable());
        for entry in (applied + 1..=durable.length()).filter_map(|slot| durable.entries.get(slot)) {
            if let Command::Service(command) = &entry.command {
                clock.observe_entry(entry.epoch, command);
                latest = latest.max(proposed_time(command).unwrap_or(0));
            }
        }
        let time_ms = clock.start_time_ms(latest);
        self.own = Some(Anchor { epoch, time_ms, local_ms: self.now_ms, is_private: false });
    }

    /// Updates the lower bound with the time of an installed snapshot. A snapshot records only the round of its last
    /// epoch, so the epoch's owner must be guessed. `id` is this node.
    pub(super) fn observe_snapshot(&mut self, id: NodeId, log: &Log, services: &Services) {
        let round = services.applied().epoch;
        let highest = Ballot { round, node: NodeId::new(i32::MAX.cast_unsigned()).unwrap_or(id) };
        let epoch = log.durable().accepted.filter(|epoch| epoch.round == round).unwrap_or(highest);
        self.merge(Anchor { epoch, time_ms: services.time_ms(), local_ms: self.now_ms + 1, is_private: true });
    }

    /// Updates the lower bound with a log time from another node's message.
    pub(super) fn observe(&mut self, LogTime { epoch, time_ms }: LogTime) {
        // The local clock is rounded down, so the message may have arrived up to a millisecond after `now_ms`.
        self.merge(Anchor { epoch, time_ms, local_ms: self.now_ms + 1, is_private: false });
    }

    /// Updates the lower bound with the timestamp of a committed entry; `command` is empty if the entry has none.
    pub(super) fn observe_entry(&mut self, epoch: Ballot, command: &[u8]) {
        let Some(time_ms) = proposed_time(command) else { return };
        // This entry is newer than any installed snapshot, even if the epoch guessed for the snapshot is higher.
        self.known.take_if(|known| known.is_private && known.epoch > epoch);
        match self.own.filter(|own| own.epoch == epoch) {
            Some(own) => self.merge_own(own),
            None => self.observe(LogTime { epoch, time_ms }),
        }
    }

    fn merge_own(&mut self, own: Anchor) {
        self.merge(Anchor { time_ms: own.leader_time_at(self.now_ms), local_ms: self.now_ms, ..own });
    }

    /// The current lower bound on log time, to send in heartbeats.
    pub(super) fn shared_bound(&self) -> Option<LogTime> {
        let known = self.known.filter(|known| !known.is_private)?;
        Some(LogTime { epoch: known.epoch, time_ms: known.bound_at(self.now_ms) })
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Clock {
    /// Local time follows the monotonic clock, because ticks may come early.
    pub(super) fn set_local_time(&mut self, clock_ms: u64) {
        mutant!(TimeByTicks => return);
        self.now_ms = clock_ms.saturating_sub(*self.origin_ms.get_or_insert(clock_ms));
    }

    /// The log time at which a new leader starts. It uses its lower bound, so that time without a leader counts too.
    /// The result is never before `latest_ms`, the time of its latest entry.
    fn start_time_ms(&self, latest_ms: u64) -> u64 {
        mutant!(LeaderlessTimeLost => return latest_ms);
        self.known.map_or(latest_ms, |known| known.bound_at(self.now_ms).max(latest_ms))
    }

    /// Keeps the bound of the newer epoch even if its time is lower, because leases are measured by that epoch's time.
    fn merge(&mut self, new: Anchor) {
        let rank = |anchor: Anchor| (anchor.epoch, anchor.bound_at(self.now_ms + 1));
        mutant!(OldEpochTimeKept if self.known.is_some_and(|known| rank(known).1 > rank(new).1) => return);
        if self.known.is_none_or(|known| rank(known) < rank(new)) {
            self.known = Some(new);
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_pcg::Pcg64Mcg;

    use super::*;
    use crate::bully::{Heartbeat, Message as Election, Rank};
    use crate::log::entries::Entries;
    use crate::log::state::{DurableState, Snapshot};
    use crate::quorum::Members;
    use crate::service::command::{Action, Command as ServiceCommand, VERSION};
    use crate::strong::{Options, Position, Replica};
    use crate::testing::cluster::node;
    use crate::{Effect, Message, Out};

    #[test]
    fn leader_resumes_log_time_from_fetched_snapshot() {
        const DAY_MS: u64 = 86_400_000;
        let mut state = Services::default();
        let command = ServiceCommand { request: None, time_ms: DAY_MS, author: 2, action: Action::Expire };
        state.apply(Position { epoch: 1, counter: 1 }, &command.encode(), &mut Vec::new());
        let epoch = Some(Ballot { round: 1, node: node(2) });
        let behind = DurableState { promised: epoch, proven: true, ..DurableState::default() };
        let (entries, snapshot) = (Entries::after(1, 7), Some(Snapshot { slot: 1, hash: 7, state, members: None }));
        let ahead = DurableState { accepted: epoch, committed: 1, entries, snapshot, ..behind.clone() };
        let mut nodes = [(1, behind), (2, ahead)].map(|(id, durable)| {
            let rng = Pcg64Mcg::seed_from_u64(1);
            let members = Members::new([1, 2].map(node)).unwrap();
            (Replica::new(node(id), members, Options::default(), durable, rng), Out::default())
        });

        let (candidate, out) = &mut nodes[0];
        let heartbeat = Heartbeat {
            quiet: false,
            rank: Rank { epoch, counter: 1, id: node(2) },
            coordinator: None,
            hears_coordinator: false,
            eligible: false,
            hears: [node(1)].into(),
            asks: false,
            version: VERSION,
            time: None,
        };
        candidate.on_message(node(2), Election::Heartbeat(heartbeat).into(), out);
        candidate.campaign(out);
        for from in [0, 1].repeat(10) {
            let sender = nodes[from].0.id;
            for effect in nodes[from].1.drain().collect::<Vec<_>>() {
                // Delivers only log messages, because the election would otherwise make node 2 the leader.
                if let Effect::Send { to, message: message @ Message::Log(_) } = effect {
                    let (receiver, out) = nodes.iter_mut().find(|(strong, _)| strong.id == to).unwrap();
                    receiver.on_message(sender, message, out);
                }
            }
        }

        let (leader, out) = &mut nodes[0];
        leader.on_tick(out);
        assert!(leader.log.leads().is_some());
        assert_eq!(leader.time_ms(), DAY_MS + TICK_MS);
    }

    #[test]
    fn entry_after_a_snapshot_advances_the_log_time() {
        let epoch = |node| Ballot { round: 7, node: NodeId::new(node).unwrap() };
        let snapshot = Anchor { epoch: epoch(i32::MAX.cast_unsigned()), time_ms: 1000, local_ms: 1, is_private: true };
        let mut clock = Clock { known: Some(snapshot), ..Clock::default() };
        let command = ServiceCommand { request: None, time_ms: 5000, author: 3, action: Action::Expire };
        clock.observe_entry(epoch(3), &command.encode());
        assert_eq!(clock.shared_bound(), Some(LogTime { epoch: epoch(3), time_ms: 5000 }));
    }

    #[test]
    fn log_time_on_follower_with_fast_clock_never_exceeds_the_leaders() {
        let (mut clock, epoch) = (Clock::default(), Ballot { round: 1, node: NodeId::new(1).unwrap() });
        // A day with a heartbeat each second, and a clock that is 500 ppm fast.
        for time_ms in (0..86_400_000).step_by(1000) {
            clock.set_local_time(time_ms + time_ms / 2000);
            let bound = clock.shared_bound().map_or(time_ms, |reading| reading.time_ms);
            assert!(bound <= time_ms && time_ms <= bound + 3, "{bound} at {time_ms}");
            clock.observe(LogTime { epoch, time_ms });
        }
    }
}
