//! All mutants, each with its defect and the tests that must find it.

/// Who must find a defect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Finder {
    /// The seeds of the simulation.
    Seeds,
    /// The seeds of the simulation, by the invariant that nothing is heard before it is saved.
    SeedsByDisk,
    /// Golden scripts and tables: among honest nodes it never shows.
    Scripts,
    /// The scripts and properties of elections.
    Elections,
    /// The scripts of the eventual board and the quorum registers.
    Weak,
    /// The seeds of the simulation of the eventual board and the quorum registers.
    WeakSeeds,
    /// The seeds of the simulation of the replicated log in which the members change.
    MemberSeeds,
    /// The seeds of simulated elections.
    ElectionSeeds,
    /// The seeds of the simulation of the replicated log.
    LogSeeds,
    /// The same, by the invariant that nothing is heard before it is saved.
    LogSeedsByDisk,
    /// The scripts and tables of the overlays.
    Overlays,
    /// The seeds of the simulation of overlays.
    OverlaySeeds,
    /// The seeds of what is forgotten and recovered.
    Recovery,
    /// The seeds of the simulation of two-phase commit.
    TransferSeeds,
}

macro_rules! mutants {
    ($($name:ident: $what:literal, $finder:expr;)*) => {
        /// A defect.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Mutant {
            $(#[doc = $what] $name,)*
        }

        impl Mutant {
            /// All there are.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// What is wrong, in words.
            pub const fn what(self) -> &'static str {
                match self { $(Self::$name => $what,)* }
            }

            /// Who must find it.
            pub const fn finder(self) -> Finder {
                match self { $(Self::$name => $finder,)* }
            }
        }
    };
}

use Finder::{
    ElectionSeeds, Elections, LogSeeds, LogSeedsByDisk, MemberSeeds, OverlaySeeds, Overlays, Recovery, Scripts, Seeds,
    SeedsByDisk, TransferSeeds, Weak, WeakSeeds,
};

mutants! {
    // Single-decree Paxos and generations: see `Mutant::is_single_decree`.
    PromisesLower: "promises a ballot below its promise", Seeds;
    PromiseHidesAccepted: "promises without telling what it accepted", Seeds;
    AcceptsLower: "accepts a ballot below its promise", Seeds;
    AcceptsTwoValues: "accepts a second value in one ballot", Scripts;
    AcceptKeepsPromise: "accepts without raising the promise", Seeds;
    AnyonesBallot: "answers a ballot that is not the sender's", Scripts;
    BallotsLeap: "believes a ballot however high", Scripts;
    PromiseUnsaved: "never saves a promise to another", SeedsByDisk;
    PromiseBeforeSave: "saves a promise after it was sent", SeedsByDisk;
    BallotUnsaved: "never saves the promise to itself", SeedsByDisk;
    BallotBeforeSave: "saves the promise to itself after Prepare left", SeedsByDisk;
    AcceptUnsaved: "never saves an acceptance", SeedsByDisk;
    AcceptBeforeSave: "saves an acceptance after it was sent", SeedsByDisk;
    SavesPromiseAgain: "saves a promise that stands again", Scripts;
    SavesAcceptanceAgain: "saves an acceptance that stands again", Scripts;
    BallotBelowPromise: "picks a ballot without looking at its own promise", Seeds;
    BallotUsedAgain: "tries again with the same round", Seeds;
    OwnAcceptanceForgotten: "adopts nothing from its own acceptor", Seeds;
    CountsTwice: "counts a node that answers twice as two", Seeds;
    MajorityMinusOne: "takes one less than a majority for one", Seeds;
    LatePromiseCounts: "counts a promise of another ballot", Seeds;
    AcceptedAcrossBallots: "counts an acceptance of another ballot", Seeds;
    AcceptBeforeMajority: "sends Accept before a majority promised", Seeds;
    AdoptsNothing: "proposes its client's value whatever was accepted", Seeds;
    AdoptsLowest: "adopts the lowest accepted ballot", Seeds;
    AdoptsLast: "adopts the promise that arrives last", Seeds;
    CommitBeforeMajority: "commits before a majority accepted", Seeds;
    StrangersVote: "counts the vote of who is no member", Scripts;
    LateRejectStops: "gives up its ballot for the rejection of another", Scripts;
    RejectTeachesNothing: "does not climb above the ballot that rejected it", Scripts;
    OfferForgotten: "calls a proposal definitely refused whose Accept left", Seeds;
    DecisionUnsaved: "never saves a decision that a client is told", Seeds;
    DecisionBeforeSave: "tells who asks of a decision before it is saved", Scripts;
    TellsWhatWasNoted: "tells a client of a decision that was only noted", Seeds;
    DecidesAgain: "lets a second decision replace the first", Seeds;
    LearnerMinusOne: "learns from one acceptance less than a majority", Seeds;
    LearnerAddsUpBallots: "learns by adding up acceptances of several ballots", Seeds;
    LearnsFromStrangers: "learns from who is no member", Scripts;
    StrangersHeard: "listens to who is no member", Scripts;
    EarlierGenerationHeard: "listens to what was said before a restart", Seeds;
    LaterGenerationHeard: "listens to a later generation without following", Seeds;
    RestartForgetsNothing: "moves to a new generation with its old memory", Seeds;
    GenerationUnsaved: "never saves that it moved to a new generation", Seeds;
    GenerationBeforeSave: "speaks out of a new generation before it is saved", Seeds;
    ServiceFollows: "follows a restart although it is in service", Scripts;
    // Bully.
    StandsIneligible: "stands for election without a majority", ElectionSeeds;
    AnswersIneligible: "takes over from a candidate without a majority", ElectionSeeds;
    WinsIneligible: "wins without a majority", ElectionSeeds;
    CountsItselfTwice: "counts itself twice for its majority", ElectionSeeds;
    HearsOneWay: "counts whom it hears, whether or not they hear it", Elections;
    KeepsLostMajority: "coordinates on without its majority", Elections;
    VouchesIgnored: "does not believe a peer that hears the coordinator", ElectionSeeds;
    OldVouchesCount: "believes a voucher of before the coordinator died", Elections;
    StandsUnasked: "stands before it has asked whether anybody hears the coordinator", Elections;
    LowerRankWins: "stands back for a lower rank, and takes over from a higher one", ElectionSeeds;
    IdBeforeKnowledge: "compares ids before knowledge", Elections;
    PreemptsUnasked: "stands against a coordinator of lower rank without being told to", ElectionSeeds;
    WinsUnanswered: "wins before anybody has answered", Elections;
    WinsByMajority: "wins without waiting for who has not answered", Elections;
    StandsForEach: "stands once more for each candidate by force", Elections;
    LateAnswerCounts: "counts an answer to an earlier election", Elections;
    WinnerStandsBack: "stands back although it has won", Elections;
    WaitsForEver: "waits for ever for the winner's Coordinator", Elections;
    WaitsForTheDead: "waits for the answer of who has died", Elections;
    LastWordsCount: "listens to what a dead peer had said", Elections;
    SilenceTooShort: "takes a peer for dead after 100 ms", Elections;
    CoordinatorFallsSilent: "sends no heartbeats as coordinator", ElectionSeeds;
    OldEpochBelieved: "believes the coordinator of an earlier epoch", Elections;
    ResignedBelieved: "believes in an epoch that was resigned", Elections;
    RestartGoesUnsaid: "does not say that it no longer coordinates after a restart", Elections;
    AnyonesWord: "listens to who speaks for another", Elections;
    EpochsLeap: "believes an epoch however high", Elections;
    VictoryIsAuthority: "coordinates before its epoch is promised", ElectionSeeds;
    AnyCallerHeard: "hears who is no member, however little it knows", Scripts;
    CallersUnheard: "does not hear a member of whom it does not know that it is one", Scripts;
    NewcomerIsMute: "does not answer while it does not know that it is a member", Scripts;
    // The replicated log.
    EpochPromisedLower: "promises an epoch below its promise", LogSeeds;
    EpochAcceptedLower: "accepts entries of an epoch below its promise", LogSeeds;
    EpochPromiseUnsaved: "never saves the promise of an epoch", LogSeedsByDisk;
    EpochPromiseBeforeSave: "saves the promise of an epoch after it was sent", LogSeedsByDisk;
    EntriesUnsaved: "never saves the entries that it accepts", LogSeedsByDisk;
    EntriesBeforeSave: "saves entries after it said that it has them", LogSeedsByDisk;
    BeginningUnsaved: "never saves the log with which an epoch begins", LogSeeds;
    BeginningBeforeSave: "saves the log with which an epoch begins after it said that it has it", LogSeeds;
    EpochUsedAgain: "campaigns again with the same epoch", LogSeeds;
    EpochBeforeMajority: "begins an epoch before a majority promised", LogSeeds;
    LatePromiseOfEpochCounts: "counts a promise of another epoch", Scripts;
    CountsNonVoters: "counts the promise of a node that may not vote", LogSeeds;
    LatePromiseReplacesVote: "takes the log of a late promise without a vote for that of the node's vote", Scripts;
    CommitsAsPromisesTell: "commits as much of the log that it adopts as a promise says is committed", Scripts;
    BlankVotes: "votes without a memory", LogSeedsByDisk;
    AdoptsShortestLog: "adopts the shortest of the logs of the highest epoch", LogSeeds;
    AdoptsLongestLog: "adopts the longest log, whatever its epoch", Scripts;
    AdoptsOwnLog: "adopts its own log", LogSeeds;
    SynchronisesInPart: "takes a part of the log with which an epoch began", LogSeeds;
    ChainUnchecked: "does not look whether entries continue its log", Scripts;
    UnflushedKept: "keeps what it appended as leader and never wrote", LogSeeds;
    AcceptedAcrossEpochs: "counts an acceptance of another epoch", Scripts;
    FollowerCountsTwice: "counts one follower as two", LogSeeds;
    CommitsMinusOne: "commits what one less than a majority accepted", LogSeeds;
    CommitsByPromises: "commits entries of an earlier epoch by counting who holds them", LogSeeds;
    CommitsBeyondLength: "takes more for committed than it has", LogSeeds;
    AppliesUncommitted: "applies what is not committed", LogSeeds;
    ReadsUnconfirmed: "reads without asking whether it still leads", Scripts;
    ReadsBeforeEpochCommits: "reads before its epoch has committed anything", Scripts;
    ReadJoinsRunningRound: "lets a read join a round of confirmations that runs", Scripts;
    ConfirmedAcrossRounds: "counts the confirmation of an earlier round", Scripts;
    ConfirmsDeposed: "confirms a leader although it promised a higher epoch", LogSeeds;
    CompactsAll: "forgets also the entries behind the snapshot", LogSeeds;
    SnapshotOfEarlierSlot: "names an earlier slot in a snapshot", LogSeeds;
    SnapshotOfLaterSlot: "names in a snapshot the slot that it had applied when that was ready", LogSeeds;
    SnapshotOfAnotherLog: "takes a snapshot of a log that it has no more", Scripts;
    ChangesTooSoon: "changes the members before it has committed an entry of its epoch", Scripts;
    ChangesOverlap: "changes the members while the change before is not committed", MemberSeeds;
    CountsByOwnMembers: "counts promises by the members that it had, not by those of the log that it adopts", Scripts;
    PromiseHidesMembers: "promises without telling which members its log ends with", Scripts;
    CommitsByOldMembers: "commits what a majority of the members before the change has", MemberSeeds;
    LeaverCountsItself: "counts itself although it has removed itself", Scripts;
    MembersOutliveTheirEntry: "goes by a membership whose entry was cut off", MemberSeeds;
    SnapshotForgetsMembers: "leaves the members out of snapshots", MemberSeeds;
    LearnersVote: "counts what a learner has accepted", Scripts;
    AdmitsTooEarly: "makes a node a member before it has the log", Scripts;
    ReadsAfterTransfer: "reads without asking once it has handed the leader's place over", Scripts;
    TransferOutlivesItsCall: "goes on asking for a transfer after the member has led", Scripts;
    FollowsBelowItsLog: "follows the coordinator of an earlier epoch than its log has accepted", Scripts;
    StandsAgainstSuccessor: "stands for election while its successor saves the log", Scripts;
    LeadsTooEarly: "hands the leader's place over to a node that lacks entries", Scripts;
    AnyoneHandsOver: "takes the leader's place on the word of a node that does not lead", Scripts;
    StolenTokenHolds: "lets the token of a stolen lock write", Scripts;
    AgeSinceTheAnswer: "takes its state for as new as the answer that confirmed it", Scripts;
    FetchesFromForgetful: "goes on fetching an epoch's log from a node that has lost it", Scripts;
    FetchesByAddress: "asks a leader again only if it has its address", Scripts;
    // Calls and services.
    AnswersByAnyEntry: "answers a call by another entry that took its slot", LogSeeds;
    EarlierEntryTakenBack: "says that a call did not happen whose entry another leader has cut off here", Scripts;
    ExposureForgotten: "says that a call did not happen which an earlier leader may have", Scripts;
    WithheldIsRefused: "says that what it applied did not happen, when the disk is full", Scripts;
    SentIsRefused: "says that what it sent did not happen, when the disk is full", LogSeeds;
    ForwardsTwice: "forwards a call without a request id twice", LogSeeds;
    ForwardsHeardTwice: "appends a forwarded call each time that it arrives", Scripts;
    AppliesByOwnTime: "ends locks by its own clock", LogSeeds;
    SnapshotForgetsRequests: "leaves the answers to requests out of snapshots", LogSeeds;
    RequestsForgottenAtOnce: "forgets the answer to a request when another client calls", LogSeeds;
    EvictedRequestAppliedAgain: "keeps no tombstone of a client whose record it evicts", LogSeeds;
    LockRecordEvicted: "evicts the record of a client that holds a lock", LogSeeds;
    RestoreReusesNumbers: "continues the counters of a backup after a restore", LogSeeds;
    TimeByTicks: "counts log time in ticks, which may come early", LogSeeds;
    OldEpochTimeKept: "leads with the time of an earlier epoch, if that is ahead", LogSeeds;
    LeaderlessTimeLost: "leads with the time of the last entry", LogSeeds;
    IdleTimeLost: "gives an idle session its full TTL with each new leader", LogSeeds;
    RenewalNotLogged: "confirms the renewal of an idle session without an entry", LogSeeds;
    HistoryNotStarted: "keeps no history until it is asked to", LogSeeds;
    TokenUsedAgain: "uses a fencing token again after a release", LogSeeds;
    TokenUnchecked: "writes whatever the fencing token", LogSeeds;
    SessionLeavesKeys: "leaves the keys of a session that has ended", LogSeeds;
    SessionLeavesLocks: "leaves the locks of a session that has ended", LogSeeds;
    SessionLeavesPlaces: "leaves the places in queues of a session that has ended", Scripts;
    SessionNotRenewed: "ends a session however often its client names it", LogSeeds;
    SessionTimeHalved: "ends a session after half of its time", LogSeeds;
    SessionTimeKept: "goes on with the sessions' times of an earlier epoch", Scripts;
    KeyOutlivesItsTime: "leaves a key whose time is over", LogSeeds;
    SnapshotForgetsLives: "does not know which keys end, after a snapshot", LogSeeds;
    ReadersBesideWriter: "lets readers have a lock beside its writer", Scripts;
    OneHolderTooMany: "lets one more hold a lock than may", Scripts;
    BarrierOneShort: "lets those through who wait for each other when one is missing", Scripts;
    QueueOvertaken: "grants a lock to who comes, although others wait for it", Scripts;
    LeaverHoldsUp: "lets who waits behind one that has given up wait on", Scripts;
    SnapshotForgetsShares: "does not know the tokens of those who share a lock, after a snapshot", Scripts;
    ItemTakenTwice: "gives an item of a queue to a second client", Scripts;
    ItemStaysTaken: "leaves an item to a client whose time is over", Scripts;
    AcknowledgedItemStays: "delivers an item again that was acknowledged", Scripts;
    TxnHalfDone: "keeps what a refused transaction had done before it was refused", Scripts;
    TxnComparesNothing: "does a transaction whatever it compares", LogSeeds;
    TxnNeverOtherwise: "does the first list of a transaction although a comparison does not hold", LogSeeds;
    TxnRenewsNothing: "lets a session end on time although a transaction has named it", LogSeeds;
    TxnEventsParted: "ends an answer to a watcher between two changes of one transaction", Scripts;
    FullPageSkips: "goes on behind the change for which an answer to a watcher had no room", LogSeeds;
    ToldAgain: "tells a watcher the last change again", LogSeeds;
    ToldTooMuch: "tells a watcher that it knows of an entry that is still to come", LogSeeds;
    ForgottenIsSkipped: "goes on for a watcher behind what it has forgotten", LogSeeds;
    ForgetsUnsaid: "forgets changes without a note from where on it has them", LogSeeds;
    FirstPrefixOnly: "watches only the first of several prefixes", LogSeeds;
    DeletesUntold: "does not tell watchers what was deleted", LogSeeds;
    HistoryBeginsEmpty: "begins the history without the changes that were kept for watchers", Scripts;
    CompactedIsRead: "answers for a revision that is not kept any more", LogSeeds;
    PastIsPresent: "lists the present state for an earlier revision", LogSeeds;
    PastTooEarly: "lists what was there before a revision, not after it", LogSeeds;
    PastWithoutDeleted: "leaves out of a list of the past what was deleted since", LogSeeds;
    PastWithinTxn: "lists what was there in the middle of a transaction", LogSeeds;
    PastBeginsTooEarly: "claims to know states that were there before the history began", Scripts;
    DeletionUnlinked: "forgets the past of a key that was deleted and written again", LogSeeds;
    DeletedNotRestored: "forgets deleted keys with a restart from a snapshot", Scripts;
    // The eventual board and the quorum registers.
    LastArrivalWins: "board: lets the operation stand that arrives last", Weak;
    StampsBeatDeletes: "board: lets a higher stamp bring a deleted entry back", Weak;
    CoveredComesBack: "board: takes an old operation of an entry that was deleted and forgotten", WeakSeeds;
    ForgetsThatItForgot: "board: drops tombstones that not everyone has seen, and does not say so", Weak;
    ForgetsTooSoon: "board: drops tombstones that not everyone has seen, and says so", Weak;
    NeverAstray: "board: does not notice that it was away longer than tombstones are kept", Weak;
    ClockSeesNothing: "board: stamps without looking at what it has seen", Weak;
    ClockLeaps: "board: believes a clock however high", Weak;
    GapsIgnored: "board: takes an operation although one before it is missing", Weak;
    CoversBeforeTheEnd: "board: covers what it was told only the first page of", Weak;
    ErasIgnored: "board: goes on being told everything although tombstones went meanwhile", Weak;
    UncoveredUntold: "board: keeps to itself what it shows and does not cover", Weak;
    LossForgiven: "board: is content with the first node that tells it what it has lost", Weak;
    FoundersForEver: "board: goes by the members that founded the cluster", Weak;
    NewcomerWrites: "board: joins, and takes operations before it was told what there is", Weak;
    BoardUnsaved: "board: never saves an operation", Weak;
    BoardBeforeSave: "board: saves an operation after others have heard of it", WeakSeeds;
    ReadsDoNotWriteBack: "register: returns what it read without writing it back", Weak;
    ReadQuorumMinusOne: "register: asks one node less than a read quorum", Weak;
    WriteQuorumMinusOne: "register: is content with one node less than a write quorum", Weak;
    ReadTakesTheFirst: "register: returns the first answer instead of the highest", Weak;
    WritesWithoutAsking: "register: writes above its own copy only", WeakSeeds;
    OwnTimestampForgotten: "register: writes without looking at its own copy", WeakSeeds;
    StoresLower: "register: lets a lower timestamp replace a higher one", Weak;
    ForgottenVotes: "votes although it may have forgotten what it promised", Recovery;
    EarlierVotesCount: "counts what a node said before it lost its memory", Scripts;
    EarlierLifeHeard: "listens to an earlier life of a node", Recovery;
    IncarnationsUntold: "does not take note of the incarnations that others tell of", Scripts;
    GoneBackUntold: "goes on although it is told that its disk was set back", Recovery;
    AsksOneTooFew: "asks one member less than N - m + 1", Recovery;
    CommitsWithoutOldMembers: "commits in a joint configuration with a majority of the new members alone", Scripts;
    ElectsWithoutOldMembers: "leads a joint configuration with promises of the new members alone", Scripts;
    ChangeNotRepeated: "commits a membership change without repeating it", Scripts;
    RecoversFromNewMembersOnly: "recovers in a joint configuration without answers of the old members", Scripts;
    ContactsAreMembers: "takes its contact list for the initial members", Scripts;
    AnswersDespiteGaps: "answers a recovering node although corrupt entries may hide its configuration", Scripts;
    BootstrapsAtOnce: "bootstraps alone without listening for former peers", Scripts;
    SoleMemberLeadsAtOnce: "leads alone after a start without listening for former peers", Scripts;
    ClustersMix: "handles messages of another cluster", Scripts;
    EpochCancelsTransfer: "drops a state transfer at every new epoch", Scripts;
    TransferRestarts: "begins a state transfer from scratch when its source changes", Scripts;
    RepairAsksOneSource: "asks the same node for corrupt entries forever", Scripts;
    FixedTimeouts: "waits no longer after an election that timed out", Scripts;
    RetiresWithoutCopy: "retires the old acceptors before the new ones have their state", Scripts;
    ForgetfulTells: "tells what it knows of a part that it has forgotten itself", Scripts;
    DamageCountsAsBlank: "says that it has no memory, although it was damaged", Scripts;
    AcceptancesUntold: "tells nothing of what it promised and accepted", Recovery;
    PromiseUninherited: "takes over what others accepted, and not what they promised", Recovery;
    InheritedVotes: "counts what it took over from others as its own acceptance", Recovery;
    EpochUninherited: "takes over the others' log, and not the epoch that they promised", Scripts;
    ProvenByBeginning: "votes again with what its leader's epoch began with", Scripts;
    GapEndsOwnEpoch: "votes again with what it has before a gap, if that is of its leader's epoch", Scripts;
    FullDiskEndsRepair: "forgets how much of the log it must fetch, when its disk is full", Scripts;
    EarlierAnswersCount: "recovers by the answer of a node that has lost its memory since", Scripts;
    LossInIgnoredMessageUntold: "counts on the votes of a node, if a message that it ignores tells of their loss", Scripts;
    LogUninherited: "votes with an empty log when the others have told of theirs", Recovery;
    RepairUnproven: "takes whatever it is given in place of damaged entries", Scripts;
    StaleEpochBelieved: "believes an epoch that is older than the entries of its log", Scripts;
    RegisterUnsaved: "register: never saves what it holds", Weak;
    RegisterBeforeSave: "register: saves what it holds after it said that it does", WeakSeeds;
    DhtOlderReplaces: "lets an older version of a key replace a newer one", Overlays;
    DhtKeepsPredecessor: "does not take a closer predecessor", Overlays;
    DhtRingsStayApart: "never looks at its ring from outside", Overlays;
    DhtEntersUnplaced: "is part of the ring before it has found its places in it", Overlays;
    DhtSaysNothingOutside: "does not tell a ring that does not know its place", Overlays;
    DhtForgetsFingers: "names only points from its lists of successors", Overlays;
    DhtRoutesToTheDead: "names nodes that its asker has found silent", Overlays;
    DhtFingersStay: "never looks a finger up again", Overlays;
    DhtTwoCopies: "writes to one owner less than there are", Overlays;
    DhtOneCopyIsEnough: "acknowledges a set when one owner has it", Overlays;
    DhtFirstAnswerCounts: "answers a get with what the first owner has", Overlays;
    DhtRepairsNothing: "leaves an owner with the old version that it read", Overlays;
    DhtLeavesUnsaid: "leaves the ring without a word", Overlays;
    TpcCommitsWithoutAll: "commits a transaction at the first vote for it", TransferSeeds;
    TpcVotesAgain: "votes for a transaction that has ended, when its Prepare comes late", TransferSeeds;
    TpcLocksNothing: "promises an account that another transaction has locked", TransferSeeds;
    FloodPassesOnAgain: "passes on a query that it has seen", Overlays;
    FloodLivesForEver: "does not count down the time to live", Overlays;
    FloodFirstHitCounts: "takes the first answer for the newest", Overlays;
    FloodStampsAnew: "sets a key without looking for a newer version", Overlays;
    FloodHoldsUnsaved: "never saves what was set here", Overlays;
    RestartForgetsKeys: "forgets keys, told to restart in a generation that it followed into", OverlaySeeds;
    DhtLateAnswersCount: "counts a confirmation of an earlier attempt", Overlays;
    DhtLeavesWithKeys: "has left, when it starts again, with the keys that it was to hand over", Overlays;
    NumbersFollowWhatIsHeld: "stamps a version only by what is held", Overlays;
    NumbersUnreserved: "never saves which numbers it may have given", Overlays;
    IndexEntersAgain: "enters a serial number again that is used up", Overlays;
    IndexEntersEarlier: "enters a copy that its holder has replaced since", Overlays;
    IndexOlderReplaces: "replaces a copy by one with an earlier serial number", Overlays;
    IndexStrikesAny: "strikes out an entry that it was not told of", Overlays;
    IndexLeavesCopies: "has a copy kept that another holder has superseded", Overlays;
    IndexDropsAny: "drops a copy whatever its serial number", Overlays;
    IndexKeepsFirst: "keeps the first holder of a key", Overlays;
    IndexEntryUnsaved: "never saves an entry", Overlays;
    IndexEntersUnsaved: "enters a value that it has not saved", Overlays;
    IndexStrikesNothing: "confirms a removal and keeps the entry", Overlays;
}
