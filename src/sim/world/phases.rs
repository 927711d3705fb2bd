//! The phases of a run: the fault phase, the core phase and the quiescent phase.

use rand::RngExt;
use synod_protocol::host::Host;

use super::{Event, World};
use crate::LIVENESS_TICKS;
use crate::check::{UNDETECTABLE, Verdict, ensure};
use crate::trace::{About, Kind};

impl World {
    pub(crate) fn play(&mut self) -> Verdict {
        match self.play_phases() {
            Err(stop) if stop.rule == UNDETECTABLE => self.note(None, Kind::Phase, || About::text(stop.what)),
            verdict => verdict?,
        }
        self.subjects.check(|subject| subject.on_run_end())
    }

    fn play_phases(&mut self) -> Verdict {
        self.queue.push(1, Event::Tick);
        for at in 0..self.nodes.len() {
            self.start(at)?;
        }
        while self.steps < self.fault_phase_steps() {
            self.process_next_event()?;
        }
        let sound: Vec<usize> = (0..self.nodes.len()).collect();
        let mut core = sound.clone();
        for at in (1..core.len()).rev() {
            core.swap(at, self.plan.random_range(0..=at));
        }
        core.truncate(self.plan.random_range(self.members.majority()..=sound.len()));
        core.sort_unstable();
        // A node that has lost state needs responses from more than a majority, and some of these nodes may be outside
        // the core.
        let votes =
            |&at: &usize| !self.nodes[at].disk.is_impaired() && self.nodes[at].disk.durable().log.gaps.is_empty();
        let harmless = |&at: &usize| !self.nodes[at].disk.is_corrupt();
        let needs_all = self.subjects.iter().any(|subject| subject.needs_all());
        let few = needs_all || !core.iter().all(votes) || !core.iter().all(harmless);
        if few || (self.changes && !self.must_progress(&core)) {
            core.clone_from(&sound);
        }
        let since = self.now;
        self.heal(core)?;
        self.tally.slowest_core_ticks = self.now - since;
        self.heal(sound)
    }

    /// Heals these nodes and the links among them; they must make progress in time.
    fn heal(&mut self, core: Vec<usize>) -> Verdict {
        self.note(None, Kind::Phase, || About::text(format!("healed: node indices {core:?}")));
        for &at in &core {
            self.is_healed[at] = true;
            self.nodes[at].stalled = 0;
        }
        self.core = core;
        for at in self.core.clone() {
            self.start(at)?;
            self.resume(at)?;
            self.set_disk_low(at, false);
        }
        self.subjects.iter_mut().for_each(|subject| subject.on_heal());
        let (since, mut deadline) = (self.now, self.now + LIVENESS_TICKS);
        loop {
            let before = self.now;
            self.process_next_event()?;
            if self.now == before {
                continue;
            }
            let Err(missing) = self.check_converged() else { return Ok(()) };
            if self.changes && !self.must_progress(&self.core) {
                // The membership has changed meanwhile, so restart the liveness deadline.
                deadline = self.now + LIVENESS_TICKS;
                if self.now - since >= LIVENESS_TICKS {
                    self.tally.hopeless += 1;
                    return Ok(());
                }
            }
            if self.now >= deadline && self.are_too_few_intact() {
                self.tally.hopeless += 1;
                return Ok(());
            }
            ensure(self.now < deadline, "a healed core makes progress in time", || {
                format!("{LIVENESS_TICKS} ticks after healing node indices {:?}, {missing}", self.core)
            })?;
        }
    }

    /// Whether too few nodes are intact because a delayed message forced a node into a second recovery. The simulator
    /// injects only recoverable disk faults, but cannot foresee this case: see the caveats of
    /// [`synod_protocol::recovery`].
    fn are_too_few_intact(&self) -> bool {
        let whole = self.nodes.iter().filter(|node| self.members.contains(node.id) && !node.disk.is_impaired()).count();
        self.is_loss_repeated && whole <= self.members.len() - self.members.majority()
    }

    fn check_converged(&self) -> Result<(), String> {
        let hosts: Vec<&Host> = self.core.iter().filter_map(|&at| self.nodes[at].host.as_ref()).collect();
        self.subjects.iter().try_for_each(|subject| subject.check_converged(&hosts))
    }
}
