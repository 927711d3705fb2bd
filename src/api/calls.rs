//! The options and results that the methods of the replicated log share.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::{Fault, any_u64, string_or_u64};

use crate::acl::{Concerns as _, Object, Space, Use};
use crate::locks::LockAnswer;
use crate::method::Options;
use crate::method::limits::{Checker, Unit};
use crate::txn::TxnAnswer;
use crate::types::Value;

/// The options of a write.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WriteOptions {
    /// A request ID, `client/sequence`, so that a retried call is applied only once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// A fencing token: the write is refused if its grant has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
    /// The lock that the token must hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock: Option<String>,
    /// Further fences besides `token`: the write is refused unless all of them hold.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fences: Vec<FenceRow>,
    /// The session to which the key or lock is bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<u64>,
    /// The key's TTL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// Whether an existing key keeps its TTL or session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_ttl: Option<bool>,
    /// The call's deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
}

/// A fencing token, with the lock that it must hold.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FenceRow {
    /// The lock.
    pub lock: String,
    /// The token of the grant.
    pub token: u64,
}

impl Options for WriteOptions {
    fn check(&self, checker: Checker) -> Result<(), Fault> {
        checker.size("fences", self.fences.len(), Unit::Elements)?;
        self.fences.iter().try_for_each(|fence| checker.size("lock", fence.lock.len(), Unit::Bytes))?;
        checker.strings(&[("request", &self.request), ("lock", &self.lock)])
    }

    /// For access control, a write with a fencing token counts as a read of the lock, because its result reveals
    /// whether the token still holds the lock.
    fn objects(&self) -> Vec<Object<'_>> {
        let locks = self.lock.iter().chain(self.fences.iter().map(|fence| &fence.lock));
        locks.flat_map(|lock| lock.objects(Space::Lock, Use::Read)).collect()
    }
}

/// The options of a read.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReadOptions {
    /// The consistency level.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<Consistency>,
    /// For a local read: the maximum staleness. If the state may be older, the node contacts the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_behind_ms: Option<u32>,
    /// The call's deadline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// For a list: start after this key or ID.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "string_or_u64")]
    pub after: Option<String>,
    /// For a list or a file: the revision of an earlier page, whose state is read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<u64>,
    /// For a list: the maximum number of rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// For the board's list: return the last posts instead of the first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest: Option<bool>,
    /// Whether the values in the response may hold `<i8>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub i8: Option<bool>,
}

impl Options for ReadOptions {
    fn check(&self, checker: Checker) -> Result<(), Fault> {
        checker.strings(&[("after", &self.after)])
    }

    fn i8(&self) -> Option<bool> {
        self.i8
    }
}

/// The consistency level of a read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// The read sees every write that was acknowledged before it began.
    #[default]
    Linearizable,
    /// The read sees this node's applied state, which may be stale.
    Local,
}

/// The staleness of a local read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freshness {
    /// The last revision that this node has applied.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub applied: Option<u64>,
    /// The number of entries in this node's log that it has not applied yet.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub behind: Option<u64>,
    /// An upper bound on the staleness; only if the read had the option `max_behind_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub behind_ms: Option<u64>,
}

/// The result of any write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum AnyWrote {
    /// The result of `lock.acquire` and `lock.renew`.
    Lock(LockAnswer),
    /// The result of `kv.txn`.
    Txn(TxnAnswer),
    /// The result of any other write.
    Wrote(Wrote),
}

/// The result of a write. Members that do not apply are absent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the methods")]
pub struct Wrote {
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub id: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub version: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub released: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted: Option<u64>,
    #[serde(deserialize_with = "any_u64")]
    pub epoch: u64,
    #[serde(deserialize_with = "any_u64")]
    pub counter: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub knows: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}
