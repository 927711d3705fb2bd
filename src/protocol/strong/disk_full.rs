//! A node's behaviour when its disk is full.
//!
//! The driver distinguishes two cases:
//!
//! - *Disk low* (`Replica::set_disk_low`): protocol records can still be saved, using reserved space. The node promises,
//!   accepts and confirms as usual, and a leader still serves reads. Client commands would exhaust the reserve, so the
//!   node refuses them before they become entries, with a definite fault. Such a leader periodically steps down for a
//!   moment: if another member has free disk space, it takes over and writes resume. If none has (the nodes may share a
//!   disk), one of them becomes leader again to serve reads.
//! - *A save has failed* (`Replica::on_disk_full`): the in-memory state is ahead of the disk, and must have no further
//!   effect. The driver rebuilds the node from its disk, as if it had crashed during the batch. Effects before the save
//!   have been carried out, and those after it never will be. First, each pending call gets a definite or an indefinite
//!   fault.
//!
//! After a failed save a command certainly has no effect if it never became an entry, or if its entry is neither on
//! this node's disk nor on any other node. This does not apply if an earlier leader had the command.

use super::Failure;
use crate::log::Log;
use crate::service::reply::Reply;
use crate::types::NodeId;

/// How long a leader with a nearly full disk stays out of elections, in ticks. The period covers several elections,
/// because the next winner's disk may be full too. It is shorter than a client's deadline.
const YIELD_TICKS: u64 = 200;
/// The minimum interval between two periods in which a leader with a nearly full disk yields, in ticks.
const YIELD_AGAIN_TICKS: u64 = 2000;

/// Whether a node's disk is nearly full, and the period during which the node gives up leadership for that reason.
#[derive(Debug, Clone, Default)]
pub(super) struct DiskState {
    is_low: bool,
    /// The end of the current or last period in which this node yields.
    yields_until: Option<u64>,
}

impl DiskState {
    /// Sets whether the disk is nearly full.
    pub(super) fn set_low(&mut self, is_low: bool, log: &Log, now_ticks: u64) {
        if is_low != self.is_low {
            *self = Self { is_low, yields_until: None };
            self.yield_if_full(log, now_ticks);
        }
    }

    pub(super) const fn is_low(&self) -> bool {
        self.is_low
    }

    /// Whether this node leads, and has no disk space for clients' commands.
    pub(super) fn is_full(&self, log: &Log) -> bool {
        self.is_low && log.leads().is_some()
    }

    /// Makes a leader with a nearly full disk give up leadership, unless it has recently done so. The leader waits
    /// until the entries that it has sent are committed.
    pub(super) fn yield_if_full(&mut self, log: &Log, now_ticks: u64) {
        if self.should_yield(log, now_ticks) && !log.is_writing() {
            self.yields_until = Some(now_ticks + YIELD_TICKS);
        }
    }

    /// Whether this node currently yields leadership. A single node never does.
    pub(super) fn yields(&self, log: &Log, now_ticks: u64) -> bool {
        self.yields_until.is_some_and(|until| now_ticks < until) && log.members().len() > 1
    }

    /// Whether another node may soon become leader, and could then append the commands that this node refuses.
    pub(super) fn others_may_lead(&self, log: &Log, now_ticks: u64) -> bool {
        self.should_yield(log, now_ticks) || self.yields(log, now_ticks)
    }

    fn should_yield(&self, log: &Log, now_ticks: u64) -> bool {
        let is_cooling_down = self.yields_until.is_some_and(|until| now_ticks < until + YIELD_AGAIN_TICKS);
        self.is_full(log) && !is_cooling_down && log.members().len() > 1
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// The failure to return instead of a result that was held back because a save failed. It is definite only if the entry
/// is beyond `reached`, the last slot that may be on some node's disk.
///
/// # Errors
/// Always: the call had no effect, or its outcome is unknown.
pub(crate) fn withheld(
    node: NodeId,
    result: Result<Reply, Failure>,
    entry: Option<u64>,
    reached: u64,
) -> Result<Reply, Failure> {
    mutant!(WithheldIsRefused if result.is_ok() && entry.is_some() => return Err(Failure::NoRoom { node }));
    match (result, entry) {
        (Err(failure), _) => Err(failure),
        (Ok(_), Some(slot)) if slot > reached => Err(Failure::NoRoom { node }),
        (Ok(_), _) => Err(Failure::Unknown),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::ask::ClientResult;
    use crate::service::reply::Refusal;
    use crate::strong::snapshots::tests::SingleNode;
    use crate::strong::{Message, Replica};
    use crate::types::RequestId;
    use crate::{Event, Out};

    /// The result of the last command, and its slot.
    fn last_result(alone: &mut SingleNode) -> (Result<Reply, Failure>, Option<u64>) {
        match alone.results.pop() {
            Some(ClientResult::Applied { result, entry }) => (result, entry),
            other => panic!("no answer: {other:?}"),
        }
    }

    #[test]
    fn leader_with_low_disk_refuses_writes_but_serves_reads() {
        let mut alone = SingleNode::new();
        alone.put(1);
        assert!(last_result(&mut alone).0.is_ok());
        let length = alone.strong.log().durable().length();
        alone.strong.set_disk_low(true);
        let refused = Err(Failure::NoRoom { node: alone.strong.id });
        for _ in 0..3 {
            alone.put(1);
            assert_eq!(last_result(&mut alone), (refused.clone(), None));
            alone.step(|strong, out| strong.read(RequestId(99), None, 100, out));
            assert_eq!(alone.results.pop(), Some(ClientResult::Readable(Ok(()))));
            (0..2 * YIELD_TICKS).for_each(|_| alone.step(Replica::on_tick));
        }
        assert_eq!(alone.strong.log().durable().length(), length, "nothing became an entry");
        assert!(alone.strong.log().leads().is_some());
        alone.strong.set_disk_low(false);
        alone.put(1);
        assert!(last_result(&mut alone).0.is_ok());
    }

    #[test]
    pub(crate) fn unsaved_and_unsent_entry_fails_as_definite() {
        let mut alone = SingleNode::new();
        alone.put(1);
        let kept = alone.strong.log().durable().length();
        assert!(last_result(&mut alone).0.is_ok());
        alone.put(1);
        let (result, entry) = last_result(&mut alone);
        assert!(result.is_ok() && entry == Some(kept + 1));
        let reached = alone.strong.on_disk_full(kept, &mut Out::default());
        let node = alone.strong.id;
        assert_eq!(withheld(node, result.clone(), entry, reached), Err(Failure::NoRoom { node }));
        // The entry is on this disk or another node's, or another leader appended it, so the outcome is unknown.
        assert_eq!(withheld(node, result.clone(), entry, kept + 1), Err(Failure::Unknown));
        assert_eq!(withheld(node, result, None, reached), Err(Failure::Unknown));
        assert_eq!(withheld(node, Err(Failure::NoMember), None, reached), Err(Failure::NoMember));
    }

    #[test]
    fn disk_full_refusal_is_definite_unless_earlier_leader_had_call() {
        let (leader, before) = (NodeId::new(2).unwrap(), NodeId::new(3).unwrap());
        for (had_before, failure) in [(false, Failure::NoRoom { node: leader }), (true, Failure::Unknown)] {
            let mut alone = SingleNode::new();
            alone.strong.log.resign();
            let mut out = Out::default();
            alone.strong.insert_call_sent_to(RequestId(7), &[before, leader][usize::from(!had_before)..]);
            let reply = Some(Reply::Refused(Refusal::NoRoom).encode());
            alone.strong.on_call(leader, Message::Answer { id: 7, epoch: None, reply }, &mut out);
            let effects: Vec<_> = out.drain().collect();
            let done = ClientResult::Applied { result: Err(failure), entry: None };
            let event = Event::Done { request: RequestId(7), done };
            assert_eq!(effects, [crate::Effect::Notify(event)]);
        }
    }
}
