//! Parses and formats arguments: values, strings, numbers and durations.

use std::fmt;
use std::time::Duration;

use synod::protocol::types::Value;
use synod::xmlrpc::{self, to_fragment};

use super::doubts::needs_quotes;
use super::words::{is_option, is_short_option, quote};
use crate::cluster::failed::Failed;
use crate::console::one_line;
use crate::value;

/// A parsed value. Its `Display` is the input syntax: strings are quoted where needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Literal {
    /// A bare word that is exactly how an `i64` is printed: `5`, `-3`, `0`.
    Int(i64),
    /// Everything else, including `007`, `+5`, `-0` and anything in quotes.
    Text(String),
    /// The bytes of this file, or of stdin for `-`. They are read when the command runs.
    File(String),
    /// The value comes from stdin because a subcommand omitted it. Empty input is an error: an unset shell variable may
    /// have caused the omission.
    Piped,
}

impl Literal {
    /// Interprets unquoted text. Only a canonical decimal is a number, so that a value prints as it was typed.
    pub(super) fn bare(text: &str) -> Self {
        match text.parse::<i64>() {
            Ok(number) if number.to_string() == text => Self::Int(number),
            _ => Self::Text(text.to_owned()),
        }
    }

    /// The literal as a string, even if it is a number.
    pub(super) fn into_text(self) -> String {
        match self {
            Self::Int(number) => number.to_string(),
            Self::Text(text) | Self::File(text) => text,
            Self::Piped => "-".to_owned(),
        }
    }

    /// The value's description in a confirmation. The content of a file may be large or secret, so it is not repeated.
    pub(super) fn summary(&self) -> String {
        match self {
            Self::File(path) if path != "-" => format!("set from {}", one_line(path)),
            Self::File(_) | Self::Piped => "set from stdin".to_owned(),
            Self::Int(number) => format!("'{number}'"),
            Self::Text(text) if matches!(Self::bare(text), Self::Int(_)) => format!("the string '{text}'"),
            Self::Text(text) => in_quotes(text),
        }
    }

    /// Encodes the value as nodes store it. Fails for a string with characters that XML cannot carry.
    pub(crate) fn encoded(&self) -> Result<Value, Failed> {
        let read = |path: &str| {
            value::read(path)
                .map_err(|error| Failed::usage(format!("cannot read the value from {path}: {error}; nothing was done")))
        };
        let value = match self {
            Self::Int(number) => xmlrpc::Value::Int(*number),
            Self::Text(text) => xmlrpc::Value::String(text.clone()),
            Self::File(path) => read(path)?,
            Self::Piped => Some(read("-")?).filter(|value| *value != xmlrpc::Value::from("")).ok_or_else(|| {
                Failed::usage("the value is missing, and stdin is empty; nothing was done; pass - to allow that")
            })?,
        };
        let fragment = to_fragment(&value)
            .map_err(|error| Failed::usage(format!("the value cannot be sent: {error}; nothing was done")))?;
        Ok(Value::new(&fragment))
    }
}

impl fmt::Display for Literal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(number) => number.fmt(f),
            Self::Text(text) if is_plain(text) && !is_option(text) && matches!(Self::bare(text), Self::Text(_)) => {
                f.write_str(text)
            }
            Self::Text(text) => f.write_str(&quote(text)),
            Self::File(path) => write!(f, "--from {}", word_of(path)),
            Self::Piped => f.write_str("--from -"),
        }
    }
}

/// `text` in a confirmation. In single quotes a backslash is a backslash, as in the shell's input.
pub(super) fn in_quotes(text: &str) -> String {
    if !text.contains(char::is_control) {
        return format!("'{text}'");
    }
    let escapes = [('\n', "\\n is a line feed"), ('\t', "\\t is a tab"), ('\r', "\\r is a carriage return")];
    let mut meanings = escapes.iter().filter(|(c, _)| text.contains(*c)).map(|(_, meaning)| *meaning);
    format!("{} [{}]", one_line(&quote(text)), meanings.next().unwrap_or("with escapes"))
}

/// Whether `text`, typed without quotes, is one word.
pub(super) fn is_bare(text: &str) -> bool {
    !text.is_empty() && !text.starts_with(['"', '\'']) && !text.contains(|c: char| c.is_whitespace() || c.is_control())
}

/// Whether `text`, typed without quotes, is one word that nobody could take for syntax.
fn is_plain(text: &str) -> bool {
    is_bare(text) && text != "--" && !needs_quotes(text)
}

/// Spells a string argument as one word, quoted if needed. Digits need no quotes here.
pub(crate) fn word_of(text: &str) -> String {
    if is_option(text) || is_short_option(text) { quote(text) } else { argument_of(text) }
}

/// Like [`word_of`], after `--`, where nothing is an option.
fn argument_of(text: &str) -> String {
    if is_plain(text) { text.to_owned() } else { quote(text) }
}

/// Formats a program as ` -- program argument…`; empty if there is no program.
pub(super) fn and_program(program: &[String]) -> String {
    let words: Vec<String> = program.iter().map(|word| argument_of(word)).collect();
    and((!words.is_empty()).then(|| format!("-- {}", words.join(" "))))
}

/// `word` with a leading space, or an empty string.
pub(super) fn and<T: fmt::Display>(word: Option<T>) -> String {
    word.map_or_else(String::new, |word| format!(" {word}"))
}

/// The inverse of [`crate::duration::seconds`].
pub(super) fn decimal_seconds(duration: Duration) -> String {
    match duration.subsec_nanos() {
        0 => duration.as_secs().to_string(),
        nanos => format!("{}.{nanos:09}", duration.as_secs()).trim_end_matches('0').to_owned(),
    }
}
