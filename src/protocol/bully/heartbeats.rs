//! Heartbeats: which nodes this node hears, and which coordinator.

use super::{Announcement, Bully, Heartbeat, Message, Phase};
use crate::protocol::Out;
use crate::protocol::service::command::VERSION;
use crate::protocol::types::NodeId;

impl Bully {
    pub(super) fn on_heartbeat(&mut self, from: NodeId, beat: &Heartbeat, out: &mut Out) {
        let (me, now) = (self.id, self.now);
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.beat(me, from, beat, now);
        }
        if beat.asks || self.is_asked(from, beat.rank) {
            out.send(from, Message::Heartbeat(self.heartbeat(false)));
        }
        // The sender takes us for a coordinator, but we have restarted since. The others elect a new one now, and we do
        // not stand: otherwise a node that crashes repeatedly would be elected repeatedly.
        if let Some(epoch) = beat.coordinator
            && epoch.node == me
            && let Phase::Looking { not_before, .. } = &mut self.phase
            && *not_before <= now
            && !mutant!(RestartGoesUnsaid)
        {
            *not_before = now + self.options.coordinator_ticks;
            self.tell_all(&Message::Resign(Announcement { epoch }), out);
        }
    }

    pub(super) fn heartbeat(&self, asks: bool) -> Heartbeat {
        let (now, silence) = (self.now, self.options.silence_ticks);
        let coordinator = self.coordinator().map(|(_, epoch)| epoch);
        Heartbeat {
            rank: self.rank,
            coordinator,
            hears_coordinator: coordinator.is_some_and(|epoch| epoch.node == self.id || self.hears(epoch)),
            eligible: self.is_eligible(),
            hears: self.peers.iter().filter(|(_, peer)| peer.is_heard(now, silence)).map(|(&id, _)| id).collect(),
            asks,
            version: VERSION,
            time: self.time,
        }
    }

    /// A member that does not know commands of this version, or has not said so since it started.
    pub(crate) fn older_than(&self, version: u8) -> Option<NodeId> {
        let knows = |node: &NodeId| match self.peers.get(node) {
            Some(peer) => peer.version,
            None => VERSION,
        };
        self.members.iter().find(|node| knows(node) < version)
    }

    /// The newest version of commands that a peer knows; `None` before its first heartbeat.
    pub(crate) fn version_of(&self, node: NodeId) -> Option<u8> {
        self.peers.get(&node).filter(|peer| peer.rank.is_some()).map(|peer| peer.version)
    }

    /// Whether a member has said that it knows fewer commands than this node.
    pub(crate) fn has_heard_older(&self) -> bool {
        self.peers.values().any(|peer| peer.rank.is_some() && peer.version < VERSION)
    }

    pub(super) fn beat(&mut self, asks: bool, out: &mut Out) {
        if !self.members.contains(self.id) && self.leaving != Some(self.id) {
            // A node that is no member answers those that take it for one; no other node expects to hear from it.
            self.next_beat = self.now + self.options.heartbeat_ticks;
            return;
        }
        let beat = self.heartbeat(asks);
        self.tell_all(&Message::Heartbeat(beat.clone()), out);
        self.last_beat = Some((self.now, beat));
        self.next_beat = self.now + self.options.heartbeat_ticks;
    }

    /// Sends a heartbeat to all if something has changed since the last one, at most once per tick.
    pub(super) fn beat_if_changed(&mut self, out: &mut Out) {
        let Some((at, said)) = &self.last_beat else { return };
        let beat = Heartbeat { rank: said.rank, asks: said.asks, time: said.time, ..self.heartbeat(false) };
        if beat == *said {
            return;
        }
        if *at < self.now {
            self.beat(false, out);
        } else {
            self.next_beat = self.now + 1;
        }
    }

    /// Asks all for a heartbeat, at most once per `answer_ticks`.
    pub(super) fn ask(&mut self, out: &mut Out) {
        if self.asked.is_some_and(|asked| self.now - asked < self.options.answer_ticks) {
            return;
        }
        self.asked = Some(self.now);
        self.peers.values_mut().for_each(|peer| peer.fresh = false);
        self.beat(true, out);
    }
}
