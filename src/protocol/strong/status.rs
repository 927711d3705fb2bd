//! The status of a node's election, log and services.

use serde::{Deserialize, Serialize};

use super::Replica;
use crate::bully::MessageCounts;
use crate::service::kv::limits::KvUsage;
use crate::types::{Ballot, NodeId};

/// The status of a node's election, log and services.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StrongStatus {
    /// The coordinator, if one is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<NodeId>,
    /// The coordinator's epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epoch: Option<Ballot>,
    /// The phase in the election: looking, electing, yielding, won, following, coordinating.
    pub state: String,
    /// Whether the node is connected to a majority in both directions.
    pub eligible: bool,
    /// The peers to which the node is connected in both directions.
    pub hears: Vec<NodeId>,
    /// Whether the node is a member, according to its own log.
    pub member: bool,
    /// Whether the node is a learner, which replicates the log and serves reads, but has no vote.
    #[serde(default)]
    pub learner: bool,
    /// Whether the node may vote. It may not while its durable state is lost or corrupt.
    pub votes: bool,
    /// The last slot of its log.
    pub length: u64,
    /// The commit index.
    pub committed: u64,
    /// The last slot applied.
    pub applied: u64,
    /// The last slot that a snapshot covers; 0 if there is none.
    pub snapshot: u64,
    /// The hash of the services' state, in hexadecimal: equal on all nodes that have applied the same slots.
    pub state_hash: String,
    /// The calls on this node that wait for the leader.
    pub waiting: u64,
    /// The limits of the key-value store, and their usage on this node.
    #[serde(default)]
    pub kv: KvUsage,
    /// The limit on Paxos instances. Absent before version 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance_limit: Option<u64>,
    /// Whether there is any key, file, post, lock, session or queue. Absent before version 0.2.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub has_data: Option<bool>,
    /// True if the node runs the textbook election; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub textbook: Option<bool>,
    /// The winner of the textbook election, which leads only if it reaches a majority. Absent during an election.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coordinator: Option<NodeId>,
    /// The messages that this node has sent in the last textbook election. Absent if it takes no part.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub messages: Option<MessageCounts>,
}

impl StrongStatus {
    #[doc(hidden)]
    pub fn of(strong: &Replica) -> Self {
        let (status, durable) = (strong.bully().status(), strong.log().durable());
        let (leader, epoch) = strong.leader().unzip();
        let textbook = strong.bully().is_textbook().then_some(true);
        Self {
            leader,
            epoch,
            state: format!("{:?}", status.state).to_lowercase(),
            eligible: status.eligible,
            hears: status.hears.into_iter().collect(),
            member: strong.is_member(),
            learner: strong.is_learner(),
            votes: strong.log().votes() && !strong.is_learner(),
            length: durable.length(),
            committed: durable.committed,
            applied: strong.applied(),
            snapshot: durable.snapshot.as_ref().map_or(0, |snapshot| snapshot.slot),
            state_hash: format!("{:016x}", strong.services().state_hash()),
            waiting: strong.waiting() as u64,
            kv: strong.services().kv_usage(),
            instance_limit: Some(strong.services().instance_limit_or_default()),
            has_data: Some(strong.services().has_data()),
            textbook,
            coordinator: textbook.and_then(|_| strong.bully().elected()),
            messages: strong.bully().textbook_messages(),
        }
    }
}
