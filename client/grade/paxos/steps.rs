//! Plays the steps of a schedule, and checks that the servers make progress.
//!
//! After each step every server is *at rest*: it has answered its client, or the grader holds its next call. So only one
//! server works at a time, and the length of its random pauses does not change the order of events.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::time::Duration;

use synod::lab::trace::Kind;
use synod::xmlrpc::Value;

use super::checker::Violation;
use super::rules;
use super::run::{Abort, Broadcast, Run};
use super::schedule::{Fate, Phase, Route, Step};
use crate::grade::dialect::pattern::{Bindings, Reply, Signature};
use crate::grade::dialect::{Read, decode, show};
use crate::grade::servers::Stop;

/// How long the grader waits for a call that a server may send, but need not.
const GRACE: Duration = Duration::from_millis(50);
/// How long the proposers of a finished schedule may go on before their processes are replaced.
const DRAIN: Duration = Duration::from_secs(1);
/// How many broadcasts an undisturbed proposer may need, plus two for each ballot so far: it may climb one at a time.
const BROADCASTS: usize = 12;
/// A broadcast whose delivery took longer is not held against the proposer, whose timeout may have ended it.
const SLOW: Duration = Duration::from_millis(200);
/// How many repeated calls belong to one broadcast.
const REPEATS: usize = 24;
/// How often the clients of competing proposers call before a decision is due.
const FREE_CALLS: usize = 3;
const MAX_FILE_BYTES: u64 = 4 << 20;

impl Run<'_, '_> {
    pub(super) fn step(&mut self, step: &Step) -> Result<(), Abort> {
        match step {
            Step::Propose(node, value) => self.propose(*node, value)?,
            Step::Join(node, value) => self.join(*node, value)?,
            Step::Send(phase, route) => {
                if phase.is_none() || self.next_phase(route.from) == *phase {
                    self.broadcast(route)?;
                }
            }
            Step::Prepare(route) => self.drive(route, |phase| phase != Phase::Prepare)?,
            Step::Finish(route) => self.drive(route, |_| false)?,
            Step::Late(node, phase) => self.late(*node, *phase)?,
            Step::Restart(node) => self.restart(*node)?,
            Step::Down(node) => {
                self.record(*node, Kind::Crash, "Down", None);
                self.cluster.set_down(*node, true)?;
            }
            Step::Release => self.compete()?,
            Step::Read => (1..=self.lab.count).try_for_each(|node| self.read(node).map(drop))?,
            Step::Learn => self.learn()?,
            Step::Reset => {
                self.finish_all()?;
                self.reset()?;
                (1..=self.lab.count).for_each(|node| self.record(node, Kind::Restart, "Reset", None));
                self.begin(rules::RESET);
            }
            Step::NextInstance => {
                self.finish_all()?;
                self.cluster.instance += 1;
                self.begin(rules::INSTANCES);
            }
        }
        self.verdict()
    }

    fn propose(&mut self, node: usize, value: &Value) -> Result<(), Abort> {
        // Single-threaded servers cannot all propose: each needs a majority that answers.
        let is_too_many = self.reachable().len() < self.lab.majority() && self.waiting().is_some();
        if self.is_proposing(node) || self.next(node).is_some() || is_too_many {
            return Ok(());
        }
        self.call_propose(node, value.clone())?;
        if self.cluster.is_holding() { self.rest(node) } else { Ok(()) }
    }

    /// The server may begin a second ballot, let the client wait for the first one, or refuse the client.
    fn join(&mut self, node: usize, value: &Value) -> Result<(), Abort> {
        if !self.is_proposing(node) {
            return self.propose(node, value);
        }
        let (ballots, ticket) = (self.checker.ballots(), self.send_propose(node, value.clone())?);
        self.joined.insert(ticket, node);
        self.wait(GRACE, |run| run.checker.ballots() > ballots || !run.joined.contains_key(&ticket))?;
        Ok(())
    }

    fn rest(&mut self, node: usize) -> Result<(), Abort> {
        let is_at_rest = |run: &Self| run.next(node).is_some() || !run.is_proposing(node);
        self.expect(node, "neither called a running server nor answered its client", is_at_rest)
    }

    /// Routes the calls of the server's oldest broadcast as they come.
    fn broadcast(&mut self, route: &Route) -> Result<(), Abort> {
        let node = route.from;
        let Some(broadcast) = self.next(node).cloned() else { return Ok(()) };
        let mut open: BTreeSet<_> = self.lab.except(&[node]).into_iter().filter(|&to| self.cluster.is_up(to)).collect();
        let mut repeats = 0;
        loop {
            let due = |run: &Self| {
                // A proposer may repeat a call that has failed before it goes on. The repetitions fail, too.
                let has_failed = |to| matches!(route.fate(to), Fate::Lost | Fate::AnswerLost);
                let is_due = |to| open.contains(&to) || has_failed(to) && run.is_proposing(node) && repeats < REPEATS;
                let calls = run
                    .held
                    .iter()
                    .enumerate()
                    .filter(|(_, (seen, _))| seen.from == node && seen.broadcast == broadcast);
                calls.map(|(at, (seen, _))| (seen.to, at)).filter(|(to, _)| is_due(*to)).min()
            };
            // A proposer that has gone on may have stopped at a majority, or its other threads are slow.
            self.wait(GRACE, |run| open.is_empty() || due(run).is_some())?;
            let Some((to, at)) = due(self) else { break };
            repeats += usize::from(!open.remove(&to));
            self.settle(at, route.fate(to))?;
            self.rest(node)?;
        }
        if broadcast.0 == Phase::Accept && self.lab.dialect.commit.is_some() && self.checker.may_be_chosen(None) {
            // The Commits may leave after the answer to the client.
            self.wait(GRACE, |run| run.next(node).is_some())?;
        }
        self.verdict()
    }

    /// Routes a proposer's broadcasts until it has a decision, or sends a phase that `is_goal`. A client that gets no
    /// decision calls again, because a server may limit its attempts.
    fn drive(&mut self, route: &Route, is_goal: fn(Phase) -> bool) -> Result<(), Abort> {
        let node = route.from;
        let helpers = self.reachable().into_iter().filter(|&to| route.fate(to) == Fate::Delivered).count();
        let Some(value) = self.clients.get(&node).map(|client| client.value.clone()) else { return Ok(()) };
        if helpers + 1 < self.lab.majority() {
            return Ok(());
        }
        self.refused.clear();
        let (mut last_answer, mut calls) = (String::new(), 0);
        let allowed = BROADCASTS + 2 * self.checker.ballots() + self.held.len() / (self.lab.count - 1);
        let (mut turns, mut slow) = (0, 0);
        while turns < allowed + slow.min(3 * BROADCASTS) {
            turns += 1;
            self.rest(node)?;
            match self.next_phase(node) {
                Some(phase) if is_goal(phase) => return Ok(()),
                Some(_) => {
                    let before = self.latency;
                    self.broadcast(route)?;
                    slow += usize::from(self.latency - before > SLOW);
                }
                None if self.has_decision() || self.read(node)?.is_ok() => return Ok(()),
                None => {
                    self.verdict()?;
                    if std::mem::replace(&mut calls, self.past.len()) == calls && calls > 0 {
                        // It has refused without a call: it may take the other servers for dead for a while.
                        self.wait(self.lab.patience / BROADCASTS as u32, |_| false)?;
                    }
                    let answer = self.clients.get(&node).and_then(|client| client.answer.as_deref());
                    last_answer = format!(" It answered its client {}.", answer.unwrap_or_default());
                    self.call_propose(node, value.clone())?;
                }
            }
        }
        if self.has_decision() && !self.is_proposing(node) {
            // It repeats a lost Commit in the background.
            return Ok(());
        }
        let (rule, what) = match &self.refused[..] {
            [first, .., last] if first == last && self.refused.len() > 2 * helpers => {
                (rules::BALLOTS, format!("used ballot {first} again and again, although it was refused"))
            }
            _ if self.checker.had_majority(node) => (
                rules::MAJORITY,
                format!("did not get to a decision, although {helpers} of the other servers promised"),
            ),
            _ => (rules::PROGRESS, "did not get to a decision, although it could reach a majority".to_owned()),
        };
        Err(Abort::Broken(Violation { rule, evidence: format!("Server {node} {what}.{last_answer}") }))
    }

    fn finish_all(&mut self) -> Result<(), Abort> {
        (1..=self.lab.count).try_for_each(|node| self.step(&self.lab.finish(node)))
    }

    fn late(&mut self, node: usize, phase: Phase) -> Result<(), Abort> {
        for to in self.reachable() {
            let first = self.past.iter().find(|(seen, _)| (seen.from, seen.to, seen.broadcast.0) == (node, to, phase));
            if let Some((seen, request)) = first.cloned() {
                self.deliver(&seen, &request, false)?;
            }
        }
        Ok(())
    }

    fn restart(&mut self, node: usize) -> Result<(), Abort> {
        self.clients.remove(&node);
        self.joined.retain(|_, called| *called != node);
        self.cluster.servers.kill(node);
        // Its last calls may still be in the proxies.
        self.wait(GRACE / 5, |_| false)?;
        while let Some(at) = self.held.iter().position(|(seen, _)| seen.from == node) {
            self.settle(at, Fate::Lost)?;
        }
        self.lost.retain(|(from, ..)| *from != node);
        self.checker.restarts(node);
        self.record(node, Kind::Crash, "Crash", None);
        self.cluster.servers.start(&[node])?;
        self.record(node, Kind::Start, "Start", None);
        Ok(())
    }

    fn stop_holding(&mut self) {
        self.cluster.set_holding(false);
        let running = (1..=self.lab.count).filter(|&node| self.cluster.is_up(node)).count();
        self.checker.sees_all = running < self.lab.majority();
        self.held.drain(..).for_each(|(_, message)| self.cluster.pass(message));
    }

    fn release(&mut self) -> Result<(), Abort> {
        self.stop_holding();
        while let Some(node) = self.waiting() {
            self.expect(node, "did not answer its client", |run| !run.is_proposing(node))?;
        }
        Ok(())
    }

    /// Lets the proposers run freely to a decision. Refused clients call again, all at once: the held calls may have
    /// used up their servers' attempts.
    fn compete(&mut self) -> Result<(), Abort> {
        let clients: Vec<_> = self.clients.iter().map(|(&node, client)| (node, client.value.clone())).collect();
        for call in 0..FREE_CALLS {
            if call > 0 {
                clients.iter().try_for_each(|(node, value)| self.call_propose(*node, value.clone()))?;
            }
            self.release()?;
            self.step(&Step::Read)?;
            if self.has_decision() || clients.is_empty() || self.reachable().len() < self.lab.majority() {
                return Ok(());
            }
        }
        let evidence =
            format!("All calls passed, but each client was refused {FREE_CALLS} times, and no value was chosen.");
        Err(Abort::Broken(Violation { rule: rules::PROGRESS, evidence }))
    }

    fn learn(&mut self) -> Result<(), Abort> {
        if !self.has_decision() {
            return Ok(());
        }
        self.release()?;
        let end = self.cluster.clock + self.lab.patience;
        for node in self.reachable() {
            while let Err(found) = self.read(node)? {
                if self.cluster.clock >= end {
                    let evidence =
                        format!("A value was chosen, but {:?} later server {node} {found}.", self.lab.patience);
                    return Err(Abort::TimedOut(Violation { rule: rules::LEARNING, evidence }));
                }
                self.wait(GRACE, |_| false)?;
            }
        }
        Ok(())
    }

    /// Checks the server's agreed value. The inner error says what the server has instead.
    fn read(&mut self, node: usize) -> Result<Result<(), String>, Abort> {
        if !self.cluster.is_up(node) || self.is_proposing(node) {
            return Ok(Err("cannot be asked".to_owned()));
        }
        let found = match &self.lab.dialect.read {
            Read::Method(method) => {
                let names = self.ask(node, &method.call)?.and_then(|reply| method.granted(&reply, &Bindings::new()));
                names.and_then(|mut names| names.remove("value")).ok_or_else(|| "showed none".to_owned())
            }
            Read::File(file) => {
                let (servers, instance) = (&self.cluster.servers, self.cluster.instance);
                let name = servers.expand(node, &file.file.replace("{instance}", &instance.to_string()))?;
                let (path, mut bytes) = (servers.dir(node).join(name), Vec::new());
                // To open a pipe would block.
                if path.is_file()
                    && File::open(path).and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes)).is_ok()
                {
                    file.find(&String::from_utf8_lossy(&bytes), instance)
                        .ok_or_else(|| format!("had no line with it in {}", file.file))
                } else {
                    Err(format!("had no file {}", file.file))
                }
            }
        };
        let known = found.and_then(|value| self.recognise(&value).ok_or_else(|| format!("showed {}", show(&value))));
        Ok(known.map(|value| {
            self.record(node, Kind::Tell, "Decided", Some(&value));
            self.checker.decides(node, "showed as agreed", Some(&value));
        }))
    }

    pub(super) fn reset(&mut self) -> Result<(), Abort> {
        let Some(reset) = &self.lab.dialect.reset else { return Ok(()) };
        (1..=self.lab.count).try_for_each(|node| self.ask(node, reset).map(drop))
    }

    /// Calls a server, and delivers the calls that it makes meanwhile: a read may run a ballot.
    fn ask(&mut self, node: usize, call: &Signature) -> Result<Option<Reply>, Abort> {
        let ticket = self.cluster.call(node, call, None)?;
        let end = self.cluster.clock + self.lab.patience;
        let own =
            |run: &Self| run.held.iter().position(|(seen, _)| seen.from == node).filter(|_| run.cluster.clock < end);
        loop {
            let failure = format!("did not answer a call of {}", call.method);
            self.expect(node, &failure, |run| run.responses.contains_key(&ticket) || own(run).is_some())?;
            match own(self) {
                Some(at) => self.settle(at, Fate::Delivered)?,
                None => return Ok(self.responses.remove(&ticket).flatten().as_ref().and_then(decode)),
            }
        }
    }

    /// Ends all faults. Returns whether the servers have come to rest, so that they can play another schedule.
    pub(super) fn drain(&mut self) -> Result<bool, Stop> {
        self.stop_holding();
        (1..=self.lab.count).try_for_each(|node| self.cluster.set_down(node, false))?;
        self.wait(DRAIN, |run| run.waiting().is_none())
    }

    /// The oldest broadcast of which the grader holds a call.
    fn next(&self, node: usize) -> Option<&Broadcast> {
        self.held.iter().find(|(seen, _)| seen.from == node).map(|(seen, _)| &seen.broadcast)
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
}
