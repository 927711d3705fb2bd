//! How a node acts when its disk is full.
//!
//! The driver distinguishes two cases:
//!
//! - *Nearly full* (`Strong::set_short`): the records of the protocols can still be saved, with the space of a reserve.
//!   So the node promises, accepts and confirms as before, and a leader still serves reads. Clients' commands would use
//!   up the reserve. The node refuses them before they become entries, so that they definitely have no effect. From
//!   time to time such a leader lets the others lead for a moment: if one of them has room it takes over, and writes
//!   continue too. If none has (the nodes may share a disk), one of them leads again afterwards, for the reads.
//! - *A save has failed* (`Strong::lose_room`): the memory is ahead of the disk, and must have no further effect. The
//!   driver rebuilds the node from its disk, as if it had crashed during the batch. Effects before the save have left,
//!   and those after it never will. Before that, the waiting clients are told what is known.
//!
//! After a failed save a command certainly has no effect if it never became an entry, or if its entry is neither on
//! this node's disk nor on any other node. This does not apply if an earlier leader had the command.

use super::calls::{Failure, Message};
use super::{NodeId, Out, RequestId, Strong, done};
use crate::protocol::ask::Done;
use crate::protocol::service::reply::{Refusal, Reply};

/// How long a leader with a nearly full disk lets others lead, in ticks: long enough for several elections, because the
/// next winner's disk may be full too, and shorter than a client's wait.
const YIELD_TICKS: u64 = 200;
/// How long it then leads before it does so again.
const YIELD_AGAIN_TICKS: u64 = 2000;

impl Strong {
    /// Sets whether the disk is nearly full.
    pub(crate) fn set_short(&mut self, short: bool) {
        if short == self.short {
            return;
        }
        (self.short, self.yields_until) = (short, None);
        self.yield_if_full();
    }

    /// A leader without room lets others lead, unless it has recently done so; but it first completes the entries that
    /// it has sent.
    pub(super) fn yield_if_full(&mut self) {
        if self.is_to_yield() && !self.log.is_writing() {
            self.yields_until = Some(self.now_ticks + YIELD_TICKS);
        }
    }

    fn is_to_yield(&self) -> bool {
        let rests = self.yields_until.is_some_and(|until| self.now_ticks < until + YIELD_AGAIN_TICKS);
        self.is_full() && !rests && self.log.members().len() > 1
    }

    /// Whether other nodes shall lead. In a cluster of one there are none.
    pub(super) fn yields(&self) -> bool {
        self.yields_until.is_some_and(|until| self.now_ticks < until) && self.log.members().len() > 1
    }

    /// Whether another node may soon lead, and take the commands that this one refuses.
    fn may_others(&self) -> bool {
        self.is_to_yield() || self.yields()
    }

    /// Whether this node leads, and has no room for clients' commands.
    pub(super) fn is_full(&self) -> bool {
        self.short && self.log.leads().is_some()
    }

    /// Whether a call on this node cannot become an entry, because this node leads and has no room. The call waits for
    /// another leader, or is refused.
    pub(super) fn refuses(&mut self, request: RequestId, out: &mut Out) -> bool {
        let Some(call) = self.calls.get(&request).filter(|_| self.is_full()) else { return false };
        // A membership change may solve the problem, and needs little room.
        if call.is_change() {
            return false;
        }
        if !self.may_others() && !call.exposed {
            self.calls.remove(&request);
            done(request, Err(Failure::NoRoom { node: self.id }), out);
        }
        true
    }

    /// The same for a call forwarded by another node.
    pub(super) fn turn_away(&self, from: NodeId, id: u64, out: &mut Out) {
        let refusal = Reply::Refused(Refusal::NoRoom).encode();
        out.send(from, Message::Answer { id, reply: (!self.may_others()).then_some(refusal) });
    }

    /// The leader has no room for this node's call. The call is not forwarded again: after a duplicated refusal it
    /// could become two entries.
    pub(super) fn on_turned_away(&mut self, from: NodeId, request: RequestId, out: &mut Out) {
        let Some(mut call) = self.calls.remove(&request) else { return };
        call.take_back();
        let failure = if call.exposed { Failure::Unknown } else { Failure::NoRoom { node: from } };
        done(request, Err(failure), out);
    }

    /// A save has failed because the disk is full, and the driver will rebuild this node from its disk, which contains
    /// the log up to `kept`. Tells the waiting clients what is known; none of these effects needs a save. Returns the
    /// last slot whose entry may be on this disk or on another node.
    pub(crate) fn lose_room(&mut self, kept: u64, out: &mut Out) -> u64 {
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

/// The answer to a client whose original answer waited for a failed save on this node; entries up to `reached` may be
/// on some disk.
///
/// # Errors
/// Always: the call had no effect, or its outcome is unknown.
pub fn withheld(
    node: NodeId,
    result: Result<Reply, Failure>,
    entry: Option<u64>,
    reached: u64,
) -> Result<Reply, Failure> {
    match (result, entry) {
        (Err(failure), _) => Err(failure),
        (Ok(_), Some(slot)) if slot > reached || mutant!(WithheldIsRefused) => Err(Failure::NoRoom { node }),
        (Ok(_), _) => Err(Failure::Unknown),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::protocol::Event;
    use crate::protocol::strong::snapshots::tests::Alone;

    /// The answer to the last command.
    fn answered(alone: &mut Alone) -> (Result<Reply, Failure>, Option<u64>) {
        match alone.told.pop() {
            Some(Done::Applied { result, entry }) => (result, entry),
            other => panic!("no answer: {other:?}"),
        }
    }

    #[test]
    fn a_leader_short_of_room_takes_no_commands_and_reads_go_on() {
        let mut alone = Alone::new();
        alone.put(1);
        assert!(answered(&mut alone).0.is_ok());
        let length = alone.strong.log().memory().length();
        alone.strong.set_short(true);
        let refused = Err(Failure::NoRoom { node: alone.strong.id });
        for _ in 0..3 {
            alone.put(1);
            assert_eq!(answered(&mut alone), (refused.clone(), None));
            alone.step(|strong, out| strong.read(RequestId(99), None, 100, out));
            assert_eq!(alone.told.pop(), Some(Done::Readable(Ok(()))));
            (0..2 * YIELD_TICKS).for_each(|_| alone.step(Strong::on_tick));
        }
        assert_eq!(alone.strong.log().memory().length(), length, "nothing became an entry");
        assert!(alone.strong.log().leads().is_some());
        alone.strong.set_short(false);
        alone.put(1);
        assert!(answered(&mut alone).0.is_ok());
    }

    #[test]
    pub(crate) fn what_was_not_saved_and_has_not_left_did_not_happen() {
        let mut alone = Alone::new();
        alone.put(1);
        let kept = alone.strong.log().memory().length();
        assert!(answered(&mut alone).0.is_ok());
        alone.put(1);
        let (result, entry) = answered(&mut alone);
        assert!(result.is_ok() && entry == Some(kept + 1));
        let reached = alone.strong.lose_room(kept, &mut Out::default());
        let node = alone.strong.id;
        assert_eq!(withheld(node, result.clone(), entry, reached), Err(Failure::NoRoom { node }));
        // The entry is on this disk or another node's, or another leader appended it, so the outcome is unknown.
        assert_eq!(withheld(node, result.clone(), entry, kept + 1), Err(Failure::Unknown));
        assert_eq!(withheld(node, result, None, reached), Err(Failure::Unknown));
        assert_eq!(withheld(node, Err(Failure::NoMember), None, reached), Err(Failure::NoMember));
    }

    #[test]
    fn a_refusal_of_the_leader_is_definite_unless_another_had_the_call() {
        let (leader, before) = (NodeId::new(2).unwrap(), NodeId::new(3).unwrap());
        for (had_before, told) in [(false, Failure::NoRoom { node: leader }), (true, Failure::Unknown)] {
            let mut alone = Alone::new();
            alone.strong.log.resign();
            let mut out = Out::default();
            alone.strong.wait_with(RequestId(7), &[before, leader][usize::from(!had_before)..]);
            let reply = Some(Reply::Refused(Refusal::NoRoom).encode());
            alone.strong.on_call(leader, Message::Answer { id: 7, reply }, &mut out);
            let effects: Vec<_> = out.drain().collect();
            let done = Done::Applied { result: Err(told), entry: None };
            let event = Event::Done { request: RequestId(7), done };
            assert_eq!(effects, [crate::protocol::Effect::Notify(event)]);
        }
    }
}
