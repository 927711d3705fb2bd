//! The challenge, which ends every case: a chosen value must survive further proposals.
//!
//! A schedule stops at the first chosen value, and a proposer whose ballot was too low may never have reached phase 2.
//! Here each server proposes alone until its ballot is high enough. Only safety is checked.

use synod_xmlrpc::Value;

use super::{Abort, CHALLENGE_ROUNDS, MAX_BROADCASTS, Run};
use crate::labs::paxos::schedule::{Delivery, Step};
use crate::wire::show;

/// The most client calls in one server's turn. A server may make one attempt per call, and raise its ballot by one each
/// time.
const MAX_CALLS: usize = 16;

impl Run<'_> {
    pub(super) fn challenge(&mut self) -> Result<(), Abort> {
        let nodes = self.lab.except(&[]);
        self.narrate("The scheduled faults end.");
        self.is_challenged = true;
        self.checker.requires_unique_ballots = false;
        self.reconnect_all()?;
        self.router.allow_learning(true);
        self.router.set_holding(self.cluster.has_proxies());
        nodes.iter().try_for_each(|&node| self.run_to_end(node))?;
        self.step(&Step::Read)?;
        let values = self.lab.dialect.later_values();
        for (&node, value) in nodes.iter().cycle().take(CHALLENGE_ROUNDS * nodes.len()).zip(values.iter().cycle()) {
            self.take_turn(node, value)?;
        }
        self.step(&Step::Read)
    }

    /// Whether an Accept belongs to a proposal from before the challenge, whose promises the grader may not have seen.
    pub(super) fn predates_challenge(&self, value: &str) -> bool {
        let is_later = || self.lab.dialect.later_values().iter().any(|later| show(later) == value);
        self.is_challenged && !self.checker.observes_all_votes && !is_later()
    }

    /// Proposes again as long as the server is rejected and tries new ballots.
    fn take_turn(&mut self, node: usize, value: &Value) -> Result<(), Abort> {
        for _ in 0..MAX_CALLS {
            if self.is_proposing(node) {
                break;
            }
            let ballots = self.checker.ballots();
            self.call_propose(node, value.clone())?;
            self.run_to_end(node)?;
            let is_outbid = self.clients.get(&node).is_some_and(|client| client.was_refused && !client.has_succeeded);
            if !is_outbid || self.checker.ballots() == ballots {
                break;
            }
        }
        _ = self.read(node)?;
        self.check()
    }

    /// Delivers a server's calls until it stops, or exceeds its broadcast budget.
    fn run_to_end(&mut self, node: usize) -> Result<(), Abort> {
        let route = self.lab.route(node, &self.lab.except(&[]), Delivery::Delivered);
        for _ in 0..MAX_BROADCASTS + 2 * self.checker.ballots() {
            self.await_quiescence(node)?;
            if self.next(node).is_none() {
                break;
            }
            self.broadcast(&route)?;
        }
        Ok(())
    }
}
