//! Records what clients observe, and checks whether the results are linearizable.
//!
//! This crate is internal to Synod. Its items may change in any release.
//!
//! A [`Recorder`] records on the client side when each operation began, when it ended, and its result. The checker,
//! [`check()`], decides for each object (a key, a file, a lock ...) whether the history is *linearizable*: whether
//! there is an order in which each operation takes effect at a moment between its beginning and its end, and every
//! result is the one that the object's sequential specification ([`models`]) gives. If there is none, the report shows
//! a counterexample: a small set of operations that contradict each other, and the states that the last one could have
//! observed.
//!
//! Herlihy and Wing's "Linearizability" gives the definition and proves that each object can be checked separately
//! (locality); Wing and Gong's "Testing and Verifying Concurrent Objects" describes the search; Lowe's "Testing for
//! linearizability" adds the cache of visited configurations.
//!
//! # Outcomes
//!
//! | event | what is known | what the checker does |
//! |---|---|---|
//! | `return` | the operation took effect between its two events, with this result | orders it with this result |
//! | `fail` | definite: it had no effect | drops it |
//! | `unknown` | indefinite: no response, or an indefinite fault | lets it take effect at any later time, or never |
//! | none | the recording ended first | the same as for `unknown` |
//!
//! A refusal that reveals the object's state, such as a failed compare-and-set, is a `return` with a result of its own.
//!
//! # The file
//!
//! JSON lines. The first holds the version, each further one an event, in the order in which they happened; so
//! `time_ns`, nanoseconds since the recording began, never decreases. Readers ignore unknown members.
//!
//! ```text
//! {"type":"history","version":1}
//! {"type":"invoke","process":3,"time_ns":1200,"op":"kv.put","key":"a","value":"1"}
//! {"type":"invoke","process":4,"time_ns":1900,"op":"kv.get","key":"a"}
//! {"type":"return","process":3,"time_ns":2500,"answer":"written","version":1}
//! {"type":"unknown","process":4,"time_ns":9000,"reason":"no answer"}
//! ```
//!
//! A process runs one operation at a time: its next event after an `invoke` is that operation's end. After an `unknown`
//! it may begin another operation, while the first one stays open. [`Op`] lists the operations with their members,
//! [`Answer`] the results.
//!
//! # Caveats
//!
//! - The checker assumes that objects are empty at first: a history from a cluster that already held data may look
//!   invalid.
//! - The search takes exponential time in the worst case, so it has a budget; beyond it a history is *undecided*. Many
//!   concurrent writes to one object are expensive, and so are many writes of unknown outcome with different effects.
//! - A call retried after a broken connection is two calls to the cluster. Unless the service deduplicates them, the
//!   history must show two operations.
//! - A transaction (`kv.txn`) connects its keys, which are then checked together: that takes more steps. Its comparisons
//!   are recorded by value, because the version that a call of unknown outcome wrote is not known. Its operations are puts,
//!   gets and removals: a put that names a session has no model there.
//! - A session connects the keys that end with it. No client observes when it expires, only that it has; by then its
//!   TTL must have passed. Watches and lists of such keys are not checked.
//! - Lists ([`Op::Lists`]) are checked for ordering anomalies: their reads imply dependencies between the operations,
//!   and if these form a cycle, the report names it as Adya does (G0, G1c, G-single, G2). No search is needed, however
//!   many clients there are.
//! - Watches and key lists are checked against the revisions that clients received ([`Event::Return`]), not by a
//!   search: each change is delivered once, in order, to every watcher of its key, whichever node it calls; and a list
//!   shows the state that results from the changes up to its revision. A write of unknown outcome that no watcher
//!   observed may explain a row of a list.

mod answer;
mod changes;
mod check;
mod display;
mod event;
mod file;
mod index_set;
mod lists;
pub mod models;
mod objects;
mod observed;
mod recorder;
mod search;
#[cfg(test)]
mod tests;
mod witness;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use answer::{Answer, Change, Post, Row};
pub use check::check_alone;
pub use check::{ObjectReport, Options, Report, Verdict, check};
pub use event::{Element, Event, Held, Kind, Object, Op};
pub use file::{ReadError, VERSION};
pub use recorder::{Pending, Process, Recorder};
pub use witness::Witness;

/// The time of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// The event's index, from 0; it orders events of the same nanosecond.
    pub position: usize,
    /// Nanoseconds since the recording began.
    pub time_ns: u64,
}

/// One operation of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    /// The client.
    pub process: u64,
    /// The requested operation.
    pub op: Op,
    /// When it began.
    pub invoked: Moment,
    /// When it ended, and the answer; `None` if the outcome is unknown.
    pub returned: Option<(Moment, Answer)>,
    /// The revision of the write or read, if the response has one.
    pub revision: Option<u64>,
}

/// All operations that took effect or may have, grouped by object and ordered by invocation time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    objects: BTreeMap<Object, Vec<Operation>>,
    failed: usize,
}

/// Why a sequence of events is no valid history.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum EventError {
    /// A process began an operation before its last one had ended.
    #[error("process {0} invokes an operation while another is pending")]
    Busy(u64),
    /// A process ended an operation that it had not begun.
    #[error("process {0} completes an operation, but has none pending")]
    Idle(u64),
    /// The clock went backwards.
    #[error("time goes backwards from {before} to {after} ns")]
    Backwards {
        /// The time of the previous event.
        before: u64,
        /// The time of this event.
        after: u64,
    },
    /// An element is appended to a list twice, so a read could not show which of the two appends it observed.
    #[error("element {element:?} is appended to list {list:?} twice; each append needs a unique element")]
    Again {
        /// The list.
        list: String,
        /// The element.
        element: String,
    },
    /// The answer belongs to another kind of operation.
    #[error("'{answer}' is not a valid result of {op}")]
    Misfit {
        /// The operation.
        op: String,
        /// Its answer.
        answer: String,
    },
}

impl History {
    /// Builds a history from events in the order in which they happened.
    ///
    /// # Errors
    /// The index of the first event that contradicts those before it, and why.
    pub fn from_events(events: impl IntoIterator<Item = Event>) -> Result<Self, (usize, EventError)> {
        let mut builder = Builder::default();
        for (position, event) in events.into_iter().enumerate() {
            builder.take(event).map_err(|error| (position, error))?;
        }
        Ok(builder.finish())
    }

    /// The operations of each object.
    #[must_use]
    pub const fn objects(&self) -> &BTreeMap<Object, Vec<Operation>> {
        &self.objects
    }

    /// How many operations had no effect.
    #[must_use]
    pub const fn failed(&self) -> usize {
        self.failed
    }

    /// How many operations took effect, or may have.
    #[must_use]
    pub fn count(&self) -> usize {
        self.objects.values().map(Vec::len).sum()
    }

    /// How many operations have an unknown outcome.
    #[must_use]
    pub fn open(&self) -> usize {
        self.objects.values().flatten().filter(|operation| operation.returned.is_none()).count()
    }
}

/// Builds a history by pairing each invocation event with its completion event.
#[derive(Debug, Default)]
struct Builder {
    running: BTreeMap<u64, Operation>,
    /// The elements appended to lists so far.
    appended: BTreeSet<Element>,
    ended: Vec<Operation>,
    failed: usize,
    events: usize,
    time_ns: u64,
}

impl Builder {
    fn take(&mut self, event: Event) -> Result<(), EventError> {
        let time_ns = event.time_ns();
        if time_ns < self.time_ns {
            return Err(EventError::Backwards { before: self.time_ns, after: time_ns });
        }
        let moment = Moment { position: self.events, time_ns };
        let process = event.process();
        match event {
            Event::Invoke { op, .. } => {
                if self.running.contains_key(&process) {
                    return Err(EventError::Busy(process));
                }
                if let Op::Lists { append, .. } = &op {
                    for new in append {
                        if !self.appended.insert(new.clone()) {
                            let Element { list, element } = new.clone();
                            return Err(EventError::Again { list, element });
                        }
                    }
                }
                self.running
                    .insert(process, Operation { process, op, invoked: moment, returned: None, revision: None });
            }
            Event::Return { answer, revision, .. } => {
                let mut operation = self.running.remove(&process).ok_or(EventError::Idle(process))?;
                if !operation.op.admits(&answer) {
                    return Err(EventError::Misfit { op: operation.op.to_string(), answer: answer.to_string() });
                }
                if let (Op::OpenSession { session, .. }, Answer::Posted { id }) = (&mut operation.op, &answer) {
                    *session = Some(id.clone());
                }
                (operation.returned, operation.revision) = (Some((moment, answer)), revision);
                self.ended.push(operation);
            }
            Event::Fail { .. } => {
                self.running.remove(&process).ok_or(EventError::Idle(process))?;
                self.failed += 1;
            }
            Event::Unknown { .. } => {
                let operation = self.running.remove(&process).ok_or(EventError::Idle(process))?;
                self.ended.push(operation);
            }
        }
        self.time_ns = time_ns;
        self.events += 1;
        Ok(())
    }

    /// Completes the history. Operations that are still running get an unknown outcome.
    fn finish(self) -> History {
        let mut all: Vec<Operation> = self.ended.into_iter().chain(self.running.into_values()).collect();
        all.sort_by_key(|operation| operation.invoked);
        History { objects: objects::by_object(all), failed: self.failed }
    }
}

impl Operation {
    /// The answer, if the outcome is known.
    #[must_use]
    pub fn answer(&self) -> Option<&Answer> {
        self.returned.as_ref().map(|(_, answer)| answer)
    }

    /// The completion time; infinite if the outcome is unknown.
    fn ended(&self) -> Moment {
        self.returned.as_ref().map_or(Moment { position: usize::MAX, time_ns: u64::MAX }, |(at, _)| *at)
    }

    /// Whether this operation precedes `other` in real time.
    fn returned_before(&self, other: &Self) -> bool {
        self.ended() < other.invoked
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {}: {}, {}", self.process, self.op, millis(self.invoked.time_ns))?;
        match &self.returned {
            Some((at, answer)) => write!(f, " to {} ms: {answer}", millis(at.time_ns)),
            None => write!(f, " ms, outcome unknown"),
        }
    }
}

/// Formats a time as milliseconds with three decimals.
fn millis(time_ns: u64) -> String {
    format!("{}.{:03}", time_ns / 1_000_000, time_ns / 1000 % 1000)
}
