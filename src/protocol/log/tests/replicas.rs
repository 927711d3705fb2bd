//! Tests of learners, joining nodes and leadership transfer, driving a single node step by step.

use super::changes::{TestNode, add, empty_log, epoch};
use super::*;

fn learners(ids: &[u32]) -> BTreeMap<NodeId, Arc<str>> {
    ids.iter().map(|id| (node(*id), Arc::from(""))).collect()
}

const fn is_lead(message: &Message) -> bool {
    matches!(message, Message::Lead { .. })
}

fn has_entries(message: &Message) -> bool {
    matches!(message, Message::Accept { entries, .. } if !entries.is_empty())
}

fn append(log: &mut Log, out: &mut Out) {
    log.append(Command::Noop).expect("it leads");
    log.flush(out);
}

#[test]
pub(crate) fn joining_node_catches_up_before_becoming_member() {
    let mut one = TestNode::elected(3, &[2]);
    one.acknowledge(2);
    assert_eq!(one.change(&add(4)), Ok(Begun::Preparing));
    one.promise(4, empty_log(), None);
    let epoch = one.log.leads().unwrap();
    one.receive(4, Message::Accepted { epoch, length: None });
    assert!(!one.log.members().contains(node(4)));
    one.receive(4, Message::Accepted { epoch, length: Some(1) });
    assert!(one.log.members().contains(node(4)));
}

#[test]
pub(crate) fn learner_replicates_log_but_does_not_count_towards_quorum() {
    let mut one = TestNode::elected(3, &[2]);
    one.acknowledge(2);
    one.step(|log, _| log.set_learners(&learners(&[4])));
    one.step(|log, out| (0..Options::default().resend_ticks).for_each(|_| log.on_tick(out)));
    assert!(one.receivers_of(|message| matches!(message, Message::Prepare { .. })).contains(&4));
    one.promise(4, empty_log(), None);
    one.step(append);
    one.step(Log::on_tick);
    one.step(Log::flush);
    assert!(one.receivers_of(|message| matches!(message, Message::Accept { .. })).contains(&4));
    one.acknowledge(4);
    assert_eq!(one.committed(), 1, "the leader and a learner are no majority");
    one.acknowledge(2);
    assert_eq!(one.committed(), 2);
    // A removed learner gets nothing.
    one.step(|log, _| log.set_learners(&learners(&[])));
    one.sent.clear();
    one.step(append);
    one.step(|log, out| (0..100).for_each(|_| log.on_tick(out)));
    assert!(!one.receivers_of(|_| true).contains(&4));
}

#[test]
pub(crate) fn leadership_is_transferred_once_successor_has_caught_up() {
    let mut one = TestNode::elected(3, &[2, 3]);
    (2..=3).for_each(|from| one.acknowledge(from));
    assert!(!one.log.hand_over(Some(node(4))), "it is no member");
    one.step(append);
    one.step(|log, _| assert!(log.hand_over(None)));
    one.step(Log::flush);
    assert!(one.receivers_of(is_lead).is_empty(), "the last entry is not committed");
    one.acknowledge(3);
    one.acknowledge(2);
    one.step(Log::flush);
    let successors = one.receivers_of(is_lead);
    assert_eq!(successors.len(), 1);
    // New entries wait, and reads are confirmed as before.
    one.step(append);
    one.step(|log, _| assert!(log.read(7)));
    one.step(Log::flush);
    assert_eq!(take_ready_reads(&mut one.log), [0; 0]);
    assert!(one.receivers_of(has_entries).is_empty());
    // If the successor does not campaign, the leader resumes.
    one.step(|log, out| (0..20).for_each(|_| log.on_tick(out)));
    one.step(Log::flush);
    assert_eq!(one.receivers_of(has_entries).len(), 2);
}

#[test]
fn held_back_entries_are_discarded_when_successor_campaigns() {
    let mut one = TestNode::elected(3, &[2]);
    one.acknowledge(2);
    one.step(|log, _| assert!(log.hand_over(Some(node(2)))));
    one.step(append);
    assert_eq!((one.receivers_of(is_lead), one.log.durable().length()), ([2].into(), 2));
    one.receive(2, Message::Prepare { epoch: epoch(2, 2) });
    assert_eq!((one.log.leads(), one.log.durable().length()), (None, 1));
}

#[test]
pub(crate) fn leadership_transfer_is_accepted_only_from_current_leader() {
    let mut one = TestNode::new(3);
    let first = epoch(1, 2);
    one.receive(2, Message::Prepare { epoch: first });
    let mut succeeds = |from, epoch| {
        one.receive(from, Message::Lead { epoch });
        one.log.take_notices().contains(&Notice::Succeeds)
    };
    assert!(!succeeds(3, first) && !succeeds(3, epoch(1, 3)) && !succeeds(2, epoch(2, 2)));
    assert!(succeeds(2, first));
}
