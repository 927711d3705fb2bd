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
    /// The memory that the event takes.
    fn bytes(&self) -> usize;
}

/// The events kept. An entry of the log may cause several with the same counter, so a position never stands between them:
/// an answer has all events of an entry or none.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(bound(serialize = "E: Event", deserialize = "E: Event + Deserialize<'de>"))]
pub(super) struct Journal<E> {
    events: Events<E>,
    bytes: u64,
    /// The counter of the last event dropped; 0 if there is none. A watcher that has seen it can get all later events.
    dropped: u64,
}

impl<E> Default for Journal<E> {
    fn default() -> Self {
        Self { events: Events::default(), bytes: 0, dropped: 0 }
    }
}

/// The answer to a watcher: the events since its last call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watched<E> {
    /// Each event with its position, in the log's order and without a gap.
    pub events: Vec<(Position, E)>,
    /// The `since` for the next call: the watcher has seen everything up to there.
    pub next: u64,
}

/// Collects the events for one answer: some entries of the log, each whole.
pub(super) struct Pager<E> {
    events: Vec<(Position, E)>,
    bytes: usize,
    limit: usize,
}

impl<E> Pager<E> {
    pub(super) const fn new(limit: usize) -> Self {
        Self { events: Vec::new(), bytes: 0, limit }
    }

    /// Whether the answer takes another event.
    pub(super) fn has_room(&self, at: Position, bytes: usize) -> bool {
        let is_begun = !mutant!(TxnEventsParted) && self.events.last().is_some_and(|(last, _)| *last == at);
        is_begun || self.events.len() < self.limit && self.fits(bytes)
    }

    /// Whether so many bytes fit into a message.
    pub(super) fn fits(&self, bytes: usize) -> bool {
        self.events.is_empty() || self.bytes + bytes <= Limits::PAGE_BYTES
    }

    pub(super) fn push(&mut self, at: Position, event: E, bytes: usize) {
        self.bytes += bytes;
        self.events.push((at, event));
    }

    /// The answer, if all that is wanted up to this entry is in it.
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

    /// The counter of the last event dropped.
    pub(super) const fn dropped(&self) -> u64 {
        self.dropped
    }

    /// An empty journal for the events after this counter.
    pub(super) fn after(dropped: u64) -> Self {
        Self { dropped, ..Self::default() }
    }

    /// The counter of the last event; 0 if there never was one.
    pub(super) fn last(&self) -> u64 {
        self.events.rows.last().map_or(self.dropped, |row| row.event.0.counter)
    }

    /// The events after the entry `since` that match `wanted`, at most `limit` and the rest of the last entry.
    ///
    /// `applied` is the last entry applied. When no events are left, the watcher continues from there; so a watcher of
    /// a prefix that seldom changes does not fall behind the journal.
    pub(super) fn since(
        &self,
        since: u64,
        limit: usize,
        applied: u64,
        wanted: impl Fn(&E) -> bool,
    ) -> Result<Watched<E>, Refusal> {
        if since < self.dropped && !mutant!(ForgottenIsSkipped) {
            return Err(Refusal::Forgotten { since, oldest: self.dropped });
        }
        let mut page = Pager::new(limit);
        for (at, event) in self.events.after(since) {
            if !wanted(event) {
                continue;
            }
            if !page.has_room(*at, event.bytes()) {
                // The events between the last one returned and this one did not match, so the next call can skip them.
                return Ok(page.until(if mutant!(FullPageSkips) { at.counter } else { at.counter - 1 }));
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

/// The stored events. As in a table, copies share their data, and the sum of the rows' hashes is known. But events are
/// only added at one end and removed at the other, so this needs no search tree.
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
        // Several events may have this counter, so none of them is what the search looks for.
        let order = |row: &Row<E>| row.event.0.counter.cmp(&counter).then(Ordering::Less);
        let first = self.rows.binary_search_by(order).unwrap_or_else(|place| place);
        self.rows.focus().narrow(first..).into_iter().map(|row| &row.event)
    }
}

/// Each event follows its counter.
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
        deserializer.deserialize_seq(Reading(PhantomData))
    }
}

/// Deserializes events one by one: it does not trust a length in the input, and requires their order.
struct Reading<E>(PhantomData<E>);

impl<'de, E: Clone + Serialize + Deserialize<'de>> Visitor<'de> for Reading<E> {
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
