//! Client methods for Paxos instances.

use std::ops::Bound;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

use super::message::Known;
use super::{Outcome, Paxos, Proposal};
use crate::ask::{Ask, Done};
use crate::durable::InstanceState;
use crate::faults::{BAD_OPTION, FULL, NO_MEMBER, NOT_A_LAB, PREEMPTED, RESTARTED, START_NODES, UNAVAILABLE, UNKNOWN};
use crate::method::limits::Checker;
use crate::method::{
    AnswerOptions, Caller, Method, NodeInfo, Options, Plan, deadline, disk_full, method, methods, ticks,
};
use crate::service::kv::{Page, page};
use crate::service::limits::Limits;
use crate::types::{Ballot, Instance, NodeId, Value};
use crate::values::{check_size, shown};

const MAX_IMPATIENT: u32 = 1000;

methods! {
    /// The methods of single decisions.
    DecisionMethods for NodeInfo: Propose, AskDecided, ListDecisions
}

method! {
    /// Proposes a value of any type but nil, and waits until a value is chosen. Returns instance, value (the chosen
    /// one), outcome ('yours' or 'another's'), ballot, attempts (int) and message. Options: deadline_ms (int, default
    /// 5000, at most 60000), i8 (boolean: false for a response without i8). Faults: 100 and 101 (not written), 102
    /// (outcome unknown), see synod.faults().
    writes(Instance instance) "propose" as Propose(value: Value, instance: Option<Instance>; options: ProposeOptions) -> Proposed
}

/// The last argument of `propose`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProposeOptions {
    /// How long to try.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// In a lab: how many rejections to answer with a new ballot at once, without a pause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impatient: Option<u32>,
    /// In a lab: how long a ballot may take before it is given up, so that a held message does not end it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ballot_ms: Option<u32>,
    /// Whether the value in the answer may hold `<i8>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub i8: Option<bool>,
}

impl Options for ProposeOptions {
    fn i8(&self) -> Option<bool> {
        self.i8
    }
}

/// The result of `propose`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposed {
    /// Where it was decided.
    pub instance: Instance,
    /// The chosen value.
    pub value: Value,
    /// Whether that is the caller's.
    pub outcome: Whose,
    /// The ballot in which the node learned it.
    pub ballot: Ballot,
    /// How many ballots the node tried for the call.
    pub attempts: u32,
    /// A sentence for people.
    pub message: String,
}

/// Whose value was chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Whose {
    /// The value the caller asked for.
    #[serde(rename = "yours")]
    Yours,
    /// Another one.
    #[serde(rename = "another's")]
    Anothers,
}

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
        let ask = Ask::Propose(Proposal { instance: instance.clone(), value: value.clone(), impatient, ballot_ticks });
        let then = move |done: Done| Plan::Answer(proposed(me, instance, &value, done.chosen()));
        Ok(Plan::ask(ask, deadline_ticks, then))
    }
}

/// What a proposer tells its client of the chosen value, in the words of the course.
#[must_use]
pub fn committed(value: &str) -> String {
    format!("Value '{value}' has been updated and committed.")
}

/// The fault of a node that holds no single values and registers.
pub(crate) fn no_acceptor(me: NodeId, outcome: &str) -> Fault {
    NO_MEMBER.fault(format!(
        "{me} is not a member, or it joined after bootstrap and a current or initial member is not upgraded yet; \
         {outcome}; call a node that status() lists under 'founders', or see 'synod help upgrading'"
    ))
}

fn proposed(me: NodeId, instance: Instance, wanted: &Value, outcome: Outcome) -> Result<Proposed, Fault> {
    let wanted = shown(wanted);
    let silent = |nodes: &[NodeId]| {
        let names: Vec<String> = nodes.iter().map(ToString::to_string).collect();
        if names.is_empty() {
            "too few nodes responded".to_owned()
        } else {
            format!("no response from {}", names.join(", "))
        }
    };
    match outcome {
        Outcome::Chosen { ballot, value, yours, attempts } => {
            let outcome = if yours { Whose::Yours } else { Whose::Anothers };
            let message = committed(&shown(&value));
            Ok(Proposed { instance, value, outcome, ballot, attempts, message })
        }
        Outcome::Preempted { ballot, attempts } => Err(PREEMPTED.fault(format!(
            "not chosen: {me} was pre-empted by higher ballots in {attempts} attempts, last by {ballot}; your value \
             '{wanted}' was not written; try again"
        ))),
        Outcome::Unavailable { silent: nodes, attempts } => Err(UNAVAILABLE.fault(format!(
            "unavailable: {me} reached no majority in {attempts} attempts, {}; your value '{wanted}' was not \
             written; {START_NODES}, or try again",
            silent(&nodes)
        ))),
        Outcome::Unknown { ballot, silent: nodes, attempts } => Err(UNKNOWN.fault(format!(
            "outcome unknown: {me} sent your value '{wanted}' in ballot {ballot}, but reached no majority in \
             {attempts} attempts, {}; it may still be chosen; call decided('{instance}'), or propose again",
            silent(&nodes)
        ))),
        Outcome::Restarted => Err(RESTARTED
            .fault(format!("{me} was restarted while proposing '{wanted}'; the outcome is unknown; propose again"))),
        Outcome::NoRoom => Err(disk_full(me, &format!("your value '{wanted}' was not written"))),
        Outcome::NoMember => Err(no_acceptor(me, &format!("your value '{wanted}' was not written"))),
        Outcome::Full => Err(FULL.fault(format!(
            "{me} has reached its instance limit; your value '{wanted}' was not written; use an existing instance; \
             an administrator can raise the limit: kv.set_limits({{instances: ...}})"
        ))),
    }
}

method! {
    /// Returns the chosen value, if this node has learned it: decided (boolean) and, when true, value and ballot.
    /// Options: i8 (boolean: false for a response without i8).
    reads(Instance instance) "decided" as AskDecided(instance: Option<Instance>; options: AnswerOptions) -> Decided
}

/// The result of `decided`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decided {
    /// Whether the node knows of a decision.
    pub decided: bool,
    /// The chosen value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// The ballot in which the node learned it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ballot: Option<Ballot>,
}

impl Decided {
    fn of(known: Option<InstanceState>) -> Self {
        let (ballot, value) = known.and_then(|known| known.decided).unzip();
        Self { decided: value.is_some(), value, ballot }
    }
}

/// The result of a read, unless the archive has failed.
fn if_read<T>(result: T, paxos: &Paxos) -> Result<T, Fault> {
    let failed = || UNAVAILABLE.fault("this node cannot read its archive and is stopping; call another node");
    if paxos.has_read_failed() { Err(failed()) } else { Ok(result) }
}

impl Method for AskDecided {
    type Node = NodeInfo;

    fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<Decided>, Fault> {
        let instance = self.instance.unwrap_or_default();
        let asked = instance.clone();
        Ok(Plan::Act {
            act: Box::new(move |host, out| Ok(Decided::of(host.tell(&instance, out)))),
            // What is on the disk can be told all the same.
            disk_full_result: Box::new(Plan::Look(Box::new(move |host| {
                if_read(Decided::of(host.paxos().state(&asked)), host.paxos())
            }))),
        })
    }
}

method! {
    /// Lists the decided instances with a prefix that this node has learned, in name order. Returns entries (an array of
    /// structs of instance, value and ballot) and more (boolean: pass the last instance as after for the next page). A
    /// page has at most 1000 entries and about 2 MiB. Options: after (string: start after this name), limit (int: the
    /// most entries), i8 (boolean: false for a response without i8, even in values).
    lists(Instance prefix) "decisions" as ListDecisions(prefix: String; options: DecisionOptions) -> ListedDecisions
}

/// The last argument of `decisions`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DecisionOptions {
    /// The cursor: the page starts after this name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// The most entries in the page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// Whether the values in the response may contain `<i8>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub i8: Option<bool>,
}

impl Options for DecisionOptions {
    fn check(&self, checker: Checker) -> Result<(), Fault> {
        checker.strings(&[("after", &self.after)])
    }

    fn i8(&self) -> Option<bool> {
        self.i8
    }
}

/// The result of `decisions`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedDecisions {
    /// The decisions, in name order.
    pub entries: Vec<DecisionRow>,
    /// Whether more decisions with the prefix follow.
    pub more: bool,
}

/// A decided instance in a list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DecisionRow {
    /// The name of the instance.
    pub instance: Instance,
    /// The chosen value.
    pub value: Value,
    /// The ballot in which the node learned it.
    pub ballot: Ballot,
}

impl ListedDecisions {
    fn of(paxos: &Paxos, prefix: &str, options: &DecisionOptions) -> Self {
        let after = options.after.as_deref().filter(|after| *after >= prefix);
        let rows = paxos
            .decisions_from(after.map_or(Bound::Included(prefix), Bound::Excluded))
            .take_while(|known| known.instance.as_str().starts_with(prefix))
            .map(|Known { instance, ballot, value }| DecisionRow { instance, value, ballot });
        let limit = options.limit.map_or(Limits::PAGE, |limit| limit as usize).min(Limits::PAGE);
        let Page { entries, more } = page(rows, |row| row.instance.as_str().len() + row.value.as_str().len(), limit);
        Self { entries, more }
    }
}

impl Method for ListDecisions {
    type Node = NodeInfo;

    fn start(self, _: &NodeInfo, _: &Caller<'_>) -> Result<Plan<ListedDecisions>, Fault> {
        let Self { prefix, options } = self;
        let list = move |paxos: &Paxos| ListedDecisions::of(paxos, &prefix, &options);
        let list_saved = list.clone();
        Ok(Plan::Act {
            act: Box::new(move |host, out| {
                let listed = list(host.paxos());
                for row in &listed.entries {
                    host.tell(&row.instance, out);
                }
                Ok(listed)
            }),
            // After a failed save the node holds only what is on its disk.
            disk_full_result: Box::new(Plan::Look(Box::new(move |host| {
                if_read(list_saved(host.paxos()), host.paxos())
            }))),
        })
    }
}
