//! Patterns: the lab file's syntax for matching and building XML-RPC values.

use std::collections::BTreeMap;
use std::str::FromStr;

use regex::Regex;
use serde::Deserialize;
use synod_xmlrpc::{Fault, Value};

/// The names that a pattern may give to parts of a value.
const NAMES: [&str; 11] = [
    "value",
    "ballot",
    "round",
    "node",
    "accepted_value",
    "accepted_ballot",
    "accepted_round",
    "accepted_node",
    "instance",
    "slot",
    "id",
];
/// Bounds the recursion of the parser.
const MAX_BYTES: usize = 500;

/// One of [`NAMES`].
type Name = &'static str;

/// What the names of a pattern stand for.
pub(crate) type Bindings = BTreeMap<Name, Value>;

/// The result of a call.
pub(crate) type Reply = Result<Value, Fault>;

/// The form of a value.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum Pattern {
    /// `_`
    Any,
    /// `ballot`. If the name is bound already, the value must be equal.
    Name(Name),
    /// `true`, `-1`, `'ok'`, `nil`
    Literal(Value),
    /// `[a, b]`; further elements may follow.
    Array(Vec<Self>),
    /// `{ok: true, last?: value}`; further members may follow.
    Struct(Vec<Member>),
    /// `/chose (?<value>\w+)/`: a string that contains a match.
    Text(Regex),
    /// `fault`
    Fault,
    /// `a | b`
    Either(Box<[Self; 2]>),
}

#[derive(Clone, Debug)]
pub(crate) struct Member {
    name: String,
    is_optional: bool,
    pattern: Pattern,
}

/// A method with the forms of its arguments: `accept(ballot, value)`.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Signature {
    pub(crate) method: String,
    /// A [`Pattern::Array`].
    pub(crate) params: Pattern,
}

/// A regular expression for whole names of methods.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct MethodPattern(pub(crate) Regex);

impl Pattern {
    /// `known` and the names of this pattern, if the reply has this form.
    pub(crate) fn read(&self, reply: &Reply, known: Bindings) -> Option<Bindings> {
        match (self, reply) {
            (_, Ok(value)) => self.bind(value, known),
            (Self::Fault, Err(_)) => Some(known),
            (Self::Either(both), Err(_)) => both.iter().find_map(|one| one.read(reply, known.clone())),
            (_, Err(_)) => None,
        }
    }

    /// `known` and the names of this pattern, if the value has this form.
    pub(crate) fn bind(&self, value: &Value, mut known: Bindings) -> Option<Bindings> {
        match (self, value) {
            (Self::Any, _) => Some(known),
            (Self::Name(name), _) => (known.entry(name).or_insert_with(|| value.clone()) == value).then_some(known),
            (Self::Literal(literal), _) => (literal == value).then_some(known),
            (Self::Array(patterns), Value::Array(values)) if patterns.len() <= values.len() => {
                patterns.iter().zip(values).try_fold(known, |known, (pattern, value)| pattern.bind(value, known))
            }
            (Self::Struct(members), Value::Struct(values)) => {
                members.iter().try_fold(known, |known, member| match values.get(&member.name) {
                    Some(value) => member.pattern.bind(value, known),
                    None => member.is_optional.then_some(known),
                })
            }
            (Self::Text(regex), Value::String(text)) => {
                let groups = regex.captures(text)?;
                known.extend(NAMES.into_iter().filter_map(|name| Some((name, groups.name(name)?.as_str().into()))));
                Some(known)
            }
            (Self::Either(both), _) => both.iter().find_map(|one| one.bind(value, known.clone())),
            _ => None,
        }
    }

    /// The one value of this form; `None` if the pattern leaves a part of it open.
    pub(crate) fn build(&self, known: &Bindings) -> Option<Value> {
        match self {
            Self::Name(name) => known.get(name).cloned(),
            Self::Literal(value) => Some(value.clone()),
            Self::Array(patterns) => {
                patterns.iter().map(|one| one.build(known)).collect::<Option<_>>().map(Value::Array)
            }
            Self::Struct(members) => {
                let built = members.iter().map(|member| Some((member.name.clone(), member.pattern.build(known)?)));
                built.collect::<Option<_>>().map(Value::Struct)
            }
            Self::Any | Self::Text(_) | Self::Fault | Self::Either(_) => None,
        }
    }

    /// Whether the name occurs in this pattern.
    pub(crate) fn has(&self, name: &str) -> bool {
        match self {
            Self::Name(own) => *own == name,
            Self::Array(patterns) => patterns.iter().any(|one| one.has(name)),
            Self::Either(both) => both.iter().any(|one| one.has(name)),
            Self::Struct(members) => members.iter().any(|member| member.pattern.has(name)),
            Self::Text(regex) => regex.capture_names().any(|group| group == Some(name)),
            Self::Any | Self::Literal(_) | Self::Fault => false,
        }
    }
}

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Parser::whole(&text, Parser::pattern)
    }
}

impl TryFrom<String> for Signature {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Parser::whole(&text, |parser| {
            let method = parser.word()?.to_owned();
            parser.expect('(')?;
            Ok(Self { method, params: Pattern::Array(parser.list(')', Parser::pattern)?) })
        })
    }
}

impl TryFrom<String> for MethodPattern {
    type Error = regex::Error;

    fn try_from(text: String) -> Result<Self, regex::Error> {
        Regex::new(&format!("^(?:{text})$")).map(Self)
    }
}

/// The text that is left to read.
struct Parser<'a>(&'a str);

impl<'a> Parser<'a> {
    fn whole<T>(text: &'a str, read: impl Fn(&mut Self) -> Result<T, String>) -> Result<T, String> {
        if text.len() > MAX_BYTES {
            return Err(format!("a pattern must be at most {MAX_BYTES} bytes long"));
        }
        let mut parser = Self(text.trim());
        let found = read(&mut parser).map_err(|why| format!("in \"{text}\": {why}"))?;
        if parser.0.is_empty() { Ok(found) } else { Err(format!("in \"{text}\": {}", parser.expected("the end"))) }
    }

    fn pattern(&mut self) -> Result<Pattern, String> {
        let first = if self.eat('[') {
            Pattern::Array(self.list(']', Self::pattern)?)
        } else if self.eat('{') {
            Pattern::Struct(self.list('}', Self::member)?)
        } else if self.eat('/') {
            Pattern::Text(Regex::new(self.until('/')?).map_err(|error| error.to_string())?)
        } else if let Some(quote) = ['\'', '"'].into_iter().find(|&quote| self.eat(quote)) {
            Pattern::Literal(self.until(quote)?.into())
        } else {
            meaning(self.word()?)?
        };
        Ok(if self.eat('|') { Pattern::Either(Box::new([first, self.pattern()?])) } else { first })
    }

    fn member(&mut self) -> Result<Member, String> {
        let (name, is_optional) = (self.word()?.to_owned(), self.eat('?'));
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

fn meaning(word: &str) -> Result<Pattern, String> {
    fn literal<T: FromStr + Into<Value>>(word: &str) -> Option<Pattern> {
        word.parse::<T>().ok().map(|value| Pattern::Literal(value.into()))
    }
    let known = match word {
        "_" => Some(Pattern::Any),
        "fault" => Some(Pattern::Fault),
        "nil" => Some(Pattern::Literal(Value::Nil)),
        _ => NAMES.into_iter().find(|name| *name == word).map(Pattern::Name),
    };
    known.or_else(|| [literal::<bool>, literal::<i64>, literal::<f64>].iter().find_map(|read| read(word))).ok_or_else(
        || {
            format!(
                "unknown name '{word}'; use _ for any value, quotes for a string literal, or one of {}",
                NAMES.join(", ")
            )
        },
    )
}

#[cfg(test)]
mod tests {
    use synod_xmlrpc::{Limits, from_json};

    use super::*;
    use crate::wire::show;

    #[test]
    fn patterns_recognise_values() {
        for (pattern, value, expected) in [
            ("[_, value, true]", r#"[1, "a", true, 4]"#, Some(r#""a""#)),
            ("[_, value, true]", r#"[1, "a", false]"#, None),
            ("[_, value, true]", r#"[1, "a"]"#, None),
            ("{ok: 1, last?: value}", r#"{"ok": 1}"#, Some("")),
            ("{ok: 1, last: value}", r#"{"ok": 1}"#, None),
            ("[value, 'no'] | [_, value]", "[1, 2]", Some("2")),
            (r"/chose (?<value>\w+)/", r#""we chose a.""#, Some(r#""a""#)),
            ("[ballot, ballot]", "[1, 2]", None),
            ("fault", "false", None),
        ] {
            let parsed = from_json(value.as_bytes(), &Limits::default()).unwrap();
            let found = Pattern::try_from(pattern.to_owned()).unwrap().read(&Ok(parsed), Bindings::new());
            let found = found.map(|names| names.get("value").map(show).unwrap_or_default());
            assert_eq!(found.as_deref(), expected, "{pattern} on {value}");
        }
    }
}
