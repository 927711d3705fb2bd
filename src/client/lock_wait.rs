//! The lock acquisition loop, shared by the client and the shell.
//!
//! A waiter's queue entry expires soon after its last request, and it requests only a short lease, which it renews as
//! soon as it is granted. So a waiter that crashes delays the others by seconds, not by a whole TTL.

use std::time::{Duration, Instant};

use synod_api::locks::LockAnswer;

use crate::failover::{ATTEMPT, DEADLINE};
use crate::lease::{self, Lease, SHORTEST_ATTEMPT};

/// The TTL of a queue entry, and of a grant before its first renewal.
pub const WAITER_TTL: Duration = Duration::from_secs(5);
/// How long one call waits for the lock.
const POLL: Duration = Duration::from_secs(1);

/// The cluster calls that [`acquire`] and [`leave`] make for one owner and one lock. In each call, `attempt` is the
/// per-node deadline, and `limit` the time for which the call is retried.
pub trait Waiter {
    type Error;

    /// Requests the lock for `ttl`. If the lock is held, joins its queue with the TTL `queued`.
    fn request(
        &mut self,
        ttl: Duration,
        queued: Duration,
        attempt: Duration,
        limit: Duration,
    ) -> Result<LockAnswer, Self::Error>;

    /// Renews a new grant for its whole TTL; `false` if it has already expired.
    fn confirm(&mut self, token: u64, attempt: Duration, limit: Duration) -> Result<bool, Self::Error>;

    /// Releases a grant.
    fn release(&mut self, token: u64, limit: Duration) -> Result<(), Self::Error>;

    /// Whether to keep waiting after this response.
    fn keep_waiting(&mut self, _: &LockAnswer) -> bool {
        true
    }

    /// The deadline of an ordinary call.
    fn deadline(&mut self) -> Duration {
        DEADLINE
    }
}

/// The time limit of all calls of a wait. It leaves time for the last response. Without a wait, it is the deadline of an
/// ordinary call.
#[must_use]
pub fn limit(wait: Duration, deadline: Duration) -> Duration {
    if wait.is_zero() { deadline } else { wait.saturating_add(deadline.min(ATTEMPT)) }
}

/// Returns the token and the lease of a grant; `None` if there is none after `wait`, or the waiter gives up.
pub fn acquire<W: Waiter>(waiter: &mut W, ttl: Duration, wait: Duration) -> Result<Option<(u64, Lease)>, W::Error> {
    let (first_ttl, began) = (ttl.min(WAITER_TTL), Instant::now());
    let limit = limit(wait, waiter.deadline());
    let limit = || limit.saturating_sub(began.elapsed());
    loop {
        let left = wait.saturating_sub(began.elapsed());
        // When no time is left, send a last request with a queue TTL of zero, which removes this waiter from the queue.
        let (queued, attempt) =
            if left.is_zero() { (Duration::ZERO, ATTEMPT) } else { (WAITER_TTL, left.clamp(SHORTEST_ATTEMPT, POLL)) };
        let answer = waiter.request(first_ttl, queued, attempt, limit())?;
        if let Some(token) = answer.token.filter(|_| answer.granted) {
            // The lock may have been granted some time ago, so count the lease from the renewal below instead of from
            // the grant.
            for longest in [ttl / 2, ttl] {
                let renewed_at = lease::now();
                if !waiter.confirm(token, lease::attempt_within(first_ttl), limit())? {
                    break;
                }
                // A renewal that has waited through an outage leaves too little of the lease.
                if lease::now().saturating_sub(renewed_at) < longest {
                    return Ok(Some((token, Lease::new(ttl, renewed_at))));
                }
            }
        }
        if left.is_zero() || !waiter.keep_waiting(&answer) {
            return Ok(None);
        }
    }
}

/// Leaves the queue, by a request without a wait. Releases the grant that this request returns, or else `granted`. Each
/// of the two calls may take `limit`. After an error, the queue entry or the grant expires by itself.
pub fn leave<W: Waiter>(waiter: &mut W, ttl: Duration, granted: Option<u64>, limit: Duration) -> Result<(), W::Error> {
    let left = waiter.request(ttl.min(WAITER_TTL), Duration::ZERO, ATTEMPT, limit);
    match left.as_ref().ok().and_then(|answer| answer.token).or(granted) {
        Some(token) => waiter.release(token, limit),
        None => left.map(drop),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A fake [`Waiter`] that is granted the listed tokens in turn, and then gives up. Grants with odd tokens have
    /// expired.
    struct Script(Vec<Option<u64>>, Vec<(Duration, Duration)>);

    impl Waiter for Script {
        type Error = u64;

        fn request(&mut self, ttl: Duration, queued: Duration, _: Duration, _: Duration) -> Result<LockAnswer, u64> {
            self.1.push((ttl, queued));
            let token = self.0.remove(0);
            Ok(LockAnswer { granted: token.is_some(), token, ..LockAnswer::default() })
        }

        fn confirm(&mut self, token: u64, _: Duration, _: Duration) -> Result<bool, u64> {
            Ok(token.is_multiple_of(2))
        }

        /// Reports the token as its error.
        fn release(&mut self, token: u64, _: Duration) -> Result<(), u64> {
            Err(token)
        }

        fn keep_waiting(&mut self, _: &LockAnswer) -> bool {
            !self.0.is_empty()
        }
    }

    #[test]
    fn a_grant_that_expires_while_it_is_confirmed_is_not_returned() {
        assert!(acquire(&mut Script(vec![Some(2)], Vec::new()), Duration::ZERO, Duration::MAX).unwrap().is_none());
    }

    #[test]
    fn leaving_releases_a_late_or_an_earlier_grant() {
        for (late, earlier, released) in [(None, None, None), (Some(4), Some(2), Some(4)), (None, Some(2), Some(2))] {
            let mut script = Script(vec![late], Vec::new());
            assert_eq!(leave(&mut script, Duration::MAX, earlier, ATTEMPT).err(), released);
            assert_eq!(script.1, [(WAITER_TTL, Duration::ZERO)]);
        }
    }

    #[test]
    fn acquire_returns_only_confirmed_grants() {
        for (tokens, wait, expected, requests) in [
            (vec![None, Some(1), Some(2)], Duration::MAX, Some(2), vec![(WAITER_TTL, WAITER_TTL); 3]),
            (vec![None], Duration::MAX, None, vec![(WAITER_TTL, WAITER_TTL)]),
            (vec![None, Some(2)], Duration::ZERO, None, vec![(WAITER_TTL, Duration::ZERO)]),
        ] {
            let mut script = Script(tokens, Vec::new());
            let token = acquire(&mut script, Duration::from_secs(60), wait).unwrap().map(|(token, _)| token);
            assert_eq!((token, script.1), (expected, requests));
        }
    }
}
