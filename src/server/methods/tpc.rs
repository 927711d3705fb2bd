//! Accounts and transfers.

use std::collections::BTreeMap;
use std::sync::Arc;

use synod_api::faults::{ABORTED, BAD_OPTION, NOT_FOUND, RESTARTED};
use synod_api::tpc::{
    Accounts, Balance, Done, Ended, Lost, LostAccounts, Open, Outcome, Pending, Resolve, Status, TransactionId,
    Transfer,
};
use synod_protocol::tpc::{Ask, Failure, Tpc};
use synod_xmlrpc::Fault;

use super::plan::{Caller, Method, NodeInfo, Plan, deadline, disk_full};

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

impl Method for Transfer {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Done>, Fault> {
        let (me, amount) = (node_info.id, i64::try_from(self.amount).unwrap_or(i64::MAX));
        let mut ask = Ask::default();
        for (node, account, change) in [(self.from_node, self.from, -amount), (self.to_node, self.to, amount)] {
            *ask.0.entry(node).or_default().entry(account.into()).or_default() += change;
        }
        Ok(Plan::ask_protocol::<Tpc>(node_info, ask.into(), deadline(self.options.deadline_ms)?, move |ended| {
            ended.unwrap_or(Err(Failure::Unknown)).map_err(|failure| match failure {
                Failure::NoRoom => disk_full(me, "nothing was moved"),
                Failure::Unknown => RESTARTED.fault(failure.to_string()),
                failure => ABORTED.fault(failure.to_string()),
            })
        }))
    }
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
            let loss = match tpc.lost().accounts.get(of.account.as_str()) {
                Some(balance) => format!(": it was lost with the node's state; its last known balance is {balance}"),
                None if tpc.lost().state_lost => "; any account from before the node's state loss is lost".to_owned(),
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
    LostAccounts -> Lost: |_, tpc| Ok(tpc.lost().clone());
    Status -> Vec<Pending>: |_, tpc| Ok(tpc.pending());
}

fn no_tpc() -> Fault {
    NOT_FOUND.fault("this node has no accounts")
}
