//! The learner: paging, responses for open instances, and the counting of acceptances.

use std::assert_matches;

use super::*;
use crate::Message as HostMessage;
use crate::paxos::learner::{Answer, Ask, Known};

fn name_of(number: usize) -> Instance {
    format!("i{number}").parse().unwrap()
}

fn known(instance: Instance, of: &str, text: &str) -> Known {
    Known { instance, ballot: ballot(of), value: value(text) }
}

/// A node that has learned these instances, with values of `bytes` bytes each.
fn node_with_decisions(numbers: impl IntoIterator<Item = usize>, bytes: usize) -> Paxos {
    let decide =
        |n| Record::Decide { instance: name_of(n), ballot: ballot("1.8000"), value: value(&"x".repeat(bytes)) };
    node_in_cluster(3, disk(numbers.into_iter().map(decide)))
}

/// All messages to 8001 among some effects.
fn sent_to_peer(effects: Vec<Effect>) -> Vec<Message> {
    let to_peer = |effect| match effect {
        Effect::Send { to, message: HostMessage::Paxos(message) } if to == node(8001) => Some(message),
        _ => None,
    };
    effects.into_iter().filter_map(to_peer).collect()
}

/// Lets a node fetch all decisions of 8001; returns the sizes of the pages.
fn pages(peer: &mut Paxos, learner: &mut Paxos) -> Vec<usize> {
    let mut sizes = Vec::new();
    let mut requests = sent_to_peer(effects(learner, Paxos::on_tick));
    while let Some(ask) = requests.pop() {
        let effects = step(peer, 8000, ask);
        let [Effect::Send { message: HostMessage::Paxos(answer @ Message::Learned(page)), .. }] = &effects[..] else {
            panic!("{effects:?}")
        };
        sizes.push(page.decided.len());
        requests = sent_to_peer(step(learner, 8001, answer.clone()));
    }
    sizes
}

#[test]
fn decisions_are_paged_by_count_and_size() {
    for (count, bytes, expected) in [
        (0, 1, vec![0]),
        (1, 1, vec![1]),
        (256, 1, vec![256]),
        (257, 1, vec![256, 1]),
        (700, 1, vec![256, 256, 188]),
        // A page ends after a megabyte, but contains whole values; a single larger one fills a page.
        (5, 400_000, vec![3, 2]),
        (3, 3_000_000, vec![1, 1, 1]),
    ] {
        let (mut peer, mut learner) = (node_with_decisions(0..count, bytes), node_in_cluster(3, Durable::default()));
        assert_eq!(pages(&mut peer, &mut learner), expected, "{count} decisions of {bytes} bytes");
        assert_eq!(learner.decided_count(), count);
    }
}

#[test]
fn sequence_number_is_valid_only_in_one_peer_incarnation() {
    let mut peer = node_with_decisions(0..3, 1);
    let ask = |life, after| Message::Learn(Ask { life, after, ..Ask::default() });
    let page = |effects: Vec<Effect>| match sent_to_peer(effects).pop() {
        Some(Message::Learned(answer)) => answer,
        other => panic!("{other:?}"),
    };
    let first = page(step(&mut peer, 8001, ask(None, 0)));
    assert_eq!((first.decided.len(), first.upto, first.more), (3, 3, false));
    // A cursor from the peer's current incarnation continues the paging, and one from another incarnation restarts it.
    // No page goes beyond the end of the sequence.
    for (life, after, expected) in [
        (Some(first.life), 2, 1),
        (Some(first.life), 3, 0),
        (Some(first.life), 4, 0),
        (Some(first.life), u64::MAX, 0),
        (Some(first.life ^ 1), 2, 3),
        (None, 2, 3),
    ] {
        let answer = page(step(&mut peer, 8001, ask(life, after)));
        assert_eq!((answer.decided.len(), answer.upto), (expected, 3), "life {life:?}, after {after}");
    }
    let mut again = first_with(3, Options::default(), Durable::default(), 2);
    assert_ne!(page(step(&mut again, 8001, ask(None, 0))).life, first.life, "each start is a new incarnation");
}

/// In a cluster of five, node 8000 has accepted 'A' in ballot 2.8001. Delivers these acceptance reports from its peers,
/// and returns whether node 8000 then learns the value.
fn is_decided_by(reports: &[(u32, &str)]) -> bool {
    let record = Record::Accept { instance: Instance::default(), ballot: ballot("2.8001"), value: value("A") };
    let mut paxos = node_in_cluster(5, disk([record]));
    for (from, of) in reports {
        let accepted = vec![known(Instance::default(), of, "A")];
        step(&mut paxos, *from, Message::Learned(Answer { accepted, ..Answer::default() }));
    }
    paxos.cached_state(&Instance::default()).unwrap().decided.is_some()
}

#[test]
pub(crate) fn acceptances_count_once_per_node_and_within_one_ballot() {
    // This node and two peers form a majority of the five nodes.
    assert!(is_decided_by(&[(8001, "2.8001"), (8002, "2.8001")]));
    assert!(!is_decided_by(&[(8001, "2.8001")]));
    // Two reports from the same node count as one.
    assert!(!is_decided_by(&[(8001, "2.8001"), (8001, "2.8001")]));
    // Acceptances of different ballots form no majority, in any order.
    assert!(!is_decided_by(&[(8001, "1.8001"), (8002, "2.8001")]));
    assert!(!is_decided_by(&[(8001, "3.8001"), (8002, "2.8001")]));
    assert!(!is_decided_by(&[(8001, "3.8001"), (8002, "3.8001")]));
    // Three peers form a majority even without this node.
    assert!(is_decided_by(&[(8001, "3.8001"), (8002, "3.8001"), (8003, "3.8001")]));
    // Of two reports by the same node only the last counts.
    assert!(!is_decided_by(&[(8001, "2.8001"), (8001, "3.8001"), (8002, "2.8001")]));
    assert!(is_decided_by(&[(8001, "3.8001"), (8001, "2.8001"), (8002, "2.8001")]));
}

#[test]
pub(crate) fn learned_from_non_member_is_ignored() {
    let mut paxos = node_in_cluster(3, Durable::default());
    let decided = vec![known(Instance::default(), "1.8001", "X")];
    for from in [NodeId::GUEST, node(9000)] {
        let message = Message::Learned(Answer { decided: decided.clone(), ..Answer::default() });
        let done = effects(&mut paxos, |paxos, out| paxos.on_message(from, message, out));
        assert_matches!(done[..], [Effect::Notify(Event::Ignored { .. })]);
    }
    assert!(paxos.instances().is_empty());
}

#[test]
fn node_at_instance_limit_learns_only_existing_instances() {
    let durable = disk([Record::Promise { instance: name_of(1), ballot: ballot("1.8001") }]);
    let options = Options { max_instances: 1, ..Options::default() };
    let mut paxos = first_with(3, options, durable, 1);
    let decided = vec![known(name_of(0), "1.8001", "X"), known(name_of(1), "1.8001", "Y")];
    step(&mut paxos, 8001, Message::Learned(Answer { decided, ..Answer::default() }));
    assert_eq!(paxos.instances().keys().collect::<Vec<_>>(), [&name_of(1)]);
    assert_eq!(paxos.decided_count(), 1);
}

/// A poll lists an instance as open only some time after the acceptance, and stops listing it once it is decided.
#[test]
fn poll_names_open_instance_after_20_ticks() {
    let open_after = |ticks: u64| {
        let options = Options { learn_ticks: 1, ..Options::default() };
        let mut paxos = first_with(2, options, Durable::default(), 1);
        for _ in 0..5 {
            effects(&mut paxos, Paxos::on_tick);
        }
        let accept = Message::Accept { instance: Instance::default(), ballot: ballot("1.8001"), value: value("A") };
        step(&mut paxos, 8001, accept);
        let mut last = Vec::new();
        for _ in 0..ticks {
            last = sent_to_peer(effects(&mut paxos, Paxos::on_tick));
        }
        let Some(Message::Learn(ask)) = last.pop() else { panic!("no Learn") };
        ask.open
    };
    assert!(open_after(19).is_empty());
    assert_eq!(open_after(20), [Instance::default()]);
}

/// The response for an open instance contains the decision, or else the acceptance, or else nothing.
#[test]
fn poll_response_reports_state_of_open_instances() {
    let mut durable = Durable::default();
    let accept = |number| Record::Accept { instance: name_of(number), ballot: ballot("1.8001"), value: value("A") };
    durable.apply(&Record::Promise { instance: name_of(0), ballot: ballot("1.8001") });
    durable.apply(&accept(1));
    durable.apply(&accept(2));
    durable.apply(&Record::Decide { instance: name_of(2), ballot: ballot("2.8001"), value: value("A") });
    let mut paxos = node_in_cluster(3, durable);
    let read = Ask { digest: 1, open: (0..4).map(name_of).collect(), ..Ask::default() };
    let Some(Message::Learned(answer)) = sent_to_peer(step(&mut paxos, 8001, Message::Learn(read))).pop() else {
        panic!("no Learned")
    };
    assert_eq!(answer.accepted, [known(name_of(1), "1.8001", "A")]);
    assert!(answer.decided.iter().all(|decided| *decided == known(name_of(2), "2.8001", "A")));
    assert!(!answer.decided.is_empty());
}

/// Two nodes with the same number of decisions may know different ones.
#[test]
fn catch_up_detects_different_decisions_with_equal_count() {
    let mut peer = node_with_decisions(0..2, 1);
    let mut learner = node_with_decisions([1, 2], 1);
    assert_eq!(pages(&mut peer, &mut learner), [2]);
    assert_eq!(learner.decided_count(), 3);
    // If they know the same decisions, learned in any order, the page is empty.
    assert_eq!(pages(&mut peer, &mut node_with_decisions([1, 0], 1)), [0]);
}
