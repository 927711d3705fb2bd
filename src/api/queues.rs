//! The methods of queues.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::flattened::flattened;

use crate::calls::{Freshness, ReadOptions, WriteOptions, Wrote};
use crate::locks::LockAnswer;
use crate::method::{method, methods};
use crate::types::Value;

methods! {
    /// The methods of queues.
    QueueMethods: Put, Take, Acknowledge, List, Names
}

method! {
    /// Appends an item to a queue: a value of any type but nil. Returns id (int), epoch and `counter` (the revision).
    writes(Lock name) "queue.put" as Put(name: String, value: Value; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Quick), result(Whole)
}

method! {
    /// Leases the first available item of a queue, waiting up to wait_ms in FIFO order. Returns granted (boolean),
    /// token, and item: a struct of id, value and deliveries (int: the delivery count). Call queue.ack with the token
    /// when the work is done. If ttl_ms expires or the session in the options ends first, the item is redelivered. A
    /// queue is the lock of the same name, with the options, waiting and faults of lock.acquire: lock.renew extends the
    /// lease, and lock.release returns the item immediately. If a client's next request ID is used for another take, it
    /// gets the same item while its lease lasts.
    writes(Lock name) "queue.take" as Take(
        name: String, owner: String, ttl_ms: u64, wait_ms: Option<u64>; options: WriteOptions
    ) -> LockAnswer
    where uses(Log), batch(Alone), runs(Waits), result(Whole)
}

method! {
    /// Acknowledges and removes the queue item leased with this token. Returns released (boolean), epoch and `counter`.
    /// Fault 120 if the lease has ended; the item is then redelivered.
    writes(Lock name) "queue.ack" as Acknowledge(name: String, token: u64; options: WriteOptions) -> Wrote
    where uses(Log), batch(Append), runs(Bounded), result(Whole)
}

method! {
    /// Lists the items of a queue, in order. Returns entries (an array of structs of id, value, deliveries and, for a
    /// leased item, owner and token) and more (boolean). Options: limit (int, default and at most 1000), after (string:
    /// start after this ID), at (int: see queue.names). lock.list shows the waiting clients.
    reads(Lock name) "queue.list" as List(name: String; options: ReadOptions) -> ListedItems
    where uses(Log), batch(Shared), runs(Bounded), result(Page)
}

flattened! {
    /// The result of `queue.list`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct ListedItems {
        pub entries: Vec<ItemRow>,
        pub more: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub revision: Option<u64>,
        flat freshness: Freshness,
    }
}

/// An item of a queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the methods")]
pub struct ItemRow {
    pub id: u64,
    pub value: Value,
    pub deliveries: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
}

method! {
    /// Lists the non-empty queues by name. Returns entries (an array of structs of name and items, the item count) and
    /// more (boolean). Options: limit (int, default and at most 1000), after (string: start after this name). If more
    /// is true, the result also has revision: pass it as at (int) with the next page, so that all pages show one state.
    /// Fault 123 if the node has not kept that state. Requires read access to all locks.
    lists(Lock "") "queue.names" as Names(; options: ReadOptions) -> ListedQueues
    where uses(Log), batch(Shared), runs(Bounded), result(Page)
}

flattened! {
    /// The result of `queue.names`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct ListedQueues {
        pub entries: Vec<QueueRow>,
        pub more: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub revision: Option<u64>,
        flat freshness: Freshness,
    }
}

/// A queue that has items.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct QueueRow {
    pub name: String,
    pub items: u64,
}
