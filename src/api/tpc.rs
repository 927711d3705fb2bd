//! The methods of accounts and transfers.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::method::{Options, method, methods};
use crate::types::NodeId;
use crate::types::encoding::as_numbered;

methods! {
    /// The methods of accounts and transfers.
    TpcMethods: Open, Balance, Accounts, Transfer, Ended, Status, LostAccounts, Resolve
}

method! {
    /// Opens an account on this node, with a balance from 0 to 1000000000000. Returns the balance.
    writes "tpc.open" as Open(account: String, balance: u64) -> u64 as "int"
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Moves money atomically between two accounts, on the same node or on different nodes. The called node is the
    /// coordinator. Returns id, and silent: the nodes that did not acknowledge the commit in time. Options: deadline_ms
    /// (int, default 5000). Fault 160: aborted, nothing was moved.
    writes "tpc.transfer" as Transfer(amount: u64, from: String, from_node: NodeId, to: String, to_node: NodeId;
        options: TransferOptions) -> Done
    where uses(Leaderless), batch(Alone), runs(Bounded), result(Whole)
}

/// The last argument of `tpc.transfer`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TransferOptions {
    /// The request's deadline, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
}

impl Options for TransferOptions {}

method! {
    /// Returns the balance of an account on this node. Transfers that are still in doubt are not included.
    reads "tpc.balance" as Balance(account: String) -> i64 as "int"
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Returns all accounts on this node: a struct of balances by account name.
    reads "tpc.accounts" as Accounts() -> BTreeMap<Arc<str>, i64>
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Returns a transaction's outcome as known to this node: 'committed', 'aborted', 'undecided' or 'unknown'. The
    /// coordinator (the node at the end of the ID) is authoritative.
    reads "tpc.outcome" as Ended(id: String) -> Outcome as "string"
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Returns the transactions that are waiting for other nodes: structs of id, waits_for (a node), ms (time waited)
    /// and why.
    reads "tpc.status" as Status() -> [Pending]
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Returns the accounts that this node lost to a wipe, a rollback or corruption. If state_lost is true, it lost all
    /// that it held then. accounts has the last known, possibly stale balances of those that were still on disk, until
    /// they are opened again.
    reads "tpc.lost" as LostAccounts() -> Lost
    where uses(Leaderless), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Unlocks this node's accounts in a transaction whose coordinator has lost its state or was removed. Applies the
    /// changes if commit is true, and otherwise discards them. Make the same choice on every participant, or money is
    /// created or destroyed. Returns commit.
    writes "tpc.resolve" as Resolve(id: String, commit: bool) -> bool as "boolean"
    where uses(Leaderless), batch(Alone), runs(Bounded), result(Whole)
}

/// A transaction's permanent ID: its coordinator and that node's sequence number. Formatted as `3.8000`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransactionId {
    /// The node that the client called.
    pub coordinator: NodeId,
    /// The sequence number, from 1; the coordinator never reuses it.
    pub counter: u64,
}

as_numbered!(TransactionId { counter, coordinator }, "a transaction ID: expected counter.node, such as 3.8000");

/// The result of a committed transaction.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Done {
    /// The transaction's ID.
    pub id: TransactionId,
    /// The participants that did not acknowledge the commit in time; it is resent until they do.
    pub silent: Vec<NodeId>,
}

/// A transaction's outcome, as far as a node knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The transaction is permanently committed.
    Committed,
    /// The transaction moved nothing, and never will.
    Aborted,
    /// The transaction is undecided, or this node does not know the decision yet.
    Undecided,
    /// This node has no record of the transaction. Its coordinator, if that is another node, may have one.
    Unknown,
}

/// A blocked transaction, and the node that it waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "described with `tpc.status`")]
pub struct Pending {
    pub id: TransactionId,
    pub waits_for: NodeId,
    pub ms: u64,
    pub why: String,
}

/// The result of `tpc.lost`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Lost {
    /// Whether the node is known to have lost its state, and with it every account that it held then.
    pub state_lost: bool,
    /// The last known balance of each lost account whose row was still on disk. An account is removed from this map
    /// when it is opened again.
    pub accounts: BTreeMap<Arc<str>, i64>,
}
