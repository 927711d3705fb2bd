//! Starts, kills and restarts a submission's server processes.
//!
//! A [`Submission`] is a built copy of the submitted directory, and [`Servers`] is one cluster started from it. Each
//! server has its own copy as its working directory, and runs under a [`supervisor`] that enforces the resource limits
//! and cleans up all its processes. Servers with fixed addresses run in [`namespaces`]. Servers are numbered from 1.
//!
//! # Caveats
//!
//! The limits guard against mistakes, not attacks: a server runs with the privileges of the user running the grader.

mod adapter;
mod namespaces;
mod placeholders;
mod ports;
mod process;
mod procfs;
mod settings;
mod stop;
mod submission;
pub(crate) mod supervisor;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{fs, thread};

use namespaces::Network;
use ports::Reservation;
use process::Process;
pub(crate) use settings::Settings;
pub(crate) use stop::{Mismatch, Stop};
pub(crate) use submission::Submission;
use supervisor::{Job, Notification};
use tempfile::TempDir;

use crate::wire::listener::Listener;

/// The polling interval.
pub(crate) const POLL: Duration = Duration::from_millis(5);
/// The empty directory that `{data}` names, inside a server's working directory.
const DATA: &str = "synod-data";

/// Measures how long the grader waits for servers, discounting the delay caused by machine load.
pub(crate) struct Stopwatch {
    last: Instant,
    counted: Duration,
    /// The time between two samples of the servers' CPU use.
    interval: Duration,
}

impl Stopwatch {
    pub(crate) fn start() -> Self {
        Self { last: Instant::now(), counted: Duration::ZERO, interval: POLL }
    }

    /// The time counted so far; call it every [`POLL`].
    ///
    /// While a server is runnable or waits for the disk, time advances at a tenth of its rate: not zero, because an
    /// endless loop must also time out. A long gap between two calls means that the grader itself did not run, and is
    /// capped.
    pub(crate) fn read(&mut self, servers: &Servers) -> Duration {
        // Sampling all threads is expensive, so it backs off while the servers are busy.
        if self.last.elapsed() >= self.interval {
            let is_busy = servers.is_busy();
            let gap = std::mem::replace(&mut self.last, Instant::now()).elapsed();
            self.counted += if is_busy { gap.min(4 * self.interval) / 10 } else { gap.min(4 * POLL) };
            self.interval = if is_busy { (self.interval + POLL / 4).min(20 * POLL) } else { POLL };
        }
        self.counted
    }
}

/// One cluster of a submission. Dropping it kills its processes and removes its files.
pub(crate) struct Servers {
    members: Vec<Member>,
    routes: BTreeMap<(usize, usize), SocketAddr>,
    /// The servers whose addresses refuse connections in the namespaces of the others.
    refusing: BTreeSet<usize>,
    root: TempDir,
    submission: Submission,
}

struct Member {
    /// `None` for an externally started server.
    command: Option<String>,
    process: Option<Process>,
    listens: bool,
    bridges: Vec<Listener>,
    /// The address at which the grader reaches the server.
    address: SocketAddr,
    _port: Option<Reservation>,
}

impl Servers {
    /// Reserves ports and makes directories for `count` servers; starts none.
    pub(crate) fn new(submission: &Submission, count: usize) -> Result<Self, Stop> {
        if let Some(why) = submission.why_not_count(count) {
            return Err(Stop::Setup(why));
        }
        let settings = submission.settings();
        let reserved = if submission.is_exclusive() { 0 } else { count };
        let mut ports = (0..reserved).map(|_| Reservation::any()).collect::<Result<Vec<_>, _>>()?;
        // Servers may derive ballots or ranks from their ports, so the ports rise with the server numbers in every run.
        ports.sort_by_key(Reservation::address);
        let mut ports = ports.into_iter();
        let member = |node: usize| {
            let port = ports.next();
            let address = port.as_ref().map_or_else(|| settings.addresses[node - 1].0, Reservation::address);
            Member {
                command: settings.command(node),
                process: None,
                listens: false,
                bridges: Vec::new(),
                address,
                _port: port,
            }
        };
        let members = (1..=count).map(member).collect();
        let (root, submission) = (submission.new_dir()?, submission.clone());
        let mut servers = Self { members, routes: BTreeMap::new(), refusing: BTreeSet::new(), root, submission };
        servers.wipe()?;
        Ok(servers)
    }

    pub(crate) const fn submission(&self) -> &Submission {
        &self.submission
    }

    pub(crate) fn nodes(&self) -> Vec<usize> {
        (1..=self.members.len()).collect()
    }

    /// Where the grader reaches a server; a restart does not change it.
    pub(crate) fn address(&self, node: usize) -> SocketAddr {
        self.members[node - 1].address
    }

    /// The working directory of a server.
    pub(crate) fn dir(&self, node: usize) -> PathBuf {
        match self.members[node - 1].command {
            Some(_) => self.root.path().join(node.to_string()),
            None => self.submission.source().to_owned(),
        }
    }

    /// From its next start, server `from` reaches server `to` through `proxy`.
    pub(crate) fn route(&mut self, from: usize, to: usize, proxy: SocketAddr) {
        self.routes.insert((from, to), proxy);
    }

    /// Sets whether a server's address refuses connections in the namespaces of the others.
    pub(crate) fn set_refusing(&mut self, node: usize, is_refusing: bool) {
        let has_changed = if is_refusing { self.refusing.insert(node) } else { self.refusing.remove(&node) };
        let processes = self.members.iter().filter_map(|member| member.process.as_ref());
        processes.filter(|_| has_changed).for_each(|process| process.set_refusing(node, is_refusing));
    }

    /// Sets a different start command for one server.
    pub(crate) fn replace_command(&mut self, node: usize, command: String) {
        self.members[node - 1].command = Some(command);
    }

    pub(crate) fn start_all(&mut self) -> Result<(), Stop> {
        self.start(&self.nodes())
    }

    /// Starts those of `nodes` that are not running, and waits until they listen.
    pub(crate) fn start(&mut self, nodes: &[usize]) -> Result<(), Stop> {
        self.launch(nodes)?;
        let mut stopwatch = Stopwatch::start();
        while !self.all_listen(stopwatch.read(self))? {
            thread::sleep(POLL);
        }
        Ok(())
    }

    /// Starts those of `nodes` that are not running, without waiting.
    pub(crate) fn launch(&mut self, nodes: &[usize]) -> Result<(), Stop> {
        nodes.iter().try_for_each(|&node| if self.is_running(node) { Ok(()) } else { self.spawn(node) })
    }

    /// Whether all launched servers listen. Fails if one does not and `waited` exceeds `start_seconds`.
    pub(crate) fn all_listen(&mut self, waited: Duration) -> Result<bool, Stop> {
        self.check()?;
        let limit = self.submission.settings().start_seconds;
        match self.members.iter().position(|member| member.process.is_some() && !member.listens) {
            Some(at) if waited.as_secs() >= limit => {
                Err(self.fail(at + 1, &format!("did not listen on its address within {limit} s")))
            }
            starting => Ok(starting.is_none()),
        }
    }

    fn spawn(&mut self, node: usize) -> Result<(), Stop> {
        let Some(command) = &self.members[node - 1].command else { return Ok(()) };
        let network = self.submission.has_namespaces().then(|| Network {
            node,
            addresses: self.nodes().into_iter().map(|node| self.listen(node)).collect(),
            refusing: self.refusing.clone(),
            sockets: self.root.path().to_owned(),
        });
        let bridges = network.as_ref().map(|network| network.bridge_outside(|to| self.link(node, to))).transpose();
        let bridges = bridges.map_err(Stop::cannot("connect a network namespace"))?.unwrap_or_default();
        let job = Job {
            command: self.expand_command(node, command, &[])?,
            listen: Some(self.listen(node)),
            limits: self.submission.settings().limits(),
            network,
        };
        let process = Process::spawn(&job, &self.dir(node), self.submission.environment())?;
        let member = &mut self.members[node - 1];
        (member.process, member.listens, member.bridges) = (Some(process), false, bridges);
        Ok(())
    }

    /// The address that a server itself listens at.
    fn listen(&self, node: usize) -> SocketAddr {
        self.submission.settings().address(node).unwrap_or_else(|| self.address(node))
    }

    /// The address to which server `from` sends its calls for server `to`.
    fn link(&self, from: usize, to: usize) -> SocketAddr {
        self.routes.get(&(from, to)).copied().unwrap_or_else(|| self.address(to))
    }

    /// Kills a server without warning, and waits until all its processes are gone. Its files stay.
    pub(crate) fn kill(&mut self, node: usize) {
        let member = &mut self.members[node - 1];
        member.process = None;
        member.bridges.clear();
    }

    pub(crate) fn kill_all(&mut self) {
        self.members.iter().filter_map(|member| member.process.as_ref()).for_each(Process::request_kill);
        self.nodes().into_iter().for_each(|node| self.kill(node));
    }

    /// Kills all servers and gives each a fresh copy of the submission.
    pub(crate) fn wipe(&mut self) -> Result<(), Stop> {
        self.kill_all();
        for node in self.nodes().into_iter().filter(|node| self.members[node - 1].command.is_some()) {
            let dir = self.dir(node);
            if dir.exists() {
                fs::remove_dir_all(&dir).map_err(Stop::cannot("empty a server's directory"))?;
            }
            self.submission.copy_to(&dir)?;
            fs::create_dir_all(dir.join(DATA)).map_err(Stop::cannot("create a server's directory"))?;
        }
        Ok(())
    }

    pub(crate) fn listens(&self, node: usize) -> bool {
        self.is_running(node) && self.members[node - 1].listens
    }

    pub(crate) fn is_running(&self, node: usize) -> bool {
        let member = &self.members[node - 1];
        member.command.is_none() || member.process.is_some()
    }

    /// Fails if grading must stop, or if a server has ended by itself or exceeded a limit.
    pub(crate) fn check(&mut self) -> Result<(), Stop> {
        self.submission.check()?;
        for node in self.nodes() {
            let notification =
                self.members[node - 1].process.as_ref().and_then(|process| process.next_notification(Duration::ZERO));
            match notification {
                Some(Notification::Listens) => {
                    self.members[node - 1].listens = true;
                    self.set_up(node)?;
                }
                Some(Notification::Ended { how, .. }) => return Err(self.fail(node, &how)),
                None => {}
            }
        }
        Ok(())
    }

    /// Sends the `setup` call. A server that does not understand the transport is reported later, by the handshake.
    fn set_up(&self, node: usize) -> Result<(), Stop> {
        let Settings { setup: Some(call), endpoint: Some(endpoint), start_seconds, .. } = self.submission.settings()
        else {
            return Ok(());
        };
        let mut request = endpoint.request(call, &self.names(node)).map_err(Stop::Setup)?;
        request.may_be_one_way = true;
        match request.send(self.address(node), Duration::from_secs(*start_seconds)) {
            Ok(response) if response.reply().is_some_and(|reply| reply.is_err()) => {
                Err(Mismatch::new("setup", format!("Server {node} responded to {request} with {response}.")).into())
            }
            _ => Ok(()),
        }
    }

    /// Whether a thread of a server runs, or waits for the processor or the disk. Always false without `/proc`.
    pub(crate) fn is_busy(&self) -> bool {
        self.members.iter().filter_map(|member| member.process.as_ref()).any(Process::is_busy)
    }

    fn fail(&mut self, node: usize, what: &str) -> Stop {
        let output = self.members[node - 1].process.take().map(Process::last_output).unwrap_or_default();
        self.kill(node);
        // Tracebacks name the temporary copy, which no longer exists when a student reads them.
        let output = output.replace(&format!("{}/", self.dir(node).display()), "");
        Stop::Server(format!("Server {node} {what}.{output}"))
    }
}
