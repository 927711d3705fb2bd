//! Large histories, the budget, and counterexamples among many operations.

use super::*;

/// Builds a history in which all clients write concurrently in each round, and a read follows each round.
fn concurrent_writes(rounds: usize, clients: usize) -> Vec<Operation> {
    let mut operations = Vec::new();
    let mut position = 0;
    for round in 0..rounds {
        for client in 0..clients {
            let value = format!("{round}-{client}");
            let answer = Some((position + clients + client, Answer::Done));
            operations.push(operation(client as u64, put(&value), position + client, answer));
        }
        // The writes of a round take effect in reverse order, so the read sees the first client's value.
        let last = found(&format!("{round}-0"));
        position += 2 * clients;
        operations.push(operation(clients as u64, get(), position, Some((position + 1, last))));
        position += 2;
    }
    operations
}

/// Builds a history in which every write has an unknown outcome, and takes effect only after the next write has begun.
fn abandoned_writes(count: usize) -> Vec<Operation> {
    let mut operations = Vec::new();
    for number in 0..count {
        let at = number * 6;
        operations.push(operation(number as u64, put(&number.to_string()), at, None));
        let answer = |before: usize| found(&(number - before).to_string());
        if number > 0 {
            operations.push(operation(0, get(), at + 1, Some((at + 2, answer(1)))));
        }
        operations.push(operation(0, get(), at + 3, Some((at + 4, answer(0)))));
    }
    operations
}

/// Clients append concurrently all the time, and one read at the very end returns the result.
fn concurrent_appends(rounds: usize, clients: usize) -> Vec<Operation> {
    let name = || "f".to_owned();
    let mut operations = vec![operation(0, Op::Create { name: name() }, 0, Some((1, Answer::Done)))];
    let mut content = String::new();
    let mut position = 2;
    for round in 0..rounds {
        for client in 0..clients {
            let text = format!("{round}-{client}\n");
            // The last client of each round gives up.
            let answer = (client + 1 < clients).then_some((position + clients + client, Answer::Done));
            operations.push(operation(client as u64, Op::Append { name: name(), text }, position + client, answer));
        }
        // The appends took effect in reverse order, and the abandoned ones only in even rounds.
        let kept = if round % 2 == 0 { clients } else { clients - 1 };
        (0..kept).rev().for_each(|client| content += &format!("{round}-{client}\n"));
        position += 2 * clients;
    }
    let answer = Answer::Content { text: content };
    operations.push(operation(0, Op::ReadFile { name: name() }, position, Some((position + 1, answer))));
    operations
}

fn sole_report(report: &Report) -> &ObjectReport {
    assert_eq!(report.trials.len(), 1);
    &report.trials[0]
}

#[test]
fn large_histories_take_few_steps() {
    let report = check(&history(concurrent_writes(300, 8)), Options::default()).unwrap();
    assert!(report.is_valid(), "{report:?}");
    let report = check(&history(abandoned_writes(300)), Options::default()).unwrap();
    assert!(report.is_valid(), "{report:?}");
    let report = check(&history(concurrent_appends(100, 6)), Options::default()).unwrap();
    assert!(report.is_valid(), "{report:?}");
}

#[test]
fn lost_append_is_found_in_long_history() {
    let mut operations = concurrent_appends(30, 4);
    let Some((_, Answer::Content { text })) = &mut operations.last_mut().unwrap().returned else { panic!("no read") };
    *text = text.replace("17-1\n", "");
    let report = check(&history(operations), Options::default()).unwrap();
    let Verdict::Invalid(witness) = &sole_report(&report).verdict else { panic!("{report:?}") };
    // The lost append and the final read suffice as a counterexample, regardless of how the other operations are
    // ordered.
    assert_eq!(witness.operations.len(), 2, "{witness}");
    assert_eq!(witness.operations[0].op.texts(), ["17-1\n"], "{witness}");
}

#[test]
fn search_is_undecided_when_its_budget_runs_out() {
    let options = Options { budget: 100, ..Options::default() };
    let report = check(&history(concurrent_writes(300, 8)), options).unwrap();
    assert_eq!(sole_report(&report).verdict, Verdict::Undecided);
    assert_eq!(sole_report(&report).steps, 100);
    assert_eq!(report.undecided().count(), 1);
}

#[test]
fn small_counterexample_is_found_among_many_operations() {
    let mut operations = concurrent_writes(40, 4);
    let index = operations.iter().position(|operation| operation.answer() == Some(&found("30-0"))).unwrap();
    operations[index].returned.as_mut().unwrap().1 = found("17-2");
    let report = check(&history(operations), Options::default()).unwrap();
    let Verdict::Invalid(witness) = &sole_report(&report).verdict else { panic!("{report:?}") };
    // The counterexample has the stale read, and a read or write in between that rules out its value.
    assert_eq!(witness.culprit.answer(), Some(&found("17-2")), "{witness}");
    assert!((2..=3).contains(&witness.operations.len()), "{witness}");
    assert_eq!(witness.of, 200);
    assert!(witness.to_string().contains("17-2"), "{witness}");
}

#[test]
fn objects_are_checked_independently() {
    let mut operations = Vec::new();
    for key in 0..50 {
        let (key, at) = (format!("k{key}"), key * 4);
        let value = "1".to_owned();
        operations.push(operation(1, Op::Put { key: key.clone(), value }, at, Some((at + 1, Answer::Done))));
        let answer = if key.ends_with('7') { Answer::Absent } else { found("1") };
        operations.push(operation(1, Op::Get { key }, at + 2, Some((at + 3, answer))));
    }
    let report = check(&history(operations), Options::default()).unwrap();
    assert_eq!(report.trials.len(), 50);
    let bad: Vec<String> = report.witnesses().map(|witness| witness.object.to_string()).collect();
    assert_eq!(bad, ["key \"k17\"", "key \"k27\"", "key \"k37\"", "key \"k47\"", "key \"k7\""]);
}
