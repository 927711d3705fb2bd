//! Checks watches and key lists against the writes.
//!
//! No search is needed, because the response to a write carries its *revision*, which orders the writes. Only writes of
//! unknown outcome have no response; watch events reveal their revisions.
//!
//! - Two writes have different revisions, and one that ended before the other began has the lower one.
//! - A watcher receives all changes to its keys between two revisions, in order, and nothing else; so it misses none
//!   and receives none twice, whichever node it calls next.
//! - A list shows the state that results from the changes up to its revision.
//! - No response shows a write that has not begun.
//! - A response that reports a revision as compacted must name a later revision as the oldest retained one.

mod attribution;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Bound;

use super::display::write_list;
use super::{Answer, Change, History, Kind, Object, Op, Operation, Row, Witness};

/// A change that a write makes, as far as its client knows.
#[derive(Debug, Clone, Copy)]
struct ExpectedChange<'a> {
    key: &'a str,
    /// The new value; `None` if the write deletes the key.
    value: Option<&'a str>,
    version: Option<u64>,
}

/// A write that took effect at a known revision.
#[derive(Debug)]
struct Written<'a> {
    by: &'a Operation,
    made: Vec<ExpectedChange<'a>>,
}

/// A response that contradicts the history.
pub(super) struct Contradiction<'a> {
    pub(super) culprit: &'a Operation,
    /// The operation that `culprit` contradicts.
    pub(super) with: Option<&'a Operation>,
    /// The actual state; `None` if no client had written the value in the response.
    pub(super) instead: Option<String>,
}

pub(super) type Checked<'a, T = ()> = Result<T, Contradiction<'a>>;

impl Contradiction<'_> {
    /// Converts the contradiction into a counterexample; `of` is the object's number of operations.
    pub(super) fn witness(self, object: &Object, of: usize) -> Witness {
        let Self { culprit, with, instead } = self;
        let mut operations: Vec<Operation> = with.into_iter().chain([culprit]).cloned().collect();
        operations.sort_by_key(|operation| operation.invoked);
        Witness {
            object: object.clone(),
            of,
            operations,
            sources: Vec::new(),
            culprit: culprit.clone(),
            is_unwritten: instead.is_none(),
            is_all: instead.is_some(),
            instead: BTreeSet::from_iter(instead),
            circle: None,
        }
    }
}

/// Checks the watches and lists of a history; the result is the first contradiction.
pub(super) fn check(history: &History, object: &Object, queries: &[Operation]) -> Option<Witness> {
    let ephemeral: BTreeSet<&str> = key_operations(history)
        .filter(|operation| matches!(operation.op, Op::PutFor { .. }))
        .flat_map(|operation| operation.op.keys())
        .collect();
    let queries = &*without_keys(queries, &ephemeral);
    let checked = Writes::of(history, queries, ephemeral).and_then(|writes| {
        queries.iter().try_for_each(|query| writes.check_watch(query))?;
        writes.check_lists(queries)
    });
    checked.err().map(|contradiction| contradiction.witness(object, key_operations(history).count() + queries.len()))
}

/// Removes `keys` from the responses.
fn without_keys<'a>(queries: &'a [Operation], keys: &BTreeSet<&str>) -> Cow<'a, [Operation]> {
    if keys.is_empty() {
        return Cow::Borrowed(queries);
    }
    let mut queries = queries.to_vec();
    for query in &mut queries {
        match &mut query.returned {
            Some((_, Answer::Changed { changes, .. })) => {
                changes.retain(|change| !keys.contains(change.row.key.as_str()));
            }
            Some((_, Answer::Keys { keys: rows })) => rows.retain(|row| !keys.contains(row.key.as_str())),
            _ => {}
        }
    }
    Cow::Owned(queries)
}

/// The operations on single keys, and transactions.
fn key_operations(history: &History) -> impl Iterator<Item = &Operation> {
    let objects = history.objects.iter().filter(|(object, _)| matches!(object.kind, Kind::Key | Kind::Keys));
    objects.flat_map(|(_, operations)| operations)
}

/// All writes of keys.
struct Writes<'a> {
    by_revision: BTreeMap<u64, Written<'a>>,
    /// The writes whose revision is unknown.
    open: Vec<&'a Operation>,
    /// The keys bound to a session. No client observes when they expire, so they are not checked.
    ephemeral: BTreeSet<&'a str>,
}

impl<'a> Writes<'a> {
    fn of(history: &'a History, queries: &'a [Operation], ephemeral: BTreeSet<&'a str>) -> Checked<'a, Self> {
        let mut writes = Self { by_revision: BTreeMap::new(), open: Vec::new(), ephemeral };
        for operation in key_operations(history) {
            let made = operation.answer().map(|answer| writes.non_ephemeral(changes_of(&operation.op, answer)));
            match (made, operation.revision) {
                (Some(made), _) if made.is_empty() => {}
                (Some(made), Some(revision)) => {
                    if let Some(other) = writes.by_revision.insert(revision, Written { by: operation, made }) {
                        let instead = Some(format!("revision {revision} belonged to another write"));
                        return Err(Contradiction { culprit: operation, with: Some(other.by), instead });
                    }
                }
                _ => writes.open.push(operation),
            }
        }
        writes.check_real_time_order()?;
        writes.attribute(queries)?;
        Ok(writes)
    }

    fn non_ephemeral(&self, mut made: Vec<ExpectedChange<'a>>) -> Vec<ExpectedChange<'a>> {
        made.retain(|made| !self.ephemeral.contains(made.key));
        made
    }

    /// Checks that revisions respect real-time order.
    fn check_real_time_order(&self) -> Checked<'a> {
        let mut last: Option<(u64, &Operation)> = None;
        for (revision, Written { by, .. }) in &self.by_revision {
            if let Some((lower, before)) = last.filter(|(_, before)| by.returned_before(before)) {
                let instead =
                    Some(format!("the store was already at revision {revision}, which is later than {lower}"));
                return Err(Contradiction { culprit: before, with: Some(by), instead });
            }
            last = last.filter(|(_, before)| before.invoked > by.invoked).or(Some((*revision, by)));
        }
        Ok(())
    }

    /// Checks the events of a watch, and that a revision reported as compacted is below the oldest retained one.
    fn check_watch(&self, query: &'a Operation) -> Checked<'a> {
        let wrong = |with, instead| Err(Contradiction { culprit: query, with, instead: Some(instead) });
        let (prefixes, since, mut changes, next) = match (&query.op, query.answer()) {
            (Op::Watch { prefixes, since }, Some(Answer::Changed { changes, next })) => {
                (prefixes, *since, changes.as_slice(), *next)
            }
            (Op::Watch { since: at, .. } | Op::ListKeys { at: Some(at), .. }, Some(Answer::Forgotten { oldest }))
                if oldest <= at =>
            {
                return wrong(None, format!("revision {at} was not compacted"));
            }
            _ => return Ok(()),
        };
        if next < since {
            return wrong(None, format!("the watch was already at revision {since}"));
        }
        for (revision, written) in self.by_revision.range((Bound::Excluded(since), Bound::Included(next))) {
            let count = changes.iter().take_while(|change| change.revision == *revision).count();
            let (reported, rest) = changes.split_at(count);
            let is_open = written.by.revision.is_none();
            if !matches_events(reported, &written.made, prefixes, is_open) || written.by.invoked > query.ended() {
                return wrong(Some(written.by), format!("revision {revision} was {written}"));
            }
            changes = rest;
        }
        match changes.first() {
            Some(change) => wrong(None, format!("this change did not belong at revision {}", change.revision)),
            None => Ok(()),
        }
    }

    /// Checks all lists, in the order of their revisions.
    fn check_lists(&self, queries: &'a [Operation]) -> Checked<'a> {
        let mut lists = Vec::new();
        for list in queries {
            if let (Op::ListKeys { prefix, at }, Some(Answer::Keys { keys })) = (&list.op, list.answer())
                && let Some(revision) = at.or(list.revision)
            {
                lists.push((revision, at.is_none(), list, prefix.as_str(), keys.as_slice()));
            }
        }
        lists.sort_by_key(|(revision, ..)| *revision);
        let mut known: BTreeMap<&str, (ExpectedChange<'_>, &Operation)> = BTreeMap::new();
        let mut writes = self.by_revision.iter().peekable();
        // For each revision, the earliest-completed write with that revision or a higher one.
        let mut first_ended: BTreeMap<u64, &Operation> = BTreeMap::new();
        for (revision, Written { by, .. }) in self.by_revision.iter().rev() {
            let later = first_ended.values().next().copied();
            first_ended.insert(*revision, later.filter(|later| later.ended() < by.ended()).unwrap_or(*by));
        }
        for (revision, is_newest, list, prefix, keys) in lists {
            while let Some((_, Written { by, made })) = writes.next_if(|(at, _)| **at <= revision) {
                known.extend(made.iter().map(|made| (made.key, (*made, *by))));
            }
            let later = (Bound::Excluded(revision), Bound::Unbounded);
            if is_newest
                && first_ended.range(later).next().is_some_and(|(_, first)| first.returned_before(list))
                && let Some((at, Written { by, .. })) =
                    self.by_revision.range(later).find(|(_, write)| write.by.returned_before(list))
            {
                let instead = Some(format!("the store was already at revision {at}"));
                return Err(Contradiction { culprit: list, with: Some(by), instead });
            }
            self.check_list(&known, list, prefix, keys)?;
        }
        Ok(())
    }

    /// Checks a list against the last change of each key up to its revision.
    fn check_list(
        &self,
        known: &BTreeMap<&str, (ExpectedChange<'a>, &'a Operation)>,
        list: &'a Operation,
        prefix: &str,
        keys: &'a [Row],
    ) -> Checked<'a> {
        let rows: BTreeMap<&str, &Row> = keys.iter().map(|row| (row.key.as_str(), row)).collect();
        if !keys.is_sorted_by(|one, next| one.key < next.key) || !rows.keys().all(|key| key.starts_with(prefix)) {
            let instead = Some("the list had each matching key once, in order".to_owned());
            return Err(Contradiction { culprit: list, with: None, instead });
        }
        let ours = known.range::<str, _>((Bound::Included(prefix), Bound::Unbounded)).map(|(key, _)| *key);
        let ours = ours.take_while(|key| key.starts_with(prefix));
        for key in rows.keys().copied().chain(ours).collect::<BTreeSet<&str>>() {
            let (row, last) = (rows.get(key).copied(), known.get(key));
            let is_last = match (row, last) {
                (Some(row), Some((made, by))) => made.matches(row) && by.invoked < list.ended(),
                (None, Some((made, _))) => made.value.is_none(),
                (_, None) => false,
            };
            let value = row.and_then(|row| row.value.as_deref());
            let is_newer =
                || row.zip(last).is_none_or(|(row, (made, _))| made.version.is_none_or(|of| of < row.version));
            if !(is_last || is_newer() && self.may_have_written(key, value, list)) {
                let instead = last.map(|(made, _)| made.to_string());
                return Err(Contradiction { culprit: list, with: last.map(|(_, by)| *by), instead });
            }
        }
        Ok(())
    }

    /// Whether a write of unknown revision may have given `key` this value.
    fn may_have_written(&self, key: &str, value: Option<&str>, list: &Operation) -> bool {
        let begun = self.open.iter().filter(|by| by.invoked < list.ended());
        begun.flat_map(|by| branches_of(&by.op)).flatten().any(|made| made.key == key && made.value == value)
    }
}

/// The changes that an operation with this answer has made.
fn changes_of<'a>(op: &'a Op, answer: &Answer) -> Vec<ExpectedChange<'a>> {
    match (op, answer) {
        (Op::Put { key, value } | Op::Cas { key, value, .. }, Answer::Written { version }) => {
            vec![ExpectedChange { key, value: Some(value), version: Some(*version) }]
        }
        (Op::Put { key, value } | Op::Cas { key, value, .. }, Answer::Done) => {
            vec![ExpectedChange { key, value: Some(value), version: None }]
        }
        (Op::Remove { key }, Answer::Written { .. } | Answer::Done) => {
            vec![ExpectedChange { key, value: None, version: None }]
        }
        (Op::Txn { then, otherwise, .. }, Answer::Transacted { succeeded, results }) => {
            let operations = if *succeeded { then } else { otherwise };
            operations.iter().zip(results).flat_map(|(op, answer)| changes_of(op, answer)).collect()
        }
        _ => Vec::new(),
    }
}

/// The possible effects of an operation of unknown outcome: one per branch for a transaction.
fn branches_of(op: &Op) -> Vec<Vec<ExpectedChange<'_>>> {
    let done = |op| changes_of(op, &Answer::Done);
    match op {
        Op::Txn { then, otherwise, .. } => [then, otherwise].map(|list| list.iter().flat_map(done).collect()).to_vec(),
        op => vec![done(op)],
    }
}

/// Whether the `reported` events are exactly a write's changes under `prefixes`. If its outcome is unknown, a delete
/// may have found no key and caused no event.
fn matches_events(reported: &[Change], made: &[ExpectedChange<'_>], prefixes: &[String], is_open: bool) -> bool {
    let mut reported = reported.iter().peekable();
    let watched = made.iter().filter(|made| prefixes.iter().any(|prefix| made.key.starts_with(prefix.as_str())));
    for made in watched {
        if reported.next_if(|change| made.matches(&change.row)).is_none() && !(is_open && made.value.is_none()) {
            return false;
        }
    }
    reported.next().is_none()
}

impl ExpectedChange<'_> {
    fn matches(&self, row: &Row) -> bool {
        self.key == row.key && self.value == row.value.as_deref() && self.version.is_none_or(|own| own == row.version)
    }
}

impl fmt::Display for ExpectedChange<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.value {
            Some(value) => write!(f, "{:?} was {value:?}", self.key),
            None => write!(f, "{:?} was deleted", self.key),
        }
    }
}

impl fmt::Display for Written<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[")?;
        write_list(f, &self.made, |f, made| made.fmt(f))?;
        write!(f, "]")
    }
}
