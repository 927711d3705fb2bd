//! A central index, as in Napster: a key stays on the node where it was set, and one node records the holder of each
//! key.
//!
//! # Protocol
//!
//! - *Set*: the node obtains a *serial number* for the new copy from the index, persists the value with that number,
//!   and registers as the holder. The index persists the entry before confirming it, and instructs the previous holder
//!   to delete its copy.
//! - *Get*: the index returns the holder, which returns the value: two hops, regardless of cluster size.
//! - *Remove*: the index deletes the entry that it returned, and notifies the holder.
//! - *Claim*: each node periodically reports some of its copies to the index. The index instructs it to delete those
//!   that another holder has superseded, in case the first notification was lost.
//!
//! A serial number is valid for one entry. A duplicated message that arrives after the key has changed holder is
//! rejected because its number is already used, and so is a deletion of an entry that has been replaced. A node whose
//! message is rejected retries. So does a request whose number is lower than one with which a concurrent request on the
//! same node has stored the key.
//!
//! # Messages
//!
//! | message | sender | when | response |
//! |---|---|---|---|
//! | `Ask` | a node with a client request | first, and after a failure | `Holder` |
//! | `Enter` | a node that has persisted a value | to the index | `Entered` |
//! | `Strike` | a node that removes a key | to the index | `Entered` |
//! | `Fetch` | a node that knows the holder | | `Held` |
//! | `Claim` | a node with copies | to the index, periodically | `Drop`, if a copy is superseded |
//! | `Drop` | the index | to a holder whose entry is gone | |
//!
//! # Invariants
//!
//! - The index names one holder for each key, and that holder has persisted the acknowledged value or a newer one.
//! - The index persists an entry before confirming it. It issues each serial number once, even across crashes, and
//!   registers it once. A node deletes a copy only if the index reports its serial number as superseded.
//!
//! # Caveats
//!
//! - The index is always on the initial member with the lowest ID, a single point of failure: while it is down, every
//!   request fails. While a holder is down, its keys are unavailable. The other two overlays have no central node.
//! - A copy may be orphaned, because its entry was never confirmed or the key was removed while its node was down. It
//!   stays on its node until the next set of that key, but no get is routed to it. The index never has such copies
//!   deleted, because a missing entry may mean that the index lost its disk.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use serde::{Deserialize, Serialize};

use super::counter::DurableSequence;
use super::items::Items;
use super::{Answer, Call, DurableState, Failure, Item, Key, Namespace, Record, Stamp, Version, done};
use crate::Out;
use crate::types::{NodeId, RequestId, Value};

/// The interval after which an unanswered request is resent.
const RESEND_TICKS: u64 = 50;
/// The delay before a retry after an empty or negative response, so that two nodes that disagree do not busy-loop.
const RETRY_TICKS: u64 = 1;
/// The interval between claims, in ticks.
const CLAIM_TICKS: u64 = 100;
/// The maximum number of copies per claim.
const MAX_CLAIMS: usize = 64;
/// The maximum number of serial numbers that are issued but not yet registered. Beyond this limit, the oldest become
/// invalid.
const MAX_OPEN_SERIALS: usize = 4096;

/// The messages of the index; see the table above.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
#[allow(missing_docs, reason = "documented in the module's message table")]
pub enum Message {
    Ask {
        id: u64,
        key: Key,
        sets: bool,
    },
    /// The index's response with a key's entry: `node` is the holder, and `counter` is the serial number of its copy.
    /// For a set, the response also has a serial number for the new copy, unless the index is full.
    Holder {
        id: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        entry: Option<Stamp>,
        #[serde(skip_serializing_if = "Option::is_none")]
        serial: Option<u64>,
    },
    Enter {
        id: u64,
        key: Key,
        serial: u64,
    },
    Strike {
        id: u64,
        key: Key,
        entry: Stamp,
    },
    Entered {
        id: u64,
        serial: u64,
        done: bool,
    },
    Fetch {
        id: u64,
        key: Key,
    },
    Claim {
        copies: Vec<(Key, u64)>,
    },
    Held {
        id: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        version: Option<Version>,
    },
    Drop {
        key: Key,
        serial: u64,
    },
}

impl Message {
    pub(super) const fn name(&self) -> &'static str {
        match self {
            Self::Ask { .. } => "index.ask",
            Self::Holder { .. } => "index.holder",
            Self::Enter { .. } => "index.enter",
            Self::Strike { .. } => "index.strike",
            Self::Entered { .. } => "index.entered",
            Self::Fetch { .. } => "index.fetch",
            Self::Held { .. } => "index.held",
            Self::Claim { .. } => "index.claim",
            Self::Drop { .. } => "index.drop",
        }
    }

    pub(super) const fn key(&self) -> Option<&Key> {
        match self {
            Self::Ask { key, .. }
            | Self::Enter { key, .. }
            | Self::Strike { key, .. }
            | Self::Fetch { key, .. }
            | Self::Drop { key, .. } => Some(key),
            _ => None,
        }
    }
}

impl From<Message> for crate::Message {
    fn from(message: Message) -> Self {
        super::Message::Index(message).into()
    }
}

/// The index overlay on one node, which may be the index itself.
#[derive(Debug, Clone)]
pub struct Index {
    me: NodeId,
    /// The node with the index.
    server: NodeId,
    items: Items,
    directory: Items,
    /// Provides the serial numbers that the index issues.
    numbers: DurableSequence,
    /// The issued serial numbers that are not registered yet, with their node and key.
    open_serials: BTreeMap<u64, (NodeId, Key)>,
    calls: BTreeMap<u64, Running>,
    now: u64,
    next_id: u64,
    next_claim: u64,
    /// The last key reported to the index in a `Claim`; the next batch starts after it.
    claimed: Option<Key>,
}

/// A running call.
#[derive(Debug, Clone)]
struct Running {
    request: RequestId,
    call: Call,
    deadline: u64,
    state: State,
    /// When to resend.
    until: u64,
    holder: Option<NodeId>,
    /// Whether this call has sent a message that may have changed the key's index entry.
    written: bool,
    /// The index entry, if the holder that it names has reported that it has no copy of the key.
    empty: Option<Stamp>,
    /// The highest serial number with which this node has saved the key since the call began.
    saved: u64,
    /// The error that the client gets if the call reaches its deadline.
    last_error: &'static str,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// Requests the holder from the index.
    Asking,
    /// Requests the value from the holder.
    Fetching(Stamp),
    /// Registers this node as the holder.
    Entering { serial: u64 },
    /// Requests the deletion of this entry.
    Striking(Stamp),
}

impl Index {
    /// The keys and bytes that count towards the limits.
    pub(super) fn size(&self) -> (usize, usize) {
        let (own, listed) = (self.items.size(), self.directory.size());
        (own.0.max(listed.0), own.1.max(listed.1))
    }

    pub(super) const fn numbers_mut(&mut self) -> &mut DurableSequence {
        &mut self.numbers
    }

    /// Sets the node that has the index.
    pub(super) const fn set_server(&mut self, server: NodeId) {
        self.server = server;
    }

    /// Creates the state, and moves the stored keys out of `durable`.
    #[must_use]
    pub fn new(me: NodeId, server: NodeId, durable: &mut DurableState, mut rng: Pcg64Mcg) -> Self {
        Self {
            me,
            server,
            items: std::mem::take(&mut durable.index),
            directory: std::mem::take(&mut durable.directory),
            numbers: DurableSequence::new(Namespace::Directory, durable.reserved(Namespace::Directory)),
            open_serials: BTreeMap::new(),
            calls: BTreeMap::new(),
            now: 0,
            next_id: u64::from(rng.random::<u32>()) << 24,
            next_claim: rng.random_range(1..=CLAIM_TICKS),
            claimed: None,
        }
    }

    pub(super) fn is_blank(&self) -> bool {
        self.items.is_empty() && self.directory.is_empty() && self.numbers.is_blank()
    }

    /// Handles a client's call.
    pub fn call(&mut self, request: RequestId, call: Call, deadline_ticks: u64, out: &mut Out) {
        self.next_id += 1;
        let deadline = self.now.saturating_add(deadline_ticks);
        let (state, holder, empty, last_error) = (State::Asking, None, None, "the index is not responding");
        let (until, written, saved) = (0, false, 0);
        let running = Running { request, call, deadline, state, until, holder, written, empty, saved, last_error };
        self.calls.insert(self.next_id, running);
        self.send_request(self.next_id, out);
    }

    /// Sends or resends the message for the call's current state.
    fn send_request(&mut self, id: u64, out: &mut Out) {
        let Some(running) = self.calls.get_mut(&id) else { return };
        running.until = self.now + RESEND_TICKS;
        let key = running.call.key().clone();
        match running.state {
            State::Asking => {
                let sets = matches!(running.call, Call::Set { .. });
                out.send(self.server, Message::Ask { id, key, sets });
            }
            State::Fetching(entry) => out.send(entry.node, Message::Fetch { id, key }),
            State::Entering { serial } => out.send(self.server, Message::Enter { id, key, serial }),
            State::Striking(entry) => out.send(self.server, Message::Strike { id, key, entry }),
        }
    }

    /// Handles a message from a member.
    pub(crate) fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        let is_server = self.me == self.server;
        match message {
            Message::Ask { .. } | Message::Enter { .. } | Message::Strike { .. } | Message::Claim { .. }
                if !is_server =>
            {
                out.ignore(from, "this node is not the index");
            }
            Message::Ask { id, key, sets } => self.on_ask(from, id, key, sets, out),
            Message::Enter { id, key, serial } => self.on_enter(from, id, key, serial, out),
            Message::Strike { id, key, entry } => self.on_strike(from, id, key, entry, out),
            Message::Claim { copies } => self.on_claim(from, copies, out),
            Message::Fetch { id, key } => {
                out.send(from, Message::Held { id, version: self.items.version(&key).cloned() })
            }
            Message::Drop { .. } | Message::Holder { .. } | Message::Entered { .. } if from != self.server => {
                out.ignore(from, "the sender is not the index");
            }
            Message::Drop { key, serial } => self.drop_copy(key, serial, out),
            Message::Holder { id, entry, serial } => self.on_holder(id, entry, serial, out),
            Message::Entered { id, serial, done } => self.on_entered(id, serial, done, out),
            Message::Held { id, version } => self.on_held(from, id, version, out),
        }
    }

    // Handlers on the index node.

    fn on_ask(&mut self, from: NodeId, id: u64, key: Key, sets: bool, out: &mut Out) {
        let entry = self.directory.stamp(&key);
        let has_room = entry.is_some() || self.directory.has_room(&entry_of(&key, Stamp { counter: 0, node: from }));
        let serial = if sets && has_room { self.numbers.next(0, out) } else { None };
        if let Some(serial) = serial {
            self.open_serials.insert(serial, (from, key));
            if self.open_serials.len() > MAX_OPEN_SERIALS {
                self.open_serials.pop_first();
            }
        }
        out.send(from, Message::Holder { id, entry, serial });
    }

    fn on_enter(&mut self, from: NodeId, id: u64, key: Key, serial: u64, out: &mut Out) {
        let stamp = Stamp { counter: serial, node: from };
        let before = self.directory.stamp(&key);
        if is_registered(before, stamp) {
            return out.send(from, Message::Entered { id, serial, done: true });
        }
        let item = entry_of(&key, stamp);
        if !self.is_issued(serial, from, &key) || (before.is_none() && !self.directory.has_room(&item)) {
            return out.send(from, Message::Entered { id, serial, done: false });
        }
        self.invalidate_serials(from, &key, serial);
        self.register_entry(item, out);
        out.send(from, Message::Entered { id, serial, done: true });
        // Instructs the previous holder to delete its copy. If the holder is unchanged, it has already overwritten that
        // copy.
        if let Some(before) = before.filter(|before| before.node != from) {
            out.send(before.node, Message::Drop { key, serial: before.counter });
        }
    }

    fn on_strike(&mut self, from: NodeId, id: u64, key: Key, entry: Stamp, out: &mut Out) {
        let before = self.directory.stamp(&key);
        let done = before.is_none_or(|before| may_delete_entry(before, entry));
        if let Some(before) = before.filter(|_| done) {
            self.delete_entry(&key, out);
            out.send(before.node, Message::Drop { key, serial: before.counter });
        }
        out.send(from, Message::Entered { id, serial: entry.counter, done });
    }

    fn on_claim(&mut self, from: NodeId, copies: Vec<(Key, u64)>, out: &mut Out) {
        if copies.len() > MAX_CLAIMS {
            return out.ignore(from, "too many copies in one claim");
        }
        for (key, serial) in copies {
            let Some(entry) = self.directory.stamp(&key) else { continue };
            if is_superseded(entry, from) {
                // Invalidates the copy's serial number first. Otherwise a late `Enter` could register a copy that the
                // holder has deleted.
                self.invalidate_serials(from, &key, serial);
                out.send(from, Message::Drop { key, serial });
            } else if entry.node == from && entry.counter < serial && self.open_serials.remove(&serial).is_some() {
                // The holder has a newer copy whose `Enter` message did not arrive, so the claim registers that copy.
                self.register_entry(entry_of(&key, Stamp { counter: serial, node: from }), out);
            }
        }
    }

    // Handlers on the requesting node, which may also be the index.

    fn on_holder(&mut self, id: u64, entry: Option<Stamp>, serial: Option<u64>, out: &mut Out) {
        let Some(running) = self.calls.get_mut(&id).filter(|running| running.state == State::Asking) else { return };
        running.holder = entry.map(|entry| entry.node);
        match (&running.call, entry) {
            (Call::Get { .. }, None) => return self.finish(id, Ok(None), out),
            (Call::Get { .. }, Some(entry)) if running.empty == Some(entry) => {
                let why = "the key's holder has lost its copy";
                return self.finish(id, Err(Failure::Unavailable(why)), out);
            }
            (Call::Get { .. }, Some(entry)) => {
                (running.state, running.last_error) = (State::Fetching(entry), "the key's holder is not responding");
            }
            // The index no longer has the entry. An earlier message of this same call may have removed it, so the call
            // succeeds.
            (Call::Remove { .. }, None) if running.written => return self.finish(id, Ok(None), out),
            (Call::Remove { .. }, None) => return self.finish(id, Err(Failure::NotFound), out),
            (Call::Remove { .. }, Some(entry)) => (running.state, running.written) = (State::Striking(entry), true),
            (Call::Set { key, value }, _) => {
                let Some(counter) = serial else { return self.finish(id, Err(Failure::Full), out) };
                if would_replace_newer(running, counter) {
                    (running.state, running.until) = (State::Asking, self.now + RETRY_TICKS);
                    return;
                }
                let version = Version { stamp: Stamp { counter, node: self.me }, value: Some(value.clone()) };
                let item = Item { key: key.clone(), version };
                if !self.items.has_room(&item) {
                    return self.finish(id, Err(Failure::Full), out);
                }
                (running.state, running.written) = (State::Entering { serial: counter }, true);
                persist_copy(&item, out);
                for other in self.calls.values_mut().filter(|other| *other.call.key() == item.key) {
                    other.saved = other.saved.max(counter);
                }
                self.items.put(item);
            }
        }
        self.send_request(id, out);
    }

    fn on_entered(&mut self, id: u64, of: u64, is_done: bool, out: &mut Out) {
        let Some(running) = self.calls.get_mut(&id) else { return };
        let concerned = match running.state {
            State::Entering { serial } => serial == of,
            State::Striking(entry) => entry.counter == of,
            State::Asking | State::Fetching(_) => false,
        };
        if concerned && is_done {
            self.finish(id, Ok(None), out);
        } else if concerned {
            // Starts over. Another call has set or removed the key meanwhile, or the index no longer accepts the serial
            // number.
            (running.state, running.until) = (State::Asking, self.now + RETRY_TICKS);
        }
    }

    fn on_held(&mut self, from: NodeId, id: u64, version: Option<Version>, out: &mut Out) {
        let Some(running) = self.calls.get_mut(&id) else { return };
        let State::Fetching(entry) = running.state else { return };
        if entry.node != from {
            return;
        }
        match version {
            Some(version) => self.finish(id, Ok(version.value), out),
            // The holder no longer has the key: it was set elsewhere or removed meanwhile. Queries the index again.
            None => {
                running.empty = Some(entry);
                (running.state, running.until) = (State::Asking, self.now + RETRY_TICKS);
            }
        }
    }

    fn finish(&mut self, id: u64, result: Result<Option<Value>, Failure>, out: &mut Out) {
        let Some(running) = self.calls.remove(&id) else { return };
        let mut hops = vec![self.me];
        let holder = running.holder.filter(|_| !matches!(running.call, Call::Set { .. }));
        for node in [Some(self.server), holder].into_iter().flatten() {
            if !hops.contains(&node) {
                hops.push(node);
            }
        }
        let copies = usize::from(running.holder.is_some() || matches!(running.call, Call::Set { .. }));
        let result = match result {
            Err(_) if running.written => Err(Failure::Unknown("the index has not confirmed it")),
            result => result.map(|value| Answer { value, hops, copies, messages: 0 }),
        };
        done(running.request, result, out);
    }

    /// Postpones by one tick the timeouts that wait for one of these peers.
    pub(super) fn postpone_timeouts(&mut self, peers: &[NodeId]) {
        for running in self.calls.values_mut() {
            let awaited = if let State::Fetching(entry) = running.state { entry.node } else { self.server };
            running.until += u64::from(peers.contains(&awaited));
        }
    }

    /// Advances time by one tick (10 ms).
    pub(crate) fn on_tick(&mut self, out: &mut Out) {
        self.now += 1;
        if self.now >= self.next_claim {
            self.send_claims(out);
        }
        let due = |running: &Running| running.until <= self.now || running.deadline <= self.now;
        let due: Vec<u64> = self.calls.iter().filter(|(_, running)| due(running)).map(|(&id, _)| id).collect();
        for id in due {
            let Some(running) = self.calls.get_mut(&id) else { continue };
            if running.deadline <= self.now {
                let last_error = running.last_error;
                self.finish(id, Err(Failure::Unavailable(last_error)), out);
                continue;
            }
            // Queries the index again, because the key may have another holder by now.
            if matches!(running.state, State::Fetching(_)) {
                running.state = State::Asking;
            }
            self.send_request(id, out);
        }
    }

    /// Reports the next batch of copies to the index.
    fn send_claims(&mut self, out: &mut Out) {
        self.next_claim = self.now + CLAIM_TICKS;
        let batch = self.items.behind(self.claimed.as_ref()).take(MAX_CLAIMS);
        let copies: Vec<(Key, u64)> = batch.map(|(key, version)| (key.clone(), version.stamp.counter)).collect();
        // After the last copy, starts again with the first.
        self.claimed = copies.last().filter(|_| copies.len() == MAX_CLAIMS).map(|(key, _)| key.clone());
        if !copies.is_empty() {
            out.send(self.server, Message::Claim { copies });
        }
    }

    /// The waiting clients.
    pub(crate) fn waiting(&self) -> impl Iterator<Item = RequestId> + '_ {
        self.calls.values().map(|running| running.request)
    }

    /// The node with the index.
    #[must_use]
    pub const fn server(&self) -> NodeId {
        self.server
    }

    /// The keys that were set on this node.
    #[must_use]
    pub const fn items(&self) -> &Items {
        &self.items
    }

    /// The entries, if this node has the index.
    #[must_use]
    pub(crate) const fn directory(&self) -> &Items {
        &self.directory
    }
}

/// The directory entry for a key.
fn entry_of(key: &Key, stamp: Stamp) -> Item {
    Item { key: key.clone(), version: Version { stamp, value: None } }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Whether an `Enter` message is a duplicate: it is only if it equals the current entry. Any other `Enter` replaces the
/// entry.
fn is_registered(current: Option<Stamp>, entry: Stamp) -> bool {
    mutant!(IndexKeepsFirst => return current.is_some());
    current == Some(entry)
}

/// A removal may delete only the index entry that it has read. If a set has replaced that entry since, the new entry
/// stays.
fn may_delete_entry(current: Stamp, entry: Stamp) -> bool {
    mutant!(IndexStrikesAny => return true);
    current == entry
}

/// A copy is superseded once the entry names another holder.
fn is_superseded(entry: Stamp, holder: NodeId) -> bool {
    mutant!(IndexLeavesCopies => return false);
    entry.node != holder
}

/// Whether a concurrent set on this node has saved a copy with a higher serial number. That copy must not be
/// overwritten, because the index may register it.
fn would_replace_newer(running: &Running, serial: u64) -> bool {
    mutant!(IndexOlderReplaces => return false);
    serial < running.saved
}

/// A copy is durable before it is registered.
fn persist_copy(item: &Item, out: &mut Out) {
    mutant!(IndexEntersUnsaved => return);
    out.save(Record::Hold { shelf: Namespace::Index, item: item.clone() }.into());
}

impl Index {
    /// Whether the index issued this serial number to this node for this key, and has not registered it yet.
    fn is_issued(&self, serial: u64, holder: NodeId, key: &Key) -> bool {
        mutant!(IndexEntersAgain => return true);
        self.open_serials.get(&serial).is_some_and(|(to, of)| *to == holder && of == key)
    }

    /// Invalidates the holder's unregistered serial numbers for this key, up to the given one. The holder keeps only
    /// its newest copy, so they refer to nothing.
    fn invalidate_serials(&mut self, holder: NodeId, key: &Key, upto: u64) {
        mutant!(IndexEntersEarlier => return self.open_serials.retain(|&serial, _| serial != upto));
        self.open_serials.retain(|&serial, (to, of)| !(serial <= upto && *to == holder && of == key));
    }

    /// An entry is durable before it is confirmed.
    fn register_entry(&mut self, item: Item, out: &mut Out) {
        self.directory.put(item.clone());
        mutant!(IndexEntryUnsaved => return);
        out.save(Record::Hold { shelf: Namespace::Directory, item }.into());
    }

    /// An entry is deleted durably before the removal is confirmed.
    fn delete_entry(&mut self, key: &Key, out: &mut Out) {
        mutant!(IndexStrikesNothing => return);
        out.save(Record::Release { shelf: Namespace::Directory, key: key.clone() }.into());
        self.directory.forget(key);
    }

    /// A holder deletes only the copy that the index names, not a newer one.
    fn drop_copy(&mut self, key: Key, serial: u64, out: &mut Out) {
        mutant!(IndexDropsAny => let serial = self.items.stamp(&key).map_or(serial, |held| held.counter));
        if self.items.stamp(&key).is_some_and(|held| held.counter == serial) {
            self.items.forget(&key);
            out.save(Record::Release { shelf: Namespace::Index, key }.into());
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
