//! Parses patterns.

use std::str::FromStr;

use regex::Regex;
use synod_xmlrpc::Value;

use super::{Encoding, LISTS, Member, NAMES, Pattern};

/// Bounds the recursion of the parser.
const MAX_BYTES: usize = 500;

/// The text that is left to read.
pub(super) struct Parser<'a>(&'a str);

impl<'a> Parser<'a> {
    pub(super) fn whole<T>(text: &'a str, read: impl Fn(&mut Self) -> Result<T, String>) -> Result<T, String> {
        if text.len() > MAX_BYTES {
            return Err(format!("a pattern must be at most {MAX_BYTES} bytes long"));
        }
        let mut parser = Self(text.trim());
        let found = read(&mut parser).map_err(|why| format!("in \"{text}\": {why}"))?;
        if parser.0.is_empty() { Ok(found) } else { Err(format!("in \"{text}\": {}", parser.expected("the end"))) }
    }

    pub(super) fn pattern(&mut self) -> Result<Pattern, String> {
        let first = if self.eat('[') {
            Pattern::Array(self.list(']', Self::pattern)?)
        } else if self.eat('{') {
            Pattern::Struct(self.list('}', Self::member)?)
        } else if self.eat('/') {
            Pattern::Text(Regex::new(self.until('/')?).map_err(|error| error.to_string())?)
        } else if let Some(text) = self.quoted() {
            Pattern::Literal(text?.into())
        } else {
            let word = self.word()?;
            if self.eat('(') { self.function(word)? } else { parse_word(word)? }
        };
        Ok(if self.eat('|') { Pattern::Either(Box::new([first, self.pattern()?])) } else { first })
    }

    /// `method(arguments)`
    pub(super) fn call(&mut self) -> Result<(&'a str, Vec<Pattern>), String> {
        let method = self.word()?;
        self.expect('(')?;
        Ok((method, self.list(')', Self::pattern)?))
    }

    /// Continues after `name(`.
    fn function(&mut self, name: &str) -> Result<Pattern, String> {
        let pattern = if name == "text" {
            Pattern::Template(self.quoted().ok_or_else(|| self.expected("a quoted string"))??.parse()?)
        } else if let Some(list) = LISTS.into_iter().find(|list| *list == name) {
            Pattern::Servers(list, Box::new(self.pattern()?))
        } else if let Some((_, encoding)) = Encoding::NAMED.into_iter().find(|(known, _)| *known == name) {
            Pattern::Encoded(encoding, Box::new(self.pattern()?))
        } else {
            return Err(format!("unknown function '{name}'; expected text, base64, bytes, json, others or peers"));
        };
        self.expect(')').map(|()| pattern)
    }

    fn quoted(&mut self) -> Option<Result<&'a str, String>> {
        let quote = ['\'', '"'].into_iter().find(|&quote| self.eat(quote))?;
        Some(self.until(quote))
    }

    fn member(&mut self) -> Result<Member, String> {
        let (name, is_optional) = (self.quoted().unwrap_or_else(|| self.word())?.to_owned(), self.eat('?'));
        self.expect(':')?;
        Ok(Member { name, is_optional, pattern: self.pattern()? })
    }

    fn list<T>(&mut self, end: char, item: fn(&mut Self) -> Result<T, String>) -> Result<Vec<T>, String> {
        let mut items = Vec::new();
        while !self.eat(end) {
            if !items.is_empty() && !self.eat(',') {
                return Err(self.expected(&format!("',' or '{end}'")));
            }
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn word(&mut self) -> Result<&'a str, String> {
        let text = self.0.trim_start();
        self.0 = text.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "_.-".contains(c));
        Some(&text[..text.len() - self.0.len()]).filter(|word| !word.is_empty()).ok_or_else(|| self.expected("a name"))
    }

    fn until(&mut self, end: char) -> Result<&'a str, String> {
        let (inner, rest) = self.0.split_once(end).ok_or_else(|| format!("missing closing {end}"))?;
        self.0 = rest;
        Ok(inner)
    }

    fn eat(&mut self, sign: char) -> bool {
        self.0.trim_start().strip_prefix(sign).map(|rest| self.0 = rest).is_some()
    }

    fn expect(&mut self, sign: char) -> Result<(), String> {
        if self.eat(sign) { Ok(()) } else { Err(self.expected(&format!("'{sign}'"))) }
    }

    fn expected(&self, what: &str) -> String {
        match self.0.trim_start() {
            "" => format!("expected {what} at the end"),
            rest => format!("expected {what} before \"{rest}\""),
        }
    }
}

fn parse_word(word: &str) -> Result<Pattern, String> {
    fn literal<T: FromStr + Into<Value>>(word: &str) -> Option<Pattern> {
        word.parse::<T>().ok().map(|value| Pattern::Literal(value.into()))
    }
    let known = match word {
        "_" => Some(Pattern::Any),
        "fault" => Some(Pattern::Fault),
        "nil" => Some(Pattern::Literal(Value::Nil)),
        "-value" => Some(Pattern::Encoded(Encoding::Negated, Box::new(Pattern::Name("value")))),
        _ => match LISTS.into_iter().find(|list| *list == word) {
            Some(list) => Some(Pattern::Servers(list, Box::new(Pattern::Name("address")))),
            None => NAMES.into_iter().find(|name| *name == word).map(Pattern::Name),
        },
    };
    known.or_else(|| [literal::<bool>, literal::<i64>, literal::<f64>].iter().find_map(|read| read(word))).ok_or_else(
        || {
            format!(
                "unknown name '{word}'; use _ for any value, quotes for a string literal, or one of {}",
                [&NAMES[..], &LISTS].concat().join(", ")
            )
        },
    )
}
