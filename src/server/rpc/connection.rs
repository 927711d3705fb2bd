//! A connection to a peer: a message queue, a stream with or without TLS, and a thread.
//!
//! At most one request is in flight. If there is none, the thread that has a message for the peer, usually the one
//! running the driver, writes the request itself without waiting for the response: waking another thread would cost
//! more than the write. Messages sent in the meantime are queued, and the next request carries them as one
//! `system.multicall`. The connection's thread reads the responses, passes them to the driver as messages, and
//! reconnects when the connection breaks. A slow or unreachable peer affects only its own queue, which drops its oldest
//! messages when full.

mod http;
mod queue;
mod reachability;
pub(crate) mod stepped;
mod stream;
#[cfg(test)]
mod tests;

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use rustls::ClientConfig;
use serde::Serialize;
use synod_base::{clock, debug, warn};
use synod_lab::links::{Late, Links};
use synod_lab::trace::Kind as Happening;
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

use self::http::{Answers, NoAnswer};
use self::queue::SendQueue;
pub(super) use self::reachability::Reachability;
use self::stream::Stream;
use super::client::{CallError, Calling, PEER_TIMEOUT, decode};
use super::wire::{self, Envelope, Item};
use crate::node::combining_queue::{CombiningQueue, Ended};
use crate::node::input::Input;

/// After how long a refused message is sent again, and how many are in a row.
const REPEAT_DELAY: Duration = Duration::from_millis(20);
const MAX_REPEATS: u32 = 256;

/// What all connections of a node share.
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
    filled: Condvar,
    /// How many refused messages were repeated since the peer last took one.
    repeats: AtomicU32,
    /// Whether another node has responded on this stream, for example because it has inherited the peer's IP address.
    is_misdirected: AtomicBool,
}

#[derive(Default)]
struct State {
    messages: SendQueue,
    /// Whether the queued messages must be sent now, although they are only Commits.
    due: bool,
    /// Whether the first call from the queue repeats one that had no answer.
    again: bool,
    closed: bool,
    stream: Option<Arc<Stream>>,
    /// The start of every request on the stream.
    head: String,
    /// The call that is under way.
    asked: Option<Asked>,
}

/// A call that is under way.
struct Asked {
    messages: Vec<Outgoing>,
    since: Instant,
    again: bool,
}

impl State {
    /// Whether there is a message to send now. A Commit waits for the next other message or the next tick, because no
    /// client waits for it.
    fn is_ready(&self) -> bool {
        !self.messages.is_empty() && (self.due || self.messages.iter().any(|message| message.kind() != Kind::Commit))
    }

    /// Whether a request for the same data is queued or in flight.
    fn has_pending(&self, Outgoing { message, generation, .. }: &Outgoing) -> bool {
        let mut pending = self.asked.iter().flat_map(|asked| &asked.messages).chain(self.messages.iter());
        // The first test saves the search for all other messages.
        message.repeats(message)
            && pending.any(|earlier| earlier.generation == *generation && message.repeats(&earlier.message))
    }

    fn can_call(&self) -> bool {
        self.asked.is_none() && self.is_ready()
    }

    /// Takes the messages of the next call out of the queue.
    fn take(&mut self) -> Asked {
        self.due = false;
        let again = std::mem::take(&mut self.again);
        Asked { messages: self.messages.take_batch(), since: clock::now(), again }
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
        let (state, filled, repeats, is_misdirected) = Default::default();
        Self { shared, peer, state, filled, repeats, is_misdirected }
    }

    /// Sends a message, or queues it. It never blocks.
    pub(super) fn push(&self, outgoing: Outgoing) {
        let mut state = self.state.lock();
        if state.closed || state.has_pending(&outgoing) {
            return;
        }
        state.messages.push(outgoing);
        self.proceed(state);
    }

    /// Sends queued Commits, too. The driver calls this at every tick.
    pub(super) fn flush(&self) {
        let mut state = self.state.lock();
        if !state.messages.is_empty() {
            state.due = true;
            self.proceed(state);
        }
    }

    /// Stops sending. A call that is under way gets no answer.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        if let Some(stream) = &state.stream {
            stream.shut_down();
        }
        self.filled.notify_one();
    }

    /// Makes the next call, if there is a message to send and no call is under way.
    fn proceed(&self, mut state: MutexGuard<'_, State>) {
        if !state.can_call() {
            return;
        }
        let Some(stream) = state.stream.clone() else {
            self.filled.notify_one();
            return;
        };
        if let Some(body) = self.begin_call(&mut state) {
            stream.send(http::request(&state.head, &body));
        }
    }

    /// Moves queued messages into a pending call, and returns its body.
    fn begin_call(&self, state: &mut State) -> Option<Vec<u8>> {
        let asked = state.take();
        let mut body = Vec::with_capacity(512 * asked.messages.len());
        if let Err(error) = self.encode(&asked.messages, &mut body) {
            warn!("cannot encode a message to {}: {error}", self.peer.peer());
            return None;
        }
        self.peer.traffic().sent.fetch_add(body.len() as u64, Ordering::Relaxed);
        state.asked = Some(asked);
        Some(body)
    }

    /// The loop of the connection's thread. It ends when the connection is closed or the driver has ended.
    pub(super) fn run(&self) {
        let mut thread = Thread { connection: self, doubtful: false };
        while thread.waits() {
            let goes_on = match self.connect() {
                Ok(stream) => thread.serve(&Arc::new(stream)),
                Err(error) => thread.cannot_connect(error),
            };
            if goes_on.is_err() {
                return;
            }
        }
    }

    /// Connects to the first of the peer's addresses that accepts and, with TLS, shows the right certificate.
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
        // A rejected certificate says more than an address on which the peer does not listen.
        let error = errors.into_iter().max_by_key(|error| error.kind() == ErrorKind::InvalidData);
        Err(error.unwrap_or_else(|| ErrorKind::NotFound.into()))
    }

    /// Whether a message about a forwarded call is queued, or not yet acknowledged.
    pub(super) fn has_unsent_results(&self) -> bool {
        let state = self.state.lock();
        let pending = state.asked.iter().flat_map(|asked| &asked.messages);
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
        let (from, to, cluster, alone) =
            (self.shared.me, self.peer.peer(), wire::cluster_of(identity), identity.lacks_contacts);
        wire::call(
            &outgoing.message,
            Envelope {
                from,
                to,
                generation,
                clock,
                life,
                cluster,
                alone,
                progress: identity.progress,
                lab: identity.is_lab,
            },
        )
    }

    /// The peer's messages in the answer to a call.
    pub(super) fn decode(&self, asked: &[Outgoing], body: &[u8]) -> Result<Vec<Arrival>, CallError> {
        let answers: Vec<Result<Answer, Fault>> = match asked {
            [_] => vec![decode(body)?],
            _ => decode::<Vec<Item>>(body)??.into_iter().map(|item| item.0).collect(),
        };
        let mut arrived = Vec::with_capacity(answers.len());
        for (asked, answer) in asked.iter().zip(answers) {
            match answer {
                Ok(answer) => arrived.extend(self.understand(asked, answer)),
                Err(fault) => {
                    debug!("{} refused a message: {fault}", self.peer.peer());
                    self.is_misdirected.fetch_or(fault.code == IGNORED.code, Ordering::Relaxed);
                }
            }
        }
        Ok(arrived)
    }

    /// The answer to one message, as a message of the peer. If the answer says only that the peer lives in another
    /// generation, view or cluster, that is a message, too. If the peer's link delays the answer, it is kept until the delay is over.
    fn understand(&self, asked: &Outgoing, mut answer: Answer) -> Option<Arrival> {
        let (generation, clock) = (answer.generation?, answer.clock.take());
        if answer.from.is_some_and(|from| from != self.peer.peer()) {
            return None;
        }
        let identity = wire::identity(answer.life.take(), answer.cluster.take(), false, answer.progress, answer.lab);
        let late = answer.late_ms.map(|ms| Duration::from_millis(ms.into()));
        self.peer.note_delay(late.unwrap_or_default());
        if let Some(reason) = &answer.ignored {
            debug!("{} ignored a message: {reason}", self.peer.peer());
        }
        let ours = RestartCount::from(asked.identity.restarts);
        let is_news = |theirs: &Arc<Identity>| {
            RestartCount::from(theirs.restarts) > ours
                || answer.ignored.is_some() && theirs.cluster != asked.identity.cluster
        };
        let elsewhere =
            (generation != asked.generation || identity.as_ref().is_some_and(is_news)).then_some(Message::Elsewhere);
        let message = answer.understood(&asked.message).or(elsewhere);
        self.repeat_if_refused(asked, message.as_ref());
        let message = message?;
        let sender = Sender { from: self.peer.peer(), generation: Some(generation), identity };
        let arrival = Arrival { sender, message, clock };
        let Some(delay) = late else { return Some(arrival) };
        if !self.shared.links.postpone(Late::Arrives(arrival), delay) {
            debug!("too many delayed messages: dropped a response from {}", self.peer.peer());
        }
        None
    }

    /// A peer refuses a new process until it has probed its address. The message, perhaps a client's write, is sent again then.
    fn repeat_if_refused(&self, asked: &Outgoing, response: Option<&Message>) {
        if asked.message.is_upkeep() || once(std::slice::from_ref(asked)) {
            return;
        }
        if !matches!(response, Some(Message::Recovery(Recovery::Refused { .. }))) {
            self.repeats.store(0, Ordering::Relaxed);
        } else if self.repeats.fetch_add(1, Ordering::Relaxed) < MAX_REPEATS {
            _ = self.shared.links.postpone(Late::Leaves(asked.clone()), REPEAT_DELAY);
        }
    }

    /// Fails if the answer to the call under way has taken too long.
    fn may_wait(&self) -> io::Result<()> {
        match &self.state.lock().asked {
            Some(asked) if clock::since(asked.since) > PEER_TIMEOUT => {
                Err(io::Error::new(ErrorKind::TimedOut, "timed out"))
            }
            _ => Ok(()),
        }
    }
}

/// Whether one of the messages must not be sent twice.
fn once(messages: &[Outgoing]) -> bool {
    messages.iter().any(|outgoing| matches!(&outgoing.message, Message::Strong(call) if call.is_sent_once()))
}

/// The state of the connection's thread.
struct Thread<'a> {
    connection: &'a PeerConnection,
    /// Whether a connection ended after it had been used, so that the peer may be down.
    doubtful: bool,
}

impl Thread<'_> {
    /// Waits until the thread must connect. Returns `false` once the connection is closed.
    fn waits(&self) -> bool {
        let mut state = self.connection.state.lock();
        self.connection.filled.wait_while(&mut state, |state| !state.is_ready() && !state.closed && !self.doubtful);
        !state.closed
    }

    /// Reads the answers on a TCP connection until it ends.
    fn serve(&mut self, stream: &Arc<Stream>) -> Result<(), Ended> {
        let connection = self.connection;
        {
            let mut state = connection.state.lock();
            if state.closed {
                return Ok(());
            }
            state.head = http::request_head(&stream.host, connection.shared.calling.authorization.as_deref());
            state.stream = Some(stream.clone());
            connection.proceed(state);
        }
        let (mut answers, mut is_used) = (Answers::new(), false);
        let no_answer = loop {
            let answer = match answers.next(&**stream, || connection.may_wait()) {
                Ok(answer) => answer,
                Err(no_answer) => break no_answer,
            };
            let mut state = connection.state.lock();
            let Some(asked) = state.asked.take() else { break NoAnswer::Garbled("no request was pending".to_owned()) };
            if answer.is_last {
                state.stream = None;
            }
            // Sends the next call before it handles this answer, which may take a while.
            connection.proceed(state);
            is_used = true;
            self.on_response(&asked, &answer.body)?;
            if connection.is_misdirected.swap(false, Ordering::Relaxed) {
                break NoAnswer::Broken(io::Error::other("a node with another ID listens at this address"));
            }
            if answer.is_last {
                break NoAnswer::Closed(io::Error::other("the peer closed the connection"));
            }
        };
        stream.shut_down();
        self.has_ended(no_answer, is_used)
    }

    fn on_response(&mut self, asked: &Asked, body: &[u8]) -> Result<(), Ended> {
        let (peer, round_trip) = (&self.connection.peer, clock::since(asked.since));
        peer.traffic().received.fetch_add(body.len() as u64, Ordering::Relaxed);
        peer.traffic().round_trips.lock().observe(round_trip);
        peer.note_round_trip(round_trip);
        match self.connection.decode(&asked.messages, body) {
            Ok(arrived) => self.deliver(arrived),
            Err(error) => self.fails(&asked.messages, &error),
        }
    }

    fn has_ended(&mut self, no_answer: NoAnswer, is_used: bool) -> Result<(), Ended> {
        let asked = {
            let mut state = self.connection.state.lock();
            state.stream = None;
            match state.asked.take() {
                // The peer's server may have closed an idle connection. The call is repeated once, unless one of its
                // messages must not be sent twice.
                Some(asked) if matches!(no_answer, NoAnswer::Closed(_)) && !asked.again && !once(&asked.messages) => {
                    state.messages.put_back(asked.messages);
                    (state.again, state.due) = (true, true);
                    return Ok(());
                }
                asked => asked,
            }
        };
        self.doubtful = is_used;
        match (asked, no_answer) {
            (None, NoAnswer::Closed(_)) => Ok(()),
            (asked, no_answer) => {
                let error = match no_answer {
                    NoAnswer::Garbled(why) => CallError::Garbled(why),
                    NoAnswer::Closed(error) | NoAnswer::Broken(error) => CallError::NoAnswer(error.into()),
                };
                self.fails(&asked.map_or_else(Vec::new, |asked| asked.messages), &error)
            }
        }
    }

    fn cannot_connect(&mut self, error: io::Error) -> Result<(), Ended> {
        self.doubtful = false;
        let asked = self.connection.state.lock().take();
        self.fails(&asked.messages, &CallError::Unreachable(error.into()))
    }

    fn deliver(&mut self, arrived: Vec<Arrival>) -> Result<(), Ended> {
        let PeerConnection { shared, peer, .. } = self.connection;
        if !self.connection.is_misdirected.load(Ordering::Relaxed) {
            peer.answers();
        }
        if arrived.is_empty() { Ok(()) } else { shared.inputs.send(Input::Arrived(arrived)) }
    }

    fn fails(&mut self, messages: &[Outgoing], error: &CallError) -> Result<(), Ended> {
        let PeerConnection { shared, peer, .. } = self.connection;
        peer.traffic().failures.fetch_add(1, Ordering::Relaxed);
        // A connection that this node has closed fails, too.
        if !self.connection.state.lock().closed {
            peer.fails(error);
        }
        if !error.is_refused() {
            return Ok(());
        }
        // The peer refused the connection, so these messages are lost. If a call was sent and had no answer, its
        // messages may have arrived.
        for Outgoing { clock, message, .. } in messages {
            shared.ring.message(Happening::Lose, clock, Some(MessageId::of(shared.me, clock)), peer.peer(), message);
        }
        // The peer's process has ended. The driver learns this at once instead of after a timeout.
        shared.inputs.send(Input::Disconnected(peer.peer()))
    }
}
