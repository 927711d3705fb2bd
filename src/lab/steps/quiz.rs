//! Quiz questions in which the reader predicts the next event. The correct answer comes from the trace, and a question
//! appears only where the rules of Paxos determine that answer.

use std::collections::BTreeSet;

use super::sentences::Reaction;
use super::{Context, Question};
use crate::explain::quoted;
use crate::explain::single::{describe_reports, describe_value};
use crate::explain::story::Reason;
use crate::trace::{Kind, Name};

/// The concept that a quiz question tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    OwnValue,
    AdoptedValue,
    LateAcceptance,
    Refusal,
    Answer,
}

/// A question with its topic and the proposer that it is about.
type KeyedQuestion = ((Topic, u32), Question);

impl Context<'_> {
    pub(super) fn question(&self) -> Option<KeyedQuestion> {
        match (self.event.kind, self.event.name()) {
            _ if self.shows_value => self.value_question(),
            (Kind::Receive | Kind::Save, Name::Accept) => self.late_accept_question(),
            (Kind::Tell, Name::Answered) => self.response_question(),
            _ => None,
        }
    }

    fn value_question(&self) -> Option<KeyedQuestion> {
        let ballot = self.ballot?;
        let (topic, reports) = match self.story.reason(ballot) {
            Reason::Free => (Topic::OwnValue, "None of them had accepted a value.".to_owned()),
            Reason::Adopted(_) => (Topic::AdoptedValue, describe_reports(ballot, self.names).join(" ")),
            Reason::Unexplained => return None,
        };
        let proposer = self.names.node(ballot.proposer());
        let text = format!(
            "{proposer} has a client request for {} and promises from {}. {reports} What will {proposer} propose?",
            quoted(ballot.wish.as_ref()?),
            self.names.list(&ballot.promisers())
        );
        let (choices, right) = self.values("Nothing yet: it needs more promises")?;
        let explanation = describe_value(self.story, ballot, self.names);
        Some(((topic, ballot.proposer()), Question { text, choices, right, explanation }))
    }

    /// The question for an Accept that arrives after a higher ballot has begun.
    fn late_accept_question(&self) -> Option<KeyedQuestion> {
        let ballot = self.ballot?;
        self.story.ballots.iter().find(|other| other.number > ballot.number)?;
        let node = *self.to.iter().find(|&&node| node != ballot.proposer())?;
        let (name, number) = (self.names.node(node), self.number());
        let promised = self.names.ballot(self.before.get(&node)?.promised?);
        let (topic, right, explanation) = match self.reaction(node)? {
            Reaction::Votes => (
                Topic::LateAcceptance,
                0,
                format!("{name} has promised no ballot above {number}. The promises of other nodes do not bind it."),
            ),
            Reaction::Rejects(higher) => (
                Topic::Refusal,
                1,
                format!(
                    "{name} has promised to reject all ballots below {}, whatever their value.",
                    self.names.ballot(higher)
                ),
            ),
            Reaction::BreaksPromise(_) => return None,
        };
        let text = format!("{name} has promised {promised}. Now {} arrives. What will {name} do?", self.message());
        let choices = vec!["Accept it".to_owned(), "Reject it".to_owned()];
        Some(((topic, ballot.proposer()), Question { text, choices, right, explanation }))
    }

    fn response_question(&self) -> Option<KeyedQuestion> {
        let node = self.event.node.filter(|_| self.event.is_overruled())?;
        let ballot = self.story.ballots.iter().rfind(|ballot| ballot.proposer() == node)?;
        let proposed = ballot.wish.as_ref().filter(|_| ballot.wish != self.event.about.value)?;
        let text = format!(
            "A client called {} to propose {}. Which response will it receive?",
            self.names.node(node),
            quoted(proposed)
        );
        let (choices, right) = self.values("An error: it must retry")?;
        let explanation = format!("{} is chosen, and every client receives the chosen value.", self.value());
        Some(((Topic::Answer, node), Question { text, choices, right, explanation }))
    }

    /// Builds the answer choices from the values proposed so far and the distractor `wrong`. Returns them with the
    /// index of the correct choice. The values are sorted, so that their order gives no hint.
    fn values(&self, wrong: &str) -> Option<(Vec<String>, usize)> {
        let values = self.story.ballots.iter().flat_map(|ballot| [&ballot.wish, &ballot.value]).flatten();
        let values: BTreeSet<String> = values.map(|value| quoted(value)).collect();
        let right = values.iter().position(|value| *value == self.value())?;
        Some((values.into_iter().chain([wrong.to_owned()]).collect(), right))
    }
}
