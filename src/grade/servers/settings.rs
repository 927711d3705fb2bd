//! The `[servers]` table of a lab file.

use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};

use serde::Deserialize;

use super::supervisor::Limits;
use crate::wire::message::Endpoint;
use crate::wire::pattern::Signature;
use crate::wire::transport::Transport;

/// The most servers of a cluster; the number of proxies grows with its square.
const MAX_COUNT: usize = 9;

/// How to start or reach the servers of a group.
#[derive(Debug, Clone, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Settings {
    count: Option<usize>,
    /// The start command; `None` if the servers are started externally.
    pub(super) start: Option<Start>,
    /// A command that runs once, before any server starts.
    pub(super) build: Option<String>,
    /// Where the servers listen, if the grader cannot choose it.
    pub(super) addresses: Vec<Address>,
    /// For externally started servers: the proxy addresses, by caller (row) and callee (column). The diagonal is empty.
    pub(super) proxies: Vec<Vec<String>>,
    memory_mb: u64,
    disk_mb: u64,
    processes: usize,
    /// How long a server may take until it listens.
    pub(super) start_seconds: u64,
    /// How long the build and all cases may take together.
    pub(super) total_seconds: u64,
    /// The factor by which the adapter shortens Python's `time.sleep`.
    pub(super) sleep_scale: Option<f64>,
    /// A call that each server needs after it starts.
    pub(crate) setup: Option<Signature>,
    /// How the grader calls a server, copied from the top level of the lab file. `None` during `synod grade init`.
    #[serde(skip)]
    pub(crate) endpoint: Option<Endpoint>,
    /// Whether a client's call gives the server the addresses of the others.
    #[serde(skip)]
    pub(crate) client_passes_peers: bool,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(untagged, expecting = "start must be a command, or a list with one command per server")]
pub(super) enum Start {
    Same(String),
    Each(Vec<String>),
}

/// `host:port`, resolved.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Address(pub(super) SocketAddr);

impl TryFrom<String> for Address {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        // Most servers that listen on "localhost" listen on its IPv4 address only.
        let found = text.to_socket_addrs().ok().and_then(|all| all.min_by_key(SocketAddr::is_ipv6));
        found.map(Self).ok_or_else(|| format!("invalid address '{text}'; expected host:port, such as 127.0.0.1:8001"))
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            count: None,
            start: None,
            build: None,
            addresses: Vec::new(),
            proxies: Vec::new(),
            memory_mb: 1024,
            disk_mb: 256,
            processes: 64,
            start_seconds: 10,
            total_seconds: 900,
            sleep_scale: None,
            setup: None,
            endpoint: None,
            client_passes_peers: false,
        }
    }
}

impl Settings {
    /// The default number of servers.
    pub(crate) fn count(&self) -> usize {
        self.count.or_else(|| self.listed()).unwrap_or(3)
    }

    pub(crate) fn transport(&self) -> Option<Transport> {
        self.endpoint.as_ref().map(|endpoint| endpoint.transport)
    }

    /// Whether the servers get the addresses of their peers in a call.
    pub(super) fn is_given_peers(&self) -> bool {
        self.client_passes_peers || self.setup.as_ref().is_some_and(Signature::passes_peers)
    }

    /// The fixed address of a server.
    pub(crate) fn address(&self, node: usize) -> Option<SocketAddr> {
        self.addresses.get(node - 1).map(|fixed| fixed.0)
    }

    /// The number of servers, if the file lists them one by one.
    pub(super) fn listed(&self) -> Option<usize> {
        match &self.start {
            Some(Start::Each(commands)) => Some(commands.len()),
            _ => Some(self.addresses.len()).filter(|count| *count > 0),
        }
    }

    /// Where the proxy of a link must listen; port 0 means any.
    pub(crate) fn proxy_address(&self, from: usize, to: usize) -> SocketAddr {
        let text = self.proxies.get(from - 1).and_then(|row| row.get(to - 1));
        let fixed = text.and_then(|text| Address::try_from(text.clone()).ok());
        fixed.map_or_else(|| (Ipv4Addr::LOCALHOST, 0).into(), |fixed| fixed.0)
    }

    pub(super) fn command(&self, node: usize) -> Option<String> {
        match self.start.as_ref()? {
            Start::Same(command) => Some(command.clone()),
            Start::Each(commands) => commands.get(node - 1).cloned(),
        }
    }

    /// Whether every start command contains one of these texts.
    pub(crate) fn mentions(&self, texts: &[&str]) -> bool {
        let mentions = |command: String| texts.iter().any(|text| command.contains(text));
        (1..=self.count()).all(|node| self.command(node).is_some_and(mentions))
    }

    pub(super) fn limits(&self) -> Limits {
        Limits { memory_mb: self.memory_mb, disk_mb: self.disk_mb, processes: self.processes }
    }

    /// Takes all limits from the teacher's settings.
    pub(crate) fn copy_limits_from(&mut self, teacher: &Self) {
        (self.memory_mb, self.disk_mb, self.processes) = (teacher.memory_mb, teacher.disk_mb, teacher.processes);
        (self.start_seconds, self.total_seconds) = (teacher.start_seconds, teacher.total_seconds);
    }

    pub(super) fn validate(&self) -> Result<(), String> {
        let count = self.count();
        if !(3..=MAX_COUNT).contains(&count) {
            return Err(format!("a lab has 3 to {MAX_COUNT} servers, not {count}"));
        }
        if self.listed().is_some_and(|listed| listed != count) || ![0, count].contains(&self.addresses.len()) {
            return Err(format!("start and addresses must list one entry for each of the {count} servers"));
        }
        if self.addresses.is_empty() && !self.mentions(&["{port", "{listen"]) {
            return Err("expected a start command that contains {port} or {listen}, or a list of addresses".to_owned());
        }
        if self.sleep_scale.is_some_and(|scale| !(scale > 0.0 && scale <= 1.0)) {
            return Err("sleep_scale must be above 0 and at most 1, such as 0.01".to_owned());
        }
        let needs_adapter = self.sleep_scale.is_some() || self.transport() == Some(Transport::Multiprocessing);
        if self.start.is_none() && (needs_adapter || self.setup.is_some()) {
            return Err("sleep_scale, setup and the transport \"multiprocessing\" need a start command".to_owned());
        }
        if self.proxies.is_empty() {
            return Ok(());
        }
        let mut links = (1..=count).flat_map(|from| (1..=count).map(move |to| (from, to)));
        match links.find(|(from, to)| from != to && self.proxy_address(*from, *to).port() == 0) {
            Some((from, to)) => Err(format!("proxies: expected host:port in row {from}, column {to}")),
            None if self.start.is_some() => {
                Err("proxies applies only to servers that are already running; use {peers} in start".to_owned())
            }
            None => Ok(()),
        }
    }
}
