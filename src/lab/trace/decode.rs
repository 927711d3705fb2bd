//! Decodes stored events. Explanations, diagrams and views use the typed results, and never parse a name or a note.
//!
//! The wording of the notes is part of the trace format: [`notes`] defines it for the protocols and for this decoder.

use synod_protocol::bully::Transition;
use synod_protocol::description::notes;
use synod_protocol::types::Instance;

use super::ring::Row;
use super::{CLIENT, Event, Facts, Family, Kind, Name, parse_ballot};

/// The content of an event's note.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "a variant describes its fields")]
pub enum Detail<'a> {
    /// A node's change of role in an election.
    Transition(Transition),
    /// A response to a client. It is overruled if the chosen value is not the one that the client proposed.
    Response { outcome: &'a str, is_overruled: bool },
    /// The reason why a node ignored a message.
    Ignored(&'a str),
    /// The response to a candidate in the default election.
    Stance(Stance),
    /// A promise for an epoch, which counts only if its sender votes.
    LogPromise { votes: bool },
    /// A leader's entries or commit index. Its first Accept to a follower begins the epoch there.
    LogAccept { begins_epoch: bool },
    /// The ID that links a forwarded call to its result.
    Forwarded(u64),
    /// One operation on the eventual board.
    Update(Update<'a>),
    /// The timestamp of a register's value.
    Timestamp((u64, u32)),
    /// A vote in two-phase commit: yes, unless it has a reason for refusal.
    TpcVote { id: &'a str, refusal: Option<&'a str> },
    /// Any other message of two-phase commit.
    Tpc { id: &'a str },
    /// No note, or one that is only for display.
    None,
}

/// A node's response to a candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stance {
    /// The responder has a leader.
    HasLeader,
    /// A node of higher rank takes over the election.
    TakesOver,
    /// The responder lets the candidate go on.
    Yields,
}

/// An operation on the eventual board, with the start of its text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Update<'a> {
    /// A new post, with its text.
    Post(&'a str),
    /// A changed post, with its new text.
    Modify(&'a str),
    /// A deletion.
    Delete,
}

impl Event {
    /// The name of the event.
    #[must_use]
    pub fn name(&self) -> Name {
        self.name.as_deref().map_or(Name::Other, Name::of)
    }

    /// The protocol that the event belongs to.
    #[must_use]
    pub fn family(&self) -> Family {
        self.name.as_deref().map_or(Family::Other, Family::of)
    }

    /// Whether the event has this kind and name.
    #[must_use]
    pub fn is_a(&self, kind: Kind, name: Name) -> bool {
        self.kind == kind && if name == Name::Other { self.name() == name } else { self.title() == name.as_str() }
    }

    /// The ballot in which the reported value or log was accepted.
    #[must_use]
    pub(crate) fn accepted(&self) -> Option<(u64, u32)> {
        parse_ballot(self.about.accepted.as_ref()?)
    }

    /// In a Reject: the ballot that was promised instead.
    #[must_use]
    pub(crate) fn promised(&self) -> Option<(u64, u32)> {
        parse_ballot(self.about.promised.as_ref()?)
    }

    /// The timestamp of an operation on the eventual board, or of a register's value.
    #[must_use]
    pub(crate) fn timestamp(&self) -> Option<(u64, u32)> {
        match self.detail() {
            Detail::Timestamp(timestamp) => Some(timestamp),
            _ => parse_ballot(self.about.stamp.as_ref()?),
        }
    }

    #[must_use]
    pub(crate) fn transition(&self) -> Option<Transition> {
        if let Detail::Transition(transition) = self.detail() { Some(transition) } else { None }
    }

    /// The ID of the transaction of two-phase commit.
    #[must_use]
    pub(crate) fn transaction(&self) -> Option<&str> {
        if let Detail::Tpc { id } | Detail::TpcVote { id, .. } = self.detail() { Some(id) } else { None }
    }

    /// Whether a node receives a Prepare, Accept or Commit from a client that acts as the proposer.
    #[must_use]
    pub fn is_manual_call(&self) -> bool {
        self.kind == Kind::Receive && self.peer == Some(CLIENT) && self.about.instance.is_some()
    }

    /// Whether this is one of the marks that a race leaves in the traces of its proposers.
    #[must_use]
    pub fn is_race_mark(&self) -> bool {
        self.is_a(Kind::Note, Name::Mark) && self.remark().starts_with("race ")
    }

    /// Whether a node responds to the call of a client that acts as the proposer, or ignores it.
    pub(crate) fn ends_manual_call(&self) -> bool {
        self.kind == Kind::Send && self.peer == Some(CLIENT) || ignores_client(self.name(), &self.about)
    }

    /// Whether a restart or a reset deletes a node's state of this instance.
    pub(crate) fn deletes(&self, instance: &str) -> bool {
        self.is_a(Kind::Tell, Name::Restarted) && (instance == Instance::DEFAULT || !is_reset(&self.about))
    }

    /// For a proposal that ended without a value: the reason, and whether the failure is definite.
    pub(crate) fn failure(&self) -> Option<(&'static str, bool)> {
        let Detail::Response { outcome, .. } = self.detail() else { return None };
        self.about.value.is_none().then_some(match outcome {
            "unavailable" => ("no majority responded, and no Accept with this value was sent", true),
            "preempted" => ("higher ballots preempted it before any Accept with this value was sent", true),
            "unknown" => ("no majority confirmed its Accept in time, but a later ballot may adopt the value", false),
            "no member" => ("the node is not an acceptor", true),
            "retired" => ("the instance is retired", true),
            "full" | "the disk is full" => ("a storage limit is reached", true),
            _ => ("the node was restarted during the call", false),
        })
    }

    /// Whether a response reports a chosen value other than the one that its client proposed.
    #[must_use]
    pub(crate) fn is_overruled(&self) -> bool {
        matches!(self.detail(), Detail::Response { is_overruled: true, .. })
    }

    /// Whether this message is of the kind by which a node announces that change of role.
    pub(crate) fn announces(&self, change: &Self) -> bool {
        matches!(
            (change.name(), self.name()),
            (Name::Stands, Name::BullyElection | Name::TextbookElection) | (Name::Wins, Name::TextbookWon)
        )
    }

    /// The name, for display.
    #[must_use]
    pub fn title(&self) -> &str {
        self.name.as_deref().unwrap_or_default()
    }

    /// The note, for display.
    #[must_use]
    pub fn remark(&self) -> &str {
        self.about.note.as_deref().unwrap_or_default()
    }

    /// The decoded content of the event.
    #[must_use]
    pub fn detail(&self) -> Detail<'_> {
        detail(self).unwrap_or(Detail::None)
    }
}

impl Row {
    /// The name of the message or event in this row.
    #[must_use]
    pub fn name(&self) -> Name {
        self.name.as_deref().map_or(Name::Other, Name::of)
    }

    /// The protocol that the row belongs to.
    #[must_use]
    pub fn family(&self) -> Family {
        self.name.as_deref().map_or(Family::Other, Family::of)
    }

    /// Whether a node ignores the message of a client that acts as the proposer.
    #[must_use]
    pub fn ignores_client(&self) -> bool {
        ignores_client(self.name(), &self.about)
    }
}

fn ignores_client(name: Name, facts: &Facts) -> bool {
    let sender = || facts.note.as_ref()?.strip_prefix(notes::FROM)?.split_once(':')?.0.parse().ok();
    name == Name::Ignored && sender() == Some(CLIENT)
}

pub(crate) fn is_reset(facts: &Facts) -> bool {
    facts.note.as_ref().is_some_and(|note| note.starts_with(notes::RESET))
}

fn detail(event: &Event) -> Option<Detail<'_>> {
    let (facts, note) = (&event.about, event.remark());
    // A user's text appears only after the first colon.
    let (head, rest) = note.split_once(": ").unwrap_or((note, ""));
    Some(match (event.family(), event.name()) {
        (Family::Role, name) => {
            let epoch = facts.ballot.as_ref().and_then(|epoch| epoch.parse().ok());
            Detail::Transition(Transition::decode(name.as_str(), epoch, note)?)
        }
        (_, Name::Ignored) => Detail::Ignored(rest),
        (_, Name::BullyAnswer) if facts.ballot.is_some() => Detail::Stance(Stance::HasLeader),
        (_, Name::BullyAnswer) if note.starts_with(notes::TAKES_OVER) => Detail::Stance(Stance::TakesOver),
        (_, Name::BullyAnswer) => Detail::Stance(Stance::Yields),
        (_, Name::LogPromise) => Detail::LogPromise { votes: note.is_empty() },
        (_, Name::LogAccept) => Detail::LogAccept { begins_epoch: !note.is_empty() },
        (Family::Log, _) => Detail::Forwarded(head.strip_prefix(notes::CALL)?.parse().ok()?),
        (Family::Eventual, _) if facts.stamp.is_some() && !note.is_empty() => Detail::Update(match () {
            () if head.contains(notes::DELETES) => Update::Delete,
            () if facts.entry == facts.stamp => Update::Post(rest),
            () => Update::Modify(rest),
        }),
        (_, Name::RegisterHeld | Name::RegisterStore | Name::RegisterStored | Name::RegisterHolds) => {
            Detail::Timestamp(parse_ballot(note.rsplit(' ').next()?)?)
        }
        // A support bundle has no notes.
        _ if note.is_empty() => return None,
        (_, Name::TpcVote) => Detail::TpcVote { id: head, refusal: rest.strip_prefix(notes::VOTES_NO) },
        (Family::Tpc, _) => Detail::Tpc { id: head },
        _ if event.kind == Kind::Tell && head.starts_with(notes::CLIENT) => {
            Detail::Response { outcome: rest, is_overruled: rest == notes::OVERRULED }
        }
        _ => return None,
    })
}
