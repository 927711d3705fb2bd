//! The directory check: a process asks the members about its data directory before any peer relies on that directory.
//!
//! A node may have started on the wrong directory: an empty mount point, or an old copy. A peer that saved the boot ID
//! of that start would later report the real directory as rolled back. So the messages of a new process carry a
//! [`DirectoryCheck`] mark, and **a peer saves no boot ID from a marked message, and counts no vote in it.** The
//! process sends inquiries about the log, and removes the mark when the responses allow that:
//!
//! | status | the directory | it is accepted when |
//! |---|---|---|
//! | `Lost` | is empty, or has lost all its state | N − m + 1 members that have their state have responded, and none knows that another was rolled back |
//! | `Restarted` | has state | every member has accepted the boot ID or is absent, and N − m + 1 members, including this node, have accepted it |
//! | `Copied` | has state, in files that were copied | every member has accepted the boot ID |
//!
//! No timer makes a member absent. It is absent if it refuses the connection, if the transport gives up on it, or if it
//! reports that it knows no later state of this node.
//!
//! [`Directory::next_status`] is the only function that decides a status. `synod::guide::state` explains why the check
//! protects every other directory.
//!
//! # Caveats
//!
//! A forced recovery has the operator's consent, and needs the response of every member. So it has no directory check,
//! and its inquiries end the check of the other members, unless they run on copies.

use std::collections::{BTreeMap, BTreeSet};

use super::readmission::transitions::{has_enough_responses, is_forced};
use super::{Host, Message, Out, Screening};
use crate::recovery::message::Inquiry;
use crate::recovery::state::Part;
use crate::recovery::{DirectoryCheck, Identity, Message as Recovery};
use crate::types::NodeId;

/// How often a node that has its state repeats its inquiry, in ticks.
const ASK_TICKS: u64 = 5;
/// For how many ticks a member's response counts towards the check of a node that has lost its state.
const RESPONSE_TICKS: u64 = 50;

/// The status of this process's data directory: see the module's table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Status {
    Lost,
    Restarted,
    Copied,
    #[default]
    Accepted,
}

impl Status {
    /// The mark on the node's messages.
    const fn mark(self) -> Option<DirectoryCheck> {
        match self {
            Self::Lost => Some(DirectoryCheck::StateLoss),
            Self::Restarted | Self::Copied => Some(DirectoryCheck::Restart),
            Self::Accepted => None,
        }
    }
}

/// What may change the [`Status`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cause {
    /// The process has started, or has found out that it has lost its state.
    Begin,
    /// The members' responses may have changed.
    Responses,
    /// A peer that reaches a majority needs this node's vote.
    VoteRequest,
    /// The check is not needed: an operator has created the cluster or forces a recovery, or this process has passed
    /// it.
    Waiver,
}

/// This process's directory check.
#[derive(Debug, Clone, Default)]
pub(super) struct Directory {
    status: Status,
    /// Whether the directory's files were copied since the members last accepted it.
    is_copy: bool,
    /// Whether a peer without the directory check may have saved this start.
    has_met_unsupported_peer: bool,
    /// The members that have accepted this node's boot ID, each with the tick of its last response.
    accepted: BTreeMap<NodeId, u64>,
    /// The members that cannot reveal a rollback.
    absent: BTreeSet<NodeId>,
    /// The addresses at which members have not been reached: `true` stands for the one in the start options, if the log
    /// has another.
    failed: BTreeSet<(NodeId, bool)>,
}

/// What a message may do while the members have not accepted its sender's directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    /// It requests a vote, casts one, or copies votes, so a quorum may come to depend on it. It is ignored.
    Vote,
    /// It reports something of its sender's state, without a vote. It counts unless the sender has lost that state.
    Evidence,
    /// It counts from any sender.
    Harmless,
}

impl Directory {
    pub(super) const fn status(&self) -> Status {
        self.status
    }

    /// The transition function.
    fn next_status(&self, host: &Host, cause: Cause) -> Status {
        use Status::{Accepted, Copied, Lost, Restarted};
        let has_heard_all = || self.awaited_members(host).is_empty();
        match (self.status, cause) {
            (_, Cause::Begin) if is_forced(host) => Accepted,
            (_, Cause::Begin) if host.recovery.has_lost_all() => Lost,
            (_, Cause::Begin) if !checks_restart(host) => Accepted,
            (_, Cause::Begin) if self.needs_every_member() => Copied,
            (_, Cause::Begin) => Restarted,
            (Lost, Cause::Responses) if has_enough_responses(host, Part::Log) => Accepted,
            (Restarted, Cause::Responses) if has_heard_all() && self.has_enough_acceptances(host) => Accepted,
            (Restarted, Cause::VoteRequest) | (Copied, Cause::Responses) if has_heard_all() => Accepted,
            (Lost | Restarted, Cause::Waiver) => Accepted,
            (status, Cause::Responses | Cause::VoteRequest | Cause::Waiver) => status,
        }
    }

    /// The members that may still report that this node was rolled back.
    fn awaited_members(&self, host: &Host) -> Vec<NodeId> {
        let is_excused = |member: &NodeId| self.status != Status::Copied && self.is_absent(host, *member);
        let others = host.current_members().others(host.id);
        others.filter(|member| !self.accepted.contains_key(member) && !is_excused(member)).collect()
    }

    fn has_enough_acceptances(&self, host: &Host) -> bool {
        let members = host.current_members();
        let accepting = members.iter().filter(|member| *member == host.id || self.accepted.contains_key(member));
        accepting.count() >= members.blocking()
    }

    /// Records that a member knows no later state of this node, although it has not accepted the node.
    pub(super) fn excuse(&mut self, member: NodeId) {
        self.absent.insert(member);
    }
}

impl Host {
    /// Records whether this start has passed its directory check; if it has not, the next process repeats it. Called
    /// before the first input of a process, and when a full disk has room again.
    pub fn save_directory_status(&mut self, out: &mut Out) {
        let counts = self.directory.has_met_unsupported_peer;
        match (self.directory.status, self.recovery.durable().is_unchecked()) {
            (Status::Restarted | Status::Copied, false) if !counts => self.recovery.note_unchecked(out),
            (status, true) if counts || status == Status::Accepted => self.recovery.save_checked(out),
            _ => {}
        }
    }

    /// Notifies the host that a peer runs a release without the directory check. That peer has saved this start before
    /// it was refused, so the next process must not repeat the start. The start of a copy still does not count, because
    /// an unnecessary recovery is better than an undetected rollback.
    pub fn on_unsupported_peer(&mut self, out: &mut Out) {
        if self.directory.status == Status::Restarted {
            self.directory.has_met_unsupported_peer = true;
            self.save_directory_status(out);
        }
    }

    /// Notifies a host that has just started that the files of its directory are copies.
    pub fn on_copied_directory(&mut self) {
        self.directory.is_copy = true;
        self.update_directory(Cause::Begin, &mut Out::default());
    }

    /// Whether the directory's files were copied, and the members have not accepted them yet.
    #[must_use]
    pub const fn is_on_copy(&self) -> bool {
        self.directory.is_copy
    }

    /// Called before each tick. `has_given_up` tells whether the transport has given up on a peer.
    pub fn set_unreachable(&mut self, has_given_up: impl Fn(NodeId) -> bool) {
        for member in self.witnesses_to_reach().into_iter().filter(|member| has_given_up(*member)) {
            self.on_unreachable(member);
        }
    }

    /// The members that a restarted node is still trying to reach.
    fn witnesses_to_reach(&self) -> Vec<NodeId> {
        if self.directory.status == Status::Restarted { self.directory.awaited_members(self) } else { Vec::new() }
    }

    /// The members whose present address the node must keep using, because the transport has not given up on it.
    pub(super) fn pinned_routes(&self) -> Vec<NodeId> {
        let has_failed =
            |member: &NodeId| self.directory.failed.contains(&(*member, self.contacts.uses_listed(*member)));
        self.witnesses_to_reach().into_iter().filter(|member| !has_failed(member)).collect()
    }

    /// Records that a member is not at its present address. It is absent only once its other address has failed too.
    fn on_unreachable(&mut self, member: NodeId) {
        let is_listed = self.contacts.uses_listed(member);
        self.directory.failed.insert((member, is_listed));
        if self.contacts.has_two_addresses(member) && !self.directory.failed.contains(&(member, !is_listed)) {
            self.contacts.try_other_address(member);
        } else {
            self.directory.excuse(member);
        }
    }

    /// The members for which a node on a copied directory is waiting.
    pub(super) fn members_awaited_by_copy(&self) -> Vec<NodeId> {
        if self.directory.status == Status::Copied { self.directory.awaited_members(self) } else { Vec::new() }
    }

    /// Carries out the transition that this cause leads to.
    pub(super) fn update_directory(&mut self, cause: Cause, out: &mut Out) {
        let (before, status) = (self.directory.status, self.directory.next_status(self, cause));
        if status == before && cause != Cause::Begin {
            return;
        }
        if (before, cause) == (Status::Lost, Cause::Responses) {
            self.recovery.adopt_peer_states(out).into_iter().for_each(|renewed| self.void_votes(renewed));
        }
        let is_copy = self.directory.is_copy && status != Status::Accepted;
        self.directory = Directory { status, is_copy, ..Directory::default() };
        self.recovery.set_directory_check(status.mark());
        // A check begins while the host is created, and that can save nothing.
        if cause != Cause::Begin {
            self.save_directory_status(out);
        }
        // The responders have not saved this node's incarnation, so their responses cannot readmit it.
        self.recovery.discard_responses();
    }

    /// Continues the check of the process that this host replaces after a failed save.
    pub(super) fn resume_directory_check(&mut self, before: &Directory) {
        // The failed save may have been the end of the check.
        let has_passed = before.status == Status::Accepted && !self.recovery.durable().is_unchecked();
        if before.is_copy {
            self.on_copied_directory();
        } else if has_passed && !self.recovery.has_lost_all() {
            self.update_directory(Cause::Waiver, &mut Out::default());
        }
        self.directory.has_met_unsupported_peer = before.has_met_unsupported_peer;
    }

    /// Repeats the inquiries of a node that has its state. A node that has lost its state sends inquiries anyway.
    pub(super) fn tick_directory_check(&mut self, out: &mut Out) {
        match self.directory.status {
            Status::Restarted | Status::Copied if self.clock.now_ticks % self.clock.timeout(ASK_TICKS) == 1 => {
                let incarnation = self.identity().life.incarnation;
                let inquiry = Inquiry { part: Part::Log, incarnation, after: None, learn: None, is_forced: false };
                let others = self.current_members().others(self.id);
                let missing = others.filter(|member| !self.directory.accepted.contains_key(member));
                missing.for_each(|member| out.send(member, Recovery::Inquire(inquiry.clone())));
            }
            Status::Lost => self.expire_responses(),
            Status::Restarted | Status::Copied | Status::Accepted => {}
        }
        self.update_directory(Cause::Responses, out);
    }

    /// Records that a peer has responded to an inquiry, which shows that the peer accepts this node's boot ID.
    pub(super) fn on_accepted(&mut self, peer: NodeId, out: &mut Out) {
        if self.directory.status != Status::Accepted {
            self.directory.accepted.insert(peer, self.clock.now_ticks);
            self.update_directory(Cause::Responses, out);
        }
    }

    /// Records that a peer's address has refused the connection.
    pub(super) fn on_peer_down(&mut self, peer: NodeId) {
        if self.directory.status == Status::Restarted {
            self.on_unreachable(peer);
        }
        self.withdraw_acceptance(peer);
    }

    /// Records that a peer has lost its state.
    pub(super) fn on_peer_without_state(&mut self, peer: NodeId) {
        self.directory.excuse(peer);
        self.withdraw_acceptance(peer);
    }

    fn withdraw_acceptance(&mut self, peer: NodeId) {
        if self.directory.accepted.remove(&peer).is_some() {
            self.recovery.discard_responses_of(peer);
        }
    }

    /// Handles a message of a peer whose own directory is accepted. A restarted node may be unable to collect enough
    /// responses: it may not know the current members, or may reach only the leader. A request about the log is enough
    /// instead, because it shows that its sender reaches a majority. A removed acceptor gets no requests about the log,
    /// so there any request counts.
    pub(super) fn on_message_of_accepted_peer(&mut self, message: &Message, out: &mut Out) {
        if self.directory.status == Status::Accepted {
            return;
        }
        let inquiry = if let Message::Recovery(Recovery::Inquire(inquiry)) = message { Some(inquiry) } else { None };
        let is_request = inquiry.is_some() || self.role_of(message) == Role::Vote;
        if inquiry.is_some_and(|inquiry| inquiry.is_forced) {
            self.update_directory(Cause::Waiver, out);
        } else if is_request && (matches!(message, Message::Log(_)) || !self.current_members().contains(self.id)) {
            self.update_directory(Cause::VoteRequest, out);
        }
    }

    /// Rejects a message whose sender's directory is not accepted yet, unless no quorum can come to depend on it.
    pub(super) fn screen_unchecked(&self, from: NodeId, sender: &Identity, message: &Message) -> Screening {
        // The eventual board must learn of a state loss before it handles the sender's messages.
        let has_new_incarnation = sender.life.incarnation != self.recovery.peer(from).life.incarnation;
        let has_state = sender.directory_check == Some(DirectoryCheck::Restart)
            && !(has_new_incarnation && matches!(message, Message::Registered(_)));
        let counts = match self.role_of(message) {
            Role::Harmless => true,
            Role::Evidence => has_state,
            // Two-phase commit needs no majority, so it goes on if too few members are running to end the check.
            Role::Vote => has_state && message.is_of_two_phase_commit() && !self.can_end_check_of(from),
        };
        counts.then_some(()).ok_or("the members have not accepted the sender's data directory yet")
    }

    /// Whether enough members are running to accept the boot ID of this peer.
    fn can_end_check_of(&self, peer: NodeId) -> bool {
        let is_running = |node: &NodeId| [self.id, peer].contains(node) || self.admission.is_running(*node, self.clock);
        self.current_members().iter().filter(is_running).count() >= self.current_members().blocking()
    }

    fn role_of(&self, message: &Message) -> Role {
        let vote_if = |is_vote| if is_vote { Role::Vote } else { Role::Evidence };
        match message {
            // The election has no votes, and shows operators that the sender is running.
            Message::Bully(_) => Role::Harmless,
            // A repair verifies the entries by their hash, and the sender may have their last intact copy.
            Message::Log(message) if message.has_entries_for_repair() => Role::Harmless,
            Message::Log(message) => vote_if(!message.is_transfer()),
            // The periodic messages of Paxos copy learned values.
            Message::Paxos(message) => vote_if(!message.is_periodic()),
            Message::Strong(message) => vote_if(message.reports_copy()),
            // A vote in two-phase commit moves money, so the receiver must be able to detect a later rollback.
            Message::Registered(registered) => vote_if(
                message.is_of_two_phase_commit() || self.registered.part_of(registered).is_some_and(Part::is_founders),
            ),
            Message::Recovery(message) => role_in_recovery(message),
            Message::Elsewhere => Role::Evidence,
        }
    }
}

fn role_in_recovery(message: &Recovery) -> Role {
    match message {
        Recovery::Blank | Recovery::Memory { .. } | Recovery::Inquire(Inquiry { part: Part::Log, .. }) => {
            Role::Harmless
        }
        // Admission handles these before the directory matters.
        Recovery::Probe { .. } | Recovery::Present { .. } | Recovery::Refused { .. } => Role::Harmless,
        Recovery::Remember { .. } => Role::Evidence,
        Recovery::Told(response) if response.is_directory_check => Role::Evidence,
        Recovery::Inquire(_) | Recovery::Told(_) => Role::Vote,
        Recovery::Progress { .. } | Recovery::Compare { .. } | Recovery::Compared { .. } => Role::Vote,
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Whether a node saves the identity of this sender, and counts its votes.
pub(super) fn is_checked(sender: &Identity) -> bool {
    mutant!(LossSavedAtOnce => return true);
    sender.directory_check.is_none()
}

/// A directory that looks intact may be an old copy. A lab node skips the check, so that it votes at once.
fn checks_restart(host: &Host) -> bool {
    mutant!(RestartSkipsCheck => return false);
    !host.is_lab() && host.strong.is_some() && host.identity().life.start > 0
}

impl Directory {
    /// Any member may be the only witness that a copy is out of date.
    fn needs_every_member(&self) -> bool {
        mutant!(CopyTrusted => return false);
        self.is_copy
    }

    /// A witness may be far away, so only the transport decides that a silent member is absent.
    fn is_absent(&self, host: &Host, member: NodeId) -> bool {
        mutant!(TimerOutvotesWitness if host.clock.now_ticks >= host.clock.timeout(30) => return true);
        self.absent.contains(&member)
    }
}

impl Host {
    /// Discards old responses. A member that has stopped responding must not help to end the check, because it could
    /// not take part in the readmission that follows.
    fn expire_responses(&mut self) {
        mutant!(CrashedPeerReadmits => return);
        let oldest = self.clock.now_ticks.saturating_sub(self.clock.timeout(RESPONSE_TICKS));
        for (peer, _) in self.directory.accepted.extract_if(.., |_, responded| *responded < oldest) {
            self.recovery.discard_responses_of(peer);
        }
    }
}
