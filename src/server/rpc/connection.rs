//! A connection to a peer: a message queue, a stream with or without TLS, and a thread.
//!
//! The thread that has a message for the peer, usually the one running the driver, writes the request itself without
//! waiting for the response: waking another thread would cost more than the write. The [`window`] limits the requests in
//! flight: to one on loopback, and to several (HTTP pipelining) on a slower network. While the window is full, messages
//! are queued, and the next request carries them as one `system.multicall`. The connection's thread reads the responses,
//! which come in the order of the requests, passes them to the driver as messages, and reconnects when the connection
//! breaks. A slow or unreachable peer affects only its own [`queue`].
//!
//! **A transfer that makes progress does not time out.** A call fails only after [`PEER_TIMEOUT`] without a byte from the
//! peer. The sender of a large request cannot see its progress, because the kernel and any proxy buffer megabytes. So it
//! sends such a request in [pieces](super::pieces), each of which gets a response. During a slow transfer the protocols'
//! timeouts for this peer stand still, and messages that are already pending are not queued again.

mod http;
mod queue;
mod reachability;
pub(crate) mod stepped;
mod stream;
#[cfg(test)]
mod tests;
mod upload;
mod window;

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use log::{debug, warn};
use parking_lot::{Condvar, Mutex, MutexGuard};
use rustls::ClientConfig;
use serde::Serialize;
use synod_api::release::Release;
use synod_base::clock;
use synod_lab::links::{Late, Links};
use synod_lab::trace::Kind as TraceKind;
use synod_lab::trace::MessageId;
use synod_lab::trace::ring::Ring;
use synod_protocol::Message;
use synod_protocol::answer::Answer;
use synod_protocol::delivery::{Arrival, Kind, Outgoing};
use synod_protocol::faults::IGNORED;
use synod_protocol::host::Sender;
use synod_protocol::recovery::{Identity, Message as Recovery};
use synod_protocol::restart_count::RestartCount;
use synod_protocol::types::NodeId;
use synod_xmlrpc::{EncodeError, Fault, to_call};

use self::http::{ReadError, ResponseReader};
use self::queue::SendQueue;
pub(super) use self::reachability::Reachability;
use self::stream::Stream;
use self::upload::{PieceSize, Upload};
use super::client::{CallError, Calling, Client, PEER_TIMEOUT, decode, status_hint};
use super::system::Version;
use super::wire::{self, Envelope, Item};
use crate::node::Transfer;
use crate::node::combining_queue::{CombiningQueue, Ended};
use crate::node::input::Input;

/// The delay before a refused message is resent, and the maximum number of consecutive resends.
const RESEND_DELAY: Duration = Duration::from_millis(20);
const MAX_RESENDS: u32 = 256;
/// How many of the newest queued messages are searched for a duplicate of a new one.
const MAX_COMPARED: usize = 4096;
/// A request of this size is a transfer.
const BULK_BYTES: usize = 16 << 10;
/// A transfer stops the protocols' timeouts once it has taken this long. On a fast network no transfer takes this long,
/// so the timeouts keep running under any load, and lost messages are resent on time.
const SLOW_TRANSFER: Duration = Duration::from_millis(30);
/// A transfer that has made no progress for this long lets the protocols' timeouts run again.
const STALLED_TRANSFER: Duration = Duration::from_secs(1);

/// The state shared by all connections of a node.
#[derive(Clone)]
pub(super) struct Shared {
    pub(super) me: NodeId,
    pub(super) calling: Calling,
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) links: Arc<Links>,
    pub(super) ring: Arc<Ring>,
    pub(super) inputs: Arc<CombiningQueue>,
}

/// A connection to a peer.
pub(super) struct PeerConnection {
    shared: Shared,
    peer: Arc<Reachability>,
    state: Mutex<State>,
    /// Notified when the connection's thread must connect or end.
    wakeup: Condvar,
    /// The number of resends since the peer last accepted a message.
    repeats: AtomicU32,
    /// Whether a node other than the expected peer has responded on this stream, for example because that node has
    /// taken over the peer's IP address.
    is_misdirected: AtomicBool,
}

#[derive(Default)]
struct State {
    messages: SendQueue,
    /// Whether the queue must be flushed now, even if it holds only Commits, which normally wait.
    due: bool,
    /// Whether the next request is a retry of one that got no response.
    is_retry: bool,
    closed: bool,
    stream: Option<Arc<Stream>>,
    /// The start of every request on this stream: the HTTP request line and the headers, up to the value of
    /// `Content-Length`.
    head: String,
    /// The requests that await their responses, oldest first.
    in_flight: VecDeque<InFlightRequest>,
    /// When the last response arrived.
    responded: Option<Instant>,
    piece_size: PieceSize,
}

/// A request that awaits its response.
struct InFlightRequest {
    messages: Vec<Outgoing>,
    upload: Upload,
    since: Instant,
    /// When the peer last sent a part of a response, or confirmed a piece; at first equal to `since`.
    progressed: Instant,
    /// Whether the request or its response is large, or is expected to be.
    is_bulk: bool,
    /// Whether an overlay's values are what makes it large.
    is_of_overlay: bool,
    is_retry: bool,
    /// Whether the request did not fit into the socket's buffer. Another thread may then still be writing the rest, so no
    /// request may follow before the response.
    is_split: bool,
}

impl State {
    /// Whether the queue should be sent now. A queue that holds only Commits waits for another kind of message or for
    /// the next tick, because no client waits for a Commit.
    fn is_ready(&self) -> bool {
        !self.messages.is_empty() && (self.due || self.messages.iter().any(|message| message.kind() != Kind::Commit))
    }

    /// Whether a request for the same data is queued or in flight.
    fn has_pending(&self, Outgoing { message, generation, .. }: &Outgoing) -> bool {
        let queued = self.messages.iter().rev().take(MAX_COMPARED);
        let mut pending = self.in_flight.iter().flat_map(|request| &request.messages).chain(queued);
        // `a.repeats(b)` is true only for the kinds of message that carry or request bulk data, so
        // `message.repeats(message)` tests for such a kind. For other kinds, the pending messages are searched for a
        // duplicate only while the new message would wait behind a slow transfer.
        let is_behind_transfer = self.in_flight.front().is_some_and(InFlightRequest::is_slow_transfer);
        let is_same = |earlier: &Message| message.repeats(earlier) || is_behind_transfer && message == earlier;
        (is_behind_transfer || message.repeats(message))
            && pending.any(|earlier| earlier.generation == *generation && is_same(&earlier.message))
    }

    /// Whether a message is ready, and the window has room for another request.
    fn can_call(&self, peer: &Reachability) -> bool {
        let has_room = |last: &InFlightRequest| !last.is_split && self.in_flight.len() < peer.window() as usize;
        self.is_ready() && self.in_flight.back().is_none_or(has_room)
    }

    /// Writes the requests in flight from this index on.
    fn write(&mut self, first: usize, stream: &Arc<Stream>) {
        let mut bytes = Vec::new();
        self.in_flight.range(first..).for_each(|request| request.upload.write(&self.head, &mut bytes));
        if let Some(last) = self.in_flight.back_mut() {
            last.is_split = !stream.send(bytes);
        }
    }

    /// Takes the messages of the next call out of the queue.
    fn take(&mut self) -> InFlightRequest {
        self.due = false;
        let is_retry = std::mem::take(&mut self.is_retry);
        let (messages, now) = (self.messages.take_batch(), clock::now());
        let is_bulk = messages.iter().any(|Outgoing { message, .. }| message.repeats(message));
        InFlightRequest {
            messages,
            upload: Upload::default(),
            since: now,
            progressed: now,
            is_bulk,
            is_of_overlay: false,
            is_retry,
            is_split: false,
        }
    }
}

impl InFlightRequest {
    fn is_slow_transfer(&self) -> bool {
        self.is_bulk && clock::since(self.since) >= SLOW_TRANSFER && clock::since(self.progressed) < STALLED_TRANSFER
    }
}

/// One call of a `system.multicall`.
#[derive(Serialize)]
struct MultiItem<'a> {
    #[serde(rename = "methodName")]
    method: &'static str,
    params: wire::Params<'a>,
}

impl PeerConnection {
    pub(super) fn new(shared: Shared, peer: Arc<Reachability>) -> Self {
        let (state, wakeup, repeats, is_misdirected) = Default::default();
        Self { shared, peer, state, wakeup, repeats, is_misdirected }
    }

    /// Sends a message, or queues it. It never blocks.
    pub(super) fn push(&self, outgoing: Outgoing) {
        let mut state = self.state.lock();
        if state.closed || state.has_pending(&outgoing) {
            return;
        }
        state.messages.push(outgoing);
        self.send_next(state);
    }

    /// Sends the queued messages, including the Commits that would otherwise wait. The driver calls this at every tick.
    pub(super) fn flush(&self) {
        let mut state = self.state.lock();
        if !state.messages.is_empty() {
            state.due = true;
            self.send_next(state);
        }
    }

    /// Stops sending. The requests in flight get no response.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        if let Some(stream) = &state.stream {
            stream.shut_down();
        }
        self.wakeup.notify_one();
    }

    /// Sends the next request, if a message is ready and the window has room.
    fn send_next(&self, mut state: MutexGuard<'_, State>) {
        if !state.can_call(&self.peer) {
            return;
        }
        let Some(stream) = state.stream.clone() else {
            self.wakeup.notify_one();
            return;
        };
        if let Some(body) = self.begin_call(&mut state) {
            let upload = Upload::new(body, self.peer.takes_pieces().then_some(&state.piece_size));
            let last = state.in_flight.len() - 1;
            state.in_flight[last].upload = upload;
            state.write(last, &stream);
        }
    }

    /// Removes the oldest request in flight, whose response has arrived, and records how long it took.
    fn end_call(&self, state: &mut State) -> Option<InFlightRequest> {
        let (request, now) = (state.in_flight.pop_front()?, clock::now());
        state.in_flight.front_mut().into_iter().for_each(|next| next.progressed = now);
        let round_trip = now.saturating_duration_since(request.since);
        let since_previous = state.responded.replace(now).map_or(round_trip, |at| now.saturating_duration_since(at));
        let sending_time = request.upload.sending_time(round_trip.min(since_previous), self.peer.network_time());
        state.piece_size.on_response(request.upload.bytes(), sending_time);
        let is_election = request.messages.iter().all(|outgoing| matches!(outgoing.message, Message::Bully(_)));
        self.peer.record_round_trip(round_trip, (!is_election).then_some(since_previous));
        Some(request)
    }

    /// Moves queued messages into a pending call, and returns its body. Drops them instead if the peer is refused.
    fn begin_call(&self, state: &mut State) -> Option<Vec<u8>> {
        if self.peer.release_gate().is_closed() {
            state.messages = SendQueue::default();
            self.peer.on_outcome(false);
            self.query_release_if_due();
            return None;
        }
        let mut request = state.take();
        let mut body = Vec::with_capacity(512 * request.messages.len());
        if let Err(error) = self.encode(&request.messages, &mut body) {
            warn!("cannot encode a message to {}: {error}", self.peer.peer());
            return None;
        }
        self.peer.traffic().sent.fetch_add(body.len() as u64, Ordering::Relaxed);
        request.is_bulk |= body.len() >= BULK_BYTES;
        // Mark an overlay's small request too: if its response turns out to be large, that transfer belongs to the
        // overlay.
        request.is_of_overlay = request.messages.iter().any(|Outgoing { message, .. }| {
            message.is_of_overlay()
                && (message.weight() >= BULK_BYTES || body.len() < BULK_BYTES && !message.is_upkeep())
        });
        state.in_flight.push_back(request);
        Some(body)
    }

    /// The loop of the connection's thread. It ends when the connection is closed or the driver has ended.
    pub(super) fn run(&self) {
        let mut thread = Thread { connection: self, must_probe: false };
        while thread.wait_for_work() {
            let result = match self.connect() {
                Ok(stream) => thread.serve(&Arc::new(stream)),
                Err(error) => thread.cannot_connect(error),
            };
            if result.is_err() {
                return;
            }
        }
    }

    /// Connects to the first of the peer's addresses that accepts and, with TLS, presents the right certificate.
    fn connect(&self) -> io::Result<Stream> {
        let mut errors = Vec::new();
        for address in self.peer.resolve()?.iter() {
            let connected = Stream::connect(address).and_then(|stream| match &self.shared.tls {
                Some(config) => stream.start_tls(config, self.peer.address(), || self.state.lock().closed),
                None => Ok(stream),
            });
            match connected {
                Ok(stream) => return Ok(stream),
                Err(error) => errors.push(error),
            }
        }
        // Prefer to report a rejected certificate, because that error is more informative than a refused connection.
        let error = errors.into_iter().max_by_key(|error| error.kind() == ErrorKind::InvalidData);
        Err(error.unwrap_or_else(|| ErrorKind::NotFound.into()))
    }

    /// Whether a message about a forwarded client call is still queued or in flight.
    pub(super) fn has_unsent_results(&self) -> bool {
        let state = self.state.lock();
        let pending = state.in_flight.iter().flat_map(|request| &request.messages);
        state.messages.iter().chain(pending).any(|outgoing| matches!(outgoing.message, Message::Strong(_)))
    }

    pub(super) fn encode(&self, messages: &[Outgoing], body: &mut Vec<u8>) -> Result<(), EncodeError> {
        let mut calls: Vec<_> = messages.iter().filter_map(|outgoing| self.call(outgoing)).collect();
        match calls.pop() {
            Some((method, params)) if calls.is_empty() => to_call(method, &params, body),
            last => {
                let items = calls.into_iter().chain(last).map(|(method, params)| MultiItem { method, params });
                to_call("system.multicall", &(items.collect::<Vec<_>>(),), body)
            }
        }
    }

    fn call<'a>(&self, outgoing: &'a Outgoing) -> Option<(&'static str, wire::Params<'a>)> {
        let Outgoing { generation, clock, identity, .. } = outgoing;
        let (generation, clock, life) = (*generation, Some(clock.clone()), Some(identity.clone()));
        let (from, to, cluster) = (self.shared.me, self.peer.peer(), wire::cluster_of(identity));
        let (alone, progress, lab) = (identity.lacks_contacts, Some(identity.progress), identity.is_lab);
        let (release, directory_check) = (Some(Release::CURRENT), identity.directory_check);
        wire::call(
            &outgoing.message,
            Envelope { from, to, release, generation, clock, life, cluster, alone, progress, lab, directory_check },
        )
    }

    /// Decodes the peer's messages from the response to `requests`.
    pub(super) fn decode(&self, requests: &[Outgoing], body: &[u8]) -> Result<Vec<Arrival>, CallError> {
        let answers: Vec<Result<Answer, Fault>> = match requests {
            [_] => vec![decode(body)?],
            _ => decode::<Vec<Item>>(body)??.into_iter().map(|item| item.0).collect(),
        };
        let (mut arrived, mut is_served) = (Vec::with_capacity(answers.len()), false);
        for (request, answer) in requests.iter().zip(answers) {
            match answer {
                Ok(answer) => {
                    let is_ignored = answer.ignored.is_some();
                    let arrival = self.arrival_of(request, answer);
                    is_served |= arrival.as_ref().is_some_and(|arrival| is_service(&arrival.message, is_ignored));
                    arrived.extend(arrival);
                }
                Err(fault) => {
                    debug!("{} refused a message: {fault}", self.peer.peer());
                    self.is_misdirected.fetch_or(fault.code == IGNORED.code, Ordering::Relaxed);
                }
            }
        }
        self.peer.on_outcome(is_served);
        Ok(arrived)
    }

    /// Converts the peer's response to one request into an incoming message. If the response only shows that the peer is
    /// in another generation, view or cluster, the result is [`Message::Elsewhere`]. If the response carries an
    /// injected link delay, its delivery is postponed.
    fn arrival_of(&self, request: &Outgoing, mut answer: Answer) -> Option<Arrival> {
        let (generation, clock) = (answer.generation?, answer.clock.take());
        if answer.from.is_some_and(|from| from != self.peer.peer()) {
            return None;
        }
        let (release, boot_id) = (answer.release, answer.life.as_ref().map(|identity| identity.life));
        let is_admitted = self.peer.release_gate().admits_response(release, boot_id);
        self.peer.set_takes_pieces(release.is_some());
        if release.is_none() {
            self.query_release_if_due();
        }
        if !is_admitted {
            return None;
        }
        let identity = wire::identity(
            answer.life.take(),
            answer.cluster.take(),
            false,
            answer.progress,
            answer.lab,
            answer.directory_check,
        );
        let late = answer.late_ms.map(|ms| Duration::from_millis(ms.into()));
        self.peer.record_delay(late.unwrap_or_default());
        if let Some(reason) = &answer.ignored {
            debug!("{} ignored a message: {reason}", self.peer.peer());
        }
        let ours = RestartCount::from(request.identity.restarts);
        let is_news = |theirs: &Arc<Identity>| {
            RestartCount::from(theirs.restarts) > ours
                || answer.ignored.is_some() && theirs.cluster != request.identity.cluster
        };
        let elsewhere =
            (generation != request.generation || identity.as_ref().is_some_and(is_news)).then_some(Message::Elsewhere);
        let message = answer.understood(&request.message).or(elsewhere);
        self.resend_if_refused(request, message.as_ref());
        let message = message?;
        let sender = Sender { from: self.peer.peer(), generation: Some(generation), identity };
        let arrival = Arrival { sender, message, clock };
        let Some(delay) = late else { return Some(arrival) };
        if !self.shared.links.postpone(Late::Arrives(arrival), delay) {
            debug!("too many delayed messages: dropped a response from {}", self.peer.peer());
        }
        // The driver may be asleep.
        _ = self.shared.inputs.send(Input::Waiting);
        None
    }

    /// Asks the peer for its release on a thread of its own, if the gate needs to know.
    fn query_release_if_due(&self) {
        if !self.peer.release_gate().begin_query() {
            return;
        }
        let (peer, calling) = (Arc::clone(&self.peer), self.shared.calling.clone());
        let query = move || match Client::calling(peer.address(), &calling).call::<_, Version>("synod.version", &()) {
            Ok(version) => {
                version.synod.parse().into_iter().for_each(|release| peer.release_gate().on_release(release))
            }
            Err(error) if error.is_refused() => peer.release_gate().forget(),
            Err(error) if peer.release_gate().awaits_release() => {
                warn!("cannot check whether the release of {} is supported: {error}", peer.peer());
            }
            Err(error) => debug!("cannot ask {} for its release: {error}", peer.peer()),
        };
        if let Err(error) = thread::Builder::new().name(format!("{} release", self.shared.me)).spawn(query) {
            warn!("cannot start the thread that asks {} for its release: {error}", self.peer.peer());
        }
    }

    /// Resends a message after a delay if the peer refused it. A peer refuses messages from a new process until it has
    /// probed that process's address. Resending matters because the message may carry a client's write.
    fn resend_if_refused(&self, request: &Outgoing, response: Option<&Message>) {
        if request.message.is_upkeep() || forbids_retry(std::slice::from_ref(request)) {
            return;
        }
        if !matches!(response, Some(Message::Recovery(Recovery::Refused { .. }))) {
            self.repeats.store(0, Ordering::Relaxed);
        } else if self.repeats.fetch_add(1, Ordering::Relaxed) < MAX_RESENDS {
            _ = self.shared.links.postpone(Late::Leaves(request.clone()), RESEND_DELAY);
        }
    }

    /// The large call that is taking long, but is still making progress.
    pub(super) fn transfer(&self) -> Option<Transfer> {
        let state = self.state.lock();
        let request = state.in_flight.front().filter(|request| request.is_slow_transfer())?;
        Some(Transfer { peer: self.peer.peer(), is_of_overlay: request.is_of_overlay })
    }

    /// Called while the oldest request has no complete response. `has_progress` says whether the peer has just sent a
    /// part of one. Fails if the request has timed out.
    fn check_timeout(&self, has_progress: bool) -> io::Result<()> {
        let mut state = self.state.lock();
        let Some(request) = state.in_flight.front_mut() else { return Ok(()) };
        if has_progress {
            (request.progressed, request.is_bulk) = (clock::now(), true);
        }
        if clock::since(request.progressed) > PEER_TIMEOUT {
            return Err(io::Error::new(ErrorKind::TimedOut, "timed out"));
        }
        Ok(())
    }
}

/// Whether a response shows that the peer deals with this node. A process of any cluster responds to a probe.
const fn is_service(response: &Message, is_ignored: bool) -> bool {
    match response {
        Message::Recovery(Recovery::Refused { .. } | Recovery::Remember { .. }) => true,
        Message::Recovery(Recovery::Present { .. }) | Message::Elsewhere => false,
        _ => !is_ignored,
    }
}

/// Whether one of the messages must not be sent twice.
fn forbids_retry(messages: &[Outgoing]) -> bool {
    messages.iter().any(|outgoing| matches!(&outgoing.message, Message::Strong(call) if call.is_sent_once()))
}

/// The state of the connection's thread.
struct Thread<'a> {
    connection: &'a PeerConnection,
    /// Whether the thread must reconnect even if it has nothing to send. This is set when an established connection
    /// ends, because a refused reconnect reveals that the peer has crashed.
    must_probe: bool,
}

impl Thread<'_> {
    /// Waits until the thread must connect. Returns `false` once the connection is closed.
    fn wait_for_work(&self) -> bool {
        let mut state = self.connection.state.lock();
        self.connection.wakeup.wait_while(&mut state, |state| !state.is_ready() && !state.closed && !self.must_probe);
        !state.closed
    }

    /// Reads responses from a stream until it ends.
    fn serve(&mut self, stream: &Arc<Stream>) -> Result<(), Ended> {
        let connection = self.connection;
        {
            let mut state = connection.state.lock();
            if state.closed {
                return Ok(());
            }
            state.head = http::request_head(&stream.host, connection.shared.calling.authorization.as_deref());
            state.stream = Some(stream.clone());
            state.write(0, stream);
            connection.send_next(state);
        }
        let (mut answers, mut is_used) = (ResponseReader::new(), false);
        let read_error = loop {
            let answer = match answers.next(&**stream, |has_progress| connection.check_timeout(has_progress)) {
                Ok(answer) => answer,
                Err(read_error) => break read_error,
            };
            let mut state = connection.state.lock();
            if answer.is_last {
                state.stream = None;
            }
            is_used = true;
            match state.in_flight.front_mut() {
                Some(request) if request.upload.awaits_piece() && answer.is_for_piece => {
                    request.upload.on_piece_arrived();
                    (request.progressed, request.is_bulk) = (clock::now(), true);
                    drop(state);
                }
                // The peer has taken the piece for a call, so it was downgraded.
                Some(request) if request.upload.awaits_piece() => {
                    connection.peer.set_takes_pieces(false);
                    break ReadError::Garbled("the peer cannot assemble a request from pieces".to_owned());
                }
                _ => {
                    let Some(request) = connection.end_call(&mut state) else {
                        break ReadError::Garbled("no request was pending".to_owned());
                    };
                    // Send the next request before handling this response, which may take a while.
                    connection.send_next(state);
                    self.on_response(&request, &answer.body)?;
                }
            }
            if connection.is_misdirected.swap(false, Ordering::Relaxed) {
                break ReadError::Broken(io::Error::other("a node with another ID listens at this address"));
            }
            // A server that announces the close handles no later request (RFC 9112, 9.6). So the requests in flight stay,
            // and are written to the next stream.
            if answer.is_last {
                stream.shut_down();
                self.must_probe = true;
                return Ok(());
            }
        };
        stream.shut_down();
        self.on_stream_end(read_error, is_used)
    }

    fn on_response(&mut self, request: &InFlightRequest, body: &[u8]) -> Result<(), Ended> {
        self.connection.peer.traffic().received.fetch_add(body.len() as u64, Ordering::Relaxed);
        match self.connection.decode(&request.messages, body) {
            Ok(arrived) => self.deliver(arrived),
            Err(error) => self.on_failure(&request.messages, &error),
        }
    }

    fn on_stream_end(&mut self, read_error: ReadError, is_used: bool) -> Result<(), Ended> {
        let mut state = self.connection.state.lock();
        state.stream = None;
        // A proxy has not forwarded a request that it refuses as too large, so that request is sent again in smaller pieces.
        let oldest_bytes = state.in_flight.front().map_or(0, |request| request.upload.piece_bytes());
        let can_shrink = matches!(read_error, ReadError::TooLarge)
            && self.connection.peer.takes_pieces()
            && state.piece_size.on_too_large(oldest_bytes);
        let refused = state.in_flight.pop_front_if(|_| can_shrink);
        let is_closed = can_shrink || matches!(read_error, ReadError::Closed(_));
        // The peer's server may have closed an idle connection. The calls in flight are then sent again, in their order
        // and before all later messages. A call fails instead if it is already a retry, or if one of its messages must
        // not be sent twice.
        let (repeated, failed): (Vec<_>, Vec<_>) =
            state.in_flight.drain(..).partition(|it| is_closed && !it.is_retry && !forbids_retry(&it.messages));
        if repeated.is_empty() {
            self.must_probe = is_used;
        }
        for request in repeated.into_iter().rev() {
            state.messages.put_back(request.messages);
            (state.is_retry, state.due) = (true, true);
        }
        if let Some(request) = refused {
            state.messages.put_back(request.messages);
            state.due = true;
        }
        if !is_closed {
            state.piece_size.on_failure(oldest_bytes);
        }
        drop(state);
        if is_closed && failed.is_empty() {
            return Ok(());
        }
        let error = match read_error {
            ReadError::Garbled(why) => CallError::Garbled(why),
            ReadError::TooLarge => CallError::Garbled(status_hint(http::TOO_LARGE)),
            ReadError::Closed(error) | ReadError::Broken(error) => CallError::NoAnswer(error.into()),
        };
        self.on_failure(&Vec::from_iter(failed.into_iter().flat_map(|request| request.messages)), &error)
    }

    fn cannot_connect(&mut self, error: io::Error) -> Result<(), Ended> {
        self.must_probe = false;
        let mut state = self.connection.state.lock();
        let mut messages = Vec::from_iter(state.in_flight.drain(..).flat_map(|request| request.messages));
        messages.extend(state.take().messages);
        drop(state);
        self.on_failure(&messages, &CallError::Unreachable(error.into()))
    }

    fn deliver(&mut self, arrived: Vec<Arrival>) -> Result<(), Ended> {
        let PeerConnection { shared, peer, .. } = self.connection;
        if !self.connection.is_misdirected.load(Ordering::Relaxed) {
            peer.on_response();
        }
        if arrived.is_empty() { Ok(()) } else { shared.inputs.send(Input::Arrived(arrived)) }
    }

    fn on_failure(&mut self, messages: &[Outgoing], error: &CallError) -> Result<(), Ended> {
        let PeerConnection { shared, peer, .. } = self.connection;
        peer.traffic().failures.fetch_add(1, Ordering::Relaxed);
        peer.on_outcome(false);
        // Closing the connection locally also causes an error. That error is not the peer's failure, so ignore it.
        if !self.connection.state.lock().closed {
            peer.on_failure(error);
        }
        if !error.is_refused() {
            return Ok(());
        }
        peer.release_gate().forget();
        // The peer refused the connection, so these messages are certainly lost. After any other kind of failure, they
        // might have arrived.
        for Outgoing { clock, message, .. } in messages {
            shared.ring.message(TraceKind::Lose, clock, Some(MessageId::of(shared.me, clock)), peer.peer(), message);
        }
        // The peer's process has ended. The driver learns this at once instead of after a timeout.
        shared.inputs.send(Input::Disconnected(peer.peer()))
    }
}
