//! Tests batches: which peers get them, their size limits, and their encoding.

use super::production::{ProductionCluster, connected, proposal_in, receive, sent_to, turn};
use super::*;
use crate::values::MAX_VALUE_BYTES;
use crate::wire::Encoded;

/// The number of messages in each batch to 8001.
fn sizes(effects: &[Effect]) -> Vec<usize> {
    sent_to(8001, effects).map(|batch| batch.parts().len()).collect()
}

fn prepare(name: &str) -> Message {
    Message::Prepare { instance: name.parse().unwrap(), ballot: ballot("3.8001") }
}

#[test]
fn peer_without_batch_support_gets_unbatched_classic_ballots() {
    let mut cluster = ProductionCluster::start_three_nodes(1);
    cluster.nodes.insert(node(8001), {
        let rng = rand::SeedableRng::seed_from_u64(1);
        Paxos::new(node(8001), members(3), Options::default(), Durable::default(), rng)
    });
    cluster.run(1);
    cluster.output.clear();
    cluster.step(node(8000), |paxos, out| {
        paxos.propose(RequestId(1), proposal_in("a", "A"), 500, out);
        paxos.propose(RequestId(2), proposal_in("b", "B"), 500, out);
    });
    cluster.deliver_due();
    assert_eq!(
        cluster.lines("→ 8001"),
        [
            "8000 → 8001 [a] Prepare 1.8000",
            "8000 → 8001 [b] Prepare 1.8000",
            "8000 → 8001 [a] Accept 1.8000 'A'",
            "8000 → 8001 [b] Accept 1.8000 'B'",
            "8000 → 8001 [a] Commit 1.8000 'A'",
            "8000 → 8001 [b] Commit 1.8000 'B'",
        ]
    );
}

#[test]
fn a_batch_gets_one_response_after_all_its_saves() {
    let commit = Message::Commit { instance: "c".parse().unwrap(), ballot: ballot("0.0"), value: value("C") };
    let batch = Message::Batch(Batch(vec![prepare("a"), commit, prepare("b")]));
    let mut paxos = connected(Durable::default());
    assert_eq!(shown(&receive(&mut paxos, 9000, batch.clone())), ["8000 ignores 9000: Batch from a non-member"]);
    assert_eq!(
        shown(&receive(&mut paxos, 8001, batch)),
        [
            "saves [a] promise 3.8001",
            "notes [c] archived 'C' in 0.0",
            "8000 learns [c] 'C' in 0.0",
            "saves [b] promise 3.8001",
            "→ 8001 Batch([a] Promise 3.8001; [b] Promise 3.8001)",
        ]
    );
}

#[test]
fn a_batch_ends_at_1024_messages_or_512_kib() {
    let table: [(u64, usize, &[usize]); 5] = [
        (1024, 1, &[1024]),
        (1025, 1, &[1024, 1]),
        (3, 256 << 10, &[2, 1]),
        (3, (256 << 10) - 1, &[3]),
        (2, MAX_VALUE_BYTES - 1, &[1, 1]),
    ];
    for (count, bytes, expected) in table {
        let (mut paxos, text) = (connected(Durable::default()), "x".repeat(bytes));
        let offers = turn(&mut paxos, |paxos, out| {
            (0..count).for_each(|n| paxos.propose(RequestId(n), proposal_in(&n.to_string(), &text), 500, out));
        });
        assert_eq!(sizes(&offers), expected, "{count} Offers of {bytes} bytes");

        // The byte limit also applies to responses: small Prepares can get Promises that carry large values.
        let own = sent_to(8000, &offers).cloned();
        own.for_each(|batch| _ = receive(&mut paxos, 8000, batch));
        let prepares = Batch((0..count).map(|n| prepare(&n.to_string())).collect());
        let promises = receive(&mut paxos, 8001, Message::Batch(prepares));
        assert_eq!(sizes(&promises), expected, "{count} Promises of {bytes} bytes");
    }
}

#[test]
fn batch_encoding_round_trips_and_rejects_truncated_input() {
    let (instance, value) = (Instance::default, || value("<int>5</int>"));
    let (fast, ballot, higher) = (ballot("0.0"), ballot("2.8000"), ballot("18446744073709551615.2147483647"));
    let batch = Batch(vec![
        Message::Prepare { instance: instance(), ballot },
        Message::Promise { instance: instance(), ballot, accepted: None },
        Message::Promise { instance: instance(), ballot, accepted: Some((fast, value())) },
        Message::Accept { instance: instance(), ballot, value: value() },
        Message::Accepted { instance: instance(), ballot },
        Message::Reject { instance: instance(), ballot, promised: higher },
        Message::Commit { instance: instance(), ballot, value: value() },
        Message::Offer { instance: instance(), ballot: fast, value: value(), tag: u64::MAX },
        Message::Vote { instance: instance(), tag: 0, accepted: true },
    ]);
    let bytes = batch.to_bytes();
    assert_eq!(Batch::from_bytes(&bytes), Some(batch));
    assert!((0..bytes.len()).all(|end| Batch::from_bytes(&bytes[..end]).is_none()));
}

#[test]
fn malformed_batches_do_not_decode() {
    // One message: the instance 'a', then Prepare in round 3 of node 1.
    assert!(Batch::from_bytes(b"\x01\x01a\x00\x03\x01").is_some());
    let accept = |text: &str| {
        let accept = Message::Accept { instance: Instance::default(), ballot: ballot("1.1"), value: value(text) };
        Batch(vec![accept]).to_bytes()
    };
    let of_size = |bytes: usize| accept(&format!("<string>{}</string>", "x".repeat(bytes - "<string></string>".len())));
    let prepares = |count| Batch(vec![prepare("a"); count]).to_bytes();
    assert!(Batch::from_bytes(&of_size(MAX_VALUE_BYTES)).is_some());
    assert!(Batch::from_bytes(&prepares(1024)).is_some());
    let table: [(&str, &[u8]); 10] = [
        ("a trailing byte", b"\x01\x01a\x00\x03\x01\x00"),
        ("an empty name", b"\x01\x00\x00\x03\x01"),
        ("a control character", b"\x01\x01\n\x00\x03\x01"),
        ("invalid UTF-8", b"\x01\x01\xff\x00\x03\x01"),
        ("an unknown message", b"\x01\x01a\x08\x03\x01"),
        ("a node ID out of range", b"\x01\x01a\x00\x03\xff\xff\xff\xff\x0f"),
        ("a huge count", b"\xff\xff\xff\xff\xff\xff\xff\xff\x7f"),
        ("invalid XML-RPC", &accept("<int>five</int>")),
        ("a value above the limit", &of_size(MAX_VALUE_BYTES + 1)),
        ("too many messages", &prepares(1025)),
    ];
    for (case, bytes) in table {
        assert!(Batch::from_bytes(bytes).is_none(), "{case}");
    }
}
