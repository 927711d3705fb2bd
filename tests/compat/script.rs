//! The file formats of scripts and recordings.
//!
//! A script has one step per line: an action (see [`super::driver`]) and any number of directives, each after ` @`.
//! Lines that start with `#` are comments. A recording has the same steps, each followed by its indented pattern.
//!
//! | directive | effect |
//! |---|---|
//! | `@save NAME POINTER` | later steps can use this member of the response as `$NAME` |
//! | `@same NAME...` | a volatile member that has the value of one of these variables must keep having it |
//! | `@poll` | the response is eventually consistent: the replay repeats the step until it matches |
//! | `@volatile MEMBER...` | record the members and types inside these members, but no values |
//! | `@type MEMBER...` | record only the type of these members |
//! | `@exact MEMBER...` | record the values of these members, although their names are listed as volatile |
//! | `@unordered MEMBER...` | these arrays may be reordered and extended |
//! | `@omit MEMBER...` | do not record these members |
//! | `@except METHOD` | after `system.listMethods`, do not record the signatures of this method |
//! | `@header NAME: VALUE`, `@user NAME:SECRET` | send a header, or credentials |
//! | `@stdout` | record the output of `run` as lines of text |
//! | `@values METRIC...` | record the values of these metrics too |

use serde_json::Value as Json;

const WIDTH: usize = 160;
const INDENT: &str = "  ";

#[derive(Clone, Debug)]
pub(super) struct Step {
    /// The whole line.
    pub(super) line: String,
    /// The line without its directives.
    pub(super) action: String,
}

impl Step {
    pub(super) fn new(line: &str) -> Self {
        Self { line: line.to_owned(), action: line.split(" @").next().unwrap().to_owned() }
    }

    /// The arguments of each directive with this name.
    pub(super) fn directives<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let all = self.line.split(" @").skip(1).map(|text| text.split_once(' ').unwrap_or((text, "")));
        all.filter(move |(directive, _)| *directive == name).map(|(_, arguments)| arguments)
    }

    pub(super) fn has(&self, directive: &str) -> bool {
        self.directives(directive).next().is_some()
    }

    /// Returns true if a directive lists this name.
    pub(super) fn names(&self, directive: &str, name: &str) -> bool {
        self.directives(directive).flat_map(str::split_whitespace).any(|listed| listed == name)
    }
}

pub(super) fn parse_script(text: &str) -> Vec<Step> {
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(Step::new).collect()
}

/// Steps, each with the pattern of its response.
pub(super) type Recording = Vec<(Step, Json)>;

pub(super) fn parse_recording(text: &str) -> Recording {
    let mut entries: Vec<(Step, String)> = Vec::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        match entries.last_mut() {
            Some((_, pattern)) if line.starts_with(INDENT) => pattern.push_str(line),
            _ => entries.push((Step::new(line), String::new())),
        }
    }
    let parse = |(step, text): (Step, String)| {
        let pattern = serde_json::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", step.line));
        (step, pattern)
    };
    entries.into_iter().map(parse).collect()
}

pub(super) fn format_recording(recording: &Recording) -> String {
    recording.iter().map(|(step, pattern)| format!("{}\n{INDENT}{}\n", step.line, layout(pattern, INDENT))).collect()
}

/// JSON on one line if it fits, and otherwise with its members or elements filling several lines.
fn layout(value: &Json, indent: &str) -> String {
    let (flat, inner) = (value.to_string(), format!("{indent}{INDENT}"));
    let (open, parts, close): (_, Vec<String>, _) = match value {
        Json::Object(members) if indent.len() + flat.len() > WIDTH => {
            let member =
                |(name, value): (&String, &Json)| format!("{}:{}", Json::from(name.as_str()), layout(value, &inner));
            ('{', members.iter().map(member).collect(), '}')
        }
        Json::Array(items) if indent.len() + flat.len() > WIDTH => {
            ('[', items.iter().map(|item| layout(item, &inner)).collect(), ']')
        }
        _ => return flat,
    };
    let mut lines: Vec<String> = Vec::new();
    for part in parts {
        match lines.last_mut() {
            Some(line) if inner.len() + line.len() + part.len() < WIDTH => *line += &format!(",{part}"),
            _ => lines.push(part),
        }
    }
    format!("{open}\n{inner}{}\n{indent}{close}", lines.join(&format!(",\n{inner}")))
}
