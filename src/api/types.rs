//! The types that all protocols share: nodes, ballots, instances and values.

pub mod encoding;

use std::borrow::Borrow;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// A node's ID: a positive number that fits into an XML-RPC `<int>`. In the lab it is the node's port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(u32);

impl NodeId {
    /// A caller that is not a member, such as a person who sends `prepare` to a lab node with `ServerProxy`. It has no
    /// vote.
    pub const GUEST: Self = Self(0);

    /// Creates a member's ID. Returns `None` for 0, which is reserved for [`NodeId::GUEST`], and for a number that does
    /// not fit into an XML-RPC `<int>`.
    #[must_use]
    pub fn new(id: u32) -> Option<Self> {
        (id != 0 && i32::try_from(id).is_ok()).then_some(Self(id))
    }

    /// The number.
    #[must_use]
    #[inline]
    pub const fn number(self) -> u32 {
        self.0
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for NodeId {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        digits(text)
            .and_then(|id| u32::try_from(id).ok())
            .and_then(Self::new)
            .ok_or_else(|| Malformed::new(text, &format!("a node ID: a number from 1 to {}", i32::MAX)))
    }
}

/// By how many rounds a ballot may exceed the highest one that an acceptor knows. Otherwise a broken or hostile sender
/// could use up the rounds with one message; in normal operation rounds grow one at a time.
pub const MAX_ROUND_LEAP: u64 = 1 << 20;

/// A proposal number, formatted as `3.8000`. Ballots are compared by round and then by the node that owns them, so no
/// two are equal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    /// The round, which grows with every attempt.
    pub round: u64,
    /// The proposer that owns the ballot.
    pub node: NodeId,
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.node)
    }
}

impl FromStr for Ballot {
    type Err = Malformed;

    /// Parses `3.8000`. The node may be 0, the guest.
    fn from_str(text: &str) -> Result<Self, Malformed> {
        let parse = || {
            let (round, node) = text.split_once('.')?;
            let node = u32::try_from(digits(node)?).ok()?;
            let node = if node == 0 { NodeId::GUEST } else { NodeId::new(node)? };
            Some(Self { round: digits(round)?, node })
        };
        parse().ok_or_else(|| Malformed::new(text, "a ballot: write round.node, as in 3.8000"))
    }
}

/// The name of an instance: 1 to 80 bytes of text without control characters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instance(Arc<str>);

impl Instance {
    /// The maximum length of a name. The name then fits into a file name, even if every byte is escaped as three bytes.
    pub const MAX_BYTES: usize = 80;
    /// The name of the default instance.
    pub const DEFAULT: &str = "default";

    /// The name as text.
    #[must_use]
    #[inline]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Borrow<str> for Instance {
    #[inline]
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl Default for Instance {
    fn default() -> Self {
        Self(Arc::from(Self::DEFAULT))
    }
}

impl fmt::Display for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for Instance {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        if text.is_empty() || text.len() > Self::MAX_BYTES || text.chars().any(char::is_control) {
            let should = format!("an instance name: write 1 to {} bytes without control characters", Self::MAX_BYTES);
            return Err(Malformed::new(text, &should));
        }
        Ok(Self(Arc::from(text)))
    }
}

/// The value to agree on; opaque text to the protocols. The node stores its XML-RPC form, `<int>5</int>`, which keeps
/// the type and is readable in the database. Values are equal if their texts are.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Value(Arc<str>);

impl Value {
    /// Wraps the text unchanged.
    #[must_use]
    pub fn new(text: &str) -> Self {
        Self(Arc::from(text))
    }

    /// The wrapped text.
    #[must_use]
    #[inline]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Identifies a client's call until it completes. The caller chooses it, and must not reuse it while the call is
/// waiting.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// The error for a malformed string; its message describes the expected format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(String);

impl Malformed {
    /// Creates the error from the text and what is expected: `a node id: a number above 0`.
    pub fn new(text: &str, should: &str) -> Self {
        Self(format!("'{}' is not {should}", shorten(text).escape_debug()))
    }
}

/// Parses decimal digits only; `u64::from_str` would also accept a sign.
pub fn digits(text: &str) -> Option<u64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok()).flatten()
}

/// Truncates untrusted input, so that it cannot flood the diagnostic log or an error message.
fn shorten(text: &str) -> &str {
    let end = (0..=40.min(text.len())).rev().find(|&at| text.is_char_boundary(at)).unwrap_or(0);
    &text[..end]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ballots_order_by_round_then_node() {
        let ballot = |text: &str| text.parse::<Ballot>().unwrap();
        assert!(ballot("2.8000") > ballot("1.8004"));
        assert!(ballot("1.8004") > ballot("1.8000"));
        assert_eq!(ballot("18446744073709551615.2147483647").to_string(), "18446744073709551615.2147483647");
    }

    #[test]
    fn malformed_texts_are_refused() {
        for text in
            ["", ".", "1", "1.", ".1", "+1.1", "1.-1", "1.1.1", " 1.1", "18446744073709551616.1", "1.2147483648"]
        {
            assert!(text.parse::<Ballot>().is_err(), "{text}");
        }
        for text in ["", "0", "-1", "+1", "2147483648", "x"] {
            assert!(text.parse::<NodeId>().is_err(), "{text}");
        }
        for text in ["", "a\nb", "\u{7f}", &"é".repeat(41)] {
            assert!(text.parse::<Instance>().is_err(), "{text}");
        }
        assert!("é".repeat(40).parse::<Instance>().is_ok());
    }
}
