//! The invariants over the durable state of all nodes.

use std::collections::BTreeMap;

use super::TransactionId;
use super::state::DurableState;
use crate::types::NodeId;

/// Checks the durable state of all nodes at one instant. `known` accumulates the outcomes across calls.
///
/// # Errors
/// A transaction was committed at one node and aborted at another, now or earlier; a balance is negative; or the total
/// differs from the sum of the opening balances, counting changes that are committed elsewhere as applied.
pub fn check(nodes: &BTreeMap<NodeId, DurableState>, known: &mut BTreeMap<TransactionId, bool>) -> Result<(), String> {
    for (&node, durable) in nodes {
        let ended = durable.ended.iter().flat_map(|(&coordinator, ended)| {
            ended.iter().map(move |(&counter, &commits)| (TransactionId { coordinator, counter }, commits))
        });
        for (id, commits) in ended.chain(durable.committed.keys().map(|&id| (id, true))) {
            if *known.entry(id).or_insert(commits) != commits {
                return Err(format!("{id} is committed on one node and aborted on another, one of them {node}"));
            }
        }
        if let Some((account, balance)) = durable.accounts.iter().find(|(_, balance)| **balance < 0) {
            return Err(format!("account {account} on {node} has balance {balance}"));
        }
    }
    let opened: i64 = nodes.values().map(|durable| durable.opened).sum();
    let held: i64 = nodes.values().flat_map(|durable| durable.accounts.values()).sum();
    let prepared = nodes.values().flat_map(|durable| &durable.prepared).filter(|(id, _)| known.get(id) == Some(&true));
    let moving: i64 = prepared.flat_map(|(_, changes)| changes.values()).sum();
    let total = held + moving;
    if total == opened {
        Ok(())
    } else {
        Err(format!("with all committed changes, the accounts add up to {total} instead of {opened}"))
    }
}
