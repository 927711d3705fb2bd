//! Forwards client calls from the receiving node to the leader's log, and returns the results.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use super::{Failure, Message, Strong, done};
use crate::Out;
use crate::ask::Done;
use crate::log::members::Change;
use crate::service::command::{SessionKey, stamp};
use crate::service::legacy::required_version;
use crate::service::reply::{Refusal, Reply};
use crate::service::sessions::SessionIds;
use crate::types::{Ballot, NodeId, RequestId};

#[cfg(test)]
pub(crate) mod tests;

/// What a client wants from the log.
#[derive(Debug, Clone)]
enum Submission {
    /// A command for the services.
    Command(Arc<[u8]>),
    /// A membership change.
    Change(Change),
}

/// A client's command on the node that took it.
#[derive(Debug, Clone)]
pub(super) struct Call {
    order: Submission,
    deadline_ticks: u64,
    /// Whether it has a request id, so that the services apply it once even if it is appended twice.
    keyed: bool,
    /// Whether a leader may have it in its log.
    exposed: bool,
    /// Whether an earlier leader than the present one may have it in its log.
    exposed_before: bool,
    /// The epoch of the leader that last returned it.
    refused: Option<Ballot>,
    /// When this node noticed that the leader that has the call was replaced.
    orphaned_ticks: Option<u64>,
    stage: CallStage,
}

impl Call {
    /// Whether the call is a membership change.
    const fn is_change(&self) -> bool {
        matches!(self.order, Submission::Change(_))
    }

    /// The version that all members must know, in a cluster of this version.
    fn version(&self, cluster: u8) -> u8 {
        match &self.order {
            Submission::Command(command) => required_version(command, cluster),
            Submission::Change(change) => change.version(),
        }
    }

    fn hand_to(&mut self, epoch: Ballot) {
        self.exposed_before |= self.exposed && !mutant!(ExposureForgotten);
        (self.exposed, self.orphaned_ticks, self.stage) = (true, None, CallStage::With(epoch));
    }

    /// The last leader has no entry for the call, and will not have one. Earlier leaders still may.
    pub(super) const fn take_back(&mut self) {
        if let CallStage::With(epoch) = self.stage {
            self.refused = Some(epoch);
        }
        (self.exposed, self.stage) = (self.exposed_before, CallStage::Waiting);
    }
}

/// Where a call is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CallStage {
    /// On this node, until there is a leader.
    Waiting,
    /// At the leader of this epoch, which may be this node.
    With(Ballot),
}

/// A client's read on the node that took it.
#[derive(Debug, Clone)]
pub(super) struct Read {
    begun_ms: u64,
    /// The sessions that it renews, and the name of the client's credentials.
    renews: Option<(SessionIds, Option<String>)>,
    deadline_ticks: u64,
    asked: Option<(Ballot, u64)>,
    slot: Option<u64>,
}

/// The caller that waits for one of the leader's entries or reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Local(RequestId),
    Peer(NodeId, u64),
}

/// After how many ticks without an answer a read is repeated.
const ASK_AGAIN_TICKS: u64 = 40;

/// How long a call without a request ID waits for a former leader that is still running. That leader responds or returns
/// the call, but its message may arrive after the news of its successor.
const FORMER_LEADER_TICKS: u64 = 200;

impl Strong {
    /// Handles a client's command; `keyed` if it has a request id. The answer is [`Done::Applied`].
    pub fn command(&mut self, request: RequestId, command: Vec<u8>, keyed: bool, deadline_ticks: u64, out: &mut Out) {
        self.order(request, Submission::Command(command.into()), keyed, deadline_ticks, out);
    }

    /// Handles an administrator's membership change. The answer is [`Done::Applied`].
    pub fn change(&mut self, request: RequestId, change: Change, deadline_ticks: u64, out: &mut Out) {
        self.order(request, Submission::Change(change), false, deadline_ticks, out);
        // Reports results that no message will trigger.
        self.settle(out);
    }

    fn order(&mut self, request: RequestId, order: Submission, keyed: bool, deadline_ticks: u64, out: &mut Out) {
        let deadline_ticks = self.now_ticks.saturating_add(deadline_ticks);
        let (exposed, exposed_before) = (false, false);
        let (refused, stage) = (None, CallStage::Waiting);
        let call = Call { order, deadline_ticks, keyed, exposed, exposed_before, refused, orphaned_ticks: None, stage };
        self.calls.insert(request, call);
        self.submit(request, out);
    }

    /// Handles a client's read. The answer is [`Done::Readable`]: from then on the state on this node is recent enough.
    /// It renews these sessions, which have the name of their credentials beside them.
    pub fn read(
        &mut self,
        request: RequestId,
        renews: Option<(SessionIds, Option<String>)>,
        deadline_ticks: u64,
        out: &mut Out,
    ) {
        let deadline_ticks = self.now_ticks.saturating_add(deadline_ticks);
        let begun_ms = self.age.now_ms();
        self.reads.insert(request, Read { renews, begun_ms, deadline_ticks, asked: None, slot: None });
        self.ask(request, out);
    }

    /// Handles a client's read that may be behind by so much. The answer is [`Done::Readable`].
    pub fn read_within(&mut self, request: RequestId, most_ms: u64, deadline_ticks: u64, out: &mut Out) {
        if self.behind_ms().is_some_and(|behind| behind <= most_ms) {
            return out.done(request, Done::Readable(Ok(())));
        }
        self.read(request, None, deadline_ticks, out);
    }

    /// A client no longer waits for its call.
    pub fn forget(&mut self, request: RequestId) {
        self.calls.remove(&request);
        self.reads.remove(&request);
    }

    /// How many calls are waiting on this node.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.calls.len() + self.reads.len()
    }

    /// The waiting commands that their leaders have returned. They would fail with a definite fault.
    pub fn returned_commands(&self) -> impl Iterator<Item = &[u8]> {
        self.calls.values().filter(|call| !call.exposed && call.refused.is_some()).filter_map(|call| {
            match &call.order {
                Submission::Command(command) => Some(&**command),
                Submission::Change(_) => None,
            }
        })
    }

    /// Ends all calls, because the node is restarted.
    pub(crate) fn abandon(&mut self, out: &mut Out) {
        for (request, _) in std::mem::take(&mut self.calls) {
            done(request, Err(Failure::Restarted), out);
        }
        for (request, _) in std::mem::take(&mut self.reads) {
            out.done(request, Done::Readable(Err(Failure::Restarted)));
        }
    }

    fn submit(&mut self, request: RequestId, out: &mut Out) {
        let leader = self.leader();
        if self.refuses(request, out) {
            return;
        }
        if self
            .calls
            .get(&request)
            .is_some_and(|call| !self.versions().is_known_to_all(call.version(self.services.version())))
        {
            return;
        }
        let time_ms = self.time_ms();
        let Some(call) = self.calls.get_mut(&request) else { return };
        if let Some(epoch) = self.log.leads() {
            call.hand_to(epoch);
            match &mut call.order {
                Submission::Command(command) => {
                    // The log shares the buffer. The new time replaces the previous one.
                    stamp(Arc::make_mut(command), time_ms);
                    let command = command.clone();
                    self.deadlines.renew_by(&command, self.services.sessions(), time_ms);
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
            // Once per epoch: the leader treats a repetition as the same message.
            let id = request.0;
            let message = match call.order.clone() {
                Submission::Command(command) => {
                    let Some(command) = self.versions().for_leader(to, &command) else { return };
                    Message::Forward { id, epoch: Some(epoch), command }
                }
                Submission::Change(change) => Message::Change { id, change },
            };
            out.send(to, message);
            self.calls.entry(request).and_modify(|call| call.hand_to(epoch));
        }
    }

    fn ask(&mut self, request: RequestId, out: &mut Out) {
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
            read.asked = Some((epoch, self.now_ticks));
            self.log_reads.insert(self.next_read, Origin::Local(request));
            self.log.read(self.next_read);
        } else if let Some((to, epoch)) = leader.filter(|(node, _)| *node != self.id) {
            read.asked = Some((epoch, self.now_ticks));
            let id = request.0;
            out.send(
                to,
                match renews {
                    Some((sessions, caller)) => Message::Renew { id, sessions, caller },
                    None => Message::AskRead { id },
                },
            );
        }
    }

    /// Renews all these sessions, even if the caller must wait for some. Returns `false` if it must wait.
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
            Message::Forward { id, epoch, .. } if !self.forwarded.is_new(from, id, epoch) => {
                out.ignore(from, "the forwarded call is a duplicate, or is for another epoch");
            }
            Message::Forward { id, epoch, .. } if self.disk.is_full(&self.log) => self.turn_away(from, id, epoch, out),
            Message::Forward { id, epoch, command }
                if !self.versions().is_known_to_all(required_version(&command, self.services.version())) =>
            {
                self.give_back(Origin::Peer(from, id), epoch, out);
            }
            Message::Forward { id, epoch, command } => {
                let time_ms = self.time_ms();
                self.deadlines.renew_by(&command, self.services.sessions(), time_ms);
                let command = stamped(command, time_ms);
                match self.append_command(command) {
                    Some((epoch, slot)) => _ = self.slots.insert(slot, (epoch, Origin::Peer(from, id))),
                    None => self.give_back(Origin::Peer(from, id), epoch, out),
                }
            }
            Message::Change { id, change } => self.begin_change(Origin::Peer(from, id), &change, out),
            Message::Unchanged { id, why } => {
                let request = RequestId(id);
                let is_its = |call: &Call| matches!(call.stage, CallStage::With(epoch) if epoch.node == from);
                if self.calls.get(&request).is_some_and(is_its) {
                    self.calls.remove(&request);
                    done(request, Err(Failure::Unchanged(why)), out);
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
        // The same node may have refused the call in an earlier epoch.
        let is_current = |with: Ballot| with.node == from && epoch.is_none_or(|epoch| epoch == with);
        if !matches!(call.stage, CallStage::With(with) if is_current(with)) {
            return;
        }
        match reply.map(|bytes| Reply::decode(&bytes)) {
            Some(Ok(Reply::Refused(Refusal::NoRoom))) => self.on_turned_away(from, request, out),
            Some(Ok(reply)) => {
                self.calls.remove(&request);
                done(request, Ok(reply), out);
            }
            Some(Err(_)) => out.ignore(from, "the response cannot be decoded"),
            None => call.take_back(),
        }
    }

    fn on_read_at(&mut self, from: NodeId, request: RequestId, slot: Option<u64>, out: &mut Out) {
        let Some(read) = self.reads.get_mut(&request) else { return };
        if read.asked.is_none_or(|(epoch, _)| epoch.node != from) {
            return;
        }
        match slot {
            Some(slot) => {
                read.slot = Some(slot);
                self.answer_reads(out);
            }
            None => read.asked = None,
        }
    }

    /// The log reports the slot from which on a read may be answered, or that this node cannot tell.
    pub(super) fn on_readable(&mut self, read: u64, slot: Option<u64>, out: &mut Out) {
        match self.log_reads.remove(&read) {
            Some(Origin::Local(request)) => {
                if let Some(read) = self.reads.get_mut(&request) {
                    read.slot = slot;
                    if slot.is_none() {
                        read.asked = None;
                    }
                }
                self.answer_reads(out);
            }
            Some(Origin::Peer(node, id)) => {
                out.send(node, Message::ReadAt { id, slot });
                // The other node must reach the leader's commit index before it can answer.
                self.log.tell_committed(node);
            }
            None => {}
        }
    }

    pub(super) fn answer_reads(&mut self, out: &mut Out) {
        let (applied, mut newest) = (self.applied, None);
        self.reads.retain(|&request, read| {
            let waits = read.slot.is_none_or(|slot| slot > applied);
            if !waits {
                newest = newest.max(Some(read.begun_ms));
                out.done(request, Done::Readable(Ok(())));
            }
            waits
        });
        newest.into_iter().for_each(|begun_ms| self.age.note_confirmed(begun_ms));
    }

    /// The entry in this slot was applied: answers the waiting caller.
    pub(super) fn answer(&mut self, origin: Origin, reply: Reply, slot: u64, out: &mut Out) {
        match origin {
            Origin::Local(request) => {
                if let Some(call) = self.calls.remove(&request) {
                    let entry = (!call.exposed_before).then_some(slot);
                    out.done(request, Done::Applied { result: Ok(reply), entry });
                }
            }
            Origin::Peer(node, id) => out.send(node, Message::Answer { id, epoch: None, reply: Some(reply.encode()) }),
        }
    }

    /// A call that this node got for an epoch has no entry that can be chosen: its caller may submit it again.
    pub(super) fn give_back(&mut self, origin: Origin, epoch: Option<Ballot>, out: &mut Out) {
        match origin {
            Origin::Local(request) => self.calls.get_mut(&request).into_iter().for_each(Call::take_back),
            Origin::Peer(node, id) => out.send(node, Message::Answer { id, epoch, reply: None }),
        }
    }

    /// The entries of this epoch after a slot never left this node, and are gone. Those of earlier epochs may be gone here,
    /// too; but another node may have them, and choose them.
    pub(super) fn drop_slots_above(&mut self, epoch: Ballot, after: u64, out: &mut Out) {
        let is_gone = |_: &u64, (of, _): &mut (Ballot, Origin)| *of == epoch || mutant!(EarlierEntryTakenBack);
        let gone: Vec<_> = self.slots.extract_if((Excluded(after), Unbounded), is_gone).collect();
        for (_, (epoch, origin)) in gone {
            self.give_back(origin, Some(epoch), out);
        }
    }

    /// An entry of this round is committed. Epochs never decrease along the log, so the pending entries of earlier rounds
    /// will never be chosen.
    pub(super) fn drop_slots_before_round(&mut self, round: u64, out: &mut Out) {
        let gone: Vec<_> = self.slots.extract_if(.., |_, (epoch, _)| epoch.round < round).collect();
        for (_, (epoch, origin)) in gone {
            self.give_back(origin, Some(epoch), out);
        }
    }

    /// These slots were applied as part of a snapshot, which does not contain their answers.
    pub(super) fn drop_slots_through(&mut self, applied: u64, out: &mut Out) {
        let later = self.slots.split_off(&(applied + 1));
        for (_, (_, origin)) in std::mem::replace(&mut self.slots, later) {
            if let Origin::Local(request) = origin
                && self.calls.remove(&request).is_some()
            {
                done(request, Err(Failure::Unknown), out);
            }
        }
    }

    /// There is a leader, perhaps a new one: forwards the waiting calls to it.
    pub(super) fn resubmit(&mut self, out: &mut Out) {
        let leader = self.log.leads().or_else(|| self.leader().map(|(_, epoch)| epoch));
        let Some(leader) = leader else { return };
        let mut unknown = Vec::new();
        let mut again = Vec::new();
        for (&request, call) in &mut self.calls {
            match call.stage {
                CallStage::Waiting => again.push(request),
                CallStage::With(epoch) if epoch == leader || epoch.node == self.id => {}
                CallStage::With(_) if call.keyed || mutant!(ForwardsTwice) => again.push(request),
                CallStage::With(epoch) => {
                    let waited = self.now_ticks - *call.orphaned_ticks.get_or_insert(self.now_ticks);
                    if waited >= FORMER_LEADER_TICKS || !self.bully.is_heard(epoch.node) {
                        unknown.push(request);
                    }
                }
            }
        }
        for request in unknown {
            self.calls.remove(&request);
            done(request, Err(Failure::Unknown), out);
        }
        again.into_iter().for_each(|request| self.submit(request, out));
        let (now, again_ticks) = (self.now_ticks, ASK_AGAIN_TICKS + 6 * self.log.latency_ticks());
        let stale = |read: &Read| {
            let asked = read.asked.filter(|(epoch, at)| *epoch == leader && at + again_ticks > now);
            read.slot.is_none() && asked.is_none()
        };
        let reads: Vec<RequestId> =
            self.reads.iter().filter(|(_, read)| stale(read)).map(|(request, _)| *request).collect();
        reads.into_iter().for_each(|request| self.ask(request, out));
    }

    pub(super) fn tick_calls(&mut self, out: &mut Out) {
        if self.calls.is_empty() && self.reads.is_empty() {
            return;
        }
        let (now, leader) = (self.now_ticks, self.leader().map(|(node, _)| node));
        let refusal =
            if self.is_member() || self.is_learner() { Failure::Unavailable { leader } } else { Failure::NoMember };
        let late: Vec<_> = self.calls.extract_if(.., |_, call| call.deadline_ticks <= now).collect();
        for (request, call) in late {
            let failure = match self.versions().lacking(call.version(self.services.version())) {
                _ if call.exposed => Failure::Unknown,
                Some(node) => Failure::Older { node },
                None => refusal.clone(),
            };
            done(request, Err(failure), out);
        }
        self.reads.retain(|&request, read| {
            let waits = read.deadline_ticks > now;
            if !waits {
                out.done(request, Done::Readable(Err(refusal.clone())));
            }
            waits
        });
        self.resubmit(out);
    }

    // A full disk: see [`super::disk_full`].

    /// Whether a call on this node cannot become an entry, because this node leads and has no room. The call waits for
    /// another leader, or is refused.
    fn refuses(&mut self, request: RequestId, out: &mut Out) -> bool {
        let Some(call) = self.calls.get(&request).filter(|_| self.disk.is_full(&self.log)) else { return false };
        // A membership change may solve the problem, and needs little room.
        if call.is_change() {
            return false;
        }
        if !self.disk.others_may_lead(&self.log, self.now_ticks) && !call.exposed {
            self.calls.remove(&request);
            done(request, Err(Failure::NoRoom { node: self.id }), out);
        }
        true
    }

    /// The same for a call forwarded by another node.
    fn turn_away(&self, from: NodeId, id: u64, epoch: Option<Ballot>, out: &mut Out) {
        let is_final = !self.disk.others_may_lead(&self.log, self.now_ticks);
        out.send(
            from,
            Message::Answer { id, epoch, reply: is_final.then(|| Reply::Refused(Refusal::NoRoom).encode()) },
        );
    }

    /// The leader has no room for this node's call. The call is not forwarded again: after a duplicated refusal it
    /// could become two entries.
    fn on_turned_away(&mut self, from: NodeId, request: RequestId, out: &mut Out) {
        let Some(mut call) = self.calls.remove(&request) else { return };
        call.take_back();
        let failure = if call.exposed { Failure::Unknown } else { Failure::NoRoom { node: from } };
        done(request, Err(failure), out);
    }

    /// A save has failed because the disk is full, and the driver will rebuild this node from its disk, which contains
    /// the log up to `kept`. Tells the waiting clients what is known; none of these effects needs a save. Returns the
    /// last slot whose entry may be on this disk or on another node.
    pub(crate) fn on_disk_full(&mut self, kept: u64, out: &mut Out) -> u64 {
        let handed = if mutant!(SentIsRefused) { 0 } else { self.log.handed_to_others() };
        let reached = kept.max(handed);
        if let Some(epoch) = self.log.leads() {
            self.drop_slots_above(epoch, reached, out);
        }
        let node = self.id;
        for (request, call) in std::mem::take(&mut self.calls) {
            let failure = if call.exposed { Failure::Unknown } else { Failure::NoRoom { node } };
            done(request, Err(failure), out);
        }
        for (request, _) in std::mem::take(&mut self.reads) {
            out.done(request, Done::Readable(Err(Failure::NoRoom { node })));
        }
        reached
    }
}

/// The command for the log, with the leader's proposal for the time.
fn stamped(mut command: Vec<u8>, time_ms: u64) -> Arc<[u8]> {
    stamp(&mut command, time_ms);
    command.into()
}
