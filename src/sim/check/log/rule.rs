//! The names of the invariants of the log and its services.

rules! {
    PROMISE_FALLS = "the promise of an epoch never falls, also across a restart";
    KEPT = "what was synced of the log is there after a crash";
    DURABLE = "a node's memory is what its disk keeps, once nothing waits for the disk";
    SAVED_FIRST = "nothing is heard of a promise or an acceptance of the log before it is saved";
    NO_HOLE = "a log has no hole";
    CHAIN = "each entry's hash continues the one before it";
    ONE_ENTRY = "an epoch has one entry in each slot";
    ONE_LEADER = "an epoch has one leader, and begins once";
    PROMISED = "a majority has promised an epoch before it is used";
    SYNC_WHOLE = "a follower takes the log with which an epoch began whole, or not at all";
    LEADER_KEEPS = "a new leader has every entry that is chosen";
    ADOPTS_HIGHEST = "a new leader adopts the highest log of a majority's votes";
    VOTES_AGAIN = "a node votes again only with the chosen entries and the promises that it had";
    MAJORITY_KEEPS = "every majority that may vote has all that is chosen";
    MAJORITY_PROMISES = "every majority that may vote refuses the epochs before one that has begun";
    KEEPS_CHOSEN = "who has a chosen entry keeps it";
    ONE_CHOSEN = "a slot has one chosen entry, and it never changes";
    COMMITTED = "what is committed was accepted by a majority in one epoch";
    ORDER = "applied is never above committed, nor committed above the log's length";
    STATE = "nodes that have applied the same slots have the same state";
    SNAPSHOT = "a snapshot is the replay of the entries that it stands for";
    PROPOSED = "only what a client asked for is chosen, and once if it has no request id";
    ANSWER = "a client is told the truth about its call";
    ONCE = "a request is applied once, and answered alike each time";
    TOKENS = "fencing tokens only grow";
    HOLDERS = "a lock has no other holders than may hold it at the same time";
    ITEMS = "an item of a queue is one client's at a time, and there until it is acknowledged";
    EXPIRY = "a grant ends by a release, or by the log's own time";
    BOUND = "what lives by a session or for a time is there exactly as long";
    TIMELY = "a session lives for its whole time after a call that names it";
    EARLY = "no lock, delivery or key expires before its TTL has passed in true time";
    LATE = "what is due expires, however often the leader changes";
    EVICTED = "no answer depends on what was evicted, and no request is applied again for that";
    RESTORED = "a restored cluster hands out no number that the old one did";
    FENCED = "a write with a token is done exactly while its grant holds";
    STALE = "a linearizable read shows all that was acknowledged before it began";
    TOO_OLD = "a read with a bound shows all that was acknowledged before the time that it allows";
    ONE_STEP = "members change by one node at a time, and only as a client asked";
    AWARE = "a node of which it is said that it knows that it is a member has the entry";
    LINEARIZABLE = "what clients saw is linearizable";
}
