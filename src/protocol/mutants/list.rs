//! All mutants, each with its defect and the tests that must kill it.

/// The tests that must kill a mutant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Finder {
    /// The seeded simulation runs of single-decree Paxos.
    Seeds,
    /// The seeded simulation runs, which catch the mutant by checking that no effect is visible before its record is
    /// durable.
    SeedsByDisk,
    /// Golden scripts and table-driven tests. They catch defects that have no effect as long as all peers behave
    /// correctly.
    Scripts,
    /// The golden scripts and property tests of leader election.
    Elections,
    /// The scripts of the eventual board and the quorum registers.
    Weak,
    /// The seeded simulation runs of the eventual board and the quorum registers.
    WeakSeeds,
    /// The seeded simulation runs of the replicated log with membership changes.
    MemberSeeds,
    /// The seeded simulation runs of leader election.
    ElectionSeeds,
    /// The seeded simulation runs of the replicated log.
    LogSeeds,
    /// The seeded simulation runs of the replicated log, which catch the mutant by checking that no effect is visible
    /// before its record is durable.
    LogSeedsByDisk,
    /// The golden scripts and unit tests of the overlays.
    Overlays,
    /// The seeded simulation runs of the overlays.
    OverlaySeeds,
    /// The seeded simulation runs of state loss and recovery.
    Recovery,
    /// The seeded simulation runs of two-phase commit.
    TransferSeeds,
    /// The seeded simulation runs of whole nodes.
    NodeSeeds,
    /// The store's tests of power failures and corruption.
    Store,
}

macro_rules! mutants {
    ($($name:ident: $what:literal, $finder:expr;)*) => {
        /// A defect.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Mutant {
            $(#[doc = $what] $name,)*
        }

        impl Mutant {
            /// All mutants.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// A description of the defect.
            pub const fn what(self) -> &'static str {
                match self { $(Self::$name => $what,)* }
            }

            /// The tests that must kill the mutant.
            pub const fn finder(self) -> Finder {
                match self { $(Self::$name => $finder,)* }
            }
        }
    };
}

use Finder::{
    ElectionSeeds, Elections, LogSeeds, LogSeedsByDisk, MemberSeeds, NodeSeeds, OverlaySeeds, Overlays, Recovery,
    Scripts, Seeds, SeedsByDisk, Store, TransferSeeds, Weak, WeakSeeds,
};

mutants! {
    // Single-decree Paxos and generations: see `Mutant::is_single_decree`.
    PromisesLower: "promises a ballot below its promise", Seeds;
    PromiseHidesAccepted: "omits its accepted value from a Promise", Seeds;
    AcceptsLower: "accepts a ballot below its promise", Seeds;
    AcceptsTwoValues: "accepts a second value in one ballot", Scripts;
    AcceptKeepsPromise: "accepts without raising the promise", Seeds;
    AnyonesBallot: "responds to a ballot that the sender does not own", Scripts;
    BallotsLeap: "puts no limit on ballot jumps", Scripts;
    PromiseUnsaved: "never persists a promise to another node", SeedsByDisk;
    PromiseBeforeSave: "persists a promise after sending it", SeedsByDisk;
    BallotUnsaved: "never persists its own ballot", SeedsByDisk;
    BallotBeforeSave: "persists its own ballot after sending Prepare", SeedsByDisk;
    AcceptUnsaved: "never persists an acceptance", SeedsByDisk;
    AcceptBeforeSave: "persists an acceptance after sending Accepted", SeedsByDisk;
    SavesPromiseAgain: "persists an unchanged promise again", Scripts;
    SavesAcceptanceAgain: "persists an unchanged acceptance again", Scripts;
    BallotBelowPromise: "picks a ballot without checking its own promise", Seeds;
    BallotUsedAgain: "retries with the same round", Seeds;
    OwnAcceptanceForgotten: "ignores the value that its own acceptor accepted", Seeds;
    CountsTwice: "counts a duplicated response as two votes", Seeds;
    MajorityMinusOne: "uses a quorum one short of a majority", Seeds;
    LatePromiseCounts: "counts a promise of another ballot", Seeds;
    AcceptedAcrossBallots: "counts an acceptance of another ballot", Seeds;
    AcceptBeforeMajority: "sends Accept before a majority promised", Seeds;
    AdoptsNothing: "proposes its client's value regardless of accepted values", Seeds;
    AdoptsLowest: "adopts the value of the lowest accepted ballot", Seeds;
    AdoptsLast: "adopts the value of the last promise to arrive", Seeds;
    CommitBeforeMajority: "commits before a majority accepted", Seeds;
    StrangersVote: "counts the vote of a non-member", Scripts;
    LateRejectStops: "abandons its ballot on a Reject for another ballot", Scripts;
    RejectTeachesNothing: "does not raise its ballot above the one in a Reject", Scripts;
    OfferForgotten: "reports a definite failure after sending Accept", Seeds;
    DecisionUnsaved: "never persists a chosen value that it reports to a client", Seeds;
    DecisionBeforeSave: "reports a chosen value before persisting it", Scripts;
    TellsWhatWasNoted: "reports a chosen value to a client without syncing it", Seeds;
    DecidesAgain: "overwrites a learned value with a second one", Seeds;
    LearnerMinusOne: "learns a value one acceptance short of a majority", Seeds;
    LearnerAddsUpBallots: "learns a value by adding up acceptances of different ballots", Seeds;
    LearnsFromStrangers: "learns from a non-member", Scripts;
    FastMajority: "takes a majority for a quorum of the fast ballot", Seeds;
    OfferOverridesPromise: "accepts an Offer although it has promised a classic ballot", Scripts;
    LateVoteCounts: "counts a vote for an earlier Offer", Scripts;
    FastBallotIgnoresView: "uses one fast ballot in all views", Scripts;
    OffersBeforeCopy: "sends an Offer after a membership change without copying the instances", Scripts;
    OfferSurvivesRollback: "keeps an Offer that it accepted after a rollback", Scripts;
    OfferSurvivesWipe: "continues an Offer although an acceptor has lost its state", Scripts;
    NonMemberInheritsOffer: "copies an acceptance of the fast ballot although it is not an acceptor", Scripts;
    LearnerCountsOffers: "learns a value from a majority of acceptances in the fast ballot", Scripts;
    ArchiveHidesValue: "omits an archived value from a Promise", Seeds;
    CursorUnchecked: "trusts a catch-up cursor whose digest does not match", Scripts;
    LatePageCounts: "trusts a catch-up page that it requested before a restart", Scripts;
    RecoversWithoutArchive: "completes a recovery or handoff before it has the peer's archive", Scripts;
    RecoveryOmitsRetirements: "recovers without the retired prefixes whose values its peers have deleted", Scripts;
    ReadIgnoresAccepted: "reads an instance as undecided although an acceptor reports a value", Scripts;
    CopiedArchiveUnsynced: "completes a handoff before the copied archive is durable", Scripts;
    StrangersHeard: "handles messages from a non-member", Scripts;
    EarlierGenerationHeard: "handles messages of an earlier generation", Seeds;
    LaterGenerationHeard: "handles messages of a later generation without moving to it", Seeds;
    RestartForgetsNothing: "keeps its old state in a new generation", Seeds;
    GenerationUnsaved: "never persists a new generation", Seeds;
    GenerationBeforeSave: "sends messages in a new generation before persisting it", Seeds;
    ServiceFollows: "follows a restart in production", Scripts;
    // Bully.
    StandsIneligible: "becomes a candidate without reaching a majority", ElectionSeeds;
    AnswersIneligible: "takes over from a candidate without reaching a majority", ElectionSeeds;
    WinsIneligible: "wins without reaching a majority", ElectionSeeds;
    CountsItselfTwice: "counts itself twice towards a majority", ElectionSeeds;
    HearsOneWay: "counts one-way links towards a majority", Elections;
    KeepsLostMajority: "remains coordinator after losing its majority", Elections;
    VouchesIgnored: "ignores a peer's report that the coordinator is alive", ElectionSeeds;
    OldVouchesCount: "trusts a liveness report sent before the coordinator failed", Elections;
    StandsUnasked: "becomes a candidate before checking whether a peer reaches the coordinator", Elections;
    LowerRankWins: "yields to a lower rank and takes over from a higher one", ElectionSeeds;
    IdBeforeKnowledge: "ranks by node ID before log progress", Elections;
    PreemptsUnasked: "pre-empts a lower-ranked coordinator with pre-emption off", ElectionSeeds;
    WinsUnanswered: "wins before any response arrives", Elections;
    WinsByMajority: "wins without waiting for outstanding responses", Elections;
    StandsForEach: "starts another election for each forced candidate", Elections;
    LateAnswerCounts: "counts a response from an earlier election", Elections;
    WinnerStandsBack: "yields after winning", Elections;
    WaitsForEver: "waits indefinitely for the winner's Coordinator message", Elections;
    WaitsForTheDead: "waits for a response from a failed node", Elections;
    LastWordsCount: "acts on the last messages of a failed peer", Elections;
    SilenceTooShort: "suspects a peer after only 100 ms", Elections;
    CoordinatorFallsSilent: "sends no heartbeats as coordinator", ElectionSeeds;
    OldEpochBelieved: "follows the coordinator of an earlier epoch", Elections;
    ResignedBelieved: "follows an epoch whose coordinator resigned", Elections;
    RestartGoesUnsaid: "does not announce its resignation after a restart", Elections;
    AnyonesWord: "handles a message sent on behalf of another node", Elections;
    EpochsLeap: "puts no limit on epoch jumps", Elections;
    VictoryIsAuthority: "acts as coordinator before a majority promised its epoch", ElectionSeeds;
    AnyCallerHeard: "handles election messages from a non-member whose log is not ahead", Scripts;
    CallersUnheard: "ignores a member that is missing from its own configuration", Scripts;
    NewcomerIsMute: "does not respond until it learns that it is a member", Scripts;
    // The replicated log.
    EpochPromisedLower: "promises an epoch below its promise", LogSeeds;
    EpochAcceptedLower: "accepts entries of an epoch below its promise", LogSeeds;
    EpochPromiseUnsaved: "never persists the promise of an epoch", LogSeedsByDisk;
    EpochPromiseBeforeSave: "persists the promise of an epoch after sending it", LogSeedsByDisk;
    EntriesUnsaved: "never persists accepted entries", LogSeedsByDisk;
    EntriesBeforeSave: "persists entries after acknowledging them", LogSeedsByDisk;
    BeginningUnsaved: "never persists the initial log of an epoch", LogSeeds;
    BeginningBeforeSave: "persists the initial log of an epoch after acknowledging it", LogSeeds;
    EpochUsedAgain: "campaigns again with the same epoch", LogSeeds;
    EpochBeforeMajority: "starts an epoch before a majority promised", LogSeeds;
    LatePromiseOfEpochCounts: "counts a promise of another epoch", Scripts;
    CountsNonVoters: "counts the promise of a non-voting node", LogSeeds;
    LatePromiseReplacesVote: "replaces the log of a vote with that of a late non-voting promise", Scripts;
    CommitsAsPromisesTell: "applies any promise's commit index to the adopted log", Scripts;
    BlankVotes: "votes without persistent state", LogSeedsByDisk;
    AdoptsShortestLog: "adopts the shortest of the logs of the highest epoch", LogSeeds;
    AdoptsLongestLog: "adopts the longest log regardless of its epoch", Scripts;
    AdoptsOwnLog: "adopts its own log", LogSeeds;
    SynchronisesInPart: "accepts only part of the initial log of an epoch", LogSeeds;
    ChainUnchecked: "does not check that entries continue its hash chain", Scripts;
    UnflushedKept: "keeps entries that it appended as leader but never wrote", LogSeeds;
    AcceptedAcrossEpochs: "counts an acceptance of another epoch", Scripts;
    FollowerCountsTwice: "counts one follower as two", LogSeeds;
    CommitsMinusOne: "commits entries one acceptance short of a majority", LogSeeds;
    CommitsByPromises: "commits entries of an earlier epoch by counting replicas", LogSeeds;
    CommitsBeyondLength: "advances its commit index beyond the end of its log", LogSeeds;
    AppliesUncommitted: "applies uncommitted entries", LogSeeds;
    ReadsUnconfirmed: "serves reads without confirming its leadership", Scripts;
    ReadsBeforeEpochCommits: "serves reads before committing an entry of its epoch", Scripts;
    ReadJoinsRunningRound: "adds a read to a confirmation round already in progress", Scripts;
    ConfirmedAcrossRounds: "counts the confirmation of an earlier round", Scripts;
    ConfirmsDeposed: "confirms a leader although it promised a higher epoch", LogSeeds;
    CompactsAll: "also compacts the entries after the snapshot", LogSeeds;
    SnapshotOfEarlierSlot: "labels a snapshot with an earlier log index", LogSeeds;
    SnapshotOfLaterSlot: "labels a snapshot with the index applied when it was completed", LogSeeds;
    SnapshotOfAnotherLog: "keeps a snapshot of a log that has since been replaced", Scripts;
    ChangesTooSoon: "changes membership before committing an entry of its epoch", Scripts;
    ChangesOverlap: "changes membership while the previous change is uncommitted", MemberSeeds;
    CountsByOwnMembers: "counts promises by its old membership, not that of the adopted log", Scripts;
    PromiseHidesMembers: "omits its latest membership from a promise", Scripts;
    CommitsByOldMembers: "commits with a majority of the previous membership", MemberSeeds;
    LeaverCountsItself: "counts itself after its own removal", Scripts;
    MembersOutliveTheirEntry: "uses a membership whose entry was truncated", MemberSeeds;
    SnapshotForgetsMembers: "omits the membership from snapshots", MemberSeeds;
    LearnersVote: "counts a learner's acceptance", Scripts;
    AdmitsTooEarly: "promotes a node before it has caught up", Scripts;
    ReadsAfterTransfer: "serves unconfirmed reads after a leadership transfer", Scripts;
    TransferOutlivesItsCall: "keeps requesting a leadership transfer after it has completed", Scripts;
    FollowsBelowItsLog: "follows the coordinator of an epoch below its log's accepted epoch", Scripts;
    StandsAgainstSuccessor: "becomes a candidate while its successor is persisting the log", Scripts;
    LeadsTooEarly: "transfers leadership to a node that lacks entries", Scripts;
    AnyoneHandsOver: "accepts a leadership transfer from a non-leader", Scripts;
    StolenTokenHolds: "accepts writes with the fencing token of a stolen lock", Scripts;
    AgeSinceTheAnswer: "measures staleness from the end of a confirmation, not its start", Scripts;
    FetchesFromForgetful: "keeps fetching an epoch's log from a node that lost it", Scripts;
    FetchesByAddress: "repeats a fetch only if it knows the leader's address", Scripts;
    // Calls and services.
    AnswersByAnyEntry: "responds with the result of another entry at the same log index", LogSeeds;
    EarlierEntryTakenBack: "reports a definite failure when another leader truncates the entry locally", Scripts;
    ExposureForgotten: "reports a definite failure although an earlier leader may have the call", Scripts;
    RunOvertakes: "appends a command before an earlier one of the same multicall", Scripts;
    WithheldIsRefused: "reports a definite failure for an applied command when the disk is full", Scripts;
    SentIsRefused: "reports a definite failure for a sent command when the disk is full", LogSeeds;
    ForwardsTwice: "forwards a call without a request ID twice", LogSeeds;
    ForwardsHeardTwice: "appends a duplicated forwarded call twice", Scripts;
    LateForwardAppended: "appends a forwarded call after a later one of the same multicall", Scripts;
    AppliesByOwnTime: "expires locks by its local clock", LogSeeds;
    SnapshotForgetsRequests: "omits cached responses from snapshots", LogSeeds;
    RequestsForgottenAtOnce: "drops a cached response when another client calls", LogSeeds;
    EvictedRequestAppliedAgain: "keeps no tombstone for an evicted client record", LogSeeds;
    LockRecordEvicted: "evicts the record of a client that holds a lock", LogSeeds;
    RestoreReusesNumbers: "reuses the numbering of a backup after a restore", LogSeeds;
    TimeByTicks: "counts log time in ticks, which may come early", LogSeeds;
    OldEpochTimeKept: "leads with the time of an earlier epoch, if that is ahead", LogSeeds;
    LeaderlessTimeLost: "leads with the time of the last entry", LogSeeds;
    IdleTimeLost: "resets an idle session's TTL at each leader change", LogSeeds;
    RenewalNotLogged: "acknowledges the renewal of an idle session without a log entry", LogSeeds;
    HistoryNotStarted: "keeps no key history until it is requested", LogSeeds;
    TokenUsedAgain: "reuses a fencing token after a release", LogSeeds;
    TokenUnchecked: "does not check the fencing token of a write", LogSeeds;
    SessionLeavesKeys: "keeps the keys of an ended session", LogSeeds;
    SessionLeavesLocks: "keeps the locks of an ended session", LogSeeds;
    SessionLeavesPlaces: "keeps an ended session in wait queues", Scripts;
    SessionNotRenewed: "expires a session despite renewals", LogSeeds;
    SessionTimeHalved: "expires a session after half its TTL", LogSeeds;
    SessionTimeKept: "keeps the session deadlines of an earlier epoch", Scripts;
    KeyOutlivesItsTime: "keeps a key after its TTL", LogSeeds;
    SnapshotForgetsLives: "loses key TTLs in a snapshot", LogSeeds;
    ReadersBesideWriter: "grants a read lock while a writer holds the lock", Scripts;
    OneHolderTooMany: "admits one lock holder too many", Scripts;
    BarrierOneShort: "opens a barrier one participant short", Scripts;
    QueueOvertaken: "grants a lock to a new caller ahead of the waiters", Scripts;
    LeaverHoldsUp: "does not wake the next waiter when one gives up", Scripts;
    SnapshotForgetsShares: "loses the tokens of shared locks in a snapshot", Scripts;
    ItemTakenTwice: "delivers a queue item to two clients at once", Scripts;
    ItemStaysTaken: "does not redeliver a queue item after its lease expires", Scripts;
    AcknowledgedItemStays: "redelivers an acknowledged queue item", Scripts;
    TxnHalfDone: "keeps the partial effects of a refused transaction", Scripts;
    TxnComparesNothing: "ignores the comparisons of a transaction", LogSeeds;
    TxnNeverOtherwise: "runs a transaction's success branch although a comparison fails", LogSeeds;
    TxnRenewsNothing: "does not renew a session that a transaction uses", LogSeeds;
    TxnEventsParted: "splits a transaction's changes across watch responses", Scripts;
    FullPageSkips: "skips the change that did not fit into a watch response", LogSeeds;
    ToldAgain: "delivers the last change to a watcher twice", LogSeeds;
    ToldTooMuch: "reports a future revision to a watcher", LogSeeds;
    ForgottenIsSkipped: "silently skips compacted changes in a watch", LogSeeds;
    ForgetsUnsaid: "compacts changes without recording the compacted revision", LogSeeds;
    FirstPrefixOnly: "watches only the first of several prefixes", LogSeeds;
    DeletesUntold: "omits deletions from watches", LogSeeds;
    HistoryBeginsEmpty: "starts the key history without the changes kept for watchers", Scripts;
    CompactedIsRead: "serves reads at a compacted revision", LogSeeds;
    PastIsPresent: "lists the current state for an earlier revision", LogSeeds;
    PastTooEarly: "lists the state before a revision instead of after it", LogSeeds;
    PastWithoutDeleted: "omits keys deleted since from a list at an earlier revision", LogSeeds;
    PastWithinTxn: "lists a state from the middle of a transaction", LogSeeds;
    PastBeginsTooEarly: "serves revisions from before the start of the key history", Scripts;
    DeletionUnlinked: "loses the history of a key that was deleted and recreated", LogSeeds;
    DeletedNotRestored: "loses deleted keys when it restarts from a snapshot", Scripts;
    // The eventual board and the quorum registers.
    LastArrivalWins: "board: lets the last operation to arrive win", Weak;
    StampsBeatDeletes: "board: lets a higher stamp resurrect a deleted entry", Weak;
    CoveredComesBack: "board: applies an old operation to an entry whose tombstone is gone", WeakSeeds;
    ForgetsThatItForgot: "board: silently drops tombstones that some nodes have not seen", Weak;
    ForgetsTooSoon: "board: drops tombstones that some nodes have not seen, and announces it", Weak;
    NeverAstray: "board: does not detect an absence longer than tombstone retention", Weak;
    ClockSeesNothing: "board: stamps operations without advancing past the stamps it has seen", Weak;
    ClockLeaps: "board: puts no limit on clock jumps", Weak;
    GapsIgnored: "board: applies an operation although an earlier one is missing", Weak;
    CoversBeforeTheEnd: "board: advances its version vector after the first page of a repair", Weak;
    ErasIgnored: "board: continues a full resync although tombstones were dropped meanwhile", Weak;
    UncoveredUntold: "board: does not send entries that its version vector does not cover", Weak;
    LossForgiven: "board: ends recovery of its lost operations after the first peer responds", Weak;
    FoundersForEver: "board: always uses the initial members", Weak;
    NewcomerWrites: "board: accepts writes after joining, before it has synchronised", Weak;
    BoardUnsaved: "board: never persists an operation", Weak;
    BoardBeforeSave: "board: persists an operation after sending it", WeakSeeds;
    ReadsDoNotWriteBack: "register: returns a read value without writing it back", Weak;
    ReadQuorumMinusOne: "register: uses a read quorum one node too small", Weak;
    WriteQuorumMinusOne: "register: uses a write quorum one node too small", Weak;
    ReadTakesTheFirst: "register: returns the first response instead of the newest", Weak;
    WritesWithoutAsking: "register: picks a write timestamp from its own copy only", WeakSeeds;
    OwnTimestampForgotten: "register: picks a write timestamp without checking its own copy", WeakSeeds;
    StoresLower: "register: lets a lower timestamp replace a higher one", Weak;
    ForgottenVotes: "votes although it may have lost its promises", Recovery;
    EarlierVotesCount: "counts votes that a node cast before it lost state", Scripts;
    EarlierLifeHeard: "handles messages from an earlier incarnation of a node", Recovery;
    IncarnationsUntold: "ignores the incarnations that peers report", Scripts;
    GoneBackUntold: "ignores a peer's report that its disk was rolled back", Recovery;
    AsksOneTooFew: "recovers from one member fewer than N - m + 1", Recovery;
    CommitsWithoutOldMembers: "commits in a joint configuration with a majority of the new members alone", Scripts;
    ElectsWithoutOldMembers: "leads a joint configuration with promises of the new members alone", Scripts;
    ChangeNotRepeated: "commits a membership change without repeating it", Scripts;
    RecoversFromNewMembersOnly: "recovers in a joint configuration without responses from the old members", Scripts;
    ContactsAreMembers: "treats its contact list as the initial members", Scripts;
    AnswersDespiteGaps: "responds to a recovering node although corrupt entries may hide its configuration", Scripts;
    BootstrapsAtOnce: "bootstraps alone without listening for former peers", Scripts;
    SoleMemberLeadsAtOnce: "leads alone after a start without listening for former peers", Scripts;
    ClustersMix: "handles messages of another cluster", Scripts;
    RetiredNameReused: "deletes retired instances, but still votes in them", NodeSeeds;
    AnyCallerIsMember: "takes any process that calls with a member's ID for that member", NodeSeeds;
    EpochCancelsTransfer: "drops a state transfer at every new epoch", Scripts;
    TransferRestarts: "restarts a state transfer when its source changes", Scripts;
    RepairAsksOneSource: "keeps requesting corrupt entries from the same node", Scripts;
    FixedTimeouts: "does not back off after an election times out", Scripts;
    RetiresWithoutCopy: "retires the old acceptors before the new ones have their state", Scripts;
    ForgetfulTells: "serves recovery requests for state that it has lost itself", Scripts;
    DamageCountsAsBlank: "reports an empty state although its disk was corrupt", Scripts;
    AcceptancesUntold: "omits its promises and acceptances from recovery responses", Recovery;
    PromiseUninherited: "recovers its peers' acceptances but not their promises", Recovery;
    InheritedVotes: "counts a value recovered from peers as its own acceptance", Recovery;
    EpochUninherited: "recovers its peers' log but not their promised epoch", Scripts;
    ProvenByBeginning: "resumes voting with only the initial log of its leader's epoch", Scripts;
    GapEndsOwnEpoch: "resumes voting with only the entries before a gap in its leader's epoch", Scripts;
    FullDiskEndsRepair: "loses its repair target when its disk is full", Scripts;
    EarlierAnswersCount: "recovers from the response of a node that has since lost state", Scripts;
    LogUninherited: "votes with an empty log after its peers have reported theirs", Recovery;
    RepairUnproven: "replaces corrupt entries without verifying the replacements", Scripts;
    StaleEpochBelieved: "trusts a stored epoch that is older than its log entries", Scripts;
    OutcomeDeniesEarlier: "reports a client's earlier request as not applied", NodeSeeds;
    QuietWatchFallsBehind: "fails a waiting watch when changes to other keys are compacted", NodeSeeds;
    OptionsUnlimited: "accepts options of any size, and appends an entry too large to replicate", NodeSeeds;
    HistoryUndercounted: "leaves new values out of the size of the key history", NodeSeeds;
    MulticallUnbounded: "computes all results of a multicall before it applies the limit", NodeSeeds;
    NoDepthHeadroom: "reads a whole call with the limit on the nesting of one value", NodeSeeds;
    CursorOutsidePrefix: "reveals through a listing's cursor whether any key exists", NodeSeeds;
    LatencyIgnored: "uses fixed timeouts on any network", NodeSeeds;
    VoteByPosition: "credits a Paxos response to the request that it arrives for", NodeSeeds;
    AcceptorsStay: "keeps Paxos instances and registers on the initial members", NodeSeeds;
    ReadyWithLogAlone: "reports that it has its state while it still recovers Paxos instances", NodeSeeds;
    JoinsWithLogAlone: "adds a member that has not copied the Paxos instances", NodeSeeds;
    RefusalUnconfirmed: "refuses a membership change because of uncommitted or stale members", NodeSeeds;
    RowLostWhole: "discards a whole row of log entries for one flipped bit", NodeSeeds;
    GapAtEveryWrite: "register: skips timestamps at every write after a state loss, until peers reject them", NodeSeeds;
    RegisterUnsaved: "register: never persists its value", Weak;
    RegisterBeforeSave: "register: persists a value after acknowledging it", WeakSeeds;
    DhtOlderReplaces: "lets an older version of a key replace a newer one", Overlays;
    DhtKeepsPredecessor: "does not adopt a closer predecessor", Overlays;
    DhtRingsStayApart: "never checks its ring through outside contacts", Overlays;
    DhtEntersUnplaced: "joins the ring before locating its positions", Overlays;
    DhtSaysNothingOutside: "does not notify a ring that lacks its position", Overlays;
    DhtForgetsFingers: "routes by successor lists only, without fingers", Overlays;
    DhtRoutesToTheDead: "routes to nodes that the requester found unreachable", Overlays;
    DhtFingersStay: "never refreshes a finger", Overlays;
    DhtTwoCopies: "writes one replica too few", Overlays;
    DhtOneCopyIsEnough: "acknowledges a set after one replica has it", Overlays;
    DhtFirstAnswerCounts: "returns the first replica's response to a get", Overlays;
    DhtRepairsNothing: "does no read repair", Overlays;
    DhtLeavesUnsaid: "leaves the ring without notifying its neighbours", Overlays;
    TpcCommitsWithoutAll: "commits a transaction on the first yes vote", TransferSeeds;
    TpcVotesAgain: "votes yes on a late Prepare for a finished transaction", TransferSeeds;
    TpcLocksNothing: "prepares an account that another transaction has locked", TransferSeeds;
    FloodPassesOnAgain: "forwards a query that it has already seen", Overlays;
    FloodLivesForEver: "does not decrement the TTL", Overlays;
    FloodFirstHitCounts: "treats the first response as the newest", Overlays;
    FloodStampsAnew: "sets a key without checking for a newer version", Overlays;
    FloodHoldsUnsaved: "never persists locally set keys", OverlaySeeds;
    DhtLateAnswersCount: "counts a confirmation of an earlier attempt", Overlays;
    DhtLeavesWithKeys: "restarts as departed, with keys that it has not handed over", Overlays;
    NumbersFollowWhatIsHeld: "derives a version stamp only from the stored keys", Overlays;
    NumbersUnreserved: "never persists the numbers that it has reserved", Overlays;
    IndexEntersAgain: "registers a used serial number again", Overlays;
    IndexEntersEarlier: "registers a copy that its holder has since replaced", Overlays;
    IndexOlderReplaces: "replaces a copy with one that has a lower serial number", Overlays;
    IndexStrikesAny: "removes an index entry other than the one requested", Overlays;
    IndexLeavesCopies: "keeps a copy that another holder has superseded", Overlays;
    IndexDropsAny: "drops a copy regardless of its serial number", Overlays;
    IndexKeepsFirst: "keeps the first holder of a key", Overlays;
    IndexEntryUnsaved: "never persists an index entry", Overlays;
    IndexEntersUnsaved: "registers a value that it has not persisted", Overlays;
    IndexStrikesNothing: "acknowledges a removal but keeps the entry", Overlays;
    // New mutants go last, so that the others keep their discriminants.
    YieldsToFailedCandidate: "keeps yielding to a candidate that never wins", Scripts;
    NonVoterStands: "becomes a candidate although its log may not vote", Scripts;
    BoardRecoversEarly: "board: completes a recovery before it has persisted its advanced clock", Scripts;
    TpcReportsUnsavedId: "reports a transaction ID that a full disk has not reserved", Scripts;
    QuietPeersExpire: "suspects quiet followers that the coordinator reports as alive", Scripts;
    ProbeNeedsNoResponse: "trusts a quiet follower that does not respond to a probe", Scripts;
    TransferTimesOut: "gives up a transfer that is making progress", NodeSeeds;
    UnreachableLeaderStays: "follows a leader that it cannot call", NodeSeeds;
    UnreachablePeerUnanswered: "withholds its vote from the only possible leader, which it cannot call", NodeSeeds;
    ReadyWithoutBoard: "reports that it is ready while it still copies the eventual board", NodeSeeds;
    KeysNotCopied: "is ready or ends a handoff without its share of the hash table", NodeSeeds;
    NewcomerIsSource: "board: ends its recovery with the boards of peers that are recovering too", Scripts;
    CoversUnseenPosts: "board: claims all its earlier posts before every peer has returned them", Scripts;
    DhtTrustsFormingRing: "reports a key as missing although the ring omits its owners", Overlays;
    LossSavedAtOnce: "saves the boot ID of a peer that has not passed its directory check", NodeSeeds;
    RestartSkipsCheck: "votes after a restart without asking the members whether it was rolled back", Scripts;
    TimerOutvotesWitness: "waits only 300 ms for a member that may know of a rollback", Scripts;
    CopyTrusted: "votes on a copied directory although a member has not accepted it", Scripts;
    RepeatedBootIdAccepted: "votes on an old copy that has drawn the boot ID of a lost start", Scripts;
    UncheckedStartCounts: "counts a start that has not passed its directory check", Scripts;
    PartialLossHidesRollback: "accepts an old copy that has also lost a part of its state", Scripts;
    BootstrapsUnasked: "creates a cluster as soon as all its contacts are empty", Scripts;
    InvitesAnyProcess: "invites a later process of an initial member into a new cluster", Scripts;
    CrashedPeerReadmits: "expects a member that has stopped responding to readmit it", Scripts;
    RecoveringPeerReadmits: "offers to readmit a peer although it is recovering itself", Scripts;
    CheckKeepsRecords: "keeps the boot IDs that it has saved on a wrong directory", Scripts;
    RecoversFromOldCopy: "recovers from a node that another responder knows to be rolled back", NodeSeeds;
    FastQuorumsShareBallot: "uses one fast ballot for all acceptors and for the fixed quorum", Seeds;
    FixedQuorumFollowsProposer: "sends Offers to another majority than its peers do", Seeds;
    InheritsOutsideFixedQuorum: "copies an acceptance of the fixed quorum although it is outside that quorum", Scripts;
    VotesOutsideFixedQuorum: "accepts an Offer to the fixed quorum although it is outside that quorum", Scripts;
    FastVotesBeforeRaise: "uses the fixed quorum and the vote file before the cluster version is raised", Scripts;
    VoteFileOvertakesDatabase: "syncs only the vote file although the database has unsynced writes", Store;
    VoteFileReusedEarly: "reuses the vote file before the database has synced its votes", Store;
    VoteFileUnsealed: "omits the batches of the vote file from the seal", Store;
    VoteFileSealVouchesForDatabase: "seals the batches of the vote file with the digest of the database", Store;
    VoteFileKeepsBase: "ends a lap of the vote file without a trace in the batch counts", Store;
    VoteFileOfAnyDatabase: "replays a vote file that continues another state of the database", Store;
    VoteFileAcceptsStaleLap: "replays the records that an earlier lap has left in the vote file", Store;
    VoteFileEndsAtCorruption: "takes a corrupt record in the middle of the vote file for a torn tail", Store;
    VoteFileUnmarked: "uses the vote file without recording that in the database", Store;
    VoteFileLossIgnored: "takes a missing, truncated or unreadable vote file for one without further batches", Store;
    VoteFileBoundsNothing: "ignores the batch counts of a vote file that does not continue the database", Store;
    VoteFileDeletedUnread: "deletes a vote file whose batches the database may lack", Store;
    WalLossIgnored: "lets SQLite discard a write-ahead log whose header is corrupt", Store;
    RestartReusesNumbers: "issues the fencing tokens and item IDs of an earlier generation again", Scripts;
    UnappliedNumbersForgotten: "forgets the numbers of its unapplied entries when it enters a new generation", Scripts;
    ForcedRecoveryReusesNumbers: "issues the fencing tokens and item IDs of a lost log again", Scripts;
}
