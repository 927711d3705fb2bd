//! Balances that contain every transfer entirely or not at all, although the nodes are read one by one.
//!
//! A transfer counts if some node had it as committed. Every participant had prepared it by then. So a participant that
//! was read later has applied it, or has its changes in doubt, and [`balances`] adds those. A participant that was read
//! earlier may not know it at all. A second reading of all nodes reveals that: see [`is_consistent`].

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Part;
use crate::tpc::TransactionId;
use crate::tpc::state::DurableState;

/// The balances, or their changes, by account.
pub type Balances = BTreeMap<String, i64>;

/// The accounts of all nodes that have responded, by node.
pub type Reading = BTreeMap<u32, Accounts>;

/// A transfer's coordinator and sequence number.
type Transfer = (u32, u64);

/// A node's accounts, and what it knows of recent transfers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accounts {
    /// The balances, without the transfers in doubt.
    pub balances: Balances,
    in_doubt: BTreeMap<Transfer, Balances>,
    committed: BTreeSet<Transfer>,
}

impl Accounts {
    pub(super) fn of(state: &DurableState) -> Self {
        let transfer = |id: &TransactionId| (id.coordinator.number(), id.counter);
        let owned = |balances: &BTreeMap<_, i64>| -> Balances {
            balances.iter().map(|(account, amount): (&std::sync::Arc<str>, _)| (account.to_string(), *amount)).collect()
        };
        let mut committed: BTreeSet<Transfer> = state.committed.keys().map(transfer).collect();
        for (coordinator, ended) in &state.ended {
            let counters = ended.iter().filter(|(_, commits)| **commits);
            committed.extend(counters.map(|(counter, _)| (coordinator.number(), *counter)));
        }
        let in_doubt = state.prepared.iter().map(|(id, changes)| (transfer(id), owned(changes))).collect();
        Self { balances: owned(&state.accounts), in_doubt, committed }
    }

    fn knows(&self, transfer: &Transfer) -> bool {
        self.in_doubt.contains_key(transfer) || self.committed.contains(transfer)
    }
}

fn committed_anywhere(reading: &Reading) -> BTreeSet<Transfer> {
    reading.values().flat_map(|accounts| &accounts.committed).copied().collect()
}

/// Whether every participant of a committed transfer knew it in the `first` reading. The `second` reading must have begun
/// after the first had ended.
#[must_use]
pub fn is_consistent(first: &Reading, second: &Reading) -> bool {
    let committed = committed_anywhere(first);
    first.iter().all(|(node, early)| {
        second.get(node).is_some_and(|late| committed.iter().all(|it| early.knows(it) || !late.knows(it)))
    })
}

/// The balances of a consistent reading. A transfer in doubt that no node has as committed is left out.
#[must_use]
pub fn balances(reading: &Reading) -> Vec<Part> {
    let (committed, mut parts) = (committed_anywhere(reading), Vec::new());
    for (&node, accounts) in reading.iter().filter(|(_, accounts)| !accounts.balances.is_empty()) {
        let mut balances = accounts.balances.clone();
        let pending = accounts.in_doubt.iter().filter(|(transfer, _)| committed.contains(transfer));
        for (account, change) in pending.flat_map(|(_, changes)| changes) {
            balances.entry(account.clone()).and_modify(|balance| *balance = balance.saturating_add(*change));
        }
        parts.push(Part::Balances { node, balances });
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRANSFER: Transfer = (1, 7);

    /// An account of 100 before the transfer (stage 0), with the transfer in doubt (1), or after it (2).
    fn account(stage: u8, change: i64) -> Accounts {
        let of = |amount| Balances::from([("A".to_owned(), amount)]);
        Accounts {
            balances: of(if stage == 2 { 100 + change } else { 100 }),
            in_doubt: (stage == 1).then(|| (TRANSFER, of(change))).into_iter().collect(),
            committed: (stage == 2).then_some(TRANSFER).into_iter().collect(),
        }
    }

    #[test]
    fn a_reading_has_the_whole_transfer_or_none_of_it_or_is_refused() {
        let reading = |payer, payee| Reading::from([(1, account(payer, -30)), (2, account(payee, 30))]);
        for (payer, payee) in (0..3).flat_map(|payer| (0..3).map(move |payee| (payer, payee))) {
            let first = reading(payer, payee);
            let is_torn = [payer, payee] == [0, 2] || [payer, payee] == [2, 0];
            assert_eq!(is_consistent(&first, &reading(payer.max(1), payee.max(1))), !is_torn, "{payer} {payee}");
            let amount = |part| if let Part::Balances { balances, .. } = part { balances["A"] } else { 0 };
            let amounts: Vec<i64> = balances(&first).into_iter().map(amount).collect();
            assert!(is_torn || amounts == if payer.max(payee) == 2 { [70, 130] } else { [100, 100] }, "{amounts:?}");
        }
    }
}
