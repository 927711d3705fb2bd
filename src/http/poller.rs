//! The poller: one thread that holds every connection waiting for its client or for a deferred response.
//!
//! A connection is owned either by the poller or by the thread that serves it, never by both. Its socket stays
//! registered while it is served, because deregistering and registering again would cost two system calls per request.
//! The poller records the events that occur meanwhile.
//!
//! The poller's thread itself starts the calls that the service calls quick, and sends the small deferred replies of parked
//! connections. With many connections, that saves two thread switches per call, and the thread that has produced the
//! replies can go on to its next disk sync. The poller's thread never waits for a client or for the service.
//!
//! A few clients send their next request immediately. Each such connection gets a dedicated thread that reads the
//! socket directly, which gives the lowest latency. These sockets are deregistered, so that a request wakes only one thread.

use std::collections::HashMap;
use std::net::IpAddr;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{io, mem};

use super::connection::Connection;
use super::connection_table::ConnectionTable;
use super::parked::Parked;
use super::pool::Pool;
use super::watcher::{Event, Events, Readiness, Watcher};
use crate::sync::{AtomicBool, Instant, Mutex, race, thread};

/// How often the poller checks whether the threads keep up with their jobs.
const TICK: Duration = Duration::from_millis(1);
/// How often the poller checks during a shutdown whether all connections have ended.
const TICK_AT_CLOSING: Duration = Duration::from_millis(10);
/// The most connections with a dedicated thread. Beyond that, sharing a few threads is cheaper.
const MAX_DEDICATED_THREADS: usize = 32;
/// The most connections with quick calls that get a dedicated thread. The poller's thread serves the others.
const MAX_QUICK_THREADS: usize = 2;

/// Why a thread has stopped serving a connection.
pub(super) enum Served {
    /// The connection would block, and must be parked.
    Waits(Box<Connection>),
    /// The next step may take too long for the poller's thread.
    NeedsPool(Box<Connection>),
    Closed,
}

/// The parked connections, and the thread pool for the active ones.
pub(super) struct Poller {
    watcher: Arc<Watcher>,
    pool: Arc<Pool>,
    connections: Arc<ConnectionTable>,
    /// Counts the connections that have a dedicated thread: each of them holds a clone of this `Arc`.
    dedicated_threads: Arc<()>,
    /// Counts the connections with quick calls that have a dedicated thread: each holds a clone of this `Arc`.
    quick_threads: Arc<()>,
    /// Whether the server has stopped accepting connections.
    has_stopped_accepting: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    parked: Parked<Box<Connection>>,
    /// For each registered socket, the events that have occurred since its connection was last served.
    watched: HashMap<u64, Readiness>,
    /// The parked connections whose deferred replies the poller's thread must send.
    replied: Vec<u64>,
    /// The time at which the poller wakes without an event.
    sleeps_until: Option<Instant>,
}

impl Poller {
    /// The number of connections that wait without a thread.
    #[cfg(test)]
    pub(super) fn parked(&self) -> usize {
        self.state.lock().parked.ids().len()
    }

    /// Starts the poller's thread, which ends after [`Poller::end`].
    pub(super) fn start(connections: Arc<ConnectionTable>) -> io::Result<Arc<Self>> {
        let (watcher, events) = Watcher::new()?;
        let watcher = Arc::new(watcher);
        let poller = Arc::new(Self {
            watcher,
            pool: Arc::default(),
            connections,
            dedicated_threads: Arc::default(),
            quick_threads: Arc::default(),
            has_stopped_accepting: AtomicBool::new(false),
            state: Mutex::default(),
        });
        let own = Arc::clone(&poller);
        thread::Builder::new().name("http-poller".to_owned()).spawn(move || own.run(events))?;
        Ok(poller)
    }

    /// Whether the server is shutting down.
    pub(super) fn is_closing(&self) -> bool {
        self.connections.shutdown_signal().is_raised()
    }

    /// Wakes the poller's thread, so that it notices a shutdown.
    pub(super) fn wake(&self) {
        self.watcher.wake();
    }

    /// Ends the poller's thread as soon as no connection is left. Called after the last accept.
    pub(super) fn end(&self) {
        self.has_stopped_accepting.store(true, Ordering::SeqCst);
        self.wake();
    }

    /// Serves a connection in a thread of the pool until it has to wait.
    pub(super) fn serve(self: &Arc<Self>, connection: Box<Connection>) {
        if self.submit_to_pool(connection) {
            self.wake();
        }
    }

    /// The token of a dedicated thread for a connection, if its client is busy and such a thread is available.
    fn dedicated_thread(&self, connection: &Connection) -> Option<Arc<()>> {
        let (threads, limit) = match connection.expects_quick_call() {
            true => (&self.quick_threads, MAX_QUICK_THREADS),
            false => (&self.dedicated_threads, MAX_DEDICATED_THREADS),
        };
        (Arc::strong_count(threads) <= limit && connection.is_busy()).then(|| Arc::clone(threads))
    }

    /// Submits a connection to the thread pool. Returns `true` if the job was queued because all workers are busy. The
    /// poller must then check soon whether the pool has stalled.
    fn submit_to_pool(self: &Arc<Self>, mut connection: Box<Connection>) -> bool {
        let token = self.dedicated_thread(&connection);
        let has_own_thread = token.is_some();
        token.into_iter().for_each(|token| connection.dedicate(token));
        if has_own_thread && self.state.lock().watched.remove(&connection.id()).is_some() {
            self.watcher.deregister(connection.descriptor());
        }
        let poller = Arc::clone(self);
        let serve = Box::new(move || poller.serve_here(connection, false));
        if has_own_thread {
            self.pool.spawn_blocking(serve);
            return false;
        }
        self.pool.run(serve)
    }

    /// Serves a connection in the calling thread.
    fn serve_here(self: &Arc<Self>, connection: Box<Connection>, is_poller: bool) {
        let id = connection.id();
        // Unwind safe: a panic drops the connection, and all shared data is protected by locks.
        let served = panic::catch_unwind(AssertUnwindSafe(|| connection.serve(is_poller)));
        match served.inspect_err(|_| log::error!("http: a connection handler panicked; this is a bug")) {
            Ok(Served::Waits(connection)) => self.park(connection),
            Ok(Served::NeedsPool(connection)) => _ = self.submit_to_pool(connection),
            Ok(Served::Closed) | Err(_) => _ = self.state.lock().watched.remove(&id),
        }
    }

    /// Runs a job that may take a while or block.
    pub(super) fn spawn_blocking(&self, job: impl FnOnce() + Send + 'static) {
        self.pool.spawn_blocking(Box::new(job));
    }

    /// Runs a blocking operation in this pool thread, and lets another thread work meanwhile.
    pub(super) fn while_blocked<T>(&self, run: impl FnOnce() -> T) -> T {
        self.pool.while_blocked(run)
    }

    /// Parks a connection until an event, its deferred reply or its deadline.
    pub(super) fn park(self: &Arc<Self>, mut connection: Box<Connection>) {
        connection.rest();
        let reply_sender = Arc::clone(connection.reply_sender());
        // Hold the reply's lock until the connection is parked, so that no other thread completes the deferred reply in
        // between.
        let guard = connection.is_deferred().then(|| reply_sender.park());
        if matches!(guard, Some(None)) {
            return self.serve(connection);
        }
        let id = connection.id();
        let mut state = self.state.lock();
        if !state.watched.contains_key(&id) {
            if let Err(error) = self.watcher.watch(id, connection.descriptor()) {
                drop(state);
                log::warn!("http: closing a connection that cannot be polled: {error}");
                return;
            }
            state.watched.insert(id, Readiness::default());
        }
        if state.can_continue(&connection) {
            state.pass_readiness(&mut connection);
            drop((state, guard));
            return self.serve(connection);
        }
        let is_gone = guard.is_some() && state.watched.get(&id).is_some_and(|readiness| readiness.is_read_closed);
        let wakes = state.insert(connection);
        drop((state, guard));
        if wakes {
            self.wake();
        }
        if is_gone {
            reply_sender.client_is_gone();
        }
    }

    /// Resumes a parked connection whose deferred reply is complete. If at most a small reply is left to send, the poller's
    /// thread does that, and otherwise a pool thread.
    pub(super) fn resume(self: &Arc<Self>, id: u64, is_small: bool) {
        let mut state = self.state.lock();
        if is_small {
            state.replied.push(id);
            let is_asleep = state.sleeps_until.take().is_some();
            drop(state);
            if is_asleep {
                self.wake();
            }
        } else if let Some(connection) = state.take(id) {
            drop(state);
            self.serve(connection);
        }
    }

    /// Evicts the connection that [`Parked::eviction_candidate`] chooses, to make space for a new one. A connection in
    /// a long poll gives up its slot and replies early; any other connection is closed. Returns `false` if no
    /// connection can be evicted.
    pub(super) fn evict(&self, only: Option<IpAddr>) -> bool {
        let mut has_closed = false;
        loop {
            let mut state = self.state.lock();
            let Some(id) = state.parked.eviction_candidate(only) else { return has_closed };
            let Some(mut connection) = state.parked.remove(id) else { return has_closed };
            log::debug!("http: evicting the connection from {}", connection.peer());
            if connection.is_deferred() {
                let (leaves, reply_sender) = (connection.release_slot(), Arc::clone(connection.reply_sender()));
                state.insert(connection);
                drop(state);
                if leaves {
                    reply_sender.hurry();
                }
                return leaves;
            }
            state.watched.remove(&id);
            drop(state);
            has_closed = true;
            if connection.holds_slot() {
                return true;
            }
        }
    }

    /// Unparks the connection whose upload has been paused longest, so that the caller can refuse it.
    pub(super) fn take_paused_upload(&self) -> Option<Box<Connection>> {
        let mut state = self.state.lock();
        let id = state.parked.longest_paused_upload()?;
        state.take(id)
    }

    /// Recomputes the eviction rank of a connection, if it is parked.
    pub(super) fn update_rank(&self, id: u64) {
        let mut state = self.state.lock();
        if let Some(connection) = state.parked.remove(id) {
            state.insert(connection);
        }
    }

    fn run(self: Arc<Self>, mut events: Events) {
        let mut was_closing = false;
        loop {
            let timeout = self.timeout();
            let readiness = events.wait(timeout);
            self.state.lock().sleeps_until = None;
            match readiness {
                Ok(readiness) => readiness.for_each(|event| self.on_event(&event)),
                Err(error) => {
                    log::error!("http: cannot poll the connections: {error}");
                    thread::sleep(TICK_AT_CLOSING);
                }
            }
            self.send_replies();
            if self.is_closing() {
                if !was_closing {
                    self.recompute_deadlines();
                }
                was_closing = true;
                if self.has_stopped_accepting.load(Ordering::SeqCst) && self.connections.is_empty() {
                    return self.pool.end();
                }
            }
            self.resume_expired();
        }
    }

    /// How long the poller may sleep.
    fn timeout(self: &Arc<Self>) -> Option<Duration> {
        let is_behind = self.pool.grow_if_stalled();
        let mut state = self.state.lock();
        if !state.replied.is_empty() && !race!(ForgottenReply) {
            return Some(Duration::ZERO);
        }
        let now = Instant::now();
        let due = state.parked.next_due().map(|(due, _)| due);
        let tick = if is_behind {
            Some(now + TICK)
        } else if self.is_closing() {
            Some(now + TICK_AT_CLOSING)
        } else {
            None
        };
        let until = due.into_iter().chain(tick).min();
        // Without a deadline, store the latest possible time, so that any new deadline wakes the poller.
        state.sleeps_until = Some(until.unwrap_or_else(|| super::buffered::deadline(Duration::MAX)));
        until.map(|until| until.saturating_duration_since(now))
    }

    fn on_event(self: &Arc<Self>, event: &Event) {
        let mut state = self.state.lock();
        let Some(readiness) = state.watched.get_mut(&event.id) else { return };
        readiness.is_readable |= event.readiness.is_readable;
        readiness.is_writable |= event.readiness.is_writable;
        readiness.is_read_closed |= event.readiness.is_read_closed;
        let Some(connection) = state.parked.get(event.id) else { return };
        if connection.is_deferred() {
            // While a reply is deferred, only a disconnect is acted on. A pipelined request has to wait until the reply
            // is sent.
            let reply_sender = event.readiness.is_read_closed.then(|| Arc::clone(connection.reply_sender()));
            drop(state);
            if let Some(reply_sender) = reply_sender {
                reply_sender.client_is_gone();
            }
            return;
        }
        let connection = if state.can_continue(connection) { state.take(event.id) } else { None };
        drop(state);
        match connection {
            Some(it) if it.expects_quick_call() && self.dedicated_thread(&it).is_none() => self.serve_here(it, true),
            Some(connection) => _ = self.submit_to_pool(connection),
            None => {}
        }
    }

    fn send_replies(self: &Arc<Self>) {
        let replied = mem::take(&mut self.state.lock().replied);
        for id in replied {
            let connection = self.state.lock().take(id);
            connection.into_iter().for_each(|connection| self.serve_here(connection, true));
        }
    }

    /// Resumes the connections whose deadlines have passed.
    fn resume_expired(self: &Arc<Self>) {
        loop {
            let mut state = self.state.lock();
            let due = state.parked.next_due().filter(|(due, _)| *due <= Instant::now());
            let connection = due.and_then(|(_, id)| state.take(id));
            drop(state);
            let Some(connection) = connection else { return };
            self.submit_to_pool(connection);
        }
    }

    /// Recomputes the deadlines of all parked connections, because timeouts are shorter during a shutdown.
    fn recompute_deadlines(&self) {
        let mut state = self.state.lock();
        for id in state.parked.ids() {
            if let Some(connection) = state.parked.remove(id) {
                state.insert(connection);
            }
        }
    }
}

impl State {
    /// Whether a connection's socket is ready for its next read or write. Always `false` while the connection waits for
    /// a deferred reply.
    fn can_continue(&self, connection: &Connection) -> bool {
        let Some(readiness) = self.watched.get(&connection.id()) else { return false };
        let can_move = if connection.has_unsent() { readiness.is_writable } else { readiness.is_readable };
        can_move && !connection.is_deferred()
    }

    /// Passes the recorded events to a connection that is about to be served, and clears them. A half-close by the client
    /// stays recorded.
    fn pass_readiness(&mut self, connection: &mut Connection) {
        if let Some(readiness) = self.watched.get_mut(&connection.id()) {
            if readiness.is_readable && !race!(ForgottenEvent) {
                connection.set_readable();
            }
            let is_read_closed = readiness.is_read_closed;
            *readiness = Readiness { is_readable: is_read_closed, is_writable: false, is_read_closed };
        }
    }

    /// Parks a connection. Returns whether the poller must be woken, because it would sleep past the connection's
    /// deadline.
    ///
    /// A concurrent shutdown cannot be missed: either the deadline computed here is already the shorter one, or
    /// [`Poller::recompute_deadlines`] runs later and finds the connection.
    fn insert(&mut self, connection: Box<Connection>) -> bool {
        let park_info = connection.park_info();
        self.parked.insert(connection.id(), connection, park_info);
        self.sleeps_until.is_some_and(|until| park_info.due < until)
    }

    /// Unparks a connection.
    fn take(&mut self, id: u64) -> Option<Box<Connection>> {
        let mut connection = self.parked.remove(id)?;
        self.pass_readiness(&mut connection);
        Some(connection)
    }
}
