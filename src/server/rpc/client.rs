//! An XML-RPC client of one node, without retries. Programs that call a cluster use `synod::client`.

pub use synod_client::node::{
    Authorities, CallError, Calling, Client, Identity, PEER_TIMEOUT, Traffic, UNIX, open_socket,
};
pub(super) use synod_client::node::{CONNECT_TIMEOUT, decode, status_hint};
