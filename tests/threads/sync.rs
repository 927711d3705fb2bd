//! A shuttle implementation of `src/base/sync.rs` for the files under test, with the same names and signatures.
//!
//! Time passes only while the poller waits. A wait of up to [`SHORT`] times out unless it is woken first. A longer wait
//! either times out at once or never does. So a lost wake-up shows as a deadlock instead of being hidden by a timeout.

use std::cell::Cell;
use std::ops::{Add, Deref, DerefMut};
use std::sync::{PoisonError, TryLockError};
use std::time::Duration;

use shuttle::rand::Rng;
use shuttle::sync;
pub(crate) use shuttle::sync::atomic::AtomicBool;
pub(crate) use shuttle::thread;

pub(crate) use crate::rpc::fakes::TcpStream;

/// The longest wait that is sure to end by its timeout.
pub(crate) const SHORT: Duration = Duration::from_secs(1);

/// The race conditions that can be injected into the files under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Race {
    /// The driver requests a wake-up, and misses a call that is already queued.
    MissedCall,
    /// A thread releases the driver, and does not notice an input that came meanwhile.
    LostInput,
    /// The watcher reports no event for a call that arrived before its socket was registered.
    UnseenEvent,
    /// A connection whose reply was sent waits for a call that has already come.
    ForgottenEvent,
    /// The poller goes to sleep although a reply waits for it.
    ForgottenReply,
}

std::thread_local! {
    static PLANTED: Cell<Option<Race>> = const { Cell::new(None) };
    static NOW: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Injects a race condition; `None` removes it.
pub(crate) fn plant(race: Option<Race>) {
    PLANTED.set(race);
}

/// Whether this race condition is injected.
pub(crate) fn is_planted(race: Race) -> bool {
    PLANTED.get() == Some(race)
}

macro_rules! race {
    ($name:ident) => {
        $crate::sync::is_planted($crate::sync::Race::$name)
    };
}
pub(crate) use race;

/// Resets the clock for the next schedule.
pub(crate) fn reset() {
    NOW.set(Duration::ZERO);
}

/// A time on a clock that only [`pass`] advances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instant(Duration);

impl Instant {
    pub(crate) fn now() -> Self {
        Self(NOW.get())
    }

    pub(crate) fn elapsed(&self) -> Duration {
        Self::now().saturating_duration_since(*self)
    }

    pub(crate) fn saturating_duration_since(&self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(duration))
    }
}

/// Advances the clock.
pub(crate) fn pass(duration: Duration) {
    NOW.set(NOW.get().saturating_add(duration));
}

#[derive(Default)]
pub(crate) struct Mutex<T>(sync::Mutex<T>);

/// `None` only while [`MutexGuard::unlocked`] or a [`Condvar`] has released the lock.
pub(crate) struct MutexGuard<'a, T>(&'a Mutex<T>, Option<sync::MutexGuard<'a, T>>);

impl<T> Mutex<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(sync::Mutex::new(value))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        MutexGuard(self, Some(self.0.lock().unwrap_or_else(PoisonError::into_inner)))
    }

    pub(crate) fn try_lock(&self) -> Option<MutexGuard<'_, T>> {
        match self.0.try_lock() {
            Ok(guard) => Some(MutexGuard(self, Some(guard))),
            Err(TryLockError::Poisoned(poisoned)) => Some(MutexGuard(self, Some(poisoned.into_inner()))),
            Err(TryLockError::WouldBlock) => None,
        }
    }
}

impl<T> MutexGuard<'_, T> {
    pub(crate) fn unlocked<R>(guard: &mut Self, run: impl FnOnce() -> R) -> R {
        guard.1 = None;
        let result = run();
        guard.1 = guard.0.lock().1;
        result
    }
}

impl<T> Deref for MutexGuard<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.1.as_ref().unwrap()
    }
}

impl<T> DerefMut for MutexGuard<'_, T> {
    fn deref_mut(&mut self) -> &mut T {
        self.1.as_mut().unwrap()
    }
}

#[derive(Default)]
pub(crate) struct Condvar(sync::Condvar);

/// Whether a wait has ended by its timeout.
pub(crate) struct WaitTimeoutResult(bool);

impl WaitTimeoutResult {
    pub(crate) fn timed_out(&self) -> bool {
        self.0
    }
}

impl Condvar {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    pub(crate) fn notify_one(&self) {
        self.0.notify_one();
    }

    pub(crate) fn notify_all(&self) {
        self.0.notify_all();
    }

    pub(crate) fn wait_for<T>(&self, guard: &mut MutexGuard<'_, T>, timeout: Duration) -> WaitTimeoutResult {
        let is_late = shuttle::rand::thread_rng().gen_ratio(1, 4);
        if is_late || timeout <= SHORT {
            // The wait returns without a notification. If `is_late`, the caller sees a timeout. Otherwise it sees a
            // spurious wake-up, checks its condition and waits again.
            MutexGuard::unlocked(guard, thread::yield_now);
        } else {
            let held = guard.1.take().unwrap();
            guard.1 = Some(self.0.wait(held).unwrap_or_else(PoisonError::into_inner));
        }
        WaitTimeoutResult(is_late)
    }

    pub(crate) fn wait_until<T>(&self, guard: &mut MutexGuard<'_, T>, end: Instant) -> WaitTimeoutResult {
        self.wait_for(guard, end.saturating_duration_since(Instant::now()))
    }

    pub(crate) fn wait_while_for<T>(
        &self,
        guard: &mut MutexGuard<'_, T>,
        mut is_awaited: impl FnMut(&mut T) -> bool,
        timeout: Duration,
    ) -> WaitTimeoutResult {
        while is_awaited(guard) {
            if self.wait_for(guard, timeout).timed_out() {
                return WaitTimeoutResult(is_awaited(guard));
            }
        }
        WaitTimeoutResult(false)
    }
}

/// A thread-local `Cell` for shuttle's threads.
pub(crate) struct Own<T: 'static>(pub(crate) &'static thread::LocalKey<Cell<T>>);

impl<T: Copy> Own<T> {
    pub(crate) fn get(&self) -> T {
        self.0.with(Cell::get)
    }

    pub(crate) fn set(&self, value: T) {
        self.0.with(|cell| cell.set(value));
    }
}

macro_rules! own {
    ($(#[$about:meta])* static $name:ident: Cell<$kind:ty> = const { $first:expr };) => {
        $(#[$about])*
        static $name: $crate::sync::Own<$kind> = {
            shuttle::thread_local! { static CELL: Cell<$kind> = const { $first }; }
            $crate::sync::Own(&CELL)
        };
    };
}
pub(crate) use own as thread_local;
