//! Key history.

use synod_api::calls::{ReadOptions, Wrote};
use synod_api::history::{Compact, KeyHistory, KeyOptions, Look, Revision};
use synod_protocol::service::Services;
use synod_protocol::service::command::Action;
use synod_protocol::service::kv::history::{HistoryChange, KvSeen};
use synod_protocol::service::kv::limits::KvLimitsChange;
use synod_protocol::service::limits::Limits;
use synod_protocol::service::reply::{Position, Reply};
use synod_xmlrpc::Fault;

use super::kv::event_row;
use super::pages::read_copy;
use super::plan::{Caller, Method, NodeInfo, Plan};
use super::writes::write;

/// The options that all reads share.
pub(super) fn read_options(options: &KeyOptions) -> ReadOptions {
    let KeyOptions { read, max_behind_ms, deadline_ms, i8, limit, newest, .. } = *options;
    // All fields are listed, so that the compiler flags a new option.
    ReadOptions { read, max_behind_ms, deadline_ms, i8, after: options.after.clone(), at: None, limit, newest }
}

/// The maximum number of rows in a response.
pub(super) fn page_limit(options: &KeyOptions) -> usize {
    options.limit.map_or(Limits::PAGE, |limit| limit as usize).min(Limits::PAGE)
}

/// Resolves the revision to its number.
pub(super) fn revision_number(revision: Revision, services: &Services) -> u64 {
    match revision {
        Revision::Now => services.applied().counter,
        Revision::At(counter) => counter,
    }
}

impl Method for Look {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<KeyHistory>, Fault> {
        let Self { key, options } = self;
        read_copy(read_options(&options), node_info, move |services, _| {
            let requested = options.at.filter(|at| *at != Revision::Now).map(|at| revision_number(at, services));
            let oldest = services.check_changes(requested).map_err(|refusal| refusal.fault())?;
            let through = revision_number(options.at.unwrap_or(Revision::Now), services);
            let page = services.kv_history(&key, through, page_limit(&options));
            let row = |(at, seen): (Position, KvSeen)| event_row(at, KvSeen { before: None, ..seen });
            Ok(KeyHistory { changes: page.entries.into_iter().map(row).collect(), more: page.more, oldest })
        })
    }
}

impl Method for Compact {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let history = HistoryChange { compact: Some(self.revision), ..HistoryChange::default() };
        let action = Action::KvHistory { limits: KvLimitsChange::default(), history };
        write(&self.options, node_info, caller, action, Reply::wrote)
    }
}
