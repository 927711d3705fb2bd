//! The driver that runs a node's protocols, with its queues, its store and its clocks.
//!
//! # Threads
//!
//! | thread | how many | what it does |
//! |---|---|---|
//! | driver | 1 | runs the protocols and the store when no other thread does; see `combining_queue` and [`driver`] |
//! | files | 1 | writes the decided files, and answers the calls that wait for them |
//! | snapshot | 0 or 1 | writes the state of a snapshot, or frees an old one, which would block the driver |
//! | M to N | 1 a peer | brings the peer's answers to the driver, and connects again; see [`crate::rpc::peers`] |
//! | door-accept | 1 | accepts connections |
//! | door-N | 1 a connection | brings calls to the driver; sends what the driver does not: answers, changes to a page |
//! | page-look, page-ask | 1, and 1 a peer | ask the other nodes for their state while a page is open |

pub(crate) mod batch_queue;
pub(crate) mod combining_queue;
pub(crate) mod decided_files;
mod disk_space;
pub mod driver;
pub(crate) mod input;
pub(crate) mod latency;
pub mod measure;
pub mod rate_limiter;
mod reports;
pub(crate) mod snapshot_writer;
pub mod status;
#[cfg(test)]
mod tests;
mod tracer;
mod watches;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use synod_lab::links::FaultAction;
use synod_protocol::delivery::Outgoing;
use synod_protocol::types::NodeId;
use synod_store::StoreError;

pub use self::disk_space::FreeSpace;
pub use crate::compat::in_node::*;

/// What takes the driver's messages to the other nodes. No call blocks.
pub(crate) trait Transport: Send + Sync {
    /// Sends a message, unless the lab holds it.
    fn send(&self, outgoing: Outgoing);

    /// Returns a message of the node to itself, unless the lab holds it.
    fn admit(&self, outgoing: Outgoing) -> Option<Outgoing>;

    /// Sends the messages that were held or delayed until now. The driver calls this at every tick.
    fn release_due(&self);

    /// Takes the nodes that this one has something to say to, and their addresses.
    fn set_peers(&self, addresses: BTreeMap<NodeId, Arc<str>>);

    /// The typical round trip to the slowest peer that responds.
    fn round_trip(&self) -> Duration;

    /// What the lab does to an answer to this node.
    fn fate(&self, to: NodeId) -> FaultAction;

    /// Ends all faults of the lab, and drops what they held.
    fn end_faults(&self);
}

/// Why a node did not start, or stopped.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The settings contradict each other.
    #[error("{0}")]
    Settings(String),
    /// The store cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The system refused a thread, a file or a socket.
    #[error("{doing}: {source}")]
    Io {
        /// What the node was doing.
        doing: &'static str,
        /// The system's error.
        source: io::Error,
    },
    /// A thread panicked. This is a bug; the log says more.
    #[error("the node's driver panicked; this is a bug, and the log above tells more")]
    Panicked,
}
