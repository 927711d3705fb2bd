//! Leader election for clients: the holder of the lock with the election's name is the leader.
//!
//! Candidates wait in the lock's queue, leadership ends when the grant does, and the fencing token guards the leader's
//! writes.

use serde::{Deserialize, Serialize};

use crate::calls::{ReadOptions, WriteOptions, Wrote};
use crate::locks::{LockAnswer, LockOptions};
use crate::method::{method, methods};

methods! {
    /// The methods of elections among clients.
    ElectionMethods: Campaign, Resign, Leader, Observe
}

method! {
    /// Campaigns for leadership for ttl_ms, waiting up to wait_ms in FIFO order. The candidate is a display string,
    /// such as an address. Returns granted (boolean), and token (int) or the position in the queue. An election is the
    /// lock of the same name and behaves like lock.acquire: lock.renew extends the term, and writes with the token are
    /// rejected once the term has ended.
    writes(Lock name) "election.campaign" as Campaign(
        name: String, candidate: String, ttl_ms: u64, wait_ms: Option<u64>; options: WriteOptions
    ) -> LockAnswer
    where uses(Log), batch(ByName), runs(Waits), result(Whole)
}

method! {
    /// Gives up leadership, or withdraws a waiting candidate. A leader must pass the token that election.campaign
    /// has returned. Returns released (boolean), epoch and `counter` (the revision).
    writes(Lock name) "election.resign" as Resign(
        name: String, candidate: String, token: Option<u64>; options: LockOptions
    ) -> Wrote
    where uses(Log), batch(Append), runs(Waits), result(Whole)
}

method! {
    /// Returns the leader of an election: leader (string), token (int) and led_for_ms (int, absent if the start time is
    /// not known). All are absent if there is no leader.
    reads(Lock name) "election.leader" as Leader(name: String; options: ReadOptions) -> LeaderAnswer
    where uses(Log), batch(Shared), runs(Bounded), result(Whole)
}

/// The result of `election.leader` and `election.observe`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the methods")]
pub struct LeaderAnswer {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub led_for_ms: Option<u64>,
}

method! {
    /// Waits until the leader's token differs from the given one; 0 means no leader. Returns the same as
    /// election.leader, also if nothing changed within timeout_ms.
    reads(Lock name) "election.observe" as Observe(name: String, token: u64, timeout_ms: u32) -> LeaderAnswer
    where uses(Log), batch(Alone), runs(Polls), result(Whole)
}
