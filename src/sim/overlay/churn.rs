//! Nodes join and leave, one by one or many at once, while clients look up keys.

use rand::RngExt;
use rand::seq::SliceRandom;
use synod_protocol::overlay::Call;
use synod_protocol::overlay::chord::{Chord, PERIOD_TICKS, Phase};
use synod_protocol::types::{NodeId, RequestId};

use super::net::Outcome;
use super::run::{KEYS, Run, has_value, name};

/// The percentage of nodes that are replaced.
pub const PERCENT: u32 = 20;
/// The number of stabilisation rounds over which they are replaced, one after the other.
pub const ROUNDS: u64 = 30;
/// The number of lookups in each round, one after the other.
const LOOKUPS: u64 = 100;
/// The deadline for a call: a node's default.
const DEADLINE_TICKS: u64 = 500;
/// How many nodes a client tries in all, if one does not respond or reports that the key is unreachable.
pub const TRIES: u32 = 3;
/// In how many rounds the ring repairs itself after many nodes failed at once.
pub const MEND_ROUNDS: u64 = 10;

/// The results of lookups while nodes join and leave one after the other.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Churn {
    /// The number of nodes that crashed or left. The same number of nodes joined.
    pub gone: u32,
    /// Lookups.
    pub lookups: usize,
    /// How many lookups were retried at another node, because the first node did not respond or found no reachable
    /// owner.
    pub again: usize,
    /// Lookups that did not find an existing key.
    pub lost: usize,
    /// Keys without any copy at the end.
    pub without_copy: usize,
}

/// The availability of the keys after many nodes failed at once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MassFailure {
    /// Nodes that crashed.
    pub gone: u32,
    /// Keys that had been set.
    pub keys: usize,
    /// Keys that lost all copies.
    pub without_copy: usize,
    /// Keys found immediately afterwards.
    pub found_at_once: usize,
    /// Keys found after the ring had repaired itself.
    pub found_later: usize,
}

/// A client that looks a key up.
struct Client {
    key: u32,
    on: NodeId,
    request: RequestId,
    tries: u32,
}

/// The duration in ticks of the changes and the repair.
pub(super) const fn ticks() -> u64 {
    (ROUNDS + 2 * MEND_ROUNDS) * PERIOD_TICKS
}

impl Run<'_, Chord> {
    /// Replaces a fifth of the nodes while keys are looked up; half of them leave without notice.
    pub(super) fn churn(&mut self, nodes: u32) -> Churn {
        let mut churn = Churn::default();
        let (all, ticks) = (u64::from(nodes * PERCENT).div_ceil(100), ROUNDS * PERIOD_TICKS);
        let mut clients: Vec<Client> = Vec::new();
        let mut leaving: Vec<NodeId> = Vec::new();
        for tick in 1..=ticks {
            while u64::from(churn.gone) < all * tick / ticks {
                self.replace_one(churn.gone, &mut leaving);
                churn.gone += 1;
            }
            if churn.lookups as u64 * ticks < LOOKUPS * ROUNDS * tick {
                let key = self.rng.random_range(0..KEYS);
                clients.push(self.client(key));
                churn.lookups += 1;
            }
            self.ticks(1);
            self.handle_responses(&mut clients, &mut churn);
            // Nodes that have left are stopped.
            let net = &mut self.net;
            leaving.retain(|&node| {
                let stays = net.node(node).is_some_and(|node| *node.phase() != Phase::Left);
                if !stays {
                    net.crash(node);
                }
                stays
            });
        }
        clients.extend((0..KEYS).map(|key| self.client(key)));
        churn.lookups += KEYS as usize;
        while !clients.is_empty() {
            self.ticks(1);
            self.handle_responses(&mut clients, &mut churn);
        }
        churn.without_copy = self.count_lost_keys();
        churn
    }

    /// Removes one node, with or without handing over its keys, and adds another one.
    fn replace_one(&mut self, number: u32, leaving: &mut Vec<NodeId>) {
        let node = self.random_node();
        if number.is_multiple_of(2) {
            self.net.crash(node);
        } else {
            let request = self.net.name();
            self.net.step(node, |node, out| node.leave(request, DEADLINE_TICKS, out));
            leaving.push(node);
        }
        self.join();
    }

    fn client(&mut self, key: u32) -> Client {
        let on = self.random_node();
        let request = self.net.call(on, Call::Get { key: name(key) }, DEADLINE_TICKS);
        Client { key, on, request, tries: 1 }
    }

    /// Handles the responses to clients. If the node is gone or finds no reachable owner, the client tries another one.
    fn handle_responses(&mut self, clients: &mut Vec<Client>, churn: &mut Churn) {
        let mut waiting = Vec::with_capacity(clients.len());
        for client in clients.drain(..) {
            let outcome = self.net.take(client.request);
            let fails = match &outcome {
                Some(outcome) => outcome.is_err(),
                None => self.net.node(client.on).is_none(),
            };
            if fails && client.tries < TRIES {
                churn.again += 1;
                waiting.push(Client { tries: client.tries + 1, ..self.client(client.key) });
            } else if let Some(outcome) = outcome {
                churn.lost += usize::from(!has_value(&outcome));
            } else if fails {
                churn.lost += 1;
            } else {
                waiting.push(client);
            }
        }
        *clients = waiting;
    }

    /// Crashes a fifth of the nodes at once.
    pub(super) fn lose_at_once(&mut self, nodes: u32) -> MassFailure {
        let mut up = self.up_nodes();
        up.shuffle(&mut self.rng);
        let gone = (nodes * PERCENT).div_ceil(100);
        up.iter().take(gone as usize).for_each(|&node| self.net.crash(node));
        let without_copy = self.count_lost_keys();
        let found = |outcomes: Vec<Outcome>| outcomes.iter().filter(|outcome| has_value(outcome)).count();
        let since = self.net.now();
        let found_at_once = found(self.look_up_in_ring());
        self.ticks((since + MEND_ROUNDS * PERIOD_TICKS).saturating_sub(self.net.now()));
        let found_later = found(self.look_up_in_ring());
        MassFailure { gone, keys: KEYS as usize, without_copy, found_at_once, found_later }
    }

    fn count_lost_keys(&self) -> usize {
        let mut there = vec![false; KEYS as usize];
        for (_, node) in self.net.running() {
            for (key, _) in node.items().iter() {
                let number = key.as_str().strip_prefix("key ").and_then(|number| number.parse::<usize>().ok());
                if let Some(there) = number.and_then(|number| there.get_mut(number)) {
                    *there = true;
                }
            }
        }
        there.into_iter().filter(|there| !there).count()
    }
}
