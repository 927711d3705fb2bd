//! A leadership transfer that a client has requested at this node. [`crate::log`] describes the leader's part.

use super::Message;
use crate::Out;
use crate::log::Log;
use crate::types::NodeId;

/// How often a transfer request is repeated, in ticks. A request can fail because there is no leader, or because the
/// target does not take over at once.
pub(super) const RETRY_TICKS: u64 = 20;

/// A transfer that this node keeps requesting until its target leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PendingTransfer {
    /// The target.
    pub(super) node: NodeId,
    pub(super) until_ticks: u64,
}

impl PendingTransfer {
    /// Requests the transfer from the leader, which may be the node `id` itself.
    pub(super) fn send_request(self, id: NodeId, leader: NodeId, log: &mut Log, out: &mut Out) {
        if leader == self.node {
            return;
        }
        if leader == id {
            log.hand_over(Some(self.node));
        } else {
            out.send(leader, Message::Transfer { node: self.node });
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::assert_matches;
    use std::collections::VecDeque;

    use rand::SeedableRng;
    use rand_pcg::Pcg64Mcg;

    use super::*;
    use crate::Effect;
    use crate::ask::ClientResult;
    use crate::log::state::DurableState;
    use crate::quorum::Members;
    use crate::service::command::{Action, Command};
    use crate::strong::{Options, Replica};
    use crate::types::{Ballot, RequestId};

    /// Three nodes on a network without loss or delay.
    #[derive(Clone)]
    struct ThreeNodes {
        nodes: Vec<Replica>,
        /// The last leader epoch that each node has reported.
        reported: [Option<Ballot>; 3],
        /// The node that stalls when it begins to lead, as on a slow disk: it gets no ticks, and its messages are held
        /// in `waiting`.
        slow: Option<usize>,
        waiting: Sent,
        /// Whether forwarded calls are held too.
        delays_calls: bool,
        results: Vec<ClientResult>,
    }

    /// Messages, each with its sender and its receiver.
    type Sent = VecDeque<(NodeId, NodeId, crate::Message)>;

    fn id(at: usize) -> NodeId {
        NodeId::new(u32::try_from(at).unwrap() + 1).unwrap()
    }

    impl ThreeNodes {
        fn with_leader(seed: u64) -> Self {
            let members = Members::new((0..3).map(id)).unwrap();
            let start = |at| {
                let durable = DurableState { proven: true, ..DurableState::default() };
                Replica::new(id(at), members.clone(), Options::default(), durable, Pcg64Mcg::seed_from_u64(seed))
            };
            let mut three = Self {
                nodes: (0..3).map(start).collect(),
                reported: [None; 3],
                slow: None,
                waiting: Sent::new(),
                delays_calls: false,
                results: Vec::new(),
            };
            three.run_ticks(3 * RETRY_TICKS);
            three
        }

        /// Runs a step at one node, and delivers all resulting messages.
        fn step(&mut self, at: usize, step: impl FnOnce(&mut Replica, &mut Out)) {
            let mut sent = Sent::new();
            self.run_batch(at, step, &mut sent);
            self.deliver(sent);
        }

        fn deliver(&mut self, mut sent: Sent) {
            while let Some((from, to, message)) = sent.pop_front() {
                if self.delays_calls && matches!(message, crate::Message::Strong(Message::Forward { .. })) {
                    self.waiting.push_back((from, to, message));
                    continue;
                }
                let at = (0..3).find(|at| id(*at) == to).unwrap();
                self.run_batch(at, |strong, out| strong.on_message(from, message, out), &mut sent);
            }
        }

        fn run_batch(&mut self, at: usize, step: impl FnOnce(&mut Replica, &mut Out), sent: &mut Sent) {
            let (strong, mut out) = (&mut self.nodes[at], Out::default());
            step(strong, &mut out);
            strong.flush(&mut out);
            let sent = if self.slow == Some(at) && strong.log.leads().is_some() { &mut self.waiting } else { sent };
            for effect in out.drain() {
                match effect {
                    Effect::Send { to, message } => sent.push_back((id(at), to, message)),
                    Effect::Notify(crate::Event::Done { done, .. }) => self.results.push(done),
                    _ => {}
                }
            }
            if let Some((_, epoch)) = strong.leader() {
                assert!(self.reported[at].replace(epoch) <= Some(epoch), "{} names the earlier leader {epoch}", id(at));
            }
        }

        fn run_ticks(&mut self, ticks: u64) {
            let slow = self.slow;
            (0..ticks).flat_map(|_| 0..3).filter(|at| Some(*at) != slow).for_each(|at| self.step(at, Replica::on_tick));
        }

        /// Resumes the slow node, and delivers the held messages.
        fn release(&mut self) {
            (self.slow, self.delays_calls) = (None, false);
            let waiting = std::mem::take(&mut self.waiting);
            self.deliver(waiting);
        }

        /// The epoch that all nodes follow.
        fn epoch(&self) -> Ballot {
            let (_, epoch) = self.nodes[0].leader().unwrap();
            assert!(self.nodes.iter().all(|strong| strong.leader() == Some((epoch.node, epoch))));
            epoch
        }

        /// Tries every sequence of this many transfers, each starting as soon as the previous one completes.
        fn try_all_transfers(&self, transfers: usize) {
            let mut quiescent = self.clone();
            quiescent.run_ticks(2 * RETRY_TICKS);
            assert_eq!(quiescent.epoch(), self.epoch(), "leadership moved without a pending transfer");
            let ways = (0..3).flat_map(|requester| (0..3).map(move |to| (requester, id(to))));
            for (requester, to) in ways.filter(|(_, to)| transfers > 0 && *to != self.epoch().node) {
                let mut next = self.clone();
                next.step(requester, |strong, out| strong.transfer(to, 500, out));
                assert_eq!(next.epoch(), Ballot { round: self.epoch().round + 1, node: to });
                next.try_all_transfers(transfers - 1);
            }
        }
    }

    /// Guards against two bugs. First, nodes that keep requesting a completed transfer take leadership from each other
    /// for seconds. Second, a deposed leader may report its predecessor as leader, because the predecessor's last
    /// heartbeat is recent.
    #[test]
    pub(crate) fn consecutive_transfers_take_one_epoch_each_and_are_stable() {
        ThreeNodes::with_leader(1).try_all_transfers(3);
    }

    #[test]
    pub(crate) fn successor_with_slow_disk_keeps_leadership() {
        for seed in 0..10 {
            let mut three = ThreeNodes { slow: Some(0), ..ThreeNodes::with_leader(seed) };
            let before = three.epoch();
            three.step(0, |strong, out| strong.transfer(id(0), 500, out));
            // Node 2 has promised the new epoch, but still reports the old leader. A transfer to the old leader must
            // not count as complete.
            assert!(three.nodes[1].leader() == Some((before.node, before)) && !three.nodes[1].is_led_by(before.node));
            three.run_ticks(22);
            three.release();
            three.run_ticks(2 * RETRY_TICKS);
            assert_eq!(three.epoch(), Ballot { round: before.round + 1, node: id(0) }, "seed {seed}");
        }
    }

    #[test]
    fn write_in_flight_to_former_leader_succeeds() {
        let mut three = ThreeNodes { delays_calls: true, ..ThreeNodes::with_leader(1) };
        let action = Action::KvPut { key: "k", value: "<int>1</int>", fence: None };
        let command = Command { request: None, time_ms: 0, author: 2, action }.encode();
        three.step(1, |strong, out| strong.command(RequestId(1), command, false, 500, out));
        three.step(0, |strong, out| strong.transfer(id(0), 500, out));
        three.run_ticks(5);
        assert_eq!((three.epoch().node, three.waiting.len()), (id(0), 1));
        three.release();
        three.run_ticks(5);
        assert_matches!(three.results[..], [ClientResult::Applied { result: Ok(_), .. }], "{:?}", three.results);
        assert_eq!(three.nodes[0].services.kv_get("k").unwrap().version, 1);
    }

    #[test]
    fn transfer_to_non_member_is_not_kept_pending() {
        let mut three = ThreeNodes::with_leader(1);
        three.step(0, |strong, out| strong.transfer(id(7), 500, out));
        assert_eq!(three.nodes[0].transfer, None);
    }
}
