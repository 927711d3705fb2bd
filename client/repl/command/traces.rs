//! Commands that draw, explain and save traces.

pub(super) mod diagram;
pub(super) mod explain;
pub(super) mod explore;
pub(super) mod happened_before;
pub(crate) mod museum;
pub(super) mod scenario;
pub(super) mod trace;
pub(super) mod tutorial;
pub(super) mod xray;

use std::io;

use synod::lab::trace::{Event, Kind, Trace};

use crate::repl::command::{Arguments, Failed, Status, UsageError, and, word_of};

/// `--from FILE`, if it comes next.
fn from(words: &mut Arguments<'_>) -> Result<Option<String>, UsageError> {
    if words.option("--from") { words.text("file after --from").map(Some) } else { Ok(None) }
}

/// The canonical spelling of [`from`]'s result.
fn from_file(from: Option<&String>) -> String {
    and(from.map(|file| format!("--from {}", word_of(file))))
}

/// An event as one line: its name, its kind or peer, and its description.
fn line(trace: &Trace, event: &Event) -> String {
    let name = trace.name_of(event).unwrap_or_else(|| event.node.map_or_else(String::new, |node| node.to_string()));
    let what = match (event.kind, event.peer) {
        (Kind::Send, Some(peer)) => format!("→ {peer}  {}", event.text),
        (Kind::Receive, Some(peer)) => format!("← {peer}  {}", event.text),
        (kind, Some(peer)) => format!("{} → {peer}  {}", format!("{kind:?}").to_lowercase(), event.text),
        (kind, None) => format!("{}  {}", format!("{kind:?}").to_lowercase(), event.text),
    };
    format!("{name:<12} {what}")
}

fn unwritten(file: &str, error: &io::Error) -> Failed {
    Failed::new(Status::Unavailable, format!("cannot write {file}: {error}"))
}
