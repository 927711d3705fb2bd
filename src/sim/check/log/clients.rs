//! The clients of the services. Each makes one call at a time, and records it in a history.
//!
//! If the outcome of a call with a request ID is unknown, the client usually retries it at another node. A call without
//! a request ID is sent once, with a value that no other call writes.

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use synod_history::{Answer, Event as Seen};
use synod_protocol::ask::Ask;
use synod_protocol::service::Services;
use synod_protocol::service::command::{Action, Command, RequestKey};
use synod_protocol::service::reply::{LockStatus, Refusal, Reply};
use synod_protocol::service::sessions::SessionIds;
use synod_protocol::strong::Failure;
use synod_protocol::types::{NodeId, RequestId};

use self::sessions::{Bound, Session};
use super::operation::{ClientOperation, QUEUE, key_name, value_text};
use super::transactions::Transfer;
use super::watchers::Watchers;
use super::{rule, transactions};
use crate::check::{BrokenInvariant, Call, NodeIdentity, Verdict, ensure, is_linearizable};
use crate::report::Tally;

pub(super) mod manual;
pub(super) mod sessions;
mod shares;

/// The most attempts for one call.
const MOST_TRIES: u32 = 5;
/// How many ticks a client waits beyond the deadline that it gave the node.
const PATIENCE_TICKS: u64 = 40;
/// The percentage of calls about shared locks and a queue, in runs that have them.
const ABOUT_SHARES: u64 = 70;

/// All clients.
#[derive(Debug, Clone)]
pub(super) struct Clients {
    clients: Vec<Client>,
    keys: u64,
    locks: u64,
    /// In how many of a thousand ticks a client makes a call.
    call_rate: u32,
    /// The percentage of calls with a request id.
    keyed: u64,
    /// The percentage of calls about locks, and the percentage of reads among the others.
    about_locks: u64,
    about_reads: u64,
    /// Whether calls are about locks that several may hold instead, and about a queue.
    shares: bool,
    /// The percentage of calls about sessions and what does not stay.
    about_sessions: u64,
    /// The true time.
    pub(super) now_ms: u64,
    /// Whether clients make transactions. Then the history of all keys is checked at once, which takes longer.
    transacts: bool,
    ticks: u64,
    next_request: u64,
    next_value: u64,
    /// The commands that clients sent, without the leader's time: by generation, whether the log may contain each only
    /// once, and how often it does.
    asked: BTreeMap<(u64, Vec<u8>), Asked>,
    /// The highest slot that a client knows to be applied, by generation.
    acknowledged: BTreeMap<u64, u64>,
    generations: BTreeSet<u64>,
    seen: Vec<Seen>,
    watchers: Watchers,
    goal: u64,
    pub(super) tally: Tally,
}

#[derive(Debug, Clone, Default)]
struct Asked {
    keyed: bool,
    /// The true time of the first attempt.
    sent_ms: Option<u64>,
    chosen: u64,
    /// The client was told that the command was not and will not be applied.
    refused: bool,
}

#[derive(Debug, Clone, Default)]
struct Client {
    name: String,
    sequence: u64,
    versions: BTreeMap<u64, u64>,
    /// The last value of each key that it knows; `None` if there was no such key.
    values: BTreeMap<u64, Option<String>>,
    tokens: BTreeMap<u64, u64>,
    session: Option<Session>,
    open: Option<Open>,
}

/// A running call.
#[derive(Debug, Clone)]
struct Open {
    client_op: ClientOperation,
    /// The command; `None` for a read.
    command: Option<Vec<u8>>,
    keyed: bool,
    request: RequestId,
    node: NodeId,
    generation: Option<u64>,
    tries: u32,
    /// Whether it may have been applied although the client got no answer.
    exposed: bool,
    until: u64,
    /// Whether to repeat it.
    again: bool,
    /// The highest acknowledged slot when it began.
    floor: u64,
    /// The result of a read.
    found: Option<Answer>,
    /// The true time when it began.
    begun_ms: u64,
}

impl Clients {
    pub(super) fn new(rng: &mut Pcg64Mcg) -> Self {
        let client = |number: u64| Client { name: format!("c{number}"), ..Client::default() };
        let clients = (0..rng.random_range(2..=6)).map(client).collect();
        let (keys, locks) = (rng.random_range(1..=3), rng.random_range(1..=2));
        let call_rate = rng.random_range(150..=900);
        Self {
            clients,
            keys,
            locks,
            call_rate,
            // Neither is drawn, so that a seed does the same as before there was this.
            transacts: call_rate % 3 == 0,
            shares: call_rate % 7 == 0,
            keyed: [0, 50, 100, 100][rng.random_range(0..4)],
            about_locks: [0, 20, 40][rng.random_range(0..3)],
            about_reads: rng.random_range(10..=60),
            about_sessions: [0, 0, 30][rng.random_range(0..3)],
            now_ms: 0,
            ticks: 0,
            next_request: 0,
            next_value: 0,
            asked: BTreeMap::new(),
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
        self.give_up(&mut chance);
        if let Some(at) = self.clients.iter().position(|client| client.open.as_ref().is_some_and(|open| open.again)) {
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
        let client_op = self.draw(at, &mut chance);
        Some(self.begin(at, client_op, node, &mut chance))
    }

    /// The call that a healed core must complete in time: a write by a client of its own, repeated with the same
    /// request id.
    pub(super) fn urge(&mut self, core: &[NodeId], done: bool, rng: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        self.ticks += 1;
        let mut chance = Pcg64Mcg::seed_from_u64(rng.random());
        let node = core[chance.random_range(0..core.len())];
        self.give_up(&mut chance);
        if let Some(at) = self.clients.iter().position(|client| client.open.as_ref().is_some_and(|open| open.again)) {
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
        Some((node, Call::Ask { request, ask: Ask::Command { command, keyed: true }, deadline_ticks: 100 }))
    }

    pub(super) const fn healed(&mut self) {
        self.goal += 1;
    }

    /// The number of that write.
    pub(super) const fn goal(&self) -> u64 {
        self.goal
    }

    fn draw(&mut self, at: usize, chance: &mut Pcg64Mcg) -> ClientOperation {
        let client = &self.clients[at];
        let (key, lock) = (chance.random_range(0..self.keys), chance.random_range(0..self.locks));
        self.next_value += 1;
        let value = self.next_value;
        if chance.random_range(0..100) < self.about_sessions {
            return Bound::draw(client.session.as_ref(), (key, lock), self.transacts, chance);
        }
        if self.shares && chance.random_range(0..100) < ABOUT_SHARES {
            return shares::draw(&client.tokens, value, chance);
        }
        if !self.shares && chance.random_range(0..100) < self.about_locks {
            let token = client.tokens.get(&lock).copied();
            return match chance.random_range(0..10) {
                0..5 => {
                    let wait_ms = [0, 0, 200, 1500][chance.random_range(0..4)];
                    ClientOperation::Acquire { lock, ttl_ms: chance.random_range(20..=1500), wait_ms }
                }
                5 => ClientOperation::Renew { lock },
                6..8 => ClientOperation::Release { lock, token: token.filter(|_| chance.random_bool(0.7)) },
                _ => ClientOperation::Put { key, value, token },
            };
        }
        if chance.random_range(0..100) < self.about_reads {
            return ClientOperation::Get { key };
        }
        if self.transacts && value.is_multiple_of(3) {
            let (to, was) = ((key + 1) % self.keys, client.values.get(&key).cloned().flatten());
            return ClientOperation::Transfer(Transfer {
                from: key,
                to,
                was,
                value,
                is_refused: value.is_multiple_of(4),
            });
        }
        let version = client.versions.get(&key).copied().unwrap_or(0);
        match chance.random_range(0..10) {
            // The past of a deleted key is only kept where there are transactions.
            5 if self.transacts => ClientOperation::Delete { key },
            0..6 => ClientOperation::Put { key, value, token: None },
            6..9 => ClientOperation::Cas { key, version, value },
            _ if self.transacts && !value.is_multiple_of(4) => {
                // Sometimes there is room for no change at all.
                let compact = self.acknowledged.values().next_back().map(|newest| newest.saturating_sub(value % 9));
                ClientOperation::Keep {
                    history_bytes: value % 7 * 1000 + 1,
                    compact: compact.filter(|_| value.is_multiple_of(2)),
                }
            }
            // So few that some puts are refused.
            _ if value.is_multiple_of(4) => ClientOperation::Limit { keys: value % 3 + 1 },
            _ => ClientOperation::Delete { key },
        }
    }

    fn begin(&mut self, at: usize, client_op: ClientOperation, node: NodeId, chance: &mut Pcg64Mcg) -> (NodeId, Call) {
        // A call goes without a request id only if no other call can be mistaken for it.
        let distinct = matches!(
            client_op,
            ClientOperation::Put { .. } | ClientOperation::Cas { .. } | ClientOperation::Transfer(_)
        );
        let keyed = !distinct || chance.random_range(0..100) < self.keyed;
        let request = self.request();
        let deadline_ticks = chance.random_range(10..=200);
        let client = &mut self.clients[at];
        client.sequence += 1;
        let key = keyed.then_some(RequestKey { client: &client.name, sequence: client.sequence });
        let command = client_op.command(&client.name, key, node);
        let open = Open {
            client_op,
            command,
            keyed,
            request,
            node,
            generation: None,
            tries: 1,
            exposed: false,
            until: self.ticks + deadline_ticks + PATIENCE_TICKS,
            again: false,
            floor: self.acknowledged.values().next_back().copied().unwrap_or(0),
            found: None,
            begun_ms: self.now_ms,
        };
        let call = open.call(deadline_ticks);
        match open.command {
            Some(_) => self.tally.commands += 1,
            None => self.tally.reads += 1,
        }
        if let Some(op) = open.client_op.op() {
            self.seen.push(Seen::Invoke { process: at as u64, time_ns: self.ticks, op });
        }
        client.open = Some(open);
        (node, call)
    }

    fn repeat(&mut self, at: usize, node: NodeId, chance: &mut Pcg64Mcg) -> Option<(NodeId, Call)> {
        let request = self.request();
        let deadline_ticks = chance.random_range(10..=200);
        let open = self.clients[at].open.as_mut()?;
        (open.request, open.node, open.again, open.generation) = (request, node, false, None);
        open.tries += 1;
        open.until = self.ticks + deadline_ticks + PATIENCE_TICKS;
        self.tally.repeats += 1;
        Some((node, open.call(deadline_ticks)))
    }

    /// A client that has waited too long does not know the outcome.
    fn give_up(&mut self, chance: &mut Pcg64Mcg) {
        for at in 0..self.clients.len() {
            let late = |open: &Open| !open.again && open.until <= self.ticks;
            if self.clients[at].open.as_ref().is_some_and(late) {
                self.unknown(at, chance.random_bool(0.8));
            }
        }
    }

    /// Watchers, and who lists keys, ask a node that has come to rest.
    pub(super) fn look(&mut self, services: &Services) {
        self.watchers.look(services, self.ticks, &mut self.seen, &mut self.tally);
    }

    // The answers to clients.

    /// The node of a call is down, so no node has received it.
    pub(super) fn turned_away(&mut self, request: RequestId) {
        if let Some(at) = self.waiting(request) {
            self.not_done(at);
        }
    }

    pub(super) fn called(&mut self, who: NodeIdentity, call: &Call) {
        self.generations.insert(who.generation);
        if let Call::Ask { request, ask: Ask::Command { command, keyed }, .. } = call {
            let asked = self.asked.entry((who.generation, timeless(command))).or_default();
            asked.keyed = *keyed;
            asked.sent_ms.get_or_insert(self.now_ms);
            if let Some(at) = self.waiting(*request)
                && let Some(open) = &mut self.clients[at].open
            {
                open.generation = Some(who.generation);
            }
        }
    }

    fn waiting(&self, request: RequestId) -> Option<usize> {
        self.clients
            .iter()
            .position(|client| client.open.as_ref().is_some_and(|open| open.request == request && !open.again))
    }

    /// A node reports that it may answer a read from its state.
    pub(super) fn readable(&mut self, who: NodeIdentity, request: RequestId, services: &Services) -> Verdict {
        let Some(at) = self.waiting(request) else { return Ok(()) };
        let Some(open) = &mut self.clients[at].open else { return Ok(()) };
        let applied = services.applied().counter;
        ensure(applied >= open.floor || self.generations.len() > 1, rule::STALE, || {
            format!("{} reads the state after entry {applied}, but entry {} was acknowledged", who.node, open.floor)
        })?;
        if matches!(open.client_op, ClientOperation::Bound(_)) {
            self.renewed(at, who, services);
        } else if let ClientOperation::Get { key } = open.client_op {
            open.found = Some(transactions::seen(services.kv_get(&key_name(key)).as_ref()));
        }
        Ok(())
    }

    /// A read gets its answer.
    pub(super) fn read(&mut self, request: RequestId, result: &Result<(), Failure>) {
        let Some(at) = self.waiting(request) else { return };
        let found = self.clients[at].open.as_mut().and_then(|open| open.found.take());
        match (result, found) {
            (Ok(()), Some(answer)) => {
                self.tally.answered_reads += 1;
                self.returned(at, answer, None);
            }
            _ => self.not_done(at),
        }
    }

    /// A command gets its answer; if it was applied, then in slot `last` or before.
    pub(super) fn replied(
        &mut self,
        who: NodeIdentity,
        request: RequestId,
        result: &Result<Reply, Failure>,
    ) -> Verdict {
        let Some(at) = self.waiting(request) else { return Ok(()) };
        match result {
            Ok(reply) => {
                self.tally.answered_chosen += 1;
                if let Some(position) = reply.position() {
                    let known = self.acknowledged.entry(who.generation).or_default();
                    *known = (*known).max(position.counter);
                }
                self.bound(at, who, reply);
                self.answered(at, reply);
                Ok(())
            }
            Err(
                Failure::Unavailable { .. }
                | Failure::NoMember
                | Failure::Older { .. }
                | Failure::NoRoom { .. }
                | Failure::Unchanged(_),
            ) => {
                let open = self.clients[at].open.as_ref();
                if let Some(Open { command: Some(command), generation: Some(generation), exposed: false, .. }) = open {
                    let asked = self.asked.entry((*generation, timeless(command))).or_default();
                    asked.refused = true;
                    let chosen = asked.chosen;
                    ensure(chosen == 0, rule::ANSWER, || {
                        format!("{} reports a definite failure for call {}, but it is chosen", who.node, request.0)
                    })?;
                }
                self.tally.answered_refused += 1;
                self.not_done(at);
                Ok(())
            }
            Err(Failure::Unknown | Failure::Restarted) => {
                self.tally.answered_unknown += 1;
                self.unknown(at, true);
                Ok(())
            }
        }
    }

    /// The request id of a call that a client is waiting for, if it has one.
    pub(super) fn key_of(&self, request: RequestId) -> Option<Option<(&str, u64)>> {
        let client = &self.clients[self.waiting(request)?];
        client.open.as_ref().map(|open| open.keyed.then_some((client.name.as_str(), client.sequence)))
    }

    pub(super) fn crashed(&mut self, node: NodeId) {
        for at in 0..self.clients.len() {
            let here = |open: &Open| open.node == node && !open.again;
            if self.clients[at].open.as_ref().is_some_and(here) {
                self.unknown(at, true);
            }
        }
    }

    /// A command is chosen. Returns when its client first sent it; 0 if it is the leader's own.
    pub(super) fn chosen(&mut self, generation: u64, command: &[u8]) -> Result<u64, BrokenInvariant> {
        let asked = self.asked.get_mut(&(generation, timeless(command)));
        let what = || format!("{:?} in generation {generation}", Command::decode(command));
        let Some(asked) = asked else {
            match Command::decode(command) {
                // The leader's own. Those about learners are checked where administrators ask for them.
                Ok(Command {
                    action:
                        Action::Expire
                        | Action::Learner { .. }
                        | Action::Acceptors { .. }
                        | Action::InstanceLimit { .. }
                        | Action::SessionsIdle
                        | Action::SessionsRenewed { .. },
                    ..
                }) => Ok(()),
                Ok(Command { action: Action::SessionExpire { id }, author, .. }) => {
                    self.tally.sessions_expired += 1;
                    self.expired(generation, author, id)
                }
                _ => ensure(false, rule::PROPOSED, what),
            }?;
            return Ok(0);
        };
        asked.chosen += 1;
        ensure(asked.keyed || asked.chosen == 1, rule::PROPOSED, what)?;
        ensure(!asked.refused, rule::ANSWER, || format!("chosen after a definite failure: {}", what()))?;
        Ok(asked.sent_ms.unwrap_or(0))
    }

    // The outcomes of calls.

    fn answered(&mut self, at: usize, reply: &Reply) {
        let client = &mut self.clients[at];
        let Some(open) = &client.open else { return };
        let exposed = open.exposed;
        let answer = match (&open.client_op, reply) {
            (ClientOperation::Put { key, .. } | ClientOperation::Cas { key, .. }, Reply::Put { version, .. }) => {
                client.versions.insert(*key, *version);
                Some(Answer::Written { version: *version })
            }
            (ClientOperation::Cas { key, .. }, Reply::Refused(Refusal::Compare { current, .. })) => {
                let version = current.unwrap_or(0);
                client.versions.insert(*key, version);
                Some(Answer::Conflict { version })
            }
            (ClientOperation::Transfer(_), Reply::Txn { succeeded, results, .. }) => {
                self.tally.transactions += 1;
                Some(Answer::Transacted { succeeded: *succeeded, results: transactions::answers(results) })
            }
            (ClientOperation::Delete { .. }, Reply::Deleted { version: Some(_), .. }) => Some(Answer::Done),
            (ClientOperation::Delete { .. }, Reply::Deleted { version: None, .. }) => Some(Answer::Absent),
            (
                ClientOperation::Acquire { lock, .. } | ClientOperation::Take { lock, .. },
                Reply::Lock { standing: LockStatus::Held { token, .. }, .. },
            ) => {
                client.tokens.insert(*lock, *token);
                None
            }
            (ClientOperation::Acknowledge { .. }, reply) => {
                client.tokens.remove(&QUEUE);
                self.tally.items_done += u64::from(matches!(reply, Reply::Released { .. }));
                None
            }
            _ => None,
        };
        match answer {
            Some(answer) => self.returned(at, answer, reply.position().map(|at| at.counter)),
            // Either a refusal because of a token, or a call that has no history. A refused call did nothing.
            None if exposed && self.clients[at].open.as_ref().is_some_and(|open| !open.keyed) => {
                self.unknown(at, false)
            }
            None => self.fail(at),
        }
    }

    fn returned(&mut self, at: usize, answer: Answer, revision: Option<u64>) {
        let client = &mut self.clients[at];
        let Some(open) = client.open.take() else { return };
        match (&open.client_op, &answer) {
            (ClientOperation::Get { key }, Answer::Found { value, .. }) => {
                _ = client.values.insert(*key, Some(value.clone()))
            }
            (ClientOperation::Get { key }, _) => _ = client.values.insert(*key, None),
            (ClientOperation::Put { key, value, .. }, _) => _ = client.values.insert(*key, Some(value_text(*value))),
            _ => {}
        }
        if open.client_op.op().is_some() {
            self.seen.push(Seen::Return { process: at as u64, time_ns: self.ticks, answer, revision });
        }
    }

    /// This attempt had no effect, but an earlier one may have had.
    fn not_done(&mut self, at: usize) {
        match &self.clients[at].open {
            Some(open) if open.exposed => self.unknown(at, true),
            _ => self.fail(at),
        }
    }

    fn fail(&mut self, at: usize) {
        if self.clients[at].open.take().is_some_and(|open| open.client_op.op().is_some()) {
            self.seen.push(Seen::Fail { process: at as u64, time_ns: self.ticks, reason: String::new() });
        }
    }

    /// The call may have had an effect. With a request id the client may repeat it.
    fn unknown(&mut self, at: usize, likes: bool) {
        let Some(open) = &mut self.clients[at].open else { return };
        if open.command.is_none() {
            return self.fail(at);
        }
        open.exposed = true;
        if likes && open.keyed && open.tries < MOST_TRIES {
            open.again = true;
            return;
        }
        let has_op = open.client_op.op().is_some();
        self.clients[at].open = None;
        if has_op {
            self.seen.push(Seen::Unknown { process: at as u64, time_ns: self.ticks, reason: String::new() });
        }
    }

    /// The run has ended: checks the histories of all keys. A lab restart deletes all keys, so then there is nothing to
    /// check.
    pub(super) fn ended(&mut self) -> Verdict {
        if self.generations.len() > 1 {
            return Ok(());
        }
        self.tally.histories_with_transactions = u64::from(self.tally.transactions > 0);
        is_linearizable(std::mem::take(&mut self.seen), rule::LINEARIZABLE, &mut self.tally)
    }
}

impl Open {
    fn call(&self, deadline_ticks: u64) -> Call {
        let request = self.request;
        let ask = match &self.command {
            Some(command) => Ask::Command { command: command.clone(), keyed: self.keyed },
            None => match self.client_op {
                ClientOperation::Bound(Bound::Renew { id }) => {
                    Ask::Renew { sessions: SessionIds::One(id), caller: None }
                }
                _ => Ask::Read,
            },
        };
        Call::Ask { request, ask, deadline_ticks }
    }
}

/// A command without the time that its leader fills in.
fn timeless(command: &[u8]) -> Vec<u8> {
    command.get(9..).unwrap_or_default().to_vec()
}
