//! Classifies a race between proposers: the winner, and the textbook case.

use super::story::{Ballot, Number, Reason, Story};
use crate::trace::Trace;

/// How a value came to be chosen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The first ballot that a majority accepted.
    pub ballot: Number,
    /// The chosen value.
    pub value: String,
    /// The node that first sent this value in an Accept.
    pub origin: u32,
    /// The nodes that ran ballots, in the order in which they began.
    pub proposers: Vec<u32>,
    /// The textbook case that it resembles.
    pub case: Case,
    /// Whether a majority also accepted another value, which correct nodes never do.
    pub has_conflict: bool,
}

/// The textbook cases. A is the proposer with the lower ballot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Case {
    /// A's ballot reached a majority first.
    AlreadyChosen,
    /// B pre-empted A, saw its value, and adopted it.
    Adopted,
    /// B pre-empted A without seeing its value.
    Unseen,
    /// Each proposer lost a ballot before a value was chosen.
    Duel,
}

impl Case {
    /// The shell command that demonstrates this case.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::AlreadyChosen => "A_wins",
            Self::Adopted => "B_wins",
            Self::Unseen => "BB_wins",
            Self::Duel => "livelock",
        }
    }
}

impl Outcome {
    /// The outcome of the last instance in a trace; `None` if the trace shows no chosen value.
    #[must_use]
    pub fn of(trace: &Trace) -> Option<Self> {
        let story = Story::of(trace)?;
        let (chosen, ballots) = (story.chosen.as_ref()?, || story.ballots.iter());
        let mut source = story.ballot(chosen.ballot)?;
        while let Reason::Adopted(number) = story.reason(source)
            && number < source.number
        {
            source = story.ballot(number)?;
        }
        let (winner, origin) = (story.ballot(chosen.ballot)?.proposer(), source.proposer());
        let has_lost =
            |is_winner| ballots().any(|it| it.number < chosen.ballot && (it.proposer() == winner) == is_winner);
        let case = match (has_lost(true), has_lost(false)) {
            (true, true) => Case::Duel,
            (_, true) if origin == winner => Case::Unseen,
            (_, true) => Case::Adopted,
            _ => Case::AlreadyChosen,
        };
        let mut proposers = Vec::new();
        for node in ballots().map(Ballot::proposer) {
            if !proposers.contains(&node) {
                proposers.push(node);
            }
        }
        let has_conflict = story.conflict().is_some();
        Some(Self { ballot: chosen.ballot, value: chosen.value.clone(), origin, proposers, case, has_conflict })
    }
}
