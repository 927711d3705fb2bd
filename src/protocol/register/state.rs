//! The durable state of the registers: for each the value with the highest timestamp.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
pub use synod_api::register::Timestamp;

use crate::description::Description;
use crate::recovery::state::Part;
use crate::registry::state::{Field, Persistent, Table, Writer};
use crate::types::Value;

/// A value with its timestamp.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Timestamped {
    /// The timestamp.
    pub timestamp: Timestamp,
    /// The value.
    pub value: Value,
}

/// A register has a new value.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Record {
    /// The register.
    pub name: Arc<str>,
    /// The value, with its timestamp.
    pub held: Timestamped,
}

/// A node's copies of all registers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct DurableState {
    /// By name; a register that was never written is missing.
    pub registers: BTreeMap<Arc<str>, Timestamped>,
}

/// A row for each register; a timestamp is stored as `7.8000`.
const TABLE: Table = Table {
    name: "register",
    columns: &["name", "timestamp", "value"],
    keys: 1,
    part: Part::Register,
    is_copy: false,
    sql: "CREATE TABLE register (
        name TEXT PRIMARY KEY, timestamp TEXT NOT NULL, value TEXT NOT NULL, crc INTEGER NOT NULL
    ) WITHOUT ROWID",
};

impl Persistent for DurableState {
    type Record = Record;
    const TABLES: &'static [Table] = &[TABLE];

    fn apply(&mut self, record: &Record) {
        self.registers.insert(record.name.clone(), record.held.clone());
    }

    fn write<W: Writer>(Record { name, held }: &Record, writer: &mut W) -> Result<(), W::Error> {
        let timestamp = held.timestamp.to_string();
        writer.put(TABLE.name, &[Field::Text(name), Field::Text(&timestamp), Field::Text(held.value.as_str())])
    }

    fn read(&mut self, _: &str, table: &str, row: &[Field<'_>]) -> Option<()> {
        let (&[Field::Text(name), Field::Text(timestamp), Field::Text(value)], "register") = (row, table) else {
            return None;
        };
        let held = Timestamped { timestamp: timestamp.parse().ok()?, value: Value::new(value) };
        self.registers.insert(name.into(), held);
        Some(())
    }

    fn about(record: &Record) -> Description {
        record.about()
    }

    fn weight(record: &Record) -> usize {
        record.held.value.as_str().len()
    }
}
