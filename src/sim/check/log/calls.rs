//! Follows each client write from its first attempt into the log.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::log::entries::{Command as EntryCommand, Entry};
use synod_protocol::service::command::{Action, Command};
use synod_protocol::types::{Ballot, NodeId};
use xxhash_rust::xxh3::xxh3_64;

use super::rule;
use crate::check::{Verdict, ensure};

/// Identifies a call in a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CallId {
    /// The request ID `client-N/SEQUENCE`.
    Request { client: usize, sequence: u64 },
    /// A call without a request ID, whose value begins with `value-N`.
    Value(u64),
    /// The hash of the call's encoded command.
    Command { hash: u64, has_request_id: bool },
}

impl CallId {
    /// Identifies a call by its encoded command. Returns `None` for internal commands, which no client sent.
    pub(super) fn of_command(bytes: &[u8]) -> Option<Self> {
        let command = Command::decode(bytes).ok()?;
        let is_internal = matches!(
            command.action,
            Action::Expire
                | Action::Learner { .. }
                | Action::Acceptors { .. }
                | Action::InstanceLimit { .. }
                | Action::InstanceByteLimit { .. }
                | Action::Retire { .. }
                | Action::Skip { .. }
                | Action::SessionsIdle
                | Action::SessionsRenewed { .. }
                | Action::SessionExpire { .. }
        );
        // Skip the first nine bytes: they hold the version and the time, which the leader fills in.
        let hash = xxh3_64(bytes.get(9..)?);
        (!is_internal).then_some(Self::Command { hash, has_request_id: command.request.is_some() })
    }

    const fn has_request_id(self) -> bool {
        matches!(self, Self::Request { .. } | Self::Command { has_request_id: true, .. })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ChangeKind {
    Add,
    Learn,
    Remove,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Calls {
    calls: BTreeMap<CallId, Call>,
    /// For each node, the latest ballot round in which it has seen an entry committed.
    rounds: BTreeMap<NodeId, u64>,
    /// Every membership change that was requested.
    pub(crate) changes: BTreeSet<(NodeId, ChangeKind)>,
    /// Whether the log has entries of calls from before the run.
    pub(crate) is_partial: bool,
    /// Whether calls are identified by the hash of their whole command, instead of by a request ID or value in it.
    is_exact: bool,
}

#[derive(Debug, Clone, Default)]
struct Call {
    sent: u64,
    is_refused: bool,
    is_committed: bool,
    /// The log index and epoch of each entry that carries this call on any disk, by entry hash.
    entries: BTreeMap<u64, (u64, Ballot)>,
}

impl Call {
    /// Counts the call's entries that may still be chosen, which are those beyond the commit index.
    fn open_entries(&self, committed: u64) -> usize {
        self.entries.values().filter(|(slot, _)| *slot > committed).count()
    }
}

impl Calls {
    /// Creates a tracker that identifies calls by [`CallId::of_command`].
    pub(super) fn exact() -> Self {
        Self { is_exact: true, ..Self::default() }
    }

    pub(super) fn is_requested(&self, node: NodeId, kind: ChangeKind) -> bool {
        self.is_partial || self.changes.contains(&(node, kind))
    }

    pub(crate) fn send(&mut self, id: CallId, now: u64) {
        self.calls.entry(id).or_insert_with(|| Call { sent: now, ..Call::default() });
    }

    pub(crate) fn is_committed(&self, id: CallId) -> bool {
        self.calls.get(&id).is_some_and(|call| call.is_committed)
    }

    /// The client got a definite failure, so no entry of the call may be chosen.
    pub(crate) fn refuse(&mut self, id: CallId, committed: u64) -> Verdict {
        let Some(call) = self.calls.get_mut(&id) else { return Ok(()) };
        call.is_refused = true;
        ensure(!call.is_committed && call.open_entries(committed) == 0, rule::TAKEN_BACK, || {
            format!("{id:?} gets a definite fault, but has entries at {:?}", call.entries.values())
        })
    }

    /// Checks a node's claim that a command was not appended to the log. Calls with a request ID are exempt, because an
    /// earlier attempt may have been appended.
    pub(crate) fn check_returned(&mut self, command: &[u8], committed: u64) -> Verdict {
        let Some((id, call)) = self.find(command).filter(|(id, _)| !id.has_request_id()) else { return Ok(()) };
        ensure(!call.is_committed && call.open_entries(committed) == 0, rule::TAKEN_BACK, || {
            format!("{id:?} is returned by its leader, but has entries at {:?}", call.entries.values())
        })
    }

    /// Records that a node has seen a commit in this ballot round. From then on, the node may report that its
    /// uncommitted entries from earlier rounds are lost.
    pub(crate) fn supersede(&mut self, node: NodeId, round: u64) {
        let known = self.rounds.entry(node).or_default();
        if round > *known {
            *known = round;
            for call in self.calls.values_mut() {
                call.entries.retain(|_, (_, epoch)| epoch.node != node || epoch.round >= round);
            }
        }
    }

    /// Records that a disk has stored this entry.
    pub(crate) fn append(&mut self, entry: &Entry, slot: u64, committed: u64) -> Verdict {
        let EntryCommand::Service(command) = &entry.command else { return Ok(()) };
        let is_superseded = self.rounds.get(&entry.epoch.node).is_some_and(|round| *round > entry.epoch.round);
        let Some((id, call)) = self.find(command) else { return Ok(()) };
        call.entries.extend((!is_superseded).then_some((entry.hash, (slot, entry.epoch))));
        ensure(call.open_entries(committed) <= 1 || id.has_request_id(), rule::TAKEN_BACK, || {
            format!("{id:?} has no request ID, but entries at {:?}", call.entries.values())
        })
    }

    /// Records that a command is committed at `slot`. Returns when its client first sent it.
    pub(crate) fn commit(&mut self, command: &[u8], slot: u64) -> Result<Option<u64>, crate::check::BrokenInvariant> {
        let Some(id) = self.identify(command) else { return Ok(None) };
        let call = self.calls.get_mut(&id);
        let is_due = call.as_ref().map_or(self.is_partial, |call| !call.is_committed || id.has_request_id());
        ensure(is_due, rule::PROPOSED, || {
            format!("entry {slot} is {:.300}", format!("{:?}", Command::decode(command)))
        })?;
        let Some(call) = call else { return Ok(None) };
        call.is_committed = true;
        ensure(!call.is_refused, rule::TAKEN_BACK, || {
            format!("{id:?} is committed at {slot}, after a definite fault")
        })?;
        Ok(Some(call.sent))
    }

    fn find(&mut self, command: &[u8]) -> Option<(CallId, &mut Call)> {
        let id = self.identify(command)?;
        Some((id, self.calls.get_mut(&id)?))
    }

    fn identify(&self, command: &[u8]) -> Option<CallId> {
        if self.is_exact {
            return CallId::of_command(command);
        }
        Some(match Command::decode(command).ok()?.request {
            Some(key) => CallId::Request {
                client: number_after(b"client-", key.client.as_bytes())? as usize,
                sequence: key.sequence,
            },
            None => CallId::Value(number_after(b"value-", command)?),
        })
    }
}

/// Returns the highest number that follows `label` in `bytes`. The highest is the newly written value; a transaction's
/// comparisons may also mention older values.
fn number_after(label: &[u8], bytes: &[u8]) -> Option<u64> {
    let number = |at: usize| {
        let digits = bytes[at + label.len()..].split(|byte| !byte.is_ascii_digit()).next()?;
        str::from_utf8(digits).ok()?.parse().ok()
    };
    memchr::memmem::find_iter(bytes, label).filter_map(number).max()
}
