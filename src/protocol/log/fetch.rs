//! State transfer: fetches missing entries or a snapshot in chunks, and applies them only once all have arrived.
//!
//! Snapshot chunks are read directly from the snapshot's copy of the state, so the cost of a chunk or a step does not
//! grow with the state. A lost chunk is requested again. While a node serves a snapshot, it takes no new one and
//! retains the entries after it ([`Log::is_sending_snapshot`]); otherwise a slow transfer would never finish under
//! load. The receiver writes rows to disk while more arrive ([`Log::take_received_rows`]), so installing the
//! snapshot is also fast.

use std::sync::Arc;

use super::entries::{Entry, continues_chain};
use super::members::Membership;
use super::state::{Gap, Record, Snapshot};
use super::{Log, Message, Piece, Role};
use crate::Out;
use crate::service::Services;
use crate::service::snapshot::Builder;
use crate::types::{Ballot, NodeId};

/// The reason for a fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    /// A follower needs the leader's log.
    Follow,
    /// A candidate needs the most up-to-date log among the promises.
    Adopt,
    /// A node refetches a range of corrupt entries (a gap); `hash` is the expected chain hash at the end of the gap.
    Fill { hash: u64 },
    /// A node replaces its corrupt entries by a snapshot, because the other nodes have compacted them. The fetch must
    /// reach the end of the last gap, where the expected chain hash is `hash`.
    Cover { hash: u64 },
    /// A node that lost its log copies another node's log.
    Restore {
        /// The epoch that the other node accepted last.
        accepted: Ballot,
        /// The hash of the chain at the end of that log.
        hash: u64,
    },
}

/// A running fetch. The local log stays unchanged until all requested data has arrived.
#[derive(Debug, Clone, Hash)]
pub(super) struct Fetching {
    /// The epoch whose log is fetched; `None` for a repair, which accepts entries from any log.
    epoch: Option<Ballot>,
    from: NodeId,
    pub(super) purpose: Purpose,
    /// The last slot up to which the local log and the source's log agree. The fetched entries follow this slot, unless
    /// the source sends a snapshot first.
    agreed: u64,
    /// The chain hash at the slot `agreed`.
    agreed_hash: u64,
    /// Whether this fetch reuses data from an interrupted fetch, and the new source has not confirmed that data yet.
    is_resumed: bool,
    snapshot: Option<Snapshot>,
    part: Option<PartialSnapshot>,
    entries: Vec<Entry>,
    /// The hash of the chain at the last slot that this node has or has fetched.
    hash: u64,
    goal: u64,
    request_ticks: u64,
    /// Whether the last request has timed out. If so, this node repeats it in response to the source's next Accept.
    is_overdue: bool,
}

/// A partly received snapshot.
#[derive(Debug, Clone, Hash)]
struct PartialSnapshot {
    slot: u64,
    hash: u64,
    /// The number of bytes received.
    length: u64,
    /// The number of bytes submitted to the disk.
    taken: u64,
    /// How often the request for the next chunk was repeated.
    resends: u64,
    /// The cursor of the next chunk.
    next: Vec<u8>,
    /// The rows received so far.
    rows: Box<Builder>,
}

/// The state of a node that serves its snapshot.
#[derive(Debug, Clone, Hash, Default)]
pub(super) struct SnapshotSender {
    /// The tick of the last request of a node that fetches the snapshot, or the entries after it.
    request_ticks: Option<u64>,
}

/// The reason to give up on a source that has no further entries.
const LACKS_ENTRIES: &str = "the source lacks the requested entries";
/// During a repair, a silent source gets one retransmission for each `BYTES_PER_RESEND` snapshot bytes received, up to
/// a limit. Switching to another source may restart the transfer, so the more has arrived, the longer the node waits.
const BYTES_PER_RESEND: u64 = 1 << 20;
/// How many full chunks are received between two writes to disk.
const CHUNKS_PER_WRITE: usize = 32;
/// After this many retransmission timeouts without a request, a snapshot transfer counts as finished or abandoned.
const SNAPSHOT_IDLE_RESENDS: u64 = 10;

impl Fetching {
    pub(super) fn new(
        epoch: Option<Ballot>,
        from: NodeId,
        purpose: Purpose,
        agreed: u64,
        hash: u64,
        goal: u64,
    ) -> Self {
        Self {
            epoch,
            from,
            purpose,
            agreed,
            agreed_hash: hash,
            is_resumed: false,
            snapshot: None,
            part: None,
            entries: Vec::new(),
            hash,
            goal,
            request_ticks: 0,
            is_overdue: false,
        }
    }

    /// Reuses the data of an earlier fetch, even one from another source. At least one entry is left to fetch from the
    /// new source. If that entry continues the hash chain, it proves that the reused data belongs to the new source's
    /// log too.
    fn resume(&mut self, earlier: Self, last_gap: Option<&Gap>) {
        if earlier.snapshot.is_some() {
            self.extend_to_last_gap(last_gap);
        }
        let begin = earlier.snapshot.as_ref().map_or((earlier.agreed, earlier.agreed_hash), |at| (at.slot, at.hash));
        let Some(capacity) = self.goal.checked_sub(begin.0 + 1) else { return };
        let Self { agreed, agreed_hash, snapshot, part, mut entries, .. } = earlier;
        entries.truncate(usize::try_from(capacity).unwrap_or(usize::MAX));
        let hash = entries.last().map_or(begin.1, |last| last.hash);
        *self = Self { agreed, agreed_hash, is_resumed: true, snapshot, part, entries, hash, ..*self };
    }

    /// Extends a fetch for one gap to the end of the last gap. Called when the source sends a snapshot instead of
    /// entries.
    const fn extend_to_last_gap(&mut self, last_gap: Option<&Gap>) {
        if let (Purpose::Fill { .. }, Some(last)) = (self.purpose, last_gap) {
            (self.purpose, self.goal) = (Purpose::Cover { hash: last.hash }, last.through);
        }
    }

    /// Whether the current source has sent anything.
    pub(super) fn has_response(&self) -> bool {
        self.has_progress() && !self.is_resumed
    }

    fn has_progress(&self) -> bool {
        self.snapshot.is_some() || self.part.is_some() || !self.entries.is_empty()
    }

    /// Whether a snapshot at `slot` would extend beyond the end of the log that this fetch is restoring.
    fn exceeds_restore_goal(&self, slot: u64) -> bool {
        matches!(self.purpose, Purpose::Restore { .. }) && slot > self.goal
    }

    fn last_slot(&self) -> u64 {
        self.snapshot.as_ref().map_or(self.agreed, |snapshot| snapshot.slot) + self.entries.len() as u64
    }

    /// Whether the fetch repairs a log, rather than following a leader or adopting a log.
    pub(super) const fn is_repair(&self) -> bool {
        self.epoch.is_none()
    }

    /// Counts a retransmission. Returns `false` if the source has used up its allowance: see [`BYTES_PER_RESEND`].
    fn count_resend(&mut self) -> bool {
        let Some(part) = &mut self.part else { return false };
        part.resends += 1;
        part.resends <= (part.length / BYTES_PER_RESEND).min(SNAPSHOT_IDLE_RESENDS)
    }

    /// Whether this fetch requests the log of a specific epoch from `node`, as a follower or a candidate does.
    pub(super) fn is_epoch_fetch_from(&self, node: NodeId) -> bool {
        self.from == node && !self.is_repair()
    }

    /// The hash that fetched entries must lead to when they repair a log. A snapshot contains only chosen entries, and
    /// needs no such check.
    fn expected_hash(&self) -> Option<u64> {
        match self.purpose {
            Purpose::Cover { .. } if self.snapshot.as_ref().is_some_and(|snapshot| snapshot.slot > self.goal) => None,
            Purpose::Cover { hash } | Purpose::Fill { hash } | Purpose::Restore { hash, .. } => Some(hash),
            Purpose::Follow | Purpose::Adopt => None,
        }
    }

    /// The fetched entries, and the slot before them.
    pub(super) fn into_entries(self) -> (u64, Vec<Entry>) {
        (self.agreed, self.entries)
    }

    /// The record that replaces a log with gaps by the fetched snapshot and entries, followed by the intact local
    /// entries.
    pub(super) fn into_repair(self, accepted: Ballot, last: &Gap) -> Option<Record> {
        let through = self.last_slot();
        let Self { snapshot, mut entries, hash, .. } = self;
        let after = snapshot.as_ref()?.slot;
        let known = usize::try_from(through - last.through).ok()?;
        let here = known.checked_sub(1).map_or(Some(last.hash), |at| last.rest.get(at).map(|entry| entry.hash));
        // The local entries after the fetched range are kept only if they continue its hash chain. If they do not, they
        // can never be chosen.
        if here == Some(hash) {
            entries.extend(last.rest.iter().skip(known).cloned());
        }
        Some(Record::Restore { accepted, snapshot, after, entries })
    }

    /// The record that replaces a lost log by the fetched one.
    pub(super) fn into_restore(self, accepted: Ballot) -> Record {
        let Self { agreed, snapshot, entries, .. } = self;
        let after = snapshot.as_ref().map_or(agreed, |snapshot| snapshot.slot);
        Record::Restore { accepted, snapshot, after, entries }
    }

    /// The record that installs the fetched log in `epoch`, with the entry `more` appended if there is one.
    pub(super) fn into_record(self, epoch: Ballot, more: Option<Entry>) -> Record {
        let Self { agreed, snapshot, mut entries, .. } = self;
        entries.extend(more);
        match snapshot {
            Some(snapshot) => Record::Install { epoch, snapshot, entries },
            None => Record::Sync { epoch, after: agreed, entries },
        }
    }

    pub(super) const fn last_hash(&self) -> u64 {
        self.hash
    }

    /// Adds fetched entries. Returns `false` if they do not start at the requested slot.
    fn add_entries(&mut self, after: u64, entries: Vec<Entry>) -> Result<bool, &'static str> {
        if after != self.last_slot() {
            return Ok(false);
        }
        if entries.is_empty() {
            return Err(LACKS_ENTRIES);
        }
        if !continues_chain(self.hash, &entries) {
            return Err("the fetched entries do not continue the hash chain");
        }
        self.hash = entries.last().map_or(self.hash, |last| last.hash);
        self.entries.extend(entries);
        self.part = None;
        Ok(true)
    }

    /// Adds a chunk of the snapshot with this slot and hash. `add` stores the chunk, and returns whether it was the
    /// last. Returns `false` for a duplicate chunk.
    fn add_chunk(
        &mut self,
        (slot, hash): (u64, u64),
        (offset, rows): (u64, &[u8]),
        members: Option<Arc<Membership>>,
        next: Option<Vec<u8>>,
    ) -> Result<bool, &'static str> {
        // A snapshot that covers more than the log to restore is rejected below.
        let is_late = self.exceeds_restore_goal(slot);
        // Only a new chunk or a newer snapshot triggers the next request. If duplicates did too, the number of messages
        // would grow without bound. After a change of source, an older snapshot is accepted as well, because the new
        // source may have no newer one.
        self.part.take_if(|part| self.is_resumed && (part.slot, part.hash) != (slot, hash));
        let (held, begun) = self.part.as_ref().map_or((0, 0), |part| (part.slot, part.length));
        if slot < held || (slot == held && offset != begun) {
            return Ok(false);
        }
        let end = offset.saturating_add(rows.len() as u64);
        if slot <= self.agreed || is_late {
            return Err("the snapshot is outside the requested range");
        }
        let part = self.part.take().filter(|part| part.slot == slot);
        let new =
            || PartialSnapshot { slot, hash, length: 0, taken: 0, resends: 0, next: Vec::new(), rows: Box::default() };
        let part = self.part.insert(part.unwrap_or_else(new));
        if offset != part.length {
            // This chunk is from the middle of a new snapshot, so the node requests that snapshot from its beginning.
            return Ok(true);
        }
        (part.length, part.resends) = (end, 0);
        part.rows.add(rows).map_err(|_| "malformed snapshot rows")?;
        if let Some(next) = next {
            part.next = next;
        } else {
            let state = part.rows.finish().map_err(|_| "the fetched snapshot is incomplete or corrupt")?;
            (self.hash, self.part) = (hash, None);
            self.entries.clear();
            self.snapshot = Some(Snapshot { slot, hash, state, members });
        }
        Ok(true)
    }
}

impl Log {
    /// Begins a fetch and sends its first request. Reuses the data of an interrupted fetch, if that still continues
    /// this node's log.
    pub(super) fn fetch(&mut self, mut fetching: Fetching, out: &mut Out) {
        self.suspend_fetch();
        let fits = |earlier: &Fetching| {
            earlier.agreed >= fetching.agreed
                && self.durable.entries.hash_at(earlier.agreed) == Some(earlier.agreed_hash)
        };
        if let Some(earlier) = self.suspended.take().filter(fits) {
            fetching.resume(earlier, self.durable.gaps.back());
        }
        self.fetching = Some(fetching);
        self.request_next_chunk(out);
    }

    /// Whether a repair has received some of its data, for observers.
    #[must_use]
    pub fn has_partial_repair(&self) -> bool {
        self.fetching.iter().chain(&self.suspended).any(|fetching| fetching.is_repair() && fetching.has_progress())
    }

    pub(super) fn request_next_chunk(&mut self, out: &mut Out) {
        let now = self.now_ticks;
        let Some(fetching) = &mut self.fetching else { return };
        (fetching.request_ticks, fetching.is_overdue) = (now, false);
        let (offset, rows) = fetching.part.as_ref().map_or((0, Vec::new()), |part| (part.length, part.next.clone()));
        let (epoch, after) = (fetching.epoch, fetching.last_slot());
        out.send(fetching.from, Message::Fetch { epoch, after, offset, rows });
    }

    /// Returns a copy of the snapshot rows received so far, with the snapshot's slot and hash. `None` until enough new
    /// rows have arrived since the last call. Another thread writes the rows during the transfer, so that little is
    /// left to write when the snapshot is installed.
    pub(crate) fn take_received_rows(&mut self) -> Option<(u64, u64, Services)> {
        let many = self.options.batch_bytes.saturating_mul(CHUNKS_PER_WRITE) as u64;
        let part = self.fetching.as_mut()?.part.as_mut()?;
        if part.length - part.taken < many {
            return None;
        }
        part.taken = part.length;
        Some((part.slot, part.hash, part.rows.rows().clone()))
    }

    pub(super) fn tick_fetching(&mut self, out: &mut Out) {
        let Some(from) = self.overdue_source() else { return };
        if self.fetching.as_mut().is_some_and(|fetching| fetching.is_repair() && !fetching.count_resend()) {
            self.suspend_fetch();
            self.mark_silent(from);
            return;
        }
        if self.correspondents().contains_key(&from) {
            self.request_next_chunk(out);
        }
        self.fetching.iter_mut().for_each(|fetching| fetching.is_overdue = true);
    }

    /// The node that this node fetches from, if its response is overdue.
    fn overdue_source(&self) -> Option<NodeId> {
        let fetching = self.fetching.as_ref()?;
        (fetching.request_ticks + self.options.resend_ticks <= self.now_ticks).then_some(fetching.from)
    }

    /// Postpones the timeout of a fetch from one of these peers by one tick. Returns whether there is such a fetch.
    pub(super) fn postpone_fetch(&mut self, peers: &[NodeId]) -> bool {
        let fetching = self.fetching.as_mut().filter(|fetching| peers.contains(&fetching.from));
        fetching.map(|fetching| fetching.request_ticks += 1).is_some()
    }

    /// Serves the next entries or snapshot chunk to a follower, a candidate or a node under repair.
    pub(super) fn on_fetch(
        &mut self,
        from: NodeId,
        epoch: Option<Ballot>,
        after: u64,
        (offset, rows): (u64, Vec<u8>),
        out: &mut Out,
    ) {
        self.reset_join_timeout(from);
        match (epoch, self.durable.promised) {
            (None, _) => {}
            (Some(epoch), Some(promised)) if promised == epoch => {}
            (Some(epoch), Some(promised)) if promised > epoch => {
                return out.send(from, Message::Reject { epoch, promised });
            }
            _ => return out.ignore(from, "this node has not promised the epoch"),
        }
        let piece = if after >= self.durable.entries.base() {
            if self.is_sending_snapshot() {
                self.snapshot_sender.request_ticks = Some(self.now_ticks);
            }
            // A leader does not send entries that it has not flushed, because it discards them if it steps down.
            let end = self.durable.end().0.max(self.handed_out());
            let available = if self.durable.gaps.is_empty() { self.handed_out() } else { end };
            let most = usize::try_from(available.saturating_sub(after)).unwrap_or(usize::MAX);
            let entries = self.durable.page(after, most.min(self.options.batch_entries), self.options.batch_bytes);
            if let Role::Leader(leading) = &mut self.role {
                leading.last_sent = leading.last_sent.max(after + entries.len() as u64);
            }
            Piece::Entries { after, entries }
        } else {
            self.snapshot_sender.request_ticks = Some(self.now_ticks);
            let Some(piece) = self.rows_chunk(offset, &rows) else { return out.ignore(from, "no such snapshot chunk") };
            piece
        };
        out.send(from, Message::Fetched { epoch, piece });
    }

    /// Whether another node fetches the snapshot, or the entries after it.
    pub(crate) fn is_sending_snapshot(&self) -> bool {
        let timeout = SNAPSHOT_IDLE_RESENDS * self.options.resend_ticks;
        self.snapshot_sender.request_ticks.is_some_and(|at| at + timeout > self.now_ticks)
    }

    /// The chunk of snapshot rows at the cursor `from`. A cursor begins with the slot of its snapshot; if it belongs to
    /// a different snapshot, the transfer restarts with the first chunk.
    fn rows_chunk(&self, offset: u64, from: &[u8]) -> Option<Piece> {
        let Snapshot { slot, hash, state, members } = self.durable.snapshot.as_ref()?;
        let tag = slot.to_le_bytes();
        let (offset, from) = from.strip_prefix(&tag).map_or((0, &[][..]), |from| (offset, from));
        let page = state.page(from, self.options.batch_bytes)?;
        let next = page.next.map(|next| [&tag[..], &next].concat());
        Some(Piece::Rows { slot: *slot, hash: *hash, offset, rows: page.rows, next, members: members.clone() })
    }

    pub(super) fn on_fetched(&mut self, from: NodeId, epoch: Option<Ballot>, piece: Piece, out: &mut Out) {
        let is_over = epoch.is_some() && self.durable.promised != epoch;
        let is_awaited = |fetching: &&mut Fetching| fetching.from == from && fetching.epoch == epoch && !is_over;
        let Some(fetching) = self.fetching.as_mut().filter(is_awaited) else { return };
        if !matches!(piece, Piece::Entries { .. }) {
            fetching.extend_to_last_gap(self.durable.gaps.back());
        }
        let added = match piece {
            Piece::Entries { after, entries } => fetching.add_entries(after, entries),
            Piece::Rows { slot, hash, offset, rows, next, members } => {
                fetching.add_chunk((slot, hash), (offset, &rows), members, next)
            }
        };
        match added {
            Ok(true) => fetching.is_resumed = false,
            Ok(false) => return,
            Err(LACKS_ENTRIES) if matches!(fetching.purpose, Purpose::Fill { .. }) => {
                // This source has no further entries, but another node may have the rest of the gap.
                self.suspend_fetch();
                self.mark_lacking(from);
                return out.ignore(from, LACKS_ENTRIES);
            }
            Err(why) => {
                self.give_up_fetching();
                return out.ignore(from, why);
            }
        }
        if let Role::Candidate(campaign) = &mut self.role {
            campaign.extend_deadline(self.now_ticks + self.options.campaign_ticks);
        }
        if fetching.part.is_some() || fetching.last_slot() < fetching.goal {
            self.request_next_chunk(out);
        } else if fetching.verify() {
            self.finish_fetching(out);
        } else {
            self.give_up_fetching();
            out.ignore(from, "the fetched entries do not match the expected hash");
        }
    }

    pub(super) fn give_up_fetching(&mut self) {
        match self.fetching.take() {
            // The mismatch may come from data that an earlier source sent, so the repair tries this source again
            // without that data.
            Some(Fetching { epoch: None, is_resumed: true, from, .. }) => self.retry_source(from),
            Some(Fetching { purpose: Purpose::Adopt, .. }) => self.step_down(None),
            Some(Fetching { purpose: Purpose::Follow, .. }) | None => {}
            Some(Fetching { from, .. }) => self.mark_lacking(from),
        }
    }

    fn finish_fetching(&mut self, out: &mut Out) {
        self.suspended = None;
        let Some(fetching) = self.fetching.take() else { return };
        match fetching.purpose {
            Purpose::Adopt => self.begin(Some(fetching), out),
            Purpose::Fill { .. } | Purpose::Cover { .. } | Purpose::Restore { .. } => self.finish_repair(fetching, out),
            Purpose::Follow => {
                let (from, Some(epoch)) = (fetching.from, fetching.epoch) else { return };
                self.save(fetching.into_record(epoch, None), out);
                self.mark_complete(out);
                out.send(from, Message::Accepted { epoch, length: Some(self.durable.length()) });
            }
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Fetching {
    /// Repaired entries must lead to the expected hash. Entries beyond the goal cannot be verified, and are dropped.
    fn verify(&mut self) -> bool {
        let Some(expected) = self.expected_hash() else { return true };
        let excess = usize::try_from(self.last_slot().saturating_sub(self.goal)).unwrap_or(usize::MAX);
        self.entries.truncate(self.entries.len().saturating_sub(excess));
        self.hash = self.entries.last().map_or(self.hash, |last| last.hash);
        mutant!(RepairUnproven => return true);
        self.hash == expected
    }
}

impl Log {
    /// An interrupted fetch keeps its data, so that a state transfer survives new epochs and changes of source.
    pub(super) fn suspend_fetch(&mut self) {
        if let Some(fetching) = self.fetching.take().filter(Fetching::has_progress) {
            self.suspended = Some(fetching);
            mutant!(EpochCancelsTransfer | TransferRestarts => self.suspended = None);
        }
    }

    /// Resends an overdue Fetch as the response to a message from the leader, because calls may not reach the leader. A
    /// firewall may block them, or the leader may have joined after the last local entry, so that its address is unknown.
    pub(super) fn resend_overdue_fetch(&mut self, from: NodeId, out: &mut Out) {
        mutant!(FetchesByAddress => return);
        if self.fetching.as_ref().is_some_and(|fetching| fetching.from == from && fetching.is_overdue) {
            self.request_next_chunk(out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No fixed size limit may apply: the state's limit is configurable, and encoded rows are larger than their
    /// content.
    #[test]
    fn fetch_accepts_snapshot_of_any_size() {
        let mut fetching = Fetching::new(None, NodeId::GUEST, Purpose::Follow, 0, 0, 9);
        for gibibytes in 0..4096 {
            fetching.part.iter_mut().for_each(|part| part.length = gibibytes << 30);
            assert_eq!(fetching.add_chunk((5, 0), (gibibytes << 30, &[]), None, Some(Vec::new())), Ok(true));
        }
    }
}
