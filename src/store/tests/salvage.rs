//! Corrupts the entries of one log row: the verifiable entries survive in their slots, and filling the gaps restores the
//! exact log.

use std::ops::Range;

use synod_protocol::log::entries::{Entries, encode};
use synod_protocol::log::state::{DurableState as Log, Record as LogRecord};
use synod_protocol::quorum::Members;

use super::super::entry_salvage::{self, Run};
use super::*;

/// The fields of an encoded entry.
const EPOCH: Range<usize> = 0..12;
const HASH: Range<usize> = 12..20;
const LENGTH: Range<usize> = 20..24;

/// The row under test holds the slots after this one.
const BASE: u64 = 2;

fn epoch(round: u64) -> Ballot {
    Ballot { round, node: id(8000) }
}

fn service(bytes: &[u8]) -> Command {
    Command::Service(bytes.into())
}

/// A log, and the encoded row with its entries after [`BASE`].
struct Row {
    log: Entries,
    bytes: Vec<u8>,
}

impl Row {
    fn of(commands: impl IntoIterator<Item = (u64, Command)>) -> Self {
        let mut log = Entries::default();
        (0..BASE).for_each(|_| log.append(epoch(1), service(b"earlier")));
        commands.into_iter().for_each(|(round, command)| log.append(epoch(round), command));
        let bytes = encode(&log.page(BASE, usize::MAX, usize::MAX));
        Self { log, bytes }
    }

    /// Slots 3 to 22, of equal size and one epoch.
    fn uniform() -> Self {
        Self::of((0..20).map(|number| (1, service(format!("command {number:02}").as_bytes()))))
    }

    /// Slots 3 to 10: every kind of command, two epochs, and a command that contains encoded entries.
    fn mixed() -> Self {
        let members = Command::Members(Arc::new(Members::new([id(1), id(2)]).unwrap().into()));
        let nested = Self::of([(1, service(b"a")), (1, service(b"b"))]).bytes;
        let first = [service(b"first"), members, service(b""), service(&nested)];
        let second = [Command::Noop, service(&[0; 30]), service(&[0xff; 30]), service(b"last")];
        Self::of(first.map(|command| (1, command)).into_iter().chain(second.map(|command| (2, command))))
    }

    fn slots(&self) -> Range<u64> {
        BASE + 1..self.log.length() + 1
    }

    /// The offset of a slot's entry in the row.
    fn offset(&self, slot: u64) -> usize {
        encode(&self.log.page(BASE, usize::try_from(slot - BASE - 1).unwrap(), usize::MAX)).len()
    }

    /// The row with one bit flipped in each of these slots, at this offset in the entry.
    fn flipped(&self, flips: &[(u64, usize)]) -> Vec<u8> {
        let mut bytes = self.bytes.clone();
        flips.iter().for_each(|&(slot, offset)| bytes[self.offset(slot) + offset] ^= 1);
        bytes
    }

    /// Salvages these bytes, and returns the slots that are lost. Asserts that every surviving entry equals the
    /// original in its slot.
    #[track_caller]
    fn lost_slots(&self, bytes: &[u8], accepted: Option<Ballot>) -> Vec<u64> {
        let link = |slot| (slot, self.log.hash_at(slot).unwrap());
        let (mut lost, mut end) = (Vec::new(), BASE);
        for Run { start, entries } in entry_salvage::intact_runs(bytes, link(BASE), link(self.log.length()), accepted) {
            assert!(start.0 >= end && start == link(start.0), "a run after slot {}", start.0);
            assert_eq!(entries, self.log.page(start.0, entries.len(), usize::MAX));
            lost.extend(end + 1..=start.0);
            end = start.0 + entries.len() as u64;
        }
        assert_eq!(end, self.log.length());
        lost
    }
}

#[test]
fn flipped_bit_loses_an_entry_only_if_it_is_in_the_command() {
    let row = Row::mixed();
    for slot in row.slots() {
        for offset in 0..row.offset(slot + 1) - row.offset(slot) {
            for bit in 0..8 {
                let mut bytes = row.bytes.clone();
                bytes[row.offset(slot) + offset] ^= 1 << bit;
                let expected = if offset < LENGTH.end { vec![] } else { vec![slot] };
                assert_eq!(row.lost_slots(&bytes, None), expected, "slot {slot}, byte {offset}, bit {bit}");
            }
        }
    }
}

#[test]
fn salvage_keeps_intact_entries_between_corrupt_ones() {
    let row = Row::uniform();
    let (command, hash, length) = (LENGTH.end, HASH.start, LENGTH.start);
    let lost = |flips: &[(u64, usize)]| row.lost_slots(&row.flipped(flips), None);
    assert_eq!(
        lost(&[(3, command), (5, EPOCH.start), (5, EPOCH.end - 1), (12, command), (22, command)]),
        [3, 5, 12, 22]
    );
    assert_eq!(lost(&[(5, command), (6, hash), (7, hash), (9, length), (15, command), (15, length)]), [5, 15]);
    assert_eq!(lost(&[(8, command), (9, command)]), [8, 9]);
    // Without the hash of slot 8, nothing verifies slot 9.
    assert_eq!(lost(&[(8, command), (8, hash)]), [8, 9]);
}

#[test]
fn salvage_keeps_the_entries_before_and_after_a_zeroed_range() {
    let row = Row::uniform();
    let zeroed = |range: Range<usize>| {
        let mut bytes = row.bytes.clone();
        bytes[range].fill(0);
        row.lost_slots(&bytes, Some(epoch(1)))
    };
    assert_eq!(zeroed(row.offset(7) + 30..row.offset(10) + EPOCH.end), [7, 8, 9, 10]);
    assert_eq!(zeroed(row.offset(7)..row.offset(10) + 30), [7, 8, 9, 10, 11]);
    assert_eq!(zeroed(0..row.offset(5)), [3, 4, 5]);
    assert_eq!(zeroed(row.offset(21)..row.bytes.len()), [21, 22]);
    assert_eq!(zeroed(0..row.bytes.len()), Vec::from_iter(row.slots()));
}

#[test]
fn salvage_keeps_slots_aligned_despite_removed_repeated_or_foreign_entries() {
    let row = Row::uniform();
    let part = |slots: Range<u64>| &row.bytes[row.offset(slots.start)..row.offset(slots.end)];
    assert_eq!(row.lost_slots(&[part(3..8), part(11..23)].concat(), None), [8, 9, 10, 11]);
    assert!(row.lost_slots(&[part(3..12), part(6..23)].concat(), None).is_empty());
    // A misdirected page from a row of the same shape.
    let other = Row::of((0..20).map(|number| (1, service(format!("foreign {number:02}").as_bytes()))));
    let (mut bytes, page) = (row.bytes.clone(), row.offset(8) + 5..row.offset(14) + 28);
    bytes[page.clone()].copy_from_slice(&other.bytes[page]);
    assert_eq!(row.lost_slots(&bytes, None), Vec::from_iter(8..=15));
}

#[test]
fn a_stale_page_does_not_revive_replaced_entries() {
    let branch = |round| Row::of((0..20).map(move |number| (if number < 5 { 1 } else { round }, service(b"command"))));
    let (stale, row) = (branch(1), branch(2));
    for end in [row.offset(15) + 28, row.bytes.len()] {
        let bytes = [&stale.bytes[..end], &row.bytes[end..]].concat();
        assert!(row.lost_slots(&bytes, Some(epoch(2))).contains(&8));
    }
}

#[test]
fn salvage_work_is_bounded_for_a_command_full_of_fake_headers() {
    // Fake headers at every fourth offset each claim a length of 256 KiB. Without a work budget the scan would hash 16
    // GiB.
    let headers = (1_u32 << 18).to_le_bytes().repeat(1 << 17);
    let row =
        Row::of([service(b"a"), service(&headers), service(b"b"), service(b"c"), service(b"d")].map(|it| (1, it)));
    let lost = row.lost_slots(&row.flipped(&[(4, LENGTH.start)]), None);
    assert!(lost.iter().all(|slot| (4..=5).contains(slot)), "{lost:?}");
}

proptest! {
    #[test]
    fn salvage_never_keeps_a_wrong_entry_after_random_corruption(
        writes in prop::collection::vec((any::<prop::sample::Index>(), prop::collection::vec(any::<u8>(), 1..40)), 1..5),
        cut in any::<Option<prop::sample::Index>>(),
    ) {
        for row in [Row::uniform(), Row::mixed()] {
            let mut bytes = row.bytes.clone();
            for (offset, garbage) in &writes {
                let offset = offset.index(bytes.len());
                bytes[offset..].iter_mut().zip(garbage).for_each(|(byte, garbage)| *byte = *garbage);
            }
            bytes.truncate(cut.map_or(usize::MAX, |cut| cut.index(bytes.len())));
            row.lost_slots(&bytes, Some(epoch(2)));
        }
    }
}

fn open(dir: &Path) -> (Sqlite, Durable) {
    let mut store = Sqlite::open(dir, id(8000)).unwrap();
    let durable = store.load().unwrap();
    (store, durable)
}

fn missing_slots(log: &Log) -> Vec<u64> {
    let (mut missing, mut end) = (Vec::new(), log.length());
    for gap in &log.gaps {
        missing.extend(end + 1..=gap.through);
        end = gap.through + gap.rest.len() as u64;
    }
    missing
}

/// Stores the row, followed by a second row with `later` entries. Then overwrites the first row's entries with `bytes`,
/// and checks the repair.
#[track_caller]
fn check_repair(row: &Row, bytes: &[u8], later: usize, lost: &[u64]) {
    let dir = TempDir::new().unwrap();
    let mut log = row.log.clone();
    (0..later).for_each(|_| log.append(epoch(1), service(b"later")));
    let records = [
        LogRecord::Prove,
        LogRecord::Sync { epoch: epoch(1), after: 0, entries: log.page(0, usize::try_from(BASE).unwrap(), usize::MAX) },
        LogRecord::Append { after: BASE, entries: row.log.page(BASE, usize::MAX, usize::MAX) },
        LogRecord::Append { after: row.log.length(), entries: log.page(row.log.length(), usize::MAX, usize::MAX) },
    ];
    let (mut store, _) = open(dir.path());
    records.into_iter().for_each(|record| store.write(&[Record::Log(record)], "now", true).unwrap());
    drop(store);
    let connect = |name: &str| Connection::open(dir.path().join(name)).unwrap();
    let first = (BASE + 1).cast_signed();
    assert_eq!(connect("node.db").execute("UPDATE log SET entries = ?1 WHERE first = ?2", (bytes, first)), Ok(1));

    let (_, mut expected) = open(dir.path());
    assert_eq!(missing_slots(&expected.log), lost);
    assert!(expected.log.proven && expected.recovery.forgotten.is_empty(), "{:?}", expected.recovery);
    assert!(!expected.recovery.damages.is_empty());
    let query = "SELECT entries FROM log WHERE first = ?1";
    let quarantined: Vec<u8> = connect("quarantine-1.db").query_row(query, [first], |row| row.get(0)).unwrap();
    assert_eq!(quarantined, bytes);

    // Fill the gaps one entry at a time, and restart the store before each entry.
    for &slot in lost {
        let (mut store, loaded) = open(dir.path());
        assert_eq!(loaded.log, expected.log, "before slot {slot} is filled");
        let fill = Record::Log(LogRecord::Fill { after: slot - 1, entries: log.page(slot - 1, 1, usize::MAX) });
        expected.apply(&fill);
        store.write(&[fill], "now", true).unwrap();
    }
    let (_, repaired) = open(dir.path());
    assert_eq!((&repaired.log.entries, &expected.log.entries), (&log, &log));
    assert!(repaired.log.votes() && repaired.recovery.damages.is_empty(), "{:?}", repaired.recovery);
    assert!(!dir.path().join("quarantine-2.db").exists(), "a later start repaired again");
}

#[test]
fn salvaged_runs_survive_restarts_and_their_gaps_can_be_filled() {
    let row = Row::uniform();
    let command = LENGTH.end;
    let mut zeroed = row.bytes.clone();
    zeroed[row.offset(7)..row.offset(9)].fill(0);
    for later in [0, 2] {
        check_repair(&row, &row.flipped(&[(3, command), (12, command), (22, command)]), later, &[3, 12, 22]);
        check_repair(&row, &row.flipped(&[(5, HASH.start), (9, LENGTH.start)]), later, &[]);
        check_repair(&row, &zeroed, later, &[7, 8, 9]);
    }
}

#[test]
fn replaced_entries_that_a_stale_page_brings_back_are_not_committed() {
    let dir = with_replaced_entry();
    let later = LogRecord::Sync { epoch: epoch(3), after: BASE + 1, entries: Vec::new() };
    open(dir.path()).0.write(&[Record::Log(later)], "now", true).unwrap();

    let database = Connection::open(dir.path().join("node.db")).unwrap();
    database.execute("ATTACH ?1 AS old", [dir.path().join("old.db").to_str()]).unwrap();
    database.execute_batch("DELETE FROM log; INSERT INTO log SELECT * FROM old.log").unwrap();
    drop(database);
    for start in 1..=2 {
        let (_, loaded) = open(dir.path());
        assert!(loaded.log.committed <= BASE && !loaded.log.votes(), "start {start}: {:?}", loaded.log);
    }
}

#[test]
fn the_seal_reveals_missing_entries_although_an_unsynced_batch_followed_it() {
    let (dir, row) = (TempDir::new().unwrap(), Row::uniform());
    let page = |after, most| row.log.page(after, most, usize::MAX);
    let (mut store, _) = open(dir.path());
    let begin = LogRecord::Sync { epoch: epoch(1), after: 0, entries: page(0, BASE as usize) };
    let append = LogRecord::Append { after: BASE, entries: page(BASE, usize::MAX) };
    // End with a promise, so that `log_epoch` stores the log's batch count. The count then survives corruption of the
    // last log row.
    for record in [LogRecord::Prove, begin, append, LogRecord::Promise { epoch: epoch(2) }] {
        store.write(&[Record::Log(record)], "now", true).unwrap();
    }
    store.write(&[digest_changing_record()], "now", false).unwrap();
    drop(store);

    Connection::open(dir.path().join("node.db")).unwrap().execute("DELETE FROM log WHERE first > 1", []).unwrap();
    for start in 1..=2 {
        let log = open(dir.path()).1.log;
        assert_eq!((log.votes(), log.end().0), (false, row.log.length()), "start {start}");
    }
}

#[test]
fn database_truncated_within_a_large_entry_loses_only_that_entry() {
    let (dir, row) = (TempDir::new().unwrap(), Row::of([(1, service(&[7; 40_000]))]));
    let sync = LogRecord::Sync { epoch: epoch(1), after: 0, entries: row.log.page(0, usize::MAX, usize::MAX) };
    open(dir.path()).0.write(&[LogRecord::Prove, sync].map(Record::Log), "now", true).unwrap();
    let file = std::fs::File::options().write(true).open(dir.path().join("node.db")).unwrap();
    file.set_len(file.metadata().unwrap().len() - 3072).unwrap();

    assert!(!verify::verify(dir.path(), None).unwrap().is_whole());
    assert_eq!(missing_slots(&open(dir.path()).1.log), [BASE + 1]);
}

#[test]
fn stale_entries_are_not_committed_even_if_the_epoch_row_is_also_stale() {
    let dir = with_replaced_entry();
    open(dir.path()).0.write(&[digest_changing_record()], "now", false).unwrap();

    let database = Connection::open(dir.path().join("node.db")).unwrap();
    database.execute("ATTACH ?1 AS old", [dir.path().join("old.db").to_str()]).unwrap();
    for table in ["log", "log_epoch"] {
        database.execute_batch(&format!("DELETE FROM {table}; INSERT INTO {table} SELECT * FROM old.{table}")).unwrap();
    }
    drop(database);
    for start in 1..=2 {
        assert!(open(dir.path()).1.log.committed <= BASE, "start {start}");
    }
}

#[test]
fn batch_count_survives_compaction_of_the_row_that_filled_a_gap() {
    let (dir, row) = (TempDir::new().unwrap(), Row::uniform());
    let entry = |slot: u64| row.log.page(slot - 1, 1, usize::MAX);
    let write = |record| open(dir.path()).0.write(&[Record::Log(record)], "now", true).unwrap();
    write(LogRecord::Prove);
    write(LogRecord::Sync { epoch: epoch(1), after: 0, entries: entry(1) });
    (2..=3).for_each(|slot| write(LogRecord::Append { after: slot - 1, entries: entry(slot) }));
    Connection::open(dir.path().join("node.db")).unwrap().execute("DELETE FROM log WHERE first = 2", []).unwrap();
    write(LogRecord::Fill { after: 1, entries: entry(2) });
    let snapshot = Snapshot { slot: 3, hash: entry(3)[0].hash, state: Default::default(), members: None };
    write(LogRecord::Compact { snapshot, through: 3 });
    open(dir.path()).0.write(&[digest_changing_record()], "now", false).unwrap();
    assert!(verify::verify(dir.path(), None).unwrap().is_whole());
}

/// A record that changes a digest.
fn digest_changing_record() -> Record {
    Record::Recovery(Recovery::Hear { node: id(8001), heard: Default::default() })
}

/// A directory whose last entry was replaced and committed. `old.db` is its database before that.
fn with_replaced_entry() -> TempDir {
    let dir = TempDir::new().unwrap();
    let write = |round, text: &[u8], committed| {
        let entries = Row::of([(round, service(text))]).log.page(0, usize::MAX, usize::MAX);
        let sync = LogRecord::Sync { epoch: epoch(round), after: 0, entries };
        let records = [LogRecord::Prove, sync, LogRecord::Commit { slot: committed }].map(Record::Log);
        open(dir.path()).0.write(&records, "now", true).unwrap();
    };
    write(1, b"replaced", BASE);
    std::fs::copy(dir.path().join("node.db"), dir.path().join("old.db")).unwrap();
    write(2, b"chosen", BASE + 1);
    dir
}
