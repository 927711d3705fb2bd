//! The clients and invariants of two-phase commit.
//!
//! Clients open accounts on all nodes and move money between them. Whenever a disk has changed, the disks of all nodes
//! together must satisfy [`invariants`]. No other node has a copy of a node's accounts, so disks lose nothing here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use synod_protocol::ask::ClientRequest;
use synod_protocol::durable::Durable;
use synod_protocol::host::Host;
use synod_protocol::quorum::Members;
use synod_protocol::recovery::state::Part;
use synod_protocol::registry::state::{Persistent as _, Rows};
use synod_protocol::registry::{self, Registered};
use synod_protocol::tpc::state::DurableState;
use synod_protocol::tpc::{Ask, Done, Failure, Message, Tpc, TransactionId, invariants};
use synod_protocol::types::{NodeId, RequestId};
use synod_protocol::{Event, Message as HostMessage, Record};

use super::{Call, MANUAL_TICKS, NodeIdentity, Subject, Verdict, ensure};
use crate::manual::Request;
use crate::report::Tally;

/// The names of the invariants.
mod rule {
    rules! {
        ATOMIC = "a transaction commits everywhere or nowhere, and money is conserved";
        SAVED_FIRST = "votes and commits are durable before they are sent";
        KEPT = "synced account state survives a crash";
        ANSWER = "a response matches the transaction's actual outcome";
    }
}

/// The account of each node in an interactive run.
pub(crate) const ACCOUNT: &str = "A";
/// The accounts between which the liveness probe moves money.
const GOAL: [&str; 2] = ["goal: from", "goal: to"];
/// The retry interval of the liveness probe.
const GOAL_TICKS: u64 = 200;

/// The state of all accounts in one simulation.
#[derive(Debug, Clone)]
pub(crate) struct Transfers {
    members: Members,
    call_rate: u32,
    requests: u64,
    ticks: u64,
    /// By node: the generation, and the rows on its disk.
    disks: BTreeMap<NodeId, (u64, Rows)>,
    /// By generation: the transactions that their coordinator has saved as committed.
    decided: BTreeSet<(u64, TransactionId)>,
    /// By generation: whether each ended transaction was committed.
    known: BTreeMap<u64, BTreeMap<TransactionId, bool>>,
    /// By generation: the transactions that were reported to clients as aborted.
    refused: BTreeSet<(u64, TransactionId)>,
    /// The liveness probe's request, and the tick at which it was sent.
    goal: Option<(RequestId, u64)>,
    is_settled: bool,
    tally: Tally,
}

impl Transfers {
    pub(crate) fn new(members: Members, rng: &mut Pcg64Mcg) -> Self {
        Self {
            call_rate: rng.random_range(20..=400),
            requests: 0,
            ticks: 0,
            disks: members.iter().map(|id| (id, (1, Rows::new()))).collect(),
            members,
            decided: BTreeSet::new(),
            known: BTreeMap::new(),
            refused: BTreeSet::new(),
            goal: None,
            is_settled: false,
            tally: Tally::default(),
        }
    }

    fn transfer(&mut self, amount: i64, [from, to]: [(NodeId, &str); 2], deadline_ticks: u64) -> Call {
        self.requests += 1;
        let mut ask = Ask::default();
        for ((node, account), change) in [(from, -amount), (to, amount)] {
            *ask.0.entry(node).or_default().entry(Arc::from(account)).or_default() += change;
        }
        Call::Ask { request: RequestId(self.requests), ask: ClientRequest::from(ask), deadline_ticks }
    }

    fn is_committed(&self, generation: u64, id: TransactionId) -> bool {
        self.known.get(&generation).and_then(|known| known.get(&id)) == Some(&true)
    }

    /// Whether the coordinator has ever saved a commit decision. The disk alone cannot tell, because the coordinator
    /// deletes the record once all participants have acknowledged it.
    fn has_decided(&self, who: NodeIdentity, id: TransactionId, disk: &Durable) -> bool {
        accounts_on(disk).committed.contains_key(&id) || self.decided.contains(&(who.generation, id))
    }

    /// Checks the invariants across all disks. Skips the check during a lab restart, when only some nodes have deleted
    /// their accounts.
    fn check_disks(&mut self, generation: u64) -> Verdict {
        if self.disks.values().any(|(other, _)| *other != generation) {
            return Ok(());
        }
        let memories =
            self.disks.iter().map(|(&id, (_, rows))| Some((id, DurableState::of(rows)?))).collect::<Option<_>>();
        let known = self.known.entry(generation).or_default();
        let result =
            memories.map_or_else(|| Err("cannot decode a row".to_owned()), |all| invariants::check(&all, known));
        ensure(result.is_ok(), rule::ATOMIC, || result.err().unwrap_or_default())
    }
}

/// The accounts on a disk; empty if a row cannot be decoded.
fn accounts_on(disk: &Durable) -> DurableState {
    DurableState::of(&disk.registered.tpc).unwrap_or_default()
}

impl Subject for Transfers {
    fn registry(&self) -> registry::Options {
        registry::Options { tpc: Some(()), ..Default::default() }
    }

    fn parts(&self) -> &'static [Part] {
        &[]
    }

    /// All nodes must be healed, because a transaction blocks until all its participants respond.
    fn needs_all(&self) -> bool {
        true
    }

    fn must_progress(&self, core: &[NodeId]) -> bool {
        core.len() == self.members.iter().count()
    }

    fn next_call(&mut self, members: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        if !rng.random_ratio(self.call_rate, 1000) {
            return None;
        }
        let mut any = || (members[rng.random_range(0..members.len())], ["A", "B"][rng.random_range(0..2)]);
        let [(at, account), from, to] = [any(), any(), any()];
        let (amount, deadline_ticks) = (rng.random_range(1..40), rng.random_range(1..200));
        if rng.random_ratio(1, 4) {
            return Some((at, Call::Open { account: account.into(), balance: 50 }));
        }
        Some((at, self.transfer(amount, [from, to], deadline_ticks)))
    }

    fn on_heal(&mut self) {
        (self.goal, self.is_settled) = (None, false);
    }

    fn next_probe(&mut self, core: &[NodeId], _: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        let (from, to) = (*core.first()?, *core.last()?);
        match self.ticks % 3 {
            0 => Some((from, Call::Open { account: GOAL[0].into(), balance: 1000 })),
            1 => Some((to, Call::Open { account: GOAL[1].into(), balance: 0 })),
            _ if self.is_settled || self.goal.is_some_and(|(_, since)| self.ticks < since + GOAL_TICKS) => None,
            _ => {
                let call = self.transfer(1, [(from, GOAL[0]), (to, GOAL[1])], GOAL_TICKS);
                self.goal = Some((RequestId(self.requests), self.ticks));
                Some((to, call))
            }
        }
    }

    fn check_converged(&self, core: &[&Host]) -> Result<(), String> {
        if !self.is_settled {
            return Err("no transfer has committed".to_owned());
        }
        let pending = |host: &&Host| Some((host.id(), host.protocol::<Tpc>()?.pending().into_iter().next()?));
        let waits = core.iter().find_map(pending);
        waits.map_or(Ok(()), |(node, pending)| Err(format!("{node} has a pending transaction: {pending:?}")))
    }

    fn on_call(&mut self, _: NodeIdentity, call: &Call) {
        self.tally.commands += u64::from(matches!(call, Call::Ask { .. }));
    }

    fn on_save(&mut self, node: NodeId, records: &[(u64, Record)]) -> Verdict {
        for (generation, record) in records {
            match record {
                Record::Generation { generation, .. } => _ = self.disks.insert(node, (*generation, Rows::new())),
                record => {
                    let Some(change) = Tpc::saved(record) else { continue };
                    if let Some((_, rows)) = self.disks.get_mut(&node) {
                        rows.apply(change);
                        let committed = DurableState::of(rows).unwrap_or_default().committed;
                        self.decided.extend(committed.into_keys().map(|id| (*generation, id)));
                    }
                    self.check_disks(*generation)?;
                }
            }
        }
        Ok(())
    }

    fn on_send(&mut self, who: NodeIdentity, message: &HostMessage, disk: &Durable) -> Verdict {
        let HostMessage::Registered(registry::Message::Tpc(message)) = message else { return Ok(()) };
        let holds = |id| accounts_on(disk).prepared.contains_key(&id) || accounts_on(disk).has_ended(id);
        let is_saved = match *message {
            Message::Vote { id, refusal: None } | Message::Acknowledge { id } => holds(id),
            Message::Commit { id } => self.has_decided(who, id, disk),
            _ => true,
        };
        ensure(is_saved || disk.generation != who.generation, rule::SAVED_FIRST, || {
            format!("{} sends {message:?} with {:?} on disk", who.node, disk.registered.tpc)
        })
    }

    fn on_event(&mut self, who: NodeIdentity, event: &Event, disk: &Durable) -> Verdict {
        let Event::Done { request, done } = event else { return Ok(()) };
        match done.clone().of::<Tpc>() {
            Some(Ok(Done { id, .. })) => {
                self.tally.answered_chosen += 1;
                self.is_settled |= self.goal.is_some_and(|(goal, _)| goal == *request);
                let is_true = self.has_decided(who, id, disk) || disk.generation != who.generation;
                ensure(is_true, rule::ANSWER, || format!("{} reports {id} as committed, but it is not", who.node))
            }
            Some(Err(Failure::Refused(id, ..) | Failure::Unavailable(id, _))) => {
                self.tally.answered_refused += 1;
                self.refused.insert((who.generation, id));
                Ok(())
            }
            Some(Err(Failure::Unknown)) => {
                self.tally.answered_unknown += 1;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn on_restart(&mut self, who: NodeIdentity, host: &Host) -> Verdict {
        let (Some(tpc), Some((generation, rows))) = (host.protocol::<Tpc>(), self.disks.get(&who.node)) else {
            return Ok(());
        };
        let is_kept =
            *generation != who.generation || rows.is_empty() || DurableState::of(rows).as_ref() == Some(tpc.durable());
        ensure(is_kept, rule::KEPT, || {
            format!("{} restarts with {:?}, but had synced {rows:?}", who.node, tpc.durable())
        })
    }

    fn on_run_end(&mut self) -> Verdict {
        let lie = self.refused.iter().find(|(generation, id)| self.is_committed(*generation, *id));
        lie.map_or(Ok(()), |(_, id)| ensure(false, rule::ANSWER, || format!("{id} was refused, but is committed")))
    }

    fn rules(&self) -> &'static [&'static str] {
        rule::ALL
    }

    fn call_for(&mut self, node: NodeId, request: &Request) -> Option<Call> {
        let Request::Transfer(amount) = *request else { return None };
        let next = |node| self.members.iter().find(|&other| other > node).or_else(|| self.members.iter().next());
        let (from, to) = (next(node)?, next(next(node)?)?);
        Some(self.transfer(amount.into(), [(from, ACCOUNT), (to, ACCOUNT)], MANUAL_TICKS))
    }

    fn count(&self, tally: &mut Tally) {
        *tally += self.tally;
    }
}
