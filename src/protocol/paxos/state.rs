//! A node's persistent state for one Paxos instance.

use crate::types::{Ballot, Value};

/// The persistent state of one instance. Lamport's acceptor has only the first two fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct InstanceState {
    /// The highest ballot promised.
    pub promised: Option<Ballot>,
    /// The highest ballot accepted, and its value.
    pub accepted: Option<(Ballot, Value)>,
    /// Whether recovery copied the accepted value from another node. Promises report it like any other, but it does not
    /// count as this node's vote in that ballot.
    pub is_inherited: bool,
    /// The chosen value, and the ballot in which this node learned it.
    pub decided: Option<(Ballot, Value)>,
}

impl InstanceState {
    /// The state that is equivalent to an archived value: see [`super::archive`].
    #[must_use]
    pub(crate) fn archived(ballot: Ballot, value: Value) -> Self {
        let chosen = Some((ballot, value));
        Self { promised: Some(ballot), accepted: chosen.clone(), is_inherited: true, decided: chosen }
    }

    /// Whether this is the state of an archived value.
    #[must_use]
    pub fn is_archived(&self) -> bool {
        self.decided.clone().is_some_and(|(ballot, value)| *self == Self::archived(ballot, value))
    }

    /// The total size of the accepted and the decided value, in bytes.
    #[must_use]
    pub fn weight(&self) -> usize {
        [&self.accepted, &self.decided].into_iter().flatten().map(|(_, value)| value.as_str().len()).sum()
    }
}
