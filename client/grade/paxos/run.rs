//! One run of a schedule: the calls that are held, the clients that wait, and the evidence so far. This file observes and
//! delivers single calls; `steps` plays the steps with them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use synod::lab::trace::{Facts, Kind};
use synod::xmlrpc::Value;

use super::cases::Demand;
use super::checker::{Checker, Proposal, Violation};
use super::cluster::{Cluster, Event, Message, Ticket};
use super::schedule::{Fate, Phase};
use super::{Lab, rules};
use crate::grade::dialect::ballot::Ballot;
use crate::grade::dialect::pattern::{Bindings, Reply};
use crate::grade::dialect::{WORDS, decode, instance_names, show, show_reply};
use crate::grade::http::{Request, Response};
use crate::grade::recorder::{Recorder, Sent};
use crate::grade::results::Rule;
use crate::grade::servers::Stop;

/// A proposing server that leaves a call unanswered for so long is taken for single-threaded.
const BLOCKED: Duration = Duration::from_millis(500);
/// A proposer that is pre-empted twice needs three ballots.
const FEWEST_ATTEMPTS: usize = 3;

/// Why a run ends before its last step.
pub(super) enum Abort {
    Broken(Violation),
    /// A server has not done in time what it must.
    TimedOut(Violation),
    /// The servers have turned out to be single-threaded, so the schedule must be played again.
    SingleThreaded,
    Stopped(Stop),
}

impl From<Stop> for Abort {
    fn from(stop: Stop) -> Self {
        Self::Stopped(stop)
    }
}

pub(super) struct Run<'a, 'c> {
    pub(super) lab: &'a Lab,
    pub(super) cluster: &'c mut Cluster<'a>,
    pub(super) checker: Checker,
    pub(super) recorder: Recorder,
    /// The calls that wait for a step, the oldest first.
    pub(super) held: Vec<(Seen, Message)>,
    /// The calls that have met their fate.
    pub(super) past: Vec<(Seen, Request)>,
    /// The latest client of each server.
    pub(super) clients: BTreeMap<usize, Client>,
    /// The further clients that wait, and their servers.
    pub(super) joined: BTreeMap<Ticket, usize>,
    /// Lost calls, by sender and receiver. HTTP libraries repeat a call once when its connection closes; that
    /// repetition is lost, too.
    pub(super) lost: BTreeSet<(usize, usize, Broadcast)>,
    pub(super) responses: BTreeMap<Ticket, Option<Response>>,
    /// The ballots of the refusals that have reached a proposer, in order.
    pub(super) refused: Vec<Ballot>,
    /// The real time that the delivered calls have taken.
    pub(super) latency: Duration,
    demand: Option<Demand>,
    /// Counts the instances and resets of this run, for the diagram.
    decree: usize,
}

/// What the calls of one broadcast have in common. A Commit may have no ballot.
pub(super) type Broadcast = (Phase, Option<Ballot>);

/// A call, as the dialect reads it.
#[derive(Clone)]
pub(super) struct Seen {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) broadcast: Broadcast,
    names: Bindings,
    sent: Sent,
}

pub(super) struct Client {
    pub(super) value: Value,
    /// `None` while the client waits; then its answer, for people.
    pub(super) answer: Option<String>,
    pub(super) has_succeeded: bool,
    ticket: Ticket,
    /// The number of Prepares to each other server during the call.
    prepares: BTreeMap<usize, usize>,
    was_refused: bool,
}

impl<'a, 'c> Run<'a, 'c> {
    pub(super) fn new(cluster: &'c mut Cluster<'a>, demand: Option<Demand>) -> Self {
        let lab = cluster.lab;
        let (checker, recorder) = (Checker::new(lab.majority()), Recorder::new(lab.count));
        let (held, past, clients, joined, lost, responses, refused, latency) = Default::default();
        let mut run = Self {
            lab,
            cluster,
            checker,
            recorder,
            held,
            past,
            clients,
            joined,
            lost,
            responses,
            refused,
            latency,
            demand,
            decree: 0,
        };
        run.begin(rules::VALIDITY);
        run
    }

    /// Begins to observe a decision from its start. A value that is left from an earlier one breaks `validity`.
    pub(super) fn begin(&mut self, validity: &'static Rule) {
        self.cluster.set_holding(true);
        self.checker = Checker::new(self.lab.majority());
        self.checker.validity = validity;
        self.checker.demands_unique_ballots = self.demand == Some(Demand::UniqueBallots);
        self.checker.has_refusals = self.lab.dialect.prepare.no.is_some();
        self.checker.sees_all = self.cluster.has_links();
        (self.past, self.clients, self.joined, self.lost) = Default::default();
        self.decree += 1;
    }

    /// Observes the servers until `is_done`. Returns `false` if `limit` has passed first, by the cluster's clock.
    pub(super) fn wait(&mut self, limit: Duration, is_done: impl Fn(&Self) -> bool) -> Result<bool, Stop> {
        let end = self.cluster.clock + limit;
        while !is_done(self) {
            if self.cluster.clock >= end {
                return Ok(false);
            }
            match self.cluster.poll()? {
                Some(Event::Message(message)) => self.on_message(message),
                Some(Event::Malformed(node, phase, why)) => {
                    let evidence = format!("Server {node} sent {phase:?} in a form that is not XML-RPC: {why}.");
                    self.checker.report(rules::DIALECT, evidence);
                }
                Some(Event::Response(ticket, response)) => self.on_response(ticket, response),
                None => {}
            }
        }
        Ok(true)
    }

    /// Like [`Run::wait`], for what a server must do. `failure` says what it has not done.
    pub(super) fn expect(&mut self, node: usize, failure: &str, is_done: impl Fn(&Self) -> bool) -> Result<(), Abort> {
        if self.wait(self.lab.patience, is_done)? {
            return Ok(());
        }
        self.verdict()?;
        let evidence = format!("Server {node} {failure} within {:?}.", self.lab.patience);
        Err(Abort::TimedOut(Violation { rule: rules::PROGRESS, evidence }))
    }

    /// Fails with the first rule that was broken. Of its violations it takes the same one in whatever order parallel
    /// calls have arrived.
    pub(super) fn verdict(&self) -> Result<(), Abort> {
        let all = &self.checker.violations;
        let first = all.iter().filter(|one| one.rule.name == all[0].rule.name).min_by_key(|one| &one.evidence);
        first.map_or(Ok(()), |violation| Err(Abort::Broken(violation.clone())))
    }

    // Clients.

    pub(super) fn send_propose(&mut self, node: usize, value: Value) -> Result<Ticket, Stop> {
        let shown = show(&value);
        self.record(node, Kind::Call, "propose", Some(&shown));
        self.checker.proposed.insert(shown);
        self.cluster.call(node, &self.lab.dialect.propose.call, Some(value))
    }

    pub(super) fn call_propose(&mut self, node: usize, value: Value) -> Result<(), Stop> {
        let ticket = self.send_propose(node, value.clone())?;
        let prepares = BTreeMap::new();
        self.clients
            .insert(node, Client { value, answer: None, has_succeeded: false, ticket, prepares, was_refused: false });
        Ok(())
    }

    pub(super) fn is_proposing(&self, node: usize) -> bool {
        self.clients.get(&node).is_some_and(|client| client.answer.is_none())
            || self.joined.values().any(|called| *called == node)
    }

    fn on_response(&mut self, ticket: Ticket, response: Option<Response>) {
        let latest = self.clients.iter().find(|(_, client)| client.ticket == ticket).map(|(&node, _)| node);
        let Some(node) = latest.or_else(|| self.joined.remove(&ticket)) else {
            self.responses.insert(ticket, response);
            return;
        };
        let reply = response.as_ref().and_then(decode);
        let granted = reply.as_ref().and_then(|reply| self.lab.dialect.propose.granted(reply, &Bindings::new()));
        let value = granted.as_ref().and_then(|names| self.recognise(names.get("value")?));
        let outcome = if granted.is_some() { "success" } else { "no success" };
        self.record(node, Kind::Tell, "Answered", Some(value.as_deref().unwrap_or(outcome)));
        if let Some(response) = response.filter(|_| reply.is_none() && self.is_unprepared()) {
            let (path, status) = (&self.lab.dialect.path, response.status);
            let evidence = format!(
                "Server {node} answered its client with HTTP status {status} and no XML-RPC. The client called the \
                 path {path}; `path` in the lab file sets it."
            );
            self.checker.report(rules::DIALECT, evidence);
        }
        if latest.is_some() {
            self.on_answer(node, &show_reply(reply.as_ref()), granted.is_some());
        }
        if granted.is_some() {
            self.checker.decides(node, "answered its client with", value.as_deref());
        }
    }

    /// Checks that a server has done its work before it answered its latest client.
    fn on_answer(&mut self, node: usize, answer: &str, has_succeeded: bool) {
        let Some(client) = self.clients.get_mut(&node) else { return };
        (client.answer, client.has_succeeded) = (Some(answer.to_owned()), has_succeeded);
        let attempts = client.prepares.values().copied().max().unwrap_or(0);
        let gave_up_early = client.was_refused && attempts < FEWEST_ATTEMPTS && self.checker.sees_all;
        let are_all_up = (1..=self.lab.count).all(|node| self.cluster.is_up(node));
        let must_prepare = if has_succeeded { self.demand == Some(Demand::Success) } else { are_all_up };
        if must_prepare && self.is_unprepared() {
            let method = &self.lab.dialect.prepare.call.method;
            let evidence =
                format!("Server {node} answered its client {answer} without calling {method} on another server.");
            return self.checker.report(rules::PREPARE, evidence);
        }
        match self.demand.filter(|_| !has_succeeded) {
            Some(Demand::Success) => {
                let evidence = format!("Server {node} was the only proposer, but answered its client {answer}.");
                self.checker.report(rules::PROGRESS, evidence);
            }
            Some(Demand::Retries) if gave_up_early && !self.checker.may_be_chosen(None) => {
                let evidence = format!(
                    "Server {node} gave up after attempt {attempts}, before any value was chosen: it answered {answer}."
                );
                self.checker.report(rules::RETRY, evidence);
            }
            _ => {}
        }
    }

    /// Whether it is certain that no server has sent a Prepare.
    fn is_unprepared(&self) -> bool {
        self.checker.sees_all && self.checker.ballots() == 0
    }

    /// The grader's value that this is, also if it was cut out of a text. Anything else stands for "no value": groups
    /// write that as nil, -1, "" or "None".
    pub(super) fn recognise(&self, value: &Value) -> Option<String> {
        let shown = show(value);
        let usual = (0..WORDS.len()).map(|client| show(&self.lab.dialect.value(client)));
        let mut known = self.checker.proposed.iter().cloned().chain(usual);
        known.find(|known| *known == shown || matches!(value, Value::String(text) if text == known))
    }

    // Calls between servers.

    fn on_message(&mut self, message: Message) {
        let (dialect, Message { from, to, phase, .. }) = (&self.lab.dialect, &message);
        let (from, to, phase) = (*from, *to, *phase);
        let names = phase.call(dialect).and_then(|call| call.params.bind(&message.params, Bindings::new()));
        let ballot = names.as_ref().and_then(|names| dialect.ballots.find(names, ""));
        let Some(names) = names.filter(|_| ballot.is_some() || phase == Phase::Commit) else {
            let params = show(&message.params);
            let evidence =
                format!("Server {from} sent {phase:?} with the arguments {params}, which do not fit the lab file.");
            self.checker.report(rules::DIALECT, evidence);
            return self.cluster.pass(message);
        };
        let differs = |(name, own): (&str, Value)| names.get(name).is_some_and(|named| *named != own);
        let is_elsewhere = dialect.has_instances() && instance_names(self.cluster.instance).into_iter().any(differs);
        if is_elsewhere || !self.cluster.is_holding() {
            return self.cluster.pass(message);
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
            (Phase::Accept, Some(ballot), Some(value)) => self.checker.sends_accept(from, &(ballot.clone(), value)),
            (_, _, value) => self.checker.decides(from, "committed", value.as_deref()),
        }
        self.held.push((Seen { from, to, broadcast: (phase, ballot), names, sent }, message));
    }

    /// Whether a call to this server can be answered now.
    pub(super) fn is_reachable(&self, node: usize) -> bool {
        self.cluster.is_up(node) && !(self.cluster.is_single_threaded && self.is_proposing(node))
    }

    /// Lets the held call at this index meet its fate.
    pub(super) fn settle(&mut self, at: usize, fate: Fate) -> Result<(), Abort> {
        let (seen, Message { request, answer, .. }) = self.held.remove(at);
        let mut response = None;
        if fate == Fate::Lost || !self.is_reachable(seen.to) {
            self.recorder.lose(seen.sent);
        } else {
            response = self.deliver(&seen, &request, fate != Fate::AnswerLost)?;
            if fate == Fate::Doubled {
                self.deliver(&seen, &request, false)?;
            }
        }
        match response {
            Some(response) => _ = answer.send(response),
            None => _ = self.lost.insert((seen.from, seen.to, seen.broadcast.clone())),
        }
        self.past.push((seen, request));
        Ok(())
    }

    /// Has the receiver execute a call. Returns the response if the sender is to hear it.
    pub(super) fn deliver(
        &mut self,
        seen: &Seen,
        request: &Request,
        is_heard: bool,
    ) -> Result<Option<Response>, Abort> {
        self.recorder.receive(seen.sent);
        let (began, ticket) = (Instant::now(), self.cluster.send(seen.to, request.clone())?);
        let is_answered = |run: &Self| run.responses.contains_key(&ticket);
        if self.is_proposing(seen.to) && !self.wait(BLOCKED, is_answered)? {
            return Err(Abort::SingleThreaded);
        }
        self.expect(
            seen.to,
            &format!("did not answer the {:?} of server {}", seen.broadcast.0, seen.from),
            is_answered,
        )?;
        self.latency += began.elapsed();
        let response = self.responses.remove(&ticket).flatten();
        if let (Some(response), (phase @ (Phase::Prepare | Phase::Accept), Some(ballot))) = (&response, &seen.broadcast)
        {
            if let Some(reply) = decode(response) {
                let (name, facts) = self.on_vote(seen, ballot, &reply, is_heard);
                let sent = self.recorder.send(seen.to, seen.from, name, facts);
                if is_heard { self.recorder.receive(sent) } else { self.recorder.lose(sent) }
            } else if response.status == 200 {
                // Any other status is a failed call, which Paxos tolerates.
                let evidence = format!("Server {} answered {phase:?} in a form that is not XML-RPC.", seen.to);
                self.checker.report(rules::DIALECT, evidence);
            }
        }
        Ok(response.filter(|_| is_heard))
    }

    /// Checks the answer to a Prepare or an Accept, and describes it for the trace.
    fn on_vote(&mut self, seen: &Seen, ballot: &Ballot, reply: &Reply, is_heard: bool) -> (&'static str, Facts) {
        let (dialect, phase) = (&self.lab.dialect, seen.broadcast.0);
        let method = if phase == Phase::Prepare { &dialect.prepare } else { &dialect.accept };
        let facts = self.facts(Some(ballot), None);
        if !method.describes(reply, &seen.names) {
            let (node, reply) = (seen.to, show_reply(Some(reply)));
            let evidence =
                format!("Server {node} answered {phase:?} with {reply}, which is neither yes nor no by the lab file.");
            self.checker.report(rules::DIALECT, evidence);
            return ("Answer", facts);
        }
        let Some(names) = method.granted(reply, &seen.names) else {
            if is_heard {
                self.refused.push(ballot.clone());
                self.clients.entry(seen.from).and_modify(|client| client.was_refused = true);
            }
            return (if reply.is_ok() { "Reject" } else { "Fault" }, facts);
        };
        if phase == Phase::Accept {
            self.checker.accepts(
                seen.to,
                seen.from,
                &(ballot.clone(), names.get("value").map(show).unwrap_or_default()),
            );
            return ("Accepted", facts);
        }
        let value = names.get("accepted_value").and_then(|value| self.recognise(value));
        let reported: Option<Proposal> = dialect.ballots.find(&names, "accepted_").zip(value);
        self.checker.promises(seen.to, ballot, reported.as_ref());
        if is_heard {
            self.checker.hears_promise(seen.from, ballot, seen.to, reported.clone());
        }
        let (accepted, value) = reported.map(|(ballot, value)| (ballot.to_string(), value)).unzip();
        ("Promise", Facts { accepted, value, ..facts })
    }

    // The trace.

    pub(super) fn record(&mut self, node: usize, kind: Kind, name: &str, value: Option<&str>) {
        self.recorder.event(node, kind, name, self.facts(None, value));
    }

    fn facts(&self, ballot: Option<&Ballot>, value: Option<&str>) -> Facts {
        let (ballot, value) = (ballot.map(Ballot::to_string), value.map(str::to_owned));
        Facts { instance: Some(self.decree.to_string()), ballot, value, ..Facts::default() }
    }
}
