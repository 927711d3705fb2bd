//! Tests the proposer's rules for every order of messages, and in boundary cases.

use super::*;

/// The accepted ballot and value in a promise.
type Reported = Option<(&'static str, &'static str)>;

fn promised(of: &str, accepted: Reported) -> Message {
    let accepted = accepted.map(|(of, text)| (ballot(of), value(text)));
    Message::Promise { instance: Instance::default(), ballot: ballot(of), accepted }
}

/// The value of the Accepts among some effects.
fn accept_value(effects: &[Effect]) -> Option<String> {
    effects.iter().find_map(|effect| match effect {
        Effect::Send { message: crate::Message::Paxos(Message::Accept { value, .. }), .. } => Some(value.to_string()),
        _ => None,
    })
}

/// The proposer adopts the value of the highest accepted ballot. Neither the order of the three promises nor its own
/// acceptance may change this rule.
#[test]
pub(crate) fn proposer_adopts_highest_accepted_value_in_any_order() {
    let orders = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
    let tables: &[(&str, [Reported; 3], &str)] = &[
        ("-", [None, None, None], "mine"),
        ("-", [None, Some(("1.8001", "A")), None], "A"),
        ("-", [Some(("1.8001", "A")), Some(("3.8001", "C")), Some(("2.8002", "B"))], "C"),
        ("-", [Some(("2.8001", "A")), Some(("2.8003", "C")), Some(("2.8002", "B"))], "C"),
        ("4.8002", [Some(("1.8001", "A")), Some(("3.8001", "C")), None], "own"),
        ("1.8002", [Some(("1.8001", "A")), Some(("1.8003", "C")), None], "C"),
        ("0.8002", [None, None, None], "own"),
    ];
    for (own, reported, expected) in tables {
        for order in orders {
            let mut durable = Durable::default();
            let record = |ballot| Record::Accept { instance: Instance::default(), ballot, value: value("own") };
            if *own != "-" {
                durable.apply(&record(ballot(own)));
            }
            let base = durable.instances.get(&Instance::default()).and_then(|state| state.promised);
            let round = base.map_or(0, |ballot| ballot.round) + 5;
            // Ensures that all reported ballots are below the new one.
            durable
                .apply(&Record::Promise { instance: Instance::default(), ballot: Ballot { round, node: node(8004) } });
            let running = format!("{}.8000", round + 1);
            let mut paxos = node_in_cluster(7, durable);
            propose(&mut paxos, 1, "mine");
            let steps: Vec<Vec<Effect>> =
                order.iter().map(|&at| step(&mut paxos, 8001 + at as u32, promised(&running, reported[at]))).collect();
            let values: Vec<Option<String>> = steps.iter().map(|effects| accept_value(effects)).collect();
            assert_eq!(
                values,
                [None, None, Some((*expected).to_owned())],
                "own {own}, {reported:?} in order {order:?}"
            );
        }
    }
}

/// The proposer sends Accept exactly when a majority has promised. The test covers odd and even cluster sizes.
#[test]
pub(crate) fn accept_is_sent_on_a_majority_of_promises() {
    for (count, needed) in [(2, 1), (3, 1), (4, 2), (5, 2), (6, 3), (7, 3)] {
        let mut paxos = node_in_cluster(count, Durable::default());
        propose(&mut paxos, 1, "A");
        for others in 1..=needed {
            let done = step(&mut paxos, 8000 + others, promised("1.8000", None));
            assert_eq!(accept_value(&done).is_some(), others == needed, "{others} other promises of {count} nodes");
        }
        // The value is decided exactly when a majority has accepted it. The node's own acceptance counts only after its
        // Accepted message has arrived.
        for others in 1..=needed {
            let accepted = Message::Accepted { instance: Instance::default(), ballot: ballot("1.8000") };
            assert!(step(&mut paxos, 8000 + others, accepted).is_empty(), "{others} acceptances of {count} nodes");
        }
        let accepted = Message::Accepted { instance: Instance::default(), ballot: ballot("1.8000") };
        assert!(!step(&mut paxos, 8000, accepted).is_empty(), "of {count} nodes");
    }
}

/// A pause takes at least a tick; its bound doubles with each attempt, up to the node's limit.
#[test]
fn backoff_grows_within_its_bounds() {
    let mut longest = [0; 10];
    for seed in 0..200 {
        let mut paxos = first_with(3, Options::default(), Durable::default(), seed);
        effects(&mut paxos, |paxos, out| paxos.propose(RequestId(1), proposal("A"), 100_000, out));
        for longest in &mut longest {
            let running = paxos.running_ballot(&Instance::default()).unwrap();
            let promised = Ballot { round: running.round, node: node(8002) };
            let reject = Message::Reject { instance: Instance::default(), ballot: running, promised };
            step(&mut paxos, 8002, reject);
            assert_eq!(paxos.running_ballot(&Instance::default()), None, "it pauses");
            let mut ticks = 0;
            while paxos.running_ballot(&Instance::default()).is_none() {
                effects(&mut paxos, Paxos::on_tick);
                ticks += 1;
            }
            *longest = ticks.max(*longest);
        }
    }
    for (attempts, longest) in (1..).zip(longest) {
        let bound = (1_u64 << attempts).min(Options::default().max_pause_ticks);
        assert!((bound / 2 + 1..=bound).contains(&longest), "{longest} ticks after {attempts} attempts");
    }
}

/// A new ballot must exceed the proposer's own promise, and every ballot named in a rejection.
#[test]
pub(crate) fn new_ballot_exceeds_own_promise_and_all_rejections() {
    let mut paxos = node_in_cluster(5, Durable::default());
    let impatient = Proposal { impatient: 9, ..proposal("A") };
    effects(&mut paxos, |paxos, out| paxos.propose(RequestId(1), impatient, 500, out));
    for (promised, next) in [("1.8004", "2.8000"), ("9.8001", "10.8000"), ("10.8001", "11.8000")] {
        let running = paxos.running_ballot(&Instance::default()).unwrap();
        let reject = Message::Reject { instance: Instance::default(), ballot: running, promised: ballot(promised) };
        step(&mut paxos, 8001, reject);
        assert_eq!(paxos.running_ballot(&Instance::default()), Some(ballot(next)));
    }
    step(&mut paxos, 8003, Message::Prepare { instance: Instance::default(), ballot: ballot("20.8003") });
    let reject =
        Message::Reject { instance: Instance::default(), ballot: ballot("11.8000"), promised: ballot("11.8002") };
    step(&mut paxos, 8002, reject);
    assert_eq!(paxos.running_ballot(&Instance::default()), Some(ballot("21.8000")));
}

/// When the rounds are exhausted, no node can propose any more; nothing panics, and the client gets a response.
#[test]
fn exhausted_rounds_preempt_the_client() {
    let last = Ballot { round: u64::MAX, node: node(8001) };
    let mut paxos = node_in_cluster(3, disk([Record::Promise { instance: Instance::default(), ballot: last }]));
    assert!(effects(&mut paxos, |paxos, out| paxos.propose(RequestId(1), proposal("A"), 20, out)).is_empty());
    let all: Vec<Effect> = (0..20).flat_map(|_| effects(&mut paxos, Paxos::on_tick)).collect();
    let response = shown(&all).into_iter().find(|line| line.contains("answers")).unwrap();
    assert!(response.starts_with("8000 answers #1: pre-empted by 18446744073709551615.8001"), "{response}");
}
