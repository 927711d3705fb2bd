//! The tokenizer: splits a line into words, and is the only code that handles quotes.
//!
//! The parser, completion and hints all use [`Words`], so they agree on where a quoted value ends. A quote is special only
//! at the start of a word: `it's` is a plain word.

use std::borrow::Cow;
use std::ops::Range;

/// The quoting of a word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// Without quotes.
    Bare,
    /// In closed quotes, with no text attached after them.
    Quoted,
    /// In an unterminated quote, which extends to the end of the line.
    Open,
    /// In closed quotes with text attached after them, as in `"a"b`.
    Glued,
}

/// One word of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Word<'a> {
    /// Its byte offset in the line.
    pub(crate) start: usize,
    /// The word as typed, with its quotes.
    pub(crate) raw: &'a str,
    pub(crate) shape: Shape,
}

impl Word<'_> {
    /// Its bytes in the line.
    pub(crate) const fn span(&self) -> Range<usize> {
        self.start..self.start + self.raw.len()
    }

    /// Whether this is the bare word `keyword`, ignoring case.
    pub(crate) fn is(&self, keyword: &str) -> bool {
        self.shape == Shape::Bare && self.raw.eq_ignore_ascii_case(keyword)
    }
}

/// Whether a bare word looks like a long option.
pub(crate) fn is_option(word: &str) -> bool {
    word.strip_prefix('-').is_some_and(is_short_option)
}

/// Whether it looks like an option with one dash, as Consul writes them.
pub(crate) fn is_short_option(word: &str) -> bool {
    word.strip_prefix('-').is_some_and(|name| name.starts_with(|c: char| c.is_ascii_alphabetic()))
}

/// A lazy iterator over the words of a line.
#[derive(Clone, Debug)]
pub(crate) struct Words<'a> {
    line: &'a str,
    at: usize,
    quotes: bool,
}

impl<'a> Words<'a> {
    /// Starts at the beginning of `line`.
    pub(crate) fn new(line: &'a str) -> Self {
        Self { line, at: 0, quotes: true }
    }

    /// The whole line.
    pub(crate) const fn line(&self) -> &'a str {
        self.line
    }

    /// Disables quoting for the remaining words: inside a bare value of several words a quote is a plain character.
    pub(crate) fn without_quotes(self) -> Self {
        Self { quotes: false, ..self }
    }

    /// Consumes the rest of the line.
    pub(crate) fn finish(&mut self) {
        self.at = self.line.len();
    }

    /// Skips the `name=` that the next word starts with, so that its value is the next word.
    pub(crate) fn skip_name(&mut self, name: &str) -> bool {
        let Some(word) = self.clone().next() else { return false };
        let is_named =
            word.raw.split_once('=').is_some_and(|(own, value)| own.eq_ignore_ascii_case(name) && !value.is_empty());
        if is_named {
            self.at = word.start + name.len() + 1;
        }
        is_named
    }

    /// Whether the next word starts with a quote.
    pub(crate) fn at_quote(&self) -> bool {
        self.rest().trim_start().starts_with(['"', '\''])
    }

    /// The unconsumed part of the line.
    pub(crate) fn rest(&self) -> &'a str {
        // `at` is 0 or the end of a word, and so on a character boundary.
        &self.line[self.at..]
    }
}

impl<'a> Iterator for Words<'a> {
    type Item = Word<'a>;

    fn next(&mut self) -> Option<Word<'a>> {
        let rest = self.rest();
        let trimmed = rest.trim_start();
        let start = self.at + (rest.len() - trimmed.len());
        let (length, shape) = match trimmed.chars().next()? {
            quote @ ('"' | '\'') if self.quotes => measure_quoted(trimmed, quote),
            _ => (bare_length(trimmed), Shape::Bare),
        };
        self.at = start + length;
        Some(Word { start, raw: &trimmed[..length], shape })
    }
}

/// The length and shape of the quoted word at the start of `text`.
fn measure_quoted(text: &str, quote: char) -> (usize, Shape) {
    let Some(closed) = closing_quote(text, quote) else {
        return (text.trim_end().len(), Shape::Open);
    };
    match bare_length(&text[closed..]) {
        0 => (closed, Shape::Quoted),
        glued => (closed + glued, Shape::Glued),
    }
}

/// The byte after the quote that closes the one at the start of `text`.
fn closing_quote(text: &str, quote: char) -> Option<usize> {
    let mut chars = text.char_indices().skip(1);
    while let Some((at, c)) = chars.next() {
        if c == quote {
            return Some(at + quote.len_utf8());
        }
        if c == '\\' && quote == '"' {
            chars.next();
        }
    }
    None
}

/// The length of `text` up to its first white space.
fn bare_length(text: &str) -> usize {
    text.find(char::is_whitespace).unwrap_or(text.len())
}

/// The unescaped content of a word of shape [`Shape::Quoted`]; `Err` holds the character of an unknown escape.
pub(crate) fn unquote(raw: &str) -> Result<Cow<'_, str>, char> {
    // The shape guarantees a one-byte quote at each end.
    let inner = &raw[1..raw.len() - 1];
    if raw.starts_with('\'') || !inner.contains('\\') {
        return Ok(Cow::Borrowed(inner));
    }
    let mut plain = String::with_capacity(inner.len());
    let mut chars = inner.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            plain.push(c);
            continue;
        }
        // A backslash is never last: it would have escaped the closing quote.
        match chars.next().unwrap_or('\\') {
            'n' => plain.push('\n'),
            't' => plain.push('\t'),
            'r' => plain.push('\r'),
            c @ ('"' | '\\') => plain.push(c),
            other => return Err(other),
        }
    }
    Ok(Cow::Owned(plain))
}

/// `text` in double quotes; the inverse of [`unquote`].
pub(crate) fn quote(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for c in text.chars() {
        match c {
            '"' => quoted.push_str("\\\""),
            '\\' => quoted.push_str("\\\\"),
            '\n' => quoted.push_str("\\n"),
            '\t' => quoted.push_str("\\t"),
            '\r' => quoted.push_str("\\r"),
            other => quoted.push(other),
        }
    }
    quoted.push('"');
    quoted
}
