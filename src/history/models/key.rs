//! A key of the key-value store.

use std::fmt;

use super::{Call, Model, Monotonic};
use crate::{Answer, Op};

/// A key with versions.
///
/// Every write has a higher version than all earlier ones, even after a delete; otherwise a compare-and-set could
/// succeed against a value that its client never saw. The model does not fix the increment, so a service may count the
/// writes of the key or use the revision. For a compare-and-set a missing key has version 0.
#[derive(Debug, Clone, Copy, Default)]
pub struct Key;

/// The state of a key.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Entry {
    value: Option<String>,
    /// The version of the value, or the last version used if there is no value.
    version: Monotonic,
}

impl Model for Key {
    type State = Entry;

    fn initial(&self) -> Entry {
        Entry::default()
    }

    fn step(&self, state: &Entry, call: &Call<'_>) -> Option<Entry> {
        state.step(call.op(), call.answer())
    }
}

impl Default for Entry {
    fn default() -> Self {
        Self { value: None, version: Monotonic::Is(0) }
    }
}

impl Entry {
    /// The state after this operation; see [`Model::step`].
    pub(super) fn step(&self, op: &Op, answer: Option<&Answer>) -> Option<Self> {
        match op {
            Op::Put { value, .. } => self.write(value, answer),
            Op::Cas { version, value, .. } => self.compare_and_set(*version, value, answer),
            Op::Remove { .. } => self.remove(answer),
            _ => match answer {
                Some(Answer::Found { value, version }) => self.after_read(value, *version),
                Some(Answer::Absent) => self.if_absent(),
                _ => Some(self.clone()),
            },
        }
    }

    /// The value; `None` if the key does not exist.
    pub(super) fn value(&self) -> Option<&str> {
        self.value.as_deref()
    }

    fn write(&self, value: &str, answer: Option<&Answer>) -> Option<Self> {
        Some(Self { value: Some(value.to_owned()), version: self.version.next(written_version(answer))? })
    }

    fn compare_and_set(&self, expected: u64, value: &str, answer: Option<&Answer>) -> Option<Self> {
        match answer {
            Some(Answer::Conflict { version }) if *version == expected => None,
            Some(Answer::Conflict { version: 0 }) => self.if_absent(),
            Some(Answer::Conflict { version }) => self.with_version(*version),
            Some(Answer::Absent) if expected == 0 => None,
            Some(Answer::Absent) => self.if_absent(),
            _ if expected == 0 => self.if_absent()?.write(value, answer),
            _ => self.with_version(expected)?.write(value, answer),
        }
    }

    fn remove(&self, answer: Option<&Answer>) -> Option<Self> {
        let version = match (answer, written_version(answer)) {
            (Some(Answer::Absent), _) => return self.if_absent(),
            (_, None) => self.version,
            (_, reported) => self.version.next(reported)?,
        };
        Some(Self { value: None, version })
    }

    fn after_read(&self, value: &str, version: Option<u64>) -> Option<Self> {
        let found = self.value.as_deref() == Some(value);
        if !found {
            return None;
        }
        version.map_or_else(|| Some(self.clone()), |version| self.with_version(version))
    }

    /// Returns the state with its version fixed to `version`; `None` if the key is absent or cannot have that version.
    fn with_version(&self, version: u64) -> Option<Self> {
        let value = Some(self.value.clone()?);
        Some(Self { value, version: self.version.read(version)? })
    }

    /// Returns the unchanged state if the key does not exist, otherwise `None`.
    fn if_absent(&self) -> Option<Self> {
        self.value.is_none().then(|| self.clone())
    }
}

const fn written_version(answer: Option<&Answer>) -> Option<u64> {
    match answer {
        Some(Answer::Written { version }) => Some(*version),
        _ => None,
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "it holds {value:?} at version {}", self.version),
            None if self.version == Monotonic::Is(0) => write!(f, "it does not exist"),
            None => write!(f, "it no longer exists"),
        }
    }
}
