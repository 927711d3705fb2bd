//! Snapshots of the services' state, which allow the log to discard earlier entries.
//!
//! A snapshot is a copy of the state, which shares structure with it and costs nothing. But its bytes must be on disk
//! before the log is compacted, and writing takes time. So a snapshot takes two steps. The driver takes a due one
//! ([`super::Replica::take_due`]), and another thread writes its state ([`Due::state`]). Then the driver returns it
//! ([`super::Replica::snapshot_written`]), and a small record makes it valid.
//!
//! While this node fetches a snapshot, the driver writes the received rows in the same way, in several batches. No
//! record follows these writes: the store already has the rows when the log installs the snapshot.
//!
//! Only one snapshot is written at a time. When it returns, it is dropped if a newer one was installed meanwhile, or if
//! the log was replaced, which the hash of the chain shows. If it never returns because the process crashed, nothing is
//! lost: the entries are still there.

use crate::Out;
use crate::log::Log;
use crate::log::entries::Compacted;
use crate::service::Services;

/// The snapshot thresholds: a snapshot is due after this many entries, and always once the log reaches this size.
///
/// For a large state, the number of entries must also reach an eighth of its keys. Each change after a snapshot first
/// copies a tree node that the snapshot shares, so fewer snapshots mean fewer copies.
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

/// The factor by which the log's size limit grows while another node fetches the last snapshot.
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
    /// The state to write.
    #[must_use]
    pub const fn state(&self) -> &Services {
        &self.services
    }

    /// Compacts the log once the state is on disk. Does nothing if the state is an incomplete fetched snapshot.
    pub(super) fn compact(self, log: &mut Log, applied: u64, out: &mut Out) -> Compacted {
        match self.position(log, applied) {
            Some(position) if !self.services.is_part() => log.compact(position, self.services, out),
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
    /// Checks whether a snapshot is due. `services` is the state at `applied`; compaction keeps `tail` entries.
    pub(super) fn check_due(&mut self, when: Snapshots, tail: u64, log: &mut Log, services: &Services, applied: u64) {
        if self.writing.is_some() {
            return;
        }
        if let Some((slot, hash, arrived)) = log.take_received_rows() {
            return self.schedule(Due { slot, hash, services: arrived });
        }
        let durable = log.durable();
        let kept = durable.snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
        let Snapshots { entries, bytes } = when;
        let (since, is_sending_snapshot) = (applied.saturating_sub(kept), log.is_sending_snapshot());
        let many = since >= entries.max(services.keys() / 8) && !is_sending_snapshot;
        let bytes = if is_sending_snapshot { bytes.saturating_mul(TRANSFER_LOG_FACTOR) } else { bytes };
        // Triggers by size only if more entries were applied since the last snapshot than the tail kept for lagging
        // followers. Otherwise a large tail alone would trigger the next snapshot.
        let heavy = durable.entries.weight() >= bytes && since > tail;
        if (many || heavy)
            && let Some(due) = Due::capture(services, applied, log)
        {
            self.schedule(due);
        }
    }

    fn schedule(&mut self, due: Due) {
        (self.writing, self.due) = (Some((due.slot, due.hash)), Some(due));
    }

    pub(super) const fn take_due(&mut self) -> Option<Due> {
        self.due.take()
    }

    /// Records that this snapshot is on disk, so that the next one may become due.
    pub(super) fn mark_written(&mut self, due: &Due) {
        self.writing.take_if(|writing| *writing == (due.slot, due.hash));
    }

    /// Abandons the snapshot being written, so that another may become due.
    pub(super) const fn give_up(&mut self) {
        self.writing = None;
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Due {
    /// Takes a snapshot at the applied index, so that it covers exactly the entries that its state reflects.
    fn capture(services: &Services, applied: u64, log: &Log) -> Option<Self> {
        mutant!(SnapshotOfEarlierSlot => let applied = applied - 1);
        Some(Self { slot: applied, hash: log.durable().entries.hash_at(applied)?, services: services.clone() })
    }

    /// The slot and chain hash at which the snapshot was taken. Entries that were applied while it was being written do
    /// not change them.
    fn position(&self, log: &Log, applied: u64) -> Option<(u64, u64)> {
        mutant!(SnapshotOfLaterSlot => return Some((applied, log.durable().entries.hash_at(applied)?)));
        Some((self.slot, self.hash))
    }
}

#[cfg(test)]
pub(super) mod tests {
    use rand::SeedableRng;
    use rand_pcg::Pcg64Mcg;

    use super::*;
    use crate::ask::ClientResult;
    use crate::log;
    use crate::log::state::{DurableState, Record as LogRecord};
    use crate::quorum::Members;
    use crate::service::command::{Action, Command};
    use crate::strong::{Options, Replica};
    use crate::types::{NodeId, RequestId};
    use crate::{Effect, Event, Record};

    const EVERY: u64 = 5;

    /// The only node of its cluster, which leads.
    pub(in crate::strong) struct SingleNode {
        pub(in crate::strong) strong: Replica,
        /// The slots of the saved snapshots.
        saved: Vec<u64>,
        /// The results sent to clients.
        pub(in crate::strong) results: Vec<ClientResult>,
        puts: u64,
    }

    impl SingleNode {
        pub(in crate::strong) fn new() -> Self {
            Self::with_options(log::Options::default())
        }

        fn with_options(log: log::Options) -> Self {
            let id = NodeId::new(1).unwrap();
            let snapshots = Snapshots { entries: EVERY, bytes: usize::MAX };
            let options = Options { snapshots, log, ..Options::default() };
            let durable = DurableState { proven: true, ..DurableState::default() };
            let members = Members::new([id]).unwrap();
            let strong = Replica::new(id, members, options, durable, Pcg64Mcg::seed_from_u64(1));
            let mut alone = Self { strong, saved: Vec::new(), results: Vec::new(), puts: 0 };
            while alone.strong.log().leads().is_none() {
                alone.step(Replica::on_tick);
            }
            alone
        }

        pub(in crate::strong) fn step(&mut self, step: impl FnOnce(&mut Replica, &mut Out)) {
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
                        Effect::Notify(Event::Done { done, .. }) => self.results.push(done),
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
    fn one_snapshot_is_written_at_a_time_while_log_grows() {
        let mut alone = SingleNode::new();
        alone.put(EVERY);
        let due = alone.strong.take_due().unwrap();
        alone.put(3 * EVERY);
        assert!(alone.strong.take_due().is_none(), "one is being written");
        assert!(due.slot < alone.strong.applied());
        alone.step(|strong, out| _ = strong.snapshot_written(due.clone(), out));
        assert_eq!(alone.saved, [due.slot]);
        let kept = alone.strong.log().durable().snapshot.clone().unwrap();
        assert_eq!(kept.state.applied().counter, due.slot, "the snapshot has the state at its own slot");
        // The entries added meanwhile make the next snapshot due at once.
        let next = alone.strong.take_due().unwrap();
        assert_eq!(next.slot, alone.strong.applied());
        // Reporting the first snapshot again has no effect, and does not make a third one due.
        alone.step(|strong, out| _ = strong.snapshot_written(due, out));
        assert!(alone.strong.take_due().is_none());
        alone.step(|strong, out| _ = strong.snapshot_written(next.clone(), out));
        assert_eq!(alone.saved, [EVERY, next.slot]);
    }

    #[test]
    fn abandoned_snapshot_is_scheduled_again() {
        let mut alone = SingleNode::new();
        alone.put(EVERY);
        alone.strong.take_due().unwrap();
        alone.strong.give_snapshot_up();
        alone.put(1);
        assert!(alone.strong.take_due().is_some());
    }

    /// A node that serves its snapshot to a peer, with enough later entries for the next one to be due.
    fn serving_snapshot() -> SingleNode {
        let mut alone = SingleNode::with_options(log::Options { tail: 0, ..log::Options::default() });
        alone.put(EVERY);
        let due = alone.strong.take_due().unwrap();
        alone.step(|strong, out| _ = strong.snapshot_written(due, out));
        let fetch = log::Message::Fetch { epoch: None, after: 0, offset: 0, rows: Vec::new() };
        alone.step(|strong, out| strong.log.on_message(NodeId::new(2).unwrap(), fetch, out));
        alone.put(3 * EVERY);
        alone
    }

    /// If the source replaced its snapshot during a transfer, a node that fetches a large state under load would never
    /// finish.
    #[test]
    fn no_snapshot_is_due_during_snapshot_transfer() {
        let mut alone = serving_snapshot();
        assert!(alone.strong.take_due().is_none());
        while alone.strong.log().is_sending_snapshot() {
            alone.step(Replica::on_tick);
        }
        alone.put(1);
        assert!(alone.strong.take_due().is_some(), "the other node has given up");
    }

    #[test]
    fn oversized_log_forces_snapshot_during_transfer() {
        let mut alone = serving_snapshot();
        let weight = alone.strong.log().durable().entries.weight();
        alone.strong.options.snapshots.bytes = weight;
        alone.put(1);
        assert!(alone.strong.take_due().is_none());
        alone.strong.options.snapshots.bytes = weight / TRANSFER_LOG_FACTOR;
        alone.put(1);
        assert!(alone.strong.take_due().is_some());
    }

    /// While the rows of a partly fetched snapshot are being written, normal replication may bring the log to the same
    /// slot. The partial state must not then be installed.
    #[test]
    fn partly_fetched_state_is_not_installed_as_snapshot() {
        let mut alone = SingleNode::new();
        alone.put(EVERY);
        let due = alone.strong.take_due().unwrap();
        let part = Due { services: Services::default(), ..due.clone() };
        alone.step(|strong, out| _ = strong.snapshot_written(part, out));
        assert!(alone.saved.is_empty() && alone.strong.take_due().is_some(), "the next one may be written");
        alone.step(|strong, out| _ = strong.snapshot_written(due, out));
        assert_eq!(alone.saved, [EVERY]);
    }

    #[test]
    fn unwritten_snapshot_is_scheduled_again_after_restart() {
        let mut alone = SingleNode::new();
        alone.put(EVERY);
        let lost = alone.strong.take_due().unwrap();
        let durable = alone.strong.log().durable().clone();
        let SingleNode { strong: before, .. } = alone;
        let rng = Pcg64Mcg::seed_from_u64(2);
        let members = before.log().membership().clone();
        let mut strong = Replica::new(before.id, members, before.options, durable, rng);
        strong.settle(&mut Out::default());
        assert!(strong.applied() >= lost.slot);
        assert_eq!(strong.take_due().map(|due| due.slot), Some(strong.applied()), "it is due again");
    }
}
