//! The results of one run, and the sum over many.

use std::ops::AddAssign;

use super::Protocol;
use super::faults::Fault;

/// The result of one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Report {
    /// Its seed.
    pub seed: u64,
    /// Protocol steps: messages, ticks and calls that nodes processed.
    pub steps: u64,
    /// Virtual time, in ticks.
    pub ticks: u64,
    /// A hash of all events in order.
    pub trace_hash: u64,
    /// The counts.
    pub tally: Tally,
}

/// Counts of events. Tallies of several runs can be added.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// How often each fault had an effect, in the order of [`Fault`].
    pub faults: [u64; Fault::COUNT],
    /// Restarts after a crash.
    pub recoveries: u64,
    /// Incomplete records that recovery removed.
    pub cut_tails: u64,
    /// Starts at which a node detected a disk fault.
    pub quarantined: u64,
    /// Starts at which a node detected corrupt persistent state.
    pub distrusted: u64,
    /// Messages that reached a node.
    pub delivered: u64,
    /// Messages lost because a link was cut or the receiver was down.
    pub unreachable: u64,
    /// Values that clients proposed.
    pub proposals: u64,
    /// Ballots that were started.
    pub ballots: u64,
    /// Instances in which a value was chosen.
    pub chosen: u64,
    /// Calls that succeeded; for Paxos, by returning the chosen value.
    pub answered_chosen: u64,
    /// Calls that failed definitely.
    pub answered_refused: u64,
    /// Calls with an unknown outcome.
    pub answered_unknown: u64,
    /// Commands that clients sent.
    pub commands: u64,
    /// Reads that clients sent.
    pub reads: u64,
    /// Reads that were answered.
    pub answered_reads: u64,
    /// Commands repeated with the same request id.
    pub repeats: u64,
    /// Candidates' messages that reached a node.
    pub elections: u64,
    /// Epochs that began.
    pub epochs: u64,
    /// Entries that were chosen.
    pub entries: u64,
    /// Snapshots taken.
    pub snapshots: u64,
    /// Snapshots that replaced a log.
    pub installs: u64,
    /// Grants of locks.
    pub grants: u64,
    /// Writes refused because of their fencing token.
    pub fenced: u64,
    /// Transactions whose response reported the executed branch.
    pub transactions: u64,
    /// Runs with such transactions whose history was checked.
    pub histories_with_transactions: u64,
    /// Sessions whose opening was acknowledged.
    pub sessions: u64,
    /// Sessions that a leader expired.
    pub sessions_expired: u64,
    /// Queue items whose acknowledgement was confirmed.
    pub items_done: u64,
    /// Watch events delivered.
    pub changes_watched: u64,
    /// Lists of keys at an earlier revision that were answered.
    pub past_lists: u64,
    /// Operations in histories that are linearizable.
    pub linearized: u64,
    /// Objects whose histories exceeded the checker's budget.
    pub undecided: u64,
    /// Membership changes requested.
    pub changes_asked: u64,
    /// Membership changes confirmed to a client.
    pub changes: u64,
    /// Learners confirmed to a client.
    pub learners: u64,
    /// Leadership transfers.
    pub transfers: u64,
    /// Completed bounded-staleness reads.
    pub bounded_reads: u64,
    /// Phases without required progress, because no majority of the members was intact, or progress depended on nodes
    /// that were not healed.
    pub hopeless: u64,
    /// The longest time a healed core took to settle, in ticks; for several runs, their maximum.
    pub slowest_core_ticks: u64,
}

impl Tally {
    /// How often a fault had an effect.
    #[must_use]
    pub const fn of(&self, fault: Fault) -> u64 {
        self.faults[fault.index()]
    }

    pub(super) const fn count(&mut self, fault: Fault) {
        self.faults[fault.index()] += 1;
    }

    /// The counts that apply to a protocol, with their names; without those of the faults.
    #[must_use]
    pub fn named(&self, protocol: Protocol) -> Vec<(&'static str, u64)> {
        let mut named = match protocol {
            Protocol::Paxos => vec![
                ("proposals", self.proposals),
                ("ballots", self.ballots),
                ("instances chosen", self.chosen),
                ("responses: chosen", self.answered_chosen),
            ],
            Protocol::Overlay => vec![
                ("calls", self.commands),
                ("responses: done", self.answered_chosen),
                ("responses: found", self.answered_reads),
            ],
            Protocol::Tpc => vec![("transfers", self.commands), ("responses: committed", self.answered_chosen)],
            Protocol::Bully => vec![("election messages received", self.elections), ("epochs", self.epochs)],
            Protocol::Eventual => vec![("operations", self.proposals), ("operations persisted", self.commands)],
            Protocol::Register => vec![
                ("writes", self.proposals),
                ("reads", self.reads),
                ("operations linearized", self.linearized),
                ("histories undecided", self.undecided),
                ("responses: done", self.answered_chosen),
            ],
            Protocol::Log => vec![
                ("commands", self.commands),
                ("commands retried", self.repeats),
                ("reads", self.reads),
                ("epochs", self.epochs),
                ("entries chosen", self.entries),
                ("snapshots taken", self.snapshots),
                ("snapshots installed", self.installs),
                ("locks granted", self.grants),
                ("writes fenced off", self.fenced),
                ("transactions completed", self.transactions),
                ("histories with transactions", self.histories_with_transactions),
                ("sessions opened", self.sessions),
                ("sessions expired", self.sessions_expired),
                ("queue items acknowledged", self.items_done),
                ("changes watched", self.changes_watched),
                ("historical lists", self.past_lists),
                ("operations linearized", self.linearized),
                ("histories undecided", self.undecided),
                ("responses: applied", self.answered_chosen),
                ("responses: read", self.answered_reads),
                ("corrupt logs detected", self.distrusted),
                ("learners added", self.learners),
                ("leadership transfers", self.transfers),
                ("responses: bounded-stale read", self.bounded_reads),
            ],
        };
        if matches!(protocol, Protocol::Log | Protocol::Eventual) {
            named.extend([
                ("membership changes requested", self.changes_asked),
                ("membership changes made", self.changes),
                ("phases without a quorum", self.hopeless),
            ]);
        }
        named.extend([
            ("responses: refused", self.answered_refused),
            ("responses: unknown", self.answered_unknown),
            ("messages delivered", self.delivered),
            ("messages undeliverable", self.unreachable),
            ("recoveries", self.recoveries),
            ("torn records truncated", self.cut_tails),
            ("nodes quarantined", self.quarantined),
            ("slowest core, ticks", self.slowest_core_ticks),
        ]);
        named
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        for (mine, others) in self.faults.iter_mut().zip(other.faults) {
            *mine += others;
        }
        self.recoveries += other.recoveries;
        self.cut_tails += other.cut_tails;
        self.quarantined += other.quarantined;
        self.distrusted += other.distrusted;
        self.delivered += other.delivered;
        self.unreachable += other.unreachable;
        self.proposals += other.proposals;
        self.ballots += other.ballots;
        self.chosen += other.chosen;
        self.answered_chosen += other.answered_chosen;
        self.answered_refused += other.answered_refused;
        self.answered_unknown += other.answered_unknown;
        self.commands += other.commands;
        self.reads += other.reads;
        self.answered_reads += other.answered_reads;
        self.repeats += other.repeats;
        self.elections += other.elections;
        self.epochs += other.epochs;
        self.entries += other.entries;
        self.snapshots += other.snapshots;
        self.installs += other.installs;
        self.grants += other.grants;
        self.fenced += other.fenced;
        self.transactions += other.transactions;
        self.histories_with_transactions += other.histories_with_transactions;
        self.sessions += other.sessions;
        self.sessions_expired += other.sessions_expired;
        self.items_done += other.items_done;
        self.changes_watched += other.changes_watched;
        self.past_lists += other.past_lists;
        self.linearized += other.linearized;
        self.undecided += other.undecided;
        self.changes_asked += other.changes_asked;
        self.changes += other.changes;
        self.learners += other.learners;
        self.transfers += other.transfers;
        self.bounded_reads += other.bounded_reads;
        self.hopeless += other.hopeless;
        self.slowest_core_ticks = self.slowest_core_ticks.max(other.slowest_core_ticks);
    }
}
