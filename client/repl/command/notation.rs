//! Formats values that appear together, so that different ones never look alike.

use std::collections::HashMap;

use synod::protocol::types::Value;
use synod::protocol::values::{self, shown, shown_value, unambiguous};
use synod::xmlrpc::{self, from_fragment};
use unicode_width::UnicodeWidthChar;

use crate::console::one_line;

/// How the values of one message or table are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Notation {
    /// Without types: the integer 5 and the string "5" are both `5`.
    Plain,
    /// Strings are quoted, invisible characters are escaped, and bytes and dates are tagged.
    Exact,
    /// For a stream, whose later values are still unknown. A value is marked only if it could be mistaken for a
    /// different value.
    Stream,
}

impl Notation {
    /// Chooses `Plain`, unless two different values would look alike in plain notation.
    pub(crate) fn of<'a>(values: impl IntoIterator<Item = &'a Value>) -> Self {
        Self::of_displayed(values.into_iter().map(|value| (value.as_str(), shown(value))))
    }

    pub(crate) fn of_strings<'a>(strings: impl IntoIterator<Item = &'a str>) -> Self {
        Self::of_displayed(strings.into_iter().map(|text| (text, text.to_owned())))
    }

    /// Chooses the notation from each value's exact form and its plain display text.
    fn of_displayed<'a>(values: impl Iterator<Item = (&'a str, String)>) -> Self {
        let (mut seen, mut has_combining_accent) = (HashMap::new(), false);
        for (identity, text) in values {
            // A letter with a combining accent looks like the precomposed letter.
            has_combining_accent |= text.contains(|c| matches!(c, '\u{300}'..='\u{36f}'));
            if *seen.entry(appearance(&text)).or_insert(identity) != identity {
                return Self::Exact;
            }
        }
        if has_combining_accent && seen.len() > 1 { Self::Exact } else { Self::Plain }
    }

    /// A value as a cell of a table.
    pub(crate) fn cell(self, value: &Value) -> String {
        match (self, from_fragment(value.as_str())) {
            (Self::Exact, Ok(value)) => exact_value(&value),
            (Self::Stream, _) => one_line(&unambiguous(value)),
            _ => one_line(&shown(value)),
        }
    }

    pub(crate) fn string_cell(self, text: &str) -> String {
        if self == Self::Exact { exact_string(text) } else { one_line(text) }
    }

    /// A value inside a sentence.
    pub(crate) fn quoted(self, value: &Value) -> String {
        match self {
            Self::Plain => format!("'{}'", self.cell(value)),
            Self::Exact => self.cell(value),
            Self::Stream => one_line(&values::quoted(&unambiguous(value))),
        }
    }
}

/// The visible form of a string in a table.
fn appearance(text: &str) -> String {
    let line = one_line(text);
    let visible = line.trim().chars().filter(|c| c.width() != Some(0));
    visible.map(|c| if c.is_whitespace() { ' ' } else { c }).collect()
}

/// The recursion is bounded, because the codec limits the nesting depth of values.
fn exact_value(value: &xmlrpc::Value) -> String {
    match value {
        xmlrpc::Value::String(text) => exact_string(text),
        xmlrpc::Value::Base64(_) => format!("base64({})", shown_value(value)),
        xmlrpc::Value::DateTime(_) => format!("date({})", shown_value(value)),
        xmlrpc::Value::Array(items) => format!("[{}]", items.iter().map(exact_value).collect::<Vec<_>>().join(", ")),
        xmlrpc::Value::Struct(members) => {
            let members = members.iter().map(|(name, item)| format!("{}: {}", exact_string(name), exact_value(item)));
            format!("{{{}}}", members.collect::<Vec<_>>().join(", "))
        }
        _ => shown_value(value),
    }
}

fn exact_string(text: &str) -> String {
    let mut quoted = String::from('"');
    for c in text.chars() {
        let is_invisible = c.is_control() || c.width() == Some(0) || c.is_whitespace() && c != ' ';
        if is_invisible || matches!(c, '"' | '\\') { quoted.extend(c.escape_default()) } else { quoted.push(c) }
    }
    quoted + "\""
}

#[cfg(test)]
mod tests {
    use super::*;

    fn string(text: &str) -> Value {
        Value::new(&xmlrpc::to_fragment(&text.into()).unwrap())
    }

    #[test]
    fn values_that_look_alike_use_exact_notation() {
        let of = Value::new;
        for (first, second, expected) in [
            (of("<int>5</int>"), string("5"), ["5", r#""5""#]),
            (of("<boolean>1</boolean>"), string("true"), ["true", r#""true""#]),
            (of("<double>1.5</double>"), string("1.5"), ["1.5", r#""1.5""#]),
            (of("<base64>aGk=</base64>"), string("aGk="), ["base64(aGk=)", r#""aGk=""#]),
            (of("<array><data></data></array>"), string("[]"), ["[]", r#""[]""#]),
            (string("a"), string("a "), [r#""a""#, r#""a ""#]),
            (string("a\n"), string(r"a\n"), [r#""a\n""#, r#""a\\n""#]),
            (string("a b"), string("a\u{a0}b"), [r#""a b""#, r#""a\u{a0}b""#]),
            (string("ab"), string("a\u{200b}b"), [r#""ab""#, r#""a\u{200b}b""#]),
            (string("é"), string("e\u{301}"), [r#""é""#, r#""e\u{301}""#]),
        ] {
            let notation = Notation::of([&first, &second]);
            assert_eq!([notation.cell(&first), notation.quoted(&second)], expected);
        }
    }

    #[test]
    fn distinguishable_values_use_plain_notation() {
        let values = [Value::new("<int>5</int>"), string("6"), string("6")];
        assert_eq!(values.each_ref().map(|value| Notation::of(&values).quoted(value)), ["'5'", "'6'", "'6'"]);
    }
}
