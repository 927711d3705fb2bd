//! Recovery from state loss: lost accounts, new transaction IDs and orphaned transactions. [`super`] has the rules.

use std::collections::BTreeMap;
use std::sync::Arc;

use log::warn;
pub(super) use synod_api::tpc::Lost;

use super::state::{DurableState, MAX_ENDED};
use super::{Message, Outcome, Tpc, TransactionId};
use crate::Out;
use crate::recovery::state::BootId;
use crate::registry::Registered;
use crate::registry::state::{Change, Rows};
use crate::types::NodeId;

/// The size of each incarnation's range of transaction numbers.
const IDS_PER_INCARNATION: u64 = 1 << 40;

/// The losses that these rows record.
pub(super) fn lost_in(rows: &Rows) -> Lost {
    let accounts = rows.iter().filter_map(|(key, text)| Some((key.strip_prefix("lost/")?.into(), text.parse().ok()?)));
    let mut lost = Lost::default();
    (lost.state_lost, lost.accounts) = (rows.contains_key("lost"), accounts.collect());
    lost
}

impl Tpc {
    /// The accounts that this node has lost.
    pub const fn lost(&self) -> &Lost {
        &self.lost
    }

    /// When a forced recovery replaces the incarnation `old` with `new`, returns the record that keeps intact accounts
    /// open. Returns `None` if there are no rows, or if the rows were already stale.
    pub(crate) fn carry_over(rows: &Rows, old: u64, new: u64) -> Option<crate::Record> {
        let is_intact = !rows.is_empty() && !BootId::has_lost_all_between(DurableState::of(rows)?.incarnation, old);
        let rows = [("incarnation".into(), Some(new.to_string().into()))].into();
        is_intact.then(|| Self::to_save(Change { protocol: super::NAME, rows }))
    }

    /// Closes all accounts, records their stale balances as lost, and begins a new range of IDs. Commit records and
    /// other coordinators' decisions are kept, because they remain true and may be the only copies.
    pub(super) fn close_accounts(&mut self, incarnation: u64) {
        let DurableState { accounts, prepared, committed, ended, .. } = std::mem::take(&mut self.durable);
        self.durable = DurableState { committed, ended, incarnation, ..DurableState::default() };
        self.last_sequence = sequence_base(&self.durable);
        self.durable.reserved = self.last_sequence;
        if !accounts.is_empty() {
            warn!("state loss closed {} of this node's accounts; tpc.lost lists them", accounts.len());
        }
        for (account, balance) in accounts {
            self.remove_row(format!("account/{account}"));
            self.put_row(format!("lost/{account}"), &balance);
            self.lost.accounts.insert(account, balance);
        }
        prepared.keys().for_each(|id| self.remove_row(format!("prepared/{id}")));
        self.outcome_lost.clear();
        // Clears the records of this node's own ended transactions, because it may have reused their IDs before it
        // detected the rollback.
        self.clear_ended(self.id);
        self.remove_row("opened");
        self.remove_row("reserved");
        self.mark_lost();
    }

    pub(super) fn mark_lost(&mut self) {
        (self.lost.state_lost, self.started_empty) = (true, false);
        let incarnation = self.durable.incarnation;
        self.put_row("incarnation", &incarnation);
        self.put_row("lost", &true);
    }

    pub(super) fn clear_lost(&mut self, account: &str) {
        if self.lost.accounts.remove(account).is_some() {
            self.remove_row(format!("lost/{account}"));
        }
    }

    /// Clears the records of the ended transactions that a newly added member's ID has coordinated. After a forced
    /// recovery, the new member may use lower transaction numbers than an earlier node with the same ID. Its Prepares
    /// would then be mistaken for late ones.
    pub(super) fn on_member_added(&mut self, node: NodeId, out: &mut Out) {
        let full = self.durable.ended.get(&node).filter(|ended| node != self.id && ended.len() >= MAX_ENDED);
        if full.and_then(BTreeMap::first_key_value).is_some_and(|(&oldest, _)| oldest > IDS_PER_INCARNATION) {
            self.clear_ended(node);
            out.save(self.take_deferred());
        }
    }

    /// Coordinator: whether this node issued the ID before it lost its state. For such an ID, a missing commit record
    /// does not imply an abort.
    pub(super) const fn is_from_lost_history(&self, id: TransactionId) -> bool {
        id.counter <= sequence_base(&self.durable) || id.counter > self.last_sequence
    }

    /// Participant: whether the transaction is in doubt, and its coordinator cannot be expected to end it.
    pub(super) fn is_orphaned(&self, id: TransactionId) -> bool {
        let is_gone = if id.coordinator == self.id {
            self.is_from_lost_history(id) && !self.voting.contains_key(&id) && !self.durable.committed.contains_key(&id)
        } else {
            self.outcome_lost.contains(&id) || !self.members.contains(id.coordinator)
        };
        is_gone && self.durable.prepared.contains_key(&id)
    }

    /// Handles an inquiry about another node's transaction. Only the coordinator may presume abort.
    pub(super) fn on_orphan_inquiry(&mut self, from: NodeId, id: TransactionId, out: &mut Out) {
        match self.outcome(id) {
            Outcome::Committed => out.send(from, Message::Commit { id }),
            Outcome::Aborted => out.send(from, Message::Abort { id }),
            Outcome::Undecided if from == id.coordinator => _ = self.outcome_lost.insert(id),
            Outcome::Undecided | Outcome::Unknown => out.ignore(from, "this node does not know the outcome either"),
        }
    }

    /// Applies or discards an orphan's changes on an operator's request, without recording an outcome.
    pub fn resolve(&mut self, id: TransactionId, commits: bool, out: &mut Out) -> Result<(), &'static str> {
        if !self.is_orphaned(id) {
            return Err("its coordinator is a member and may still know the outcome; start or remove the coordinator");
        }
        self.outcome_lost.remove(&id);
        self.deferred.extend(self.durable.resolve(id, commits).rows);
        out.save(self.take_deferred());
        Ok(())
    }

    fn clear_ended(&mut self, coordinator: NodeId) {
        for counter in self.durable.ended.remove(&coordinator).unwrap_or_default().into_keys() {
            self.remove_row(format!("ended/{}", TransactionId { coordinator, counter }));
        }
    }

    fn put_row(&mut self, key: impl Into<Arc<str>>, value: &impl ToString) {
        self.deferred.insert(key.into(), Some(value.to_string().into()));
    }

    fn remove_row(&mut self, key: impl Into<Arc<str>>) {
        self.deferred.insert(key.into(), None);
    }
}

/// The number above which this incarnation's transaction numbers start.
///
/// The incarnation's count of state losses selects a range of numbers. That count can repeat after a forced recovery,
/// so the incarnation's random bits also select an offset in the lower half of the range. A stored reservation below
/// the offset comes from release 0.2.0, which used no offset.
pub(super) const fn sequence_base(durable: &DurableState) -> u64 {
    let range = (durable.incarnation >> 32) * IDS_PER_INCARNATION;
    let first = range + ((durable.incarnation & 0xff_ffff) << 15);
    if range < durable.reserved && durable.reserved < first { range } else { first }
}
