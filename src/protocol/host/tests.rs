//! Generations: which node follows which, which messages are dropped, and where a lab ends whose nodes are restarted
//! one by one.

mod adapter;
pub(crate) mod instances;
pub(crate) mod lifecycle;
mod progress;
pub(crate) mod state_loss;

use super::*;
use crate::Effect;
use crate::ask::Done;
use crate::eventual::{self, Eventual};
use crate::paxos::{self, Outcome, Proposal};
use crate::testing::cluster::node;
use crate::types::{Ballot, Instance, RequestId, Value};

fn host(id: u32, durable: Durable) -> Host {
    Host::new(
        node(id),
        Members::new((1..=3).map(node)).unwrap(),
        Options { lab: true, ..Options::default() },
        durable,
        7,
    )
}

/// A state in this generation, which the node was told or followed, with or without a promise.
fn remembering(generation: u64, followed: bool, knows: bool) -> Durable {
    let mut durable = Durable { generation, followed, ..Durable::default() };
    if knows {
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

fn of(from: u32, generation: u64) -> Sender {
    Sender { from: node(from), generation: Some(generation), identity: None }
}

/// The generation after a message, whether the node has forgotten its state, and its answer.
#[test]
pub(crate) fn messages_across_generations() {
    let elsewhere = Some(Message::Elsewhere);
    let promise = |accepted| {
        let (instance, ballot) = (Instance::default(), ballot(5, 2));
        Some(Message::from(paxos::Message::Promise { instance, ballot, accepted }))
    };
    // (own generation, the message's, the message) -> (generation afterwards, whether it forgot, answer)
    let table = [
        (3, 3, prepare(5, 2), (3, false, promise(None))),
        (3, 2, prepare(5, 2), (3, false, elsewhere.clone())),
        (3, 0, prepare(5, 2), (3, false, elsewhere.clone())),
        (3, 4, prepare(5, 2), (4, true, promise(None))),
        (3, 9, prepare(5, 2), (9, true, promise(None))),
        // `Elsewhere` is never answered, or two nodes would continue forever.
        (3, 2, Message::Elsewhere, (3, false, None)),
        (3, 3, Message::Elsewhere, (3, false, None)),
        (3, 4, Message::Elsewhere, (4, true, None)),
    ];
    for (own, other, message, (expected, forgets, answer)) in table {
        let mut host = host(1, remembering(own, false, true));
        let done = effects(&mut host, |host, out| host.on_message(of(2, other), message.clone(), out));
        let case = format!("in {own}, hearing {message:?} out of {other}");
        assert_eq!(host.generation(), expected, "{case}");
        let sent: Vec<Message> = done
            .iter()
            .filter_map(|effect| match effect {
                Effect::Send { to, message } => Some((*to, message.clone())),
                _ => None,
            })
            .map(|(to, message)| {
                assert_eq!(to, node(2), "{case}");
                message
            })
            .collect();
        assert_eq!(sent, Vec::from_iter(answer), "{case}");
        let move_saved = Effect::Save(Record::Generation { generation: expected, followed: true });
        assert_eq!(done.contains(&move_saved), forgets, "{case}");
        if forgets {
            // The new generation is on disk before any message or record in it.
            assert_eq!(done.first(), Some(&move_saved), "{case}");
            let promised = host.paxos().remembered(&Instance::default()).and_then(|state| state.promised);
            assert!(promised.is_none_or(|promised| promised == ballot(5, 2)), "{case}");
        }
    }
}

/// A message sent before a restart never has an effect after it, even if it needs no answer.
#[test]
fn an_earlier_generation_changes_nothing() {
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
        let mut host = host(1, remembering(3, false, true));
        let before = host.paxos().instances().clone();
        let done = effects(&mut host, |host, out| host.on_message(of(2, 2), message.clone().into(), out));
        assert_eq!(*host.paxos().instances(), before, "{message:?}");
        let kept = |effect: &Effect| matches!(effect, Effect::Save(_) | Effect::Note(_));
        assert!(!done.iter().any(kept), "{message:?}: {done:?}");
    }
}

#[test]
pub(crate) fn a_stranger_is_not_followed_and_a_guest_has_no_generation() {
    let mut host = host(1, remembering(3, false, true));
    let done = effects(&mut host, |host, out| host.on_message(of(9, 8), prepare(5, 2), out));
    assert!(matches!(done[..], [Effect::Notify(Event::Ignored { .. })]), "{done:?}");
    assert_eq!(host.generation(), 3);
    let done = effects(&mut host, |host, out| host.on_message(Sender::GUEST, prepare(5, 2), out));
    assert!(matches!(done[..], [Effect::Save(_), Effect::Send { to: NodeId::GUEST, .. }]), "{done:?}");
}

/// (generation, followed, whether it has any state) -> the generation after a restart
#[test]
pub(crate) fn restarts() {
    for (generation, followed, knows, expected) in [
        (1, false, false, 2),
        (1, false, true, 2),
        (4, true, true, 5),
        // A node that has followed and is empty counts as restarted: it stays in its generation, once.
        (4, true, false, 4),
        (4, false, false, 5),
    ] {
        let mut host = host(1, remembering(generation, followed, knows));
        let done = effects(&mut host, Host::restart);
        let case = format!("generation {generation}, followed {followed}, knows {knows}");
        assert_eq!(host.generation(), expected, "{case}");
        assert!(host.paxos().instances().is_empty(), "{case}");
        // The lab's `restart` reports completion, so the new generation is on disk by then.
        assert_eq!(
            done,
            [
                Effect::Save(Record::Generation { generation: expected, followed: false }),
                Effect::Notify(Event::Restarted { generation: expected })
            ],
            "{case}"
        );
        effects(&mut host, Host::restart);
        assert_eq!(host.generation(), expected + 1, "{case}, told again");
    }
}

/// A node that has followed and then promised an epoch of the log does not count as restarted.
#[test]
fn a_restart_forgets_no_promise_of_an_epoch_within_a_generation() {
    let options = Options { lab: true, strong: Some(strong::Options::default()), ..Options::default() };
    let mut host =
        Host::new(node(1), Members::new((1..=3).map(node)).unwrap(), options, remembering(4, true, false), 7);
    let prepare = Message::Log(crate::log::Message::Prepare { epoch: ballot(1, 2) });
    effects(&mut host, |host, out| host.on_message(of(2, 4), prepare, out));
    effects(&mut host, Host::restart);
    assert_eq!(host.generation(), 5);
}

/// The board starts empty, but the numbers of its changes continue, also on disk. A node that has only these numbers
/// from an earlier generation is empty, and counts as restarted.
#[test]
fn a_restart_is_a_change_of_the_eventual_board() {
    let options = Options { lab: true, registry: registry::Options::all(), ..Options::default() };
    let mut host = Host::new(node(1), Members::new((1..=3).map(node)).unwrap(), options, Durable::default(), 7);
    let mut disk = Durable::default();
    let mut step = |host: &mut Host, input: &dyn Fn(&mut Host, &mut Out)| {
        for effect in effects(host, input) {
            if let Effect::Save(record) | Effect::Note(record) = effect {
                disk.apply(&record);
            }
        }
        let memory = host.protocol::<Eventual>().unwrap().board().memory();
        assert_eq!(*memory, disk.registered.eventual);
        (host.generation(), memory.changes)
    };
    assert_eq!(step(&mut host, &|host, out| host.restart(out)), (2, 0), "there was nothing to forget");
    let post = |host: &mut Host, out: &mut Out| _ = host.protocol_mut::<Eventual>().unwrap().post("news", out).unwrap();
    assert_eq!(step(&mut host, &post), (2, 1));
    assert_eq!(step(&mut host, &|host, out| host.on_message(of(2, 3), Message::Elsewhere, out)), (3, 2));
    assert!(host.protocol::<Eventual>().unwrap().board().changes_since(1).is_none(), "who has seen the post is told");
    assert_eq!(step(&mut host, &|host, out| host.restart(out)), (3, 2));
    assert_eq!(step(&mut host, &post), (3, 3));
    assert_eq!(step(&mut host, &|host, out| host.restart(out)), (4, 4));
}

/// The node may be new or may have lost its disk; in either case it has not just joined.
#[test]
fn a_node_without_a_memory_says_why_it_takes_no_posts() {
    let options = Options { registry: registry::Options::all(), ..Options::default() };
    for (count, refusal) in [(3, eventual::Refusal::Blank), (1, eventual::Refusal::Alone)] {
        let members = Members::new((1..=count).map(node)).unwrap();
        let mut host = Host::new(node(1), members, options, Durable::empty(), 7);
        let refused = host.protocol_mut::<Eventual>().unwrap().post("news", &mut Out::default()).unwrap_err();
        assert_eq!(refused, refusal, "{count} members");
        assert!(!refused.to_string().contains("joined"), "{refused}");
    }
}

/// In whatever order the nodes are told, and whatever messages they get meanwhile, all end in one generation.
#[test]
fn telling_all_in_any_order_ends_in_one_generation() {
    for order in [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
        // `hears` selects, after each step, which other nodes get a message from the node just told.
        for hears in 0..64_u32 {
            let mut hosts: Vec<Host> = (1..=3).map(|id| host(id, remembering(2, false, true))).collect();
            for (turn, told) in order.into_iter().enumerate() {
                effects(&mut hosts[told as usize - 1], Host::restart);
                let sender = of(told, hosts[told as usize - 1].generation());
                for (bit, other) in (1..=3).filter(|&other| other != told).enumerate() {
                    if hears & (1 << (2 * turn + bit)) != 0 {
                        let host = &mut hosts[other as usize - 1];
                        effects(host, |host, out| host.on_message(sender.clone(), Message::Elsewhere, out));
                    }
                }
            }
            let generations: Vec<u64> = hosts.iter().map(Host::generation).collect();
            assert_eq!(generations, [3, 3, 3], "told {order:?}, heard {hears:06b}");
        }
    }
}

#[test]
fn clients_that_wait_are_told_of_a_restart_once() {
    let mut host = host(1, Durable::default());
    let request = RequestId(5);
    let (instance, value) = (Instance::default(), Value::new("A"));
    let ask = Ask::Propose(Proposal { instance, value, impatient: 0, ballot_ticks: None });
    effects(&mut host, |host, out| _ = host.ask(request, ask, 5, out));
    let answered = Effect::Notify(Event::Done { request, done: Done::Chosen(Outcome::Restarted) });
    let mut done = effects(&mut host, Host::restart);
    for _ in 0..20 {
        done.extend(effects(&mut host, Host::on_tick));
    }
    done.extend(effects(&mut host, Host::restart));
    assert_eq!(done.iter().filter(|effect| **effect == answered).count(), 1, "{done:?}");
    let answers = done.iter().filter(|effect| matches!(effect, Effect::Notify(Event::Done { .. }))).count();
    assert_eq!(answers, 1);
}

/// One forged message must not use up the generations: later restarts could not take a new one, and earlier messages
/// would have an effect after them.
#[test]
fn the_highest_generation_does_not_poison() {
    let mut host = host(1, remembering(3, false, true));
    effects(&mut host, |host, out| host.on_message(of(2, u64::MAX), Message::Elsewhere, out));
    assert_eq!(host.generation(), 3, "a leap is not believed");
    let before = host.generation();
    effects(&mut host, |host, out| host.on_message(of(2, before), prepare(5, 2), out));
    effects(&mut host, Host::restart);
    assert!(host.generation() > before, "a restart moves on");
}

/// A node in service is never restarted, whatever generation a message names.
#[test]
pub(crate) fn a_node_in_service_stays_in_its_generation() {
    let options = Options { lab: false, ..Options::default() };
    // Only a node without a memory is told to begin in the later one: with a memory it belongs to another cluster.
    for (durable, later) in [(remembering(1, false, true), None), (Durable::empty(), Some(2))] {
        let mut host = Host::new(node(1), Members::new((1..=3).map(node)).unwrap(), options, durable, 7);
        let done = effects(&mut host, |host, out| host.on_message(of(2, 2), prepare(5, 2), out));
        assert!(matches!(done[..], [Effect::Notify(Event::Ignored { .. })]), "{done:?}");
        assert_eq!((host.generation(), host.later_generation()), (1, later));
    }
}

/// A promise of the log is as binding as one of single-decree Paxos: if the node forgot it within the generation in
/// which others have received it, it could promise twice.
#[test]
fn who_followed_and_promised_an_epoch_moves_on() {
    let mut durable = remembering(4, true, false);
    durable.log.promised = Some(ballot(1, 2));
    let options = Options { lab: true, strong: Some(strong::Options::default()), ..Options::default() };
    let mut host = Host::new(node(1), Members::new((1..=3).map(node)).unwrap(), options, durable, 7);
    effects(&mut host, Host::restart);
    assert_eq!(host.generation(), 5);
}
