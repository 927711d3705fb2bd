//! Hedged requests: if a node is slow, the client also calls another node and uses the first response (Dean and
//! Barroso, "The Tail at Scale", 2013).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use log::{debug, info};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::endpoints::{Endpoints, Node};
use crate::failover::PAUSE;
use crate::monitored;
use crate::node::{CallError, Client, UNIX};

/// How long a node may take before the next one is also called.
pub(crate) const DELAY: Duration = Duration::from_millis(200);
/// The interval between checks of a healthy node during a long poll.
const MAX_PAUSE: Duration = Duration::from_millis(500);

/// The first successful response to a hedged read.
pub struct First<T> {
    pub address: String,
    pub client: Client,
    pub response: T,
    pub round_trip: Duration,
}

/// Calls a method at these addresses until one succeeds, for at most `limit`. The error has the
/// failure of each address.
///
/// A single address may be a load balancer or a published port, so a refused or reset connection there is retried for
/// `patience`.
pub fn first<T: DeserializeOwned + Send + 'static>(
    addresses: &[String],
    connect: impl Fn(&str) -> Client,
    (method, params): (&'static str, impl Serialize + Clone + Send + 'static),
    patience: Duration,
    limit: Duration,
) -> Result<First<T>, Vec<(String, CallError)>> {
    let (clients, began): (Vec<Client>, _) = (addresses.iter().map(|it| connect(it)).collect(), Instant::now());
    let may_be_balanced = matches!(addresses, [address] if !address.starts_with(UNIX));
    let ((sender, responses), mut failures, mut next) = (channel(), BTreeMap::new(), 0);
    while failures.len() < clients.len() && began.elapsed() < limit {
        if let Some(client) = clients.get(next).cloned() {
            let (sender, params, sent_at) = (sender.clone(), params.clone(), Instant::now());
            let call = move || _ = sender.send((next, client.call::<_, T>(method, &params), sent_at.elapsed()));
            if let Err(error) = thread::Builder::new().spawn(call) {
                failures.insert(next, CallError::Unreachable(error.into()));
            }
            next += 1;
        }
        match responses.recv_timeout(DELAY.min(limit.saturating_sub(began.elapsed()))) {
            Ok((index, Ok(response), round_trip)) => {
                failures.iter().for_each(|(index, error)| info!("skipping {}: {error}", addresses[*index]));
                return Ok(First {
                    address: addresses[index].clone(),
                    client: clients[index].clone(),
                    response,
                    round_trip,
                });
            }
            Ok((_, Err(error), _))
                if may_be_balanced && error.is_turned_away() && began.elapsed() + 2 * PAUSE < patience =>
            {
                debug!("{} refused the connection; retrying", addresses[0]);
                thread::sleep(PAUSE);
                next = 0;
            }
            Ok((index, Err(error), _)) => _ = failures.insert(index, error),
            Err(_) => {}
        }
    }
    let errors = (0..).map(|index| failures.remove(&index).unwrap_or_else(monitored::timeout));
    Err(addresses.iter().cloned().zip(errors).collect())
}

/// Detects whether the node that serves a pending call is hung, partitioned or removed.
///
/// The watchdog hedges a probe instead of the call itself. So a call is never repeated merely because it is slow, as with
/// a long poll, a large write or an overloaded cluster.
pub(crate) struct Watchdog<'a> {
    endpoints: &'a Arc<Endpoints>,
    node: &'a Node,
    delay: Duration,
    began: Instant,
    /// When another node first served a probe while this one did not.
    overtaken_at: Option<Instant>,
}

impl<'a> Watchdog<'a> {
    pub(crate) fn new(endpoints: &'a Arc<Endpoints>, node: &'a Node, delay: Duration) -> Self {
        Self { endpoints, node, delay, began: Instant::now(), overtaken_at: None }
    }

    /// How long the watchdog has nothing to do.
    pub(crate) fn pause(&self) -> Duration {
        let waited = self.began.elapsed();
        match self.delay.checked_sub(waited) {
            Some(until_first_probe) => until_first_probe,
            None if self.node.unserved_since().is_some() => Duration::ZERO,
            None => (waited / 3).max(self.delay).min(MAX_PAUSE),
        }
    }

    /// A node that serves probes while the current one does not. It must lead by a margin, because after an election all
    /// nodes respond at about the same time. Does not block.
    pub(crate) fn better_node(&mut self) -> Option<Arc<Node>> {
        if self.began.elapsed() < self.delay || self.endpoints.all().len() < 2 {
            return None;
        }
        self.endpoints.check(self.node, self.delay);
        let since = self.node.unserved_since()?.max(self.began);
        let (other, served_at) = self.endpoints.healthier_than(self.node).filter(|(_, at)| *at > since)?;
        let overtaken_at = *self.overtaken_at.insert(self.overtaken_at.filter(|at| *at > since).unwrap_or(served_at));
        (overtaken_at.elapsed() >= 2 * self.delay).then_some(other)
    }
}
