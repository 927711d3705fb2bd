//! The persistent state of two-phase commit: a node's accounts, prepared transactions and decisions.
//!
//! Database rows are JSON values by key: `account/A` is 100, `prepared/3.8000` is `{"A":-20}`, `committed/3.8000` is
//! `[8001]`, `ended/2.8000` is `true`. After state loss, `lost` is `true` and `lost/A` is A's last known balance.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::TransactionId;
use crate::registry::state::{Change, Rows};
use crate::types::NodeId;

/// The number of ended transactions retained per coordinator, to recognise late messages and to report outcomes.
pub(super) const MAX_ENDED: usize = 1000;

/// An atomic change to the durable state.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
#[allow(missing_docs, reason = "the variants document their fields")]
pub(crate) enum Record {
    /// An account was opened with this balance.
    Opened { account: Arc<str>, balance: i64 },
    /// Participant: this node votes yes on a transaction, and locks these accounts.
    Prepared { id: TransactionId, changes: BTreeMap<Arc<str>, i64> },
    /// Participant: this node knows the decision, and has applied or discarded the changes.
    Ended { id: TransactionId, commits: bool },
    /// Coordinator: sequence numbers up to this one may have been issued.
    Reserved { counter: u64 },
    /// Coordinator: a transaction commits, and these participants must be notified. Aborts have no record.
    Committed { id: TransactionId, participants: BTreeSet<NodeId> },
    /// Coordinator: a participant has committed too.
    Acknowledged { id: TransactionId, by: NodeId },
}

/// A node's durable state in two-phase commit.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct DurableState {
    /// The balance of each account on this node.
    pub accounts: BTreeMap<Arc<str>, i64>,
    /// The sum of all balances with which accounts were opened.
    pub opened: i64,
    /// Participant: the transactions in doubt, with their local changes.
    pub prepared: BTreeMap<TransactionId, BTreeMap<Arc<str>, i64>>,
    /// Coordinator: the committed transactions, each with the participants that have not acknowledged it.
    pub committed: BTreeMap<TransactionId, BTreeSet<NodeId>>,
    /// By coordinator and sequence number: the ended transactions, and whether each was committed.
    pub ended: BTreeMap<NodeId, BTreeMap<u64, bool>>,
    /// Coordinator: sequence numbers up to this one may have been issued.
    pub reserved: u64,
    /// The node's incarnation when it created this state.
    pub incarnation: u64,
}

/// Collects the rows of a change.
#[derive(Default)]
struct Writer(BTreeMap<Arc<str>, Option<Arc<str>>>);

impl Writer {
    fn put(&mut self, key: impl Into<Arc<str>>, value: &impl Serialize) {
        // Numbers, booleans and maps with string keys always serialise.
        let text = serde_json::to_string(value).unwrap_or_default();
        self.0.insert(key.into(), Some(text.into()));
    }

    fn remove(&mut self, key: String) {
        self.0.insert(key.into(), None);
    }
}

impl DurableState {
    /// Decodes the state from its rows; `None` if one of them is invalid.
    #[must_use]
    pub fn of(rows: &Rows) -> Option<Self> {
        fn read<'a, T: Deserialize<'a>>(text: &'a str) -> Option<T> {
            serde_json::from_str(text).ok()
        }
        let mut durable = Self::default();
        for (key, text) in rows {
            let (kind, name) = key.split_once('/').unwrap_or((key, ""));
            match kind {
                "account" => _ = durable.accounts.insert(name.into(), read(text)?),
                "opened" => durable.opened = read(text)?,
                "prepared" => _ = durable.prepared.insert(name.parse().ok()?, read(text)?),
                "committed" => _ = durable.committed.insert(name.parse().ok()?, read(text)?),
                "ended" => {
                    let id: TransactionId = name.parse().ok()?;
                    durable.ended.entry(id.coordinator).or_default().insert(id.counter, read(text)?);
                }
                "reserved" => durable.reserved = read(text)?,
                "incarnation" => durable.incarnation = read(text)?,
                "lost" => {}
                _ => return None,
            }
        }
        Some(durable)
    }

    /// Applies a record, and returns the rows to save.
    pub(crate) fn apply(&mut self, record: &Record) -> Change {
        let mut rows = Writer::default();
        rows.put("incarnation", &self.incarnation);
        match record {
            Record::Opened { account, balance } => {
                self.opened += balance;
                self.accounts.insert(account.clone(), *balance);
                rows.put("opened", &self.opened);
                rows.put(format!("account/{account}"), balance);
            }
            Record::Prepared { id, changes } => {
                rows.put(format!("prepared/{id}"), changes);
                self.prepared.insert(*id, changes.clone());
            }
            Record::Ended { id, commits } => {
                self.unlock(*id, *commits, &mut rows);
                self.record_ended(*id, *commits, &mut rows);
            }
            Record::Reserved { counter } => {
                rows.put("reserved", counter);
                self.reserved = *counter;
            }
            Record::Committed { id, participants } => {
                rows.put(format!("committed/{id}"), participants);
                self.committed.insert(*id, participants.clone());
            }
            Record::Acknowledged { id, by } => {
                if let Some(silent) = self.committed.get_mut(id) {
                    silent.remove(by);
                    rows.put(format!("committed/{id}"), silent);
                    if silent.is_empty() {
                        self.committed.remove(id);
                        rows.remove(format!("committed/{id}"));
                        self.record_ended(*id, true, &mut rows);
                    }
                }
            }
        }
        Change { protocol: super::NAME, rows: rows.0 }
    }

    /// Like [`Record::Ended`], but records no outcome.
    pub(super) fn resolve(&mut self, id: TransactionId, commits: bool) -> Change {
        let mut rows = Writer::default();
        self.unlock(id, commits, &mut rows);
        Change { protocol: super::NAME, rows: rows.0 }
    }

    fn unlock(&mut self, id: TransactionId, commits: bool, rows: &mut Writer) {
        for (account, change) in self.prepared.remove(&id).filter(|_| commits).unwrap_or_default() {
            let balance = self.accounts.entry(account.clone()).or_default();
            *balance += change;
            rows.put(format!("account/{account}"), balance);
        }
        rows.remove(format!("prepared/{id}"));
    }

    fn record_ended(&mut self, id: TransactionId, commits: bool, rows: &mut Writer) {
        let ended = self.ended.entry(id.coordinator).or_default();
        ended.insert(id.counter, commits);
        rows.put(format!("ended/{id}"), &commits);
        if ended.len() > MAX_ENDED
            && let Some((counter, _)) = ended.pop_first()
        {
            rows.remove(format!("ended/{}", TransactionId { counter, ..id }));
        }
    }

    /// Whether a transaction may have ended on this node. That is so if it is recorded as ended. It is also so if the
    /// records have reached their limit and the transaction is older than all of them, because its record may have been
    /// dropped.
    #[must_use]
    pub fn has_ended(&self, id: TransactionId) -> bool {
        self.ended.get(&id.coordinator).is_some_and(|ended| {
            let oldest = ended.first_key_value().filter(|_| ended.len() >= MAX_ENDED);
            ended.contains_key(&id.counter) || oldest.is_some_and(|(&oldest, _)| id.counter < oldest)
        })
    }
}
