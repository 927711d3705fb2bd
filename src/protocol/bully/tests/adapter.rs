//! A cluster of real [`Bully`]s, each with a stub instead of the log.
//!
//! The stub promises epochs like an acceptor: durably, and never a lower one. So a winner becomes coordinator in the same
//! way as with the real log. It stores no entries; the commit index on its disk represents the log length.
//!
//! After every step the cluster checks the invariants of [`Bully`], that a majority promised an epoch before any node
//! coordinates in it, and that epochs grow.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

use super::super::{Bully, Message, Options, Phase, Transition};
use super::format;
use crate::durable::Durable;
use crate::host::Sender;
use crate::log::{LogSummary, Message as LogMessage};
use crate::quorum::Members;
use crate::testing::cluster::{Adapter, Cluster, Envelope, Node, members};
use crate::types::{Ballot, NodeId};
use crate::{Effect, Event, Message as AnyMessage, Out};

/// How long the stub tries to get an epoch promised, in ticks.
const PREPARE_TICKS: u64 = 40;

pub(super) type BullyCluster = Cluster<BullyAdapter>;

pub(super) struct BullyAdapter {
    members: Members,
    options: Options,
    seed: u64,
    /// The longest delay of a message, in ticks.
    pub(super) delay: u64,
    pub(super) prints_heartbeats: bool,
    /// The fields `phase` and `polled_at` of the node before the current step.
    before: Option<(Phase, Option<u64>)>,
    /// Whether the heartbeats of the current step are the periodic ones.
    is_periodic: bool,
    /// For each candidate: the epoch that it has requested, the tick of the request, and the nodes that have promised.
    preparing: BTreeMap<NodeId, (Ballot, u64, BTreeSet<NodeId>)>,
    promised: BTreeMap<Ballot, BTreeSet<NodeId>>,
    /// Every epoch with a coordinator, in the order in which they began.
    pub(super) epochs: Vec<Ballot>,
    /// The messages sent so far, by kind; without periodic heartbeats.
    pub(super) sent: BTreeMap<&'static str, u64>,
    /// The heartbeats sent so far, including responses.
    pub(super) heartbeats: u64,
    /// Whether every heartbeat unsettles its sender, so that no node becomes quiet.
    pub(super) always_broadcasts: bool,
    /// The number of each node's last election, and of the one before.
    pub(super) numbers: BTreeMap<NodeId, (u64, u64)>,
    pub(super) transitions: Vec<(NodeId, Transition)>,
}

impl Node for Bully {
    fn receive(&mut self, sender: Sender, message: AnyMessage, out: &mut Out) {
        let AnyMessage::Bully(message) = message else { panic!("{message:?}") };
        self.on_message(sender.from, message, out);
    }

    fn tick(&mut self, out: &mut Out) {
        self.on_tick(out);
    }

    fn finish(&mut self, _: &mut Out) {
        self.check_invariants();
    }
}

impl Adapter for BullyAdapter {
    type Node = Bully;

    const KINDS: &'static [&'static str] = &[
        "election",
        "answer",
        "coordinator",
        "heartbeat",
        "resign",
        "prepare",
        "promise",
        "reject",
        "entry",
        "textbook",
    ];

    fn start(cluster: &mut BullyCluster, id: NodeId) {
        let Self { members, options, seed, .. } = &cluster.adapter;
        let rng = Pcg64Mcg::seed_from_u64(*seed ^ u64::from(id.number()) << 8 ^ cluster.starts[&id]);
        let mut bully = Bully::new(id, members.clone(), *options, rng);
        bully.set_rank(cluster.disks[&id].log.accepted, cluster.disks[&id].log.committed);
        cluster.nodes.insert(id, bully);
    }

    fn kind(message: &AnyMessage) -> &'static str {
        match message {
            AnyMessage::Bully(Message::Election(_)) => "election",
            AnyMessage::Bully(Message::Answer(_)) => "answer",
            AnyMessage::Bully(Message::Coordinator(_)) => "coordinator",
            AnyMessage::Bully(message) if message.is_upkeep() => "heartbeat",
            AnyMessage::Bully(Message::Textbook(_)) => "textbook",
            AnyMessage::Bully(Message::Resign(_)) => "resign",
            AnyMessage::Log(LogMessage::Prepare { .. }) => "prepare",
            AnyMessage::Log(LogMessage::Promise { .. }) => "promise",
            AnyMessage::Log(LogMessage::Reject { .. }) => "reject",
            AnyMessage::Log(LogMessage::Accept { .. }) => "entry",
            other => panic!("{other:?}"),
        }
    }

    fn begin_step(&mut self, bully: &Bully) {
        self.before = Some((bully.phase.clone(), bully.polled_at));
    }

    fn end_step(cluster: &mut BullyCluster, id: NodeId, mut out: Out) {
        let (before, polled_at) = cluster.adapter.before.take().unwrap();
        let bully = cluster.nodes.get_mut(&id).unwrap();
        bully.finish(&mut out);
        let won = bully.take_victory();
        assert!(!bully.take_victory(), "{id}: a victory is taken once");
        let phase = bully.phase.clone();
        cluster.adapter.is_periodic = bully.polled_at == polled_at && bully.now == cluster.now && before == phase;
        if discriminant(&before) != discriminant(&phase) || epoch_of(&before) != epoch_of(&phase) {
            cluster.trace(id, &format::phase(&phase));
        }
        let effects: Vec<Effect> = out.drain().collect();
        for effect in &effects {
            let is_expected = matches!(
                effect,
                Effect::Send { message: AnyMessage::Bully(_), .. }
                    | Effect::Notify(Event::Ignored { .. } | Event::Election(_))
            );
            assert!(is_expected, "{id}: an election has no such effect: {effect:?}");
        }
        cluster.execute(id, effects);
        let Self { members, promised, epochs, .. } = &mut cluster.adapter;
        if let Phase::Coordinating { epoch, .. } = phase
            && !epochs.contains(&epoch)
        {
            let promised = &promised[&epoch];
            assert!(promised.len() >= members.majority(), "{epoch} was promised by {promised:?} only");
            assert!(epochs.last() < Some(&epoch), "{epoch} begins after {epochs:?}");
            epochs.push(epoch);
        }
        if won {
            cluster.prepare(id);
        }
    }

    fn send(cluster: &mut BullyCluster, mut envelope: Envelope) {
        let (from, to, kind) = (envelope.sender.from, envelope.to, Self::kind(&envelope.message));
        if kind != "heartbeat" || !cluster.adapter.is_periodic {
            *cluster.adapter.sent.entry(kind).or_default() += 1;
        }
        if let AnyMessage::Bully(Message::Heartbeat(_)) = &envelope.message {
            cluster.adapter.heartbeats += 1;
            if cluster.adapter.always_broadcasts {
                cluster.nodes.get_mut(&from).into_iter().for_each(Bully::unsettle);
            }
        }
        if let AnyMessage::Bully(Message::Election(election)) = &envelope.message {
            let numbers = cluster.adapter.numbers.entry(from).or_default();
            if numbers.0 != election.number {
                *numbers = (election.number, numbers.0);
            }
        }
        let lost = match (cluster.is_dropped(&envelope), cluster.is_up(to)) {
            (true, _) => " is lost",
            (false, false) => " is lost: it is down",
            (false, true) => "",
        };
        if let AnyMessage::Bully(message) = &envelope.message
            && (kind != "heartbeat" || cluster.adapter.prints_heartbeats)
        {
            cluster.trace(from, &format!("→ {to} {}{lost}", format::message(message)));
        }
        if lost.is_empty() {
            let delay = cluster.adapter.delay;
            envelope.due += if delay == 0 { 0 } else { cluster.rng.random_range(0..=delay) };
            cluster.send(envelope);
        }
    }

    fn notify(cluster: &mut BullyCluster, id: NodeId, event: Event) {
        if let Event::Ignored { from, reason } = event {
            cluster.trace(id, &format!("ignores {from}: {reason}"));
        } else if let Event::Election(transition) = event {
            let about = transition.about();
            let decoded = Transition::decode(&about.name.unwrap(), about.ballot, &about.note.unwrap_or_default());
            assert_eq!(decoded, Some(transition));
            cluster.adapter.transitions.push((id, transition));
        }
    }

    fn deliver(cluster: &mut BullyCluster, envelope: Envelope) {
        match envelope.message {
            AnyMessage::Log(message) if cluster.is_up(envelope.to) => {
                cluster.on_log_message(envelope.sender.from, envelope.to, message);
            }
            _ => cluster.receive(envelope, None),
        }
    }

    fn tick(cluster: &mut BullyCluster) {
        cluster.now += 1;
        cluster.deliver_due();
        for id in cluster.ids() {
            if !cluster.paused.contains(&id) {
                cluster.step(id, Bully::on_tick);
                cluster.time_out_prepare(id);
            }
        }
        cluster.deliver_due();
    }
}

// Actions of scripts and tests.
impl BullyCluster {
    /// Nodes 8000, 8001 and so on, all down.
    pub(super) fn create(count: u32, options: Options, seed: u64) -> Self {
        let adapter = BullyAdapter {
            members: members(count),
            options,
            seed,
            delay: 0,
            prints_heartbeats: false,
            before: None,
            is_periodic: false,
            preparing: BTreeMap::new(),
            promised: BTreeMap::new(),
            epochs: Vec::new(),
            sent: BTreeMap::new(),
            heartbeats: 0,
            always_broadcasts: false,
            numbers: BTreeMap::new(),
            transitions: Vec::new(),
        };
        Self::new(adapter, members(count).iter(), seed)
    }

    pub(super) fn coordinator(&self, id: NodeId) -> Option<Ballot> {
        self.nodes.get(&id).and_then(Bully::coordinator).map(|(_, epoch)| epoch)
    }

    /// Crashes a node. Peers that are linked to it in both directions see its connections close. With `silently`, the
    /// whole machine fails, and the peers see nothing.
    pub(super) fn kill(&mut self, id: NodeId, silently: bool) {
        self.crash(id);
        self.adapter.preparing.remove(&id);
        self.trace(id, "crashes");
        for other in self.ids() {
            if !silently && !self.cuts.contains(&(id, other)) && !self.cuts.contains(&(other, id)) {
                self.disconnect(other, id);
            }
        }
    }

    /// Node `at` sees the connections of a peer closed.
    pub(super) fn disconnect(&mut self, at: NodeId, peer: NodeId) {
        self.step(at, |bully, out| bully.disconnected(peer, out));
    }

    /// Sets the end of a node's log.
    pub(super) fn set_log(&mut self, id: NodeId, epoch: Option<Ballot>, length: u64) {
        let epoch = epoch.or_else(|| self.disks[&id].log.accepted);
        let log = &mut self.disk_mut(id).log;
        (log.accepted, log.committed) = (epoch, length);
        if let Some(bully) = self.nodes.get_mut(&id) {
            bully.set_rank(epoch, length);
        }
    }

    pub(super) fn set_promised(&mut self, id: NodeId, epoch: Ballot) {
        self.disk_mut(id).log.promised = Some(epoch);
    }

    pub(super) fn elect(&mut self, id: NodeId) {
        self.step(id, Bully::elect);
    }

    pub(super) fn set_members(&mut self, members: &Members) {
        self.adapter.members = members.clone();
        for id in members.iter() {
            if !self.disks.contains_key(&id) {
                self.replace_disk(id, Durable::default());
                self.start(id);
            }
        }
        for id in self.ids() {
            self.step(id, |bully, out| bully.set_members(members, None, out));
        }
    }

    /// Restricts the network to these pairs.
    pub(super) fn connect_only(&mut self, pairs: &[(NodeId, NodeId)]) {
        self.cuts.clear();
        for from in self.ids() {
            for to in self.ids() {
                if from != to && !pairs.contains(&(from, to)) && !pairs.contains(&(to, from)) {
                    self.cut(from, to);
                }
            }
        }
    }

    fn trace(&mut self, id: NodeId, what: &str) {
        self.print(&format!("{:>3} {id} {what}", self.now));
    }
}

// The stub of the log.
impl BullyCluster {
    fn prepare(&mut self, id: NodeId) {
        let epoch = Ballot { round: self.disks[&id].log.promised.map_or(0, |promised| promised.round) + 1, node: id };
        self.set_promised(id, epoch);
        self.trace(id, &format!("asks for epoch {epoch}"));
        self.adapter.promised.insert(epoch, BTreeSet::from([id]));
        self.adapter.preparing.insert(id, (epoch, self.now, BTreeSet::from([id])));
        self.broadcast(id, &LogMessage::Prepare { epoch });
        self.establish_if_promised(id);
    }

    fn time_out_prepare(&mut self, id: NodeId) {
        if let Some(&(epoch, since, _)) = self.adapter.preparing.get(&id)
            && self.now - since >= PREPARE_TICKS
        {
            self.adapter.preparing.remove(&id);
            self.trace(id, &format!("gives up epoch {epoch}"));
            self.step(id, |bully, out| bully.deposed(epoch, out));
        }
    }

    fn on_log_message(&mut self, from: NodeId, to: NodeId, message: LogMessage) {
        let own_promise = self.disks[&to].log.promised;
        let requested = self.adapter.preparing.get(&to).map(|(epoch, ..)| *epoch);
        match message {
            LogMessage::Prepare { epoch } => match own_promise {
                Some(promised) if promised > epoch => {
                    self.trace(to, &format!("refuses epoch {epoch}, has promised {promised}"));
                    self.send_from(to, from, LogMessage::Reject { epoch, promised });
                }
                _ => {
                    self.set_promised(to, epoch);
                    self.adapter.preparing.remove(&to);
                    self.adapter.promised.entry(epoch).or_default().insert(to);
                    let holds = LogSummary { accepted: None, length: 0, committed: 0 };
                    let promise = LogMessage::Promise { epoch, holds, votes: true, members: None, previous: None };
                    self.send_from(to, from, promise);
                    self.step(to, |bully, out| {
                        if bully.own_epoch().is_some_and(|own| own < epoch) {
                            bully.deposed(epoch, out);
                        }
                    });
                }
            },
            LogMessage::Promise { epoch, .. } if requested == Some(epoch) => {
                self.adapter.preparing.get_mut(&to).unwrap().2.insert(from);
                self.establish_if_promised(to);
            }
            LogMessage::Reject { epoch, promised } if requested == Some(epoch) => {
                self.adapter.preparing.remove(&to);
                self.disk_mut(to).log.promised = own_promise.max(Some(promised));
                self.step(to, |bully, out| bully.deposed(promised, out));
            }
            // The coordinator's first entry puts the receiver's log into that epoch.
            LogMessage::Accept { epoch, .. } if own_promise <= Some(epoch) => {
                self.set_promised(to, epoch);
                self.set_log(to, Some(epoch), 1);
            }
            _ => {}
        }
    }

    fn establish_if_promised(&mut self, id: NodeId) {
        let (epoch, _, ref promises) = self.adapter.preparing[&id];
        if promises.len() >= self.adapter.members.majority() {
            self.adapter.preparing.remove(&id);
            self.set_log(id, Some(epoch), 1);
            self.step(id, |bully, out| bully.established(epoch, out));
            let entry = LogMessage::Accept { epoch, began: None, after: 0, hash: 0, entries: Vec::new(), committed: 0 };
            self.broadcast(id, &entry);
        }
    }

    fn broadcast(&mut self, from: NodeId, message: &LogMessage) {
        self.adapter.members.clone().others(from).for_each(|to| self.send_from(from, to, message.clone()));
    }
}

const fn epoch_of(phase: &Phase) -> Option<Ballot> {
    match phase {
        Phase::Following { epoch } | Phase::Coordinating { epoch, .. } => Some(*epoch),
        _ => None,
    }
}
