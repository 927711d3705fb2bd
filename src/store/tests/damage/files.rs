//! Corrupts, truncates, replaces and removes the files of a store: pages of the database, the database and the seal.

use std::assert_matches;
use std::path::PathBuf;

use super::*;

const PAGE: usize = 4096;

/// Corrupts each page of the database in turn, and starts the store.
fn corrupt_each_page(fixture: &Fixture, what: &str, fault: impl Fn(usize, &mut Vec<u8>)) {
    let whole = fs::read(fixture.last.path().join("node.db")).unwrap();
    for page in 0..whole.len() / PAGE {
        let dir = fixture.fresh_copy();
        let mut bytes = whole.clone();
        fault(page * PAGE, &mut bytes);
        if bytes != whole {
            fs::write(dir.path().join("node.db"), bytes).unwrap();
            fixture.load(dir.path(), &format!("page {}: {what}", page + 1));
        }
    }
}

#[test]
#[ignore = "slow"]
fn zeroed_page_is_detected() {
    corrupt_each_page(&Fixture::new(), "zeros", |at, bytes| bytes[at..at + PAGE].fill(0));
}

#[test]
fn stale_page_is_detected() {
    for fixture in [Fixture::new(), Fixture::with_unsynced_batch()] {
        let earlier = fs::read(fixture.earlier.path().join("node.db")).unwrap();
        corrupt_each_page(&fixture, "as it was", |at, bytes| {
            if let Some(page) = earlier.get(at..at + PAGE) {
                bytes[at..at + PAGE].copy_from_slice(page);
            }
        });
    }
}

#[test]
#[ignore = "slow"]
fn flipped_bit_in_any_page_is_detected() {
    let fixture = Fixture::new();
    for (at, bit) in
        [(0, 0), (3, 1), (5, 2), (9, 0), (19, 1), (60, 2), (100, 0), (107, 3), (1500, 4), (2900, 0), (4090, 6)]
    {
        corrupt_each_page(&fixture, &format!("bit {bit} of byte {at}"), |page, bytes| bytes[page + at] ^= 1 << bit);
    }
}

#[test]
fn truncated_database_is_detected() {
    let fixture = Fixture::new();
    let whole = fs::read(fixture.last.path().join("node.db")).unwrap();
    for keep in [0, 1, 100, PAGE, PAGE + 1, 3 * PAGE, whole.len() / 2, whole.len() - PAGE, whole.len() - 1] {
        let dir = fixture.fresh_copy();
        fs::write(dir.path().join("node.db"), &whole[..keep]).unwrap();
        fixture.load(dir.path(), &format!("{keep} bytes"));
    }
}

#[test]
fn database_with_a_corrupt_first_page_is_salvaged() {
    let fixture = Fixture::new();
    let dir = fixture.fresh_copy();
    let mut bytes = fs::read(dir.path().join("node.db")).unwrap();
    bytes[..PAGE].fill(0x55);
    fs::write(dir.path().join("node.db"), bytes).unwrap();
    let mut found = fixture.load(dir.path(), "no first page");
    assert!(found.recovery.damages[0].what.contains("node.db.damaged-1"), "{:?}", found.recovery);
    assert!(dir.path().join("node.db.damaged-1").exists());
    found.recovery.damages.clear();
    assert_eq!(found, fixture.expected);
}

#[test]
fn stale_database_is_detected_and_stale_seal_is_harmless() {
    let fixture = Fixture::new();
    let put =
        |from: &TempDir, dir: &TempDir, name: &str| fs::copy(from.path().join(name), dir.path().join(name)).unwrap();
    let dir = fixture.fresh_copy();
    put(&fixture.earlier, &dir, "node.db");
    let found = fixture.load(dir.path(), "an older database");
    assert_eq!(found.recovery.forgotten, Part::ALL.into());
    // An outdated seal is harmless.
    let dir = fixture.fresh_copy();
    put(&fixture.earlier, &dir, "seal");
    assert_eq!(fixture.load(dir.path(), "an older seal"), fixture.expected);
}

#[test]
fn missing_database_or_seal_is_detected() {
    let fixture = Fixture::new();
    let dir = fixture.fresh_copy();
    fs::remove_file(dir.path().join("node.db")).unwrap();
    let found = fixture.load(dir.path(), "no database");
    assert!(found.recovery.forgotten == Part::ALL.into() && found.recovery.is_founded);
    let dir = fixture.fresh_copy();
    load_dir(dir.path());
    fs::remove_file(dir.path().join("seal")).unwrap();
    assert_eq!(recover::look(dir.path(), None).unwrap().id, id(8000));
    // Without the seal, nothing else reveals this rollback.
    fs::copy(fixture.earlier.path().join("node.db"), dir.path().join("node.db")).unwrap();
    let found = fixture.load(dir.path(), "no seal");
    assert_eq!((&*found.recovery.damages[0].table, found.recovery.forgotten), ("seal", Part::ALL.into()));
}

#[test]
fn an_offline_backup_needs_no_seal() {
    let (dir, elsewhere) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let records = [Record::Recovery(Recovery::Found), single_promise(1)];
    Sqlite::open_with(dir.path(), id(8000), Some(elsewhere.path())).unwrap().write(&records, "now", true).unwrap();
    backup::from_directory(dir.path(), None, &elsewhere.path().join("backup")).unwrap();
    assert!(!dir.path().join("seal").exists());
}

#[test]
fn non_database_file_is_set_aside_and_all_parts_are_lost() {
    let dir = TempDir::new().unwrap();
    let text = "not a database, but long enough to look like one? ".repeat(50);
    fs::write(dir.path().join("node.db"), &text).unwrap();
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    let recovery = store.load().unwrap().recovery;
    assert!(recovery.forgotten == Part::ALL.into() && recovery.is_founded, "{recovery:?}");
    assert_eq!(fs::read_to_string(dir.path().join("node.db.damaged-1")).unwrap(), text);
    store.write(&[single_promise(1)], "now", true).unwrap();
    drop(store);
    let durable = load_dir(dir.path());
    assert_eq!((durable.instances.len(), durable.recovery.forgotten), (1, Part::ALL.into()));
}

#[test]
fn another_nodes_corrupt_directory_is_refused() {
    let fixture = Fixture::new();
    let dir = fixture.fresh_copy();
    let mut bytes = fs::read(dir.path().join("node.db")).unwrap();
    bytes[..PAGE].fill(0);
    fs::write(dir.path().join("node.db"), &bytes).unwrap();
    for seal in [true, false] {
        if !seal {
            _ = fs::remove_file(dir.path().join("seal"));
        }
        let refused = Sqlite::open(dir.path(), id(8001)).err();
        assert_matches!(refused, Some(StoreError::Foreign { owner: 8000, .. }));
        _ = fs::remove_file(dir.path().join("seal"));
        assert_eq!(fs::read(dir.path().join("node.db")).unwrap(), bytes, "it was not touched");
    }
}

#[test]
fn external_seal_detects_a_rollback_of_the_directory() {
    let fixture = Fixture::new();
    let (dir, elsewhere) = (fixture.fresh_copy(), TempDir::new().unwrap());
    let open = || Sqlite::open_with(dir.path(), id(8000), Some(elsewhere.path())).unwrap();
    let mut store = open();
    assert_eq!(load_all(&mut store), fixture.expected);
    store.write(&[single_promise(9)], "now", true).unwrap();
    drop(store);
    assert!(elsewhere.path().join("seal-8000").exists());
    // The whole directory is rolled back, but the seal is not.
    copy(fixture.last.path(), dir.path());
    assert_eq!(open().load().unwrap().recovery.forgotten, Part::ALL.into());
}

#[test]
fn a_misplaced_seal_is_refused_until_it_is_declared_lost() {
    let fixture = Fixture::new();
    let (dir, elsewhere) = (fixture.fresh_copy(), TempDir::new().unwrap());
    let load = || load_all(&mut Sqlite::open_with(dir.path(), id(8000), Some(elsewhere.path())).unwrap());
    let external = elsewhere.path().join("seal-8000");
    assert_eq!(load(), fixture.expected);
    assert!(Sqlite::open(dir.path(), id(8000)).unwrap_err().to_string().contains("pass --seal"));
    assert!(recover::discard(dir.path(), None).unwrap_err().to_string().contains("pass --seal"));
    assert_eq!(load(), fixture.expected);

    let mistyped = Sqlite::open_with(dir.path(), id(8000), Some(&elsewhere.path().join("typo")));
    assert!(mistyped.unwrap_err().to_string().contains("typo/seal-8000 is missing"));

    fs::rename(&external, dir.path().join("seal.copy")).unwrap();
    fs::remove_file(dir.path().join("seal.external")).unwrap();
    assert!(Sqlite::open(dir.path(), id(8000)).unwrap_err().to_string().contains("pass --seal"));
    assert_eq!(load(), fixture.expected, "after a directory that was set aside is put back");

    for written in [0, 300] {
        fs::rename(&external, dir.path().join("seal")).unwrap();
        assert_eq!(load_dir(dir.path()), fixture.expected);
        fs::write(&external, vec![0; written]).unwrap();
        assert_eq!(load(), fixture.expected, "after an interrupted move");
        assert_eq!(load(), fixture.expected);
    }
    fs::remove_file(&external).unwrap();
    // Up to 0.3.0 a directory had no marker.
    fs::remove_file(dir.path().join("seal.external")).unwrap();
    for seal_dir in [None, Some(elsewhere.path())] {
        assert!(Sqlite::open_with(dir.path(), id(8000), seal_dir).unwrap_err().to_string().contains("is missing"));
        assert!(recover::look(dir.path(), seal_dir).unwrap_err().to_string().contains("is missing"));
    }
    fs::write(dir.path().join("seal"), "").unwrap();
    assert_eq!(load().recovery.forgotten, Part::ALL.into());
}

#[test]
fn an_empty_directory_outdates_the_sealed_one_only_by_recovering() {
    let fixture = Fixture::new();
    let (real, empty, elsewhere) = (fixture.fresh_copy(), TempDir::new().unwrap(), TempDir::new().unwrap());
    let open = |dir: &TempDir| Sqlite::open_with(dir.path(), id(8000), Some(elsewhere.path())).unwrap();
    assert_eq!(load_all(&mut open(&real)), fixture.expected);
    for incarnation in [8 << 32, 9 << 32] {
        open(&empty).write(&[Record::Recovery(Recovery::Renew { incarnation })], "now", true).unwrap();
        assert_eq!(load_all(&mut open(&real)), fixture.expected);
    }
    open(&empty).write(&[Record::Recovery(Recovery::Recover { part: Part::Single })], "now", true).unwrap();
    let recovery = open(&real).load().unwrap().recovery;
    assert_eq!((recovery.forgotten, recovery.life.incarnation), (Part::ALL.into(), 9 << 32));
}

#[test]
fn a_start_on_another_nodes_directory_leaves_its_seal() {
    let fixture = Fixture::new();
    let (foreign, own, elsewhere) = (fixture.fresh_copy(), TempDir::new().unwrap(), TempDir::new().unwrap());
    let open = |dir: &TempDir| Sqlite::open_with(dir.path(), id(8001), Some(elsewhere.path()));
    open(&own).unwrap().load().unwrap();
    assert_matches!(open(&foreign), Err(StoreError::Foreign { .. }));
    assert_eq!(load_dir(foreign.path()), fixture.expected);
}

#[test]
fn interrupted_database_replacement_is_completed_or_undone() {
    let fixture = Fixture::new();
    let dir = fixture.fresh_copy();
    let at = |name: &str| -> PathBuf { dir.path().join(name) };
    // While `node.db` still exists, `node.db.new` may be incomplete, so the store must discard it.
    fs::write(at("node.db.new"), "half").unwrap();
    assert_eq!(fixture.load(dir.path(), "half a database"), fixture.expected);
    assert!(!at("node.db.new").exists());
    fs::rename(at("node.db"), at("node.db.new")).unwrap();
    fs::write(at("node.db-wal"), "of the old one").unwrap();
    assert_eq!(load_dir(dir.path()), fixture.expected);
}

#[test]
fn verify_distinguishes_non_node_busy_intact_and_corrupt_directories() {
    let dir = TempDir::new().unwrap();
    assert_matches!(verify::verify(dir.path(), None), Err(verify::VerifyError::NotANode(_)));
    // An unreadable path gives an I/O error instead of `NotANode`, because it might still hold a node's data.
    fs::write(dir.path().join("file"), "").unwrap();
    for path in ["none", "file", "file/below"] {
        let answer = verify::verify(&dir.path().join(path), None);
        assert_matches!(answer, Err(verify::VerifyError::Store(StoreError::Io { .. })), "{path}: {answer:?}");
    }
    let store = Sqlite::open(dir.path(), id(8000)).unwrap();
    let busy = verify::verify(dir.path(), None);
    assert_matches!(busy, Err(verify::VerifyError::Store(StoreError::InUse { .. })));
    drop(store);
    let report = verify::verify(dir.path(), None).unwrap();
    assert!(report.is_whole() && report.id == Some(id(8000)), "{report}");
    change(dir.path(), "UPDATE node SET generation = 7");
    let report = verify::verify(dir.path(), None).unwrap();
    assert!(!report.is_whole() && report.to_string().contains("node: 1 rows, digest ok; corrupt: 8000"), "{report}");
}
