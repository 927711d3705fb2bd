//! A simulated disk: it keeps synced records, and a random part of the rest. It can have torn writes, be corrupted,
//! return stale data, be rolled back, and be wiped.
//!
//! It simulates `synod::store::sqlite`, and detects exactly the corruption that the store detects:
//!
//! - *Torn*: the write-ahead log ends in an incomplete record. It was not synced, so nothing relied on it, and recovery
//!   removes it. (SQLite keeps a batch completely or not at all; this disk may keep part of it, which is harder.)
//! - *Corrupt or stale rows*: a row of a table is corrupt, or was replaced by an older version. Its checksum or the
//!   table's digest is wrong, so that part of the persistent state is lost. Corrupt log entries become a gap, because
//!   the hashes before and after them are known.
//! - *A stale file*: an older database beside a newer seal. Any state may be lost; the seal records the length of the
//!   log.
//! - *Rolled back*: an older copy of the whole directory. **The store cannot detect this**; the other nodes do.
//! - *Wiped*: all data are gone, as if the node had never run.
//!
//! The state of a snapshot has a file of its own, which is append-only, and the snapshot record holds the offset at
//! which the state ends. A crash leaves any prefix of the unsynced bytes. The next start reads the state back from this
//! file, as the store does.

use std::hash::{DefaultHasher, Hash, Hasher};

use synod_protocol::Record;
use synod_protocol::durable::Durable;
use synod_protocol::log::entries::Entries;
use synod_protocol::log::state::{DurableState, Gap};
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::{BootId, Corruption, Part};
use synod_protocol::service::Services;
use synod_protocol::service::chunks::FilePosition;
use synod_protocol::types::NodeId;

use super::faults::FaultRng;

/// How many older states are kept for a rollback.
const COPIES: usize = 6;
/// The number of syncs between two such states.
const COPY_SYNCS: u64 = 24;

/// One node's disk.
#[derive(Debug, Clone)]
pub(crate) struct Disk {
    /// The records written but not synced.
    frames: Vec<Frame>,
    /// The state that results from the synced records.
    durable: Durable,
    /// The number of synced batches.
    syncs: u64,
    /// Older states, each with its number of batches.
    copies: Vec<(u64, Durable)>,
    /// The file with the states of snapshots.
    states: States,
    /// The offset in `states` at which the durable snapshot's state ends.
    named: FilePosition,
    /// The fault that the next start will find.
    disk_fault: Option<DiskFault>,
    /// The node's incarnation at the time of an undetected rollback. It is cleared when a peer has notified the node.
    unaware: Option<u64>,
}

/// The append-only file that holds the states of snapshots.
#[derive(Debug, Clone, Default)]
struct States {
    bytes: Vec<u8>,
    /// The length of the synced prefix.
    synced: usize,
    /// The last state written, and where it ends.
    last: (Services, FilePosition),
}

impl States {
    /// Appends the difference from the last snapshot state, if there is any. Returns the position at which it ends.
    fn write(&mut self, state: &Services) -> FilePosition {
        let (last, position) = &self.last;
        if position.end == 0 || last != state {
            // Drop any partial state that a crash left after the last complete one.
            self.bytes.truncate(usize::try_from(position.end).unwrap_or(usize::MAX));
            self.synced = self.synced.min(self.bytes.len());
            let end = state.write(last, *position, &mut self.bytes);
            self.last =
                (state.clone(), end.unwrap_or_else(|error| unreachable!("writing to a Vec cannot fail: {error}")));
        }
        self.last.1
    }

    /// Writes and syncs a state before a record refers to it.
    fn keep(&mut self, state: &Services) -> FilePosition {
        let position = self.write(state);
        self.synced = self.bytes.len();
        position
    }

    /// A crash: an arbitrary prefix of the unsynced bytes remains.
    fn lose(&mut self) {
        let mut hasher = DefaultHasher::new();
        self.bytes.hash(&mut hasher);
        let unsynced = self.bytes.len().saturating_sub(self.synced);
        self.bytes.truncate(self.synced + hasher.finish() as usize % (unsynced + 1));
    }
}

/// One written record.
#[derive(Debug, Clone)]
struct Frame {
    record: Record,
    checksum: u64,
    /// For a snapshot record, the offset at which its state ends in the file of states.
    state: Option<FilePosition>,
}

/// A fault that takes effect at the next start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum DiskFault {
    /// A row of this part is corrupt or stale. It gets its content from the older disk copy with this index.
    Part(Part, usize),
    /// The log entries in this inclusive range are corrupt.
    Entries(u64, u64),
    /// The snapshot is corrupt.
    Snapshot,
    /// The database is replaced by the older copy with this index, while the seal stays current.
    File(usize),
    /// The whole directory is rolled back to the older copy with this index.
    SetBack(usize),
    /// All data are gone.
    Wiped,
}

/// The result of reading a disk at a node's start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Recovered {
    /// The records that this start made durable, each with its generation.
    pub records: Vec<(u64, Record)>,
    /// Whether an incomplete record was removed.
    pub cut: bool,
    /// The effects of a disk fault, if data are missing.
    pub harmed: Option<DiskFaultEffects>,
}

/// The effects of a disk fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct DiskFaultEffects {
    /// Whether promises and acceptances may be lost; otherwise only entries are missing.
    pub forgot: bool,
    /// Whether the node detects the fault when it starts.
    pub noticed: bool,
}

impl Default for Disk {
    fn default() -> Self {
        Self {
            frames: Vec::new(),
            durable: Durable::empty(),
            syncs: 0,
            copies: Vec::new(),
            states: States::default(),
            named: FilePosition::default(),
            disk_fault: None,
            unaware: None,
        }
    }
}

impl Disk {
    /// Appends a record. Until the next sync it may be lost in a crash.
    pub(crate) fn write(&mut self, record: &Record) {
        let snapshot = if let Record::Log(record) = record { record.snapshot() } else { None };
        let state = snapshot.map(|snapshot| self.states.keep(&snapshot.state));
        self.frames.push(Frame { record: record.clone(), checksum: checksum(record), state });
    }

    /// Writes a snapshot's state without syncing it, as the real node's background thread does. No record refers to it
    /// yet.
    pub(super) fn write_state(&mut self, state: &Services) {
        self.states.write(state);
    }

    /// How many records a crash may lose.
    #[must_use]
    pub(crate) const fn unsynced(&self) -> usize {
        self.frames.len()
    }

    /// The number of synced batches.
    #[must_use]
    pub(crate) const fn progress(&self) -> u64 {
        self.syncs
    }

    /// Makes all written records durable, and returns them, each with its generation.
    pub(crate) fn sync(&mut self) -> Vec<(u64, Record)> {
        if self.syncs.is_multiple_of(COPY_SYNCS) {
            if self.copies.len() >= COPIES {
                self.copies.remove(1);
            }
            self.copies.push((self.syncs, self.durable.clone()));
        }
        self.syncs += 1;
        let mut kept = Vec::with_capacity(self.unsynced());
        for frame in self.frames.drain(..) {
            self.durable.apply(&frame.record);
            self.named = frame.state.unwrap_or(self.named);
            kept.push((self.durable.generation, frame.record));
        }
        kept
    }

    /// The machine fails: the first `survive` unsynced records remain, and perhaps part of the next one.
    pub(crate) fn lose(&mut self, survive: usize, torn: bool) {
        self.states.lose();
        let keep = survive.min(self.unsynced());
        if torn && let Some(frame) = self.frames.get_mut(keep) {
            frame.checksum ^= 1;
            self.frames.truncate(keep + 1);
        } else {
            self.frames.truncate(keep);
        }
    }

    /// Draws a corrupt or stale row for this disk.
    pub(super) fn draw_corruption(&self, fault_rng: &mut FaultRng, parts: &[Part]) -> Option<DiskFault> {
        let log = &self.durable.log;
        let (base, length) = (log.entries.base(), log.length());
        if parts.contains(&Part::Log) && length > base && log.gaps.is_empty() && fault_rng.is_one_of(2) {
            let from = fault_rng.within(base + 1..=length);
            return Some(DiskFault::Entries(from, (from + fault_rng.within(0..=3)).min(length)));
        }
        if parts.contains(&Part::Log) && log.snapshot.is_some() && fault_rng.is_one_of(6) {
            return Some(DiskFault::Snapshot);
        }
        // The cast is lossless: the value is below a length.
        let part = *parts.get(fault_rng.within(0..=(parts.len() as u64).max(1) - 1) as usize)?;
        Some(DiskFault::Part(part, self.draw_copy(fault_rng)?))
    }

    /// Draws one of the older states.
    pub(super) fn draw_copy(&self, fault_rng: &mut FaultRng) -> Option<usize> {
        let last = self.copies.len().checked_sub(1)?;
        Some(fault_rng.within(0..=last as u64) as usize)
    }

    /// Whether a peer that has recorded this incarnation and progress would detect a rollback to this state.
    pub(super) fn reveals_rollback(&self, copy: usize, boot_id: BootId, progress: u64) -> bool {
        self.copies.get(copy).is_some_and(|(syncs, old)| {
            boot_id.incarnation > old.recovery.life.incarnation
                || boot_id.start > old.recovery.life.start
                || progress > *syncs
        })
    }

    /// Whether the cluster has one member in this older state.
    pub(super) fn was_alone(&self, copy: usize, initial: &Members) -> bool {
        let members = self.copies.get(copy).and_then(|(_, old)| old.log.members_at(u64::MAX));
        members.map_or(initial, |members| members.members()).len() == 1
    }

    /// Injects a fault, which takes effect at the next start.
    pub(super) fn corrupt(&mut self, disk_fault: DiskFault) {
        self.disk_fault = Some(disk_fault);
    }

    /// Whether the node's state is incomplete: corrupt, rolled back, still recovering, or not bootstrapped.
    pub(super) fn is_impaired(&self) -> bool {
        let Durable { recovery, log, .. } = &self.durable;
        let harmed = self.disk_fault.as_ref().is_some_and(|disk_fault| !matches!(disk_fault, DiskFault::Entries(..)));
        let is_unaware = self.unaware.is_some_and(|incarnation| incarnation >= recovery.life.incarnation);
        harmed || is_unaware || !recovery.is_founded || !recovery.forgotten.is_empty() || !log.proven
    }

    /// Whether the node has recovered its log, but still lacks its Paxos instances or registers.
    pub(super) fn has_only_log(&self) -> bool {
        let lost = &self.durable.recovery.forgotten;
        !lost.contains(&Part::Log) && lost.iter().any(|part| part.is_founders())
    }

    /// Whether its log has corrupt entries that are not repaired.
    pub(super) fn lacks_entries(&self) -> bool {
        !self.durable.log.gaps.is_empty() || matches!(self.disk_fault, Some(DiskFault::Entries(..)))
    }

    /// Whether the next start will find a fault.
    pub(super) const fn is_corrupt(&self) -> bool {
        self.disk_fault.is_some()
    }

    /// Whether this disk has all entries in this range.
    pub(super) fn holds(&self, from: u64, through: u64, hash: u64) -> bool {
        let DurableState { entries, gaps, .. } = &self.durable.log;
        let whole = gaps.is_empty() && self.disk_fault.is_none();
        whole && entries.base() < from && entries.hash_at(through) == Some(hash)
    }

    /// Reads the disk at a node's start, and removes an incomplete record. It then syncs the remaining records, because
    /// the node will rely on them.
    pub(crate) fn recover(&mut self) -> Recovered {
        let sound = self.frames.iter().position(|frame| !frame.is_sound());
        if let Some(end) = sound {
            self.frames.truncate(end);
        }
        let records = if self.frames.is_empty() { Vec::new() } else { self.sync() };
        self.read_state();
        let harmed = self.disk_fault.take().map(|disk_fault| self.apply_fault(&disk_fault, true));
        if let (Some(_), Some(snapshot)) = (harmed, &self.durable.log.snapshot) {
            // An older database comes with the snapshot state that it refers to.
            self.named = self.states.keep(&snapshot.state);
        }
        Recovered { records, cut: sound.is_some(), harmed }
    }

    /// Reads the state of the durable snapshot from its file, ignoring any bytes after it.
    fn read_state(&mut self) {
        let Some(snapshot) = &mut self.durable.log.snapshot else { return self.states = States::default() };
        let state = Services::read(&self.states.bytes[..], self.named);
        snapshot.state =
            state.unwrap_or_else(|error| panic!("cannot read the snapshot state at index {}: {error}", snapshot.slot));
        self.states.last = (snapshot.state.clone(), self.named);
    }

    /// Like [`Disk::recover`], for a store without checksums; a test shows why they are needed.
    #[cfg(test)]
    pub(super) fn recover_without_checksums(&mut self) {
        self.frames.iter_mut().for_each(|frame| frame.checksum = checksum(&frame.record));
        self.sync();
        if let Some(disk_fault) = self.disk_fault.take() {
            _ = self.apply_fault(&disk_fault, false);
        }
    }

    /// Applies a pending fault at start-up. If `notices` is false, the store does not detect the fault.
    fn apply_fault(&mut self, disk_fault: &DiskFault, notices: bool) -> DiskFaultEffects {
        let now = self.durable.clone();
        let copy = |at: usize| self.copies.get(at).map_or_else(Durable::empty, |(_, old)| old.clone());
        let mut forgotten: Vec<Part> = Vec::new();
        match disk_fault {
            DiskFault::Part(part, at) => {
                revert(&mut self.durable, &copy(*at), *part);
                forgotten.push(*part);
            }
            DiskFault::Entries(from, through) => {
                if notices {
                    self.durable.log = with_gap(&now.log, *from, *through);
                } else {
                    // A store without checksums would mistake the corruption for the end of the log.
                    self.durable.log.entries.truncate(from.saturating_sub(1).max(now.log.entries.base()));
                    let length = self.durable.log.entries.length();
                    self.durable.log.committed = now.log.committed.min(length);
                }
                return DiskFaultEffects { forgot: !notices, noticed: notices };
            }
            DiskFault::Snapshot => {
                let log = &mut self.durable.log;
                (log.snapshot, log.committed, log.proven) = (None, 0, !notices);
                (log.entries, log.gaps) = (Entries::default(), Default::default());
                return DiskFaultEffects { forgot: true, noticed: notices };
            }
            DiskFault::File(at) => {
                self.durable = copy(*at);
                forgotten.extend(Part::ALL);
            }
            DiskFault::SetBack(at) => {
                let (syncs, old) = self.copies.get(*at).cloned().unwrap_or_else(|| (0, Durable::empty()));
                (self.durable, self.syncs) = (old, syncs);
                self.unaware = Some(self.durable.recovery.life.incarnation);
                self.copies.truncate(at + 1);
                return DiskFaultEffects { forgot: true, noticed: false };
            }
            DiskFault::Wiped => {
                *self = Self::default();
                return DiskFaultEffects { forgot: true, noticed: false };
            }
        }
        if notices {
            let damage =
                |part: &Part| Corruption { table: part.to_string(), what: "rows".to_owned(), at: String::new() };
            self.durable.recovery.damages.extend(forgotten.iter().map(damage));
            self.durable.recovery.forgotten.extend(&forgotten);
            self.durable.log.proven &= !forgotten.contains(&Part::Log);
            self.durable.registered.forget(&forgotten.into_iter().collect());
        }
        DiskFaultEffects { forgot: true, noticed: notices }
    }

    /// The durable state.
    #[must_use]
    pub(crate) const fn durable(&self) -> &Durable {
        &self.durable
    }

    /// The incarnation and progress of another node, as stored on this disk.
    pub(super) fn peer_record(&self, node: NodeId) -> Option<(BootId, u64)> {
        self.durable.recovery.heard.get(&node).map(|peer| (peer.life, peer.progress))
    }
}

/// Replaces the rows of a part by older ones. Rows of an earlier generation have wrong checksums, and are left out.
fn revert(durable: &mut Durable, old: &Durable, part: Part) {
    let nothing = Durable::empty();
    let old = if old.generation == durable.generation { old } else { &nothing };
    match part {
        Part::Single => {
            (durable.instances, durable.decided) = (old.instances.clone(), old.decided.clone());
            durable.cursors.clear();
        }
        // Revert only the row that holds the epochs, because the hash chain protects the entries.
        Part::Log => (durable.log.promised, durable.log.accepted) = (old.log.promised, old.log.accepted),
        part => durable.registered.put_back(&old.registered, part),
    }
}

/// Marks a range of a log's entries as corrupt.
fn with_gap(log: &DurableState, from: u64, through: u64) -> DurableState {
    let mut entries = log.entries.clone();
    let (Some(hash), true) = (entries.hash_at(through), from > entries.base()) else { return log.clone() };
    let rest = log.entries.page(through, usize::MAX, usize::MAX);
    entries.truncate(from - 1);
    let committed = log.committed.min(entries.length());
    let covered = log.snapshot.as_ref().map_or(0, |snapshot| snapshot.slot);
    if entries.length() < covered {
        // The snapshot covers the corrupt entries and all before them.
        return match log.entries.hash_at(covered) {
            Some(hash) if through <= covered => {
                let mut entries = Entries::after(covered, hash);
                log.entries
                    .page(covered, usize::MAX, usize::MAX)
                    .into_iter()
                    .for_each(|entry| _ = entries.extend(entry));
                DurableState { entries, ..log.clone() }
            }
            Some(behind) => {
                let entries = Entries::after(covered, behind);
                let committed = log.committed.min(covered);
                DurableState { entries, committed, gaps: [Gap { through, hash, rest }].into(), ..log.clone() }
            }
            None => log.clone(),
        };
    }
    DurableState { entries, committed, gaps: [Gap { through, hash, rest }].into(), ..log.clone() }
}

impl Frame {
    fn is_sound(&self) -> bool {
        checksum(&self.record) == self.checksum
    }
}

fn checksum(record: &Record) -> u64 {
    let mut hasher = DefaultHasher::new();
    record.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use synod_protocol::log::entries::{Command, Entry};
    use synod_protocol::log::state::{Record as LogRecord, Snapshot};
    use synod_protocol::service::sample::state;
    use synod_protocol::types::{Ballot, Instance};

    use super::*;

    fn promise(round: u64) -> Record {
        Record::Promise { instance: Instance::default(), ballot: Ballot { round, node: NodeId::new(1).unwrap() } }
    }

    fn promised(disk: &Disk) -> Option<u64> {
        disk.durable().instances.get(&Instance::default()).and_then(|state| state.promised).map(|ballot| ballot.round)
    }

    /// Round 1 is synced, rounds 2 to 4 are only written.
    fn disk() -> Disk {
        let mut disk = Disk::default();
        disk.write(&promise(1));
        disk.sync();
        (2..=4).for_each(|round| disk.write(&promise(round)));
        disk
    }

    #[test]
    fn crash_loses_suffix_of_unsynced_records() {
        for survive in 0..5 {
            let mut disk = disk();
            disk.lose(survive, false);
            let Recovered { records, cut, .. } = disk.recover();
            assert_eq!((records.len(), cut), (survive.min(3), false));
            assert_eq!(promised(&disk), Some(1 + survive.min(3) as u64));
        }
    }

    #[test]
    fn torn_record_is_truncated_and_next_write_survives() {
        let mut disk = disk();
        disk.lose(1, true);
        let Recovered { records, cut, .. } = disk.recover();
        assert_eq!((records.len(), cut, promised(&disk)), (1, true, Some(2)));
        disk.write(&promise(9));
        disk.sync();
        disk.lose(0, true);
        assert_eq!(disk.recover(), Recovered { records: Vec::new(), cut: false, harmed: None });
        assert_eq!(promised(&disk), Some(9));
    }

    /// A crash while a snapshot's state is being written keeps the previous state, however much of the new state
    /// reached the disk.
    #[test]
    fn partial_snapshot_write_keeps_previous_state() {
        let members = None;
        let snapshot =
            |slot: u64| Snapshot { slot, hash: slot, state: state(&slot.to_string()), members: members.clone() };
        let compact = |slot| Record::Log(LogRecord::Compact { snapshot: snapshot(slot), through: 0 });
        let mut ends = BTreeSet::new();
        for written in 2..300 {
            let mut disk = Disk::default();
            disk.write(&compact(1));
            disk.sync();
            disk.write_state(&snapshot(written).state);
            disk.lose(0, false);
            ends.insert(disk.states.bytes.len());
            disk.recover();
            assert_eq!(disk.durable().log.snapshot, Some(snapshot(1)));
            disk.write(&compact(written));
            disk.lose(1, false);
            disk.recover();
            assert_eq!(disk.durable().log.snapshot, Some(snapshot(written)));
        }
        assert!(ends.len() > 50, "{ends:?}");
    }

    #[test]
    fn stale_row_is_detected_but_directory_rollback_is_not() {
        for (disk_fault, noticed) in
            [(DiskFault::Part(Part::Single, 0), true), (DiskFault::File(0), true), (DiskFault::SetBack(0), false)]
        {
            let mut disk = disk();
            disk.sync();
            disk.corrupt(disk_fault);
            let harmed = disk.recover().harmed.unwrap();
            assert_eq!((harmed.noticed, harmed.forgot, promised(&disk)), (noticed, true, None));
            assert_eq!(disk.durable().recovery.forgotten.contains(&Part::Single), noticed);
            assert_eq!(disk.progress() == 0, !noticed);
        }
    }

    #[test]
    fn corrupt_entries_become_gap_between_intact_entries() {
        let epoch = Ballot { round: 1, node: NodeId::new(1).unwrap() };
        let mut log = Entries::default();
        (0..9).for_each(|_| log.append(epoch, Command::Noop));
        let all: Vec<Entry> = log.page(0, 100, 100);
        let mut disk = Disk::default();
        disk.write(&Record::Log(LogRecord::Sync { epoch, after: 0, entries: all.clone() }));
        disk.sync();
        let whole = disk.durable().log.clone();
        disk.corrupt(DiskFault::Entries(4, 5));
        assert_eq!(disk.recover().harmed, Some(DiskFaultEffects { forgot: false, noticed: true }));
        let log = &disk.durable().log;
        assert_eq!((log.length(), log.gaps.len(), log.end()), (3, 1, (9, all[8].hash)));
        let entries = all[3..5].to_vec();
        disk.write(&Record::Log(LogRecord::Fill { after: 3, entries }));
        disk.sync();
        assert_eq!(disk.durable().log, whole);
    }
}
