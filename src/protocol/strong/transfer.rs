//! The leader's place is handed over, by a client's wish or before a stop; see `log::transfer` for how.

use super::{Message, NodeId, Out, Strong};

/// How often a node asks for a transfer, in ticks: a leader may be missing, or the member may not take the place at once.
const ASK_TICKS: u64 = 20;

impl Strong {
    /// Has the leader's place handed over to a member. For so many ticks this node asks the leader, until the member leads.
    pub fn transfer(&mut self, node: NodeId, deadline_ticks: u64, out: &mut Out) {
        self.wanted = Some((node, self.now_ticks.saturating_add(deadline_ticks)));
        self.ask_for_transfer(out);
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
        let leader = self.leader().map(|(leader, _)| leader).filter(|_| !mutant!(TransferOutlivesItsCall));
        self.wanted.take_if(|(node, _)| leader == Some(*node));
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
    }

    fn id(at: usize) -> NodeId {
        NodeId::new(u32::try_from(at).unwrap() + 1).unwrap()
    }

    impl Three {
        fn led() -> Self {
            let members = Members::new((0..3).map(id)).unwrap();
            let start = |at| {
                let memory = Memory { proven: true, ..Memory::default() };
                Strong::new(id(at), members.clone(), Options::default(), memory, Pcg64Mcg::seed_from_u64(1))
            };
            let mut three = Self { nodes: (0..3).map(start).collect(), named: [None; 3] };
            three.pass(3 * ASK_TICKS);
            three
        }

        /// A step at one node, and all that follows from it.
        fn step(&mut self, at: usize, step: impl FnOnce(&mut Strong, &mut Out)) {
            let mut sent = VecDeque::new();
            self.batch(at, step, &mut sent);
            while let Some((from, to, message)) = sent.pop_front() {
                let at = (0..3).find(|at| id(*at) == to).unwrap();
                self.batch(at, |strong, out| strong.on_message(from, message, out), &mut sent);
            }
        }

        fn batch(
            &mut self,
            at: usize,
            step: impl FnOnce(&mut Strong, &mut Out),
            sent: &mut VecDeque<(NodeId, NodeId, protocol::Message)>,
        ) {
            let (strong, mut out) = (&mut self.nodes[at], Out::default());
            step(strong, &mut out);
            strong.flush(&mut out);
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
            (0..ticks).flat_map(|_| 0..3).for_each(|at| self.step(at, Strong::on_tick));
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
        Three::led().transfer_in_every_way(3);
    }
}
