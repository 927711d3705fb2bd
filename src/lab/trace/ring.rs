//! Records a node's newest events.
//!
//! The driver records events, so recording must be cheap: the ring stores an event as a few bytes
//! (`super::buffer`), and formats text only when the trace is read. It omits frequent events that would displace the
//! others: heartbeats, log messages that repeat the previous one between the same two nodes, overlay maintenance, and
//! anti-entropy requests of the eventual board that found nothing new. An Accept is one event, however many entries it
//! carries.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use synod_protocol::Message;
use synod_protocol::clock::Stamp;
use synod_protocol::description::Description;
use synod_protocol::durable::Durable;
use synod_protocol::log::trace::Repeated;
use synod_protocol::types::NodeId;
use synod_xmlrpc::flattened::flattened;

use super::MessageId;
use super::buffer::{Entry, EventBuffer};
use super::record::{Extent, Files, Writer};
use super::{Era, Facts, Gap, Kind, Name};
use crate::topics::{Change, NodeState, Recorder};

/// The number of events kept; older ones are evicted.
pub(crate) const CAPACITY: usize = 1 << 16;

/// The newest events of one node.
#[derive(Debug)]
pub struct Ring {
    on: AtomicBool,
    started: Instant,
    inner: Mutex<Inner>,
    topics: Recorder,
}

#[derive(Debug, Default)]
struct Inner {
    entries: EventBuffer,
    /// The number of the next event.
    next: u64,
    /// The last log message between this node and each other one, per direction.
    last_messages: BTreeMap<(bool, NodeId), Repeated>,
    /// A lab node also writes its events to the lab's record.
    record: Option<Writer>,
}

flattened! {
    /// An event as clients read it: like [`super::Event`], but the clock is text, `8000:12,8001:4`, and the time counts
    /// from the node's start.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Row {
        /// The event's number on this node.
        pub seq: u64,
        /// Microseconds since the node started.
        pub us: u64,
        /// The vector clock.
        pub clock: String,
        /// The kind of event.
        pub kind: Kind,
        /// The message's id.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub message: Option<String>,
        /// The other node of the message.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub peer: Option<u32>,
        /// The name of the message, record or result.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub name: Option<String>,
        flat about: Facts,
        /// The full description, for people.
        pub text: String,
    }
}

/// A range of events, in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The events.
    pub rows: Vec<Row>,
    /// The event number to pass as `since` in the next read.
    pub next: u64,
    /// How many of the requested events were already removed.
    pub lost: u64,
    /// The current time, in microseconds since the node started.
    pub now_us: u64,
}

impl Ring {
    /// Creates an empty ring, switched on or off.
    #[must_use]
    pub fn new(on: bool) -> Self {
        Self { on: AtomicBool::new(on), started: Instant::now(), inner: Mutex::default(), topics: Recorder::default() }
    }

    /// The recorder of the node's state changes. Its entries refer to this ring's event numbers.
    #[must_use]
    pub const fn topics(&self) -> &Recorder {
        &self.topics
    }

    /// Whether it records events.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.on.load(Ordering::Relaxed)
    }

    /// Switches recording on or off; recorded events stay.
    pub fn switch(&self, on: bool) {
        if self.on.swap(on, Ordering::Relaxed) && !on {
            self.add_gap(Gap::Off);
        }
    }

    /// Deletes all events; their numbers are not reused.
    pub fn clear(&self) {
        self.topics().clear_replays();
        let mut inner = self.inner.lock();
        inner.entries.clear();
        inner.last_messages.clear();
        inner.record.iter_mut().for_each(Writer::clear);
    }

    /// Records a local event of this node.
    pub fn record(&self, kind: Kind, stamp: &Stamp, about: impl FnOnce() -> Description) {
        if self.is_on() {
            let entry = Entry {
                us: self.now_us(),
                clock: Cow::Borrowed(&*stamp.vector),
                kind,
                message: None,
                peer: None,
                about: about(),
            };
            self.inner.lock().push(entry);
        }
    }

    /// Records an event of a message between this node and a peer. `stamp` is the clock of the event; for a message in
    /// transit, that of its send.
    pub fn message(&self, kind: Kind, stamp: &Stamp, id: Option<MessageId>, peer: NodeId, message: &Message) {
        // `Elsewhere` never travels. A node derives it from a response's envelope, so it may have no send.
        if !self.is_on() || message.is_upkeep() || matches!(message, Message::Elsewhere) {
            return;
        }
        let mut inner = self.inner.lock();
        let repeats = match kind {
            Kind::Send | Kind::Receive => inner.repeats(kind == Kind::Send, peer, message),
            _ => matches!(message, Message::Log(message) if message.is_idle()),
        };
        if !repeats {
            inner.push(Entry {
                us: self.now_us(),
                clock: Cow::Borrowed(&*stamp.vector),
                kind,
                message: id,
                peer: Some(peer),
                about: message.about(),
            });
        }
    }

    /// The events from this number on, at most `limit`.
    #[must_use]
    pub fn since(&self, since: u64, limit: usize) -> Page {
        let inner = self.inner.lock();
        let first = inner.next - inner.entries.len() as u64;
        // A number beyond `next` was never issued by this process; it may date from before a restart. In that case
        // start from the oldest event.
        let since = if since > inner.next { 0 } else { since };
        let from = since.max(first);
        // `from` is at least `first`, so the subtraction cannot underflow.
        let skipped = usize::try_from(from - first).unwrap_or(usize::MAX);
        let entries = inner.entries.starting_at(skipped).take(limit);
        let rows: Vec<Row> = (from..).zip(entries).map(|(seq, entry)| Row::of(seq, entry)).collect();
        Page { next: from + rows.len() as u64, lost: from - since, now_us: self.now_us(), rows }
    }

    /// The number that the next event will have.
    #[must_use]
    pub fn next(&self) -> u64 {
        self.inner.lock().next
    }

    /// The Unix time from which the events' times count, in microseconds.
    #[must_use]
    pub fn started_us(&self) -> u64 {
        synod_base::clock::unix_us_at(self.started)
    }

    fn now_us(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
}

/// The lab's record. All of these do nothing before [`Ring::keep_in`].
impl Ring {
    /// Writes all later events to these files too. `durable` is the state with which the node starts.
    pub fn keep_in(&self, files: Files, durable: &Durable) {
        self.inner.lock().record = Some(Writer::open(files, durable));
        if !self.is_on() {
            self.add_gap(Gap::Off);
        }
    }

    /// The node's files, and the events that they hold.
    #[must_use]
    pub fn files(&self) -> Option<(Files, Extent)> {
        self.inner.lock().record.as_ref()?.extent()
    }

    /// Records that the following events belong to this era.
    pub fn enter(&self, era: Era) {
        self.with_record(|record| record.append(era.entry()));
        if !self.is_on() {
            self.add_gap(Gap::Off);
        }
    }

    /// Records the node's state, unless it equals the last one.
    pub fn record_state(&self, state: NodeState) {
        if let Some(state) = self.topics.record(Change { seq: self.next(), state }) {
            let about = Description::named(Name::State.as_str(), serde_json::to_string(&state).unwrap_or_default());
            self.with_record(|record| record.append(Entry::local(Kind::Tell, about)));
        }
    }

    /// Notes that events are missing here.
    pub fn add_gap(&self, why: Gap) {
        self.with_record(|record| record.add_gap(why));
    }

    /// Reports that the store has written every record so far. The driver calls this before it sends what depends on them.
    pub fn on_saved(&self) {
        self.with_record(Writer::on_saved);
    }

    fn with_record(&self, change: impl FnOnce(&mut Writer)) {
        self.inner.lock().record.as_mut().map(change);
    }
}

impl Inner {
    fn push(&mut self, entry: Entry<'_>) {
        self.entries.push(&entry, CAPACITY);
        self.next += 1;
        if let Some(record) = &mut self.record {
            record.append(entry);
        }
    }

    /// Whether a message only repeats the previous one in its direction between the same two nodes.
    fn repeats(&mut self, sent: bool, peer: NodeId, message: &Message) -> bool {
        let Message::Log(message) = message else { return false };
        message.repeats(self.last_messages.entry((sent, peer)).or_default())
    }
}

impl Row {
    /// An event that has no vector clock and belongs to no message.
    #[must_use]
    pub fn local(us: u64, kind: Kind, name: Option<Name>, about: Facts) -> Self {
        let name = name.map(|name| name.as_str().to_owned());
        let text = about.words(name.as_deref());
        Self { seq: 0, us, clock: String::new(), kind, message: None, peer: None, name, about, text }
    }

    pub(super) fn of(seq: u64, entry: Entry<'_>) -> Self {
        let Entry { us, clock, kind, message, peer, about } = entry;
        let facts = Facts::from(&about);
        Self {
            seq,
            us,
            clock: clock.to_string(),
            kind,
            message: message.map(|id| id.to_string()),
            peer: peer.map(NodeId::number),
            text: facts.words(about.name.as_deref()),
            name: about.name.map(Cow::into_owned),
            about: facts,
        }
    }
}

#[cfg(test)]
mod tests {
    use synod_protocol::clock::Clocks;
    use synod_protocol::types::{Ballot, Instance, Value};
    use synod_protocol::{log, paxos};

    use super::*;

    fn node(number: u32) -> NodeId {
        NodeId::new(number).unwrap()
    }

    fn epoch() -> Ballot {
        Ballot { round: 1, node: node(1) }
    }

    fn accepted(length: u64) -> Message {
        log::Message::Accepted { epoch: epoch(), length: Some(length) }.into()
    }

    fn idle(committed: u64) -> Message {
        log::Message::Accept { epoch: epoch(), began: None, after: 4, hash: 0, entries: Vec::new(), committed }.into()
    }

    #[test]
    fn full_ring_evicts_oldest_events_and_reads_resume_from_a_cursor() {
        let ring = Ring::new(true);
        let mut clocks = Clocks::new(node(1));
        for _ in 0..CAPACITY + 10 {
            ring.record(Kind::Save, &clocks.tick(), || Description::text("x"));
        }
        let page = ring.since(0, 3);
        assert_eq!((page.lost, page.next, page.rows[0].seq), (10, 13, 10));
        assert_eq!(page.rows[0].clock, "1:11");
        let page = ring.since(page.next, 1);
        assert_eq!((page.lost, page.next, page.rows[0].seq), (0, 14, 13));
        let end = ring.next();
        assert_eq!((ring.since(end, 9).rows.len(), ring.since(end, 9).next), (0, end));
        assert_eq!(ring.since(end + 1, 1).rows[0].seq, 10, "a sequence number from before a restart");
        ring.clear();
        ring.record(Kind::Save, &clocks.tick(), || Description::text("y"));
        assert_eq!(ring.since(0, 9).rows[0].seq, end);
        ring.switch(false);
        ring.record(Kind::Save, &clocks.tick(), || panic!("the ring is off"));
        assert_eq!(ring.next(), end + 1);
    }

    #[test]
    fn repeated_log_messages_are_omitted() {
        let ring = Ring::new(true);
        let stamp = Clocks::new(node(1)).tick();
        let names = |ring: &Ring| ring.since(0, 99).rows.into_iter().map(|row| row.text).collect::<Vec<_>>();
        for (kind, peer, message) in [
            (Kind::Send, 2, idle(3)),
            (Kind::Send, 2, idle(3)),
            (Kind::Send, 3, idle(3)),
            (Kind::Receive, 2, accepted(4)),
            (Kind::Receive, 2, accepted(4)),
            (Kind::Send, 2, idle(4)),
            (Kind::Receive, 2, accepted(5)),
        ] {
            ring.message(kind, &stamp, None, node(peer), &message);
        }
        assert_eq!(
            names(&ring),
            [
                "log.accept(1.1, up to 4, committed up to 3)",
                "log.accept(1.1, up to 4, committed up to 3)",
                "log.accepted(1.1, up to 4)",
                "log.accept(1.1, up to 4, committed up to 4)",
                "log.accepted(1.1, up to 5)",
            ]
        );
    }

    #[test]
    fn news_from_an_envelope_is_not_recorded_as_a_message() {
        let ring = Ring::new(true);
        let stamp = Clocks::new(node(2)).tick();
        for kind in [Kind::Send, Kind::Receive] {
            ring.message(kind, &stamp, Some(MessageId::of(node(2), &stamp)), node(2), &Message::Elsewhere);
        }
        assert_eq!(ring.next(), 0);
    }

    #[test]
    fn trace_row_describes_its_message_and_truncates_long_values() {
        let ring = Ring::new(true);
        let (me, stamp) = (node(1), Clocks::new(node(1)).tick());
        let value = Value::new(&format!("<string>{}</string>", "é".repeat(1 << 19)));
        let accept = paxos::Message::Accept { instance: Instance::default(), ballot: epoch(), value };
        ring.message(Kind::Send, &stamp, Some(MessageId::of(me, &stamp)), node(2), &accept.into());
        let row = ring.since(0, 1).rows.remove(0);
        assert_eq!((row.message.as_deref(), row.peer, row.name.as_deref()), (Some("1:1"), Some(2), Some("Accept")));
        assert!(row.text.starts_with("Accept(1.1, '<string>éé") && row.text.len() < 300, "{}", row.text);
    }
}
