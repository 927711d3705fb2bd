//! The registry of all methods that a node serves, by name. Dispatch, `system.*` and argument decoding all use it.

use std::fmt;
use std::sync::{Arc, LazyLock};

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error as _, SeqAccess, Visitor};
use synod_api::board::BoardMethods;
use synod_api::cluster::ClusterMethods;
use synod_api::elections::ElectionMethods;
use synod_api::endpoints::EndpointMethods;
use synod_api::eventual::EventualMethods;
use synod_api::files::FileMethods;
use synod_api::history::HistoryMethods;
use synod_api::kv::KvMethods;
use synod_api::locks::LockMethods;
use synod_api::method::{
    ANY, BALLOT, Batch, Behavior, Dispatch as _, Entry, Methods, Parameter, Role, Runs, Shapes, State, method, methods,
};
use synod_api::outcome::CallMethods;
use synod_api::overlay::OverlayMethods;
use synod_api::paxos::DecisionMethods;
use synod_api::queues::QueueMethods;
use synod_api::register::RegisterMethods;
use synod_api::sessions::SessionMethods;
use synod_api::tpc::TpcMethods;
use synod_api::txn::TxnMethods;
use synod_protocol::Message;
use synod_protocol::acl::Object;
use synod_protocol::answer::{self, MessageOf};
use synod_protocol::paxos;
use synod_protocol::paxos::wire::CALLS;
use synod_xmlrpc::{self as xmlrpc, DecodeError, Fault, I8, Limits};

use super::backup::BackupMethods;
use super::lab::LabMethods;
use super::node::NodeMethods;
use super::record::RecordMethods;
use super::restart::RestartMethods;
use super::system::SystemMethods;
use super::topics::TopicMethods;
use super::unreplicated::UnreplicatedMethods;
use super::validator1::ValidatorMethods;
use super::wire::Envelope;
use crate::methods::{Caller, NodeInfo, Plan, Runner, Starter};
use crate::rpc::handle::Handle;

/// Declares the lists of methods. The boolean after a list's name marks whether its results may contain node-generated
/// integers that exceed 32 bits.
macro_rules! registry {
    ($($List:ident: $has_long_numbers:literal;)+) => {
        /// A call of a method, with its parameters.
        #[derive(Debug)]
        #[expect(clippy::enum_variant_names, reason = "each has the name of its list")]
        pub(super) enum Call {
            $($List($List),)+
        }

        impl Call {
            /// Lists all methods. Each tuple starts with the index of the method's list and the method's index within
            /// that list.
            fn all() -> Vec<(usize, usize, bool, &'static Entry)> {
                let lists = [$((<$List as Methods>::all(), $has_long_numbers),)+];
                let rows = |(list, (entries, has_long_numbers)): (usize, (Vec<&'static Entry>, bool))| {
                    entries.into_iter().enumerate().map(move |(number, entry)| (list, number, has_long_numbers, entry))
                };
                lists.into_iter().enumerate().flat_map(rows).collect()
            }

            fn read<'de, D: Deserializer<'de>>(list: usize, number: usize, params: D) -> Result<Self, D::Error> {
                let mut at = 0;
                $(
                    if at == list {
                        return <$List as Methods>::read(number, params).map(Self::$List);
                    }
                    at += 1;
                )+
                Err(D::Error::custom(format!("there is no list {list} of {at}")))
            }

            fn wants_i8(&self) -> Option<bool> {
                match self {
                    $(Self::$List(method) => method.i8(),)+
                }
            }

            /// The objects that the call accesses; `None` if access rules cannot express them.
            pub(super) fn objects(&self) -> Option<Vec<Object<'_>>> {
                match self {
                    $(Self::$List(method) => method.objects(),)+
                }
            }

            fn asks_to_wait(&self) -> bool {
                match self {
                    $(Self::$List(method) => method.asks_to_wait(),)+
                }
            }

            /// Starts the method with `runner`.
            pub(super) fn start<R: Runner>(self, handle: &Arc<Handle>, caller: &Caller<'_>, runner: R) -> R::Started {
                match self {
                    $(Self::$List(method) => method.dispatch(Starter { node: FromHandle::of(handle), caller, runner }),)+
                }
            }
        }
    };
}

registry! {
    // The protocols' methods.
    DecisionMethods: false;
    KvMethods: true;
    HistoryMethods: true;
    TxnMethods: true;
    BoardMethods: true;
    FileMethods: true;
    LockMethods: true;
    QueueMethods: true;
    EndpointMethods: true;
    ElectionMethods: true;
    SessionMethods: true;
    CallMethods: true;
    ClusterMethods: true;
    EventualMethods: true;
    RegisterMethods: true;
    OverlayMethods: true;
    TpcMethods: true;
    // The node's own methods.
    NodeMethods: true;
    RestartMethods: true;
    BackupMethods: false;
    UnreplicatedMethods: false;
    LabMethods: true;
    RecordMethods: true;
    TopicMethods: true;
    SystemMethods: false;
    IntrospectionMethods: false;
    ValidatorMethods: false;
}

/// The part of the node that a method needs.
trait FromHandle {
    fn of(handle: &Arc<Handle>) -> &Self;
}

impl FromHandle for NodeInfo {
    fn of(handle: &Arc<Handle>) -> &Self {
        &handle.node_info
    }
}

impl FromHandle for Arc<Handle> {
    fn of(handle: &Arc<Handle>) -> &Self {
        handle
    }
}

/// One method.
#[derive(Debug, Clone)]
pub struct Method {
    /// The name on the wire.
    pub name: &'static str,
    /// The method's signatures, one for each possible number of parameters. A signature lists the result type and then
    /// the parameter types. Besides the XML-RPC types, it may use `any` and `ballot`; see `Method::typed_signatures`.
    pub signatures: Vec<Vec<&'static str>>,
    /// The parameters, as a user writes them.
    pub usage: String,
    /// The description of its effect and result.
    pub help: &'static str,
    /// Whether only a lab node serves it.
    pub lab: bool,
    /// The role that a caller needs.
    pub role: Role,
    /// Whether each call is recorded in the audit log.
    pub(super) is_audited: bool,
    /// How the method is executed.
    pub behavior: Behavior,
    /// The parameters, in order.
    pub parameters: &'static [Parameter],
    /// The shapes of its parameters and result.
    pub(super) shapes: fn() -> Shapes,
    has_long_numbers: bool,
    decoder: Decoder,
}

/// How the arguments of a method are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Decoder {
    /// The method's definition decodes the arguments. The fields are the index of the method's list and the method's
    /// index within that list.
    Defined(usize, usize),
    /// The arguments are decoded as a peer message.
    Message,
    /// The `multicall` module decodes the arguments.
    Multicall,
}

/// The part of a method's help that explains numbers beyond 32 bits.
pub(crate) const LONG_NUMBERS: &str = " An int generated by the node is sent as a double if it exceeds 32 bits, and as \
                                       a string of digits above 2^53, never as i8, which old clients cannot read. Both \
                                       forms are accepted wherever an int is expected. Stored values keep their type.";

/// All methods, by name.
pub static METHODS: LazyLock<Vec<Method>> = LazyLock::new(|| {
    let defined = Call::all().into_iter().map(|(list, number, has_long_numbers, entry)| Method {
        has_long_numbers,
        ..Method::new(entry, Decoder::Defined(list, number))
    });
    let peer_messages = Message::methods().map(|name| Entry { name, ..PEER_MESSAGE }).collect::<Vec<_>>();
    let messages = CALLS.iter().chain(&peer_messages).map(|entry| Method::new(entry, Decoder::Message));
    let mut all: Vec<Method> = defined.chain(messages).chain([Method::new(&MULTICALL, Decoder::Multicall)]).collect();
    all.sort_unstable_by_key(|method| method.name);
    all
});

const MULTICALL: Entry = Entry {
    name: "system.multicall",
    help: "Runs several calls in one request. Takes an array of structs of methodName and params; returns for each \
           call a one-element array with its result, or a fault struct. The results are those of making the calls in \
           turn: each sees the effects of the earlier ones, a call that waits delays the later ones, and a fault does \
           not stop them. If any struct has the member independent (boolean: true), all calls start at once instead, and \
           take effect in any order.",
    role: Role::Reader,
    lab: false,
    is_audited: false,
    // The ID of the cluster is checked once for all calls, which may use any state.
    behavior: Behavior { uses: &[State::Log], batch: Batch::Alone, ..Behavior::MESSAGE },
    parameters: &[parameter("calls", &["array"])],
    returns: "array",
    shapes: Shapes::unknown,
};

/// The registry entry shared by all messages that only nodes send. These are all messages except those of single-decree
/// Paxos.
const PEER_MESSAGE: Entry = Entry {
    name: "",
    help: "For nodes only: a message of leader election, the replicated log, the eventual board, a register or an \
           overlay.",
    role: Role::Peer,
    lab: false,
    is_audited: false,
    behavior: Behavior::MESSAGE,
    parameters: &[parameter("message", &["struct"]), parameter("envelope", &["struct"])],
    returns: "struct",
    shapes: Shapes::unknown,
};

const fn parameter(name: &'static str, types: &'static [&'static str]) -> Parameter {
    Parameter { name, places: 1, types, is_optional: false }
}

/// A decoded call.
#[derive(Debug)]
pub(super) enum Request {
    /// A call of a method.
    Call(Call),
    /// A protocol message. A peer's has an envelope; a lab client's has none.
    Message { message: Message, envelope: Option<Envelope> },
}

impl Request {
    /// The objects that the call accesses; `None` if access rules cannot express them.
    pub(super) fn objects(&self) -> Option<Vec<Object<'_>>> {
        match self {
            Self::Call(call) => call.objects(),
            Self::Message { .. } => None,
        }
    }

    /// Where the response may use the `<i8>` type. By default, a response to a client uses it only inside values that
    /// clients have stored.
    pub(super) fn i8(&self) -> I8 {
        match self {
            Self::Message { envelope: Some(_), .. } => I8::Everywhere,
            Self::Call(call) if call.wants_i8() == Some(false) => I8::Nowhere,
            Self::Call(call) if call.wants_i8() == Some(true) => I8::Everywhere,
            _ => I8::InFragments,
        }
    }
}

impl Method {
    fn new(entry: &Entry, decoder: Decoder) -> Self {
        let &Entry { name, help, role, lab, is_audited, behavior, parameters, returns, shapes } = entry;
        let (usage, signatures) = (usage(parameters), signatures(returns, parameters));
        let help = help.trim_start();
        Self {
            name,
            signatures,
            usage,
            help,
            lab,
            role,
            is_audited,
            behavior,
            parameters,
            shapes,
            has_long_numbers: false,
            decoder,
        }
    }

    /// Looks up a method by name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        METHODS.binary_search_by(|method| method.name.cmp(name)).ok().map(|at| &METHODS[at])
    }

    /// Looks up a method by name, or returns the fault for an unknown method.
    pub(super) fn known(name: &str) -> Result<&'static Self, Fault> {
        Self::named(name).ok_or_else(|| Fault {
            code: -32601,
            string: format!("unknown method '{}'; see system.listMethods()", name.escape_debug()),
        })
    }

    /// Whether this is `system.multicall`, which contains other calls.
    #[must_use]
    pub fn is_multicall(&self) -> bool {
        self.decoder == Decoder::Multicall
    }

    /// Whether this call of the method may wait for a change. It then ends if its caller disconnects.
    pub(super) fn waits(&self, call: &Call) -> bool {
        matches!(self.behavior.runs, Runs::Waits | Runs::Polls) && call.asks_to_wait()
    }

    /// The signatures in the form of `system.methodSignature`: one for each type that a parameter takes.
    #[must_use]
    pub(crate) fn typed_signatures(&self) -> Vec<Vec<&'static str>> {
        let extend = |rows: Vec<Vec<&'static str>>, kind: &&'static str| -> Vec<Vec<&'static str>> {
            // List `string` first, because a client that uses only the first signature can always send a string.
            let types: &[&'static str] = match *kind {
                ANY => &["string", "int", "boolean", "double", "dateTime.iso8601", "base64", "array", "struct"],
                BALLOT => &["string", "int", "struct", "array"],
                _ => std::slice::from_ref(kind),
            };
            rows.iter().flat_map(|row| types.iter().map(|kind| [&row[..], &[*kind]].concat())).collect()
        };
        self.signatures.iter().flat_map(|row| row.iter().fold(vec![Vec::new()], extend)).collect()
    }

    /// The text of `system.methodHelp`.
    #[must_use]
    pub(crate) fn help_text(&self) -> String {
        // The example leaves out optional parameters.
        let required = match &*self.usage {
            usage if usage.starts_with('[') => "",
            usage => usage.split(" [").next().unwrap_or_default(),
        };
        let Self { name, usage, has_long_numbers, .. } = self;
        let (about, long) = (self.about(), if *has_long_numbers { LONG_NUMBERS } else { "" });
        format!(
            "{name}({usage})\n\n{about}{long}\n\nPython: \
             xmlrpc.client.ServerProxy('http://127.0.0.1:8000').{name}({required})"
        )
    }

    /// The method's description, with a note if it is lab-only.
    pub(super) fn about(&self) -> String {
        format!("{}{}", self.help, if self.lab { " Lab nodes only." } else { "" })
    }

    /// Reads the arguments from untyped values.
    pub(super) fn read_values(&'static self, params: Vec<xmlrpc::Value>) -> Result<Request, DecodeError> {
        xmlrpc::from_params(params, Arguments(self))
    }

    /// Reads the arguments.
    fn read<'de, D: Deserializer<'de>>(&self, params: D) -> Result<Request, D::Error> {
        match self.decoder {
            Decoder::Defined(list, number) => Call::read(list, number, params).map(Request::Call),
            Decoder::Message => read_message(self.name, params),
            Decoder::Multicall => Err(D::Error::custom("system.multicall cannot call itself")),
        }
    }
}

/// Decodes the arguments of one method in a single pass. If this fails for a peer message, the caller should decode the
/// message again with [`Arguments`] to get the right error: that decoder reports an invalid envelope in preference to a
/// missing member.
pub(super) struct InOnePass(pub(super) &'static Method);

impl<'de> DeserializeSeed<'de> for InOnePass {
    type Value = Request;

    fn deserialize<D: Deserializer<'de>>(self, params: D) -> Result<Request, D::Error> {
        struct Parts(&'static str);

        impl<'de> Visitor<'de> for Parts {
            type Value = Request;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("the members of a message, and its envelope")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut parts: A) -> Result<Request, A::Error> {
                let missing = || A::Error::custom("a parameter is missing");
                let message = parts.next_element_seed(MessageOf(self.0))?.ok_or_else(missing)?;
                Ok(Request::Message { message, envelope: Some(parts.next_element()?.ok_or_else(missing)?) })
            }
        }

        match self.0.decoder {
            Decoder::Message if !is_paxos_message(self.0.name) => params.deserialize_tuple(2, Parts(self.0.name)),
            _ => self.0.read(params),
        }
    }
}

impl Method {
    /// Reads the arguments of a call of this method, whose body is `text`.
    pub(super) fn arguments(
        &'static self,
        call: xmlrpc::Call<'_>,
        text: &str,
        limits: &Limits,
    ) -> Result<Request, DecodeError> {
        call.params_seed(InOnePass(self)).or_else(|error| match self.decoder {
            Decoder::Message => xmlrpc::Call::parse(text, limits)?.params_seed(Arguments(self)),
            _ => Err(error),
        })
    }
}

/// Reads the arguments of one method.
pub(super) struct Arguments(pub(super) &'static Method);

impl<'de> DeserializeSeed<'de> for Arguments {
    type Value = Request;

    fn deserialize<D: Deserializer<'de>>(self, params: D) -> Result<Request, D::Error> {
        self.0.read(params)
    }
}

/// The parameters as a user writes them: `key, value [, options]`.
fn usage(parameters: &[Parameter]) -> String {
    let mut usage = String::new();
    for (at, Parameter { name, is_optional, .. }) in parameters.iter().enumerate() {
        usage += match (is_optional, at) {
            (true, 0) => "[",
            (true, _) => " [, ",
            (false, 0) => "",
            (false, _) => ", ",
        };
        usage += name;
    }
    let optional = parameters.iter().filter(|parameter| parameter.is_optional).count();
    usage + &"]".repeat(optional)
}

/// Builds a method's signatures: one for every possible number of parameters and every alternative type of a parameter.
fn signatures(returns: &'static str, parameters: &[Parameter]) -> Vec<Vec<&'static str>> {
    let required = parameters.iter().take_while(|parameter| !parameter.is_optional).count();
    let most = parameters.iter().map(|parameter| parameter.types.len()).max().unwrap_or(1);
    let mut rows: Vec<Vec<&'static str>> = Vec::new();
    for choice in 0..most {
        for count in required..=parameters.len() {
            let types = parameters[..count].iter().flat_map(|parameter| {
                let kind = parameter.types[choice.min(parameter.types.len() - 1)];
                std::iter::repeat_n(kind, parameter.places)
            });
            let row: Vec<_> = std::iter::once(returns).chain(types).collect();
            if !rows.contains(&row) {
                rows.push(row);
            }
        }
    }
    rows
}

fn read_message<'de, D: Deserializer<'de>>(name: &'static str, params: D) -> Result<Request, D::Error> {
    let (message, envelope): (Message, _) = if is_paxos_message(name) {
        let (message, envelope) = paxos::Message::read(name, params)?;
        (message.into(), envelope)
    } else {
        let (members, envelope) = Deserialize::deserialize(params)?;
        (answer::message(name, members).map_err(D::Error::custom)?, Some(envelope))
    };
    Ok(Request::Message { message, envelope })
}

/// Whether the method is a message of single-decree Paxos, which has parameters of its own.
fn is_paxos_message(name: &str) -> bool {
    CALLS.iter().any(|entry| entry.name == name)
}

methods! {
    /// The methods by which the registry describes itself.
    IntrospectionMethods: ListMethods, MethodSignature, MethodHelp
}

method! {
    /// Returns the names of all methods.
    public "system.listMethods" as ListMethods() -> [String]
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

impl crate::methods::Method for ListMethods {
    type Node = Arc<Handle>;

    fn start(self, _: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Vec<String>>, Fault> {
        Ok(Plan::Answer(Ok(METHODS.iter().map(|method| method.name.to_owned()).collect())))
    }
}

method! {
    /// Returns a method's signatures: an array of arrays, each with the result type followed by the parameter types. A
    /// parameter that accepts several types yields one signature per type.
    public "system.methodSignature" as MethodSignature(name: String) -> [Vec<String>]
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

impl crate::methods::Method for MethodSignature {
    type Node = Arc<Handle>;

    fn start(self, _: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<Vec<Vec<String>>>, Fault> {
        let rows = Method::known(&self.name)?.typed_signatures().into_iter();
        Ok(Plan::Answer(Ok(rows.map(|row| row.into_iter().map(str::to_owned).collect()).collect())))
    }
}

method! {
    /// Returns a method's description, with a Python example.
    public "system.methodHelp" as MethodHelp(name: String) -> String as "string"
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

impl crate::methods::Method for MethodHelp {
    type Node = Arc<Handle>;

    fn start(self, _: &Arc<Handle>, _: &Caller<'_>) -> Result<Plan<String>, Fault> {
        Ok(Plan::Answer(Ok(Method::known(&self.name)?.help_text())))
    }
}

#[cfg(test)]
mod tests {
    use synod_api::method::Extent;
    use synod_xmlrpc::Shape;

    use super::*;

    /// The names of the members of a struct, or of the structs in an array.
    fn members(shape: &Shape) -> Vec<&'static str> {
        match shape {
            Shape::Struct(members) => members.iter().map(|(name, _)| *name).collect(),
            Shape::Array(inner) | Shape::Optional(inner) => members(inner),
            Shape::Tuple(parts) => parts.iter().flat_map(members).collect(),
            _ => Vec::new(),
        }
    }

    #[test]
    fn each_declaration_agrees_with_the_parameters_and_the_result() {
        for method in METHODS.iter().filter(|method| matches!(method.decoder, Decoder::Defined(..))) {
            let (Behavior { runs, result, .. }, name) = (method.behavior, method.name);
            let Shapes { parameters, answer } = (method.shapes)();
            let mut inputs = members(&parameters);
            inputs.extend(method.parameters.iter().map(|parameter| parameter.name));
            assert_eq!(runs == Runs::Polls, inputs.contains(&"timeout_ms"), "{name}");
            assert_eq!(runs == Runs::Waits, inputs.contains(&"wait_ms"), "{name}");
            assert!(runs != Runs::Quick || !method.is_audited, "{name}: the audit log may block");
            let outputs = members(&answer);
            let extent = match () {
                () if outputs.contains(&"more") => Extent::Page,
                () if outputs.contains(&"next") || outputs.contains(&"first") && outputs.contains(&"last") => {
                    Extent::Cursor
                }
                () => Extent::Whole,
            };
            // The result of a change may have such a member for another reason, but is not cut.
            let is_change = method.role == Role::Client || method.is_audited;
            assert!(result == extent || is_change && result == Extent::Whole, "{name}: {outputs:?}");
        }
    }

    #[test]
    fn methods_are_sorted_and_each_has_help_and_signatures() {
        assert!(METHODS.windows(2).all(|pair| pair[0].name < pair[1].name));
        for method in METHODS.iter() {
            assert!(std::ptr::eq(Method::named(method.name).unwrap(), method));
            assert!(!method.help.is_empty() && !method.signatures.is_empty(), "{}", method.name);
            let required = if method.usage.starts_with('[') || method.usage.is_empty() {
                0
            } else {
                method.usage.split(" [").next().unwrap().split(", ").count()
            };
            assert_eq!(method.signatures[0].len() - 1, required, "{}", method.name);
        }
        assert!(Method::named("no such method").is_none());
        for (name, line) in [("decided", ".decided()"), ("propose", ".propose(value)"), ("restart", ".restart()")] {
            let help = Method::named(name).unwrap().help_text();
            assert!(help.ends_with(line), "{help}");
        }
    }
}
