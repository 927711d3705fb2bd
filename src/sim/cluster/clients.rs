//! Simulated XML-RPC clients. Each client makes one call at a time, and retries writes that have a request ID.

mod board;
mod keys;
mod requests;
mod responses;
mod unreplicated;

use std::collections::VecDeque;
use std::mem;

use synod_history::{self as history, History, Kind, Op, check_alone};
use synod_protocol::eventual::state::Stamp;

use self::board::BoardWrites;
use self::unreplicated::Unreplicated;
use super::coverage::Sometimes;
use super::machine::Caller;
use super::oracle::{replicated, rule};
use super::swarm::{MS, SECOND};
use super::world::{Event, Step, World, node_id};
use crate::check::{BUDGET, BrokenInvariant, Verdict, ensure, shown};
pub(super) use crate::workload::Task;
use crate::workload::{ClientState, Request};

/// How many operators may work at once.
const OPERATORS: usize = 2;

#[derive(Default)]
pub(super) struct Clients {
    all: Vec<Client>,
    history: Vec<history::Event>,
    pub(super) idle_until: u64,
    /// Numbers the calls, and their attempts.
    calls: u64,
    attempts: u64,
    /// A number included in every key name. Each restore increments it, because the history checker expects keys to
    /// start out empty.
    namespace: u64,
    /// The highest revision up to which a compaction was requested.
    compacted: u64,
    unreplicated: Unreplicated,
    board: BoardWrites,
}

#[derive(Default)]
struct Client {
    role: Role,
    tasks: VecDeque<Task>,
    /// The node that this client calls. The client switches nodes when a call fails.
    node: Option<usize>,
    pending: Option<Pending>,
    /// The sequence numbers of its acknowledged request IDs.
    acknowledged: Vec<u64>,
    state: ClientState,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Role {
    /// Draws tasks from the workload until the fault phase ends.
    #[default]
    User,
    /// Makes a few calls at one node, until one fails.
    Visitor,
    /// Abandons its tasks when one fails.
    Operator,
    /// Retries each task at its node until it succeeds.
    Probe,
    Dismissed,
}

struct Pending {
    task: Task,
    request: Request,
    /// The time of the first attempt, and the commit index then.
    sent: u64,
    committed: u64,
    retries_left: u64,
    /// Whether an earlier attempt may have taken effect.
    is_in_doubt: bool,
    attempt: u64,
    at: usize,
    arrived: Option<Arrival>,
}

/// The state of a node when an attempt reached it.
#[derive(Clone, Copy)]
struct Arrival {
    loads: u64,
    applied: u64,
    ticks: u64,
}

pub(super) enum ClientEvent {
    Next {
        client: usize,
    },
    Arrive {
        client: usize,
        attempt: u64,
    },
    /// A response, after the call has waited for `turns` driver iterations. No body means that the connection broke.
    Response {
        client: usize,
        attempt: u64,
        body: Option<Vec<u8>>,
        turns: u32,
    },
    HangUp {
        client: usize,
        attempt: u64,
    },
}

impl Clients {
    pub(super) fn new(is_cluster_empty: bool) -> Self {
        Self { namespace: u64::from(!is_cluster_empty), ..Self::default() }
    }

    pub(super) fn next_task(&self, client: usize) -> Option<Task> {
        self.all[client].tasks.front().copied()
    }

    pub(super) fn has_task(&self, task: Task) -> bool {
        self.all.iter().any(|client| client.tasks.contains(&task))
    }

    /// Whether the deletion of this post was requested.
    pub(super) fn is_doomed(&self, post: Stamp) -> bool {
        self.board.doomed.contains(&post)
    }

    pub(super) fn dismiss(&mut self, client: usize) {
        self.all[client].role = Role::Dismissed;
    }

    pub(super) fn reset_for_new_cluster(&mut self) {
        self.all.fill_with(|| Client { role: Role::Dismissed, ..Client::default() });
        self.namespace += 1;
        (self.unreplicated, self.board) = Default::default();
    }

    fn pending(&mut self, client: usize, attempt: u64) -> Option<&mut Pending> {
        self.all[client].pending.as_mut().filter(|pending| pending.attempt == attempt)
    }
}

impl World {
    pub(super) fn start_clients(&mut self) {
        // Delay the first call, so that some clusters suffer faults before their first write.
        self.clients.idle_until = self.now + self.dice.scaled(MS, self.setup.fault_phase / 3);
        (0..self.setup.clients).for_each(|_| _ = self.spawn(Client::default()));
    }

    /// Several clients call one node at the same moment.
    pub(super) fn burst(&mut self, at: usize) {
        for _ in 0..self.dice.scaled(2, 127) {
            let task = self.dice.choose(&self.setup.workload).filter(|_| self.dice.one_in(6)).unwrap_or(Task::ProbePut);
            self.visit(at, vec![task]);
        }
    }

    pub(super) fn has_idle_operator(&self) -> bool {
        self.clients.all.iter().filter(|client| client.role == Role::Operator && !client.tasks.is_empty()).count()
            < OPERATORS
    }

    pub(super) fn operate(&mut self, tasks: Vec<Task>) {
        if self.has_idle_operator() {
            self.spawn(Client { role: Role::Operator, tasks: tasks.into(), ..Client::default() });
        }
    }

    /// A new client makes these calls at one node.
    pub(super) fn visit(&mut self, at: usize, tasks: Vec<Task>) {
        self.spawn(Client { role: Role::Visitor, tasks: tasks.into(), node: Some(at), ..Client::default() });
    }

    pub(super) fn probe(&mut self, at: usize, tasks: &[Task]) -> usize {
        self.spawn(Client { role: Role::Probe, tasks: tasks.to_vec().into(), node: Some(at), ..Client::default() })
    }

    fn spawn(&mut self, new: Client) -> usize {
        let client = self.clients.all.len();
        self.clients.all.push(new);
        self.after(0, Event::Client(ClientEvent::Next { client }));
        client
    }

    pub(super) fn on_client(&mut self, event: ClientEvent) -> Step {
        match event {
            ClientEvent::Next { client } => self.begin_call(client),
            ClientEvent::Arrive { client, attempt } => self.deliver_call(client, attempt)?,
            ClientEvent::Response { client, attempt, body, turns } => {
                if self.clients.pending(client, attempt).is_some() {
                    self.on_response(client, body.as_deref(), turns)?;
                }
            }
            ClientEvent::HangUp { client, attempt } => self.hang_up(client, attempt)?,
        }
        Ok(())
    }

    fn begin_call(&mut self, client: usize) {
        let task = match self.clients.all[client].role {
            Role::Probe => self.clients.next_task(client),
            _ if !self.is_fault_phase() => None,
            Role::User if self.now < self.clients.idle_until => {
                return self.after(self.clients.idle_until - self.now, Event::Client(ClientEvent::Next { client }));
            }
            Role::User => self.dice.choose(&self.setup.workload),
            Role::Operator | Role::Visitor => self.clients.next_task(client),
            Role::Dismissed => None,
        };
        let Some(task) = task else { return };
        let request = self.request(client, task);
        self.oracle.calls.changes.extend(task.change());
        request.id.into_iter().for_each(|id| self.oracle.calls.send(id, self.now));
        if let Some(op) = request.op.clone() {
            self.clients.history.push(history::Event::Invoke { process: client as u64, time_ns: self.now * 1000, op });
        }
        let retries_left = if request.is_retryable() { self.dice.between(0, 6) } else { 0 };
        let (sent, committed) = (self.now, self.oracle.committed());
        let pending = Pending {
            task,
            request,
            sent,
            committed,
            retries_left,
            is_in_doubt: false,
            attempt: 0,
            at: 0,
            arrived: None,
        };
        self.attempt(client, pending);
    }

    fn attempt(&mut self, client: usize, pending: Pending) {
        let mut nodes = self.in_use();
        if !self.dice.one_in(10) {
            nodes.retain(|at| self.oracle.members().contains(node_id(*at)) && self.machines[*at].process.is_some());
        }
        let any = self.dice.choose(&nodes).unwrap_or_default();
        self.clients.attempts += 1;
        let (attempt, state) = (self.clients.attempts, &mut self.clients.all[client]);
        let at = *state.node.get_or_insert(any);
        let mut patience = pending.request.response_time() + SECOND;
        if state.role == Role::User && self.dice.one_in(4) {
            patience = self.dice.scaled(self.setup.round() + 20 * MS, patience);
        }
        self.log(|_| format!("client {client} -> {}: {}", node_id(at), pending.request.description));
        self.clients.all[client].pending = Some(Pending { attempt, at, arrived: None, ..pending });
        let delay =
            if self.clients.all[client].role == Role::Visitor { 0 } else { self.dice.between(1, self.setup.latency) };
        self.after(delay, Event::Client(ClientEvent::Arrive { client, attempt }));
        self.after(delay + patience, Event::Client(ClientEvent::HangUp { client, attempt }));
    }

    fn deliver_call(&mut self, client: usize, attempt: u64) -> Step {
        let Some(pending) = self.clients.pending(client, attempt) else { return Ok(()) };
        let at = pending.at;
        let Some(host) = self.machines[at].host() else { return self.on_response(client, None, 0) };
        pending.arrived = Some(Arrival {
            loads: self.oracle.nodes[at].loads,
            applied: replicated(host).applied(),
            ticks: replicated(host).now_ticks(),
        });
        if pending.request.method == "register.write" {
            self.oracle.add_writer(pending.request.params[0].to_string(), at);
        }
        let body = pending.request.body.clone();
        self.accept(at, Caller::Client { client, attempt }, &body);
        Ok(())
    }

    pub(super) fn respond_to_client(&mut self, client: usize, attempt: u64, body: Option<Vec<u8>>, turns: u32) {
        let body = body.filter(|_| !self.dice.per_thousand(self.faults.loss));
        let delay = self.dice.between(1, self.setup.latency);
        self.after(delay, Event::Client(ClientEvent::Response { client, attempt, body, turns }));
    }

    fn hang_up(&mut self, client: usize, attempt: u64) -> Step {
        let Some(pending) = self.clients.pending(client, attempt) else { return Ok(()) };
        let (at, caller) = (pending.at, Caller::Client { client, attempt });
        if let Some(process) = self.machines[at].enter(self.now)
            && let Some(position) = process.calls.iter().position(|open| open.caller == caller)
        {
            // Deadlines count the node's ticks, which a pause or a slow disk delays.
            let ticks = pending
                .arrived
                .map_or(0, |then| replicated(process.node.host()).now_ticks().saturating_sub(then.ticks));
            let call = process.calls.remove(position).call;
            ensure(call.is_ready() || ticks * 10 * MS <= pending.request.response_time(), rule::RESPONDS, || {
                format!("node {} has not responded to {:?} after {ticks} ticks", node_id(at), pending.task)
            })?;
            process.node.hang_up(call);
            self.reach(Sometimes::HungUp);
            self.wake_for_input(at);
        }
        self.on_response(client, None, 0)
    }

    fn end_call(&mut self, client: usize, has_succeeded: bool) {
        let state = &mut self.clients.all[client];
        let mut pause = if has_succeeded { 1 } else { 200 * MS };
        match state.role {
            Role::User => {
                pause = self.dice.between(1, self.setup.think);
                state.node.take_if(|_| !has_succeeded || self.dice.one_in(2));
            }
            Role::Operator | Role::Visitor if !has_succeeded => state.tasks.clear(),
            _ => _ = state.tasks.pop_front_if(|_| has_succeeded),
        }
        self.after(pause, Event::Client(ClientEvent::Next { client }));
    }

    /// Checks the clients' history against the sequential models, which share no code with the nodes.
    pub(super) fn check_history(&mut self) -> Verdict {
        self.check_transfers()?;
        self.oracle.ledger.iter().try_for_each(|ledger| ledger.restore())?;
        let broken = |what| BrokenInvariant { rule: rule::LINEARIZABLE.to_owned(), what };
        let history =
            History::from_events(mem::take(&mut self.clients.history)).map_err(|(_, why)| broken(why.to_string()))?;
        let report = check_alone(&history, BUDGET);
        let witness = report.witnesses().next();
        ensure(witness.is_none(), rule::LINEARIZABLE, || shown(witness))?;
        for (object, operations) in history.objects() {
            let is_decided = report.undecided().all(|other| other != object);
            self.reach(if is_decided { Sometimes::Linearized } else { Sometimes::Undecided });
            let has_txn = operations.iter().any(|it| matches!(it.op, Op::Txn { .. }) && it.returned.is_some());
            self.reach_if(is_decided && has_txn && object.kind != Kind::Changes, Sometimes::TxnHistory);
        }
        Ok(())
    }
}
