//! The methods of accounts and transfers.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

pub use super::loss::Lost;
use super::{Ask, Done, Failure, Tpc, TransactionId};
pub use super::{Outcome, Pending};
use crate::faults::{ABORTED, BAD_OPTION, NOT_FOUND, RESTARTED};
use crate::method::{Caller, Method, NodeInfo, Options, Plan, deadline, disk_full, method, methods};
use crate::registry::methods::Callable;
use crate::types::NodeId;

methods! {
    /// The methods of accounts and transfers.
    TpcMethods for NodeInfo: Open, Balance, Accounts, Transfer, Ended, Status, LostAccounts, Resolve
}

impl Callable for Tpc {
    type Methods = TpcMethods;
}

method! {
    /// Opens an account on this node, with a balance from 0 to 1000000000000. Returns the balance.
    writes "tpc.open" as Open(account: String, balance: u64) -> u64 as "int"
}

impl Method for Open {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<u64>, Fault> {
        Ok(Plan::act(node_info.id, move |host, out| {
            let tpc = host.protocol_mut::<Tpc>().ok_or_else(no_tpc)?;
            let opened = tpc.open(&self.account, i64::try_from(self.balance).unwrap_or(-1), out);
            opened.map(|()| self.balance).map_err(|why| BAD_OPTION.fault(format!("{why}; nothing was opened")))
        }))
    }
}

method! {
    /// Moves money atomically between two accounts, on the same node or on different nodes. The called node is the
    /// coordinator. Returns id, and silent: the nodes that did not acknowledge the commit in time. Options: deadline_ms
    /// (int, default 5000). Fault 160: aborted, nothing was moved.
    writes "tpc.transfer" as Transfer(amount: u64, from: String, from_node: NodeId, to: String, to_node: NodeId;
        options: TransferOptions) -> Done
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

impl Method for Transfer {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Done>, Fault> {
        let (me, amount) = (node_info.id, i64::try_from(self.amount).unwrap_or(i64::MAX));
        let mut ask = Ask::default();
        for (node, account, change) in [(self.from_node, self.from, -amount), (self.to_node, self.to, amount)] {
            *ask.0.entry(node).or_default().entry(account.into()).or_default() += change;
        }
        let then = move |done: crate::ask::ClientResult| {
            let ended = done.of::<Tpc>().unwrap_or(Err(Failure::Unknown));
            Plan::Answer(ended.map_err(|failure| match failure {
                Failure::NoRoom => disk_full(me, "nothing was moved"),
                Failure::Unknown => RESTARTED.fault(failure.to_string()),
                failure => ABORTED.fault(failure.to_string()),
            }))
        };
        Ok(Plan::ask(ask.into(), deadline(self.options.deadline_ms)?, then))
    }
}

method! {
    /// Returns the balance of an account on this node. Transfers that are still in doubt are not included.
    reads "tpc.balance" as Balance(account: String) -> i64 as "int"
}

method! {
    /// Returns all accounts on this node: a struct of balances by account name.
    reads "tpc.accounts" as Accounts() -> BTreeMap<Arc<str>, i64>
}

method! {
    /// Returns a transaction's outcome as known to this node: 'committed', 'aborted', 'undecided' or 'unknown'. The
    /// coordinator (the node at the end of the ID) is authoritative.
    reads "tpc.outcome" as Ended(id: String) -> Outcome as "string"
}

method! {
    /// Returns the transactions that are waiting for other nodes: structs of id, waits_for (a node), ms (time waited)
    /// and why.
    reads "tpc.status" as Status() -> [Pending]
}

method! {
    /// Returns the accounts that this node lost to a wipe, a rollback or corruption. If state_lost is true, it lost all
    /// that it held then. accounts has the last known, possibly stale balances of those that were still on disk, until
    /// they are opened again.
    reads "tpc.lost" as LostAccounts() -> Lost
}

method! {
    /// Unlocks this node's accounts in a transaction whose coordinator has lost its state or was removed. Applies the
    /// changes if commit is true, and otherwise discards them. Make the same choice on every participant, or money is
    /// created or destroyed. Returns commit.
    writes "tpc.resolve" as Resolve(id: String, commit: bool) -> bool as "boolean"
}

impl Method for Resolve {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<bool>, Fault> {
        let id: TransactionId = self.id.parse().map_err(|error| BAD_OPTION.fault(format!("{error}")))?;
        Ok(Plan::act(node_info.id, move |host, out| {
            let tpc = host.protocol_mut::<Tpc>().ok_or_else(no_tpc)?;
            if !tpc.durable().prepared.contains_key(&id) {
                return Err(NOT_FOUND.fault(format!("transaction {id} is not in doubt on this node")));
            }
            let resolved = tpc.resolve(id, self.commit, out).map(|()| self.commit);
            resolved.map_err(|why| BAD_OPTION.fault(format!("transaction {id} was not resolved: {why}")))
        }))
    }
}

/// Implements read-only methods on local state.
macro_rules! read_only_methods {
    ($($Method:ident -> $Answer:ty: $look:expr;)+) => {$(
        impl Method for $Method {
            type Node = NodeInfo;

            fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<$Answer>, Fault> {
                let look: fn(Self, &Tpc) -> Result<$Answer, Fault> = $look;
                Ok(Plan::Look(Box::new(move |host| look(self, host.protocol::<Tpc>().ok_or_else(no_tpc)?))))
            }
        }
    )+};
}

read_only_methods! {
    Balance -> i64: |of, tpc| {
        let balance = tpc.durable().accounts.get(of.account.as_str()).copied();
        balance.ok_or_else(|| {
            let loss = match tpc.lost.accounts.get(of.account.as_str()) {
                Some(balance) => format!(": it was lost with the node's state; its last known balance is {balance}"),
                None if tpc.lost.state_lost => "; any account from before the node's state loss is lost".to_owned(),
                None => String::new(),
            };
            NOT_FOUND.fault(format!("no account '{}' on this node{loss}", of.account.escape_debug()))
        })
    };
    Accounts -> BTreeMap<Arc<str>, i64>: |_, tpc| Ok(tpc.durable().accounts.clone());
    Ended -> Outcome: |of, tpc| {
        let id: TransactionId = of.id.parse().map_err(|error| BAD_OPTION.fault(format!("{error}")))?;
        Ok(tpc.outcome(id))
    };
    LostAccounts -> Lost: |_, tpc| Ok(tpc.lost.clone());
    Status -> Vec<Pending>: |_, tpc| Ok(tpc.pending());
}

fn no_tpc() -> Fault {
    NOT_FOUND.fault("this node has no accounts")
}
