//! A submission's servers with a proxy on every link.
//!
//! Intercepted calls and the responses to the grader's requests arrive in one queue. One thread, the [`Driver`], takes
//! them from it, so a case is sequential code.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::servers::{POLL, Servers, Stop, Stopwatch, Submission};
use crate::wire::message::{Request, Response};
use crate::wire::proxy::{Call, Handler, Proxy};
use crate::wire::transcript::{CLIENT, Transcript};

/// The socket timeout, which only frees the thread of an unanswered request. Verdicts use [`Cluster::now`] instead.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(600);

/// The longest stall of the driver thread that is harmless. A longer stall may have made a server's call time out.
const MAX_LAG: Duration = Duration::from_millis(500);

/// Runs a case on a cluster, and reacts to its events.
pub(crate) trait Driver: Sized {
    /// An intercepted call, as queued by the lab's interceptor.
    type Message: Send + 'static;

    fn cluster(&mut self) -> &mut Cluster<Self::Message>;

    fn handle(&mut self, event: Event<Self::Message>) -> Result<(), Stop>;

    /// Handles the next event, if one arrives within [`POLL`].
    fn poll(&mut self) -> Result<(), Stop> {
        self.cluster().next_event()?.map_or(Ok(()), |event| self.handle(event))
    }

    /// Handles events until `is_done`. Returns `false` if `limit` passes first, on the cluster's clock.
    fn wait(&mut self, limit: Duration, is_done: impl Fn(&Self) -> bool) -> Result<bool, Stop> {
        let deadline = self.cluster().now() + limit;
        while !is_done(self) {
            if self.cluster().now() >= deadline {
                return Ok(false);
            }
            self.poll()?;
        }
        Ok(true)
    }
}

/// A driver that ignores all events, for clusters that hold no calls.
impl<M: Send + 'static> Driver for Cluster<M> {
    type Message = M;

    fn cluster(&mut self) -> &mut Self {
        self
    }

    fn handle(&mut self, _: Event<M>) -> Result<(), Stop> {
        Ok(())
    }
}

pub(crate) enum Event<M> {
    /// The interceptor queued a call between servers.
    Intercepted(M),
    /// A request of the grader ended; see [`Cluster::take_response`].
    Completed(RequestId),
}

/// Identifies a request that the grader sent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RequestId(u64);

/// An [`Event`] queued for the driver's thread.
enum Queued<M> {
    Intercepted(M),
    Completed(RequestId, Option<Response>),
}

/// Servers are numbered from 1. `M` is the [`Driver::Message`].
pub(crate) struct Cluster<M> {
    pub(crate) servers: Servers,
    pub(crate) network: Arc<Network<M>>,
    /// Empty if the servers call each other directly.
    proxies: Vec<Proxy>,
    queue: Receiver<Queued<M>>,
    /// `None` for a request whose connection failed.
    responses: BTreeMap<RequestId, Option<Response>>,
    requests_sent: u64,
    stopwatch: Stopwatch,
    now: Duration,
    check_interval: Duration,
    last_check: Instant,
    last_poll: Option<Instant>,
    has_lagged: bool,
}

impl<M: Send + 'static> Cluster<M> {
    /// Creates `count` servers without starting them.
    ///
    /// `intercept` receives every call from one server to another. It runs on the thread of the caller's connection,
    /// so it may block. The processes are checked and the clock advances at most once per `check_interval`.
    pub(crate) fn new(
        submission: &Submission,
        count: usize,
        check_interval: Duration,
        intercept: impl Fn(&Network<M>, Call) + Send + Sync + 'static,
    ) -> Result<Self, Stop> {
        let mut servers = Servers::new(submission, count)?;
        let (sender, queue) = mpsc::channel();
        let addresses = (1..=count).map(|node| servers.address(node)).collect();
        let network =
            Arc::new(Network { addresses, down: Mutex::default(), queue: sender, transcript: Arc::default() });
        let shared = network.clone();
        let proxies = open_proxies(&mut servers, &(Arc::new(move |call| intercept(&shared, call)) as Handler))?;
        Ok(Self {
            servers,
            network,
            proxies,
            queue,
            responses: BTreeMap::new(),
            requests_sent: 0,
            stopwatch: Stopwatch::start(),
            now: Duration::ZERO,
            check_interval,
            last_check: Instant::now(),
            last_poll: None,
            has_lagged: false,
        })
    }

    /// The cluster's clock. It runs slowly while servers are busy, so that timeouts do not depend on the machine's load.
    pub(crate) const fn now(&self) -> Duration {
        self.now
    }

    /// Whether the grader itself has delayed messages. Clears the flag.
    pub(crate) fn take_lag(&mut self) -> bool {
        self.last_poll = None;
        std::mem::take(&mut self.has_lagged)
    }

    pub(crate) const fn has_proxies(&self) -> bool {
        !self.proxies.is_empty()
    }

    /// Sends a request to a server without waiting. [`Event::Completed`] follows.
    pub(crate) fn send(&mut self, node: usize, request: Request) -> Result<RequestId, Stop> {
        self.send_from(CLIENT, node, request)
    }

    /// Like [`Self::send`], but sends the request on behalf of the server `from`.
    pub(crate) fn send_from(&mut self, from: usize, node: usize, request: Request) -> Result<RequestId, Stop> {
        self.requests_sent += 1;
        let (id, network) = (RequestId(self.requests_sent), self.network.clone());
        let send = move || {
            let send = || request.send(network.addresses[node - 1], SOCKET_TIMEOUT);
            let response = network.transcript.record((from, node), &request, send);
            _ = network.queue.send(Queued::Completed(id, response));
        };
        thread::Builder::new().spawn(send).map_err(Stop::cannot("start a thread"))?;
        Ok(id)
    }

    /// Sends a request and waits for its response. Use this only if the interceptor forwards all calls.
    pub(crate) fn call(&mut self, node: usize, request: Request, limit: Duration) -> Result<Option<Response>, Stop> {
        let id = self.send(node, request)?;
        self.wait(limit, |cluster| cluster.is_completed(id))?;
        Ok(self.take_response(id))
    }

    /// Whether the request has ended, and its response was not taken yet.
    pub(crate) fn is_completed(&self, id: RequestId) -> bool {
        self.responses.contains_key(&id)
    }

    /// `None` if the request is still pending or its connection failed.
    pub(crate) fn take_response(&mut self, id: RequestId) -> Option<Response> {
        self.responses.remove(&id).flatten()
    }

    /// Sets whether the peers' new connections to a server are refused.
    pub(crate) fn set_refusing(&mut self, node: usize, is_refusing: bool) {
        // A bridge must never lead to a refusing proxy: it would accept a connection and then close it.
        if self.servers.submission().has_namespaces() {
            return self.servers.set_refusing(node, is_refusing);
        }
        self.proxies.iter().filter(|proxy| proxy.to == node).for_each(|proxy| proxy.listener.set_refusing(is_refusing));
    }

    /// Takes a server down or brings it back. With proxies its process keeps running: its peers cannot tell a closed
    /// proxy from a crash, and a proxy reopens faster than a process starts.
    pub(crate) fn set_down(&mut self, node: usize, is_down: bool) -> Result<(), Stop> {
        let mut down = self.network.down.lock();
        let has_changed = if is_down { down.insert(node) } else { down.remove(&node) };
        drop(down);
        match is_down {
            _ if self.has_proxies() => self.set_refusing(node, is_down),
            _ if !has_changed => {}
            true => self.servers.kill(node),
            false => self.servers.start(&[node])?,
        }
        Ok(())
    }

    /// Replaces all servers by new processes in new directories.
    pub(crate) fn recreate(&mut self) -> Result<(), Stop> {
        self.servers.wipe()?;
        self.queue.try_iter().for_each(drop);
        self.responses.clear();
        self.servers.start_all().map_err(|stop| stop.blaming("start"))
    }

    fn next_event(&mut self) -> Result<Option<Event<M>>, Stop> {
        let queued = self.queue.recv_timeout(POLL).ok();
        self.has_lagged |= self.last_poll.replace(Instant::now()).is_some_and(|last| last.elapsed() > MAX_LAG);
        if self.last_check.elapsed() >= self.check_interval {
            self.servers.check()?;
            (self.now, self.last_check) = (self.stopwatch.read(&self.servers), Instant::now());
        }
        Ok(queued.map(|queued| match queued {
            Queued::Intercepted(message) => Event::Intercepted(message),
            Queued::Completed(id, response) => {
                self.responses.insert(id, response);
                Event::Completed(id)
            }
        }))
    }
}

/// The part of a cluster that the proxies' threads share with the driver.
pub(crate) struct Network<M> {
    addresses: Vec<SocketAddr>,
    down: Mutex<BTreeSet<usize>>,
    queue: Sender<Queued<M>>,
    pub(crate) transcript: Arc<Transcript>,
}

impl<M> Network<M> {
    /// Hands a message to the driver as [`Event::Intercepted`].
    pub(crate) fn enqueue(&self, message: M) {
        _ = self.queue.send(Queued::Intercepted(message));
    }

    /// Delivers a call and its response in the background, unobserved by the driver.
    pub(crate) fn forward(&self, call: Call) {
        let (address, transcript) = (self.addresses[call.to - 1], self.transcript.clone());
        _ = thread::Builder::new().spawn(move || {
            let send = || call.request.send(address, SOCKET_TIMEOUT);
            if let Some(response) = transcript.record((call.from, call.to), &call.request, send) {
                call.respond(response);
            }
        });
    }

    /// False after [`Cluster::set_down`]. The interceptor must then drop the server's calls, in both directions.
    pub(crate) fn is_up(&self, node: usize) -> bool {
        !self.down.lock().contains(&node)
    }
}

/// Opens a proxy on every directed link, if the submission allows it. A server's calls to itself stay direct.
fn open_proxies(servers: &mut Servers, handler: &Handler) -> Result<Vec<Proxy>, Stop> {
    let (nodes, mut proxies) = (servers.nodes(), Vec::new());
    if servers.submission().why_no_proxies().is_some() {
        return Ok(proxies);
    }
    for &from in &nodes {
        for &to in nodes.iter().filter(|&&to| to != from) {
            let settings = servers.submission().settings();
            let address = settings.proxy_address(from, to);
            let proxy = Proxy::open(from, to, address, settings.transport(), handler.clone()).map_err(|error| {
                Stop::Setup(format!(
                    "cannot listen on {address} for the proxy from server {from} to server {to}: {error}"
                ))
            })?;
            servers.route(from, to, proxy.address);
            proxies.push(proxy);
        }
    }
    Ok(proxies)
}
