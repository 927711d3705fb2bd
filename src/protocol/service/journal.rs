//! A bounded buffer of a service's latest events in log order, for watchers.

use std::cmp::Ordering;
use std::fmt;
use std::marker::PhantomData;

use imbl::Vector;
use serde::de::{Deserializer, Error as _, SeqAccess, Visitor};
use serde::ser::{SerializeSeq, Serializer};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::Xxh64;

use super::limits::Limits;
use super::reply::{Position, Refusal};
use super::table::digest;

/// An event that a journal keeps.
pub(super) trait Event: Clone + Serialize {
    /// The event's size in bytes.
    fn bytes(&self) -> usize;
}

/// The retained events. One log entry may cause several events with the same revision. A watcher cannot resume between
/// them, so a response has all events of an entry or none.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(bound(serialize = "E: Event", deserialize = "E: Event + Deserialize<'de>"))]
pub(super) struct Journal<E> {
    events: Events<E>,
    bytes: u64,
    /// The revision of the last dropped event; 0 if there is none. A watcher can resume from this revision or any later
    /// one.
    dropped: u64,
}

impl<E> Default for Journal<E> {
    fn default() -> Self {
        Self { events: Events::default(), bytes: 0, dropped: 0 }
    }
}

/// The response to a watcher: the events since its last call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watched<E> {
    /// Each event with its position, in the log's order and without a gap.
    pub events: Vec<(Position, E)>,
    /// The `since` argument for the watcher's next call. The watcher has seen all matching events up to this revision.
    pub next: u64,
}

/// Collects the events for one response, without splitting the events of a log entry.
pub(super) struct Pager<E> {
    events: Vec<(Position, E)>,
    bytes: usize,
    limit: usize,
}

impl<E> Pager<E> {
    pub(super) const fn new(limit: usize) -> Self {
        Self { events: Vec::new(), bytes: 0, limit }
    }

    /// Whether this many more bytes fit into the response.
    pub(super) fn fits(&self, bytes: usize) -> bool {
        self.events.is_empty() || self.bytes + bytes <= Limits::PAGE_BYTES
    }

    pub(super) fn push(&mut self, at: Position, event: E, bytes: usize) {
        self.bytes += bytes;
        self.events.push((at, event));
    }

    /// Completes the response, which has all matching events up to the revision `next`.
    pub(super) fn until(self, next: u64) -> Watched<E> {
        Watched { events: self.events, next }
    }
}

impl<E: Event> Journal<E> {
    pub(super) fn push(&mut self, at: Position, event: E, limits: &Limits) {
        self.bytes += event.bytes() as u64;
        self.events.push((at, event));
        while self.events.len() > limits.events || self.bytes > limits.events_bytes {
            let Some((at, event)) = self.events.pop() else { break };
            self.bytes -= event.bytes() as u64;
            self.dropped = at.counter;
        }
    }

    /// The revision of the last dropped event.
    pub(super) const fn dropped(&self) -> u64 {
        self.dropped
    }

    /// An empty journal for the events after this revision.
    pub(super) fn after(dropped: u64) -> Self {
        Self { dropped, ..Self::default() }
    }

    /// The revision of the last event; 0 if there never was one.
    pub(super) fn last(&self) -> u64 {
        self.events.rows.last().map_or(self.dropped, |row| row.event.0.counter)
    }

    /// The events after revision `since` that match `wanted`. Returns at most `limit` events, plus any further events
    /// of the same log entry as the last one.
    ///
    /// `applied` is the last applied entry. If no events remain, the watcher resumes from that entry. This keeps a
    /// watcher of a rarely changed prefix from falling behind the journal.
    pub(super) fn since(
        &self,
        since: u64,
        limit: usize,
        applied: u64,
        wanted: impl Fn(&E) -> bool,
    ) -> Result<Watched<E>, Refusal> {
        check_retained(since, self.dropped)?;
        let mut page = Pager::new(limit);
        for (at, event) in self.events.after(since) {
            if !wanted(event) {
                continue;
            }
            if !page.accepts(*at, event.bytes()) {
                return Ok(page.end_before(at.counter));
            }
            page.push(*at, event.clone(), event.bytes());
        }
        Ok(page.until(since.max(applied)))
    }

    /// All events that are kept, in order.
    pub(super) fn all(&self) -> impl Iterator<Item = &(Position, E)> {
        self.events.after(0)
    }

    pub(super) fn digest(&self, hash: &mut Xxh64) {
        for part in [self.events.sum, self.bytes, self.dropped] {
            hash.update(&part.to_le_bytes());
        }
    }
}

/// A double-ended queue of events. As in a `Table`, copies share their data, and the sum of the rows' hashes is
/// maintained. Events are only added at one end and removed at the other, so it needs no search tree.
#[derive(Debug, Clone)]
struct Events<E> {
    rows: Vector<Row<E>>,
    sum: u64,
}

#[derive(Debug, Clone)]
struct Row<E> {
    event: (Position, E),
    digest: u64,
}

impl<E> Default for Events<E> {
    fn default() -> Self {
        Self { rows: Vector::new(), sum: 0 }
    }
}

impl<E: Clone + Serialize> Events<E> {
    fn len(&self) -> u64 {
        self.rows.len() as u64
    }

    fn push(&mut self, event: (Position, E)) {
        let digest = digest(&(event.0.counter, &event));
        self.sum = self.sum.wrapping_add(digest);
        self.rows.push_back(Row { event, digest });
    }

    /// Removes the oldest event.
    fn pop(&mut self) -> Option<(Position, E)> {
        let Row { event, digest } = self.rows.pop_front()?;
        self.sum = self.sum.wrapping_sub(digest);
        Some(event)
    }

    /// The events after an entry of the log, in order.
    fn after(&self, counter: u64) -> impl Iterator<Item = &(Position, E)> {
        // Several events may have this revision. The comparison never returns `Equal`, so the binary search ends after
        // all of them.
        let order = |row: &Row<E>| row.event.0.counter.cmp(&counter).then(Ordering::Less);
        let first = self.rows.binary_search_by(order).unwrap_or_else(|index| index);
        self.rows.focus().narrow(first..).into_iter().map(|row| &row.event)
    }
}

/// Serializes each event as its revision followed by the event.
impl<E: Clone + Serialize> Serialize for Events<E> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut rows = serializer.serialize_seq(Some(self.rows.len()))?;
        for Row { event, .. } in &self.rows {
            rows.serialize_element(&(event.0.counter, event))?;
        }
        rows.end()
    }
}

impl<'de, E: Clone + Serialize + Deserialize<'de>> Deserialize<'de> for Events<E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(RowsVisitor(PhantomData))
    }
}

/// Deserializes events one by one, without trusting the input's length prefix, and checks that they are in order.
struct RowsVisitor<E>(PhantomData<E>);

impl<'de, E: Clone + Serialize + Deserialize<'de>> Visitor<'de> for RowsVisitor<E> {
    type Value = Events<E>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the events of a journal")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut rows: A) -> Result<Events<E>, A::Error> {
        let mut events = Events::default();
        let mut last = 0;
        while let Some((counter, event)) = rows.next_element::<(u64, (Position, E))>()? {
            if counter < last || counter != event.0.counter {
                return Err(A::Error::custom("event out of order"));
            }
            last = counter;
            events.push(event);
        }
        Ok(events)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A watch has no gaps: it fails if events after `since` were compacted.
pub(super) fn check_retained(since: u64, oldest: u64) -> Result<(), Refusal> {
    mutant!(ForgottenIsSkipped => return Ok(()));
    if since >= oldest { Ok(()) } else { Err(Refusal::Forgotten { since, oldest }) }
}

impl<E> Pager<E> {
    /// Whether another event fits into the response. The events of one entry always stay together.
    pub(super) fn accepts(&self, at: Position, bytes: usize) -> bool {
        let is_same_entry = self.events.last().is_some_and(|(last, _)| *last == at);
        mutant!(TxnEventsParted => let is_same_entry = false);
        is_same_entry || (self.events.len() < self.limit && self.fits(bytes))
    }

    /// Completes a response that is full. `revision` is that of the first event that did not fit, and the next call
    /// resumes there. Any events between the last returned one and `revision` did not match, so skipping them is safe.
    pub(super) fn end_before(self, revision: u64) -> Watched<E> {
        mutant!(FullPageSkips => return self.until(revision));
        self.until(revision - 1)
    }
}
