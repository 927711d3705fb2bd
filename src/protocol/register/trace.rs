//! Describes the registers' messages and records for traces.

use super::state::{Record, Timestamped};
use super::{Done, Failure, Message};
use crate::description::Description;

impl Message {
    pub(crate) fn about(&self, name: &'static str) -> Description {
        match self {
            Self::Query(query) => {
                Description { call: Some(query.call), ..Description::named(name, format!("'{}'", query.name)) }
            }
            Self::Held(answer) => match &answer.held {
                Some(held) => describe_copy(name, held),
                None => Description::named(name, "never written"),
            },
            Self::Store(store) => describe_copy(name, &store.held),
            Self::Stored(stored) => Description::named(name, format!("holds {}", stored.timestamp)),
        }
    }
}

impl Record {
    pub(crate) fn about(&self) -> Description {
        describe_copy("register.holds", &self.held)
    }
}

/// Describes the result of a call.
pub(crate) fn describe_result(result: &Result<Done, Failure>) -> String {
    match result {
        Ok(Done::Written(timestamp)) => format!("written at {timestamp}"),
        Ok(Done::Read(Some(held))) => format!("read the value written at {}", held.timestamp),
        Ok(Done::Read(None)) => "read: never written".to_owned(),
        Err(Failure::Unavailable { .. }) => "unavailable".to_owned(),
        Err(Failure::Unknown { timestamp, .. }) => format!("outcome unknown at {timestamp}"),
        Err(Failure::NoMember) => "not a member".to_owned(),
        Err(Failure::Full) => "full".to_owned(),
        Err(Failure::NoRoom) => "disk full".to_owned(),
        Err(Failure::Restarted) => "restarted".to_owned(),
    }
}

fn describe_copy(name: &'static str, held: &Timestamped) -> Description {
    Description::named(name, format!("at {}", held.timestamp)).with_value(&held.value)
}
