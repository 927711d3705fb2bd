//! One run of a schedule: executes the steps, feeds the safety checker, and checks liveness.
//!
//! After each step every server is *quiescent*: it has responded to its client, or the grader holds its next call. So
//! only one server is active at a time, and the length of its random backoff does not affect the order of events.

mod challenge;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use synod_lab::trace::{Facts, Kind};
use synod_xmlrpc::Value;

use super::cases::Requirement;
use super::checker::{Checker, Proposal, Violation};
use super::config::Paxos;
use super::dialect::ballot::Ballot;
use super::dialect::{Read, WORDS, denotes, instance_bindings};
use super::router::{Intercepted, Message, Router};
use super::rules;
use super::schedule::{Delivery, Phase, Route, Step};
use crate::engine::{Cluster, Driver, Event, Recorder, RequestId, Sent};
use crate::results::Rule;
use crate::servers::{Mismatch, Stop};
use crate::wire::message::{Request, Response};
use crate::wire::pattern::{Bindings, Reply, Signature};
use crate::wire::proxy::Call;
use crate::wire::{mentions, show, show_reply, to_text};

/// A proposing server that does not respond within this time is considered single-threaded.
const BLOCKED_TIMEOUT: Duration = Duration::from_millis(500);
/// A proposer that is pre-empted twice needs three ballots.
const MIN_ATTEMPTS: usize = 3;
/// How long the grader waits for an optional call.
const GRACE: Duration = Duration::from_millis(50);
/// How long the proposers of a finished schedule may go on before their processes are replaced.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of broadcasts in which an undisturbed proposer must finish. Each ballot used so far allows two
/// more, because the proposer may raise its ballot by only one per attempt.
const MAX_BROADCASTS: usize = 12;
/// A broadcast whose delivery took longer does not count against the budget, because the proposer may have timed out.
const SLOW_BROADCAST: Duration = Duration::from_millis(200);
/// The most retried calls in one broadcast.
const MAX_RETRIES: usize = 24;
/// How often the clients of competing proposers may call before a value must be chosen.
const MAX_CLIENT_CALLS: usize = 3;
/// How many calls to a silent server may each take the full timeout (`patience`): two attempts in each of three phases.
const MAX_TIMEOUTS: usize = 6;

/// How often each server proposes in a [`Step::Challenge`].
pub(super) const CHALLENGE_ROUNDS: usize = 2;

/// Why a run ends before its last step.
pub(super) enum Abort {
    Violated(Violation),
    /// A server missed a liveness deadline.
    TimedOut(Violation),
    /// The servers have turned out to be single-threaded, so the schedule must be rerun.
    SingleThreaded,
    Stopped(Stop),
}

impl From<Stop> for Abort {
    fn from(stop: Stop) -> Self {
        Self::Stopped(stop)
    }
}

pub(super) struct Run<'a> {
    lab: &'a Paxos,
    cluster: &'a mut Cluster<Intercepted>,
    router: &'a Router,
    /// The instance in which the clients propose.
    pub(super) instance: u32,
    /// Whether a server blocks all calls while it proposes.
    is_single_threaded: bool,
    pub(super) checker: Checker,
    /// The first message that the lab file does not describe.
    mismatch: Option<Mismatch>,
    /// Whether a server may have seen a call fail.
    pub(super) has_failed_calls: bool,
    /// Whether [`Step::Challenge`] has begun.
    pub(super) is_challenged: bool,
    /// How long a server needs to become ready after it starts listening.
    pub(super) warm_up: Duration,
    pub(super) recorder: Recorder,
    /// The report's steps. They are written with the trace, because a scheduled step may apply in part or not at all.
    pub(super) sentences: Vec<String>,
    /// The broadcast that the last sentence describes, while further calls may belong to it.
    narrated: Option<(Broadcast, Route)>,
    /// The calls that wait for a step, the oldest first.
    held: Vec<(Observed, Call)>,
    /// The calls that were delivered or dropped.
    past: Vec<(Observed, Request)>,
    /// The latest client of each server.
    clients: BTreeMap<usize, Client>,
    /// The additional waiting clients, with their servers.
    joined: BTreeMap<RequestId, usize>,
    /// The lost calls, by sender, receiver and broadcast. HTTP libraries retry a call once when its connection closes,
    /// so the grader drops that retry too.
    lost: BTreeSet<(usize, usize, Broadcast)>,
    /// The rejected ballots that a proposer has been notified of, in order.
    refused: Vec<Ballot>,
    /// The real time that the delivered calls have taken.
    latency: Duration,
    requirement: Option<Requirement>,
    /// Counts the instances and resets of this run, for the diagram.
    decree: usize,
}

/// The phase and ballot that identify a broadcast. A Commit may have no ballot.
type Broadcast = (Phase, Option<Ballot>);

/// An intercepted call, decoded by the dialect.
#[derive(Clone)]
struct Observed {
    from: usize,
    to: usize,
    broadcast: Broadcast,
    names: Bindings,
    sent: Sent,
}

struct Client {
    value: Value,
    /// The formatted response; `None` while the client waits.
    answer: Option<String>,
    has_succeeded: bool,
    request_id: RequestId,
    /// The number of Prepares to each other server during the call.
    prepares: BTreeMap<usize, usize>,
    was_refused: bool,
}

impl Driver for Run<'_> {
    type Message = Intercepted;

    fn cluster(&mut self) -> &mut Cluster<Intercepted> {
        self.cluster
    }

    fn handle(&mut self, event: Event<Intercepted>) -> Result<(), Stop> {
        match event {
            Event::Intercepted(Intercepted::Message(message)) => self.on_message(*message),
            Event::Intercepted(Intercepted::Malformed(node, why)) => {
                let evidence = format!("Server {node} sent a malformed call: {why}.");
                self.checker.report(rules::DIALECT, evidence);
            }
            Event::Completed(request_id) => self.on_response(request_id),
        }
        Ok(())
    }
}

impl<'a> Run<'a> {
    pub(super) fn new(
        lab: &'a Paxos,
        cluster: &'a mut Cluster<Intercepted>,
        router: &'a Router,
        instance: u32,
        is_single_threaded: bool,
        requirement: Option<Requirement>,
    ) -> Self {
        let mut run = Self {
            lab,
            cluster,
            router,
            instance,
            is_single_threaded,
            mismatch: None,
            has_failed_calls: false,
            is_challenged: false,
            warm_up: Duration::ZERO,
            checker: Checker::new(lab.majority()),
            recorder: Recorder::new(lab.count),
            sentences: Vec::new(),
            narrated: None,
            held: Vec::new(),
            past: Vec::new(),
            clients: BTreeMap::new(),
            joined: BTreeMap::new(),
            lost: BTreeSet::new(),
            refused: Vec::new(),
            latency: Duration::ZERO,
            requirement,
            decree: 0,
        };
        router.allow_learning(requirement == Some(Requirement::IntactConnections));
        router.take_dropped_learning();
        run.new_decision(rules::VALIDITY);
        run
    }

    // Steps.

    pub(super) fn step(&mut self, step: &Step) -> Result<(), Abort> {
        self.has_failed_calls |= step.fails_calls();
        match step {
            Step::Propose(node, value) => self.propose(*node, value)?,
            Step::Join(node, value) => self.join(*node, value)?,
            Step::Send(phase, route) => {
                if phase.is_none() || self.next_phase(route.from) == *phase {
                    self.broadcast(route)?;
                }
            }
            Step::Prepare(route) => self.run_proposer(route, |phase| phase != Phase::Prepare)?,
            Step::Finish(route) => self.run_proposer(route, |_| false)?,
            Step::Late(node, phase) => self.deliver_late(*node, *phase)?,
            Step::Restart(node) => self.restart(*node)?,
            Step::Down(node) => {
                self.narrate(format!("Server {node} goes down."));
                self.record(*node, Kind::Crash, "Down", None);
                self.cluster.set_down(*node, true)?;
            }
            Step::Silent(node) => {
                self.narrate(format!("Server {node} accepts connections, but no longer responds."));
                self.record(*node, Kind::Phase, "stops responding", None);
                self.router.set_silent(true);
                self.cluster.set_down(*node, true)?;
                self.cluster.set_refusing(*node, false);
            }
            Step::Release => self.compete()?,
            Step::Read => {
                self.narrate("The grader reads the learned values.");
                (1..=self.lab.count).try_for_each(|node| self.read(node).map(drop))?;
            }
            Step::Learn => self.learn()?,
            Step::Reset => {
                self.finish_all()?;
                self.narrate("The grader resets every server.");
                self.reset()?;
                (1..=self.lab.count).for_each(|node| self.record(node, Kind::Restart, "Reset", None));
                self.new_decision(rules::RESET);
            }
            Step::NextInstance => {
                self.finish_all()?;
                self.narrate("The clients move on to a new instance.");
                self.instance += 1;
                self.new_decision(rules::INSTANCES);
            }
            Step::Challenge => self.challenge()?,
        }
        self.check()
    }

    fn propose(&mut self, node: usize, value: &Value) -> Result<(), Abort> {
        // Single-threaded servers cannot all propose: each needs a responsive majority.
        let is_too_many = self.reachable().len() < self.lab.majority() && self.waiting().is_some();
        if self.is_proposing(node) || self.next(node).is_some() || is_too_many {
            return Ok(());
        }
        self.call_propose(node, value.clone())?;
        if self.router.is_holding() { self.await_quiescence(node) } else { Ok(()) }
    }

    /// Adds a concurrent client. The server may start a second ballot, make the client wait for the first one, or
    /// reject the client.
    fn join(&mut self, node: usize, value: &Value) -> Result<(), Abort> {
        if !self.is_proposing(node) {
            return self.propose(node, value);
        }
        let (ballots, request_id) = (self.checker.ballots(), self.send_propose(node, value.clone())?);
        self.joined.insert(request_id, node);
        self.wait(GRACE, |run| run.checker.ballots() > ballots || !run.joined.contains_key(&request_id))?;
        Ok(())
    }

    fn await_quiescence(&mut self, node: usize) -> Result<(), Abort> {
        let is_quiescent = |run: &Self| run.next(node).is_some() || !run.is_proposing(node);
        self.wait_for(node, "neither called a running server nor responded to its client", is_quiescent)
    }

    /// Routes the calls of the server's oldest broadcast as they arrive.
    fn broadcast(&mut self, route: &Route) -> Result<(), Abort> {
        let node = route.from;
        let Some(broadcast) = self.next(node).cloned() else { return Ok(()) };
        let mut open: BTreeSet<_> =
            self.lab.except(&[node]).into_iter().filter(|&to| self.cluster.network.is_up(to)).collect();
        let mut repeats = 0;
        self.narrated = None;
        loop {
            let due = |run: &Self| {
                // A proposer may retry a failed call before it continues. The retries fail, too.
                let has_failed = |to| route.delivery(to).fails();
                let is_due =
                    |to| open.contains(&to) || has_failed(to) && run.is_proposing(node) && repeats < MAX_RETRIES;
                let calls = run
                    .held
                    .iter()
                    .enumerate()
                    .filter(|(_, (observed, _))| observed.from == node && observed.broadcast == broadcast);
                calls.map(|(at, (observed, _))| (observed.to, at)).filter(|(to, _)| is_due(*to)).min()
            };
            // Wait only briefly for the remaining calls. The proposer may have stopped sending at a majority, or its
            // other threads may just be slow.
            self.wait(GRACE, |run| open.is_empty() || due(run).is_some())?;
            let Some((to, at)) = due(self) else { break };
            repeats += usize::from(!open.remove(&to));
            self.dispatch(at, route.delivery(to))?;
            self.await_quiescence(node)?;
        }
        if broadcast.0 == Phase::Accept && self.lab.dialect.commit.is_some() && self.checker.may_be_chosen(None) {
            // The Commits may be sent after the response to the client.
            self.wait(GRACE, |run| run.next(node).is_some())?;
        }
        self.check()
    }

    /// Routes a proposer's broadcasts until a value is chosen, or the proposer reaches a phase for which `is_goal`
    /// holds. A client that gets no decision retries, because a server may limit its attempts.
    fn run_proposer(&mut self, route: &Route, is_goal: fn(Phase) -> bool) -> Result<(), Abort> {
        let node = route.from;
        let peers = self.reachable().into_iter().filter(|&to| route.delivery(to) == Delivery::Delivered).count();
        let Some(value) = self.clients.get(&node).map(|client| client.value.clone()) else { return Ok(()) };
        if peers + 1 < self.lab.majority() {
            return Ok(());
        }
        self.refused.clear();
        let (mut last_answer, mut calls) = (String::new(), 0);
        let allowed = MAX_BROADCASTS + 2 * self.checker.ballots() + self.held.len() / (self.lab.count - 1);
        let (mut turns, mut slow) = (0, 0);
        while turns < allowed + slow.min(3 * MAX_BROADCASTS) {
            turns += 1;
            self.await_quiescence(node)?;
            match self.next_phase(node) {
                Some(phase) if is_goal(phase) => return Ok(()),
                Some(_) => {
                    let before = self.latency;
                    self.broadcast(route)?;
                    slow += usize::from(self.latency - before > SLOW_BROADCAST);
                }
                None if self.has_decision() || self.read(node)?.is_ok() => return Ok(()),
                None => {
                    self.check()?;
                    if std::mem::replace(&mut calls, self.past.len()) == calls && calls > 0 {
                        // The server failed without calling a peer: it may consider the others dead for a while.
                        self.wait(self.lab.patience / MAX_BROADCASTS as u32, |_| false)?;
                    }
                    let answer = self.clients.get(&node).and_then(|client| client.answer.as_deref());
                    last_answer = format!(" It returned {} to its client.", answer.unwrap_or_default());
                    self.call_propose(node, value.clone())?;
                }
            }
        }
        if self.has_decision() && !self.is_proposing(node) {
            // The server is retrying a lost Commit in the background.
            return Ok(());
        }
        let (rule, what) = match &self.refused[..] {
            [first, .., last] if first == last && self.refused.len() > 2 * peers => {
                match self.checker.has_one_ballot(node) {
                    true => {
                        (rules::CONSTANT_BALLOT, format!("used the constant ballot {first}, even after rejections"))
                    }
                    false => (rules::BALLOTS, format!("kept reusing ballot {first} after it was rejected")),
                }
            }
            _ if self.checker.had_majority(node) => (
                rules::MAJORITY,
                format!("failed to get a value chosen, although {peers} of the other servers promised"),
            ),
            _ => (rules::PROGRESS, "failed to get a value chosen, although a majority was reachable".to_owned()),
        };
        Err(Abort::Violated(Violation::new(rule, format!("Server {node} {what}.{last_answer}"))))
    }

    fn finish_all(&mut self) -> Result<(), Abort> {
        (1..=self.lab.count).try_for_each(|node| self.step(&self.lab.finish(node)))
    }

    fn deliver_late(&mut self, node: usize, phase: Phase) -> Result<(), Abort> {
        for to in self.reachable() {
            let first = self
                .past
                .iter()
                .find(|(observed, _)| (observed.from, observed.to, observed.broadcast.0) == (node, to, phase));
            if let Some((observed, request)) = first.cloned() {
                self.narrate(format!("The first {phase:?} from server {node} arrives late at server {to}."));
                self.deliver(&observed, &request, false)?;
            }
        }
        Ok(())
    }

    fn restart(&mut self, node: usize) -> Result<(), Abort> {
        self.clients.remove(&node);
        self.joined.retain(|_, called| *called != node);
        self.cluster.set_refusing(node, true);
        self.cluster.servers.kill(node);
        // The server's last calls may still be in the proxies.
        self.wait(GRACE / 5, |_| false)?;
        while let Some(at) = self.held.iter().position(|(observed, _)| observed.from == node) {
            self.dispatch(at, Delivery::Lost)?;
        }
        self.lost.retain(|(from, ..)| *from != node);
        self.checker.restarts(node);
        self.narrate(format!("Server {node} crashes and restarts."));
        self.record(node, Kind::Crash, "Crash", None);
        self.cluster.servers.start(&[node])?;
        self.cluster.set_refusing(node, false);
        self.wait(self.warm_up, |_| false)?;
        self.record(node, Kind::Start, "Start", None);
        Ok(())
    }

    fn stop_holding(&mut self) {
        self.router.set_holding(false);
        let running = (1..=self.lab.count).filter(|&node| self.cluster.network.is_up(node)).count();
        self.checker.observes_all_votes = running < self.lab.majority();
        self.held.drain(..).for_each(|(_, call)| self.cluster.network.forward(call));
    }

    fn release(&mut self) -> Result<(), Abort> {
        self.narrate("The servers run freely.");
        self.stop_holding();
        while let Some(node) = self.waiting() {
            let ignored = self.router.ignored_calls();
            let has_timed_out = |run: &Self| ignored < MAX_TIMEOUTS && run.router.ignored_calls() > ignored;
            self.wait_for(node, "did not respond to its client", |run| !run.is_proposing(node) || has_timed_out(run))?;
        }
        Ok(())
    }

    /// Lets the proposers run freely until a value is chosen. Rejected clients all retry at once, because their servers
    /// may have used up their attempts while calls were held.
    fn compete(&mut self) -> Result<(), Abort> {
        let clients: Vec<_> = self.clients.iter().map(|(&node, client)| (node, client.value.clone())).collect();
        for call in 0..MAX_CLIENT_CALLS {
            if call > 0 {
                clients.iter().try_for_each(|(node, value)| self.call_propose(*node, value.clone()))?;
            }
            self.release()?;
            self.step(&Step::Read)?;
            if self.has_decision() || clients.is_empty() || self.reachable().len() < self.lab.majority() {
                return Ok(());
            }
        }
        let evidence = format!(
            "All calls were delivered, but each client's proposal failed {MAX_CLIENT_CALLS} times and no value was \
             chosen."
        );
        Err(Abort::Violated(Violation::new(self.progress_rule(), evidence)))
    }

    fn learn(&mut self) -> Result<(), Abort> {
        if !self.has_decision() {
            return Ok(());
        }
        self.release()?;
        self.narrate("The grader waits for every running server to learn the value.");
        let end = self.cluster.now() + self.lab.patience;
        for node in self.reachable() {
            while let Err(found) = self.read(node)? {
                if self.cluster.now() >= end {
                    let evidence =
                        format!("A value was chosen, but {:?} later server {node} {found}.", self.lab.patience);
                    return Err(Abort::TimedOut(Violation::new(rules::LEARNING, evidence)));
                }
                self.wait(GRACE, |_| false)?;
            }
        }
        Ok(())
    }

    /// Reads and checks the server's chosen value. The inner error describes what was found instead.
    fn read(&mut self, node: usize) -> Result<Result<(), String>, Abort> {
        if !self.cluster.network.is_up(node) || self.is_proposing(node) {
            return Ok(Err("could not be queried".to_owned()));
        }
        let found = match &self.lab.dialect.read {
            Read::Method(method) => {
                let names = self.call(node, &method.call)?.and_then(|reply| method.granted(&reply, &Bindings::new()));
                names.and_then(|mut names| names.remove("value")).ok_or_else(|| "reported no value".to_owned())
            }
            Read::File(file) => file.read(&self.cluster.servers, node, self.instance)?,
        };
        let known = found.and_then(|value| self.as_known(&value).ok_or_else(|| format!("reported {}", show(&value))));
        Ok(known.map(|value| {
            self.record(node, Kind::Tell, "Decided", Some(&value));
            self.checker.decides(node, "reported as chosen", Some(&value));
        }))
    }

    pub(super) fn reset(&mut self) -> Result<(), Abort> {
        let Some(reset) = &self.lab.dialect.reset else { return Ok(()) };
        (1..=self.lab.count).try_for_each(|node| self.call(node, reset).map(drop))
    }

    /// Calls a server, and delivers the calls that it makes meanwhile: a read may run a ballot.
    fn call(&mut self, node: usize, call: &Signature) -> Result<Option<Reply>, Abort> {
        let request_id = self.send_call(node, call, None)?;
        let end = self.cluster.now() + self.lab.patience;
        let own = |run: &Self| {
            run.held.iter().position(|(observed, _)| observed.from == node).filter(|_| run.cluster.now() < end)
        };
        loop {
            let failure = format!("did not respond to {}", call.name);
            self.wait_for(node, &failure, |run| run.cluster.is_completed(request_id) || own(run).is_some())?;
            match own(self) {
                Some(at) => self.dispatch(at, Delivery::Delivered)?,
                None => return Ok(self.cluster.take_response(request_id).as_ref().and_then(Response::reply)),
            }
        }
    }

    /// Ends all faults. Returns whether the servers are quiescent, so that they can run another schedule.
    pub(super) fn drain(&mut self) -> Result<bool, Stop> {
        self.stop_holding();
        self.reconnect_all()?;
        self.wait(DRAIN_TIMEOUT, |run| run.waiting().is_none())
    }

    /// False if the proposer has called the silent server so often that its calls must have a timeout.
    pub(super) fn may_await_silent_server(&self) -> bool {
        self.requirement == Some(Requirement::Timeouts) && self.router.ignored_calls() < MAX_TIMEOUTS
    }

    fn reconnect_all(&mut self) -> Result<(), Stop> {
        self.router.set_silent(false);
        (1..=self.lab.count).try_for_each(|node| self.cluster.set_down(node, false))
    }

    /// The server's oldest broadcast that still has a call held by the grader.
    fn next(&self, node: usize) -> Option<&Broadcast> {
        self.held.iter().find(|(observed, _)| observed.from == node).map(|(observed, _)| &observed.broadcast)
    }

    pub(super) fn next_phase(&self, node: usize) -> Option<Phase> {
        self.next(node).map(|(phase, _)| *phase)
    }

    /// A server whose client waits.
    fn waiting(&self) -> Option<usize> {
        self.clients.keys().copied().find(|&node| self.is_proposing(node))
    }

    fn reachable(&self) -> Vec<usize> {
        (1..=self.lab.count).filter(|&node| self.is_reachable(node)).collect()
    }

    fn has_decision(&self) -> bool {
        self.checker.decision.is_some() || self.clients.values().any(|client| client.has_succeeded)
    }

    // Checks.

    /// Resets the checker for a new decision. A value left over from an earlier decision violates `validity`.
    fn new_decision(&mut self, validity: &'static Rule) {
        self.router.set_holding(self.cluster.has_proxies());
        self.checker = Checker::new(self.lab.majority());
        self.checker.validity = validity;
        self.checker.requires_unique_ballots = self.requirement == Some(Requirement::UniqueBallots);
        self.checker.has_rejections = self.lab.dialect.prepare.no.is_some();
        self.checker.observes_all_votes = self.cluster.has_proxies();
        (self.past, self.clients, self.joined, self.lost) = Default::default();
        self.decree += 1;
    }

    /// Like [`Driver::wait`], but a timeout is a liveness violation, which `failure` describes.
    fn wait_for(&mut self, node: usize, failure: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), Abort> {
        if self.wait(self.lab.patience, is_done)? {
            return Ok(());
        }
        self.check()?;
        let evidence = format!("Server {node} {failure} within {:?}.", self.lab.patience);
        Err(Abort::TimedOut(Violation::new(self.progress_rule(), evidence)))
    }

    fn progress_rule(&self) -> &'static Rule {
        match self.requirement {
            Some(Requirement::Timeouts) => rules::NO_TIMEOUT,
            _ if self.clients.len() > 1 && !self.router.is_holding() => rules::DEADLOCK,
            _ => rules::PROGRESS,
        }
    }

    /// Records a mismatch: the lab file does not describe this response.
    fn record_mismatch(&mut self, Observed { to, broadcast: (phase, _), .. }: &Observed, reply: &Reply, why: &str) {
        let problem = format!("Server {to} responded to {phase:?} with {}, {why}.", show_reply(Some(reply)));
        self.mismatch.get_or_insert_with(|| Mismatch::new(phase.key(), problem));
    }

    /// Fails with the first safety rule that was violated, or else with the first other rule.
    fn check(&self) -> Result<(), Abort> {
        if let Some(mismatch) = self.mismatch.clone().filter(|_| !self.is_challenged) {
            return Err(Abort::Stopped(mismatch.into()));
        }
        let violated = || self.checker.violations.iter().map(|one| one.rule);
        // After these violations, the checker no longer knows all votes and values.
        let is_blinding = |rule| [rules::DIALECT, rules::RESET, rules::INSTANCES].contains(&rule);
        // A promise for a lower ballot may be harmless, so the run continues to show what follows from it.
        let other = violated().find(|&rule| rule != rules::PROMISE);
        let rule = match self.requirement {
            // A server that knows the chosen value may respond in another form, so that its votes cannot be counted.
            _ if self.mismatch.is_some() => Some(rules::AGREEMENT),
            Some(Requirement::Only(rule)) => Some(rule),
            _ => violated().find(|&rule| rule.cause.is_safety || is_blinding(rule)).or(other),
        };
        rule.and_then(|rule| self.violation_of(rule)).map_or(Ok(()), |violation| Err(Abort::Violated(violation)))
    }

    /// A violation of this rule, selected independently of the arrival order of parallel calls.
    pub(super) fn violation_of(&self, rule: &Rule) -> Option<Violation> {
        self.checker.violations.iter().filter(|one| one.rule == rule).min_by_key(|one| &one.evidence).cloned()
    }

    // Clients.

    /// Calls a method as a client, without waiting.
    fn send_call(&mut self, node: usize, call: &Signature, value: Option<Value>) -> Result<RequestId, Stop> {
        let request = self
            .lab
            .dialect
            .request(call, self.cluster.servers.names(node), self.instance, value)
            .map_err(Stop::Setup)?;
        self.cluster.send(node, request)
    }

    fn send_propose(&mut self, node: usize, value: Value) -> Result<RequestId, Stop> {
        let shown = show(&value);
        self.record(node, Kind::Call, "propose", Some(&shown));
        let client = if self.is_proposing(node) { "Another" } else { "A" };
        self.narrate(format!("{client} client proposes {shown} to server {node}."));
        self.checker.proposed.insert(shown);
        if self.is_proposing(node) {
            self.checker.concurrent.insert(node);
        }
        self.send_call(node, &self.lab.dialect.propose.call, Some(value))
    }

    fn call_propose(&mut self, node: usize, value: Value) -> Result<(), Stop> {
        let request_id = self.send_propose(node, value.clone())?;
        let prepares = BTreeMap::new();
        self.clients.insert(
            node,
            Client { value, answer: None, has_succeeded: false, request_id, prepares, was_refused: false },
        );
        Ok(())
    }

    fn is_proposing(&self, node: usize) -> bool {
        self.clients.get(&node).is_some_and(|client| client.answer.is_none())
            || self.joined.values().any(|called| *called == node)
    }

    fn on_response(&mut self, request_id: RequestId) {
        let latest = self.clients.iter().find(|(_, client)| client.request_id == request_id).map(|(&node, _)| node);
        let Some(node) = latest.or_else(|| self.joined.remove(&request_id)) else { return };
        let response = self.cluster.take_response(request_id);
        let reply = response.as_ref().and_then(Response::reply);
        let granted = reply.as_ref().and_then(|reply| self.lab.dialect.propose.granted(reply, &Bindings::new()));
        let value = granted.as_ref().and_then(|names| self.as_known(names.get("value")?));
        // A loose `yes` pattern also matches failures, and then captures something other than a value.
        let has_failed = value.is_none() && self.checker.observes_all_votes && !self.checker.may_be_chosen(None);
        let granted = granted.filter(|names| !has_failed || !names.contains_key("value"));
        let outcome = if granted.is_some() { "success" } else { "failure" };
        self.record(node, Kind::Tell, "Answered", Some(value.as_deref().unwrap_or(outcome)));
        if latest.is_some() {
            self.on_client_response(node, &show_reply(reply.as_ref()), granted.is_some());
        }
        if granted.is_some() {
            let earlier = self.checker.violations.len();
            // The response may merely echo the client's value. An echo is a defect, but does not prove that a second
            // value was chosen.
            let is_proof = !self.is_challenged || self.requirement != Some(Requirement::Only(rules::AGREEMENT));
            self.checker.decides(node, "responded to its client with", value.as_deref().filter(|_| is_proof));
            for violation in self.checker.violations[earlier..].iter_mut().filter(|it| it.rule == rules::CHOSEN) {
                violation.evidence += &format!(" Its response matches `yes`: {}.", show_reply(reply.as_ref()));
            }
        }
    }

    /// Checks the server's response to its latest client against the case's requirement.
    fn on_client_response(&mut self, node: usize, answer: &str, has_succeeded: bool) {
        let Some(client) = self.clients.get_mut(&node) else { return };
        (client.answer, client.has_succeeded) = (Some(answer.to_owned()), has_succeeded);
        if self.is_challenged {
            return;
        }
        let attempts = client.prepares.values().copied().max().unwrap_or(0);
        let gave_up_early = client.was_refused && attempts < MIN_ATTEMPTS && self.checker.observes_all_votes;
        let are_all_up = (1..=self.lab.count).all(|node| self.cluster.network.is_up(node));
        let must_prepare = if has_succeeded { self.requirement == Some(Requirement::Success) } else { are_all_up };
        if must_prepare && self.has_no_prepare() {
            let method = &self.lab.dialect.prepare.call.name;
            let evidence =
                format!("Server {node} returned {answer} to its client without calling {method} on another server.");
            return self.checker.report(rules::PREPARE, evidence);
        }
        match self.requirement.filter(|_| !has_succeeded) {
            Some(Requirement::Success) if self.checker.may_be_chosen(None) => {
                let evidence =
                    format!("A majority accepted the value of server {node}, but it returned {answer} to its client.");
                self.checker.report(rules::RESPONSE, evidence);
            }
            Some(Requirement::Success) => {
                let evidence = format!("Server {node} was the only proposer, but returned {answer} to its client.");
                self.checker.report(rules::PROGRESS, evidence);
            }
            Some(Requirement::Retries) if gave_up_early && !self.checker.may_be_chosen(None) => {
                let evidence = format!(
                    "Server {node} gave up after attempt {attempts}, before any value was chosen: it returned {answer}."
                );
                self.checker.report(rules::RETRY, evidence);
            }
            _ => {}
        }
    }

    /// Whether it is certain that no server has sent a Prepare.
    fn has_no_prepare(&self) -> bool {
        self.checker.observes_all_votes && self.checker.ballots() == 0
    }

    /// The proposed value that `value` denotes, also if it was extracted from a string. Anything else means "no value",
    /// which submissions encode as nil, -1, "" or "None".
    fn as_known(&self, value: &Value) -> Option<String> {
        let usual = (0..WORDS.len()).map(|client| show(&self.lab.dialect.value(client)));
        let mut known = self.checker.proposed.iter().cloned().chain(usual);
        known.find(|known| denotes(value, known))
    }

    // Calls between servers.

    fn on_message(&mut self, Message { call, phase, payload }: Message) {
        let (dialect, from, to) = (&self.lab.dialect, call.from, call.to);
        let (names, ballot) = match phase.read(&payload, dialect) {
            Ok(read) => read,
            Err(mismatch) => {
                self.mismatch.get_or_insert(mismatch);
                return self.cluster.network.forward(call);
            }
        };
        let differs = |(name, own): (&str, Value)| names.get(name).is_some_and(|named| to_text(named) != to_text(&own));
        let is_other_instance = dialect.has_instances() && instance_bindings(self.instance).into_iter().any(differs);
        if is_other_instance || !self.router.is_holding() {
            return self.cluster.network.forward(call);
        }
        if self.lost.remove(&(from, to, (phase, ballot.clone()))) {
            return;
        }
        let value = names.get("value").map(show);
        let sent = self.recorder.send(from, to, &format!("{phase:?}"), self.facts(ballot.as_ref(), value.as_deref()));
        match (phase, &ballot, value) {
            (Phase::Prepare, Some(ballot), _) => {
                self.clients.entry(from).and_modify(|client| *client.prepares.entry(to).or_default() += 1);
                self.checker.sends_prepare(from, ballot);
            }
            (Phase::Accept, _, Some(value)) if self.predates_challenge(&value) => {}
            (Phase::Accept, Some(ballot), Some(value)) => self.checker.sends_accept(from, &(ballot.clone(), value)),
            (_, _, value) => self.checker.decides(from, "committed", value.as_deref()),
        }
        self.held.push((Observed { from, to, broadcast: (phase, ballot), names, sent }, call));
    }

    /// Whether the server can respond to a call now.
    fn is_reachable(&self, node: usize) -> bool {
        let is_blocking =
            self.is_single_threaded && (self.is_challenged || self.requirement != Some(Requirement::Concurrency));
        self.cluster.network.is_up(node) && !(is_blocking && self.is_proposing(node))
    }

    /// Delivers or drops the held call at this index.
    fn dispatch(&mut self, at: usize, delivery: Delivery) -> Result<(), Abort> {
        let (observed, call) = self.held.remove(at);
        let request = call.request.clone();
        let delivery = if self.is_reachable(observed.to) { delivery } else { Delivery::Lost };
        self.narrate_call(&observed, delivery);
        let response = if delivery == Delivery::Lost {
            self.has_failed_calls = true;
            self.recorder.lose(observed.sent);
            let is_intact = self.requirement == Some(Requirement::IntactConnections);
            is_intact.then(|| Response::negative(request.transport))
        } else {
            let response = self.deliver(&observed, &request, delivery != Delivery::ResponseLost)?;
            if delivery == Delivery::Duplicated {
                self.deliver(&observed, &request, false)?;
            }
            response
        };
        match response {
            Some(response) => call.respond(response),
            None => _ = self.lost.insert((observed.from, observed.to, observed.broadcast.clone())),
        }
        self.past.push((observed, request));
        Ok(())
    }

    /// Delivers a call to its receiver. Returns the response if `is_received`.
    fn deliver(
        &mut self,
        observed: &Observed,
        request: &Request,
        is_received: bool,
    ) -> Result<Option<Response>, Abort> {
        self.recorder.receive(observed.sent);
        let (began, request_id) =
            (Instant::now(), self.cluster.send_from(observed.from, observed.to, request.clone())?);
        let is_answered = |run: &Self| run.cluster.is_completed(request_id);
        if self.is_proposing(observed.to) && !self.wait(BLOCKED_TIMEOUT, is_answered)? {
            return Err(Abort::SingleThreaded);
        }
        self.wait_for(
            observed.to,
            &format!("did not respond to the {:?} from server {}", observed.broadcast.0, observed.from),
            is_answered,
        )?;
        self.latency += began.elapsed();
        let response = self.cluster.take_response(request_id);
        if let (Some(response), (phase @ (Phase::Prepare | Phase::Accept), Some(ballot))) =
            (&response, &observed.broadcast)
        {
            if let Some(reply) = response.reply() {
                let (name, facts) = self.on_vote(observed, ballot, &reply, is_received);
                let sent = self.recorder.send(observed.to, observed.from, name, facts);
                if is_received { self.recorder.receive(sent) } else { self.recorder.lose(sent) }
            } else if response.status == 200 {
                // Any other status is a failed call, which Paxos tolerates.
                let evidence = format!("Server {} sent a malformed response to {phase:?}.", observed.to);
                self.checker.report(rules::DIALECT, evidence);
            }
        }
        Ok(response.filter(|_| is_received))
    }

    /// Checks the response to a Prepare or an Accept, and describes it for the trace.
    fn on_vote(
        &mut self,
        observed: &Observed,
        ballot: &Ballot,
        reply: &Reply,
        is_received: bool,
    ) -> (&'static str, Facts) {
        let (dialect, phase) = (&self.lab.dialect, observed.broadcast.0);
        let method = if phase == Phase::Prepare { &dialect.prepare } else { &dialect.accept };
        let facts = self.facts(Some(ballot), None);
        if !method.describes(reply, &observed.names) {
            self.record_mismatch(observed, reply, "which matches neither `yes` nor `no`");
            return ("Answer", facts);
        }
        let Some(names) = method.granted(reply, &observed.names) else {
            if is_received {
                self.refused.push(ballot.clone());
                self.clients.entry(observed.from).and_modify(|client| client.was_refused = true);
            }
            return (if reply.is_ok() { "Reject" } else { "Fault" }, facts);
        };
        if phase == Phase::Accept {
            self.checker.accepts(
                observed.to,
                observed.from,
                &(ballot.clone(), names.get("value").map(show).unwrap_or_default()),
            );
            return ("Accepted", facts);
        }
        let value = names.get("accepted_value").and_then(|value| self.as_known(value));
        let reported: Option<Proposal> = dialect.ballots.find(&names, "accepted_").zip(value.clone());
        let violations = self.checker.violations.len();
        self.checker.promises(observed.to, ballot, reported.as_ref(), value.as_deref());
        if reported.is_none() && self.checker.violations.len() > violations && self.contains_report(observed.to, reply)
        {
            self.record_mismatch(observed, reply, "in which `yes` does not find the accepted ballot and value");
        }
        if is_received {
            self.checker.receives_promise(observed.from, ballot, observed.to, reported.clone());
        }
        let (accepted, value) = reported.map(|(ballot, value)| (ballot.to_string(), value)).unzip();
        ("Promise", Facts { accepted, value, ..facts })
    }

    /// Whether a promise reports part of the server's accepted proposal in a field that the lab file's pattern misses.
    fn contains_report(&self, node: usize, reply: &Reply) -> bool {
        let (Ok(reply), Some((ballot, accepted))) = (reply, self.checker.accepted(node)) else { return false };
        let (dialect, yes) = (&self.lab.dialect, &self.lab.dialect.prepare.yes);
        if yes.has("accepted_value") && !yes.has("accepted_ballot") && !yes.has("accepted_round") {
            return dialect.ballots.occurs(ballot, reply);
        }
        // Search only for the grader's usual string values, because 0 and false occur in many unrelated responses.
        let mut usual = (0..WORDS.len()).map(|client| dialect.value(client));
        usual.any(|value| show(&value) == *accepted && mentions(reply, &to_text(&value)))
    }

    // The trace.

    fn narrate(&mut self, sentence: impl Into<String>) {
        self.sentences.push(sentence.into());
        self.narrated = None;
    }

    /// The calls of one broadcast share a sentence.
    fn narrate_call(&mut self, &Observed { from, to, ref broadcast, .. }: &Observed, delivery: Delivery) {
        let mut route = Route { from, deliveries: vec![(to, delivery)] };
        if let Some((_, earlier)) = self.narrated.take().filter(|it| it.0 == *broadcast && it.1.from == from) {
            self.sentences.pop();
            route.deliveries.extend(earlier.deliveries.into_iter().filter(|it| *it != (to, delivery)));
            route.deliveries.sort_by_key(|(node, _)| *node);
        }
        self.narrate(format!("Server {from} sends {:?}: {route}.", broadcast.0));
        self.narrated = Some((broadcast.clone(), route));
    }

    fn record(&mut self, node: usize, kind: Kind, name: &str, value: Option<&str>) {
        self.recorder.event(node, kind, name, self.facts(None, value));
    }

    fn facts(&self, ballot: Option<&Ballot>, value: Option<&str>) -> Facts {
        let (ballot, value) = (ballot.map(Ballot::to_string), value.map(str::to_owned));
        Facts { instance: Some(self.decree.to_string()), ballot, value, ..Facts::default() }
    }
}
