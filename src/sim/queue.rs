//! The queue of future events, ordered by time and then by insertion.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// A queue of events. The heap holds only small keys; the events themselves are not moved.
#[derive(Debug, Clone)]
pub(super) struct Queue<T> {
    keys: BinaryHeap<Reverse<(u64, u64, usize)>>,
    events: Vec<Option<T>>,
    free: Vec<usize>,
    sequence: u64,
}

impl<T> Queue<T> {
    pub(super) const fn new() -> Self {
        Self { keys: BinaryHeap::new(), events: Vec::new(), free: Vec::new(), sequence: 0 }
    }

    pub(super) fn push(&mut self, time: u64, event: T) {
        self.sequence += 1;
        let slot = if let Some(slot) = self.free.pop() {
            self.events[slot] = Some(event);
            slot
        } else {
            self.events.push(Some(event));
            self.events.len() - 1
        };
        self.keys.push(Reverse((time, self.sequence, slot)));
    }

    /// The time of the next event.
    pub(super) fn next_time(&self) -> Option<u64> {
        self.keys.peek().map(|Reverse((time, ..))| *time)
    }

    /// The next event, and its time.
    pub(super) fn pop(&mut self) -> Option<(u64, T)> {
        let Reverse((time, _, slot)) = self.keys.pop()?;
        self.free.push(slot);
        self.events[slot].take().map(|event| (time, event))
    }
}
