//! Tests of which votes count during a membership change, driving a single node step by step.

use std::assert_matches;
use std::collections::BTreeSet;

use super::super::state::DurableState;
use super::*;
use crate::log::entries::{Command, Entry};

/// A node under test, and the messages that it has sent since the last check.
pub(super) struct TestNode {
    pub(super) log: Log,
    pub(super) sent: Vec<(NodeId, Message)>,
}

pub(super) fn epoch(round: u64, id: u32) -> Ballot {
    Ballot { round, node: node(id) }
}

fn members(ids: &[u32]) -> Arc<Membership> {
    Arc::new(Members::new(ids.iter().copied().map(node)).unwrap().into())
}

pub(super) fn add(id: u32) -> Change {
    Change::Add { node: node(id), address: Arc::from("") }
}

fn remove(id: u32) -> Change {
    Change::Remove { node: node(id) }
}

pub(super) const fn empty_log() -> LogSummary {
    LogSummary { accepted: None, length: 0, committed: 0 }
}

impl TestNode {
    /// Node 1 of nodes 1 to `count`, which has never lost state.
    pub(super) fn new(count: u32) -> Self {
        Self { log: new_log(1, count, initial_state()), sent: Vec::new() }
    }

    pub(super) fn step(&mut self, input: impl FnOnce(&mut Log, &mut Out)) {
        let mut out = Out::default();
        input(&mut self.log, &mut out);
        loop {
            let mut own = Vec::new();
            for effect in out.drain() {
                match effect {
                    Effect::Send { to, message: AnyMessage::Log(message) } if to == node(1) => own.push(message),
                    Effect::Send { to, message: AnyMessage::Log(message) } => self.sent.push((to, message)),
                    _ => {}
                }
            }
            if own.is_empty() {
                break;
            }
            own.into_iter().for_each(|message| self.log.on_message(node(1), message, &mut out));
        }
        self.log.check_invariants();
    }

    pub(super) fn receive(&mut self, from: u32, message: Message) {
        self.step(|log, out| log.on_message(node(from), message, out));
    }

    pub(super) fn promise(&mut self, from: u32, holds: LogSummary, members: Option<Arc<Membership>>) {
        let epoch = self.log.durable().promised.unwrap();
        self.receive(from, Message::Promise { epoch, holds, votes: true, members, previous: None });
    }

    /// A leader with promises from these nodes; nothing is committed in its epoch yet.
    pub(super) fn elected(count: u32, with: &[u32]) -> Self {
        let mut one = Self::new(count);
        one.step(Log::campaign);
        with.iter().for_each(|&from| one.promise(from, empty_log(), None));
        assert!(one.log.leads().is_some());
        // A follower that is not synchronised gets nothing before the next tick.
        one.step(Log::on_tick);
        one.step(Log::flush);
        one.sent.clear();
        one
    }

    /// Delivers an Accepted from this node for everything sent so far.
    pub(super) fn acknowledge(&mut self, from: u32) {
        self.step(Log::flush);
        let (epoch, length) = (self.log.leads().unwrap(), Some(self.log.handed_out()));
        self.receive(from, Message::Accepted { epoch, length });
    }

    pub(super) fn change(&mut self, change: &Change) -> Result<Begun, ChangeRefusal> {
        let mut begun = None;
        self.step(|log, out| begun = log.change(change, out));
        begun.expect("it leads")
    }

    pub(super) fn committed(&self) -> u64 {
        self.log.durable().committed
    }

    /// The receivers of matching messages since the last check.
    pub(super) fn receivers_of(&mut self, filter: fn(&Message) -> bool) -> BTreeSet<u32> {
        self.sent.drain(..).filter(|(_, message)| filter(message)).map(|(to, _)| to.number()).collect()
    }
}

#[test]
pub(crate) fn membership_change_waits_for_first_commit_of_epoch_and_previous_change() {
    let mut one = TestNode::elected(3, &[2]);
    assert_eq!(one.change(&remove(3)), Err(ChangeRefusal::Busy), "its own epoch has committed nothing");
    one.acknowledge(2);
    assert_eq!(one.committed(), 1);
    assert_eq!(one.change(&add(2)), Err(ChangeRefusal::Member));
    assert_eq!(one.change(&remove(4)), Err(ChangeRefusal::NoMember));
    assert_matches!(one.change(&remove(3)), Ok(Begun::Entered { slot: 2, .. }));
    assert_eq!(one.change(&add(4)), Err(ChangeRefusal::Busy), "the change before is not committed");
    one.acknowledge(2);
    assert_eq!(one.change(&add(4)), Err(ChangeRefusal::Busy), "the repetition is not committed");
    one.acknowledge(2);
    assert_eq!(one.committed(), 3);
    assert_eq!(one.change(&add(4)), Ok(Begun::Preparing));
    assert_eq!(one.change(&add(5)), Err(ChangeRefusal::Busy), "a node is being brought up to date");
}

#[test]
fn joining_node_counts_only_after_its_membership_entry() {
    let mut one = TestNode::elected(3, &[2]);
    one.acknowledge(2);
    assert_eq!(one.change(&add(4)), Ok(Begun::Preparing));
    assert_eq!(one.receivers_of(|message| matches!(message, Message::Prepare { .. })), [4].into());
    let epoch = one.log.leads().unwrap();
    one.receive(4, Message::Promise { epoch, holds: empty_log(), votes: false, members: None, previous: None });
    one.step(|log, _| _ = log.append(Command::Noop));
    one.step(Log::flush);
    // The new node has caught up to the log's length when the change began. The entry in slot 3 makes it a member.
    one.receive(4, Message::Accepted { epoch, length: Some(1) });
    assert!(one.log.members().contains(node(4)) && one.log.durable().is_changing());
    one.acknowledge(4);
    assert_eq!(one.committed(), 1, "the new member and the leader are two of four");
    one.acknowledge(2);
    assert_eq!(one.committed(), 2, "the membership entry is in the next batch");
    one.acknowledge(4);
    assert_eq!(one.committed(), 2, "the membership entry also needs three of four");
    [2, 4, 2].into_iter().for_each(|from| one.acknowledge(from));
    assert_eq!(one.committed(), 4);
    assert!(!one.log.durable().is_changing());
}

#[test]
fn silent_joining_node_leaves_membership_unchanged() {
    let mut one = TestNode::elected(3, &[2]);
    one.acknowledge(2);
    assert_eq!(one.change(&add(4)), Ok(Begun::Preparing));
    one.log.take_notices();
    for _ in 0..Options::default().newcomer_ticks {
        one.step(Log::on_tick);
    }
    assert!(one.log.take_notices().contains(&Notice::NotJoined { why: Some(ChangeRefusal::Silent) }));
    assert_eq!((one.log.members().len(), one.log.durable().length()), (3, 1));
    assert!(!one.log.correspondents().contains_key(&node(4)));
}

#[test]
pub(crate) fn leader_removing_itself_continues_without_its_own_vote() {
    let mut one = TestNode::elected(3, &[2, 3]);
    one.acknowledge(2);
    assert!(one.change(&remove(1)).is_ok());
    assert_eq!(one.log.leaving(), Some(node(1)));
    one.acknowledge(2);
    assert_eq!(one.committed(), 1, "one of two");
    assert!(one.log.leads().is_some());
    [3, 2].into_iter().for_each(|from| one.acknowledge(from));
    assert_eq!((one.committed(), one.log.leaving()), (1, Some(node(1))), "one of two has the repetition");
    one.acknowledge(3);
    assert_eq!((one.committed(), one.log.leaving()), (3, None));
    // The node is no longer a member, so it does not campaign again.
    one.step(|log, _| log.resign());
    one.step(Log::campaign);
    assert!(one.receivers_of(|message| matches!(message, Message::Prepare { .. })).is_empty());
}

#[test]
fn leader_sends_entries_to_removed_node_until_it_learns_of_its_removal() {
    let mut one = TestNode::elected(3, &[2, 3]);
    [2, 3].into_iter().for_each(|from| one.acknowledge(from));
    assert!(one.change(&remove(3)).is_ok());
    (0..2).for_each(|_| one.acknowledge(2));
    assert_eq!(one.committed(), 3);
    one.step(Log::on_tick);
    assert!(one.log.correspondents().contains_key(&node(3)), "the removed node is not notified yet");
    let mut is_notified = false;
    for _ in 0..4 {
        is_notified |= one.receivers_of(|message| matches!(message, Message::Accept { committed: 3, .. })).contains(&3);
        assert!(is_notified || one.log.correspondents().contains_key(&node(3)));
        one.acknowledge(3);
        one.step(Log::on_tick);
    }
    assert!(!one.log.correspondents().contains_key(&node(3)));
    // The removed node's later messages no longer count.
    one.step(|log, _| _ = log.append(Command::Noop));
    one.acknowledge(3);
    assert_eq!(one.committed(), 3);
}

#[test]
pub(crate) fn promises_are_counted_by_the_members_of_the_log_that_is_adopted() {
    let mut one = TestNode::new(3);
    one.log.highest_round = 1;
    one.step(Log::campaign);
    one.sent.clear();
    // Two of the three known members have promised, but node 2's log contains a fourth member.
    let holds = LogSummary { accepted: Some(epoch(1, 2)), length: 5, committed: 3 };
    one.promise(2, holds, Some(members(&[1, 2, 3, 4])));
    assert_eq!(one.sent.len(), 1);
    assert_eq!(one.receivers_of(|message| matches!(message, Message::Prepare { .. })), [4].into());
    one.promise(4, empty_log(), None);
    assert_eq!(one.receivers_of(|message| matches!(message, Message::Fetch { .. })), [2].into());
    // A candidate steps down if it is not a member in the log that it would adopt.
    let mut one = TestNode::new(3);
    one.log.highest_round = 1;
    one.step(Log::campaign);
    one.promise(2, holds, Some(members(&[2, 3])));
    one.promise(3, holds, Some(members(&[2, 3])));
    assert!(one.log.leads().is_none() && one.log.take_notices().contains(&Notice::Deposed(None)));
}

#[test]
pub(crate) fn promise_includes_uncommitted_membership() {
    let mut one = TestNode::elected(3, &[2, 3]);
    one.acknowledge(2);
    assert!(one.change(&remove(3)).is_ok());
    one.step(Log::flush);
    one.receive(2, Message::Prepare { epoch: epoch(9, 2) });
    let named = one.sent.iter().find_map(|(_, message)| match message {
        Message::Promise { members, .. } => members.as_ref(),
        _ => None,
    });
    assert_eq!(named, Some(&members(&[1, 2])), "an uncommitted change counts too");
}

#[test]
fn truncation_restores_previous_membership() {
    let mut one = TestNode::new(3);
    let first = Entry::after(0, epoch(1, 2), Command::Noop);
    let second = Entry::after(first.hash, epoch(1, 2), Command::Members(members(&[1, 2, 3, 4])));
    let began = Some(EpochStart { accepted: None, length: 0, start: 1 });
    let entries = vec![first.clone(), second];
    one.receive(2, Message::Accept { epoch: epoch(1, 2), began, after: 0, hash: 0, entries, committed: 1 });
    assert_eq!(one.log.members().len(), 4);
    // The next leader never received the membership change. This node does not consider that leader a member, but still
    // accepts its messages.
    let other = Entry::after(first.hash, epoch(2, 7), Command::Noop);
    let began = Some(EpochStart { accepted: Some(epoch(1, 2)), length: 1, start: 2 });
    let (after, hash, entries) = (1, first.hash, vec![other]);
    one.receive(7, Message::Accept { epoch: epoch(2, 7), began, after, hash, entries, committed: 1 });
    assert_eq!((one.log.members().len(), one.log.durable().length()), (3, 2));
}

#[test]
fn joining_node_with_empty_log_neither_votes_nor_campaigns() {
    let mut log = new_log(4, 3, DurableState::default());
    let mut out = Out::default();
    log.on_tick(&mut out);
    log.campaign(&mut out);
    assert!(!log.durable().proven && log.durable().promised.is_none(), "a non-member does not campaign");
    let sent = deliver(&mut log, 1, Message::Prepare { epoch: epoch(1, 1) });
    assert_matches!(sent[..], [Message::Promise { votes: false, .. }]);
}

/// A delayed Accept makes a synchronised follower fetch entries that then arrive in another Accept. The late response
/// to the fetch must not truncate the log.
#[test]
fn late_fetch_does_not_truncate_committed_entries() {
    let mut one = TestNode::new(3);
    let entries = recovering::chain(epoch(1, 2), 5);
    let (hash_at, epoch) = (|slot: usize| entries[slot - 1].hash, epoch(1, 2));
    let began = Some(EpochStart { accepted: None, length: 0, start: 1 });
    let first = entries[..1].to_vec();
    one.receive(2, Message::Accept { epoch, began, after: 0, hash: 0, entries: first, committed: 0 });
    let none = Vec::new();
    one.receive(2, Message::Accept { epoch, began, after: 3, hash: hash_at(3), entries: none, committed: 0 });
    assert!(one.receivers_of(|message| matches!(message, Message::Fetch { .. })).contains(&2));
    let rest = entries[1..].to_vec();
    one.receive(2, Message::Accept { epoch, began: None, after: 1, hash: hash_at(1), entries: rest, committed: 5 });
    assert_eq!((one.log.durable().length(), one.committed()), (5, 5));
    let piece = Piece::Entries { after: 1, entries: entries[1..3].to_vec() };
    one.receive(2, Message::Fetched { epoch: Some(epoch), piece });
    assert_eq!((one.log.durable().length(), one.committed()), (5, 5));
}

/// A leader that steps down discards its unflushed entries, and reports a definite failure for their calls. So it must
/// never serve those entries to a follower.
#[test]
fn unflushed_entries_are_neither_served_nor_reported() {
    let mut one = TestNode::elected(3, &[2, 3]);
    one.acknowledge(2);
    one.step(|log, _| _ = log.append(Command::Noop));
    let epoch = one.log.leads().unwrap();
    let fetched = |one: &mut TestNode| {
        one.sent.clear();
        one.receive(2, Message::Fetch { epoch: Some(epoch), after: 0, offset: 0, rows: Vec::new() });
        match one.sent.pop() {
            Some((_, Message::Fetched { piece: Piece::Entries { entries, .. }, .. })) => entries.len(),
            other => panic!("{other:?}"),
        }
    };
    // The leader does not report unflushed entries to a recovering node either, because that node would wait for them
    // forever.
    let reported = |one: &TestNode| one.log.report().unwrap().holds.length;
    assert_eq!((fetched(&mut one), reported(&one)), (1, 1), "the second entry is not flushed yet");
    one.step(Log::flush);
    assert_eq!((fetched(&mut one), reported(&one)), (2, 2));
}

/// After a delayed response with a lower length, the leader must not get stuck at a slot that a snapshot has replaced
/// meanwhile.
#[test]
fn stale_accepted_does_not_stall_replication_after_compaction() {
    let mut one = TestNode::elected(3, &[2]);
    one.log.options = Options { tail: 0, batch_entries: 1, ..Options::default() };
    one.acknowledge(2);
    (0..3).for_each(|_| one.step(|log, _| _ = log.append(Command::Noop)));
    (0..3).for_each(|_| one.acknowledge(2));
    assert_eq!(one.committed(), 4);
    let epoch = one.log.leads().unwrap();
    one.receive(2, Message::Accepted { epoch, length: Some(1) });
    one.step(Log::flush);
    one.step(|log, out| {
        let hash = log.durable().entries.hash_at(4).unwrap();
        log.compact((4, hash), state(""), out);
    });
    one.acknowledge(2);
    one.sent.clear();
    one.step(|log, _| _ = log.append(Command::Noop));
    one.step(Log::flush);
    let has_it = |(_, message): &(NodeId, Message)| matches!(message, Message::Accept { after: 4, entries, .. } if entries.len() == 1);
    assert!(one.sent.iter().any(has_it), "{:?}", one.sent);
}

/// The leader joined the cluster after this node's last entry, so this node lacks the leader's address. Only a response
/// can reach the leader.
#[test]
pub(crate) fn fetch_from_unknown_leader_is_retried_on_its_next_message() {
    let mut one = TestNode::new(3);
    let (epoch, none) = (epoch(1, 9), Vec::new());
    let began = Some(EpochStart { accepted: None, length: 0, start: 1 });
    let lacking = Message::Accept { epoch, began, after: 3, hash: 7, entries: none, committed: 0 };
    let asked = |one: &mut TestNode| one.receivers_of(|message| matches!(message, Message::Fetch { .. })).contains(&9);
    one.receive(9, lacking.clone());
    assert!(asked(&mut one));
    for _ in 0..=Options::default().resend_ticks {
        one.step(Log::on_tick);
    }
    assert!(!asked(&mut one), "the leader has no known address");
    one.receive(9, lacking);
    assert!(asked(&mut one));
}

/// With only the new majority, nodes 1 and 3 could commit entries while node 2 does not know of node 3. If node 1 then
/// lost its disk, it would recover from node 2 alone, and those entries would be lost.
#[test]
pub(crate) fn commit_in_joint_configuration_needs_both_majorities() {
    let mut one = TestNode::elected(2, &[2]);
    one.acknowledge(2);
    assert_eq!(one.change(&add(3)), Ok(Begun::Preparing));
    one.promise(3, empty_log(), None);
    one.step(Log::on_tick);
    (0..3).for_each(|_| one.acknowledge(3));
    assert_eq!((one.log.members().len(), one.log.durable().length(), one.committed()), (3, 2, 1));
    one.acknowledge(2);
    assert_eq!((one.log.durable().length(), one.committed()), (3, 1), "the change is chosen, and repeated");
    one.acknowledge(3);
    assert_eq!(one.committed(), 3, "the repetition needs only the new members");
}

#[test]
pub(crate) fn election_in_joint_configuration_needs_both_majorities() {
    let mut one = TestNode::new(3);
    one.log.highest_round = 1;
    one.step(Log::campaign);
    let holds = LogSummary { accepted: Some(epoch(1, 2)), length: 5, committed: 3 };
    let (epoch, previous) = (one.log.campaigns().unwrap(), Some(members(&[1, 2, 3, 4])));
    one.receive(2, Message::Promise { epoch, holds, votes: true, members: Some(members(&[1, 2, 3])), previous });
    assert!(!one.log.is_fetching(), "two of three, but only two of four");
    one.promise(4, empty_log(), None);
    assert!(one.log.is_fetching());
}

#[test]
pub(crate) fn sole_remaining_member_leads_after_losing_commit_index() {
    let mut one = TestNode::elected(2, &[2]);
    one.acknowledge(2);
    assert!(one.change(&remove(2)).is_ok());
    one.acknowledge(2);
    one.step(Log::flush);
    assert!(!one.log.durable().is_changing());
    let durable = DurableState { committed: 0, ..one.log.durable().clone() };
    one.log = Log::new(node(1), members(&[1, 2]).members().clone(), Options::default(), durable);
    one.step(Log::campaign);
    assert!(one.log.leads().is_some());
}

/// A leader that lost its state may repair its log from another epoch, and promise its own epoch again. It would then
/// serve fetches for that epoch from a different log.
#[test]
pub(crate) fn fetch_is_cancelled_when_source_loses_state() {
    for has_lost_state in [false, true] {
        let mut one = TestNode::new(3);
        let entry = Entry::after(0, epoch(1, 2), Command::Noop);
        let began = Some(EpochStart { accepted: None, length: 0, start: 1 });
        let epoch = epoch(2, 2);
        let (after, hash) = (1, entry.hash);
        one.receive(2, Message::Accept { epoch, began, after, hash, entries: Vec::new(), committed: 0 });
        let asked = |message: &Message| matches!(message, Message::Fetch { .. });
        assert_eq!(one.receivers_of(asked), [2].into());
        if has_lost_state {
            one.log.renewed(node(2));
        }
        let piece = Piece::Entries { after: 0, entries: vec![entry] };
        one.receive(2, Message::Fetched { epoch: Some(epoch), piece });
        assert_eq!(one.log.durable().length(), u64::from(!has_lost_state));
    }
}

#[test]
fn membership_change_is_uncommitted_if_its_second_entry_was_not_saved() {
    let mut one = TestNode::elected(2, &[2]);
    one.acknowledge(2);
    one.change(&remove(2)).unwrap();
    one.step(Log::flush);
    let saved = DurableState { committed: 0, ..one.log.durable().clone() };
    one.acknowledge(2);
    one.step(Log::flush);
    assert_eq!((saved.length(), one.committed()), (2, 3));
    assert_eq!(one.log.committed_in(&saved), 1);

    let saved = DurableState { committed: 0, ..one.log.durable().clone() };
    one.log.append(Command::Noop);
    one.step(Log::flush);
    assert_eq!((one.committed(), one.log.committed_in(&saved)), (4, 3));
}
