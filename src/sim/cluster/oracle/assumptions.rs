//! Ends a run early when a fault occurs that no node can detect. The guide's chapter `guarantees` lists these faults
//! under "Assumptions and limits". The simulator does not avoid them, and ends a run only when a node has really failed
//! to detect one.

use synod_protocol::Message;
use synod_protocol::host::{Host, Sender};
use synod_protocol::recovery::message::Message as Recovery;
use synod_protocol::recovery::state::{BootId, Part};

use super::{is_sole_acceptor, replicated, rule};
use crate::check::ensure;
use crate::cluster::coverage::Sometimes;
use crate::cluster::swarm::MS;
use crate::cluster::world::{Step, Stop, World, index, node_id};

/// How long a sole member listens for former peers, minus a margin for delayed ticks.
const SOLE_MEMBER_LISTENS: u64 = 240 * MS;

impl World {
    /// Ends the run if a rolled-back node contacts a peer that never saw its later state, and so cannot detect the
    /// rollback. If that peer has no state itself, the decision is deferred until the peer has recovered.
    pub(super) fn stop_at_undetectable_rollback(&mut self, at: usize, sender: &Sender, message: &Message) -> Step {
        let (Some(host), Some(identity)) = (self.machines[at].host(), &sender.identity) else { return Ok(()) };
        if let Message::Recovery(Recovery::Remember { life, progress }) = message {
            // Ignore a delayed warning that names the current boot: the node has progressed since, so it was not rolled
            // back.
            let own = host.identity().life;
            self.oracle.nodes[at].was_warned |= own != *life && is_behind(own, *life, *progress);
        }
        let is_stale = self.oracle.nodes[index(sender.from)].stale_boots.contains(&identity.life);
        let (life, seen) =
            (identity.life, host.recovery().durable().heard.get(&sender.from).copied().unwrap_or_default());
        // Probes and refusals are harmless: the receiver neither acts on them nor records their sender.
        let is_admission = matches!(
            message,
            Message::Recovery(Recovery::Probe { .. } | Recovery::Present { .. } | Recovery::Refused { .. })
        );
        // While a sender has not passed its own directory check, the receiver counts none of its votes, so that sender
        // cannot mislead it.
        if !is_stale || is_admission || identity.directory_check.is_some() || is_behind(life, seen.life, seen.progress)
        {
            return Ok(());
        }
        self.oracle.nodes[at].misled_by.insert(index(sender.from));
        let is_harmless = has_lost_all(host) && !matches!(message, Message::Paxos(_) | Message::Strong(_));
        if is_harmless { Ok(()) } else { Err(Stop::Undetectable(Sometimes::UnwitnessedRollback)) }
    }

    /// Ends the run if a node has recovered its state from a rolled-back peer without detecting the rollback.
    pub(super) fn stop_if_recovered_from_stale_peer(&mut self, at: usize) -> Step {
        let (Some(host), nodes) = (self.machines[at].host(), &mut self.oracle.nodes) else { return Ok(()) };
        let mut peers = std::mem::take(&mut nodes[at].misled_by);
        if !peers.is_empty() && !has_lost_all(host) {
            return Err(Stop::Undetectable(Sometimes::UnwitnessedRollback));
        }
        let heard = &host.recovery().durable().heard;
        peers.retain(|peer| heard.get(&node_id(*peer)).is_some_and(|it| nodes[*peer].stale_boots.contains(&it.life)));
        nodes[at].misled_by = peers;
        Ok(())
    }

    /// Ends the run if a node that lost its state votes again because no peer that recorded the state has contacted
    /// it. This also applies to a turn that a power failure interrupted, because its records may have reached the disk.
    pub(crate) fn stop_at_undetectable_state_loss(&self, at: usize) -> Step {
        let (Some(host), node) = (self.machines[at].host(), &self.oracle.nodes[at]) else { return Ok(()) };
        let log = replicated(host).log();
        let is_alone = log.members().iter().eq([host.id()]);
        let (waited, must_listen) = (self.now - node.started, node.started_alone && is_alone && log.votes());
        ensure(!must_listen || waited >= SOLE_MEMBER_LISTENS, rule::LISTENS, || {
            format!("node {} votes {} ms after its start", host.id(), waited / MS)
        })?;
        let accepts_alone = is_sole_acceptor(host)
            && !has_lost_all(host)
            && (!node.started_as_sole_acceptor || waited >= SOLE_MEMBER_LISTENS);
        if node.is_rolled_back && !node.was_warned && (is_alone && log.votes() || accepts_alone) {
            return Err(Stop::Undetectable(Sometimes::UnwitnessedRollback));
        }
        Ok(())
    }
}

/// Whether a node was rolled back: its boot `own` lacks state that a peer saw in boot `seen` at `progress`.
const fn is_behind(own: BootId, seen: BootId, progress: u64) -> bool {
    !own.accounts_for(seen)
        || !BootId::has_lost_all_between(seen.incarnation, own.incarnation)
            && progress > own.progress.saturating_sub(own.start.saturating_sub(seen.start + 1))
            && own.start != seen.start
}

fn has_lost_all(host: &Host) -> bool {
    Part::ALL.into_iter().all(|part| host.recovery().is_lost(part))
}
