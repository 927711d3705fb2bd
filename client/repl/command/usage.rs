//! Usage errors: the message and hint for a line that does not parse.

use std::fmt;

use crate::console::SourceLocation;

/// The error for an invalid line. Its `Display` has a line for the message and one for the hint, without a final line
/// feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UsageError {
    pub(crate) message: String,
    /// A suggestion or usage line; may be empty.
    pub(crate) hint: String,
    /// The line's location in a script; `None` at the prompt.
    pub(crate) location: Option<SourceLocation>,
}

impl UsageError {
    /// An error without a location.
    pub(crate) fn new(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { message: message.into(), hint: hint.into(), location: None }
    }

    /// Adds the line's source location.
    pub(crate) fn at(mut self, source: &str, line: usize) -> Self {
        self.location = Some(SourceLocation { source: source.to_owned(), line });
        self
    }
}

impl fmt::Display for UsageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(location) = &self.location {
            write!(f, "{location}: ")?;
        }
        f.write_str(&self.message)?;
        if self.hint.is_empty() { Ok(()) } else { write!(f, "\n{}", self.hint) }
    }
}

impl std::error::Error for UsageError {}

/// `text` for quoting in a message: truncated, and with control characters escaped.
pub(crate) fn shown(text: &str) -> String {
    const LIMIT: usize = 40;
    let mut chars = text.chars();
    let mut shown = String::new();
    for c in chars.by_ref().take(LIMIT) {
        if c.is_control() { shown.extend(c.escape_default()) } else { shown.push(c) }
    }
    if chars.next().is_some() {
        shown.push('…');
    }
    shown
}
