//! `explain`: describes the last run in prose, and uses it to answer common questions about Paxos.

use serde_json::json;
use synod::lab::explain::questions::{Question, answer};
use synod::lab::explain::story::Story;
use synod::lab::explain::{self, wrap};
use synod::lab::topics::Topic;
use synod::lab::trace::Trace;

use super::{from, from_file};
use crate::repl::command::shell::help::define;
use crate::repl::command::{Arguments, Command, Definition, Ended, Lab, Status, UsageError, and, shown};
use crate::repl::operation::Operation;
use crate::screen;

pub(crate) const COMMAND: Definition = Definition {
    usage: "explain [question]",
    summary: "explain what happened in the last run",
    help: "\
After a proposal or a race: which ballots ran, which nodes promised, why a
proposer had to adopt a value, which majority chose it, and how the other value
could have won, verified by simulation. If your own 'accept' or 'commit' broke
a rule, that comes first. After 'start' or 'heal': how a node learned the
value.

After a leader failure: which nodes detected it, why the new leader won, and
what it had to recover. For the eventual board: which updates to an entry were
concurrent, and which timestamp won.

It also explains writes, reads, locks, registers, transfers, lookups and your
own 'prepare', 'accept' and 'commit', even if refused. Listings such as
'status', and commands such as 'hold' and 'release', continue the last run.

Name a topic to have it explained with your last run as the example: roles,
adopt, ballots, majority or livelock. Other topics, such as bully, board, log,
quorum or mutex, and the glossary's terms are explained from the guide.

Add '--from FILE' at the end to explain a saved trace.

Examples:
  explain
  explain adopt
  explain quorum
  explain --from run.jsonl",
    parse,
    complete: |typed| {
        [typed.first(&Question::ALL.map(|(word, _)| word)), typed.first(&Topic::ALL.map(Topic::name))].concat()
    },
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let is_question = Question::ALL.iter().any(|(name, _)| words.peek().is_some_and(|word| word.is(name)));
    if !is_question && let Some(command) = define(words) {
        return Ok(command);
    }
    let question = match words.peek() {
        Some(word) if !word.raw.starts_with("--") => {
            words.words.next();
            Some(question(words, word.raw)?)
        }
        _ => None,
    };
    let source = from(words)?;
    let spelling = format!("explain{}{}", and(question.map(Question::word)), from_file(source.as_ref()));
    let is_live = source.is_none();
    Ok(Command::new(spelling, (question, source), explain).needing_nodes(is_live))
}

fn question(words: &Arguments<'_>, text: &str) -> Result<Question, UsageError> {
    let found = Question::ALL.iter().find(|(word, _)| word.eq_ignore_ascii_case(text));
    found.map(|(_, question)| *question).ok_or_else(|| {
        let known: Vec<&str> = Question::ALL.iter().map(|(word, _)| *word).collect();
        words.error(&format!(
            "expected one of {}, a topic such as bully, or a term from 'help glossary', got '{}'",
            known.join(", "),
            shown(text)
        ))
    })
}

fn explain(lab: &mut Lab, (question, file): &(Option<Question>, Option<String>)) -> Ended {
    let file = file.as_deref();
    let paragraphs = match question {
        Some(question) => {
            // Without a trace, the question gets its general answer.
            let trace = if file.is_some() { Some(lab.trace_of(file)?) } else { example_trace(lab) };
            let story = trace.as_ref().and_then(Story::of);
            answer(*question, story.as_ref())
        }
        None if file.is_some() => explain::paragraphs(&lab.trace_of(file)?).unwrap_or_else(no_trace_notice),
        None => {
            let Operation { name, explanation, .. } = lab.last_operation()?;
            explanation.unwrap_or_else(|| vec![format!("Cannot explain {name}: the trace shows too little of it.")])
        }
    };
    let wrapped: Vec<Vec<String>> = paragraphs.iter().map(|paragraph| wrap(paragraph, screen::width())).collect();
    let lines = wrapped.concat();
    lab.console.put("explanation", json!(lines));
    // Empty lines separate the ballots; the answer to a question is short, or a list.
    lab.console.page(if question.is_some() { lines } else { wrapped.join(&String::new()) });
    Ok(Status::Done)
}

/// The trace that illustrates an answer: the last run if it was a race, or else all retained events.
fn example_trace(lab: &Lab) -> Option<Trace> {
    let last = lab.race_or(Lab::whole_trace).ok().filter(|trace| Story::of(trace).is_some());
    last.or_else(|| lab.whole_trace().ok())
}

fn no_trace_notice() -> Vec<String> {
    vec!["Nothing to explain: the trace contains no ballot and no leader change.".to_owned()]
}
