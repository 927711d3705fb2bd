//! Finds the values that calls have observed. Writes whose values no call has observed are interchangeable in the
//! search.

use std::collections::HashSet;

use super::models::Call;
use super::{Answer, Op};

/// The values in the results of some calls.
#[derive(Debug, Default)]
pub(super) struct Observed<'a> {
    values: HashSet<&'a str>,
    /// The file contents that were read. Each of their substrings counts as observed.
    contents: Vec<&'a str>,
}

/// A class of interchangeable writes of unknown outcome: they differ only in when they began.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WriteClass<'a> {
    /// Writes an unobserved value to this key.
    Put(&'a str),
    /// Deletes this key.
    Remove(&'a str),
    /// Writes an unobserved value to a register, or proposes an unobserved value in a Paxos instance.
    Value,
}

impl<'a> Observed<'a> {
    pub(super) fn in_results(answers: impl IntoIterator<Item = &'a Answer>) -> Self {
        let mut observed = Self::default();
        answers.into_iter().for_each(|answer| observed.add(answer));
        observed
    }

    /// Collects the values that these calls returned, and the values that their transactions compared with, even if a
    /// transaction's outcome is unknown.
    pub(super) fn by_calls(calls: &[Call<'a>]) -> Self {
        let mut observed = Self::in_results(calls.iter().filter_map(Call::answer));
        for call in calls {
            if let Op::Txn { compare, .. } = call.op() {
                observed.values.extend(compare.iter().filter_map(|held| held.value.as_deref()));
            }
        }
        observed
    }

    pub(super) fn contains(&self, text: &str) -> bool {
        self.values.contains(text) || self.contents.iter().any(|content| content.contains(text))
    }

    /// Whether an operation may have written something that is observed.
    pub(super) fn has_source(&self, op: &Op) -> bool {
        op.texts().into_iter().any(|text| self.contains(text))
    }

    /// The class of a write; `None` if it is not interchangeable with any other write.
    pub(super) fn class_of<'o>(&self, op: &'o Op) -> Option<WriteClass<'o>> {
        match op {
            Op::Put { key, value } if !self.contains(value) => Some(WriteClass::Put(key)),
            Op::Remove { key } => Some(WriteClass::Remove(key)),
            Op::WriteRegister { value, .. } | Op::Propose { value, .. } if !self.contains(value) => {
                Some(WriteClass::Value)
            }
            _ => None,
        }
    }

    fn add(&mut self, answer: &'a Answer) {
        match answer {
            Answer::Chosen { value } | Answer::Found { value, .. } => _ = self.values.insert(value),
            Answer::Content { text } => self.contents.push(text),
            Answer::Listed { posts } => self.values.extend(posts.iter().map(|post| post.text.as_str())),
            Answer::Taken { item, .. } => _ = self.values.insert(&item.text),
            Answer::Transacted { results, .. } => results.iter().for_each(|result| self.add(result)),
            _ => {}
        }
    }
}
