//! The methods of the cluster: who leads, who the members are, and what became of a call.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod_xmlrpc::flattened::flattened;
use synod_xmlrpc::{Bytes, Fault};

use super::backup::BackupChunk;
use super::status::StrongStatus;
use super::{Failure, Strong};
use crate::ask::{Ask, Done};
use crate::faults::{
    BAD_OPTION, CHANGING, MEMBER, MEMBER_COUNT, NEWCOMER_SILENT, NO_MEMBER, NOT_FOUND, UNAVAILABLE, UNKNOWN,
};
use crate::host::Host;
use crate::log::members::{Change, ChangeRefusal, MAX_ADDRESS, MAX_MEMBERS};
use crate::method::{Caller, Method, NodeInfo, Options, Plan, Topic, deadline, method, methods};
use crate::service::calls::{Freshness, ReadOptions, after_read, failed, log_of};
use crate::service::reply::{Reply, Wrote};
use crate::types::NodeId;

/// A new member has the whole log to fetch.
const CHANGE_DEADLINE_MS: u32 = 30_000;

methods! {
    /// The methods of the cluster.
    ClusterMethods for NodeInfo: Add, Promote, Remove, Transfer, Members, Backup, Leader, Elect
}

/// The last argument of a change of the members.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ChangeOptions {
    /// How long to try.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
}

impl Options for ChangeOptions {}

/// The last argument of `cluster.add`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AddOptions {
    /// How long to try.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// Whether the node becomes a learner, and no member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub learner: Option<bool>,
}

impl Options for AddOptions {}

method! {
    /// Makes a node, started with --join and listening at HOST:PORT, a member of the cluster, once the leader has brought it
    /// up to date. Members change one at a time. Returns epoch, counter, message and knows (boolean: the new node was heard
    /// to know that it is a member; if not within a second, it will be told later). Options: deadline_ms (int, default
    /// 30000), learner (boolean: it gets the log and answers reads, but has no vote, until cluster.promote). Faults: 124,
    /// 126, 127, 128 (not changed), 102 (unknown). The result has a warning (string) while a member's start options name no
    /// other node.
    admin(Node node) "cluster.add" as Add(node: NodeId, address: String; options: AddOptions) -> Wrote
}

impl Method for Add {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        check_address(&self.address)?;
        let (node, address, AddOptions { deadline_ms, learner }) = (self.node, self.address.into(), self.options);
        let learns = learner == Some(true);
        let wanted = if learns { Change::Learn { node, address } } else { Change::Add { node, address } };
        change(node_info, wanted, deadline_ms)
    }
}

method! {
    /// Makes a learner a member of the cluster, once it is up to date. Returns and faults are those of cluster.add; 125: the
    /// node is no learner. Options: deadline_ms (int, default 30000).
    admin(Node node) "cluster.promote" as Promote(node: NodeId; options: ChangeOptions) -> Wrote
}

impl Method for Promote {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let (node_info, node, deadline_ms) = (*node_info, self.node, self.options.deadline_ms);
        Ok(after_read(
            node_info,
            Ask::Read,
            change_deadline(deadline_ms)?,
            "the members were not changed",
            move |strong| {
                let learners = strong.services().learners().addresses();
                let address = learners.get(&node).cloned().ok_or_else(|| {
                    NO_MEMBER.fault(format!(
                        "{node} is no learner; the members were not changed; cluster.members() lists the learners"
                    ))
                })?;
                change(&node_info, Change::Add { node, address }, deadline_ms)
            },
        ))
    }
}

method! {
    /// Takes a member or a learner out of the cluster, also one that is down, or the leader: that one steps down when it is
    /// done. Returns epoch, counter and message. Options: deadline_ms (int, default 30000). Faults: 125, 126, 127 (not changed), 102
    /// (unknown).
    admin(Node node) "cluster.remove" as Remove(node: NodeId; options: ChangeOptions) -> Wrote
}

impl Method for Remove {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        change(node_info, Change::Remove { node: self.node }, self.options.deadline_ms)
    }
}

method! {
    /// Has the leader hand its place over to a member. The leader brings that one up to date first, so writes hardly wait.
    /// Returns what bully.status returns, when this node knows the new leader. Options: deadline_ms (int, default 5000).
    /// Faults: 125 (no member), 100 (the member does not lead in time).
    admin(Node node) "cluster.transfer" as Transfer(node: NodeId; options: ChangeOptions) -> StrongStatus
}

impl Method for Transfer {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<StrongStatus>, Fault> {
        let (me, node) = (node_info.id, self.node);
        let ticks = deadline(self.options.deadline_ms)?;
        let act = Plan::act(me, move |host, out| {
            host.strong_mut().into_iter().for_each(|strong| strong.transfer(node, ticks, out));
            Ok(())
        });
        let look = move |host: &Host, is_last: bool| {
            let answer = match log_of(Some(host)) {
                Err(fault) => Err(fault),
                Ok(strong) if !strong.log().members().contains(node) => Err(NO_MEMBER.fault(format!(
                    "{node} is no member of the cluster, so it cannot lead; cluster.members() lists the members"
                ))),
                Ok(strong) if strong.is_led_by(node) => Ok(StrongStatus::of(strong)),
                Ok(_) if !is_last => return None,
                Ok(strong) => {
                    let leads = strong
                        .leader()
                        .map_or_else(|| format!("{me} knows no leader"), |(leader, _)| format!("{leader} still leads"));
                    Err(UNAVAILABLE.fault(format!(
                        "unavailable: {node} did not take the leader's place in time, and {leads}; see that {node} is up \
                         and reached by the others, and try again"
                    )))
                }
            };
            Some(Plan::Answer(answer))
        };
        let watch = Plan::watch(Topic::Leader, ticks, look);
        Ok(Plan::Beside(Box::new(act), Box::new(watch)))
    }
}

fn change_deadline(deadline_ms: Option<u32>) -> Result<u64, Fault> {
    deadline(Some(deadline_ms.unwrap_or(CHANGE_DEADLINE_MS)))
}

fn change(node_info: &NodeInfo, change: Change, deadline_ms: Option<u32>) -> Result<Plan<Wrote>, Fault> {
    let deadline_ticks = change_deadline(deadline_ms)?;
    let (node_info, ask) = (*node_info, Ask::Change(change.clone()));
    let then = move |host: Option<&Host>, done: Done| {
        let alone = host.filter(|_| matches!(change, Change::Add { .. })).map(Host::members_without_contacts);
        Plan::Answer(
            changed(&node_info, &change, done.applied()).map(|wrote| warned(wrote, &alone.unwrap_or_default())),
        )
    };
    Ok(Plan::Ask { ask, deadline_ticks, then: Box::new(then) })
}

/// Adds a warning about members that would bootstrap a second cluster if they lost their disk.
fn warned(wrote: Wrote, alone: &[NodeId]) -> Wrote {
    let Some(node) = alone.first() else { return wrote };
    let warning = format!(
        "the start options of {node} name no other node, so after a disk loss it could bootstrap a second cluster; add \
         --member for another member to them"
    );
    let message = wrote.message.as_ref().map(|message| format!("{message} Warning: {warning}."));
    Wrote { message, warning: Some(warning), ..wrote }
}

fn changed(node_info: &NodeInfo, change: &Change, result: Result<Reply, Failure>) -> Result<Wrote, Fault> {
    match result {
        Ok(reply @ (Reply::Members { .. } | Reply::MemberUnaware { .. })) => {
            let aware = !matches!(reply, Reply::MemberUnaware { .. });
            let unheard =
                if aware { "." } else { ", and was not heard to know it yet: it is told as soon as it answers." };
            let message = Some(match change {
                Change::Add { node, address } => format!("{node} at {address} is a member now{unheard}"),
                Change::Learn { node, address } => format!("{node} at {address} is a learner now{unheard}"),
                Change::Remove { node } => format!("{node} is no member any more."),
            });
            let knows = (!matches!(change, Change::Remove { .. })).then_some(aware);
            Ok(Wrote { message, knows, ..reply.wrote()? })
        }
        Ok(reply) => reply.wrote(),
        Err(Failure::Unchanged(why)) => Err(unchanged(why, change)),
        Err(Failure::Unknown) => Err(UNKNOWN.fault(format!(
            "outcome unknown: {} gave the change to a leader that did not answer; the members may have been changed: \
             cluster.members() tells, in a moment",
            node_info.id
        ))),
        Err(failure) => Err(failed(node_info, &failure, "the members were not changed")),
    }
}

/// Checks an address of the form `HOST:PORT`.
fn check_address(address: &str) -> Result<(), Fault> {
    let parts = address.rsplit_once(':').filter(|(host, port)| {
        let bare = !host.contains(':') || host.starts_with('[') && host.ends_with(']');
        let text =
            !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || c.is_control() || c == '/' || c == '@');
        // One way to write it, and no sign.
        let port_is = port.parse::<u16>().is_ok_and(|number| number > 0 && number.to_string() == *port);
        bare && text && port_is
    });
    if parts.is_none() || address.len() > MAX_ADDRESS {
        return Err(BAD_OPTION.fault(
            "the address is not HOST:PORT, as in 127.0.0.1:8005 (an IPv6 host needs brackets); the members were not \
             changed",
        ));
    }
    Ok(())
}

fn unchanged(why: ChangeRefusal, change: &Change) -> Fault {
    let (node, address) = match change {
        Change::Add { node, address } | Change::Learn { node, address } => (node, &**address),
        Change::Remove { node } => (node, ""),
    };
    match why {
        ChangeRefusal::Member => {
            let what = if matches!(change, Change::Learn { .. }) { "member or a learner" } else { "member" };
            MEMBER.fault(format!("{node} is a {what} already; the members were not changed"))
        }
        ChangeRefusal::AddressTaken => MEMBER.fault(format!(
            "the address {address} is another member's; the members were not changed; cluster.members() lists them"
        )),
        ChangeRefusal::NoMember => NO_MEMBER.fault(format!(
            "{node} is no member of the cluster; the members were not changed; cluster.members() lists them"
        )),
        ChangeRefusal::Last => MEMBER_COUNT
            .fault(format!("{node} is the only member, and a cluster has at least one; the members were not changed")),
        ChangeRefusal::Full => MEMBER_COUNT
            .fault(format!("a cluster has at most {MAX_MEMBERS} members; {node} was not added; remove another first")),
        ChangeRefusal::Busy => CHANGING.fault(
            "another change of the members is under way, or the leader has only just been elected; this one was not \
             begun; try again in a moment",
        ),
        ChangeRefusal::Silent => NEWCOMER_SILENT.fault(format!(
            "{node} does not answer the leader at {address}; the members were not changed; start it there with --join, \
             and try again"
        )),
    }
}

method! {
    /// The members of the cluster, by its log. Returns members (an array of structs of node and address), learners (the same
    /// of the nodes that have no vote; absent if there are none) and changing (boolean: the last change is not committed
    /// yet).
    public "cluster.members" as Members(; options: ReadOptions) -> MembersAnswer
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
    /// Where it listens.
    pub address: String,
}

impl Method for Members {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<MembersAnswer>, Fault> {
        self.options.read(node_info, |strong, options| {
            let log = strong.log();
            let member = |(node, address): (&NodeId, &Arc<str>)| Member { node: *node, address: address.to_string() };
            let members = log.membership().addresses().iter().map(member).collect();
            let learners = strong.services().learners().addresses().iter();
            let learners = learners.filter(|(node, _)| !log.members().contains(**node)).map(member).collect();
            let (changing, freshness) = (log.memory().is_changing(), options.freshness(strong));
            Ok(MembersAnswer { members, learners, changing, freshness })
        })
    }
}

method! {
    /// Who leads, as this node sees it: leader (absent when none is known), epoch, eligible (boolean), hears (array of
    /// nodes), state; how far the log is here; and kv (what kv.limits returns).
    public "bully.status" as Leader() -> StrongStatus
}

impl Method for Leader {
    type Node = NodeInfo;

    fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<StrongStatus>, Fault> {
        Ok(Plan::Look(Box::new(|host| log_of(Some(host)).map(StrongStatus::of))))
    }
}

method! {
    /// Holds an election here, although a coordinator may live. Returns what bully.status returns.
    lab admin "bully.elect" as Elect() -> StrongStatus
}

impl Method for Elect {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<StrongStatus>, Fault> {
        Ok(Plan::act(node_info.id, |host, out| match host.strong_mut() {
            Some(strong) => {
                strong.elect(out);
                Ok(StrongStatus::of(strong))
            }
            None => Err(UNAVAILABLE.fault("this node has no election")),
        }))
    }
}

method! {
    /// A piece of a backup; 'synod backup' makes a file of them. Returns rows (base64: the keys, files, board, locks
    /// and request ids, as one entry of the log left them), epoch and counter of that entry, generation (of the
    /// cluster) and next (base64, absent after the last piece). Without from a backup begins, with all that was
    /// answered before. For the next piece give next as from, to the same node. It keeps the state of one backup, for a
    /// minute after each call, and for an hour in all.
    admin "cluster.backup" as Backup(from: Option<Bytes>) -> BackupChunk
}

impl Method for Backup {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<BackupChunk>, Fault> {
        let node_info = *node_info;
        if let Some(from) = self.from {
            return Ok(Plan::act(node_info.id, move |host, _| piece(host, Some(&from.0))));
        }
        let begin = move |_: &Strong| Ok(Plan::act(node_info.id, |host, _| piece(host, None)));
        Ok(after_read(node_info, Ask::Read, deadline(None)?, "nothing was read", begin))
    }
}

fn piece(host: &mut Host, from: Option<&[u8]>) -> Result<BackupChunk, Fault> {
    let generation = host.generation();
    let strong = host.strong_mut().ok_or_else(|| UNAVAILABLE.fault("this node has no replicated log"))?;
    let piece = strong.piece(from).ok_or_else(|| {
        NOT_FOUND.fault(
            "this node does not keep the state of that backup any more: another one has begun, the node was started again, \
             no call came for a minute, or it has taken an hour; begin again",
        )
    })?;
    Ok(BackupChunk { generation, ..piece })
}
