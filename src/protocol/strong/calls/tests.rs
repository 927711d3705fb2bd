//! Tests of which failures are definite, and which indefinite.

use super::*;
use crate::service::command::{Action, RequestKey};
use crate::service::reply::Position;
use crate::strong::snapshots::tests::SingleNode;
use crate::{Effect, Event};

impl Replica {
    /// Inserts a call with a request ID that was sent to these leaders in order; the last one still has it.
    pub(in crate::strong) fn insert_call_sent_to(&mut self, request: RequestId, leaders: &[NodeId]) {
        let mut call = Call::new(Submission::Command(Vec::new().into()), true, self.now_ticks + 100);
        (1..).zip(leaders).for_each(|(round, &node)| call.mark_sent(Ballot { round, node }));
        self.calls.insert(request, call);
    }
}

fn epoch(round: u64, node: u32) -> Ballot {
    Ballot { round, node: NodeId::new(node).unwrap() }
}

#[test]
pub(crate) fn call_outcome_stays_unknown_if_an_earlier_leader_may_have_appended_it() {
    let mut call = Call::new(Submission::Command(Vec::new().into()), true, 10);
    // The only leader that had the call has returned it: no log contains it, and it is not forwarded again in that
    // epoch.
    call.mark_sent(epoch(1, 1));
    call.mark_returned();
    assert!(!call.exposed && call.refused == Some(epoch(1, 1)));
    // The first leader never responds; the second one responds that it does not lead.
    call.mark_sent(epoch(2, 1));
    call.mark_sent(epoch(3, 2));
    call.mark_returned();
    assert!(call.exposed);
    call.mark_sent(epoch(4, 3));
    call.mark_returned();
    assert!(call.exposed);
}

/// Another leader has truncated this node's log, while a call still waits for a truncated slot. When the node next
/// steps down, it must not treat that call as unsent. Otherwise it would report a definite failure, or resubmit the
/// call, although another node may commit the original entry.
#[test]
pub(crate) fn deposed_leader_resubmits_only_calls_whose_entries_were_never_sent() {
    let (earlier, unsent) = (RequestId(7), RequestId(8));
    for is_disk_full in [false, true] {
        let (mut strong, mut out) = (SingleNode::new().strong, Out::default());
        let (node, length) = (strong.id, strong.log.durable().length());
        strong.insert_call_sent_to(earlier, &[node]);
        strong.slots.insert(length + 5, (epoch(0, 1), Origin::Local(earlier)));
        strong.command(unsent, Vec::new(), false, 100, &mut out);
        if !is_disk_full {
            strong.log.resign();
            strong.log.take_notices().into_iter().for_each(|notice| strong.on_log_notice(notice, &mut out));
        }
        // The full disk fails both calls. The test then checks which failure is definite.
        strong.on_disk_full(length, &mut out);
        let ends = out.drain().filter_map(|effect| match effect {
            Effect::Notify(Event::Done { request, done }) => Some((request, done.applied())),
            _ => None,
        });
        let expected = [(earlier, Err(Failure::Unknown)), (unsent, Err(Failure::NoRoom { node }))];
        assert_eq!(ends.collect::<Vec<_>>(), expected);
    }
}

#[test]
fn duplicate_refusal_is_ignored_after_call_is_resent_in_later_epoch() {
    let (request, peer) = (RequestId(7), NodeId::new(2).unwrap());
    let (mut leader, mut out) = (SingleNode::new().strong, Out::default());
    let first = leader.log.leads().unwrap();
    leader.log.resign();
    leader.on_call(peer, Message::Forward { id: request.0, epoch: first, first: None, command: Vec::new() }, &mut out);
    let Some(Effect::Send { message: crate::Message::Strong(refusal), .. }) = out.drain().next() else { panic!() };

    let mut follower = SingleNode::new().strong;
    follower.insert_call_sent_to(request, &[]);
    for (epoch, is_refused) in [(first, true), (Ballot { round: first.round + 1, ..first }, false)] {
        follower.calls.get_mut(&request).unwrap().mark_sent(epoch);
        follower.on_call(first.node, refusal.clone(), &mut out);
        assert_eq!(follower.calls[&request].exposed, !is_refused, "{epoch}");
    }
}

#[test]
fn commit_in_new_epoch_resubmits_only_calls_of_earlier_epochs() {
    let (mut strong, mut out) = (SingleNode::new().strong, Out::default());
    let rounds = [1, 2, 3];
    for round in rounds {
        strong.insert_call_sent_to(RequestId(round), &[strong.id]);
        strong.slots.insert(100 + round, (epoch(round, 1), Origin::Local(RequestId(round))));
    }
    strong.return_calls_before_round(2, &mut out);
    assert_eq!(rounds.map(|round| strong.calls[&RequestId(round)].exposed), [false, true, true]);
    assert_eq!(strong.returned_commands().count(), 1);
}

/// The first call is in the log of an earlier epoch, where it may or may not survive.
#[test]
pub(crate) fn a_command_does_not_overtake_an_earlier_one_of_its_run() {
    let (mut strong, mut out) = (SingleNode::new().strong, Out::default());
    let ([first, second, other], run) = ([7, 8, 9].map(RequestId), Some(Run(1)));
    strong.insert_call_sent_to(first, &[]);
    strong.calls.entry(first).and_modify(|call| (call.run, call.stage) = (run, CallStage::SentTo(epoch(0, 1))));
    strong.command_in(run, second, (Vec::new(), false), 100, &mut out);
    strong.command_in(Some(Run(2)), other, (Vec::new(), false), 100, &mut out);
    strong.resubmit(&mut out);
    let appended = |strong: &Replica| Vec::from_iter(strong.slots.values().map(|(_, origin)| *origin));
    assert_eq!(appended(&strong), [other].map(Origin::Local));

    strong.return_call(Origin::Local(first), None, &mut out);
    strong.resubmit(&mut out);
    assert_eq!(appended(&strong), [other, first, second].map(Origin::Local));
    assert_eq!(strong.calls[&first].follower, Some(second));
}

/// A leader has handed back the first call, but appended the second.
#[test]
fn a_returned_command_is_not_resubmitted_after_a_later_one_of_its_run() {
    let (mut strong, mut out) = (SingleNode::new().strong, Out::default());
    let ([first, second], peer) = ([7, 8].map(RequestId), NodeId::new(2).unwrap());
    for request in [first, second] {
        strong.insert_call_sent_to(request, &[peer]);
        strong.calls.entry(request).and_modify(|call| call.run = Some(Run(1)));
    }
    strong.calls.entry(first).and_modify(|call| call.follower = Some(second));
    let applied = Reply::Members { at: Position { epoch: 1, counter: 1 } };
    for (request, reply) in [(first, None), (second, Some(applied.encode()))] {
        strong.on_answer(peer, request, None, reply, &mut out);
    }
    strong.resubmit(&mut out);
    assert!(strong.slots.is_empty() && strong.calls.is_empty());
    let failure = out.drain().find_map(|effect| match effect {
        Effect::Notify(Event::Done { request, done }) if request == first => done.applied().err(),
        _ => None,
    });
    assert_eq!(failure, Some(Failure::Unavailable { leader: Some(strong.id) }));
}

/// The first call was lost on its way to the leader, which applied the second, and handed the third back.
#[test]
fn a_lost_command_stays_overtaken_when_a_later_one_is_submitted_again() {
    let (mut strong, [first, second, third]) = (SingleNode::new().strong, [1, 2, 3].map(RequestId));
    let leader = strong.log.leads().unwrap();
    for (request, follower) in [(first, Some(second)), (third, None)] {
        let mut call = Call::new(Submission::Command(Vec::new().into()), true, 100);
        call.mark_sent(leader);
        strong.calls.insert(request, Call { run: Some(Run(1)), follower, ..call });
    }
    strong.calls.entry(third).and_modify(Call::mark_returned);
    assert!(strong.take_turn(third));
    assert_eq!(strong.calls[&first].follower, Some(second));
}

/// A former leader has got three commands with request IDs, and has applied any subset of them.
#[test]
fn a_run_goes_to_a_new_leader_unless_that_changes_its_order() {
    let command = |at: u64| {
        let (client, action) = (format!("client{at}"), Action::KvPut { key: "k", value: "<int>1</int>", fence: None });
        Command { request: Some(RequestKey { client: &client, sequence: 1 }), time_ms: 0, author: 1, action }.encode()
    };
    for applied in 0..8 {
        let (mut strong, mut out) = (SingleNode::new().strong, Out::default());
        let is_applied = |at: &u64| applied >> at & 1 == 1;
        for at in 0..3 {
            let position = Position { epoch: strong.log.leads().unwrap().round, counter: 10 + at };
            let filler =
                Command { request: None, time_ms: 0, author: 1, action: Action::KvDelete { key: "x", fence: None } };
            strong.services.apply(
                position,
                &if is_applied(&at) { command(at) } else { filler.encode() },
                &mut Vec::new(),
            );
            let mut call = Call::new(Submission::Command(command(at).into()), true, 100);
            call.mark_sent(epoch(0, 2));
            (call.run, call.follower) = (Some(Run(1)), (at < 2).then_some(RequestId(at + 1)));
            strong.calls.insert(RequestId(at), call);
        }
        strong.resubmit(&mut out);
        let may_repeat = |at: &u64| is_applied(at) || applied >> at == 0;
        let expected = Vec::from_iter((0..3).filter(may_repeat).map(|at| Origin::Local(RequestId(at))));
        assert_eq!(Vec::from_iter(strong.slots.values().map(|(_, origin)| *origin)), expected, "{applied:03b}");
        assert_eq!(strong.calls.len(), expected.len(), "the others have failed");
    }
}

/// The requests for the first two read indexes were lost.
#[test]
fn a_read_completes_the_earlier_ones_of_its_run() {
    let (mut strong, mut out) = (SingleNode::new().strong, Out::default());
    for (id, run, slot) in [(1, 1, None), (2, 2, None), (3, 1, Some(0))] {
        let read = Read { begun_ms: 0, renews: None, deadline_ticks: 100, requested: None, slot, run: Some(Run(run)) };
        strong.reads.insert(RequestId(id), read);
    }
    strong.complete_reads(&mut out);
    let done = out.drain().filter_map(|effect| match effect {
        Effect::Notify(Event::Done { request, .. }) => Some(request.0),
        _ => None,
    });
    assert_eq!(Vec::from_iter(done), [1, 3]);
}
