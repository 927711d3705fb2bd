//! Checks elections together with the log's Prepare and Promise phase that follows them.
//!
//! Clients sometimes force elections, and append entries so that nodes have logs of different length. Disks are
//! corrupted, rolled back and wiped: only a node that has lost state may campaign for the same epoch again, and only
//! for one that no majority had promised. [`rule`] names the invariants.
//!
//! # Liveness
//!
//! A healed core must elect one coordinator in time ([`LATE_TICKS`] for messages still in transit, then
//! [`SOON_TICKS`]), and keep it ten times as long, whatever the other nodes do: they may be unable to receive or to
//! send, partitioned in any shape, suspended, and crash and restart. Two events may still change the coordinator. A
//! coordinator outside the core may fail at any time. And a node may reveal that it had promised a higher epoch, which
//! a coordinator must then exceed. With `preempt` the coordinator has to be stable only once all nodes are healed and
//! the node with the highest rank is the coordinator.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::ask::ClientRequest;
use synod_protocol::bully::{self, Announcement, Answer, Message, State};
use synod_protocol::durable::Durable;
use synod_protocol::host::{Host, Sender};
use synod_protocol::log::state::Record as LogRecord;
use synod_protocol::log::{Message as LogMessage, Options as LogOptions};
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::Part;
use synod_protocol::service::command::{Action, Command};
use synod_protocol::strong::{self, Snapshots};
use synod_protocol::types::{Ballot, NodeId, RequestId};
use synod_protocol::{Effect, Message as HostMessage, Record};

use super::{Call, NodeIdentity, Subject, Verdict, ensure};
use crate::LIVENESS_TICKS;
use crate::disk::DiskFaultEffects;
use crate::manual::Request;
use crate::report::Tally;

/// The names of the invariants.
mod rule {
    rules! {
        ONE_COORDINATOR = "an epoch has at most one coordinator, within one boot";
        EPOCHS_GROW = "epochs increase, even across restarts";
        SAVED_FIRST = "an epoch is durable before it is announced";
        MAJORITY = "a majority promises an epoch before it is used";
        ELIGIBLE = "only a node with two-way links to a majority campaigns, takes over or wins";
        LEADS = "the log's leader is the coordinator";
    }
    // Liveness.
    pub(super) const MESSAGE_BOUND: &str = "an election costs at most c·n² messages";
    pub(super) const SOON: &str = "a fully healed cluster elects a coordinator in bounded time";
    pub(super) const KEPT: &str = "a healed core keeps its coordinator";
}

/// The longest that an election message may be in transit.
const LATE_TICKS: u64 = 900;
/// The time within which all healed nodes must follow one coordinator, once [`LATE_TICKS`] have passed.
const SOON_TICKS: u64 = 100;
/// The minimum time for which a healed cluster must keep its coordinator.
const KEPT_TICKS: u64 = 10 * SOON_TICKS;
/// The limit on election messages in a healed cluster until it has its coordinator, in units of n².
const MESSAGE_FACTOR: u64 = 16;

/// An epoch and its generation; each generation is checked separately.
type EpochKey = (u64, Ballot);

/// The state of the elections in one simulation.
#[derive(Debug, Clone)]
pub(crate) struct ElectionChecker {
    members: Members,
    options: strong::Options,
    /// Forced elections and appended entries per thousand ticks.
    election_rate: u32,
    entries: u32,
    next_request: u64,
    epochs: BTreeMap<EpochKey, Epoch>,
    nodes: BTreeMap<NodeId, Seen>,
    healing: Option<Healing>,
    tally: Tally,
}

/// The state of one epoch.
#[derive(Debug, Clone, Default)]
struct Epoch {
    /// The nodes that have promised it on disk.
    promised: BTreeSet<NodeId>,
    /// The coordinator, and its boot number.
    coordinator: Option<(NodeId, u64)>,
    /// The boot number of the candidate when it campaigned for this epoch.
    campaigned: Option<u64>,
}

/// The last observed state of a node.
#[derive(Debug, Clone, Default)]
struct Seen {
    coordinator: Option<EpochKey>,
    /// The node's election rank, which is derived from its log.
    rank: (Option<Ballot>, u64),
    /// The epoch that the node has durably promised.
    promised: Option<EpochKey>,
    /// The last epoch that the node campaigned for.
    campaigned: Option<EpochKey>,
}

/// The progress of the election among the healed nodes.
#[derive(Debug, Clone)]
struct Healing {
    core: BTreeSet<NodeId>,
    ticks: u64,
    /// The epoch of the coordinator that must stay in office, and the tick since which it must.
    kept: Option<(EpochKey, u64)>,
    /// The number of election messages until the final coordinator was elected.
    messages: u64,
}

impl ElectionChecker {
    pub(crate) fn new(members: Members, rng: &mut Pcg64Mcg) -> Self {
        let bully = bully::Options { preempt: rng.random_ratio(1, 3), ..bully::Options::default() };
        let options = strong::Options { bully, log: LogOptions::default(), snapshots: Snapshots::default() };
        Self {
            options,
            election_rate: [0, 5, 30][rng.random_range(0..3)],
            entries: [0, 50, 300][rng.random_range(0..3)],
            next_request: 0,
            epochs: BTreeMap::new(),
            nodes: members.iter().map(|id| (id, Seen::default())).collect(),
            members,
            healing: None,
            tally: Tally::default(),
        }
    }

    fn last_seen(&mut self, node: NodeId) -> &mut Seen {
        self.nodes.entry(node).or_default()
    }

    /// Checks that a node campaigns for increasing epochs, and never for the same one in two boots.
    fn check_campaign(&mut self, who: NodeIdentity, epoch: Ballot) -> Verdict {
        let key = (who.generation, epoch);
        let starts = *self.epochs.entry(key).or_default().campaigned.get_or_insert(who.starts);
        ensure(starts == who.starts, rule::EPOCHS_GROW, || {
            format!("{} campaigns for {epoch}, which it already used in boot {starts}", who.node)
        })?;
        let before = self.last_seen(who.node).campaigned.replace(key);
        ensure(before <= Some(key), rule::EPOCHS_GROW, || {
            format!("{} campaigns for {epoch} after {before:?}", who.node)
        })
    }

    /// Checks that a majority has promised the epoch of a coordinator that a node recognises.
    fn check_promised(&mut self, node: NodeId, key: EpochKey) -> Verdict {
        let majority = self.members.majority();
        let promised = &self.epochs.entry(key).or_default().promised;
        ensure(promised.len() >= majority, rule::MAJORITY, || {
            let (epoch, count) = (key.1, promised.len());
            format!("{node} recognises a leader of epoch {epoch}, which has {count} of the {majority} promises needed")
        })
    }

    /// Checks that an epoch has one coordinator.
    fn check_unique(&mut self, who: NodeIdentity, epoch: Ballot) -> Verdict {
        let known = &mut self.epochs.entry((who.generation, epoch)).or_default().coordinator;
        let known = *known.get_or_insert((who.node, who.starts));
        ensure(known == (who.node, who.starts) && epoch.node == who.node, rule::ONE_COORDINATOR, || {
            format!("{} is coordinator of {epoch}, but so was {} in boot {}", who.node, known.0, known.1)
        })
    }

    /// Whether no node has a reason to replace the coordinator of this epoch.
    fn is_final(&self, key: EpochKey, healing: &Healing) -> bool {
        let core = || healing.core.iter().filter_map(|id| self.nodes.get(id).map(|seen| (*id, seen)));
        let agreed = core().all(|(_, seen)| seen.coordinator == Some(key));
        let outbid = self.nodes.values().any(|seen| seen.promised > Some(key));
        let best = core().map(|(id, seen)| (seen.rank, id)).max();
        let equal = core().all(|(_, seen)| seen.rank.0 == Some(key.1));
        let by_rank = equal && best.is_some_and(|(_, id)| id == key.1.node);
        let all = healing.core.len() == self.members.len();
        // Nodes outside the healed core still force elections and pre-empt the coordinator. A core node that learns of
        // such an election also becomes a candidate.
        let may_be_replaced = self.options.bully.preempt || (self.election_rate > 0 && !all);
        agreed && !outbid && healing.core.contains(&key.1.node) && (!may_be_replaced || (all && by_rank))
    }

    fn check_liveness(&self, node: NodeId) -> Verdict {
        let Some(healing) = &self.healing else { return Ok(()) };
        let all = healing.core.len() == self.members.len() && !self.options.bully.preempt;
        ensure(!all || healing.kept.is_some() || healing.ticks <= LATE_TICKS + SOON_TICKS, rule::SOON, || {
            let views: Vec<_> = self.nodes.iter().map(|(id, seen)| (id.number(), seen.coordinator)).collect();
            format!("{} ticks after healing, the coordinators by node are {views:?}", healing.ticks)
        })?;
        let n = self.members.len() as u64;
        ensure(!all || healing.messages <= MESSAGE_FACTOR * n * n, rule::MESSAGE_BOUND, || {
            format!("{} election messages among {n} nodes", healing.messages)
        })?;
        let Some((epoch, since)) = healing.kept.filter(|_| healing.core.contains(&node)) else { return Ok(()) };
        let view = self.nodes.get(&node).and_then(|seen| seen.coordinator);
        ensure(view == Some(epoch), rule::KEPT, || {
            format!("all nodes followed {epoch:?} for {} ticks, but {node} now follows {view:?}", healing.ticks - since)
        })
    }

    fn count_message(&mut self, message: &Message) {
        if let Some(healing) = self.healing.as_mut().filter(|healing| healing.kept.is_none())
            && !matches!(message, Message::Heartbeat(_))
        {
            healing.messages += 1;
        }
    }
}

impl Subject for ElectionChecker {
    fn replicated(&self) -> Option<strong::Options> {
        Some(self.options)
    }

    fn parts(&self) -> &'static [Part] {
        &[Part::Log]
    }

    /// After a disk fault the node's old promises no longer bind it, but it must recover every epoch that a majority
    /// had promised.
    fn on_loss(&mut self, node: NodeId, disk: &Durable, harmed: DiskFaultEffects) {
        if !harmed.forgot {
            return;
        }
        let majority = self.members.majority();
        let own = self.epochs.iter_mut().filter(|((_, epoch), _)| epoch.node == node);
        let (won, unwon): (Vec<_>, Vec<_>) = own.partition(|(_, epoch)| epoch.promised.len() >= majority);
        let campaigned = won.into_iter().map(|(key, _)| *key).max();
        unwon.into_iter().for_each(|(_, epoch)| epoch.campaigned = None);
        let promised = disk.log.promised.map(|epoch| (disk.generation, epoch));
        let seen = self.last_seen(node);
        (seen.campaigned, seen.promised) = (campaigned, promised);
    }

    fn next_call(&mut self, members: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        let at = members[rng.random_range(0..members.len())];
        if rng.random_ratio(self.election_rate, 1000) {
            return Some((at, Call::Elect));
        }
        if !rng.random_ratio(self.entries, 1000) {
            return None;
        }
        self.next_request += 1;
        let (request, deadline_ticks) = (RequestId(self.next_request), 100);
        let command = Command { request: None, time_ms: 0, author: at.number(), action: Action::Expire }.encode();
        Some((at, Call::Ask { request, ask: ClientRequest::Command { command, keyed: false }, deadline_ticks }))
    }

    fn on_heal(&mut self) {
        self.healing = Some(Healing { core: BTreeSet::new(), ticks: 0, kept: None, messages: 0 });
    }

    /// Clients make no calls to a healed core; this only counts the ticks.
    fn next_probe(&mut self, core: &[NodeId], _: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        let mut healing = self.healing.take()?;
        healing.core = core.iter().copied().collect();
        healing.ticks += 1;
        let key = core.first().and_then(|id| self.nodes.get(id)?.coordinator);
        if let Some(key) = key.filter(|_| healing.kept.is_none() && healing.ticks > LATE_TICKS)
            && self.is_final(key, &healing)
        {
            healing.kept = Some((key, healing.ticks));
        }
        self.healing = Some(healing);
        None
    }

    fn check_converged(&self, core: &[&Host]) -> Result<(), String> {
        let Some(healing) = &self.healing else { return Ok(()) };
        let views: BTreeSet<_> = core.iter().map(|host| host.strong().and_then(strong::Replica::leader)).collect();
        let late = healing.ticks > LATE_TICKS + SOON_TICKS;
        let agreed = views.len() == 1 && !views.contains(&None) && late;
        // Unhealed nodes may delay the election. If all are healed, `check_liveness` enforces a tighter bound.
        let is_over = healing.ticks + SOON_TICKS > LIVENESS_TICKS;
        let outside = |view: &Option<(NodeId, Ballot)>| view.is_some_and(|(node, _)| !healing.core.contains(&node));
        let some = core.len() < self.members.len();
        let may_change =
            some && (self.options.bully.preempt || self.election_rate > 0 || is_over || views.iter().all(outside));
        match healing.kept {
            Some((_, since)) if healing.ticks - since >= KEPT_TICKS || is_over => Ok(()),
            None if may_change && agreed => Ok(()),
            Some(((_, epoch), _)) => Err(format!("{epoch} has not lasted long enough")),
            None => Err(format!("the nodes follow {views:?}")),
        }
    }

    fn on_receive(&mut self, _: NodeIdentity, _: Sender, message: &HostMessage) {
        if let HostMessage::Bully(Message::Election(_)) = message {
            self.tally.elections += 1;
        }
    }

    fn on_effect(&mut self, who: NodeIdentity, host: &Host, effect: &Effect) -> Verdict {
        let Effect::Send { message: HostMessage::Bully(message), .. } = effect else { return Ok(()) };
        self.count_message(message);
        let acts = match message {
            Message::Election(_) | Message::Coordinator(_) => true,
            Message::Answer(Answer { ok, .. }) => *ok == Some(who.node),
            Message::Heartbeat(_) | Message::Resign(_) | Message::Textbook(_) => false,
        };
        let eligible = || host.strong().is_some_and(|strong| strong.bully().status().eligible);
        ensure(!acts || eligible(), rule::ELIGIBLE, || format!("{} sends {message:?}", who.node))
    }

    fn on_step(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let Some(strong) = host.strong() else { return Ok(()) };
        let status = strong.bully().status();
        let stands = matches!(status.state, State::Electing | State::Won);
        ensure(status.eligible || !stands, rule::ELIGIBLE, || format!("{} is {:?}", who.node, status.state))?;
        let leads = strong.log().leads();
        let coordinates = status.epoch.filter(|_| status.state == State::Coordinating);
        ensure(leads.is_none() || leads == coordinates, rule::LEADS, || {
            format!("{} is leader of {leads:?} but coordinator of {coordinates:?}", who.node)
        })?;
        let key = status.epoch.map(|epoch| (who.generation, epoch));
        let seen = self.last_seen(who.node);
        seen.rank = strong.log().durable().rank();
        let news = std::mem::replace(&mut seen.coordinator, key) != key;
        match key {
            // A new coordinator's own promise may not be durable yet. That is safe, because no other node has learned
            // of the promise.
            Some(_) if news && coordinates.is_some() => self.tally.epochs += 1,
            Some(key) if news => self.check_promised(who.node, key)?,
            _ => {}
        }
        self.check_liveness(who.node)
    }

    fn on_save(&mut self, node: NodeId, records: &[(u64, Record)]) -> Verdict {
        for (generation, record) in records {
            let Record::Log(
                LogRecord::Promise { epoch } | LogRecord::Sync { epoch, .. } | LogRecord::Install { epoch, .. },
            ) = record
            else {
                continue;
            };
            let key = (*generation, *epoch);
            self.epochs.entry(key).or_default().promised.insert(node);
            let before = self.last_seen(node).promised.replace(key);
            ensure(before <= Some(key), rule::EPOCHS_GROW, || format!("{node} promises {key:?} after {before:?}"))?;
        }
        Ok(())
    }

    fn on_send(&mut self, who: NodeIdentity, message: &HostMessage, disk: &Durable) -> Verdict {
        let epoch = match message {
            HostMessage::Log(LogMessage::Prepare { epoch }) => {
                self.check_campaign(who, *epoch)?;
                *epoch
            }
            HostMessage::Log(LogMessage::Promise { epoch, .. }) => *epoch,
            HostMessage::Bully(Message::Coordinator(Announcement { epoch })) => {
                self.check_promised(who.node, (who.generation, *epoch))?;
                self.check_unique(who, *epoch)?;
                *epoch
            }
            _ => return Ok(()),
        };
        let (kept, moved) = (disk.log.promised, disk.generation != who.generation);
        ensure(moved || kept >= Some(epoch), rule::SAVED_FIRST, || {
            format!("{} announces {epoch} with {kept:?} on disk", who.node)
        })
    }

    fn on_crash(&mut self, node: NodeId) {
        self.last_seen(node).coordinator = None;
    }

    fn on_restart(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let promised = host.strong().and_then(|strong| strong.log().durable().promised);
        let promised = promised.map(|epoch| (who.generation, epoch));
        let saved = self.last_seen(who.node).promised.filter(|(generation, _)| *generation == who.generation);
        ensure(promised >= saved, rule::EPOCHS_GROW, || {
            format!("{} restarts with promise {promised:?}, but had synced {saved:?}", who.node)
        })
    }

    fn rules(&self) -> &'static [&'static str] {
        rule::ALL
    }

    fn call_for(&mut self, _: NodeId, request: &Request) -> Option<Call> {
        (*request == Request::Elect).then_some(Call::Elect)
    }

    fn take_over(&mut self) {
        self.healing = None;
    }

    fn count(&self, tally: &mut Tally) {
        *tally += self.tally;
    }
}
