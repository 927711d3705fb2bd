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

/// What a protocol has saved.
pub trait Persistent: fmt::Debug + Clone + Default + Eq + Hash {
    /// What a step changes. After a crash all of it is there, or nothing.
    type Record: fmt::Debug + Clone + Eq + Hash;
    /// Its own tables. A new one needs a new format of the database.
    const TABLES: &'static [Table];

    /// Applies a record.
    fn apply(&mut self, record: &Self::Record);

    /// Writes the rows of a record.
    ///
    /// # Errors
    /// Those of the writer.
    fn write<W: Writer>(record: &Self::Record, writer: &mut W) -> Result<(), W::Error>;

    /// Takes over a row of a table; `None` if it is not valid, or not a row of this protocol.
    fn read(&mut self, protocol: &str, table: &str, row: &[Field<'_>]) -> Option<()>;

    /// Damage has put the tables in doubt: drops what must not be relied on until other nodes have told theirs.
    fn forget(&mut self) {}

    /// Writes what [`Persistent::forget`] changes.
    ///
    /// # Errors
    /// Those of the writer.
    fn write_forgetting<W: Writer>(_writer: &mut W) -> Result<(), W::Error> {
        Ok(())
    }

    /// What to save if a person decides that the node goes on without what it has forgotten.
    fn give_up(&self, _losses: u64) -> Vec<Self::Record> {
        Vec::new()
    }

    /// The simulation puts older rows in place of these, as far as the store notices that.
    fn put_back(&mut self, old: &Self) {
        self.clone_from(old);
    }

    /// What the trace says of a record.
    fn about(record: &Self::Record) -> Description;

    /// How many bytes of values a record has, about, where that can be many.
    fn weight(_record: &Self::Record) -> usize {
        0
    }
}

/// A table that holds what one protocol has saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Table {
    /// Its name.
    pub name: &'static str,
    /// The names of the columns; the store adds one for a checksum.
    pub columns: &'static [&'static str],
    /// How many columns, from the first one on, are the key.
    pub keys: usize,
    /// The part of a node's memory that is in doubt if the table is damaged.
    pub part: Part,
    /// Whether other nodes have a copy of each row: then a damaged one is simply dropped.
    pub is_copy: bool,
    /// The statement that creates it, checksum included. A database contains this text, so not even a space may change.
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
    /// Why that fails.
    type Error;

    /// Writes a row, in place of the one with the same key.
    ///
    /// # Errors
    /// It cannot be written.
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

/// Texts by key.
pub type Rows = BTreeMap<Arc<str>, Arc<str>>;

/// Rows that are saved together.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Change {
    /// The protocol's name.
    pub protocol: &'static str,
    /// By key, the new text; `None` removes the row.
    pub rows: BTreeMap<Arc<str>, Option<Arc<str>>>,
}

/// The table of all protocols whose memory is [`Rows`].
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
        let rows: Vec<String> = rows.iter().map(|(key, text)| format!("{key}={}", Shown(text.as_deref()))).collect();
        Description::named(protocol, rows.join(", "))
    }
}

/// The beginning of a row's text.
struct Shown<'a>(Option<&'a str>);

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const LONGEST: usize = 60;
        let Some(text) = self.0 else { return f.write_str("removed") };
        let end = text.char_indices().nth(LONGEST).map_or(text.len(), |(at, _)| at);
        write!(f, "{}{}", &text[..end], if end < text.len() { "…" } else { "" })
    }
}
