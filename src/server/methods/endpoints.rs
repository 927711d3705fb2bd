//! Service discovery, on top of keys.

use std::sync::Arc;

use synod_api::calls::Wrote;
use synod_api::endpoints::{EndpointRow, Follow, List, ListedEndpoints, Register, ServiceName};
use synod_api::faults::BAD_OPTION;
use synod_api::kv::{Put, Watch, WatchOptions, Watched};
use synod_protocol::service::kv::{KvEntry, Page};
use synod_xmlrpc::Fault;

use super::pages::read_state;
use super::plan::{Caller, Method, NodeInfo, Plan};

impl Method for Register {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let Self { name, id, address, options } = self;
        if options.session.is_none() && options.ttl_ms.is_none() {
            return Err(
                BAD_OPTION.fault("a service instance requires the option session or ttl_ms; nothing was written")
            );
        }
        Put { key: name.0 + &id, value: address, options }.start(node_info, caller)
    }
}

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<ListedEndpoints>, Fault> {
        let Self { name: ServiceName(prefix), options } = self;
        read_state(options, node_info, move |reading| {
            let after = reading.options.after.as_ref().map(|id| format!("{prefix}{id}"));
            let Page { entries, more } = reading.state.services.kv_list(&prefix, after.as_deref(), reading.limit());
            let row = |(key, KvEntry { value: address, .. }): (Arc<str>, KvEntry)| EndpointRow {
                id: key.strip_prefix(&*prefix).unwrap_or(&key).to_owned(),
                address,
            };
            let (entries, revision) = (entries.into_iter().map(row).collect(), reading.revision_if(more));
            let page = ListedEndpoints { entries, more, revision, freshness: reading.freshness };
            Ok(reading.respond(more, page))
        })
    }
}

impl Method for Follow {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Watched>, Fault> {
        let Self { name: ServiceName(prefix), since, timeout_ms } = self;
        Watch { prefix, since, timeout_ms, options: WatchOptions::default() }.start(node_info, caller)
    }
}
