//! Teaching tools: gates hold messages to make races reproducible, links inject network faults, and traces record events
//! for diagrams and explanations.

mod compat;
pub mod diagram;
pub mod explain;
pub mod gates;
pub mod links;
pub mod names;
pub mod parent;
#[doc(hidden)]
pub mod rules;
pub mod scenario;
pub mod steps;
#[doc(hidden)]
pub mod topics;
pub mod trace;
#[doc(hidden)]
pub mod words;
pub mod xray;
