//! Grades a group's Paxos servers.
//!
//! ```text
//!   cases ── schedules ──▶ session ──▶ run ◀── router ◀── cluster
//!                                       ├──▶ checker: the rules of the paper
//!                                       └──▶ recorder: the diagram
//! ```
//!
//! A case only sets up a scenario; it does not prescribe the outcome. Each verdict comes from a rule that holds in
//! every schedule, so a server whose timers change the order of events is still graded fairly.
//! A `handshake` precedes the cases, and `diagnosis` follows each failure.

mod cases;
mod checker;
mod config;
mod diagnosis;
pub(crate) mod dialect;
mod handshake;
mod router;
mod rules;
mod run;
mod schedule;

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::SeqCst;
use std::thread;
use std::time::Duration;

use synod_lab::trace::Trace;

pub(crate) use self::cases::CASES;
use self::cases::{Plan, Requirement};
use self::checker::Violation;
pub(crate) use self::config::Paxos;
use self::diagnosis::Findings;
use self::handshake::{Handshake, Timings};
use self::router::{Intercepted, Router};
use self::run::{Abort, Run};
use self::schedule::{Delivery, Step};
use crate::engine::{Case, Cluster, Driver, Lab, Options};
use crate::results::{Failure, RUNS, Rule, Verdict};
use crate::servers::{POLL, Stop, Submission};

/// The minimum number of schedules for which a second, parallel cluster is worth starting.
const MANY_SCHEDULES: usize = 40;
/// How often one search may wait for a server that hangs.
const MAX_TIMEOUTS: usize = 2;
/// The fraction of the time limit available for [`Step::Challenge`]. Slower servers run that step only in the case
/// `delays`.
const CHALLENGE_TIME: f64 = 0.1;
/// How often a schedule runs if its outcome depends on a race between the threads of one server.
const RACE_RUNS: usize = 10;
/// For this many random schedules, the grader adds one schedule in which no call is lost.
const SCHEDULES_PER_LOSSLESS: usize = 8;
/// The interval between process checks. A check costs as much as a call, so it does not run on every event.
const CHECK_INTERVAL: Duration = POLL.saturating_mul(3);

impl Lab for Paxos {
    type Plan = Plan;

    const CASES: &'static [Case<Plan>] = &CASES;

    fn parse(text: &str, options: Options) -> Result<Self, String> {
        Self::new(text, options)
    }

    fn passes_peers(&self) -> bool {
        self.dialect.propose.call.passes_peers()
    }

    fn start<'a>(&'a self, submission: &'a Submission) -> Result<impl FnMut(&Plan) -> Result<Verdict, Stop>, Stop> {
        let mut session = Session::start(self, submission).map_err(|stop| stop.blaming("start"))?;
        session.handshake()?;
        session.choose_isolation()?;
        Ok(move |plan: &Plan| session.judge(plan))
    }

    fn runs_last(plan: &Plan) -> bool {
        plan.is_random
    }
}

/// A running cluster that executes one schedule after another.
struct Session<'a> {
    lab: &'a Paxos,
    submission: &'a Submission,
    cluster: Cluster<Intercepted>,
    router: Arc<Router>,
    /// The last instance in which clients proposed.
    instance: u32,
    /// Whether a server was observed to block all calls while it proposes.
    is_single_threaded: bool,
    isolation: Isolation,
    state: State,
    timings: Timings,
    /// How many [`Step::Challenge`] steps were aborted because a server hung.
    stalled_challenges: u32,
    findings: Findings,
}

/// How a schedule is isolated from earlier ones, the fastest way first.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Isolation {
    NextInstance,
    Reset,
    NewProcesses,
}

/// The state of the servers between two schedules.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    New,
    Used,
    /// The servers may be hung, or still working on the last schedule.
    Suspect,
    /// The servers failed a schedule, perhaps because they were not ready. Their replacements get a longer warm-up.
    NeedsWarmUp,
}

/// A schedule up to the step that broke a rule.
#[derive(Clone)]
struct Counterexample {
    steps: Vec<Step>,
    violation: Violation,
    /// The first safety rule that the run violated. It may have continued to a later violation.
    first_unsafe: Option<&'static Rule>,
    /// A violation of [`rules::PROMISE`], which does not end a run.
    low_promise: Option<Violation>,
    is_timeout: bool,
    has_failed_calls: bool,
    trace: Trace,
    /// What happened, as opposed to what `steps` asked for.
    sentences: Vec<String>,
}

impl<'a> Session<'a> {
    fn start(lab: &'a Paxos, submission: &'a Submission) -> Result<Self, Stop> {
        let router = Arc::new(Router::new(lab.dialect.clone()));
        let shared = router.clone();
        let mut cluster =
            Cluster::new(submission, lab.count, CHECK_INTERVAL, move |network, call| shared.intercept(network, call))?;
        for node in lab.pair.iter().flat_map(|&member| lab.except(&[member])) {
            let members: Vec<_> = (1..=lab.count).map(|id| format!("--member {id}={{peer.{id}}}")).collect();
            let serve = "{synod} serve --lab --new --id {id} --listen {listen} --data {data}";
            cluster.servers.replace_command(node, format!("{serve} {}", members.join(" ")));
        }
        cluster.servers.start_all()?;
        // Externally started servers may still have the instances of an earlier grading run.
        let instance = submission.why_no_restarts().map_or(0, |_| getrandom::u32().unwrap_or_default() >> 2);
        let (isolation, state) = (Isolation::NewProcesses, State::New);
        Ok(Self {
            lab,
            submission,
            cluster,
            router,
            instance,
            is_single_threaded: false,
            isolation,
            state,
            timings: Timings::default(),
            stalled_challenges: 0,
            findings: Findings::default(),
        })
    }

    fn handshake(&mut self) -> Result<(), Stop> {
        let (lab, transcript) = (self.lab, self.cluster.network.transcript.clone());
        if self.submission.why_no_restarts().is_some() && !lab.dialect.has_instances() && lab.dialect.reset.is_none() {
            // Skip the handshake. These servers can choose only one value, and the first case needs that decision.
            return Ok(());
        }
        (self.instance, self.state) = (self.instance + 1, State::Suspect);
        transcript.start();
        let result = Handshake { lab, cluster: &mut self.cluster, instance: self.instance }.run();
        self.timings = result.map_err(|stop| stop.blaming("transport").after(transcript.summary()))?;
        Ok(())
    }

    /// Finds the fastest isolation that works, so that a broken reset costs the points of one case only.
    fn choose_isolation(&mut self) -> Result<(), Stop> {
        let lab = self.lab;
        for (isolation, schedules) in
            [(Isolation::NextInstance, cases::instances(lab)), (Isolation::Reset, cases::reset(lab))]
        {
            let Ok(schedules) = schedules else { continue };
            self.isolation = isolation;
            match self.play(&schedules[0], None)? {
                Some(found) if found.steps.iter().any(|step| matches!(step, Step::NextInstance | Step::Reset)) => {}
                _ => break,
            }
            (self.isolation, self.state) = (Isolation::NewProcesses, State::Suspect);
        }
        Ok(())
    }

    fn judge(&mut self, plan: &Plan) -> Result<Verdict, Stop> {
        if plan.needs_five && self.lab.count < 5 {
            return self.judge_with_five(plan);
        }
        let mut schedules = match self.schedules(plan) {
            Ok(schedules) => schedules,
            Err(why) => return Ok(Verdict::Skipped(why.to_owned())),
        };
        let Some((_, first)) = schedules.first() else {
            return Ok(Verdict::Skipped("there are no schedules to run".to_owned()));
        };
        if let Some(why) = self.skip_reason(first) {
            return Ok(Verdict::Skipped(why));
        }
        if self.can_afford_challenges()
            && let Some((_, last)) = schedules.iter_mut().rfind(|(_, steps)| self.skip_reason(steps).is_none())
        {
            last.push(Step::Challenge);
        }
        self.play_all(&schedules, plan)
    }

    fn can_afford_challenges(&self) -> bool {
        let proposals = CASES.len() * run::CHALLENGE_ROUNDS * self.lab.count;
        let needed = self.timings.proposal * proposals as u32 + self.lab.patience * self.stalled_challenges;
        needed <= self.submission.time_limit().mul_f64(CHALLENGE_TIME)
    }

    /// Runs the schedules of a case. After a liveness failure, the remaining fixed schedules still run for safety only,
    /// so that the failure masks no other defect.
    fn play_all(&mut self, schedules: &[SeededSchedule], plan: &Plan) -> Result<Verdict, Stop> {
        let is_safety_only = plan.requirement == Some(Requirement::SafetyOnly);
        let passed = if is_safety_only { 0 } else { self.prescreen(schedules, plan.requirement) };
        let (mut failures, mut note, mut timeouts) = (Vec::<Failure>::new(), None, 0);
        let mut diagnosed = Vec::new();
        for (at, (seed, steps)) in schedules.iter().enumerate().skip(passed) {
            if at > 0
                && plan.is_random
                && (seed.is_some() && timeouts >= MAX_TIMEOUTS || self.is_out_of_time(plan.requirement))
            {
                note = Some(format!("Only {at} of {} schedules ran, to stay within the time limit.", schedules.len()));
                break;
            }
            if self.skip_reason(steps).is_some() {
                continue;
            }
            let has_failed = failures.iter().any(|known| known.rule.name != rules::PROMISE.name);
            let requirement = if has_failed { Some(Requirement::SafetyOnly) } else { plan.requirement };
            let Some(found) = self.find(steps, requirement, plan.has_thread_race)? else { continue };
            let rule = found.violation.rule;
            timeouts += usize::from(found.is_timeout);
            let low_promise = found.low_promise.clone().filter(|_| rule != rules::PROMISE);
            let low_promise =
                low_promise.map(|violation| Counterexample { violation, is_timeout: false, ..found.clone() });
            for found in low_promise.into_iter().chain([found]) {
                let rule = found.violation.suspected_rule();
                let is_known = |it: &Failure| it.cause == rule.cause;
                let counts = requirement != Some(Requirement::SafetyOnly) || rules::is_safety_rule(rule);
                if counts && !failures.iter().any(is_known) && !diagnosed.contains(&(rule, found.violation.rule)) {
                    diagnosed.push((rule, found.violation.rule));
                    failures.extend(self.diagnose(found, *seed, requirement)?);
                }
            }
            if !is_safety_only && (rule.cause.is_safety || seed.is_some() || timeouts >= MAX_TIMEOUTS) {
                break;
            }
        }
        failures.sort_by_key(|failure| !failure.cause.is_safety);
        Ok(if failures.is_empty() { Verdict::Passed(note) } else { Verdict::Failed(failures) })
    }

    /// Whether a case must skip its remaining random schedules. A share of the time limit is reserved for the last
    /// case.
    fn is_out_of_time(&self, requirement: Option<Requirement>) -> bool {
        self.submission.time_used() > if requirement == Some(Requirement::SafetyOnly) { 0.85 } else { 0.6 }
    }

    /// Runs a case on five of the group's servers. A three-server lab does not require that they scale to five.
    fn judge_with_five(&self, plan: &Plan) -> Result<Verdict, Stop> {
        if let Some(why) = self.submission.why_not_count(5) {
            return Ok(Verdict::Skipped(why));
        }
        let lab = Paxos { count: 5, ..self.lab.clone() };
        let verdict = self.fork(&lab).and_then(|mut five| {
            let decides =
                five.play(&[Step::Propose(5, lab.dialect.value(0)), lab.finish(5), Step::Learn], None)?.is_none();
            decides.then(|| five.judge(plan)).transpose()
        });
        match verdict {
            Ok(Some(verdict)) => Ok(verdict),
            Ok(None) | Err(Stop::Server(_) | Stop::Mismatch(_)) => {
                Ok(Verdict::Skipped("a cluster of five of these servers does not choose a value".to_owned()))
            }
            Err(stop) => Err(stop),
        }
    }

    /// Runs the schedules on two clusters in parallel, because one cluster keeps only one CPU busy. Returns the length
    /// of the passing prefix; the caller runs the rest in order, and so reproduces any error.
    fn prescreen(&mut self, schedules: &[SeededSchedule], requirement: Option<Requirement>) -> usize {
        if schedules.len() < MANY_SCHEDULES || self.submission.is_exclusive() || !self.cluster.has_proxies() {
            return 0;
        }
        let Ok(mut second) = self.fork(self.lab) else { return 0 };
        let (next, passed) = (AtomicUsize::new(0), AtomicUsize::new(schedules.len()));
        let work = |session: &mut Self| {
            while let Some(at) = Some(next.fetch_add(1, SeqCst)).filter(|&at| at < passed.load(SeqCst)) {
                if session.is_out_of_time(requirement)
                    || !matches!(session.play(&schedules[at].1, requirement), Ok(None))
                {
                    passed.fetch_min(at, SeqCst);
                }
            }
        };
        thread::scope(|scope| {
            _ = thread::Builder::new().spawn_scoped(scope, || work(&mut second));
            work(self);
        });
        passed.into_inner()
    }

    /// Starts another cluster of the same submission.
    fn fork<'b>(&self, lab: &'b Paxos) -> Result<Session<'b>, Stop>
    where
        'a: 'b,
    {
        let mut session = Session::start(lab, self.submission)?;
        let Self { is_single_threaded, isolation, timings, .. } = *self;
        session.cluster.wait(timings.warm_up, |_| false)?;
        Ok(Session { is_single_threaded, isolation, timings, findings: self.findings.clone(), ..session })
    }

    fn schedules(&self, plan: &Plan) -> Result<Vec<SeededSchedule>, &'static str> {
        let lab = self.lab;
        let mut schedules = Vec::new();
        for mut steps in (plan.schedules)(lab)? {
            // If the group's server is tested together with Synod's nodes, it takes each position in the cluster in
            // turn.
            for _ in 0..lab.pair.map_or(1, |_| lab.count) {
                schedules.push((None, steps.clone()));
                steps.iter_mut().for_each(|step| step.rotate(lab.count));
            }
        }
        let race_time = self.timings.proposal * 2 * RACE_RUNS as u32;
        if plan.has_thread_race && race_time <= self.submission.time_limit().mul_f64(CHALLENGE_TIME) {
            let repeats = schedules[..lab.pair.map_or(1, |_| lab.count)].iter().cycle().take(RACE_RUNS - 1);
            schedules = repeats.chain(&schedules).cloned().collect();
        }
        let (count, is_avoided): (_, fn(_) -> _) = match plan.requirement {
            Some(Requirement::SafetyOnly) => (lab.schedules.div_ceil(SCHEDULES_PER_LOSSLESS), Delivery::fails),
            _ => (if plan.is_random { lab.schedules } else { 0 }, |_| false),
        };
        for seed in (0..count).map(|at| lab.seed.wrapping_add(at as u64)) {
            let steps = schedule::random(lab, seed)
                .into_iter()
                .filter(|step| lab.requires_durability || !matches!(step, Step::Restart(_)));
            let steps = steps.map(|step| step.delivering(is_avoided));
            schedules.push((Some(seed), steps.collect()));
        }
        Ok(schedules)
    }

    /// Why these servers cannot run a schedule, if they cannot.
    fn skip_reason(&self, steps: &[Step]) -> Option<String> {
        let (no_proxies, no_restarts) = (self.submission.why_no_proxies(), self.submission.why_no_restarts());
        if no_restarts.is_some() && self.isolation == Isolation::NewProcesses && self.state != State::New {
            return Some(
                "servers that the grader does not start must support instances or a working reset method".to_owned(),
            );
        }
        steps.iter().find_map(|step| match step {
            Step::Restart(_) if !self.lab.requires_durability => {
                Some("the rubric does not require durability".to_owned())
            }
            Step::Restart(_) => no_restarts.clone(),
            Step::Down(_) => no_proxies.as_ref().and_then(|_| no_restarts.clone()),
            _ => no_proxies.clone().filter(|_| step.needs_proxies()),
        })
    }

    /// Runs a schedule and returns its failure, if any. If a timer or leftover state may have caused the failure, the
    /// schedule is repeated with new processes, and the failure counts only if it recurs. A race gets several chances.
    fn find(
        &mut self,
        steps: &[Step],
        requirement: Option<Requirement>,
        is_race: bool,
    ) -> Result<Option<Counterexample>, Stop> {
        let Some(found) = self.play(steps, requirement)? else { return Ok(None) };
        let rule = found.violation.rule;
        let is_certain = self.isolation != Isolation::Reset && !rules::is_liveness_rule(rule);
        let is_ignored = requirement == Some(Requirement::SafetyOnly) && !rules::is_safety_rule(rule)
            || matches!(requirement, Some(Requirement::Only(sought)) if sought != rule);
        if is_certain || is_ignored || self.explanation(&found).is_some() || self.skip_reason(steps).is_some() {
            return Ok(Some(found));
        }
        for attempt in 0..if is_race && rules::is_safety_rule(rule) { RACE_RUNS } else { 1 } {
            self.state = State::NeedsWarmUp;
            let again = self.play(steps, requirement)?;
            if again.as_ref().is_some_and(|it| attempt == 0 || rules::is_safety_rule(it.violation.rule)) {
                return Ok(again);
            }
        }
        Ok(None)
    }

    /// Runs a schedule once, from a clean state.
    fn play(&mut self, steps: &[Step], requirement: Option<Requirement>) -> Result<Option<Counterexample>, Stop> {
        let state = std::mem::replace(&mut self.state, State::Suspect);
        let needs_new_processes = match state {
            State::New => false,
            State::Used => self.isolation == Isolation::NewProcesses,
            State::Suspect | State::NeedsWarmUp => true,
        };
        let warm_up =
            self.timings.warm_up + if state == State::NeedsWarmUp { self.lab.patience / 10 } else { Duration::ZERO };
        if needs_new_processes && self.submission.why_no_restarts().is_none() {
            self.cluster.recreate()?;
            self.cluster.wait(warm_up, |_| false)?;
        }
        self.cluster.network.transcript.start();
        let mut run = Run::new(
            self.lab,
            &mut self.cluster,
            &self.router,
            self.instance + 1,
            self.is_single_threaded,
            requirement,
        );
        run.warm_up = warm_up;
        let mut played = Vec::new();
        let isolated = if self.isolation == Isolation::Reset { run.reset() } else { Ok(()) };
        let end = isolated.and_then(|()| {
            steps.iter().try_for_each(|step| {
                played.push(match step {
                    Step::Send(None, route) => Step::Send(run.next_phase(route.from), route.clone()),
                    _ => step.clone(),
                });
                run.step(step)
            })
        });
        self.instance = run.instance;
        let (recorder, low_promise) = (run.recorder.clone(), run.violation_of(rules::PROMISE));
        let first_unsafe = run.checker.violations.iter().map(Violation::suspected_rule).find(|it| it.cause.is_safety);
        let (is_challenged, sentences) = (run.is_challenged, std::mem::take(&mut run.sentences));
        let is_timeout = matches!(end, Err(Abort::TimedOut(_)));
        // A call that still waits for a silent server has not failed.
        let is_blocked = is_timeout && run.may_await_silent_server();
        let has_failed_calls = (self.router.take_dropped_learning() || run.has_failed_calls)
            && !is_blocked
            && requirement != Some(Requirement::IntactConnections);
        if matches!(run.drain(), Ok(true)) && matches!(end, Ok(()) | Err(Abort::Violated(_))) {
            self.state = State::Used;
        }
        let violation = match end {
            Ok(()) => low_promise.clone(),
            // A challenge checks only safety.
            Err(Abort::TimedOut(_)) if is_challenged => {
                self.stalled_challenges += 1;
                low_promise.clone()
            }
            Err(Abort::Violated(violation) | Abort::TimedOut(violation)) => Some(violation),
            Err(Abort::Stopped(Stop::Server(evidence))) => Some(Violation::new(&RUNS, evidence)),
            // This happens at most once: afterwards no call is delivered to a proposing server.
            Err(Abort::SingleThreaded) => {
                self.is_single_threaded = true;
                return self.play(steps, requirement);
            }
            Err(Abort::Stopped(stop)) => return Err(stop.after(self.cluster.network.transcript.summary())),
        };
        let Some(violation) = violation else { return Ok(None) };
        let (steps, trace) = (played, recorder.finish());
        Ok(Some(Counterexample {
            steps,
            violation,
            first_unsafe,
            low_promise,
            is_timeout,
            has_failed_calls,
            trace,
            sentences,
        }))
    }
}

/// A schedule, with its seed if it is a random one.
type SeededSchedule = (Option<u64>, Vec<Step>);
