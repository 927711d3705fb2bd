//! The driver's input queue. The thread that adds an input also runs the driver.
//!
//! Handing an input to a second thread, which hands the response to a third, costs more than processing most inputs. So
//! no thread owns the driver. A thread that adds an input and finds the driver free runs one turn. A thread that finds
//! it busy leaves its input in the queue, and the current holder checks the queue again after releasing the driver.
//! This is flat combining (Hendler, Incze, Shavit, Tzafrir, "Flat combining and the synchronization-parallelism
//! tradeoff", 2010).
//!
//! The driver's own thread runs the ticks. It also takes over when a turn has shortened its sleep, or when the backlog
//! would occupy another thread for too long, and continues until the queue is empty.

use std::cell::Cell;
use std::collections::VecDeque;
use std::panic::{self, AssertUnwindSafe};

use super::NodeError;
use super::driver::{Driver, TurnOutcome};
use super::input::Input;
use crate::sync::{Condvar, Mutex, race, thread_local};

/// The maximum number of driver turns that a sending thread runs: one for its input, and one for inputs that arrived
/// meanwhile.
const TURNS: usize = 2;

thread_local! {
    /// Whether this thread is inside [`CombiningQueue::together`] or [`CombiningQueue::hand_over`].
    static TOGETHER: Cell<bool> = const { Cell::new(false) };
}

/// The inputs, and the driver that handles them.
#[derive(Default)]
pub(crate) struct CombiningQueue {
    queue: Mutex<Queue>,
    /// Notified when the driver's own thread must take over or end.
    wakeup: Condvar,
    /// The driver; `None` before it starts and after it has ended. Only the driver's own thread blocks on this lock.
    /// All other threads use `try_lock`.
    driver: Mutex<Option<Box<Driver>>>,
}

#[derive(Default)]
struct Queue {
    inputs: VecDeque<Input>,
    must_wake: bool,
    /// Whether the driver has ended; the queue then refuses every input.
    closed: bool,
    /// Why the driver ended. [`CombiningQueue::run`] takes and returns it.
    outcome: Option<Result<(), NodeError>>,
}

/// The driver has stopped. The input was dropped with its response channel, so the receiver is disconnected.
#[derive(Debug)]
pub(crate) struct Ended;

/// Runs `enqueue`, whose calls of [`CombiningQueue::send`] only queue their inputs.
fn without_driving<T>(enqueue: impl FnOnce() -> T) -> T {
    struct ResetOnDrop;
    impl Drop for ResetOnDrop {
        fn drop(&mut self) {
            TOGETHER.set(false);
        }
    }
    TOGETHER.set(true);
    let _reset = ResetOnDrop;
    enqueue()
}

impl CombiningQueue {
    /// Adds an input, and runs the driver if no other thread does.
    pub(crate) fn send(&self, input: Input) -> Result<(), Ended> {
        {
            let mut queue = self.queue.lock();
            if queue.closed {
                return Err(Ended);
            }
            queue.inputs.push_back(input);
        }
        if !TOGETHER.get() {
            self.drive();
        }
        Ok(())
    }

    /// Queues all inputs that `enqueue` sends and only then runs the driver, so that one turn handles them all.
    pub(crate) fn together<T>(&self, enqueue: impl FnOnce() -> T) -> T {
        let result = without_driving(enqueue);
        self.drive();
        result
    }

    /// Queues all inputs that `enqueue` sends, and leaves them to the driver's own thread. A thread that must not block uses
    /// this, because a turn may wait for the disk.
    pub(crate) fn hand_over<T>(&self, enqueue: impl FnOnce() -> T) -> T {
        let result = without_driving(enqueue);
        if !self.is_empty() {
            self.wakeup.notify_one();
        }
        result
    }

    /// Runs the driver, unless another thread does.
    fn drive(&self) {
        for _ in 0..TURNS {
            // If another thread holds the driver, it rechecks the queue after releasing the lock, so it will process
            // this input.
            let Some(mut driver) = self.driver.try_lock() else { return };
            let planned = driver.as_ref().map(|driver| driver.wake_at());
            let after = self.turn(&mut driver);
            let is_sooner = driver.as_ref().map(|driver| driver.wake_at()) < planned;
            drop(driver);
            if is_sooner {
                break;
            }
            if after != Some(TurnOutcome::More) && (race!(LostInput) || self.is_empty()) {
                return;
            }
        }
        self.queue.lock().must_wake = true;
        self.wakeup.notify_one();
    }

    /// Runs the driver in its own thread until [`Input::Stop`], or until the store fails.
    pub(crate) fn run(&self, mut driver: Driver) -> Result<(), NodeError> {
        driver.begin();
        *self.driver.lock() = Some(Box::new(driver));
        loop {
            let wake_at = {
                let mut driver = self.driver.lock();
                while self.turn(&mut driver) == Some(TurnOutcome::More) {}
                driver.as_ref().map(|driver| driver.wake_at())
            };
            let mut queue = self.queue.lock();
            let Some(wake_at) = wake_at else { return queue.outcome.take().unwrap_or(Err(NodeError::Panicked)) };
            while queue.inputs.is_empty() && !queue.must_wake {
                if self.wakeup.wait_until(&mut queue, wake_at).timed_out() {
                    break;
                }
            }
            queue.must_wake = false;
        }
    }

    /// Runs one turn of the driver in `taken`; does nothing if the driver has ended.
    fn turn(&self, taken: &mut Option<Box<Driver>>) -> Option<TurnOutcome> {
        let mut driver = taken.take()?;
        let batch = self.batch();
        // Unwind safe: a driver that panicked is dropped.
        let outcome = match panic::catch_unwind(AssertUnwindSafe(|| driver.turn(batch))) {
            Ok(Ok(TurnOutcome::Stop)) => driver.outcome(),
            Ok(Ok(after)) => {
                *taken = Some(driver);
                return Some(after);
            }
            Ok(Err(error)) => Err(error.into()),
            Err(_) => Err(NodeError::Panicked),
        };
        let left = {
            let mut queue = self.queue.lock();
            (queue.closed, queue.must_wake, queue.outcome) = (true, true, Some(outcome));
            std::mem::take(&mut queue.inputs)
        };
        drop((left, driver));
        self.wakeup.notify_one();
        None
    }

    /// Takes one input out of the queue, for tests without a driver.
    #[cfg(test)]
    pub(crate) fn take_one(&self) -> Option<Input> {
        self.queue.lock().inputs.pop_front()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.lock().inputs.is_empty()
    }

    /// Takes the inputs of one turn.
    pub(crate) fn batch(&self) -> VecDeque<Input> {
        std::mem::take(&mut self.queue.lock().inputs)
    }
}
