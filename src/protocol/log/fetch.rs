//! State transfer: fetches missing entries or a snapshot in chunks, and applies them only once all have arrived.
//!
//! Snapshot chunks are read directly from the snapshot's copy of the state, so the cost of a chunk or a step does not
//! grow with the state. A lost chunk is requested again. While a node serves a snapshot, it takes no new one and
//! retains the entries after it ([`Log::is_sending_snapshot`]); otherwise a slow transfer would never finish under
//! load. The receiver writes rows to disk while more arrive ([`Log::take_arrived`]), so installing the snapshot is also
//! fast.

use std::sync::Arc;

use super::entries::{Entry, continues};
use super::members::Membership;
use super::state::{Gap, Record, Snapshot};
use super::{Log, Message, Piece, Role};
use crate::Out;
use crate::service::Services;
use crate::service::snapshot::Builder;
use crate::types::{Ballot, NodeId};

/// Why a node fetches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Purpose {
    /// A follower needs the leader's log.
    Follow,
    /// A new leader needs the best log among the promises.
    Adopt,
    /// A node fills a gap; the chain has this hash at the end of the gap.
    Fill {
        /// The hash.
        hash: u64,
    },
    /// A node replaces its damaged entries by a snapshot, because the other nodes have discarded these entries. The
    /// snapshot must reach the end of the last gap, where the chain has this hash.
    Cover {
        /// The hash.
        hash: u64,
    },
    /// A node replaces its forgotten log by another node's log.
    Restore {
        /// The epoch that the other node accepted last.
        accepted: Ballot,
        /// The hash of the chain at the end of that log.
        hash: u64,
    },
}

/// A running fetch. The log does not change before everything has arrived.
#[derive(Debug, Clone, Hash)]
pub(super) struct Fetching {
    /// `None` if the source may have any log.
    epoch: Option<Ballot>,
    from: NodeId,
    pub(super) purpose: Purpose,
    /// The slot up to which both logs agree: the fetched entries follow it, unless a snapshot replaces everything
    /// before them.
    agreed: u64,
    /// The hash of the chain at that slot.
    agreed_hash: u64,
    /// Whether it resumes an earlier fetch, and the source has not confirmed yet what that had received.
    is_resumed: bool,
    snapshot: Option<Snapshot>,
    part: Option<Part>,
    entries: Vec<Entry>,
    /// The hash of the chain at the last slot that this node has or has fetched.
    hash: u64,
    goal: u64,
    asked_ticks: u64,
}

/// A partly received snapshot.
#[derive(Debug, Clone, Hash)]
struct Part {
    slot: u64,
    hash: u64,
    /// How many bytes have arrived.
    length: u64,
    /// How many of them have been handed to the disk.
    taken: u64,
    /// How often the next piece was asked for again.
    resends: u64,
    /// What to ask for next.
    next: Vec<u8>,
    state: PartialState,
}

/// The part of a state that has arrived.
#[derive(Debug, Clone, Hash)]
enum PartialState {
    Rows(Box<Builder>),
    /// From a node of an earlier version.
    Text(Vec<u8>),
}

/// What a node sends of its snapshot.
#[derive(Debug, Clone, Hash, Default)]
pub(super) struct SnapshotSender {
    /// The tick of the last request of a node that fetches the snapshot, or the entries after it.
    asked_ticks: Option<u64>,
    /// The text of the snapshot of this slot, while a node of an earlier version fetches it.
    text: Option<(u64, Arc<[u8]>)>,
}

/// The reason to give up on a source that has no further entries.
const LACKS_ENTRIES: &str = "the source lacks the requested entries";
/// A repair asks a silent node once more for so many bytes that have come of its snapshot: another node begins anew.
const BYTES_FOR_A_RESEND: u64 = 1 << 20;
/// After how many pieces of full size the disk gets what has arrived.
const CHUNKS_PER_WRITE: usize = 32;
/// A node that has fetched nothing for so many times the ticks after which it asks again has ended or given up.
const SNAPSHOT_IDLE_RESENDS: u64 = 10;

impl Fetching {
    pub(super) const fn new(
        epoch: Option<Ballot>,
        from: NodeId,
        purpose: Purpose,
        agreed: u64,
        hash: u64,
        goal: u64,
    ) -> Self {
        let entries = Vec::new();
        let (agreed_hash, is_resumed, snapshot, part) = (hash, false, None, None);
        Self {
            epoch,
            from,
            purpose,
            agreed,
            agreed_hash,
            is_resumed,
            snapshot,
            part,
            entries,
            hash,
            goal,
            asked_ticks: 0,
        }
    }

    /// Takes over what an earlier fetch has received, from whichever source. At least one entry remains to be fetched: if
    /// it continues the hash chain, everything before it belongs to this source's log too.
    fn resume(&mut self, earlier: Self, last_gap: Option<&Gap>) {
        if earlier.snapshot.is_some() {
            self.cover(last_gap);
        }
        let begin = earlier.snapshot.as_ref().map_or((earlier.agreed, earlier.agreed_hash), |at| (at.slot, at.hash));
        let Some(room) = self.goal.checked_sub(begin.0 + 1) else { return };
        let Self { agreed, agreed_hash, snapshot, part, mut entries, .. } = earlier;
        entries.truncate(usize::try_from(room).unwrap_or(usize::MAX));
        let hash = entries.last().map_or(begin.1, |last| last.hash);
        *self = Self { agreed, agreed_hash, is_resumed: true, snapshot, part, entries, hash, ..*self };
    }

    /// A snapshot replaces the entries of a gap, so the fetch must reach the end of the last one.
    const fn cover(&mut self, last_gap: Option<&Gap>) {
        if let (Purpose::Fill { .. }, Some(last)) = (self.purpose, last_gap) {
            (self.purpose, self.goal) = (Purpose::Cover { hash: last.hash }, last.through);
        }
    }

    /// Whether its present source has sent anything.
    pub(super) fn is_served(&self) -> bool {
        self.has_progress() && !self.is_resumed
    }

    fn has_progress(&self) -> bool {
        self.snapshot.is_some() || self.part.is_some() || !self.entries.is_empty()
    }

    /// Whether a snapshot covers more than the entries to take over.
    fn is_beyond(&self, slot: u64) -> bool {
        matches!(self.purpose, Purpose::Restore { .. }) && slot > self.goal
    }

    fn through(&self) -> u64 {
        self.snapshot.as_ref().map_or(self.agreed, |snapshot| snapshot.slot) + self.entries.len() as u64
    }

    /// Whether the fetch repairs a log; otherwise the node follows a leader or is to lead.
    pub(super) const fn is_repair(&self) -> bool {
        self.epoch.is_none()
    }

    /// Whether what has arrived is worth another request to a node that is silent.
    fn take_resend(&mut self) -> bool {
        let Some(part) = &mut self.part else { return false };
        part.resends += 1;
        part.resends <= (part.length / BYTES_FOR_A_RESEND).min(SNAPSHOT_IDLE_RESENDS)
    }

    /// Whether the fetch asks this node for the log of an epoch, as the node had it at that time.
    pub(super) fn follows_or_adopts(&self, node: NodeId) -> bool {
        self.from == node && !self.is_repair()
    }

    /// The hash that fetched entries must lead to when they repair a log. A snapshot contains only chosen entries, and
    /// needs no such check.
    fn proof(&self) -> Option<u64> {
        match self.purpose {
            Purpose::Cover { .. } if self.snapshot.as_ref().is_some_and(|snapshot| snapshot.slot > self.goal) => None,
            Purpose::Cover { hash } => Some(hash),
            Purpose::Fill { hash } | Purpose::Restore { hash, .. } => Some(hash),
            Purpose::Follow | Purpose::Adopt => None,
        }
    }

    /// Drops entries beyond the goal, because the hash is known only up to there.
    fn trim(&mut self) {
        let excess = usize::try_from(self.through().saturating_sub(self.goal)).unwrap_or(usize::MAX);
        self.entries.truncate(self.entries.len().saturating_sub(excess));
        if let Some(last) = self.entries.last() {
            self.hash = last.hash;
        }
    }

    /// The fetched entries, and the slot before them.
    pub(super) fn into_entries(self) -> (u64, Vec<Entry>) {
        (self.agreed, self.entries)
    }

    /// The record that replaces a log with gaps by a snapshot and the entries after it, both fetched and present ones.
    pub(super) fn into_cover(self, accepted: Ballot, last: &Gap) -> Option<Record> {
        let through = self.through();
        let Self { snapshot, mut entries, hash, .. } = self;
        let after = snapshot.as_ref()?.slot;
        let known = usize::try_from(through - last.through).ok()?;
        let here = known.checked_sub(1).map_or(Some(last.hash), |at| last.rest.get(at).map(|entry| entry.hash));
        // If our log differs after that slot, its entries there were never chosen, and never will be.
        if here == Some(hash) {
            entries.extend(last.rest.iter().skip(known).cloned());
        }
        Some(Record::Restore { accepted, snapshot, after, entries })
    }

    /// The record that replaces a forgotten log by the fetched one.
    pub(super) fn into_restore(self, accepted: Ballot) -> Record {
        let Self { agreed, snapshot, entries, .. } = self;
        let after = snapshot.as_ref().map_or(agreed, |snapshot| snapshot.slot);
        Record::Restore { accepted, snapshot, after, entries }
    }

    /// The record that makes the fetched log of an epoch, and perhaps one more entry, this node's log.
    pub(super) fn record(self, epoch: Ballot, more: Option<Entry>) -> Record {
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

    /// Adds entries. `false` if they are none that were asked for.
    fn add_entries(&mut self, after: u64, entries: Vec<Entry>) -> Result<bool, &'static str> {
        if after != self.through() {
            return Ok(false);
        }
        if entries.is_empty() {
            return Err(LACKS_ENTRIES);
        }
        if !continues(self.hash, &entries) {
            return Err("the fetched entries do not continue the hash chain");
        }
        self.hash = entries.last().map_or(self.hash, |last| last.hash);
        self.entries.extend(entries);
        self.part = None;
        Ok(true)
    }

    /// Adds a piece of a snapshot with this slot and hash; `add` returns whether it is the last. `false` if it has come
    /// before.
    fn add_part(
        &mut self,
        (slot, hash): (u64, u64),
        (offset, bytes): (u64, usize),
        members: Option<Arc<Membership>>,
        add: impl FnOnce(&mut Part) -> Result<bool, &'static str>,
    ) -> Result<bool, &'static str> {
        // The log to take over may end before the snapshot does.
        let is_late = self.is_beyond(slot);
        // Only a new piece, or a newer snapshot, leads to the next request: if every duplicate did, the number of
        // messages would grow without bound. A new source may have an older snapshot than the last one.
        self.part.take_if(|part| self.is_resumed && (part.slot, part.hash) != (slot, hash));
        let (held, begun) = self.part.as_ref().map_or((0, 0), |part| (part.slot, part.length));
        if slot < held || (slot == held && offset != begun) {
            return Ok(false);
        }
        let end = offset.saturating_add(bytes as u64);
        if slot <= self.agreed || is_late {
            return Err("the snapshot is outside the requested range");
        }
        let part = self.part.take().filter(|part| part.slot == slot);
        let state = PartialState::Rows(Box::default());
        let new = || Part { slot, hash, length: 0, taken: 0, resends: 0, next: Vec::new(), state };
        let part = self.part.insert(part.unwrap_or_else(new));
        if offset != part.length {
            // The beginning of this snapshot is asked for now.
            return Ok(true);
        }
        (part.length, part.resends) = (end, 0);
        if add(part)? {
            let state = part.state.finish().ok_or("the fetched snapshot is incomplete or corrupt")?;
            (self.hash, self.part) = (hash, None);
            self.entries.clear();
            self.snapshot = Some(Snapshot { slot, hash, state, members });
        }
        Ok(true)
    }
}

impl Part {
    fn add_rows(&mut self, rows: &[u8], next: Option<Vec<u8>>) -> Result<bool, &'static str> {
        let PartialState::Rows(builder) = &mut self.state else { return Err("row chunk in a legacy-format snapshot") };
        builder.add(rows).map_err(|_| "malformed snapshot rows")?;
        let is_last = next.is_none();
        self.next = next.unwrap_or_default();
        Ok(is_last)
    }

    fn add_text(&mut self, bytes: Vec<u8>, total: u64) -> Result<bool, &'static str> {
        if self.length == bytes.len() as u64 {
            self.state = PartialState::Text(Vec::new());
        }
        let PartialState::Text(text) = &mut self.state else {
            return Err("legacy-format chunk in a row-format snapshot");
        };
        text.extend(bytes);
        Ok(self.length >= total)
    }
}

impl PartialState {
    fn finish(&self) -> Option<Services> {
        match self {
            Self::Rows(builder) => builder.finish().ok(),
            Self::Text(text) => Services::restore(text).ok(),
        }
    }
}

impl Log {
    /// Begins a fetch, with what an interrupted one has received if that still continues this node's log.
    pub(super) fn fetch(&mut self, mut fetching: Fetching) {
        self.suspend_fetch();
        let fits = |earlier: &Fetching| {
            earlier.agreed >= fetching.agreed
                && self.durable.entries.hash_at(earlier.agreed) == Some(earlier.agreed_hash)
        };
        if let Some(earlier) = self.suspended.take().filter(fits) {
            fetching.resume(earlier, self.durable.gaps.back());
        }
        self.fetching = Some(fetching);
    }

    /// Whether a repair has received a part of what it needs, for observers.
    #[doc(hidden)]
    #[must_use]
    pub fn has_partial_repair(&self) -> bool {
        self.fetching.iter().chain(&self.suspended).any(|fetching| fetching.is_repair() && fetching.has_progress())
    }

    /// Interrupts the running fetch, and keeps what it has received.
    pub(super) fn suspend_fetch(&mut self) {
        if let Some(fetching) = self.fetching.take().filter(Fetching::has_progress) {
            self.suspended = Some(fetching).filter(|_| !mutant!(EpochCancelsTransfer) && !mutant!(TransferRestarts));
        }
    }

    pub(super) fn ask_for_more(&mut self, out: &mut Out) {
        let now = self.now_ticks;
        let Some(fetching) = &mut self.fetching else { return };
        fetching.asked_ticks = now;
        let (offset, next) = fetching.part.as_ref().map_or((0, Vec::new()), |part| (part.length, part.next.clone()));
        let (epoch, after, rows) = (fetching.epoch, fetching.through(), Some(next));
        out.send(fetching.from, Message::Fetch { epoch, after, offset, rows });
    }

    /// A copy of the rows that have arrived of a snapshot, with its slot and hash, if many have come since the last copy.
    /// Another thread writes them while others arrive, so that little is left to write when the log takes the snapshot
    /// over.
    pub(crate) fn take_arrived(&mut self) -> Option<(u64, u64, Services)> {
        let many = self.options.batch_bytes.saturating_mul(CHUNKS_PER_WRITE) as u64;
        let part = self.fetching.as_mut()?.part.as_mut()?;
        let PartialState::Rows(builder) = &part.state else { return None };
        if part.length - part.taken < many {
            return None;
        }
        part.taken = part.length;
        Some((part.slot, part.hash, builder.rows().clone()))
    }

    pub(super) fn tick_fetching(&mut self, out: &mut Out) {
        let Some(from) = self.late_source() else { return };
        if self.fetching.as_mut().is_some_and(|fetching| fetching.is_repair() && !fetching.take_resend()) {
            self.suspend_fetch();
            self.found_silent(from);
        } else if self.correspondents().contains_key(&from) {
            self.ask_for_more(out);
        }
    }

    /// Repeats the request to a leader in answer to its message. This is needed if our log does not contain the
    /// leader's address, because it joined after our last entry.
    pub(super) fn fetch_again(&mut self, from: NodeId, out: &mut Out) {
        let late = self.late_source() == Some(from) && !mutant!(FetchesByAddress);
        if late && !self.correspondents().contains_key(&from) {
            self.ask_for_more(out);
        }
    }

    /// The node that has not answered the last request for a while.
    fn late_source(&self) -> Option<NodeId> {
        let late = |fetching: &&Fetching| fetching.asked_ticks + self.options.resend_ticks <= self.now_ticks;
        self.fetching.as_ref().filter(late).map(|fetching| fetching.from)
    }

    /// Another node lacks entries: a follower of this leader, or the leader itself.
    pub(super) fn on_fetch(
        &mut self,
        from: NodeId,
        epoch: Option<Ballot>,
        after: u64,
        (offset, rows): (u64, Option<Vec<u8>>),
        out: &mut Out,
    ) {
        self.hear_newcomer(from);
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
                self.snapshot_sender.asked_ticks = Some(self.now_ticks);
            }
            // A leader does not send entries that it has not handed to its own disk, because it discards them if it
            // steps down.
            let behind = self.durable.end().0.max(self.handed_out());
            let handed = if self.durable.gaps.is_empty() { self.handed_out() } else { behind };
            let most = usize::try_from(handed.saturating_sub(after)).unwrap_or(usize::MAX);
            let entries = self.durable.page(after, most.min(self.options.batch_entries), self.options.batch_bytes);
            if let Role::Leader(leading) = &mut self.role {
                leading.hand(after + entries.len() as u64);
            }
            Piece::Entries { after, entries }
        } else {
            self.snapshot_sender.asked_ticks = Some(self.now_ticks);
            let piece = match rows {
                Some(rows) => self.rows(offset, &rows),
                None => self.text(offset),
            };
            let Some(piece) = piece else { return out.ignore(from, "no such snapshot chunk") };
            piece
        };
        out.send(from, Message::Fetched { epoch, piece });
    }

    /// Whether another node fetches the snapshot, or the entries after it.
    pub(crate) fn is_sending_snapshot(&self) -> bool {
        let patience = SNAPSHOT_IDLE_RESENDS * self.options.resend_ticks;
        self.snapshot_sender.asked_ticks.is_some_and(|asked| asked + patience > self.now_ticks)
    }

    /// The next rows of the snapshot. What the other node asks for begins with the slot of its snapshot; if that is
    /// another one, it gets the first rows of this one.
    fn rows(&self, offset: u64, from: &[u8]) -> Option<Piece> {
        let Snapshot { slot, hash, state, members } = self.durable.snapshot.as_ref()?;
        let tag = slot.to_le_bytes();
        let (offset, from) = from.strip_prefix(&tag).map_or((0, &[][..]), |from| (offset, from));
        let page = state.page(from, self.options.batch_bytes)?;
        let next = page.next.map(|next| [&tag[..], &next].concat());
        Some(Piece::Rows { slot: *slot, hash: *hash, offset, rows: page.rows, next, members: members.clone() })
    }

    /// A part of the snapshot's text for a node of an earlier version. The text exists until the last part is sent.
    fn text(&mut self, offset: u64) -> Option<Piece> {
        let Snapshot { slot, hash, state, members } = self.durable.snapshot.as_ref()?;
        let text = self.snapshot_sender.text.take().filter(|(of, _)| of == slot);
        let text = text.map_or_else(|| state.snapshot(), |(_, text)| text);
        let begin = usize::try_from(offset).unwrap_or(usize::MAX).min(text.len());
        let end = begin.saturating_add(self.options.batch_bytes).min(text.len());
        let (offset, total, bytes) = (begin as u64, text.len() as u64, text[begin..end].to_vec());
        if end < text.len() {
            self.snapshot_sender.text = Some((*slot, text));
        }
        Some(Piece::Snapshot { slot: *slot, hash: *hash, offset, total, bytes, members: members.clone() })
    }

    pub(super) fn on_fetched(&mut self, from: NodeId, epoch: Option<Ballot>, piece: Piece, out: &mut Out) {
        let Some(fetching) = &mut self.fetching else { return };
        let is_over = epoch.is_some() && self.durable.promised != epoch;
        if fetching.from != from || fetching.epoch != epoch || is_over {
            return;
        }
        if !matches!(piece, Piece::Entries { .. }) {
            fetching.cover(self.durable.gaps.back());
        }
        let added = match piece {
            Piece::Entries { after, entries } => fetching.add_entries(after, entries),
            Piece::Rows { slot, hash, offset, rows, next, members } => {
                let add = |part: &mut Part| part.add_rows(&rows, next);
                fetching.add_part((slot, hash), (offset, rows.len()), members, add)
            }
            Piece::Snapshot { slot, hash, offset, total, bytes, members } => {
                let length = bytes.len();
                let add = |part: &mut Part| part.add_text(bytes, total);
                fetching.add_part((slot, hash), (offset, length), members, add)
            }
        };
        match added {
            Ok(true) => fetching.is_resumed = false,
            Ok(false) => return,
            Err(LACKS_ENTRIES) if matches!(fetching.purpose, Purpose::Fill { .. }) => {
                // The rest of the gap may be on another node.
                self.suspend_fetch();
                self.found_nothing(from);
                return out.ignore(from, LACKS_ENTRIES);
            }
            Err(why) => {
                self.give_up_fetching();
                return out.ignore(from, why);
            }
        }
        if let Role::Candidate(campaign) = &mut self.role {
            campaign.extend(self.now_ticks + self.options.campaign_ticks);
        }
        if fetching.part.is_none() && fetching.through() >= fetching.goal {
            if let Some(hash) = fetching.proof() {
                fetching.trim();
                if fetching.hash != hash && !mutant!(RepairUnproven) {
                    self.give_up_fetching();
                    return out.ignore(from, "the fetched entries do not match the expected hash");
                }
            }
            self.finish_fetching(out);
        } else {
            self.ask_for_more(out);
        }
    }

    pub(super) fn give_up_fetching(&mut self) {
        match self.fetching.take() {
            // What an earlier source had sent may be wrong, so this one gets another try.
            Some(Fetching { epoch: None, is_resumed: true, from, .. }) => self.ask_next(from),
            Some(Fetching { purpose: Purpose::Adopt, .. }) => self.step_down(None),
            Some(Fetching {
                purpose: Purpose::Fill { .. } | Purpose::Cover { .. } | Purpose::Restore { .. },
                from,
                ..
            }) => {
                self.found_nothing(from);
            }
            Some(Fetching { purpose: Purpose::Follow, .. }) | None => {}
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
                self.save(fetching.record(epoch, None), out);
                self.prove(out);
                out.send(from, Message::Accepted { epoch, length: Some(self.durable.length()) });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The cluster sets how large its state may be, and rows have more bytes than their keys and values.
    #[test]
    fn a_snapshot_of_any_size_is_taken() {
        let mut fetching = Fetching::new(None, NodeId::GUEST, Purpose::Follow, 0, 0, 9);
        for gibibytes in 0..4096 {
            assert_eq!(fetching.add_part((5, 0), (gibibytes << 30, 1 << 30), None, |_| Ok(false)), Ok(true));
        }
    }
}
