//! Reports the starts, turns and messages of whole nodes to [`Replicas`](crate::check::log::replicas::Replicas).

use std::mem;

use synod_protocol::types::NodeId;
use synod_protocol::{Message, Record};

use super::replicated;
use crate::check::log::calls::ChangeKind;
use crate::check::{NodeIdentity, Verdict};
use crate::cluster::world::{World, node_id};
use crate::disk::DiskFaultEffects;

impl World {
    fn identity(&self, at: usize) -> NodeIdentity {
        let (generation, incarnation) = (self.oracle.generation, self.oracle.nodes[at].view.incarnation);
        NodeIdentity { node: node_id(at), starts: self.machines[at].boot, generation, incarnation }
    }

    pub(super) fn check_start(&mut self, at: usize, is_faulty: bool) -> Verdict {
        let (who, machine, node) = (self.identity(at), &self.machines[at], &self.oracle.nodes[at]);
        let interrupted = mem::take(&mut machine.disk.lock().interrupted);
        let (Some(host), Some(replicas)) = (machine.host(), &mut self.oracle.replicas) else { return Ok(()) };
        let log = replicated(host).log().durable();
        if node.loads == 1 {
            replicas.inherit(who, log);
            return Ok(());
        }
        interrupted.iter().try_for_each(|record| replicas.saved_tentatively(who.node, who.generation, record))?;
        if is_faulty {
            let effects =
                DiskFaultEffects { forgot: node.is_rolled_back || !log.proven, noticed: !node.is_rolled_back };
            replicas.on_loss(who.node, who.generation, log, effects);
        }
        replicas.on_restart(who, log)?;
        self.oracle.replicas.take_if(|replicas| !self.oracle.is_created && replicas.has_lost_majority());
        Ok(())
    }

    pub(super) fn check_turn(&mut self, at: usize, records: &[Record]) -> Verdict {
        let who = self.identity(at);
        let (Some(host), Some(replicas)) = (self.machines[at].host(), &mut self.oracle.replicas) else { return Ok(()) };
        replicas.on_step(who, replicated(host))?;
        records.iter().try_for_each(|record| replicas.on_save(who.node, who.generation, record))?;
        replicas.on_idle(who, replicated(host)).map(drop)
    }

    pub(super) fn check_report(&mut self, from: usize, message: &Message) -> Verdict {
        let who = self.identity(from);
        self.oracle.replicas.as_mut().map_or(Ok(()), |replicas| replicas.on_report(who, message))
    }

    /// Checks that the entry at `slot` makes the membership change that a response acknowledged.
    pub(crate) fn check_change(&mut self, (node, kind): (NodeId, ChangeKind), slot: u64, is_aware: bool) -> Verdict {
        if let Some(replicas) = self.oracle.replicas.as_mut().filter(|_| is_aware) {
            replicas.check_joiner_has_entry(node, self.oracle.generation, slot)?;
        }
        // The oracle may not have seen the commit, if the power failed in the same driver iteration.
        let ledger = self.oracle.ledger.as_ref().filter(|ledger| slot <= ledger.committed());
        ledger.map_or(Ok(()), |ledger| ledger.check_change(node, kind, slot))
    }
}
