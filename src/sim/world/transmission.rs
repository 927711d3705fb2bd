//! Sends messages and determines when they arrive.

use std::sync::Arc;

use rand::RngExt;
use synod_protocol::Message;
use synod_protocol::types::NodeId;

use super::{Event, Input, SenderIdentity, World, index};
use crate::check::Verdict;
use crate::faults::Fault;
use crate::trace::Kind;

impl World {
    /// An input reaches a node that is down.
    pub(super) fn discard_input(&mut self, at: usize, input: &Input) {
        match input {
            Input::Message { from, id, message, .. } => {
                self.tally.unreachable += 1;
                let peer = self.ids[*from].number();
                self.note_message(Some(at), Kind::Lose, *id, peer, message);
                // A node that is blocked by a full disk keeps its connections open, so the sender gets no exit
                // notification.
                if *from != at && self.nodes[at].blocked.is_none() {
                    self.maybe_notify_exit(*from, at);
                }
            }
            Input::Call(call) => self.subjects.iter_mut().for_each(|subject| subject.call_undeliverable(call)),
            Input::Disconnected(_) | Input::Snapshot(_) | Input::Tick | Input::Restart => {}
        }
    }

    /// The present identity of a node.
    pub(super) fn origin(&self, at: usize) -> SenderIdentity {
        let identity = self.nodes[at].host.as_ref().map(|host| host.identity().clone()).unwrap_or_default();
        SenderIdentity { who: self.node_identity(at), identity }
    }

    /// A node has the opportunity to notice that another's process has ended, because a connection was closed or
    /// refused.
    pub(super) fn maybe_notify_exit(&mut self, at: usize, peer: usize) {
        let Some(notices) = self.notices else { return };
        if self.network_rng.random_range(0..1000) < notices && !self.network.is_cut(peer, at) {
            self.queue.push(self.now, Event::Disconnect { at, peer });
        }
    }

    pub(super) fn send(&mut self, from: usize, origin: SenderIdentity, to: NodeId, message: Message) -> Verdict {
        let SenderIdentity { who, mut identity } = origin;
        Arc::make_mut(&mut identity).progress = self.nodes[from].disk.progress();
        let disk = self.nodes[from].disk.durable();
        self.subjects.check(|subject| subject.on_send(who, &message, disk))?;
        let to = index(to);
        if to >= self.nodes.len() {
            return Ok(());
        }
        self.messages += 1;
        let (id, generation) = (self.messages, who.generation);
        let peer = self.ids[to].number();
        self.manual.iter_mut().for_each(|manual| manual.detect_repeat((from, to), id, &message));
        self.note_message(Some(from), Kind::Send, id, peer, &message);
        if from == to {
            self.schedule(self.now, Event::Deliver { from, to, generation, identity, message, id });
            return Ok(());
        }
        let is_healed = self.is_healed[from] && self.is_healed[to];
        let mut copies = 1;
        if !is_healed {
            if self.network.is_cut(from, to) {
                self.tally.unreachable += 1;
                self.note_message(None, Kind::Lose, id, peer, &message);
                return Ok(());
            }
            let loss = self.network.link(from, to).loss;
            if self.fault_rates.strikes_at(Fault::Loss, loss).is_some() {
                self.tally.count(Fault::Loss);
                self.note_message(None, Kind::Lose, id, peer, &message);
                return Ok(());
            }
            let once = matches!(&message, Message::Strong(call) if call.is_sent_once());
            if !once && self.fault_rates.strikes(Fault::Duplication).is_some() {
                self.tally.count(Fault::Duplication);
                self.note_message(None, Kind::Double, id, peer, &message);
                copies = 2;
            }
        }
        for _ in 1..copies {
            let time = self.arrival_time(from, to, is_healed);
            let (identity, message) = (identity.clone(), message.clone());
            self.schedule(time, Event::Deliver { from, to, generation, identity, message, id });
        }
        let time = self.arrival_time(from, to, is_healed);
        self.schedule(time, Event::Deliver { from, to, generation, identity, message, id });
        Ok(())
    }

    /// The arrival time of a message sent now: after earlier ones on its link, unless it is delayed or reordered.
    fn arrival_time(&mut self, from: usize, to: usize, is_healed: bool) -> u64 {
        let time = self.now + self.network_rng.random_range(0..=1);
        if is_healed {
            return time;
        }
        let mut late = 0;
        if let Some(mut fault_rng) = self.fault_rates.strikes(Fault::Delay) {
            self.tally.count(Fault::Delay);
            if fault_rng.is_one_of(40) {
                // Sometimes use a much longer delay, so that the message may arrive when no node waits for it any more.
                return time + fault_rng.within(1..=600);
            }
            late = fault_rng.within(1..=self.delay);
        }
        let (time, last) = (time + late, self.network.link(from, to).last_due);
        if time < last {
            if self.fault_rates.strikes(Fault::Reorder).is_some() {
                self.tally.count(Fault::Reorder);
                return time;
            }
            return last;
        }
        self.network.link(from, to).last_due = time;
        time
    }
}
