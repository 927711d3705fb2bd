//! Generations, restarts and resets: the three ways in which a lab discards state. [`super`] has the rules.

use super::{Host, MAX_GENERATION_LEAP, Screening, Sender, fork_rng};
use crate::ask::ClientResult;
use crate::durable::Durable;
use crate::log::state::DurableState;
use crate::paxos::{Outcome, Paxos, retirement::Prefixes};
use crate::recovery::{Identity, message::Verdict, state::Part};
use crate::registry::{Protocols, Start};
use crate::restart_count::RestartCount;
use crate::strong::Replica;
use crate::types::Instance;
use crate::{Event, Message, Out, Record};

/// The node's generation. The restart count within it is part of the node's [`Identity`].
#[derive(Debug, Clone)]
pub(super) struct Restarts {
    generation: u64,
    /// Whether the node adopted its generation from a peer, and has received no restart request since.
    followed_generation: bool,
    /// Whether the node adopted its last Paxos restart from a peer, and has had no restart request since. Not saved: at
    /// worst the node counts one extra restart.
    followed_restart: bool,
    /// A later generation that a peer has reported, but that this node is not allowed to adopt.
    later_generation: Option<u64>,
}

impl Restarts {
    pub(super) const fn new(durable: &Durable) -> Self {
        let Durable { generation, followed: followed_generation, .. } = *durable;
        Self { generation, followed_generation, followed_restart: false, later_generation: None }
    }
}

// Generations.

impl Host {
    /// This node's generation, which its messages carry.
    #[must_use]
    pub const fn generation(&self) -> u64 {
        self.restarts.generation
    }

    /// The later generation that peers have reported, if this node is not allowed to adopt it. `None` if this node has
    /// data, because it then belongs to a different cluster than those peers.
    #[must_use]
    pub fn later_generation(&self) -> Option<u64> {
        let has_log = self.log().is_some_and(|log| log.durable().length() > 0);
        self.restarts.later_generation.filter(|_| self.paxos.instance_count() == 0 && !has_log)
    }

    /// Discards all state, and moves to a new generation. The lab's `restart --all`.
    pub fn restart(&mut self, out: &mut Out) {
        // A node that has promised a log epoch does not count as empty. If it discarded the promise and stayed in its
        // generation, it could break that promise.
        let is_empty = self.paxos.instance_count() == 0
            && self.log().is_none_or(|log| log.durable().promised.is_none())
            && self.registered.each().all(|protocol| protocol.is_blank());
        let stays = self.restarts.followed_generation && is_empty && self.identity().restarts == 0;
        self.enter_generation(self.generation().saturating_add(u64::from(!stays)), false, out);
    }

    /// Follows a sender into a later generation, and rejects any message of another generation.
    pub(super) fn check_generation(&mut self, sender: &Sender, message: &Message, out: &mut Out) -> Screening {
        let Some(theirs) = sender.generation else { return Ok(()) };
        if theirs > self.generation() {
            if !self.may_follow_generation(sender) {
                self.restarts.later_generation = Some(theirs);
                if has_cluster_id(sender) {
                    self.on_verdict(sender.from, Verdict::of_both(false));
                }
                return Err("the sender is in a later generation, and this is a production node");
            }
            if theirs - self.generation() > MAX_GENERATION_LEAP {
                return Err("the sender's generation is too far ahead");
            }
            self.adopt_generation(theirs, out);
        }
        if self.is_stale_generation(theirs) {
            if *message != Message::Elsewhere {
                out.send(sender.from, Message::Elsewhere);
            }
            return Err("the sender is in an earlier generation");
        }
        Ok(())
    }

    /// Whether the sender and this node are both lab nodes, so that this node follows the sender's restarts. A
    /// production member that was started as a lab node by mistake thus does not follow its peers. Earlier releases
    /// report neither their progress nor their mode, so they count as lab nodes.
    fn shares_lab_with(&self, sender: Option<&Identity>) -> bool {
        self.is_lab() && sender.is_none_or(|sender| sender.is_lab || sender.progress.is_none())
    }

    /// Lets an empty production node adopt the generation of a restored cluster, unless the node's start options name a
    /// generation.
    pub(super) fn adopt_restored_generation(&mut self, sender: &Sender, generation: u64, out: &mut Out) {
        if self.generation() == 1
            && (2..=MAX_GENERATION_LEAP).contains(&generation)
            && has_cluster_id(sender)
            && !self.options.lab
            && self.cluster().id.is_none()
            && Part::ALL.into_iter().all(|part| self.recovery.is_lost(part))
            && !self.has_accepted()
            && self.log().is_some_and(|log| log.durable().end().0 == 0)
        {
            self.recovery.reset_cluster(out);
            self.cluster_identity.reset(self.contacts.listed());
            self.enter_generation(generation, false, out);
        }
    }

    fn enter_generation(&mut self, generation: u64, followed: bool, out: &mut Out) {
        self.disagreements = Default::default();
        self.recovery.enter(generation);
        self.clear_instances(0, false, Prefixes::default(), out);
        let before = self.addresses();
        (self.restarts.generation, self.restarts.followed_generation) = (generation, followed);
        if let (Some(strong), Some(options)) = (&mut self.strong, self.options.strong) {
            strong.abandon(out);
            // A restart discards the log, but keeps `proven`: a node that had lost state must still recover.
            let log = DurableState { proven: strong.log().durable().proven, ..DurableState::default() };
            let initial = self.cluster_identity.initial_members().clone();
            let zero = strong.bully().zero();
            *strong = Replica::new(self.id, initial, options, log, fork_rng(&mut self.rng));
            strong.set_zero(zero);
        }
        self.update_disk();
        self.registered.each_mut().for_each(|protocol| protocol.abandon(out));
        let members = self.cluster_identity.initial_members().members();
        let start = Start { id: self.id, founders: members, members, recovery: self.recovery.durable() };
        let fresh = Protocols::new(start, &self.options.registry, Default::default(), || fork_rng(&mut self.rng));
        let earlier = std::mem::replace(&mut self.registered, fresh);
        self.update_recovering();
        self.configure(out);
        if let Some(addresses) = self.addresses().filter(|now| Some(now) != before.as_ref()) {
            out.notify(Event::Correspondents { addresses });
        }
        out.save(Record::Generation { generation, followed });
        // The protocols save their records after the generation record, because that record erases all earlier state on
        // disk.
        self.registered.follow(&earlier, out);
        out.notify(Event::Restarted { generation });
    }

    // Restarts and resets of single-decree Paxos.

    /// Deletes all promises, acceptances and decisions of single-decree Paxos, and starts a new election. The lab's
    /// `restart`.
    pub fn restart_agreement(&mut self, out: &mut Out) {
        let stays = self.restarts.followed_restart && self.paxos.instance_count() == 0;
        let count = self.restart_count();
        self.enter_restart(if stays { count } else { count.after_restart() }, false, out);
        // One election is enough, so only the node that would win in a new cluster starts it.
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

    /// The number of restarts of single-decree Paxos in this generation.
    #[must_use]
    pub fn restarts(&self) -> u64 {
        self.restart_count().restarts.into()
    }

    /// The number of resets of the instance `default` since the last restart.
    #[must_use]
    pub fn resets(&self) -> u64 {
        self.restart_count().resets.into()
    }

    fn restart_count(&self) -> RestartCount {
        self.identity().restarts.into()
    }

    /// Adopts the sender's count of restarts and resets if it is higher and this node may follow it. Rejects a message
    /// about instances if the two counts still differ.
    pub(super) fn check_restart_count(&mut self, sender: &Sender, message: &Message, out: &mut Out) -> Screening {
        let (from, Some(sender)) = (sender.from, &sender.identity) else { return Ok(()) };
        let (theirs, ours) = (RestartCount::from(sender.restarts), self.restart_count());
        // A production cluster may have begun as a lab, and so have a non-zero count. A recovering node without
        // instances adopts that count, because it has nothing to lose.
        let follows = self.shares_lab_with(Some(sender))
            || self.recovery.is_lost(Part::Single) && self.paxos.instance_count() == 0;
        if follows && theirs.is_ahead_of(ours, MAX_GENERATION_LEAP) {
            if theirs.restarts > ours.restarts {
                self.enter_restart(theirs, true, out);
            } else {
                self.enter_reset(theirs, out);
            }
        }
        let is_about_instances = matches!(message, Message::Paxos(_))
            || matches!(message, Message::Recovery(message) if message.carries_instances());
        if theirs == self.restart_count() || !is_about_instances {
            return Ok(());
        }
        if theirs < self.restart_count() {
            out.send(from, Message::Elsewhere);
        }
        Err("the sender has a different Paxos restart or reset count")
    }

    fn enter_restart(&mut self, count: RestartCount, followed: bool, out: &mut Out) {
        self.clear_instances(count.into(), followed, self.paxos.retired().clone(), out);
        self.update_disk();
        self.update_recovering();
        out.save(Record::Restart { restarts: count.at_last_restart().into() });
        if count.is_reset() {
            out.save(Record::Restart { restarts: count.into() });
        }
        out.notify(Event::Restarted { generation: self.generation() });
    }

    fn enter_reset(&mut self, count: RestartCount, out: &mut Out) {
        let instance = Instance::default();
        // The save comes first, so that the responses to the waiting clients are sent only after it.
        out.save(Record::Restart { restarts: count.into() });
        for request in self.paxos.delete(&instance) {
            out.done(request, ClientResult::Chosen(Outcome::Restarted));
        }
        self.set_restart_count(count.into(), false);
        out.notify(Event::Reset { instance });
    }

    /// Empties single-decree Paxos in memory, and fails the waiting calls.
    fn clear_instances(&mut self, restarts: u64, followed: bool, retired: Prefixes, out: &mut Out) {
        for request in self.paxos.waiting() {
            out.done(request, ClientResult::Chosen(Outcome::Restarted));
        }
        self.discard_paxos_state(retired, out);
        self.set_restart_count(restarts, followed);
    }

    fn set_restart_count(&mut self, restarts: u64, followed: bool) {
        self.restarts.followed_restart = followed;
        self.disagreements.instances.clear();
        self.recovery.set_restart_count(restarts);
    }
}

fn has_cluster_id(sender: &Sender) -> bool {
    sender.identity.as_ref().is_some_and(|identity| identity.cluster.id.is_some())
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Host {
    /// A production node stays in its generation permanently.
    fn may_follow_generation(&self, sender: &Sender) -> bool {
        mutant!(ServiceFollows => return true);
        self.shares_lab_with(sender.identity.as_deref())
    }

    /// A node discards its state before it handles a message of a later generation.
    fn adopt_generation(&mut self, generation: u64, out: &mut Out) {
        mutant!(LaterGenerationHeard => return);
        self.enter_generation(generation, true, out);
    }

    /// A message sent before a restart never takes effect after it.
    fn is_stale_generation(&self, generation: u64) -> bool {
        mutant!(EarlierGenerationHeard => return false);
        generation < self.generation()
    }

    /// No promise, acceptance or decision survives a restart.
    fn discard_paxos_state(&mut self, retired: Prefixes, out: &mut Out) {
        let rng = fork_rng(&mut self.rng);
        mutant!(RestartForgetsNothing => return);
        let durable = Durable { archive: self.paxos.empty_archive(), retired, ..Durable::default() };
        self.paxos = Paxos::new(self.id, self.members().clone(), self.options.paxos, durable, rng);
        self.configure_paxos(out);
    }
}
