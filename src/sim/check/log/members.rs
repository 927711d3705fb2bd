//! Simulated administrators, and the checks of their responses. They add, remove or replace members one at a time, add
//! learners and transfer leadership, by calls at any node.
//!
//! They use a random stream of their own, so that they do not change the other clients of a seed.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::ask::Ask;
use synod_protocol::log::members::Change;
use synod_protocol::quorum::Members;
use synod_protocol::service::reply::Reply;
use synod_protocol::strong::Failure;
use synod_protocol::types::{NodeId, RequestId};

use super::ledger::Ledger;
use super::rule;
use crate::check::{Call, NodeIdentity, Verdict, ensure};
use crate::report::Tally;

/// Their request numbers begin here; those of the services' clients are lower.
const FIRST_REQUEST: u64 = 1 << 40;
/// The most changes requested at the same time.
const MOST_OPEN: usize = 2;

/// All administrators.
#[derive(Debug, Clone)]
pub(super) struct Changes {
    rng: Pcg64Mcg,
    /// All nodes that may be members.
    ids: Vec<NodeId>,
    /// In how many of a thousand ticks an administrator makes a call.
    call_rate: u32,
    ticks: u64,
    next_request: u64,
    /// The running calls: the change, the one to request after it, and the deadline.
    open: BTreeMap<RequestId, (Change, Option<Change>, u64)>,
    /// The second half of a replacement.
    then: Option<Change>,
    /// Every change ever requested: the node, and whether it was to be added.
    asked: BTreeSet<(NodeId, bool)>,
    /// The nodes that were ever to become learners.
    taught: BTreeSet<NodeId>,
    /// Nodes that have lost their disk, and perhaps part of their log.
    lost: BTreeSet<NodeId>,
    pub(super) tally: Tally,
}

/// The node of a change, and whether the change adds it.
const fn about(change: &Change) -> (NodeId, bool) {
    match change {
        Change::Add { node, .. } | Change::Learn { node, .. } => (*node, true),
        Change::Remove { node } => (*node, false),
    }
}

fn add(node: NodeId) -> Change {
    Change::Add { node, address: "".into() }
}

impl Changes {
    pub(super) fn new(ids: Vec<NodeId>, mut rng: Pcg64Mcg) -> Self {
        Self {
            call_rate: rng.random_range(10..=150),
            rng,
            ids,
            ticks: 0,
            next_request: FIRST_REQUEST,
            open: BTreeMap::new(),
            then: None,
            asked: BTreeSet::new(),
            taught: BTreeSet::new(),
            lost: BTreeSet::new(),
            tally: Tally::default(),
        }
    }

    /// The call that an administrator makes in this tick, if any; `members` are the present ones.
    pub(super) fn next_call(&mut self, members: &Members) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        let now = self.ticks;
        self.open.retain(|_, (_, _, until)| *until > now);
        if self.open.len() >= MOST_OPEN || !self.rng.random_ratio(self.call_rate, 1000) {
            return None;
        }
        let asked = self.pick();
        if self.rng.random_range(0..4) == 0 {
            return Some((asked, Call::Transfer(self.pick())));
        }
        let (change, then) = match self.then.take() {
            Some(change) => (change, None),
            None => self.draw(members),
        };
        let deadline_ticks = self.rng.random_range(50..=600);
        self.next_request += 1;
        let request = RequestId(self.next_request);
        match &change {
            Change::Learn { node, .. } => _ = self.taught.insert(*node),
            Change::Add { .. } | Change::Remove { .. } => _ = self.asked.insert(about(&change)),
        }
        self.open.insert(request, (change.clone(), then, now + deadline_ticks + 40));
        self.tally.changes_asked += 1;
        Some((asked, Call::Ask { request, ask: Ask::Change(change), deadline_ticks }))
    }

    fn pick(&mut self) -> NodeId {
        self.ids[self.rng.random_range(0..self.ids.len())]
    }

    /// An addition, a removal, or a removal followed by an addition; mostly one that is possible.
    fn draw(&mut self, members: &Members) -> (Change, Option<Change>) {
        let any = self.pick();
        let inside: Vec<NodeId> = members.iter().collect();
        let outside: Vec<NodeId> = self.ids.iter().copied().filter(|node| !members.contains(*node)).collect();
        let senseless = self.rng.random_range(0..12) == 0;
        let mut of = |nodes: &[NodeId]| match nodes.len() {
            0 => any,
            _ if senseless => any,
            count => nodes[self.rng.random_range(0..count)],
        };
        let (leaves, joins) = (of(&inside), of(&outside));
        // A cluster of two needs both for a majority, and a cluster of one its only node.
        let small = inside.len() <= 2 || outside.is_empty() && inside.len() <= 3;
        match self.rng.random_range(0..10) {
            0..2 => (add(joins), None),
            // A learner, and mostly its promotion.
            2..4 => {
                let then = (!senseless).then(|| add(joins));
                (Change::Learn { node: joins, address: "".into() }, then)
            }
            4..7 if !small => (Change::Remove { node: leaves }, None),
            7..9 if !small => (Change::Remove { node: leaves }, Some(add(joins))),
            9 if self.rng.random_range(0..4) == 0 => (Change::Remove { node: leaves }, None),
            _ => (add(joins), None),
        }
    }

    /// Ends all changes, so that the healed nodes can go on with the present members.
    pub(super) fn healed(&mut self) {
        self.then = None;
    }

    pub(super) fn turned_away(&mut self, request: RequestId) {
        self.open.remove(&request);
    }

    pub(super) fn lost(&mut self, node: NodeId) {
        self.lost.insert(node);
    }

    /// A call gets its answer, perhaps one of an administrator.
    pub(super) fn replied(
        &mut self,
        who: NodeIdentity,
        request: RequestId,
        result: &Result<Reply, Failure>,
        ledger: Option<&Ledger>,
    ) -> Verdict {
        let Some((change, then, _)) = self.open.remove(&request) else { return Ok(()) };
        let Ok(reply) = result else { return Ok(()) };
        self.then = then;
        let learns = matches!(change, Change::Learn { .. });
        self.tally.changes += u64::from(!learns);
        self.tally.learners += u64::from(learns);
        let (node, added) = about(&change);
        let at = reply.position().map_or(0, |at| at.counter);
        let found = ledger.and_then(|ledger| ledger.membership_of(at)).filter(|_| !learns);
        let learned = ledger.and_then(|ledger| ledger.replay.learned.get(&at)).filter(|_| learns || !added);
        let is_so = found.is_some_and(|members| members.contains(node) == added) || learned == Some(&(node, added));
        ensure(is_so, rule::ANSWER, || {
            format!("{} responds to {change:?} with {reply:?}, but the log has {found:?}, {learned:?}", who.node)
        })?;
        let aware = added && matches!(reply, Reply::Members { .. });
        let has = ledger.is_some_and(|ledger| ledger.reached(node) >= at) || self.lost.contains(&node);
        ensure(!aware || has, rule::AWARE, || format!("{} responds to {change:?} with {reply:?}", who.node))
    }

    /// The leader's entry about a learner is chosen.
    pub(super) fn learned(&self, node: NodeId, learns: bool) -> Verdict {
        // One that becomes a member is no learner any more.
        let asked =
            if learns { self.taught.contains(&node) } else { self.asked.iter().any(|(asked, _)| *asked == node) };
        ensure(asked, rule::ONE_STEP, || format!("no administrator requested that {node} be a learner: {learns}"))
    }

    /// Other members are chosen.
    pub(super) fn chosen(&self, before: &Members, after: &Members) -> Verdict {
        let changed: Vec<(NodeId, bool)> = self
            .ids
            .iter()
            .filter(|node| before.contains(**node) != after.contains(**node))
            .map(|node| (*node, after.contains(*node)))
            .collect();
        let asked = changed.is_empty() || matches!(&changed[..], [change] if self.asked.contains(change));
        ensure(asked, rule::ONE_STEP, || format!("the membership changes from {before:?} to {after:?}"))
    }
}
