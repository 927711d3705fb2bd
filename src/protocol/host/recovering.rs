//! Connects a node's protocols with the recovery: what they send to a node that has forgotten something, and how they
//! use the answers. [`crate::protocol::recovery`] explains the whole.

use std::ops::Bound::{Excluded, Unbounded};

use super::{Host, Message, Out};
use crate::protocol::durable::Remembered;
use crate::protocol::quorum::Members;
use crate::protocol::recovery::memory::Part;
use crate::protocol::recovery::message::{Inquiry, Page, Told};
use crate::protocol::recovery::{Hearing, Identity, Message as Memories, Status};
use crate::protocol::registry::Losses;
use crate::protocol::types::{Instance, NodeId};

impl Host {
    /// Notes the sender's identity, and returns whether to handle its message.
    pub(super) fn hear(&mut self, from: NodeId, identity: &Identity, out: &mut Out) -> bool {
        let mut renewed = Vec::new();
        let hearing = self.recovery.hear(from, identity, &mut renewed, out);
        if hearing == Hearing::Counts || !mutant!(LossInIgnoredMessageUntold) {
            renewed.into_iter().for_each(|node| self.renewed(node));
        }
        match hearing {
            Hearing::Counts => true,
            Hearing::Forgotten => {
                out.ignore(from, "the sender has forgotten a later life of its own, or this is from an earlier one");
                false
            }
            Hearing::Reminded => {
                self.forgets(out);
                out.ignore(from, "this node has forgotten a later life of its own");
                false
            }
        }
    }

    /// A node has lost its memory, so its earlier messages no longer count.
    fn renewed(&mut self, node: NodeId) {
        if mutant!(EarlierVotesCount) {
            return;
        }
        self.recovery.renewed(node);
        self.paxos.renewed(node);
        self.strong.iter_mut().for_each(|strong| strong.renewed(node));
        self.registered.each_mut().for_each(|protocol| protocol.renewed(node));
    }

    /// Tells each protocol whether its part of the memory is forgotten.
    pub(super) fn look_at_memory(&mut self) {
        let forgotten = |part| self.recovery.is_forgotten(part);
        self.paxos.set_forgetful(forgotten(Part::Single));
        if let Some(strong) = &mut self.strong {
            strong.set_forgetful(forgotten(Part::Log));
        }
        let losses = self.recovery.memory().life.count();
        for protocol in self.registered.each_mut() {
            protocol.set_forgetful(protocol.part().is_some_and(forgotten), losses);
        }
    }

    /// This node has just found out that it has forgotten everything.
    fn forgets(&mut self, out: &mut Out) {
        self.look_at_memory();
        let losses = self.recovery.memory().life.count();
        self.registered.each_mut().for_each(|protocol| protocol.set_back(losses, out));
        if let Some(strong) = &mut self.strong {
            strong.forget_log(out);
        }
    }

    /// Handles a message of the recovery.
    pub(super) fn on_recovery(&mut self, from: NodeId, message: Memories, out: &mut Out) {
        match message {
            Memories::Blank => {
                // The node's memory is empty now, so its earlier promises no longer count.
                self.renewed(from);
                let blank = self.has_no_memory();
                self.recovery.on_blank(from, blank, out);
            }
            Memories::Memory { blank } => {
                if self.recovery.on_memory(from, blank, out) {
                    self.forgets(out);
                }
            }
            Memories::Remember { life, progress } => {
                if self.recovery.on_remember(from, life, progress, out) {
                    self.forgets(out);
                }
            }
            Memories::Progress { batches } => self.recovery.on_progress(from, batches, out),
            Memories::Inquire(inquiry) => self.on_inquire(from, &inquiry, out),
            Memories::Told(told) => self.on_told(from, told, out),
        }
        self.look_at_memory();
    }

    /// Whether this node knows nothing to which the asking node could have contributed.
    ///
    /// Only data that need a quorum count: then enough nodes belong to the cluster to tell the asking node the rest. A
    /// board's server gets its forgotten operations back from the board itself.
    fn has_no_memory(&self) -> bool {
        let memory = self.recovery.memory();
        let accepted = |known: &Remembered| known.accepted.is_some() || known.decided.is_some();
        let knows = self.paxos.instances().values().any(accepted)
            || self.strong.as_ref().is_some_and(|strong| strong.log().memory().accepted.is_some())
            || self.registered.each().any(Losses::has_voted);
        // A node with damaged or forgotten data does not have an empty memory.
        let lost = !memory.forgotten.is_empty() || !memory.damages.is_empty();
        let lost = lost && !mutant!(DamageCountsAsBlank);
        !knows && !lost
    }

    fn on_inquire(&mut self, from: NodeId, inquiry: &Inquiry, out: &mut Out) {
        let Inquiry { part, incarnation, after } = inquiry;
        let known = self.recovery.memory().heard.get(&from).map(|heard| heard.life.incarnation);
        if known != Some(*incarnation) {
            return out.ignore(from, "a question of another incarnation than the sender's");
        }
        let page = (!self.recovery.is_forgotten(*part) || mutant!(ForgetfulTells))
            .then(|| self.page(*part, after.as_deref()))
            .flatten();
        let told = Told { part: *part, incarnation: *incarnation, after: after.clone(), page };
        out.send(from, Memories::Told(told));
    }

    fn page(&self, part: Part, after: Option<&str>) -> Option<Page> {
        match part {
            Part::Single => {
                let after: Option<Instance> = after.map(str::parse).transpose().ok()?;
                let from = after.as_ref().map_or(Unbounded, Excluded);
                let rows = self.paxos.instances().range((from, Unbounded)).filter(|_| !mutant!(AcceptancesUntold));
                let (rows, more) = Page::of(rows, |_, known| {
                    let values = [&known.accepted, &known.decided].into_iter().flatten();
                    values.map(|(_, value)| value.as_str().len()).sum()
                });
                Some(Page::Single { rows, more })
            }
            Part::Log => {
                let Some(strong) = &self.strong else { return Some(Page::Nothing) };
                strong.log().tell().map(|log| Page::Log(Box::new(log)))
            }
            part => {
                let of_part = self.registered.each().find(|protocol| protocol.part() == Some(part));
                Some(of_part.map_or(Page::Nothing, |protocol| protocol.page(after)))
            }
        }
    }

    fn on_told(&mut self, from: NodeId, told: Told, out: &mut Out) {
        if !self.recovery.expects(from, &told) {
            return;
        }
        match &told.page {
            Some(Page::Single { rows, .. }) => {
                rows.iter().for_each(|(instance, known)| self.paxos.inherit(instance, known, out));
            }
            Some(page) => {
                let of_part = self.registered.each_mut().find(|protocol| protocol.part() == Some(told.part));
                of_part.into_iter().for_each(|protocol| protocol.inherit(page, out));
            }
            None => {}
        }
        self.recovery.take_page(from, told, out);
        if let Some(strong) = &mut self.strong {
            strong.meet(self.recovery.newest_log().and_then(|log| log.members.clone()), out);
        }
        self.recover(out);
    }

    /// Takes over what enough other nodes have reported.
    pub(super) fn recover(&mut self, out: &mut Out) {
        for part in self.recovery.memory().forgotten.clone() {
            let members = self.asked_about(part);
            // A node that was the only member has no other node to ask, and waits for a person's decision.
            let lacks = |members: &Members| !self.recovery.has_heard_enough(part, members);
            let is_unsure = part == Part::Log && self.memberships_in_doubt().into_iter().flatten().any(lacks);
            if members.others(self.id).next().is_none() || lacks(&members) || is_unsure {
                continue;
            }
            match part {
                Part::Log => {
                    if let Some(strong) = &mut self.strong {
                        strong.inherit(self.recovery.logs(), out);
                    }
                }
                Part::Single => {}
                part => {
                    let losses = self.recovery.memory().life.count();
                    let mut of_part = self.registered.each_mut().filter(|protocol| protocol.part() == Some(part));
                    if !of_part.all(|protocol| protocol.recovered(losses, out)) {
                        continue;
                    }
                }
            }
            self.recovery.recovered(part, out);
        }
        self.look_at_memory();
    }

    /// The members to ask about a part: those that form its quorums.
    fn asked_about(&self, part: Part) -> Members {
        match part {
            part if part.is_founders() => self.members().clone(),
            _ => {
                // The members in the best log: this node's own log may be lost, and the members with it.
                let told = self.recovery.newest_log().and_then(|log| log.members.as_ref());
                let told = told.map(|members| members.members().clone());
                let own = || self.strong.as_ref().map(|strong| strong.log().members().clone());
                let now = told.or_else(own).unwrap_or_else(|| self.members().clone());
                // The larger membership includes the smaller one.
                let doubted = self.memberships_in_doubt().into_iter().flatten();
                doubted.cloned().fold(now, |most, members| if members.len() > most.len() { members } else { most })
            }
        }
    }

    /// The memberships before and after the last change in this node's log, if this node does not know that the change
    /// is chosen, and no other node's log reaches it and names members. The forgotten votes may have counted in a quorum
    /// of either membership.
    fn memberships_in_doubt(&self) -> Option<[&Members; 2]> {
        let log = self.strong.as_ref()?.log();
        let (slot, before) = log.last_change()?;
        let is_told =
            self.recovery.newest_log().is_some_and(|told| told.holds.length >= slot && told.members.is_some());
        (!is_told).then_some([before.members(), log.members()])
    }

    /// Sends the questions that are due in this tick.
    pub(super) fn tick_recovery(&mut self, out: &mut Out) {
        if !self.recovery.on_tick() {
            return;
        }
        let founders = self.members().clone();
        let asked: Vec<(Part, Members)> = Part::ALL.into_iter().map(|part| (part, self.asked_about(part))).collect();
        let of =
            |part: Part| asked.iter().find(|(of, _)| *of == part).map_or(&founders, |(_, members)| members).clone();
        if self.recovery.ask(&founders, of, out) {
            self.founded();
        }
        self.recover(out);
    }

    /// The cluster is new, so an empty memory is complete.
    fn founded(&mut self) {
        if let Some(strong) = &mut self.strong {
            strong.founded();
        }
        self.registered.each_mut().for_each(|protocol| protocol.founded());
        self.look_at_memory();
    }

    /// The status of this node's memory.
    #[must_use]
    pub fn memory_status(&self) -> Status {
        self.recovery.status(|part| self.asked_about(part))
    }
}

impl From<Memories> for Message {
    fn from(message: Memories) -> Self {
        Self::Recovery(message)
    }
}
