//! The state that a node reports about itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_protocol::clock::Stamp;
use synod_protocol::cluster::Cluster;
use synod_protocol::durable::InstanceState;
use synod_protocol::host::{Host, Problem, Survivor};
use synod_protocol::log::Log;
use synod_protocol::recovery::MissingResponses;
use synod_protocol::recovery::state::{Corruption, Part};
use synod_protocol::strong::Replica;
use synod_protocol::strong::status::StrongStatus;
use synod_protocol::types::{Ballot, Instance, NodeId};

use super::measure::Histogram;

/// The list of instances ends early when their values exceed this size.
pub(crate) const STATUS_BYTES: usize = 8 << 20;

/// The state of a node's protocols at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Snapshot {
    /// Counts how often the lab was wiped; the first generation is 1.
    pub generation: u64,
    /// How often the lab has deleted all Paxos instances with `restart` in this generation.
    pub restarts: u64,
    /// How often the lab has reset the instance `default` since the last restart.
    pub resets: u64,
    /// The requested instances, in the order of their names.
    pub instances: Vec<InstanceStatus>,
    /// The number of instances with an accepted or learned value.
    pub instances_total: usize,
    /// The size of the learned values, and its limit.
    pub instance_bytes: synod_protocol::paxos::limit::ByteUsage,
    /// The usage of all capacities.
    pub usage: Vec<synod_protocol::capacity::Usage>,
    /// Whether decided files or the journal cannot be written, for example because only the disk's reserve is left.
    pub are_files_paused: bool,
    /// The number of instances with a learned value.
    pub decided_total: usize,
    /// The number of ballots that this node's proposer is running.
    pub ballots_running: usize,
    /// `reserve` if only the store's reserve is left on the disk, `full` if a save has failed.
    pub disk: Option<&'static str>,
    /// The number of decided files that still have to be written; an unfinished rebuild counts as one.
    pub files_pending: usize,
    /// The statistics since the process started.
    pub counters: Counters,
    /// The members and their addresses, according to the replicated log.
    pub members: BTreeMap<NodeId, Arc<str>>,
    /// The acceptors of Paxos instances and registers, sorted.
    pub founders: Vec<NodeId>,
    /// The node's view of its cluster.
    pub cluster: Cluster,
    /// Whether a handoff is pending: the Paxos acceptors still differ from the members.
    pub handoff: bool,
    /// The members that were started without the address of any other node.
    pub members_without_contacts: Vec<NodeId>,
    /// The replicated log; absent in a node that has none.
    pub strong: Option<StrongStatus>,
    /// The larger of the register's read and write quorum sizes; absent if the node has no registers.
    pub register_quorum: Option<usize>,
    /// The progress of recovery from lost state.
    pub memory: RecoveryStatus,
    /// Problems that need an operator.
    pub problems: Vec<Problem>,
    /// The logical clocks.
    pub clock: Stamp,
    /// How long this leader has had uncommitted entries without advancing its commit index. Zero on a follower.
    pub commit_stall: Duration,
    /// Whether the node has the eventual board and its share of the distributed hash table. It is also `true` for a
    /// non-member, which needs neither.
    pub has_copies: bool,
}

/// What an operator should do about a production node that is empty, and has found no sign of a cluster.
pub const EMPTY_ADVICE: &str = "if the cluster has run before, check that the disk is mounted and that --data names the \
                                right directory, and start the other members; only to create a new cluster, run \
                                'synod init'";

/// The state that a node may have lost, and the progress of its recovery: see [`synod_protocol::recovery`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecoveryStatus {
    /// How often the node has lost some or all of its persistent state.
    pub incarnation: u64,
    /// The number of the node's start. A start that ends before the members have accepted its directory does not count.
    pub start: u64,
    /// Whether the node has its log, Paxos instances and registers.
    #[serde(default)]
    pub has_state: bool,
    /// Whether it has these, and also its eventual board and overlays. It takes no part in the protocols whose state it
    /// may have lost.
    pub whole: bool,
    /// How much data the node holds.
    #[serde(default)]
    pub holds: Survivor,
    /// Whether the node is fetching log entries or a snapshot.
    #[serde(default)]
    pub fetching: bool,
    /// During a handoff, the acceptors whose state is being copied.
    #[serde(default)]
    pub previous_acceptors: Vec<NodeId>,
    /// The parts of its state that the node may have lost. Each row lists the members that have not responded yet, and
    /// how many responses the node needs to recover that part.
    pub forgotten: Vec<ForgottenRow>,
    /// The corrupt log entries, which another node must supply.
    pub gaps: Vec<GapRow>,
    /// The corrupt records that have not been repaired, and the data that a forced recovery has discarded.
    pub damage: Vec<DamageRow>,
    /// Whether the node's directory is empty, and the node has found no sign of a cluster.
    #[serde(default)]
    pub empty: bool,
    /// The contacts of such a node that have not reported that they are empty too, and have the same contacts.
    pub blank_until: Vec<NodeId>,
    /// If a leader lacked entries that this node has committed, the epoch of that leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alarm: Option<Ballot>,
}

/// A part of its persistent state that a node may have lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForgottenRow {
    /// `single`, `log`, `register`, `board` or `overlay`.
    pub part: String,
    /// The members that have not yet sent their state of this part.
    pub waits_for: Vec<NodeId>,
    /// The number of members that must send it.
    pub needed: u64,
}

/// A range of corrupt log entries.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GapRow {
    /// The first log index.
    pub first: u64,
    /// The last log index.
    pub last: u64,
}

/// A corrupt record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamageRow {
    /// The table, the file, or `recover` for data that an operator gave up.
    pub table: String,
    /// A description of the affected records.
    pub what: String,
    /// The local time at which the node found the corruption. It is empty for a rollback of this node's data that a
    /// peer has reported to the running process.
    pub at: String,
}

impl RecoveryStatus {
    pub(super) fn of(host: &Host) -> Self {
        let (status, memory) = (host.recovery_status(), host.recovery().durable());
        let log = host.strong().map(Replica::log);
        let row = |(part, MissingResponses { silent, needed }): (Part, MissingResponses)| ForgottenRow {
            part: part.to_string(),
            waits_for: silent,
            needed: needed as u64,
        };
        let forgotten: Vec<ForgottenRow> = status.waits.into_iter().map(row).collect();
        let mut first = log.map_or(0, |log| log.durable().length()) + 1;
        let mut gaps = Vec::new();
        for gap in log.into_iter().flat_map(|log| &log.durable().gaps) {
            gaps.push(GapRow { first, last: gap.through });
            first = gap.through + gap.rest.len() as u64 + 1;
        }
        let whole = host.has_state() && forgotten.is_empty();
        // Once the node has recovered all its state, report only the data that an operator chose to discard.
        let damage = memory.damages.iter().filter(|damage| !whole || damage.table == Corruption::BY_HAND).cloned();
        Self {
            incarnation: status.life.count(),
            start: status.life.start,
            has_state: host.has_state(),
            whole,
            holds: Survivor::running(host),
            fetching: log.is_some_and(Log::is_fetching),
            previous_acceptors: host.acceptors().previous.iter().flat_map(|previous| previous.iter()).collect(),
            forgotten,
            gaps,
            damage: damage.map(|damage| DamageRow { table: damage.table, what: damage.what, at: damage.at }).collect(),
            empty: status.is_blank,
            blank_until: host.unconfirmed_contacts(),
            alarm: log.and_then(Log::incomplete_epoch),
        }
    }

    /// Accounts for a database that is no longer at its path, so that a restart would lose everything.
    pub(super) fn with_database(self, is_present: bool) -> Self {
        if is_present { self } else { Self { has_state: false, whole: false, ..self } }
    }

    /// Describes the state that this node has lost, and how to recover it. The text is added to the faults of the calls
    /// that the node rejects.
    pub(super) fn describe_lost_state(&self, host: &Host) -> Option<Arc<str>> {
        let me = host.id();
        if let Some(later) = host.later_generation() {
            return Some(describe_stale_generation(me, host.generation(), later).into());
        }
        if self.whole {
            return None;
        }
        if self.empty && !host.is_lab() {
            return Some(format!("{me} has an empty data directory; {EMPTY_ADVICE}").into());
        }
        let names = |nodes: &[NodeId]| nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let rollbacks = self.damage.iter().filter(|damage| Corruption::is_rollback(&damage.what));
        let mut parts: Vec<String> = rollbacks
            .map(|damage| format!("does not serve, because {}; check --data and the mounts", damage.what))
            .collect();
        if !self.blank_until.is_empty() {
            parts.push(format!(
                "has no state and is waiting for {} to confirm that they have none either and use the same --member \
                 list",
                names(&self.blank_until)
            ));
        }
        let members = host.strong().map_or_else(|| host.members(), |strong| strong.log().members());
        let is_alone = members.others(me).next().is_none();
        for ForgottenRow { part, waits_for, needed } in &self.forgotten {
            let from = match &waits_for[..] {
                [] if is_alone => "there is no other member to recover it from".to_owned(),
                [] => "the other members have responded, but the transfer is not complete".to_owned(),
                nodes => format!("recovery needs responses from {needed} other members, waiting for {}", names(nodes)),
            };
            parts.push(format!("may have lost its '{part}' state: {from}"));
        }
        for GapRow { first, last } in &self.gaps {
            parts.push(format!("is missing log entries {first} to {last}, which are corrupt"));
        }
        if parts.is_empty() && host.strong().is_some_and(|strong| strong.log().members().len() == 1) {
            return Some(format!("{me} has just started alone and is waiting briefly for former peers").into());
        }
        if parts.is_empty() {
            parts.push("is still copying the replicated log from another node".to_owned());
        }
        let text = format!(
            "{me} {}; start the nodes that are down; if too few are intact, 'synod doctor' prints the \
             'synod recover' commands that accept the loss",
            parts.join("; it ")
        );
        Some(text.into())
    }
}

/// Explains why a node without state is cut off from peers in a later generation, and the remedy.
pub(super) fn describe_stale_generation(me: NodeId, generation: u64, later: u64) -> String {
    format!(
        "{me} has no state and is in generation {generation}, but other nodes are in generation {later} because their \
         cluster was restored from a backup; if this node belongs to it, restart it with --generation {later}"
    )
}

/// A node's state of one Paxos instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InstanceStatus {
    /// The name of the instance.
    pub instance: Instance,
    /// The acceptor's and the learner's state.
    pub state: InstanceState,
    /// The ballot that this node's proposer is running.
    pub proposing: Option<Ballot>,
}

/// Statistics since the process started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Counters {
    /// Messages received from peers and guests.
    pub messages_in: u64,
    /// Clients' proposals.
    pub proposals: u64,
    /// Ballots started.
    pub ballots: u64,
    /// Chosen values that this node has learned.
    pub decisions: u64,
    /// The learned values that were chosen in a fast ballot.
    pub fast_decisions: u64,
    /// Transactions written.
    pub batches: u64,
    /// Records written in them.
    pub records: u64,
    /// The durations of the synced transactions.
    pub syncs: Histogram,
    /// Changes of the leader or of its epoch.
    pub leader_changes: u64,
    /// Clients' commands that were not applied, as far as this node knows.
    pub commands_failed: u64,
    /// Clients' reads that no leader confirmed.
    pub reads_failed: u64,
}
