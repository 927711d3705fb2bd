//! The driver's inputs, and the actions that result from them.

use std::sync::Arc;
use std::sync::mpsc::SyncSender;

use synod_lab::links::FaultAction;
use synod_lab::trace;
use synod_protocol::ask::{ClientRequest, ClientResult, Run};
use synod_protocol::clock::Stamp;
use synod_protocol::cluster::Issued;
use synod_protocol::delivery::{Arrival, Outgoing};
use synod_protocol::host::{Era, Extent, Host, Sender};
use synod_protocol::recovery::Identity;
use synod_protocol::strong::snapshots::Due;
use synod_protocol::types::{Instance, NodeId};
use synod_protocol::{Message, Out, Record};

use super::decided_files::Task;
use super::status::Snapshot;
use crate::methods::Topic;

/// Passes a response to the waiting thread or connection. It must not block.
pub(crate) type Responder<T> = Box<dyn FnOnce(T) + Send>;
/// A callback that passes the result of a [`ClientRequest`] to its client. It also receives the protocols' current
/// state, the `Host`. That argument is `None` for a [`ClientResult::Chosen`] whose response had to wait for the decided
/// files.
pub(crate) type Completion = Box<dyn FnOnce(Option<&Host>, ClientResult) + Send>;
/// Reads the protocols' state once all of it is durable, and responds to the client.
pub(crate) type ReadFn = Box<dyn FnOnce(&Host) + Send>;
/// A callback that checks whether the change that a client awaits has happened. If so, it responds to the client and
/// returns `true`. Its second argument is `true` for the final check, which must always respond.
pub(crate) type Watch = Box<dyn FnMut(&Host, bool) -> bool + Send>;
/// A callback that mutates the protocols' state. Its argument is `None` if the disk is full. It returns a second
/// callback, which responds to the client. The argument of that callback is whether the batch was persisted.
pub(crate) type MutateFn = Box<dyn FnOnce(Option<(&mut Host, &mut Out)>) -> Responder<bool> + Send>;

/// An input of the driver.
pub(crate) enum Input {
    /// A client's call that involves other nodes. In a lab, `arrived` identifies the node's last restart or reset
    /// before the call was queued.
    Ask { ask: ClientRequest, deadline_ticks: u64, run: Option<Run>, arrived: Option<trace::Era>, end: Completion },
    /// A client's call that changes only this node.
    Act(MutateFn),
    /// A client reads this node's state.
    Look(ReadFn),
    /// A client waits for a change of the topic, at most `deadline_ticks`.
    Watch { topic: Topic, watch: Watch, deadline_ticks: u64 },
    /// A peer's process has ended.
    Disconnected(NodeId),
    /// The snapshot writer has finished; `None` if the disk was full.
    StateWritten(Option<Box<Due>>),
    /// A message from a peer or a guest (a lab client that sends Paxos messages itself), which waits for the response.
    Call { sender: Sender, message: Message, clock: Option<Stamp>, reply: Responder<PeerResponse> },
    /// Messages that need no response: peers' responses, and loopback messages that a gate released.
    Arrived(Vec<Arrival>),
    /// Wakes the driver, because a batch queue holds a call that the driver is ready to process.
    Waiting,
    /// This node's part of a lab's restart. `reply` gets whether it was persisted.
    Restart { era: Era, extent: Extent, issued: Issued, reply: Responder<bool> },
    /// Requests the node's status, with at most `limit` instances, starting at `from`.
    Status { from: Option<Instance>, limit: usize, reply: SyncSender<Snapshot> },
    /// The last input: the driver flushes pending writes and stops.
    Stop,
}

/// A node's response to a protocol message from a peer or a lab client.
#[derive(Debug)]
pub(crate) struct PeerResponse {
    /// The responding node.
    pub(crate) from: NodeId,
    /// Its incarnation, boot count and cluster.
    pub(crate) identity: Arc<Identity>,
    /// Its generation.
    pub(crate) generation: u64,
    /// Its logical clocks.
    pub(crate) clock: Stamp,
    /// The message addressed to the sender, if there is one.
    pub(crate) message: Option<Message>,
    /// Why the request was ignored, if it was.
    pub(crate) ignored: Option<&'static str>,
    /// The injected link fault, if any, for this response.
    pub(crate) link_fault: FaultAction,
}

/// An effect that the driver carries out after stepping the protocols.
pub(super) enum Action {
    /// Writes and syncs a record, before any later message or response leaves.
    Save(Record),
    /// Writes a record that needs no sync; later messages do not wait for it.
    Note(Record),
    /// Sends a message to a peer.
    Send(Outgoing),
    /// Responds to a protocol message from the given node.
    Respond(NodeId, Responder<PeerResponse>, PeerResponse),
    /// Writes or removes decided files.
    Write(Task),
    /// Completes a client's call with its result.
    End(Completion, ClientResult),
    /// Serves a client's local read.
    Look(ReadFn),
    /// Responds with the node's status.
    Status { from: Option<Instance>, limit: usize, reply: SyncSender<Snapshot> },
    /// A callback that gets whether the batch was persisted. Runs after the batch's decided files are written.
    Then(Responder<bool>),
    /// Responds to a restart. Like [`Action::Then`], but also waits until the decided files of earlier turns are
    /// written or deleted.
    Restarted(Responder<bool>),
}
