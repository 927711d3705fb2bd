//! The persistent state of the overlays: a node's copies of keys, whether it has left the ring, and its reserved
//! sequence numbers.
//!
//! `sqlite3 data/8000/node.db 'select * from overlay'` shows the keys. The store drops a corrupt copy, so the node
//! never serves a wrong value; in the hash table, the other replicas restore it.

use std::collections::BTreeMap;

use super::counter::floor_after_loss;
use super::items::Items;
use super::record::{Namespace, Record};
use super::{Item, Key, Stamp, Version};
use crate::description::Description;
use crate::recovery::state::Part;
use crate::registry::state::{Field, Persistent, Table, Writer};
use crate::types::{NodeId, Value};

/// The durable state of a node's overlays.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct DurableState {
    /// The copies of the hash table.
    pub dht: Items,
    /// The keys set on this node, for flooding.
    pub flood: Items,
    /// The keys set on this node, for the index.
    pub index: Items,
    /// The index's entries.
    pub directory: Items,
    /// Whether the node left the ring.
    pub left: bool,
    /// For each namespace, the last sequence number that may have been used.
    pub reserved: BTreeMap<Namespace, u64>,
}

impl DurableState {
    /// The last number that may have been used.
    #[must_use]
    pub(crate) fn reserved(&self, shelf: Namespace) -> u64 {
        self.reserved.get(&shelf).copied().unwrap_or(0)
    }

    /// The highest number known to be used: reserved, or in the stamp of a stored version.
    fn highest_used(&self, shelf: Namespace) -> u64 {
        self.reserved(shelf).max(self.items(shelf).highest())
    }

    pub(crate) const fn items(&self, shelf: Namespace) -> &Items {
        match shelf {
            Namespace::Dht => &self.dht,
            Namespace::Flood => &self.flood,
            Namespace::Index => &self.index,
            Namespace::Directory => &self.directory,
        }
    }

    const fn items_mut(&mut self, shelf: Namespace) -> &mut Items {
        match shelf {
            Namespace::Dht => &mut self.dht,
            Namespace::Flood => &mut self.flood,
            Namespace::Index => &mut self.index,
            Namespace::Directory => &mut self.directory,
        }
    }
}

/// A row for each key of each namespace.
const KEYS: Table = Table {
    name: "overlay",
    columns: &["shelf", "key", "counter", "node", "value"],
    keys: 2,
    part: Part::Overlay,
    is_copy: true,
    sql: "CREATE TABLE overlay (
        shelf TEXT NOT NULL, key TEXT NOT NULL, counter INTEGER NOT NULL, node INTEGER NOT NULL, value TEXT,
        crc INTEGER NOT NULL, PRIMARY KEY (shelf, key)
    ) WITHOUT ROWID",
};

/// A row if the node left the ring.
const LEFT: Table = Table {
    name: "overlay_left",
    columns: &["only"],
    keys: 1,
    part: Part::Overlay,
    is_copy: false,
    sql: "CREATE TABLE overlay_left (only INTEGER PRIMARY KEY, crc INTEGER NOT NULL)",
};

/// The last sequence number that may have been used, for each namespace.
const RESERVED: Table = Table {
    name: "overlay_reserved",
    columns: &["shelf", "upto"],
    keys: 1,
    part: Part::Overlay,
    is_copy: false,
    sql: "CREATE TABLE overlay_reserved (
        shelf TEXT PRIMARY KEY, upto INTEGER NOT NULL, crc INTEGER NOT NULL
    ) WITHOUT ROWID",
};

/// Converts a number to a database field. The protocol keeps numbers far below the limit of signed integers.
fn to_int(number: u64) -> Field<'static> {
    Field::Int(i64::try_from(number).unwrap_or(i64::MAX))
}

impl Persistent for DurableState {
    type Record = Record;
    const TABLES: &'static [Table] = &[KEYS, LEFT, RESERVED];

    fn apply(&mut self, record: &Record) {
        match record {
            Record::Hold { shelf, item } => self.items_mut(*shelf).put(item.clone()),
            Record::Release { shelf, key } => self.items_mut(*shelf).forget(key),
            Record::Membership { joined } => self.left = !joined,
            Record::Reserve { shelf, upto } => _ = self.reserved.insert(*shelf, *upto),
        }
    }

    fn write<W: Writer>(record: &Record, writer: &mut W) -> Result<(), W::Error> {
        match record {
            Record::Hold { shelf, item: Item { key, version: Version { stamp, value } } } => {
                let value = value.as_ref().map_or(Field::Null, |value| Field::Text(value.as_str()));
                let key = [Field::Text(shelf.name()), Field::Text(key.as_str())];
                writer
                    .put(KEYS.name, &[key[0], key[1], to_int(stamp.counter), to_int(stamp.node.number().into()), value])
            }
            Record::Release { shelf, key } => {
                writer.remove(KEYS.name, &[Field::Text(shelf.name()), Field::Text(key.as_str())])
            }
            Record::Reserve { shelf, upto } => writer.put(RESERVED.name, &[Field::Text(shelf.name()), to_int(*upto)]),
            Record::Membership { joined: true } => writer.clear(LEFT.name),
            Record::Membership { joined: false } => writer.put(LEFT.name, &[Field::Int(1)]),
        }
    }

    fn read(&mut self, _: &str, table: &str, row: &[Field<'_>]) -> Option<()> {
        let known = |name: &str| Namespace::ALL.iter().find(|(_, known)| *known == name).map(|(shelf, _)| *shelf);
        self.apply(&match (table, row) {
            ("overlay", &[Field::Text(shelf), Field::Text(key), Field::Int(counter), Field::Int(node), value]) => {
                let value = match value {
                    Field::Null => None,
                    Field::Text(value) => Some(Value::new(value)),
                    Field::Int(_) => return None,
                };
                let node = NodeId::new(u32::try_from(node).ok()?)?;
                let version = Version { stamp: Stamp { counter: u64::try_from(counter).ok()?, node }, value };
                Record::Hold { shelf: known(shelf)?, item: Item { key: Key::new(key)?, version } }
            }
            ("overlay_left", _) => Record::Membership { joined: false },
            ("overlay_reserved", &[Field::Text(shelf), Field::Int(upto)]) => {
                Record::Reserve { shelf: known(shelf)?, upto: u64::try_from(upto).ok()? }
            }
            _ => return None,
        });
        Some(())
    }

    /// Advances the reservations as a recovery does, so that no sequence number is reused.
    fn give_up(&self, losses: u64) -> Vec<Record> {
        let reserve = |(shelf, _)| Record::Reserve { shelf, upto: floor_after_loss(self.highest_used(shelf), losses) };
        Namespace::ALL.map(reserve).into()
    }

    /// Restores only the reserved sequence numbers from `old`. The keys need no restoring, because a stale copy is
    /// equivalent to a missing one.
    fn put_back(&mut self, old: &Self) {
        self.reserved.clone_from(&old.reserved);
    }

    fn about(record: &Record) -> Description {
        record.about()
    }

    fn weight(record: &Record) -> usize {
        match record {
            Record::Hold { item, .. } => item.version.bytes(),
            _ => 0,
        }
    }
}
