//! Parses and orders ballots in each supported format.

use std::fmt;

use serde::Deserialize;
use synod_xmlrpc::Value;

use crate::wire::pattern::Bindings;

/// How ballots compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Order {
    Int,
    Float,
    /// By round, then by node: `[3, 8000]` or `"3.8000"`.
    Pair,
    /// Byte by byte.
    String,
}

/// A ballot. It compares by its numbers, then by its text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ballot {
    numbers: [i64; 2],
    text: String,
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Order {
    /// Extracts the ballot from the binding `ballot`, or from the bindings `round` and `node`. `prefix` is prepended to
    /// these names.
    pub(crate) fn find(self, bindings: &Bindings, prefix: &str) -> Option<Ballot> {
        let bound = |name| bindings.get(&*format!("{prefix}{name}"));
        match bound("ballot") {
            Some(ballot) => self.read(ballot),
            None => pair(&scalar(bound("round")?)?, &scalar(bound("node")?)?),
        }
    }

    /// Whether any part of a value is this ballot.
    pub(crate) fn occurs(self, ballot: &Ballot, value: &Value) -> bool {
        self.read(value).as_ref() == Some(ballot)
            || match value {
                Value::Array(items) => items.iter().any(|item| self.occurs(ballot, item)),
                Value::Struct(members) => members.values().any(|member| self.occurs(ballot, member)),
                _ => false,
            }
    }

    /// Parses a ballot; `None` if the value does not have this format.
    pub(crate) fn read(self, value: &Value) -> Option<Ballot> {
        if let (Self::Pair, Value::Array(parts)) = (self, value) {
            return pair(&scalar(parts.first()?)?, &scalar(parts.get(1)?)?);
        }
        let text = scalar(value)?;
        match self {
            Self::Int => Some(Ballot { numbers: [text.parse().ok()?, 0], text }),
            Self::Float => {
                // The bits of positive floats are ordered like the numbers.
                let number: f64 = text.parse().ok()?;
                let rank = number.abs().to_bits().cast_signed();
                Some(Ballot { numbers: [if number < 0.0 { -rank } else { rank }, 0], text: number.to_string() })
            }
            Self::Pair => text.split_once(|c: char| !c.is_ascii_digit()).and_then(|(round, node)| pair(round, node)),
            Self::String => Some(Ballot { numbers: [0, 0], text }),
        }
    }
}

/// A `round.node` ballot. Non-numeric node names compare as text.
fn pair(round: &str, node: &str) -> Option<Ballot> {
    Some(Ballot { numbers: [round.parse().ok()?, node.parse().unwrap_or(0)], text: format!("{round}.{node}") })
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::Int(number) => Some(number.to_string()),
        Value::Double(number) => Some(number.to_string()),
        Value::String(text) => Some(text.clone()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use synod_xmlrpc::{Limits, from_json};

    use super::*;

    #[test]
    fn ballots_sort_correctly_in_each_format() {
        for (order, rising) in [
            (Order::Int, r#"[-1, 9, "10"]"#),
            (Order::Float, "[-2.5, -1, 0, 1.10, 1.9, 10]"),
            (Order::Pair, r#"["1.9", "1.10", [2, 1], [10, "a"], [10, "b"]]"#),
            (Order::String, r#"["10", "9"]"#),
        ] {
            let Value::Array(values) = &from_json(rising.as_bytes(), &Limits::default()).unwrap() else {
                panic!("{rising}")
            };
            assert!(values.iter().map(|value| order.read(value).unwrap()).is_sorted_by(|a, b| a < b), "{rising}");
        }
    }
}
