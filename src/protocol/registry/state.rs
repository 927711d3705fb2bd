//! A protocol's persistent state, and the database tables that hold it.
//!
//! The simplest persistent state is [`Rows`], a map from strings to strings. All protocols that use it share one table,
//! and corruption of that table counts as the loss of all state. Alternatively a protocol declares its own tables, and
//! converts records to rows and rows to state. The store depends only on tables, never on a protocol.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::Hash;
use std::sync::Arc;

use crate::description::Description;
use crate::recovery::state::Part;

/// A protocol's persistent state.
pub trait Persistent: fmt::Debug + Clone + Default + Eq + Hash {
    /// One change, which is atomic across a crash.
    type Record: fmt::Debug + Clone + Eq + Hash;
    /// The protocol's own database tables. Adding a table requires a new version of the database format.
    const TABLES: &'static [Table];

    /// Applies a record.
    fn apply(&mut self, record: &Self::Record);

    /// Writes the rows of a record.
    ///
    /// # Errors
    /// Any error of the writer.
    fn write<W: Writer>(record: &Self::Record, writer: &mut W) -> Result<(), W::Error>;

    /// Loads a row of a table; `None` if it is not valid, or not a row of this protocol.
    fn read(&mut self, protocol: &str, table: &str, row: &[Field<'_>]) -> Option<()>;

    /// Drops the state that may be corrupt. That state cannot be trusted until the peers have sent their copies.
    fn forget(&mut self) {}

    /// Writes the changes of [`Persistent::forget`].
    ///
    /// # Errors
    /// Any error of the writer.
    fn write_forgetting<W: Writer>(_writer: &mut W) -> Result<(), W::Error> {
        Ok(())
    }

    /// The records to save if an administrator decides that the node continues without its lost state.
    fn give_up(&self, _losses: u64) -> Vec<Self::Record> {
        Vec::new()
    }

    /// Rolls the state back to `old`. The simulation uses this, and it rolls back only state whose rollback the store
    /// would detect.
    fn put_back(&mut self, old: &Self) {
        self.clone_from(old);
    }

    /// Describes a record for the trace.
    fn about(record: &Self::Record) -> Description;

    /// The approximate size of a record's values in bytes, if they can be large.
    fn weight(_record: &Self::Record) -> usize {
        0
    }
}

/// A table of one protocol's persistent state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Table {
    /// Its name.
    pub name: &'static str,
    /// The names of the columns; the store adds one for a checksum.
    pub columns: &'static [&'static str],
    /// The number of leading columns that form the primary key.
    pub keys: usize,
    /// The part of the persistent state that counts as lost if the table is corrupt.
    pub part: Part,
    /// Whether other nodes have a copy of each row, so that a corrupt one is simply dropped.
    pub is_copy: bool,
    /// The SQL statement that creates the table, including the checksum column. Existing databases contain this exact
    /// text, so not even a space may change.
    pub sql: &'static str,
}

/// A field of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say it")]
pub enum Field<'a> {
    Null,
    Int(i64),
    Text(&'a str),
}

/// Writes rows, inside the transaction of their batch.
pub trait Writer {
    /// The error of a failed write.
    type Error;

    /// Writes a row, replacing the one with the same key.
    ///
    /// # Errors
    /// The row cannot be written.
    fn put(&mut self, table: &str, row: &[Field<'_>]) -> Result<(), Self::Error>;

    /// Deletes the row with this key, if there is one.
    ///
    /// # Errors
    /// As for [`Writer::put`].
    fn remove(&mut self, table: &str, key: &[Field<'_>]) -> Result<(), Self::Error>;

    /// Deletes all rows.
    ///
    /// # Errors
    /// As for [`Writer::put`].
    fn clear(&mut self, table: &str) -> Result<(), Self::Error>;
}

/// Strings by key.
pub type Rows = BTreeMap<Arc<str>, Arc<str>>;

/// Rows that are saved together.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Change {
    /// The protocol's name.
    pub protocol: &'static str,
    /// The new value of each key; `None` removes the row.
    pub rows: BTreeMap<Arc<str>, Option<Arc<str>>>,
}

/// The table of all protocols whose persistent state is [`Rows`].
pub(crate) const SHARED: &str = "protocol_rows";

impl Persistent for Rows {
    type Record = Change;
    const TABLES: &'static [Table] = &[];

    fn apply(&mut self, change: &Change) {
        for (key, text) in &change.rows {
            match text {
                Some(text) => _ = self.insert(key.clone(), text.clone()),
                None => _ = self.remove(key),
            }
        }
    }

    fn write<W: Writer>(Change { protocol, rows }: &Change, writer: &mut W) -> Result<(), W::Error> {
        rows.iter().try_for_each(|(key, text)| {
            let (protocol, key) = (Field::Text(protocol), Field::Text(key));
            match text {
                Some(text) => writer.put(SHARED, &[protocol, key, Field::Text(text)]),
                None => writer.remove(SHARED, &[protocol, key]),
            }
        })
    }

    fn read(&mut self, protocol: &str, table: &str, row: &[Field<'_>]) -> Option<()> {
        let &[Field::Text(of), Field::Text(key), Field::Text(text)] = row else { return None };
        (table == SHARED && of == protocol).then(|| _ = self.insert(key.into(), text.into()))
    }

    fn about(Change { protocol, rows }: &Change) -> Description {
        let rows: Vec<String> =
            rows.iter().map(|(key, text)| format!("{key}={}", Truncated(text.as_deref()))).collect();
        Description::named(protocol, rows.join(", "))
    }
}

/// Displays a row's value, truncated.
struct Truncated<'a>(Option<&'a str>);

impl fmt::Display for Truncated<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const MAX_CHARS: usize = 60;
        let Some(text) = self.0 else { return f.write_str("removed") };
        let end = text.char_indices().nth(MAX_CHARS).map_or(text.len(), |(at, _)| at);
        write!(f, "{}{}", &text[..end], if end < text.len() { "…" } else { "" })
    }
}
