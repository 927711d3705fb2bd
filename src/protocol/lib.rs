//! The protocols as deterministic state machines: no clock, threads, sockets or files, and no randomness except a
//! seeded generator supplied by the caller.
//!
//! This crate is internal to Synod. Only the items that an example of the crate `synod` shows are a public API.
//!
//! # The contract
//!
//! A protocol is a plain struct. It receives inputs (`on_message`, `on_tick`, a client request) and appends [`Effect`]s
//! to an [`Out`]; apart from diagnostic logging it has no side effects. Handlers return `()`: the response to a message
//! is another message.
//!
//! **The order of effects is the safety argument.** The driver completes every [`Effect::Save`] before any later
//! [`Effect::Send`] or [`Effect::Notify`]: a promise is durable before any other node can observe it. Effects that need
//! not wait are emitted before the `Save`. An [`Effect::Note`] is persisted asynchronously, in order with the `Save`s,
//! and may be lost if the machine crashes; it is for state that a node can learn again from its peers.
//!
//! A node may send to itself: the driver feeds such a message back as an input.
//!
//! The same inputs give the same effects, byte for byte: sets are ordered, and the generator is seeded.
//!
//! Two drivers run these structs: `synod::node` with threads, SQLite and HTTP, and `synod::sim` with virtual time.
//!
//! # Modules
//!
//! [`host::Host`] combines one node's protocols and its generation; [`ask`] defines client requests; [`registry`] lists
//! the protocols that the rest of the program runs generically. [`paxos`] is single-decree Paxos. [`bully`] elects a
//! leader, [`log`] is Multi-Paxos, and [`strong`] joins the two to the replicated state machine in [`service`].
//! [`eventual`] is the eventual board, [`register`] the quorum register and [`tpc`] two-phase commit; [`overlay`] has
//! three ways to look up a key. [`durable`] is a node's persistent state, rebuilt from its records, and [`recovery`]
//! detects and repairs state loss. [`cluster`] is the cluster's identity, and [`clock`] has the logical clocks.
//!
//! [`types`], [`faults`], [`acl`] and the modules named `methods` are re-exported from `synod-api`. The server
//! implements the RPC methods; no protocol knows them.

#[macro_use]
pub mod mutants;

pub mod answer;
pub mod ask;
pub mod bully;
pub mod capacity;
pub mod clock;
pub mod cluster;
mod config;
pub mod delivery;
pub mod description;
pub mod durable;
pub mod eventual;
pub mod host;
pub mod leaderless;
pub mod log;
pub mod method;
pub mod overlay;
pub mod paxos;
pub mod quorum;
pub mod recovery;
pub mod register;
pub mod registry;
pub mod restart_count;
pub mod service;
pub mod strong;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod tpc;
mod trace;
pub mod unreplicated;
pub(crate) mod wire;

use std::collections::BTreeMap;
use std::sync::Arc;

use ::log::debug;
use ask::ClientResult;
use serde::de::Deserializer;
use serde::ser::{Error as _, Serialize, Serializer};
pub use synod_api::{acl, faults, text, types, values};
use types::{Ballot, Instance, NodeId, RequestId, Value};

/// An output of a step. The driver executes effects in order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Effect {
    /// Persist the record durably before any later effect.
    Save(Record),
    /// Persist the record asynchronously; later effects do not wait for it.
    Note(Record),
    /// Send a one-way message. It may be lost, duplicated or delayed.
    Send {
        /// The receiver; may be the sender itself, or the guest that gets a response.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// Report an event to the driver.
    Notify(Event),
}

/// A message between nodes, of any protocol.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// Single-decree Paxos.
    Paxos(paxos::Message),
    /// The replicated log.
    Log(log::Message),
    /// Leader election.
    Bully(bully::Message),
    /// Client calls forwarded to the leader, and their results.
    Strong(strong::Message),
    /// Detection and repair of state loss.
    Recovery(recovery::Message),
    /// A protocol of the [`registry`].
    Registered(registry::Message),
    /// The response to a message from an earlier generation. Its envelope carries the sender's current
    /// generation.
    Elsewhere,
}

/// Lists the protocols whose messages are sent as methods with one struct parameter. Single-decree Paxos uses
/// positional parameters instead, as a student's implementation would ([`paxos::wire`]).
macro_rules! methods {
    ($($Protocol:ident($message:ty)),+) => {
        impl Message {
            /// The method names of all messages, except those of single-decree Paxos.
            pub fn methods() -> impl Iterator<Item = &'static str> {
                let own = [$(wire::names::<$message>()),+];
                own.into_iter().flatten().copied().chain(registry::Message::methods())
            }

            /// The RPC method that carries this message; `None` for a message that is only ever sent as the result of a
            /// call.
            pub fn method(&self) -> Option<&'static str> {
                match self {
                    $(Self::$Protocol(message) => Some(wire::name(message)),)+
                    Self::Registered(message) => Some(message.method()),
                    Self::Paxos(message) => message.method(),
                    Self::Elsewhere => None,
                }
            }

            /// Decodes a method's message from its members.
            pub(crate) fn read<'de, D: Deserializer<'de>>(method: &str, members: D) -> Result<Self, D::Error> {
                $(if wire::names::<$message>().contains(&method) {
                    return wire::read(method, members).map(Self::$Protocol);
                })+
                registry::Message::read(method, members).map(Self::Registered)
            }
        }

        /// Serializes a message's members.
        impl Serialize for Members<'_> {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self.0 {
                    $(Message::$Protocol(message) => wire::write(message, serializer),)+
                    Message::Registered(message) => message.write(serializer),
                    Message::Paxos(_) | Message::Elsewhere => Err(S::Error::custom("message has no generic encoding")),
                }
            }
        }
    };
}

methods! {
    Bully(bully::Message),
    Log(log::Message),
    Recovery(recovery::Message),
    Strong(strong::Message)
}

impl Message {
    /// The approximate size in bytes of a message that can be large.
    pub fn weight(&self) -> usize {
        match self {
            Self::Paxos(message) => message.weight(),
            Self::Log(message) => message.weight(),
            Self::Strong(message) => message.weight(),
            Self::Recovery(message) => message.weight(),
            Self::Registered(message) => message.weight(),
            Self::Bully(_) | Self::Elsewhere => 0,
        }
    }

    /// Whether this message carries or requests the same bulk data as `earlier`. A transport drops such a message while
    /// the earlier one is pending, because duplicates would congest a slow link.
    pub fn repeats(&self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::Paxos(message), Self::Paxos(earlier)) => message.repeats(earlier),
            (Self::Log(message), Self::Log(earlier)) => message.retransmits(earlier),
            (Self::Recovery(message), Self::Recovery(earlier)) => message.repeats(earlier),
            _ => false,
        }
    }

    /// Whether idle nodes exchange such messages too. One that carries news also causes a record.
    pub fn is_periodic(&self) -> bool {
        match self {
            Self::Log(message) => message.is_periodic(),
            Self::Paxos(message) => message.is_periodic(),
            _ => self.is_upkeep(),
        }
    }

    /// Whether it is periodic maintenance, which nodes exchange without any client call.
    pub fn is_upkeep(&self) -> bool {
        match self {
            Self::Bully(message) => message.is_upkeep(),
            Self::Registered(message) => message.is_upkeep(),
            Self::Recovery(message) => message.is_upkeep(),
            Self::Paxos(_) | Self::Log(_) | Self::Strong(_) | Self::Elsewhere => false,
        }
    }
}

/// Serializes the fields of a message as a struct.
pub struct Members<'a>(pub &'a Message);

/// An event that a protocol reports to the driver.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Event {
    /// A client request has completed.
    Done {
        /// The request's number.
        request: RequestId,
        /// The request's result.
        done: ClientResult,
    },
    /// The peer set changed: the members, and the nodes that are joining or leaving.
    Correspondents {
        /// The peers and their addresses.
        addresses: BTreeMap<NodeId, Arc<str>>,
    },
    /// A proposer starts a ballot.
    Proposing {
        /// The instance.
        instance: Instance,
        /// The ballot.
        ballot: Ballot,
    },
    /// This node learned the chosen value.
    Decided {
        /// The instance.
        instance: Instance,
        /// The ballot in which this node learned it.
        ballot: Ballot,
        /// The value.
        value: Value,
    },
    /// This node deleted its Paxos instances. If it entered a new generation, it also deleted all its other state.
    Restarted {
        /// The node's current generation.
        generation: u64,
    },
    /// This lab node deleted its state of one instance.
    Reset {
        /// The instance.
        instance: Instance,
    },
    /// A message was dropped without effect.
    Ignored {
        /// The sender.
        from: NodeId,
        /// The reason.
        reason: &'static str,
    },
    /// This node's role in the election changed.
    Election(bully::Transition),
}

/// A change of persistent state. Replaying all records on an empty [`durable::Durable`] restores the node's state.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Record {
    /// The acceptor will accept nothing below this ballot.
    Promise {
        /// The instance.
        instance: Instance,
        /// The promised ballot.
        ballot: Ballot,
    },
    /// The acceptor accepted a proposal, which also raises its promise to that ballot.
    Accept {
        /// The instance.
        instance: Instance,
        /// The ballot.
        ballot: Ballot,
        /// The accepted value.
        value: Value,
    },
    /// The acceptor copied a peer's acceptance, to replace state that it lost; see [`recovery`].
    Inherit {
        /// The instance.
        instance: Instance,
        /// The ballot.
        ballot: Ballot,
        /// The accepted value.
        value: Value,
    },
    /// This node learned the chosen value. May occur twice: as a `Note`, and as a `Save` before the node reports the
    /// value to a peer or a client.
    Decide {
        /// The instance.
        instance: Instance,
        /// The ballot in which this node learned it.
        ballot: Ballot,
        /// The chosen value.
        value: Value,
    },
    /// A production node learned the chosen value, and moves it to the archive: see [`paxos::archive`]. This record
    /// replaces the node's other records of the instance. It also replaces the records of all instances that have a
    /// [`Record::Decide`]. It may be repeated.
    Archive {
        /// The instance.
        instance: Instance,
        /// The ballot in which this node learned it.
        ballot: Ballot,
        /// The chosen value.
        value: Value,
    },
    /// This node has learned the values of a peer up to a cursor: see [`paxos::catch_up`].
    Cursor {
        /// The peer.
        peer: NodeId,
        /// How far this node has read the peer's sequence of learned values.
        cursor: paxos::catch_up::Cursor,
    },
    /// A record of the replicated log.
    Log(log::state::Record),
    /// A record of state loss and incarnations, of this node or its peers.
    Recovery(recovery::state::Record),
    /// A record of a protocol of the [`registry`].
    Registered(Box<registry::Record>),
    /// Discards earlier records of single-decree Paxos. A restart discards all of them; a reset discards only those of
    /// the instance `default` (see [`host`]).
    Restart {
        /// The lower 32 bits count the restarts in this generation, and the upper 32 bits count the resets since the
        /// last restart. The record is a reset if the upper bits are not 0.
        restarts: u64,
    },
    /// Begins a new generation, and discards all earlier records: see [`host`].
    Generation {
        /// The number of the generation.
        generation: u64,
        /// Part of the stored format, but not used.
        followed: bool,
    },
    /// This acceptor never votes again in the instances with this prefix: see [`paxos::retirement`].
    Retire {
        /// The prefix.
        prefix: Instance,
    },
    /// All earlier records of these retired instances are void.
    Delete {
        /// The instances, in order.
        instances: Vec<Instance>,
    },
}

/// Collects the effects of steps, in order.
#[derive(Debug, Default, Clone)]
pub struct Out {
    effects: Vec<Effect>,
}

impl Out {
    /// Emits an [`Effect::Save`].
    pub(crate) fn save(&mut self, record: Record) {
        self.effects.push(Effect::Save(record));
    }

    /// Emits an [`Effect::Save`] on which the earlier effects of this step depend too.
    pub(crate) fn save_first(&mut self, record: Record) {
        self.effects.insert(0, Effect::Save(record));
    }

    /// Emits an [`Effect::Note`].
    pub(crate) fn note(&mut self, record: Record) {
        self.effects.push(Effect::Note(record));
    }

    /// Emits an [`Effect::Send`].
    pub fn send(&mut self, to: NodeId, message: impl Into<Message>) {
        self.effects.push(Effect::Send { to, message: message.into() });
    }

    /// Emits an [`Effect::Notify`].
    pub(crate) fn notify(&mut self, event: Event) {
        self.effects.push(Effect::Notify(event));
    }

    /// Completes a client request.
    pub(crate) fn done(&mut self, request: RequestId, done: ClientResult) {
        self.notify(Event::Done { request, done });
    }

    /// Drops a message without changing state. Logs the reason, and reports it to a waiting caller.
    pub(crate) fn ignore(&mut self, from: NodeId, reason: &'static str) {
        debug!("ignored a message from {from}: {reason}");
        self.notify(Event::Ignored { from, reason });
    }

    /// Appends an effect unchanged.
    #[cfg(feature = "testing")]
    pub(crate) fn push(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// The number of effects.
    #[must_use]
    pub fn len(&self) -> usize {
        self.effects.len()
    }

    /// Whether there are no effects.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.effects.is_empty()
    }

    /// Removes and returns the effects, in order.
    pub fn drain(&mut self) -> std::vec::Drain<'_, Effect> {
        mutants::tamper(&mut self.effects);
        self.effects.drain(..)
    }
}

impl From<strong::Message> for Message {
    fn from(message: strong::Message) -> Self {
        Self::Strong(message)
    }
}

impl From<log::Message> for Message {
    fn from(message: log::Message) -> Self {
        Self::Log(message)
    }
}

impl From<paxos::Message> for Message {
    fn from(message: paxos::Message) -> Self {
        Self::Paxos(message)
    }
}

impl From<bully::Message> for Message {
    fn from(message: bully::Message) -> Self {
        Self::Bully(message)
    }
}
