//! `trace`: controls, lists and saves the nodes' event traces.

use std::io::BufWriter;

use serde::Serialize;
use serde_json::json;
use synod::rpc::client::CallError;
use synod::xmlrpc::Value as Wire;

use super::{line, unwritten};
use crate::home;
use crate::repl::command::{
    Arguments, Command, Definition, Ended, Failed, Lab, Status, UsageError, and, shown, word_of,
};
use synod_client::environment::address::to_number;

const DEFAULT_SHOWN: u32 = 20;

pub(crate) const COMMAND: Definition = Definition {
    usage: "trace on|off|clear|save|show",
    summary: "record, list or save events",
    forms: &[
        ("trace on|off", "start or stop recording"),
        ("trace clear", "discard the recorded events"),
        ("trace show [n]", "list the last events of the last run"),
        ("trace save <file>", "write the events of all nodes in causal order"),
    ],
    help: "\
A lab keeps at least the last 20000 events of each node, even after a crash.
'show' lists 20 by default, each with a name such as 8000:17. 'save' writes
JSON Lines. After a race, both cover only that race, with its events numbered
from 1.

Examples:
  trace save run.jsonl
  trace show 50",
    parse,
    complete: |typed| typed.first(&["on", "off", "clear", "save ", "show"]),
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    Ok(match words.keyword(&["on", "off", "clear", "save", "show"])? {
        "clear" => Command::new("trace clear", (), clear),
        "save" => {
            let file = words.text("file")?;
            Command::new(format!("trace save {}", word_of(&file)), file, |lab, file| save(lab, file))
        }
        "show" => {
            let count = words.words.next().map(|word| {
                to_number(word.raw).filter(|count| *count > 0).ok_or_else(|| {
                    words.error(&format!("the number of events must be a number such as 20, not '{}'", shown(word.raw)))
                })
            });
            let count = count.transpose()?;
            Command::new(format!("trace show{}", and(count)), count, show)
        }
        word => Command::new(format!("trace {word}"), word == "on", switch),
    })
}

fn switch(lab: &mut Lab, &on: &bool) -> Ended {
    on_all_nodes(lab, "lab.trace.switch", &(on,))?;
    lab.console.say(if on { "Tracing is on." } else { "Tracing is off." });
    Ok(Status::Done)
}

fn clear(lab: &mut Lab, (): &()) -> Ended {
    on_all_nodes(lab, "lab.trace.clear", &())?;
    lab.forget_runs();
    lab.console.say("Cleared the trace.");
    Ok(Status::Done)
}

fn on_all_nodes(lab: &Lab, method: &str, params: &(impl Serialize + Sync)) -> Result<(), Failed> {
    for (port, answer) in lab.ask_all(|member| member.quick.call::<_, Wire>(method, params)) {
        match answer {
            Ok(_) | Err(CallError::Unreachable(_)) => {}
            Err(error) => return Err(Failed::of(port, &error)),
        }
    }
    Ok(())
}

fn save(lab: &mut Lab, file: &str) -> Ended {
    let trace = lab.race_or(Lab::whole_trace)?;
    let written = crate::data_dir::create_private(&home::expand(file)).and_then(|to| trace.write(BufWriter::new(to)));
    written.map_err(|error| unwritten(file, &error))?;
    let count = trace.events.len();
    lab.console.put("events", json!(count));
    lab.console.say(format!("Wrote {count} events to {file}; 'diagram --from {}' draws them.", word_of(file)));
    Ok(Status::Done)
}

fn show(lab: &mut Lab, count: &Option<u32>) -> Ended {
    let trace = lab.last_trace()?;
    let first = trace.events.len().saturating_sub(count.unwrap_or(DEFAULT_SHOWN) as usize);
    let events = &trace.events[first..];
    events.iter().for_each(|event| lab.console.say(line(&trace, event)));
    lab.console.put("events", json!(events));
    Ok(Status::Done)
}
