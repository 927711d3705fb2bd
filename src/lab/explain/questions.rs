//! Five common student questions, answered with examples from the reader's last run.

use std::collections::BTreeSet;

use super::single::{otherwise, tell_ballot};
use super::story::{Ballot, Reason, Story, shown};
use super::{list, plural, quoted};

/// A question.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Question {
    /// What are the roles?
    Roles,
    /// Why does a proposer adopt another's value?
    Adopt,
    /// What do the ballot numbers mean?
    Ballots,
    /// Why does it take a majority?
    Majority,
    /// Why can proposers block each other forever?
    Livelock,
}

impl Question {
    /// All questions, each with its keyword.
    pub const ALL: [(&'static str, Self); 5] = [
        ("roles", Self::Roles),
        ("adopt", Self::Adopt),
        ("ballots", Self::Ballots),
        ("majority", Self::Majority),
        ("livelock", Self::Livelock),
    ];

    /// The question's keyword.
    #[must_use]
    pub fn word(self) -> &'static str {
        Self::ALL.iter().find(|(_, question)| *question == self).map_or("", |(word, _)| word)
    }
}

/// The answer: the general rule, and what happened in the last run, if there was one.
#[must_use]
pub fn answer(question: Question, story: Option<&Story>) -> Vec<String> {
    let own = match story {
        Some(story) => match question {
            Question::Roles => roles_example(story),
            Question::Adopt => adoption_example(story),
            Question::Ballots => ballots_example(story),
            Question::Majority => majority_example(story),
            Question::Livelock => livelock_example(story),
        },
        None => vec!["The trace shows no proposal by a node; run 'B_wins' and try again.".to_owned()],
    };
    std::iter::once(general_rule(question).to_owned()).chain(own).collect()
}

const fn general_rule(question: Question) -> &'static str {
    match question {
        Question::Roles => {
            "A proposer runs ballots to get a client's value chosen. An acceptor makes promises and accepts \
             proposals, and stores both on disk. A learner finds out which value was chosen. Every node plays all \
             three roles, depending on the message."
        }
        Question::Adopt => {
            "If any promise reports an accepted value, the proposer must adopt the reported value with the highest \
             ballot. It cannot know whether that value is chosen: if it is, every majority contains an acceptor that \
             reports it, and this may be the only such report. Proposing another value could get two values chosen."
        }
        Question::Ballots => {
            "A ballot is one attempt by a proposer, numbered by round and node so that it is unique: 3.8000 is round \
             3 of node 8000. Higher ballots take precedence: an acceptor that has promised a ballot rejects all lower \
             ones. Ballots order the attempts; they do not rank the values."
        }
        Question::Majority => {
            "Any two majorities share a node. So if a majority accepts a value in one ballot and a majority promises \
             a higher ballot, at least one acceptor is in both and reports an accepted value. Quorums of half the \
             nodes or fewer need not intersect, so two values could be chosen."
        }
        Question::Livelock => {
            "Two proposers can pre-empt each other indefinitely: each one's Prepare arrives before the other's \
             Accepts, which are then rejected. This violates liveness, not safety: no value is chosen. Randomised \
             backoff ends it eventually, but no deterministic algorithm can guarantee termination in an asynchronous \
             system (Fischer, Lynch and Paterson, 1985), so real systems elect a leader."
        }
    }
}

fn roles_example(story: &Story) -> Vec<String> {
    let proposers = Vec::from_iter(story.ballots.iter().map(Ballot::proposer));
    let acceptors = Vec::from_iter(story.nodes.iter().copied().filter(|&node| story.acceptor(node).promised.is_some()));
    vec![format!(
        "In your last run {} proposed. As acceptors, {} promised or accepted a ballot. As learners, {} learned the \
         chosen value.",
        list(&proposers),
        list(&acceptors),
        list(&story.knows)
    )]
}

fn adoption_example(story: &Story) -> Vec<String> {
    let adopted = |ballot: &&Ballot| matches!(story.reason(ballot), Reason::Adopted(_)) && ballot.wish != ballot.value;
    match story.ballots.iter().find(adopted) {
        Some(ballot) => std::iter::once(format!("In your last run: {}", tell_ballot(story, ballot)))
            .chain(otherwise(story))
            .collect(),
        None => vec![
            "In your last run no proposer is recorded as adopting another value. 'B_wins' shows one that does."
                .to_owned(),
        ],
    }
}

fn ballots_example(story: &Story) -> Vec<String> {
    let line = |ballot: &Ballot| {
        let value = ballot.value.as_ref().map_or_else(|| "proposed no value".to_owned(), |value| quoted(value));
        let end = match &story.chosen {
            Some(chosen) if chosen.ballot == ballot.number => ", chosen in this ballot",
            _ if ballot.accepted.len() >= story.majority() => ", also accepted by a majority",
            _ if ballot.accepted.is_empty() && ballot.interrupted.is_empty() => ", accepted by no node",
            _ => "",
        };
        format!("  {}: {}, {value}{end}", shown(ballot.number), plural(ballot.promises.len(), "promise", "promises"))
    };
    let mut paragraphs =
        vec![format!("Your last run had {}, in this order:", plural(story.ballots.len(), "ballot", "ballots"))];
    paragraphs.extend(story.ballots.iter().map(line));
    paragraphs
}

fn majority_example(story: &Story) -> Vec<String> {
    let needed = story.majority();
    let mut paragraphs = vec![format!(
        "With {} nodes, a majority is {needed}, so {} may be down.",
        story.nodes.len(),
        story.nodes.len().saturating_sub(needed)
    )];
    let Some(chosen) = &story.chosen else {
        paragraphs.push("In your last run the trace shows no ballot accepted by a majority.".to_owned());
        return paragraphs;
    };
    paragraphs.push(format!(
        "In your last run {} chose {} in {}.",
        list(&chosen.by),
        quoted(&chosen.value),
        shown(chosen.ballot)
    ));
    for ((number, value), nodes) in story.ballot(chosen.ballot).map(Ballot::reports).unwrap_or_default() {
        if story.ballot(*number).is_some_and(|lower| lower.accepted.len() >= needed) {
            let (lower, nodes, value) = (shown(*number), list(&nodes), quoted(value));
            paragraphs.push(format!(
                "A majority also accepted {lower}: of that majority, {nodes} promised {} and reported {value}.",
                shown(chosen.ballot)
            ));
        }
    }
    let mut later =
        story.ballots.iter().filter(|ballot| ballot.number > chosen.ballot && ballot.promises.len() >= needed);
    paragraphs.extend(later.find_map(|ballot| {
        let reports = ballot.reports().into_iter().filter(|((_, value), _)| *value == chosen.value);
        let shared: Vec<u32> = reports.flat_map(|(_, nodes)| nodes).filter(|node| chosen.by.contains(node)).collect();
        (!shared.is_empty()).then(|| {
            format!(
                "The higher ballot {} was promised by {}: {} belonged to both majorities and reported {}.",
                shown(ballot.number),
                list(&ballot.promisers()),
                list(&shared),
                quoted(&chosen.value)
            )
        })
    }));
    paragraphs
}

fn livelock_example(story: &Story) -> Vec<String> {
    let lost = |ballot: &&Ballot| {
        ballot.value.is_some() && !ballot.refused.is_empty() && ballot.accepted.len() < story.majority()
    };
    let lost: Vec<&Ballot> = story.ballots.iter().filter(lost).collect();
    let owners: BTreeSet<u32> = lost.iter().map(|ballot| ballot.proposer()).collect();
    if lost.len() < 2 || owners.len() < 2 {
        return vec!["Your last run was not a livelock: 'livelock 8000 8001 red blue' creates one.".to_owned()];
    }
    let numbers: Vec<String> = lost.iter().map(|ballot| shown(ballot.number)).collect();
    let mut paragraphs = vec![format!(
        "In your last run {} ballots completed phase 1 but were not accepted by a majority: {}.",
        lost.len(),
        numbers.join(", ")
    )];
    if let Some(chosen) = &story.chosen {
        paragraphs.push(format!("A majority accepted {} before a higher ballot reached it.", shown(chosen.ballot)));
    }
    paragraphs
}
