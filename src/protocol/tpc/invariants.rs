//! The invariants over the durable state of all nodes.

use std::collections::BTreeMap;

use super::TransactionId;
use super::memory::Memory;
use crate::protocol::types::NodeId;

/// Looks at what the disks of all nodes hold at one moment. `known` keeps how transactions ended, between two looks.
///
/// # Errors
/// A transaction was committed at one node and aborted at another, now or earlier; an account is below 0; or the sum of
/// all money is not what the accounts were opened with, where what is committed elsewhere counts as moved.
pub fn check(nodes: &BTreeMap<NodeId, Memory>, known: &mut BTreeMap<TransactionId, bool>) -> Result<(), String> {
    for (&node, memory) in nodes {
        let ended = memory.ended.iter().flat_map(|(&coordinator, ended)| {
            ended.iter().map(move |(&counter, &commits)| (TransactionId { coordinator, counter }, commits))
        });
        for (id, commits) in ended.chain(memory.committed.keys().map(|&id| (id, true))) {
            if *known.entry(id).or_insert(commits) != commits {
                return Err(format!("{id} is committed at one node and aborted at another, one of them {node}"));
            }
        }
        if let Some((account, balance)) = memory.accounts.iter().find(|(_, balance)| **balance < 0) {
            return Err(format!("account {account} of {node} holds {balance}"));
        }
    }
    let opened: i64 = nodes.values().map(|memory| memory.opened).sum();
    let held: i64 = nodes.values().flat_map(|memory| memory.accounts.values()).sum();
    let prepared = nodes.values().flat_map(|memory| &memory.prepared).filter(|(id, _)| known.get(id) == Some(&true));
    let moving: i64 = prepared.flat_map(|(_, changes)| changes.values()).sum();
    let total = held + moving;
    if total == opened {
        Ok(())
    } else {
        Err(format!("with all committed changes, the accounts add up to {total} instead of {opened}"))
    }
}
