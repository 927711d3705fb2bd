//! Many independent calls from one thread.
//!
//! The first attempts of a group of calls are submitted together. A call that does not succeed promptly continues in a
//! thread of its own, so it is retried like any other call, and uses up no other call's deadline.

use std::collections::HashSet;
use std::sync::Arc;
use std::thread;
use std::time::Instant;

use parking_lot::Mutex;
use serde::Serialize;
use synod_api::method::Definition;
use synod_api::types::Value;

use crate::client::Caller;
use crate::failover::{Effect, PAUSE, Submitted};
use crate::multicall::Ticket;
use crate::value::encode;
use crate::{Client, Error, ErrorKind, Result};

/// The number of calls in flight. Each write occupies one record in the cluster's table of request IDs.
const GROUP: usize = 64;
/// A group is complete once its values have this size.
const GROUP_BYTES: usize = 1 << 20;

/// The arguments of one call.
pub(crate) struct Item {
    /// The key or instance.
    pub(crate) name: String,
    pub(crate) value: Value,
    pub(crate) request: Option<String>,
}

/// A call in progress.
struct Job {
    item: Item,
    caller: Mutex<Caller>,
    ticket: Option<Arc<Ticket>>,
}

impl Client {
    /// Calls a method for each name and value. `params` receives the node's deadline in ms.
    pub(crate) fn call_many<M: Definition<Answer: Send>, P: Serialize, R>(
        &self,
        effect: Effect,
        pairs: impl IntoIterator<Item = (impl AsRef<str>, impl Serialize)>,
        params: impl Fn(&Item, u32) -> P + Sync,
        convert: impl Fn(&str, M::Answer) -> Result<R>,
    ) -> Vec<Result<R>> {
        let prepare = |name: &str, value| {
            let mut caller = self.caller();
            let request = (effect == Effect::Write).then(|| caller.failover().next_request());
            let item = Item { name: name.to_owned(), value, request };
            let deadline_ms = caller.failover().shared_deadline_ms(M::NAME);
            let ticket = deadline_ms.and_then(|ms| Ticket::new(M::NAME, params(&item, ms)));
            Job { item, caller: Mutex::new(caller), ticket }
        };
        let run = |Job { item, caller, .. }: &Job| {
            let result = caller.lock().call::<M, P>(effect, |ms| params(item, ms));
            result.map_err(|error| item.request.iter().cloned().fold(error, Error::with_request_id))
        };
        let (mut pairs, mut results) = (pairs.into_iter().fuse().peekable(), Vec::new());
        // The names for which a call has had an unknown outcome. That call could still take effect and overwrite a
        // later value, so later calls for the name fail unsent.
        let mut in_doubt = HashSet::new();
        while pairs.peek().is_some() {
            let (mut jobs, mut bytes) = (Vec::<Result<Job>>::new(), 0);
            while jobs.len() < GROUP
                && bytes < GROUP_BYTES
                && let Some((name, value)) =
                    pairs.next_if(|(name, _)| jobs.iter().flatten().all(|job| job.item.name != name.as_ref()))
            {
                let value = if in_doubt.contains(name.as_ref()) { Err(unordered()) } else { encode(&value) };
                bytes += value.as_ref().map_or(0, |value| value.as_str().len());
                jobs.push(value.map(|value| prepare(name.as_ref(), value)));
            }
            self.submit(effect, &jobs);
            let responses = complete(&jobs, &run);
            let is_down = jobs.iter().any(Result::is_ok) && is_outage(&responses);
            for (job, response) in jobs.iter().zip(&responses) {
                if let (Ok(job), Err(error)) = (job, response)
                    && !error.is_definite()
                {
                    in_doubt.insert(job.item.name.clone());
                }
            }
            results.extend(jobs.into_iter().zip(responses).map(|(job, response)| convert(&job?.item.name, response?)));
            if self.unique_caller().is_cancelled() {
                results.extend(pairs.by_ref().map(|_| Err(Error::cancelled())));
            } else if is_down {
                let why = "unavailable: the preceding calls timed out; nothing was sent; try again";
                results.extend(pairs.by_ref().map(|_| Err(Error::new(ErrorKind::Unavailable, why))));
            }
        }
        results
    }

    fn submit(&self, effect: Effect, jobs: &[Result<Job>]) {
        let mut caller = self.caller();
        let Some(node) = caller.failover().first_node().filter(|_| !caller.is_cancelled()) else { return };
        let (at, mut tickets) = (Instant::now(), Vec::new());
        for job in jobs.iter().flatten() {
            tickets.extend(job.ticket.clone());
            job.caller.lock().failover().submitted =
                job.ticket.clone().map(|ticket| Submitted { node: Arc::clone(&node), at, ticket });
        }
        node.queue(effect).submit(&node.endpoint.client, &tickets);
    }
}

fn unordered() -> Error {
    let why = "unavailable: an earlier call for this name has an unknown outcome; nothing was sent; try again";
    Error::new(ErrorKind::Unavailable, why)
}

/// Runs all calls to their end.
fn complete<T: Send>(jobs: &[Result<Job>], run: &(dyn Fn(&Job) -> Result<T> + Sync)) -> Vec<Result<T>> {
    let began = Instant::now();
    let succeeds = |ticket: &Ticket| ticket.succeeds_within(PAUSE.saturating_sub(began.elapsed()));
    let is_pending = |job: &&Job| !job.ticket.as_deref().is_some_and(succeeds);
    thread::scope(|scope| {
        let spawn =
            |job| thread::Builder::new().name("synod call".to_owned()).spawn_scoped(scope, move || run(job)).ok();
        let threads: Vec<_> = jobs.iter().map(|job| job.as_ref().ok().filter(is_pending).and_then(spawn)).collect();
        let results = jobs.iter().zip(threads).map(|(job, thread)| match thread {
            Some(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            None => run(job.as_ref().map_err(Error::clone)?),
        });
        results.collect()
    })
}

/// Whether a whole group has timed out. Each further group would probably take another deadline to fail.
fn is_outage<T>(results: &[Result<T>]) -> bool {
    let is_timeout = |error: &Error| matches!(error.kind(), ErrorKind::Unavailable | ErrorKind::OutcomeUnknown);
    results.iter().all(|result| result.as_ref().is_err_and(is_timeout))
}
