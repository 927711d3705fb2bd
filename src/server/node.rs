//! The driver that runs a node's protocols, with its queues, its store and its clocks.
//!
//! # Threads
//!
//! An idle client connection holds no thread. Any thread that adds an input may run the driver: see `combining_queue`.
//! `ID` is the node's ID.
//!
//! | thread | count | purpose |
//! |---|---|---|
//! | `ID driver` | 1 | runs the ticks, and the [`driver`] when no other thread does |
//! | `ID files` | 1 | writes the decided files, and responds to the calls that wait for them |
//! | `ID snapshot` | 1 per job | writes a snapshot or frees an old one, either of which would block the driver |
//! | `checkpointer` | 1 | runs the store's WAL checkpoints |
//! | `ID to PEER` | 2 per peer | reads responses and reconnects; one is for elections only; see [`crate::rpc::peers`] |
//! | `peer-send` | 1 per blocked send | finishes a request that did not fit into the socket's buffer |
//! | `lookup` | 1 per running lookup | resolves a host name, while callers use its last good addresses |
//! | `http-accept` | 1 per listener | accepts connections on the TCP port or the Unix socket |
//! | `http-poller` | 1 per listener | watches all waiting connections, starts small calls and sends their replies; see [`crate::rpc::http`] |
//! | `http-N` | a pool per listener | serves all other requests; grows by one per blocking call or event stream |
//! | `encoder-N` | 2 per process | encodes and sends large responses; started by the first one |
//! | `page-poll`, `page-call` | 0 or 1; 1 per call | fetch the nodes' state while a web page is open |
//! | `restart` | 1 per peer | calls the other nodes during a lab's restart |
//!
//! Lab operations from the web page also start an unnamed thread per call.

pub(crate) mod backlog;
pub(crate) mod batch_queue;
pub(crate) mod combining_queue;
pub(crate) mod decided_files;
mod disk_space;
pub mod driver;
pub(crate) mod input;
pub(crate) mod latency;
pub mod measure;
pub mod phases;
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
use synod_lab::trace::Era;
use synod_protocol::delivery::Outgoing;
use synod_protocol::host::Problem;
use synod_protocol::types::NodeId;
use synod_store::StoreError;

pub use self::disk_space::FreeSpace;

/// A large call to a peer that is taking long, but is still making progress.
pub(crate) struct Transfer {
    pub(crate) peer: NodeId,
    /// Whether an overlay's values are what makes the call large.
    pub(crate) is_of_overlay: bool,
}

/// Carries the driver's messages to the other nodes. No call blocks.
pub(crate) trait Transport: Send + Sync {
    /// Sends a message, unless a lab gate holds it.
    fn send(&self, outgoing: Outgoing);

    /// Passes a message that this node sends to itself through the lab's gates. Returns `None` if a gate holds the
    /// message.
    fn admit(&self, outgoing: Outgoing) -> Option<Outgoing>;

    /// Sends the held and delayed messages that have become due. The driver calls this at every tick.
    fn release_due(&self);

    /// Whether messages may be delayed, so that [`Transport::release_due`] must be called on time.
    fn delays_messages(&self) -> bool;

    /// Sets the peers and their addresses.
    fn set_peers(&self, addresses: BTreeMap<NodeId, Arc<str>>);

    /// The typical round trip to each peer that responds.
    fn round_trips(&self) -> BTreeMap<NodeId, Duration>;

    /// How many requests may be in flight to a peer.
    fn window(&self, peer: NodeId) -> u32;

    /// For each peer that owes a response, how long this node has been calling it without getting any.
    fn unanswered(&self) -> BTreeMap<NodeId, Duration>;

    /// Whether calls to a peer have failed, or been turned away, for as long as a single call may take.
    fn has_given_up(&self, peer: NodeId) -> bool;

    /// Whether this node refuses a peer because of its release.
    fn has_unsupported_peer(&self) -> bool;

    fn transfers(&self) -> Vec<Transfer>;

    /// The injected link fault, if any, for a response to `to`.
    fn link_fault(&self, to: NodeId) -> FaultAction;

    /// Clears all injected faults, and drops the held and delayed messages.
    fn clear_faults(&self);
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
    /// The operating system could not provide a thread, a file or a socket.
    #[error("{doing}: {source}")]
    Io {
        /// The operation that failed.
        doing: &'static str,
        /// The system's error.
        source: io::Error,
    },
    /// A thread panicked. This is a bug; the diagnostic log has the details.
    #[error("the node's driver panicked; this is a bug; see the diagnostic log")]
    Panicked,
}

impl NodeError {
    fn duplicate(node: NodeId, peer: NodeId) -> Self {
        Self::Settings(format!(
            "another process is running as node {node}, at the address that member {peer} has for it; correct --id and \
             use an empty directory, or, to replace that process, stop it and run 'members update {node} HOST:PORT'"
        ))
    }
}
