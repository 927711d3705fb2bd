//! The durable state of the eventual board: the winning operation of each entry, and the version vector.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
pub use synod_api::eventual::Stamp;

use crate::clock::VectorClock;
use crate::description::Description;
use crate::recovery::state::Part;
use crate::registry::state::{Field, Persistent, Table, Writer};

/// A client's operation on an entry. A modification contains the whole new text, so it does not depend on earlier
/// operations.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Operation {
    /// The entry, identified by its post's stamp.
    pub id: Stamp,
    /// The stamp of the operation.
    pub stamp: Stamp,
    /// The new text; `None` for a delete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub text: Option<Arc<str>>,
}

/// An entry as the node stores it: the winning operation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Entry {
    /// The stamp of the winning operation.
    pub stamp: Stamp,
    /// The text; `None` for a tombstone.
    pub text: Option<Arc<str>>,
}

/// The state of the board on a node.
///
/// - `versions` covers a stamp if this node knows every operation of that server up to it: the operation won, another
///   one on its entry won, or the entry was deleted.
/// - If an entry's post is covered but the entry does not exist, it was deleted, and its tombstone was removed.
/// - `forgotten` covers the deletes whose tombstones were removed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct DurableState {
    /// The winning operations, by entry.
    pub entries: BTreeMap<Stamp, Entry>,
    /// The version vector.
    pub versions: VectorClock,
    /// A version vector that includes every delete whose tombstone was removed.
    pub forgotten: VectorClock,
    /// The number of visible changes on this node; it never decreases, even when the lab restarts.
    pub changes: u64,
}

/// The changes of one step, already merged, so that replaying the record needs no conflict resolution.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Record {
    /// The new winning operations.
    pub put: Vec<Operation>,
    /// The entries that were removed with their tombstones.
    pub gone: Vec<Stamp>,
    /// The new version vector.
    pub versions: VectorClock,
    /// The new value of [`DurableState::forgotten`].
    pub forgotten: VectorClock,
    /// The new number of changes.
    pub changes: u64,
}

/// A row for each entry. Stamps are stored as `7.8000`, version vectors as `8000:12,8001:4`.
const ENTRIES: Table = Table {
    name: "eventual",
    columns: &["id", "stamp", "deleted", "text"],
    keys: 1,
    part: Part::Board,
    is_copy: false,
    sql: "CREATE TABLE eventual (
        id TEXT PRIMARY KEY, stamp TEXT NOT NULL, deleted TEXT NOT NULL, text TEXT NOT NULL, crc INTEGER NOT NULL
    ) WITHOUT ROWID",
};

/// A row for each version vector, and one for the number of changes.
const VECTORS: Table = Table {
    name: "eventual_reach",
    columns: &["name", "value"],
    keys: 1,
    part: Part::Board,
    is_copy: false,
    sql: "CREATE TABLE eventual_reach (name TEXT PRIMARY KEY, value TEXT NOT NULL, crc INTEGER NOT NULL) WITHOUT ROWID",
};

fn write_vector_row<W: Writer>(writer: &mut W, name: &str, value: &impl fmt::Display) -> Result<(), W::Error> {
    writer.put(VECTORS.name, &[Field::Text(name), Field::Text(&value.to_string())])
}

impl Persistent for DurableState {
    type Record = Record;
    const TABLES: &'static [Table] = &[ENTRIES, VECTORS];

    fn apply(&mut self, record: &Record) {
        for Operation { id, stamp, text } in &record.put {
            self.entries.insert(*id, Entry { stamp: *stamp, text: text.clone() });
        }
        for id in &record.gone {
            self.entries.remove(id);
        }
        self.versions = record.versions.clone();
        self.forgotten = record.forgotten.clone();
        self.changes = record.changes;
    }

    fn write<W: Writer>(record: &Record, writer: &mut W) -> Result<(), W::Error> {
        for Operation { id, stamp, text } in &record.put {
            let (deleted, text) = if let Some(text) = text { ("no", &**text) } else { ("yes", "") };
            let (id, stamp) = (id.to_string(), stamp.to_string());
            writer.put(ENTRIES.name, &[id.as_str(), &stamp, deleted, text].map(Field::Text))?;
        }
        record.gone.iter().try_for_each(|id| writer.remove(ENTRIES.name, &[Field::Text(&id.to_string())]))?;
        write_vector_row(writer, "changes", &record.changes)?;
        write_vector_row(writer, "forgotten", &record.forgotten)?;
        write_vector_row(writer, "versions", &record.versions)
    }

    fn read(&mut self, _: &str, table: &str, row: &[Field<'_>]) -> Option<()> {
        match (table, row) {
            ("eventual", &[Field::Text(id), Field::Text(stamp), Field::Text(deleted), Field::Text(text)]) => {
                let text = match deleted {
                    "no" => Some(text.into()),
                    "yes" => None,
                    _ => return None,
                };
                self.entries.insert(id.parse().ok()?, Entry { stamp: stamp.parse().ok()?, text });
            }
            ("eventual_reach", &[Field::Text(name), Field::Text(value)]) => match name {
                "changes" => self.changes = value.parse().ok()?,
                "forgotten" => self.forgotten = value.parse().ok()?,
                "versions" => self.versions = value.parse().ok()?,
                _ => return None,
            },
            _ => return None,
        }
        Some(())
    }

    /// Resets the version vectors. The entries stay, and are sent to other nodes like any others.
    fn forget(&mut self) {
        (self.versions, self.forgotten) = Default::default();
    }

    fn write_forgetting<W: Writer>(writer: &mut W) -> Result<(), W::Error> {
        write_vector_row(writer, "forgotten", &VectorClock::default())?;
        write_vector_row(writer, "versions", &VectorClock::default())
    }

    fn about(record: &Record) -> Description {
        record.about()
    }

    fn weight(record: &Record) -> usize {
        let texts = record.put.iter().map(|operation| operation.text.as_ref().map_or(0, |text| text.len()) + 128);
        4096 + texts.sum::<usize>()
    }
}

impl DurableState {
    /// Whether the state is empty, apart from the number of changes.
    #[must_use]
    pub(crate) fn is_blank(&self) -> bool {
        let none = VectorClock::default();
        self.entries.is_empty() && self.versions == none && self.forgotten == none
    }

    /// The change number that the board will have after it is cleared. Clearing uses up one number, which no watch
    /// reports. A client that resumes from an earlier number thus learns that it has missed changes.
    #[must_use]
    pub(crate) fn changes_once_forgotten(&self) -> u64 {
        self.changes + u64::from(!self.is_blank())
    }

    /// The highest clock of any known operation.
    #[must_use]
    pub(crate) fn clock(&self) -> u64 {
        let stamps = self.entries.iter().map(|(id, entry)| id.clock.max(entry.stamp.clock));
        stamps.chain(self.versions.iter().map(|(_, clock)| clock)).max().unwrap_or(0)
    }
}

impl VectorClock {
    /// Whether the version vector covers a stamp.
    #[must_use]
    pub fn covers(&self, stamp: Stamp) -> bool {
        self.of(stamp.server) >= stamp.clock
    }

    /// Whether this version vector is at least as high as `other` for every server.
    #[must_use]
    pub fn covers_all(&self, other: &Self) -> bool {
        other.iter().all(|(node, clock)| self.of(node) >= clock)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Operation {
    /// Whether this operation wins against another one on the same entry, on every node and in any order: a delete
    /// beats everything but a later delete, and between writes the higher stamp wins. (Stamps are equal only after a
    /// state loss; the text then breaks the tie, so that all nodes agree.)
    #[must_use]
    pub(crate) fn beats(&self, other: &Self) -> bool {
        mutant!(LastArrivalWins => return true);
        mutant!(StampsBeatDeletes => return self.stamp > other.stamp);
        (self.text.is_none(), self.stamp, &self.text) > (other.text.is_none(), other.stamp, &other.text)
    }
}
