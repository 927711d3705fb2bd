//! The client's view of a cluster: its own child processes, or nodes that are already running.
//!
//! The view follows the membership in the replicated log. A removed member stays known until the handoff of its acceptor
//! state has ended. The initial members of a lab always stay known, because `restart --all` makes them members again.

pub(crate) mod args;
pub(crate) mod caller;
pub(crate) mod diagnosis;
mod error;
pub(crate) mod failed;
mod free_ports;
pub(crate) mod moved;
mod processes;
mod resize;
pub(crate) mod routes;
pub(crate) mod sharing;
mod stored;
pub(crate) mod unreplicated;
pub(crate) mod wait;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{File, TryLockError};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use args::LocalArgs;
use diagnosis::why;
pub(crate) use error::ClusterError;
use free_ports::FreePorts;
use log::debug;
use processes::Process;
pub(crate) use processes::Processes;
use routes::Routes;
use rustix::process::Signal;
use serde::Serialize;
use serde::de::DeserializeOwned;
use stored::Directories;
use synod::api::{Status as NodeStatus, Version};
use synod::control::Nodes;
use synod::protocol::faults::{NO_MEMBER, NOT_NOW};
use synod::protocol::types::{Instance, NodeId};
use synod::rpc::client::{CallError, Calling, Client};
use synod::rpc::cluster_id::ExpectedCluster;
use synod_client::failover::{Endpoint, RESPONSE_TIMEOUT};
use synod_client::monitored::Monitored;
use wait::Wait;

use crate::port::{Port, listed};

/// The call timeout, which exceeds the longest deadline that the shell sends to a node.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(65);

/// The timeout of calls to which a healthy node responds immediately.
pub(crate) const QUICK_TIMEOUT: Duration = Duration::from_secs(3);

/// One node, as the shell sees it.
pub(crate) struct Member {
    pub(crate) address: String,
    pub(crate) client: Client,
    /// A client with [`QUICK_TIMEOUT`], so that a hung node does not block the shell.
    pub(crate) quick: Monitored,
    /// A client for calls to the services, which can fail over to another node.
    pub(crate) service: Client,
    /// The node's process, if this program has started the node.
    process: Option<Arc<Process>>,
}

impl Member {
    /// Whether its process is suspended by SIGSTOP, and so cannot respond.
    pub(crate) fn is_paused(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.is_paused())
    }
}

/// All nodes, by port.
pub(crate) struct Cluster {
    /// Set by Ctrl-C, to cancel the calls of races and restarts.
    pub(crate) interrupted: Arc<AtomicBool>,
    /// The members, and former members that are still needed.
    nodes: BTreeMap<Port, Member>,
    /// The current members, according to the replicated log.
    present: BTreeSet<Port>,
    /// The initial members, which the shell's own nodes get as `--member`.
    initial: BTreeSet<Port>,
    /// The acceptors of single values and registers.
    acceptors: BTreeSet<Port>,
    /// Whether the acceptors are still catching up with a membership change.
    is_in_handoff: bool,
    /// The identity of the cluster that all calls expect to reach.
    expected: Arc<ExpectedCluster>,
    /// Nodes that this shell has started and that may still become members.
    joining: BTreeSet<Port>,
    /// The generation and log index as of which this view is valid.
    known: (u64, u64),
    last_source: Option<Port>,
    calling: Calling,
    /// The duration of the first call, including the connection and authentication.
    round_trip: Duration,
    routes: Routes,
    /// The clients of [`Routes::extra`].
    extra: Vec<(Port, Member)>,
    /// The parent of the nodes' data directories, if the nodes are children of this process.
    data: Option<PathBuf>,
    /// The child processes, shared with the threads that serve their crash and start requests.
    pub(crate) processes: Processes,
    mode: Mode,
    /// Extra `synod serve` options for the nodes that it starts.
    options: Vec<OsString>,
    /// Whether the cluster is being bootstrapped, so that an empty data directory does not mean lost state.
    is_new: bool,
    /// This shell's lock as a user of the local lab: see [`sharing`].
    users: Option<File>,
    /// Whether another command has started this lab, which then ends with its last user.
    pub(crate) is_others_brief_lab: bool,
    keeper: Option<Child>,
    /// The ports and the directory that `--base-port 0` has chosen. They are released after the nodes have stopped.
    free_ports: Option<FreePorts>,
}

/// The mode in which nodes are started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    /// For teaching: message gates and restarts are allowed.
    Lab,
    /// For production use.
    Production,
}

/// The result of [`Cluster::refresh_members`].
pub(crate) enum Refreshed {
    /// No other cluster was detected. `stopped` lists the child nodes that were stopped because they are no longer
    /// needed.
    Same { stopped: Vec<Port> },
    /// No member responds at its address, and another cluster responds at a majority of the addresses, including that
    /// of `at`.
    Replaced { at: Port },
}

impl Cluster {
    /// Connects to a running cluster through some of its addresses. The first node that responds supplies the members.
    pub(crate) fn connect(addresses: &[String], calling: &Calling) -> Result<Self, ClusterError> {
        let quick = Calling { timeout: QUICK_TIMEOUT, ..calling.clone() };
        let mut cluster = Self::local(&[], calling.clone(), Mode::Lab);
        let expected = Arc::clone(&cluster.expected);
        let client = |address: &str| Client::expecting(address, &quick, &expected);
        // With the name of an instance, the response omits the values of all other instances.
        let status = ("status", (Instance::default(),));
        let first =
            routes::first::<NodeStatus>(addresses, client, status, |address, error| why(address, error, calling))?;
        let routes = Routes::discover(addresses, &first, client);
        (cluster.routes, cluster.round_trip) = (routes, first.round_trip);
        cluster.last_source = cluster.routes.replacements.keys().next().copied();
        cluster.connect_extra();
        for member in first.response.members {
            let port = Port::new(member.node.number()).ok_or_else(|| {
                ClusterError::NotOurs(format!(
                    "node ID {} is above 65535, which the shell does not support",
                    member.node
                ))
            })?;
            cluster.nodes.insert(port, cluster.member_at(port, &member.address));
        }
        cluster.assume_all_are_members();
        cluster.refresh_members(&[]);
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
            last_source: None,
            calling,
            round_trip: Duration::ZERO,
            routes: Routes::default(),
            extra: Vec::new(),
            data: None,
            processes: Processes::default(),
            mode,
            is_new: false,
            users: None,
            is_others_brief_lab: false,
            keeper: None,
            free_ports: None,
            options: Vec::new(),
        };
        cluster.nodes = ports.iter().map(|&port| (port, cluster.member_at(port, &address_of(port)))).collect();
        cluster.assume_all_are_members();
        cluster
    }

    /// Treats all known nodes as members, until a node's status reports the real membership.
    fn assume_all_are_members(&mut self) {
        self.present = self.nodes.keys().copied().collect();
        (self.initial, self.acceptors) = (self.present.clone(), self.present.clone());
    }

    /// Starts the nodes as child processes with these extra `options`, and waits until all respond.
    pub(crate) fn start(
        ports: &[Port],
        data: &Path,
        mode: Mode,
        calling: &Calling,
        options: Vec<OsString>,
    ) -> Result<Self, ClusterError> {
        let calling = Calling { timeout: TIMEOUT, ..calling.clone() };
        let mut cluster = Self::local(ports, calling, mode);
        cluster.data = Some(data.to_owned());
        cluster.options = options;
        // The shell creates the data directories itself, so the cluster is new if none of them exists.
        cluster.is_new = !ports.iter().any(|port| data.join(port.to_string()).join("node.db").exists());
        cluster.start_all()?;
        Ok(cluster)
    }

    fn start_all(&mut self) -> Result<(), ClusterError> {
        let ports = self.all_ports();
        ports.iter().try_for_each(|&port| self.check_directory(port))?;
        ports.iter().try_for_each(|&port| self.spawn(port))?;
        self.is_new = false;
        ports.iter().try_for_each(|&port| self.wait_until_up(port))?;
        self.align_restarts();
        self.start_joined()
    }

    /// A lab refuses a production directory before it writes the node's diagnostic log there.
    fn check_directory(&self, port: Port) -> Result<(), ClusterError> {
        let Some(data) = self.data.as_ref().filter(|_| self.mode == Mode::Lab) else { return Ok(()) };
        synod::store::mode::check_lab(&data.join(port.to_string())).map_err(ClusterError::Settings)
    }

    fn align_restarts(&self) {
        if self.mode == Mode::Lab {
            self.processes.align_restarts();
        }
    }

    /// Whether the nodes are children of this process, so that they can be crashed and started.
    pub(crate) fn is_own(&self) -> bool {
        self.data.is_some()
    }

    /// The nodes' directory, if they are children of this process.
    pub(crate) fn data(&self) -> Option<&Path> {
        self.data.as_deref()
    }

    /// The last known members, according to the replicated log.
    pub(crate) fn ports(&self) -> Vec<Port> {
        self.present.iter().copied().collect()
    }

    /// The acceptors of single values and registers. They follow the members shortly after each change.
    pub(crate) fn acceptors(&self) -> Vec<Port> {
        self.acceptors.iter().copied().collect()
    }

    pub(crate) const fn is_production(&self) -> bool {
        self.routes.is_production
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

    pub(crate) fn member(&self, port: Port) -> Option<&Member> {
        self.nodes.get(&port)
    }

    /// The members, in the order in which to call them. A member behind a Unix socket comes first, because the other
    /// members may not authenticate this client. Members at user-supplied addresses come next, because the remaining
    /// addresses may be unreachable from here.
    pub(crate) fn members(&self) -> impl Iterator<Item = (Port, &Member)> {
        let mut ports = self.ports();
        let socket = self.routes.socket().map(|(port, _)| port);
        ports.sort_by_key(|port| (Some(*port) != socket, !self.routes.replacements.contains_key(port)));
        ports.into_iter().filter_map(|port| Some((port, self.nodes.get(&port)?)))
    }

    /// The endpoints of service calls: the members, and the other given addresses.
    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        let endpoint = |port: Port, member: &Member, may_return| Endpoint {
            node: port.node(),
            // Any node serves these calls, so a load balancer may choose.
            client: member.service.only(None),
            monitor: Some(member.quick.clone()),
            may_return,
        };
        let is_indirect = |port| self.routes.is_indirect(port);
        let members = self.members().map(|(port, member)| endpoint(port, member, is_indirect(port)));
        // A user-supplied address is kept after its node is removed, because a load balancer also leads to other nodes.
        let former =
            self.routes.replacements.iter().filter(|(port, _)| !self.present.contains(port) && is_indirect(**port));
        let former = former.map(|(port, address)| endpoint(*port, &self.member_via(address, address, None), true));
        members.chain(former).chain(self.extra.iter().map(|(port, member)| endpoint(*port, member, true))).collect()
    }

    fn connect_extra(&mut self) {
        self.extra =
            self.routes.extra.iter().map(|(port, address)| (*port, self.member_via(address, address, None))).collect();
    }

    /// The address at which a member is called.
    pub(crate) fn route<'a>(&'a self, port: Port, address: &'a str) -> &'a str {
        self.routes.replacements.get(&port).map_or(address, String::as_str)
    }

    /// Makes [`Self::route`] prefer the user-supplied addresses, also for members whose listed addresses work.
    pub(crate) fn prefer_given_addresses(&mut self) {
        self.routes.replacements.extend(self.routes.extra.iter().cloned());
    }

    /// Whether the members' listed addresses are used. Otherwise they may lead nowhere, or elsewhere, from here.
    pub(crate) fn is_direct(&self) -> bool {
        self.routes.replacements.is_empty()
    }

    /// Whether this user-supplied address is used instead of a member's listed address.
    pub(crate) fn is_route(&self, address: &str) -> bool {
        self.routes.replacements.values().any(|route| route == address)
    }

    /// The possible targets of a call that must not be sent twice: the node `on`, or else the members that are not
    /// hung. The last member is included unchecked, so the result is never empty.
    pub(crate) fn candidates(&self, on: Option<Port>) -> impl Iterator<Item = (Port, &Member)> {
        let last = self.members().last().map(|(port, _)| port);
        self.members().filter(move |(port, member)| match on {
            Some(on) => on == *port,
            None => Some(*port) == last || !(member.is_paused() || member.quick.hangs()),
        })
    }

    /// The address of the Unix socket through which the first of the members is called.
    pub(crate) fn socket(&self) -> Option<&str> {
        self.routes.socket().map(|(_, address)| address)
    }

    /// The origin of a node's web pages.
    pub(crate) fn site(&self, member: &Member) -> String {
        format!("{}://{}", if self.calling.authorities.is_some() { "https" } else { "http" }, member.address)
    }

    pub(crate) fn member_at(&self, port: Port, address: &str) -> Member {
        self.member_via(address, self.route(port, address), self.routes.is_indirect(port).then(|| port.node()))
    }

    /// Creates a member that is called at `called`. If `only` is set, any other node at that address refuses the calls.
    fn member_via(&self, address: &str, called: &str, only: Option<NodeId>) -> Member {
        let within = |timeout| {
            Client::expecting(called, &Calling { timeout, ..self.calling.clone() }, &self.expected).only(only)
        };
        let (client, quick, service) = (within(TIMEOUT), within(QUICK_TIMEOUT), within(RESPONSE_TIMEOUT));
        let quick = Monitored::new(quick, self.round_trip);
        Member { address: address.to_owned(), client, quick, service, process: None }
    }

    /// Explains why a node cannot be used, with advice.
    pub(crate) fn why(&self, member: &Member, error: &CallError) -> String {
        why(&member.address, error, &self.calling)
    }

    /// Kills a node with SIGKILL, to simulate a crash.
    pub(crate) fn crash(&mut self, port: Port) -> Result<(), ClusterError> {
        self.process(port)?.kill()
    }

    /// Restarts a stopped node from its persistent state.
    pub(crate) fn start_again(&mut self, port: Port) -> Result<(), ClusterError> {
        self.own_member(port)?;
        self.spawn(port)?;
        self.wait_until_up(port).map(|()| self.align_restarts())
    }

    /// Sends a signal to a node, to suspend or resume its process.
    pub(crate) fn signal(&mut self, port: Port, signal: Signal) -> Result<(), ClusterError> {
        self.own_member(port)?.quick.reset();
        self.process(port)?.signal(signal)
    }

    /// Whether the node is a child process that is suspended by SIGSTOP.
    pub(crate) fn is_paused(&self, port: Port) -> bool {
        self.nodes.get(&port).is_some_and(Member::is_paused)
    }

    /// Reaps the child nodes that have exited unexpectedly, and returns their ports.
    pub(crate) fn reap(&mut self) -> Vec<Port> {
        let has_ended = |member: &Member| member.process.as_ref().is_some_and(|process| process.reap());
        self.nodes.iter().filter(|(_, member)| has_ended(member)).map(|(port, _)| *port).collect()
    }

    fn process(&self, port: Port) -> Result<&Process, ClusterError> {
        let foreign = || ClusterError::NotOurs(format!("node {port} was not started by this shell"));
        self.own_member(port)?.process.as_deref().ok_or_else(foreign)
    }

    fn own_member(&self, port: Port) -> Result<&Member, ClusterError> {
        if self.data.is_none() {
            let text = "these nodes were not started by this shell, so it cannot pause or resume them".to_owned();
            return Err(ClusterError::NotOurs(text));
        }
        if self.nodes.contains_key(&port) && !self.runs(port) {
            let text = format!("node {port} was not started by this shell, which therefore cannot control its process");
            return Err(ClusterError::NotOurs(text));
        }
        let unknown = || ClusterError::NotOurs(format!("node {port} is not in this cluster"));
        self.nodes.get(&port).ok_or_else(unknown)
    }

    fn spawn(&mut self, port: Port) -> Result<(), ClusterError> {
        self.check_directory(port)?;
        let Some(data) = &self.data else { return Ok(()) };
        let dir = data.join(port.to_string());
        let own = ["--id", &port.to_string(), "--listen", &address_of(port)];
        let mut options: Vec<OsString> = own.map(Into::into).into();
        if self.mode == Mode::Lab {
            options.extend(["--lab".into(), "--parent-on-stdout".into()]);
        }
        options.extend_from_slice(&self.options);
        // Initial members that have lost their state must not bootstrap again while later members hold the data.
        let rejoins = !self.present.is_subset(&self.initial) && !dir.join("node.db").exists();
        let others = if self.initial.contains(&port) && !rejoins {
            &self.initial
        } else {
            options.push("--join".into());
            if self.present.iter().any(|other| *other != port) { &self.present } else { &self.initial }
        };
        for (other, member) in others.iter().filter_map(|other| Some((other, self.nodes.get(other)?))) {
            options.extend(["--member".into(), format!("{other}={}", member.address).into()]);
        }
        let Some(member) = self.nodes.get_mut(&port) else { return Ok(()) };
        // This client expects no particular cluster ID, because the process serves whichever cluster its data directory
        // belongs to.
        let client = || Client::calling(&member.address, &Calling { timeout: QUICK_TIMEOUT, ..self.calling.clone() });
        let process = member.process.get_or_insert_with(|| self.processes.add(port, dir, client()));
        process.set_options(options);
        process.spawn(self.is_new)
    }

    fn wait_until_up(&self, port: Port) -> Result<(), ClusterError> {
        self.process(port)?.wait_until_up()
    }

    /// The lab's ports on which something listens.
    fn listening(local: &LocalArgs) -> Vec<Port> {
        // Errors in the data directory matter only if no node runs.
        let stored = Directories::read(local.data_dir().path()).lab(local).ok().flatten();
        let ports = stored.map_or_else(|| local.ports(), |lab| lab.initial);
        ports.into_iter().filter(|&port| is_listening(port)).collect()
    }

    /// Connects to a running lab.
    fn join(local: &LocalArgs, first: Port, listening: &[Port]) -> Result<Self, ClusterError> {
        let addresses: Vec<String> = listening.iter().map(|&port| address_of(port)).collect();
        let taken = |port| {
            if moved::is_of_other_user(port) {
                ClusterError::OtherUser { port }
            } else {
                ClusterError::PortInUse { port }
            }
        };
        let cluster = Self::connect(&addresses, &Calling::plain(TIMEOUT)).map_err(|error| {
            debug!("{error}");
            taken(first)
        })?;
        for &port in listening {
            let answer: Result<Version, _> = match cluster.member(port) {
                Some(member) => member.quick.call("synod.version", &()),
                None => Client::new(&address_of(port), QUICK_TIMEOUT).call("synod.version", &()),
            };
            let is_node =
                |error: &CallError| error.is_other_cluster() || error.is_timeout() && cluster.member(port).is_some();
            if let Some(error) = answer.err().filter(|error| !is_node(error)) {
                debug!("{port}: {error}");
                return Err(taken(port));
            }
        }
        let Some(option) = cluster.conflicting_option(local, first) else { return Ok(cluster) };
        Err(ClusterError::Settings(format!(
            "nodes {} are already running, and were not started with {option}; omit that option to use them, or \
             choose other ports with --base-port",
            listed(&cluster.initial_members())
        )))
    }

    /// A cluster with ports but no running nodes, for commands that make no calls.
    pub(crate) fn unstarted(local: &LocalArgs) -> Self {
        Self::local(&local.ports(), Calling::plain(TIMEOUT), Mode::Lab)
    }

    /// The first command-line option that contradicts the running nodes. `up` is the port of a running node.
    fn conflicting_option(&self, local: &LocalArgs, up: Port) -> Option<String> {
        // A node locks its directory while it runs.
        let lock = File::open(local.data.join(up.to_string()).join("lock"));
        let is_its_data = lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)));
        let sizes = [Some(self.present.len()), self.requested_size(local.data_dir().path())];
        local.given.iter().find_map(|option| match *option {
            "nodes" if !sizes.contains(&local.size()) => Some(format!("--nodes {}", local.nodes)),
            "base_port" if self.initial.first() != local.ports().first() => {
                Some(format!("--base-port {}", local.base_port))
            }
            "data" if !is_its_data => Some(format!("--data {}", local.data.display())),
            _ => None,
        })
    }

    /// Updates the membership from a node's status, trying the previous source first. If no known member has it, tries
    /// the addresses in `learned`, because all members may have been replaced since the last refresh.
    pub(crate) fn refresh_members(&mut self, learned: &[String]) -> Refreshed {
        let mut ports: Vec<Port> = self.present.iter().copied().collect();
        let first = ports.iter().position(|port| Some(*port) == self.last_source).unwrap_or(0);
        ports.rotate_left(first);
        let (mut foreign, mut unreachable) = (Vec::new(), 0);
        for &port in &ports {
            let Some(member) = self.nodes.get(&port).filter(|member| !member.is_paused()) else { continue };
            match status_of(member) {
                Ok(status) if self.is_up_to_date(&status) => {
                    self.last_source = Some(port);
                    return Refreshed::Same { stopped: self.apply_status(&status) };
                }
                Ok(_) => debug!("{port} has not learned the latest membership change yet"),
                Err(error) if error.is_other_cluster() => foreign.push(port),
                Err(error) => {
                    unreachable += usize::from(matches!(error, CallError::Unreachable(_)));
                    debug!("cannot fetch the members from {port}: {error}");
                }
            }
        }
        let unknown = learned.iter().filter(|address| self.members().all(|(_, member)| member.address != **address));
        let mut statuses = unknown.filter_map(|address| status_of(&self.member_via(address, address, None)).ok());
        if let Some(status) = statuses.find(|status| self.is_up_to_date(status)) {
            return Refreshed::Same { stopped: self.apply_status(&status) };
        }
        // Assume a replaced cluster only if a majority of the addresses is foreign. A foreign minority may be a wiped
        // member that bootstrapped a second cluster while the other members are down.
        match foreign.first() {
            Some(&at) if foreign.len() > unreachable && foreign.len() + unreachable == ports.len() => {
                Refreshed::Replaced { at }
            }
            _ => Refreshed::Same { stopped: Vec::new() },
        }
    }

    /// Switches later calls to the cluster of the node at this member's address. Clients that were cloned before stay
    /// with the former cluster.
    pub(crate) fn switch_to(&mut self, at: Port) {
        self.expected = Arc::default();
        (self.known, self.last_source) = ((0, 0), Some(at));
        self.connect_extra();
        let nodes = std::mem::take(&mut self.nodes);
        let renew = |(port, old): (Port, Member)| {
            let new = self.member_at(port, &old.address);
            (port, Member { process: old.process, ..new })
        };
        self.nodes = nodes.into_iter().map(renew).collect();
        self.refresh_members(&[]);
    }

    /// Whether the acceptors are still catching up with a membership change.
    pub(crate) const fn is_in_handoff(&self) -> bool {
        self.is_in_handoff
    }

    /// Records a membership change at this log index. From now on, the status of a node that has not committed it is
    /// ignored.
    pub(crate) fn expect(&mut self, counter: u64) {
        self.known.1 = self.known.1.max(counter);
    }

    fn is_up_to_date(&self, status: &NodeStatus) -> bool {
        (status.generation, status.log.as_ref().map_or(0, |log| log.committed)) >= self.known
    }

    fn apply_status(&mut self, status: &NodeStatus) -> Vec<Port> {
        self.known = (status.generation, status.log.as_ref().map_or(0, |log| log.committed));
        // Without a log the members never change.
        if status.log.is_none() {
            return Vec::new();
        }
        // A directory of 0.1.0 may lack the initial members. Until the handoff, they are the acceptors.
        let initial = if status.initial_members.is_empty() { &status.founders } else { &status.initial_members };
        for (known, reported) in [(&mut self.initial, initial), (&mut self.acceptors, &status.founders)] {
            if !reported.is_empty() {
                *known = ports(reported.iter().copied()).collect();
            }
        }
        for member in &status.members {
            let Some(port) = Port::new(member.node.number()) else { continue };
            if self.nodes.get(&port).is_none_or(|known| known.address != member.address) {
                self.nodes.insert(port, self.member_at(port, &member.address));
            }
        }
        self.present = ports(status.members.iter().map(|member| member.node)).collect();
        self.joining.retain(|port| !self.present.contains(port));
        // A cluster with old directories has no ID until its version is raised, and its acceptors do not change.
        self.is_in_handoff = status.cluster_id.is_some() && (status.handoff || self.acceptors != self.present);
        if self.is_in_handoff {
            return Vec::new();
        }
        let keeps_initial = self.is_own() || status.mode == "lab";
        let stays = |port: &Port| {
            [&self.present, &self.acceptors, &self.joining].iter().any(|set| set.contains(port))
                || (keeps_initial && self.initial.contains(port))
        };
        let gone: Vec<Port> = self.nodes.keys().copied().filter(|port| !stays(port)).collect();
        let gone: Vec<(Port, Member)> =
            gone.into_iter().filter_map(|port| Some((port, self.nodes.remove(&port)?))).collect();
        let is_up = |member: &Member| member.process.as_ref().is_some_and(|process| process.is_up());
        let ran = gone.iter().filter(|(_, member)| is_up(member)).map(|(port, _)| *port).collect();
        self.end(gone);
        ran
    }

    /// Starts a joining node as a child process; `false` if it is already up, or this shell cannot start it.
    pub(crate) fn start_joining(&mut self, port: Port, address: &str) -> Result<bool, ClusterError> {
        if !self.is_own() || address != address_of(port) || self.nodes.contains_key(&port) || is_listening(port) {
            return Ok(false);
        }
        self.nodes.insert(port, self.member_at(port, address));
        self.joining.insert(port);
        let up = self.spawn(port).and_then(|()| self.wait_until_up(port));
        if up.is_err() {
            self.stop_joining(port);
        }
        up.map(|()| true)
    }

    /// Whether this shell has started the node, and it is not a member yet.
    pub(crate) fn is_joining(&self, port: Port) -> bool {
        self.joining.contains(&port)
    }

    /// Stops a node that failed to join, or that was a learner.
    pub(crate) fn stop_joining(&mut self, port: Port) {
        self.joining.remove(&port);
        let gone = Vec::from_iter(self.nodes.remove_entry(&port));
        self.end(gone);
    }

    /// Stops those former members that are child processes of this shell.
    fn end(&mut self, gone: Vec<(Port, Member)>) {
        if !gone.is_empty() {
            self.renew_keeper();
            processes::end(gone.into_iter().filter_map(|(_, member)| member.process));
        }
    }

    /// Refreshes the members, and starts the local ones that joined in an earlier run of the shell.
    fn start_joined(&mut self) -> Result<(), ClusterError> {
        self.refresh_members(&[]);
        let unstarted = self.members().filter(|(_, member)| member.process.is_none()).map(|(port, _)| port);
        for port in unstarted.collect::<Vec<_>>() {
            if self.runs(port) && !is_listening(port) {
                self.start_again(port)?;
            }
        }
        Ok(())
    }

    /// Whether this shell manages the node's process, running or not.
    fn runs(&self, port: Port) -> bool {
        self.is_own() && self.nodes.get(&port).is_some_and(|member| member.address == address_of(port))
    }
}

impl Nodes for Cluster {
    fn all(&self) -> Vec<NodeId> {
        self.nodes.keys().filter(|port| !self.joining.contains(port)).map(|port| port.node()).collect()
    }

    fn call<P: Serialize, T: DeserializeOwned>(&self, node: NodeId, method: &str, params: &P) -> Result<T, CallError> {
        let member = Port::new(node.number()).and_then(|port| Some((port, self.member(port)?)));
        let (port, member) = member.ok_or_else(|| NO_MEMBER.fault(format!("unknown node {node}")))?;
        if member.is_paused() {
            return Err(NOT_NOW
                .fault(format!("the node is paused; run 'resume {node}' or 'crash {node}' and retry"))
                .into());
        }
        // An interrupted race must still make calls to open its gates. So Ctrl-C cancels only calls that hang.
        let mut wait = Wait::until(&self.interrupted);
        member.service.call_while(method, params, || wait.keep_waiting(port) || !wait.is_shown())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if !self.hand_over() {
            let all = Vec::from_iter(std::mem::take(&mut self.nodes));
            self.end(all);
        }
    }
}

fn address_of(port: Port) -> String {
    format!("127.0.0.1:{port}")
}

fn is_listening(port: Port) -> bool {
    let Ok(port) = u16::try_from(port.number()) else { return false };
    TcpStream::connect_timeout(&SocketAddr::from(([127, 0, 0, 1], port)), Duration::from_secs(1)).is_ok()
}

fn status_of(member: &Member) -> Result<NodeStatus, CallError> {
    member.quick.call("status", &(Instance::default(),))
}

fn ports(nodes: impl Iterator<Item = NodeId>) -> impl Iterator<Item = Port> {
    nodes.filter_map(|node| Port::new(node.number()))
}
