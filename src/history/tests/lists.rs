//! Tests random operations on lists: the checker must find a cycle exactly when an exhaustive search finds no valid
//! order.

use std::collections::BTreeMap;
use std::fmt;

use proptest::collection::vec;
use proptest::prelude::*;

use super::super::lists;
use super::super::models::{Call, Model};
use super::random::exhaustive;
use super::*;

/// The sequential specification of lists.
struct Serial;

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Contents(BTreeMap<String, Vec<String>>);

impl Contents {
    fn read(&self, lists: &[String]) -> BTreeMap<String, Vec<String>> {
        lists.iter().map(|list| (list.clone(), self.0.get(list).cloned().unwrap_or_default())).collect()
    }

    fn append(&mut self, new: &[Element]) {
        for Element { list, element } in new {
            self.0.entry(list.clone()).or_default().push(element.clone());
        }
    }
}

impl fmt::Display for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.0)
    }
}

impl Model for Serial {
    type State = Contents;

    fn initial(&self) -> Contents {
        Contents::default()
    }

    fn step(&self, state: &Contents, call: &Call<'_>) -> Option<Contents> {
        let Op::Lists { read, append } = call.op() else { panic!("{}", call.op()) };
        let mut after = state.clone();
        match call.answer() {
            Some(Answer::Lists { lists, .. }) if *lists != state.read(read) => return None,
            Some(Answer::Lists { refused: true, .. }) => {}
            _ => after.append(append),
        }
        Some(after)
    }
}

/// A planned operation and its timing: how long before its effect it begins, how long after its effect it ends, and
/// whether it gets a response.
type Planned = ((Vec<String>, Vec<String>, bool), (usize, usize, bool));

fn planned_op() -> impl Strategy<Value = Planned> {
    let lists = || prop::sample::subsequence(vec!["x".to_owned(), "y".to_owned()], 0..=2);
    let times = (0..12_usize, 0..12_usize, prop::bool::weighted(0.8));
    ((lists(), lists(), prop::bool::weighted(0.1)), times)
}

/// Runs the operations in order. They overlap, but each takes effect between its events, so some order explains them.
fn execute(plan: Vec<Planned>) -> Vec<Operation> {
    let mut contents = Contents::default();
    let position_of = |time: usize, at: usize| time * 16 + at;
    let mut operations = Vec::new();
    for (at, ((read, append, refused), (before, after, returns))) in plan.into_iter().enumerate() {
        let append: Vec<Element> = append.into_iter().map(|list| Element { list, element: at.to_string() }).collect();
        let refused = refused && !append.is_empty() && returns;
        let answer = Answer::Lists { lists: contents.read(&read), refused };
        if !refused {
            contents.append(&append);
        }
        let effect = 20 + 4 * at;
        let end = returns.then(|| (position_of(effect + after, at) + 8, answer));
        operations.push(operation(at as u64, Op::Lists { read, append }, position_of(effect - before, at), end));
    }
    operations.sort_by_key(|operation| operation.invoked);
    operations
}

/// Falsifies one read: drops an element, reverses the order, or adds an element too early.
fn falsify(operations: &mut [Operation], at: prop::sample::Index, which: u8) {
    let answered = operations.iter_mut().filter_map(|operation| operation.returned.as_mut());
    let mut read: Vec<&mut Vec<String>> = answered
        .flat_map(|(_, answer)| match answer {
            Answer::Lists { lists, .. } => lists.values_mut().collect(),
            _ => Vec::new(),
        })
        .collect();
    if read.is_empty() {
        return;
    }
    let at = at.index(read.len());
    match which {
        0 => _ = read[at].pop(),
        1 => read[at].reverse(),
        2 => read[at].push("3".to_owned()),
        _ => {}
    }
}

fn is_invalid(operations: &[Operation]) -> bool {
    let object = Object { kind: Kind::Lists, name: String::new() };
    lists::check(&object, operations).is_some()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1000, ..ProptestConfig::default() })]

    #[test]
    fn sequential_list_executions_are_valid(plan in vec(planned_op(), 1..40)) {
        let operations = execute(plan);
        prop_assert!(!is_invalid(&operations), "{operations:#?}");
    }

    #[test]
    fn cycle_detection_agrees_with_exhaustive_checker(
        plan in vec(planned_op(), 2..7),
        (at, which) in (any::<prop::sample::Index>(), 0..4_u8),
    ) {
        let mut operations = execute(plan);
        falsify(&mut operations, at, which);
        prop_assert_eq!(is_invalid(&operations), !exhaustive(&Serial, &operations));
    }
}
