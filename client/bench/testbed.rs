//! The cluster under test: node addresses and the current leader.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use log::debug;
use parking_lot::Mutex;
use rustix::process::Signal;
use serde::de::IgnoredAny;
use synod::api::{KvLimits, StrongStatus};
use synod::node::driver::TICK;
use synod::protocol::types::Ballot;
use synod::rpc::client::{Calling, Client, UNIX};
use synod::rpc::raw_connection::RawConnection;
use synod_client::failover::{DEADLINE, Endpoint, RESPONSE_TIMEOUT};
use tempfile::TempDir;

use super::args::{Target, TestbedArgs};
use super::failure::{Failure, Interrupted};
use super::security::Security;
use super::template::Template;
use crate::cluster::{Cluster, Mode};
use crate::port::Port;

/// The polling interval for events that take milliseconds.
pub(super) const POLL: Duration = Duration::from_millis(2);

/// The timeout of a status call. It is short, so that a hung node does not delay polling the others.
const STATUS_TIMEOUT: Duration = Duration::from_millis(300);
/// The timeout of calls that set up a run, or may take several round trips between the nodes.
const SETUP_TIMEOUT: Duration = Duration::from_secs(6);
/// The timeout for electing a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
const NO_LEADER: usize = usize::MAX;

/// The cluster under test, and its temporary directory.
pub(super) struct Testbed {
    pub(super) nodes: Arc<Nodes>,
    /// The simulated round trip between any two nodes.
    pub(super) round_trip: Duration,
    // Declared before the directory, so that the nodes stop before it is removed.
    cluster: Cluster,
    _data: Option<TempDir>,
}

/// The state that the client threads share: the nodes by index, and the index of the leader.
pub(super) struct Nodes {
    nodes: Vec<Node>,
    calling: Calling,
    /// If set, all calls go to one node through this Unix socket, because the other nodes may reject this client.
    socket: Option<PathBuf>,
    leader: AtomicUsize,
    /// The highest epoch seen, so that a deposed leader's status is ignored.
    epoch: Mutex<Option<Ballot>>,
}

struct Node {
    port: Port,
    /// The node's address in the member list. The node's certificate is issued for this host.
    name: String,
    address: SocketAddr,
    client: Client,
    setup_client: Client,
}

/// Creates the temporary data directory.
pub(super) fn directory(own: &TestbedArgs) -> Result<TempDir, Failure> {
    let mut directory = tempfile::Builder::new();
    directory.prefix("synod-bench-");
    let made = own.data.as_ref().map_or_else(|| directory.tempdir(), |data| directory.tempdir_in(data));
    made.map_err(|error| Failure::Unavailable(format!("cannot create the data directory: {error}")))
}

impl Testbed {
    /// Starts a cluster. [`Self::delay_links`] later simulates the round-trip time; only lab nodes can delay messages.
    pub(super) fn start(
        own: &TestbedArgs,
        has_tls: bool,
        has_journal: bool,
        round_trip: Duration,
    ) -> Result<Self, Failure> {
        let data = directory(own)?;
        let mut security = if has_tls { Security::with_tls(data.path())? } else { Security::default() };
        security.options.extend(has_journal.then(|| "--decided-format=journal".into()));
        let mode = if round_trip.is_zero() { Mode::Production } else { Mode::Lab };
        Ok(Self { round_trip, ..Self::start_in(data, own, mode, security)? })
    }

    /// Starts a cluster in a directory that will be removed.
    pub(super) fn start_in(data: TempDir, own: &TestbedArgs, mode: Mode, security: Security) -> Result<Self, Failure> {
        let ports: Vec<Port> = (own.base_port..own.base_port + own.nodes).filter_map(Port::new).collect();
        let Security { options, authorization, authorities } = security;
        let calling = Calling { authorization, authorities, ..Calling::plain(STATUS_TIMEOUT) };
        let cluster = Cluster::start(&ports, data.path(), mode, &calling, options)?;
        let nodes = Arc::new(Nodes::from_cluster(&cluster, &calling)?);
        Ok(Self { nodes, round_trip: Duration::ZERO, cluster, _data: Some(data) })
    }

    /// Discovers the nodes of a running cluster. With `is_direct`, a node at one of these addresses is called there.
    pub(super) fn connect(addresses: &[String], calling: &Calling, is_direct: bool) -> Result<Self, Failure> {
        let calling = Calling { timeout: STATUS_TIMEOUT, ..calling.clone() };
        let mut cluster = Cluster::connect(addresses, &Calling { timeout: SETUP_TIMEOUT, ..calling.clone() })?;
        if is_direct {
            cluster.prefer_given_addresses();
        }
        let nodes = Arc::new(Nodes::from_cluster(&cluster, &calling)?);
        Ok(Self { nodes, round_trip: Duration::ZERO, cluster, _data: None })
    }

    /// Delays the messages from a node to its peers by half the round trip, until it restarts or five minutes have passed.
    pub(super) fn delay_links(&self, node: usize) -> Result<(), Failure> {
        if self.round_trip.is_zero() {
            return Ok(());
        }
        // A node releases delayed messages at its next tick, which adds half a tick on average.
        let delay_ms = u32::try_from(self.round_trip.saturating_sub(TICK).as_millis() / 2).unwrap_or(u32::MAX);
        let (client, port) = (self.nodes.setup_client(node), self.nodes.port(node));
        for peer in (0..self.nodes.count()).filter(|&peer| peer != node) {
            let delayed = client.call::<_, IgnoredAny>("lab.link.delay", &(self.nodes.port(peer).number(), delay_ms));
            delayed.map_err(|error| Failure::Unavailable(format!("cannot delay the links of node {port}: {error}")))?;
        }
        Ok(())
    }

    /// Sends SIGKILL to a node.
    pub(super) fn kill(&mut self, node: usize) -> Result<(), Failure> {
        Ok(self.cluster.crash(self.nodes.port(node))?)
    }

    /// Starts a node that was killed.
    pub(super) fn start_again(&mut self, node: usize) -> Result<(), Failure> {
        self.cluster.start_again(self.nodes.port(node))?;
        self.delay_links(node)
    }

    /// Sends a signal to a node.
    pub(super) fn signal(&mut self, node: usize, signal: Signal) -> Result<(), Failure> {
        Ok(self.cluster.signal(self.nodes.port(node), signal)?)
    }
}

impl Nodes {
    fn from_cluster(cluster: &Cluster, calling: &Calling) -> Result<Self, Failure> {
        let node = |(port, member): (Port, &crate::cluster::Member)| {
            let name = if cluster.socket().is_some() { &member.address } else { cluster.route(port, &member.address) };
            let mut found = name.to_socket_addrs().map_err(|error| (name.to_owned(), error))?;
            let none = || (name.to_owned(), io::Error::other("the name resolves to no address"));
            let called = cluster.socket().unwrap_or(name);
            let client = Client::calling(called, calling);
            let setup_client = Client::calling(called, &Calling { timeout: SETUP_TIMEOUT, ..calling.clone() });
            Ok(Node { port, name: name.to_owned(), address: found.next().ok_or_else(none)?, client, setup_client })
        };
        let count = if cluster.socket().is_some() { 1 } else { usize::MAX };
        let nodes: Result<_, (String, io::Error)> = cluster.members().take(count).map(node).collect();
        let nodes = nodes.map_err(|(name, error)| Failure::Unavailable(format!("{name}: {error}")))?;
        let calling = calling.clone();
        let socket = cluster.socket().and_then(|socket| socket.strip_prefix(UNIX)).map(PathBuf::from);
        Ok(Self { nodes, calling, socket, leader: AtomicUsize::new(NO_LEADER), epoch: Mutex::new(None) })
    }

    pub(super) const fn has_tls(&self) -> bool {
        self.calling.authorities.is_some() && self.socket.is_none()
    }

    pub(super) fn count(&self) -> usize {
        self.nodes.len()
    }

    pub(super) fn port(&self, node: usize) -> Port {
        self.nodes[node].port
    }

    pub(super) fn address(&self, node: usize) -> SocketAddr {
        self.nodes[node].address
    }

    /// The last known leader.
    pub(super) fn leader(&self) -> Option<usize> {
        let leader = self.leader.load(Ordering::Relaxed);
        (leader != NO_LEADER).then_some(leader)
    }

    pub(super) fn epoch(&self) -> Option<Ballot> {
        *self.epoch.lock()
    }

    /// The nodes as the client library calls them, with this timeout for a response.
    pub(super) fn endpoints(&self, timeout: Duration) -> Vec<Endpoint> {
        let calling = Calling { timeout, ..self.calling.clone() };
        let endpoint = |Node { port, name, .. }: &Node| Endpoint {
            node: port.node(),
            client: Client::calling(name, &calling),
            monitor: None,
            may_return: true,
        };
        self.nodes.iter().map(endpoint).collect()
    }

    /// Connects the client library to the leader, with its default time limits.
    pub(super) fn library_client(&self) -> Result<synod_client::Client, Failure> {
        let socket = self.socket.as_ref().map(|path| format!("{UNIX}{}", path.display()));
        let leader = socket.unwrap_or_else(|| self.nodes[self.leader().unwrap_or(0)].name.clone());
        let calling = Calling { timeout: RESPONSE_TIMEOUT, ..self.calling.clone() };
        let opened = synod_client::Client::open(vec![leader], calling, DEADLINE, None);
        opened.map_err(|error| Failure::Unavailable(error.to_string()))
    }

    /// A client with a short timeout, for status calls outside the measurement.
    pub(super) fn client(&self, node: usize) -> &Client {
        &self.nodes[node].client
    }

    /// A client for calls that set up a run, or may take several round trips between the nodes.
    pub(super) fn setup_client(&self, node: usize) -> &Client {
        &self.nodes[node].setup_client
    }

    /// A node's election and log status, if it responds.
    pub(super) fn status(&self, node: usize) -> Option<StrongStatus> {
        let answer = self.nodes[node].client.call("bully.status", &());
        answer.inspect_err(|error| debug!("{}: {error}", self.port(node))).ok()
    }

    /// The cluster's limits on keys and values, from the first node that responds.
    pub(super) fn limits(&self) -> Result<KvLimits, Failure> {
        // Try the short timeout first, to skip a hung node. Then try the long timeout, in case all nodes are slow.
        let status = (0..self.count())
            .find_map(|node| self.status(node))
            .or_else(|| self.nodes.iter().find_map(|node| node.setup_client.call("bully.status", &()).ok()));
        let status =
            status.ok_or_else(|| Failure::Unavailable("cannot fetch the storage limits from any node".to_owned()))?;
        Ok(status.kv.limits)
    }

    /// Updates the known leader from a node's status, unless its epoch is stale.
    pub(super) fn poll_leader(&self, node: usize) {
        let Some(status) = self.status(node) else { return };
        let (Some(leader), Some(epoch)) = (status.leader, status.epoch) else { return };
        let index = self.nodes.iter().position(|node| node.port.number() == leader.number());
        // The node behind the socket passes calls on to the leader.
        let Some(index) = index.or_else(|| self.socket.as_ref().map(|_| 0)) else { return };
        let mut newest = self.epoch.lock();
        if newest.is_none_or(|newest| newest <= epoch) {
            *newest = Some(epoch);
            self.leader.store(index, Ordering::Relaxed);
        }
    }

    /// Waits until a node other than `without` reports a leader of an epoch above `after`. Returns the leader's index.
    pub(super) fn wait_for_leader(
        &self,
        after: Option<Ballot>,
        without: Option<usize>,
        interrupted: &AtomicBool,
    ) -> Result<usize, Failure> {
        let deadline = Instant::now() + LEADER_TIMEOUT;
        loop {
            for node in (0..self.count()).filter(|&node| Some(node) != without) {
                self.poll_leader(node);
                if let Some(leader) = self.leader()
                    && self.epoch() > after
                {
                    return Ok(leader);
                }
            }
            interrupted.check()?;
            if Instant::now() > deadline {
                return Err(Failure::Unavailable("no leader was elected; is a majority of the nodes up?".to_owned()));
            }
            thread::sleep(POLL);
        }
    }
}

/// One client's connection, which moves to another node after an error or a change of leader.
pub(super) struct Caller<'a> {
    nodes: &'a Nodes,
    timeout: Duration,
    node: usize,
    /// The last leader that this connection switched to; `None` if the connection does not follow the leader.
    follows: Option<Option<usize>>,
    connection: Option<RawConnection>,
}

impl<'a> Caller<'a> {
    /// With [`Target::Any`], the client's number selects its first node.
    pub(super) fn new(nodes: &'a Nodes, at: Target, client: usize, timeout: Duration) -> Self {
        let (node, follows) = match at {
            Target::Leader => (nodes.leader().unwrap_or(0), Some(nodes.leader())),
            Target::Any => (client % nodes.count(), None),
        };
        Self { nodes, timeout, node, follows, connection: None }
    }

    /// Connects if necessary, and then addresses the requests to the connected node.
    pub(super) fn connect(&mut self, requests: &mut [Template]) -> io::Result<()> {
        if let Some(before) = self.follows
            && let leader @ Some(node) = self.nodes.leader()
            && leader != before
        {
            self.follows = Some(leader);
            self.connection = self.connection.take().filter(|_| node == self.node);
            self.node = node;
        }
        if self.connection.as_ref().is_some_and(|connection| !connection.is_closing()) {
            return Ok(());
        }
        self.connection = None;
        self.connection = Some(match &self.nodes.socket {
            Some(path) => RawConnection::open_socket(path, self.timeout)?,
            None => {
                let Node { name, address, .. } = &self.nodes.nodes[self.node];
                RawConnection::open(*address, self.timeout)?.secured(name, &self.nodes.calling)?
            }
        });
        self.readdress(requests);
        Ok(())
    }

    /// Rewrites the requests' HTTP heads for the connected node. Without a connection, [`Self::connect`] does so later.
    pub(super) fn readdress(&self, requests: &mut [Template]) {
        let address = self.nodes.nodes[self.node].address;
        requests.iter_mut().for_each(|request| request.address(address, self.nodes.calling.authorization.as_deref()));
    }

    /// The index of the current node.
    pub(super) const fn node(&self) -> usize {
        self.node
    }

    /// Sends a request, and returns the body of the reply. After an error, call [`Self::skip_node`].
    pub(super) fn exchange(&mut self, request: &Template) -> io::Result<&[u8]> {
        self.send(request)?;
        self.receive()
    }

    /// Sends a request without waiting. The caller must receive the reply before sending the next request.
    pub(super) fn send(&mut self, request: &Template) -> io::Result<()> {
        self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?.send(request.bytes())
    }

    /// The body of the reply to the request that was sent.
    pub(super) fn receive(&mut self) -> io::Result<&[u8]> {
        self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?.receive()
    }

    /// Drops the connection, and moves on to the next node.
    pub(super) fn skip_node(&mut self) {
        self.connection = None;
        self.node = (self.node + 1) % self.nodes.count();
    }
}
