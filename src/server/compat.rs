//! Deprecated paths of earlier releases. The facade's `src/compat.rs` explains the technique.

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

        // The former `server_config_for_clients_of` deliberately has no shim. It required client certificates, whereas
        // its successor `ServerCertificate::read_for_clients_of` makes them optional. A shim would silently admit more
        // clients.
        #[deprecated(since = "0.2.0", note = "use `synod::rpc::http::ServerCertificate::read`")]
        pub fn server_config(cert_pem: &Path, key_pem: &Path) -> Result<new::ServerCertificate, TlsError> {
            new::ServerCertificate::read(cert_pem, key_pem)
        }
    }

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::protocol::faults`")]
    pub mod faults {
        use synod_protocol::faults as new;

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
        use synod_protocol::{types, values};
        use synod_xmlrpc as xmlrpc;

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
    pub const MAX_VALUE_BYTES: usize = synod_protocol::values::MAX_VALUE_BYTES;
}

pub(crate) mod in_node {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::node::FreeSpace`")]
    pub type Room = crate::node::FreeSpace;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::server::Node`")]
    pub type Node = crate::startup::Node;

    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::server::Settings`")]
    pub type Settings = crate::startup::Settings;
}

pub(crate) mod in_api {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::api::BackupChunk`")]
    pub type Piece = crate::api::BackupChunk;
}

pub(crate) mod in_node_status {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::node::status::RecoveryStatus`")]
    pub type MemoryStatus = crate::node::status::RecoveryStatus;
}

pub(crate) mod in_rpc_access {
    #[doc(hidden)]
    #[deprecated(since = "0.2.0", note = "use `synod::rpc::access::Principal`")]
    pub type Known = crate::rpc::access::Principal;
}
