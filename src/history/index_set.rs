//! A set of indices, stored as runs, so that its size depends on the number of gaps and not on the history's length.

use std::iter;
use std::ops::Range;

/// A set of indices as ranges, which are ascending, not empty and never adjacent, so equal sets have equal
/// representations.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct IndexSet(Vec<Range<usize>>);

impl IndexSet {
    pub(super) fn count(&self) -> usize {
        self.0.iter().map(|run| run.end - run.start).sum()
    }

    /// A copy of this set with `index` added, which must not be in it yet.
    pub(super) fn with(&self, index: usize) -> Self {
        let (before, after) = self.0.split_at(self.0.partition_point(|run| run.end <= index));
        let (before, start) = match before {
            [rest @ .., run] if run.end == index => (rest, run.start),
            _ => (before, index),
        };
        let (after, end) = match after {
            [run, rest @ ..] if run.start == index + 1 => (rest, run.end),
            _ => (after, index + 1),
        };
        Self(before.iter().cloned().chain(iter::once(start..end)).chain(after.iter().cloned()).collect())
    }

    pub(super) fn is_subset(&self, other: &Self) -> bool {
        self.0.iter().all(|run| other.run_of(run.start).is_some_and(|outer| run.end <= outer.end))
    }

    /// The indices below `end` that are not in the set, ascending.
    pub(super) fn missing_below(&self, end: usize) -> impl Iterator<Item = usize> {
        let starts = iter::once(0).chain(self.0.iter().map(|run| run.end));
        let ends = self.0.iter().map(|run| run.start).chain(iter::once(end));
        starts.zip(ends).flat_map(|(start, end)| start..end)
    }

    /// Filters ascending `indices` to those not in the set. Skips each contiguous range of the set with one binary
    /// search.
    pub(super) fn missing_of(&self, mut indices: &[usize]) -> impl Iterator<Item = usize> {
        iter::from_fn(move || {
            loop {
                let (&first, rest) = indices.split_first()?;
                let Some(run) = self.run_of(first) else {
                    indices = rest;
                    return Some(first);
                };
                indices = &rest[rest.partition_point(|&index| index < run.end)..];
            }
        })
    }

    fn run_of(&self, index: usize) -> Option<&Range<usize>> {
        self.0.get(self.0.partition_point(|run| run.end <= index)).filter(|run| run.start <= index)
    }
}
