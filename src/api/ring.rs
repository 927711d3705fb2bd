//! Positions on the hash table's ring. The hash is xxh3 with 64 bits, which is specified, so every build computes the
//! same positions.

use std::fmt;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::types::NodeId;

/// The hash seed for keys. It differs from the seed for nodes, so that a key that looks like a node's name does not get
/// that node's position.
const KEYS: u64 = 1;

const NODES: u64 = 2;

/// A position on the ring of 2⁶⁴, formatted as 16 hexadecimal digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position(pub u64);

impl Position {
    /// The position of a key.
    #[must_use]
    pub fn of_key(key: &str) -> Self {
        Self(xxh3_64_with_seed(key.as_bytes(), KEYS))
    }

    /// The position of one of a node's virtual nodes.
    #[must_use]
    pub fn of_node(node: NodeId, number: u32) -> Self {
        let text = format!("{node}/{number}");
        Self(xxh3_64_with_seed(text.as_bytes(), NODES))
    }

    /// The clockwise distance to another position.
    #[must_use]
    #[inline]
    pub const fn way_to(self, other: Self) -> u64 {
        other.0.wrapping_sub(self.0)
    }

    /// The position at this clockwise distance.
    #[must_use]
    #[inline]
    pub const fn plus(self, way: u64) -> Self {
        Self(self.0.wrapping_add(way))
    }

    /// Whether this position is in the clockwise range (from, to]. If `from` equals `to`, the range is the whole ring.
    #[must_use]
    #[inline]
    pub const fn is_within(self, from: Self, to: Self) -> bool {
        let way = from.way_to(self);
        from.0 == to.0 || (way != 0 && way <= from.way_to(to))
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for Position {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let digits = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        digits
            .then(|| u64::from_str_radix(text, 16).ok())
            .flatten()
            .map(Self)
            .ok_or_else(|| "expected a position of 16 hexadecimal digits".to_owned())
    }
}

impl Serialize for Position {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Position {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}
