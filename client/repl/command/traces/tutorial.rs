//! `tutorial`: the [guided tour](crate::lessons::tour) in a terminal.

use synod::lab::explain::wrap;
use synod::sim::Protocol;
use synod::sim::manual::NodeView;

use crate::console::Console;
use crate::lessons::tour::{Frame, NEXT, SCENES, Scene};
use crate::repl::command::shell::help::with_ports;
use crate::repl::command::{Command, Definition, Ended, Failed, Lab, Status};
use crate::screen;

pub(crate) const COMMAND: Definition = Definition {
    usage: "tutorial [scene]",
    summary: "learn Paxos in five minutes",
    help: "\
Eight short scenes build Paxos one rule at a time. In each you predict what
happens, and then see it. Type q to stop, and give a number to resume there.

The nodes are simulated, so yours are not affected. A lab node serves the same
tour with pictures at /tour.

Examples:
  tutorial
  tutorial 4",
    parse: |words| {
        let first = if words.is_at_end() { 1 } else { words.number("scene")? };
        let first = usize::try_from(first).ok().filter(|first| (1..=SCENES.len()).contains(first));
        let first = first.ok_or_else(|| words.error(&format!("the scene must be from 1 to {}", SCENES.len())))?;
        Ok(Command::new(format!("tutorial {first}"), first, run).needing_nodes(false))
    },
    ..Definition::COMMON
};

fn run(lab: &mut Lab, first: &usize) -> Ended {
    if !lab.can_ask() {
        return Err(Failed::usage("the tutorial is interactive: run 'synod tutorial', without JSON output"));
    }
    lab.console.tell("Answer each question with a number, or type q to stop.");
    for (scene, number) in SCENES.iter().zip(1..).skip(first - 1) {
        lab.console.say("");
        lab.console.say_good(format!("Scene {number} of {}: {}", SCENES.len(), scene.title));
        let (situation, frames) = scene.play().map_err(Failed::refused)?;
        if show(lab, scene, &situation, &frames).is_none() {
            lab.console.tell(format!("'tutorial {number}' resumes here."));
            return Ok(Status::Done);
        }
    }
    lab.console.say_good("What to try next");
    for next in &NEXT {
        lab.console.say(format!("  {:27} {}", with_ports(next.command, &lab.cluster.ports()), next.text));
    }
    Ok(Status::Done)
}

/// Returns `None` if the user stops.
fn show(lab: &mut Lab, scene: &Scene, situation: &Frame, frames: &[Frame]) -> Option<()> {
    paragraph(&mut lab.console, scene.text);
    draw(&mut lab.console, scene, situation);
    let answer = lab.choose(scene.question, scene.choices)?;
    for (at, frame) in frames.iter().enumerate() {
        lab.console.say(format!("→ {}.", frame.caption));
        if frame.view.conflict.is_some() || at + 1 == frames.len() {
            draw(&mut lab.console, scene, frame);
        }
    }
    if answer == scene.right {
        lab.console.say_good(format!("Right. {}.", scene.choices[scene.right]));
    } else {
        lab.console.say_bad(format!("Not quite. {}.", scene.choices[scene.right]));
    }
    paragraph(&mut lab.console, scene.lesson);
    lab.ask("Press Enter to continue. ").map(drop)
}

fn paragraph(console: &mut Console, text: &str) {
    wrap(text, screen::width().min(80)).into_iter().for_each(|line| console.say(line));
}

/// The nodes side by side, as on the page.
fn draw(console: &mut Console, scene: &Scene, Frame { view, .. }: &Frame) {
    let [a, b, c] = &view.nodes[..] else { return };
    let row = |name: &str, cell: &dyn Fn(&NodeView) -> Option<String>| {
        let [a, b, c] = [a, b, c].map(|node| cell(node).unwrap_or_else(|| "-".to_owned()));
        [name.to_owned(), a, b, c]
    };
    let ballot = |text: &String| format!("round {}", text.replace('.', " of "));
    let mut rows = Vec::new();
    if view.protocol == Protocol::Paxos {
        rows.push(row("wants", &|node| node.wants.clone()));
        if scene.shows_ballots {
            rows.push(row("promised", &|node| node.acceptor.promised.as_ref().map(ballot)));
            rows.push(row("accepted ballot", &|node| node.acceptor.accepted_ballot.as_ref().map(ballot)));
        }
        rows.push(row("accepted value", &|node| node.acceptor.accepted_value.clone()));
        rows.push(row("learned", &|node| node.acceptor.decided.clone()));
    } else {
        for (at, (name, _)) in a.cells.iter().enumerate() {
            let text = |(_, text): &(_, String)| if *name == "promised" { ballot(text) } else { text.clone() };
            rows.push(row(name, &|node| node.cells.get(at).map(text)));
        }
    }
    let header = row("node", &|node| Some(format!("{} ({})", node.id, node.status)));
    console.table(header.each_ref().map(String::as_str), &[], rows, "");
    view.conflict.iter().for_each(|conflict| console.say_bad(conflict));
}
