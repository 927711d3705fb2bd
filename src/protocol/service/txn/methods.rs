//! The RPC method of transactions, `kv.txn`.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::{Fault, any_u64};

use super::{Comparison, Operation, Txn};
use crate::acl::{Concerns, Object, Space, Use};
use crate::faults::BAD_OPTION;
use crate::method::limits::Checker;
use crate::method::{Caller, Method, NodeInfo, Plan, Typed, method, methods};
use crate::service::calls::WriteOptions;
use crate::service::command::Action;
use crate::service::kv::KvEntry;
use crate::service::limits::Limits;
use crate::service::reply::{Position, Reply, Wrote};
use crate::types::Value;
use crate::values::{MAX_VALUE_BYTES, check_size};

methods! {
    /// The method of transactions.
    TxnMethods for NodeInfo: Transact
}

method! {
    /// Runs an atomic transaction: the operations in then if all comparisons succeed, else those in otherwise. A
    /// comparison is a struct of key with value, version (0: the key must not exist) or exists (boolean); or of lock
    /// and token (the token must hold the lock). An operation is one of {get: key}, {put: key, value: any}, {delete:
    /// key}, {delete_prefix: prefix}, {incr: key, by: int}, {append: file, line: string} and {post: string}. A put may
    /// have ttl_ms, session or keep_ttl, as in kv.put; all puts must use the same session, if any. Returns succeeded
    /// (boolean: all comparisons succeeded), results (an array with each operation's usual result, without the
    /// transaction's epoch and revision), epoch and `counter` (the revision). If any operation fails, nothing is changed.
    /// Limits: 128 elements per list, 1114112 bytes in total, 2097152 bytes read, and 1000 keys deleted by prefix.
    writes(Kv compare, then, otherwise) "kv.txn" as Transact(
        compare: Vec<CompareRow>, then: Vec<OperationRow>, otherwise: Option<Vec<OperationRow>>; options: WriteOptions
    ) -> TxnAnswer
}

/// Conditions on a key or a lock. Each member that is present is a separate comparison.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CompareRow {
    /// The key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The value that the key must have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// The version that the key must have; 0 if the key must not exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<u64>,
    /// Whether the key must exist.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exists: Option<bool>,
    /// The lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock: Option<String>,
    /// The fencing token that must hold the lock.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
}

/// One operation of a transaction. Exactly one of the fields from `get` to `post` selects the kind of operation, and
/// the remaining fields are its arguments.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OperationRow {
    /// Reads this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub get: Option<String>,
    /// Sets this key to `value`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub put: Option<String>,
    /// Deletes this key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delete: Option<String>,
    /// Deletes the keys with this prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delete_prefix: Option<String>,
    /// Increments this key by `by`, which defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incr: Option<String>,
    /// Adds `line` to this file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub append: Option<String>,
    /// Posts this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub post: Option<String>,
    /// For a put: the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// For a put: the session to which the key is bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<u64>,
    /// For a put: the key's TTL.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// Whether a put keeps the key's TTL or session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_ttl: Option<bool>,
    /// For an incr: the increment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<i64>,
    /// For an append: the line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<String>,
}

impl Typed for CompareRow {
    const TYPES: &'static [&'static str] = &["struct"];

    fn check(&self, checker: Checker, _: &str) -> Result<(), Fault> {
        checker.strings(&[("key", &self.key), ("lock", &self.lock)])?;
        // Checks only the size of the value, not its content, so that a comparison can match any value that is stored.
        let too_large = self.value.as_ref().filter(|value| value.as_str().len() > MAX_VALUE_BYTES);
        too_large.map_or(Ok(()), |value| check_size(value, "nothing was written"))
    }
}

impl Typed for OperationRow {
    const TYPES: &'static [&'static str] = &["struct"];

    fn check(&self, checker: Checker, _: &str) -> Result<(), Fault> {
        let Self { get, put, delete, incr, append, post, line, .. } = self;
        checker.strings(&[("get", get), ("put", put), ("delete", delete), ("incr", incr)])?;
        checker.strings(&[("append", append), ("post", post), ("line", line), ("delete_prefix", &self.delete_prefix)])
    }
}

impl Transact {
    /// Whether the result may contain stored values.
    #[doc(hidden)]
    pub fn has_gets(&self) -> bool {
        self.then.iter().chain(self.otherwise.iter().flatten()).any(|row| row.get.is_some())
    }
}

/// The result of `kv.txn`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct TxnAnswer {
    pub succeeded: bool,
    pub results: Vec<TxnResult>,
    #[serde(deserialize_with = "any_u64")]
    pub epoch: u64,
    #[serde(deserialize_with = "any_u64")]
    pub counter: u64,
}

/// The result of an operation. Members that do not apply are absent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the methods")]
pub struct TxnResult {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub version: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub id: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deleted: Option<u64>,
    /// For a get: the epoch of the entry that wrote the key.
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub epoch: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    pub counter: Option<u64>,
}

impl Method for Transact {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<TxnAnswer>, Fault> {
        let mut compare = Vec::with_capacity(self.compare.len());
        self.compare.iter().try_for_each(|row| row.add_to(&mut compare))?;
        let then = operations(&self.then, caller)?;
        let otherwise = operations(self.otherwise.as_deref().unwrap_or_default(), caller)?;
        let txn = Txn { compare, then, otherwise };
        let body = txn.encode();
        self.options.reject_expiry()?;
        let action = txn.action(&body, self.options.fence()?);
        if txn.sessions().any(|named| Some(named) != action.session()) {
            return Err(malformed("the puts of a transaction may name only one session"));
        }
        txn.check(&action, &Limits::default()).map_err(|refusal| refusal.fault())?;
        self.options.command(node_info, caller, action, TxnAnswer::from_reply)
    }
}

fn operations<'a>(rows: &'a [OperationRow], caller: &Caller<'a>) -> Result<Vec<Operation<'a>>, Fault> {
    rows.iter().map(|row| row.operation(caller)).collect()
}

fn malformed(what: &str) -> Fault {
    BAD_OPTION.fault(format!("{what}; nothing was done; see system.methodHelp('kv.txn')"))
}

impl CompareRow {
    fn add_to<'a>(&'a self, compare: &mut Vec<Comparison<'a>>) -> Result<(), Fault> {
        let Self { key, value, version, exists, lock, token } = self;
        let before = compare.len();
        match (key, lock, token) {
            (Some(key), None, None) => {
                compare.extend(value.as_ref().map(|value| Comparison::Value { key, value: value.as_str() }));
                compare.extend(version.map(|version| Comparison::Version { key, version }));
                compare.extend(exists.map(|exists| Comparison::Exists { key, exists }));
            }
            (None, Some(name), Some(token)) if value.is_none() && version.is_none() && exists.is_none() => {
                compare.push(Comparison::Lock { name, token: *token });
            }
            _ => {}
        }
        if compare.len() == before {
            return Err(malformed(
                "a comparison needs a key and its value, version or exists, or a lock and its token",
            ));
        }
        Ok(())
    }
}

impl OperationRow {
    fn operation<'a>(&'a self, caller: &Caller<'a>) -> Result<Operation<'a>, Fault> {
        let Self { get, put, delete, delete_prefix, incr, append, post, value, session, ttl_ms, keep_ttl, by, line } =
            self;
        let lifetime =
            WriteOptions { session: *session, ttl_ms: *ttl_ms, keep_ttl: *keep_ttl, ..WriteOptions::default() };
        let named = [get, put, delete, delete_prefix, incr, append, post].into_iter().flatten().count();
        let is_one = named == 1
            && value.is_some() == put.is_some()
            && (put.is_some() || lifetime.reject_expiry().is_ok())
            && line.is_some() == append.is_some()
            && (by.is_none() || incr.is_some());
        let action = match (get, put, delete, incr, append, post) {
            _ if !is_one => None,
            (Some(key), ..) => return Ok(Operation::Get { key }),
            (_, Some(key), ..) => {
                value.as_ref().map(|value| lifetime.put(key, value.as_str(), None, None, caller)).transpose()?
            }
            (_, _, Some(key), ..) => Some(Action::KvDelete { key, fence: None }),
            (_, _, _, Some(key), ..) => Some(Action::KvIncr { key, by: by.unwrap_or(1), fence: None }),
            (.., Some(name), _) => line.as_ref().map(|text| Action::FileAppend { name, text, fence: None }),
            (.., Some(text)) => Some(Action::BoardPost { text }),
            _ => delete_prefix.as_ref().map(|prefix| Action::KvDeletePrefix { prefix, fence: None }),
        };
        value.as_ref().map_or(Ok(()), |value| check_size(value, "nothing was written"))?;
        action.map(Operation::Write).ok_or_else(|| {
            malformed(
                "an operation is one of get, put with value and optionally session, ttl_ms or keep_ttl, delete, \
                 delete_prefix, incr with by, append with line, and post",
            )
        })
    }
}

/// For access control, each comparison counts as a read of the key or lock that it names.
impl Concerns for Vec<CompareRow> {
    fn objects(&self, _: Space, _: Use) -> Vec<Object<'_>> {
        let keys = self.iter().flat_map(|row| &row.key).map(|key| (Space::Kv, key));
        let locks = self.iter().flat_map(|row| &row.lock).map(|lock| (Space::Lock, lock));
        keys.chain(locks).flat_map(|(space, name)| name.objects(space, Use::Read)).collect()
    }
}

impl Concerns for Vec<OperationRow> {
    fn objects(&self, _: Space, _: Use) -> Vec<Object<'_>> {
        let mut objects = Vec::new();
        for OperationRow { get, put, delete, delete_prefix, incr, append, post, .. } in self {
            let written = [put, delete, incr].into_iter().flatten();
            objects.extend(written.flat_map(|key| key.objects(Space::Kv, Use::Write)));
            objects.extend(delete_prefix.iter().flat_map(|prefix| prefix.objects(Space::Kv, Use::Clear)));
            objects.extend(get.iter().flat_map(|key| key.objects(Space::Kv, Use::Read)));
            objects.extend(append.iter().flat_map(|file| file.objects(Space::Files, Use::Write)));
            objects.extend(post.iter().flat_map(|_| "strong".objects(Space::Board, Use::Write)));
        }
        objects
    }
}

impl Concerns for Option<Vec<OperationRow>> {
    fn objects(&self, space: Space, usage: Use) -> Vec<Object<'_>> {
        self.as_ref().map_or_else(Vec::new, |rows| rows.objects(space, usage))
    }
}

impl TxnAnswer {
    pub(in crate::service) fn from_reply(reply: Reply) -> Result<Self, Fault> {
        let Reply::Txn { at: Position { epoch, counter }, succeeded, results } = reply else {
            // Any other reply to a transaction is a refusal, which `wrote` converts to a fault.
            let wrote = reply.wrote()?;
            return Ok(Self { succeeded: false, results: Vec::new(), epoch: wrote.epoch, counter: wrote.counter });
        };
        let results = results.into_iter().map(TxnResult::from_reply).collect::<Result<_, _>>()?;
        Ok(Self { succeeded, results, epoch, counter })
    }
}

impl TxnResult {
    fn from_reply(reply: Reply) -> Result<Self, Fault> {
        let none = Self::default();
        Ok(match reply {
            Reply::Got { entry: None } => Self { found: Some(false), ..none },
            Reply::Got { entry: Some(KvEntry { value, version, at }) } => Self {
                found: Some(true),
                value: Some(value),
                version: Some(version),
                epoch: Some(at.epoch),
                counter: Some(at.counter),
                ..none
            },
            reply => {
                let Wrote { id, version, value, message, deleted, .. } = reply.wrote()?;
                Self { id, version, value, message, deleted, ..none }
            }
        })
    }
}
