//! The quorum registers.

use synod_api::faults::{
    APART, BAD_OPTION, FULL, HALF_WRITTEN, NOT_FOUND, RESTARTED, START_NODES, TOO_LARGE, UNAVAILABLE,
};
use synod_api::register::{Quorum, Read, ReadAnswer, RegisterOptions, SetQuorum, Write, Written};
use synod_api::types::{NodeId, Value};
use synod_api::values::check_size;
use synod_protocol::host::Host;
use synod_protocol::register::{Ask, Done, Failure, InvalidQuorumSizes, MAX_NAME_BYTES, QuorumSizes, Register};
use synod_xmlrpc::Fault;

use super::paxos::no_acceptor;
use super::plan::{Caller, Method, NodeInfo, Plan, deadline, disk_full};

impl Method for Read {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<ReadAnswer>, Fault> {
        ask(node_info, self.name, None, &self.options, |done| {
            let Done::Read(held) = done else { return None };
            let (timestamp, found) = (held.as_ref().map(|held| held.timestamp), held.is_some());
            Some(ReadAnswer { found, timestamp, value: held.map(|held| held.value) })
        })
    }
}

impl Method for Write {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Written>, Fault> {
        check_size(&self.value, "it was not written")?;
        ask(node_info, self.name, Some(self.value), &self.options, |done| match done {
            Done::Written(timestamp) => Some(Written { timestamp }),
            Done::Read(_) => None,
        })
    }
}

fn ask<A: 'static>(
    node_info: &NodeInfo,
    name: String,
    value: Option<Value>,
    options: &RegisterOptions,
    answer: fn(Done) -> Option<A>,
) -> Result<Plan<A>, Fault> {
    let (me, deadline_ticks) = (node_info.id, deadline(options.deadline_ms)?);
    if name.len() > MAX_NAME_BYTES {
        let text = format!("the name has {} bytes; the limit is {MAX_NAME_BYTES}; nothing was done", name.len());
        return Err(TOO_LARGE.fault(text));
    }
    let ask = Ask { name: name.clone(), value }.into();
    Ok(Plan::ask_protocol::<Register>(node_info, ask, deadline_ticks, move |done| {
        let done = done.unwrap_or(Err(Failure::Restarted));
        let answered = done.and_then(|done| answer(done).ok_or(Failure::Restarted));
        answered.map_err(|failure| to_fault(me, &name, &failure))
    }))
}

impl Method for SetQuorum {
    type Node = NodeInfo;

    fn start(self, node_info: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Quorum>, Fault> {
        let (me, lab) = (node_info.id, node_info.lab);
        Ok(Plan::act(me, move |host, _| quorum(host, self.sizes, lab)))
    }
}

fn quorum(host: &mut Host, sizes: Option<(u32, u32)>, lab: bool) -> Result<Quorum, Fault> {
    let nodes = host.acceptors().members.len();
    let register = host.protocol_mut::<Register>().ok_or_else(|| NOT_FOUND.fault("this node has no registers"))?;
    if let Some((read, write)) = sizes {
        let sizes = QuorumSizes { read: read as usize, write: write as usize };
        register.set_sizes(sizes, lab).map_err(|error| {
            let kind = if matches!(error, InvalidQuorumSizes::Apart { .. }) { APART } else { BAD_OPTION };
            kind.fault(format!("{error}; nothing was changed"))
        })?;
    }
    let QuorumSizes { read, write } = register.sizes();
    let intersect = read + write > nodes && 2 * write > nodes;
    Ok(Quorum { read: read as u64, write: write as u64, nodes: nodes as u64, intersect })
}

fn to_fault(me: NodeId, name: &str, failure: &Failure) -> Fault {
    let names = |nodes: &[NodeId]| {
        let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        if names.is_empty() { "no node".to_owned() } else { names.join(", ") }
    };
    let name = name.escape_debug();
    match failure {
        Failure::NoMember => no_acceptor(me, "nothing was done"),
        Failure::Unavailable { heard, needed } => UNAVAILABLE.fault(format!(
            "unavailable: {me} needs a quorum of {needed} for register '{name}', but only reached {}; nothing was \
             written; {START_NODES}, or try again",
            names(heard)
        )),
        Failure::Unknown { timestamp, stored, needed } => HALF_WRITTEN.fault(format!(
            "outcome unknown: {me} sent the value of register '{name}' with timestamp {timestamp}, but only {} \
             acknowledged it, and the quorum is {needed}; reads may or may not return it; read, or write again",
            names(stored)
        )),
        Failure::Full => FULL.fault(format!(
            "{me} has reached its register limit, or the timestamps of '{name}' are exhausted; nothing was written; \
             'synod doctor' shows the limit; reuse a register, or store the value as a key"
        )),
        Failure::NoRoom => disk_full(me, "nothing was written"),
        Failure::Restarted => {
            RESTARTED.fault(format!("{me} was restarted during the request for register '{name}'; outcome unknown"))
        }
    }
}
