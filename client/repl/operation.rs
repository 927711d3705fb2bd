//! Tracks the last operation, which `explain` and `diagram` describe.
//!
//! The last operation is normally this shell's last command. Commands that only list state or delay messages do not
//! count. If the trace shows a later request from another client, that request is the last operation. If the last
//! operation left no events, the shell does not fall back to an older operation.

use std::thread;
use std::time::{Duration, Instant};

use synod::control::race;
use synod::lab::explain::call::Response;
use synod::lab::explain::operation::{self, Subject};
use synod::lab::explain::{self, leader};
use synod::lab::trace::Trace;

use crate::cluster::failed::{Ended, Failed};
use crate::repl::command::Command;
use crate::repl::command::lab::status::progress;
use crate::repl::command::usage::shown;
use crate::repl::lab::Lab;
use crate::repl::trace_cache::{Span, non_empty};
use crate::status::Status;

/// How long to wait for an election, and how often to poll.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(100);
/// How long after a proposal to wait for its messages to the acceptors that it did not need.
const DELIVERY_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to wait for an election that is running, and that a majority can complete.
const SLOW_ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

const UNCONFIRMED: &str = "A node that does not respond may only be slow, and can still act on the request later.";

/// The command that began the last run.
pub(crate) struct Origin {
    name: String,
    subject: Subject,
    /// When the command began, and then when it ended. A fault is certain to be in effect only from then on.
    since: Instant,
    /// Whether the shell read each node's clock when the command began, to find the command's events in the record.
    is_marked: bool,
    /// The command's own explanation, if it knows more than the nodes record.
    report: Option<Vec<String>>,
    /// The command's status, and its error message if it has one; `None` while it runs.
    outcome: Option<(Status, Option<String>)>,
}

impl Origin {
    pub(super) const fn is_running(&self) -> bool {
        self.outcome.is_none()
    }

    fn is_in_doubt(&self) -> bool {
        matches!(self.outcome, Some((Status::Unknown, _)))
    }

    /// The command's failure, as the shell saw it.
    fn failure(&self) -> Option<String> {
        let (_, message) = self.outcome.as_ref().filter(|(status, _)| *status != Status::Done)?;
        let cause = message.as_ref().and_then(|message| message.split("; ").next());
        let cause = cause.map(|cause| format!(" ({cause})")).unwrap_or_default();
        let verdict = if self.is_in_doubt() { "may or may not take effect" } else { "did not succeed" };
        Some(format!("{} {verdict}{cause}.", self.name))
    }
}

/// An operation, ready to be shown.
pub(crate) struct Operation {
    /// Its name in messages.
    pub(crate) name: String,
    pub(crate) trace: Trace,
    pub(crate) explanation: Option<Vec<String>>,
}

/// Classifies a command as an operation. Returns `None` if the command does not count as an operation.
fn subject(command: &Command) -> Option<Subject> {
    let spelling = command.to_string();
    Some(match Vec::from_iter(spelling.splitn(4, ' '))[..] {
        ["members" | "leader" | "accounts", "on", ..] | ["members"] | ["dht", "ring" | "fingers", ..] => return None,
        ["set", "value", ..] | ["race" | "A_wins" | "B_wins" | "BB_wins" | "livelock", ..] => Subject::Paxos,
        ["crash" | "pause" | "partition" | "cut" | "elect" | "leader", _, ..] | ["drop", "100%", ..] => {
            Subject::Election
        }
        ["start", _, ..] | ["heal" | "resume", ..] => Subject::Repair,
        ["prepare" | "accept" | "commit", ..] => Subject::Manual,
        ["lock" | "unlock", ..] | ["session", "lock", ..] => Subject::Lock,
        ["get" | "read", ..] => Subject::Read,
        ["board", "eventual", "post" | "modify" | "delete", ..] => Subject::Board,
        ["register", "write" | "read", ..] => Subject::Register,
        ["transfer", ..] => Subject::Transfer,
        ["dht" | "flood" | "index", ..] => Subject::Overlay,
        ["restart", ..] => Subject::Restart,
        ["accounts", _, ..] => Subject::Account,
        // A scenario brings its own trace.
        ["scenario" | "mutex", _, ..] | ["register", "stale", ..] => Subject::Untraced,
        _ if command.begins_a_run => Subject::Write,
        _ => return None,
    })
}

impl Lab {
    /// Records a command as the last operation, if the command counts as an operation.
    pub(super) fn begin_operation(&mut self, command: &Command) {
        let Some(subject) = subject(command) else { return };
        // An update of the eventual board is complete only when the healed links have delivered it.
        let last = self.trace_cache.origin.as_ref().map(|origin| origin.subject);
        if last == Some(Subject::Board) && command.to_string() == "heal" {
            return;
        }
        // Recording the nodes' times requires a call to every node. Skip that for a read of a remote cluster, so
        // that the read does not wait for the slowest node.
        let is_marked = subject != Subject::Read || self.cluster.is_own();
        if is_marked {
            self.begin_run();
        }
        let name = format!("'{}'", shown(&command.to_string()));
        self.trace_cache.origin =
            Some(Origin { name, subject, since: Instant::now(), is_marked, report: None, outcome: None });
    }

    /// Records the outcome of a command, if it began an operation.
    pub(super) fn end_operation(&mut self, ended: &Ended) {
        let Some(origin) = self.trace_cache.origin.as_mut().filter(|origin| origin.is_running()) else { return };
        origin.outcome = Some(match ended {
            Ok(status) => (*status, None),
            Err(failed) => (failed.status, Some(failed.text.clone())),
        });
        origin.since = Instant::now();
        if origin.is_marked {
            self.end_run();
        }
    }

    /// Lets the running command explain itself.
    pub(crate) fn report_operation(&mut self, explanation: Vec<String>) {
        if let Some(origin) = &mut self.trace_cache.origin {
            origin.report = Some(explanation);
        }
    }

    /// The last operation. Right after a fault, this first waits for the resulting election.
    pub(crate) fn last_operation(&self) -> Result<Operation, Failed> {
        let began = Instant::now();
        loop {
            // Reading takes time, so the last read must begin after the timeout.
            let waited = began.elapsed();
            let (mut operation, is_open) = self.read_operation(waited)?;
            if !is_open || waited > ELECTION_TIMEOUT && progress(self, &self.statuses()).able.is_empty() {
                return Ok(operation);
            }
            if waited > SLOW_ELECTION_TIMEOUT || self.is_interrupted() {
                let caveat = "An election may still be running; repeat 'explain'.";
                operation.explanation.iter_mut().for_each(|paragraphs| paragraphs.push(caveat.to_owned()));
                return Ok(operation);
            }
            thread::sleep(POLL);
        }
    }

    /// The last operation so far, and whether more of it is expected, such as an election.
    /// `waited` is the time since the first attempt to read it.
    fn read_operation(&self, waited: Duration) -> Result<(Operation, bool), Failed> {
        let now = Instant::now();
        self.read_record();
        let own = self.trace_cache.origin.as_ref().filter(|_| self.foreign_subject().is_none());
        let name = own.map_or_else(|| "the last operation".to_owned(), |own| own.name.clone());
        let shown = |explanation, mut trace| {
            race::arrange_in(&mut trace);
            Operation { name, trace, explanation }
        };
        if let Some(own) = own.filter(|own| !own.is_marked) {
            return Ok((shown(own.failure().map(|failure| vec![failure]), self.empty_trace()), false));
        }
        if let Some(trace) = self.replay() {
            return Ok((shown(explain::paragraphs(&trace), trace), false));
        }
        let Some(own) = own else {
            let whole = non_empty(self.merged(Span::Whole))?;
            // Before any operation, the nodes have elected their first leader.
            let first = || operation::Operation::of_command(&whole, 0, Subject::Election);
            let last = operation::Operation::last(&whole).unwrap_or_else(first);
            let explanation = last.explain(&whole).map(|own| [own, last.explain_later_election(&whole)].concat());
            let is_open = is_settling(&last, &whole, waited)
                .unwrap_or_else(|| last.subject.is_fault() && leader::is_open(&whole));
            return Ok((shown(explanation, last.select(&whole)), is_open));
        };
        let mut whole = self.merged(Span::Before);
        let start = whole.events.len();
        whole.events.extend(self.merged(Span::Run).events);
        let whole = non_empty(whole)?;
        let operation = operation::Operation::of_command(&whole, start, own.subject);
        let selected = operation.select(&whole);
        // The attempt that is in doubt may be at a node that cannot return its trace.
        let is_partial =
            own.is_in_doubt() && selected.events.iter().filter_map(Response::of).any(|it| !it.is_indefinite());
        if let Some(failure) =
            own.failure().filter(|_| own.report.is_none() && (is_partial || !operation.is_recorded(&whole)))
        {
            let why = if own.is_in_doubt() { UNCONFIRMED } else { "The trace shows no call for it." };
            return Ok((shown(Some(vec![format!("{failure} {why}")]), self.empty_trace()), false));
        }
        let mut explanation = own.report.clone().or_else(|| operation.explain(&whole));
        let (has_election, history) = (leader::has_election(&operation.run(&whole)), operation.history(&whole));
        if own.subject.concerns_leader() {
            explanation = explanation.map(|paragraphs| own.failure().into_iter().chain(paragraphs).collect());
        } else if let Some(paragraphs) = explanation.as_mut().filter(|_| has_election && history.is_none()) {
            paragraphs.push("There has also been an election, which 'diagram all' draws.".to_owned());
        }
        let age = now.duration_since(own.since);
        let may_elect = !has_election && age < ELECTION_TIMEOUT || leader::is_open(&whole);
        let is_open = is_settling(&operation, &whole, age).filter(|_| own.subject != Subject::Election);
        let is_open = is_open.unwrap_or_else(|| own.subject.is_fault() && may_elect);
        Ok((shown(explanation, selected), is_open))
    }
}

/// Whether to wait for more messages of an operation of this age; `None` unless it belongs to a Paxos instance.
fn is_settling(operation: &operation::Operation, whole: &Trace, age: Duration) -> Option<bool> {
    let timeout = if operation.subject == Subject::Repair { ELECTION_TIMEOUT } else { DELIVERY_TIMEOUT };
    operation.history(whole).map(|history| age < timeout && operation.is_settling(&history))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repl::command::table::{COMMANDS, parse};

    /// The lines that are not operations. `*` stands for any arguments.
    const PASSIVE: &str = "status*, decisions*, set diagram*, explain*, diagram*, xray*, trace*, happened-before*, \
        tutorial*, explore*, museum*, scenario, delay*, drop*, hold*, release, step, faults, leader, \
        members, ls*, files*, board show*, board diff, board eventual show*, board eventual status, list*, limits, \
        watch*, unwatch*, locks, queue list*, election leader*, election observe*, service list*, session show, \
        outcome*, register quorum*, clock, accounts, dht ring*, dht fingers*, sleep*, help*, history*, exit";

    #[test]
    fn every_command_is_an_operation_unless_it_is_listed_as_passive() {
        for definition in COMMANDS {
            for example in definition.help.split_once("Example").unwrap().1.lines().skip(1) {
                let command = parse(example).unwrap().unwrap();
                let line = command.to_string();
                let matches = |form: &str| form.strip_suffix('*').map_or(line == form, |start| line.starts_with(start));
                assert_eq!(subject(&command).is_none(), PASSIVE.split(", ").any(matches), "{line}");
            }
        }
    }
}
