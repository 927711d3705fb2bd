//! Recognizes the format of an import by its whole shape.
//!
//! | input | format |
//! |---|---|
//! | an object with `kvs`, or with a `header` and nothing but `count` and `more` | etcd |
//! | an array in which every record has `flags` | Consul |
//! | any other array, or a sequence of objects | Synod |
//!
//! The formats share the members `key` and `value`, but etcd and Consul encode values in base64. Input that fits two
//! formats is therefore refused, unless the user names one.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::json;
use crate::admin::export::line::{is_like_a_line, list_names};

/// The program that wrote an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    Synod,
    Etcd,
    Consul,
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Synod => "Synod",
            Self::Etcd => "etcd",
            Self::Consul => "Consul",
        })
    }
}

/// The text that contains the records.
#[derive(Clone, Copy)]
pub(super) enum Records<'a> {
    /// A sequence of values, usually one per line.
    Lines(&'a str),
    /// A valid array.
    Array(&'a str),
}

impl<'a> Records<'a> {
    /// The unit of input positions in messages.
    pub(super) const fn unit(self) -> &'static str {
        match self {
            Self::Lines(_) => "line",
            Self::Array(_) => "record",
        }
    }

    /// Each record with its number, or a syntax error.
    pub(super) fn iter(self) -> Box<dyn Iterator<Item = Result<(usize, &'a str), String>> + 'a> {
        match self {
            Self::Lines(text) => Box::new(json::values(text)),
            Self::Array(array) => Box::new((1..).zip(json::elements(array)).map(Ok)),
        }
    }
}

/// Finds the format and the records. `given` is the value of `--format`.
pub(super) fn recognize(text: &str, given: Option<Format>) -> Result<(Format, Records<'_>), String> {
    if text.trim_start().starts_with(|first| !matches!(first, '{' | '[')) {
        return Err("the input is text, not a JSON export; use the output of 'synod export', 'consul kv export' or \
                    'etcdctl get --prefix \"\" -w json'"
            .to_owned());
    }
    let lines = (given.unwrap_or(Format::Synod), Records::Lines(text));
    let mut values = json::values(text);
    let Some((_, first)) = values.next().transpose()? else { return Ok(lines) };
    let second = values.next().transpose()?;
    let is_array = first.starts_with('[');
    if let Some(message) = unsupported(if is_array { json::elements(first).next().unwrap_or("") } else { first }) {
        return Err(format!("the input is {message}"));
    }
    if !is_array && !is_etcd_response(first) {
        let names = || json::members(first).map(|(name, _)| name);
        if given.is_none_or(|format| format == Format::Synod) && second.is_none() && !is_like_a_line(names) {
            return Err(format!(
                "the input is a plain JSON object with {}, not an export; to import each member as a key, pipe it \
                 through \"jq -c 'to_entries[]'\"",
                list_names(names())
            ));
        }
        return Ok(lines);
    }
    if let Some((line, _)) = second {
        return Err(format!("line {line}: more JSON follows a complete export; import one export at a time"));
    }
    match given {
        Some(format) if is_array => Ok((format, Records::Array(first))),
        None if is_array => Ok((format_of_array(first)?, Records::Array(first))),
        None | Some(Format::Etcd) => Ok((Format::Etcd, Records::Array(etcd_keys(first, given.is_some())?))),
        Some(other) => Err(format!("the input is an export of etcd, not of {other}; omit --format")),
    }
}

/// Well-known JSON that cannot be imported: the members of its first object, and its name with advice.
const UNSUPPORTED: [(&[&str], &str); 4] = [
    (&["Key", "Value", "Flags"], "a response of Consul's HTTP API (/v1/kv); use the output of 'consul kv export'"),
    (
        &["action", "node"],
        "a response of etcd's v2 API (/v2/keys); convert it with \"jq -c '.node | recurse(.nodes[]?) | select(.dir | \
         not) | {key, value}'\"",
    ),
    (
        &["apiVersion", "kind"],
        "a Kubernetes object; for the entries of a ConfigMap, pipe it through \"jq -c '.data | to_entries[]'\"",
    ),
    (
        &["request_id", "lease_id", "data"],
        "a response of Vault; for the entries of a secret, pipe it through \"jq -c '.data.data // .data | to_entries[]'\"",
    ),
];

fn unsupported(object: &str) -> Option<&'static str> {
    let has = |wanted: &&str| object.starts_with('{') && json::members(object).any(|(name, _)| name == *wanted);
    UNSUPPORTED.iter().find(|(members, _)| members.iter().all(has)).map(|(_, message)| *message)
}

fn is_etcd_response(object: &str) -> bool {
    let has = |wanted: &str, start: char| {
        json::members(object).any(|(name, value)| name == wanted && value.starts_with(start))
    };
    let is_known = |(name, _): (String, &str)| matches!(&*name, "header" | "kvs" | "count" | "more");
    has("kvs", '[') || has("header", '{') && json::members(object).all(is_known)
}

/// The array of keys in a response of etcd.
fn etcd_keys(response: &str, is_format_given: bool) -> Result<&str, String> {
    let (mut kvs, mut counts_keys) = (None, false);
    for (name, value) in json::members(response) {
        match &*name {
            "kvs" if kvs.is_none() && value.starts_with('[') => kvs = Some(value),
            "kvs" => return Err("invalid export of etcd: 'kvs' must be one array".to_owned()),
            "more" if value != "false" => {
                return Err("etcd has more keys than this output; run etcdctl without --limit".to_owned());
            }
            "count" => counts_keys = value.trim_matches('"') != "0",
            "header" | "more" => {}
            _ if is_format_given => {}
            _ => {
                return Err(format!(
                    "the input resembles an export of etcd, but has {}; pass --format etcd to import its 'kvs'",
                    list_names([name])
                ));
            }
        }
    }
    if kvs.is_none() && counts_keys {
        return Err("the output of etcd has a count but no keys; run etcdctl without --count-only".to_owned());
    }
    Ok(kvs.unwrap_or("[]"))
}

fn format_of_array(array: &str) -> Result<Format, String> {
    let all = |fits: fn(&str) -> bool| json::elements(array).next().is_some() && json::elements(array).all(fits);
    if all(|record| json::members(record).any(|(name, _)| name == "flags")) {
        Ok(Format::Consul)
    } else if all(is_key_with_base64) {
        Err("the format is ambiguous: the records have no 'flags', like Synod's, but every value is valid base64, like \
             Consul's; pass --format synod to import the values as they are, or --format consul to decode them"
            .to_owned())
    } else {
        Ok(Format::Synod)
    }
}

fn is_key_with_base64(record: &str) -> bool {
    let is_base64 = |value| serde_json::from_str::<String>(value).is_ok_and(|text| STANDARD.decode(text).is_ok());
    json::members(record).count() == 2
        && json::members(record).all(|(name, value)| name == "key" || name == "value" && is_base64(value))
}
