//! Records a lab node's state changes, and keeps the trace of the last scenario of each teaching topic.
//!
//! Comparing the state after every input is too slow for normal operation. So a node does that only while a scenario
//! requests it, and otherwise only when its election role changes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use synod_base::clock::unix_us;
use synod_protocol::host::Host;

use super::{NodeState, ObjectNames, Topic};
use crate::trace::ring::Row;
use crate::trace::{Facts, Kind, Name, Trace};

const MAX_CHANGES: usize = 128;

/// Records a lab node's states for the topic views.
#[derive(Debug, Default)]
pub struct Recorder {
    /// Whether `watched_until` may be in the future. While this is `false`, the driver does not need to take the lock.
    is_watched: AtomicBool,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    watched_until: Option<Instant>,
    changes: VecDeque<Change>,
    last_used: ObjectNames,
    replays: BTreeMap<Topic, (u64, Arc<Trace>)>,
    last_replay: Option<(u64, u64, Arc<Trace>)>,
}

/// A node's new state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The number of the next event in the node's trace.
    pub seq: u64,
    /// The new state.
    pub state: NodeState,
}

impl Recorder {
    /// Enables the recording of every change for this duration.
    pub fn watch(&self, duration: Duration) {
        let mut inner = self.inner.lock();
        inner.watched_until = Some(Instant::now() + duration);
        self.is_watched.store(true, Ordering::Relaxed);
    }

    /// Whether states are being recorded for a reader.
    #[must_use]
    pub fn is_watched(&self) -> bool {
        self.is_watched.load(Ordering::Relaxed)
    }

    /// The node's present state.
    #[must_use]
    pub fn state_of(&self, host: &Host) -> NodeState {
        NodeState::with_last_used(host, &mut self.inner.lock().last_used)
    }

    /// Notes the use of a register. Files and locks need no such note, because the replicated log shows their use.
    pub fn use_register(&self, name: &str) {
        self.inner.lock().last_used.insert(Topic::Quorum.name().to_owned(), name.to_owned());
    }

    /// Records a state and returns it, unless it equals the last one.
    pub(crate) fn record(&self, mut change: Change) -> Option<NodeState> {
        let mut inner = self.inner.lock();
        self.is_watched.store(inner.watched_until > Some(Instant::now()), Ordering::Relaxed);
        change.state.is_watched = self.is_watched();
        if inner.changes.back().is_some_and(|last| last.state == change.state) {
            return None;
        }
        if inner.changes.len() == MAX_CHANGES {
            inner.changes.pop_front();
        }
        inner.changes.push_back(change.clone());
        Some(change.state)
    }

    /// Returns the node's state just before event number `seq`, followed by all later changes.
    #[must_use]
    pub fn since(&self, seq: u64) -> Vec<Change> {
        let changes = &self.inner.lock().changes;
        changes.range(changes.partition_point(|change| change.seq <= seq).saturating_sub(1)..).cloned().collect()
    }

    /// Stores the trace of a topic's last scenario. `seq` is the number of the next event in the node's own trace.
    pub fn keep_replay(&self, topic: Topic, trace: Trace, seq: u64) {
        let (mut inner, trace) = (self.inner.lock(), Arc::new(trace));
        inner.replays.insert(topic, (unix_us(), Arc::clone(&trace)));
        inner.last_replay = Some((seq, unix_us(), trace));
    }

    /// Discards the recorded replays.
    pub fn clear_replays(&self) {
        let mut inner = self.inner.lock();
        (inner.replays, inner.last_replay, inner.last_used) = Default::default();
    }

    /// The trace of the most recent scenario of any topic, with the number of the node's first event after that
    /// scenario, and the Unix time of its end.
    #[must_use]
    pub fn last_replay(&self) -> Option<(u64, u64, Arc<Trace>)> {
        self.inner.lock().last_replay.clone()
    }

    /// The Unix time at which a topic's last scenario ended, and the scenario's trace.
    #[must_use]
    pub fn replay(&self, topic: Topic) -> Option<(u64, Arc<Trace>)> {
        self.inner.lock().replays.get(&topic).cloned()
    }
}

/// Inserts state changes among a node's events, whose numbers are all below `next`. `now_us` is the node's time.
pub fn interleave(rows: &mut Vec<Row>, changes: &[Change], next: u64, now_us: u64) {
    for &Change { seq, ref state } in changes.iter().rev().filter(|change| change.seq <= next) {
        let at = rows.partition_point(|row| row.seq < seq);
        let row = Row {
            seq,
            us: rows.get(at.saturating_sub(1)).map_or(now_us, |row| row.us),
            clock: String::new(),
            kind: Kind::Tell,
            message: None,
            peer: None,
            name: Some(Name::State.as_str().to_owned()),
            about: Facts { note: serde_json::to_string(state).ok(), ..Facts::default() },
            text: "its state changes".to_owned(),
        };
        rows.insert(at, row);
    }
}
