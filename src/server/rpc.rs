//! XML-RPC over HTTP: the server ([`http`]), the connections to [`peers`], and the methods. Clients may also call with
//! JSON (`json`).

pub mod access;
pub(crate) mod audit;
pub(crate) mod backup;
mod budget;
pub mod client;
pub mod cluster_id;
pub(crate) mod connection;
mod encoders;
#[cfg(test)]
pub(crate) mod exchange;
pub(crate) mod handle;
pub(crate) mod in_flight;
pub(crate) mod json;
pub mod lab;
pub mod methods;
mod multicall;
pub mod node;
pub(crate) mod openapi;
pub mod peers;
pub(crate) mod pieces;
pub(crate) mod problem;
pub mod raw_connection;
pub mod record;
mod release_gate;
pub mod reply_head;
pub(crate) mod restart;
mod run;
pub(crate) mod service;
mod size;
pub mod system;
pub mod topics;
mod traced_call;
pub(crate) mod unreplicated;
mod validator1;
pub mod wire;
pub mod xray;

#[doc(inline)]
pub use synod_http as http;
