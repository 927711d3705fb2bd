//! The RPC methods of queues.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;
use synod_xmlrpc::flattened::flattened;

use super::Item;
use crate::method::{Caller, Method, NodeInfo, Plan, method, methods};
use crate::service::calls::{Freshness, ReadOptions, WriteOptions};
use crate::service::command::Action;
use crate::service::limits::Limits;
use crate::service::locks::Share;
use crate::service::locks::methods::LockAnswer;
use crate::service::locks::waiting::LockRequest;
use crate::service::reply::{Reply, Wrote};
use crate::types::Value;
use crate::values::check_size;

methods! {
    /// The methods of queues.
    QueueMethods for NodeInfo: Put, Take, Acknowledge, List, Names
}

method! {
    /// Appends an item to a queue: a value of any type but nil. Returns id (int), epoch and `counter` (the revision).
    writes(Lock name) "queue.put" as Put(name: String, value: Value; options: WriteOptions) -> Wrote
}

impl Method for Put {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        check_size(&self.value, "nothing was written")?;
        let Self { name, value, options } = &self;
        options.fenced_write(node_info, caller, |fence| Action::QueuePut { name, value: value.as_str(), fence })
    }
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
}

impl Method for Take {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<LockAnswer>, Fault> {
        let Self { name, owner, ttl_ms, wait_ms, options } = self;
        LockRequest { name, owner, ttl_ms, share: Share::Items }.take(wait_ms, options, node_info, caller)
    }

    fn is_given_up(&self) -> bool {
        self.wait_ms.is_some_and(|wait_ms| wait_ms > 0)
    }
}

method! {
    /// Acknowledges and removes the queue item leased with this token. Returns released (boolean), epoch and `counter`.
    /// Fault 120 if the lease has ended; the item is then redelivered.
    writes(Lock name) "queue.ack" as Acknowledge(name: String, token: u64; options: WriteOptions) -> Wrote
}

impl Method for Acknowledge {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let Self { name, token, options } = &self;
        options.write(node_info, caller, Action::QueueAck { name, token: *token }, Reply::wrote)
    }
}

method! {
    /// Lists the items of a queue, in order. Returns entries (an array of structs of id, value, deliveries and, for a
    /// leased item, owner and token) and more (boolean). Options: limit (int, default and at most 1000), after (string:
    /// start after this ID). lock.list shows the waiting clients.
    reads(Lock name) "queue.list" as List(name: String; options: ReadOptions) -> ListedItems
}

flattened! {
    /// The result of `queue.list`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct ListedItems {
        pub entries: Vec<ItemRow>,
        pub more: bool,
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

impl ItemRow {
    pub(in crate::service) fn new(id: u64, item: &Item) -> Self {
        Self { id, value: item.value.clone(), deliveries: item.deliveries, owner: None, token: None }
    }
}

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<ListedItems>, Fault> {
        let Self { name, options } = self;
        let after = options.after_id("an item ID")?;
        options.read(node_info, move |strong, options| {
            let services = strong.services();
            let limit = options.limit.map_or(Limits::PAGE, |limit| limit as usize).min(Limits::PAGE);
            let page = services.queue_list(&name, after, limit);
            let row = |(id, item): (u64, Item)| {
                let owner = item.token.and_then(|token| services.lock_owner(&name, token)).map(str::to_owned);
                ItemRow { owner, token: item.token, ..ItemRow::new(id, &item) }
            };
            let entries = page.entries.into_iter().map(row).collect();
            Ok(ListedItems { entries, more: page.more, freshness: options.freshness(strong) })
        })
    }
}

method! {
    /// Lists the non-empty queues by name. Returns entries (an array of structs of name and items, the item count) and
    /// more (boolean). Options: limit (int, default and at most 1000), after (string: start after this name). Requires
    /// read access to all locks.
    lists(Lock "") "queue.names" as Names(; options: ReadOptions) -> ListedQueues
}

flattened! {
    /// The result of `queue.names`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct ListedQueues {
        pub entries: Vec<QueueRow>,
        pub more: bool,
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

impl Method for Names {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<ListedQueues>, Fault> {
        self.options.read(node_info, move |strong, options| {
            let limit = options.limit.map_or(Limits::PAGE, |limit| limit as usize).min(Limits::PAGE);
            let page = strong.services().queue_names(options.after.as_deref().unwrap_or_default(), limit);
            let entries =
                page.entries.into_iter().map(|(name, items)| QueueRow { name: name.to_string(), items }).collect();
            Ok(ListedQueues { entries, more: page.more, freshness: options.freshness(strong) })
        })
    }
}
