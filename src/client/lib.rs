//! A synchronous client of a Synod cluster. The crate `synod` exports it as `synod::client`.
//!
//! A [`Client`] takes the addresses of any nodes, and discovers the others. It skips nodes that are down, hung or cut off,
//! and retries each call until its deadline. A retried write is applied exactly once.
//!
//! ```no_run
//! use std::time::Duration;
//!
//! let client = synod_client::Client::connect(["127.0.0.1:8000"])?;
//! client.put("replicas", &3)?;
//! assert_eq!(client.get::<u32>("replicas")?.map(|entry| entry.value), Some(3));
//!
//! let lock = client.lock("job", Duration::from_secs(30))?;
//! lock.fenced().increment("runs", 1)?;
//! lock.release()?;
//! # Ok::<(), synod_client::Error>(())
//! ```
//!
//! | to | use |
//! |---|---|
//! | connect | [`Client::connect`], [`Client::from_env`], or a [`Builder`] for TLS and credentials |
//! | choose one value | [`Client::propose`], [`Client::decided`] |
//! | store keys | [`Client::put`], [`Client::get`], [`Client::list`], [`Transaction`], [`Client::watch`] |
//! | make many calls at once | [`Client::propose_many`], [`Client::put_many`], or threads that share a client |
//! | coordinate | [`Lock`], [`Session`] |
//! | store text | [`Client::append_to_file`], [`Client::post`], [`Client::post_eventually`] |
//! | call any other method | [`Client::call`] |
//!
//! Values are serde types, laid out as by `serde_json`: an enum variant with data is a struct with one member, and an
//! integer map key is a string. [`Bytes`] is `<base64>`. A value reads back equal, or its write fails with
//! [`ErrorKind::InvalidInput`]. XML-RPC has no null, so only a struct's field may be `None`. The field is left out, and
//! the member `$none` lists its name, so that it reads back as `None` even if it has a `default`. The exceptions come
//! from serde attributes, which a serializer cannot see:
//!
//! - A field that `skip_serializing_if` leaves out reads back as its `default`, even if it was `None`.
//! - A member of your own that is named `$none` and lists strings is read as that list.
//! - Under `flatten`, `tag` and `untagged`, reading an integer key can fail with [`ErrorKind::WrongType`].
//! - An `untagged` enum reads back as the first variant that fits.
//!
//! An [`Error`] is *definite* (the call had no effect) or *indefinite* (it may have had one, or may yet).
//!
//! The client calls a cluster's own services. Replicating your own state machine is not a goal.

mod boards;
mod builder;
mod call;
mod client;
mod endpoints;
mod error;
mod files;
mod interrupt;
mod keys;
mod lock;
mod many;
mod multicall;
mod outage;
mod paxos;
mod session;
mod transaction;
mod value;
mod watch;

// The hidden modules below are public only for use by the server and the `synod` program.
#[doc(hidden)]
pub mod cluster_id;
#[doc(hidden)]
pub mod environment;
#[doc(hidden)]
pub mod failover;
#[doc(hidden)]
pub mod hedge;
#[doc(hidden)]
pub mod lease;
#[doc(hidden)]
pub mod lock_wait;
#[doc(hidden)]
pub mod monitored;
#[doc(hidden)]
pub mod node;
#[doc(hidden)]
pub mod node_id;
#[doc(hidden)]
pub mod resolver;
#[doc(hidden)]
pub mod transport;

pub use boards::{EventualPost, Post, PostEvent};
pub use builder::Builder;
pub use client::Client;
pub use error::{Error, ErrorKind, Result};
pub use files::FileInfo;
pub use keys::{Entry, KeyEvent, Listing, Written};
pub use lock::Lock;
pub use paxos::Chosen;
pub use session::Session;
pub use transaction::{Committed, Condition, Operation, Transaction};
#[doc(inline)]
pub use value::Bytes;
pub use watch::Watch;
