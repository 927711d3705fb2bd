//! An in-memory store, for tests that need no disk.

use synod_protocol::Record;
use synod_protocol::durable::Durable;

use super::{Decision, Store, StoreError};

/// Keeps the state that results from all records, as long as the process runs.
#[derive(Debug)]
pub struct MemoryStore {
    durable: Durable,
    decisions: Vec<Decision>,
    progress: u64,
}

impl Default for MemoryStore {
    fn default() -> Self {
        Self { durable: Durable::empty(), decisions: Vec::new(), progress: 0 }
    }
}

impl Store for MemoryStore {
    fn load(&mut self) -> Result<Durable, StoreError> {
        Ok(self.durable.clone())
    }

    fn write(&mut self, records: &[Record], at: &str, sync: bool) -> Result<(), StoreError> {
        for record in records {
            let before = self.durable.decided.len();
            self.durable.apply(record);
            match record {
                Record::Archive { .. } if self.durable.decided.len() == before => {}
                Record::Decide { instance, value, .. } | Record::Archive { instance, value, .. } => {
                    let (instance, value) = (instance.clone(), value.clone());
                    self.decisions.push(Decision { instance, value, at: at.to_owned() });
                }
                Record::Restart { .. } | Record::Generation { .. } | Record::Delete { .. } => {
                    self.decisions.retain(|decision| self.durable.instances.contains_key(&decision.instance));
                }
                Record::Promise { .. }
                | Record::Accept { .. }
                | Record::Inherit { .. }
                | Record::Cursor { .. }
                | Record::Retire { .. }
                | Record::Log(_)
                | Record::Recovery(_)
                | Record::Registered(_) => {}
            }
        }
        self.progress += u64::from(sync);
        Ok(())
    }

    fn decisions(&mut self) -> Result<Vec<Decision>, StoreError> {
        Ok(self.decisions.clone())
    }

    fn progress(&self) -> u64 {
        self.progress
    }
}
