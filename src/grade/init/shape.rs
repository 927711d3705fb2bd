//! Addresses the fields of a recorded message, and writes the message as a pattern.

use std::collections::BTreeMap;

use synod_xmlrpc::Value;

use crate::wire::message::Payload;
use crate::wire::pattern::{Bindings, Encoding, Pattern};
use crate::wire::{mentions, occurrences, show, to_text};

/// The path to a field: member names and array indexes.
pub(super) type Location = Vec<String>;

/// The patterns ("roles") assigned to fields, by location.
pub(super) type Roles = BTreeMap<Location, String>;

/// The use of a pattern.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// The grader sends the message, so fields without a role are constants.
    Build,
    /// The grader receives the message, so fields without a role are wildcards.
    Match,
}

/// The value and all nested values, in pre-order.
pub(super) fn parts(value: &Value) -> Vec<(Location, &Value)> {
    let mut all = vec![(Location::new(), value)];
    for (name, child) in children(value) {
        all.extend(parts(child).into_iter().map(|(rest, part)| ([vec![name.clone()], rest].concat(), part)));
    }
    all
}

pub(super) fn leaves(value: &Value) -> impl Iterator<Item = (Location, &Value)> {
    parts(value).into_iter().filter(|(_, part)| !matches!(part, Value::Array(_) | Value::Struct(_)))
}

fn children(value: &Value) -> Vec<(String, &Value)> {
    match value {
        Value::Array(items) => items.iter().enumerate().map(|(at, item)| (at.to_string(), item)).collect(),
        Value::Struct(members) => members.iter().map(|(name, member)| (name.clone(), member)).collect(),
        _ => Vec::new(),
    }
}

pub(super) fn get<'a>(value: &'a Value, location: &[String]) -> Option<&'a Value> {
    location.iter().try_fold(value, |value, step| Some(children(value).into_iter().find(|(name, _)| name == step)?.1))
}

pub(super) fn get_mut<'a>(value: &'a mut Value, location: &[String]) -> Option<&'a mut Value> {
    location.iter().try_fold(value, |value, step| match value {
        Value::Array(items) => items.get_mut(step.parse::<usize>().ok()?),
        Value::Struct(members) => members.get_mut(step),
        _ => None,
    })
}

/// Assigns the role `name` to the fields that contain `word`, in any encoding. For matching, one field suffices.
pub(super) fn find_word(value: &Value, word: &str, name: &str, purpose: Purpose) -> Roles {
    let found = word_roles(value, word, name, purpose);
    found.into_iter().take(if purpose == Purpose::Match { 1 } else { usize::MAX }).collect()
}

/// All fields that contain `word`, shortest pattern first.
pub(super) fn word_roles(value: &Value, word: &str, name: &str, purpose: Purpose) -> Vec<(Location, String)> {
    let mut found: Vec<_> =
        leaves(value).filter_map(|(at, leaf)| Some((at, leaf_pattern(leaf, word, name, purpose)?))).collect();
    found.sort_by_key(|(_, pattern)| pattern.len());
    found
}

fn leaf_pattern(leaf: &Value, word: &str, name: &str, purpose: Purpose) -> Option<String> {
    let text = to_text(leaf);
    if text == word {
        return Some(name.to_owned());
    }
    for (function, encoding) in Encoding::NAMED {
        if let Some(inner) = encoding.decode(leaf).filter(|inner| mentions(inner, word)) {
            return Some(format!("{function}({})", write(&inner, &find_word(&inner, word, name, purpose), purpose)));
        }
    }
    occurrences(&text, word).next()?;
    Some(format!("text({})", quote(&template(&text, word, name, purpose))))
}

/// Replaces a word by `{name}`. For matching, numbers become wildcards: they are mostly ballots and server IDs.
pub(super) fn template(text: &str, word: &str, name: &str, purpose: Purpose) -> String {
    let mut text = text.to_owned();
    for at in occurrences(&text, word).collect::<Vec<_>>().into_iter().rev() {
        text.replace_range(at..at + word.len(), &format!("{{{name}}}"));
    }
    if purpose == Purpose::Match { without_numbers(&text, "{_}") } else { text }
}

pub(super) fn without_numbers(text: &str, wildcard: &str) -> String {
    let letters: Vec<char> = text.chars().collect();
    let runs = letters.chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit());
    runs.map(|run| if run[0].is_ascii_digit() { wildcard.to_owned() } else { run.iter().collect() }).collect()
}

/// The pattern for a field that identifies a kind of message.
pub(super) fn marker(leaf: &Value) -> String {
    match leaf {
        Value::String(text) if text.contains(|letter: char| letter.is_ascii_digit()) => {
            format!("text({})", quote(&without_numbers(text, "{_}")))
        }
        _ => write(leaf, &Roles::new(), Purpose::Build),
    }
}

/// Whether a response field is unlikely to mark success or failure; used for ranking.
pub(super) fn is_unlikely_marker(location: &[String], leaf: &Value) -> bool {
    let has_usual_name = location.last().is_some_and(|name| ["status", "type", "result"].contains(&&**name));
    !has_usual_name && !matches!(leaf, Value::Boolean(_))
}

pub(super) fn matches(pattern: &str, value: &Value) -> bool {
    Pattern::try_from(pattern.to_owned()).is_ok_and(|pattern| pattern.bind(value, Bindings::new()).is_some())
}

pub(super) fn write(value: &Value, roles: &Roles, purpose: Purpose) -> String {
    write_part(value, &[], roles, purpose)
}

pub(super) fn write_call(payload: &Payload, roles: &Roles, purpose: Purpose) -> String {
    let body = || write(&payload.body, roles, purpose);
    match (&payload.route, payload.as_call()) {
        (Some(route), _) if payload.body == Value::Nil => route.clone(),
        (Some(route), _) => format!("{route} {}", body()),
        (None, Some((method, arguments))) => {
            let argument = |(at, it): (usize, _)| write_part(it, &["1".to_owned(), at.to_string()], roles, purpose);
            format!("{method}({})", arguments.iter().enumerate().map(argument).collect::<Vec<_>>().join(", "))
        }
        (None, None) => body(),
    }
}

fn write_part(value: &Value, location: &[String], roles: &Roles, purpose: Purpose) -> String {
    if let Some(role) = roles.get(location) {
        return role.clone();
    }
    let is_open = purpose == Purpose::Match && !roles.keys().any(|role| role.starts_with(location));
    let inner = children(value).into_iter().map(|(name, child)| {
        (write_part(child, &[location, std::slice::from_ref(&name)].concat(), roles, purpose), name)
    });
    match value {
        _ if is_open && !location.is_empty() => "_".to_owned(),
        Value::Array(_) => {
            let items = inner.map(|(item, _)| item).collect::<Vec<_>>().join(", ");
            format!("[{}]", items.trim_end_matches(", _"))
        }
        Value::Struct(_) => {
            let is_plain = |name: &str| name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
            let member =
                |(item, name): (_, String)| format!("{}: {item}", if is_plain(&name) { name } else { quote(&name) });
            format!("{{{}}}", inner.filter(|(item, _)| item != "_").map(member).collect::<Vec<_>>().join(", "))
        }
        Value::Nil => "nil".to_owned(),
        _ if is_open => "_".to_owned(),
        Value::String(text) => quote(text),
        _ => show(value),
    }
}

pub(super) fn quote(text: &str) -> String {
    if text.contains('\'') { format!("\"{text}\"") } else { format!("'{text}'") }
}
