//! Teaching tools: gates hold messages to make races reproducible, links inject network faults, and traces record events
//! for diagrams and explanations.
//!
//! This crate is internal to Synod. Its items may change in any release.

pub mod diagram;
pub mod explain;
pub mod gates;
pub mod links;
pub mod names;
pub mod parent;
pub mod rules;
pub mod scenario;
pub mod steps;
pub mod topics;
pub mod trace;
pub mod words;
pub mod xray;
