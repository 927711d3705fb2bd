//! Forced recovery: an administrator accepts the loss of unrecoverable state. A node never does this automatically.
//!
//! - [`Durable::give_up`] keeps the members, and only marks a node that has lost state. Where too few are intact to readmit it,
//!   it waits for *all* members, takes the best of what they and it still have, and changes the cluster's ID. So an empty node
//!   never outvotes one that has the data, and no member is left with another history.
//! - If a member is gone, the store makes the best survivor the only member of a new cluster.

use super::Recovery;
use super::state::{BootId, Corruption, DurableState, Part, Record};
use crate::durable::Durable;
use crate::{Out, Record as AnyRecord};

/// The prefix of the [`Record::Mark`] that requests a forced recovery. A later mark ends the request.
const REQUESTED: &str = "requested";

/// The losses of a forced recovery, and the records that request it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ForcedRecovery {
    /// The data that are lost or may be wrong afterwards, one sentence each.
    pub losses: Vec<String>,
    /// The records in order; empty if there is nothing to give up.
    pub records: Vec<AnyRecord>,
}

impl Durable {
    /// Plans a forced recovery, after which the node continues with the data that it and the other members still have.
    /// `at` is the local time.
    #[must_use]
    pub fn give_up(&self, at: &str, random: u64) -> ForcedRecovery {
        let losses = self.losses();
        if losses.is_empty() || self.recovery.is_forced() {
            return ForcedRecovery::default();
        }
        let is_lost = |part: &Part| !self.recovery.is_founded || *part == Part::Log && !self.log.votes();
        let incarnation = BootId::renewed(self.recovery.life.incarnation, random, false);
        let what = format!("{REQUESTED} in incarnation {}: {}", incarnation >> 32, losses.join("; "));
        let (parts, at) = (Part::ALL.into_iter().filter(is_lost).collect(), at.to_owned());
        let records = [Record::Forget { parts }, Record::Renew { incarnation }, Record::Mark { what, at }];
        ForcedRecovery { losses, records: records.map(AnyRecord::Recovery).into() }
    }

    /// This node's losses, one sentence each.
    #[must_use]
    pub fn losses(&self) -> Vec<String> {
        let mut losses: Vec<String> = self.recovery.forgotten.iter().map(|part| part.lost().to_owned()).collect();
        let (length, end) = (self.log.length(), self.log.end().0);
        if !self.log.gaps.is_empty() {
            losses.push(format!("log entries {} to {end}, unless another node has them", length + 1));
        }
        if !self.recovery.is_founded {
            losses.push("all of this node's previous state: its data directory is empty".to_owned());
        }
        if !self.log.proven && !self.recovery.forgotten.contains(&Part::Log) && self.recovery.is_founded {
            losses.push("the log's snapshot and the entries before it, unless another node has them".to_owned());
        }
        losses
    }

    /// The records that declare this node's remaining state complete. They are used when the node becomes the only
    /// member of a new cluster.
    #[must_use]
    pub fn declare_complete(&self, at: &str, random: u64) -> Vec<AnyRecord> {
        let before = self.recovery.life;
        let boot = BootId { incarnation: BootId::renewed(before.incarnation, random, true), ..before };
        let what = format!("a new cluster was made from this node in incarnation {}", boot.count());
        let marks =
            [Record::Renew { incarnation: boot.incarnation }, Record::Mark { what, at: at.to_owned() }, Record::Found];
        let recovered = self.recovery.forgotten.iter().map(|part| Record::Recover { part: *part });
        let mut records = self.registered.give_up(&self.recovery.forgotten, boot.count());
        records.extend(crate::tpc::Tpc::carry_over(&self.registered.tpc, before.incarnation, boot.incarnation));
        records.extend(marks.into_iter().chain(recovered).map(AnyRecord::Recovery));
        records
    }
}

impl DurableState {
    /// Whether a forced recovery was requested, and is not complete.
    #[must_use]
    pub fn is_forced(&self) -> bool {
        self.request().is_some()
    }

    fn request(&self) -> Option<&Corruption> {
        let last_mark = self.damages.iter().rfind(|mark| mark.table == Corruption::BY_HAND);
        last_mark.filter(|mark| mark.what.starts_with(REQUESTED))
    }
}

impl Recovery {
    /// Sets whether inquiries request incomplete state too.
    pub(crate) const fn set_forced(&mut self, is_forced: bool) {
        self.is_forced = is_forced;
    }

    /// Ends a forced recovery once all parts are recovered: the administrator's consent does not extend to a later
    /// loss.
    pub(crate) fn end_forced(&mut self, out: &mut Out) {
        if let Some(request) = self.durable.request().filter(|_| self.durable.forgotten.is_empty()) {
            let (what, at) = (format!("completed in incarnation {}", self.durable.life.count()), request.at.clone());
            self.save(Record::Mark { what, at }, out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::entries::{Command, Entries};
    use crate::log::state::Gap;
    use crate::types::{Ballot, NodeId};

    #[test]
    fn requesting_forced_recovery_lists_losses_and_keeps_node_from_voting() {
        let epoch = Ballot { round: 1, node: NodeId::new(1).unwrap() };
        let mut entries = Entries::default();
        (0..4).for_each(|_| entries.append(epoch, Command::Noop));
        let mut durable = Durable::default();
        (durable.log.promised, durable.log.accepted, durable.log.proven) = (Some(epoch), Some(epoch), true);
        durable.log.entries = entries;
        assert_eq!(durable.give_up("now", 1), ForcedRecovery::default(), "intact state is not given up");
        durable.log.gaps.push_back(Gap { through: 6, hash: 7, rest: Vec::new() });
        durable.recovery.forgotten.insert(Part::Single);
        let ForcedRecovery { losses, records } = durable.give_up("now", 1);
        assert!(losses.len() == 2 && losses[1].contains("entries 5 to 6"), "{losses:?}");
        let before = durable.recovery.life.incarnation;
        records.iter().for_each(|record| durable.apply(record));
        assert!(!durable.log.votes() && durable.recovery.is_forced() && durable.log.length() == 4);
        assert!(durable.recovery.life.incarnation > before, "its earlier votes no longer count");
        assert!(durable.recovery.damages[0].what.contains("entries 5 to 6"));
        assert_eq!(durable.give_up("now", 1), ForcedRecovery::default());
    }
}
