//! Describes calls between a node and the leader for traces.

use super::Message;
use crate::description::{Description, notes};
use crate::log::trace::format_command;

impl Message {
    pub(crate) fn about(&self, name: &'static str) -> Description {
        match self {
            Self::Forward { id, .. } | Self::Answer { id, .. } | Self::AskRead { id } | Self::Renew { id, .. } => {
                Description { call: Some(*id), ..Description::new(name, None) }
            }
            Self::Change { id, change } => Description::named(name, format!("{}{id}: {change:?}", notes::CALL)),
            Self::Unchanged { id, why } => Description::named(name, format!("{}{id}: {why:?}", notes::CALL)),
            Self::Copied { number } => Description { counter: Some(*number), ..Description::new(name, None) },
            Self::Transfer { node } => Description::named(name, format!("to {node}")),
            Self::ReadAt { id, slot } => {
                Description { counter: *slot, call: Some(*id), ..Description::new(name, None) }
            }
        }
    }

    pub(crate) fn in_full(&self) -> String {
        match self {
            Self::Forward { id, command, .. } => format!("Forward({id}, {})", format_command(command)),
            Self::Answer { id, reply: Some(_), .. } => format!("Answer({id}, applied)"),
            Self::Answer { id, reply: None, .. } => format!("Answer({id}, not taken)"),
            Self::Change { id, change } => format!("Change({id}, {change:?})"),
            Self::Unchanged { id, why } => format!("Unchanged({id}, {why:?})"),
            Self::AskRead { id } => format!("AskRead({id})"),
            Self::Copied { number } => format!("Copied({number})"),
            Self::Transfer { node } => format!("Transfer({node})"),
            Self::Renew { id, sessions, .. } => match sessions.as_slice() {
                [session] => format!("Renew({id}, session {session})"),
                many => format!("Renew({id}, {} sessions)", many.len()),
            },
            Self::ReadAt { id, slot: Some(slot) } => format!("ReadAt({id}, from {slot} on)"),
            Self::ReadAt { id, slot: None } => format!("ReadAt({id}, not here)"),
        }
    }
}
