//! Records the driver's actions in the node's trace ring. Each record is one event of the node's logical clocks.

use std::sync::Arc;

use synod_lab::trace::ring::Ring;
use synod_lab::trace::{Era, Gap, Kind, MessageId};
use synod_protocol::ask::ClientResult;
use synod_protocol::bully::State;
use synod_protocol::clock::{Clocks, Stamp};
use synod_protocol::description::Description;
use synod_protocol::host::Host;
use synod_protocol::quorum::Members;
use synod_protocol::types::{Ballot, NodeId};
use synod_protocol::{Event, Message, Record};

/// Records the events of the protocols.
#[derive(Debug)]
pub(super) struct Tracer {
    ring: Arc<Ring>,
    /// The last observed election state, epoch and winner.
    role: Option<(State, Option<Ballot>, Option<NodeId>)>,
    era: Era,
    acceptors: Members,
}

impl Tracer {
    pub(super) fn new(ring: Arc<Ring>, host: &Host) -> Self {
        Self { ring, role: None, era: Era::of(host), acceptors: host.acceptors().members.clone() }
    }

    /// If the lab has been restarted or reset since the last call, writes that event to the node's trace files.
    pub(super) fn observe_era(&mut self, host: &Host) {
        if std::mem::replace(&mut self.era, Era::of(host)) != self.era {
            self.ring.enter(self.era);
        }
    }

    /// Writes the held-back events to the node's trace files, now that the store has saved their records. `is_saved` is
    /// `false` if the store has failed.
    pub(super) fn on_write(&self, is_saved: bool) {
        if is_saved { self.ring.on_saved() } else { self.ring.add_gap(Gap::DiskFull) }
    }

    /// Records an event that involves no other node.
    pub(super) fn record(&self, clocks: &mut Clocks, kind: Kind, about: impl FnOnce() -> Description) {
        if self.ring.is_on() {
            self.ring.record(kind, &clocks.tick(), about);
        }
    }

    /// Records a save that must be synced.
    pub(super) fn record_save(&self, clocks: &mut Clocks, record: &Record) {
        self.record(clocks, Kind::Save, || record.about());
    }

    /// Records a protocol event. Completed client calls are too frequent to record, except for proposals.
    pub(super) fn record_event(&self, clocks: &mut Clocks, event: &Event) {
        if !matches!(event, Event::Done { done, .. } if !matches!(done, ClientResult::Chosen(_))) {
            self.record(clocks, Kind::Tell, || event.about());
        }
    }

    /// Records the receipt of a message. The clocks already include it.
    pub(super) fn record_receive(&self, clocks: &Clocks, from: NodeId, clock: Option<&Stamp>, message: &Message) {
        if let Message::Registered(message) = message
            && let Some(name) = message.register().filter(|_| self.ring.is_on())
        {
            self.ring.topics().use_register(name);
        }
        let id = clock.map(|clock| MessageId::of(from, clock));
        self.ring.message(Kind::Receive, clocks.now(), id, from, message);
    }

    /// Records the sending of a message.
    pub(super) fn record_send(&self, me: NodeId, stamp: &Stamp, to: NodeId, message: &Message) {
        self.ring.message(Kind::Send, stamp, Some(MessageId::of(me, stamp)), to, message);
    }

    /// Records a response dropped by a link fault.
    pub(super) fn record_loss(&self, me: NodeId, stamp: &Stamp, to: NodeId, message: &Message) {
        self.ring.message(Kind::Lose, stamp, Some(MessageId::of(me, stamp)), to, message);
    }

    /// Records a `restart`. With `all`, also clears the scenario replays.
    pub(super) fn record_restart(&self, clocks: &mut Clocks, all: bool) {
        self.record(clocks, Kind::Restart, || Description::text("restart requested"));
        if all {
            self.ring.topics().clear_replays();
        }
    }

    /// Whether a running lab scenario needs the node's state recorded after every input.
    pub(super) fn is_watched(&self) -> bool {
        self.ring.topics().is_watched()
    }

    /// Records a lab node's state if its election role has changed, or if it is watched.
    pub(super) fn observe(&mut self, host: &Host) {
        self.observe_era(host);
        if self.acceptors != host.acceptors().members {
            self.acceptors = host.acceptors().members.clone();
            self.ring.add_gap(Gap::Reconfigured);
        }
        let Some(strong) = host.strong().filter(|_| host.is_lab() && self.ring.is_on()) else { return };
        let status = strong.bully().status();
        let role = (status.state, status.epoch, strong.bully().elected());
        if self.role.replace(role) != Some(role) || self.is_watched() {
            self.ring.record_state(self.ring.topics().state_of(host));
        }
    }
}

/// Whether a message may change the node's election role.
pub(super) const fn concerns_leader(message: &Message) -> bool {
    match message {
        Message::Bully(_) => true,
        Message::Log(message) => message.is_of_campaign(),
        _ => false,
    }
}
