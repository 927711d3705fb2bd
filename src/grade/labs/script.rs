//! Scripted labs, for timer-driven protocols in which a case cannot order every message.
//!
//! A case is a short script run on a fresh cluster. It selects messages to hold or drop, kills and starts servers, and
//! then waits until clients observe what the protocol guarantees. Messages are delivered only while it waits. The report
//! lists its steps as the schedule.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::rc::Rc;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use synod_lab::diagram::{Picture, Scope};
use synod_lab::trace::{Facts, Kind};
use synod_xmlrpc::Value;

use super::calls::Query;
use super::repetition::{Judge, StartUps, Trial};
use crate::engine::{
    COMMON_KEYS, Case, Cluster, DEFAULT_PATIENCE_MS, Driver, Event, Lab, Network, Options, Recorder, RequestId, Sent,
};
use crate::results::{Failure, RUNS, Rule, Verdict};
use crate::servers::{Mismatch, Stop, Submission};
use crate::wire::message::{Endpoint, Request, Response};
use crate::wire::proxy::Call;
use crate::wire::show_reply;

/// The pause between two polls of the servers, and the silence that counts as quiescence.
const PAUSE: Duration = Duration::from_millis(20);
/// How long the servers must be silent before the grader expects no more messages, and the longest wait for that
/// silence.
const QUIET: Duration = Duration::from_millis(150);
const MAX_QUIET_WAIT: Duration = Duration::from_millis(300);
/// How often a run is repeated because the grader delayed its messages.
const MAX_LAGGED_RUNS: usize = 3;
/// Limits on the recording of servers that send messages without end.
const MAX_KEPT_BYTES: usize = 32 << 20;
const MAX_DRAWN_PER_STEP: usize = 24;
const MAX_ROWS: usize = 80;
const MAX_LABEL_CHARS: usize = 36;

/// The keys of a lab file that are specific to one protocol, and that protocol's cases.
pub(super) trait Scripts: DeserializeOwned + 'static {
    const CASES: &'static [Case<Plan<Self>>];

    /// The calls that the grader makes.
    fn queries(&self) -> Vec<&Query>;

    /// Refuses a lab file that omits something that the rules depend on.
    fn validate(&self, endpoint: &Endpoint) -> Result<(), String>;

    /// Drops the parts of the lab file that none of these cases needs, so that the handshake skips them.
    fn restrict_to(&mut self, _cases: &[String]) {}

    /// Starts the servers, and checks with [`fits`] that the lab file describes them.
    fn handshake(&self, run: &mut Run) -> ScriptResult;
}

pub(super) type Script<D> = fn(&D, &mut Run) -> ScriptResult;

pub(super) struct Plan<D> {
    pub(super) script: Script<D>,
    /// A script that only starts the servers. Only one case has such a script: the case that loses points if
    /// [`Run::start_up`] fails intermittently.
    pub(super) start_up: Option<Script<D>>,
}

pub(super) const fn case<D>(id: &'static str, points: f64, title: &'static str, script: Script<D>) -> Case<Plan<D>> {
    Case { id, title, points, plan: Plan { script, start_up: None } }
}

impl<D> Case<Plan<D>> {
    pub(super) const fn repeating(self, start_up: Script<D>) -> Self {
        Self { plan: Plan { start_up: Some(start_up), ..self.plan }, ..self }
    }
}

pub(super) struct Scripted<D> {
    dialect: D,
    endpoint: Endpoint,
    patience: Duration,
}

impl<D: Scripts> Lab for Scripted<D> {
    type Plan = Plan<D>;

    const CASES: &'static [Case<Plan<D>>] = D::CASES;

    fn parse(text: &str, Options { endpoint, selected, .. }: Options) -> Result<Self, String> {
        let mut table: toml::Table = toml::from_str(text).map_err(|error| error.to_string())?;
        table.retain(|key, _| !COMMON_KEYS.contains(&key));
        let patience_ms = table.remove("patience_ms").map_or(Ok(DEFAULT_PATIENCE_MS), u32::deserialize);
        let patience = Duration::from_millis(patience_ms.map_err(|error| format!("patience_ms: {error}"))?.into());
        let mut dialect = D::deserialize(table).map_err(|error| error.to_string())?;
        dialect.validate(&endpoint)?;
        dialect.queries().iter().try_for_each(|query| query.validate(&endpoint))?;
        dialect.restrict_to(&selected);
        Ok(Self { dialect, endpoint, patience })
    }

    fn passes_peers(&self) -> bool {
        self.dialect.queries().iter().any(|query| query.call.passes_peers())
    }

    fn start<'a>(&'a self, submission: &'a Submission) -> Result<impl FnMut(&Plan<D>) -> Result<Verdict, Stop>, Stop> {
        let start_ups = Rc::<RefCell<StartUps>>::default();
        let shared = start_ups.clone();
        let new_run = move || Run::new(submission, self.endpoint.clone(), self.patience, shared.clone());
        let mut run = new_run()?;
        run.cluster.network.transcript.start();
        if let Err(Abort::Stopped(stop)) = self.dialect.handshake(&mut run) {
            let exchange = run.cluster.network.transcript.summary();
            return Err(stop.blaming(if exchange.is_empty() { "start" } else { "transport" }).after(exchange));
        }
        let play = move |script: Script<D>| {
            let mut repeats = 0..MAX_LAGGED_RUNS;
            loop {
                let mut run = new_run()?;
                let outcome = script(&self.dialect, &mut run);
                let is_lagged = matches!(outcome, Err(Abort::Violated(..))) && run.is_lagged();
                if !is_lagged || repeats.next().is_none() {
                    return run.into_trial(outcome);
                }
            }
        };
        let mut judge = Judge::new(submission, start_ups, play);
        Ok(move |plan: &Plan<D>| judge.judge(plan))
    }

    fn runs_last(plan: &Plan<D>) -> bool {
        plan.start_up.is_some()
    }
}

pub(super) type ScriptResult<T = ()> = Result<T, Abort>;

/// Why a script ends early.
pub(super) enum Abort {
    /// The rule, and the evidence.
    Violated(&'static Rule, String),
    Skipped(String),
    Stopped(Stop),
}

impl From<Stop> for Abort {
    fn from(stop: Stop) -> Self {
        Self::Stopped(stop)
    }
}

pub(super) fn require(holds: bool, rule: &'static Rule, evidence: impl Into<String>) -> ScriptResult {
    if holds { Ok(()) } else { Err(Abort::Violated(rule, evidence.into())) }
}

/// Like [`require`], but a failure is a mismatch of the lab file's `key`.
pub(super) fn fits(holds: bool, key: &'static str, problem: impl Into<String>) -> ScriptResult {
    if holds { Ok(()) } else { Err(Abort::Stopped(Mismatch::new(key, problem).into())) }
}

/// A request from one server to another.
#[derive(Clone)]
pub(super) struct Message {
    pub(super) from: usize,
    pub(super) to: usize,
    /// Such as `prepare(7, -1)` or `POST /path`.
    pub(super) label: String,
    /// The strings that may name its method.
    pub(super) names: Vec<String>,
    pub(super) progress: Rc<Progress>,
    request: Request,
}

impl Message {
    pub(super) fn contains(&self, text: &str) -> bool {
        self.request.path.contains(text) || String::from_utf8_lossy(&self.request.body).contains(text)
    }
}

#[derive(Default)]
pub(super) struct Progress {
    /// Whether the message has reached the receiver's current process.
    pub(super) is_received: Cell<bool>,
    pub(super) has_response: Cell<bool>,
}

/// What the network does with a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action {
    Deliver,
    Drop,
    /// The receiver executes it, and the sender sees a broken connection.
    DropResponse,
    Hold,
}

/// A call in flight. `sent` is set if the diagram shows it.
struct InFlight {
    call: Call,
    action: Action,
    sent: Option<Sent>,
    progress: Rc<Progress>,
}

/// One run of a script.
pub(super) struct Run {
    /// The timeout for required progress.
    pub(super) patience: Duration,
    pub(super) endpoint: Endpoint,
    /// Whether connections to a killed server are accepted and then closed, so that the grader sees their messages.
    pub(super) observes_lost_calls: bool,
    /// The real time that the last start of servers took.
    pub(super) start_time: Duration,
    /// All messages that the servers have sent, delivered or not.
    pub(super) messages: Vec<Message>,
    pub(super) cluster: Cluster<Call>,
    policy: Box<dyn FnMut(&Message) -> Action>,
    held: Vec<InFlight>,
    delivering: BTreeMap<RequestId, InFlight>,
    kept_bytes: usize,
    start_ups: Rc<RefCell<StartUps>>,
    /// Whether start-up has exhausted its attempts.
    has_given_up: bool,
    has_lagged_before_control: bool,
    last_event: Duration,
    steps: Vec<String>,
    recorder: Recorder,
    /// The messages shown in the diagram since the last step. Heartbeats and retries appear once.
    shown: BTreeSet<(usize, usize, String, Action)>,
}

impl Driver for Run {
    type Message = Call;

    fn cluster(&mut self) -> &mut Cluster<Call> {
        &mut self.cluster
    }

    fn handle(&mut self, event: Event<Call>) -> Result<(), Stop> {
        self.last_event = self.cluster.now();
        match event {
            Event::Intercepted(call) if self.cluster.servers.is_running(call.from) => self.on_call(call)?,
            Event::Intercepted(_) => {}
            Event::Completed(request_id) => {
                if let Some(transit) = self.delivering.remove(&request_id)
                    && let Some(response) = self.cluster.take_response(request_id)
                {
                    self.on_response(transit, response);
                }
            }
        }
        Ok(())
    }
}

impl Run {
    /// The servers are not started yet.
    fn new(
        submission: &Submission,
        endpoint: Endpoint,
        patience: Duration,
        start_ups: Rc<RefCell<StartUps>>,
    ) -> Result<Self, Stop> {
        let count = submission.settings().count();
        Ok(Self {
            patience,
            endpoint,
            observes_lost_calls: false,
            start_time: Duration::ZERO,
            messages: Vec::new(),
            cluster: Cluster::new(submission, count, Duration::ZERO, Network::enqueue)?,
            policy: Box::new(|_| Action::Deliver),
            held: Vec::new(),
            delivering: BTreeMap::new(),
            kept_bytes: 0,
            start_ups,
            has_given_up: false,
            has_lagged_before_control: false,
            last_event: Duration::ZERO,
            steps: Vec::new(),
            recorder: Recorder::new(count),
            shown: BTreeSet::new(),
        })
    }

    fn into_trial(self, outcome: ScriptResult) -> Result<Trial, Stop> {
        Ok(match outcome {
            Ok(()) => Trial::Final(Verdict::Passed(None)),
            Err(Abort::Skipped(why)) => Trial::Final(Verdict::Skipped(why)),
            // A safety violation is conclusive, but a liveness failure may be due to machine load.
            Err(Abort::Violated(rule, evidence)) if self.has_given_up || rule.cause.is_safety => {
                Trial::Final(Verdict::Failed(vec![self.failure(rule, evidence)]))
            }
            Err(Abort::Violated(rule, evidence)) => Trial::Tentative(Box::new(self.failure(rule, evidence))),
            Err(Abort::Stopped(Stop::Server(evidence))) => Trial::Tentative(Box::new(Failure::new(RUNS, evidence))),
            Err(Abort::Stopped(stop)) => return Err(stop),
        })
    }

    fn failure(&self, rule: &Rule, evidence: String) -> Failure {
        let picture = Some(Picture::of(&self.recorder.clone().finish(), Scope::All, MAX_ROWS));
        Failure { schedule: self.steps.clone(), picture, ..Failure::new(*rule, evidence) }
    }

    /// Runs the part of a case that starts the servers and waits until they are ready. If it fails, it is tried again
    /// with new servers, so that a race at start-up does not fail a case about something else.
    pub(super) fn start_up(&mut self, start: impl Fn(&mut Self) -> ScriptResult) -> ScriptResult {
        for attempt in 1.. {
            let (rule, evidence) = match start(self) {
                Err(Abort::Violated(rule, evidence)) => (rule, evidence),
                outcome => return outcome.inspect(|()| self.start_ups.borrow_mut().record_success()),
            };
            let is_worth_retrying = attempt <= MAX_LAGGED_RUNS && self.is_lagged()
                || self.start_ups.borrow_mut().record_failure(self.failure(rule, evidence.clone()), attempt);
            if !is_worth_retrying || self.submission().why_no_restarts().is_some() {
                self.has_given_up = true;
                return Err(Abort::Violated(rule, evidence));
            }
            self.wipe()?;
        }
        Ok(())
    }

    /// Whether the grader's own lag may have caused a failure, and a rerun on new servers is possible.
    fn is_lagged(&mut self) -> bool {
        let has_lagged = self.cluster.take_lag() | mem::take(&mut self.has_lagged_before_control);
        has_lagged && self.submission().why_no_restarts().is_none()
    }

    /// Stops all servers, deletes their files, and begins a new record.
    pub(super) fn wipe(&mut self) -> ScriptResult {
        self.cluster.servers.wipe()?;
        self.await_quiet()?;
        self.cluster.take_lag();
        self.messages.clear();
        self.steps.clear();
        self.shown.clear();
        self.recorder = Recorder::new(self.count());
        Ok(())
    }

    /// Runs a control on new servers. A violation that `is_alike` ends the script; otherwise it leaves no record.
    pub(super) fn control(
        &mut self,
        is_alike: impl Fn(&Rule) -> bool,
        script: impl FnOnce(&mut Self) -> ScriptResult,
    ) -> ScriptResult {
        let record = (self.steps.clone(), self.recorder.clone());
        self.has_lagged_before_control |= self.cluster.take_lag();
        match self.wipe().and_then(|()| script(self)) {
            Err(Abort::Violated(rule, evidence)) if is_alike(rule) => return require(false, rule, evidence),
            Err(Abort::Stopped(stop)) if !matches!(stop, Stop::Server(_)) => return Err(stop.into()),
            _ => (self.steps, self.recorder) = record,
        }
        Ok(())
    }

    pub(super) fn submission(&self) -> &Submission {
        self.cluster.servers.submission()
    }

    pub(super) fn count(&self) -> usize {
        self.submission().settings().count()
    }

    pub(super) fn running(&self) -> Vec<usize> {
        (1..=self.count()).filter(|&node| self.cluster.servers.is_running(node)).collect()
    }

    /// Adds a sentence to the schedule. A step that is tried again appears once.
    pub(super) fn step(&mut self, sentence: &str) {
        if self.steps.last().is_none_or(|last| last != sentence) {
            self.steps.push(sentence.to_owned());
            self.shown.clear();
        }
    }

    /// Puts a few words on a server's lane in the diagram.
    pub(super) fn mark(&mut self, node: usize, words: &str) {
        if self.shown.insert((node, node, words.to_owned(), Action::Deliver)) {
            self.recorder.event(node, Kind::Phase, words, Facts::default());
        }
    }

    pub(super) fn start_all(&mut self) -> ScriptResult {
        self.step("Start all servers.");
        self.launch(&self.cluster.servers.nodes())
    }

    pub(super) fn start(&mut self, node: usize) -> ScriptResult {
        self.step(&format!("Start server {node}."));
        self.launch(&[node])
    }

    /// Starts servers, and delivers messages while waiting, because a server may call the others before it listens.
    ///
    /// A server that starts alone refuses connections until it listens or calls a peer. Servers that start together can
    /// connect at once, so that the order in which they come up does not matter.
    fn launch(&mut self, nodes: &[usize]) -> ScriptResult {
        for node in 1..=self.count() {
            self.cluster.set_refusing(node, nodes.len() == 1 && !self.cluster.servers.is_running(node));
        }
        nodes.iter().for_each(|&node| _ = self.recorder.event(node, Kind::Start, "starts", Facts::default()));
        self.cluster.servers.launch(nodes)?;
        let (began, launched) = (self.cluster.now(), Instant::now());
        while !self.cluster.servers.all_listen(self.cluster.now() - began)? {
            self.poll()?;
        }
        nodes.iter().for_each(|&node| self.cluster.set_refusing(node, false));
        self.start_time = launched.elapsed();
        Ok(())
    }

    /// Kills a server; its held messages are lost.
    pub(super) fn kill(&mut self, node: usize) -> ScriptResult {
        self.require_restarts()?;
        self.step(&format!("Kill server {node}."));
        self.cluster.set_refusing(node, !self.observes_lost_calls);
        self.messages.iter().filter(|it| it.to == node).for_each(|it| it.progress.is_received.set(false));
        self.cluster.servers.kill(node);
        for transit in self.held.extract_if(.., |transit| transit.call.from == node) {
            transit.sent.into_iter().for_each(|sent| self.recorder.lose(sent));
        }
        self.recorder.event(node, Kind::Crash, "crashes", Facts::default());
        Ok(())
    }

    /// Skips the case if the grader has not started the servers.
    pub(super) fn require_restarts(&self) -> ScriptResult {
        self.submission().why_no_restarts().map_or(Ok(()), |why| Err(Abort::Skipped(why)))
    }

    /// Skips the case if the grader does not see the messages.
    pub(super) fn require_proxies(&self) -> ScriptResult {
        self.submission().why_no_proxies().map_or(Ok(()), |why| Err(Abort::Skipped(why)))
    }

    /// From now on, `policy` chooses the action for each message.
    pub(super) fn set_policy(
        &mut self,
        sentence: &str,
        policy: impl FnMut(&Message) -> Action + 'static,
    ) -> ScriptResult {
        self.require_proxies()?;
        self.step(sentence);
        self.policy = Box::new(policy);
        Ok(())
    }

    /// Delivers the held messages, the newest first, and all that follow.
    pub(super) fn heal(&mut self) -> ScriptResult {
        self.set_policy("Resume delivering all messages.", |_| Action::Deliver)?;
        for transit in mem::take(&mut self.held).into_iter().rev() {
            if let Some(request_id) = self.apply(InFlight { action: Action::Deliver, ..transit })? {
                self.wait(PAUSE, |run| !run.delivering.contains_key(&request_id))?;
            }
        }
        Ok(())
    }

    /// Delivers a copy of an earlier message.
    pub(super) fn redeliver(&mut self, message: &Message) -> ScriptResult {
        self.draw(message, Action::Deliver).into_iter().for_each(|sent| self.recorder.receive(sent));
        self.request(message.to, Request { may_be_one_way: true, ..message.request.clone() }).map(drop)
    }

    /// Sends a request to a server, and does not wait.
    pub(super) fn send(&mut self, node: usize, request: Request) -> ScriptResult<RequestId> {
        Ok(self.cluster.send(node, request)?)
    }

    /// Waits for the response to a request; `None` if none comes in time.
    pub(super) fn response(&mut self, request_id: RequestId) -> ScriptResult<Option<Response>> {
        self.wait(self.patience, |run| run.cluster.is_completed(request_id))?;
        Ok(self.cluster.take_response(request_id))
    }

    pub(super) fn request(&mut self, node: usize, request: Request) -> ScriptResult<Option<Response>> {
        let request_id = self.send(node, request)?;
        self.response(request_id)
    }

    /// Waits for quiescence, but not for long: servers with fast heartbeats never reach it.
    pub(super) fn await_quiet(&mut self) -> ScriptResult {
        self.await_silence(PAUSE, self.patience / 10)
    }

    /// Like [`Self::await_quiet`], but also leaves time for short timers.
    pub(super) fn settle(&mut self) -> ScriptResult {
        self.await_silence(QUIET, MAX_QUIET_WAIT)
    }

    fn await_silence(&mut self, silence: Duration, limit: Duration) -> ScriptResult {
        self.last_event = self.cluster.now();
        let is_quiescent = |this: &Self| {
            this.delivering.is_empty()
                && this.cluster.now() - this.last_event >= silence
                && !this.cluster.servers.is_busy()
        };
        self.wait(limit, is_quiescent)?;
        Ok(())
    }

    /// Like [`Self::eventually`], but the result must be unchanged after quiescence.
    pub(super) fn stably<T: PartialEq>(
        &mut self,
        rule: &'static Rule,
        mut attempt: impl FnMut(&mut Self) -> ScriptResult<T>,
    ) -> ScriptResult {
        self.eventually(|run| {
            let first = attempt(run)?;
            run.settle()?;
            require(attempt(run)? == first, rule, "The servers agree at times, but keep changing their state.")
        })
    }

    /// Repeats `attempt` while it reports a violation or a mismatch, until the timeout (`patience`) expires.
    pub(super) fn eventually<T>(&mut self, attempt: impl FnMut(&mut Self) -> ScriptResult<T>) -> ScriptResult<T> {
        self.retry_for(self.patience, attempt)
    }

    pub(super) fn retry_for<T>(
        &mut self,
        limit: Duration,
        mut attempt: impl FnMut(&mut Self) -> ScriptResult<T>,
    ) -> ScriptResult<T> {
        let began = self.cluster.now();
        loop {
            match attempt(self) {
                // Back off, so that polling does not starve the servers.
                Err(Abort::Violated(..) | Abort::Stopped(Stop::Mismatch(_))) if self.cluster.now() < began + limit => {
                    self.wait(PAUSE + (self.cluster.now() - began) / 8, |_| false)?;
                }
                outcome => return outcome,
            }
        }
    }

    fn on_call(&mut self, call: Call) -> Result<(), Stop> {
        // The caller may have just started, and its peer may call back.
        self.cluster.set_refusing(call.from, false);
        let request = call.request.clone();
        let names = request.payload().iter().flat_map(|payload| payload.names()).map(String::from).collect();
        let (label, progress) = (request.to_string(), Rc::<Progress>::default());
        let message = Message { from: call.from, to: call.to, label, names, progress: progress.clone(), request };
        let action = (self.policy)(&message);
        let sent = self.draw(&message, action);
        self.kept_bytes += size_of::<Message>() + message.label.len() + message.request.body.len();
        if self.kept_bytes <= MAX_KEPT_BYTES {
            self.messages.push(message);
        }
        self.apply(InFlight { call, action, sent, progress }).map(drop)
    }

    /// Applies the action. Returns the request if the call is being delivered.
    fn apply(&mut self, transit: InFlight) -> Result<Option<RequestId>, Stop> {
        if transit.action == Action::Drop || !self.cluster.servers.is_running(transit.call.to) {
            transit.sent.into_iter().for_each(|sent| self.recorder.lose(sent));
        } else if transit.action == Action::Hold {
            self.held.push(transit);
        } else {
            transit.sent.into_iter().for_each(|sent| self.recorder.receive(sent));
            transit.progress.is_received.set(self.cluster.servers.listens(transit.call.to));
            let request_id =
                self.cluster.send_from(transit.call.from, transit.call.to, transit.call.request.clone())?;
            self.delivering.insert(request_id, transit);
            return Ok(Some(request_id));
        }
        Ok(None)
    }

    fn on_response(&mut self, InFlight { call, action, sent, progress }: InFlight, response: Response) {
        progress.is_received.set(self.cluster.servers.is_running(call.to));
        let label = sent.and_then(|_| response_label(&response));
        let sent = label.map(|label| self.recorder.send(call.to, call.from, &truncate(&label), Facts::default()));
        if action == Action::Deliver && self.cluster.servers.is_running(call.from) {
            sent.into_iter().for_each(|sent| self.recorder.receive(sent));
            progress.has_response.set(true);
            call.respond(response);
        } else {
            sent.into_iter().for_each(|sent| self.recorder.lose(sent));
        }
    }

    fn draw(&mut self, Message { from, to, label, .. }: &Message, action: Action) -> Option<Sent> {
        let label = truncate(label);
        let is_drawn = self.shown.len() < MAX_DRAWN_PER_STEP && self.shown.insert((*from, *to, label.clone(), action));
        is_drawn.then(|| self.recorder.send(*from, *to, &label, Facts::default()))
    }
}

/// The diagram label of a response; `None` for a nil or invalid one, which is not drawn.
fn response_label(response: &Response) -> Option<String> {
    let reply = response.reply().filter(|reply| !matches!(reply, Ok(Value::Nil)))?;
    Some(format!("reply {}", show_reply(Some(&reply))))
}

fn truncate(label: &str) -> String {
    label.chars().take(MAX_LABEL_CHARS).chain(label.chars().nth(MAX_LABEL_CHARS).map(|_| '…')).collect()
}
