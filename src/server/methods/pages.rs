//! The plans of reads that may name a revision with the option `at`. [`synod_api::pages`] has the client's side, and
//! [`synod_protocol::strong::kept`] the states that a node keeps.

use synod_api::calls::{Freshness, ReadOptions};
use synod_api::faults::FORGOTTEN;
use synod_protocol::service::Services;
use synod_protocol::service::limits::Limits;
use synod_protocol::strong::Replica;
use synod_protocol::strong::kept::State;
use synod_xmlrpc::Fault;

use super::plan::{NodeInfo, Plan, Topic, deadline};
use super::reads::{after_read, freshness, log_of, read_request};

/// A read, and the state that it sees.
pub(super) struct Reading {
    pub(super) state: State,
    pub(super) options: ReadOptions,
    pub(super) freshness: Freshness,
}

impl Reading {
    /// A read of the revision in the option `at`, or else of the current state.
    fn exact(strong: &Replica, options: ReadOptions) -> Result<Self, Fault> {
        let state = match options.at.filter(|revision| *revision != strong.applied()) {
            None => strong.current_state(),
            Some(revision) => strong.kept_state(revision).ok_or_else(|| {
                FORGOTTEN.fault(format!(
                    "the data has changed since revision {revision}, and this node has not kept that state; nothing \
                     was read; list again from the first page"
                ))
            })?,
        };
        Ok(Self { state, freshness: freshness(&options, strong), options })
    }

    /// Like [`Self::exact`], but if the revision is not kept, it reads the current state, which has the key history.
    fn with_history(strong: &Replica, options: ReadOptions) -> Self {
        let kept = options.at.and_then(|revision| strong.kept_state(revision));
        let options = ReadOptions { at: kept.as_ref().map(State::revision), ..options };
        Self { state: kept.unwrap_or_else(|| strong.current_state()), freshness: freshness(&options, strong), options }
    }

    /// The largest number of rows in the response.
    pub(super) fn limit(&self) -> usize {
        self.options.limit.map_or(Limits::PAGE, |limit| limit as usize).min(Limits::PAGE)
    }

    /// The member `revision` of a page.
    pub(super) fn revision_if(&self, more: bool) -> Option<u64> {
        more.then(|| self.state.revision())
    }

    /// Responds with a page, and keeps the state if `more` pages follow.
    pub(super) fn respond<A>(self, more: bool, page: A) -> Plan<A> {
        self.keep_if(more, Plan::Answer(Ok(page)))
    }

    /// Computes the result in the caller's thread, and keeps the state if `more` pages follow. Plan the read with
    /// [`in_callers_thread`].
    pub(super) fn respond_later<A>(
        self,
        more: bool,
        look: impl FnOnce(&Services, Freshness) -> Result<A, Fault> + Send + 'static,
    ) -> Plan<A> {
        let (services, freshness) = (self.state.services.clone(), self.freshness);
        self.keep_if(more, Plan::Wait(Box::new(move || look(&services, freshness))))
    }

    /// A read that names its revision keeps the state too, because its client may go on to another list.
    fn keep_if<A>(self, more: bool, plan: Plan<A>) -> Plan<A> {
        let (state, is_continued) = (self.state, self.options.at.is_some());
        if !more && !is_continued {
            return plan;
        }
        let keep = Plan::Act {
            act: Box::new(move |host, _| {
                if let Some(strong) = host.strong_mut() {
                    strong.keep_state(state, is_continued);
                }
                Ok(())
            }),
            disk_full_result: Box::new(Plan::Answer(Ok(()))),
        };
        Plan::Beside(Box::new(keep), Box::new(plan))
    }
}

/// Plans a read of the revision in the option `at`, or else of the current state.
pub(super) fn read_state<A: 'static>(
    options: ReadOptions,
    node_info: &NodeInfo,
    then: impl FnOnce(Reading) -> Result<Plan<A>, Fault> + Send + 'static,
) -> Result<Plan<A>, Fault> {
    when_current(options, node_info, |strong, options| then(Reading::exact(strong, options)?))
}

/// Like [`read_state`], for a read that may scan many more rows than it returns. It runs in the caller's thread.
pub(super) fn read_copy<A: 'static>(
    options: ReadOptions,
    node_info: &NodeInfo,
    look: impl FnOnce(&Services, Freshness) -> Result<A, Fault> + Send + 'static,
) -> Result<Plan<A>, Fault> {
    read_state(options, node_info, |reading| Ok(reading.respond_later(false, look))).map(in_callers_thread)
}

/// Like [`read_state`], for a read of keys. `then` may get a later state than that of `at`, and then uses its key history.
pub(super) fn read_history<A: 'static>(
    options: ReadOptions,
    node_info: &NodeInfo,
    then: impl FnOnce(Reading) -> Plan<A> + Send + 'static,
) -> Result<Plan<A>, Fault> {
    let read = |strong: &Replica, options| Ok(then(Reading::with_history(strong, options)));
    when_current(options, node_info, read).map(in_callers_thread)
}

/// A plan that begins with an `Ask` would complete on the protocol thread. An empty background plan in front of it keeps
/// the read on the caller's thread.
pub(super) fn in_callers_thread<A>(plan: Plan<A>) -> Plan<A> {
    Plan::Beside(Box::new(Plan::Answer(Ok(()))), Box::new(plan))
}

/// Continues once this node's state is as recent as the options require.
fn when_current<A: 'static>(
    options: ReadOptions,
    node_info: &NodeInfo,
    then: impl FnOnce(&Replica, ReadOptions) -> Result<Plan<A>, Fault> + Send + 'static,
) -> Result<Plan<A>, Fault> {
    let (ask, deadline_ticks) = (read_request(&options)?, deadline(options.deadline_ms)?);
    let read = move |strong: &Replica| then(strong, options);
    if let Some(ask) = ask {
        return Ok(after_read(*node_info, ask, deadline_ticks, "nothing was read", read));
    }
    // A watch of zero ticks, which checks the state once.
    let mut read = Some(read);
    Ok(Plan::watch(Topic::Registry, 0, move |host, _| {
        read.take().map(|read| Plan::or_fault(log_of(Some(host)).and_then(read)))
    }))
}
