//! Restarts and resets: a lab deletes all Paxos instances, or only `default`, and keeps the rest. [`super`] has the rules.

use super::{Host, MAX_GENERATION_LEAP, drawn};
use crate::protocol::ask::Done;
use crate::protocol::durable::Durable;
use crate::protocol::paxos::{Outcome, Paxos};
use crate::protocol::restart_count::RestartCount;
use crate::protocol::types::{Instance, NodeId};
use crate::protocol::{Event, Message, Out, Record};

impl Host {
    /// Forgets all promises, acceptances and decisions of single-decree Paxos, and begins the election anew. The lab's
    /// `restart`.
    pub fn restart_agreement(&mut self, out: &mut Out) {
        let stays = self.followed_restart && self.paxos.instances().is_empty();
        let count = self.restart_count();
        self.enter_restart(if stays { count } else { count.after_restart() }, false, out);
        // One election is enough, so only the node holds it that wins in a new cluster.
        if let Some(strong) = &mut self.strong
            && strong.bully().status().hears.iter().all(|peer| *peer <= self.id)
        {
            strong.elect(out);
        }
    }

    /// Deletes all promises, acceptances and the decision of the instance `default`. The lab's `lab.reset`.
    pub fn reset_default_instance(&mut self, out: &mut Out) {
        self.enter_reset(self.restart_count().after_reset(), out);
    }

    /// How often the agreement was restarted in this generation.
    #[must_use]
    pub fn restarts(&self) -> u64 {
        self.restart_count().restarts.into()
    }

    /// How often the instance `default` was reset since the last restart.
    #[must_use]
    pub fn resets(&self) -> u64 {
        self.restart_count().resets.into()
    }

    fn restart_count(&self) -> RestartCount {
        self.identity().restarts.into()
    }

    /// Follows a sender that has counted more restarts or resets. Returns whether to handle its message.
    pub(super) fn meet_restarts(&mut self, from: NodeId, theirs: u64, message: &Message, out: &mut Out) -> bool {
        let (theirs, ours) = (RestartCount::from(theirs), self.restart_count());
        if self.options.lab && theirs.is_ahead_of(ours, MAX_GENERATION_LEAP) {
            if theirs.restarts > ours.restarts {
                self.enter_restart(theirs, true, out);
            } else {
                self.enter_reset(theirs, out);
            }
        }
        let is_of_agreement = match message {
            Message::Paxos(_) => true,
            Message::Recovery(message) => message.tells_single_decisions(),
            _ => false,
        };
        if theirs == self.restart_count() || !is_of_agreement {
            return true;
        }
        if theirs < self.restart_count() {
            out.send(from, Message::Elsewhere);
        }
        out.ignore(from, "a restart of the agreement lies between the sender and this node");
        false
    }

    fn enter_restart(&mut self, count: RestartCount, followed: bool, out: &mut Out) {
        self.forget_agreement(count.into(), followed, out);
        self.set_short(self.short);
        self.look_at_memory();
        out.save(Record::Restart { restarts: count.at_last_restart().into() });
        if count.is_reset() {
            out.save(Record::Restart { restarts: count.into() });
        }
        out.notify(Event::Restarted { generation: self.generation });
    }

    fn enter_reset(&mut self, count: RestartCount, out: &mut Out) {
        let instance = Instance::default();
        // Before the waiting clients are answered, so that the answers wait for the save.
        out.save(Record::Restart { restarts: count.into() });
        for request in self.paxos.delete(&instance) {
            out.done(request, Done::Chosen(Outcome::Restarted));
        }
        self.followed_restart = false;
        self.recovery.begin_anew(count.into());
        out.notify(Event::Reset { instance });
    }

    /// Empties single-decree Paxos in memory, and tells the clients that wait for it.
    pub(super) fn forget_agreement(&mut self, restarts: u64, followed: bool, out: &mut Out) {
        for request in self.paxos.waiting() {
            out.done(request, Done::Chosen(Outcome::Restarted));
        }
        let rng = drawn(&mut self.rng);
        if !mutant!(RestartForgetsNothing) {
            self.paxos = Paxos::new(self.id, self.members().clone(), self.options.paxos, Durable::default(), rng);
            self.configure_paxos(out);
        }
        self.followed_restart = followed;
        self.recovery.begin_anew(restarts);
    }
}
