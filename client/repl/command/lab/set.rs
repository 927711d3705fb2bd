//! `set value`: proposes a value at one node. `set diagram`: turns the drawing of races on or off.

use serde_json::json;
use synod::api::{Proposed, Whose};
use synod::lab::explain::history;
use synod::lab::explain::story::{self, Story};
use synod::lab::rules;
use synod::lab::trace::Trace;
use synod::protocol::types::{Ballot, Instance};

use crate::repl::command::{
    Arguments, Command, Definition, Ended, Failed, Lab, Literal, Notation, Port, Status, Typed, UsageError, Word,
};
use crate::value::with_value;

pub(crate) const COMMAND: Definition = Definition {
    usage: "set value <v> on <port>",
    summary: "propose a value at one node",
    help: "\
The node at <port> becomes a proposer. It picks a ballot (a unique number) and
sends Prepare to every node, requesting a promise to reject lower ballots. Once
a majority has promised, it sends Accept with the value. Once a majority has
accepted, the value is chosen, and a chosen value never changes.

If any promise reports an accepted value, the proposer must adopt the one with
the highest ballot instead of its own. So once a value is chosen, every later
'set value' returns that value and reports that yours was not chosen. This is
not a failure: it is the guarantee that consensus gives.

A value is an integer or a string. Quotes are optional: \"...\" supports the
escapes \\\" \\\\ \\n \\t \\r, and '...' is literal. 5 is an integer; 007 and \"5\" are
strings; \"\" is the empty string.

Examples:
  set value 5 on 8000
  set value hello big world on 8003
  set value \"lights on at 8\" on 8001",
    parse,
    complete,
    missing: |_, words| missing(words).to_owned(),
    text_at: 2,
    ..Definition::COMMON
};

/// Parses `value <v> on <port>`. An unquoted `<v>` extends to the last `on`.
fn parse(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    if words.takes("diagram") {
        return parse_diagram_setting(words);
    }
    if !words.takes("value") {
        return Err(words.error("expected 'value' or 'diagram' after 'set'"));
    }
    words.skip_separator_before_text("value");
    let (value, on) = if words.words.at_quote() {
        let value = words.value("value")?;
        if !words.takes("on") {
            return Err(words.error("expected 'on <port>' after the closing quote; quote the whole value"));
        }
        (value, words.port("port")?)
    } else {
        bare_value(words)?
    };
    words.end("after the port")?;
    Ok(Command::new(format!("set value {value} on {on}"), (value, on), propose).beginning_a_run())
}

/// Splits the rest of the line at its last `on <port>`. The text before that is the value, exactly as typed.
fn bare_value(words: &mut Arguments<'_>) -> Result<(Literal, Port), UsageError> {
    let (before, port) = split_last_word(words.rest());
    let (value, on) = split_last_word(before);
    if on.eq_ignore_ascii_case("on") {
        words.check_free_text(value, "value");
        return Ok((words.bare_value(value, "value")?, words.to_port(port, "port")?));
    }
    Err(words.error(if port.eq_ignore_ascii_case("on") {
        "expected a port after 'on'"
    } else {
        "the line must end with 'on <port>' to name the proposer"
    }))
}

/// Splits `text` before its last word, dropping the white space between the parts and at the end.
fn split_last_word(text: &str) -> (&str, &str) {
    let text = text.trim_end();
    match text.char_indices().rev().find(|(_, c)| c.is_whitespace()) {
        Some((at, space)) => (text[..at].trim_end(), &text[at + space.len_utf8()..]),
        None => ("", text),
    }
}

fn parse_diagram_setting(words: &mut Arguments<'_>) -> Result<Command, UsageError> {
    let on = words.takes("on");
    if !on && !words.takes("off") {
        return Err(words.error("expected 'on' or 'off' after 'set diagram'"));
    }
    words.end("for 'set diagram'")?;
    Ok(Command::new(format!("set diagram {}", if on { "on" } else { "off" }), on, |lab, &on| {
        lab.trace_cache.draws_races = on;
        lab.console.say(if on { "Each race will end with a diagram." } else { "Races will not be drawn." });
        Ok(Status::Done)
    }))
}

fn complete(typed: &Typed<'_>) -> Vec<String> {
    match typed.words {
        [_] => typed.first(&["value ", "diagram "]),
        [_, word] if word.is("diagram") => vec!["on".to_owned(), "off".to_owned()],
        words => match missing(words) {
            "on <port>" => vec!["on ".to_owned()],
            "<port>" => typed.any_port(),
            _ => Vec::new(),
        },
    }
}

/// The hint for the arguments that are still missing. The value may be any number of words.
fn missing(words: &[Word<'_>]) -> &'static str {
    match words {
        [_] => "value <v> on <port>",
        [_, value, ..] if !value.is("value") => "",
        [_, _] => "<v> on <port>",
        [_, _, _, .., on] if on.is("on") => "<port>",
        [_, _, _, .., on, _] if on.is("on") => "",
        _ => "on <port>",
    }
}

fn propose(lab: &mut Lab, (value, on): &(Literal, Port)) -> Ended {
    let value = value.encoded()?;
    let answer = lab.wait().call((*on, &lab.member(*on)?.client), "propose", &(&value,));
    let proposed: Proposed = answer.map_err(|error| Failed::of(*on, &error))?;
    let is_yours = proposed.outcome == Whose::Yours;
    lab.console.put_all(with_value(
        json!({
            "node": on.number(), "outcome": if is_yours { "yours" } else { "another's" },
            "ballot": proposed.ballot.to_string(), "attempts": proposed.attempts, "message": proposed.message,
        }),
        &proposed.value,
    ));
    lab.console.say_good(format!("Node {on} responded: {}", proposed.message));
    if is_yours {
        return Ok(Status::Done);
    }
    let notation = Notation::of([&value, &proposed.value]);
    let (yours, chosen, ballot) = (notation.quoted(&value), notation.quoted(&proposed.value), proposed.ballot);
    let history = lab.whole_trace().ok().map(|record| history::of(&record, Instance::DEFAULT));
    let has_two_values =
        history.as_ref().is_some_and(|history| rules::check(history).iter().any(|it| *it.rule == rules::AGREEMENT));
    let why = match proposed.is_adopted_by(on.node()).then(|| first_majority(&history?, ballot)) {
        _ if has_two_values => {
            format!("{on} returned {chosen} (ballot {ballot}), but a client has broken a rule, which 'explain' names")
        }
        None => format!("{chosen} was already chosen (ballot {ballot}), and a chosen value never changes"),
        Some(Some(first)) if first != ballot.to_string() => {
            format!("{chosen} was already chosen (ballot {first}), and a chosen value never changes")
        }
        Some(Some(_)) => format!(
            "a promise reported {chosen}, so {on} had to adopt it. No majority had accepted {chosen} before: this \
             call chose it (ballot {ballot})"
        ),
        Some(None) => format!("a promise reported {chosen}, so {on} had to adopt it in ballot {ballot}"),
    };
    lab.console.say_bad(format!("Your value {yours} was not chosen: {why}. Type 'restart' to start over."));
    Ok(Status::Refused)
}

/// The first ballot that a majority accepted. No single node knows this ballot, so it comes from the trace; `None`
/// unless the trace shows it for certain.
fn first_majority(history: &Trace, last: Ballot) -> Option<String> {
    let story = Story::of(history).filter(|_| rules::gaps(&history.events).is_empty())?;
    let first = story::shown(story.chosen.as_ref()?.ballot);
    let is_complete = story.ballots.iter().filter_map(story::Ballot::adopts).all(|(source, _)| {
        story.ballot(source).is_some_and(|ballot| ballot.is_recorded() && !ballot.accepted.is_empty())
    });
    (is_complete || first != last.to_string()).then_some(first)
}
