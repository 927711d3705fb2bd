//! XML-RPC encodings of the shared types.

use std::fmt;

use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde::ser::Serializer;
use serde::{Deserialize, Serialize};
use synod_xmlrpc::{self as xmlrpc, Fragment, to_fragment};

use super::{Ballot, Instance, NodeId, Value, digits};
use crate::values::holds_nil;

impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u32(self.number())
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let number = u32::deserialize(deserializer)?;
        Self::new(number).ok_or_else(|| de::Error::custom(format!("{number} is not a node ID")))
    }
}

impl Serialize for Instance {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for Instance {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct InstanceVisitor;
        impl Visitor<'_> for InstanceVisitor {
            type Value = Instance;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an instance name")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Instance, E> {
                text.parse().map_err(E::custom)
            }
        }
        deserializer.deserialize_str(InstanceVisitor)
    }
}

impl Serialize for Ballot {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The doubles that are Unix times, in seconds or milliseconds. A smaller double, such as 3.8000, is probably the
/// ballot `"3.8000"` written without quotes.
const TIMES: std::ops::Range<f64> = 1e9..9e15;

/// A ballot is accepted as the string `"3.8000"`, a pair `[round, node]`, a struct with `round` and `node`, or a round
/// alone, which belongs to a guest (a caller that is not a member).
///
/// Many clients cannot send a Unix time as an integer, so a round may also be a string of digits, or a double in
/// `TIMES`. The double's fraction, in millionths, takes the place of the node, which keeps the order of times.
impl<'de> Deserialize<'de> for Ballot {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct BallotVisitor;
        impl<'de> Visitor<'de> for BallotVisitor {
            type Value = Ballot;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a ballot: a string such as \"3.8000\", a pair [round, node], or an integer")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Ballot, E> {
                digits(text).map_or_else(|| text.parse().map_err(E::custom), |round| self.visit_u64(round))
            }

            fn visit_f64<E: de::Error>(self, time: f64) -> Result<Ballot, E> {
                if !TIMES.contains(&time) {
                    return Err(E::invalid_type(de::Unexpected::Float(time), &self));
                }
                ballot_of(time as u64, (time.fract() * 1e6).round() as u32)
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut pair: A) -> Result<Ballot, A::Error> {
                match (pair.next_element()?, pair.next_element()?, pair.next_element::<de::IgnoredAny>()?) {
                    (Some(round), Some(node), None) => ballot_of(round, node),
                    _ => Err(de::Error::custom("an array that is a ballot has two elements: [round, node]")),
                }
            }

            fn visit_i64<E: de::Error>(self, round: i64) -> Result<Ballot, E> {
                let round = u64::try_from(round).map_err(|_| E::custom(format!("the round {round} is negative")))?;
                Ok(Ballot { round, node: NodeId::GUEST })
            }

            fn visit_u64<E: de::Error>(self, round: u64) -> Result<Ballot, E> {
                Ok(Ballot { round, node: NodeId::GUEST })
            }

            fn visit_map<A: MapAccess<'de>>(self, members: A) -> Result<Ballot, A::Error> {
                #[derive(Deserialize)]
                struct Parts {
                    round: u64,
                    node: u32,
                }
                let Parts { round, node } = Parts::deserialize(de::value::MapAccessDeserializer::new(members))?;
                ballot_of(round, node)
            }
        }
        deserializer.deserialize_any(BallotVisitor)
    }
}

fn ballot_of<E: de::Error>(round: u64, node: u32) -> Result<Ballot, E> {
    let owner = if node == 0 { Some(NodeId::GUEST) } else { NodeId::new(node) };
    owner.map(|node| Ballot { round, node }).ok_or_else(|| E::custom(format!("{node} is not a node ID")))
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Fragment(self.as_str()).serialize(serializer)
    }
}

/// Accepts any value that contains no nil, because standard XML-RPC clients could not read a nil back.
impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = xmlrpc::Value::deserialize(deserializer)?;
        if holds_nil(&value) {
            return Err(de::Error::custom("the value contains nil, which standard clients cannot read back"));
        }
        let fragment = to_fragment(&value).map_err(de::Error::custom)?;
        Ok(Self::new(&fragment))
    }
}

/// Implements serde's traits for types that are one string on the wire: `7.8000`, `8000:12,8001:4`.
#[macro_export]
macro_rules! __as_text {
    ($($type:ty),*) => {$(
        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                <String as serde::Deserialize>::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
            }
        }
    )*};
}
pub use __as_text as as_text;

/// Implements the string form `3.8000` for a pair of a positive sequence number and its node: on the wire, in the
/// database and for display. `$should` describes the format in errors.
macro_rules! as_numbered {
    ($Type:ident { $number:ident, $node:ident }, $should:literal) => {
        impl std::fmt::Display for $Type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{}.{}", self.$number, self.$node)
            }
        }

        impl std::str::FromStr for $Type {
            type Err = $crate::types::Malformed;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                let parse = || {
                    let (number, node) = text.split_once('.')?;
                    let $number = $crate::types::digits(number).filter(|&number| number > 0)?;
                    Some(Self { $number, $node: node.parse().ok()? })
                };
                parse().ok_or_else(|| Self::Err::new(text, $should))
            }
        }

        $crate::types::encoding::as_text!($Type);
    };
}
pub(crate) use as_numbered;
