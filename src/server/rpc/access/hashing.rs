//! Verification of secrets against their hashes, with throttling of brute-force attempts.
//!
//! Hashing a random secret takes about 10 µs; hashing a human-chosen one deliberately takes 20 ms and 19 MiB. The node
//! computes one hash at a time in a single reused buffer, so CPU and memory use do not grow with the number of
//! attackers. Clients wait in a short queue, of which one address gets only a share; further clients are rejected
//! immediately and must retry. Clients with the same credentials, such as the connections of one pool, share one
//! computation.
//!
//! Clients whose address has sent the fewest wrong secrets go first, and evict others when the queue is full. A
//! legitimate client therefore waits for the hash in progress, but not for queued guesses.
//!
//! After [`FREE_GUESSES`] wrong secrets from an address, the node computes no hash for it for one second. This backoff
//! doubles with every further wrong secret, up to [`MAX_BACKOFF`].
//!
//! # Caveats
//!
//! Clients behind one address, such as a proxy's, share its backoff unless their secrets are already cached. The node
//! keeps the 19 MiB after the first slow hash: if it freed them, the allocator might retain one copy per arena.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use argon2::password_hash::PasswordHasher;
use argon2::password_hash::phc::{Output, PasswordHash};
use argon2::{Algorithm, Argon2, Block, Params, Version};
use parking_lot::{Condvar, Mutex};
use subtle::ConstantTimeEq;

use super::{Denied, Secret};

/// The maximum number of queued attempts.
const MAX_WAITING: usize = 64;
/// The maximum number of calls that share one hash computation.
const MAX_SHARING: usize = 64;
/// The number of wrong secrets after which an address is throttled. The limit is generous, because many programs may
/// share an address, and each of them may still use an outdated secret.
const FREE_GUESSES: u32 = 32;
const MIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
/// An address's failure count expires after this time without a wrong secret.
const FAILURE_TTL: Duration = Duration::from_secs(600);
/// The maximum number of tracked addresses.
const MAX_ADDRESSES: usize = 4096;

/// Authentication statistics since the node started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Hashes computed.
    pub hashes: u64,
    /// Calls refused because the queue was full.
    pub busy: u64,
    /// Calls refused because their address was throttled.
    pub put_off: u64,
    /// Calls with a wrong name or secret.
    pub wrong: u64,
}

/// Checks secrets one at a time.
#[derive(Default)]
pub(super) struct Hashing {
    queue: Mutex<Queue>,
    /// Notified when an attempt leaves the queue.
    next: Condvar,
    /// The reused Argon2 buffer.
    memory: Mutex<Vec<Block>>,
    hashes: AtomicU64,
    busy: AtomicU64,
    put_off: AtomicU64,
    wrong: AtomicU64,
}

#[derive(Default)]
struct Queue {
    /// The queued attempts. The first one is being verified, and the others wait in arrival order.
    attempts: VecDeque<Arc<Attempt>>,
    failures: FailedLogins,
}

impl Queue {
    /// Queues an attempt. If the queue is full, evicts an attempt from an address that has sent more wrong secrets.
    ///
    /// # Errors
    /// The queue is full, or the address already holds as many slots as remain free. The second rule limits one address
    /// to half of the queue.
    fn add(&mut self, attempt: &Arc<Attempt>) -> Result<(), Denied> {
        let wrong = self.failures.count(attempt.from);
        let is_ahead = |other: &&Arc<Attempt>| self.failures.count(other.from) <= wrong;
        let ahead = self.attempts.iter().skip(1).filter(is_ahead);
        let free = MAX_WAITING.saturating_sub(ahead.clone().count());
        if ahead.filter(|other| other.from == attempt.from).count() >= free {
            return Err(Denied::Busy);
        }
        if self.attempts.len() > MAX_WAITING {
            let waiting = self.attempts.iter().enumerate().skip(1);
            let last = waiting.max_by_key(|(at, other)| (self.failures.count(other.from), *at)).map(|(at, _)| at);
            if let Some(last) = last.and_then(|at| self.attempts.remove(at)) {
                _ = last.verdict.set(Err(Denied::Busy));
            }
        }
        self.attempts.push_back(Arc::clone(attempt));
        Ok(())
    }

    /// Removes the finished attempt from the front. The waiting attempt whose address has sent the fewest wrong secrets
    /// goes next.
    fn advance(&mut self) {
        self.attempts.pop_front();
        let waiting = self.attempts.iter().enumerate();
        let next = waiting.min_by_key(|(at, other)| (self.failures.count(other.from), *at)).map(|(at, _)| at);
        if let Some(next) = next.and_then(|at| self.attempts.remove(at)) {
            self.attempts.push_front(next);
        }
    }
}

/// A queued or running login attempt.
struct Attempt {
    from: IpAddr,
    name: String,
    secret: Secret,
    /// Set when the attempt leaves the queue.
    verdict: OnceLock<Result<(), Denied>>,
}

impl fmt::Debug for Hashing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.counts().fmt(f)
    }
}

impl Hashing {
    /// Checks a secret by calling `verify` with the Argon2 buffer, once this attempt is first in the queue. `verify` is
    /// not called if the attempt is refused, or if it shares the result of an identical attempt.
    pub(super) fn check(
        &self,
        from: IpAddr,
        name: &str,
        secret: &str,
        verify: impl FnOnce(&mut Vec<Block>) -> bool,
    ) -> Result<(), Denied> {
        let verdict = self.queue_and_verify(network_of(from), name, secret, verify);
        let count = match verdict {
            Ok(()) => return verdict,
            Err(Denied::Unknown | Denied::NotInFile) => &self.wrong,
            Err(Denied::Busy) => &self.busy,
            Err(Denied::PutOff(_)) => &self.put_off,
        };
        count.fetch_add(1, Ordering::Relaxed);
        verdict
    }

    /// Counts a wrong secret that needed no hash.
    pub(super) fn count_wrong_secret(&self) {
        self.wrong.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn counts(&self) -> Counts {
        let of = |count: &AtomicU64| count.load(Ordering::Relaxed);
        Counts { hashes: of(&self.hashes), busy: of(&self.busy), put_off: of(&self.put_off), wrong: of(&self.wrong) }
    }

    fn queue_and_verify(
        &self,
        from: IpAddr,
        name: &str,
        secret: &str,
        verify: impl FnOnce(&mut Vec<Block>) -> bool,
    ) -> Result<(), Denied> {
        let mut queue = self.queue.lock();
        queue.failures.admit(from, Instant::now())?;
        if let Some(same) = queue.attempts.iter().find(|attempt| attempt.has_credentials(name, secret)) {
            // The reference count shows how many callers share the attempt: the queue holds one reference, and each
            // caller holds one.
            if Arc::strong_count(same) > MAX_SHARING {
                return Err(Denied::Busy);
            }
            let same = Arc::clone(same);
            loop {
                match same.verdict.get() {
                    Some(&verdict) => return verdict,
                    None => self.next.wait(&mut queue),
                }
            }
        }
        let (name, secret) = (name.to_owned(), Secret(secret.to_owned()));
        let attempt = Arc::new(Attempt { from, name, secret, verdict: OnceLock::new() });
        queue.add(&attempt)?;
        // Adding this attempt may have evicted another. Wake the waiters, so that the evicted one returns.
        self.next.notify_all();
        while !queue.attempts.front().is_some_and(|first| Arc::ptr_eq(first, &attempt)) {
            if let Some(&verdict) = attempt.verdict.get() {
                return verdict;
            }
            self.next.wait(&mut queue);
        }
        // Check the throttle again, because other clients at this address may have sent wrong secrets while this
        // attempt waited.
        let admitted = queue.failures.admit(from, Instant::now());
        drop(queue);
        let turn = Turn { hashing: self, attempt: &attempt };
        let verdict = admitted.and_then(|()| {
            self.hashes.fetch_add(1, Ordering::Relaxed);
            if verify(&mut self.memory.lock()) { Ok(()) } else { Err(Denied::Unknown) }
        });
        turn.end(verdict);
        verdict
    }
}

impl Attempt {
    fn has_credentials(&self, name: &str, secret: &str) -> bool {
        self.name == name && self.secret.equals(secret)
    }
}

/// A guard held while the first attempt in the queue is verified. Dropping it lets the next attempt begin, also after a
/// panic.
struct Turn<'a> {
    hashing: &'a Hashing,
    attempt: &'a Attempt,
}

impl Turn<'_> {
    fn end(self, verdict: Result<(), Denied>) {
        // Only the holder of this guard sets the verdict, and only here.
        _ = self.attempt.verdict.set(verdict);
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut queue = self.hashing.queue.lock();
        if *self.attempt.verdict.get_or_init(|| Err(Denied::Busy)) == Err(Denied::Unknown) {
            queue.failures.record_failure(self.attempt.from, Instant::now());
        }
        queue.advance();
        self.hashing.next.notify_all();
    }
}

/// The addresses that have sent wrong secrets.
#[derive(Default)]
struct FailedLogins(BTreeMap<IpAddr, Guesses>);

struct Guesses {
    wrong: u32,
    last: Instant,
}

impl Guesses {
    /// How long the address has to wait after its last wrong secret.
    fn backoff(&self) -> Duration {
        match self.wrong.checked_sub(FREE_GUESSES) {
            None => Duration::ZERO,
            Some(more) => MIN_BACKOFF.saturating_mul(2_u32.saturating_pow(more)).min(MAX_BACKOFF),
        }
    }

    fn is_expired(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.last) >= FAILURE_TTL
    }
}

impl FailedLogins {
    /// The number of wrong secrets recorded for this address.
    fn count(&self, from: IpAddr) -> u32 {
        self.0.get(&from).map_or(0, |guesses| guesses.wrong)
    }

    /// Refuses a throttled address.
    fn admit(&self, from: IpAddr, now: Instant) -> Result<(), Denied> {
        let Some(guesses) = self.0.get(&from) else { return Ok(()) };
        let left = guesses.backoff().saturating_sub(now.saturating_duration_since(guesses.last));
        if left.is_zero() { Ok(()) } else { Err(Denied::PutOff(left)) }
    }

    fn record_failure(&mut self, from: IpAddr, now: Instant) {
        if !self.0.contains_key(&from) && self.0.len() >= MAX_ADDRESSES {
            self.evict(now);
        }
        let guesses = self.0.entry(from).or_insert(Guesses { wrong: 0, last: now });
        if guesses.is_expired(now) {
            guesses.wrong = 0;
        }
        guesses.wrong = guesses.wrong.saturating_add(1);
        guesses.last = now;
    }

    /// Frees space in the table by removing the expired addresses. If none has expired, removes the address with the
    /// fewest wrong secrets, choosing the oldest in a tie.
    fn evict(&mut self, now: Instant) {
        self.0.retain(|_, guesses| !guesses.is_expired(now));
        if self.0.len() >= MAX_ADDRESSES {
            let least = self.0.iter().min_by_key(|(_, guesses)| (guesses.wrong, guesses.last)).map(|(&from, _)| from);
            if let Some(from) = least {
                self.0.remove(&from);
            }
        }
    }
}

/// The key by which an address is throttled. An IPv4 address is its own key. An IPv6 address is reduced to its /64
/// network, because a host can use any address in that network.
fn network_of(address: IpAddr) -> IpAddr {
    const HOST_BITS: u32 = 64;
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> HOST_BITS << HOST_BITS).into(),
        address => address,
    }
}

/// Hashes a new random secret at Argon2's lowest cost: 24 random bytes cannot be brute-forced.
pub(super) fn hash(secret: &str) -> Result<String, argon2::password_hash::Error> {
    let params = Params::new(Params::MIN_M_COST, Params::MIN_T_COST, Params::MIN_P_COST, None)?;
    let argon2 = Argon2::new(Algorithm::default(), Version::default(), params);
    argon2.hash_password(secret.as_bytes()).map(|hash| hash.to_string())
}

/// Whether `hash` matches `secret`. Computes in `memory`, which grows if it is too small.
pub(super) fn is_hash_of(hash: &PasswordHash, secret: &str, memory: &mut Vec<Block>) -> bool {
    try_verify(hash, secret, memory).unwrap_or(false)
}

/// `None` if the hash is not a valid Argon2 hash.
fn try_verify(hash: &PasswordHash, secret: &str, memory: &mut Vec<Block>) -> Option<bool> {
    let (salt, expected) = (hash.salt.as_ref()?, hash.hash.as_ref()?);
    let algorithm = Algorithm::try_from(hash.algorithm.as_str()).ok()?;
    let version = hash.version.map(Version::try_from).transpose().ok()?.unwrap_or_default();
    let params = Params::try_from(hash).ok()?;
    if memory.len() < params.block_count() {
        memory.resize(params.block_count(), Block::new());
    }
    let mut output = [0; Output::MAX_LENGTH];
    let output = output.get_mut(..expected.len())?;
    let argon2 = Argon2::new(algorithm, version, params);
    argon2.hash_password_into_with_memory(secret.as_bytes(), salt, output, memory).ok()?;
    Some(output.ct_eq(expected.as_bytes()).into())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::sync::mpsc::{Receiver, Sender, channel};
    use std::thread::{self, ScopedJoinHandle};

    use super::*;

    const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1));

    fn address(number: u32) -> IpAddr {
        std::net::Ipv4Addr::from_bits(0x0b00_0000 + number).into()
    }

    fn wait_for(what: impl Fn() -> bool) {
        while !what() {
            thread::yield_now();
        }
    }

    /// A [`Hashing`] whose computations block until the test sends their result.
    #[derive(Default)]
    struct Held {
        hashing: Hashing,
    }

    impl Held {
        /// Begins a login attempt, and waits until it is queued. Its hash blocks until the test sends the result.
        fn begin<'scope>(
            &'scope self,
            scope: &'scope thread::Scope<'scope, '_>,
            from: IpAddr,
            secret: &'static str,
        ) -> (Sender<bool>, ScopedJoinHandle<'scope, Result<(), Denied>>) {
            let (sender, result): (_, Receiver<bool>) = channel();
            let before = self.hashing.queue.lock().attempts.len();
            let verify = move |_: &mut Vec<Block>| result.recv().unwrap();
            let thread = scope.spawn(move || self.hashing.check(from, "alice", secret, verify));
            wait_for(|| self.hashing.queue.lock().attempts.len() > before);
            (sender, thread)
        }

        /// The number of wrong secrets recorded for [`HERE`].
        fn failure_count(&self) -> u32 {
            self.hashing.queue.lock().failures.count(HERE)
        }

        /// Makes the backoff after the next wrong secret longer than any test.
        fn force_long_backoff(&self) {
            let last = Instant::now().checked_sub(MAX_BACKOFF).unwrap();
            self.hashing.queue.lock().failures.0.insert(HERE, Guesses { wrong: 2 * FREE_GUESSES, last });
        }

        fn expect_denial(&self, from: IpAddr, secret: &str) -> Denied {
            self.hashing.check(from, "alice", secret, |_| panic!("no hash may be computed")).unwrap_err()
        }
    }

    fn secrets() -> impl Iterator<Item = &'static str> {
        (0..).map(|number| &*format!("secret {number}").leak())
    }

    #[test]
    fn queue_is_bounded_per_address_and_in_total() {
        let held = Held::default();
        let mut secrets = secrets();
        thread::scope(|scope| {
            let mut begun = vec![held.begin(scope, HERE, secrets.next().unwrap())];
            begun.extend(secrets.by_ref().take(MAX_WAITING / 2).map(|secret| held.begin(scope, HERE, secret)));
            assert_eq!(held.expect_denial(HERE, "one more"), Denied::Busy);
            let others = (0..).zip(secrets).take(MAX_WAITING / 2);
            begun.extend(others.map(|(number, secret)| held.begin(scope, address(number), secret)));
            assert_eq!(held.expect_denial(address(1000), "one more"), Denied::Busy);
            wait_for(|| held.hashing.counts().hashes > 0);
            assert_eq!(held.hashing.counts(), Counts { hashes: 1, busy: 2, ..Counts::default() }, "one at a time");
            for (end, thread) in begun {
                end.send(true).unwrap();
                assert_eq!(thread.join().unwrap(), Ok(()));
            }
        });
        assert_eq!(held.hashing.counts().hashes, 1 + MAX_WAITING as u64);
        assert_eq!(held.hashing.check(HERE, "alice", "late", |_| true), Ok(()), "there is room again");
    }

    #[test]
    fn address_with_fewer_failed_logins_is_verified_first() {
        let held = Held::default();
        let failures: Vec<_> = (0..).take(1 + MAX_WAITING).map(address).collect();
        for &guesser in &failures {
            assert_eq!(held.hashing.check(guesser, "alice", "wrong", |_| false), Err(Denied::Unknown));
        }
        thread::scope(|scope| {
            let guesses = failures.iter().zip(secrets());
            let mut begun: Vec<_> = guesses.map(|(&from, secret)| held.begin(scope, from, secret)).collect();
            assert_eq!(held.expect_denial(address(0), "one more guess"), Denied::Busy);
            let (right, result): (_, Receiver<bool>) = channel();
            let hashing = &held.hashing;
            let honest = scope.spawn(move || hashing.check(HERE, "alice", "right", |_| result.recv().unwrap()));
            let (_, lost) = begun.pop().unwrap();
            assert_eq!(lost.join().unwrap(), Err(Denied::Busy), "the last of those who guess made room");
            let mut begun = begun.into_iter();
            let (end, first) = begun.next().unwrap();
            end.send(false).unwrap();
            assert_eq!(first.join().unwrap(), Err(Denied::Unknown));
            right.send(true).unwrap();
            assert_eq!(honest.join().unwrap(), Ok(()), "before all others that wait");
            for (end, thread) in begun {
                end.send(true).unwrap();
                assert_eq!(thread.join().unwrap(), Ok(()));
            }
        });
    }

    #[test]
    fn callers_with_the_same_credentials_share_a_hash() {
        for is_right in [true, false] {
            let expected = if is_right { Ok(()) } else { Err(Denied::Unknown) };
            let held = Held::default();
            thread::scope(|scope| {
                let (end, first) = held.begin(scope, HERE, "shared");
                let attempt = Arc::clone(&held.hashing.queue.lock().attempts[0]);
                let of_its_own = Arc::strong_count(&attempt);
                let share = || held.hashing.check(HERE, "alice", "shared", |_| panic!("a second hash"));
                let sharing: Vec<_> = (of_its_own..=MAX_SHARING).map(|_| scope.spawn(share)).collect();
                wait_for(|| Arc::strong_count(&attempt) == of_its_own + sharing.len());
                assert_eq!(share(), Err(Denied::Busy), "the number of threads that wait has a bound");
                end.send(is_right).unwrap();
                for thread in [first].into_iter().chain(sharing) {
                    assert_eq!(thread.join().unwrap(), expected);
                }
            });
            assert_eq!(held.hashing.counts().hashes, 1);
            assert_eq!(held.failure_count(), u32::from(!is_right), "one secret is one guess");
        }
    }

    #[test]
    fn wrong_secrets_throttle_only_the_address_that_sent_them() {
        let held = Held::default();
        for guesses in 1..FREE_GUESSES {
            assert_eq!(held.hashing.check(HERE, "alice", "wrong", |_| false), Err(Denied::Unknown));
            assert_eq!(held.failure_count(), guesses);
        }
        held.force_long_backoff();
        assert_eq!(held.hashing.check(HERE, "alice", "wrong", |_| false), Err(Denied::Unknown));
        let refused = held.expect_denial(HERE, "right");
        assert_matches!(refused, Denied::PutOff(left) if left <= MAX_BACKOFF);
        assert_eq!(held.hashing.check(address(1), "alice", "right", |_| true), Ok(()));
        let guesses = u64::from(FREE_GUESSES);
        assert_eq!(held.hashing.counts(), Counts { hashes: guesses + 1, busy: 0, put_off: 1, wrong: guesses });
    }

    #[test]
    fn throttling_applies_to_queued_attempts() {
        let held = Held::default();
        held.force_long_backoff();
        thread::scope(|scope| {
            let (end, first) = held.begin(scope, HERE, "wrong");
            let (unused, next) = held.begin(scope, HERE, "wrong, too");
            drop(unused);
            end.send(false).unwrap();
            assert_eq!(first.join().unwrap(), Err(Denied::Unknown));
            assert_matches!(next.join().unwrap(), Err(Denied::PutOff(_)));
        });
        assert_eq!(held.hashing.counts().hashes, 1);
    }

    #[test]
    fn panic_in_verification_does_not_block_the_queue() {
        let hashing = Hashing::default();
        let panicked = thread::scope(|scope| {
            scope.spawn(|| hashing.check(HERE, "alice", "x", |_| panic!("on purpose"))).join().is_err()
        });
        assert!(panicked);
        assert_eq!(hashing.check(HERE, "alice", "x", |_| true), Ok(()));
    }

    #[test]
    fn backoff_doubles_up_to_a_limit_and_expires() {
        let (mut failures, start) = (FailedLogins::default(), Instant::now());
        let mut now = start;
        let mut pauses = Vec::new();
        for _ in 0..FREE_GUESSES + 8 {
            assert_eq!(failures.admit(HERE, now), Ok(()));
            failures.record_failure(HERE, now);
            let Err(Denied::PutOff(left)) = failures.admit(HERE, now) else { continue };
            assert!(failures.admit(HERE, now + left - Duration::from_nanos(1)).is_err());
            pauses.push(left.as_secs());
            now += left;
        }
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60, 60]);
        now += FAILURE_TTL;
        failures.record_failure(HERE, now);
        assert_eq!(failures.admit(HERE, now), Ok(()), "the count is reset");
    }

    #[test]
    fn full_address_table_keeps_addresses_with_most_failed_logins() {
        let (mut failures, now) = (FailedLogins::default(), Instant::now());
        (0..FREE_GUESSES).for_each(|_| failures.record_failure(HERE, now));
        let many = u32::try_from(MAX_ADDRESSES).unwrap() * 2;
        (0..many)
            .for_each(|number| failures.record_failure(address(number), now + Duration::from_millis(number.into())));
        assert_eq!(failures.0.len(), MAX_ADDRESSES);
        assert!(failures.admit(HERE, now).is_err(), "others cannot make the node forget a guesser");
        assert!(!failures.0.contains_key(&address(0)) && failures.0.contains_key(&address(many - 1)));
        failures.record_failure(address(many), now + 2 * FAILURE_TTL);
        assert_eq!(failures.0.len(), 1);
    }

    #[test]
    fn ipv6_network_counts_as_one_address() {
        for (address, network) in [
            ("10.0.0.1", "10.0.0.1"),
            ("::ffff:10.0.0.1", "10.0.0.1"),
            ("2001:db8:1:2:3:4:5:6", "2001:db8:1:2::"),
            ("2001:db8:1:2::", "2001:db8:1:2::"),
            ("2001:db8:1:3::1", "2001:db8:1:3::"),
        ] {
            assert_eq!(network_of(address.parse().unwrap()), network.parse::<IpAddr>().unwrap(), "{address}");
        }
    }

    #[test]
    fn hashing_reuses_its_buffer() {
        let [one, two] = ["one", "two"].map(|secret| hash(secret).unwrap());
        let [one, two] = [&one, &two].map(|hash| PasswordHash::new(hash).unwrap());
        let mut memory = Vec::new();
        assert!(is_hash_of(&one, "one", &mut memory) && !is_hash_of(&one, "two", &mut memory));
        let buffer = (memory.as_ptr(), memory.len());
        assert!(is_hash_of(&two, "two", &mut memory) && !is_hash_of(&two, "one", &mut memory));
        assert_eq!((memory.as_ptr(), memory.len()), buffer);
    }
}
