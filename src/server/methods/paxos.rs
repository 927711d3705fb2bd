//! Proposals, reads and retirement of Paxos instances.

use std::ops::Bound;
use std::time::Duration;

use synod_api::calls::{Consistency, Wrote};
use synod_api::faults::{
    BAD_OPTION, FULL, NO_MEMBER, NOT_A_LAB, PREEMPTED, RESTARTED, RETIRED, START_NODES, UNAVAILABLE, UNKNOWN,
};
use synod_api::method::MAX_DEADLINE;
use synod_api::paxos::{
    AskDecided, Decided, DecidedOptions, DecisionOptions, DecisionRow, ListDecisions, ListedDecisions, Propose,
    ProposeOptions, Proposed, Retire, Whose, committed,
};
use synod_api::types::{Ballot, Instance, NodeId, Value};
use synod_api::values::{check_size, shown};
use synod_protocol::ask::{ClientRequest, ClientResult};
use synod_protocol::durable::InstanceState;
use synod_protocol::host::Host;
use synod_protocol::paxos::{Outcome, Paxos, Proposal};
use synod_protocol::recovery::state::Part;
use synod_protocol::service::command::Action;
use synod_protocol::service::kv::{Page, page};
use synod_protocol::service::limits::Limits;
use synod_protocol::service::reply::Reply;
use synod_xmlrpc::Fault;

use super::cluster::check_membership_is_settled;
use super::plan::{Caller, Method, NodeInfo, Plan, Topic, deadline, disk_full, ticks};
use super::writes::write;

const MAX_IMPATIENT: u32 = 1000;

impl Method for Propose {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Proposed>, Fault> {
        let Self { value, instance, options: ProposeOptions { deadline_ms, impatient, ballot_ms, .. } } = self;
        let (me, instance, impatient) = (node_info.id, instance.unwrap_or_default(), impatient.unwrap_or(0));
        check_size(&value, "it was not written")?;
        let deadline_ticks = deadline(deadline_ms)?;
        if impatient > MAX_IMPATIENT {
            return Err(BAD_OPTION.fault(format!("impatient exceeds {MAX_IMPATIENT}; the value was not written")));
        }
        if (impatient > 0 || ballot_ms.is_some()) && !node_info.lab {
            return Err(NOT_A_LAB.fault("impatient and ballot_ms are for lab nodes; the value was not written"));
        }
        let ballot_ticks = ballot_ms.map(|ms| ticks(Duration::from_millis(ms.into())));
        let ask = ClientRequest::Propose(Proposal {
            instance: instance.clone(),
            value: value.clone(),
            impatient,
            ballot_ticks,
        });
        let then = move |done: ClientResult| Plan::Answer(propose_result(me, instance, &value, done.chosen()));
        Ok(Plan::ask(ask, deadline_ticks, then))
    }
}

/// The fault of a node that is not an acceptor for instances and registers.
pub(super) fn no_acceptor(me: NodeId, outcome: &str) -> Fault {
    NO_MEMBER.fault(format!(
        "{me} is not a member as far as it knows, or it joined after bootstrap and the handoff from the initial \
         members is pending; {outcome}; call a node that status() lists under 'founders', or see 'synod help upgrading'"
    ))
}

fn describe_silent(nodes: &[NodeId]) -> String {
    let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    if names.is_empty() {
        "too few nodes responded".to_owned()
    } else {
        format!("no response from {}", names.join(", "))
    }
}

fn retired_fault(instance: &Instance, outcome: &str) -> Fault {
    RETIRED.fault(format!("instance '{instance}' is retired: its value is deleted; {outcome}; use another name"))
}

fn propose_result(me: NodeId, instance: Instance, wanted: &Value, outcome: Outcome) -> Result<Proposed, Fault> {
    // The message refers only to this call, because an earlier call with an unknown outcome may still succeed.
    let unwritten = || format!("your value '{}' was not written by this call", shown(wanted));
    let full = |limit: &str, member: &str| {
        FULL.fault(format!(
            "{me} has reached its {limit}; {}; use an existing instance; an administrator can retire a prefix, or \
             raise the limit: kv.set_limits({{{member}: ...}})",
            unwritten()
        ))
    };
    match outcome {
        Outcome::Chosen { ballot, value, yours, attempts } => {
            let outcome = if yours { Whose::Yours } else { Whose::Anothers };
            let message = committed(&shown(&value));
            Ok(Proposed { instance, value, outcome, ballot, attempts, message })
        }
        Outcome::Preempted { ballot, attempts } => Err(PREEMPTED.fault(format!(
            "not chosen: {me} was pre-empted by higher ballots in {attempts} attempts, last by {ballot}; {}; try again",
            unwritten()
        ))),
        Outcome::Unavailable { attempts: 0, .. } => Err(UNAVAILABLE.fault(format!(
            "unavailable: {me} started no ballot, because it is recovering or busy with other proposals; {}; call \
             another node, or try again with a longer deadline_ms",
            unwritten()
        ))),
        Outcome::Unavailable { silent: nodes, attempts } => Err(UNAVAILABLE.fault(format!(
            "unavailable: {me} reached no majority in {attempts} attempts, {}; {}; {START_NODES}, or try again",
            describe_silent(&nodes),
            unwritten()
        ))),
        Outcome::Unknown { ballot, silent: nodes, attempts } => Err(UNKNOWN.fault(format!(
            "outcome unknown: your value '{}' was sent in ballot {ballot}, but {me} reached no majority in {attempts} \
             attempts, {}; it may still be chosen; propose again until a call returns the chosen value",
            shown(wanted),
            describe_silent(&nodes)
        ))),
        // `Undecided` is an outcome of reads only, and cannot occur for a proposal.
        Outcome::Restarted | Outcome::Undecided => Err(RESTARTED.fault(format!(
            "{me} was restarted while proposing '{}'; the outcome is unknown; propose again",
            shown(wanted)
        ))),
        Outcome::NoRoom => Err(disk_full(me, &unwritten())),
        Outcome::NoMember => Err(no_acceptor(me, &unwritten())),
        Outcome::Full => Err(full("instance limit", "instances")),
        Outcome::OverByteLimit => Err(full("limit on the bytes of instances", "instance_bytes")),
        Outcome::Retired => Err(retired_fault(&instance, &unwritten())),
    }
}

fn decided(learned: Option<(Ballot, Value)>) -> Decided {
    let (ballot, value) = learned.unzip();
    Decided { decided: value.is_some(), value, ballot }
}

fn decided_locally(state: Option<InstanceState>, instance: &Instance, host: &Host) -> Result<Decided, Fault> {
    match state.and_then(|state| state.decided) {
        _ if host.paxos().is_retired(instance) => Err(retired_fault(instance, NOTHING_READ)),
        None => check_learns(host).map(|()| decided(None)),
        learned => Ok(decided(learned)),
    }
}

const NOTHING_READ: &str = "nothing was read";

/// Fails unless this node is an acceptor with intact state. Other nodes do not learn every value, so they must not
/// report an instance as undecided.
fn check_learns(host: &Host) -> Result<(), Fault> {
    // An empty lab node is exempt, so that a new lab responds while its other nodes are still starting.
    if host.recovery().is_lost(Part::Single) && !(host.is_lab() && host.recovery().is_blank()) {
        return Err(
            UNAVAILABLE.fault(format!("unavailable: {} is recovering; {NOTHING_READ}; call another node", host.id()))
        );
    }
    check_membership_is_settled(host, NOTHING_READ)?;
    if host.may_decide() && !host.decides() {
        let me = host.id();
        return Err(UNAVAILABLE.fault(format!("unavailable: {me} is not an acceptor yet; {NOTHING_READ}; retry")));
    }
    let is_removed = host.strong().is_some_and(|strong| !strong.is_member() && strong.acceptors_track_members());
    if host.decides() && !is_removed { Ok(()) } else { Err(no_acceptor(host.id(), NOTHING_READ)) }
}

/// Reads from a majority. If no value is chosen, it waits until this node learns one, and reads again.
fn read_linearizably(me: NodeId, instance: Instance, wait_ticks: u64, deadline_ticks: u64) -> Plan<Decided> {
    Plan::ask(ClientRequest::ReadInstance(instance.clone()), deadline_ticks, move |done| {
        Plan::Answer(match done.chosen() {
            Outcome::Undecided if wait_ticks > 0 => {
                return Plan::watch(Topic::Instance(instance.clone()), wait_ticks, move |host, is_last| {
                    let is_final = host.paxos().is_retired(&instance) || host.paxos().is_learned(&instance);
                    (is_final || is_last).then(|| read_linearizably(me, instance.clone(), 0, deadline_ticks))
                });
            }
            Outcome::Undecided => Ok(decided(None)),
            Outcome::Chosen { ballot, value, .. } => Ok(decided(Some((ballot, value)))),
            Outcome::Retired => Err(retired_fault(&instance, NOTHING_READ)),
            Outcome::NoMember => Err(no_acceptor(me, NOTHING_READ)),
            Outcome::NoRoom => Err(disk_full(me, NOTHING_READ)),
            _ => Err(UNAVAILABLE
                .fault(format!("unavailable: {me} reached no majority; {NOTHING_READ}; {START_NODES}, or try again"))),
        })
    })
}

/// Returns `result`, or a fault if a read of the archive has failed.
fn check_read<T>(result: T, paxos: &Paxos) -> Result<T, Fault> {
    let failed = || UNAVAILABLE.fault("this node cannot read its archive and is stopping; call another node");
    if paxos.has_read_failed() { Err(failed()) } else { Ok(result) }
}

impl Method for AskDecided {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Decided>, Fault> {
        let (instance, DecidedOptions { read, wait_ms, deadline_ms, .. }) =
            (self.instance.unwrap_or_default(), self.options);
        let (wait, deadline_ticks) = (Duration::from_millis(wait_ms.unwrap_or(0).into()), deadline(deadline_ms)?);
        if wait > MAX_DEADLINE || wait_ms.is_some() && read == Some(Consistency::Local) {
            return Err(
                BAD_OPTION.fault("wait_ms must be at most 60000, and excludes read = 'local'; nothing was read")
            );
        }
        if wait_ms.is_some() || read == Some(Consistency::Linearizable) {
            return Ok(read_linearizably(node_info.id, instance, ticks(wait), deadline_ticks));
        }
        if read == Some(Consistency::Local) || node_info.lab {
            return Ok(read_locally(instance));
        }
        Ok(confirm_unless_learned(node_info.id, instance, deadline_ticks))
    }
}

/// Returns what this node has learned.
fn read_locally(instance: Instance) -> Plan<Decided> {
    let asked = instance.clone();
    Plan::Act {
        act: Box::new(move |host, out| decided_locally(host.report_instance(&instance, out), &instance, host)),
        // Decisions that are already on disk can still be returned.
        disk_full_result: Box::new(Plan::Look(Box::new(move |host| {
            check_read(decided_locally(host.paxos().state(&asked), &asked, host)?, host.paxos())
        }))),
    }
}

/// A learned value never changes, so only "not decided" needs a majority.
fn confirm_unless_learned(me: NodeId, instance: Instance, deadline_ticks: u64) -> Plan<Decided> {
    // A watch of zero ticks, which checks the state once.
    Plan::watch(Topic::Instance(instance.clone()), 0, move |host, _| {
        let is_final = host.paxos().is_retired(&instance) || host.paxos().is_learned(&instance);
        Some(match check_learns(host) {
            _ if is_final => read_locally(instance.clone()),
            Ok(()) => read_linearizably(me, instance.clone(), 0, deadline_ticks),
            Err(fault) => Plan::Answer(Err(fault)),
        })
    })
}

fn list_decisions(paxos: &Paxos, prefix: &str, options: &DecisionOptions) -> ListedDecisions {
    let after = options.after.as_deref().filter(|after| *after >= prefix);
    let rows = paxos
        .decisions_from(after.map_or(Bound::Included(prefix), Bound::Excluded))
        .take_while(|known| known.instance.as_str().starts_with(prefix))
        .map(|known| DecisionRow { instance: known.instance, value: known.value, ballot: known.ballot });
    let limit = options.limit.map_or(Limits::PAGE, |limit| limit as usize).min(Limits::PAGE);
    let Page { entries, more } = page(rows, |row| row.instance.as_str().len() + row.value.as_str().len(), limit);
    ListedDecisions { entries, more }
}

impl Method for ListDecisions {
    type Node = NodeInfo;

    fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<ListedDecisions>, Fault> {
        let Self { prefix, options } = self;
        let list = move |host: &Host| check_learns(host).map(|()| list_decisions(host.paxos(), &prefix, &options));
        let list_saved = list.clone();
        Ok(Plan::Act {
            act: Box::new(move |host, out| {
                let listed = list(host)?;
                for row in &listed.entries {
                    host.report_instance(&row.instance, out);
                }
                Ok(listed)
            }),
            // After a failed save the node holds only what is on its disk.
            disk_full_result: Box::new(Plan::Look(Box::new(move |host| check_read(list_saved(host)?, host.paxos())))),
        })
    }
}

impl Method for Retire {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> {
        let prefix = self.prefix.parse::<Instance>().ok().filter(|_| !Instance::DEFAULT.starts_with(&self.prefix));
        let prefix = prefix.ok_or_else(|| {
            BAD_OPTION.fault(
                "a prefix has 1 to 80 bytes without control characters, and must not cover the instance 'default'; \
                 nothing was retired",
            )
        })?;
        let (me, deadline_ticks) = (node_info.id, deadline(self.options.deadline_ms)?);
        let write = write(&self.options, node_info, caller, Action::Retire { prefix: &self.prefix }, Reply::wrote)?;
        let Plan::Ask { ask, then, .. } = write else { return Ok(write) };
        // Announces the retirement to the acceptors before responding. Followers apply the log entry a little later,
        // and could otherwise still choose a value under the prefix.
        let announce = move |wrote| {
            Plan::ask(ClientRequest::AnnounceRetirement(prefix), deadline_ticks, move |done| {
                Plan::Answer((done.chosen() == Outcome::Retired).then_some(wrote).ok_or_else(|| unconfirmed_fault(me)))
            })
        };
        Ok(Plan::ask(ask, deadline_ticks, move |done| match then(None, done) {
            Plan::Answer(Ok(wrote)) => announce(wrote),
            failed => failed,
        }))
    }
}

fn unconfirmed_fault(me: NodeId) -> Fault {
    UNKNOWN.fault(format!(
        "the retirement is committed and will take effect, but no majority of the acceptors has confirmed it to {me}; \
         to wait for that, repeat the call on a member"
    ))
}
