//! Describes the recovery's messages and records for traces.

use super::Message;
use super::memory::{Part, Record};
use super::message::{Inquiry, Page, Told};
use crate::protocol::about::About;

impl Message {
    pub(crate) fn about(&self, name: &'static str) -> About {
        let words = match self {
            Self::Blank => "I have no memory".to_owned(),
            Self::Memory { blank: true, .. } => "nor have I".to_owned(),
            Self::Memory { blank: false, .. } => "but I have".to_owned(),
            Self::Remember { life, .. } => format!("you were here in life {life}"),
            Self::Progress { batches } => format!("{batches} batches are synced here"),
            Self::Inquire(Inquiry { part, .. }) => format!("what do you know of {part}, that I may have forgotten?"),
            Self::Told(Told { part, page, .. }) => match page {
                None => format!("I may have forgotten {part} myself"),
                Some(Page::Single { rows, .. }) => format!("{} instances", rows.len()),
                Some(Page::Held { rows, .. }) => format!("{} registers", rows.len()),
                Some(Page::Log(log)) => format!("a log of {} entries", log.holds.length),
                Some(Page::Nothing) => format!("you have asked me about {part}"),
            },
        };
        About::named(name, words)
    }
}

impl Record {
    pub(crate) fn about(&self) -> About {
        match self {
            Self::Start { life } => About::named("recovery.start", format!("life {life}")),
            Self::Found => About::named("recovery.found", "the cluster is new"),
            Self::Forget { parts } => {
                let parts: Vec<&str> = parts.iter().map(|part| Part::name(*part)).collect();
                About::named("recovery.forget", format!("may have forgotten: {}", parts.join(", ")))
            }
            Self::Renew { incarnation } => About::named("recovery.renew", format!("incarnation {incarnation}")),
            Self::Recover { part } => About::named("recovery.recover", format!("remembers {part} again")),
            Self::Mark { what, .. } => About::named("recovery.mark", format!("given up by hand: {what}")),
            Self::Hear { node, heard } => About::named("recovery.hear", format!("{node} is in life {}", heard.life)),
            Self::Cluster(stored) => About::named("recovery.cluster", stored.cluster.to_string()),
        }
    }
}
