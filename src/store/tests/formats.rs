//! Migration of the unreleased formats 2 and 3, and of corrupt databases. These are derived from a current database;
//! `tests/upgrade.rs` has those that the releases wrote.

use std::assert_matches;

use rusqlite::Connection;
use tempfile::TempDir;

use super::super::migration::Migrate;
use super::super::schema::{checksum, text};
use super::super::sqlite::Sqlite;
use super::*;

/// The tables of format 4.
const FORMAT_4: &str = "
    CREATE TABLE node (id INTEGER PRIMARY KEY, generation INTEGER NOT NULL, followed INTEGER NOT NULL, crc INTEGER NOT NULL);
    CREATE TABLE promised (instance TEXT PRIMARY KEY, ballot TEXT NOT NULL, crc INTEGER NOT NULL) WITHOUT ROWID;
    CREATE TABLE accepted (
        instance TEXT PRIMARY KEY, ballot TEXT NOT NULL, value TEXT NOT NULL, crc INTEGER NOT NULL
    ) WITHOUT ROWID;
    CREATE TABLE decided (
        seq INTEGER PRIMARY KEY, instance TEXT NOT NULL, ballot TEXT NOT NULL, value TEXT NOT NULL, at TEXT NOT NULL,
        crc INTEGER NOT NULL
    );
    CREATE TABLE log (
        first INTEGER PRIMARY KEY, last INTEGER NOT NULL, before INTEGER NOT NULL, hash INTEGER NOT NULL,
        entries BLOB NOT NULL, batch INTEGER NOT NULL DEFAULT 0
    );
    CREATE TABLE log_epoch (
        only INTEGER PRIMARY KEY, promised TEXT NOT NULL, accepted TEXT NOT NULL, proven INTEGER NOT NULL,
        crc INTEGER NOT NULL, batch INTEGER NOT NULL DEFAULT 0
    );
    CREATE TABLE log_committed (only INTEGER PRIMARY KEY, slot INTEGER NOT NULL);
    CREATE TABLE snapshot (
        slot INTEGER PRIMARY KEY, hash INTEGER NOT NULL, state BLOB NOT NULL, crc INTEGER NOT NULL,
        members BLOB NOT NULL DEFAULT x''
    );
    CREATE TABLE batches (only INTEGER PRIMARY KEY, single INTEGER NOT NULL);
    CREATE TABLE eventual (
        id TEXT PRIMARY KEY, stamp TEXT NOT NULL, deleted TEXT NOT NULL, text TEXT NOT NULL, crc INTEGER NOT NULL
    ) WITHOUT ROWID;
    CREATE TABLE eventual_reach (name TEXT PRIMARY KEY, value TEXT NOT NULL, crc INTEGER NOT NULL) WITHOUT ROWID;
    CREATE TABLE register (
        name TEXT PRIMARY KEY, timestamp TEXT NOT NULL, value TEXT NOT NULL, crc INTEGER NOT NULL
    ) WITHOUT ROWID;
    PRAGMA user_version = 4;";

/// Writes a store's database in the given earlier format.
fn write_old(dir: &Path, format: i64) {
    let file = dir.join("node.db");
    let new = dir.join("old.db");
    let connection = Connection::open(&new).unwrap();
    connection.execute_batch(FORMAT_4).unwrap();
    connection.execute("ATTACH ?1 AS now", [file.to_str().unwrap()]).unwrap();
    connection
        .execute_batch(
            "INSERT INTO log SELECT first, last, before, hash, entries, batch FROM now.log;
             INSERT INTO log_committed SELECT only, slot FROM now.log_committed;
             INSERT INTO batches SELECT only, single FROM now.batches;",
        )
        .unwrap();
    let flag = |flag: i64| if flag == 1 { "true" } else { "false" };
    let copy = |from: &str, to: &str, width: usize, words: &dyn Fn(&[String]) -> Vec<String>| {
        let mut statement = connection.prepare(from).unwrap();
        let mut rows = statement.query([]).unwrap();
        while let Some(row) = rows.next().unwrap() {
            let values: Vec<rusqlite::types::Value> = (0..width).map(|at| row.get(at).unwrap()).collect();
            let shown = values.iter().map(|value| match value {
                rusqlite::types::Value::Integer(number) => number.to_string(),
                rusqlite::types::Value::Text(text) => text.clone(),
                other => panic!("{other:?}"),
            });
            let words = words(&shown.collect::<Vec<_>>());
            let crc = checksum(&words[0], &words[1..].iter().map(|word| text(word)).collect::<Vec<_>>());
            let mut values = values;
            values.push(i64::from(crc).into());
            connection.execute(to, rusqlite::params_from_iter(values)).unwrap();
        }
    };
    let named = |table: &'static str, skip: usize| {
        move |row: &[String]| {
            let mut words = vec![table.to_owned()];
            words.extend(row[skip..].iter().cloned());
            words
        }
    };
    copy(
        "SELECT instance, ballot FROM now.promised",
        "INSERT INTO promised VALUES (?1, ?2, ?3)",
        2,
        &named("promised", 0),
    );
    copy(
        "SELECT instance, ballot, value FROM now.accepted",
        "INSERT INTO accepted VALUES (?1, ?2, ?3, ?4)",
        3,
        &named("accepted", 0),
    );
    copy(
        "SELECT seq, instance, ballot, value, at FROM now.decided",
        "INSERT INTO decided VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
        5,
        &named("decided", 1),
    );
    copy("SELECT id, generation, followed FROM now.node", "INSERT INTO node VALUES (?1, ?2, ?3, ?4)", 3, &|row| {
        let followed = flag(row[2].parse().unwrap()).to_owned();
        vec!["node".to_owned(), row[0].clone(), row[1].clone(), followed]
    });
    copy(
        "SELECT only, promised, accepted, proven FROM now.log_epoch",
        "INSERT INTO log_epoch VALUES (?1, ?2, ?3, ?4, ?5, (SELECT batch FROM now.log_epoch))",
        4,
        &|row| {
            let proven = flag(row[3].parse().unwrap()).to_owned();
            vec!["log_epoch".to_owned(), row[1].clone(), row[2].clone(), proven]
        },
    );
    let snapshot = connection.query_row("SELECT slot, hash, state, members FROM now.snapshot", [], |row| {
        let row: (i64, i64, Vec<u8>, Vec<u8>) = (row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?);
        Ok(row)
    });
    if let Ok((slot, hash, state, members)) = snapshot {
        assert!(state.starts_with(b"SYF"), "where the state is");
        let state = super::state("state").snapshot();
        let crc = crc32fast::hash(&[&state[..], &members[..]].concat());
        connection
            .execute("INSERT INTO snapshot VALUES (?1, ?2, ?3, ?4, ?5)", (slot, hash, &state[..], crc, members))
            .unwrap();
    }
    connection.execute_batch("DETACH now").unwrap();
    if format < 4 {
        connection
            .execute_batch(
                "DROP TABLE eventual; DROP TABLE eventual_reach; DROP TABLE register; PRAGMA user_version = 3",
            )
            .unwrap();
    }
    if format < 3 {
        connection
            .execute_batch(
                "ALTER TABLE snapshot DROP COLUMN members; ALTER TABLE log DROP COLUMN batch;
                 ALTER TABLE log_epoch DROP COLUMN batch; DROP TABLE batches; PRAGMA user_version = 2",
            )
            .unwrap();
    }
    drop(connection);
    std::fs::rename(new, file).unwrap();
    std::fs::remove_file(dir.join("seal")).unwrap();
}

fn records(format: i64) -> Vec<Record> {
    let (instance, ballot) = (Instance::default(), Ballot { round: 1, node: id(8000) });
    let value = Value::new("<int>5</int>");
    let mut records = vec![
        Record::Promise { instance: instance.clone(), ballot },
        Record::Accept { instance: instance.clone(), ballot, value: value.clone() },
        Record::Decide { instance, ballot, value },
    ];
    records.extend(changed_members());
    if format == 2
        && let Some(Record::Log(log::state::Record::Compact { snapshot, .. })) = records.last_mut()
    {
        // Format 2 knew only the initial members.
        snapshot.members = None;
    }
    records.push(Record::Log(log::state::Record::Prove));
    records
}

#[test]
fn earlier_formats_are_migrated() {
    for format in [2, 3, 4] {
        let dir = TempDir::new().unwrap();
        let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
        store.write(&records(format), "now", true).unwrap();
        let mut before = store.load().unwrap();
        drop(store);
        write_old(dir.path(), format);
        // A node with data is not new.
        before.recovery.is_founded = true;
        let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
        assert_eq!(store.load().unwrap(), before, "format {format}");
        // The migrated store accepts records for which the old format had no table.
        store.write(&leaderless_records(), "", true).unwrap();
        let after = store.load().unwrap();
        assert_eq!((after.registered.eventual.entries.len(), after.registered.register.registers.len()), (2, 1));
        drop(store);
        assert_eq!(Sqlite::open(dir.path(), id(8000)).unwrap().load().unwrap(), after, "format {format}");
        assert_matches!(Sqlite::open(dir.path(), id(8001)), Err(StoreError::Foreign { .. }));
    }
}

#[test]
fn another_nodes_database_of_an_earlier_format_is_refused() {
    let dir = TempDir::new().unwrap();
    Sqlite::open(dir.path(), id(8000)).unwrap().write(&records(4), "now", true).unwrap();
    write_old(dir.path(), 4);
    assert_matches!(Sqlite::open(dir.path(), id(8001)), Err(StoreError::Foreign { owner: 8000, id: 8001, .. }));
    assert!(Sqlite::open(dir.path(), id(8000)).is_ok(), "it was not touched");
}

#[test]
fn newer_database_format_is_refused() {
    let dir = TempDir::new().unwrap();
    drop(Sqlite::open(dir.path(), id(8000)).unwrap());
    let connection = Connection::open(dir.path().join("node.db")).unwrap();
    connection
        .execute_batch(&format!("CREATE TABLE more (it TEXT); PRAGMA user_version = {}", FORMAT_WITH_VOTES + 1))
        .unwrap();
    drop(connection);
    assert_matches!(Sqlite::open(dir.path(), id(8000)), Err(StoreError::Format { found, .. }) if found == FORMAT_WITH_VOTES + 1);
}

#[test]
fn a_corrupt_database_is_migrated_only_by_force_and_stays_corrupt() {
    let force = |dir: &Path| {
        assert_matches!(Sqlite::open(dir, id(8000)), Err(StoreError::Migration { found: 4, .. }));
        Sqlite::open_migrating(dir, id(8000), None, Migrate::EvenIfCorrupt).unwrap().load().unwrap()
    };
    for (change, part) in [
        ("UPDATE accepted SET value = '<int>6</int>'", Part::Single),
        ("UPDATE log_epoch SET promised = '9.8000'", Part::Log),
    ] {
        let dir = TempDir::new().unwrap();
        Sqlite::open(dir.path(), id(8000)).unwrap().write(&records(4), "now", true).unwrap();
        write_old(dir.path(), 4);
        Connection::open(dir.path().join("node.db")).unwrap().execute(change, []).unwrap();
        let recovery = force(dir.path()).recovery;
        assert_eq!(recovery.forgotten, [part].into(), "{change}: {recovery:?}");
    }
    let dir = TempDir::new().unwrap();
    Sqlite::open(dir.path(), id(8000)).unwrap().write(&records(4), "now", true).unwrap();
    write_old(dir.path(), 4);
    let change = "UPDATE log SET entries = x'00'";
    Connection::open(dir.path().join("node.db")).unwrap().execute(change, []).unwrap();
    let durable = force(dir.path());
    assert!(!durable.log.votes(), "{durable:?}");
}
