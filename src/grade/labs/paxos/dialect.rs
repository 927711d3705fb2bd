//! Dialects: how a submission encodes the requests and responses of Paxos. `synod help grading` describes the keys.

pub(crate) mod ballot;

use std::fs;
use std::io::Read as _;
use std::path::Path;

use regex::Regex;
use serde::Deserialize;
use synod_xmlrpc::Value;

use self::ballot::Order;
use crate::servers::{Servers, Stop};
use crate::wire::message::{Endpoint, Request};
use crate::wire::pattern::{Bindings, Encoding, MethodPattern, Pattern, Reply, Signature};
use crate::wire::transport::Transport;
use crate::wire::{sample_bindings, show};

const MAX_FILE_BYTES: u64 = 4 << 20;

/// The dialects that a lab file can start from, by name.
pub(crate) const SAMPLES: [(&str, &str); 3] = [
    ("course", include_str!("dialect/course.toml")),
    ("textbook", include_str!("dialect/textbook.toml")),
    ("synod", include_str!("dialect/synod.toml")),
];

/// The values that the grader's clients propose, if the servers take strings.
pub(crate) const WORDS: [&str; 5] = ["apple", "banana", "cherry", "damson", "elder"];

/// The values that the clients propose after a value is chosen.
const LATER_WORDS: [&str; 4] = ["fig", "grape", "hazel", "kiwi"];

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Dialect {
    pub(crate) propose: Method,
    pub(crate) prepare: Method,
    pub(crate) accept: Method,
    pub(crate) commit: Option<Signature>,
    pub(crate) read: Read,
    pub(crate) reset: Option<Signature>,
    /// The methods by which servers query each other for a missed decision.
    pub(crate) learn: Option<MethodPattern>,
    /// The methods between servers that the proxies reject with a fault.
    pub(crate) blocked: Option<MethodPattern>,
    pub(crate) ballots: Order,
    /// The kinds of values that the servers take. All cases but one use the first.
    #[serde(default = "strings")]
    pub(crate) kinds: Vec<ValueKind>,
    #[serde(skip)]
    pub(crate) endpoint: Endpoint,
}

fn strings() -> Vec<ValueKind> {
    vec![ValueKind::String]
}

/// A call and its response patterns.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Method {
    pub(crate) call: Signature,
    pub(crate) yes: Pattern,
    /// The rejection pattern. If absent, every response other than `yes` is a rejection.
    pub(crate) no: Option<Pattern>,
}

/// Where a server exposes the chosen value.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "toml::Table")]
pub(crate) enum Read {
    Method(Box<Method>),
    File(File),
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct File {
    /// The path from the server's directory, with placeholders.
    pub(crate) file: String,
    /// A regular expression whose first group is the value; it may contain `{instance}`.
    line: String,
}

/// An XML-RPC value type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum ValueKind {
    String,
    Int,
    Double,
    Boolean,
    Date,
    Base64,
    Array,
    Struct,
}

impl Dialect {
    /// Builds a dialect from a sample and the lab file's keys. Each key overrides the sample's key of the same name,
    /// and the value `false` removes that key.
    pub(crate) fn new(sample: Option<&str>, keys: toml::Table, endpoint: Endpoint) -> Result<Self, String> {
        let mut all = toml::Table::new();
        if let Some(name) = sample {
            let unknown =
                || format!("unknown dialect \"{name}\"; expected one of {}", SAMPLES.map(|(name, _)| name).join(", "));
            let (_, text) = SAMPLES.iter().find(|(known, _)| *known == name).ok_or_else(unknown)?;
            all = toml::from_str(text).map_err(|error| error.to_string())?;
        }
        all.extend(keys);
        all.retain(|_, value| value.as_bool() != Some(false));
        let dialect: Self = all.try_into().map_err(|error| error.to_string().trim().replace('\n', " "))?;
        let dialect = Self { endpoint, ..dialect };
        dialect.check().map(|()| dialect)
    }

    fn check(&self) -> Result<(), String> {
        let require = |key: &str, has: &dyn Fn(&str) -> bool, names: &[&str]| {
            let has_parts = |name: &str| ["round", "node"].iter().all(|part| has(&name.replace("ballot", part)));
            let missing = names.iter().find(|name| !has(name) && !has_parts(name));
            missing.map_or(Ok(()), |name| Err(format!("{key} must contain the name {name}")))
        };
        require("propose.call", &|name| self.propose.call.has(name), &["value"])?;
        require("prepare.call", &|name| self.prepare.call.has(name), &["ballot"])?;
        require("accept.call", &|name| self.accept.call.has(name), &["ballot", "value"])?;
        let mut own_calls = vec![(&self.propose.call, Some(Value::Int(1)))];
        own_calls.extend(self.reset.iter().map(|reset| (reset, None)));
        if let Read::Method(read) = &self.read {
            require("read.yes", &|name| read.yes.has(name), &["value"])?;
            own_calls.push((&read.call, None));
        }
        for (call, value) in own_calls {
            self.request(call, sample_bindings(), 1, value)?;
        }
        if !matches!(self.kinds.first(), Some(ValueKind::String | ValueKind::Int)) {
            return Err(
                "kinds must begin with \"string\" or \"int\": most cases propose values of the first type".to_owned()
            );
        }
        let is_binary = |kind| matches!(kind, &ValueKind::Date | &ValueKind::Base64);
        if self.endpoint.transport != Transport::XmlRpc && self.kinds.iter().any(is_binary) {
            return Err("kinds: only XML-RPC has \"date\" and \"base64\"".to_owned());
        }
        Ok(())
    }

    /// Whether a client names the instance that it proposes in.
    pub(crate) fn has_instances(&self) -> bool {
        instance_bindings(0).keys().any(|name| self.propose.call.has(name))
    }

    /// The value of one of the grader's clients, which count from 0.
    pub(crate) fn value(&self, client: usize) -> Value {
        self.nth_value(client % WORDS.len())
    }

    /// The values that clients propose after a value is chosen. They differ from the values of all earlier clients.
    pub(crate) fn later_values(&self) -> [Value; LATER_WORDS.len()] {
        std::array::from_fn(|at| self.nth_value(WORDS.len() + at))
    }

    fn nth_value(&self, at: usize) -> Value {
        match self.kinds[0] {
            ValueKind::Int => Value::Int(111 * (at as i64 + 1)),
            _ => [&WORDS[..], &LATER_WORDS].concat()[at].into(),
        }
    }

    /// Builds a request from the grader; `known` holds the bindings of the target server.
    pub(crate) fn request(
        &self,
        call: &Signature,
        mut known: Bindings,
        instance: u32,
        value: Option<Value>,
    ) -> Result<Request, String> {
        known.extend(instance_bindings(instance));
        known.extend(value.map(|value| ("value", value)));
        let may_be_one_way = self.reset.as_ref().is_some_and(|reset| std::ptr::eq(reset, call));
        Ok(Request { may_be_one_way, ..self.endpoint.request(call, &known)? })
    }
}

impl Method {
    /// The bindings of a positive reply. `known` holds the names of the call.
    pub(crate) fn granted(&self, reply: &Reply, known: &Bindings) -> Option<Bindings> {
        let is_refusal = self.no.as_ref().is_some_and(|no| no.read(reply, known.clone()).is_some());
        self.yes.read(reply, known.clone()).filter(|_| !is_refusal)
    }

    /// Whether a response matches one of the patterns. A fault always counts as a rejection.
    pub(crate) fn describes(&self, reply: &Reply, known: &Bindings) -> bool {
        let fits = |pattern: &Pattern| pattern.read(reply, known.clone()).is_some();
        reply.is_err() || fits(&self.yes) || self.no.as_ref().is_none_or(fits)
    }
}

impl File {
    /// The value in a server's file. The inner error describes what was found instead.
    pub(crate) fn read(&self, servers: &Servers, node: usize, instance: u32) -> Result<Result<Value, String>, Stop> {
        let name = servers.expand(node, &self.file.replace("{instance}", &instance.to_string()))?;
        Ok(match read_file(&servers.dir(node).join(&name)) {
            Some(text) => self.find(&text, instance).ok_or_else(|| format!("had no matching line in {name}")),
            None => Err(format!("had no file {name}")),
        })
    }

    /// The value in the last line that matches.
    fn find(&self, text: &str, instance: u32) -> Option<Value> {
        let regex = self.regex(instance).ok()?;
        text.lines().rev().find_map(|line| Some(regex.captures(line.trim_end())?.get(1)?.as_str().into()))
    }

    fn regex(&self, instance: u32) -> Result<Regex, regex::Error> {
        Regex::new(&self.line.replace("{instance}", &instance.to_string()))
    }
}

impl TryFrom<toml::Table> for Read {
    type Error = String;

    fn try_from(keys: toml::Table) -> Result<Self, String> {
        if !keys.contains_key("file") {
            return keys.try_into().map(Self::Method).map_err(|error| error.to_string());
        }
        let file: File = keys.try_into().map_err(|error| error.to_string())?;
        match file.regex(0).map_err(|error| error.to_string())?.captures_len() {
            1 => Err(r"line needs parentheses around the value, such as 'agreed: (\S+)'".to_owned()),
            _ => Ok(Self::File(file)),
        }
    }
}

impl ValueKind {
    /// A sample of this kind. Zero and false are used because careless code mistakes them for "no value".
    pub(crate) fn sample(self) -> Value {
        match self {
            Self::String => "<crème&brûlée>".into(),
            Self::Int => Value::Int(0),
            Self::Double => Value::Double(-2.5),
            Self::Boolean => Value::Boolean(false),
            Self::Date => "19980501T12:30:00".parse().map(Value::DateTime).unwrap_or_default(),
            Self::Base64 => Value::Base64(vec![0, 159, 255]),
            Self::Array => Value::Array(vec![Value::Int(1), "two".into()]),
            Self::Struct => Value::Struct([("olives".to_owned(), Value::Int(3))].into()),
        }
    }
}

/// Reads the start of a regular file. Opening a pipe would block.
pub(crate) fn read_file(path: &Path) -> Option<String> {
    let (file, mut bytes) = (path.is_file().then(|| fs::File::open(path))?.ok()?, Vec::new());
    file.take(MAX_FILE_BYTES).read_to_end(&mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Whether a reported value equals `known`, which is formatted by [`show`]. Files hold the value as a string, perhaps
/// in base64.
pub(crate) fn denotes(reported: &Value, known: &str) -> bool {
    let is_equal = |value: &Value| show(value) == known || matches!(value, Value::String(text) if text == known);
    is_equal(reported) || Encoding::Base64.decode(reported).as_ref().is_some_and(is_equal)
}

/// The bindings of an instance, as a string and as a number.
pub(crate) fn instance_bindings(instance: u32) -> Bindings {
    [("instance", instance.to_string().into()), ("slot", Value::Int(instance.into()))].into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_dialect_key_has_specific_error() {
        for (keys, expected) in [
            ("comit = 'c(value)'", "unknown field `comit`"),
            ("commit = 'c(v)'", "unknown name 'v'"),
            ("commit = 'c(value'", "expected ',' or ')' at the end"),
            ("accept = { call = 'a(round, value)', yes = 'true' }", "accept.call must contain the name ballot"),
            ("reset = 'wipe(_)'", "the grader calls wipe"),
            ("read = { file = 'f', line = '.*' }", "line needs parentheses"),
            ("reset = 'POST /reset'", "only \"json-http\" has routes"),
            ("commit = 'c(hex(value))'", "unknown function 'hex'"),
            ("kinds = []", "kinds must begin with"),
            ("prepare = false", "missing field `prepare`"),
        ] {
            let error = Dialect::new(Some("course"), keys.parse().unwrap(), Endpoint::default()).unwrap_err();
            assert!(error.contains(expected), "{keys}: {error}");
        }
    }
}
