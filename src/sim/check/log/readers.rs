//! Clients that make bounded-staleness reads and check the bound.
//!
//! They use a random stream of their own, so that they do not change the other clients of a seed.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::ask::ClientRequest;
use synod_protocol::types::{NodeId, RequestId};

use super::rule;
use crate::check::{Call, NodeIdentity, Verdict, ensure};

/// The readers' first request number.
const FIRST_REQUEST: u64 = 1 << 41;
/// A tick, in milliseconds.
const TICK_MS: u64 = 10;
/// Reads per thousand ticks.
const CALL_RATE: u32 = 150;

/// All readers.
#[derive(Debug, Clone)]
pub(super) struct Readers {
    rng: Pcg64Mcg,
    ids: Vec<NodeId>,
    ticks: u64,
    next_request: u64,
    /// The staleness bound and the start of each running read, in ticks.
    open: BTreeMap<RequestId, (u64, u64)>,
    /// For each generation, the slots acknowledged to clients, as (tick, slot) pairs in ascending order.
    acknowledged: BTreeMap<u64, Vec<(u64, u64)>>,
    pub(super) answered: u64,
}

impl Readers {
    pub(super) fn new(ids: Vec<NodeId>, rng: Pcg64Mcg) -> Self {
        let (open, acknowledged) = (BTreeMap::new(), BTreeMap::new());
        Self { rng, ids, ticks: 0, next_request: FIRST_REQUEST, open, acknowledged, answered: 0 }
    }

    /// The read that a client begins in this tick, if any.
    pub(super) fn next_call(&mut self) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        if !self.rng.random_ratio(CALL_RATE, 1000) {
            return None;
        }
        let node = self.ids[self.rng.random_range(0..self.ids.len())];
        let most_ticks = self.rng.random_range(0..=60);
        self.next_request += 1;
        let request = RequestId(self.next_request);
        self.open.insert(request, (most_ticks, self.ticks));
        let deadline_ticks = self.rng.random_range(10..=200);
        Some((node, Call::Ask { request, ask: ClientRequest::ReadWithin(most_ticks * TICK_MS), deadline_ticks }))
    }

    /// A client has learned that this slot is applied.
    pub(super) fn acknowledged(&mut self, generation: u64, slot: u64) {
        let known = self.acknowledged.entry(generation).or_default();
        if known.last().is_none_or(|(_, last)| *last < slot) {
            known.push((self.ticks, slot));
        }
    }

    /// Checks that a read served from the state at slot `applied` meets its staleness bound.
    pub(super) fn on_readable(&mut self, who: NodeIdentity, request: RequestId, applied: u64) -> Verdict {
        let Some((most_ticks, begun)) = self.open.remove(&request) else { return Ok(()) };
        self.answered += 1;
        let Some(known) = self.acknowledged.get(&who.generation) else { return Ok(()) };
        // A write that was acknowledged in the tick in which the read began may be newer than the read.
        let old = known.partition_point(|(since, _)| since + most_ticks < begun);
        let floor = old.checked_sub(1).map_or(0, |at| known[at].1);
        ensure(applied >= floor, rule::TOO_OLD, || {
            format!(
                "{} reads at index {applied} with a staleness bound of {most_ticks} ticks, but {floor} was \
                     acknowledged before that",
                who.node
            )
        })
    }
}
