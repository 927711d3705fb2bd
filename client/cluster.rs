//! The nodes that the shell speaks to: its own child processes, or ones that run already.

mod local;
mod members;
mod processes;

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ffi::OsString;
use std::io;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use log::info;
use rustix::process::Signal;
use serde::Serialize;
use serde::de::DeserializeOwned;
use synod::api::Status as NodeStatus;
use synod::control::Nodes;
use synod::protocol::faults::{NO_MEMBER, NOT_NOW};
use synod::protocol::types::NodeId;
use synod::rpc::client::{CallError, Calling, Client, UNIX};
use synod::rpc::cluster_id::ExpectedCluster;

use crate::command::Port;
use crate::connection::why;
use crate::waiting::Wait;
pub(crate) use members::Refreshed;
use processes::Process;
pub(crate) use processes::Processes;

/// A call of the shell waits longer than the longest deadline it asks a node for.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(65);
/// A call of a service, of which a node can be told to answer after [`crate::caller::ATTEMPT`].
const SERVICE_TIMEOUT: Duration = Duration::from_secs(6);
/// A question that a healthy node answers at once.
const QUICK_TIMEOUT: Duration = Duration::from_secs(3);
/// The file with the callers that nodes know, if they were started so.
pub(crate) const CREDENTIALS: &str = "credentials.toml";
/// The file with the secret by which these nodes know each other.
pub(crate) const CLUSTER_SECRET: &str = "cluster.secret";

/// Why the shell has no cluster.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClusterError {
    #[error(
        "port {port} is used by another program, which is no Synod node; choose other ports with --base-port, or stop \
         that program"
    )]
    PortInUse { port: Port },
    #[error("{}", none_answered(.0))]
    NoNode(Vec<String>),
    #[error("{0}")]
    Settings(String),
    #[error("node {port} did not start: {why}")]
    NotStarted { port: Port, why: String },
    #[error("{0}")]
    NotOurs(String),
    #[error("{doing}: {source}")]
    Io { doing: String, source: io::Error },
}

/// One node, as the shell sees it.
pub(crate) struct Member {
    pub(crate) address: String,
    pub(crate) client: Client,
    /// For what is answered at once, so that a node that hangs does not hold up the shell.
    pub(crate) quick: Client,
    /// For the services, where another node can be asked instead.
    pub(crate) service: Client,
    /// Its process, if this program has started it.
    process: Option<Arc<Process>>,
}

impl Member {
    /// Whether it was told to stand still, so that it cannot answer.
    pub(crate) fn is_paused(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.is_paused())
    }
}

/// All nodes, by port.
pub(crate) struct Cluster {
    /// Set by Ctrl-C, if a user waits for the calls of races and restarts.
    pub(crate) interrupted: Arc<AtomicBool>,
    /// The members, and former members that are still needed.
    nodes: BTreeMap<Port, Member>,
    /// The members, by the log.
    present: BTreeSet<Port>,
    /// The initial members, which the shell's own nodes get as `--member`.
    initial: BTreeSet<Port>,
    /// The acceptors of single values and registers.
    acceptors: BTreeSet<Port>,
    /// Whether the acceptors are still catching up with a membership change.
    is_in_handoff: bool,
    /// The cluster that all calls are for.
    expected: Arc<ExpectedCluster>,
    /// Nodes of this shell's that may yet become members.
    joining: BTreeSet<Port>,
    /// As of which generation and entry of the log this is so, and who said so.
    known: (u64, u64),
    told_by: Option<Port>,
    calling: Calling,
    /// The node that is called through its Unix socket, and the address of that.
    socket: Option<(Port, String)>,
    /// Where the nodes keep their state, if they are children of this process.
    data: Option<PathBuf>,
    /// The processes of its own nodes, for the threads that serve their requests.
    pub(crate) processes: Processes,
    /// What its own nodes are started for.
    mode: Mode,
    /// Whether the nodes that are being started have no memory because the cluster is new.
    is_new: bool,
}

/// What nodes are started for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// To be looked at: gates and restarts are allowed.
    Lab,
    /// To be used.
    Service,
    /// To be used by those who are known: the files [`CREDENTIALS`] and [`CLUSTER_SECRET`] are in the nodes' directory.
    Guarded,
}

impl Cluster {
    /// A running cluster, of which some addresses are known. The first node that answers names the members.
    pub(crate) fn connect(addresses: &[String], calling: &Calling) -> Result<Self, ClusterError> {
        let quick = Calling { timeout: QUICK_TIMEOUT, ..calling.clone() };
        let mut cluster = Self::local(&[], calling.clone(), Mode::Lab);
        let mut whys = Vec::new();
        let status = addresses.iter().find_map(|address| {
            let answer = Client::expecting(address, &quick, &cluster.expected).call::<_, NodeStatus>("status", &());
            let why = |error| why(address, &error, calling);
            answer.map(|status| (address.clone(), status)).map_err(|error| whys.push(why(error))).ok()
        });
        let Some((address, status)) = status else { return Err(ClusterError::NoNode(whys)) };
        whys.iter().for_each(|why| info!("{why}"));
        cluster.socket =
            Port::new(status.node.number()).filter(|_| address.starts_with(UNIX)).map(|port| (port, address));
        for member in status.members {
            let port = Port::new(member.node.number()).ok_or_else(|| {
                ClusterError::NotOurs(format!("node id {} is above 65535, which this shell cannot name", member.node))
            })?;
            cluster.nodes.insert(port, cluster.member_at(port, &member.address));
        }
        cluster.assume_all_are_members();
        cluster.look_again();
        Ok(cluster)
    }

    /// A cluster of nodes on these ports of this machine. None is started or called.
    fn local(ports: &[Port], calling: Calling, mode: Mode) -> Self {
        let mut cluster = Self {
            interrupted: Arc::default(),
            nodes: BTreeMap::new(),
            present: BTreeSet::new(),
            initial: BTreeSet::new(),
            acceptors: BTreeSet::new(),
            is_in_handoff: false,
            expected: Arc::default(),
            joining: BTreeSet::new(),
            known: (0, 0),
            told_by: None,
            calling,
            socket: None,
            data: None,
            processes: Processes::default(),
            mode,
            is_new: false,
        };
        cluster.nodes = ports.iter().map(|&port| (port, cluster.member_at(port, &address_of(port)))).collect();
        cluster.assume_all_are_members();
        cluster
    }

    /// Holds until a node's status says otherwise.
    fn assume_all_are_members(&mut self) {
        self.present = self.nodes.keys().copied().collect();
        (self.initial, self.acceptors) = (self.present.clone(), self.present.clone());
    }

    /// Starts the nodes as child processes, and waits until all answer. They are called with this `Authorization`.
    pub(crate) fn start(
        ports: &[Port],
        data: &Path,
        mode: Mode,
        authorization: Option<String>,
    ) -> Result<Self, ClusterError> {
        let calling = Calling { authorization, ..Calling::plain(TIMEOUT) };
        let mut cluster = Self::local(ports, calling, mode);
        cluster.data = Some(data.to_owned());
        // The shell makes the directories, so it knows when they are new.
        cluster.is_new = !ports.iter().any(|port| data.join(port.to_string()).join("node.db").exists());
        for &port in ports {
            cluster.spawn(port)?;
        }
        cluster.is_new = false;
        for &port in ports {
            cluster.wait_until_up(port)?;
        }
        cluster.look_again();
        cluster.start_joined()?;
        Ok(cluster)
    }

    /// Whether the nodes are children of this process, so that they can be crashed and started.
    pub(crate) fn is_own(&self) -> bool {
        self.data.is_some()
    }

    /// The nodes' directory, if they are children of this process.
    pub(crate) fn data(&self) -> Option<&Path> {
        self.data.as_deref()
    }

    /// The members, by the log, as far as is known.
    pub(crate) fn ports(&self) -> Vec<Port> {
        self.present.iter().copied().collect()
    }

    /// The acceptors of single values and registers. They follow the members shortly after each change.
    pub(crate) fn acceptors(&self) -> Vec<Port> {
        self.acceptors.iter().copied().collect()
    }

    /// The initial members.
    pub(crate) fn initial_members(&self) -> Vec<Port> {
        self.initial.iter().copied().collect()
    }

    /// The cluster's ID, once a node has sent it.
    pub(crate) fn id(&self) -> Option<&str> {
        self.expected.id()
    }

    /// The members, and former members that are still needed.
    pub(crate) fn all_ports(&self) -> Vec<Port> {
        self.nodes.keys().copied().collect()
    }

    /// One of these nodes.
    pub(crate) fn member(&self, port: Port) -> Option<&Member> {
        self.nodes.get(&port)
    }

    /// The members: first the one that is called through its socket. It serves a caller whom the others may not know.
    pub(crate) fn members(&self) -> impl Iterator<Item = (Port, &Member)> {
        let first = self.socket.as_ref().map(|(port, _)| *port).filter(|port| self.present.contains(port));
        let others = self.present.iter().copied().filter(move |port| Some(*port) != first);
        first.into_iter().chain(others).filter_map(|port| Some((port, self.nodes.get(&port)?)))
    }

    /// The address of the Unix socket through which the first of the members is called.
    pub(crate) fn socket(&self) -> Option<&str> {
        self.socket.as_ref().map(|(_, address)| address.as_str())
    }

    fn member_at(&self, port: Port, address: &str) -> Member {
        let socket = self.socket.as_ref().filter(|(behind, _)| *behind == port);
        let called = socket.map_or(address, |(_, socket)| socket.as_str());
        let within = |timeout| Client::expecting(called, &Calling { timeout, ..self.calling.clone() }, &self.expected);
        let (client, quick, service) = (within(TIMEOUT), within(QUICK_TIMEOUT), within(SERVICE_TIMEOUT));
        Member { address: address.to_owned(), client, quick, service, process: None }
    }

    /// Why a node cannot be used, and what to do.
    pub(crate) fn why(&self, member: &Member, error: &CallError) -> String {
        why(&member.address, error, &self.calling)
    }

    /// Kills a node as a crash would: at once, with whatever it was doing.
    pub(crate) fn crash(&mut self, port: Port) -> Result<(), ClusterError> {
        self.process(port)?.kill()
    }

    /// Starts a node that is down, on what it had on disk.
    pub(crate) fn start_again(&mut self, port: Port) -> Result<(), ClusterError> {
        self.own(port)?;
        self.spawn(port)?;
        self.wait_until_up(port)
    }

    /// Sends a signal to a node, to stop it without its noticing and to let it go on.
    pub(crate) fn signal(&mut self, port: Port, signal: Signal) -> Result<(), ClusterError> {
        self.process(port)?.signal(signal)
    }

    /// Whether a node of ours was told to stand still.
    pub(crate) fn is_paused(&self, port: Port) -> bool {
        self.nodes.get(&port).is_some_and(Member::is_paused)
    }

    /// Nodes of ours that have ended, but not by a command.
    pub(crate) fn reap(&mut self) -> Vec<Port> {
        let has_ended = |member: &Member| member.process.as_ref().is_some_and(|process| process.reap());
        self.nodes.iter().filter(|(_, member)| has_ended(member)).map(|(port, _)| *port).collect()
    }

    fn process(&self, port: Port) -> Result<&Process, ClusterError> {
        let foreign = || ClusterError::NotOurs(format!("node {port} was not started by this shell"));
        self.own(port)?.process.as_deref().ok_or_else(foreign)
    }

    fn own(&self, port: Port) -> Result<&Member, ClusterError> {
        if self.data.is_none() {
            let text = "these nodes were not started by this shell, so it cannot pause or resume them".to_owned();
            return Err(ClusterError::NotOurs(text));
        }
        if self.nodes.contains_key(&port) && !self.runs(port) {
            let text = format!("node {port} was not started by this shell, so it has no access to that process");
            return Err(ClusterError::NotOurs(text));
        }
        let unknown = || ClusterError::NotOurs(format!("there is no node {port} in this cluster"));
        self.nodes.get(&port).ok_or_else(unknown)
    }

    fn spawn(&mut self, port: Port) -> Result<(), ClusterError> {
        let Some(data) = &self.data else { return Ok(()) };
        let dir = data.join(port.to_string());
        let own = ["--id", &port.to_string(), "--listen", &address_of(port)];
        let mut options: Vec<OsString> = own.map(Into::into).into();
        match self.mode {
            Mode::Lab => options.extend(["--lab".into(), "--parent-on-stdout".into()]),
            Mode::Service => {}
            Mode::Guarded => {
                options.extend(["--credentials".into(), data.join(CREDENTIALS).into()]);
                options.extend(["--cluster-secret".into(), data.join(CLUSTER_SECRET).into()]);
            }
        }
        let others = if self.initial.contains(&port) {
            &self.initial
        } else {
            options.push("--join".into());
            &self.present
        };
        for (other, member) in others.iter().filter_map(|other| Some((other, self.nodes.get(other)?))) {
            options.extend(["--member".into(), format!("{other}={}", member.address).into()]);
        }
        let Some(member) = self.nodes.get_mut(&port) else { return Ok(()) };
        // A process has started whichever cluster its directory belongs to.
        let client = || Client::calling(&member.address, &Calling { timeout: QUICK_TIMEOUT, ..self.calling.clone() });
        let process = member.process.get_or_insert_with(|| self.processes.add(port, dir, client()));
        process.set_options(options);
        process.spawn(self.is_new)
    }

    fn wait_until_up(&self, port: Port) -> Result<(), ClusterError> {
        self.process(port)?.wait_until_up()
    }
}

impl Nodes for Cluster {
    fn all(&self) -> Vec<NodeId> {
        self.nodes.keys().filter(|port| !self.joining.contains(port)).map(|port| port.node()).collect()
    }

    fn call<P: Serialize, T: DeserializeOwned>(&self, node: NodeId, method: &str, params: &P) -> Result<T, CallError> {
        let member = Port::new(node.number()).and_then(|port| Some((port, self.member(port)?)));
        let (port, member) = member.ok_or_else(|| NO_MEMBER.fault(format!("there is no node {node}")))?;
        if member.is_paused() {
            return Err(NOT_NOW
                .fault(format!("it stands still; type 'resume {node}' or 'crash {node}', and try again"))
                .into());
        }
        // An interrupted race still makes calls, to open its gates. So Ctrl-C ends only those that hang.
        let mut wait = Wait::until(&self.interrupted);
        member.service.call_while(method, params, || wait.goes_on(port) || !wait.is_shown())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        members::end(std::mem::take(&mut self.nodes).into_iter().collect());
    }
}

/// Why no address led to a cluster.
fn none_answered(whys: &[String]) -> String {
    match whys {
        [why] => why.clone(),
        whys => format!("none of these addresses leads to a cluster:\n  {}", whys.join("\n  ")),
    }
}

/// This program; on Linux also when its file was replaced meanwhile, as by a build.
pub(crate) fn this_program() -> io::Result<PathBuf> {
    let program = env::current_exe()?;
    let running = Path::new("/proc/self/exe");
    Ok(if !program.exists() && running.exists() { running.to_owned() } else { program })
}

fn address_of(port: Port) -> String {
    format!("127.0.0.1:{port}")
}

fn is_listening(port: Port) -> bool {
    let Ok(port) = u16::try_from(port.number()) else { return false };
    TcpStream::connect_timeout(&SocketAddr::from(([127, 0, 0, 1], port)), Duration::from_secs(1)).is_ok()
}
