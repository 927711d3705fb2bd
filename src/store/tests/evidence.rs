//! The proofs of a loss that remain when a power failure has left the seal out of date, and the files that a start must
//! quarantine instead of deleting them.

use std::assert_matches;
use std::fs;

use synod_protocol::log::state::Record as LogRecord;
use synod_protocol::recovery::state::BootId;

use super::votes::{VOTES, accept, assert_has_lap, killed, start, with_lap};
use super::*;
use crate::digest::Counts;
use crate::verify::verify;

const WAL: &str = "node.db-wal";

/// The files of a store with a synced lap, and a seal that does not count this lap.
fn after_power_failure() -> TempDir {
    let (dir, earlier) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let (_store, _earlier) = (with_lap(dir.path()), start(earlier.path()));
    let copy = killed(dir.path());
    fs::copy(earlier.path().join("seal"), copy.path().join("seal")).unwrap();
    copy
}

/// Leaves the database without its mark, as 0.5.0 does.
fn unmark(dir: &Path) {
    let database = Connection::open(dir.join("node.db")).unwrap();
    Counts { has_vote_file: false, ..Counts::read(&database).unwrap().unwrap() }.write(&database).unwrap();
    database.pragma_update(None, "user_version", FORMAT).unwrap();
}

fn format(dir: &Path) -> i64 {
    Connection::open(dir.join("node.db")).unwrap().pragma_query_value(None, "user_version", |row| row.get(0)).unwrap()
}

fn edit(dir: &Path, name: &str, change: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = fs::read(dir.join(name)).unwrap();
    change(&mut bytes);
    fs::write(dir.join(name), &bytes).unwrap();
    bytes
}

/// Asserts that `verify` reports a loss, that the backup is refused, and that each start must recover everything.
#[track_caller]
fn assert_lost(dir: &Path, what: &str) {
    let report = verify(dir, None).unwrap();
    assert!(report.damages.iter().any(|damage| damage.contains(what)), "{report}");
    assert!(backup::from_directory(dir, None, &dir.join("backup")).is_err());
    for _ in 0..2 {
        assert_eq!(load_dir(dir).recovery.forgotten, Part::ALL.into());
    }
}

#[track_caller]
fn assert_intact(dir: &Path) -> Durable {
    let durable = load_dir(dir);
    assert!(durable.recovery.damages.is_empty() && durable.recovery.forgotten.is_empty(), "{:?}", durable.recovery);
    durable
}

#[test]
fn the_database_is_marked_from_the_first_lap_until_a_clean_stop_or_the_next_start() {
    let dir = TempDir::new().unwrap();
    let mut store = start(dir.path());
    assert_eq!(format(dir.path()), FORMAT);
    store.write(&[accept("a")], "", true).unwrap();
    store.idle().unwrap();
    let copy = killed(dir.path());
    assert_eq!([format(dir.path()), format(copy.path())], [FORMAT_WITH_VOTES; 2]);
    drop(store);
    let mut store = Sqlite::open(copy.path(), id(8000)).unwrap();
    store.load().unwrap();
    for dir in [dir.path(), copy.path()] {
        assert_eq!(format(dir), FORMAT);
        assert!(Counts::read_of(&Connection::open(dir.join("node.db")).unwrap(), FORMAT).unwrap().is_some());
        assert!(!dir.join(VOTES).exists() && !dir.join("quarantine-1.votes").exists());
    }
}

#[test]
fn the_mark_survives_the_corruption_of_either_copy() {
    for damage in ["PRAGMA user_version = 8", "UPDATE batches SET crc = 0", "CREATE TABLE more (it TEXT)"] {
        let dir = after_power_failure();
        fs::remove_file(dir.path().join(VOTES)).unwrap();
        Connection::open(dir.path().join("node.db")).unwrap().execute_batch(damage).unwrap();
        assert_eq!(load_dir(dir.path()).recovery.forgotten, Part::ALL.into(), "{damage}");
    }
}

#[test]
fn a_missing_zeroed_or_truncated_vote_file_is_a_loss() {
    assert_has_lap(&assert_intact(after_power_failure().path()));

    let dir = after_power_failure();
    fs::remove_file(dir.path().join(VOTES)).unwrap();
    assert_lost(dir.path(), "vote file is missing");

    let dir = after_power_failure();
    edit(dir.path(), VOTES, |bytes| bytes.fill(0));
    assert_lost(dir.path(), "vote file is missing or empty");

    let dir = after_power_failure();
    edit(dir.path(), VOTES, |bytes| bytes.truncate(512));
    assert_lost(dir.path(), "vote file is truncated");
}

#[test]
fn every_flipped_bit_in_the_header_of_the_vote_file_is_a_loss() {
    let dir = after_power_failure();
    let bytes = fs::read(dir.path().join(VOTES)).unwrap();
    let header: usize = bytes.split_inclusive(|byte| *byte == b'\n').take(2).map(<[u8]>::len).sum();
    assert!(header <= 512, "a power failure could tear the header");
    for bit in 0..8 * header {
        let mut flipped = bytes[..512].to_vec();
        flipped[bit / 8] ^= 1 << (bit % 8);
        fs::write(dir.path().join(VOTES), flipped).unwrap();
        let content = vote_file::VoteContent::read(dir.path(), id(8000));
        assert_matches!(content, Ok(vote_file::VoteContent::Unreadable), "bit {bit}: {content:?}");
    }
    for is_marked in [true, false] {
        let dir = after_power_failure();
        if !is_marked {
            unmark(dir.path());
        }
        let bytes = edit(dir.path(), VOTES, |bytes| bytes[100] ^= 1);
        assert_lost(dir.path(), "vote file has a corrupt header");
        assert_eq!(fs::read(dir.path().join("quarantine-1.votes")).unwrap(), bytes);
    }
}

#[test]
fn a_power_failure_before_the_first_synced_batch_of_the_vote_file_costs_nothing() {
    let dir = TempDir::new().unwrap();
    let mut store = start(dir.path());
    for length in [0, 4096, vote_file::BYTES] {
        let copy = killed(dir.path());
        fs::write(copy.path().join(VOTES), vec![0; length]).unwrap();
        assert_intact(copy.path());
    }
    // Of the first batch, every sector but the first has reached the disk.
    let base = fs::read_to_string(dir.path().join("seal")).unwrap();
    store.write(&[accept("torn")], "", true).unwrap();
    let (copy, created) = (killed(dir.path()), TempDir::new().unwrap());
    fs::write(copy.path().join("seal"), &base).unwrap();
    vote_file::VoteFile::create(created.path(), &base).unwrap().unwrap();
    let created = fs::read(created.path().join(VOTES)).unwrap();
    edit(copy.path(), VOTES, |bytes| bytes[..512].copy_from_slice(&created[..512]));
    assert!(assert_intact(copy.path()).instances.is_empty());
}

#[test]
fn the_vote_file_reveals_a_rollback_of_the_database_and_the_seal() {
    let (dir, empty) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let mut store = with_lap(dir.path());
    let earlier = killed(dir.path());
    (0..7).for_each(|_| store.tick(true).unwrap());
    store.write(&[accept("later")], "", true).unwrap();
    for copy in [&earlier, &empty] {
        fs::copy(dir.path().join(VOTES), copy.path().join(VOTES)).unwrap();
    }
    fs::copy(after_power_failure().path().join("seal"), earlier.path().join("seal")).unwrap();
    assert_lost(earlier.path(), "2 synced batches are gone");
    assert_eq!(load_dir(empty.path()).recovery.forgotten, Part::ALL.into());
    assert!([earlier, empty].iter().all(|copy| copy.path().join("quarantine-1.votes").exists()));
}

#[test]
fn the_vote_file_reveals_the_loss_of_the_last_log_row() {
    let (dir, epoch) = (TempDir::new().unwrap(), Ballot { round: 1, node: id(8000) });
    let mut store = start(dir.path());
    store.write(&[Record::Log(LogRecord::Sync { epoch, after: 0, entries: Vec::new() })], "", true).unwrap();
    let seal = fs::read(dir.path().join("seal")).unwrap();
    let entries = vec![Entry::after(0, epoch, Command::Noop)];
    store.write(&[Record::Log(LogRecord::Append { after: 0, entries })], "", true).unwrap();
    (0..7).for_each(|_| store.tick(true).unwrap());
    store.write(&[accept("a")], "", true).unwrap();
    let copy = killed(dir.path());
    fs::write(copy.path().join("seal"), seal).unwrap();
    Connection::open(copy.path().join("node.db")).unwrap().execute("DELETE FROM log", []).unwrap();
    assert_eq!(load_dir(copy.path()).recovery.forgotten, [Part::Log].into());
}

/// A start during which the vote file is elsewhere has the same effect as a start of 0.4.0.
#[test]
fn a_vote_file_that_an_earlier_release_has_ignored_is_quarantined() {
    for has_current_seal in [true, false] {
        let dir = TempDir::new().unwrap();
        let _store = with_lap(dir.path());
        let copy = if has_current_seal { killed(dir.path()) } else { after_power_failure() };
        unmark(copy.path());
        let votes = fs::read(copy.path().join(VOTES)).unwrap();
        fs::remove_file(copy.path().join(VOTES)).unwrap();
        let mut earlier = Sqlite::open(copy.path(), id(8000)).unwrap();
        assert_eq!(earlier.load().unwrap().recovery.forgotten.is_empty(), !has_current_seal);
        let life = BootId::default().next(7, earlier.progress());
        earlier.write(&[Record::Recovery(Recovery::Start { life })], "", true).unwrap();
        drop(earlier);
        fs::write(copy.path().join(VOTES), &votes).unwrap();
        assert_eq!(load_dir(copy.path()).recovery.forgotten, Part::ALL.into());
        let kept = if has_current_seal { "quarantine-2.votes" } else { "quarantine-1.votes" };
        assert_eq!(fs::read(copy.path().join(kept)).unwrap(), votes);
    }
}

#[test]
fn an_unmarked_database_is_intact_with_its_lap_in_either_file() {
    let copy = after_power_failure();
    unmark(copy.path());
    let votes = fs::read(copy.path().join(VOTES)).unwrap();
    assert_has_lap(&assert_intact(copy.path()));
    assert!(!copy.path().join("quarantine-1.votes").exists());
    fs::write(copy.path().join(VOTES), votes).unwrap();
    assert_has_lap(&assert_intact(copy.path()));
}

#[test]
fn a_wal_that_sqlite_would_discard_is_a_loss_and_is_quarantined() {
    let dir = TempDir::new().unwrap();
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    store.write(&[Record::Recovery(Recovery::Found)], "", true).unwrap();
    store.idle().unwrap();
    let seal = fs::read(dir.path().join("seal")).unwrap();
    store.write(&[single_promise(1)], "", true).unwrap();
    let after_power_failure = || {
        let copy = crash_copy(dir.path());
        fs::write(copy.path().join("seal"), &seal).unwrap();
        copy
    };
    assert_eq!(assert_intact(after_power_failure().path()).instances.len(), 1);
    for byte in [0, 3, 7, 10, 15, 16, 23, 24, 31] {
        let copy = after_power_failure();
        let bytes = edit(copy.path(), WAL, |bytes| bytes[byte] ^= 1);
        assert_lost(copy.path(), "WAL has a corrupt header");
        assert_eq!(fs::read(copy.path().join("quarantine-1.wal")).unwrap(), bytes);
    }

    let copy = after_power_failure();
    ["node.db", "seal"].iter().for_each(|name| fs::remove_file(copy.path().join(name)).unwrap());
    assert_eq!(load_dir(copy.path()).recovery.forgotten, Part::ALL.into());
    assert_eq!(fs::read(copy.path().join("quarantine-1.wal")).unwrap(), fs::read(dir.path().join(WAL)).unwrap());
}

#[test]
fn an_unreadable_seal_without_a_database_is_no_new_node() {
    let dir = TempDir::new().unwrap();
    drop(start(dir.path()));
    fs::remove_file(dir.path().join("node.db")).unwrap();
    edit(dir.path(), "seal", |bytes| bytes[20] ^= 1);
    assert_eq!(load_dir(dir.path()).recovery.forgotten, Part::ALL.into());
}

#[test]
fn the_state_files_of_a_lost_database_are_quarantined() {
    let dir = TempDir::new().unwrap();
    start(dir.path()).write(&changed_members(), "", true).unwrap();
    let state = fs::read(dir.path().join("state-1")).unwrap();
    fs::remove_file(dir.path().join("node.db")).unwrap();
    load_dir(dir.path());
    assert_eq!(fs::read(dir.path().join("quarantine-1.state-1")).unwrap(), state);
}

#[test]
fn a_repair_replaces_no_quarantined_file() {
    let dir = after_power_failure();
    let earlier = ["quarantine-1.votes", "cluster.corrupt"];
    earlier.iter().for_each(|name| fs::write(dir.path().join(name), "earlier").unwrap());
    fs::write(dir.path().join(cluster_file::FILE), "later").unwrap();
    load_dir(dir.path());
    let read = |name| fs::read_to_string(dir.path().join(name)).unwrap();
    assert_eq!(earlier.map(read), ["earlier"; 2]);
    assert_eq!(read("quarantine-3.cluster"), "later");
}
