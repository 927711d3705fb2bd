//! Changes, deletes and rolls back each record of each table and each page: the state that the store then loads is
//! correct, or reported as corrupt.

use std::fs;

use synod_protocol::log::state::Record as LogRecord;
use synod_protocol::overlay::{Item, Key, Namespace, Record as Overlay, Stamp, Version};
use synod_protocol::recovery::state::{BootId, PeerState};
use tempfile::TempDir;

use super::super::sqlite::Sqlite;
use super::*;

mod files;

/// A directory, its files at an earlier time and at the end, and the expected state.
pub(super) struct Fixture {
    dir: TempDir,
    pub(super) earlier: TempDir,
    pub(super) last: TempDir,
    pub(super) expected: Durable,
}

fn copy(from: &Path, to: &Path) {
    super::copy(from, to, &["node.db", "seal"]);
}

fn entry(previous: u64, epoch: Ballot, text: &str) -> Entry {
    Entry::after(previous, epoch, Command::Service(text.as_bytes().into()))
}

/// Batches of records for every table. The fixture is written in three periods, and `time` is the period's number.
fn records(time: u64) -> Vec<Vec<Record>> {
    let ballot = Ballot { round: time, node: id(8000) };
    let value = |name: &str| Value::new(&format!("<string>{name} {time} {}</string>", "x".repeat(300)));
    let mut batches = Vec::new();
    // These records also move the previous period's decision to the archive.
    for at in 0..12 {
        let instance: Instance = format!("archived {at}.{time}").parse().unwrap();
        batches.push(vec![Record::Accept { instance: instance.clone(), ballot, value: value("archived") }]);
        batches.push(vec![Record::Archive { instance, ballot, value: value("archived") }]);
    }
    for peer in [8001, 8002] {
        batches.push(vec![Record::Cursor { peer: id(peer), cursor: Cursor { number: 12 * time, digest: !time } }]);
    }
    for at in (0..12).filter(|at| !(1..time).contains(at)) {
        let instance: Instance = format!("i{at}").parse().unwrap();
        batches.push(vec![Record::Promise { instance: instance.clone(), ballot }]);
        batches.push(vec![Record::Accept { instance: instance.clone(), ballot, value: value("value") }]);
        if at == time {
            batches.push(vec![Record::Decide { instance, ballot, value: value("value") }]);
        }
    }
    let stamp = |counter| Stamp { counter, node: id(8003) };
    let hold = |shelf, key: String, counter| {
        let version = Version { stamp: stamp(counter), value: Some(value("item")) };
        Record::from(Overlay::Hold { shelf, item: Item { key: Key::new(&key).unwrap(), version } })
    };
    batches.extend((0..8).map(|at| vec![hold(Namespace::Dht, format!("key {at}"), time)]));
    batches.push(vec![
        hold(Namespace::Flood, "mine".to_owned(), time),
        Overlay::Reserve { shelf: Namespace::Dht, upto: 1000 * time }.into(),
        Overlay::Membership { joined: time == 1 }.into(),
    ]);
    let posts = |first: u64, count: u64| {
        use synod_protocol::eventual::Eventual;
        use synod_protocol::eventual::state::{Operation, Record as Board, Stamp};
        let operation = |clock| {
            let stamp = Stamp { clock: first + clock, server: id(8000) };
            Operation { id: stamp, stamp, text: Some(format!("post {clock} {}", "y".repeat(200)).into()) }
        };
        let put = (1..=count).map(operation).collect();
        let versions = format!("8000:{}", first + count).parse().unwrap();
        let forgotten = format!("8001:{time}").parse().unwrap();
        Eventual::to_save(Board { put, gone: vec![], versions, forgotten, changes: first + count })
    };
    batches.push(vec![posts(100 * time, 20)]);
    for at in 0..8 {
        use synod_protocol::register::state::{Record as Write, Timestamped};
        use synod_protocol::register::{Register, Timestamp};
        let held = Timestamped { timestamp: Timestamp { counter: time, node: id(8001) }, value: value("held") };
        batches.push(vec![Register::to_save(Write { name: format!("register {at}").into(), held })]);
    }
    let life = BootId { incarnation: 7 << 32, start: time, nonce: u64::MAX - time, progress: 10 * time };
    batches.push(vec![Record::Recovery(Recovery::Start { life }), Record::Recovery(Recovery::Found)]);
    for node in [8001, 8002] {
        let heard = PeerState { life, progress: time };
        batches.push(vec![Record::Recovery(Recovery::Hear { node: id(node), heard })]);
    }
    batches
}

/// The log's batches of one period: an epoch, rows of entries of half a page each, and a snapshot.
fn log_records(time: u64, log: &log::state::DurableState) -> Vec<Vec<Record>> {
    let epoch = Ballot { round: time, node: id(8000) };
    let after = log.length() - log.length().min(1);
    let mut hash = log.entries.hash_at(after).unwrap();
    let mut take = |count: u64, size: usize| -> Vec<Entry> {
        let entries = (0..count).map(|at| {
            let entry = entry(hash, epoch, &format!("{time} {at} {}", "z".repeat(size)));
            hash = entry.hash;
            entry
        });
        entries.collect()
    };
    let mut next = after;
    let mut batches = vec![
        vec![LogRecord::Promise { epoch }, LogRecord::Prove],
        vec![LogRecord::Sync { epoch, after, entries: take(2, 10) }],
    ];
    next += 2;
    for at in 0..10 {
        // One entry is larger than a page.
        let size = if at == 5 { 9000 } else { 700 };
        batches.push(vec![LogRecord::Append { after: next, entries: take(3, size) }]);
        next += 3;
    }
    let wrap = |batch: Vec<LogRecord>| batch.into_iter().map(Record::Log).collect();
    batches.into_iter().map(wrap).collect()
}

impl Fixture {
    pub(super) fn new() -> Self {
        let new = || TempDir::new().unwrap();
        let mut fixture = Self { dir: new(), earlier: new(), last: new(), expected: Durable::empty() };
        for time in 1..=3 {
            let mut store = Sqlite::open(fixture.dir.path(), id(8000)).unwrap();
            let mut batches = records(time);
            batches.extend(log_records(time, &fixture.expected.log));
            for batch in batches {
                batch.iter().for_each(|record| fixture.expected.apply(record));
                store.write(&batch, "now", true).unwrap();
            }
            let slot = 10 * time;
            let hash = fixture.expected.log.entries.hash_at(slot).unwrap();
            let state = state(&time.to_string().repeat(2000));
            let compact = LogRecord::Compact { snapshot: Snapshot { slot, hash, state, members: None }, through: 5 };
            for record in [compact, LogRecord::Commit { slot: slot + 5 }].map(Record::Log) {
                fixture.expected.apply(&record);
                store.write(&[record], "now", true).unwrap();
            }
            store.idle().unwrap();
            assert_eq!(load_all(&mut store), fixture.expected);
            drop(store);
            if time == 2 {
                copy(fixture.dir.path(), fixture.earlier.path());
            }
        }
        copy(fixture.dir.path(), fixture.last.path());
        fixture
    }

    /// Like [`Self::new`], but an unsynced batch follows the last seal, as is usual when a node is killed.
    fn with_unsynced_batch() -> Self {
        Self::new().with_batch_after_seal(false)
    }

    /// Writes one more batch, which has no log records, and keeps the seal as it was.
    fn with_batch_after_seal(mut self, sync: bool) -> Self {
        let heard = PeerState { progress: 100, ..self.expected.recovery.heard[&id(8001)] };
        let record = Record::Recovery(Recovery::Hear { node: id(8001), heard });
        self.expected.apply(&record);
        Sqlite::open(self.dir.path(), id(8000)).unwrap().write(&[record], "now", sync).unwrap();
        super::copy(self.dir.path(), self.last.path(), &["node.db"]);
        self
    }

    /// A copy of the directory with its final files.
    pub(super) fn fresh_copy(&self) -> TempDir {
        let dir = TempDir::new().unwrap();
        copy(self.last.path(), dir.path());
        dir
    }

    /// Starts the store twice, checks the state each time, and returns the first.
    pub(super) fn load(&self, dir: &Path, what: &str) -> Durable {
        let report = verify::verify(dir, None).unwrap();
        let start = || load_all(&mut Sqlite::open(dir, id(8000)).unwrap_or_else(|error| panic!("{what}: {error}")));
        let found = start();
        self.assert_intact_or_lost(&found, what);
        self.assert_reported(&found, what);
        assert_eq!(report.is_whole(), found.recovery.damages.is_empty(), "{what}: {report} {:?}", found.recovery);
        let again = start();
        self.assert_intact_or_lost(&again, &format!("{what}, at the second start"));
        // The second start must find the same state and no new corruption. Reports of corruption that the first start
        // repaired may be gone.
        assert_eq!(again.recovery.forgotten, found.recovery.forgotten, "{what}");
        assert!(again.recovery.damages.iter().all(|damage| found.recovery.damages.contains(damage)), "{what}");
        let (mut first, mut second) = (found.clone(), again);
        (first.recovery.damages, second.recovery.damages) = Default::default();
        assert_eq!(first, second, "{what}: another memory at the second start");
        found
    }

    /// Asserts that every part of the state is either intact or marked as lost.
    fn assert_intact_or_lost(&self, found: &Durable, what: &str) {
        let expected = &self.expected;
        let recovery = &found.recovery;
        let knows = |part| !recovery.forgotten.contains(&part);
        assert_eq!((found.generation, found.followed), (expected.generation, expected.followed), "{what}");
        if knows(Part::Single) {
            assert_eq!((&found.instances, &found.decided), (&expected.instances, &expected.decided), "{what}");
        }
        // A cursor asserts that the node has all of a peer's values up to that position, so cursors may survive only if
        // those values do.
        assert!(found.cursors.is_empty() || (knows(Part::Single) && found.cursors == expected.cursors), "{what}");
        for instance in &found.decided {
            assert_eq!(found.instances[instance].decided, expected.instances[instance].decided, "{what}");
        }
        if knows(Part::Register) {
            assert_eq!(found.registered.register, expected.registered.register, "{what}");
        }
        if knows(Part::Board) {
            assert_eq!(found.registered.eventual, expected.registered.eventual, "{what}");
        } else {
            assert!(found.registered.eventual.versions.iter().next().is_none(), "{what}");
        }
        if knows(Part::Overlay) {
            let (mine, theirs) = (&found.registered.overlay, &expected.registered.overlay);
            assert_eq!((mine.left, &mine.reserved), (theirs.left, &theirs.reserved), "{what}");
            // An overlay replica may be missing, but never wrong.
            for at in 0..8 {
                let key = Key::new(&format!("key {at}")).unwrap();
                assert!(mine.dht.version(&key).is_none_or(|it| Some(it) == theirs.dht.version(&key)), "{what}");
            }
        }
        let (mine, theirs) = (&found.log, &expected.log);
        // The commit index may fall back, because the leader sends it again.
        assert!(mine.committed <= theirs.committed, "{what}");
        if knows(Part::Log) && mine.proven {
            assert_eq!((mine.promised, mine.accepted), (theirs.promised, theirs.accepted), "{what}");
            assert_eq!(mine.end(), theirs.end(), "{what}");
        }
        assert!(knows(Part::Log) || !mine.proven, "{what}");
        if mine.votes() {
            let kept = theirs.entries.base().max(mine.entries.base());
            assert!(mine.snapshot == theirs.snapshot || mine.entries.base() == 0, "{what}");
            assert!(mine.entries.base() <= theirs.entries.base().max(theirs.snapshot.as_ref().unwrap().slot), "{what}");
            let page = |log: &log::state::DurableState| log.entries.page(kept, usize::MAX, usize::MAX);
            assert_eq!(page(mine), page(theirs), "{what}");
        }
        if knows(Part::Log) {
            for slot in mine.entries.base() + 1..=mine.length() {
                let right = theirs.entries.get(slot);
                assert!(slot <= theirs.entries.base() || mine.entries.get(slot) == right, "{what}: entry {slot}");
            }
            for gap in &mine.gaps {
                assert!(theirs.entries.hash_at(gap.through).is_none_or(|hash| hash == gap.hash), "{what}: {gap:?}");
            }
        }
        assert!(mine.committed <= mine.length() && mine.accepted <= mine.promised, "{what}");
        assert!(recovery.is_founded, "{what}");
    }

    /// Asserts that the first start has reported any difference from the expected state as corruption.
    fn assert_reported(&self, found: &Durable, what: &str) {
        let (expected, recovery) = (&self.expected, &found.recovery);
        let (mine, theirs) = (&found.log, &expected.log);
        let mut is_same = found.clone();
        is_same.recovery.damages.clear();
        // The snapshot covers these entries, so they are not needed.
        let mut expected_same = expected.clone();
        let covered = theirs.snapshot.as_ref().unwrap().slot;
        expected_same.log.committed = mine.committed;
        expected_same.log.entries.forget(mine.entries.base().min(covered));
        if is_same == expected_same {
            return;
        }
        assert!(!recovery.damages.is_empty(), "{what}: nothing is said");
        if recovery.forgotten != Part::ALL.into() {
            assert_eq!((recovery.life, &recovery.heard), (expected.recovery.life, &expected.recovery.heard), "{what}");
        }
    }
}

#[test]
fn intact_directory_loads_unchanged() {
    let fixture = Fixture::new();
    let dir = fixture.fresh_copy();
    assert_eq!(fixture.load(dir.path(), "nothing"), fixture.expected);
}

/// Each table, the field to change, and the parts that are then marked as lost.
const TABLES: [(&str, &str, &[Part]); 17] = [
    ("promised", "ballot = '9.8000'", &[Part::Single]),
    ("accepted", "value = '<int>9</int>'", &[Part::Single]),
    ("decided", "at = ''", &[Part::Single]),
    ("archive", "value = '<int>9</int>'", &[Part::Single]),
    ("cursors", "seq = 1000", &[]),
    ("register", "timestamp = '9.8001'", &[Part::Register]),
    ("eventual", "text = 'another'", &[Part::Board]),
    ("eventual_reach", "value = '8000:9'", &[Part::Board]),
    ("overlay_reserved", "upto = 1", &[Part::Overlay]),
    ("log_epoch", "promised = '9.8000'", &[Part::Log]),
    ("life", "start = '9'", &Part::ALL),
    ("heard", "progress = '9'", &Part::ALL),
    ("node", "generation = 9", &[]),
    ("snapshot", "state = x'00'", &[]),
    ("log_committed", "slot = 1000", &[]),
    ("batches", "single = 1000", &[]),
    ("overlay", "counter = 9", &[]),
];

fn change(dir: &Path, statement: &str) -> usize {
    let connection = Connection::open(dir.join("node.db")).unwrap();
    let changed = connection.execute(statement, []).unwrap();
    drop(connection);
    changed
}

#[test]
fn changed_row_is_detected() {
    let fixture = Fixture::new();
    for (table, field, parts) in TABLES {
        for field in [field, "crc = crc + 1"] {
            let dir = fixture.fresh_copy();
            let what = format!("UPDATE {table} SET {field}");
            assert!(change(dir.path(), &what) > 0, "{what}");
            let found = fixture.load(dir.path(), &what);
            // A changed checksum also breaks the table digest. The store then cannot rule out missing rows, so it marks
            // the overlay state as lost.
            let is_copy = table == "overlay" && field.starts_with("crc");
            let expected = if is_copy { &[Part::Overlay] } else { parts };
            assert_eq!(found.recovery.forgotten, expected.iter().copied().collect(), "{what}: {:?}", found.recovery);
            assert!(!found.recovery.damages.is_empty(), "{what}");
        }
    }
}

/// All rows of a table; none if the database lacks it.
fn rows_of(file: &Path, table: &str) -> Vec<Vec<rusqlite::types::Value>> {
    let connection = Connection::open(file).unwrap();
    let Ok(mut rows) = connection.prepare(&format!("SELECT * FROM {table}")) else { return Vec::new() };
    let width = rows.column_count();
    let rows = rows.query_map([], |row| (0..width).map(|column| row.get(column)).collect()).unwrap();
    rows.map(Result::unwrap).collect()
}

#[test]
fn repair_quarantines_every_removed_row() {
    let fixture = Fixture::new();
    let changes = TABLES.map(|(table, field, _)| format!("UPDATE {table} SET {field}"));
    let others = [
        "UPDATE log SET entries = x'00' WHERE first > 50",
        "UPDATE log SET hash = 7, crc = 7 WHERE first > 50",
        "UPDATE archive_names SET seq = seq + 1",
    ];
    for what in changes.iter().map(String::as_str).chain(others) {
        let dir = fixture.fresh_copy();
        assert!(change(dir.path(), what) > 0, "{what}");
        let (database, quarantine) = (dir.path().join("node.db"), dir.path().join("quarantine-1.db"));
        let tables = schema::tables(&Connection::open(&database).unwrap()).unwrap();
        let before: Vec<_> = tables.iter().map(|table| rows_of(&database, table)).collect();
        fixture.load(dir.path(), what);
        assert!(quarantine.exists(), "{what}");
        for (table, before) in tables.iter().zip(before) {
            let kept = [rows_of(&database, table), rows_of(&quarantine, table)].concat();
            assert!(before.iter().all(|row| kept.contains(row)), "{what}: a row of {table} is gone");
        }
        for (number, state) in snapshot_files::files(dir.path()).unwrap() {
            let kept = fs::read(dir.path().join(format!("quarantine-1.state-{number}"))).ok();
            assert_eq!(kept, what.starts_with("UPDATE snapshot").then(|| fs::read(state).unwrap()), "{what}");
        }
    }
}

#[test]
fn deleted_row_is_detected() {
    let fixture = Fixture::new();
    for (table, _, parts) in TABLES {
        let dir = fixture.fresh_copy();
        let key = if ["promised", "accepted"].contains(&table) {
            "instance = 'i3'"
        } else if table == "register" {
            "name = 'register 3'"
        } else if table == "overlay" {
            "key = 'key 3'"
        } else {
            "1"
        };
        let what = format!("DELETE FROM {table} WHERE {key}");
        assert!(change(dir.path(), &what) > 0, "{what}");
        let found = fixture.load(dir.path(), &what);
        let parts = if table == "overlay" { &[Part::Overlay] } else { parts };
        assert_eq!(found.recovery.forgotten, parts.iter().copied().collect(), "{what}: {:?}", found.recovery);
        assert!(!found.recovery.damages.is_empty(), "{what}");
    }
}

#[test]
fn stale_row_is_detected() {
    let fixture = Fixture::new();
    let earlier = fixture.earlier.path().join("node.db");
    for (table, _, parts) in TABLES {
        if ["decided", "archive", "eventual", "node"].contains(&table) {
            // The rows of these tables never change, so they have no stale version.
            continue;
        }
        let dir = fixture.fresh_copy();
        let connection = Connection::open(dir.path().join("node.db")).unwrap();
        connection.execute("ATTACH ?1 AS earlier", [earlier.to_str().unwrap()]).unwrap();
        let changed = connection
            .execute(&format!("INSERT OR REPLACE INTO main.{table} SELECT * FROM earlier.{table}"), [])
            .unwrap();
        assert!(changed > 0, "{table}");
        if table == "snapshot" {
            connection.execute("DELETE FROM snapshot WHERE slot <> (SELECT slot FROM earlier.snapshot)", []).unwrap();
        }
        drop(connection);
        let found = fixture.load(dir.path(), &format!("{table} as it was"));
        let parts = if table == "overlay" { &[Part::Overlay] } else { parts };
        assert_eq!(found.recovery.forgotten, parts.iter().copied().collect(), "{table}: {:?}", found.recovery);
        // A stale commit index is merely lower and still correct, so it need not be reported.
        assert!(table == "log_committed" || !found.recovery.damages.is_empty(), "{table}");
    }
}

/// Fills all gaps with the original entries, in two steps each.
fn fill_gaps(fixture: &Fixture, dir: &Path) -> Durable {
    let mut store = Sqlite::open(dir, id(8000)).unwrap();
    let mut state = store.load().unwrap();
    while let Some(gap) = state.log.gaps.front() {
        let (after, through) = (state.log.length(), gap.through);
        let most = usize::try_from((through - after).div_ceil(2)).unwrap();
        let entries = fixture.expected.log.entries.page(after, most, usize::MAX);
        let record = Record::Log(LogRecord::Fill { after, entries });
        state.apply(&record);
        store.write(&[record], "now", true).unwrap();
    }
    drop(store);
    load_dir(dir)
}

#[test]
fn corrupt_entries_become_gaps_that_can_be_filled() {
    assert_corrupt_entries_become_gaps(&Fixture::new());
}

#[test]
fn corrupt_entries_become_gaps_after_an_unsynced_batch() {
    assert_corrupt_entries_become_gaps(&Fixture::with_unsynced_batch());
}

fn assert_corrupt_entries_become_gaps(fixture: &Fixture) {
    let connection = Connection::open(fixture.last.path().join("node.db")).unwrap();
    let mut statement = connection.prepare("SELECT first FROM log ORDER BY first").unwrap();
    let rows: Vec<i64> = statement.query_map([], |row| row.get(0)).unwrap().collect::<Result<_, _>>().unwrap();
    assert!(rows.len() > 10);
    let (first, middle, last) = (rows[0], rows[rows.len() / 2], rows[rows.len() - 1]);
    let changes = [
        "DELETE FROM log WHERE",
        "UPDATE log SET entries = x'00' WHERE",
        "UPDATE log SET entries = zeroblob(length(entries)) WHERE",
        "UPDATE log SET hash = hash + 1, entries = x'' WHERE",
        "UPDATE log SET before = before + 1, entries = zeroblob(100) WHERE",
    ];
    for change_of in changes {
        for keys in
            [vec![first], vec![middle], vec![last], vec![middle, middle + 3], vec![first, middle, last], rows.clone()]
        {
            let dir = fixture.fresh_copy();
            let keys: Vec<String> = keys.iter().map(ToString::to_string).collect();
            let what = format!("{change_of} first IN ({})", keys.join(", "));
            assert_eq!(change(dir.path(), &what), keys.len());
            let found = fixture.load(dir.path(), &what);
            // Only the last row's own header shows where the log ends.
            if keys.contains(&last.to_string()) && !change_of.contains("SET entries") {
                assert_eq!(found.recovery.forgotten, [Part::Log].into(), "{what}");
                continue;
            }
            assert!(found.recovery.forgotten.is_empty() && found.log.proven, "{what}: {:?}", found.recovery);
            let is_covered = keys == [first.to_string()] && change_of.starts_with("DELETE");
            assert_eq!(found.recovery.damages.is_empty(), is_covered, "{what}");
            let filled = fill_gaps(fixture, dir.path());
            assert!(filled.log.votes() && filled.recovery.damages.is_empty(), "{what}: {:?}", filled.recovery);
            fixture.assert_intact_or_lost(&filled, &what);
            assert_eq!(filled.log.end(), fixture.expected.log.end(), "{what}");
        }
    }
    // If only a row's checksum or hashes are corrupt, the store recomputes them from the row's entries.
    for field in ["crc = crc + 1", "hash = hash + 1", "before = 0", "batch = 0"] {
        let dir = fixture.fresh_copy();
        // Leave the first row intact, because no other row stores the hash that precedes it.
        let what = format!("UPDATE log SET {field} WHERE first > {first}");
        assert!(change(dir.path(), &what) > 10);
        let found = fixture.load(dir.path(), &what);
        assert!(found.log.votes() && found.recovery.forgotten.is_empty(), "{what}: {:?}", found.recovery);
    }
}

/// The database counts a synced batch that the seal has missed, so the seal may have missed entries too.
#[test]
fn missing_last_row_with_an_outdated_seal_loses_the_log() {
    let fixture = Fixture::new().with_batch_after_seal(true);
    let dir = fixture.fresh_copy();
    assert_eq!(change(dir.path(), "DELETE FROM log WHERE first = (SELECT max(first) FROM log)"), 1);
    assert_eq!(fixture.load(dir.path(), "no last row").recovery.forgotten, [Part::Log].into());
}

/// The promise carries the highest batch number, so the batch counts do not reveal the loss.
#[test]
fn an_outdated_seal_reveals_a_missing_row_before_a_promise() {
    let fixture = Fixture::new();
    let (dir, (after, hash)) = (fixture.fresh_copy(), fixture.expected.log.end());
    let entries = vec![entry(hash, fixture.expected.log.accepted.unwrap(), "uncommitted")];
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    store.write(&[Record::Log(LogRecord::Append { after, entries })], "now", true).unwrap();
    let seal = fs::read(dir.path().join("seal")).unwrap();
    store.write(&[log_promise(9), single_promise(9)], "now", true).unwrap();
    drop(store);
    fs::write(dir.path().join("seal"), seal).unwrap();
    assert_eq!(change(dir.path(), &format!("DELETE FROM log WHERE first > {after}")), 1);
    assert_eq!(load_dir(dir.path()).recovery.forgotten, [Part::Log].into());
}

/// A power failure has lost the seal's write after the last entry. No intact row has that entry's batch number.
#[test]
fn lost_entry_beyond_the_sealed_end_loses_the_log() {
    for fixture in [Fixture::new(), Fixture::with_unsynced_batch()] {
        let (after, hash) = fixture.expected.log.end();
        let entries = vec![entry(hash, fixture.expected.log.accepted.unwrap(), "unsealed")];
        let records = [LogRecord::Append { after, entries }, LogRecord::Commit { slot: after + 1 }].map(Record::Log);
        let (uncommitted, committed) = (&records[..1], &records[..]);
        for (records, what) in [
            (uncommitted, format!("UPDATE log SET hash = 0, entries = x'' WHERE first > {after}")),
            (uncommitted, format!("UPDATE log SET first = first + 8, entries = x'' WHERE first > {after}")),
            (uncommitted, format!("DELETE FROM log WHERE last >= {after}")),
            (committed, format!("DELETE FROM log WHERE last >= {after}")),
            (committed, format!("DELETE FROM log WHERE last > {after}")),
        ] {
            let dir = fixture.fresh_copy();
            Sqlite::open(dir.path(), id(8000)).unwrap().write(records, "now", true).unwrap();
            super::copy(fixture.last.path(), dir.path(), &["seal"]);
            assert!(change(dir.path(), &what) > 0, "{what}");
            for start in 1..=2 {
                assert_eq!(load_dir(dir.path()).recovery.forgotten, [Part::Log].into(), "{what}, start {start}");
            }
        }
    }
}

#[test]
fn a_forced_recovery_that_drops_committed_entries_lowers_the_commit_index() {
    let fixture = Fixture::new();
    let (dir, log) = (fixture.fresh_copy(), &fixture.expected.log);
    let (accepted, after) = (log.accepted.unwrap(), log.length() - 2);
    let entries = vec![entry(log.entries.hash_at(after).unwrap(), accepted, "uncommitted")];
    let records = [
        LogRecord::Commit { slot: log.length() },
        LogRecord::Restore { accepted, snapshot: None, after, entries: Vec::new() },
        LogRecord::Append { after, entries },
    ];
    Sqlite::open(dir.path(), id(8000)).unwrap().write(&records.map(Record::Log), "now", true).unwrap();
    let found = load_dir(dir.path());
    assert_eq!((found.log.committed, found.log.votes()), (after, true), "{:?}", found.recovery);
}

#[test]
fn a_commit_index_left_by_an_older_forced_recovery_is_no_corruption() {
    let fixture = Fixture::new();
    let (dir, (after, hash)) = (fixture.fresh_copy(), fixture.expected.log.end());
    let write = |record| Sqlite::open(dir.path(), id(8000)).unwrap().write(&[record], "now", true).unwrap();
    write(Record::Recovery(Recovery::Mark { what: "entries were lost".to_owned(), at: "now".to_owned() }));
    log_tables::write_committed(&Connection::open(dir.path().join("node.db")).unwrap(), after + 9).unwrap();
    assert!(verify::verify(dir.path(), None).unwrap().is_whole());

    let entries = vec![entry(hash, fixture.expected.log.accepted.unwrap(), "uncommitted")];
    write(Record::Log(LogRecord::Append { after, entries }));
    let found = load_dir(dir.path());
    assert_eq!((found.log.committed, found.log.votes()), (after, true), "{:?}", found.recovery);
}

/// The stale row also has a lower batch number, as if the last log row were missing. Only its digest reveals it.
#[test]
fn stale_promise_before_an_unsynced_batch_loses_the_log() {
    let mut fixture = Fixture::new();
    let promise = Record::Log(LogRecord::Promise { epoch: Ballot { round: 9, node: id(8001) } });
    fixture.expected.apply(&promise);
    Sqlite::open(fixture.dir.path(), id(8000)).unwrap().write(&[promise], "now", true).unwrap();
    copy(fixture.last.path(), fixture.earlier.path());
    copy(fixture.dir.path(), fixture.last.path());
    let fixture = fixture.with_batch_after_seal(false);
    let dir = fixture.fresh_copy();
    let connection = Connection::open(dir.path().join("node.db")).unwrap();
    connection.execute("ATTACH ?1 AS earlier", [fixture.earlier.path().join("node.db").to_str().unwrap()]).unwrap();
    connection.execute("INSERT OR REPLACE INTO main.log_epoch SELECT * FROM earlier.log_epoch", []).unwrap();
    drop(connection);
    assert_eq!(fixture.load(dir.path(), "a stale promise").recovery.forgotten, [Part::Log].into());
}

/// The database is consistent, and the batch that it lacks adds no entry.
#[test]
fn rollback_of_a_promise_after_an_unsynced_batch_loses_the_log() {
    let fixture = Fixture::with_unsynced_batch();
    let dir = fixture.fresh_copy();
    let promise = Record::Log(LogRecord::Promise { epoch: Ballot { round: 9, node: id(8001) } });
    Sqlite::open(dir.path(), id(8000)).unwrap().write(&[promise], "now", true).unwrap();
    super::copy(fixture.last.path(), dir.path(), &["node.db"]);
    assert_eq!(load_dir(dir.path()).recovery.forgotten, [Part::Log].into());
}

#[test]
fn rolled_back_log_does_not_vote() {
    let fixture = Fixture::new();
    let dir = fixture.fresh_copy();
    let connection = Connection::open(dir.path().join("node.db")).unwrap();
    let earlier = fixture.earlier.path().join("node.db");
    connection.execute("ATTACH ?1 AS earlier", [earlier.to_str().unwrap()]).unwrap();
    connection.execute_batch("DELETE FROM log; INSERT INTO log SELECT * FROM earlier.log").unwrap();
    drop(connection);
    let found = fixture.load(dir.path(), "the log as it was");
    assert!(!found.log.votes() && !found.recovery.damages.is_empty());
    // The rollback is also detected with an outdated seal: `log_epoch` records the length of the log.
    let dir = fixture.fresh_copy();
    fs::copy(fixture.earlier.path().join("seal"), dir.path().join("seal")).unwrap();
    let connection = Connection::open(dir.path().join("node.db")).unwrap();
    connection.execute("ATTACH ?1 AS earlier", [earlier.to_str().unwrap()]).unwrap();
    connection.execute_batch("DELETE FROM log; INSERT INTO log SELECT * FROM earlier.log").unwrap();
    drop(connection);
    let found = load_dir(dir.path());
    assert!(!found.log.votes(), "{:?}", found.recovery);
}

#[test]
fn recovery_clears_the_corruption_reports() {
    let fixture = Fixture::new();
    for (table, field, parts) in TABLES {
        let dir = fixture.fresh_copy();
        change(dir.path(), &format!("UPDATE {table} SET {field}"));
        let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
        store.load().unwrap();
        for &part in parts {
            store.write(&[Record::Recovery(Recovery::Recover { part })], "now", true).unwrap();
        }
        if table == "snapshot" || parts.contains(&Part::Log) {
            // The node takes over another node's log and votes again.
            let log = &fixture.expected.log;
            let snapshot = log.snapshot.clone().unwrap();
            let after = snapshot.slot;
            let entries = log.entries.page(after, usize::MAX, usize::MAX);
            let accepted = log.accepted.unwrap();
            let restore = LogRecord::Restore { accepted, snapshot: Some(snapshot), after, entries };
            store.write(&[Record::Log(restore), Record::Log(LogRecord::Prove)], "now", true).unwrap();
        }
        drop(store);
        let found = load_dir(dir.path());
        assert!(
            found.recovery.forgotten.is_empty() && found.recovery.damages.is_empty(),
            "{table}: {:?}",
            found.recovery
        );
        assert!(found.log.votes(), "{table}");
        assert_eq!(found.log.end(), fixture.expected.log.end(), "{table}");
    }
}
