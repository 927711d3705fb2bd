//! The replicated state machine: a key-value store, a board, files, locks, queues and sessions. A write with a request
//! ID is applied exactly once.
//!
//! [`Services`] is a deterministic state machine. Its only input is the log's entries, in order, each once; so every
//! node computes the same results and the same state. Reads use the current state and need no entry.
//!
//! # How an entry is applied
//!
//! An entry is an encoded [`Command`]: the request ID, the log time that the leader proposes, and one write. The
//! services apply it in these steps:
//!
//! 1. Advance the time to the entry's, if that is later. Overdue waits, grants and keys expire here, before the write
//!    can depend on them.
//! 2. If this request ID was already applied, return the cached result and stop ([`dedup`]).
//! 3. Refuse an invalid name or string.
//! 4. Check that the fencing token, if there is one, still holds its lock ([`locks`]).
//! 5. Apply the whole write, or refuse it and change nothing.
//! 6. Cache the result under the request ID, even a refusal.
//!
//! | file | content |
//! |---|---|
//! | [`command`] | the content of an entry, and its encoding |
//! | `legacy` | retries of requests that an old log has in another form |
//! | [`reply`] | results, refusals, and notifications for waiting clients |
//! | [`kv`] | `kv.*`: keys and values with versions |
//! | [`board`] | `board.strong.*`: posts in log order |
//! | [`files`] | `files.*`: text files that clients append to |
//! | [`locks`] | `lock.*`: wait queues, TTLs, fencing tokens |
//! | [`queues`] | `queue.*`: items, each leased to one client at a time |
//! | [`endpoints`] | `service.*`: service discovery |
//! | [`elections`] | `election.*`: leader election for clients |
//! | [`txn`] | `kv.txn`: conditional atomic transactions |
//! | [`sessions`] | `session.*`: keys and locks that expire with their client |
//! | [`dedup`] | the last result of each client |
//! | `restore` | the initial state of a cluster restored from a backup |
//! | [`issued`] | the fencing tokens and item IDs that a discarded log has issued |
//! | [`acceptors`] | the acceptors of Paxos instances and quorum registers |
//! | `instances` | the retired prefixes of Paxos instances, and their limit in bytes |
//! | [`learners`] | non-voting nodes that replicate the log |
//! | [`journal`] | the latest events, for watchers |
//! | [`snapshot`], [`chunks`] | the state as rows, for the disk and for other nodes |
//! | `table` | the ordered map that holds all state but the keys |
//! | [`limits`] | the limits on all sizes; those of [keys and values](kv::limits) are part of the state |
//!
//! # Invariants
//!
//! - Nodes that applied the same entries have the same [`Services::state_hash`]; so has a node that restored a
//!   snapshot.
//! - A refused command changes nothing but the time, whatever expires at that time, and the cached result.
//! - Key versions, post IDs and fencing tokens only grow, even over deletion, snapshot and restart.
//! - A lock never has more holders than its mode allows, and a token never identifies more than one grant.
//! - A name is only a key in a map; the services open no files.
//! - Nothing grows beyond [`Limits`] and [`KvLimits`](kv::limits::KvLimits), and no input causes a panic.

pub mod acceptors;
pub mod board;
pub mod chunks;
pub mod command;
pub mod decode;
pub mod dedup;
pub mod files;
mod instances;
pub mod issued;
pub mod journal;
pub mod kv;
pub mod learners;
pub(crate) mod legacy;
pub mod limits;
pub mod locks;
mod position;
pub mod queues;
pub mod reply;
pub mod request;
pub(crate) mod restore;
pub mod sample;
pub mod sessions;
pub mod snapshot;
mod table;
pub mod txn;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use acceptors::Acceptors;
use board::{Board, BoardEvent, Post};
use command::{Action, Command, Decoded, Lease, RequestKey, V6, V11, V12, V13, fingerprint};
use dedup::{ClientTable, Request, RequestStatus};
use files::{FileEvent, FileInfo, FileText, Files};
use instances::InstancePolicy;
use journal::Watched;
use kv::expiry::Lifetime;
use kv::limits::KvUsage;
use kv::{Kv, KvEntry, Page, page};
use learners::Learners;
use legacy::LastRequest;
use limits::Limits;
use locks::{Acquire, By, EndedWait, LockInfo, Locks, Now, ReleaseTarget, Share, Span, Terms};
use queues::Item;
use reply::{Notice, Outcome, Position, Refusal, Reply};
use serde::{Deserialize, Serialize};
use sessions::{Session, SessionInfo, Sessions};
pub use synod_api::{calls, elections, endpoints, outcome};

use crate::capacity::{self, Usage};
use crate::cluster::View;

/// All services of a node. A clone shares its data with the original and is cheap: use one to write a snapshot on
/// another thread.
#[derive(Debug, Clone, Default)]
pub struct Services {
    /// The state is boxed, so that a record that contains `Services` is no larger than other records.
    state: Box<State>,
    limits: Limits,
}

/// The replicated state.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct State {
    applied: Position,
    time_ms: u64,
    kv: Kv,
    board: Board,
    files: Files,
    locks: Locks,
    dedup: ClientTable,
    #[serde(skip)]
    ext: Extensions,
}

/// The cluster's command version, and the state that command versions 3 and later added. Before version 3 a snapshot
/// has only its default values. A snapshot stores the tables of this struct together
/// with those of [`State`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Extensions {
    /// The newest version of any applied command; 0 while all have version 1. It must stay the first field, because a
    /// node checks it before it decodes the others.
    version: u8,
    learners: Learners,
    sessions: Sessions,
    /// The assigned acceptors. A snapshot encodes them after the state that command version 6 added.
    #[serde(skip)]
    acceptors: Acceptors,
    /// The limit on Paxos instances. Before command version 9, a snapshot encodes it last, and only if it is set.
    #[serde(skip)]
    instance_limit: Option<u64>,
    #[serde(skip)]
    instances: InstancePolicy,
    /// The ID of the last item that was added to a queue; 0 before command version 12.
    #[serde(skip)]
    last_item: u64,
}

impl Services {
    /// Empty services with other limits than the default; for tests.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn with_limits(limits: Limits) -> Self {
        Self { limits, ..Self::default() }
    }

    /// A copy with other limits; for the simulation.
    pub fn limited_to(&self, limits: Limits) -> Self {
        Self { limits, ..self.clone() }
    }

    /// Applies the entry at `at`. Adds the changes that clients on this node may wait for to `notices`.
    ///
    /// An empty entry does nothing.
    ///
    /// # Panics
    /// The entry does not follow the previous one; applying it would be wrong in any case.
    pub fn apply(&mut self, at: Position, bytes: &[u8], notices: &mut Vec<Notice>) -> Reply {
        let before = self.state.applied;
        assert!(at.counter > before.counter && at.epoch >= before.epoch, "entry {at} is applied after {before}");
        self.state.applied = at;
        if bytes.is_empty() {
            return Reply::Ticked;
        }
        let decoded = match Command::decode_parts(bytes) {
            Ok(decoded) => decoded,
            Err(malformed) => {
                log::warn!("entry {at} is refused: {malformed}");
                return Reply::Refused(Refusal::Malformed);
            }
        };
        let command = &decoded.command;
        self.state.time_ms = self.state.time_ms.max(command.time_ms);
        self.state.kv.history.advance_time(self.state.time_ms, &self.limits);
        self.raise_version(command::version(bytes));
        let (mut ended, due_ms) = (Vec::new(), self.state.time_ms.saturating_sub(self.grace_ms()));
        // Before the expiry, which grants locks to waiters.
        if let Action::Skip { issued } = command.action {
            self.skip(issued, &mut ended);
        }
        self.state.locks.expire(self.now(), due_ms, &mut ended);
        self.state.kv.expire(at, due_ms, &self.limits, notices);
        if let Some(session) = command.action.session().filter(|key| self.state.ext.sessions.of(key).is_ok()) {
            self.state.ext.sessions.renewed(session.id, at);
        }
        // Updates the cached replies of ended waits before deduplication, because this entry may retry a lock request
        // whose wait has just ended.
        self.complete_waits(&mut ended, notices);
        let reply = self.apply_once(&decoded, &mut ended, notices);
        self.complete_waits(&mut ended, notices);
        if self.version() >= V6 {
            self.state.dedup.evict(at, &self.state.locks, &self.limits);
        }
        reply
    }

    /// Raises the cluster's version to that of a command being applied.
    fn raise_version(&mut self, version: u8) {
        let before = self.version();
        if version <= before.max(1) {
            return;
        }
        if before < V12 && version >= V12 {
            // The entry that raises the version has not added its item yet.
            self.state.ext.last_item = self.issued().item.saturating_sub(1);
        }
        self.state.ext.version = version;
        if before < V6 && version >= V6 {
            self.state.kv.start_history(self.state.applied);
            if before < legacy::ADDITIONS {
                self.state.dedup.evicted.legacy_before = self.state.applied.counter;
            }
        }
    }

    /// How long after its deadline an object expires. Log time is rounded down to milliseconds, so at the deadline
    /// itself a fraction of a millisecond of the TTL may remain.
    fn grace_ms(&self) -> u64 {
        u64::from(self.version() >= V6)
    }

    /// Applies a command at most once per request ID.
    fn apply_once(&mut self, decoded: &Decoded<'_>, ended: &mut Vec<EndedWait>, notices: &mut Vec<Notice>) -> Reply {
        let Some(request) = &decoded.command.request else { return self.execute(decoded, ended, notices) };
        let fingerprint = fingerprint(decoded.action_bytes);
        match self.state.dedup.classify(request, fingerprint) {
            RequestStatus::Duplicate(reply) => reply,
            RequestStatus::New => {
                let reply = self.execute(decoded, ended, notices);
                // No reply is cached for an invalid client name. A retry needs no cached reply, because it is refused
                // for the same reason.
                if self.limits.name(reply::Resource::Client, request.client).is_ok() {
                    let State { applied, dedup, ext, .. } = &mut *self.state;
                    if ext.version >= V6 {
                        dedup.record(*applied, request, fingerprint, reply.clone());
                    } else {
                        dedup.record_v5(*applied, request, fingerprint, reply.clone(), &self.limits);
                    }
                }
                reply
            }
        }
    }

    fn execute(&mut self, decoded: &Decoded<'_>, ended: &mut Vec<EndedWait>, notices: &mut Vec<Notice>) -> Reply {
        let Decoded { command, further_fences, .. } = decoded;
        let checked = command.check(&self.limits);
        let fenced = checked.and_then(|()| further_fences.iter().try_for_each(|fence| self.state.locks.check(fence)));
        fenced.and_then(|()| self.execute_checked(command, ended, notices)).unwrap_or_else(Reply::Refused)
    }

    /// Applies a command, or one operation of a transaction. The command must have passed [`Command::check`].
    fn execute_checked(
        &mut self,
        command: &Command<'_>,
        ended: &mut Vec<EndedWait>,
        notices: &mut Vec<Notice>,
    ) -> Result<Reply, Refusal> {
        let now = self.now();
        let (at, author, limits) = (now.at, command.author, &self.limits);
        let State { kv, board, files, locks, dedup, ext, .. } = &mut *self.state;
        if let Some(fence) = command.action.fence() {
            locks.check(&fence)?;
        }
        // The lock-acquiring actions differ only in their lock mode and lifetime.
        let mut take = |name, owner, wait_ms, lease: Lease<'_>, share| {
            let (request, by) = dedup.identify_lock_client(command.request);
            let terms = Terms { span: ext.sessions.span(&lease)?, share };
            locks.acquire(now, Acquire { name, owner, terms, wait_ms, request, by }, limits, ended)
        };
        match command.action {
            Action::KvPut { key, value, .. } => kv.put(at, key, value, None, limits, notices),
            Action::KvCas { key, version, value, .. } => kv.put(at, key, value, Some(version), limits, notices),
            Action::KvIncr { key, by, .. } => kv.incr(at, key, by, limits, notices),
            Action::KvDelete { key, .. } => Ok(kv.delete(at, key, limits, notices)),
            Action::KvDeletePrefix { prefix, .. } => kv.delete_prefix(at, prefix, limits, notices),
            Action::KvUpdate { key, .. } if kv.version(key).is_none() => Err(Refusal::NoKeyToUpdate),
            Action::KvUpdate { key, value, version, .. } => kv.update(at, key, value, version, limits, notices),
            Action::KvLimit { change } => kv.configure(at, &change, None),
            Action::KvHistory { limits, history } => kv.configure(at, &limits, Some(&history)),
            Action::BoardPost { text } => board.post(at, author, text, limits, notices),
            Action::BoardModify { id, text } => board.modify(at, author, (id, text), limits, notices),
            Action::BoardDelete { id } => board.delete(at, author, id, limits, notices),
            Action::FileCreate { name, .. } => files.create(at, name, limits),
            Action::FileAppend { name, text, .. } => files.append(at, name, text, limits),
            Action::FileDelete { name, .. } => files.delete(at, name, limits),
            Action::LockAcquire { name, owner, ttl_ms, wait_ms } => {
                let request = command
                    .request
                    .map(|RequestKey { client, sequence }| Request { client: Arc::from(client), sequence });
                let (terms, by) = (Terms { span: Span::Time(ttl_ms), share: Share::Alone }, By::Name);
                locks.acquire(now, Acquire { name, owner, terms, wait_ms, request, by }, limits, ended)
            }
            Action::LockTake { name, owner, ttl_ms, token: token @ Some(_), .. } => {
                locks.renew(now, name, owner, token, Some(ttl_ms))
            }
            Action::LockTake { name, owner, ttl_ms, wait_ms, token: None } => {
                take(name, owner, wait_ms, Lease::Time(ttl_ms), Share::Alone)
            }
            Action::LockTakeFor { name, owner, wait_ms, session } => {
                take(name, owner, wait_ms, Lease::Session(session), Share::Alone)
            }
            Action::LockShare { name, owner, wait_ms, lease, share } => take(name, owner, wait_ms, lease, share),
            Action::QueuePut { name, value, .. } => {
                let id = at.counter.max(ext.last_item + 1);
                locks.put(now, id, name, value, limits, ended)?;
                if ext.version >= V12 {
                    ext.last_item = id;
                }
                Ok(if id == at.counter { Reply::Opened { at } } else { Reply::Added { at, id } })
            }
            Action::QueueAck { name, token } => locks.acknowledge(now, name, token, ended),
            Action::LockRenew { name, owner, token, ttl_ms } => locks.renew(now, name, owner, token, ttl_ms),
            Action::LockRelease { name, owner, token } => {
                let client = command.request.map(|request| request.client);
                let needs_token = ext.version >= V13;
                locks.release(now, ReleaseTarget { name, owner, token, client, needs_token }, ended)
            }
            Action::KvPutFor { key, value, version, lease, .. } => {
                let lifetime = ext.sessions.lifetime(&lease, now.time_ms)?;
                kv.put_for(at, (key, value, version), lifetime, limits, notices)
            }
            Action::SessionOpen { name, caller, ttl_ms } => ext.sessions.open(at, name, caller, ttl_ms),
            Action::SessionClose { session } => {
                ext.sessions.of(&session)?;
                self.state.end_session(session.id, limits, ended, notices);
                Ok(Reply::Released { at })
            }
            Action::SessionExpire { id } => {
                self.state.end_session(id, limits, ended, notices);
                Ok(Reply::Ticked)
            }
            Action::SessionsIdle => {
                ext.sessions.mark_idle(now, limits);
                Ok(Reply::Ticked)
            }
            Action::SessionsRenewed { ids } => {
                ids.as_chunks().0.iter().for_each(|id| ext.sessions.renewed(u64::from_le_bytes(*id), at));
                Ok(Reply::Ticked)
            }
            Action::Txn { body, .. } | Action::TxnFor { body, .. } | Action::TxnV8 { body, .. } => {
                self.transact(command, body, ended, notices)
            }
            Action::Expire | Action::Skip { .. } => Ok(Reply::Ticked),
            Action::LockSteal { name, owner, ttl_ms } => locks.steal(now, name, owner, ttl_ms, limits),
            Action::Learner { node, address } => ext.learners.set(at, node, address),
            Action::Acceptors { members, previous } => {
                let entries = at.counter.saturating_sub(kv.gaps.last().map_or(0, |gap| gap.before));
                let number =
                    if ext.version >= V11 { View::next_number(ext.acceptors.number(), entries) } else { at.counter };
                ext.acceptors.assign(at, number, members, previous)
            }
            Action::InstanceLimit { instances, limits, history } => {
                let reply = kv.configure(at, &limits, history.as_ref())?;
                ext.instance_limit = Some(instances);
                Ok(reply)
            }
            Action::InstanceByteLimit { bytes, instances, limits, history } => {
                let reply = kv.configure(at, &limits, history.as_ref())?;
                (ext.instances.byte_limit, ext.instance_limit) = (Some(bytes), instances.or(ext.instance_limit));
                Ok(reply)
            }
            Action::Retire { prefix } => ext.instances.retire(at, prefix),
        }
    }

    /// Caches the outcome of ended waits as the replies to their requests, and notifies the waiting clients.
    fn complete_waits(&mut self, ended: &mut Vec<EndedWait>, notices: &mut Vec<Notice>) {
        let at = self.state.applied;
        for EndedWait { name, owner, request, standing } in ended.drain(..) {
            if let Some(request) = request {
                self.state.dedup.update_cached_reply(&request, Reply::Lock { at, standing });
            }
            notices.push(Notice::Lock { name, owner, standing });
        }
        notices.extend(self.state.locks.take_changed().into_iter().map(|name| Notice::Holders { name }));
    }

    fn now(&self) -> Now {
        Now { at: self.state.applied, time_ms: self.state.time_ms }
    }
}

/// Reads. They show the state after the entry [`Services::applied`].
impl Services {
    /// The last applied entry.
    #[must_use]
    pub fn applied(&self) -> Position {
        self.state.applied
    }

    /// The cluster's version: the newest version of any applied command. An older release cannot apply this log.
    #[must_use]
    pub fn version(&self) -> u8 {
        self.state.ext.version
    }

    /// The learners; see [`learners`].
    #[must_use]
    pub fn learners(&self) -> &Learners {
        &self.state.ext.learners
    }

    /// The acceptors of Paxos instances and registers; see [`acceptors`].
    #[must_use]
    pub fn acceptors(&self) -> &Acceptors {
        &self.state.ext.acceptors
    }

    /// The [limit on Paxos instances](crate::paxos::limit), if the cluster has set one.
    #[must_use]
    pub(crate) fn instance_limit(&self) -> Option<u64> {
        self.state.ext.instance_limit
    }

    /// The limit on Paxos instances: the one that was set, or the default.
    pub fn instance_limit_or_default(&self) -> u64 {
        self.instance_limit().unwrap_or(crate::paxos::limit::DEFAULT_INSTANCES as u64)
    }

    pub(crate) fn instance_byte_limit(&self) -> u64 {
        self.state.ext.instances.byte_limit.unwrap_or(crate::paxos::limit::DEFAULT_BYTES)
    }

    /// The retired prefixes of Paxos instances.
    #[must_use]
    pub fn retired(&self) -> &crate::paxos::retirement::Prefixes {
        &self.state.ext.instances.retired
    }

    /// The usage of the services' capacities.
    pub(crate) fn usage(&self) -> Vec<Usage> {
        let (State { board, files, locks, ext, .. }, KvUsage { used, limits }) = (&*self.state, self.kv_usage());
        let mut all =
            vec![capacity::KEYS.usage(used.keys, limits.keys), capacity::KEY_BYTES.usage(used.bytes, limits.bytes)];
        all.extend(board.usage(&self.limits));
        all.extend(files.usage(&self.limits));
        all.extend(locks.usage(&self.limits));
        all.push(ext.sessions.usage());
        all
    }

    /// Whether clients have stored anything.
    pub(crate) fn has_data(&self) -> bool {
        self.keys() > 0
            || self.can_expire()
            || !self.board_newest(1).entries.is_empty()
            || !self.queue_names("", 1).entries.is_empty()
            || !self.files_list().is_empty()
    }

    /// The log time.
    #[must_use]
    pub fn time_ms(&self) -> u64 {
        self.state.time_ms
    }

    /// The earliest log time at which a grant, a wait or a key ends. The leader must then propose an [`Action::Expire`], if no
    /// other entry comes first.
    #[must_use]
    pub fn next_deadline(&self) -> Option<u64> {
        let first = self.state.locks.next_deadline().into_iter().chain(self.state.kv.next_deadline()).min();
        first.map(|deadline| deadline.saturating_add(self.grace_ms()))
    }

    /// Whether anything depends on log time: a deadline, or a session.
    pub(crate) fn can_expire(&self) -> bool {
        self.next_deadline().is_some() || !self.sessions().is_empty()
    }

    /// The limits in use.
    #[must_use]
    #[cfg(test)]
    pub(crate) const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// The usage and limits of the key-value store.
    #[must_use]
    pub fn kv_usage(&self) -> KvUsage {
        self.state.kv.usage()
    }

    /// The state of a key.
    #[must_use]
    pub fn kv_get(&self, key: &str) -> Option<KvEntry> {
        self.state.kv.entry(key)
    }

    /// The changes after revision `since` to keys with this prefix.
    ///
    /// # Errors
    /// Some of these changes are no longer kept.
    #[cfg(test)]
    pub(crate) fn kv_watch(&self, prefix: &str, since: u64, limit: usize) -> Result<Watched<kv::KvEvent>, Refusal> {
        let Watched { events, next } = self.kv_changes(&[prefix.to_owned()], since, limit, false)?;
        Ok(Watched { events: events.into_iter().map(|(at, seen)| (at, seen.event)).collect(), next })
    }

    /// The posts after the post `after` with their IDs, in the leader's order.
    #[must_use]
    pub fn board_list(&self, after: u64, limit: usize) -> Page<(u64, Post)> {
        self.state.board.list(after, limit)
    }

    /// The last posts with their IDs, in the leader's order: at most `limit`, and as many as one response may contain.
    #[must_use]
    pub fn board_newest(&self, limit: usize) -> Page<(u64, Post)> {
        self.state.board.newest(limit)
    }

    /// The changes to the board after revision `since`.
    ///
    /// # Errors
    /// Some of these changes are no longer kept.
    pub fn board_watch(&self, since: u64, limit: usize) -> Result<Watched<BoardEvent>, Refusal> {
        self.state.board.journal().since(since, limit, self.state.applied.counter, |_| true)
    }

    /// A file with its content.
    ///
    /// # Errors
    /// There is no such file.
    pub fn file_read(&self, name: &str) -> Result<FileText, Refusal> {
        self.state.files.read(name)
    }

    /// All files, ordered by name.
    #[must_use]
    pub fn files_list(&self) -> Vec<(Arc<str>, FileInfo)> {
        self.state.files.list()
    }

    /// The changes to files after revision `since`; without `since`, all retained changes.
    ///
    /// # Errors
    /// Some of these changes are no longer kept.
    pub fn files_history(&self, since: Option<u64>, limit: usize) -> Result<Watched<FileEvent>, Refusal> {
        let history = self.state.files.history();
        history.since(since.unwrap_or_else(|| history.dropped()), limit, self.state.applied.counter, |_| true)
    }

    /// The open sessions.
    pub fn sessions(&self) -> &Sessions {
        &self.state.ext.sessions
    }

    /// The open sessions after the session `after`, with the numbers of their keys and locks, ordered by ID.
    #[must_use]
    pub fn sessions_list(&self, after: u64, limit: usize) -> Page<SessionInfo> {
        let State { kv, locks, ext, .. } = &*self.state;
        let info = |(id, session): (u64, &Session)| SessionInfo {
            id,
            session: session.clone(),
            keys: kv.session_keys(id),
            locks: locks.session_locks(id),
        };
        page(ext.sessions.after(after).map(info), |row| row.session.name.as_ref().map_or(0, |name| name.len()), limit)
    }

    /// A key's lifetime; `None` if it is permanent or absent.
    #[must_use]
    pub fn kv_life(&self, key: &str) -> Option<Lifetime> {
        self.state.kv.lifetimes.get(key)
    }

    /// The grants of all locks, and the queues of those that no client holds, ordered by name.
    #[must_use]
    pub fn locks_list(&self) -> Vec<LockInfo> {
        self.state.locks.list()
    }

    /// Like [`Services::locks_list`], for one lock.
    #[must_use]
    pub fn lock(&self, name: &str) -> Vec<LockInfo> {
        self.state.locks.rows(&Arc::from(name))
    }

    /// The oldest grant of a lock, without the queue. Unlike [`Services::lock`], it copies no other grants.
    pub fn lock_holder(&self, name: &str) -> Option<LockInfo> {
        self.state.locks.oldest(&Arc::from(name))
    }

    /// The owner of the grant with this token, if it holds this lock.
    pub fn lock_owner(&self, name: &str, token: u64) -> Option<&str> {
        self.state.locks.owner(&Arc::from(name), token)
    }

    /// The lock that a token holds.
    pub fn lock_of_token(&self, token: u64) -> Option<&Arc<str>> {
        self.state.locks.lock_of_token(token)
    }

    /// The owners in the shortest wait cycle through `owner`, which waits for this lock.
    pub fn lock_deadlock(&self, name: &str, owner: &str, rules: &crate::acl::Rules) -> Option<Vec<String>> {
        locks::deadlock(&self.state.locks, name, owner, rules)
    }

    /// The queue item leased with this token, and its ID.
    #[must_use]
    pub fn queue_taken(&self, token: u64) -> Option<(u64, &Item)> {
        self.state.locks.shared.items.leased_item(token)
    }

    /// The items of a queue after the item `after`, with their IDs.
    #[must_use]
    pub fn queue_list(&self, name: &str, after: u64, limit: usize) -> Page<(u64, Item)> {
        let items = self.state.locks.shared.items.after(name, after).map(|(id, item)| (id, item.clone()));
        page(items, |(_, item)| item.value.as_str().len(), limit)
    }

    /// The non-empty queues after this name, with their item counts.
    #[must_use]
    pub fn queue_names(&self, after: &str, limit: usize) -> Page<(Arc<str>, u64)> {
        page(self.state.locks.shared.items.names(after), |(name, _)| name.len(), limit)
    }

    /// Whether a grant or a waiter is bound to this session.
    #[must_use]
    pub fn has_locks_by(&self, session: u64) -> bool {
        self.state.locks.has_session(session)
    }

    /// A request's position in the queue of a lock; `None` if the request is not waiting.
    #[must_use]
    pub fn lock_place(&self, name: &str, request: &RequestKey<'_>) -> Option<u64> {
        self.state.locks.queue_position(name, &self.stored_request_id(request))
    }

    /// The outcome of a request.
    #[must_use]
    pub fn outcome(&self, request: &RequestKey<'_>) -> Outcome {
        self.state.dedup.outcome(&self.stored_request_id(request))
    }

    /// Whether a command with this request ID would be deduplicated instead of applied.
    pub fn is_retry(&self, request: &RequestKey<'_>) -> bool {
        !matches!(self.outcome(request), Outcome::NotApplied { .. } | Outcome::Untracked)
    }

    /// The last applied request of a client.
    pub(crate) fn last_request(&self, client: &str) -> Option<LastRequest> {
        self.state.dedup.last_request(client, self.version())
    }

    /// The ID under which the deduplication table stores a request. It normally includes the user name. It does not if
    /// the table only has the client's record from the first release, which stored no user names.
    fn stored_request_id<'a>(&self, request: &RequestKey<'a>) -> RequestKey<'a> {
        let is_legacy = |client: &&str| self.last_request(client).is_some_and(|last| last.may_be_legacy);
        let legacy =
            request::unscoped(request.client).filter(is_legacy).filter(|_| self.last_request(request.client).is_none());
        RequestKey { client: legacy.unwrap_or(request.client), ..*request }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl State {
    /// Ending a session deletes its keys and releases its locks, in the same entry. Returns whether it was open.
    fn end_session(&mut self, id: u64, limits: &Limits, ended: &mut Vec<EndedWait>, notices: &mut Vec<Notice>) -> bool {
        let now = Now { at: self.applied, time_ms: self.time_ms };
        let was_open = self.ext.sessions.close(id);
        mutant!(SessionLeavesKeys => { self.locks.end_session(now, id, ended); return was_open; });
        self.kv.end_session(now.at, id, limits, notices);
        mutant!(SessionLeavesLocks => return was_open);
        self.locks.end_session(now, id, ended);
        was_open
    }
}
