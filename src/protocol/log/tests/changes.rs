//! Which votes count during a membership change, step by step at one node.

use std::collections::BTreeSet;

use super::super::state::DurableState;
use super::*;
use crate::log::entries::{Command, Entry};

/// A node, and its messages since the last check.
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

pub(super) const fn nothing() -> Holding {
    Holding { accepted: None, length: 0, committed: 0 }
}

impl TestNode {
    /// Node 1 of nodes 1 to `count`, which has never forgotten anything.
    pub(super) fn of(count: u32) -> Self {
        let initial_members = Members::new((1..=count).map(node)).unwrap();
        let durable = DurableState { proven: true, ..DurableState::default() };
        Self { log: Log::new(node(1), initial_members, Options::default(), durable), sent: Vec::new() }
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

    pub(super) fn hear(&mut self, from: u32, message: Message) {
        self.step(|log, out| log.on_message(node(from), message, out));
    }

    pub(super) fn promise(&mut self, from: u32, holds: Holding, members: Option<Arc<Membership>>) {
        let epoch = self.log.memory().promised.unwrap();
        self.hear(from, Message::Promise { epoch, holds, votes: true, members, previous: None });
    }

    /// It leads, with promises from these nodes; nothing is committed in its epoch yet.
    pub(super) fn elected(count: u32, with: &[u32]) -> Self {
        let mut one = Self::of(count);
        one.step(Log::campaign);
        with.iter().for_each(|&from| one.promise(from, nothing(), None));
        assert!(one.log.leads().is_some());
        // A follower that is not synchronised gets nothing before the next tick.
        one.step(Log::on_tick);
        one.step(Log::flush);
        one.sent.clear();
        one
    }

    /// This node has accepted everything sent so far.
    pub(super) fn accepted(&mut self, from: u32) {
        self.step(Log::flush);
        let (epoch, length) = (self.log.leads().unwrap(), Some(self.log.handed_out()));
        self.hear(from, Message::Accepted { epoch, length });
    }

    pub(super) fn change(&mut self, change: &Change) -> Result<Begun, ChangeRefusal> {
        let mut begun = None;
        self.step(|log, out| begun = log.change(change, out));
        begun.expect("it leads")
    }

    pub(super) fn committed(&self) -> u64 {
        self.log.memory().committed
    }

    /// The receivers of such messages since the last check.
    pub(super) fn told(&mut self, is_such: fn(&Message) -> bool) -> BTreeSet<u32> {
        self.sent.drain(..).filter(|(_, message)| is_such(message)).map(|(to, _)| to.number()).collect()
    }
}

#[test]
pub(crate) fn a_change_waits_for_an_entry_of_the_leaders_own_epoch_and_for_the_change_before() {
    let mut one = TestNode::elected(3, &[2]);
    assert_eq!(one.change(&remove(3)), Err(ChangeRefusal::Busy), "its own epoch has committed nothing");
    one.accepted(2);
    assert_eq!(one.committed(), 1);
    assert_eq!(one.change(&add(2)), Err(ChangeRefusal::Member));
    assert_eq!(one.change(&remove(4)), Err(ChangeRefusal::NoMember));
    assert!(matches!(one.change(&remove(3)), Ok(Begun::Entered { slot: 2, .. })));
    assert_eq!(one.change(&add(4)), Err(ChangeRefusal::Busy), "the change before is not committed");
    one.accepted(2);
    assert_eq!(one.change(&add(4)), Err(ChangeRefusal::Busy), "nor is its repetition");
    one.accepted(2);
    assert_eq!(one.committed(), 3);
    assert_eq!(one.change(&add(4)), Ok(Begun::Preparing));
    assert_eq!(one.change(&add(5)), Err(ChangeRefusal::Busy), "a node is being brought up to date");
}

#[test]
fn a_newcomer_counts_only_once_its_entry_is_there() {
    let mut one = TestNode::elected(3, &[2]);
    one.accepted(2);
    assert_eq!(one.change(&add(4)), Ok(Begun::Preparing));
    assert_eq!(one.told(|message| matches!(message, Message::Prepare { .. })), [4].into());
    let epoch = one.log.leads().unwrap();
    one.hear(4, Message::Promise { epoch, holds: nothing(), votes: false, members: None, previous: None });
    one.step(|log, _| _ = log.append(Command::Noop));
    one.step(Log::flush);
    // The new node has the log up to its announcement, but not the later entries: it becomes a member, by the entry in
    // slot 3.
    one.hear(4, Message::Accepted { epoch, length: Some(1) });
    assert!(one.log.members().contains(node(4)) && one.log.memory().is_changing());
    one.accepted(4);
    assert_eq!(one.committed(), 1, "it and the leader are two of four");
    one.accepted(2);
    assert_eq!(one.committed(), 2, "the entry that makes it a member leaves after that");
    one.accepted(4);
    assert_eq!(one.committed(), 2, "and needs three of four as well");
    [2, 4, 2].into_iter().for_each(|from| one.accepted(from));
    assert_eq!(one.committed(), 4);
    assert!(!one.log.memory().is_changing());
}

#[test]
fn a_newcomer_that_says_nothing_changes_nothing() {
    let mut one = TestNode::elected(3, &[2]);
    one.accepted(2);
    assert_eq!(one.change(&add(4)), Ok(Begun::Preparing));
    one.log.take_notices();
    for _ in 0..Options::default().newcomer_ticks {
        one.step(Log::on_tick);
    }
    assert!(one.log.take_notices().contains(&Notice::NotJoined { why: Some(ChangeRefusal::Silent) }));
    assert_eq!((one.log.members().len(), one.log.memory().length()), (3, 1));
    assert!(!one.log.correspondents().contains_key(&node(4)));
}

#[test]
pub(crate) fn a_leader_that_removes_itself_leads_on_without_counting_itself() {
    let mut one = TestNode::elected(3, &[2, 3]);
    one.accepted(2);
    assert!(one.change(&remove(1)).is_ok());
    assert_eq!(one.log.leaving(), Some(node(1)));
    one.accepted(2);
    assert_eq!(one.committed(), 1, "one of two");
    assert!(one.log.leads().is_some());
    [3, 2].into_iter().for_each(|from| one.accepted(from));
    assert_eq!((one.committed(), one.log.leaving()), (1, Some(node(1))), "one of two has the repetition");
    one.accepted(3);
    assert_eq!((one.committed(), one.log.leaving()), (3, None));
    // As a non-member it does not try to lead again.
    one.step(|log, _| log.resign());
    one.step(Log::campaign);
    assert!(one.told(|message| matches!(message, Message::Prepare { .. })).is_empty());
}

#[test]
fn a_removed_node_is_told_until_it_knows() {
    let mut one = TestNode::elected(3, &[2, 3]);
    [2, 3].into_iter().for_each(|from| one.accepted(from));
    assert!(one.change(&remove(3)).is_ok());
    (0..2).for_each(|_| one.accepted(2));
    assert_eq!(one.committed(), 3);
    one.step(Log::on_tick);
    assert!(one.log.correspondents().contains_key(&node(3)), "it does not know yet");
    let mut is_told = false;
    for _ in 0..4 {
        is_told |= one.told(|message| matches!(message, Message::Accept { committed: 3, .. })).contains(&3);
        assert!(is_told || one.log.correspondents().contains_key(&node(3)));
        one.accepted(3);
        one.step(Log::on_tick);
    }
    assert!(!one.log.correspondents().contains_key(&node(3)));
    // Its later messages no longer count.
    one.step(|log, _| _ = log.append(Command::Noop));
    one.accepted(3);
    assert_eq!(one.committed(), 3);
}

#[test]
pub(crate) fn promises_are_counted_by_the_members_of_the_log_that_is_adopted() {
    let mut one = TestNode::of(3);
    one.log.highest_round = 1;
    one.step(Log::campaign);
    one.sent.clear();
    // The candidate knew three members, and two have promised; but the second one's log has a fourth member.
    let holds = Holding { accepted: Some(epoch(1, 2)), length: 5, committed: 3 };
    one.promise(2, holds, Some(members(&[1, 2, 3, 4])));
    assert_eq!(one.sent.len(), 1);
    assert_eq!(one.told(|message| matches!(message, Message::Prepare { .. })), [4].into());
    one.promise(4, nothing(), None);
    assert_eq!(one.told(|message| matches!(message, Message::Fetch { .. })), [2].into());
    // A candidate whose best log does not contain it as a member does not lead.
    let mut one = TestNode::of(3);
    one.log.highest_round = 1;
    one.step(Log::campaign);
    one.promise(2, holds, Some(members(&[2, 3])));
    one.promise(3, holds, Some(members(&[2, 3])));
    assert!(one.log.leads().is_none() && one.log.take_notices().contains(&Notice::Deposed(None)));
}

#[test]
pub(crate) fn a_promise_names_the_members_of_its_log() {
    let mut one = TestNode::elected(3, &[2, 3]);
    one.accepted(2);
    assert!(one.change(&remove(3)).is_ok());
    one.step(Log::flush);
    one.hear(2, Message::Prepare { epoch: epoch(9, 2) });
    let named = one.sent.iter().find_map(|(_, message)| match message {
        Message::Promise { members, .. } => members.as_ref(),
        _ => None,
    });
    assert_eq!(named, Some(&members(&[1, 2])), "also by a change that is not committed");
}

#[test]
fn a_membership_that_is_cut_off_is_in_force_no_more() {
    let mut one = TestNode::of(3);
    let first = Entry::after(0, epoch(1, 2), Command::Noop);
    let second = Entry::after(first.hash, epoch(1, 2), Command::Members(members(&[1, 2, 3, 4])));
    let began = Some(Beginning { accepted: None, length: 0, start: 1 });
    let entries = vec![first.clone(), second];
    one.hear(2, Message::Accept { epoch: epoch(1, 2), began, after: 0, hash: 0, entries, committed: 1 });
    assert_eq!(one.log.members().len(), 4);
    // The next leader never had the change, and this node does not consider it a member, but accepts its messages.
    let other = Entry::after(first.hash, epoch(2, 7), Command::Noop);
    let began = Some(Beginning { accepted: Some(epoch(1, 2)), length: 1, start: 2 });
    let (after, hash, entries) = (1, first.hash, vec![other]);
    one.hear(7, Message::Accept { epoch: epoch(2, 7), began, after, hash, entries, committed: 1 });
    assert_eq!((one.log.members().len(), one.log.memory().length()), (3, 2));
}

#[test]
fn who_joins_neither_votes_nor_leads_before_the_log_says_so() {
    let initial_members = Members::new((1..=3).map(node)).unwrap();
    let mut one = TestNode {
        log: Log::new(node(4), initial_members, Options::default(), DurableState::default()),
        sent: Vec::new(),
    };
    let mut out = Out::default();
    one.log.on_tick(&mut out);
    one.log.campaign(&mut out);
    assert!(!one.log.memory().proven && one.log.memory().promised.is_none(), "it has no node to ask for a vote");
    one.log.on_message(node(1), Message::Prepare { epoch: epoch(1, 1) }, &mut out);
    let votes = |effect: Effect| match effect {
        Effect::Send { message: AnyMessage::Log(Message::Promise { votes, .. }), .. } => Some(votes),
        _ => None,
    };
    assert_eq!(out.drain().filter_map(votes).collect::<Vec<_>>(), [false]);
}

/// Found by simulation: a synchronised node was told again how the epoch began. It then fetched entries that the leader
/// had already sent, and so removed later ones.
#[test]
fn what_is_fetched_does_not_cut_off_what_was_streamed_meanwhile() {
    let mut one = TestNode::of(3);
    let mut entries = vec![Entry::after(0, epoch(1, 2), Command::Noop)];
    for _ in 0..4 {
        entries.push(Entry::after(entries.last().unwrap().hash, epoch(1, 2), Command::Noop));
    }
    let (hash_at, epoch) = (|slot: usize| entries[slot - 1].hash, epoch(1, 2));
    let began = Some(Beginning { accepted: None, length: 0, start: 1 });
    let first = entries[..1].to_vec();
    one.hear(2, Message::Accept { epoch, began, after: 0, hash: 0, entries: first, committed: 0 });
    let none = Vec::new();
    one.hear(2, Message::Accept { epoch, began, after: 3, hash: hash_at(3), entries: none, committed: 0 });
    assert!(one.told(|message| matches!(message, Message::Fetch { .. })).contains(&2));
    let rest = entries[1..].to_vec();
    one.hear(2, Message::Accept { epoch, began: None, after: 1, hash: hash_at(1), entries: rest, committed: 5 });
    assert_eq!((one.log.memory().length(), one.committed()), (5, 5));
    let piece = Piece::Entries { after: 1, entries: entries[1..3].to_vec() };
    one.hear(2, Message::Fetched { epoch: Some(epoch), piece });
    assert_eq!((one.log.memory().length(), one.committed()), (5, 5));
}

/// Found by simulation: a leader gave a fetching follower entries that it then discarded when it stepped down, after it
/// had told the clients that nothing had happened.
#[test]
fn what_a_leader_may_take_back_is_not_to_be_fetched() {
    let mut one = TestNode::elected(3, &[2, 3]);
    one.accepted(2);
    one.step(|log, _| _ = log.append(Command::Noop));
    let epoch = one.log.leads().unwrap();
    let fetched = |one: &mut TestNode| {
        one.sent.clear();
        one.hear(2, Message::Fetch { epoch: Some(epoch), after: 0, offset: 0, rows: None });
        match one.sent.pop() {
            Some((_, Message::Fetched { piece: Piece::Entries { entries, .. }, .. })) => entries.len(),
            other => panic!("{other:?}"),
        }
    };
    // It does not report them either: a node that has forgotten its log would wait for them forever.
    let told = |one: &TestNode| one.log.tell().unwrap().holds.length;
    assert_eq!((fetched(&mut one), told(&one)), (1, 1), "the second entry has not left yet");
    one.step(Log::flush);
    assert_eq!((fetched(&mut one), told(&one)), (2, 2));
}

/// Found by simulation: after a late answer with a lower length, the leader went back to a slot that a snapshot had
/// replaced meanwhile, and never sent anything from there.
#[test]
fn a_late_word_of_less_does_not_set_the_leader_back_for_good() {
    let mut one = TestNode::elected(3, &[2]);
    one.log.options = Options { tail: 0, batch_entries: 1, ..Options::default() };
    one.accepted(2);
    (0..3).for_each(|_| one.step(|log, _| _ = log.append(Command::Noop)));
    (0..3).for_each(|_| one.accepted(2));
    assert_eq!(one.committed(), 4);
    let epoch = one.log.leads().unwrap();
    one.hear(2, Message::Accepted { epoch, length: Some(1) });
    one.step(Log::flush);
    one.step(|log, out| {
        let hash = log.memory().entries.hash_at(4).unwrap();
        log.compact((4, hash), state(""), out);
    });
    one.accepted(2);
    one.sent.clear();
    one.step(|log, _| _ = log.append(Command::Noop));
    one.step(Log::flush);
    let has_it = |(_, message): &(NodeId, Message)| matches!(message, Message::Accept { after: 4, entries, .. } if entries.len() == 1);
    assert!(one.sent.iter().any(has_it), "{:?}", one.sent);
}

/// Found by simulation: a leader that joined after this node's last entry is not in its log, so only an answer reaches
/// it.
#[test]
pub(crate) fn who_joined_later_is_asked_again_in_answer() {
    let mut one = TestNode::of(3);
    let (epoch, none) = (epoch(1, 9), Vec::new());
    let began = Some(Beginning { accepted: None, length: 0, start: 1 });
    let lacking = Message::Accept { epoch, began, after: 3, hash: 7, entries: none, committed: 0 };
    let asked = |one: &mut TestNode| one.told(|message| matches!(message, Message::Fetch { .. })).contains(&9);
    one.hear(9, lacking.clone());
    assert!(asked(&mut one));
    for _ in 0..=Options::default().resend_ticks {
        one.step(Log::on_tick);
    }
    assert!(!asked(&mut one), "nothing leads there by itself");
    one.hear(9, lacking);
    assert!(asked(&mut one));
}

/// Node 1 and a third node would be a majority of which the second knows nothing. If node 1 then lost its disk, it would
/// recover from the second alone.
#[test]
pub(crate) fn a_joint_configuration_commits_with_both_majorities() {
    let mut one = TestNode::elected(2, &[2]);
    one.accepted(2);
    assert_eq!(one.change(&add(3)), Ok(Begun::Preparing));
    one.promise(3, nothing(), None);
    one.step(Log::on_tick);
    (0..3).for_each(|_| one.accepted(3));
    assert_eq!((one.log.members().len(), one.log.memory().length(), one.committed()), (3, 2, 1));
    one.accepted(2);
    assert_eq!((one.log.memory().length(), one.committed()), (3, 1), "the change is chosen, and repeated");
    one.accepted(3);
    assert_eq!(one.committed(), 3, "the repetition needs only the new members");
}

#[test]
pub(crate) fn a_joint_configuration_elects_with_both_majorities() {
    let mut one = TestNode::of(3);
    one.log.highest_round = 1;
    one.step(Log::campaign);
    let holds = Holding { accepted: Some(epoch(1, 2)), length: 5, committed: 3 };
    let (epoch, previous) = (one.log.campaigns().unwrap(), Some(members(&[1, 2, 3, 4])));
    one.hear(2, Message::Promise { epoch, holds, votes: true, members: Some(members(&[1, 2, 3])), previous });
    assert!(!one.log.is_fetching(), "two of three, but only two of four");
    one.promise(4, nothing(), None);
    assert!(one.log.is_fetching());
}

#[test]
pub(crate) fn the_last_of_two_leads_alone_without_its_commit_index() {
    let mut one = TestNode::elected(2, &[2]);
    one.accepted(2);
    assert!(one.change(&remove(2)).is_ok());
    one.accepted(2);
    one.step(Log::flush);
    assert!(!one.log.memory().is_changing());
    let durable = DurableState { committed: 0, ..one.log.memory().clone() };
    one.log = Log::new(node(1), members(&[1, 2]).members().clone(), Options::default(), durable);
    one.step(Log::campaign);
    assert!(one.log.leads().is_some());
}

/// A leader lost its memory, and repaired its log from another epoch. It has promised its own epoch again, so it would
/// answer requests for the log of that epoch; but it no longer leads, and this is a different log.
#[test]
pub(crate) fn what_a_node_has_lost_is_not_fetched_from_it() {
    for has_forgotten in [false, true] {
        let mut one = TestNode::of(3);
        let entry = Entry::after(0, epoch(1, 2), Command::Noop);
        let began = Some(Beginning { accepted: None, length: 0, start: 1 });
        let epoch = epoch(2, 2);
        let (after, hash) = (1, entry.hash);
        one.hear(2, Message::Accept { epoch, began, after, hash, entries: Vec::new(), committed: 0 });
        let asked = |message: &Message| matches!(message, Message::Fetch { .. });
        assert_eq!(one.told(asked), [2].into());
        if has_forgotten {
            one.log.renewed(node(2));
        }
        let piece = Piece::Entries { after: 0, entries: vec![entry] };
        one.hear(2, Message::Fetched { epoch: Some(epoch), piece });
        assert_eq!(one.log.memory().length(), u64::from(!has_forgotten));
    }
}

#[test]
fn a_change_is_uncommitted_again_if_its_only_repetition_is_not_saved() {
    let mut one = TestNode::elected(2, &[2]);
    one.accepted(2);
    one.change(&remove(2)).unwrap();
    one.step(Log::flush);
    let saved = DurableState { committed: 0, ..one.log.memory().clone() };
    one.accepted(2);
    one.step(Log::flush);
    assert_eq!((saved.length(), one.committed()), (2, 3));
    assert_eq!(one.log.committed_in(&saved), 1);

    let saved = DurableState { committed: 0, ..one.log.memory().clone() };
    one.log.append(Command::Noop);
    one.step(Log::flush);
    assert_eq!((one.committed(), one.log.committed_in(&saved)), (4, 3));
}
