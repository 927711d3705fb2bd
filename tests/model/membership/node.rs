//! The protocol: everything that one node decides from its own state and the messages that it receives.

use super::Defect;
use super::log::{Entry, Epoch, Log};
use crate::quorum::{Configuration, Incarnations, NodeId, PerNode, Set};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) defect: Option<Defect>,
    pub(super) options: Options,
    /// The node's role. A restart resets it, and keeps only whether the node is empty or recovering. All other fields
    /// are durable.
    pub(super) role: Role,
    pub(super) identity: Identity,
    pub(super) incarnations: Incarnations,
    pub(super) promised: Epoch,
    pub(super) log: Log,
    /// The 1-based position of the node's corrupt entry, if any. While it is set, the node is repairing its log.
    pub(super) corrupt: Option<u8>,
}

/// `--member` and `--join`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Options {
    pub(super) contacts: Set,
    pub(super) joins: bool,
}

/// The contents of the file `cluster`. Each field is `None` until the node has learned it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct Identity {
    pub(super) initial: Option<Set>,
    pub(super) id: Option<u8>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum Role {
    Empty {
        /// The contacts that have reported that they are also empty and have the same contact list.
        agreed: Set,
    },
    Recovering {
        reports: PerNode<Option<Report>>,
    },
    #[default]
    Follower,
    /// The node campaigns for the epoch that it has promised.
    Candidate {
        promises: PerNode<Option<Log>>,
    },
    Leader {
        /// The length of the log when the epoch began.
        start: u8,
        /// The length that each follower has accepted in this epoch.
        accepted: PerNode<Option<u8>>,
        /// Whether the leader has committed an entry in this epoch, and its last membership change is committed.
        is_settled: bool,
    },
}

/// A response to a recovering node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Report {
    /// The state of a voting node. Its configuration is derived from the first `visible` entries, which is the whole
    /// log unless a defect is enabled.
    Answer { promised: Epoch, log: Log, visible: u8 },
    /// The response of a non-voting node.
    Abstention,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Message {
    pub(super) from: NodeId,
    pub(super) to: NodeId,
    pub(super) identity: Identity,
    incarnations: Incarnations,
    pub(super) body: Body,
}

/// Requests and their responses. `echo` is the incarnation of the node that asked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Body {
    Probe,
    /// The contacts of the sender, if it is empty.
    Probed {
        echo: u8,
        contacts: Option<Set>,
    },
    Inquire,
    Report {
        echo: u8,
        report: Report,
    },
    Prepare(Epoch),
    Promise(Epoch, Log),
    Accept(Log),
    Accepted(Epoch, u8),
}

impl Node {
    pub(super) const fn has_lost_state(&self) -> bool {
        matches!(self.role, Role::Empty { .. } | Role::Recovering { .. })
    }

    pub(super) const fn votes(&self) -> bool {
        !self.has_lost_state() && self.corrupt.is_none()
    }

    pub(super) fn configuration(&self) -> Configuration {
        self.configuration_of(&self.log)
    }

    fn configuration_of(&self, log: &Log) -> Configuration {
        let configuration = log.configuration(self.identity.initial.unwrap_or_default());
        if self.has_bug(Defect::NoJointPhase) {
            Configuration { old: configuration.new, ..configuration }
        } else {
            configuration
        }
    }

    fn has_bug(&self, defect: Defect) -> bool {
        self.defect == Some(defect)
    }

    // Messages.

    /// The nodes to which this node sends requests in its role; one that has lost state may query any of `all`.
    pub(super) fn targets(&self, all: Set) -> Set {
        let targets = match &self.role {
            Role::Empty { .. } | Role::Recovering { .. } => all,
            Role::Follower => Set::EMPTY,
            Role::Candidate { promises } => {
                let named = promises.values().flatten().map(|log| self.configuration_of(log).nodes());
                named.fold(Set::EMPTY, |a, b| a | b) & promises.matching(Option::is_none)
            }
            // A removed node also receives the second membership entry, which completes its removal.
            Role::Leader { .. } => {
                self.configuration_of(&self.log.prefix(self.log.len() - 1)).nodes() | self.configuration().nodes()
            }
        };
        targets.without(self.id)
    }

    pub(super) fn request(&self, to: NodeId) -> Option<Message> {
        let body = match self.role {
            Role::Empty { .. } => Body::Probe,
            Role::Recovering { .. } => Body::Inquire,
            Role::Follower => return None,
            Role::Candidate { .. } => Body::Prepare(self.promised),
            Role::Leader { .. } => Body::Accept(self.log),
        };
        Some(self.message(to, body))
    }

    const fn message(&self, to: NodeId, body: Body) -> Message {
        Message { from: self.id, to, identity: self.identity, incarnations: self.incarnations, body }
    }

    /// Handles a message, and returns the response.
    pub(super) fn receive(&mut self, message: &Message) -> Option<Message> {
        if !self.read_header(message) {
            return None;
        }
        let (from, incarnation) = (message.from, message.incarnations[message.from]);
        let response = match message.body {
            Body::Probe => {
                let contacts = matches!(self.role, Role::Empty { .. }).then_some(self.options.contacts);
                Body::Probed { echo: incarnation, contacts }
            }
            Body::Inquire => Body::Report { echo: incarnation, report: self.report()? },
            Body::Prepare(epoch) => (self.votes() && self.promise(epoch)).then_some(Body::Promise(epoch, self.log))?,
            Body::Accept(log) => self.accept(&log)?,
            response => {
                self.count_response(from, response);
                return None;
            }
        };
        Some(self.message(from, response))
    }

    /// Merges the sender's cluster identity and crash vector. Returns false if the message must be ignored.
    fn read_header(&mut self, message: &Message) -> bool {
        let from = message.from;
        if self.identity.conflicts_with(message.identity) || message.incarnations[from] < self.incarnations[from] {
            return false;
        }
        if matches!(self.role, Role::Empty { .. }) {
            let is_empty = matches!(message.body, Body::Probe | Body::Probed { contacts: Some(_), .. });
            if message.identity.initial.is_none() && (is_empty || !self.options.contacts.contains(from)) {
                return true;
            }
            self.begin_recovery();
        }
        self.learn_identity(message.identity);
        for renewed in self.incarnations.merge(&message.incarnations) {
            match &mut self.role {
                _ if self.defect == Some(Defect::EarlierVotesCount) => {}
                Role::Recovering { reports } => reports[renewed] = None,
                Role::Candidate { promises } => promises[renewed] = None,
                Role::Leader { accepted, .. } => accepted[renewed] = None,
                Role::Empty { .. } | Role::Follower => {}
            }
        }
        true
    }

    /// Counts a response only if it refers to this node's current incarnation or epoch.
    fn count_response(&mut self, from: NodeId, response: Body) {
        let (incarnation, promised) = (self.incarnations[self.id], self.promised);
        let (any_echo, any_epoch) =
            (self.has_bug(Defect::StaleResponseCounts), self.has_bug(Defect::StalePromiseCounts));
        match (&mut self.role, response) {
            (Role::Empty { agreed }, Body::Probed { echo, contacts })
                if (echo == incarnation || any_echo) && contacts == Some(self.options.contacts) =>
            {
                *agreed = agreed.with(from);
            }
            (Role::Recovering { reports }, Body::Report { echo, report }) if echo == incarnation || any_echo => {
                reports[from] = Some(report);
            }
            (Role::Candidate { promises }, Body::Promise(epoch, log)) if epoch == promised || any_epoch => {
                promises[from] = Some(log);
            }
            (Role::Leader { accepted, .. }, Body::Accepted(epoch, len)) if epoch == promised => {
                accepted[from] = accepted[from].max(Some(len));
            }
            _ => {}
        }
    }

    fn learn_identity(&mut self, other: Identity) {
        self.identity =
            Identity { initial: self.identity.initial.or(other.initial), id: self.identity.id.or(other.id) };
        // The options are never read again, so clear them to reduce the state space.
        if self.identity.initial.is_some() && !(self.has_bug(Defect::ContactsAreMembers) && self.has_lost_state()) {
            self.options = Options::default();
        }
    }

    // Start, bootstrap and readmission.

    /// Starts the process: drops the volatile state. A node that lost state takes a new incarnation.
    pub(super) fn start(&mut self, options: Options) {
        self.options = options;
        match self.role {
            Role::Empty { .. } if !options.joins => {
                self.incarnations[self.id] += 1;
                self.role = Role::Empty { agreed: Set::EMPTY };
            }
            Role::Empty { .. } | Role::Recovering { .. } => self.begin_recovery(),
            _ => self.role = Role::Follower,
        }
        self.learn_identity(self.identity);
    }

    pub(super) fn begin_recovery(&mut self) {
        self.incarnations[self.id] += 1;
        self.role = Role::Recovering { reports: PerNode::default() };
    }

    pub(super) fn may_bootstrap(&self) -> bool {
        matches!(self.role, Role::Empty { agreed } if agreed.with(self.id).includes(self.options.contacts))
    }

    pub(super) fn bootstrap(&mut self) {
        self.role = Role::Follower;
        self.learn_identity(Identity { initial: Some(self.options.contacts), id: None });
    }

    fn report(&self) -> Option<Report> {
        let Self { promised, log, .. } = *self;
        Some(match (&self.role, self.corrupt) {
            (Role::Empty { .. }, _) => return None,
            (Role::Recovering { .. }, _) => Report::Abstention,
            (_, None) => Report::Answer { promised, log, visible: log.len() },
            (_, Some(position)) if self.has_bug(Defect::CorruptNodeResponds) => {
                Report::Answer { promised, log, visible: position - 1 }
            }
            (_, Some(_)) => Report::Abstention,
        })
    }

    /// The promise and the log with which this node may vote again; `None` until enough peers have responded.
    pub(super) fn readmission(&self) -> Option<(Epoch, Log)> {
        let Role::Recovering { reports } = &self.role else { return None };
        if self.has_bug(Defect::SoleMemberTrustsItself) && self.configuration().nodes() == Set::of(&[self.id]) {
            return Some((self.promised, self.log));
        }
        let (mut highest, mut best) = (self.promised, None::<(Log, u8)>);
        for report in reports.values().flatten() {
            if let Report::Answer { promised, log, visible } = *report {
                highest = highest.max(promised);
                if best.is_none_or(|(best, _)| log.rank() > best.rank()) {
                    best = Some((log, visible));
                }
            }
        }
        let voters_reporting = reports.matching(|report| matches!(report, Some(Report::Answer { .. })));
        let are_enough = best.is_some_and(|(log, visible)| {
            let configuration = if self.has_bug(Defect::ContactsAreMembers) && self.options.contacts != Set::EMPTY {
                log.configuration(self.options.contacts)
            } else {
                self.configuration_of(&log.prefix(visible))
            };
            configuration.is_covered_by(voters_reporting)
        });
        best.filter(|_| are_enough).map(|(log, _)| (highest, log))
    }

    pub(super) fn readmit(&mut self) {
        if let Some((promised, log)) = self.readmission() {
            (self.promised, self.log, self.role) = (promised, log, Role::Follower);
            self.learn_identity(self.identity);
        }
    }

    /// Whether `source` has an intact copy of this node's corrupt entry. The hash chain covers the entries before it.
    pub(super) fn can_repair_from(&self, source: &Self) -> bool {
        self.corrupt.is_some_and(|position| self.log.shared_len(&source.log) >= position)
            && source.corrupt != self.corrupt
    }

    // Sequence Paxos.

    pub(super) fn may_campaign(&self) -> bool {
        self.votes() && self.configuration().new.contains(self.id)
    }

    pub(super) fn campaign(&mut self, round: u8) {
        self.promised = Epoch { round, node: self.id };
        let mut promises = PerNode::default();
        promises[self.id] = Some(self.log);
        self.role = Role::Candidate { promises };
    }

    fn promise(&mut self, epoch: Epoch) -> bool {
        if epoch > self.promised {
            (self.promised, self.role) = (epoch, Role::Follower);
        }
        epoch == self.promised
    }

    /// The best log among the promises, if they are a quorum of its configuration.
    pub(super) fn log_to_adopt(&self) -> Option<Log> {
        let Role::Candidate { promises } = &self.role else { return None };
        let best = promises.values().flatten().max_by_key(|log| log.rank())?;
        let configuration = self.configuration_of(best);
        (configuration.new.contains(self.id) && configuration.is_quorum(promises.matching(Option::is_some)))
            .then_some(*best)
    }

    /// Begins the epoch with the adopted log.
    pub(super) fn lead(&mut self, log: Log) {
        self.log = log;
        self.log.accepted = self.promised;
        self.role = Role::Leader { start: log.len(), accepted: PerNode::default(), is_settled: false };
    }

    /// Replaces the log with the leader's, unless the message is stale. This also repairs a corrupt entry.
    fn accept(&mut self, log: &Log) -> Option<Body> {
        if self.has_lost_state() || !self.promise(log.accepted) {
            return None;
        }
        if log.rank() >= self.log.rank() {
            (self.log, self.corrupt) = (*log, None);
        }
        self.votes().then_some(Body::Accepted(log.accepted, self.log.len()))
    }

    /// The length that a quorum has accepted in this leader's epoch.
    fn chosen_len(&self) -> Option<u8> {
        let Role::Leader { start, accepted, is_settled } = &self.role else { return None };
        let mut configuration = self.configuration();
        if self.has_bug(Defect::CommitIndexEndsChange) && !is_settled && self.log.membership_len() > 0 {
            configuration = self.configuration_of(&self.log.prefix(self.log.membership_len() - 1));
        }
        let holders = |len| accepted.matching(|theirs| *theirs >= Some(len)).with(self.id);
        (*start..=self.log.len()).rev().find(|&len| configuration.is_quorum(holders(len)))
    }

    /// Returns the committed entries, if this node leads and has any. A membership change is committed only with its
    /// second entry.
    pub(super) fn commit(&mut self) -> Option<Log> {
        let mut committed = self.log.prefix(self.chosen_len()?);
        if self.configuration_of(&committed).is_joint() {
            committed = committed.prefix(committed.membership_len() - 1);
        }
        if let Some(Entry::Id(id)) = committed.entries().next() {
            self.learn_identity(Identity { initial: None, id: Some(id) });
        }
        if let Role::Leader { is_settled, .. } = &mut self.role {
            *is_settled |= committed.len() >= self.log.membership_len();
        }
        Some(committed)
    }

    /// Whether this node leads and takes writes. It stops once its own removal is committed.
    pub(super) fn may_write(&self) -> bool {
        let Role::Leader { is_settled, .. } = self.role else { return false };
        !is_settled || self.configuration().new.contains(self.id)
    }

    pub(super) fn may_change(&self) -> bool {
        matches!(self.role, Role::Leader { is_settled: true, .. }) && self.may_write()
    }

    pub(super) fn may_end_joint(&self) -> bool {
        self.configuration().is_joint() && self.chosen_len() >= Some(self.log.membership_len())
    }

    pub(super) fn append(&mut self, entry: Entry) {
        self.log.push(entry);
        if let (Role::Leader { is_settled, .. }, Entry::Members(_)) = (&mut self.role, entry) {
            *is_settled = false;
        }
    }
}

impl Identity {
    pub(super) fn conflicts_with(self, other: Self) -> bool {
        self.initial.zip(other.initial).is_some_and(|(a, b)| a != b)
            || self.id.zip(other.id).is_some_and(|(a, b)| a != b)
    }
}
