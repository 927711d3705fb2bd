//! Patterns: the lab file's syntax for matching and building values.

mod encoding;
mod parser;
mod signature;
mod template;

use std::collections::BTreeMap;

use regex::Regex;
use serde::Deserialize;
use synod_xmlrpc::{Fault, Value};

pub(crate) use self::encoding::Encoding;
use self::parser::Parser;
pub(crate) use self::signature::Signature;
use self::template::Template;

/// The names that a pattern may give to parts of a value.
const NAMES: [&str; 15] = [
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
    "index",
    "address",
    "host",
    "port",
];
/// The names of the lists of servers. Each is bound to an array of structs, whose members are the names of one server.
pub(crate) const LISTS: [&str; 2] = ["others", "peers"];

/// One of [`NAMES`].
type Name = &'static str;

/// The values bound to a pattern's names.
pub(crate) type Bindings = BTreeMap<Name, Value>;

/// The result of a call.
pub(crate) type Reply = Result<Value, Fault>;

/// A pattern that matches or builds a value.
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
    /// `text('SET {value}')`
    Template(Template),
    /// `base64(value)`, `-value`
    Encoded(Encoding, Box<Self>),
    /// `others(port)`: one element for each server in one of the [`LISTS`].
    Servers(Name, Box<Self>),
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

/// A regular expression for whole names of methods.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct MethodPattern(pub(crate) Regex);

impl Pattern {
    /// Matches a reply, and returns `known` extended with this pattern's bindings.
    pub(crate) fn read(&self, reply: &Reply, known: Bindings) -> Option<Bindings> {
        match (self, reply) {
            (_, Ok(value)) => self.bind(value, known),
            (Self::Fault, Err(_)) => Some(known),
            (Self::Either(both), Err(_)) => both.iter().find_map(|one| one.read(reply, known.clone())),
            (_, Err(_)) => None,
        }
    }

    /// Matches a value, and returns `known` extended with this pattern's bindings.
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
            (Self::Template(template), Value::String(text)) => template.bind(text, known),
            // The marker for "no value" is seldom encoded.
            (Self::Encoded(encoding, inner), _) => inner.bind(encoding.decode(value).as_ref().unwrap_or(value), known),
            (Self::Servers(..), Value::Array(_)) => Some(known),
            (Self::Either(both), _) => both.iter().find_map(|one| one.bind(value, known.clone())),
            _ => None,
        }
    }

    /// Builds the value that this pattern describes; `None` if the pattern is ambiguous or has an unbound name.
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
            Self::Template(template) => template.build(known, |text| text).map(Value::String),
            Self::Encoded(encoding, inner) => encoding.encode(&inner.build(known)?),
            Self::Servers(list, element) => {
                let Value::Array(servers) = known.get(list)? else { return None };
                let build = |server: &Value| {
                    let Value::Struct(names) = server else { return None };
                    element
                        .build(&NAMES.into_iter().filter_map(|name| Some((name, names.get(name)?.clone()))).collect())
                };
                servers.iter().map(build).collect::<Option<_>>().map(Value::Array)
            }
            Self::Any | Self::Text(_) | Self::Fault | Self::Either(_) => None,
        }
    }

    /// Whether a value matches all constants of this pattern, ignoring the value's other parts. `None` if the pattern
    /// has no constants.
    fn has_constants_of(&self, value: Option<&Value>) -> Option<bool> {
        match self {
            Self::Literal(literal) => Some(value == Some(literal)),
            Self::Array(patterns) => {
                let element = |at| if let Some(Value::Array(values)) = value { values.get::<usize>(at) } else { None };
                patterns.iter().enumerate().filter_map(|(at, one)| one.has_constants_of(element(at))).min()
            }
            Self::Struct(members) => {
                let member =
                    |name| if let Some(Value::Struct(values)) = value { values.get::<String>(name) } else { None };
                let required = members.iter().filter(|one| !one.is_optional);
                required.filter_map(|one| one.pattern.has_constants_of(member(&one.name))).min()
            }
            _ => None,
        }
    }

    /// Whether the name occurs in this pattern.
    pub(crate) fn has(&self, name: &str) -> bool {
        match self {
            Self::Name(own) | Self::Servers(own, _) => *own == name,
            Self::Template(template) => template.has(name),
            Self::Encoded(_, inner) => inner.has(name),
            Self::Array(patterns) => patterns.iter().any(|one| one.has(name)),
            Self::Either(both) => both.iter().any(|one| one.has(name)),
            Self::Struct(members) => members.iter().any(|member| member.pattern.has(name)),
            Self::Text(regex) => regex.capture_names().any(|group| group == Some(name)),
            Self::Any | Self::Literal(_) | Self::Fault => false,
        }
    }

    fn has_literal(&self) -> bool {
        match self {
            Self::Array(patterns) => patterns.iter().any(Self::has_literal),
            Self::Struct(members) => members.iter().any(|member| member.pattern.has_literal()),
            other => matches!(other, Self::Literal(_)),
        }
    }
}

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Parser::whole(&text, Parser::pattern)
    }
}

impl TryFrom<String> for MethodPattern {
    type Error = regex::Error;

    fn try_from(text: String) -> Result<Self, regex::Error> {
        Regex::new(&format!("^(?:{text})$")).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use synod_xmlrpc::{Limits, from_json};

    use super::*;
    use crate::wire::show;

    #[test]
    fn patterns_build_values() {
        let addresses = [1, 2, 3].map(|node| ([127, 0, 0, 1], 8000 + node).into());
        let mut known = crate::wire::server_bindings(2, &addresses);
        known.insert("value", Value::Int(5));
        for (pattern, expected) in [
            ("[-value, value, -1]", "[-5,5,-1]"),
            ("base64(text('x={value}'))", r#""eD01""#),
            ("others", r#"["127.0.0.1:8001","127.0.0.1:8003"]"#),
            (
                "others([id, text('http://{host}:{port}')])",
                r#"[[1,"http://127.0.0.1:8001"],[3,"http://127.0.0.1:8003"]]"#,
            ),
            ("{me: index, all: peers(port)}", r#"{"all":[8001,8002,8003],"me":1}"#),
        ] {
            assert_eq!(show(&Pattern::try_from(pattern.to_owned()).unwrap().build(&known).unwrap()), expected);
        }
    }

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
            ("{'the value': base64(value)}", r#"{"the value": "YQ=="}"#, Some(r#""a""#)),
            ("[bytes(value)]", r#"[{"base64": "YQ=="}]"#, Some(r#""a""#)),
            ("base64(value)", "null", Some("null")),
            ("json({v: value})", r#""{\"v\": 3}""#, Some("3")),
            ("text('{_}. SET {value}')", r#""12. SET 111\n""#, Some("111")),
            ("text('SET {value}')", r#""UNSET a""#, None),
        ] {
            let parsed = from_json(value.as_bytes(), &Limits::default()).unwrap();
            let found = Pattern::try_from(pattern.to_owned()).unwrap().read(&Ok(parsed), Bindings::new());
            let found = found.map(|names| names.get("value").map(show).unwrap_or_default());
            assert_eq!(found.as_deref(), expected, "{pattern} on {value}");
        }
    }
}
