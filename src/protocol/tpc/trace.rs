//! Describes the messages of two-phase commit for traces.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Message;
use crate::description::{Description, notes};
use crate::types::NodeId;

impl Message {
    pub(crate) fn about(&self, name: &'static str) -> Description {
        let what = match self {
            Self::Prepare { id, changes } => format!("{id}: {}", format_changes(changes)),
            Self::Vote { id, refusal: Some(refusal) } => format!("{id}: {}{refusal}", notes::VOTES_NO),
            Self::Vote { id, refusal: None } => format!("{id}: yes"),
            Self::Commit { id } | Self::Abort { id } => id.to_string(),
            Self::Acknowledge { id } | Self::Inquire { id } => id.to_string(),
        };
        Description::named(name, what)
    }
}

/// Formats changes as `A -20, B +20`.
pub(super) fn format_changes(changes: &BTreeMap<Arc<str>, i64>) -> String {
    let each: Vec<String> = changes.iter().map(|(account, change)| format!("{account} {change:+}")).collect();
    each.join(", ")
}

/// Formats nodes as `8000, 8001`.
pub(super) fn nodes(nodes: &[NodeId]) -> String {
    let each: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    each.join(", ")
}
