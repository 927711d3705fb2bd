//! Explains a trace in prose, using pure functions from events to text.
//!
//! [`story`] reconstructs the promises and acceptances. [`single`] explains one Paxos instance, [`leader`] a leader
//! change, [`entry`] a write to the replicated log, and [`board`] the operations on an entry of the eventual board.
//! [`questions`] illustrates common student questions with the last run. [`counterfactual`] finds how another value
//! could have been chosen. `operation` finds a client's operation, and selects the explanation for it.
//!
//! Each sentence claims only what the trace shows; `tests/teaching/pictures/claims.rs` and `elections.rs` check this on
//! random runs.

pub mod board;
pub mod call;
pub mod counterfactual;
pub mod entry;
pub mod history;
pub mod leader;
mod learning;
pub(crate) mod manual;
pub mod operation;
pub mod outcome;
pub mod questions;
mod register;
pub mod single;
pub mod story;
mod textbook;
mod transfer;

use operation::{Operation, Subject};
use story::Story;
use textwrap::core::Word;
use textwrap::wrap_algorithms::wrap_first_fit;
use unicode_width::UnicodeWidthStr;

use super::names::Names;
use super::trace::{Event, Kind, Name, Trace};

/// The width at which texts are wrapped.
pub const WIDTH: usize = 80;

const PRODUCTION_RULES: &str = "These production nodes use fast ballots and batches, which 'synod help instances' \
                                describes. Only the ballots of Basic Paxos can be explained: repeat the run in a lab.";

/// The lines of [`paragraphs`], wrapped at [`WIDTH`].
#[must_use]
pub fn tell(trace: &Trace) -> Option<Vec<String>> {
    Some(paragraphs(trace)?.iter().flat_map(|paragraph| wrap(paragraph, WIDTH)).collect())
}

/// Explains a scenario, or the last operation in a trace of lab nodes. Returns `None` if there is nothing to explain.
///
/// Simulations, production nodes and old saved traces have no operations. For such traces, this explains the last
/// register request, transfer, decision, eventual board entry or leader change.
#[must_use]
pub fn paragraphs(trace: &Trace) -> Option<Vec<String>> {
    if let Some(scenario) = crate::topics::explain(trace) {
        return Some(scenario);
    }
    let is_of_lab = |event: &Event| event.is_manual_call() || event.name() == Name::Era;
    match Operation::last(trace).filter(|_| trace.header.seed.is_none()) {
        Some(last) if operation::has_calls(trace) || trace.events.iter().any(is_of_lab) => {
            Some([last.explain(trace)?, last.explain_later_election(trace)].concat())
        }
        _ => explain_messages(trace),
    }
}

/// Explains a trace without operations by the protocol that was active last.
fn explain_messages(trace: &Trace) -> Option<Vec<String>> {
    let last = |is_wanted: fn(&Event) -> bool| trace.events.iter().rposition(is_wanted);
    let (lost, written) = (leader::lost_at(trace), last(entry::is_new));
    let decided = last(|event| event.about.instance.is_some() || event.about.entry.is_some());
    let transfer = last(|event| event.is_a(Kind::Send, Name::TpcPrepare)).and_then(|at| {
        let first = trace.events.iter().position(|event| event.transaction() == trace.events[at].transaction())?;
        Some((first, Subject::Transfer))
    });
    let register = register::last_query(&trace.events).map(|at| (at, Subject::Register));
    if let Some((start, subject)) = transfer.into_iter().chain(register).max_by_key(|(start, _)| *start)
        && trace.header.seed.is_none()
        && Some(start) > lost.max(written).max(decided)
    {
        return Operation::of_command(trace, start, subject).explain(trace);
    }
    let decision = || explain_decision(trace).or_else(|| board::tell(trace));
    let election = || {
        let is_later = written > lost.max(last(|event| event.is_a(Kind::Tell, Name::Coordinates)));
        Some([leader::tell(trace)?, entry::tell(trace).filter(|_| is_later).unwrap_or_default()].concat())
    };
    let explanation = if lost > decided { election().or_else(decision) } else { decision().or_else(election) };
    explanation.or_else(|| entry::tell(trace))
}

fn explain_decision(trace: &Trace) -> Option<Vec<String>> {
    let declined = || story::has_production_rules(trace).then(|| vec![PRODUCTION_RULES.to_owned()]);
    Story::of(trace).map(|story| single::tell(&story)).or_else(declined)
}

/// Breaks a paragraph into lines of `width` columns, but never inside a word. All lines get the indent of the first.
#[must_use]
pub fn wrap(paragraph: &str, width: usize) -> Vec<String> {
    let indent = paragraph.len() - paragraph.trim_start_matches(' ').len();
    let lines = join_wrapped(&Vec::from_iter(paragraph.split_whitespace()), " ", width.saturating_sub(indent));
    lines.iter().map(|line| format!("{}{line}", &paragraph[..indent]).trim_end().to_owned()).collect()
}

/// Joins items into lines of `width` columns, breaking only between them. Without items there is one empty line.
pub(super) fn join_wrapped(items: &[&str], separator: &str, width: usize) -> Vec<String> {
    // Measure whole words here. `textwrap::wrap` adds up the widths of single characters, which is wrong for emoji
    // sequences.
    let words = items.iter().map(|&word| Word { word, whitespace: separator, penalty: "", width: word.width() });
    let join = |line: &[Word<'_>]| Vec::from_iter(line.iter().map(|word| word.word)).join(separator);
    wrap_first_fit(&Vec::from_iter(words), &[width as f64]).into_iter().map(join).collect()
}

/// Formats a list of nodes: `8000`, `8000 and 8001`, `8000, 8001 and 8002`; `no node`.
pub fn list(nodes: &[u32]) -> String {
    Names::default().list(nodes)
}

/// A value in quotes, with terminal control characters replaced.
pub(super) fn quoted(value: &str) -> String {
    printable(&synod_protocol::values::quoted(value))
}

pub(super) fn plural(count: usize, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

/// Replaces terminal control characters, which a trace from a file may contain.
pub(super) fn printable(text: &str) -> String {
    text.replace(char::is_control, "·")
}
