//! Gates hold a node's outgoing messages, by message kind and receiver, until the user releases them.
//!
//! The sending node applies a gate before it queues a message for the receiver, and also between a proposer and its own
//! acceptor. Responses travel on the connection of their request and bypass the gates. A gate opens automatically after
//! a timeout, so that a killed shell does not block the cluster.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use synod_protocol::delivery::{Kind, Outgoing};
use synod_protocol::types::NodeId;

/// The most messages a gate holds; it drops further ones, as a network would.
const MAX_HELD: usize = 1024;

/// All gates of a node.
#[derive(Debug, Default)]
pub struct Gates {
    /// Whether any gate is closed. While this is `false`, messages pass without taking the lock.
    any: AtomicBool,
    gates: Mutex<BTreeMap<(Kind, NodeId), Gate>>,
    changed: Condvar,
}

#[derive(Debug)]
struct Gate {
    held: VecDeque<(Instant, Outgoing)>,
    opens_at: Instant,
}

/// The message that has been held longest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Next {
    /// The message kind.
    pub kind: Kind,
    /// The receiver.
    pub to: NodeId,
    /// How long it has been held.
    pub waiting: Duration,
}

/// The state of one gate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GateStatus {
    /// The kind of messages it holds.
    pub kind: Kind,
    /// The receiver of these messages.
    pub to: NodeId,
    /// The number of held messages.
    pub held: usize,
}

impl Gates {
    /// Closes a gate for at most `for_at_most`. Closing it again restarts the timeout.
    pub fn hold(&self, kind: Kind, to: NodeId, for_at_most: Duration) {
        let mut gates = self.gates.lock();
        let opens_at = Instant::now() + for_at_most;
        gates.entry((kind, to)).or_insert_with(|| Gate { held: VecDeque::new(), opens_at }).opens_at = opens_at;
        self.any.store(true, Ordering::Release);
    }

    /// Returns the message if no gate holds it. Otherwise holds it and calls `on_hold`, or drops it if the gate is
    /// full.
    #[must_use]
    pub fn admit(&self, outgoing: Outgoing, on_hold: impl FnOnce(&Outgoing)) -> Option<Outgoing> {
        if !self.any.load(Ordering::Acquire) {
            return Some(outgoing);
        }
        let mut gates = self.gates.lock();
        let (kind, to) = (outgoing.kind(), outgoing.to);
        let closed = [(kind, to), (Kind::All, to)].into_iter().find(|gate| gates.contains_key(gate));
        let Some(gate) = closed.filter(|_| kind != Kind::Answer).and_then(|gate| gates.get_mut(&gate)) else {
            return Some(outgoing);
        };
        if gate.held.len() < MAX_HELD {
            on_hold(&outgoing);
            gate.held.push_back((Instant::now(), outgoing));
        }
        self.changed.notify_all();
        None
    }

    /// Releases the first `count` messages of a gate; the gate stays closed.
    #[must_use]
    pub fn let_through(&self, kind: Kind, to: NodeId, count: usize) -> Vec<Outgoing> {
        let mut gates = self.gates.lock();
        let Some(gate) = gates.get_mut(&(kind, to)) else { return Vec::new() };
        let count = count.min(gate.held.len());
        gate.held.drain(..count).map(|(_, outgoing)| outgoing).collect()
    }

    /// Opens a gate and releases its messages.
    #[must_use]
    pub fn open(&self, kind: Kind, to: NodeId) -> Vec<Outgoing> {
        let mut gates = self.gates.lock();
        let gate = gates.remove(&(kind, to));
        self.any.store(!gates.is_empty(), Ordering::Release);
        gate.map(|gate| gate.held.into_iter().map(|(_, outgoing)| outgoing).collect()).unwrap_or_default()
    }

    /// Opens all gates and releases their messages.
    #[must_use]
    pub fn open_all(&self) -> Vec<Outgoing> {
        self.open_where(|_| true)
    }

    /// Opens the gates whose time limit has passed, and releases their messages.
    #[must_use]
    pub fn open_expired(&self) -> Vec<Outgoing> {
        if !self.any.load(Ordering::Acquire) {
            return Vec::new();
        }
        let now = Instant::now();
        self.open_where(|gate| gate.opens_at <= now)
    }

    fn open_where(&self, opens: impl Fn(&Gate) -> bool) -> Vec<Outgoing> {
        let mut gates = self.gates.lock();
        let mut released = Vec::from_iter(gates.extract_if(.., |_, gate| opens(gate)).flat_map(|(_, gate)| gate.held));
        self.any.store(!gates.is_empty(), Ordering::Release);
        self.changed.notify_all();
        // Release the messages of all gates in the order in which they were held.
        released.sort_by_key(|(since, _)| *since);
        released.into_iter().map(|(_, outgoing)| outgoing).collect()
    }

    /// Waits until a gate holds `count` messages, and returns the number that it holds. That number is below `count` if
    /// the wait timed out or the gate opened.
    #[must_use]
    pub fn wait_for(&self, kind: Kind, to: NodeId, count: usize, timeout: Duration) -> usize {
        let deadline = Instant::now() + timeout;
        let mut gates = self.gates.lock();
        let is_short = |gate: &Gate| gate.held.len() < count;
        self.changed.wait_while_until(&mut gates, |gates| gates.get(&(kind, to)).is_some_and(is_short), deadline);
        gates.get(&(kind, to)).map_or(0, |gate| gate.held.len())
    }

    /// The message that has been held longest at any gate.
    #[must_use]
    pub fn next(&self) -> Option<Next> {
        let gates = self.gates.lock();
        let first = |(&(kind, to), gate): (&(Kind, NodeId), &Gate)| Some((gate.held.front()?.0, kind, to));
        let (since, kind, to) = gates.iter().filter_map(first).min_by_key(|(since, ..)| *since)?;
        Some(Next { kind, to, waiting: since.elapsed() })
    }

    /// All closed gates.
    #[must_use]
    pub fn standing(&self) -> Vec<GateStatus> {
        let gates = self.gates.lock();
        gates.iter().map(|(&(kind, to), gate)| GateStatus { kind, to, held: gate.held.len() }).collect()
    }
}
