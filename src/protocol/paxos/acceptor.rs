//! The acceptor: phases 1b and 2b of "Paxos Made Simple", section 2.2.
//!
//! Its state is the highest promised ballot, and the highest accepted ballot with its value. Every change is durable
//! before the acceptor responds.

use super::state::InstanceState;
use super::{Message, Paxos};
use crate::types::{Ballot, Instance, NodeId, Value};
use crate::{Out, Record};

impl Paxos {
    /// Phase 1b. The acceptor promises to accept no lower ballot, and reports the highest proposal that it has accepted.
    pub(super) fn on_prepare(&mut self, from: NodeId, instance: Instance, ballot: Ballot, out: &mut Out) {
        let Some(acceptor) = self.admit(&instance, from, ballot, out) else { return };
        if let Some(promised) = acceptor.promised
            && !may_promise(ballot, promised)
        {
            return out.send(from, Message::Reject { instance, ballot, promised });
        }
        if !acceptor.has_promised(ballot) {
            acceptor.promised = Some(ballot);
            out.save(Record::Promise { instance: instance.clone(), ballot });
        }
        out.send(from, Message::Promise { instance, ballot, accepted: acceptor.highest_accepted() });
    }

    /// Phase 2b. The acceptor accepts the proposal, unless it has promised a higher ballot.
    pub(super) fn on_accept(&mut self, from: NodeId, instance: Instance, ballot: Ballot, value: Value, out: &mut Out) {
        let Some(acceptor) = self.admit(&instance, from, ballot, out) else { return };
        if let Some(promised) = acceptor.promised
            && !may_accept(ballot, promised)
        {
            return out.send(from, Message::Reject { instance, ballot, promised });
        }
        if let Some(conflict) = acceptor.conflict(ballot, &value) {
            return out.ignore(from, conflict);
        }
        if !acceptor.has_accepted(ballot) {
            acceptor.accept(ballot, value.clone());
            if acceptor.decided.is_none() {
                self.mark_open(&instance);
            }
            out.save(Record::Accept { instance: instance.clone(), ballot, value });
        }
        out.send(from, Message::Accepted { instance, ballot });
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A promise never decreases. The promised ballot itself is allowed, so that a duplicate Prepare gets a response.
fn may_promise(ballot: Ballot, promised: Ballot) -> bool {
    mutant!(PromisesLower => return true);
    ballot >= promised
}

/// P1a: an acceptor may accept a proposal if and only if it has not promised a higher ballot.
fn may_accept(ballot: Ballot, promised: Ballot) -> bool {
    mutant!(AcceptsLower => return true);
    ballot >= promised
}

impl InstanceState {
    /// Whether a Prepare is a duplicate, so that its promise is already durable.
    fn has_promised(&self, ballot: Ballot) -> bool {
        mutant!(SavesPromiseAgain => return false);
        self.promised == Some(ballot)
    }

    /// The accepted proposal that a Promise reports (P2c).
    fn highest_accepted(&self) -> Option<(Ballot, Value)> {
        mutant!(PromiseHidesAccepted => return None);
        self.accepted.clone()
    }

    /// Whether an Accept is a duplicate, so that its acceptance is already durable.
    fn has_accepted(&self, ballot: Ballot) -> bool {
        mutant!(SavesAcceptanceAgain => return false);
        self.accepted_ballot() == Some(ballot) && !self.is_inherited
    }

    /// Returns the reason to ignore a proposal that no correct proposer can have made. A ballot has only one value, and
    /// a chosen value is final (P2b).
    fn conflict(&self, ballot: Ballot, value: &Value) -> Option<&'static str> {
        let differs = |(_, known): &(Ballot, Value)| known != value;
        if self.decided.as_ref().is_some_and(differs) {
            return Some("a different value was already chosen in this instance");
        }
        mutant!(AcceptsTwoValues => return None);
        let is_second_value = self.accepted_ballot() == Some(ballot) && self.accepted.as_ref().is_some_and(differs);
        is_second_value.then_some("a different value was already accepted in this ballot")
    }

    /// Accepts a proposal. This also promises its ballot, whose Prepare may not have arrived.
    fn accept(&mut self, ballot: Ballot, value: Value) {
        self.accepted = Some((ballot, value));
        self.is_inherited = false;
        mutant!(AcceptKeepsPromise => return);
        self.promised = Some(ballot);
    }

    pub(super) fn accepted_ballot(&self) -> Option<Ballot> {
        self.accepted.as_ref().map(|(ballot, _)| *ballot)
    }
}
