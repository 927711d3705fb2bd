//! Sequential specifications: the results that each kind of object gives when operations run one at a time.
//!
//! The search steps a model through the operations in one possible order. A step returns the object's next state, or
//! `None` if the object could not have given this result. An operation of unknown outcome has no result; its step
//! returns the state if it takes effect, and the search also tries the order without it.
//!
//! A state holds only what is *known*. An operation of unknown outcome leaves some details open, such as the version
//! that it wrote or the token that it was granted. These stay unknown until a later result reveals them. So every step
//! has exactly one next state, and the model never guesses.

mod board;
mod decision;
mod file;
mod key;
mod keys;
mod lock;
mod queue;
mod register;

use std::fmt;
use std::hash::Hash;

pub use board::Board;
pub use decision::Decision;
pub use file::TextFile;
pub use key::Key;
pub use keys::Keys;
pub use lock::Lock;
pub use queue::Queue;
pub use register::Register;

use super::{Answer, Moment, Op, Operation};

/// An operation as the search orders it: with its answer, or as if its outcome were unknown.
#[derive(Debug, Clone, Copy)]
pub struct Call<'a> {
    operation: &'a Operation,
    open: bool,
}

impl<'a> Call<'a> {
    /// The operation with its recorded outcome.
    #[must_use]
    pub const fn of(operation: &'a Operation) -> Self {
        Self { operation, open: operation.returned.is_none() }
    }

    /// The operation as if its outcome were unknown.
    #[must_use]
    pub(crate) const fn unheard(operation: &'a Operation) -> Self {
        Self { operation, open: true }
    }

    /// The recorded operation.
    #[must_use]
    pub(crate) const fn operation(&self) -> &'a Operation {
        self.operation
    }

    /// The requested operation.
    #[must_use]
    pub(crate) const fn op(&self) -> &'a Op {
        &self.operation.op
    }

    /// When it began.
    #[must_use]
    pub(crate) const fn invoked(&self) -> Moment {
        self.operation.invoked
    }

    /// The completion time and result, if the outcome counts as known.
    #[must_use]
    pub(crate) fn returned(&self) -> Option<&'a (Moment, Answer)> {
        self.operation.returned.as_ref().filter(|_| !self.open)
    }

    /// Whether a call that leaves the state unchanged now would also leave it unchanged at any later point, apart from
    /// what its result reveals. This holds for reads, refused calls, and proposals after a value is chosen. A
    /// `not_held` result is the exception: ordered later, it may prove that a grant has ended.
    #[must_use]
    pub(super) fn is_always_noop(&self) -> bool {
        let is_refused = |answer: &Answer| answer.is_refusal() && *answer != Answer::NotHeld;
        self.op().is_read() || self.answer().is_some_and(is_refused) || matches!(self.op(), Op::Propose { .. })
    }

    /// The answer, if there is one.
    #[must_use]
    pub(crate) fn answer(&self) -> Option<&'a Answer> {
        self.returned().map(|(_, answer)| answer)
    }
}

/// A sequential specification.
pub(crate) trait Model: Sync {
    /// The state of an object.
    type State: Clone + Eq + Hash + fmt::Display;

    /// The state before the first operation.
    fn initial(&self) -> Self::State;

    /// The state after this operation; `None` if the operation cannot have this answer, or, without an answer, cannot
    /// take effect in this state.
    fn step(&self, state: &Self::State, call: &Call<'_>) -> Option<Self::State>;

    /// Whether the call can take effect at or after the earliest time that `state` implies, regardless of its result.
    fn is_in_time(&self, _state: &Self::State, _call: &Call<'_>) -> bool {
        true
    }

    /// Whether `read` can still return its recorded result from a later state, assuming that no content is removed
    /// first. An implementation may return `true` if it cannot tell.
    fn leads_to(&self, _state: &Self::State, _read: &Call<'_>) -> bool {
        true
    }
}

/// A number that only grows, and may be known only by a lower bound.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Monotonic {
    Is(u64),
    /// The number is unknown but above this bound, because an operation of unknown outcome has raised it.
    Above(u64),
}

impl Monotonic {
    /// Narrows the state to exactly `number`; `None` if that contradicts what is known.
    const fn read(self, number: u64) -> Option<Self> {
        let fits = match self {
            Self::Is(is) => is == number,
            Self::Above(bound) => number > bound,
        };
        if fits { Some(Self::Is(number)) } else { None }
    }

    /// The next number; `None` if the `reported` one is not higher.
    fn next(self, reported: Option<u64>) -> Option<Self> {
        let (Self::Is(bound) | Self::Above(bound)) = self;
        match reported {
            Some(number) => (number > bound).then_some(Self::Is(number)),
            None => Some(Self::Above(bound)),
        }
    }
}

impl fmt::Display for Monotonic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Is(number) => write!(f, "{number}"),
            Self::Above(bound) => write!(f, "above {bound}"),
        }
    }
}
