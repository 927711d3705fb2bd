//! Deprecated paths of earlier releases, forwarded to their present equivalents.
//!
//! Each `in_*` module holds the former items of one module, which re-exports them with a glob. Nothing else in the
//! crate may use this module. `tests/compat/paths.rs` names every path; the upgrade notes list the removed ones.
//!
//! The compiler ignores `#[deprecated]` on a `pub use`, so structs are type aliases, constants are copies and functions
//! are wrappers; all inherit the deprecation of their module. Enums and traits are plain re-exports and give no
//! warning, because variants cannot be imported through an alias and traits have no aliases.
//!
//! Two kinds of old paths cannot be defined here:
//!
//! - If a module still imports an item that it used to define, that import would shadow the glob. It is `pub` instead.
//! - Methods that moved to a trait of [`crate::protocol::registry`] need that trait in scope. A deprecated inherent
//!   method would shadow the trait's, and make current callers warn.

use crate::history::Op;
use crate::lab::trace::{Facts, Header};
use crate::protocol::about::About;
use crate::protocol::eventual::Eventual;
use crate::protocol::host::Host;
use crate::protocol::overlay::Overlay;
use crate::protocol::register::Register;
use crate::protocol::{Event, Message, Record};
use crate::rpc::http::{DeferredReply, Reply, Request};
use crate::sim;

/// Defines an alias for each of these structs of the module `new`.
macro_rules! aliases {
    ($($name:ident $(<$parameter:tt>)?),*) => {
        $(pub type $name $(<$parameter>)? = new::$name $(<$parameter>)?;)*
    };
}

/// Defines a copy of each of these fault constants of the module `new`.
macro_rules! faults {
    ($($name:ident),*) => {
        $(pub const $name: FaultKind = new::$name;)*
    };
}

pub(crate) mod in_root {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::service`")]
    pub mod service {
        use crate::protocol::service as new;
        pub use crate::protocol::service::snapshot::RestoreError;

        aliases!(Services);

        pub mod board {
            use crate::protocol::service::board as new;
            pub use crate::protocol::service::board::BoardChange;

            aliases!(BoardEvent, Post);
        }

        pub mod command {
            use crate::protocol::service::command as new;
            pub use crate::protocol::service::command::{Action, Malformed};

            aliases!(Command<'a>, Fence<'a>, RequestKey<'a>);
            pub const VERSION: u8 = new::VERSION;

            pub fn stamp(bytes: &mut [u8], time_ms: u64) {
                new::stamp(bytes, time_ms);
            }
        }

        pub mod files {
            use crate::protocol::service::files as new;
            pub use crate::protocol::service::files::FileChange;

            aliases!(FileEvent, FileInfo, FileText);
        }

        pub mod journal {
            use crate::protocol::service::journal as new;

            aliases!(Watched<E>);
        }

        pub mod kv {
            use crate::protocol::service::kv as new;
            pub use crate::protocol::service::kv::KvChange;

            aliases!(KvEntry, KvEvent, Page<T>);
        }

        pub mod limits {
            use crate::protocol::service::limits as new;

            aliases!(Limits);
        }

        pub mod locks {
            use crate::protocol::service::locks as new;

            aliases!(LockInfo);
        }

        pub mod reply {
            use crate::protocol::service::reply as new;
            pub use crate::protocol::service::reply::{Notice, Outcome, Refusal, Reply, Resource, Standing};

            aliases!(Position);
        }

        pub mod sessions {}
    }
}

pub(crate) mod in_rpc {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::api`")]
    pub mod answers {
        use crate::api as new;
        pub use crate::api::Whose;

        aliases! {
            ClockRow, Decided, FaultRow, GateRow, Held, InstanceRow, Member, Proposed, Restarted, Status, Version
        }
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::rpc::http`")]
    pub mod door {
        use std::path::Path;

        use crate::rpc::http as new;
        pub use crate::rpc::http::{Service, Stream, TlsError};

        aliases!(Headers<'a>, Options, Reply, Request<'a>);

        #[deprecated(since = "0.2.0", note = "use `synod::rpc::http::Server`")]
        pub type Door = new::Server;

        #[deprecated(since = "0.2.0", note = "use `synod::rpc::http::DeferredReply`")]
        pub type Promise = new::DeferredReply;

        // `server_config_for_clients_of` is not restored: it required client certificates, which are optional with
        // `Certified::read_for_clients_of`. Forwarding would silently admit more clients.
        #[deprecated(since = "0.2.0", note = "use `synod::rpc::http::Certified::read`")]
        pub fn server_config(cert_pem: &Path, key_pem: &Path) -> Result<new::Certified, TlsError> {
            new::Certified::read(cert_pem, key_pem)
        }
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::faults`")]
    pub mod faults {
        use crate::protocol::faults as new;

        aliases!(FaultKind);
        faults! {
            APART, BAD_OPTION, CHANGING, COMPARE, DISK_FULL, EXISTS, FENCED, FORBIDDEN, FORGOTTEN, FULL,
            HALF_WRITTEN, IGNORED, KEY_TOO_LONG, MEMBER, MEMBER_COUNT, NEWCOMER_SILENT, NOT_A_LAB, NOT_CONFIRMED,
            NOT_FOUND, NOT_HOLDER, NOT_NOW, NOT_REACHED, NO_KEY, NO_LINK, NO_MEMBER, OVERLAY_FULL, PREEMPTED,
            RESTARTED, REUSED, STOPPED, SUPERSEDED, TOO_LARGE, UNAVAILABLE, UNKNOWN
        }
        pub const FAULTS: [FaultKind; new::FAULTS.len()] = new::FAULTS;
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::api`")]
    pub mod overlay {
        use crate::api as new;

        aliases!(FingerRow, KeyAnswer, OverlayOptions, OwnRow, PointRow, RingAnswer);
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::api`")]
    pub mod strong {
        use crate::api as new;
        pub use crate::api::Consistency;

        aliases!(ChangeOptions, ReadOptions, WriteOptions);

        pub mod answers {
            use crate::api as new;

            aliases! {
                EventRow, FileAnswer, FileRow, Freshness, Got, History, KeyRow, Listed, LockAnswer, LockRow,
                MembersAnswer, OutcomeAnswer, PostRow, Watched, Wrote
            }

            #[deprecated(since = "0.2.0", note = "use `synod::api::StrongStatus`")]
            pub type LeaderAnswer = new::StrongStatus;
        }
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::values`")]
    pub mod text {
        use crate::protocol::{types, values};
        use crate::xmlrpc;

        pub fn shown(value: &types::Value) -> String {
            values::shown(value)
        }

        pub fn shown_value(value: &xmlrpc::Value) -> String {
            values::shown_value(value)
        }
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::api`")]
    pub mod weak {
        use crate::api as new;

        aliases!(ListOptions, RegisterOptions);

        pub mod answers {
            use crate::api as new;

            aliases!(BoardStatus, EntryRow, Quorum, ReadAnswer, Written);

            #[deprecated(since = "0.2.0", note = "use `synod::api::Changes`")]
            pub type Watched = new::Changes;

            #[deprecated(since = "0.2.0", note = "use `synod::api::ChangeRow`")]
            pub type EventRow = new::ChangeRow;
        }
    }
}

pub(crate) mod in_rpc_methods {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::api::ProposeOptions`")]
    pub type ProposeOptions = crate::api::ProposeOptions;
}

pub(crate) mod in_rpc_peers {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::rpc::client::PEER_TIMEOUT`")]
    pub const TIMEOUT: std::time::Duration = crate::rpc::client::PEER_TIMEOUT;
}

pub(crate) mod in_rpc_wire {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::values::MAX_VALUE_BYTES`")]
    pub const MAX_VALUE_BYTES: usize = crate::protocol::values::MAX_VALUE_BYTES;
}

pub(crate) mod in_node {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::server::Node`")]
    pub type Node = crate::server::Node;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::server::Settings`")]
    pub type Settings = crate::server::Settings;
}

#[doc(hidden)]
impl About {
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
impl DeferredReply {
    #[deprecated(since = "0.2.0", note = "use `send`")]
    pub fn keep(self, reply: Reply) {
        self.send(reply);
    }
}

#[doc(hidden)]
impl Reply {
    #[deprecated(since = "0.2.0", note = "use `header`")]
    pub fn has_header(&self, name: &str) -> bool {
        self.header(name).is_some()
    }
}

#[doc(hidden)]
impl Request<'_> {
    #[deprecated(since = "0.2.0", note = "use `defer`")]
    pub fn promise(&self) -> Option<(DeferredReply, Reply)> {
        Some(self.defer())
    }
}

#[doc(hidden)]
impl Op {
    #[deprecated(since = "0.2.0", note = "use `texts`")]
    pub fn text(&self) -> Option<&str> {
        self.texts().first().copied()
    }
}

#[doc(hidden)]
impl Header {
    #[deprecated(since = "0.2.0", note = "use `synod::sim::Options::of`")]
    pub fn options(&self) -> Option<sim::Options> {
        sim::Options::of(self)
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
}
