//! The lab: gates hold messages back to make races reproducible, links fail on demand, and the trace records all events
//! for pictures and explanations.

mod compat;
pub mod diagram;
pub mod explain;
pub mod gates;
pub mod links;
pub mod names;
pub mod parent;
pub mod scenario;
pub mod steps;
pub mod trace;
pub mod xray;
