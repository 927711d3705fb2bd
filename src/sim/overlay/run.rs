//! A network under measurement: its clients call many nodes at once, and look up numbered keys.

use std::collections::BTreeSet;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_pcg::Pcg64Mcg;
use synod_protocol::overlay::chord::{Chord, Phase};
use synod_protocol::overlay::{Call, Key};
use synod_protocol::types::{NodeId, RequestId};

use super::net::{Member, Net, Outcome, id};

/// The number of keys in the ring.
pub(super) const KEYS: u32 = 2000;
/// The deadline for a call.
const DEADLINE_TICKS: u64 = 1000;
/// How many nodes a joining node knows.
pub(super) const CONTACTS: usize = 3;

/// A network under measurement.
#[derive(Clone)]
pub(super) struct Run<'a, P> {
    pub(super) net: Net<P>,
    pub(super) rng: Pcg64Mcg,
    pub(super) progress: &'a (dyn Fn(u64) + Sync),
}

impl<P: Member> Run<'_, P> {
    pub(super) fn ticks(&mut self, ticks: u64) {
        let before = self.net.work;
        (0..ticks).for_each(|_| self.net.tick());
        (self.progress)(self.net.work - before);
    }

    pub(super) fn up_nodes(&self) -> Vec<NodeId> {
        self.net.running().map(|(id, _)| id).collect()
    }

    /// Sends all these calls at once, to random running nodes; returns the outcomes in the same order.
    pub(super) fn all(&mut self, calls: impl IntoIterator<Item = Call>, up: &[NodeId]) -> Vec<Outcome> {
        let mut requests: Vec<RequestId> = Vec::new();
        for call in calls {
            if let Some(&on) = up.choose(&mut self.rng) {
                requests.push(self.net.call(on, call, DEADLINE_TICKS));
            }
        }
        let mut outcomes: Vec<Option<Outcome>> = vec![None; requests.len()];
        while outcomes.iter().any(Option::is_none) {
            for (request, outcome) in requests.iter().zip(&mut outcomes) {
                if outcome.is_none() {
                    *outcome = self.net.take(*request);
                }
            }
            self.ticks(1);
        }
        outcomes.into_iter().flatten().collect()
    }

    /// Looks up these keys from random nodes.
    pub(super) fn look_up(&mut self, keys: impl IntoIterator<Item = u32>) -> Vec<Outcome> {
        let up = self.up_nodes();
        let calls: Vec<Call> = keys.into_iter().map(|key| Call::Get { key: name(key) }).collect();
        self.all(calls, &up)
    }
}

impl Run<'_, Chord> {
    /// A random node of the ring.
    pub(super) fn random_node(&mut self) -> NodeId {
        loop {
            let node = id(self.rng.random_range(1..=self.net.places()));
            if self.is_joined(node) {
                return node;
            }
        }
    }

    fn is_joined(&self, node: NodeId) -> bool {
        self.net.node(node).is_some_and(|node| *node.phase() == Phase::Joined)
    }

    /// The nodes that are part of the ring.
    pub(super) fn joined(&self) -> Vec<NodeId> {
        self.net.running().filter(|(_, node)| *node.phase() == Phase::Joined).map(|(id, _)| id).collect()
    }

    /// Looks up all keys from random nodes of the ring.
    pub(super) fn look_up_in_ring(&mut self) -> Vec<Outcome> {
        let joined = self.joined();
        let calls: Vec<Call> = (0..KEYS).map(|key| Call::Get { key: name(key) }).collect();
        self.all(calls, &joined)
    }

    /// Adds a node that knows some nodes of the ring.
    pub(super) fn join(&mut self) -> NodeId {
        let contacts: BTreeSet<NodeId> = (0..CONTACTS).map(|_| self.random_node()).collect();
        self.net.add(contacts.into_iter().collect())
    }
}

pub(super) fn name(number: u32) -> Key {
    // The key is far below the length limit, so this cannot fail.
    Key::new(&format!("key {number}")).unwrap_or_else(|| unreachable!("a short string is a valid key"))
}

pub(super) fn has_value(outcome: &Outcome) -> bool {
    outcome.as_ref().is_ok_and(|answer| answer.value.is_some())
}
