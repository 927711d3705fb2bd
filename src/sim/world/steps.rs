//! Processes an input at a node: the protocols take a step, the disk writes, and then the pending effects are released.

use std::collections::VecDeque;
use std::hash::Hash;
use std::sync::Arc;

use rand::RngExt;
use synod_protocol::bully::Change;
use synod_protocol::durable::InstanceState;
use synod_protocol::eventual::Eventual;
use synod_protocol::host::{Host, Sender};
use synod_protocol::recovery::Identity;
use synod_protocol::tpc::Tpc;
use synod_protocol::types::{Instance, NodeId};
use synod_protocol::{Effect, Event as Notice, Out};
use synod_server::node::phases::{Class, Phases, Write};

use super::{Event, Input, Pending, Replicated, TICK_MS, TRANSFER_TICKS, World};
use crate::check::{BoardCall, BrokenInvariant, Call, NodeIdentity, Verdict};
use crate::faults::Fault;
use crate::trace::{About, Kind};

/// For how many ticks the operator's request to create the cluster holds.
const INIT_TICKS: u64 = 100;
/// This simulator has no transport. A restarted node gives up on its silent peers after this many ticks.
const GIVE_UP_TICKS: u64 = 30;

impl World {
    /// Gives one input to a node, if it is up.
    pub(super) fn input(&mut self, at: usize, input: Input) -> Verdict {
        if self.nodes[at].host.is_none() {
            self.discard_input(at, &input);
            return Ok(());
        }
        let node = &mut self.nodes[at];
        if node.paused {
            node.inbox.push(input);
            return Ok(());
        }
        self.step(at, input)?;
        let node = &self.nodes[at];
        if node.flushing {
            return Ok(());
        }
        if node.pending.is_empty() {
            return self.report_idle(at);
        }
        if let Some(mut fault_rng) = self.strikes(Fault::Sync, Some(at)) {
            self.tally.count(Fault::Sync);
            let starts = self.nodes[at].starts;
            self.nodes[at].flushing = true;
            self.queue.push(self.now + fault_rng.within(1..=4), Event::Flush { at, starts });
            return Ok(());
        }
        self.flush(at)
    }

    /// Reports that no effect of the node waits for its disk.
    fn report_idle(&mut self, at: usize) -> Verdict {
        let who = self.node_identity(at);
        let Some(host) = &self.nodes[at].host else { return Ok(()) };
        self.subjects.check(|subject| subject.on_idle(who, host))
    }

    /// The node processes the input, and in an eager simulation also its messages to itself.
    fn step(&mut self, at: usize, input: Input) -> Verdict {
        self.steps += 1;
        let is_tick = matches!(input, Input::Tick);
        let mut out = std::mem::take(&mut self.out);
        let caller = if let Input::Message { from, .. } = &input { Some(self.ids[*from]) } else { None };
        let answer = self.dispatch(at, input, &mut out)?;
        let mut effects = self.run_effects(at, caller, &mut out)?;
        if self.ends_batch(is_tick) {
            // Flush twice, as the driver does: the node's own acceptor responds to the first flush, which may produce
            // more messages.
            for _ in 0..2 {
                self.nodes[at].host.iter_mut().for_each(|host| host.flush(&mut out));
                effects += self.run_effects(at, None, &mut out)?;
            }
        }
        self.out = out;
        self.begin_snapshot(at);
        let who = self.node_identity(at);
        if let Some((instance, known)) = answer {
            let origin = self.origin(at);
            self.nodes[at].pending.push((origin, Pending::Answer(instance, known)));
        }
        // A tick without effects cannot violate an invariant.
        if let (Some(host), true) = (&self.nodes[at].host, effects > 0 || !is_tick) {
            self.subjects.check(|subject| subject.on_step(who, host))?;
        }
        Ok(())
    }

    /// Whether this input ends the batch. Without a replicated log, only production nodes batch their messages.
    fn ends_batch(&mut self, is_tick: bool) -> bool {
        match self.replicated {
            Some(Replicated { batch, .. }) => is_tick || self.network_rng.random_range(0..batch) == 0,
            None => !self.is_lab && (is_tick || !self.steps.is_multiple_of(3)),
        }
    }

    /// Processes the effects of a step, and the node's messages to itself. Returns the number of effects. The first
    /// message to the caller travels in the response to its call.
    fn run_effects(&mut self, at: usize, mut caller: Option<NodeId>, out: &mut Out) -> Result<u64, BrokenInvariant> {
        let mut effects = 0;
        let mut own = VecDeque::new();
        loop {
            let origin = self.origin(at);
            let who = origin.who;
            for effect in out.drain() {
                // A transition is only traced. As a pending effect it would shift the faults of recorded seeds.
                if let Effect::Notify(event @ Notice::Election(transition)) = &effect {
                    // The explorer shows the other roles in its table of nodes.
                    if self.manual.is_none() || matches!(transition.change, Change::Coordinates | Change::StepsDown) {
                        self.note(Some(at), Kind::Tell, || About::of(event.about()));
                    }
                    continue;
                }
                effects += 1;
                effect.hash(&mut self.hasher);
                self.nodes[at]
                    .host
                    .iter()
                    .try_for_each(|host| self.subjects.check(|subject| subject.on_effect(who, host, &effect)))?;
                if let Some((kind, about)) = self.recorder.is_some().then(|| About::effect(&effect)).flatten() {
                    self.note(Some(at), kind, || about);
                }
                if !self.is_addressed(at, &effect, &mut caller) {
                    continue;
                }
                match effect {
                    Effect::Send { to, message } if to == who.node && self.is_immediate(&message) => {
                        own.push_back(message)
                    }
                    effect => self.nodes[at].pending.push((origin.clone(), Pending::Effect(effect))),
                }
            }
            let Some(message) = own.pop_front() else { break };
            self.messages += 1;
            let (generation, id, peer) = (who.generation, self.messages, who.node.number());
            let identity = Arc::default();
            self.note_message(Some(at), Kind::Send, id, peer, &message);
            self.dispatch(at, Input::Message { from: at, generation, identity, message, id }, out)?;
        }
        Ok(effects)
    }

    /// Passes an input to the host. Returns the state of the instance that a client reads, if the input is such a read.
    fn dispatch(
        &mut self,
        at: usize,
        input: Input,
        out: &mut Out,
    ) -> Result<Option<(Instance, Option<InstanceState>)>, BrokenInvariant> {
        let who = self.node_identity(at);
        let note = |world: &mut Self, kind, about: &dyn Fn() -> About| world.note(Some(at), kind, about);
        match &input {
            Input::Message { from, generation, identity, message, id } => {
                self.tally.delivered += 1;
                let sender = self.sender(*from, *generation, identity);
                let peer = sender.from.number();
                self.note_message(Some(at), Kind::Receive, *id, peer, message);
                if *from == at || is_current(self.nodes[at].host.as_ref(), sender.from, identity) {
                    self.subjects.iter_mut().for_each(|subject| subject.on_receive(who, sender.clone(), message));
                }
            }
            Input::Call(call) => {
                note(self, Kind::Call, &|| About::call(call));
                self.subjects.iter_mut().for_each(|subject| subject.on_call(who, call));
            }
            Input::Restart => note(self, Kind::Restart, &|| About::text("restart requested")),
            Input::Disconnected(peer) => {
                note(self, Kind::Disconnect, &|| About::text(format!("detects that the process of {peer} has exited")));
            }
            Input::Snapshot(_) | Input::Tick => {}
        }
        let has_first_disk = !self.nodes[at].was_harmed;
        let Some(host) = self.nodes[at].host.as_mut() else { return Ok(None) };
        host.strong_mut().into_iter().for_each(|strong| strong.set_clock(self.now * TICK_MS));
        match input {
            Input::Message { from, generation, identity, message, .. } => {
                let sends_identity = self.fault_rates.rate(Fault::Unsaid) == 0;
                let identity = (from != at && sends_identity).then_some(identity);
                host.on_message(Sender { from: self.ids[from], generation: Some(generation), identity }, message, out);
            }
            Input::Call(Call::Ask { request, ask, deadline_ticks }) => _ = host.ask(request, ask, deadline_ticks, out),
            Input::Call(Call::Tell(instance)) => {
                let known = host.report_instance(&instance, out);
                return Ok(Some((instance, known)));
            }
            Input::Call(Call::Board(call)) => ask_board(host, call, out),
            Input::Call(Call::Open { account, balance }) => {
                if let Some(tpc) = host.protocol_mut::<Tpc>() {
                    // Ignore the error if the account already exists.
                    _ = tpc.open(&account, balance, out);
                }
            }
            Input::Call(Call::Elect) => host.strong_mut().into_iter().for_each(|strong| strong.elect(out)),
            Input::Call(Call::Textbook(on)) => host.set_textbook(on, out),
            Input::Call(Call::Transfer(to)) => {
                host.strong_mut().into_iter().for_each(|strong| strong.transfer(to, TRANSFER_TICKS, out));
            }
            Input::Disconnected(peer) => host.disconnected(peer, out),
            Input::Snapshot(due) => {
                if let Some(strong) = host.strong_mut() {
                    strong.snapshot_written(*due, out);
                }
            }
            Input::Tick => {
                // The operator creates the cluster at the nodes that still have their first disk.
                if !self.is_new && has_first_disk && !self.has_committed {
                    host.request_init(INIT_TICKS);
                }
                let has_given_up = host.strong().is_some_and(|strong| strong.now_ticks() >= GIVE_UP_TICKS);
                host.set_unreachable(|_| has_given_up);
                host.on_tick(out);
                self.has_committed |= host.strong().is_some_and(|strong| strong.applied() > 0);
            }
            Input::Restart => host.restart(out),
        }
        Ok(None)
    }

    fn sender(&self, from: usize, generation: u64, identity: &Arc<Identity>) -> Sender {
        Sender { from: self.ids[from], generation: Some(generation), identity: Some(identity.clone()) }
    }

    pub(super) fn node_identity(&self, at: usize) -> NodeIdentity {
        let node = &self.nodes[at];
        let host = node.host.as_ref();
        let (generation, incarnation) =
            host.map_or((0, 0), |host| (host.generation(), host.identity().life.incarnation));
        NodeIdentity { node: node.id, starts: node.starts, generation, incarnation }
    }

    /// Completes a batch in the driver's [`Phases`]. A crash may happen at any of its effects.
    pub(super) fn flush(&mut self, at: usize) -> Verdict {
        let node = &mut self.nodes[at];
        node.flushing = false;
        let (id, starts, count) = (node.id, node.starts, node.pending.len() as u64);
        let numbered = (0..).zip(node.pending.drain(..));
        let phases = Phases::of(numbered.map(|(number, (origin, it))| (class_of(&it), (number, origin, it))), false);
        if phases.write == Write::Synced
            && let Some(mut fault_rng) = self.strikes(Fault::Full, Some(at))
        {
            self.tally.count(Fault::Full);
            if fault_rng.is_one_of(2) {
                return self.on_disk_full(at, phases, fault_rng);
            }
            self.set_disk_low(at, true);
            self.queue.push(self.now + fault_rng.within(1..=600), Event::DiskFreed { at, starts });
        }
        for (.., pending) in &phases.writes {
            if let Pending::Effect(Effect::Save(record) | Effect::Note(record)) = pending {
                self.nodes[at].disk.write(record);
            }
        }
        let mut crash = self.strikes(Fault::Crash, Some(at));
        let crash_at = crash.as_mut().map_or(count, |fault_rng| fault_rng.within(0..=count.saturating_sub(1)));
        let sync = phases.writes.into_iter().find(|(.., pending)| class_of(pending) == Class::Save);
        let in_order = phases.messages.into_iter().chain(sync).chain(phases.after_write);
        for (_, origin, pending) in in_order.take_while(|(number, ..)| *number < crash_at) {
            let who = origin.who;
            match pending {
                Pending::Effect(Effect::Save(_) | Effect::Note(_)) => {
                    if self.manual.as_ref().is_some_and(|manual| manual.interrupts) {
                        return Ok(());
                    }
                    let kept = self.nodes[at].disk.sync();
                    self.nodes[at].host.iter_mut().for_each(Host::on_sync);
                    self.note(Some(at), Kind::Sync, || About::text(format!("{} records", kept.len())));
                    self.subjects.check(|subject| subject.on_save(id, &kept))?;
                }
                Pending::Effect(Effect::Send { to, message }) => self.send(at, origin, to, message)?,
                Pending::Effect(Effect::Notify(event)) => {
                    let disk = self.nodes[at].disk.durable();
                    self.subjects.check(|subject| subject.on_event(who, &event, disk))?;
                }
                Pending::Answer(instance, known) => {
                    let disk = self.nodes[at].disk.durable();
                    self.subjects.check(|subject| subject.on_answer(who, &instance, known.as_ref(), disk))?;
                }
            }
        }
        match crash.filter(|_| crash_at < count) {
            Some(fault_rng) => self.crash(at, fault_rng),
            None => self.report_idle(at),
        }
    }
}

/// Every output counts as a message, the class that leaves soonest. So no protocol can rely on a later phase.
const fn class_of(pending: &Pending) -> Class {
    match pending {
        Pending::Effect(Effect::Save(_)) => Class::Save,
        Pending::Effect(Effect::Note(_)) => Class::Note,
        Pending::Effect(Effect::Send { .. } | Effect::Notify(_)) | Pending::Answer(..) => Class::Message,
    }
}

/// Applies a client's operation to an eventual board; the client reads its entries first.
fn ask_board(host: &mut Host, call: BoardCall, out: &mut Out) {
    let Some(eventual) = host.protocol_mut::<Eventual>() else { return };
    let shown: Vec<_> = eventual.board().posts(None).map(|(id, ..)| id).collect();
    // The cast is lossless: the value is below a length.
    let picked = |pick: u64| shown.get((pick % (shown.len() as u64).max(1)) as usize).copied();
    _ = match call {
        BoardCall::Post { text } => eventual.post(&text, out),
        BoardCall::Modify { pick, text } => {
            let Some(id) = picked(pick) else { return };
            eventual.modify(id, &text, out)
        }
        BoardCall::Delete { pick } => {
            let Some(id) = picked(pick) else { return };
            eventual.delete(id, out)
        }
    };
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Only messages from the sender's current incarnation count. The checkers must ignore the same messages as the node.
fn is_current(receiver: Option<&Host>, from: NodeId, identity: &Identity) -> bool {
    synod_protocol::mutant!(EarlierLifeHeard => return true);
    receiver.is_none_or(|host| host.recovery().counts(from, identity))
}
