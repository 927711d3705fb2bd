//! Simulated administrators. They add, remove or replace members one at a time, add
//! learners and transfer leadership, by calls at any node.
//!
//! They use a random stream of their own, so that they do not change the other clients of a seed.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::ask::ClientRequest;
use synod_protocol::log::members::Change;
use synod_protocol::quorum::Members;
use synod_protocol::service::reply::Reply;
use synod_protocol::strong::Failure;
use synod_protocol::types::{NodeId, RequestId};

use super::calls::ChangeKind;
use crate::check::Call;
use crate::report::Tally;

/// The first request number that administrators use. It is high enough not to collide with those of other clients.
const FIRST_REQUEST: u64 = 1 << 40;
/// The most changes requested at the same time.
const MAX_OPEN: usize = 2;

/// All administrators.
#[derive(Debug, Clone)]
pub(super) struct Changes {
    rng: Pcg64Mcg,
    /// All nodes that may be members.
    ids: Vec<NodeId>,
    /// Administrator calls per thousand ticks.
    call_rate: u32,
    ticks: u64,
    next_request: u64,
    /// For each running call: the requested change, an optional follow-up change, and the deadline.
    open: BTreeMap<RequestId, (Change, Option<Change>, u64)>,
    /// The addition that follows a removal, when a member is replaced.
    then: Option<Change>,
    pub(super) tally: Tally,
}

pub(super) const fn about(change: &Change) -> (NodeId, ChangeKind) {
    match change {
        Change::Add { node, .. } | Change::Update { node, .. } => (*node, ChangeKind::Add),
        Change::Learn { node, .. } => (*node, ChangeKind::Learn),
        Change::Remove { node } => (*node, ChangeKind::Remove),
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
            tally: Tally::default(),
        }
    }

    /// The call that an administrator makes in this tick, if any; `members` are the present ones.
    pub(super) fn next_call(&mut self, members: &Members) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        let now = self.ticks;
        self.open.retain(|_, (_, _, until)| *until > now);
        if self.open.len() >= MAX_OPEN || !self.rng.random_ratio(self.call_rate, 1000) {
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
        self.open.insert(request, (change.clone(), then, now + deadline_ticks + 40));
        self.tally.changes_asked += 1;
        Some((asked, Call::Ask { request, ask: ClientRequest::Change(change), deadline_ticks }))
    }

    fn pick(&mut self) -> NodeId {
        self.ids[self.rng.random_range(0..self.ids.len())]
    }

    /// Draws a random addition, removal, or removal followed by an addition. The change is usually valid for the
    /// current members.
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
        // Seldom shrink a small cluster: with one or two members, a single failure stops all progress.
        let small = inside.len() <= 2 || outside.is_empty() && inside.len() <= 3;
        match self.rng.random_range(0..10) {
            0..2 => (add(joins), None),
            // Add a learner, and usually promote it afterwards.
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
    pub(super) fn on_heal(&mut self) {
        self.then = None;
    }

    pub(super) fn call_undeliverable(&mut self, request: RequestId) {
        self.open.remove(&request);
    }

    /// A call gets its response. Returns the change that it acknowledges, if any.
    pub(super) fn on_reply(
        &mut self,
        request: RequestId,
        result: &Result<Reply, Failure>,
    ) -> Option<(NodeId, ChangeKind)> {
        let (change, then, _) = self.open.remove(&request).filter(|_| result.is_ok())?;
        self.then = then;
        let learns = matches!(change, Change::Learn { .. });
        self.tally.changes += u64::from(!learns);
        self.tally.learners += u64::from(learns);
        Some(about(&change))
    }
}
