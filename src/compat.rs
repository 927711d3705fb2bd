//! Deprecated paths of earlier releases, forwarded to their present equivalents.
//!
//! Results and messages may gain fields and variants in any release, so match them with `..` and `_`. 0.5.0 extended
//! `api::Restarted`, `api::TracePage`, `lab::explain::story::Ballot`, `node::status::Snapshot`,
//! `protocol::eventual::message::Tell`, `protocol::recovery::message::Page`, `protocol::strong::Failure` and
//! `sim::manual::FlightView`. 0.6.0 extended `protocol::recovery::Identity`, `protocol::recovery::message::InquiryResponse`,
//! `protocol::recovery::state::Record`, `rpc::wire::Answer` and `rpc::wire::Envelope`.
//!
//! # Porting from late 0.1.0
//!
//! Every public path of late 0.1.0 and later releases still resolves. `guide::upgrading` defines the two builds of 0.1.0.
//! All paths below are relative to `synod::`. Since 0.3.0, `protocol::paxos::Options::thrifty` has no effect.
//! Some protocol items have new names, such as `Replica` for `Strong`; `src/protocol/compat.rs` lists them.
//!
//! **0.2.0 added fields to public structs**, which breaks complete struct literals and patterns. That affects every
//! program that embeds a node, because 0.1.0 had no constructor for `Settings`.
//!
//! | Struct | New fields | Fix |
//! |---|---|---|
//! | `server::Settings` | `decided_files` | set it to `true` for the old behaviour, or end with `..Settings::new(id, members, data)` |
//! | `api::WriteOptions` | `keep_ttl` | end with `..Default::default()` |
//! | `api::KeyOptions` | `delimiter` | the same |
//! | `api::LimitsChange` | `instances` | the same |
//! | `api::OperationRow` | `keep_ttl`, `delete_prefix` | the same |
//! | `protocol::paxos::Options` | `fast`, `archive` | the same |
//!
//! So did `rpc::http::Options`, results such as `api::Wrote` and `api::Status`, and several protocol messages and states.
//!
//! # Porting from early 0.1.0
//!
//! ## Moved
//!
//! The old paths and method names still resolve. The compiler warns and names the successor, except for enums, traits and
//! items marked †.
//!
//! | Old | New |
//! |---|---|
//! | `service` and its nine submodules | `protocol::service`; `RestoreError` is in its `snapshot` |
//! | `rpc::answers`, `rpc::overlay`, `rpc::strong`, `rpc::strong::answers` | `api`; `LeaderAnswer` is `StrongStatus` |
//! | `rpc::weak`, `rpc::weak::answers` | `api`; `Watched` is `Changes`, `EventRow` is `ChangeRow` |
//! | `rpc::door` | `rpc::http`; `Door` is `Server`, `Promise` is `DeferredReply`, `server_config` is `ServerCertificate::read` |
//! | `rpc::faults` | `protocol::faults` |
//! | `rpc::text`, `rpc::wire::MAX_VALUE_BYTES` | `protocol::values` |
//! | `node::{Node, Settings}` | `server` |
//! | `rpc::methods::ProposeOptions`, `node::status::StrongStatus`† | `api` |
//! | `rpc::peers::Kind`, `rpc::peers::Outgoing`† | `protocol::delivery` |
//! | `rpc::peers::TIMEOUT` | `rpc::client::PEER_TIMEOUT` |
//! | `rpc::access::Role` | `protocol::method` |
//! | `lab::trace::about::About`†, `lab::trace::ring::MessageId`† | `protocol::description`, `lab::trace` |
//!
//! `new`, `on_message`, `on_tick`, `meet`, `disconnected`, `abandon`, `is_blank` and `check_invariants` of `Eventual`,
//! `Register` and `Overlay`, and `apply` of their `Memory`, are trait methods. **Add this import**:
//! `use synod::protocol::registry::{Protocol, Steps, memory::Memory as _};`
//!
//! ## Removed
//!
//! | Old | Replacement |
//! |---|---|
//! | `rpc::door::server_config_for_clients_of` | `ServerCertificate::read_for_clients_of`. **It also admits clients without a certificate**: check `Request::certified` |
//! | `rpc::strong::answers::Answer`, `rpc::overlay::Answer` | the result type of each method, in `api`; `api::AnyWrote` for the outcome of a write |
//! | `rpc::strong::answers::EventRow::{id, author, text}` | `api::BoardRow`, in `api::BoardWatched` |
//! | `rpc::client::Client::traffic` | pass your own `Traffic` to `Client::counting` |
//! | `service::limits::Limits::{keys, kv_bytes, value_bytes}` | `api::KvLimits`, from `Services::kv_usage` |
//! | `protocol::{Message, Record}::{Eventual, Register, Overlay}` | the variant `Registered`, with a `registry::Message` or `registry::Record` |
//! | `protocol::Event::{Answered, Replied, Readable, Finished, Found}` | `Event::Done`, with an `ask::ClientResult` |
//! | `Durable::{eventual, register, overlay}`, the same fields of `host::Options` | the fields of `Durable::registered` and `Options::registry` |
//! | `Durable::log_damaged`, `log::Message::{Blank, Known}` | `Durable::recovery`, `recovery::Message` |
//! | `Host::propose`, `Proposal::{request, deadline_ticks}` | `Host::ask` with `ClientRequest::Propose`; request and deadline are its arguments |
//! | `Overlay::{call, chord_mut}` | `Protocol::ask` with `overlay::Ask::{Key, Ring}` |
//! | `Eventual::joining` | `Protocol::new` with a `Start` whose `founders` exclude the node |
//! | `snapshots::{Ready, Due::encode}`, `Strong::snapshot_ready` | store `Due::state`, then call `Replica::snapshot_written` |
//! | `Strong::is_broken` | none: a snapshot is decoded before `Replica` receives it |
//! | `lab::diagram::Row::us` | the time of the trace event with the index `Row::first` |
//! | `story::Ballot::unpromised`, `story::Story::answers` | `Ballot::refused`; the events of the `Trace` |
//! | `sim::disk::{Damaged, Recovered::distrusted}` | `Recovered::harmed` |
//! | `sim::overlay::net::{Member::WHICH, Net::acquaint}` | none; `Net::add` sets a node's contacts |
//! | `store::sqlite::sync_directory` | `File::open(dir)?.sync_all()` |
//! | `xmlrpc::ParamList` | `xmlrpc::from_params` |
//!
//! ## Changed signatures
//!
//! These paths have the signatures of late 0.1.0. Many types also gained fields or variants, which breaks struct literals and
//! exhaustive matches.
//!
//! | Area | Change |
//! |---|---|
//! | TLS | `server_config` returns a `ServerCertificate`; `Settings::tls` and `door::Options::tls` hold one |
//! | `rpc::access` | `add`, `remove` and `make_cluster_secret` take a callback; `add` and `list` include rules; `Access::check` takes the certificate name and address, and returns a `Result` |
//! | Results | `EventRow::{key, version}` are not optional; `OutcomeAnswer::answer` holds an `AnyWrote`; `Method::{signatures, usage}` are owned |
//! | Protocols | `new` of `Eventual`, `Register` and `Overlay` takes a `Start`; `Overlay::meet`, `Paxos::propose` and `Strong::read` take more arguments; `Services::kv_get` returns an owned entry |
//! | Replicated log | `Snapshot::state` and `Log::compact` use `Services`, not bytes; `compact` and `Entries::forget` return the dropped entries; `epoch` of `Fetch` and `Fetched` is optional |
//! | Lab and simulator | `html::draw` also takes the trace; `Header::{protocol, faults}` are strings; `Ballot::refused` is a map; `Disk::recover` cannot fail; `Member::start` takes a `Start`; the arrays `FAULTS`, `Fault::ALL`, `Protocol::ALL` and `Tally::faults` are longer |

// Every crate of the workspace that had such paths has a module like this one. Each `in_*` module holds the former
// items of one module, which re-exports them with a glob. Nothing else in the crate may use this module.
// `tests/compat/paths.rs` names every path.
//
// The compiler ignores `#[deprecated]` on a `pub use`, so structs are type aliases, constants are copies and functions
// are wrappers; all inherit the deprecation of their module. Enums and traits are plain re-exports and give no
// warning, because variants cannot be imported through an alias and traits have no aliases.
//
// Two kinds of old paths cannot be defined here:
//
// - If a module still imports an item that it used to define, that import would shadow the glob. It is `pub` instead.
// - Methods that moved to a trait of `protocol::registry` need that trait in scope. A deprecated inherent
//   method would shadow the trait's, and make current callers warn.

/// Defines an alias for each of these structs of the module `new`.
macro_rules! aliases {
    ($($name:ident $(<$parameter:tt>)?),*) => {
        $(pub type $name $(<$parameter>)? = new::$name $(<$parameter>)?;)*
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
            pub use crate::protocol::service::reply::{
                LockStatus as Standing, Notice, Outcome, Refusal, Reply, Resource,
            };

            aliases!(Position);
        }

        pub mod sessions {}
    }
}
