//! Describes the recovery's messages and records for traces.

use super::Message;
use super::message::{Inquiry, InquiryResponse, Page};
use super::state::{Part, Record};
use crate::description::Description;

impl Message {
    pub(crate) fn about(&self, name: &'static str) -> Description {
        let words = match self {
            Self::Blank => "no state".to_owned(),
            Self::Memory { is_invited: true, .. } => "has created the cluster".to_owned(),
            Self::Memory { blank: true, .. } => "no state either".to_owned(),
            Self::Memory { blank: false, .. } => "has state".to_owned(),
            Self::Remember { life, .. } => format!("last seen with boot ID {life}"),
            Self::Progress { batches } => format!("{batches} batches synced"),
            Self::Probe { life, .. } | Self::Present { life, .. } => format!("about boot ID {life}"),
            Self::Refused { is_duplicate: true, .. } => "another process has this node ID".to_owned(),
            Self::Refused { .. } => "not reached at its address".to_owned(),
            Self::Compare { digests } => format!("the state at index {}", digests.applied),
            Self::Compared { verdict } if [verdict.log, verdict.instances].contains(&Some(false)) => {
                "the states differ".to_owned()
            }
            Self::Compared { .. } => "no difference".to_owned(),
            Self::Inquire(Inquiry { part, .. }) => format!("requests state '{part}'"),
            Self::Told(InquiryResponse { part, page, .. }) => match page {
                None => format!("state '{part}' is unavailable: also recovering"),
                Some(Page::Single { rows, .. }) => format!("{} instances", rows.len()),
                Some(Page::Held { rows, .. }) => format!("{} registers", rows.len()),
                Some(Page::Keys { rows, .. }) => format!("{} keys", rows.len()),
                Some(Page::Log(log)) => format!("a log of {} entries", log.holds.length),
                Some(Page::Nothing) => format!("nothing to send for '{part}'"),
            },
        };
        Description::named(name, words)
    }
}

impl Record {
    pub(crate) fn about(&self) -> Description {
        match self {
            Self::Start { life } => Description::named("recovery.start", format!("boot ID {life}")),
            Self::Check { unchecked: Some(_) } => Description::named("recovery.check", "the directory check has begun"),
            Self::Check { unchecked: None } => Description::named("recovery.check", "the directory check has ended"),
            Self::Found => Description::named("recovery.found", "the cluster is new"),
            Self::Forget { parts } => {
                let parts: Vec<&str> = parts.iter().map(|part| Part::name(*part)).collect();
                Description::named("recovery.forget", format!("possibly lost: {}", parts.join(", ")))
            }
            Self::Renew { incarnation } => Description::named("recovery.renew", format!("incarnation {incarnation}")),
            Self::Recover { part } => Description::named("recovery.recover", format!("recovered '{part}'")),
            Self::Mark { what, .. } => Description::named("recovery.mark", format!("forced recovery: {what}")),
            Self::Hear { node, heard } => {
                Description::named("recovery.hear", format!("{node} has boot ID {}", heard.life))
            }
            Self::RolledBack { witness } => {
                Description::named("recovery.rolled_back", format!("{witness} has seen a later state"))
            }
            Self::Cluster(stored) => Description::named("recovery.cluster", stored.cluster.to_string()),
        }
    }
}
