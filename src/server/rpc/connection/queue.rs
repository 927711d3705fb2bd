//! The send queue of a connection. It holds a message of every call that a node's [`backlog`] can admit at once, so it
//! fills only if the peer has stopped taking messages. It then drops the oldest ones.

use std::collections::VecDeque;

use synod_protocol::delivery::Outgoing;

use crate::node::backlog;

/// The queue's limits on messages and on the total size of their values. Their excess over the backlog's is for the
/// protocols' own messages.
const MAX_MESSAGES: usize = backlog::MAX_RUNNING_CALLS + 4096;
const MAX_BYTES: usize = 2 * backlog::MAX_RUNNING_BYTES;
/// The limits on the messages of one request, and on the total size of their values.
const MAX_BATCH_MESSAGES: usize = 256;
const MAX_BATCH_BYTES: usize = 1 << 20;

#[derive(Default)]
pub(super) struct SendQueue {
    messages: VecDeque<Outgoing>,
    bytes: usize,
}

impl SendQueue {
    pub(super) fn push(&mut self, outgoing: Outgoing) {
        self.bytes += outgoing.message.weight();
        while (self.messages.len() >= MAX_MESSAGES || self.bytes > MAX_BYTES)
            && let Some(oldest) = self.messages.pop_front()
        {
            self.bytes -= oldest.message.weight();
        }
        self.messages.push_back(outgoing);
    }

    /// Removes the messages of the next request.
    pub(super) fn take_batch(&mut self) -> Vec<Outgoing> {
        let (mut count, mut bytes) = (0, 0);
        for weight in self.iter().take(MAX_BATCH_MESSAGES).map(|outgoing| outgoing.message.weight()) {
            if count > 0 && bytes + weight > MAX_BATCH_BYTES {
                break;
            }
            (count, bytes) = (count + 1, bytes + weight);
        }
        self.bytes -= bytes;
        self.messages.drain(..count).collect()
    }

    /// Undoes [`Self::take_batch`].
    pub(super) fn put_back(&mut self, batch: Vec<Outgoing>) {
        for outgoing in batch.into_iter().rev() {
            self.bytes += outgoing.message.weight();
            self.messages.push_front(outgoing);
        }
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &Outgoing> {
        self.messages.iter()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }
}
