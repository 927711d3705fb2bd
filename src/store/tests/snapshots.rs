//! The snapshot state files.

use synod_protocol::log::entries::Entries;
use synod_protocol::log::state::Record as LogRecord;
use synod_protocol::service::Services;
use synod_protocol::service::chunks::FilePosition;
use synod_protocol::service::command::{Action, Command as ServiceCommand};
use synod_protocol::service::reply::Position;
use synod_protocol::service::snapshot::Builder;

use super::damage::Fixture;
use super::*;

const ENTRIES: u64 = 40;

fn write(store: &mut Sqlite, record: LogRecord) {
    store.write(&[Record::Log(record)], "now", true).unwrap();
}

/// A store with a row for each entry.
fn store_with_log(dir: &Path) -> (Sqlite, Entries) {
    let mut store = Sqlite::open(dir, id(8000)).unwrap();
    let epoch = Ballot { round: 1, node: id(8000) };
    let mut entries = Entries::default();
    write(&mut store, LogRecord::Sync { epoch, after: 0, entries: Vec::new() });
    for after in 0..ENTRIES {
        entries.append(epoch, Command::Service(Arc::from(&b"a command"[..])));
        write(&mut store, LogRecord::Append { after, entries: entries.page(after, 1, usize::MAX) });
    }
    write(&mut store, LogRecord::Commit { slot: ENTRIES });
    (store, entries)
}

fn snapshot(entries: &Entries, slot: u64, text: &str) -> Snapshot {
    Snapshot { slot, hash: entries.hash_at(slot).unwrap(), state: state(text), members: None }
}

fn load_snapshot(dir: &Path) -> Option<Snapshot> {
    let copy = crash_copy(dir);
    let durable = Sqlite::open(copy.path(), id(8000)).unwrap().load().unwrap();
    assert!(durable.recovery.damages.is_empty(), "{:?}", durable.recovery);
    assert_eq!(durable.log.length(), ENTRIES);
    durable.log.snapshot
}

/// A state file becomes valid only with its snapshot record, even if another thread has written it earlier.
#[test]
fn crash_during_a_snapshot_leaves_the_old_or_the_new_state() {
    let dir = TempDir::new().unwrap();
    let (mut store, entries) = store_with_log(dir.path());
    let mut last = None;
    for slot in 1..=30 {
        let snapshot = snapshot(&entries, slot, &slot.to_string().repeat(500));
        if slot % 3 > 0 {
            store.state_writer()(&snapshot.state).unwrap();
            assert_eq!(load_snapshot(dir.path()), last, "there is no record yet");
        }
        write(&mut store, LogRecord::Compact { snapshot: snapshot.clone(), through: 0 });
        last = Some(snapshot);
        assert_eq!(load_snapshot(dir.path()), last);
        if slot % 7 == 0 {
            drop(store);
            store = Sqlite::open(dir.path(), id(8000)).unwrap();
            store.load().unwrap();
        }
        let files = snapshot_files::files(dir.path()).unwrap();
        let bytes: u64 = files.iter().map(|(_, file)| std::fs::metadata(file).unwrap().len()).sum();
        assert!(files.len() <= 2 && bytes < 40_000, "{files:?}: {bytes} bytes");
    }
    let newest = snapshot_files::files(dir.path()).unwrap().into_iter().max().unwrap().0;
    assert!(newest > 2, "no file was replaced");
}

/// Deleting all compacted rows in one transaction would make clients wait.
#[test]
fn compacted_rows_are_deleted_incrementally() {
    let dir = TempDir::new().unwrap();
    let (mut store, entries) = store_with_log(dir.path());
    let reader = Connection::open(dir.path().join("node.db")).unwrap();
    let rows = || reader.query_row("SELECT count(*) FROM log", [], |row| row.get::<_, i64>(0)).unwrap();
    assert_eq!(rows(), ENTRIES.cast_signed());
    write(&mut store, LogRecord::Compact { snapshot: snapshot(&entries, 35, "text"), through: 30 });
    let mut counts = vec![ENTRIES.cast_signed(), rows()];
    while counts[counts.len() - 1] < counts[counts.len() - 2] {
        write(&mut store, LogRecord::Commit { slot: ENTRIES });
        counts.push(rows());
    }
    assert!(counts.windows(2).all(|pair| pair[0] - pair[1] <= 10) && counts.len() > 4, "{counts:?}");
    assert_eq!(counts.last(), Some(&(ENTRIES.cast_signed() - 30)));
    let log = store.load().unwrap().log;
    assert_eq!((log.entries.base(), log.length()), (30, ENTRIES));
}

/// The snapshot's row stays intact; only its state file is corrupted.
#[test]
fn corrupt_state_file_is_detected() {
    let fixture = Fixture::new();
    let file = |dir: &Path| snapshot_files::files(dir).unwrap().into_iter().max().unwrap().1;
    let whole = std::fs::read(file(fixture.last.path())).unwrap();
    let earlier = std::fs::read(file(fixture.earlier.path())).unwrap();
    let flipped = (0..whole.len()).step_by(499).map(|at| {
        let mut bytes = whole.clone();
        bytes[at] ^= 1 << (at % 8);
        (format!("byte {at}"), bytes)
    });
    let mut faults: Vec<_> = flipped.collect();
    faults.push(("nothing left".to_owned(), Vec::new()));
    faults.push(("cut".to_owned(), whole[..whole.len() - 1].to_vec()));
    faults.push(("as it was earlier".to_owned(), earlier));
    for (what, bytes) in faults {
        let dir = fixture.fresh_copy();
        std::fs::write(file(dir.path()), bytes).unwrap();
        let found = fixture.load(dir.path(), &what);
        assert!(found.log.snapshot.is_none() && !found.log.votes(), "{what}: {:?}", found.recovery);
    }
    let dir = fixture.fresh_copy();
    std::fs::remove_file(file(dir.path())).unwrap();
    assert!(!fixture.load(dir.path(), "no file").log.votes());
    // Bytes that a crash leaves after the state are ignored.
    let dir = fixture.fresh_copy();
    std::fs::write(file(dir.path()), [&whole[..], b"a part of another"].concat()).unwrap();
    assert_eq!(fixture.load(dir.path(), "more"), fixture.expected);
}

/// A state with this many keys, one put each.
fn large_state(keys: u64) -> Services {
    let mut services = Services::default();
    for counter in 1..=keys {
        let key = format!("key {counter}");
        let action = Action::KvPut { key: &key, value: "<string>a value of some length</string>", fence: None };
        let command = ServiceCommand { request: None, time_ms: 0, author: 1, action };
        services.apply(Position { epoch: 1, counter }, &command.encode(), &mut Vec::new());
    }
    services
}

/// A peer's snapshot is written while its chunks arrive, so the record that installs it has little left to write.
#[test]
fn installing_a_streamed_snapshot_writes_only_the_remainder() {
    let dir = TempDir::new().unwrap();
    let (mut store, entries) = store_with_log(dir.path());
    write(&mut store, LogRecord::Compact { snapshot: snapshot(&entries, 9, &"old".repeat(500)), through: 0 });
    let newest = || snapshot_files::files(dir.path()).unwrap().into_iter().max().unwrap();
    let (before, _) = newest();
    let state = large_state(5000);
    let (mut builder, mut next, mut lengths) = (Builder::default(), Some(Vec::new()), Vec::new());
    while let Some(from) = next {
        let page = state.page(&from, 20_000).unwrap();
        builder.add(&page.rows).unwrap();
        store.state_writer()(builder.rows()).unwrap();
        let (number, file) = newest();
        assert_eq!(number, before + 1, "the parts of a state are in one file, and the old state stays in its own");
        lengths.push(std::fs::metadata(file).unwrap().len());
        next = page.next;
    }
    assert_eq!(load_snapshot(dir.path()).unwrap().slot, 9, "there is no record yet");
    let (parts, epoch) = (*lengths.last().unwrap(), Ballot { round: 2, node: id(8001) });
    let snapshot = Snapshot { slot: 5000, hash: 7, state: builder.finish().unwrap(), members: None };
    write(&mut store, LogRecord::Install { epoch, snapshot: snapshot.clone(), entries: Vec::new() });
    let all = std::fs::metadata(newest().1).unwrap().len();
    let mut whole = Vec::new();
    state.write(&Services::default(), FilePosition::default(), &mut whole).unwrap();
    let (whole, rest) = (whole.len() as u64, all - parts);
    assert!(lengths.len() > 10 && all < 2 * whole && rest + parts / 2 < whole, "{lengths:?}, {rest} of {whole}");
    let copy = crash_copy(dir.path());
    let durable = Sqlite::open(copy.path(), id(8000)).unwrap().load().unwrap();
    assert_eq!((durable.log.length(), durable.log.snapshot), (5000, Some(snapshot)));
}
