//! Membership, leadership and backup.

use std::sync::Arc;

use synod_api::calls::Wrote;
use synod_api::cluster::{
    Add, AddOptions, Backup, BackupChunk, Elect, Leader, Member, Members, MembersAnswer, Mode, Promote, Remove,
    StrongStatus, Transfer, Update,
};
use synod_api::faults::{
    BAD_OPTION, CHANGING, MEMBER, MEMBER_COUNT, NEWCOMER_SILENT, NO_MEMBER, NOT_FOUND, UNAVAILABLE, UNKNOWN,
};
use synod_api::types::NodeId;
use synod_protocol::ask::{ClientRequest, ClientResult};
use synod_protocol::host::Host;
use synod_protocol::log::members::{Change, ChangeRefusal, MAX_ADDRESS, MAX_MEMBERS};
use synod_protocol::service::reply::Reply;
use synod_protocol::strong::{Failure, Replica};
use synod_xmlrpc::Fault;

use super::plan::{Caller, Method, NodeInfo, Plan, Topic, deadline, failed};
use super::reads::{after_read, freshness, log_of, read};

/// The default deadline of a membership change, which is long because a new member must copy all state.
const CHANGE_DEADLINE_MS: u32 = 30_000;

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

impl Method for Remove {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        submit(node_info, Change::Remove { node: self.node }, self.options.deadline_ms)
    }
}

impl Method for Update {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        check_address(&self.address)?;
        submit(node_info, Change::Update { node: self.node, address: self.address.into() }, self.options.deadline_ms)
    }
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
            Ok(strong) if strong.is_led_by(node) => Ok(strong.status()),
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
pub(super) fn check_membership_is_settled(host: &Host, nothing: &str) -> Result<(), Fault> {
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

/// Adds a warning about members that could not look for their cluster if they lost their disk.
fn with_warning(wrote: Wrote, alone: &[NodeId]) -> Wrote {
    let Some(node) = alone.first() else { return wrote };
    let warning = format!(
        "the start options of {node} name no other node, so after a disk loss it could not look for its cluster; add \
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

impl Method for Members {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<MembersAnswer>, Fault> {
        read(self.options, node_info, |strong, options| {
            let log = strong.log();
            let member = |(node, address): (&NodeId, &Arc<str>)| Member { node: *node, address: address.to_string() };
            let members = log.membership().addresses().iter().map(member).collect();
            let learners = strong.services().learners().addresses().iter();
            let learners = learners.filter(|(node, _)| !log.members().contains(**node)).map(member).collect();
            let (changing, freshness) = (log.durable().is_changing(), freshness(options, strong));
            Ok(MembersAnswer { members, learners, changing, freshness })
        })
    }
}

impl Method for Leader {
    type Node = NodeInfo;

    fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<StrongStatus>, Fault> {
        Ok(Plan::Look(Box::new(|host| log_of(Some(host)).map(Replica::status))))
    }
}

impl Method for Elect {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<StrongStatus>, Fault> {
        Ok(Plan::act(node_info.id, move |host, out| match host.strong_mut() {
            Some(strong) => {
                if self.timeout == Some(true) {
                    strong.fire_election_timeout(out);
                } else {
                    strong.elect(out);
                }
                Ok(strong.status())
            }
            None => Err(UNAVAILABLE.fault("this node does not run leader election")),
        }))
    }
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
                strong.hold_election_timeouts(hold_ms, self.suspects.unwrap_or_default());
            }
            host.set_textbook(is_textbook, out);
            log_of(Some(host)).map(Replica::status)
        }))
    }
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
    synod_protocol::mutant!(RefusalUnconfirmed => return false);
    !matches!(why, ChangeRefusal::Busy | ChangeRefusal::Silent | ChangeRefusal::NoMajority)
}
