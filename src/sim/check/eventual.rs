//! The clients and invariants of the eventual board.
//!
//! Each generation is checked separately. [`rule`] names the invariants.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::clock::VectorClock;
use synod_protocol::durable::Durable;
use synod_protocol::eventual::message::Have;
use synod_protocol::eventual::state::{DurableState, Operation, Stamp};
use synod_protocol::eventual::{Eventual, Message, Options};
use synod_protocol::host::Host;
use synod_protocol::recovery::state::{Part, Record as Memories};
use synod_protocol::registry::state::Persistent as _;
use synod_protocol::registry::{self, Registered};
use synod_protocol::types::NodeId;
use synod_protocol::{Effect, Message as HostMessage, Record};

use super::{BoardCall, Call, NodeIdentity, Subject, Verdict, ensure};
use crate::disk::DiskFaultEffects;
use crate::manual::Request;
use crate::report::Tally;

/// The names of the invariants.
mod rule {
    rules! {
        WRITTEN = "every visible value was written by a client";
        ONE_OPERATION = "a stamp identifies one operation";
        ABOVE = "an operation's stamp exceeds all stamps that its server has seen";
        SAVED_FIRST = "operations and version vectors are durable before they are sent";
        KEPT = "synced board state survives a crash";
        GONE = "a deleted entry never reappears";
        FALLS = "a node's version vector never decreases";
    }
}

/// The state of the boards in one simulation.
#[derive(Debug, Clone)]
pub(crate) struct Boards {
    options: Options,
    /// Whether the membership changes in this run, which needs a replicated log as well.
    changes: bool,
    /// Client calls per thousand ticks.
    call_rate: u32,
    /// The percentage of these calls that delete.
    deletes: u32,
    texts: u64,
    goals: u64,
    /// By generation: the texts that clients wrote.
    written: BTreeMap<u64, BTreeSet<String>>,
    /// For each generation, the operation that each stamp identifies.
    operations: BTreeMap<u64, BTreeMap<Stamp, Operation>>,
    /// The durable state of each disk, and its generation.
    stored_states: BTreeMap<NodeId, (u64, DurableState)>,
    /// Each node's version vector at the moment when it detected a state loss. The node may have sent that vector
    /// earlier in the same batch, so the durability check still allows it.
    covered: BTreeMap<NodeId, VectorClock>,
    /// By node and generation: the entries that the node has seen durably deleted.
    deleted: BTreeMap<(NodeId, u64), BTreeSet<Stamp>>,
    /// The generation and stamp of each operation that had not reached all nodes when its originating server lost its
    /// state.
    unreplicated: BTreeSet<(u64, Stamp)>,
    /// The nodes whose disk was rolled back and that do not know it yet, so they may reuse stamps.
    rolled_back: BTreeSet<NodeId>,
    /// By generation: the stamps that rolled-back nodes may have reused.
    reused_stamps: BTreeSet<(u64, Stamp)>,
    tally: Tally,
}

impl Boards {
    pub(crate) fn new(rng: &mut Pcg64Mcg) -> Self {
        let defaults = Options::default();
        let options = Options {
            tombstones: [0, 1, 3, 10_000][rng.random_range(0..4)],
            page: [1, 2, 5, 256][rng.random_range(0..4)],
            gossip_ticks: rng.random_range(5..=30),
            idle_ticks: rng.random_range(20..=100),
            ..defaults
        };
        Self {
            options,
            changes: false,
            call_rate: rng.random_range(20..=300),
            deletes: rng.random_range(5..=40),
            texts: 0,
            goals: 0,
            written: BTreeMap::new(),
            operations: BTreeMap::new(),
            stored_states: BTreeMap::new(),
            covered: BTreeMap::new(),
            deleted: BTreeMap::new(),
            unreplicated: BTreeSet::new(),
            rolled_back: BTreeSet::new(),
            reused_stamps: BTreeSet::new(),
            tally: Tally::default(),
        }
    }

    /// Enables membership changes, which need a replicated log as well.
    pub(crate) fn with_members(self) -> Self {
        Self { changes: true, ..self }
    }

    fn text(&mut self) -> String {
        self.texts += 1;
        self.texts.to_string()
    }

    /// Checks an operation that a node sends: no different operation has the same stamp, and a client wrote its text.
    fn check_sent(&mut self, who: NodeIdentity, operation: &Operation) -> Verdict {
        let known = self.operations.entry(who.generation).or_default();
        let first = known.entry(operation.stamp).or_insert_with(|| operation.clone());
        let again = self.reused_stamps.contains(&(who.generation, operation.stamp));
        ensure(first == operation || again, rule::ONE_OPERATION, || {
            format!("{} sends {operation:?}, but {first:?} has the same stamp", who.node)
        })?;
        let Some(text) = &operation.text else { return Ok(()) };
        let written = self.written.get(&who.generation).is_some_and(|written| written.contains(&**text));
        ensure(written, rule::WRITTEN, || format!("{} sends {operation:?}", who.node))
    }

    /// Checks that the operations that a node announces are durable, because its peers may rely on them.
    fn check_durable(&self, who: NodeIdentity, have: &Have, disk: &Durable) -> Verdict {
        let (versions, forgotten) = (&disk.registered.eventual.versions, &disk.registered.eventual.forgotten);
        let covered = self.covered.get(&who.node).is_some_and(|before| before.covers_all(&have.versions));
        let is_so = covered || versions.covers_all(&have.versions);
        ensure(disk.generation != who.generation || is_so, rule::SAVED_FIRST, || {
            format!("{} reports version vector {}, with {versions} and {forgotten} on disk", who.node, have.versions)
        })
    }

    fn stored_state(&mut self, node: NodeId) -> &mut (u64, DurableState) {
        self.stored_states.entry(node).or_insert_with(|| (1, DurableState::default()))
    }
}

impl Subject for Boards {
    fn registry(&self) -> registry::Options {
        registry::Options { eventual: Some(self.options), ..Default::default() }
    }

    fn parts(&self) -> &'static [Part] {
        &[Part::Board]
    }

    /// Operations that the node had sent to no one are lost with the disk, and need not be recovered.
    fn on_loss(&mut self, node: NodeId, disk: &Durable, harmed: DiskFaultEffects) {
        if !harmed.forgot {
            return;
        }
        let others: Vec<&DurableState> =
            self.stored_states.iter().filter(|(of, _)| **of != node).map(|(_, (_, stored))| stored).collect();
        let own = self.operations.iter().flat_map(|(generation, known)| {
            known.keys().filter(|stamp| stamp.server == node).map(move |stamp| (*generation, *stamp))
        });
        let unreplicated = own.filter(|(_, stamp)| !others.iter().all(|stored| stored.versions.covers(*stamp)));
        self.unreplicated.extend(unreplicated.collect::<Vec<_>>());
        self.deleted.retain(|(of, _), _| *of != node);
        if !harmed.noticed {
            self.rolled_back.insert(node);
        }
        self.stored_states.insert(node, (disk.generation, disk.registered.eventual.clone()));
    }

    /// Disks are lost only in runs without a replicated log.
    fn may_lose_disk(&self, _node: NodeId, _hosts: &[&Host]) -> bool {
        !self.changes
    }

    fn next_call(&mut self, members: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        if !rng.random_ratio(self.call_rate, 1000) {
            return None;
        }
        let (at, kind, pick) = (members[rng.random_range(0..members.len())], rng.random_range(0..100), rng.random());
        let call = match kind {
            kind if kind < self.deletes => BoardCall::Delete { pick },
            kind if kind < 70 => BoardCall::Modify { pick, text: self.text() },
            _ => BoardCall::Post { text: self.text() },
        };
        Some((at, Call::Board(call)))
    }

    fn on_heal(&mut self) {
        self.goals = 0;
    }

    fn next_probe(&mut self, core: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        // After a few more posts the boards must become quiet and equal.
        self.goals += 1;
        let text = (self.goals < 4).then(|| self.text())?;
        Some((core[rng.random_range(0..core.len())], Call::Board(BoardCall::Post { text })))
    }

    /// All nodes must be in the same generation, show the same entries, and have the same version vector; and no saved
    /// operation may be missing.
    fn check_converged(&self, core: &[&Host]) -> Result<(), String> {
        // Skip non-members, because they do not synchronise their boards. This includes removed nodes that have not
        // learned of their removal.
        let logs = core.iter().filter_map(|host| Some((host.generation(), host.strong()?.log())));
        let newest = logs.max_by_key(|(generation, log)| (*generation, log.durable().committed));
        let ours = |host: &&Host| newest.is_none_or(|(_, log)| log.members().contains(host.id()));
        let core: Vec<&Host> = core.iter().copied().filter(ours).collect();
        let Some(first) = core.first() else { return Ok(()) };
        let generation = first.generation();
        if core.iter().any(|host| host.generation() != generation) {
            return Err("the nodes are in different generations".to_owned());
        }
        let Some(board) = first.protocol::<Eventual>() else { return Ok(()) };
        let status = board.status();
        for host in &core {
            let Some(other) = host.protocol::<Eventual>().map(|other| other.status()) else { continue };
            if (other.digest, &other.versions) != (status.digest, &status.versions) {
                let (one, two) = (&status.versions, &other.versions);
                return Err(format!(
                    "{} (version vector {one}) and {} ({two}) have not converged",
                    first.id(),
                    host.id()
                ));
            }
            let back = self.deleted.get(&(host.id(), generation)).into_iter().flatten();
            if let Some(id) = back.clone().find(|id| board.board().text(**id).is_some()) {
                return Err(format!("{} deleted {id}, but it is still on the boards", host.id()));
            }
        }
        // An operation that a server of the core saved must be visible, unless a later one has replaced it.
        let own = self.operations.get(&generation).into_iter().flatten();
        let own = own.filter(|(stamp, _)| !self.unreplicated.contains(&(generation, **stamp)));
        for (stamp, operation) in own.filter(|(stamp, _)| core.iter().any(|host| host.id() == stamp.server)) {
            let entry = board.board().durable().entries.get(&operation.id);
            let stands = entry.is_none_or(|entry| entry.text.is_none() || entry.stamp >= *stamp);
            let is_deleted = entry.is_none_or(|entry| entry.text.is_none());
            if !stands || (operation.text.is_none() && !is_deleted) {
                return Err(format!("{operation:?} was accepted, but the board has {entry:?}"));
            }
        }
        Ok(())
    }

    fn on_call(&mut self, who: NodeIdentity, call: &Call) {
        let Call::Board(BoardCall::Post { text } | BoardCall::Modify { text, .. }) = call else { return };
        self.tally.proposals += 1;
        self.written.entry(who.generation).or_default().insert(text.clone());
    }

    fn on_effect(&mut self, who: NodeIdentity, host: &Host, effect: &Effect) -> Verdict {
        let Effect::Send { message: HostMessage::Registered(registry::Message::Eventual(message)), .. } = effect else {
            return Ok(());
        };
        let Message::Spread(spread) = message else { return Ok(()) };
        let Some(board) = host.protocol::<Eventual>() else { return Ok(()) };
        // Compare only with the stamps of other servers, because this step may have produced later operations of this
        // node. The node's own stamps only need to exceed their predecessor.
        let stored = board.board().durable();
        let stamps = stored.entries.iter().flat_map(|(id, entry)| [*id, entry.stamp]);
        let seen = stamps.map(|stamp| (stamp.server, stamp.clock)).chain(stored.versions.iter());
        let highest = seen.filter(|(server, _)| *server != who.node).map(|(_, clock)| clock).max().unwrap_or(0);
        let stamp = spread.operation.stamp;
        // A node that has lost its board and is still copying its peers' boards does not know its own previous
        // operation. Its new operations therefore name no predecessor, and its version vector must not include them
        // yet.
        let previous = if spread.previous == stamp.clock { spread.have.versions.of(who.node) } else { spread.previous };
        ensure(stamp.clock >= highest && stamp.clock > previous, rule::ABOVE, || {
            format!("{} stamps {}, but has seen {highest}", who.node, spread.operation.stamp)
        })
    }

    fn on_send(&mut self, who: NodeIdentity, message: &HostMessage, disk: &Durable) -> Verdict {
        let HostMessage::Registered(registry::Message::Eventual(message)) = message else { return Ok(()) };
        match message {
            Message::Spread(spread) => {
                self.check_durable(who, &spread.have, disk)?;
                self.check_sent(who, &spread.operation)
            }
            Message::Tell(tell) => {
                self.check_durable(who, &tell.have, disk)?;
                tell.operations.iter().try_for_each(|operation| self.check_sent(who, operation))
            }
            Message::Have(have) => self.check_durable(who, have, disk),
            Message::Ask(ask) => self.check_durable(who, &ask.have, disk),
        }
    }

    fn on_save(&mut self, node: NodeId, records: &[(u64, Record)]) -> Verdict {
        self.covered.remove(&node);
        for (generation, record) in records {
            match record {
                Record::Recovery(Memories::Renew { .. } | Memories::Found) => _ = self.rolled_back.remove(&node),
                Record::Recovery(Memories::Forget { parts }) if parts.contains(&Part::Board) => {
                    let (_, stored_state) = self.stored_state(node);
                    let covered = stored_state.versions.clone();
                    stored_state.forget();
                    let generation = self.stored_state(node).0;
                    // The node has lost its version vector, so it no longer knows which tombstones it has removed. It
                    // learns that again when it recovers from its peers.
                    self.deleted.remove(&(node, generation));
                    self.covered.insert(node, covered);
                }
                Record::Generation { generation, .. } => {
                    self.stored_states.insert(node, (*generation, DurableState::default()));
                }
                record => {
                    let Some(record) = Eventual::saved(record) else { continue };
                    self.tally.commands += record.put.len() as u64;
                    if self.rolled_back.contains(&node) {
                        let own = record.put.iter().filter(|operation| operation.stamp.server == node);
                        self.reused_stamps.extend(own.map(|operation| (*generation, operation.stamp)));
                    }
                    let deletes = record.put.iter().filter(|operation| operation.text.is_none());
                    let gone = deletes.map(|operation| operation.id).chain(record.gone.iter().copied());
                    self.deleted.entry((node, *generation)).or_default().extend(gone);
                    let (_, stored_state) = self.stored_state(node);
                    let falls = !record.versions.covers_all(&stored_state.versions);
                    let (before, after) = (stored_state.versions.clone(), record.versions.clone());
                    stored_state.apply(record);
                    ensure(!falls, rule::FALLS, || {
                        format!("the version vector of {node} went from {before} to {after}")
                    })?;
                }
            }
        }
        Ok(())
    }

    fn on_step(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let Some(board) = host.protocol::<Eventual>() else { return Ok(()) };
        for id in self.deleted.get(&(who.node, who.generation)).into_iter().flatten() {
            ensure(board.board().text(*id).is_none(), rule::GONE, || {
                format!("{} deleted {id}, but shows it again", who.node)
            })?;
        }
        Ok(())
    }

    fn on_restart(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let Some(board) = host.protocol::<Eventual>() else { return Ok(()) };
        let (generation, stored_state) = self.stored_state(who.node);
        let same = *generation != who.generation || board.board().durable() == stored_state;
        ensure(same, rule::KEPT, || {
            format!("{} restarts with {:?}, but had synced {stored_state:?}", who.node, board.board().durable())
        })?;
        self.on_step(who, host)
    }

    fn rules(&self) -> &'static [&'static str] {
        rule::ALL
    }

    fn call_for(&mut self, _: NodeId, request: &Request) -> Option<Call> {
        Some(Call::Board(match request {
            Request::Post(text) => BoardCall::Post { text: text.clone() },
            Request::Edit(text) => BoardCall::Modify { pick: 0, text: text.clone() },
            Request::Delete => BoardCall::Delete { pick: 0 },
            _ => return None,
        }))
    }

    fn use_defaults(&mut self) {
        self.options = Options::default();
    }

    fn count(&self, tally: &mut Tally) {
        *tally += self.tally;
    }
}
