//! Deferred responses: another thread sends the response after the service has returned.
//!
//! A service that passes a call to the driver need not block a thread until the result is ready. It takes a
//! [`DeferredReply`] and returns a placeholder; the thread that produces the result sends it through the
//! [`DeferredReply`]. Meanwhile the connection is parked in the [`Poller`] and uses no thread. The exception is a
//! *busy* connection, whose client sends requests back to back, and whose thread already waits for the next request.
//! That thread wakes only for the next request, and not also for the result. In a benchmark with hundreds of clients,
//! deferring saved a tenth of the cost of a call.
//!
//! A connection has at most one deferred response: it handles the next request only after sending the previous
//! response. The response of a parked connection is sent by the server's own threads, so that the producing thread does
//! not have to write to many sockets. For a busy connection, the producing thread writes the response without blocking,
//! which saves a thread switch. A pool thread compresses a large response, and sends what does not fit into the
//! socket's buffer.

use std::io;
use std::mem;
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tiny_http::HTTPVersion;

use super::gzip;
use super::poller::Poller;
use super::reply::Reply;
use super::session::Session;
use super::socket::{send_now, send_without_pause};
use crate::sync::{AtomicBool, Condvar, Mutex, MutexGuard, TcpStream};

/// The poller's thread sends no reply whose body is larger than this many bytes.
const SMALL_REPLY_BYTES: usize = 16 << 10;

/// Sends the deferred replies of one connection.
pub(super) struct ReplySender {
    id: u64,
    stream: Arc<TcpStream>,
    session: Option<Arc<Session>>,
    poller: Arc<Poller>,
    state: Mutex<ReplyState>,
    /// Whether the server can request an early reply, as for a long poll.
    can_hurry: AtomicBool,
    /// Notified when the state leaves `Deferred`, to wake the connection's thread.
    finished: Condvar,
}

/// The state of a connection's deferred reply.
pub(super) enum ReplyState {
    /// No reply is deferred.
    NotDeferred,
    /// The reply is deferred, and no thread has produced it yet.
    Deferred(Deferral),
    /// The connection must send this reply itself.
    Ready(Reply),
    /// The connection must send these bytes, the encoded remainder of the reply.
    Rest(Vec<u8>),
    /// The reply was sent.
    Sent,
    /// The send failed or the client has disconnected, so the connection must be closed.
    Failed,
}

/// The state of a request whose reply is deferred.
pub(super) struct Deferral {
    /// Whether the client accepts compression.
    gzip: bool,
    /// Whether the thread that produces the reply may write it directly to the socket. This requires HTTP/1.1 and
    /// keep-alive.
    is_direct: bool,
    /// Whether the connection waits in the poller.
    is_parked: bool,
    /// Whether the client has disconnected.
    is_gone: bool,
    /// The callback for a disconnect of the client.
    if_gone: Option<IfGone>,
    /// The callback that requests an early reply, if the call supports one.
    hurry: Option<Hurry>,
}

type IfGone = Box<dyn FnOnce() + Send>;
type Hurry = Box<dyn FnOnce() + Send>;

impl Deferral {
    pub(super) const fn new(gzip: bool, is_direct: bool) -> Self {
        Self { gzip, is_direct, is_parked: false, is_gone: false, if_gone: None, hurry: None }
    }
}

/// The obligation to reply to one request. Dropping it without a reply sends an internal error.
#[must_use]
pub struct DeferredReply {
    /// `None` once the reply is sent.
    reply_sender: Option<Arc<ReplySender>>,
    /// The conversion of the reply into the client's format.
    rewrite: Option<fn(Reply) -> Reply>,
}

impl ReplySender {
    pub(super) fn new(id: u64, stream: Arc<TcpStream>, session: Option<Arc<Session>>, poller: Arc<Poller>) -> Self {
        let state = Mutex::new(ReplyState::NotDeferred);
        Self { id, stream, session, poller, state, can_hurry: AtomicBool::new(false), finished: Condvar::new() }
    }

    pub(super) const fn socket(&self) -> &Arc<TcpStream> {
        &self.stream
    }

    pub(super) const fn poller(&self) -> &Arc<Poller> {
        &self.poller
    }

    /// Defers the reply to the current request.
    pub(super) fn defer(self: &Arc<Self>, deferral: Deferral) -> DeferredReply {
        *self.state.lock() = ReplyState::Deferred(deferral);
        self.can_hurry.store(false, Ordering::SeqCst);
        DeferredReply { reply_sender: Some(Arc::clone(self)), rewrite: None }
    }

    /// Whether the reply to the current request was deferred.
    pub(super) fn has_deferred(&self) -> bool {
        !matches!(*self.state.lock(), ReplyState::NotDeferred)
    }

    /// Whether the reply is deferred and has not been produced yet.
    pub(super) fn is_pending(&self) -> bool {
        matches!(*self.state.lock(), ReplyState::Deferred(_))
    }

    /// Waits up to `timeout` for the reply, and returns its state; `None` if the connection has to wait longer.
    pub(super) fn take(&self, timeout: Duration) -> Option<ReplyState> {
        let mut state = self.state.lock();
        let is_awaited = |state: &mut ReplyState| matches!(state, ReplyState::Deferred(_));
        if is_awaited(&mut state) && !timeout.is_zero() {
            self.finished.wait_while_for(&mut state, is_awaited, timeout);
        }
        (!is_awaited(&mut state)).then(|| mem::replace(&mut *state, ReplyState::NotDeferred))
    }

    /// Marks the connection as parked, and returns the lock guard. The caller must hold the guard until it has parked
    /// the connection. Returns `None` if no reply is pending.
    pub(super) fn park(&self) -> Option<MutexGuard<'_, ReplyState>> {
        let mut state = self.state.lock();
        let ReplyState::Deferred(deferral) = &mut *state else { return None };
        deferral.is_parked = true;
        Some(state)
    }

    /// Records that the client has disconnected. If the call has an `if_gone` callback, runs it and closes the
    /// connection. Otherwise it requests an early reply, which a client that has only half-closed can still read.
    pub(super) fn client_is_gone(self: &Arc<Self>) {
        let mut state = self.state.lock();
        let ReplyState::Deferred(deferral) = &mut *state else { return };
        deferral.is_gone = true;
        let (if_gone, hurry) = (deferral.if_gone.take(), deferral.hurry.take());
        drop(state);
        if let Some(if_gone) = if_gone {
            self.cancel_call(if_gone);
        } else if let Some(hurry) = hurry {
            self.poller.spawn_blocking(hurry);
        }
    }

    pub(super) fn can_hurry(&self) -> bool {
        self.can_hurry.load(Ordering::SeqCst)
    }

    /// Requests the deferred reply from the service now. Disables direct sending, because the connection has to add
    /// `Connection: close` to the reply.
    pub(super) fn hurry(&self) {
        let mut state = self.state.lock();
        let ReplyState::Deferred(deferral) = &mut *state else { return };
        deferral.is_direct = false;
        let hurry = deferral.hurry.take();
        drop(state);
        hurry.into_iter().for_each(|hurry| self.poller.spawn_blocking(hurry));
    }

    fn cancel_call(self: &Arc<Self>, if_gone: IfGone) {
        let reply_sender = Arc::clone(self);
        self.poller.spawn_blocking(move || {
            if_gone();
            reply_sender.finish(ReplyState::Failed);
        });
    }

    fn finish(&self, next: ReplyState) {
        if matches!(next, ReplyState::Failed) {
            // Shut the socket down, so that a thread that is blocked reading from it wakes and notices the failure.
            _ = self.stream.shutdown(Shutdown::Both);
        }
        let mut state = self.state.lock();
        let body_bytes = match &next {
            ReplyState::Ready(reply) => reply.body.len(),
            ReplyState::Sent => 0,
            _ => usize::MAX,
        };
        let before = mem::replace(&mut *state, next);
        drop(state);
        match &before {
            ReplyState::Deferred(Deferral { is_parked: true, gzip, .. }) => {
                let limit = if *gzip { gzip::WORTHWHILE_BYTES } else { SMALL_REPLY_BYTES };
                self.poller.resume(self.id, body_bytes <= limit);
            }
            _ => {
                self.finished.notify_one();
            }
        }
        drop(before);
    }

    fn reply(self: Arc<Self>, reply: Reply) {
        self.deliver(reply, false);
    }

    /// Writes the reply to the socket, or passes it to the connection for sending. If `is_worker` is set, the calling
    /// thread compresses a large reply; otherwise a pool thread compresses it.
    fn deliver(self: Arc<Self>, mut reply: Reply, is_worker: bool) {
        let (gzip, is_direct) = match &*self.state.lock() {
            ReplyState::Deferred(it) => (it.gzip, it.is_direct && (is_worker || !it.is_parked)),
            // The client has gone.
            _ => return,
        };
        // During a shutdown the reply may be the last on its connection, and then needs `Connection: close`.
        if !is_direct || self.poller.is_closing() {
            return self.finish(ReplyState::Ready(reply));
        }
        let compresses = gzip && reply.body.len() > gzip::WORTHWHILE_BYTES;
        if compresses && !is_worker {
            return self.send_from_pool(move |sender| {
                reply.negotiate_encoding(|| true);
                sender.encode(reply)
            });
        }
        reply.negotiate_encoding(|| compresses);
        let mut bytes = self.encode(reply);
        match send_now(&self.stream, &bytes) {
            Ok(sent) if sent == bytes.len() => self.finish(ReplyState::Sent),
            Ok(sent) => {
                bytes.drain(..sent);
                if is_worker { self.finish(ReplyState::Rest(bytes)) } else { self.send_from_pool(move |_| bytes) }
            }
            Err(error) => self.fail(&error),
        }
    }

    /// Calls `bytes` in a pool thread, and sends the result from that thread. If the client stops reading or sending
    /// takes too long, the connection takes over the unsent bytes.
    fn send_from_pool(self: Arc<Self>, bytes: impl FnOnce(&Self) -> Vec<u8> + Send + 'static) {
        let poller = Arc::clone(&self.poller);
        poller.spawn_blocking(move || {
            let mut bytes = bytes(&self);
            match send_without_pause(&self.stream, &bytes) {
                Ok(sent) if sent == bytes.len() => self.finish(ReplyState::Sent),
                Ok(sent) => {
                    bytes.drain(..sent);
                    self.finish(ReplyState::Rest(bytes));
                }
                Err(error) => self.fail(&error),
            }
        });
    }

    /// Serialises the reply, and encrypts it if the connection uses TLS.
    fn encode(&self, reply: Reply) -> Vec<u8> {
        let mut bytes = Vec::new();
        reply.print(HTTPVersion(1, 1), None, true, &mut bytes);
        match &self.session {
            Some(session) => session.encrypt(&bytes),
            None => bytes,
        }
    }

    fn fail(&self, error: &io::Error) {
        log::debug!("http: cannot send a deferred response: {error}");
        self.finish(ReplyState::Failed);
    }
}

impl DeferredReply {
    /// Sends the reply. It does not wait for the client.
    pub fn send(mut self, reply: Reply) {
        let Some(reply_sender) = self.reply_sender.take() else { return };
        match self.rewrite {
            None => reply_sender.reply(reply),
            Some(rewrite) if reply.body.len() <= gzip::WORTHWHILE_BYTES => reply_sender.reply(rewrite(reply)),
            // Rewriting a large body is slow, and the calling thread may have other work.
            Some(rewrite) => {
                let poller = Arc::clone(&reply_sender.poller);
                poller.spawn_blocking(move || reply_sender.reply(rewrite(reply)));
            }
        }
    }

    /// Like [`Self::send`], but rewrites and compresses the reply in this thread.
    pub fn send_from_worker(mut self, mut reply: Reply) {
        let Some(reply_sender) = self.reply_sender.take() else { return };
        if let Some(rewrite) = self.rewrite {
            reply = rewrite(reply);
        }
        reply_sender.deliver(reply, true);
    }

    /// Sets a function that rewrites the reply before it is sent.
    pub fn rewritten_by(mut self, rewrite: fn(Reply) -> Reply) -> Self {
        self.rewrite = Some(rewrite);
        self
    }

    /// Calls `if_gone` if the client disconnects before the reply is sent. The reply is then discarded.
    pub fn if_gone(&self, if_gone: IfGone) {
        let Some(reply_sender) = &self.reply_sender else { return };
        let mut state = reply_sender.state.lock();
        let ReplyState::Deferred(deferral) = &mut *state else { return };
        if deferral.is_gone {
            drop(state);
            reply_sender.cancel_call(if_gone);
        } else {
            deferral.if_gone = Some(if_gone);
        }
    }

    /// Sets a callback that the server runs when the client disconnects or is evicted; the reply must then follow soon.
    pub fn if_hurried(&self, hurry: Hurry) {
        let Some(reply_sender) = &self.reply_sender else { return };
        let mut state = reply_sender.state.lock();
        let ReplyState::Deferred(deferral) = &mut *state else { return };
        if deferral.is_gone {
            drop(state);
            reply_sender.poller.spawn_blocking(hurry);
        } else {
            deferral.hurry = Some(hurry);
        }
    }

    /// Lets a full server evict the connection. Call [`Self::if_hurried`] first.
    pub fn allow_eviction(&self) {
        let Some(reply_sender) = &self.reply_sender else { return };
        reply_sender.can_hurry.store(true, Ordering::SeqCst);
        reply_sender.poller.update_rank(reply_sender.id);
    }
}

impl Drop for DeferredReply {
    fn drop(&mut self) {
        if let Some(reply_sender) = self.reply_sender.take() {
            log::error!("http: a request was dropped without a response; this is a bug");
            reply_sender.reply(Reply::text(500_u16, "internal error: no response was produced\n"));
        }
    }
}
