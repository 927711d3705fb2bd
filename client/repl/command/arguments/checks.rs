//! Finds the [doubts](super::super::doubts) about a command's arguments, and spells the line for each meaning.

use std::ops::Range;

use super::Arguments;
use crate::console::one_line;
use crate::port::Port;
use crate::repl::command::doubts::{self, Doubt, Role};
use crate::repl::command::shown;
use crate::repl::command::words::{Shape, Word, is_option, quote, unquote};

/// A longer line is shortened in a message.
const MAX_SHOWN: usize = 120;
/// The options of `synod` that users put after a command: they select a running cluster, or the form of the output.
const USUAL_OPTIONS: [&str; 8] =
    ["--connect", "--context", "--user", "--tls-ca", "--client-cert", "--base-port", "--no-start", "--output"];

impl Arguments<'_> {
    /// Records a doubt about these bytes of the line, with their replacement for each meaning.
    pub(in crate::repl::command) fn doubt(
        &mut self,
        problem: String,
        span: Range<usize>,
        as_syntax: Option<&str>,
        as_data: &str,
    ) {
        let (as_syntax, as_data) = (as_syntax.map(|text| self.respelt(&span, text)), self.respelt(&span, as_data));
        self.doubts.push(Doubt { problem, as_syntax, as_data, node: None });
    }

    /// Doubts the next word if it is unquoted and probably not meant as a `what`. `resembles` returns the advice, and
    /// the words that were probably meant.
    pub(in crate::repl::command) fn check_role(
        &mut self,
        what: &str,
        resembles: impl FnOnce(&str) -> Option<(&'static str, String)>,
    ) {
        let Some(word) = self.peek().filter(|word| word.shape == Shape::Bare && !self.is_past_options) else { return };
        if let Some((advice, meant)) = resembles(word.raw) {
            let problem = format!("'{}' would be the {what}: {advice}", shown(word.raw));
            self.doubt(problem, word.span(), Some(&meant), &self.as_data(word.raw));
        }
    }

    /// Doubts the first word of the unquoted text at `span` that resembles syntax.
    pub(super) fn check_syntax(&mut self, span: Range<usize>, what: &str, first: Role) {
        let text = &self.words.line()[span.clone()];
        let words: Vec<&str> = text.split_whitespace().collect();
        let found = words.iter().enumerate().find_map(|(at, &word)| {
            let role = if at == 0 { first } else { Role::Continuation };
            let next = words.get(at + 1).copied();
            // In a subcommand the user must have quoted such syntax, or the system shell would have handled it.
            let shell = doubts::shell_syntax(word, next, role).filter(|_| !self.is_subcommand);
            let is_confirmed = self.is_past_options && (self.is_subcommand || role != Role::Argument);
            let foreign = doubts::foreign_syntax(word, next, role).filter(|_| !is_confirmed);
            Some((word, shell.or(foreign)?))
        });
        let Some((word, syntax)) = found else { return };
        let Range { start, end } = self.span_of(word);
        let meant = syntax.rewrite(&text[..start - span.start], word, &text[end - span.start..]);
        let relation = if words.len() > 1 { "part of" } else { "taken literally as" };
        let problem = format!("'{}' would be {relation} the {what}: {}", shown(word), syntax.advice());
        self.doubt(problem, span, meant.as_deref(), &self.as_data(text));
    }

    /// Doubts a quoted word whose escapes are probably the separators of a Windows path.
    pub(super) fn check_escapes(&mut self, word: Word<'_>, what: &str) {
        let is_typed = word.shape == Shape::Quoted && !self.is_subcommand && !self.is_past_options;
        if !is_typed
            || !doubts::is_windows_path(word.raw)
            || !unquote(word.raw).is_ok_and(|text| text.contains(char::is_control))
        {
            return;
        }
        let problem = format!("the {what} looks like a path, but in double quotes \\n, \\t and \\r are escapes");
        let literal = quote(&word.raw[1..word.raw.len() - 1]);
        self.doubt(problem, word.span(), Some(&literal), &format!("-- {}", word.raw));
    }

    /// Doubts the unquoted `text` if an option of `synod` was removed from it, or if it ends in a list of nodes.
    pub(in crate::repl::command) fn check_free_text(&mut self, text: &str, what: &str) {
        let span = self.span_of(text);
        // Other options beside the text may be part of a command line that the user wants to store.
        let is_dropped = |&&(offset, option): &&(usize, &str)| match option.split([' ', '=']).next() {
            Some(name) if USUAL_OPTIONS.contains(&name) => (span.start + 1..span.end).contains(&offset),
            _ if is_option(option) => (span.start + 1..span.end + 2).contains(&offset),
            _ => (span.start..span.end + 2).contains(&offset),
        };
        if let Some(&(offset, option)) = self.removed.iter().find(is_dropped) {
            let (before, after) = text.split_at((offset - span.start).min(text.len()));
            let whole = format!("{} {option} {after}", before.trim_end());
            self.doubts.push(Doubt {
                problem: format!(
                    "'{}' would be missing from the {what}: as an option of synod, it goes before the command",
                    shown(option)
                ),
                as_syntax: None,
                as_data: self.respelt(&span, &self.as_data(whole.trim())),
                node: None,
            });
        }
        if let Some((before, ports)) = doubts::split_nodes(text) {
            ports.into_iter().for_each(|port| self.doubt_node(text, before, port, what));
        }
    }

    /// Doubts `text` if the cluster has the node that its end names. `before` precedes its last `on`.
    pub(super) fn doubt_node(&mut self, text: &str, before: &str, port: Port, what: &str) {
        if self.is_past_options {
            return;
        }
        let (span, nodes) = (self.span_of(text), shown(text[before.len()..].trim()));
        self.doubts.push(Doubt {
            problem: format!("'{nodes}' would be part of the {what}, and select no node"),
            as_syntax: (!self.is_subcommand).then(|| self.respelt(&span, &format!("{} on {port}", quote(before)))),
            as_data: self.respelt(&span, &self.as_data(text)),
            node: Some(port),
        });
    }

    /// Like [`Self::skip_separator`], but doubts a `--` that no option-like word follows: it may be meant as text.
    pub(in crate::repl::command) fn skip_separator_before_text(&mut self, what: &str) {
        let (was_past_options, with_separator) = (self.is_past_options, self.words.rest().trim());
        self.skip_separator();
        let is_needed = self.words.rest().split_whitespace().any(|word| word.starts_with('-'));
        if self.is_past_options && !(was_past_options || is_needed || self.is_subcommand || self.words.at_quote()) {
            let problem = format!("'--' ends the options, and would be missing from the {what}");
            self.doubt(problem, self.span_of(with_separator), Some(self.words.rest().trim()), &quote(with_separator));
        }
    }

    /// Where a part of the line lies in it.
    pub(super) fn span_of(&self, part: &str) -> Range<usize> {
        self.words.line().substr_range(part).unwrap_or_default().into()
    }

    /// The spelling that makes `text` data. A subcommand needs `--`, because the user's shell removes quotes.
    fn as_data(&self, text: &str) -> String {
        match self.is_subcommand {
            false => quote(text),
            true if text.chars().all(|c| c.is_alphanumeric() || " -_.,:/=@".contains(c)) => format!("-- {text}"),
            true => format!("-- '{}'", text.replace('\'', r"'\''")),
        }
    }

    /// The line with a replacement. A subcommand's line has neither `synod` nor its options.
    fn respelt(&self, span: &Range<usize>, replacement: &str) -> String {
        let line = self.words.line();
        let line = one_line(format!("{}{replacement}{}", &line[..span.start], &line[span.end..]).trim());
        if line.len() <= MAX_SHOWN {
            return line;
        }
        let (head, tail) =
            (line.floor_char_boundary(MAX_SHOWN / 2), line.ceil_char_boundary(line.len() - MAX_SHOWN / 2));
        format!("{}…{}", &line[..head], &line[tail..])
    }
}
