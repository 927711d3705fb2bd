//! Warnings about unquoted words that are valid data, but were probably meant as syntax.
//!
//! A warning never changes what a line does. Quoted words cause none, and neither do posts and lines of files.

use std::path::Path;

use super::table::find;
use super::words::quote;
use super::{Port, shown};
use crate::duration;

/// A likely mistake in a valid line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Warning {
    pub(crate) text: String,
    /// The warning applies only if the cluster has this node.
    pub(crate) node: Option<Port>,
}

/// The role of a word in its line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// A key, prefix, path or other name.
    Name,
    /// The first word of a value.
    Value,
    /// A later word of a value.
    Continuation,
    /// A word of a program's command line.
    Argument,
}

/// Returns advice if `word` resembles the syntax of a system shell. `next` is the following word.
pub(super) fn shell_syntax(word: &str, next: Option<&str>, role: Role) -> Option<&'static str> {
    // A sentence may have a semicolon too, so a command or the end of the line must follow.
    let mut after_semicolons = word.split(';').skip(1).map(|rest| if rest.is_empty() { next } else { Some(rest) });
    let is_separator = after_semicolons.any(|after| after.is_none_or(|name| find(name).is_some()));
    let is_variable = word.split('$').skip(1).any(|name| name.starts_with(|c: char| c.is_ascii_uppercase()))
        || word.strip_prefix('$').is_some_and(|name| name.starts_with(|c: char| c.is_ascii_alphabetic()))
        || ["${", "$("].iter().any(|start| word.contains(start))
        || word.starts_with('`');
    let is_operator = matches!(word, "|" | "||" | "&&" | "<" | ">" | ">>" | "2>&1");
    let is_expanded = word.contains('*') || word.starts_with("~/");
    // In a value, `#fff` and `#2` are ordinary words.
    let is_comment = matches!(word, "#" | "//") || word.starts_with('#') && matches!(role, Role::Name | Role::Argument);
    Some(match role {
        _ if is_comment => "a comment needs a line of its own",
        Role::Argument if is_separator || is_variable || is_operator || is_expanded => {
            "the program runs without a shell, so use sh -c '...'"
        }
        _ if is_separator || word == "&&" => "each command needs a line of its own",
        _ if is_variable => "variables and commands are not substituted",
        _ if word == "<" => "to read a file, use --from <file>",
        _ if is_operator => "there are no pipes or redirections",
        _ if word == "\\" => "a command cannot continue on the next line",
        _ => return None,
    })
}

/// Returns advice if `word` resembles the syntax of a course handout or another tool. `next` is the following word.
pub(super) fn foreign_syntax(word: &str, next: Option<&str>, role: Role) -> Option<&'static str> {
    let is_ttl = match word.trim_start_matches('-').split_once('=') {
        Some((name, _)) => name.eq_ignore_ascii_case("ttl"),
        None => {
            ["ex", "px", "ttl", "-ttl"].iter().any(|name| word.eq_ignore_ascii_case(name))
                && next.and_then(duration::parse).is_some()
        }
    };
    let is_long_dash = word.strip_prefix(['–', '—']).is_some_and(|name| name.starts_with(char::is_alphabetic));
    // The options of `consul kv put`. Other words with one hyphen are usually part of a stored command line.
    let is_consul_option = word
        .strip_prefix('-')
        .and_then(|rest| rest.split_once('='))
        .is_some_and(|(name, _)| ["flags", "cas", "session", "modify-index"].contains(&name));
    let is_file = || word.strip_prefix('@').is_some_and(|path| Path::new(path).is_file());
    Some(match role {
        _ if role != Role::Continuation && word.starts_with(['“', '”', '„', '‘', '’', '«']) => {
            "only the straight quotes \" and ' group words"
        }
        Role::Value if is_file() => "to read a file, use --from <file>",
        // A value of one word is no misplaced option: the line would be incomplete without it.
        Role::Value if next.is_none() => return None,
        _ if is_long_dash => "an option starts with two hyphens",
        Role::Argument => return None,
        _ if is_ttl => "put, cas and lock take a TTL as --ttl <duration>, before any value",
        _ if is_consul_option => "options have two hyphens and go before the value",
        Role::Name if word.contains('*') => "there are no wildcards, and a prefix needs no '*'",
        Role::Value if word == "=" => "no '=' is needed before a value",
        _ => return None,
    })
}

/// `text` in quotes, short enough for a message.
pub(super) fn quoted(text: &str) -> String {
    let short = shown(text);
    if short.ends_with('…') { "\"...\"".to_owned() } else { quote(text) }
}
