//! Recognises unquoted words that are valid data, but were probably meant as syntax.
//!
//! The shell refuses a line that it doubts, and shows how to write each meaning. Quoted words are never doubted as
//! syntax, and posts and lines of files only if they end in a list of nodes.

use std::path::Path;

use synod_client::environment::address::to_number;

use super::table::{find, parse};
use super::{Port, UsageError};
use crate::duration;

/// A likely mistake in a valid line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Doubt {
    pub(super) problem: String,
    /// The line with the syntax that was probably meant, if the shell has it.
    pub(super) as_syntax: Option<String>,
    /// The line that keeps the words as data.
    pub(super) as_data: String,
    /// The doubt applies only if the cluster has this node.
    pub(super) node: Option<Port>,
}

impl Doubt {
    pub(crate) fn error(&self) -> UsageError {
        // Not every command has the syntax, such as `--ttl`.
        let is_valid = |line: &&String| parse(line).is_ok();
        let hint = match self.as_syntax.as_ref().filter(is_valid) {
            Some(line) => format!("did you mean:     {line}\nto keep the text: {}", self.as_data),
            None => format!("to keep the text: {}", self.as_data),
        };
        UsageError::new(format!("{}; nothing was done", self.problem), hint)
    }
}

/// What a word resembles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Syntax {
    Comment,
    Separator,
    Ttl,
    File,
    Assignment,
    Wildcard,
    /// Syntax that the shell does not have, with advice.
    Other(&'static str),
}

impl Syntax {
    pub(super) const fn advice(self) -> &'static str {
        match self {
            Self::Comment => "a comment needs a line of its own",
            Self::Separator => "each command needs a line of its own",
            Self::Ttl => "put, cas and lock take a TTL as --ttl <duration>, before any value",
            Self::File => "to read a file, use --from <file>",
            Self::Assignment => "no '=' is needed before a value",
            Self::Wildcard => "there are no wildcards, and a prefix needs no '*'",
            Self::Other(advice) => advice,
        }
    }

    /// Rewrites the text `before`, `word`, `after` in the shell's own syntax, if there is one.
    pub(super) fn rewrite(self, before: &str, word: &str, after: &str) -> Option<String> {
        let text = match self {
            Self::Comment => before.to_owned(),
            Self::Separator => format!("{before}{}", word.split([';', '&']).next()?),
            Self::Ttl => {
                let mut rest = after.split_whitespace();
                let ttl = word.split_once('=').map(|(_, ttl)| ttl).or_else(|| rest.next())?;
                let unit = if word.eq_ignore_ascii_case("px") { "ms" } else { "" };
                format!("--ttl {ttl}{unit} {before}{}", Vec::from_iter(rest).join(" "))
            }
            Self::File if before.is_empty() => {
                format!("--from {}", word.strip_prefix('@').unwrap_or_else(|| after.trim()))
            }
            Self::Assignment => after.to_owned(),
            Self::Wildcard => word.strip_suffix('*')?.to_owned(),
            Self::File | Self::Other(_) => return None,
        };
        Some(text.trim().to_owned())
    }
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

/// What `word` resembles in the syntax of a system shell. `next` is the following word.
pub(super) fn shell_syntax(word: &str, next: Option<&str>, role: Role) -> Option<Syntax> {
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
        _ if is_comment => Syntax::Comment,
        Role::Argument if is_separator || is_variable || is_operator || is_expanded => {
            Syntax::Other("the program runs without a shell, so use sh -c '...'")
        }
        _ if is_separator || word == "&&" => Syntax::Separator,
        _ if is_variable => Syntax::Other("variables and commands are not substituted"),
        _ if word == "<" => Syntax::File,
        _ if is_operator => Syntax::Other("there are no pipes or redirections"),
        _ if word == "\\" => Syntax::Other("a command cannot continue on the next line"),
        _ => return None,
    })
}

/// What `word` resembles in the syntax of a course handout or another tool. `next` is the following word.
pub(super) fn foreign_syntax(word: &str, next: Option<&str>, role: Role) -> Option<Syntax> {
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
            Syntax::Other("only the straight quotes \" and ' group words")
        }
        Role::Value if is_file() => Syntax::File,
        // A value of one word is no misplaced option: the line would be incomplete without it.
        Role::Value if next.is_none() => return None,
        _ if is_long_dash => Syntax::Other("an option starts with two hyphens"),
        Role::Argument => return None,
        _ if is_ttl => Syntax::Ttl,
        _ if is_consul_option => Syntax::Other("options have two hyphens and go before the value"),
        Role::Name if word.contains('*') => Syntax::Wildcard,
        Role::Value if word == "=" => Syntax::Assignment,
        _ => return None,
    })
}

/// Whether the shell could doubt this word if it were not quoted.
pub(super) fn needs_quotes(word: &str) -> bool {
    word.starts_with('@')
        || [Role::Name, Role::Argument]
            .into_iter()
            .any(|role| shell_syntax(word, None, role).is_some() || foreign_syntax(word, None, role).is_some())
}

/// If `text` ends like `on 8000,8001` or `on node 8001`: the text before `on`, and the ports.
pub(super) fn split_nodes(text: &str) -> Option<(&str, Vec<Port>)> {
    let at = text.to_ascii_lowercase().rfind(" on ")?;
    let (before, nodes) = (text[..at].trim_end(), text[at + " on ".len()..].trim());
    let mut ports = Vec::new();
    for part in nodes.split([',', ' ']).filter(|part| !part.is_empty()) {
        if ["and", "node", "nodes", "port", "ports"].iter().any(|word| part.eq_ignore_ascii_case(word)) {
            continue;
        }
        // A range of ports, unlike a date, has no small number.
        let least = if part.contains('-') { 1024 } else { 1 };
        for number in part.split('-') {
            ports.push(Port::new(to_number(number).filter(|port| *port >= least && !number.starts_with('0'))?)?);
        }
    }
    // A plain `on <port>` is the shell's own syntax.
    to_number(nodes).is_none().then_some((before, ports))
}

/// Whether a string in double quotes looks like a Windows path, in which a backslash is no escape.
pub(super) fn is_windows_path(quoted: &str) -> bool {
    let Some(inner) = quoted.strip_prefix('"') else { return false };
    let after_drive = inner.strip_prefix(|c: char| c.is_ascii_alphabetic()).and_then(|rest| rest.strip_prefix(":\\"));
    let after_root = after_drive.or_else(|| [".\\", "..\\", "\\\\"].iter().find_map(|root| inner.strip_prefix(root)));
    after_root.is_some_and(|rest| !rest.starts_with('\\'))
}
