//! Describes the log's messages and records for traces.

use std::borrow::Cow;

use super::entries::{Command, Entry};
use super::state::Record;
use super::{Message, Piece};
use crate::description::Description;
use crate::service::command::Command as ServiceCommand;
use crate::types::Ballot;

/// The last commit index and length that a leader and a follower exchanged, to detect redundant idle messages.
#[derive(Debug, Default, PartialEq, Eq, Clone, Copy)]
pub struct Repeated {
    committed: Option<u64>,
    length: Option<u64>,
}

impl Message {
    /// Whether this is a message of phase 1.
    pub const fn is_of_campaign(&self) -> bool {
        matches!(self, Self::Prepare { .. } | Self::Promise { .. } | Self::Reject { .. })
    }

    pub(crate) const fn is_periodic(&self) -> bool {
        self.is_idle() || matches!(self, Self::Accepted { .. })
    }

    /// Whether this is an Accept without entries.
    pub const fn is_idle(&self) -> bool {
        matches!(self, Self::Accept { began: None, entries, .. } if entries.is_empty())
    }

    /// Whether this message carries nothing new since the last one between the same nodes. Updates `last`.
    pub fn repeats(&self, last: &mut Repeated) -> bool {
        let now = match self {
            Self::Accept { committed, .. } if self.is_idle() => Repeated { committed: Some(*committed), ..*last },
            Self::Accepted { length, .. } => Repeated { length: *length, ..*last },
            Self::Accept { committed, .. } => {
                last.committed = Some(*committed);
                return false;
            }
            _ => return false,
        };
        std::mem::replace(last, now) == now
    }

    pub(crate) fn about(&self, name: &'static str) -> Description {
        match self {
            Self::Prepare { epoch }
            | Self::Confirm { epoch, .. }
            | Self::Confirmed { epoch, .. }
            | Self::Lead { epoch } => Description::new(name, Some(*epoch)),
            Self::Promise { epoch, holds, votes, .. } => Description {
                accepted: holds.accepted,
                counter: Some(holds.length),
                committed: Some(holds.committed),
                note: (!votes).then_some(Cow::Borrowed("does not vote")),
                ..Description::new(name, Some(*epoch))
            },
            Self::Reject { epoch, promised } => {
                Description { promised: Some(*promised), ..Description::new(name, Some(*epoch)) }
            }
            Self::Accept { epoch, began, after, entries, committed, .. } => Description {
                counter: Some(after + entries.len() as u64),
                entries: Some(entries.len() as u64),
                committed: Some(*committed),
                note: began.is_some().then_some(Cow::Borrowed("begins the epoch")),
                ..Description::new(name, Some(*epoch))
            },
            Self::Accepted { epoch, length } => {
                Description { counter: *length, ..Description::new(name, Some(*epoch)) }
            }
            Self::Fetch { epoch, after, .. } => Description { counter: Some(*after), ..Description::new(name, *epoch) },
            Self::Fetched { epoch, piece: Piece::Entries { after, entries } } => Description {
                counter: Some(after + entries.len() as u64),
                entries: Some(entries.len() as u64),
                ..Description::new(name, *epoch)
            },
            Self::Fetched { epoch, piece: Piece::Rows { slot, .. } } => {
                Description { counter: Some(*slot), ..Description::new(name, *epoch) }.with_note("snapshot chunk")
            }
        }
    }

    pub(crate) fn in_full(&self) -> String {
        let (name, epoch, what) = match self {
            Self::Prepare { epoch } => ("LogPrepare", Some(*epoch), String::new()),
            Self::Promise { epoch, holds, votes, .. } => {
                let (accepted, length, committed) = (format_epoch(holds.accepted), holds.length, holds.committed);
                let vote = if *votes { "" } else { ", no vote" };
                let what = format!(", holds {length} of {accepted}, {committed} committed{vote}");
                ("LogPromise", Some(*epoch), what)
            }
            Self::Reject { epoch, promised } => ("LogReject", Some(*epoch), format!(", promised {promised}")),
            Self::Accept { epoch, began, after, entries, committed, .. } => {
                let began = began.map_or_else(String::new, |began| {
                    format!(", began with {} of {} up to {}", began.length, format_epoch(began.accepted), began.start)
                });
                let what = format!(", after {after}: {}, {committed} committed{began}", format_entries(entries));
                ("LogAccept", Some(*epoch), what)
            }
            Self::Accepted { epoch, length: Some(length) } => {
                ("LogAccepted", Some(*epoch), format!(", up to {length}"))
            }
            Self::Accepted { epoch, length: None } => ("LogAccepted", Some(*epoch), ", not synchronised".to_owned()),
            Self::Fetch { epoch, after, offset, .. } => {
                ("Fetch", *epoch, format!(", after {after} from byte {offset}"))
            }
            Self::Fetched { epoch, piece: Piece::Entries { after, entries } } => {
                ("Fetched", *epoch, format!(", after {after}: {}", format_entries(entries)))
            }
            Self::Fetched { epoch, piece: Piece::Rows { slot, offset, rows, next, .. } } => {
                let last = if next.is_none() { ", last chunk" } else { "" };
                let what = format!(", snapshot of {slot}: {} bytes of rows from {offset}{last}", rows.len());
                ("Fetched", *epoch, what)
            }
            Self::Confirm { epoch, round } => ("Confirm", Some(*epoch), format!(", round {round}")),
            Self::Confirmed { epoch, round } => ("Confirmed", Some(*epoch), format!(", round {round}")),
            Self::Lead { epoch } => ("Lead", Some(*epoch), String::new()),
        };
        let about = epoch.map_or_else(String::new, |epoch| epoch.to_string());
        format!("{name}({about}{what})")
    }
}

impl Record {
    pub(crate) fn about(&self) -> Description {
        match self {
            Self::Promise { epoch } => Description::new("log.promise", Some(*epoch)),
            Self::Append { after, entries } => Description::entries("log.append", None, *after, entries.len()),
            Self::Sync { epoch, after, entries } => {
                Description::entries("log.sync", Some(*epoch), *after, entries.len())
            }
            Self::Install { epoch, snapshot, entries } => {
                Description::entries("log.install", Some(*epoch), snapshot.slot, entries.len())
            }
            Self::Compact { through, .. } => {
                Description { counter: Some(*through), ..Description::new("log.compact", None) }
            }
            Self::Commit { slot } => Description { committed: Some(*slot), ..Description::new("log.commit", None) },
            Self::Fill { after, entries } => Description::entries("log.fill", None, *after, entries.len()),
            Self::Restore { accepted, after, entries, .. } => {
                Description::entries("log.restore", Some(*accepted), *after, entries.len())
            }
            Self::Prove => Description::named("log.prove", "may vote"),
        }
    }

    pub(crate) fn in_full(&self) -> String {
        match self {
            Self::Promise { epoch } => format!("promised epoch {epoch}"),
            Self::Append { after, entries } => format!("appended after {after}: {}", format_entries(entries)),
            Self::Sync { epoch, after, entries } => {
                format!("synchronised with epoch {epoch}, after {after}: {}", format_entries(entries))
            }
            Self::Install { epoch, snapshot, entries } => {
                let (slot, entries) = (snapshot.slot, format_entries(entries));
                format!("synchronised with epoch {epoch} from snapshot {slot}, then {entries}")
            }
            Self::Compact { snapshot, through } => {
                format!("snapshot of {}; compacted up to {through}", snapshot.slot)
            }
            Self::Commit { slot } => format!("committed up to {slot}"),
            Self::Fill { after, entries } => format!("repaired after {after}: {}", format_entries(entries)),
            Self::Restore { accepted, after, entries, .. } => {
                format!("adopted the log of epoch {accepted}, after {after}: {}", format_entries(entries))
            }
            Self::Prove => "may vote".to_owned(),
        }
    }
}

fn format_entries(entries: &[Entry]) -> String {
    let one = |entry: &Entry| match &entry.command {
        Command::Noop => format!("[{} empty]", entry.epoch),
        Command::Identify(_) => format!("[{} cluster ID]", entry.epoch),
        Command::Members(members) => format!("[{} members {members:?}]", entry.epoch),
        Command::Service(bytes) => format!("[{} {}]", entry.epoch, format_command(bytes)),
    };
    if entries.is_empty() { "nothing".to_owned() } else { entries.iter().map(one).collect::<Vec<_>>().join(" ") }
}

/// Formats an encoded service command for a trace.
pub(crate) fn format_command(command: &[u8]) -> String {
    ServiceCommand::decode(command).map_or_else(|error| error.to_string(), |command| format!("{:?}", command.action))
}

pub(crate) fn format_epoch(epoch: Option<Ballot>) -> String {
    epoch.map_or_else(|| "none".to_owned(), |epoch| epoch.to_string())
}
