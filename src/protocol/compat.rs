//! Deprecated paths of earlier releases. The facade's `src/compat.rs` explains the technique.

use crate::ask::{ClientRequest, ClientResult};
use crate::description::{Description, Facts};
use crate::durable::{Durable, InstanceState};
use crate::eventual::Eventual;
use crate::host::Host;
use crate::log::Log;
use crate::overlay::Overlay;
use crate::quorum::Members;
use crate::recovery::{Recovery, state::Part};
use crate::register::Register;
use crate::types::{Instance, NodeId};
use crate::{Event, Message, Out, Record};

pub(crate) mod in_root {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::description`")]
    pub mod about {
        pub use crate::description::*;

        pub type About = Description;
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::acl`")]
    pub mod rules {
        pub use crate::acl::*;

        pub type Rule = crate::acl::Rule;
    }
}

pub(crate) mod in_ask {
    /// Deprecated since 0.4.0. A type alias would break imports of the variants.
    pub use crate::ask::{ClientRequest as Ask, ClientResult as Done};
}

pub(crate) mod in_durable {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::durable::InstanceState`")]
    pub type Remembered = crate::durable::InstanceState;
}

pub(crate) mod in_eventual {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::eventual::state`")]
    pub mod memory {
        pub use crate::eventual::state::*;

        pub type Entry = crate::eventual::state::Entry;
        pub type Memory = DurableState;
        pub type Operation = crate::eventual::state::Operation;
        pub type Record = crate::eventual::state::Record;
        pub type Stamp = crate::eventual::state::Stamp;
    }
}

pub(crate) mod in_eventual_board {
    #[doc(hidden)]
    pub use crate::eventual::board::ChangeKind as What;
}

pub(crate) mod in_log {
    #[doc(hidden)]
    #[deprecated(since = "0.4.0", note = "use `synod::protocol::log::EpochStart`")]
    pub type Beginning = crate::log::EpochStart;

    #[doc(hidden)]
    #[deprecated(since = "0.4.0", note = "use `synod::protocol::log::LogSummary`")]
    pub type Holding = crate::log::LogSummary;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::log::state`")]
    pub mod memory {
        pub use crate::log::state::*;

        pub type Gap = crate::log::state::Gap;
        pub type Memory = DurableState;
        pub type Snapshot = crate::log::state::Snapshot;
    }
}

pub(crate) mod in_log_entries {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::log::entries::Compacted`")]
    pub type Forgotten = crate::log::entries::Compacted;
}

pub(crate) mod in_log_members {
    #[doc(hidden)]
    pub use crate::log::members::ChangeRefusal as Unchanged;
}

pub(crate) mod in_overlay {
    #[doc(hidden)]
    pub use crate::overlay::Namespace as Shelf;
    #[doc(hidden)]
    pub use crate::overlay::OverlayKind as Which;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::overlay::DurableState`")]
    pub type Memory = crate::overlay::DurableState;
}

pub(crate) mod in_overlay_chord {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::overlay::chord::VirtualNode`")]
    pub type Virtual = crate::overlay::chord::VirtualNode;
}

pub(crate) mod in_recovery {
    pub use crate::host::Survivor;
    #[doc(hidden)]
    pub use crate::recovery::Disposition as Hearing;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::recovery::StartContext`")]
    pub type Beginning = crate::recovery::StartContext;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::recovery::MissingResponses`")]
    pub type Lack = crate::recovery::MissingResponses;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::recovery::state`")]
    pub mod memory {
        pub use crate::recovery::state::*;

        pub type Damage = Corruption;
        pub type Heard = PeerState;
        pub type Life = BootId;
        pub type Memory = DurableState;
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::recovery::forced`")]
    pub mod resort {
        pub use crate::recovery::forced::*;

        pub type Resort = ForcedRecovery;
    }
}

pub(crate) mod in_recovery_message {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::recovery::message::InquiryResponse`")]
    pub type Told = crate::recovery::message::InquiryResponse;
}

pub(crate) mod in_register {
    #[doc(hidden)]
    pub use crate::register::InvalidQuorumSizes as BadSizes;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::register::QuorumSizes`")]
    pub type Sizes = crate::register::QuorumSizes;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::register::state`")]
    pub mod memory {
        pub use crate::register::state::*;

        pub type Held = Timestamped;
        pub type Memory = DurableState;
        pub type Record = crate::register::state::Record;
        pub type Timestamp = crate::register::state::Timestamp;
    }
}

pub(crate) mod in_registry {
    #[doc(hidden)]
    pub use crate::registry::Recoverable as Losses;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::registry::DurableStates`")]
    pub type Memories = crate::registry::DurableStates;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::registry::state`")]
    pub mod memory {
        pub use crate::registry::state::Persistent as Memory;
        pub use crate::registry::state::*;

        pub type Change = crate::registry::state::Change;
        pub type Table = crate::registry::state::Table;
    }
}

pub(crate) mod in_service {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::service::dedup`")]
    pub mod answers {}

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::service::chunks`")]
    pub mod pieces {
        pub use crate::service::chunks::*;

        pub type Place = FilePosition;
    }
}

pub(crate) mod in_service_kv {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::service::kv::expiry`")]
    pub mod lives {
        pub use crate::service::kv::expiry::Lifetime as Life;
        pub use crate::service::kv::expiry::*;
    }
}

pub(crate) mod in_service_reply {
    #[doc(hidden)]
    pub use crate::service::reply::LockStatus as Standing;
}

pub(crate) mod in_strong {
    #[doc(hidden)]
    #[deprecated(since = "0.4.0", note = "use `synod::protocol::strong::Replica`")]
    pub type Strong = crate::strong::Replica;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::strong::disk_full`")]
    pub mod room {
        pub use crate::strong::disk_full::*;
    }
}

pub(crate) mod in_strong_backup {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::strong::backup::BackupChunk`")]
    pub type Piece = crate::strong::backup::BackupChunk;
}

pub(crate) mod in_tpc {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::tpc::state`")]
    pub mod memory {
        pub use crate::tpc::state::*;

        pub type Memory = DurableState;
    }
}

#[doc(hidden)]
impl Description {
    #[deprecated(since = "0.2.0", note = "use `Message::about`")]
    pub fn message(message: &Message) -> Self {
        message.about()
    }

    #[deprecated(since = "0.2.0", note = "use `Record::about`")]
    pub fn record(record: &Record) -> Self {
        record.about()
    }

    #[deprecated(since = "0.2.0", note = "use `Event::about`")]
    pub fn news(event: &Event) -> Self {
        event.about()
    }

    #[deprecated(since = "0.2.0", note = "use `Facts::from`")]
    pub fn facts(&self) -> Facts {
        Facts::from(self)
    }
}

#[doc(hidden)]
impl Host {
    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn eventual(&self) -> Option<&Eventual> {
        self.protocol()
    }

    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn eventual_mut(&mut self) -> Option<&mut Eventual> {
        self.protocol_mut()
    }

    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn register(&self) -> Option<&Register> {
        self.protocol()
    }

    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn register_mut(&mut self) -> Option<&mut Register> {
        self.protocol_mut()
    }

    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn overlay(&self) -> Option<&Overlay> {
        self.protocol()
    }

    #[deprecated(since = "0.2.0", note = "the protocols of a `Host` are internal; start calls with `Host::ask`")]
    pub fn overlay_mut(&mut self) -> Option<&mut Overlay> {
        self.protocol_mut()
    }

    #[deprecated(since = "0.2.0", note = "use `set_disk_low`")]
    pub fn set_short(&mut self, disk_low: bool) {
        self.set_disk_low(disk_low);
    }

    #[deprecated(since = "0.2.0", note = "use `on_disk_full`")]
    pub fn lose_room(&mut self, durable: Durable, out: &mut Out) -> u64 {
        self.on_disk_full(durable, out)
    }
}

#[doc(hidden)]
impl ClientRequest {
    #[deprecated(since = "0.2.0", note = "use `disk_full_result`")]
    pub fn without_room(&self, node: NodeId) -> ClientResult {
        self.disk_full_result(node)
    }
}

/// Defines a deprecated alias with the former name for each of these renamed methods.
macro_rules! renamed {
    ($since:literal; $($owner:ty: $([$const:tt])? $old:ident => $new:ident($this:ident: $receiver:ty $(, $name:ident: $type:ty)*) $(-> $result:ty)?;)*) => {$(
        impl $owner {
            #[doc(hidden)]
            #[deprecated(since = $since, note = "renamed: see `renamed!` in synod-protocol's `compat.rs`")]
            pub $($const)? fn $old($this: $receiver $(, $name: $type)*) $(-> $result)? {
                $this.$new($($name),*)
            }
        }
    )*};
}

renamed! {
    "0.4.0";
    Host: tell => report_instance(self: &mut Self, instance: &Instance, out: &mut Out) -> Option<InstanceState>;
    crate::paxos::Paxos: tell => report_instance(self: &mut Self, instance: &Instance, out: &mut Out) -> Option<InstanceState>;
}

renamed! {
    "0.3.0";
    crate::bully::Bully: heard => mark_alive(self: &mut Self, from: NodeId);
    crate::eventual::board::Board: [const] memory => durable(self: &Self) -> &crate::eventual::state::DurableState;
    Host: memory_status => recovery_status(self: &Self) -> crate::recovery::Status;
    Log: [const] alarmed => incomplete_epoch(self: &Self) -> Option<crate::types::Ballot>;
    Log: farewell => broadcast_committed(self: &mut Self, out: &mut Out);
    Log: [const] memory => durable(self: &Self) -> &crate::log::state::DurableState;
    Log: tell_committed => notify_committed(self: &mut Self, to: NodeId);
    crate::paxos::Paxos: remembered => cached_state(self: &Self, instance: &Instance) -> Option<&InstanceState>;
    Recovery: begin_anew => set_restart_count(self: &mut Self, restarts: u64);
    Recovery: has_heard_enough => has_enough_responses(self: &Self, part: Part, members: &Members) -> bool;
    Recovery: is_forgotten => is_lost(self: &Self, part: Part) -> bool;
    Recovery: [const] memory => durable(self: &Self) -> &crate::recovery::state::DurableState;
    Register: [const] memory => durable(self: &Self) -> &crate::register::state::DurableState;
    crate::tpc::Tpc: [const] memory => durable(self: &Self) -> &crate::tpc::state::DurableState;
}
