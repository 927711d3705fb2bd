//! The coverage of a run: named conditions that at least one run must meet, and the abstract states reached.

use std::collections::BTreeMap;

use super::nemesis::Action;

macro_rules! conditions {
    ($($name:ident: $what:literal,)*) => {
        /// A condition that must hold sometimes. If no run meets it, the simulator has a blind spot.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(super) enum Sometimes { $($name,)* }

        impl Sometimes {
            const NAMES: &[&str] = &[$($what,)*];
        }
    };
}

conditions! {
    Initialized: "an operator requests a new cluster",
    Committed: "an entry is committed",
    Decided: "a value is chosen",
    DecidedOnNarrowLink: "a value of 1 MB is chosen at 1 Mbit/s",
    FastAfterChange: "a fast ballot succeeds after a membership change",
    FixedQuorum: "the fixed quorum chooses a value",
    Evicted: "learned values leave the cache",
    PagedCatchUp: "a catch-up takes several pages",
    Retired: "retired instances are deleted",
    Campaign: "a node campaigns",
    Elected: "a leader is elected",
    Deposed: "a leader steps down",
    TwoLeaders: "two nodes lead at once",
    Truncated: "uncommitted entries are replaced",
    LeadershipTransfer: "leadership is transferred",
    Changing: "a membership change begins",
    MembersChanged: "a membership change is committed",
    ElectedWhileChanging: "a leader inherits a membership change",
    AllReplaced: "no initial member is left",
    ShrunkToOne: "a cluster shrinks to one member",
    Handoff: "a handoff of acceptors begins",
    Unaware: "a node starts without knowing that it has lost state",
    Recovering: "a node begins to recover",
    RecoveryAnswered: "a recovering node has some responses",
    Repairing: "a node begins to repair its log",
    Readmitted: "a node resumes voting",
    TwoRecovering: "two members recover at once",
    RecoveringWhileChanging: "a member loses state during a membership change",
    GapsOnMajority: "a majority has corrupt entries",
    RollbackDetected: "a peer detects a rollback",
    Fetching: "a state transfer begins",
    CandidateFetches: "a candidate fetches the log",
    ElectedWhileFetching: "a leader is elected during a state transfer",
    Snapshot: "a snapshot is written",
    SnapshotInstalled: "a snapshot is installed",
    SaveFailed: "a save finds the disk full",
    TornWrite: "a write is torn",
    UnsyncedLost: "unsynced writes are lost",
    Reconfigured: "a node restarts with other contacts",
    Restored: "a cluster is restored from a backup",
    Forced: "a cluster works again after a forced recovery",
    DirectoriesCorrected: "a cluster serves as before after starts on wrong directories",
    StrayExits: "a second process with a member's ID exits",
    AimedFault: "a fault is aimed at a state",
    LateReplay: "a message is replayed after more than 30 s",
    Echo: "a message is duplicated at a change of state",
    PeerTimeout: "a call to a peer times out",
    Pipelined: "a connection has several calls in flight",
    PipelineBroken: "a connection with several calls in flight breaks",
    Retried: "a retried write succeeds",
    Indefinite: "a call's outcome stays unknown",
    LockAwaited: "a waiter is granted a lock",
    HungUp: "a waiting client disconnects",
    Fenced: "a write is fenced off",
    SessionExpired: "a session expires",
    EphemeralTxn: "a transaction uses a session or TTL",
    WatchCompacted: "a revision is reported as compacted",
    PreviousValue: "a watch reports a previous value",
    BudgetSpent: "a multicall reaches its limit",
    LastWriterWins: "an edit of the eventual board wins on all nodes",
    OverlayRead: "an overlay returns a value",
    Paid: "a transfer between two nodes is committed",
    OverLimit: "a call exceeds a limit",
    Linearized: "an object's history is linearizable",
    TxnHistory: "a history with transactions is linearizable",
    Undecided: "an object's history exceeds the checker's budget",
    LiveWithOutsiders: "liveness holds with members down",
    LiveWithDamage: "liveness holds with a recovering member in the majority",
    Live: "liveness holds with all nodes up",
    NotLive: "liveness is not promised: too few intact members",
    ServesBesideFirewall: "a majority serves while a firewall blocks one node",
    ServesBehindFirewall: "a bare majority serves although a firewall blocks one of its nodes",
    DisksReplaced: "posts and keys survive the replacement of every disk",
    Disaster: "safety holds throughout a disaster",
    UndetectableDisaster: "a disaster ends at an undetectable fault",
    UnwitnessedRollback: "ended early: no witness sees a rollback",
}

impl Sometimes {
    /// The states at which faults can be aimed.
    pub(super) const TARGETS: [Self; 14] = [
        Self::Campaign,
        Self::Elected,
        Self::Deposed,
        Self::Truncated,
        Self::LeadershipTransfer,
        Self::Changing,
        Self::Handoff,
        Self::Unaware,
        Self::Recovering,
        Self::RecoveryAnswered,
        Self::Repairing,
        Self::Readmitted,
        Self::Fetching,
        Self::Snapshot,
    ];

    /// The RPC methods whose messages a node must exchange to leave this state. Blocking them keeps the node in the
    /// state.
    pub(super) const fn awaited(self) -> &'static [&'static str] {
        match self {
            Self::Campaign | Self::LeadershipTransfer => &["log.promise"],
            Self::Elected | Self::Changing | Self::Truncated => &["log.accept", "log.accepted"],
            Self::Handoff => &["log.copied", "recovery.told"],
            Self::Unaware => &["recovery.remember"],
            Self::Recovering | Self::RecoveryAnswered => &["recovery.inquire", "recovery.told"],
            Self::Repairing | Self::Fetching => &["log.fetch", "log.fetched"],
            _ => &[],
        }
    }

    pub(super) const fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }
}

/// The names of all faults, operator actions and conditions.
pub fn conditions() -> impl Iterator<Item = &'static str> {
    Action::ALL.iter().map(|action| action.name()).chain(Sometimes::NAMES.iter().copied())
}

/// The coverage of one run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Coverage {
    /// How often each of the [`conditions`] was met.
    pub counts: BTreeMap<&'static str, u64>,
    /// The abstract states of the fault phase, each with the millisecond by which it was first reached. Such a state is
    /// the set of the nodes' roles and recovery stages.
    pub states: BTreeMap<u64, u32>,
}

impl Coverage {
    pub(super) fn count(&mut self, name: &'static str) {
        *self.counts.entry(name).or_default() += 1;
    }
}
