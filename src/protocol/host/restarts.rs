//! Generations, restarts and resets: the three ways in which a lab discards state. [`super`] has the rules.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::readmission::transitions::is_forced;
use super::{Host, MAX_GENERATION_LEAP, Screening, Sender, fork_rng};
use crate::ask::ClientResult;
use crate::cluster::Issued;
use crate::durable::Durable;
use crate::log::state::DurableState;
use crate::paxos::{Outcome, Paxos, retirement::Prefixes};
use crate::recovery::{Identity, Message as Recovery, message::Verdict, state::Part};
use crate::registry::{Protocols, Start};
use crate::restart_count::RestartCount;
use crate::strong::Replica;
use crate::types::{Instance, NodeId};
use crate::{Event, Message, Out, Record};

/// The node's generation. The restart count within it is part of the node's [`Identity`].
#[derive(Debug, Clone)]
pub(super) struct Restarts {
    generation: u64,
    /// A later generation that a peer has reported, but that this node is not allowed to adopt.
    later_generation: Option<u64>,
    /// The acceptors' restart counts, while this node recovers its Paxos instances.
    peer_counts: BTreeMap<NodeId, RestartCount>,
}

impl Restarts {
    pub(super) const fn new(durable: &Durable) -> Self {
        Self { generation: durable.generation, later_generation: None, peer_counts: BTreeMap::new() }
    }
}

/// The state that a restart deletes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Extent {
    /// The instance `default`.
    DefaultInstance,
    /// All Paxos instances.
    Instances,
    /// All state.
    All,
}

/// The period between two restarts of any [`Extent`]. A later era compares as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Era {
    /// The lab's generation.
    pub generation: u64,
    /// The restarts and resets in that generation.
    pub count: RestartCount,
}

impl Era {
    /// The era that a restart of this extent begins.
    #[must_use]
    pub fn after(self, extent: Extent) -> Self {
        match extent {
            Extent::DefaultInstance => Self { count: self.count.after_reset(), ..self },
            Extent::Instances => Self { count: self.count.after_restart(), ..self },
            Extent::All => Self { generation: self.generation.saturating_add(1), count: RestartCount::default() },
        }
    }

    /// Whether a node in the era `own` may move to this one: it is later, but by at most [`MAX_GENERATION_LEAP`].
    #[must_use]
    pub fn is_ahead_of(self, own: Self) -> bool {
        let is_count_ahead_of = |earlier| self.count.is_ahead_of(earlier, MAX_GENERATION_LEAP);
        match self.generation.checked_sub(own.generation) {
            Some(0) => is_count_ahead_of(own.count),
            Some(1..=MAX_GENERATION_LEAP) => {
                self.count == RestartCount::default() || is_count_ahead_of(RestartCount::default())
            }
            _ => false,
        }
    }
}

impl Host {
    /// This node's generation, restarts and resets.
    #[must_use]
    pub fn era(&self) -> Era {
        Era { generation: self.generation(), count: self.restart_count() }
    }

    /// Performs this node's part of the restart that begins `era`. A node that is in that era already keeps its state.
    pub fn join_restart(&mut self, era: Era, extent: Extent, out: &mut Out) {
        if era.is_ahead_of(self.era()) {
            if era.generation > self.generation() {
                self.enter_generation(era.generation, out);
            }
            self.advance_count(era.count, out);
        }
        // One election is enough, so only the node that would win in a new cluster starts it.
        if let Some(strong) = self.strong.as_mut().filter(|_| extent == Extent::Instances)
            && strong.bully().status().hears.iter().all(|peer| *peer <= self.id)
        {
            strong.force_election(crate::bully::Cause::Restarted, out);
        }
    }

    fn restart_alone(&mut self, extent: Extent, out: &mut Out) {
        self.join_restart(self.era().after(extent), extent, out);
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

    /// The fencing tokens and item IDs that this node knows to have been issued, in any generation.
    #[must_use]
    pub fn issued(&self) -> Issued {
        self.cluster().issued.merged(self.strong.as_ref().map(Replica::issued).unwrap_or_default())
    }

    /// Discards all state, and moves to a new generation. The lab's `restart --all`.
    pub fn restart(&mut self, out: &mut Out) {
        self.restart_alone(Extent::All, out);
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
    /// production member that was started as a lab node by mistake thus does not follow its peers.
    fn shares_lab_with(&self, sender: Option<&Identity>) -> bool {
        self.is_lab() && sender.is_none_or(|sender| sender.is_lab)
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
            self.enter_generation(generation, out);
        }
    }

    fn enter_generation(&mut self, generation: u64, out: &mut Out) {
        self.keep_issued(out);
        self.disagreements = Default::default();
        self.recovery.enter(generation);
        self.clear_instances(0, Prefixes::default(), out);
        let before = self.addresses();
        self.restarts.generation = generation;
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
        out.save(Record::Generation { generation, followed: false });
        // The protocols save their records after the generation record, because that record erases all earlier state on
        // disk.
        self.registered.follow(&earlier, out);
        out.notify(Event::Restarted { generation });
    }

    // Restarts and resets of single-decree Paxos.

    /// Deletes all promises, acceptances and decisions of single-decree Paxos, and starts a new election. The lab's
    /// `restart`.
    #[cfg(test)]
    pub(crate) fn restart_agreement(&mut self, out: &mut Out) {
        self.restart_alone(Extent::Instances, out);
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
        let follows = self.shares_lab_with(Some(sender)) || self.inherits_count(from, theirs, message);
        if follows && theirs.is_ahead_of(ours, MAX_GENERATION_LEAP) {
            self.advance_count(theirs, out);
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

    /// Records a peer's restart count during a recovery, and returns whether to adopt that count. A production cluster
    /// may have begun as a lab, and so have a count above 0. Adopting a count may delete all instances, which costs
    /// nothing on a recovering node that has none. But a count never decreases, and a single peer's count may be wrong.
    /// So as many acceptors as a readmission needs must report the count, except in a forced recovery or a bootstrap.
    fn inherits_count(&mut self, from: NodeId, count: RestartCount, message: &Message) -> bool {
        let is_empty = self.paxos.instance_count() == 0;
        // The first count is recorded only while this node has no instances. So if `peer_counts` has an entry, all
        // instances are copies from peers.
        let has_own_instances = !is_empty && self.restarts.peer_counts.is_empty();
        if !self.recovery.is_lost(Part::Single) || has_own_instances {
            self.restarts.peer_counts.clear();
            return false;
        }
        if self.acceptors().contains(from) {
            self.restarts.peer_counts.insert(from, count);
        }
        let agrees = |node: &NodeId| self.restarts.peer_counts.get(node) == Some(&count);
        let needs_no_quorum = match message {
            Message::Recovery(Recovery::Inquire(inquiry)) => inquiry.is_forced,
            Message::Recovery(Recovery::Memory { blank, .. }) => *blank,
            _ => false,
        };
        is_empty && (needs_no_quorum || is_forced(self))
            || self.acceptors().sets().all(|set| set.others(self.id).filter(agrees).count() >= set.blocking())
    }

    /// Deletes what the restarts and resets up to `count` have deleted.
    fn advance_count(&mut self, count: RestartCount, out: &mut Out) {
        if count.restarts > self.restart_count().restarts {
            self.enter_restart(count, out);
        } else if count > self.restart_count() {
            self.enter_reset(count, out);
        }
    }

    fn enter_restart(&mut self, count: RestartCount, out: &mut Out) {
        self.clear_instances(count.into(), self.paxos.retired().clone(), out);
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
        self.set_restart_count(count.into());
        out.notify(Event::Reset { instance });
    }

    /// Empties single-decree Paxos in memory, and fails the waiting calls.
    fn clear_instances(&mut self, restarts: u64, retired: Prefixes, out: &mut Out) {
        for request in self.paxos.waiting() {
            out.done(request, ClientResult::Chosen(Outcome::Restarted));
        }
        self.discard_paxos_state(retired, out);
        self.set_restart_count(restarts);
    }

    fn set_restart_count(&mut self, restarts: u64) {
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

    /// A node saves the numbers that its log may have issued before it discards that log.
    fn keep_issued(&mut self, out: &mut Out) {
        mutant!(RestartReusesNumbers => return);
        self.save_issued(self.issued(), out);
    }

    /// A node discards its state before it handles a message of a later generation.
    fn adopt_generation(&mut self, generation: u64, out: &mut Out) {
        mutant!(LaterGenerationHeard => return);
        self.enter_generation(generation, out);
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
