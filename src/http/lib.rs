//! A synchronous HTTP/1.0 and HTTP/1.1 server.
//!
//! This crate is internal to Synod. Its items may change in any release.
//!
//! A waiting connection uses no thread: the poller holds it while it is idle, while a slow client sends a request or
//! reads a response, and while a deferred response is pending. When the connection is ready, a thread reads the request
//! head, derives the body's framing from the head alone, reads the body, calls the [`Service`] and writes the [`Reply`].
//! The poller's own thread does that for small calls that the service can start without blocking, and also sends small
//! deferred responses. All other work goes to a pool thread, which stays with a busy client for a few milliseconds, and
//! with a peer from one heartbeat to the next. This crate does not parse XML-RPC, and the service never sees a socket.
//!
//! | Module | Contents |
//! |---|---|
//! | `connection` | the state machine of one connection: head, body, service, response |
//! | `poller`, `parked` | waiting connections, their deadlines and their eviction order |
//! | `watcher` | socket readiness events, from mio |
//! | `pool` | the thread pool |
//! | `head`, `headers`, `body` | request parsing and validation; pure functions over bytes |
//! | `budget` | the memory that all request bodies share |
//! | `owner` | the user who owns a loopback connection |
//! | `gzip` | the gzip content coding, in both directions |
//! | `deferred` | responses that another thread sends after the service has returned |
//! | `reply` | responses, rejections and their serialisation |
//! | `socket`, `buffered` | non-blocking socket I/O; a buffered socket |
//! | `session`, `tls` | TLS sessions; certificate and key files |
//! | `current_call` | thread-local access to the client of the current request |
//! | `connection_table`, `shutdown` | the connection table with its limits, and the shutdown signal |
//! | `listener` | a TCP port or a Unix socket, behind one interface |
//! | `descriptors` | the file descriptor limit, which determines the size of the table |
//!
//! From tiny_http this crate uses only `Method`, `HTTPVersion`, and `StatusCode` with its reason phrases. The section
//! "Dependencies" of `docs/internals/architecture.md` explains why it does not use that server.
//!
//! # Guarantees
//!
//! - Each phase of an exchange ends by its deadline, however slow the client is, and earlier if the transfer rate stays
//!   below 1,000 bytes per second. A reply to another node has no deadline while it keeps that rate.
//! - A full server evicts a connection to admit a new one: from the address with the most connections, the one that has
//!   been idle or too slow for longest. Each loopback client counts as a separate address. A long poll counts as idle:
//!   it returns early and its connection is closed. A connection with a running call, or from a peer, is never evicted.
//!   One address gets at most three quarters of the slots. If nothing can be evicted, some slots remain reserved for
//!   peers. The server must read a request to recognise a peer, so any client can enter such a slot. If the client is
//!   no peer, its connection is closed after one response.
//! - The limits in [`Options`] bound the memory use of a connection; a waiting one takes about 1 KiB. Buffers are
//!   allocated for bytes that have arrived, never for a declared length.
//! - All request bodies above 16 KiB share a budget, and other nodes have their own. A client's body that does not fit
//!   takes the place of the unfinished body that has been silent longest. That request, or else its own, gets a 503.
//! - Responses are sent in request order. Except for streams, a body has a `Content-Length` and is written together
//!   with its head.
//! - Every rejection by the server itself (a 4xx or 503 that does not come from the service) closes the connection: the
//!   following bytes may be an unread body, or the second half of a smuggled request.
//! - An accept error or a panic in the service affects at most that connection.
//! - A [`Stream`] holds its thread until the service ends it, the client disconnects, a write misses the write
//!   deadline, or the server shuts down. The service must bound the number of its streams.
//! - The body size limit applies both before and after decompression.
//!
//! # Graceful shutdown
//!
//! A request is in flight from its first byte, and a connection counts as accepted once the kernel has accepted it. At
//! shutdown the accept thread drains the backlog and closes the port. Each connection serves the requests that have
//! arrived, including pipelined ones, and sends `Connection: close` with the last response. A connection stays open
//! until it has been idle for 50 ms, so that a busy client learns of the shutdown from a response. The server then
//! half-closes it and reads for up to 100 ms more: a client whose request races with the close sees end of file without
//! a response, never a reset.
//!
//! # Threads
//!
//! | Thread | Started by | Ends |
//! |---|---|---|
//! | `http-accept` | [`Server::open`] | in [`Server::close`], woken by the shutdown signal |
//! | `http-poller` | [`Server::open`] | after shutdown, with the last connection |
//! | `http-N` | the pool: a few, plus one per blocking call | after a few idle seconds |
//!
//! # Caveats
//!
//! A service that never returns keeps its thread. [`Server::close`] stops waiting at the end of the grace period, but
//! cannot kill the thread.
//!
//! When a burst of connections fills the listen backlog, the clients' kernels retry a second later. So the server
//! raises the backlog from the 128 of `std` to 4,096, which cut 5,000 consecutive connects from 28–34 s to 0.3 s.
//!
//! A client that connects in the microseconds between the last accept and the closing of the listener sees a reset: the
//! kernel cannot refuse new connections while the listener is open.
//!
//! A plain HTTP client of a TLS server receives a TLS alert and end of file, not a 400, which a TLS client could not
//! read. A TLS server also closes a connection above the limit without a 503, which would need a handshake.
//!
//! After its last response a connection keeps its slot until the client closes it, for up to a second.
//!
//! An incomplete request delays [`Server::close`] until its deadline or the end of the grace period.
//!
//! If a compressed response contains both a secret and attacker-chosen text, its length leaks information about the
//! secret, with or without TLS. Such an attack needs cross-origin calls, which the server rejects.
//!
//! Clients are authenticated by the service, not by the server.

mod body;
mod budget;
mod buffered;
mod connection;
mod connection_table;
mod current_call;
mod deferred;
mod descriptors;
mod gzip;
mod head;
mod headers;
mod listener;
mod owner;
mod parked;
mod poller;
mod pool;
mod reply;
mod session;
mod shutdown;
mod socket;
mod tls;
mod unsent;
mod watcher;

use synod_base::sync;

#[cfg(test)]
mod tests;

use std::io::{self, ErrorKind, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::io::Errno;
use tiny_http::{HTTPVersion, Method};

pub use self::body::ChunkedBody;
use self::budget::BodyBudget;
use self::connection::Connection;
use self::connection_table::{ConnectionSlot, ConnectionTable, Full, SlotKind};
pub use self::current_call::{caller_is_a_node, caller_is_gone, is_peer_connection, may_block, while_blocked};
pub use self::deferred::DeferredReply;
use self::deferred::{Deferral, ReplySender};
pub use self::descriptors::raise_limit;
pub use self::headers::Headers;
pub use self::listener::Listener;
use self::poller::Poller;
use self::reply::Refusal;
pub use self::reply::Reply;
pub use self::session::Session;
pub use self::socket::{configure as configure_socket, receive_within, send_now, send_within};
pub use self::tls::{OF_SERVER, ServerCertificate, TlsError};
pub use self::unsent::unsent_bytes;

/// How long the accept thread pauses after a transient error, such as too many open descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// How long the accept thread waits for evicted long polls to reply and free their slots.
const EVICTION_WAIT: Duration = Duration::from_millis(50);
/// During a shutdown the accept thread accepts connections for at most this long, even if the backlog does not become
/// empty.
const BACKLOG_DRAIN_TIMEOUT: Duration = Duration::from_millis(50);
/// How long [`Server::close`] waits for connection threads after it has shut down their sockets. A thread normally
/// finishes within microseconds, unless it is still running a service call.
const FORCED_CLOSE_TIMEOUT: Duration = Duration::from_millis(250);

/// The length of the queue of connections that wait to be accepted; the kernel may allow fewer.
const BACKLOG: i32 = 4096;
/// The interval at which a connection polls its [`Stream`].
const STREAM_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The limits of a [`Server`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The maximum number of connections served at once. At the limit, a new connection evicts an existing one. If no
    /// connection can be evicted, the new one gets a 503 and is closed. Up to 64 additional slots are reserved for
    /// other nodes.
    pub max_connections: usize,
    /// The time limit from the first byte of a request to the end of its head. On a timeout the server responds with
    /// 408 and closes the connection. The same limit applies to the TLS handshake, where a timeout only closes the
    /// connection.
    pub head_deadline: Duration,
    /// The time limit for receiving a request body. On a timeout the server responds with 408 and closes the
    /// connection.
    pub body_deadline: Duration,
    /// The time limit for sending one whole reply, however many writes it takes. On a timeout the server closes the
    /// connection.
    pub write_deadline: Duration,
    /// How long a client may transfer less than 1,000 bytes a second. After that the head, body or reply times out.
    pub slow_grace: Duration,
    /// How long a connection may wait for the first byte of a request, the first request included; then it is closed.
    pub idle_timeout: Duration,
    /// The maximum size of the request line and headers, in bytes. A larger head gets status 431.
    pub max_head_bytes: usize,
    /// The maximum number of header fields. A request with more gets status 431.
    pub max_headers: usize,
    /// The maximum size of a request body, in bytes, both before and after decompression. Chunk framing does not count.
    /// A larger body gets status 413.
    pub max_body_bytes: usize,
    /// The memory for the request bodies of all clients, in bytes.
    pub client_body_bytes: usize,
    /// The memory for the request bodies of all other nodes, in bytes.
    pub node_body_bytes: usize,
    /// Whether to find out who owns each connection: see [`Request::is_of_other_user`]. Meant for a server that listens on
    /// loopback.
    pub identifies_users: bool,
    /// Host names by which clients may call, besides `localhost` and every IP literal. The server refuses any other
    /// `Host` with 403. Otherwise a page whose name was rebound to the server's address could call it from a browser.
    pub allowed_hosts: Vec<String>,
    /// Additional allowed host names that belong to a TLS-terminating reverse proxy. Web pages from these hosts may
    /// POST with an `https` origin.
    pub proxy_hosts: Vec<String>,
    /// Further allowed host names, which may change while the server runs.
    pub names: Option<Names>,
    /// Whether to refuse requests whose host is an IP address other than loopback. Meant for a server that listens on
    /// loopback.
    pub loopback_only: bool,
    /// The certificate for TLS; `None` for plain HTTP.
    pub tls: Option<ServerCertificate>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            max_connections: 1024,
            head_deadline: Duration::from_secs(10),
            body_deadline: Duration::from_secs(30),
            write_deadline: Duration::from_secs(10),
            slow_grace: Duration::from_secs(5),
            idle_timeout: Duration::from_secs(60),
            max_head_bytes: 16 << 10,
            max_headers: 100,
            max_body_bytes: 4 << 20,
            client_body_bytes: 256 << 20,
            node_body_bytes: 64 << 20,
            identifies_users: false,
            allowed_hosts: Vec::new(),
            proxy_hosts: Vec::new(),
            names: None,
            loopback_only: false,
            tls: None,
        }
    }
}

/// Decides whether clients may call by a host name, which is given without port.
#[derive(Clone)]
pub struct Names(Arc<dyn Fn(&str) -> bool + Send + Sync>);

impl Names {
    /// Allows the names for which `are_known` returns `true`.
    pub fn new(are_known: impl Fn(&str) -> bool + Send + Sync + 'static) -> Self {
        Self(Arc::new(are_known))
    }

    fn has(&self, name: &str) -> bool {
        (self.0)(name)
    }
}

impl std::fmt::Debug for Names {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Names(…)")
    }
}

/// The request handler. Many threads call it at once.
pub trait Service: Send + Sync + 'static {
    /// Handles one request: a POST to a path that accepts one, or a GET of any path.
    ///
    /// After a panic the server responds with 500, logs the panic, and closes this connection only.
    fn answer(&self, request: &Request<'_>) -> Reply;

    /// Whether the service can handle this small request in a few microseconds, without waiting for a disk, another
    /// thread or a costly hash. The poller's thread may then call [`Service::answer`], in which [`may_block`] is false.
    fn is_quick(&self, _request: &Request<'_>) -> bool {
        false
    }

    /// Whether the head of a request proves that the client is another node, so that its body uses the nodes' budget.
    fn is_from_node(&self, _headers: Headers<'_>) -> bool {
        false
    }

    /// Whether a path accepts POSTs. The server responds with 404 for other paths, before it reads the body.
    fn takes(&self, path: &str) -> bool {
        is_for_calls(path)
    }

    /// Whether a path is a health probe. The server treats an OPTIONS request for it as a GET, because HAProxy checks
    /// with OPTIONS by default.
    fn is_probe(&self, _path: &str) -> bool {
        false
    }

    /// The formatter for the server's own refusals of requests to this path.
    fn refusal_form(&self, _path: &str) -> RefusalForm {
        Reply::line
    }
}

/// Builds the reply of a refusal from its status and its reason.
pub type RefusalForm = fn(u16, &str) -> Reply;

/// Whether a path accepts XML-RPC calls. These paths are `/` and `/RPC2`. Extra leading and trailing slashes are
/// allowed, because clients produce them when they join an address and a path.
pub fn is_for_calls(path: &str) -> bool {
    path.starts_with('/') && matches!(path.trim_matches('/'), "" | "RPC2")
}

/// Whether a path is `/RPC2`, with any number of slashes around it.
pub fn is_rpc2(path: &str) -> bool {
    path.starts_with('/') && path.trim_matches('/') == "RPC2"
}

/// A reply body of unknown length. The connection polls for the next chunk ten times a second.
pub trait Stream: Send {
    /// The bytes that are ready, possibly none. `None` ends the reply and its connection.
    ///
    /// It must not block: meanwhile the connection would notice neither a disconnect nor a shutdown.
    fn next(&mut self) -> Option<Vec<u8>>;
}

/// One request, complete, as a [`Service`] sees it.
#[derive(Clone)]
pub struct Request<'a> {
    /// [`Method::Get`] or [`Method::Post`]. A HEAD appears as a GET, and the server leaves out the body of the reply.
    pub method: Method,
    /// The path without the query, as the client sent it, with its percent escapes.
    pub path: &'a str,
    /// The query without its `?`, as the client sent it; empty if there was none.
    pub query: &'a str,
    /// The header fields.
    pub headers: Headers<'a>,
    /// The body without its chunks and its content coding; empty if there was none.
    pub body: &'a [u8],
    /// The client's address.
    pub peer: SocketAddr,
    /// The name in the client's certificate, if it presented one.
    pub certified: Option<&'a str>,
    /// Whether the system has not confirmed that the client is the server's own user or root. Always `false` if the
    /// server does not ask, or if the system never tells.
    pub is_of_other_user: bool,
    /// Sends a deferred reply.
    reply_sender: &'a Arc<ReplySender>,
    /// Whether any thread may write the reply to the socket.
    is_direct: bool,
}

impl Request<'_> {
    /// Defers the reply to this request. Returns the handle by which another thread replies, and the placeholder that
    /// the service returns meanwhile.
    pub fn defer(&self) -> (DeferredReply, Reply) {
        let deferral = Deferral::new(gzip::is_accepted(self.headers), self.is_direct);
        (self.reply_sender.defer(deferral), Reply::deferred())
    }
}

/// A running HTTP server. Dropping it closes it without a grace period.
pub struct Server {
    local_addr: SocketAddr,
    connections: Arc<ConnectionTable>,
    poller: Arc<Poller>,
    /// The accept thread; `None` once [`Server::close`] has taken it.
    accepting: Mutex<Option<JoinHandle<()>>>,
}

impl Server {
    /// Starts to accept connections from `listener`, a port or a Unix socket, which it makes non-blocking.
    ///
    /// # Errors
    ///
    /// The system refuses the listener's address or mode, a descriptor, or the accept thread.
    pub fn open(listener: impl Into<Listener>, mut options: Options, service: Arc<dyn Service>) -> io::Result<Self> {
        let listener = listener.into();
        listener.prepare()?;
        let local_addr = listener.local_addr()?;
        if options.identifies_users && !owner::is_known(local_addr) {
            options.identifies_users = false;
            if cfg!(target_os = "linux") {
                log::warn!("the kernel does not tell who owns a connection, so every local user can call this node");
            }
        }
        let connections = Arc::new(ConnectionTable::new(options.max_connections)?);
        let poller = Poller::start(Arc::clone(&connections))?;
        let server = Self { local_addr, connections, poller, accepting: Mutex::new(None) };
        let (connections, poller) = (Arc::clone(&server.connections), Arc::clone(&server.poller));
        let budget = Arc::new(BodyBudget::new(&options));
        let acceptor = Acceptor { listener, connections, poller, budget, options: Arc::new(options), service };
        // If this fails, dropping the server ends the poller.
        let thread = thread::Builder::new().name("http-accept".to_owned()).spawn(move || acceptor.run())?;
        *server.accepting.lock() = Some(thread);
        Ok(server)
    }

    /// The address that the server listens on. If port 0 was requested, this has the port that the system chose. The
    /// address of a Unix socket has no port.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// The number of connections being served, idle ones included, refused ones not.
    pub fn connections(&self) -> usize {
        self.connections.served()
    }

    /// Stops accepting, closes the connections without a call in flight, and waits up to `grace` for the calls in
    /// flight. The last response on each connection has `Connection: close`. Then it shuts down the remaining
    /// connections.
    ///
    /// A call is in flight from its first byte on, read or not. If clients keep idle connections open, this takes up to
    /// 0.2 s (see the module's documentation), provided that `grace` is as long. A second call does nothing. A service
    /// must not close its own server from within `answer`: it would wait for itself for the whole `grace`.
    pub fn close(&self, grace: Duration) {
        let end = buffered::deadline(grace);
        self.connections.shutdown_signal().raise();
        self.poller.wake();
        let accepting = self.accepting.lock().take();
        if let Some(accepting) = accepting {
            // The accept thread panics only by a bug in this module, and then there is nothing left to wait for.
            let _ = accepting.join();
        }
        self.poller.end();
        if !self.connections.wait_until_empty(end) {
            self.connections.shut_all();
            if !self.connections.wait_until_empty(buffered::deadline(FORCED_CLOSE_TIMEOUT)) {
                log::warn!("http: closed {} with calls still running", self.local_addr);
            }
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.close(Duration::ZERO);
    }
}

/// The accept thread.
struct Acceptor {
    listener: Listener,
    connections: Arc<ConnectionTable>,
    poller: Arc<Poller>,
    budget: Arc<BodyBudget>,
    options: Arc<Options>,
    service: Arc<dyn Service>,
}

impl Acceptor {
    fn run(self) {
        let mut failing = false;
        // Set after the shutdown signal: the time at which this thread stops accepting.
        let mut end = None;
        loop {
            if self.connections.shutdown_signal().is_raised()
                && Instant::now() > *end.get_or_insert_with(|| buffered::deadline(BACKLOG_DRAIN_TIMEOUT))
            {
                return;
            }
            let accepted = self.listener.accept().map(|(stream, peer)| self.admit(stream, peer));
            let paused = match accepted {
                Ok(()) => {
                    failing = false;
                    continue;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock && end.is_some() => return,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.connections.shutdown_signal().wait(self.listener.as_fd(), Duration::MAX).map(drop)
                }
                // The client closed the connection first, or a signal came: a pause would not help.
                Err(error) if matches!(error.kind(), ErrorKind::ConnectionAborted | ErrorKind::Interrupted) => Ok(()),
                // Out of file descriptors: evict a connection to free one. The new client waits in the backlog until
                // the next accept.
                Err(error) if lacks_descriptors(&error) && self.poller.evict(None) => Ok(()),
                Err(error) => Err(error),
            };
            if let Err(error) = paused {
                // Logged once for a series of errors, since the thread tries again twenty times a second.
                if !failing {
                    log::warn!("http: cannot accept a connection, retrying: {error}");
                }
                failing = true;
                thread::sleep(ACCEPT_PAUSE);
            }
        }
    }

    /// Gives the connection to the poller, or refuses it.
    fn admit(&self, stream: TcpStream, peer: SocketAddr) {
        if let Err(error) = self.listener.configure(&stream) {
            // Some systems refuse to set options of a connection that its client has already reset.
            log::debug!("http: cannot set up the connection from {peer}: {error}");
            return;
        }
        let stream = Arc::new(stream);
        // A TLS server sends no 503, because that would need a handshake, which is too expensive while the server is
        // full.
        let refuses = self.options.tls.is_none();
        let refused = || self.connections.admit(&stream, peer.ip(), SlotKind::Closing).ok().filter(|_| refuses);
        let Some(slot) = self.claim_slot(&stream, peer).or_else(refused) else {
            if refuses {
                refuse(&stream);
            }
            return;
        };
        let is_refused = slot.kind() == SlotKind::Closing;
        let (options, service, poller) =
            (Arc::clone(&self.options), Arc::clone(&self.service), Arc::clone(&self.poller));
        match Connection::open(stream, peer, options, service, poller, Arc::clone(&self.budget), slot) {
            Ok(mut connection) if is_refused => {
                connection.refuse(FULL);
                self.poller.serve(connection);
            }
            Ok(connection) => self.poller.park(connection),
            Err(error) => log::debug!("http: cannot set up the connection from {peer}: {error}"),
        }
    }

    /// Takes a slot for a new connection, evicting an existing connection if necessary.
    fn claim_slot(&self, stream: &Arc<TcpStream>, peer: SocketAddr) -> Option<ConnectionSlot> {
        let admit = |kind| self.connections.admit(stream, peer.ip(), kind);
        let full = match admit(SlotKind::General) {
            Ok(slot) => return Some(slot),
            Err(full) => full,
        };
        let only = match full {
            Full::Address(address) => Some(address),
            Full::Table => None,
        };
        // While this thread waits for an evicted connection to free its slot, new clients queue in the listen backlog.
        let end = buffered::deadline(EVICTION_WAIT);
        let mut has_evicted = self.poller.evict(only);
        while !has_evicted && self.connections.wait_for_closing_slot(end) {
            has_evicted = self.poller.evict(only);
        }
        let slot = if has_evicted { admit(SlotKind::General) } else { Err(full) };
        slot.or_else(|_| admit(SlotKind::Reserved)).ok()
    }
}

/// The refusal of a connection for which there is no slot.
const FULL: Refusal = Refusal { status: 503, why: "too many connections" };

/// Whether an accept failed because the process or the system has no descriptor left.
fn lacks_descriptors(error: &io::Error) -> bool {
    Errno::from_io_error(error).is_some_and(|errno| matches!(errno, Errno::MFILE | Errno::NFILE))
}

/// Sends a 503 without blocking: the send buffer of a new socket has space for it.
fn refuse(mut stream: &TcpStream) {
    let mut out = Vec::new();
    FULL.reply(Reply::line).print(HTTPVersion(1, 1), Some("close"), true, &mut out);
    if let Err(error) = stream.write(&out).and_then(|_| stream.shutdown(Shutdown::Write)) {
        log::debug!("http: too many connections, and cannot send the 503: {error}");
    }
}
