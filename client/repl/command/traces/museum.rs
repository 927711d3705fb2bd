//! `museum`: common implementation mistakes, each with a counterexample. `synod museum` prints the same text.

use synod::lab::diagram::terminal;
use synod::lab::explain::wrap;
use synod::sim::Protocol;
use synod::sim::museum::{self, EXHIBITS, Exhibit};

use crate::repl::command::{Command, Definition, Work};
use crate::screen;

pub(crate) const COMMAND: Definition = Definition {
    usage: "museum [mistake]",
    summary: "show common mistakes and their effects",
    help: "\
Lists common mistakes in implementations of these protocols. With a name, shows
a short counterexample: the steps, a diagram, the cause, and the rule from the
paper.

The run is simulated and does not affect your nodes. To modify it step by step
in a browser, use 'explore NAME'.

Examples:
  museum
  museum value-not-adopted",
    parse: |words| {
        let name = words.optional_text("mistake")?;
        let exhibit = name.as_deref().map(museum::find).transpose().map_err(|why| words.error(&why))?;
        let spelling = exhibit.map_or_else(|| "museum".to_owned(), |exhibit| format!("museum {}", exhibit.name));
        Ok(Command::of_shell(spelling, Work::Say(text(exhibit).map_err(|why| words.error(&why))?)))
    },
    complete: |typed| typed.first(&EXHIBITS.iter().map(|exhibit| exhibit.name).collect::<Vec<_>>()),
    ..Definition::COMMON
};

/// One exhibit, or the list of all. Ends in a line feed.
pub(crate) fn text(exhibit: Option<&Exhibit>) -> Result<String, String> {
    exhibit.map_or_else(|| Ok(list()), show)
}

fn list() -> String {
    let width = EXHIBITS.iter().map(|exhibit| exhibit.name.len()).max().unwrap_or_default();
    let row = |it: &Exhibit| format!("  {:width$}  {:8}  {}\n", it.name, it.protocol.name(), it.title);
    let rows: String = EXHIBITS.iter().map(row).collect();
    format!("{} mistakes. 'museum NAME' shows how one of them breaks a cluster.\n\n{rows}", EXHIBITS.len())
}

fn show(exhibit: &Exhibit) -> Result<String, String> {
    let session = exhibit.play()?;
    let (view, picture) = (session.view(), session.picture());
    let mut text = format!("{}\n\nThe mistake\n{}\nThe run\n", exhibit.title, indented("  ", exhibit.mistake));
    for step in &view.steps[1..] {
        text += &indented(&format!("{:4}. ", step.position), &step.sentence);
        if let Some(violation) = view.violation.as_ref().filter(|violation| violation.position == step.position) {
            text += &indented("      ✗ ", &format!("This violates \"{}\": {}.", violation.rule, violation.what));
        }
    }
    // Do not mark two leaders of the log as an error. A correct log also has two leaders until the deposed leader
    // notices.
    let mark = if matches!(exhibit.protocol, Protocol::Log) { "      " } else { "      ✗ " };
    text.extend(view.conflict.map(|conflict| indented(mark, &conflict)));
    Ok(format!(
        "{text}\n{}{}\n\nWhy it breaks\n{}\nThe rule in the paper, paraphrased\n{}\n\
         Step through it: synod explore --museum {}\n",
        terminal::draw(&picture, screen::width()),
        terminal::legend(&picture, screen::width()).join("\n"),
        indented("  ", exhibit.explanation),
        indented("  ", exhibit.paper),
        exhibit.name
    ))
}

/// A paragraph whose first line begins with `first`, and whose other lines are indented as far.
fn indented(first: &str, paragraph: &str) -> String {
    let indent = first.chars().count();
    format!("{first}{}\n", wrap(paragraph, screen::width().saturating_sub(indent)).join(&format!("\n{:indent$}", "")))
}
