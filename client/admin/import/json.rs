//! Splits JSON into its values without building them, so that an import holds one parsed record at a time.

use std::iter;

use serde::de::IgnoredAny;

/// The top-level values of a string, each with the line on which it starts. A syntax error is the last item.
pub(super) fn values(text: &str) -> impl Iterator<Item = Result<(usize, &str), String>> {
    let (mut rest, mut line) = (text, 1);
    iter::from_fn(move || {
        let start = rest.trim_start();
        line += line_feeds(&rest[..rest.len() - start.len()]);
        rest = "";
        Some(match first_value(start)? {
            Ok(value) => {
                let first_line = line;
                (rest, line) = (&start[value.len()..], line + line_feeds(value));
                Ok((first_line, value))
            }
            Err(error) if error.is_eof() => {
                Err(format!("line {line}: invalid JSON: the input ends inside this value, so it may be truncated"))
            }
            Err(error) => {
                let (why, last_line) = (reason(&error), line + error.line().saturating_sub(1));
                Err(format!("line {line}: invalid JSON: {why} at line {last_line} column {}", error.column()))
            }
        })
    })
}

/// The elements of a valid JSON array, or the alternating names and values of an object.
pub(super) fn elements(container: &str) -> impl Iterator<Item = &str> {
    let mut rest = container.get(1..).unwrap_or_default();
    iter::from_fn(move || {
        rest = rest.trim_start_matches([' ', '\t', '\n', '\r', ',', ':']);
        let element = first_value(rest)?.ok()?;
        rest = &rest[element.len()..];
        Some(element)
    })
}

/// The members of a valid value; none unless it is an object.
pub(super) fn members(value: &str) -> impl Iterator<Item = (String, &str)> {
    let mut parts = elements(if value.starts_with('{') { value } else { "" });
    iter::from_fn(move || Some((serde_json::from_str(parts.next()?).unwrap_or_default(), parts.next()?)))
}

/// Formats a JSON error without its line and column, because those are relative to the record and not to the file.
pub(super) fn reason(error: &serde_json::Error) -> String {
    let text = error.to_string();
    text.rsplit_once(" at line ").map_or(&*text, |(reason, _)| reason).to_owned()
}

fn first_value(text: &str) -> Option<serde_json::Result<&str>> {
    let mut stream = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    Some(stream.next()?.map(|_| &text[..stream.byte_offset()]))
}

fn line_feeds(text: &str) -> usize {
    text.matches('\n').count()
}
