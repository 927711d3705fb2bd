//! Outgoing HTTP: two connections (`super::connection`) to each peer, behind the lab's gates and link faults.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use log::{debug, info, warn};
use parking_lot::{Mutex, RwLock};
use synod_api::release::Release;
use synod_lab::gates::Gates;
use synod_lab::links::{FaultAction, Late, Links};
use synod_lab::trace::Kind as TraceKind;
use synod_lab::trace::MessageId;
use synod_lab::trace::ring::Ring;
use synod_protocol::Message;
use synod_protocol::delivery::Arrival;
use synod_protocol::delivery::{Kind, Outgoing};
use synod_protocol::host::Problem;
use synod_protocol::host::Sender;
use synod_protocol::types::NodeId;

use super::client::{Calling, Traffic};
use super::connection::stepped::PeerRequest;
use super::connection::{PeerConnection, Reachability, Shared};
use crate::node::combining_queue::CombiningQueue;
use crate::node::input::Input;
use crate::node::{Transfer, Transport};

/// The connections to all peers of a node, behind the lab's gates and link faults.
pub(crate) struct Peers {
    shared: Shared,
    gates: Gates,
    /// The other nodes in the start options, and their addresses.
    contacts: BTreeMap<NodeId, String>,
    /// The address of this node in the list of members; `None` until the node has seen it there.
    own: RwLock<Option<Arc<str>>>,
    connections: RwLock<BTreeMap<NodeId, Connections>>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    /// Without sockets no thread is started, and the simulator calls [`Peers::take_requests`].
    has_sockets: bool,
}

/// The connections to one peer.
struct Connections {
    peer: Arc<Reachability>,
    /// The connection reserved for election messages. On the general connection, a heartbeat could wait behind a
    /// megabyte of log entries, and the followers would then replace a leader that is merely busy.
    elections: Arc<PeerConnection>,
    others: Arc<PeerConnection>,
}

impl Connections {
    fn push(&self, outgoing: Outgoing) {
        self.peer.on_call();
        let is_for_election = matches!(outgoing.message, Message::Bully(_));
        if is_for_election { &self.elections } else { &self.others }.push(outgoing);
    }

    fn close(&self) {
        self.elections.close();
        self.others.close();
    }
}

impl Peers {
    /// Opens connections to every other member. `seed` determines which messages lossy links lose.
    pub(crate) fn start(
        me: NodeId,
        addresses: &BTreeMap<NodeId, String>,
        calling: &Calling,
        inputs: Arc<CombiningQueue>,
        (seed, ring): (u64, Arc<Ring>),
        has_sockets: bool,
    ) -> io::Result<Self> {
        let contacts: BTreeMap<NodeId, String> =
            addresses.iter().filter(|(peer, _)| **peer != me).map(|(peer, address)| (*peer, address.clone())).collect();
        let (links, calling) = (Arc::new(Links::new(seed)), calling.clone());
        let peers = Self {
            shared: Shared { me, tls: calling.tls_config()?, calling, links, ring, inputs },
            gates: Gates::default(),
            contacts: contacts.clone(),
            own: RwLock::default(),
            connections: RwLock::default(),
            threads: Mutex::default(),
            has_sockets,
        };
        for (peer, address) in contacts {
            let connections = peers.open(peer, &address)?;
            peers.connections.write().insert(peer, connections);
        }
        Ok(peers)
    }

    fn open(&self, peer: NodeId, address: &str) -> io::Result<Connections> {
        let peer = Arc::new(Reachability::new(peer, address));
        let elections = self.connect(&peer)?;
        // If the second connection cannot start, close the first, so that its thread ends.
        let others = self.connect(&peer).inspect_err(|_| elections.close())?;
        Ok(Connections { peer, elections, others })
    }

    fn connect(&self, peer: &Arc<Reachability>) -> io::Result<Arc<PeerConnection>> {
        let connection = Arc::new(PeerConnection::new(self.shared.clone(), peer.clone()));
        if !self.has_sockets {
            return Ok(connection);
        }
        let running = connection.clone();
        let name = format!("{} to {}", self.shared.me, peer.peer());
        let thread = thread::Builder::new().name(name).spawn(move || running.run())?;
        let mut threads = self.threads.lock();
        threads.retain(|thread| !thread.is_finished());
        threads.push(thread);
        Ok(connection)
    }

    /// Takes the requests that are ready for one peer, or for all.
    pub(crate) fn take_requests(&self, to: Option<NodeId>, requests: &mut Vec<PeerRequest>) {
        for (_, both) in self.connections.read().iter().filter(|(peer, _)| to.is_none_or(|to| to == **peer)) {
            requests.extend([&both.elections, &both.others].into_iter().filter_map(PeerConnection::next_request));
        }
    }

    /// Whether this node has a connection to `node`, or is that node.
    pub(crate) fn knows(&self, node: NodeId) -> bool {
        node == self.shared.me || self.connections.read().contains_key(&node)
    }

    /// Whether the release of a caller is supported, as far as this node knows.
    pub(super) fn admits_call(&self, from: NodeId, release: Option<Release>) -> bool {
        match self.connections.read().get(&from) {
            Some(both) => both.peer.release_gate().admits_call(release),
            None => release.is_none_or(Release::is_supported),
        }
    }

    /// A problem for each peer that this node refuses because of its release.
    pub(super) fn problems(&self) -> Vec<Problem> {
        self.connections.read().values().filter_map(|both| both.peer.release_gate().problem()).collect()
    }

    /// The peers and their addresses.
    pub(crate) fn addresses(&self) -> BTreeMap<NodeId, String> {
        self.connections.read().iter().map(|(&peer, connection)| (peer, connection.peer.address().to_owned())).collect()
    }

    /// The address of this node in the list of members.
    pub(crate) fn own_address(&self) -> Option<Arc<str>> {
        self.own.read().clone()
    }

    /// The credentials and TLS settings for calls to peers.
    pub(crate) const fn calling(&self) -> &Calling {
        &self.shared.calling
    }

    /// The traffic statistics of each peer.
    pub(crate) fn traffic(&self) -> BTreeMap<NodeId, Arc<Traffic>> {
        self.connections.read().iter().map(|(&peer, connection)| (peer, connection.peer.traffic().clone())).collect()
    }

    /// Extends a timeout by `count` round trips to the slowest peer.
    pub(crate) fn after_round_trips(&self, count: u32, timeout: Duration) -> Duration {
        timeout + count * self.round_trips().into_values().max().unwrap_or_default()
    }

    /// Whether the result of a call that a peer forwarded to this node may still be undelivered.
    pub(crate) fn has_unsent_results(&self) -> bool {
        self.connections.read().values().any(|connections| connections.others.has_unsent_results())
    }

    /// The gates, for the lab. The caller must pass the messages that a gate releases to [`Peers::release`].
    pub(crate) const fn gates(&self) -> &Gates {
        &self.gates
    }

    /// The links, for the lab.
    pub(crate) fn links(&self) -> &Links {
        &self.shared.links
    }

    /// Sends the messages that a gate has released. Loopback messages go to the driver.
    pub(crate) fn release(&self, released: Vec<Outgoing>) {
        let (own, others): (Vec<_>, Vec<_>) = released.into_iter().partition(|outgoing| outgoing.to == self.shared.me);
        for outgoing in others {
            self.trace(TraceKind::Release, &outgoing);
            self.transmit(outgoing);
        }
        let to_arrival = |Outgoing { generation, identity, clock, message, .. }: Outgoing| {
            let sender = Sender { from: self.shared.me, generation: Some(generation), identity: Some(identity) };
            Arrival { sender, message, clock: Some(clock) }
        };
        self.deliver_to_driver(own.into_iter().map(to_arrival).collect());
    }

    fn deliver_to_driver(&self, messages: Vec<Arrival>) {
        if !messages.is_empty() {
            // If the driver has ended, the node is stopping, and the messages are lost.
            _ = self.shared.inputs.send(Input::Arrived(messages));
        }
    }

    /// Sends a message over its link, which may lose or delay it.
    fn transmit(&self, outgoing: Outgoing) {
        match self.links().fate(outgoing.to) {
            FaultAction::Passes => self.enqueue(outgoing),
            FaultAction::Lost => self.trace(TraceKind::Lose, &outgoing),
            FaultAction::Late(delay) => {
                let to = outgoing.to;
                if !self.links().postpone(Late::Leaves(outgoing), delay) {
                    debug!("too many delayed messages: dropped a message to {to}");
                }
            }
        }
    }

    /// Closes the connections, and waits for their threads.
    pub(crate) fn stop(&self) {
        self.connections.read().values().for_each(|connection| connection.close());
        let threads = std::mem::take(&mut *self.threads.lock());
        for thread in threads {
            if thread.join().is_err() {
                info!("a peer connection thread panicked");
            }
        }
    }

    /// Traces that a message is held, released or lost. Loopback messages have no timestamp, and are not traced.
    fn trace(&self, what: TraceKind, outgoing: &Outgoing) {
        if outgoing.to != self.shared.me {
            let Outgoing { to, clock, message, .. } = outgoing;
            self.shared.ring.message(what, clock, Some(MessageId::of(self.shared.me, clock)), *to, message);
        }
    }

    fn enqueue(&self, outgoing: Outgoing) {
        if outgoing.kind() == Kind::Answer {
            // Drop the message. A response can only travel back on the connection of its request, and no request is
            // pending.
            debug!("dropped a response to {}: no request is pending", outgoing.to);
            return;
        }
        match self.connections.read().get(&outgoing.to) {
            Some(connections) => connections.push(outgoing),
            None => debug!("dropped a message to {}, which is not a peer", outgoing.to),
        }
    }
}

impl Transport for Peers {
    /// Sends a message, unless a gate holds it. It never blocks.
    fn send(&self, outgoing: Outgoing) {
        if let Some(outgoing) = self.admit(outgoing) {
            self.transmit(outgoing);
        }
    }

    /// Passes a message through the gates, and returns it unless a gate holds it. The driver uses this for loopback
    /// messages.
    fn admit(&self, outgoing: Outgoing) -> Option<Outgoing> {
        self.gates.admit(outgoing, |held| self.trace(TraceKind::Hold, held))
    }

    /// Sends the messages of expired gates, the delayed messages whose delay is over, and the queued Commits. The
    /// driver calls this at every tick.
    fn release_due(&self) {
        let released = self.gates.open_expired();
        if !released.is_empty() {
            self.release(released);
        }
        let mut arrived = Vec::new();
        for late in self.links().due() {
            match late {
                Late::Leaves(outgoing) => self.enqueue(outgoing),
                Late::Arrives(arrival) => arrived.push(arrival),
            }
        }
        self.deliver_to_driver(arrived);
        self.connections.read().values().for_each(|connections| connections.others.flush());
    }

    /// Opens connections to the nodes in `addresses` and to the contacts from the start options. Closes all other
    /// connections, and drops their queues. An address in `addresses` overrides the contact's configured address. An
    /// empty address means that the address is unknown.
    fn set_peers(&self, mut addresses: BTreeMap<NodeId, Arc<str>>) {
        addresses.retain(|_, address| !address.is_empty());
        *self.own.write() = addresses.get(&self.shared.me).cloned();
        let mut wanted = self.contacts.clone();
        wanted.extend(addresses.into_iter().map(|(peer, address)| (peer, address.to_string())));
        wanted.remove(&self.shared.me);
        let mut connections = self.connections.write();
        let is_obsolete = |peer: &NodeId, connection: &mut Connections| {
            wanted.get(peer).is_none_or(|address| address != connection.peer.address())
        };
        let closed = BTreeMap::from_iter(connections.extract_if(.., is_obsolete));
        closed.values().for_each(Connections::close);
        for (peer, address) in wanted {
            if connections.contains_key(&peer) {
                continue;
            }
            match self.open(peer, &address) {
                Ok(opened) => {
                    closed.get(&peer).into_iter().for_each(|before| opened.peer.continue_from(&before.peer));
                    connections.insert(peer, opened);
                }
                // Treat the peer as unreachable. This node tries to start the thread again at the next membership
                // change, and after a restart.
                Err(error) => warn!("cannot start a connection thread for {peer}: {error}"),
            }
        }
    }

    fn delays_messages(&self) -> bool {
        !self.links().is_clear()
    }

    fn round_trips(&self) -> BTreeMap<NodeId, Duration> {
        let of = |(node, connections): (&NodeId, &Connections)| {
            Some((*node, connections.peer.round_trip()? + self.links().delay_to(*node)))
        };
        self.connections.read().iter().filter_map(of).collect()
    }

    fn window(&self, peer: NodeId) -> u32 {
        self.connections.read().get(&peer).map_or(1, |both| both.peer.window())
    }

    fn unanswered(&self) -> BTreeMap<NodeId, Duration> {
        self.connections.read().iter().filter_map(|(node, both)| Some((*node, both.peer.unanswered()?))).collect()
    }

    fn has_given_up(&self, peer: NodeId) -> bool {
        self.connections.read().get(&peer).is_none_or(|both| both.peer.has_given_up())
    }

    fn has_unsupported_peer(&self) -> bool {
        self.connections.read().values().any(|both| both.peer.release_gate().is_closed())
    }

    fn transfers(&self) -> Vec<Transfer> {
        self.connections.read().values().filter_map(|both| both.others.transfer()).collect()
    }

    fn link_fault(&self, to: NodeId) -> FaultAction {
        self.links().fate(to)
    }

    fn clear_faults(&self) {
        drop(self.gates().open_all());
        self.links().forget();
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;
    use std::sync::mpsc::channel;

    use synod_protocol::bully::{self, Election, Rank};
    use synod_protocol::clock::Stamp;
    use synod_protocol::log;
    use synod_protocol::types::Ballot;

    use super::*;

    /// A node alternates between the two addresses of a silent member. A leader that responds at neither must be
    /// replaced.
    #[test]
    fn calls_stay_unanswered_when_the_address_changes() {
        let [me, peer] = [8000, 8001].map(|id| NodeId::new(id).unwrap());
        let (calling, ring) = (Calling::plain(Duration::from_secs(60)), Arc::new(Ring::new(false)));
        let addresses = [(peer, "127.0.0.1:1".to_owned())].into();
        let peers = Peers::start(me, &addresses, &calling, Arc::default(), (1, ring), false).unwrap();
        peers.connections.read()[&peer].peer.on_call();
        peers.set_peers([(peer, "127.0.0.1:2".into())].into());
        assert_eq!(peers.connections.read()[&peer].peer.address(), "127.0.0.1:2");
        assert!(peers.unanswered().contains_key(&peer));
    }

    /// A follower that is busy receiving log entries must still get its leader's heartbeats.
    #[test]
    fn election_messages_do_not_queue_behind_log_messages() {
        let [me, peer] = [8000, 8001].map(|id| NodeId::new(id).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let addresses = [(peer, listener.local_addr().unwrap().to_string())].into();
        let (calling, ring) = (Calling::plain(Duration::from_secs(60)), Arc::new(Ring::new(false)));
        let peers = Peers::start(me, &addresses, &calling, Arc::default(), (1, ring), true).unwrap();
        let send = |message: Message| {
            let (identity, clock) = (Arc::default(), Stamp::default());
            peers.send(Outgoing { to: peer, generation: 1, identity, clock, message });
        };
        // The peer starts to read a request on each connection, and never responds.
        let (sender, accepted) = channel();
        thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                stream.read_exact(&mut [0]).unwrap();
                _ = sender.send(stream);
            }
        });
        send(Message::Log(log::Message::Prepare { epoch: Ballot { round: 1, node: me } }));
        let _first = accepted.recv_timeout(Duration::from_secs(60)).expect("the log's message");
        let rank = Rank { epoch: None, counter: 0, id: me };
        send(Message::Bully(bully::Message::Election(Election { rank, number: 1, forced: false })));
        accepted.recv_timeout(Duration::from_secs(60)).expect("a message of the election beside it");
        peers.stop();
    }
}
