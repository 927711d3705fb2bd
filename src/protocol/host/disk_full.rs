//! Low disk space, and saves that fail on a full disk: see [`crate::strong::disk_full`].

use rand::RngExt;

use super::Host;
use crate::ask::ClientResult;
use crate::durable::Durable;
use crate::paxos::Outcome;
use crate::recovery::state::{Part, Record as RecoveryRecord};
use crate::{Event, Out, Record, strong};

/// The disk's status. It is kept in the host, because a lab restart recreates the protocols and would otherwise lose
/// it.
#[derive(Debug, Clone, Default)]
pub(super) struct Disk {
    is_low: bool,
}

impl Host {
    /// Sets whether the disk is low on space: see [`crate::strong::disk_full`].
    pub fn set_disk_low(&mut self, disk_low: bool) {
        self.disk.is_low = disk_low;
        self.update_disk();
    }

    /// Passes the disk's status to the protocols.
    pub(super) fn update_disk(&mut self) {
        self.paxos.set_disk_low(self.disk.is_low);
        self.strong.iter_mut().for_each(|strong| strong.set_disk_low(self.disk.is_low));
    }

    /// Handles a save that failed on a full disk. The node reloads its persistent state, as after a crash, and marks
    /// the disk as low; waiting clients get the known results. Nothing in `out` needs a save. Returns the highest log
    /// index whose entry may be on this disk or on another node.
    pub fn on_disk_full(&mut self, mut durable: Durable, out: &mut Out) -> u64 {
        // The commit index is saved only periodically, so this copies the current one into the reloaded state. Local
        // reads then return older data only if the failed save replaced entries or installed a snapshot.
        if let Some(log) = self.log() {
            durable.log.committed = log.committed_in(&durable.log);
        }
        resume_log_recovery(&mut durable);
        self.paxos.on_disk_full(out);
        let kept = durable.log.length();
        let reached = self.strong.as_mut().map_or(0, |strong| strong.on_disk_full(kept, out));
        self.registered.on_disk_full(&durable.registered, out);
        let reloaded = Self::new(self.id, self.contacts.listed().clone(), self.options, durable, self.rng.random());
        let directory = std::mem::take(&mut self.directory);
        *self = Self { readmission: self.readmission.after_reload(), ..reloaded };
        self.resume_directory_check(&directory);
        self.update_recovering();
        self.set_disk_low(true);
        self.addresses().into_iter().for_each(|addresses| out.notify(Event::Correspondents { addresses }));
        reached
    }
}

impl ClientResult {
    /// Returns the result to report instead of `self`, after the save that `self` depends on has failed on a full disk.
    /// Log entries up to the slot `reached` may be on some node's disk. `host` is the node after
    /// [`Host::on_disk_full`].
    #[must_use]
    pub fn withheld(self, host: &Host, reached: u64) -> Self {
        let alone =
            [host.members(), host.current_members(), &host.acceptors().nodes()].iter().all(|nodes| nodes.len() == 1);
        let node = host.id();
        match self {
            Self::Chosen(Outcome::Chosen { ballot, attempts, .. }) => {
                let unknown = Outcome::Unknown { ballot, silent: Vec::new(), attempts };
                Self::Chosen(if alone { Outcome::NoRoom } else { unknown })
            }
            Self::Chosen(Outcome::Retired) => Self::Chosen(Outcome::NoRoom),
            Self::Chosen(outcome) => Self::Chosen(outcome),
            Self::Applied { result, entry } => {
                Self::Applied { result: strong::disk_full::withheld(node, result, entry, reached), entry }
            }
            Self::Readable(result) => Self::Readable(result.and(Err(strong::Failure::NoRoom { node }))),
            Self::Registered(done) => Self::Registered(done.withheld(alone)),
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Restarts the log's recovery after a failed save. The recovery's target length was only in memory, and is now lost.
/// The node keeps its incarnation: it has not voted in this one, and could not save a new one anyway.
fn resume_log_recovery(durable: &mut Durable) {
    mutant!(FullDiskEndsRepair => return);
    if durable.has_lost_log() {
        durable.apply(&Record::Recovery(RecoveryRecord::Forget { parts: [Part::Log].into() }));
    }
}
