//! The methods of the quorum registers.

use serde::{Deserialize, Deserializer, Serialize};

use crate::method::{Batch, Behavior, Definition, Extent, Options, Parameter, Role, Runs, State, method, methods};
use crate::types::encoding::as_numbered;
use crate::types::{NodeId, Value};

methods! {
    /// The methods of the quorum registers.
    RegisterMethods: Read, Write, SetQuorum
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
    where uses(Registers), batch(ByName), runs(Bounded), result(Whole)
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

method! {
    /// Writes a quorum register: any value but nil, under any name of at most 512 bytes. Returns timestamp
    /// ('counter.node'). Options: deadline_ms (int, default 5000). Faults: 100 (not written), 130 (outcome unknown:
    /// reads may return the value).
    writes(Register name) "register.write" as Write(name: String, value: Value; options: RegisterOptions) -> Written
    where uses(Registers), batch(ByName), runs(Bounded), result(Whole)
}

/// The result of `register.write`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The value's logical timestamp.
    pub timestamp: Timestamp,
}

/// Returns this node's read and write quorum sizes; given two numbers, sets them until the node restarts. In production
/// both must be at least a majority; a lab node accepts any size. Returns read, write, nodes and intersect (boolean: no
/// read misses a write, if all nodes use these sizes).
#[derive(Debug)]
pub struct SetQuorum {
    /// The new read and write quorum sizes, if any.
    pub sizes: Option<(u32, u32)>,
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
    const BEHAVIOR: Behavior =
        Behavior { uses: &[State::Registers], batch: Batch::Shared, runs: Runs::Bounded, result: Extent::Whole };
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

    fn asks_to_wait(&self) -> bool {
        false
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

/// Orders the values of a register: by `counter`, then by writer. Formatted as `3.8000`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp {
    /// The sequence number: one above the highest that the writer's query found.
    pub counter: u64,
    /// The node that coordinated the write.
    pub node: NodeId,
}

as_numbered!(Timestamp { counter, node }, "a timestamp: expected counter.node, such as 3.8000");
