//! `tutorial`: the [guided tour](crate::lessons::tour) in a terminal.

use synod::lab::explain::wrap;
use synod::sim::Protocol;
use synod::sim::manual::NodeView;

use crate::console::Console;
use crate::lessons::tour::{CHAPTERS, Chapter, Frame, Scene, Subject};
use crate::repl::command::shell::help::with_ports;
use crate::repl::command::{Command, Definition, Ended, Failed, Lab, Status};
use crate::screen;

pub(crate) const COMMAND: Definition = Definition {
    usage: "tutorial [chapter] [scene]",
    summary: "learn Paxos, Bully or the blackboards",
    help: "\
The chapters are paxos (the default), bully and blackboard. Each takes at most
five minutes. In every scene you predict what happens, and then see it. Type q
to stop, and give a number to resume there.

The nodes are simulated, so yours are not affected. A lab node serves the same
tour with pictures at /tour.

Examples:
  tutorial
  tutorial 4
  tutorial bully
  tutorial blackboard 4",
    parse: |words| {
        let is_named = words.peek().is_some_and(|word| word.raw.starts_with(char::is_alphabetic));
        let name = is_named.then(|| words.keyword(&CHAPTERS.map(|chapter| chapter.name))).transpose()?;
        let chapter = CHAPTERS.into_iter().find(|chapter| Some(chapter.name) == name).unwrap_or(CHAPTERS[0]);
        let first = if words.is_at_end() { 1 } else { words.number("scene")? };
        let first = usize::try_from(first).ok().filter(|first| (1..=chapter.scenes.len()).contains(first));
        let first =
            first.ok_or_else(|| words.error(&format!("the scene must be from 1 to {}", chapter.scenes.len())))?;
        Ok(Command::new(spelling(chapter, first), (chapter, first), run).needing_nodes(false))
    },
    complete: |typed| typed.first(&CHAPTERS.map(|chapter| chapter.name)),
    ..Definition::COMMON
};

fn spelling(chapter: &Chapter, scene: usize) -> String {
    if chapter.is_default() { format!("tutorial {scene}") } else { format!("tutorial {} {scene}", chapter.name) }
}

fn run(lab: &mut Lab, &(chapter, first): &(&'static Chapter, usize)) -> Ended {
    if !lab.can_prompt() {
        return Err(Failed::usage("the tutorial is interactive: run 'synod tutorial', without JSON output"));
    }
    lab.console.tell("Answer each question with a number, or type q to stop.");
    for (scene, number) in chapter.scenes.iter().zip(1..).skip(first - 1) {
        lab.console.say("");
        lab.console.say_good(format!("Scene {number} of {}: {}", chapter.scenes.len(), scene.title));
        let (situation, frames) = scene.play().map_err(Failed::refused)?;
        if show(lab, scene, &situation, &frames).is_none() {
            lab.console.tell(format!("'{}' resumes here.", spelling(chapter, number)));
            return Ok(Status::Done);
        }
    }
    lab.console.say_good("What to try next");
    for next in chapter.next {
        lab.console.say(format!("  {:27} {}", with_ports(next.command, &lab.cluster.ports()), next.text));
        if next.path.starts_with("/stage") {
            lab.console.say(format!("  {:27} (on a lab node's page: {})", "", next.path));
        }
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
        for (wire, label) in &frame.arrows {
            let suffix = if wire.fate == "arrives" { String::new() } else { format!(" ({})", wire.fate) };
            lab.console.say(format!("    {} to {}: {label}{suffix}", wire.from, wire.to));
        }
        let has_diverged = scene.subject == Subject::EventualBoard && frame.arrows.is_empty();
        if has_diverged || frame.view.conflict.is_some() || at + 1 == frames.len() {
            draw(&mut lab.console, scene, frame);
        }
    }
    if answer == scene.right {
        lab.console.say_good(format!("Right. {}.", scene.choices[scene.right]));
    } else {
        lab.console.say(format!("Not quite. The answer is: {}.", scene.choices[scene.right]));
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
        if scene.subject == Subject::Ballots {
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
