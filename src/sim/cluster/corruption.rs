//! Corrupts the files of a stopped node. The real store must detect that at the next start.

use std::io;
use std::path::Path;

use rusqlite::Connection;

use super::disk::{DATABASE, Image, WAL};
use super::swarm::Dice;

const PAGE_BYTES: usize = 4096;
pub(super) const EARLIER_DATABASE: &str = "an earlier database";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Corruption {
    /// A flipped bit in a log entry.
    Entry,
    /// A changed or missing row in any table.
    Row,
    /// A flipped bit, a zeroed sector, or a file that is truncated or missing.
    File,
    /// Some or all database pages are reverted to an earlier version.
    Stale,
}

impl Corruption {
    /// Returns a description of the corruption; `None` if there was nothing to corrupt.
    pub(super) fn apply(self, dir: &Path, earlier: Option<&Image>, dice: &mut Dice) -> io::Result<Option<String>> {
        if !dir.join(DATABASE).exists() {
            return Ok(None);
        }
        let mut in_database = |damage: fn(&Connection, &mut Dice) -> rusqlite::Result<String>| {
            Ok(Connection::open(dir.join(DATABASE)).and_then(|database| damage(&database, dice)).ok())
        };
        match self {
            Self::Entry => in_database(flip_entry),
            Self::Row => in_database(corrupt_row),
            Self::File | Self::Stale => {
                let mut image = Image::of(dir)?;
                let what = match self {
                    Self::File => corrupt_file(&mut image, dice),
                    _ => earlier.and_then(|earlier| revert(&mut image, earlier, dice)),
                };
                image.write_to(dir).map(|()| what)
            }
        }
    }
}

/// Flips a bit in a stored log entry. Half of the time it prefers recent entries, which may be uncommitted.
fn flip_entry(database: &Connection, dice: &mut Dice) -> rusqlite::Result<String> {
    let rows = count(database, "log")?;
    let back = if dice.one_in(2) { dice.scaled(1, rows) } else { dice.between(1, rows) } - 1;
    let query = "SELECT first, entries FROM log ORDER BY first DESC LIMIT 1 OFFSET ?1";
    let (first, mut entries): (i64, Vec<u8>) = database.query_row(query, [back as i64], |row| row.try_into())?;
    flip(&mut entries, dice);
    database.execute("UPDATE log SET entries = ?2 WHERE first = ?1", (first, entries))?;
    Ok(format!("a bit in the log's row {first}"))
}

fn corrupt_row(database: &Connection, dice: &mut Dice) -> rusqlite::Result<String> {
    let mut names = database.prepare("SELECT name FROM sqlite_schema WHERE sql LIKE '%crc%' ORDER BY name")?;
    let mut tables: Vec<String> = names.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
    tables.retain(|table| count(database, table).is_ok_and(|rows| rows > 0));
    let table = dice.choose(&tables).unwrap_or_default();
    let row = dice.between(1, count(database, &table)?) - 1;
    let change =
        if dice.one_in(2) { format!("UPDATE {table} SET crc = crc + 1") } else { format!("DELETE FROM {table}") };
    let statement = format!("{change} WHERE crc = (SELECT crc FROM {table} LIMIT 1 OFFSET {row})");
    database.execute(&statement, []).map(|_| statement)
}

fn count(database: &Connection, table: &str) -> rusqlite::Result<u64> {
    database.query_row(&format!("SELECT count(*) FROM {table}"), [], |row| row.get::<_, u32>(0)).map(u64::from)
}

fn corrupt_file(image: &mut Image, dice: &mut Dice) -> Option<String> {
    let names: Vec<String> = image.0.keys().cloned().chain([DATABASE.to_owned()]).collect();
    let name = dice.choose(&names)?;
    let bytes = image.0.get_mut(&name)?;
    let offset = dice.index(bytes.len()) & !511;
    let what = match dice.between(0, 5) {
        0 => image.0.remove(&name).map(|_| "deleted")?,
        1 => {
            bytes.truncate(offset);
            "truncated"
        }
        2 | 3 => {
            bytes.iter_mut().skip(offset).take(512).for_each(|byte| *byte = 0);
            "a sector zeroed"
        }
        _ => {
            flip(bytes, dice);
            "a bit flipped"
        }
    };
    Some(format!("{name}: {what}"))
}

fn revert(image: &mut Image, earlier: &Image, dice: &mut Dice) -> Option<String> {
    let (now, old) = (image.0.get_mut(DATABASE)?, earlier.0.get(DATABASE)?);
    if dice.one_in(3) {
        now.clone_from(old);
        image.0.remove(WAL);
        return Some(EARLIER_DATABASE.to_owned());
    }
    let pages = now.as_chunks_mut::<PAGE_BYTES>().0.iter_mut().zip(old.as_chunks::<PAGE_BYTES>().0).enumerate();
    let mut stale = dice.shuffled(pages.filter(|(_, (now, old))| now != old).collect());
    stale.truncate(dice.scaled(1, 7) as usize);
    stale.iter_mut().for_each(|(_, (now, old))| **now = **old);
    let numbers: Vec<usize> = stale.iter().map(|(number, _)| *number).collect();
    (!numbers.is_empty()).then(|| format!("earlier pages {numbers:?}"))
}

fn flip(bytes: &mut [u8], dice: &mut Dice) {
    if let Some(byte) = bytes.get_mut(dice.index(bytes.len())) {
        *byte ^= 1 << dice.between(0, 7);
    }
}
