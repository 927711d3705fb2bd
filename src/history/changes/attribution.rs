//! Attributes the revisions that only watch events reveal to writes of unknown outcome.
//!
//! Several writes may fit one revision, because deletes look alike and a watcher may see only part of a transaction.
//! Each revision must be assigned a different write that is consistent with every watch. This is a bipartite matching
//! problem.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Checked, Contradiction, Writes, Written, branches_of, matches_events};
use crate::{Answer, Change, Op, Operation};

/// The events that one watch reported at a revision. `changes` is empty if the watch covered the revision without an
/// event.
struct Report<'a> {
    watch: &'a Operation,
    prefixes: &'a [String],
    changes: &'a [Change],
}

impl<'a> Writes<'a> {
    /// Assigns each revision that only watches have reported to a write of unknown outcome, and removes from `open` the
    /// writes that have certainly taken effect.
    pub(super) fn attribute(&mut self, queries: &'a [Operation]) -> Checked<'a> {
        let reports = self.reports(queries);
        let (mut matching, mut fitting) = (Matching::default(), Vec::new());
        for (&revision, reports) in &reports {
            let candidates = self.candidates(revision, reports)?;
            if !matching.add(candidates.iter().map(|(index, _)| *index).collect()) {
                return Err(Contradiction { culprit: reports[0].watch, with: None, instead: None });
            }
            fitting.push(candidates);
        }
        let mut closed = matching.always_matched_columns();
        let identified: Vec<usize> = fitting.iter().filter(|all| all.len() == 1).map(|all| all[0].0).collect();
        for ((revision, reports), mut candidates) in reports.into_iter().zip(fitting) {
            if candidates.len() > 1 {
                // Any of the candidates may be the write at this revision. So key listings must show the changes that
                // watches reported, but may or may not show a candidate's changes to unwatched keys.
                let reported = || reports.iter().flat_map(|report| report.changes);
                let prefixes = || reports.iter().flat_map(|report| report.prefixes);
                for (index, Written { made, .. }) in &mut candidates {
                    if !made.iter().all(|made| prefixes().any(|prefix| made.key.starts_with(prefix.as_str()))) {
                        closed.remove(index);
                    }
                    made.retain(|made| reported().any(|change| made.matches(&change.row)));
                }
            }
            let earliest = candidates.into_iter().map(|(_, written)| written).min_by_key(|written| written.by.invoked);
            let written = earliest.expect("a matched revision has a candidate");
            self.by_revision.insert(revision, written);
        }
        closed.extend(identified);
        self.open =
            self.open.iter().enumerate().filter(|(index, _)| !closed.contains(index)).map(|(_, by)| *by).collect();
        Ok(())
    }

    /// The watch reports for each revision that appears in no write's response. Each list begins with the earliest
    /// report that has changes.
    fn reports(&self, queries: &'a [Operation]) -> BTreeMap<u64, Vec<Report<'a>>> {
        let mut watches = Vec::new();
        for watch in queries {
            if let (Op::Watch { prefixes, since }, Some(Answer::Changed { changes, next })) =
                (&watch.op, watch.answer())
            {
                watches.push((watch, prefixes, changes, *since, *next));
            }
        }
        watches.sort_by_key(|(watch, ..)| watch.ended());
        let mut reports: BTreeMap<u64, Vec<Report<'a>>> = BTreeMap::new();
        for &(watch, prefixes, changes, ..) in &watches {
            for changes in changes.chunk_by(|one, next| one.revision == next.revision) {
                if !self.by_revision.contains_key(&changes[0].revision) {
                    reports.entry(changes[0].revision).or_default().push(Report { watch, prefixes, changes });
                }
            }
        }
        for (watch, prefixes, changes, since, next) in watches.into_iter().filter(|(.., since, next)| since < next) {
            for (revision, reports) in reports.range_mut(since + 1..=next) {
                if changes.binary_search_by_key(revision, |change| change.revision).is_err() {
                    reports.push(Report { watch, prefixes, changes: &[] });
                }
            }
        }
        reports
    }

    /// The writes of unknown outcome that fit all reports of a revision, with their indices in `open`. A transaction
    /// may fit with either branch.
    fn candidates(&self, revision: u64, reports: &[Report<'a>]) -> Checked<'a, Vec<(usize, Written<'a>)>> {
        let mut candidates = Vec::new();
        for (index, &by) in self.open.iter().enumerate() {
            let branches = branches_of(&by.op).into_iter().map(|made| Written { by, made: self.non_ephemeral(made) });
            candidates.extend(branches.filter(|written| reports[0].fits(written)).map(|written| (index, written)));
        }
        for report in &reports[1..] {
            let (fitting, others): (Vec<_>, Vec<_>) = candidates.into_iter().partition(|(_, it)| report.fits(it));
            if let ([], [(_, written), ..]) = (&fitting[..], &others[..]) {
                let instead = Some(format!("revision {revision} was {written}"));
                return Err(Contradiction { culprit: report.watch, with: Some(written.by), instead });
            }
            candidates = fitting;
        }
        Ok(candidates)
    }
}

impl Report<'_> {
    fn fits(&self, written: &Written<'_>) -> bool {
        written.by.invoked < self.watch.ended() && matches_events(self.changes, &written.made, self.prefixes, true)
    }
}

/// A bipartite matching that assigns each row (a revision) a distinct column (a candidate write).
#[derive(Default)]
struct Matching {
    columns: Vec<Vec<usize>>,
    row_of: BTreeMap<usize, usize>,
}

impl Matching {
    /// Adds a row, and returns whether a breadth-first search finds an augmenting path for it.
    fn add(&mut self, columns: Vec<usize>) -> bool {
        // Each queue element is a row to visit, and the column that the row would give up on this augmenting path.
        let mut queue = VecDeque::from([(self.columns.len(), None)]);
        let mut reached_from = BTreeMap::new();
        self.columns.push(columns);
        while let Some((row, given_up)) = queue.pop_front() {
            for &column in &self.columns[row] {
                let Entry::Vacant(entry) = reached_from.entry(column) else { continue };
                entry.insert((row, given_up));
                if let Some(&holder) = self.row_of.get(&column) {
                    queue.push_back((holder, Some(column)));
                    continue;
                }
                let mut free = Some(column);
                while let Some(column) = free {
                    let (row, given_up) = reached_from[&column];
                    self.row_of.insert(column, row);
                    free = given_up;
                }
                return true;
            }
        }
        false
    }

    /// The columns that every complete matching of the rows uses: no alternating path leads from them to a free column.
    fn always_matched_columns(&self) -> BTreeSet<usize> {
        let mut columns: BTreeSet<usize> = self.row_of.keys().copied().collect();
        loop {
            let before = columns.len();
            for (column, &row) in &self.row_of {
                if columns.contains(column) && self.columns[row].iter().any(|other| !columns.contains(other)) {
                    columns.remove(column);
                }
            }
            if columns.len() == before {
                return columns;
            }
        }
    }
}
