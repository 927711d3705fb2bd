//! Describes the messages of single-decree Paxos for traces.

use super::Message;
use crate::protocol::about::About;

impl Message {
    pub(crate) fn about(&self) -> About {
        match self {
            Self::Prepare { instance, ballot } => About::single("Prepare", instance, *ballot),
            Self::Promise { instance, ballot, accepted: None } => {
                About::single("Promise", instance, *ballot).with_note("nothing accepted")
            }
            Self::Promise { instance, ballot, accepted: Some((accepted, value)) } => {
                About { accepted: Some(*accepted), ..About::single("Promise", instance, *ballot).with_value(value) }
            }
            Self::Accept { instance, ballot, value } => About::single("Accept", instance, *ballot).with_value(value),
            Self::Accepted { instance, ballot } => About::single("Accepted", instance, *ballot),
            Self::Reject { instance, ballot, promised } => {
                About { promised: Some(*promised), ..About::single("Reject", instance, *ballot) }
            }
            Self::Commit { instance, ballot, value } => About::single("Commit", instance, *ballot).with_value(value),
            Self::Committed { instance, ballot } => About::single("Committed", instance, *ballot),
            Self::Learn(ask) => About::named("Learn", format!("after {}, {} open", ask.after, ask.open.len())),
            Self::Learned(answer) => {
                let (decided, accepted) = (answer.decided.len(), answer.accepted.len());
                About::named("Learned", format!("{decided} decided, {accepted} accepted"))
            }
        }
    }
}
