//! The leader's place is handed over, by a client's wish or before a stop; see `log::transfer` for how.

use super::{Message, NodeId, Out, Strong};

/// How often a node asks for a transfer, in ticks: a leader may be missing, or the member may not take the place at once.
const ASK_TICKS: u64 = 20;

impl Strong {
    /// Has the leader's place handed over to a member. For so many ticks this node asks the leader, until the member leads.
    /// A wish for a node that is no member has no effect.
    pub fn transfer(&mut self, node: NodeId, deadline_ticks: u64, out: &mut Out) {
        if self.log.members().contains(node) {
            self.wanted = Some((node, self.now_ticks.saturating_add(deadline_ticks)));
            self.ask_for_transfer(out);
        }
    }

    /// Whether a node leads, and this one has promised no later epoch, whose leader it would hear of in a moment.
    pub(super) fn is_led_by(&self, node: NodeId) -> bool {
        self.leader().is_some_and(|(leader, epoch)| leader == node && Some(epoch) >= self.log.memory().promised)
    }

    /// This node is about to stop: if it leads, it hands its place over. Returns whether it does.
    pub fn retire(&mut self) -> bool {
        self.log.hand_over(None)
    }

    pub(super) fn tick_transfer(&mut self, out: &mut Out) {
        if self.now_ticks.is_multiple_of(ASK_TICKS) {
            self.ask_for_transfer(out);
        }
    }

    /// A client's wish ends with the batch in which the member leads, because the client is answered then. A wish that lasted
    /// until the next question would take the place back from the next transfer.
    pub(super) fn end_transfer(&mut self) {
        if self.wanted.is_some_and(|(node, _)| self.is_led_by(node)) && !mutant!(TransferOutlivesItsCall) {
            self.wanted = None;
        }
    }

    fn ask_for_transfer(&mut self, out: &mut Out) {
        let Some((node, until_ticks)) = self.wanted else { return };
        match self.leader().map(|(leader, _)| leader) {
            _ if until_ticks <= self.now_ticks => self.wanted = None,
            Some(leader) if leader == node => {}
            Some(leader) if leader == self.id => _ = self.log.hand_over(Some(node)),
            Some(leader) => out.send(leader, Message::Transfer { node }),
            None => {}
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::VecDeque;

    use rand::SeedableRng;
    use rand_pcg::Pcg64Mcg;

    use super::*;
    use crate::protocol::log::memory::Memory;
    use crate::protocol::quorum::Members;
    use crate::protocol::strong::Options;
    use crate::protocol::types::Ballot;
    use crate::protocol::{self, Effect};

    /// Three nodes on a network that loses nothing and takes no time.
    #[derive(Clone)]
    struct Three {
        nodes: Vec<Strong>,
        /// The last epoch whose leader each node has named.
        named: [Option<Ballot>; 3],
        /// The node that stalls when it begins to lead, as on a slow disk: it gets no ticks, and what it sends waits here.
        slow: Option<usize>,
        waiting: Sent,
    }

    /// Messages, each with its sender and its receiver.
    type Sent = VecDeque<(NodeId, NodeId, protocol::Message)>;

    fn id(at: usize) -> NodeId {
        NodeId::new(u32::try_from(at).unwrap() + 1).unwrap()
    }

    impl Three {
        fn led(seed: u64) -> Self {
            let members = Members::new((0..3).map(id)).unwrap();
            let start = |at| {
                let memory = Memory { proven: true, ..Memory::default() };
                Strong::new(id(at), members.clone(), Options::default(), memory, Pcg64Mcg::seed_from_u64(seed))
            };
            let mut three =
                Self { nodes: (0..3).map(start).collect(), named: [None; 3], slow: None, waiting: Sent::new() };
            three.pass(3 * ASK_TICKS);
            three
        }

        /// A step at one node, and all that follows from it.
        fn step(&mut self, at: usize, step: impl FnOnce(&mut Strong, &mut Out)) {
            let mut sent = Sent::new();
            self.batch(at, step, &mut sent);
            self.deliver(sent);
        }

        fn deliver(&mut self, mut sent: Sent) {
            while let Some((from, to, message)) = sent.pop_front() {
                let at = (0..3).find(|at| id(*at) == to).unwrap();
                self.batch(at, |strong, out| strong.on_message(from, message, out), &mut sent);
            }
        }

        fn batch(&mut self, at: usize, step: impl FnOnce(&mut Strong, &mut Out), sent: &mut Sent) {
            let (strong, mut out) = (&mut self.nodes[at], Out::default());
            step(strong, &mut out);
            strong.flush(&mut out);
            let sent = if self.slow == Some(at) && strong.log.leads().is_some() { &mut self.waiting } else { sent };
            for effect in out.drain() {
                if let Effect::Send { to, message } = effect {
                    sent.push_back((id(at), to, message));
                }
            }
            if let Some((_, epoch)) = strong.leader() {
                assert!(self.named[at].replace(epoch) <= Some(epoch), "{} names the earlier leader {epoch}", id(at));
            }
        }

        fn pass(&mut self, ticks: u64) {
            let slow = self.slow;
            (0..ticks).flat_map(|_| 0..3).filter(|at| Some(*at) != slow).for_each(|at| self.step(at, Strong::on_tick));
        }

        /// The slow node goes on.
        fn release(&mut self) {
            self.slow = None;
            let waiting = std::mem::take(&mut self.waiting);
            self.deliver(waiting);
        }

        /// The epoch that all follow.
        fn epoch(&self) -> Ballot {
            let (_, epoch) = self.nodes[0].leader().unwrap();
            assert!(self.nodes.iter().all(|strong| strong.leader() == Some((epoch.node, epoch))));
            epoch
        }

        /// Tries every way to go on with so many transfers, each as soon as the one before is answered.
        fn transfer_in_every_way(&self, transfers: usize) {
            let mut calm = self.clone();
            calm.pass(2 * ASK_TICKS);
            assert_eq!(calm.epoch(), self.epoch(), "the place goes on to another node, and no client waits for that");
            let ways = (0..3).flat_map(|asked| (0..3).map(move |to| (asked, id(to))));
            for (asked, to) in ways.filter(|(_, to)| transfers > 0 && *to != self.epoch().node) {
                let mut next = self.clone();
                next.step(asked, |strong, out| strong.transfer(to, 500, out));
                assert_eq!(next.epoch(), Ballot { round: self.epoch().round + 1, node: to });
                next.transfer_in_every_way(transfers - 1);
            }
        }
    }

    /// A test on processes failed by two faults. Nodes went on asking for transfers that were answered, and took the place from
    /// each other for seconds. And a leader that had just lost its place named the one before it, whose last word was still fresh.
    #[test]
    pub(crate) fn transfers_in_a_row_take_one_epoch_each_and_the_last_one_stands() {
        Three::led(1).transfer_in_every_way(3);
    }

    #[test]
    pub(crate) fn a_successor_with_a_slow_disk_keeps_the_place() {
        for seed in 0..10 {
            let mut three = Three { slow: Some(0), ..Three::led(seed) };
            let before = three.epoch();
            three.step(0, |strong, out| strong.transfer(id(0), 500, out));
            // The third node has promised, and has not heard yet who leads. It must not answer a transfer with the old leader.
            assert!(three.nodes[1].leader() == Some((before.node, before)) && !three.nodes[1].is_led_by(before.node));
            three.pass(22);
            three.release();
            three.pass(2 * ASK_TICKS);
            assert_eq!(three.epoch(), Ballot { round: before.round + 1, node: id(0) }, "seed {seed}");
        }
    }

    #[test]
    fn a_refused_transfer_leaves_nothing_behind() {
        let mut three = Three::led(1);
        three.step(0, |strong, out| strong.transfer(id(7), 500, out));
        assert_eq!(three.nodes[0].wanted, None);
    }
}
