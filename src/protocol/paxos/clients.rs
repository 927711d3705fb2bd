//! The clients that wait for a proposer, and their outcomes.
//!
//! A failure is *definite* only if no request has carried the client's value; otherwise the value may still be chosen.

use std::collections::{BTreeMap, VecDeque};

use super::proposer::{Phase, Proposer};
use super::{Outcome, Paxos};
use crate::Out;
use crate::ask::ClientResult;
use crate::quorum::Members;
use crate::types::{Ballot, Instance, NodeId, RequestId, Value};

#[derive(Debug, Clone, Default)]
pub(super) struct Clients {
    pub(super) waiters: VecDeque<Waiter>,
    /// Each value that was sent in an Accept or an Offer, with the last ballot in which it was sent.
    pub(super) sent: BTreeMap<Value, Ballot>,
    /// The higher ballot that the rejection named, if the last attempt failed because it was rejected.
    pub(super) rejected_by: Option<Ballot>,
    /// The members that had not responded at the last timeout.
    pub(super) silent: Vec<NodeId>,
}

#[derive(Debug, Clone, Hash)]
pub(super) struct Waiter {
    /// The client's request. `None` if the node itself started the proposer, to find out whether a value is chosen.
    pub(super) request: Option<RequestId>,
    pub(super) value: Value,
    pub(super) deadline_ticks: u64,
    /// The number of further rejections that are retried without a backoff.
    pub(super) impatient: u32,
}

impl Paxos {
    /// Responds to all clients of a decided instance, whichever node's ballot decided it.
    pub(super) fn respond_decided(&mut self, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        let Some(proposer) = self.proposers.remove(instance) else { return };
        for Waiter { request, value: proposed, .. } in proposer.clients.waiters {
            let (Some(request), yours, attempts) = (request, proposed == *value, proposer.attempts) else { continue };
            out.done(request, ClientResult::Chosen(Outcome::Chosen { ballot, value: value.clone(), yours, attempts }));
        }
    }

    /// Aborts the proposers of all instances whose names begin with `prefix`. A client whose value has not been sent
    /// yet gets the outcome `definite`.
    pub(super) fn abort_proposers(&mut self, prefix: &str, definite: &Outcome, out: &mut Out) {
        for (_, proposer) in self.proposers.extract_if(.., |instance, _| instance.as_str().starts_with(prefix)) {
            for Waiter { request, value, .. } in proposer.clients.waiters {
                let Some(request) = request else { continue };
                let attempts = proposer.attempts;
                let outcome = match proposer.clients.sent.get(&value) {
                    Some(&ballot) => Outcome::Unknown { ballot, silent: Vec::new(), attempts },
                    None => definite.clone(),
                };
                out.done(request, ClientResult::Chosen(outcome));
            }
        }
    }
}

impl Proposer {
    /// Responds to the clients whose deadline has passed.
    pub(super) fn respond_overdue(&mut self, now: u64, members: &Members, out: &mut Out) {
        let silent = if self.clients.rejected_by.is_some() { Vec::new() } else { self.unresponsive(members) };
        let (Clients { waiters, sent, rejected_by, .. }, attempts) = (&mut self.clients, self.attempts);
        for waiter in waiters.iter().filter(|waiter| waiter.deadline_ticks <= now) {
            let Some(request) = waiter.request else { continue };
            let outcome = match (sent.get(&waiter.value), *rejected_by) {
                (Some(&ballot), _) => Outcome::Unknown { ballot, silent: silent.clone(), attempts },
                (None, Some(ballot)) => Outcome::Preempted { ballot, attempts },
                (None, None) => Outcome::Unavailable { silent: silent.clone(), attempts },
            };
            out.done(request, ClientResult::Chosen(outcome));
        }
        waiters.retain(|waiter| waiter.deadline_ticks > now);
    }

    /// The members that have not responded to the running ballot. Between ballots, returns the members that had not
    /// responded at the last timeout.
    pub(super) fn unresponsive(&self, members: &Members) -> Vec<NodeId> {
        match &self.phase {
            Phase::Preparing { promised, .. } => promised.missing(members),
            Phase::Accepting { accepted, .. } => accepted.missing(members),
            Phase::Offering { accepted, quorum, .. } => accepted.missing(quorum),
            Phase::Queued | Phase::BackingOff => self.clients.silent.clone(),
        }
    }
}

impl Clients {
    /// The value of the first client.
    pub(super) fn value(&self) -> Option<&Value> {
        self.waiters.front().map(|waiter| &waiter.value)
    }

    pub(super) fn requests(&self) -> impl Iterator<Item = RequestId> + '_ {
        self.waiters.iter().filter_map(|waiter| waiter.request)
    }

    pub(super) fn has_overdue(&self, now: u64) -> bool {
        self.waiters.iter().any(|waiter| waiter.deadline_ticks <= now)
    }

    /// Uses up one of the retries without a backoff that a client has requested. Returns `false` if none is left.
    pub(super) fn skip_backoff(&mut self) -> bool {
        self.waiters.iter_mut().find(|waiter| waiter.impatient > 0).map(|waiter| waiter.impatient -= 1).is_some()
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Clients {
    /// Records that an Accept or an Offer has carried this value. From then on the value may be chosen.
    pub(super) fn record_sent(&mut self, ballot: Ballot, value: &Value) {
        mutant!(OfferForgotten => return);
        self.sent.insert(value.clone(), ballot);
    }
}
