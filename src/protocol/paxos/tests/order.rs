//! Tests the order of effects, on which safety depends; and that the same inputs give the same effects.

use super::*;

fn deliver(paxos: &mut Paxos, from: u32, message: Message) -> Vec<String> {
    shown(&step(paxos, from, message))
}

fn propose(paxos: &mut Paxos, request: u64, text: &str) -> Vec<String> {
    shown(&super::propose(paxos, request, text))
}

fn promise(of: &str) -> Message {
    Message::Promise { instance: Instance::default(), ballot: ballot(of), accepted: None }
}

fn accept(of: &str, text: &str) -> Message {
    Message::Accept { instance: Instance::default(), ballot: ballot(of), value: value(text) }
}

fn accepted(of: &str) -> Message {
    Message::Accepted { instance: Instance::default(), ballot: ballot(of) }
}

#[test]
fn ballot_emits_effects_in_safe_order() {
    let mut paxos = node_in_cluster(3, Durable::default());
    // The node's own promise is on disk before any message about the ballot leaves, so the ballot is never reused.
    assert_eq!(
        propose(&mut paxos, 1, "A"),
        ["saves promise 1.8000", "8000 runs 1.8000", "→ 8001 Prepare 1.8000", "→ 8002 Prepare 1.8000"]
    );
    // The Accepts to the peers come first, with no save before them, so that all acceptors write to disk in parallel.
    assert_eq!(
        deliver(&mut paxos, 8001, promise("1.8000")),
        ["→ 8001 Accept 1.8000 'A'", "→ 8002 Accept 1.8000 'A'", "→ 8000 Accept 1.8000 'A'"]
    );
    // Like any other acceptor, the node's own acceptor responds only after it has saved the acceptance.
    assert_eq!(
        deliver(&mut paxos, 8000, accept("1.8000", "A")),
        ["saves acceptance 1.8000 'A'", "→ 8000 Accepted 1.8000"]
    );
    assert!(deliver(&mut paxos, 8000, accepted("1.8000")).is_empty());
    // The Commits are sent before the decision is saved, because the acceptors' saved records already imply it. The
    // client's response waits for the save.
    assert_eq!(
        deliver(&mut paxos, 8002, accepted("1.8000")),
        [
            "→ 8001 Commit 1.8000 'A'",
            "→ 8002 Commit 1.8000 'A'",
            "saves decision 'A' in 1.8000",
            "8000 learns 'A' in 1.8000",
            "8000 answers #1: chosen 'A' in 1.8000 (yours, 1 attempt)"
        ]
    );
    // Late responses change nothing.
    assert!(deliver(&mut paxos, 8001, accepted("1.8000")).is_empty());
    assert!(deliver(&mut paxos, 8002, promise("1.8000")).is_empty());
}

#[test]
fn decision_is_synced_only_if_a_client_waits() {
    let commit = Message::Commit { instance: Instance::default(), ballot: ballot("1.8001"), value: value("B") };
    let mut paxos = node_in_cluster(3, Durable::default());
    assert_eq!(
        deliver(&mut paxos, 8001, commit.clone()),
        ["notes decision 'B' in 1.8001", "8000 learns 'B' in 1.8001", "→ 8001 Committed 1.8001"]
    );
    let mut paxos = node_in_cluster(3, Durable::default());
    propose(&mut paxos, 1, "A");
    assert_eq!(
        deliver(&mut paxos, 8001, commit),
        [
            "saves decision 'B' in 1.8001",
            "8000 learns 'B' in 1.8001",
            "8000 answers #1: chosen 'B' in 1.8001 (another's, 1 attempt)",
            "→ 8001 Committed 1.8001"
        ]
    );
}

#[test]
fn single_node_cluster_chooses_a_value() {
    let mut paxos = node_in_cluster(1, Durable::default());
    assert_eq!(propose(&mut paxos, 1, "A"), ["saves promise 1.8000", "8000 runs 1.8000", "→ 8000 Accept 1.8000 'A'"]);
    deliver(&mut paxos, 8000, accept("1.8000", "A"));
    assert_eq!(
        deliver(&mut paxos, 8000, accepted("1.8000")),
        [
            "saves decision 'A' in 1.8000",
            "8000 learns 'A' in 1.8000",
            "8000 answers #1: chosen 'A' in 1.8000 (yours, 1 attempt)"
        ]
    );
}

/// The effects of many ballots without a response, until the client's deadline.
fn isolated_run(seed: u64) -> Vec<Effect> {
    let mut paxos = first_with(5, Options::default(), Durable::default(), seed);
    let mut all = super::propose(&mut paxos, 1, "A");
    for tick in 0..500_u64 {
        all.extend(effects(&mut paxos, Paxos::on_tick));
        // Adds a marker event, so that the comparison also covers the tick at which each effect occurs.
        all.push(Effect::Notify(Event::Restarted { generation: tick }));
    }
    all
}

#[test]
fn the_same_seed_gives_the_same_effects() {
    assert_eq!(isolated_run(7), isolated_run(7));
    assert_ne!(isolated_run(7), isolated_run(8), "the pauses are random");
}
