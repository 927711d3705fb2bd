//! Everything beyond "Paxos Made Simple", and the hooks through which the basic protocol reaches it.
//!
//! | module | adds |
//! |---|---|
//! | [`archive`] | learned values on disk instead of in memory |
//! | [`batch`] | one message per peer for many instances |
//! | [`catch_up`], [`polling`] | learning after a lost Commit or a failed proposer |
//! | [`fast_ballot`] | a decision in one round trip |
//! | [`limit`] | bounds on the number and size of instances |
//! | [`reads`] | linearizable reads |
//! | [`recovery`] | membership changes, and recovery from state loss |
//! | [`retirement`] | deletion of instances by prefix |
//! | [`timing`] | timeouts and backoff that adapt to latency and value size |
//!
//! # Hooks
//!
//! The fields of [`Extensions`] are private to this module, so the basic protocol depends on it only through these
//! calls. To read that protocol, assume the last column.
//!
//! | caller | hook | in basic Paxos |
//! |---|---|---|
//! | node | [`Paxos::intercept`], [`Paxos::batched`] | passes every message through |
//! | | [`Paxos::run_timers`] | retries the ballots that have timed out |
//! | | [`Paxos::extend_sequence`], [`Paxos::cached_count`] | lists and counts the learned values |
//! | acceptor | [`Paxos::admit`] | returns the acceptor |
//! | | [`Paxos::mark_open`] | does nothing |
//! | proposer | [`Paxos::immediate_outcome`] | returns the learned value, if any |
//! | | [`Paxos::start_proposer`] | starts a ballot |
//! | | [`Paxos::is_voter`], [`Paxos::max_round`] | true, unbounded |
//! | | [`Proposer::enter`], [`Proposer::reset_timeouts`], [`Extensions::round_trip_ticks`] | a fixed timeout per phase |
//! | | [`Paxos::back_off`] | waits for a random time |
//! | | [`Paxos::commit_for`] | returns a Commit |
//! | learner | [`Paxos::check_commit`], [`Paxos::is_retired`] | refuse nothing |
//! | | [`Paxos::store_decision`], [`Paxos::learned`], [`Paxos::is_learned`] | access the learned value |
//! | | [`Paxos::resume_reads`] | does nothing |
//!
//! [`Proposer::enter`]: super::proposer::Proposer::enter
//! [`Proposer::reset_timeouts`]: super::proposer::Proposer::reset_timeouts

pub mod archive;
pub mod batch;
pub mod catch_up;
pub mod fast_ballot;
pub mod limit;
mod polling;
mod reads;
mod recovery;
pub mod retirement;
mod timing;

use std::collections::BTreeMap;
use std::mem;

use rand_pcg::Pcg64Mcg;
pub(super) use timing::Timer;

use super::{InstanceState, MAX_ROUND_LEAP, Message, Options, Outcome, Paxos};
use crate::Out;
use crate::durable::Durable;
use crate::types::{Ballot, Instance, NodeId, RequestId, Value};

/// A lab node admits this round whatever it has promised, because students use the Unix time as a round. In milliseconds
/// it lasts until the year 2500.
const LAB_ROUNDS: u64 = 1 << 44;

/// The state of the extensions.
#[derive(Debug, Clone, Default)]
pub(super) struct Extensions {
    /// The learned values in order. Outside this module only tests read it.
    pub(super) sequence: archive::Sequence,
    unsynced: archive::Unsynced,
    batches: batch::Batches,
    catch_up: catch_up::CatchUp,
    open: polling::OpenInstances,
    fast: fast_ballot::Readiness,
    /// Whether this node may have lost promises and acceptances; it then neither votes nor proposes.
    recovering: bool,
    is_lab: bool,
    limits: limit::Limits,
    latency: timing::Latency,
    queued: timing::Queue,
    readers: BTreeMap<(Instance, RequestId), reads::Reader>,
    retirement: retirement::Retirement,
}

impl Extensions {
    /// Creates the extensions, and moves the fields that belong to them out of `durable`.
    pub(super) fn new(options: &Options, durable: &mut Durable, rng: &mut Pcg64Mcg) -> Self {
        if !options.archive {
            durable.load_archive();
        }
        Self {
            open: polling::OpenInstances::new(durable),
            catch_up: catch_up::CatchUp::new(durable, rng),
            sequence: archive::Sequence::new(mem::take(&mut durable.archive)),
            retirement: retirement::Retirement::new(mem::take(&mut durable.retired)),
            ..Self::default()
        }
    }

    /// The measured round trip to a majority.
    pub(super) const fn round_trip_ticks(&self) -> u64 {
        self.latency.majority
    }

    /// The state that the model checkers hash in addition to that of the basic protocol.
    #[cfg(feature = "testing")]
    pub(super) fn fingerprint(&self) -> impl std::hash::Hash {
        (&self.unsynced, self.recovering)
    }
}

impl Paxos {
    /// Handles the extensions' messages, and requests in retired or archived instances. Returns any other message.
    pub(super) fn intercept(&mut self, from: NodeId, message: Message, out: &mut Out) -> Option<Message> {
        self.ext.fast.mark_responsive(from);
        match message {
            _ if self.refuse_if_retired(from, &message, out) || self.respond_from_archive(from, &message, out) => {}
            Message::Prepare { ref instance, .. } if self.options.resolves_instances() => {
                self.postpone_resolution(instance);
                return Some(message);
            }
            Message::Learn(ask) => self.on_learn(from, &ask, out),
            Message::Learned(answer) => self.on_learned(from, &answer, out),
            Message::Offer { instance, ballot, value, tag } => self.on_offer(from, (instance, ballot, value), tag, out),
            Message::Vote { instance, tag, accepted } => self.on_vote(from, &instance, tag, accepted, out),
            Message::Batch(batch) => self.on_batch(from, batch.0, out),
            Message::Chosen { instance, ballot, hash } => self.on_chosen(&instance, ballot, hash, out),
            Message::Query { instance, tag, has_learned } => self.on_query(from, instance, tag, has_learned, out),
            Message::Report { instance, tag, accepted } => self.on_report(from, &instance, tag, accepted, out),
            Message::Retired { prefix } => self.retire(&prefix, out),
            _ => return Some(message),
        }
        None
    }

    pub(super) fn run_timers(&mut self, out: &mut Out) {
        self.batched(out, |paxos, out| {
            paxos.tick_proposers(out);
            paxos.start_queued(out);
            paxos.tick_polling(out);
            paxos.tick_readers(out);
        });
        self.tick_outbox(out);
        self.free_space(out);
    }

    /// Deletes some retired instances, and shrinks the cache. On a node that is not an acceptor, this is the only Paxos
    /// work per tick.
    pub(crate) fn free_space(&mut self, out: &mut Out) {
        self.delete_retired(out);
        self.evict(archive::CACHE_BYTES);
    }

    /// Admits a Prepare or an Accept, and returns the instance's acceptor, created if necessary. `None` if the request
    /// must be ignored, which is always safe.
    pub(super) fn admit(
        &mut self,
        instance: &Instance,
        from: NodeId,
        ballot: Ballot,
        out: &mut Out,
    ) -> Option<&mut InstanceState> {
        let reason = if self.ext.recovering {
            "this node is recovering and may have lost promises"
        } else if !may_use_ballot(from, ballot) {
            "the sender does not own the ballot"
        } else if !is_plausible(ballot, self.max_round(instance)) {
            "the ballot is too far above this acceptor's promise"
        } else if !self.has_capacity_for(instance) {
            "instance limit reached"
        } else {
            return Some(self.instances.entry(instance.clone()).or_default());
        };
        out.ignore(from, reason);
        None
    }

    /// The outcome of a proposal that needs no ballot: the instance is decided or retired, or a limit is reached.
    pub(super) fn immediate_outcome(&mut self, instance: &Instance, value: &Value, out: &mut Out) -> Option<Outcome> {
        self.final_outcome(instance, Some(value), out).or_else(|| self.exceeded_limit(instance, value))
    }

    /// Whether this node is an acceptor with intact state.
    pub(super) fn is_voter(&self) -> bool {
        !self.ext.recovering && self.members.contains(self.id)
    }

    /// The highest round that a message may name in an instance.
    pub(super) fn max_round(&self, instance: &Instance) -> u64 {
        let promised = self.instances.get(instance).and_then(|state| state.promised);
        let round = promised.map_or(0, |promised| promised.round);
        round.max(if self.ext.is_lab { LAB_ROUNDS } else { 0 }).saturating_add(MAX_ROUND_LEAP)
    }

    pub(crate) const fn set_lab(&mut self, is_lab: bool) {
        self.ext.is_lab = is_lab;
    }

    /// Returns the reason to ignore a Commit, if any: the instance limit is reached, or this node has accepted a
    /// different value in the same ballot.
    pub(super) fn check_commit(&self, instance: &Instance, ballot: Ballot, value: &Value) -> Option<&'static str> {
        if !self.may_learn(instance) {
            return Some("instance limit reached");
        }
        // Different values conflict only in a classic ballot. In the fast ballot, each proposer may offer its own
        // value.
        let (accepted_in, accepted) = self.instances.get(instance)?.accepted.as_ref()?;
        (!fast_ballot::is_fast(ballot) && *accepted_in == ballot && accepted != value)
            .then_some("a different value was already accepted in this ballot")
    }

    /// Stores a learned value, in the archive or beside the acceptor's state.
    pub(super) fn store_decision(&mut self, instance: &Instance, ballot: Ballot, value: &Value, out: &mut Out) {
        self.close(instance);
        self.ext.sequence.push(instance, value);
        if self.options.archive {
            self.archive(instance, ballot, value, out);
        } else {
            self.record_decision(instance, ballot, value, out);
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A node may use only its own ballots, so that proposers never share one. A guest of the lab may use any ballot.
fn may_use_ballot(proposer: NodeId, ballot: Ballot) -> bool {
    mutant!(AnyonesBallot => return true);
    proposer == ballot.node || proposer == NodeId::GUEST
}

/// Rejects a ballot whose round is too high, so that a single message cannot use up all round numbers.
fn is_plausible(ballot: Ballot, max_round: u64) -> bool {
    mutant!(BallotsLeap => return true);
    ballot.round <= max_round
}
