//! A lock with fencing tokens.

use std::fmt;

use super::{Call, Model, Monotonic};
use crate::{Answer, Op};

/// A lock has one holder at a time, unless it is shared or a semaphore, whose holders all name the same limit. Every
/// grant has a higher token than all before it.
///
/// A grant ends when it is released, or expires at some time after its TTL. No client observes the expiry, so the model
/// treats a grant as expired as soon as a result implies that and the clock allows it. A grant lasts at least its TTL
/// from the invocation of its call, with a tolerance of one tick of the log's clock. It may last longer. A grant that
/// its owner never received may end at any time: a node releases the grant of an abandoned call, and a history does not
/// show which calls were abandoned.
///
/// A holder that acquires the lock again may get the same token or a new one. `busy` means that the caller is not in
/// the queue either; if the service leaves the caller queued, the operation's outcome is unknown.
#[derive(Debug, Clone, Copy, Default)]
pub struct Lock;

/// The log counts time in ticks of 10 ms.
pub(super) const TICK_NS: u64 = 10_000_000;

/// The state of a lock.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct LockState {
    /// The grants that may still be held, oldest first.
    grants: Vec<Grant>,
    /// The token of the last grant.
    token: Monotonic,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Grant {
    owner: String,
    token: Monotonic,
    /// The maximum number of concurrent holders.
    limit: u64,
    /// The earliest time at which the grant may expire.
    lasts_until_ns: u64,
    /// Whether the owner has learned that it holds the lock.
    is_received: bool,
}

impl Model for Lock {
    type State = LockState;

    fn initial(&self) -> LockState {
        LockState { grants: Vec::new(), token: Monotonic::Is(0) }
    }

    fn step(&self, state: &LockState, call: &Call<'_>) -> Option<LockState> {
        match (call.op(), call.answer()) {
            (Op::Acquire { .. }, Some(Answer::Busy)) => (!state.grants.is_empty()).then(|| state.clone()),
            (Op::Acquire { owner, ttl_ms, shared, holders, .. }, answer) => {
                let limit = if *shared { u64::MAX } else { holders.unwrap_or(1) };
                state.acquire(call, (owner, limit), *ttl_ms, answer)
            }
            (Op::Renew { owner, token, .. } | Op::Release { owner, token, .. }, Some(Answer::NotHeld)) => {
                match state.held_by(owner, *token) {
                    Some((at, _)) => state.expire_grants(call, |other, _| other == at),
                    None => Some(state.clone()),
                }
            }
            (Op::Renew { owner, token, ttl_ms, .. }, _) => {
                let (at, mut held) = state.held_by(owner, *token)?;
                held.grants[at].lasts_until_ns = lasts_until_ns(call, *ttl_ms);
                Some(held)
            }
            (Op::Release { owner, token, .. }, _) => {
                let (at, mut held) = state.held_by(owner, *token)?;
                held.grants.remove(at);
                Some(held)
            }
            _ => None,
        }
    }
}

impl LockState {
    fn acquire(
        &self,
        call: &Call<'_>,
        (owner, limit): (&str, u64),
        ttl_ms: u64,
        answer: Option<&Answer>,
    ) -> Option<Self> {
        let reported = match answer {
            Some(Answer::Granted { token }) => Some(*token),
            _ => None,
        };
        if let Some((at, mut held)) = reported.and_then(|token| self.held_by(owner, token)) {
            // The new TTL may replace a longer one.
            let grant = &mut held.grants[at];
            grant.lasts_until_ns = grant.lasts_until_ns.min(lasts_until_ns(call, ttl_ms));
            return Some(held);
        }
        // A new grant implies that all exclusive grants, and all grants with a different holder limit, have ended. If
        // the owner already held a grant, the new token replaces it.
        let is_gone = |grant: &Grant| grant.limit != limit || limit == 1;
        let mut after = self.expire_grants(call, |_, grant| is_gone(grant) && grant.owner != owner)?;
        let is_received = reported.is_some() || after.grants.iter().any(|grant| is_gone(grant) && grant.is_received);
        after.grants.retain(|grant| !is_gone(grant));
        // Any other grant may have expired too, if its TTL has passed.
        let certain = after.grants.iter().filter(|grant| !grant.may_have_expired(call)).count() as u64;
        if certain >= limit {
            return None;
        }
        after.token = self.token.next(reported)?;
        let lasts_until_ns = lasts_until_ns(call, ttl_ms);
        after.grants.push(Grant { owner: owner.to_owned(), token: after.token, limit, lasts_until_ns, is_received });
        Some(after)
    }

    /// The index of the owner's grant with this token, and the state in which that token is known; `None` if no grant
    /// fits.
    fn held_by(&self, owner: &str, token: u64) -> Option<(usize, Self)> {
        let fits = |grant: &Grant| grant.owner == owner && grant.token.read(token).is_some();
        let at = self.grants.iter().position(fits)?;
        let mut held = self.clone();
        if held.grants[at].token == held.token {
            held.token = Monotonic::Is(token);
        }
        held.grants[at].token = Monotonic::Is(token);
        held.grants[at].is_received = true;
        Some((at, held))
    }

    /// Removes the grants that `is_gone` selects; `None` if any of them cannot have expired when this call takes
    /// effect.
    fn expire_grants(&self, call: &Call<'_>, is_gone: impl Fn(usize, &Grant) -> bool) -> Option<Self> {
        let (gone, stay): (Vec<_>, Vec<_>) =
            self.grants.iter().enumerate().partition(|(at, grant)| is_gone(*at, grant));
        let grants = stay.into_iter().map(|(_, grant)| grant.clone()).collect();
        gone.iter().all(|(_, grant)| grant.may_have_expired(call)).then_some(Self { grants, token: self.token })
    }
}

impl Grant {
    /// Whether the grant can have ended when this call takes effect.
    fn may_have_expired(&self, call: &Call<'_>) -> bool {
        !self.is_received || may_have_expired(self.lasts_until_ns, call)
    }
}

/// Whether `lasts_until_ns` can have passed when the call takes effect.
pub(super) fn may_have_expired(lasts_until_ns: u64, call: &Call<'_>) -> bool {
    let ends_ns = call.returned().map_or(u64::MAX, |(at, _)| at.time_ns);
    ends_ns.saturating_add(TICK_NS) >= lasts_until_ns
}

/// The earliest expiry of a grant from this call.
pub(super) fn lasts_until_ns(call: &Call<'_>, ttl_ms: u64) -> u64 {
    call.invoked().time_ns.saturating_add(ttl_ms.saturating_mul(1_000_000))
}

impl fmt::Display for LockState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.grants.is_empty() {
            return write!(f, "it is free, and the last token is {}", self.token);
        }
        for (at, Grant { owner, token, lasts_until_ns, .. }) in self.grants.iter().enumerate() {
            let (and, until) = (if at > 0 { "; " } else { "" }, lasts_until_ns / 1_000_000);
            write!(f, "{and}{owner:?} holds it with token {token}, until at least {until} ms")?;
        }
        Ok(())
    }
}
