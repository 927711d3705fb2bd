//! Requires progress exactly where the guide's chapter `guarantees` promises it.
//!
//! First the check chooses a *core*: a set of nodes, usually a minimal one, for which progress is guaranteed. The core
//! must make progress while the other nodes stay down and no disk is repaired. Then all nodes are started.

use std::collections::BTreeSet;

use synod_protocol::log::entries::{Command, Entry};
use synod_protocol::log::state::DurableState;
use synod_protocol::quorum::Members;
use synod_protocol::service::command::V7;

use super::clients::Task;
use super::coverage::Sometimes;
use super::machine::Crash;
use super::oracle::{Health, Observed, replicated, rule};
use super::swarm::{FaultMix, MAX_LATENCY, MS, SECOND};
use super::world::{Step, World, index, node_id};
use crate::check::ensure;

/// How often progress is checked.
const POLL: u64 = 100 * MS;

/// The liveness guarantee that applies to a set of nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Promise {
    Nothing,
    Log,
    LogAndAcceptors,
}

impl World {
    pub(super) fn check_liveness(&mut self) -> Step {
        self.faults = FaultMix { reconfiguration: self.faults.reconfiguration, ..FaultMix::default() };
        self.inject_final_faults()?;
        self.network.heal();
        if self.dice.one_in(10) {
            // A healed network may be much slower than the one that the nodes have measured.
            self.setup.latency = self.dice.between(MAX_LATENCY / 10, MAX_LATENCY / 2).max(self.setup.latency);
            self.network.set_latency(self.setup.latency);
        }
        for (at, machine) in self.machines.iter_mut().enumerate() {
            let mut disk = machine.disk.lock();
            disk.heal();
            disk.crash_point = None;
            machine.is_in_use |= self.oracle.members().contains(node_id(at));
        }
        // Start all nodes, because corruption is only detected at start-up. Nodes outside the core are stopped again
        // before they send anything.
        let all = self.in_use();
        all.iter().try_for_each(|at| self.start(*at))?;
        let (promise, mut core) = (self.promise(&all), all.clone());
        for at in self.dice.shuffled(all.clone()) {
            let rest: Vec<usize> = core.iter().copied().filter(|other| *other != at).collect();
            if promise > Promise::Nothing && self.promise(&rest) == promise && !self.dice.one_in(8) {
                core = rest;
                let crash = self.dice.pick(&[Crash::Process, Crash::Power]);
                self.crash(at, crash)?;
            }
        }
        if core != all {
            self.require_progress(&core)?;
            all.iter().try_for_each(|at| self.start(*at))?;
        }
        self.require_progress(&all)
    }

    fn require_progress(&mut self, core: &[usize]) -> Step {
        let (mut promise, mut intactness, before) = (self.promise(core), self.intactness(core), self.memberships(core));
        self.log(|_| format!("liveness: {promise:?} on nodes {:?}", core.iter().map(|at| at + 1).collect::<Vec<_>>()));
        let is_damaged = self.members_in(core).any(|at| self.oracle.nodes[at].view.health != Health::Voting);
        let mut probes = Vec::new();
        for &at in core {
            probes.push((at, Promise::Log, self.probe(at, &[Task::ProbeLargePut, Task::Get])));
            let tasks = [Task::ProbePropose, Task::Propose, Task::ReadInstance, Task::ReadRegister];
            probes.push((at, Promise::LogAndAcceptors, self.probe(at, &tasks)));
        }
        // Run for a while even if no progress is guaranteed, because safety must still hold.
        let (began, mut patience) = (self.now, 2 * SECOND + 10 * self.setup.round());
        // Estimate the time limit twice, because the log may grow during the first wait, for example by calls that
        // waited for a leader.
        for _ in 0..2 {
            patience = if promise == Promise::Nothing { patience } else { patience.max(self.patience()) };
            let is_missing = |world: &Self| world.missing_progress(core, promise.max(Promise::Log), &probes).is_some();
            while self.now < began + patience && is_missing(self) {
                self.run_until(self.now + POLL)?;
            }
        }
        // Recompute the guarantee if a membership change began meanwhile. A node that was intact
        // before still counts as intact, so discarding its own state cannot weaken the guarantee.
        if before != self.memberships(core) {
            let now = self.intactness(core);
            intactness.iter_mut().flatten().zip(now.iter().flatten()).for_each(|(was, is)| *was |= is);
            promise = promise.min(self.liveness_guarantee(core, &intactness));
        }
        let missing = self.missing_progress(core, promise, &probes);
        probes.iter().for_each(|(.., client)| self.clients.dismiss(*client));
        if promise == Promise::Nothing {
            self.reach(Sometimes::NotLive);
            return Ok(());
        }
        ensure(missing.is_none(), rule::LIVE, || {
            let views: String =
                core.iter().map(|at| format!("\n    {}: {}", at + 1, self.oracle.nodes[*at].view)).collect();
            format!("{} after {} s{views}", missing.unwrap_or_default(), patience / SECOND)
        })?;
        self.reach_if(self.members_in(core).count() < self.oracle.members().len(), Sometimes::LiveWithOutsiders);
        self.reach_if(is_damaged, Sometimes::LiveWithDamage);
        if core == self.in_use() {
            self.reach(Sometimes::Live);
            self.check_board()?;
        }
        Ok(())
    }

    /// The time limit for progress. It allows for several timeouts and elections, and for transferring the whole log a
    /// few times.
    pub(super) fn patience(&self) -> u64 {
        let (entries, bytes) = self.oracle.ledger.as_ref().map_or((0, 0), |ledger| ledger.size());
        // Uncommitted entries are transferred too.
        let tail = |log: &DurableState| {
            let entries = (self.oracle.committed() + 1..=log.end().0).filter_map(|slot| log.intact_entry(slot));
            entries.fold((0, 0), |(count, bytes), entry| (count + 1, bytes + entry.command.weight()))
        };
        let (more_entries, more_bytes) = self.logs_of(&self.in_use()).map(tail).max().unwrap_or_default();
        let (entries, bytes) = (entries + more_entries, bytes + more_bytes);
        let options = self.setup.strong.log;
        let chunks = entries / options.batch_entries + (3 * bytes / options.batch_bytes).min(3 * entries);
        30 * SECOND + (200 + 4 * chunks as u64) * self.setup.round()
    }

    fn members_in(&self, core: &[usize]) -> impl Iterator<Item = usize> {
        self.oracle.members().iter().map(index).filter(|at| core.contains(at))
    }

    fn missing_progress(&self, core: &[usize], promise: Promise, probes: &[(usize, Promise, usize)]) -> Option<String> {
        for at in self.members_in(core) {
            let view = &self.oracle.nodes[at].view;
            let is_acceptor = self.oracle.initial.contains(node_id(at)) || !self.awaits_upgrade(core);
            let promise = if is_acceptor { promise } else { promise.min(Promise::Log) };
            if view.health != Health::Voting || (promise == Promise::LogAndAcceptors && !view.is_acceptor_intact) {
                return Some(format!("node {} does not vote", node_id(at)));
            }
            let mut due = probes.iter().filter(|(node, needs, _)| *node == at && *needs <= promise);
            if let Some(task) = due.find_map(|(.., client)| self.clients.next_task(*client)) {
                return Some(format!("{task:?} fails at node {}", node_id(at)));
            }
        }
        let boards: BTreeSet<_> = self.members_in(core).filter_map(|at| self.board_of(at)).collect();
        (boards.len() > 1 && core == self.in_use()).then(|| "the eventual boards differ".to_owned())
    }

    fn promise(&self, up: &[usize]) -> Promise {
        self.liveness_guarantee(up, &self.intactness(up))
    }

    /// For each machine, whether its log and its acceptor are intact.
    fn intactness(&self, up: &[usize]) -> Vec<[bool; 2]> {
        let of = |(at, node): (usize, &Observed)| {
            let has_log =
                node.view.health == Health::Voting || node.view.health == Health::Gaps && self.can_repair(at, up);
            [has_log, node.view.is_acceptor_intact].map(|is_intact| is_intact && !node.is_rolled_back)
        };
        self.oracle.nodes.iter().enumerate().map(of).collect()
    }

    /// The liveness guarantee that applies when only the nodes in `up` run. Progress needs a majority to be up, and
    /// enough intact nodes among them to intersect every majority.
    fn liveness_guarantee(&self, up: &[usize], intactness: &[[bool; 2]]) -> Promise {
        let suffice = |sets: &[Members], part: usize| {
            sets.iter().all(|members| {
                let present = || members.iter().map(index).filter(|at| up.contains(at));
                present().count() >= members.majority()
                    && present().filter(|at| intactness[*at][part]).count() >= members.blocking()
            })
        };
        let members = self.memberships(up);
        // A member that has lost all its state is readmitted only by members that have both their logs and their acceptors.
        let is_whole = |at: &usize| up.contains(at) && intactness[*at] == [true; 2];
        let can_readmit = |set: &Members| set.iter().map(index).filter(is_whole).count() >= set.blocking();
        let has_lost_all = |at: &usize| intactness[*at] == [false; 2];
        let is_stuck =
            members.iter().flat_map(Members::iter).map(index).filter(|at| up.contains(at)).any(|at| has_lost_all(&at))
                && !members.iter().all(can_readmit);
        let is_unharmed =
            self.oracle.nodes.iter().all(|node| node.last_fault.is_none()) && members == [self.oracle.initial.clone()];
        if is_unharmed && up == self.in_use() {
            Promise::LogAndAcceptors
        } else if is_stuck || !suffice(&members, 0) {
            Promise::Nothing
        } else if suffice(&[members, self.oracle.acceptors()].concat(), 1) {
            Promise::LogAndAcceptors
        } else {
            Promise::Log
        }
    }

    /// Whether the upgrade to `V7` is blocked by a member that is down. Before `V7`, the set of acceptors does not
    /// follow membership changes.
    fn awaits_upgrade(&self, up: &[usize]) -> bool {
        let (members, ledger) = (self.oracle.members(), self.oracle.ledger.as_ref());
        let state = ledger.and_then(|ledger| ledger.state_at(self.oracle.committed()));
        state.is_some_and(|state| state.version() < V7) && self.members_in(up).count() < members.len()
    }

    /// Whether the other nodes could readmit this one if it lost its disk now.
    pub(super) fn survives_loss(&self, lost: usize) -> bool {
        let is_intact = |at: &usize| *at != lost && self.oracle.nodes[*at].is_intact();
        let mut sets = self.memberships(&self.in_use()).into_iter().chain(self.oracle.acceptors());
        sets.all(|members| members.iter().map(index).filter(is_intact).count() >= members.blocking())
    }

    /// The committed membership, and the uncommitted ones in the logs of these nodes.
    pub(super) fn memberships(&self, up: &[usize]) -> Vec<Members> {
        let mut all = vec![self.oracle.members().clone()];
        for log in self.logs_of(up) {
            let entries = (self.oracle.committed() + 1..=log.end().0).filter_map(|slot| log.intact_entry(slot));
            all.extend(entries.filter_map(|entry| match &entry.command {
                Command::Members(membership) => Some(membership.members().clone()),
                _ => None,
            }));
        }
        all
    }

    fn logs_of(&self, up: &[usize]) -> impl Iterator<Item = &DurableState> {
        up.iter().filter_map(|at| Some(replicated(self.machines[*at].host()?).log().durable()))
    }

    /// Whether every corrupt entry of a node can be repaired: a running member must hold an intact copy, or an intact
    /// member's snapshot must cover the entry.
    fn can_repair(&self, at: usize, up: &[usize]) -> bool {
        let members: Vec<usize> = self.members_in(up).collect();
        let is_available = |slot: u64| {
            let hash = self.oracle.nodes[at].hashes.get(&slot);
            let has = |log: &DurableState| log.intact_entry(slot).is_some_and(|entry| Some(&entry.hash) == hash);
            // A snapshot covers the corrupt entry only if that entry is the one chosen at its index.
            let chosen = self.oracle.ledger.as_ref().and_then(|ledger| ledger.hash_at(slot));
            let is_replaced = chosen.zip(hash).is_some_and(|(chosen, own)| chosen != *own);
            self.logs_of(&members).any(|log| has(log) || !is_replaced && log.votes() && log.entries.base() >= slot)
        };
        self.logs_of(&[at]).all(|log| log.corrupt_slots().all(is_available))
    }
}

/// Reads a log that may have gaps.
pub(super) trait WithGaps {
    fn intact_entry(&self, slot: u64) -> Option<&Entry>;
    fn corrupt_slots(&self) -> impl Iterator<Item = u64>;
}

impl WithGaps for DurableState {
    fn intact_entry(&self, slot: u64) -> Option<&Entry> {
        let mut gaps = self.gaps.iter();
        self.entries
            .get(slot)
            .or_else(|| gaps.find_map(|gap| gap.rest.get(slot.checked_sub(gap.through + 1)? as usize)))
    }

    fn corrupt_slots(&self) -> impl Iterator<Item = u64> {
        (self.length() + 1..=self.end().0).filter(|slot| self.intact_entry(*slot).is_none())
    }
}
