//! A node without threads or sockets, which the simulator steps in virtual time ([`synod_base::clock`]).
//!
//! It is assembled by the same code as [`super::Node`]. The caller replaces that node's threads: it carries request and
//! response bodies, runs the driver's turns, and runs background jobs.

use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use synod_base::clock;
use synod_lab::links::FaultAction;
use synod_protocol::Message;
use synod_protocol::delivery::{Arrival, Outgoing};
use synod_protocol::host::{Host, Sender};
use synod_protocol::types::NodeId;
use synod_store::sqlite::Sqlite;
use synod_store::{Store, StoreError};

use super::Settings;
use super::assembly::{Platform, assemble};
use crate::node::driver::{Driver, TurnOutcome};
use crate::node::input::Input;
pub use crate::node::snapshot_writer::Job;
use crate::node::{NodeError, Transfer, Transport};
use crate::rpc::access::Principal;
pub use crate::rpc::connection::stepped::{Link, LinkError, PeerRequest};
use crate::rpc::handle::Handle;
use crate::rpc::peers::Peers;
pub use crate::rpc::service::PendingCall;
use crate::rpc::service::Service;

/// A node that runs only when it is called. Dropping it kills it.
pub struct SteppedNode {
    driver: Driver,
    handle: Arc<Handle>,
    service: Service,
    caller: Principal,
    outbox: Outbox,
    jobs: Arc<Mutex<Vec<Job>>>,
    has_backlog: bool,
}

impl SteppedNode {
    /// Starts a node with this source of randomness. `disk` wraps the opened store, to delay or fail its writes.
    ///
    /// # Errors
    /// As for [`super::Node::start`].
    pub fn start(
        settings: Settings,
        random: &mut dyn FnMut() -> u64,
        disk: &dyn Fn(Sqlite) -> Box<dyn Store>,
    ) -> Result<Self, NodeError> {
        let (outbox, jobs) = (Outbox::default(), Arc::<Mutex<Vec<Job>>>::default());
        let queued = Arc::clone(&jobs);
        let platform = Platform {
            random: &mut || Ok(random()),
            store: disk,
            transport: &|peers| Arc::new(TimedTransport { peers, outbox: Arc::clone(&outbox) }),
            has_sockets: false,
            spawn: Box::new(move |job| {
                queued.lock().push(job);
                Ok(())
            }),
        };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let (handle, mut driver) = assemble(settings, address, platform)?;
        driver.begin();
        let caller = handle.access.local(address.ip());
        Ok(Self {
            driver,
            service: Service::new(Arc::clone(&handle)),
            handle,
            caller,
            outbox,
            jobs,
            has_backlog: false,
        })
    }

    /// Tells a node that has just started that its directory's files are copies. The simulator decides that, because it
    /// rewrites the files itself after a power failure.
    pub fn on_copied_directory(&mut self) {
        self.driver.on_copied_directory(Box::new(|| ()));
    }

    /// The protocols' state.
    #[must_use]
    pub const fn host(&self) -> &Host {
        self.driver.host()
    }

    /// Starts the XML-RPC call of a client or a peer.
    #[must_use]
    pub fn call(&self, body: &[u8]) -> PendingCall {
        self.service.begin(body, &self.caller, None, &|| None)
    }

    /// The response to a call that [is ready](PendingCall::is_ready).
    #[must_use]
    pub fn response(&self, call: PendingCall) -> Vec<u8> {
        self.service.reply(call).body
    }

    /// Passes a peer's message to the driver, as a connection does.
    pub fn deliver(&self, arrival: Arrival) {
        _ = self.handle.inputs.send(Input::Arrived(vec![arrival]));
    }

    /// Cancels a call whose client has disconnected.
    pub fn hang_up(&self, call: PendingCall) {
        call.abandon();
    }

    /// How long the driver may sleep before its next turn.
    #[must_use]
    pub fn idle_time(&self) -> Duration {
        if self.has_backlog || !self.handle.inputs.is_empty() {
            return Duration::ZERO;
        }
        self.driver.wake_at().saturating_duration_since(clock::now())
    }

    /// Runs one turn of the driver. Before the turn, calls `observe` with each message that the driver is about to
    /// handle.
    ///
    /// # Errors
    /// The store has failed, which ends the process.
    pub fn turn(&mut self, observe: &mut dyn FnMut(&Sender, &Message)) -> Result<(), StoreError> {
        let batch = self.handle.inputs.batch();
        for input in batch.iter().filter(|_| !self.driver.ignores_messages()) {
            match input {
                Input::Call { sender, message, .. } => observe(sender, message),
                Input::Arrived(arrivals) => arrivals.iter().for_each(|it| observe(&it.sender, &it.message)),
                _ => {}
            }
        }
        self.has_backlog = self.driver.turn(batch)? == TurnOutcome::More;
        Ok(())
    }

    /// Passes the messages that the driver has sent until now to the connections, and returns the new requests.
    #[must_use]
    pub fn requests(&self) -> Vec<PeerRequest> {
        let (peers, now, mut requests) = (&self.handle.peers, clock::now(), Vec::new());
        let mut outbox = self.outbox.lock();
        while let Some((_, outgoing)) = outbox.pop_front_if(|(sent, _)| *sent <= now) {
            let to = outgoing.as_ref().map(|outgoing| outgoing.to);
            outgoing.map_or_else(|| peers.release_due(), |outgoing| peers.send(outgoing));
            peers.take_requests(to, &mut requests);
        }
        requests
    }

    /// The background jobs that the driver has started since the last call.
    #[must_use]
    pub fn take_jobs(&self) -> Vec<Job> {
        std::mem::take(&mut self.jobs.lock())
    }

    /// Transfers leadership, as before a planned stop.
    pub fn retire(&self) {
        super::shutdown::start_transfer(&self.handle);
    }
}

impl Drop for SteppedNode {
    fn drop(&mut self) {
        // Empty the input queue to break a reference cycle: queued calls refer to the handle, and the handle owns the
        // queue.
        while !self.handle.inputs.batch().is_empty() {}
    }
}

/// The messages that the driver has sent, each with its virtual send time. `None` stands for the flush of the
/// connections at a tick.
type Outbox = Arc<Mutex<VecDeque<(Instant, Option<Outgoing>)>>>;

/// A transport that holds each message until its virtual send time. A driver turn runs instantly, but its disk sync
/// takes virtual time. Messages that depend on the sync must not leave before that time has passed.
struct TimedTransport {
    peers: Arc<Peers>,
    outbox: Outbox,
}

impl Transport for TimedTransport {
    fn send(&self, outgoing: Outgoing) {
        self.outbox.lock().push_back((clock::now(), Some(outgoing)));
    }

    fn release_due(&self) {
        self.outbox.lock().push_back((clock::now(), None));
    }

    fn delays_messages(&self) -> bool {
        self.peers.delays_messages()
    }

    fn admit(&self, outgoing: Outgoing) -> Option<Outgoing> {
        self.peers.admit(outgoing)
    }

    fn set_peers(&self, addresses: BTreeMap<NodeId, Arc<str>>) {
        self.peers.set_peers(addresses);
    }

    fn round_trips(&self) -> BTreeMap<NodeId, Duration> {
        self.peers.round_trips()
    }

    fn window(&self, peer: NodeId) -> u32 {
        self.peers.window(peer)
    }

    fn unanswered(&self) -> BTreeMap<NodeId, Duration> {
        self.peers.unanswered()
    }

    fn has_given_up(&self, peer: NodeId) -> bool {
        self.peers.has_given_up(peer)
    }

    fn has_unsupported_peer(&self) -> bool {
        self.peers.has_unsupported_peer()
    }

    fn transfers(&self) -> Vec<Transfer> {
        self.peers.transfers()
    }

    fn link_fault(&self, to: NodeId) -> FaultAction {
        self.peers.link_fault(to)
    }

    fn clear_faults(&self) {
        self.peers.clear_faults();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::thread;

    use serde_json::{Value as Json, json};
    use synod_xmlrpc::{Limits, from_response, to_call};

    use super::*;
    use crate::node::driver::TICK;

    #[test]
    fn a_large_body_is_not_scanned_while_another_is_decoded() {
        let (id, dir) = (NodeId::new(1).unwrap(), tempfile::tempdir().unwrap());
        let settings = Settings::new(id, [(id, "node:1".to_owned())].into(), dir.path().to_owned());
        let node = SteppedNode::start(settings, &mut || 1, &|store| Box::new(store)).unwrap();
        // The first pass over a body rejects this character.
        let (service, caller, body) = (&node.service, &node.caller, vec![1; 100_000]);
        let (sender, responses) = channel();
        thread::scope(|scope| {
            let _other = service.lock_decoder(&body, caller);
            scope.spawn(|| sender.send(service.call(&body, caller)).unwrap());
            assert!(responses.recv_timeout(Duration::from_millis(200)).is_err());
        });
        assert!(String::from_utf8(responses.recv().unwrap()).unwrap().contains("U+0001"));
    }

    #[test]
    fn watch_that_times_out_during_compaction_returns_the_latest_revision() {
        let (id, dir) = (NodeId::new(1).unwrap(), tempfile::tempdir().unwrap());
        let settings = Settings::new(id, [(id, "node:1".to_owned())].into(), dir.path().to_owned());
        clock::set_virtual_time(Some(Duration::ZERO));
        let settings = Settings { new: true, decided_files: false, ..settings };
        let mut node = SteppedNode::start(settings, &mut || 1, &|store| Box::new(store)).unwrap();
        let turn = |node: &mut SteppedNode, ticks: u32| {
            clock::set_virtual_time(clock::virtual_time().map(|time| time + ticks * TICK));
            node.turn(&mut |_, _| ()).unwrap();
        };
        let call = |node: &SteppedNode, method, params: Json| {
            let mut body = Vec::new();
            to_call(method, &params, &mut body).unwrap();
            node.call(&body)
        };
        let _first = call(&node, "kv.put", json!(["other", 0]));
        (0..100).for_each(|_| turn(&mut node, 1));
        let revision = node.host().strong().unwrap().applied();
        let watch = call(&node, "kv.watch", json!(["quiet", revision, 30]));
        turn(&mut node, 0);
        assert!(!watch.is_ready());

        let _puts = [1, 2].map(|value| call(&node, "kv.put", json!(["other", value])));
        let compact = call(&node, "kv.compact", json!([revision + 2]));
        turn(&mut node, 5);
        let [_, watched] = [compact, watch].map(|call| {
            assert!(call.is_ready());
            from_response::<Json>(&node.response(call), &Limits::RESPONSE).unwrap().unwrap()
        });
        assert_eq!(watched["next"], revision + 3);
        clock::set_virtual_time(None);
    }
}
