//! Ensures that each call forwarded to a leader becomes an entry at most once, and in the order of its multicall.
//!
//! A message may arrive twice: the transport resends it if a connection breaks before the response, and a proxy between
//! the nodes may do so too. The services deduplicate a command only if it has a request ID. So the leader tracks the
//! calls forwarded to it in its epoch, and a node forwards a call only once per epoch. The leader also drops calls for
//! another epoch, because it may have appended them before a restart.
//!
//! A message may also arrive late. Suppose that a connection breaks while a multicall's first write is in transit, and that
//! the second write takes a new connection and arrives earlier. The leader then drops the first write, as if it were lost.
//!
//! *Caveat*: the leader tracks only the last 65,536 calls. A later duplicate in the same epoch is appended again.

use std::collections::{BTreeSet, VecDeque};

use crate::types::{Ballot, NodeId};

/// How many calls are tracked.
const MAX_CALLS: usize = 1 << 16;

/// The calls that peers have forwarded to this node in the last epoch that it led, whatever their outcome.
#[derive(Debug, Clone, Default)]
pub(super) struct Forwarded {
    epoch: Option<Ballot>,
    /// The calls, by sender, the number of the first call of their run, and their own number. A single call is its own run.
    known: BTreeSet<(NodeId, u64, u64)>,
    /// The calls in `known` in order of arrival, for eviction.
    order: VecDeque<(NodeId, u64, u64)>,
}

impl Forwarded {
    /// An empty set, for an epoch that this node begins to lead.
    pub(super) fn for_epoch(epoch: Ballot) -> Self {
        Self { epoch: Some(epoch), ..Self::default() }
    }

    /// Records a call, and evicts the oldest beyond the limit. Returns `false` for a duplicate.
    fn insert(&mut self, call: (NodeId, u64, u64)) -> bool {
        if !self.known.insert(call) {
            return false;
        }
        self.order.push_back(call);
        if self.order.len() > MAX_CALLS
            && let Some(oldest) = self.order.pop_front()
        {
            self.known.remove(&oldest);
        }
        true
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Forwarded {
    /// Whether the leader should append the forwarded call `id` of the run that began with the call `first`. The call must
    /// be neither a duplicate nor overtaken, and must name the current epoch.
    pub(super) fn is_new(&mut self, from: NodeId, first: u64, id: u64, epoch: Ballot) -> bool {
        mutant!(ForwardsHeardTwice => return true);
        Some(epoch) == self.epoch && !self.is_overtaken(from, first, id) && self.insert((from, first, id))
    }

    /// Whether a later call of the run has arrived already.
    fn is_overtaken(&self, from: NodeId, first: u64, id: u64) -> bool {
        mutant!(LateForwardAppended => return false);
        self.known.range(..=(from, first, u64::MAX)).next_back().is_some_and(|&latest| latest > (from, first, id))
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::service::command::{Action, Command};
    use crate::strong::Message;
    use crate::strong::snapshots::tests::SingleNode;

    #[test]
    pub(crate) fn forwarded_call_that_arrives_twice_is_appended_once() {
        let mut alone = SingleNode::new();
        let (peer, epoch) = (NodeId::new(2).unwrap(), alone.strong.log().leads().unwrap());
        let earlier = Ballot { round: epoch.round - 1, ..epoch };
        let action = Action::KvPut { key: "k", value: "<int>1</int>", fence: None };
        let command = Command { request: None, time_ms: 0, author: 2, action }.encode();
        let mut length = alone.strong.log().durable().length();
        for (id, epoch, entries) in [
            (7, epoch, 1),
            (7, epoch, 0),
            (8, epoch, 1),
            (7, epoch, 0),
            // This call was sent before the node restarted, so the node may already have appended it.
            (10, earlier, 0),
        ] {
            let message = Message::Forward { id, epoch, first: None, command: command.clone() };
            alone.step(|strong, out| strong.on_call(peer, message, out));
            length += entries;
            assert_eq!(alone.strong.log().durable().length(), length, "call {id} for {epoch:?}");
        }
    }

    #[test]
    pub(crate) fn forwarded_call_is_dropped_after_a_later_call_of_its_run() {
        let mut alone = SingleNode::new();
        let epoch = alone.strong.log().leads().unwrap();
        let action = Action::KvPut { key: "k", value: "<int>1</int>", fence: None };
        let command = Command { request: None, time_ms: 0, author: 2, action }.encode();
        let mut length = alone.strong.log().durable().length();
        // The calls 10, 12, 14 and 15 of node 2 are one run.
        for (node, id, first, entries) in [
            (2, 14, Some(10), 1),
            (2, 10, None, 0),
            (2, 12, Some(10), 0),
            (2, 13, Some(11), 1),
            (2, 9, None, 1),
            (3, 12, Some(10), 1),
            (2, 15, Some(10), 1),
        ] {
            let message = Message::Forward { id, epoch, first, command: command.clone() };
            alone.step(|strong, out| strong.on_call(NodeId::new(node).unwrap(), message, out));
            length += entries;
            assert_eq!(alone.strong.log().durable().length(), length, "call {id} of node {node}");
        }
    }

    #[test]
    fn oldest_forwarded_call_is_evicted_at_limit() {
        let node = NodeId::new(2).unwrap();
        let epoch = Ballot { round: 1, node };
        let mut forwarded = Forwarded { epoch: Some(epoch), ..Forwarded::default() };
        for id in 0..=MAX_CALLS as u64 {
            assert!(forwarded.is_new(node, id, id, epoch) && !forwarded.is_new(node, id, id, epoch), "{id}");
        }
        assert_eq!((forwarded.known.len(), forwarded.order.len()), (MAX_CALLS, MAX_CALLS));
        assert!(!forwarded.is_new(node, 1, 1, epoch) && forwarded.is_new(node, 0, 0, epoch));
    }
}
