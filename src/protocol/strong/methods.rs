//! The RPC methods of the cluster: membership, leadership and backup.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use synod_xmlrpc::flattened::flattened;
use synod_xmlrpc::{Bytes, Fault};

use super::backup::BackupChunk;
use super::clock::TICK_MS;
use super::status::StrongStatus;
use super::{Failure, Replica};
use crate::ask::{ClientRequest, ClientResult};
use crate::faults::{
    BAD_OPTION, CHANGING, MEMBER, MEMBER_COUNT, NEWCOMER_SILENT, NO_MEMBER, NOT_FOUND, UNAVAILABLE, UNKNOWN,
};
use crate::host::Host;
use crate::log::members::{Change, ChangeRefusal, MAX_ADDRESS, MAX_MEMBERS};
use crate::method::{Caller, Method, NodeInfo, Options, Plan, Topic, deadline, method, methods};
use crate::service::calls::{Freshness, ReadOptions, after_read, failed, log_of};
use crate::service::reply::{Reply, Wrote};
use crate::types::NodeId;

/// The default deadline of a membership change, which is long because a new member must copy all state.
const CHANGE_DEADLINE_MS: u32 = 30_000;

methods! {
    /// The methods of the cluster.
    ClusterMethods for NodeInfo: Add, Promote, Remove, Update, Transfer, Members, Backup, Leader, Elect, Mode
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
    /// Adds a node to the cluster as a member. The node must be started with --join and listen at HOST:PORT; the leader
    /// brings it up to date first. Members change one at a time. Returns epoch, `counter` (the revision), message and
    /// knows (boolean: the new node confirmed its membership within a second; otherwise it is notified later). Options:
    /// deadline_ms (int, default 30000), learner (boolean: add it as a learner, which replicates the log and serves
    /// reads, but does not vote until cluster.promote). Faults: 124, 126, 127, 128 (not changed), 102 (unknown). The
    /// result has a warning (string) while a member's start options name no other node.
    admin(Node node) "cluster.add" as Add(node: NodeId, address: String; options: AddOptions) -> Wrote
}

impl Method for Add {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        check_address(&self.address)?;
        let (node, address, AddOptions { deadline_ms, learner }) = (self.node, self.address.into(), self.options);
        let learns = learner == Some(true);
        let wanted = if learns { Change::Learn { node, address } } else { Change::Add { node, address } };
        submit(node_info, wanted, deadline_ms)
    }
}

method! {
    /// Promotes a learner to a voting member, once it is up to date. Result and faults are as for cluster.add; fault
    /// 125 if the node is not a learner. Options: deadline_ms (int, default 30000).
    admin(Node node) "cluster.promote" as Promote(node: NodeId; options: ChangeOptions) -> Wrote
}

impl Method for Promote {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let (node_info, node, deadline_ms) = (*node_info, self.node, self.options.deadline_ms);
        Ok(after_read(
            node_info,
            ClientRequest::Read,
            change_deadline(deadline_ms)?,
            "the membership was not changed",
            move |strong| {
                let learners = strong.services().learners().addresses();
                let address = learners.get(&node).cloned().ok_or_else(|| {
                    NO_MEMBER.fault(format!(
                        "{node} is not a learner; the membership was not changed; cluster.members() lists the learners"
                    ))
                })?;
                submit(&node_info, Change::Add { node, address }, deadline_ms)
            },
        ))
    }
}

method! {
    /// Removes a member or a learner from the cluster. The node may be down, or be the leader, which then steps down.
    /// A majority of the remaining members must be up. If the node is still being added, this cancels that.
    /// Returns epoch, `counter` and message. Options: deadline_ms (int, default 30000). Faults: 125, 126, 127 (not
    /// changed), 102 (unknown).
    admin(Node node) "cluster.remove" as Remove(node: NodeId; options: ChangeOptions) -> Wrote
}

impl Method for Remove {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        submit(node_info, Change::Remove { node: self.node }, self.options.deadline_ms)
    }
}

method! {
    /// Changes the address of a member to HOST:PORT. The member may be down; the others that are up must be a majority.
    /// Returns epoch, `counter` and message. Options: deadline_ms (int, default 30000). Faults: 124, 125, 126, 127 (not
    /// changed), 102 (unknown).
    admin(Node node) "cluster.update" as Update(node: NodeId, address: String; options: ChangeOptions) -> Wrote
}

impl Method for Update {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        check_address(&self.address)?;
        submit(node_info, Change::Update { node: self.node, address: self.address.into() }, self.options.deadline_ms)
    }
}

method! {
    /// Transfers leadership to a member. The leader brings it up to date first, so writes pause only briefly. Returns
    /// the same as bully.status, once this node has learned of the new leader. Options: deadline_ms (int, default
    /// 5000). Faults: 125 (not a member), 100 (the transfer timed out).
    admin(Node node) "cluster.transfer" as Transfer(node: NodeId; options: ChangeOptions) -> StrongStatus
}

impl Method for Transfer {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<StrongStatus>, Fault> {
        Ok(transfer(*node_info, self.node, deadline(self.options.deadline_ms)?))
    }
}

fn transfer(node_info: NodeInfo, node: NodeId, ticks: u64) -> Plan<StrongStatus> {
    let me = node_info.id;
    let act = Plan::act(me, move |host, out| {
        host.strong_mut().into_iter().for_each(|strong| strong.transfer(node, ticks, out));
        Ok(())
    });
    let with_current_members = move |strong: &Replica| {
        if strong.log().members().contains(node) {
            Ok(transfer(node_info, node, ticks))
        } else if strong.log().membership_at(strong.applied()).members().contains(node) {
            Err(UNAVAILABLE.fault(format!("unavailable: {node} is being removed, so it cannot lead; choose another")))
        } else {
            Err(NO_MEMBER.fault(format!(
                "{node} is not a member of the cluster, so it cannot lead; cluster.members() lists the members"
            )))
        }
    };
    let look = move |host: &Host, is_last: bool| {
        let result = match log_of(Some(host)) {
            Err(fault) => Err(fault),
            Ok(strong) if !strong.log().members().contains(node) => {
                return Some(after_read(
                    node_info,
                    ClientRequest::Read,
                    ticks,
                    "the leader was not changed",
                    with_current_members,
                ));
            }
            Ok(strong) if strong.is_led_by(node) => Ok(StrongStatus::of(strong)),
            Ok(_) if !is_last => return None,
            Ok(strong) => {
                let leads = strong.leader().map_or_else(
                    || format!("{me} has no leader"),
                    |(leader, _)| format!("{leader} is still the leader"),
                );
                Err(UNAVAILABLE.fault(format!(
                    "unavailable: leadership transfer to {node} timed out, and {leads}; check that {node} is running \
                     and reachable, and retry"
                )))
            }
        };
        Some(Plan::Answer(result))
    };
    Plan::Beside(Box::new(act), Box::new(Plan::watch(Topic::Leader, ticks, look)))
}

/// Fails while this node's removal is uncommitted. It does not serve as a member then, but may remain one.
pub(crate) fn check_membership_is_settled(host: &Host, nothing: &str) -> Result<(), Fault> {
    let me = host.id();
    if host.strong().is_some_and(|strong| strong.log().leaving() == Some(me)) {
        return Err(UNAVAILABLE.fault(format!("unavailable: {me} is being removed; {nothing}; call another node")));
    }
    Ok(())
}

fn change_deadline(deadline_ms: Option<u32>) -> Result<u64, Fault> {
    deadline(Some(deadline_ms.unwrap_or(CHANGE_DEADLINE_MS)))
}

fn submit(node_info: &NodeInfo, change: Change, deadline_ms: Option<u32>) -> Result<Plan<Wrote>, Fault> {
    let deadline_ticks = change_deadline(deadline_ms)?;
    let (node_info, ask) = (*node_info, ClientRequest::Change(change.clone()));
    let then = move |host: Option<&Host>, done: ClientResult| {
        let result = done.applied();
        if let Err(Failure::Unchanged(why)) = result
            && needs_confirmation(why)
            && !is_cancelled(why, &change)
        {
            return confirm_refusal(node_info, why, change, deadline_ticks);
        }
        let alone = host.filter(|_| matches!(change, Change::Add { .. })).map(Host::members_without_contacts);
        Plan::Answer(
            change_result(&node_info, &change, result).map(|wrote| with_warning(wrote, &alone.unwrap_or_default())),
        )
    };
    Ok(Plan::Ask { ask, deadline_ticks, then: Box::new(then) })
}

/// Checks the leader's reason for a refusal with a linearizable read.
fn confirm_refusal(node_info: NodeInfo, why: ChangeRefusal, change: Change, deadline_ticks: u64) -> Plan<Wrote> {
    after_read(node_info, ClientRequest::Read, deadline_ticks, "the membership was not changed", move |strong| {
        // Until the first change the addresses come from each node's start options, and the leader's count.
        let is_by_options =
            why == ChangeRefusal::AddressTaken && strong.log().durable().members_at(strong.applied()).is_none();
        let why = strong.committed_refusal(&change).unwrap_or(if is_by_options { why } else { ChangeRefusal::Busy });
        Err(refusal_fault(why, &change))
    })
}

/// Adds a warning about members that would bootstrap a second cluster if they lost their disk.
fn with_warning(wrote: Wrote, alone: &[NodeId]) -> Wrote {
    let Some(node) = alone.first() else { return wrote };
    let warning = format!(
        "the start options of {node} name no other node, so after a disk loss it could bootstrap a second cluster; add \
         --member for another member to them"
    );
    let message = wrote.message.as_ref().map(|message| format!("{message} Warning: {warning}."));
    Wrote { message, warning: Some(warning), ..wrote }
}

fn change_result(node_info: &NodeInfo, change: &Change, result: Result<Reply, Failure>) -> Result<Wrote, Fault> {
    match result {
        Ok(reply @ (Reply::Members { .. } | Reply::MemberUnaware { .. })) => {
            let aware = !matches!(reply, Reply::MemberUnaware { .. });
            let unheard =
                if aware { "." } else { ", but has not confirmed it yet; it will be notified once it responds." };
            let message = Some(match change {
                Change::Add { node, address } => format!("{node} at {address} is now a member{unheard}"),
                Change::Learn { node, address } => format!("{node} at {address} is now a learner{unheard}"),
                Change::Remove { node } if !aware => format!("The addition of {node} was cancelled."),
                Change::Remove { node } => format!("{node} was removed from the cluster."),
                Change::Update { node, address } => format!("{node} is now at {address}."),
            });
            let knows = matches!(change, Change::Add { .. } | Change::Learn { .. }).then_some(aware);
            Ok(Wrote { message, knows, ..reply.wrote()? })
        }
        Ok(reply) => reply.wrote(),
        Err(Failure::Unchanged(why)) => Err(refusal_fault(why, change)),
        Err(Failure::Unknown) if matches!(change, Change::Add { .. } | Change::Learn { .. }) => Err(UNKNOWN.fault(
            "outcome unknown: the new node is still copying the state, or the leader did not respond; the membership \
             may have changed, or still change: check cluster.members() shortly; cluster.remove cancels the copy",
        )),
        Err(Failure::Unknown) => Err(UNKNOWN.fault(format!(
            "outcome unknown: {} passed the change to a leader that did not respond; the membership may have changed: \
             check cluster.members() shortly",
            node_info.id
        ))),
        Err(failure) => Err(failed(node_info, &failure, "the membership was not changed")),
    }
}

/// Checks an address of the form `HOST:PORT`.
fn check_address(address: &str) -> Result<(), Fault> {
    let parts = address.rsplit_once(':').filter(|(host, port)| {
        let bare = !host.contains(':') || host.starts_with('[') && host.ends_with(']');
        let text =
            !host.is_empty() && !host.contains(|c: char| c.is_whitespace() || c.is_control() || c == '/' || c == '@');
        // Only the canonical form: no sign, and no leading zeros.
        let port_is = port.parse::<u16>().is_ok_and(|number| number > 0 && number.to_string() == *port);
        bare && text && port_is
    });
    if parts.is_none() || address.len() > MAX_ADDRESS {
        return Err(BAD_OPTION.fault(
            "the address is not HOST:PORT, as in 127.0.0.1:8005 (an IPv6 host needs brackets); the membership was not \
             changed",
        ));
    }
    Ok(())
}

const fn is_cancelled(why: ChangeRefusal, change: &Change) -> bool {
    matches!((why, change), (ChangeRefusal::NoMember, Change::Add { .. } | Change::Learn { .. }))
}

fn refusal_fault(why: ChangeRefusal, change: &Change) -> Fault {
    let (node, address) = match change {
        Change::Add { node, address } | Change::Learn { node, address } | Change::Update { node, address } => {
            (node, &**address)
        }
        Change::Remove { node } => (node, ""),
    };
    match why {
        _ if is_cancelled(why, change) => {
            CHANGING.fault(format!("cluster.remove has cancelled the addition of {node}; it was not added"))
        }
        ChangeRefusal::Member => {
            let what = if matches!(change, Change::Learn { .. }) { "member or a learner" } else { "member" };
            MEMBER.fault(format!("{node} is already a {what}; the membership was not changed"))
        }
        ChangeRefusal::AddressTaken => MEMBER.fault(format!(
            "another member has the address {address}; the membership was not changed; cluster.members() lists the \
             members"
        )),
        ChangeRefusal::NoMember => NO_MEMBER.fault(format!(
            "{node} is not a member of the cluster; the membership was not changed; cluster.members() lists the \
             members"
        )),
        ChangeRefusal::Last => {
            MEMBER_COUNT.fault(format!("cannot remove {node}: it is the only member; the membership was not changed"))
        }
        ChangeRefusal::NoMajority => MEMBER_COUNT.fault(format!(
            "without {node}, the members that are up and intact would be no majority; the membership was not changed; \
             first start or remove the members that are down"
        )),
        ChangeRefusal::Full => MEMBER_COUNT.fault(format!(
            "a cluster may have at most {MAX_MEMBERS} members; {node} was not added; remove another first"
        )),
        ChangeRefusal::Busy => CHANGING.fault(
            "another membership change is in progress, or the leader was only just elected; this change was not \
             started; retry shortly, or cancel a pending addition by removing that node",
        ),
        ChangeRefusal::Silent => NEWCOMER_SILENT.fault(format!(
            "the leader cannot reach {node} at {address}; the membership was not changed; start it there with --join, \
             and retry"
        )),
    }
}

method! {
    /// Lists the cluster's members according to the replicated log. Returns members (an array of structs of node and
    /// address), learners (the same for non-voting members) and changing (boolean: the last membership change is not
    /// committed yet).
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
    /// Its address, `HOST:PORT`.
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
            let (changing, freshness) = (log.durable().is_changing(), options.freshness(strong));
            Ok(MembersAnswer { members, learners, changing, freshness })
        })
    }
}

method! {
    /// Returns this node's view of the leader election: leader (absent if unknown), epoch, eligible (boolean), `hears`
    /// (an array of reachable nodes), state; the progress of its replicated log; and kv (limits and used, as in
    /// kv.limits). In textbook mode (see bully.mode) also textbook (true), coordinator (absent during an election) and
    /// messages (election, ok and won: how many this node sent in the last election).
    public "bully.status" as Leader() -> StrongStatus
}

impl Method for Leader {
    type Node = NodeInfo;

    fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<StrongStatus>, Fault> {
        Ok(Plan::Look(Box::new(|host| log_of(Some(host)).map(StrongStatus::of))))
    }
}

method! {
    /// Starts an election at this node, even if a coordinator is alive. With timeout true, fires the node's pending
    /// election timeout instead (see bully.mode). Returns the same as bully.status.
    lab admin "bully.elect" as Elect(timeout: Option<bool>) -> StrongStatus
}

impl Method for Elect {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<StrongStatus>, Fault> {
        Ok(Plan::act(node_info.id, move |host, out| match host.strong_mut() {
            Some(strong) => {
                if self.timeout == Some(true) {
                    strong.bully.fire_timeout(out);
                    strong.settle(out);
                } else {
                    strong.elect(out);
                }
                Ok(StrongStatus::of(strong))
            }
            None => Err(UNAVAILABLE.fault("this node does not run leader election")),
        }))
    }
}

method! {
    /// Switches the lab's leader election to "textbook" (the highest running ID wins) or "default". The other nodes
    /// follow, also after a restart; the mode is not stored on disk. For hold_ms (at most 60000; 0 ends it), this
    /// node's election timeouts wait for bully.elect, and it detects only the failures of the nodes in suspects.
    /// Returns the same as bully.status.
    lab admin "bully.mode" as Mode(mode: String, hold_ms: Option<u32>, suspects: Option<Vec<NodeId>>) -> StrongStatus
}

impl Method for Mode {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<StrongStatus>, Fault> {
        let is_textbook = match self.mode.as_str() {
            "textbook" => true,
            "default" => false,
            _ => return Err(BAD_OPTION.fault("the mode must be 'textbook' or 'default'; nothing was changed")),
        };
        if self.hold_ms > Some(60_000) {
            return Err(BAD_OPTION.fault("hold_ms must be at most 60000; nothing was changed"));
        }
        Ok(Plan::act(node_info.id, move |host, out| {
            if let (Some(hold_ms), Some(strong)) = (self.hold_ms, host.strong_mut()) {
                strong.bully.hold_timeouts(u64::from(hold_ms) / TICK_MS, self.suspects.unwrap_or_default());
            }
            host.set_textbook(is_textbook, out);
            log_of(Some(host)).map(StrongStatus::of)
        }))
    }
}

method! {
    /// Reads one chunk of a backup; 'synod backup' assembles the chunks into a file. Returns rows (base64: the keys,
    /// files, board, locks and request IDs at one revision), epoch and `counter` (that revision), generation (of the
    /// cluster) and next (base64, absent in the last chunk). A call without from starts a backup that includes every
    /// acknowledged write. For the next chunk, pass next as from to the same node. A node keeps the state of one
    /// backup, for a minute after each call and at most an hour.
    admin "cluster.backup" as Backup(from: Option<Bytes>) -> BackupChunk
}

impl Method for Backup {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<BackupChunk>, Fault> {
        let node_info = *node_info;
        if let Some(from) = self.from {
            return Ok(Plan::act(node_info.id, move |host, _| backup_chunk(host, Some(&from.0))));
        }
        let begin = move |_: &Replica| Ok(Plan::act(node_info.id, |host, _| backup_chunk(host, None)));
        Ok(after_read(node_info, ClientRequest::Read, deadline(None)?, "nothing was read", begin))
    }
}

fn backup_chunk(host: &mut Host, from: Option<&[u8]>) -> Result<BackupChunk, Fault> {
    let generation = host.generation();
    let strong = host.strong_mut().ok_or_else(|| UNAVAILABLE.fault("this node has no replicated log"))?;
    let chunk = strong.chunk(from).ok_or_else(|| {
        NOT_FOUND.fault(
            "this node has discarded that backup: another backup started, the node restarted, no chunk was requested \
             for a minute, or it took over an hour; start the backup again",
        )
    })?;
    Ok(BackupChunk { generation, ..chunk })
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A refusal that states who the members are must be confirmed, because the leader may have been replaced.
fn needs_confirmation(why: ChangeRefusal) -> bool {
    mutant!(RefusalUnconfirmed => return false);
    !matches!(why, ChangeRefusal::Busy | ChangeRefusal::Silent | ChangeRefusal::NoMajority)
}
