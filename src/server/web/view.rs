//! The data that the web page shows, as returned by the RPC methods.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod_lab::topics::NodeState;
use synod_lab::xray::Cluster;
use synod_protocol::strong::status::StrongStatus;
use synod_protocol::types::{Instance, NodeId};
use synod_xmlrpc::Fault;

use super::nodes::{Caller, Nodes};
use crate::api::LinkRow;
use crate::api::{Consistency, EventRow, LimitsAnswer, ReadOptions, Watched};
use crate::api::{FileRow, KeyRow, Listed, ListedSessions, LockRow, PostRow, SessionRow};
use crate::api::{InstanceRow, Status};
use crate::api::{ListedQueues, Member, MembersAnswer, QueueRow, RingAnswer};
use crate::rpc::xray::{Report, acceptors, observe};

/// The maximum number of rows in a table, and of posts on a board.
pub(super) const ROWS: u32 = 100;
/// The key prefix of registered services.
pub(super) const SERVICES: &str = "service/";

/// The state of the cluster, as this node sees it.
#[derive(Debug, Clone)]
pub(super) struct View {
    pub(super) here: Status,
    /// The other nodes, including some that are not members; `None` for an unreachable one.
    pub(super) others: BTreeMap<NodeId, Option<Status>>,
    pub(super) services: Arc<Services>,
    /// `None` if the node has no eventual board.
    pub(super) eventual: Option<Eventual>,
    /// The faulty links of each node. Empty unless this is a lab.
    pub(super) links: BTreeMap<NodeId, Vec<LinkRow>>,
    /// Each node's state for the stage's topic views. Empty unless this is a lab.
    pub(super) states: BTreeMap<NodeId, NodeState>,
    /// Each node's part of the distributed hash table.
    pub(super) rings: BTreeMap<NodeId, RingAnswer>,
    /// The instance whose acceptors are shown.
    pub(super) current: Instance,
}

/// The services' state on this node, with at most [`ROWS`] rows of each service.
#[derive(Debug, Clone, Default)]
pub(super) struct Services {
    pub(super) posts: Vec<PostRow>,
    pub(super) files: Vec<FileRow>,
    pub(super) locks: Vec<LockRow>,
    /// The rows, and whether there are more.
    pub(super) sessions: (Vec<SessionRow>, bool),
    pub(super) queues: (Vec<QueueRow>, bool),
    pub(super) endpoints: (Vec<KeyRow>, bool),
    pub(super) keys: Vec<KeyRow>,
    pub(super) more_keys: bool,
    /// The key changes in the last [`ROWS`] log entries, oldest first.
    pub(super) changes: Vec<EventRow>,
    pub(super) learners: Vec<Member>,
}

impl Services {
    /// Reads this node's local state, even if it is stale, so that the page of a partitioned node still works.
    pub(super) fn read(nodes: &Nodes, caller: &Caller) -> Result<Self, Fault> {
        let local = || ReadOptions { read: Some(Consistency::Local), ..ReadOptions::default() };
        let limited = || ReadOptions { limit: Some(ROWS), ..local() };
        let newest = ReadOptions { newest: Some(true), ..limited() };
        let keys: Listed = match nodes.call_local(caller, "kv.list", &("", limited())) {
            // A node whose state has diverged refuses these calls. Show no data; other panels explain the problem.
            Err(fault) if fault.code == synod_protocol::faults::UNAVAILABLE.code => return Ok(Self::default()),
            keys => keys?,
        };
        let sessions: ListedSessions = nodes.call_local(caller, "session.list", &(limited(),))?;
        let queues: ListedQueues = nodes.call_local(caller, "queue.names", &(limited(),))?;
        let endpoints: Listed = nodes.call_local(caller, "kv.list", &(SERVICES, limited()))?;
        let limits: LimitsAnswer = nodes.call_local(caller, "kv.limits", &(local(),))?;
        let since = limits.freshness.applied.unwrap_or(0).saturating_sub(ROWS.into());
        let since = since.max(limits.history.map_or(0, |history| history.oldest));
        // The history may have been compacted in the meantime; then the page omits the changes.
        let changes = nodes.call_local(caller, "kv.watch", &("", since, 0)).map(|watched: Watched| watched.events);
        Ok(Self {
            changes: changes.unwrap_or_default(),
            posts: nodes.call_local(caller, "board.strong.list", &(newest,))?,
            files: nodes.call_local(caller, "files.list", &(local(),))?,
            locks: nodes.call_local(caller, "lock.list", &(local(),))?,
            sessions: (sessions.entries, sessions.more),
            queues: (queues.entries, queues.more),
            endpoints: (endpoints.entries, endpoints.more),
            keys: keys.entries,
            more_keys: keys.more,
            learners: nodes.call_local::<_, MembersAnswer>(caller, "cluster.members", &(local(),))?.learners,
        })
    }
}

/// The eventual board on this node, and the progress of each reachable node.
#[derive(Debug, Clone, Default)]
pub(super) struct Eventual {
    pub(super) entries: Vec<EntryRow>,
    pub(super) nodes: BTreeMap<NodeId, BoardStatus>,
}

/// The members of a row of `board.eventual.list` that are used here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EntryRow {
    /// `clock.server`.
    pub(super) id: String,
    pub(super) text: String,
    pub(super) author: u32,
    /// The clock of the last change.
    pub(super) clock: u64,
    pub(super) server: u32,
}

/// The members of the result of `board.eventual.status` that are used here.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub(super) struct BoardStatus {
    /// The node's version vector: for each server, the clock up to which this node has received all of that server's
    /// operations.
    pub(super) versions: BTreeMap<String, u64>,
    /// A hash of the board. Nodes with the same content have the same digest.
    pub(super) digest: String,
}

impl Eventual {
    /// Reads this node's board, and adds the statuses of the other nodes.
    pub(super) fn read(
        nodes: &Nodes,
        caller: &Caller,
        others: &BTreeMap<NodeId, BoardStatus>,
        known: Option<&Self>,
    ) -> Result<Self, Fault> {
        let me = nodes.handle.node_info.id;
        let here: BoardStatus = nodes.call_local(caller, "board.eventual.status", &())?;
        let entries = match known {
            Some(known) if known.nodes.get(&me).is_some_and(|known| known.digest == here.digest) => {
                known.entries.clone()
            }
            _ => {
                let newest = ReadOptions { limit: Some(ROWS), newest: Some(true), ..ReadOptions::default() };
                nodes.call_local(caller, "board.eventual.list", &(newest,))?
            }
        };
        let nodes = others.iter().map(|(node, status)| (*node, status.clone())).chain([(me, here)]).collect();
        Ok(Self { entries, nodes })
    }
}

impl BoardStatus {
    /// Whether the node has the entry in this version or a later one.
    fn covers(&self, entry: &EntryRow) -> bool {
        self.versions.get(&entry.server.to_string()).is_some_and(|clock| *clock >= entry.clock)
    }
}

/// How far a post is replicated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Replication {
    /// On this node, and on no other as far as this node knows.
    Local,
    /// On some other nodes; for the replicated board, on a majority.
    Sent,
    /// On all nodes.
    Everywhere,
}

impl View {
    /// Fetches the state of the current instance from every node whose status omits it. A status lists only a limited
    /// number of instances.
    pub(super) fn fetch_current_instance(&mut self, nodes: &Nodes, caller: &Caller) {
        for status in self.others.values_mut().flatten().chain([&mut self.here]) {
            let is_partial = status.counters.get("instances").is_some_and(|&all| all > status.instances.len() as u64);
            if is_partial
                && status.instances.iter().all(|row| row.instance != self.current)
                && let Ok(named) = nodes.call::<_, Status>(status.node, caller, "status", &(&self.current,))
            {
                status.instances.extend(named.instances);
            }
        }
    }

    /// The members in order, each with its status if it is reachable.
    pub(super) fn nodes(&self) -> impl Iterator<Item = (NodeId, Option<&Status>)> {
        self.here.members.iter().map(|member| (member.node, self.status(member.node)))
    }

    /// Like [`Self::nodes`], for the Paxos acceptors.
    pub(super) fn acceptors(&self) -> impl Iterator<Item = (NodeId, Option<&Status>)> {
        self.acceptor_ids().iter().map(|&node| (node, self.status(node)))
    }

    /// The new members that are not acceptors yet.
    pub(super) fn pending_acceptors(&self) -> impl Iterator<Item = NodeId> {
        self.here.members.iter().map(|member| member.node).filter(|node| !self.acceptor_ids().contains(node))
    }

    /// The current acceptors. They follow the members shortly after each change.
    pub(super) fn acceptor_ids(&self) -> &[NodeId] {
        acceptors(self.others.values().flatten().chain([&self.here]))
    }

    pub(super) fn is_lab(&self) -> bool {
        self.here.mode == "lab"
    }

    /// The cluster for the quorum x-ray of the current instance.
    pub(super) fn xray_input(&self) -> Cluster {
        let statuses = self.others.values().flatten().chain([&self.here]);
        let reports = statuses.map(|status| Report { status, links: self.links.get(&status.node).map(Vec::as_slice) });
        observe(&reports.collect::<Vec<_>>(), &self.current)
    }

    /// The status of a node; `None` if it is unreachable.
    pub(super) fn status(&self, node: NodeId) -> Option<&Status> {
        if node == self.here.node { Some(&self.here) } else { self.others.get(&node)?.as_ref() }
    }

    /// The reachable members.
    pub(super) fn up(&self) -> BTreeSet<NodeId> {
        self.nodes().filter(|(_, status)| status.is_some()).map(|(node, _)| node).collect()
    }

    pub(super) fn majority(&self) -> usize {
        self.here.members.len() / 2 + 1
    }

    /// The highest commit index that any node reports.
    pub(super) fn committed(&self) -> u64 {
        self.logs().map(|log| log.committed).max().unwrap_or(0)
    }

    /// How far a post on the replicated board is replicated. The board shows only committed posts, so at least a
    /// majority has the post.
    pub(super) fn committed_replication(&self, post: &PostRow) -> Replication {
        let applied =
            |status: Option<&Status>| status.and_then(|status| status.log.as_ref()).map_or(0, |log| log.applied);
        let everywhere = self.nodes().all(|(_, status)| applied(status) >= post.counter);
        if everywhere { Replication::Everywhere } else { Replication::Sent }
    }

    /// How far an entry of the eventual board is replicated.
    pub(super) fn eventual_replication(&self, entry: &EntryRow) -> Replication {
        let others = self.here.members.iter().filter(|member| member.node != self.here.node);
        let known = self.eventual.as_ref().map(|eventual| &eventual.nodes);
        let covers = |node: &NodeId| known.and_then(|known| known.get(node)).is_some_and(|status| status.covers(entry));
        let (there, all) =
            others.fold((0, 0), |(there, all), member| (there + usize::from(covers(&member.node)), all + 1));
        match there {
            _ if there == all => Replication::Everywhere,
            0 => Replication::Local,
            _ => Replication::Sent,
        }
    }

    /// The state of the current instance on a node.
    pub(super) fn row<'a>(&self, status: &'a Status) -> Option<&'a InstanceRow> {
        status.instances.iter().find(|row| row.instance == self.current)
    }

    /// The names of all instances that any acceptor reports.
    pub(super) fn instances(&self) -> BTreeSet<&Instance> {
        self.acceptors()
            .filter_map(|(_, status)| status)
            .flat_map(|status| &status.instances)
            .map(|row| &row.instance)
            .collect()
    }

    fn logs(&self) -> impl Iterator<Item = &StrongStatus> {
        self.nodes().filter_map(|(_, status)| status?.log.as_ref())
    }
}
