//! The protocols as deterministic state machines: no clock, threads, sockets or files, and no randomness except a
//! seeded generator supplied by the caller.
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
//! [`method`] defines RPC methods, whose XML-RPC parameters and results are also in this crate.

#[macro_use]
pub mod mutants;

pub mod acl;
#[doc(hidden)]
pub mod answer;
pub mod ask;
pub mod bully;
pub mod clock;
pub mod cluster;
mod compat;
mod config;
pub mod delivery;
pub mod description;
pub mod durable;
pub mod eventual;
pub mod faults;
pub mod host;
#[doc(hidden)]
pub mod leaderless;
pub mod log;
pub mod method;
pub mod overlay;
pub mod paxos;
pub mod quorum;
pub mod recovery;
pub mod register;
pub mod registry;
#[doc(hidden)]
pub mod restart_count;
pub mod service;
pub mod strong;
#[cfg(any(test, feature = "testing"))]
#[doc(hidden)]
pub mod testing;
pub mod text;
pub mod tpc;
mod trace;
#[doc(hidden)]
pub mod type_encoding;
pub mod types;
pub mod values;
pub(crate) mod wire;

use std::collections::BTreeMap;
use std::sync::Arc;

use ask::Done;
use serde::de::Deserializer;
use serde::ser::{Error as _, Serialize, Serializer};
use synod_base::debug;
use types::{Ballot, Instance, NodeId, RequestId, Value};

pub use crate::compat::in_root::*;

/// What a step asks of the world, in an order that matters.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Effect {
    /// Make this durable before anything that follows.
    Save(Record),
    /// Keep this too, without haste: nothing that follows rests on it.
    Note(Record),
    /// Send this one way. It may be lost, doubled, late; the protocol copes.
    Send {
        /// The receiver; may be the sender itself, or the guest whose message is being answered.
        to: NodeId,
        /// What to send.
        message: Message,
    },
    /// Something that the outside wants to know.
    Notify(Event),
}

/// All that nodes say to each other.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// Single-decree Paxos.
    Paxos(paxos::Message),
    /// The replicated log.
    Log(log::Message),
    /// Who coordinates.
    Bully(bully::Message),
    /// Calls on their way to the leader, and back.
    Strong(strong::Message),
    /// Who remembers what.
    Recovery(recovery::Message),
    /// A protocol of the [`registry`].
    Registered(registry::Message),
    /// "I live in a later generation", the answer to a message of an earlier one. The envelope says which.
    Elsewhere,
}

/// Lists the protocols whose messages travel as methods with one struct of members; those of single-decree Paxos travel as a
/// student would write them ([`paxos::wire`]).
macro_rules! methods {
    ($($Protocol:ident($message:ty)),+) => {
        impl Message {
            /// The methods of all these messages, without those of single-decree Paxos.
            #[doc(hidden)] pub fn methods() -> impl Iterator<Item = &'static str> {
                let own = [$(wire::names::<$message>()),+];
                own.into_iter().flatten().copied().chain(registry::Message::methods())
            }

            /// The method of this message; `None` for one that is only ever the result of a call.
            #[doc(hidden)] pub fn method(&self) -> Option<&'static str> {
                match self {
                    $(Self::$Protocol(message) => Some(wire::name(message)),)+
                    Self::Registered(message) => Some(message.method()),
                    Self::Paxos(message) => message.method(),
                    Self::Elsewhere => None,
                }
            }

            /// The message of a method, from its members.
            pub(crate) fn read<'de, D: Deserializer<'de>>(method: &str, members: D) -> Result<Self, D::Error> {
                $(if wire::names::<$message>().contains(&method) {
                    return wire::read(method, members).map(Self::$Protocol);
                })+
                registry::Message::read(method, members).map(Self::Registered)
            }
        }

        /// Writes the members of such a message.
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
    /// How many bytes it takes, about, where that can be many.
    #[doc(hidden)]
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

    /// Whether it carries or requests the same bulk data as an earlier message. Copies would congest a slow link, so a
    /// transport drops it while the earlier one is pending.
    #[doc(hidden)]
    pub fn repeats(&self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::Paxos(message), Self::Paxos(earlier)) => message.repeats(earlier),
            (Self::Log(message), Self::Log(earlier)) => message.retransmits(earlier),
            (Self::Recovery(message), Self::Recovery(earlier)) => message.repeats(earlier),
            _ => false,
        }
    }

    /// Whether it is periodic maintenance, which nodes exchange without any client call.
    #[doc(hidden)]
    pub fn is_upkeep(&self) -> bool {
        match self {
            Self::Bully(message) => message.is_upkeep(),
            Self::Registered(message) => message.is_upkeep(),
            Self::Recovery(message) => message.is_upkeep(),
            Self::Paxos(_) | Self::Log(_) | Self::Strong(_) | Self::Elsewhere => false,
        }
    }
}

/// The members of a message.
#[doc(hidden)]
pub struct Members<'a>(pub &'a Message);

/// What a protocol tells the outside.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Event {
    /// What a client asked for has come to its end.
    Done {
        /// The number under which it was asked.
        request: RequestId,
        /// What became of it.
        done: Done,
    },
    /// Whom this node may have something to say to has changed: the members, and those who come and go.
    Correspondents {
        /// They, and where they listen.
        addresses: BTreeMap<NodeId, Arc<str>>,
    },
    /// A proposer starts a ballot.
    Proposing {
        /// In which instance.
        instance: Instance,
        /// The ballot.
        ballot: Ballot,
    },
    /// This node now knows what was chosen.
    Decided {
        /// In which instance.
        instance: Instance,
        /// The ballot in which this node learned it.
        ballot: Ballot,
        /// The value.
        value: Value,
    },
    /// This node forgot its single decisions; if the generation is a new one, everything else too.
    Restarted {
        /// The generation in which it lives now.
        generation: u64,
    },
    /// This lab node deleted its state of one instance.
    Reset {
        /// The instance.
        instance: Instance,
    },
    /// A message was dropped without effect.
    Ignored {
        /// Who sent it.
        from: NodeId,
        /// Why it was dropped.
        reason: &'static str,
    },
}

/// What a node makes durable. Applied in order to an empty [`durable::Durable`] they give its memory back.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Record {
    /// The acceptor will accept nothing below this ballot.
    Promise {
        /// In which instance.
        instance: Instance,
        /// What is promised.
        ballot: Ballot,
    },
    /// The acceptor accepted; raises the promise to the same ballot.
    Accept {
        /// In which instance.
        instance: Instance,
        /// In which ballot.
        ballot: Ballot,
        /// What was accepted.
        value: Value,
    },
    /// The acceptor takes over what another one accepted, in place of what it forgot; see [`recovery`].
    Inherit {
        /// In which instance.
        instance: Instance,
        /// In which ballot.
        ballot: Ballot,
        /// What was accepted.
        value: Value,
    },
    /// This node learned what was chosen. May stand twice: once noted, and saved before this node tells a node or a
    /// client.
    Decide {
        /// In which instance.
        instance: Instance,
        /// The ballot in which this node learned it.
        ballot: Ballot,
        /// What was chosen.
        value: Value,
    },
    /// A production node learned what was chosen. This replaces its other records of the instance, and of all instances
    /// with a [`Record::Decide`]: see [`paxos::archive`]. It may be repeated.
    Archive {
        /// In which instance.
        instance: Instance,
        /// The ballot in which this node learned it.
        ballot: Ballot,
        /// What was chosen.
        value: Value,
    },
    /// This node has learned the values of a peer up to a cursor: see [`paxos::catch_up`].
    Cursor {
        /// The peer.
        peer: NodeId,
        /// The position in its sequence.
        cursor: paxos::catch_up::Cursor,
    },
    /// Something about the replicated log.
    Log(log::state::Record),
    /// Something about this node's memory itself, or about the other nodes'.
    Recovery(recovery::state::Record),
    /// What a protocol of the [`registry`] saves.
    Registered(Box<registry::Record>),
    /// Earlier records of single-decree Paxos are void: all after a restart, those of the instance `default` after a
    /// reset (see [`host`]).
    Restart {
        /// The restarts in this generation (lower 32 bits) and the resets since the last one (upper 32 bits). The record
        /// is a reset if the latter are not 0.
        restarts: u64,
    },
    /// All earlier records are void; a new generation begins, or a followed one is claimed (see [`host`]).
    Generation {
        /// Its number.
        generation: u64,
        /// Whether the node merely followed the others into it.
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
    /// Durable before anything that follows.
    pub fn save(&mut self, record: Record) {
        self.effects.push(Effect::Save(record));
    }

    /// Without haste.
    pub fn note(&mut self, record: Record) {
        self.effects.push(Effect::Note(record));
    }

    /// One way, to one node.
    pub fn send(&mut self, to: NodeId, message: impl Into<Message>) {
        self.effects.push(Effect::Send { to, message: message.into() });
    }

    /// Tells the outside.
    pub fn notify(&mut self, event: Event) {
        self.effects.push(Effect::Notify(event));
    }

    /// Tells a client what became of what it asked for.
    pub fn done(&mut self, request: RequestId, done: Done) {
        self.notify(Event::Done { request, done });
    }

    /// Drops a message: says why in the log and to a caller who waits, and changes nothing.
    pub fn ignore(&mut self, from: NodeId, reason: &'static str) {
        debug!("ignored a message from {from}: {reason}");
        self.notify(Event::Ignored { from, reason });
    }

    /// An effect as it stands.
    #[cfg(feature = "testing")]
    pub(crate) fn push(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// How many effects there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.effects.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.effects.is_empty()
    }

    /// Hands the effects over, in order, and forgets them.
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
