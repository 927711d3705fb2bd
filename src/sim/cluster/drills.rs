//! Drills: planned faults in a healthy cluster, which allow stricter checks than random faults. For example, when every
//! disk is replaced in turn, no post of the eventual board may be lost.

use std::collections::BTreeSet;

use synod_protocol::host::Host;
use synod_protocol::overlay::ring::Ring;
use synod_protocol::overlay::{Key, Overlay, Stamp, chord};

use super::clients::Task;
use super::coverage::Sometimes;
use super::machine::Crash;
use super::oracle::rule;
use super::swarm::{MS, SECOND};
use super::world::{Step, Stop, World, index, node_id};
use crate::check::ensure;

/// How often a condition is checked. An operator's script may be this quick.
const POLL: u64 = 10 * MS;
/// The longest time that a cluster gets to settle on a leader. It is the same for runs with large values, because those
/// do not slow an election.
const MAX_SETTLING: u64 = 110 * SECOND;
/// For this long a node's timeouts may still follow the round trips that it measured during the faults.
const MEASUREMENTS: u64 = 5 * SECOND;

impl World {
    pub(super) fn play_drill(&mut self) -> Step {
        let members: Vec<usize> = self.oracle.members().iter().map(index).collect();
        match self.dice.between(0, 5) {
            _ if !self.is_settled() => Ok(()),
            0 | 1 if members.len() > 2 => self.block_one_node(&members),
            2 => self.replace_disks(&members),
            _ => Ok(()),
        }
    }

    /// Runs until a condition holds, and returns whether that took no longer than `limit`.
    pub(super) fn run_until_true(&mut self, limit: u64, holds: impl Fn(&Self) -> bool) -> Result<bool, Stop> {
        let deadline = self.now + limit;
        while !holds(self) && self.now < deadline {
            self.run_until(self.now + POLL)?;
        }
        Ok(holds(self))
    }

    /// Makes these calls at each node, and returns whether `needed` nodes have completed them in time.
    pub(super) fn serves(&mut self, nodes: &[usize], needed: usize, tasks: &[Task], limit: u64) -> Result<bool, Stop> {
        let probes: Vec<usize> = nodes.iter().map(|at| self.probe(*at, tasks)).collect();
        let done = |world: &Self| probes.iter().filter(|probe| world.clients.next_task(**probe).is_none()).count();
        let serves = self.run_until_true(limit, |world| done(world) >= needed)?;
        probes.iter().for_each(|probe| self.clients.dismiss(*probe));
        Ok(serves)
    }

    fn block_one_node(&mut self, members: &[usize]) -> Step {
        let (round, majority) = (self.setup.round(), self.oracle.members().majority());
        if self.dice.one_in(2) {
            // Leave the cluster idle until it sends fewer heartbeats.
            self.run_until(self.now + 2 * SECOND + 10 * round)?;
        } else {
            self.serves(members, members.len(), &[Task::ProbePut], self.patience())?;
        }
        let leader = members.iter().copied().find(|at| self.oracle.nodes[*at].view.leads.is_some());
        let blocked =
            leader.filter(|_| !self.dice.one_in(4)).unwrap_or_else(|| members[self.dice.index(members.len())]);
        let (nodes, needed) = match self.raise_firewall(blocked, u64::MAX) {
            true => (members.iter().copied().filter(|at| *at != blocked).collect(), members.len() - 1),
            false => (members.to_vec(), majority),
        };
        let (limit, tasks) = (MEASUREMENTS + 3 * SECOND + 60 * round, [Task::ProbePut, Task::Get]);
        let began = self.now;
        let mut serves = self.serves(&nodes, needed, &tasks, limit)?;
        self.run_until(self.now.max(began + limit.min(MAX_SETTLING)))?;
        let epochs = self.oracle.epochs.len();
        for _ in 0..3 {
            serves &= self.serves(&nodes, needed, &tasks, limit)?;
            let pause = self.dice.between(0, SECOND);
            self.run_until(self.now + pause)?;
        }
        let elections = self.oracle.epochs.len() - epochs;
        ensure(serves && elections == 0, rule::CALLABLE, || {
            format!("with node {} blocked: serves {serves}, {elections} further elections", node_id(blocked))
        })?;
        self.reach(Sometimes::ServesBesideFirewall);
        self.check_health(members, limit)?;
        self.crash_beside_firewall(members, blocked, limit)?;
        self.network.firewalls.clear();
        Ok(())
    }

    /// Checks the rule of `synod doctor`, which calls a cluster healthy only if every member has just completed a
    /// linearizable read.
    fn check_health(&mut self, members: &[usize], limit: u64) -> Step {
        let is_healthy = self.serves(members, members.len(), &[Task::Get], SECOND + 6 * self.setup.round())?;
        let writes = !is_healthy || self.serves(members, members.len(), &[Task::ProbePut], limit)?;
        Ok(ensure(writes, rule::HEALTHY, || "a write fails".to_owned())?)
    }

    /// Crashes other members until every majority needs the blocked one. A firewall blocks one direction, so either the
    /// blocked member or the others can still call all the rest.
    fn crash_beside_firewall(&mut self, members: &[usize], blocked: usize, limit: u64) -> Step {
        let mut up = self.dice.shuffled(members.iter().copied().filter(|at| *at != blocked).collect());
        let down = up.split_off(self.oracle.members().majority() - 1);
        up.push(blocked);
        for &at in &down {
            let crash = self.dice.pick(&[Crash::Process, Crash::Power]);
            self.crash(at, crash)?;
        }
        let serves = self.serves(&up, 1, &[Task::ProbePut, Task::Get], self.patience())?;
        ensure(serves, rule::LEADER_CALLS, || format!("with node {} blocked, no member serves", node_id(blocked)))?;
        self.reach(Sometimes::ServesBehindFirewall);
        self.check_health(&up, limit)?;
        down.into_iter().try_for_each(|at| self.start(at))
    }

    /// Wipes each member as soon as the previous one is ready. The messages that refill the member are blocked for a
    /// while, so that its recovery takes as long as with much data.
    fn replace_disks(&mut self, members: &[usize]) -> Step {
        let (patience, tasks) = (self.patience(), [[Task::EventualWrite, Task::Overlay]; 4].concat());
        self.serves(members, members.len(), &tasks, patience)?;
        let boards = |world: &Self| members.iter().map(|at| world.board_of(*at)).collect::<BTreeSet<_>>();
        let is_ready = |host: &Host| host.has_state() && host.has_copies();
        let are_ready = |world: &Self| members.iter().all(|at| world.machines[*at].host().is_some_and(is_ready));
        let has_converged = self.run_until_true(patience, |world| are_ready(world) && boards(world).len() == 1)?;
        ensure(has_converged, rule::LIVE, || "the boards differ, or a member is not ready".to_owned())?;
        let (board, keys) = (self.board_of(members[0]).unwrap_or_default(), self.replicated_keys(members));
        for at in self.dice.shuffled(members.to_vec()) {
            self.crash(at, Crash::Process)?;
            self.wipe(at)?;
            let until = self.now + self.dice.scaled(10 * MS, 2 * SECOND) + 10 * self.setup.round();
            self.block_methods(at, &["eventual.ask", "dht.message"], until);
            self.start(at)?;
            ensure(self.run_until_true(patience, are_ready)?, rule::LIVE, || format!("{} is not ready", node_id(at)))?;
            let posts = self.board_of(at).unwrap_or_default();
            let post = board.keys().find(|id| !posts.contains_key(id) && !self.clients.is_doomed(**id));
            let key = keys.iter().find(|(owner, key, stamp)| *owner == at && self.stamp_of(at, key) < Some(*stamp));
            ensure(post.is_none() && key.is_none(), rule::COPIES_KEPT, || {
                format!("node {} lacks the post {post:?} or the key {key:?}", node_id(at))
            })?;
        }
        self.reach_if(!board.is_empty() && !keys.is_empty(), Sometimes::DisksReplaced);
        Ok(())
    }

    fn chord_of(&self, at: usize) -> Option<&chord::Chord> {
        self.machines[at].host()?.protocol().map(Overlay::chord)
    }

    fn stamp_of(&self, at: usize, key: &Key) -> Option<Stamp> {
        Some(self.chord_of(at)?.items().version(key)?.stamp)
    }

    /// Finds the hash table's keys that are on all the nodes that should store them. For each such key and node,
    /// returns the node, the key, and the oldest version of the key that any of those nodes has.
    fn replicated_keys(&self, members: &[usize]) -> Vec<(usize, Key, Stamp)> {
        let (mut ring, options, mut copies) = (Ring::default(), chord::Options::default(), Vec::new());
        members.iter().for_each(|at| ring.add(node_id(*at), options.virtual_nodes));
        let held = members.iter().filter_map(|at| self.chord_of(*at)).flat_map(|chord| chord.items().iter());
        for key in held.map(|(key, _)| key).collect::<BTreeSet<_>>() {
            let owners: Vec<usize> = ring.owners(key.position(), options.replicas).into_iter().map(index).collect();
            if let Some(stamp) = owners.iter().map(|at| self.stamp_of(*at, key)).min().flatten() {
                copies.extend(owners.into_iter().map(|at| (at, key.clone(), stamp)));
            }
        }
        copies
    }
}
