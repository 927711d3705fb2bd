//! Describes what happens in a diagram row, and why.

use super::{Context, ends};
use crate::diagram::{Arrow, Delivery, Tone};
use crate::explain::quoted;
use crate::explain::single::describe_value;
use crate::explain::story::{Acceptor, Number, group_nodes};
use crate::trace::{Kind, Name};
use crate::words::{Sentence, Words};

/// An acceptor's reaction to a Prepare or an Accept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reaction {
    /// It promises or accepts.
    Votes,
    /// It rejects, because it has promised this higher ballot.
    Rejects(Number),
    /// It promises or accepts although it had promised this higher ballot.
    BreaksPromise(Number),
}

impl Context<'_> {
    /// Returns a description of the row, the reason for it, and the numbers of the lecture steps that it illustrates.
    pub(super) fn sentences(&self) -> (String, String, Vec<u8>) {
        let words = Words::of(self.event, self.names);
        let (what, why) = match self.row.arrows().first() {
            None if self.to.is_empty() => (format!("{}.", self.event.text.trim_end_matches('.')), String::new()),
            None if self.event.name() == Name::Propose => {
                (self.describe_local(&words, &self.to), self.unlearned_note())
            }
            // This row stands for omitted candidates. They may have yielded by now, so use the past tense.
            None if self.event.name() == Name::BullyElection => {
                (format!("{} also stood in this election.", self.names.list(&self.to)), words.why.to_owned())
            }
            None => (self.describe_local(&words, &self.to), words.why.to_owned()),
            Some(arrow) => {
                let messages = self.row.parts().map(|part| self.describe_messages(part));
                let why = if arrow.fate == Delivery::Arrives { self.consequences() } else { self.own_vote_note() };
                let why = Vec::from_iter(self.announced(arrow).into_iter().chain([why])).join(" ");
                (Vec::from_iter(messages).join(" "), why.trim_end().to_owned())
            }
        };
        let value =
            self.ballot.filter(|_| self.shows_value).map(|ballot| describe_value(self.story, ballot, self.names));
        let chosen = self.story.chosen.as_ref().filter(|_| self.chooses).map(|chosen| {
            format!(
                "A majority has now accepted {}, so {} is chosen.",
                self.names.ballot(chosen.ballot),
                quoted(&chosen.value)
            )
        });
        let why: Vec<String> = value.into_iter().chain([why]).chain(chosen).filter(|text| !text.is_empty()).collect();
        (what, why.join(" "), self.lecture_steps())
    }

    fn lecture_steps(&self) -> Vec<u8> {
        let completes = self.row.quorum.is_some();
        match self.event.name() {
            Name::Proposing => vec![1],
            Name::Prepare => vec![2],
            Name::Promise if completes => vec![3, 4],
            Name::Promise => vec![3],
            Name::Accept if self.shows_value => vec![4, 5],
            Name::Accept => vec![5],
            Name::Accepted if completes => vec![6, 7],
            Name::Reject if self.ballot.is_some_and(|ballot| ballot.value.is_none()) => vec![3],
            Name::Accepted | Name::Reject => vec![6],
            Name::Commit | Name::Decided => vec![7],
            Name::Answered if self.event.about.value.is_some() => vec![7],
            _ => Vec::new(),
        }
    }

    pub(super) fn number(&self) -> String {
        self.names.relabel(self.event.about.ballot.as_deref().unwrap_or_default())
    }

    pub(super) fn value(&self) -> String {
        quoted(self.event.about.value.as_deref().unwrap_or_default())
    }

    /// The row's message: `Accept(1.8000, 'red')`.
    pub(super) fn message(&self) -> String {
        match self.event.name() {
            _ if self.event.about.instance.is_none() => format!("\"{}\"", self.row.label),
            Name::Accept | Name::Commit => format!("{}({}, {})", self.event.title(), self.number(), self.value()),
            _ => format!("{}({})", self.event.title(), self.number()),
        }
    }

    /// The nodes' names followed by the conjugated verb: `8000 accepts`, `8000 and 8001 accept`.
    fn subject(&self, nodes: &[u32], verb: &str) -> String {
        format!("{} {verb}{}", self.names.list(nodes), if nodes.len() == 1 { "s" } else { "" })
    }

    fn describe_local(&self, words: &Words, nodes: &[u32]) -> String {
        let list = self.names.list(nodes);
        match &words.sentence {
            Sentence::Called(object) => format!("A client calls {list} {object}."),
            Sentence::Does(verb, object) => {
                format!("{} {object}", self.subject(nodes, verb)).trim_end().to_owned() + "."
            }
            _ if nodes.len() == 1 => format!("{list} {}.", words.label),
            _ => format!("Each of {list} {}.", words.label),
        }
    }

    /// Why the sender starts the election that a message announces.
    fn announced(&self, arrow: &Arrow) -> Option<String> {
        let change = Some(&self.events[arrow.origin?]).filter(|change| self.event.announces(change))?;
        let node = change.transition()?.cause.and(change.node)?;
        Some(self.describe_local(&Words::of(change, self.names), &[node]))
    }

    /// A sentence noting that the called node has not learned the chosen value; empty otherwise. Accepting a value is
    /// not learning it.
    fn unlearned_note(&self) -> String {
        let (Some(chosen), &[node]) = (&self.story.chosen, self.to.as_slice()) else { return String::new() };
        let (state, name, value) = (self.story.acceptor(node), self.names.node(node), quoted(&chosen.value));
        match state.accepted {
            _ if state.decided.is_some() => String::new(),
            Some((_, accepted)) if accepted == chosen.value => {
                format!("{name} has accepted {value}, but has not learned that it is chosen.")
            }
            _ => format!("{name} has not learned that {value} is chosen."),
        }
    }

    /// For a held Accept, a sentence noting that the proposer has not accepted its own ballot yet; otherwise empty. The
    /// note is needed because a gate can hold a proposer's Accept to itself, and no arrow shows that message.
    fn own_vote_note(&self) -> String {
        let waiting = self.ballot.filter(|ballot| {
            self.event.is_a(Kind::Hold, Name::Accept) && !ballot.accepted.contains(&ballot.proposer())
        });
        waiting
            .map(|ballot| format!("{} itself has not accepted this ballot yet.", self.names.node(ballot.proposer())))
            .unwrap_or_default()
    }

    /// Describes messages that have the same label and delivery outcome.
    fn describe_messages(&self, arrows: &[Arrow]) -> String {
        let (words, message) = (Words::of(&self.events[arrows[0].ends.1], self.names), self.message());
        let (senders, receivers) = ends(self.picture, arrows);
        let (from, to) = (self.names.list(&senders), self.names.list(&receivers));
        let is = |state| format!("{message} from {from} to {to} is {state}.");
        match (arrows[0].fate, words.sentence) {
            (Delivery::Held, _) => is("held back"),
            (Delivery::Open, _) => is("sent"),
            (Delivery::Lost, _) if arrows.len() < self.row.arrows().len() => format!("It does not reach {to}."),
            (Delivery::Lost, _) if arrows.iter().all(|arrow| arrow.times > 1) => is("lost, more than once"),
            (Delivery::Lost, _) => is("lost"),
            (_, Sentence::Receives(object)) => format!("{to} receives {} from {from} {object}.", self.event.title()),
            _ if senders == receivers => format!("{message} from {from} reaches its own acceptor."),
            _ if self.event.about.instance.is_some() => {
                format!("{message} from {from} {}reaches {to}.", if self.was_held { "finally " } else { "" })
            }
            (_, Sentence::Does(verb, object)) => format!("{} {object} to {to}.", self.subject(&senders, verb)),
            (_, Sentence::Requests(object)) => format!("{} {to} {object}.", self.subject(&senders, "ask")),
            _ => format!("{} \"{}\" to {to}.", self.subject(&senders, "send"), words.label),
        }
    }

    /// The receivers' reactions, followed by the majority that the row completes or else the rules behind it.
    fn consequences(&self) -> String {
        let mut why =
            if matches!(self.event.name(), Name::Prepare | Name::Accept) { self.reactions() } else { Vec::new() };
        if let Some(quorum) = &self.row.quorum {
            let voters = self.names.list(&self.picture.nodes_of(&quorum.lanes));
            let (count, all) = (quorum.lanes.len(), self.picture.acceptors());
            why.push(format!("{voters} have {}: {count} of {all} are a majority.", quorum.what));
        } else {
            why.extend(self.row.parts().map(|part| Words::of(&self.events[part[0].ends.1], self.names).why.to_owned()));
            why.dedup();
        }
        why.join(" ")
    }

    fn reactions(&self) -> Vec<String> {
        let (verb, object) = match self.row.tone {
            Tone::Accept => ("accept", format!("{}, having promised no higher ballot", self.value())),
            _ => ("promise", "to reject lower ballots".to_owned()),
        };
        let groups = group_nodes(self.to.iter().filter_map(|&node| Some((self.reaction(node)?, node))));
        let sentence = |(reaction, nodes): (Reaction, Vec<u32>)| match reaction {
            Reaction::Votes if nodes.len() > 1 && nodes == self.to => format!("Each receiver {verb}s {object}."),
            Reaction::Votes => format!("{} {object}.", self.subject(&nodes, verb)),
            Reaction::Rejects(higher) => {
                format!("{} the ballot, having promised {}.", self.subject(&nodes, "reject"), self.names.ballot(higher))
            }
            Reaction::BreaksPromise(higher) => {
                format!("{} it, violating the promise for {}.", self.subject(&nodes, verb), self.names.ballot(higher))
            }
        };
        groups.into_iter().map(sentence).collect()
    }

    /// The reaction of a receiver of the row's Prepare or Accept; `None` if the trace does not record it.
    pub(super) fn reaction(&self, node: u32) -> Option<Reaction> {
        let (number, before, after) = (self.event.ballot()?, self.before.get(&node)?, self.story.acceptor(node));
        let vote = |state: &Acceptor| match self.row.tone {
            Tone::Accept => state.accepted.as_ref().map(|(number, _)| *number),
            _ => state.promised,
        };
        let higher = |state: &Acceptor| state.promised.filter(|&promised| promised > number);
        if after.is_uncertain {
            None
        } else if vote(&after) == Some(number) && vote(before) != Some(number) {
            Some(higher(before).map_or(Reaction::Votes, Reaction::BreaksPromise))
        } else {
            higher(&after).map(Reaction::Rejects)
        }
    }
}
