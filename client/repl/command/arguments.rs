//! Reads a command's arguments word by word, and builds the usage errors.
//!
//! A bare word that looks like an option is never taken for a name or a value: it is an option of the command, or an
//! error. Quotes make it data, and so does an earlier `--`. Bare words that resemble other syntax cause
//! [doubts](super::doubts), except in prose.

mod checks;

use std::time::Duration;

use synod::xmlrpc::without_point;

use super::doubts::{Doubt, Role};
use super::words::{self, Shape, Word, Words, is_option, is_short_option};
use super::{Command, Definition, Ended, Lab, Literal, Port, UsageError, shown, word_of};
use crate::duration;
use synod_client::environment::address::to_number;

/// The default limit on a duration argument: one day.
pub(super) const MAX_TIME: Duration = Duration::from_secs(86_400);

/// The unparsed words of a command. Most methods consume one word. Their parameter `what` names that word in error
/// messages.
pub(crate) struct Arguments<'a> {
    pub(super) words: Words<'a>,
    pub(super) definition: &'static Definition,
    /// Whether the words come from the program's arguments instead of a line.
    pub(super) is_subcommand: bool,
    /// The program's own options that were removed from a subcommand, each with its offset in the line.
    pub(super) removed: &'a [(usize, &'a str)],
    /// Whether a `--` has ended the options.
    pub(super) is_past_options: bool,
    /// See [`Command::reads_stdin`].
    pub(super) reads_stdin: bool,
    /// See [`Command::runs_program`].
    pub(super) runs_program: bool,
    /// See [`Command::doubts`].
    pub(super) doubts: Vec<Doubt>,
    /// See [`Command::ambiguous_node`].
    pub(super) ambiguous_node: Option<Port>,
}

impl<'a> Arguments<'a> {
    /// Starts reading `words`. `removed` is `Some` only for a command given as a subcommand of `synod`.
    pub(super) fn new(
        words: Words<'a>,
        definition: &'static Definition,
        removed: Option<&'a [(usize, &'a str)]>,
    ) -> Self {
        Self {
            words,
            definition,
            is_subcommand: removed.is_some(),
            removed: removed.unwrap_or_default(),
            is_past_options: false,
            reads_stdin: false,
            runs_program: false,
            doubts: Vec::new(),
            ambiguous_node: None,
        }
    }

    /// A usage error, with the command's usage line as its hint.
    pub(super) fn error(&self, message: &str) -> UsageError {
        UsageError::new(message, format!("usage: {}", self.definition.usage))
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.words.rest().trim_start().is_empty()
    }

    /// Fails if a word remains; `what` describes its position in the message.
    pub(super) fn end(&mut self, what: &str) -> Result<(), UsageError> {
        match self.words.next() {
            None => Ok(()),
            Some(word) if is_option(word.raw) && !self.is_past_options => Err(self.unknown_option(word.raw)),
            Some(word) => Err(self.error(&format!("unexpected argument '{}' {what}", shown(word.raw)))),
        }
    }

    /// The next word, without consuming it.
    pub(super) fn peek(&self) -> Option<Word<'a>> {
        self.words.clone().next()
    }

    /// Consumes the next word if it is `keyword`, ignoring case.
    pub(super) fn takes(&mut self, keyword: &str) -> bool {
        let is_next = self.peek().is_some_and(|word| word.is(keyword)) && !(self.is_past_options && is_option(keyword));
        if is_next {
            self.words.next();
        }
        is_next
    }

    /// Consumes the name in `--name value` or `--name=value`, so that the value is the next word.
    pub(super) fn option(&mut self, name: &str) -> bool {
        self.takes(name) || !self.is_past_options && self.words.skip_name(name)
    }

    /// Consumes a `--` if more words follow.
    pub(super) fn skip_separator(&mut self) {
        if !self.is_past_options && self.words.clone().nth(1).is_some() {
            self.is_past_options = self.takes("--");
        }
    }

    fn unknown_option(&self, option: &str) -> UsageError {
        let (option, command) = (shown(option), self.definition.name());
        self.error(&format!(
            "unknown or misplaced option '{option}' (see 'help {command}'); if it is data, put '--' before it"
        ))
    }

    /// Refuses the first of these bare words that looks like an option.
    fn reject_options<'w>(&self, mut words: impl Iterator<Item = &'w str>) -> Result<(), UsageError> {
        words
            .find(|word| is_option(word) && !self.is_past_options)
            .map_or(Ok(()), |word| Err(self.unknown_option(word)))
    }

    /// `-- <program> <argument>…` up to the end of the line; empty if no `--` comes next.
    pub(super) fn program(&mut self) -> Result<Vec<String>, UsageError> {
        let mut program = Vec::new();
        if self.takes("--") {
            (self.is_past_options, self.runs_program) = (true, true);
            while !self.is_at_end() {
                let role = if program.is_empty() { Role::Name } else { Role::Argument };
                program.push(self.literal("argument", role)?.into_text());
            }
            if program.is_empty() {
                return Err(self.error("expected a command after '--'"));
            }
        }
        Ok(program)
    }

    /// Parses one of these keywords, ignoring case.
    pub(super) fn keyword(&mut self, known: &[&'static str]) -> Result<&'static str, UsageError> {
        let word = self.words.next();
        known.iter().copied().find(|known| word.is_some_and(|word| word.is(known))).ok_or_else(|| {
            let known: Vec<String> = known.iter().map(|known| format!("'{known}'")).collect();
            let one_of = if known.len() > 1 { "one of " } else { "" };
            self.error(&format!("expected {one_of}{}", known.join(", ")))
        })
    }

    pub(super) fn word(&mut self, what: &str) -> Result<Word<'a>, UsageError> {
        self.words.next().ok_or_else(|| self.error(&format!("the {what} is missing")))
    }

    /// Parses a value: one word or one quoted string.
    pub(super) fn value(&mut self, what: &str) -> Result<Literal, UsageError> {
        self.literal(what, Role::Value)
    }

    fn literal(&mut self, what: &str, role: Role) -> Result<Literal, UsageError> {
        self.skip_separator();
        let word = self.word(what)?;
        self.reject_options([word.raw].into_iter())?;
        self.check_escapes(word, what);
        match word.shape {
            Shape::Bare => {
                self.check_syntax(word.span(), what, role);
                Ok(Literal::bare(word.raw))
            }
            Shape::Quoted => words::unquote(word.raw).map(|text| Literal::Text(text.into_owned())).map_err(|escape| {
                self.error(&format!(
                    "unknown escape '\\{}'; use \\\" \\\\ \\n \\t \\r, or '...' for a literal string",
                    shown(escape.encode_utf8(&mut [0; 4]))
                ))
            }),
            Shape::Open => Err(self.error(&format!(
                "unterminated quote in {}; a string that starts with a quote must itself be quoted",
                shown(word.raw)
            ))),
            Shape::Glued => Err(self.error(&format!(
                "unexpected text after the closing quote in {}; quote the whole value",
                shown(word.raw)
            ))),
        }
    }

    /// Parses one word as a string, even if it looks like a number.
    pub(super) fn text(&mut self, what: &str) -> Result<String, UsageError> {
        match self.peek() {
            Some(word) if is_short_option(word.raw) && !self.is_past_options => Err(self.unknown_option(word.raw)),
            _ => self.literal(what, Role::Name).map(Literal::into_text),
        }
    }

    pub(super) fn optional_text(&mut self, what: &str) -> Result<Option<String>, UsageError> {
        if self.is_at_end() { Ok(None) } else { self.text(what).map(Some) }
    }

    /// Everything up to the end of the line, as typed.
    pub(super) fn rest(&mut self) -> &'a str {
        let rest = self.words.rest().trim();
        self.words.finish();
        rest
    }

    /// A value to store: the rest of the line as typed, one quoted string, or the content of a file.
    pub(super) fn rest_of_line(&mut self, what: &str) -> Result<Literal, UsageError> {
        if let Some(file) = self.file()? {
            return Ok(file);
        }
        self.rest_as(what, |words, rest, what| {
            // After several words, `on <port>` is more likely the end of a sentence.
            if let Some((value, port)) = split_node(rest).filter(|(value, _)| !value.contains(char::is_whitespace)) {
                words.doubt_node(rest, value, port, what);
            }
            words.bare_value(rest, what)
        })
    }

    /// Prose: the rest of the line as typed, or one quoted string.
    pub(super) fn rest_as_text(&mut self, what: &str) -> Result<String, UsageError> {
        self.rest_as(what, Self::bare_text).map(Literal::into_text)
    }

    fn rest_as(&mut self, what: &str, bare: Bare<'a>) -> Result<Literal, UsageError> {
        self.skip_separator_before_text(what);
        if self.words.at_quote() {
            let value = self.value(what)?;
            if !self.is_at_end() {
                self.reject_options(self.words.rest().split_whitespace())?;
                return Err(self.error(&format!("unexpected text after the closing quote; quote the whole {what}")));
            }
            return Ok(value);
        }
        let rest = self.rest();
        self.check_free_text(rest, what);
        bare(self, rest, what)
    }

    /// Like [`Self::rest_as`], for a command that may end with `on <port>`.
    pub(super) fn rest_and_node(&mut self, what: &str, bare: Bare<'a>) -> Result<(Literal, Option<Port>), UsageError> {
        self.skip_separator_before_text(what);
        if self.words.at_quote() {
            return Ok((self.value(what)?, self.on_node()?));
        }
        let rest = self.rest();
        let (text, on) = split_node(rest).unzip();
        let text = text.unwrap_or(rest);
        self.ambiguous_node = on;
        self.check_free_text(text, what);
        Ok((bare(self, text, what)?, on))
    }

    /// `on <port>`, the port alone, or nothing.
    pub(super) fn on_node(&mut self) -> Result<Option<Port>, UsageError> {
        if self.is_at_end() {
            return Ok(None);
        }
        self.takes("on");
        self.port("port").map(Some)
    }

    /// `--from <file>` in place of a value. A subcommand reads stdin if its value is `-` or missing.
    pub(super) fn file(&mut self) -> Result<Option<Literal>, UsageError> {
        let path = if self.option("--from") {
            self.text("file after --from")?
        } else if self.is_subcommand && self.is_at_end() {
            return Ok(Some(Literal::Piped));
        } else if self.is_subcommand && !self.is_past_options && self.takes("-") {
            "-".to_owned()
        } else {
            return Ok(None);
        };
        self.reads_stdin = path == "-";
        Ok(Some(Literal::File(path)))
    }

    /// An unquoted value of any number of words, none of which looks like an option.
    pub(super) fn bare_value(&mut self, text: &str, what: &str) -> Result<Literal, UsageError> {
        self.reject_options(text.split_whitespace())?;
        self.check_syntax(self.span_of(text), what, Role::Value);
        self.bare_text(text, what)
    }

    /// Unquoted prose, which may mention an option after its first word.
    pub(super) fn bare_text(&mut self, text: &str, what: &str) -> Result<Literal, UsageError> {
        self.reject_options(text.split_whitespace().take(1))?;
        if text.is_empty() {
            return Err(self.error(&format!("the {what} is missing; use \"\" for the empty string")));
        }
        // The text was joined from several arguments, and the joining added these quotes. They must not become part of
        // the value.
        if self.is_subcommand && text.contains(' ') && text.contains('"') {
            return Err(self.error(&format!("pass the whole {what} as one argument")));
        }
        Ok(Literal::bare(text))
    }

    pub(super) fn port(&mut self, what: &str) -> Result<Port, UsageError> {
        let word = self.word(what)?;
        self.to_port(word.raw, what)
    }

    pub(super) fn to_port(&self, text: &str, what: &str) -> Result<Port, UsageError> {
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(self.error(&format!("the {what} must be a number such as 8000, not '{}'", shown(text))));
        }
        // The text has only digits, so a parse error means overflow, which is out of range as well.
        to_number(text)
            .and_then(Port::new)
            .ok_or_else(|| self.error(&format!("the {what} must be from 1 to 65535, not {}", shown(text))))
    }

    pub(super) fn number(&mut self, what: &str) -> Result<u64, UsageError> {
        let word = self.word(what)?;
        let digits = without_point(word.raw);
        let number = digits.parse::<u64>().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()));
        number.ok_or_else(|| self.error(&format!("the {what} must be a number such as 3, not '{}'", shown(word.raw))))
    }

    pub(super) fn seconds(&mut self) -> Result<Duration, UsageError> {
        self.seconds_up_to(MAX_TIME)
    }

    pub(super) fn seconds_up_to(&mut self, longest: Duration) -> Result<Duration, UsageError> {
        let word = self.word("number of seconds")?;
        duration::parse(word.raw).filter(|duration| *duration <= longest).ok_or_else(|| {
            self.error(&format!(
                "expected seconds from 0 to {}, such as 2, 0.5, 200ms or 5m, got '{}'",
                longest.as_secs(),
                shown(word.raw)
            ))
        })
    }

    /// A number of milliseconds, or a duration with a unit.
    pub(super) fn number_of_milliseconds(&mut self, what: &str) -> Result<u64, UsageError> {
        match self.peek().and_then(|word| duration::with_units(word.raw)).and_then(whole_milliseconds) {
            Some(ms) => self.word(what).map(|_| ms),
            None => self.number(what),
        }
    }

    /// A duration that must have a unit, such as `200ms` or `2s`.
    pub(super) fn milliseconds(&mut self, what: &str, longest: Duration) -> Result<u32, UsageError> {
        let word = self.word(what)?;
        let time = duration::with_units(word.raw).filter(|time| *time <= longest);
        time.and_then(whole_milliseconds).and_then(|ms| u32::try_from(ms).ok()).ok_or_else(|| {
            self.error(&format!(
                "expected a {what} of up to {}s, such as 200ms or 2s, got '{}'",
                longest.as_secs(),
                shown(word.raw)
            ))
        })
    }

    /// Parses a command whose only argument is a port.
    pub(super) fn only_port(&mut self, run: fn(&mut Lab, &Port) -> Ended) -> Result<Command, UsageError> {
        // `leader on 8001` reads as a question, so it must not transfer the leadership.
        if self.definition.name() != "leader" {
            self.takes("on");
        }
        let port = self.port("port")?;
        Ok(Command::new(format!("{} {port}", self.definition.name()), port, run))
    }

    /// Parses a command whose only argument is a string.
    pub(super) fn only_text(&mut self, what: &str, run: fn(&mut Lab, &String) -> Ended) -> Result<Command, UsageError> {
        let text = self.text(what)?;
        Ok(Command::new(format!("{} {}", self.definition.name(), word_of(&text)), text, run))
    }
}

/// [`Arguments::bare_value`] or [`Arguments::bare_text`].
type Bare<'a> = fn(&mut Arguments<'a>, &str, &str) -> Result<Literal, UsageError>;

fn whole_milliseconds(time: Duration) -> Option<u64> {
    u64::try_from(time.as_millis()).ok().filter(|ms| Duration::from_millis(*ms) == time)
}

/// Splits `<text> on <port>`.
pub(super) fn split_node(line: &str) -> Option<(&str, Port)> {
    let (before, port) = line.trim_end().rsplit_once(char::is_whitespace)?;
    let (text, on) = before.trim_end().rsplit_once(char::is_whitespace)?;
    on.eq_ignore_ascii_case("on").then_some((text.trim(), Port::new(to_number(port)?)?))
}
