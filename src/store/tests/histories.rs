//! Both stores keep random records of all kinds across restarts.

use synod_protocol::log::entries::Entries;
use synod_protocol::log::state::Record as LogRecord;
use synod_protocol::recovery::state::{BootId, PeerState};
use tempfile::TempDir;

use super::super::memory::MemoryStore;
use super::super::sqlite::Sqlite;
use super::*;

/// Generates a record that is valid for a node in this state. The random `kind` and `size` select the record.
fn next_record(durable: &Durable, kind: u8, size: u8) -> Option<Record> {
    let log = &durable.log;
    let round = log.promised.map_or(1, |epoch| epoch.round + u64::from(size % 3));
    let epoch = Ballot { round, node: id(8000 + u32::from(size % 3)) };
    let number = u64::from(size);
    let entries = |after: u64, epoch: Ballot| {
        let mut chain = log.entries.clone();
        chain.truncate(after);
        let from = chain.length();
        for at in 0..number % 4 {
            chain.append(epoch, Command::Service(format!("{kind} {size} {at}").into_bytes().into()));
        }
        chain.page(from, usize::MAX, usize::MAX)
    };
    let snapshot = |slot: u64| {
        let (hash, members) = (log.entries.hash_at(slot)?, log.members_at(slot).cloned());
        Some(Snapshot { slot, hash, state: state(&format!("{kind} {size}")), members })
    };
    let (base, length) = (log.entries.base(), log.entries.length());
    let some_slot = base + number % (length - base + 1);
    let record = match kind % 16 {
        0 if log.promised < Some(epoch) => LogRecord::Promise { epoch },
        1 if log.promised <= Some(epoch) && log.accepted < Some(epoch) => {
            let after = some_slot.max(log.committed);
            LogRecord::Sync { epoch, after, entries: entries(after, epoch) }
        }
        2..=5 => LogRecord::Append { after: length, entries: entries(length, log.accepted?) },
        6 => LogRecord::Commit { slot: some_slot.max(log.committed) },
        7 => {
            let slot = some_slot.max(log.snapshot.as_ref().map_or(0, |snapshot| snapshot.slot));
            LogRecord::Compact { snapshot: snapshot(slot)?, through: base.max(slot.saturating_sub(number % 3)) }
        }
        8 if log.promised <= Some(epoch) && log.accepted < Some(epoch) => {
            let slot = length + 1 + number % 3;
            let snapshot = Snapshot { slot, hash: number, state: state("other"), members: None };
            let mut chain = Entries::after(slot, number);
            (0..number % 3).for_each(|_| chain.append(epoch, Command::Noop));
            LogRecord::Install { epoch, snapshot, entries: chain.page(slot, usize::MAX, usize::MAX) }
        }
        9 if log.accepted < Some(epoch) => {
            let after = some_slot.max(log.committed);
            LogRecord::Restore { accepted: epoch, snapshot: None, after, entries: entries(after, epoch) }
        }
        10 => LogRecord::Prove,
        11 => {
            // An incarnation never decreases, and the seal enforces that.
            let incarnation = durable.recovery.life.incarnation.max(u64::MAX - number);
            let life = BootId { incarnation, start: number, nonce: 7, progress: 9 };
            let record = match size % 6 {
                0 => Recovery::Start { life },
                1 if size < 128 => Recovery::Found,
                1 => Recovery::Check { unchecked: (size < 192).then_some(life) },
                2 => Recovery::Forget { parts: [Part::ALL[usize::from(size / 6 % 5)]].into() },
                3 => Recovery::Renew { incarnation: u64::MAX },
                4 => Recovery::Recover { part: Part::ALL[usize::from(size / 6 % 5)] },
                _ => Recovery::Hear { node: id(1 + u32::from(size)), heard: PeerState { life, progress: number } },
            };
            return Some(Record::Recovery(record));
        }
        12 => return leaderless_records().into_iter().nth(usize::from(size % 5)),
        13 if size < 40 => {
            return Some(Record::Generation { generation: durable.generation + 1, followed: size.is_multiple_of(2) });
        }
        14 => {
            let (instance, ballot) =
                (format!("i{}", size % 4).parse().unwrap(), Ballot { round: number + 1, node: id(1) });
            let value = Value::new(&format!("<int>{kind}</int>"));
            return (!is_archived(durable, &instance)).then_some(Record::Accept { instance, ballot, value });
        }
        15 if size.is_multiple_of(3) => {
            return Some(Record::Cursor { peer: epoch.node, cursor: Cursor { number, digest: !number } });
        }
        15 => {
            let (instance, value) =
                (format!("i{}", size % 8).parse().unwrap(), Value::new(&format!("<int>{kind}</int>")));
            return Some(Record::Archive { instance, ballot: epoch, value });
        }
        _ => return None,
    };
    Some(Record::Log(record))
}

/// Normalises a loaded state for comparison with `expected`. The store may keep extra compacted entries, because it
/// deletes only whole rows.
fn normalize_log(mut found: Durable, expected: &Durable) -> Durable {
    let base = expected.log.entries.base();
    assert!(found.log.entries.base() <= base);
    found.log.entries.forget(base);
    found
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]
    #[test]
    #[ignore = "slow"]
    fn records_of_all_kinds_survive_restarts(
        choices in prop::collection::vec(any::<(u8, u8, bool)>(), 0..80), batch in 1..6_usize, restarts in any::<u16>()
    ) {
        let dir = TempDir::new().unwrap();
        let mut memory = MemoryStore::default();
        let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
        for (at, choices) in choices.chunks(batch).enumerate() {
            let mut state = memory.load().unwrap();
            let mut records = Vec::new();
            for &(kind, size, _) in choices {
                if let Some(record) = next_record(&state, kind, size) {
                    state.apply(&record);
                    records.push(record);
                }
            }
            let sync = choices[0].2;
            memory.write(&records, "now", sync).unwrap();
            store.write(&records, "now", sync).unwrap();
            if restarts >> (at % 16) & 1 == 1 {
                drop(store);
                store = Sqlite::open(dir.path(), id(8000)).unwrap();
                let expected = memory.load().unwrap();
                prop_assert_eq!(normalize_log(load_all(&mut store), &expected), expected);
            } else if restarts >> (at % 16) & 3 == 2 {
                // Copy the files as they would be after a SIGKILL.
                let killed = crash_copy(dir.path());
                let expected = memory.load().unwrap();
                let found = load_dir(killed.path());
                prop_assert_eq!(normalize_log(found, &expected), expected);
            }
        }
        let expected = memory.load().unwrap();
        let earlier = store.progress();
        let found = load_all(&mut store);
        prop_assert!(found.recovery.damages.is_empty(), "{:?}", found.recovery.damages);
        prop_assert_eq!(normalize_log(found, &expected), expected.clone());
        drop(store);
        prop_assert!(verify::verify(dir.path(), None).unwrap().damages.is_empty());
        let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
        prop_assert_eq!(normalize_log(load_all(&mut store), &expected), expected);
        prop_assert_eq!(store.progress(), earlier);
    }
}

/// A write-ahead log that ends at any of its commits, as after a power failure, restores the complete state of that
/// time.
#[test]
fn any_wal_truncation_recovers_consistent_state() {
    let dir = TempDir::new().unwrap();
    let mut memory = MemoryStore::default();
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    store.load().unwrap();
    let first_seal = std::fs::read(dir.path().join("seal")).unwrap();
    let mut states = vec![memory.load().unwrap()];
    let all = (0..60_u8).map(|at| (at.wrapping_mul(7), at.wrapping_mul(11)));
    for (kind, size) in all {
        let Some(record) = next_record(&memory.load().unwrap(), kind, size) else { continue };
        memory.write(std::slice::from_ref(&record), "now", true).unwrap();
        store.write(&[record], "now", true).unwrap();
        states.push(memory.load().unwrap());
    }
    let files = crash_copy(dir.path());
    let wal = std::fs::read(files.path().join("node.db-wal")).unwrap();
    let mut ends = vec![32];
    let end = end_of_frames(&wal);
    for frame in (32..end).step_by(24 + 4096) {
        // The last frame of a commit holds the size of the database.
        if wal[frame + 4..frame + 8] != [0; 4] {
            ends.push(frame + 24 + 4096);
        }
    }
    assert!(ends.len() > 20, "{}", ends.len());
    for end in ends {
        std::fs::write(files.path().join("node.db-wal"), &wal[..end]).unwrap();
        let cut = TempDir::new().unwrap();
        copy(files.path(), cut.path(), &["node.db", "node.db-wal"]);
        // After a power failure the seal is no newer than the WAL.
        std::fs::write(cut.path().join("seal"), &first_seal).unwrap();
        let found = load_dir(cut.path());
        assert_eq!(found.recovery.damages, []);
        let is_known = states.iter().any(|state| {
            found.log.entries.base() <= state.log.entries.base() && normalize_log(found.clone(), state) == *state
        });
        assert!(is_known, "{found:?}");
    }
}
