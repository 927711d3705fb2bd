//! The terms of a grant: its duration and its lock mode.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::service::reply::{Refusal, Resource};

/// The lifetime and lock mode of a grant or a waiter. They are packed into one number, for compatibility with versions
/// that stored only a TTL. If the highest bit is set, the low bits are a session ID instead of a TTL. The next two bits
/// hold the lock mode, and the next 13 bits hold the mode's number of holders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "u64", into = "u64")]
pub(in crate::service) struct Terms {
    pub(in crate::service) span: Span,
    pub(in crate::service) share: Share,
}

/// How long a grant lasts if its holder does not release it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::service) enum Span {
    /// A TTL in milliseconds, which a renewal restarts.
    Time(u64),
    /// Until the session with this ID ends.
    Session(u64),
}

/// A lock mode. Clients that request different modes exclude each other.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Share {
    /// An exclusive lock.
    #[default]
    Alone,
    /// Any number of holders, like the readers of a read-write lock.
    Shared,
    /// A semaphore with this many permits.
    Holders(u64),
    /// A barrier, granted to this many waiters at once.
    Together(u64),
    /// One holder for each item in the queue of the same name.
    Items,
}

const SESSION_BIT: u64 = 1 << 63;
const KIND_SHIFT: u32 = 61;
const COUNT_SHIFT: u32 = 48;
const MAX_HOLDERS: u64 = 4096;

impl Share {
    /// Checks the number of holders, if the mode has one.
    pub(in crate::service) fn check(self) -> Result<(), Refusal> {
        match self {
            Self::Holders(wanted) | Self::Together(wanted) if !(1..=MAX_HOLDERS).contains(&wanted) => {
                Err(Refusal::BadLimit { what: Resource::Holders, wanted, most: MAX_HOLDERS })
            }
            _ => Ok(()),
        }
    }

    /// Whether two modes are of the same kind, but disagree on the number of holders.
    pub(super) const fn has_other_holder_count(self, other: Self) -> bool {
        match (self, other) {
            (Self::Holders(one), Self::Holders(other)) | (Self::Together(one), Self::Together(other)) => one != other,
            _ => false,
        }
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Alone => write!(f, "one holder"),
            Self::Shared => write!(f, "any number of holders"),
            Self::Holders(count) => write!(f, "at most {count} holders"),
            Self::Together(count) => write!(f, "{count} holders at once"),
            Self::Items => write!(f, "one holder per queue item"),
        }
    }
}

impl Span {
    /// The deadline of a grant that begins at `time_ms`; `u64::MAX` if it is bound to a session.
    pub(super) const fn deadline(self, time_ms: u64) -> u64 {
        match self {
            Self::Time(ms) => time_ms.saturating_add(ms),
            Self::Session(_) => u64::MAX,
        }
    }

    pub(super) const fn session(self) -> Option<u64> {
        if let Self::Session(id) = self { Some(id) } else { None }
    }
}

impl From<u64> for Terms {
    fn from(bits: u64) -> Self {
        let number = bits & ((1 << COUNT_SHIFT) - 1);
        let count = (bits >> COUNT_SHIFT) & ((1 << (KIND_SHIFT - COUNT_SHIFT)) - 1);
        let share = match ((bits >> KIND_SHIFT) & 3, count) {
            (0, _) => Share::Alone,
            (1, 0) => Share::Shared,
            (1, _) => Share::Holders(count),
            (2, _) => Share::Together(count),
            _ => Share::Items,
        };
        Self { span: if bits & SESSION_BIT == 0 { Span::Time(number) } else { Span::Session(number) }, share }
    }
}

impl From<Terms> for u64 {
    fn from(Terms { span, share }: Terms) -> Self {
        let (kind, count) = match share {
            Share::Alone => (0, 0),
            Share::Shared => (1, 0),
            Share::Holders(count) => (1, count),
            Share::Together(count) => (2, count),
            Share::Items => (3, 0),
        };
        let span = match span {
            Span::Time(ms) => ms,
            Span::Session(id) => id | SESSION_BIT,
        };
        span | kind << KIND_SHIFT | count << COUNT_SHIFT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_encoding_round_trips_and_is_backward_compatible() {
        let counted = [Share::Holders(1), Share::Holders(MAX_HOLDERS), Share::Together(2)];
        let max_id = (1 << COUNT_SHIFT) - 1;
        for share in counted.into_iter().chain([Share::Alone, Share::Shared, Share::Items]) {
            for span in [Span::Time(0), Span::Time(86_400_000), Span::Session(1), Span::Session(max_id)] {
                let terms = Terms { span, share };
                assert_eq!(Terms::from(u64::from(terms)), terms);
            }
        }
        let alone = |span| u64::from(Terms { span, share: Share::Alone });
        assert_eq!((alone(Span::Time(30_000)), alone(Span::Session(7))), (30_000, 7 | 1 << 63));
    }
}
