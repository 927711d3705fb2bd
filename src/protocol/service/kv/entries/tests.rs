//! Compares `Entries` with the general `Table`. In tests blocks and branches are small, so
//! a few hundred rows make a deep tree.

use proptest::prelude::*;

use super::*;
use crate::service::chunks::FilePosition;
use crate::service::reply::Position;
use crate::service::table::Table;
use crate::types::Value;

#[derive(Clone, Default)]
struct Differential {
    entries: Entries,
    table: Table<String, KvEntry>,
}

impl Differential {
    fn set(&mut self, key: &str, entry: Option<KvEntry>) {
        match entry {
            Some(entry) => {
                self.entries.insert(key, entry.clone());
                self.table.insert(key.to_owned(), entry);
            }
            None => assert_eq!(self.entries.remove(key), self.table.remove(key).map(|(_, entry)| entry)),
        }
    }
}

/// Keys with common prefixes (which may end within a character), keys whose search hints collide, and long keys.
fn key() -> impl Strategy<Value = String> {
    prop_oneof![8 => "[abäö]{0,4}", 2 => "[ab]\0{0,5}[ab]?", 1 => "a{30,34}[aä]?", 1 => "b{200}[ab]"]
}

fn entry() -> impl Strategy<Value = KvEntry> {
    let value = "(<string>|<int>|)(|[xä]{1,3}|[xy]{14,18}|x{40,70}|x{300})(</string>|</int>|)";
    let number = || prop_oneof![0..3_u64, any::<u64>()];
    (value, number(), number(), number()).prop_map(|(value, version, epoch, counter)| KvEntry {
        value: Value::new(&value),
        version,
        at: Position { epoch, counter },
    })
}

fn encode_diff(rows: &dyn Rows, earlier: &dyn Rows) -> Vec<u8> {
    let mut file = Vec::new();
    let mut writer = ChunkWriter::after(FilePosition::default(), &mut file);
    rows.changes(earlier, 3, &mut writer).unwrap();
    writer.finish().unwrap();
    file
}

fn page(rows: &dyn Rows, after: &[u8], most: usize) -> (Option<Vec<u8>>, Vec<u8>) {
    let mut out = Vec::new();
    (rows.page(after, 3, most, &mut out).unwrap(), out)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]
    /// The test takes copies along the way, and rolls back to one of them, as a transaction does.
    #[test]
    #[ignore = "slow"]
    fn entries_match_table_in_rows_hash_and_encoding(
        changes in prop::collection::vec((key(), prop::option::weighted(0.7, entry())), 0..400),
        every in 20..200_usize, back: usize, from in key(), most in 0..2000_usize,
    ) {
        let (mut both, mut copies) = (Differential::default(), Vec::new());
        for (number, (key, entry)) in changes.into_iter().enumerate() {
            if number.is_multiple_of(every) {
                copies.push(both.clone());
            }
            if number == back % 800 {
                both = copies[back % copies.len()].clone();
            }
            both.entries.prefetch(both.table.iter().map(|(key, _)| key.as_str()).take(number % 11).chain([key.as_str()]));
            prop_assert_eq!(both.entries.get(&key).map(|row| row.entry()), both.table.get(&key).cloned());
            both.set(&key, entry);
        }
        copies.push(both);
        for Differential { entries, table } in &copies {
            prop_assert_eq!((entries.len(), entries.sum()), (table.len(), table.sum()));
            let bytes = postcard::to_vec(table).unwrap();
            prop_assert_eq!(&postcard::to_vec(entries).unwrap(), &bytes);
            let read = Differential { entries: postcard::from_bytes(&bytes).unwrap(), table: table.clone() };
            for begin in [Bound::Included(from.as_str()), Bound::Excluded(&from)] {
                let keys = table.range::<str>((begin, Bound::Unbounded)).map(|(key, _)| key.as_str().into());
                prop_assert!(entries.rows_from(begin).map(|row| row.key()).eq(keys.collect::<Vec<smol_str::SmolStr>>()));
            }
            let after = postcard::to_vec(&from).unwrap();
            prop_assert_eq!(page(entries, &after, most), page(table, &after, most));
            for other in copies.iter().chain([&read]) {
                prop_assert_eq!(encode_diff(entries, &other.entries), encode_diff(table, &other.table));
            }
        }
    }
}

fn numbered_rows(keys: std::ops::Range<u64>) -> impl Iterator<Item = (String, KvEntry)> {
    let entry = |version| KvEntry { value: Value::new("<int>1</int>"), version, at: Position::default() };
    keys.map(move |number| (format!("key/{number:06}"), entry(number)))
}

#[test]
fn diff_against_copy_visits_only_changed_blocks() {
    let mut entries = Entries::default();
    numbered_rows(0..5000).for_each(|(key, entry)| entries.insert(&key, entry));
    let earlier = entries.clone();
    entries.remove("key/002500");
    assert_eq!(earlier.tree.unshared_blocks(&entries.tree).count(), 2);
}

/// Inserts keys at the end and deletes them at the start, as clients do with keys that contain a timestamp.
#[test]
fn sliding_key_window_leaves_no_empty_blocks() {
    let mut entries = Entries::default();
    for ((key, entry), (old, _)) in numbered_rows(100..20_000).zip(numbered_rows(0..20_000)) {
        entries.insert(&key, entry);
        entries.remove(&old);
    }
    let blocks = entries.tree.blocks_from("").count();
    assert!(entries.len() == 100 && blocks < 30, "{blocks}");
}
