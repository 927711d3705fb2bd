//! `happened-before`: compares two events by their vector clocks.

use serde_json::json;
use synod::protocol::clock::Relation;

use super::{from, from_file, line};
use crate::repl::command::{Arguments, Command, Definition, Ended, Failed, Lab, Status, UsageError, shown};

pub(crate) const COMMAND: Definition = Definition {
    usage: "happened-before <event> <event>",
    summary: "check the causal order of two events",
    help: "\
Name two events as 'trace show' prints them. Their vector clocks determine
whether one happened before the other, and so could have caused it. If neither
did, they are concurrent, whatever the wall clocks show.

Example:
  happened-before 8000:17 8003:9",
    parse: |words| {
        let (first, second) = (event(words, "first event")?, event(words, "second event")?);
        let source = from(words)?;
        let spelling = format!("happened-before {first} {second}{}", from_file(source.as_ref()));
        Ok(Command::new(spelling, (first, second, source), happened_before))
    },
    ..Definition::COMMON
};

/// Parses an event name such as `8000:17`.
fn event(words: &mut Arguments<'_>, what: &str) -> Result<String, UsageError> {
    let word = words.word(what)?;
    let is_event = word.raw.split_once(':').is_some_and(|(node, count)| {
        [node, count].iter().all(|text| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()))
    });
    if is_event {
        return Ok(word.raw.to_owned());
    }
    let message = format!("expected an event from 'trace show', such as 8000:17, got '{}'", shown(word.raw));
    Err(words.error(&message))
}

fn happened_before(lab: &mut Lab, (first, second, file): &(String, String, Option<String>)) -> Ended {
    let trace = if file.is_some() { lab.trace_of(file.as_deref())? } else { lab.race_or(Lab::whole_trace)? };
    let find = |name: &str| {
        let found = trace.events.iter().find(|event| trace.name_of(event).as_deref() == Some(name)).cloned();
        found.ok_or_else(|| Failed::refused(format!("event {name} not found; 'trace show' lists the latest events")))
    };
    let (one, other) = (find(first)?, find(second)?);
    let relation = one.compare(&other);
    let verdict = match relation {
        Some(Relation::Before) => format!("{first} happened before {second}: it may have caused it."),
        Some(Relation::After) => format!("{second} happened before {first}: it may have caused it."),
        Some(Relation::Equal) => format!("{first} and {second} are the same event."),
        Some(Relation::Concurrent) => {
            format!("{first} and {second} are concurrent: neither can have caused the other.")
        }
        None => "The order is unknown: one of the events has no vector clock.".to_owned(),
    };
    lab.console.put("relation", json!(relation.map(|relation| relation.to_string())));
    for event in [&one, &other] {
        let line = line(&trace, event);
        lab.console.tell(line);
    }
    lab.console.say(verdict);
    Ok(Status::Done)
}
