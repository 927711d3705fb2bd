//! Records the driver's actions in the node's trace ring. Each record is one event of the node's logical clocks.

use std::sync::Arc;

use synod_lab::topics::{Change, NodeState};
use synod_lab::trace::Kind;
use synod_lab::trace::MessageId;
use synod_lab::trace::ring::Ring;
use synod_protocol::ask::Done;
use synod_protocol::bully::State;
use synod_protocol::clock::{Clocks, Stamp};
use synod_protocol::description::Description;
use synod_protocol::host::Host;
use synod_protocol::strong::Strong;
use synod_protocol::types::{Ballot, NodeId};
use synod_protocol::{Event, Message, Record};

/// Records the events of the protocols.
#[derive(Debug)]
pub(super) struct Tracer {
    ring: Arc<Ring>,
    /// The last observed election state and epoch.
    view: Option<(State, Option<Ballot>)>,
    elected: Option<NodeId>,
}

impl Tracer {
    pub(super) const fn new(ring: Arc<Ring>) -> Self {
        Self { ring, view: None, elected: None }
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
        if !matches!(event, Event::Done { done, .. } if !matches!(done, Done::Chosen(_))) {
            self.record(clocks, Kind::Tell, || event.about());
        }
    }

    /// Records the receipt of a message. The clocks already include it.
    pub(super) fn record_receive(&self, clocks: &Clocks, from: NodeId, clock: Option<&Stamp>, message: &Message) {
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

    /// Records a change of the node's election role, and in a lab the resulting state.
    pub(super) fn observe(&mut self, clocks: &mut Clocks, host: &Host) {
        let Some(strong) = host.strong().filter(|_| self.ring.is_on()) else { return };
        let before = (self.view, self.elected);
        self.observe_election(clocks, strong);
        self.elected = strong.bully().elected();
        if self.is_watched() || host.is_lab() && before != (self.view, self.elected) {
            self.ring.topics().record(Change { seq: self.ring.next(), state: NodeState::of(host) });
        }
    }

    fn observe_election(&mut self, clocks: &mut Clocks, strong: &Strong) {
        let status = strong.bully().status();
        let view = (status.state, status.epoch);
        let Some(before) = self.view.replace(view).filter(|before| *before != view) else { return };
        let hears = || {
            let nodes: Vec<String> = status.hears.iter().map(ToString::to_string).collect();
            format!("reaches {}", if nodes.is_empty() { "no peer".to_owned() } else { nodes.join(", ") })
        };
        let mut record = |name: &'static str, ballot: Option<Ballot>| {
            self.ring
                .record(Kind::Tell, &clocks.tick(), || Description { ballot, ..Description::named(name, hears()) });
        };
        if before.0 == State::Coordinating && view.0 != State::Coordinating {
            record("StepsDown", before.1);
        } else if before.0 == State::Following && matches!(view.0, State::Looking | State::Electing | State::Yielding) {
            record("Looks", before.1);
        }
        match view.0 {
            State::Electing => record("Stands", None),
            State::Coordinating => record("Coordinates", view.1),
            State::Following => record("Follows", view.1),
            State::Looking | State::Yielding | State::Won => {}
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
