//! Queues.

use synod_api::calls::Wrote;
use synod_api::locks::LockAnswer;
use synod_api::queues::{Acknowledge, ItemRow, List, ListedItems, ListedQueues, Names, Put, QueueRow, Take};
use synod_api::values::check_size;
use synod_protocol::service::command::Action;
use synod_protocol::service::kv::Page;
use synod_protocol::service::locks::Share;
use synod_protocol::service::queues::Item;
use synod_protocol::service::reply::Reply;
use synod_xmlrpc::Fault;

use super::locks::waiting::LockRequest;
use super::pages::read_state;
use super::plan::{Caller, Method, NodeInfo, Plan};
use super::reads::after_id;
use super::writes::{fenced_write, write};

impl Method for Put {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        check_size(&self.value, "nothing was written")?;
        let Self { name, value, options } = &self;
        fenced_write(options, node_info, caller, |fence| Action::QueuePut { name, value: value.as_str(), fence })
    }
}

impl Method for Take {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<LockAnswer>, Fault> {
        let Self { name, owner, ttl_ms, wait_ms, options } = self;
        LockRequest { name, owner, ttl_ms, share: Share::Items }.take(wait_ms, options, node_info, caller)
    }
}

impl Method for Acknowledge {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let Self { name, token, options } = &self;
        write(options, node_info, caller, Action::QueueAck { name, token: *token }, Reply::wrote)
    }
}

pub(super) fn item_row(id: u64, item: &Item) -> ItemRow {
    ItemRow { id, value: item.value.clone(), deliveries: item.deliveries, owner: None, token: None }
}

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<ListedItems>, Fault> {
        let Self { name, options } = self;
        let after = after_id(&options, "an item ID")?;
        read_state(options, node_info, move |reading| {
            let services = &reading.state.services;
            let Page { entries, more } = services.queue_list(&name, after, reading.limit());
            let row = |(id, item): (u64, Item)| {
                let owner = item.token.and_then(|token| services.lock_owner(&name, token)).map(str::to_owned);
                ItemRow { owner, token: item.token, ..item_row(id, &item) }
            };
            let (entries, revision) = (entries.into_iter().map(row).collect(), reading.revision_if(more));
            let page = ListedItems { entries, more, revision, freshness: reading.freshness };
            Ok(reading.respond(more, page))
        })
    }
}

impl Method for Names {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<ListedQueues>, Fault> {
        read_state(self.options, node_info, move |reading| {
            let after = reading.options.after.as_deref().unwrap_or_default();
            let Page { entries, more } = reading.state.services.queue_names(after, reading.limit());
            let entries = entries.into_iter().map(|(name, items)| QueueRow { name: name.to_string(), items }).collect();
            let page =
                ListedQueues { entries, more, revision: reading.revision_if(more), freshness: reading.freshness };
            Ok(reading.respond(more, page))
        })
    }
}
