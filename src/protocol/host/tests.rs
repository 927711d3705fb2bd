//! Tests generations: when a node adopts a peer's, which messages it drops, and that restarting a lab's nodes one by
//! one leaves them in the same generation.

mod adapter;
pub(crate) mod init;
pub(crate) mod instances;
pub(crate) mod issued;
pub(crate) mod lifecycle;
mod progress;
pub(crate) mod state_loss;
mod states;
pub(crate) mod wrong_directories;

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::ask::ClientResult;
use crate::eventual::{self, Eventual};
use crate::paxos::{self, Outcome, Proposal};
use crate::restart_count::RestartCount;
use crate::testing::cluster::node;
use crate::types::{Ballot, Instance, RequestId, Value};
use crate::{Effect, Event, Record};

fn host(id: u32, durable: Durable) -> Host {
    Host::new(node(id), first_nodes(3), Options { lab: true, ..Options::default() }, durable, 7)
}

/// Node `id` of `count` production nodes with a replicated log.
fn host_with_log(id: u32, count: u32, durable: Durable) -> Host {
    let options = Options { strong: Some(strong::Options::default()), ..Options::default() };
    Host::new(node(id), first_nodes(count), options, durable, 7)
}

fn proposal(instance: Instance, value: &str) -> ClientRequest {
    ClientRequest::Propose(Proposal { instance, value: Value::new(value), impatient: 0, ballot_ticks: None })
}

fn receive(host: &mut Host, sender: Sender, message: impl Into<Message>) -> Vec<Effect> {
    effects(host, |host, out| host.on_message(sender, message.into(), out))
}

/// The messages among these effects, with their receivers.
fn sent(effects: Vec<Effect>) -> impl Iterator<Item = (NodeId, Message)> {
    effects.into_iter().filter_map(|it| if let Effect::Send { to, message } = it { Some((to, message)) } else { None })
}

fn first_nodes(count: u32) -> Members {
    Members::new((1..=count).map(node)).unwrap()
}

/// A disk in this generation, with or without a promise. `followed` is the flag that 0.4.0 set in an adopted generation.
fn generation_disk(generation: u64, followed: bool, has_promise: bool) -> Durable {
    let mut durable = Durable { generation, followed, ..Durable::default() };
    if has_promise {
        durable.apply(&Record::Promise { instance: Instance::default(), ballot: ballot(4, 1) });
    }
    durable
}

fn ballot(round: u64, owner: u32) -> Ballot {
    Ballot { round, node: node(owner) }
}

fn prepare(round: u64, owner: u32) -> Message {
    paxos::Message::Prepare { instance: Instance::default(), ballot: ballot(round, owner) }.into()
}

fn effects(host: &mut Host, input: impl FnOnce(&mut Host, &mut Out)) -> Vec<Effect> {
    let mut out = Out::default();
    input(host, &mut out);
    out.drain().collect()
}

fn sent_by(from: u32, generation: u64) -> Sender {
    Sender { from: node(from), generation: Some(generation), identity: None }
}

/// Checks the generation after a message, whether the node has discarded its state, and its response.
#[test]
pub(crate) fn node_adopts_later_generation_and_drops_messages_of_earlier_ones() {
    let elsewhere = Some(Message::Elsewhere);
    let promise = |accepted| {
        let (instance, ballot) = (Instance::default(), ballot(5, 2));
        Some(Message::from(paxos::Message::Promise { instance, ballot, accepted }))
    };
    // (own generation, the message's, the message) -> (generation afterwards, whether state is discarded, response)
    let table = [
        (3, 3, prepare(5, 2), (3, false, promise(None))),
        (3, 2, prepare(5, 2), (3, false, elsewhere.clone())),
        (3, 0, prepare(5, 2), (3, false, elsewhere.clone())),
        (3, 4, prepare(5, 2), (4, true, promise(None))),
        (3, 9, prepare(5, 2), (9, true, promise(None))),
        // `Elsewhere` gets no response. Otherwise two nodes would send it back and forth forever.
        (3, 2, Message::Elsewhere, (3, false, None)),
        (3, 3, Message::Elsewhere, (3, false, None)),
        (3, 4, Message::Elsewhere, (4, true, None)),
    ];
    for (own, other, message, (expected, discards, response)) in table {
        let mut host = host(1, generation_disk(own, false, true));
        let done = receive(&mut host, sent_by(2, other), message.clone());
        let case = format!("in {own}, receiving {message:?} from {other}");
        assert_eq!(host.generation(), expected, "{case}");
        let response = Vec::from_iter(response.map(|message| (node(2), message)));
        assert_eq!(Vec::from_iter(sent(done.clone())), response, "{case}");
        let move_saved = Effect::Save(Record::Generation { generation: expected, followed: false });
        assert_eq!(done.contains(&move_saved), discards, "{case}");
        if discards {
            // The new generation is on disk before any message or record in it.
            assert_eq!(done.first(), Some(&move_saved), "{case}");
            let promised = host.paxos().cached_state(&Instance::default()).and_then(|state| state.promised);
            assert!(promised.is_none_or(|promised| promised == ballot(5, 2)), "{case}");
        }
    }
}

/// A message sent before a restart never has an effect after it, even if it needs no response.
#[test]
fn message_from_an_earlier_generation_changes_nothing() {
    let (instance, value) = (Instance::default(), Value::new("X"));
    let messages = [
        paxos::Message::Accept { instance: instance.clone(), ballot: ballot(9, 2), value: value.clone() },
        paxos::Message::Commit { instance: instance.clone(), ballot: ballot(9, 2), value: value.clone() },
        paxos::Message::Prepare { instance: instance.clone(), ballot: ballot(9, 2) },
        paxos::Message::Learned(paxos::learner::Answer {
            decided: vec![paxos::learner::Known { instance, ballot: ballot(9, 2), value }],
            ..Default::default()
        }),
    ];
    for message in messages {
        let mut host = host(1, generation_disk(3, false, true));
        let before = host.paxos().instances().clone();
        let done = receive(&mut host, sent_by(2, 2), message.clone());
        assert_eq!(*host.paxos().instances(), before, "{message:?}");
        let kept = |effect: &Effect| matches!(effect, Effect::Save(_) | Effect::Note(_));
        assert!(!done.iter().any(kept), "{message:?}: {done:?}");
    }
}

#[test]
pub(crate) fn generation_of_non_member_is_ignored_and_guest_needs_none() {
    let mut host = host(1, generation_disk(3, false, true));
    let done = receive(&mut host, sent_by(9, 8), prepare(5, 2));
    assert_matches!(done[..], [Effect::Notify(Event::Ignored { .. })]);
    assert_eq!(host.generation(), 3);
    let done = receive(&mut host, Sender::GUEST, prepare(5, 2));
    assert_matches!(done[..], [Effect::Save(_), Effect::Send { to: NodeId::GUEST, .. }]);
}

#[test]
pub(crate) fn every_restart_advances_the_generation() {
    for (generation, followed, has_promise) in [(1, false, false), (1, false, true), (4, true, true), (4, true, false)]
    {
        let expected = generation + 1;
        let mut host = host(1, generation_disk(generation, followed, has_promise));
        let done = effects(&mut host, Host::restart);
        let case = format!("generation {generation}, followed {followed}, promise {has_promise}");
        assert_eq!(host.generation(), expected, "{case}");
        assert!(host.paxos().instances().is_empty(), "{case}");
        // The lab's `restart` reports completion, so the new generation is on disk by then.
        let saved = Effect::Save(Record::Generation { generation: expected, followed: false });
        assert_eq!(done, [saved, Effect::Notify(Event::Restarted { generation: expected })], "{case}");
        effects(&mut host, Host::restart);
        assert_eq!(host.generation(), expected + 1, "{case}, restarted again");
    }
}

/// Each row: the era that a node in (3, 2, 1) is told to join, its era afterwards, and the instances that it keeps.
#[test]
fn joining_a_restart_deletes_state_only_in_an_earlier_era() {
    let era = |(generation, restarts, resets)| Era { generation, count: RestartCount { restarts, resets } };
    let (far, both) = (MAX_GENERATION_LEAP as u32 + 4, &["default", "other"][..]);
    for (told, expected, kept) in [
        ((3, 2, 1), (3, 2, 1), both),
        ((2, 9, 9), (3, 2, 1), both),
        ((3, 2, 2), (3, 2, 2), &["other"]),
        ((3, 3, 0), (3, 3, 0), &[]),
        ((4, 0, 0), (4, 0, 0), &[]),
        ((5, 1, 2), (5, 1, 2), &[]),
        ((3, far, 0), (3, 2, 1), both),
        ((4, 0, far), (3, 2, 1), both),
        ((u64::from(far), 0, 0), (3, 2, 1), both),
    ] {
        let mut disk = Durable { restarts: era((3, 2, 1)).count.into(), ..generation_disk(3, false, true) };
        disk.apply(&Record::Promise { instance: "other".parse().unwrap(), ballot: ballot(4, 1) });
        let mut host = host(1, disk.clone());
        for effect in effects(&mut host, |host, out| host.join_restart(era(told), Extent::All, out)) {
            if let Effect::Save(record) = effect {
                disk.apply(&record);
            }
        }
        let names = Vec::from_iter(host.paxos().instances().keys().map(Instance::as_str));
        assert_eq!((host.era(), &*names), (era(expected), kept), "{told:?}");
        assert_eq!(Era { generation: disk.generation, count: disk.restarts.into() }, host.era(), "{told:?}");
        assert_eq!(&disk.instances, host.paxos().instances(), "{told:?}");
    }
}

/// A restart empties the board, but the board's change number keeps growing, in memory and on disk.
#[test]
fn restart_empties_the_board_and_advances_its_change_number() {
    let options = Options { lab: true, registry: registry::Options::all(), ..Options::default() };
    let mut host = Host::new(node(1), first_nodes(3), options, Durable::default(), 7);
    let mut disk = Durable::default();
    let mut step = |host: &mut Host, input: &dyn Fn(&mut Host, &mut Out)| {
        for effect in effects(host, input) {
            if let Effect::Save(record) | Effect::Note(record) = effect {
                disk.apply(&record);
            }
        }
        let memory = host.protocol::<Eventual>().unwrap().board().durable();
        assert_eq!(*memory, disk.registered.eventual);
        (host.generation(), memory.changes)
    };
    assert_eq!(step(&mut host, &|host, out| host.restart(out)), (2, 0), "there was nothing to discard");
    let post = |host: &mut Host, out: &mut Out| _ = host.protocol_mut::<Eventual>().unwrap().post("news", out).unwrap();
    assert_eq!(step(&mut host, &post), (2, 1));
    assert_eq!(step(&mut host, &|host, out| host.on_message(sent_by(2, 3), Message::Elsewhere, out)), (3, 2));
    assert!(
        host.protocol::<Eventual>().unwrap().board().changes_since(1).is_none(),
        "a reader of the post must start over"
    );
    assert_eq!(step(&mut host, &|host, out| host.restart(out)), (4, 2));
    assert_eq!(step(&mut host, &post), (4, 3));
    assert_eq!(step(&mut host, &|host, out| host.restart(out)), (5, 4));
}

/// An empty node may be new, or may have lost its disk. In neither case may its refusal claim that it has just joined.
#[test]
fn empty_node_reports_why_it_refuses_posts() {
    let options = Options { registry: registry::Options::all(), ..Options::default() };
    for (count, refusal) in [(3, eventual::Refusal::Blank), (1, eventual::Refusal::Alone)] {
        let members = first_nodes(count);
        let mut host = Host::new(node(1), members, options, Durable::empty(), 7);
        let refused = host.protocol_mut::<Eventual>().unwrap().post("news", &mut Out::default()).unwrap_err();
        assert_eq!(refused, refusal, "{count} members");
        assert!(!refused.to_string().contains("joined"), "{refused}");
    }
}

/// In whatever order the nodes are restarted, and whatever messages they get meanwhile, all end in one generation.
#[test]
fn restarting_all_nodes_in_any_order_ends_in_one_generation() {
    for order in [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
        // `deliveries` selects, after each step, which other nodes get a message from the node just restarted.
        for deliveries in 0..64_u32 {
            let mut hosts: Vec<Host> = (1..=3).map(|id| host(id, generation_disk(2, false, true))).collect();
            let era = hosts[0].era().after(Extent::All);
            for (turn, restarted) in order.into_iter().enumerate() {
                effects(&mut hosts[restarted as usize - 1], |host, out| host.join_restart(era, Extent::All, out));
                let sender = sent_by(restarted, hosts[restarted as usize - 1].generation());
                for (bit, other) in (1..=3).filter(|&other| other != restarted).enumerate() {
                    if deliveries & (1 << (2 * turn + bit)) != 0 {
                        receive(&mut hosts[other as usize - 1], sender.clone(), Message::Elsewhere);
                    }
                }
            }
            let generations: Vec<u64> = hosts.iter().map(Host::generation).collect();
            assert_eq!(generations, [3, 3, 3], "order {order:?}, deliveries {deliveries:06b}");
        }
    }
}

#[test]
fn restart_fails_each_waiting_call_once() {
    let mut host = host(1, Durable::default());
    let request = RequestId(5);
    let ask = proposal(Instance::default(), "A");
    effects(&mut host, |host, out| _ = host.ask(request, ask, 5, out));
    let response = Effect::Notify(Event::Done { request, done: ClientResult::Chosen(Outcome::Restarted) });
    let mut done = effects(&mut host, Host::restart);
    done.extend((0..20).flat_map(|_| effects(&mut host, Host::on_tick)));
    done.extend(effects(&mut host, Host::restart));
    assert_eq!(done.iter().filter(|effect| **effect == response).count(), 1, "{done:?}");
    let responses = done.iter().filter(|effect| matches!(effect, Effect::Notify(Event::Done { .. }))).count();
    assert_eq!(responses, 1);
}

/// One forged message must not raise the generation to its maximum. Later restarts could then not advance the
/// generation, so messages from before a restart would still take effect after it.
#[test]
fn forged_maximum_generation_is_ignored() {
    let mut host = host(1, generation_disk(3, false, true));
    receive(&mut host, sent_by(2, u64::MAX), Message::Elsewhere);
    assert_eq!(host.generation(), 3, "a leap is ignored");
    let before = host.generation();
    receive(&mut host, sent_by(2, before), prepare(5, 2));
    effects(&mut host, Host::restart);
    assert!(host.generation() > before, "a restart advances the generation");
}

/// A production node is never restarted, whatever generation a message names.
#[test]
pub(crate) fn production_node_stays_in_its_generation() {
    let options = Options { lab: false, ..Options::default() };
    // Only an empty node reports the later generation: a node with state belongs to another cluster.
    for (durable, later) in [(generation_disk(1, false, true), None), (Durable::empty(), Some(2))] {
        let mut host = Host::new(node(1), first_nodes(3), options, durable, 7);
        let done = receive(&mut host, sent_by(2, 2), prepare(5, 2));
        assert_matches!(done[..], [Effect::Notify(Event::Ignored { .. })]);
        assert_eq!((host.generation(), host.later_generation()), (1, later));
    }
}
