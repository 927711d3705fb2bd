//! Duplicates recent messages when a node changes its state.
//!
//! A duplicate is harmless as long as neither its sender nor its receiver has changed state since the original. So most
//! duplicates injected at random times would test nothing.

use std::collections::BTreeMap;

use synod_protocol::delivery::Arrival;
use synod_protocol::host::Sender;
use synod_protocol::{Message, bully};

use super::coverage::Sometimes;
use super::swarm::SECOND;
use super::world::{Event, World, index};

/// For how long a message counts as recent.
const RECENT: u64 = 3 * SECOND / 2;

/// The latest message and its time of arrival, by sender, receiver and method.
#[derive(Default)]
pub(super) struct Echoes(BTreeMap<(usize, usize, &'static str), (u64, Sender, Message)>);

impl World {
    pub(super) fn record_for_echo(&mut self, at: usize, sender: &Sender, message: &Message) {
        let is_repeatable = match message {
            Message::Bully(message) => !matches!(message, bully::Message::Heartbeat { .. }),
            Message::Strong(message) => !message.is_sent_once(),
            // Skip Paxos messages: their responses need a connection, so only the simulated network can duplicate them.
            Message::Paxos(_) => false,
            _ => true,
        };
        let Some(method) = message.method().filter(|_| is_repeatable && self.faults.echoes > 0) else { return };
        let key = (index(sender.from), at, method);
        if self.echoes.0.get(&key).is_none_or(|(.., known)| known != message) {
            self.echoes.0.insert(key, (self.now, sender.clone(), message.clone()));
        }
    }

    /// Schedules duplicates of a node's recent messages. Incoming messages are repeated soon. Outgoing ones are
    /// repeated later, so that they usually arrive after the node's newer responses.
    pub(super) fn schedule_echoes(&mut self, at: usize) {
        let (round, mut echoes) = (self.setup.round(), Vec::new());
        for (&(from, to, _), (time, sender, message)) in &self.echoes.0 {
            if (from == at || to == at) && self.now < time + RECENT && self.dice.per_thousand(self.faults.echoes) {
                let delay = if to == at { self.dice.scaled(1, round) } else { self.dice.between(0, 6 * round) };
                let arrival = Box::new(Arrival { sender: sender.clone(), message: message.clone(), clock: None });
                echoes.push((delay, Event::Echo { at: to, arrival }));
            }
        }
        echoes.into_iter().for_each(|(delay, echo)| self.after(delay, echo));
    }

    pub(super) fn deliver_echo(&mut self, at: usize, arrival: Arrival) {
        if let Some(process) = self.machines[at].enter(self.now) {
            process.node.deliver(arrival);
            self.reach(Sometimes::Echo);
            self.wake_for_input(at);
        }
    }
}
