//! The conditions that must hold in the quiescent phase, once all nodes are connected again.

use std::collections::{BTreeMap, BTreeSet};

use synod_protocol::host::Host;
use synod_protocol::overlay::chord::Phase;
use synod_protocol::overlay::ring::{Position, Ring};
use synod_protocol::overlay::{Ask, Overlay, Stamp};
use synod_protocol::types::Value;

use super::{
    Answer, Call, Failure, KEYS, Key, KeyCall, Ledger, Members, NodeId, Options, OverlayKind, RequestId, name,
};

/// The deadline for a call in the quiescent phase.
const DEADLINE_TICKS: u64 = 300;

/// Reads all data of one overlay repeatedly, until every answer is correct.
#[derive(Debug, Clone)]
pub(super) struct Sweep {
    which: OverlayKind,
    members: Vec<NodeId>,
    /// Counts the steps of all sweeps.
    step: usize,
    waiting: Option<(RequestId, Expected)>,
    /// The first error in this sweep.
    wrong: Option<String>,
    /// The result of the last complete sweep; `None` until one has completed.
    last: Option<Result<(), String>>,
    /// The value that each node set in this sweep.
    set: BTreeMap<usize, Value>,
}

/// The expected answer.
#[derive(Debug, Clone)]
enum Expected {
    Done,
    Newest(Key),
    Value(Option<Value>),
}

impl Sweep {
    pub(super) fn new(which: OverlayKind, members: &Members) -> Self {
        let (waiting, wrong, last) = (None, None, None);
        Self { which, members: members.iter().collect(), step: 0, waiting, wrong, last, set: BTreeMap::new() }
    }

    /// The next call, unless one is running: all nodes join, every key is read, each node sets a key, and the next node
    /// reads it.
    pub(super) fn next(&mut self, request: RequestId, value: Value) -> Option<(NodeId, Call)> {
        if self.waiting.is_some() {
            return None;
        }
        let nodes = self.members.len();
        let (sweep, at) = (self.step / (3 * nodes + KEYS), self.step % (3 * nodes + KEYS));
        self.step += 1;
        let ask = |ask: Ask| Call::Ask { request, ask: ask.into(), deadline_ticks: DEADLINE_TICKS };
        let seek = |call| ask(Ask::Key(self.which, call));
        let own = |at: usize| Key::new(&format!("of node {at}")).expect("a short string is a valid key");
        let (node, call, expected) = if at < nodes {
            (at, ask(Ask::Ring { joins: true }), Expected::Done)
        } else if at < nodes + KEYS {
            let key = name(at - nodes);
            (at + sweep, seek(KeyCall::Get { key: key.clone() }), Expected::Newest(key))
        } else if at < 2 * nodes + KEYS {
            let node = at - nodes - KEYS;
            self.set.insert(node, value.clone());
            (node, seek(KeyCall::Set { key: own(node), value }), Expected::Done)
        } else {
            let node = at - 2 * nodes - KEYS;
            (node + 1 + sweep, seek(KeyCall::Get { key: own(node) }), Expected::Value(self.set.remove(&node)))
        };
        self.waiting = Some((request, expected));
        Some((self.members[node % nodes], call))
    }

    pub(super) fn on_answer(
        &mut self,
        generation: u64,
        request: RequestId,
        result: &Result<Answer, Failure>,
        ledger: &Ledger,
    ) {
        let Some((_, expected)) = self.waiting.take_if(|(waiting, _)| *waiting == request) else { return };
        let fits = result.as_ref().is_ok_and(|answer| match &expected {
            Expected::Done => true,
            Expected::Value(value) => answer.value == *value,
            Expected::Newest(key) => is_newest(self.which, generation, key, answer.value.as_ref(), ledger),
        });
        if !fits && self.wrong.is_none() {
            self.wrong =
                Some(format!("{:?} returns {result:?} in the quiescent phase, expected {expected:?}", self.which));
        }
        if self.step.is_multiple_of(3 * self.members.len() + KEYS) {
            self.last = Some(self.wrong.take().map_or(Ok(()), Err));
        }
    }

    pub(super) fn check_converged(&self) -> Result<(), String> {
        self.last.clone().unwrap_or_else(|| {
            let why = self.wrong.clone().unwrap_or_else(|| format!("step {}", self.step));
            Err(format!("the check of {:?} is incomplete: {why}", self.which))
        })
    }
}

fn is_newest(which: OverlayKind, generation: u64, key: &Key, found: Option<&Value>, ledger: &Ledger) -> bool {
    match which {
        OverlayKind::Dht => ledger.newest(generation, which, key).and_then(|(_, value)| value) == found,
        // A removed key may return from a node that was unreachable.
        OverlayKind::Flood => {
            ledger.may_be_removed(generation, which, key)
                || ledger.newest(generation, which, key).and_then(|(_, value)| value) == found
        }
        OverlayKind::Index => match (ledger.entry(generation, key), found) {
            (None, found) => found.is_none(),
            (Some(entry), Some(found)) => ledger.entered_values(generation, key, entry).contains(found),
            (Some(_), None) => false,
        },
    }
}

/// Checks the ring and the placement of all keys.
pub(super) fn check_placement(core: &[&Host], options: Options, ledger: &Ledger) -> Result<(), String> {
    let generations: BTreeSet<u64> = core.iter().map(|host| host.generation()).collect();
    let [generation] = *generations.iter().copied().collect::<Vec<_>>() else {
        return Err(format!("the nodes are in generations {generations:?}"));
    };
    let nodes: BTreeMap<NodeId, &Overlay> =
        core.iter().filter_map(|host| Some((host.id(), host.protocol()?))).collect();
    let ring = ring(&nodes, options)?;
    check_copies(&nodes, &ring, options, generation, ledger)?;
    check_flooding(&nodes, generation, ledger)?;
    check_index_entries(&nodes, generation, ledger)
}

/// The ring computed with a sorted map, if all nodes have the same ring.
fn ring(nodes: &BTreeMap<NodeId, &Overlay>, options: Options) -> Result<Ring, String> {
    let mut ring = Ring::default();
    for (&node, overlay) in nodes {
        if *overlay.chord().phase() != Phase::Joined {
            return Err(format!("{node} has not joined the ring: {:?}", overlay.chord().phase()));
        }
        ring.add(node, options.chord.virtual_nodes);
    }
    let before: BTreeMap<Position, Position> =
        ring.points().filter_map(|point| Some((ring.after(point.at)?.at, point.at))).collect();
    for (node, overlay) in nodes {
        for table in overlay.chord().virtuals() {
            // A ring with a single point has no successor or predecessor.
            let next = ring.after(table.at).filter(|next| next.at != table.at);
            let first = table.successors.first().copied();
            if first != next {
                return Err(format!("the successor of {node} at {} is {first:?}, expected {next:?}", table.at));
            }
            let known = table.predecessor.map(|(point, _)| point.at);
            let last = before.get(&table.at).copied().filter(|last| *last != table.at);
            if known != last {
                return Err(format!("the predecessor of {node} at {} is {known:?}, expected {last:?}", table.at));
            }
        }
    }
    Ok(ring)
}

/// Each key of the hash table must be held by exactly its owners, in its newest version.
fn check_copies(
    nodes: &BTreeMap<NodeId, &Overlay>,
    ring: &Ring,
    options: Options,
    generation: u64,
    ledger: &Ledger,
) -> Result<(), String> {
    for key in ledger.keys(generation, OverlayKind::Dht) {
        let newest = ledger.newest(generation, OverlayKind::Dht, &key).map(|(stamp, _)| stamp);
        let owners: BTreeSet<NodeId> = ring.owners(key.position(), options.chord.replicas).into_iter().collect();
        for (node, overlay) in nodes {
            let held = overlay.chord().items().version(&key).map(|version| version.stamp);
            let should = newest.filter(|_| owners.contains(node));
            if held != should {
                return Err(format!("{node} holds {held:?} of '{key}', expected {should:?}"));
            }
        }
    }
    Ok(())
}

/// Keys that no client removed must still exist.
fn check_flooding(nodes: &BTreeMap<NodeId, &Overlay>, generation: u64, ledger: &Ledger) -> Result<(), String> {
    for key in ledger.keys(generation, OverlayKind::Flood) {
        let newest = ledger.newest(generation, OverlayKind::Flood, &key).map(|(stamp, _)| stamp);
        let held = nodes.values().filter_map(|overlay| overlay.flood().items().version(&key));
        let held: Option<Stamp> = held.map(|version| version.stamp).max();
        if held != newest && !ledger.may_be_removed(generation, OverlayKind::Flood, &key) {
            return Err(format!("'{key}' has version {held:?}, expected {newest:?}; no client removed it"));
        }
    }
    Ok(())
}

/// The node that the index names must hold the key, and no other node may.
fn check_index_entries(nodes: &BTreeMap<NodeId, &Overlay>, generation: u64, ledger: &Ledger) -> Result<(), String> {
    for key in ledger.keys(generation, OverlayKind::Index) {
        let Some(entry) = ledger.entry(generation, &key) else { continue };
        for (node, overlay) in nodes {
            let held = overlay.index().items().version(&key).map(|version| version.stamp.counter);
            let fits = if *node == entry.node { held >= Some(entry.counter) } else { held.is_none() };
            if !fits {
                return Err(format!("{node} holds copy {held:?} of '{key}', but its index entry is {entry:?}"));
            }
        }
    }
    Ok(())
}
