//! Sessions.

use synod_api::calls::Wrote;
use synod_api::sessions::{
    Close, List, ListedSessions, Open, Renew, RenewAll, RenewOptions, Renewed, RenewedAll, SessionRow,
};
use synod_protocol::ask::ClientRequest;
use synod_protocol::service::command::{Action, SessionKey};
use synod_protocol::service::reply::Reply;
use synod_protocol::service::sessions::{SessionIds, Sessions};
use synod_xmlrpc::Fault;

use super::pages::{in_callers_thread, read_state};
use super::plan::{Caller, Method, NodeInfo, Plan, deadline};
use super::reads::{after_id, after_read};
use super::writes::write;

impl Method for Open {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let Self { ttl_ms, name, options } = &self;
        let name = name.as_deref().filter(|name| !name.is_empty());
        let action = Action::SessionOpen { name, caller: caller.name, ttl_ms: *ttl_ms };
        write(options, node_info, caller, action, Reply::wrote)
    }
}

impl Method for Renew {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Renewed>, Fault> {
        let id = self.id;
        renew(self.options, node_info, caller, SessionIds::One(id), move |open, caller| {
            let session = open.of(&SessionKey { id, caller });
            session.map(|session| Renewed { ttl_ms: session.ttl_ms }).map_err(|refusal| refusal.fault())
        })
    }
}

impl Method for RenewAll {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<RenewedAll>, Fault> {
        let Self { mut ids, options } = self;
        renew(options, node_info, caller, SessionIds::Many(ids.as_slice().into()), move |open, caller| {
            ids.retain(|&id| open.of(&SessionKey { id, caller }).is_err());
            Ok(RenewedAll { ended: ids })
        })
    }
}

/// Renews sessions at the leader. `answer` then gets the open sessions, and the caller's user name.
fn renew<T: 'static>(
    options: RenewOptions,
    node_info: &NodeInfo,
    caller: &Caller<'_>,
    sessions: SessionIds,
    answer: impl FnOnce(&Sessions, Option<&str>) -> Result<T, Fault> + Send + 'static,
) -> Result<Plan<T>, Fault> {
    let (node_info, caller) = (*node_info, caller.name.map(str::to_owned));
    let ask = ClientRequest::Renew { sessions, caller: caller.clone() };
    Ok(after_read(node_info, ask, deadline(options.deadline_ms)?, "the session was not renewed", move |strong| {
        Ok(Plan::Answer(answer(strong.services().sessions(), caller.as_deref())))
    }))
}

impl Method for Close {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let session = SessionKey { id: self.id, caller: caller.name };
        write(&self.options, node_info, caller, Action::SessionClose { session }, Reply::wrote)
    }
}

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<ListedSessions>, Fault> {
        let after = after_id(&self.options, "a session ID")?;
        let plan = read_state(self.options, node_info, move |reading| {
            let (limit, revision) = (reading.limit(), reading.state.revision());
            let has_more = reading.state.services.sessions().after(after).nth(limit).is_some();
            Ok(reading.respond_later(has_more, move |services, freshness| {
                let page = services.sessions_list(after, limit);
                let entries = page.entries.into_iter().map(SessionRow::from).collect();
                Ok(ListedSessions { entries, more: page.more, revision: page.more.then_some(revision), freshness })
            }))
        });
        plan.map(in_callers_thread)
    }
}
