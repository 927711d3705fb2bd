//! Strings with names in braces, such as `SET {value}`. Unlike a regular expression, a template can also be filled in.

use std::str::FromStr;

use regex::Regex;

use super::{Bindings, NAMES, Name};
use crate::wire::{from_text, to_text};

/// Matches any substring.
const ANY: Name = "_";

#[derive(Clone, Debug)]
pub(crate) struct Template {
    start: String,
    /// Each name, with the literal text after it.
    parts: Vec<(Name, String)>,
    regex: Regex,
}

impl Template {
    pub(super) fn bind(&self, text: &str, mut known: Bindings) -> Option<Bindings> {
        let groups = self.regex.captures(text)?;
        known.extend(self.parts.iter().zip(1..).map(|((name, _), group)| (*name, from_text(&groups[group]))));
        Some(known)
    }

    pub(super) fn build(&self, known: &Bindings, escape: fn(String) -> String) -> Option<String> {
        self.parts.iter().try_fold(self.start.clone(), |text, (name, literal)| {
            Some(text + &escape(to_text(known.get(name)?)) + literal)
        })
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.parts.iter().any(|(own, _)| *own == name)
    }
}

impl FromStr for Template {
    type Err = String;

    /// Braces without a known name are literal.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut chunks = text.split('{');
        let (mut start, mut parts) = (chunks.next().unwrap_or_default().to_owned(), Vec::<(Name, String)>::new());
        for chunk in chunks {
            let named = |name| Some((name, chunk.strip_prefix(name)?.strip_prefix('}')?.to_owned()));
            match NAMES.into_iter().chain([ANY]).find_map(named) {
                Some(part) => parts.push(part),
                None => parts.last_mut().map_or(&mut start, |(_, literal)| literal).extend(["{", chunk]),
            }
        }
        let literals = [&start].into_iter().chain(parts.iter().map(|(_, literal)| literal));
        let escaped: Vec<_> = literals.map(|literal| regex::escape(literal)).collect();
        let regex = Regex::new(&format!(r"(?s)^{}\s*$", escaped.join("(.*?)"))).map_err(|error| error.to_string())?;
        Ok(Self { start, parts, regex })
    }
}
