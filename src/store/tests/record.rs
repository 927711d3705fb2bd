//! A database of each format that existing nodes may have: `tests/data/record/node_5.sql` is one of format 5, with its seal.
//!
//! The current program must write the recorded file of its own format exactly, and must load the state of these records
//! from each file. If you change the format on purpose, record again (see `synod::record`): this adds a file for the
//! new format and keeps the older ones.

use std::assert_matches;
use std::fmt::Write as _;
use std::{fs, iter};

use rusqlite::types::ValueRef;
use synod_protocol::log::state::Record as LogRecord;
use synod_protocol::overlay::{Item, Key, Namespace, Record as Overlay, Stamp, Version};
use synod_protocol::recovery::state::{BootId, PeerState};
use synod_testkit::golden;

use super::super::schema::{self, int, text};
use super::*;

const AT: &str = "2026-11-20 09:44:00";
const SEAL: &str = "-- seal: ";
/// The prefix of the dump line that holds the snapshot's state file in hexadecimal. Formats up to 6 had no state file.
const STATE: &str = "-- state-1: ";

fn overlay_records() -> Vec<Record> {
    let item = |key: &str, counter, value: Option<&str>| {
        let stamp = Stamp { counter, node: id(8003) };
        Item { key: Key::new(key).unwrap(), version: Version { stamp, value: value.map(Value::new) } }
    };
    let records = [
        Overlay::Hold { shelf: Namespace::Dht, item: item("a", 2, Some("<int>2</int>")) },
        Overlay::Hold { shelf: Namespace::Directory, item: item("c", 7, None) },
        Overlay::Membership { joined: false },
        Overlay::Reserve { shelf: Namespace::Dht, upto: 1000 },
    ];
    records.map(Record::from).into()
}

fn recovery_records() -> Vec<Record> {
    let life = BootId { incarnation: 5 << 32, start: 3, nonce: u64::MAX, progress: 900 };
    let records = [
        Recovery::Start { life },
        Recovery::Found,
        Recovery::Hear { node: id(8001), heard: PeerState { life, progress: 1000 } },
        Recovery::Forget { parts: [Part::Register].into() },
        Recovery::Mark { what: "given up by hand".to_owned(), at: AT.to_owned() },
    ];
    records.map(Record::Recovery).into()
}

fn archive_records() -> Vec<Record> {
    let archive = |instance: &str, ballot: &str, value| Record::Archive {
        instance: instance.parse().unwrap(),
        ballot: ballot.parse().unwrap(),
        value: Value::new(value),
    };
    vec![
        archive("fast", "0.0", "<int>1</int>"),
        archive("classic", "2.8001", "<string>it's 2</string>"),
        Record::Cursor { peer: id(8001), cursor: Cursor { number: 2, digest: u64::MAX >> 1 } },
    ]
}

/// The records in the file of a format.
fn records(format: i64) -> Vec<Record> {
    let (instance, ballot) = (Instance::default(), Ballot { round: 1, node: id(8000) });
    let value = Value::new("<string>it's 5</string>");
    let inherited: Instance = "another".parse().unwrap();
    let mut records = if format >= 8 { archive_records() } else { Vec::new() };
    records.extend([
        Record::Promise { instance: instance.clone(), ballot },
        Record::Accept { instance: instance.clone(), ballot, value: value.clone() },
        Record::Decide { instance, ballot, value: value.clone() },
        Record::Inherit { instance: inherited, ballot, value },
    ]);
    for more in [changed_members(), leaderless_records(), overlay_records(), recovery_records()] {
        records.extend(more);
    }
    records
}

/// Writes a database with rows in all tables. To fill the table that records a lost entry at the end of the log, it
/// makes the store lose that entry.
fn write(dir: &Path, records: &[Record]) {
    let (mut memory, mut store) = (MemoryStore::default(), Sqlite::open(dir, id(8000)).unwrap());
    memory.write(records, AT, true).unwrap();
    store.write(records, AT, true).unwrap();
    store.idle().unwrap();
    assert_eq!(load_all(&mut store), memory.load().unwrap());
    let log = store.load().unwrap().log;
    let last = Entry::after(log.entries.last_hash(), Ballot { round: 1, node: id(8000) }, Command::Noop);
    let (after, entries) = (log.length(), vec![last]);
    store.write(&[Record::Log(LogRecord::Append { after, entries })], AT, true).unwrap();
    drop(store);
    let connection = Connection::open(dir.join("node.db")).unwrap();
    assert_eq!(
        connection.execute("UPDATE log SET entries = x'00' WHERE first = ?1", [after.cast_signed() + 1]).unwrap(),
        1
    );
    drop(connection);
    Sqlite::open(dir, id(8000)).unwrap().load().unwrap();
    fix_report_times(&Connection::open(dir.join("node.db")).unwrap());
}

/// Replaces the time in the corruption reports with a fixed one.
fn fix_report_times(connection: &Connection) {
    let mut statement = connection.prepare("SELECT seq, tbl, what FROM damage").unwrap();
    let notes = statement.query_map([], |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?))).unwrap();
    let notes: Vec<(i64, String, String)> = notes.collect::<Result<_, _>>().unwrap();
    for (seq, table, what) in notes {
        let crc = schema::checksum("damage", &[int(seq), text(&table), text(&what), text(AT)]);
        connection.execute("UPDATE damage SET at = ?1, crc = ?2 WHERE seq = ?3", (AT, crc, seq)).unwrap();
    }
}

fn literal(value: ValueRef<'_>) -> String {
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    match value {
        ValueRef::Null => "NULL".to_owned(),
        ValueRef::Integer(number) => number.to_string(),
        ValueRef::Real(number) => panic!("{number}: no table has such"),
        ValueRef::Text(bytes) => match std::str::from_utf8(bytes) {
            Ok(text) if !text.contains(char::is_control) => format!("'{}'", text.replace('\'', "''")),
            _ => format!("CAST(x'{}' AS TEXT)", hex(bytes)),
        },
        ValueRef::Blob(bytes) => format!("x'{}'", hex(bytes)),
    }
}

/// The SQL statements that insert a table's rows.
fn rows(connection: &Connection, table: &str) -> String {
    let mut statement = connection.prepare(&format!("SELECT * FROM {table}")).unwrap();
    let width = statement.column_count();
    let mut rows = statement.query([]).unwrap();
    let next = || {
        let row = rows.next().unwrap()?;
        let cells: Vec<String> = (0..width).map(|at| literal(row.get_ref(at).unwrap())).collect();
        Some(format!("INSERT INTO {table} VALUES ({});\n", cells.join(", ")))
    };
    iter::from_fn(next).collect()
}

/// Dumps a directory as text: the seal, the state file, and then the database as SQL statements. Also returns the names
/// of the empty tables.
fn dump(dir: &Path) -> (String, Vec<String>) {
    let connection = Connection::open(dir.join("node.db")).unwrap();
    let seal = fs::read_to_string(dir.join("seal")).unwrap();
    let tables = schema::description(&connection).unwrap();
    let state: String = fs::read(dir.join("state-1")).unwrap().iter().map(|byte| format!("{byte:02x}")).collect();
    let mut sql = format!("{SEAL}{seal}{STATE}{state}\nBEGIN;\n");
    tables.iter().for_each(|(_, _, words)| writeln!(sql, "{words};").unwrap());
    let mut empty = Vec::new();
    for (name, ..) in tables {
        let rows = rows(&connection, &name);
        sql.push_str(&rows);
        if rows.is_empty() {
            empty.push(name);
        }
    }
    write!(sql, "PRAGMA user_version = {FORMAT};\nCOMMIT;\n").unwrap();
    (sql, empty)
}

/// Recreates a directory's files from the text that [`dump`] produced.
fn restore(dir: &Path, sql: &str) {
    Connection::open(dir.join("node.db")).unwrap().execute_batch(sql).unwrap();
    let seal = sql.lines().next().unwrap().strip_prefix(SEAL).unwrap();
    fs::write(dir.join("seal"), format!("{seal}\n")).unwrap();
    if let Some(state) = sql.lines().find_map(|line| line.strip_prefix(STATE)) {
        let byte = |at: usize| u8::from_str_radix(&state[at..at + 2], 16).unwrap();
        fs::write(dir.join("state-1"), (0..state.len()).step_by(2).map(byte).collect::<Vec<_>>()).unwrap();
    }
}

fn load(dir: &Path) -> (Durable, Vec<Decision>) {
    let mut store = Sqlite::open(dir, id(8000)).unwrap();
    (load_all(&mut store), store.decisions().unwrap())
}

#[test]
fn databases_are_written_and_read_as_recorded() {
    let dir = TempDir::new().unwrap();
    write(dir.path(), &records(FORMAT));
    let (sql, empty) = dump(dir.path());
    golden(&format!("node_{FORMAT}.sql"), &sql);
    // Format 5 did not have this table, so it must be empty for all formats to load the same state.
    assert_eq!(empty, ["protocol_rows"]);
    for format in 5..=FORMAT {
        let written = TempDir::new().unwrap();
        write(written.path(), &records(format));
        assert_eq!(load(restore_format(format).path()), load(written.path()), "format {format}");
    }
}

fn restore_format(format: i64) -> TempDir {
    let (dir, file) = (TempDir::new().unwrap(), format!("tests/data/record/node_{format}.sql"));
    restore(dir.path(), &fs::read_to_string(synod_testkit::root().join(file)).unwrap());
    dir
}

#[test]
fn the_seal_of_format_7_still_matches_after_the_migration() {
    let dir = restore_format(7);
    let seal = fs::read(dir.path().join("seal")).unwrap();
    let expected = load_dir(dir.path()).recovery.forgotten;
    // The migrated seal begins like the old one. The current format only adds two numbers before the checksum.
    assert!(fs::read(dir.path().join("seal")).unwrap().starts_with(&seal[..seal.len() - "0123456789\n".len()]));
    // Without the row of digests, only the seal shows that the tables are intact.
    Connection::open(dir.path().join("node.db")).unwrap().execute("DELETE FROM batches", []).unwrap();
    assert_eq!(load_dir(dir.path()).recovery.forgotten, expected);
}

#[test]
fn migration_from_format_7_keeps_a_complete_copy_of_the_original() {
    let dir = restore_format(7);
    cluster_file::write(dir.path(), &Default::default()).unwrap();
    let expected = load(dir.path());
    let original = dir.path().join("before-upgrade");
    assert!(original.join(cluster_file::FILE).exists());
    assert_eq!(verify::verify(&original, None).unwrap().older_format, Some(7));
    assert_eq!(load(&original), expected);
}

#[test]
fn a_corrupt_directory_of_format_7_is_not_migrated() {
    let assert_refused = |dir: &Path, reason: &str| {
        let error = Sqlite::open(dir, id(8000)).unwrap_err();
        assert_matches!(&error, StoreError::Migration { found: 7, why, .. } if why.contains(reason), "{error}");
    };
    let dir = restore_format(7);
    Connection::open(dir.path().join("node.db")).unwrap().execute("DELETE FROM decided", []).unwrap();
    assert_refused(dir.path(), "decided: rows are missing");
    let dir = restore_format(7);
    fs::write(dir.path().join("state-1"), "").unwrap();
    assert_refused(dir.path(), "snapshot");
}
