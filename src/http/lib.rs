//! The HTTP server, for HTTP/1.0 and HTTP/1.1.
//!
//! A connection that waits costs no thread: the poller holds it while it is idle, while its client sends a request or
//! takes a reply slowly, and while a deferred reply is outstanding. When there is something to do, a thread of a pool
//! takes the connection. It reads the head of a request, derives from the head alone how the body will arrive, reads the
//! body, asks the [`Service`], and writes the [`Reply`]. It stays with a busy client for a few milliseconds, and then
//! gives the connection back. Nothing here knows XML-RPC, and the service sees no socket.
//!
//! | File | What is in it |
//! |---|---|
//! | `connection` | the states of one connection: head, body, service, reply |
//! | `poller`, `parked` | the connections that wait, their deadlines, and which of them is evicted |
//! | `watcher` | the sockets of these connections, watched by mio |
//! | `pool` | the threads that serve calls |
//! | `head`, `headers`, `body` | parsing requests, and all checks of them; pure functions over bytes |
//! | `gzip` | the content coding gzip, in both directions |
//! | `deferred` | replies that another thread sends after the service has returned |
//! | `reply` | replies and refusals, and their bytes |
//! | `socket`, `buffered` | I/O on non-blocking sockets; a socket with its buffers |
//! | `tls` | the TLS session on that socket, and the files with certificates and keys |
//! | `current_call` | what a service can ask and say about the client of its call |
//! | `connection_table`, `shutdown` | the connection table with its limits, and the shutdown signal |
//! | `listener` | a port or a Unix socket, for which the rest is the same |
//! | `descriptors` | the limit of the process's descriptors, from which the size of the table follows |
//!
//! # Why not tiny_http's own server
//!
//! That server loses connections when eight clients connect at once, stops accepting after any accept error, allocates
//! what a `Content-Length` claims, and has neither limits nor deadlines. So this module has a loop of its own, on
//! `httparse`. It uses tiny_http's types (`Method`, `StatusCode`, `Header`, `HTTPVersion`), and its function that
//! prints the heads of replies.
//!
//! # What it guarantees
//!
//! - Each phase of an exchange ends by its deadline, however slowly the bytes come or go, and earlier if they come or go
//!   at less than 1,000 bytes a second.
//! - When the server is full, it evicts a connection for a new one: of the address that has the most connections, the
//!   one that is idle or too slow for the longest time. All clients on loopback count as addresses of their own. A call
//!   that waits for a change counts as idle: it is answered early, and its connection ends. A connection whose call is
//!   running or that belongs to another node is never evicted. One address gets at most three quarters of the slots. If no
//!   connection can be evicted, some slots are still reserved for other nodes: any other client gets one answer there.
//! - The limits in [`Options`] bound the memory of a connection. While it waits it takes about a KiB. The server
//!   allocates memory only for bytes that have arrived, not for a declared length.
//! - The server answers the calls of a connection in order, each with a `Content-Length` and in one write.
//! - Every refusal by the server itself (a 4xx or 503 that the service did not choose) closes the connection: the bytes
//!   that follow may be a body that the server does not read, or the second half of a smuggled request.
//! - An accept error or a panic in the service costs at most that connection.
//! - A [`Stream`] holds its thread until the service ends it, the client leaves, the client does not take a piece
//!   within the write deadline, or the server shuts down. The service has to bound the number of its streams.
//! - The limit on the size of a body holds for a gzipped body before and after it is decoded.
//!
//! # How it closes
//!
//! A call is in flight from its first byte on. A connection counts as accepted when the kernel has accepted it. At a
//! shutdown the accept thread accepts the connections in the backlog, and closes the port. Each connection answers the
//! calls that have arrived, pipelined ones included, the last with `Connection: close`. A connection that was called
//! within the last 50 ms waits for the rest of them, so that a busy client learns of the shutdown from an answer. Then
//! the server ends only its own side, and reads for up to 100 ms more: a client whose call crosses the end of the
//! connection sees an end without an answer, never a reset.
//!
//! # Who owns what
//!
//! | Thread | Started by | Ends |
//! |---|---|---|
//! | `door-accept` | [`Server::open`] | in [`Server::close`], woken by the shutdown signal |
//! | `door-poller` | [`Server::open`] | after a shutdown, with the last connection |
//! | `door-N` | the pool: a few, and one for each call that blocks | after a few seconds without work |
//!
//! # Caveats
//!
//! A service that never returns keeps its thread. [`Server::close`] stops waiting at the end of the grace period, but
//! no thread can end another.
//!
//! When a burst of connects fills the listener's backlog, the clients' kernels try again a second later. `std` binds
//! with a backlog of only 128. With that, 5,000 connects in a row took 28 to 34 s here; with 4,096 they took 0.3 s.
//!
//! A client whose connect completes in the microseconds between the last accept and the end of the listener sees a
//! reset: the kernel cannot stop new connects without closing the listener.
//!
//! A client without TLS that calls a server with TLS reads a TLS alert and the end, not a 400: clients that speak TLS
//! could not read a 400. For the same reason a server with TLS closes a connection above the cap without a 503.
//!
//! After its last answer a connection keeps its slot until the client closes it, for up to a second.
//!
//! A call in flight whose last bytes never come delays [`Server::close`] until the call's deadline or the end of the
//! grace period.
//!
//! If a gzipped reply holds a secret and text that an attacker chooses, its length reveals something about the secret,
//! with or without TLS. Such an attack needs calls from a page of another site, which the server refuses.
//!
//! The server does not authenticate its clients; the service does.

mod body;
mod buffered;
mod compat;
mod connection;
mod connection_table;
mod current_call;
mod deferred;
mod descriptors;
mod gzip;
mod head;
mod headers;
mod listener;
mod parked;
mod poller;
mod pool;
mod reply;
mod shutdown;
mod socket;
mod tls;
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

use self::connection::Connection;
use self::connection_table::{ConnectionSlot, ConnectionTable, Full, SlotKind};
#[doc(hidden)]
pub use self::current_call::{caller_is_a_node, caller_is_gone, while_blocked};
pub use self::deferred::DeferredReply;
use self::deferred::{Deferral, ReplySender};
pub use self::descriptors::raise_limit;
pub use self::headers::Headers;
pub use self::listener::Listener;
use self::poller::Poller;
use self::reply::Refusal;
pub use self::reply::Reply;
#[doc(hidden)]
pub use self::socket::{configure as configure_socket, receive_within, send_now, send_within};
pub use self::tls::{OF_SERVER, ServerCertificate, TlsError};
#[doc(hidden)]
pub use self::tls::{check_identity, not_a_certificate};
pub use crate::compat::in_root::*;

/// How long the accept thread pauses after an error that may pass, such as too many open descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// How long the accept thread waits for calls that are answered early, and leave their slots to others.
const EVICTION_WAIT: Duration = Duration::from_millis(50);
/// During a shutdown the accept thread accepts connections for at most this long, even if the backlog does not become
/// empty.
const SWEEP: Duration = Duration::from_millis(50);
/// How long [`Server::close`] waits for threads whose sockets it has just shut down. They need microseconds, unless
/// they are in the service.
const SETTLE: Duration = Duration::from_millis(250);

/// The length of the queue of connections that wait to be accepted; the kernel may allow fewer.
const BACKLOG: i32 = 4096;
/// How often a connection asks its [`Stream`] for the next piece.
const STREAM_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The limits of a [`Server`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The most connections served at once. For a further one another connection is evicted. If none can, the server
    /// answers 503, and closes it. Up to 64 further slots are reserved for other nodes.
    pub max_connections: usize,
    /// From the first byte of a request to the end of its head; then 408, and the connection is closed. Also from the
    /// start of a connection to the end of the TLS handshake; then the connection is closed.
    pub head_deadline: Duration,
    /// From the end of the head to the end of the body; then 408, and the connection is closed.
    pub body_deadline: Duration,
    /// For one whole reply, however many writes it takes; then the connection is closed.
    pub write_deadline: Duration,
    /// How long a client may send or take less than 1,000 bytes a second. After that a head, a body or a reply ends as
    /// by its deadline.
    pub slow_grace: Duration,
    /// How long a connection may wait for the first byte of a request, the first request included; then it is closed.
    pub idle_timeout: Duration,
    /// The most bytes of a request line with its headers; above it 431.
    pub max_head_bytes: usize,
    /// The most header fields in a request; above it 431.
    pub max_headers: usize,
    /// The most bytes of a body without the framing of chunks, before and after it is decoded; above it 413.
    pub max_body_bytes: usize,
    /// Names by which clients may call, besides `localhost` and every IP literal. The server answers any other `Host`
    /// with 403. Otherwise a page whose name was rebound to the server's address could call it from a browser.
    pub allowed_hosts: Vec<String>,
    /// Further names, which may change while the server runs.
    pub names: Option<Names>,
    /// Serve only loopback addresses among the IP literals: for a server that listens on loopback.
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
            allowed_hosts: Vec::new(),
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

/// Answers the requests. Many threads call it at once.
pub trait Service: Send + Sync + 'static {
    /// Answers one request: a POST to a path that takes one, or a GET of any path.
    ///
    /// After a panic the server answers 500, logs the panic, and closes this connection only.
    fn answer(&self, request: &Request<'_>) -> Reply;

    /// Whether a path takes POSTs. The server answers 404 for other paths, before it reads the body.
    fn takes(&self, path: &str) -> bool {
        is_for_calls(path)
    }

    /// The form in which the server refuses requests to this path by itself.
    fn refusal_form(&self, _path: &str) -> RefusalForm {
        Reply::line
    }
}

/// Makes the reply of a refusal from a status and what the client did.
pub type RefusalForm = fn(u16, &str) -> Reply;

/// Whether a path takes XML-RPC calls: `/` and `/RPC2`, with any number of slashes around them, as clients make them
/// when they join an address and a path.
pub fn is_for_calls(path: &str) -> bool {
    path.starts_with('/') && matches!(path.trim_matches('/'), "" | "RPC2")
}

/// Whether a path is `/RPC2`, with any number of slashes around it.
pub fn is_rpc2(path: &str) -> bool {
    path.starts_with('/') && path.trim_matches('/') == "RPC2"
}

/// A reply without a known end: the body comes piece by piece. The connection asks for the next piece ten times a
/// second.
pub trait Stream: Send {
    /// The bytes that are ready, possibly none. `None` ends the reply and its connection.
    ///
    /// It must not block: meanwhile the connection would notice neither the client's end nor a shutdown.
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
    /// The name in the client's certificate, if it has shown one.
    pub certified: Option<&'a str>,
    /// Sends a deferred reply.
    reply_sender: &'a Arc<ReplySender>,
    /// Whether any thread may send it.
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
    pub fn open(listener: impl Into<Listener>, options: Options, service: Arc<dyn Service>) -> io::Result<Self> {
        let listener = listener.into();
        listener.prepare()?;
        let local_addr = listener.local_addr()?;
        let connections = Arc::new(ConnectionTable::new(options.max_connections)?);
        let poller = Poller::start(Arc::clone(&connections))?;
        let server = Self { local_addr, connections, poller, accepting: Mutex::new(None) };
        let (connections, poller) = (Arc::clone(&server.connections), Arc::clone(&server.poller));
        let acceptor = Acceptor { listener, connections, poller, options: Arc::new(options), service };
        // If this fails, dropping the server ends the poller.
        let thread = thread::Builder::new().name("door-accept".to_owned()).spawn(move || acceptor.run())?;
        *server.accepting.lock() = Some(thread);
        Ok(server)
    }

    /// The address that the server listens on, with the real port if port 0 was asked for. That of a Unix socket has no
    /// port.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// The number of connections being served, idle ones included, refused ones not.
    pub fn connections(&self) -> usize {
        self.connections.served()
    }

    /// Stops accepting, closes the connections without a call in flight, and waits up to `grace` for the calls in
    /// flight. It answers the last call of each connection with `Connection: close`. Then it shuts down the remaining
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
            if !self.connections.wait_until_empty(buffered::deadline(SETTLE)) {
                synod_base::warn!("door {}: closed, but some calls are still in the service", self.local_addr);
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
                && Instant::now() > *end.get_or_insert_with(|| buffered::deadline(SWEEP))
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
                // The client stays in the backlog until another connection is evicted for it.
                Err(error) if lacks_descriptors(&error) && self.poller.evict(None) => Ok(()),
                Err(error) => Err(error),
            };
            if let Err(error) = paused {
                // Logged once for a series of errors, since the thread tries again twenty times a second.
                if !failing {
                    synod_base::warn!("door: cannot accept a connection, trying on: {error}");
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
            synod_base::debug!("door: {peer} was gone at once: {error}");
            return;
        }
        let stream = Arc::new(stream);
        // With TLS a 503 would need a handshake, which is too expensive while the server is full.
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
        match Connection::open(stream, peer, options, service, poller, slot) {
            Ok(mut connection) if is_refused => {
                connection.refuse(FULL);
                self.poller.serve(connection);
            }
            Ok(connection) => self.poller.park(connection),
            Err(error) => synod_base::debug!("door: {peer} was gone at once: {error}"),
        }
    }

    /// A slot for a new connection, for which another one may have to be evicted.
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
        // Meanwhile further clients wait in the backlog.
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
        synod_base::debug!("door: full, and the client did not wait to hear it: {error}");
    }
}
