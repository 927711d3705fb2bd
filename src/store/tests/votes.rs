//! The vote file. The simulator's tests put it through power failures and corruption at every write.

use std::assert_matches;
use std::fs;

use super::*;
use crate::verify::verify;

pub(super) const VOTES: &str = vote_file::FILE;

pub(super) fn accept(name: &str) -> Record {
    let (instance, ballot) = (name.parse().unwrap(), "0.1".parse().unwrap());
    Record::Accept { instance, ballot, value: Value::new(&format!("<string>{name:>3000}</string>")) }
}

fn learn(name: &str) -> Record {
    let Record::Accept { instance, ballot, value } = accept(name) else { unreachable!() };
    Record::Archive { instance, ballot, value }
}

/// A store that may use its vote file.
pub(super) fn start(dir: &Path) -> Sqlite {
    let mut store = Sqlite::open(dir, id(8000)).unwrap();
    store.write(&[Record::Recovery(Recovery::Found)], "", true).unwrap();
    store.tick(true).unwrap();
    store
}

/// A store whose vote file has a decision and an open vote.
pub(super) fn with_lap(dir: &Path) -> Sqlite {
    let mut store = start(dir);
    store.write(&[accept("learned"), accept("open")], "", true).unwrap();
    store.write(&[learn("learned")], "2026-11-20 09:44:00", false).unwrap();
    assert_eq!((count(dir, "accepted"), count(dir, "archive")), (0, 0));
    store
}

#[track_caller]
pub(super) fn assert_has_lap(durable: &Durable) {
    let mut expected = Durable::empty();
    [accept("open"), learn("learned")].iter().for_each(|record| expected.apply(record));
    assert_eq!(durable.instances, expected.instances);
}

fn count(dir: &Path, table: &str) -> u32 {
    let database = Connection::open(dir.join("node.db")).unwrap();
    database.query_row(&format!("SELECT count(*) FROM {table}"), [], |row| row.get(0)).unwrap()
}

pub(super) fn killed(dir: &Path) -> TempDir {
    let copy = crash_copy(dir);
    if dir.join(VOTES).exists() {
        fs::copy(dir.join(VOTES), copy.path().join(VOTES)).unwrap();
    }
    copy
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    #[test]
    fn a_store_with_a_vote_file_agrees_with_the_in_memory_store(
        choices in prop::collection::vec(any::<(u8, u8)>(), 0..60),
        steps in prop::collection::vec((any::<bool>(), 0..4), 60),
        has_decide_records: bool,
    ) {
        let dir = TempDir::new().unwrap();
        let (mut memory, mut sqlite) = (MemoryStore::default(), start(dir.path()));
        memory.write(&[Record::Recovery(Recovery::Found)], "", true).unwrap();
        let mut history = history(&choices);
        history.retain(|record| has_decide_records || !matches!(record, Record::Decide { .. }));
        for (second, (records, (sync, ticks))) in history.chunks(2).zip(steps).enumerate() {
            let at = format!("2026-11-20 09:44:{second:02}");
            memory.write(records, &at, sync).unwrap();
            sqlite.write(records, &at, sync).unwrap();
            (0..ticks).for_each(|_| sqlite.tick(true).unwrap());
        }
        let copy = killed(dir.path());
        let progress = sqlite.progress();
        drop(sqlite);
        for dir in [copy.path(), dir.path()] {
            let mut store = Sqlite::open(dir, id(8000)).unwrap();
            prop_assert_eq!(load_all(&mut store), memory.load().unwrap());
            prop_assert_eq!(store.decisions().unwrap(), memory.decisions().unwrap());
            prop_assert_eq!(store.progress(), progress);
        }
    }
}

#[test]
fn the_database_gets_a_lap_within_seven_ticks_without_the_votes_of_decided_instances() {
    let dir = TempDir::new().unwrap();
    let mut store = with_lap(dir.path());
    assert_eq!(store.archive().buffered(), 1..2);
    (0..7).for_each(|_| store.tick(true).unwrap());
    assert_eq!((count(dir.path(), "accepted"), count(dir.path(), "archive")), (1, 1));
    assert!(store.archive().buffered().is_empty());
}

#[test]
fn no_vote_file_exists_until_it_is_allowed_or_after_a_clean_stop() {
    let dir = TempDir::new().unwrap();
    let mut store = start(dir.path());
    store.tick(false).unwrap();
    store.write(&[accept("a")], "", true).unwrap();
    assert!(!dir.path().join(VOTES).exists());

    let dir = TempDir::new().unwrap();
    drop(with_lap(dir.path()));
    assert!(!dir.path().join(VOTES).exists());
    let durable = load_dir(dir.path());
    assert_has_lap(&durable);
    assert!(durable.recovery.damages.is_empty());
}

#[test]
fn batches_that_exceed_the_file_go_to_the_database() {
    let dir = TempDir::new().unwrap();
    let mut store = start(dir.path());
    (0..400).for_each(|number| store.write(&[accept(&format!("i{number}"))], "", true).unwrap());
    store.write(&Vec::from_iter((400..600).map(|number| accept(&format!("i{number}")))), "", true).unwrap();
    assert_eq!(fs::metadata(dir.path().join(VOTES)).unwrap().len(), vote_file::BYTES as u64);
    assert_eq!(load_dir(killed(dir.path()).path()).instances.len(), 600);
}

#[test]
fn offline_tools_see_the_records_of_the_vote_file() {
    let dir = TempDir::new().unwrap();
    let _store = with_lap(dir.path());
    let copy = killed(dir.path());
    let report = verify(copy.path(), None).unwrap();
    assert!(report.is_whole() && report.to_string().contains("votes: 3 rows"), "{report}");
    assert!(recover::look(copy.path(), None).unwrap().losses.is_empty());
    let aside = recover::discard(copy.path(), None).unwrap();
    assert_has_lap(&load_dir(&aside));
}

#[test]
fn a_lost_vote_file_is_reported_and_a_corrupt_one_is_kept() {
    let dir = TempDir::new().unwrap();
    let _store = with_lap(dir.path());
    let copy = killed(dir.path());
    let mut bytes = fs::read(copy.path().join(VOTES)).unwrap();
    bytes["synod votes ".len()] ^= 2;
    fs::write(copy.path().join(VOTES), &bytes).unwrap();
    for copy in [copy.path(), crash_copy(dir.path()).path()] {
        let report = verify(copy, None).unwrap();
        assert!(report.damages.iter().any(|damage| damage.contains("1 synced batches are gone")), "{report}");
        for _ in 0..2 {
            assert_eq!(load_dir(copy).recovery.forgotten, Part::ALL.into());
        }
    }
    assert_eq!(fs::read(copy.path().join("quarantine-1.votes")).unwrap(), bytes);
}

#[test]
fn the_lap_survives_corruption_of_the_database() {
    for (damage, is_lost) in [("UPDATE batches SET crc = 0", false), ("UPDATE life SET crc = 0", true)] {
        let dir = TempDir::new().unwrap();
        let _store = with_lap(dir.path());
        let copy = killed(dir.path());
        Connection::open(copy.path().join("node.db")).unwrap().execute(damage, []).unwrap();
        for _ in 0..2 {
            let durable = load_dir(copy.path());
            assert_has_lap(&durable);
            assert_eq!(!durable.recovery.forgotten.is_empty(), is_lost, "{damage}");
        }
    }
}

#[test]
fn the_vote_file_of_another_node_or_a_later_format_is_refused() {
    let (dir, other) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let _store = with_lap(dir.path());
    let mut bytes = fs::read(dir.path().join(VOTES)).unwrap();
    fs::write(other.path().join(VOTES), &bytes).unwrap();
    assert_matches!(Sqlite::open(other.path(), id(8001)), Err(StoreError::Foreign { owner: 8000, .. }));
    let later = vote_file::first_line(2);
    bytes[..later.len()].copy_from_slice(later.as_bytes());
    fs::write(other.path().join(VOTES), &bytes).unwrap();
    assert_matches!(Sqlite::open(other.path(), id(8000)), Err(StoreError::Format { found: 2, .. }));
    assert!(!other.path().join("node.db").exists());
}

#[test]
fn a_vote_file_that_is_deleted_at_run_time_is_replaced() {
    let dir = TempDir::new().unwrap();
    let mut store = with_lap(dir.path());
    fs::remove_file(dir.path().join(VOTES)).unwrap();
    (0..7).for_each(|_| store.tick(true).unwrap());
    store.write(&[accept("later")], "", true).unwrap();
    assert_eq!(count(dir.path(), "accepted"), 1);
    let durable = load_dir(killed(dir.path()).path());
    assert!(durable.instances.len() == 3 && durable.recovery.damages.is_empty(), "{:?}", durable.recovery);
}

#[test]
fn on_a_full_disk_the_lap_stays_in_the_vote_file_and_is_loaded() {
    let dir = TempDir::new().unwrap();
    let mut store = with_lap(dir.path());
    store.limit_pages(Some(1));
    let refused = store.write(&[Record::Retire { prefix: "r".parse().unwrap() }, accept("refused")], "", true);
    assert_matches!(refused, Err(StoreError::NoRoom { .. }));
    assert_matches!(store.write(&[accept("refused")], "", true), Err(StoreError::NoRoom { .. }));
    (0..7).for_each(|_| store.tick(true).unwrap());
    store.idle().unwrap();
    for durable in [load_all(&mut store), load_dir(killed(dir.path()).path())] {
        assert_has_lap(&durable);
        assert!(durable.recovery.damages.is_empty(), "{:?}", durable.recovery);
    }
    assert_eq!((store.progress(), count(dir.path(), "archive")), (2, 0));
    store.limit_pages(None);
    assert!(store.find_room().unwrap());
    store.idle().unwrap();
    store.tick(true).unwrap();
    store.write(&[learn("learned")], "", true).unwrap();
    assert!(!store.is_synced(), "the vote file is used again");
    assert_has_lap(&load_dir(killed(dir.path()).path()));
}

#[test]
fn a_repair_takes_the_lap_or_changes_nothing() {
    let dir = TempDir::new().unwrap();
    let mut store = with_lap(dir.path());
    store.write(&[Record::Cursor { peer: id(8001), cursor: Cursor { number: 1, digest: 1 } }], "", false).unwrap();
    let copy = killed(dir.path());
    Connection::open(copy.path().join("node.db")).unwrap().execute("UPDATE log_committed SET crc = 0", []).unwrap();
    let mut store = Sqlite::open(copy.path(), id(8000)).unwrap();
    store.limit_pages(Some(1));
    assert_matches!(store.load(), Err(StoreError::NoRoom { .. }));
    drop(store);
    let durable = load_dir(copy.path());
    assert_has_lap(&durable);
    assert!(durable.recovery.forgotten.is_empty() && durable.cursors.is_empty(), "{:?}", durable.recovery);
}

#[test]
fn a_start_without_the_database_keeps_the_vote_file_with_an_external_seal() {
    let (dir, seals, aside) = (TempDir::new().unwrap(), TempDir::new().unwrap(), TempDir::new().unwrap());
    let open = || Sqlite::open_with(dir.path(), id(8000), Some(seals.path())).unwrap();
    let mut store = open();
    store.write(&[Record::Recovery(Recovery::Found)], "", true).unwrap();
    store.tick(true).unwrap();
    store.write(&[accept("open"), learn("learned")], "", true).unwrap();
    store.abandon_votes();
    drop(store);
    fs::rename(dir.path().join("node.db"), aside.path().join("node.db")).unwrap();
    assert_eq!(open().load().unwrap().recovery.forgotten, Part::ALL.into());
    fs::rename(aside.path().join("node.db"), dir.path().join("node.db")).unwrap();
    let durable = load_all(&mut open());
    assert_has_lap(&durable);
    assert!(durable.recovery.forgotten.is_empty(), "{:?}", durable.recovery);
}

/// A snapshot of a running node may lack nothing but log batches.
#[test]
fn a_copy_that_lacks_only_log_batches_leaves_the_external_seal() {
    let (real, seals) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let open = |dir: &TempDir| Sqlite::open_with(dir.path(), id(8000), Some(seals.path())).unwrap();
    let epoch = Ballot { round: 1, node: id(8000) };
    let mut log = log::entries::Entries::default();
    (0..2).for_each(|_| log.append(epoch, Command::Noop));
    let page = |after| log.page(after, 1, usize::MAX);
    let mut store = open(&real);
    store.write(&[Record::Recovery(Recovery::Found), log_promise(1)], "", true).unwrap();
    store.write(&[Record::Log(log::state::Record::Sync { epoch, after: 0, entries: page(0) })], "", true).unwrap();
    let copy = TempDir::new().unwrap();
    for file in fs::read_dir(real.path()).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    store.write(&[Record::Log(log::state::Record::Append { after: 1, entries: page(1) })], "", true).unwrap();
    drop(store);

    let mut store = open(&copy);
    assert_eq!(store.load().unwrap().recovery.forgotten, Part::ALL.into());
    store.write(&[Record::Recovery(Recovery::Renew { incarnation: 1 << 32 })], "", true).unwrap();
    drop(store);
    let durable = open(&real).load().unwrap();
    assert_eq!((durable.recovery.forgotten.len(), durable.log.length()), (0, 2));
}

#[test]
fn a_lost_vote_file_is_not_missed_again_after_the_recovery() {
    let (dir, seals) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let open = || Sqlite::open_with(dir.path(), id(8000), Some(seals.path())).unwrap();
    let mut store = open();
    store.write(&[Record::Recovery(Recovery::Found)], "", true).unwrap();
    store.tick(true).unwrap();
    store.write(&[accept("lost")], "", true).unwrap();
    store.abandon_votes();
    drop(store);
    fs::remove_file(dir.path().join(VOTES)).unwrap();
    let mut store = open();
    assert_eq!(store.load().unwrap().recovery.forgotten, Part::ALL.into());
    store.write(&Part::ALL.map(|part| Record::Recovery(Recovery::Recover { part })), "", true).unwrap();
    store.abandon_votes();
    drop(store);
    assert!(open().load().unwrap().recovery.forgotten.is_empty());
}

/// The entries in the vote file confirm the end of the rows, so the corrupt entry is a gap that any peer can fill.
#[test]
fn entries_in_the_vote_file_survive_a_corrupt_last_row() {
    let (dir, epoch) = (TempDir::new().unwrap(), Ballot { round: 1, node: id(8000) });
    let mut store = start(dir.path());
    let mut entries = vec![Entry::after(0, epoch, Command::Noop)];
    (0..2).for_each(|_| entries.push(Entry::after(entries.last().unwrap().hash, epoch, Command::Noop)));
    store
        .write(&[Record::Log(log::state::Record::Sync { epoch, after: 0, entries: entries[..1].into() })], "", true)
        .unwrap();
    for after in [1, 2] {
        let entries = vec![entries[after].clone()];
        store.write(&[Record::Log(log::state::Record::Append { after: after as u64, entries })], "", true).unwrap();
    }
    assert_eq!(count(dir.path(), "log"), 1);
    assert_eq!(load_dir(killed(dir.path()).path()).log.length(), 3);
    assert_eq!(load_dir(crash_copy(dir.path()).path()).recovery.forgotten, Part::ALL.into());

    for damage in ["UPDATE log SET entries = x'00'", "DELETE FROM log"] {
        let copy = killed(dir.path());
        Connection::open(copy.path().join("node.db")).unwrap().execute(damage, []).unwrap();
        for _ in 0..2 {
            let Durable { log, recovery, .. } = load_dir(copy.path());
            assert!(log.proven && recovery.forgotten.is_empty(), "{damage}: {recovery:?}");
            assert_eq!((log.length(), log.gaps[0].through, log.end()), (0, 1, (3, entries[2].hash)), "{damage}");
        }
    }
}

/// The crash comes after the transaction that ends a lap of one entry, and before the seal is written.
#[test]
fn a_crash_at_the_end_of_a_lap_hides_no_corruption_and_replays_nothing() {
    let (dir, epoch) = (TempDir::new().unwrap(), Ballot { round: 1, node: id(8000) });
    let mut store = start(dir.path());
    let first = Entry::after(0, epoch, Command::Noop);
    let append = log::state::Record::Append { after: 1, entries: vec![Entry::after(first.hash, epoch, Command::Noop)] };
    store.write(&[Record::Log(log::state::Record::Sync { epoch, after: 0, entries: vec![first] })], "", true).unwrap();
    store.write(&[Record::Log(append)], "", true).unwrap();
    let seal = fs::read(dir.path().join("seal")).unwrap();
    let corrupted = |damage| {
        let copy = killed(dir.path());
        fs::write(copy.path().join("seal"), &seal).unwrap();
        Connection::open(copy.path().join("node.db")).unwrap().execute(damage, []).unwrap();
        copy
    };

    (0..7).for_each(|_| store.tick(true).unwrap());
    let copy = corrupted("UPDATE batches SET crc = 0");
    assert_eq!((load_dir(copy.path()).log.length(), count(copy.path(), "log")), (2, 2));

    store.write(&[log_promise(2)], "", true).unwrap();
    let copy = corrupted("DELETE FROM log WHERE first = 2");
    assert_eq!(load_dir(copy.path()).recovery.forgotten, [Part::Log].into());
}
