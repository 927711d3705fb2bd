//! Queues that collect clients' commands, reads and proposals until the driver takes them as one batch.
//!
//! While the leader's window of batches is full, a new command can only join the next batch. While the leader waits for
//! a majority to confirm its leadership, a new read can only join the next confirmation round. A driver turn for such a
//! call could start nothing, and would cost more than all other work for the call. So the HTTP threads queue these
//! calls without waking the driver. The driver drains a queue as soon as the batch or round completes, and at every
//! tick. Only the first call after [`BatchQueue::listen`] wakes the driver.

use std::sync::Arc;

use super::input::Input;
use super::{Era, Problem};
use crate::sync::{Mutex, race};

/// A queue of calls of one kind.
#[derive(Default)]
pub(crate) struct BatchQueue {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    waiting: Vec<Input>,
    /// Whether the next call wakes the driver.
    listening: bool,
    /// Whether the driver has ended; the queue then drops every call.
    closed: bool,
}

impl BatchQueue {
    /// Appends a call, and returns whether the caller must wake the driver. If the driver has stopped, this drops the
    /// call and its response channel, so the client stops waiting.
    #[must_use]
    pub(crate) fn push(&self, input: Input) -> bool {
        let mut state = self.state.lock();
        if state.closed {
            return false;
        }
        state.waiting.push(input);
        std::mem::take(&mut state.listening)
    }

    /// Moves all calls to the end of `batch`.
    pub(crate) fn take(&self, batch: &mut impl Extend<Input>) {
        batch.extend(self.state.lock().waiting.drain(..));
    }

    /// Makes the next call wake the driver. Returns `false` if a call is already in the queue.
    pub(crate) fn listen(&self) -> bool {
        let mut state = self.state.lock();
        state.listening = state.waiting.is_empty() || race!(MissedCall);
        state.listening
    }

    /// Drops all queued and future calls, because the driver has stopped.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        state.waiting.clear();
    }
}

/// The batch queues, and the state that the driver publishes to the HTTP threads.
#[derive(Default)]
pub(crate) struct BatchQueues {
    /// Clients' commands, which wait while the leader's window of batches is full.
    pub(crate) commands: BatchQueue,
    /// Clients' linearizable reads, which wait while a confirmation round is running.
    pub(crate) reads: BatchQueue,
    /// Clients' proposals. They wait here while the driver has its maximum number of proposal batches in flight. That
    /// limit applies only while some running proposal is in its first ballot, because a retry can take much longer.
    pub(crate) proposals: BatchQueue,
    /// A description of the state that this node has lost. It is set while the loss keeps the node from voting in a
    /// protocol.
    pub(crate) lost_state: Mutex<Option<Arc<str>>>,
    /// The node's last restart or reset.
    pub(crate) era: Mutex<Era>,
    /// Problems that need an operator.
    pub(crate) problems: Mutex<Vec<Problem>>,
    /// The cluster's ID, once this node knows it.
    pub(crate) cluster_id: Mutex<Option<Arc<str>>>,
}

/// The kinds of client calls that the driver is ready to process.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Demand {
    pub(crate) commands: bool,
    pub(crate) reads: bool,
    pub(crate) proposals: bool,
}

impl BatchQueues {
    fn queues_for(&self, demand: Demand) -> impl Iterator<Item = &BatchQueue> {
        let all = [(demand.commands, &self.commands), (demand.reads, &self.reads), (demand.proposals, &self.proposals)];
        all.into_iter().filter_map(|(is_demanded, queue)| is_demanded.then_some(queue))
    }

    /// Moves the calls of the kinds in `demand` to the end of `batch`.
    pub(crate) fn take(&self, demand: Demand, batch: &mut impl Extend<Input>) {
        self.queues_for(demand).for_each(|queue| queue.take(batch));
    }

    /// Arranges for the next call of any kind in `demand` to wake the driver. Returns `false` if such a call is already
    /// queued.
    pub(crate) fn listen(&self, demand: Demand) -> bool {
        self.queues_for(demand).all(BatchQueue::listen)
    }

    pub(crate) fn close(&self) {
        self.queues_for(Demand { commands: true, reads: true, proposals: true }).for_each(BatchQueue::close);
    }
}
