//! The acceptor role: handles Prepare, Accept and Confirm.

use super::campaign::Promised;
use super::entries::{Entry, continues};
use super::fetch::{Fetching, Purpose};
use super::state::Record;
use super::{Beginning, Log, MAX_ROUND_LEAP, Message, Notice, Role};
use crate::Out;
use crate::types::{Ballot, NodeId};

impl Log {
    /// Phase 1b for all slots at once: the acceptor promises, unless it has promised a higher epoch.
    pub(super) fn on_prepare(&mut self, from: NodeId, epoch: Ballot, out: &mut Out) {
        if !self.promise(from, epoch, mutant!(EpochPromisedLower), out) {
            return;
        }
        let votes = self.votes() || mutant!(BlankVotes);
        let Promised { holds, members, previous } = self.promised_log();
        let members = members.filter(|_| !mutant!(PromiseHidesMembers));
        out.send(from, Message::Promise { epoch, holds, votes, members, previous });
    }

    /// Promises an epoch, if that has not happened yet. If it is not believable, or a higher one is promised, the sender is
    /// refused, and this returns `false`; a planted defect promises lower ones, too.
    fn promise(&mut self, from: NodeId, epoch: Ballot, also_lower: bool, out: &mut Out) -> bool {
        if !self.is_believable(from, epoch, out) {
            return false;
        }
        if let Some(promised) = self.durable.promised.filter(|&promised| promised > epoch && !also_lower) {
            out.send(from, Message::Reject { epoch, promised });
            return false;
        }
        if self.durable.promised != Some(epoch) {
            self.leave_for(epoch);
            self.save(Record::Promise { epoch }, out);
        }
        true
    }

    /// Whether the epoch belongs to its sender and skips no rounds: one message must not use up the rounds.
    fn is_believable(&mut self, from: NodeId, epoch: Ballot, out: &mut Out) -> bool {
        let known = self.durable.promised.map_or(0, |promised| promised.round).max(self.highest_round);
        if from != epoch.node {
            out.ignore(from, "the sender does not own the epoch");
        } else if epoch.round > known.saturating_add(MAX_ROUND_LEAP) {
            out.ignore(from, "the epoch is too far above this node's promise");
        } else {
            self.highest_round = known.max(epoch.round);
            return true;
        }
        false
    }

    /// The epoch is higher than any before, so this node ends its part in an earlier one. A repair belongs to no epoch, and
    /// goes on.
    fn leave_for(&mut self, epoch: Ballot) {
        if !self.fetching.as_ref().is_some_and(Fetching::is_repair) || mutant!(EpochCancelsTransfer) {
            self.suspend_fetch();
        }
        self.followed_ticks = None;
        self.step_down(Some(epoch));
    }

    /// Stops leading, or trying to lead.
    pub(super) fn step_down(&mut self, higher: Option<Ballot>) {
        match std::mem::replace(&mut self.role, Role::Follower) {
            Role::Follower => return,
            Role::Candidate(_) => {}
            Role::Leader(leading) => {
                // Entries that were handed neither to the disk nor to another node are discarded.
                if !mutant!(UnflushedKept) {
                    self.durable.entries.truncate(leading.flushed());
                }
                self.notices.push(Notice::Discarded { epoch: leading.epoch, after: self.durable.length() });
                self.notices.extend(leading.reads().map(|read| Notice::Unreadable { read }));
                if leading.newcomer.is_some() {
                    self.notices.push(Notice::NotJoined { why: None });
                }
                self.update_membership();
            }
        }
        self.note_correspondents();
        self.notices.push(Notice::Deposed(higher));
    }

    /// Phase 2b for a range of slots: the acceptor accepts, unless it has promised a higher epoch.
    #[allow(clippy::too_many_arguments, reason = "they are the message's fields")]
    pub(super) fn on_accept(
        &mut self,
        from: NodeId,
        epoch: Ballot,
        began: Option<Beginning>,
        (after, hash): (u64, u64),
        entries: Vec<Entry>,
        committed: u64,
        out: &mut Out,
    ) {
        if from == self.id || !self.promise(from, epoch, mutant!(EpochAcceptedLower), out) {
            return;
        }
        self.followed_ticks = Some(self.now_ticks);
        if !continues(hash, &entries) {
            return out.ignore(from, "the entries do not form a hash chain");
        }
        if entries.iter().any(|entry| entry.epoch > epoch) {
            return out.ignore(from, "an entry has a later epoch than its leader");
        }
        if self.repair.recovering && !mutant!(ForgottenVotes) {
            return out.ignore(from, "this node is recovering and may have lost accepted entries");
        }
        if self.fills_gaps() {
            // This node asks only for the missing entries; it has those after them.
            return out.send(from, Message::Accepted { epoch, length: None });
        }
        self.fetch_again(from, out);
        let is_followed = self.durable.accepted == Some(epoch) && self.durable.votes();
        let length = if is_followed {
            self.stream(from, epoch, began, (after, hash), entries, out)
        } else {
            self.synchronise(from, epoch, began, (after, hash), entries, committed, out)
        };
        if let Some(length) = length {
            self.learn_committed(if mutant!(CommitsBeyondLength) { committed } else { committed.min(length) });
        }
        out.send(from, Message::Accepted { epoch, length });
    }

    /// A follower that is synchronised appends more of the leader's log. Returns the resulting length.
    fn stream(
        &mut self,
        from: NodeId,
        epoch: Ballot,
        began: Option<Beginning>,
        (after, hash): (u64, u64),
        entries: Vec<Entry>,
        out: &mut Out,
    ) -> Option<u64> {
        let length = self.durable.length();
        if after > length {
            // A message was lost, and the answer tells the leader our length. If the message says how the epoch began,
            // the leader has already discarded what we lack, and we fetch it.
            if began.is_some() && self.fetching.is_none() {
                self.fetch(Fetching::new(
                    Some(epoch),
                    from,
                    Purpose::Follow,
                    length,
                    self.durable.entries.last_hash(),
                    after,
                ));
                self.ask_for_more(out);
            }
            return Some(length);
        }
        let other = self.durable.entries.hash_at(after).is_some_and(|ours| ours != hash);
        if other && !mutant!(ChainUnchecked) {
            out.ignore(from, "the hash before these entries does not match this node's log");
            return None;
        }
        let known = usize::try_from(length - after).unwrap_or(usize::MAX);
        let news: Vec<Entry> = entries.into_iter().skip(known).collect();
        if !news.is_empty() {
            if !news[0].follows(self.durable.entries.last_hash()) {
                out.ignore(from, "the entries do not continue this node's hash chain");
                return None;
            }
            // The running fetch would end before these entries and remove them.
            (self.fetching, self.suspended) = (None, None);
            self.save(Record::Append { after: length, entries: news }, out);
        }
        Some(self.durable.length())
    }

    /// Handles the initial log of an epoch: the follower takes it whole, or fetches it if the message contains only a
    /// part.
    #[allow(clippy::too_many_arguments, reason = "they are the message's fields")]
    fn synchronise(
        &mut self,
        from: NodeId,
        epoch: Ballot,
        began: Option<Beginning>,
        (after, hash): (u64, u64),
        entries: Vec<Entry>,
        committed: u64,
        out: &mut Out,
    ) -> Option<u64> {
        let began = began?;
        let length = self.durable.length();
        // An entry of this epoch comes from its leader, and so do all entries before it. A node with a damaged disk may
        // have them without knowing that it accepted the epoch.
        let has_begun = self.durable.entries.get(length).is_some_and(|last| last.epoch == epoch);
        // This node may have replaced damaged entries by a snapshot of a later epoch. All of these are chosen, and a
        // leader that knows of as many chosen entries has the same ones.
        let is_all_chosen = length > 0 && self.durable.entries.base() == length && committed >= length;
        let agreed = if has_begun || is_all_chosen {
            length
        } else {
            self.holding().agrees_through(began.accepted, began.length)
        };
        if agreed < self.durable.committed {
            self.alarm(from, epoch);
            out.ignore(from, "the epoch's initial log lacks entries committed on this node");
            return None;
        }
        // A node that lost its memory, or some entries, may have accepted more entries in this epoch than its initial log has.
        let start = began.start.max(self.forgotten_of(epoch));
        let comes_whole = after <= agreed && (after + entries.len() as u64 >= start || mutant!(SynchronisesInPart));
        if comes_whole && self.durable.entries.hash_at(after).is_none_or(|ours| ours == hash) {
            let known = usize::try_from(agreed - after).unwrap_or(usize::MAX);
            let rest: Vec<Entry> = entries.into_iter().skip(known).collect();
            let ours = self.durable.entries.hash_at(agreed)?;
            if rest.first().is_some_and(|first| !first.follows(ours)) {
                out.ignore(from, "the entries do not continue this node's hash chain");
                return None;
            }
            (self.fetching, self.suspended) = (None, None);
            self.save(Record::Sync { epoch, after: agreed, entries: rest }, out);
            self.prove(out);
            return Some(self.durable.length());
        }
        if self.fetching.as_ref().is_none_or(|fetching| fetching.is_repair())
            && let Some(ours) = self.durable.entries.hash_at(agreed)
        {
            self.fetch(Fetching::new(Some(epoch), from, Purpose::Follow, agreed, ours, start));
            self.ask_for_more(out);
        }
        None
    }

    pub(super) fn learn_committed(&mut self, slot: u64) {
        let slot = if mutant!(CommitsBeyondLength) { slot } else { slot.min(self.durable.length()) };
        self.durable.committed = self.durable.committed.max(slot);
    }

    /// The leader asks for confirmation that it still leads.
    pub(super) fn on_confirm(&mut self, from: NodeId, epoch: Ballot, round: u64, out: &mut Out) {
        match self.durable.promised {
            Some(promised) if (promised == epoch || mutant!(ConfirmsDeposed)) && epoch.node == from => {
                if self.votes() {
                    out.send(from, Message::Confirmed { epoch, round });
                }
            }
            Some(promised) if promised > epoch => out.send(from, Message::Reject { epoch, promised }),
            _ => out.ignore(from, "this node has not promised the epoch"),
        }
    }
}
