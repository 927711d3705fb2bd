//! The clients' session operations, and the check that no session expires early.
//!
//! A session lasts at least its TTL, in real time, from the start of the last completed call that used it.

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Lease, SessionKey};
use synod_protocol::service::reply::{Refusal, Reply};

use super::super::bound::PREFIX;
use super::super::operation::{ClientOperation, lock_name};
use super::super::rule;
use super::Clients;
use crate::check::{NodeIdentity, Verdict, ensure};

/// A client's session.
#[derive(Debug, Clone)]
pub(super) struct Session {
    generation: u64,
    id: u64,
    ttl_ms: u64,
    /// When the last call that named it began.
    since: u64,
}

/// A call about a session, or about a key that lives only for a time.
#[derive(Debug, Clone)]
pub(in super::super) enum Bound {
    Open { ttl_ms: u64 },
    Renew { id: u64 },
    Close { id: u64 },
    Put { key: u64, id: u64, is_txn: bool },
    PutFor { key: u64, ttl_ms: u64, is_txn: bool },
    Acquire { lock: u64, wait_ms: u64, id: u64 },
}

impl Bound {
    pub(super) fn draw(
        session: Option<&Session>,
        (key, lock): (u64, u64),
        is_txn: bool,
        chance: &mut Pcg64Mcg,
    ) -> ClientOperation {
        let ttl_ms = chance.random_range(20..=1500);
        let Some(&Session { id, .. }) = session else {
            return ClientOperation::Bound(if chance.random_bool(0.7) {
                Self::Open { ttl_ms }
            } else {
                Self::PutFor { key, ttl_ms, is_txn }
            });
        };
        ClientOperation::Bound(match chance.random_range(0..12) {
            0..5 => Self::Renew { id },
            5..8 => Self::Put { key, id, is_txn },
            8 => Self::PutFor { key, ttl_ms, is_txn },
            9..11 => Self::Acquire { lock, wait_ms: [0, 2000][chance.random_range(0..2)], id },
            _ => Self::Close { id },
        })
    }

    /// The key or the lock.
    pub(in super::super) fn name(&self) -> String {
        match self {
            Self::Put { key, .. } | Self::PutFor { key, .. } => format!("{PREFIX}{key}"),
            Self::Acquire { lock, .. } => lock_name(*lock),
            Self::Open { .. } | Self::Renew { .. } | Self::Close { .. } => String::new(),
        }
    }

    /// Whether its action is the operation of a transaction.
    pub(in super::super) const fn is_txn(&self) -> bool {
        matches!(self, Self::Put { is_txn: true, .. } | Self::PutFor { is_txn: true, .. })
    }

    /// What becomes an entry, if anything does.
    pub(in super::super) fn action<'a>(&self, name: &'a str, owner: &'a str) -> Option<Action<'a>> {
        let session = |id| SessionKey { id, caller: None };
        let put = |lease| Action::KvPutFor { key: name, value: "v", version: None, lease, fence: None };
        Some(match *self {
            Self::Open { ttl_ms } => Action::SessionOpen { name: None, caller: None, ttl_ms },
            Self::Renew { .. } => return None,
            Self::Close { id } => Action::SessionClose { session: session(id) },
            Self::Put { id, .. } => put(Lease::Session(session(id))),
            Self::PutFor { ttl_ms, .. } => put(Lease::Time(ttl_ms)),
            Self::Acquire { wait_ms, id, .. } => Action::LockTakeFor { name, owner, wait_ms, session: session(id) },
        })
    }
}

impl Clients {
    /// A node that may answer a renewal has this state.
    pub(super) fn renewed(&mut self, at: usize, who: NodeIdentity, services: &Services) {
        let client = &mut self.clients[at];
        let (Some(open), Some(session)) = (&client.open, &mut client.session) else { return };
        let ClientOperation::Bound(Bound::Renew { id }) = open.client_op else { return };
        let is_open = services.sessions_list(id - 1, 1).entries.iter().any(|row| row.id == id);
        if !is_open {
            client.session = None;
        } else if (session.id, session.generation) == (id, who.generation) {
            session.since = open.begun_ms;
        }
    }

    /// A client gets the answer to a command about its session.
    pub(super) fn bound(&mut self, at: usize, who: NodeIdentity, reply: &Reply) {
        let client = &mut self.clients[at];
        let Some(open) = &client.open else { return };
        let (generation, since) = (who.generation, open.begun_ms);
        match (&open.client_op, reply) {
            (ClientOperation::Bound(Bound::Open { ttl_ms }), Reply::Opened { at }) => {
                self.tally.sessions += 1;
                client.session = Some(Session { generation, id: at.counter, ttl_ms: *ttl_ms, since });
            }
            (ClientOperation::Bound(Bound::Close { .. }), _)
            | (ClientOperation::Bound(_), Reply::Refused(Refusal::NoSession { .. })) => {
                client.session = None;
            }
            (ClientOperation::Bound(Bound::Put { .. }), Reply::Put { .. } | Reply::Txn { .. })
            | (ClientOperation::Bound(Bound::Acquire { .. }), Reply::Lock { .. }) => {
                client.session.iter_mut().for_each(|session| session.since = since);
            }
            _ => {}
        }
    }

    /// It is chosen that a leader ends a session.
    pub(super) fn expired(&self, generation: u64, author: u32, id: u64) -> Verdict {
        let of = |session: &&Session| (session.generation, session.id) == (generation, id);
        let Some(session) = self.clients.iter().filter_map(|client| client.session.as_ref()).find(of) else {
            return Ok(());
        };
        let lived_ms = self.now_ms - session.since;
        ensure(lived_ms >= session.ttl_ms, rule::TIMELY, || {
            format!("{author} expires session {id} {lived_ms} ms after a call, but its TTL is {} ms", session.ttl_ms)
        })
    }
}
