//! The acceptor's rules as a table: its state, the message, and the effects.

use super::*;
use crate::durable::InstanceState;

/// Delivers a message from node 8001 to node 8000, which has the given promise and acceptance, and checks the effects.
/// `-` means no promise or no acceptance; an acceptance is written as `BALLOT VALUE`.
fn check(promised: &str, accepted: &str, request: &str, expected: &[&str]) {
    let with_value = |text: &str| text.split_once(' ').map(|(b, v)| (ballot(b), value(v)));
    let state = InstanceState {
        promised: (promised != "-").then(|| ballot(promised)),
        accepted: with_value(accepted),
        is_inherited: false,
        decided: None,
    };
    let mut durable = Durable::default();
    if state != InstanceState::default() {
        durable.instances.insert(Instance::default(), state);
    }
    let mut paxos = node_in_cluster(3, durable.clone());
    let instance = Instance::default();
    let (kind, rest) = request.split_once(' ').unwrap();
    let message = match kind {
        "prepare" => Message::Prepare { instance, ballot: ballot(rest) },
        _ => with_value(rest).map(|(ballot, value)| Message::Accept { instance, ballot, value }).unwrap(),
    };
    let done = step(&mut paxos, 8001, message);
    assert_eq!(shown(&done), expected, "promised {promised}, accepted {accepted}, request {request}");
    // The new state must equal the old one plus the saved records.
    for effect in &done {
        if let Effect::Save(record) = effect {
            durable.apply(record);
        }
    }
    let held = paxos.cached_state(&Instance::default()).cloned().unwrap_or_default();
    assert_eq!(held, durable.instances.remove(&Instance::default()).unwrap_or_default(), "{request}");
}

const LEAP: &str = "8000 ignores 8001: the ballot is too far above this acceptor's promise";
const OTHER: &str = "8000 ignores 8001: a different value was already accepted in this ballot";

#[test]
pub(crate) fn prepare_is_promised_unless_ballot_is_lower() {
    let fresh: &[&str] = &["saves promise 2.8001", "→ 8001 Promise 2.8001"];
    // The acceptor promises a ballot above its current promise. Ballots compare by round, and then by owner.
    check("-", "-", "prepare 2.8001", fresh);
    check("1.8001", "-", "prepare 2.8001", fresh);
    check("1.8002", "-", "prepare 2.8001", fresh);
    check("2.8000", "-", "prepare 2.8001", fresh);
    check("2.0", "-", "prepare 2.8001", fresh);
    check("-", "-", "prepare 0.8001", &["saves promise 0.8001", "→ 8001 Promise 0.8001"]);
    // A duplicate Prepare gets a response, but the promise is not saved again.
    check("2.8001", "-", "prepare 2.8001", &["→ 8001 Promise 2.8001"]);
    // A lower ballot is rejected, and the response names the promised one.
    check("2.8002", "-", "prepare 2.8001", &["→ 8001 Reject 2.8001, promised 2.8002"]);
    check("3.8000", "-", "prepare 2.8001", &["→ 8001 Reject 2.8001, promised 3.8000"]);
    check("3.8001", "-", "prepare 2.8001", &["→ 8001 Reject 2.8001, promised 3.8001"]);
    // Only its owner may use a ballot.
    check("-", "-", "prepare 2.8002", &["8000 ignores 8001: the sender does not own the ballot"]);
    check("-", "-", "accept 2.8002 A", &["8000 ignores 8001: the sender does not own the ballot"]);
    // A promise contains the accepted value; a rejection does not.
    let reports: &[&str] = &["saves promise 2.8001", "→ 8001 Promise 2.8001, accepted 1.8002 'A'"];
    check("1.8002", "1.8002 A", "prepare 2.8001", reports);
    check("2.8000", "1.8002 A", "prepare 2.8001", reports);
    check("2.8001", "1.8002 A", "prepare 2.8001", &reports[1..]);
    check("2.8002", "1.8002 A", "prepare 2.8001", &["→ 8001 Reject 2.8001, promised 2.8002"]);
}

#[test]
pub(crate) fn accept_succeeds_unless_ballot_is_lower() {
    let fresh: &[&str] = &["saves acceptance 2.8001 'A'", "→ 8001 Accepted 2.8001"];
    // The promised ballot and any higher one are accepted, even without a Prepare.
    check("2.8001", "-", "accept 2.8001 A", fresh);
    check("-", "-", "accept 2.8001 A", fresh);
    check("1.8002", "-", "accept 2.8001 A", fresh);
    check("2.8000", "-", "accept 2.8001 A", fresh);
    // A higher ballot replaces the accepted value, even with a different one.
    check("2.8001", "1.8002 A", "accept 2.8001 A", fresh);
    check("2.8001", "1.8002 B", "accept 2.8001 A", fresh);
    check("1.8002", "1.8002 B", "accept 2.8001 A", fresh);
    // A ballot below the promise is rejected, even if it was accepted before.
    check("2.8002", "-", "accept 2.8001 A", &["→ 8001 Reject 2.8001, promised 2.8002"]);
    check("3.8000", "-", "accept 2.8001 A", &["→ 8001 Reject 2.8001, promised 3.8000"]);
    check("2.8002", "2.8001 A", "accept 2.8001 A", &["→ 8001 Reject 2.8001, promised 2.8002"]);
    // A duplicate Accept gets a response, but the acceptance is not saved again.
    check("2.8001", "2.8001 A", "accept 2.8001 A", &["→ 8001 Accepted 2.8001"]);
    // A second value in the same ballot is ignored.
    check("2.8001", "2.8001 B", "accept 2.8001 A", &[OTHER]);
}

#[test]
pub(crate) fn ballot_far_above_the_promise_is_ignored() {
    check("-", "-", "prepare 1048576.8001", &["saves promise 1048576.8001", "→ 8001 Promise 1048576.8001"]);
    check("-", "-", "prepare 1048577.8001", &[LEAP]);
    check("-", "-", "accept 1048577.8001 A", &[LEAP]);
    check("7.8002", "-", "prepare 1048583.8001", &["saves promise 1048583.8001", "→ 8001 Promise 1048583.8001"]);
    check("7.8002", "-", "prepare 1048584.8001", &[LEAP]);
    check("7.8002", "-", "accept 18446744073709551615.8001 A", &[LEAP]);
    // At the highest round nothing overflows, and the order still holds.
    let end = "18446744073709551615.8001";
    check(end, "-", &format!("prepare {end}"), &[&format!("→ 8001 Promise {end}")]);
    let above = "18446744073709551615.8002";
    check(above, "-", &format!("prepare {end}"), &[&format!("→ 8001 Reject {end}, promised {above}")]);
}

#[test]
fn ignored_request_creates_no_instance() {
    let mut paxos = node_in_cluster(3, Durable::default());
    for round in [MAX_ROUND_LEAP + 1, u64::MAX] {
        let (instance, ballot) = (Instance::default(), Ballot { round, node: node(8001) });
        let message = Message::Prepare { instance, ballot };
        assert_eq!(step(&mut paxos, 8001, message).len(), 1);
    }
    assert!(paxos.instances().is_empty());
}
