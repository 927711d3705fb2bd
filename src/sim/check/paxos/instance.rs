//! The checker's record of one instance: its ballots, and each node's promises and acceptances.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::durable::InstanceState;
use synod_protocol::paxos::fast_ballot::is_fast;
use synod_protocol::quorum::Members;
use synod_protocol::types::{Ballot, Instance, NodeId, Value};

use super::{FAST_BALLOT, Verdict, ensure, rule, shown};

/// The state of one instance in one generation.
#[derive(Debug, Clone, Default)]
pub(super) struct InstanceRecord {
    /// The values that clients proposed.
    pub(super) proposed: BTreeSet<Value>,
    /// The values whose proposals failed definitely.
    pub(super) refused: BTreeSet<Value>,
    pub(super) ballots: BTreeMap<Ballot, Run>,
    /// The values of the fast ballots.
    pub(super) offers: BTreeMap<(Ballot, Value), Acceptances>,
    pub(super) chosen: Option<Value>,
}

/// One node's promises and acceptances in one instance.
#[derive(Debug, Clone, Default)]
pub(super) struct Held {
    /// The highest promise that the node has sent.
    pub(super) reported: Option<Ballot>,
    /// The highest promise in its current boot.
    pub(super) promised: Option<Ballot>,
    /// The promise on its disk.
    pub(super) saved_promise: Option<Ballot>,
    pub(super) saved_acceptance: Option<(Ballot, Value)>,
    pub(super) saved_decision: bool,
    /// Whether the node has archived the chosen value since it last started. If so, its promises are no longer checked.
    pub(super) is_archived: bool,
    /// Whether the node has reported the chosen value to a client.
    pub(super) answered: bool,
}

/// The state of one ballot.
#[derive(Debug, Clone, Default)]
pub(super) struct Run {
    /// Whether the ballot's Prepare was sent.
    pub(super) is_sent: bool,
    /// The proposer's boot number when it last started this ballot.
    pub(super) started_in: Option<u64>,
    /// The promises that the proposer has received, each with the acceptor's last accepted proposal.
    pub(super) promises: BTreeMap<NodeId, Option<(Ballot, Value)>>,
    /// The ballot's value, set when the proposer emits its Accept.
    pub(super) value: Option<Value>,
    pub(super) acceptances: Acceptances,
}

/// The nodes that have durably accepted a proposal.
#[derive(Debug, Clone, Default)]
pub(super) struct Acceptances {
    pub(super) held: BTreeSet<NodeId>,
    /// Like `held`, but includes nodes that have since lost their acceptance. The proposer may have counted them before
    /// the loss.
    ever: BTreeSet<NodeId>,
}

impl Acceptances {
    /// Returns how many nodes hold the proposal now.
    fn add(&mut self, node: NodeId) -> usize {
        self.held.insert(node);
        self.ever.insert(node);
        self.held.len()
    }
}

impl Held {
    /// The node's promise must never decrease, nor be lower than one that it has sent.
    pub(super) fn step(&mut self, node: NodeId, instance: &Instance, state: &InstanceState) -> Verdict {
        self.is_archived = state.is_archived();
        ensure(self.is_archived || self.promised.max(self.reported) <= state.promised, rule::PROMISE_FALLS, || {
            let [had, has] = [self.promised.max(self.reported), state.promised].map(shown);
            format!("{instance}: {node} had promised {had}, but now its promise is {has}")
        })?;
        self.promised = state.promised;
        Ok(())
    }

    /// Checks that a node without any state for an instance has never promised in it.
    pub(super) fn check_absent(node: NodeId, held: Option<(&Instance, &mut Self)>) -> Verdict {
        held.map_or(Ok(()), |(instance, held)| held.step(node, instance, &InstanceState::default()))
    }
}

impl InstanceRecord {
    /// Invariant P2c: when the Accept is emitted, the owner must have promises from a majority, and the value must be
    /// that of the highest ballot accepted among them, or a client's if there is none. Further promises may arrive while
    /// the Accept waits for its batch.
    pub(super) fn accept(&mut self, node: NodeId, ballot: Ballot, value: &Value, majority: usize) -> Verdict {
        let run = self.ballots.entry(ballot).or_default();
        if run.value.as_ref() == Some(value) {
            return Ok(());
        }
        ensure(ballot.node == node, rule::ONE_OWNER, || format!("{node} sends Accept({ballot}, {value})"))?;
        // A single-node cluster may reuse a ballot whose acceptance a full disk refused, because no other node has seen
        // that ballot.
        let unheard = majority == 1 && run.acceptances.held.is_empty();
        ensure(run.value.is_none() || unheard, rule::ONE_VALUE, || {
            format!("ballot {ballot} carries {value}, but carried {} before", shown(run.value.as_ref()))
        })?;
        ensure(run.promises.len() >= majority, rule::MAJORITY, || {
            let from: Vec<String> = run.promises.keys().map(ToString::to_string).collect();
            format!("Accept({ballot}, {value}) is sent with promises only from {}", from.join(", "))
        })?;
        let rank = |reported: &Option<(Ballot, Value)>| reported.as_ref().map(|(ballot, _)| *ballot);
        let is_adopted = run.promises.values().any(|highest| {
            highest.as_ref().is_none_or(|(_, adopted)| adopted == value)
                && run.promises.values().filter(|other| rank(other) <= rank(highest)).count() >= majority
        });
        ensure(is_adopted, rule::ADOPT, || {
            let accepted = run.promises.values().flatten().map(|(ballot, value)| format!("{value} in {ballot}"));
            let accepted: Vec<String> = accepted.collect();
            format!("Accept({ballot}, {value}) is sent, but the promises report {}", accepted.join(", "))
        })?;
        ensure(self.proposed.contains(value), rule::PROPOSED, || {
            format!("no client proposed {value}, which {node} sends in {ballot}")
        })?;
        run.value = Some(value.clone());
        Ok(())
    }

    /// Records that a node proposes a value in a fast ballot.
    pub(super) fn offer(&mut self, node: NodeId, ballot: Ballot, value: &Value) -> Verdict {
        self.offers.entry((ballot, value.clone())).or_default();
        ensure(self.proposed.contains(value), rule::PROPOSED, || {
            format!("no client proposed {value}, which {node} offers")
        })
    }

    /// Marks a value that a node reports as chosen, if a quorum ever accepted it. Some of those acceptors may have
    /// since lost their state.
    pub(super) fn choose_from_report(&mut self, value: &Value, members: &Members) -> Verdict {
        let counted = |run: &Run| run.value.as_ref() == Some(value) && run.acceptances.ever.len() >= members.majority();
        let mut offers = self.offers.iter().filter(|((_, offered), _)| offered == value);
        if offers.any(|((ballot, _), offer)| is_fast_quorum(&offer.ever, *ballot, members))
            || self.ballots.values().any(counted)
        {
            ensure(!self.refused.contains(value), rule::ANSWER, || {
                format!("{value} is chosen, but its client got a definite failure")
            })?;
            self.chosen = Some(value.clone());
        }
        Ok(())
    }

    /// A node has durably accepted a proposal. With a quorum its value is chosen, and there must be only one chosen
    /// value.
    pub(super) fn accepted(&mut self, node: NodeId, ballot: Ballot, value: &Value, members: &Members) -> Verdict {
        let is_quorum = if is_fast(ballot) {
            let offer = self.offers.get_mut(&(ballot, value.clone()));
            ensure(offer.is_some(), rule::PROPOSED, || format!("{node} accepted {value}, which no node offered"))?;
            offer.is_some_and(|offer| {
                offer.add(node);
                is_fast_quorum(&offer.held, ballot, members)
            })
        } else {
            let run = self.ballots.entry(ballot).or_default();
            ensure(run.value.as_ref() == Some(value), rule::ONE_VALUE, || {
                format!("{node} accepted {value} in {ballot}, which carries {}", shown(run.value.as_ref()))
            })?;
            run.acceptances.add(node) >= members.majority()
        };
        if !is_quorum {
            return Ok(());
        }
        ensure(!self.refused.contains(value), rule::ANSWER, || {
            format!("{value} is chosen in {ballot}, but its client got a definite failure")
        })?;
        ensure(self.chosen.as_ref().is_none_or(|chosen| chosen == value), rule::ONE_CHOSEN, || {
            format!("{value} is chosen in {ballot}, but {} was chosen before", shown(self.chosen.as_ref()))
        })?;
        self.chosen = Some(value.clone());
        Ok(())
    }
}

/// There are two fast ballots. The lower one needs all members, and the higher one needs the majority with the highest
/// IDs.
fn is_fast_quorum(voters: &BTreeSet<NodeId>, ballot: Ballot, members: &Members) -> bool {
    let outside = if ballot == FAST_BALLOT { 0 } else { members.len() - members.majority() };
    members.iter().skip(outside).all(|node| voters.contains(&node))
}
