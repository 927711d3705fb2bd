//! The terms of a grant: its duration and its lock mode.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::service::reply::{Refusal, Resource};

/// The terms of a grant, or of a place in a queue. A row has them as one number, as in earlier versions, which knew only
/// times: the highest bit says that the rest is the id of a session, the next two which kind of share it is, and 13 more for
/// how many.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "u64", into = "u64")]
pub(in crate::service) struct Terms {
    pub(in crate::service) span: Span,
    pub(in crate::service) share: Share,
}

/// How long a grant lives, if it is not released.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::service) enum Span {
    /// For so many milliseconds, or until it is renewed.
    Time(u64),
    /// As long as the session with this id.
    Session(u64),
}

/// Who may hold a lock at the same time. Those who want different shares exclude each other.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Share {
    /// One holder.
    #[default]
    Alone,
    /// Any number, like the readers of a read-write lock.
    Shared,
    /// At most so many, as with a semaphore.
    Holders(u64),
    /// So many, who get it at the same moment, as at a barrier.
    Together(u64),
    /// As many as there are items in the queue of this name: each gets one.
    Items,
}

const SESSION: u64 = 1 << 63;
const KIND: u32 = 61;
const COUNT: u32 = 48;
const MOST: u64 = 4096;

impl Share {
    /// Checks the number, if there is one.
    pub(in crate::service) fn check(self) -> Result<(), Refusal> {
        match self {
            Self::Holders(wanted) | Self::Together(wanted) if !(1..=MOST).contains(&wanted) => {
                Err(Refusal::BadLimit { what: Resource::Holders, wanted, most: MOST })
            }
            _ => Ok(()),
        }
    }

    /// Whether two clients with these shares cannot mean the same lock: each names another number.
    pub(super) const fn contradicts(self, other: Self) -> bool {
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
    /// When a grant ends that begins now; never by time, if it lives by a session.
    pub(super) const fn end(self, time_ms: u64) -> u64 {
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
        let (number, count) = (bits & ((1 << COUNT) - 1), (bits >> COUNT) & ((1 << (KIND - COUNT)) - 1));
        let share = match ((bits >> KIND) & 3, count) {
            (0, _) => Share::Alone,
            (1, 0) => Share::Shared,
            (1, _) => Share::Holders(count),
            (2, _) => Share::Together(count),
            _ => Share::Items,
        };
        Self { span: if bits & SESSION == 0 { Span::Time(number) } else { Span::Session(number) }, share }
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
            Span::Session(id) => id | SESSION,
        };
        span | kind << KIND | count << COUNT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_are_one_number_and_those_of_earlier_versions_are_what_they_were() {
        let shares =
            [Share::Alone, Share::Shared, Share::Holders(1), Share::Holders(MOST), Share::Together(2), Share::Items];
        for share in shares {
            for span in [Span::Time(0), Span::Time(86_400_000), Span::Session(1), Span::Session((1 << COUNT) - 1)] {
                let terms = Terms { span, share };
                assert_eq!(Terms::from(u64::from(terms)), terms);
            }
        }
        let alone = |span| u64::from(Terms { span, share: Share::Alone });
        assert_eq!((alone(Span::Time(30_000)), alone(Span::Session(7))), (30_000, 7 | 1 << 63));
    }
}
