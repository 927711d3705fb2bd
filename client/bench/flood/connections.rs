//! The connections of a flood: many of one kind, driven by one thread. They send partial requests and parse no replies.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use rustix::net::sockopt::{Timeout, set_socket_timeout};
use rustix::net::{AddressFamily, SocketType};
use synod::rpc::access::basic;

use crate::bench::failure::{Failure, Interrupted};
use crate::bench::template::Template;

/// The user whose secret the leader has cached. Password-guessing connections also use this name.
pub(super) const KNOWN: &str = "known";

/// The interval at which each connection acts.
const TURN: Duration = Duration::from_millis(250);
/// Connections that the node has closed are reopened every second.
const RECONNECT_TURNS: u64 = 4;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_MS: u32 = 10_000;

/// The behaviour of a flood's connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Connects and sends nothing.
    Idle,
    /// Sends an endless request head, one byte per turn.
    Slow,
    /// Tries wrong secrets, at most one per turn.
    Guessing,
    /// Authenticates, and watches a key that never changes.
    Polling,
}

impl Kind {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Idle => "idle",
            Self::Slow => "slow",
            Self::Guessing => "guessing",
            Self::Polling => "polling",
        }
    }

    /// Each kind has its own source address. On Linux all of 127.0.0.0/8 is loopback; macOS needs an alias for each.
    const fn address(self) -> IpAddr {
        IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2 + self as u8))
    }
}

/// The connections of one kind.
pub(super) struct Flood {
    kind: Kind,
    to: SocketAddr,
    connections: Vec<Option<FloodConnection>>,
    poll: Template,
    guess: Template,
    guesses: u64,
    turns: u64,
}

struct FloodConnection {
    stream: TcpStream,
    /// Whether this connection is waiting for a reply.
    waits: bool,
}

impl Flood {
    /// Opens all connections, and runs their first turn.
    pub(super) fn open(
        kind: Kind,
        count: usize,
        to: SocketAddr,
        known: &str,
        interrupted: &AtomicBool,
    ) -> Result<Self, Failure> {
        let mut poll = Template::new("kv.watch", &("flood/nothing/", 0, POLL_MS))?;
        poll.address(to, Some(known));
        let guess = Template::new("synod.version", &())?;
        let connections = (0..count).map(|_| None).collect();
        let mut flood = Self { kind, to, connections, poll, guess, guesses: 0, turns: 0 };
        // Only the first connection must succeed; the others are retried.
        flood.connections[0] = Some(FloodConnection::connect(kind.address(), to).map_err(|error| {
            let from = kind.address();
            let lacks_alias = cfg!(target_os = "macos") && error.kind() == ErrorKind::AddrNotAvailable;
            let hint =
                if lacks_alias { format!("; add it with 'sudo ifconfig lo0 alias {from}'") } else { String::new() };
            Failure::Unavailable(format!("cannot connect from {from} to {to}: {error}{hint}"))
        })?);
        flood.turn(interrupted);
        interrupted.check()?;
        Ok(flood)
    }

    /// Runs until `stop` is set, and returns the number of connections that are still open.
    pub(super) fn run_until(mut self, stop: &AtomicBool) -> usize {
        while !stop.load(Ordering::Relaxed) {
            let next = Instant::now() + TURN;
            self.turn(stop);
            thread::sleep(next.saturating_duration_since(Instant::now()));
        }
        self.connections.iter().flatten().count()
    }

    fn turn(&mut self, stop: &AtomicBool) {
        let reconnects = self.turns.is_multiple_of(RECONNECT_TURNS);
        self.turns += 1;
        for at in 0..self.connections.len() {
            if stop.load(Ordering::Relaxed) {
                return;
            }
            let connection = match self.connections[at].take() {
                None if reconnects => FloodConnection::connect(self.kind.address(), self.to).ok(),
                connection => connection,
            };
            // An error means that the node has closed the connection.
            self.connections[at] =
                connection.and_then(|mut connection| self.act(&mut connection).is_ok().then_some(connection));
        }
    }

    fn act(&mut self, connection: &mut FloodConnection) -> io::Result<()> {
        connection.drain()?;
        match self.kind {
            Kind::Idle => Ok(()),
            Kind::Slow if connection.waits => connection.send(b"x"),
            Kind::Slow => connection.send(b"POST /RPC2 HTTP/1.1\r\nX-Slow: "),
            Kind::Guessing | Kind::Polling if connection.waits => Ok(()),
            Kind::Polling => connection.send(self.poll.bytes()),
            Kind::Guessing => {
                self.guesses += 1;
                self.guess.address(self.to, Some(&basic(KNOWN, &format!("guess {}", self.guesses))));
                connection.send(self.guess.bytes())
            }
        }
    }
}

impl FloodConnection {
    fn connect(from: IpAddr, to: SocketAddr) -> io::Result<Self> {
        let socket = rustix::net::socket(AddressFamily::INET, SocketType::STREAM, None)?;
        // The send timeout also limits how long `connect` blocks.
        set_socket_timeout(&socket, Timeout::Send, Some(CONNECT_TIMEOUT))?;
        rustix::net::bind(&socket, &SocketAddr::new(from, 0))?;
        rustix::net::connect(&socket, &to)?;
        let stream = TcpStream::from(socket);
        stream.set_nonblocking(true)?;
        Ok(Self { stream, waits: false })
    }

    /// Reads and discards any received bytes.
    fn drain(&mut self) -> io::Result<()> {
        let mut buffer = [0; 4 << 10];
        match self.stream.read(&mut buffer) {
            Ok(0) => Err(ErrorKind::UnexpectedEof.into()),
            Ok(_) => {
                self.waits = false;
                Ok(())
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.waits = true;
        self.stream.write_all(bytes)
    }
}
