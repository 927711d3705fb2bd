//! Hedged requests: if a node is slow, the client also calls another node and uses the first response (Dean and
//! Barroso, "The Tail at Scale", 2013).

use std::collections::{BTreeMap, VecDeque};
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::thread;
use std::time::{Duration, Instant};

use serde::de::{DeserializeOwned, IgnoredAny};
use synod_base::{debug, info};

use crate::failover::PAUSE;
use crate::node::{CallError, Client, UNIX};

/// How long a node may take before the next one is also called.
pub(crate) const DELAY: Duration = Duration::from_millis(200);

/// A cheap linearizable read that every user may make. Only a node that reaches a majority can serve it.
pub(crate) const PROBE: &str = "cluster.members";

/// The first successful response to a hedged read.
pub struct First<T> {
    pub address: String,
    pub client: Client,
    pub response: T,
    pub round_trip: Duration,
}

/// Calls a method without parameters at these addresses until one succeeds. The error has the failure of each address.
///
/// A single address may be a load balancer's, so a refused connection there is retried for `patience`.
pub fn first<T: DeserializeOwned + Send + 'static>(
    addresses: &[String],
    connect: impl Fn(&str) -> Client,
    method: &'static str,
    patience: Duration,
) -> Result<First<T>, Vec<(String, CallError)>> {
    let (clients, began): (Vec<Client>, _) = (addresses.iter().map(|it| connect(it)).collect(), Instant::now());
    let may_be_balanced = matches!(addresses, [address] if !address.starts_with(UNIX));
    loop {
        let (mut calls, mut failures) = (Hedged::new(clients.clone(), method, DELAY), BTreeMap::new());
        let found = calls
            .find_map(|(index, response)| Some((index, response.map_err(|error| failures.insert(index, error)).ok()?)));
        if let Some((index, response)) = found {
            failures.iter().for_each(|(index, error)| info!("skipping {}: {error}", addresses[*index]));
            let (address, client) = (addresses[index].clone(), clients[index].clone());
            return Ok(First { address, client, response, round_trip: calls.sent_at[index].elapsed() });
        }
        if !(may_be_balanced && failures.values().all(CallError::is_refused) && began.elapsed() < patience) {
            return Err(failures.into_iter().map(|(index, error)| (addresses[index].clone(), error)).collect());
        }
        debug!("{} refused the connection; retrying", addresses.join(", "));
        thread::sleep(PAUSE);
    }
}

/// The index of a node, and its response.
type Response<T> = (usize, Result<T, CallError>);

/// The responses of several nodes to a read without parameters, in arrival order. Another node is called on each
/// `next`, and after each delay without a response.
struct Hedged<T> {
    method: &'static str,
    delay: Duration,
    uncalled: VecDeque<(usize, Client)>,
    /// When each node was called.
    sent_at: Vec<Instant>,
    pending: usize,
    sender: Sender<Response<T>>,
    responses: Receiver<Response<T>>,
}

impl<T> Hedged<T> {
    fn new(nodes: impl IntoIterator<Item = Client>, method: &'static str, delay: Duration) -> Self {
        let (sender, responses) = channel();
        Self {
            method,
            delay,
            uncalled: nodes.into_iter().enumerate().collect(),
            sent_at: Vec::new(),
            pending: 0,
            sender,
            responses,
        }
    }
}

impl<T: DeserializeOwned + Send + 'static> Iterator for Hedged<T> {
    type Item = Response<T>;

    fn next(&mut self) -> Option<Response<T>> {
        while self.pending > 0 || !self.uncalled.is_empty() {
            if let Some((index, client)) = self.uncalled.pop_front() {
                self.sent_at.push(Instant::now());
                let (sender, method) = (self.sender.clone(), self.method);
                match thread::Builder::new().spawn(move || _ = sender.send((index, client.call(method, &())))) {
                    Ok(_) => self.pending += 1,
                    Err(error) => return Some((index, Err(CallError::Unreachable(error.into())))),
                }
            }
            if let Ok(response) = self.responses.recv_timeout(self.delay) {
                self.pending -= 1;
                return Some(response);
            }
        }
        None
    }
}

/// Detects whether the node that serves a pending call is hung or partitioned.
///
/// The watchdog sends a hedged [`PROBE`] instead of repeating the call itself. So a call is never repeated merely
/// because it is slow, as with a long poll, a large write or an overloaded cluster.
pub(crate) struct Watchdog {
    /// The node serving the call, followed by the others.
    nodes: Vec<Client>,
    delay: Duration,
    next_probe: Instant,
    verdict: Option<Receiver<usize>>,
}

impl Watchdog {
    pub(crate) fn new(nodes: Vec<Client>, delay: Duration) -> Self {
        Self { nodes, delay, next_probe: Instant::now() + delay, verdict: None }
    }

    /// The index of a node that serves reads, once the current node is found unresponsive. Does not block.
    pub(crate) fn better_node(&mut self) -> Option<usize> {
        match self.verdict.as_ref().map(Receiver::try_recv) {
            Some(Ok(index)) => return Some(index),
            Some(Err(TryRecvError::Disconnected)) => {
                (self.verdict, self.next_probe) = (None, Instant::now() + self.delay)
            }
            None if self.nodes.len() > 1 && Instant::now() >= self.next_probe => {
                let ((sender, verdict), probes) = (channel(), Hedged::new(self.nodes.clone(), PROBE, self.delay / 2));
                let lead = self.delay * 2;
                _ = thread::Builder::new().spawn(move || faster_node(probes, lead).map(|index| sender.send(index)));
                self.verdict = Some(verdict);
            }
            _ => {}
        }
        None
    }
}

/// The index of a node that responds at least `lead` before the current node (index 0). The margin is needed because
/// after an election all nodes respond at about the same time.
fn faster_node(mut probes: Hedged<IgnoredAny>, lead: Duration) -> Option<usize> {
    let (winner, _) =
        probes.find(|(index, response)| *index == 0 || response.is_ok()).filter(|(index, _)| *index > 0)?;
    thread::sleep(lead);
    probes.responses.try_iter().all(|(index, _)| index > 0).then_some(winner)
}
