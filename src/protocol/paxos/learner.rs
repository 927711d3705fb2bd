//! The learner: "Paxos Made Simple", section 2.3.
//!
//! The proposer is the distinguished learner: it counts the acceptances and sends Commit to the other nodes.
//! A node that misses a Commit learns the value later, by [catch-up](super::catch_up).

use log::error;

pub use super::message::{Answer, Ask, Known};
use super::{Message, Paxos};
use crate::types::{Ballot, Instance, NodeId, Value};
use crate::{Event, Out};

impl Paxos {
    /// Handles the proposer's notification that a value is chosen.
    pub(super) fn on_commit(&mut self, from: NodeId, instance: Instance, ballot: Ballot, value: Value, out: &mut Out) {
        if let Some((_, decided)) = self.learned(&instance).filter(|(_, decided)| *decided != value) {
            error!("instance '{instance}': {decided} was chosen, but {from} commits {value} in ballot {ballot}");
            return out.ignore(from, "a different value was already chosen in this instance");
        }
        if let Some(reason) = self.check_commit(&instance, ballot, &value) {
            return out.ignore(from, reason);
        }
        self.decide(&instance, ballot, &value, out);
        out.send(from, Message::Committed { instance, ballot });
    }

    /// Learns a chosen value, and responds to the waiting clients.
    pub(super) fn decide(&mut self, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        if !self.should_learn(instance) {
            return;
        }
        self.store_decision(instance, ballot, value, out);
        out.notify(Event::Decided { instance: instance.clone(), ballot, value: value.clone() });
        self.respond_decided(instance, ballot, value, out);
        self.resume_reads(instance, out);
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Paxos {
    /// Whether to learn a value: the instance must be neither retired nor already decided on this node.
    fn should_learn(&self, instance: &Instance) -> bool {
        mutant!(DecidesAgain => return !self.is_retired(instance));
        !self.is_retired(instance) && !self.is_learned(instance)
    }
}
