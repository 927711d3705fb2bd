//! The cases of the Paxos lab. A case is a list of schedules, all checked against the same rules.
//!
//! Server 1 is proposer A, and the last server is proposer B. They mostly call the servers numbered between them, so
//! that the races also work with single-threaded servers, which cannot respond while proposing.

use super::config::Paxos;
use super::dialect::{self, WORDS};
use super::rules;
use super::schedule::Delivery::{Delivered, Duplicated, Lost, ResponseLost};
use super::schedule::Phase::{Accept, Commit, Prepare};
use super::schedule::Step::{self, Challenge, Down, Late, Learn, NextInstance, Read, Release, Reset, Restart, Silent};
use super::schedule::{Delivery, Phase};
use crate::engine::Case;
use crate::results::Rule;

const A: usize = 1;

/// The schedules of a case, or why the lab has none. The case is skipped if the servers cannot run the first.
type Schedules = Result<Vec<Vec<Step>>, &'static str>;

#[derive(Clone, Copy)]
pub(crate) struct Plan {
    pub(super) schedules: fn(&Paxos) -> Schedules,
    /// Whether random schedules follow.
    pub(super) is_random: bool,
    pub(super) requirement: Option<Requirement>,
    /// Whether the case needs five servers.
    pub(super) needs_five: bool,
    /// Whether the first schedule depends on the order of a server's threads, and is therefore repeated.
    pub(super) has_thread_race: bool,
}

/// An extra requirement of a single case. If every case checked it, one defect would cost all points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Requirement {
    /// The client's first call succeeds.
    Success,
    /// A rejected proposer retries.
    Retries,
    /// No ballot is used by two servers, or again after a restart.
    UniqueBallots,
    /// Calls are delivered even to a single-threaded server that is proposing.
    Concurrency,
    /// A proposer does not wait indefinitely for one server.
    Timeouts,
    /// No call fails: a lost one gets the response `false`, and `learn` calls pass. Only for a control run.
    IntactConnections,
    /// Weaker than the common rules: a liveness failure only ends its schedule, and random schedules lose no calls.
    SafetyOnly,
    /// Weakest: the run continues after every violation except that of this rule.
    Only(&'static Rule),
}

const fn case(id: &'static str, points: f64, title: &'static str, schedules: fn(&Paxos) -> Schedules) -> Case<Plan> {
    let plan = Plan { schedules, is_random: false, requirement: None, needs_five: false, has_thread_race: false };
    Case { id, title, points, plan }
}

impl Case<Plan> {
    const fn requires(self, requirement: Requirement) -> Self {
        Self { plan: Plan { requirement: Some(requirement), ..self.plan }, ..self }
    }

    const fn with_random_schedules(self) -> Self {
        Self { plan: Plan { is_random: true, ..self.plan }, ..self }
    }

    const fn with_thread_race(self) -> Self {
        Self { plan: Plan { has_thread_race: true, ..self.plan }, ..self }
    }

    const fn with_five_servers(self) -> Self {
        Self { plan: Plan { needs_five: true, ..self.plan }, ..self }
    }
}

/// All cases, in the order of the report. Their points add up to 100. Cases with 0 points affect the score only if the
/// rubric deducts points per defect, so that lab files without such a rubric keep their scores.
pub(crate) const CASES: [Case<Plan>; 26] = [
    case("file", 10.0, "All servers learn the chosen value", file),
    case("single", 10.0, "A single proposer", single).requires(Requirement::Success),
    case("kinds", 2.0, "A value of each type", kinds),
    case("a-wins", 10.0, "A wins: its value is chosen before B starts", a_wins),
    case("b-wins-seen", 10.0, "B wins after seeing A's value", b_wins_seen),
    case("b-wins-unseen", 10.0, "B wins without seeing A's value", b_wins_unseen),
    case("highest", 4.0, "The promises report two different values", highest),
    case("preempted", 4.0, "A proposer succeeds after two pre-emptions", preempted).requires(Requirement::Retries),
    case("livelock", 10.0, "Duelling proposers escape a livelock", livelock).requires(Requirement::Retries),
    case("one-down", 3.0, "One server is down", one_down),
    case("two-down", 2.0, "Two of five servers are down", two_down).with_five_servers(),
    case("majority-down", 2.0, "A majority is down: propose fails in time", majority_down),
    case("promise-kept", 2.0, "A promise survives a restart", promise_kept),
    case("acceptance-kept", 2.0, "An acceptance survives a restart", acceptance_kept),
    case("old-messages", 3.0, "Delayed, duplicated and reordered old messages", old_messages),
    case("answer-lost", 2.0, "A request is executed, but its response is lost", response_lost),
    case("random", 4.0, "Agreement holds under random schedules", |_| Ok(Vec::new())).with_random_schedules(),
    case("commit-missed", 2.0, "A missed commit is learned later", commit_missed),
    case("counts-once", 2.0, "A proposer counts its own vote once", counts_once),
    case("unique-ballots", 2.0, "Ballots are unique", unique_ballots).requires(Requirement::UniqueBallots),
    case("five-clients", 2.0, "Five concurrent clients", five_clients).with_thread_race(),
    case("instances", 1.0, "Two instances choose independently", instances),
    case("reset", 1.0, "A reset clears all state", reset),
    case("no-deadlock", 0.0, "Five clients, with all calls delivered at once", no_deadlock)
        .requires(Requirement::Concurrency),
    case("silent-peer", 0.0, "One server never responds", silent_peer).requires(Requirement::Timeouts),
    case("delays", 0.0, "Safety holds when calls are only delayed", delays)
        .requires(Requirement::SafetyOnly)
        .with_random_schedules(),
];

#[derive(Clone)]
struct ScheduleBuilder<'a> {
    lab: &'a Paxos,
    steps: Vec<Step>,
    /// The servers that clients have called, in order.
    proposers: Vec<usize>,
}

impl<'a> ScheduleBuilder<'a> {
    const fn new(lab: &'a Paxos) -> Self {
        Self { lab, steps: Vec::new(), proposers: Vec::new() }
    }

    fn then(mut self, steps: impl IntoIterator<Item = Step>) -> Self {
        self.steps.extend(steps);
        self
    }

    /// A new client proposes a new value.
    fn propose(mut self, node: usize) -> Self {
        self.steps.push(Step::Propose(node, self.lab.dialect.value(self.proposers.len())));
        self.proposers.push(node);
        self
    }

    fn prepare(mut self, node: usize, to: &[usize]) -> Self {
        self.steps.push(Step::Prepare(self.lab.route(node, to, Delivered)));
        self
    }

    fn send(mut self, node: usize, phase: Phase, to: &[usize], delivery: Delivery) -> Self {
        self.steps.push(Step::Send(Some(phase), self.lab.route(node, to, delivery)));
        self
    }

    fn lose(self, node: usize, phase: Phase) -> Self {
        self.send(node, phase, &[], Lost)
    }

    fn finish(mut self, node: usize) -> Self {
        self.steps.push(self.lab.finish(node));
        self
    }

    /// Lets the proposers finish, latest first, and reads the chosen value.
    fn end(self) -> Vec<Step> {
        self.proposers.clone().into_iter().rev().fold(self, Self::finish).then([Read]).steps
    }
}

/// Returns B, the servers between A and B, and a schedule in which those servers have promised A's ballot.
fn race(lab: &Paxos) -> (usize, Vec<usize>, ScheduleBuilder<'_>) {
    let between = lab.except(&[A, lab.count]);
    let script = ScheduleBuilder::new(lab).propose(A).prepare(A, &between);
    (lab.count, between, script)
}

fn after_decision(lab: &Paxos) -> ScheduleBuilder<'_> {
    ScheduleBuilder::new(lab).propose(A).finish(A)
}

fn file(lab: &Paxos) -> Schedules {
    Ok(vec![after_decision(lab).then([Learn]).steps])
}

fn single(lab: &Paxos) -> Schedules {
    Ok((1..=lab.count).map(|node| ScheduleBuilder::new(lab).propose(node).end()).collect())
}

fn kinds(lab: &Paxos) -> Schedules {
    // Each language writes dates and arrays to a file in its own format. So if the chosen value is read from a file,
    // only the calls show the value, and the schedule does not wait for every server to learn it.
    let check = if matches!(lab.dialect.read, dialect::Read::Method(_)) { Learn } else { Read };
    let (b, between, _) = race(lab);
    let both = |kind: &dialect::ValueKind| {
        let script = ScheduleBuilder::new(lab).then([Step::Propose(A, kind.sample())]);
        let adopted = script.clone().prepare(A, &between).send(A, Accept, &between, Delivered).propose(b);
        [script.finish(A).then([check.clone()]).steps, adopted.prepare(b, &between).finish(b).finish(A).steps]
    };
    Ok(lab.dialect.kinds.iter().flat_map(both).collect())
}

fn a_wins(lab: &Paxos) -> Schedules {
    let (b, between, script) = race(lab);
    Ok(vec![script.send(A, Accept, &between, Delivered).propose(b).prepare(b, &between).end()])
}

fn b_wins_seen(lab: &Paxos) -> Schedules {
    let (b, between, script) = race(lab);
    let majority = &between[..lab.majority() - 1];
    Ok(vec![script.send(A, Accept, &[2], ResponseLost).propose(b).prepare(b, majority).end()])
}

fn b_wins_unseen(lab: &Paxos) -> Schedules {
    let (b, between, script) = race(lab);
    let (of_a, of_b) = between.split_at(lab.majority() - 2);
    let script = script.send(A, Accept, of_a, Delivered).propose(b).prepare(b, of_b);
    Ok(vec![script.then([Late(A, Accept)]).send(b, Accept, of_b, Delivered).end()])
}

/// One server has accepted an old value and another a new value. A proposer reaches a bare majority that includes both,
/// so it must adopt the new value. The schedules cover both response orders, and each of these servers as the proposer.
pub(super) fn highest(lab: &Paxos) -> Schedules {
    let mut schedules = Vec::new();
    for (old, new) in [(1, 3), (3, 1)] {
        let others = lab.except(&[old, 2]);
        let script = ScheduleBuilder::new(lab).propose(old).prepare(old, &others).lose(old, Accept);
        let script = script.propose(2).prepare(2, &others).send(2, Accept, &[new], ResponseLost);
        let majority = &[old, new, 4][..lab.majority()];
        for &proposer in majority {
            let script = if proposer == old { script.clone() } else { script.clone().propose(proposer) };
            schedules.push(script.prepare(proposer, majority).end());
        }
    }
    // A variant for servers that need a response from every peer. B's second ballot makes B reject server 2, so server
    // 2 misses B's value.
    let (b, all) = (lab.count, lab.except(&[]));
    let script = ScheduleBuilder::new(lab).propose(b).prepare(b, &all).lose(b, Accept).propose(b);
    schedules.push(script.propose(2).prepare(2, &all).send(2, Accept, &all, Delivered).prepare(b, &all).end());
    Ok(schedules)
}

/// In each round B pre-empts A, and then A pre-empts B.
fn duel(lab: &Paxos, rounds: usize) -> ScheduleBuilder<'_> {
    let (b, between, script) = race(lab);
    (0..rounds).flat_map(|_| [(b, A), (A, b)]).fold(script.propose(b), |script, (winner, loser)| {
        script.prepare(winner, &between).send(loser, Accept, &between, Delivered)
    })
}

fn preempted(lab: &Paxos) -> Schedules {
    Ok(vec![duel(lab, 2).finish(A).end()])
}

fn livelock(lab: &Paxos) -> Schedules {
    Ok(vec![duel(lab, lab.livelock_rounds).then([Release]).end()])
}

fn one_down(lab: &Paxos) -> Schedules {
    Ok([(2, A), (A, lab.count)]
        .map(|(down, node)| ScheduleBuilder::new(lab).then([Down(down)]).propose(node).finish(node).then([Learn]).steps)
        .into())
}

fn two_down(lab: &Paxos) -> Schedules {
    Ok(vec![ScheduleBuilder::new(lab).then([Down(2), Down(4)]).propose(A).finish(A).then([Learn]).steps])
}

/// Schedules in which a majority is down. The second schedule catches a server that simply refuses every client.
fn majority_down(lab: &Paxos) -> Schedules {
    let down = ScheduleBuilder::new(lab).then((2..=lab.majority() + 1).map(Down));
    Ok(vec![down.propose(A).then([Release, Read]).steps, after_decision(lab).steps])
}

fn promise_kept(lab: &Paxos) -> Schedules {
    let (b, between, script) = race(lab);
    Ok(vec![script.lose(A, Accept).propose(b).prepare(b, &between).then([Restart(2), Late(A, Accept)]).end()])
}

fn acceptance_kept(lab: &Paxos) -> Schedules {
    let (b, between, script) = race(lab);
    Ok(vec![script.send(A, Accept, &between, ResponseLost).then([Restart(2)]).propose(b).prepare(b, &between).end()])
}

fn old_messages(lab: &Paxos) -> Schedules {
    let (b, between, script) = race(lab);
    let old = [Commit, Accept, Prepare, Accept, Commit].map(|phase| Late(A, phase));
    let lost = script.clone().lose(A, Accept).propose(b);
    // Server 2 gets B's Accept without B's Prepare, and then A's Accept.
    let overtaken = lost.clone().prepare(b, &lab.except(&[2])).send(b, Accept, &[2], ResponseLost);
    Ok(vec![
        lost.prepare(b, &between).then(old.clone()).finish(b).then(old.clone()).end(),
        overtaken.then([Late(A, Accept)]).prepare(b, &between).end(),
        script.send(A, Accept, &between, Duplicated).lose(A, Commit).propose(b).finish(b).then(old).end(),
    ])
}

fn response_lost(lab: &Paxos) -> Schedules {
    let (b, all) = (lab.count, lab.except(&[]));
    let prepared = ScheduleBuilder::new(lab).propose(A).prepare(A, &all);
    Ok(vec![
        ScheduleBuilder::new(lab).propose(A).send(A, Prepare, &all, ResponseLost).end(),
        prepared.clone().send(A, Accept, &all, ResponseLost).propose(b).end(),
        prepared.send(A, Accept, &all, Delivered).send(A, Commit, &all, ResponseLost).end(),
    ])
}

fn commit_missed(lab: &Paxos) -> Schedules {
    let (all, others) = (lab.except(&[]), lab.except(&[lab.count]));
    let chosen = ScheduleBuilder::new(lab).propose(A).prepare(A, &all).send(A, Accept, &all, Delivered);
    Ok(vec![chosen.send(A, Commit, &others, Delivered).then([Learn]).steps])
}

fn counts_once(lab: &Paxos) -> Schedules {
    let enough: Vec<usize> = (2..=lab.majority()).collect();
    let too_few = &enough[1..];
    let script = ScheduleBuilder::new(lab).propose(A).send(A, Prepare, too_few, Delivered).prepare(A, &enough);
    // The majorities of A and B share only A, whose own acceptor promises B's ballot.
    let (b, of_b) = (lab.count, lab.except(&enough));
    let crossed = ScheduleBuilder::new(lab).propose(A).propose(b).prepare(b, &of_b).prepare(A, &enough);
    Ok(vec![
        script.send(A, Accept, too_few, Delivered).then([Read, Step::Finish(lab.route(A, &enough, Delivered))]).steps,
        crossed.send(A, Accept, &enough, Delivered).send(b, Accept, &of_b, Delivered).end(),
    ])
}

fn unique_ballots(lab: &Paxos) -> Schedules {
    let all = (1..=lab.count).fold(ScheduleBuilder::new(lab), |script, node| script.propose(node).lose(node, Prepare));
    let restarted = ScheduleBuilder::new(lab).propose(A).lose(A, Prepare).then([Restart(A)]).propose(A);
    let outbid = [lab.except(&[]), lab.except(&[A, lab.count])].into_iter().flat_map(|to| outbid(lab, &to));
    Ok(outbid.chain([all.end(), duel(lab, 1).end(), restarted.end()]).collect())
}

/// The servers `to` promise one proposer's ballot. In one of the two schedules, the other proposer must raise its own.
pub(super) fn outbid(lab: &Paxos, to: &[usize]) -> [Vec<Step>; 2] {
    [(A, lab.count), (lab.count, A)].map(|(first, second)| {
        ScheduleBuilder::new(lab).propose(first).send(first, Prepare, to, Delivered).propose(second).end()
    })
}

/// First, two threads of A wait for the same peers, with ballots below and above B's. One is rejected and the other gets
/// promises, so a thread that takes the other's response starts phase 2 without a majority.
///
/// Then all clients call before any call is delivered, so two of three servers have two clients. They take turns.
fn five_clients(lab: &Paxos) -> Schedules {
    let all = lab.except(&[]);
    let turns = all.iter().chain(&all).map(|&node| Step::Send(None, lab.route(node, &all, Delivered)));
    let further = lab.count..WORDS.len();
    let joins =
        further.clone().zip(all.iter().rev()).map(|(client, &node)| Step::Join(node, lab.dialect.value(client)));
    // Both ballots of B go first, so that both reach phase 2.
    let of_b = further.map(|_| Step::Send(Some(Prepare), lab.route(lab.count, &all, Delivered)));
    let five = (1..=lab.count).fold(ScheduleBuilder::new(lab), ScheduleBuilder::propose).then(joins);
    let outbid = ScheduleBuilder::new(lab).propose(A).propose(lab.count).send(lab.count, Prepare, &all, Delivered);
    let of_a = vec![Step::Send(None, lab.route(A, &all, Delivered)); 2 * lab.count];
    Ok(vec![outbid.then([Step::Join(A, lab.dialect.value(2))]).then(of_a).steps, five.then(of_b).then(turns).end()])
}

/// Every server has begun to propose before any call arrives.
fn no_deadlock(lab: &Paxos) -> Schedules {
    let joins = (0..WORDS.len()).map(|client| Step::Join(client % lab.count + 1, lab.dialect.value(client)));
    Ok(vec![joins.chain([Release]).collect()])
}

fn silent_peer(lab: &Paxos) -> Schedules {
    Ok(vec![ScheduleBuilder::new(lab).then([Silent(2)]).propose(A).then([Release]).steps])
}

fn delays(lab: &Paxos) -> Schedules {
    Ok(undisturbed(lab).into_iter().chain(lossless_races(lab)).collect())
}

/// One client at a time, and every call delivered.
pub(super) fn undisturbed(lab: &Paxos) -> [Vec<Step>; 2] {
    [A, lab.count].map(|node| ScheduleBuilder::new(lab).propose(node).finish(node).then([Challenge]).steps)
}

/// Races without failed calls, for servers that cannot handle any. Either proposer may have the higher ballot, so each
/// goes first once. Restarting the first proposer lets it respond even if it is single-threaded.
pub(super) fn lossless_races(lab: &Paxos) -> Vec<Vec<Step>> {
    let (all, mut schedules) = (lab.except(&[]), Vec::new());
    for (first, second) in [(A, lab.count), (lab.count, A)] {
        let proposed = ScheduleBuilder::new(lab).propose(first);
        let prepared = proposed.clone().send(first, Prepare, &all, Delivered);
        let accepted = prepared.clone().send(first, Accept, &all, Delivered);
        for (script, pause) in [
            (&proposed, vec![]),
            (&prepared, vec![]),
            (&accepted, vec![]),
            (&prepared, vec![Restart(first)]),
            (&accepted, vec![Restart(first)]),
            (&accepted, vec![Restart(first), Restart(2)]),
        ] {
            let script = script.clone().then(pause).propose(second).prepare(second, &all);
            let script = script.send(first, Prepare, &all, Delivered).send(first, Accept, &all, Delivered);
            let script = script.send(second, Accept, &all, Delivered);
            schedules.push(script.then([Late(first, Prepare), Late(first, Accept)]).steps);
        }
    }
    schedules
}

/// Schedules that try to make a safety defect result in two chosen values. The first schedules continue `shown`, the
/// schedule that exposed the defect. The rest are races in which each proposer reaches a bare majority or all servers.
pub(super) fn disagreements(lab: &Paxos, shown: &[Step]) -> Vec<Vec<Step>> {
    let (all, between) = (lab.except(&[]), lab.except(&[A, lab.count]));
    let accept = |node, to: &[usize]| {
        // Without Commits, only a read shows which value a server has chosen.
        let read = lab.dialect.commit.is_none().then_some(Read);
        [Step::Send(Some(Accept), lab.route(node, to, Delivered))].into_iter().chain(read)
    };
    let informed = shown.iter().map(|step| step.clone().delivering(|delivery| delivery == ResponseLost));
    let accepts = all.iter().chain(&all).flat_map(|&node| accept(node, &all));
    let mut schedules = vec![informed.chain(accepts).chain(all.iter().map(|&node| lab.finish(node))).collect()];
    let has_restart = shown.iter().any(|step| matches!(step, Restart(_)));
    for to in [&between, &all] {
        for (first, second) in [(A, lab.count), (lab.count, A)] {
            let restarts =
                |nodes: &[usize]| nodes.iter().filter(|_| has_restart).map(|&it| Restart(it)).collect::<Vec<_>>();
            let chosen = ScheduleBuilder::new(lab).propose(first).prepare(first, to).then(accept(first, to));
            let chosen = chosen.then(restarts(to)).propose(second);
            let both = ScheduleBuilder::new(lab).propose(first).propose(second).prepare(first, to).prepare(second, to);
            let both = both.then(restarts(&between));
            schedules.extend([
                both.clone().then(accept(first, to)).then(accept(second, to)).steps,
                chosen.clone().prepare(second, to).then(accept(second, to)).steps,
                both.then(accept(second, to)).then(accept(first, to)).steps,
                chosen.lose(second, Prepare).then(accept(second, to)).steps,
            ]);
        }
    }
    schedules
}

/// A single proposer without any fault: the control for [`single_faults`].
pub(super) fn no_fault(lab: &Paxos) -> Vec<Step> {
    after_decision(lab).steps
}

/// Schedules with a single proposer and one kind of fault. Each schedule is paired with the defect that its failure
/// indicates.
pub(super) fn single_faults(lab: &Paxos) -> Vec<(&'static Rule, Vec<Step>)> {
    let down = |nodes: &[usize]| ScheduleBuilder::new(lab).then(nodes.iter().copied().map(Down)).propose(A).finish(A);
    let proposed = ScheduleBuilder::new(lab).propose(A);
    let without_second = Step::Finish(lab.route(A, &lab.except(&[2]), Delivered));
    let mut schedules = vec![
        (rules::FAILED_CALL, down(&[2]).steps),
        (rules::FAILED_CALL, proposed.clone().then([without_second]).steps),
        (rules::RECONNECTION, proposed.lose(A, Prepare).finish(A).steps),
    ];
    schedules.extend((lab.count == 5).then(|| (rules::MAJORITY, down(&[2, 4]).steps)));
    schedules
}

pub(super) fn instances(lab: &Paxos) -> Schedules {
    if !lab.dialect.has_instances() {
        return Err("propose takes no instance in this dialect");
    }
    Ok(vec![after_decision(lab).then([NextInstance, Read]).propose(2).end()])
}

pub(super) fn reset(lab: &Paxos) -> Schedules {
    lab.dialect.reset.as_ref().ok_or("the lab file specifies no reset method")?;
    let script = after_decision(lab).then([Reset]);
    Ok(vec![script.clone().then([Read]).propose(2).end(), script.then([Restart(A), Read]).propose(A).end()])
}
