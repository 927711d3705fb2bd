//! Describes the recovery's messages and records for traces.

use super::Message;
use super::message::{Inquiry, InquiryResponse, Page};
use super::state::{Part, Record};
use crate::description::Description;

impl Message {
    pub(crate) fn about(&self, name: &'static str) -> Description {
        let words = match self {
            Self::Blank => "I have no memory".to_owned(),
            Self::Memory { blank: true, .. } => "nor have I".to_owned(),
            Self::Memory { blank: false, .. } => "but I have".to_owned(),
            Self::Remember { life, .. } => format!("you were here in life {life}"),
            Self::Progress { batches } => format!("{batches} batches are synced here"),
            Self::Inquire(Inquiry { part, .. }) => format!("what do you know of {part}, that I may have forgotten?"),
            Self::Told(InquiryResponse { part, page, .. }) => match page {
                None => format!("I may have forgotten {part} myself"),
                Some(Page::Single { rows, .. }) => format!("{} instances", rows.len()),
                Some(Page::Held { rows, .. }) => format!("{} registers", rows.len()),
                Some(Page::Log(log)) => format!("a log of {} entries", log.holds.length),
                Some(Page::Nothing) => format!("you have asked me about {part}"),
            },
        };
        Description::named(name, words)
    }
}

impl Record {
    pub(crate) fn about(&self) -> Description {
        match self {
            Self::Start { life } => Description::named("recovery.start", format!("life {life}")),
            Self::Found => Description::named("recovery.found", "the cluster is new"),
            Self::Forget { parts } => {
                let parts: Vec<&str> = parts.iter().map(|part| Part::name(*part)).collect();
                Description::named("recovery.forget", format!("may have forgotten: {}", parts.join(", ")))
            }
            Self::Renew { incarnation } => Description::named("recovery.renew", format!("incarnation {incarnation}")),
            Self::Recover { part } => Description::named("recovery.recover", format!("remembers {part} again")),
            Self::Mark { what, .. } => Description::named("recovery.mark", format!("given up by hand: {what}")),
            Self::Hear { node, heard } => {
                Description::named("recovery.hear", format!("{node} is in life {}", heard.life))
            }
            Self::Cluster(stored) => Description::named("recovery.cluster", stored.cluster.to_string()),
        }
    }
}
