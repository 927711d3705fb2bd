//! Readmission: connects a node's protocols to recovery. It detects state loss, sends state to recovering peers, and
//! applies their responses. [`crate::recovery`] describes the protocol.

mod response;
pub(super) mod transitions;

use log::warn;

pub(super) use self::transitions::{Readmission, is_restoring};
use self::transitions::{Transition, best_log, configuration_of, has_enough_responses, is_forced, salvaged_logs};
use super::bootstrap::{self, Bootstrap};
use super::directory::{self, Cause, is_checked};
use super::{Host, Message, Out, Screening, Sender, State};
use crate::cluster::{Cluster, Issued, Stored};
use crate::durable::InstanceState;
use crate::eventual::Eventual;
use crate::recovery::message::{InquiryResponse, Page, Referral, Verdict};
use crate::recovery::state::{BootId, Part};
use crate::recovery::{DirectoryCheck, Disposition, Message as Recovery, Status};
use crate::service::restore::unreached_number;
use crate::types::{Instance, NodeId};

const STALE_SENDER: &str = "the sender was rolled back, or the message is from an earlier boot";

impl Host {
    /// Handles a message of the recovery protocol.
    pub(super) fn on_recovery(&mut self, sender: &Sender, message: Recovery, out: &mut Out) {
        let (from, identity) = (sender.from, sender.identity.as_deref());
        let boot_id = identity.map(|identity| identity.life);
        match message {
            Recovery::Blank => self.on_blank(from, boot_id, out),
            Recovery::Memory { life, blank, is_invited, initial } => {
                match Bootstrap::on_report(self, life, (blank, is_invited), initial.as_deref()) {
                    Ok(transition) => self.advance_bootstrap(sender, transition, out),
                    Err(reason) => out.ignore(from, reason),
                }
            }
            Recovery::Remember { life, progress } => {
                if self.recovery.on_remember(from, life, progress, out) {
                    self.on_state_loss(out);
                }
            }
            Recovery::Progress { batches } => self.recovery.on_progress(from, batches, out),
            Recovery::Inquire(inquiry) => {
                let is_directory_check = identity.is_some_and(|identity| !is_checked(identity));
                response::respond(self, from, inquiry, is_directory_check, out);
            }
            Recovery::Told(response) => self.on_inquiry_response(from, boot_id, response, out),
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
        self.tick_directory_check(out);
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
        self.recovery.set_forced(is_forced(self));
        self.tick_bootstrap(out);
        if !self.recovery.on_tick() {
            return;
        }
        self.recovery.set_running(self.running_acceptors());
        let targets = Part::ALL.map(|part| match part {
            Part::Log if self.recovery.wants(part) => self.reachable(),
            part => configuration_of(self, part).nodes(),
        });
        targets[Part::Single as usize].others(self.id).for_each(|peer| self.update_page_request(peer));
        self.recovery.ask(|part| targets[part as usize].clone(), out);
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
        let is_notice = matches!(message, Message::Recovery(message) if message.is_rollback_notice());
        let is_check_response = matches!(message, Message::Recovery(Recovery::Told(it)) if it.is_directory_check);
        // A node that has lost all its state cannot trust the boot IDs that it has saved for its peers. It compares the
        // responses to its directory check with each other instead: see `recovery::witnesses`.
        if from == self.id || self.directory.status() == directory::Status::Lost && (is_notice || is_check_response) {
            return Ok(());
        }
        if identity.directory_check == Some(DirectoryCheck::StateLoss) && !is_checked(identity) {
            self.on_peer_without_state(from);
        }
        // A notice gets no notice in return, or two nodes that distrust each other would exchange them forever. In a
        // forced recovery, which needs every member, this node gives way.
        if is_notice && !self.recovery.is_current(from, identity.life) {
            return self.recovery.durable().is_forced().then_some(()).ok_or(STALE_SENDER);
        }
        if !is_checked(identity) {
            let is_stale = self.recovery.rejects(from, identity.life, out);
            return if is_stale { Err(STALE_SENDER) } else { self.screen_unchecked(from, identity, message) };
        }
        let mut renewed = Vec::new();
        let disposition = self.recovery.hear(from, identity, &mut renewed, out);
        renewed.into_iter().for_each(|node| self.void_votes(node));
        match disposition {
            Disposition::Counts => {
                self.admission.on_message(from, self.clock.now_ticks);
                self.on_message_of_accepted_peer(message, out);
                self.recovery.on_progress(from, identity.progress, out);
                Ok(())
            }
            Disposition::Forgotten => Err(STALE_SENDER),
            Disposition::Reminded => {
                self.on_state_loss(out);
                Err("this node was rolled back or wiped")
            }
        }
    }

    /// Handles the discovery that this node has lost all its state.
    pub(super) fn on_state_loss(&mut self, out: &mut Out) {
        self.update_directory(Cause::Begin, out);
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

    // Recovering from the responses.

    /// Sends an inquiry as the response to a call, because a recovering node may have no address of any current member.
    pub(super) fn reply_with_inquiry(&mut self, from: NodeId, message: &Message, out: &mut Out) {
        let is_response = matches!(message, Message::Recovery(Recovery::Told(_)));
        if self.recovery.wants(Part::Log) && !is_response && !self.reachable().contains(from) {
            self.recovery.inquire(Part::Log, from, out);
        }
    }

    fn on_inquiry_response(&mut self, from: NodeId, boot_id: Option<BootId>, response: InquiryResponse, out: &mut Out) {
        if self.is_boot_id_unsaved(&response) && self.recovery.detect_repeated_start(from, &response, out) {
            return self.on_state_loss(out);
        }
        self.on_accepted(from, out);
        let learned = response.learned.as_deref();
        if response.is_directory_check && self.directory.status() != directory::Status::Lost
            || !self.recovery.expects(from, &response)
            || learned.is_some_and(|page| self.paxos.is_stale(page))
        {
            return;
        }
        if boot_id.is_some_and(|boot_id| !self.recovery.check_responder(from, boot_id, &response)) {
            return out.ignore(from, "another responder has seen a later state of the sender");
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
        if response.referral.is_some() {
            self.apply_referral(&response, out);
        }
        self.update_page_request(from);
        if has_advanced && response.page.is_none() {
            self.recovery.inquire_again(Part::Single, from, out);
        }
        if response.part == Part::Log && self.is_repair_stuck() {
            self.strong.iter_mut().for_each(|strong| strong.mark_responsive(from));
        }
        self.recovery.take_page(from, response, out);
        if self.is_repair_stuck() && has_enough_responses(self, Part::Log) {
            self.recovery.give_up_log(out);
            self.strong.iter_mut().for_each(|strong| strong.on_log_lost(out));
        }
        self.recover(out);
    }

    /// Whether the sender of this response cannot have saved the boot ID of this process.
    fn is_boot_id_unsaved(&self, response: &InquiryResponse) -> bool {
        matches!(self.directory.status(), directory::Status::Restarted | directory::Status::Copied)
            && response.is_directory_check
            && self.recovery.durable().is_unchecked()
    }

    fn is_repair_stuck(&self) -> bool {
        self.log().is_some_and(|log| log.is_repair_stuck())
    }

    /// Updates the catch-up request that accompanies the next inquiry to a peer.
    fn update_page_request(&mut self, peer: NodeId) {
        self.recovery.set_page_request(peer, self.paxos.recovery_request(peer));
    }

    /// Records the nodes that a response names.
    fn apply_referral(&mut self, response: &InquiryResponse, out: &mut Out) {
        let Referral { members, initial } = response.referral.as_deref().cloned().unwrap_or_default();
        let log = if let Some(Page::Log(log)) = &response.page { Some(log) } else { None };
        let in_log = log.into_iter().flat_map(|log| log.previous.iter().chain(&log.members));
        in_log.chain(&members).for_each(|named| self.contacts.add_referral(named));
        let agrees = bootstrap::agrees_on(self, initial.as_deref());
        let mut stored = self.recovery.durable().cluster.clone();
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
        if self.directory.status() != directory::Status::Accepted {
            return self.update_directory(Cause::Responses, out);
        }
        let mut lost = self.recovery.durable().forgotten.clone();
        if lost.remove(&Part::Log) {
            self.advance(Part::Log, out);
        }
        self.follow_log(out);
        lost.into_iter().for_each(|part| self.advance(part, out));
        self.update_recovering();
    }

    /// Carries out the next transition of a lost part.
    fn advance(&mut self, part: Part, out: &mut Out) {
        let transition;
        (transition, self.readmission) = self.readmission.step(self, part);
        match (transition, part) {
            (Transition::Wait, _) => return,
            (Transition::ReplaceClusterId(id), _) => {
                warn!("forced recovery: continuing with what the members still have; cluster {id} gets a new ID");
                self.save_cluster(Cluster { id: Some(id.successor()), ..self.cluster().clone() }, out);
                return self.recovery.discard_responses();
            }
            (Transition::Readmit, Part::Log) => {
                self.strong.iter_mut().for_each(|strong| strong.inherit(self.recovery.logs(), out));
            }
            (Transition::Force(_), Part::Log) => {
                self.skip_lost_numbers(out);
                let logs = salvaged_logs(self).unwrap_or_default();
                if best_log(&logs).is_some_and(|best| best.members.is_none()) {
                    self.adopt_contacts(out);
                }
                let logs = || logs.iter().map(|(node, log)| (*node, log));
                self.strong.iter_mut().for_each(|strong| strong.inherit(logs(), out));
            }
            (Transition::Force(nodes), _) if nodes.len() == 1 => {
                self.registered.of_part_mut(part).for_each(|protocol| protocol.founded());
            }
            // The pages of the other parts were merged as they arrived.
            (Transition::Readmit | Transition::Force(_), _) => {}
        }
        if let Some(strong) = &self.strong {
            self.registered.of_part_mut(part).for_each(|protocol| protocol.meet(strong.log().members(), out));
        }
        let losses = self.losses();
        if self.registered.of_part_mut(part).all(|protocol| protocol.recovered(losses, out)) {
            self.recovery.recovered(part, out);
        }
        if part == Part::Log {
            self.update_recovering();
        }
    }

    /// The status of this node's recovery.
    #[must_use]
    pub fn recovery_status(&self) -> Status {
        let mut status = self.recovery.status(|part| {
            let configuration = configuration_of(self, part);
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
    /// Lost entries may have issued any number of fencing tokens and item IDs, so a forced recovery skips as many as a
    /// restore does. Every quorum that lacks those entries includes this node, and so learns the numbers.
    fn skip_lost_numbers(&mut self, out: &mut Out) {
        mutant!(ForcedRecoveryReusesNumbers => return);
        // A restore has skipped them already, perhaps only as far as the operator has asked for.
        if is_restoring(self) {
            return;
        }
        let applied = self.strong.as_ref().map_or(0, |strong| strong.services().highest_number());
        let number = unreached_number(applied.max(self.cluster().issued.highest()), 0, self.options.started_ms);
        self.save_issued(Issued { token: number, item: number }, out);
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

    /// Merges a peer's instances. Also syncs the archive: the copied values replace promises and acceptances, so they
    /// must be equally durable.
    fn inherit_instances(&mut self, rows: &[(Instance, InstanceState)], out: &mut Out) {
        rows.iter().for_each(|(instance, known)| self.paxos.inherit(instance, known, out));
        mutant!(CopiedArchiveUnsynced => return);
        self.paxos.sync_archive(out);
    }
}
