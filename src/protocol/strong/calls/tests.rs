//! What is answered for certain, and what is not.

use super::*;
use crate::strong::snapshots::tests::Alone;
use crate::{Effect, Event};

impl Strong {
    /// A call with a request id that these leaders have had one after the other; the last one still has it.
    pub(in crate::strong) fn wait_with(&mut self, request: RequestId, leaders: &[NodeId]) {
        let (order, stage) = (Submission::Command(Vec::new().into()), CallStage::Waiting);
        let deadline_ticks = self.now_ticks + 100;
        let (exposed, exposed_before, refused) = (false, false, None);
        let mut call =
            Call { order, deadline_ticks, keyed: true, exposed, exposed_before, refused, orphaned_ticks: None, stage };
        (1..).zip(leaders).for_each(|(round, &node)| call.hand_to(Ballot { round, node }));
        self.calls.insert(request, call);
    }
}

fn epoch(round: u64, node: u32) -> Ballot {
    Ballot { round, node: NodeId::new(node).unwrap() }
}

#[test]
pub(crate) fn what_an_earlier_leader_may_have_is_not_refused_for_certain_because_a_later_one_has_not() {
    let mut call = Call {
        order: Submission::Command(Vec::new().into()),
        deadline_ticks: 10,
        keyed: true,
        exposed: false,
        exposed_before: false,
        refused: None,
        orphaned_ticks: None,
        stage: CallStage::Waiting,
    };
    // The only leader that had the call has returned it: no log contains it, and it is not forwarded again in that
    // epoch.
    call.hand_to(epoch(1, 1));
    call.take_back();
    assert!(!call.exposed && call.refused == Some(epoch(1, 1)));
    // The first leader never answers; the second one answers that it does not lead.
    call.hand_to(epoch(2, 1));
    call.hand_to(epoch(3, 2));
    call.take_back();
    assert!(call.exposed);
    call.hand_to(epoch(4, 3));
    call.take_back();
    assert!(call.exposed);
}

/// Found by reading: another leader had cut this node's log short, and a call still waited for its slot. The next time that the
/// node stopped leading, it took the call for one that had never left. So it refused the call for certain, or made it again,
/// while another node chose its entry.
#[test]
pub(crate) fn a_leader_that_ends_takes_back_only_what_it_has_kept_to_itself() {
    let (earlier, unsent) = (RequestId(7), RequestId(8));
    for is_disk_full in [false, true] {
        let (mut strong, mut out) = (Alone::new().strong, Out::default());
        let (node, length) = (strong.id, strong.log.memory().length());
        strong.wait_with(earlier, &[node]);
        strong.slots.insert(length + 5, (epoch(0, 1), Origin::Local(earlier)));
        strong.command(unsent, Vec::new(), false, 100, &mut out);
        if !is_disk_full {
            strong.log.resign();
            strong.log.take_notices().into_iter().for_each(|notice| strong.on_log_notice(notice, &mut out));
        }
        // This ends both calls with what is known of them.
        strong.on_disk_full(length, &mut out);
        let ends = out.drain().filter_map(|effect| match effect {
            Effect::Notify(Event::Done { request, done }) => Some((request, done.applied())),
            _ => None,
        });
        assert_eq!(
            ends.collect::<Vec<_>>(),
            [(earlier, Err(Failure::Unknown)), (unsent, Err(Failure::NoRoom { node }))]
        );
    }
}

#[test]
fn a_repeated_refusal_does_not_count_for_a_later_attempt_at_the_same_leader() {
    let (request, peer) = (RequestId(7), NodeId::new(2).unwrap());
    let (mut leader, mut out) = (Alone::new().strong, Out::default());
    let first = leader.log.leads().unwrap();
    leader.log.resign();
    leader.on_call(peer, Message::Forward { id: request.0, epoch: Some(first), command: Vec::new() }, &mut out);
    let Some(Effect::Send { message: crate::Message::Strong(refusal), .. }) = out.drain().next() else { panic!() };

    let mut follower = Alone::new().strong;
    follower.wait_with(request, &[]);
    for (epoch, is_refused) in [(first, true), (Ballot { round: first.round + 1, ..first }, false)] {
        follower.calls.get_mut(&request).unwrap().hand_to(epoch);
        follower.on_call(first.node, refusal.clone(), &mut out);
        assert_eq!(follower.calls[&request].exposed, !is_refused, "{epoch}");
    }
}

#[test]
fn a_commit_returns_only_the_calls_of_earlier_rounds() {
    let (mut strong, mut out) = (Alone::new().strong, Out::default());
    let rounds = [1, 2, 3];
    for round in rounds {
        strong.wait_with(RequestId(round), &[strong.id]);
        strong.slots.insert(100 + round, (epoch(round, 1), Origin::Local(RequestId(round))));
    }
    strong.drop_slots_before_round(2, &mut out);
    assert_eq!(rounds.map(|round| strong.calls[&RequestId(round)].exposed), [false, true, true]);
    assert_eq!(strong.returned_commands().count(), 1);
}
