//! Explains a trace in prose, using pure functions from events to text.
//!
//! [`story`] reconstructs the promises and acceptances. [`single`] explains one Paxos instance, [`leader`] a leader
//! change, [`entry`] a write to the replicated log, and [`board`] the operations on an entry of the eventual board.
//! [`questions`] illustrates common student questions with the last run. [`counterfactual`] finds how another value
//! could have been chosen.
//!
//! Each sentence claims only what the trace shows; `tests/teaching/pictures/claims.rs` and `elections.rs` check this on
//! random runs.

pub mod board;
pub mod counterfactual;
pub mod entry;
pub mod leader;
mod manual;
#[doc(hidden)]
pub mod operation;
pub mod outcome;
pub mod questions;
mod register;
pub mod single;
pub mod story;
mod textbook;
mod transfer;

use operation::Subject;
use story::Story;
use textwrap::core::Word;
use textwrap::wrap_algorithms::wrap_first_fit;
use unicode_width::UnicodeWidthStr;

use super::names::Names;
use super::trace::Trace;

/// The width at which texts are wrapped.
pub const WIDTH: usize = 80;

const PRODUCTION_RULES: &str = "These production nodes use fast ballots and batches, which 'synod help instances' \
                                describes. Only the ballots of Basic Paxos can be explained: repeat the run in a lab.";

/// The lines of [`paragraphs`], wrapped at [`WIDTH`].
#[must_use]
pub fn tell(trace: &Trace) -> Option<Vec<String>> {
    Some(paragraphs(trace)?.iter().flat_map(|paragraph| wrap(paragraph, WIDTH)).collect())
}

/// Explains the last decision in a trace. If the trace has no decision, explains the eventual board.
///
/// If the trace has neither, or the leader was lost afterwards, explains the last leader change and the last log write
/// that followed it. If a trace of real nodes ends with a register request, a transfer or a client's own ballot,
/// explains that operation instead. Returns `None` if the trace shows none of these.
#[must_use]
pub fn paragraphs(trace: &Trace) -> Option<Vec<String>> {
    if let Some(scenario) = crate::topics::explain(trace) {
        return Some(scenario);
    }
    let last = Subject::last(trace).filter(|_| trace.header.seed.is_none());
    if let Some(subject @ (Subject::Manual | Subject::Register | Subject::Transfer)) = last {
        return subject.tell(&subject.select(trace, trace), trace);
    }
    let other = trace.events.iter().rposition(|event| event.about.instance.is_some() || event.about.entry.is_some());
    let decision = || explain_decision(trace).or_else(|| board::tell(trace));
    let election = || explain_election(trace);
    let explanation =
        if leader::lost_at(trace) > other { election().or_else(decision) } else { decision().or_else(election) };
    explanation.or_else(|| entry::tell(trace))
}

/// Explains a shell's last operation. `run` holds the events of that operation, and `whole` fetches the complete trace,
/// which ends with `run`.
///
/// The first write after a leader loss is explained together with the election. If `run` contains nothing to explain,
/// the earlier events are explained instead.
#[must_use]
pub fn last_run(run: &Trace, whole: impl FnOnce() -> Option<Trace>) -> Option<Vec<String>> {
    if Story::of(run).is_some() || board::tell(run).is_some() {
        return paragraphs(run);
    }
    let (explanation, Some(whole)) = (paragraphs(run), whole()) else { return paragraphs(run) };
    let calls: u64 =
        leader::elections(&whole).into_iter().map(|at| entry::writes_in(&whole, whole.events[at].ballot())).sum();
    let is_about_election = leader::is_missing(&whole) || calls <= 1;
    if leader::lost_at(&whole).is_some()
        && is_about_election
        && explanation.is_some()
        && textbook::Election::last(&whole).is_none()
    {
        return explain_election(&whole).or(explanation);
    }
    explanation.or_else(|| paragraphs(&whole))
}

fn explain_decision(trace: &Trace) -> Option<Vec<String>> {
    let declined = || story::has_production_rules(trace).then(|| vec![PRODUCTION_RULES.to_owned()]);
    Story::of(trace).map(|story| single::tell(&story)).or_else(declined)
}

/// Explains the last leader change, and the new leader's last write.
fn explain_election(trace: &Trace) -> Option<Vec<String>> {
    if let Some(election) = textbook::Election::last(trace) {
        return Some(election.explain());
    }
    let mut epochs = leader::elections(trace).into_iter().map(|at| trace.events[at].ballot());
    let written = epochs.rfind(|&epoch| entry::writes_in(trace, epoch) > 0).filter(|_| !leader::is_missing(trace));
    Some(
        [leader::tell(trace)?, written.and_then(|epoch| entry::describe_epoch(trace, epoch)).unwrap_or_default()]
            .concat(),
    )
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
#[doc(hidden)]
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
