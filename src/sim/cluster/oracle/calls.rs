//! Follows each client write from its first attempt into the log.

use std::collections::BTreeMap;

use synod_protocol::log::entries::{Command as EntryCommand, Entry};
use synod_protocol::service::command::Command;
use synod_protocol::service::reply::Position;

use super::rule;
use crate::check::{Verdict, ensure};

/// Identifies a call in a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CallId {
    /// It has the request ID `client-N/SEQUENCE`.
    Request { client: usize, sequence: u64 },
    /// It has none, but its value begins with `value-N`.
    Value(u64),
}

#[derive(Default)]
pub(crate) struct Calls(BTreeMap<CallId, Call>);

#[derive(Default)]
struct Call {
    sent: u64,
    is_refused: bool,
    is_committed: bool,
    /// The positions of its entries on any disk, by hash.
    entries: BTreeMap<u64, Position>,
}

impl Call {
    /// How many of its entries can still be chosen: their index is free, and no entry of a later round precedes them.
    fn open_entries(&self, committed: Position) -> usize {
        self.entries.values().filter(|at| at.counter > committed.counter && at.epoch >= committed.epoch).count()
    }
}

impl Calls {
    pub(crate) fn send(&mut self, id: CallId, now: u64) {
        self.0.insert(id, Call { sent: now, ..Call::default() });
    }

    pub(crate) fn is_committed(&self, id: CallId) -> bool {
        self.0.get(&id).is_some_and(|call| call.is_committed)
    }

    /// The client was told that the call has reached no log.
    pub(crate) fn refuse(&mut self, id: CallId, committed: Position) -> Verdict {
        let Some(call) = self.0.get_mut(&id) else { return Ok(()) };
        call.is_refused = true;
        ensure(!call.is_committed && call.open_entries(committed) == 0, rule::TAKEN_BACK, || {
            format!("{id:?} gets a definite fault, but has entries at {:?}", call.entries.values())
        })
    }

    /// A disk has this entry.
    pub(super) fn append(&mut self, entry: &Entry, slot: u64, committed: Position) -> Verdict {
        let EntryCommand::Service(command) = &entry.command else { return Ok(()) };
        let Some((id, call)) = self.find(command) else { return Ok(()) };
        call.entries.insert(entry.hash, Position { epoch: entry.epoch.round, counter: slot });
        ensure(call.open_entries(committed) <= 1 || matches!(id, CallId::Request { .. }), rule::TAKEN_BACK, || {
            format!("{id:?} has no request ID, but entries at {:?}", call.entries.values())
        })
    }

    /// Returns when the command's client first sent it.
    pub(super) fn commit(&mut self, command: &[u8], slot: u64) -> Result<Option<u64>, crate::check::BrokenInvariant> {
        let Some((id, call)) = self.find(command) else { return Ok(None) };
        let is_repeated = std::mem::replace(&mut call.is_committed, true) && matches!(id, CallId::Value(_));
        ensure(!call.is_refused && !is_repeated, rule::TAKEN_BACK, || {
            format!("{id:?} is committed at {slot}, after a definite fault or for the second time")
        })?;
        Ok(Some(call.sent))
    }

    fn find(&mut self, command: &[u8]) -> Option<(CallId, &mut Call)> {
        let id = match Command::decode(command).ok()?.request {
            Some(key) => CallId::Request {
                client: number_after(b"client-", key.client.as_bytes())? as usize,
                sequence: key.sequence,
            },
            None => CallId::Value(number_after(b"value-", command)?),
        };
        Some((id, self.0.get_mut(&id)?))
    }
}

/// The highest number that follows the label: a transaction also names earlier values, in its comparisons.
fn number_after(label: &[u8], bytes: &[u8]) -> Option<u64> {
    let number = |at: usize| {
        let digits = bytes[at + label.len()..].split(|byte| !byte.is_ascii_digit()).next()?;
        str::from_utf8(digits).ok()?.parse().ok()
    };
    memchr::memmem::find_iter(bytes, label).filter_map(number).max()
}
