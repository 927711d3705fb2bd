//! Completion and hints, as pure functions over the line.

use crate::port::Port;
use crate::repl::command::Typed;
use crate::repl::command::shell::help;
use crate::repl::command::table::{all_names, find};
use crate::repl::command::words::{Shape, Word, Words};
use crate::repl::names::Kind;

/// Completes the word before byte `pos`: returns its start and the candidates. A candidate that requires a further word
/// ends in a space. `names` looks up names in the cluster.
pub(super) fn complete(
    line: &str,
    pos: usize,
    ports: &[Port],
    names: &dyn Fn(Kind, &str) -> Vec<String>,
) -> (usize, Vec<String>) {
    let Some(before) = line.get(..pos) else {
        return (pos, Vec::new());
    };
    let mut words = split_words(before);
    // Inside quotes everything is text.
    if words.last().is_some_and(|word| word.shape == Shape::Open) {
        return (pos, Vec::new());
    }
    let partial = if ends_a_word(before) { None } else { words.pop() };
    let (start, begun) = partial.map_or((pos, ""), |word| (word.start, word.raw));
    let mut candidates = candidates(&Typed { words: &words, begun, ports, names });
    candidates.retain(|candidate| starts_with(candidate, begun));
    (start, candidates)
}

/// All candidates for the word after the complete ones.
fn candidates(typed: &Typed<'_>) -> Vec<String> {
    let Some(first) = typed.words.first() else {
        let space = |parameters: String| if parameters.is_empty() { "" } else { " " };
        return help::names(typed).map(|(command, name)| format!("{name}{}", space(command.parameters(1)))).collect();
    };
    let Some(command) = find(first.raw) else { return Vec::new() };
    let takes_node = command.takes_node || command.forms.iter().any(|(form, _)| form.contains("port"));
    match typed.words {
        [.., last] if takes_node && last.is("on") => typed.any_port(),
        _ => (command.complete)(typed),
    }
}

/// The rest of the usage line, shown after the cursor if that is at the end of the line.
pub(super) fn hint(line: &str, pos: usize) -> Option<String> {
    if pos != line.len() {
        return None;
    }
    let words = split_words(line);
    let first = words.first()?;
    if words.last()?.shape == Shape::Open {
        return None;
    }
    let at_first = words.len() == 1 && !ends_a_word(line);
    let Some(command) = find(first.raw) else {
        return if at_first { only_command(first.raw) } else { None };
    };
    let missing = (command.missing)(command, &words);
    let space = if ends_a_word(line) { "" } else { " " };
    (!missing.is_empty()).then(|| format!("{space}{missing}"))
}

/// Splits a line into words, as the parser does.
fn split_words(line: &str) -> Vec<Word<'_>> {
    let mut rest = Words::new(line);
    let mut words: Vec<Word<'_>> = rest.by_ref().take(1).collect();
    let text_at = words.first().and_then(|word| find(word.raw)).map_or(usize::MAX, |command| command.text_at);
    words.extend(rest.by_ref().take(text_at - 1));
    if !rest.at_quote() {
        rest = rest.without_quotes();
    }
    words.extend(rest);
    words
}

fn ends_a_word(line: &str) -> bool {
    line.chars().next_back().is_none_or(char::is_whitespace)
}

/// The rest of the only command that starts with `typed`, with its parameters.
fn only_command(typed: &str) -> Option<String> {
    let mut matching = all_names().filter(|(_, name)| starts_with(name, typed));
    let (command, name) = matching.next()?;
    if matching.next().is_some() {
        return None;
    }
    // This slice is on a character boundary: `starts_with` has matched that many bytes, and command names are ASCII.
    let rest = &name[typed.len()..];
    let parameters = command.parameters(1);
    Some(if parameters.is_empty() { rest.to_owned() } else { format!("{rest} {parameters}") })
}

/// Whether `name` starts with `typed`, ignoring case.
fn starts_with(name: &str, typed: &str) -> bool {
    name.get(..typed.len()).is_some_and(|start| start.eq_ignore_ascii_case(typed))
}
