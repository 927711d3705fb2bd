//! A small simulation of the log alone: candidates are random; messages are lost, duplicated and delayed; nodes crash;
//! members change, and removed ones may return with an empty disk. The simulator tests complete nodes.

use std::assert_matches;
use std::collections::BTreeSet;

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;

use super::*;
use crate::Record as AnyRecord;
use crate::host::Sender;
use crate::testing::cluster::{Adapter, Cluster, Node};

type LogCluster = Cluster<LogAdapter>;

struct LogAdapter {
    initial_members: Members,
    options: Options,
    /// The percentage of messages that are lost. The same percentage is duplicated.
    loss: u32,
    /// The epoch in which the node led before the current step, and its commit index.
    before: (Option<Ballot>, u64),
    /// The chain hash at each slot, as of the first time that any node considered the slot committed.
    chosen: BTreeMap<u64, u64>,
    /// The committed memberships, by slot.
    memberships: BTreeMap<u64, Members>,
    leaders: BTreeMap<Ballot, NodeId>,
    commands: u64,
    readable: u64,
    installs: u64,
}

impl Node for Log {
    fn receive(&mut self, sender: Sender, message: AnyMessage, out: &mut Out) {
        let AnyMessage::Log(message) = message else { panic!("{message:?}") };
        self.on_message(sender.from, message, out);
    }

    fn tick(&mut self, out: &mut Out) {
        self.on_tick(out);
    }
}

impl Adapter for LogAdapter {
    type Node = Log;

    fn start(cluster: &mut LogCluster, id: NodeId) {
        let Self { initial_members, options, .. } = &cluster.adapter;
        let mut log = Log::new(id, initial_members.clone(), *options, cluster.disks[&id].log.clone());
        log.set_window(1 + id.number() % 3);
        cluster.nodes.insert(id, log);
    }

    fn begin_step(&mut self, log: &Log) {
        self.before = (log.leads(), log.durable().committed);
    }

    /// A node receives its messages to itself within the step.
    fn end_step(cluster: &mut LogCluster, id: NodeId, mut out: Out) {
        let log = cluster.nodes.get_mut(&id).unwrap();
        let (mut effects, mut own) = (Vec::new(), Vec::new());
        loop {
            for effect in out.drain() {
                match effect {
                    Effect::Send { to, message: AnyMessage::Log(message) } if to == id => own.push(message),
                    effect => effects.push(effect),
                }
            }
            let Some(message) = own.pop() else { break };
            log.on_message(id, message, &mut out);
        }
        cluster.execute(id, effects);
        cluster.check_step(id);
    }

    fn save(cluster: &mut LogCluster, id: NodeId, record: AnyRecord, _: bool) {
        cluster.adapter.installs += u64::from(matches!(record, AnyRecord::Log(Record::Install { .. })));
        cluster.write(id, record, true);
    }

    /// Without faults, a message takes one tick.
    fn tick(cluster: &mut LogCluster) {
        for id in cluster.ids() {
            cluster.step(id, Log::on_tick);
            cluster.step(id, Log::flush);
        }
        for envelope in std::mem::take(&mut cluster.in_flight) {
            let to = envelope.to;
            cluster.receive(envelope, None);
            cluster.step(to, Log::flush);
        }
    }
}

impl LogCluster {
    /// A cluster of `count` members and two spare nodes, with random options.
    fn random(seed: u64, count: u32) -> Self {
        let mut rng = Pcg64Mcg::seed_from_u64(seed);
        let members = Members::new((1..=count).map(node)).unwrap();
        let adapter = LogAdapter {
            initial_members: members.clone(),
            options: Options {
                batch_entries: rng.random_range(1..6),
                batch_bytes: rng.random_range(4..40),
                tail: rng.random_range(0..5),
                thrifty: rng.random_bool(0.5),
                window: rng.random_range(1..4),
                newcomer_ticks: rng.random_range(5..40),
                ..Options::default()
            },
            loss: if rng.random_bool(0.5) { rng.random_range(0..25) } else { 0 },
            before: (None, 0),
            chosen: BTreeMap::new(),
            memberships: BTreeMap::from([(0, members.clone())]),
            leaders: BTreeMap::new(),
            commands: 0,
            readable: 0,
            installs: 0,
        };
        let mut cluster = Self::new(adapter, (1..=count + 2).map(node), seed);
        cluster.rng = rng;
        cluster.disks.iter_mut().for_each(|(id, disk)| disk.log.proven = members.contains(*id));
        cluster.start_all();
        cluster
    }

    /// Handles a node's notices after a step, and checks the invariants.
    fn check_step(&mut self, id: NodeId) {
        let log = self.nodes.get_mut(&id).unwrap();
        let LogAdapter { before, chosen, memberships, leaders, readable, .. } = &mut self.adapter;
        log.check_invariants();
        for notice in log.take_notices() {
            match notice {
                Notice::Established(epoch) => assert_eq!(*leaders.entry(epoch).or_insert(id), id, "{epoch}"),
                Notice::Readable { slot, read } => {
                    assert!(slot >= read, "a read that began when {read} was committed is answered at {slot}");
                    *readable += 1;
                }
                Notice::Deposed(_) | Notice::Discarded { .. } | Notice::Unreadable { .. } => {}
                Notice::Joined { .. } | Notice::NotJoined { .. } | Notice::Ready | Notice::Succeeds => {}
            }
        }
        if log.leads().is_some() && !log.members().contains(id) && log.leaving().is_none() {
            log.resign();
        }
        let (log, durable) = (&self.nodes[&id], self.nodes[&id].durable());
        // The hash also covers all entries before it.
        for slot in durable.entries.base().max(1)..=durable.committed {
            let hash = durable.entries.hash_at(slot).unwrap();
            assert_eq!(*chosen.entry(slot).or_insert(hash), hash, "slot {slot} differs at {id}");
            if let Some(Command::Members(members)) = durable.entries.get(slot).map(|entry| &entry.command) {
                memberships.insert(slot, members.members().clone());
            }
        }
        if before.0.is_some() && before.0 == log.leads() && before.1 < durable.committed {
            self.check_majority_has(log.members(), durable.committed, durable.entries.hash_at(durable.committed));
        }
    }

    /// When a leader commits a slot, a majority of its effective members must have the entry on disk.
    fn check_majority_has(&self, members: &Members, slot: u64, hash: Option<u64>) {
        let has = |disk: &DurableState| {
            disk.entries.base() >= slot && disk.committed >= slot || disk.entries.hash_at(slot) == hash
        };
        let holders = members.iter().filter(|member| has(&self.disks[member].log)).count();
        assert!(holders >= members.majority(), "{slot} is taken for chosen, and {holders} of {members:?} have it");
    }

    /// Successive memberships must differ by at most one node, so that their majorities intersect.
    fn check_memberships(&self) {
        let all: Vec<BTreeSet<NodeId>> =
            self.adapter.memberships.values().map(|members| members.iter().collect()).collect();
        for pair in all.windows(2) {
            assert!(pair[0].symmetric_difference(&pair[1]).count() <= 1, "{pair:?}");
        }
    }

    /// Requests a random membership change, if there is a leader.
    fn change_members(&mut self) {
        let Some((&leader, _)) = self.nodes.iter().find(|(_, log)| log.leads().is_some()) else { return };
        let node = self.random_id();
        let is_member = self.nodes[&leader].members().contains(node);
        let change = if is_member { Change::Remove { node } } else { Change::Add { node, address: Arc::from("") } };
        self.step(leader, |log, out| _ = log.change(&change, out));
    }

    /// Erases the disk of a random node, unless it is a member according to some node's log.
    fn wipe_non_member(&mut self) {
        let id = self.random_id();
        let effective = |durable: &DurableState| {
            let members = durable.members_at(durable.length());
            members.map_or_else(|| self.adapter.initial_members.contains(id), |members| members.members().contains(id))
        };
        let live = self.nodes.values().map(Log::durable);
        if !self.disks.values().map(|disk| &disk.log).chain(live).any(effective) {
            // The wiped node's process has exited and its connections are closed, so its messages in flight are lost.
            self.in_flight.retain(|envelope| envelope.sender.from != id);
            self.disk_mut(id).log = DurableState::default();
            self.start(id);
        }
    }

    fn random_id(&mut self) -> NodeId {
        self.ids()[self.rng.random_range(0..self.disks.len())]
    }

    fn random_step(&mut self) {
        let id = self.random_id();
        match self.rng.random_range(0..1000) {
            0..600 if !self.in_flight.is_empty() => {
                let at = self.rng.random_range(0..self.in_flight.len().min(12));
                let envelope = self.in_flight.remove(at).unwrap();
                if self.rng.random_range(0..100) < self.adapter.loss {
                    return;
                }
                if self.rng.random_range(0..100) < self.adapter.loss {
                    self.in_flight.push_back(envelope.clone());
                }
                self.receive(envelope, None);
            }
            600..700 => _ = self.step(id, Log::flush),
            700..850 => _ = self.step(id, Log::on_tick),
            850..858 => self.change_members(),
            858..862 => self.wipe_non_member(),
            862..940 => {
                self.adapter.commands += 1;
                let command = Command::Service(Arc::from(self.adapter.commands.to_string().as_bytes()));
                self.step(id, |log, _| _ = log.append(command));
            }
            940..960 => {
                // A read must see everything that any node considered committed when it began.
                let committed = self.adapter.chosen.last_key_value().map_or(0, |(slot, _)| *slot);
                self.step(id, |log, _| _ = log.read(committed));
            }
            960..970 => _ = self.step(id, Log::campaign),
            970..980 => {
                let state = state("a state of some length");
                self.step(id, |log, out| {
                    let (slot, entries) = (log.durable().committed, &log.durable().entries);
                    let hash = entries.hash_at(slot).unwrap();
                    // Sometimes uses a wrong hash, as if the log had been replaced while the snapshot was written.
                    let hash = hash.wrapping_add(u64::from(slot % 7 == 0));
                    log.compact((slot, hash), state, out);
                });
            }
            980..984 => {
                self.crash(id);
                let noticed: Vec<NodeId> = self.ids().into_iter().filter(|_| self.rng.random_bool(0.5)).collect();
                noticed.into_iter().for_each(|other| _ = self.step(other, |log, _| log.disconnected(id)));
            }
            984..1000 if !self.is_up(id) => self.start(id),
            _ => {}
        }
    }

    /// With all nodes up and no message loss, one leader must replicate everything to all nodes.
    fn check_convergence(&mut self) {
        self.adapter.loss = 0;
        let ids = self.ids();
        self.start_all();
        self.run(200);
        for attempt in 0..40 {
            let id = ids[attempt % ids.len()];
            self.step(id, Log::campaign);
            self.run(200);
            if self.nodes[&id].leads().is_some() {
                self.step(id, |log, _| _ = log.append(Command::Noop));
                self.step(id, |log, _| _ = log.read(0));
                let before = self.adapter.readable;
                self.run(300);
                let members = self.nodes[&id].members().clone();
                let lengths: Vec<_> = members
                    .iter()
                    .map(|id| self.nodes[&id].durable())
                    .map(|durable| (durable.committed, durable.length(), durable.entries.last_hash()))
                    .collect();
                let alike = lengths.iter().all(|one| *one == lengths[0] && one.0 == one.1);
                assert!(alike, "{id} leads {members:?}: {lengths:?}\n{}", self.describe_nodes());
                assert!(self.adapter.readable > before, "the read was not answered");
                let others = ids.iter().copied().filter(|other| !members.contains(*other));
                // Adds a non-member, or removes a node if all are members.
                let change = others.map(|node| Change::Add { node, address: Arc::from("") }).next();
                let change = change.unwrap_or(Change::Remove { node: ids[0] });
                self.step(id, |log, out| assert_matches!(log.change(&change, out), Some(Ok(_)), "{change:?}"));
                self.run(300);
                let log = &self.nodes[&id];
                assert!(!log.durable().is_changing() && *log.members() != members, "{change:?} was not committed");
                return self.check_memberships();
            }
        }
        panic!("no node leads");
    }

    /// The state of each node, for failure messages.
    fn describe_nodes(&self) -> String {
        let describe = |(id, Log { role, membership, durable, fetching, .. }): (&NodeId, &Log)| {
            let (promised, accepted, members) = (durable.promised, durable.accepted, membership.members());
            let (length, committed) = (durable.length(), durable.committed);
            format!("{id}: {promised:?} {accepted:?} {length} {committed} {members:?}\n  {role:?}\n  {fetching:?}\n")
        };
        self.nodes.iter().map(describe).collect()
    }
}

#[test]
#[ignore = "slow"]
fn logs_agree_under_random_faults() {
    let (mut slots, mut epochs, mut reads, mut installs, mut changes) = (0, 0, 0, 0, 0);
    for seed in 0..300 {
        let result = std::panic::catch_unwind(|| {
            let mut cluster = LogCluster::random(seed, [3, 5][seed as usize % 2]);
            for _ in 0..3000 {
                cluster.random_step();
            }
            cluster.check_convergence();
            let LogAdapter { chosen, leaders, readable, installs, memberships, .. } = cluster.adapter;
            (chosen.len(), leaders.len(), readable, installs, memberships.len() - 2)
        });
        let Ok((chosen, leaders, readable, installed, changed)) = result else { panic!("seed {seed}") };
        slots += chosen;
        epochs += leaders;
        reads += readable;
        installs += installed;
        changes += changed;
    }
    // Checks that the runs did enough work for the test to be meaningful.
    let totals = format!("{slots} {epochs} {reads} {installs} {changes}");
    assert!(slots > 3000 && epochs > 600 && reads > 300 && installs > 50 && changes > 300, "{totals}");
}
