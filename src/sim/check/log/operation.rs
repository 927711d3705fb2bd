//! The operations of simulated clients, as commands and as history operations.

use synod_history::Op;
use synod_protocol::service::command::{Action, Command, Fence, Lease, RequestKey};
use synod_protocol::service::kv::history::HistoryChange;
use synod_protocol::service::kv::limits::KvLimitsChange;
use synod_protocol::service::locks::Share;
use synod_protocol::service::txn::{Operation, Txn};
use synod_protocol::types::NodeId;

use super::clients::sessions::Bound;
use super::transactions::Transfer;

/// The number of the lock that is a queue.
pub(crate) const QUEUE: u64 = 13;

/// What a client wants to do.
#[derive(Debug, Clone)]
pub(super) enum ClientOperation {
    Put { key: u64, value: u64, token: Option<u64> },
    Cas { key: u64, version: u64, value: u64 },
    Delete { key: u64 },
    Get { key: u64 },
    Transfer(Transfer),
    Limit { keys: u64 },
    Keep { history_bytes: u64, compact: Option<u64> },
    Acquire { lock: u64, ttl_ms: u64, wait_ms: u64 },
    Renew { lock: u64 },
    Release { lock: u64, token: Option<u64> },
    Take { lock: u64, ttl_ms: u64, wait_ms: u64, share: Share },
    Enqueue { value: u64 },
    Acknowledge { token: u64 },
    Bound(Bound),
}

impl ClientOperation {
    /// The command with this request id; `None` for a read.
    pub(super) fn command(&self, owner: &str, request: Option<RequestKey<'_>>, node: NodeId) -> Option<Vec<u8>> {
        if let Self::Transfer(transfer) = self {
            return Some(transfer.command(request, node));
        }
        let (name, value) = self.texts();
        let (name, value) = (name.as_str(), value.as_str());
        let action = match *self {
            Self::Get { .. } | Self::Transfer(_) => return None,
            Self::Put { token, .. } => {
                Action::KvPut { key: name, value, fence: token.map(|token| Fence { token, lock: None }) }
            }
            Self::Cas { version, .. } => Action::KvCas { key: name, version, value, fence: None },
            Self::Delete { .. } => Action::KvDelete { key: name, fence: None },
            Self::Limit { keys } => {
                Action::KvLimit { change: KvLimitsChange { keys: Some(keys), ..KvLimitsChange::default() } }
            }
            Self::Keep { history_bytes, compact } => {
                let history = HistoryChange { history_bytes: Some(history_bytes), history_ms: None, compact };
                Action::KvHistory { limits: KvLimitsChange::default(), history }
            }
            Self::Acquire { ttl_ms, wait_ms, .. } => Action::LockAcquire { name, owner, ttl_ms, wait_ms },
            Self::Renew { .. } => Action::LockRenew { name, owner, token: None, ttl_ms: None },
            Self::Release { token, .. } => Action::LockRelease { name, owner, token },
            Self::Take { ttl_ms, wait_ms, share, .. } => {
                Action::LockShare { name, owner, wait_ms, lease: Lease::Time(ttl_ms), share }
            }
            Self::Enqueue { .. } => Action::QueuePut { name, value, fence: None },
            Self::Acknowledge { token } => Action::QueueAck { name, token },
            Self::Bound(ref bound) => bound.action(name, owner)?,
        };
        let encode = |action: Action<'_>| Command { request, time_ms: 0, author: node.number(), action }.encode();
        if matches!(self, Self::Bound(bound) if bound.is_txn()) {
            let txn = Txn { then: vec![Operation::Write(action)], ..Txn::default() };
            return Some(encode(txn.action(&txn.encode(), None)));
        }
        Some(encode(action))
    }

    /// The key and the value that it writes.
    fn texts(&self) -> (String, String) {
        match *self {
            Self::Put { key, value, .. } | Self::Cas { key, value, .. } => (key_name(key), value_text(value)),
            Self::Delete { key } | Self::Get { key } => (key_name(key), String::new()),
            Self::Limit { .. } | Self::Keep { .. } | Self::Transfer(_) => Default::default(),
            Self::Bound(ref bound) => (bound.name(), String::new()),
            Self::Acquire { lock, .. }
            | Self::Renew { lock }
            | Self::Release { lock, .. }
            | Self::Take { lock, .. } => (lock_name(lock), String::new()),
            Self::Enqueue { value } => (lock_name(QUEUE), value_text(value)),
            Self::Acknowledge { .. } => (lock_name(QUEUE), String::new()),
        }
    }

    /// The operation for the history. A limit has none, because a refused write has no effect. Locks have none, because the
    /// replay of the log checks them more strictly.
    pub(super) fn op(&self) -> Option<Op> {
        Some(match *self {
            Self::Put { key, value, .. } => Op::Put { key: key_name(key), value: value_text(value) },
            Self::Cas { key, version, value } => Op::Cas { key: key_name(key), version, value: value_text(value) },
            Self::Transfer(ref transfer) => transfer.op(),
            Self::Delete { key } => Op::Remove { key: key_name(key) },
            Self::Get { key } => Op::Get { key: key_name(key) },
            Self::Limit { .. }
            | Self::Keep { .. }
            | Self::Acquire { .. }
            | Self::Renew { .. }
            | Self::Release { .. }
            | Self::Take { .. }
            | Self::Enqueue { .. }
            | Self::Acknowledge { .. }
            | Self::Bound(_) => return None,
        })
    }
}

pub(super) fn key_name(key: u64) -> String {
    format!("k{key}")
}

pub(super) fn value_text(value: u64) -> String {
    format!("v{value}")
}

pub(crate) fn lock_name(lock: u64) -> String {
    format!("l{lock}")
}
