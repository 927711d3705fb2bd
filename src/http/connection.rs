//! A client connection, which serves requests until either side closes it.
//!
//! A connection is a state machine. One thread at a time advances it, and returns it to the poller when it would block.
//! The poller's own thread takes only steps that are short whatever the client does, and leaves the others to the pool.

use std::any::Any;
use std::net::{SocketAddr, TcpStream};
use std::os::fd::{AsFd, RawFd};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, mem};

use tiny_http::{HTTPVersion, Method};

use super::body::{BodyDecoder, Framing};
use super::budget::{BodyBudget, Charge};
use super::buffered::{self, BufferedSocket, SocketError};
use super::connection_table::{ConnectionSlot, SlotKind, counted_address};
use super::current_call;
use super::deferred::{ReplySender, ReplyState};
use super::head::{Head, Plan, UNKNOWN_HOST};
use super::parked::{EvictionRank, ParkInfo};
use super::poller::{Poller, Served};
use super::reply::{ALLOW, REFUSAL, Refusal, Reply, ReplyOptions};
use super::session::Session;
use super::shutdown::Wait;
use super::socket::INLINE_WAIT;
use super::unsent::Unsent;
use super::{Options, RefusalForm, Request, STREAM_POLL_INTERVAL, Service, Stream, gzip, owner};

/// A body buffer above this many bytes counts against the budget, and is freed between calls.
const MAX_IDLE_BUFFER_BYTES: usize = 16 << 10;
/// A client that has transferred this many bytes in one phase counts as fast. Its dedicated thread then waits on the
/// socket instead of parking the connection.
const FAST_BYTES: u64 = 16 << 10;
/// The poller's thread handles no request whose body is larger than this many bytes.
const QUICK_BODY_BYTES: usize = 8 << 10;
/// How often the poller's thread reads or writes a socket before it passes the connection to the pool. This suffices to
/// send a reply, and to read a small request that arrives in two parts. It keeps a client that sends without pause from
/// occupying the thread.
const POLLER_OPERATIONS: u8 = 4;
/// How long a dedicated thread waits for a peer's next request. The wait covers two heartbeat intervals, so a heartbeat
/// wakes this thread directly instead of going through the poller.
const PEER_WAIT: Duration = Duration::from_millis(110);
/// How long the server keeps reading from a client after its last reply.
const LINGER: Duration = Duration::from_secs(1);
/// Replaces [`LINGER`] during a shutdown. It is long enough to receive a request that the client sent before it saw the
/// server's last reply.
const LINGER_AT_CLOSING: Duration = Duration::from_millis(100);
/// The idle timeout during a shutdown.
const IDLE_TIMEOUT_AT_CLOSING: Duration = Duration::from_millis(50);

const NO_ROOM: Refusal = Refusal { status: 503, why: "too many large requests are arriving; nothing was done" };

/// The state of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The TLS handshake is not complete.
    Handshake,
    /// No byte of the next request has arrived.
    Idle,
    /// The head of a request is incomplete.
    Head,
    /// The body of a request is incomplete.
    Body,
    /// The service has deferred its reply, and the connection waits for another thread to produce it.
    Deferred,
    /// A reply is being sent.
    Reply,
    /// The server has half-closed the connection, and waits for the client to close it.
    Ended,
}

/// A request whose body is incomplete.
struct Incoming {
    head: Head,
    plan: Plan,
    decoder: BodyDecoder,
}

/// A client connection. At any time it is owned either by the poller or by the one thread that serves it.
pub(super) struct Connection {
    socket: BufferedSocket,
    peer: SocketAddr,
    /// The name in the client's certificate.
    certified: Option<Arc<str>>,
    is_of_other_user: bool,
    options: Arc<Options>,
    service: Arc<dyn Service>,
    reply_sender: Arc<ReplySender>,
    phase: Phase,
    /// The time at which the current phase began. `io_bytes` counts the bytes transferred since then.
    began: Instant,
    io_bytes: u64,
    /// The deadline for a slow client. Each byte extends it: see [`Connection::has_timed_out`].
    slow_deadline: Instant,
    /// The bytes of the phase that have already extended `slow_deadline`.
    credited: u64,
    /// The request whose body is still arriving. `body` is a separate field so that later requests can reuse its
    /// allocation.
    incoming: Option<Incoming>,
    body: Vec<u8>,
    budget: Arc<BodyBudget>,
    /// Present while `body` is large.
    charge: Option<Charge>,
    reply_options: ReplyOptions,
    /// While a reply is being sent, this adds its size to the server's total of unsent bytes.
    unsent: Option<Unsent>,
    /// The function that formats error responses. The service chooses it by the request's path.
    refusal_form: RefusalForm,
    /// The number of requests so far.
    calls: u64,
    /// Present while a thread is dedicated to the connection, because its client sends requests back to back.
    dedicated_thread: Option<Arc<()>>,
    /// While the poller's thread serves the connection, how many more times it may use the socket.
    poller_operations: Option<u8>,
    /// Whether the service could start the last request without blocking. If so, the next request is probably quick
    /// too.
    is_quick: bool,
    /// When the connection was given to the poller.
    parked: Instant,
    /// Whether the client is another node of the cluster.
    is_node: bool,
    /// The connection's entry in the connection table. This field must be last, so that the socket and the service are
    /// already dropped when the server sees the slot become free.
    slot: ConnectionSlot,
}

/// The reason why a thread stops advancing a connection through its phases.
enum Halt {
    /// The connection would block, and must be parked.
    Wait,
    /// The next step may take long, so the poller's thread must leave it to the pool.
    NeedsPool,
    /// The server sends the refusal, and closes the connection.
    Refused(Refusal),
    /// The server closes the connection between two requests, without a reply.
    Close,
    /// The client has disconnected, or must be dropped at once.
    Gone,
}

impl From<Refusal> for Halt {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl Connection {
    /// Creates the connection for an accepted socket.
    ///
    /// # Errors
    ///
    /// The socket has no address, or no TLS session can be created.
    pub(super) fn open(
        stream: Arc<TcpStream>,
        peer: SocketAddr,
        options: Arc<Options>,
        service: Arc<dyn Service>,
        poller: Arc<Poller>,
        budget: Arc<BodyBudget>,
        slot: ConnectionSlot,
    ) -> io::Result<Box<Self>> {
        let session = options.tls.as_ref().map(|tls| Session::accept(tls.config()).map(Arc::new)).transpose()?;
        let phase = if session.is_some() { Phase::Handshake } else { Phase::Idle };
        let socket = BufferedSocket::new(Arc::clone(&stream), session.clone());
        let is_of_other_user = options.identifies_users && !owner::is_own_or_root(peer, stream.local_addr()?);
        let now = Instant::now();
        let reply_sender = Arc::new(ReplySender::new(slot.id(), stream, session, poller));
        Ok(Box::new(Self {
            socket,
            peer,
            certified: None,
            is_of_other_user,
            options,
            service,
            reply_sender,
            phase,
            began: now,
            io_bytes: 0,
            slow_deadline: now,
            credited: 0,
            incoming: None,
            body: Vec::new(),
            budget,
            charge: None,
            reply_options: REFUSAL,
            refusal_form: Reply::line,
            calls: 0,
            dedicated_thread: None,
            poller_operations: None,
            is_quick: false,
            parked: now,
            is_node: false,
            unsent: None,
            slot,
        }))
    }

    pub(super) fn id(&self) -> u64 {
        self.slot.id()
    }

    pub(super) const fn peer(&self) -> SocketAddr {
        self.peer
    }

    pub(super) fn descriptor(&self) -> RawFd {
        self.socket.descriptor()
    }

    pub(super) const fn reply_sender(&self) -> &Arc<ReplySender> {
        &self.reply_sender
    }

    /// Whether the connection is waiting for a deferred reply from another thread.
    pub(super) fn is_deferred(&self) -> bool {
        self.phase == Phase::Deferred
    }

    /// Whether output is waiting for the socket to become writable.
    pub(super) fn has_unsent(&self) -> bool {
        self.socket.has_unsent()
    }

    /// Frees the empty buffers and the dedicated thread, before the connection is parked.
    pub(super) fn rest(&mut self) {
        self.socket.free();
        if self.phase != Phase::Body {
            self.free_body();
        }
        self.dedicated_thread = None;
        self.parked = Instant::now();
    }

    /// Records that input has arrived since the socket was last read.
    pub(super) const fn set_readable(&mut self) {
        self.socket.set_readable();
    }

    /// Whether the connection probably has nothing but a quick call to read.
    pub(super) fn expects_quick_call(&self) -> bool {
        self.is_quick && !self.has_unsent()
    }

    /// Whether the client sent more bytes soon after the connection began to wait. A thread should then wait for the
    /// client's next request instead of parking the connection.
    pub(super) fn is_busy(&self) -> bool {
        let began = if self.phase == Phase::Idle { self.began } else { self.parked };
        self.calls > 0 && began.elapsed() < self.inline_wait()
    }

    /// Lets the next thread that serves the connection wait for its client. The poller limits the number of such
    /// waiting threads, and counts them by the clones of `token`.
    pub(super) fn dedicate(&mut self, token: Arc<()>) {
        self.dedicated_thread = Some(token);
    }

    /// Whether the connection counts against the connection limit.
    pub(super) fn holds_slot(&self) -> bool {
        self.slot.kind() != SlotKind::Closing
    }

    /// Moves the connection to a closing slot, and disables keep-alive so that it ends after the next reply. Returns
    /// `false` if no closing slot is free.
    pub(super) fn release_slot(&mut self) -> bool {
        let released = self.slot.release_slot();
        self.reply_options.keep_alive &= !released;
        released
    }

    /// The connection's deadline and eviction rank.
    pub(super) fn park_info(&self) -> ParkInfo {
        let rank = match self.phase {
            Phase::Ended => Some(EvictionRank::Ended(self.began)),
            _ if self.is_node || !self.holds_slot() => None,
            Phase::Deferred if !self.reply_sender.can_hurry() => None,
            Phase::Deferred | Phase::Idle => Some(EvictionRank::Idle(self.began)),
            Phase::Handshake | Phase::Head | Phase::Body | Phase::Reply => {
                Some(EvictionRank::Idle(self.slow_deadline.checked_sub(self.options.slow_grace).unwrap_or(self.began)))
            }
        };
        let upload_paused = (self.charge.is_some() && !self.is_node).then_some(self.parked);
        ParkInfo { due: self.due(), rank, address: counted_address(self.peer.ip()), upload_paused }
    }

    /// The deadline of the current phase.
    fn due(&self) -> Instant {
        let options = &self.options;
        let is_closing = self.slot.shutdown_signal().is_raised();
        let timeout = match self.phase {
            Phase::Idle if is_closing => IDLE_TIMEOUT_AT_CLOSING.min(options.idle_timeout),
            Phase::Handshake if is_closing && self.io_bytes == 0 => Duration::ZERO,
            Phase::Ended if is_closing => LINGER_AT_CLOSING,
            Phase::Idle => options.idle_timeout,
            Phase::Handshake => options.head_deadline,
            Phase::Head => options.head_deadline,
            Phase::Body => options.body_deadline,
            // A reply to another node has no fixed deadline, only a minimum rate. The idle timeout is added because the
            // server sees progress late on a slow link: the socket accepts more bytes only after a third of its buffer
            // has been sent.
            Phase::Reply if self.is_node => return buffered::after(self.slow_deadline, options.idle_timeout),
            Phase::Reply => options.write_deadline,
            Phase::Ended => LINGER,
            Phase::Deferred => Duration::MAX,
        };
        let due = buffered::after(self.began, timeout);
        if matches!(self.phase, Phase::Head | Phase::Body | Phase::Reply) { due.min(self.slow_deadline) } else { due }
    }

    /// Whether the current phase has timed out. Each transferred byte extends the slow-client deadline by one
    /// millisecond. That deadline is capped at `slow_grace` from now, so a client cannot send a burst and then pause
    /// for long.
    fn has_timed_out(&mut self) -> bool {
        let now = Instant::now();
        let earned = Duration::from_millis(self.io_bytes - self.credited);
        self.credited = self.io_bytes;
        self.slow_deadline = (self.slow_deadline + earned).min(buffered::after(now, self.options.slow_grace));
        now >= self.due()
    }

    /// The outcome of a timeout in the current phase.
    fn on_timeout(&self) -> Halt {
        match self.phase {
            Phase::Handshake | Phase::Idle => Halt::Close,
            Phase::Head => Refusal::new(408, "timed out reading the request headers").into(),
            Phase::Body => Refusal::new(408, "timed out reading the request body").into(),
            Phase::Deferred => Halt::Wait,
            Phase::Reply | Phase::Ended => Halt::Gone,
        }
    }

    fn enter(&mut self, phase: Phase) {
        (self.phase, self.began, self.io_bytes, self.credited) = (phase, Instant::now(), 0, 0);
        self.slow_deadline = buffered::after(self.began, self.options.slow_grace);
        self.unsent = (phase == Phase::Reply).then(|| Unsent::new(self.socket.output_capacity()));
    }

    /// Serves the connection until it ends or would block. In the poller's thread it also stops before a long step.
    pub(super) fn serve(mut self: Box<Self>, is_poller: bool) -> Served {
        self.poller_operations = is_poller.then_some(POLLER_OPERATIONS);
        loop {
            match self.advance() {
                Ok(()) => {}
                Err(Halt::Wait) => return Served::Waits(self),
                Err(Halt::NeedsPool) => return Served::NeedsPool(self),
                Err(Halt::Refused(refusal)) => self.refuse(refusal),
                // Half-close and keep reading. After a full close, further bytes from the client would cause a TCP
                // reset, and the client could lose the last reply.
                Err(Halt::Close) if self.socket.end().is_ok() => self.enter(Phase::Ended),
                Err(Halt::Close | Halt::Gone) => return Served::Closed,
            }
        }
    }

    fn advance(&mut self) -> Result<(), Halt> {
        match self.phase {
            Phase::Handshake => self.handshake(),
            Phase::Idle => {
                if self.socket.unread().is_empty() {
                    self.fill()?;
                }
                self.reply_options.head_only = false;
                self.refusal_form = Reply::line;
                self.enter(Phase::Head);
                Ok(())
            }
            Phase::Head => self.read_head(),
            Phase::Body => self.read_body(),
            Phase::Deferred => self.wait_for_reply(),
            Phase::Reply => self.finish_reply(),
            Phase::Ended => {
                self.fill()?;
                self.socket.discard();
                Ok(())
            }
        }
    }

    /// How long a dedicated thread waits for the client.
    fn inline_wait(&self) -> Duration {
        let awaits_peer = self.is_node && self.phase == Phase::Idle && !self.slot.shutdown_signal().is_raised();
        if awaits_peer { PEER_WAIT } else { INLINE_WAIT }
    }

    /// The timeout of the next read or write. It is zero, except on a dedicated thread that is waiting for the first
    /// bytes of a phase or has already transferred [`FAST_BYTES`].
    fn timeout(&self) -> Duration {
        let waits = self.dedicated_thread.is_some() && (self.io_bytes == 0 || self.io_bytes >= FAST_BYTES);
        if waits { self.inline_wait() } else { Duration::ZERO }
    }

    /// Counts a read or a write against the limit of the poller's thread.
    fn count_operation(&mut self) -> Result<(), Halt> {
        if let Some(left) = &mut self.poller_operations {
            *left = left.checked_sub(1).ok_or(Halt::NeedsPool)?;
        }
        Ok(())
    }

    /// Reads at least one more byte.
    fn fill(&mut self) -> Result<(), Halt> {
        self.flush()?;
        // Check the deadline before every read, so that a client cannot avoid the timeout by sending one byte at a
        // time.
        if self.io_bytes > 0 && self.has_timed_out() {
            return Err(self.on_timeout());
        }
        self.count_operation()?;
        match self.socket.fill(self.timeout()) {
            Ok(count) => {
                self.io_bytes += count as u64;
                Ok(())
            }
            Err(SocketError::WouldBlock) => Err(self.wait()),
            Err(SocketError::Closed) if self.phase == Phase::Body => {
                Err(Refusal::new(400, "the request body is truncated").into())
            }
            Err(SocketError::Closed | SocketError::Broken(_)) => Err(Halt::Gone),
        }
    }

    /// Sends all queued bytes.
    fn flush(&mut self) -> Result<(), Halt> {
        while self.socket.has_unsent() {
            if self.io_bytes > 0 && self.has_timed_out() {
                return Err(self.on_timeout());
            }
            self.count_operation()?;
            match self.socket.flush(self.timeout()) {
                Ok(count) => self.io_bytes += count as u64,
                Err(SocketError::WouldBlock) => return Err(self.wait()),
                Err(error) => {
                    log::debug!("http: cannot send the response to {}: {error}", self.peer);
                    return Err(Halt::Gone);
                }
            }
        }
        Ok(())
    }

    /// Handles a socket that would block: the connection is parked, unless the phase has timed out.
    fn wait(&mut self) -> Halt {
        self.dedicated_thread = None;
        if self.has_timed_out() { self.on_timeout() } else { Halt::Wait }
    }

    /// Continues the TLS handshake.
    fn handshake(&mut self) -> Result<(), Halt> {
        if self.io_bytes == 0 && self.socket.has_more() {
            // Record that the handshake has begun. A shutdown closes the connection immediately only while `io_bytes`
            // is 0.
            self.io_bytes = 1;
        }
        match self.socket.handshake() {
            Ok(name) => {
                self.certified = name;
                self.enter(Phase::Idle);
                Ok(())
            }
            Err(SocketError::WouldBlock) => Err(self.wait()),
            Err(error) => {
                // A common cause is a client that does not speak TLS. The server sends only a TLS alert, and no HTTP
                // error response.
                log::debug!("http: TLS handshake with {} failed: {error}", self.peer);
                Err(Halt::Close)
            }
        }
    }

    fn read_head(&mut self) -> Result<(), Halt> {
        let Some(head) = Head::parse(self.socket.unread(), &self.options)? else { return self.fill() };
        self.socket.consume(head.len());
        self.calls += 1;
        self.reply_options.head_only = head.method == Method::Head;
        self.refusal_form = self.service.refusal_form(&head.path);
        let plan = match head.plan(&self.options, |path| self.service.takes(path)) {
            Err(UNKNOWN_HOST) => {
                self.refuse_with(UNKNOWN_HOST, (self.refusal_form)(UNKNOWN_HOST.status, &head.describe_unknown_host()));
                return Ok(());
            }
            plan => plan?,
        };
        let decoder = BodyDecoder::new(plan.framing, self.options.max_body_bytes);
        self.body.clear();
        if plan.expects_continue && !decoder.done() && self.socket.unread().is_empty() {
            self.socket.queue(|out| out.extend_from_slice(b"HTTP/1.1 100 Continue\r\n\r\n"));
        }
        self.incoming = Some(Incoming { head, plan, decoder });
        self.enter(Phase::Body);
        Ok(())
    }

    fn read_body(&mut self) -> Result<(), Halt> {
        // `incoming` is always set in `Phase::Body`.
        let Some(incoming) = &mut self.incoming else { return Err(Halt::Gone) };
        let used = incoming.decoder.feed(self.socket.unread(), &mut self.body)?;
        self.socket.consume(used);
        let is_done = incoming.decoder.done();
        // A proxy may open a new connection for each request of a node.
        if self.body.capacity() > MAX_IDLE_BUFFER_BYTES && self.charge.is_none() && !self.is_node {
            self.is_node = self.service.is_from_node(incoming.head.headers());
        }
        self.charge_body()?;
        if !is_done {
            return self.fill();
        }
        let Some(incoming) = self.incoming.take() else { return Err(Halt::Gone) };
        self.is_quick = !incoming.plan.gzipped
            && self.body.len() <= QUICK_BODY_BYTES
            && self.service.is_quick(&self.request(&incoming.head, incoming.head.method.clone(), false));
        if !self.is_quick && self.poller_operations.is_some() {
            self.incoming = Some(incoming);
            return Err(Halt::NeedsPool);
        }
        let Incoming { head, plan, .. } = incoming;
        if plan.gzipped && plan.framing != Framing::Absent {
            let coded = mem::take(&mut self.body);
            gzip::decode(&coded, &mut self.body, self.options.max_body_bytes)?;
            self.charge_body()?;
        }
        self.answer(&head, &plan)
    }

    /// Takes the memory of a large body from the budget. If too little is left, it refuses paused uploads to make room.
    fn charge_body(&mut self) -> Result<(), Refusal> {
        if self.body.capacity() <= MAX_IDLE_BUFFER_BYTES {
            return Ok(());
        }
        let charge = self.charge.get_or_insert_with(|| self.budget.open(self.is_node));
        while !charge.grow_to(self.body.capacity()) {
            let poller = self.reply_sender.poller();
            let paused = if self.is_node { None } else { poller.take_paused_upload() };
            let mut paused = paused.ok_or(NO_ROOM)?;
            paused.refuse(NO_ROOM);
            poller.serve(paused);
        }
        Ok(())
    }

    fn free_body(&mut self) {
        (self.body, self.charge) = (Vec::new(), None);
    }

    /// Calls the service, and sends its reply.
    fn answer(&mut self, head: &Head, plan: &Plan) -> Result<(), Halt> {
        let is_http10 = head.version < (1, 1);
        self.reply_options = ReplyOptions { is_http10, keep_alive: plan.keep_alive, gzip: false, ..self.reply_options };
        // If a client that is not a cluster node occupies a reserved slot, its connection is closed after one reply.
        let is_reserved = self.slot.kind() == SlotKind::Reserved;
        let is_direct = plan.keep_alive
            && !is_http10
            && !self.reply_options.head_only
            && !self.socket.has_buffered_input()
            && (!is_reserved || self.is_node);
        let (mut reply, survived) = self.call_service(head, is_direct);
        if self.charge.is_some() {
            self.free_body();
        }
        self.reply_options.keep_alive &= survived && (!is_reserved || self.is_node);
        self.reply_options.gzip = gzip::is_accepted(head.headers());
        // If the service deferred its reply and then panicked, the connection must still wait for the deferred reply.
        if reply.is_deferred || !survived && self.reply_sender.has_deferred() {
            self.socket.shrink();
            self.enter(Phase::Deferred);
            return Ok(());
        }
        if let Some(stream) = reply.stream.take() {
            let poller = Arc::clone(self.reply_sender.poller());
            return Err(poller.while_blocked(|| self.send_streaming(reply, head.version.clone(), stream)));
        }
        self.reply(reply);
        Ok(())
    }

    fn request<'a>(&'a self, head: &'a Head, method: Method, is_direct: bool) -> Request<'a> {
        let (path, query, headers) = (&*head.path, &*head.query, head.headers());
        let reply_sender = &self.reply_sender;
        let (body, peer, certified) = (&*self.body, self.peer, self.certified.as_deref());
        let is_of_other_user = self.is_of_other_user;
        Request { method, path, query, headers, body, peer, certified, is_of_other_user, reply_sender, is_direct }
    }

    /// Calls the service. The second result is `false` if it panicked.
    fn call_service(&mut self, head: &Head, is_direct: bool) -> (Reply, bool) {
        let method = match &head.method {
            Method::Options if !self.service.is_probe(&head.path) => {
                return (Reply::new(204_u16, "", "").with_header("Allow", ALLOW), true);
            }
            Method::Head | Method::Options => Method::Get,
            other => other.clone(),
        };
        let request = self.request(head, method, is_direct);
        // Unwind safe: nothing uses the request after a panic. The service must keep its shared state consistent
        // itself.
        current_call::begin(Arc::clone(&self.reply_sender), self.is_node, self.poller_operations.is_none());
        let answered = panic::catch_unwind(AssertUnwindSafe(|| self.service.answer(&request)));
        self.is_node = current_call::end();
        match answered {
            Ok(reply) if head.method == Method::Options => (reply.with_header("Allow", ALLOW), true),
            Ok(reply) => (reply, true),
            Err(cause) => {
                let id = format!("{}-{}", self.slot.id(), self.calls);
                log::error!(
                    "http: the service panicked [{id}], {} {}: {}",
                    head.method,
                    head.path,
                    panic_message(&*cause)
                );
                (Reply::text(500_u16, format!("internal error; see {id} in the diagnostic log\n")), false)
            }
        }
    }

    /// Waits for the deferred reply, and sends it if the other thread has not done so.
    fn wait_for_reply(&mut self) -> Result<(), Halt> {
        if self.dedicated_thread.is_some()
            && self.reply_options.allows_direct_send()
            && self.reply_sender.is_pending()
            && !self.socket.has_buffered_input()
        {
            // Wait for the client's next request instead of for the reply, which another thread writes to the socket.
            // This thread then wakes once per call instead of twice. A disconnect can be ignored here, because the next
            // read reports it again.
            if self.socket.fill(INLINE_WAIT).is_err() {
                self.dedicated_thread = None;
            }
        }
        match self.reply_sender.take(if self.dedicated_thread.is_some() { INLINE_WAIT } else { Duration::ZERO }) {
            None => Err(Halt::Wait),
            Some(ReplyState::Sent) if self.reply_options.keep_alive => self.await_request(),
            Some(ReplyState::Sent) => Err(Halt::Close),
            Some(ReplyState::Ready(reply)) => {
                self.reply(reply);
                Ok(())
            }
            Some(ReplyState::Rest(bytes)) => {
                self.socket.queue_raw(bytes);
                self.enter(Phase::Reply);
                Ok(())
            }
            // `NotDeferred` occurs only if the service has returned the placeholder of another request.
            Some(ReplyState::Failed | ReplyState::NotDeferred | ReplyState::Deferred(_)) => Err(Halt::Gone),
        }
    }

    /// Serialises a reply into the output buffer.
    fn reply(&mut self, mut reply: Reply) {
        reply.negotiate_encoding(|| self.reply_options.gzip);
        // During a shutdown the server still responds to the requests that have arrived.
        self.reply_options.keep_alive &= !self.slot.shutdown_signal().is_raised() || self.socket.has_more();
        let ReplyOptions { is_http10, head_only, .. } = self.reply_options;
        let (version, connection) = (HTTPVersion(1, (!is_http10).into()), self.reply_options.connection());
        self.socket.queue(|out| reply.print(version, connection, !head_only, out));
        self.enter(Phase::Reply);
    }

    fn finish_reply(&mut self) -> Result<(), Halt> {
        self.flush()?;
        self.socket.shrink();
        if !self.reply_options.keep_alive {
            return Err(Halt::Close);
        }
        self.await_request()
    }

    /// Ends an exchange. If the socket was empty at the last read, another read would probably find nothing, so the
    /// connection is parked until the poller reports the next request. A dedicated thread instead stays, and waits for
    /// that request.
    fn await_request(&mut self) -> Result<(), Halt> {
        self.enter(Phase::Idle);
        if self.dedicated_thread.is_none() && self.socket.is_drained() { Err(Halt::Wait) } else { Ok(()) }
    }

    /// Sends a streaming reply, which has no `Content-Length` and ends when the connection closes. Blocks this thread
    /// until the stream ends.
    fn send_streaming(&mut self, reply: Reply, version: HTTPVersion, mut stream: Box<dyn Stream>) -> Halt {
        self.socket.queue(|out| reply.print_stream_head(version, out));
        let timeout = self.options.write_deadline;
        if self.socket.flush_within(timeout).is_err() {
            return Halt::Gone;
        }
        while !self.reply_options.head_only && !self.slot.shutdown_signal().is_raised() {
            // Unwind safe: nothing uses the stream after a panic.
            let Ok(chunk) = panic::catch_unwind(AssertUnwindSafe(|| stream.next())) else {
                log::error!("http: the stream to {} panicked; closing it", self.peer);
                break;
            };
            let Some(chunk) = chunk else { break };
            self.socket.queue(|out| out.extend_from_slice(&chunk));
            if let Err(error) = self.socket.flush_within(timeout) {
                log::debug!("http: cannot write to the stream to {}: {error}", self.peer);
                return Halt::Gone;
            }
            match self.slot.shutdown_signal().wait(self.socket.stream().as_fd(), STREAM_POLL_INTERVAL) {
                Ok(Wait::Late) => {}
                // Stop on a shutdown, a disconnect or a further request. No other reply can follow a stream on this
                // connection.
                Ok(Wait::Ready | Wait::Shutdown) | Err(_) => break,
            }
        }
        Halt::Close
    }

    /// Queues a refusal, after which the connection is closed.
    pub(super) fn refuse(&mut self, refusal: Refusal) {
        self.refuse_with(refusal, refusal.reply(self.refusal_form));
    }

    fn refuse_with(&mut self, refusal: Refusal, reply: Reply) {
        log::debug!("http: rejected a request from {}: {} {}", self.peer, refusal.status, refusal.why);
        self.free_body();
        self.reply_options = ReplyOptions { head_only: self.reply_options.head_only, ..REFUSAL };
        self.reply(reply);
    }
}

/// The text of a panic, if it has one.
fn panic_message(cause: &(dyn Any + Send)) -> &str {
    let text = cause.downcast_ref::<&str>().copied();
    text.or_else(|| cause.downcast_ref::<String>().map(String::as_str)).unwrap_or("no panic message")
}
