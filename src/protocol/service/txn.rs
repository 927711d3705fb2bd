//! Transactions: `kv.txn` evaluates comparisons and then runs one of two lists of operations, atomically in one log
//! entry.
//!
//! The operations are the writes of the other methods, and reads of keys. Each sees the writes before it. If one is
//! refused, the whole transaction is rolled back from a copy of the tables. The copy shares all rows, but makes each
//! change copy its path through the tree, so no copy is taken if no operation can be refused.
//!
//! # Caveats
//!
//! All changes of a transaction have the same revision, so a watcher receives them in one response: see
//! [`journal`](super::journal).
//!
//! The puts of a transaction may name only one session. The command names it, too, so that the leader can renew the
//! session without decoding the transaction.

use serde::{Deserialize, Serialize};
pub use synod_api::txn as methods;

use super::chunks::encode;
use super::command::{Action, Command, Fence, SessionKey, V8};
use super::limits::Limits;
use super::locks::EndedWait;
use super::reply::{Notice, Refusal, Reply, Resource};
use super::{Board, Files, Kv, Services};

#[cfg(test)]
pub(crate) mod tests;

/// The maximum number of comparisons, and of operations in each branch.
pub const MOST: usize = synod_api::method::limits::TXN_ELEMENTS;

/// The maximum size of an encoded transaction: one value of the maximum size, and names.
pub const MOST_BYTES: usize = super::command::MAX_TXN_BYTES;

/// A transaction's comparisons and its two branches.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Txn<'a> {
    /// The comparisons.
    #[serde(borrow)]
    pub compare: Vec<Comparison<'a>>,
    /// The operations to run if all comparisons hold.
    pub then: Vec<Operation<'a>>,
    /// The operations to run otherwise.
    pub otherwise: Vec<Operation<'a>>,
}

/// A comparison. The order of the variants is part of the log's format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Comparison<'a> {
    /// A key has this value, in its XML-RPC form.
    Value {
        /// The key.
        key: &'a str,
        /// The value.
        value: &'a str,
    },
    /// A key has this version; 0 if it must not exist.
    Version {
        /// The key.
        key: &'a str,
        /// The version.
        version: u64,
    },
    /// A key exists, or does not.
    Exists {
        /// The key.
        key: &'a str,
        /// Whether the key must exist.
        exists: bool,
    },
    /// The grant with this token holds this lock.
    Lock {
        /// The lock.
        name: &'a str,
        /// The token.
        token: u64,
    },
}

/// An operation. The order of the variants is part of the log's format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation<'a> {
    /// Reads a key.
    Get {
        /// The key.
        key: &'a str,
    },
    /// A write of keys, files or the board.
    Write(#[serde(borrow)] Action<'a>),
}

impl<'a> Txn<'a> {
    /// Encodes the transaction for its [`Action`].
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let bytes = postcard::serialized_size(self).unwrap_or_default();
        let mut body = Vec::with_capacity(bytes);
        encode(self, &mut body);
        body
    }

    /// The oldest action that can carry the encoded transaction, so that it waits for an upgrade only if it must.
    #[must_use]
    pub fn action(&self, body: &'a [u8], fence: Option<Fence<'a>>) -> Action<'a> {
        let session = self.sessions().next();
        if self.writes().any(|write| write.version() == V8) {
            Action::TxnV8 { body, session, fence }
        } else if self.writes().any(|write| matches!(write, Action::KvPutFor { .. })) {
            Action::TxnFor { body, session, fence }
        } else {
            Action::Txn { body, fence }
        }
    }

    /// The writes in both lists.
    fn writes(&self) -> impl Iterator<Item = &Action<'a>> {
        self.then.iter().chain(&self.otherwise).filter_map(|operation| match operation {
            Operation::Write(action) => Some(action),
            Operation::Get { .. } => None,
        })
    }

    /// The sessions that the writes name.
    pub fn sessions(&self) -> impl Iterator<Item = SessionKey<'a>> {
        self.writes().filter_map(Action::session)
    }

    /// Decodes the form that a log entry has.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Refusal> {
        match postcard::take_from_bytes(bytes) {
            Ok((txn, [])) => Ok(txn),
            _ => Err(Refusal::Malformed),
        }
    }

    /// Runs the checks that need no state. `whole` is the action that carries this transaction. [`Command::check`]
    /// checks only the size of the encoded transaction, so that no node has to decode it twice.
    pub fn check(&self, whole: &Action<'_>, limits: &Limits) -> Result<(), Refusal> {
        let Self { compare, then, otherwise } = self;
        let longest = compare.len().max(then.len()).max(otherwise.len());
        if longest > MOST {
            return Err(Refusal::TxnTooLong { count: longest as u64, most: MOST as u64 });
        }
        compare.iter().try_for_each(|comparison| comparison.check(limits))?;
        then.iter().chain(otherwise).try_for_each(|operation| operation.check(whole, limits))
    }
}

impl<'a> Comparison<'a> {
    const fn key(&self) -> Option<&'a str> {
        match *self {
            Self::Value { key, .. } | Self::Version { key, .. } | Self::Exists { key, .. } => Some(key),
            Self::Lock { .. } => None,
        }
    }

    fn check(&self, limits: &Limits) -> Result<(), Refusal> {
        match self {
            Self::Value { key, .. } | Self::Version { key, .. } | Self::Exists { key, .. } => {
                limits.name(Resource::Key, key)
            }
            Self::Lock { name, .. } => limits.name(Resource::Lock, name),
        }
    }
}

impl<'a> Operation<'a> {
    const fn key(&self) -> Option<&'a str> {
        match *self {
            Self::Get { key }
            | Self::Write(
                Action::KvPut { key, .. }
                | Action::KvPutFor { key, .. }
                | Action::KvDelete { key, .. }
                | Action::KvIncr { key, .. },
            ) => Some(key),
            Self::Write(_) => None,
        }
    }

    fn check(&self, whole: &Action<'_>, limits: &Limits) -> Result<(), Refusal> {
        match self {
            Self::Get { key } => limits.name(Resource::Key, key),
            Self::Write(
                action @ (Action::KvPut { fence: None, .. }
                | Action::KvDelete { fence: None, .. }
                | Action::KvIncr { fence: None, .. }
                | Action::FileAppend { fence: None, .. }
                | Action::BoardPost { .. }),
            ) => action.check(limits),
            // A put with a lease is not allowed in `Action::Txn`, because a stored entry that has one there was refused.
            Self::Write(action @ Action::KvPutFor { version: None, fence: None, .. })
                if matches!(whole, Action::TxnFor { .. } | Action::TxnV8 { .. })
                    && action.session().is_none_or(|named| Some(named) == whole.session()) =>
            {
                action.check(limits)
            }
            Self::Write(
                action @ (Action::KvDeletePrefix { fence: None, .. }
                | Action::KvUpdate { version: None, fence: None, .. }),
            ) if matches!(whole, Action::TxnV8 { .. }) => action.check(limits),
            Self::Write(_) => Err(Refusal::Malformed),
        }
    }
}

impl Services {
    /// Applies the transaction of a command.
    pub(super) fn transact(
        &mut self,
        command: &Command<'_>,
        body: &[u8],
        ended: &mut Vec<EndedWait>,
        notices: &mut Vec<Notice>,
    ) -> Result<Reply, Refusal> {
        let txn = Txn::decode(body)?;
        txn.check(&command.action, &self.limits)?;
        let Txn { compare, then, otherwise } = txn;
        let keys = compare.iter().filter_map(Comparison::key).chain(then.iter().filter_map(Operation::key));
        self.state.kv.prefetch(keys);
        let succeeded = self.all_comparisons_hold(&compare);
        let operations = branch(succeeded, then, otherwise);
        // Copies the tables for a rollback only if needed. A single operation needs no copy, because it changes nothing
        // if it is refused.
        let (state, may_fail) = (&self.state, operations.len() > 1 && !self.cannot_be_refused(&operations));
        let undo = may_fail.then(|| (state.kv.clone(), state.board.clone(), state.files.clone(), notices.len()));
        let (mut results, mut read, mut deleted) = (Vec::with_capacity(operations.len()), 0, 0);
        for operation in operations {
            let mut result = match operation {
                Operation::Get { key } => self.read_bounded(key, &mut read),
                Operation::Write(action) => self.execute_checked(&Command { action, ..*command }, ended, notices),
            };
            if let Ok(Reply::DeletedPrefix { count, .. }) = result {
                deleted += count;
                if deleted > Limits::PAGE as u64 {
                    result = Err(Refusal::TooManyDeletes);
                }
            }
            match result {
                Ok(reply) => results.push(reply),
                Err(refusal) => {
                    self.roll_back(undo, notices);
                    return Err(refusal);
                }
            }
        }
        Ok(Reply::Txn { at: self.state.applied, succeeded, results })
    }

    /// Whether none of these operations can be refused: they only put and delete keys, and all values fit the limits.
    fn cannot_be_refused(&self, operations: &[Operation<'_>]) -> bool {
        let puts = operations.iter().filter_map(|operation| match *operation {
            Operation::Write(Action::KvPut { key, value, .. }) => Some((key, value)),
            _ => None,
        });
        let is_plain =
            |operation| matches!(operation, &Operation::Write(Action::KvPut { .. } | Action::KvDelete { .. }));
        operations.iter().all(is_plain) && self.state.kv.has_capacity_for(puts)
    }

    fn evaluate(&self, comparison: &Comparison<'_>) -> bool {
        let kv = &self.state.kv;
        match *comparison {
            Comparison::Value { key, value } => kv.entry(key).is_some_and(|entry| entry.value.as_str() == value),
            Comparison::Version { key, version } => kv.version(key).unwrap_or(0) == version,
            Comparison::Exists { key, exists } => kv.version(key).is_some() == exists,
            Comparison::Lock { name, token } => self.state.locks.check(&Fence { token, lock: Some(name) }).is_ok(),
        }
    }

    /// Reads a key; `read` counts the bytes of all values read, which must fit into a response.
    fn read_bounded(&self, key: &str, read: &mut usize) -> Result<Reply, Refusal> {
        let entry = self.state.kv.entry(key);
        *read += entry.as_ref().map_or(0, |entry| entry.value.as_str().len());
        if *read > Limits::PAGE_BYTES {
            let (bytes, most) = (*read as u64, Limits::PAGE_BYTES as u64);
            return Err(Refusal::TooLarge { what: Resource::TxnAnswer, bytes, most });
        }
        Ok(Reply::Got { entry })
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A transaction runs `then` if it succeeded, and `otherwise` if not.
fn branch<T>(succeeded: bool, then: T, otherwise: T) -> T {
    mutant!(TxnNeverOtherwise => return then);
    if succeeded { then } else { otherwise }
}

impl Services {
    /// A transaction succeeds if and only if all its comparisons hold.
    fn all_comparisons_hold(&self, comparisons: &[Comparison<'_>]) -> bool {
        mutant!(TxnComparesNothing => return true);
        comparisons.iter().all(|comparison| self.evaluate(comparison))
    }

    /// Atomicity: a refused transaction has no effect. `undo` holds the tables and the number of notices from before
    /// the transaction.
    fn roll_back(&mut self, undo: Option<(Kv, Board, Files, usize)>, notices: &mut Vec<Notice>) {
        mutant!(TxnHalfDone => return);
        if let Some((kv, board, files, notice_count)) = undo {
            (self.state.kv, self.state.board, self.state.files) = (kv, board, files);
            notices.truncate(notice_count);
        }
    }
}
