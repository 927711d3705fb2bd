//! Starts and stops a node: its store, its driver, its peer connections and its HTTP server.

mod assembly;
mod identity;
mod local;
mod shutdown;
pub mod stepped;

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use log::error;
use parking_lot::Mutex;
use synod_lab::parent::Parent;
use synod_protocol::types::NodeId;
use synod_protocol::{paxos, strong};
use synod_store::{mode, origin};

use self::assembly::{Platform, assemble};
pub use self::local::LocalSocket;
use self::local::SocketFile;
use crate::node::NodeError;
use crate::node::input::Input;
use crate::node::snapshot_writer::thread_spawner;
use crate::rpc::access::Access;
use crate::rpc::client::{Calling, PEER_TIMEOUT};
use crate::rpc::handle::Handle;
use crate::rpc::http::{self, Server};
use crate::site::Lessons;
use crate::web::{LocalWeb, Web};

/// How long a stopping node waits for the calls in flight. Calls that take longer fail with a fault saying that the
/// node has stopped. Waiting for every call's deadline instead would block the shell.
const GRACE: Duration = Duration::from_secs(2);

/// The maximum number of Unix socket connections; local clients are few.
const MAX_LOCAL_CONNECTIONS: usize = 256;

/// The configuration of a node.
#[derive(Debug)]
pub struct Settings {
    /// The node's id.
    pub id: NodeId,
    /// The nodes to contact, with their addresses as `HOST:PORT`. The list includes this node, unless it joins an
    /// existing cluster. When a cluster is bootstrapped, these nodes become its initial members.
    pub members: BTreeMap<NodeId, String>,
    /// Whether the node joins an existing cluster. It counts itself as a member only once the log lists it.
    pub join: bool,
    /// Whether this start creates the cluster. It is an error if a production node's directory has state. Otherwise a
    /// node with an empty directory recovers from its peers, or waits for `cluster.init`.
    pub new: bool,
    /// The generation in which a node without state starts; `None` for the first generation. See
    /// [`synod_protocol::host`].
    pub generation: Option<u64>,
    /// The data directory.
    pub data: PathBuf,
    /// The directory of the node's seal, if it is not `data`.
    pub seal: Option<PathBuf>,
    /// Whether the node is a lab node, which allows restarts and fault injection, and accepts messages from guests.
    pub lab: bool,
    /// The process that started the lab, if it kills and starts nodes on request.
    pub parent: Option<Parent>,
    /// Whether the node keeps a trace of its last events.
    pub trace: bool,
    /// Whether the node writes `decided/<instance>.txt` for each value that it learns.
    pub decided_files: bool,
    /// How the node writes those files.
    pub decided_format: DecidedFormat,
    /// The lesson pages that the node serves.
    pub lessons: Option<Box<dyn Lessons>>,
    /// The node that runs as server 0 of a server list.
    pub zero: Option<NodeId>,
    /// Which callers may call which methods.
    pub access: Access,
    /// Whether a node without credentials serves every user of its machine, and not only its own and root.
    pub all_local_users: bool,
    /// Whether secrets may cross the network without TLS.
    pub trusted_network: bool,
    /// Whether callers without credentials may read the metrics.
    pub open_metrics: bool,
    /// The node's certificate, if it listens with TLS. Clients may call the node by the names in it.
    pub tls: Option<http::ServerCertificate>,
    /// The configured listen address, as `HOST:PORT`. Clients may call the node by this name, too.
    pub listen: Option<String>,
    /// Further names by which clients may call the node, without a port: those of a load balancer, for example.
    pub hosts: Vec<String>,
    /// The Unix socket on which the node listens, too.
    pub local: Option<LocalSocket>,
    /// How the node calls its peers.
    pub calling: Calling,
    /// Options of single-decree Paxos.
    pub paxos: paxos::Options,
    /// Options of the election, the log and its snapshots.
    pub strong: strong::Options,
}

impl Settings {
    /// The settings of a production node without credentials or TLS, which may listen on loopback only.
    #[must_use]
    pub fn new(id: NodeId, members: BTreeMap<NodeId, String>, data: PathBuf) -> Self {
        Self {
            id,
            members,
            join: false,
            new: false,
            generation: None,
            data,
            seal: None,
            lab: false,
            parent: None,
            trace: true,
            decided_files: true,
            decided_format: DecidedFormat::Unchanged,
            lessons: None,
            zero: None,
            access: Access::open(),
            all_local_users: false,
            trusted_network: false,
            open_metrics: false,
            tls: None,
            listen: None,
            hosts: Vec::new(),
            local: None,
            calling: Calling::plain(PEER_TIMEOUT),
            paxos: paxos::Options::default().for_service(),
            strong: strong::Options::default().for_service(),
        }
    }
}

/// How a production node writes its decided files. A lab node always writes one per instance.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum DecidedFormat {
    /// Keeps the format that the data directory has used so far. A new directory gets one file per instance.
    #[default]
    Unchanged,
    /// One file per instance.
    Files,
    /// One line per instance in `decided/journal.log`, and `default.txt`.
    Journal,
    /// Uses the journal, unless the data directory has already been used without a journal.
    Auto,
    /// The journal in format 1, which writes strings as they are.
    Journal1,
    /// The journal in format 2, in which different values have different lines. A new journal has this format.
    Journal2,
}

/// A running node. Dropping it stops it.
pub struct Node {
    handle: Arc<Handle>,
    server: Server,
    /// The server on the Unix socket. The socket file is kept until that server has closed.
    local: Mutex<Option<(Server, SocketFile)>>,
    driver: Mutex<Option<JoinHandle<Result<(), NodeError>>>>,
}

impl Node {
    /// Starts a node on a socket that already listens.
    ///
    /// # Errors
    /// The settings contradict each other, the state cannot be read, or a thread cannot be started.
    pub fn start(mut settings: Settings, listener: TcpListener) -> Result<Self, NodeError> {
        let io = |doing| move |source| NodeError::Io { doing, source };
        let address = listener.local_addr().map_err(io("reading the bound address"))?;
        let Settings { id, open_metrics, all_local_users, .. } = settings;
        check_exposure(address, &settings)?;
        let (calling, local, lessons) = (settings.calling.clone(), settings.local.take(), settings.lessons.take());
        if let (Some(certificate), Some(authorities)) = (&settings.tls, &calling.authorities) {
            certificate.set_authorities(&authorities.certificates());
        }
        // Also accept the listen name as a `Host`, because clients and members use it for a joining node that is not in
        // the member list yet.
        let known_hosts = settings.members.values().chain(&settings.listen).filter_map(|address| host_of(address));
        let (known_hosts, proxy_hosts) = (known_hosts.collect(), settings.hosts.clone());
        let platform = Platform {
            random: &mut || getrandom::u64().map_err(|error| io::Error::other(error.to_string())),
            store: &|store| Box::new(store),
            transport: &|peers| peers,
            has_sockets: true,
            spawn: thread_spawner(id),
        };
        if settings.lab {
            mode::check_lab(&settings.data).map_err(NodeError::Settings)?;
        }
        // This comes first, because a migration replaces the database.
        let is_copy = !settings.lab && origin::is_copy(&settings.data);
        let (handle, mut driver) = assemble(settings, address, platform)?;
        mode::record(&handle.data, handle.node_info.lab)?;
        if is_copy {
            let data = handle.data.clone();
            driver.on_copied_directory(Box::new(move || origin::record(&data)));
        } else if !handle.node_info.lab {
            origin::record(&handle.data);
        }
        let inputs = Arc::clone(&handle.inputs);
        let web =
            Arc::new(Web::new(handle.clone(), &calling, open_metrics, lessons).map_err(io("preparing the web pages"))?);
        let driver = thread::Builder::new()
            .name(format!("{id} driver"))
            .spawn(move || inputs.run(driver))
            .map_err(io("starting the driver"))?;
        // Accept as a `Host` every name that an operator has given this node, including names that are added while it
        // runs.
        let (known, tls) = (Arc::clone(&handle), handle.tls.clone());
        let names = http::Names::new(move |name| {
            let has_name = |address: &str| host_of(address).is_some_and(|host| host.eq_ignore_ascii_case(name));
            known.peers.own_address().is_some_and(|own| has_name(&own))
                || known.peers.addresses().values().any(|address| has_name(address))
                || known.tls.as_ref().is_some_and(|certified| certified.names(name))
        });
        let options = http::Options {
            allowed_hosts: known_hosts,
            proxy_hosts,
            names: Some(names),
            // This blocks DNS rebinding: a page whose domain was rebound to the loopback address still sends that
            // domain as its `Host`, and is refused.
            loopback_only: address.ip().is_loopback(),
            identifies_users: handle.access.is_open() && !all_local_users,
            tls,
            max_connections: http::raise_limit(),
            ..http::Options::default()
        };
        let plain = http::Options {
            tls: None,
            identifies_users: false,
            loopback_only: true,
            max_connections: MAX_LOCAL_CONNECTIONS,
            ..options.clone()
        };
        let open_local = |socket: LocalSocket| {
            let (listener, file) = socket.into_parts();
            Server::open(listener, plain, Arc::new(LocalWeb(Arc::clone(&web)))).map(|server| (server, file))
        };
        let local = Mutex::new(local.map(open_local).transpose().map_err(io("opening the Unix socket"))?);
        let server = Server::open(listener, options, web).map_err(io("starting the HTTP server"))?;
        Ok(Self { handle, server, local, driver: Mutex::new(Some(driver)) })
    }

    /// The address that the node listens on.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.handle.node_info.address
    }

    /// The node's access control.
    #[must_use]
    pub fn access(&self) -> &Access {
        &self.handle.access
    }

    /// Whether the driver has ended. Without [`Node::stop`] it ends only when the store fails or when it panics.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.driver.lock().as_ref().is_none_or(JoinHandle::is_finished)
    }

    /// Fails `/readyz`, refuses new client calls, and waits for those in flight. A planned stop calls this, [`Node::retire`]
    /// and [`Node::stop`], in that order.
    pub fn drain(&self) {
        shutdown::drain(&self.handle);
    }

    /// Transfers leadership if this node leads, so that the other nodes need no election when it stops. Returns once
    /// they follow a new leader and have received the results of the calls that they forwarded, or after a timeout.
    pub fn retire(&self) {
        shutdown::retire(&self.handle);
    }

    /// Stops the node: it accepts no new calls, completes those in flight, and persists the learned values. A second
    /// call does nothing.
    ///
    /// # Errors
    /// The error that had already ended the node, if there was one.
    pub fn stop(&self) -> Result<(), NodeError> {
        let Some(driver) = self.driver.lock().take() else { return Ok(()) };
        // A stopped driver completes no call, so there is nothing to wait for.
        let grace = if driver.is_finished() { Duration::ZERO } else { GRACE };
        let local = self.local.lock().take();
        local.iter().for_each(|(server, _)| server.close(grace));
        self.server.close(grace);
        drop(local);
        _ = self.handle.inputs.send(Input::Stop);
        let ended = driver.join();
        self.handle.peers.stop();
        if matches!(ended, Ok(Ok(()))) {
            origin::renew(&self.handle.data);
        }
        match ended {
            Ok(result) => result,
            Err(_) => Err(NodeError::Panicked),
        }
    }
}

/// Refuses an address that other machines can reach, unless the node protects its data and its secrets there.
fn check_exposure(address: SocketAddr, settings: &Settings) -> Result<(), NodeError> {
    let lack = if address.ip().is_loopback() {
        return Ok(());
    } else if settings.access.is_open() {
        "this node has no authentication; pass --credentials and --cluster-secret (see 'synod credentials --help')"
    } else if settings.tls.is_none() && !settings.trusted_network {
        "secrets would cross the network as clear text; pass --tls-cert, --tls-key and --tls-ca (see 'synod help tls'), \
         or --trusted-network if nobody can read the traffic"
    } else {
        return Ok(());
    };
    Err(NodeError::Settings(format!("{address} is reachable from other machines, and {lack}, or listen on 127.0.0.1")))
}

fn host_of(address: &str) -> Option<String> {
    address.rsplit_once(':').map(|(host, _)| host.to_owned())
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Err(error) = self.stop() {
            error!("node {}: {error}", self.handle.node_info.id);
        }
    }
}
