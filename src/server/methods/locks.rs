//! Locks.

pub(super) mod waiting;

use std::time::Duration;

use synod_api::calls::{AnyWrote, WriteOptions, Wrote};
use synod_api::faults::{BAD_OPTION, NOT_HOLDER};
use synod_api::locks::{Acquire, List, LockAnswer, LockOptions, LockRow, Release, Renew, Steal};
use synod_api::method::MAX_DEADLINE;
use synod_protocol::service::command::Action;
use synod_protocol::service::locks::{LockInfo, Share};
use synod_protocol::service::reply::{LockStatus, Refusal, Reply};
use synod_protocol::strong::Replica;
use synod_xmlrpc::Fault;

use self::waiting::{LockRequest, held_for_ms};
use super::plan::{Caller, Method, NodeInfo, Plan, Then, Topic, ticks};
use super::reads::{read, watch_log};
use super::writes::write;

impl Method for Acquire {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<LockAnswer>, Fault> {
        let Self { name, owner, ttl_ms, wait_ms, options } = self;
        let share = share(&options)?;
        LockRequest { name, owner, ttl_ms, share }.take(wait_ms, write_options(&options), node_info, caller)
    }
}

/// The options that all writes share.
fn write_options(options: &LockOptions) -> WriteOptions {
    let LockOptions { token, session, ttl_ms, deadline_ms, .. } = *options;
    let (request, lock) = (options.request.clone(), options.lock.clone());
    // All fields are listed, so that the compiler flags a new option.
    WriteOptions { request, token, lock, fences: Vec::new(), session, ttl_ms, keep_ttl: None, deadline_ms }
}

/// The requested lock mode.
fn share(options: &LockOptions) -> Result<Share, Fault> {
    match (options.shared.unwrap_or(false), options.holders, options.together, options.wait_ms) {
        (false, None, None, None) => Ok(Share::Alone),
        (true, None, None, None) => Ok(Share::Shared),
        (false, Some(count), None, None) => Ok(Share::Holders(count)),
        (false, None, Some(count), None) => Ok(Share::Together(count)),
        _ => Err(BAD_OPTION.fault(
            "the options shared, holders and together are mutually exclusive, and wait_ms is a parameter, not an \
             option; nothing was done",
        )),
    }
}

pub(super) fn lock_answer(reply: Reply) -> Result<LockAnswer, Fault> {
    match reply.result()? {
        AnyWrote::Lock(answer) => Ok(answer),
        // Unreachable: a lock action has no such reply.
        AnyWrote::Txn(_) | AnyWrote::Wrote(_) => Ok(LockStatus::Without.into()),
    }
}

impl Method for Renew {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<LockAnswer>, Fault> {
        let Self { name, owner, token, ttl_ms, options } = self;
        let action = Action::LockRenew { name: &name, owner: &owner, token: Some(token), ttl_ms };
        write(&options, node_info, caller, action, lock_answer)
    }
}

impl Method for Release {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let Self { name, owner, token, options } = self;
        if (options.shared, options.holders, options.together) != (None, None, None) {
            return Err(BAD_OPTION
                .fault("the options shared, holders and together apply only to lock.acquire; nothing was done"));
        }
        let action = Action::LockRelease { name: &name, owner: &owner, token };
        let result = if token.is_some() { Reply::wrote } else { left_queue };
        let released = write(&write_options(&options), node_info, caller, action, result)?;
        Ok(match (options.wait_ms, released) {
            (Some(wait_ms), Plan::Ask { ask, deadline_ticks, then }) => {
                let for_ticks = ticks(Duration::from_millis(wait_ms).min(MAX_DEADLINE));
                let then: Then<Wrote> = Box::new(move |host, done| match then(host, done) {
                    Plan::Answer(Ok(wrote)) => await_other_holders(name, wrote, for_ticks),
                    other => other,
                });
                Plan::Ask { ask, deadline_ticks, then }
            }
            (_, released) => released,
        })
    }
}

/// The result of a release without a token. Its fault does not name the holder's token, which the caller would retry with.
fn left_queue(reply: Reply) -> Result<Wrote, Fault> {
    match reply {
        Reply::Refused(Refusal::NotHolder { name, owner, holder: Some((holder, _)) }) if holder == owner => {
            Err(NOT_HOLDER.fault(format!(
                "'{owner}' holds lock '{name}', but a release needs the token of the grant; nothing was \
                 changed; pass the token that the acquire has returned"
            )))
        }
        reply => reply.wrote(),
    }
}

/// Waits after a release until the other clients that held the lock at that time have released it too.
fn await_other_holders(name: String, wrote: Wrote, for_ticks: u64) -> Plan<Wrote> {
    watch_log(Topic::Lock(name.clone()), for_ticks, move |strong, last| {
        let services = strong.services();
        // Waits only for holders that had the lock before this release, not for those that were granted it since.
        let was_there = |oldest: LockInfo| oldest.at.counter < wrote.counter;
        let are_gone =
            services.applied().counter >= wrote.counter && !services.lock_holder(&name).is_some_and(was_there);
        (are_gone || last).then(|| Plan::Answer(Ok(Wrote { released: Some(are_gone), ..wrote.clone() })))
    })
}

impl Method for Steal {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<LockAnswer>, Fault> {
        let Self { name, owner, ttl_ms, options } = &self;
        write(options, node_info, caller, Action::LockSteal { name, owner, ttl_ms: *ttl_ms }, lock_answer)
    }
}

impl Method for List {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Vec<LockRow>>, Fault> {
        read(self.options, node_info, |strong, _| {
            Ok(strong.services().locks_list().into_iter().map(|lock| lock_row(strong, &lock)).collect())
        })
    }
}

fn lock_row(strong: &Replica, lock: &LockInfo) -> LockRow {
    let services = strong.services();
    let expires_in_ms = match lock.session {
        Some(id) => services.sessions().ttl_ms(id),
        None => lock.expires_ms.saturating_sub(strong.shown_time_ms()),
    };
    LockRow {
        name: lock.name.to_string(),
        owner: lock.owner.to_string(),
        token: lock.token,
        held_for_ms: held_for_ms(strong, lock),
        expires_in_ms,
        session: lock.session,
        shared: (lock.share == Share::Shared).then_some(true),
        holders: if let Share::Holders(count) = lock.share { Some(count) } else { None },
        together: if let Share::Together(count) = lock.share { Some(count) } else { None },
        item: services.queue_taken(lock.token).map(|(id, _)| id),
        queue: lock.queue.iter().map(ToString::to_string).collect(),
    }
}
