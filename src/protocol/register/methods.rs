//! The methods of the quorum registers.

use serde::{Deserialize, Deserializer, Serialize};
use synod_xmlrpc::Fault;

use super::{Ask, Done, Failure, InvalidQuorumSizes, MAX_NAME_BYTES, QuorumSizes, Register, Timestamp};
use crate::ask;
use crate::faults::{APART, BAD_OPTION, FULL, HALF_WRITTEN, NOT_FOUND, RESTARTED, START_NODES, TOO_LARGE, UNAVAILABLE};
use crate::host::Host;
use crate::method::{
    Caller, Definition, Method, NodeInfo, Options, Parameter, Plan, Role, deadline, disk_full, method, methods,
};
use crate::paxos::methods::no_acceptor;
use crate::registry::methods::Callable;
use crate::types::{NodeId, Value};
use crate::values::check_size;

methods! {
    /// The methods of the quorum registers.
    RegisterMethods for NodeInfo: Read, Write, SetQuorum
}

impl Callable for Register {
    type Methods = RegisterMethods;
}

/// The last argument of `register.read` and `register.write`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RegisterOptions {
    /// The request's deadline, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// Whether the value in the response may contain `<i8>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub i8: Option<bool>,
}

impl Options for RegisterOptions {
    fn i8(&self) -> Option<bool> {
        self.i8
    }
}

method! {
    /// Reads a quorum register. Returns found (boolean) and, if it was written, value and timestamp ('counter.node').
    /// Options: deadline_ms (int, default 5000), i8 (boolean: false for a response without i8). Fault 100: no quorum
    /// responded.
    reads(Register name) "register.read" as Read(name: String; options: RegisterOptions) -> ReadAnswer
}

/// The result of `register.read`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadAnswer {
    /// Whether the register was ever written.
    pub found: bool,
    /// The value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// The value's logical timestamp.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Timestamp>,
}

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

method! {
    /// Writes a quorum register: any value but nil, under any name of at most 512 bytes. Returns timestamp
    /// ('counter.node'). Options: deadline_ms (int, default 5000). Faults: 100 (not written), 130 (outcome unknown:
    /// reads may return the value).
    writes(Register name) "register.write" as Write(name: String, value: Value; options: RegisterOptions) -> Written
}

/// The result of `register.write`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The value's logical timestamp.
    pub timestamp: Timestamp,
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
    let then = move |done: ask::ClientResult| {
        let done = done.of::<Register>().unwrap_or(Err(Failure::Restarted));
        let answered = done.and_then(|done| answer(done).ok_or(Failure::Restarted));
        Plan::Answer(answered.map_err(|failure| to_fault(me, &name, &failure)))
    };
    Ok(Plan::ask(ask, deadline_ticks, then))
}

/// Returns this node's read and write quorum sizes; given two numbers, sets them until the node restarts. In production
/// both must be at least a majority; a lab node accepts any size. Returns read, write, nodes and intersect (boolean: no
/// read misses a write, if all nodes use these sizes).
#[derive(Debug)]
#[doc(hidden)]
pub struct SetQuorum {
    sizes: Option<(u32, u32)>,
}

/// Implemented by hand, because the parameters may only be omitted together.
impl Definition for SetQuorum {
    const NAME: &'static str = "register.quorum";
    const HELP: &'static str = "Returns this node's read and write quorum sizes; given two numbers, sets them until \
                                the node restarts or the membership changes. On a production node both must be at \
                                least a majority; a lab node accepts any size. Returns read, write, nodes and \
                                intersect (boolean: no read misses a write, if all nodes use these sizes).";
    const ROLE: Role = Role::Admin;
    const LAB: bool = false;
    const IS_AUDITED: bool = true;
    const PARAMETERS: &'static [Parameter] =
        &[Parameter { name: "read, write", places: 2, types: &["int"], is_optional: true }];
    const RETURNS: &'static str = "struct";
    type Answer = Quorum;

    fn read<'de, D: Deserializer<'de>>(parameters: D) -> Result<Self, D::Error> {
        let (read, write): (Option<u32>, Option<u32>) = Deserialize::deserialize(parameters)?;
        if read.is_some() != write.is_some() {
            return Err(serde::de::Error::custom("expected both quorum sizes (read and write) or neither"));
        }
        Ok(Self { sizes: read.zip(write) })
    }
}

/// The result of `register.quorum`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    /// The read quorum size.
    pub read: u64,
    /// The write quorum size.
    pub write: u64,
    /// The number of acceptors.
    pub nodes: u64,
    /// Whether every write quorum intersects every read quorum and every other write quorum.
    pub intersect: bool,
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
            "{me} has reached its register limit, or the timestamps of '{name}' are exhausted; nothing was written"
        )),
        Failure::NoRoom => disk_full(me, "nothing was written"),
        Failure::Restarted => {
            RESTARTED.fault(format!("{me} was restarted during the request for register '{name}'; outcome unknown"))
        }
    }
}
