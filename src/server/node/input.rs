//! The driver's inputs, and the actions that result from them.

use std::sync::Arc;
use std::sync::mpsc::SyncSender;

use synod_lab::links::FaultAction;
use synod_protocol::ask::{Ask, Done};
use synod_protocol::clock::Stamp;
use synod_protocol::delivery::{Arrival, Outgoing};
use synod_protocol::host::{Host, Sender};
use synod_protocol::method::Topic;
use synod_protocol::recovery::Identity;
use synod_protocol::strong::snapshots::Due;
use synod_protocol::types::{Instance, NodeId};
use synod_protocol::{Message, Out, Record};

use super::decided_files::Task;
use super::status::Snapshot;

/// Passes an answer to the thread or connection that waits for it. It must not block.
pub(crate) type Responder<T> = Box<dyn FnOnce(T) + Send>;
/// Passes the result of an [`Ask`] to its client. The host shows the state at that moment; it is absent for
/// [`Done::Chosen`] when the answer had to wait for the decided files.
pub(crate) type Completion = Box<dyn FnOnce(Option<&Host>, Done) + Send>;
/// Reads the protocols' state when all of it is saved, and answers the client.
pub(crate) type ReadFn = Box<dyn FnOnce(&Host) + Send>;
/// Checks whether the change that a client waits for has happened, and if so answers and returns `true`. The second
/// argument says that this is the last check: then it answers in any case.
pub(crate) type Watch = Box<dyn FnMut(&Host, bool) -> bool + Send>;
/// Changes the protocols at once, or gets `None` if the disk is too full to save the change. The function that it
/// returns answers the client, and learns whether all effects of the batch were saved.
pub(crate) type MutateFn = Box<dyn FnOnce(Option<(&mut Host, &mut Out)>) -> Responder<bool> + Send>;

/// An input of the driver.
pub(crate) enum Input {
    /// A client's call that involves other nodes.
    Ask { ask: Ask, deadline_ticks: u64, end: Completion },
    /// A client's call that changes only this node.
    Act(MutateFn),
    /// A client reads this node's state.
    Look(ReadFn),
    /// A client waits for a change of the topic, at most `deadline_ticks`.
    Watch { topic: Topic, watch: Watch, deadline_ticks: u64 },
    /// A peer's process has ended.
    Disconnected(NodeId),
    /// The state of the snapshot that was due is on disk; `None` if there was no space for it.
    StateWritten(Option<Box<Due>>),
    /// A peer's or a guest's message as a call: the sender waits for this node's answer.
    Call { sender: Sender, message: Message, clock: Option<Stamp>, reply: Responder<PeerResponse> },
    /// Messages without a waiting sender: peers' answers to this node's calls, and what this node sent to itself and a
    /// gate released.
    Arrived(Vec<Arrival>),
    /// A batch queue holds a call that the driver can use.
    Waiting,
    /// Forgets the single decisions, or all. `reply` gets the generation, or `None` if the disk is too full to save that.
    Restart { all: bool, reply: Responder<Option<u64>> },
    /// Deletes the instance `default`. `reply` gets the number of resets, or `None` if the disk is too full to save that.
    Reset { reply: Responder<Option<u64>> },
    /// Asks for the node's state, with at most `limit` instances, beginning with `from`.
    Status { from: Option<Instance>, limit: usize, reply: SyncSender<Snapshot> },
    /// The last input: the driver writes what is left, and ends.
    Stop,
}

/// What the receiver of a message answers to the sender that waits.
#[derive(Debug)]
pub(crate) struct PeerResponse {
    /// The receiver.
    pub(crate) from: NodeId,
    /// Its incarnation, its start and its cluster.
    pub(crate) identity: Arc<Identity>,
    /// The receiver's generation.
    pub(crate) generation: u64,
    /// The receiver's logical clocks.
    pub(crate) clock: Stamp,
    /// The message addressed to the sender, if there is one.
    pub(crate) message: Option<Message>,
    /// Why the receiver ignored the message, if it did.
    pub(crate) ignored: Option<&'static str>,
    /// Whether the link to the sender passes, delays or loses this answer.
    pub(crate) fate: FaultAction,
}

/// What the driver does after it has stepped the protocols, in order.
pub(super) enum Action {
    Save(Record),
    Note(Record),
    Send(Outgoing),
    React(NodeId, Responder<PeerResponse>, PeerResponse),
    Write(Task),
    End(Completion, Done),
    Look(ReadFn),
    Status {
        from: Option<Instance>,
        limit: usize,
        reply: SyncSender<Snapshot>,
    },
    /// Learns whether the batch was saved. Runs after the file writer has handled the batch's decided files.
    Then(Responder<bool>),
}
