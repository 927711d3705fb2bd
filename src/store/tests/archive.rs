//! The archive: its reader against a model, its corruption, and the records that move or delete its values.

use std::assert_matches;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::{Range, RangeBounds};

use synod_protocol::paxos::archive::{Source, Summary};
use synod_protocol::paxos::learner::Known;

use super::*;

/// A test value for this number. The instance names deliberately sort in a different order than the numbers.
fn known(number: u64) -> Known {
    let instance = format!("i{}", number * 7919 % 10_007).parse().unwrap();
    Known {
        instance,
        ballot: Ballot { round: number % 3, node: id(8001) },
        value: Value::new(&format!("<int>{number}</int>")),
    }
}

fn archive(Known { instance, ballot, value }: Known) -> Record {
    Record::Archive { instance, ballot, value }
}

fn decide(Known { instance, ballot, value }: Known) -> Record {
    Record::Decide { instance, ballot, value }
}

fn archive_all(numbers: Range<u64>) -> Vec<Record> {
    numbers.map(known).map(archive).collect()
}

/// The expected rows, by number.
fn model(numbers: impl IntoIterator<Item = u64>) -> Vec<(u64, Known)> {
    numbers.into_iter().map(|number| (number, known(number))).collect()
}

fn open(dir: &TempDir) -> Sqlite {
    Sqlite::open(dir.path(), id(8000)).unwrap()
}

/// A directory with these values and two cursors.
fn directory(numbers: Range<u64>) -> TempDir {
    let dir = TempDir::new().unwrap();
    let mut records = archive_all(numbers);
    records.extend([8001, 8002].map(|peer| Record::Cursor { peer: id(peer), cursor: Cursor { number: 5, digest: 7 } }));
    records.push(Record::Recovery(Recovery::Found));
    let mut store = open(&dir);
    store.write(&records, "then", true).unwrap();
    store.idle().unwrap();
    dir
}

fn execute(dir: &TempDir, sql: &str) {
    Connection::open(dir.path().join("node.db")).unwrap().execute_batch(sql).unwrap();
}

fn count_rows(dir: &TempDir, table: &str) -> u32 {
    let connection = Connection::open(dir.path().join("node.db")).unwrap();
    connection.query_row(&format!("SELECT count(*) FROM {table}"), [], |row| row.get(0)).unwrap()
}

fn summary(rows: &[(u64, Known)]) -> Summary {
    let mut summary = Summary::default();
    rows.iter().for_each(|(number, known)| summary.add(*number, known.instance.as_str().as_bytes()));
    summary
}

/// Asserts that a page is a prefix of the remaining rows, and is empty only if no rows remain.
#[track_caller]
fn assert_page<T: PartialEq + std::fmt::Debug>(page: &[T], rest: &[T]) {
    assert_eq!(Some(page), rest.get(..page.len()));
    assert_eq!(page.is_empty(), rest.is_empty());
}

/// Compares every method of the reader with a list of rows.
#[track_caller]
fn assert_reads(store: &Sqlite, rows: &[(u64, Known)]) {
    let (reader, last) = (store.archive(), summary(rows).last);
    assert_eq!(reader.last(), last);
    for number in (0..=last + 1).chain([u64::MAX]) {
        let (before, after) = rows.split_at(rows.partition_point(|row| row.0 <= number));
        assert_eq!(reader.digest_at(number), summary(before).digest, "at {number}");
        if number % 37 == 0 || after.len() < 2 {
            assert_page(&reader.after(number), after);
        }
    }
    let mut by_name: Vec<Known> = rows.iter().map(|(_, known)| known.clone()).collect();
    by_name.sort_by(|a, b| a.instance.cmp(&b.instance));
    let names = by_name.iter().step_by(97).chain(by_name.last()).map(|known| known.instance.as_str());
    let bounds = names.chain(["", "i5", "z"]).flat_map(|name| [Included(name), Excluded(name)]);
    for first in bounds.chain([Unbounded]) {
        let rest =
            by_name.iter().filter(|known| RangeBounds::<str>::contains(&(first, Unbounded), known.instance.as_str()));
        assert_page(&reader.named_from(first), &rest.cloned().collect::<Vec<_>>());
    }
    for instance in (1..last + 100).map(|number| known(number).instance) {
        assert_eq!(reader.get(&instance).as_ref(), by_name.iter().find(|known| known.instance == instance));
    }
    store.check_reads().unwrap();
}

#[test]
fn archive_reader_agrees_with_an_in_memory_model() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir);
    assert_reads(&store, &[]);
    // Write batches that end before, at and after the row for which the catalog keeps a digest. Each batch repeats a
    // value from the previous batch.
    for (numbers, sync) in [(1..2, true), (1..256, false), (255..257, false), (256..600, true)] {
        store.write(&archive_all(numbers.clone()), "now", sync).unwrap();
        assert_reads(&store, &model(1..numbers.end));
    }
    drop(store);
    let mut store = open(&dir);
    assert_eq!(store.load().unwrap().archive.loaded, summary(&model(1..600)));
    assert_reads(&store, &model(1..600));
}

#[test]
fn pages_are_bounded_in_bytes() {
    let dir = TempDir::new().unwrap();
    let large = |number| Known { value: Value::new(&"x".repeat(600_000)), ..known(number) };
    let rows: Vec<(u64, Known)> = (1..=5).map(|number| (number, large(number))).collect();
    let mut store = open(&dir);
    store.write(&(1..=5).map(large).map(archive).collect::<Vec<_>>(), "now", false).unwrap();
    assert_eq!((store.archive().after(0).len(), store.archive().named_from(Unbounded).len()), (2, 2));
    assert_reads(&store, &rows);
    assert_eq!(load_all(&mut store).decided.len(), 5);
}

#[test]
fn corrupt_archived_values_are_dropped_and_peer_cursors_reset() {
    let lost = |number: &u64| [1, 255, 256, 599].contains(number) || (300..570).contains(number);
    for change in ["DELETE FROM archive", "UPDATE archive SET value = ''", "UPDATE archive SET seq = seq + 1000"] {
        let dir = directory(1..600);
        execute(&dir, &format!("{change} WHERE seq IN (1, 255, 256, 599) OR seq BETWEEN 300 AND 569"));
        let mut rows = model((1..600).filter(|number| !lost(number)));
        for _ in 0..2 {
            let mut store = open(&dir);
            let durable = store.load().unwrap();
            assert_eq!(durable.recovery.forgotten, [Part::Single].into(), "{change}");
            assert!(durable.cursors.is_empty() && durable.recovery.damages.iter().all(|it| it.table == "archive"));
            assert_eq!(durable.archive.loaded, summary(&rows));
            assert_reads(&store, &rows);
        }

        // The values that peers send again get new numbers.
        let mut store = open(&dir);
        store.write(&archive_all(1..600), "now", false).unwrap();
        store.write(&[Record::Recovery(Recovery::Recover { part: Part::Single })], "now", true).unwrap();
        rows.extend((599..).zip((1..600).filter(lost).map(known)));
        assert_reads(&store, &rows);
        drop(store);
        assert!(verify::verify(dir.path(), None).unwrap().is_whole(), "{change}");
    }
}

#[test]
fn duplicate_archive_row_from_a_stale_page_is_removed() {
    let dir = directory(1..10);
    execute(&dir, "DELETE FROM archive WHERE seq = 4");
    open(&dir).write(&[archive(known(4))], "now", true).unwrap();
    let earlier = directory(1..10);
    let file = earlier.path().join("node.db");
    execute(
        &dir,
        &format!("ATTACH '{}' AS old; INSERT OR IGNORE INTO archive SELECT * FROM old.archive", file.display()),
    );
    for _ in 0..2 {
        let mut store = open(&dir);
        assert_eq!(store.load().unwrap().archive.loaded, summary(&model(1..10)));
        assert_reads(&store, &model(1..10));
    }
}

#[test]
fn archive_name_index_and_cursors_are_repaired_without_a_peer() {
    for (table, change) in [
        ("archive_names", "DELETE FROM archive_names WHERE seq = 4"),
        ("archive_names", "DELETE FROM archive_names WHERE seq < 9"),
        ("archive_names", "INSERT INTO archive_names VALUES ('another', 4)"),
        ("archive_names", "UPDATE archive_names SET seq = 7 - seq WHERE seq IN (3, 4)"),
        ("archive_names", "UPDATE archive_names SET seq = 'four' WHERE seq = 4"),
        ("archive_names", "UPDATE archive_names SET instance = 'another' WHERE seq = 4"),
        ("archive_names", "UPDATE archive_names SET instance = CAST(instance AS BLOB) WHERE seq = 4"),
        ("cursors", "DELETE FROM cursors WHERE node = 8001"),
        ("cursors", "UPDATE cursors SET seq = 9 WHERE node = 8001"),
        ("cursors", "UPDATE cursors SET node = 8003 WHERE node = 8001"),
    ] {
        let dir = directory(1..10);
        execute(&dir, change);
        assert!(!verify::verify(dir.path(), None).unwrap().is_whole(), "{change}");
        for reported in [vec![table], vec![]] {
            let mut store = open(&dir);
            let Durable { recovery, cursors, .. } = store.load().unwrap();
            assert_eq!(recovery.damages.iter().map(|it| it.table.as_str()).collect::<Vec<_>>(), reported, "{change}");
            assert!(recovery.forgotten.is_empty(), "{change}");
            assert_eq!(cursors.len(), if table == "cursors" { 0 } else { 2 }, "{change}");
            assert_reads(&store, &model(1..10));
        }
    }
}

#[test]
fn instance_names_are_found_before_and_after_bulk_indexing() {
    let dir = directory(1..300);
    let mut store = open(&dir);
    store.write(&archive_all(298..900), "then", true).unwrap();
    assert_eq!(count_rows(&dir, "archive_names"), 299);
    assert_reads(&store, &model(1..900));
    drop(store);

    let mut store = open(&dir);
    assert!(store.load().unwrap().recovery.damages.is_empty());
    assert_reads(&store, &model(1..900));
    store.write(&archive_all(1..3400), "then", true).unwrap();
    assert_eq!(count_rows(&dir, "archive_names"), 299 + 1024 + 1, "one step of a sweep, and its marker");
    assert_reads(&store, &model(1..3400));
    drop(store);

    execute(&dir, "DELETE FROM archive_names");
    assert_eq!(load_dir(dir.path()).recovery.damages[0].table, "archive_names");
    assert_eq!(count_rows(&dir, "archive_names"), 3399);
}

const MARKER: &str = "archive_names WHERE instance = ''";

/// A store with the values `1..3400`, after the first step of a sweep over `300..=3300`.
fn sweeping() -> (TempDir, Sqlite) {
    let dir = directory(1..300);
    let mut store = open(&dir);
    store.write(&archive_all(300..3400), "then", true).unwrap();
    assert_eq!(count_rows(&dir, MARKER), 1);
    (dir, store)
}

fn delete_all(numbers: Range<u64>) -> Record {
    Record::Delete { instances: numbers.map(|number| known(number).instance).collect() }
}

/// Asserts that listing and lookups find exactly these values.
#[track_caller]
fn assert_names(store: &Sqlite, numbers: impl IntoIterator<Item = u64>) {
    let mut expected: Vec<Known> = numbers.into_iter().map(known).collect();
    expected.sort_by(|a, b| a.instance.cmp(&b.instance));
    let reader = store.archive();
    let next = |page: &Vec<Known>| Some(reader.named_from(Excluded(page.last()?.instance.as_str())));
    assert!(expected.iter().all(|known| reader.contains(&known.instance)));
    assert!(std::iter::successors(Some(reader.named_from(Included(""))), next).flatten().eq(expected));
    store.check_reads().unwrap();
}

/// Opens the files as a crash would leave them, and asserts that they are intact.
#[track_caller]
fn crash(dir: &TempDir) -> (TempDir, Sqlite) {
    let copy = crash_copy(dir.path());
    let mut store = open(&copy);
    assert_eq!(store.load().unwrap().recovery.damages, []);
    (copy, store)
}

#[test]
fn a_sweep_continues_after_a_crash_at_any_step() {
    let mut node = sweeping();
    for end in (4100..9000).step_by(700) {
        let before = count_rows(&node.0, "archive_names");
        node.1.write(&archive_all(end - 710..end), "now", false).unwrap();
        let after = count_rows(&node.0, "archive_names");
        assert!(after - before <= 2048 && end - u64::from(after) <= 3001, "{before}, {after} of {end}");
        assert_names(&node.1, 1..end);
        node = crash(&node.0);
        assert_names(&node.1, 1..end);
    }
}

#[test]
fn values_are_deleted_and_archived_again_during_a_sweep() {
    let (dir, mut store) = sweeping();
    let deletions = vec![delete_all(200..600), delete_all(500..700), delete_all(3450..3500)];
    let records = [archive_all(3400..3500), deletions, archive_all(250..400), archive_all(3500..8000)].concat();
    store.write(&records, "now", true).unwrap();
    for store in [&store, &crash(&dir).1] {
        assert_names(store, [1..200, 250..400, 700..3450, 3500..8000].into_iter().flatten());
    }
}

#[test]
fn row_numbers_below_the_marker_can_be_used_again() {
    let mut node = sweeping();
    node.1.write(&[delete_all(100..3400)], "now", true).unwrap();
    node = crash(&node.0);
    for end in [150, 500, 3400] {
        node.1.write(&archive_all(100..end), "now", true).unwrap();
        node = crash(&node.0);
        assert_names(&node.1, 1..end);
    }
}

#[test]
fn a_corrupt_index_is_detected_during_a_sweep() {
    let (original, _store) = sweeping();
    for change in [
        "DELETE FROM archive_names WHERE instance = ''",
        "UPDATE archive_names SET seq = 200 WHERE instance = ''",
        "UPDATE archive_names SET seq = 400 WHERE instance = ''",
        "DELETE FROM archive_names WHERE seq = 4",
        "DELETE FROM archive_names WHERE seq BETWEEN 1000 AND 1010",
    ] {
        let dir = crash_copy(original.path());
        execute(&dir, change);
        let mut store = open(&dir);
        let recovery = store.load().unwrap().recovery;
        assert!(recovery.damages[0].table == "archive_names" && recovery.forgotten.is_empty(), "{change}");
        assert_names(&store, 1..3400);
    }
}

#[test]
fn a_full_disk_undoes_a_step_of_a_sweep() {
    let (dir, mut store) = sweeping();
    store.limit_pages(Some(1));
    store.idle().unwrap();
    assert!(store.is_short());
    assert_names(&store, 1..3400);
    assert_names(&crash(&dir).1, 1..3400);
}

#[test]
fn bulk_writes_replace_and_delete_exactly_their_own_votes() {
    let in_round = |round, number| Known { ballot: Ballot { round, node: id(8001) }, ..known(number) };
    let promise = |Known { instance, ballot, .. }| Record::Promise { instance, ballot };
    let accept = |Known { instance, ballot, value }| Record::Accept { instance, ballot, value };
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir);
    let mut expected = load_all(&mut store);
    // The earlier vote is at the start, inside and at the end of statements of each size, and then outside the run.
    for (case, earlier) in (0..).zip([0, 7, 15, 16, 18, 20, 21, 30, 3]) {
        let run = || (0..22).map(|at| in_round(2, 100 * case + at));
        let other = in_round(1, 100 * case + earlier);
        let votes = run().map(promise).chain(run().chain(run().take(1)).map(accept));
        let votes = [promise(other.clone()), accept(other)].into_iter().chain(votes).collect();
        let learned = run().map(|known| Known { ballot: in_round(2 + case % 3 / 2, 0).ballot, ..known });
        for records in [votes, learned.map(archive).collect::<Vec<_>>()] {
            records.iter().for_each(|record| expected.apply(record));
            store.write(&records, "now", true).unwrap();
            assert_eq!(load_all(&mut store), expected, "{earlier}");
        }
        assert_eq!(["promised", "accepted"].map(|table| count_rows(&dir, table)), [u32::from(case >= 7); 2]);
    }
}

#[test]
fn computing_a_digest_reads_only_instance_names() {
    let dir = directory(1..10);
    let mut store = open(&dir);
    load_all(&mut store);
    let digest = store.archive().digest_at(5);
    execute(&dir, "UPDATE archive SET value = '' WHERE seq = 4");
    assert_eq!(store.archive().digest_at(5), digest);
    execute(&dir, "UPDATE archive SET instance = 'other' WHERE seq = 4");
    assert_ne!(store.archive().digest_at(5), digest);
}

#[test]
fn corruption_in_an_open_store_fails_the_read() {
    let reads: [fn(&ArchiveReader) -> bool; 3] = [
        |reader| reader.get(&known(4).instance).is_none(),
        |reader| reader.named_from(Unbounded).is_empty(),
        |reader| reader.after(0).is_empty(),
    ];
    for (change, reads) in [
        ("UPDATE archive SET value = '<int>5</int>' WHERE seq = 4", &reads[..]),
        // Only the first two reads look up by name, so only they use `archive_names` and notice these changes.
        ("UPDATE archive_names SET seq = 5 WHERE seq = 4", &reads[..2]),
        ("DELETE FROM archive WHERE seq = 4", &reads[..2]),
    ] {
        for returns_nothing in reads {
            let dir = directory(1..10);
            let mut store = open(&dir);
            load_all(&mut store);
            execute(&dir, change);
            assert!(returns_nothing(&store.archive()) && store.archive().has_failed(), "{change}");
            let error = store.check_reads().unwrap_err().to_string();
            assert!(error.contains("corrupt row in table archive; restart the node"), "{error}");
            assert!(store.decisions().is_err(), "{change}");
            drop(store);
            assert!(!load_dir(dir.path()).recovery.damages.is_empty(), "{change}");
        }
    }
}

#[test]
fn a_read_after_the_store_is_closed_fails() {
    let dir = directory(1..10);
    let archive = open(&dir).load().unwrap().archive;
    assert_eq!(archive.after(0).count(), 0);
    assert!(archive.source.unwrap().has_failed());
    assert!(!dir.path().join("node.db-wal").exists(), "the reader does not prevent the final checkpoint");
}

#[test]
fn decided_rows_move_to_the_archive_with_their_time() {
    let dir = TempDir::new().unwrap();
    let mut store = open(&dir);
    for (number, at) in [(1, "first"), (2, "second"), (1, "again")] {
        let Known { instance, ballot, value } = known(number);
        let promise = Record::Promise { instance: instance.clone(), ballot };
        store.write(&[promise, Record::Accept { instance, ballot, value }, decide(known(number))], at, true).unwrap();
    }
    let archiving = store.load().unwrap().archiving().unwrap();
    store.write(&[single_promise(1), archiving, archive(known(3))], "third", true).unwrap();
    let times: Vec<String> = store.decisions().unwrap().into_iter().map(|decision| decision.at).collect();
    assert_eq!(times, ["first", "second", "third"]);
    assert_reads(&store, &model(1..4));
    assert_eq!(["promised", "accepted", "decided"].map(|table| count_rows(&dir, table)), [1, 0, 0]);
    let durable = store.load().unwrap();
    assert!(durable.recovery.damages.is_empty() && durable.archiving().is_none(), "{durable:?}");
}

#[test]
fn corrupt_decided_rows_do_not_move_to_the_archive() {
    for change in ["UPDATE decided SET value = '<int>5</int>' WHERE seq = 2", "DELETE FROM decided WHERE seq = 2"] {
        let dir = TempDir::new().unwrap();
        let mut store = open(&dir);
        store.write(&[decide(known(1)), decide(known(2))], "then", true).unwrap();
        execute(&dir, change);
        let error = store.write(&[archive(known(3))], "now", true).unwrap_err().to_string();
        assert!(error.contains("corrupt row in table decided"), "{error}");
        assert_reads(&store, &[]);
        drop(store);
        assert_eq!(load_dir(dir.path()).recovery.forgotten, [Part::Single].into(), "{change}");
    }
}

/// This case arises when a lab node runs on a production node's directory, and writes records for instances that are
/// already archived.
#[test]
fn an_archived_value_supersedes_later_records_of_its_instance() {
    let dir = directory(1..3);
    let expected = load_dir(dir.path());
    let (Known { instance, value, .. }, ballot) = (known(1), Ballot { round: 9, node: id(8000) });
    let promise = Record::Promise { instance: instance.clone(), ballot };
    let accept = Record::Accept { instance, ballot, value };
    open(&dir).write(&[promise, accept, decide(known(1))], "now", true).unwrap();
    assert_eq!(load_dir(dir.path()), expected);
    let mut store = open(&dir);
    store.write(&[archive(known(3))], "now", true).unwrap();
    assert_reads(&store, &model(1..4));
}

#[test]
fn a_restart_or_a_new_generation_empties_the_archive() {
    for record in [Record::Restart { restarts: 1 }, Record::Generation { generation: 2, followed: false }] {
        let dir = directory(10..400);
        let mut store = open(&dir);
        let mut expected = store.load().unwrap();
        let records = [archive(known(9)), record, archive(known(1))];
        records.iter().for_each(|record| expected.apply(record));
        store.write(&records, "now", true).unwrap();
        assert_reads(&store, &model([1]));
        drop(store);
        assert_eq!((expected.decided.len(), expected.cursors.len()), (1, 0));
        assert_eq!(load_dir(dir.path()), expected);
    }
}

#[test]
fn a_reset_deletes_only_the_default_instance_from_the_archive() {
    let dir = directory(1..3);
    let default = Known { instance: Instance::default(), ..known(3) };
    open(&dir).write(&[archive(default.clone()), archive(known(4))], "now", true).unwrap();
    let mut store = open(&dir);
    let mut expected = store.load().unwrap();
    let records = [Record::Restart { restarts: RESET }, decide(Known { value: Value::new("<int>0</int>"), ..default })];
    records.iter().for_each(|record| expected.apply(record));
    store.write(&records, "now", true).unwrap();
    assert_eq!((expected.decided.len(), expected.cursors.len()), (4, 0));
    assert_eq!(load_all(&mut store), expected);
    assert_reads(&store, &model([1, 2, 4]));
}

#[test]
fn a_full_disk_leaves_the_catalog_unchanged() {
    let dir = directory(1..10);
    let mut store = open(&dir);
    store.write(&[decide(known(10))], "now", true).unwrap();
    let before = load_all(&mut store);
    store.limit_pages(Some(1));
    for first in [archive(known(11)), Record::Generation { generation: 2, followed: false }] {
        let records = [vec![first], archive_all(11..2000)].concat();
        let refused = store.write(&records, "now", false);
        assert_matches!(refused, Err(StoreError::NoRoom { .. }));
        assert_reads(&store, &model(1..10));
    }
    assert_eq!(load_dir(crash_copy(dir.path()).path()), before);
    store.limit_pages(None);
    store.write(&archive_all(11..300), "now", true).unwrap();
    assert_reads(&store, &model(1..300));
    assert!(store.load().unwrap().recovery.damages.is_empty());
}

#[test]
fn digests_after_a_deletion_match_those_after_a_reload() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Sqlite::open(dir.path(), id(8000)).unwrap();
    let name = |number: u64| -> Instance { format!("{}/{number}", number % 3).parse().unwrap() };
    let learn =
        |number| Record::Archive { instance: name(number), ballot: "1.1".parse().unwrap(), value: Value::new("x") };
    store.write(&(1..=3000).map(learn).collect::<Vec<_>>(), "", false).unwrap();
    let retire = |prefix: &str| Record::Retire { prefix: prefix.parse().unwrap() };
    let instances = (1..=3003).filter(|number| number % 3 == 0).map(name).collect();
    store
        .write(&[learn(3003), retire("0/1"), retire("0/"), Record::Delete { instances }, learn(3004)], "", true)
        .unwrap();
    let observe = |store: &Sqlite| {
        assert!((1..=3000).all(|number| store.archive().contains(&name(number)) == (number % 3 != 0)));
        (
            store.archive().last(),
            [0, 1, 255, 256, 700, 2999, 3001, 3002].map(|number| store.archive().digest_at(number)),
        )
    };
    let before = observe(&store);
    let durable = store.load().unwrap();
    assert_eq!(observe(&store), before);
    assert_eq!((durable.archive.loaded.count, durable.recovery.damages.len()), (2001, 0));
    assert!(durable.retired.iter().map(Instance::as_str).eq(["0/"]));
}
