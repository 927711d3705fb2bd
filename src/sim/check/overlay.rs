//! Checks overlays of a few nodes under every fault: Chord, flooding and the index, side by side on the same nodes.
//!
//! Clients set, get and remove a few keys of each, and make nodes leave and rejoin the ring. Every value is set only
//! once, so a value identifies its call. No disk is wiped or rolled back here; [`crate::overlay::measure`] shows how
//! well replication protects the keys.
//!
//! The three overlays guarantee little while links are cut. So most invariants only check that acknowledged data are
//! durable and that no invalid data appear. The remaining invariants apply once the network has healed. [`rule`] names
//! the invariants.
//!
//! # Liveness
//!
//! No majority is needed here, so all nodes heal at once. Then all nodes are asked to join. For each overlay, clients
//! get every key and then set one at each node, until three conditions hold: every response is correct; the ring equals
//! that of a sorted map of its points; and exactly the owners of each key hold it, in the newest version that any disk
//! ever stored.

mod ledger;
mod quiescence;

use std::collections::{BTreeMap, BTreeSet};

use ledger::Ledger;
use quiescence::Sweep;
use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::ask::ClientRequest;
use synod_protocol::durable::Durable;
use synod_protocol::host::{Host, Sender};
use synod_protocol::overlay::{
    Answer, Ask, Call as KeyCall, Failure, Key, MAX_HOPS, Message, Options, Overlay, OverlayKind, Stamp, chord, flood,
    index,
};
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::Part;
use synod_protocol::registry::{self, Registered};
use synod_protocol::types::{NodeId, RequestId, Value};
use synod_protocol::{Effect, Event, Message as HostMessage, Record};

use super::{Call, MANUAL_TICKS, NodeIdentity, Subject, Verdict, ensure};
use crate::manual::Request;
use crate::report::Tally;

/// The names of the invariants.
mod rule {
    rules! {
        ONE_VALUE = "a stamp identifies one version of a key";
        NEWER = "a copy in the hash table is replaced only by a newer version";
        SAVED_FIRST = "acknowledged data are durable";
        COPIES = "a DHT write is durable on as many replicas as its response reports";
        WRITTEN = "a value found under a key was set there by a client";
        DEFINITE = "a call that failed definitely never takes effect";
        ONCE = "a call gets one response, from the node that received it";
        ROUTE = "a route starts at the called node, has no loop and is bounded";
    }
    // Liveness.
    pub(super) const ANSWERED: &str = "a call gets a response by its deadline";
}

/// The number of keys per overlay; the first half is never removed.
const KEYS: usize = 6;
/// Extra ticks allowed after a deadline, so that the node with the slowest clock also reaches it.
const LATE_TICKS: u64 = 400;

/// The state of the overlays in one simulation.
#[derive(Debug, Clone)]
pub(crate) struct OverlayChecker {
    options: Options,
    members: Members,
    /// Client calls per thousand ticks, and joins or leaves per thousand calls.
    calls: u32,
    moves: u32,
    next_request: u64,
    open: BTreeMap<RequestId, Open>,
    ledger: Ledger,
    /// The convergence check of each overlay, which runs once all nodes are healed.
    sweeps: Vec<Sweep>,
    ticks: u64,
    tally: Tally,
}

/// A call that has reached a node and has no answer yet.
#[derive(Debug, Clone)]
struct Open {
    node: NodeId,
    /// `None` for a call about membership.
    what: Option<(OverlayKind, KeyCall)>,
    /// The latest tick for the answer.
    until: u64,
}

/// The call that set a value.
#[derive(Debug, Clone)]
struct Origin {
    which: OverlayKind,
    key: Key,
    generation: u64,
    /// Whether the call failed definitely.
    refused: bool,
}

fn name(at: usize) -> Key {
    Key::new(&format!("key {at}")).expect("a short string is a valid key")
}

fn is_removable_key(at: usize) -> bool {
    at >= KEYS / 2
}

const ALL: [OverlayKind; 3] = [OverlayKind::Dht, OverlayKind::Flood, OverlayKind::Index];

impl OverlayChecker {
    pub(crate) fn new(members: Members, rng: &mut Pcg64Mcg) -> Self {
        let chord = chord::Options {
            virtual_nodes: [1, 2, 4][rng.random_range(0..3)],
            successors: [3, 8][rng.random_range(0..2)],
            ..chord::Options::default()
        };
        // With half of the other nodes as neighbours, every node is reachable.
        let flood = flood::Options { neighbours: members.len().div_ceil(2), ..flood::Options::default() };
        Self {
            options: Options { chord, flood },
            members,
            calls: [20, 100, 400][rng.random_range(0..3)],
            moves: [0, 20, 100][rng.random_range(0..3)],
            next_request: 0,
            open: BTreeMap::new(),
            ledger: Ledger::default(),
            sweeps: Vec::new(),
            ticks: 0,
            tally: Tally::default(),
        }
    }

    const fn request(&mut self) -> RequestId {
        self.next_request += 1;
        RequestId(self.next_request)
    }

    fn set(&self, key: Key) -> KeyCall {
        KeyCall::Set { key, value: Value::new(&format!("<int>{}</int>", self.next_request)) }
    }

    fn on_answer(&mut self, who: NodeIdentity, request: RequestId, result: &Result<Answer, Failure>) -> Verdict {
        let open = self.open.remove(&request).filter(|open| open.node == who.node);
        ensure(open.is_some(), rule::ONCE, || format!("{} responds to call {}: {result:?}", who.node, request.0))?;
        self.sweeps.iter_mut().for_each(|sweep| sweep.on_answer(who.generation, request, result, &self.ledger));
        match result {
            Ok(answer) => self.tally.on_answer(answer.value.is_some()),
            Err(Failure::Unknown(_) | Failure::Restarted) => self.tally.answered_unknown += 1,
            Err(_) => self.tally.answered_refused += 1,
        }
        let Some((which, call)) = open.and_then(|open| open.what) else { return Ok(()) };
        let about = || format!("{} responds to {call:?} on {which:?} with {result:?}", who.node);
        match (&call, result) {
            (_, Ok(answer)) => {
                let hops: BTreeSet<NodeId> = answer.hops.iter().copied().collect();
                let fits = answer.hops.first() == Some(&who.node) && hops.len() == answer.hops.len();
                ensure(fits && hops.len() <= MAX_HOPS, rule::ROUTE, about)?;
                self.check_answer(who, which, &call, answer)
            }
            (_, Err(Failure::Unknown(_) | Failure::Restarted)) => Ok(()),
            (KeyCall::Set { value, .. }, Err(_)) => {
                ensure(!self.ledger.is_held(value), rule::DEFINITE, about)?;
                self.ledger.on_refusal(value);
                Ok(())
            }
            (_, Err(_)) => Ok(()),
        }
    }

    fn check_answer(&self, who: NodeIdentity, which: OverlayKind, call: &KeyCall, answer: &Answer) -> Verdict {
        let about = || format!("{} responds to {call:?} on {which:?} with {answer:?}", who.node);
        let key = call.key();
        match (call, &answer.value) {
            (KeyCall::Get { .. }, Some(value)) => {
                let origin = self.ledger.origin(value);
                let fits = |origin: &&Origin| {
                    origin.which == which && origin.key == *key && origin.generation == who.generation
                };
                ensure(origin.filter(fits).is_some(), rule::WRITTEN, about)?;
                ensure(!origin.is_some_and(|origin| origin.refused), rule::DEFINITE, about)
            }
            (KeyCall::Set { value, .. }, _) => match which {
                OverlayKind::Dht => {
                    let durable_copies = self.ledger.durable_copies(who.generation, key, value);
                    ensure(durable_copies >= answer.copies && durable_copies > 0, rule::COPIES, about)
                }
                OverlayKind::Flood | OverlayKind::Index => {
                    let saved = self.ledger.has_saved(who.generation, which, who.node, value);
                    ensure(saved, rule::SAVED_FIRST, about)
                }
            },
            _ => Ok(()),
        }
    }
}

impl Tally {
    const fn on_answer(&mut self, found: bool) {
        self.answered_chosen += 1;
        self.answered_reads += found as u64;
    }
}

impl Subject for OverlayChecker {
    fn registry(&self) -> registry::Options {
        registry::Options { overlay: Some(self.options), ..Default::default() }
    }

    fn detects_exits(&self) -> bool {
        true
    }

    /// All nodes are healed at once, because each key is stored on particular nodes, which a majority may not include.
    fn needs_all(&self) -> bool {
        true
    }

    fn parts(&self) -> &'static [Part] {
        &[Part::Overlay]
    }

    fn may_lose_disk(&self, _: NodeId, _: &[&Host]) -> bool {
        false
    }

    fn next_call(&mut self, members: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        let at = members[rng.random_range(0..members.len())];
        let (which, key) = (ALL[rng.random_range(0..3)], rng.random_range(0..KEYS));
        let (kind, deadline_ticks) = (rng.random_range(0..10), rng.random_range(30..400));
        let (calls, moves, joins) =
            (rng.random_ratio(self.calls, 1000), rng.random_ratio(self.moves, 1000), rng.random_bool(0.6));
        if !calls {
            return None;
        }
        self.tally.commands += 1;
        let request = self.request();
        if moves {
            return Some((at, Call::Ask { request, ask: Ask::Ring { joins }.into(), deadline_ticks }));
        }
        let call = match kind {
            0..5 => self.set(name(key)),
            5 | 6 if is_removable_key(key) => KeyCall::Remove { key: name(key) },
            _ => KeyCall::Get { key: name(key) },
        };
        Some((at, Call::Ask { request, ask: Ask::Key(which, call).into(), deadline_ticks }))
    }

    fn on_heal(&mut self) {
        self.sweeps = ALL.into_iter().map(|which| Sweep::new(which, &self.members)).collect();
    }

    fn next_probe(&mut self, _: &[NodeId], _: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        let turn = usize::try_from(self.ticks).unwrap_or(0) % self.sweeps.len().max(1);
        let request = self.request();
        let value = Value::new(&format!("<int>{}</int>", request.0));
        self.sweeps.get_mut(turn)?.next(request, value)
    }

    fn check_converged(&self, core: &[&Host]) -> Result<(), String> {
        let late = self.open.values().find(|open| open.until + LATE_TICKS < self.ticks);
        if let Some(open) = late {
            return Err(format!("{} has not responded to {:?}; expected: {}", open.node, open.what, rule::ANSWERED));
        }
        self.sweeps.iter().try_for_each(Sweep::check_converged)?;
        quiescence::check_placement(core, self.options, &self.ledger)
    }

    fn on_call(&mut self, who: NodeIdentity, call: &Call) {
        let Call::Ask { request, ask, deadline_ticks } = call else { return };
        let what = match ask {
            ClientRequest::Registered(registry::Ask::Overlay(Ask::Key(which, call))) => {
                self.ledger.on_request(who.generation, *which, call);
                Some((*which, call.clone()))
            }
            _ => None,
        };
        self.open.insert(*request, Open { node: who.node, what, until: self.ticks + deadline_ticks });
    }

    fn on_receive(&mut self, who: NodeIdentity, _: Sender, message: &HostMessage) {
        if let HostMessage::Registered(registry::Message::Overlay(message)) = message {
            self.ledger.on_receive(who, message);
        }
    }

    fn on_effect(&mut self, who: NodeIdentity, _: &Host, effect: &Effect) -> Verdict {
        let Effect::Save(record) = effect else { return Ok(()) };
        Overlay::saved(record).map_or(Ok(()), |record| self.ledger.on_effect(who, record))
    }

    fn on_save(&mut self, node: NodeId, records: &[(u64, Record)]) -> Verdict {
        for (generation, record) in records {
            if let Some(record) = Overlay::saved(record) {
                self.ledger.on_save(*generation, node, record)?;
            }
        }
        Ok(())
    }

    fn on_send(&mut self, who: NodeIdentity, message: &HostMessage, disk: &Durable) -> Verdict {
        let HostMessage::Registered(registry::Message::Overlay(message)) = message else { return Ok(()) };
        let held = (disk.generation == who.generation).then_some(&disk.registered.overlay);
        self.ledger.on_send(who, message, held)
    }

    fn on_event(&mut self, who: NodeIdentity, event: &Event, _: &Durable) -> Verdict {
        let Event::Done { request, done } = event else { return Ok(()) };
        done.clone().of::<Overlay>().map_or(Ok(()), |result| self.on_answer(who, *request, &result))
    }

    fn on_crash(&mut self, node: NodeId) {
        self.open.retain(|_, open| open.node != node);
        self.ledger.on_crash(node);
    }

    fn on_restart(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        if let Some(overlay) = host.protocol() {
            self.ledger.on_restart(who, overlay);
        }
        Ok(())
    }

    fn rules(&self) -> &'static [&'static str] {
        rule::ALL
    }

    fn call_for(&mut self, _: NodeId, request: &Request) -> Option<Call> {
        let id = self.request();
        let ask = match request {
            Request::Set(key) => Ask::Key(OverlayKind::Dht, self.set(Key::new(key)?)),
            Request::Get(key) => Ask::Key(OverlayKind::Dht, KeyCall::Get { key: Key::new(key)? }),
            Request::Leave | Request::Join => Ask::Ring { joins: *request == Request::Join },
            _ => return None,
        };
        Some(Call::Ask { request: id, ask: ask.into(), deadline_ticks: MANUAL_TICKS })
    }

    /// Uses the default options, but with one ring position per node, which is easier to follow.
    fn use_defaults(&mut self) {
        self.options.chord = chord::Options { virtual_nodes: 1, ..chord::Options::default() };
    }

    fn count(&self, tally: &mut Tally) {
        *tally += self.tally;
    }
}
