//! Quotes and escapes users' text, so that neither a shell nor a terminal interprets it.

use std::borrow::Cow;

/// `text` as one word of a POSIX shell command.
#[must_use]
pub fn shell_word(text: &str) -> Cow<'_, str> {
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+=:,@%".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return Cow::Borrowed(text);
    }
    Cow::Owned(format!("'{}'", text.replace('\'', r"'\''")))
}

/// Whether a terminal may act on the character instead of showing it: C0 and C1 controls, Unicode's line and paragraph
/// separators, and its bidirectional controls.
#[must_use]
pub fn is_control(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// `text` with all [control characters](is_control) escaped, except line feeds and tabs. The escapes are JSON's, so a
/// JSON document keeps its meaning.
#[must_use]
pub fn escape_controls(text: &str) -> Cow<'_, str> {
    let needs_escape = |c: char| is_control(c) && !matches!(c, '\n' | '\t');
    if !text.contains(needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            '\r' => escaped.push_str("\\r"),
            c if needs_escape(c) => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
            c => escaped.push(c),
        }
    }
    Cow::Owned(escaped)
}
