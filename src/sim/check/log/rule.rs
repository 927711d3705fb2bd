//! The names of the invariants of the log and its services. Both simulators check all of them.

rules! {
    PROMISE_FALLS = "the promised epoch never decreases, even across restarts";
    KEPT = "synced log state survives a crash";
    DURABLE = "in-memory state matches the disk when no write is pending";
    SAVED_FIRST = "log promises and acceptances are durable before they are sent";
    NO_HOLE = "a log has no gaps";
    CHAIN = "each entry continues the hash chain";
    ONE_ENTRY = "an epoch has one entry per log index";
    ONE_LEADER = "an epoch has one leader and starts once";
    PROMISED = "a majority promises an epoch before it is used";
    SYNC_WHOLE = "a follower accepts an epoch's initial log atomically";
    LEADER_KEEPS = "a new leader has every chosen entry";
    ADOPTS_HIGHEST = "a new leader adopts the most up-to-date log among a majority's votes";
    VOTES_AGAIN = "a node resumes voting only after recovering its chosen entries and promises";
    MAJORITY_KEEPS = "every voting majority has all chosen entries";
    MAJORITY_PROMISES = "every voting majority rejects epochs below one that has started";
    KEEPS_CHOSEN = "a node never truncates a chosen entry";
    ONE_CHOSEN = "at most one entry is chosen per log index, and it never changes";
    COMMITTED = "a committed entry was accepted by a majority in one epoch";
    ORDER = "applied index <= commit index <= log length";
    STATE = "nodes with the same applied index have the same state";
    SNAPSHOT = "a snapshot equals the replay of the entries that it covers";
    PROPOSED = "only requested commands are chosen, and at most once without a request ID";
    ANSWER = "a response matches the call's actual outcome";
    ONCE = "a request is applied exactly once, and retries get the same response";
    TOKENS = "fencing tokens strictly increase";
    HOLDERS = "a lock's holders never exceed what its mode allows";
    ITEMS = "a queue item has one consumer at a time and remains until acknowledged";
    EXPIRY = "a grant ends only by release or by expiry in log time";
    BOUND = "ephemeral keys and locks last exactly as long as their session or TTL";
    TIMELY = "a session lasts its full TTL after each call that uses it";
    EARLY = "no lock, delivery or key expires before its TTL has passed in real time";
    LATE = "overdue leases expire, however often the leader changes";
    EVICTED = "evicting a client record neither changes a response nor reapplies a request";
    RESTORED = "a restored cluster reuses no session ID, token or version";
    FENCED = "a fenced write succeeds exactly while its grant is held";
    STALE = "a linearizable read reflects all writes acknowledged before it began";
    TOO_OLD = "a bounded-staleness read reflects all writes acknowledged before its bound";
    ONE_STEP = "membership changes one node at a time, and only on request";
    AWARE = "a node reported to know of its membership has the membership entry";
    LINEARIZABLE = "the client history is linearizable";
    CURRENT_VOTES = "a node counts only votes that their sender's current incarnation has cast";
    TAKEN_BACK = "a call is refused or repeated only if no entry of it can be chosen";
    FIFO = "waiters are served in order";
}
