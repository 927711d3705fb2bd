//! The parts of an event's description, for reading and drawing.

use std::fmt::Write as _;

use super::Facts;
pub use crate::protocol::about::About; // public for compatibility: see `compat`
use crate::protocol::types::Ballot;
use crate::protocol::values;

impl From<&About> for Facts {
    fn from(about: &About) -> Self {
        let shown = |ballot: Option<Ballot>| ballot.map(|ballot| ballot.to_string());
        Self {
            instance: about.instance.as_ref().map(ToString::to_string),
            ballot: shown(about.ballot),
            value: about.value.as_ref().map(values::shown),
            accepted: shown(about.accepted),
            promised: shown(about.promised),
            counter: about.counter,
            entries: about.entries,
            committed: about.committed,
            entry: about.entry.map(|entry| entry.to_string()),
            stamp: about.stamp.map(|stamp| stamp.to_string()),
            note: about.note.as_ref().map(ToString::to_string).or_else(|| about.call.map(|id| format!("call {id}"))),
        }
    }
}

impl Facts {
    /// The full description after the name: `Promise(3.8001, accepted 'red' in 1.8000) in default`.
    #[must_use]
    pub fn words(&self, name: Option<&str>) -> String {
        let mut parts: Vec<String> = self.ballot.iter().cloned().collect();
        match (&self.accepted, &self.value) {
            (Some(ballot), Some(value)) => parts.push(format!("accepted '{value}' in {ballot}")),
            (Some(ballot), None) => parts.push(format!("accepted {ballot}")),
            (None, Some(value)) => parts.push(format!("'{value}'")),
            (None, None) => {}
        }
        parts.extend(self.promised.as_ref().map(|promised| format!("promised {promised}")));
        match (self.counter, self.entries) {
            (Some(last), Some(entries @ 2..)) => parts.push(format!("entries {} to {last}", last - entries + 1)),
            (Some(last), Some(1)) => parts.push(format!("entry {last}")),
            (Some(last), _) => parts.push(format!("up to {last}")),
            (None, _) => {}
        }
        parts.extend(self.committed.map(|committed| format!("chosen up to {committed}")));
        parts.extend(self.note.clone());
        let Some(name) = name else { return parts.join(", ") };
        let mut words = name.to_owned();
        if !parts.is_empty() {
            // Writing to a String cannot fail, here and below.
            _ = write!(words, "({})", parts.join(", "));
        }
        if let Some(instance) = &self.instance {
            _ = write!(words, " in {instance}");
        }
        words
    }
}
