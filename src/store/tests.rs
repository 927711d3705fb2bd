//! Tests that the SQLite and in-memory stores agree, that opening refuses a locked or foreign directory, and that
//! corruption is reported.

use std::assert_matches;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use proptest::prelude::*;
use rusqlite::Connection;
use synod_protocol::durable::InstanceState;
use synod_protocol::log::entries::{Command, Entry};
use synod_protocol::log::members::Membership;
use synod_protocol::log::{self, state::Snapshot};
use synod_protocol::paxos::catch_up::Cursor;
use synod_protocol::recovery::StartContext;
use synod_protocol::recovery::state::{Part, Record as Recovery};
use synod_protocol::registry::Registered;
use synod_protocol::registry::state::Change;
use synod_protocol::service::sample::state;
use synod_protocol::tpc::Tpc;
use synod_protocol::types::{Ballot, NodeId};
use tempfile::TempDir;

use super::memory::MemoryStore;
use super::sqlite::Sqlite;
use super::*;

mod archive;
mod cluster;
mod damage;
mod evidence;
mod formats;
mod histories;
mod matrix;
mod record;
mod salvage;
mod snapshots;
mod votes;

fn id(number: u32) -> NodeId {
    NodeId::new(number).unwrap()
}

/// Loads a store's state, including its archive.
fn load_all(store: &mut Sqlite) -> Durable {
    let mut durable = store.load().unwrap();
    durable.load_archive();
    store.check_reads().unwrap();
    durable
}

/// Like [`load_all`], for a directory of node 8000.
fn load_dir(dir: &Path) -> Durable {
    load_all(&mut Sqlite::open(dir, id(8000)).unwrap())
}

fn is_archived(durable: &Durable, instance: &Instance) -> bool {
    durable.instances.get(instance).is_some_and(InstanceState::is_archived)
}

/// The increment of the restart count for a lab reset.
const RESET: u64 = 1 << 32;

/// Generates a valid sequence of records from the random `choices`. As on a real node, promises only increase, an
/// instance is decided once, and an archived instance gets no further votes.
fn history(choices: &[(u8, u8)]) -> Vec<Record> {
    let mut state = Durable::empty();
    let mut records = Vec::new();
    for (round, &(kind, name)) in choices.iter().enumerate() {
        let instance: Instance = ["default", "a", "b", "c", "d", "e"][usize::from(name % 6)].parse().unwrap();
        let ballot = Ballot { round: round as u64 + 1, node: id(8000 + u32::from(kind % 5)) };
        let value = Value::new(&format!("<int>{kind}</int>"));
        let record = match kind % 12 {
            _ if kind > 252 => Record::Generation { generation: state.generation + 1, followed: name % 2 == 0 },
            _ if kind > 247 => Record::Restart { restarts: state.restarts % RESET + 1 },
            _ if kind > 239 => Record::Restart { restarts: state.restarts + RESET },
            0 => Record::Archive { instance, ballot, value },
            1 => {
                let cursor = Cursor { number: ballot.round, digest: u64::MAX - u64::from(name) };
                Record::Cursor { peer: ballot.node, cursor }
            }
            _ if is_archived(&state, &instance) => continue,
            2..=5 => Record::Promise { instance, ballot },
            6..=9 => Record::Accept { instance, ballot, value },
            _ if state.instances.get(&instance).is_none_or(|state| state.decided.is_none()) => {
                Record::Decide { instance, ballot, value }
            }
            _ => continue,
        };
        state.apply(&record);
        records.push(record);
    }
    records
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]
    #[test]
    fn sqlite_and_in_memory_stores_agree(choices in prop::collection::vec(any::<(u8, u8)>(), 0..60), batch in 1..10_usize, sync: bool) {
        let dir = TempDir::new().unwrap();
        let mut memory = MemoryStore::default();
        let mut sqlite = Sqlite::open(dir.path(), id(8000)).unwrap();
        for (second, records) in history(&choices).chunks(batch).enumerate() {
            let at = format!("2026-11-20 09:44:{second:02}");
            memory.write(records, &at, sync).unwrap();
            sqlite.write(records, &at, sync).unwrap();
            prop_assert_eq!(sqlite.decisions().unwrap(), memory.decisions().unwrap());
        }
        prop_assert_eq!(load_all(&mut sqlite), memory.load().unwrap());
        drop(sqlite);
        let mut again = Sqlite::open(dir.path(), id(8000)).unwrap();
        prop_assert_eq!(load_all(&mut again), memory.load().unwrap());
        prop_assert_eq!(again.decisions().unwrap(), memory.decisions().unwrap());
    }
}

#[test]
fn overlay_state_persists_and_corrupt_replicas_are_dropped() {
    use synod_protocol::overlay::{DurableState as Held, Item, Key, Namespace, Record as Overlay, Stamp, Version};
    let dir = TempDir::new().unwrap();
    let item = |key: &str, counter: u64, value: Option<&str>| {
        let stamp = Stamp { counter, node: id(8003) };
        Item { key: Key::new(key).unwrap(), version: Version { stamp, value: value.map(Value::new) } }
    };
    let hold = |shelf, item| Record::from(Overlay::Hold { shelf, item });
    let records = [
        hold(Namespace::Dht, item("a", 1, Some("<int>1</int>"))),
        hold(Namespace::Dht, item("a", 2, Some("<int>2</int>"))),
        hold(Namespace::Dht, item("b", Stamp::MAX_COUNTER, None)),
        hold(Namespace::Dht, item("", 1, Some(""))),
        hold(Namespace::Flood, item("a", 1, Some("<int>3</int>"))),
        hold(Namespace::Index, item("c", 1, Some("<int>4</int>"))),
        Overlay::Release { shelf: Namespace::Index, key: Key::new("c").unwrap() }.into(),
        hold(Namespace::Directory, item("c", 7, None)),
        Overlay::Membership { joined: false }.into(),
        Overlay::Reserve { shelf: Namespace::Dht, upto: 1000 }.into(),
        Overlay::Reserve { shelf: Namespace::Dht, upto: Stamp::MAX_COUNTER }.into(),
    ];
    let mut memory = MemoryStore::default();
    let mut sqlite = Sqlite::open(dir.path(), id(8000)).unwrap();
    memory.write(&records, "now", true).unwrap();
    sqlite.write(&records, "now", true).unwrap();
    drop(sqlite);
    let mut sqlite = Sqlite::open(dir.path(), id(8000)).unwrap();
    let held = sqlite.load().unwrap().registered.overlay;
    assert_eq!(held, memory.load().unwrap().registered.overlay);
    assert!(held.left && held.dht.len() == 3 && held.directory.len() == 1);
    // A corrupt replica is dropped; the others stay.
    for change in ["value = '<int>9</int>'", "counter = 9", "node = 8004", "value = NULL"] {
        let change = format!("UPDATE overlay SET {change} WHERE shelf = 'dht' AND key = 'a'");
        Connection::open(dir.path().join("node.db")).unwrap().execute(&change, []).unwrap();
        let loaded = sqlite.load().unwrap();
        assert!(loaded.recovery.forgotten.is_empty() && !loaded.recovery.damages.is_empty(), "{change}");
        let held = loaded.registered.overlay;
        assert!(held.dht.version(&Key::new("a").unwrap()).is_none() && held.dht.len() == 2, "{change}");
        assert_eq!(sqlite.load().unwrap().registered.overlay, held, "it is dropped for good");
        sqlite.write(&records[1..2], "now", true).unwrap();
    }
    // Corruption of `overlay_reserved` marks the overlay state as lost, because no other node knows which numbers this
    // node has used.
    assert!(sqlite.load().unwrap().recovery.forgotten.is_empty());
    Connection::open(dir.path().join("node.db")).unwrap().execute("UPDATE overlay_reserved SET upto = 1", []).unwrap();
    assert!(sqlite.load().unwrap().recovery.forgotten.contains(&Part::Overlay));
    // A new generation deletes all overlay state.
    sqlite.write(&[Record::Generation { generation: 2, followed: false }], "now", true).unwrap();
    assert_eq!(sqlite.load().unwrap().registered.overlay, Held::default());
}

#[test]
fn opening_a_directory_that_is_in_use_is_refused() {
    let dir = TempDir::new().unwrap();
    let first = Sqlite::open(dir.path(), id(8000)).unwrap();
    assert_matches!(Sqlite::open(dir.path(), id(8000)), Err(StoreError::InUse { .. }));
    drop(first);
    assert!(Sqlite::open(dir.path(), id(8000)).is_ok());
}

#[test]
fn a_write_waits_for_the_write_lock_of_another_connection() {
    let dir = TempDir::new().unwrap();
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    store.load().unwrap();
    let other = Connection::open(dir.path().join("node.db")).unwrap();
    other.execute_batch("BEGIN IMMEDIATE").unwrap();
    let release = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_millis(50));
        other.execute_batch("COMMIT").unwrap();
    });
    store.write(&[single_promise(1)], "now", true).unwrap();
    release.join().unwrap();
}

#[test]
fn another_nodes_directory_is_refused() {
    let dir = TempDir::new().unwrap();
    drop(Sqlite::open(dir.path(), id(8000)).unwrap());
    assert_matches!(Sqlite::open(dir.path(), id(8001)), Err(StoreError::Foreign { owner: 8000, id: 8001, .. }));
}

/// Records of the protocols without a leader: a post, its deletion, the version vector, and a register.
fn leaderless_records() -> Vec<Record> {
    use synod_protocol::eventual::Eventual;
    use synod_protocol::eventual::state::{Operation, Record as Board, Stamp};
    use synod_protocol::register::state::{Record as Write, Timestamped};
    use synod_protocol::register::{Register, Timestamp};

    let stamp = |clock| Stamp { clock, server: id(8000) };
    let board = |put, gone, changes| {
        let (versions, forgotten) = (format!("8000:{changes},8001:7").parse().unwrap(), "8001:3".parse().unwrap());
        Eventual::to_save(Board { put, gone, versions, forgotten, changes })
    };
    let operation =
        |at, by, text: Option<&str>| Operation { id: stamp(at), stamp: stamp(by), text: text.map(Into::into) };
    let register = |counter, value| {
        let held = Timestamped { timestamp: Timestamp { counter, node: id(8001) }, value: Value::new(value) };
        Register::to_save(Write { name: "a name\n".into(), held })
    };
    vec![
        board(vec![operation(1, 1, Some("")), operation(2, 2, Some("two"))], vec![], 2),
        board(vec![operation(1, 3, Some("ü\0")), operation(2, 4, None)], vec![], 4),
        register(1, "<int>5</int>"),
        board(vec![operation(5, 5, Some("five"))], vec![stamp(2)], 5),
        register(2, "<string></string>"),
    ]
}

#[test]
fn eventual_board_and_registers_persist() {
    let dir = TempDir::new().unwrap();
    let (mut memory, mut sqlite) = (MemoryStore::default(), Sqlite::open(dir.path(), id(8000)).unwrap());
    for record in leaderless_records() {
        memory.write(std::slice::from_ref(&record), "now", true).unwrap();
        sqlite.write(&[record], "now", true).unwrap();
    }
    let expected = memory.load().unwrap();
    let saved = &expected.registered;
    assert_eq!((saved.eventual.entries.len(), saved.register.registers.len()), (2, 1));
    assert_eq!(sqlite.load().unwrap(), expected);
    drop(sqlite);
    let mut again = Sqlite::open(dir.path(), id(8000)).unwrap();
    assert_eq!(again.load().unwrap(), expected);
    again.write(&[Record::Generation { generation: 2, followed: false }], "now", true).unwrap();
    assert_eq!(again.load().unwrap().registered, Default::default());
}

#[test]
fn protocol_rows_persist_and_their_corruption_marks_all_parts_lost() {
    let change = |rows: &[(&str, Option<&str>)]| {
        let rows = rows.iter().map(|(key, text)| ((*key).into(), text.map(Into::into))).collect();
        Tpc::to_save(Change { protocol: "tpc", rows })
    };
    let dir = TempDir::new().unwrap();
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    store.write(&[Record::Recovery(Recovery::Found)], "now", true).unwrap();
    store.write(&[change(&[("account/A", Some("5")), ("account/B", Some("6"))])], "now", true).unwrap();
    store.write(&[change(&[("account/A", None), ("account/B", Some("7"))])], "now", true).unwrap();
    let copy = crash_copy(dir.path());
    let durable = Sqlite::open(copy.path(), id(8000)).unwrap().load().unwrap();
    assert_eq!(durable.registered.tpc, [("account/B".into(), "7".into())].into());
    assert!(durable.recovery.forgotten.is_empty(), "{durable:?}");
    for damage in ["UPDATE protocol_rows SET text = '8'", "DELETE FROM protocol_rows"] {
        let dir = crash_copy(dir.path());
        Connection::open(dir.path().join("node.db")).unwrap().execute(damage, []).unwrap();
        let durable = Sqlite::open(dir.path(), id(8000)).unwrap().load().unwrap();
        assert_eq!(durable.recovery.forgotten, Part::ALL.into(), "{damage}");
        let mut begun = durable.clone();
        durable.begin(StartContext { random: 7, ..Default::default() }).iter().for_each(|record| begun.apply(record));
        assert!(begun.recovery.life.count() > durable.recovery.life.count(), "{damage}");
    }
}

/// A log with changed members, and a snapshot of it.
fn changed_members() -> Vec<Record> {
    let epoch = Ballot { round: 1, node: id(8000) };
    let members = |ids: &[u32]| {
        Arc::new(Membership::new(ids.iter().map(|&node| (id(node), Arc::from(format!("h:{node}")))).collect()).unwrap())
    };
    let mut entries = vec![Entry::after(0, epoch, Command::Noop)];
    for ids in [&[8000, 8001][..], &[8000, 8001, 8002]] {
        let previous = entries.last().unwrap().hash;
        entries.push(Entry::after(previous, epoch, Command::Members(members(ids))));
    }
    let (slot, hash) = (2, entries[1].hash);
    let snapshot = Snapshot { slot, hash, state: state("state"), members: Some(members(&[8000, 8001])) };
    let log = [
        log::state::Record::Promise { epoch },
        log::state::Record::Sync { epoch, after: 0, entries },
        log::state::Record::Commit { slot: 3 },
        log::state::Record::Compact { snapshot, through: 0 },
    ];
    log.into_iter().map(Record::Log).collect()
}

#[test]
fn membership_survives_a_restart() {
    let dir = TempDir::new().unwrap();
    let (mut memory, mut sqlite) = (MemoryStore::default(), Sqlite::open(dir.path(), id(8000)).unwrap());
    memory.write(&changed_members(), "", true).unwrap();
    sqlite.write(&changed_members(), "", true).unwrap();
    drop(sqlite);
    let found = Sqlite::open(dir.path(), id(8000)).unwrap().load().unwrap();
    assert_eq!(found, memory.load().unwrap());
    let count = |slot| found.log.members_at(slot).map(|members| members.members().len());
    assert_eq!((count(2), count(3)), (Some(2), Some(3)));
}

#[test]
fn altered_snapshot_members_are_detected() {
    let dir = TempDir::new().unwrap();
    Sqlite::open(dir.path(), id(8000)).unwrap().write(&changed_members(), "", true).unwrap();
    let connection = Connection::open(dir.path().join("node.db")).unwrap();
    let others = [&8000_u32.to_le_bytes()[..], &[0]].concat();
    assert_eq!(connection.execute("UPDATE snapshot SET members = ?1", [others]).unwrap(), 1);
    drop(connection);
    let found = Sqlite::open(dir.path(), id(8000)).unwrap().load().unwrap();
    // The log still has its first entry, so replaying it restores the state.
    assert!(found.log.snapshot.is_none() && found.log.length() == 3 && !found.recovery.damages.is_empty(), "{found:?}");
    assert_eq!(found.log.members_at(3).unwrap().members().len(), 3);
}

/// Copies the files of an open store into another directory, as SIGKILL would leave them.
fn crash_copy(dir: &Path) -> TempDir {
    let copy = TempDir::new().unwrap();
    self::copy(dir, copy.path(), &["node.db", "node.db-wal", "seal"]);
    copy
}

/// Copies these files, and those with the states of snapshots.
fn copy(from: &Path, to: &Path, names: &[&str]) {
    let states = snapshot_files::files(from).unwrap().into_iter().map(|(_, state)| state);
    for file in names.iter().map(|name| from.join(name)).chain(states) {
        std::fs::copy(&file, to.join(file.file_name().unwrap())).unwrap();
    }
}

/// The offset at which the current frames of the write-ahead log end. Any frames beyond it are left over from before
/// the log was last restarted.
fn end_of_frames(wal: &[u8]) -> usize {
    let page_bytes = u32::from_be_bytes(wal[8..12].try_into().unwrap()) as usize;
    let newest = wal[32..].chunks(24 + page_bytes).take_while(|frame| frame.len() > 24 && frame[8..16] == wal[16..24]);
    32 + newest.count() * (24 + page_bytes)
}

fn log_promise(round: u64) -> Record {
    Record::Log(log::state::Record::Promise { epoch: Ballot { round, node: id(8000) } })
}

fn single_promise(round: u64) -> Record {
    Record::Promise { instance: Instance::default(), ballot: Ballot { round, node: id(8000) } }
}

#[test]
fn corruption_that_looks_like_the_end_of_the_wal_is_detected() {
    for is_cut in [false, true] {
        let dir = TempDir::new().unwrap();
        let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
        store.write(&[log_promise(1), Record::Log(log::state::Record::Prove)], "now", true).unwrap();
        store.write(&[log_promise(2)], "now", true).unwrap();
        let whole = crash_copy(dir.path());
        let whole = Sqlite::open(whole.path(), id(8000)).unwrap().load().unwrap();
        assert!(whole.log.votes() && whole.recovery.damages.is_empty() && whole.log.promised.unwrap().round == 2);

        let corrupted = crash_copy(dir.path());
        let wal = corrupted.path().join("node.db-wal");
        let mut bytes = std::fs::read(&wal).unwrap();
        let end = end_of_frames(&bytes);
        if is_cut {
            bytes.truncate(end - 1);
        } else {
            bytes[end - 100] ^= 1;
        }
        std::fs::write(&wal, bytes).unwrap();
        let mut store = Sqlite::open(corrupted.path(), id(8000)).unwrap();
        let durable = store.load().unwrap();
        assert!(durable.recovery.forgotten == [Part::Log].into() && !durable.log.proven, "{durable:?}");
        // The next start still reports the corruption, and after the repair the database is intact again.
        drop(store);
        let mut store = Sqlite::open(corrupted.path(), id(8000)).unwrap();
        assert!(!store.load().unwrap().log.proven);
        let recovered = Record::Recovery(Recovery::Recover { part: Part::Log });
        store.write(&[log_promise(3), recovered, Record::Log(log::state::Record::Prove)], "now", true).unwrap();
        drop(store);
        let repaired = Sqlite::open(corrupted.path(), id(8000)).unwrap().load().unwrap();
        assert!(repaired.log.votes() && repaired.recovery.damages.is_empty(), "{repaired:?}");
        assert!(repaired.recovery.forgotten.is_empty());
    }
}

#[test]
fn rolled_back_database_is_detected() {
    let dir = TempDir::new().unwrap();
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    store.write(&[single_promise(1)], "now", true).unwrap();
    drop(store);
    let old = std::fs::read(dir.path().join("node.db")).unwrap();
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    store.write(&[single_promise(2)], "now", true).unwrap();
    drop(store);
    let new = std::fs::read(dir.path().join("node.db")).unwrap();
    std::fs::write(dir.path().join("node.db"), old).unwrap();
    let seal = std::fs::read(dir.path().join("seal")).unwrap();
    for _ in 0..2 {
        let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
        let recovery = store.load().unwrap().recovery;
        assert_eq!(recovery.forgotten, Part::ALL.into());
        assert!(recovery.is_founded && recovery.damages[0].what.contains("rolled back"), "{recovery:?}");
        assert!(store.progress() >= 2, "what was counted once is not counted again");
    }
    std::fs::write(dir.path().join("node.db"), new).unwrap();
    std::fs::write(dir.path().join("seal"), seal).unwrap();
    assert!(Sqlite::open(dir.path(), id(8000)).unwrap().load().unwrap().recovery.forgotten.is_empty());
}

#[test]
fn a_lost_seal_requires_recovery_but_an_outdated_one_does_not() {
    let dir = TempDir::new().unwrap();
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    store.write(&[log_promise(1), single_promise(1)], "now", true).unwrap();
    let old = std::fs::read(dir.path().join("seal")).unwrap();
    store.write(&[log_promise(2), single_promise(2)], "now", true).unwrap();
    drop(store);
    for seal in [&old[..], b"", b"nonsense"] {
        std::fs::write(dir.path().join("seal"), seal).unwrap();
        let lost = if seal == old { [].into() } else { Part::ALL.into() };
        for _start in 0..2 {
            let durable = load_dir(dir.path());
            assert!(durable.recovery.forgotten == lost && durable.log.promised.unwrap().round == 2, "{durable:?}");
            assert_eq!(durable.recovery.damages.is_empty(), seal == old, "{durable:?}");
        }
        let recovered =
            Part::ALL.map(|part| Record::Recovery(synod_protocol::recovery::state::Record::Recover { part }));
        Sqlite::open(dir.path(), id(8000)).unwrap().write(&recovered, "now", true).unwrap();
        assert_eq!(load_dir(dir.path()).recovery.damages, []);
    }
}

/// How often the write-ahead log was restarted from its beginning.
fn wal_restarts(dir: &Path) -> u32 {
    let wal = std::fs::read(dir.join("node.db-wal")).unwrap();
    u32::from_be_bytes(wal[12..16].try_into().unwrap())
}

#[test]
fn a_long_wal_is_checkpointed_in_the_background_and_restarted() {
    let dir = TempDir::new().unwrap();
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    let records = values(64);
    store.write(&records, "now", true).unwrap();
    let written = store.load().unwrap();
    let first = wal_restarts(dir.path());
    let (mut writes, mut beside) = (0, 0);
    while wal_restarts(dir.path()) < first + 3 {
        assert!(writes < 1000, "the WAL restarted only {} times", wal_restarts(dir.path()) - first);
        store.write(&records, "now", true).unwrap();
        writes += 1;
        if store.is_checkpointing() {
            // A process may be killed at any time.
            let killed = crash_copy(dir.path());
            assert_eq!(Sqlite::open(killed.path(), id(8000)).unwrap().load().unwrap(), written);
            beside += 1;
        }
    }
    assert!(beside > 0, "it was never folded beside the writes");
    let frames = std::fs::metadata(dir.path().join("node.db-wal")).unwrap().len() / 4096;
    assert!(frames < 8 * 1024, "{frames}");
    store.idle().unwrap();
    assert!(!store.is_checkpointing());
    drop(store);
    assert_eq!(Sqlite::open(dir.path(), id(8000)).unwrap().load().unwrap(), written);
}

/// Values of one page each.
fn values(count: u64) -> Vec<Record> {
    let accept = |round| Record::Accept {
        instance: format!("i{round}").parse().unwrap(),
        ballot: Ballot { round, node: id(8000) },
        value: Value::new(&"x".repeat(5000)),
    };
    (1..=count).map(accept).collect()
}

#[test]
fn a_batch_that_hits_a_full_disk_leaves_nothing_behind() {
    let dir = TempDir::new().unwrap();
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    let reserve = dir.path().join("reserve");
    store.write(&[single_promise(1)], "now", true).unwrap();
    let before = store.load().unwrap();
    assert!(reserve.exists() && !store.is_short());
    store.limit_pages(Some(20));
    for _ in 0..2 {
        let refused = store.write(&values(50), "now", true);
        assert_matches!(refused, Err(StoreError::NoRoom { .. }));
        // The store has released the reserve and retried the write before giving up.
        assert!(!reserve.exists() && store.is_short());
        assert_eq!(store.load().unwrap(), before);
        // The refused batch is also absent after a crash at this point.
        let killed = crash_copy(dir.path());
        assert_eq!(Sqlite::open(killed.path(), id(8000)).unwrap().load().unwrap(), before);
        // Small records still fit, with a sync and without one.
        store.write(&[single_promise(1)], "now", true).unwrap();
        store.write(&[single_promise(1)], "now", false).unwrap();
    }
    store.limit_pages(None);
    assert!(store.find_room().unwrap() && !store.is_short() && reserve.exists());
    store.write(&values(50), "now", true).unwrap();
    let after = store.load().unwrap();
    assert_eq!(after.instances.len(), 51);
    drop(store);
    let mut again = Sqlite::open(dir.path(), id(8000)).unwrap();
    assert_eq!(again.load().unwrap(), after);
    assert!(!again.is_short());
}
