//! Reads a command's arguments word by word, and builds the usage errors.
//!
//! A bare word that looks like an option is never taken for a name or a value: it is an option of the command, or an
//! error. Quotes make it data, and so does an earlier `--`.

use std::time::Duration;

use super::values::{to_duration, whole_number};
use super::words::{self, Shape, Word, Words, is_option, is_short_option};
use super::{Command, Definition, Ended, Lab, Literal, Port, UsageError, shown, word_of};

/// The longest time that anything may be asked to take: a day.
pub(super) const MAX_TIME: Duration = Duration::from_secs(86_400);

/// The words that are still to be read. Most methods take a word, and what it is called if it is missing or wrong.
pub(crate) struct Arguments<'a> {
    pub(super) words: Words<'a>,
    pub(super) definition: &'static Definition,
    /// Whether the words are the program's arguments, and not a line.
    pub(super) is_subcommand: bool,
    /// Whether a `--` has ended the options.
    pub(super) is_past_options: bool,
    /// See [`Command::reads_stdin`].
    pub(super) reads_stdin: bool,
    /// See [`Command::ends_with_node`].
    pub(super) ends_with_node: Option<Port>,
}

impl<'a> Arguments<'a> {
    pub(super) const fn new(words: Words<'a>, definition: &'static Definition, is_subcommand: bool) -> Self {
        Self { words, definition, is_subcommand, is_past_options: false, reads_stdin: false, ends_with_node: None }
    }

    /// A mistake; the hint is how the command is used.
    pub(super) fn error(&self, message: &str) -> UsageError {
        UsageError::new(message, format!("usage: {}", self.definition.usage))
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.words.rest().trim_start().is_empty()
    }

    /// Nothing may follow; `what` is where it would stand.
    pub(super) fn end(&mut self, what: &str) -> Result<(), UsageError> {
        match self.words.next() {
            None => Ok(()),
            Some(word) if is_option(word.raw) && !self.is_past_options => Err(self.unknown_option(word.raw)),
            Some(word) => Err(self.error(&format!("unexpected argument '{}' {what}", shown(word.raw)))),
        }
    }

    /// The next word, which stays.
    pub(super) fn peek(&self) -> Option<Word<'a>> {
        self.words.clone().next()
    }

    /// Takes the next word if it is this one, in any case.
    pub(super) fn takes(&mut self, keyword: &str) -> bool {
        let is_next = self.peek().is_some_and(|word| word.is(keyword)) && !(self.is_past_options && is_option(keyword));
        if is_next {
            self.words.next();
        }
        is_next
    }

    /// Takes an option that has a value, as `--name value` or `--name=value`. The value is the next word.
    pub(super) fn option(&mut self, name: &str) -> bool {
        self.takes(name) || !self.is_past_options && self.words.skip_name(name)
    }

    /// Takes a `--` that more words follow.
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
            self.is_past_options = true;
            while !self.is_at_end() {
                program.push(self.text("argument")?);
            }
            if program.is_empty() {
                return Err(self.error("expected a command after '--'"));
            }
        }
        Ok(program)
    }

    /// One of these words, in any case.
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

    /// A value of one word or one quoted text.
    pub(super) fn value(&mut self, what: &str) -> Result<Literal, UsageError> {
        self.skip_separator();
        let word = self.word(what)?;
        self.reject_options([word.raw].into_iter())?;
        match word.shape {
            Shape::Bare => Ok(Literal::bare(word.raw)),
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

    /// One word that is a text, whatever it looks like.
    pub(super) fn text(&mut self, what: &str) -> Result<String, UsageError> {
        match self.peek() {
            Some(word) if is_short_option(word.raw) && !self.is_past_options => Err(self.unknown_option(word.raw)),
            _ => self.value(what).map(Literal::into_text),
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
        match self.file()? {
            Some(file) => Ok(file),
            None => self.rest_as(what, Self::bare_value),
        }
    }

    /// Prose: the rest of the line as typed, or one quoted string.
    pub(super) fn rest_as_text(&mut self, what: &str) -> Result<String, UsageError> {
        self.rest_as(what, Self::bare_text).map(Literal::into_text)
    }

    fn rest_as(&mut self, what: &str, bare: Bare<'a>) -> Result<Literal, UsageError> {
        self.skip_separator();
        if self.words.at_quote() {
            let value = self.value(what)?;
            if !self.is_at_end() {
                self.reject_options(self.words.rest().split_whitespace())?;
                return Err(self.error(&format!("unexpected text after the closing quote; quote the whole {what}")));
            }
            return Ok(value);
        }
        let rest = self.rest();
        self.ends_with_node = split_node(rest).map(|(_, port)| port);
        bare(self, rest, what)
    }

    /// Like the above, for a command that may end with `on <port>`.
    pub(super) fn rest_and_node(&mut self, what: &str, bare: Bare<'a>) -> Result<(Literal, Option<Port>), UsageError> {
        self.skip_separator();
        if self.words.at_quote() {
            return Ok((self.value(what)?, self.on_node()?));
        }
        let rest = self.rest();
        let (text, on) = split_node(rest).unzip();
        Ok((bare(self, text.unwrap_or(rest), what)?, on))
    }

    /// `on <port>`, or nothing.
    pub(super) fn on_node(&mut self) -> Result<Option<Port>, UsageError> {
        if self.is_at_end() {
            return Ok(None);
        }
        self.keyword(&["on"])?;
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
    pub(super) fn bare_value(&self, text: &str, what: &str) -> Result<Literal, UsageError> {
        self.reject_options(text.split_whitespace())?;
        self.bare_text(text, what)
    }

    /// Unquoted prose, which may mention an option after its first word.
    pub(super) fn bare_text(&self, text: &str, what: &str) -> Result<Literal, UsageError> {
        self.reject_options(text.split_whitespace().take(1))?;
        if text.is_empty() {
            return Err(self.error(&format!("the {what} is missing; use \"\" for the empty string")));
        }
        // Those quotes were added when the arguments were joined.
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
        // Only digits: what does not fit into the number is too large for a port as well.
        whole_number(text)
            .and_then(Port::new)
            .ok_or_else(|| self.error(&format!("the {what} must be from 1 to 65535, not {}", shown(text))))
    }

    pub(super) fn number(&mut self, what: &str) -> Result<u64, UsageError> {
        let word = self.word(what)?;
        let digits = word.raw.bytes().all(|byte| byte.is_ascii_digit());
        digits
            .then(|| word.raw.parse().ok())
            .flatten()
            .ok_or_else(|| self.error(&format!("the {what} must be a number such as 3, not '{}'", shown(word.raw))))
    }

    pub(super) fn seconds(&mut self) -> Result<Duration, UsageError> {
        self.seconds_up_to(MAX_TIME)
    }

    pub(super) fn seconds_up_to(&mut self, longest: Duration) -> Result<Duration, UsageError> {
        let word = self.word("number of seconds")?;
        to_duration(word.raw).filter(|duration| *duration <= longest).ok_or_else(|| {
            self.error(&format!(
                "expected seconds from 0 to {}, such as 2 or 0.5, got '{}'",
                longest.as_secs(),
                shown(word.raw)
            ))
        })
    }

    /// `200ms` or `2s`.
    pub(super) fn milliseconds(&mut self, what: &str, longest: Duration) -> Result<u32, UsageError> {
        let word = self.word(what)?;
        let number = |unit| word.raw.strip_suffix(unit).and_then(whole_number);
        let ms = number("ms").or_else(|| number("s")?.checked_mul(1000));
        ms.filter(|ms| Duration::from_millis((*ms).into()) <= longest).ok_or_else(|| {
            self.error(&format!(
                "expected a {what} of up to {}s, such as 200ms or 2s, got '{}'",
                longest.as_secs(),
                shown(word.raw)
            ))
        })
    }

    /// A command that takes a port and nothing else.
    pub(super) fn only_port(&mut self, run: fn(&mut Lab, &Port) -> Ended) -> Result<Command, UsageError> {
        let port = self.port("port")?;
        Ok(Command::new(format!("{} {port}", self.definition.name()), port, run))
    }

    /// A command that takes one text and nothing else.
    pub(super) fn only_text(&mut self, what: &str, run: fn(&mut Lab, &String) -> Ended) -> Result<Command, UsageError> {
        let text = self.text(what)?;
        Ok(Command::new(format!("{} {}", self.definition.name(), word_of(&text)), text, run))
    }
}

/// [`Arguments::bare_value`] or [`Arguments::bare_text`].
type Bare<'a> = fn(&Arguments<'a>, &str, &str) -> Result<Literal, UsageError>;

/// Splits `<text> on <port>`.
fn split_node(line: &str) -> Option<(&str, Port)> {
    let (before, port) = line.rsplit_once(char::is_whitespace)?;
    let (text, on) = before.trim_end().rsplit_once(char::is_whitespace)?;
    on.eq_ignore_ascii_case("on").then_some((text.trim(), Port::new(whole_number(port)?)?))
}
