//! HTML in which values cannot become markup.
//!
//! Every value is escaped. [`Html`] grows only by templates, which are `'static`, by values, which are escaped, by
//! other [`Html`], and by diagrams, which escape their own texts.

use std::fmt::{self, Display, Write as _};

use crate::lab::diagram::{Picture, svg};

/// A part of a page.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Html(String);

impl Html {
    pub(super) const fn new() -> Self {
        Self(String::new())
    }

    /// Appends a template. The escaped values replace its `{}`, in order.
    ///
    /// # Panics
    /// In debug builds, if the number of values differs from the number of `{}`.
    pub(super) fn fill(&mut self, template: &'static str, values: &[&dyn Display]) -> &mut Self {
        debug_assert_eq!(template.matches("{}").count(), values.len(), "{template}");
        let mut values = values.iter();
        for (at, literal) in template.split("{}").enumerate() {
            if at > 0
                && let Some(value) = values.next()
            {
                // Writing to a String fails only if the `Display` of the value fails; then the rest of the value is
                // left out.
                _ = write!(Escaping(&mut self.0), "{value}");
            }
            self.0.push_str(literal);
        }
        self
    }

    /// Appends a template without values.
    pub(super) fn raw(&mut self, literal: &'static str) -> &mut Self {
        self.0.push_str(literal);
        self
    }

    pub(super) fn push(&mut self, other: &Self) -> &mut Self {
        self.0.push_str(&other.0);
        self
    }

    /// Appends a space-time diagram with one row marked, below a copy of its lane names that does not scroll.
    pub(super) fn diagram(&mut self, picture: &Picture, marked: Option<usize>) {
        let mut drawn = svg::embedded(picture);
        if let Some(row) = marked {
            drawn = drawn.replace(
                &format!("<g class=\"r\" data-step=\"{row}\""),
                &format!("<g class=\"r now\" data-step=\"{row}\""),
            );
        }
        self.0.extend(["<div class=\"lanes\" aria-hidden=\"true\">", &svg::lane_names(picture), "</div>", &drawn]);
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    pub(super) fn into_string(self) -> String {
        self.0
    }
}

/// Escapes what is written through it, so that a browser reads it as plain text, as content and between quotes.
struct Escaping<'a>(&'a mut String);

impl fmt::Write for Escaping<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for char in text.chars() {
            match char {
                '&' => self.0.push_str("&amp;"),
                '<' => self.0.push_str("&lt;"),
                '>' => self.0.push_str("&gt;"),
                '"' => self.0.push_str("&quot;"),
                '\'' => self.0.push_str("&#39;"),
                // Browsers remove this character in some places and replace it in others.
                '\0' => self.0.push('\u{fffd}'),
                // A browser would turn a bare carriage return into a line feed.
                '\r' => self.0.push_str("&#13;"),
                char => self.0.push(char),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn escape(text: &str) -> String {
        let mut html = Html::new();
        html.fill("{}", &[&text]);
        html.into_string()
    }

    /// Decodes HTML like a browser. It accepts only the references that the escaping produces.
    fn unescape(html: &str) -> Option<String> {
        let mut out = String::new();
        let mut rest = html;
        while let Some(at) = rest.find('&') {
            out.push_str(&rest[..at]);
            let (reference, after) = rest[at + 1..].split_once(';')?;
            out.push(match reference {
                "amp" => '&',
                "lt" => '<',
                "gt" => '>',
                "quot" => '"',
                "#39" => '\'',
                "#13" => '\r',
                _ => return None,
            });
            rest = after;
        }
        out.push_str(rest);
        Some(out)
    }

    proptest! {
        #[test]
        fn what_is_escaped_is_only_text(text in any::<String>()) {
            let escaped = escape(&text);
            prop_assert!(!escaped.contains(['<', '>', '"', '\'', '\0', '\r']));
            prop_assert_eq!(unescape(&escaped), Some(text.replace('\0', "\u{fffd}")));
        }

        #[test]
        fn values_cannot_leave_their_places(a in "[<>&\"'{}/a-z=]{0,20}", b in any::<String>()) {
            let mut html = Html::new();
            html.fill("<p title=\"{}\">{}</p>", &[&a, &b]);
            let expected = format!("<p title=\"{}\">{}</p>", escape(&a), escape(&b));
            prop_assert_eq!(html.as_str(), expected);
            prop_assert_eq!(html.as_str().matches('<').count(), 2);
            prop_assert_eq!(html.as_str().matches('"').count(), 2);
        }
    }

    #[test]
    fn a_place_in_a_value_is_no_place() {
        let mut html = Html::new();
        html.fill("{}{}", &[&"{}", &5]);
        assert_eq!(html.as_str(), "{}5");
    }
}
