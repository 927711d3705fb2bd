//! The methods of the cluster: membership, leadership and backup.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::flattened::flattened;
use synod_xmlrpc::{Bytes, any_u64};

use crate::calls::{Freshness, ReadOptions, Wrote};
use crate::method::{Options, method, methods};
use crate::types::{Ballot, NodeId};
use crate::usage::KvUsage;

methods! {
    /// The methods of the cluster.
    ClusterMethods: Init, Add, Promote, Remove, Update, Transfer, Members, Backup, Leader, Elect, Mode
}

/// The options of a membership change.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ChangeOptions {
    /// The deadline, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
}

impl Options for ChangeOptions {}

/// The options of `cluster.add`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AddOptions {
    /// The deadline, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// Whether the node joins as a learner instead of a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub learner: Option<bool>,
}

impl Options for AddOptions {}

method! {
    /// Creates a cluster of this empty node and the nodes in its start options. All of them must be running, be empty
    /// and have the same list. Call it once, at any of them. Returns the same as bully.status, once the cluster has a
    /// leader or the deadline has passed. Options: deadline_ms (int, default 10000). Faults: 143 (a node knows of a
    /// cluster), 100 (a node has not responded, or has another list); in both cases nothing was created.
    admin "cluster.init" as Init(; options: ChangeOptions) -> StrongStatus
    where uses(Members), batch(Alone), runs(Bounded), result(Whole)
}

method! {
    /// Adds a node to the cluster as a member. The node must be started with --join and listen at HOST:PORT; the leader
    /// brings it up to date first. Members change one at a time. Returns epoch, `counter` (the revision), message and
    /// knows (boolean: the new node confirmed its membership within a second; otherwise it is notified later). Options:
    /// deadline_ms (int, default 30000), learner (boolean: add it as a learner, which replicates the log and serves
    /// reads, but does not vote until cluster.promote). Faults: 124, 126, 127, 128 (not changed), 102 (unknown). The
    /// result has a warning (string) while a member's start options name no other node.
    admin(Node node) "cluster.add" as Add(node: NodeId, address: String; options: AddOptions) -> Wrote
    where uses(Members), batch(Alone), runs(Bounded), result(Whole)
}

method! {
    /// Promotes a learner to a voting member, once it is up to date. Result and faults are as for cluster.add; fault
    /// 125 if the node is not a learner. Options: deadline_ms (int, default 30000).
    admin(Node node) "cluster.promote" as Promote(node: NodeId; options: ChangeOptions) -> Wrote
    where uses(Members), batch(Alone), runs(Bounded), result(Whole)
}

method! {
    /// Removes a member or a learner from the cluster. The node may be down, or be the leader, which then steps down.
    /// A majority of the remaining members must be up. If the node is still being added, this cancels that.
    /// Returns epoch, `counter` and message. Options: deadline_ms (int, default 30000). Faults: 125, 126, 127 (not
    /// changed), 102 (unknown).
    admin(Node node) "cluster.remove" as Remove(node: NodeId; options: ChangeOptions) -> Wrote
    where uses(Members), batch(Alone), runs(Bounded), result(Whole)
}

method! {
    /// Changes the address of a member to HOST:PORT. The member may be down; the others that are up must be a majority.
    /// Returns epoch, `counter` and message. Options: deadline_ms (int, default 30000). Faults: 124, 125, 126, 127 (not
    /// changed), 102 (unknown).
    admin(Node node) "cluster.update" as Update(node: NodeId, address: String; options: ChangeOptions) -> Wrote
    where uses(Members), batch(Alone), runs(Bounded), result(Whole)
}

method! {
    /// Transfers leadership to a member. The leader brings it up to date first, so writes pause only briefly. Returns
    /// the same as bully.status, once this node has learned of the new leader. Options: deadline_ms (int, default
    /// 5000). Faults: 125 (not a member), 100 (the transfer timed out).
    admin(Node node) "cluster.transfer" as Transfer(node: NodeId; options: ChangeOptions) -> StrongStatus
    where uses(Members), batch(Alone), runs(Bounded), result(Whole)
}

method! {
    /// Lists the cluster's members according to the replicated log. Returns members (an array of structs of node and
    /// address), learners (the same for non-voting members) and changing (boolean: the last membership change is not
    /// committed yet).
    public "cluster.members" as Members(; options: ReadOptions) -> MembersAnswer
    where uses(Members), batch(Shared), runs(Bounded), result(Whole)
}

flattened! {
    /// The result of `cluster.members`.
    #[derive(Debug, Clone, PartialEq, Eq)]
    #[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
    pub struct MembersAnswer {
        pub members: Vec<Member>,
        #[serde(default)]
        pub learners: Vec<Member>,
        pub changing: bool,
        flat freshness: Freshness,
    }
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its id.
    pub node: NodeId,
    /// Its address, `HOST:PORT`.
    pub address: String,
}

method! {
    /// Returns this node's view of the leader election: leader (absent if unknown), epoch, eligible (boolean), `hears`
    /// (an array of reachable nodes), state; the progress of its replicated log; and kv (limits and used, as in
    /// kv.limits). In textbook mode (see bully.mode) also textbook (true), coordinator (absent during an election) and
    /// messages (election, ok and won: how many this node sent in the last election).
    public "bully.status" as Leader() -> StrongStatus
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Starts an election at this node, even if a coordinator is alive. With timeout true, fires the node's pending
    /// election timeout instead (see bully.mode). Returns the same as bully.status.
    lab admin "bully.elect" as Elect(timeout: Option<bool>) -> StrongStatus
    where uses(Lab), batch(Alone), runs(Bounded), result(Whole)
}

method! {
    /// Switches the lab's leader election to "textbook" (the highest running ID wins) or "default". The other nodes
    /// follow, also after a restart; the mode is not stored on disk. For hold_ms (at most 60000; 0 ends it), this
    /// node's election timeouts wait for bully.elect, and it detects only the failures of the nodes in suspects.
    /// Returns the same as bully.status.
    lab admin "bully.mode" as Mode(mode: String, hold_ms: Option<u32>, suspects: Option<Vec<NodeId>>) -> StrongStatus
    where uses(Lab), batch(Alone), runs(Bounded), result(Whole)
}

method! {
    /// Reads one chunk of a backup; 'synod backup' assembles the chunks into a file. Returns rows (base64: the keys,
    /// files, board, locks and request IDs at one revision), epoch and `counter` (that revision), generation (of the
    /// cluster) and next (base64, absent in the last chunk). A call without from starts a backup that includes every
    /// acknowledged write. For the next chunk, pass next as from to the same node. A node keeps the state of one
    /// backup, for a minute after each call and at most an hour.
    admin "cluster.backup" as Backup(from: Option<Bytes>) -> BackupChunk
    where uses(Log, Backup), batch(Alone), runs(Bounded), result(Cursor)
}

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
    /// The limit on Paxos instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance_limit: Option<u64>,
    /// Whether there is any key, file, post, lock, session or queue.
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

/// The messages that a node has sent in a textbook election, including those to unreachable nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MessageCounts {
    /// *Election* messages, to higher IDs.
    pub election: u64,
    /// *Ok* responses.
    pub ok: u64,
    /// *I won* messages, to lower IDs.
    pub won: u64,
}

/// The result of `cluster.backup`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the members are the interface's, and described with the method")]
pub struct BackupChunk {
    #[serde(deserialize_with = "any_u64")]
    pub epoch: u64,
    #[serde(deserialize_with = "any_u64")]
    pub counter: u64,
    pub generation: u64,
    pub rows: Bytes,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Bytes>,
}
