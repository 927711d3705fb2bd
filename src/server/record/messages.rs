//! Messages between nodes, byte for byte: as requests, as responses, and batched.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use synod_protocol::Message;
use synod_protocol::paxos::Message as Paxos;
use synod_testkit::golden;

use super::samples;
use crate::rpc::exchange::{self, Handling, name};

fn calls() -> Vec<Message> {
    [samples::paxos(), samples::others()].concat()
}

/// Pairs of a request and its response.
fn responses() -> Vec<(Message, Message)> {
    let others = samples::others();
    // These responses do not depend on their request, so any request will do. One sample per method is enough, because
    // a message is encoded in the same way as a response and as a request.
    let request = others[0].clone();
    let mut known = BTreeSet::new();
    let others = others.into_iter().filter(|message| known.insert(name(message)));
    samples::paxos_responses().into_iter().chain(others.map(|response| (request.clone(), response))).collect()
}

#[test]
fn peer_requests_match_golden_file() {
    let mut text = String::new();
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    for message in calls() {
        let count = counts.entry(name(&message)).or_default();
        *count += 1;
        writeln!(text, "== {} {count}\n{}", name(&message), exchange::encode_request(&[message])).unwrap();
    }
    writeln!(text, "== three at once\n{}", exchange::encode_request(&calls()[..3])).unwrap();
    golden("messages.xml", &text);
}

#[test]
fn peer_requests_round_trip() {
    let sender = "8000 to 8001, generation 3, clock 17 8000:12,8001:4, identity 0.3.4711.120 8002:8589934599";
    for message in calls() {
        let body = exchange::encode_request(std::slice::from_ref(&message));
        assert_eq!(exchange::decode_request(&body), Ok((message, sender.to_owned())), "{body}");
    }
}

#[test]
fn peer_responses_match_golden_file() {
    let mut text = String::new();
    for (request, response) in responses() {
        let what = format!("{} to {}", name(&response), name(&request));
        writeln!(text, "== {what}\n{}", exchange::encode_response(vec![(request, Handling::Responds(response))]))
            .unwrap();
    }
    let prepare = samples::paxos().swap_remove(0);
    let others = [
        ("nothing to say", Handling::Silent),
        ("ignored, in a later generation", Handling::Ignores),
        ("late", Handling::Late),
        ("lost", Handling::Lost),
    ];
    for (what, outcome) in others {
        writeln!(text, "== {what}\n{}", exchange::encode_response(vec![(prepare.clone(), outcome)])).unwrap();
    }
    writeln!(text, "== three at once\n{}", exchange::encode_response(batch_of_three())).unwrap();
    golden("answers.xml", &text);
}

fn batch_of_three() -> Vec<(Message, Handling)> {
    responses().into_iter().take(3).map(|(request, response)| (request, Handling::Responds(response))).collect()
}

#[test]
fn peer_responses_round_trip() {
    for (request, response) in responses() {
        let body = exchange::encode_response(vec![(request.clone(), Handling::Responds(response.clone()))]);
        // The response to a Commit changes nothing, so the protocol does not receive it.
        let is_delivered = !matches!(request, Message::Paxos(Paxos::Commit { .. }));
        let expected: Vec<Message> = is_delivered.then_some(response).into_iter().collect();
        assert_eq!(exchange::decode_response(&[request], &body), expected, "{body}");
    }
    let (request, expected): (Vec<Message>, Vec<Message>) = responses().into_iter().take(3).unzip();
    assert_eq!(exchange::decode_response(&request, &exchange::encode_response(batch_of_three())), expected);
    // A node in a later generation ignores the request, and responds only with its generation.
    let body = exchange::encode_response(vec![(request[0].clone(), Handling::Ignores)]);
    assert_eq!(exchange::decode_response(&request[..1], &body), [Message::Elsewhere]);
}
