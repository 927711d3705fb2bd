//! A scenario's narration, stored as events in its trace.

use serde::{Deserialize, Serialize};

use super::Topic;
use crate::trace::{Event, Facts, Kind, Name};

/// A scenario's narration of its next action or its last observation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caption {
    /// The topic that the caption belongs to.
    pub topic: Topic,
    /// What happens.
    pub what: String,
    /// Why it happens.
    pub why: String,
    /// The setting that applies from this caption on.
    pub setting: Setting,
}

/// The facts of a scenario that are not part of any node's state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setting {
    /// The nodes that a partition separates from the others.
    pub cut_off: Vec<u32>,
    /// The nodes that have acknowledged the last write.
    pub write_set: Vec<u32>,
    /// The nodes that respond to the last read.
    pub read_set: Vec<u32>,
}

impl Caption {
    /// Converts the caption to a trace event at `node`, or for the whole cluster if `node` is `None`. A diagram shows
    /// only `label`.
    #[must_use]
    pub fn event(&self, node: Option<u32>, label: &str) -> Event {
        Event {
            step: None,
            tick: None,
            us: None,
            node,
            clock: Vec::new(),
            kind: Kind::Phase,
            message: None,
            peer: None,
            name: Some(Name::Caption.as_str().to_owned()),
            about: Facts { note: serde_json::to_string(self).ok(), ..Facts::default() },
            text: label.to_owned(),
        }
    }

    /// Extracts the caption from a trace event, if it has one. Crash and start events can carry captions too. One of
    /// kind `Tell` is a remark, which has no row in a diagram.
    #[must_use]
    pub fn of(event: &Event) -> Option<Self> {
        (event.name() == Name::Caption).then(|| serde_json::from_str(event.remark()).ok())?
    }
}
