//! A single definition for each RPC method: its parameters, documentation, result and implementation.
//!
//! `method!` creates a struct from a method's name, documentation, parameters and result type. The decoding of calls,
//! `system.methodSignature` and `system.methodHelp` use this definition. `Method::start` returns a `Plan`: the requests
//! to make to the protocols, and how to handle their results. A plan is independent of threads and connections, so its
//! runner may block for the result or respond later.
//!
//! ```text
//! method! {
//!     /// Sets a key to a value of any type but nil. Returns epoch, `counter` and version.
//!     writes(Kv key) "kv.put" as Put(key: String, value: Value; options: WriteOptions) -> Wrote
//! }
//!
//! impl Method for Put {
//!     type Node = NodeInfo;
//!
//!     fn start(self, node: &NodeInfo, caller: &Caller<'_>) -> Result<Plan<Wrote>, Fault> { … }
//! }
//! ```
//!
//! The flags before a method's name declare who may call it and what it accesses: optionally `lab` (lab nodes only),
//! then `admin` or one of
//!
//! - `public`: information about the node, the cluster or the caller, but no data stored by other users;
//! - `reads(SPACE PARAMETER)`, `writes(SPACE PARAMETER)` or `lists(SPACE PARAMETER)`: the names that a call accesses,
//!   for the access rules of [`acl`](super::acl). A string literal may replace the parameter; several parameters may be
//!   listed if their types declare how each name is used; `A + B` is one name built from two parameters;
//! - `clears(SPACE PARAMETER)`: writes all names with a prefix;
//! - `peer`: for other nodes;
//! - `writes(own)`: only the caller's own objects, which the services enforce;
//! - `reads` or `writes` alone: access that rules cannot express, so users with access rules may not call it.
//!
//! `admin` may be followed only by `reads`. Without `reads`, each call is recorded in the audit log, together with the
//! object named in `admin(Node PARAMETER)`.
//!
//! Before a method starts, its parameters are checked against their [`limits`].
//!
//! `methods!` lists the methods of a protocol, and the registry in `rpc::methods` lists the protocols.

pub mod limits;
#[doc(hidden)]
pub mod slots;

use core::net::SocketAddr;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde::de::{DeserializeOwned, Deserializer};
use serde::{Deserialize, Serialize};
use synod_xmlrpc::{Bytes, Fault, Shape};

use self::limits::{Checker, Unit};
use self::slots::Slot;
use super::Out;
use super::acl::{Object, Rule};
use super::ask::{ClientRequest, ClientResult};
use super::faults::{BAD_OPTION, DISK_FULL};
use super::host::Host;
use super::types::{Ballot, Instance, NodeId, Value};

/// The duration of a tick.
pub const TICK: Duration = Duration::from_millis(10);
/// The deadline of a call whose caller gives none.
pub const DEFAULT_DEADLINE: Duration = Duration::from_secs(5);
/// The longest deadline.
pub const MAX_DEADLINE: Duration = Duration::from_secs(60);

/// In a signature: a value of any type but nil.
pub const ANY: &str = "any";
/// In a signature: a ballot.
pub const BALLOT: &str = "ballot";

/// The role that a caller needs for a method.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Other nodes.
    Peer,
    /// Readers may call methods that change nothing.
    Reader,
    /// Clients may also call methods that change stored data.
    Client,
    /// Administrators may also call methods that change the node itself, such as restarts and the lab's, and send
    /// messages to an acceptor by hand.
    Admin,
}

/// The definition of a method. `method!` implements it.
#[doc(hidden)]
pub trait Definition: Sized + Send + 'static {
    /// The method's name.
    const NAME: &'static str;
    /// The documentation.
    const HELP: &'static str;
    /// The role that a caller needs.
    const ROLE: Role;
    /// Whether only a node in the lab offers it.
    const LAB: bool;
    /// Whether each call is recorded in the audit log, as for all administrative methods that are not read-only.
    const IS_AUDITED: bool;
    /// The method's parameters, in order. Only the last ones may be optional.
    const PARAMETERS: &'static [Parameter];
    /// The XML-RPC type of the result.
    const RETURNS: &'static str;
    /// The type of the result.
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    /// Decodes the parameters; optional ones may be missing.
    fn read<'de, D: Deserializer<'de>>(parameters: D) -> Result<Self, D::Error>;

    /// Refuses the call if a parameter exceeds its size limit: see [`limits`].
    fn check(&self) -> Result<(), Fault> {
        Ok(())
    }

    /// The caller's option `i8`: whether the response may contain `<i8>`.
    fn i8(&self) -> Option<bool> {
        None
    }

    /// The names that the call accesses; `None` if access rules cannot express them.
    fn objects(&self) -> Option<Vec<Object<'_>>> {
        None
    }
}

/// A method that can be called.
#[doc(hidden)]
pub trait Method: Definition {
    /// The data about the node that the method needs.
    type Node;

    /// Returns the call's plan, or a fault if the call is refused.
    fn start(self, node: &Self::Node, caller: &Caller<'_>) -> Result<Plan<Self::Answer>, Fault>;

    /// Whether the call must be cancelled if the caller disconnects while the call waits. If so, a thread monitors the
    /// connection.
    fn is_given_up(&self) -> bool {
        false
    }
}

/// The data about a node that the protocols' methods need.
#[derive(Debug, Clone, Copy)]
#[doc(hidden)]
pub struct NodeInfo {
    /// The node's ID.
    #[doc(hidden)]
    pub id: NodeId,
    /// A random number generated at process start, for unique names.
    #[doc(hidden)]
    pub process: u64,
    /// The address on which the node listens.
    #[doc(hidden)]
    pub address: SocketAddr,
    /// Whether the node belongs to a lab.
    #[doc(hidden)]
    pub lab: bool,
}

/// The caller of a method.
#[derive(Debug, Clone, Copy, Default)]
#[doc(hidden)]
pub struct Caller<'a> {
    /// The caller's user name; `None` if callers have no credentials.
    pub name: Option<&'a str>,
    /// The caller's access rules; `None` if the caller is unrestricted.
    pub rules: Option<&'a Arc<[Rule]>>,
}

/// The continuation of a plan after a [`ClientRequest`]. It gets the host's current state, except after
/// [`ClientRequest::Propose`].
pub(crate) type Then<A> = Box<dyn FnOnce(Option<&Host>, ClientResult) -> Plan<A> + Send>;

/// The remaining steps of a call.
#[doc(hidden)]
pub enum Plan<A> {
    /// Completes the call with this result.
    Answer(Result<A, Fault>),
    /// Makes a request that involves other nodes, with a deadline in ticks, and continues with its result.
    Ask { ask: ClientRequest, deadline_ticks: u64, then: Then<A> },
    /// Changes this node's state without involving other nodes. The response is sent once all records are saved. If the
    /// disk is full, the change has no effect, and `disk_full_result` provides the result instead.
    Act { act: MutateFn<A>, disk_full_result: Box<Self> },
    /// Reads this node's saved state.
    Look(Read<A>),
    /// Waits for up to `ticks`. The watcher checks the state after every change of the topic, until it returns the next
    /// plan.
    Watch { topic: Topic, ticks: u64, watcher: Box<dyn Watcher<A>> },
    /// Reserves a [`Slot`], which generates request IDs for a call without one, and passes it to the function.
    WithSlot(Box<dyn FnOnce(Slot) -> Self + Send>),
    /// Runs the first plan in the background, and the second for the caller.
    Beside(Box<Plan<()>>, Box<Self>),
    /// Runs a slow function in a thread that may block.
    Wait(Wait<A>),
}

/// The changes that a call waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub enum Topic {
    /// Keys with one of these prefixes.
    Keys(Vec<String>),
    /// The replicated board.
    Board,
    /// The queue of the lock with this name.
    Lock(String),
    /// The protocols of the registry, which have no leader.
    Registry,
    /// The leader.
    Leader,
    /// The decision of a Paxos instance.
    Instance(Instance),
}

impl Topic {
    /// Whether a watch on this topic may return early with no events, and only a position to resume from. A call that
    /// waits on any other topic must wait for its result.
    #[doc(hidden)]
    pub const fn is_followed(&self) -> bool {
        matches!(self, Self::Keys(_) | Self::Board | Self::Registry)
    }
}

/// Changes the node's state, and emits the records to save.
pub(crate) type MutateFn<A> = Box<dyn FnOnce(&mut Host, &mut Out) -> Result<A, Fault> + Send>;

/// Reads the node's state.
pub(crate) type Read<A> = Box<dyn FnOnce(&Host) -> Result<A, Fault> + Send>;

/// Runs in a thread that may block.
pub(crate) type Wait<A> = Box<dyn FnOnce() -> Result<A, Fault> + Send>;

/// A call that waits for a change. The runner never calls two of its methods concurrently.
#[doc(hidden)]
pub trait Watcher<A>: Send {
    /// Returns the next plan, or `None` if the call must keep waiting. If `is_last` is set, it must return a plan.
    fn check(&mut self, host: &Host, is_last: bool) -> Option<Plan<A>>;

    /// Whether the runner must call [`Watcher::cancel`] if the caller disconnects.
    fn is_cancellable(&self) -> bool {
        false
    }

    /// Returns the plan that cleans up after a caller that has disconnected. The runner may still call `check`
    /// afterwards.
    fn cancel(&mut self) -> Plan<()> {
        Plan::Answer(Ok(()))
    }
}

impl<A, F: FnMut(&Host, bool) -> Option<Plan<A>> + Send> Watcher<A> for F {
    fn check(&mut self, host: &Host, is_last: bool) -> Option<Plan<A>> {
        self(host, is_last)
    }
}

impl<A> Plan<A> {
    /// Makes a request to the protocols, and passes its result to `then`. Unlike in `Plan::Ask`, `then` does not get
    /// the host.
    pub(crate) fn ask(
        ask: ClientRequest,
        deadline_ticks: u64,
        then: impl FnOnce(ClientResult) -> Self + Send + 'static,
    ) -> Self {
        Self::Ask { ask, deadline_ticks, then: Box::new(|_, done| then(done)) }
    }

    /// Runs `check` after every change of the topic: see [`Watcher::check`].
    pub(crate) fn watch(
        topic: Topic,
        ticks: u64,
        check: impl FnMut(&Host, bool) -> Option<Self> + Send + 'static,
    ) -> Self {
        Self::Watch { topic, ticks, watcher: Box::new(check) }
    }

    /// Unwraps a plan; a fault becomes a plan that responds with it.
    pub(crate) fn or_fault(plan: Result<Self, Fault>) -> Self {
        plan.unwrap_or_else(|fault| Self::Answer(Err(fault)))
    }

    /// Changes the state, or reports that the disk is full.
    pub(crate) fn act(
        node: NodeId,
        act: impl FnOnce(&mut Host, &mut Out) -> Result<A, Fault> + Send + 'static,
    ) -> Self {
        let full = disk_full(node, "nothing was changed");
        Self::Act { act: Box::new(act), disk_full_result: Box::new(Self::Answer(Err(full))) }
    }
}

/// The fault for a call that had no effect because a node's disk is full.
#[doc(hidden)]
pub fn disk_full(node: NodeId, nothing: &str) -> Fault {
    DISK_FULL.fault(format!(
        "disk full: {node} has no free disk space; {nothing}; free some there, and it resumes automatically"
    ))
}

/// Converts a duration to ticks, rounded up so that no call times out early.
pub(crate) fn ticks(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis().div_ceil(TICK.as_millis())).unwrap_or(u64::MAX)
}

/// The option `deadline_ms`, in ticks.
pub(crate) fn deadline(ms: Option<u32>) -> Result<u64, Fault> {
    let deadline = ms.map_or(DEFAULT_DEADLINE, |ms| Duration::from_millis(ms.into()));
    if deadline > MAX_DEADLINE {
        return Err(BAD_OPTION.fault("deadline_ms must be at most 60000; nothing was done"));
    }
    Ok(ticks(deadline))
}

/// The parameter `timeout_ms`, in ticks.
pub(crate) fn timeout(ms: u32) -> Result<u64, Fault> {
    let timeout = Duration::from_millis(ms.into());
    if timeout > MAX_DEADLINE { Err(BAD_OPTION.fault("timeout_ms must be at most 60000")) } else { Ok(ticks(timeout)) }
}

/// One parameter of a method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Parameter {
    /// The name, for documentation; calls identify parameters only by position.
    pub name: &'static str,
    /// How many positional arguments the parameter takes. A pair of values that belong together counts as one
    /// parameter.
    pub places: usize,
    /// The XML-RPC types that the parameter may have; also [`ANY`] and [`BALLOT`].
    pub types: &'static [&'static str],
    /// Whether a call may omit the parameter.
    pub is_optional: bool,
}

impl Parameter {
    /// The parameter of this name and type.
    #[doc(hidden)]
    pub const fn of<T: Typed>(name: &'static str) -> Self {
        Self { name, places: 1, types: T::TYPES, is_optional: T::IS_OPTIONAL }
    }

    /// The name of each positional argument that this parameter takes.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.name.split(", ")
    }
}

/// The type of a parameter.
#[doc(hidden)]
pub trait Typed {
    /// See [`Parameter::types`].
    const TYPES: &'static [&'static str];
    /// See [`Parameter::is_optional`].
    const IS_OPTIONAL: bool = false;

    /// Checks the strings and arrays in a parameter of this name. Types of a fixed size need no check.
    fn check(&self, _checker: Checker, _name: &str) -> Result<(), Fault> {
        Ok(())
    }
}

impl<T: Typed> Typed for Option<T> {
    const TYPES: &'static [&'static str] = T::TYPES;
    const IS_OPTIONAL: bool = true;

    fn check(&self, checker: Checker, name: &str) -> Result<(), Fault> {
        self.as_ref().map_or(Ok(()), |value| value.check(checker, name))
    }
}

impl<T: Typed> Typed for Vec<T> {
    const TYPES: &'static [&'static str] = &["array"];

    fn check(&self, checker: Checker, name: &str) -> Result<(), Fault> {
        checker.size(name, self.len(), Unit::Elements)?;
        self.iter().try_for_each(|element| element.check(checker, name))
    }
}

impl Typed for String {
    const TYPES: &'static [&'static str] = &["string"];

    fn check(&self, checker: Checker, name: &str) -> Result<(), Fault> {
        checker.size(name, self.len(), Unit::Bytes)
    }
}

impl Typed for Bytes {
    const TYPES: &'static [&'static str] = &["base64"];

    fn check(&self, checker: Checker, name: &str) -> Result<(), Fault> {
        checker.size(name, self.0.len(), Unit::Bytes)
    }
}

/// Defines the names of types in signatures.
#[doc(hidden)]
#[macro_export]
macro_rules! __typed {
    ($($($name:expr),+ => $type:ty;)*) => {$(
        impl $crate::method::Typed for $type {
            const TYPES: &'static [&'static str] = &[$($name),+];
        }
    )*};
}
#[doc(hidden)]
pub use __typed as typed;

typed! {
    "int" => u32;
    "int" => u64;
    "int" => NodeId;
    "boolean" => bool;
    "string" => Instance;
    ANY => Value;
    BALLOT => Ballot;
    "int" => i64;
    "double" => f64;
    "dateTime.iso8601" => synod_xmlrpc::DateTime;
    "struct" => BTreeMap<String, synod_xmlrpc::Value>;
    ANY => synod_xmlrpc::Value;
}

/// The last argument of a method: a struct of options.
#[doc(hidden)]
pub trait Options: Default {
    /// Checks the strings and arrays among the options.
    fn check(&self, _checker: Checker) -> Result<(), Fault> {
        Ok(())
    }

    /// The option `i8`: whether the response may contain `<i8>`.
    fn i8(&self) -> Option<bool> {
        None
    }

    /// The names that the call accesses because of these options, for access control.
    fn objects(&self) -> Vec<Object<'_>> {
        Vec::new()
    }
}

/// The last argument of methods without other options.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AnswerOptions {
    /// Whether values in the response may contain `<i8>`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub i8: Option<bool>,
}

impl Options for AnswerOptions {
    fn i8(&self) -> Option<bool> {
        self.i8
    }
}

/// Defines a method; see the module's documentation. The struct of its options follows a semicolon.
#[doc(hidden)]
#[macro_export]
macro_rules! __method {
    ($(#[doc = $help:literal])+ $($flag:ident $(($($of:tt)*))?)* $name:literal as $Type:ident
        ($($field:ident: $kind:ty),* $(; $options:ident: $Options:ty)?) -> [$Answer:ty]
    ) => {
        $crate::method::method! {
            @define [$($help)+] [$($flag $(($($of)*))?)*] $name $Type ($($field: $kind),* $(; $options: $Options)?) "array" Vec<$Answer>
        }
    };
    ($(#[doc = $help:literal])+ $($flag:ident $(($($of:tt)*))?)* $name:literal as $Type:ident
        ($($field:ident: $kind:ty),* $(; $options:ident: $Options:ty)?) -> $Answer:ty as $returns:literal
    ) => {
        $crate::method::method! {
            @define [$($help)+] [$($flag $(($($of)*))?)*] $name $Type ($($field: $kind),* $(; $options: $Options)?) $returns $Answer
        }
    };
    ($(#[doc = $help:literal])+ $($flag:ident $(($($of:tt)*))?)* $name:literal as $Type:ident
        ($($field:ident: $kind:ty),* $(; $options:ident: $Options:ty)?) -> $Answer:ty
    ) => {
        $crate::method::method! {
            @define [$($help)+] [$($flag $(($($of)*))?)*] $name $Type ($($field: $kind),* $(; $options: $Options)?) "struct" $Answer
        }
    };
    (@define [$($help:literal)+] [$($flag:tt)*] $name:literal $Type:ident
        ($($field:ident: $kind:ty),* $(; $options:ident: $Options:ty)?) $returns:literal $Answer:ty
    ) => {
        $(#[doc = $help])+
        #[derive(Debug)]
        #[doc(hidden)] pub struct $Type {
            $(pub(crate) $field: $kind,)*
            $(pub(crate) $options: $Options,)?
        }

        impl $crate::method::Definition for $Type {
            const NAME: &'static str = $name;
            const HELP: &'static str = concat!($($help),+);
            const ROLE: $crate::method::Role = $crate::method::method!(@role $($flag)*);
            const LAB: bool = $crate::method::method!(@lab $($flag)*);
            const IS_AUDITED: bool = $crate::method::method!(@audited $($flag)*);
            const PARAMETERS: &'static [$crate::method::Parameter] = &[
                $($crate::method::Parameter::of::<$kind>(stringify!($field)),)*
                $($crate::method::Parameter {
                    name: stringify!($options),
                    places: 1,
                    types: &["struct"],
                    is_optional: true,
                },)?
            ];
            const RETURNS: &'static str = $returns;
            type Answer = $Answer;

            fn read<'de, D: serde::Deserializer<'de>>(parameters: D) -> Result<Self, D::Error> {
                $crate::method::method!(@read parameters $($field: $kind),* $(; $options: $Options)?)
            }

            fn check(&self) -> Result<(), synod_xmlrpc::Fault> {
                let _checker = $crate::method::limits::Checker($name);
                $($crate::method::Typed::check(&self.$field, _checker, stringify!($field))?;)*
                $($crate::method::Options::check(&self.$options, _checker)?;)?
                Ok(())
            }

            $(fn i8(&self) -> Option<bool> {
                $crate::method::Options::i8(&self.$options)
            })?

            fn objects(&self) -> Option<Vec<$crate::acl::Object<'_>>> {
                let objects = $crate::method::method!(@objects self $($flag)*);
                $(let objects = objects.map(|mut objects: Vec<_>| {
                    objects.extend($crate::method::Options::objects(&self.$options));
                    objects
                });)?
                objects
            }
        }
    };
    // A method without parameters decodes them as an empty array, so that a call with any parameter is rejected.
    (@read $parameters:ident) => {
        <[u8; 0] as serde::Deserialize>::deserialize($parameters).map(|_| Self {})
    };
    (@read $parameters:ident $($field:ident: $kind:ty),* $(; $options:ident: $Options:ty)?) => {{
        let ($($field,)* $($options,)?): ($($kind,)* $(Option<$Options>,)?) =
            serde::Deserialize::deserialize($parameters)?;
        Ok(Self { $($field,)* $($options: $options.unwrap_or_default(),)? })
    }};
    (@role admin $(($($of:tt)*))?) => { $crate::method::Role::Admin };
    (@role admin reads) => { $crate::method::Role::Admin };
    (@role lab $($flag:tt)*) => { $crate::method::method!(@role $($flag)*) };
    (@role public) => { $crate::method::Role::Reader };
    (@role reads $($of:tt)?) => { $crate::method::Role::Reader };
    (@role lists $of:tt) => { $crate::method::Role::Reader };
    (@role clears $of:tt) => { $crate::method::Role::Client };
    (@role peer) => { $crate::method::Role::Peer };
    (@role writes $($of:tt)?) => { $crate::method::Role::Client };
    (@role $($flag:tt)*) => { compile_error!("declare what the method accesses: see protocol::method") };
    (@lab lab $($flag:tt)*) => { true };
    (@lab $($flag:tt)*) => { false };
    (@audited lab $($flag:tt)*) => { $crate::method::method!(@audited $($flag)*) };
    (@audited admin reads) => { false };
    (@audited admin $($of:tt)?) => { true };
    (@audited $($flag:tt)*) => { false };
    (@objects $self:ident lab $($flag:tt)*) => { $crate::method::method!(@objects $self $($flag)*) };
    (@objects $self:ident public) => { Some(Vec::new()) };
    (@objects $self:ident writes(own)) => { Some(Vec::new()) };
    (@objects $self:ident $usage:ident($space:ident $name:literal)) => {
        Some($crate::method::method!(@$usage $space $name))
    };
    (@objects $self:ident $usage:ident($space:ident $field:ident)) => {
        Some($crate::method::method!(@$usage $space &$self.$field))
    };
    (@objects $self:ident $usage:ident($space:ident $field:ident + $suffix:ident)) => {{
        let objects = $crate::method::method!(@$usage $space &$self.$field);
        Some(objects.into_iter().map(|object| object.with_suffix(&$self.$suffix)).collect())
    }};
    (@objects $self:ident $usage:ident($space:ident $($field:ident),+)) => {
        Some([$($crate::method::method!(@of $space Write &$self.$field)),+].concat())
    };
    (@objects $self:ident $($flag:tt)*) => { None };
    (@reads $space:ident $of:expr) => { $crate::method::method!(@of $space Read $of) };
    (@lists $space:ident $of:expr) => { $crate::method::method!(@of $space List $of) };
    (@clears $space:ident $of:expr) => { $crate::method::method!(@of $space Clear $of) };
    (@admin $space:ident $of:expr) => { $crate::method::method!(@of $space Write $of) };
    (@writes $space:ident $of:expr) => { $crate::method::method!(@of $space Write $of) };
    (@of $space:ident $usage:ident $of:expr) => {{
        use $crate::acl::{Concerns, Space, Use};
        Concerns::objects($of, Space::$space, Use::$usage)
    }};
}
#[doc(hidden)]
pub use __method as method;

/// The definition of a method as a value.
#[derive(Debug, Clone, Copy)]
#[doc(hidden)]
pub struct Entry {
    #[doc(hidden)]
    pub name: &'static str,
    #[doc(hidden)]
    pub help: &'static str,
    #[doc(hidden)]
    pub role: Role,
    #[doc(hidden)]
    pub lab: bool,
    #[doc(hidden)]
    pub is_audited: bool,
    #[doc(hidden)]
    pub parameters: &'static [Parameter],
    #[doc(hidden)]
    pub returns: &'static str,
    #[doc(hidden)]
    pub shapes: fn() -> Shapes,
}

/// The structure of a method's parameters and result.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub struct Shapes {
    /// The shape of the parameters: an array with one element for each positional argument.
    #[doc(hidden)]
    pub parameters: Shape,
    #[doc(hidden)]
    pub answer: Shape,
}

impl Shapes {
    /// Shapes that match any value.
    #[doc(hidden)]
    pub const fn unknown() -> Self {
        Self { parameters: Shape::Any, answer: Shape::Any }
    }

    fn of<D: Definition>() -> Self {
        Self { parameters: Shape::of(|probe| D::read(probe)), answer: Shape::of(|probe| D::Answer::deserialize(probe)) }
    }
}

impl Entry {
    #[doc(hidden)]
    pub const fn of<D: Definition>() -> Self {
        Self {
            name: D::NAME,
            help: D::HELP,
            role: D::ROLE,
            lab: D::LAB,
            is_audited: D::IS_AUDITED,
            parameters: D::PARAMETERS,
            returns: D::RETURNS,
            shapes: Shapes::of::<D>,
        }
    }
}

/// An enum of all RPC methods of a protocol. A value is a call to one method, with its parameters.
#[doc(hidden)]
pub trait Methods: Sized + Send + 'static {
    /// The data about the node that these methods need.
    type Node;
    /// The definitions of all these methods.
    fn all() -> Vec<&'static Entry>;

    /// Decodes the parameters of the method with this index in [`Methods::all`].
    fn read<'de, D: Deserializer<'de>>(number: usize, parameters: D) -> Result<Self, D::Error>;

    /// See [`Definition::i8`].
    fn i8(&self) -> Option<bool>;

    /// See [`Definition::objects`].
    fn objects(&self) -> Option<Vec<Object<'_>>>;

    /// See [`Method::is_given_up`].
    fn is_given_up(&self) -> bool;

    /// Passes the method's plan to a runner.
    fn start<R: Runner>(self, node: &Self::Node, caller: &Caller<'_>, runner: R) -> R::Started;
}

/// Runs plans with any result type.
#[doc(hidden)]
pub trait Runner {
    /// The value that `run` returns at once, possibly before the plan has completed.
    type Started;

    /// Runs this plan.
    fn run<A: Serialize + Send + 'static>(self, plan: Result<Plan<A>, Fault>) -> Self::Started;
}

/// Defines the enum of a protocol's RPC methods, and names the type of node data that they need.
#[doc(hidden)]
#[macro_export]
macro_rules! __methods {
    ($(#[$about:meta])* $Name:ident for $Node:ty: $($Method:ident),+ $(,)?) => {
        $(#[$about])*
        #[derive(Debug)]
        #[doc(hidden)] pub enum $Name {
            $($Method($Method),)+
        }

        impl $crate::method::Methods for $Name {
            type Node = $Node;

            // The server then compiles the code that probes each method's shapes, which needs no optimisation.
            #[inline]
            fn all() -> Vec<&'static $crate::method::Entry> {
                vec![$(&const { $crate::method::Entry::of::<$Method>() },)+]
            }

            fn read<'de, D: serde::Deserializer<'de>>(number: usize, parameters: D) -> Result<Self, D::Error> {
                let mut at = 0;
                $(
                    if at == number {
                        return <$Method as $crate::method::Definition>::read(parameters).map(Self::$Method);
                    }
                    at += 1;
                )+
                Err(serde::de::Error::custom(format!("method index {number} is out of range ({at} methods)")))
            }

            fn i8(&self) -> Option<bool> {
                match self {
                    $(Self::$Method(method) => $crate::method::Definition::i8(method),)+
                }
            }

            fn objects(&self) -> Option<Vec<$crate::acl::Object<'_>>> {
                match self {
                    $(Self::$Method(method) => $crate::method::Definition::objects(method),)+
                }
            }

            fn is_given_up(&self) -> bool {
                match self {
                    $(Self::$Method(method) => $crate::method::Method::is_given_up(method),)+
                }
            }

            fn start<R: $crate::method::Runner>(
                self,
                node: &$Node,
                caller: &$crate::method::Caller<'_>,
                runner: R,
            ) -> R::Started {
                match self {
                    $(Self::$Method(method) => {
                        let checked = $crate::method::Definition::check(&method);
                        runner.run(checked.and_then(|()| $crate::method::Method::start(method, node, caller)))
                    })+
                }
            }
        }
    };
}
#[doc(hidden)]
pub use __methods as methods;
