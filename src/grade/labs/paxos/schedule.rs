//! Schedules: sequences of client requests, message deliveries and faults.
//!
//! A step acts on a *broadcast*, not a single message: all calls of one phase and ballot from one server. It therefore
//! has the same meaning whether a proposer calls its peers sequentially or in parallel. A step that does not apply, such
//! as delivering an Accept that was never sent, is a no-op. So a correct server passes every subsequence of a schedule,
//! which shrinking relies on.

use std::fmt;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use synod_xmlrpc::Value;

use super::config::Paxos;

/// One in this many random schedules restarts a process, which takes as long as several schedules.
const RESTART_EVERY: u64 = 20;

/// The kinds of calls that the grader holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Prepare,
    Accept,
    Commit,
}

/// What happens to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Delivery {
    Delivered,
    Duplicated,
    ResponseLost,
    Lost,
}

/// The sender of a broadcast, and the delivery of its call to each other server.
#[derive(Clone, Debug)]
pub(super) struct Route {
    pub(super) from: usize,
    pub(super) deliveries: Vec<(usize, Delivery)>,
}

/// One step. Servers count from 1.
#[derive(Clone, Debug)]
pub(super) enum Step {
    /// A client calls a server that is idle.
    Propose(usize, Value),
    /// A client calls a server that may have a client already.
    Join(usize, Value),
    /// Routes the server's next broadcast if it has this phase; `None` matches any phase.
    Send(Option<Phase>, Route),
    /// Routes the server's Prepares until it sends Accept. Several Prepares may be needed, because the grader cannot
    /// know which server's first ballot is higher.
    Prepare(Route),
    /// Routes all broadcasts of the server until its client has a decision.
    Finish(Route),
    /// Delivers the server's first broadcast of this phase late. The broadcast may have been lost or already delivered.
    Late(usize, Phase),
    /// Kills the server, and starts it again in its directory.
    Restart(usize),
    /// The server is unreachable from now on.
    Down(usize),
    /// The server accepts connections from now on, but never responds.
    Silent(usize),
    /// Stops holding calls; every client must get a response, and a majority must decide.
    Release,
    /// Reads each server's decision, if it has one.
    Read,
    /// Stops holding calls; every server must eventually learn the chosen value.
    Learn,
    /// Calls the reset method of every server.
    Reset,
    /// Continues in a new instance.
    NextInstance,
    /// Ends all faults; then clients propose other values to each server, one at a time.
    Challenge,
}

impl Delivery {
    pub(super) const fn fails(self) -> bool {
        matches!(self, Self::Lost | Self::ResponseLost)
    }
}

impl Route {
    pub(super) fn delivery(&self, to: usize) -> Delivery {
        self.deliveries.iter().find(|(node, _)| *node == to).map_or(Delivery::Lost, |(_, delivery)| *delivery)
    }
}

impl Paxos {
    /// Applies `delivery` to the calls to the servers `to`; the others are lost.
    pub(super) fn route(&self, from: usize, to: &[usize], delivery: Delivery) -> Route {
        let deliveries = self
            .except(&[from])
            .into_iter()
            .map(|node| (node, if to.contains(&node) { delivery } else { Delivery::Lost }));
        Route { from, deliveries: deliveries.collect() }
    }

    /// All servers but these.
    pub(super) fn except(&self, nodes: &[usize]) -> Vec<usize> {
        (1..=self.count).filter(|node| !nodes.contains(node)).collect()
    }

    /// The server runs undisturbed to its decision.
    pub(super) fn finish(&self, node: usize) -> Step {
        Step::Finish(self.route(node, &self.except(&[]), Delivery::Delivered))
    }
}

impl Step {
    /// Whether the step needs a proxy on every link.
    pub(super) const fn needs_proxies(&self) -> bool {
        matches!(self, Self::Send(..) | Self::Prepare(_) | Self::Late(..) | Self::Silent(_))
    }

    /// Whether a server may see a call fail.
    pub(super) fn fails_calls(&self) -> bool {
        match self {
            Self::Send(_, route) | Self::Prepare(route) | Self::Finish(route) => {
                route.deliveries.iter().any(|(_, delivery)| delivery.fails())
            }
            _ => matches!(self, Self::Down(_) | Self::Silent(_)),
        }
    }

    /// The same step, with the deliveries that match `is_replaced` changed to [`Delivery::Delivered`].
    pub(super) fn delivering(mut self, is_replaced: fn(Delivery) -> bool) -> Self {
        if let Self::Send(_, route) | Self::Prepare(route) | Self::Finish(route) = &mut self {
            let replaced = route.deliveries.iter_mut().filter(|(_, delivery)| is_replaced(*delivery));
            replaced.for_each(|(_, delivery)| *delivery = Delivery::Delivered);
        }
        self
    }

    /// Renumbers the servers in this step cyclically, so that server N + 1 acts in place of server N.
    pub(super) fn rotate(&mut self, count: usize) {
        let next = |node: &mut usize| *node = *node % count + 1;
        match self {
            Self::Propose(node, _) | Self::Join(node, _) | Self::Late(node, _) => next(node),
            Self::Restart(node) | Self::Down(node) | Self::Silent(node) => next(node),
            Self::Send(_, route) | Self::Prepare(route) | Self::Finish(route) => {
                next(&mut route.from);
                route.deliveries.iter_mut().for_each(|(node, _)| next(node));
                route.deliveries.sort_by_key(|(node, _)| *node);
            }
            Self::Release | Self::Read | Self::Learn | Self::Reset | Self::NextInstance | Self::Challenge => {}
        }
    }
}

/// The schedule of a seed: two or three proposers take turns while calls are lost, duplicated and delayed.
pub(super) fn random(lab: &Paxos, seed: u64) -> Vec<Step> {
    use Delivery::{Delivered, Duplicated, Lost, ResponseLost};
    const DELIVERIES: [Delivery; 8] =
        [Delivered, Delivered, Delivered, Delivered, Duplicated, ResponseLost, Lost, Lost];
    let mut rng = Pcg64Mcg::seed_from_u64(seed);
    let mut proposers = lab.except(&[]);
    proposers.shuffle(&mut rng);
    proposers.truncate(rng.random_range(2..=3));
    let (mut steps, mut started) = (Vec::new(), 0);
    for turn in 0..rng.random_range(4..=7) {
        if turn == 3 && seed.is_multiple_of(RESTART_EVERY) {
            steps.push(Step::Restart(rng.random_range(1..=lab.count)));
        }
        let client = rng.random_range(0..proposers.len()).min(started);
        let from = proposers[client];
        if client == started {
            steps.push(Step::Propose(from, lab.dialect.value(client)));
            started += 1;
        } else if rng.random_ratio(1, 5) {
            steps.push(Step::Late(from, [Phase::Prepare, Phase::Accept, Phase::Commit][rng.random_range(0..3)]));
        }
        let deliveries =
            lab.except(&[from]).into_iter().map(|to| (to, DELIVERIES[rng.random_range(0..DELIVERIES.len())]));
        steps.push(Step::Send(None, Route { from, deliveries: deliveries.collect() }));
    }
    steps.extend(proposers[..started].iter().rev().map(|&node| lab.finish(node)));
    steps.push(Step::Read);
    steps
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = [
            (Delivery::Delivered, "delivered to", ""),
            (Delivery::Duplicated, "delivered twice to", ""),
            (Delivery::ResponseLost, "delivered to", ", but the response is lost"),
            (Delivery::Lost, "lost on the way to", ""),
        ];
        let parts = words.into_iter().filter_map(|(delivery, before, after)| {
            let nodes: Vec<_> =
                self.deliveries.iter().filter(|to| to.1 == delivery).map(|to| to.0.to_string()).collect();
            (!nodes.is_empty()).then(|| format!("{before} {}{after}", nodes.join(", ")))
        });
        f.write_str(&parts.collect::<Vec<_>>().join("; "))
    }
}
