//! Forced recovery: an administrator accepts the loss of unrecoverable state. A node never does this automatically.

use super::state::{BootId, Part, Record};
use crate::Record as AnyRecord;
use crate::durable::Durable;
use crate::log::state::Record as LogRecord;
use crate::types::{Ballot, NodeId};

/// What would be given up, and the records for it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ForcedRecovery {
    /// What is lost or may be wrong afterwards, one sentence each.
    pub losses: Vec<String>,
    /// The records in order; empty if there is nothing to give up.
    pub records: Vec<AnyRecord>,
}

impl Durable {
    /// What is necessary so that the node continues with its remaining data as if they were complete. `at` is the local
    /// time.
    #[must_use]
    pub fn give_up(&self, at: &str, random: u64) -> ForcedRecovery {
        // Every other member has the whole board, and a server that continued without it would reuse its ids.
        let is_alone = self.recovery.heard.is_empty();
        let given_up = |part: &&Part| is_alone || **part != Part::Board;
        let parts = self.recovery.forgotten.iter().filter(given_up);
        let mut losses: Vec<String> = parts.map(|part| part.lost().to_owned()).collect();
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
        if losses.is_empty() {
            return ForcedRecovery::default();
        }
        let incarnation = BootId::renewed(self.recovery.life.incarnation, random, true);
        let mut records = vec![
            AnyRecord::Recovery(Record::Renew { incarnation }),
            AnyRecord::Recovery(Record::Mark { what: losses.join("; "), at: at.to_owned() }),
        ];
        if !self.log.gaps.is_empty() {
            let accepted = self.log.accepted.unwrap_or(Ballot { round: 0, node: NodeId::GUEST });
            let (snapshot, entries) = (None, Vec::new());
            records.push(AnyRecord::Log(LogRecord::Restore { accepted, snapshot, after: length, entries }));
        }
        if !self.recovery.is_founded {
            records.push(AnyRecord::Recovery(Record::Found));
        }
        let losses_so_far = BootId { incarnation, ..BootId::default() }.count();
        records.extend(self.registered.give_up(&self.recovery.forgotten, losses_so_far));
        let parts = self.recovery.forgotten.iter().filter(given_up);
        records.extend(parts.map(|part| AnyRecord::Recovery(Record::Recover { part: *part })));
        records.push(AnyRecord::Log(LogRecord::Prove));
        ForcedRecovery { losses, records }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::entries::{Command, Entries};
    use crate::log::state::Gap;
    use crate::recovery::StartContext;

    #[test]
    fn a_gap_is_given_up_although_the_accepted_epoch_is_lost() {
        let mut durable = Durable::default();
        durable.log.gaps.push_back(Gap { through: 2, hash: 7, rest: Vec::new() });
        durable.give_up("now", 1).records.iter().for_each(|record| durable.apply(record));
        assert!(durable.log.votes());
    }

    #[test]
    fn what_is_given_up_is_said_and_marked_and_nothing_stands_in_the_way_afterwards() {
        let epoch = Ballot { round: 1, node: NodeId::new(1).unwrap() };
        let mut entries = Entries::default();
        (0..4).for_each(|_| entries.append(epoch, Command::Noop));
        let mut durable = Durable::default();
        (durable.log.promised, durable.log.accepted, durable.log.proven) = (Some(epoch), Some(epoch), true);
        durable.log.entries = entries;
        assert_eq!(durable.give_up("now", 1), ForcedRecovery::default(), "nothing is given up that is whole");
        durable.log.gaps.push_back(Gap { through: 6, hash: 7, rest: Vec::new() });
        durable.recovery.forgotten.insert(Part::Single);
        let ForcedRecovery { losses, records } = durable.give_up("now", 1);
        assert!(losses.len() == 2 && losses[1].contains("entries 5 to 6"), "{losses:?}");
        let before = durable.recovery.life.incarnation;
        records.iter().for_each(|record| durable.apply(record));
        assert!(durable.log.votes() && durable.recovery.forgotten.is_empty() && durable.log.length() == 4);
        assert!(durable.recovery.life.incarnation > before, "what it said before no longer counts");
        assert!(durable.recovery.damages[0].what.contains("entries 5 to 6"));
        assert_eq!(durable.begin(StartContext::default()).len(), 1, "it starts as a whole node");
    }
}
