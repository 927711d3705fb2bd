//! The acceptor role: handles Prepare, Accept and Confirm.

use super::campaign::PromisedLog;
use super::entries::{Entry, continues_chain};
use super::fetch::{Fetching, Purpose};
use super::state::Record;
use super::{EpochStart, Log, MAX_ROUND_LEAP, Message, Notice, Role};
use crate::Out;
use crate::types::{Ballot, NodeId};

impl Log {
    /// Phase 1b for all slots at once: the acceptor promises, unless it has promised a higher epoch.
    pub(super) fn on_prepare(&mut self, from: NodeId, epoch: Ballot, out: &mut Out) {
        if self.promise(from, epoch, may_promise, out) {
            out.send(from, self.promise_message(epoch));
        }
    }

    /// Promises an epoch, unless it is already promised. Returns `false` if the epoch is implausible, or if `allows`
    /// returns `false` for this epoch and the current promise.
    fn promise(&mut self, from: NodeId, epoch: Ballot, allows: impl Fn(Ballot, Ballot) -> bool, out: &mut Out) -> bool {
        if !self.is_plausible(from, epoch, out) {
            return false;
        }
        if let Some(promised) = self.durable.promised.filter(|&promised| !allows(epoch, promised)) {
            out.send(from, Message::Reject { epoch, promised });
            return false;
        }
        if self.durable.promised != Some(epoch) {
            self.leave_earlier_epoch(epoch);
            self.save(Record::Promise { epoch }, out);
        }
        true
    }

    /// Whether the sender owns the epoch, and its round is at most [`MAX_ROUND_LEAP`] above the known one. The limit
    /// keeps a single message from exhausting the round numbers.
    fn is_plausible(&mut self, from: NodeId, epoch: Ballot, out: &mut Out) -> bool {
        let known = self.known_round();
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

    /// Stops leading or campaigning.
    pub(super) fn step_down(&mut self, higher: Option<Ballot>) {
        match std::mem::replace(&mut self.role, Role::Follower) {
            Role::Follower => return,
            Role::Candidate(_) => {}
            Role::Leader(leading) => {
                self.discard_unflushed(leading.flushed);
                self.notices.push(Notice::Discarded { epoch: leading.epoch, after: self.durable.length() });
                self.notices.extend(leading.reads().map(|read| Notice::Unreadable { read }));
                if leading.newcomer.is_some() {
                    self.notices.push(Notice::NotJoined { why: None });
                }
                self.update_membership();
            }
        }
        self.mark_peers_changed();
        self.notices.push(Notice::Deposed(higher));
    }

    /// Phase 2b for a range of slots: the acceptor accepts, unless it has promised a higher epoch.
    #[allow(clippy::too_many_arguments, reason = "they are the message's fields")]
    pub(super) fn on_accept(
        &mut self,
        from: NodeId,
        epoch: Ballot,
        began: Option<EpochStart>,
        (after, hash): (u64, u64),
        entries: Vec<Entry>,
        committed: u64,
        out: &mut Out,
    ) {
        if from == self.id || !self.promise(from, epoch, may_accept, out) {
            return;
        }
        self.followed_ticks = Some(self.now_ticks);
        if !continues_chain(hash, &entries) {
            return out.ignore(from, "the entries do not form a hash chain");
        }
        if entries.iter().any(|entry| entry.epoch > epoch) {
            return out.ignore(from, "an entry has a later epoch than its leader");
        }
        if self.must_abstain() {
            self.report_slow_recovery(from, epoch, out);
            return out.ignore(from, "this node is recovering and may have lost accepted entries");
        }
        if self.fills_gaps() {
            // This node is still filling gaps in its log, and already has the entries after them. It accepts nothing
            // from the leader meanwhile.
            return out.send(from, Message::Accepted { epoch, length: None });
        }
        self.resend_overdue_fetch(from, out);
        let is_synchronised = self.durable.accepted == Some(epoch) && self.durable.votes();
        let length = if is_synchronised {
            self.append_entries(from, epoch, began, (after, hash), entries, out)
        } else {
            self.synchronise(from, epoch, began, (after, hash), entries, committed, out)
        };
        if length.is_some() {
            self.learn_committed(committed);
        }
        out.send(from, Message::Accepted { epoch, length });
    }

    /// Appends the leader's new entries to a synchronised log. Returns the resulting length.
    fn append_entries(
        &mut self,
        from: NodeId,
        epoch: Ballot,
        began: Option<EpochStart>,
        (after, hash): (u64, u64),
        entries: Vec<Entry>,
        out: &mut Out,
    ) -> Option<u64> {
        let length = self.durable.length();
        if after > length {
            // A message was lost; the response reports our length to the leader. If `began` is set, the leader has
            // already compacted the missing entries, so we fetch them.
            if began.is_some() && self.fetching.is_none() {
                let ours = self.durable.entries.last_hash();
                self.fetch(Fetching::new(Some(epoch), from, Purpose::Follow, length, ours, after), out);
            }
            return Some(length);
        }
        if !self.matches_chain(after, hash) {
            out.ignore(from, "the hash before these entries does not match this node's log");
            return None;
        }
        let known = usize::try_from(length - after).unwrap_or(usize::MAX);
        let unseen: Vec<Entry> = entries.into_iter().skip(known).collect();
        if !unseen.is_empty() {
            if !unseen[0].follows(self.durable.entries.last_hash()) {
                out.ignore(from, "the entries do not continue this node's hash chain");
                return None;
            }
            // Cancels any running fetch: on completion it would truncate these entries.
            (self.fetching, self.suspended) = (None, None);
            self.save(Record::Append { after: length, entries: unseen }, out);
        }
        Some(self.durable.length())
    }

    /// Installs the initial log of an epoch atomically, or starts a fetch if the message contains only part of it.
    /// Returns the resulting length.
    #[allow(clippy::too_many_arguments, reason = "they are the message's fields")]
    fn synchronise(
        &mut self,
        from: NodeId,
        epoch: Ballot,
        began: Option<EpochStart>,
        (after, hash): (u64, u64),
        entries: Vec<Entry>,
        committed: u64,
        out: &mut Out,
    ) -> Option<u64> {
        let began = began?;
        let length = self.durable.length();
        // If the last local entry is of this epoch, the whole local log came from this epoch's leader. This check is
        // needed because a corrupt disk may have lost the record that the node accepted the epoch.
        let has_begun = self.durable.entries.get(length).is_some_and(|last| last.epoch == epoch);
        // This node may have replaced corrupt entries by a snapshot of a later epoch. A snapshot covers only chosen
        // entries, so a leader whose commit index reaches the snapshot has the same entries.
        let is_all_chosen = length > 0 && self.durable.entries.base() == length && committed >= length;
        let agreed = if has_begun || is_all_chosen {
            length
        } else {
            self.holding().agrees_through(began.accepted, began.length)
        };
        if agreed < self.durable.committed {
            self.report_lost_commits(from, epoch);
            out.ignore(from, "the epoch's initial log lacks entries committed on this node");
            return None;
        }
        // A node that lost state or entries may have accepted more in this epoch than the initial log contains.
        let start = began.start.max(self.last_lost_slot(epoch));
        let is_complete = after <= agreed && covers_initial_log(after + entries.len() as u64, start);
        if is_complete && self.durable.entries.hash_at(after).is_none_or(|ours| ours == hash) {
            let known = usize::try_from(agreed - after).unwrap_or(usize::MAX);
            let rest: Vec<Entry> = entries.into_iter().skip(known).collect();
            let ours = self.durable.entries.hash_at(agreed)?;
            if rest.first().is_some_and(|first| !first.follows(ours)) {
                out.ignore(from, "the entries do not continue this node's hash chain");
                return None;
            }
            (self.fetching, self.suspended) = (None, None);
            self.save(Record::Sync { epoch, after: agreed, entries: rest }, out);
            self.mark_complete(out);
            return Some(self.durable.length());
        }
        if self.fetching.as_ref().is_none_or(|fetching| fetching.is_repair())
            && let Some(ours) = self.durable.entries.hash_at(agreed)
        {
            self.fetch(Fetching::new(Some(epoch), from, Purpose::Follow, agreed, ours, start), out);
        }
        None
    }

    /// Confirms the sender's leadership, so that it can serve a batch of reads.
    pub(super) fn on_confirm(&mut self, from: NodeId, epoch: Ballot, round: u64, out: &mut Out) {
        match self.durable.promised {
            Some(promised) if may_confirm(epoch, promised) && epoch.node == from => {
                if self.votes() {
                    out.send(from, Message::Confirmed { epoch, round });
                }
            }
            Some(promised) if promised > epoch => out.send(from, Message::Reject { epoch, promised }),
            _ => out.ignore(from, "this node has not promised the epoch"),
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A promise never decreases. The promised epoch itself is allowed, so that a duplicate Prepare gets a response.
fn may_promise(epoch: Ballot, promised: Ballot) -> bool {
    mutant!(EpochPromisedLower => return true);
    epoch >= promised
}

/// P1a: an acceptor may accept entries if and only if it has not promised a higher epoch.
fn may_accept(epoch: Ballot, promised: Ballot) -> bool {
    mutant!(EpochAcceptedLower => return true);
    epoch >= promised
}

/// A follower confirms only the leader of the epoch that it promised last.
fn may_confirm(epoch: Ballot, promised: Ballot) -> bool {
    mutant!(ConfirmsDeposed => return true);
    epoch == promised
}

/// Whether entries up to `through` reach the epoch's `start` slot. A follower installs the epoch's initial log either
/// completely or not at all.
pub(super) fn covers_initial_log(through: u64, start: u64) -> bool {
    mutant!(SynchronisesInPart => return true);
    through >= start
}

impl Log {
    /// A promise reports the log and its configuration, and is a vote only if the node's durable state is complete.
    pub(super) fn promise_message(&self, epoch: Ballot) -> Message {
        let PromisedLog { holds, members, previous } = self.promised_log();
        mutant!(PromiseHidesMembers => let members = None);
        mutant!(BlankVotes => return Message::Promise { epoch, holds, votes: true, members, previous });
        Message::Promise { epoch, holds, votes: self.votes(), members, previous }
    }

    /// A recovering node accepts nothing, because it may have lost a higher promise.
    pub(super) fn must_abstain(&self) -> bool {
        mutant!(ForgottenVotes => return false);
        self.repair.recovering
    }

    /// Log matching: the leader's hash at the slot before the new entries must equal the local hash. The check is
    /// skipped if that slot is compacted locally.
    fn matches_chain(&self, after: u64, hash: u64) -> bool {
        mutant!(ChainUnchecked => return true);
        self.durable.entries.hash_at(after).is_none_or(|ours| ours == hash)
    }

    /// The commit index never decreases, and never passes the end of the log.
    pub(super) fn learn_committed(&mut self, slot: u64) {
        mutant!(CommitsBeyondLength => self.durable.committed = self.durable.committed.max(slot));
        self.durable.committed = self.durable.committed.max(slot.min(self.durable.length()));
    }

    /// A leader that steps down discards the entries that it has neither persisted nor sent.
    fn discard_unflushed(&mut self, flushed: u64) {
        mutant!(UnflushedKept => return);
        self.durable.entries.truncate(flushed);
    }

    /// Steps down and suspends any fetch when a higher epoch is promised. A repair belongs to no epoch, and continues.
    fn leave_earlier_epoch(&mut self, epoch: Ballot) {
        mutant!(EpochCancelsTransfer => self.suspend_fetch());
        if !self.fetching.as_ref().is_some_and(Fetching::is_repair) {
            self.suspend_fetch();
        }
        self.followed_ticks = None;
        self.step_down(Some(epoch));
    }
}
