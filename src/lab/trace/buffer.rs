//! Stores a node's events as bytes.
//!
//! As a struct, an event takes some 260 bytes and a heap-allocated clock; encoded, about 70 bytes, because most
//! events use few of the fields. All events share one buffer, oldest first, so storing an event needs no
//! allocation of its own. Events are decoded only when the trace is read.

use std::borrow::Cow;
use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use synod_base::clock::unix_us;
use synod_protocol::clock::VectorClock;
use synod_protocol::description::Description;
use synod_protocol::eventual::state::Stamp;
use synod_protocol::types::{Ballot, NodeId, Value};

use super::{Kind, MessageId, Name};

/// An event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Entry<'a> {
    /// Microseconds since the node started; in the lab's record, since 1970.
    pub(super) us: u64,
    pub(super) clock: Cow<'a, VectorClock>,
    pub(super) kind: Kind,
    pub(super) message: Option<MessageId>,
    pub(super) peer: Option<NodeId>,
    pub(super) about: Description,
}

/// The newest events, up to a limit.
#[derive(Debug, Default)]
pub(super) struct EventBuffer {
    bytes: VecDeque<u8>,
    /// The end of each event, as an offset from the first byte ever stored.
    ends: VecDeque<usize>,
    /// How many bytes were removed so far.
    evicted: usize,
    /// The buffer for encoding an event.
    scratch: Vec<u8>,
}

impl EventBuffer {
    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Stores an event, and evicts the oldest if the buffer is at `capacity`.
    pub(super) fn push(&mut self, entry: &Entry<'_>, capacity: usize) {
        if self.len() >= capacity
            && let Some(end) = self.ends.pop_front()
        {
            self.bytes.drain(..end - self.evicted);
            self.evicted = end;
        }
        self.scratch.clear();
        entry.encode(&mut self.scratch);
        self.bytes.extend(&self.scratch);
        self.ends.push_back(self.evicted + self.bytes.len());
    }

    /// The events from this index on, counted from the oldest that is stored.
    pub(super) fn starting_at(&self, first: usize) -> impl Iterator<Item = Entry<'static>> {
        let start = first.checked_sub(1).and_then(|before| self.ends.get(before)).map_or(0, |end| end - self.evicted);
        let mut bytes = self.bytes.range(start..).copied();
        let mut start = start + self.evicted;
        self.ends.iter().skip(first).map(move |&end| {
            let event: Vec<u8> = bytes.by_ref().take(end - start).collect();
            start = end;
            Entry::decode(&event).expect("an event encoded by this buffer must decode")
        })
    }
}

/// The encoded form of an event. An absent field takes one byte.
#[derive(Serialize, Deserialize)]
struct EncodedEvent<'a, C> {
    us: u64,
    clock: C,
    kind: Kind,
    message: Option<(u32, u64)>,
    peer: Option<u32>,
    #[serde(borrow)]
    about: EncodedDescription<'a>,
}

/// See [`Description`].
#[derive(Serialize, Deserialize)]
struct EncodedDescription<'a> {
    name: Option<&'a str>,
    instance: Option<&'a str>,
    ballot: Option<(u64, u32)>,
    value: Option<&'a str>,
    accepted: Option<(u64, u32)>,
    promised: Option<(u64, u32)>,
    counter: Option<u64>,
    entries: Option<u64>,
    committed: Option<u64>,
    call: Option<u64>,
    entry: Option<(u64, u32)>,
    stamp: Option<(u64, u32)>,
    note: Option<&'a str>,
}

/// The entries of a vector clock.
struct Counts<'a>(&'a VectorClock);

impl Serialize for Counts<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|(node, count)| (node.number(), count)))
    }
}

impl Entry<'_> {
    /// An event that has no vector clock, at the current Unix time.
    pub(super) fn local(kind: Kind, about: Description) -> Entry<'static> {
        Entry { us: unix_us(), clock: Cow::default(), kind, message: None, peer: None, about }
    }

    pub(super) fn is_named(&self, name: Name) -> bool {
        self.about.name.as_deref() == Some(name.as_str())
    }

    pub(super) fn into_owned(self) -> Entry<'static> {
        let Self { us, clock, kind, message, peer, about } = self;
        Entry { us, clock: Cow::Owned(clock.into_owned()), kind, message, peer, about }
    }

    pub(super) fn encode(&self, into: &mut Vec<u8>) {
        let Description { instance, value, name, note, counter, entries, committed, call, .. } = &self.about;
        let ballot = |ballot: &Option<Ballot>| ballot.map(|ballot| (ballot.round, ballot.node.number()));
        let stamp = |stamp: &Option<Stamp>| stamp.map(|stamp| (stamp.clock, stamp.server.number()));
        let about = EncodedDescription {
            name: name.as_deref(),
            instance: instance.as_ref().map(|instance| instance.as_str()),
            ballot: ballot(&self.about.ballot),
            value: value.as_ref().map(Value::as_str),
            accepted: ballot(&self.about.accepted),
            promised: ballot(&self.about.promised),
            counter: *counter,
            entries: *entries,
            committed: *committed,
            call: *call,
            entry: stamp(&self.about.entry),
            stamp: stamp(&self.about.stamp),
            note: note.as_deref(),
        };
        let plain = EncodedEvent {
            us: self.us,
            clock: Counts(&self.clock),
            kind: self.kind,
            message: self.message.map(|id| (id.from.number(), id.count)),
            peer: self.peer.map(NodeId::number),
            about,
        };
        // Appending to a vector cannot fail.
        _ = postcard::to_extend(&plain, into);
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Entry<'static>> {
        let EncodedEvent::<Vec<(u32, u64)>> { us, clock: counts, kind, message, peer, about } =
            postcard::from_bytes(bytes).ok()?;
        let mut clock = VectorClock::default();
        counts.into_iter().for_each(|(id, count)| clock.raise_to(node(id), count));
        let ballot = |parts: Option<(u64, u32)>| parts.map(|(round, id)| Ballot { round, node: node(id) });
        let stamp = |parts: Option<(u64, u32)>| parts.map(|(clock, id)| Stamp { clock, server: node(id) });
        let words = |text: Option<&str>| text.map(|text| Cow::Owned(text.to_owned()));
        let about = Description {
            name: words(about.name),
            instance: about.instance.and_then(|name| name.parse().ok()),
            ballot: ballot(about.ballot),
            value: about.value.map(Value::new),
            accepted: ballot(about.accepted),
            promised: ballot(about.promised),
            counter: about.counter,
            entries: about.entries,
            committed: about.committed,
            call: about.call,
            entry: stamp(about.entry),
            stamp: stamp(about.stamp),
            note: words(about.note),
        };
        let message = message.map(|(from, count)| MessageId { from: node(from), count });
        Some(Entry { us, clock: Cow::Owned(clock), kind, message, peer: peer.map(node), about })
    }
}

/// Converts a stored number to a node ID, or to the ID that stands for a lab client.
fn node(number: u32) -> NodeId {
    NodeId::new(number).unwrap_or(NodeId::GUEST)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An event with all fields, or with almost none.
    fn entry(number: u64, full: bool) -> Entry<'static> {
        let (one, two) = (node(8000), NodeId::GUEST);
        let ballot = |round| Some(Ballot { round, node: two });
        let about = Description {
            name: Some(Cow::Borrowed("Promise")),
            instance: "é".parse().ok(),
            ballot: ballot(u64::MAX),
            value: Some(Value::new(&"ü".repeat(200))),
            accepted: ballot(2),
            promised: ballot(3),
            counter: Some(0),
            entries: Some(u64::MAX),
            committed: Some(4),
            call: Some(5),
            entry: Some(Stamp { clock: 6, server: one }),
            stamp: Some(Stamp { clock: 7, server: one }),
            note: Some(Cow::Borrowed("")),
        };
        Entry {
            us: number,
            clock: Cow::Owned(format!("7:1,8000:{}", number + 1).parse().unwrap()),
            kind: if full { Kind::Violation } else { Kind::Start },
            message: full.then_some(MessageId { from: one, count: 9 }),
            peer: full.then_some(two),
            about: if full { about } else { Description::default() },
        }
    }

    #[test]
    fn events_round_trip_and_oldest_are_evicted() {
        let mut buffer = EventBuffer::default();
        let entries: Vec<Entry<'_>> = (0..40).map(|number| entry(number, number % 3 == 0)).collect();
        for (at, entry) in entries.iter().enumerate() {
            buffer.push(entry, 7);
            let oldest = (at + 1).saturating_sub(7);
            assert_eq!(buffer.len(), at + 1 - oldest);
            for first in 0..=buffer.len() {
                assert_eq!(buffer.starting_at(first).collect::<Vec<_>>(), entries[oldest + first..=at]);
            }
        }
        buffer.clear();
        assert_eq!(buffer.starting_at(0).count(), 0);
        buffer.push(&entries[0], 7);
        assert_eq!(buffer.starting_at(0).collect::<Vec<_>>(), entries[..1]);
    }

    #[test]
    fn encoded_send_event_takes_under_90_bytes() {
        let mut buffer = EventBuffer::default();
        let about = Description {
            name: Some(Cow::Borrowed("log.accept")),
            ballot: Some(Ballot { round: 3, node: node(8000) }),
            counter: Some(1 << 30),
            entries: Some(100),
            committed: Some(1 << 30),
            ..Description::default()
        };
        let clock = format!("8000:{0},8001:{0},8002:{0}", 1 << 30).parse().unwrap();
        let message = Some(MessageId { from: node(8000), count: 1 << 30 });
        let clock = Cow::Owned(clock);
        buffer.push(&Entry { us: 1 << 40, clock, kind: Kind::Send, message, peer: Some(node(8001)), about }, 9);
        assert!(buffer.bytes.len() < 90, "{}", buffer.bytes.len());
    }
}
