//! Anti-entropy: requests missing operations from a peer, and serves such requests.

use std::collections::BTreeSet;

use super::message::{Ask, Have, Message, Tell};
use super::state::{Operation, Stamp};
use super::{Eventual, Out};
use crate::clock::VectorClock;
use crate::types::NodeId;

/// A running anti-entropy repair: the progress of fetching pages from one peer.
#[derive(Debug, Clone)]
pub(super) struct Repair {
    number: u64,
    /// Whether this repair is a full state transfer.
    whole: bool,
    /// `None` until the first page has arrived.
    target: Option<Target>,
    /// The last entry received.
    after: Option<Stamp>,
    /// The entries received in a full state transfer.
    received: BTreeSet<Stamp>,
    /// The tick of the last page, or else of the first request.
    pub(super) advanced_at: u64,
}

/// The peer's vectors, which this node adopts after the last page of a repair.
#[derive(Debug, Clone)]
struct Target {
    /// The peer's version vector at the first page.
    versions: VectorClock,
    /// The peer's `forgotten` vector at the last page.
    forgotten: VectorClock,
    /// See [`Tell::era`].
    era: u64,
    /// [`Tell::newcomer`] at the first page.
    is_newcomer: bool,
}

impl Eventual {
    /// Starts a repair from a peer. If one is running, resends its request, because the request or the response may
    /// have been lost.
    pub(super) fn repair(&mut self, peer: NodeId, out: &mut Out) {
        if !self.repairs.contains_key(&peer) {
            self.next_repair += 1;
            let (number, whole) = (self.next_repair, self.needs_full_state_from(peer) || self.has_diverged_from(peer));
            let (received, advanced_at) = (BTreeSet::new(), self.now_ticks);
            let repair = Repair { number, whole, target: None, after: None, received, advanced_at };
            self.repairs.insert(peer, repair);
        }
        let have = self.progress();
        if let Some(repair) = self.repairs.get(&peer) {
            out.send(peer, Message::Ask(Ask { have, repair: repair.number, whole: repair.whole, after: repair.after }));
        }
    }

    /// Repeats the pending requests to removed members, which the regular polls skip. A removed member cannot catch up,
    /// so it may be too far behind to serve anything but a full state transfer. If it has not responded yet, this node
    /// therefore requests a full transfer.
    pub(super) fn repeat_requests_to_removed(&mut self, out: &mut Out) {
        for peer in Vec::from_iter(self.repairs.keys().copied().filter(|peer| !self.members.contains(*peer))) {
            self.repairs.entry(peer).and_modify(|repair| repair.whole |= repair.target.is_none());
            self.repair(peer, out);
        }
    }

    pub(super) fn on_ask(&mut self, from: NodeId, ask: Ask, out: &mut Out) {
        let whole = self.must_send_full_state(&ask);
        if self.needs_full_state_from(from) && !whole {
            // This node is too far behind the peer to serve an incremental repair. It does serve a full state transfer,
            // so that two nodes that need one from each other both get it. Neither then removes an entry that it should
            // keep.
            out.ignore(from, "this node is too far behind and needs a full state transfer first");
        } else {
            out.send(from, Message::Tell(self.build_page(&ask, whole)));
        }
        if !self.board.durable().versions.covers_all(&ask.have.versions) && !self.repairs.contains_key(&from) {
            self.repair(from, out);
        }
    }

    /// Creates a page of the winning operations that the peer lacks; with `whole`, of all winning operations.
    fn build_page(&self, ask: &Ask, whole: bool) -> Tell {
        let (have, Ask { have: theirs, repair, after, .. }) = (self.progress(), ask);
        let mut rows =
            self.board.entries(*after).filter(|(_, entry)| whole || may_lack(theirs, &have, entry.stamp)).peekable();
        let (mut operations, mut bytes) = (Vec::new(), 0);
        while operations.len() < self.options.page && bytes < self.options.page_bytes {
            let Some((id, entry)) = rows.next() else { break };
            bytes += entry.text.as_ref().map_or(0, |text| text.len());
            operations.push(Operation { id, stamp: entry.stamp, text: entry.text.clone() });
        }
        let (repair, after, more) = (*repair, *after, rows.peek().is_some());
        Tell { have, repair, after, era: self.era, whole, more, operations, newcomer: !self.is_source() }
    }

    pub(super) fn on_tell(&mut self, from: NodeId, tell: Tell, out: &mut Out) {
        let clock = self.clock;
        let Some(repair) = self.repairs.get_mut(&from).filter(|repair| repair.number == tell.repair) else {
            return out.ignore(from, "no pending repair matches this response");
        };
        let ids: Vec<Stamp> = tell.operations.iter().map(|operation| operation.id).collect();
        let follows = ids.first().is_none_or(|first| repair.after < Some(*first)) && ids.is_sorted();
        if tell.after != repair.after || !follows {
            return out.ignore(from, "duplicate or out-of-order page");
        }
        repair.advanced_at = self.now_ticks;
        let is_continued = repair.record_page(&tell, clock);
        if let Some(reason) = tell.operations.iter().find_map(|operation| self.validate(operation).err()) {
            self.repairs.remove(&from);
            // This board is full and cannot take the page. Count the peer's board as received, or a recovery or a
            // handoff would wait forever.
            if self.is_overfull() {
                self.on_board(from, tell.repair, tell.newcomer, out);
            }
            return out.ignore(from, reason);
        }
        tell.operations.iter().for_each(|operation| self.board.put(operation, tell.whole));
        if !is_continued || (tell.more && ids.is_empty()) {
            // The peer has removed entries or restarted meanwhile, so the repair starts again.
            self.repairs.remove(&from);
            self.save(out);
        } else if !is_last_page(&tell) {
            self.save(out);
            self.repair(from, out);
        } else {
            self.finish_repair(from, out);
        }
    }

    /// Completes a repair after its last page, by merging the peer's version vector into this node's.
    fn finish_repair(&mut self, from: NodeId, out: &mut Out) {
        let Some(Repair { number, whole, target: Some(target), received, .. }) = self.repairs.remove(&from) else {
            return;
        };
        let Target { versions, forgotten, is_newcomer, .. } = target;
        if whole {
            let durable = self.board.durable();
            // If the peer's version vector includes an entry's post, but the peer did not send the entry, then the peer
            // has deleted it.
            let gone = durable.entries.keys().filter(|id| versions.covers(**id) && !received.contains(id));
            let gone: Vec<Stamp> = gone.copied().collect();
            self.era += u64::from(!gone.is_empty());
            gone.into_iter().for_each(|id| self.board.drop_entry(id));
            self.lost = self.lost.filter(|&own| is_still_lost(own, versions.of(self.id)));
        }
        self.board.merge_vectors(&versions, &forgotten);
        self.save(out);
        self.on_board(from, number, is_newcomer, out);
    }
}

impl Repair {
    /// Records a received page. Returns `false` if the repair must restart, because the peer's board has changed too
    /// much since the previous page.
    fn record_page(&mut self, tell: &Tell, clock: u64) -> bool {
        let Tell { have, era, whole, .. } = tell;
        let target = self.target.get_or_insert_with(|| {
            self.whole = *whole;
            let (versions, forgotten) = (have.versions.capped(clock), VectorClock::default());
            Target { versions, forgotten, era: *era, is_newcomer: tell.newcomer }
        });
        // The peer may have collected tombstones since the first page. It no longer sends those deletes, so this node
        // adopts its latest `forgotten` vector.
        target.forgotten.join(&have.forgotten.capped(clock));
        self.after = tell.operations.last().map(|operation| operation.id).or(self.after);
        if *whole {
            self.received.extend(tell.operations.iter().map(|operation| operation.id));
        }
        self.whole == *whole && is_same_era(target, tell)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Eventual {
    /// A peer gets the full state if it requests it, or if it may have missed a delete whose tombstone this node has
    /// collected.
    fn must_send_full_state(&self, ask: &Ask) -> bool {
        mutant!(NeverAstray => return false);
        ask.whole || !ask.have.versions.covers_all(&self.board.durable().forgotten)
    }
}

/// Whether the peer may lack the operation with this stamp. The peer's version vector must not include the stamp. An
/// operation beyond both nodes' version vectors is sent while the boards differ, because the node that issued it may
/// have failed permanently while propagating it.
fn may_lack(peer: &Have, own: &Have, stamp: Stamp) -> bool {
    mutant!(UncoveredUntold if !own.versions.covers(stamp) => return false);
    !peer.versions.covers(stamp) && (own.digest != peer.digest || own.versions.covers(stamp))
}

/// The version vector advances only after the last page; before that the state is incomplete.
fn is_last_page(tell: &Tell) -> bool {
    mutant!(CoversBeforeTheEnd => return true);
    !tell.more
}

/// All pages of a repair must have the same [`Tell::era`], or the requester could miss a delete.
fn is_same_era(target: &Target, tell: &Tell) -> bool {
    mutant!(ErasIgnored => return true);
    target.era == tell.era
}

/// Whether this node still lacks some of its own lost operations. A transfer restores them only if it reaches the
/// highest lost clock.
fn is_still_lost(lost_clock: u64, transferred_clock: u64) -> bool {
    mutant!(LossForgiven => return false);
    transferred_clock < lost_clock
}
