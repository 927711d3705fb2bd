//! Tests with random histories. Histories of a real sequential execution must be valid. On tiny arbitrary histories,
//! the checker must agree with an exhaustive search.

use proptest::collection::vec;
use proptest::prelude::*;

use super::super::models::{Board, Call, Decision, Key, Keys, Lock, Model, Queue, Register, TextFile};
use super::super::objects::with_expiries;
use super::super::search::{Budget, SearchResult, search};
use super::*;

/// One operation of a generated execution: what it does, how long before and after its effect it began and ended, and
/// whether its client got an answer.
#[derive(Debug, Clone)]
struct Planned {
    op: Op,
    before: usize,
    after: usize,
    returns: bool,
}

fn value() -> impl Strategy<Value = String> {
    prop_oneof!["1", "2", "3"].prop_map(|value: String| value)
}

fn key_op() -> impl Strategy<Value = Op> {
    let key = || "a".to_owned();
    prop_oneof![
        3 => value().prop_map(move |value| Op::Put { key: key(), value }),
        3 => Just(Op::Get { key: key() }),
        1 => Just(Op::Remove { key: key() }),
        2 => (0..4_u64, value()).prop_map(move |(version, value)| Op::Cas { key: key(), version, value }),
    ]
}

fn planned_op(op: impl Strategy<Value = Op>) -> impl Strategy<Value = Planned> {
    let inputs = (op, 0..12_usize, 0..12_usize, prop::bool::weighted(0.75));
    inputs.prop_map(|(op, before, after, returns)| Planned { op, before, after, returns })
}

/// A minimal implementation of a key, to compare with the model.
#[derive(Debug, Default)]
struct Plain {
    value: Option<String>,
    version: u64,
}

impl Plain {
    fn run(&mut self, op: &Op) -> Answer {
        let current = if self.value.is_some() { self.version } else { 0 };
        match op {
            Op::Get { .. } => match &self.value {
                Some(value) => Answer::Found { value: value.clone(), version: Some(self.version) },
                None => Answer::Absent,
            },
            Op::Remove { .. } => match self.value.take() {
                Some(_) => Answer::Done,
                None => Answer::Absent,
            },
            Op::Cas { version, .. } if *version != current => Answer::Conflict { version: current },
            Op::Put { value, .. } | Op::Cas { value, .. } => {
                self.version += 1;
                self.value = Some(value.clone());
                Answer::Written { version: self.version }
            }
            other => panic!("not for a key: {other}"),
        }
    }
}

/// Runs the planned operations in order and builds their history. They overlap, but each takes effect between its
/// events, so the history is valid by construction.
fn execute(plan: &[Planned]) -> Vec<Operation> {
    let mut plain = Plain::default();
    let mut events = Vec::new();
    let mut answers = Vec::new();
    for (at, planned) in plan.iter().enumerate() {
        let effect = 20 + 4 * at;
        events.push((effect - planned.before, at, false));
        answers.push(plain.run(&planned.op));
        if planned.returns {
            events.push((effect + planned.after, at, true));
        }
    }
    // At equal times, sort invocations before completions. That only makes operations overlap more, so the history
    // stays valid.
    events.sort_by_key(|&(time, at, is_end)| (time, is_end, at));
    let position = |wanted: (usize, bool)| events.iter().position(|&(_, at, is_end)| (at, is_end) == wanted);
    let mut operations: Vec<Operation> = plan
        .iter()
        .zip(answers)
        .enumerate()
        .map(|(at, (planned, answer))| {
            let end = position((at, true)).map(|end| (end, answer));
            operation(at as u64, planned.op.clone(), position((at, false)).unwrap(), end)
        })
        .collect();
    operations.sort_by_key(|operation| operation.invoked);
    operations
}

/// Tries every order of every subset of the optional operations.
pub(super) fn exhaustive<M: Model>(model: &M, operations: &[Operation]) -> bool {
    fn extend<M: Model>(model: &M, left: &[&Operation], state: &M::State) -> bool {
        if left.iter().all(|operation| operation.returned.is_none()) {
            return true;
        }
        left.iter().enumerate().any(|(at, next)| {
            let must_precede = |other: &&Operation| {
                other.returned.as_ref().is_some_and(|(end, _)| end.position < next.invoked.position)
            };
            if left.iter().any(must_precede) {
                return false;
            }
            let mut rest = left.to_vec();
            rest.remove(at);
            model.step(state, &Call::of(next)).is_some_and(|state| extend(model, &rest, &state))
        })
    }
    extend(model, &operations.iter().collect::<Vec<_>>(), &model.initial())
}

fn has_order<M: Model>(model: &M, operations: &[Operation]) -> bool {
    let calls: Vec<Call<'_>> = operations.iter().map(Call::of).collect();
    match search(model, &calls, &mut Budget::new(1_000_000)) {
        SearchResult::Order => true,
        SearchResult::None => false,
        SearchResult::GaveUp => panic!("the budget is far too large for that"),
    }
}

/// Asserts that both checkers agree, and that the counterexample of an invalid history is invalid by itself.
fn assert_checkers_agree<M: Model>(model: &M, operations: &[Operation]) -> bool {
    let is_valid = has_order(model, &with_expiries(operations));
    assert_eq!(is_valid, exhaustive(model, &with_expiries(operations)));
    let report = check(&history(operations.to_vec()), Options::default()).unwrap();
    assert_eq!(report.is_valid(), is_valid);
    for witness in report.witnesses() {
        assert!(!exhaustive(model, &with_expiries(&witness.operations)), "{witness}");
        assert!(witness.operations.contains(&witness.culprit), "{witness}");
    }
    is_valid
}

/// Tiny histories with random results, most of them invalid.
fn tiny_history(op: impl Strategy<Value = (Op, Answer)>) -> impl Strategy<Value = Vec<Operation>> {
    let event = (op, 0..10_usize, 1..8_usize, prop::bool::weighted(0.7));
    vec(event, 1..7).prop_map(|events| {
        let mut operations: Vec<Operation> = events
            .into_iter()
            .enumerate()
            .map(|(at, ((op, answer), began, length, returns))| {
                // Every event has its own position; the order does not depend on the operation's index.
                let position_of = |time: usize| time * 8 + (at * 5 + time) % 7;
                operation(at as u64, op, position_of(began), returns.then(|| (position_of(began + length), answer)))
            })
            .collect();
        operations.sort_by_key(|operation| operation.invoked);
        operations
    })
}

fn key_pair() -> impl Strategy<Value = (Op, Answer)> {
    (key_op(), value(), prop::option::of(1..4_u64), 0..4_u8).prop_map(|(op, value, version, which)| {
        let number = version.unwrap_or(0);
        let answer = match (&op, which) {
            (Op::Get { .. } | Op::Remove { .. } | Op::Cas { .. }, 0) => Answer::Absent,
            (Op::Get { .. }, _) => Answer::Found { value, version },
            (Op::Cas { .. }, 1) => Answer::Conflict { version: number },
            (_, 2) => Answer::Written { version: number },
            _ => Answer::Done,
        };
        (op, answer)
    })
}

fn register_pair() -> impl Strategy<Value = (Op, Answer)> {
    let key = || "r".to_owned();
    prop_oneof![
        value().prop_map(move |value| (Op::WriteRegister { key: key(), value }, Answer::Done)),
        value().prop_map(move |value| (Op::ReadRegister { key: key() }, found(&value))),
        Just((Op::ReadRegister { key: key() }, Answer::Absent)),
    ]
}

fn decision_pair() -> impl Strategy<Value = (Op, Answer)> {
    let instance = || "default".to_owned();
    prop_oneof![
        (value(), value()).prop_map(move |(value, chosen)| {
            (Op::Propose { instance: instance(), value }, Answer::Chosen { value: chosen })
        }),
        value().prop_map(move |value| (Op::Decided { instance: instance() }, Answer::Chosen { value })),
        Just((Op::Decided { instance: instance() }, Answer::Undecided)),
    ]
}

fn file_pair() -> impl Strategy<Value = (Op, Answer)> {
    let name = || "f".to_owned();
    let changing = prop_oneof![
        2 => Just(Op::Create { name: name() }),
        3 => "[xy]".prop_map(move |text| Op::Append { name: name(), text }),
        1 => Just(Op::DeleteFile { name: name() }),
    ];
    prop_oneof![
        3 => changing.prop_map(|op| (op, Answer::Done)),
        2 => "[xy]{0,2}".prop_map(move |text| (Op::ReadFile { name: name() }, Answer::Content { text })),
        1 => Just((Op::Create { name: name() }, Answer::Exists)),
        1 => Just((Op::Append { name: name(), text: "x".to_owned() }, Answer::Absent)),
    ]
}

fn board_pair() -> impl Strategy<Value = (Op, Answer)> {
    let post = || ("[xy]", "[12]").prop_map(|(text, id): (String, String)| Post { id, text });
    prop_oneof![
        4 => post().prop_map(|Post { id, text }| (Op::Post { text }, Answer::Posted { id })),
        1 => post().prop_map(|Post { id, text }| (Op::Modify { id, text }, Answer::Done)),
        1 => "[12]".prop_map(|id: String| (Op::DeletePost { id }, Answer::Done)),
        1 => "[12]".prop_map(|id: String| (Op::DeletePost { id }, Answer::Absent)),
        3 => vec(post(), 0..3).prop_map(|posts| (Op::List, Answer::Listed { posts })),
    ]
}

fn lock_pair() -> impl Strategy<Value = (Op, Answer)> {
    let name = || "l".to_owned();
    // Positions are milliseconds, and a tick has ten: a time to live of 30 ms expires within such a history.
    (prop_oneof!["a", "b"], 1..4_u64, prop_oneof![Just(30_u64), Just(900)], 0..7_u8, 0..4_u8).prop_map(
        move |(owner, token, ttl_ms, which, share): (String, _, _, _, _)| {
            let holders = (share == 1).then_some(2);
            let acquire = |owner| Op::Acquire { name: name(), owner, ttl_ms, shared: share == 0, holders };
            match which {
                0 => (acquire(owner), Answer::Busy),
                1..4 => (acquire(owner), Answer::Granted { token }),
                4 => (Op::Renew { name: name(), owner, token, ttl_ms }, Answer::Done),
                5 => (Op::Release { name: name(), owner, token }, Answer::NotHeld),
                _ => (Op::Release { name: name(), owner, token }, Answer::Done),
            }
        },
    )
}

fn queue_pair() -> impl Strategy<Value = (Op, Answer)> {
    let name = || "q".to_owned();
    let item = || ("[xy]", "[12]").prop_map(|(text, id): (String, String)| Post { id, text });
    (item(), 1..4_u64, prop_oneof![Just(30_u64), Just(900)], 0..8_u8).prop_map(move |(item, token, ttl_ms, which)| {
        match which {
            0..3 => (Op::Enqueue { name: name(), value: item.text }, Answer::Posted { id: item.id }),
            3..6 => (Op::Take { name: name(), ttl_ms }, Answer::Taken { item, token }),
            6 => (Op::Take { name: name(), ttl_ms }, Answer::Busy),
            _ => (Op::Acknowledge { name: name(), token }, if ttl_ms == 30 { Answer::NotHeld } else { Answer::Done }),
        }
    })
}

fn session_pair() -> impl Strategy<Value = (Op, Answer)> {
    let key = || "a".to_owned();
    // The session ID is fixed, so that all operations concern one object.
    (value(), prop_oneof![Just(30_u64), Just(900)], 0..12_u8).prop_map(move |(value, ttl_ms, which)| {
        let session = "7".to_owned();
        match which {
            0..3 => (Op::OpenSession { ttl_ms, session: Some(session.clone()) }, Answer::Posted { id: session }),
            3 => (Op::RenewSession { session }, Answer::Done),
            4 => (Op::RenewSession { session }, Answer::NotHeld),
            5 => (Op::CloseSession { session }, Answer::Done),
            6..8 => (Op::PutFor { session, key: key(), value }, Answer::Done),
            8 => (Op::Put { key: key(), value }, Answer::Done),
            9 => (Op::Get { key: key() }, found(&value)),
            _ => (Op::Get { key: key() }, Answer::Absent),
        }
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 600, ..ProptestConfig::default() })]

    #[test]
    fn sequential_key_executions_are_valid(plan in vec(planned_op(key_op()), 1..60)) {
        let operations = execute(&plan);
        prop_assert!(has_order(&Key, &operations), "{operations:#?}");
    }

    #[test]
    fn verdict_on_falsified_read_agrees_with_exhaustive_checker(
        plan in vec(planned_op(key_op()), 2..7),
        index in any::<prop::sample::Index>(),
        (falsify, version) in (value(), prop::option::of(1..4_u64)),
    ) {
        let mut operations = execute(&plan);
        let reads: Vec<usize> =
            (0..operations.len()).filter(|&at| operations[at].op == get() && operations[at].returned.is_some()).collect();
        if !reads.is_empty() {
            let returned = operations[reads[index.index(reads.len())]].returned.as_mut();
            returned.unwrap().1 = Answer::Found { value: falsify, version };
        }
        assert_checkers_agree(&Key, &operations);
    }

    #[test]
    fn checkers_agree_on_keys(operations in tiny_history(key_pair())) {
        assert_checkers_agree(&Key, &operations);
    }

    #[test]
    fn checkers_agree_on_registers(operations in tiny_history(register_pair())) {
        assert_checkers_agree(&Register, &operations);
    }

    #[test]
    fn checkers_agree_on_decisions(operations in tiny_history(decision_pair())) {
        assert_checkers_agree(&Decision, &operations);
    }

    #[test]
    fn checkers_agree_on_files(operations in tiny_history(file_pair())) {
        assert_checkers_agree(&TextFile, &operations);
    }

    #[test]
    fn checkers_agree_on_boards(operations in tiny_history(board_pair())) {
        assert_checkers_agree(&Board, &operations);
    }

    #[test]
    fn checkers_agree_on_locks(operations in tiny_history(lock_pair())) {
        assert_checkers_agree(&Lock, &operations);
    }

    #[test]
    fn checkers_agree_on_sessions(operations in tiny_history(session_pair())) {
        // Require a put with a session. Without one, the key and the session would be checked as separate objects.
        prop_assume!(operations.iter().any(|operation| matches!(operation.op, Op::PutFor { .. })));
        assert_checkers_agree(&Keys, &operations);
    }

    #[test]
    fn checkers_agree_on_queues(operations in tiny_history(queue_pair())) {
        assert_checkers_agree(&Queue, &operations);
    }
}

/// Ensures that the random tests are meaningful: valid and invalid histories are both common.
#[test]
fn tiny_histories_include_valid_and_invalid_ones() {
    use proptest::strategy::ValueTree;
    use proptest::test_runner::TestRunner;

    let mut runner = TestRunner::deterministic();
    let strategy = tiny_history(register_pair());
    let valid = (0..200).filter(|_| has_order(&Register, &strategy.new_tree(&mut runner).unwrap().current())).count();
    assert!((20..180).contains(&valid), "{valid} of 200 are valid");
}
