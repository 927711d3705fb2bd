//! The lab: gates hold messages back to make races reproducible, links fail on demand, and the trace records all events
//! for pictures and explanations.

// ALIASES
#[doc(hidden)]
pub extern crate self as lab;
use synod_protocol as protocol;
use synod_xmlrpc as xmlrpc;
// END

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
