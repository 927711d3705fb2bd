//! The state of a proposer that the user plays, and the rules of "Paxos Made Simple", section 2.2, that bind it.
//!
//! The state consists of the responses that this shell has received, and of the votes that the acceptors still hold.
//! The latter let one shell continue a ballot that another has begun.

use std::collections::BTreeMap;

use synod::api::Status as NodeStatus;
use synod::protocol::types::{Ballot, Value};

use crate::port::Port;
use crate::repl::command::Notation;

/// The ballots since the instance `default` was last deleted.
#[derive(Default)]
pub(crate) struct Ballots {
    /// The lab's generation, restarts and resets.
    era: (u64, u64, u64),
    votes: BTreeMap<Ballot, Votes>,
}

/// What is known of one ballot.
#[derive(Default)]
pub(super) struct Votes {
    /// The promises, each with the proposal that it reported.
    pub(super) promises: BTreeMap<Port, Option<(Ballot, Value)>>,
    /// The first value that was sent. A later promise does not change it.
    pub(super) value: Option<Value>,
    /// Whether that value was sent against a rule.
    pub(super) was_forced: bool,
    pub(super) acceptances: BTreeMap<Port, Value>,
}

impl Ballots {
    /// Removes and returns a ballot's votes, completed from the statuses of these acceptors.
    pub(super) fn take(&mut self, ballot: Ballot, acceptors: &[Port], statuses: &[(Port, NodeStatus)]) -> Votes {
        let era_of = |status: &NodeStatus| (status.generation, status.restarts, status.resets);
        let era = statuses.iter().map(|(_, status)| era_of(status)).fold(self.era, Ord::max);
        if era != self.era {
            *self = Self { era, ..Self::default() };
        }
        let mut votes = self.votes.remove(&ballot).unwrap_or_default();
        for (port, status) in statuses.iter().filter(|(_, status)| era_of(status) == era) {
            let Some(row) = status.instances.first() else { continue };
            match row.accepted_ballot.zip(row.accepted_value.clone()) {
                Some((accepted, value)) if accepted == ballot => {
                    votes.value.get_or_insert_with(|| value.clone());
                    votes.acceptances.insert(*port, value);
                }
                report if row.promised_ballot == Some(ballot) => _ = votes.promises.insert(*port, report),
                _ => {}
            }
        }
        votes.promises.retain(|port, _| acceptors.contains(port));
        votes.acceptances.retain(|port, _| acceptors.contains(port));
        votes
    }

    pub(super) fn insert(&mut self, ballot: Ballot, votes: Votes) {
        self.votes.insert(ballot, votes);
    }
}

impl Votes {
    /// The reported proposal with the highest ballot.
    pub(super) fn highest_report(&self) -> Option<&(Ballot, Value)> {
        self.promises.values().flatten().max_by_key(|(ballot, _)| ballot)
    }

    pub(super) fn count_for(&self, value: &Value) -> usize {
        self.acceptances.values().filter(|accepted| *accepted == value).count()
    }

    /// The rule that an Accept of this value would break.
    pub(super) fn against_accept(&self, value: &Value, majority: usize) -> Option<String> {
        let quoted = |other| Notation::of([value, other]).quoted(other);
        match &self.value {
            Some(sent) if sent != value => {
                Some(format!("a ballot has only one value, and this one already has {}", quoted(sent)))
            }
            Some(_) if !self.was_forced => None,
            _ if self.promises.len() < majority => Some(format!(
                "a proposer sends Accept only after a majority has promised its ballot: that takes {majority} \
                 promises, and this shell knows of {}",
                self.promises.len()
            )),
            _ => self.highest_report().filter(|(_, reported)| reported != value).map(|(ballot, reported)| {
                let reported = quoted(reported);
                format!("a proposer must adopt the reported value with the highest ballot: {reported} from {ballot}")
            }),
        }
    }

    /// The rule that a Commit of this value would break.
    pub(super) fn against_commit(&self, value: &Value, majority: usize) -> Option<String> {
        let count = self.count_for(value);
        (count < majority).then(|| {
            format!(
                "a proposer sends Commit only after a majority has accepted the value in its ballot: that takes \
                 {majority} acceptances, and this shell knows of {count}"
            )
        })
    }
}
