//! Readmission: connects a node's protocols to recovery. It detects state loss, sends state to recovering peers, and
//! applies their responses. [`crate::recovery`] describes the protocol.

mod forced;

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use super::{Host, Message, Out, Screening, Sender, State};
use crate::cluster::Stored;
use crate::durable::InstanceState;
use crate::eventual::Eventual;
use crate::log::members::Membership;
use crate::paxos::learner;
use crate::quorum::{Configuration, Members};
use crate::recovery::message::{Inquiry, InquiryResponse, Page, Referral, Verdict};
use crate::recovery::state::Part;
use crate::recovery::{Disposition, Message as Recovery, Status};
use crate::types::{Instance, NodeId};

/// How long a cluster's only member waits for former peers after it starts, in ticks. Its directory may have been
/// rolled back to a time when it was alone. In that case the current members call it within a few heartbeats.
pub(super) const LISTEN_TICKS: u64 = 30;

/// The volatile state of a readmission; the recovery protocol keeps the lost parts and the responses.
#[derive(Debug, Clone, Default)]
pub(super) struct Readmission {
    /// The remaining ticks for which a sole member listens for former peers before it votes.
    pub(super) listening_ticks: u64,
    /// If this process has changed the cluster's ID in a forced recovery, the members that had responded by then.
    forced_members: Option<Members>,
}

impl Readmission {
    const fn listen(&mut self) {
        self.listening_ticks = LISTEN_TICKS;
    }

    /// Counts a tick of the listening period, and returns how many remain. `None` outside that period.
    fn tick(&mut self) -> Option<u64> {
        self.listening_ticks = self.listening_ticks.checked_sub(1)?;
        Some(self.listening_ticks)
    }

    /// Records a forced recovery with these members. Returns whether it is the first of this process.
    fn force(&mut self, members: Members) -> bool {
        self.forced_members.replace(members).is_none()
    }

    /// Whether this node is still waiting for former peers after its start, and so must not vote with this part of its
    /// state yet.
    pub(super) fn is_listening(&self, part: Part) -> bool {
        self.listening_ticks > 0 && (part == Part::Log || part.is_founders())
    }

    /// The state to keep after a failed save: the listening period continues unchanged.
    pub(super) const fn after_reload(&self) -> Self {
        Self { listening_ticks: self.listening_ticks, forced_members: None }
    }
}

impl Host {
    /// Handles a message of the recovery protocol.
    pub(super) fn on_recovery(&mut self, from: NodeId, message: Recovery, out: &mut Out) {
        match message {
            Recovery::Blank => {
                // The sender's disk is empty now, so its earlier promises no longer count.
                self.void_votes(from);
                let blank = self.has_no_votes();
                self.recovery.respond_to_blank(from, blank, self.proposed_members(), out);
            }
            Recovery::Memory { life: Some(life), .. } if life != self.identity().life => {
                out.ignore(from, "the response is for another start of this node");
            }
            Recovery::Memory { blank: false, .. } => self.begin_recovery(from, out),
            // Earlier releases name neither the boot ID nor their members.
            Recovery::Memory { life, initial, .. } if life.is_none() || self.agrees_on(initial.as_deref()) => {
                self.recovery.on_memory(from, true, out);
            }
            Recovery::Memory { .. } => out.ignore(from, "the sender would bootstrap with other members"),
            Recovery::Remember { life, progress } => {
                if self.recovery.on_remember(from, life, progress, out) {
                    self.on_state_loss(out);
                }
            }
            Recovery::Progress { batches } => self.recovery.on_progress(from, batches, out),
            Recovery::Inquire(inquiry) => self.on_inquire(from, inquiry, out),
            Recovery::Told(response) => self.on_inquiry_response(from, response, out),
            Recovery::Compare { digests } => self.on_compare(from, &digests, out),
            Recovery::Compared { verdict } => {
                self.on_verdict(from, verdict);
                self.on_joining_report(from, verdict, out);
            }
            Recovery::Probe { .. } | Recovery::Present { .. } | Recovery::Refused { .. } => {
                out.ignore(from, "the sender has no boot ID")
            }
        }
        self.update_recovering();
    }

    /// Advances the recovery by one tick, and sends the requests that are due.
    pub(super) fn tick_recovery(&mut self, out: &mut Out) {
        self.tick_listening(out);
        match self.state() {
            State::Empty | State::Recovering if self.log().is_some_and(|log| log.has_lost_sources()) => {
                self.recovery.withdraw_recovery(Part::Log, out);
                self.strong.iter_mut().for_each(|strong| strong.on_log_lost(out));
            }
            State::Voting => {
                if self.contacts.clear_referrals() {
                    self.configure_log();
                }
                self.recovery.end_forced(out);
            }
            State::Empty | State::Recovering | State::Repairing => {}
        }
        self.recovery.set_repair_stuck(self.is_repair_stuck());
        self.recovery.set_forced(self.is_forced());
        if !self.recovery.on_tick() {
            return;
        }
        let targets = Part::ALL.map(|part| match part {
            Part::Log if self.recovery.wants(part) => self.reachable(),
            part => self.configuration_of(part).nodes(),
        });
        targets[Part::Single as usize].others(self.id).for_each(|peer| self.update_page_request(peer));
        if self.recovery.ask(self.contacts.members(), |part| targets[part as usize].clone(), out) {
            self.complete_bootstrap(out);
        }
        self.recover(out);
    }

    fn tick_listening(&mut self, out: &mut Out) {
        let Some(remaining) = self.readmission.tick() else { return };
        self.update_recovering();
        // Resumes the calls that waited for the listening period to end.
        if remaining == 0 && !self.recovery.is_lost(Part::Register) {
            let losses = self.losses();
            self.registered.of_part_mut(Part::Register).for_each(|protocol| _ = protocol.recovered(losses, out));
        }
    }

    // Detecting state loss.

    /// Records the sender's boot ID, and rejects its message if either node has lost state that the other has seen.
    pub(super) fn check_boot_id(&mut self, sender: &Sender, message: &Message, out: &mut Out) -> Screening {
        let (from, Some(identity)) = (sender.from, &sender.identity) else { return Ok(()) };
        // Accepts a rollback notice even if its sender has lost state itself. Otherwise two nodes that have both lost
        // state would exchange rollback notices forever.
        let is_notice = matches!(message, Message::Recovery(message) if message.is_rollback_notice());
        if from == self.id || is_notice && !self.recovery.counts(from, identity) {
            return Ok(());
        }
        let mut renewed = Vec::new();
        let disposition = self.recovery.hear(from, identity, &mut renewed, out);
        self.void_earlier_incarnations(renewed, disposition);
        match disposition {
            Disposition::Counts => {
                self.admission.on_message(from, self.clock.now_ticks);
                self.recovery.record_progress(from, identity.progress, out);
                Ok(())
            }
            Disposition::Forgotten => Err("the sender was rolled back, or the message is from an earlier boot"),
            Disposition::Reminded => {
                self.on_state_loss(out);
                Err("this node was rolled back or wiped")
            }
        }
    }

    /// Starts the recovery of an empty node that has found out that its cluster already exists.
    pub(super) fn begin_recovery(&mut self, from: NodeId, out: &mut Out) {
        if self.recovery.on_memory(from, false, out) {
            self.on_state_loss(out);
        }
    }

    /// Handles the discovery that this node has lost all its state.
    fn on_state_loss(&mut self, out: &mut Out) {
        self.update_recovering();
        let losses = self.losses();
        self.registered.each_mut().for_each(|protocol| protocol.on_state_loss(losses, out));
        self.strong.iter_mut().for_each(|strong| strong.on_log_lost(out));
    }

    /// Notifies each protocol whether it must abstain from voting.
    pub(super) fn update_recovering(&mut self) {
        let is_recovering = |part| self.recovery.is_lost(part) || self.readmission.is_listening(part);
        self.paxos.set_recovering(is_recovering(Part::Single));
        self.strong.iter_mut().for_each(|strong| strong.set_recovering(is_recovering(Part::Log)));
        let losses = self.losses();
        for protocol in self.registered.each_mut() {
            protocol.set_recovering(protocol.part().is_some_and(is_recovering), losses);
        }
    }

    /// How many times this node has lost state.
    const fn losses(&self) -> u64 {
        self.recovery.durable().life.count()
    }

    // Responding to a recovering peer.

    fn on_inquire(&mut self, from: NodeId, inquiry: Inquiry, out: &mut Out) {
        let Inquiry { part, incarnation, after, learn, is_forced } = inquiry;
        let known = self.recovery.durable().heard.get(&from).map(|known| known.life.incarnation);
        if known != Some(incarnation) {
            return out.ignore(from, "the request is not from the sender's current incarnation");
        }
        let (is_intact, log) = (self.is_intact(part), self.log().filter(|_| part == Part::Log));
        let is_salvaged = is_forced && (!is_intact || log.is_some_and(|log| !log.durable().votes()));
        let responds = is_intact || is_salvaged;
        let learned = self.paxos.pending_page(learn.as_deref().filter(|_| responds)).map(Box::new);
        let sends_page = responds && may_send_open_instances(learned.as_deref());
        let page = match log {
            Some(log) if is_salvaged => Some(Page::Log(Box::new(log.salvage()))),
            _ => sends_page.then(|| self.page(part, after.as_deref(), learned.is_some())).flatten(),
        };
        // Responses about instances carry a referral too, because a new acceptor may lack the addresses of the initial
        // members.
        let referral = matches!(part, Part::Log | Part::Single).then(|| {
            let members = self.log().and_then(|log| log.durable().members_at(u64::MAX).cloned());
            Box::new(Referral { members, initial: self.proposed_members(), is_unused: self.is_unused() })
        });
        let retired = self.retired_prefixes_for(page.as_ref());
        let is_new_to_board = part == Part::Board && self.protocol::<Eventual>().is_some_and(|it| it.is_new(from));
        let response = InquiryResponse {
            part,
            incarnation,
            after,
            page,
            learned,
            referral,
            is_salvaged,
            retired,
            is_new_to_board,
        };
        out.send(from, Recovery::Told(response));
    }

    fn page(&self, part: Part, after: Option<&str>, omits_learned: bool) -> Option<Page> {
        match part {
            Part::Single => Some(self.instance_page(after, omits_learned)),
            Part::Log => self.log().map_or(Some(Page::Nothing), |log| log.report().map(|log| Page::Log(Box::new(log)))),
            part => {
                let owner = self.registered.each().find(|protocol| protocol.part() == Some(part));
                Some(owner.map_or(Page::Nothing, |protocol| protocol.page(after)))
            }
        }
    }

    // Recovering from the responses.

    /// Sends an inquiry as the response to a call, because a recovering node may have no address of any current member.
    pub(super) fn reply_with_inquiry(&mut self, from: NodeId, message: &Message, out: &mut Out) {
        let is_response = matches!(message, Message::Recovery(Recovery::Told(_)));
        if self.recovery.wants(Part::Log) && !is_response && !self.reachable().contains(from) {
            self.recovery.inquire(Part::Log, from, out);
        }
    }

    fn on_inquiry_response(&mut self, from: NodeId, response: InquiryResponse, out: &mut Out) {
        let learned = response.learned.as_deref();
        if !self.recovery.expects(from, &response) || learned.is_some_and(|page| self.paxos.is_stale(page)) {
            return;
        }
        response.retired.iter().for_each(|prefix| self.paxos.retire(prefix, out));
        let has_advanced = learned.is_some_and(|page| self.paxos.take_page(from, page, out));
        match &response.page {
            Some(Page::Single { rows, .. }) => self.inherit_instances(rows, out),
            Some(page) => {
                self.registered.of_part_mut(response.part).take(1).for_each(|protocol| protocol.inherit(page, out))
            }
            None => {}
        }
        if let Some(board) = self.protocol_mut::<Eventual>().filter(|_| response.is_new_to_board) {
            board.stop_awaiting(from);
        }
        if response.part == Part::Log || response.referral.is_some() {
            self.apply_referral(from, &response, out);
        }
        self.update_page_request(from);
        if has_advanced && response.page.is_none() {
            self.recovery.inquire_again(Part::Single, from, out);
        }
        if response.part == Part::Log && self.is_repair_stuck() {
            self.strong.iter_mut().for_each(|strong| strong.mark_responsive(from));
            // Ignores a response from an earlier release, which has no referral. Such a peer responds even if its own
            // log has gaps.
            if response.referral.is_none() {
                return;
            }
        }
        self.recovery.take_page(from, response, out);
        if self.is_repair_stuck() && self.has_enough_responses(Part::Log) {
            self.recovery.give_up_log(out);
            self.strong.iter_mut().for_each(|strong| strong.on_log_lost(out));
        }
        self.recover(out);
    }

    fn is_repair_stuck(&self) -> bool {
        self.log().is_some_and(|log| log.is_repair_stuck())
    }

    /// Updates the catch-up request that accompanies the next inquiry to a peer.
    fn update_page_request(&mut self, peer: NodeId) {
        self.recovery.set_page_request(peer, self.paxos.recovery_request(peer));
    }

    /// Records the nodes that a response names, and whether the cluster has ever held client data.
    fn apply_referral(&mut self, from: NodeId, response: &InquiryResponse, out: &mut Out) {
        let Referral { members, initial, is_unused } = response.referral.as_deref().cloned().unwrap_or_default();
        let log = if let Some(Page::Log(log)) = &response.page { Some(log) } else { None };
        let in_log = log.into_iter().flat_map(|log| log.previous.iter().chain(&log.members));
        in_log.chain(&members).for_each(|named| self.contacts.add_referral(named));
        let agrees = self.agrees_on(initial.as_deref());
        if is_unused && (agrees || !self.members().contains(from)) {
            self.recovery.record_unused_report(from);
        }
        let mut stored = self.recovery.durable().cluster.clone();
        stored.is_used |= !is_unused;
        for (node, address) in initial.iter().filter(|_| agrees).flat_map(|initial| initial.addresses()) {
            if stored.cluster.initial.is_some() && !address.is_empty() {
                stored.addresses.entry(*node).or_insert_with(|| address.clone());
            }
        }
        if stored == self.recovery.durable().cluster {
            self.configure_log();
            self.strong.iter_mut().for_each(|strong| strong.settle(out));
        } else {
            self.save_stored(Stored { generation: self.generation(), ..stored }, out);
        }
    }

    /// Readmits this node for each lost part of its state for which enough peers have responded.
    fn recover(&mut self, out: &mut Out) {
        let mut lost = self.recovery.durable().forgotten.clone();
        let is_bootstrap = self.may_bootstrap_again();
        if is_bootstrap {
            self.adopt_contacts(out);
            self.registered.each_mut().for_each(|protocol| protocol.founded());
        }
        if lost.remove(&Part::Log) {
            let is_enough = is_bootstrap || self.has_enough_responses(Part::Log);
            if is_enough {
                self.strong.iter_mut().for_each(|strong| strong.inherit(self.recovery.logs(), out));
            }
            if is_enough || self.force_log_recovery(out) {
                self.recovery.recovered(Part::Log, out);
                self.update_recovering();
            }
        }
        // The log determines which acceptors hold the Paxos instances and the registers.
        self.follow_log(out);
        let is_log_current = |host: &Self| {
            host.strong.as_ref().is_none_or(|strong| host.state() == State::Voting && !strong.has_unapplied_acceptors())
        };
        for part in lost {
            let losses = self.losses();
            let is_enough = is_bootstrap
                || is_log_current(self)
                    && (self.has_enough_responses(part) || self.force(part, &self.configuration_of(part), out));
            if is_enough && self.registered.of_part_mut(part).all(|protocol| protocol.recovered(losses, out)) {
                self.recovery.recovered(part, out);
            }
        }
        self.update_recovering();
    }

    /// Whether the peers that have sent this part of their state intersect every quorum in which this node may have
    /// voted. A sole member has no peer to query, and waits for an operator.
    fn has_enough_responses(&self, part: Part) -> bool {
        let has_peers = |members: &Members| members.others(self.id).next().is_some();
        self.configuration_of(part).sets().all(|set| has_peers(set) && self.recovery.has_enough_responses(part, set))
    }

    /// The status of this node's recovery.
    #[must_use]
    pub fn recovery_status(&self) -> Status {
        let mut status = self.recovery.status(|part| {
            let configuration = self.configuration_of(part);
            let lacking = configuration.sets().find(|members| !self.recovery.has_enough_responses(part, members));
            lacking.unwrap_or(&configuration.members).clone()
        });
        // The board itself is transferred by its own protocol.
        if let Some(missing) = status.waits.get_mut(&Part::Board).filter(|missing| missing.silent.is_empty()) {
            missing.silent.extend(self.protocol::<Eventual>().into_iter().flat_map(Eventual::awaited));
        }
        status
    }
}

impl From<Recovery> for Message {
    fn from(message: Recovery) -> Self {
        Self::Recovery(message)
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

impl Host {
    /// A restarted node that is a quorum by itself first listens for former peers, because no other vote would reveal
    /// that its disk was rolled back.
    pub(super) fn listen_if_alone(&mut self) {
        mutant!(SoleMemberLeadsAtOnce => return);
        let Some(log) = self.log() else { return };
        let acceptors = self.cluster().view.as_ref().map_or_else(|| self.members(), |view| &view.acceptors.members);
        let has_run = self.identity().life.start > 1 || log.durable().length() > 0;
        let is_alone = [log.members(), acceptors].iter().any(|quorum| quorum.iter().eq([self.id]));
        if has_run && is_alone {
            self.readmission.listen();
        }
    }

    /// Voids the earlier votes of nodes that have a new incarnation. This must happen even if the reporting message is
    /// ignored: the incarnation is already saved, so no later message would report it as new.
    fn void_earlier_incarnations(&mut self, renewed: Vec<NodeId>, disposition: Disposition) {
        mutant!(LossInIgnoredMessageUntold if disposition != Disposition::Counts => return);
        renewed.into_iter().for_each(|node| self.void_votes(node));
    }

    /// Crash-consistent quorums: once a node has lost state, its earlier messages no longer count.
    pub(super) fn void_votes(&mut self, node: NodeId) {
        mutant!(EarlierVotesCount => return);
        self.recovery.renewed(node);
        self.on_verdict(node, Verdict::of_both(true));
        self.paxos.renewed(node);
        self.strong.iter_mut().for_each(|strong| strong.renewed(node));
        self.registered.each_mut().for_each(|protocol| protocol.renewed(node));
    }

    /// Whether this part of the state is intact, so that the node may send it to a recovering peer. The eventual board
    /// always counts as intact: it has no votes, and its own protocol tracks which peers are complete.
    fn is_intact(&self, part: Part) -> bool {
        mutant!(ForgetfulTells => return true);
        part == Part::Board || !self.recovery.is_lost(part)
    }

    /// Builds a page with the promises and acceptances of the instances. Decided instances are left out if their values
    /// are sent separately.
    fn instance_page(&self, after: Option<&str>, omits_learned: bool) -> Page {
        mutant!(AcceptancesUntold => return Page::Single { rows: Vec::new(), more: false });
        let first = after.map_or(Unbounded, Excluded);
        let weight = |_: &Instance, state: &InstanceState| state.weight();
        let (rows, more) = if omits_learned {
            let all = self.paxos.instances().range::<str, _>((first, Unbounded));
            Page::of(all.filter(|(_, state)| state.decided.is_none()), weight)
        } else {
            Page::of(self.paxos.states_from(first), weight)
        };
        Page::Single { rows, more }
    }

    /// The retired prefixes to send with a page of instances. The receiver needs them, because this node may have
    /// deleted their instances.
    fn retired_prefixes_for(&self, page: Option<&Page>) -> Vec<Instance> {
        mutant!(RecoveryOmitsRetirements => return Vec::new());
        let has_instances = matches!(page, Some(Page::Single { .. }));
        if has_instances { self.paxos.retired().iter().cloned().collect() } else { Vec::new() }
    }

    /// Merges a peer's instances. Also syncs the archive: the copied values replace promises and acceptances, so they
    /// must be equally durable.
    fn inherit_instances(&mut self, rows: &[(Instance, InstanceState)], out: &mut Out) {
        rows.iter().for_each(|(instance, known)| self.paxos.inherit(instance, known, out));
        mutant!(CopiedArchiveUnsynced => return);
        self.paxos.sync_archive(out);
    }

    /// The nodes that form the quorums for a part of the state. For the log, these are the members named in the most
    /// up-to-date response, not this node's contacts. A joint configuration has both member sets.
    fn configuration_of(&self, part: Part) -> Configuration {
        if part.is_founders() {
            return self.acceptors().clone();
        }
        let ids = |set: &Option<Arc<Membership>>| set.as_deref().map(Membership::members).cloned();
        let initial = self.members();
        mutant!(ContactsAreMembers => let initial = self.contacts.members());
        match (self.recovery.newest_log(), &self.strong) {
            (Some(log), _) => {
                let members = ids(&log.members).unwrap_or_else(|| initial.clone());
                mutant!(RecoversFromNewMembersOnly => return members.into());
                Configuration { members, previous: ids(&log.previous) }
            }
            (None, Some(strong)) => strong.log().members().clone().into(),
            (None, None) => initial.clone().into(),
        }
    }
}

/// The page of open instances marks a response as complete. So it may be sent only after all learned values have been
/// sent.
fn may_send_open_instances(learned: Option<&learner::Answer>) -> bool {
    mutant!(RecoversWithoutArchive => return true);
    learned.is_none_or(|learned| !learned.more)
}
