//! The handle through which the HTTP threads reach the driver.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::{Instant, SystemTime};

use parking_lot::Mutex;
use synod_lab::parent::Parent;
use synod_lab::trace::ring::Ring;
use synod_protocol::Out;
use synod_protocol::ask::{ClientRequest, Run};
use synod_protocol::cluster::Issued;
use synod_protocol::delivery::Arrival;
use synod_protocol::host::{Era, Extent, Host, Problem};
use synod_protocol::types::Instance;

use super::access::Access;
use super::audit::Refusals;
use super::http::ServerCertificate;
use super::in_flight::InFlight;
use super::peers::Peers;
use crate::methods::slots::Slots;
use crate::methods::{NodeInfo, Topic};
use crate::node::batch_queue::BatchQueues;
use crate::node::combining_queue::CombiningQueue;
use crate::node::input::{Completion, Input, PeerResponse, ReadFn, Responder, Watch};
use crate::node::rate_limiter::RateLimiter;
use crate::node::status::Snapshot;

/// A node's identity, its shared state, and the queues to its driver. Each method sends the driver a request with a
/// callback for the result. A driver that stops drops the callback, which wakes the waiting thread.
pub struct Handle {
    pub(crate) node_info: NodeInfo,
    pub(crate) access: Access,
    pub(crate) since: Instant,
    /// The wall clock at `since`, read once: a value derived from both clocks would differ at each reading.
    pub(crate) started: SystemTime,
    /// The data directory.
    pub(crate) data: PathBuf,
    /// The seal's directory, if it differs from the data directory.
    pub(crate) seal: Option<PathBuf>,
    pub(crate) archive: Arc<synod_store::ArchiveReader>,
    pub(crate) peers: Arc<Peers>,
    /// The process that started the lab, if it takes requests.
    pub(crate) parent: Option<Parent>,
    /// The trace of recent events.
    pub(crate) ring: Arc<Ring>,
    pub(crate) inputs: Arc<CombiningQueue>,
    pub(crate) batch_queues: Arc<BatchQueues>,
    pub(crate) in_flight: Arc<InFlight>,
    /// The server certificate, if the node listens with TLS.
    pub(crate) tls: Option<ServerCertificate>,
    /// The audit log of refused calls.
    pub(crate) refusals: Refusals,
    /// Rate-limits the log lines about slow calls.
    pub(crate) slow_calls: Mutex<RateLimiter>,
    /// Request IDs for waiting calls whose clients supplied none.
    pub(crate) slots: Arc<Mutex<Slots>>,
}

/// Ends a long poll before its deadline.
#[derive(Default)]
pub(crate) struct EarlyEnd(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    /// Whether the next check is the last one.
    is_due: bool,
    /// `None` before the poll starts and after it ends.
    watch: Option<Watch>,
}

impl EarlyEnd {
    /// Stores the watch here, so that it can be ended early. Returns a proxy that the driver calls in place of the
    /// watch.
    fn share(self: &Arc<Self>, watch: Watch) -> Watch {
        self.0.lock().watch = Some(watch);
        let end = Arc::clone(self);
        Box::new(move |host, last| end.check(host, last))
    }

    fn end_now(&self, host: &Host) {
        self.0.lock().is_due = true;
        self.check(host, false);
    }

    fn check(&self, host: &Host, last: bool) -> bool {
        let mut waiting = self.0.lock();
        let last = last || waiting.is_due;
        let is_over = waiting.watch.as_mut().is_none_or(|watch| watch(host, last));
        if is_over {
            waiting.watch = None;
        }
        is_over
    }
}

impl Handle {
    /// The cluster's ID, once this node knows it.
    pub(crate) fn cluster_id(&self) -> Option<Arc<str>> {
        self.batch_queues.cluster_id.lock().clone()
    }

    /// Submits a protocol message from a peer or a lab client. `reply` gets this node's response.
    pub(crate) fn message(&self, Arrival { sender, message, clock }: Arrival, reply: Responder<PeerResponse>) {
        _ = self.inputs.send(Input::Call { sender, message, clock, reply });
    }

    /// Starts a call that involves other nodes. The driver calls `end` with the result. If the driver stops first, it
    /// drops `end`.
    pub(crate) fn ask(&self, ask: ClientRequest, deadline_ticks: u64, run: Option<Run>, end: Completion) {
        let queue = match ask {
            ClientRequest::Command { .. } => Some(&self.batch_queues.commands),
            ClientRequest::Read | ClientRequest::Renew { .. } => Some(&self.batch_queues.reads),
            ClientRequest::Propose(_) => Some(&self.batch_queues.proposals),
            _ => None,
        };
        let input = Input::Ask { ask, deadline_ticks, run, arrived: self.lab_era(), end };
        let Some(queue) = queue else {
            _ = self.inputs.send(input);
            return;
        };
        if queue.push(input) {
            // A send error can be ignored. It means that the driver has just ended, and the driver drops all queued
            // calls when it ends.
            _ = self.inputs.send(Input::Waiting);
        }
    }

    /// The node's last restart or reset; `None` in production, which has none.
    pub(crate) fn lab_era(&self) -> Option<synod_lab::trace::Era> {
        self.node_info.lab.then(|| *self.batch_queues.era.lock())
    }

    /// Runs `look` on the protocols' state once all of it is durable.
    pub(crate) fn look(&self, look: ReadFn) {
        _ = self.inputs.send(Input::Look(look));
    }

    /// Runs `act` on the protocols. `then` gets the result once all its effects are durable, or `None` if the disk is
    /// full.
    pub(crate) fn act<T: Send + 'static>(
        &self,
        act: impl FnOnce(&mut Host, &mut Out) -> T + Send + 'static,
        then: Responder<Option<T>>,
    ) {
        let act = move |host: Option<(&mut Host, &mut Out)>| -> Responder<bool> {
            let answer = host.map(|(host, out)| act(host, out));
            Box::new(move |saved| then(answer.filter(|_| saved)))
        };
        _ = self.inputs.send(Input::Act(Box::new(act)));
    }

    /// Runs `look` after every change of the topic, until `look` returns a result or `deadline_ticks` have passed. The
    /// second argument of `look` is `true` for the final run. Passing `end` to [`Handle::end_watch_early`] triggers the
    /// final run before the deadline.
    pub(crate) fn watch<T: Send + 'static>(
        &self,
        end: &Arc<EarlyEnd>,
        topic: Topic,
        deadline_ticks: u64,
        mut look: impl FnMut(&Host, bool) -> Option<T> + Send + 'static,
        then: Responder<T>,
    ) {
        let mut then = Some(then);
        let watch = move |host: &Host, last: bool| match look(host, last) {
            Some(found) => {
                if let Some(then) = then.take() {
                    then(found);
                }
                true
            }
            None => last,
        };
        let watch = end.share(Box::new(watch));
        _ = self.inputs.send(Input::Watch { topic, watch, deadline_ticks });
    }

    /// Runs the last check of a long poll now.
    pub(crate) fn end_watch_early(&self, end: Arc<EarlyEnd>) {
        self.look(Box::new(move |host| end.end_now(host)));
    }

    /// Performs this node's part of a restart. The receiver gets `false` if the disk is full.
    pub(crate) fn restart(&self, era: Era, extent: Extent, issued: Issued) -> Receiver<bool> {
        let (reply, is_saved) = sync_channel(1);
        _ = self.inputs.send(Input::Restart {
            era,
            extent,
            issued,
            reply: Box::new(move |saved| _ = reply.send(saved)),
        });
        is_saved
    }

    /// Requests the node's status, with at most `limit` instances, starting at `from`.
    pub(crate) fn status(&self, from: Option<Instance>, limit: usize) -> Receiver<Snapshot> {
        let (reply, answer) = sync_channel(1);
        _ = self.inputs.send(Input::Status { from, limit, reply });
        answer
    }

    /// A description of the state that this node has lost; `None` unless the loss keeps the node from voting in a
    /// protocol.
    pub(crate) fn lost_state(&self) -> Option<Arc<str>> {
        self.batch_queues.lost_state.lock().clone()
    }

    pub(crate) fn is_database_missing(&self) -> bool {
        self.batch_queues.problems.lock().iter().any(|problem| problem.name == Problem::DATABASE_MISSING)
    }

    /// Queues all inputs that `enqueue` sends, so that one turn of the driver handles them.
    pub(crate) fn together<T>(&self, enqueue: impl FnOnce() -> T) -> T {
        self.inputs.together(enqueue)
    }
}
