//! Snapshots of the services' state, which allow the log to discard earlier entries.
//!
//! A snapshot is a copy of the state, which shares structure with it and costs nothing. But its bytes must be on disk
//! before the log is compacted, and writing takes time. So a snapshot takes two steps. The driver takes a due one
//! ([`super::Strong::take_due`]), and another thread writes its state ([`Due::state`]). Then the driver returns it
//! ([`super::Strong::snapshot_written`]), and a small record makes it valid.
//!
//! While this node fetches a snapshot, the rows that have arrived are due in the same way, part by part. No record follows
//! them: the store has them already when the log takes the snapshot over.
//!
//! Only one snapshot is written at a time. When it returns, it is dropped if a newer one was installed meanwhile, or if
//! the log was replaced, which the hash of the chain shows. If it never returns because the process crashed, nothing is
//! lost: the entries are still there.

use crate::Out;
use crate::log::Log;
use crate::log::entries::Compacted;
use crate::service::Services;

/// When a snapshot is due: after this many entries, and always once the log reaches this size.
///
/// In a large state the entries must also be as many as an eighth of its keys. Each change after a snapshot first copies
/// a node of the tree that the snapshot shares, and this is rarer if snapshots are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Snapshots {
    /// The number of entries.
    pub entries: u64,
    /// The size of the commands, in bytes.
    pub bytes: usize,
}

impl Default for Snapshots {
    fn default() -> Self {
        Self { entries: 50_000, bytes: 64 << 20 }
    }
}

/// How much longer the log may become while another node fetches the last snapshot.
const TRANSFER_LOG_FACTOR: usize = 4;

/// A snapshot whose state must be written.
#[derive(Debug, Clone)]
pub struct Due {
    /// The last slot that it covers.
    slot: u64,
    /// The hash of the chain up to that slot.
    hash: u64,
    services: Services,
}

impl Due {
    /// What to write.
    #[must_use]
    pub const fn state(&self) -> &Services {
        &self.services
    }

    /// The state is on disk: lets the log discard the entries that it covers, unless it is only a part of a snapshot.
    pub(super) fn compact(self, log: &mut Log, applied: u64, out: &mut Out) -> Compacted {
        let (slot, hash) = if mutant!(SnapshotOfLaterSlot) {
            (applied, log.memory().entries.hash_at(applied))
        } else {
            (self.slot, Some(self.hash))
        };
        match hash {
            Some(hash) if !self.services.is_part() => log.compact((slot, hash), self.services, out),
            _ => Compacted::default(),
        }
    }
}

/// Schedules the snapshots of a node, one at a time.
#[derive(Debug, Clone, Default)]
pub(super) struct Compaction {
    /// The snapshot being written: its slot, and the hash of the chain up to it.
    writing: Option<(u64, u64)>,
    /// The snapshot to write, until [`Compaction::take_due`] returns it.
    due: Option<Due>,
}

impl Compaction {
    /// Checks whether a snapshot is due. `services` is the state at `applied`; the log keeps `tail` entries of a snapshot.
    pub(super) fn check(&mut self, when: Snapshots, tail: u64, log: &mut Log, services: &Services, applied: u64) {
        if self.writing.is_some() {
            return;
        }
        if let Some((slot, hash, arrived)) = log.take_arrived() {
            self.writing = Some((slot, hash));
            self.due = Some(Due { slot, hash, services: arrived });
            return;
        }
        let durable = log.memory();
        let kept = durable.snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
        let Snapshots { entries, bytes } = when;
        let (weight, since, is_sending_snapshot) =
            (durable.entries.weight(), applied.saturating_sub(kept), log.is_sending_snapshot());
        let many = since >= entries.max(services.keys() / 8) && !is_sending_snapshot;
        let bytes = if is_sending_snapshot { bytes.saturating_mul(TRANSFER_LOG_FACTOR) } else { bytes };
        // The entries kept for late followers after a snapshot must not trigger the next one.
        let heavy = weight >= bytes && since > tail;
        if !(many || heavy) {
            return;
        }
        let slot = applied - u64::from(mutant!(SnapshotOfEarlierSlot));
        let Some(hash) = durable.entries.hash_at(slot) else { return };
        self.writing = Some((slot, hash));
        self.due = Some(Due { slot, hash, services: services.clone() });
    }

    pub(super) const fn take_due(&mut self) -> Option<Due> {
        self.due.take()
    }

    /// This snapshot is on disk, so the next one may become due.
    pub(super) fn written(&mut self, due: &Due) {
        self.writing.take_if(|writing| *writing == (due.slot, due.hash));
    }

    /// The snapshot could not be written, so it may become due again.
    pub(super) const fn give_up(&mut self) {
        self.writing = None;
    }
}

#[cfg(test)]
pub(super) mod tests {
    use rand::SeedableRng;
    use rand_pcg::Pcg64Mcg;

    use super::*;
    use crate::ask::Done;
    use crate::log;
    use crate::log::state::{DurableState, Record as LogRecord};
    use crate::quorum::Members;
    use crate::service::command::{Action, Command};
    use crate::strong::{Options, Strong};
    use crate::types::{NodeId, RequestId};
    use crate::{Effect, Event, Record};

    const EVERY: u64 = 5;

    /// The only node of its cluster, which leads.
    pub(in crate::strong) struct Alone {
        pub(in crate::strong) strong: Strong,
        /// The slots of the saved snapshots.
        saved: Vec<u64>,
        /// The answers to clients.
        pub(in crate::strong) told: Vec<Done>,
        puts: u64,
    }

    impl Alone {
        pub(in crate::strong) fn new() -> Self {
            Self::with(log::Options::default())
        }

        fn with(log: log::Options) -> Self {
            let id = NodeId::new(1).unwrap();
            let snapshots = Snapshots { entries: EVERY, bytes: usize::MAX };
            let options = Options { snapshots, log, ..Options::default() };
            let durable = DurableState { proven: true, ..DurableState::default() };
            let members = Members::new([id]).unwrap();
            let strong = Strong::new(id, members, options, durable, Pcg64Mcg::seed_from_u64(1));
            let mut alone = Self { strong, saved: Vec::new(), told: Vec::new(), puts: 0 };
            while alone.strong.log().leads().is_none() {
                alone.step(Strong::on_tick);
            }
            alone
        }

        pub(in crate::strong) fn step(&mut self, step: impl FnOnce(&mut Strong, &mut Out)) {
            let mut out = Out::default();
            step(&mut self.strong, &mut out);
            self.strong.flush(&mut out);
            while !out.is_empty() {
                for effect in out.drain().collect::<Vec<_>>() {
                    match effect {
                        Effect::Send { message, .. } => self.strong.on_message(self.strong.id, message, &mut out),
                        Effect::Save(Record::Log(LogRecord::Compact { snapshot, .. })) => {
                            self.saved.push(snapshot.slot)
                        }
                        Effect::Notify(Event::Done { done, .. }) => self.told.push(done),
                        _ => {}
                    }
                }
                self.strong.flush(&mut out);
            }
        }

        pub(in crate::strong) fn put(&mut self, count: u64) {
            (0..count).for_each(|_| self.put_key("k"));
        }

        pub(in crate::strong) fn put_key(&mut self, key: &str) {
            self.puts += 1;
            let (request, value) = (RequestId(self.puts), self.puts.to_string());
            let action = Action::KvPut { key, value: &value, fence: None };
            let command = Command { request: None, time_ms: 0, author: 1, action };
            self.step(|strong, out| strong.command(request, command.encode(), false, 100, out));
        }
    }

    #[test]
    fn one_at_a_time_is_written_while_the_log_goes_on() {
        let mut alone = Alone::new();
        alone.put(EVERY);
        let due = alone.strong.take_due().unwrap();
        alone.put(3 * EVERY);
        assert!(alone.strong.take_due().is_none(), "one is being written");
        assert!(due.slot < alone.strong.applied());
        alone.step(|strong, out| _ = strong.snapshot_written(due.clone(), out));
        assert_eq!(alone.saved, [due.slot]);
        let kept = alone.strong.log().memory().snapshot.clone().unwrap();
        assert_eq!(kept.state.applied().counter, due.slot, "it is the state of its slot, and not of now");
        // The entries added meanwhile make the next snapshot due at once.
        let next = alone.strong.take_due().unwrap();
        assert_eq!(next.slot, alone.strong.applied());
        // The same snapshot again has no effect, and does not allow a third one.
        alone.step(|strong, out| _ = strong.snapshot_written(due, out));
        assert!(alone.strong.take_due().is_none());
        alone.step(|strong, out| _ = strong.snapshot_written(next.clone(), out));
        assert_eq!(alone.saved, [EVERY, next.slot]);
    }

    #[test]
    fn one_that_found_no_room_is_due_again() {
        let mut alone = Alone::new();
        alone.put(EVERY);
        alone.strong.take_due().unwrap();
        alone.strong.give_snapshot_up();
        alone.put(1);
        assert!(alone.strong.take_due().is_some());
    }

    /// A node with a snapshot that another node fetches, and so many entries since that the next one would be due.
    fn lending() -> Alone {
        let mut alone = Alone::with(log::Options { tail: 0, ..log::Options::default() });
        alone.put(EVERY);
        let due = alone.strong.take_due().unwrap();
        alone.step(|strong, out| _ = strong.snapshot_written(due, out));
        let fetch = log::Message::Fetch { epoch: None, after: 0, offset: 0, rows: Some(Vec::new()) };
        alone.step(|strong, out| strong.log.on_message(NodeId::new(2).unwrap(), fetch, out));
        alone.put(3 * EVERY);
        alone
    }

    /// Otherwise a node that fetches a large state under load would never have all of it.
    #[test]
    fn none_is_due_while_another_node_fetches_the_last_one() {
        let mut alone = lending();
        assert!(alone.strong.take_due().is_none());
        while alone.strong.log().is_sending_snapshot() {
            alone.step(Strong::on_tick);
        }
        alone.put(1);
        assert!(alone.strong.take_due().is_some(), "the other node has given up");
    }

    #[test]
    fn one_is_due_all_the_same_if_the_log_has_become_too_long() {
        let mut alone = lending();
        let weight = alone.strong.log().memory().entries.weight();
        alone.strong.options.snapshots.bytes = weight;
        alone.put(1);
        assert!(alone.strong.take_due().is_none());
        alone.strong.options.snapshots.bytes = weight / TRANSFER_LOG_FACTOR;
        alone.put(1);
        assert!(alone.strong.take_due().is_some());
    }

    /// The log may have come to this slot in another way while the part was written.
    #[test]
    fn a_part_of_a_state_is_no_snapshot() {
        let mut alone = Alone::new();
        alone.put(EVERY);
        let due = alone.strong.take_due().unwrap();
        let part = Due { services: Services::default(), ..due.clone() };
        alone.step(|strong, out| _ = strong.snapshot_written(part, out));
        assert!(alone.saved.is_empty() && alone.strong.take_due().is_some(), "the next one may be written");
        alone.step(|strong, out| _ = strong.snapshot_written(due, out));
        assert_eq!(alone.saved, [EVERY]);
    }

    #[test]
    fn a_node_that_starts_has_no_snapshot_under_way() {
        let mut alone = Alone::new();
        alone.put(EVERY);
        let lost = alone.strong.take_due().unwrap();
        let durable = alone.strong.log().memory().clone();
        let Alone { strong: before, .. } = alone;
        let rng = Pcg64Mcg::seed_from_u64(2);
        let members = before.log().membership().clone();
        let mut strong = Strong::new(before.id, members, before.options, durable, rng);
        strong.settle(&mut Out::default());
        assert!(strong.applied() >= lost.slot);
        assert_eq!(strong.take_due().map(|due| due.slot), Some(strong.applied()), "it is due again");
    }
}
