//! Reads all rows that are still readable in a database with corrupt pages.
//!
//! Each table is read forwards until SQLite meets an unreadable page, then backwards from its end; with an integer key,
//! the range in between is also searched by bisection. Rows are copied unverified: their checksums, the digests and the
//! log's hash chain show later which are intact and which are missing.
//!
//! If the schema (the first page and its continuation pages) is corrupt, it is replaced, in a copy of the file, by that
//! of a new database. All databases of one format create their tables in the same order, so the root pages are the
//! same.
//!
//! # Caveats
//!
//! - In a table with a string key, rows between two corrupt pages are not read.
//! - A database in an older format with a corrupt schema cannot be read at all.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use log::debug;
use rusqlite::config::DbConfig;
use rusqlite::{Connection, params_from_iter};
use tempfile::TempDir;

use super::schema::{self, Cell, FORMAT, OLDEST_FORMAT};
use super::{conversion, loading};

/// A corrupt database.
pub(super) struct Source {
    connection: Connection,
    /// The format, and the tables with their `CREATE` statements; empty if nothing can be read.
    pub(super) format: i64,
    tables: Vec<(String, String)>,
    /// The node that owns the database, if an intact row names it.
    pub(super) owner: Option<u32>,
    /// The temporary directory that holds the database, if a copy is being read instead of the original.
    _copy: Option<TempDir>,
}

/// The most bisections per table, which bounds the time spent on a badly corrupted one.
const MAX_PROBES: usize = 20_000;
const PAGE: usize = 4096;

impl Source {
    /// Opens `dir/node.db` as far as possible.
    pub(super) fn open(dir: &Path) -> rusqlite::Result<Self> {
        let file = dir.join("node.db");
        let direct = Connection::open(&file)?;
        // No checkpoint on close, so the corrupt files stay unchanged.
        direct.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
        let expected = schema::expected()?;
        let format = direct.pragma_query_value(None, "user_version", |row| row.get(0)).unwrap_or(0);
        let description = schema::description(&direct);
        let is_old =
            (OLDEST_FORMAT..FORMAT).contains(&format) && description.as_ref().is_ok_and(|tables| *tables != expected);
        if let (Ok(tables), true) = (&description, is_old) {
            let owner = conversion::owner(&direct).unwrap_or(None);
            let tables = tables.iter().map(|(name, _, sql)| (name.clone(), sql.clone()));
            let tables = tables.filter(|(_, sql)| sql.starts_with("CREATE TABLE")).collect();
            return Ok(Self { connection: direct, format, tables, owner, _copy: None });
        }
        let encoding: String = direct.pragma_query_value(None, "encoding", |row| row.get(0)).unwrap_or_default();
        let mut source = Self { connection: direct, format: FORMAT, tables: Vec::new(), owner: None, _copy: None };
        if description.is_ok_and(|tables| tables == expected) && encoding == "UTF-8" {
            source.tables = expected.into_iter().map(|(name, _, sql)| (name, sql)).collect();
        } else if let Some((connection, copy)) = with_restored_schema(dir) {
            source = Self {
                connection,
                format: FORMAT,
                tables: expected.into_iter().map(|(name, _, sql)| (name, sql)).collect(),
                owner: None,
                _copy: Some(copy),
            };
        }
        source.owner = loading::owner(&source.connection).unwrap_or(None);
        Ok(source)
    }

    /// Copies all readable rows into a new, empty database. Returns `false`, and does nothing, if the tables are
    /// unknown.
    pub(super) fn copy(&self, new: &Connection) -> rusqlite::Result<bool> {
        let mut rows = 0;
        let mut read = Vec::new();
        // Read everything in one transaction. Otherwise each of the many queries would lock the files again.
        let reading = self.connection.unchecked_transaction()?;
        for (name, _) in &self.tables {
            let found = Reader { connection: &self.connection, table: name }.rows();
            rows += found.len();
            read.push((name, found));
        }
        drop(reading);
        if rows == 0 {
            return Ok(false);
        }
        if self.format == FORMAT {
            schema::create(new)?;
        } else {
            for (_, sql) in &self.tables {
                new.execute_batch(sql)?;
            }
            new.pragma_update(None, "user_version", self.format)?;
        }
        for (name, rows) in read {
            let Some(width) = rows.first().map(Vec::len) else { continue };
            let placeholders: Vec<String> = (1..=width).map(|at| format!("?{at}")).collect();
            // A row that does not fit the table is corrupt.
            let mut insert =
                new.prepare(&format!("INSERT OR IGNORE INTO {name} VALUES ({})", placeholders.join(", ")))?;
            for row in rows.iter().filter(|row| row.len() == width) {
                if let Err(error) = insert.execute(params_from_iter(row)) {
                    match error {
                        rusqlite::Error::SqliteFailure(error, _)
                            if matches!(
                                error.code,
                                rusqlite::ErrorCode::TypeMismatch | rusqlite::ErrorCode::ConstraintViolation
                            ) => {}
                        error => return Err(error),
                    }
                }
            }
        }
        Ok(true)
    }
}

/// Reads a table, skipping its corrupt pages.
struct Reader<'a> {
    connection: &'a Connection,
    table: &'a str,
}

impl Reader<'_> {
    fn rows(&self) -> Vec<Vec<Cell>> {
        let (columns, keys) = self.columns();
        if columns.is_empty() {
            return Vec::new();
        }
        let Some(key) = keys.first().filter(|_| keys.len() == 1 && self.has_rowid_key()) else {
            return self.read_from_both_ends(&keys);
        };
        let mut found = Vec::new();
        let mut probes = MAX_PROBES;
        self.read_range(key, (i64::MIN, i64::MAX), &mut found, &mut probes);
        found
    }

    /// The names of all columns, and of the key columns. The schema was already verified.
    fn columns(&self) -> (Vec<String>, Vec<String>) {
        let read = || -> rusqlite::Result<Vec<(String, i64)>> {
            let mut statement = self.connection.prepare(&format!("PRAGMA table_info({})", self.table))?;
            statement.query_map([], |row| Ok((row.get(1)?, row.get(5)?)))?.collect()
        };
        let mut columns = read().unwrap_or_default();
        let names = columns.iter().map(|(name, _)| name.clone()).collect();
        columns.retain(|(_, key)| *key > 0);
        columns.sort_by_key(|(_, key)| *key);
        (names, columns.into_iter().map(|(name, _)| name).collect())
    }

    /// Whether the key is SQLite's `rowid`.
    fn has_rowid_key(&self) -> bool {
        self.connection.prepare(&format!("SELECT rowid FROM {}", self.table)).is_ok()
    }

    /// Reads rows until the end or the first error; also returns whether it reached the end.
    fn run(&self, rest: &str, range: &[i64]) -> (Vec<Vec<Cell>>, bool) {
        let mut found = Vec::new();
        let mut read = || -> rusqlite::Result<()> {
            let mut statement = self.connection.prepare_cached(&format!("SELECT * FROM {} {rest}", self.table))?;
            let width = statement.column_count();
            let mut rows = statement.query(params_from_iter(range))?;
            while let Some(row) = rows.next()? {
                found.push((0..width).map(|at| row.get_ref(at).map(Cell::from)).collect::<Result<_, _>>()?);
            }
            Ok(())
        };
        match read() {
            Ok(()) => (found, true),
            Err(error) => {
                debug!("table {} {rest}: {error}", self.table);
                (found, false)
            }
        }
    }

    fn read_from_both_ends(&self, keys: &[String]) -> Vec<Vec<Cell>> {
        let order = |direction: &str| {
            let keys: Vec<String> = keys.iter().map(|key| format!("{key} {direction}")).collect();
            format!("ORDER BY {}", keys.join(", "))
        };
        let (mut found, is_all) = self.run(&order("ASC"), &[]);
        if !is_all {
            // `INSERT OR IGNORE` drops rows that are read twice.
            found.extend(self.run(&order("DESC"), &[]).0);
        }
        found
    }

    /// Reads the rows with keys in this range, both ends included.
    fn read_range(&self, key: &str, (low, high): (i64, i64), found: &mut Vec<Vec<Cell>>, probes: &mut usize) {
        if low > high || *probes == 0 {
            return;
        }
        *probes -= 1;
        let range = format!("WHERE {key} BETWEEN ?1 AND ?2 ORDER BY {key}");
        let (rows, is_all) = self.run(&range, &[low, high]);
        let of_key = |row: Option<&Vec<Cell>>| match row.and_then(|row| row.first()) {
            Some(Cell::Int(number)) => Some(*number),
            _ => None,
        };
        let low = of_key(rows.last()).map_or(Some(low), |last| last.max(low).checked_add(1));
        found.extend(rows);
        let Some(low) = low.filter(|_| !is_all) else { return };
        let (rows, is_all) = self.run(&format!("{range} DESC"), &[low, high]);
        let high = of_key(rows.last()).map_or(Some(high), |last| last.min(high).checked_sub(1));
        found.extend(rows);
        let Some(high) = high.filter(|high| !is_all && low < *high) else { return };
        // While the upper bound is huge, double the lower bound instead of bisecting. Real keys are small, so the
        // midpoint would lie far beyond all of them.
        let middle = if low >= 0 && high > low.saturating_mul(2).max(1 << 20) {
            low.saturating_mul(2).max(1 << 20)
        } else if low < 0 && high >= 0 {
            -1
        } else {
            low + (high - low) / 2
        };
        self.read_range(key, (low, middle), found, probes);
        self.read_range(key, (middle + 1, high), found, probes);
    }
}

/// Opens a temporary copy of the database whose schema pages are replaced by those of a new database.
fn with_restored_schema(dir: &Path) -> Option<(Connection, TempDir)> {
    let copy = tempfile::Builder::new().prefix("salvage").tempdir_in(dir).ok()?;
    let template = copy.path().join("template.db");
    let connection = Connection::open(&template).ok()?;
    schema::create(&connection).ok()?;
    let roots: BTreeSet<i64> = schema::description(&connection).ok()?.into_iter().map(|(_, root, _)| root).collect();
    connection.close().ok()?;
    let template = fs::read(template).ok()?;
    let mut bytes = fs::read(dir.join("node.db")).ok()?;
    if template.len() > bytes.len() || template.len() % PAGE != 0 {
        return None;
    }
    // Drops an incomplete last page, so that the size in the header can be set to whole pages.
    bytes.truncate(bytes.len() / PAGE * PAGE);
    for (at, page) in template.chunks(PAGE).enumerate() {
        let number = i64::try_from(at + 1).ok()?;
        if !roots.contains(&number) {
            bytes[at * PAGE..(at + 1) * PAGE].copy_from_slice(page);
        }
    }
    let pages = u32::try_from(bytes.len() / PAGE).ok()?;
    bytes[28..32].copy_from_slice(&pages.to_be_bytes());
    let file = copy.path().join("node.db");
    fs::write(&file, bytes).ok()?;
    // The write-ahead log may still hold the newest pages.
    if dir.join("node.db-wal").exists() {
        fs::copy(dir.join("node.db-wal"), copy.path().join("node.db-wal")).ok()?;
    }
    let connection = Connection::open(file).ok()?;
    let is_restored = schema::description(&connection).ok()? == schema::expected().ok()?;
    is_restored.then_some((connection, copy))
}
