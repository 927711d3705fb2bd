//! Starts, crashes and resumes nodes.

use std::hash::{DefaultHasher, Hash, Hasher};

use synod_protocol::Record;
use synod_protocol::cluster::{Cluster, Stored};
use synod_protocol::host::{Host, Options as HostOptions};
use synod_protocol::paxos::Options as PaxosOptions;
use synod_protocol::recovery::StartContext;
use synod_protocol::recovery::state::{Part, Record as RecoveryRecord};
use synod_protocol::strong::Replica;

use super::{Event, Input, MAX_LATE_TICKS, World};
use crate::check::{NodeIdentity, Verdict};
use crate::disk::{DiskFault, Recovered};
use crate::faults::{Fault, FaultRng};
use crate::trace::{About, Kind};

impl World {
    pub(super) fn start(&mut self, at: usize) -> Verdict {
        if self.nodes[at].host.is_some() {
            return Ok(());
        }
        if let Some(host) = self.nodes[at].blocked.take() {
            return self.unblock(at, host);
        }
        #[cfg(test)]
        if self.blind {
            self.nodes[at].disk.recover_without_checksums();
        }
        let Recovered { records, cut, harmed } = self.nodes[at].disk.recover();
        self.tally.cut_tails += u64::from(cut);
        let id = self.nodes[at].id;
        self.subjects.check(|subject| subject.on_save(id, &records))?;
        if let Some(harmed) = harmed {
            self.nodes[at].was_harmed = true;
            self.tally.distrusted += u64::from(harmed.noticed);
            self.tally.quarantined += u64::from(harmed.noticed);
            self.note(Some(at), Kind::Quarantine, || About::text(format!("disk fault takes effect: {harmed:?}")));
            let durable = self.nodes[at].disk.durable();
            self.subjects.iter_mut().for_each(|subject| subject.on_loss(id, durable, harmed));
        }
        let node = &mut self.nodes[at];
        node.starts += 1;
        // Derive the node's randomness from the seed and its boot number, so that other events do not affect it.
        let mut hasher = DefaultHasher::new();
        (self.seed, at, node.starts).hash(&mut hasher);
        let is_new = self.is_new && node.starts == 1;
        let joins = !self.members.contains(id);
        let beginning =
            StartContext { is_new: is_new && !joins, joins, progress: node.disk.progress(), random: hasher.finish() };
        for record in node.disk.durable().begin(beginning) {
            node.disk.write(&record);
        }
        if beginning.is_new {
            let cluster = Cluster { initial: Some(self.members.clone()), ..Cluster::default() };
            let stored = Stored { cluster, generation: 1, ..Stored::default() };
            node.disk.write(&Record::Recovery(RecoveryRecord::Cluster(Box::new(stored))));
        }
        let begun = node.disk.sync();
        self.subjects.check(|subject| subject.on_save(id, &begun))?;
        let node = &mut self.nodes[at];
        let lab = self.is_lab;
        let paxos = PaxosOptions { max_instances: 100, ..PaxosOptions::default() };
        // The options that `synod serve` uses.
        let paxos = if lab { paxos } else { paxos.for_service() };
        // A third of the seeds disable fast ballots and archiving, so that `explain` can follow
        // their traces.
        let is_current = !lab && !self.seed.is_multiple_of(3);
        let paxos = PaxosOptions { fast: is_current, archive: is_current, ..paxos };
        let strong = self.replicated.map(|replicated| replicated.options);
        let registry = self.subjects[0].registry();
        let options = HostOptions { lab, paxos, strong, registry, started_ms: 0 };
        let mut host = Host::new(node.id, self.members.clone(), options, node.disk.durable().clone(), hasher.finish());
        // Without a log there is no cluster version. In production, a node begins to use the fixed quorum when the
        // cluster version is raised. Half of these runs imitate that: each node begins to use the fixed quorum at its
        // second start.
        if is_current && (self.seed % 3 == 2 || node.starts > 1) {
            host.use_fixed_quorum();
        }
        node.known_peers = self.members.iter().chain(host.addresses().unwrap_or_default().into_keys()).collect();
        let (generation, incarnation) = (host.generation(), host.identity().life.incarnation);
        let who = NodeIdentity { node: node.id, starts: node.starts, generation, incarnation };
        let again = node.starts > 1;
        self.tally.recoveries += u64::from(again);
        self.note(Some(at), Kind::Start, || {
            About::text(format!("boot {}{}", who.starts, if cut { ", a torn record was truncated" } else { "" }))
        });
        let host = self.nodes[at].host.insert(host);
        if again { self.subjects.check(|subject| subject.on_restart(who, host)) } else { Ok(()) }
    }

    /// Starts writing a due snapshot in the background. The write completes at once or after a delay, during which the
    /// node may change state or crash.
    pub(super) fn begin_snapshot(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let Some(due) = node.host.as_mut().and_then(Host::strong_mut).and_then(Replica::take_due) else { return };
        // Not drawn from the common stream, so that snapshots do not affect other random decisions.
        let mut hasher = DefaultHasher::new();
        (self.seed, at, self.steps).hash(&mut hasher);
        let takes = [0, 0, 1, 5, 50, 200][hasher.finish() as usize % 6];
        node.disk.write_state(due.state());
        self.queue.push(self.now + takes, Event::StateWritten { at, starts: node.starts, due: Box::new(due) });
    }

    /// A node crashes: it loses its volatile state and part of the unsynced records, and may suffer a disk fault.
    pub(super) fn crash(&mut self, at: usize, mut fault_rng: FaultRng) -> Verdict {
        let node = &mut self.nodes[at];
        if !node.stop() {
            return Ok(());
        }
        let id = node.id;
        self.tally.count(Fault::Crash);
        // If only the process is killed, all written records survive; if the machine fails, some are lost at random.
        let unsynced = node.disk.unsynced();
        let alone = fault_rng.is_one_of(3);
        let survive = if alone { unsynced } else { fault_rng.within(0..=unsynced as u64) as usize };
        let torn = survive < unsynced && self.fault_rates.strikes(Fault::Tear).is_some();
        if torn {
            self.tally.count(Fault::Tear);
        }
        self.nodes[at].disk.lose(survive, torn);
        at.hash(&mut self.hasher);
        self.note(Some(at), Kind::Crash, || {
            About::text(format!(
                "{survive} of {unsynced} unsynced records survive{}",
                if torn { ", one torn" } else { "" }
            ))
        });
        self.corrupt_disk(at);
        self.subjects.iter_mut().for_each(|subject| subject.on_crash(id));
        if alone {
            // The kernel closes the connections of a killed process.
            (0..self.nodes.len()).filter(|&other| other != at).for_each(|other| self.maybe_notify_exit(other, at));
        }
        self.queue.push(self.now + fault_rng.within(1..=150), Event::Recover { at });
        Ok(())
    }

    /// Corrupts, rolls back or wipes a disk if the other nodes can compensate: at least N − m + 1 of them are intact,
    /// and another node has a copy of every corrupt entry.
    fn corrupt_disk(&mut self, at: usize) {
        let id = self.ids[at];
        // Every fault draws from its stream, even if it is disabled.
        let rot = self.fault_rates.strikes(Fault::Rot);
        let stale = self.fault_rates.strikes(Fault::Stale);
        let wipe = self.fault_rates.strikes(Fault::Wipe);
        let hosts: Vec<&Host> = self.nodes.iter().filter_map(|node| node.host.as_ref()).collect();
        let parts: Vec<Part> = self.subjects.iter().flat_map(|subject| subject.parts()).copied().collect();
        if parts.is_empty() {
            return;
        }
        let expendable = self.subjects.iter().all(|subject| subject.may_lose_disk(id, &hosts));
        let others = || self.nodes.iter().enumerate().filter(|(other, _)| *other != at).map(|(_, node)| &node.disk);
        // This node must not have the last intact copy of entries that are corrupt elsewhere.
        let whole = others().filter(|disk| !disk.is_impaired() && !disk.lacks_entries()).count();
        let can_recover = self.subjects.iter().all(|subject| subject.may_lose_state(id));
        // With membership changes, the checker decides which nodes must be intact. It learns of a disk fault only at
        // the node's restart, so inject no fault while another is still pending. Nor inject one while another node has
        // recovered only its log: the checker sees only the logs, and would count that node as intact.
        let can_recover = can_recover && !(self.changes && others().any(|it| it.is_corrupt() || it.has_only_log()));
        let is_unsaid = self.fault_rates.rate(Fault::Unsaid) > 0;
        // With an even number of members, log recovery needs one more response. Compute that here instead of calling
        // the protocol, so that a mutant in the protocol cannot change which faults are injected.
        let count = self.members.len();
        let asks_more = parts.contains(&Part::Log) && count > 2 && count.is_multiple_of(2);
        let enough = self.changes || whole > count - self.members.majority() + usize::from(asks_more);
        // A run with incarnations disabled should show the resulting violation, so it allows any loss.
        let is_recoverable = is_unsaid || (can_recover && enough);
        let disk = &self.nodes[at].disk;
        if disk.is_impaired() && !disk.durable().recovery.is_founded {
            return;
        }
        let mut disk_fault = None;
        let mut fault = Fault::Rot;
        if let Some(mut fault_rng) = rot {
            disk_fault = disk.draw_corruption(&mut fault_rng, &parts).filter(|disk_fault| match disk_fault {
                DiskFault::Entries(from, through) => {
                    let hash = disk.durable().log.entries.hash_at(*through);
                    can_recover && hash.is_some_and(|hash| others().any(|other| other.holds(*from, *through, hash)))
                }
                _ => is_recoverable,
            });
        } else if let Some(mut fault_rng) = stale {
            fault = Fault::Stale;
            let copy = disk.draw_copy(&mut fault_rng);
            disk_fault = copy.map(|copy| {
                // Roll back only if every peer has recorded a later state of this node, and so can detect the rollback.
                // Otherwise the node could vote before any peer warns it.
                let is_shown = is_unsaid
                    || others().all(|other| {
                        other
                            .peer_record(id)
                            .is_some_and(|(boot, progress)| disk.reveals_rollback(copy, boot, progress))
                    });
                // Do not roll back to a single-member state. The node would listen for peers only briefly, and they
                // might all be down then.
                let is_shown = is_shown && (is_unsaid || !self.changes || !disk.was_alone(copy, &self.members));
                match fault_rng.within(0..=2) {
                    0 if is_shown => DiskFault::SetBack(copy),
                    0 | 1 => DiskFault::File(copy),
                    _ => DiskFault::Part(parts[fault_rng.within(0..=parts.len() as u64 - 1) as usize], copy),
                }
            });
            disk_fault = disk_fault.filter(|_| is_recoverable);
        } else if wipe.is_some() {
            fault = Fault::Wipe;
            disk_fault = is_recoverable.then_some(DiskFault::Wiped);
        }
        let disk_fault = disk_fault.filter(|disk_fault| expendable || matches!(disk_fault, DiskFault::Part(..)));
        if let Some(disk_fault) = disk_fault {
            self.tally.count(fault);
            self.note(Some(at), Kind::Quarantine, || About::text(format!("disk fault injected: {disk_fault:?}")));
            self.nodes[at].disk.corrupt(disk_fault);
        }
    }

    /// A suspended node continues: it catches up with some of the missed ticks and processes the waiting inputs.
    pub(super) fn resume(&mut self, at: usize) -> Verdict {
        let node = &mut self.nodes[at];
        if !std::mem::take(&mut node.paused) {
            return Ok(());
        }
        let missed = std::mem::take(&mut node.missed_ticks).min(MAX_LATE_TICKS);
        let inbox = std::mem::take(&mut node.inbox);
        let flushing = node.flushing;
        self.note(Some(at), Kind::Resume, || About::text(format!("resumes with {} queued inputs", inbox.len())));
        if flushing {
            self.flush(at)?;
        }
        for input in inbox {
            self.input(at, input)?;
        }
        (0..missed).try_for_each(|_| self.input(at, Input::Tick))
    }
}
