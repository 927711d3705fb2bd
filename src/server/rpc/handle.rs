//! The handle through which the HTTP threads reach the driver.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Instant;

use parking_lot::Mutex;
use synod_lab::parent::Parent;
use synod_lab::trace::ring::Ring;
use synod_protocol::Out;
use synod_protocol::ask::Ask;
use synod_protocol::delivery::Arrival;
use synod_protocol::host::Host;
use synod_protocol::method::slots::Slots;
use synod_protocol::method::{NodeInfo, Topic};
use synod_protocol::types::Instance;

use super::access::Access;
use super::audit::Refusals;
use super::http::ServerCertificate;
use super::in_flight::InFlight;
use super::peers::Peers;
use crate::node::batch_queue::BatchQueues;
use crate::node::combining_queue::CombiningQueue;
use crate::node::input::{Completion, Input, PeerResponse, ReadFn, Responder, Watch};
use crate::node::rate_limiter::RateLimiter;
use crate::node::status::Snapshot;

/// A node's identity, its shared parts, and the queues to its driver. Each method hands the driver a request together
/// with a function that takes the answer. If the driver has ended, or ends first, it drops that function, and the
/// thread that waits for the answer learns of it.
#[doc(hidden)]
pub struct Handle {
    pub(crate) node_info: NodeInfo,
    pub(crate) access: Access,
    pub(crate) since: Instant,
    /// The directory of the node's state.
    pub(crate) data: PathBuf,
    /// The directory of its seal, if that is another one.
    pub(crate) seal: Option<PathBuf>,
    pub(crate) archive: Arc<synod_store::ArchiveReader>,
    pub(crate) peers: Arc<Peers>,
    /// The process that started the lab, if it takes requests.
    pub(crate) parent: Option<Parent>,
    /// The node's last events.
    pub(crate) ring: Arc<Ring>,
    pub(crate) inputs: Arc<CombiningQueue>,
    pub(crate) batch_queues: Arc<BatchQueues>,
    pub(crate) in_flight: Arc<InFlight>,
    /// The certificate that the node shows, if it listens with TLS.
    pub(crate) tls: Option<ServerCertificate>,
    /// The audit log of refused calls.
    pub(crate) refusals: Refusals,
    /// Keeps the lines about slow calls from filling the log.
    pub(crate) slow_calls: Mutex<RateLimiter>,
    /// The request IDs for calls that wait without one.
    pub(crate) slots: Arc<Mutex<Slots>>,
}

/// Ends a call that waits for a change before its time.
#[derive(Default)]
pub(crate) struct EarlyEnd(Mutex<Waiting>);

#[derive(Default)]
struct Waiting {
    /// Whether the next check is the last one.
    is_due: bool,
    /// `None` before the call waits, and when it is over.
    watch: Option<Watch>,
}

impl EarlyEnd {
    /// What the driver gets in place of this watch.
    fn share(self: &Arc<Self>, watch: Watch) -> Watch {
        self.0.lock().watch = Some(watch);
        let end = Arc::clone(self);
        Box::new(move |host, last| end.check(host, last))
    }

    fn now(&self, host: &Host) {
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

    /// Hands over a message of a peer or of a guest. `reply` takes this node's answer.
    pub(crate) fn message(&self, Arrival { sender, message, clock }: Arrival, reply: Responder<PeerResponse>) {
        _ = self.inputs.send(Input::Call { sender, message, clock, reply });
    }

    /// Starts a call that involves other nodes. The driver runs `end` with its result, or drops `end` when it ends
    /// itself.
    pub(crate) fn ask(&self, ask: Ask, deadline_ticks: u64, end: Completion) {
        let queue = match ask {
            Ask::Command { .. } => Some(&self.batch_queues.commands),
            Ask::Read | Ask::Renew { .. } => Some(&self.batch_queues.reads),
            Ask::Propose(_) => Some(&self.batch_queues.proposals),
            _ => None,
        };
        let input = Input::Ask { ask, deadline_ticks, end };
        let Some(queue) = queue else {
            _ = self.inputs.send(input);
            return;
        };
        if queue.push(input) {
            // If the driver ends at this moment, it closes the queue, which drops the call.
            _ = self.inputs.send(Input::Waiting);
        }
    }

    /// Runs `look` on the protocols' state when all of it is saved.
    pub(crate) fn look(&self, look: ReadFn) {
        _ = self.inputs.send(Input::Look(look));
    }

    /// Runs `act` on the protocols. `then` gets the result when everything that followed from it is saved, or `None` if
    /// the disk is too full to save it.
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

    /// Runs `look` after every change of the topic until it returns a result, or until `deadline_ticks` have passed. The second
    /// argument of `look` tells it that this is its last run. [`Handle::hurry`] with the same `end` brings that forward.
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

    /// Ends the watch with this end.
    pub(crate) fn hurry(&self, end: Arc<EarlyEnd>) {
        self.look(Box::new(move |host| end.now(host)));
    }

    /// Forgets the single decisions, or all. `reply` gets the generation, or `None` if the disk is full.
    pub(crate) fn restart(&self, all: bool, reply: Responder<Option<u64>>) {
        _ = self.inputs.send(Input::Restart { all, reply });
    }

    /// Deletes the instance `default`. `reply` gets the number of resets, or `None` if the disk is full.
    pub(crate) fn reset(&self, reply: Responder<Option<u64>>) {
        _ = self.inputs.send(Input::Reset { reply });
    }

    /// Asks for the node's state, with at most `limit` instances, beginning with `from`.
    pub(crate) fn status(&self, from: Option<Instance>, limit: usize) -> Receiver<Snapshot> {
        let (reply, answer) = sync_channel(1);
        _ = self.inputs.send(Input::Status { from, limit, reply });
        answer
    }

    /// What this node may have forgotten, in words, as long as it therefore abstains from a protocol.
    pub(crate) fn missing(&self) -> Option<Arc<str>> {
        self.batch_queues.missing.lock().clone()
    }

    /// Sends all inputs that `bring` makes, so that one turn of the driver handles them.
    pub(crate) fn together<T>(&self, bring: impl FnOnce() -> T) -> T {
        self.inputs.together(bring)
    }
}
