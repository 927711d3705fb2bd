//! Finds ordering anomalies between operations that read lists and append to them, as Elle does.
//!
//! No two operations append the same element. So a read shows which appends came before it and in which order, and the
//! longest read of a list shows the order of all its elements. That gives dependencies between operations:
//!
//! | the earlier operation | dependency |
//! |---|---|
//! | appended the element directly before the other's | ww |
//! | appended the last element that the other one read | wr |
//! | read a list before the other one appended to it | rw |
//! | completed before the other one began | real time |
//!
//! Some order explains all results if and only if the dependency graph has no cycle. Unlike for other objects, that
//! needs no search.
//!
//! Kingsbury and Alvaro describe the method in "Elle: Inferring Isolation Anomalies from Experimental Observations".
//! The names of the cycles are Adya's.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::changes::{Checked, Contradiction};
use super::{Answer, Element, Moment, Object, Op, Operation, Witness};

/// Checks all operations on lists; the result is the first contradiction.
pub(super) fn check(object: &Object, operations: &[Operation]) -> Option<Witness> {
    match Lists::of(operations) {
        Ok(lists) => lists.cycle().map(|cycle| lists.witness(object, &cycle)),
        Err(contradiction) => Some(contradiction.witness(object, operations.len())),
    }
}

/// The order of appends that the reads imply.
struct Lists<'a> {
    operations: &'a [Operation],
    /// The writer of each element that was read.
    writers: BTreeMap<(&'a str, &'a str), usize>,
    /// For each list, the operations that appended its elements, in the order that the longest read shows.
    orders: BTreeMap<&'a str, Vec<usize>>,
    /// For each list, the operations that certainly appended to it, but whose elements no read shows.
    later: BTreeMap<&'a str, BTreeSet<usize>>,
}

/// Why one operation must have come before another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dependency<'a> {
    Appended(&'a str),
    WasRead(&'a str),
    Read(&'a str),
    Ended,
}

/// An edge of the dependency graph.
#[derive(Debug, Clone, Copy)]
struct Edge<'a> {
    to: usize,
    dependency: Dependency<'a>,
}

/// The elements that an operation read, by list.
fn reads(operation: &Operation) -> impl Iterator<Item = (&str, &[String])> {
    let lists = if let Some(Answer::Lists { lists, .. }) = operation.answer() { Some(lists) } else { None };
    lists.into_iter().flatten().map(|(list, elements)| (list.as_str(), elements.as_slice()))
}

/// The elements that an operation appends; none if it was refused.
fn appends(operation: &Operation) -> &[Element] {
    match (&operation.op, operation.answer()) {
        (_, Some(Answer::Lists { refused: true, .. })) => &[],
        (Op::Lists { append, .. }, _) => append,
        _ => &[],
    }
}

impl<'a> Lists<'a> {
    /// Infers the order of each list; every read must be a prefix of it.
    fn of(operations: &'a [Operation]) -> Checked<'a, Self> {
        let mut appenders: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        for (at, operation) in operations.iter().enumerate() {
            appenders.extend(appends(operation).iter().map(|new| ((new.list.as_str(), new.element.as_str()), at)));
        }
        let mut longest: BTreeMap<&str, (&Operation, &[String])> = BTreeMap::new();
        for reader in operations {
            for (list, elements) in reads(reader) {
                let most = longest.entry(list).or_insert((reader, elements));
                if elements.len() > most.1.len() {
                    *most = (reader, elements);
                }
            }
        }
        let mut writers = BTreeMap::new();
        for (at, reader) in operations.iter().enumerate() {
            for (list, elements) in reads(reader) {
                let (other, order) = longest[list];
                if !order.starts_with(elements) {
                    let (culprit, with) =
                        if reader.ended() > other.ended() { (reader, other) } else { (other, reader) };
                    let instead =
                        reads(with).find(|(name, _)| *name == list).map(|(_, was)| format!("{list:?} had {was:?}"));
                    return Err(Contradiction { culprit, with: Some(with), instead });
                }
                if elements.iter().collect::<BTreeSet<_>>().len() < elements.len() {
                    let instead = Some(format!("{list:?} had each element once"));
                    return Err(Contradiction { culprit: reader, with: None, instead });
                }
                for element in elements {
                    let writer = appenders.get(&(list, element.as_str())).copied();
                    let is_before = |&writer: &usize| writer != at && operations[writer].invoked < reader.ended();
                    let Some(writer) = writer.filter(is_before) else {
                        return Err(Contradiction { culprit: reader, with: None, instead: None });
                    };
                    writers.insert((list, element.as_str()), writer);
                }
            }
        }
        let orders: BTreeMap<&str, Vec<usize>> = longest
            .into_iter()
            .map(|(list, (_, order))| (list, order.iter().map(|element| writers[&(list, element.as_str())]).collect()))
            .collect();
        let mut lists = Self { operations, writers, orders, later: BTreeMap::new() };
        lists.find_unread_appends(&appenders);
        Ok(lists)
    }

    /// Finds the appends that took effect after all reads of their list. An operation of unknown outcome took effect if
    /// any of its elements was read.
    fn find_unread_appends(&mut self, appenders: &BTreeMap<(&'a str, &'a str), usize>) {
        let seen: BTreeSet<usize> = self.writers.values().copied().collect();
        for ((list, element), &at) in appenders {
            let took_effect = self.operations[at].returned.is_some() || seen.contains(&at);
            if took_effect && !self.writers.contains_key(&(*list, *element)) {
                self.later.entry(*list).or_default().insert(at);
            }
        }
    }

    /// The dependency graph, as adjacency lists.
    fn graph(&self) -> Vec<Vec<Edge<'a>>> {
        let mut next = vec![Vec::new(); self.operations.len()];
        let mut add = |from: usize, to: usize, dependency| {
            if from != to {
                next[from].push(Edge { to, dependency });
            }
        };
        let later = |list: &str| self.later.get(list).into_iter().flatten().copied();
        for (&list, order) in &self.orders {
            order.windows(2).for_each(|pair| add(pair[0], pair[1], Dependency::Appended(list)));
            if let Some(&last) = order.last() {
                later(list).for_each(|to| add(last, to, Dependency::Appended(list)));
            }
        }
        for (at, reader) in self.operations.iter().enumerate() {
            for (list, elements) in reads(reader) {
                let (order, count) = (&self.orders[list], elements.len());
                if count > 0 {
                    add(order[count - 1], at, Dependency::WasRead(list));
                }
                match order.get(count) {
                    Some(&to) => add(at, to, Dependency::Read(list)),
                    None => later(list).for_each(|to| add(at, to, Dependency::Read(list))),
                }
            }
        }
        self.add_real_time_edges(add);
        next
    }

    /// Adds the real-time edges, except those that follow by transitivity.
    fn add_real_time_edges(&self, mut add: impl FnMut(usize, usize, Dependency<'a>)) {
        let of = |at: usize| &self.operations[at];
        let mut ended: Vec<usize> = (0..self.operations.len()).filter(|&at| of(at).returned.is_some()).collect();
        ended.sort_by_key(|&at| of(at).ended());
        for (to, operation) in self.operations.iter().enumerate() {
            let count = ended.partition_point(|&at| of(at).returned_before(operation));
            let mut began: Option<Moment> = None;
            for &from in ended[..count].iter().rev() {
                if began.is_some_and(|began| of(from).ended() < began) {
                    break;
                }
                add(from, to, Dependency::Ended);
                began = began.max(Some(of(from).invoked));
            }
        }
    }

    /// The shortest cycle: its operations, each with its dependency on the next.
    fn cycle(&self) -> Option<Vec<(usize, Dependency<'a>)>> {
        let next = self.graph();
        let cycle_candidates = trim_acyclic(&next);
        let from = |start: usize| cycle_from(&next, &cycle_candidates, start);
        cycle_candidates.iter().filter_map(|&start| from(start)).min_by_key(Vec::len)
    }

    fn witness(&self, object: &Object, cycle: &[(usize, Dependency<'a>)]) -> Witness {
        let mut operations: Vec<&Operation> = cycle.iter().map(|&(at, _)| &self.operations[at]).collect();
        let reasons = cycle.iter().enumerate().map(|(index, (_, dependency))| {
            let next = operations[(index + 1) % operations.len()].process;
            dependency.describe(operations[index].process, next)
        });
        let why = format!("dependency cycle, {}: {}", anomaly_name(cycle), reasons.collect::<Vec<_>>().join("; "));
        operations.sort_by_key(|operation| operation.invoked);
        let answered = operations.iter().filter(|operation| operation.returned.is_some());
        // Every cycle contains a completed operation, because only completed reads can order the appends of unknown
        // outcome.
        let culprit = answered.max_by_key(|operation| operation.ended()).unwrap_or(&operations[0]);
        Witness {
            object: object.clone(),
            of: self.operations.len(),
            culprit: (*culprit).clone(),
            operations: operations.into_iter().cloned().collect(),
            sources: Vec::new(),
            is_unwritten: false,
            instead: BTreeSet::new(),
            is_all: true,
            circle: Some(why),
        }
    }
}

/// The operations that remain after repeatedly removing the graph's sources and sinks. They include all cycles.
fn trim_acyclic(next: &[Vec<Edge<'_>>]) -> BTreeSet<usize> {
    let mut before = vec![Vec::new(); next.len()];
    for (from, steps) in next.iter().enumerate() {
        steps.iter().for_each(|step| before[step.to].push(from));
    }
    let after: Vec<Vec<usize>> = next.iter().map(|steps| steps.iter().map(|step| step.to).collect()).collect();
    let mut left: BTreeSet<usize> = (0..next.len()).collect();
    for (one, other) in [(&before, &after), (&after, &before)] {
        let mut count: Vec<usize> =
            one.iter().map(|steps| steps.iter().filter(|step| left.contains(step)).count()).collect();
        let mut gone: Vec<usize> = left.iter().copied().filter(|&at| count[at] == 0).collect();
        while let Some(at) = gone.pop() {
            left.remove(&at);
            for &step in other[at].iter().filter(|step| left.contains(step)) {
                count[step] -= 1;
                if count[step] == 0 {
                    gone.push(step);
                }
            }
        }
    }
    left
}

/// The shortest cycle through `start` within `among`.
fn cycle_from<'a>(
    next: &[Vec<Edge<'a>>],
    among: &BTreeSet<usize>,
    start: usize,
) -> Option<Vec<(usize, Dependency<'a>)>> {
    let mut reached: BTreeMap<usize, (usize, Dependency<'a>)> = BTreeMap::new();
    let mut queue = VecDeque::from([start]);
    while let Some(from) = queue.pop_front() {
        for step in next[from].iter().filter(|step| among.contains(&step.to)) {
            if reached.contains_key(&step.to) {
                continue;
            }
            reached.insert(step.to, (from, step.dependency));
            queue.push_back(step.to);
        }
        if reached.contains_key(&start) {
            break;
        }
    }
    let mut cycle = vec![*reached.get(&start)?];
    while let Some(&(first, _)) = cycle.last().filter(|(first, _)| *first != start) {
        cycle.push(*reached.get(&first)?);
    }
    cycle.reverse();
    Some(cycle)
}

/// Adya's name for a cycle.
fn anomaly_name(cycle: &[(usize, Dependency<'_>)]) -> String {
    let count = |is_so: fn(&Dependency<'_>) -> bool| cycle.iter().filter(|(_, dependency)| is_so(dependency)).count();
    let name = match count(|dependency| matches!(dependency, Dependency::Read(_))) {
        0 if count(|dependency| matches!(dependency, Dependency::WasRead(_))) == 0 => "G0",
        0 => "G1c",
        1 => "G-single",
        _ => "G2",
    };
    let real_time = if count(|dependency| *dependency == Dependency::Ended) > 0 { " in real time" } else { "" };
    format!("{name}{real_time}")
}

impl Dependency<'_> {
    fn describe(self, first: u64, next: u64) -> String {
        match self {
            Self::Appended(list) => format!("process {first} appended to {list:?} before process {next}"),
            Self::WasRead(list) => format!("process {next} read the append of process {first} to {list:?}"),
            Self::Read(list) => format!("process {first} read {list:?} before process {next} appended to it"),
            Self::Ended => format!("process {first} completed before process {next} began"),
        }
    }
}
