//! Tracks the last operation, which `explain` and `diagram` describe.
//!
//! The last operation is normally this shell's last command. Commands that only list state or control links do not
//! count. If the trace shows a later request from another client, that request is the last operation. If the last
//! operation left no events, the shell does not fall back to an older operation.

use std::thread;
use std::time::{Duration, Instant};

use synod::control::race;
use synod::lab::explain;
use synod::lab::explain::operation::{Subject, has_election, is_electing};
use synod::lab::trace::Trace;

use crate::cluster::failed::Failed;
use crate::repl::command::Command;
use crate::repl::command::usage::shown;
use crate::repl::lab::Lab;

/// How long to wait for an election, and how often to poll.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(100);

/// The command that began the last run.
pub(crate) struct Origin {
    name: String,
    subject: Subject,
    began: Instant,
    /// Whether the position of each node's trace was recorded when the command began.
    is_marked: bool,
    /// The command's own explanation and events, if it knows more than the nodes record.
    report: Option<(Vec<String>, Option<Trace>)>,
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
        ["members"] | ["dht", "ring" | "fingers", ..] => return None,
        ["set", "value", ..] | ["race" | "A_wins" | "B_wins" | "BB_wins" | "livelock", ..] => Subject::Paxos,
        ["crash" | "start" | "pause" | "partition" | "cut" | "elect" | "leader", _, ..] => Subject::Election,
        ["lock" | "unlock" | "mutex", ..] | ["session", "lock", ..] => Subject::Lock,
        ["get" | "read", ..] => Subject::Read,
        ["board", "eventual", "post" | "modify" | "delete", ..] => Subject::Board,
        ["register", "write" | "read" | "stale", ..] => Subject::Register,
        ["transfer", ..] => Subject::Transfer,
        ["dht" | "flood" | "index", ..] => Subject::Overlay,
        ["restart", ..] | ["accounts" | "scenario", _, ..] => Subject::Untraced,
        _ if command.begins_a_run => Subject::Write,
        _ => return None,
    })
}

impl Lab {
    /// Records a command as the last operation, if the command counts as an operation.
    pub(super) fn begin_operation(&mut self, command: &Command) {
        let Some(subject) = subject(command) else { return };
        // Recording the trace positions requires a call to every node. Skip that for a read of a remote cluster, so
        // that the read does not wait for the slowest node.
        let is_marked = subject != Subject::Read || self.cluster.is_own();
        if is_marked {
            self.begin_run();
        }
        let name = format!("'{}'", shown(&command.to_string()));
        self.trace_cache.origin = Some(Origin { name, subject, began: Instant::now(), is_marked, report: None });
    }

    /// Lets the running command explain itself, and replace the nodes' events in its diagram.
    pub(crate) fn report_operation(&mut self, explanation: Vec<String>, trace: Option<Trace>) {
        if let Some(origin) = &mut self.trace_cache.origin {
            origin.report = Some((explanation, trace));
        }
    }

    /// The last operation. Right after a fault, this first waits for the resulting election.
    pub(crate) fn last_operation(&self) -> Result<Operation, Failed> {
        let (began, cache) = (Instant::now(), &self.trace_cache);
        let origin = cache.origin.as_ref();
        loop {
            let run = self.run_trace();
            if let Some(origin) = origin.filter(|origin| !origin.is_marked) {
                return Ok(Operation { name: origin.name.clone(), trace: self.empty_trace(), explanation: None });
            }
            if let Some(trace) = self.foreign_scenario() {
                return Ok(Operation { name: name(None), explanation: explain::paragraphs(&trace), trace });
            }
            let requested = Subject::last_requested(&run);
            if let (Some(trace), None) = (&cache.race, requested) {
                return Ok(Operation {
                    name: name(origin),
                    trace: trace.clone(),
                    explanation: explain::paragraphs(trace),
                });
            }
            let own = origin
                .filter(|origin| cache.race.is_none() && requested.is_none_or(|seen| origin.subject.appears_as(seen)));
            let subject = own.map(|own| own.subject).or_else(|| origin.and(requested)).or_else(|| Subject::last(&run));
            let whole = self.fetch_all(cache.ended.clone(), Self::recent_start)?;
            let may_follow = own.is_some_and(|own| own.began.elapsed() < ELECTION_TIMEOUT) && !has_election(&run);
            // The election may also have ended between the two fetches.
            let is_open = || may_follow || is_electing(&whole) || has_election(&run) != has_election(&self.run_trace());
            if subject != Some(Subject::Election) || began.elapsed() > ELECTION_TIMEOUT || !is_open() {
                return Ok(describe(subject.unwrap_or(Subject::Untraced), own, run, &whole));
            }
            thread::sleep(POLL);
        }
    }
}

fn name(origin: Option<&Origin>) -> String {
    origin.map_or_else(|| "the last operation".to_owned(), |origin| origin.name.clone())
}

fn describe(subject: Subject, own: Option<&Origin>, run: Trace, whole: &Trace) -> Operation {
    let (explanation, trace) = own.and_then(|own| own.report.clone()).unzip();
    let trace = trace.flatten().unwrap_or_else(|| match subject {
        // A page or another shell may have played a race.
        Subject::Paxos => race::trace_in(&run).unwrap_or_else(|| subject.select(&run, whole)),
        // The trace does not show where another client's lookup began.
        Subject::Overlay if own.is_none() => Subject::Untraced.select(&run, whole),
        _ => subject.select(&run, whole),
    });
    let mut explanation = explanation.or_else(|| subject.tell(&trace, whole));
    if let Some(paragraphs) = &mut explanation
        && subject != Subject::Election
        && Subject::last(&run).is_some_and(|last| !subject.appears_as(last))
    {
        paragraphs.push("The nodes have also recorded other activity, which 'diagram all' draws.".to_owned());
    }
    Operation { name: name(own), trace, explanation }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repl::command::table::{COMMANDS, parse};

    /// The lines that are not operations. `*` stands for any arguments.
    const PASSIVE: &str = "status*, decisions*, set diagram*, explain*, diagram*, xray*, trace*, happened-before*, \
        tutorial*, explore*, museum*, scenario, heal, delay*, drop*, hold*, release, step, resume*, faults, leader, \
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
