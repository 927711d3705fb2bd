//! The protocol registry: one line for each protocol that the rest of a node runs generically.
//!
//! Each such protocol is a directory beside this file, and implements [`Protocol`] and [`Recoverable`].
//! [`super::host::Host`] passes it messages, ticks and calls, and notifies it of state loss and recovery; the store
//! persists its records ([`state`]); the trace and the method table use its descriptions. To add a protocol, write its
//! directory and add a line at the end of this file.

mod contract;
pub mod state;

use std::collections::BTreeSet;

pub use contract::{Protocol, Recoverable, Start, Steps};
use rand_pcg::Pcg64Mcg;
use serde::de::{Deserializer, Error as _};
use serde::ser::Serializer;
use state::{Field, Persistent, Table, Writer};

use super::description::Description;
use super::quorum::Members;
use super::recovery::state::Part;
use super::types::{NodeId, RequestId, Value};
use super::{Out, wire};

/// Accessors for one protocol in the registry's combined types. The registry implements it for each protocol.
pub trait Registered: Protocol {
    /// This protocol, if the node runs it.
    fn of(all: &Protocols) -> Option<&Self>;
    /// This protocol, if the node runs it.
    fn of_mut(all: &mut Protocols) -> Option<&mut Self>;
    /// The result of a call, if it belongs to this protocol.
    fn done(done: Done) -> Option<Self::Done>;
    /// Wraps a record of this protocol as a record of the node.
    fn to_save(record: RecordOf<Self>) -> super::Record;
    /// Unwraps a record of the node, if it belongs to this protocol.
    fn saved(record: &super::Record) -> Option<&RecordOf<Self>>;
}

/// The type of a protocol's records.
pub(crate) type RecordOf<P> = <<P as Protocol>::Memory as Persistent>::Record;

macro_rules! registry {
    ($($(#[$about:meta])* $module:ident::$Name:ident;)*) => {
        $(use super::$module::$Name;)*

        /// A message of one of the protocols.
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub enum Message {
            $($(#[$about])* $Name(<$Name as Protocol>::Message),)*
        }

        /// A client's call to one of the protocols.
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub enum Ask {
            $($(#[$about])* $Name(<$Name as Protocol>::Ask),)*
        }

        /// The result of such a call.
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub enum Done {
            $($(#[$about])* $Name(<$Name as Protocol>::Done),)*
        }

        /// A record of one of the protocols.
        #[derive(Debug, Clone, PartialEq, Eq, Hash)]
        pub enum Record {
            $($(#[$about])* $Name(RecordOf<$Name>),)*
        }

        /// The persistent state of all protocols.
        #[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
        pub struct DurableStates {
            $($(#[$about])* pub $module: <$Name as Protocol>::Memory,)*
        }

        /// The options of each protocol. A node runs only the protocols whose options are set.
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
        pub struct Options {
            $($(#[$about])* pub $module: Option<<$Name as Protocol>::Options>,)*
        }

        /// The protocols that a node runs.
        #[derive(Debug, Clone, Default)]
        pub struct Protocols {
            $(pub(super) $module: Option<$Name>,)*
        }

        $(
            impl Registered for $Name {
                fn of(all: &Protocols) -> Option<&Self> {
                    all.$module.as_ref()
                }

                fn of_mut(all: &mut Protocols) -> Option<&mut Self> {
                    all.$module.as_mut()
                }

                #[allow(unreachable_code, reason = "a protocol without client requests uses the never type here")]
                fn done(done: Done) -> Option<Self::Done> {
                    if let Done::$Name(done) = done { Some(done) } else { None }
                }

                fn to_save(record: RecordOf<Self>) -> super::Record {
                    super::Record::Registered(Box::new(Record::$Name(record)))
                }

                fn saved(record: &super::Record) -> Option<&RecordOf<Self>> {
                    let super::Record::Registered(record) = record else { return None };
                    if let Record::$Name(record) = &**record { Some(record) } else { None }
                }
            }

            impl From<<$Name as Protocol>::Message> for super::Message {
                fn from(message: <$Name as Protocol>::Message) -> Self {
                    Self::Registered(Message::$Name(message))
                }
            }

            impl From<<$Name as Protocol>::Ask> for super::ask::ClientRequest {
                #[allow(unreachable_code, reason = "a protocol without client requests uses the never type here")]
                fn from(ask: <$Name as Protocol>::Ask) -> Self {
                    Self::Registered(Ask::$Name(ask))
                }
            }

            impl From<<$Name as Protocol>::Done> for super::ask::ClientResult {
                #[allow(unreachable_code, reason = "a protocol without client requests uses the never type here")]
                fn from(done: <$Name as Protocol>::Done) -> Self {
                    Self::Registered(Done::$Name(done))
                }
            }
        )*

        /// The tables of each protocol, in database order.
        const TABLES: &[&[Table]] = &[$(<$Name as Protocol>::Memory::TABLES,)*];

        impl Options {
            /// All protocols, as production nodes run them.
            #[must_use]
            pub fn all() -> Self {
                Self { $($module: Some(Default::default()),)* }
            }
        }

        impl DurableStates {
            /// Applies a record.
            pub(super) fn apply(&mut self, record: &Record) {
                match record { $(Record::$Name(record) => self.$module.apply(record),)* }
            }

            /// Loads a row of a table; `None` if it is not valid.
            pub fn read(&mut self, table: &str, row: &[Field<'_>]) -> Option<()> {
                let loaded = None;
                $(let loaded = loaded.or_else(|| {
                    self.$module.read(<$Name as Protocol>::NAME, table, row)
                });)*
                loaded
            }

            /// Discards the unreliable state of these lost parts: see [`Persistent::forget`].
            pub fn forget(&mut self, parts: &BTreeSet<Part>) {
                $(if has_table_of::<$Name>(parts) {
                    self.$module.forget();
                })*
            }

            /// The records to save if an administrator gives up these parts.
            pub(super) fn give_up(&self, parts: &BTreeSet<Part>, losses: u64) -> Vec<super::Record> {
                let mut records = Vec::new();
                $(if has_table_of::<$Name>(parts) {
                    records.extend(self.$module.give_up(losses).into_iter().map($Name::to_save));
                })*
                records
            }

            /// Rolls the tables of this part back to `old`.
            pub fn put_back(&mut self, old: &Self, part: Part) {
                $(if has_table_of::<$Name>(&[part].into()) {
                    self.$module.put_back(&old.$module);
                })*
            }
        }

        /// Writes the changes of [`DurableStates::forget`].
        pub fn write_forgetting<W: Writer>(parts: &BTreeSet<Part>, writer: &mut W) -> Result<(), W::Error> {
            $(if has_table_of::<$Name>(parts) {
                <$Name as Protocol>::Memory::write_forgetting(writer)?;
            })*
            Ok(())
        }

        impl Record {
            /// Writes this record's rows to the database.
            pub fn write<W: Writer>(&self, writer: &mut W) -> Result<(), W::Error> {
                match self { $(Self::$Name(record) => <$Name as Protocol>::Memory::write(record, writer),)* }
            }

            /// The approximate size of this record's values in bytes, if they can be large.
            pub fn weight(&self) -> usize {
                match self { $(Self::$Name(record) => <$Name as Protocol>::Memory::weight(record),)* }
            }

            pub(super) fn about(&self) -> Description {
                match self { $(Self::$Name(record) => <$Name as Protocol>::Memory::about(record),)* }
            }
        }

        impl Protocols {
            /// Starts the protocols that the node runs. `fork_rng` returns a random generator for each.
            pub(super) fn new(
                start: Start<'_>,
                options: &Options,
                states: DurableStates,
                mut fork_rng: impl FnMut() -> Pcg64Mcg,
            ) -> Self {
                $(
                    let $module = options.$module.map(|options| {
                        <$Name as Protocol>::new(start, options, states.$module, fork_rng())
                    });
                )*
                Self { $($module,)* }
            }

            /// The running protocols.
            pub(super) fn each(&self) -> impl Iterator<Item = &dyn Recoverable> {
                [$(self.$module.as_ref().map(|protocol| -> &dyn Recoverable { protocol }),)*].into_iter().flatten()
            }

            pub(super) fn each_mut(&mut self) -> impl Iterator<Item = &mut dyn Recoverable> {
                [$(self.$module.as_mut().map(|protocol| -> &mut dyn Recoverable { protocol }),)*].into_iter().flatten()
            }

            /// The running protocols that keep this part of the persistent state.
            pub(super) fn of_part_mut(&mut self, part: Part) -> impl Iterator<Item = &mut dyn Recoverable> {
                self.each_mut().filter(move |protocol| protocol.part() == Some(part))
            }

            /// The part of the persistent state that belongs to this message's protocol.
            pub(super) fn part_of(&self, message: &Message) -> Option<Part> {
                match message { $(Message::$Name(_) => self.$module.as_ref().and_then(Recoverable::part),)* }
            }

            /// Whether the protocol of a message accepts this sender.
            pub(super) fn accepts(&self, from: NodeId, message: &Message, initial: &Members, members: &Members) -> bool {
                match message {
                    $(Message::$Name(_) => {
                        self.$module.as_ref().is_none_or(|protocol| protocol.hears(from, initial, members))
                    })*
                }
            }

            pub(super) fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
                match message {
                    $(Message::$Name(message) => match &mut self.$module {
                        Some(protocol) => Protocol::on_message(protocol, from, message, out),
                        None => out.ignore(from, "this node does not run this protocol"),
                    })*
                }
            }

            #[allow(unreachable_code, reason = "a protocol without client requests uses the never type here")]
            pub(super) fn ask(&mut self, request: RequestId, ask: Ask, deadline_ticks: u64, out: &mut Out) -> Option<()> {
                match ask {
                    $(Ask::$Name(ask) => Protocol::ask(self.$module.as_mut()?, request, ask, deadline_ticks, out),)*
                }
                Some(())
            }

            pub(super) fn follow(&mut self, before: &Self, out: &mut Out) {
                $(if let (Some(protocol), Some(before)) = (&mut self.$module, &before.$module) {
                    Protocol::follow(protocol, before, out);
                })*
            }

            pub(super) fn on_disk_full(&mut self, kept: &DurableStates, out: &mut Out) {
                $(self.$module.iter_mut().for_each(|protocol| Protocol::on_disk_full(protocol, &kept.$module, out));)*
            }
        }

        impl Message {
            /// The methods of all these messages.
            pub(super) fn methods() -> impl Iterator<Item = &'static str> {
                let lists = [$(wire::names::<<$Name as Protocol>::Message>(),)*];
                lists.into_iter().flatten().copied()
            }

            /// The method of this message.
            pub(super) fn method(&self) -> &'static str {
                match self { $(Self::$Name(message) => wire::name(message),)* }
            }

            /// Decodes a message from its method and its struct members.
            pub(super) fn read<'de, D: Deserializer<'de>>(method: &str, members: D) -> Result<Self, D::Error> {
                $(if wire::names::<<$Name as Protocol>::Message>().contains(&method) {
                    return wire::read(method, members).map(Self::$Name);
                })*
                Err(D::Error::custom(format!("unknown peer method {method}")))
            }

            /// Encodes the struct members.
            pub(super) fn write<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                match self { $(Self::$Name(message) => wire::write(message, serializer),)* }
            }

            /// The approximate size of this message's values in bytes, if they can be large.
            pub(super) fn weight(&self) -> usize {
                match self { $(Self::$Name(message) => <$Name as Protocol>::weight(message),)* }
            }

            /// The client values in this message that the node passes on without parsing them.
            pub(crate) fn values(&self) -> Vec<&Value> {
                match self { $(Self::$Name(message) => <$Name as Protocol>::values(message),)* }
            }

            /// Whether this message is periodic maintenance, rather than the result of a client's call.
            pub(crate) fn is_upkeep(&self) -> bool {
                match self { $(Self::$Name(message) => <$Name as Protocol>::is_upkeep(message),)* }
            }

            pub(super) fn about(&self) -> Description {
                match self { $(Self::$Name(message) => <$Name as Protocol>::about(message, wire::name(message)),)* }
            }
        }

        #[allow(unreachable_code, reason = "some protocols answer all calls at once")]
        impl Ask {
            /// See [`Protocol::written_bytes`].
            pub fn written_bytes(&self) -> Option<(&'static str, usize)> {
                match self { $(Self::$Name(ask) => <$Name as Protocol>::written_bytes(ask),)* }
            }

            pub(super) fn disk_full_result(&self) -> Done {
                match self { $(Self::$Name(ask) => Done::$Name(<$Name as Protocol>::disk_full_result(ask)),)* }
            }
        }

        #[allow(unreachable_code, reason = "some protocols answer all calls at once")]
        impl Done {
            pub(super) fn withheld(self, is_alone: bool) -> Self {
                match self { $(Self::$Name(done) => Self::$Name(<$Name as Protocol>::withheld(done, is_alone)),)* }
            }

            /// The name and the description of this result in the trace.
            pub fn about(&self) -> (&'static str, String) {
                match self { $(Self::$Name(done) => ($Name::ENDED, <$Name as Protocol>::about_done(done)),)* }
            }
        }

    };
}

impl super::Message {
    /// Whether this message belongs to an overlay.
    #[must_use]
    pub const fn is_of_overlay(&self) -> bool {
        matches!(self, Self::Registered(Message::Overlay(_)))
    }

    pub(crate) const fn is_of_two_phase_commit(&self) -> bool {
        matches!(self, Self::Registered(Message::Tpc(_)))
    }
}

/// Whether a protocol has tables that hold one of these parts.
fn has_table_of<P: Protocol>(parts: &BTreeSet<Part>) -> bool {
    P::Memory::TABLES.iter().any(|table| parts.contains(&table.part))
}

/// The tables of all protocols, in the order in which databases have them.
pub fn tables() -> impl Iterator<Item = &'static Table> {
    TABLES.iter().copied().flatten()
}

/// The total number of tables of all protocols.
pub const TABLE_COUNT: usize = {
    let (mut at, mut count) = (0, 0);
    while at < TABLES.len() {
        count += TABLES[at].len();
        at += 1;
    }
    count
};

/// Passes the list of the protocols to a macro.
macro_rules! with_protocols {
    ($define:ident) => {
        $define! {
            /// The eventually consistent board: a node responds without contacting its peers.
            eventual::Eventual;
            /// The quorum register: a leaderless value, read and written through a quorum.
            register::Register;
            /// A hash table, flooding and an index: three ways to find the node that holds a key.
            overlay::Overlay;
            /// Two-phase commit: money moves between accounts of several nodes, on all of them or on none.
            tpc::Tpc;
        }
    };
}

with_protocols!(registry);
