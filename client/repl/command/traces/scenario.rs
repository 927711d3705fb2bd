//! `scenario`: plays a story about Bully, the boards, the log, quorums or mutual exclusion on the real nodes.

use serde_json::{Value, json};
use synod::control::Error;
use synod::control::scenario::{SCENARIOS, Scenario};
use synod::lab::topics::{Topic, narrate};

use crate::repl::command::{Arguments, Command, Definition, Ended, Lab, Status, UsageError, Work, shown};

pub(crate) const COMMAND: Definition = Definition {
    usage: "scenario [name]",
    summary: "show Bully, boards, log or locks",
    help: "\
Without a name, lists the scenarios. Each runs on the real nodes of a lab of at
least three. Afterwards 'explain' gives the reasons, 'diagram' draws the
messages, and the stage in the browser replays it step by step.

A scenario first heals all links and starts the nodes that are down. It has a
file, a register and a lock of its own, named 'synod.stage', and deletes the
posts of earlier scenarios. Those of Bully switch to the textbook's election.

Examples:
  scenario
  scenario bully-crash
  scenario eventual-partition",
    parse,
    complete: |typed| typed.first(&SCENARIOS.each_ref().map(|scenario| scenario.name)),
    ..Definition::COMMON
};

fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let Some(name) = words.optional_text("scenario")? else {
        return Ok(Command::of_shell("scenario".to_owned(), Work::Say(list())));
    };
    let Some(scenario) = Scenario::named(&name) else {
        let similar = SCENARIOS.iter().map(|scenario| scenario.name).filter(|known| known.contains(&name));
        let advice = match &Vec::from_iter(similar)[..] {
            names @ ([_] | [_, _] | [_, _, _]) => format!("try {}", names.join(" or ")),
            _ => "'scenario' lists them".to_owned(),
        };
        return Err(words.error(&format!("unknown scenario '{}'; {advice}", shown(&name))));
    };
    Ok(Command::new(format!("scenario {}", scenario.name), scenario, play).beginning_a_run())
}

fn list() -> String {
    let section = |topic: Topic| {
        let scenarios = SCENARIOS.iter().filter(|scenario| scenario.topic == topic);
        let rows: Vec<String> = scenarios.map(|it| format!("  {:21}{}\n", it.name, it.title)).collect();
        format!("{}\n{}", topic.title(), rows.concat())
    };
    format!("'scenario NAME' plays one of these on the real nodes.\n\n{}", Topic::ALL.map(section).concat())
}

fn play(lab: &mut Lab, scenario: &&Scenario) -> Ended {
    show(lab, scenario.name)?;
    Ok(Status::Done)
}

/// Plays and narrates a scenario, and keeps it for `explain` and `diagram`. Returns its clients' results.
pub(in crate::repl::command) fn show(lab: &mut Lab, name: &str) -> Result<Value, Error> {
    let scenario = Scenario::named(name).ok_or_else(|| Error::Usage(format!("unknown scenario '{name}'")))?;
    let played = scenario.play(&lab.cluster, None, &lab.interrupted)?;
    let narration = narrate(&played.trace);
    lab.console.put_all(json!({ "scenario": scenario.name, "narration": narration, "notices": played.notices }));
    narration.into_iter().for_each(|line| lab.console.say(line));
    played.notices.iter().for_each(|notice| lab.console.tell(notice));
    let view = scenario.topic.name();
    lab.console.tell(format!("See 'explain', 'diagram', or /stage?show={view} on any node's page."));
    lab.trace_cache.race = Some(played.trace);
    Ok(played.results)
}
