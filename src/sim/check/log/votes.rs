//! Compares the votes that a node counts with the messages that it has received.
//!
//! A miscounted vote loses data only if several more faults follow. Checking the count itself finds it much sooner.

use std::collections::BTreeMap;

use synod_protocol::host::Host;
use synod_protocol::log::{self, LogSummary};
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::Part;
use synod_protocol::types::{Ballot, NodeId};
use synod_protocol::{Message, recovery};

use super::rule;
use crate::check::view::replicated;
use crate::check::{Verdict, ensure};

/// The sender's incarnation, and its log if the promise is a vote.
type Promise = (u64, Option<LogSummary>);

/// The votes that have reached one process.
#[derive(Debug, Clone, Default)]
pub(crate) struct Votes {
    promises: BTreeMap<(Ballot, NodeId), Vec<Promise>>,
    /// The highest accepted length, by epoch and sender.
    acceptances: BTreeMap<(Ballot, NodeId), u64>,
    /// For each peer, the newest incarnation from which a recovery response with its log has arrived.
    recovery_responses: BTreeMap<NodeId, u64>,
}

impl Votes {
    pub(crate) fn receive(&mut self, from: NodeId, incarnation: u64, message: &Message) {
        let raise = |highest: &mut u64, value| *highest = u64::max(*highest, value);
        match message {
            Message::Log(log::Message::Promise { epoch, holds, votes, .. }) => {
                self.promises.entry((*epoch, from)).or_default().push((incarnation, votes.then_some(*holds)));
            }
            Message::Log(log::Message::Accepted { epoch, length: Some(length) }) => {
                raise(self.acceptances.entry((*epoch, from)).or_default(), *length);
            }
            Message::Recovery(recovery::Message::Told(told)) if told.part == Part::Log && told.page.is_some() => {
                raise(self.recovery_responses.entry(from).or_default(), incarnation);
            }
            _ => {}
        }
    }

    /// Checks that a node counts no vote whose sender it knows to have lost its state since voting (crash-consistent
    /// quorums).
    pub(crate) fn check_held(&self, host: &Host) -> Verdict {
        let (me, log) = (host.id(), replicated(host).log());
        let current = |node| host.recovery().durable().heard.get(&node).map_or(0, |peer| peer.life.incarnation);
        // Skip the responses that a node collects during its directory check: it discards them when the directory check
        // ends.
        for (node, _) in host.recovery().logs().filter(|_| host.identity().directory_check.is_none()) {
            ensure(self.recovery_responses.get(&node) >= Some(&current(node)), rule::CURRENT_VOTES, || {
                format!("node {me} recovers by a response that node {node} sent before it lost its state")
            })?;
        }
        let Some(epoch) = log.leads().or_else(|| log.campaigns()) else { return Ok(()) };
        for (node, counted) in log.promises() {
            let received = self.promises.get(&(epoch, node)).map_or(&[][..], Vec::as_slice);
            let is_cast =
                received.iter().any(|(by, vote)| *by >= current(node) && (counted.is_none() || counted == *vote));
            ensure(is_cast, rule::CURRENT_VOTES, || {
                format!(
                    "node {me} counts {counted:?} of node {node}, incarnation {}, but got {received:?}",
                    current(node)
                )
            })?;
        }
        Ok(())
    }

    /// Checks that a majority has acknowledged the leader's new commit index.
    pub(crate) fn check_commit(&self, host: &Host, epoch: Ballot) -> Verdict {
        let log = replicated(host).log();
        let slot = log.durable().committed;
        let has = |node: &NodeId| *node == host.id() || self.acceptances.get(&(epoch, *node)) >= Some(&slot);
        let is_majority = |members: &Members| members.iter().filter(has).count() >= members.majority();
        let members = log.durable().members_at(slot).map_or_else(|| host.members(), |members| members.members());
        ensure(is_majority(members) || is_majority(log.members()), rule::COMMITTED, || {
            format!("node {} commits {slot} in {epoch} without a majority of {members:?}", host.id())
        })
    }
}
