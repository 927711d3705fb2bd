//! Describes the messages of single-decree Paxos for traces.

use super::Message;
use crate::description::Description;

impl Message {
    pub(crate) const fn is_periodic(&self) -> bool {
        matches!(self, Self::Learn(_) | Self::Learned(_))
    }

    /// Describes each message of a batch. The batch's short description gives only the number of messages.
    pub(crate) fn in_full(&self) -> Option<String> {
        if let Self::Batch(batch) = self { Some(format!("{batch:?}")) } else { None }
    }

    pub(crate) fn about(&self) -> Description {
        let single = Description::single;
        match self {
            Self::Prepare { instance, ballot } => single("Prepare", instance, *ballot),
            Self::Promise { instance, ballot, accepted: None } => {
                single("Promise", instance, *ballot).with_note("nothing accepted")
            }
            Self::Promise { instance, ballot, accepted: Some((accepted, value)) } => {
                Description { accepted: Some(*accepted), ..single("Promise", instance, *ballot).with_value(value) }
            }
            Self::Accept { instance, ballot, value } => single("Accept", instance, *ballot).with_value(value),
            Self::Accepted { instance, ballot } => single("Accepted", instance, *ballot),
            Self::Reject { instance, ballot, promised } => {
                Description { promised: Some(*promised), ..single("Reject", instance, *ballot) }
            }
            Self::Commit { instance, ballot, value } => single("Commit", instance, *ballot).with_value(value),
            Self::Committed { instance, ballot } => single("Committed", instance, *ballot),
            Self::Learn(ask) => Description::named("Learn", format!("after {}, {} open", ask.after, ask.open.len())),
            Self::Learned(answer) => {
                let (decided, accepted) = (answer.decided.len(), answer.accepted.len());
                Description::named("Learned", format!("{decided} chosen, {accepted} accepted"))
            }
            Self::Offer { instance, ballot, value, .. } => single("Offer", instance, *ballot).with_value(value),
            Self::Vote { instance, accepted, .. } => {
                Description::named("Vote", format!("{instance}: {}", if *accepted { "accepted" } else { "refused" }))
            }
            Self::Chosen { instance, ballot, .. } => single("Commit", instance, *ballot),
            Self::Query { instance, .. } => Description::named("Query", instance.to_string()),
            Self::Report { instance, accepted, .. } => Description::named(
                "Report",
                format!("{instance}: {} accepted", if accepted.is_some() { "a value" } else { "nothing" }),
            ),
            Self::Retired { prefix } => Description::named("Retired", prefix.to_string()),
            Self::Batch(batch) => match &batch.0[..] {
                [message] => message.about(),
                messages => Description::named("Batch", format!("{} messages", messages.len())),
            },
        }
    }
}
