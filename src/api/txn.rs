//! The method of transactions, `kv.txn`.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::{Fault, any_u64};

use crate::acl::{Concerns, Object, Space, Use};
use crate::calls::WriteOptions;
use crate::method::limits::Checker;
use crate::method::{Typed, method, methods};
use crate::types::Value;
use crate::values::{MAX_VALUE_BYTES, check_size};

methods! {
    /// The method of transactions.
    TxnMethods: Transact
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
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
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
