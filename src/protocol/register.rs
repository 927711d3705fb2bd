//! The quorum register: a named value, replicated without a leader or a log.
//!
//! # Protocol
//!
//! This is the ABD algorithm (Attiya, Bar-Noy and Dolev, Journal of the ACM, 1995), extended to multiple writers (Lynch
//! and Shvartsman, 1997). Every node stores the value with the highest [`Timestamp`] that it has received, ordered by
//! (`counter`, `node`). The node that a client calls, the *coordinator*, runs two phases with all nodes, itself
//! included:
//!
//! 1. *Query*: it requests each node's copy, and waits for a *read quorum*.
//! 2. *Store*: it sends a value, which each node stores unless it has a higher timestamp, and waits for a *write
//!    quorum*.
//!
//! A write stores its value with a `counter` one above the highest that the query returned. A read stores the value
//! with the highest timestamp (*write-back*, or read repair) before returning it, so that no later read returns an
//! older value. It skips the second phase if a write quorum already has the value.
//!
//! # Guarantees
//!
//! The register is linearizable, provided that *every read quorum intersects every write quorum*: R + W > N. When a
//! write or read completes, a write quorum has its value. Every later query reaches at least one node of that quorum,
//! and so sees this timestamp or a higher one. Timestamp order is therefore consistent with real time.
//!
//! The replicas are the acceptors, which follow the cluster membership. During a handoff, each phase also needs a
//! majority of the previous acceptors. See `synod::guide::membership`.
//!
//! # Messages
//!
//! | message | sender | receiver | purpose |
//! |---|---|---|---|
//! | `Query` | the coordinator | all peers | starts a request; resent while responses are missing |
//! | `Held` | the receiver of a `Query` | its sender | returns its durable copy |
//! | `Store` | the coordinator | all peers | sent once a read quorum has responded; resent like `Query` |
//! | `Stored` | the receiver of a `Store` | its sender | this value, or one with a higher timestamp, is durable |
//!
//! # Invariants
//!
//! - A node's timestamps never decrease, even after a crash. It sends `Held` and `Stored` only once the value is
//!   durable.
//! - A timestamp identifies one value: the writer persists it locally before sending it, and uses only timestamps above
//!   that of its own copy.
//! - A node accepts a timestamp at most `MAX_LEAP` above its own, so that no single message can exhaust the
//!   timestamps. A recovering node is exempt, because it has lost its own.
//!
//! # Failures
//!
//! If no read quorum responds in time, the failure is definite: nothing was written ([`Failure::Unavailable`]). If the
//! value was sent but no write quorum responds, it is indefinite ([`Failure::Unknown`]): some reads may return the
//! value and others not, until a read writes it back or another write replaces it. A failed read writes no new value.
//!
//! # Caveats
//!
//! - There is no compare-and-set: if two clients read, increment and write, one update may be lost. That needs
//!   consensus: use the replicated state machine.
//! - Quorum sizes apply to the requests that one node coordinates. A read sees *other* nodes' writes only if the
//!   quorums of all nodes intersect, including sizes set earlier. A production node therefore rejects sizes below a
//!   majority. A lab node accepts any size, to demonstrate stale reads.
//! - A node with undetected state loss may violate all of this, like a Paxos acceptor: see [`super::recovery`]. After a
//!   loss it cannot know all the timestamps that it used, so it skips a random gap to make reuse unlikely: after n
//!   writes to a register the chance is about n in 16 million, if the lost value is on a node that was in none of their
//!   quorums.

mod call;
mod message;
pub mod state;
pub(crate) mod trace;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

pub use call::{Ask, Done, Failure};
use call::{Call, Operation, Phase};
pub use message::{Answer, Message, Query, Store, Stored};
use rand::RngExt;
use rand_pcg::Pcg64Mcg;
pub use state::Timestamp;
use state::{DurableState, Record, Timestamped};
pub use synod_api::register as methods;

use super::Out;
use super::description::Description;
use super::quorum::{Configuration, Members};
use super::recovery::message::Page;
use super::recovery::state::Part;
use super::registry::state::Persistent as _;
use super::registry::{Protocol, Recoverable, Registered, Start, Steps};
use super::types::{NodeId, RequestId, Value};
use crate::capacity::{self, Usage};

/// The longest name of a register, in bytes.
pub const MAX_NAME_BYTES: usize = synod_api::method::limits::REGISTER_NAME_BYTES;
/// The longest value, in bytes.
pub const MAX_VALUE_BYTES: usize = 1 << 20;
/// The maximum by which a received timestamp's `counter` may exceed the stored one.
pub(crate) const MAX_LEAP: u64 = 1 << 40;
/// The maximum `counter` of a timestamp.
pub(crate) const MAX_COUNTER: u64 = 1 << 61;
/// The size of the random timestamp gap after a state loss, in bits.
const STATE_LOSS_GAP_BITS: u64 = 24;

/// The registers' retry interval and limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// The interval after which an unanswered message is resent, in ticks.
    pub again_ticks: u64,
    /// The maximum number of registers.
    pub registers: usize,
    /// The maximum total size of names and values, in bytes.
    pub bytes: usize,
    /// The maximum number of pending calls.
    pub calls: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self { again_ticks: 30, registers: 10_000, bytes: 64 << 20, calls: 4096 }
    }
}

/// The quorum sizes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QuorumSizes {
    /// The read quorum.
    pub read: usize,
    /// The write quorum.
    pub write: usize,
}

/// Why quorum sizes were refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidQuorumSizes {
    /// There are too few nodes.
    #[error("a quorum size must be 1 to {nodes}")]
    Impossible {
        /// The number of nodes.
        nodes: usize,
    },
    /// These sizes would let reads miss writes, which a production node does not allow.
    #[error(
        "a read from {read} of {nodes} nodes can miss a write to {write} of them, or another node's write to a \
         majority: in production both sizes must be at least {majority}"
    )]
    Apart {
        /// The requested read quorum.
        read: usize,
        /// The requested write quorum.
        write: usize,
        /// The number of nodes.
        nodes: usize,
        /// The size of a majority of the nodes.
        majority: usize,
    },
}

/// The registers of one node, and its clients' calls.
#[derive(Debug, Clone)]
pub struct Register {
    id: NodeId,
    acceptors: Configuration,
    /// The current and previous acceptors.
    members: Members,
    options: Options,
    durable: DurableState,
    /// The total size of all names and values.
    bytes: usize,
    /// `None` means a majority for reads and writes.
    sizes: Option<QuorumSizes>,
    calls: BTreeMap<u64, Call>,
    next_call: u64,
    now_ticks: u64,
    /// Whether this node may have lost values; it then neither responds nor counts itself.
    recovering: bool,
    /// Whether the node has ever lost its state: see [`Register::next_sequence`].
    renewed: bool,
    /// The registers whose timestamps have already skipped a random gap. Cleared when the node starts or loses its
    /// state.
    with_gap: BTreeSet<Arc<str>>,
    rng: Pcg64Mcg,
}

impl Register {
    // Client calls.

    /// Reads a register for a client, and responds by the deadline.
    pub fn read(&mut self, request: RequestId, name: &str, deadline_ticks: u64, out: &mut Out) {
        self.begin(request, name, Operation::Read, deadline_ticks, out);
    }

    /// Writes a register for a client, and responds by the deadline.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn write(&mut self, request: RequestId, name: &str, value: Value, deadline_ticks: u64, out: &mut Out) {
        self.begin(request, name, Operation::Write(value), deadline_ticks, out);
    }

    fn begin(&mut self, request: RequestId, name: &str, operation: Operation, deadline_ticks: u64, out: &mut Out) {
        let sizes = self.sizes();
        if self.calls.len() >= self.options.calls {
            let failure = Failure::Unavailable { heard: Vec::new(), needed: sizes.read };
            return respond(request, Err(failure), out);
        }
        if let Operation::Write(value) = &operation
            && !self.has_capacity(name, value, 1)
        {
            return respond(request, Err(Failure::Full), out);
        }
        self.next_call += 1;
        let (call, name): (u64, Arc<str>) = (self.next_call, Arc::from(name));
        for to in self.members.others(self.id) {
            out.send(to, Message::Query(Query { call, name: name.clone() }));
        }
        let mine = (!self.recovering).then(|| (self.id, self.durable.registers.get(&name).cloned()));
        let resend_at = self.now_ticks + self.options.again_ticks;
        let deadline = self.now_ticks.saturating_add(deadline_ticks);
        let phase = Phase::Querying(mine.into_iter().collect());
        self.calls.insert(call, Call { request, name, operation, sizes, phase, deadline, resend_at });
        self.advance_call(call, out);
    }

    /// The quorum sizes.
    #[must_use]
    pub fn sizes(&self) -> QuorumSizes {
        let majority = self.acceptors.members.majority();
        self.sizes.unwrap_or(QuorumSizes { read: majority, write: majority })
    }

    /// Whether the nodes for which `has` returns true form a quorum: `size` of the current acceptors, and a majority of
    /// the previous ones.
    fn is_quorum(&self, size: usize, has: impl Fn(&NodeId) -> bool) -> bool {
        let count = |members: &Members| members.iter().filter(&has).count();
        let Configuration { members, previous } = &self.acceptors;
        count(members) >= size && previous.iter().all(|previous| count(previous) >= previous.majority())
    }

    /// Sets the quorum sizes for future calls, until the acceptors change.
    ///
    /// # Errors
    /// There are too few nodes; or, without `allow_all`, reads could miss writes.
    pub fn set_sizes(&mut self, sizes: QuorumSizes, allow_all: bool) -> Result<(), InvalidQuorumSizes> {
        let (nodes, majority) = (self.acceptors.members.len(), self.acceptors.members.majority());
        let QuorumSizes { read, write } = sizes;
        if !(1..=nodes).contains(&read) || !(1..=nodes).contains(&write) {
            return Err(InvalidQuorumSizes::Impossible { nodes });
        }
        if !allow_all && (read < majority || write < majority) {
            return Err(InvalidQuorumSizes::Apart { read, write, nodes, majority });
        }
        self.sizes = Some(sizes);
        Ok(())
    }

    // Messages.

    fn on_held(&mut self, from: NodeId, number: u64, held: Option<Timestamped>, out: &mut Out) {
        let Some(name) = self.calls.get(&number).map(|call| call.name.clone()) else {
            return out.ignore(from, "no pending request matches this response");
        };
        if held.as_ref().is_some_and(|held| !self.is_plausible(&name, held.timestamp)) {
            return out.ignore(from, "the timestamp is too far above the stored one");
        }
        if let Some(Call { phase: Phase::Querying(responses), .. }) = self.calls.get_mut(&number) {
            responses.entry(from).or_insert(held);
            self.advance_call(number, out);
        }
    }

    fn on_stored(&mut self, from: NodeId, number: u64, timestamp: Timestamp, out: &mut Out) {
        if let Some(Call { phase: Phase::Storing(held, stored), .. }) = self.calls.get_mut(&number)
            && held.timestamp == timestamp
        {
            stored.insert(from);
            self.advance_call(number, out);
        }
    }

    /// Advances a call as far as the responses allow.
    fn advance_call(&mut self, number: u64, out: &mut Out) {
        let Some(call) = self.calls.get(&number) else { return };
        if let Phase::Querying(responses) = &call.phase {
            // A recovering node stores nothing.
            if !self.has_read_quorum(call, responses) || self.recovering {
                return;
            }
            let highest = newest(responses).cloned();
            let holders = self.holders(responses, highest.as_ref().map(|held| held.timestamp));
            self.enter_store(number, highest, holders, out);
        }
        if let Some(call @ Call { phase: Phase::Storing(held, stored), .. }) = self.calls.get(&number)
            && self.has_write_quorum(call, stored)
        {
            let done = match call.operation {
                Operation::Read => Done::Read(Some(held.clone())),
                Operation::Write(_) => Done::Written(held.timestamp),
            };
            self.finish(number, Ok(done), out);
        }
    }

    /// Starts the store phase: determines the value, and sends it to the nodes that lack it.
    fn enter_store(&mut self, number: u64, highest: Option<Timestamped>, holders: BTreeSet<NodeId>, out: &mut Out) {
        let Some(call) = self.calls.get(&number) else { return };
        let (name, write) = (call.name.clone(), call.sizes.write);
        let (held, mut stored) = match (&call.operation, highest) {
            (Operation::Read, None) => return self.finish(number, Ok(Done::Read(None)), out),
            (Operation::Read, Some(held)) => (held, holders),
            (Operation::Write(value), highest) => {
                let top = self.highest_sequence(&name, highest.as_ref());
                if top >= MAX_COUNTER {
                    return self.finish(number, Err(Failure::Full), out);
                }
                let value = value.clone();
                let timestamp = Timestamp { counter: self.next_sequence(&name, top), node: self.id };
                (Timestamped { timestamp, value }, BTreeSet::new())
            }
        };
        if !self.is_quorum(write, |node| stored.contains(node)) {
            // Stores the value locally before sending it, so that this node never reuses the timestamp, even after a
            // crash.
            self.store(name.clone(), held.clone(), out);
            stored.insert(self.id);
            for to in self.members.others(self.id).filter(|to| !stored.contains(to)) {
                out.send(to, Message::Store(Store { call: number, name: name.clone(), held: held.clone() }));
            }
        }
        if let Some(call) = self.calls.get_mut(&number) {
            call.phase = Phase::Storing(held, stored);
            call.resend_at = self.now_ticks + self.options.again_ticks;
        }
    }

    fn finish(&mut self, number: u64, result: Result<Done, Failure>, out: &mut Out) {
        if let Some(call) = self.calls.remove(&number) {
            respond(call.request, result, out);
        }
    }

    /// Stores a value unless the stored one has a higher timestamp.
    fn store(&mut self, name: Arc<str>, held: Timestamped, out: &mut Out) {
        if self.is_newer(&name, held.timestamp) {
            let before = self.durable.registers.get(&name).map_or(0, |mine| weight(&name, mine));
            self.bytes = self.bytes - before + weight(&name, &held);
            let record = Record { name, held };
            self.durable.apply(&record);
            out.save(Self::to_save(record));
        }
    }

    fn is_plausible(&self, name: &str, timestamp: Timestamp) -> bool {
        let mine = self.durable.registers.get(name).map_or(0, |held| held.timestamp.counter);
        timestamp.counter <= MAX_COUNTER && timestamp.counter.saturating_sub(mine) <= MAX_LEAP
    }

    /// Whether a value with this name fits within the limits. The limits on the number and total size of registers are
    /// multiplied by `times`. Values from other nodes get a higher factor, so that a write that its coordinator has
    /// accepted does not fail on a replica.
    fn has_capacity(&self, name: &str, value: &Value, times: usize) -> bool {
        let fits = name.len() <= MAX_NAME_BYTES && value.as_str().len() <= MAX_VALUE_BYTES;
        let bytes = self.bytes + name.len() + value.as_str().len();
        let Options { registers, bytes: most, .. } = self.options;
        let is_there = self.durable.registers.contains_key(name);
        fits && bytes <= most * times && (is_there || self.durable.registers.len() < registers * times)
    }

    // Status.

    /// This node's copies.
    #[must_use]
    pub const fn durable(&self) -> &DurableState {
        &self.durable
    }

    /// The number of clients' calls that are waiting.
    #[must_use]
    pub fn waiting(&self) -> usize {
        self.calls.len()
    }

    // Lost state, and a full disk.

    /// Fails all calls after a save failed on a full disk; `kept` is the state that is on disk. A write fails
    /// definitely unless its value is in `kept`, because a node saves its own copy before sending it.
    fn fail_unsaved_calls(&mut self, kept: &DurableState, out: &mut Out) {
        for (_, call) in std::mem::take(&mut self.calls) {
            let may_have_left = match (&call.operation, &call.phase) {
                (Operation::Write(_), Phase::Storing(held, _)) => {
                    kept.registers.get(&call.name).is_some_and(|kept| kept.timestamp >= held.timestamp)
                }
                // These calls have sent no new value. A read only writes back a value that an earlier write has stored.
                (Operation::Read, _) | (_, Phase::Querying(_)) => false,
            };
            let (request, failure) = (call.request, if may_have_left { call.failure() } else { Failure::NoRoom });
            respond(request, Err(failure), out);
        }
    }
}

impl Steps for Register {
    fn usage(&self) -> Vec<Usage> {
        let registers = capacity::REGISTERS.usage(self.durable.registers.len(), self.options.registers);
        vec![registers, capacity::REGISTER_BYTES.usage(self.bytes, self.options.bytes)]
    }

    fn on_tick(&mut self, out: &mut Out) {
        self.now_ticks += 1;
        let now = self.now_ticks;
        for (_, call) in self.calls.extract_if(.., |_, call| call.deadline <= now) {
            respond(call.request, Err(call.failure()), out);
        }
        for (&number, call) in self.calls.iter_mut().filter(|(_, call)| call.resend_at <= now) {
            call.resend_at = now + self.options.again_ticks;
            let name = &call.name;
            for to in self.members.others(self.id) {
                match &call.phase {
                    Phase::Querying(responses) if !responses.contains_key(&to) => {
                        out.send(to, Message::Query(Query { call: number, name: name.clone() }));
                    }
                    Phase::Storing(held, stored) if !stored.contains(&to) => {
                        out.send(to, Message::Store(Store { call: number, name: name.clone(), held: held.clone() }));
                    }
                    _ => {}
                }
            }
        }
    }

    /// Sets the acceptors, and restarts the pending queries under new call numbers. This discards earlier responses,
    /// because a new acceptor may have sent one before it had copied the previous acceptors' values.
    fn set_acceptors(&mut self, acceptors: &Configuration, out: &mut Out) {
        (self.members, self.acceptors, self.sizes) = (acceptors.nodes(), acceptors.clone(), None);
        for (_, mut call) in std::mem::take(&mut self.calls) {
            if let Phase::Querying(responses) = &mut call.phase {
                responses.clear();
                responses
                    .extend((!self.recovering).then(|| (self.id, self.durable.registers.get(&call.name).cloned())));
            }
            (call.sizes, call.resend_at) = (self.sizes(), self.now_ticks);
            self.next_call += 1;
            self.calls.insert(self.next_call, call);
            self.advance_call(self.next_call, out);
        }
    }

    fn abandon(&mut self, out: &mut Out) {
        for (_, call) in std::mem::take(&mut self.calls) {
            respond(call.request, Err(Failure::Restarted), out);
        }
    }

    fn is_blank(&self) -> bool {
        self.durable.registers.is_empty()
    }

    fn check_invariants(&self) {
        assert!(self.durable.registers.len() <= self.options.registers * 2, "register limit exceeded");
        for call in self.calls.values() {
            if let Phase::Storing(held, _) = &call.phase {
                let mine = self.durable.registers.get(&call.name).map(|mine| mine.timestamp);
                assert!(mine >= Some(held.timestamp), "{} was sent to peers but is not stored locally", held.timestamp);
            }
        }
    }
}

impl Recoverable for Register {
    fn part(&self) -> Option<Part> {
        Some(Part::Register)
    }

    /// Fails the running calls, because an earlier incarnation may have used their timestamps.
    fn on_state_loss(&mut self, _: u64, out: &mut Out) {
        self.with_gap.clear();
        self.abandon(out);
    }

    fn set_recovering(&mut self, is_recovering: bool, losses: u64) {
        (self.recovering, self.renewed) = (is_recovering, losses > 0);
    }

    fn renewed(&mut self, node: NodeId) {
        for call in self.calls.values_mut() {
            match &mut call.phase {
                Phase::Querying(responses) => _ = responses.remove(&node),
                Phase::Storing(_, stored) => _ = stored.remove(&node),
            }
        }
    }

    fn has_voted(&self) -> bool {
        !self.durable.registers.is_empty()
    }

    fn page(&self, after: Option<&str>) -> Page {
        let from = after.map_or(Unbounded, |after| Excluded(Arc::from(after)));
        let rows = self.durable.registers.range::<Arc<str>, _>((from, Unbounded));
        let (rows, more) = Page::of(rows, |name: &Arc<str>, held| weight(name, held));
        Page::Held { rows, more }
    }

    fn inherit(&mut self, page: &Page, out: &mut Out) {
        let Page::Held { rows, .. } = page else { return };
        for (name, held) in rows {
            // Accepts the timestamp even if it exceeds `MAX_LEAP`. The page is not requested again, so a skipped value
            // would be lost.
            if held.timestamp.counter <= MAX_COUNTER {
                self.store(name.clone(), held.clone(), out);
            }
        }
    }

    /// Advances the pending calls, because this node now counts towards their quorums.
    fn recovered(&mut self, _: u64, out: &mut Out) -> bool {
        self.recovering = false;
        let waiting: Vec<u64> = self.calls.keys().copied().collect();
        for number in waiting {
            let Some(call) = self.calls.get_mut(&number) else { continue };
            if let Phase::Querying(responses) = &mut call.phase {
                responses.insert(self.id, self.durable.registers.get(&call.name).cloned());
                self.advance_call(number, out);
            }
        }
        true
    }
}

impl Protocol for Register {
    const NAME: &'static str = "register";
    const ENDED: &'static str = "Finished";
    type Options = Options;
    type Message = Message;
    type Ask = Ask;
    type Done = Result<Done, Failure>;
    type Memory = DurableState;

    fn new(Start { id, founders, .. }: Start<'_>, options: Options, durable: DurableState, mut rng: Pcg64Mcg) -> Self {
        // Call numbers start at a random value, so that a response meant for an earlier incarnation matches no current
        // call.
        let next_call = rng.random::<u64>() >> 2;
        let bytes = durable.registers.iter().map(|(name, held)| weight(name, held)).sum();
        Self {
            id,
            acceptors: founders.clone().into(),
            members: founders.clone(),
            options,
            durable,
            bytes,
            sizes: None,
            calls: BTreeMap::new(),
            next_call,
            now_ticks: 0,
            recovering: false,
            renewed: false,
            with_gap: BTreeSet::new(),
            rng,
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        if from == self.id || !self.members.contains(from) {
            return out.ignore(from, "register messages are accepted only from other members");
        }
        if self.recovering && matches!(message, Message::Query(_) | Message::Store(_)) {
            return out.ignore(from, "this node is recovering and may have lost register values");
        }
        match message {
            Message::Query(Query { call, name }) => {
                let held = self.durable.registers.get(&name).cloned();
                out.send(from, Message::Held(Answer { call, held }));
            }
            Message::Store(Store { call, name, held }) => {
                let timestamp = held.timestamp;
                if !self.is_plausible(&name, timestamp) {
                    return out.ignore(from, "the timestamp is too far above the stored one");
                }
                if !self.has_capacity(&name, &held.value, 2) {
                    return out.ignore(from, "register limit reached");
                }
                self.store(name, held, out);
                out.send(from, Message::Stored(Stored { call, timestamp }));
            }
            Message::Held(Answer { call, held }) => self.on_held(from, call, held, out),
            Message::Stored(Stored { call, timestamp }) => self.on_stored(from, call, timestamp, out),
        }
    }

    fn hears(&self, from: NodeId, _: &Members, _: &Members) -> bool {
        self.members.contains(from)
    }

    fn ask(&mut self, request: RequestId, Ask { name, value }: Ask, deadline_ticks: u64, out: &mut Out) {
        let operation = value.map_or(Operation::Read, Operation::Write);
        self.begin(request, &name, operation, deadline_ticks, out);
    }

    fn on_disk_full(&mut self, kept: &DurableState, out: &mut Out) {
        self.fail_unsaved_calls(kept, out);
    }

    fn disk_full_result(_: &Ask) -> Self::Done {
        Err(Failure::NoRoom)
    }

    fn withheld(done: Self::Done, is_alone: bool) -> Self::Done {
        // The outcome is unknown unless this is the only node, because other nodes may have stored the value.
        done.and(Err(if is_alone { Failure::NoRoom } else { Failure::Restarted }))
    }

    fn written_bytes(ask: &Ask) -> Option<(&'static str, usize)> {
        ask.value.as_ref().map(|value| (Self::NAME, value.as_str().len()))
    }

    fn weight(message: &Message) -> usize {
        match message {
            Message::Store(Store { held, .. }) | Message::Held(Answer { held: Some(held), .. }) => {
                held.value.as_str().len()
            }
            _ => 0,
        }
    }

    fn about(message: &Message, method: &'static str) -> Description {
        message.about(method)
    }

    fn about_done(done: &Self::Done) -> String {
        trace::describe_result(done)
    }
}

/// Responds to a client.
fn respond(request: RequestId, result: Result<Done, Failure>, out: &mut Out) {
    out.done(request, result.into());
}

fn weight(name: &str, held: &Timestamped) -> usize {
    name.len() + held.value.as_str().len()
}

/// Hashes the state for the model checker. Timers and the random generator are left out.
#[cfg(feature = "testing")]
impl std::hash::Hash for Register {
    fn hash<H: std::hash::Hasher>(&self, hasher: &mut H) {
        let Self { durable, calls, next_call, recovering, renewed, with_gap, .. } = self;
        (durable, next_call, recovering, renewed, with_gap).hash(hasher);
        calls.iter().for_each(|(number, call)| (number, &call.operation, &call.phase).hash(hasher));
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// A query's result is the copy with the highest timestamp.
fn newest(responses: &BTreeMap<NodeId, Option<Timestamped>>) -> Option<&Timestamped> {
    mutant!(ReadTakesTheFirst => return responses.values().flatten().next());
    responses.values().flatten().max_by_key(|held| held.timestamp)
}

impl Register {
    /// The query phase needs a read quorum, which intersects every write quorum.
    fn has_read_quorum(&self, call: &Call, responses: &BTreeMap<NodeId, Option<Timestamped>>) -> bool {
        mutant!(ReadQuorumMinusOne => return self.is_quorum(call.sizes.read - 1, |node| responses.contains_key(node)));
        self.is_quorum(call.sizes.read, |node| responses.contains_key(node))
    }

    /// The store phase needs a write quorum, which intersects every read quorum.
    fn has_write_quorum(&self, call: &Call, stored: &BTreeSet<NodeId>) -> bool {
        mutant!(WriteQuorumMinusOne => return self.is_quorum(call.sizes.write - 1, |node| stored.contains(node)));
        self.is_quorum(call.sizes.write, |node| stored.contains(node))
    }

    /// Only the nodes that reported a timestamp count as having its value. A read writes it back to the others.
    fn holders(&self, responses: &BTreeMap<NodeId, Option<Timestamped>>, top: Option<Timestamp>) -> BTreeSet<NodeId> {
        let reported = responses.iter().filter(|(_, held)| held.as_ref().map(|held| held.timestamp) == top);
        mutant!(ReadsDoNotWriteBack => return reported.map(|(&node, _)| node).chain(self.members.iter()).collect());
        reported.map(|(&node, _)| node).collect()
    }

    /// The highest sequence number that a write must exceed. It considers the query's result and also the local copy,
    /// because a concurrent write may have raised that since the query.
    fn highest_sequence(&self, name: &str, found: Option<&Timestamped>) -> u64 {
        let own = self.durable.registers.get(name);
        mutant!(WritesWithoutAsking => let found = None);
        mutant!(OwnTimestampForgotten => let own = None);
        found.into_iter().chain(own).map(|held| held.timestamp.counter).max().unwrap_or(0)
    }

    /// The sequence number for the timestamp of a new value: higher than all that the query found.
    ///
    /// A node that has lost state may have used higher numbers, for writes that reached too few nodes. So it skips a
    /// random gap. It does so only once per register: a gap per write would soon add up to more than [`MAX_LEAP`], and
    /// a node that was down would then reject the timestamps.
    fn next_sequence(&mut self, name: &Arc<str>, top: u64) -> u64 {
        mutant!(GapAtEveryWrite => self.with_gap.clear());
        let is_first = self.renewed && self.with_gap.insert(name.clone());
        top.saturating_add(1 + if is_first { self.rng.random_range(0..1 << STATE_LOSS_GAP_BITS) } else { 0 })
    }

    /// A node's timestamps never decrease.
    fn is_newer(&self, name: &str, timestamp: Timestamp) -> bool {
        mutant!(StoresLower => return true);
        self.durable.registers.get(name).is_none_or(|own| own.timestamp < timestamp)
    }
}

#[cfg(test)]
pub(crate) mod tests;

#[cfg(test)]
mod recovery_tests {
    use std::assert_matches;

    use rand::SeedableRng;
    use rand_pcg::Pcg64Mcg;

    use super::*;
    use crate::quorum::Members;
    use crate::register::state::Timestamped;
    use crate::register::{Answer, MAX_LEAP, Message, Options, Timestamp};
    use crate::registry::{Message as Registry, Protocol, Registered, Start};
    use crate::types::{RequestId, Value};
    use crate::{Effect, Event, Message as AnyMessage};

    fn id(number: u32) -> NodeId {
        NodeId::new(number).unwrap()
    }

    /// The failure that the client gets when the disk is full; `kept` is the state that is on disk.
    fn disk_full_failure(register: &Register, kept: &DurableState) -> Failure {
        let mut out = Out::default();
        register.clone().fail_unsaved_calls(kept, &mut out);
        match out.drain().collect::<Vec<_>>().pop() {
            Some(Effect::Notify(Event::Done { done, .. })) => done.of::<Register>().unwrap().unwrap_err(),
            effect => panic!("{effect:?}"),
        }
    }

    fn first_node_of(nodes: u32) -> Register {
        let members = Members::new((1..=nodes).map(id)).unwrap();
        let start = Start { id: id(1), founders: &members, members: &members, recovery: &Default::default() };
        Register::new(start, Options::default(), DurableState::default(), Pcg64Mcg::seed_from_u64(1))
    }

    /// A recovering node must copy a value whatever its timestamp. If it skipped the value, it would report the
    /// register as never written.
    #[test]
    fn recovering_node_inherits_any_valid_timestamp() {
        for counter in [1, MAX_LEAP + 1, MAX_COUNTER] {
            let held = Timestamped { timestamp: Timestamp { counter, node: id(2) }, value: Value::new("v") };
            let mut register = first_node_of(3);
            register.inherit(&Page::Held { rows: vec![("r".into(), held.clone())], more: false }, &mut Out::default());
            assert_eq!(register.durable.registers.get("r"), Some(&held));
        }
    }

    /// If every write skipped a gap, the gaps of 140,000 writes would add up to more than `MAX_LEAP`.
    #[test]
    fn timestamps_skip_once_per_register_after_state_loss() {
        let mut register = first_node_of(1);
        let write = |register: &mut Register, name| {
            let counter =
                |register: &Register| register.durable.registers.get(name).map_or(0, |held| held.timestamp.counter);
            let before = counter(register);
            register.write(RequestId(1), name, Value::new("v"), 100, &mut Out::default());
            counter(register) - before > 1
        };
        assert!(!write(&mut register, "a"));
        for losses in 1..3 {
            register.on_state_loss(losses, &mut Out::default());
            register.set_recovering(false, losses);
            assert_eq!(
                ["a", "a", "b", "a", "b"].map(|name| write(&mut register, name)),
                [true, false, true, false, false]
            );
        }
    }

    #[test]
    fn disk_full_failure_is_definite_unless_the_value_was_saved() {
        let mut register = first_node_of(3);
        let (mut kept, mut out) = (DurableState::default(), Out::default());
        register.write(RequestId(1), "r", Value::new("<int>1</int>"), 100, &mut out);
        assert_eq!(disk_full_failure(&register, &kept), Failure::NoRoom, "no node has received the value");
        let asked = out.drain().find_map(|effect| match effect {
            Effect::Send { message: AnyMessage::Registered(Registry::Register(Message::Query(query))), .. } => {
                Some(query.call)
            }
            _ => None,
        });
        let held = Message::Held(Answer { call: asked.unwrap(), held: None });
        register.on_message(id(2), held, &mut out);
        let effects: Vec<_> = out.drain().collect();
        let Some(Effect::Save(record)) = effects.first() else { panic!("{effects:?}") };
        assert!(effects.len() > 1, "the value is sent after the save");
        assert_eq!(disk_full_failure(&register, &kept), Failure::NoRoom, "an unsaved value is never sent");
        kept.apply(Register::saved(record).unwrap());
        let known = disk_full_failure(&register, &kept);
        assert_matches!(&known, Failure::Unknown { stored, .. } if *stored == [id(1)]);
    }
}
