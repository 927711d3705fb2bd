//! Connects a node's protocols to recovery: the state that they send to a recovering node, and how they apply the
//! responses. [`crate::recovery`] describes the protocol.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use super::{Host, Message, Out, Sender};
use crate::cluster::{Cluster, Stored};
use crate::durable::InstanceState;
use crate::log::members::{MAX_MEMBERS, Membership};
use crate::quorum::{Configuration, Members};
use crate::recovery::message::{Inquiry, InquiryResponse, Page, Referral, Verdict};
use crate::recovery::state::Part;
use crate::recovery::{Disposition, Identity, Message as Memories, Status};
use crate::registry::Recoverable;
use crate::types::{Instance, NodeId};

impl Host {
    /// Notes the sender's identity, and returns whether to handle its message.
    pub(super) fn hear(&mut self, from: NodeId, identity: &Identity, out: &mut Out) -> bool {
        let mut renewed = Vec::new();
        let hearing = self.recovery.hear(from, identity, &mut renewed, out);
        if hearing == Disposition::Counts || !mutant!(LossInIgnoredMessageUntold) {
            renewed.into_iter().for_each(|node| self.renewed(node));
        }
        match hearing {
            Disposition::Counts => {
                self.admission.heard(from, self.now_ticks);
                self.recovery.witness(from, identity.progress, out);
                true
            }
            Disposition::Forgotten => {
                out.ignore(from, "the sender was rolled back, or the message is from an earlier boot");
                false
            }
            Disposition::Reminded => {
                self.forgets(out);
                out.ignore(from, "this node was rolled back or wiped");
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
        self.on_verdict(node, Verdict::of_both(true));
        self.paxos.renewed(node);
        self.strong.iter_mut().for_each(|strong| strong.renewed(node));
        self.registered.each_mut().for_each(|protocol| protocol.renewed(node));
    }

    /// Tells each protocol whether its part of the memory is forgotten.
    pub(super) fn update_recovering(&mut self) {
        let is_listening = |part: Part| self.listening_ticks > 0 && (part == Part::Log || part.is_founders());
        let forgotten = |part| self.recovery.is_forgotten(part) || is_listening(part);
        self.paxos.set_recovering(forgotten(Part::Single));
        if let Some(strong) = &mut self.strong {
            strong.set_recovering(forgotten(Part::Log));
        }
        let losses = self.recovery.memory().life.count();
        for protocol in self.registered.each_mut() {
            protocol.set_recovering(protocol.part().is_some_and(forgotten), losses);
        }
    }

    /// This node has just found out that it has forgotten everything.
    fn forgets(&mut self, out: &mut Out) {
        self.update_recovering();
        let losses = self.recovery.memory().life.count();
        self.registered.each_mut().for_each(|protocol| protocol.on_state_loss(losses, out));
        if let Some(strong) = &mut self.strong {
            strong.forget_log(out);
        }
    }

    /// An empty node has found out that its cluster exists.
    pub(super) fn begin_recovery(&mut self, from: NodeId, out: &mut Out) {
        if self.recovery.on_memory(from, false, out) {
            self.forgets(out);
        }
    }

    /// The initial members that this node has, or with which it would bootstrap.
    fn proposed_members(&self) -> Option<Arc<Membership>> {
        (self.cluster().initial.is_some() || self.members().contains(self.id))
            .then(|| Arc::new(self.initial_members.clone()))
    }

    /// Whether another node's initial members are this node's.
    fn agrees_on(&self, initial: Option<&Membership>) -> bool {
        initial.is_some_and(|initial| initial.members() == self.members())
    }

    /// Handles a message of the recovery.
    pub(super) fn on_recovery(&mut self, from: NodeId, message: Memories, out: &mut Out) {
        match message {
            Memories::Blank => {
                // The node's memory is empty now, so its earlier promises no longer count.
                self.renewed(from);
                let blank = self.has_no_votes();
                self.recovery.answer_blank(from, blank, self.proposed_members(), out);
            }
            Memories::Memory { life: Some(life), .. } if life != self.identity().life => {
                out.ignore(from, "the response is for another start of this node");
            }
            Memories::Memory { blank: false, .. } => self.begin_recovery(from, out),
            // Earlier releases name neither the life nor their members.
            Memories::Memory { life, initial, .. } if life.is_none() || self.agrees_on(initial.as_deref()) => {
                self.recovery.on_memory(from, true, out);
            }
            Memories::Memory { .. } => out.ignore(from, "the sender would bootstrap with other members"),
            Memories::Remember { life, progress } => {
                if self.recovery.on_remember(from, life, progress, out) {
                    self.forgets(out);
                }
            }
            Memories::Progress { batches } => self.recovery.on_progress(from, batches, out),
            Memories::Inquire(inquiry) => self.on_inquire(from, &inquiry, out),
            Memories::Told(told) => self.on_inquiry_response(from, told, out),
            Memories::Compare { digests } => self.on_compare(from, &digests, out),
            Memories::Compared { verdict } => self.on_verdict(from, verdict),
            Memories::Probe { .. } | Memories::Present { .. } | Memories::Refused { .. } => {
                out.ignore(from, "the sender has no boot ID")
            }
        }
        self.update_recovering();
    }

    /// Whether this node has voted for nothing to which the asking node could have contributed.
    ///
    /// Only data that need a quorum count: then enough nodes belong to the cluster to tell the asking node the rest. A
    /// board's server gets its forgotten operations back from the board itself.
    fn has_no_votes(&self) -> bool {
        let memory = self.recovery.memory();
        let has_log = self.strong.as_ref().is_some_and(|strong| strong.log().memory().accepted.is_some());
        // A node with damaged or forgotten data does not have an empty memory.
        let lost = !memory.forgotten.is_empty() || !memory.damages.is_empty();
        let lost = lost && !mutant!(DamageCountsAsBlank);
        !self.has_accepted() && !has_log && !lost
    }

    /// Whether this node holds a single value or a register.
    #[doc(hidden)]
    #[must_use]
    pub fn has_accepted(&self) -> bool {
        self.paxos.decided_count() > 0
            || self.paxos.instances().values().any(|state| state.accepted.is_some())
            || self.registered.each().any(Recoverable::has_voted)
    }

    /// Whether this node has never held client data, nor heard of any or of a membership change.
    fn is_unused(&self) -> bool {
        let memory = self.recovery.memory();
        !memory.cluster.is_used
            && memory.cluster.cluster.view.is_none()
            && memory.damages.is_empty()
            && self.strong.as_ref().is_none_or(|strong| strong.log().is_unused())
            && !self.has_accepted()
    }

    /// A caller other than the initial members may hold the last copy of the data. It must therefore confirm a bootstrap,
    /// even if its message is ignored.
    pub(super) fn note_caller(&mut self, sender: &Sender, message: &Message, out: &mut Out) {
        let (from, Some(identity)) = (sender.from, &sender.identity) else { return };
        let is_outsider = from != self.id && !self.members().contains(from);
        if is_outsider && sender.generation == Some(self.generation) && self.strong.is_some() && self.is_unused() {
            if self.recovery.note_caller(from, identity.life, out) {
                self.renewed(from);
            }
            self.ask_caller(from, message, out);
        }
    }

    /// A recovering node may have no address of the present members. It can still ask one that calls it, in its response.
    pub(super) fn ask_caller(&mut self, from: NodeId, message: &Message, out: &mut Out) {
        let is_response = matches!(message, Message::Recovery(Memories::Told(_)));
        if self.recovery.wants(Part::Log) && !is_response && !self.reachable().contains(from) {
            self.recovery.inquire(Part::Log, from, out);
        }
    }

    fn on_inquire(&mut self, from: NodeId, inquiry: &Inquiry, out: &mut Out) {
        let Inquiry { part, incarnation, after, learn, is_forced } = inquiry;
        let known = self.recovery.memory().heard.get(&from).map(|heard| heard.life.incarnation);
        if known != Some(*incarnation) {
            return out.ignore(from, "the request is not from the sender's current incarnation");
        }
        // The board has no votes, and its own protocol counts who has sent its state.
        let is_intact = *part == Part::Board || !self.recovery.is_forgotten(*part) || mutant!(ForgetfulTells);
        let log = self.strong.as_ref().filter(|_| *part == Part::Log).map(|strong| strong.log());
        let is_salvaged = *is_forced && (!is_intact || log.is_some_and(|log| !log.memory().votes()));
        let responds = is_intact || is_salvaged;
        let learned = self.paxos.pending_page(learn.as_deref().filter(|_| responds)).map(Box::new);
        let is_behind = learned.as_ref().is_some_and(|learned| learned.more) && !mutant!(RecoversWithoutArchive);
        let page = match log {
            Some(log) if is_salvaged => Some(Page::Log(Box::new(log.salvage()))),
            _ => (responds && !is_behind).then(|| self.page(*part, after.as_deref(), learned.is_some())).flatten(),
        };
        // A new acceptor may lack the addresses of the initial members, too.
        let referral = matches!(part, Part::Log | Part::Single).then(|| {
            let members = self.strong.as_ref().and_then(|strong| strong.log().memory().members_at(u64::MAX).cloned());
            Box::new(Referral { members, initial: self.proposed_members(), is_unused: self.is_unused() })
        });
        let has_instances = matches!(page, Some(Page::Single { .. })) && !mutant!(RecoveryOmitsRetirements);
        let told = InquiryResponse {
            retired: if has_instances { self.paxos.retired().iter().cloned().collect() } else { Vec::new() },
            part: *part,
            incarnation: *incarnation,
            after: after.clone(),
            page,
            learned,
            referral,
            is_salvaged,
        };
        out.send(from, Memories::Told(told));
    }

    fn page(&self, part: Part, after: Option<&str>, omits_learned: bool) -> Option<Page> {
        match part {
            Part::Single => {
                let first = after.map_or(Unbounded, Excluded);
                let weight = |_: &Instance, state: &InstanceState| state.weight();
                let (rows, more) = if mutant!(AcceptancesUntold) {
                    (Vec::new(), false)
                } else if omits_learned {
                    let all = self.paxos.instances().range::<str, _>((first, Unbounded));
                    Page::of(all.filter(|(_, state)| state.decided.is_none()), weight)
                } else {
                    Page::of(self.paxos.states_from(first), weight)
                };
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

    fn on_inquiry_response(&mut self, from: NodeId, told: InquiryResponse, out: &mut Out) {
        if !self.recovery.expects(from, &told) || told.learned.as_ref().is_some_and(|page| self.paxos.is_stale(page)) {
            return;
        }
        told.retired.iter().for_each(|prefix| self.paxos.retire(prefix, out));
        let has_advanced = told.learned.as_ref().is_some_and(|learned| self.paxos.take_page(from, learned, out));
        match &told.page {
            Some(Page::Single { rows, .. }) => {
                rows.iter().for_each(|(instance, known)| self.paxos.inherit(instance, known, out));
                // The archive stands in for promises and acceptances, so it must be as durable.
                if !mutant!(CopiedArchiveUnsynced) {
                    self.paxos.sync_archive(out);
                }
            }
            Some(page) => {
                let of_part = self.registered.each_mut().find(|protocol| protocol.part() == Some(told.part));
                of_part.into_iter().for_each(|protocol| protocol.inherit(page, out));
            }
            None => {}
        }
        if told.part == Part::Log || told.referral.is_some() {
            self.follow_referral(from, &told, out);
        }
        self.update_page_request(from);
        if has_advanced && told.page.is_none() {
            self.recovery.inquire_again(Part::Single, from, out);
        }
        if told.part == Part::Log && self.is_repair_stuck() {
            self.strong.iter_mut().for_each(|strong| strong.found_responsive(from));
            // Earlier releases send no referral, and respond although they have gaps themselves.
            if told.referral.is_none() {
                return;
            }
        }
        self.recovery.take_page(from, told, out);
        if self.is_repair_stuck() && self.is_covered(Part::Log) {
            self.recovery.give_up_log(out);
            self.strong.iter_mut().for_each(|strong| strong.forget_log(out));
        }
        self.recover(out);
    }

    fn is_repair_stuck(&self) -> bool {
        self.strong.as_ref().is_some_and(|strong| strong.log().is_repair_stuck())
    }

    /// Tells the recovery which learned values to request from a peer.
    fn update_page_request(&mut self, peer: NodeId) {
        self.recovery.set_page_request(peer, self.paxos.recovery_request(peer));
    }

    /// Notes the nodes that an answer names, and whether the cluster has been used.
    fn follow_referral(&mut self, from: NodeId, told: &InquiryResponse, out: &mut Out) {
        let Referral { members, initial, is_unused } = told.referral.as_deref().cloned().unwrap_or_default();
        let of_log = if let Some(Page::Log(log)) = &told.page { [&log.previous, &log.members] } else { [&None, &None] };
        let named = of_log.into_iter().chain([&members]).flatten().flat_map(|members| members.addresses());
        for (node, address) in named {
            if self.referred.len() < 4 * MAX_MEMBERS || self.referred.contains_key(node) {
                self.referred.insert(*node, address.clone());
            }
        }
        let agrees = self.agrees_on(initial.as_deref());
        if is_unused && (agrees || !self.members().contains(from)) {
            self.recovery.note_unused(from);
        }
        let mut stored = self.recovery.memory().cluster.clone();
        stored.is_used |= !is_unused;
        for (node, address) in initial.iter().filter(|_| agrees).flat_map(|initial| initial.addresses()) {
            if stored.cluster.initial.is_some() && !address.is_empty() {
                stored.addresses.entry(*node).or_insert_with(|| address.clone());
            }
        }
        if stored == self.recovery.memory().cluster {
            self.configure_log();
            self.strong.iter_mut().for_each(|strong| strong.settle(out));
        } else {
            self.save_stored(Stored { generation: self.generation, ..stored }, out);
        }
    }

    /// Readmits this node for each part for which the answers suffice.
    pub(super) fn recover(&mut self, out: &mut Out) {
        let mut lost = self.recovery.memory().forgotten.clone();
        let is_bootstrap = lost.contains(&Part::Log)
            && self.proposed_members().is_some()
            && self.recovery.are_all_unused(self.members(), self.contacts.members())
            && self.is_unused();
        if is_bootstrap {
            self.adopt_contacts(out);
            self.registered.each_mut().for_each(|protocol| protocol.founded());
        }
        if lost.remove(&Part::Log) {
            let is_enough = is_bootstrap || self.is_covered(Part::Log);
            if is_enough {
                self.strong.iter_mut().for_each(|strong| strong.inherit(self.recovery.logs(), out));
            }
            if is_enough || self.force_log(out) {
                self.recovery.recovered(Part::Log, out);
                self.update_recovering();
            }
        }
        // The log says who holds the other parts.
        self.follow_log(out);
        let is_log_current = |host: &Self| {
            host.strong.as_ref().is_none_or(|strong| strong.log().votes() && !strong.has_unapplied_acceptors())
        };
        for part in lost {
            let losses = self.recovery.memory().life.count();
            let is_enough = is_bootstrap
                || is_log_current(self)
                    && (self.is_covered(part) || self.force(part, &self.configuration_of(part), out));
            let mut of_part = self.registered.each_mut().filter(|protocol| protocol.part() == Some(part));
            if is_enough && of_part.all(|protocol| protocol.recovered(losses, out)) {
                self.recovery.recovered(part, out);
            }
        }
        self.update_recovering();
    }

    /// Whether the answers about a part intersect every quorum in which this node may have voted. The only member has no other
    /// node to ask, and waits for an operator.
    fn is_covered(&self, part: Part) -> bool {
        let covers = |members: &Members| {
            members.others(self.id).next().is_some() && self.recovery.has_heard_enough(part, members)
        };
        self.configuration_of(part).sets().all(covers)
    }

    /// The nodes that form the quorums of a part. For the log they come from the best answer alone.
    fn configuration_of(&self, part: Part) -> Configuration {
        if part.is_founders() {
            return self.acceptors().clone();
        }
        let ids =
            |membership: &Option<Arc<Membership>>| membership.as_ref().map(|membership| membership.members().clone());
        let initial = if mutant!(ContactsAreMembers) { self.contacts.members() } else { self.members() };
        match (self.recovery.newest_log(), &self.strong) {
            (Some(log), _) => {
                let previous = ids(&log.previous).filter(|_| !mutant!(RecoversFromNewMembersOnly));
                Configuration { members: ids(&log.members).unwrap_or_else(|| initial.clone()), previous }
            }
            (None, Some(strong)) => strong.log().members().clone().into(),
            (None, None) => initial.clone().into(),
        }
    }

    /// All nodes whose address this one has.
    pub(super) fn reachable(&self) -> Members {
        // Simulated nodes need none.
        let needs_address = self.contacts.addresses().values().any(|address| !address.is_empty());
        let known = self.addresses().into_iter().flatten().filter(|(_, address)| !needs_address || !address.is_empty());
        Members::new(known.map(|(node, _)| node)).unwrap_or_else(|| self.members().clone())
    }

    /// Sends the questions that are due in this tick.
    pub(super) fn tick_recovery(&mut self, out: &mut Out) {
        if self.listening_ticks > 0 {
            self.listening_ticks -= 1;
            self.update_recovering();
            // Lets the calls that have waited proceed.
            if self.listening_ticks == 0 && !self.recovery.is_forgotten(Part::Register) {
                let losses = self.recovery.memory().life.count();
                let registers = self.registered.each_mut().filter(|protocol| protocol.part() == Some(Part::Register));
                registers.for_each(|protocol| _ = protocol.recovered(losses, out));
            }
        }
        if !self.referred.is_empty() && self.strong.as_ref().is_none_or(|strong| strong.log().votes()) {
            self.referred.clear();
            self.configure_log();
        }
        if self.strong.as_ref().is_some_and(|strong| strong.log().has_lost_sources()) {
            self.recovery.ask_again(Part::Log, out);
            self.strong.iter_mut().for_each(|strong| strong.forget_log(out));
        }
        self.recovery.set_repair_stuck(self.is_repair_stuck());
        if self.strong.as_ref().is_none_or(|strong| strong.log().votes()) {
            self.recovery.end_forced(out);
        }
        self.recovery.set_forced(self.is_forced());
        if !self.recovery.on_tick() {
            return;
        }
        let asked = Part::ALL.map(|part| match part {
            Part::Log if self.recovery.wants(part) => self.reachable(),
            part => self.configuration_of(part).nodes(),
        });
        asked[Part::Single as usize].others(self.id).for_each(|peer| self.update_page_request(peer));
        if self.recovery.ask(self.contacts.members(), |part| asked[part as usize].clone(), out) {
            self.founded(out);
        }
        self.recover(out);
    }

    /// The cluster is new, so an empty memory is complete.
    fn founded(&mut self, out: &mut Out) {
        if let Some(strong) = &mut self.strong {
            strong.founded();
        }
        self.registered.each_mut().for_each(|protocol| protocol.founded());
        self.update_recovering();
        self.adopt_contacts(out);
    }

    /// At bootstrap the contacts become the initial members.
    pub(super) fn adopt_contacts(&mut self, out: &mut Out) {
        if self.cluster().initial.is_none() {
            self.save_cluster(Cluster { initial: Some(self.members().clone()), ..self.cluster().clone() }, out);
        }
    }

    /// The status of this node's memory.
    #[must_use]
    pub fn memory_status(&self) -> Status {
        self.recovery.status(|part| {
            let configuration = self.configuration_of(part);
            let lacking = configuration.sets().find(|members| !self.recovery.has_heard_enough(part, members));
            lacking.unwrap_or(&configuration.members).clone()
        })
    }
}

impl From<Memories> for Message {
    fn from(message: Memories) -> Self {
        Self::Recovery(message)
    }
}
