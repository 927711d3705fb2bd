//! What a caller and a node must agree on: the name, help, parameters and result of each method, and the limits and
//! faults. Clients depend on this crate alone; the server's module `methods` implements the methods.
//!
//! [`method`] explains the form of a definition. Each service has a module with its methods, and [`calls`] has what
//! they share. [`types`] are the identifiers and values that the protocols use too.
//!
//! This crate is internal to Synod. Only the items that `synod-client` or an example of `synod` shows are a public API.

pub mod acl;
pub mod board;
pub mod calls;
pub mod cluster;
pub mod cursor;
pub mod elections;
pub mod endpoints;
pub mod eventual;
pub mod faults;
pub mod files;
pub mod history;
pub mod kv;
pub mod locks;
pub mod method;
pub mod outcome;
pub mod overlay;
pub mod pages;
pub mod paxos;
pub mod queues;
pub mod register;
pub mod release;
pub mod ring;
pub mod sessions;
pub mod text;
pub mod tpc;
pub mod txn;
pub mod types;
pub mod usage;
pub mod values;
