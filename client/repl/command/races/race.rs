//! `race`: two proposers in parallel threads, with nothing to order their messages.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Barrier;

use serde_json::json;
use synod::api::Proposed;
use synod::control::race::{Case, Race};
use synod::lab::explain::outcome::Outcome;
use synod::lab::trace::{Kind, Trace};
use synod::protocol::types::Value;

use super::{Narrator, complete, proposals};
use crate::console::Console;
use crate::repl::command::{
    Arguments, Command, Definition, Ended, Failed, Lab, Literal, Notation, Port, Status, UsageError,
};
use crate::value::with_value;

const MAX_TIMES: u64 = 1000;
/// The length of a histogram's bar for all runs.
const BAR: usize = 30;

pub(crate) const COMMAND: Definition = Definition {
    usage: "race <p1> <p2> <v1> <v2>",
    summary: "race: both at once, and timing decides",
    help: "\
Resets the instance 'default'. Then p1 proposes v1 and p2 proposes v2 at the
same moment, from two threads. Unlike in the textbook races, no message is held
back, so the result varies. Every run is checked for agreement.

--times N repeats it up to 1000 times, and counts the winning values, the
winning ballots and the textbook cases. In those, A has the lower ballot.
'diagram' and 'explain' show the last run.

Watch for: if both start in round 1, the higher node usually wins, because it
breaks the tie. Slow its links with 'delay' to change the odds.

Examples:
  race 8000 8001 red blue
  race 8000 8001 red blue --times 20",
    parse,
    complete: |typed| match typed.words.len() {
        ..5 => complete(typed),
        5 => vec!["--times ".to_owned()],
        _ => Vec::new(),
    },
    ..Definition::COMMON
};

#[derive(Debug)]
struct Request {
    ports: [Port; 2],
    values: [Literal; 2],
    times: u64,
}

/// A run in which the nodes agreed.
struct Run {
    value: Value,
    ballot: (u64, u32),
    /// `None` if the nodes record no trace.
    outcome: Option<Outcome>,
}

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let (ports @ [p1, p2], values) = proposals(words)?;
    let times = if words.option("--times") { words.number("number of runs")? } else { 1 };
    if !(1..=MAX_TIMES).contains(&times) {
        return Err(words.error(&format!("the number of runs must be from 1 to {MAX_TIMES}")));
    }
    let repeated = if times > 1 { format!(" --times {times}") } else { String::new() };
    let spelling = format!("race {p1} {p2} {} {}{repeated}", values[0], values[1]);
    Ok(Command::new(spelling, Request { ports, values, times }, run))
}

fn run(lab: &mut Lab, Request { ports, values: [v1, v2], times }: &Request) -> Ended {
    // Every case with two proposers needs the same preparation.
    let race = Race { case: Case::BBWins, proposers: ports.map(Port::node), values: [v1.encoded()?, v2.encoded()?] };
    let mut narrator =
        Narrator { console: &mut lab.console, interrupted: &lab.interrupted, is_live: true, endless: None };
    race.prepare(&lab.cluster, &mut narrator)?;
    let mut runs = vec![run_once(lab, *ports, &race.values)?];
    let ended = (1..*times).try_for_each(|_| {
        if lab.is_interrupted() {
            return Err(Failed::refused("interrupted"));
        }
        race.prepare(&lab.cluster, &mut ())?;
        run_once(lab, *ports, &race.values).map(|run| runs.push(run))
    });
    report(&mut lab.console, &runs, Notation::of(&race.values));
    ended?;
    lab.draw_race(false);
    Ok(Status::Done)
}

fn run_once(lab: &mut Lab, ports: [Port; 2], values: &[Value; 2]) -> Result<Run, Failed> {
    lab.begin_run();
    let start = Barrier::new(2);
    let proposer = |at: usize| -> Result<_, Failed> {
        let (port, client, mut wait, start) = (ports[at], &lab.member(ports[at])?.client, lab.wait(), &start);
        Ok(move || -> Result<Proposed, Failed> {
            start.wait();
            wait.call((port, client), "propose", &(&values[at],)).map_err(|error| Failed::of(port, &error))
        })
    };
    // The barrier cannot deadlock: the pool is idle and has more than two threads, so both proposers run at once.
    let (first, second) = lab.pool.join(proposer(0)?, proposer(1)?);
    let (first, second) = (first?, second?);
    let statuses = lab.statuses_of_acceptors().into_iter().filter_map(|(_, status)| status.ok());
    let learned = statuses.flat_map(|status| status.instances).filter_map(|row| row.value);
    lab.trace_cache.race = lab.last_trace().ok().map(without_earlier_messages);
    let outcome = lab.trace_cache.race.as_ref().and_then(Outcome::of);
    if learned.chain([second.value]).any(|value| value != first.value)
        || outcome.as_ref().is_some_and(|outcome| outcome.has_conflict)
    {
        return Err(Failed::refused("agreement is violated: two values were chosen; 'explain' shows this run"));
    }
    let earliest = first.ballot.min(second.ballot);
    let ballot = outcome.as_ref().map_or_else(|| (earliest.round, earliest.node.number()), |outcome| outcome.ballot);
    Ok(Run { value: first.value, ballot, outcome })
}

/// Removes the receive events of late messages from the previous race. Those messages have the same ballots as this
/// race. Nodes ignore them, but still record them in the trace.
fn without_earlier_messages(mut trace: Trace) -> Trace {
    let sends = trace.events.iter().filter(|event| event.kind == Kind::Send);
    let sent: BTreeSet<String> = sends.filter_map(|event| event.message.clone()).collect();
    trace.events.retain(|event| event.message.as_ref().is_none_or(|id| sent.contains(id)));
    trace
}

fn report(console: &mut Console, runs: &[Run], notation: Notation) {
    let value = |run: &Run| {
        let origin = run.outcome.as_ref().map(|outcome| format!(" from {}", outcome.origin));
        format!("{}{}", notation.quoted(&run.value), origin.unwrap_or_default())
    };
    let ballot = |run: &Run| format!("round {} of node {}", run.ballot.0, run.ballot.1);
    let case = |run: &Run| run.outcome.as_ref().map(|outcome| outcome.case.name());
    let case_text = |run: &Run| case(run).unwrap_or("unknown without 'trace on'").to_owned();
    if let [run] = runs {
        console.say_good(format!("{} won, in {}. Textbook case: {}.", value(run), ballot(run), case_text(run)));
    } else {
        histogram(console, "winning value", runs.iter().map(value).collect());
        histogram(console, "winning ballot", runs.iter().map(ballot).collect());
        histogram(console, "textbook case", runs.iter().map(case_text).collect());
    }
    console.tell("In the name of a case, A is the proposer with the lower ballot.");
    let which = if runs.len() > 1 { format!(" in each of {} runs", runs.len()) } else { String::new() };
    console.tell(format!("Checked{which}: both proposers returned one value, and no node learned another."));
    let as_json = |run: &Run| {
        with_value(json!({ "ballot": format!("{}.{}", run.ballot.0, run.ballot.1), "case": case(run) }), &run.value)
    };
    console.put("runs", runs.iter().map(as_json).collect());
}

fn histogram(console: &mut Console, title: &str, labels: Vec<String>) {
    let (total, mut counts) = (labels.len(), BTreeMap::<String, usize>::new());
    labels.into_iter().for_each(|label| *counts.entry(label).or_default() += 1);
    console.say(title);
    for (label, count) in counts {
        console.say(format!("  {label:24} {count:4} {}", "█".repeat((count * BAR).div_ceil(total))));
    }
}
