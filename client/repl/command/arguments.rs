//! Reads a command's arguments word by word, and builds the usage errors.

use std::time::Duration;

use super::values::{to_duration, whole_number};
use super::words::{self, Shape, Word, Words};
use super::{Command, Definition, Ended, Lab, Literal, Port, UsageError, shown, word_of};

/// The longest time that anything may be asked to take: a day.
pub(super) const MAX_TIME: Duration = Duration::from_secs(86_400);

/// The words that are still to be read. Most methods take a word, and what it is called if it is missing or wrong.
pub(crate) struct Arguments<'a> {
    pub(super) words: Words<'a>,
    pub(super) definition: &'static Definition,
}

impl<'a> Arguments<'a> {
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
            Some(word) => Err(self.error(&format!("unexpected argument '{}' {what}", shown(word.raw)))),
        }
    }

    /// The next word, which stays.
    pub(super) fn peek(&self) -> Option<Word<'a>> {
        self.words.clone().next()
    }

    /// Takes the next word if it is this one, in any case.
    pub(super) fn takes(&mut self, keyword: &str) -> bool {
        let is_next = self.peek().is_some_and(|word| word.is(keyword));
        if is_next {
            self.words.next();
        }
        is_next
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
        let word = self.word(what)?;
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
        self.value(what).map(Literal::into_text)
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

    /// Everything up to the end of the line as typed, or one quoted text.
    pub(super) fn rest_of_line(&mut self, what: &str) -> Result<Literal, UsageError> {
        if self.words.at_quote() {
            let value = self.value(what)?;
            if !self.is_at_end() {
                return Err(self.error(&format!("unexpected text after the closing quote; quote the whole {what}")));
            }
            return Ok(value);
        }
        let rest = self.rest();
        self.unless_empty(rest, what)
    }

    /// A bare value that may have several words.
    pub(super) fn unless_empty(&self, text: &str, what: &str) -> Result<Literal, UsageError> {
        if text.is_empty() {
            return Err(self.error(&format!("the {what} is missing; use \"\" for the empty string")));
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
        let word = self.word("number of seconds")?;
        to_duration(word.raw).filter(|duration| *duration <= MAX_TIME).ok_or_else(|| {
            self.error(&format!(
                "expected seconds from 0 to {}, such as 2 or 0.5, got '{}'",
                MAX_TIME.as_secs(),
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
