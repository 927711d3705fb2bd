//! The database schema and row checksums.
//!
//! SQLite's pages have no checksums, so each row has its own: a CRC-32 of its table, key and fields. All tables except
//! `log`, `log_committed`, `damage` and `batches` also have a [digest](super::digest). `archive_names` has neither,
//! because it is [derived](super::archive).

use std::cell::RefCell;
use std::fmt;
use std::sync::LazyLock;

use rusqlite::types::{Assign, ValueRef};
use rusqlite::{Connection, ToSql, ffi, params_from_iter};
use synod_protocol::recovery::state::Part;
use synod_protocol::registry;
use synod_protocol::registry::state::Field;

/// The current database format. Format 8 added the archive; 7 moved the snapshot's state to its own file; 6 added a
/// table; 5 added digests and a checksum per row; 4 the eventual board and the registers; 3 the log's batch count.
pub const FORMAT: i64 = 8;
/// The format of the same tables while a vote file is part of the state. Earlier releases refuse it.
pub const FORMAT_WITH_VOTES: i64 = 9;
/// The oldest format that can be migrated.
pub const OLDEST_FORMAT: i64 = 2;

/// The SQL for the tables that precede those of the registered protocols. Numbers of 64 bits are stored as text, or as
/// signed integers with the same bits, because SQLite's integers are signed.
const FIRST: &str = "
    CREATE TABLE node (
        id INTEGER PRIMARY KEY, generation INTEGER NOT NULL, followed INTEGER NOT NULL, crc INTEGER NOT NULL
    );
    CREATE TABLE promised (
        instance TEXT PRIMARY KEY, ballot TEXT NOT NULL, crc INTEGER NOT NULL
    ) WITHOUT ROWID;
    CREATE TABLE accepted (
        instance TEXT PRIMARY KEY, ballot TEXT NOT NULL, value TEXT NOT NULL, crc INTEGER NOT NULL
    ) WITHOUT ROWID;
    CREATE TABLE decided (
        seq INTEGER PRIMARY KEY, instance TEXT NOT NULL, ballot TEXT NOT NULL, value TEXT NOT NULL, at TEXT NOT NULL,
        crc INTEGER NOT NULL
    );
    CREATE TABLE log (
        first INTEGER PRIMARY KEY, last INTEGER NOT NULL, before INTEGER NOT NULL, hash INTEGER NOT NULL,
        batch INTEGER NOT NULL, crc INTEGER NOT NULL, entries BLOB NOT NULL
    );
    CREATE TABLE log_epoch (
        only INTEGER PRIMARY KEY, promised TEXT NOT NULL, accepted TEXT NOT NULL, proven INTEGER NOT NULL,
        start INTEGER NOT NULL, since INTEGER NOT NULL, floor INTEGER NOT NULL, floor_hash INTEGER NOT NULL,
        batch INTEGER NOT NULL, crc INTEGER NOT NULL
    );
    CREATE TABLE log_lost (
        only INTEGER PRIMARY KEY, through INTEGER NOT NULL, hash INTEGER NOT NULL, crc INTEGER NOT NULL
    );
    CREATE TABLE log_committed (only INTEGER PRIMARY KEY, slot INTEGER NOT NULL, crc INTEGER NOT NULL);
    CREATE TABLE snapshot (
        slot INTEGER PRIMARY KEY, hash INTEGER NOT NULL, members BLOB NOT NULL, state BLOB NOT NULL, crc INTEGER NOT NULL
    );
";

/// The tables after those of the registered protocols.
const LAST: &str = "
    CREATE TABLE life (
        only INTEGER PRIMARY KEY, incarnation TEXT NOT NULL, start TEXT NOT NULL, nonce TEXT NOT NULL,
        progress TEXT NOT NULL, founded INTEGER NOT NULL, crc INTEGER NOT NULL
    );
    CREATE TABLE heard (
        node INTEGER PRIMARY KEY, life TEXT NOT NULL, progress TEXT NOT NULL, crc INTEGER NOT NULL
    );
    CREATE TABLE forgotten (part TEXT PRIMARY KEY, crc INTEGER NOT NULL) WITHOUT ROWID;
    CREATE TABLE damage (
        seq INTEGER PRIMARY KEY, tbl TEXT NOT NULL, what TEXT NOT NULL, at TEXT NOT NULL, crc INTEGER NOT NULL
    );
    CREATE TABLE batches (
        only INTEGER PRIMARY KEY, single INTEGER NOT NULL, noted INTEGER NOT NULL, generation INTEGER NOT NULL,
        followed INTEGER NOT NULL, digests BLOB NOT NULL, crc INTEGER NOT NULL
    );
    CREATE TABLE protocol_rows (
        protocol TEXT NOT NULL, key TEXT NOT NULL, text TEXT NOT NULL, crc INTEGER NOT NULL, PRIMARY KEY (protocol, key)
    ) WITHOUT ROWID;
    CREATE TABLE archive (
        seq INTEGER PRIMARY KEY, instance TEXT NOT NULL, ballot TEXT NOT NULL, value TEXT NOT NULL, at TEXT NOT NULL,
        crc INTEGER NOT NULL
    );
    CREATE TABLE archive_names (instance TEXT PRIMARY KEY, seq INTEGER NOT NULL) WITHOUT ROWID;
    CREATE TABLE cursors (
        node INTEGER PRIMARY KEY, seq INTEGER NOT NULL, digest INTEGER NOT NULL, crc INTEGER NOT NULL
    );";

/// Creates all tables in an empty database.
pub(super) fn create(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(FIRST)?;
    registry::tables().try_for_each(|table| connection.execute_batch(table.sql))?;
    connection.execute_batch(LAST)?;
    connection.pragma_update(None, "user_version", FORMAT)
}

/// SQLite's description of the tables; all databases made by [`create`] have the same.
pub(super) fn description(connection: &Connection) -> rusqlite::Result<Vec<(String, i64, String)>> {
    let mut statement =
        connection.prepare("SELECT name, rootpage, coalesce(sql, '') FROM sqlite_master ORDER BY rowid")?;
    let rows = statement.query_map([], |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?)))?;
    rows.collect()
}

/// The names of a database's tables.
pub(super) fn tables(connection: &Connection) -> rusqlite::Result<Vec<String>> {
    let tables = description(connection)?.into_iter().filter(|(_, _, sql)| sql.starts_with("CREATE TABLE"));
    // `ANALYZE` in the sqlite3 shell adds tables of SQLite's own.
    Ok(tables.map(|(name, ..)| name).filter(|name| !name.starts_with("sqlite_")).collect())
}

/// SQLite's description of the tables of a new database.
pub(super) fn expected() -> rusqlite::Result<Vec<(String, i64, String)>> {
    let connection = Connection::open_in_memory()?;
    create(&connection)?;
    description(&connection)
}

/// The tables that have a digest. The digests on disk have the same order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Table {
    Node,
    Promised,
    Accepted,
    Decided,
    LogEpoch,
    LogLost,
    Snapshot,
    /// A table of a registered protocol.
    Protocol(&'static registry::state::Table),
    Life,
    Heard,
    Forgotten,
    ProtocolRows,
    Archive,
    Cursors,
}

impl Table {
    /// The tables before those of the registered protocols.
    const FIRST: [Self; 7] =
        [Self::Node, Self::Promised, Self::Accepted, Self::Decided, Self::LogEpoch, Self::LogLost, Self::Snapshot];
    /// The tables after those of the registered protocols.
    const LAST: [Self; 6] =
        [Self::Life, Self::Heard, Self::Forgotten, Self::ProtocolRows, Self::Archive, Self::Cursors];
    pub(super) const COUNT: usize = Self::FIRST.len() + registry::TABLE_COUNT + Self::LAST.len();

    pub(super) fn all() -> impl Iterator<Item = Self> {
        Self::FIRST.into_iter().chain(registry::tables().map(Self::Protocol)).chain(Self::LAST)
    }

    /// The table's position in [`Table::all`].
    pub(super) fn index(self) -> usize {
        Self::all().take_while(|table| *table != self).count()
    }

    /// The table of this name.
    pub(super) fn by_name(name: &str) -> rusqlite::Result<Self> {
        Self::all()
            .find(|table| table.name() == name)
            .ok_or_else(|| rusqlite::Error::InvalidParameterName(name.to_owned()))
    }

    pub(super) const fn name(self) -> &'static str {
        self.columns().0
    }

    /// The name, the columns except the checksum, which comes last, and the number of key columns.
    const fn columns(self) -> (&'static str, &'static [&'static str], usize) {
        match self {
            Self::Node => ("node", &["id", "generation", "followed"], 1),
            Self::Promised => ("promised", &["instance", "ballot"], 1),
            Self::Accepted => ("accepted", &["instance", "ballot", "value"], 1),
            Self::Decided => ("decided", &["seq", "instance", "ballot", "value", "at"], 1),
            Self::LogEpoch => (
                "log_epoch",
                &["only", "promised", "accepted", "proven", "start", "since", "floor", "floor_hash", "batch"],
                1,
            ),
            Self::LogLost => ("log_lost", &["only", "through", "hash"], 1),
            Self::Snapshot => ("snapshot", &["slot", "hash", "members", "state"], 1),
            Self::Protocol(table) => (table.name, table.columns, table.keys),
            Self::Life => ("life", &["only", "incarnation", "start", "nonce", "progress", "founded"], 1),
            Self::Heard => ("heard", &["node", "life", "progress"], 1),
            Self::Forgotten => ("forgotten", &["part"], 1),
            Self::ProtocolRows => ("protocol_rows", &["protocol", "key", "text"], 2),
            Self::Archive => ("archive", &["seq", "instance", "ballot", "value", "at"], 1),
            Self::Cursors => ("cursors", &["node", "seq", "digest"], 1),
        }
    }

    pub(super) const fn width(self) -> usize {
        self.columns().1.len()
    }

    pub(super) const fn keys(self) -> usize {
        self.columns().2
    }

    /// The parts of the node's state that count as lost if this table is corrupt. For the snapshot table there are
    /// none, because peers can send a snapshot again. For `node` there are none, because `batches` duplicates its
    /// content. For the incarnation tables all parts are lost, because no state can be trusted without the
    /// incarnations.
    pub(super) const fn parts(self) -> &'static [Part] {
        match self {
            Self::Promised | Self::Accepted | Self::Decided | Self::Archive => &[Part::Single],
            Self::LogEpoch | Self::LogLost => &[Part::Log],
            Self::Node | Self::Snapshot | Self::Cursors => &[],
            Self::Protocol(table) => std::slice::from_ref(&table.part),
            Self::Life | Self::Heard | Self::Forgotten | Self::ProtocolRows => &Part::ALL,
        }
    }

    /// The checksum of a row written in this generation. For tables that a lab restart empties, the checksum includes
    /// the generation. Otherwise a stale page could bring back valid-looking rows from before the restart.
    pub(super) fn checksum(self, generation: u64, row: &[ValueRef<'_>]) -> u32 {
        let has_generation = !matches!(self, Self::Node | Self::Life | Self::Heard | Self::Forgotten);
        checksum(self.name(), has_generation.then_some(&bits(generation)).into_iter().chain(row))
    }

    pub(super) fn statements(self) -> &'static Statements {
        &STATEMENTS[self.index()]
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The SQL statements for a table, built once.
pub(super) struct Statements {
    /// All rows, in the order of their keys.
    pub(super) scan: String,
    /// The checksum of the row with a key.
    pub(super) crc: String,
    pub(super) replace: String,
    pub(super) remove: String,
    /// Deletes the row with a key only if it has a checksum.
    pub(super) remove_exact: String,
    pub(super) clear: String,
}

static STATEMENTS: LazyLock<Vec<Statements>> = LazyLock::new(|| {
    let make = |table: Table| {
        let (name, columns, keys) = table.columns();
        // Compare with `IS` instead of `=`, because a corrupt key may be NULL.
        let key: Vec<String> = (0..keys).map(|at| format!("{} IS ?{}", columns[at], at + 1)).collect();
        let key = key.join(" AND ");
        let placeholders: Vec<String> = (1..=columns.len() + 1).map(|at| format!("?{at}")).collect();
        Statements {
            scan: format!("SELECT {}, crc FROM {name} ORDER BY {}", columns.join(", "), columns[..keys].join(", ")),
            crc: format!("SELECT crc FROM {name} WHERE {key}"),
            replace: format!("INSERT OR REPLACE INTO {name} VALUES ({})", placeholders.join(", ")),
            remove: format!("DELETE FROM {name} WHERE {key}"),
            remove_exact: format!("DELETE FROM {name} WHERE {key} AND crc = ?"),
            clear: format!("DELETE FROM {name}"),
        }
    };
    Table::all().map(make).collect()
});

/// Inserts rows of `width` fields, many per statement. Stops at the first row whose key exists, and returns the number
/// of rows before it.
pub(super) fn insert_until_conflict(
    connection: &Connection,
    table: &str,
    width: usize,
    fields: &[ValueRef<'_>],
) -> rusqlite::Result<usize> {
    let mut inserted = 0;
    // Only a few sizes, because each is a prepared statement.
    for rows in [16, 4, 1] {
        let chunks = fields[inserted * width..].chunks_exact(rows * width);
        if chunks.len() == 0 {
            continue;
        }
        // `OR FAIL` keeps the rows before a conflict, so SQLite copies no pages to be able to undo the statement.
        let values = [",(?", &",?".repeat(width - 1), ")"].concat().repeat(rows);
        let sql = ["INSERT OR FAIL INTO ", table, " VALUES ", &values[1..]].concat();
        let mut statement = connection.prepare_cached(&sql)?;
        for chunk in chunks {
            match statement.execute(params_from_iter(chunk)) {
                Err(rusqlite::Error::SqliteFailure(error, _))
                    if error.extended_code.get() == ffi::SQLITE_CONSTRAINT_PRIMARYKEY =>
                {
                    return Ok(inserted + connection.changes() as usize);
                }
                result => inserted += result?,
            }
        }
    }
    Ok(inserted)
}

/// An owned field value. Corrupt text may not be UTF-8.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Cell {
    Null,
    Int(i64),
    Real(f64),
    Text(Vec<u8>),
    Blob(Vec<u8>),
}

impl From<ValueRef<'_>> for Cell {
    fn from(value: ValueRef<'_>) -> Self {
        match value {
            ValueRef::Null => Self::Null,
            ValueRef::Integer(number) => Self::Int(number),
            ValueRef::Real(number) => Self::Real(number),
            ValueRef::Text(bytes) => Self::Text(bytes.to_vec()),
            ValueRef::Blob(bytes) => Self::Blob(bytes.to_vec()),
        }
    }
}

impl Cell {
    pub(super) fn value(&self) -> ValueRef<'_> {
        match self {
            Self::Null => ValueRef::Null,
            Self::Int(number) => ValueRef::Integer(*number),
            Self::Real(number) => ValueRef::Real(*number),
            Self::Text(bytes) => ValueRef::Text(bytes),
            Self::Blob(bytes) => ValueRef::Blob(bytes),
        }
    }
}

impl ToSql for Cell {
    fn to_sql(&self, target: Assign<'_>) -> rusqlite::Result<()> {
        self.value().to_sql(target)
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Int(number) => write!(f, "{number}"),
            Self::Real(number) => write!(f, "{number}"),
            Self::Text(bytes) | Self::Blob(bytes) => {
                let text = String::from_utf8_lossy(bytes);
                let short: String = text.chars().take(60).collect();
                write!(f, "'{}'", short.escape_debug())
            }
        }
    }
}

/// A protocol's field as an SQLite value.
pub(super) fn from_field(field: Field<'_>) -> ValueRef<'_> {
    match field {
        Field::Null => ValueRef::Null,
        Field::Int(number) => int(number),
        Field::Text(content) => text(content),
    }
}

/// A row as protocol fields; `None` if a value has a type that protocols do not store.
pub(super) fn as_fields<'a>(row: &[ValueRef<'a>]) -> Option<Vec<Field<'a>>> {
    let field = |value: &ValueRef<'a>| match *value {
        ValueRef::Null => Some(Field::Null),
        ValueRef::Integer(number) => Some(Field::Int(number)),
        value => as_text(value).map(Field::Text),
    };
    row.iter().map(field).collect()
}

/// Formats a key for messages.
pub(super) fn shown(key: &[Cell]) -> String {
    let cells: Vec<String> = key.iter().map(ToString::to_string).collect();
    cells.join(" ")
}

pub(super) const fn text(text: &str) -> ValueRef<'_> {
    ValueRef::Text(text.as_bytes())
}

pub(super) const fn int(number: i64) -> ValueRef<'static> {
    ValueRef::Integer(number)
}

/// A 64-bit number as SQLite's signed integer with the same bits.
pub(super) const fn bits(number: u64) -> ValueRef<'static> {
    ValueRef::Integer(number.cast_signed())
}

pub(super) fn as_text(value: ValueRef<'_>) -> Option<&str> {
    if let ValueRef::Text(bytes) = value { std::str::from_utf8(bytes).ok() } else { None }
}

pub(super) const fn as_int(value: ValueRef<'_>) -> Option<i64> {
    if let ValueRef::Integer(number) = value { Some(number) } else { None }
}

pub(super) fn as_bits(value: ValueRef<'_>) -> Option<u64> {
    as_int(value).map(i64::cast_unsigned)
}

pub(super) const fn as_flag(value: ValueRef<'_>) -> Option<bool> {
    match value {
        ValueRef::Integer(0) => Some(false),
        ValueRef::Integer(1) => Some(true),
        _ => None,
    }
}

pub(super) const fn as_blob(value: ValueRef<'_>) -> Option<&[u8]> {
    if let ValueRef::Blob(bytes) = value { Some(bytes) } else { None }
}

/// Passes the encoding of a field to `take` in chunks; no two fields have the same encoding.
fn encode_field(value: ValueRef<'_>, mut take: impl FnMut(&[u8])) {
    match value {
        ValueRef::Null => take(&[0xfb]),
        ValueRef::Integer(number) => {
            take(&number.to_le_bytes());
            take(&[0xfc]);
        }
        ValueRef::Real(number) => {
            take(&number.to_le_bytes());
            take(&[0xfd]);
        }
        ValueRef::Text(bytes) => {
            take(bytes);
            take(&[0xff]);
        }
        ValueRef::Blob(bytes) => {
            take(&bytes.len().to_le_bytes());
            take(bytes);
            take(&[0xfe]);
        }
    }
}

/// The suffix of an accepted ballot that was copied from another node.
pub(super) const INHERITED: &str = " inherited";

/// Encodes a table name and some fields into one buffer, and hashes that buffer. A single call of `hash` is several
/// times faster than one call per field.
pub(super) fn hash_row<'a, 'b: 'a, T>(
    table: &str,
    fields: impl IntoIterator<Item = &'a ValueRef<'b>>,
    hash: fn(&[u8]) -> T,
) -> T {
    thread_local!(static BUFFER: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) });
    BUFFER.with_borrow_mut(|buffer| {
        encode_field(text(table), |bytes| buffer.extend_from_slice(bytes));
        fields.into_iter().for_each(|field| encode_field(*field, |bytes| buffer.extend_from_slice(bytes)));
        let hash = hash(buffer);
        buffer.clear();
        buffer.shrink_to(4096);
        hash
    })
}

/// CRC-32 of a row: its table, its key and its other fields.
pub(super) fn checksum<'a, 'b: 'a>(table: &str, fields: impl IntoIterator<Item = &'a ValueRef<'b>>) -> u32 {
    hash_row(table, fields, crc32fast::hash)
}
