//! Checks the replicated log, together with its elections and its services.
//!
//! Both simulators use the same checkers, for the invariants that [`rule`] names:
//!
//! | module | job |
//! |---|---|
//! | [`replicas`], [`ledger`] | track the content of every disk, and derive which entries are chosen |
//! | [`quorums`], [`votes`] | check whether any majority could violate safety, and which votes a node counts |
//! | [`replay`] | applies the chosen entries to a reference state machine that never fails |
//! | [`calls`] | follows each write into the log |
//!
//! [`LogChecker`] and its [`clients`] connect them to the simulator of one protocol.
//!
//! # Faults
//!
//! All faults are enabled. Disks are wiped, rolled back, and corrupted row by row. A node that has lost state recovers
//! it from its peers, and takes part in no quorum until enough have responded (see [`synod_protocol::recovery`]). The
//! simulation avoids losses that no protocol could survive: at least N − m + 1 other nodes keep their state, and every
//! corrupt entry has an intact copy somewhere.
//!
//! # Members
//!
//! In some seeds administrators change the members ([`members`]), by calls at any node; a few nodes besides the initial
//! members can join. Majorities are then counted among the members of the log in question. A core must make progress
//! only while it has a majority of the chosen members *and* of the members at the end of every log in it: a leader may
//! have crashed with a change that only some logs contain. A node with such a log can neither lead without a majority
//! of those members, nor follow a leader with a shorter log. A disk fault is injected only while all other members of
//! all these memberships have their full state: see [`Subject::may_lose_state`].
//!
//! The network may duplicate a forwarded command, which must still become a single entry. It never duplicates a
//! membership change or a refusal, because nodes send these once, over a connection.

mod bound;
pub(crate) mod calls;
mod clients;
mod expiry;
mod grants;
mod ledger;
mod members;
mod options;
mod quorums;
mod readers;
pub(crate) mod replay;
pub(crate) mod replicas;
pub(crate) mod rule;
mod shadows;
pub(crate) mod votes;
mod watchers;

use std::collections::{BTreeMap, BTreeSet};

use clients::Clients;
pub(crate) use clients::manual::written;
use ledger::Ledger;
use members::Changes;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use readers::Readers;
use replay::{MS, Replay};
use replicas::Replicas;
use synod_protocol::ask::{ClientRequest, ClientResult};
use synod_protocol::durable::Durable;
use synod_protocol::host::{Host, Sender};
use synod_protocol::log::Message;
use synod_protocol::log::state::DurableState;
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::Part;
use synod_protocol::service::reply::Reply;
use synod_protocol::strong;
use synod_protocol::types::{NodeId, RequestId};
use synod_protocol::{Effect, Event, Message as HostMessage, Record};
use votes::Votes;

use super::{Call, NodeIdentity, Subject, UNDETECTABLE, Verdict, ensure};
use crate::disk::DiskFaultEffects;
use crate::manual::Request;
use crate::report::Tally;

/// The state of the logs in one simulation.
#[derive(Debug, Clone)]
pub(crate) struct LogChecker {
    members: Members,
    options: strong::Options,
    /// Whether the nodes start as a new cluster, so that every node may vote at once.
    founded: bool,
    clients: Clients,
    changes: Option<Changes>,
    /// The bounded-staleness readers. Only runs with membership changes have them, so that other seeds are unaffected.
    readers: Option<Readers>,
    /// The number of leadership transfers.
    transfers: u64,
    replicas: Replicas,
    /// The reference state machine of each generation.
    replays: BTreeMap<u64, Replay>,
    votes: BTreeMap<NodeId, Votes>,
    /// The nodes that have lost some of their state.
    harmed: BTreeSet<NodeId>,
}

impl LogChecker {
    pub(crate) fn new(members: Members, rng: &mut Pcg64Mcg) -> Self {
        let options = options::draw(rng);
        let founded = rng.random_range(0..4) > 0;
        Self {
            options,
            founded,
            clients: Clients::new(rng),
            changes: None,
            readers: None,
            transfers: 0,
            replicas: Replicas::new(members.clone()),
            replays: BTreeMap::new(),
            votes: BTreeMap::new(),
            harmed: BTreeSet::new(),
            members,
        }
    }

    /// Enables membership changes if `rng` is given. `ids` lists all nodes that may become members.
    pub(crate) fn changing(mut self, ids: &[NodeId], rng: Option<Pcg64Mcg>) -> Self {
        for node in ids {
            self.replicas.stored_log_mut(*node);
        }
        self.readers = rng.clone().map(|mut rng| Readers::new(ids.to_vec(), Pcg64Mcg::seed_from_u64(rng.random())));
        self.changes = rng.map(|rng| Changes::new(ids.to_vec(), rng));
        self
    }

    /// The latest chosen membership of the newest generation.
    fn newest_members(&self) -> &Members {
        self.replicas.ledgers.values().next_back().map_or(&self.members, Ledger::members)
    }

    fn replay(&mut self, generation: u64) -> &mut Replay {
        self.replays.entry(generation).or_insert_with(|| Replay::new(&DurableState::default(), &self.members))
    }

    /// Replays the entries that were chosen since the last call.
    fn catch_up(&mut self, generation: u64) -> Verdict {
        let replay =
            self.replays.entry(generation).or_insert_with(|| Replay::new(&DurableState::default(), &self.members));
        while let Some(entry) = self.replicas.ledger(generation).entry(replay.committed() + 1) {
            replay.apply(entry, self.clients.now_ms * MS, self.clients.calls(generation))?;
        }
        self.check_numbers(generation)
    }

    /// Checks that a generation continues the numbers of the earlier ones. That needs a node that has kept its state in
    /// every majority of the new generation, which begins with the initial members.
    fn check_numbers(&self, generation: u64) -> Verdict {
        let is_promised = self.changes.is_none() && self.harmed.is_empty();
        let Some(replay) = self.replays.get(&generation).filter(|_| is_promised) else { return Ok(()) };
        self.replays.range(..generation).try_for_each(|(_, earlier)| replay.grants.check_continues(&earlier.grants))
    }

    /// Checks a commit index that a node reports or acts on, and replays the newly chosen entries.
    fn committed(&mut self, who: NodeIdentity, slot: u64) -> Verdict {
        self.replicas.ledger(who.generation).committed(who.node, slot)?;
        self.catch_up(who.generation)
    }

    /// Reports a client's latest session renewal, if any, to the replay.
    fn check_session_lasts(&mut self, who: NodeIdentity) -> Verdict {
        let Some((id, until_ms)) = self.clients.renewal.take() else { return Ok(()) };
        self.replay(who.generation).check_session_lasts(id, until_ms * MS)
    }

    /// Ends the run if a wiped lab node bootstraps again. Only a lab does that without an operator, if its initial
    /// members list only each other, and are all wiped after other nodes have joined.
    fn stop_at_undetectable_state_loss(&self, host: &Host) -> Verdict {
        let has_forgotten = self.changes.is_some() && host.is_lab() && self.harmed.contains(&host.id());
        ensure(!has_forgotten || !host.has_bootstrapped(), UNDETECTABLE, || {
            format!("ended early: wiped lab node {} bootstraps again", host.id())
        })
    }

    /// Compares a node's response with the replay of the chosen entries.
    fn on_reply(&mut self, who: NodeIdentity, request: RequestId, reply: &Reply) -> Verdict {
        let Some(replay) = self.replays.get(&who.generation) else { return Ok(()) };
        // Skip calls that the client has abandoned: it may have retried them, and get the response from another node.
        let Some(key) = self.clients.key_of(request) else { return Ok(()) };
        let first = match key {
            Some((client, sequence)) => {
                let last = replay.last_request(client);
                ensure(last.is_some_and(|(last, _)| *last >= sequence), rule::ANSWER, || {
                    format!(
                        "{} responds to {client}/{sequence} with {reply:?}, but the request is not chosen",
                        who.node
                    )
                })?;
                last.filter(|(last, _)| *last == sequence).map(|(_, reply)| reply)
            }
            None => reply.position().and_then(|at| replay.reply_at(at.counter)),
        };
        let waited = |first: &Reply| matches!((first, reply), (Reply::Lock { .. }, Reply::Lock { .. }));
        ensure(first.is_none_or(|first| first == reply || waited(first)), rule::ANSWER, || {
            format!("{} responds with {reply:?}, but the replay gives {first:?}", who.node)
        })?;
        match reply.position() {
            Some(at) => self.committed(who, at.counter),
            None => Ok(()),
        }
    }
}

impl Subject for LogChecker {
    fn set_time(&mut self, now_ms: u64) {
        self.clients.now_ms = now_ms;
    }

    fn replicated(&self) -> Option<strong::Options> {
        Some(self.options)
    }

    fn is_new(&self) -> bool {
        self.founded
    }

    fn parts(&self) -> &'static [Part] {
        &[Part::Log]
    }

    /// Progress is required only if `core` holds a majority of the members, both in the newest generation of any node
    /// and in the newest generation within `core`.
    fn must_progress(&self, core: &[NodeId]) -> bool {
        let generation = |node| self.replicas.stored_logs.get(node).map(|(generation, _)| *generation);
        let newest =
            [core.iter().filter_map(generation).max(), self.replicas.stored_logs.keys().filter_map(generation).max()];
        let mut newest = newest.into_iter().flatten();
        self.changes.is_none()
            || newest
                .all(|generation| self.replicas.form_majority(generation, core, |node| self.replicas.may_vote(node)))
    }

    /// In runs with membership changes, a node may lose its state only while all other members are intact. The reason
    /// is that the peers it needs for recovery depend on which membership wins.
    fn may_lose_state(&self, node: NodeId) -> bool {
        let Some((generation, _)) = self.replicas.stored_logs.get(&node).filter(|_| self.changes.is_some()) else {
            return true;
        };
        let nodes: Vec<NodeId> = self.replicas.stored_logs.keys().copied().collect();
        let members = self.replicas.memberships(*generation, &nodes);
        members
            .into_iter()
            .all(|members| members.len() > 1 && members.others(node).all(|other| self.replicas.may_vote(other)))
    }

    fn on_loss(&mut self, node: NodeId, disk: &Durable, harmed: DiskFaultEffects) {
        self.replicas.on_loss(node, disk.generation, &disk.log, harmed);
        self.harmed.insert(node);
    }

    fn next_call(&mut self, members: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        let known = self.newest_members().clone();
        let change = self.changes.as_mut().and_then(|changes| changes.next_call(&known));
        let read = self.readers.as_mut().and_then(Readers::next_call).filter(|_| change.is_none());
        change.or(read).or_else(|| self.clients.next_call(members, rng))
    }

    fn on_heal(&mut self) {
        self.clients.on_heal();
        self.changes.iter_mut().for_each(Changes::on_heal);
    }

    fn next_probe(&mut self, core: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        let goal = self.clients.goal();
        // Use the generation of the healed nodes: a newer one may have been lost with the disk of its only node.
        let generation =
            core.iter().filter_map(|node| self.replicas.stored_logs.get(node)).map(|(generation, _)| generation).max();
        let newest = generation.and_then(|generation| self.replays.get(generation)?.last_request("goal"));
        self.clients.next_probe(core, newest.is_some_and(|(last, _)| *last >= goal), rng)
    }

    /// Checks convergence: all nodes are in the same generation, may vote, and have applied the same entries, including
    /// the last liveness probe; no client is still waiting.
    fn check_converged(&self, core: &[&Host]) -> Result<(), String> {
        // Ignore non-members when finding the newest generation. A non-member may have had a lab restart of its own,
        // after which it talks to no other node.
        let by = |generation| self.replicas.ledgers.get(&generation).map_or(&self.members, Ledger::members);
        let ours = |host: &&&Host| self.changes.is_none() || by(host.generation()).contains(host.id());
        let newest = core.iter().filter(ours).map(|host| host.generation()).max();
        let Some(generation) = newest else { return Ok(()) };
        let members = by(generation);
        let ours = |host: &&Host| self.changes.is_none() || members.contains(host.id());
        let all = core;
        let core: Vec<&Host> = all.iter().copied().filter(ours).collect();
        if core.iter().any(|host| host.generation() != generation) {
            return Err("the nodes are in different generations".to_owned());
        }
        let goal = self.clients.goal();
        let last = self.replays.get(&generation).and_then(|replay| replay.last_request("goal"));
        if last.is_none_or(|(last, _)| *last < goal) {
            return Err(format!("liveness probe {goal} is not chosen"));
        }
        let chosen = self.replicas.ledgers.get(&generation).map_or(0, Ledger::chosen);
        // Learners must have the log too, as long as they are up and intact.
        let learners: Vec<NodeId> = self.replays.get(&generation).into_iter().flat_map(Replay::learners).collect();
        for host in all.iter().filter(|host| learners.contains(&host.id()) && !members.contains(host.id())) {
            let Some(strong) = host.strong().filter(|strong| strong.log().votes()) else { continue };
            if host.generation() == generation && strong.applied() != chosen {
                return Err(format!("learner {} has applied {} of {chosen} entries", host.id(), strong.applied()));
            }
        }
        for host in core {
            let Some(strong) = host.strong() else { continue };
            if strong.log().members() != members {
                return Err(format!(
                    "{} uses membership {:?}, expected {members:?}",
                    host.id(),
                    strong.log().members()
                ));
            }
            if strong.applied() != chosen {
                return Err(format!("{} has applied {} of {chosen} entries", host.id(), strong.applied()));
            }
            if !strong.log().votes() {
                return Err(format!("{} cannot vote", host.id()));
            }
            if strong.waiting() > 0 {
                return Err(format!("{} has pending calls", host.id()));
            }
        }
        Ok(())
    }

    fn call_undeliverable(&mut self, call: &Call) {
        let Call::Ask { request, ask, .. } = call else { return };
        match (ask, &mut self.changes) {
            (
                ClientRequest::Command { .. }
                | ClientRequest::Read
                | ClientRequest::ReadWithin(_)
                | ClientRequest::Renew { .. },
                _,
            ) => self.clients.call_undeliverable(*request),
            (ClientRequest::Change(_), Some(changes)) => changes.call_undeliverable(*request),
            _ => {}
        }
    }

    fn on_call(&mut self, who: NodeIdentity, call: &Call) {
        self.clients.on_call(who, call);
    }

    fn on_receive(&mut self, who: NodeIdentity, sender: Sender, message: &HostMessage) {
        let incarnation = sender.identity.map_or(0, |identity| identity.life.incarnation);
        self.votes.entry(who.node).or_default().receive(sender.from, incarnation, message);
        self.transfers += u64::from(matches!(message, HostMessage::Log(Message::Lead { .. })));
    }

    fn on_effect(&mut self, who: NodeIdentity, host: &Host, effect: &Effect) -> Verdict {
        match (effect, host.strong()) {
            (Effect::Notify(Event::Done { request, done: ClientResult::Readable(Ok(())) }), Some(strong)) => {
                // A sole member can bootstrap and serve a read in the same step, so check for a second bootstrap first.
                self.stop_at_undetectable_state_loss(host)?;
                let mut readers = self.readers.iter_mut();
                readers.try_for_each(|readers| readers.on_readable(who, *request, strong.applied()))?;
                self.clients.on_readable(who, *request, strong.services())?;
                self.check_session_lasts(who)
            }
            _ => Ok(()),
        }
    }

    fn on_step(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let (Some(strong), now_ms) = (host.strong(), self.clients.now_ms) else { return Ok(()) };
        self.stop_at_undetectable_state_loss(host)?;
        self.replay(who.generation).expiry.on_step(who, strong, now_ms)?;
        self.votes.entry(who.node).or_default().check_held(host)?;
        self.replicas.on_step(who, strong)?;
        self.catch_up(who.generation)
    }

    fn on_idle(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let Some(strong) = host.strong() else { return Ok(()) };
        if !self.replicas.on_idle(who, strong)? {
            return Ok(());
        }
        self.clients.poll_watchers(strong.services());
        self.catch_up(who.generation)?;
        self.replay(who.generation).check_state(who.node, strong)
    }

    fn on_save(&mut self, node: NodeId, records: &[(u64, Record)]) -> Verdict {
        for (generation, record) in records {
            self.replicas.on_save(node, *generation, record)?;
            let Record::Log(record) = record else { continue };
            self.catch_up(*generation)?;
            record.snapshot().map_or(Ok(()), |snapshot| self.replay(*generation).check_snapshot(node, snapshot))?;
        }
        Ok(())
    }

    fn on_send(&mut self, who: NodeIdentity, message: &HostMessage, disk: &Durable) -> Verdict {
        if let HostMessage::Log(message) = message {
            self.replicas.on_send(who, message, disk)?;
        }
        self.replicas.on_report(who, message)?;
        self.catch_up(who.generation)
    }

    fn on_event(&mut self, who: NodeIdentity, event: &Event, _disk: &Durable) -> Verdict {
        let Event::Done { request, done } = event else { return Ok(()) };
        match done {
            ClientResult::Applied { result, entry } => {
                if let Ok(reply) = result {
                    if let Some(slot) = entry {
                        // A successful response implies a commit. Tell the ledger, which may not consider the slot
                        // chosen if an acceptor has since lost its state.
                        self.committed(who, *slot)?;
                    }
                    self.on_reply(who, *request, reply)?;
                    if let (Some(readers), Some(at)) = (&mut self.readers, reply.position()) {
                        readers.acknowledged(who.generation, at.counter);
                    }
                }
                let change = self.changes.as_mut().and_then(|changes| changes.on_reply(*request, result));
                if let (Some((node, kind)), Ok(reply)) = (change, result) {
                    let slot = reply.position().map_or(0, |at| at.counter);
                    self.replay(who.generation).check_change(node, kind, slot)?;
                    if kind != calls::ChangeKind::Remove && matches!(reply, Reply::Members { .. }) {
                        self.replicas.check_joiner_has_entry(node, who.generation, slot)?;
                    }
                }
                self.clients.on_reply(who, *request, result)?;
                self.check_session_lasts(who)
            }
            ClientResult::Readable(result) => {
                self.clients.read(*request, result);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn on_crash(&mut self, node: NodeId) {
        self.votes.remove(&node);
        self.clients.on_crash(node);
    }

    fn on_restart(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let Some(strong) = host.strong() else { return Ok(()) };
        self.stop_at_undetectable_state_loss(host)?;
        self.replicas.on_restart(who, strong.log().durable())
    }

    fn on_run_end(&mut self) -> Verdict {
        self.replays.values().try_for_each(Replay::restore)?;
        self.clients.on_run_end()
    }

    fn rules(&self) -> &'static [&'static str] {
        rule::ALL
    }

    fn call_for(&mut self, node: NodeId, request: &Request) -> Option<Call> {
        self.clients.call_for(node, request)
    }

    fn count(&self, tally: &mut Tally) {
        *tally += self.clients.tally;
        self.changes.iter().for_each(|changes| *tally += changes.tally);
        tally.transfers += self.transfers;
        tally.bounded_reads += self.readers.as_ref().map_or(0, |readers| readers.answered);
        for ledger in self.replicas.ledgers.values() {
            tally.epochs += ledger.epochs();
            tally.entries += ledger.chosen();
            tally.snapshots += ledger.snapshots;
            tally.installs += ledger.installs;
        }
        for replay in self.replays.values() {
            tally.sessions_expired += replay.expired_sessions;
            tally.grants += replay.grants.count;
            tally.fenced += replay.fenced;
        }
    }
}
