//! Runs one step of the user's proposer: checks its rules, calls the acceptors, and counts their responses.

use serde::Serialize;
use serde_json::{Value as Json, json};
use synod::protocol::answer::Answer;
use synod::protocol::faults::NOT_A_LAB;
use synod::protocol::types::{Ballot, NodeId, Value};
use synod::rpc::client::CallError;

use super::ballots::Votes;
use crate::cluster::Member;
use crate::cluster::diagnosis::state_of;
use crate::repl::command::{Ended, Failed, Lab, Literal, Notation, Port, Status};
use crate::value::with_value;

#[derive(Debug)]
pub(super) struct Step {
    pub(super) request: Request<Literal>,
    pub(super) ballot: Ballot,
    /// The receivers; empty for all acceptors.
    pub(super) on: Vec<Port>,
    pub(super) is_forced: bool,
}

#[derive(Debug)]
pub(super) enum Request<V> {
    Prepare,
    Accept(V),
    Commit(V),
}

impl<V> Request<V> {
    pub(super) const fn value(&self) -> Option<&V> {
        match self {
            Self::Prepare => None,
            Self::Accept(value) | Self::Commit(value) => Some(value),
        }
    }
}

pub(super) fn run(lab: &mut Lab, step: &Step) -> Ended {
    let request = match &step.request {
        Request::Prepare => Request::Prepare,
        Request::Accept(value) => Request::Accept(value.encoded()?),
        Request::Commit(value) => Request::Commit(value.encoded()?),
    };
    let acceptors = lab.cluster.acceptors();
    if let Some(&port) = step.on.iter().find(|port| !acceptors.contains(port)) {
        return Err(Failed::unknown_node(port, &acceptors));
    }
    let votes = known_votes(lab, step.ballot, &acceptors)?;
    let mut phase = Phase { request, ballot: step.ballot, acceptors: acceptors.len(), votes };
    let receivers = if step.on.is_empty() { &acceptors } else { &step.on };
    let ended = phase.check(lab, step.is_forced).map(|()| phase.send(lab, receivers));
    lab.ballots.insert(step.ballot, phase.votes);
    ended
}

fn known_votes(lab: &mut Lab, ballot: Ballot, acceptors: &[Port]) -> Result<Votes, Failed> {
    let statuses = lab.statuses_of_acceptors().into_iter().filter_map(|(port, status)| Some((port, status.ok()?)));
    let statuses = Vec::from_iter(statuses);
    if statuses.iter().any(|(_, status)| status.mode != "lab") {
        let text = "only lab nodes let a client be the proposer; nothing was sent; use 'set value' in production";
        return Err(Failed { code: Some(NOT_A_LAB.code), ..Failed::refused(text) });
    }
    // During a handoff, a majority of the present acceptors does not choose a value.
    if statuses.iter().any(|(_, status)| status.handoff) {
        return Err(Failed::new(Status::Unavailable, "unavailable: the acceptors are changing; nothing was sent"));
    }
    Ok(lab.ballots.take(ballot, acceptors, &statuses))
}

struct Phase {
    request: Request<Value>,
    ballot: Ballot,
    acceptors: usize,
    votes: Votes,
}

impl Phase {
    const fn majority(&self) -> usize {
        self.acceptors / 2 + 1
    }

    /// Refuses a request that breaks a rule, unless it is forced.
    fn check(&mut self, lab: &mut Lab, is_forced: bool) -> Result<(), Failed> {
        let ballot = self.ballot;
        let broken = match &self.request {
            Request::Commit(value) => self.votes.against_commit(value, self.majority()),
            _ if ballot.node != NodeId::GUEST => {
                Some(format!("a proposer uses only its own ballots, and {ballot} belongs to node {}", ballot.node))
            }
            Request::Accept(value) => self.votes.against_accept(value, self.majority()),
            Request::Prepare => None,
        };
        lab.console.put("ballot", json!(ballot.to_string()));
        if let Some(rule) = &broken {
            lab.console.put("broken_rule", json!(rule));
            if !is_forced {
                lab.report_operation(vec![format!("The shell refused this step and sent nothing, because {rule}.")]);
                return Err(Failed::refused(format!("{rule}; nothing was sent; add --force to break the rule")));
            }
            lab.console.say_bad(format!("Forced, although {rule}."));
        }
        if let (Request::Accept(value), None) = (&self.request, &self.votes.value) {
            (self.votes.value, self.votes.was_forced) = (Some(value.clone()), broken.is_some());
        }
        Ok(())
    }

    /// Succeeds if all receivers agree, even a minority, or if some do and a majority is reached.
    fn send(&mut self, lab: &mut Lab, receivers: &[Port]) -> Status {
        let results = lab.ask_each(receivers, |member| match &self.request {
            Request::Prepare => call(member, "prepare", &(self.ballot,)),
            Request::Accept(value) => call(member, "accept", &(self.ballot, value)),
            Request::Commit(value) => call(member, "commit", &(self.ballot, value)),
        });
        let answers = || results.iter().filter_map(|(_, result)| result.as_ref().ok());
        let notation = Notation::of(answers().filter_map(|answer| answer.accepted_value.as_ref()));
        let (mut responses, mut failures) = (Vec::new(), Vec::new());
        for (port, result) in &results {
            let text = match result {
                Ok(answer) if is_granted(answer) => self.count(*port, answer, notation),
                Ok(answer) => {
                    failures.push(Status::Refused);
                    format!("Reject, has promised {}", answer.promised_ballot.unwrap_or(self.ballot))
                }
                Err(error) => {
                    let failed = Failed::of(*port, error);
                    failures.push(failed.status);
                    match failed.status {
                        Status::Unavailable => state_of(error).to_owned(),
                        Status::Unknown => "no response; the request may still take effect".to_owned(),
                        _ => failed.text.replacen(&format!("node {port}: "), "", 1),
                    }
                }
            };
            lab.console.say(format!("{port}: {text}"));
            responses.push(response_json(*port, result.as_ref().ok(), &text));
        }
        let granted = results.len() - failures.len();
        let has_majority = self.summarize(lab, granted, notation);
        let higher = answers().filter_map(|answer| answer.promised_ballot).max().filter(|it| *it > self.ballot);
        if let Some(higher) = higher.filter(|_| !has_majority) {
            let round = higher.round.saturating_add(1);
            lab.console.say(format!("A rejected proposer retries with a higher ballot: 'prepare {round}'."));
        }
        lab.console.put("responses", json!(responses));
        match granted {
            1.. if failures.is_empty() || has_majority => Status::Done,
            _ if failures.contains(&Status::Unknown) => Status::Unknown,
            0 if failures.iter().all(|status| *status == Status::Unavailable) => Status::Unavailable,
            _ => Status::Refused,
        }
    }

    /// Records a positive response, and describes it.
    fn count(&mut self, port: Port, answer: &Answer, notation: Notation) -> String {
        match &self.request {
            Request::Prepare => {
                let report = answer.accepted_ballot.zip(answer.accepted_value.clone());
                let accepted = report.as_ref().map(|(ballot, value)| format!("{} in {ballot}", notation.quoted(value)));
                self.votes.promises.entry(port).or_insert(report);
                format!("Promise, has accepted {}", accepted.as_deref().unwrap_or("nothing"))
            }
            Request::Accept(value) => {
                self.votes.acceptances.insert(port, value.clone());
                "Accepted".to_owned()
            }
            Request::Commit(_) => "Committed".to_owned(),
        }
    }

    /// Prints the count and its consequence, and returns whether it is a majority.
    fn summarize(&self, lab: &mut Lab, granted: usize, notation: Notation) -> bool {
        let Self { ballot, acceptors, votes, .. } = self;
        let (count, what, consequence) = match &self.request {
            Request::Prepare => {
                let next = match (&votes.value, votes.highest_report()) {
                    (Some(value), _) => format!(" This ballot already has the value {}.", notation.quoted(value)),
                    (_, Some((from, value))) => {
                        format!(" You must adopt {} from {from} in 'accept'.", notation.quoted(value))
                    }
                    _ => " None reported a value, so 'accept' may send any.".to_owned(),
                };
                (votes.promises.len(), format!("promised {ballot}"), next)
            }
            Request::Accept(value) => {
                let quoted = notation.quoted(value);
                let next = format!(" {quoted} is chosen; 'commit' announces it.");
                (votes.count_for(value), format!("accepted {quoted} in {ballot}"), next)
            }
            Request::Commit(value) => (granted, format!("committed {}", notation.quoted(value)), String::new()),
        };
        let has_majority = count >= self.majority();
        let members = json!({ "count": count, "acceptors": acceptors, "majority": has_majority });
        lab.console.put_all(with_value(members, self.request.value()));
        let tally = format!("{count} of {acceptors} {what}");
        match self.request {
            _ if has_majority => lab.console.say_good(format!("{tally}: a majority.{consequence}")),
            Request::Commit(_) if count == 0 => lab.console.say_bad(format!("{tally}.")),
            Request::Commit(_) => {
                lab.console
                    .say(format!("{tally}. A Commit only announces a value, so any number of nodes may receive it."));
            }
            _ => lab.console.say_bad(format!("{tally}: no majority, which takes {}.", self.majority())),
        }
        has_majority
    }
}

/// Waits for a slow disk, but only briefly for a paused node.
fn call(member: &Member, method: &str, params: &impl Serialize) -> Result<Answer, CallError> {
    if member.is_paused() { member.quick.call(method, params) } else { member.service.call(method, params) }
}

fn is_granted(answer: &Answer) -> bool {
    [answer.promised, answer.accepted, answer.committed].contains(&Some(true))
}

fn response_json(port: Port, answer: Option<&Answer>, text: &str) -> Json {
    let mut response = json!({ "node": port.number(), "granted": answer.is_some_and(is_granted), "message": text });
    let Some(answer) = answer else { return response };
    if let Some(promised) = answer.promised_ballot {
        response["promised"] = json!(promised.to_string());
    }
    if let Some(ballot) = answer.accepted_ballot {
        response["accepted"] = with_value(json!({ "ballot": ballot.to_string() }), &answer.accepted_value);
    }
    response
}
