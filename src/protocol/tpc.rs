//! Two-phase commit: atomic transfers of money between accounts on several nodes.
//!
//! # Protocol
//!
//! Sources: Gray, "Notes on Data Base Operating Systems" (1978), with presumed abort from Mohan, Lindsay and Obermarck,
//! "Transaction Management in the R* Distributed Database Management System" (1986). Every current member is a
//! *participant*, which holds accounts, and the *coordinator* of its own clients' transactions.
//!
//! 1. **Prepare.** The coordinator sends each participant its changes.
//! 2. **Vote.** A participant that can apply them locks the accounts, persists a prepare record, and votes yes. From
//!    then on it may neither commit nor abort unilaterally. Otherwise it votes no.
//! 3. **Decision.** If all vote yes, the coordinator persists a commit record: this is the commit point. If any
//!    participant votes no, or has not voted by the client's deadline, the coordinator aborts and persists nothing.
//! 4. **Completion.** The coordinator sends the decision to the participants, which apply or discard the changes and
//!    unlock the accounts. Participants acknowledge a commit. Once all have, the coordinator responds to the client and
//!    stops resending.
//!
//! *Presumed abort*: a coordinator responds Abort to an inquiry about an unknown transaction. Only a commit needs a
//! record, so a coordinator that crashes before deciding has nothing to recover.
//!
//! # Blocking
//!
//! A participant that has voted yes is *in doubt* until it receives the decision: another participant may already have
//! committed, or the coordinator may have aborted. While the coordinator is down, the participant keeps inquiring and
//! its accounts stay locked; no timeout may release them. [`Tpc::pending`] lists the blocked transactions, the nodes
//! that they wait for, and why.
//!
//! # State loss and membership
//!
//! Accounts and decisions have no replicas. A node that was wiped or rolled back continues without them:
//!
//! - **Accounts.** A balance on a rolled-back disk may already have been spent, so the node closes all its accounts.
//!   `tpc.lost` lists each with its last known balance until it is opened again. A wipe also destroys the names.
//! - **Votes.** Coordinators discard the node's earlier votes in undecided transactions, and request them again.
//! - **IDs.** The node numbers its transactions in a new range, and presumes abort only within that range.
//! - **Orphans.** A transaction in doubt is *orphaned* if its coordinator has lost the outcome or is no longer a member.
//!   The participant then inquires of all members, and adopts the decision from any that received it (cooperative
//!   termination). If none did, the accounts stay locked until an operator calls `tpc.resolve`. That is a heuristic
//!   decision: it is neither reported as the outcome nor passed on.
//!
//! # Messages
//!
//! | message | sender | receiver | when |
//! |---|---|---|---|
//! | `Prepare` | coordinator | participants | a client requests a transaction; resent while votes are missing |
//! | `Vote` | participant | coordinator | its prepare record is durable, or it votes no |
//! | `Commit` | coordinator | participants | the commit record is durable; resent until acknowledged; on inquiry |
//! | `Abort` | coordinator | participants | it has aborted; on inquiry about an unknown transaction |
//! | `Acknowledge` | participant | coordinator | its commit is durable |
//! | `Inquire` | participant in doubt | coordinator | periodically; to all members if the transaction is orphaned |
//! | `Inquire` | coordinator | participant in doubt | on inquiry about a transaction whose outcome it has lost |
//! | `Commit`, `Abort` | any member | participant in doubt | on inquiry, if it has received that decision |
//!
//! Any message may be lost, duplicated, delayed or reordered. A participant records ended transactions, so that a late
//! Prepare cannot lock or move anything twice. See [`invariants`] for the safety properties.
//!
//! # Caveats
//!
//! - A deadline never leaves the outcome unknown: before the commit point the coordinator aborts, and after it the
//!   response lists the participants that have not acknowledged. If the coordinator crashes, however, the client does
//!   not learn the outcome.
//! - Locks are no-wait: a transaction that meets a locked account aborts. There are no deadlocks, but contended
//!   accounts cause frequent aborts.
//! - Balances are read node by node, without isolation: during a commit, one node may show the transfer before another.
//! - Only orphans use cooperative termination: a coordinator that is merely down blocks its participants.
//! - A rolled-back node serves stale balances until [`crate::recovery`] detects the rollback.
//! - State loss includes the records of ended transactions. A Prepare that is delayed until its account has been opened
//!   again counts as a new one.

pub mod invariants;
mod loss;
mod message;
pub mod state;
pub(crate) mod trace;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use loss::Lost;
pub use message::{Message, Reason, Refusal, TransactionId};
use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use state::{DurableState, Record};
pub use synod_api::tpc as methods;
pub use synod_api::tpc::{Done, Outcome, Pending};
use trace::format_changes;

use super::Out;
use super::description::Description;
use super::quorum::Members;
use super::recovery::state::{BootId, Part};
use super::registry::state::{Change, Rows};
use super::registry::{Protocol, Recoverable, Registered, Start, Steps};
use super::types::{NodeId, RequestId};
use crate::capacity::{self, Usage};

/// The protocol's name.
const NAME: &str = "tpc";
/// The maximum balance of an account.
pub(crate) const MAX_BALANCE: i64 = 1_000_000_000_000;
/// The maximum number of accounts per node.
const MAX_ACCOUNTS: usize = 10_000;
/// The maximum number of accounts per transaction.
const MAX_CHANGES: usize = 64;
/// The maximum number of transactions that collect votes at the same time.
const MAX_VOTING: usize = 1000;
/// The number of transaction IDs reserved per save; a crash loses the unused ones.
const RESERVED_IDS: u64 = 1000;

/// The interval after which an unanswered message is resent.
const RESEND_TICKS: u64 = 50;

const CORRUPT: &str = "this node's account records are corrupt";

/// A transaction to run atomically: the balance changes by node and account. Debits are negative.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Ask(pub BTreeMap<NodeId, BTreeMap<Arc<str>, i64>>);

/// Why a transaction is not reported as committed. All variants but the last are definite: no money was moved.
#[derive(Debug, Clone, PartialEq, Eq, Hash, thiserror::Error)]
#[allow(missing_docs, reason = "the error messages document them")]
pub enum Failure {
    #[error("transaction {0} was aborted because {1} voted no: {2}; nothing was moved")]
    Refused(TransactionId, NodeId, Refusal),
    #[error("transaction {id} was aborted because {silent} did not vote in time; nothing was moved", id = .0,
        silent = trace::nodes(.1))]
    Unavailable(TransactionId, Vec<NodeId>),
    #[error("{0}; nothing was moved")]
    Invalid(&'static str),
    #[error("the coordinator's disk is full; nothing was moved")]
    NoRoom,
    #[error("outcome unknown: the coordinator was restarted; check the balances")]
    Unknown,
}

/// Coordinator: a transaction in its voting phase. This state is volatile, so a crash aborts the transaction.
#[derive(Debug, Clone, Hash)]
struct Voting {
    changes: BTreeMap<NodeId, BTreeMap<Arc<str>, i64>>,
    /// The participants that have voted yes.
    prepared: BTreeSet<NodeId>,
}

/// Two-phase commit on one node: its accounts, and the transactions that it coordinates.
#[derive(Debug, Clone)]
pub struct Tpc {
    id: NodeId,
    members: Members,
    initial_members: Members,
    durable: DurableState,
    /// Whether some stored rows cannot be decoded. Their checksums are valid, so the node leaves them untouched.
    is_corrupt: bool,
    lost: Lost,
    /// Whether the node started without rows and must recover everything: it is new, or it was wiped.
    started_empty: bool,
    /// Rows that will be written together with the next record. If the node crashes before then, it derives them again
    /// at startup.
    deferred: BTreeMap<Arc<str>, Option<Arc<str>>>,
    /// Participant: the prepared transactions whose coordinator has reported that it lost the outcome.
    outcome_lost: BTreeSet<TransactionId>,
    last_sequence: u64,
    voting: BTreeMap<TransactionId, Voting>,
    /// The waiting clients, with their deadlines.
    clients: BTreeMap<TransactionId, (RequestId, u64)>,
    /// The transactions that may be waiting for other nodes, with the tick at which the wait began.
    since: BTreeMap<TransactionId, u64>,
    now_ticks: u64,
    rng: Pcg64Mcg,
}

impl Tpc {
    // Clients.

    /// Opens an account on this node.
    ///
    /// # Errors
    /// The reason for the refusal; nothing was changed.
    pub fn open(&mut self, account: &str, balance: i64, out: &mut Out) -> Result<(), &'static str> {
        if self.is_corrupt {
            return Err(CORRUPT);
        }
        if account.is_empty() || account.len() > 255 || !(0..=MAX_BALANCE).contains(&balance) {
            return Err("a name must have 1 to 255 bytes, and a balance must be between 0 and 1000000000000");
        }
        if self.durable.accounts.contains_key(account) {
            return Err("the account already exists");
        }
        if self.durable.accounts.len() >= MAX_ACCOUNTS {
            return Err("account limit reached on this node");
        }
        self.clear_lost(account);
        self.save(&Record::Opened { account: account.into(), balance }, out);
        Ok(())
    }

    /// Begins a transaction. The client receives [`Done`] or a [`Failure`] within `deadline_ticks`.
    fn begin(&mut self, request: RequestId, Ask(changes): Ask, deadline_ticks: u64, out: &mut Out) {
        if let Some(invalidity) = self.validation_error(&changes) {
            return out.done(request, Err::<Done, _>(Failure::Invalid(invalidity)).into());
        }
        // IDs are reserved durably in advance, so that none is issued twice.
        self.last_sequence += 1;
        if self.last_sequence > self.durable.reserved {
            self.save(&Record::Reserved { counter: self.last_sequence + RESERVED_IDS }, out);
        }
        let id = TransactionId { coordinator: self.id, counter: self.last_sequence };
        for (&to, changes) in &changes {
            out.send(to, Message::Prepare { id, changes: changes.clone() });
        }
        self.clients.insert(id, (request, self.now_ticks.saturating_add(deadline_ticks)));
        self.voting.insert(id, Voting { changes, prepared: BTreeSet::new() });
        self.since.insert(id, self.now_ticks);
    }

    /// Checks a client's transaction; returns the reason if it is invalid.
    fn validation_error(&self, changes: &BTreeMap<NodeId, BTreeMap<Arc<str>, i64>>) -> Option<&'static str> {
        let each: Vec<i64> = changes.values().flat_map(BTreeMap::values).copied().collect();
        if self.is_corrupt {
            Some(CORRUPT)
        } else if self.voting.len() >= MAX_VOTING {
            Some("too many transactions are waiting for votes on this node")
        } else if changes.keys().chain([&self.id]).any(|node| !self.members.contains(*node)) {
            Some("only current members take part in transactions, and a removed member's accounts are lost")
        } else if each.is_empty() || each.len() > MAX_CHANGES || each.contains(&0) {
            Some("a transaction must change 1 to 64 accounts, each by a non-zero amount")
        } else if each.iter().map(|&change| i128::from(change)).sum::<i128>() != 0 {
            Some("debits and credits must sum to zero")
        } else {
            None
        }
    }

    // Messages.

    /// Handles one message of a member, which may be this node itself.
    fn handle(&mut self, from: NodeId, message: Message, out: &mut Out) {
        // A removed member may still complete its transactions.
        let may_complete = self.initial_members.contains(from) && !matches!(message, Message::Prepare { .. });
        if !self.members.contains(from) && !may_complete {
            return out.ignore(from, "the sender is not a member");
        }
        if self.is_corrupt {
            return out.ignore(from, "this node's account records are corrupt");
        }
        let me = self.id;
        match message {
            Message::Prepare { id, changes } if id.coordinator == from => self.on_prepare(id, changes, out),
            Message::Commit { id } if id.coordinator == from || self.is_orphaned(id) => self.on_decision(id, true, out),
            Message::Abort { id } if id.coordinator == from || self.is_orphaned(id) => self.on_decision(id, false, out),
            Message::Vote { id, refusal } if id.coordinator == me => self.on_vote(from, id, refusal, out),
            Message::Acknowledge { id } if id.coordinator == me => self.on_acknowledge(from, id, out),
            Message::Inquire { id } if id.coordinator == me => self.send_decision(from, id, out),
            Message::Inquire { id } => self.on_orphan_inquiry(from, id, out),
            _ => out.ignore(from, "another node coordinates this transaction"),
        }
    }

    /// Participant: votes on a `Prepare`, and locks the accounts if the vote is yes.
    fn on_prepare(&mut self, id: TransactionId, changes: BTreeMap<Arc<str>, i64>, out: &mut Out) {
        if !(1..=MAX_CHANGES).contains(&changes.len()) {
            return out.ignore(id.coordinator, "a transaction must change 1 to 64 accounts on a node");
        }
        if self.is_late_prepare(id) {
            return out.ignore(id.coordinator, "late Prepare: the transaction has already ended on this node");
        }
        if self.durable.prepared.get(&id).is_some_and(|prepared| *prepared != changes) {
            return out.ignore(id.coordinator, "another transaction with this ID is in doubt on this node");
        }
        let is_new = !self.durable.prepared.contains_key(&id);
        let refusal = if is_new { self.reason_to_vote_no(&changes) } else { None };
        if is_new && refusal.is_none() {
            // The prepare record must be durable before the vote is sent, because the coordinator may commit based on
            // the vote even if this node crashes.
            self.save(&Record::Prepared { id, changes }, out);
            self.since.insert(id, self.now_ticks);
        }
        out.send(id.coordinator, Message::Vote { id, refusal });
    }

    /// Participant: the reason to vote no on these changes, if any.
    fn reason_to_vote_no(&self, changes: &BTreeMap<Arc<str>, i64>) -> Option<Refusal> {
        changes.iter().find_map(|(account, &change)| {
            let after = self.durable.accounts.get(account).map(|balance| balance.saturating_add(change));
            let reason = match after {
                None => Reason::Missing,
                Some(_) if self.is_locked(account) => Reason::Busy,
                Some(..0) => Reason::Short,
                Some(0..=MAX_BALANCE) => return None,
                Some(_) => Reason::Full,
            };
            Some(Refusal { account: account.clone(), reason })
        })
    }

    /// Coordinator: counts a vote.
    fn on_vote(&mut self, from: NodeId, id: TransactionId, refusal: Option<Refusal>, out: &mut Out) {
        let voting = self.voting.get_mut(&id).filter(|voting| voting.changes.contains_key(&from));
        let Some(voting) = voting else { return self.send_decision(from, id, out) };
        if let Some(refusal) = refusal {
            // Sends no Abort to the participant that voted no, because it has nothing to undo.
            voting.changes.remove(&from);
            return self.abort(id, Failure::Refused(id, from, refusal), out);
        }
        voting.prepared.insert(from);
        if is_unanimous(voting) {
            self.commit(id, out);
        }
    }

    /// Coordinator: commits after all participants have voted yes.
    fn commit(&mut self, id: TransactionId, out: &mut Out) {
        let Some(voting) = self.voting.remove(&id) else { return };
        let participants: BTreeSet<NodeId> = voting.changes.into_keys().collect();
        // The commit point: the decision is durable before any message reveals it.
        self.save(&Record::Committed { id, participants: participants.clone() }, out);
        self.since.insert(id, self.now_ticks);
        participants.into_iter().for_each(|to| out.send(to, Message::Commit { id }));
    }

    /// Coordinator: aborts without a record (presumed abort).
    fn abort(&mut self, id: TransactionId, failure: Failure, out: &mut Out) {
        let Some(voting) = self.voting.remove(&id) else { return };
        voting.changes.into_keys().for_each(|to| out.send(to, Message::Abort { id }));
        self.respond(id, Err(failure), out);
    }

    /// Coordinator: sends a participant the decision; Abort if the transaction is unknown.
    fn send_decision(&self, to: NodeId, id: TransactionId, out: &mut Out) {
        if self.voting.contains_key(&id) {
            out.ignore(to, "the transaction is still undecided");
        } else if self.is_from_lost_history(id) && !self.unacknowledged(id).contains(&to) {
            if to != self.id {
                out.send(to, Message::Inquire { id });
            }
        } else if self.durable.committed.contains_key(&id) {
            out.send(to, Message::Commit { id });
        } else {
            out.send(to, Message::Abort { id });
        }
    }

    /// Participant: applies or discards the changes.
    fn on_decision(&mut self, id: TransactionId, commits: bool, out: &mut Out) {
        if self.durable.prepared.contains_key(&id) {
            self.outcome_lost.remove(&id);
            let record = Record::Ended { id, commits };
            // An abort need not be durable: after a crash this node inquires again, and gets the same decision. A
            // commit must be durable, because this node acknowledges it and the coordinator then stops resending it.
            if commits { self.save(&record, out) } else { self.save_unsynced(&record, out) }
        }
        if commits && self.is_reachable(id.coordinator) {
            out.send(id.coordinator, Message::Acknowledge { id });
        }
    }

    /// Coordinator: stops resending the commit to this participant.
    fn on_acknowledge(&mut self, from: NodeId, id: TransactionId, out: &mut Out) {
        if self.unacknowledged(id).contains(&from) {
            self.save_unsynced(&Record::Acknowledged { id, by: from }, out);
            if self.unacknowledged(id).is_empty() {
                self.respond(id, Ok(Done { id, silent: Vec::new() }), out);
            }
        }
    }

    /// Coordinator: the participants that have not acknowledged a commit.
    fn unacknowledged(&self, id: TransactionId) -> Vec<NodeId> {
        self.durable.committed.get(&id).into_iter().flatten().copied().collect()
    }

    fn respond(&mut self, id: TransactionId, result: Result<Done, Failure>, out: &mut Out) {
        if let Some((request, _)) = self.clients.remove(&id) {
            out.done(request, result.into());
        }
    }

    /// Whether this node knows the address of `node`.
    fn is_reachable(&self, node: NodeId) -> bool {
        self.members.contains(node) || self.initial_members.contains(node)
    }

    fn save(&mut self, record: &Record, out: &mut Out) {
        self.deferred.extend(self.durable.apply(record).rows);
        out.save(self.take_deferred());
    }

    fn save_unsynced(&mut self, record: &Record, out: &mut Out) {
        self.deferred.extend(self.durable.apply(record).rows);
        out.note(self.take_deferred());
    }

    fn take_deferred(&mut self) -> super::Record {
        Self::to_save(Change { protocol: NAME, rows: std::mem::take(&mut self.deferred) })
    }

    /// The nodes that a transaction waits for, each with the message to resend until it responds.
    fn awaited_nodes(&self, id: TransactionId) -> Vec<(NodeId, Message)> {
        let mut waits: Vec<_> = self.unacknowledged(id).into_iter().map(|to| (to, Message::Commit { id })).collect();
        if let Some(Voting { changes, prepared }) = self.voting.get(&id) {
            let silent = changes.iter().filter(|(node, _)| !prepared.contains(*node));
            waits.extend(silent.map(|(&to, changes)| (to, Message::Prepare { id, changes: changes.clone() })));
        }
        if self.durable.prepared.contains_key(&id) {
            waits.push((id.coordinator, Message::Inquire { id }));
        }
        waits
    }

    /// This node's durable state, including its accounts.
    #[must_use]
    pub const fn durable(&self) -> &DurableState {
        &self.durable
    }

    /// A transaction's outcome, as far as this node knows it.
    #[must_use]
    pub fn outcome(&self, id: TransactionId) -> Outcome {
        let ended = self.durable.ended.get(&id.coordinator).and_then(|ended| ended.get(&id.counter));
        let is_given = id.coordinator == self.id && !self.is_from_lost_history(id);
        match ended {
            Some(true) => Outcome::Committed,
            _ if self.durable.committed.contains_key(&id) => Outcome::Committed,
            Some(false) => Outcome::Aborted,
            None if self.voting.contains_key(&id) => Outcome::Undecided,
            None if is_given && !self.durable.has_ended(id) => Outcome::Aborted,
            None if self.durable.prepared.contains_key(&id) => Outcome::Undecided,
            None => Outcome::Unknown,
        }
    }

    /// The transactions that wait for other nodes, and why.
    #[must_use]
    pub fn pending(&self) -> Vec<Pending> {
        let mut pending = Vec::new();
        for (&id, since) in &self.since {
            for (waits_for, question) in self.awaited_nodes(id) {
                let why = match question {
                    Message::Prepare { .. } => {
                        "it has not voted; without its vote the transaction aborts at the deadline".to_owned()
                    }
                    Message::Commit { .. } if !self.members.contains(waits_for) => continue,
                    Message::Inquire { .. } if self.is_orphaned(id) => format!(
                        "the coordinator {waits_for} has lost its state or was removed, and no member has reported the \
                         outcome; until one does, or you call tpc.resolve on {}, these accounts are locked: {}",
                        self.id,
                        format_changes(&self.durable.prepared[&id])
                    ),
                    Message::Commit { .. } => "it has not acknowledged the commit, which is being resent".to_owned(),
                    _ => format!(
                        "{} voted yes and cannot commit or abort on its own; only the coordinator {waits_for} knows \
                         the outcome; until it responds, these accounts are locked: {}",
                        self.id,
                        format_changes(&self.durable.prepared[&id])
                    ),
                };
                pending.push(Pending { id, waits_for, ms: (self.now_ticks - since) * 10, why });
            }
        }
        pending
    }
}

impl Steps for Tpc {
    fn usage(&self) -> Vec<Usage> {
        vec![capacity::ACCOUNTS.usage(self.durable.accounts.len(), MAX_ACCOUNTS)]
    }

    fn on_tick(&mut self, out: &mut Out) {
        // If an initial member starts without any rows, its disk must have been wiped.
        if self.started_empty && self.initial_members.contains(self.id) {
            self.mark_lost();
            out.save(self.take_deferred());
        }
        self.now_ticks += 1;
        let over = self.clients.iter().filter(|(_, (_, deadline))| *deadline <= self.now_ticks);
        for id in over.map(|(&id, _)| id).collect::<Vec<_>>() {
            if let Some(Voting { changes, prepared }) = self.voting.get(&id) {
                let silent = changes.keys().filter(|node| !prepared.contains(*node)).copied().collect();
                self.abort(id, Failure::Unavailable(id, silent), out);
            } else {
                self.respond(id, Ok(Done { id, silent: self.unacknowledged(id) }), out);
            }
        }
        let now = self.now_ticks;
        let due = self.since.iter().filter(|(_, since)| now > **since && (now - **since).is_multiple_of(RESEND_TICKS));
        for id in due.map(|(&id, _)| id).collect::<Vec<_>>() {
            let waits = self.awaited_nodes(id);
            if waits.is_empty() {
                self.since.remove(&id);
            }
            for (to, question) in waits.into_iter().filter(|(to, _)| self.is_reachable(*to)) {
                out.send(to, question);
            }
            if self.is_orphaned(id) {
                let others = self.members.others(self.id).filter(|&to| to != id.coordinator);
                others.for_each(|to| out.send(to, Message::Inquire { id }));
            }
        }
    }

    fn meet(&mut self, members: &Members, out: &mut Out) {
        if *members != self.members {
            let before = std::mem::replace(&mut self.members, members.clone());
            members.iter().filter(|&node| !before.contains(node)).for_each(|node| self.on_member_added(node, out));
        }
    }

    fn set_initial_members(&mut self, initial: &Members) {
        if self.members == self.initial_members {
            self.members = initial.clone();
        }
        self.initial_members = initial.clone();
    }

    fn abandon(&mut self, out: &mut Out) {
        for (request, _) in std::mem::take(&mut self.clients).into_values() {
            out.done(request, Err::<Done, _>(Failure::Unknown).into());
        }
    }

    fn is_blank(&self) -> bool {
        self.durable.accounts.is_empty() && self.last_sequence == loss::sequence_base(&self.durable)
    }

    /// Asserts the invariants that hold after every step, whatever the input.
    fn check_invariants(&self) {
        let mut locked = BTreeSet::new();
        for (account, change) in self.durable.prepared.values().flatten() {
            assert!(locked.insert(account), "two transactions have locked {account}");
            let after = self.durable.accounts.get(account).map_or(-1, |balance| balance + change);
            assert!((0..=MAX_BALANCE).contains(&after), "a prepared change to {account} cannot be applied");
        }
        assert!(
            self.last_sequence <= self.durable.reserved,
            "transaction number {} could be reused",
            self.last_sequence
        );
        let decided = |id: &TransactionId| self.durable.committed.contains_key(id);
        assert!(!self.voting.keys().any(decided), "still collecting votes for a committed transaction");
    }
}

impl Recoverable for Tpc {
    fn on_state_loss(&mut self, losses: u64, out: &mut Out) {
        if self.is_corrupt {
            return;
        }
        let incarnation = BootId::renewed(losses.saturating_sub(1) << 32, self.rng.random(), true);
        self.close_accounts(incarnation);
        out.save(self.take_deferred());
        // Drops the undecided transactions without sending Abort. Before the state loss, this node may have committed
        // other transactions with the same IDs.
        self.voting.clear();
        self.abandon(out);
    }

    fn renewed(&mut self, node: NodeId) {
        self.voting.values_mut().for_each(|voting| _ = voting.prepared.remove(&node));
    }
}

impl Protocol for Tpc {
    const NAME: &'static str = NAME;
    type Options = ();
    type Message = Message;
    type Ask = Ask;
    type Done = Result<Done, Failure>;
    type Memory = Rows;

    fn new(Start { id, founders, members, recovery }: Start<'_>, (): (), rows: Rows, mut rng: Pcg64Mcg) -> Self {
        let incarnation = recovery.life.incarnation;
        let known = DurableState::of(&rows);
        let is_corrupt = known.is_none();
        let mut durable = known
            .filter(|_| !rows.is_empty())
            .unwrap_or_else(|| DurableState { incarnation, ..DurableState::default() });
        durable.reserved = durable.reserved.max(loss::sequence_base(&durable));
        let mut tpc = Self {
            id,
            members: members.clone(),
            initial_members: founders.clone(),
            is_corrupt,
            lost: loss::lost_in(&rows),
            started_empty: rows.is_empty() && recovery.forgotten.len() == Part::ALL.len(),
            deferred: BTreeMap::new(),
            outcome_lost: BTreeSet::new(),
            last_sequence: durable.reserved,
            voting: BTreeMap::new(),
            clients: BTreeMap::new(),
            since: durable.committed.keys().chain(durable.prepared.keys()).map(|&id| (id, 0)).collect(),
            // The tick count starts at a random offset, so that nodes that start together do not all send their
            // inquiries in the same tick.
            now_ticks: rng.random_range(0..RESEND_TICKS),
            durable,
            rng,
        };
        if BootId::has_lost_all_between(tpc.durable.incarnation, incarnation) {
            tpc.close_accounts(incarnation);
        }
        tpc
    }

    fn on_message(&mut self, from: NodeId, message: Message, out: &mut Out) {
        self.handle(from, message, out);
    }

    fn ask(&mut self, request: RequestId, ask: Ask, deadline_ticks: u64, out: &mut Out) {
        self.begin(request, ask, deadline_ticks, out);
    }

    fn disk_full_result(_: &Ask) -> Self::Done {
        Err(Failure::NoRoom)
    }

    fn withheld(done: Self::Done, _: bool) -> Self::Done {
        Err(done.map_or_else(hide_unsaved_id, |_| Failure::Unknown))
    }

    fn about(message: &Message, method: &'static str) -> Description {
        message.about(method)
    }

    fn about_done(done: &Self::Done) -> String {
        match done {
            Ok(done) => format!("{} is committed", done.id),
            Err(failure) => failure.to_string(),
        }
    }
}

// The rules. Each `mutant!` breaks one on purpose, to show that the tests notice; a real node skips it.

/// Atomicity: a transaction commits only if every participant has voted yes.
fn is_unanimous(voting: &Voting) -> bool {
    mutant!(TpcCommitsWithoutAll => return true);
    voting.prepared.len() == voting.changes.len()
}

/// Removes the transaction ID from an abort that is reported while the disk is full. The abort is final, but the ID's
/// reservation may be unsaved, so a later transaction may reuse the ID.
fn hide_unsaved_id(failure: Failure) -> Failure {
    mutant!(TpcReportsUnsavedId => return failure);
    let has_id = matches!(failure, Failure::Refused(..) | Failure::Unavailable(..));
    if has_id { Failure::NoRoom } else { failure }
}

impl Tpc {
    /// Whether a `Prepare` is for a transaction that has already ended here. Voting on it again could apply the
    /// transaction twice.
    fn is_late_prepare(&self, id: TransactionId) -> bool {
        mutant!(TpcVotesAgain => return false);
        self.durable.has_ended(id)
    }

    /// A prepared transaction locks its accounts until the decision.
    fn is_locked(&self, account: &str) -> bool {
        mutant!(TpcLocksNothing => return false);
        self.durable.prepared.values().any(|changes| changes.contains_key(account))
    }
}

#[cfg(test)]
pub(crate) mod tests;
