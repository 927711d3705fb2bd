//! Forwards client calls from the receiving node to the leader's log, and returns the results.
//!
//! The calls of a [`Run`] take effect in order, also if the leader changes between them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use super::{Failure, Message, Replica, finish_call};
use crate::Out;
use crate::ask::{ClientResult, Run};
use crate::log::members::Change;
use crate::service::command::version;
use crate::service::command::{Command, SessionKey, stamp};
use crate::service::reply::{Refusal, Reply};
use crate::service::sessions::SessionIds;
use crate::types::{Ballot, NodeId, RequestId};

#[cfg(test)]
pub(crate) mod tests;

/// The content of a client's call.
#[derive(Debug, Clone)]
enum Submission {
    /// A command for the services.
    Command(Arc<[u8]>),
    /// A membership change.
    Change(Change),
}

/// A client's write, on the node that received it.
#[derive(Debug, Clone)]
pub(super) struct Call {
    submission: Submission,
    deadline_ticks: u64,
    /// Whether the call has a request ID. If so, the services apply it only once, even if it is appended twice.
    keyed: bool,
    /// Whether some leader may have the call in its log.
    exposed: bool,
    /// Whether an earlier leader than the current one may have the call in its log.
    exposed_before: bool,
    /// The epoch of the last leader that returned the call without appending it.
    refused: Option<Ballot>,
    /// The tick at which this node noticed that the call's leader had been replaced.
    orphaned_ticks: Option<u64>,
    stage: CallStage,
    run: Option<Run>,
    /// The call that began the run, unless this call did. It names the run in messages.
    first: Option<RequestId>,
    /// The next call of the run, if both calls went to the same leader. While this is set, this call is not submitted
    /// again: [`Replica::settle_runs`] must first find that a new submission cannot change the order of the two calls.
    follower: Option<RequestId>,
}

impl Call {
    const fn new(submission: Submission, keyed: bool, deadline_ticks: u64) -> Self {
        Self {
            submission,
            deadline_ticks,
            keyed,
            exposed: false,
            exposed_before: false,
            refused: None,
            orphaned_ticks: None,
            stage: CallStage::Waiting,
            run: None,
            first: None,
            follower: None,
        }
    }

    /// Returns the failure for a call that cannot complete. This is `definite` if no leader can have the call in its
    /// log, and otherwise an indefinite failure.
    fn failure(&self, definite: Failure) -> Failure {
        if self.exposed { Failure::Unknown } else { definite }
    }

    const fn is_change(&self) -> bool {
        matches!(self.submission, Submission::Change(_))
    }

    /// The command version that all members must support for this call.
    fn version(&self) -> u8 {
        match &self.submission {
            Submission::Command(command) => version(command),
            Submission::Change(change) => change.version(),
        }
    }

    /// Records that the latest leader has handed the call back, and will never commit it. An entry that an earlier
    /// leader appended for the call may still be committed.
    pub(super) const fn mark_returned(&mut self) {
        if let CallStage::SentTo(epoch) = self.stage {
            self.refused = Some(epoch);
        }
        (self.exposed, self.stage) = (self.exposed_before, CallStage::Waiting);
    }
}

/// Whether a call has been sent to a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CallStage {
    /// On this node, until there is a leader.
    Waiting,
    /// At the leader of this epoch, which may be this node.
    SentTo(Ballot),
}

/// Whether a call that went to a former leader has taken effect. The fate of several calls together is the maximum of
/// their fates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    NotApplied,
    MayBeApplied,
    /// A leader may still respond.
    Open,
}

/// A client's read, on the node that received it.
#[derive(Debug, Clone)]
pub(super) struct Read {
    begun_ms: u64,
    /// The sessions that this read renews, and the name of the client's credentials.
    renews: Option<(SessionIds, Option<String>)>,
    deadline_ticks: u64,
    requested: Option<(Ballot, u64)>,
    slot: Option<u64>,
    run: Option<Run>,
}

/// The caller that waits for one of the leader's entries or reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Local(RequestId),
    Peer(NodeId, u64),
}

/// The retransmission timeout of a read, in ticks.
const READ_RETRY_TICKS: u64 = 40;

/// How long a call without a request ID waits for a former leader that is still running, in ticks. That leader will
/// either respond or hand the call back, but its message may arrive after the new leader is known.
const FORMER_LEADER_TICKS: u64 = 200;

impl Replica {
    /// Handles a client's command; `keyed` if it has a request id. The answer is [`ClientResult::Applied`].
    #[cfg(test)]
    pub(crate) fn command(
        &mut self,
        request: RequestId,
        command: Vec<u8>,
        keyed: bool,
        deadline_ticks: u64,
        out: &mut Out,
    ) {
        self.command_in(None, request, (command, keyed), deadline_ticks, out);
    }

    /// Like [`Replica::command`], but after the earlier commands of `run`.
    pub(crate) fn command_in(
        &mut self,
        run: Option<Run>,
        request: RequestId,
        (command, keyed): (Vec<u8>, bool),
        deadline_ticks: u64,
        out: &mut Out,
    ) {
        let call = Call::new(Submission::Command(command.into()), keyed, self.now_ticks.saturating_add(deadline_ticks));
        let earlier = run.and_then(|_| self.calls.iter().rfind(|(_, call)| call.run == run));
        let first = earlier.map(|(&request, call)| call.first.unwrap_or(request));
        self.enqueue(request, Call { run, first, ..call }, out);
    }

    /// Handles an administrator's membership change. The answer is [`ClientResult::Applied`].
    pub fn change(&mut self, request: RequestId, change: Change, deadline_ticks: u64, out: &mut Out) {
        let call = Call::new(Submission::Change(change), false, self.now_ticks.saturating_add(deadline_ticks));
        self.enqueue(request, call, out);
        // Processes the log's events now. A change may complete or fail on this node alone, and then no later message
        // would trigger the response.
        self.settle(out);
    }

    fn enqueue(&mut self, request: RequestId, call: Call, out: &mut Out) {
        self.calls.insert(request, call);
        self.submit(request, out);
    }

    /// Handles a client's linearizable read, which completes with [`ClientResult::Readable`] once the local state is recent
    /// enough. `renews` holds sessions to renew, and the name of the client's credentials.
    pub fn read(
        &mut self,
        request: RequestId,
        renews: Option<(SessionIds, Option<String>)>,
        deadline_ticks: u64,
        out: &mut Out,
    ) {
        let deadline_ticks = self.now_ticks.saturating_add(deadline_ticks);
        let begun_ms = self.staleness.now_ms();
        self.reads.insert(request, Read { renews, begun_ms, deadline_ticks, requested: None, slot: None, run: None });
        self.request_read_index(request, out);
    }

    /// Like [`Replica::read`], but the read completes no later than the following reads of `run`.
    pub(crate) fn read_in(&mut self, run: Option<Run>, request: RequestId, deadline_ticks: u64, out: &mut Out) {
        self.read(request, None, deadline_ticks, out);
        self.reads.entry(request).and_modify(|read| read.run = run);
    }

    /// Handles a client's read that tolerates a staleness of `most_ms`. It completes with [`ClientResult::Readable`].
    pub(crate) fn read_within(&mut self, request: RequestId, most_ms: u64, deadline_ticks: u64, out: &mut Out) {
        if self.behind_ms().is_some_and(|behind| behind <= most_ms) {
            return out.done(request, ClientResult::Readable(Ok(())));
        }
        self.read(request, None, deadline_ticks, out);
    }

    /// How many calls are waiting on this node.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.calls.len() + self.reads.len()
    }

    /// The waiting commands that a leader has handed back, and that no leader can still commit. If they timed out now,
    /// their failure would be definite.
    pub fn returned_commands(&self) -> impl Iterator<Item = &[u8]> {
        self.calls.values().filter(|call| !call.exposed && call.refused.is_some()).filter_map(|call| {
            match &call.submission {
                Submission::Command(command) => Some(&**command),
                Submission::Change(_) => None,
            }
        })
    }

    /// Ends all calls, because the node is restarted.
    pub(crate) fn abandon(&mut self, out: &mut Out) {
        for (request, _) in std::mem::take(&mut self.calls) {
            finish_call(request, Err(Failure::Restarted), out);
        }
        for (request, _) in std::mem::take(&mut self.reads) {
            out.done(request, ClientResult::Readable(Err(Failure::Restarted)));
        }
    }

    fn submit(&mut self, request: RequestId, out: &mut Out) {
        let leader = self.leader();
        if self.blocks_on_low_disk(request, out)
            || self.calls.get(&request).is_some_and(|call| self.outdated_member(call).is_some())
            || !self.take_turn(request)
        {
            return;
        }
        let time_ms = self.time_ms();
        let Some(call) = self.calls.get_mut(&request) else { return };
        if let Some(epoch) = self.log.leads() {
            call.mark_sent(epoch);
            match &mut call.submission {
                Submission::Command(command) => {
                    // Overwrites the command's timestamp in the buffer that the log will share.
                    stamp(Arc::make_mut(command), time_ms);
                    let command = command.clone();
                    self.deadlines.renew_for_command(&command, self.services.sessions(), time_ms);
                    if let Some((epoch, slot)) = self.append_command(command) {
                        self.slots.insert(slot, (epoch, Origin::Local(request)));
                    }
                }
                Submission::Change(change) => {
                    let change = change.clone();
                    self.begin_change(Origin::Local(request), &change, out);
                }
            }
        } else if let Some((to, epoch)) =
            leader.filter(|(node, epoch)| *node != self.id && call.refused != Some(*epoch))
        {
            // A call is forwarded only once per epoch, because the leader would drop a second attempt as a duplicate.
            let (id, first) = (request.0, call.first.map(|first| first.0));
            let message = match call.submission.clone() {
                Submission::Command(command) => Message::Forward { id, epoch, first, command: command.to_vec() },
                Submission::Change(change) => Message::Change { id, change },
            };
            out.send(to, message);
            self.calls.entry(request).and_modify(|call| call.mark_sent(epoch));
        }
    }

    /// A member that does not support the call's version, so that the call must wait.
    fn outdated_member(&self, call: &Call) -> Option<NodeId> {
        self.versions().too_old_for(call.version())
    }

    fn request_read_index(&mut self, request: RequestId, out: &mut Out) {
        let leader = self.leader();
        let renews = self.reads.get(&request).and_then(|read| read.renews.clone());
        if self.log.leads().is_some()
            && let Some((sessions, caller)) = &renews
            && !self.renew_all(sessions, caller.as_deref())
        {
            return;
        }
        let Some(read) = self.reads.get_mut(&request) else { return };
        self.next_read += 1;
        if let Some(epoch) = self.log.leads() {
            read.requested = Some((epoch, self.now_ticks));
            self.log_reads.insert(self.next_read, Origin::Local(request));
            self.log.read(self.next_read);
        } else if let Some((to, epoch)) = leader.filter(|(node, _)| *node != self.id) {
            read.requested = Some((epoch, self.now_ticks));
            let id = request.0;
            let message = match renews {
                Some((sessions, caller)) => Message::Renew { id, sessions, caller },
                None => Message::AskRead { id },
            };
            out.send(to, message);
        }
    }

    /// Renews all these sessions. Returns `false` if any renewal must wait for a log entry; the others still take
    /// effect.
    pub(super) fn renew_all(&mut self, ids: &SessionIds, caller: Option<&str>) -> bool {
        if !self.inherit_sessions() {
            return false;
        }
        let (now_ms, sessions) = (self.time_ms(), self.services.sessions());
        let must_wait = |&&id: &&u64| !self.deadlines.renew(&SessionKey { id, caller }, sessions, self.applied, now_ms);
        ids.as_slice().iter().filter(must_wait).count() == 0
    }

    pub(super) fn on_call(&mut self, from: NodeId, message: Message, out: &mut Out) {
        match message {
            Message::Forward { id, epoch, first, .. }
                if !self.forwarded.is_new(from, first.unwrap_or(id), id, epoch) =>
            {
                out.ignore(from, "the forwarded call is a duplicate, was overtaken, or is for another epoch");
            }
            Message::Forward { id, epoch, .. } if self.disk.is_full(&self.log) => {
                self.refuse_forwarded(from, id, epoch, out)
            }
            Message::Forward { id, epoch, command, .. } if !self.versions().all_support(version(&command)) => {
                self.return_call(Origin::Peer(from, id), Some(epoch), out);
            }
            Message::Forward { id, epoch, command, .. } => {
                let time_ms = self.time_ms();
                self.deadlines.renew_for_command(&command, self.services.sessions(), time_ms);
                let command = with_log_time(command, time_ms);
                match self.append_command(command) {
                    Some((epoch, slot)) => _ = self.slots.insert(slot, (epoch, Origin::Peer(from, id))),
                    None => self.return_call(Origin::Peer(from, id), Some(epoch), out),
                }
            }
            Message::Change { id, change } => self.begin_change(Origin::Peer(from, id), &change, out),
            Message::Unchanged { id, why } => {
                let request = RequestId(id);
                let is_its = |call: &Call| matches!(call.stage, CallStage::SentTo(epoch) if epoch.node == from);
                if self.calls.get(&request).is_some_and(is_its) {
                    self.calls.remove(&request);
                    finish_call(request, Err(Failure::Unchanged(why)), out);
                }
            }
            Message::Answer { id, epoch, reply } => self.on_answer(from, RequestId(id), epoch, reply, out),
            Message::AskRead { id } => self.on_ask_read(from, id, out),
            Message::Renew { id, sessions, caller } => {
                if self.renew_all(&sessions, caller.as_deref()) {
                    self.on_ask_read(from, id, out);
                } else {
                    out.send(from, Message::ReadAt { id, slot: None });
                }
            }
            Message::Copied { number } => self.on_copied(from, number),
            Message::Transfer { node } => _ = self.log.hand_over(Some(node)),
            Message::ReadAt { id, slot } => self.on_read_at(from, RequestId(id), slot, out),
        }
    }

    fn on_ask_read(&mut self, from: NodeId, id: u64, out: &mut Out) {
        self.next_read += 1;
        if self.log.read(self.next_read) {
            self.log_reads.insert(self.next_read, Origin::Peer(from, id));
        } else {
            out.send(from, Message::ReadAt { id, slot: None });
        }
    }

    fn on_answer(
        &mut self,
        from: NodeId,
        request: RequestId,
        epoch: Option<Ballot>,
        reply: Option<Vec<u8>>,
        out: &mut Out,
    ) {
        let Some(call) = self.calls.get_mut(&request) else { return };
        // Compares the epoch as well as the sender, because this may be a late refusal from an earlier epoch of the
        // same leader.
        let is_current = |with: Ballot| with.node == from && epoch.is_none_or(|epoch| epoch == with);
        if !matches!(call.stage, CallStage::SentTo(with) if is_current(with)) {
            return;
        }
        match reply.map(|bytes| Reply::decode(&bytes)) {
            Some(Ok(Reply::Refused(Refusal::NoRoom))) => self.on_leader_disk_full(from, request, out),
            Some(Ok(reply)) => {
                self.calls.remove(&request);
                finish_call(request, Ok(reply), out);
            }
            Some(Err(_)) => out.ignore(from, "the response cannot be decoded"),
            None => call.mark_returned(),
        }
    }

    fn on_read_at(&mut self, from: NodeId, request: RequestId, slot: Option<u64>, out: &mut Out) {
        let Some(read) = self.reads.get_mut(&request) else { return };
        if read.requested.is_none_or(|(epoch, _)| epoch.node != from) {
            return;
        }
        match slot {
            Some(slot) => {
                read.slot = Some(slot);
                self.complete_reads(out);
            }
            None => read.requested = None,
        }
    }

    /// Handles the read index that the log reports for a read; `None` if this node no longer leads.
    pub(super) fn on_readable(&mut self, read: u64, slot: Option<u64>, out: &mut Out) {
        match self.log_reads.remove(&read) {
            Some(Origin::Local(request)) => {
                if let Some(read) = self.reads.get_mut(&request) {
                    read.slot = slot;
                    read.requested = read.requested.filter(|_| slot.is_some());
                }
                self.complete_reads(out);
            }
            Some(Origin::Peer(node, id)) => {
                out.send(node, Message::ReadAt { id, slot });
                // Sends the commit index to the requesting node at once, because that node cannot serve the read before
                // it has applied up to this index.
                self.log.notify_committed(node);
            }
            None => {}
        }
    }

    pub(super) fn complete_reads(&mut self, out: &mut Out) {
        let (applied, mut newest) = (self.applied, None);
        let is_confirmed = |read: &Read| read.slot.is_some_and(|slot| slot <= applied);
        // The client sent all reads of a run before the first began, so one read index serves them all.
        let runs: BTreeSet<Run> =
            self.reads.values().filter(|read| is_confirmed(read)).filter_map(|it| it.run).collect();
        self.reads.retain(|&request, read| {
            let waits = !is_confirmed(read) && read.run.is_none_or(|run| !runs.contains(&run));
            if !waits {
                newest = newest.max(is_confirmed(read).then_some(read.begun_ms));
                out.done(request, ClientResult::Readable(Ok(())));
            }
            waits
        });
        newest.into_iter().for_each(|begun_ms| self.staleness.record_confirmed_read(begun_ms));
    }

    /// Sends the result of the entry in this slot to the waiting caller.
    pub(super) fn send_result(&mut self, origin: Origin, reply: Reply, slot: u64, out: &mut Out) {
        match origin {
            Origin::Local(request) => {
                if let Some(call) = self.calls.remove(&request) {
                    let entry = (!call.exposed_before).then_some(slot);
                    out.done(request, ClientResult::Applied { result: Ok(reply), entry });
                }
            }
            Origin::Peer(node, id) => out.send(node, Message::Answer { id, epoch: None, reply: Some(reply.encode()) }),
        }
    }

    /// Returns a call to its caller for resubmission, because no entry of `epoch` can commit it.
    pub(super) fn return_call(&mut self, origin: Origin, epoch: Option<Ballot>, out: &mut Out) {
        match origin {
            Origin::Local(request) => self.calls.get_mut(&request).into_iter().for_each(Call::mark_returned),
            Origin::Peer(node, id) => out.send(node, Message::Answer { id, epoch, reply: None }),
        }
    }

    /// Returns the calls pending from epochs before `round` for resubmission, once an entry of `round` is committed.
    /// Epochs never decrease along the log, so their entries will never be chosen.
    pub(super) fn return_calls_before_round(&mut self, round: u64, out: &mut Out) {
        let gone: Vec<_> = self.slots.extract_if(.., |_, (epoch, _)| epoch.round < round).collect();
        for (_, (epoch, origin)) in gone {
            self.return_call(origin, Some(epoch), out);
        }
    }

    /// Fails this node's calls with entries up to the slot `applied`. Their outcome is unknown, because a snapshot
    /// replaced the entries and holds no results.
    pub(super) fn fail_calls_through(&mut self, applied: u64, out: &mut Out) {
        let later = self.slots.split_off(&(applied + 1));
        for (_, (_, origin)) in std::mem::replace(&mut self.slots, later) {
            if let Origin::Local(request) = origin
                && self.calls.remove(&request).is_some()
            {
                finish_call(request, Err(Failure::Unknown), out);
            }
        }
    }

    /// Submits the waiting calls and reads to the current leader, if there is one.
    pub(super) fn resubmit(&mut self, out: &mut Out) {
        let leader = self.log.leads().or_else(|| self.leader().map(|(_, epoch)| epoch));
        let Some(leader) = leader else { return };
        self.settle_runs(leader, out);
        let mut unknown = Vec::new();
        let mut again = Vec::new();
        for (&request, call) in &mut self.calls {
            match call.stage {
                CallStage::Waiting => again.push(request),
                CallStage::SentTo(epoch) if epoch == leader || epoch.node == self.id => {}
                CallStage::SentTo(_) if call.may_forward_again() => again.push(request),
                CallStage::SentTo(epoch) => {
                    let waited = self.now_ticks - *call.orphaned_ticks.get_or_insert(self.now_ticks);
                    if waited >= FORMER_LEADER_TICKS || !self.bully.is_responsive(epoch.node) {
                        unknown.push(request);
                    }
                }
            }
        }
        for request in unknown {
            self.calls.remove(&request);
            finish_call(request, Err(Failure::Unknown), out);
        }
        again.into_iter().for_each(|request| self.submit(request, out));
        let (now, again_ticks) = (self.now_ticks, READ_RETRY_TICKS + 6 * self.log.latency_ticks());
        let stale = |read: &Read| {
            let requested = read.requested.filter(|(epoch, at)| *epoch == leader && at + again_ticks > now);
            read.slot.is_none() && requested.is_none()
        };
        let reads: Vec<_> = self.reads.iter().filter(|(_, read)| stale(read)).map(|(request, _)| *request).collect();
        reads.into_iter().for_each(|request| self.request_read_index(request, out));
    }

    pub(super) fn tick_calls(&mut self, out: &mut Out) {
        if self.calls.is_empty() && self.reads.is_empty() {
            return;
        }
        let (now, leader) = (self.now_ticks, self.leader().map(|(node, _)| node));
        // Neither an uncommitted removal nor a lost log shows that this node is no member.
        let may_belong = self.knows(self.id) || !self.log.votes();
        let refusal = if may_belong { Failure::Unavailable { leader } } else { Failure::NoMember };
        let late: Vec<_> = self.calls.extract_if(.., |_, call| call.deadline_ticks <= now).collect();
        for (request, call) in late {
            let failure = self.outdated_member(&call).map_or_else(|| refusal.clone(), |node| Failure::Older { node });
            finish_call(request, Err(call.failure(failure)), out);
        }
        self.reads.retain(|&request, read| {
            let waits = read.deadline_ticks > now;
            if !waits {
                out.done(request, ClientResult::Readable(Err(refusal.clone())));
            }
            waits
        });
        self.resubmit(out);
    }

    // A full disk: see [`super::disk_full`].

    /// Whether a call of this node must not be appended, because this node leads and its disk is nearly full. If so,
    /// this also fails the call. The call keeps waiting instead if another node may soon lead, or if an earlier leader
    /// may have it in its log.
    fn blocks_on_low_disk(&mut self, request: RequestId, out: &mut Out) -> bool {
        let Some(call) = self.calls.get(&request).filter(|_| self.disk.is_full(&self.log)) else { return false };
        // A membership change may solve the problem, and needs little disk space.
        if call.is_change() {
            return false;
        }
        if !self.disk.others_may_lead(&self.log, self.now_ticks) && !call.exposed {
            self.calls.remove(&request);
            finish_call(request, Err(Failure::NoRoom { node: self.id }), out);
        }
        true
    }

    /// Refuses a forwarded call because the disk is nearly full. If another node may soon lead, the call is handed back
    /// for resubmission instead.
    fn refuse_forwarded(&self, from: NodeId, id: u64, epoch: Ballot, out: &mut Out) {
        let is_final = !self.disk.others_may_lead(&self.log, self.now_ticks);
        let reply = is_final.then(|| Reply::Refused(Refusal::NoRoom).encode());
        out.send(from, Message::Answer { id, epoch: Some(epoch), reply });
    }

    /// Fails a call that the leader refused for lack of disk space. The call is not forwarded again: if the refusal
    /// arrived twice, the call could be forwarded twice and become two entries.
    fn on_leader_disk_full(&mut self, from: NodeId, request: RequestId, out: &mut Out) {
        let Some(mut call) = self.calls.remove(&request) else { return };
        call.mark_returned();
        finish_call(request, Err(call.failure(Failure::NoRoom { node: from })), out);
    }

    /// Fails all waiting calls after a save has failed on a full disk; none of these effects needs a save. The driver
    /// will rebuild this node from its disk, which contains the log up to `kept`. Returns the last slot whose entry may
    /// be on this disk or on another node.
    pub(crate) fn on_disk_full(&mut self, kept: u64, out: &mut Out) -> u64 {
        let reached = self.last_surviving_slot(kept);
        if let Some(epoch) = self.log.leads() {
            self.return_unsent_calls(epoch, reached, out);
        }
        let node = self.id;
        for (request, call) in std::mem::take(&mut self.calls) {
            finish_call(request, Err(call.failure(Failure::NoRoom { node })), out);
        }
        for (request, _) in std::mem::take(&mut self.reads) {
            out.done(request, ClientResult::Readable(Err(Failure::NoRoom { node })));
        }
        reached
    }
}

/// The command with the leader's log time written into it.
pub(super) fn with_log_time(mut command: Vec<u8>, time_ms: u64) -> Arc<[u8]> {
    stamp(&mut command, time_ms);
    command.into()
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Call {
    /// Records that the call was sent to the leader of `epoch`. It may still be in an earlier leader's log too.
    fn mark_sent(&mut self, epoch: Ballot) {
        mutant!(ExposureForgotten => self.exposed = false);
        self.exposed_before |= self.exposed;
        (self.exposed, self.orphaned_ticks, self.stage) = (true, None, CallStage::SentTo(epoch));
    }

    /// Only a call with a request ID may go to a second leader, because the services apply it at most once.
    fn may_forward_again(&self) -> bool {
        mutant!(ForwardsTwice => return true);
        self.keyed
    }
}

impl Replica {
    /// Whether a call may go to the current leader. In a run, the preceding pending call must have gone to that leader
    /// already. The call also waits while a former leader may have applied a later call of the run.
    fn take_turn(&mut self, request: RequestId) -> bool {
        mutant!(RunOvertakes => return true);
        let Some(&Call { run: run @ Some(_), follower, .. }) = self.calls.get(&request) else { return true };
        let current = self.log.leads().or_else(|| self.leader().map(|(_, epoch)| epoch)).map(CallStage::SentTo);
        match self.calls.range_mut(..request).rfind(|(_, call)| call.run == run) {
            _ if follower.is_some() => false,
            Some((_, earlier)) if Some(earlier.stage) == current => {
                // If `earlier.follower` names a completed call, keep it: it shows that a later call was applied.
                earlier.follower.get_or_insert(request);
                true
            }
            earlier => earlier.is_none(),
        }
    }

    /// Lets the calls of runs go to a new leader, unless that could change their order.
    ///
    /// A former leader may have received only some of the calls. Once this node has applied an entry of the new epoch, no
    /// earlier entry can be committed any more, and the services know which request IDs they have applied. A call may be
    /// submitted again if they would deduplicate it, or if they have applied no later call of its run.
    fn settle_runs(&mut self, leader: Ballot, out: &mut Out) {
        let is_blocked = |call: &Call| call.follower.is_some() && call.stage != CallStage::SentTo(leader);
        if self.services.applied().epoch < leader.round || !self.calls.values().any(is_blocked) {
            return;
        }
        // For each pending call, the fate of that call and of the following ones together.
        let (mut fates, mut overtaken) = (BTreeMap::new(), Vec::new());
        for (&request, call) in self.calls.iter_mut().rev().filter(|(_, call)| call.run.is_some()) {
            let fate_of = |follower| fates.get(&follower).copied().unwrap_or(Fate::MayBeApplied);
            let later = call.follower.map_or(Fate::NotApplied, fate_of);
            let own = match (call.stage, &call.submission) {
                (CallStage::SentTo(epoch), _) if epoch == leader || epoch.node == self.id || !call.keyed => Fate::Open,
                (_, Submission::Command(command)) if call.exposed => {
                    let key = Command::decode(command).ok().and_then(|command| command.request);
                    if key.is_none_or(|key| self.services.is_retry(&key)) {
                        Fate::MayBeApplied
                    } else {
                        Fate::NotApplied
                    }
                }
                _ => Fate::NotApplied,
            };
            match (own, later) {
                (Fate::Open, _) | (_, Fate::Open) => {}
                (Fate::NotApplied, Fate::MayBeApplied) => {
                    overtaken.push((request, call.failure(Failure::Unavailable { leader: Some(leader.node) })))
                }
                _ => (call.follower, call.stage) = (None, CallStage::Waiting),
            }
            fates.insert(request, own.max(later));
        }
        for (request, failure) in overtaken {
            self.calls.remove(&request);
            finish_call(request, Err(failure), out);
        }
    }

    /// Returns for resubmission the calls appended in `epoch` after the slot `after`, whose entries never left this
    /// node. Calls of earlier epochs stay pending, because another node may still commit their entries.
    pub(super) fn return_unsent_calls(&mut self, epoch: Ballot, after: u64, out: &mut Out) {
        let is_gone = |_: &u64, (of, _): &mut (Ballot, Origin)| {
            mutant!(EarlierEntryTakenBack => return true);
            *of == epoch
        };
        let gone: Vec<_> = self.slots.extract_if((Excluded(after), Unbounded), is_gone).collect();
        for (_, (epoch, origin)) in gone {
            self.return_call(origin, Some(epoch), out);
        }
    }

    /// After a failed save, an entry may still be committed if it is on this disk (up to `kept`) or was sent to a peer.
    fn last_surviving_slot(&self, kept: u64) -> u64 {
        mutant!(SentIsRefused => return kept);
        kept.max(self.log.last_sent_slot())
    }
}
