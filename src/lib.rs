//! Synod: Paxos servers that speak XML-RPC, and a replicated coordination store on a Multi-Paxos log.
//!
//! The manual is in [`guide`]; [`guide::architecture`] describes the crates and threads, and [`guide::code`] follows
//! requests through the source.
//!
//! # The public API
//!
//! | to | use |
//! |---|---|
//! | call a cluster | [`client`], which is also the small crate `synod-client` |
//! | call any method of one node | [`rpc::client::Client`], as in the first example |
//! | embed a node | [`server::Node`] and [`server::Settings::new`], as in the second example |
//! | encode and decode XML-RPC | [`xmlrpc`], as in the third example |
//!
//! The public API is [`client`], and the names that the three examples use. **Everything else is internal**: it is
//! public only for the program and its tests, and may change in any release. To study the protocols, read
//! [`protocol::paxos`], then [`protocol::log`] and [`node::driver`].
//!
//! # Calling one node
//!
//! Any node accepts any request. Parameters are a tuple, and [`guide::reference`] lists the methods.
//!
//! ```
//! use std::time::Duration;
//! use synod::api::{Got, Proposed, Whose, Wrote};
//! use synod::rpc::client::Client;
//! use synod::xmlrpc::{Value, from_fragment};
//! # let (data, listener) = (tempfile::tempdir()?, std::net::TcpListener::bind("127.0.0.1:0")?);
//! # let (id, address) = ("1".parse()?, listener.local_addr()?.to_string());
//! # let settings = synod::server::Settings::new(id, [(id, address.clone())].into(), data.path().into());
//! # let _node = synod::server::Node::start(synod::server::Settings { new: true, ..settings }, listener)?;
//!
//! let client = Client::new(&address, Duration::from_secs(10));
//!
//! // Single-decree Paxos: a chosen value never changes.
//! let first: Proposed = client.call("propose", &("red",))?;
//! let second: Proposed = client.call("propose", &("blue",))?;
//! assert_eq!((second.value, second.outcome), (first.value, Whose::Anothers));
//!
//! // The replicated key-value store. A stored value is kept in its XML-RPC form.
//! let _: Wrote = client.call("kv.put", &("replicas", 3))?;
//! let got: Got = client.call("kv.get", &("replicas",))?;
//! assert_eq!(from_fragment(got.value.ok_or("not found")?.as_str())?, Value::Int(3));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A failed call is *definite* (it had no effect) or *indefinite* (it may have had one): see [`rpc::client::CallError`].
//!
//! # Embedding a node
//!
//! A node runs on its own threads until it is stopped or dropped. This one is the only member of a new cluster.
//!
//! ```
//! use std::collections::BTreeMap;
//! use std::net::TcpListener;
//! use synod::protocol::types::NodeId;
//! use synod::server::{Node, Settings};
//!
//! let data = tempfile::tempdir()?;
//! let listener = TcpListener::bind("127.0.0.1:0")?;
//! let id: NodeId = "1".parse()?;
//! let members = BTreeMap::from([(id, listener.local_addr()?.to_string())]);
//!
//! // Set `new` only at the first start of a cluster.
//! let settings = Settings { new: true, ..Settings::new(id, members, data.path().to_owned()) };
//! let node = Node::start(settings, listener)?;
//! println!("listening on {}", node.address());
//! node.stop()?;
//! assert!(data.path().join("node.db").exists());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Using the codec
//!
//! ```
//! use serde::{Deserialize, Serialize};
//! use synod::xmlrpc::{self, Call, Limits};
//!
//! #[derive(Debug, PartialEq, Serialize, Deserialize)]
//! struct Point {
//!     x: i32,
//!     y: i32,
//! }
//!
//! let mut request = Vec::new();
//! xmlrpc::to_call("mirror", &(Point { x: 1, y: 2 },), &mut request)?;
//!
//! let call = Call::parse(str::from_utf8(&request)?, &Limits::default())?;
//! assert_eq!(call.method(), "mirror");
//! let (point,): (Point,) = call.params()?;
//! let mut response = Vec::new();
//! xmlrpc::to_response(&Point { x: point.y, y: point.x }, &mut response)?;
//!
//! // The outer result is the decoder's; the inner one is the server's result or fault.
//! assert_eq!(xmlrpc::from_response(&response, &Limits::default())?, Ok(Point { x: 2, y: 1 }));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#[doc(inline)]
pub use synod_server::{api, guide, node, rpc, startup as server};
#[doc(inline)]
pub use {
    synod_client as client, synod_history as history, synod_protocol as protocol, synod_sim as sim,
    synod_xmlrpc as xmlrpc,
};
// The program's own parts. Their crates document them.
#[doc(no_inline)]
pub use {
    synod_lab as lab,
    synod_protocol::mutants,
    synod_server::{control, formats},
    synod_store as store,
};
