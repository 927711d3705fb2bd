//! Describes what happens in a diagram row, and why.

use super::Context;
use crate::diagram::{Delivery, Tone};
use crate::explain::quoted;
use crate::explain::single::describe_value;
use crate::explain::story::{Acceptor, Number, group_nodes, is_overruled};
use crate::trace::Kind;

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
        let (what, why) = match self.row.arrows().first() {
            None => self.describe_local_event(),
            Some(arrow) if arrow.fate == Delivery::Arrives => self.describe_arrival(),
            Some(arrow) => (self.describe_undelivered(arrow.fate), self.own_vote_note()),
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
        match self.name() {
            "Proposing" => vec![1],
            "Prepare" => vec![2],
            "Promise" if completes => vec![3, 4],
            "Promise" => vec![3],
            "Accept" if self.shows_value => vec![4, 5],
            "Accept" => vec![5],
            "Accepted" if completes => vec![6, 7],
            "Reject" if self.ballot.is_some_and(|ballot| ballot.value.is_none()) => vec![3],
            "Accepted" | "Reject" => vec![6],
            "Commit" | "Decided" => vec![7],
            "Answered" if self.event.about.value.is_some() => vec![7],
            _ => Vec::new(),
        }
    }

    pub(super) fn name(&self) -> &str {
        self.event.name.as_deref().unwrap_or_default()
    }

    pub(super) fn number(&self) -> String {
        self.names.relabel(self.event.about.ballot.as_deref().unwrap_or_default())
    }

    pub(super) fn value(&self) -> String {
        quoted(self.event.about.value.as_deref().unwrap_or_default())
    }

    /// The row's message: `Accept(1.8000, 'red')`.
    pub(super) fn message(&self) -> String {
        match self.name() {
            _ if self.event.about.instance.is_none() => format!("\"{}\"", self.row.label),
            name @ ("Accept" | "Commit") => format!("{name}({}, {})", self.number(), self.value()),
            name => format!("{name}({})", self.number()),
        }
    }

    /// The nodes' names followed by the conjugated verb: `8000 accepts`, `8000 and 8001 accept`.
    pub(super) fn subject(&self, nodes: &[u32], verb: &str) -> String {
        format!("{} {verb}{}", self.names.list(nodes), if nodes.len() == 1 { "s" } else { "" })
    }

    fn describe_local_event(&self) -> (String, String) {
        let (nodes, value, number) = (self.names.list(&self.to), self.value(), self.number());
        let does = |verb| self.subject(&self.to, verb);
        let (what, why) = match (self.event.kind, self.name()) {
            _ if self.to.is_empty() => (format!("{}.", self.event.text.trim_end_matches('.')), ""),
            (_, "lock.request") => (format!("{}.", self.row.label), "Requests wait in the order of the log."),
            (_, "lock.grant") => (format!("{}.", self.row.label), "Each grant has a higher token than the last."),
            (_, "lock.release") => (format!("{}.", self.row.label), "The first client in the queue is next."),
            (Kind::Call, _) => return (format!("A client calls {nodes} to propose {value}."), self.unlearned_note()),
            (Kind::Tell, "Proposing") => (
                format!("{} ballot {number}.", does("start")),
                "A proposer's own acceptor promises first: that is the first vote.",
            ),
            (Kind::Tell, "Decided") => (format!("{} that {value} is chosen.", does("learn")), ""),
            (Kind::Tell, "Answered") if self.event.about.value.is_some() => (
                format!("{} {value} to the client.", does("return")),
                if is_overruled(self.event) {
                    "A client receives the chosen value, even if it proposed another."
                } else {
                    ""
                },
            ),
            (Kind::Tell, "Looks") => (format!("{} contact with the leader.", does("lose")), ""),
            (Kind::Tell, "Stands") => (format!("{} an election.", does("start")), ""),
            (Kind::Tell, "Follows") => {
                let leader =
                    self.event.ballot().map_or_else(|| "a new leader".to_owned(), |(_, node)| self.names.node(node));
                (format!("{} {leader}.", does("follow")), "")
            }
            (Kind::Tell, "Coordinates") => {
                (format!("{} in epoch {number}.", does("lead")), "A majority has promised to reject earlier epochs.")
            }
            (Kind::Save, "Accept") => (format!("{} {value} in {number}.", does("accept")), ""),
            (Kind::Start, _) => (format!("{}.", does("start")), ""),
            (Kind::Crash, _) if self.to.len() == 1 => {
                (format!("{nodes} crashes."), "Only its persistent state survives.")
            }
            _ if self.to.len() == 1 => (format!("{nodes} {}.", self.row.label), ""),
            _ => (format!("Each of {nodes} {}.", self.row.label), ""),
        };
        (what, why.to_owned())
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
        let waiting = self
            .ballot
            .filter(|ballot| self.event.is(Kind::Hold, "Accept") && !ballot.accepted.contains(&ballot.proposer()));
        waiting
            .map(|ballot| format!("{} itself has not accepted this ballot yet.", self.names.node(ballot.proposer())))
            .unwrap_or_default()
    }

    fn describe_undelivered(&self, delivery: Delivery) -> String {
        let end = match delivery {
            Delivery::Held => "is held back",
            Delivery::Lost if self.row.arrows().iter().all(|arrow| arrow.times > 1) => "is lost, more than once",
            Delivery::Lost => "is lost",
            Delivery::Open | Delivery::Arrives => "is sent",
        };
        format!("{} from {} to {} {end}.", self.message(), self.names.list(&self.from), self.names.list(&self.to))
    }

    fn describe_arrival(&self) -> (String, String) {
        let (from, to, number) = (self.names.list(&self.from), self.names.list(&self.to), self.number());
        let facts = &self.event.about;
        let (caption, reason) = self.caption().unzip();
        let what = match self.name() {
            "Promise" => {
                let accepted =
                    facts.accepted.as_ref().map(|ballot| format!("{} in {}", self.value(), self.names.relabel(ballot)));
                let accepted = accepted.unwrap_or_else(|| "nothing".to_owned());
                format!("{to} receives Promise from {from} for {number}, reporting {accepted}.")
            }
            "Accepted" => format!("{to} receives Accepted from {from} for {number}."),
            "Reject" => {
                let promised = self.names.relabel(facts.promised.as_deref().unwrap_or("a higher ballot"));
                format!("{to} receives Reject from {from} for {number}, reporting a promise for {promised}.")
            }
            _ if self.from == self.to => format!("{} from {from} reaches its own acceptor.", self.message()),
            _ => format!("{} from {from} {}reaches {to}.", self.message(), if self.was_held { "finally " } else { "" }),
        };
        let mut why = if matches!(self.name(), "Prepare" | "Accept") { self.reactions() } else { Vec::new() };
        match &self.row.quorum {
            Some(quorum) => {
                let voters = self.picture.nodes_of(&quorum.lanes);
                let (count, all) = (voters.len(), self.picture.nodes.len());
                why.push(format!(
                    "{} have {}: {count} of {all} are a majority.",
                    self.names.list(&voters),
                    quorum.what
                ));
            }
            None if self.name() == "Promise" && facts.accepted.is_some() => {
                why.push(
                    "A proposer cannot determine from one promise whether the reported value is chosen.".to_owned(),
                );
            }
            None => why.extend(reason.or_else(|| rule(self.name())).map(str::to_owned)),
        }
        (caption.unwrap_or(what), why.join(" "))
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

/// The rule of Paxos behind a message.
fn rule(name: &str) -> Option<&'static str> {
    Some(match name {
        "Promise" => "A proposer uses the first majority of promises that it receives.",
        "Accepted" => "A proposer needs acceptances from a majority.",
        "Reject" => "A proposer whose ballot is rejected can only retry with a higher one.",
        "Commit" => "Acceptors do not see each other's votes, so the proposer announces the chosen value.",
        _ => return None,
    })
}
