//! Applies the chosen entries to services that never crash and neither write nor restore a snapshot, and checks the
//! invariants after each entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use synod_protocol::log::entries::{Command as LogCommand, Entry};
use synod_protocol::log::state::Snapshot;
use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Command, RequestKey};
use synod_protocol::service::reply::{Position, Refusal, Reply};
use synod_protocol::types::NodeId;

use super::bound::Bound;
use super::expiry::Leases;
use super::grants::Grants;
use super::rule;
use super::shadows::Shadows;
use crate::check::{Verdict, ensure};

/// The replay of one generation's log.
#[derive(Debug, Clone, Default)]
pub(crate) struct Replay {
    services: Services,
    /// The state hash after each slot, from slot 1 on.
    hashes: Vec<u64>,
    /// The last request of each client, and the first answer to it.
    requests: BTreeMap<String, (u64, Reply)>,
    /// The answers to commands without a request id.
    replies: BTreeMap<u64, Reply>,
    pub(super) grants: Grants,
    bound: Bound,
    shadows: Shadows,
    /// The commands chosen since the last query, each with its slot and the leases after it.
    news: Vec<(u64, Arc<[u8]>, Leases)>,
    /// The entries that made a node a learner, or ended that: the node, and which of the two.
    pub(super) learned: BTreeMap<u64, (NodeId, bool)>,
    pub(super) fenced: u64,
}

impl Replay {
    /// A replay that begins with this state. It has no hashes by log index.
    pub(crate) fn resume(services: Services) -> Self {
        Self { grants: Grants::of(&services), bound: Bound::of(&services), services, ..Self::default() }
    }

    pub(crate) const fn services(&self) -> &Services {
        &self.services
    }

    /// The state hash after a slot.
    pub(super) fn hash_at(&self, slot: u64) -> Option<u64> {
        match usize::try_from(slot).ok()?.checked_sub(1) {
            None => Some(Services::default().state_hash()),
            Some(at) => self.hashes.get(at).copied(),
        }
    }

    /// The last applied request of a client.
    pub(super) fn last_request(&self, client: &str) -> Option<&(u64, Reply)> {
        self.requests.get(client)
    }

    /// The answer to the entry in a slot, if it had no request id.
    pub(super) fn reply_at(&self, slot: u64) -> Option<&Reply> {
        self.replies.get(&slot)
    }

    /// The present learners; some may be members.
    pub(super) fn learners(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.services.learners().addresses().keys().copied()
    }

    pub(crate) fn take_news(&mut self) -> Vec<(u64, Arc<[u8]>, Leases)> {
        std::mem::take(&mut self.news)
    }

    /// Applies the next entry.
    pub(crate) fn apply(&mut self, slot: u64, entry: &Entry) -> Verdict {
        let at = Position { epoch: entry.epoch.round, counter: slot };
        let bytes: &[u8] = match &entry.command {
            LogCommand::Noop | LogCommand::Identify(_) | LogCommand::Members(_) => &[],
            LogCommand::Service(bytes) => bytes,
        };
        let reply = self.services.apply(at, bytes, &mut Vec::new());
        self.hashes.push(self.services.state_hash());
        let Ok(command) = Command::decode(bytes) else { return Ok(()) };
        if let LogCommand::Service(bytes) = &entry.command {
            self.news.push((slot, Arc::clone(bytes), Leases::of(&self.services)));
        }
        if let Action::Learner { node, address } = command.action {
            self.learned.insert(slot, (node, address.is_some()));
        }
        self.grants.applied(&command, slot, &reply, &self.services)?;
        self.bound.applied(&command, slot, &reply, &self.services)?;
        let applied = |request: RequestKey<'_>| {
            self.requests.get(request.client).is_some_and(|(last, _)| *last >= request.sequence)
        };
        let is_retry = command.request.is_some_and(applied);
        self.shadows.applied(bytes, is_retry, &reply, &self.services)?;
        if !is_retry {
            self.fence(&command.action, &reply)?;
        }
        match command.request {
            Some(request) => self.once(request, reply),
            None => {
                self.replies.insert(slot, reply);
                Ok(())
            }
        }
    }

    /// A repeated request must change nothing, and get the same answer.
    fn once(&mut self, RequestKey { client, sequence }: RequestKey<'_>, reply: Reply) -> Verdict {
        match self.requests.get(client) {
            // A client that waited for a lock gets the outcome under the same request id when the wait ends.
            Some((last, first)) if *last == sequence => {
                let waited = matches!((first, &reply), (Reply::Lock { .. }, Reply::Lock { .. }));
                ensure(waited || *first == reply, rule::ONCE, || {
                    format!("{client}/{sequence} returned {first:?} and then {reply:?}")
                })
            }
            Some((last, _)) if *last > sequence => {
                let refused = matches!(reply, Reply::Refused(Refusal::Superseded { .. }));
                ensure(refused, rule::ONCE, || {
                    format!("{client}/{sequence} arrives after {last}, but returns {reply:?}")
                })
            }
            _ => {
                self.requests.insert(client.to_owned(), (sequence, reply));
                Ok(())
            }
        }
    }

    /// A write with a token must be refused for it exactly if that grant no longer holds.
    fn fence(&mut self, action: &Action<'_>, reply: &Reply) -> Verdict {
        let (Action::KvPut { fence: Some(fence), .. }
        | Action::KvDelete { fence: Some(fence), .. }
        | Action::KvCas { fence: Some(fence), .. }) = action
        else {
            return Ok(());
        };
        let holds = self.grants.holds(*fence);
        let refused = matches!(reply, Reply::Refused(Refusal::TokenOld { .. }));
        self.fenced += u64::from(refused);
        ensure(holds != refused, rule::FENCED, || format!("{fence:?} returns {reply:?}, with {:?}", self.grants))
    }

    /// Restores an early backup, and compares it with the present state.
    pub(super) fn restore(&self) -> Verdict {
        self.shadows.restore(&self.services)
    }

    pub(super) fn check_snapshot(&self, node: NodeId, snapshot: &Snapshot) -> Verdict {
        let (found, expected) = (snapshot.state.state_hash(), self.hash_at(snapshot.slot));
        ensure(Some(found) == expected, rule::SNAPSHOT, || {
            format!(
                "{node} has a snapshot at index {} with state hash {found:x}, expected {expected:x?}",
                snapshot.slot
            )
        })
    }
}
