//! A single definition for each RPC method: its name, documentation, parameters and result.
//!
//! `method!` creates a struct from these. The decoding of calls, `system.methodSignature` and `system.methodHelp` use
//! this definition, and so do the retries of the Rust client. The server implements its trait `Method` for the struct.
//!
//! ```text
//! method! {
//!     /// Sets a key to a value of any type but nil. Returns epoch, `counter` and version.
//!     writes(Kv key) "kv.put" as Put(key: String, value: Value; options: WriteOptions) -> Wrote
//!     where uses(Log), batch(Append), runs(Quick), result(Whole)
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
//! The clause `where` is the method's [`Behavior`].
//!
//! Before a method starts, its parameters are checked against their [`limits`].
//!
//! `methods!` lists the methods of a service, and the server's `rpc::methods` lists the services.

mod behavior;
pub mod limits;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::{DeserializeOwned, Deserializer};
use serde::{Deserialize, Serialize};
use synod_xmlrpc::{Bytes, Fault, Shape};

pub use self::behavior::{Batch, Behavior, Extent, Runs, State};
use self::limits::{Checker, Unit};
use super::acl::Object;
use super::types::{Ballot, Instance, NodeId, Value};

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
    /// How the method is executed.
    const BEHAVIOR: Behavior;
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

    /// Refuses the call if an option exceeds its size limit.
    fn check_options(&self) -> Result<(), Fault> {
        Ok(())
    }

    /// Whether the caller has allowed time for a wait, with `wait_ms` or `timeout_ms`.
    fn asks_to_wait(&self) -> bool;

    /// The caller's option `i8`: whether the response may contain `<i8>`.
    fn i8(&self) -> Option<bool> {
        None
    }

    /// The names that the call accesses; `None` if access rules cannot express them.
    fn objects(&self) -> Option<Vec<Object<'_>>> {
        None
    }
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
    pub const fn of<T: Typed>(name: &'static str) -> Self {
        Self { name, places: 1, types: T::TYPES, is_optional: T::IS_OPTIONAL }
    }

    /// The name of each positional argument that this parameter takes.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.name.split(", ")
    }
}

/// The type of a parameter.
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
#[macro_export]
macro_rules! __typed {
    ($($($name:expr),+ => $type:ty;)*) => {$(
        impl $crate::method::Typed for $type {
            const TYPES: &'static [&'static str] = &[$($name),+];
        }
    )*};
}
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
pub trait Options: Default {
    /// Checks the strings and arrays among the options.
    fn check(&self, _checker: Checker) -> Result<(), Fault> {
        Ok(())
    }

    /// The option `i8`: whether the response may contain `<i8>`.
    fn i8(&self) -> Option<bool> {
        None
    }

    /// Whether the option `wait_ms` is set.
    fn asks_to_wait(&self) -> bool {
        false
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
#[macro_export]
macro_rules! __method {
    ($(#[doc = $help:literal])+ $($flag:ident $(($($of:tt)*))?)* $name:literal as $Type:ident
        ($($field:ident: $kind:ty),* $(; $options:ident: $Options:ty)?) -> [$Answer:ty] where $($behavior:tt)+
    ) => {
        $crate::method::method! {
            @define [$($help)+] [$($flag $(($($of)*))?)*] [$($behavior)+] $name $Type
            ($($field: $kind),* $(; $options: $Options)?) "array" Vec<$Answer>
        }
    };
    ($(#[doc = $help:literal])+ $($flag:ident $(($($of:tt)*))?)* $name:literal as $Type:ident
        ($($field:ident: $kind:ty),* $(; $options:ident: $Options:ty)?) -> $Answer:ty as $returns:literal
        where $($behavior:tt)+
    ) => {
        $crate::method::method! {
            @define [$($help)+] [$($flag $(($($of)*))?)*] [$($behavior)+] $name $Type
            ($($field: $kind),* $(; $options: $Options)?) $returns $Answer
        }
    };
    ($(#[doc = $help:literal])+ $($flag:ident $(($($of:tt)*))?)* $name:literal as $Type:ident
        ($($field:ident: $kind:ty),* $(; $options:ident: $Options:ty)?) -> $Answer:ty where $($behavior:tt)+
    ) => {
        $crate::method::method! {
            @define [$($help)+] [$($flag $(($($of)*))?)*] [$($behavior)+] $name $Type
            ($($field: $kind),* $(; $options: $Options)?) "struct" $Answer
        }
    };
    (@define [$($help:literal)+] [$($flag:tt)*]
        [uses($($state:ident),+), batch($batch:ident), runs($runs:ident), result($result:ident)]
        $name:literal $Type:ident
        ($($field:ident: $kind:ty),* $(; $options:ident: $Options:ty)?) $returns:literal $Answer:ty
    ) => {
        $(#[doc = $help])+
        #[derive(Debug)]
        #[allow(missing_docs, reason = "the method's help describes its parameters")]
        pub struct $Type {
            $(pub $field: $kind,)*
            $(pub $options: $Options,)?
        }

        impl $crate::method::Definition for $Type {
            const NAME: &'static str = $name;
            const HELP: &'static str = concat!($($help),+);
            const ROLE: $crate::method::Role = $crate::method::method!(@role $($flag)*);
            const LAB: bool = $crate::method::method!(@lab $($flag)*);
            const IS_AUDITED: bool = $crate::method::method!(@audited $($flag)*);
            const BEHAVIOR: $crate::method::Behavior = $crate::method::Behavior {
                uses: &[$($crate::method::State::$state),+],
                batch: $crate::method::Batch::$batch,
                runs: $crate::method::Runs::$runs,
                result: $crate::method::Extent::$result,
            };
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
                Ok(())
            }

            $(fn check_options(&self) -> Result<(), synod_xmlrpc::Fault> {
                $crate::method::Options::check(&self.$options, $crate::method::limits::Checker(Self::NAME))
            })?

            fn asks_to_wait(&self) -> bool {
                false $(|| $crate::method::method!(@waits $field self.$field))*
                    $(|| $crate::method::Options::asks_to_wait(&self.$options))?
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
    (@waits wait_ms $ms:expr) => { $ms.is_some_and(|ms| ms > 0) };
    (@waits timeout_ms $ms:expr) => { $ms > 0 };
    (@waits $other:ident $value:expr) => { false };
    (@role admin $(($($of:tt)*))?) => { $crate::method::Role::Admin };
    (@role admin reads) => { $crate::method::Role::Admin };
    (@role lab $($flag:tt)*) => { $crate::method::method!(@role $($flag)*) };
    (@role public) => { $crate::method::Role::Reader };
    (@role reads $($of:tt)?) => { $crate::method::Role::Reader };
    (@role lists $of:tt) => { $crate::method::Role::Reader };
    (@role clears $of:tt) => { $crate::method::Role::Client };
    (@role peer) => { $crate::method::Role::Peer };
    (@role writes $($of:tt)?) => { $crate::method::Role::Client };
    (@role $($flag:tt)*) => { compile_error!("declare what the method accesses: see synod_api::method") };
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
pub use __method as method;

/// The definition of a method as a value.
#[derive(Debug, Clone, Copy)]
#[allow(missing_docs, reason = "the fields are the items of `Definition`")]
pub struct Entry {
    pub name: &'static str,
    pub help: &'static str,
    pub role: Role,
    pub lab: bool,
    pub is_audited: bool,
    pub behavior: Behavior,
    pub parameters: &'static [Parameter],
    pub returns: &'static str,
    pub shapes: fn() -> Shapes,
}

/// The structure of a method's parameters and result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shapes {
    /// The shape of the parameters: an array with one element for each positional argument.
    pub parameters: Shape,
    /// The shape of the result.
    pub answer: Shape,
}

impl Shapes {
    /// Shapes that match any value.
    pub const fn unknown() -> Self {
        Self { parameters: Shape::Any, answer: Shape::Any }
    }

    fn of<D: Definition>() -> Self {
        Self { parameters: Shape::of(|probe| D::read(probe)), answer: Shape::of(|probe| D::Answer::deserialize(probe)) }
    }
}

impl Entry {
    /// The entry of the method `D`.
    pub const fn of<D: Definition>() -> Self {
        Self {
            name: D::NAME,
            help: D::HELP,
            role: D::ROLE,
            lab: D::LAB,
            is_audited: D::IS_AUDITED,
            behavior: D::BEHAVIOR,
            parameters: D::PARAMETERS,
            returns: D::RETURNS,
            shapes: Shapes::of::<D>,
        }
    }
}

/// An enum of all RPC methods of a service. A value is a call to one method, with its parameters.
pub trait Methods: Sized + Send + 'static {
    /// The definitions of all these methods.
    fn all() -> Vec<&'static Entry>;

    /// Decodes the parameters of the method with this index in [`Methods::all`].
    fn read<'de, D: Deserializer<'de>>(number: usize, parameters: D) -> Result<Self, D::Error>;

    /// See [`Definition::i8`].
    fn i8(&self) -> Option<bool>;

    /// See [`Definition::objects`].
    fn objects(&self) -> Option<Vec<Object<'_>>>;

    /// See [`Definition::asks_to_wait`].
    fn asks_to_wait(&self) -> bool;
}

/// Passes a call to a handler that implements every method of the list.
pub trait Dispatch<H, Output>: Methods {
    /// Calls the handler's implementation of this call's method.
    fn dispatch(self, handler: H) -> Output;
}

/// Implements the method `D`.
pub trait Handler<D, Output> {
    /// Executes the call.
    fn handle(self, call: D) -> Output;
}

/// Defines the enum of a service's RPC methods.
#[macro_export]
macro_rules! __methods {
    ($(#[$about:meta])* $Name:ident: $($Method:ident),+ $(,)?) => {
        $(#[$about])*
        #[derive(Debug)]
        #[allow(missing_docs, reason = "each variant is a documented method")]
        pub enum $Name {
            $($Method($Method),)+
        }

        impl $crate::method::Methods for $Name {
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

            fn asks_to_wait(&self) -> bool {
                match self {
                    $(Self::$Method(method) => $crate::method::Definition::asks_to_wait(method),)+
                }
            }
        }

        impl<H, Output> $crate::method::Dispatch<H, Output> for $Name
        where
            $(H: $crate::method::Handler<$Method, Output>,)+
        {
            fn dispatch(self, handler: H) -> Output {
                match self {
                    $(Self::$Method(call) => handler.handle(call),)+
                }
            }
        }
    };
}
pub use __methods as methods;
