//! Transactions: several conditions and operations in one atomic step.

use serde::Serialize;
use serde::de::DeserializeOwned;
use synod_api::txn::{CompareRow, OperationRow, Transact};
use synod_api::types::Value;

use crate::value::{decode, encode};
use crate::{Client, Result};

/// Runs one list of operations if all conditions hold, and otherwise another. If an operation fails, nothing changes.
///
/// ```no_run
/// use synod_client::{Condition, Operation, Transaction};
///
/// # let client = synod_client::Client::from_env()?;
/// let claim = Transaction::new()
///     .when(Condition::absent("owner"))
///     .then(Operation::put("owner", "ann"))
///     .otherwise(Operation::get("owner"));
/// let committed = client.commit(claim)?;
/// if !committed.succeeded {
///     println!("taken by {:?}", committed.value::<String>(0)?);
/// }
/// # Ok::<(), synod_client::Error>(())
/// ```
#[derive(Debug, Default)]
#[must_use]
pub struct Transaction {
    conditions: Vec<Result<CompareRow>>,
    then: Vec<Result<OperationRow>>,
    otherwise: Vec<Result<OperationRow>>,
}

/// A condition of a [`Transaction`]. A value that cannot be encoded fails the commit.
#[derive(Debug)]
#[must_use = "a condition does nothing outside a transaction"]
pub struct Condition(Result<CompareRow>);

/// An operation of a [`Transaction`]. A value that cannot be encoded fails the commit.
#[derive(Debug)]
#[must_use = "an operation does nothing outside a transaction"]
pub struct Operation(Result<OperationRow>);

/// The result of a [`Transaction`].
#[derive(Debug, Clone)]
#[non_exhaustive]
#[must_use = "a condition may have failed: check `succeeded`"]
pub struct Committed {
    /// Whether all conditions held.
    pub succeeded: bool,
    /// The cluster's revision.
    pub revision: u64,
    values: Vec<Option<Value>>,
}

impl Transaction {
    /// A transaction without conditions and operations.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a condition.
    pub fn when(mut self, condition: Condition) -> Self {
        self.conditions.push(condition.0);
        self
    }

    /// Adds an operation that runs if all conditions hold.
    pub fn then(mut self, operation: Operation) -> Self {
        self.then.push(operation.0);
        self
    }

    /// Adds an operation that runs if any condition fails.
    pub fn otherwise(mut self, operation: Operation) -> Self {
        self.otherwise.push(operation.0);
        self
    }
}

impl Condition {
    fn of(key: &str, row: CompareRow) -> Self {
        Self(Ok(CompareRow { key: Some(key.to_owned()), ..row }))
    }

    /// The key exists.
    pub fn exists(key: &str) -> Self {
        Self::of(key, CompareRow { exists: Some(true), ..CompareRow::default() })
    }

    /// The key does not exist.
    pub fn absent(key: &str) -> Self {
        Self::of(key, CompareRow { exists: Some(false), ..CompareRow::default() })
    }

    /// The key has this version.
    pub fn version(key: &str, version: u64) -> Self {
        Self::of(key, CompareRow { version: Some(version), ..CompareRow::default() })
    }

    /// The key has this value.
    pub fn value<T: Serialize + ?Sized>(key: &str, value: &T) -> Self {
        Self(
            encode(value).and_then(|value| Self::of(key, CompareRow { value: Some(value), ..CompareRow::default() }).0),
        )
    }
}

impl Operation {
    /// Reads a key: see [`Committed::value`].
    pub fn get(key: &str) -> Self {
        Self(Ok(OperationRow { get: Some(key.to_owned()), ..OperationRow::default() }))
    }

    /// Sets a key.
    pub fn put<T: Serialize + ?Sized>(key: &str, value: &T) -> Self {
        let put = Some(key.to_owned());
        Self(encode(value).map(|value| OperationRow { put, value: Some(value), ..OperationRow::default() }))
    }

    /// Deletes a key.
    pub fn delete(key: &str) -> Self {
        Self(Ok(OperationRow { delete: Some(key.to_owned()), ..OperationRow::default() }))
    }

    /// Deletes all keys with a prefix.
    pub fn delete_prefix(prefix: &str) -> Self {
        Self(Ok(OperationRow { delete_prefix: Some(prefix.to_owned()), ..OperationRow::default() }))
    }

    /// Adds to an integer: see [`Committed::value`].
    pub fn increment(key: &str, by: i64) -> Self {
        Self(Ok(OperationRow { incr: Some(key.to_owned()), by: Some(by), ..OperationRow::default() }))
    }

    /// Appends a line to a file.
    pub fn append_to_file(name: &str, line: &str) -> Self {
        Self(Ok(OperationRow { append: Some(name.to_owned()), line: Some(line.to_owned()), ..OperationRow::default() }))
    }

    /// Posts to the strong board.
    pub fn post(text: &str) -> Self {
        Self(Ok(OperationRow { post: Some(text.to_owned()), ..OperationRow::default() }))
    }
}

impl Committed {
    /// The value that the operation at this index has read, or the sum of an increment. The index refers to the branch
    /// that ran.
    pub fn value<T: DeserializeOwned>(&self, index: usize) -> Result<Option<T>> {
        let value = self.values.get(index).and_then(Option::as_ref);
        value.map(|value| decode(&format!("operation {index}"), value)).transpose()
    }
}

impl Client {
    /// Runs a transaction.
    pub fn commit(&self, transaction: Transaction) -> Result<Committed> {
        let conditions: Vec<CompareRow> = transaction.conditions.into_iter().collect::<Result<_>>()?;
        let then: Vec<OperationRow> = transaction.then.into_iter().collect::<Result<_>>()?;
        let otherwise: Vec<OperationRow> = transaction.otherwise.into_iter().collect::<Result<_>>()?;
        let done = self.write_fenced::<Transact, _>(|options| (&conditions, &then, &otherwise, options))?;
        let values = done.results.into_iter().map(|result| result.value).collect();
        Ok(Committed { succeeded: done.succeeded, revision: done.counter, values })
    }
}
