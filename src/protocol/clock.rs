//! Logical clocks order events by causality, without the time of day.
//!
//! - [`Lamport`]'s clock is one number ("Time, Clocks, and the Ordering of Events in a Distributed System", 1978). If
//!   one event could have caused another, its number is lower. The reverse does not hold.
//! - A [`VectorClock`] counts the events of each node separately (Fidge, Mattern, 1988). One event could have caused
//!   another *exactly if* no entry of its clock is higher and some entry is lower; if each
//!   clock has a higher entry, the two events are [`Relation::Concurrent`].
//!
//! Both follow the same rules. Every event of a node increments the node's own count. A message carries its sender's
//! clocks at the time of the send. The receiver takes the higher value of each count, and then counts the receipt as an
//! event of its own. [`Clocks`] contains a node's two clocks and implements these rules; a [`Stamp`] is what a message
//! carries. Its text form is `17 8000:12,8001:4`: Lamport's number, then the entries by node.
//!
//! # Invariants
//!
//! - A clock never decreases while its process runs.
//! - An event with a lower vector clock than another also has the lower Lamport number.
//! - A received clock may have at most [`MAX_ENTRIES`] nodes, and exceed the known counts by at most [`MAX_LEAP`], so
//!   that no message can exhaust a clock.
//!
//! # Caveats
//!
//! Clocks are not saved: no protocol depends on them, and a synced write per event would cost more than the event. A
//! restarted node takes its own count from the first message that it receives, like the other counts; events before
//! that message have the same clocks as early events of its previous incarnation.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use super::types::{Malformed, NodeId, digits};

/// The maximum number of nodes in a vector clock.
pub const MAX_ENTRIES: usize = 256;
/// By how much a received clock may exceed the node's own: enough for thousands of messages a second over years.
pub const MAX_LEAP: u64 = 1 << 40;
/// The highest count, well within the range of XML-RPC's integers.
const MAX: u64 = 1 << 62;

/// Returns the higher of the two counts, but ignores a received count that is implausibly far ahead of the local one.
const fn merge_counts(mine: u64, theirs: u64) -> u64 {
    if theirs > mine && theirs - mine <= MAX_LEAP && theirs <= MAX { theirs } else { mine }
}

/// Lamport's clock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lamport(u64);

impl Lamport {
    /// Creates a clock with this number.
    #[must_use]
    pub fn new(number: u64) -> Self {
        Self(number.min(MAX))
    }

    /// The number.
    #[must_use]
    pub const fn number(self) -> u64 {
        self.0
    }

    /// Counts an event on this node.
    pub fn tick(&mut self) {
        self.0 = (self.0 + 1).min(MAX);
    }

    /// Raises this clock to `theirs` if that is higher. The receiver of a message merges first, and then ticks for the
    /// receive event.
    pub const fn merge(&mut self, theirs: Self) {
        self.0 = merge_counts(self.0, theirs.0);
    }
}

impl fmt::Display for Lamport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The causal relation between the events of two vector clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    /// The first event happened before the second, and could have caused it.
    Before,
    /// The second happened before the first.
    After,
    /// The same event, or the same moment of a node.
    Equal,
    /// Neither could have caused the other.
    Concurrent,
}

impl fmt::Display for Relation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Before => "before",
            Self::After => "after",
            Self::Equal => "equal",
            Self::Concurrent => "concurrent",
        })
    }
}

/// The known number of events of each node, sorted by node. Nodes without events are left out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct VectorClock(Vec<(NodeId, u64)>);

impl VectorClock {
    /// The known number of events of a node.
    #[must_use]
    pub fn of(&self, node: NodeId) -> u64 {
        self.index_of(node).map_or(0, |at| self.0[at].1)
    }

    /// All entries, by node.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, u64)> + '_ {
        self.0.iter().copied()
    }

    /// Counts an event on a node.
    pub fn tick(&mut self, node: NodeId) {
        self.raise(node, (self.of(node) + 1).min(MAX));
    }

    /// Takes the higher value of each entry.
    pub fn merge(&mut self, theirs: &Self) {
        for &(node, count) in &theirs.0 {
            self.raise(node, merge_counts(self.of(node), count));
        }
    }

    /// The relation of this clock's event to the other clock's.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn compare(&self, other: &Self) -> Relation {
        let lower = self.0.iter().any(|&(node, count)| count < other.of(node))
            || other.0.iter().any(|&(node, count)| self.of(node) < count);
        let higher = self.0.iter().any(|&(node, count)| count > other.of(node));
        match (lower, higher) {
            (true, false) => Relation::Before,
            (false, true) => Relation::After,
            (false, false) => Relation::Equal,
            (true, true) => Relation::Concurrent,
        }
    }

    /// Raises each entry to the other clock's, without a plausibility check. The caller must have validated the other
    /// clock.
    pub fn join(&mut self, other: &Self) {
        other.0.iter().for_each(|&(node, count)| self.raise_to(node, count));
    }

    /// Takes the lower value of each entry.
    pub fn meet(&mut self, other: &Self) {
        self.0.retain_mut(|(node, count)| {
            *count = other.of(*node).min(*count);
            *count > 0
        });
    }

    /// A copy with no entry above this value.
    #[must_use]
    pub fn capped(&self, most: u64) -> Self {
        Self(self.iter().map(|(node, count)| (node, count.min(most))).filter(|(_, count)| *count > 0).collect())
    }

    /// Raises a node's entry to at least this value.
    pub fn raise_to(&mut self, node: NodeId, count: u64) {
        self.raise(node, count.max(self.of(node)).min(MAX));
    }

    fn index_of(&self, node: NodeId) -> Result<usize, usize> {
        self.0.binary_search_by_key(&node, |&(node, _)| node)
    }

    fn raise(&mut self, node: NodeId, count: u64) {
        match self.index_of(node) {
            Ok(at) => self.0[at].1 = count,
            Err(at) if count > 0 && self.0.len() < MAX_ENTRIES => self.0.insert(at, (node, count)),
            Err(_) => {}
        }
    }
}

/// Formats the clock as `8000:12,8001:4`. A clock without events is the empty string.
impl fmt::Display for VectorClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (node, count)) in self.iter().enumerate() {
            let comma = if at > 0 { "," } else { "" };
            write!(f, "{comma}{node}:{count}")?;
        }
        Ok(())
    }
}

impl FromStr for VectorClock {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let wrong = || Malformed::new(text, "a vector clock: write node:count, as in 8000:12,8001:4");
        let mut entries: Vec<(NodeId, u64)> = Vec::new();
        for entry in text.split(',').filter(|_| !text.is_empty()) {
            let (node, count) = entry.split_once(':').ok_or_else(wrong)?;
            let (node, count) = (node.parse().map_err(|_| wrong())?, digits(count).ok_or_else(wrong)?);
            let ascends = entries.last().is_none_or(|&(last, _)| last < node);
            if !ascends || count == 0 || count > MAX || entries.len() == MAX_ENTRIES {
                return Err(wrong());
            }
            entries.push((node, count));
        }
        Ok(Self(entries))
    }
}

/// A node's Lamport clock and vector clock at one event. A message carries the stamp of its send event. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Stamp {
    /// Lamport's clock.
    pub lamport: Lamport,
    /// The vector clock.
    pub vector: Arc<VectorClock>,
}

/// Formats the stamp as `17 8000:12,8001:4`: the Lamport clock, then the vector clock.
impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.lamport, self.vector)
    }
}

impl FromStr for Stamp {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let wrong = || Malformed::new(text, "a clock stamp: write it as in 17 8000:12,8001:4");
        let (lamport, vector) = text.split_once(' ').ok_or_else(wrong)?;
        let lamport = Lamport::new(digits(lamport).ok_or_else(wrong)?);
        Ok(Self { lamport, vector: Arc::new(vector.parse()?) })
    }
}

synod_api::types::encoding::as_text!(VectorClock, Stamp);

/// A node's two clocks.
#[derive(Debug, Clone)]
pub struct Clocks {
    id: NodeId,
    now: Stamp,
}

impl Clocks {
    /// The clocks of a newly started process.
    #[must_use]
    pub fn new(id: NodeId) -> Self {
        Self { id, now: Stamp::default() }
    }

    /// Counts an event of this node, such as a send; returns its stamp, which the message carries.
    pub fn tick(&mut self) -> Stamp {
        self.now.lamport.tick();
        Arc::make_mut(&mut self.now.vector).tick(self.id);
        self.now.clone()
    }

    /// Counts the receipt of a message; returns its stamp.
    pub fn receive(&mut self, theirs: &Stamp) -> Stamp {
        self.now.lamport.merge(theirs.lamport);
        Arc::make_mut(&mut self.now.vector).merge(&theirs.vector);
        self.tick()
    }

    /// The stamp of the last event.
    #[must_use]
    pub const fn now(&self) -> &Stamp {
        &self.now
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn node(number: u32) -> NodeId {
        NodeId::new(number).unwrap()
    }

    fn clock(text: &str) -> VectorClock {
        text.parse().unwrap()
    }

    #[test]
    fn compare_finds_causal_order_and_concurrency() {
        for (one, other, relation) in [
            ("", "", Relation::Equal),
            ("", "1:1", Relation::Before),
            ("1:1,2:3", "1:1,2:3", Relation::Equal),
            ("1:1,2:3", "1:2,2:3", Relation::Before),
            ("1:1,2:3", "2:3", Relation::After),
            ("1:1", "2:1", Relation::Concurrent),
            ("1:2,2:1", "1:1,2:2", Relation::Concurrent),
        ] {
            assert_eq!(clock(one).compare(&clock(other)), relation, "{one} against {other}");
        }
    }

    #[test]
    fn malformed_texts_are_refused() {
        for text in [",", "1:1,", "1", "1:", ":1", "0:1", "1:0", "2:1,1:1", "1:1,1:2", "1:-1", "1:18446744073709551615"]
        {
            assert!(text.parse::<VectorClock>().is_err(), "{text}");
        }
        let many: Vec<String> = (1..=MAX_ENTRIES + 1).map(|node| format!("{node}:1")).collect();
        assert!(many.join(",").parse::<VectorClock>().is_err());
        assert!(many[1..].join(",").parse::<VectorClock>().is_ok());
        for text in ["", "5", "x 1:1", " 1:1", "-1 1:1"] {
            assert!(text.parse::<Stamp>().is_err(), "{text}");
        }
    }

    #[test]
    fn huge_received_counts_cannot_exhaust_a_clock() {
        let mut clocks = Clocks::new(node(1));
        clocks.receive(&format!("{MAX} 1:{MAX},2:{MAX},3:7").parse().unwrap());
        assert_eq!(clocks.now().to_string(), "1 1:1,3:7");
        clocks.receive(&format!("{MAX_LEAP} 2:{MAX_LEAP}").parse().unwrap());
        assert_eq!(clocks.now().to_string(), format!("{} 1:2,2:{MAX_LEAP},3:7", MAX_LEAP + 1));
        let mut last = Lamport::new(u64::MAX);
        last.tick();
        assert_eq!(last.number(), MAX);
    }

    /// Simulates a run with one event per step. For each event, returns its node, the index of the matching send if it
    /// is a receive, and its stamp.
    fn simulate(steps: &[(u8, Option<u8>)]) -> Vec<(NodeId, Option<usize>, Stamp)> {
        let mut clocks: Vec<Clocks> = (1..=4).map(|id| Clocks::new(node(id))).collect();
        let mut events: Vec<(NodeId, Option<usize>, Stamp)> = Vec::new();
        for &(at, received) in steps {
            let clocks = &mut clocks[usize::from(at % 4)];
            let received = received.map(usize::from).filter(|&event| event < events.len());
            let stamp = match received {
                Some(event) => clocks.receive(&events[event].2),
                None => clocks.tick(),
            };
            events.push((clocks.id, received, stamp));
        }
        events
    }

    proptest! {
        /// Compares the vector clocks with the definition of happened-before: the events on one node are ordered, and
        /// each send precedes its receive.
        #[test]
        fn vector_clocks_capture_causality_exactly(steps in prop::collection::vec(any::<(u8, Option<u8>)>(), 1..40)) {
            let events = simulate(&steps);
            let mut causes: Vec<std::collections::BTreeSet<usize>> = Vec::new();
            for (at, (node, received, _)) in events.iter().enumerate() {
                let earlier = events[..at].iter().rposition(|(other, ..)| other == node);
                let mut all = std::collections::BTreeSet::new();
                for cause in earlier.into_iter().chain(*received) {
                    all.insert(cause);
                    all.extend(causes[cause].iter().copied());
                }
                causes.push(all);
            }
            for (one, (_, _, first)) in events.iter().enumerate() {
                for (two, (_, _, second)) in events.iter().enumerate() {
                    let expected = match (causes[two].contains(&one), causes[one].contains(&two)) {
                        (true, _) => Relation::Before,
                        (_, true) => Relation::After,
                        _ if one == two => Relation::Equal,
                        _ => Relation::Concurrent,
                    };
                    prop_assert_eq!(first.vector.compare(&second.vector), expected);
                    prop_assert!(expected != Relation::Before || first.lamport < second.lamport);
                }
            }
        }

        #[test]
        fn stamps_round_trip_as_strings(steps in prop::collection::vec(any::<(u8, Option<u8>)>(), 1..20)) {
            for (_, _, stamp) in simulate(&steps) {
                prop_assert_eq!(stamp.to_string().parse::<Stamp>().unwrap(), stamp);
            }
        }
    }
}
