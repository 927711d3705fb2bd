//! Two more copies of the reference state: one that evicts clients' records at once, and a backup that is restored when
//! the run ends.

use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Command, V6};
use synod_protocol::service::limits::Limits;
use synod_protocol::service::reply::{LockStatus, Position, Refusal, Reply};

use super::rule;
use crate::check::{Verdict, ensure};

/// Extra copies of the reference state machine, made once the log uses the newest version.
#[derive(Debug, Clone, Default)]
pub(super) struct Shadows {
    evicting: Option<Services>,
    backup: Option<Services>,
}

impl Shadows {
    /// Applies an entry to the copy that keeps only one client record, and checks that it responds like the reference
    /// state machine. For a retry, the copy may instead report that the outcome or the result is unknown.
    pub(super) fn applied(&mut self, bytes: &[u8], is_retry: bool, reply: &Reply, services: &Services) -> Verdict {
        let Some(evicting) = &mut self.evicting else {
            if services.version() >= V6 {
                self.evicting = Some(services.limited_to(Limits { clients: 1, clients_bytes: 0, ..Limits::default() }));
                self.backup = Some(services.clone());
            }
            return Ok(());
        };
        let at = services.applied();
        let other = evicting.apply(at, bytes, &mut Vec::new());
        let is_unknown =
            matches!(other, Reply::Refused(Refusal::RequestUnknown { .. } | Refusal::ResultEvicted { .. }));
        ensure(other == *reply || is_retry && is_unknown, rule::EVICTED, || {
            format!("entry {at} returns {reply:?}, but {other:?} after an eviction")
        })
    }

    /// A restored cluster must issue IDs, tokens and versions beyond those of the old one.
    pub(super) fn restore(&self, last: &Services) -> Verdict {
        let Some(mut restored) = self.backup.clone() else { return Ok(()) };
        restored.start_new_cluster(0);
        let (old, new) = (next_issued_ids(last.clone()), next_issued_ids(restored));
        ensure(old.iter().zip(&new).all(|(old, new)| new.is_none() || old <= new), rule::RESTORED, || {
            format!("the old cluster reached {old:?}, but the restored one issues {new:?}")
        })
    }
}

/// The next session ID, token and version of a key.
fn next_issued_ids(mut services: Services) -> [Option<u64>; 3] {
    let actions = [
        Action::SessionOpen { name: None, caller: None, ttl_ms: 1 },
        Action::LockTake { name: "unused", owner: "probe", ttl_ms: 1, wait_ms: 0, token: None },
        Action::KvPut { key: "k0", value: "probe", fence: None },
    ];
    actions.map(|action| {
        let at = Position { counter: services.applied().counter + 1, ..services.applied() };
        match services.apply(at, &Command { request: None, time_ms: 0, author: 0, action }.encode(), &mut Vec::new()) {
            Reply::Opened { at } => Some(at.counter),
            Reply::Lock { standing: LockStatus::Held { token: number, .. }, .. }
            | Reply::Put { version: number, .. } => Some(number),
            _ => None,
        }
    })
}
