//! Usage errors: the message and hint for a line that does not parse.

use std::fmt;

use crate::console::SourceLocation;

/// A line that is no command. Its `Display` has a line for the message and one for the hint, without a line feed at the
/// end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UsageError {
    /// What was wrong.
    pub(crate) message: String,
    /// What to type instead; may be empty.
    pub(crate) hint: String,
    /// Where it stood; `None` at the prompt.
    pub(crate) location: Option<SourceLocation>,
}

impl UsageError {
    /// An error with its hint, not yet placed anywhere.
    pub(crate) fn new(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { message: message.into(), hint: hint.into(), location: None }
    }

    /// The same error, with the place where the line stood.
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

/// `text` as a message may repeat it: short, and without characters that steer a terminal.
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
