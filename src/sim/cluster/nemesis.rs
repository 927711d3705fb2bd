//! Chooses and injects faults: at random times, and just after a node has entered a targeted state.

use synod_protocol::types::Ballot;

use super::clients::Task;
use super::corruption::{Corruption, EARLIER_DATABASE};
use super::coverage::Sometimes;
use super::disk::{CrashPoint, Image, Space};
use super::machine::Crash;
use super::network::NetworkEvent;
use super::swarm::{FaultMix, MS, SECOND};
use super::world::{Event, Step, Stop, World, index, node_id};
use crate::network::{Cut, Shape};

/// How many earlier copies of a directory are kept.
const COPIES: usize = 3;

macro_rules! actions {
    ($($name:ident: $what:literal,)*) => {
        /// A fault, or an action of an operator.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(super) enum Action { $($name,)* }

        impl Action {
            pub(super) const ALL: &[Self] = &[$(Self::$name,)*];

            pub(super) const fn name(self) -> &'static str {
                match self { $(Self::$name => $what,)* }
            }
        }
    };
}

actions! {
    Kill: "fault: kill",
    PowerFailure: "fault: power failure",
    Pause: "fault: pause",
    Partition: "fault: partition",
    Isolate: "fault: isolation",
    Depose: "fault: a busy leader is cut off",
    Churn: "fault: several leaders in a row are cut off",
    Flaky: "fault: flaky connections",
    Block: "fault: blocked methods",
    Replay: "fault: replayed requests",
    SlowDisk: "fault: slow disk",
    FullDisk: "fault: full disk",
    Wipe: "fault: wiped disk",
    CorruptEntry: "fault: corrupt log entry",
    CorruptRow: "fault: corrupt row",
    CorruptFile: "fault: corrupt file",
    Stale: "fault: stale page or database",
    Rollback: "fault: rolled-back directory",
    ZoneOutage: "fault: zone outage",
    Restart: "operator: planned restart",
    Add: "operator: add a member or learner",
    Remove: "operator: remove a member",
    Replace: "operator: replace a member",
    Transfer: "operator: transfer leadership",
    Compact: "operator: compact the key history",
    Backup: "operator: back up or restore",
    Stray: "operator: start a second process with a member's ID",
    Burst: "clients: burst of calls",
    Idle: "clients: idle period",
}

impl Action {
    /// Faults that lose state. Each seed favours one fault from each of `STATE_LOSS`, `DELAY` and `CHANGE`, because
    /// most bugs need all three kinds.
    pub(super) const STATE_LOSS: [Self; 4] = [Self::Wipe, Self::Wipe, Self::CorruptEntry, Self::Rollback];
    pub(super) const DELAY: [Self; 4] = [Self::Block, Self::Block, Self::Isolate, Self::Flaky];
    pub(super) const CHANGE: [Self; 4] = [Self::Transfer, Self::Transfer, Self::Add, Self::Replace];

    /// The actions that stop a node in the middle of a step.
    pub(super) const INTERRUPTIONS: [Self; 7] =
        [Self::Kill, Self::PowerFailure, Self::Pause, Self::FullDisk, Self::FullDisk, Self::Isolate, Self::Transfer];
}

impl World {
    pub(super) fn schedule_fault(&mut self) {
        let delay = self.dice.between(1, 2 * self.faults.interval);
        self.after(delay, Event::RandomFault);
    }

    pub(super) fn random_fault(&mut self) -> Step {
        self.schedule_fault();
        self.dice
            .choose(&self.in_use())
            .filter(|_| self.dice.one_in(3))
            .map_or(Ok(()), |at| self.copy_directory(at))?;
        // Sometimes skip the fault until the cluster has recovered. Some bugs need a working cluster, and constant
        // faults would prevent that.
        let nodes = &self.oracle.nodes;
        let has_recovered = nodes.iter().any(|node| node.view.leads.is_some())
            && self.oracle.members().iter().all(|member| nodes[index(member)].is_intact());
        if !has_recovered && self.dice.per_thousand(self.faults.patience) { Ok(()) } else { self.inject_random_fault() }
    }

    /// Injects one kind of fault on one machine, or on any number at once.
    pub(super) fn inject_random_fault(&mut self) -> Step {
        self.aims_left = self.faults.aims;
        let Some(action) = self.dice.choose(&self.faults.actions) else { return Ok(()) };
        let mut machines = self.dice.shuffled(self.in_use());
        if self.dice.per_thousand(self.faults.leader_bias) {
            machines.sort_by_key(|at| self.oracle.nodes[*at].view.leads.is_none());
        }
        let count = if self.dice.one_in(4) { self.dice.index(machines.len()) + 1 } else { 1 };
        machines.into_iter().take(count).try_for_each(|at| self.inject(action, at))
    }

    /// A node has entered a state. If the seed targets it, a fault follows at that node, at the sender of its last
    /// message, or at a random node.
    pub(super) fn enter_state(&mut self, at: usize, state: Sometimes) {
        self.reach(state);
        self.inject_follow_up_faults(at, state);
        let weight = self.faults.targets.iter().filter(|target| **target == state).count();
        let mut window = 30 * self.setup.round();
        // Sometimes keep the node in this state by blocking the messages that it awaits. Otherwise most states end
        // after one round trip, too soon to overlap with other events.
        if weight > 0
            && self.aims_left > 0
            && self.dice.per_thousand(self.faults.holds)
            && let Some(method) = self.dice.choose(state.awaited())
        {
            self.aims_left -= 1;
            window = self.dice.between(100 * MS, 2 * SECOND);
            self.block_methods(at, &[method], self.fault_phase_end.min(self.now + window));
        }
        for _ in 0..weight {
            if self.aims_left > 0 && self.dice.per_thousand(self.faults.aim) {
                self.aims_left -= 1;
                let others = [self.oracle.nodes[at].last_heard, self.dice.choose(&self.in_use()), None, None];
                let at = self.dice.pick(&others).unwrap_or(at);
                let delay = if self.dice.one_in(2) { 0 } else { self.dice.scaled(window / 32, window) };
                self.after(delay, Event::AimedFault { at });
            }
        }
    }

    /// Injects follow-up faults that all seeds use: failing the write that completes a repair, or making a node the
    /// leader just after its log was truncated or it was readmitted. Many bugs in a rewritten log show only then.
    fn inject_follow_up_faults(&mut self, at: usize, state: Sometimes) {
        let is_restoring = matches!(state, Sometimes::RecoveryAnswered | Sometimes::Repairing | Sometimes::Fetching);
        if is_restoring && self.dice.per_thousand(self.faults.failed_writes) {
            self.machines[at].disk.lock().space = Space::FullOnce;
        }
        if matches!(state, Sometimes::Truncated | Sometimes::Readmitted)
            && self.dice.per_thousand(self.faults.promotions)
        {
            let others: Vec<usize> = self.oracle.members().others(node_id(at)).map(index).collect();
            let leaders = [at].into_iter().chain(self.dice.choose(&others));
            self.visit(at, leaders.map(Task::Transfer).collect());
        }
    }

    pub(super) fn inject_targeted_fault(&mut self, at: usize) -> Step {
        let interruption = self.faults.interruption.filter(|_| self.dice.one_in(2));
        let Some(action) = interruption.or_else(|| self.dice.choose(&self.faults.actions)) else { return Ok(()) };
        self.reach(Sometimes::AimedFault);
        self.inject(action, at)
    }

    pub(super) fn in_use(&self) -> Vec<usize> {
        (0..self.machines.len()).filter(|at| self.machines[*at].is_in_use).collect()
    }

    fn inject(&mut self, action: Action, at: usize) -> Step {
        if !self.machines[at].is_in_use {
            return Ok(());
        }
        let lasts = self.dice.between(self.faults.outage / 16, self.faults.outage).min(self.fault_phase_end - self.now);
        self.log(|_| format!("{}, at node {} for {} ms", action.name(), node_id(at), lasts / MS));
        // A fault matters most while calls are in flight.
        if self.oracle.nodes[at].view.leads.is_some() && self.dice.per_thousand(self.faults.bursts) {
            self.burst(at);
        }
        let (boot, until) = (self.machines[at].boot, self.now + lasts);
        match action {
            Action::Kill => self.crash(at, Crash::Process)?,
            Action::PowerFailure => self.announce_power_failure(at),
            Action::Pause => self.machines[at].process.iter_mut().for_each(|process| process.paused_until = until),
            Action::Partition => self.cut(at, &Shape::ALL, lasts),
            Action::Isolate if self.dice.one_in(3) => _ = self.raise_firewall(at, until),
            Action::Isolate => self.cut(at, &[Shape::Isolated, Shape::Deaf, Shape::Mute, Shape::Halves], lasts),
            Action::Depose => self.depose(),
            Action::Churn => {
                self.short_epochs.0 = self.dice.between(2, 5);
                self.depose();
            }
            Action::ZoneOutage => self.zone_outage(lasts)?,
            Action::Flaky => self.network.flaky_until[at] = until,
            Action::Block => self.block_random_methods(at, until),
            Action::Replay => self.replay_requests(at, lasts),
            Action::SlowDisk => {
                self.machines[at].disk.lock().stall = self.dice.scaled(10 * MS, 2 * SECOND);
                self.after(lasts, Event::DiskHealed { at });
            }
            Action::FullDisk => {
                self.machines[at].disk.lock().space = self.dice.pick(&[Space::Reserve, Space::Full, Space::Full]);
                self.after(lasts, Event::DiskHealed { at });
            }
            Action::Wipe
            | Action::CorruptEntry
            | Action::CorruptRow
            | Action::CorruptFile
            | Action::Stale
            | Action::Rollback => return self.inject_disk_fault(action, at),
            Action::Restart => {
                self.machines[at].enter(self.now).into_iter().for_each(|process| process.node.retire());
                self.wake_for_input(at);
                self.after(5 * self.setup.round(), Event::Crash { at, boot, crash: Crash::Process });
            }
            Action::Add => self.add_node(None)?,
            Action::Remove => self.operate(vec![Task::Remove(at)]),
            Action::Replace => self.add_node(Some(at))?,
            Action::Transfer => self.operate(vec![Task::Transfer(at)]),
            Action::Compact => self.operate(vec![Task::Compact]),
            Action::Backup => self.back_up_or_restore()?,
            Action::Stray => self.start_stray(at, until)?,
            Action::Burst => self.burst(at),
            Action::Idle => self.clients.idle_until = self.now + self.dice.between(0, self.setup.fault_phase / 4),
        }
        self.coverage.count(action.name());
        Ok(())
    }

    fn announce_power_failure(&mut self, at: usize) {
        let machine = &self.machines[at];
        if machine.process.is_some() {
            // If the seal is on another disk, let the write complete. The disk image does not include that seal, so the
            // seal would count a batch that the torn write lost.
            let torn = CrashPoint::Torn(if self.setup.has_seal_disk { 100 } else { self.dice.index(101) });
            machine.disk.lock().crash_point =
                Some(self.dice.pick(&[CrashPoint::BeforeWrite, torn, CrashPoint::Torn(100)]));
            let delay = self.dice.scaled(MS, SECOND);
            self.after(delay, Event::Crash { at, boot: machine.boot, crash: Crash::Power });
        }
    }

    /// A follower has accepted its first entry of an epoch. During churn the leader is cut off now, so that entries of
    /// several epochs compete for the same indexes, as in figure 8 of the Raft paper.
    pub(super) fn depose_before_first_commit(&mut self, epoch: Ballot) {
        let (left, last) = self.short_epochs;
        if left > 0 && last < Some(epoch) && self.is_fault_phase() {
            self.short_epochs = (left - 1, Some(epoch));
            self.cut_leader_off(index(epoch.node));
        }
    }

    fn depose(&mut self) {
        if let Some(at) = self.oracle.nodes.iter().position(|node| node.view.leads.is_some()) {
            self.cut_leader_off(at);
        }
    }

    /// Cuts a busy leader off for little more than an election, so that it returns with entries that must be replaced.
    fn cut_leader_off(&mut self, at: usize) {
        let lasts = self.dice.between(300 * MS, 500 * MS) + 10 * self.setup.round();
        self.cut(at, &[Shape::Isolated, Shape::Mute, Shape::Halves], lasts.min(self.fault_phase_end - self.now));
        (0..self.dice.between(1, 40)).for_each(|_| self.visit(at, vec![Task::ProbePut]));
    }

    /// Crashes several machines together, each with its own disk fault. They restart before their network links return.
    /// The leader is usually spared, because only a running node can miscount votes.
    fn zone_outage(&mut self, lasts: u64) -> Step {
        let mut machines = self.dice.shuffled(self.in_use());
        if !self.dice.one_in(4) {
            machines.sort_by_key(|at| self.oracle.nodes[*at].view.leads.is_some());
        }
        let size = if self.dice.one_in(3) { self.dice.index(machines.len()) + 1 } else { 2 };
        let (zone, others) = machines.split_at(size.min(machines.len()));
        let harms = self.dice.shuffled([&Action::STATE_LOSS[..], &[Action::Rollback, Action::Stale]].concat());
        for (&at, &harm) in zone.iter().zip(harms.iter().cycle()) {
            self.disconnect(at, others, lasts);
            self.inject_disk_fault(harm, at)?;
            self.crash(at, Crash::Process)?;
            let downtime = self.dice.between(0, lasts / 4);
            self.after(downtime, Event::Start { at, boot: self.machines[at].boot });
        }
        Ok(())
    }

    /// Ends a run with an outage that may destroy any number of disks, and checks only safety. The fault phase seldom
    /// injects such an outage, because the cluster could do nothing for the rest of the run.
    pub(super) fn play_disaster(&mut self) -> Step {
        let lasts = self.dice.scaled(60 * MS, 479 * MS) + 4 * self.setup.round();
        self.faults = FaultMix { interval: lasts, outage: lasts, recklessness: 1000, ..FaultMix::default() };
        self.fault_phase_end = self.now + lasts + 300 * MS + 10 * self.setup.round();
        self.log(|_| format!("disaster for {} ms", lasts / MS));
        // Discard the states reached from here on: branching from them would repeat the whole run.
        let states = self.coverage.states.clone();
        self.start_clients();
        self.clients.idle_until = self.now;
        let result = self.zone_outage(lasts).and_then(|()| self.run_until(self.fault_phase_end));
        self.coverage.states = states;
        match result {
            Err(Stop::Undetectable(_)) => Err(Stop::Undetectable(Sometimes::UndetectableDisaster)),
            result => result.map(|()| self.reach(Sometimes::Disaster)),
        }
    }

    fn cut<const N: usize>(&mut self, first: usize, shapes: &[Shape; N], lasts: u64) {
        let mut order = self.dice.shuffled(self.in_use());
        order.sort_by_key(|at| *at != first);
        let cut = Cut { shape: self.dice.pick(shapes), order };
        self.log(|_| format!("{:?} of {:?}", cut.shape, cut.order.iter().map(|at| at + 1).collect::<Vec<_>>()));
        self.network.cuts.cut(&cut);
        self.after(lasts, Event::Network(NetworkEvent::Heal(cut)));
    }

    /// Stops a node and injects a disk fault. Faults that the cluster cannot recover from are rare in most seeds,
    /// because the cluster then just waits for an operator and tests nothing.
    fn inject_disk_fault(&mut self, mut action: Action, at: usize) -> Step {
        let is_survivable = self.survives_loss(at) || action == Action::CorruptEntry && self.oracle.members().len() > 2;
        let is_allowed = is_survivable || self.dice.per_thousand(self.faults.recklessness);
        // Inject at most one fault per disk between starts, because one fault could hide another. For example, a
        // rolled-back seal hides a stale database.
        if self.oracle.nodes[at].is_faulty || !self.machines[at].dir.exists() || !is_allowed {
            return self.copy_directory(at);
        }
        self.crash(at, Crash::Process)?;
        self.witness_posts();
        let earlier = matches!(action, Action::Stale | Action::Rollback)
            .then(|| self.dice.choose(&self.machines[at].copies))
            .flatten();
        self.copy_directory(at)?;
        let machine = &self.machines[at];
        let mut corrupt = |how: Corruption| how.apply(&machine.dir, earlier.as_ref(), &mut self.dice);
        let mut what = match (action, &earlier) {
            (Action::CorruptEntry, _) => corrupt(Corruption::Entry)?,
            (Action::CorruptRow, _) => corrupt(Corruption::Row)?,
            (Action::CorruptFile, _) => corrupt(Corruption::File)?,
            (Action::Stale, _) => corrupt(Corruption::Stale)?,
            (Action::Rollback, Some(earlier)) => {
                earlier.write_to(&machine.dir).map(|()| Some("rolled back".to_owned()))?
            }
            (Action::Wipe, _) => self.wipe(at).map(|()| Some("wiped".to_owned()))?,
            _ => None,
        };
        // If the seal is even older than the stale database, the node cannot detect the staleness. Treat this fault as
        // a rollback.
        if let Some(earlier) = earlier.filter(|_| what.as_deref() == Some(EARLIER_DATABASE))
            && earlier.is_ahead_of(&Image::of(&self.machines[at].dir)?)
        {
            earlier.write_to(&self.machines[at].dir)?;
            self.log(|_| format!("the stale database of node {} is ahead of its seal", node_id(at)));
            (action, what) = (Action::Rollback, Some("rolled back".to_owned()));
        }
        if let Some(what) = what {
            self.log(|_| format!("the disk of node {}: {what}", node_id(at)));
            self.coverage.count(action.name());
            self.oracle.record_disk_fault(at, action);
        }
        Ok(())
    }

    /// Copies a node's data directory, so that a later fault can roll the directory back to this copy.
    fn copy_directory(&mut self, at: usize) -> Step {
        let machine = &mut self.machines[at];
        if machine.dir.exists() && !self.oracle.nodes[at].is_faulty {
            if machine.copies.len() == COPIES {
                machine.copies.swap_remove(self.dice.index(COPIES));
            }
            machine.copies.push(Image::of(&machine.dir)?);
        }
        Ok(())
    }

    /// Ends the fault phase with fresh disk faults, so that the liveness phase has something to repair.
    pub(super) fn inject_final_faults(&mut self) -> Step {
        for at in self.dice.shuffled(self.in_use()) {
            self.copy_directory(at)?;
            let action = self.dice.pick(&[Action::Wipe, Action::CorruptEntry, Action::CorruptRow, Action::CorruptFile]);
            if self.dice.one_in(4) {
                self.inject_disk_fault(action, at)?;
            }
        }
        Ok(())
    }

    pub(super) fn wipe(&mut self, at: usize) -> Step {
        self.oracle.record_disk_fault(at, Action::Wipe);
        self.machines[at].copies.clear();
        Ok(self.machines[at].erase()?)
    }
}
