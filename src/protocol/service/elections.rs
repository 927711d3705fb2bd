//! Leader election for clients: the holder of the lock with the election's name is the leader.
//!
//! Candidates wait in the lock's queue, leadership ends when the grant does, and the fencing token guards the leader's
//! writes.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

use super::calls::{ReadOptions, WriteOptions, after_read, watch_log};
use super::locks::Share;
use super::locks::methods::{LockAnswer, LockOptions, Release, held_for_ms};
use super::locks::waiting::LockRequest;
use super::reply::Wrote;
use crate::ask::ClientRequest;
use crate::method::{Caller, Method, NodeInfo, Plan, Topic, deadline, method, methods, timeout};
use crate::strong::Replica;

methods! {
    /// The methods of elections among clients.
    ElectionMethods for NodeInfo: Campaign, Resign, Leader, Observe
}

method! {
    /// Campaigns for leadership for ttl_ms, waiting up to wait_ms in FIFO order. The candidate is a display string,
    /// such as an address. Returns granted (boolean), and token (int) or the position in the queue. An election is the
    /// lock of the same name and behaves like lock.acquire: lock.renew extends the term, and writes with the token are
    /// rejected once the term has ended.
    writes(Lock name) "election.campaign" as Campaign(
        name: String, candidate: String, ttl_ms: u64, wait_ms: Option<u64>; options: WriteOptions
    ) -> LockAnswer
}

impl Method for Campaign {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<LockAnswer>, Fault> {
        let Self { name, candidate: owner, ttl_ms, wait_ms, options } = self;
        LockRequest { name, owner, ttl_ms, share: Share::Alone }.take(wait_ms, options, node_info, caller)
    }

    fn is_given_up(&self) -> bool {
        self.wait_ms.is_some_and(|wait_ms| wait_ms > 0)
    }
}

method! {
    /// Gives up leadership, or withdraws a waiting candidate. The token is the one returned by election.campaign.
    /// Returns released (boolean), epoch and `counter` (the revision).
    writes(Lock name) "election.resign" as Resign(
        name: String, candidate: String, token: Option<u64>; options: LockOptions
    ) -> Wrote
}

impl Method for Resign {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let Self { name, candidate: owner, token, options } = self;
        Release { name, owner, token, options }.start(node_info, caller)
    }
}

method! {
    /// Returns the leader of an election: leader (string), token (int) and led_for_ms (int, absent if the start time is
    /// not known). All are absent if there is no leader.
    reads(Lock name) "election.leader" as Leader(name: String; options: ReadOptions) -> LeaderAnswer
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

impl LeaderAnswer {
    fn new(strong: &Replica, name: &str) -> Self {
        let lock = strong.services().lock_holder(name);
        lock.map_or_else(Self::default, |lock| Self {
            leader: Some(lock.owner.to_string()),
            token: Some(lock.token),
            led_for_ms: held_for_ms(strong, &lock),
        })
    }
}

impl Method for Leader {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<LeaderAnswer>, Fault> {
        let Self { name, options } = self;
        options.read(node_info, move |strong, _| Ok(LeaderAnswer::new(strong, &name)))
    }
}

method! {
    /// Waits until the leader's token differs from the given one; 0 means no leader. Returns the same as
    /// election.leader, also if nothing changed within timeout_ms.
    reads(Lock name) "election.observe" as Observe(name: String, token: u64, timeout_ms: u32) -> LeaderAnswer
}

impl Method for Observe {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<LeaderAnswer>, Fault> {
        let Self { name, token, timeout_ms } = self;
        let (node_info, for_ticks, topic) = (*node_info, timeout(timeout_ms)?, Topic::Lock(name.clone()));
        let check = move |strong: &Replica, last: bool| {
            let answer = LeaderAnswer::new(strong, &name);
            (last || answer.token.unwrap_or(0) != token).then(|| Plan::Answer(Ok(answer)))
        };
        // Starts with a linearizable read, so that this node's state is at least as recent as any leader that the
        // caller has seen.
        Ok(after_read(node_info, ClientRequest::Read, deadline(None)?, "nothing was read", move |_| {
            Ok(watch_log(topic, for_ticks, check))
        }))
    }
}
