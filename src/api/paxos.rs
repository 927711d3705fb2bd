//! The methods of Paxos instances.

use serde::{Deserialize, Serialize};
use synod_xmlrpc::Fault;

use crate::calls::{Consistency, WriteOptions, Wrote};
use crate::method::limits::Checker;
use crate::method::{Options, method, methods};
use crate::types::{Ballot, Instance, NodeId, Value};

methods! {
    /// The client methods for Paxos instances.
    DecisionMethods: Propose, AskDecided, ListDecisions, Retire
}

method! {
    /// Proposes a value of any type but nil, and waits until a value is chosen. Returns instance, value (the chosen
    /// one), outcome ('yours' or 'another's'), ballot, attempts (int) and message. Options: deadline_ms (int, default
    /// 5000, at most 60000), i8 (boolean: false for a response without i8). Faults: 100 and 101 (not written), 102
    /// (outcome unknown: propose again until a call returns the chosen value), 135 (retired); see synod.faults(). The
    /// outcome is 'yours' for every caller that proposed an equal value, so to claim something, propose a unique value.
    writes(Instance instance) "propose" as Propose(value: Value, instance: Option<Instance>; options: ProposeOptions) -> Proposed
    where uses(Instances), batch(ByName), runs(Quick), result(Whole)
}

/// The last argument of `propose`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProposeOptions {
    /// The deadline of the call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// Lab only: the number of rejections that are retried without a backoff.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impatient: Option<u32>,
    /// Lab only: the timeout of a ballot, so that a held message does not end it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ballot_ms: Option<u32>,
    /// Whether the value in the response may contain `<i8>`.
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
    /// The decided instance.
    pub instance: Instance,
    /// The chosen value.
    pub value: Value,
    /// Whether the chosen value is the caller's.
    pub outcome: Whose,
    /// The ballot in which the node learned it.
    pub ballot: Ballot,
    /// The number of ballots that the node started for the call.
    pub attempts: u32,
    /// A human-readable summary.
    pub message: String,
}

impl Proposed {
    /// Whether `node` adopted another proposer's value, and got it accepted in a ballot of its own. The value need not
    /// have been chosen before: a proposer must adopt it even if only one promise reports it.
    #[must_use]
    pub fn is_adopted_by(&self, node: NodeId) -> bool {
        self.outcome == Whose::Anothers && self.attempts > 0 && self.ballot.node == node && self.ballot.round > 0
    }
}

/// Whose value was chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Whose {
    /// The value that the caller proposed.
    #[serde(rename = "yours")]
    Yours,
    /// A different value.
    #[serde(rename = "another's")]
    Anothers,
}

/// The message that reports a chosen value to a client, in the wording of the course.
#[must_use]
pub fn committed(value: &str) -> String {
    format!("Value '{value}' has been updated and committed.")
}

method! {
    /// Returns the chosen value: decided (boolean) and, when true, value and ballot. False means that a majority has
    /// confirmed that no value was chosen before the call. On a lab node it means only that this node has not learned a
    /// value. A node that is recovering or is not an acceptor fails instead. Options: read ('local': report what this node
    /// has learned; or 'linearizable': always ask a majority), wait_ms
    /// (int, at most 60000: a linearizable read that waits this long for a value), deadline_ms (int), i8 (boolean: false
    /// for a response without i8). A proposal with an unknown outcome may still be chosen after a result of false.
    reads(Instance instance) "decided" as AskDecided(instance: Option<Instance>; options: DecidedOptions) -> Decided
    where uses(Instances), batch(Alone), runs(Waits), result(Whole)
}

/// The last argument of `decided`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct DecidedOptions {
    /// By default a lab node reads locally, and a production node asks a majority unless it has learned the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read: Option<Consistency>,
    /// How long to wait for a value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_ms: Option<u32>,
    /// How long to try to reach a majority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u32>,
    /// Whether the value in the response may contain `<i8>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub i8: Option<bool>,
}

impl Options for DecidedOptions {
    fn asks_to_wait(&self) -> bool {
        self.wait_ms.is_some()
    }

    fn i8(&self) -> Option<bool> {
        self.i8
    }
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

method! {
    /// Lists the decided instances with a prefix that this node has learned, in name order. Returns entries (an array of
    /// structs of instance, value and ballot) and more (boolean: pass the last instance as after for the next page). A
    /// page has at most 1000 entries and about 2 MiB. Options: after (string: start after this name), limit (int: the
    /// most entries), i8 (boolean: false for a response without i8, even in values).
    lists(Instance prefix) "decisions" as ListDecisions(prefix: String; options: DecisionOptions) -> ListedDecisions
    where uses(Instances), batch(Shared), runs(Bounded), result(Page)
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

method! {
    /// Permanently retires all instances whose names begin with a prefix. Every node deletes their values and decided
    /// files in the background, and later calls for such names fail with fault 135. The instance 'default' cannot be
    /// retired. There are at most 4096 retired prefixes; a prefix replaces the longer ones that begin with it. Returns
    /// epoch and `counter`. It is safe to repeat. Options: request, deadline_ms.
    admin(Instance prefix) "retire" as Retire(prefix: String; options: WriteOptions) -> Wrote
    where uses(Log, Instances), batch(Alone), runs(Bounded), result(Whole)
}
