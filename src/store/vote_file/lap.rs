//! The records that the vote file has and the database lacks.

use std::collections::HashSet;

use synod_protocol::Record;
use synod_protocol::log::state::Record::{Append, Commit};
use synod_protocol::recovery::state::Record::Hear;
use synod_protocol::types::Instance;

use super::{Frame, Synced};
use crate::log_tables::NewRow;

#[derive(Debug, Default)]
pub(crate) struct Lap {
    pub(crate) synced: Synced,
    /// The log entries, which become one row.
    pub(crate) log_row: Option<NewRow>,
    /// The used length of the file; 0 if the lap has no batch.
    pub(crate) bytes: usize,
    /// The age of the first batch.
    pub(crate) ticks: u32,
    /// The promises and acceptances, in order.
    votes: Vec<Record>,
    /// The values that are new to the archive, in order, by the time at which they were learned.
    values: Vec<(String, Vec<Record>)>,
    learned: HashSet<Instance>,
    /// The commit index, and each peer's cursor and progress. A later record replaces an earlier one.
    positions: Vec<Record>,
}

impl Lap {
    /// The lap of these frames, without its log entries. The lap counts as filling the whole file, so that the next
    /// write ends the lap. Unless the database is intact, the cursors and the commit index are dropped, because they
    /// may cover data that the database has lost.
    pub(crate) fn of(frames: &[Frame<'_>], is_intact: bool, is_archived: impl Fn(&Instance) -> bool) -> Self {
        let mut lap = Self::default();
        frames.iter().for_each(|frame| lap.add(frame, super::BYTES, &is_archived));
        lap.positions.retain(|record| is_intact || matches!(record, Record::Recovery(_)));
        lap
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    /// The number of values that the archive lacks.
    pub(crate) fn value_count(&self) -> u64 {
        self.learned.len() as u64
    }

    /// Adds a batch that ends at `bytes` in the file, except for its log entries.
    pub(crate) fn add(&mut self, frame: &Frame<'_>, bytes: usize, is_archived: impl Fn(&Instance) -> bool) {
        self.bytes = bytes;
        self.synced = Synced::after(std::slice::from_ref(frame));
        for record in &*frame.records {
            match record {
                Record::Promise { .. } | Record::Accept { .. } => self.votes.push(record.clone()),
                Record::Archive { instance, .. } if is_archived(instance) => {}
                Record::Archive { instance, .. } if !self.learned.insert(instance.clone()) => {}
                Record::Archive { .. } => match self.values.last_mut() {
                    Some((at, values)) if *at == frame.at => values.push(record.clone()),
                    _ => self.values.push((frame.at.to_string(), vec![record.clone()])),
                },
                Record::Log(Append { .. }) => {}
                _ => {
                    self.positions.retain(|earlier| !replaces(record, earlier));
                    self.positions.push(record.clone());
                }
            }
        }
    }

    /// Drops the votes of the instances that are decided by now, so that the database never sees them.
    pub(crate) fn drop_decided_votes(&mut self) {
        self.votes.retain(|vote| match vote {
            Record::Promise { instance, .. } | Record::Accept { instance, .. } => !self.learned.contains(instance),
            _ => true,
        });
    }

    /// Batches that have the same effect as those of the lap without its entries, each with its local time.
    pub(crate) fn batches(&self) -> impl Iterator<Item = (&[Record], &str)> {
        let values = self.values.iter().map(|(at, values)| (&values[..], at.as_str()));
        [(&self.votes[..], ""), (&self.positions[..], "")].into_iter().chain(values)
    }
}

fn replaces(later: &Record, earlier: &Record) -> bool {
    match (later, earlier) {
        (Record::Cursor { peer: a, .. }, Record::Cursor { peer: b, .. })
        | (Record::Recovery(Hear { node: a, .. }), Record::Recovery(Hear { node: b, .. })) => a == b,
        (Record::Log(Commit { .. }), Record::Log(Commit { .. })) => true,
        _ => false,
    }
}
