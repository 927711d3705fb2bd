//! The clients of the services. Each makes one call at a time, and records it in a history.
//!
//! If the outcome of a call with a request ID is unknown, the client usually retries it at another node. A call without
//! a request ID is sent once, with a value that no other call writes.

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use synod_history::{Answer, Event as Seen, Op};
use synod_protocol::ask::ClientRequest;
use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Command, RequestKey};
use synod_protocol::service::reply::{LockStatus, Refusal, Reply};
use synod_protocol::strong::Failure;
use synod_protocol::types::{NodeId, RequestId};

use super::calls::{CallId, Calls};
use super::replay::MS;
use super::watchers::Watchers;
use super::{members, rule};
use crate::check::{Call, NodeIdentity, Verdict, ensure, is_linearizable};
use crate::dice::Dice;
use crate::report::Tally;
use crate::workload::{ClientState, Draft, Request, Task, tag};

pub(super) mod manual;
mod methods;

/// The most attempts for one call.
const MAX_ATTEMPTS: u32 = 5;
/// How many ticks a client waits beyond the deadline that it gave the node.
const PATIENCE_TICKS: u64 = 40;
/// The kinds of writes in runs without transactions.
const WRITES: [Task; 10] = {
    use Task::{Cas, Delete, Put};
    [Put, Put, Put, Put, Put, Put, Cas, Cas, Cas, Delete]
};
const TRANSACTIONS: [Task; 8] = {
    use Task::{Compact, Delete, DoublePut, LimitHistory, Txn};
    [Txn, Txn, Txn, DoublePut, DoublePut, Delete, Compact, LimitHistory]
};

/// All clients.
#[derive(Debug, Clone)]
pub(super) struct Clients {
    clients: Vec<Client>,
    max_ttl_ms: u64,
    /// Client calls per thousand ticks.
    call_rate: u32,
    /// The percentage of calls with a request id.
    keyed: u64,
    /// The percentage of calls about locks, and the percentage of reads among the others.
    about_locks: u64,
    about_reads: u64,
    /// The percentage of calls about the queue.
    about_queue: u64,
    /// The percentage of calls about sessions and ephemeral keys.
    about_sessions: u64,
    /// The true time.
    pub(super) now_ms: u64,
    /// Whether clients use transactions. If so, the linearizability check must cover all keys together, which is
    /// slower.
    transacts: bool,
    ticks: u64,
    next_request: u64,
    next_value: u64,
    /// The tracked writes of each generation.
    calls: BTreeMap<u64, Calls>,
    /// The ID of the session that the last response renewed, and the time until which the session must last.
    pub(super) renewal: Option<(u64, u64)>,
    /// The highest slot that a client knows to be applied, by generation.
    acknowledged: BTreeMap<u64, u64>,
    generations: BTreeSet<u64>,
    seen: Vec<Seen>,
    watchers: Watchers,
    goal: u64,
    pub(super) tally: Tally,
}

#[derive(Debug, Clone, Default)]
struct Client {
    name: String,
    state: ClientState,
    /// The generation in which the client opened its session.
    generation: u64,
    open: Option<Open>,
}

/// A running call.
#[derive(Debug, Clone)]
struct Open {
    call: Request,
    ask: ClientRequest,
    keyed: bool,
    request: RequestId,
    node: NodeId,
    generation: Option<u64>,
    tries: u32,
    /// Whether an attempt may have been applied although the client got no response.
    is_in_doubt: bool,
    until: u64,
    /// Whether the client retries the call if its outcome is unknown.
    retries: bool,
    /// The highest slot that was acknowledged to any client when this call began.
    floor: u64,
    /// The result of a read.
    found: Option<Answer>,
    /// The true time at which the call began.
    begun_ms: u64,
}

impl Clients {
    pub(super) fn new(rng: &mut Pcg64Mcg) -> Self {
        let client = |number: u64| Client { name: format!("c{number}"), ..Client::default() };
        let clients = (0..rng.random_range(2..=6)).map(client).collect();
        let (transacts, max_ttl_ms) = (rng.random_range(0..3) == 0, [799, 1599][rng.random_range(0..2)]);
        let call_rate = rng.random_range(150..=900);
        Self {
            clients,
            max_ttl_ms,
            call_rate,
            transacts,
            about_queue: if call_rate % 7 == 0 { 50 } else { 0 },
            keyed: [0, 50, 100, 100][rng.random_range(0..4)],
            about_locks: [0, 20, 40][rng.random_range(0..3)],
            about_reads: rng.random_range(10..=60),
            about_sessions: [0, 0, 30][rng.random_range(0..3)],
            now_ms: 0,
            ticks: 0,
            next_request: 0,
            next_value: 0,
            calls: BTreeMap::new(),
            renewal: None,
            acknowledged: BTreeMap::new(),
            generations: BTreeSet::new(),
            seen: Vec::new(),
            watchers: Watchers::default(),
            goal: 0,
            tally: Tally::default(),
        }
    }

    fn request(&mut self) -> RequestId {
        self.next_request += 1;
        RequestId(self.next_request)
    }

    // The clients' calls.

    /// The call that a client makes in this tick, if any.
    pub(super) fn next_call(&mut self, members: &[NodeId], rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        let mut chance = Pcg64Mcg::seed_from_u64(rng.random());
        let node = members[chance.random_range(0..members.len())];
        self.time_out_calls(&mut chance);
        if let Some(at) = self.clients.iter().position(|client| client.open.as_ref().is_some_and(|open| open.retries)) {
            return self.repeat(at, node, &mut chance);
        }
        if !chance.random_ratio(self.call_rate, 1000) {
            return None;
        }
        if chance.random_range(0..400) == 0 {
            return Some((node, Call::Elect));
        }
        let at = chance.random_range(0..self.clients.len());
        if self.clients[at].open.is_some() {
            return None;
        }
        let mut call = self.draw(at, &mut Dice::new(chance.random()));
        // Omit the request ID only from writes with a unique value, which the checker can still identify in the log.
        let is_distinct = matches!(call.op, Some(Op::Put { .. } | Op::Cas { .. } | Op::Txn { .. }));
        if call.takes_request_id && (!is_distinct || chance.random_range(0..100) < self.keyed) {
            let Client { name, state, .. } = &mut self.clients[at];
            state.sequence += 1;
            call.params.as_array_mut()?.last_mut()?["request"] = format!("{name}/{}", state.sequence).into();
        }
        let ask = methods::ask(&call, node);
        Some((node, self.begin(at, call, ask, node, chance.random_range(10..=200))))
    }

    /// The liveness probe: a write by a dedicated client, retried with the same request ID until the healed nodes
    /// complete it.
    pub(super) fn next_probe(&mut self, core: &[NodeId], done: bool, rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        let mut chance = Pcg64Mcg::seed_from_u64(rng.random());
        let node = core[chance.random_range(0..core.len())];
        self.time_out_calls(&mut chance);
        if let Some(at) = self.clients.iter().position(|client| client.open.as_ref().is_some_and(|open| open.retries)) {
            return self.repeat(at, node, &mut chance);
        }
        if done || !self.ticks.is_multiple_of(16) {
            return None;
        }
        let value = format!("g{}", self.goal);
        let request = Some(RequestKey { client: "goal", sequence: self.goal });
        let action = Action::KvPut { key: "goal", value: &value, fence: None };
        let command = Command { request, time_ms: 0, author: 0, action }.encode();
        let request = self.request();
        Some((node, Call::Ask { request, ask: ClientRequest::Command { command, keyed: true }, deadline_ticks: 100 }))
    }

    pub(super) const fn on_heal(&mut self) {
        self.goal += 1;
    }

    /// The sequence number of the current liveness probe.
    pub(super) const fn goal(&self) -> u64 {
        self.goal
    }

    fn task(&self, dice: &mut Dice) -> Task {
        let mut percent = |share: u64| dice.per_thousand(10 * share);
        match () {
            () if percent(self.about_sessions) => {
                dice.pick(&[Task::Session, Task::Session, Task::Session, Task::Ephemeral])
            }
            () if percent(self.about_queue) => Task::Queue,
            () if percent(self.about_locks) => Task::Lock,
            () if percent(self.about_reads) => Task::Get,
            () if percent(2) => Task::LimitKeys,
            () if self.transacts && percent(50) => dice.pick(&TRANSACTIONS),
            () => dice.pick(&WRITES),
        }
    }

    fn draw(&mut self, at: usize, dice: &mut Dice) -> Request {
        self.next_value += 1;
        let (task, number, max_ttl_ms) = (self.task(dice), self.next_value, self.max_ttl_ms);
        let newest =
            self.acknowledged.values().next_back().map_or(0, |newest| newest.saturating_sub(dice.between(0, 8)));
        let Client { name, state: client, .. } = &mut self.clients[at];
        // Dequeues may always carry a request ID here, because the queue's sequential model is not checked.
        client.may_hold_item = false;
        let (owner, tag, revisions) = (name.clone(), format!("v{number}"), (0, newest));
        let draft = Draft {
            dice,
            client,
            owner,
            number,
            namespace: 0,
            series: 0,
            max_ttl_ms,
            value: tag.clone(),
            tag,
            revisions,
        };
        let mut call = draft.call(task);
        // Locks and the queue are left out of the history, because the replay checks them more strictly.
        call.op.take_if(|_| matches!(task, Task::Lock | Task::Queue));
        call
    }

    fn begin(&mut self, at: usize, call: Request, ask: ClientRequest, node: NodeId, deadline_ticks: u64) -> Call {
        let request = self.request();
        let open = Open {
            keyed: matches!(ask, ClientRequest::Command { keyed: true, .. }),
            call,
            ask,
            request,
            node,
            generation: None,
            tries: 1,
            is_in_doubt: false,
            until: self.ticks + deadline_ticks + PATIENCE_TICKS,
            retries: false,
            floor: self.acknowledged.values().next_back().copied().unwrap_or(0),
            found: None,
            begun_ms: self.now_ms,
        };
        let call = open.call(deadline_ticks);
        match open.ask {
            ClientRequest::Command { .. } => self.tally.commands += 1,
            _ => self.tally.reads += 1,
        }
        if let Some(op) = open.call.op.clone() {
            self.seen.push(Seen::Invoke { process: at as u64, time_ns: self.ticks, op });
        }
        self.clients[at].open = Some(open);
        call
    }

    fn repeat(&mut self, at: usize, node: NodeId, chance: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        let request = self.request();
        let deadline_ticks = chance.random_range(10..=200);
        let open = self.clients[at].open.as_mut()?;
        (open.request, open.node, open.retries, open.generation) = (request, node, false, None);
        open.tries += 1;
        open.until = self.ticks + deadline_ticks + PATIENCE_TICKS;
        self.tally.repeats += 1;
        Some((node, open.call(deadline_ticks)))
    }

    /// Times out the calls that have waited too long; their outcome is unknown.
    fn time_out_calls(&mut self, chance: &mut Pcg64Mcg) {
        for at in 0..self.clients.len() {
            let late = |open: &Open| !open.retries && open.until <= self.ticks;
            if self.clients[at].open.as_ref().is_some_and(late) {
                self.on_unknown(at, chance.random_bool(0.8));
            }
        }
    }

    /// Lets the next watcher or lister query a node that has no pending writes.
    pub(super) fn poll_watchers(&mut self, services: &Services) {
        self.watchers.poll(services, self.ticks, &mut self.seen, &mut self.tally);
    }

    // Responses to clients.

    /// The node of a call is down, so no node has received it.
    pub(super) fn call_undeliverable(&mut self, request: RequestId) {
        if let Some(at) = self.client_of(request) {
            self.on_no_effect(at);
        }
    }

    pub(super) fn on_call(&mut self, who: NodeIdentity, call: &Call) {
        self.generations.insert(who.generation);
        if let Call::Ask { ask: ClientRequest::Change(change), .. } = call {
            self.calls(who.generation).changes.insert(members::about(change));
        }
        if let Call::Ask { request, ask: ClientRequest::Command { command, .. }, .. } = call {
            let now = self.now_ms * MS;
            CallId::of_command(command).into_iter().for_each(|id| self.calls(who.generation).send(id, now));
            if let Some(at) = self.client_of(*request)
                && let Some(open) = &mut self.clients[at].open
            {
                open.generation = Some(who.generation);
            }
        }
    }

    fn client_of(&self, request: RequestId) -> Option<usize> {
        self.clients
            .iter()
            .position(|client| client.open.as_ref().is_some_and(|open| open.request == request && !open.retries))
    }

    /// Called when a node is ready to serve a read. Checks that its state is not stale, and records the result.
    pub(super) fn on_readable(&mut self, who: NodeIdentity, request: RequestId, services: &Services) -> Verdict {
        let Some(at) = self.client_of(request) else { return Ok(()) };
        let Client { open: Some(open), state, generation, .. } = &mut self.clients[at] else { return Ok(()) };
        let applied = services.applied().counter;
        ensure(applied >= open.floor || self.generations.len() > 1, rule::STALE, || {
            format!("{} reads the state after entry {applied}, but entry {} was acknowledged", who.node, open.floor)
        })?;
        if let Some((id, ttl_ms)) = open.call.session {
            let is_open = services.sessions_list(id - 1, 1).entries.iter().any(|row| row.id == id);
            state.session.take_if(|_| !is_open || *generation != who.generation);
            self.renewal = state.session.map(|_| (id, open.begun_ms + ttl_ms));
        } else if let Some(Op::Get { key }) = &open.call.op {
            open.found = Some(methods::found(services.kv_get(key).as_ref()));
        }
        Ok(())
    }

    /// Handles the response to a read.
    pub(super) fn read(&mut self, request: RequestId, result: &Result<(), Failure>) {
        let Some(at) = self.client_of(request) else { return };
        let found = self.clients[at].open.as_mut().and_then(|open| open.found.take());
        match (result, found) {
            (Ok(()), Some(answer)) => {
                self.tally.answered_reads += 1;
                self.on_result(at, answer, None);
            }
            _ => self.on_no_effect(at),
        }
    }

    /// Handles the response to a command.
    pub(super) fn on_reply(
        &mut self,
        who: NodeIdentity,
        request: RequestId,
        result: &Result<Reply, Failure>,
    ) -> Verdict {
        let Some(at) = self.client_of(request) else { return Ok(()) };
        match result {
            Ok(reply) => {
                self.tally.answered_chosen += 1;
                if let Some(position) = reply.position() {
                    let known = self.acknowledged.entry(who.generation).or_default();
                    *known = (*known).max(position.counter);
                }
                self.on_answer(at, who, reply);
                Ok(())
            }
            Err(
                Failure::Unavailable { .. }
                | Failure::NoMember
                | Failure::Older { .. }
                | Failure::NoRoom { .. }
                | Failure::Overloaded
                | Failure::Unchanged(_),
            ) => {
                let open = self.clients[at].open.as_ref();
                if let Some(Open {
                    ask: ClientRequest::Command { command, .. },
                    generation: Some(generation),
                    is_in_doubt: false,
                    ..
                }) = open
                {
                    let (id, generation) = (CallId::of_command(command), *generation);
                    id.map_or(Ok(()), |id| self.calls(generation).refuse(id, 0))?;
                }
                self.tally.answered_refused += 1;
                self.on_no_effect(at);
                Ok(())
            }
            Err(Failure::Unknown | Failure::Restarted) => {
                self.tally.answered_unknown += 1;
                self.on_unknown(at, true);
                Ok(())
            }
        }
    }

    /// Returns `None` if no client is waiting for `request`. Otherwise the inner option holds the call's request ID, if
    /// it has one.
    pub(super) fn key_of(&self, request: RequestId) -> Option<Option<(&str, u64)>> {
        let client = &self.clients[self.client_of(request)?];
        client.open.as_ref().map(|open| open.keyed.then_some((client.name.as_str(), client.state.sequence)))
    }

    pub(super) fn on_crash(&mut self, node: NodeId) {
        for at in 0..self.clients.len() {
            let here = |open: &Open| open.node == node && !open.retries;
            if self.clients[at].open.as_ref().is_some_and(here) {
                self.on_unknown(at, true);
            }
        }
    }

    pub(super) fn calls(&mut self, generation: u64) -> &mut Calls {
        self.calls.entry(generation).or_insert_with(Calls::exact)
    }

    // The outcomes of calls.

    fn on_answer(&mut self, at: usize, who: NodeIdentity, reply: &Reply) {
        let Client { open: Some(open), state, generation, .. } = &mut self.clients[at] else { return };
        let (is_in_doubt, params, mut renewed) = (open.is_in_doubt, &open.call.params, open.call.session);
        match (open.call.method, reply) {
            (_, Reply::Opened { at }) => {
                self.tally.sessions += 1;
                renewed = params[0].as_u64().map(|ttl_ms| (at.counter, ttl_ms));
                (state.session, *generation) = (renewed, who.generation);
            }
            ("session.close", _) | (_, Reply::Refused(Refusal::NoSession { .. })) => state.session = None,
            ("queue.take", Reply::Lock { standing: LockStatus::Held { token, .. }, .. }) => state.item = Some(*token),
            (_, Reply::Lock { standing: LockStatus::Held { token, .. }, .. }) => {
                state.lock = Some((tag(&params[0]), *token))
            }
            ("queue.ack", Reply::Released { .. }) => self.tally.items_done += 1,
            (_, Reply::Txn { .. }) => self.tally.transactions += u64::from(open.call.op.is_some()),
            _ => {}
        }
        let renewed = renewed.filter(|_| *generation == who.generation && !matches!(reply, Reply::Refused(_)));
        self.renewal = renewed.map(|(id, ttl_ms)| (id, open.begun_ms + ttl_ms));
        match methods::answer(reply) {
            Some(answer) => self.on_result(at, answer, reply.position().map(|at| at.counter)),
            // The reply has no counterpart in the history: either a token was refused, or the call is not recorded. A
            // refused attempt had no effect, but an earlier attempt may have had one.
            None if is_in_doubt && self.clients[at].open.as_ref().is_some_and(|open| !open.keyed) => {
                self.on_unknown(at, false)
            }
            None => self.fail(at),
        }
    }

    fn on_result(&mut self, at: usize, answer: Answer, revision: Option<u64>) {
        let client = &mut self.clients[at];
        let Some(open) = client.open.take() else { return };
        if let (Some(Op::Get { key }), Answer::Found { value, version: Some(version) })
        | (Some(Op::Put { key, value }), Answer::Written { version }) = (&open.call.op, &answer)
        {
            client.state.seen = Some((key.clone(), value.clone(), *version));
        }
        if open.call.op.is_some() {
            self.seen.push(Seen::Return { process: at as u64, time_ns: self.ticks, answer, revision });
        }
    }

    /// Handles an attempt that had no effect. The call fails definitely, unless an earlier attempt may have taken
    /// effect.
    fn on_no_effect(&mut self, at: usize) {
        match &self.clients[at].open {
            Some(open) if open.is_in_doubt => self.on_unknown(at, true),
            _ => self.fail(at),
        }
    }

    fn fail(&mut self, at: usize) {
        if self.clients[at].open.take().is_some_and(|open| open.call.op.is_some()) {
            self.seen.push(Seen::Fail { process: at as u64, time_ns: self.ticks, reason: String::new() });
        }
    }

    /// Handles an attempt whose outcome is unknown. The client may retry the call if it has a request ID.
    fn on_unknown(&mut self, at: usize, may_retry: bool) {
        let Some(open) = &mut self.clients[at].open else { return };
        if !matches!(open.ask, ClientRequest::Command { .. }) {
            return self.fail(at);
        }
        open.is_in_doubt = true;
        if may_retry && open.keyed && open.tries < MAX_ATTEMPTS {
            open.retries = true;
            return;
        }
        let has_op = open.call.op.is_some();
        self.clients[at].open = None;
        if has_op {
            self.seen.push(Seen::Unknown { process: at as u64, time_ns: self.ticks, reason: String::new() });
        }
    }

    /// Checks at the end of a run that the history of all keys is linearizable. Skips runs with a lab restart, which
    /// deletes all keys.
    pub(super) fn on_run_end(&mut self) -> Verdict {
        if self.generations.len() > 1 {
            return Ok(());
        }
        self.tally.histories_with_transactions = u64::from(self.tally.transactions > 0);
        is_linearizable(std::mem::take(&mut self.seen), rule::LINEARIZABLE, &mut self.tally)
    }
}

impl Open {
    fn call(&self, deadline_ticks: u64) -> Call {
        Call::Ask { request: self.request, ask: self.ask.clone(), deadline_ticks }
    }
}
